"""One stranger, node or policy takes what it can from three members with 512 MiB each."""

import json
import random
import re
import subprocess
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial
from itertools import count
from pathlib import Path

import large_policies
from admin_api import ApiError
from client import Client, new_login_line
from machine import Machine
from network import SERVER_NAME, Links
from scenarios.context import Context
from scenarios.tailnet import Tailnet, Variant
from system import ScenarioError, cpu_secs, end, require, start, wait_until

ABUSE_SECS = 300
GENERATED_CPU_SECS = 30 * 60
HOST_NUMBER = 60
ROUTE = "11.0.0.0/8"
MIB = 1 << 20
LIMIT_MIB = 512
ACROSS_CLOUDS = Variant(Links(round_trip_ms=70), victim_leads=True)


class Target:
    """The cluster, two honest clients, and the host that misbehaves."""

    def __init__(self, context: Context, variant: Variant = ACROSS_CLOUDS) -> None:
        self.context = context
        self.results = context.results
        self.tailnet = Tailnet(context, variant)
        self.members = self.tailnet.members
        self.process_ids = [member.member_process_id() for member in self.members]
        for member, process_id in zip(self.members, self.process_ids, strict=True):
            _limit_memory(context, member, process_id)
        self.watcher = self.tailnet.add_client(1, self.members[1])
        self.revoked = self.tailnet.add_client(2, self.members[2])
        self.revoked_id = self.tailnet.node(self.revoked)["id"]
        self.host = context.lab.network.add_host("stranger", HOST_NUMBER, HOST_NUMBER, context.cleanup)
        self._log = context.logs / "stranger.log"

    def start(self, kind: str) -> subprocess.Popen[bytes]:
        lab = self.context.lab
        assert lab.options.bench is not None, "run.py requires --bench for this scenario"
        key = self.members[0].run("hsraft preauthkeys create --user alice --reusable 2>/dev/null").strip()
        process = start(
            *("ip", "netns", "exec", self.host.namespace, "prlimit", "--nofile=4096", lab.options.bench, "abuse", kind),
            *(f"--name={SERVER_NAME}", f"--authority={lab.authority}", f"--key={key}", f"--seed={lab.options.seed}"),
            *(f"--members={member.host.address}" for member in self.members),
            log=self._log,
        )
        self.context.cleanup.callback(end, process)
        return process

    def count_attempts(self, process: subprocess.Popen[bytes]) -> None:
        lines = self._log.read_text().splitlines()
        if process.poll() is not None:
            raise ScenarioError(f"the stranger has ended: {lines[-5:]}")
        for name, value in json.loads(lines[-1]).items():
            self.results.count(f"{name} of the stranger", value)

    def memory_mib(self, field: str) -> float:
        """Of the member that has the most."""
        if [member.member_process_id() for member in self.members] != self.process_ids:
            raise ScenarioError("a member has ended")
        return max(_memory_mib(process_id, field) for process_id in self.process_ids)

    def set_policy(self, policy: large_policies.Policy, at: int = 0) -> None:
        with closing(self.members[at % len(self.members)].connect()) as connection:
            connection.call("PUT", "/policy", {"policy": json.dumps(policy, separators=(",", ":"))})

    def peer_names(self) -> list[str]:
        return [peer["DNSName"].split(".")[0] for peer in (self.watcher.status()["Peer"] or {}).values()]

    def make_router(self, client: Client) -> None:
        """For the prefixes of the large policies."""
        client.tailscale("set", f"--advertise-routes={ROUTE}")
        self.tailnet.write("POST", f"/node/{self.tailnet.node(client)['id']}/approve_routes", {"routes": [ROUTE]})

    def await_map(self, name: str) -> None:
        """Renames a node, which its peer sees only with a map that it has decoded."""
        self.tailnet.write("POST", f"/node/{self.revoked_id}/rename/{self.revoked.name}-{name}")
        wait_until(f"{name} arrives", lambda: None if f"-{name}'" in str(self.peer_names()) else "it has not", 120)

    def endure(self, step: Callable[[], object], source: str | None) -> None:
        """Repeats the step for five minutes. Meanwhile honest clients log in, and at the end one is revoked."""
        began, log_bytes = time.monotonic(), self.members[0].metric("hsraft_raft_applied_bytes_total")

        def continue_until(secs: float) -> None:
            while time.monotonic() - began < secs:
                step()

        continue_until(ABUSE_SECS / 10)
        person = self.tailnet.start_client(3, self.members[0])
        printed = person.attempt_login(f"tailscale up --login-server=https://{SERVER_NAME}", within_secs=10).stdout
        if (login := re.search(r"/register/(\S+)", printed)) is None:
            raise ScenarioError(f"a person gets no login URL: {printed}")
        continue_until(ABUSE_SECS)

        self.members[1].run(f"hsraft auth register --user alice --auth-id {login[1]}")
        for client in (person, self.tailnet.add_client(4, self.members[0])):
            _await_traffic(client, self.watcher)
        revoked_at = time.monotonic()
        self.tailnet.write("DELETE", f"/node/{self.revoked_id}")
        wait_until("it is revoked", lambda: "no" if f"'{self.revoked.name}" in str(self.peer_names()) else None, 60)
        self.results.seconds("a revocation reaches a peer", time.monotonic() - revoked_at, goal=5)
        grown = self.members[0].metric("hsraft_raft_applied_bytes_total") - log_bytes
        self.results.rate("growth of the log", grown / 1e6, "MB", goal=5)
        self.results.rate("peak memory of a member", self.memory_mib("VmHWM"), "MiB", goal=384)
        if source is not None:
            status = self.members[2].attempt("hsraft status").stdout
            self.results.say(status)
            require(" ".join(status.split()), source)


