"""What members without clients send each other, and the processor time that they use."""

import time
from collections.abc import Sequence

import cluster
from machine import Machine
from scenarios.context import Context
from scenarios.tailnet import ACROSS_CLOUDS
from system import cpu_secs

GOALS_KB = {3: 13, 5: 35}
# Whole periods of everything that members repeat.
MEASURED_SECS = 120
BACKOFF_SECS = 10
DEAD_SECS = 30
RETURN_SECS = 5


def run(size: int, context: Context) -> None:
    members, network, results = cluster.form(context.lab, size), context.lab.network, context.results
    cluster.settle(context.lab, members, ACROSS_CLOUDS)
    # Members test the throughput of their links once.
    time.sleep(30)
    processes = [member.member_process_id() for member in members]
    used = cpu_secs(processes)
    results.rate("IP bytes of all members", _kilobytes_sent(context, members, MEASURED_SECS), "KB/s", GOALS_KB[size])
    results.rate("share of a core for each member", (cpu_secs(processes) - used) / MEASURED_SECS / size * 100, "%")

    leader = cluster.wait_until_healthy(members)
    dead = next(member for member in members if member is not leader)
    with dead.member_killed():
        time.sleep(BACKOFF_SECS)
        # Its kernel answers each attempt with one packet.
        before = network.uplink_packets(dead.host)
        time.sleep(DEAD_SECS)
        dials = (network.uplink_packets(dead.host) - before) / DEAD_SECS / (size - 1)
        results.rate("dials to a dead member, by each other one", dials, "a second", 1.1)
    began = time.monotonic()
    cluster.wait_until_healthy(members)
    results.seconds("until the cluster is healthy after its start", time.monotonic() - began, RETURN_SECS)


def _kilobytes_sent(context: Context, members: Sequence[Machine], secs: float) -> float:
    def total() -> int:
        return sum(context.lab.network.uplink_ip_bytes(member.host) for member in members)

    before, began = total(), time.monotonic()
    time.sleep(secs)
    return (total() - before) / (time.monotonic() - began) / 1000
