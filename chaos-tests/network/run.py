#!/usr/bin/env python3
"""Runs the package on machines that are far apart, behind NAT and on slow links, and compares the results with goals.

Exits with 1 when a goal is missed or a scenario does not reach its end. README.md describes the scenarios.
"""

import argparse
import multiprocessing
import os
import queue
import random
import shutil
import signal
import sys
import tempfile
import time
import traceback
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from multiprocessing.queues import Queue
from pathlib import Path
from types import FrameType

from admin_api import ApiError
from lab import Lab, Options
from mock_provider import DIALECTS
from report import Results, render
from scenarios import (
    abuse,
    bad_address,
    client_cost,
    console,
    create,
    devices,
    diagnosis,
    drills,
    failover,
    finalize,
    findings,
    health,
    host_failure,
    http_proxy,
    idle_cluster,
    learned_address,
    lock,
    lost_member,
    lost_quorum,
    monitoring,
    offboarding,
    other_platforms,
    recovery,
    relay_hosts,
    round_trip,
    routers,
    services,
    shared_failures,
    slow_links,
    smoke,
    soak,
    stopped_upgrade,
    upgrade,
    without_domain,
    wrong_member,
)
from scenarios.context import Context
from scenarios.tailnet import VARIANTS, in_all_variants
from system import ScenarioError

# The longest come first, so that parallel jobs end at about the same time.
SCENARIOS: dict[str, Callable[[Context], None]] = {
    "soak": soak.run,
    **findings.SCENARIOS,
    **abuse.SCENARIOS,
    "provider-faults": offboarding.provider_faults,
    "offboarding": offboarding.departures,
    **{f"providers:{name}": partial(offboarding.compare_provider, name) for name in ("keycloak", *DIALECTS)},
    **drills.SCENARIOS,
    **host_failure.SCENARIOS,
    "relay-hosts": relay_hosts.run,
    "without-domain": without_domain.run,
    **wrong_member.SCENARIOS,
    **shared_failures.SCENARIOS,
    **recovery.SCENARIOS,
    **in_all_variants("vanished-host", lost_member.vanish),
    **in_all_variants("subnet-router", routers.lose_primary),
    **in_all_variants("service-failover", services.lose_host),
    **in_all_variants("service-affinity", services.keep_host),
    **in_all_variants("isolated-member", lost_member.isolate),
    **in_all_variants("idle-client", client_cost.idle),
    **in_all_variants("exit-node", routers.lose_exit_node),
    "alerts-learner-down": monitoring.lose_learner,
    "alerts-one-down": monitoring.lose_one_member,
    "alerts-cut-off": monitoring.cut_off_leader,
    "alerts-two-down": monitoring.lose_two_members,
    "alerts-all-down": monitoring.lose_all_members,
    "alerts-partition": monitoring.partition_all_members,
    "alerts-quarantine": monitoring.quarantine_member,
    "alert-delay": monitoring.time_alerts,
    "round-trip": round_trip.run,
    **{f"failover:{size}": partial(failover.lose_leader, size) for size in (3, 5)},
    **{f"idle-cluster:{size}": partial(idle_cluster.run, size) for size in (3, 5)},
    **{f"console:{language}": partial(console.run, language) for language in ("en", "zh")},
    "create": create.run,
    "both-limits": slow_links.run_at_both_limits,
    "partial-partition": failover.cut_leader_from_two,
    "far-member": failover.lose_near_member,
    **in_all_variants("lost-quorum", lost_quorum.run),
    **in_all_variants("clone", client_cost.clone),
    "lock-failover": lock.run_with_kills,
    "lock-restore": lock.restore,
    "lock": lock.run,
    "signal-gaps": devices.signal_gaps,
    "regional-routers": devices.regional_routers,
    "windows-client": other_platforms.windows,
    "browser-client": other_platforms.browser,
    "http-proxy": http_proxy.run,
    "containers": devices.containers,
    "extra-records": devices.extra_records,
    "client-updates": devices.updates,
    "diagnosis": diagnosis.run,
    "smoke": smoke.run,
    "bad-address": bad_address.run,
    "backup": slow_links.upload_backup,
    "relay": slow_links.fill_uplink_with_relay_traffic,
    "ca-rotation": slow_links.rotate_ca_on_full_uplink,
    "catch-up": slow_links.catch_up,
    "policy": slow_links.commit_policies,
    "health": health.run,
    "upgrade-under-load": upgrade.run_under_load,
    "mixed-versions": upgrade.run_with_faults,
    "upgrade": upgrade.run,
    "finalize": finalize.run,
    "join-older": upgrade.join_older_cluster,
    "stopped-upgrade": stopped_upgrade.run,
    "no-hairpin": learned_address.without_hairpin,
    "both-families": learned_address.with_both_families,
    "hairpin": learned_address.with_hairpin,
}

