"""How long clients keep an old policy when their member vanishes, or is cut from the other members."""

import math
import random
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from client import Client
from probes import Probe, answering
from scenarios.tailnet import OWNER, Tailnet
from system import in_parallel, wait_until

OPEN_PORT = 7000
REVOKED_PORT = 7001
# The client's watchdog fires 120 s after the last frame.
VANISHED_SECS = 125
ISOLATED_SECS = 15
OVERTIME_SECS = 25
# A new client reports its endpoints and its relay within this time.
QUIET_SECS = 10


def vanish(tailnet: Tailnet) -> None:
    """The worst case: the clients' watchdogs were reset just before, and one of them has just sent an update."""
    results = tailnet.context.results
    for _ in range(tailnet.context.lab.options.runs):
        with tailnet.fresh() as cleanup:
            revocation = Revocation(tailnet, 2, cleanup)
            time.sleep(QUIET_SECS)
            tailnet.confirm(revocation.destinations)
            _send_update_to_victim(tailnet, revocation.destinations[1])
            revocation.grant()
            began = time.monotonic()
            tailnet.network.isolate(tailnet.victim.host)
            quiet, updated = revocation.revoke(VANISHED_SECS + OVERTIME_SECS)
            results.seconds("until a quiet client enforces a revocation", quiet - began, VANISHED_SECS)
            results.seconds("the same, just after an update of the client", updated - began, VANISHED_SECS)


def isolate(tailnet: Tailnet) -> None:
    results = tailnet.context.results
    for _ in range(tailnet.context.lab.options.runs):
        with tailnet.fresh() as cleanup, ThreadPoolExecutor() as background:
            revocation = Revocation(tailnet, 1, cleanup)
            early, late = (tailnet.start_client(number, first=tailnet.victim) for number in (5, 6))
            revocation.grant()
            time.sleep(random.uniform(2, 4))
            tailnet.confirm(revocation.destinations)
            began = time.monotonic()
            tailnet.network.cut(tailnet.victim.host, [member.host for member in tailnet.others])
            early_login = background.submit(time_login, tailnet, early)
            (enforced,) = revocation.revoke(ISOLATED_SECS + OVERTIME_SECS)
            results.seconds("until its client enforces a revocation", enforced - began, ISOLATED_SECS)
            results.seconds("a login that begins there with the cut", early_login.result(), ISOLATED_SECS)
            # By then the member serves clients again, between two rounds of sending them away.
            time.sleep(max(0, began + random.uniform(20, 50) - time.monotonic()))
            results.seconds("a login that begins there 20 to 50 s later", time_login(tailnet, late), ISOLATED_SECS)


class Revocation:
    """Destinations at the victim, and a source at another member that has a direct path to them."""

    def __init__(self, tailnet: Tailnet, count: int, cleanup: ExitStack) -> None:
        self._tailnet = tailnet
        self._allow([OPEN_PORT])
        source = tailnet.add_client(1, tailnet.others[0])
        self.destinations = [tailnet.add_client(2 + index, tailnet.victim) for index in range(count)]
        self._probes: dict[Client, tuple[Probe, Probe]] = {}
        for destination in self.destinations:
            address = destination.tailnet_address()
            for port in (OPEN_PORT, REVOKED_PORT):
                cleanup.enter_context(answering(destination, port))
            self._probes[destination] = (Probe(source, address, REVOKED_PORT), Probe(source, address, OPEN_PORT))
            self._probes[destination][1].expect(destination)
            source.tailscale("ping", "--until-direct", address)

    def grant(self) -> None:
        """Returns as soon as the destinations have obeyed the frame that opens the port."""
        self._allow([OPEN_PORT, REVOKED_PORT])
        in_parallel(lambda client: self._probes[client][0].expect(client), self.destinations)

    def revoke(self, within_secs: float) -> list[float]:
        """The moment from which each destination blocks the port."""
        self._allow([OPEN_PORT])
        return in_parallel(lambda pair: pair[0].first_blocked(pair[1], within_secs), self._probes.values())

    def _allow(self, ports: Sequence[int]) -> None:
        self._tailnet.set_policy({"grants": [{"src": [OWNER], "dst": [OWNER], "ip": [f"tcp:{p}" for p in ports]}]})


def _send_update_to_victim(tailnet: Tailnet, client: Client) -> None:
    """Leaves the client with a second connection to the victim, whichever member its dial plan begins with."""
    node_id, hostname = tailnet.node(client)["id"], f"{client.name}-renamed"

    def obstacle() -> str | None:
        known = tailnet.victim.get(f"/cluster/nodes/{node_id}")["node"]["hostname"]
        return None if known == hostname else f"it is still {known}"

    tailnet.network.cut(client.host, [member.host for member in tailnet.others])
    client.tailscale("set", f"--hostname={hostname}")
    wait_until(f"the update of {client.name} arrives", obstacle, 30, every_secs=0.05)
    tailnet.network.heal()


def time_login(tailnet: Tailnet, client: Client) -> float:
    began = time.monotonic()
    succeeded = tailnet.attempt_login(client, ISOLATED_SECS + OVERTIME_SECS)
    return time.monotonic() - began if succeeded else math.inf
