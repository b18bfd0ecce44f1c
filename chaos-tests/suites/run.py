#!/usr/bin/env python3
"""Runs or lists the suites of table.py. Exits with 1 if one fails, 2 for wrong arguments, and 130 if interrupted."""

from __future__ import annotations

import argparse
import json
import os
import sys
import time
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

# Nothing is written into the checkout.
sys.dont_write_bytecode = True

import checkout  # noqa: E402
import processes  # noqa: E402
import record  # noqa: E402
import report  # noqa: E402
import tiers  # noqa: E402
from checkout import UsageError  # noqa: E402
from night import Night  # noqa: E402
from steps import INTERRUPTED, PASSED, SEED, SKIPPED, Runner, Step  # noqa: E402
from suite import LONG_TIERS, ROOT, Suite  # noqa: E402
from table import SUITES  # noqa: E402


def main(table: Sequence[Suite]) -> int:
    arguments = parse_arguments()
    try:
        if arguments.action == "list":
            list_suites(table, arguments.since, arguments.json, arguments.results)
            return 0
        return run(table, arguments)
    except UsageError as error:
        print(f"error: {error}", file=sys.stderr)
        return 2


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--results", type=Path, default=ROOT / "test-results", help="for the records and logs")
    actions = parser.add_subparsers(dest="action", required=True)
    action = actions.add_parser("tiers", help="run the suites of some tiers")
    action.add_argument("tiers", nargs="+", choices=("check", "test", "ci"))
    action = actions.add_parser("suite", help="run one suite")
    action.add_argument("name")
    action.add_argument("--part", help="only this scenario, mutant or fuzz target")
    action = actions.add_parser("night", help="run the suites of the night, or resume them")
    action.add_argument("--minutes", type=minutes, required=True, help="the budget, with the time before a resumption")
    action.add_argument("--report", type=Path, help="also write the report there")
    action.add_argument("names", nargs="*", metavar="SUITE", help="only these")
    actions.add_parser("release", help="run the suites of a release that have not passed yet")
    action = actions.add_parser("list", help="list the suites")
    action.add_argument("--since", metavar="COMMIT", help="only the long suites that the changes since then concern")
    action.add_argument("--json", action="store_true")
    return parser.parse_args()


def minutes(text: str) -> float:
    if not 0 < float(text) <= 7 * 24 * 60:
        raise argparse.ArgumentTypeError("must be more than 0, and at most a week")
    return float(text)


def run(table: Sequence[Suite], arguments: argparse.Namespace) -> int:
    suites = select(table, arguments)
    seed, commit, runner, began = checkout.first_seed(), checkout.commit(), Runner(table), time.monotonic()
    origin = f"set by {SEED}" if os.environ.get(SEED) else f"from the commit; {SEED} sets another"
    heading = f"Commit {commit}, first seed {seed} ({origin})"
    processes.say(heading)
    processes.handle_signals()
    steps: list[Step]
    if arguments.action in LONG_TIERS:
        with closing(record.Record(arguments.results.resolve(), arguments.action, commit)) as results:
            if arguments.action == "night":
                night = Night(suites, runner, results, seed)
                night.run(arguments.minutes * 60)
                steps = night.steps()
            else:
                steps = tiers.run_recorded(suites, runner, results, seed)
        seconds = sum(step.seconds for step in steps)
    else:
        steps = tiers.run_now(suites, runner, seed, getattr(arguments, "part", None))
        seconds = time.monotonic() - began

    tested = any(step.name == suite.name and step.result == PASSED for step in steps for suite in suites)
    code, verdict = (0, "Passed") if report.has_passed(steps) else (1, "FAILED")
    if processes.interrupted.is_set():
        code, verdict = 130, "Interrupted"
    elif code == 0 and not tested:
        is_skipped = any(step.result == SKIPPED for step in steps)
        code, verdict = 1, f"FAILED: no suite {'can run here' if is_skipped else 'fits into the budget'}. Ended"
    text = f"{heading}\n\n{report.render(steps, suites)}\n{verdict} after {report.duration(seconds)}.\n"
    if code == 130 and arguments.action in LONG_TIERS:
        text += "The same command resumes it.\n"
    if getattr(arguments, "report", None):
        arguments.report.write_text(text)
    print(f"\n{text}", end="")
    return code


def select(table: Sequence[Suite], arguments: argparse.Namespace) -> list[Suite]:
    if arguments.action == "suite":
        [suite] = named([arguments.name], table)
        if arguments.part is not None and arguments.part not in suite.parts():
            known = " ".join(suite.parts()) or "none"
            raise UsageError(f"{suite.name} has no part {arguments.part!r}; its parts are: {known}")
        return [suite]
    suites = [suite for suite in table if suite.tier in getattr(arguments, "tiers", [arguments.action])]
    return named(arguments.names, suites) if getattr(arguments, "names", None) else suites


def named(names: Sequence[str], suites: Sequence[Suite]) -> list[Suite]:
    known = [suite.name for suite in suites]
    if unknown := [name for name in names if name not in known]:
        raise UsageError(f"there is no suite {unknown[0]!r} here; choose from: {' '.join(known)}")
    return [suite for suite in suites if suite.name in names]


def list_suites(table: Sequence[Suite], since: str | None, as_json: bool, results: Path) -> None:
    if since is not None and not checkout.is_known(since):
        raise UsageError(f"this clone has no commit {since!r}; fetch it, or name another")
    entries = [entry for tier in LONG_TIERS for entry in record.read(results, tier)]
    last = {entry.step.name: entry for entry in entries if entry.step.result != INTERRUPTED}
    objects, rows = [], []
    for suite in table:
        changes = checkout.changes(suite, since) if since is not None and suite.tier in LONG_TIERS else []
        if since is not None and not changes:
            continue
        entry = last.get(suite.name)
        result = entry and {"result": entry.step.result, "commit": entry.commit, "began": entry.began}
        objects.append(
            {"name": suite.name, "tier": suite.tier, "minutes": suite.minutes, "seeds": suite.seeds}
            | {"paths": suite.paths, "changes": changes, "last_step": result}
        )
        source = "new for each step" if suite.tier == "night" else "from the commit"
        row = [suite.name, suite.tier, f"{suite.minutes:g} min", f"{suite.seeds} {source}" if suite.seeds else ""]
        row.append(f"{entry.step.result} at {entry.commit}" if entry else "")
        rows.append(row + [changes[0] + f" and {len(changes) - 1} more" * (len(changes) > 1)] if changes else row)
    if as_json:
        print(json.dumps(objects, indent=2))
    elif rows:
        head = ["suite", "tier", "budget", "seeds", "last step", "changed files"]
        print(report.table(head[: len(rows[0])], rows), end="")
    else:
        print(f"The changes since {since} concern no long suite.")


if __name__ == "__main__":
    sys.exit(main(SUITES))
