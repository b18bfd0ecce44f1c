"""Forms a cluster with the README's commands, and waits for its states."""

import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from admin_api import ApiError
from lab import Lab
from machine import Machine, printed_line
from network import SERVER_NAME, Links
from system import ScenarioError, wait_until

# The cluster's timing follows a change of the network within this time.
ADAPTATION_SECS = 15
RECOVERY_SECS = 60
INIT = f"hsraft init https://{SERVER_NAME} --cert fullchain.pem --key privkey.pem"


def init(machine: Machine) -> str:
    """Returns the printed line for the next two machines."""
    return printed_line(machine.run(f"{INIT} --advertise {machine.host.address}"), "hsraft join")


def new_join_line(member: Machine) -> str:
    return printed_line(member.run_in_terminal("hsraft member token create"), "hsraft join")


def form(lab: Lab, size: int, package: Path | None = None) -> list[Machine]:
    """A healthy cluster on a LAN."""
    members = lab.machines(size, package)
    lab.network.publish(member.host for member in members)
    init(members[0])
    for member in members[1:]:
        member.run(f"{new_join_line(members[0])} --advertise {member.host.address}")
    wait_for_voters(members, size)
    wait_until_healthy(members)
    return members


def shape(lab: Lab, members: Sequence[Machine], links: Links) -> None:
    """Changes the network, and confirms the distance between the first and the last member."""
    lab.network.shape(links)
    measured_ms = lab.network.measure_round_trip_ms(members[0].host, members[-1].host)
    if not links.round_trip_ms <= measured_ms <= links.round_trip_ms + 10:
        raise ScenarioError(f"the round trip is {measured_ms} ms instead of {links.round_trip_ms} ms")


def settle(lab: Lab, members: Sequence[Machine], links: Links) -> None:
    """Changes the network, and lets the cluster adapt to it."""
    shape(lab, members, links)
    time.sleep(ADAPTATION_SECS)
    wait_until_healthy(members)


def wait_for_voters(members: Sequence[Machine], count: int) -> None:
    def obstacle() -> str | None:
        roles = {member["name"]: member["role"] for member in members[0].status()["members"]}
        return None if list(roles.values()).count("voter") == count else f"the roles are {roles}"

    wait_until(f"{count} members vote", obstacle, RECOVERY_SECS)


def verdict_of(status: Any) -> str:
    """A member that a scenario kills again and again counts as healthy once it is back."""
    codes = {finding.get("code") for finding in status.get("findings", [])}
    return "healthy" if codes == {"member_crashing"} else str(status["verdict"])


def wait_until_healthy(members: Sequence[Machine]) -> Machine:
    """Waits until all of them say "healthy" and follow one leader, and returns it."""
    return _wait_for_leader(members, ("healthy",))


def wait_until_connected(members: Sequence[Machine]) -> Machine:
    """Like `wait_until_healthy`, for the rest of a cluster that has a member down."""
    return _wait_for_leader(members, ("healthy", "degraded"))


def make_leader(members: Sequence[Machine], member: Machine) -> None:
    if wait_until_healthy(members) is not member:
        member.run(f"hsraft member transfer-leader --to {member.name}")
        if (leader := wait_until_healthy(members)) is not member:
            raise ScenarioError(f"{leader.name} leads after the transfer to {member.name}")


def _wait_for_leader(members: Sequence[Machine], verdicts: tuple[str, ...]) -> Machine:
    by_name = {member.name: member for member in members}
    leaders: dict[str, str] = {}

    def obstacle() -> str | None:
        for member in members:
            try:
                status = member.status()
            except ApiError as error:
                return f"{member.name} does not answer: {error}"
            if verdict_of(status) not in verdicts:
                return f"{member.name} says {status['verdict']}: {status['reasons']}"
            for other in status["members"]:
                if other["name"] in by_name and other["state"] not in ("leader", "follower"):
                    return f"{member.name} says that {other['name']} is {other['state']}"
            leaders[member.name] = status["leader"]
        named = set(leaders.values())
        return None if len(named) == 1 and named <= by_name.keys() else f"they follow {leaders}"

    wait_until(f"the cluster is {' or '.join(verdicts)}", obstacle, RECOVERY_SECS)
    return by_name[leaders[members[0].name]]
