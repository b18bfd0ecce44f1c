"""A client that reaches only an HTTP proxy, which tries the members in order."""

import select
import socket
import threading
import time
from contextlib import suppress
from socketserver import StreamRequestHandler, ThreadingTCPServer

from probes import Probe, answering
from scenarios.context import Context
from scenarios.tailnet import VARIANTS, Tailnet
from system import ScenarioError, inside, wait_until

HOST_NUMBER = 85
PROXY_PORT = 3128
PORT = 7001
GOAL_SECS = 30


def run(context: Context) -> None:
    tailnet = Tailnet(context, VARIANTS["70ms-leader"])
    host = tailnet.network.add_host("proxy", HOST_NUMBER, HOST_NUMBER, context.cleanup)

    class Tunnel(StreamRequestHandler):
        def handle(self) -> None:
            while self.rfile.readline().strip():
                pass
            for member in (tailnet.victim, *tailnet.others):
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

    def reach_new_peer(number: int) -> None:
        peer = tailnet.start_client(number, tailnet.others[0])
        context.cleanup.enter_context(answering(peer, PORT))
        if not tailnet.attempt_login(peer, GOAL_SECS):
            raise ScenarioError(f"{peer.name} cannot log in")
        wait_until("it has an address", lambda: None if peer.status()["TailscaleIPs"] else "it has none", GOAL_SECS)
        Probe(client, peer.tailnet_address(), PORT).expect(peer, 120)

    reach_new_peer(2)
    with tailnet.victim.member_killed():
        began = time.monotonic()
        reach_new_peer(3)
        elapsed = time.monotonic() - began
        context.results.seconds("until it reaches a node that joins after the leader's death", elapsed, GOAL_SECS)


def _copy_both_ways(one: socket.socket, other: socket.socket) -> None:
    while True:
        for source in select.select([one, other], [], [])[0]:
            if not (data := source.recv(65536)):
                return
            (other if source is one else one).sendall(data)