# The programs that are needed, and the Debian packages that have them.
TOOLS = {
    "debootstrap": "debootstrap",
    "dnsmasq": "dnsmasq-base",
    "ip": "iproute2",
    "journalctl": "systemd",
    "nft": "nftables",
    "openssl": "openssl",
    "ping": "iputils-ping",
    "sysctl": "procps",
    "systemd-nspawn": "systemd-container",
    "tc": "iproute2",
}


def main() -> int:
    arguments = parse_arguments()
    options = Options(
        arguments.deb,
        arguments.old_deb,
        arguments.older_deb,
        arguments.tailscale,
        arguments.runs,
        arguments.bench,
        arguments.minutes,
        arguments.seed,
    )
    names = [name for name in SCENARIOS if is_chosen(name, arguments.scenarios)] * arguments.repeat
    folder = Path(tempfile.mkdtemp(prefix="hsraft-network-", dir=arguments.work))
    print(f"journals, commands and the clients' logs go to {folder}/logs", flush=True)

    began = time.monotonic()
    subnets = range(arguments.subnet, arguments.subnet + min(arguments.jobs, len(names)))
    all_results = run_jobs(options, names, subnets, folder)
    report = render(all_results)
    print(f"\n{report}\n{(time.monotonic() - began) / 60:.1f} minutes; logs are in {folder}/logs")
    if arguments.report is not None:
        arguments.report.write_text(report)
    return 0 if all(results.passed for results in all_results) else 1


def is_chosen(name: str, wanted: list[str]) -> bool:
    """A scenario's name stands for all its variants, but `all` takes only the first, and not `soak`."""
    scenario = name.partition(":")[0]
    first = next(known for known in SCENARIOS if known.partition(":")[0] == scenario)
    return name in wanted or scenario in wanted or ("all" in wanted and name == first != "soak")


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    seed = os.environ.get("HSRAFT_TEST_SEED") or random.randrange(10**6)
    plain = [*dict.fromkeys(name.partition(":")[0] for name in SCENARIOS), "all"]
    summary = f"{', '.join(plain)}; one variant is NAME:{'|'.join(VARIANTS)}, or as in disk-full:5-leader"
    add("scenarios", nargs="+", choices=sorted({*plain, *SCENARIOS}), metavar="SCENARIO", help=summary)
    add("--deb", type=existing_path, required=True, metavar="FILE", help="the package to test")
    add("--old-deb", type=existing_path, metavar="FILE", help="the package that the upgrade scenarios start from")
    add("--older-deb", type=existing_path, metavar="FILE", help="the package of the release before that one")
    add("--tailscale", type=existing_path, required=True, metavar="DIR", help="has tailscaled and tailscale")
    add("--bench", type=existing_path, metavar="FILE", help="the benchmark program, for emulated clients")
    add("--minutes", type=positive, default=120, metavar="N", help="the length of `soak` (120)")
    add(
        "--seed", type=int, default=seed, metavar="N", help="chooses the faults of `soak` (HSRAFT_TEST_SEED, or random)"
    )
    add("--runs", type=positive, default=10, metavar="N", help="runs of each time that has a goal (10)")
    add("--repeat", type=positive, default=1, metavar="N", help="runs of each whole scenario, on a new cluster (1)")
    add("--jobs", type=positive, default=1, metavar="N", help="scenarios at a time, each in the next subnet (1)")
    add("--subnet", type=positive, default=100, metavar="N", help="addresses are 10.77.N.x (100)")
    add("--work", type=existing_path, default="/var/tmp", metavar="DIR", help="for disks and logs (/var/tmp)")
    add("--report", type=Path, metavar="FILE", help="also write the table there")
    arguments = parser.parse_args()

    for option, value, needing in (
        (
            "--old-deb",
            arguments.old_deb,
            {"upgrade", "upgrade-under-load", "mixed-versions", "finalize", "join-older", "all"},
        ),
        ("--older-deb", arguments.older_deb, {"stopped-upgrade", "all"}),
        ("--bench", arguments.bench, {"soak", "upgrade-under-load", "abuse", *abuse.SCENARIOS, "all"}),
    ):
        if value is None and (chosen := needing & set(arguments.scenarios)):
            parser.error(f"`{min(chosen)}` needs {option}")
    if arguments.subnet + arguments.jobs > 256:
        parser.error("--subnet and --jobs reach beyond 10.77.255")
    for program in ("tailscaled", "tailscale"):
        if not os.access(arguments.tailscale / program, os.X_OK):
            parser.error(f"{arguments.tailscale} has no program {program}")
    if os.geteuid() != 0:
        parser.error("machines and network namespaces need root")
    if missing := sorted({package for tool, package in TOOLS.items() if shutil.which(tool) is None}):
        parser.error(f"programs are missing; run: apt install {' '.join(missing)}")
    return arguments


