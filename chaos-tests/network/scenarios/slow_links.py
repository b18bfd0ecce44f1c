"""Bulk data on uplinks of one or two Mbit/s, between members that are 70 ms apart."""

import math
import time
from collections.abc import Sequence
from functools import partial

import bucket
import cluster
import policies
from admin_api import ApiError
from machine import SERVICE_ENVIRONMENT, Machine
from network import Links
from scenarios.context import Context
from system import ScenarioError, wait_until
from traffic import Stream
from writer import Writer

SLOW_MBIT = 2
SLOW = Links(round_trip_ms=70, uplink_mbit=SLOW_MBIT)
SLOWEST = Links(round_trip_ms=70, uplink_mbit=1)
FARTHEST = Links(round_trip_ms=250, uplink_mbit=SLOW_MBIT)
GIVE_UP_SECS = 240

ENTRIES_BEHIND = 10_000
BACKUP_BYTES = 5_000_000
BUCKET_HOST_NUMBER = 100
RELAY_SECS = 60
OLD_CONNECTIONS_CLOSE_SECS = 30
# The share of its rate from which an uplink counts as full.
FULL = 0.95


def commit_policies(context: Context) -> None:
    members = cluster.form(context.lab, 3)
    cluster.settle(context.lab, members, SLOW)
    writer = Writer()
    with writer.steadily(members):
        for kind, make in (("realistic", policies.realistic), ("incompressible", policies.incompressible)):
            for role in ("the leader", "a follower") * context.lab.options.runs:
                leader = cluster.wait_until_healthy(members)
                member = leader if role == "the leader" else next(other for other in members if other is not leader)
                context.results.seconds(
                    f"{kind} 1 MB policy, set at {role}", _commit_policy(context, members, member, make())
                )
        cluster.wait_until_healthy(members)
    _report_writes(context, writer, members, failed_goal=None)


def run_at_both_limits(context: Context) -> None:
    """The longest round trip and the slowest uplink that the README names, together."""
    members = context.lab.machines(3)
    cluster.shape(context.lab, members, FARTHEST)
    context.lab.network.publish(member.host for member in members)
    line = cluster.init(members[0])
    for member in members[1:]:
        member.run(line)
    cluster.wait_for_voters(members, 3)
    writer = Writer()
    for _ in range(context.lab.options.runs):
        leader = cluster.wait_until_healthy(members)
        followers = [member for member in members if member is not leader]
        with writer.steadily(members):
            took = _commit_policy(context, members, followers[0], policies.realistic())
        context.results.seconds("realistic 1 MB policy, set at a follower", took)
        time.sleep(cluster.ADAPTATION_SECS)
        began = time.monotonic()
        context.lab.network.isolate(leader.host)
        context.results.seconds("leader vanishes", writer.first_acknowledgement(followers, GIVE_UP_SECS) - began)
        context.lab.network.heal()
        writer.first_acknowledgement([leader], cluster.RECOVERY_SECS)
    cluster.wait_until_healthy(members)
    context.results.count("acknowledged writes that are lost", writer.count_lost(members), goal=0)


def catch_up(context: Context) -> None:
    members = cluster.form(context.lab, 3)
    leader, other, behind = members
    writer = Writer()
    for _ in range(context.lab.options.runs):
        cluster.shape(context.lab, members, Links())
        cluster.make_leader(members, leader)
        behind.run("systemctl stop hsraft")
        writer.append_entries(leader, ENTRIES_BEHIND)

        cluster.shape(context.lab, members, SLOW)
        time.sleep(cluster.ADAPTATION_SECS)
        with writer.steadily([leader, other]):
            target = leader.status()["committed"]
            began = time.monotonic()
            behind.run("systemctl start --no-block hsraft")
            wait_until(f"{behind.name} has caught up", partial(_missing_entries, behind, target), GIVE_UP_SECS)
            context.results.seconds(f"a member {ENTRIES_BEHIND:,} entries behind catches up", time.monotonic() - began)
            cluster.wait_until_healthy(members)
    _report_writes(context, writer, members, failed_goal=None)


