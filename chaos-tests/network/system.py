"""Commands, network namespaces and waiting on the machine that runs the scenarios."""

import ctypes
import os
import subprocess
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import TypeVar

T = TypeVar("T")
R = TypeVar("R")

CLONE_NEWNET = 0x40000000  # linux/sched.h


class ScenarioError(Exception):
    """Something that the rest of a scenario depends on did not happen."""


def attempt(*command: str | Path, stdin: str = "") -> subprocess.CompletedProcess[str]:
    """Runs a command that may fail; its `stdout` holds both streams."""
    return subprocess.run(
        command, input=stdin, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
    )


def run(*command: str | Path, stdin: str = "") -> str:
    """Runs a command that must succeed, and returns what it printed."""
    result = attempt(*command, stdin=stdin)
    if result.returncode != 0:
        raise ScenarioError(f"`{' '.join(map(str, command))}` ended with {result.returncode}:\n{result.stdout}")
    return result.stdout


def require(output: str, *phrases: str) -> None:
    """Fails unless a command has printed all of them."""
    if missing := [phrase for phrase in phrases if phrase not in " ".join(output.split())]:
        raise ScenarioError(f"{missing} is missing from:\n{output}")


def start(*command: str | Path, log: Path) -> subprocess.Popen[bytes]:
    """Starts a daemon, which `end` ends."""
    with log.open("ab") as file:
        return subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=file, stderr=file)


def end(process: subprocess.Popen[bytes]) -> None:
    process.kill()
    process.wait()


@contextmanager
def inside(namespace: str) -> Iterator[None]:
    """Sockets that this thread opens meanwhile belong to the namespace, and stay there."""
    with open("/proc/thread-self/ns/net", "rb") as home, open(f"/run/netns/{namespace}", "rb") as other:
        _enter(other.fileno())
        try:
            yield
        finally:
            _enter(home.fileno())


def in_parallel(action: Callable[[T], R], items: Iterable[T]) -> list[R]:
    with ThreadPoolExecutor(max_workers=16) as pool:
        return list(pool.map(action, items))


def wait_until(what: str, obstacle: Callable[[], str | None], within_secs: float, every_secs: float = 0.25) -> None:
    """Waits until `obstacle` returns None; otherwise the last thing it returned explains the failure."""
    deadline = time.monotonic() + within_secs
    while (reason := obstacle()) is not None:
        if time.monotonic() > deadline:
            raise ScenarioError(f"waited {within_secs:.0f} s until {what}: {reason}")
        time.sleep(every_secs)


def _enter(namespace_file: int) -> None:
    # os.setns exists only from Python 3.12.
    if ctypes.CDLL(None, use_errno=True).setns(namespace_file, CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def cpu_secs(processes: Iterable[int]) -> float:
    """Their processor time so far, from fields 14 and 15 of proc_pid_stat(5)."""
    stats = (Path(f"/proc/{process}/stat").read_text().rpartition(")")[2].split() for process in processes)
    return sum(int(stat[11]) + int(stat[12]) for stat in stats) / os.sysconf("SC_CLK_TCK")
