"""Runs one build or one step of a suite."""

from __future__ import annotations

import math
import os
import re
import shlex
import tempfile
import time
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field, replace
from pathlib import Path

import nextest
import processes
from suite import Build, Suite

SEED = "HSRAFT_TEST_SEED"
PASSED, FAILED, SKIPPED, INTERRUPTED = "passed", "failed", "skipped", "interrupted"
# How the simulator and nextest report a failure before they go on. Its seed is never used again, so it must be kept.
_FAILURE = re.compile(rb"^(seed \d+ FAILED: | +FAIL \[)", re.MULTILINE)


@dataclass(frozen=True)
class Step:
    """A row of a report and of the record."""

    name: str
    """Of a suite, or `build NAME`."""
    part: str = ""
    first_seed: int = 0
    seeds: int = 0
    result: str = INTERRUPTED
    seconds: float = 0
    skips: list[str] = field(default_factory=list)
    log: str = ""
    """Empty if the output went to the terminal."""

    @staticmethod
    def of_build(build: Build) -> Step:
        return Step(f"build {build.name}")

    @staticmethod
    def of_suite(suite: Suite, part: str, first_seed: int) -> Step:
        return Step(suite.name, part, first_seed if suite.seeds else 0, suite.seeds)

    def seed_range(self) -> str:
        last = self.first_seed + self.seeds - 1
        return "" if self.seeds == 0 else str(last) if self.seeds == 1 else f"{self.first_seed} to {last}"

    def title(self) -> str:
        return f"{self.name} {self.part}".strip() + (f", seeds {self.seed_range()}" if self.seeds else "")

    def command_line(self) -> str:
        """What a person types to repeat it."""
        seed = f"{SEED}={self.first_seed} " if self.seeds else ""
        return f"{seed}make suite SUITE={self.name}" + (f" PART={shlex.quote(self.part)}" if self.part else "")


class Runner:
    """Remembers what the builds of this process have printed."""

    def __init__(self, table: Sequence[Suite]) -> None:
        self._table = table
        self._built: dict[Build, str] = {}
        self.failed_builds: set[Build] = set()

    def missing(self, suite: Suite) -> list[Build]:
        return [build for build in suite.needs if build not in self._built]

    def build(self, build: Build, step: Step, limit_secs: float = math.inf) -> Step:
        began = time.monotonic()
        with ExitStack() as files:
            printed = files.enter_context(tempfile.TemporaryFile())
            log = files.enter_context(open(step.log, "wb")) if step.log else None
            code = processes.run(build.command, _environment(), limit_secs, printed, log)
            printed.seek(0)
            lines = printed.read().decode(errors="replace").splitlines()
        if code == 0:
            self._built[build] = lines[-1] if lines else ""
        elif code is not None:
            self.failed_builds.add(build)
        result = INTERRUPTED if code is None else PASSED if code == 0 else FAILED
        return replace(step, result=result, seconds=time.monotonic() - began)

    def run(self, suite: Suite, step: Step, limit_secs: float = math.inf, low_priority: bool = False) -> Step:
        if not can_run(suite):
            return replace(step, result=SKIPPED, skips=[f"{suite.name}: needs root"], log="")
        # A budget is only reported, because machines differ. Several times as long means that something hangs.
        step_minutes = suite.minutes / len(suite.parts()) / suite.rounds
        hang_minutes = 10 + math.ceil(min(10 * step_minutes, 2 * suite.minutes))
        if low_priority:
            # It gets only the CPU time that the other suites leave, and without caches the lints compile for long.
            hang_minutes *= 2
        hang_secs = 60 * hang_minutes
        # nextest ends a single test earlier, and so can name it.
        command = suite.command or nextest.command(suite, self._table, hang_minutes * 2 // 3)
        variables = _environment() | {build.variable: self._built[build] for build in suite.needs if build.variable}
        variables |= {"PART": step.part, "SEEDS": str(step.seeds)} | (
            {SEED: str(step.first_seed)} if step.seeds else {}
        )
        variables |= {"HSRAFT_TEST_EXHAUSTIVE": "1"} if suite.exhaustive else {}
        began = time.monotonic()
        with ExitStack() as files:
            skips = files.enter_context(tempfile.NamedTemporaryFile())
            log = files.enter_context(open(step.log, "wb")) if step.log else None
            variables["HSRAFT_SKIPS"] = skips.name
            code = processes.run(command, variables, min(limit_secs, hang_secs), log, log, low_priority)
            skipped = sorted(set(Path(skips.name).read_text().splitlines()))
        result = PASSED if code == 0 else FAILED
        if code is None and (processes.interrupted.is_set() or limit_secs < hang_secs):
            result = FAILED if step.log and _FAILURE.search(Path(step.log).read_bytes()) else INTERRUPTED
        elif code is None:
            processes.say(f"{step.title()} did not end within {hang_minutes} minutes")
        return replace(step, result=result, seconds=time.monotonic() - began, skips=skipped)


def can_run(suite: Suite) -> bool:
    return not suite.needs_root or os.geteuid() == 0


def _environment() -> dict[str, str]:
    """Without what would choose other programs than the checkout's, or other arguments for a nested `make`."""
    unwanted = {"HSRAFT_BIN", "HSRAFT_TEST_SIM", "HSRAFT_TEST_RUST_CLIENT", "MAKEFLAGS", "MAKELEVEL", "MFLAGS"}
    return {name: value for name, value in os.environ.items() if name not in unwanted}
