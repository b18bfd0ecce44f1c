"""The end of a run: skipped tests, failures, and each suite's time against its budget."""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Sequence
from pathlib import Path

from steps import FAILED, INTERRUPTED, PASSED, SKIPPED, Step
from suite import Suite


def render(steps: Sequence[Step], suites: Sequence[Suite]) -> str:
    """In Markdown."""
    lines = []
    skips, allowed = _skips(steps), _allowed_skips()
    lines += [f"Skipped tests: {len(skips)}", ""]
    for skip in skips:
        remark = "" if allowed is None else allowed.get(skip, "NOT ALLOWED: install what is missing, or list the skip")
        lines += [f"* {skip}" + (f"\n  {remark}" if remark else ""), ""]
    for step in steps:
        if step.result == FAILED:
            repeat = "" if step.name.startswith("build ") else f"\n  Repeat it with: `{step.command_line()}`"
            lines += [f"* FAILED: {step.title()}{repeat}" + (f"\n  Output: {step.log}" if step.log else ""), ""]
    builds = {Step.of_build(build).name: build.minutes for suite in suites for build in suite.needs}
    # What was built before takes no time worth a row.
    built = [
        name for name in builds if any(it.name == name and (it.seconds > 5 or it.result != PASSED) for it in steps)
    ]
    rows = [_row(name, builds[name], steps) for name in built] + [_row(it.name, it.minutes, steps) for it in suites]
    return "\n".join(lines) + "\n" + table(["suite", "result", "seeds", "time", "budget", ""], rows)


def has_passed(steps: Sequence[Step]) -> bool:
    allowed = _allowed_skips()
    return all(step.result != FAILED for step in steps) and (allowed is None or set(_skips(steps)) <= allowed.keys())


def table(head: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    widths = [max(3, *map(len, column)) for column in zip(head, *rows)]
    lines = [head, ["-" * width for width in widths], *rows]
    return "".join("| " + " | ".join(map(str.ljust, line, widths)) + " |\n" for line in lines)


def duration(seconds: float) -> str:
    return f"{round(seconds) // 60}:{round(seconds) % 60:02}"


def _row(name: str, minutes: float, all_steps: Sequence[Step]) -> list[str]:
    steps = [step for step in all_steps if step.name == name]
    counts, seconds = Counter(step.result for step in steps), sum(step.seconds for step in steps)
    if len(steps) == 1:
        result, seeds = steps[0].result, steps[0].seed_range()
    else:
        result = ", ".join(f"{counts[it]} {it}" for it in (PASSED, FAILED, SKIPPED, INTERRUPTED) if counts[it])
        count = sum(step.seeds for step in steps)
        seeds = f"{count} from {steps[0].first_seed}" if count else ""
    budget, remark = duration(minutes * 60) if minutes else "", "OVER BUDGET" if seconds > minutes * 60 > 0 else ""
    return [name, result.replace(FAILED, FAILED.upper()) or "not run", seeds, duration(seconds), budget, remark]


def _skips(steps: Sequence[Step]) -> list[str]:
    return sorted({skip for step in steps for skip in step.skips})


def _allowed_skips() -> dict[str, str] | None:
    """The file has each skip as it is reported, followed by indented lines with the reason. None: all are allowed."""
    if not (file := os.environ.get("HSRAFT_ALLOWED_SKIPS")):
        return None
    reasons: dict[str, str] = {}
    skip = ""
    for line in Path(file).read_text().splitlines():
        if not line.startswith(" "):
            skip = line
        elif line.strip():
            reasons[skip] = f"{reasons.get(skip, '')} {line.strip()}".strip()
    return reasons
