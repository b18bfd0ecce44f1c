"""No test is left out of the table, and its budgets add up to what the manual promises."""

import json
import os
import re
import subprocess
import sys
import unittest
from fnmatch import fnmatchcase

import checkout
import nextest
from suite import BACKGROUND, FOREGROUND, LONG_TIERS, ROOT, TIERS, WAITING
from table import CASES, SUITES, scenarios

COMMANDS = "\n".join(suite.command or "" for suite in SUITES)


def listed(filterset):
    """The tests that nextest selects. The suite `table` has built them."""
    command = f'"$NEXTEST" nextest list {nextest.ARGUMENTS} --message-format json --filterset "$FILTERSET"'
    printed = subprocess.check_output(["bash", "-uc", command], cwd=ROOT, env=os.environ | {"FILTERSET": filterset})
    return {
        (binary, name)
        for binary, found in json.loads(printed)["rust-suites"].items()
        for name, test in found.get("testcases", {}).items()
        if test["filter-match"]["status"] == "matches"
    }


def files(pattern):
    """With those that are not committed yet."""
    return checkout.git("ls-files", "--cached", "--others", "--exclude-standard", "--", *pattern.split())


def files_with(text, pattern):
    return [it for it in files(pattern) if (ROOT / it).exists() and re.search(text, (ROOT / it).read_text())]


def parts_of(command):
    return sorted(part for suite in SUITES if command in (suite.command or "") for part in suite.parts())


def minutes(*tiers):
    """Of the lane that takes longest."""
    lanes = (FOREGROUND, WAITING, BACKGROUND)
    return max(sum(suite.minutes for suite in SUITES if suite.tier in tiers and suite.lane == it) for it in lanes)


class Coverage(unittest.TestCase):
    def test_every_rust_test_is_in_exactly_one_suite(self):
        everything = listed("all()")
        self.assertGreater(len(everything), 1000)
        left = set(everything)
        for suite in filter(lambda suite: suite.tests, SUITES):
            own = listed(nextest.filterset(suite, SUITES))
            self.assertEqual(own - left, set(), f"{suite.name} has tests of another suite")
            left -= own
            for pattern in suite.tests:
                matching = {test for test in everything if all(map(fnmatchcase, test, nextest.split(pattern)))}
                self.assertTrue(matching & own, f"{suite.name}: no test is left for {pattern!r}; was one renamed?")
        self.assertEqual(left, set())

    def test_no_rust_test_is_ignored_or_never_compiled(self):
        self.assertEqual(files_with(r"\n *#\[ignore", "*.rs"), [])
        # Cargo tests an example only if its manifest says so.
        with_tests = files_with(r"#\[(tokio::)?test", "*/examples/*.rs")
        examples = {re.split("[/.]", file.partition("/examples/")[2])[0] for file in with_tests}
        self.assertEqual(examples, {binary.partition("::example/")[2] for binary, _ in listed("kind(example)")})

    def test_every_network_scenario_is_in_a_suite(self):
        if sys.version_info < (3, 11):
            with open(os.environ["HSRAFT_SKIPS"], "a") as skips:
                skips.write("test_every_network_scenario_is_in_a_suite: needs Python 3.11\n")
            return
        known = scenarios("*")()
        self.assertGreater(len(known), 50)
        self.assertEqual(set(parts_of("make network")), set(known))

    def test_every_mutant_script_and_fuzz_target_is_in_a_suite(self):
        # The simulator answers an unknown name with those that it knows.
        for flag, command in (("--mutant", "mutants --mutant"), ("--script", '--script "$PART"')):
            refusal = subprocess.run(
                [os.environ["HSRAFT_TEST_SIM"], "mutants", flag, "?"], capture_output=True, text=True
            )
            self.assertEqual(
                parts_of(command), sorted(refusal.stderr.splitlines()[0].partition("there are: ")[2].split())
            )
        targets = {file.stem.removeprefix("fuzz_") for file in ROOT.glob("chaos-tests/fuzz/examples/fuzz_*.rs")}
        self.assertEqual(parts_of("fuzz/run.sh"), sorted(targets - {"seeds"}))

    def test_every_target_of_the_makefile_that_tests_is_in_a_suite(self):
        targets = set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
        packages = {"package", "test-package", "old-package", "older-package"}
        not_tests = {"help", "run", "stop", "features", "release", "keycloak", *packages}
        read_the_table = {"check", "test", "night", "test-release", "suite", "suites"}
        shorthands = {"lint": "make lint-rust", "sim": "--seeds", "soak": "soak.md", "fuzz": "fuzz/run.sh"}
        for target in targets - not_tests - read_the_table:
            self.assertRegex(COMMANDS, shorthands.get(target, rf"make [a-z -]*{target}\b"))

    def test_every_test_script_is_run_by_a_suite_or_a_test(self):
        callers = COMMANDS + "".join((ROOT / file).read_text() for file in files_with("Command", "chaos-tests/tests"))
        callers += (ROOT / "deploy/kubernetes/test.sh").read_text().replace("./", "deploy/kubernetes/")
        self.assertEqual([it for it in files("deploy/*/test*.sh deploy/*/tests/*") if it not in callers], [])
        npm = json.loads((ROOT / "admin/console/package.json").read_text())["scripts"]
        for name in npm.keys() - {"dev", "types", "format"}:
            self.assertTrue(re.search(rf'npm run {name}|args\(\[("run", )?"{name}"', callers), f"npm run {name}")


class Columns(unittest.TestCase):
    def test_each_suite_is_complete(self):
        names = [suite.name for suite in SUITES]
        self.assertEqual(len(names), len(set(names)))
        self.assertEqual([suite.tier for suite in SUITES], sorted((suite.tier for suite in SUITES), key=TIERS.index))
        for suite in SUITES:
            with self.subTest(suite.name):
                self.assertEqual(sum(map(bool, (suite.tests, suite.repeats, suite.command))), 1)
                self.assertLessEqual(set(suite.repeats), set(names))
                self.assertGreater(suite.minutes, 0)
                self.assertTrue(suite.rounds == 1 or (suite.seeds and suite.tier == "night"))
                self.assertTrue(suite.lane == FOREGROUND or suite.tier not in LONG_TIERS)
        for path in {path for suite in SUITES for path in suite.paths}:
            self.assertTrue(files(path), f"no file matches {path}")

    def test_every_source_file_of_the_product_concerns_a_suite_of_the_night(self):
        night = " ".join(path for suite in SUITES if suite.tier == "night" for path in suite.paths)
        self.assertEqual(set(files("*/src/* :!chaos-tests :!deploy")) - set(files(night)), set())

    def test_a_rust_test_stays_within_its_seeds(self):
        self.assertIn(f"SEEDS_MAX: u64 = {CASES:_};", (ROOT / "chaos-tests/support/src/seeds.rs").read_text())

    def test_the_budgets_fit_the_tiers(self):
        self.assertLessEqual(minutes("check", "test"), 10)
        self.assertLessEqual(minutes("check", "test") + minutes("ci"), 25)
        builds = {build for suite in SUITES if suite.tier == "release" for build in suite.needs}
        self.assertLessEqual(minutes("release") + sum(build.minutes for build in builds), 5 * 60)
