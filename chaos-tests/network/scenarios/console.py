"""An administrator sets up a new cluster in Chromium, an employee joins, hosts vanish, and the backup is restored.

The browser's part is admin/console/tests/network/first-hour.ts. It names the methods of `Steps`.
"""

import io
import json
import re
import shutil
import subprocess
import tarfile
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import cluster
import keycloak
from bucket import Bucket
from client import Client
from machine import CONFIG, SERVICE_ENVIRONMENT, Machine
from network import SERVER_NAME, Host, Links
from platforms import Desktop
from scenarios.context import Context
from system import ScenarioError, inside, require, wait_until

CONSOLE = Path(__file__).resolve().parents[3] / "admin/console"
RUNNER = "import('vite').then((vite) => vite.runnerImport('./tests/network/first-hour.ts'))"
STORAGE_HOST_NUMBER = 84
MIRROR_PORT = 8000
BUCKET_SECRET = "secret-of-the-bucket"
ACCURATE_SECS = 5
# The machines have no TUN device.
SERVICE_FILES = {
    "tailscaled.service": "[Service]\nType=notify\nEnvironmentFile=/etc/default/tailscaled\n"
    "ExecStart=/usr/sbin/tailscaled $FLAGS\nRuntimeDirectory=tailscale\n[Install]\nWantedBy=multi-user.target\n",
    "tailscaled.defaults": 'FLAGS="--state=mem: --tun=userspace-networking --no-logs-no-support"\n',
}


def run(language: str, context: Context) -> None:
    # The other language may begin at the same time.
    subprocess.run(["flock", ".", "sh", "-c", "[ -d node_modules ] || npm ci"], cwd=CONSOLE, check=True)
    steps = Steps(language, context)
    desktop = Desktop("desktop", context.lab, context.logs, context.cleanup)
    browser = desktop.converse(shutil.which("node") or "node", "--eval", RUNNER, folder=CONSOLE)
    assert browser.stdin and browser.stdout
    for line in browser.stdout:
        step, _, argument = line.strip().removeprefix("@").partition(" ")
        if step == "end":
            return
        context.results.say(step)
        print(getattr(steps, step.replace("-", "_"))(argument) or "", file=browser.stdin, flush=True)
    raise ScenarioError(f"the browser has stopped; see desktop.log and last.png in {context.logs}")