def upload_backup(context: Context) -> None:
    members = cluster.form(context.lab, 3)
    _grow_state(members[0])
    network = context.lab.network
    host = network.add_host("bucket", BUCKET_HOST_NUMBER, site=BUCKET_HOST_NUMBER, cleanup=context.cleanup)
    store = bucket.Bucket(host, context.cleanup)
    # Out of reach until the uplinks are slow.
    network.isolate(host)
    for member in members:
        configure_backups(member, store.endpoint)
    cluster.shape(context.lab, members, SLOWEST)
    time.sleep(cluster.ADAPTATION_SECS)

    def obstacle() -> str | None:
        if store.largest_object_bytes() < BACKUP_BYTES:
            return f"the bucket has no full backup; {store.broken_uploads} uploads were broken off"
        status = members[0].attempt("hsraft backup status")
        return None if status.returncode == 0 else status.stdout

    writer = Writer()
    with writer.steadily(members):
        network.heal()
        began = time.monotonic()
        wait_until("the backup is finished", obstacle, GIVE_UP_SECS, every_secs=1)
        context.results.seconds("a 5 MB backup at 1 Mbit/s", time.monotonic() - began)
    context.results.count("uploads that were broken off", store.broken_uploads)
    network.shape(Links())
    verify_backups(members[0])
    # Each needs the configured endpoint, and the credentials that only the service's environment has.
    location = f"s3://{bucket.NAME}/hsraft"
    for command in ("member check backup", "backup list", f"backup list {location}", f"backup save {location}/manual"):
        members[0].run(f"hsraft {command}")
    members[0].run(f"hsraft backup prune {location} --keep 12h,3d,2w")
    _report_writes(context, writer, members, failed_goal=None)


def fill_uplink_with_relay_traffic(context: Context) -> None:
    members = cluster.form(context.lab, 3)
    relay, network = members[0], context.lab.network
    cluster.settle(context.lab, members, SLOW)
    there, back = _streams_through_leader(context, members, relay)
    writer, term = Writer(), relay.status()["summary"]["term"]
    with writer.steadily(members), there.flowing(), back.flowing():
        began, sent_before = time.monotonic(), network.uplink_bytes(relay.host)
        time.sleep(RELAY_SECS)
        capacity_bytes = (time.monotonic() - began) * SLOW_MBIT * 1e6 / 8
        used = (network.uplink_bytes(relay.host) - sent_before) / capacity_bytes
        pause = max(writer.longest_pause([member], began) for member in members)
    relayed = (there.received_bytes + back.received_bytes) / capacity_bytes
    context.results.say(f"the uplink was {used:.0%} full, and {relayed:.0%} of its rate reached the clients")
    context.results.seconds("longest pause at any member", pause)
    context.results.count("elections", relay.status()["summary"]["term"] - term)
    _report_writes(context, writer, members, failed_goal=0)
    if used < FULL or relayed < 0.5:
        raise ScenarioError(f"relay traffic did not fill the uplink: {used:.0%} used, {relayed:.0%} relayed")


def rotate_ca_on_full_uplink(context: Context) -> None:
    members = cluster.form(context.lab, 3)
    leader = members[0]
    cluster.settle(context.lab, members, SLOW)
    there, back = _streams_through_leader(context, members, leader)
    writer, term = Writer(), leader.status()["summary"]["term"]
    with writer.steadily(members):
        for run in range(context.lab.options.runs):
            there.received_bytes = back.received_bytes = 0
            # The uplink fills just as the rotation begins, so the timing has not adapted to its queue.
            with there.flowing(), back.flowing():
                began = time.monotonic()
                members[run % len(members)].run("hsraft cluster cert rotate-ca --force")
                context.results.seconds("CA rotation", time.monotonic() - began)
                time.sleep(OLD_CONNECTIONS_CLOSE_SECS)
            relayed = (there.received_bytes + back.received_bytes) / ((time.monotonic() - began) * SLOW_MBIT * 1e6 / 8)
            if relayed < 0.5:
                raise ScenarioError(f"only {relayed:.0%} of the uplink's rate reached the clients")
            pause = max(writer.longest_pause([member], began) for member in members)
            context.results.seconds("longest pause at any member", pause)
            time.sleep(cluster.ADAPTATION_SECS)
    cluster.wait_until_healthy(members)
    context.results.count("elections", leader.status()["summary"]["term"] - term, goal=0)
    _report_writes(context, writer, members, failed_goal=0)


