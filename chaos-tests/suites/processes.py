"""Runs a shell command, and leaves none of its processes or temporary files behind."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
import uuid
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import IO

from suite import ROOT

# Members and machines leave the process group of their test, so this variable identifies them. Its name must not start
# with HSRAFT_: `hsraft lab` does not pass such variables to its members.
MARKER = "TEST_RUN_ID"
# The network scenarios take their machines down.
CLEANUP_SECS = 60

interrupted = threading.Event()


def handle_signals() -> None:
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda _number, _frame: interrupted.set())


def say(text: str) -> None:
    print(f"{time.strftime('%T')} {text}", file=sys.stderr, flush=True)


def run(
    command: str,
    variables: Mapping[str, str],
    limit_secs: float,
    stdout: IO[bytes] | None,
    stderr: IO[bytes] | None,
    low_priority: bool = False,
) -> int | None:
    """Returns the exit code, or None if a signal or the time limit ended it."""
    # Tests that run together reserve gigabytes, and /tmp may be in memory. Some start processes as other users.
    scratch = tempfile.mkdtemp(prefix="hsraft.", dir=os.environ.get("TMPDIR", "/var/tmp"))
    os.chmod(scratch, 0o1777)
    marker, deadline = uuid.uuid4().hex, time.monotonic() + limit_secs
    child = subprocess.Popen(
        [*(["nice", "-n", "19"] if low_priority else []), "bash", "-euo", "pipefail", "-c", command],
        cwd=ROOT,
        env={**variables, MARKER: marker, "TMPDIR": scratch},
        stdin=subprocess.DEVNULL,
        stdout=stdout,
        stderr=stderr,
    )
    try:
        while not interrupted.is_set() and time.monotonic() < deadline:
            with suppress(subprocess.TimeoutExpired):
                code = child.wait(timeout=0.1)
                # Ctrl-C reaches the command as well.
                return None if interrupted.is_set() else code
        return None
    finally:
        _stop(marker)
        child.wait()
        subprocess.run(["rm", "-rf", "--one-file-system", scratch], check=False)


def _stop(marker: str) -> None:
    for number in (signal.SIGTERM, signal.SIGKILL):
        if not (found := _marked(marker)):
            return
        say(f"sending {number.name} to processes that are still running: {' '.join(map(str, found))}")
        for process in found:
            with suppress(ProcessLookupError, PermissionError):
                os.kill(process, number)
        deadline = time.monotonic() + CLEANUP_SECS
        while _marked(marker) and time.monotonic() < deadline:
            time.sleep(0.1)


def _marked(marker: str) -> list[int]:
    found = []
    for file in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if f"{MARKER}={marker}".encode() in (file / "environ").read_bytes().split(b"\0"):
                found.append(int(file.name))
    return found
