"""A tailnet in use: real clients with traffic, emulated servers, and CI jobs that come and go."""

import json
import threading
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from typing import Any

from client import Client
from machine import Machine
from network import SERVER_NAME
from probes import Probe, answering
from scenarios.context import Context
from system import ScenarioError, end, start, wait_until

SERVERS = 500
HOST_NUMBER = 101
OPEN_PORT, REVOKED_PORT = 8001, 8002
# A client notices a dead connection after two minutes.
RECONNECT_SECS = 150
DIRECT_GAP_SECS = 3


class Workload:
    def __init__(self, context: Context, members: Sequence[Machine]) -> None:
        self._results, self._members = context.results, members
        self.clients = [
            Client(context.lab, number, None, context.logs, context.cleanup, relay_only=number > 2)
            for number in range(1, 5)
        ]
        for client in self.clients:
            client.log_in(members[0])
            for port in (OPEN_PORT, REVOKED_PORT):
                context.cleanup.enter_context(answering(client, port))
        self._allow(members[0], OPEN_PORT, REVOKED_PORT)
        self._direct, self._relayed = (self._probe(source, OPEN_PORT) for source in (0, 2))
        self._log = context.logs / "emulated.log"
        self._start_emulated_clients(context)
        self.await_clients()

    def await_clients(self) -> None:
        """Until all have a stream, every member knows that, and another CI job has joined."""
        jobs = self._counts().get("job_maps", 0)

        def obstacle() -> str | None:
            counts = self._counts()
            if counts.get("connected") != SERVERS or counts["job_maps"] == jobs:
                return f"the emulated clients report {counts}"
            for member in self._members:
                nodes = [node for node in member.get("/node")["nodes"] if "tag:ci" not in node["tags"]]
                if (online := sum(node["online"] for node in nodes)) != SERVERS + len(self.clients):
                    return f"{member.name} lists {online} nodes as online"
            return None

        wait_until("all clients are connected", obstacle, RECONNECT_SECS, every_secs=2)

    @contextmanager
    def watching_traffic(self, relayed_gap_secs: float) -> Iterator[None]:
        stop = threading.Event()
        with ThreadPoolExecutor() as background:
            direct, relayed = (background.submit(it.longest_gap_until, stop) for it in (self._direct, self._relayed))
            try:
                yield
            finally:
                stop.set()
        self._results.seconds("longest gap in direct traffic", direct.result(), DIRECT_GAP_SECS)
        self._results.seconds("longest gap in relayed traffic", relayed.result(), relayed_gap_secs)

    def time_revocation(self, member: Machine) -> float:
        """Closes a port at that member, waits until a real client enforces it, and opens it again."""
        probe, began = self._probe(0, REVOKED_PORT), time.monotonic()
        self._allow(member, OPEN_PORT)
        enforced = probe.first_blocked(self._direct, RECONNECT_SECS)
        self._allow(member, OPEN_PORT, REVOKED_PORT)
        return enforced - began

    def report(self) -> None:
        counts = self._counts()
        self._results.count("first maps of emulated servers", counts["maps"])
        self._results.count("first maps of CI jobs", counts["job_maps"])
        self._results.count("frames that contradict a client's map", counts["invalid_frames"], goal=0)
        self._results.say(f"failed attempts of emulated clients: {counts['failures']}")

    def _probe(self, source: int, port: int) -> Probe:
        """From one client to the next, once it works."""
        probe = Probe(self.clients[source], self.clients[source + 1].tailnet_address(), port)
        probe.expect(self.clients[source + 1], RECONNECT_SECS)
        return probe

    def _allow(self, member: Machine, *ports: int) -> None:
        policy = {
            "tagOwners": {"tag:server": [], "tag:ci": []},
            "grants": [
                {"src": ["alice@"], "dst": ["alice@"], "ip": [str(port) for port in ports]},
                {"src": ["*"], "dst": ["tag:server"], "ip": ["443"]},
            ],
        }
        with closing(member.connect()) as connection:
            connection.call("PUT", "/policy", {"policy": json.dumps(policy)})

    def _start_emulated_clients(self, context: Context) -> None:
        lab = context.lab
        assert lab.options.bench is not None, "run.py requires --bench for this scenario"
        host = lab.network.add_host("emulated", HOST_NUMBER, HOST_NUMBER, context.cleanup)
        key, job_key = (
            self._members[0].run(f"hsraft preauthkeys create --reusable --expiration 30d {flags} 2>/dev/null").strip()
            for flags in ("--tags tag:server", "--tags tag:ci --ephemeral")
        )
        self._process = start(
            *("ip", "netns", "exec", host.namespace, "prlimit", "--nofile=4096", lab.options.bench, "background"),
            *(f"--name={SERVER_NAME}", f"--authority={lab.authority}", f"--nodes={SERVERS}"),
            *(f"--key={key}", f"--job-key={job_key}", *(f"--members={it.host.address}" for it in self._members)),
            log=self._log,
        )
        context.cleanup.callback(end, self._process)

    def _counts(self) -> Any:
        lines = self._log.read_text().splitlines()
        if self._process.poll() is not None:
            raise ScenarioError(f"the emulated clients have ended: {lines[-5:]}")
        return json.loads(next((line for line in reversed(lines) if line[:1] + line[-1:] == "{}"), "{}"))
