"""Policies of one megabyte. Each call returns another one."""

import base64
import json
import random

SIZE_BYTES = 1_000_000


def realistic() -> str:
    """Named hosts and a rule for each, as a tool would generate them from an inventory. Compresses well."""
    groups = {
        f"group:team-{team}": [f"person{random.randrange(2000)}@example.com" for _ in range(8)] for team in range(100)
    }
    hosts: dict[str, str] = {}
    rules: list[dict[str, object]] = []
    while len(text := json.dumps({"groups": groups, "hosts": hosts, "acls": rules}, indent=2)) < SIZE_BYTES:
        for _ in range(100):
            name = f"{random.choice(['web', 'db', 'cache', 'queue', 'build'])}-{len(hosts)}"
            hosts[name] = "10." + ".".join(str(random.randrange(1, 255)) for _ in range(3))
            ports = ",".join(map(str, sorted(random.sample([22, 80, 443, 3306, 5432, 6379, 8080, 9090], 2))))
            rules.append({"action": "accept", "src": random.sample(list(groups), 2), "dst": [f"{name}:{ports}"]})
    return text


def incompressible() -> str:
    """One rule, and comments of random Base64, which compresses to three quarters at best."""
    lines = [json.dumps({"acls": [{"action": "accept", "src": ["*"], "dst": ["*:*"]}]})]
    # Each line has 100 bytes.
    lines += [f"// {base64.b64encode(random.randbytes(72)).decode()}" for _ in range(SIZE_BYTES // 100)]
    return "\n".join(lines) + "\n"
