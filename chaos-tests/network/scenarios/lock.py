"""Every `tailscale lock` command, with clients at different members; the same while leaders die; and restores."""

import re
import secrets
import shlex
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import UTC, datetime
from typing import Any

import cluster
from client import Client, new_login_line
from machine import DATA, Machine, printed_line
from scenarios.context import Context
from scenarios.tailnet import VARIANTS, Tailnet
from system import ScenarioError, in_parallel, require, wait_until

SIGNED_GOAL_SECS = 2
BACKUPS = "/backup/hsraft"
SPARE_KEYS = [f"tlpub:{digit * 64}" for digit in "12"]


class LockedTailnet:
    """c1, c2 and c3 become signing nodes."""

    def __init__(self, context: Context, kills: bool = False) -> None:
        self.tailnet = Tailnet(context, VARIANTS["70ms-leader"])
        self.members, self.results, self.kills = self.tailnet.members, context.results, kills
        self.member = self.members[1]
        self.clients = [self.tailnet.add_client(number, at) for number, at in enumerate(self.members, start=1)]
        self.results.say(f"clients: {[client.tailscale('version').split()[0] for client in self.clients]}")
        self.secret = ""

    def status(self) -> Any:
        return self.member.get("/cluster/lock")

    def lock(self, client: Client, *arguments: str) -> str:
        """Runs a command, if wanted with the leader killed after its first request, and awaits all clients."""
        output = self._interrupted(client, *arguments) if self.kills else client.tailscale("lock", *arguments)
        self.await_one_head()
        return output

    def _interrupted(self, client: Client, *arguments: str) -> str:
        leader = cluster.wait_until_healthy(self.members)
        others = [member for member in self.members if member is not leader]
        answered = self._answered_requests()
        with ThreadPoolExecutor() as pool, ExitStack() as dead:
            command = pool.submit(client.attempt, "lock", *arguments)
            wait_until(
                "a request is answered",
                lambda: None if command.done() or self._answered_requests() > answered else "none",
                60,
                every_secs=0.005,
            )
            with client.frozen():
                dead.enter_context(leader.member_killed())
                successor = cluster.wait_until_connected(others)
                if arguments[0] == "init" and successor.get("/cluster/lock")["enabled"]:
                    raise ScenarioError("the leader was killed only after both requests of init")
            result = command.result()
            self.results.count("commands that had to be repeated", int(result.returncode != 0))
            if result.returncode != 0:
                self.results.say(f"{arguments[0]}: {result.stdout}")
            output = client.tailscale("lock", *arguments) if result.returncode else result.stdout
        cluster.wait_until_healthy(self.members)
        return output

    def _answered_requests(self) -> float:
        name = 'hsraft_machine_requests_total{path="lock",status="200"}'
        return sum(in_parallel(lambda member: member.metric(name), self.members))

    def await_one_head(self) -> None:
        def obstacle() -> str | None:
            heads = [self.status()["head"], *map(_head, self.clients)]
            return None if len(set(heads)) == 1 else f"the cluster and the clients have {heads}"

        wait_until("all have one head", obstacle, 60)

    def init(self, own_secret: bool = False) -> None:
        own = secrets.token_hex(32)
        value = self.clients[0].tailscale("lock", "disablement-kdf", own).strip()
        output = self.lock(self.clients[0], *self.init_arguments(), value)
        self.secret = f"disablement-secret:{own}" if own_secret else printed_line(output, "disablement-secret:")
        self.await_traffic()

    def init_arguments(self) -> list[str]:
        return ["init", "--confirm", "--gen-disablements=2", *map(_key, self.clients[:3])]

    def add_client(self, number: int) -> Client:
        client = self.tailnet.add_client(number, self.members[number % 3])
        self.clients.append(client)
        self.await_one_head()
        return client

    def sign_all(self) -> None:
        for node in self.status()["nodes"]:
            if node["problem"] == "lockedOut":
                self.lock(self.clients[0], *shlex.split(node["command"])[2:])
        self.await_traffic()

    def await_traffic(self) -> None:
        for client in self.clients[1:]:
            _await_ping(client, self.clients[0])

    def expect_isolated(self, client: Client) -> None:
        others = [other for other in self.clients if other is not client]
        pairs = [pair for other in others for pair in ((client, other), (other, client))]
        if any(in_parallel(lambda pair: pair[0].reaches(pair[1].tailnet_address(), 2), pairs)):
            raise ScenarioError(f"{client.name} has traffic")


def _key(client: Client) -> str:
    return printed_line(client.tailscale("lock", "status"), "This node's tailnet-lock key").split()[-1]


def _head(client: Client) -> str:
    return "".join(re.findall(r"update (\w{52})", client.attempt("lock", "log", "--limit=1").stdout))


