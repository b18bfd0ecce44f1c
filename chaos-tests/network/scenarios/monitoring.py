"""A real Prometheus with the shipped configuration watches outages: the expected alerts fire, and no others.

Each outage leaves recorded/NAME.yml in its logs, which replaces the file of that name in deploy/prometheus/recorded.
"""

import math
import random
import shutil
import time
from collections.abc import Collection
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta

import cluster
import recording
from client import Client
from machine import CONFIG, DATA, Machine
from network import Links
from prometheus import SHIPPED, Prometheus
from recording import Expectation
from scenarios.context import Context
from system import ScenarioError, in_parallel, require, run, wait_until

PENDING_GOAL_SECS = 30
# The slowest rule about an outage waits for five minutes.
LONG_SECS = 370
SHORT_SECS = 190
RECOVERY_SECS = 100
FAR = Links(round_trip_ms=70)
FIRING = 'ALERTS{alertstate="firing"}'
POLICY = '{"tagOwners": {"tag:prod": ["alice@"]}, "acls": [{"action": "accept", "src": ["*"], "dst": ["*:*"]}]}'

NO_QUORUM = {"HsraftNoQuorum", "HsraftNoLeader"}
VOTER_LOST = {"HsraftVoterSilent", "HsraftRelayWithdrawn"}
LAST_MAJORITY = {*VOTER_LOST, "HsraftOneMoreLossStopsWrites"}


def lose_one_member(context: Context) -> None:
    """The leader, which is also the first member. The node alerts must go on working without it."""
    outage = Outage(context, "one-down", "The leader's host vanishes, then two nodes go offline")
    leader, survivor, _ = outage.members
    context.lab.network.isolate(leader.host)
    down = {*LAST_MAJORITY, *_down(leader)}
    outage.hold("one member down", LONG_SECS, down)
    outage.require_node_metrics()

    expiry = datetime.now(UTC) + timedelta(days=6)
    survivor.run(f"hsraft nodes expire --identifier c3 --expiry {expiry:%Y-%m-%dT%H:%M:%SZ}")
    outage.stop_clients("c1", "c2")
    nodes = {"HsraftProductionNodeDown c1", "HsraftNodeDown c2", "HsraftManyNodesOffline", "HsraftNodeKeyExpires c3"}
    outage.hold("two nodes offline, a key expires in six days", LONG_SECS + 30, down | nodes)
    outage.finish()


def lose_two_members(context: Context) -> None:
    outage = Outage(context, "two-down", "The leader and a follower lose power, and come back")
    victims = outage.members[:2]
    in_parallel(Machine.switch_off, victims)
    outage.hold("two members down", LONG_SECS, NO_QUORUM | _down(*victims), pending="HsraftNoQuorum")
    in_parallel(Machine.switch_on, victims)
    outage.recover()


def lose_all_members(context: Context) -> None:
    """Prometheus is down when it happens, so the last thing it stored is a healthy cluster."""
    outage = Outage(context, "all-down", "All members lose power while Prometheus restarts, and come back")
    outage.prometheus.stop()
    in_parallel(Machine.switch_off, outage.members)
    outage.prometheus.start()
    expected = {"HsraftNoQuorum", "HsraftTargetsMissing"}
    outage.hold("all down, Prometheus restarted", SHORT_SECS, expected)
    outage.hold("its old samples have expired", SHORT_SECS, expected)
    in_parallel(Machine.switch_on, outage.members)
    outage.recover()


def partition_all_members(context: Context) -> None:
    outage = Outage(context, "partition", "All members run, none reaches another, and the network heals")
    for member in outage.members:
        context.lab.network.cut(member.host, [other.host for other in outage.members if other is not member])
    outage.hold("full partition", LONG_SECS, NO_QUORUM, pending="HsraftNoQuorum")
    context.lab.network.heal()
    outage.recover()


def cut_off_leader(context: Context) -> None:
    """Prometheus still reaches it, and what it says of the cluster gets older and older."""
    outage = Outage(context, "cut-off", "The leader is cut from the other members, and the network heals")
    leader, *others = outage.members
    context.lab.network.cut(leader.host, [other.host for other in others])
    outage.hold("leader cut off", LONG_SECS, {*LAST_MAJORITY, f"HsraftMemberCutOff {leader.name}"})
    outage.require_node_metrics()
    context.lab.network.heal()
    outage.recover()


