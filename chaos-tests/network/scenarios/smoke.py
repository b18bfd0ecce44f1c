"""The one scenario that CI runs. Its machine is busy, so it checks what happens, and sets no goals for how fast."""

import time
from functools import partial

import cluster
from bucket import Bucket
from probes import Probe, answering
from scenarios.context import Context
from scenarios.failover import GIVE_UP_SECS
from scenarios.tailnet import OWNER, VARIANTS, Tailnet
from system import wait_until
from writer import Writer

OPEN_PORT = 7000
REVOKED_PORT = 7001
# A client notices that its member has vanished after 120 s.
MOVED_SECS = 180
BUCKET_HOST_NUMBER = 84


def run(context: Context) -> None:
    """The leader vanishes with the map stream of one client; another client is at a follower."""
    tailnet, results, writer = Tailnet(context, VARIANTS["70ms-leader"]), context.results, Writer()
    host = tailnet.network.add_host("bucket", BUCKET_HOST_NUMBER, BUCKET_HOST_NUMBER, context.cleanup)
    tailnet.others[0].run(Bucket(host, context.cleanup).settings_command())
    with tailnet.fresh() as cleanup:
        source = tailnet.add_client(1, tailnet.others[0])
        destinations = {
            "a follower": tailnet.add_client(2, tailnet.others[1]),
            "the leader": tailnet.add_client(3, tailnet.victim),
        }
        for client in destinations.values():
            for port in (OPEN_PORT, REVOKED_PORT):
                cleanup.enter_context(answering(client, port))
                Probe(source, client.tailnet_address(), port).expect(client)
            source.tailscale("ping", "--until-direct", client.tailnet_address())

        with writer.steadily(tailnet.members):
            tailnet.confirm([destinations["the leader"]])
            began = time.monotonic()
            results.seconds(
                "a write at the leader", writer.first_acknowledgement([tailnet.victim], GIVE_UP_SECS) - began
            )
            began = time.monotonic()
            tailnet.network.isolate(tailnet.victim.host)
            results.seconds("until writes return", writer.first_acknowledgement(tailnet.others, GIVE_UP_SECS) - began)
            tailnet.set_policy({"grants": [{"src": [OWNER], "dst": [OWNER], "ip": [f"tcp:{OPEN_PORT}"]}]})

        for member, client in destinations.items():
            revoked, witness = (Probe(source, client.tailnet_address(), port) for port in (REVOKED_PORT, OPEN_PORT))
            enforced = revoked.first_blocked(witness, MOVED_SECS if member == "the leader" else GIVE_UP_SECS)
            results.seconds(f"until a client of {member} enforces a revocation", enforced - began)

        newcomer = tailnet.add_client(4, tailnet.others[0])
        for client in destinations.values():
            Probe(newcomer, client.tailnet_address(), OPEN_PORT).expect(client)
    cluster.wait_until_healthy(tailnet.members)
    results.count("acknowledged writes that are lost", writer.count_lost(tailnet.members), goal=0)
    status = partial(tailnet.victim.attempt, "hsraft backup status")
    wait_until("the bucket has a backup", lambda: it.stdout if (it := status()).returncode else None, MOVED_SECS, 1)
