"""`hsraft join --advertise` with an address that the others cannot reach."""

import json
import math
import re
import time

import cluster
from machine import CONFIG, DATA, Machine
from network import Links
from scenarios.context import Context

REFUSAL_SECS = 30
# Exit codes of `timeout`.
TIMED_OUT = (124, 137)


def run(context: Context) -> None:
    members = context.lab.machines(3)
    first, joiner, third = members
    network = context.lab.network
    cluster.shape(context.lab, members, Links(round_trip_ms=70, uplink_mbit=10))
    network.publish(member.host for member in members)
    line = cluster.init(first)

    # The usual mistake behind NAT, and a typing error. Neither address answers at all.
    addresses = [joiner.host.private_address, network.unused_address]
    for number in range(context.lab.options.runs):
        if not _is_refused_cleanly(context, first, joiner, line, addresses[number % len(addresses)]):
            return

    # The token is good for two machines, so both of its uses must be left.
    for member in (joiner, third):
        member.run(f"{line} --advertise {member.host.address}")
    cluster.wait_for_voters(members, 3)
    cluster.wait_until_healthy(members)
    context.results.say("the corrected command works")


def _is_refused_cleanly(context: Context, first: Machine, joiner: Machine, line: str, address: str) -> bool:
    began = time.monotonic()
    result = joiner.attempt(f"{line} --advertise {address}", within_secs=2 * REFUSAL_SECS)
    took = time.monotonic() - began
    is_refused = result.returncode not in (0, *TIMED_OUT)
    context.results.seconds("until the join is refused", took if is_refused else math.inf, goal=REFUSAL_SECS)

    named = re.findall(r"\d+\.\d+\.\d+\.\d+", result.stdout)
    tokens = json.loads(first.run("hsraft member token list -o json"))
    expectations = {
        "the message names the address that was tried": address in named,
        "the message names the address that was seen": joiner.host.address in named,
        "the token is unused": [(token["state"], token["used"]) for token in tokens] == [("valid", 0)],
        "the cluster has one member": len(first.status()["members"]) == 1,
        "there is no configuration file": not joiner.file(CONFIG).exists(),
        "the data folder is empty": not any(joiner.file(DATA).glob("*")),
        "the service does not run": joiner.attempt("systemctl is-active hsraft").stdout.strip() == "inactive",
    }
    unmet = [expectation for expectation, is_met in expectations.items() if not is_met]
    if unmet:
        context.results.say(f"not true: {'; '.join(unmet)}. The join printed:\n{result.stdout}")
    context.results.count("faults in the message, and things left behind", len(unmet), goal=0)
    return is_refused and not unmet
