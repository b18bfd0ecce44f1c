"""An upgrade that skips a release, as "Upgrade from an earlier release" in docs/cluster/upgrades.md describes."""

from collections.abc import Sequence
from pathlib import Path

import cluster
from client import Client
from machine import DATA, Machine
from scenarios.context import Context
from scenarios.tailnet import ACROSS_CLOUDS
from system import ScenarioError, require, wait_until

NOT_ROLLING = "HSR-1204"
EXIT_VERSION_SKEW = "13"
CLIENTS_RETURN_SECS = 120
OLDER_RESTORE = "snapshot restore"


def run(context: Context) -> None:
    lab, results = context.lab, context.results
    members = _form_older_cluster(context)
    first, last = members[0], members[-1]
    first.run("hsraft users create alice")
    clients = [context.start_client(number, member) for number, member in enumerate(members[:2], 1)]
    for client in clients:
        client.log_in(first)
    _await_traffic(clients)
    node_keys = _node_keys(first)

    last.install(lab.options.package)
    for command in ("hsraft cluster upgrade check", "hsraft member restart"):
        require(last.attempt(command).stdout, NOT_ROLLING)
    cluster.wait_until_healthy(members)
    last.attempt("systemctl restart hsraft")
    wait_until("the new program exits", lambda: _not_exited(last), cluster.RECOVERY_SECS)
    require(last.run("journalctl --sync; journalctl --unit hsraft"), NOT_ROLLING)
    first.run("hsraft users create bob")
    results.say("a member that is upgraded alone exits, and the others serve")

    for member in members:
        member.install(lab.options.package)
    for member in members:
        member.run("systemctl stop hsraft")
    for member in members:
        member.run("systemctl start hsraft")
    cluster.wait_until_healthy(members)
    require(last.run("hsraft users list"), "bob")
    first.run("hsraft cluster verify --cluster")

    # A new name reaches the other client only in a map of the new program.
    first.run("hsraft nodes rename upgraded --identifier 1")
    wait_until("a client gets a map", lambda: _lacks_peer(clients[1], "upgraded"), CLIENTS_RETURN_SECS)
    _await_traffic(clients)
    if _node_keys(first) != node_keys:
        raise ScenarioError("a client has logged in again")
    results.say("the clients carry traffic without a login")

    last.run(f"systemctl stop hsraft; cp {DATA}/pre-upgrade.hsfull {DATA}/sealing.key .; rm -rf back")
    last.install(_older_package(context))
    last.run(f"hsraft {OLDER_RESTORE} pre-upgrade.hsfull --data-dir back --name hs9 --sealing-key-file sealing.key")
    results.say("the old program restores the saved backup")


def _older_package(context: Context) -> Path:
    package = context.lab.options.older_package
    assert package is not None, "run.py requires --older-deb for this scenario"
    return package


def _form_older_cluster(context: Context) -> list[Machine]:
    """Only with the line that `init` prints, because the commands of that release have other names."""
    members = context.lab.machines(3, _older_package(context))
    context.lab.network.publish(member.host for member in members)
    join = cluster.init(members[0])
    for member in members[1:]:
        member.run(f"{join} --advertise {member.host.address}")
    cluster.wait_for_voters(members, 3)
    cluster.settle(context.lab, members, ACROSS_CLOUDS)
    return members


def _not_exited(member: Machine) -> str | None:
    status = member.run("systemctl show --value --property ExecMainStatus hsraft").strip()
    return None if status == EXIT_VERSION_SKEW else f"its exit code is {status}"


def _node_keys(member: Machine) -> list[str]:
    return [node["nodeKey"] for node in member.get("/node")["nodes"]]


def _lacks_peer(client: Client, name: str) -> str | None:
    names = [peer["DNSName"] for peer in client.status()["Peer"].values()]
    return None if any(known.startswith(f"{name}.") for known in names) else f"its peers are {names}"


def _await_traffic(clients: Sequence[Client]) -> None:
    address = clients[1].tailnet_address()
    wait_until("the clients reach each other", lambda: None if clients[0].reaches(address, 5) else "no reply", 60)
