"""`hsraft nodes diagnose` names each cause, with source, destination and operator at three different members."""

import json
import shlex
import socket
import time
from contextlib import suppress

from client import RELAY_ONLY, Client
from scenarios.context import Context
from scenarios.services import PORT, SERVICE, serve
from scenarios.tailnet import OWNER, VARIANTS, Tailnet
from system import ScenarioError, inside, require, wait_until

GOAL_SECS = 15
SUBNET = "192.168.77.0/24"
IN_SUBNET = "192.168.77.2"
ON_INTERNET = "198.51.100.1"
POLICY: dict[str, object] = {
    "postures": {"posture:mac": ["node:os == 'macos'"]},
    "grants": [
        {"src": [OWNER], "dst": [OWNER, SUBNET, "autogroup:internet"], "ip": ["443"]},
        {"src": [OWNER], "dst": [OWNER], "ip": ["22"], "srcPosture": ["posture:mac"]},
    ],
    "nodeAttrs": [{"target": ["*"], "attr": ["debug-conn-reject"]}],
}
APP = {"name": "git", "connectors": ["tag:web"], "domains": ["git.example.com"]}
HOSTING_POLICY: dict[str, object] = {
    "tagOwners": {"tag:web": [OWNER]},
    "autoApprovers": {"services": {SERVICE: ["tag:web"]}},
    "grants": [{"src": [OWNER], "dst": [SERVICE, "autogroup:internet"], "ip": ["443", str(PORT)]}],
    "nodeAttrs": [{"target": ["*"], "app": {"tailscale.com/app-connectors": [APP]}}],
}


class Operator:
    def __init__(self, tailnet: Tailnet) -> None:
        self.member = tailnet.victim
        self._results = tailnet.context.results

    def expect(self, cause: str, destination: str, conclusion: str, *others: str) -> list[str]:
        """Returns the command of the remedy."""
        began = time.monotonic()
        result = self.member.attempt(f"hsraft nodes diagnose c1 {destination} -o json")
        elapsed = time.monotonic() - began
        require(result.stdout, *(f'"{code}"' for code in (conclusion, *others)))
        reply = json.loads(result.stdout)
        finding = reply["findings"][reply["conclusion"]]
        if finding["code"] != conclusion or result.returncode != int(finding["status"] == "failed"):
            raise ScenarioError(f"{cause}: exit code {result.returncode} with {result.stdout}")
        self._results.say(finding["text"])
        self._results.seconds(cause, elapsed, GOAL_SECS)
        return shlex.split(finding["command"])


def run(context: Context) -> None:
    tailnet = Tailnet(context, VARIANTS["70ms-follower"])
    tailnet.set_policy(POLICY)
    source, target = (tailnet.add_client(number, at) for number, at in enumerate(tailnet.others, start=1))
    relayed = tailnet.start_client(3, tailnet.others[1])
    relayed.run("nft", "-f", "-", stdin=RELAY_ONLY.replace("53, 3478", "53"))
    tailnet.log_in(relayed, tailnet.others[1])
    for client in (source, target, relayed):
        _await_relay(client)
    operator = Operator(tailnet)

    operator.expect("nothing wrong", "c2:443", "direct", "noRefusals")
    operator.expect("no rule", "c2:80", "noRule")
    operator.expect("a failed posture", "c2:22", "postureFailed")
    operator.expect("blocked UDP", "c3:443", "relayed")
    target.tailscale("set", "--shields-up")
    target.tailscale(*operator.expect("shields up", "c2:443", "shieldsUp")[1:])
    address = target.tailnet_address()
    with inside(source.host.namespace), suppress(OSError):
        socket.create_connection((address, 81), timeout=1).close()
    operator.expect("an earlier refusal", "c2:443", "direct", "refused")
    context.results.say("\n" + operator.member.run("hsraft nodes diagnose c1 c2:443"))
    _routes(tailnet, operator, source, target)
    _service_and_app(tailnet, operator, source)
    tailnet.network.isolate(target.host)
    operator.expect("a node that is off", "c2:443", "unresponsive")
    relayed.tailscale("down")
    wait_until("c3 is offline", lambda: "it is online" if tailnet.node(relayed)["online"] else None, 60)
    operator.expect("a node that has disconnected", "c3:443", "offline")
    tailnet.write("POST", f"/node/{tailnet.node(source)['id']}/expire")
    operator.expect("an expired key", "c2:443", "keyExpired")
    require(operator.member.run("hsraft cluster audit tail -n 1"), "diagnose connection")


