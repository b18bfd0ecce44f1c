"""The clients for Windows and for browsers log in, reach a Linux node, and go on after the leader's death."""

import re
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import cluster
from client import Client
from platforms import BrowserClient, OtherClient, WindowsClient
from scenarios.context import Context
from scenarios.tailnet import VARIANTS, Tailnet
from system import ScenarioError, inside, wait_until

PORT = 8080
START_SECS = 180
GOAL_SECS = 30


def windows(context: Context) -> None:
    tailnet = Tailnet(context, VARIANTS["70ms-leader"])
    hosts = [member.host for member in tailnet.members]
    _check(tailnet, WindowsClient(context.lab, context.logs, context.cleanup, _auth_key(tailnet), hosts), "windows")


def browser(context: Context) -> None:
    tailnet = Tailnet(context, VARIANTS["70ms-leader"])
    _check(tailnet, BrowserClient(context.lab, context.logs, context.cleanup, _auth_key(tailnet)), "js")


def _check(tailnet: Tailnet, client: OtherClient, system: str) -> None:
    def node() -> dict[str, object]:
        nodes = tailnet.victim.get("/cluster/nodes")["nodes"]
        return next((it for it in nodes if it["name"] == client.name and it["online"]), {})

    def expect(peer: Client) -> None:
        url = f"http://{peer.tailnet_address()}:{PORT}/"
        wait_until(f"it reaches {peer.name}", lambda: None if (it := client.fetch(url)) == peer.name else it, 120)

    wait_until(f"{client.name} is online", lambda: None if node() else "it is not", START_SECS, 1)
    if node()["os"] != system:
        raise ScenarioError(f"the client reports the system {node()['os']}")
    first = tailnet.log_in(_web_server(tailnet, 1), tailnet.others[0])
    expect(first)

    # The worst case: the leader has its stream.
    name = tailnet.victim.get(f"/cluster/nodes/{client.name}")["node"]["member"]
    leader = next(member for member in tailnet.members if member.name == name)
    cluster.make_leader(tailnet.members, leader)
    second = _web_server(tailnet, 2)
    with leader.member_killed():
        began = time.monotonic()
        tailnet.attempt_login(second, GOAL_SECS)
        expect(second)
        elapsed = time.monotonic() - began
        tailnet.context.results.seconds(
            "until it reaches a node that joins after the leader's death", elapsed, GOAL_SECS
        )
        expect(first)


def _auth_key(tailnet: Tailnet) -> str:
    return str(re.findall(r"hskey-\S+", tailnet.login_line)[0])


def _web_server(tailnet: Tailnet, number: int) -> Client:
    """A Linux client whose only page is its name."""
    client = tailnet.start_client(number, tailnet.others[0])

    class Page(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            self.wfile.write(f"HTTP/1.0 200 OK\r\n\r\n{client.name}".encode())

    with inside(client.host.namespace):
        server = ThreadingHTTPServer(("", PORT), Page)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    tailnet.context.cleanup.callback(server.server_close)
    tailnet.context.cleanup.callback(server.shutdown)
    return client
