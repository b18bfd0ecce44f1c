"""docs/incidents/disaster-recovery.md: each procedure ends with one cluster, and every lost write was announced."""

import re
import shutil
import time
from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from functools import partial

import bucket
import cluster
from machine import CONFIG, DATA, Machine
from probes import Probe, answering
from scenarios.context import Context
from scenarios.slow_links import BUCKET_HOST_NUMBER, configure_backups, verify_backups
from scenarios.tailnet import ACROSS_CLOUDS
from scenarios.without_domain import PORT
from system import ScenarioError, in_parallel, require, wait_until
from writer import Writer

LOCATION = f"s3://{bucket.NAME}/hsraft"
RESTORE = f"hsraft backup restore {LOCATION} --recovery-key-file key.txt"
STOPS_WITHIN_SECS = 60
# A client notices a server that has vanished after two minutes.
CLIENTS_RETURN_SECS = 180
# Longer than two periods of the backup agent, and of the search for a successor.
APART_SECS = 25
# Nobody signs in, so the provider need not exist.
SIGN_IN = """oidc:
  issuer: https://idp.invalid
  client_id: hsraft
  client_secret: unused
  only_start_if_oidc_is_available: false
"""


class Production:
    """Three members with backups in a bucket, and two clients. Remembers what was acknowledged, and what announced."""

    def __init__(self, context: Context, spare_machines: int = 0) -> None:
        self.context, self.network = context, context.lab.network
        context.lab.machines(3 + spare_machines)
        self.members = cluster.form(context.lab, 3)
        self.spares = context.lab.machines(3 + spare_machines)[3:]
        first = self.members[0]
        key = re.findall(r"hsrk1-[\w-]+", "".join(first.transcript))[0]
        for machine in [*self.members, *self.spares]:
            machine.file("/root/key.txt").write_text(key)
        self.first_backup = first.run("hsraft backup save first.hsfull --force")
        first.run(f"hsraft key recovery confirm {key}")
        self.bucket_host = self.network.add_host("bucket", BUCKET_HOST_NUMBER, BUCKET_HOST_NUMBER, context.cleanup)
        self.bucket = bucket.Bucket(self.bucket_host, context.cleanup)
        for member in self.members:
            configure_backups(member, self.bucket.endpoint)
        cluster.settle(context.lab, self.members, ACROSS_CLOUDS)
        self.clients = [context.start_client(number, self.members[number - 1]) for number in (1, 2)]
        for client in self.clients:
            client.log_in(first)
        context.cleanup.enter_context(answering(self.clients[1], PORT))
        self.probe = Probe(self.clients[0], self.clients[1].tailnet_address(), PORT)
        self.probe.expect(self.clients[1])
        self.acknowledged: set[str] = set()
        self.announced = ""

    def create_users(self, member: Machine, prefix: str, count: int) -> None:
        for name in (f"{prefix}-{number:02}" for number in range(count)):
            member.run(f"hsraft users create {name}")
            self.acknowledged.add(name)

    def await_backup(self, member: Machine) -> None:
        applied = member.status()["revision"]

        def obstacle() -> str | None:
            output = member.attempt("hsraft backup verify").stdout
            indexes = re.findall(rf"{member.status()['clusterId']}: valid.* log index (\d+)", output)
            return None if indexes and int(indexes[0]) >= int(applied) else output

        wait_until(f"the backup reaches log index {applied}", obstacle, 90, every_secs=2)

    def separate(self, one_side: Sequence[Machine], peers: Sequence[Machine], from_bucket: bool) -> None:
        """Replaces all earlier cuts."""
        self.network.heal()
        for machine in one_side:
            others = [peer.host for peer in peers] + ([self.bucket_host] if from_bucket else [])
            self.network.cut(machine.host, others)

    def await_stop(self, machines: Sequence[Machine], code: str) -> None:
        began = time.monotonic()

        def obstacle() -> str | None:
            states = {it.name: it.attempt("systemctl is-active hsraft").stdout.strip() for it in machines}
            return None if set(states.values()) == {"failed"} else f"they are {states}"

        wait_until(f"they stop with {code}", obstacle, 3 * STOPS_WITHIN_SECS)
        self.context.results.seconds("until the other side has stopped", time.monotonic() - began, STOPS_WITHIN_SECS)
        for machine in machines:
            report = machine.run(f"cat {DATA}/quarantine.txt")
            require(report, code, "hsraft member data set-aside")
            self.announced += report

    def follow_plan(self, survivor: Machine, expected: str, flags: str = "") -> None:
        """Types the commands that the plan prints, and starts the member."""
        plan = survivor.run(f"systemctl stop hsraft; hsraft cluster recover plan --survivor {DATA}")
        self.context.results.say(plan)
        self.announced += plan
        commands = [line.strip() for line in plan.splitlines() if line.startswith("  hsraft ")]
        require(commands[-1], expected)
        for command in commands:
            survivor.run(command + (" --force" if "set-aside" in command else flags))
        survivor.run("systemctl start hsraft")
        cluster.wait_until_connected([survivor])

    def finish(self, first: Machine) -> None:
        """Joins the other hosts, and checks writes, clients and backups."""
        results, began = self.context.results, time.monotonic()
        self.network.heal()
        for member in (member for member in self.members if member is not first):
            member.run("systemctl stop hsraft; hsraft member data set-aside --force")
            member.run(cluster.new_join_line(first))
        cluster.wait_for_voters([first], 3)
        cluster.wait_until_healthy(self.members)
        lost = self.acknowledged - {user["name"] for user in first.get("/user")["users"]}
        results.count("lost writes that were announced", sum(name in self.announced for name in lost))
        results.count("lost writes that were not announced", sum(name not in self.announced for name in lost), 0)

        # Only a map from this cluster has the newcomer.
        newcomer = self.context.start_client(3, first)
        newcomer.log_in(first)
        for client in self.clients:
            if not client.reaches(newcomer.tailnet_address(), CLIENTS_RETURN_SECS):
                raise ScenarioError(f"{client.name} does not reach a client of the new cluster")
        results.seconds("from the joins until the old clients reach a new one", time.monotonic() - began)
        self.await_backup(first)
        verify_backups(first)

    def require_users(self, member: Machine, prefix: str) -> None:
        require(member.run("hsraft users list"), *(name for name in self.acknowledged if name.startswith(prefix)))


