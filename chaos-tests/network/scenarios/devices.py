"""What the cluster does for devices over time: gaps in the signal, updates, restarted containers, nearby routers."""

import json
import math
import random
import shlex
import shutil
import time
from collections.abc import Callable
from datetime import datetime

from client import Client, new_login_line
from probes import Probe, answering
from scenarios.context import Context
from scenarios.routers import IN_SUBNET, PORT, SUBNET
from scenarios.tailnet import VARIANTS, Tailnet
from system import require, run, wait_until

GAPS_SECS = (20, 40, 90)
GOAL_SECS = 10
# The next frame then takes a ping along.
QUIET_SECS = 11
# A node's region is fixed so long after it has come online.
REGION_SETTLES_SECS = 10


def signal_gaps(context: Context) -> None:
    """A change is made while a phone has no signal, so soon after a frame that its own timeout is no help."""
    tailnet = Tailnet(context, VARIANTS["70ms-leader"])
    phone = tailnet.add_client(1, tailnet.victim)
    node = tailnet.node(phone)["id"]

    def rename(name: str) -> None:
        tailnet.write("POST", f"/node/{node}/rename/{name}")

    def has_name(name: str) -> bool:
        return str(phone.status()["Self"]["DNSName"]).startswith(f"{name}.")

    def is_online() -> bool:
        return bool(tailnet.others[0].get(f"/node/{node}")["node"]["online"])

    for gap in GAPS_SECS:
        rename("before")
        _secs_until(lambda: has_name("before"), 30)
        time.sleep(QUIET_SECS)
        phone.stop_keep_alives()
        ended = tailnet.victim.metric("headscale_mapresponse_ended_total")
        tailnet.network.isolate(phone.host)
        began = time.monotonic()
        # Retransmissions must not keep step with the end of the gap.
        time.sleep(random.uniform(0, 5))
        rename("after")
        if gap == max(GAPS_SECS):
            context.results.seconds("until it is offline", _secs_until(lambda: not is_online(), gap - 10), 45)
        time.sleep(began + gap - time.monotonic())
        tailnet.network.heal()
        elapsed = _secs_until(lambda: has_name("after"), 150)
        context.results.seconds(f"until it has the change after a gap of {gap} s", elapsed, GOAL_SECS)
        context.results.seconds("then until it is online", _secs_until(is_online, 30), GOAL_SECS)
        lost = tailnet.victim.metric("headscale_mapresponse_ended_total") - ended
        context.results.count("streams that have ended", round(lost), 0)


def updates(context: Context) -> None:
    """The clients are outside /usr, so each refuses after it has logged the request, and nothing is installed."""
    tailnet = Tailnet(context, VARIANTS["70ms-leader"])
    admin = tailnet.others[0]
    willing, unwilling = (tailnet.add_client(number, tailnet.others[1]) for number in (1, 2))
    willing.tailscale("set", "--auto-update")

    def requests(client: Client) -> int:
        return client.log().count("c2n: POST /update received")

    admin.run("hsraft settings set auto_update.secure_version 9.0.0")
    context.results.seconds("until a client is asked", _secs_until(lambda: requests(willing) > 0, 60), 30)
    wait_until("it has answered", lambda: None if tailnet.node(willing)["update"]["error"] else "it has not", 15)
    status = json.loads(admin.run(f"hsraft nodes update-status --identifier {willing.name} -o json"))
    require(json.dumps(status), '"update_available": true', '"enabled": true', '"state": "refused"')
    context.results.say(admin.run(f"hsraft nodes update-status --identifier {willing.name}"))
    context.results.count("automatic requests to a client that allows none", requests(unwilling), 0)
    refusal = admin.attempt(f"hsraft nodes update --identifier {unwilling.name}").stdout
    require(refusal, "not enabled", "tailscale set --auto-update")
    require(unwilling.log(), "c2n: POST /update received")
    require(admin.run("hsraft cluster audit export"), "client update")


def containers(context: Context) -> None:
    """A container is killed and starts again without its state, after a stranger with the same host name."""
    tailnet = Tailnet(context, VARIANTS["70ms-leader"])
    own, other = (new_login_line(tailnet.victim, "--user alice --reusable --ephemeral") for _ in range(2))
    viewer = tailnet.add_client(1, tailnet.victim)

    def start(number: int, line: str) -> Client:
        client = tailnet.start_client(number, tailnet.others[0])
        context.cleanup.enter_context(answering(client, PORT))
        client.tailscale(*shlex.split(line)[1:], "--hostname=app", "--accept-dns=false", "--netfilter-mode=off")
        return client

    def expect_as_app(client: Client) -> None:
        def obstacle() -> str | None:
            # `tailscale ip app` would ask the system's DNS, and wait, until the name is in the map.
            peers = (viewer.status()["Peer"] or {}).values()
            named = [peer["TailscaleIPs"] for peer in peers if peer["DNSName"].startswith("app.")]
            return None if named == [client.status()["TailscaleIPs"]] else f"it is {named}"

        wait_until(f"app is {client.name}", obstacle, GOAL_SECS)
        Probe(viewer, client.tailnet_address(), PORT).expect(client)

    first = start(2, own)
    expect_as_app(first)
    first.kill()
    stranger = start(3, other)
    expect_as_app(start(4, own))
    require(stranger.status()["Self"]["DNSName"], "app-1.")
    time.sleep(60)
    seen = tailnet.others[1].get(f"/node/{viewer.name}")["node"]["lastSeen"]
    age = time.time() - datetime.fromisoformat(seen).timestamp()
    context.results.seconds("age of lastSeen of a connected node", age, 5)