def _await_relay(client: Client) -> None:
    wait_until(f"{client.name} has a relay", lambda: None if client.home_relay() else "none", 30)


def _routes(tailnet: Tailnet, operator: Operator, source: Client, router: Client) -> None:
    """Each remedy is applied as it is printed, and reveals the next cause."""
    host = tailnet.network.add_host("lan", 20, 20, tailnet.context.cleanup).namespace
    router.run("ip", "link", "add", "lan", "up", "type", "veth", "peer", "name", "lan", "netns", host)
    router.run("ip", "address", "add", "192.168.77.1/24", "dev", "lan")
    router.run("ip", "route", "add", ON_INTERNET, "via", IN_SUBNET)
    setup = f"link set lan up\naddress add {IN_SUBNET}/24 dev lan\nroute add 100.64.0.0/10 via 192.168.77.1\n"
    router.run("ip", "-netns", host, "-batch", "-", stdin=f"{setup}address add {ON_INTERNET} dev lan\n")
    router.run("sysctl", "-w", "net.ipv4.ip_forward=0")
    router.tailscale("set", f"--advertise-routes={SUBNET}", "--advertise-exit-node")
    wait_until("the route is known", lambda: None if operator.member.get("/cluster/routes")["routes"] else "none", 30)

    destination = f"{IN_SUBNET}:443"
    source.tailscale(*operator.expect("routes not accepted", destination, "routesNotAccepted")[1:])
    operator.member.run(shlex.join(operator.expect("a route not approved", destination, "routeNotApproved")))
    router.run(*operator.expect("forwarding off at the router", destination, "forwardingOff"))
    operator.expect("a subnet that works", destination, "direct", "routed")
    operator.expect("a host in the subnet that is off", "192.168.77.3:443", "hostSilent")
    tailnet.write("POST", f"/node/{tailnet.node(router)['id']}/approve_routes", {"routes": ["0.0.0.0/0", "::/0"]})
    source.tailscale(*operator.expect("no exit node selected", f"{ON_INTERNET}:443", "exitNodeNotSelected")[1:])
    operator.expect("an exit node that works", f"{ON_INTERNET}:443", "direct", "routed")
    source.tailscale("set", "--exit-node=")


def _service_and_app(tailnet: Tailnet, operator: Operator, source: Client) -> None:
    def await_allowed(destination: str) -> None:
        def obstacle() -> str | None:
            result = operator.member.attempt(f"hsraft policy why c1 {destination}")
            return result.stdout if result.returncode else None

        wait_until(f"{destination} is served", obstacle, 30)

    service, app = f"{SERVICE}:{PORT}", "git.example.com:443"
    tailnet.set_policy(HOSTING_POLICY)
    host = tailnet.add_client(4, tailnet.others[1])
    _await_relay(host)
    tailnet.write("POST", f"/node/{tailnet.node(host)['id']}/tags", {"tags": ["tag:web"]})
    operator.member.run(f"hsraft services create {SERVICE} --port tcp:{PORT}")
    operator.expect("a service without a host", service, "notServed")
    serve(host)
    await_allowed(service)
    operator.expect("a service that works", service, "direct", "routed")
    source.tailscale(*operator.expect("DNS not accepted", app, "dnsNotAccepted")[1:])
    operator.expect("an app without a connector", app, "notServed")
    host.run("sysctl", "-w", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
    host.tailscale("set", "--advertise-connector")
    await_allowed(app)
    operator.expect("an app that works", app, "direct", "routed")
    tailnet.set_policy(POLICY)
