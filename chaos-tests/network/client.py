"""A real tailscaled on a host of its own."""

import ctypes
import json
import os
import shlex
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from lab import Lab
from machine import Machine, printed_line
from network import SERVER_NAME, Host
from system import ScenarioError, attempt, end, run, start, wait_until

WATCHDOG = Path(__file__).resolve().parents[2] / "deploy/ansible/roles/tailscale_client/files/hsraft-watchdog.sh"
LOGIN_SECS = 60
# Numbers below are the members'.
FIRST_HOST_NUMBER = 10
SYS_PIDFD_GETFD = 438

RELAY_ONLY = """table inet relay_only {
    chain output {
        type filter hook output priority filter
        oifname eth0 udp dport != { 53, 3478 } drop
    }
}
"""


class Client:
    def __init__(
        self, lab: Lab, number: int, near: Machine | None, logs: Path, cleanup: ExitStack, relay_only: bool = True
    ) -> None:
        """Without `near` it is at a site of its own."""
        self.name = f"c{number}"
        host_number = FIRST_HOST_NUMBER + number
        self.host = lab.network.add_host(self.name, host_number, near.host.site if near else host_number, cleanup)
        self._in_namespace = ("ip", "netns", "exec", self.host.namespace)
        if relay_only:
            self.run("nft", "-f", "-", stdin=RELAY_ONLY)

        self._lab = lab
        self._log = logs / f"{self.name}.log"
        self._folder = lab.folder / self.name
        self._socket = self._folder / "socket"
        self._tailscale = (*self._in_namespace, lab.options.tailscale_folder / "tailscale", f"--socket={self._socket}")
        (self._folder / "etc").mkdir(parents=True)
        cleanup.callback(shutil.rmtree, self._folder)
        (self._folder / "etc/resolv.conf").write_text(f"nameserver {lab.network.gateway}\n")
        (self._folder / "etc/passwd").write_text("root:x:0:0::/:\n")
        self._daemon: subprocess.Popen[bytes] | None = None
        self._proxy = ""
        cleanup.callback(self.kill)
        self.restart()

    def restart(self, state_of: "Client | None" = None) -> None:
        """Kills the daemon and starts it again, if wanted with a copy of another client's state file."""
        self.kill()
        if state_of is not None:
            shutil.copy(state_of._folder / "tailscaled.state", self._folder)
        environment = [
            f"PATH={os.environ['PATH']}",
            f"SSL_CERT_FILE={self._lab.authority}",
            f"TS_LOGS_DIR={self._folder}",
            "TS_NO_LOGS_NO_SUPPORT=true",
            "TS_DISABLE_PORTMAPPER=true",
            "TS_DEBUG_FIREWALL_MODE=nftables",
            *([f"HTTPS_PROXY={self._proxy}"] if self._proxy else []),
        ]
        # With an /etc and a /run of its own, it can neither use nor change this system's DNS.
        with_own_folders = 'mount --bind "$0" /etc && mount -t tmpfs none /run && exec "$@"'
        self._daemon = start(
            *(*self._in_namespace, "env", "-i", *environment),
            *("unshare", "--mount", "sh", "-c", with_own_folders, self._folder / "etc"),
            *(self._lab.options.tailscale_folder / "tailscaled", f"--socket={self._socket}"),
            f"--statedir={self._folder}",
            log=self._log,
        )
        wait_until(f"{self.name} runs", lambda: None if self._socket.exists() else "no socket", 30, every_secs=0.05)

    def use_only_proxy(self, address: str, port: int) -> None:
        """Restarts the daemon behind a firewall that lets only packets to this HTTP proxy leave."""
        rules = f"type filter hook output priority filter; oifname eth0 ip daddr != {address} drop;"
        self.run("nft", "-f", "-", stdin=f"table ip proxy_only {{ chain output {{ {rules} }}; }}\n")
        self._proxy = f"http://{address}:{port}"
        self.restart()

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """Meanwhile the daemon does nothing, while its kernel still acknowledges packets."""
        assert self._daemon is not None
        self._daemon.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._daemon.send_signal(signal.SIGCONT)

    def stop_keep_alives(self) -> None:
        """Turns TCP keep-alives off on the daemon's open sockets. The apps for phones never send any."""
        assert self._daemon is not None
        process = os.pidfd_open(self._daemon.pid)
        for entry in Path(f"/proc/{self._daemon.pid}/fd").iterdir():
            if (
                entry.is_socket()
                and (copy := ctypes.CDLL(None).syscall(SYS_PIDFD_GETFD, process, int(entry.name), 0)) >= 0
            ):
                with socket.socket(fileno=copy) as shared:
                    shared.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 0)
        os.close(process)
        if "keepalive" in self.run("ss", "--tcp", "--options", "--numeric", "state", "established"):
            raise ScenarioError(f"{self.name} still sends keep-alives")

    def log(self) -> str:
        return self._log.read_text(errors="replace")

    @contextmanager
    def watchdog(self) -> Iterator[Path]:
        """Runs the Ansible role's watchdog, and gives its log."""
        log = self._log.with_suffix(".watchdog")
        with_own_etc = ("unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc && exec "$@"', self._folder / "etc")
        (self._folder / "etc/host.conf").write_text("multi on\n")
        process = start(*self._in_namespace, *with_own_etc, WATCHDOG, f"https://{SERVER_NAME}", log=log)
        try:
            yield log
        finally:
            end(process)

    def resolve_to(self, members: Sequence[Machine]) -> None:
        """Fixes the order of the server's addresses, as the client's DNS cache does for ten minutes.

        That cache skips private addresses like the lab's, and the lab's DNS rotates its answers.
        """
        self.resolve_to_hosts([member.host for member in members])

    def resolve_to_hosts(self, hosts: Sequence[Host]) -> None:
        (self._folder / "etc/hosts").write_text("".join(f"{host.address} {SERVER_NAME}\n" for host in hosts))

    def choose_relay_among(self, members: Sequence[Machine]) -> None:
        """Drops its STUN requests to all other members. Replaces an earlier choice."""
        addresses = ", ".join(member.host.address for member in members)
        rule = f"udp dport 3478 ip daddr != {{ {addresses} }} drop"
        chain = f"chain output {{ type filter hook output priority filter; {rule}; }}"
        self.run("nft", "-f", "-", stdin=f"add table ip stun\nflush table ip stun\ntable ip stun {{\n{chain}\n}}\n")

    def log_in(self, member: Machine, *flags: str) -> None:
        """Creates a key at the member and types the line that is printed with it."""
        result = self.attempt_login(new_login_line(member, "--user alice"), *flags)
        if result.returncode != 0:
            raise ScenarioError(f"{self.name} cannot log in:\n{result.stdout}")

    def attempt_login(self, line: str, *flags: str, within_secs: int = LOGIN_SECS) -> subprocess.CompletedProcess[str]:
        options = (f"--hostname={self.name}", "--accept-dns=false", "--netfilter-mode=off", f"--timeout={within_secs}s")
        return attempt(*self._tailscale, *shlex.split(line)[1:], *options, *flags)

    def tailscale(self, *arguments: str) -> str:
        return run(*self._tailscale, *arguments)

    def attempt(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        """A command of `tailscale` that may fail."""
        return attempt(*self._tailscale, *arguments)

    def run(self, *command: str, stdin: str = "") -> str:
        """Runs a command in the network of its host."""
        return run(*self._in_namespace, *command, stdin=stdin)

    def status(self) -> Any:
        return json.loads(self.tailscale("status", "--json"))

    def tailnet_address(self) -> str:
        return str(self.status()["Self"]["TailscaleIPs"][0])

    def home_relay(self) -> str:
        """The region code, which is the name of a member; empty until it has chosen one."""
        return str(self.status()["Self"]["Relay"])

    def reaches(self, address: str, within_secs: int) -> bool:
        # ping gives up at once while the client has no route to a new peer.
        deadline = time.monotonic() + within_secs
        while (left := round(deadline - time.monotonic())) > 0:
            if attempt(*self._in_namespace, "ping", "-qc1", f"-w{left}", address).returncode == 0:
                return True
            time.sleep(0.1)
        return False

    def stop(self) -> None:
        """Lets the daemon shut down, as systemd does."""
        assert self._daemon is not None
        self._daemon.terminate()
        self._daemon.wait(timeout=60)

    def kill(self) -> None:
        """Sends the daemon SIGKILL."""
        if self._daemon is not None:
            end(self._daemon)
        self._socket.unlink(missing_ok=True)


def new_login_line(member: Machine, key_options: str) -> str:
    return printed_line(member.run_in_terminal(f"hsraft preauthkeys create {key_options}"), "tailscale up")
