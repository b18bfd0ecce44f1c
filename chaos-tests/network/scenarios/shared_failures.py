"""All members have the same failure."""

import time
from collections.abc import Callable, Sequence
from datetime import UTC, datetime, timedelta
from functools import partial

import cluster
import faults
from client import Client
from machine import DATA, Machine
from network import Links
from scenarios.context import Context
from scenarios.tailnet import ACROSS_CLOUDS, Tailnet, Variant
from scenarios.wrong_member import PAUSE_SECS, YEAR_SECS
from system import in_parallel, require, wait_until
from writer import Writer

LOSSY_SECS = 1800


def change_all_addresses(size: int, context: Context) -> None:
    """First with DNS; then without, where the operator names one member to the others."""
    members, network = Tailnet(context, Variant(ACROSS_CLOUDS, True), size).members, context.lab.network
    for updates_dns in [True] * context.lab.options.runs + [False]:
        in_parallel(lambda member: member.run("systemctl stop hsraft"), members)
        for member in members:
            network.change_address(member.host)
        in_parallel(lambda member: member.run("systemctl start hsraft"), members)
        began = time.monotonic()
        if updates_dns:
            network.publish(member.host for member in members)
        else:
            for member in members[1:]:
                member.run(f"hsraft member connect {members[0].host.address}:7443")
        cluster.wait_until_healthy(members)
        wait_until("the new addresses are advertised", partial(_outdated_addresses, members), cluster.RECOVERY_SECS)
        what = "the new records" if updates_dns else "`member connect`"
        context.results.seconds(f"from {what} until it is healthy", time.monotonic() - began, cluster.RECOVERY_SECS)


def _outdated_addresses(members: Sequence[Machine]) -> str | None:
    advertised = {member["peerAddress"] for member in members[0].status()["members"]}
    return ", ".join(advertised - {f"{member.host.address}:7443" for member in members}) or None


def correct_all_clocks(size: int, restores: bool, context: Context) -> None:
    """All clocks are a year ahead, which expires the nodes, and are then corrected together."""
    members, writer = cluster.form(context.lab, size), Writer()
    if size > 1:
        cluster.settle(context.lab, members, ACROSS_CLOUDS)
    for member in members:
        faults.install_clock(member)
        member.run("systemctl restart hsraft")
        cluster.wait_until_healthy(members)
    source, destination = _two_clients(members, context)
    address, next_month = destination.tailnet_address(), datetime.now(UTC) + timedelta(days=30)
    for client in (source, destination):
        members[0].run(f"hsraft nodes expire -i {client.name} --expiry {next_month:%Y-%m-%dT%H:%M:%SZ} --force")
    with writer.steadily(members):
        for ahead_secs in (YEAR_SECS, 0):
            began = time.monotonic()
            for member in members:
                faults.set_clock(member, ahead_secs)
            time.sleep(cluster.ADAPTATION_SECS)
            pause = max(writer.longest_pause([member], began) for member in members)
            context.results.seconds("longest pause of writes at a member", pause, PAUSE_SECS)
    _await_traffic(source, address, flows=False)
    require(members[-1].attempt("hsraft status").stdout, "degraded", "ahead of the clocks")
    began = time.monotonic()
    output = _restore(members[0]) if restores else members[-1].run("hsraft cluster clock reset --force")
    require(output, "pre-auth key", f"({source.name})", f"({destination.name})")
    cluster.wait_until_healthy(members)
    members[0].run("hsraft preauthkeys create --user alice")
    _await_traffic(source, address, flows=True)
    context.results.seconds("from the reset until traffic returns", time.monotonic() - began, cluster.RECOVERY_SECS)


