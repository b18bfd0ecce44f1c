"""Runs each of some suites once."""

from __future__ import annotations

import sys
import tempfile
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from pathlib import Path

import checkout
import processes
import report
from record import Entry, Record
from steps import PASSED, Runner, Step, can_run
from suite import BACKGROUND, FOREGROUND, WAITING, Suite


def run_now(suites: Sequence[Suite], runner: Runner, first_seed: int, part: str | None = None) -> list[Step]:
    """With the output on the terminal. Nothing is tested if a build fails."""
    steps = []
    for suite in filter(can_run, suites):
        for build in runner.missing(suite):
            processes.say(f"preparing {build.name}")
            steps.append(runner.build(build, Step.of_build(build)))
            if steps[-1].result != PASSED:
                return steps

    def run_lane(lane: str, logs: Path | None) -> list[Step]:
        done = []
        for suite in suites:
            # A single suite has the terminal.
            if lane != (suite.lane if len(suites) > 1 else FOREGROUND):
                continue
            for index, name in enumerate(suite.parts() if part is None else [part]):
                if processes.interrupted.is_set():
                    break
                step = Step.of_suite(suite, name, first_seed + index * suite.seeds)
                processes.say(f"{step.title()}: begins{'; its output follows at the end' if logs else ''}")
                step = replace(step, log=str(logs / f"{suite.name}-{index}") if logs else "")
                done.append(runner.run(suite, step, low_priority=lane == BACKGROUND))
        return done

    with tempfile.TemporaryDirectory() as logs, ThreadPoolExecutor(2) as pool:
        others = [pool.submit(run_lane, lane, Path(logs)) for lane in (WAITING, BACKGROUND)]
        steps += run_lane(FOREGROUND, None)
        if not all(lane.done() for lane in others):
            processes.say("waiting for the other suites")
        for step in (step for lane in others for step in lane.result()):
            processes.say(f"{step.title()}: {step.result}")
            sys.stderr.write(Path(step.log).read_text(errors="replace") if step.log else "")
            steps.append(replace(step, log=""))
    return steps


def run_recorded(suites: Sequence[Suite], runner: Runner, record: Record, first_seed: int) -> list[Step]:
    """Leaves out what has passed before, unless a file that concerns it has changed since."""
    steps = []
    for suite in suites:
        for index, part in enumerate(suite.parts()):
            if earlier := _still_valid(suite, part, record.entries):
                processes.say(f"{earlier.step.title()}: passed at {earlier.commit}, and no change concerns it")
                steps.append(earlier.step)
                continue
            for build in runner.missing(suite) if can_run(suite) else []:
                steps.append(record.run(Step.of_build(build), partial(runner.build, build)))
                if steps[-1].result != PASSED:
                    return steps
            step = Step.of_suite(suite, part, first_seed + index * suite.seeds)
            steps.append(record.run(step, partial(runner.run, suite)))
            if processes.interrupted.is_set():
                return steps
    return steps


def _still_valid(suite: Suite, part: str, entries: Sequence[Entry]) -> Entry | None:
    last = next((it for it in reversed(entries) if (it.step.name, it.step.part) == (suite.name, part)), None)
    if suite.always or last is None or last.step.result != PASSED or not report.has_passed([last.step]):
        return None
    # A commit with modifications is not known to Git.
    return last if checkout.is_known(last.commit) and not checkout.changes(suite, last.commit) else None
