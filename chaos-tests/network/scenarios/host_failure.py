"""What becomes of TCP traffic when a member's host fails silently."""

import itertools
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from client import Client
from machine import Machine
from network import SERVER_NAME
from probes import Probe, answering
from scenarios import services
from scenarios.context import Context
from scenarios.tailnet import OWNER, VARIANTS, Tailnet
from system import ScenarioError, in_parallel, wait_until

PORT = services.PORT
REVOKED_PORT = PORT + 1
GOAL_SECS = 20
# The client's timeout, and WireGuard's for a handshake that was lost meanwhile.
CLIENT_TIMEOUT_SECS = 140
WATCH_SECS = 150
WATCHDOG_SECS = 10
# After so long without traffic, a client stops probing the relays.
IDLE_SECS = 80
HOMES = "derp_current_home_connections"
MOVES = "hsraft_clients_rebalanced_total"
ON_VICTIM = ("nothing", "stream", "relay", "stream and relay")


def relayed_traffic(size: int, drained: bool, context: Context) -> None:
    """Each combination of what two relay-only ends have on the victim. The drained member is the victim's backup."""
    tailnet = Tailnet(context, VARIANTS["70ms-leader"], size)
    if drained:
        tailnet.victim.run(f"hsraft member drain {tailnet.others[0].name}")
    others, numbers = itertools.cycle(tailnet.others[drained:]), itertools.count(1)

    def place(has: str) -> Client:
        stream, relay = (tailnet.victim if part in has else next(others) for part in ("stream", "relay"))
        return _client(tailnet, next(numbers), stream, relay)

    sources, destinations = ({has: place(has) for has in ON_VICTIM} for _ in range(2))
    pairs = list(itertools.product(ON_VICTIM, ON_VICTIM))
    probes = {(one, other): Probe(sources[one], destinations[other].tailnet_address(), PORT) for one, other in pairs}
    # It has had no reason yet to connect to the victim's relay.
    newcomer = Probe(place("stream"), destinations["relay"].tailnet_address(), PORT)
    in_parallel(lambda pair: probes[pair].expect(destinations[pair[1]]), pairs)
    tailnet.confirm([ends[has] for ends in (sources, destinations) for has in ON_VICTIM if "stream" in has])
    _confirm_relay(tailnet, [ends[has] for ends in (sources, destinations) for has in ON_VICTIM if "relay" in has])
    tailnet.network.isolate(tailnet.victim.host)
    *gaps, new = _longest_gaps([*probes.values(), newcomer])
    for (one, other), gap in zip(pairs, gaps, strict=True):
        # An end with an old map keeps writing to its open connection to the peer's dead relay.
        is_stuck = ("stream" in one and "relay" in other) or ("stream" in other and "relay" in one)
        # Placement ends this within a minute, so it has no goal.
        goal = CLIENT_TIMEOUT_SECS if is_stuck else None if ON_VICTIM[-1] in (one, other) else GOAL_SECS
        context.results.seconds(f"gap from {one} to {other}", gap, goal)
    context.results.seconds("first connection from stream to relay", new, GOAL_SECS)


def with_placement(context: Context) -> None:
    """Default settings: an idle node, a service, a server with the watchdog, and the operator's commands."""
    tailnet, results = Tailnet(context, VARIANTS["70ms-leader"], placement=True), context.results
    victim, (second, third) = tailnet.victim, tailnet.others
    tailnet.set_policy(_policy([PORT]))
    tailnet.set_policy(_policy([PORT, REVOKED_PORT]))
    victim.run(f"hsraft services create {services.SERVICE} --port tcp:{PORT}")
    idle = _client(tailnet, 1, victim, victim)
    began = time.monotonic()
    source = _client(tailnet, 2, second, third, "--accept-routes")
    host, guarded = (_client(tailnet, number, victim, second) for number in (3, 4))
    wait_until(
        "the stream moves",
        lambda: None if tailnet.node(idle)["member"] in (second.name, third.name) else "it has not",
        90,
    )
    results.seconds("until a stream leaves its home relay's member", time.monotonic() - began, 60)
    began = time.monotonic()

    tailnet.write("POST", f"/node/{tailnet.node(host)['id']}/tags", {"tags": ["tag:web"]})
    services.serve(host)
    service = Probe(source, second.get(f"/service/{services.SERVICE}")["service"]["addresses"][0], PORT)
    context.cleanup.enter_context(answering(guarded, REVOKED_PORT))
    revoked, witness = (Probe(source, guarded.tailnet_address(), port) for port in (REVOKED_PORT, PORT))
    log = context.cleanup.enter_context(guarded.watchdog())
    tailnet.network.cut(guarded.host, [member.host for member in tailnet.members])
    time.sleep(12)
    tailnet.network.heal()
    time.sleep(max(0, began + IDLE_SECS - time.monotonic()))
    results.count("resets while all members were silent", log.read_text().count("reset"), 0)
    service.expect(host)
    revoked.expect(guarded)
    remote_cli = _remote_cli(tailnet)
    usual_secs = remote_cli()

    tailnet.confirm([host, guarded])
    _confirm_relay(tailnet, [idle])
    began = time.monotonic()
    tailnet.network.isolate(victim.host)
    with ThreadPoolExecutor() as background:
        gaps = background.submit(_longest_gaps, [service, Probe(source, idle.tailnet_address(), PORT)])
        enforced = background.submit(revoked.first_blocked, witness, WATCH_SECS)
        waited = background.submit(lambda: (second.run("hsraft policy rollback --force --wait", 180), time.monotonic()))
        time.sleep(GOAL_SECS)
        results.seconds("the remote CLI is slower by", remote_cli() - usual_secs, 1)
        time.sleep(began + 100 - time.monotonic())
        status = second.status()
        results.count("nodes shown as offline", status["nodes"] - status["nodesOnline"], 0)
    results.seconds("longest gap of a service", gaps.result()[0], 2)
    results.seconds("until an idle node answers", gaps.result()[1], GOAL_SECS)
    results.seconds("until a server with the watchdog enforces a revocation", enforced.result() - began, WATCHDOG_SECS)
    printed, returned = waited.result()
    if f"({host.name}); they will within" not in printed or tailnet.node(host)["member"] == victim.name:
        raise ScenarioError(f"--wait did not wait for {host.name}:\n{printed}")
    results.seconds("until --wait returns", returned - began, CLIENT_TIMEOUT_SECS)


