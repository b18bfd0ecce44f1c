"""Faults that the cluster must name or refuse, its history, and its messages to a chat robot."""

import http.client
import json
import os
import signal
import ssl
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack, closing
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from socketserver import TCPServer

import cluster
import faults
from client import Client, new_login_line
from machine import CONFIG, DATA, METRICS_PORT, SOCKET, Machine
from network import SERVER_NAME, Host
from scenarios.context import Context
from scenarios.tailnet import ACROSS_CLOUDS, Tailnet, Variant
from system import ScenarioError, inside, require, run, wait_until
from writer import Writer

NAMED_SECS = 30
KILLED_SECS = 100
DAY_SECS = 86_400
HELPER_HOST_NUMBER = 40


class _Server(ThreadingHTTPServer):
    """On a host of its own."""

    def __init__(self, context: Context, port: int, handler: type[BaseHTTPRequestHandler]) -> None:
        self.host: Host = context.lab.network.add_host("web", HELPER_HOST_NUMBER, HELPER_HOST_NUMBER, context.cleanup)
        with inside(self.host.namespace):
            super().__init__((self.host.address, port), handler)
        context.cleanup.callback(self.server_close)

    def server_bind(self) -> None:
        # HTTPServer would look up the name of the address.
        TCPServer.server_bind(self)

    def start(self, cleanup: ExitStack) -> None:
        threading.Thread(target=self.serve_forever, daemon=True).start()
        cleanup.callback(self.shutdown)


class _Handler(BaseHTTPRequestHandler):
    def body(self) -> bytes:
        return self.rfile.read(int(self.headers.get("Content-Length", "0")))

    def answer(self, status: int, body: bytes) -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: object) -> None:
        pass


def _add_robot(context: Context, member: Machine) -> list[str]:
    """Types the command of docs/cluster/monitoring.md. The list grows by the messages."""
    messages: list[str] = []

    class Robot(_Handler):
        def do_POST(self) -> None:
            messages.append(json.loads(self.body())["text"]["content"])
            context.results.say(f"the robot got: {messages[-1]}")
            self.answer(200, b'{"errcode": 0}')

    server = _Server(context, 8000, Robot)
    server.start(context.cleanup)
    member.run(
        f"hsraft cluster webhooks create http://{server.host.address}:8000/robot --format wecom --language zh"
        " --events findingStarted,findingResolved,nodeOffline,nodeOnline --tags tag:prod --min-offline 1m"
    )
    return messages


def _await_finding(context: Context, members: Sequence[Machine], code: str, began: float) -> None:
    def obstacle() -> str | None:
        for member in members:
            codes = [finding["code"] for finding in member.status()["summary"]["findings"]]
            if code not in codes:
                return f"{member.name} has {codes}"
        return None

    wait_until(f"all members have the finding {code}", obstacle, 2 * NAMED_SECS)
    context.results.seconds(f"until all members report {code}", time.monotonic() - began, NAMED_SECS)


def _await_messages(messages: Sequence[str], count: int) -> None:
    wait_until(f"the robot has {count} messages", lambda: None if len(messages) >= count else str(messages), 90)


def _tagged_client(tailnet: Tailnet, number: int, tags: str) -> Client:
    client = tailnet.start_client(number, tailnet.others[0])
    if client.attempt_login(new_login_line(tailnet.others[0], f"--tags {tags}")).returncode != 0:
        raise ScenarioError(f"{client.name} cannot log in")
    return client


def _start(context: Context) -> Tailnet:
    """hs1 leads, and the backups spare the robot a warning."""
    tailnet = Tailnet(context, Variant(ACROSS_CLOUDS, victim_leads=True))
    for member in tailnet.members:
        member.configure("cluster", "  backup_dir: /backup\n")
        member.run("install -d -o hsraft /backup && hsraft member restart")
    tailnet.assign_roles()
    return tailnet


def remember(later_secs: int, context: Context) -> None:
    tailnet = _start(context)
    victim, second, third = tailnet.members
    tailnet.set_policy({"tagOwners": {"tag:prod": []}, "grants": [{"src": ["*"], "dst": ["*"], "ip": ["*"]}]})
    server, laptop = _tagged_client(tailnet, 1, "tag:prod"), tailnet.add_client(2, second)
    messages = _add_robot(context, second)
    with victim.member_killed():
        laptop.stop()
        time.sleep(KILLED_SECS)
    laptop.restart()
    _await_messages(messages, 2)
    time.sleep(later_secs)

    # Meanwhile the robot is also reminded of the recovery key.
    others = [message for message in messages if "recovery-key" not in message]
    context.results.count("messages about the member and the laptop", len(others), goal=2)
    require(others[0], "hs1 无法访问")
    require(others[-1], "已恢复", "hs1 无法访问")
    for member in tailnet.members:
        (entry,) = json.loads(member.run("hsraft cluster history --since 2h --code member_unreachable -o json"))[
            "entries"
        ]
        context.results.seconds("error of the recorded duration", abs(entry["seconds"] - KILLED_SECS), 10)
        if not {second.name, third.name} & set(entry["leaders"]):
            raise ScenarioError(f"no survivor is named as the leader: {entry}")
    context.results.say(history := victim.run("hsraft cluster history --since 2h"))
    require(history, "hs1 crashed or lost power", "hs2 was stopped")

    messages.clear()
    server.stop()
    _await_messages(messages, 1)
    server.restart()
    _await_messages(messages, 2)
    context.results.count("messages about a production server", len(messages), goal=2)
    require(third.run(f"hsraft cluster history --subject {server.name}"), "is offline")


