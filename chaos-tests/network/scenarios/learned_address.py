"""`hsraft init` behind NAT without `--advertise`."""

import re

import cluster
from machine import Machine, printed_line
from network import Links
from scenarios.context import Context
from system import require, run


def with_hairpin(context: Context) -> None:
    """The first member finds its address among the DNS records."""
    members = _prepare(context)
    line = printed_line(members[0].run(cluster.INIT), "hsraft join")
    require(line, f"join {members[0].host.address}")
    _join_others(context, members, line)
    _recover(members)


def with_both_families(context: Context) -> None:
    """The name also has AAAA records, and the first member has one of those addresses on its interface."""
    members = _prepare(context)
    ipv6, in_namespace = "2001:db8::1", ("ip", "-n", members[0].host.namespace, "address")
    run(*in_namespace, "add", f"{ipv6}/64", "dev", "eth0", "nodad")
    context.cleanup.callback(run, *in_namespace, "delete", f"{ipv6}/64", "dev", "eth0")
    context.lab.network.publish((member.host for member in members), [ipv6])
    line = printed_line(members[0].run(cluster.INIT), "hsraft join")
    require(line, f"join {members[0].host.address}")
    for member in members[1:]:
        member.run(line)
    cluster.wait_for_voters(members, 3)


def without_hairpin(context: Context) -> None:
    """It takes its private address, and the messages lead to a working cluster."""
    members = _prepare(context)
    first, second, _ = members
    public, private = first.host.address, first.host.private_address
    with context.lab.network.without_hairpin(first.host):
        output = first.run(cluster.INIT)
        require(output, f"the private address {private}")
        line = printed_line(output, "hsraft join").replace(private, public)
        setting = f"peer_advertise_addr: {public}:7443"
        require(second.attempt(line).stdout, f"cannot reach {first.name} at its address {private}", setting)
        first.configure("cluster", f"  {setting}\n")
        first.run("systemctl restart hsraft")
        _join_others(context, members, line)


def _prepare(context: Context) -> list[Machine]:
    members = context.lab.machines(3)
    cluster.shape(context.lab, members, Links(round_trip_ms=70, uplink_mbit=10))
    context.lab.network.publish(member.host for member in members)
    return members


def _join_others(context: Context, members: list[Machine], line: str) -> None:
    for member in members[1:]:
        member.run(line)
    cluster.wait_for_voters(members, 3)
    cluster.wait_until_healthy(members)
    failures = sum(member.attempt("hsraft member check").returncode != 0 for member in members)
    context.results.count("members at which `hsraft member check` fails", failures, goal=0)


def _recover(members: list[Machine]) -> None:
    """A member that has learned its address keeps it as the only survivor."""
    survivor = members[1]
    for member in members:
        member.run("systemctl stop hsraft")
    recover = "hsraft cluster recover --force-new-cluster --data-dir /var/lib/hsraft --acknowledge-data-loss"
    expected = re.findall(r"--expect-last-log \d+", survivor.attempt(recover).stdout)[0]
    require(survivor.run(f"{recover} {expected}"), f"keeps its public address {survivor.host.address}")
    survivor.run("systemctl start hsraft")
    cluster.wait_for_voters([survivor], 1)
    line = cluster.new_join_line(survivor)
    require(line, f"join {survivor.host.address}")
    members[2].run("hsraft member data set-aside --force")
    members[2].run(line)
