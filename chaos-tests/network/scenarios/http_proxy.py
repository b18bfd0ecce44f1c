"""A client that reaches only an HTTP proxy, which tries the members in order."""

import select
import socket
import threading
import time
from contextlib import suppress
from socketserver import StreamRequestHandler, ThreadingTCPServer

import cluster
from client import Client
from probes import Probe, answering
from scenarios.context import Context
from scenarios.tailnet import VARIANTS, Tailnet
from system import ScenarioError, inside, wait_until

HOST_NUMBER = 85
PROXY_PORT = 3128
PORT = 7001
GOAL_SECS = 30
HEALTH_CHECK_SECS = 30
# A client gives up a silent stream after 120 s.
SILENT_GOAL_SECS = 180


def run(context: Context) -> None:
    tailnet = Tailnet(context, VARIANTS["70ms-leader"])
    host = tailnet.network.add_host("proxy", HOST_NUMBER, HOST_NUMBER, context.cleanup)
    records = [tailnet.victim, *tailnet.others]

    class Tunnel(StreamRequestHandler):
        def handle(self) -> None:
            while self.rfile.readline().strip():
                pass
            for member in list(records):
                with inside(host.namespace):
                    server = socket.socket()
                with server, suppress(OSError):
                    if server.connect_ex((member.host.address, 443)) == 0:
                        self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
                        _copy_both_ways(self.connection, server)
                        return

    with inside(host.namespace):
        proxy = ThreadingTCPServer((host.address, PROXY_PORT), Tunnel)
    proxy.daemon_threads = True
    threading.Thread(target=proxy.serve_forever, daemon=True).start()
    context.cleanup.callback(proxy.server_close)
    context.cleanup.callback(proxy.shutdown)

    client = tailnet.start_client(1, tailnet.victim)
    client.use_only_proxy(host.address, PROXY_PORT)
    tailnet.log_in(client, tailnet.victim)

    def reach_new_peer(number: int, within_secs: int = 120) -> None:
        peer = tailnet.start_client(number, tailnet.others[0])
        context.cleanup.enter_context(answering(peer, PORT))
        if not tailnet.attempt_login(peer, GOAL_SECS):
            raise ScenarioError(f"{peer.name} cannot log in")
        wait_until("it has an address", lambda: None if peer.status()["TailscaleIPs"] else "it has none", GOAL_SECS)
        Probe(client, peer.tailnet_address(), PORT).expect(peer, within_secs)

    reach_new_peer(2)
    with tailnet.victim.member_killed():
        began = time.monotonic()
        reach_new_peer(3)
        elapsed = time.monotonic() - began
        context.results.seconds("until it reaches a node that joins after the leader's death", elapsed, GOAL_SECS)

    # The proxy would wait for a silent host at every attempt. The manual's remedy is DNS with health checks.
    cluster.wait_until_healthy(tailnet.members)
    client.restart()
    wait_until("its stream is at the first record", lambda: _obstacle(tailnet, client), GOAL_SECS)
    tailnet.network.isolate(tailnet.victim.host)
    began = time.monotonic()
    time.sleep(HEALTH_CHECK_SECS)
    records.remove(tailnet.victim)
    reach_new_peer(4, SILENT_GOAL_SECS)
    elapsed = time.monotonic() - began
    context.results.seconds("until it reaches a node that joins after a silent failure", elapsed, SILENT_GOAL_SECS)


def _obstacle(tailnet: Tailnet, client: Client) -> str | None:
    node = tailnet.node(client)
    return None if node["online"] and node["member"] == tailnet.victim.name else f"it is at {node['member']}"


def _copy_both_ways(one: socket.socket, other: socket.socket) -> None:
    while True:
        for source in select.select([one, other], [], [])[0]:
            if not (data := source.recv(65536)):
                return
            (other if source is one else one).sendall(data)