def lose_learner(context: Context) -> None:
    """With a voter down as well, half of the targets are down and there is still a quorum."""
    outage = Outage(context, "learner-down", "A learner loses power, then a voter too", size=4)
    voter, learner = outage.members[2:]
    learner.switch_off()
    outage.hold("learner down", LONG_SECS, {"HsraftRelayWithdrawn", *_down(learner)})
    voter.switch_off()
    outage.hold("learner and voter down", SHORT_SECS, VOTER_LOST | _down(learner, voter))
    outage.finish()


def quarantine_member(context: Context) -> None:
    outage = Outage(context, "quarantine", "A member finds its database damaged and exits")
    member = outage.members[2]
    member.run(f"systemctl stop hsraft && echo damaged >{DATA}/db/CURRENT && systemctl start --no-block hsraft")
    outage.hold("quarantine", SHORT_SECS, {*VOTER_LOST, *_down(member), f"HsraftQuarantined {member.name}"})
    require(member.run("systemctl show hsraft"), "ExecMainStatus=40", "ActiveState=failed")
    outage.finish()


def time_alerts(context: Context) -> None:
    """Hosts that vanish are the slower case: their scrapes end only with the timeout."""
    members, prometheus = _set_up(context, 3)
    network = context.lab.network
    for place, links in (("70 ms", FAR), ("LAN", Links())):
        cluster.settle(context.lab, members, links)
        for role in ("leader", "follower"):
            for _ in range(context.lab.options.runs):
                leader = cluster.wait_until_healthy(members)
                _await_quorum(prometheus, members)
                survivor = leader if role == "leader" else next(other for other in members if other is not leader)
                # Otherwise every fault would come at the same moment between two scrapes.
                time.sleep(random.uniform(0, 10))
                began = time.monotonic()
                in_parallel(network.isolate, [member.host for member in members if member is not survivor])
                wait_until(
                    "HsraftNoQuorum is pending",
                    lambda: None if "HsraftNoQuorum" in prometheus.alerts("pending") else "it is not",
                    4 * PENDING_GOAL_SECS,
                )
                what = f"until an alert is pending: two of three down, the {role} survives, {place}"
                context.results.seconds(what, time.monotonic() - began, PENDING_GOAL_SECS)
                network.heal()