def _streams_through_leader(context: Context, members: Sequence[Machine], relay: Machine) -> tuple[Stream, Stream]:
    """Makes `relay` the leader, and the home relay of two new clients."""
    first, second = clients = [context.start_client(number, near=relay) for number in (1, 2)]
    for client in clients:
        client.log_in(relay)
    if not first.reaches(second.tailnet_address(), within_secs=30):
        raise ScenarioError("the clients do not reach each other")
    if (homes := {client.home_relay() for client in clients}) != {relay.name}:
        raise ScenarioError(f"the clients are near {relay.name}, but their home relays are {homes}")
    cluster.make_leader(members, relay)

    # Together they offer twice what the uplink carries.
    return Stream(first, second, SLOW_MBIT), Stream(second, first, SLOW_MBIT)


def _commit_policy(context: Context, members: Sequence[Machine], member: Machine, text: str) -> float:
    """Returns how long the command took; infinite if it failed."""
    began = time.monotonic()
    try:
        _set_policy(member, text)
    except ScenarioError as error:
        context.results.say(str(error))
        return math.inf
    took = time.monotonic() - began
    _await_policy(members, text)
    return took


def _set_policy(member: Machine, text: str) -> None:
    member.file("/root/policy.hujson").write_text(text)
    member.run("hsraft policy set -f policy.hujson", GIVE_UP_SECS)


def _await_policy(members: Sequence[Machine], text: str) -> None:
    def obstacle() -> str | None:
        try:
            others = [member.name for member in members if member.get("/policy")["policy"] != text]
        except ApiError as error:
            return str(error)
        return f"{others} have another one" if others else None

    wait_until("every member has the policy", obstacle, GIVE_UP_SECS, every_secs=1)


def _missing_entries(member: Machine, index: int) -> str | None:
    try:
        applied = member.status()["applied"]
    except ApiError as error:
        return str(error)
    return None if applied >= index else f"{member.name} has applied {applied} of {index}"


def _grow_state(member: Machine) -> None:
    """Earlier policies stay in the state, as its history."""
    for _ in range(10):
        _set_policy(member, policies.incompressible())
        member.run("rm -f size.hsfull; hsraft backup save size.hsfull")
        if member.file("/root/size.hsfull").stat().st_size >= BACKUP_BYTES:
            return
    raise ScenarioError(f"ten policies do not make a backup of {BACKUP_BYTES} bytes")


def configure_backups(member: Machine, endpoint: str) -> None:
    """As docs/cluster/backups.md describes."""
    settings = (
        f"  backup_url: s3://{bucket.NAME}/hsraft\n  backup_s3:\n    endpoint: {endpoint}\n    allow_http: true\n"
    )
    member.configure("cluster", settings)
    member.file(SERVICE_ENVIRONMENT).write_text("AWS_ACCESS_KEY_ID=test\nAWS_SECRET_ACCESS_KEY=test\n")
    member.file(SERVICE_ENVIRONMENT).chmod(0o600)
    member.run("hsraft configtest && hsraft member restart")


def verify_backups(member: Machine, within_secs: int = 120) -> None:
    member.run("hsraft backup verify", within_secs)


def _report_writes(context: Context, writer: Writer, members: Sequence[Machine], failed_goal: int | None) -> None:
    failed = writer.failed()
    if failed:
        context.results.say(f"the first write that failed, at {failed[0].member.name}: {failed[0].error}")
    context.results.count("failed writes", len(failed), failed_goal)
    context.results.count("acknowledged writes that are lost", writer.count_lost(members), goal=0)
