"""Every drill for production, on what `init` and `join` create."""

import json
import os
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from typing import Any

import cluster
from bucket import Bucket
from client import Client
from machine import Machine
from network import Links
from scenarios.context import Context
from scenarios.slow_links import BUCKET_HOST_NUMBER, configure_backups
from scenarios.tailnet import Tailnet, Variant
from system import ScenarioError, in_parallel, wait_until

PEER_PORT = 7443
RESTORE_GOAL_SECS = 300
# Four seconds miss the goals of the other drills.
OUTAGE_SECS = {"slow-disk": 8, "disk-full": 7}


def run(round_trip_ms: int, context: Context) -> None:
    tailnet, _ = _prepare(round_trip_ms, context)
    driver = tailnet.others[0]
    for name in _names(driver):
        cluster.wait_until_healthy(tailnet.members)
        before = driver.count_audit_entries()
        report = _drill(context, driver, name)
        context.results.count(f"{name} does not pass", report["verdict"] != "PASS", 0)
        # The audit log also records a new CA.
        context.results.count(
            f"{name}: audit entries", driver.count_audit_entries() - before, None if name == "ca-rotate" else 1
        )


def prolong(context: Context) -> None:
    """Once its fault has begun, the recovery that a drill measures is held up for longer than its goal."""
    tailnet, client = _prepare(70, context)
    driver = tailnet.others[0]
    log = driver.file("/root/drill.log")
    key = driver.file("/root/recovery-key")
    key_text = key.read_text()
    # A restore then waits for its key.
    key.unlink()
    os.mkfifo(key)
    for name in _names(driver):
        cluster.wait_until_healthy(tailnet.members)
        log.write_text("")
        with ThreadPoolExecutor() as background, ExitStack() as obstacle:
            running = background.submit(_drill, context, driver, name)
            wait_until("the fault begins", lambda: None if "\n#1" in log.read_text() else "it has not", 60, 0.01)
            if name in ("isolated-member", "vanished-host"):
                obstacle.enter_context(client.frozen())
                running.result()
            elif name == "backup-restore":
                time.sleep(RESTORE_GOAL_SECS)
                # Opened for reading too, so that this does not wait for a drill that has given up.
                with key.open("r+b", buffering=0) as pipe:
                    pipe.write(key_text.encode())
            else:
                ports = [
                    tailnet.network.inbound_closed(it.host, PEER_PORT, drops_replies=True) for it in tailnet.members
                ]
                in_parallel(obstacle.enter_context, ports)
                time.sleep(OUTAGE_SECS.get(name, 4))
        context.results.count(f"{name} does not fail", running.result()["verdict"] != "FAIL", 0)


def _prepare(round_trip_ms: int, context: Context) -> tuple[Tailnet, Client]:
    tailnet = Tailnet(context, Variant(Links(round_trip_ms=round_trip_ms, uplink_mbit=10), True), placement=True)
    tailnet.others[0].run("hsraft key recovery create --force >recovery-key")
    store = Bucket(
        tailnet.network.add_host("bucket", BUCKET_HOST_NUMBER, BUCKET_HOST_NUMBER, context.cleanup), context.cleanup
    )
    for member in tailnet.members:
        member.configure("cluster", "  drills: true\n")
        configure_backups(member, store.endpoint)
    client = context.start_client(1, tailnet.victim)
    client.log_in(tailnet.victim)
    return tailnet, client


def _names(member: Machine) -> list[str]:
    return [
        it["name"] for it in json.loads(member.run("hsraft cluster drill list -o json")) if it["stage"] == "cluster"
    ]


def _drill(context: Context, member: Machine, name: str) -> Any:
    flags = "--recovery-key-file recovery-key" * (name == "backup-restore")
    printed = member.attempt(f"hsraft cluster drill run {name} --yes -o json {flags} 2>drill.log", 400).stdout
    if '"verdict"' not in printed:
        raise ScenarioError(f"{name} has no report:\n{printed}{member.run('cat drill.log')}")
    (context.logs / f"{name}.json").write_text(printed)
    report = json.loads(printed)
    goals = ", ".join(f"{it['figure']} {it['value']} of {it['goal']}" for it in report["measured"]["goals"])
    context.results.say(f"{name}: {report['verdict']}; {goals}; {report.get('aborted', '')}")
    return report


SCENARIOS: dict[str, Callable[[Context], None]] = {
    "drills:70ms": partial(run, 70),
    "drills:200ms": partial(run, 200),
    "prolonged-drills": prolong,
}