class Steps:
    def __init__(self, language: str, context: Context) -> None:
        lab = context.lab
        self.language, self.context = language, context
        self.provider = keycloak.Keycloak(lab, context.logs, context.cleanup)
        self.provider.add_user("olga", ["vpn", "dev"])
        storage = lab.network.add_host("storage", STORAGE_HOST_NUMBER, STORAGE_HOST_NUMBER, context.cleanup)
        self.bucket, self.mirror = Bucket(storage, context.cleanup), _mirror(storage, context)
        self.members = cluster.form(lab, 3)
        self.spare, self.laptop = lab.machines(5)[3:]
        self.recovery_key = re.findall(r"hsrk1-[\w-]+", "".join(self.members[0].transcript))[0]
        cluster.settle(lab, self.members, Links(round_trip_ms=70))
        self.alice = Client(lab, 1, None, context.logs, context.cleanup)
        self.untouched = self._files_and_processes()

    def begin(self, _: str) -> str:
        given = {
            "language": self.language,
            "runs": self.context.lab.options.runs,
            "screens": str(self.context.logs),
            "server": f"https://{SERVER_NAME}/",
            "key": re.findall(r"hskey-api-\S+", self.members[0].run("hsraft apikeys create"))[0],
            "recoveryKey": self.recovery_key,
            "issuer": f"{self.provider.url}/realms/corp",
            "clientSecret": keycloak.SECRET,
            "password": keycloak.PASSWORD,
            "bucket": self.bucket.endpoint,
            "bucketSecret": BUCKET_SECRET,
            "mirror": self.mirror,
        }
        return json.dumps(given)

    def fail(self, why: str) -> None:
        raise ScenarioError(f"in the browser: {why}")

    def log_in(self, line: str) -> None:
        if (login := self.alice.attempt_login(line.removeprefix("sudo "))).returncode != 0:
            raise ScenarioError(login.stdout)

    def paste(self, line: str) -> None:
        self.context.cleanup.callback(self.laptop.attempt, "systemctl disable --now tailscaled; rm /usr/bin/tailscale")
        # The machines have no sudo, and the shell is root's.
        require(self.laptop.run(f'sudo() {{ "$@"; }}; {line}'), f"Downloading {self.mirror}")
        self.laptop.run(f"tailscale ping --icmp {self.alice.tailnet_address()}")

    def expired_link(self, _: str) -> str:
        link = self._invite("--expiration 2s")["url"]
        self._wait_for_output(self.members[0], "hsraft users invitations", "ended")
        return link

    def revoked_link(self, _: str) -> str:
        invitation = self._invite("")
        self.members[0].run(f"hsraft users revoke-invitation {invitation['id']}")
        return invitation["url"]

    def suspend(self, _: str) -> None:
        self.members[0].run("hsraft users suspend --name lena --force")

    def isolate(self, name: str) -> None:
        self.context.lab.network.isolate(next(member.host for member in self.members if member.name == name))

    def heal(self, secs: str) -> None:
        named, degraded = map(float, secs.split())
        self.context.results.seconds("until the page names its vanished member", named, ACCURATE_SECS)
        self.context.results.seconds("until another member tells the page that the cluster is degraded", degraded)
        self.context.lab.network.heal()
        cluster.wait_until_healthy(self.members)

    def restore(self, _: str) -> None:
        if self._files_and_processes() != self.untouched:
            raise ScenarioError("a file was edited, or a member has restarted")
        for member in self.members:
            shown = member.run(
                "journalctl -u hsraft; hsraft settings list; hsraft settings history; hsraft cluster audit tail"
            )
            if keycloak.SECRET in shown or BUCKET_SECRET in shown:
                raise ScenarioError(f"{member.name} shows a stored secret")
            member.run("systemctl stop hsraft")
        self.context.lab.network.publish([self.spare.host])
        self.spare.file("/root/key.txt").write_text(self.recovery_key)
        self.spare.run(
            f"AWS_ACCESS_KEY_ID=id AWS_SECRET_ACCESS_KEY={BUCKET_SECRET} AWS_REGION=us-east-1 "
            f"AWS_ENDPOINT_URL={self.bucket.endpoint} HSRAFT_CLUSTER_BACKUP_S3_ALLOW_HTTP=true hsraft backup restore "
            "s3://backups/hsraft --data-dir /var/lib/hsraft --name hs4 --recovery-key-file key.txt"
        )
        cluster.init(self.spare)
        self._wait_for_output(self.spare, "hsraft backup status", "a restore would lose")

    def _invite(self, flags: str) -> dict[str, str]:
        invitation: dict[str, str] = json.loads(self.members[0].run(f"hsraft users invite lena -o json {flags}"))
        return invitation

    def _wait_for_output(self, machine: Machine, command: str, wanted: str) -> None:
        wait_until(command, lambda: None if wanted in (it := machine.attempt(command).stdout) else it, 90, 1)

    def _files_and_processes(self) -> list[str]:
        return [
            it.attempt(f"systemctl show -p MainPID hsraft; cat {CONFIG} {SERVICE_ENVIRONMENT}").stdout
            for it in self.members
        ]


def _mirror(host: Host, context: Context) -> str:
    """Serves an archive that is laid out like Tailscale's, and returns its directory's URL."""
    folder = context.lab.folder / "mirror"
    folder.mkdir()
    context.cleanup.callback(shutil.rmtree, folder)
    architecture = subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip()
    with tarfile.open(folder / f"tailscale_latest_{architecture}.tgz", "w:gz", compresslevel=1) as archive:
        for program in ("tailscale", "tailscaled"):
            archive.add(context.lab.options.tailscale_folder / program, f"tailscale/{program}")
        for name, text in SERVICE_FILES.items():
            entry = tarfile.TarInfo(f"tailscale/systemd/{name}")
            entry.size = len(text)
            archive.addfile(entry, io.BytesIO(text.encode()))
    with inside(host.namespace):
        server = ThreadingHTTPServer(("", MIRROR_PORT), partial(SimpleHTTPRequestHandler, directory=str(folder)))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    context.cleanup.callback(server.server_close)
    context.cleanup.callback(server.shutdown)
    return f"http://{host.address}:{MIRROR_PORT}"
