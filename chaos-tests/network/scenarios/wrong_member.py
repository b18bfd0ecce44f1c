"""One member is wrong rather than dead, and nobody intervenes."""

import math
import os
import re
import signal
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from functools import partial

import cluster
import faults
from client import Client
from machine import DATA, Machine, printed_line
from scenarios.context import Context
from scenarios.lost_member import ISOLATED_SECS, OVERTIME_SECS, VANISHED_SECS, Revocation, time_login
from scenarios.tailnet import ACROSS_CLOUDS, Tailnet, Variant
from system import ScenarioError, in_parallel, require, wait_until
from writer import Writer

PAUSE_SECS = 5
NAMED_SECS = 30
YEAR_SECS = 365 * 86_400
BACKUPS = "/backup"
RELAY_REMOVED = "its relay was removed from the DERP map"


@dataclass(frozen=True)
class Failure:
    lasting: Callable[[Tailnet], AbstractContextManager[None]]
    cause: str
    """What every other member must say, as a regular expression; the victim is hs1, now at `{address}`."""
    revocation_secs: int = ISOLATED_SECS
    prepare: Callable[[Tailnet], None] = lambda _: None


def _prepare_clock(tailnet: Tailnet) -> None:
    faults.install_clock(tailnet.victim)
    tailnet.victim.configure("cluster", f"  backup_dir: {BACKUPS}\n")
    tailnet.victim.run(f"install -d -o hsraft {BACKUPS} && systemctl restart hsraft")
    wait_until("a backup exists", lambda: None if _full_backups(tailnet.victim) else "there is none", 60)


def _full_backups(machine: Machine) -> set[str]:
    return {path.name for path in machine.file(BACKUPS).rglob("*.hsfull")}


@contextmanager
def _clock_ahead(reboots: bool, tailnet: Tailnet) -> Iterator[None]:
    victim, results = tailnet.victim, tailnet.context.results
    backups = _full_backups(victim)
    if reboots:
        # systemd starts it again.
        os.kill(victim.member_process_id(), signal.SIGKILL)
    faults.set_clock(victim, YEAR_SECS)
    yield
    # Long enough for it to take over the backups.
    time.sleep(NAMED_SECS)
    faults.set_clock(victim, 0)
    results.count("full backups that were deleted", len(backups - _full_backups(victim)), goal=0)
    require(victim.run("hsraft cluster clock status"), "not ahead")
    victim.run(f"hsraft preauthkeys create --user alice && hsraft backup verify {BACKUPS}")


@contextmanager
def _disk_full(tailnet: Tailnet) -> Iterator[None]:
    faults.fill_volume(tailnet.victim)
    yield
    faults.free_volume(tailnet.victim)


def _port_closed(port: int, tailnet: Tailnet, drops_replies: bool = False) -> AbstractContextManager[None]:
    return tailnet.network.inbound_closed(tailnet.victim.host, port, drops_replies)


@contextmanager
def _old_copy(tailnet: Tailnet) -> Iterator[None]:
    """It boots from the snapshot, and reaches the other members only some seconds later."""
    victim = tailnet.victim
    os.kill(victim.member_process_id(), signal.SIGKILL)
    tailnet.network.cut(victim.host, [member.host for member in tailnet.others])
    victim.run(f"systemctl stop hsraft && rm -r {DATA} && mv snapshot {DATA} && systemctl start hsraft")
    tailnet.network.heal()
    yield
    require(victim.run(f"cat {DATA}/quarantine.txt"), "old copy", "--replace hs1")
    token = tailnet.others[0].run_in_terminal("hsraft member token create --name hs1")
    line = printed_line(token, "hsraft join")
    replace = "" if "--replace" in line else " --replace hs1"
    victim.run(f"systemctl stop hsraft; hsraft member data set-aside && {line}{replace}")
    cluster.wait_for_voters(tailnet.others, len(tailnet.members))
    _take_snapshot(tailnet)


def _take_snapshot(tailnet: Tailnet) -> None:
    tailnet.victim.run(f"rm -rf snapshot; pkill -STOP -x hsraft; cp -a {DATA} snapshot; pkill -CONT -x hsraft")


@contextmanager
def _new_address(tailnet: Tailnet) -> Iterator[None]:
    tailnet.network.change_address(tailnet.victim.host)
    yield
    tailnet.network.publish(member.host for member in tailnet.members)


@contextmanager
def _process_hangs(tailnet: Tailnet) -> Iterator[None]:
    os.kill(tailnet.victim.member_process_id(), signal.SIGSTOP)
    yield


