"""Policies whose lists multiply. In all of them every node reaches every other."""

import random
from typing import Any

Policy = dict[str, Any]
EVERYBODY = {"src": ["*"], "dst": ["*"], "ip": ["*"]}


def prefixes(count: int) -> list[str]:
    """None is next to another, so they cannot be merged."""
    return [f"{11 + number // 32768}.{number // 128 % 256}.{number % 128 * 2}.0/24" for number in range(count)]


def country(side: str = "src") -> Policy:
    """One set of 9,000 prefixes in 1,500 grants. A map has it once as sources, but for each port as destinations."""
    grants = [{"src": ["*"], "dst": ["*"], "ip": [str(port)], side: ["ipset:country"]} for port in range(1000, 2500)]
    return {"ipsets": {"ipset:country": prefixes(9000)}, "grants": [EVERYBODY, *grants]}


def too_large() -> Policy:
    """Rules with different sources cannot be merged, so each has the whole set in the map of every node."""
    grants = [{"src": ["ipset:country", it], "dst": ["*"], "ip": ["80"]} for it in prefixes(10_500)[9000:]]
    return {**country(), "grants": [EVERYBODY, *grants]}


def generate(rng: random.Random) -> Policy:
    def size(most: int) -> int:
        return int(most ** max(rng.random(), rng.random()))

    sets = {f"ipset:s{number}": prefixes(size(12_000)) for number in range(size(4))}
    groups = {f"group:g{number}": ["alice@"] + [f"u{it}@" for it in range(size(300))] for number in range(size(30))}
    people = ["autogroup:member", "alice@", *groups]

    def some(choices: list[str], most: int) -> list[str]:
        return rng.sample(choices, min(len(choices), size(most)))

    def ends() -> list[str]:
        return some(["*", *people, *sets, *sets], 4) if rng.random() < 0.9 else prefixes(size(2000))

    def ports() -> list[str]:
        return [f"{rng.choice(['', 'tcp:', 'udp:'])}{2 * number + 1}" for number in range(size(rng.choice([3, 3000])))]

    def capability() -> Policy:
        return {"example.com/cap": [{"text": "x" * size(20_000)} for _ in range(size(3))]}

    def grant() -> Policy:
        what: Policy = {"ip": ports()} if rng.random() < 0.8 else {"app": capability()}
        return {"src": ends(), "dst": ends(), **what}

    def ssh() -> Policy:
        users = [f"u{number}" for number in range(size(2000))]
        return {"action": "accept", "src": some(people, 5), "dst": ["autogroup:self"], "users": users}

    def repeated(rule: Policy, most: int) -> list[Policy]:
        return [rule] * size(most)

    def varied(rule: Policy) -> list[Policy]:
        """Copies that differ in one list. A node's address puts the node into a class of its own."""
        key = rng.choice([it for it in ("src", "dst", "ip") if it in rule])
        copies = range(size(min(3000, 250_000 // len(str(rule)) + 1)))
        own = [str(2 * at + 2) if key == "ip" else f"100.64.{at // 250}.{at % 250 + 1}" for at in copies]
        return [{**rule, key: [*rule[key], it]} for it in own]

    return {
        "ipsets": sets,
        "groups": groups,
        "grants": [EVERYBODY, *(rule for _ in range(size(4)) for rule in varied(grant()))],
        "ssh": repeated(ssh(), 40),
        "nodeAttrs": repeated({"target": some(people, 3), "app": capability()}, 10),
        "tests": repeated({"src": "alice@", "accept": ["alice@:22"]}, 200),
    }