def extra_records(context: Context) -> None:
    """systemd-resolved asks the client only for routed domains. Clients before 1.106 do not route extra records."""
    tailnet = Tailnet(context, VARIANTS["70ms-leader"])
    laptop = context.lab.machines(4)[3]
    version = laptop.run("dpkg-query --show --showformat='${Version}' systemd")
    run("env", f"--chdir={laptop.file('/root')}", "apt-get", "download", f"systemd-resolved={version}")
    for program in ("tailscaled", "tailscale"):
        shutil.copy(context.lab.options.tailscale_folder / program, laptop.file("/usr/local/bin"))
    name_server = f"nameserver {tailnet.network.gateway}"
    context.cleanup.callback(
        laptop.run,
        "kill $(cat /run/tailscaled.pid); dpkg --purge systemd-resolved; rm -rf /var/lib/tailscale /etc/resolv.conf;"
        f"echo {name_server} > /etc/resolv.conf",
    )
    laptop.run(
        "dpkg --install systemd-resolved_*.deb && systemctl unmask systemd-resolved &&"
        f"echo DNS={tailnet.network.gateway} >> /etc/systemd/resolved.conf && systemctl restart systemd-resolved &&"
        "ln -sf /run/systemd/resolve/stub-resolv.conf /etc/resolv.conf"
    )
    # The client looks for its device in /sys, where a machine sees the devices of the host.
    start = "unshare --mount sh -c 'mount -t sysfs sysfs /sys && exec tailscaled --no-logs-no-support'"
    laptop.run(f"setsid {start} < /dev/null &> tailscaled.log & echo $! > /run/tailscaled.pid")
    laptop.run("until tailscale status --json > /dev/null; do sleep 0.2; done")
    laptop.run(f"{tailnet.login_line} --netfilter-mode=off")
    wiki = tailnet.add_client(1, tailnet.victim)
    context.cleanup.enter_context(answering(wiki, PORT))
    tailnet.victim.configure("dns", f"  extra_records: [{{name: wiki.corp.test, value: {wiki.tailnet_address()}}}]\n")
    tailnet.victim.run("systemctl reload hsraft")

    def obstacle() -> str | None:
        answer = laptop.attempt(f"cat < /dev/tcp/wiki.corp.test/{PORT}", 5).stdout
        return None if answer.strip() == wiki.name else answer

    wait_until("an application connects by the name", obstacle, 30)
    require(laptop.run("resolvectl domain tailscale0"), "wiki.corp.test")


def regional_routers(context: Context) -> None:
    """A router and a client are beside each of two members."""
    tailnet = Tailnet(context, VARIANTS["70ms-leader"])
    routers, probes = [], []
    for number, member in enumerate(tailnet.others):
        router, client = (tailnet.start_client(first + number, member, is_near=True) for first in (1, 3))
        router.run("sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
        router.run("ip", "address", "add", f"{IN_SUBNET}/32", "dev", "lo")
        context.cleanup.enter_context(answering(router, PORT))
        tailnet.log_in(router, member, f"--advertise-routes={SUBNET}")
        member.run(f"hsraft nodes approve-routes --identifier {router.name} --routes {SUBNET}")
        routers.append(router)
        probes.append(Probe(tailnet.log_in(client, member, "--accept-routes"), IN_SUBNET, PORT))

    def expect(*expected: Client) -> None:
        for probe, router in zip(probes, expected, strict=True):
            probe.expect(router)

    expect(routers[0], routers[0])
    tailnet.victim.run("hsraft settings set node.routes.selection regional-routing-failover")
    expect(*routers)

    time.sleep(REGION_SETTLES_SECS)
    regions = [str(tailnet.node(router)["relay"]["id"]) for router in routers]
    moved = 0
    for region in (regions[0], regions[1], regions[0], "0"):
        for client in (routers[1], probes[1].source):
            client.tailscale("debug", "force-prefer-derp", region)
            client.tailscale("debug", "restun")
        deadline = time.monotonic() + 8
        while time.monotonic() < deadline:
            moved += probes[1].ask() == routers[0].name
            time.sleep(0.2)
        if region != "0":
            require(str(tailnet.node(probes[1].source)["relay"]["id"]), region)
    context.results.count("connections that a flapping home region moves", moved, 0)

    for _ in range(context.lab.options.runs):
        for probe, own, other in zip(probes, routers, reversed(routers), strict=True):
            began = time.monotonic()
            tailnet.network.isolate(own.host)
            elapsed = probe.first_answer(other, 30) - began
            context.results.seconds("until the other region's router carries traffic", elapsed, GOAL_SECS)
            tailnet.network.heal()
            expect(*routers)


def _secs_until(holds: Callable[[], bool], within_secs: float) -> float:
    began = time.monotonic()
    while not holds():
        if time.monotonic() - began > within_secs:
            return math.inf
        time.sleep(0.2)
    return time.monotonic() - began
