"""The columns of the table of suites."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
TIERS = ("check", "test", "ci", "night", "release")
LONG_TIERS = ("night", "release")

# Its output goes to the terminal at once.
FOREGROUND = "foreground"
# For a suite that waits most of its time.
WAITING = "waiting"
# At the lowest priority, for a suite that uses every core and not the real clock.
BACKGROUND = "background"


@dataclass(frozen=True)
class Build:
    """Something that is compiled or installed before a suite begins. It is quick when that was done before."""

    name: str
    command: str
    variable: str | None = None
    """Gives the suite the last line of the command's output."""
    minutes: float = 0
    """The budget with empty caches, for a build that only long suites need. A night starts it only if it has time."""


@dataclass(frozen=True)
class Suite:
    name: str
    tier: str
    minutes: float
    """The time budget for all its steps, on two 2.0 GHz Xeon cores."""
    paths: Sequence[str]
    """Git pathspecs of the files that concern it."""
    needs: Sequence[Build] = ()
    tests: Sequence[str] = ()
    """Rust tests, as `BINARY` or `BINARY TEST` with the wildcard `*`. Each belongs to the last suite that names it."""
    repeats: Sequence[str] = ()
    """Instead of `tests`: other suites, whose tests it runs again."""
    command: str | None = None
    """Instead of `tests`: a shell command."""
    seeds: int = 0
    """How many consecutive seeds a step may use, from HSRAFT_TEST_SEED on."""
    parts: Callable[[], Sequence[str]] = lambda: ("",)
    """The command runs once for each, with its name in PART."""
    rounds: int = 1
    """How often each part runs within the budget, each time with new seeds."""
    exhaustive: bool = False
    """Sets HSRAFT_TEST_EXHAUSTIVE, with which the browser tests try both languages and widths."""
    threads: int = 4
    """Tests at a time. Those with several members mostly wait."""
    lane: str = FOREGROUND
    """The suites of one lane run in turn, and the lanes of a run at the same time."""
    needs_root: bool = False
    always: bool = False
    """A release repeats it although it has passed, because its result depends on something outside the checkout."""