def _await_ping(source: Client, target: Client) -> None:
    address = target.tailnet_address()
    wait_until(f"{source.name} reaches {target.name}", lambda: None if source.reaches(address, 1) else "no answer", 60)


def run(context: Context) -> None:
    _commands(LockedTailnet(context))


def run_with_kills(context: Context) -> None:
    _commands(LockedTailnet(context, kills=True))


def _commands(net: LockedTailnet) -> None:
    first, init = net.clients[0], net.init_arguments()
    require(first.attempt("lock", *init).stdout, "hsraft nodes lock allow")
    net.member.run("hsraft nodes lock allow")
    require(first.attempt("lock", *init).stdout, "owner or admin")
    net.member.run("hsraft users set-role alice admin")
    require(first.attempt("lock", "init", "--gen-disablement-for-support", *init[1:]).stdout, "again without")
    net.init()
    _new_node(net)
    _renewals(net)
    _auth_key(net)
    _trusted_keys(net)
    _revocation(net)
    _disable(net)
    _reset(net)


def _new_node(net: LockedTailnet) -> None:
    new = net.add_client(4)
    command = printed_line(new.tailscale("lock", "status"), "tailscale lock sign")
    for question in ("nodes lock status", "status", "nodes list", "nodes diagnose c4 c1:22"):
        require(net.member.attempt(f"hsraft {question}").stdout, command)
    net.results.say("\n" + net.member.run("hsraft nodes lock status"))
    net.expect_isolated(new)
    # WireGuard repeats a handshake only after five seconds, so the new node would still wait for its last attempt.
    time.sleep(5)
    address = new.tailnet_address()
    net.clients[1].tailscale(*shlex.split(command)[1:])
    began = time.monotonic()
    net.clients[2].run("sh", "-c", f"timeout 30 sh -c 'until ping -qc1 -i0.05 -w1 {address}; do :; done'")
    new.run("ping", "-qc1", "-i0.05", "-w30", net.clients[2].tailnet_address())
    net.results.seconds("signed, until traffic in both directions", time.monotonic() - began, SIGNED_GOAL_SECS)
    net.await_traffic()


def _renewals(net: LockedTailnet) -> None:
    client, line = net.clients[3], new_login_line(net.member, "--user alice")
    client.attempt_login(line, "--force-reauth").check_returncode()
    _await_ping(client, net.clients[0])

    # It learns of the expiry only from the answer to its registration.
    client.kill()
    net.member.run("hsraft nodes expire --identifier c4")
    client.restart()
    wait_until("c4 asks for a login", lambda: None if client.status()["AuthURL"] else "it does not", 60)
    net.member.run(f"hsraft auth register --user alice --auth-id {client.status()['AuthURL'].rpartition('/')[2]}")
    _await_ping(client, net.clients[0])
    if client.tailscale("lock", "status").count("SigKind: rotation") < 2:
        raise ScenarioError("c4 has not renewed its signature twice")


def _auth_key(net: LockedTailnet) -> None:
    line = new_login_line(net.member, "--user alice --ephemeral")
    key = re.findall(r"hskey-auth-\S+", line)[0]
    signed = net.lock(net.clients[2], "sign", key.replace("hskey-", "tskey-", 1)).strip()
    job = net.tailnet.start_client(5, net.members[0])
    job.attempt_login(line.replace(key, signed)).check_returncode()
    _await_ping(job, net.clients[1])
    job.tailscale("logout")
    net.lock(net.clients[2], "remove", next(key["key"] for key in net.status()["keys"] if key["authKey"]))
    require(job.attempt_login(line.replace(key, signed)).stdout, "not trusted")
    job.kill()


def _trusted_keys(net: LockedTailnet) -> None:
    first, second, _, absent = net.clients
    net.clients.pop().kill()
    pairs = list(zip((first, second), SPARE_KEYS, strict=True))
    results = in_parallel(lambda pair: pair[0].attempt("lock", "add", pair[1]), pairs)
    net.await_one_head()
    net.results.count("simultaneous updates that were refused", sum(it.returncode != 0 for it in results), 1)
    for (client, key), result in zip(pairs, results, strict=True):
        if result.returncode != 0:
            require(result.stdout, "run the command again")
            net.lock(client, "add", key)
    require(first.tailscale("lock", "status"), *SPARE_KEYS)
    require(net.member.attempt("echo n | hsraft nodes delete --identifier c2").stdout, "is a signing node")
    # c2 has signed c4.
    net.lock(first, "remove", _key(second), *SPARE_KEYS)
    net.lock(first, "add", _key(second))
    absent.restart()
    net.clients.append(absent)
    net.await_one_head()
    net.await_traffic()