def moves(context: Context) -> None:
    """What traffic notices of the moves themselves."""
    tailnet, results = Tailnet(context, VARIANTS["70ms-follower"], placement=True), context.results
    victim, (backup, third) = tailnet.victim, tailnet.others
    tailnet.set_policy(_policy([PORT]))
    victim.run(f"hsraft services create {services.SERVICE} --port tcp:{PORT}")
    source = _client(tailnet, 1, backup, victim, "--accept-routes")
    standby, host = _client(tailnet, 2, backup, third), _client(tailnet, 3, third, third)
    service = Probe(source, backup.get(f"/service/{services.SERVICE}")["service"]["addresses"][0], PORT)
    for client in (host, standby):
        tailnet.write("POST", f"/node/{tailnet.node(client)['id']}/tags", {"tags": ["tag:web"]})
        services.serve(client)
        service.expect(host)
    results.count("moves before the measurement", int(third.metric(MOVES)), 0)
    results.seconds("longest gap while a service host's stream moves", service.longest_gap(45), 2)
    results.count("the stream has stayed", tailnet.node(host)["member"] == third.name, 0)
    service.expect(host, 2)

    _confirm_relay(tailnet, [source])
    source.choose_relay_among([victim])
    with tailnet.network.inbound_closed(victim.host, 443, drops_replies=True):
        source.tailscale("debug", "break-derp-conns")
        wait_until("the backup relay has the client", lambda: None if backup.metric(HOMES) else "it has not", 8)
    results.seconds("longest gap on the way back from the backup relay", service.longest_gap(50), 5)
    results.count("home connections left at the backup", int(backup.metric(HOMES)), 0)
    with ThreadPoolExecutor() as background:
        gap = background.submit(service.longest_gap, 45)
        third.run("hsraft member restart")
    results.seconds("longest gap while the host's relay is drained and restarted", gap.result(), 5)


def _client(tailnet: Tailnet, number: int, stream: Machine, relay: Machine, *flags: str) -> Client:
    client = tailnet.start_client(number, stream, relay_only=True)
    # A new interface would keep the client from becoming idle.
    client.run("sysctl", "-qw", "net.ipv6.conf.tailscale0.router_solicitations=0", "--ignore")
    client.choose_relay_among([relay])
    tailnet.log_in(client, stream, *flags)
    wait_until(f"{client.name} has its relay", lambda: None if client.home_relay() == relay.name else "it has not", 30)
    if relay is tailnet.victim:
        client.choose_relay_among([relay, tailnet.others[len(tailnet.others) // 2]])
    tailnet.context.cleanup.enter_context(answering(client, PORT))
    return client


def _confirm_relay(tailnet: Tailnet, clients: list[Client]) -> None:
    for client in clients:
        if (home := client.home_relay()) != tailnet.victim.name:
            raise ScenarioError(f"{client.name} moved to the relay of {home} without a fault")


def _longest_gaps(probes: list[Probe]) -> list[float]:
    with ThreadPoolExecutor(len(probes)) as pool:
        return list(pool.map(lambda probe: probe.longest_gap(WATCH_SECS), probes))


def _policy(ports: list[int]) -> dict[str, object]:
    grant = {"src": [OWNER], "dst": [OWNER, services.SERVICE], "ip": [f"tcp:{port}" for port in ports]}
    return {**services.POLICY, "grants": [grant]}


def _remote_cli(tailnet: Tailnet) -> Callable[[], float]:
    """Times a command for which the victim is the first address of the server."""
    machine = tailnet.others[1]
    key = machine.run("hsraft apikeys create").strip()
    machine.file("/root/hosts").write_text("".join(f"{it.host.address} {SERVER_NAME}\n" for it in tailnet.members))
    command = f"HSRAFT_CLI_API_KEY={key} hsraft users list --address https://{SERVER_NAME}"

    def seconds() -> float:
        began = time.monotonic()
        machine.run(f"unshare --mount sh -c 'mount --bind hosts /etc/hosts && {command}'")
        return time.monotonic() - began

    return seconds


SCENARIOS: dict[str, Callable[[Context], None]] = {
    "host-failure": with_placement,
    "placement": moves,
    **{
        f"relayed-traffic:{size}{'-drained' * drained}": partial(relayed_traffic, size, drained)
        for size in (3, 5)
        for drained in (False, True)
    },
}
