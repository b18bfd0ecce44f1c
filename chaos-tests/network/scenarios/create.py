"""The README's commands across clouds: three voters, then five, and clients that depend on their relays."""

import itertools
import time
from collections.abc import Sequence

import cluster
from machine import Machine
from network import Links
from scenarios.context import Context
from system import ScenarioError, in_parallel

ACROSS_CLOUDS = Links(round_trip_ms=70, uplink_mbit=10, loss_percent=1)
CLIENTS = 6
PING_SECS = 30


def run(context: Context) -> None:
    members = context.lab.machines(5)
    cluster.shape(context.lab, members, ACROSS_CLOUDS)
    _form(context, members)
    _check(context, members)
    _connect_clients(context, members)
    for number, member in enumerate(members, start=CLIENTS + 1):
        _log_in_without(context, members, member, number)


def _form(context: Context, members: Sequence[Machine]) -> None:
    def join(member: Machine, line: str) -> None:
        began = time.monotonic()
        member.run(line)
        context.results.seconds("`hsraft join`", time.monotonic() - began)

    context.lab.network.publish(member.host for member in members[:3])
    line = cluster.init(members[0])
    join(members[1], line)
    join(members[2], line)
    cluster.wait_for_voters(members, 3)
    cluster.wait_until_healthy(members[:3])

    context.lab.network.publish(member.host for member in members)
    join(members[3], cluster.new_join_line(members[0]))
    roles = {member["name"]: member["role"] for member in members[0].status()["members"]}
    if roles.get(members[3].name) != "learner":
        raise ScenarioError(f"the fourth member should be a learner until the fifth joins: {roles}")
    join(members[4], cluster.new_join_line(members[0]))
    cluster.wait_for_voters(members, 5)
    cluster.wait_until_healthy(members)


def _check(context: Context, members: Sequence[Machine]) -> None:
    failures = 0
    # One after the other, because each measures the disk that they share.
    for member in members:
        result = member.attempt("hsraft member check")
        if result.returncode != 0 or any(line.startswith("FAIL") for line in result.stdout.splitlines()):
            context.results.say(
                f"`hsraft member check` on {member.name} ended with {result.returncode}:\n{result.stdout}"
            )
            failures += 1
    context.results.count("members at which `hsraft member check` fails", failures, goal=0)


def _connect_clients(context: Context, members: Sequence[Machine]) -> None:
    # Each is near another member, so that their packets have to find the way from one relay to another.
    clients = [context.start_client(index + 1, near=members[index % len(members)]) for index in range(CLIENTS)]
    # The first key also creates the user.
    clients[0].log_in(members[0])
    in_parallel(lambda client: client.log_in(members[0]), clients[1:])
    addresses = {client: client.tailnet_address() for client in clients}
    pairs = list(itertools.combinations(clients, 2))
    reached = in_parallel(lambda pair: pair[0].reaches(addresses[pair[1]], PING_SECS), pairs)
    broken = [f"{a.name}-{b.name}" for (a, b), works in zip(pairs, reached, strict=True) if not works]
    homes = {client.name: client.home_relay() for client in clients}
    context.results.say(f"home relays: {homes}; broken pairs: {broken}")
    context.results.count(f"pairs of relay-only clients that cannot talk, of {len(pairs)}", len(broken), goal=0)
    if len(set(homes.values())) == 1:
        raise ScenarioError("all clients chose the same relay, although each is near another one")


def _log_in_without(context: Context, members: Sequence[Machine], absent: Machine, client_number: int) -> None:
    survivor = next(member for member in members if member is not absent)
    client = context.start_client(client_number, near=absent)
    context.lab.network.isolate(absent.host)
    absent.switch_off()
    began = time.monotonic()
    client.log_in(survivor)
    context.results.seconds("new key and login with one member switched off", time.monotonic() - began)
    context.lab.network.heal()
    absent.switch_on()
    cluster.wait_until_healthy(members)