def _memory_mib(process_id: int, field: str) -> float:
    return int(Path(f"/proc/{process_id}/status").read_text().partition(f"{field}:")[2].split()[0]) / 1024


def _limit_memory(context: Context, member: Machine, process_id: int) -> None:
    groups = dict(line.split(":", 2)[1:] for line in Path("/proc/self/cgroup").read_text().splitlines())
    if "memory" not in groups:
        member.run(f"systemctl set-property --runtime hsraft MemoryMax={LIMIT_MIB}M MemorySwapMax=0")
        return
    # With cgroup v1, the systemd in a machine has no memory controller.
    parent = Path(f"/sys/fs/cgroup/memory{groups['memory']}")
    group = parent / f"hsraft-{process_id}"
    group.mkdir()
    # What the process already has stays charged to its old group.
    (group / "memory.limit_in_bytes").write_text(str(int((LIMIT_MIB - _memory_mib(process_id, "VmRSS")) * MIB)))
    (group / "memory.swappiness").write_text("0")
    (group / "cgroup.procs").write_text(str(process_id))

    def remove() -> None:
        for left in (group / "cgroup.procs").read_text().split():
            (parent / "cgroup.procs").write_text(left)
        group.rmdir()

    context.cleanup.callback(remove)


def _await_traffic(source: Client, destination: Client) -> None:
    if not source.reaches(destination.tailnet_address(), 60):
        raise ScenarioError(f"{source.name} does not reach {destination.name}")


def stranger(kind: str, context: Context) -> None:
    target = Target(context)
    process = target.start(kind)
    source = "(odd) exceeds" if kind == "odd-key" else f"address {target.host.address} exceeds"
    target.endure(partial(time.sleep, 1), source)
    target.count_attempts(process)


