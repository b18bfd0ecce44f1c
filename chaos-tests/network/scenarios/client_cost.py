"""What idle, roaming and cloned clients cost the cluster and themselves."""

import json
import math
import time
from collections.abc import Callable
from functools import partial

from client import Client
from machine import Machine
from scenarios.tailnet import Tailnet
from system import ScenarioError, wait_until

# Until after the first keep-alive, in whose place the client is asked for its health once an hour.
SETTLE_SECS = 70
IDLE_SECS = 300
ENDPOINT_CHANGES = 6
CHANGE_EVERY_SECS = 15
CLONE_SECS = 60

# Pure acknowledgements and the probes of TCP keep-alive have at most 64 bytes, with their headers.
COUNTERS = """table ip control {{
    counter data {{ }}
    counter received {{ }}
    counter sent {{ }}
    chain input {{
        type filter hook input priority filter
        ip saddr {member} meta l4proto tcp counter name received meta length > 64 counter name data
    }}
    chain output {{
        type filter hook output priority filter
        ip daddr {member} meta l4proto tcp counter name sent
    }}
}}
"""


def idle(tailnet: Tailnet) -> None:
    """The only client of a tailnet. Its relay is at another member, whose packets are not counted."""
    results = tailnet.context.results
    with tailnet.fresh():
        client = tailnet.start_client(1, tailnet.victim)
        client.run("nft", "-f", "-", stdin=COUNTERS.format(member=tailnet.victim.host.address))
        client.choose_relay_among(tailnet.others)
        tailnet.log_in(client, tailnet.victim)
        time.sleep(SETTLE_SECS)
        if client.home_relay() in ("", tailnet.victim.name):
            raise ScenarioError(f"the home relay of {client.name} is `{client.home_relay()}`")

        packets, handshakes = _packets(client), _handshakes(tailnet)
        time.sleep(IDLE_SECS)
        per_minute = {name: (count - packets[name]) * 60 / IDLE_SECS for name, count in _packets(client).items()}
        tailnet.confirm([client])
        if per_minute["data"] == 0:
            raise ScenarioError("no keep-alive of the map stream was counted")
        results.rate("idle: packets with data from the server", per_minute["data"], "/min", goal=2.5)
        results.rate("idle: all packets from the server", per_minute["received"], "/min")
        results.rate("idle: all packets to the server", per_minute["sent"], "/min")
        results.count(f"idle: handshakes in {IDLE_SECS} s", _handshakes(tailnet) - handshakes, goal=1)

        handshakes = _handshakes(tailnet)
        for number in range(ENDPOINT_CHANGES):
            _change_endpoints(tailnet, client, f"192.168.{number}.2")
            time.sleep(CHANGE_EVERY_SECS)
        per_change = (_handshakes(tailnet) - handshakes) / ENDPOINT_CHANGES
        results.rate("handshakes for a change of its endpoints", per_change, "each")


def clone(tailnet: Tailnet) -> None:
    """A second daemon starts with a copy of the state file, and tries the same member first or another one."""
    results, observer = tailnet.context.results, tailnet.others[1]
    for where, first in (("one member", tailnet.victim), ("two members", tailnet.others[0])):
        with tailnet.fresh():
            original, copy = tailnet.add_client(1, tailnet.victim), tailnet.start_client(2, first)
            signs: dict[str, Callable[[], bool]] = {
                "`status`": partial(_names_clone, observer, "hsraft status", original),
                "the metric": lambda: any(member.metric("hsraft_node_duplicated") for member in tailnet.members),
            }
            if early := _clone_reports(signs):
                raise ScenarioError(f"{early} before there is one")

            entries, began = observer.metric("hsraft_raft_last_log_index"), time.monotonic()
            copy.restart(state_of=original)
            told = dict.fromkeys(signs, math.inf)
            while time.monotonic() < began + CLONE_SECS:
                for name, shows in signs.items():
                    if math.isinf(told[name]) and shows():
                        told[name] = time.monotonic() - began
                time.sleep(2)
            rate = (observer.metric("hsraft_raft_last_log_index") - entries) / (time.monotonic() - began)
            if copy.tailnet_address() != original.tailnet_address():
                raise ScenarioError("the copy did not become the same node")
            results.rate(f"log entries in the first minute, {where}", rate, "/s", goal=1)
            for name, secs in told.items():
                results.seconds(f"until {name} reports it, {where}", secs, CLONE_SECS)
        # Members update the metric every two seconds, and the next round can begin sooner.
        wait_until("the deleted node is no longer reported", partial(_clone_reports, signs), 10)


def _clone_reports(signs: dict[str, Callable[[], bool]]) -> str | None:
    names = [name for name, shows in signs.items() if shows()]
    return f"a clone is reported by {' and '.join(names)}" if names else None


def _names_clone(member: Machine, command: str, client: Client) -> bool:
    lines = member.attempt(command).stdout.splitlines()
    return any(client.name in line and any(word in line for word in ("clone", "duplicate")) for line in lines)


def _packets(client: Client) -> dict[str, int]:
    listing = json.loads(client.run("nft", "--json", "list", "counters", "table", "ip", "control"))["nftables"]
    return {item["counter"]["name"]: item["counter"]["packets"] for item in listing if "counter" in item}


def _handshakes(tailnet: Tailnet) -> int:
    total = round(sum(member.metric("hsraft_noise_handshakes_total") for member in tailnet.members))
    if total == 0:
        raise ScenarioError("the members have not counted the handshake of the login")
    return total


def _change_endpoints(tailnet: Tailnet, client: Client, address: str) -> None:
    def obstacle() -> str | None:
        endpoints = [endpoint["address"] for endpoint in tailnet.node(client)["endpoints"]]
        return None if any(endpoint.startswith(f"{address}:") for endpoint in endpoints) else f"it has {endpoints}"

    client.run("ip", "address", "add", f"{address}/24", "dev", "eth0")
    wait_until(f"{client.name} has reported {address}", obstacle, 60)
