"""How soon traffic takes another subnet router or exit node."""

import random
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

from client import Client
from machine import Machine
from probes import INTERVAL_SECS, Probe, answering
from scenarios.tailnet import OWNER, Tailnet
from system import ScenarioError

PORT = 7000
SUBNET = "192.168.77.0/24"
# Every router has these addresses itself, so the answer names the one that carried the connection.
IN_SUBNET = "192.168.77.1"
ON_INTERNET = "198.51.100.1"

FAILOVER_SECS = 8
# The first handshake with the standby goes to its dead relay, and WireGuard repeats it only after 5 s.
FAILOVER_WITHOUT_RELAY_SECS = 15
# The client may rebind its sockets as it switches, and WireGuard repeats a lost handshake after 5 s.
EXIT_NODE_SECS = 8
GIVE_UP_SECS = 30
SET_UP_ATTEMPTS = 3
FLAPS = 3
FLAP_SECS = 10


@dataclass(frozen=True)
class Routers:
    primary: Client
    standby: Client
    probe: Probe


def lose_primary(tailnet: Tailnet) -> None:
    """The primary's stream is at the victim; the standby's and the viewer's are at the two other members."""

    def measure(what: str, routers: Routers, began: float, goal: float = FAILOVER_SECS) -> None:
        moment = routers.probe.first_answer(routers.standby, GIVE_UP_SECS)
        tailnet.context.results.seconds(f"until the standby carries traffic: {what}", moment - began, goal)

    for _ in range(tailnet.context.lab.options.runs):
        with _two_routers(tailnet) as routers:
            began = time.monotonic()
            tailnet.network.isolate(routers.primary.host)
            measure("router vanishes", routers, began)
        with _two_routers(tailnet) as routers, routers.primary.frozen():
            measure("router freezes", routers, time.monotonic())
        for what, relay_at_victim in (("router and its member vanish", False), ("also the standby's relay", True)):
            with _two_routers(tailnet, relay_at_victim) as routers:
                began = time.monotonic()
                tailnet.network.isolate(tailnet.victim.host)
                tailnet.network.isolate(routers.primary.host)
                measure(what, routers, began, FAILOVER_WITHOUT_RELAY_SECS if relay_at_victim else FAILOVER_SECS)
    with _two_routers(tailnet) as routers:
        _flap(tailnet, routers)


def lose_exit_node(tailnet: Tailnet) -> None:
    """A client at the victim uses `--exit-node=auto:any`, and has two to choose from."""

    def offer(*tags: str) -> None:
        grant = {"src": [OWNER], "dst": ["autogroup:internet"], "ip": ["*"], "via": tags}
        tailnet.set_policy({"tagOwners": {"tag:c2": [OWNER], "tag:c3": [OWNER]}, "grants": [grant]})

    for fault in ("is deleted", "is taken away by the policy") * tailnet.context.lab.options.runs:
        with tailnet.fresh() as cleanup:
            offer("tag:c2", "tag:c3")
            exits = {}
            for number, member in enumerate(tailnet.others, start=2):
                router = _start_router(tailnet, number, member, ON_INTERNET, cleanup)
                tailnet.log_in(router, member, "--advertise-exit-node")
                tailnet.write("POST", f"/node/{tailnet.node(router)['id']}/tags", {"tags": [f"tag:{router.name}"]})
                _approve(tailnet, router, "0.0.0.0/0", "::/0")
                exits[router.name] = router
            viewer = tailnet.add_client(1, tailnet.victim)
            viewer.tailscale("set", "--exit-node=auto:any")
            probe = Probe(viewer, ON_INTERNET, PORT)
            # A new measurement of its relays also makes the client choose again, and the first ones come quickly.
            time.sleep(random.uniform(6, 8))
            chosen = exits.pop(_await_anybody(probe))
            (other,) = exits.values()
            tailnet.confirm([viewer])
            began = time.monotonic()
            if fault == "is deleted":
                tailnet.write("DELETE", f"/node/{tailnet.node(chosen)['id']}")
            else:
                offer(f"tag:{other.name}")
            elapsed = probe.first_answer(other, GIVE_UP_SECS) - began
            tailnet.context.results.seconds(
                f"until traffic takes the other: exit node {fault}", elapsed, EXIT_NODE_SECS
            )