def suspended_client(context: Context) -> None:
    target = Target(context)
    member, names = target.members[0], count()
    member.run("hsraft users create bob")
    client = target.tailnet.start_client(5, member)
    client.attempt_login(new_login_line(member, "--user bob"))
    member.run("hsraft users suspend bob --force")

    def rename() -> None:
        client.resolve_to(random.sample(target.members, len(target.members)))
        client.tailscale("set", f"--hostname=renamed-{next(names)}")
        time.sleep(0.1)

    target.endure(rename, f"({client.name}) exceeds")
    target.results.count("its audit entries", member.run("hsraft cluster audit export").count("renamed-"), goal=0)
    member.run("hsraft users restore bob")
    wait_until("its new name arrives", lambda: None if "renamed-" in str(target.peer_names()) else "it has not", 10)


def policies(context: Context) -> None:
    target = Target(context)
    before, turns, slowest = target.memory_mib("VmRSS"), count(), [0.0]
    for side in ("src", "dst"):
        target.set_policy(large_policies.country(side))
        target.await_map(side)
    target.results.rate("memory for 9,000 prefixes in 1,500 grants", target.memory_mib("VmHWM") - before, "MiB", 50)

    def set_too_large() -> None:
        began = time.monotonic()
        try:
            target.set_policy(large_policies.too_large(), next(turns))
        except ApiError as error:
            require(str(error), "grants[")
        else:
            raise ScenarioError("a policy beyond the budget is accepted")
        slowest.append(time.monotonic() - began)

    target.endure(set_too_large, None)
    target.results.seconds("the slowest refusal", max(slowest), goal=2)

    target.make_router(target.watcher)

    def router_is_told() -> str | None:
        status, health = target.members[0].attempt("hsraft status").stdout, str(target.watcher.status()["Health"])
        return None if f"({target.watcher.name}) exceed" in status and "left out" in health else status + health

    wait_until("the router's map is limited", router_is_told, 120, every_secs=2)
    target.results.rate("peak memory with a router for the set", target.memory_mib("VmHWM"), "MiB", goal=384)


def crowd(context: Context) -> None:
    target = Target(context)
    began = time.monotonic()
    if target.start("crowd").wait(600) != 0:
        raise ScenarioError("not all nodes have registered; see stranger.log")
    target.results.seconds("1,000 nodes register from one address", time.monotonic() - began, goal=120)
    target.results.rate("peak memory of a member", target.memory_mib("VmHWM"), "MiB", goal=384)


def generated(context: Context) -> None:
    target = Target(context, Variant(Links(), victim_leads=True))
    target.results.say(f"seed {context.lab.options.seed}")
    rng, process = random.Random(context.lab.options.seed), target.start("generated-reports")
    outcomes = {"accepted": 0, "refused": 0}

    measured = [*target.process_ids, process.pid]
    target.make_router(target.watcher)

    def used_secs() -> float:
        return cpu_secs(measured) + time.process_time()

    for turn in count():
        if used_secs() > GENERATED_CPU_SECS:
            break
        try:
            target.set_policy(large_policies.generate(rng), turn)
        except ApiError as error:
            require(str(error), "400")
            outcomes["refused"] += 1
            continue
        outcomes["accepted"] += 1
        target.await_map(f"turn-{turn}")
        if outcomes["accepted"] % 100 == 0:
            target.results.say(f"{outcomes}, {used_secs():.0f} CPU seconds, {target.memory_mib('VmHWM'):.0f} MiB")
    for outcome, number in outcomes.items():
        target.results.count(f"policies {outcome}", number)
    target.count_attempts(process)
    logs = "".join((context.logs / f"{client.name}.log").read_text() for client in (target.watcher, target.revoked))
    target.results.count("maps that a client cannot decode", len(re.findall("unmarshal|decode error", logs)), goal=0)
    target.results.rate("peak memory of a member", target.memory_mib("VmHWM"), "MiB", goal=LIMIT_MIB)


SCENARIOS: dict[str, Callable[[Context], None]] = {
    **{f"abuse:{kind}": partial(stranger, kind) for kind in ("bodies", "wrong-keys", "logins", "odd-key")},
    "abuse:suspended": suspended_client,
    "abuse:policies": policies,
    "abuse:crowd": crowd,
    "abuse:generated": generated,
}