def _revocation(net: LockedTailnet) -> None:
    first, second, stolen, other = net.clients
    net.lock(stolen, "sign", other.status()["Self"]["PublicKey"], _key(other))
    cosign = net.lock(first, "revoke-keys", _key(stolen)).split()[-1]
    net.lock(second, "revoke-keys", "--finish", net.lock(second, "revoke-keys", "--cosign", cosign).split()[-1])
    require(other.tailscale("lock", "status"), "LOCKED OUT")
    # A client shows the new head at once, but filters its peers only after one more request.
    key = other.status()["Self"]["PublicKey"]
    wait_until("all drop c4", lambda: next((it.name for it in net.clients if key in it.status()["Peer"]), None), 10)
    net.expect_isolated(other)
    net.sign_all()


def _disable(net: LockedTailnet) -> None:
    absent = net.clients.pop()
    absent.kill()
    require(net.member.attempt("hsraft migrate export --db out.sqlite </dev/null").stdout, "would lose all peers")
    net.lock(net.clients[1], "disable", net.secret)
    require(net.clients[2].tailscale("lock", "status"), "NOT enabled")
    net.await_traffic()
    net.init()
    absent.restart()
    net.clients.append(absent)
    net.await_one_head()
    net.await_traffic()


def _reset(net: LockedTailnet) -> None:
    *prepared, left_out = net.clients
    for client in prepared:
        _disable_locally(client)
    if net.kills:
        leader = cluster.wait_until_healthy(net.members)
        with leader.member_killed():
            cluster.wait_until_connected([member for member in net.members if member is not leader])
        cluster.wait_until_healthy(net.members)
    net.member.run("hsraft nodes lock reset --force")
    net.clients = prepared
    net.add_client(6)
    net.await_traffic()
    # It keeps the peers that it has verified until its next full map.
    left_out.restart()
    wait_until("c4 has lost its peers", lambda: "it has not" if left_out.status()["Peer"] else None, 60)
    net.expect_isolated(left_out)

    _disable_locally(left_out)
    net.clients.append(left_out)
    net.await_one_head()
    net.await_traffic()


def _disable_locally(client: Client) -> None:
    """A full map that arrives before the restart makes the client forget the command."""

    def obstacle() -> str | None:
        client.tailscale("lock", "local-disable")
        client.stop()
        client.restart()
        return _head(client) or None

    wait_until(f"{client.name} has disabled its lock", obstacle, 60)


def restore(context: Context) -> None:
    net = LockedTailnet(context)
    member, first = net.member, net.clients[0]
    member.run(f"install -d -o hsraft -g hsraft {BACKUPS}")
    member.configure("cluster", f"  backup_dir: {BACKUPS}\n")
    member.run("hsraft users set-role alice admin && systemctl restart hsraft")
    cluster.make_leader(net.members, member)
    before_init = _await_backup(member)
    member.run("hsraft nodes lock allow")
    net.init(own_secret=True)
    before_updates = _await_backup(member)
    net.lock(net.clients[1], "remove", _key(first))
    net.clients.reverse()
    _await_backup(member)
    head = net.status()["head"]
    member.run(f"cp {DATA}/sealing.key . && cp -r {BACKUPS} backups")
    context.cleanup.callback(member.run, "rm -rf backups sealing.key")

    require(_restore(net, before_updates), "brings those changes back", "signatures of 3 nodes")
    wait_until("the updates are back", lambda: None if net.status()["head"] == head else "no", 120)
    net.sign_all()

    require(_restore(net, before_init), "lose all peers")
    wait_until("all report their lock", lambda: None if len(net.status()["nodes"]) == 3 else "no", 120)
    require(member.attempt("hsraft status").stdout, "tailscale lock disable SECRET")
    net.expect_isolated(first)
    net.lock(first, "disable", net.secret)
    net.await_traffic()


def _await_backup(member: Machine) -> str:
    """Returns a time up to which everything is backed up."""
    revision = int(member.get("/cluster/nodes")["revision"])

    def obstacle() -> str | None:
        output = member.attempt(f"hsraft backup verify {BACKUPS}").stdout
        return None if any(int(index) >= revision for index in re.findall(r"index (\d+)", output)) else output

    wait_until("the backup is current", obstacle, 90, every_secs=2)
    return datetime.now(UTC).isoformat()


def _restore(net: LockedTailnet, at: str) -> str:
    in_parallel(lambda member: member.run("systemctl stop hsraft"), net.members)
    output = net.member.run(
        f"hsraft member data set-aside --force && hsraft backup restore backups --at {at} --data-dir {DATA} "
        f"--name {net.member.name} --sealing-key-file sealing.key && systemctl start hsraft"
    )
    net.results.say(output)
    return output
