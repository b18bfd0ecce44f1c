"""One machine of machines.sh, and the member on it."""

import http.client
import os
import shlex
import shutil
import signal
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

from admin_api import AdminConnection
from network import Host
from system import ScenarioError, attempt, inside, run

CONFIG = "/etc/hsraft/config.yaml"
DATA = "/var/lib/hsraft"
SOCKET = "/run/hsraft/hsraft.sock"
SERVICE_ENVIRONMENT = "/etc/default/hsraft"
METRICS_PORT = 9090


class MachinesScript:
    """machines.sh, for one network."""

    def __init__(self, folder: Path, prefix: str, name: str) -> None:
        self.folder = folder
        script = Path(__file__).resolve().parent.parent / "machines.sh"
        self.command = ("env", f"MACHINES={folder}", f"MACHINES_NET={prefix}", f"MACHINES_NAME={name}", str(script))

    def run(self, *arguments: str) -> str:
        return run(*self.command, *arguments)


class Machine:
    def __init__(self, name: str, host: Host, script: MachinesScript) -> None:
        self.name = name
        self.host = host
        self.package: Path | None = None
        self.transcript: list[str] = []
        """The commands that were typed, and what they printed."""
        self._script = script
        self._socket: Path

    def switch_on(self) -> None:
        self._script.run("up", self.name)
        self._socket = Path(self._script.run("root", self.name).strip() + SOCKET)

    def switch_off(self) -> None:
        """As if the power failed. The kernel still answers for its address, unless the host is isolated too."""
        self._script.run("kill", self.name)

    def file(self, path: str) -> Path:
        """Where this system sees a file of the machine's disk."""
        return self._script.folder / self.name / path.lstrip("/")

    def attempt(self, command: str, within_secs: int = 120) -> subprocess.CompletedProcess[str]:
        """Types a command as root. One that takes too long ends with 124."""
        limited = f"timeout --kill-after=5 {within_secs} bash -c {shlex.quote(command)}"
        result = attempt(*self._script.command, "sh", self.name, limited)
        self.transcript.append(f"# {command}\n{result.stdout}[exit {result.returncode}]\n")
        return result

    def run(self, command: str, within_secs: int = 120) -> str:
        """Types a command that must succeed."""
        result = self.attempt(command, within_secs)
        if result.returncode != 0:
            raise ScenarioError(f"`{command}` on {self.name} ended with {result.returncode}:\n{result.stdout}")
        return result.stdout

    def run_in_terminal(self, command: str) -> str:
        """Only a terminal gets the hints."""
        return self.run(shlex.join(["script", "--quiet", "--return", "--command", command, "/dev/null"]))

    def install(self, package: Path) -> None:
        if self.package != package:
            shutil.copyfile(package, self.file("/root/hsraft.deb"))
            # Two packages that were made at one commit have the same version.
            self.run("apt-get install --yes --reinstall --allow-downgrades --no-install-recommends ./hsraft.deb", 300)
            self.package = package

    def wipe(self) -> None:
        """Back to a machine with nothing but the package, and an empty journal."""
        self.run(
            "systemctl kill --signal=KILL hsraft; systemctl stop hsraft; systemctl reset-failed;"
            f"rm -rf {DATA} {CONFIG} {SERVICE_ENVIRONMENT} /etc/hsraft/tls/* /backup &&"
            "systemd-tmpfiles --create hsraft.conf && journalctl --rotate && journalctl --vacuum-files=1"
        )
        self.transcript.clear()

    def configure(self, section: str, settings: str) -> None:
        """Adds lines to a section of the configuration file. Both are given with their indentation."""
        before, _, after = f"\n{self.file(CONFIG).read_text()}".partition(f"\n{section}:\n")
        self.file(CONFIG).write_text(f"{before.rstrip()}\n{section}:\n{settings}{after}")

    def save_logs(self, folder: Path) -> None:
        """Also works while the machine is off."""
        (folder / f"{self.name}.commands").write_text("".join(self.transcript))
        journal = attempt("journalctl", "--directory", self.file("/var/log/journal"), "--output=short-precise")
        (folder / f"{self.name}.journal").write_text(journal.stdout)

    def connect(self) -> AdminConnection:
        return AdminConnection(self._socket)

    def get(self, path: str) -> Any:
        with closing(self.connect()) as connection:
            return connection.call("GET", path)

    def status(self) -> Any:
        """What `hsraft status` shows, without the cost of a process."""
        return self.get("/cluster/status")

    def count_audit_entries(self) -> int:
        return int(self.run("set -o pipefail; hsraft cluster audit export 2>/dev/null | wc -l"))

    def metric(self, name: str) -> float:
        """The sum over its labels; 0 when it is not exported."""
        with inside(self.host.namespace), closing(http.client.HTTPConnection("127.0.0.1", METRICS_PORT, 10)) as server:
            server.request("GET", "/metrics")
            lines = server.getresponse().read().decode().splitlines()
        return sum(float(line.split()[-1]) for line in lines if line.startswith((f"{name} ", f"{name}{{")))

    def member_process_id(self) -> int:
        with closing(self.connect()) as connection:
            return connection.server_process_id()

    @contextmanager
    def member_killed(self) -> Iterator[None]:
        """Sends SIGKILL, and starts the member again at the end."""
        os.kill(self.member_process_id(), signal.SIGKILL)
        with ThreadPoolExecutor() as background:
            # systemd would start it again after two seconds, and it would help the survivors.
            stopped = background.submit(self.run, "systemctl stop hsraft")
            yield
            stopped.result()
        self.run("systemctl start hsraft")


def printed_line(output: str, beginning: str) -> str:
    """The line that a command printed for the user to type next."""
    for line in map(str.strip, output.splitlines()):
        if line.startswith(beginning):
            return line
    raise ScenarioError(f"no line begins with `{beginning}`:\n{output}")
