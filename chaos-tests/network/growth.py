"""Memory, disk space and file descriptors of the members over time."""

import csv
import os
import statistics
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from http.client import HTTPException
from pathlib import Path
from typing import NamedTuple

from admin_api import ApiError
from machine import DATA, Machine
from system import ScenarioError

SAMPLE_SECS = 10
MIB = 1 << 20


class Sample(NamedTuple):
    secs: int
    member: str
    memory_mib: float
    disk_mib: float
    clients: int
    other_descriptors: int


class Growth:
    def __init__(self, members: Sequence[Machine], table: Path) -> None:
        self._members, self._table = members, table
        self._samples: list[Sample] = []

    @contextmanager
    def recording(self) -> Iterator[None]:
        stop = threading.Event()
        thread = threading.Thread(target=self._record, args=(stop,), daemon=True)
        thread.start()
        try:
            yield
        finally:
            stop.set()
        thread.join()

    def at_half_and_end(self, member: Machine, figure: str) -> tuple[float, float]:
        """The medians of the twelfth of the run before each moment: ten minutes of two hours."""

        def median_before(secs: float) -> float:
            own = [it for it in self._samples if it.member == member.name and secs - self._secs / 12 <= it.secs <= secs]
            if not own:
                raise ScenarioError(f"{member.name} was not measured before second {secs:.0f}")
            return float(statistics.median(getattr(sample, figure) for sample in own))

        return median_before(self._secs / 2), median_before(self._secs)

    def _record(self, stop: threading.Event) -> None:
        began = time.monotonic()
        with self._table.open("w", buffering=1) as file:
            table = csv.writer(file)
            table.writerow(Sample._fields)
            while not stop.wait(SAMPLE_SECS):
                for member in self._members:
                    # It may be down.
                    with suppress(ApiError, OSError, HTTPException):
                        self._samples.append(_measure(member, round(time.monotonic() - began)))
                        table.writerow(self._samples[-1])
        self._secs = time.monotonic() - began


def _measure(member: Machine, secs: int) -> Sample:
    process = Path(f"/proc/{member.member_process_id()}")
    # Not the resident size: a kernel that reclaims unused pages of the binary would hide a leak in it.
    status = dict(line.split(":", 1) for line in (process / "status").read_text().splitlines())
    if "RssAnon" not in status:
        raise ProcessLookupError(f"{member.name} is exiting")
    memory = sum(int(status[field].removesuffix("kB")) for field in ("RssAnon", "VmSwap")) * 1024
    disk = sum(file.stat().st_blocks * 512 for file in Path(f"{process}/root{DATA}").rglob("*"))
    clients = round(member.metric("hsraft_client_connections_open"))
    descriptors = len(os.listdir(process / "fd"))
    return Sample(secs, member.name, round(memory / MIB, 1), round(disk / MIB, 1), clients, descriptors - clients)
