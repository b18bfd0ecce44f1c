"""Five members and a relay host under load, with a random fault every three minutes. Nobody repairs anything."""

import itertools
import os
import random
import signal
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass

import bucket
import cluster
import faults
from growth import Growth
from machine import Machine
from network import Network
from scenarios.context import Context
from scenarios.lost_member import VANISHED_SECS
from scenarios.slow_links import BUCKET_HOST_NUMBER, configure_backups, verify_backups
from scenarios.tailnet import ACROSS_CLOUDS
from scenarios.workload import Workload
from scenarios.wrong_member import NAMED_SECS, PAUSE_SECS, RELAY_REMOVED, YEAR_SECS, first_named
from system import ScenarioError
from writer import Writer

ROUND_SECS = 180
FAULT_SECS = (45, 90)
WRITE_EVERY_SECS = 4
MEMORY_GROWTH_PERCENT = 10
DISK_GROWTH_MIB = 100
DESCRIPTOR_GROWTH = 20
# A job joins every 5 s and runs for 30. Every second one is cancelled, and its node stays for 30 minutes.
CI_NODES_MAX = 210
# By default the audit log grows for a year, which would look like a leak. This one is full in the first half.
AUDIT_ROWS = 1000
# An export also has the entries that are added while it runs.
AUDIT_ENTRIES_MAX = 2 * AUDIT_ROWS + 50
AUDIT_SETTINGS = f"  audit_rows: {AUDIT_ROWS}\n  audit_retention: 1m\n"


@dataclass(frozen=True)
class Fault:
    name: str
    victims: Sequence[Machine]
    lasting: Callable[[Machine], AbstractContextManager[None]]
    cause: str
    """What `hsraft status` must say at the other members, as a regular expression; `{}` is the victim."""
    restarts: bool = False


def run(context: Context) -> None:
    context = context.with_public_addresses()
    lab, results = context.lab, context.results
    members, relay = cluster.form(lab, 5), lab.machines(6)[5]
    store = bucket.Bucket(
        lab.network.add_host("bucket", BUCKET_HOST_NUMBER, BUCKET_HOST_NUMBER, context.cleanup), context.cleanup
    )
    for member in members:
        member.configure("cluster", AUDIT_SETTINGS)
        configure_backups(member, store.endpoint)
    faults.install_clock(members[0])
    faults.move_to_small_volume(members[0], context.cleanup)
    cluster.settle(lab, members, ACROSS_CLOUDS)
    relay.run(members[0].run(f"hsraft cluster relays create {relay.name}"))
    soak, growth = _Soak(context, members), Growth(members, context.logs / "growth.csv")
    soak.workload.clients[3].choose_relay_among([relay, members[1]])

    results.say(f"the faults are those of --seed {lab.options.seed}")
    known, until = _faults(lab.network, members, relay), time.monotonic() + lab.options.soak_minutes * 60
    shuffled = (fault for _ in itertools.count() for fault in soak.random.sample(known, len(known)))
    with growth.recording(), soak.writer.steadily(members, WRITE_EVERY_SECS):
        while time.monotonic() < until:
            soak.run_round(next(shuffled))
            # A leak could not be told from a tailnet that gains 4,000 users an hour.
            soak.writer.delete_users(members, before=time.monotonic() - lab.options.soak_minutes * 60 / 8)

    soak.workload.report()
    results.count("acknowledged writes", len(soak.writer.acknowledged()))
    results.count("acknowledged writes that are lost", soak.writer.count_lost(members), goal=0)
    results.count("users at the end", len(members[0].get("/user")["users"]))
    nodes = members[0].get("/node")["nodes"]
    results.count("nodes of CI jobs at the end", sum("tag:ci" in node["tags"] for node in nodes), CI_NODES_MAX)
    audit_entries = members[0].count_audit_entries()
    results.count("audit entries at the end, routine and others", audit_entries, AUDIT_ENTRIES_MAX)
    journals = (machine.run("journalctl --unit 'hsraft*'") for machine in [*members, relay])
    results.count("panics", sum(journal.count("panicked") for journal in journals), goal=0)
    for member in members:
        _judge_growth(context, growth, member, was_restarted=member in soak.restarted)
    members[0].run("hsraft cluster verify --cluster && hsraft cluster audit verify && hsraft backup status")
    verify_backups(members[1], within_secs=900)


