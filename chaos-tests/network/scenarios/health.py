"""What `hsraft status`, the metrics and `hsraft member check` say during the faults of the troubleshooting table."""

import http.client
import time
from contextlib import closing

import cluster
import policies
from machine import Machine
from network import Links
from scenarios.context import Context
from system import ScenarioError, inside, require, wait_until
from writer import Writer

METRICS_PORT = 9090
NOTICE_SECS = 30
# hsraft_cluster_can_commit, hsraft_cluster_healthy and hsraft_cluster_failures_tolerated.
Gauges = tuple[int, int, int]


def run(context: Context) -> None:
    members = cluster.form(context.lab, 3)
    cluster.settle(context.lab, members, Links(round_trip_ms=70, uplink_mbit=10))
    leader, second, third = members
    network = context.lab.network

    def recover() -> None:
        network.heal()
        cluster.make_leader(members, leader)
        for member in members:
            _await_verdict(member, "healthy", (1, 1, 1))

    def expect(what: str, member: Machine, message: str, gauges: Gauges) -> None:
        _await_verdict(member, message, gauges)
        context.results.seconds(f"until it is reported: {what}", time.monotonic() - began, NOTICE_SECS)

    with Writer().steadily(members):
        recover()
        began = time.monotonic()
        network.cut(leader.host, [third.host])
        # Ten seconds later, the member that reaches both takes over.
        expect(
            "follower cut from the leader", leader, f"{third.name} is running but cut off from the leader", (1, 0, 0)
        )
        expect("the same, at that follower", third, "no quorum", (0, 0, -1))
        expect("the same, after the handover", third, f"{leader.name} cannot reach {third.name}", (1, 0, 0))

        recover()
        began = time.monotonic()
        network.cut(second.host, [third.host])
        expect("followers cut from each other", leader, f"{second.name} cannot reach {third.name}", (1, 0, 0))

        recover()
        began = time.monotonic()
        network.drop_large_packets(third.host)
        leader.file("/root/policy.json").write_text(policies.incompressible())
        leader.run("hsraft policy set -f policy.json")
        expect("large packets are lost", leader, f"{third.name} responds but is not storing log entries", (1, 0, 0))

        recover()
        began = time.monotonic()
        network.isolate(leader.host)
        expect("leader cut off", leader, "this member cannot reach enough of them", (0, 0, -1))
        if "--replace" in (output := leader.attempt("hsraft status").stdout):
            raise ScenarioError(f"a member that is cut off advises replacing the others:\n{output}")
        recover()
    _misdirect_relay(members)
    context.results.say("`hsraft member check` fails on a relay that leads to another member")


def _misdirect_relay(members: list[Machine]) -> None:
    first, second, third = members
    third.configure("  server", f"    ipv4: {second.host.address}\n")
    third.run("hsraft member restart")
    cluster.wait_until_healthy(members)
    # A member that was cut off gets its region back after 30 s.
    wait_until(
        "all relays are in the map", lambda: None if third.name in str(first.get("/cluster/relays")) else "no", 60
    )
    result = first.attempt("hsraft member check")
    require(result.stdout, "FAIL", f"({third.name}): {second.host.address}:443 is {second.name}")
    if result.returncode == 0:
        raise ScenarioError("`hsraft member check` exits with 0 although a line fails")


def _await_verdict(member: Machine, message: str, gauges: Gauges) -> None:
    def obstacle() -> str | None:
        output, found = member.attempt("hsraft status").stdout, _read_gauges(member)
        return None if message in " ".join(output.split()) and found == gauges else f"{found}\n{output}"

    wait_until(f"{member.name} says `{message}` and exports {gauges}", obstacle, cluster.RECOVERY_SECS, every_secs=1)


def _read_gauges(member: Machine) -> tuple[int, ...]:
    with inside(member.host.namespace), closing(http.client.HTTPConnection("127.0.0.1", METRICS_PORT, 10)) as server:
        server.request("GET", "/metrics")
        lines = server.getresponse().read().decode().splitlines()
    values = dict(line.split() for line in lines if line.startswith("hsraft_cluster_"))
    return tuple(int(values[f"hsraft_cluster_{name}"]) for name in ("can_commit", "healthy", "failures_tolerated"))
