"""Starts a lab cluster, and has schemathesis compare its replies with its OpenAPI document. See run.sh."""

import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

from client import Client
from examples import NEEDS_CLIENT, call_every_operation, lock

URL = "http://127.0.0.1:8080"
# These could end the key of the run, so they come last.
ENDS_KEYS = "^(ExpireApiKey|DeleteApiKey|V2DeleteKey)$"
# Succeeds only on the socket of a member that has crashed twice: node/tests/process/failed_entry.rs.
NEEDS_FAILURE = {"SkipEntry"}


def main(program: str, options: list[str]) -> int:
    with tempfile.TemporaryDirectory() as folder:
        lab = ["--dir", f"{folder}/lab"]
        started = subprocess.run([program, "lab", "up", "--members", "3", *lab], stdout=subprocess.PIPE, text=True)
        try:
            started.check_returncode()
            client = Client(URL, re.findall(r"hskey-api-\S+", started.stdout)[0])
            call_every_operation(client)
            lock(client, owner_key(program, folder))
            missing = client.operations.keys() - client.succeeded - NEEDS_CLIENT - NEEDS_FAILURE
            if missing:
                print(f"examples.py has no successful call of: {', '.join(sorted(missing))}")
                return 1
            print(f"{len(client.succeeded)} of {len(client.operations)} operations succeeded and match the document")
            status = generate_requests(client.key, folder, ["--exclude-operation-id-regex", ENDS_KEYS, *options])
            # This also shows that the key was valid to the end.
            key = client.call("CreateApiKey")["apiKey"]
            return status or generate_requests(key, folder, ["--include-operation-id-regex", ENDS_KEYS, *options])
        finally:
            subprocess.run([program, "lab", "down", *lab], stdout=subprocess.DEVNULL, check=True)


def owner_key(program: str, folder: str) -> str:
    """Only a member's Unix socket can appoint an owner."""
    member = [program, "--config", f"{folder}/lab/hs1/config.yaml"]
    commands = ("users create olga", "users set-role olga owner", "apikeys create --role personal --user olga")
    return [subprocess.check_output([*member, *words.split()], text=True) for words in commands][-1].strip()


def generate_requests(key: str, folder: str, options: list[str]) -> int:
    configuration = Path(__file__).with_name("schemathesis.toml").resolve()
    command = [sys.executable, "-m", "schemathesis.cli", "--config-file", str(configuration), "run", "--no-color"]
    command += [f"{URL}/api/v1/openapi.json", "--header", f"Authorization: Bearer {key}", *options]
    environment = {**os.environ, "SCHEMATHESIS_HOOKS": str(configuration.with_name("hooks.py"))}
    return subprocess.run(command, cwd=folder, env=environment).returncode


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2:]))