class _Soak:
    def __init__(self, context: Context, members: Sequence[Machine]) -> None:
        self._results, self._members = context.results, members
        self.workload, self.writer = Workload(context, members), Writer()
        self.random = random.Random(context.lab.options.seed)
        self.restarted: set[Machine] = set()

    def run_round(self, fault: Fault) -> None:
        results, members, until = self._results, self._members, time.monotonic() + ROUND_SECS
        victim = self.random.choice(fault.victims)
        if self.random.random() < 0.5 and victim in members:
            cluster.make_leader(members, victim)
        results.say(f"{fault.name}: {victim.name}, while {cluster.wait_until_healthy(members).name} leads")
        processes = {member: member.member_process_id() for member in members}
        with self.workload.watching_traffic(VANISHED_SECS):
            self._inject(fault, victim)
            ended = time.monotonic()
            cluster.wait_until_healthy(members)
            results.seconds("until it is healthy again", time.monotonic() - ended, cluster.RECOVERY_SECS)
            self.workload.await_clients()
            alarms: set[str] = set()
            while time.monotonic() < until:
                statuses = map(Machine.status, members)
                alarms |= {str(it["reasons"]) for it in statuses if cluster.verdict_of(it) != "healthy"}
                time.sleep(2)
        for alarm in alarms:
            results.say(alarm)
        results.count("problems that are reported without a fault", len(alarms), goal=0)
        restarted = {member for member in members if member.member_process_id() != processes[member]}
        if restarted != ({victim} if fault.restarts else set()):
            raise ScenarioError(f"the members that were restarted are {[member.name for member in restarted]}")
        self.restarted |= restarted

    def _inject(self, fault: Fault, victim: Machine) -> None:
        results, others = self._results, [member for member in self._members if member is not victim]
        with fault.lasting(victim), ThreadPoolExecutor() as background:
            began, secs = time.monotonic(), self.random.uniform(*FAULT_SECS)
            named = background.submit(first_named, others, fault.cause.format(victim.name))
            results.seconds("until writes return", self.writer.first_acknowledgement(others, 60) - began, PAUSE_SECS)
            results.seconds("until all others name the cause", named.result() - began, NAMED_SECS)
            results.seconds("until a revocation is enforced", self.workload.time_revocation(others[-1]), VANISHED_SECS)
            time.sleep(max(0, began + secs - time.monotonic()))
            pause = self.writer.longest_pause(others, began)
            results.seconds("longest pause of writes", pause, WRITE_EVERY_SECS + PAUSE_SECS)


def _faults(network: Network, members: Sequence[Machine], relay: Machine) -> list[Fault]:
    """Only the second and third member are restarted, so that the others show what a process accumulates."""

    @contextmanager
    def vanished(victim: Machine) -> Iterator[None]:
        network.isolate(victim.host)
        yield
        network.heal()

    @contextmanager
    def without_power(victim: Machine) -> Iterator[None]:
        with vanished(victim):
            victim.switch_off()
            yield
        victim.switch_on()

    @contextmanager
    def cut_from(count: int, victim: Machine) -> Iterator[None]:
        network.cut(victim.host, [member.host for member in members if member is not victim][:count])
        yield
        network.heal()

    @contextmanager
    def hanging(victim: Machine) -> Iterator[None]:
        # systemd's watchdog ends it.
        os.kill(victim.member_process_id(), signal.SIGSTOP)
        yield

    @contextmanager
    def clock_ahead(victim: Machine) -> Iterator[None]:
        faults.set_clock(victim, YEAR_SECS)
        yield
        faults.set_clock(victim, 0)

    @contextmanager
    def disk_full(victim: Machine) -> Iterator[None]:
        faults.fill_volume(victim)
        yield
        faults.free_volume(victim)

    def closed(port: int, drops_replies: bool = False) -> Callable[[Machine], AbstractContextManager[None]]:
        return lambda victim: network.inbound_closed(victim.host, port, drops_replies)

    down = r"{} (?:(?!hs\d)\S+ )*UNREACHABLE"
    return [
        Fault("the process is killed", members[1:3], Machine.member_killed, down, restarts=True),
        Fault("the power fails", members[1:3], without_power, down, restarts=True),
        Fault("the process hangs", members[1:3], hanging, "its process may hang", restarts=True),
        Fault("the host vanishes", members, vanished, down),
        Fault("cut from all members", members, lambda victim: cut_from(4, victim), down),
        Fault("cut from one member", members, lambda victim: cut_from(1, victim), "{0} cannot reach|cannot reach {0}"),
        Fault("the peer port is closed", members, closed(7443), "{} is running, but no member can connect to it"),
        Fault("the client port is closed", members, closed(443), RELAY_REMOVED),
        Fault("the client port is silent", members, closed(443, drops_replies=True), RELAY_REMOVED),
        Fault("the clock is a year ahead", members[:1], clock_ahead, "the clock of {} is"),
        Fault("the disk is full", members[:1], disk_full, "the disk of {} is almost full"),
        Fault("the relay host vanishes", [relay], vanished, "relay host {}"),
    ]


def _judge_growth(context: Context, growth: Growth, member: Machine, was_restarted: bool) -> None:
    results = context.results
    half, end = growth.at_half_and_end(member, "disk_mib")
    results.rate("growth of a data directory in the second half", end - half, "MiB", DISK_GROWTH_MIB)
    if was_restarted:
        return
    half, end = growth.at_half_and_end(member, "memory_mib")
    results.rate("memory at the end", end, "MiB")
    results.rate("growth of memory in the second half", (end / half - 1) * 100, "%", MEMORY_GROWTH_PERCENT)
    half, end = growth.at_half_and_end(member, "other_descriptors")
    results.count("more descriptors in the second half, besides clients", round(end - half), DESCRIPTOR_GROWTH)
