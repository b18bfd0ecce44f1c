"""Delays packets, for kernels without netem.

Creates the TUN device that its argument names and hands every IPv4 packet back to it later. Each line on standard input
replaces the delays: a JSON list of [source, destination, seconds]. It prints a line when the device exists and when
new delays apply, and ends with its input.
"""

import contextlib
import fcntl
import heapq
import itertools
import json
import os
import select
import socket
import struct
import sys
import time

# linux/if_tun.h
TUNSETIFF = 0x400454CA
IFF_TUN = 0x0001
IFF_NO_PI = 0x1000

SOURCE_AND_DESTINATION = slice(12, 20)  # RFC 791, 3.1
PACKETS_PER_PASS = 256
# With so many packets under way, they are handled in steps: waking for each one would take half of a core.
BUSY_FROM = 100
BUSY_STEP = 0.001


def read_packets(device: int) -> list[bytes]:
    packets: list[bytes] = []
    with contextlib.suppress(BlockingIOError):
        while len(packets) < PACKETS_PER_PASS:
            packets.append(os.read(device, 65536))
    return packets


def forward(device: int) -> None:
    delays: dict[bytes, float] = {}
    last_due: dict[bytes, float] = {}
    queue: list[tuple[float, int, bytes]] = []
    arrivals = itertools.count()
    commands = sys.stdin.fileno()
    while True:
        if len(queue) >= BUSY_FROM:
            time.sleep(BUSY_STEP)
        timeout = max(0.0, queue[0][0] - time.monotonic()) if queue else None
        readable = select.select([device, commands], [], [], timeout)[0]
        packets = read_packets(device) if device in readable else []
        # After reading: a packet that arrived meanwhile would otherwise be delivered early.
        now = time.monotonic()
        for packet in packets:
            pair = packet[SOURCE_AND_DESTINATION]
            if packet[0] >> 4 == 4:
                # When a delay shrinks, new packets must not overtake the queued ones.
                last_due[pair] = max(now + delays.get(pair, 0.0), last_due.get(pair, 0.0))
                heapq.heappush(queue, (last_due[pair], next(arrivals), packet))
        if commands in readable:
            line = sys.stdin.readline()
            if not line:
                return
            delays = {socket.inet_aton(a) + socket.inet_aton(b): secs for a, b, secs in json.loads(line)}
            print("applied", flush=True)
        while queue and queue[0][0] <= now:
            os.write(device, heapq.heappop(queue)[2])


def main() -> None:
    # Waiting for a processor would add to the delay. In a user namespace that cannot be helped.
    with contextlib.suppress(PermissionError):
        os.nice(-15)
    device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", sys.argv[1].encode(), IFF_TUN | IFF_NO_PI))
    print("ready", flush=True)
    forward(device)


if __name__ == "__main__":
    main()
