"""docs/tailnet/oidc.md with Keycloak and mocks: people leave, the leader dies, and the provider fails."""

import base64
import html
import itertools
import json
import math
import re
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass

import cluster
from client import Client, new_login_line
from keycloak import PASSWORD, SECRET, Keycloak
from machine import CONFIG, Machine
from mock_provider import DIALECTS, MockProvider
from network import SERVER_NAME
from probes import Probe, answering
from prometheus import Prometheus
from scenarios.context import Context
from scenarios.tailnet import VARIANTS, Tailnet
from system import ScenarioError, require, wait_until

OF_ALL, OF_GROUP = 7001, 7002
GOAL_SECS = 90
OUTAGE_SECS_PER_RUN = 360
POLICY: dict[str, object] = {
    "groups": {"group:dev": ["oidc:dev"]},
    "tagOwners": {"tag:server": ["ann@"]},
    "grants": [
        {"src": ["autogroup:member"], "dst": ["tag:server"], "ip": [str(OF_ALL)]},
        {"src": ["group:dev"], "dst": ["tag:server"], "ip": [str(OF_GROUP)]},
    ],
}


@dataclass(frozen=True)
class Person:
    name: str
    subject: str
    client: Client


class Company:
    """People with a node each, and a tagged server that the first has added."""

    def __init__(self, context: Context, provider: Keycloak | MockProvider, names: Sequence[str]) -> None:
        self.context = context
        tailnet = Tailnet(context, VARIANTS["70ms-leader"], placement=True)
        self.members = tailnet.members
        for member in self.members:
            member.file("/etc/hsraft/oidc-secret").write_text(SECRET)
            member.file(CONFIG).write_text(f"{member.file(CONFIG).read_text()}\n{provider.configuration()}")
            member.run(f"sed -i 's/^metrics_listen_addr:.*/metrics_listen_addr: 0.0.0.0:9090/' {CONFIG}")
            member.run("hsraft configtest && hsraft member restart")
        self.members[0].run("hsraft settings set oidc.offboarding.interval 1m")
        tailnet.set_policy(POLICY)
        self.people = [
            Person(name, provider.add_user(name, ["vpn", "dev"]), tailnet.start_client(number, member))
            for number, name, member in zip(itertools.count(1), names, itertools.cycle(self.members))
        ]
        for person in self.people:
            self.sign_in(person)
        self.server = tailnet.start_client(len(names) + 1, self.members[1])
        self.server.attempt_login(new_login_line(self.members[0], "--user ann --tags tag:server"))
        for port in (OF_ALL, OF_GROUP):
            context.cleanup.enter_context(answering(self.server, port))
        self.expect_access()

    def sign_in(self, person: Person) -> None:
        client, cookies = person.client, self.context.lab.folder / "cookies"
        cookies.write_text("")
        client.attempt_login(f"tailscale up --login-server https://{SERVER_NAME} --force-reauth", within_secs=3)
        wait_until("it has a login URL", lambda: None if client.status()["AuthURL"] else "it has none", 30)
        trust = (
            "--cacert",
            str(self.context.lab.authority),
            "--resolve",
            f"{SERVER_NAME}:443:{self.members[2].host.address}",
        )
        browser = ("curl", "-sSL", "--fail-with-body", "--noproxy", "*", f"-b{cookies}", f"-c{cookies}", *trust)
        page = client.run(*browser, client.status()["AuthURL"])
        page = client.run(*browser, _first("action", page), "-d", f"username={person.name}&password={PASSWORD}")
        form = f"answer=yes&sign_in={_first('value', page)}"
        require(client.run(*browser, f"https://{SERVER_NAME}{_first('action', page)}", "-d", form), "was added")

    def probe(self, person: Person, port: int) -> Probe:
        return Probe(person.client, self.server.tailnet_address(), port)

    def expect_access(self, except_for: Person | None = None, within_secs: int = GOAL_SECS) -> None:
        for person in self.people:
            if person is not except_for:
                self.probe(person, OF_GROUP).expect(self.server, within_secs)

    def await_checks(self, *states: str, within_secs: int = 150) -> None:
        """One for each person; alternatives are separated by `|`."""

        def obstacle() -> str | None:
            checks = {user["name"]: user["providerCheck"] for user in self.members[0].get("/user")["users"]}
            pairs = zip(self.people, states, strict=True)
            return None if all(checks[it.name]["state"] in state.split("|") for it, state in pairs) else str(checks)

        wait_until(f"the checks say {states}", obstacle, within_secs, 2)