def start_copies(through_bucket: bool, context: Context) -> None:
    """Two members return from disk snapshots, and write more than they have lost before they reach the third."""
    net = Production(context)
    *copies, intact = net.members
    for member in copies:
        member.run(f"rm -rf snapshot; pkill -STOP -x hsraft; cp -a {DATA} snapshot; pkill -CONT -x hsraft")
        cluster.wait_until_healthy(net.members)
    net.create_users(intact, "original", 10)
    net.await_backup(intact)
    in_parallel(Machine.switch_off, copies)
    net.separate(copies, [intact], from_bucket=True)
    for member in copies:
        shutil.rmtree(member.file(DATA))
        member.file("/root/snapshot").rename(member.file(DATA))
    in_parallel(Machine.switch_on, copies)
    cluster.wait_until_connected(copies)
    net.create_users(copies[0], "copy", 25)
    net.separate(copies, [intact] if through_bucket else [], from_bucket=not through_bucket)
    net.await_stop(copies, "HSR-3041")
    context.results.count("restarts of the intact member", _restarts(intact), 0)
    net.follow_plan(intact, "hsraft ")
    net.require_users(intact, "original")
    net.finish(intact)


def keep_longer_log(context: Context) -> None:
    """The survivor has the longer log, and the backup the write that was acknowledged."""
    net = Production(context)
    survivor, *others = net.members
    cluster.make_leader(net.members, survivor)
    net.separate([survivor], others, from_bucket=True)
    with Writer().steadily([survivor] * 40):
        cluster.wait_until_connected(others)
    net.create_users(others[0], "majority", 1)
    net.await_backup(others[0])
    if survivor.status()["lastLog"] <= others[0].status()["lastLog"]:
        raise ScenarioError("the survivor's log is not the longer one")
    in_parallel(Machine.switch_off, others)
    net.network.heal()
    net.follow_plan(survivor, "hsraft backup restore")
    net.require_users(survivor, "majority")
    in_parallel(Machine.switch_on, others)
    net.await_stop(others, "HSR-3042")
    net.finish(survivor)