def _restore(member: Machine) -> str:
    output = member.run(
        f"rm -rf old backup && hsraft backup save backup && systemctl stop hsraft && mv {DATA} old &&"
        f"hsraft backup restore backup --data-dir {DATA} --name {member.name} --sealing-key-file old/sealing.key "
        "--reset-clock && systemctl start hsraft"
    )
    require(output, "restart the member")
    streams = partial(member.metric, "hsraft_map_sessions_open")
    wait_until("the clients are back", lambda: None if streams() == 2 else "they are not", cluster.RECOVERY_SECS)
    member.run("systemctl restart hsraft")
    return output


def fill_all_disks(size: int, context: Context) -> None:
    """Nothing can be written, but a client that restarts still gets its map."""
    members = Tailnet(context, Variant(ACROSS_CLOUDS, True), size).members
    for member in members:
        faults.move_to_small_volume(member, context.cleanup)
        cluster.wait_until_healthy(members)
    source, destination = _two_clients(members, context)
    in_parallel(faults.fill_volume, members)
    time.sleep(cluster.RECOVERY_SECS)
    _await_traffic(source, destination.tailnet_address(), flows=True)
    began = time.monotonic()
    source.restart()
    wait_until("it has a map", lambda: None if source.status()["Peer"] else "it has no peers", cluster.RECOVERY_SECS)
    context.results.seconds("until a restarted client has its map", time.monotonic() - began, cluster.RECOVERY_SECS)
    began = time.monotonic()
    in_parallel(faults.free_volume, members)
    cluster.wait_until_healthy(members)
    context.results.seconds("until it is healthy again", time.monotonic() - began, cluster.RECOVERY_SECS)
    _await_traffic(source, destination.tailnet_address(), flows=True)


def _two_clients(members: Sequence[Machine], context: Context) -> tuple[Client, Client]:
    source, destination = (Client(context.lab, number, None, context.logs, context.cleanup) for number in (1, 2))
    members[0].run("hsraft preauthkeys create --user alice --reusable")
    for client in (source, destination):
        client.log_in(members[0])
    _await_traffic(source, destination.tailnet_address(), flows=True)
    return source, destination


def _await_traffic(source: Client, address: str, flows: bool) -> None:
    what = f"traffic {'flows' if flows else 'stops'}"
    wait_until(what, lambda: None if source.reaches(address, 2) == flows else "it does not", cluster.RECOVERY_SECS)


def lose_packets(size: int, context: Context) -> None:
    tailnet = Tailnet(context, Variant(ACROSS_CLOUDS, True), size, placement=True)
    members = tailnet.members
    for number, member in enumerate(members, 1):
        tailnet.start_client(number, member).log_in(member)
    time.sleep(cluster.ADAPTATION_SECS)
    # Such as the lack of backups.
    known = {finding["code"] for finding in members[0].status()["summary"]["findings"]}
    context.lab.network.shape(Links(round_trip_ms=70, uplink_mbit=10, loss_percent=5))
    term, until, alarms = members[0].status()["summary"]["term"], time.monotonic() + LOSSY_SECS, 0
    with Writer().steadily(members, interval_secs=1):
        while time.monotonic() < until:
            for status in in_parallel(Machine.status, members):
                if new := [it["text"] for it in status["summary"]["findings"] if it["code"] not in known]:
                    alarms += 1
                    context.results.say(f"{status['me']}: {new}")
            time.sleep(1)
    context.results.count("statuses with a new finding", alarms, goal=0)
    context.results.count("elections", members[0].status()["summary"]["term"] - term, goal=0)


SCENARIOS: dict[str, Callable[[Context], None]] = {
    **{f"all-addresses:{size}": partial(change_all_addresses, size) for size in (3, 5)},
    **{f"all-clocks:{size}": partial(correct_all_clocks, size, False) for size in (3, 5, 1)},
    "all-clocks:restore": partial(correct_all_clocks, 1, True),
    **{f"all-disks:{size}": partial(fill_all_disks, size) for size in (3, 5)},
    **{f"packet-loss:{size}": partial(lose_packets, size) for size in (3, 5)},
}
