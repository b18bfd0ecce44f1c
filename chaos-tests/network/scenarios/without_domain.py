"""docs/get-started/without-a-domain.md: one server with an address, then three, then a domain."""

import itertools
import re
import time
from collections.abc import Sequence

import cluster
from client import Client
from machine import CONFIG, Machine, printed_line
from network import SERVER_NAME
from probes import Probe, answering
from scenarios.context import Context
from scenarios.tailnet import ACROSS_CLOUDS
from system import ScenarioError, require, wait_until

PORT = 7000
NAMES = (f"name{number}" for number in itertools.count())


def run(context: Context) -> None:
    context = context.with_public_addresses()
    network, results = context.lab.network, context.results
    members = first, second, third = context.lab.machines(3)
    cluster.shape(context.lab, members, ACROSS_CLOUDS)
    url = f"http://{first.host.address}:8080"
    with network.without_hairpin(first.host):
        join = printed_line(first.run(f"hsraft init {url}"), "hsraft join")
    clients = source, destination = [context.start_client(number, first) for number in (1, 2)]
    for client in clients:
        client.log_in(first)
    context.cleanup.enter_context(answering(destination, PORT))
    probe = Probe(source, destination.tailnet_address(), PORT)
    probe.expect(destination)
    if warnings := source.status()["Health"]:
        raise ScenarioError(f"the client warns: {warnings}")

    second.run(join)
    third.run(join)
    cluster.settle(context.lab, members, ACROSS_CLOUDS)
    require(second.run("hsraft status"), f"while hs1 ({first.host.address}) is down")
    third.run("hsraft member check net,dns,certs")
    began = time.monotonic()
    first.run("systemctl stop hsraft")
    await_change(second, clients)
    probe.expect(destination)
    results.seconds("until clients have changes and traffic without the first member", time.monotonic() - began, 30)
    first.run("systemctl start hsraft")
    cluster.wait_until_healthy(members)

    network.publish(member.host for member in members)
    for member in members:
        text = member.file(CONFIG).read_text().replace(url, f"https://{SERVER_NAME}").replace(":8080", ":443")
        member.file(CONFIG).write_text(text)
        require(member.run("hsraft configtest"), f"may cut off 2 nodes whose login server is {url}")
        member.file(CONFIG).write_text(re.sub("extra_urls: .*", f'extra_urls: ["{url}"]', text))
        member.configure("cluster", f"  certificate_name: {SERVER_NAME}\n")
        member.run("hsraft member restart")
        if member is first:
            member.run("hsraft cluster cert set --cert fullchain.pem --key privkey.pem")
    source.restart()
    await_change(second, clients)
    newcomer = context.start_client(3, third)
    newcomer.log_in(third)
    for client in (source, newcomer):
        Probe(client, probe.address, PORT).expect(destination)
    results.say(second.run("hsraft cluster urls; hsraft status"))
    if (urls := [node["url"] for node in second.get("/cluster/urls")["nodes"]]) != [url, url]:
        raise ScenarioError(f"two nodes have the old URL, not {urls}")
    destination.log_in(third, "--force-reauth")
    probe.expect(destination)
    results.count("nodes with the old URL after one has moved", len(second.get("/cluster/urls")["nodes"]), 1)


def await_change(member: Machine, clients: Sequence[Client]) -> None:
    name = next(NAMES)
    member.run(f"hsraft nodes rename --identifier 1 {name}")

    def obstacle() -> str | None:
        return next((f"{client.name} has not" for client in clients if name not in str(client.status())), None)

    wait_until("the clients have a change", obstacle, 60)
