"""Traffic through the tailnet at a constant rate."""

import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

from client import Client
from system import inside

PORT = 9
# Fits the tailnet's MTU of 1280.
DATAGRAM_BYTES = 1200
TICK_SECS = 0.02


class Stream:
    """UDP, which unlike TCP does not yield to the members' own traffic."""

    def __init__(self, sender: Client, receiver: Client, mbit: float) -> None:
        self.received_bytes = 0
        self._sender = sender
        self._receiver = receiver
        self._datagrams_per_sec = mbit * 1e6 / 8 / DATAGRAM_BYTES

    @contextmanager
    def flowing(self) -> Iterator[None]:
        stop = threading.Event()
        with _open_socket(self._sender) as source, _open_socket(self._receiver) as sink:
            sink.bind((self._receiver.tailnet_address(), PORT))
            sink.setblocking(False)
            thread = threading.Thread(target=self._pump, args=(source, sink, stop), daemon=True)
            thread.start()
            try:
                yield
            finally:
                stop.set()
                thread.join()

    def _pump(self, source: socket.socket, sink: socket.socket, stop: threading.Event) -> None:
        began, sent = time.monotonic(), 0
        while not stop.wait(TICK_SECS):
            while sent < (time.monotonic() - began) * self._datagrams_per_sec:
                source.sendto(bytes(DATAGRAM_BYTES), sink.getsockname())
                sent += 1
            try:
                while True:
                    self.received_bytes += len(sink.recv(DATAGRAM_BYTES))
            except BlockingIOError:
                continue


def _open_socket(client: Client) -> socket.socket:
    with inside(client.host.namespace):
        return socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
