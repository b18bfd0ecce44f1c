"""docs/cluster/derp.md: two relay hosts carry all relayed traffic, while members and one of them fail."""

import time
from collections.abc import Sequence

import cluster
from client import Client
from machine import Machine
from probes import Probe, answering
from scenarios.context import Context
from scenarios.tailnet import VARIANTS, Tailnet
from scenarios.without_domain import PORT, await_change
from system import in_parallel, require, wait_until


def run(context: Context) -> None:
    context = context.with_public_addresses()
    context.lab.machines(5)
    tailnet, results = Tailnet(context, VARIANTS["70ms-leader"], placement=True), context.results
    members, network, relays = tailnet.members, tailnet.network, context.lab.machines(5)[3:]
    admin = members[0]
    # Each is much nearer to a member than to any relay host.
    clients = source, destination = [context.start_client(number, members[number - 1]) for number in (1, 2)]
    for client in clients:
        client.log_in(admin)
    context.cleanup.enter_context(answering(destination, PORT))
    probe = Probe(source, destination.tailnet_address(), PORT)
    probe.expect(destination)
    metrics = source.tailscale("debug", "metrics").splitlines()
    results.say(f"control connections: {[line for line in metrics if line.startswith('controlhttp_dial')]}")

    admin.run("hsraft settings set derp.server.last_resort true")
    join = admin.run(f"hsraft cluster relays create {relays[0].name}").strip() + " --metrics-listen 127.0.0.1:9090"
    token = join.partition("--token ")[2].split()[0]
    require(relays[0].attempt(f"hsraft join {admin.host.address} --token {token}").stdout, "cannot add a member")
    with network.inbound_closed(relays[0].host, 443, drops_replies=False):
        require(relays[0].attempt(join).stdout, "the token was not used")
    began = time.monotonic()
    relays[0].run(join)
    _await_homes(clients, relays, probe)
    wait_until("it relays", lambda: None if probe.ask() and relays[0].metric("derp_packets_sent") else "not yet", 30)
    results.seconds("from the command until the relay host carries traffic", time.monotonic() - began, 30)
    relays[0].run(join)
    require(relays[1].attempt(join).stdout, "used by another host")
    relays[1].run(admin.run(f"hsraft cluster relays create {relays[1].name}"))
    results.say(admin.run("hsraft status; hsraft member check net"))

    for member in members:
        network.isolate(member.host)
        results.seconds("longest gap when a member's host fails", probe.longest_gap(40), 2)
        network.heal()
        cluster.wait_until_healthy(members)

    in_parallel(Machine.switch_off, members)
    for member in members:
        network.isolate(member.host)
    results.seconds("longest gap when all members fail", probe.longest_gap(20), 2)
    in_parallel(lambda relay: relay.run("systemctl restart hsraft-relay"), relays)
    began = time.monotonic()
    in_parallel(Client.restart, clients)
    results.seconds(
        "until clients that were restarted without members talk", probe.first_answer(destination, 60) - began
    )

    network.heal()
    in_parallel(Machine.switch_on, members)
    cluster.wait_until_healthy(members)
    await_change(admin, clients)

    # After the restarts: a client whose home has left the DERP map no longer updates the home in its cache.
    for _ in range(3):
        victim = next(relay for relay in relays if relay.name == destination.home_relay())
        network.isolate(victim.host)
        results.seconds("longest gap when a relay host fails", probe.longest_gap(35), 20)
        require(admin.run("hsraft status"), f"relay host {victim.name}")
        network.heal()
        results.seconds("longest gap when it returns", probe.longest_gap(20), 2)

    for relay in relays:
        admin.run(f"hsraft cluster relays delete {relay.name}")
    _await_homes(clients, members, probe)
    probe.expect(destination)
    relays[0].run("while systemctl is-active --quiet hsraft-relay; do sleep 1; done", 40)


def _await_homes(clients: Sequence[Client], homes: Sequence[Machine], probe: Probe) -> None:
    """With traffic, which makes a client more reluctant to move."""

    def obstacle() -> str | None:
        probe.ask()
        found = {client.home_relay() for client in clients}
        return None if found <= {home.name for home in homes} else f"their home relays are {found}"

    wait_until("the clients move", obstacle, 90)