@contextmanager
def _two_routers(tailnet: Tailnet, relay_at_victim: bool = False) -> Iterator[Routers]:
    """The viewer has not talked to the standby yet, so its first handshake goes through the standby's relay."""
    for _ in range(SET_UP_ATTEMPTS):
        with tailnet.fresh() as cleanup:
            viewer = tailnet.add_client(1, tailnet.others[0], "--accept-routes")
            probe = Probe(viewer, IN_SUBNET, PORT)
            primary = _start_router(tailnet, 2, tailnet.victim, IN_SUBNET, cleanup)
            standby = _start_router(tailnet, 3, tailnet.others[1], IN_SUBNET, cleanup)
            standby.choose_relay_among([tailnet.victim] if relay_at_victim else tailnet.others)
            for router, member in ((primary, tailnet.victim), (standby, tailnet.others[1])):
                tailnet.log_in(router, member, f"--advertise-routes={SUBNET}")
                _approve(tailnet, router, SUBNET)
            probe.expect(primary)
            # At random, so that faults do not keep step with the members' probes.
            time.sleep(random.uniform(4, 7))
            probe.expect(primary, within_secs=2)
            standby.choose_relay_among(tailnet.members)
            if (standby.home_relay() == tailnet.victim.name) != relay_at_victim:
                # On a busy machine STUN can time out, and the client then measures all relays over HTTPS.
                continue
            tailnet.confirm([primary])
            yield Routers(primary, standby, probe)
            return
    raise ScenarioError("the standby does not choose the intended relay")


def _start_router(tailnet: Tailnet, number: int, at: Machine, address: str, cleanup: ExitStack) -> Client:
    router = tailnet.start_client(number, at)
    router.run("sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
    router.run("ip", "address", "add", f"{address}/32", "dev", "lo")
    cleanup.enter_context(answering(router, PORT))
    return router


def _approve(tailnet: Tailnet, router: Client, *routes: str) -> None:
    tailnet.write("POST", f"/node/{tailnet.node(router)['id']}/approve_routes", {"routes": routes})


def _await_anybody(probe: Probe) -> str:
    deadline = time.monotonic() + GIVE_UP_SECS
    while (name := probe.ask()) is None:
        if time.monotonic() > deadline:
            raise ScenarioError(f"{probe.source.name} does not reach {probe.address} without a fault")
        time.sleep(INTERVAL_SECS)
    return name


def _flap(tailnet: Tailnet, routers: Routers) -> None:
    answers: list[str | None] = []

    def watch() -> None:
        deadline = time.monotonic() + FLAP_SECS
        while time.monotonic() < deadline:
            answers.append(routers.probe.ask())
            time.sleep(INTERVAL_SECS)

    with routers.primary.frozen():
        routers.probe.expect(routers.standby, within_secs=120)
    for _ in range(FLAPS):
        watch()
        if not tailnet.node(routers.primary)["online"]:
            raise ScenarioError(f"the flapping router is not back after {FLAP_SECS} s")
        with routers.primary.frozen():
            watch()
    watch()
    results = tailnet.context.results
    results.count("connections that a flapping router gets back", answers.count(routers.primary.name), goal=0)
    results.count("connections that fail while it flaps", answers.count(None), goal=0)

    # A router that has failed before must still be good as a standby.
    began = time.monotonic()
    tailnet.network.isolate(routers.standby.host)
    elapsed = routers.probe.first_answer(routers.primary, GIVE_UP_SECS) - began
    results.seconds("until it carries traffic again when the other vanishes", elapsed, FAILOVER_SECS)