class KeycloakCompany(Company):
    def __init__(self, context: Context) -> None:
        self.provider = Keycloak(context.lab, context.logs, context.cleanup)
        super().__init__(context, self.provider, ("ann", "bob", "cay"))

    def set_enabled(self, person: Person, is_enabled: bool) -> None:
        self.provider.admin("PUT", f"/corp/users/{person.subject}", {"enabled": is_enabled})

    def set_in_group(self, person: Person, is_in: bool) -> None:
        group = self.provider.admin("GET", "/corp/group-by-path/dev")["id"]
        self.provider.admin("PUT" if is_in else "DELETE", f"/corp/users/{person.subject}/groups/{group}")

    @contextmanager
    def leader_killed_during_refresh(self, person: Person) -> Iterator[None]:
        """Keycloak has acted, and its reply reaches nobody."""
        leader, arrived, killed = cluster.wait_until_healthy(self.members), threading.Event(), threading.Event()
        sessions = self.provider.admin("GET", f"/corp/users/{person.subject}/offline-sessions/{self._client_id()}")

        def hold(token: str) -> None:
            if json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))["sid"] in {it["id"] for it in sessions}:
                arrived.set()
                killed.wait(30)

        self.provider.before_reply = hold
        if not arrived.wait(GOAL_SECS):
            raise ScenarioError(f"{person.name} is not checked")
        with leader.member_killed():
            killed.set()
            yield
        cluster.wait_until_healthy(self.members)

    def _client_id(self) -> str:
        return str(self.provider.admin("GET", "/corp/clients?clientId=hsraft")[0]["id"])


def departures(context: Context) -> None:
    company = KeycloakCompany(context)
    ann, bob, cay = company.people
    for kills in (False, True):
        company.provider.admin("PUT", "/corp", {"revokeRefreshToken": kills})
        _measure(company, "a disabled user", ann, OF_ALL, company.set_enabled, kills)
        _measure(company, "a removed group", bob, OF_GROUP, company.set_in_group, kills)
    with company.leader_killed_during_refresh(cay):
        pass
    company.await_checks("confirmed", "confirmed", "token-lost", within_secs=450)
    company.expect_access(within_secs=5)
    context.results.say(company.members[0].run("hsraft users list; hsraft status"))
    company.set_enabled(cay, False)
    company.provider.admin("DELETE", f"/corp/users/{bob.subject}")
    company.await_checks("confirmed", "offboarded", "offboarded")
    for member in company.members:
        _look_for_tokens(company, member)


def _measure(
    company: KeycloakCompany, what: str, person: Person, port: int, switch: Callable[[Person, bool], None], kills: bool
) -> None:
    # The worst case: the next check is a whole interval away.
    company.sign_in(person)
    company.expect_access()
    switch(person, False)
    began = time.monotonic()
    with company.leader_killed_during_refresh(person) if kills else nullcontext():
        blocked = company.probe(person, port).first_blocked(company.probe(company.people[2], port), 2 * GOAL_SECS)
    company.context.results.seconds(what + ", with rotation and the leader killed" * kills, blocked - began, GOAL_SECS)
    company.expect_access(except_for=person, within_secs=5)
    switch(person, True)
    company.sign_in(person)


