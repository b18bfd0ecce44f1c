"""Runs the Rust tests of a suite with cargo-nextest."""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from suite import Suite

# The builds `nextest` and `tests` set these variables. Without Cargo, tests need not wait for its lock beside Clippy.
ARGUMENTS = '--cargo-metadata "$TEST_BUILD/cargo.json" --binaries-metadata "$TEST_BUILD/binaries.json"'


def split(pattern: str) -> tuple[str, str]:
    binary, _, test = pattern.partition(" ")
    return binary, test or "*"


def filterset(suite: Suite, table: Sequence[Suite]) -> str:
    if suite.repeats:
        return " | ".join(f"({filterset(other, table)})" for other in table if other.name in suite.repeats)
    later = [pattern for other in table[table.index(suite) + 1 :] for pattern in other.tests]
    return f"({_any_of(suite.tests)}) - ({_any_of(later)})"


def _any_of(patterns: Sequence[str]) -> str:
    return " | ".join("(binary_id(#{}) & test(#{}))".format(*split(pattern)) for pattern in patterns) or "none()"


def command(suite: Suite, table: Sequence[Suite], hang_minutes: int) -> str:
    configuration = f"""
        [profile.default]
        fail-fast = false
        failure-output = "immediate-final"
        final-status-level = "fail"
        test-threads = {suite.threads}
        slow-timeout = {{ period = "60s", terminate-after = {hang_minutes} }}
    """
    return (
        f'echo {shlex.quote(configuration)} >"$TMPDIR/nextest.toml"; '
        f'"$NEXTEST" nextest run {ARGUMENTS} --config-file "$TMPDIR/nextest.toml" --no-tests fail '
        f"--filterset {shlex.quote(filterset(suite, table))}"
    )
