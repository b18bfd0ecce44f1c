"""Some members, one of them the victim, and real clients whose map streams are at chosen members."""

import json
import random
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from functools import partial
from typing import Any

import cluster
from admin_api import ApiError
from client import Client, new_login_line
from machine import SERVICE_ENVIRONMENT, Machine
from network import Links
from scenarios.context import Context
from system import ScenarioError, wait_until

ACROSS_CLOUDS = Links(round_trip_ms=70, uplink_mbit=10)
OWNER = "alice@"
LOGIN_ATTEMPTS = 3


@dataclass(frozen=True)
class Variant:
    links: Links
    victim_leads: bool


VARIANTS = {
    "70ms-leader": Variant(ACROSS_CLOUDS, victim_leads=True),
    "70ms-follower": Variant(ACROSS_CLOUDS, victim_leads=False),
    "lan-leader": Variant(Links(), victim_leads=True),
    "lan-follower": Variant(Links(), victim_leads=False),
}


class Tailnet:
    def __init__(self, context: Context, variant: Variant, size: int = 3, placement: bool = False) -> None:
        """Without `placement`, streams stay where the scenario puts them."""
        self.context = context
        self.network = context.lab.network
        for machine in [] if placement else context.lab.machines(size):
            with machine.file(SERVICE_ENVIRONMENT).open("a") as environment:
                environment.write("HSRAFT_CLUSTER_REBALANCE_CLIENTS=false\n")
        self.members = cluster.form(context.lab, size)
        cluster.settle(context.lab, self.members, variant.links)
        self.victim, *self.others = self.members
        self._variant = variant
        self.login_line = new_login_line(self.victim, "--user alice --reusable --expiration 24h")
        self._cleanup = context.cleanup

    @contextmanager
    def fresh(self) -> Iterator[ExitStack]:
        """One run. At its end the network is healed, its clients and their nodes are gone, and the stack unwinds."""
        with ExitStack() as self._cleanup:
            self.assign_roles()
            yield self._cleanup
            self.network.heal()
        cluster.wait_until_healthy(self.members)
        for node in self.victim.get("/node")["nodes"]:
            self.write("DELETE", f"/node/{node['id']}")

    def assign_roles(self) -> None:
        if (cluster.wait_until_healthy(self.members) is self.victim) != self._variant.victim_leads:
            leader = self.victim if self._variant.victim_leads else random.choice(self.others)
            cluster.make_leader(self.members, leader)

    def start_client(self, number: int, first: Machine, relay_only: bool = False, is_near: bool = False) -> Client:
        """A client that is not logged in, and tries that member before the others. It is near it, or far from all."""
        client = Client(
            self.context.lab, number, first if is_near else None, self.context.logs, self._cleanup, relay_only
        )
        client.resolve_to(sorted(self.members, key=lambda member: member is not first))
        return client

    def attempt_login(self, client: Client, within_secs: int) -> bool:
        return client.attempt_login(self.login_line, within_secs=within_secs).returncode == 0

    def log_in(self, client: Client, at: Machine, *flags: str) -> Client:
        """Returns the client when its map stream is at that member."""
        result = client.attempt_login(self.login_line, *flags)
        if result.returncode != 0:
            raise ScenarioError(f"{client.name} cannot log in:\n{result.stdout}")
        for _ in range(LOGIN_ATTEMPTS):
            wait_until(f"{client.name} is online", lambda: None if self.node(client)["online"] else "it is not", 30)
            if self.node(client)["member"] == at.name:
                return client
            # On a busy machine the second address can win the race. A restart also forgets the dial plan.
            client.restart()
            time.sleep(3)
        raise ScenarioError(f"{client.name} does not open its stream at {at.name}")

    def add_client(self, number: int, at: Machine, *flags: str) -> Client:
        return self.log_in(self.start_client(number, at), at, *flags)

    def node(self, client: Client) -> Any:
        """What the cluster knows of it, asked at a member that is not the victim."""
        # By host name: the name of a tagged node of an earlier run is kept for its tag, so this node has a suffix.
        ids = (node["id"] for node in self.others[0].get("/node")["nodes"] if node["name"] == client.name)
        return self.others[0].get(f"/cluster/nodes/{next(ids, client.name)}")["node"]

    def confirm(self, at_victim: Sequence[Client]) -> None:
        """Makes sure that the fault hits what it is meant to hit. A busy machine can cause an election."""
        if (self.victim.status()["leader"] == self.victim.name) != self._variant.victim_leads:
            self.context.results.say("the leader changed without a fault, and is moved back")
            self.assign_roles()
        for client in at_victim:
            if (member := self.node(client)["member"]) != self.victim.name:
                raise ScenarioError(f"{client.name} moved to {member} without a fault")

    def set_policy(self, policy: dict[str, object]) -> None:
        self.write("PUT", "/policy", {"policy": json.dumps(policy)})

    def write(self, method: str, path: str, body: object = None) -> None:
        """At a member that is not the victim; repeated while there is no leader."""

        def obstacle() -> str | None:
            try:
                with closing(self.others[0].connect()) as connection:
                    connection.call(method, path, body)
            except ApiError as error:
                return str(error)
            return None

        wait_until(f"{method} {path} succeeds", obstacle, 30, every_secs=0.05)


def in_all_variants(name: str, scenario: Callable[[Tailnet], None]) -> dict[str, Callable[[Context], None]]:
    """Rows for the table of scenarios."""

    def run(variant: Variant, context: Context) -> None:
        scenario(Tailnet(context, variant))

    return {f"{name}:{suffix}": partial(run, variant) for suffix, variant in VARIANTS.items()}
