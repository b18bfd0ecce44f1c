"""Two of three members are down. The survivor sends its clients away again and again, which must not harm them."""

import itertools
import math
import re
import socket
import time
from concurrent.futures import ThreadPoolExecutor

from client import Client
from machine import Machine
from scenarios.tailnet import Tailnet
from system import ScenarioError, inside

OUTAGE_SECS = 150
PINGS_PER_SEC = 5
ROUNDS = 2
MAP_SECS = 15
WARNING_SECS = 10
GIVE_UP_SECS = 40


def run(tailnet: Tailnet) -> None:
    """Here the victim is the one that survives."""
    results, survivor = tailnet.context.results, tailnet.victim
    with tailnet.fresh() as cleanup, ThreadPoolExecutor(max_workers=8) as background:
        source, direct, rebooting = (tailnet.add_client(number, survivor) for number in (1, 2, 3))
        # A relay that dies costs packets with or without a quorum, so these two know only the survivor's.
        relayed = [tailnet.start_client(number, survivor, relay_only=True) for number in (4, 5)]
        for client in relayed:
            tailnet.network.cut(client.host, [member.host for member in tailnet.others])
            tailnet.log_in(client, survivor)
        paths = {"direct": (source, direct.tailnet_address()), "relayed": (relayed[0], relayed[1].tailnet_address())}
        for path, (client, address) in paths.items():
            if not client.reaches(address, 30):
                raise ScenarioError(f"the {path} tunnel does not work without a fault")
        source.tailscale("ping", "--until-direct", direct.tailnet_address())
        tailnet.confirm([source, direct, rebooting, *relayed])

        lost = {path: background.submit(_count_lost_pings, *ends) for path, ends in paths.items()}
        rounds = background.submit(_count_closings, source, survivor)
        watched = background.submit(_watch_status, tailnet, relayed[0])
        began = time.monotonic()
        for member in tailnet.others:
            cleanup.enter_context(member.member_killed())

        reboots = tailnet.context.lab.options.runs
        for index in range(reboots):
            time.sleep(max(0, began + 5 + index * (OUTAGE_SECS - 20) / reboots - time.monotonic()))
            results.seconds("until a rebooted client has its map", _time_reboot(rebooting), MAP_SECS)
        for path, count in lost.items():
            results.count(f"lost pings of {OUTAGE_SECS * PINGS_PER_SEC}, {path}", count.result(), goal=0)
        warned, offline = watched.result()
        results.seconds("longest health warning of a client", warned, WARNING_SECS)
        results.seconds("its longest time without a map stream", offline, MAP_SECS)
        results.count(f"times the client port closes in {OUTAGE_SECS} s", rounds.result())
        if survivor.status()["verdict"] in ("healthy", "degraded"):
            raise ScenarioError("the survivor still has a quorum")
        if rounds.result() < ROUNDS:
            raise ScenarioError("the survivor does not send its clients away repeatedly")


def _count_lost_pings(client: Client, address: str) -> int:
    count = OUTAGE_SECS * PINGS_PER_SEC
    # Its exit code says only whether any was answered.
    output = client.run("sh", "-c", f"ping -q -c {count} -i {1 / PINGS_PER_SEC} {address} || true")
    return count - int(re.findall(r"(\d+) received", output)[0])


def _count_closings(client: Client, member: Machine) -> int:
    refused = [False]
    deadline = time.monotonic() + OUTAGE_SECS
    while time.monotonic() < deadline:
        with inside(client.host.namespace), socket.socket() as connection:
            connection.settimeout(2)
            refused.append(connection.connect_ex((member.host.address, 443)) != 0)
        time.sleep(0.5)
    return sum(after and not before for before, after in itertools.pairwise(refused))


def _watch_status(tailnet: Tailnet, client: Client) -> tuple[float, float]:
    """The longest times in which `tailscale status` shows a new warning, and shows that it has no map stream.

    The warning about a missing stream appears only after eight minutes, so the first alone would say little.
    """
    usual, seen = set(client.status()["Health"] or ()), set()
    longest_warning = longest_offline = 0.0
    last_clear = last_online = began = time.monotonic()
    while time.monotonic() < began + OUTAGE_SECS:
        status, now = client.status(), time.monotonic()
        warnings = set(status["Health"] or ()) - usual
        seen |= warnings
        last_clear = last_clear if warnings else now
        last_online = now if status["Self"]["Online"] else last_online
        longest_warning = max(longest_warning, now - last_clear)
        longest_offline = max(longest_offline, now - last_online)
        time.sleep(1)
    tailnet.context.results.say(f"warnings of {client.name}: {sorted(seen)}; before the fault: {sorted(usual)}")
    return longest_warning, longest_offline


def _time_reboot(client: Client) -> float:
    began = time.monotonic()
    client.restart()
    while time.monotonic() < began + GIVE_UP_SECS:
        status = client.status()
        # Its own node is online only while a map stream is open, so a map from its disk does not count.
        if status["Self"]["Online"] and status["Peer"]:
            return time.monotonic() - began
        time.sleep(0.25)
    return math.inf
