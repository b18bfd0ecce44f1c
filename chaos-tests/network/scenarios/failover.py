"""How long writes take to return after a member or a link is lost."""

import math
import random
import time
from collections.abc import Callable, Sequence

import cluster
from machine import Machine
from network import Links
from scenarios.context import Context
from system import ScenarioError
from writer import Writer

GIVE_UP_SECS = 30
ACROSS_CLOUDS = Links(round_trip_ms=70, uplink_mbit=10)
PARTITION_SECS = 5
# Just short of the first snapshot (cluster.snapshot_every). A new leader has to find out how much of its log each
# follower has, and a young cluster would hide what that costs.
LOG_ENTRIES = 9_000

# The networks, and within how many seconds writes must be back on each.
DISTANCES = {
    "LAN": (Links(), 0.7),
    "70 ms": (ACROSS_CLOUDS, 2),
    "200 ms": (Links(round_trip_ms=200, uplink_mbit=10), 4),
}


def lose_leader(size: int, context: Context) -> None:
    """The leader is killed, or vanishes."""
    members = cluster.form(context.lab, size)
    network, writer = context.lab.network, Writer()
    writer.append_entries(cluster.wait_until_healthy(members), LOG_ENTRIES)
    with writer.steadily(members):
        for distance, (links, goal) in DISTANCES.items():
            cluster.settle(context.lab, members, links)
            for _ in range(context.lab.options.runs):
                leader = _await_calm(writer, members, cluster.wait_until_healthy)
                began = time.monotonic()
                with leader.member_killed():
                    _measure(context, writer, _without(members, leader), f"leader killed, {distance}", began, goal)

                leader = _await_calm(writer, members, cluster.wait_until_healthy)
                began = time.monotonic()
                network.isolate(leader.host)
                _measure(context, writer, _without(members, leader), f"leader vanishes, {distance}", began, goal)
                network.heal()
        cluster.wait_until_healthy(members)
    context.results.count("acknowledged writes that are lost", writer.count_lost(members), goal=0)


def lose_near_member(context: Context) -> None:
    """One of two near members vanishes, so the far one is needed. The cluster is idle, and lives on heartbeats."""
    members = cluster.form(context.lab, 3)
    near = members[:2]
    near[1].host.site = near[0].host.site
    cluster.settle(context.lab, members, ACROSS_CLOUDS)
    network, writer = context.lab.network, Writer()
    for _ in range(context.lab.options.runs):
        for role in ("follower", "leader"):
            if cluster.wait_until_healthy(members) not in near:
                cluster.make_leader(members, near[0])
            leader = _await_calm(writer, members, cluster.wait_until_healthy)
            victim = leader if role == "leader" else _without(near, leader)[0]
            began = time.monotonic()
            network.isolate(victim.host)
            _measure(context, writer, _without(members, victim), f"near {role} vanishes", began, goal=None)
            network.heal()
            _await_writes(writer, members)
    cluster.wait_until_healthy(members)
    context.results.count("acknowledged writes that are lost", writer.count_lost(members), goal=0)


def cut_leader_from_two(context: Context) -> None:
    """Of five members one is down. The leader keeps one follower, which is also part of the only majority."""
    members = cluster.form(context.lab, 5)
    cluster.settle(context.lab, members, ACROSS_CLOUDS)
    down = _without(members, cluster.wait_until_healthy(members))[0]
    running = _without(members, down)
    network, writer = context.lab.network, Writer()
    with down.member_killed(), writer.steadily(running):
        for _ in range(context.lab.options.runs):
            leader = _await_calm(writer, running, cluster.wait_until_connected)
            majority = _without(running, leader)
            began = time.monotonic()
            network.cut(leader.host, [member.host for member in random.sample(majority, 2)])
            _measure(context, writer, majority, "leader cut from two followers, 70 ms", began, PARTITION_SECS)
            network.heal()
    cluster.wait_until_healthy(members)
    context.results.count("acknowledged writes that are lost", writer.count_lost(members), goal=0)


def _without(members: Sequence[Machine], absent: Machine) -> list[Machine]:
    return [member for member in members if member is not absent]


def _await_writes(writer: Writer, members: Sequence[Machine]) -> None:
    for member in members:
        if math.isinf(writer.first_acknowledgement([member], cluster.RECOVERY_SECS)):
            raise ScenarioError(f"{member.name} takes no write for {cluster.RECOVERY_SECS} s without a fault")


def _await_calm(
    writer: Writer, members: Sequence[Machine], wait_for_leader: Callable[[Sequence[Machine]], Machine]
) -> Machine:
    """Waits until the last fault is over, and returns the leader."""
    # The status alone may not have noticed a short fault yet.
    _await_writes(writer, members)
    wait_for_leader(members)
    # At random, so that faults do not keep step with the members' timers.
    time.sleep(random.uniform(1, 2))
    return wait_for_leader(members)


def _measure(
    context: Context, writer: Writer, survivors: Sequence[Machine], what: str, began: float, goal: float | None
) -> None:
    context.results.seconds(what, writer.first_acknowledgement(survivors, GIVE_UP_SECS) - began, goal)