FAILURES = {
    "clock-ahead": Failure(partial(_clock_ahead, False), "the clock of hs1 is", prepare=_prepare_clock),
    "boot-ahead": Failure(partial(_clock_ahead, True), "the clock of hs1 is", prepare=_prepare_clock),
    "disk-full": Failure(
        _disk_full,
        "the disk of hs1 is almost full",
        prepare=lambda tailnet: faults.move_to_small_volume(tailnet.victim, tailnet.context.cleanup),
    ),
    "peer-port": Failure(partial(_port_closed, 7443), "hs1 is running, but no member can connect to it"),
    "client-port": Failure(partial(_port_closed, 443), RELAY_REMOVED, VANISHED_SECS),
    "silent-client-port": Failure(partial(_port_closed, 443, drops_replies=True), RELAY_REMOVED, VANISHED_SECS),
    "old-copy": Failure(_old_copy, "hs1 was started from an old copy", prepare=_take_snapshot),
    "new-address": Failure(_new_address, r"the address of hs1 has changed from \S+ to {address}:", VANISHED_SECS),
    "process-hangs": Failure(_process_hangs, "its process may hang"),
}


def run(failure: Failure, size: int, victim_leads: bool, context: Context) -> None:
    tailnet = Tailnet(context, Variant(ACROSS_CLOUDS, victim_leads), size)
    results, writer = context.results, Writer()
    failure.prepare(tailnet)
    for _ in range(context.lab.options.runs):
        with tailnet.fresh() as cleanup, ThreadPoolExecutor() as background:
            revocation = Revocation(tailnet, 1, cleanup)
            newcomer = tailnet.start_client(5, first=tailnet.victim)
            revocation.grant()
            tailnet.confirm(revocation.destinations)
            processes = [member.member_process_id() for member in tailnet.others]
            began = time.monotonic()
            with writer.steadily(tailnet.others), failure.lasting(tailnet):
                cause = failure.cause.format(address=tailnet.victim.host.address)
                named = background.submit(first_named, tailnet.others, cause)
                login = background.submit(time_login, tailnet, newcomer)
                (enforced,) = revocation.revoke(failure.revocation_secs + OVERTIME_SECS)
                results.seconds("until its client enforces a revocation", enforced - began, failure.revocation_secs)
                results.seconds("a login that begins there", login.result(), ISOLATED_SECS)
                results.seconds("until all others name the cause", named.result() - began, NAMED_SECS)
                pause = max(writer.longest_pause([member], began) for member in tailnet.others)
                results.seconds("longest pause of writes at another member", pause, PAUSE_SECS)
            ended = time.monotonic()
            cluster.wait_until_healthy(tailnet.members)
            results.seconds("until it is healthy again", time.monotonic() - ended, cluster.RECOVERY_SECS)
            if processes != [member.member_process_id() for member in tailnet.others]:
                raise ScenarioError("another member was restarted")
    results.count("acknowledged writes that are lost", writer.count_lost(tailnet.members), goal=0)


def first_named(members: Sequence[Machine], cause: str) -> float:
    def watch(member: Machine) -> float:
        until = time.monotonic() + NAMED_SECS + OVERTIME_SECS
        while time.monotonic() < until:
            if re.search(cause, " ".join(member.attempt("hsraft status").stdout.split())):
                return time.monotonic()
            time.sleep(1)
        return math.inf

    return max(in_parallel(watch, members))


def block_relay(context: Context) -> None:
    """Two clients without a direct path have their streams at other members, and their home relay at the victim."""
    tailnet = Tailnet(context, Variant(ACROSS_CLOUDS, False))
    for _ in range(context.lab.options.runs):
        with tailnet.fresh():
            source, destination = (_relayed_client(tailnet, number) for number in (1, 2))
            address = destination.tailnet_address()
            if not source.reaches(address, NAMED_SECS):
                raise ScenarioError("no traffic is relayed without a fault")
            began = time.monotonic()
            with _port_closed(443, tailnet):
                if source.reaches(address, 1):
                    raise ScenarioError("the traffic does not pass the victim")
                gap = time.monotonic() - began if source.reaches(address, VANISHED_SECS) else math.inf
                context.results.seconds("until relayed traffic returns", gap, NAMED_SECS)


def _relayed_client(tailnet: Tailnet, number: int) -> Client:
    member, home = tailnet.others[number - 1], tailnet.victim.name
    client = tailnet.start_client(number, member, relay_only=True)
    client.choose_relay_among([tailnet.victim])
    tailnet.log_in(client, member)
    wait_until(f"its home relay is {home}", lambda: None if client.home_relay() == home else "it is not", 60)
    client.choose_relay_among(tailnet.members)
    return client


SCENARIOS: dict[str, Callable[[Context], None]] = {
    **{
        f"{name}:{size}-{role}": partial(run, failure, size, role == "leader")
        for name, failure in FAILURES.items()
        for size in (3, 5)
        for role in ("leader", "follower")
    },
    "blocked-relay": block_relay,
}
