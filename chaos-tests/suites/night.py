"""Divides a time budget among the suites of the night, and continues a night that was interrupted."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

import processes
from checkout import MODIFIED
from record import Entry, Record
from steps import FAILED, INTERRUPTED, PASSED, Runner, Step, can_run
from suite import Suite

# Beyond the seeds that the other tiers use at the same commit.
SEED_OFFSET = 1_000_000
# A suite that fails at once would otherwise fill the night with one failure.
FAILURES_MAX = 5
# The name of the entry that ends a night.
END = "end of the night"


class Night:
    def __init__(self, suites: Sequence[Suite], runner: Runner, record: Record, first_seed: int) -> None:
        self._runner, self._record, self._first_seed = runner, record, first_seed
        self._parts = {suite.name: list(suite.parts()) for suite in suites}
        self._suites = suites
        self._start = len(record.entries)
        while self._start > 0 and self._continues(record.entries[self._start - 1]):
            self._start -= 1

    def _continues(self, entry: Entry) -> bool:
        return entry.commit == self._record.commit and entry.step.name != END

    def steps(self) -> list[Step]:
        """Also those from before an interruption."""
        return [entry.step for entry in self._record.entries[self._start :] if entry.step.name != END]

    def run(self, budget_secs: float) -> None:
        def left() -> float:
            return budget_secs - sum(step.seconds for step in self.steps())

        how = "resumes" if self.steps() else "begins"
        processes.say(f"the night of {self._record.commit} {how}, with {max(left(), 0) / 60:.1f} minutes left")
        while not processes.interrupted.is_set():
            chosen = self._choose(left())
            if chosen is None:
                self._record.add(
                    Step(END, result=FAILED if any(it.result == FAILED for it in self.steps()) else PASSED)
                )
                return
            suite, part = chosen
            if (missing := self._runner.missing(suite)) and can_run(suite):
                self._record.run(Step.of_build(missing[0]), partial(self._runner.build, missing[0], limit_secs=left()))
            else:
                step = Step.of_suite(suite, part, self._next_seed())
                self._record.run(step, partial(self._runner.run, suite, limit_secs=left()))

    def _choose(self, left_secs: float) -> tuple[Suite, str] | None:
        """The suite that has used the least of its budget, with its part that has waited longest and fits."""
        steps = self.steps()
        latest = {(entry.step.name, entry.step.part): entry for entry in self._record.entries}
        finished = {(it.step.name, it.step.part): it for it in self._record.entries if it.step.result != INTERRUPTED}
        done = {(step.name, step.part) for step in steps if step.result != INTERRUPTED}
        candidates = []
        for position, suite in enumerate(self._suites):
            if self._runner.failed_builds.intersection(suite.needs):
                continue
            parts, build_secs = self._parts[suite.name], self._build_secs(suite)
            used = sum(step.seconds for step in steps if step.name == suite.name) / suite.minutes
            failures = sum(step.result == FAILED for step in steps if step.name == suite.name)
            repeats = suite.rounds > 1 and can_run(suite) and failures < FAILURES_MAX
            for index, part in enumerate(parts):
                key = (suite.name, part)
                if key in done and not repeats:
                    continue
                secs = finished[key].step.seconds if key in finished else suite.minutes * 60 / len(parts) / suite.rounds
                if build_secs + max(secs, latest[key].step.seconds if key in latest else 0) < left_secs:
                    # Without a record, each commit begins at another part.
                    order = (finished[key].number if key in finished else 0, (index - self._first_seed) % len(parts))
                    candidates.append(((used, order[0], position, order[1]), suite, part))
        return min(candidates, key=lambda candidate: candidate[0])[1:] if candidates else None

    def _build_secs(self, suite: Suite) -> float:
        built = {it.step.name for it in self._of_commit() if it.step.result == PASSED}
        return sum(60 * it.minutes for it in self._runner.missing(suite) if Step.of_build(it).name not in built)

    def _next_seed(self) -> int:
        """Also past those of interrupted steps and of earlier nights at this commit."""
        seed = self._first_seed + SEED_OFFSET
        for step in sorted((entry.step for entry in self._of_commit()), key=lambda step: step.first_seed):
            if step.seeds and step.first_seed < seed + SEED_OFFSET:
                seed = max(seed, step.first_seed + step.seeds)
        return seed

    def _of_commit(self) -> list[Entry]:
        commit = self._record.commit.removesuffix(MODIFIED)
        return [entry for entry in self._record.entries if entry.commit.removesuffix(MODIFIED) == commit]
