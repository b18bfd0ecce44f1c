"""How soon the client of a service is served by another host, and that it stays with a host that is fine."""

import random
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import cluster
from client import Client
from machine import Machine
from probes import Probe, answering
from scenarios.tailnet import OWNER, Tailnet
from system import wait_until

SERVICE = "svc:web"
PORT = 7000
POLICY: dict[str, object] = {
    "tagOwners": {"tag:web": [OWNER]},
    "autoApprovers": {"services": {SERVICE: ["tag:web"]}},
    "grants": [{"src": [OWNER], "dst": [SERVICE], "ip": [f"tcp:{PORT}"]}],
}

REQUEST_EVERY_SECS = 0.1
STOPPED_SECS = 2
VANISHED_SECS = 8
GIVE_UP_SECS = 30
# Longer than the members need to give a host up.
WATCH_SECS = 10


@dataclass(frozen=True)
class Hosts:
    serving: Client
    standby: Client
    probe: Probe


def lose_host(tailnet: Tailnet) -> None:
    """The serving host's stream is at the victim; the standby's and the client's are at the two other members."""
    tailnet.set_policy(POLICY)
    tailnet.victim.run(f"hsraft services create {SERVICE} --port tcp:{PORT}")
    faults: list[tuple[str, Callable[[Client], object], float]] = [
        ("is drained", lambda host: host.tailscale("serve", "drain", SERVICE), STOPPED_SECS),
        ("is killed", Client.kill, STOPPED_SECS),
        ("vanishes", lambda host: tailnet.network.isolate(host.host), VANISHED_SECS),
    ]
    for what, inject, goal in faults * tailnet.context.lab.options.runs:
        with _two_hosts(tailnet) as hosts, ThreadPoolExecutor() as background:
            began = time.monotonic()
            injected = background.submit(inject, hosts.serving)
            moment = hosts.probe.first_answer(hosts.standby, GIVE_UP_SECS, REQUEST_EVERY_SECS)
            injected.result()
            tailnet.context.results.seconds(f"until the standby answers: host {what}", moment - began, goal)


def keep_host(tailnet: Tailnet) -> None:
    """Only the serving host's stream moves, or another host comes back."""
    tailnet.set_policy(POLICY)
    tailnet.victim.run(f"hsraft services create {SERVICE} --port tcp:{PORT}")
    for _ in range(tailnet.context.lab.options.runs):
        with _two_hosts(tailnet) as hosts:
            with _undisturbed(tailnet, hosts, "the other host is killed and returns"):
                hosts.standby.kill()
                _await_serving(tailnet, 1)
                hosts.standby.restart()
                _await_serving(tailnet, 2)
            with _undisturbed(tailnet, hosts, "the host's connection is reset"):
                _reset_connections(tailnet, hosts.serving)
            tailnet.confirm([])
            member = _member_of(tailnet, hosts.serving)
            with _undisturbed(tailnet, hosts, "the host's member is killed"), member.member_killed():
                time.sleep(WATCH_SECS)
            cluster.wait_until_healthy(tailnet.members)
            with _undisturbed(tailnet, hosts, "the host's member restarts"):
                _member_of(tailnet, hosts.serving).run("systemctl restart hsraft")


@contextmanager
def _two_hosts(tailnet: Tailnet) -> Iterator[Hosts]:
    """The client has not talked to the standby yet, so its first handshake goes through a relay."""
    with tailnet.fresh() as cleanup:
        client = tailnet.add_client(1, tailnet.others[0], "--accept-routes")
        probe = Probe(client, _service(tailnet)["addresses"][0], PORT)
        hosts = []
        # The client keeps the host that served first.
        for number, member in ((2, tailnet.victim), (3, tailnet.others[1])):
            host = tailnet.add_client(number, member)
            cleanup.enter_context(answering(host, PORT))
            tailnet.write("POST", f"/node/{tailnet.node(host)['id']}/tags", {"tags": ["tag:web"]})
            serve(host)
            hosts.append(host)
            _await_serving(tailnet, len(hosts))
            probe.expect(hosts[0])
        # At random, so that faults do not keep step with the members' probes.
        time.sleep(random.uniform(4, 7))
        probe.expect(hosts[0], within_secs=2)
        tailnet.confirm([hosts[0]])
        yield Hosts(hosts[0], hosts[1], probe)


def serve(host: Client) -> None:
    wait_until(f"{host.name} is tagged", lambda: None if host.status()["Self"].get("Tags") else "it is not", 30)
    host.tailscale("serve", f"--service={SERVICE}", f"--tcp={PORT}", f"tcp://127.0.0.1:{PORT}")


def _service(tailnet: Tailnet) -> Any:
    return tailnet.others[0].get(f"/service/{SERVICE}")["service"]


def _await_serving(tailnet: Tailnet, count: int) -> None:
    def obstacle() -> str | None:
        statuses = [host["status"] for host in _service(tailnet)["hosts"]]
        return None if statuses.count("serving") == count else f"they are {statuses}"

    wait_until(f"{count} hosts serve", obstacle, GIVE_UP_SECS)


def _member_of(tailnet: Tailnet, host: Client) -> Machine:
    name = tailnet.node(host)["member"]
    return next(member for member in tailnet.members if member.name == name)


def _reset_connections(tailnet: Tailnet, host: Client) -> None:
    """Resets the host's connections to the members at both ends, as a proxy does."""
    before = tailnet.node(host)["lastSeen"]
    for member in tailnet.members:
        host.run("ss", "--kill", "--tcp", "dst", member.host.address)
    wait_until("the host reconnects", lambda: "it has not" if tailnet.node(host)["lastSeen"] == before else None, 30)


@contextmanager
def _undisturbed(tailnet: Tailnet, hosts: Hosts, what: str) -> Iterator[None]:
    """Counts the requests that the standby answers, meanwhile and for a while afterwards."""
    stop = threading.Event()

    def request() -> list[str | None]:
        answers = []
        while not stop.wait(REQUEST_EVERY_SECS):
            answers.append(hosts.probe.ask())
        return answers

    with ThreadPoolExecutor() as background:
        requests = background.submit(request)
        try:
            yield
            time.sleep(WATCH_SECS)
        finally:
            stop.set()
    answers = requests.result()
    tailnet.context.results.count(f"requests that move: {what}", answers.count(hosts.standby.name), goal=0)
    tailnet.context.results.count(f"requests that fail: {what}", answers.count(None), goal=0)
