"""A whole upgrade at 70 ms: what the old release issued and stored keeps working, and no write becomes slower."""

import itertools
import json
import shlex
import time
from collections.abc import Iterator, Sequence
from typing import Any

import cluster
from client import new_login_line
from machine import Machine
from network import SERVER_NAME, Links
from scenarios.context import Context
from system import ScenarioError, require, wait_until

ROUND_TRIP_MS = 70
SAMPLES = 8
ATTEMPTS = 3
DEVICES = "v2/tailnet/-/devices"
# `#` stands for a number that differs in each request.
WRITES: list[tuple[str, str, object]] = [
    ("POST", "v1/user", {"name": "user#"}),
    ("POST", "v1/apikey", {}),
    ("POST", "v1/preauthkey", {"user": "alice"}),
    ("POST", "v1/node/1/rename/node#", {}),
    ("POST", "v1/node/1/approve_routes", {"routes": ["10.#.0.0/16"]}),
    ("POST", "v1/cluster/nodes/change", {"nodes": ["1"], "change": {"expiry": "never"}}),
    ("POST", "v1/cluster/tokens", {}),
    ("PUT", "v1/policy", {"policy": "// #\n{}"}),
    ("PATCH", "v1/cluster/dns/records", {"add": [{"name": "host#.example.com", "value": "10.0.0.1"}]}),
    ("POST", "v2/tailnet/-/keys", {"keyType": "client", "scopes": ["dns"]}),
    ("POST", "v2/tailnet/-/dns/searchpaths", {"searchPaths": ["zone#.example.com"]}),
    ("PUT", "v2/tailnet/-/services/svc:web#", {"name": "svc:web#", "ports": ["tcp:443"]}),
]


def run(context: Context) -> None:
    members = cluster.form(context.lab, 3, context.lab.options.old_package)
    first, results = members[0], context.results
    cluster.settle(context.lab, members, Links(round_trip_ms=ROUND_TRIP_MS))
    first.run("hsraft users create alice")
    laptop = context.start_client(1, first)
    laptop.log_in(first)
    unused_login = new_login_line(first, "--user alice")
    key = first.run("hsraft apikeys create 2>/dev/null").strip()
    credentials = _credentials(first, key)
    before = _round_trips(members, key, 0)
    stored = _stored(first)
    first.run("rm -rf old.hsrbak test; hsraft key recovery create --force >old.key; hsraft backup save old.hsrbak")

    def check() -> None:
        for member in members:
            for path, credential in credentials:
                _call(member, credential, "GET", path, None)
            if _stored(member) != stored:
                raise ScenarioError(f"{member.name} has other data than before the upgrade")

    for member in members:
        member.install(context.lab.options.package)
        member.run("hsraft member restart")
        cluster.wait_until_connected(members)
        credentials += _credentials(member, key)[:2]
        check()
    first.run("hsraft cluster upgrade finalize --now --force")
    require(first.run("hsraft cluster upgrade status"), "nothing to finalize")
    check()

    newcomer = context.start_client(2, members[1])
    if (login := newcomer.attempt_login(unused_login)).returncode != 0:
        raise ScenarioError(f"the old pre-auth key is refused: {login.stdout}")
    address = laptop.tailnet_address()
    wait_until("the clients reach each other", lambda: None if newcomer.reaches(address, 5) else "no reply", 60)
    first.run("hsraft backup restore old.hsrbak --data-dir test --name hs9 --recovery-key-file old.key --rehearsal")
    first.run("hsraft cluster audit verify && hsraft cluster verify --cluster")
    results.say("data, keys, sessions, access tokens and the backup work after the upgrade")
    for write, count in _round_trips(members, key, 100).items():
        results.count(f"round trips, {write}", count, goal=before[write])


def _credentials(member: Machine, key: str) -> list[tuple[str, str]]:
    """A session, an access token and the key itself, each with a path that accepts it."""
    session = _call(member, key, "POST", "v1/cluster/session", {})[0]["token"]
    secret = _call(member, key, "POST", "v2/tailnet/-/keys", {"keyType": "client", "scopes": ["all"]})[0]["key"]
    token = _call(member, "", "POST", "v2/oauth/token", {"client_secret": secret})[0]["access_token"]
    return [("v1/node", session), (DEVICES, token), ("v1/node", key)]


def _stored(member: Machine) -> list[Any]:
    node = member.get("/node/1")["node"]
    lists = [member.get(path) for path in ("/user", "/preauthkey", "/policy", "/service", "/cluster/dns/records")]
    return lists + [node[field] for field in ("nodeKey", "ipAddresses", "givenName", "approvedRoutes", "expiry")]


def _round_trips(members: Sequence[Machine], key: str, first_number: int) -> dict[str, int]:
    counts = {}
    for write in WRITES:
        numbers = itertools.count(first_number)
        # If the leadership moves meanwhile, the samples are of the other role.
        for _ in range(ATTEMPTS):
            cluster.make_leader(members, members[0])
            for role, member in (("leader", members[0]), ("follower", members[1])):
                counts[f"{role}, {write[0]} {write[1]}"] = _fewest_round_trips(member, key, write, numbers)
            if cluster.wait_until_healthy(members) is members[0]:
                break
        else:
            raise ScenarioError("the leader changes during every measurement")
    return counts


def _fewest_round_trips(member: Machine, key: str, write: tuple[str, str, object], numbers: Iterator[int]) -> int:
    """Of the fastest of several requests, which the load of the machine has delayed least."""
    secs = []
    for nth in range(SAMPLES):
        # At a steady pace, every request could wait behind a heartbeat that is under way.
        time.sleep(nth * 0.025)
        secs.append(_call(member, key, *json.loads(json.dumps(write).replace("#", str(next(numbers)))))[1])
    # Such a wait adds any fraction of a round trip, and nothing makes a request faster.
    return int(min(secs) * 1000 / ROUND_TRIP_MS)


def _call(member: Machine, key: str, method: str, path: str, body: object) -> tuple[Any, float]:
    """From the member's own machine; returns the reply, and the seconds without the handshakes."""
    curl = ["curl", "-sS", "--fail-with-body", "--resolve", f"{SERVER_NAME}:443:127.0.0.1", "-X", method]
    curl += ["-H", f"Authorization: Bearer {key}", "-w", r"\n%{time_appconnect} %{time_total}"]
    curl += [] if body is None else ["--json", json.dumps(body)]
    reply, _, times = member.run(shlex.join([*curl, f"https://{SERVER_NAME}/api/{path}"])).strip().rpartition("\n")
    sent, answered = map(float, times.split())
    return json.loads(reply or "null"), answered - sent