def _look_for_tokens(company: KeycloakCompany, member: Machine) -> None:
    member.file("/root/tokens").write_text("".join(f"{token[-40:]}\n" for token in company.provider.refresh_tokens))
    member.run(
        "rm -rf out; mkdir out; cd out; set -e; journalctl -u hsraft > journal; hsraft users list -o json > users; "
        "hsraft cluster audit export > audit; hsraft migrate export --db db.sqlite; hsraft debug bundle bundle"
    )
    found = member.run("grep -rlFf /root/tokens /root/tokens out /var/lib/hsraft").split()
    found.remove("/root/tokens")
    company.context.results.count(f"files with a refresh token{found or ''}", len(found), 0)


def provider_faults(context: Context) -> None:
    company = KeycloakCompany(context)
    admin, network = company.members[0], context.lab.network
    key = admin.run("hsraft apikeys create").split()[0]
    prometheus, audit = (
        Prometheus(context.lab, key, context.logs, context.cleanup),
        admin.run("hsraft cluster audit export"),
    )

    def endure(state: str, alert: str, secs: float) -> None:
        began = time.monotonic()
        company.await_checks(state, state, state)
        wait_until(f"{alert} fires", lambda: None if alert in prometheus.alerts("firing") else "it does not", 900, 5)
        context.results.seconds(f"until {alert} fires", time.monotonic() - began)
        context.results.say(admin.attempt("hsraft status").stdout)
        while time.monotonic() < began + secs:
            company.expect_access()
            time.sleep(30)

    company.provider.refuses_everybody = True
    endure("held", "HsraftOffboardingHeld", 180)
    company.provider.refuses_everybody = False
    company.await_checks(*["confirmed"] * 3)
    network.isolate(company.provider.host)
    endure("failing", "HsraftOffboardingFailing", OUTAGE_SECS_PER_RUN * context.lab.options.runs)
    network.heal()
    company.await_checks(*["confirmed"] * 3)
    company.expect_access()
    context.results.count("audit entries", admin.run("hsraft cluster audit export").count("\n") - audit.count("\n"), 0)


def compare_provider(name: str, context: Context) -> None:
    """A row of the manual's table of providers."""
    if name == "keycloak":
        check_answers(context, Keycloak(context.lab, context.logs, context.cleanup))
    else:
        check_answers(context, MockProvider(DIALECTS[name], context.lab, context.cleanup))


def check_answers(context: Context, provider: Keycloak | MockProvider) -> None:
    company = Company(context, provider, ("ann", "bob", "deleted", "disabled", "ungrouped"))
    (ann, bob, *leaving), admin = company.people, company.members[0]
    context.lab.network.isolate(provider.host)
    company.await_checks(*["failing"] * 5)
    company.expect_access(within_secs=5)
    context.lab.network.heal()
    company.await_checks(*["confirmed"] * 5)

    for person, change in zip(leaving, (provider.delete, provider.disable, provider.ungroup), strict=True):
        change(person.subject)
    began = time.monotonic()
    company.await_checks("confirmed", "confirmed", *["offboarded|held"] * 3, within_secs=300)
    context.results.seconds("until all who left are offboarded or held", time.monotonic() - began)
    context.results.say(admin.run("hsraft users list; hsraft status"))
    admin.run("hsraft users offboard --held --force")
    for person in leaving:
        blocked = company.probe(person, OF_ALL).first_blocked(company.probe(ann, OF_ALL), 30)
        context.results.count(f"the {person.name} user keeps access", int(math.isinf(blocked)), 0)

    company.sign_in(ann)
    provider.age_token(bob.subject)
    company.await_checks("confirmed|token-lost|held", "token-lost|held", *["offboarded"] * 3, within_secs=300)
    context.results.say(admin.run("hsraft users list; hsraft status"))
    for person in (ann, bob):
        company.probe(person, OF_GROUP).expect(company.server)


def _first(attribute: str, page: str) -> str:
    return html.unescape(str(re.findall(f' {attribute}="(.*?)"', page)[0]))