def replace_running_majority(through_bucket: bool, context: Context) -> None:
    """The survivor was only cut off. The majority goes on until it reaches the new cluster, or the backups."""
    net = Production(context)
    survivor, *majority = net.members
    net.create_users(survivor, "before", 3)
    net.await_backup(survivor)
    net.separate(majority, [survivor], from_bucket=True)
    cluster.wait_until_connected(majority)
    if through_bucket:
        survivor.run("systemctl stop hsraft && hsraft member data set-aside --force")
        survivor.run(f"{RESTORE} --data-dir {DATA} --name {survivor.name} && systemctl start hsraft")
        cluster.wait_until_connected([survivor])
    else:
        net.follow_plan(survivor, "hsraft cluster recover --force-new-cluster")
    net.create_users(survivor, "successor", 3)
    net.await_backup(survivor)
    net.create_users(majority[0], "abandoned", 5)
    net.separate(majority, [survivor] if through_bucket else [], from_bucket=not through_bucket)
    net.await_stop(majority, "HSR-3042")
    again = survivor.run(f"rm -rf again; {RESTORE} --data-dir again --name again --rehearsal")
    require(again, f"restored from {LOCATION}/{survivor.status()['clusterId']}")
    net.finish(survivor)


def rehearse(context: Context) -> None:
    net = Production(context, spare_machines=1)
    first, spare, results = net.members[0], net.spares[0], context.results
    if "recovery key" in net.first_backup:
        raise ScenarioError(f"the first backup has no recovery key: {net.first_backup}")
    first.run("hsraft backup verify first.hsfull --restore-dry-run --recovery-key-file key.txt")
    require(spare.run(f"{cluster.INIT} --advertise {spare.host.address}"), "a control server already answers")
    spare.run(f"systemctl stop hsraft && hsraft member data set-aside --force && rm {CONFIG}")
    net.create_users(first, "before", 3)
    net.await_backup(first)

    environment = f"AWS_ENDPOINT_URL={net.bucket.endpoint} AWS_ALLOW_HTTP=true"
    restore = f"AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=test {environment} {RESTORE} --data-dir {DATA} --name hs4"
    require(spare.attempt(restore).stdout, "HSR-4063", "--rehearsal")
    objects, processes = net.bucket.objects.copy(), [member.member_process_id() for member in net.members]
    spare.run(f"{restore} --rehearsal && {cluster.INIT} --advertise {spare.host.address}")
    configure_backups(spare, net.bucket.endpoint)
    cluster.wait_until_connected([spare])
    require(spare.attempt("hsraft status").stdout, "this cluster is a rehearsal")
    net.require_users(spare, "before")
    spare.run("hsraft users create rehearsed && hsraft nodes delete --identifier c2 --force")
    results.seconds("longest gap in traffic", net.probe.longest_gap(3 * APART_SECS), 2)

    now, own = net.bucket.objects.copy(), f"hsraft/{first.status()['clusterId']}/"
    # Production itself appends to its log, and rewrites the file that says where the log ends.
    foreign = [name for name in now.keys() - objects.keys() if not name.startswith(own) or name.endswith("superseded")]
    changed = [name for name, content in objects.items() if now.get(name) != content and not name.endswith("/head")]
    results.count("objects that were added to the backups or changed", len(foreign + changed), 0)
    restarted = sum(member.member_process_id() != id for member, id in zip(net.members, processes, strict=True))
    results.count("members that have restarted", restarted, 0)
    results.count("users of the rehearsal in production", first.run("hsraft users list").count("rehearsed"), 0)
    cluster.wait_until_healthy(net.members)
    verify_backups(first)


