"""A rolling upgrade and its rollback under a steady writer, as docs/cluster/upgrades.md describes."""

import hashlib
import time
from collections.abc import Sequence
from pathlib import Path

import cluster
from machine import Machine
from scenarios.context import Context
from scenarios.tailnet import ACROSS_CLOUDS
from scenarios.workload import Workload
from system import ScenarioError, require, wait_until
from writer import Writer

RELAYED_GAP_SECS = 20
REVOCATION_SECS = 5
MIXED_FAILOVER_SECS = 5
SNAPSHOT_EVERY = 100


def run(context: Context) -> None:
    old, new = context.lab.options.old_package, context.lab.options.package
    assert old is not None, "run.py requires --old-deb for this scenario"
    members = cluster.form(context.lab, 3, old)
    members[0].run("rm -f before-upgrade.hsrbak; hsraft backup save before-upgrade.hsrbak")
    writer = Writer()
    for walk, package in (("upgrade", new), ("rollback", old)):
        began = time.monotonic()
        with writer.steadily(members):
            failed = sum(_replace_program(members, member, package, writer) for member in members)
            context.results.seconds(f"longest pause, {walk}", writer.longest_pause(members, began))
        context.results.count(f"failed writes at members that were not restarting, {walk}", failed)
        context.results.count(f"acknowledged writes that are lost, {walk}", writer.count_lost(members), goal=0)
        members[0].run("hsraft cluster verify --cluster")


def run_under_load(context: Context) -> None:
    old, new, results = context.lab.options.old_package, context.lab.options.package, context.results
    assert old is not None, "run.py requires --old-deb for this scenario"
    members = cluster.form(context.lab, 3, old)
    cluster.settle(context.lab, members, ACROSS_CLOUDS)
    members[0].run("hsraft users create alice")
    workload, writer = Workload(context, members), Writer()
    for step, package in (("upgrade", new), ("rollback", old), ("second upgrade", new), ("finalization", None)):
        began = time.monotonic()
        with writer.steadily(members), workload.watching_traffic(RELAYED_GAP_SECS):
            if package is None:
                members[0].run("hsraft cluster upgrade finalize --now --force")
                require(members[0].run("hsraft cluster upgrade status"), "nothing to finalize")
            else:
                failed = sum(_replace_program(members, member, package, writer) for member in members)
                results.count("failed writes at members that were not restarting", failed, goal=0)
            workload.await_clients()
            results.seconds("until a revocation is enforced", workload.time_revocation(members[0]), REVOCATION_SECS)
            results.seconds(f"longest pause of writes, {step}", writer.longest_pause(members, began))
        results.count("acknowledged writes that are lost", writer.count_lost(members), goal=0)
        members[0].run("hsraft cluster verify --cluster")
    workload.report()


def run_with_faults(context: Context) -> None:
    """With each mix of the two programs, either one leads: it is killed, hands over, and sends a snapshot."""
    old, new, results = context.lab.options.old_package, context.lab.options.package, context.results
    assert old is not None, "run.py requires --old-deb for this scenario"
    members = cluster.form(context.lab, 3, old)
    for member in members:
        member.configure("cluster", f"  snapshot_every: {SNAPSHOT_EVERY}\n")
        member.run("hsraft member restart")
    cluster.settle(context.lab, members, ACROSS_CLOUDS)
    writer = Writer()
    for walk, package in (("upgrade", new), ("rollback", old)):
        with writer.steadily(members):
            for member in members:
                _replace_program(members, member, package, writer)
                if member is not members[-1]:
                    _disturb(context, members, member, members[-1], writer)
                    _disturb(context, members, members[-1], member, writer)
        results.count(f"acknowledged writes that are lost, {walk}", writer.count_lost(members), goal=0)
        members[0].run("hsraft cluster verify --cluster")


def _disturb(context: Context, members: Sequence[Machine], leader: Machine, other: Machine, writer: Writer) -> None:
    """`other` runs the other program."""
    results, survivors = context.results, [member for member in members if member is not leader]
    program = "new" if leader.package == context.lab.options.package else "old"
    cluster.make_leader(members, leader)
    began = time.monotonic()
    with leader.member_killed():
        pause = writer.first_acknowledgement(survivors, cluster.RECOVERY_SECS) - began
        results.seconds(f"writes return after the {program} leader is killed", pause, MIXED_FAILOVER_SECS)
    _await_writes(members, writer)

    cluster.make_leader(members, leader)
    installed = _snapshots_installed(other)
    other.run("systemctl stop hsraft")
    writer.append_entries(leader, 3 * SNAPSHOT_EVERY)
    other.run("systemctl start hsraft")
    _await_writes(members, writer)
    if cluster.wait_until_healthy(members) is not leader or _snapshots_installed(other) == installed:
        raise ScenarioError(f"{other.name} got no snapshot from {leader.name}")

    began = time.monotonic()
    cluster.make_leader(members, other)
    _await_writes(members, writer)
    results.seconds(f"longest pause while the {program} leader hands over", writer.longest_pause(members, began))


def _snapshots_installed(member: Machine) -> int:
    return int(member.run("journalctl --sync; journalctl --unit hsraft | grep -c 'snapshot installed' || true"))


def join_older_cluster(context: Context) -> None:
    members = cluster.form(context.lab, 3, context.lab.options.old_package)
    first, *_, last = members
    last.run("hsraft member leave --force")
    last.wipe()
    last.install(context.lab.options.package)
    last.run(f"{cluster.new_join_line(first)} --advertise {last.host.address}")
    cluster.wait_for_voters(members, 3)
    cluster.wait_until_healthy(members)
    context.results.say("the join succeeds")


def _replace_program(members: Sequence[Machine], member: Machine, package: Path, writer: Writer) -> int:
    """Returns how many writes failed at the other members meanwhile."""
    began, program_before = time.monotonic(), _running_program(member)
    member.install(package)
    member.run("hsraft member restart")
    if _running_program(member) == program_before:
        raise ScenarioError(f"{member.name} runs the same program as before it got {package.name}")
    # Each program must both lead and follow the other one.
    _await_writes(members, writer)
    cluster.make_leader(members, member)
    _await_writes(members, writer)
    return sum(write.member is not member for write in writer.failed(since=began))


def _running_program(member: Machine) -> str:
    with open(f"/proc/{member.member_process_id()}/exe", "rb") as program:
        return hashlib.file_digest(program, "sha256").hexdigest()


def _await_writes(members: Sequence[Machine], writer: Writer) -> None:
    began = time.monotonic()

    def obstacle() -> str | None:
        served = [write.member for write in writer.acknowledged(since=began)]
        lacking = [member.name for member in members if served.count(member) < 4]
        return f"{lacking} do not" if lacking else None

    wait_until("all members take writes", obstacle, cluster.RECOVERY_SECS)