def existing_path(text: str) -> Path:
    if not Path(text).exists():
        raise argparse.ArgumentTypeError(f"{text} does not exist")
    return Path(text).resolve()


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def run_jobs(options: Options, names: list[str], subnets: range, folder: Path) -> list[Results]:
    """Returns results for each of `names`, also for those that an interrupted or crashed job never finished."""
    pending: Queue[tuple[int, str] | None] = multiprocessing.Queue()
    finished: Queue[tuple[int, Results]] = multiprocessing.Queue()
    for task in [*enumerate(names), *(None for _ in subnets)]:
        pending.put(task)
    jobs = [
        multiprocessing.Process(target=run_job, args=(options, subnet, folder, pending, finished)) for subnet in subnets
    ]
    for job in jobs:
        job.start()

    def stop_jobs(_signal: int, _frame: FrameType | None) -> None:
        for job in jobs:
            job.terminate()

    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, stop_jobs)

    all_results = [Results(name, error="it was not run to its end") for name in names]
    while any(job.is_alive() for job in jobs) or not finished.empty():
        try:
            index, results = finished.get(timeout=0.5)
        except queue.Empty:
            continue
        all_results[index] = results
    return all_results


def run_job(
    options: Options,
    subnet: int,
    folder: Path,
    pending: "Queue[tuple[int, str] | None]",
    finished: "Queue[tuple[int, Results]]",
) -> None:
    """Takes scenarios until none is left, and runs them in a lab of its own."""

    def unwind(_signal: int, _frame: FrameType | None) -> None:
        # A second signal must not interrupt the cleaning up.
        signal.signal(signal.SIGTERM, lambda _signal, _frame: None)
        sys.exit(1)

    # Ctrl-C reaches only the main process, which passes it on.
    os.setsid()
    signal.signal(signal.SIGTERM, unwind)
    with ExitStack() as cleanup:
        lab = Lab(options, subnet, folder / str(subnet), cleanup)
        for index, name in iter(pending.get, None):
            finished.put((index, run_scenario(lab, name, folder / "logs" / f"{index + 1}-{name}")))
            lab.reset()


def run_scenario(lab: Lab, name: str, logs: Path) -> Results:
    logs.mkdir(parents=True)
    results, began = Results(name), time.monotonic()
    results.say("begins")
    with ExitStack() as cleanup:
        cleanup.callback(lab.save_logs, logs)
        try:
            SCENARIOS[name](Context(lab, results, logs, cleanup))
        except (ScenarioError, ApiError) as error:
            results.error = str(error)
        except Exception:
            # The other scenarios are still worth running.
            results.error = traceback.format_exc()
    if results.error is not None:
        results.say(results.error)
    results.say(f"{'passed' if results.passed else 'FAILED'} after {time.monotonic() - began:.0f} s")
    return results


if __name__ == "__main__":
    sys.exit(main())