def keep_revocations(context: Context) -> None:
    net = Production(context, spare_machines=1)
    first, relay = net.members[0], net.spares[0]
    relay.run(first.run(f"hsraft cluster relays create {relay.name}"))
    context.cleanup.callback(relay.attempt, "systemctl disable --now hsraft-relay; rm -rf /var/lib/hsraft-relay/*")
    stolen = context.start_client(4, first)
    stolen.log_in(first)
    if not stolen.reaches(net.probe.address, 30):
        raise ScenarioError("the client that is deleted later has no access")
    for member in net.members:
        member.file(CONFIG).write_text(f"{member.file(CONFIG).read_text()}\n{SIGN_IN}")
        member.run("hsraft configtest && hsraft member restart")
    first.run("hsraft users create eve && hsraft users set-role eve admin")
    first.run("hsraft settings set oidc.console.admin '[eve@example.com]'")
    time.sleep(2)
    moment = datetime.now(UTC).isoformat()
    time.sleep(2)
    first.run(
        f"hsraft cluster relays delete {relay.name} --force && hsraft nodes delete --identifier {stolen.name} --force"
    )
    first.run("hsraft users set-role eve member && hsraft settings set oidc.console.admin '[ann@example.com]'")
    net.create_users(first, "later", 2)
    dropped = context.start_client(5, first)
    dropped.log_in(first)
    address = dropped.tailnet_address()
    net.await_backup(first)

    in_parallel(lambda member: member.run("systemctl stop hsraft && hsraft member data set-aside --force"), net.members)
    flags = f"--at {moment} --data-dir {DATA} --name {first.name} --keep-revocations all"
    net.announced = first.run(f"{RESTORE} {flags} && systemctl start hsraft")
    context.results.say(net.announced)
    require(net.announced, f"relay host {relay.name} was deleted", "oidc.console.admin", dropped.name)
    net.finish(first)
    users = {user["name"]: user for user in first.get("/user")["users"]}
    nodes = {node["givenName"]: node for node in first.get("/node")["nodes"]}
    returned = [
        bool(first.get("/cluster/relay-hosts")["relayHosts"]),
        users["eve"].get("role") == "admin",
        "eve@" in first.run("hsraft settings get oidc.console.admin"),
        stolen.name in nodes or stolen.reaches(net.probe.address, 10),
    ]
    context.results.count("revocations that were undone", sum(returned), 0)
    context.results.count("new nodes with a dropped address", nodes["c3"]["ipAddresses"].count(address), 0)


def undo_small_mistakes(context: Context) -> None:
    """docs/tailnet/nodes.md: a deleted or expired node returns without a login, also if it has restarted meanwhile."""
    net = Production(context)
    member, client = net.members[2], net.clients[1]
    mistakes = {"deleted": ("delete --force", "undelete"), "expired": ("expire --force", "expire --disable")}
    for state, (mistake, remedy) in mistakes.items():
        for restarts in (False, True):
            member.run(f"hsraft nodes {mistake} --identifier {client.name}")
            wait_until("traffic ends", lambda: "it flows" if net.probe.ask() else None, 30)
            time.sleep(5)
            if restarts:
                client.restart()
                time.sleep(10)
            began = time.monotonic()
            member.run(f"hsraft nodes {remedy} --identifier {client.name}")
            returned = net.probe.first_answer(client, 90) - began
            context.results.seconds(f"until the {state}{' and restarted' * restarts} node answers", returned, 60)


def _restarts(member: Machine) -> int:
    return int(member.run("systemctl show --property=NRestarts --value hsraft"))


SCENARIOS: dict[str, Callable[[Context], None]] = {
    "recovery:copies": partial(start_copies, False),
    "recovery:copies-backups": partial(start_copies, True),
    "recovery:longer-log": keep_longer_log,
    "recovery:majority": partial(replace_running_majority, False),
    "recovery:majority-backups": partial(replace_running_majority, True),
    "recovery:rehearsal": rehearse,
    "recovery:revocations": keep_revocations,
    "recovery:undelete": undo_small_mistakes,
}
