"""The commit that is tested, its seed, and what has changed since another one."""

from __future__ import annotations

import subprocess

from suite import ROOT, Suite

MODIFIED = "-dirty"


class UsageError(Exception):
    """Its message says what to do."""


def first_seed() -> int:
    printed = subprocess.run([ROOT / "chaos-tests/seed.sh"], capture_output=True, text=True, check=False)
    if printed.returncode != 0:
        raise UsageError(printed.stderr.strip())
    return int(printed.stdout)


def commit() -> str:
    """Ends with MODIFIED if files differ from it, or if that cannot be known."""
    try:
        return git("rev-parse", "--short=12", "HEAD")[0] + MODIFIED * bool(git("status", "--porcelain"))
    except (OSError, subprocess.CalledProcessError):
        return f"unknown{MODIFIED}"


def is_known(revision: str) -> bool:
    try:
        return bool(git("rev-parse", "--verify", "--end-of-options", f"{revision}^{{commit}}"))
    except (OSError, subprocess.CalledProcessError):
        return False


def changes(suite: Suite, since: str) -> list[str]:
    """The files that concern the suite and differ from that commit, whether committed or not."""
    tracked = git("diff", "--name-only", "--no-renames", since, "--", *suite.paths)
    return tracked + git("ls-files", "--others", "--exclude-standard", "--", *suite.paths)


def git(*arguments: str) -> list[str]:
    return subprocess.run(["git", *arguments], cwd=ROOT, capture_output=True, text=True, check=True).stdout.splitlines()