def lose_quorum(context: Context) -> None:
    tailnet = _start(context)
    survivor, second, third = tailnet.members
    messages = _add_robot(context, survivor)
    with second.member_killed(), third.member_killed():
        began = time.monotonic()
        _await_messages(messages, 1)
        context.results.seconds("until the robot knows", time.monotonic() - began, NAMED_SECS)
        time.sleep(KILLED_SECS)
    _await_messages(messages, 2)
    time.sleep(NAMED_SECS)
    context.results.count("messages", len(messages), goal=2)
    require(messages[0], "失去多数派")
    require(messages[-1], "已恢复", "失去多数派")
    require(second.run("hsraft cluster history"), "no quorum")


def remove_beside_full_disk(context: Context) -> None:
    tailnet = Tailnet(context, Variant(ACROSS_CLOUDS, victim_leads=True))
    leader, second, _ = tailnet.members
    faults.move_to_small_volume(second, context.cleanup)
    tailnet.assign_roles()
    faults.fill_volume(second)
    _await_finding(context, tailnet.members, "disk_full", time.monotonic())
    result = leader.attempt("hsraft member remove hs3 --force")
    context.results.say(result.stdout)
    require(result.stdout, "hs2", "--risk-quorum")
    tailnet.start_client(1, leader).log_in(leader)


def lead_although_drained(context: Context) -> None:
    """The disks of the two others still store entries, but are too full for a leader."""
    tailnet = Tailnet(context, Variant(ACROSS_CLOUDS, victim_leads=True))
    first, second, third = tailnet.members
    for member in (first, second):
        faults.move_to_small_volume(member, context.cleanup)
        tailnet.assign_roles()
    first.run("hsraft member drain hs3")
    for member in (second, first):
        member.run(f"fallocate -l $(($(df --output=avail -k {DATA} | tail -n 1) - 100000))K {DATA}/filler1")
    began = time.monotonic()
    _await_finding(context, tailnet.members, "disk_full", began)
    time.sleep(1)
    acknowledged = Writer().first_acknowledgement(tailnet.members, NAMED_SECS)
    context.results.seconds("until a write succeeds", acknowledged - began, NAMED_SECS)
    if (leader := first.status()["leader"]) != third.name:
        raise ScenarioError(f"{leader} leads")
    tailnet.add_client(1, first)


def restart_irreplaceable_leader(context: Context) -> None:
    tailnet = Tailnet(context, Variant(ACROSS_CLOUDS, victim_leads=True))
    leader, second, third = tailnet.members
    tailnet.assign_roles()
    client, term = tailnet.add_client(1, leader), leader.status()["summary"]["term"]
    tailnet.network.cut(second.host, [third.host])
    _await_finding(context, [leader], "broken_link", time.monotonic())
    result = leader.attempt("hsraft member restart --wait-for 40s")
    require(result.stdout, "hs2 and hs3 cannot reach each other")
    context.results.count("elections", leader.status()["summary"]["term"] - term, goal=0)
    tailnet.confirm([client])


def expire_certificate(context: Context) -> None:
    tailnet, folder, valid_secs = Tailnet(context, Variant(ACROSS_CLOUDS, victim_leads=True)), context.lab.folder, 45
    first = tailnet.victim
    source, destination = (
        tailnet.log_in(tailnet.start_client(number, first, relay_only=True), first) for number in (1, 2)
    )
    run(
        *("faketime", "-f", f"-{DAY_SECS - valid_secs}", "openssl", "req", "-x509", "-days", "1"),
        *("-subj", f"/CN={SERVER_NAME}", "-CA", context.lab.authority, "-CAkey", folder / "ca.key"),
        *("-key", folder / "privkey.pem", "-out", first.file("/root/short.pem")),
        *("-addext", f"subjectAltName=DNS:{SERVER_NAME}", "-addext", "basicConstraints=CA:false"),
    )
    expiry = time.monotonic() + valid_secs
    first.run("hsraft cluster cert set --cert short.pem --key privkey.pem")
    time.sleep(expiry - time.monotonic())
    _await_finding(context, tailnet.members, "server_certificate_expired", expiry)
    time.sleep(3)
    for member in tailnet.members:
        require(member.attempt("hsraft status; echo exit $?").stdout, "degraded", "exit 1")
        context.results.count("hsraft_cluster_healthy", int(member.metric("hsraft_cluster_healthy")), goal=0)
        member.run(f"curl --fail 'http://127.0.0.1:{METRICS_PORT}/readyz?mode=client'")
    require(first.attempt("hsraft cluster cert status").stdout, "expired")
    source.restart()
    first.run("hsraft cluster cert set --cert fullchain.pem --key privkey.pem")
    cluster.wait_until_healthy(tailnet.members)
    if not source.reaches(destination.tailnet_address(), 60):
        raise ScenarioError("relayed traffic does not return with the new certificate")


