"""Real TCP connections through the tailnet, which show what its clients do rather than what they were told."""

import itertools
import math
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from dataclasses import dataclass

from client import Client
from system import inside, wait_until

# Before the kernel repeats a SYN, so that an attempt tells of the moment at which it began.
ATTEMPT_SECS = 0.95
INTERVAL_SECS = 0.2
BLOCKED_ATTEMPTS = 3
# The kernel may soon choose a port again that the other side still has in TIME_WAIT, and that attempt would fail.
SOURCE_PORTS = itertools.cycle(range(10_000, 30_000))


@contextmanager
def answering(client: Client, port: int) -> Iterator[None]:
    """Meanwhile each connection to that port of the client's host is told the client's name."""
    with inside(client.host.namespace):
        listener = socket.create_server(("", port))

    def answer() -> None:
        # Shutting the listener down makes `accept` fail.
        with suppress(OSError):
            while True:
                with listener.accept()[0] as connection, suppress(ConnectionError):
                    connection.sendall(client.name.encode())

    thread = threading.Thread(target=answer, daemon=True)
    thread.start()
    with listener:
        try:
            yield
        finally:
            listener.shutdown(socket.SHUT_RDWR)
            thread.join()


@dataclass(frozen=True)
class Probe:
    source: Client
    address: str
    port: int

    def ask(self) -> str | None:
        """The name of the client that answers a new connection."""
        with inside(self.source.host.namespace):
            connection = socket.socket()
        with connection:
            connection.settimeout(ATTEMPT_SECS)
            connection.bind(("", next(SOURCE_PORTS)))
            try:
                connection.connect((self.address, self.port))
                return connection.recv(64).decode() or None
            except OSError:
                return None

    def expect(self, client: Client, within_secs: float = 40) -> None:
        def obstacle() -> str | None:
            return None if (name := self.ask()) == client.name else f"{name or 'nobody'} answers"

        what = f"{self.source.name} reaches {client.name} at {self.address}:{self.port}"
        wait_until(what, obstacle, within_secs, every_secs=0.05)

    def first_answer(self, client: Client, within_secs: float, every_secs: float = INTERVAL_SECS) -> float:
        """The moment at which that client first answers, or infinity. Attempts overlap, so timeouts add nothing."""
        moments: list[float] = []

        def attempt() -> None:
            if self.ask() == client.name:
                moments.append(time.monotonic())

        deadline = time.monotonic() + within_secs
        with ThreadPoolExecutor(max_workers=16) as pool:
            while not moments and time.monotonic() < deadline:
                pool.submit(attempt)
                time.sleep(every_secs)
        return min(moments, default=math.inf)

    def longest_gap(self, for_secs: float) -> float:
        stop = threading.Event()
        timer = threading.Timer(for_secs, stop.set)
        timer.daemon = True
        timer.start()
        return self.longest_gap_until(stop)

    def longest_gap_until(self, stop: threading.Event) -> float:
        """The longest time without an answer to two attempts a second; infinity if it has not ended."""
        moments = [time.monotonic()]

        def attempt() -> None:
            if self.ask() is not None:
                moments.append(time.monotonic())

        with ThreadPoolExecutor(max_workers=4) as pool:
            while not stop.is_set():
                pool.submit(attempt)
                time.sleep(0.5)
        if time.monotonic() - moments[-1] > 3:
            return math.inf
        return max(later - earlier for earlier, later in itertools.pairwise(moments))

    def first_blocked(self, witness: "Probe", within_secs: float) -> float:
        """The moment from which connections fail, or infinity.

        `witness` leads to an open port of the same client. Failures count only while it works, so that a broken
        tunnel does not pass for an enforced policy.
        """
        deadline = time.monotonic() + within_secs
        while (began := time.monotonic()) < deadline:
            if all(self.ask() is None and witness.ask() is not None for _ in range(BLOCKED_ATTEMPTS)):
                return began
            time.sleep(INTERVAL_SECS)
        return math.inf
