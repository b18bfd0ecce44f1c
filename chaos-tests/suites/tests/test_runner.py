"""The runner as a process, in a repository of its own, with tables of shell commands."""

import json
import os
import shutil
import signal
import subprocess
import tempfile
import unittest
from pathlib import Path

from suite import ROOT

# Appends its seeds to a file. The third step tells the test that it runs, and then waits.
SWEEP = """Suite("sweep", "night", 1, ["a"], seeds=3, rounds=600, command='''
    seq "$HSRAFT_TEST_SEED" $((HSRAFT_TEST_SEED + SEEDS - 1)) >>../seeds
    if [ "$(wc -l <../seeds)" = 9 ]; then echo $$ >../running; exec sleep 600; fi
    [ "$(wc -l <../seeds)" -lt 18 ]''')"""


class Runner(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.outside, self.clone = Path(folder.name), Path(folder.name) / "clone"
        shutil.copytree(ROOT / "chaos-tests/suites", self.clone / "chaos-tests/suites")
        shutil.copy(ROOT / "chaos-tests/seed.sh", self.clone / "chaos-tests")
        (self.clone / ".gitignore").write_text("/test-results\n")
        self.git("init", "--quiet")
        unwanted = ("HSRAFT_TEST_SEED", "HSRAFT_ALLOWED_SKIPS")
        self.variables = {name: value for name, value in os.environ.items() if name not in unwanted}
        self.variables["TMPDIR"] = folder.name

    def git(self, *arguments):
        author = ["-c", "user.name=test", "-c", "user.email=test@example.com", "-c", "commit.gpgsign=false"]
        return subprocess.check_output(["git", *author, *arguments], cwd=self.clone, text=True).strip()

    def commit(self, file, text="changed"):
        (self.clone / file).write_text(text)
        self.git("add", "--all")
        self.git("commit", "--quiet", "--message", file)

    def table(self, *suites):
        self.commit("chaos-tests/suites/table.py", f"from suite import Build, Suite\nSUITES = [{', '.join(suites)}]\n")

    def start(self, words):
        command = [self.clone / "chaos-tests/suites/run.py", *words.split()]
        return subprocess.Popen(
            command, env=self.variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )

    def expect(self, code, words):
        process = self.start(words)
        printed = process.communicate()[0]
        self.assertEqual(process.returncode, code, printed)
        return printed

    def lines(self, file):
        return (self.outside / file).read_text().split()

    def record(self):
        lines = (self.clone / "test-results/night.jsonl").read_text().splitlines()
        return {entry["number"]: entry for entry in (json.loads(line) for line in lines if line.endswith("}"))}

    def interrupt_night(self, number):
        self.table(SWEEP)
        os.mkfifo(self.outside / "running")
        night = self.start("night --minutes 30")
        step = int((self.outside / "running").read_text())
        self.assertIn("another run of the tier night", self.expect(2, "night --minutes 30"))
        night.send_signal(number)
        if number == signal.SIGKILL:
            night.wait()
            os.kill(step, number)
        printed = night.communicate()[0]
        return night.returncode, printed

    def assert_night_resumes(self):
        # From the sixth step on it fails, which ends the suite after five times.
        printed = self.expect(1, "night --minutes 30")
        self.assertIn("resumes", printed)
        self.assertIn("4 passed, 5 FAILED, 1 interrupted", printed)
        self.assertIn("begins, with 30.0 minutes left", self.expect(1, "night --minutes 30"))
        first = int(self.git("rev-parse", "HEAD")[:8], 16) + 1_000_000
        self.assertEqual(self.lines("seeds"), [str(seed) for seed in range(first, first + 45)])
        third = self.record()[3]
        expected = {"commit": self.git("rev-parse", "--short=12", "HEAD"), "first_seed": first + 6, "seeds": 3}
        self.assertEqual(third, third | expected | {"result": "interrupted"})

    def test_an_interrupted_night_resumes_with_new_seeds(self):
        code, printed = self.interrupt_night(signal.SIGINT)
        self.assertEqual(code, 130, printed)
        self.assert_night_resumes()

    def test_a_killed_night_with_a_torn_record_resumes_with_new_seeds(self):
        self.interrupt_night(signal.SIGKILL)
        with (self.clone / "test-results/night.jsonl").open("a") as record:
            record.write('{"number": 3, "beg')
        self.assert_night_resumes()

    def test_a_night_stops_a_step_at_the_end_of_its_budget_and_starts_none_that_cannot_fit(self):
        self.table(
            'Suite("large", "night", 0.001, ["a"], [Build("slow", "touch ../built", minutes=5)], command="true")',
            'Suite("endless", "night", 0.001, ["a"], command="sleep 600")',
        )
        printed = self.expect(1, "night --minutes 0.02")
        self.assertRegex(printed, r"large +\| not run(.|\n)*endless +\| interrupted(.|\n)*no suite fits")
        self.assertFalse((self.outside / "built").exists())

    def test_a_seed_that_failed_before_its_step_was_stopped_fails_the_night(self):
        self.table("""Suite("a", "night", 0.001, ["a"], seeds=9, command='echo "seed 7 FAILED: why"; sleep 600')""")
        self.assertIn("* FAILED: a, seeds", self.expect(1, "night --minutes 0.05"))

    def test_a_run_in_which_every_suite_is_skipped_fails(self):
        self.table('Suite("a", "ci", 1, ["a"], command="true", needs_root=True)')
        self.commit("sitecustomize.py", "import os\nos.geteuid = lambda: 1000\n")
        self.variables |= {"PYTHONPATH": str(self.clone), "PYTHONDONTWRITEBYTECODE": "1"}
        self.assertIn("no suite can run here", self.expect(1, "suite a"))

    def test_a_release_repeats_a_suite_that_skipped_a_test_or_depends_on_the_outside(self):
        self.table(
            """Suite("a", "release", 1, ["a"], command='echo a >>../ran; echo "one: no tool" >>"$HSRAFT_SKIPS"')""",
            'Suite("b", "release", 1, ["a"], command="echo b >>../ran", always=True)',
            'Suite("c", "release", 1, ["a"], command="echo c >>../ran")',
        )
        self.variables["HSRAFT_ALLOWED_SKIPS"] = os.devnull
        for _ in range(2):
            self.expect(1, "release")
        self.assertEqual(self.lines("ran"), list("abcab"))

    def test_later_nights_begin_with_the_parts_that_have_waited_longest(self):
        self.table('Suite("parts", "night", 1, ["a"], command="echo $PART >>../parts", parts=lambda: "abcde")')
        self.expect(0, "night --minutes 30")
        self.commit("a")
        self.expect(0, "night --minutes 30")
        self.assertEqual(sorted(self.lines("parts")[:5]), list("abcde"))
        self.assertEqual(self.lines("parts")[5:], self.lines("parts")[:5])

    def test_seeds_follow_the_commit_unless_the_variable_sets_them(self):
        self.table('Suite("seeded", "check", 1, ["a"], seeds=10, command="echo $HSRAFT_TEST_SEED >>../seeds")')
        for _ in range(2):
            seed = int(self.git("rev-parse", "HEAD")[:8], 16)
            self.assertIn(f"| {seed} to {seed + 9} |", self.expect(0, "tiers check"))
            self.assertEqual(self.lines("seeds")[-1], str(seed))
            self.commit("a", str(seed))
        self.variables["HSRAFT_TEST_SEED"] = "017"
        self.expect(0, "suite seeded")
        self.assertEqual(self.lines("seeds")[-1], "17")
        self.variables["HSRAFT_TEST_SEED"] = "$(exit 0)"
        self.assertIn("must be a number", self.expect(2, "tiers check"))

    def test_a_failure_in_the_background_fails_the_run_and_a_missed_budget_is_reported(self):
        self.table(
            'Suite("slow", "check", 1e-9, ["a"], command="true")',
            'Suite("broken", "test", 1, ["a"], seeds=1, command="echo the cause; false", lane="background")',
        )
        self.assertIn("OVER BUDGET", self.expect(0, "tiers check"))
        printed = self.expect(1, "tiers check test")
        self.assertRegex(printed, r"the cause(.|\n)*HSRAFT_TEST_SEED=\d+ make suite SUITE=broken")

    def test_a_failed_build_fails_the_run(self):
        self.table(
            *(f'Suite("{it}", "{it}", 1, ["a"], [Build("b", "false")], command="true")' for it in ("ci", "night"))
        )
        for words in ("tiers ci", "night --minutes 30"):
            self.assertIn("FAILED: build b", self.expect(1, words))

    def test_a_skip_fails_unless_it_has_a_reason(self):
        self.table("""Suite("skips", "ci", 1, ["a"], command='echo "one: no tool" >>"$HSRAFT_SKIPS"')""")
        self.assertIn("* one: no tool", self.expect(0, "tiers ci"))
        allowed = self.outside / "allowed"
        self.variables["HSRAFT_ALLOWED_SKIPS"] = str(allowed)
        for code, text in ((1, ""), (1, "one: no tool\n"), (0, "one: no tool\n    It is optional.\n")):
            allowed.write_text(text)
            self.expect(code, "tiers ci")

    def test_processes_and_files_that_a_suite_leaves_are_removed(self):
        self.table("""Suite("a", "ci", 1, ["a"], command='setsid sleep 600 & echo $! $TMPDIR >../left')""")
        self.expect(0, "tiers ci")
        process, scratch = self.lines("left")
        self.assertFalse(Path(scratch).exists())
        # Until its new parent has waited for it, it is a zombie without a command line.
        command_line = subprocess.run(["cat", f"/proc/{process}/cmdline"], capture_output=True).stdout
        self.assertEqual(command_line, b"")

    def test_changes_decide_what_is_listed_and_what_a_release_repeats(self):
        self.table(*(f'Suite("{it}", "release", 1, ["{it}"], command="echo {it} >>../ran")' for it in "ab"))
        self.expect(0, "release")
        self.assertIn("concern no long suite", self.expect(0, "list --since HEAD"))
        self.commit("b")
        self.assertEqual([it["name"] for it in json.loads(self.expect(0, "list --since HEAD~ --json"))], ["b"])
        self.expect(0, "release")
        self.assertEqual(self.lines("ran"), ["a", "b", "b"])
        (self.clone / "a").write_text("not committed")
        self.assertEqual([it["changes"] for it in json.loads(self.expect(0, "list --since HEAD --json"))], [["a"]])

    def test_unknown_names_are_refused(self):
        self.table('Suite("known", "night", 1, ["a"], command="true")')
        for words in ("suite other", "suite known --part other", "night --minutes 1 other", "list --since other"):
            self.assertIn("'other'", self.expect(2, words))
