"""Writes to the cluster, and remembers what was acknowledged. A write creates a user with a new name."""

import itertools
import math
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from dataclasses import dataclass

from admin_api import AdminConnection, ApiError
from machine import Machine
from system import ScenarioError, wait_until

STEADY_INTERVAL_SECS = 0.25
RETRY_SECS = 0.05
OVERTAKE_SECS = 0.5


@dataclass(frozen=True)
class Write:
    member: Machine
    user: str
    began: float
    ended: float
    error: str | None


class Writer:
    def __init__(self) -> None:
        self._writes: list[Write] = []
        self._numbers = itertools.count()
        self._deleted: set[str] = set()

    @contextmanager
    def steadily(self, members: Sequence[Machine], interval_secs: float = STEADY_INTERVAL_SECS) -> Iterator[None]:
        """Meanwhile each entry of `members` gets one write after the other, on a connection of its own."""
        stop = threading.Event()

        def write_until_stopped(member: Machine) -> None:
            with closing(member.connect()) as connection:
                while not stop.is_set():
                    write = self._write(member, connection)
                    stop.wait(write.began + interval_secs - write.ended)

        threads = [threading.Thread(target=write_until_stopped, args=(member,), daemon=True) for member in members]
        for thread in threads:
            thread.start()
        try:
            yield
        finally:
            stop.set()
        for thread in threads:
            thread.join()

    def append_entries(self, leader: Machine, count: int) -> None:
        """Writes as fast as possible until the log has grown by that many entries."""
        target = leader.status()["committed"] + count

        def obstacle() -> str | None:
            missing = target - leader.status()["committed"]
            return f"{missing} are missing" if missing > 0 else None

        with self.steadily([leader] * 8, interval_secs=0):
            wait_until(f"{count} entries are written", obstacle, within_secs=600)

    def first_acknowledgement(self, members: Sequence[Machine], within_secs: float) -> float:
        """The moment at which the first write from now on is acknowledged by one of them; infinite if none is.

        A write that fails is followed by another at once, and one that hangs is overtaken, so the result does not
        depend on timeouts. More writes than that would queue up and delay the first answer.
        """
        moments: list[float] = []
        acknowledged = threading.Event()

        def probe(member: Machine) -> None:
            with closing(member.connect()) as connection:
                write = self._write(member, connection)
            if write.error is None:
                moments.append(write.ended)
                acknowledged.set()

        deadline = time.monotonic() + within_secs
        latest: dict[Machine, tuple[threading.Thread, float]] = {}
        while (now := time.monotonic()) < deadline:
            waiting = {member for member, (thread, until) in latest.items() if thread.is_alive() and now < until}
            for member in set(members) - waiting:
                thread = threading.Thread(target=probe, args=(member,), daemon=True)
                thread.start()
                latest[member] = (thread, now + OVERTAKE_SECS)
            if acknowledged.wait(RETRY_SECS):
                break
        return min(moments, default=math.inf)

    def acknowledged(self, since: float = 0) -> list[Write]:
        """The successful writes that began at that moment or later."""
        return [write for write in self._writes if write.error is None and write.began >= since]

    def failed(self, since: float = 0) -> list[Write]:
        return [write for write in self._writes if write.error is not None and write.ended >= since]

    def longest_pause(self, members: Sequence[Machine], since: float) -> float:
        """The longest time from that moment until now in which none of them acknowledged a write."""
        ends = [write.ended for write in self.acknowledged() if write.member in members and write.ended >= since]
        return max(b - a for a, b in itertools.pairwise([since, *sorted(ends), time.monotonic()]))

    def count_lost(self, members: Sequence[Machine]) -> int:
        """How many acknowledged writes, deletions included, are missing at one of them or more."""
        expected = {write.user for write in self.acknowledged()}
        if not expected:
            raise ScenarioError("no write was acknowledged")
        lost: set[str] = set()
        for member in members:
            present = _user_ids(member).keys()
            lost |= (expected - self._deleted - present) | (self._deleted & present)
        return len(lost)

    def delete_users(self, members: Sequence[Machine], before: float) -> None:
        """Deletes only those that all members have, so that `count_lost` still finds the others."""
        ids = [_user_ids(member) for member in members]
        old = {write.user for write in self.acknowledged() if write.ended < before}.intersection(*ids) - self._deleted

        def delete(user: str) -> None:
            with closing(members[0].connect()) as connection:
                connection.call("DELETE", f"/user/{ids[0][user]}")
            self._deleted.add(user)

        with ThreadPoolExecutor(8) as threads:
            list(threads.map(delete, old))

    def _write(self, member: Machine, connection: AdminConnection) -> Write:
        user, began, error = f"user{next(self._numbers)}", time.monotonic(), None
        try:
            connection.call("POST", "/user", {"name": user})
        except ApiError as failure:
            error = str(failure)
        write = Write(member, user, began, time.monotonic(), error)
        self._writes.append(write)
        return write


def _user_ids(member: Machine) -> dict[str, str]:
    return {user["name"]: user["id"] for user in member.get("/user")["users"]}