class Outage:
    """A healthy cluster that its first member leads, three clients, and a Prometheus that has no alert."""

    def __init__(self, context: Context, name: str, title: str, size: int = 3) -> None:
        self._context, self._name, self._title = context, name, title
        self.members, self.prometheus = _set_up(context, size)
        first = self.members[0]
        first.file("/root/policy.json").write_text(POLICY)
        first.run("hsraft users create alice && hsraft policy set -f policy.json")
        self._clients: dict[str, ExitStack] = {}
        for number, near in enumerate(self.members[:3], start=1):
            cleanup = context.cleanup.enter_context(ExitStack())
            client = Client(context.lab, number, near, context.logs, cleanup)
            client.log_in(first)
            self._clients[client.name] = cleanup
        first.run("hsraft nodes tag --identifier c1 --tags tag:prod --force")
        cluster.settle(context.lab, self.members, FAR)
        cluster.make_leader(self.members, first)
        _await_quorum(self.prometheus, self.members)
        self.require_node_metrics()
        self._began = int(time.time())
        self._expectations: list[Expectation] = []
        self._ever_expected: set[str] = set()
        self._firing: Collection[str] = ()
        self.hold("healthy", 30, ())

    def hold(self, what: str, secs: int, expected: Collection[str], pending: str | None = None) -> None:
        """After `secs`, exactly `expected` fire. Meanwhile only those do, and those that fired before."""
        results, began = self._context.results, time.time()
        fired: set[str] = set()
        pending_after = math.inf
        while time.time() < began + secs:
            time.sleep(1)
            for alert in sorted(self.prometheus.alerts("firing") - fired - set(self._firing)):
                results.say(f"{what}: {alert} fires after {time.time() - began:.0f} s")
                fired.add(alert)
            if pending in self.prometheus.alerts("pending"):
                pending_after = min(pending_after, time.time() - began)
        if pending is not None:
            results.seconds(f"{what}: until {pending} is pending", pending_after, PENDING_GOAL_SECS)
            selector = f'ALERTS{{alertname="{pending}"}}'
            self._expectations.append(Expectation(f"{what}: pending", began + PENDING_GOAL_SECS, selector, [pending]))
        firing = self.prometheus.alerts("firing")
        missing, others = set(expected) - firing, (fired | firing) - set(expected)
        if missing or others:
            results.say(f"{what}: missing {sorted(missing)}, not expected {sorted(others)}")
        results.count(f"{what}: alerts missing or not expected", len(missing | others), 0)
        self._expectations.append(Expectation(what, time.time(), FIRING, expected))
        self._ever_expected.update(expected)
        self._firing = firing

    def require_node_metrics(self) -> None:
        """Every node once, and online."""

        def obstacle() -> str | None:
            found = self.prometheus.query("tailscale_up and on () hsraft_node_metrics_current == 1")
            return None if found == [1] * len(self._clients) else f"tailscale_up is {found}"

        wait_until("Prometheus has each node once", obstacle, 60, every_secs=1)

    def stop_clients(self, *names: str) -> None:
        for name in names:
            self._clients.pop(name).close()

    def recover(self) -> None:
        self.hold("recovered", RECOVERY_SECS, ())
        self.require_node_metrics()
        self.finish()

    def finish(self) -> None:
        """Writes the recording, and checks that the rules do the same with it."""
        logs, now = self._context.logs, int(time.time())
        ever = Expectation(
            "no other alert fired at any time", now, f"last_over_time({FIRING}[1h])", self._ever_expected
        )
        test = logs / "recorded" / f"{self._name}.yml"
        test.parent.mkdir()
        test.write_text(recording.render(self.prometheus, self._title, self._began, now, [*self._expectations, ever]))
        for file in recording.RULE_FILES:
            shutil.copy(SHIPPED / file, logs)
        run("promtool", "test", "rules", test)


def _set_up(context: Context, size: int) -> tuple[list[Machine], Prometheus]:
    """As described in docs/cluster/monitoring.md, with backups. A fourth member is a learner."""
    members = context.lab.machines(size)
    context.lab.network.publish(member.host for member in members)
    cluster.init(members[0])
    for member in members[1:]:
        member.run(f"{cluster.new_join_line(members[0])} --advertise {member.host.address}")
    cluster.wait_for_voters(members, 3)
    for member in members:
        member.configure("cluster", "  backup_dir: /backup/hsraft\n")
        member.run("install -d -o hsraft -g hsraft /backup/hsraft")
        member.run(f"sed -i 's/^metrics_listen_addr:.*/metrics_listen_addr: 0.0.0.0:9090/' {CONFIG}")
        member.run("systemctl restart hsraft")
        cluster.wait_until_healthy(members)
    if [member["role"] for member in members[0].status()["members"]] != ["voter"] * 3 + ["learner"] * (size - 3):
        raise ScenarioError("the first three members should vote, and no other")
    key = members[0].run("hsraft apikeys create --read-only 2>/dev/null").strip()
    return members, Prometheus(context.lab, key, context.logs, context.cleanup)


def _await_quorum(prometheus: Prometheus, members: list[Machine]) -> None:
    """Until Prometheus has seen every member with a quorum, and has evaluated its rules with that."""

    def obstacle() -> str | None:
        if (seen := prometheus.query("hsraft_cluster_can_commit")) != [1] * len(members):
            return f"hsraft_cluster_can_commit is {seen}"
        return ", ".join(prometheus.alerts("pending", "firing") & NO_QUORUM) or None

    wait_until("Prometheus sees a quorum", obstacle, 120, every_secs=0.5)


def _down(*members: Machine) -> set[str]:
    return {f"HsraftMemberDown {member.name}" for member in members}