def crash_repeatedly(context: Context) -> None:
    tailnet = Tailnet(context, Variant(ACROSS_CLOUDS, victim_leads=False))
    tailnet.assign_roles()
    began = time.monotonic()
    for _ in range(3):
        os.kill(tailnet.victim.member_process_id(), signal.SIGKILL)
        time.sleep(6)
    _await_finding(context, tailnet.members, "member_crashing", began)
    require(tailnet.others[0].attempt("hsraft status").stdout, "degraded", "hs1 keeps crashing")
    wait_until("the finding ends", lambda: str(tailnet.others[0].status()["reasons"] or "") or None, 90)
    require(tailnet.others[0].run("hsraft cluster history"), "hs1 crashed or lost power", "hs1 keeps crashing")


def falsify_policy_test(context: Context) -> None:
    tailnet = Tailnet(context, Variant(ACROSS_CLOUDS, victim_leads=True))
    member = tailnet.others[0]
    member.run("hsraft users create bob")
    tailnet.set_policy(
        {
            "groups": {"group:qa": ["alice@", "bob@"]},
            "tagOwners": {"tag:testing": [], "tag:web": [], "tag:api": []},
            "grants": [{"src": ["group:qa", "tag:testing"], "dst": ["tag:testing"], "ip": ["*"]}],
            "tests": [{"src": "tag:web", "deny": ["tag:api:8080"]}],
        }
    )
    _tagged_client(tailnet, 1, "tag:testing,tag:web")
    _tagged_client(tailnet, 2, "tag:testing,tag:api")
    _await_finding(context, tailnet.members, "policy_test_fails", time.monotonic())
    require(member.run("hsraft status"), "grants[0]", "c1", "c2")
    member.run("hsraft policy groups remove group:qa bob --force")


def drop_upgrade(context: Context) -> None:
    tailnet = Tailnet(context, Variant(ACROSS_CLOUDS, victim_leads=True))
    member, folder = tailnet.victim, context.lab.folder
    trust = ssl.create_default_context(cafile=context.lab.authority)
    trust.check_hostname = False

    class Proxy(_Handler):
        """Like nginx with its default settings."""

        def do_POST(self) -> None:
            headers = {name: value for name, value in self.headers.items() if name not in ("Upgrade", "Connection")}
            upstream = http.client.HTTPSConnection(member.host.address, timeout=10, context=trust)
            with inside(proxy.host.namespace), closing(upstream):
                upstream.request(self.command, self.path, self.body(), headers)
                response = upstream.getresponse()
                self.answer(response.status, response.read())

        def do_GET(self) -> None:
            self.do_POST()

    proxy, tls = _Server(context, 443, Proxy), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(folder / "fullchain.pem", folder / "privkey.pem")
    proxy.socket = tls.wrap_socket(proxy.socket, server_side=True)
    proxy.start(context.cleanup)
    client = context.start_client(1, member)
    client.resolve_to_hosts([proxy.host])
    began = time.monotonic()
    if tailnet.attempt_login(client, 10):
        raise ScenarioError("the client logs in through a proxy that drops Upgrade")
    _await_finding(context, tailnet.members, "proxy_drops_upgrade", began)
    require(member.run("journalctl -u hsraft"), "Upgrade", proxy.host.address)


def configure_badly(context: Context) -> None:
    """The usual Headscale file of a server without a domain, with an alias that is named like a check."""
    context = context.with_public_addresses()
    (member,) = context.lab.machines(1)
    member.file(CONFIG).write_text(
        f"server_url: http://{member.host.address}:8080\nlisten_addr: 0.0.0.0:8080\n"
        f"unix_socket: {SOCKET}\nprefixes:\n  v4: 100.64.0.0/10\n"
        "dns:\n  base_domain: ts.example.com\n  override_local_dns: false\n"
        "  extra_records: [{name: backup.example.org, type: CNAME, value: missing}]\n"
    )
    require(member.run("hsraft configtest"), "port 443", "cluster.extra_urls")
    member.run("hsraft init")
    began = time.monotonic()
    _await_finding(context, [member], "port_443_not_served", began)
    _await_finding(context, [member], "dns_alias_unresolved", began)
    if "alias" in (output := member.attempt("hsraft member check backup").stdout):
        raise ScenarioError(f"the check of backups reports an alias:\n{output}")


SCENARIOS: dict[str, Callable[[Context], None]] = {
    "history:hour": partial(remember, 3600),
    "history:minute": partial(remember, 60),
    "findings:quorum": lose_quorum,
    "findings:removal": remove_beside_full_disk,
    "findings:drained": lead_although_drained,
    "findings:restart": restart_irreplaceable_leader,
    "findings:certificate": expire_certificate,
    "findings:crashes": crash_repeatedly,
    "findings:policy-test": falsify_policy_test,
    "findings:proxy": drop_upgrade,
    "findings:configuration": configure_badly,
}
