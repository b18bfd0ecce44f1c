"""A real tailscaled that can reach its peers only through relays."""

import json
import os
import shlex
import shutil
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from lab import Lab
from machine import Machine, printed_line
from system import ScenarioError, attempt, end, run, start, wait_until

LOGIN_SECS = 60
# Numbers below are the members'.
FIRST_HOST_NUMBER = 10

RELAY_ONLY = """table inet relay_only {
    chain output {
        type filter hook output priority filter
        oifname eth0 udp dport != { 53, 3478 } drop
    }
}
"""


class Client:
    def __init__(self, lab: Lab, number: int, near: Machine, logs: Path, cleanup: ExitStack) -> None:
        self.name = f"c{number}"
        self.host = lab.network.add_host(self.name, FIRST_HOST_NUMBER + number, near.host.site, cleanup)
        self._in_namespace = ("ip", "netns", "exec", self.host.namespace)
        run(*self._in_namespace, "nft", "-f", "-", stdin=RELAY_ONLY)

        folder = lab.folder / self.name
        (folder / "etc").mkdir(parents=True)
        cleanup.callback(shutil.rmtree, folder)
        (folder / "etc/resolv.conf").write_text(f"nameserver {lab.network.gateway}\n")
        (folder / "etc/passwd").write_text("root:x:0:0::/:\n")
        socket = folder / "socket"
        self._tailscale = (*self._in_namespace, str(lab.options.tailscale_folder / "tailscale"), f"--socket={socket}")

        environment = [
            f"PATH={os.environ['PATH']}",
            f"SSL_CERT_FILE={lab.authority}",
            f"TS_LOGS_DIR={folder}",
            "TS_NO_LOGS_NO_SUPPORT=true",
            "TS_DISABLE_PORTMAPPER=true",
            "TS_DEBUG_FIREWALL_MODE=nftables",
        ]
        # With an /etc and a /run of its own, it can neither use nor change this system's DNS.
        with_own_folders = 'mount --bind "$0" /etc && mount -t tmpfs none /run && exec "$@"'
        daemon = start(
            *(*self._in_namespace, "env", "-i", *environment),
            *("unshare", "--mount", "sh", "-c", with_own_folders, folder / "etc"),
            *(lab.options.tailscale_folder / "tailscaled", f"--socket={socket}", f"--statedir={folder}"),
            log=logs / f"{self.name}.log",
        )
        cleanup.callback(end, daemon)
        wait_until(f"{self.name} runs", lambda: None if socket.exists() else "it has no socket", 30, every_secs=0.05)

    def log_in(self, member: Machine) -> None:
        """Creates a key at the member and types the line that is printed with it."""
        line = printed_line(member.run("hsraft preauthkeys create --user alice"), "tailscale up")
        options = (f"--hostname={self.name}", "--accept-dns=false", "--netfilter-mode=off", f"--timeout={LOGIN_SECS}s")
        result = attempt(*self._tailscale, *shlex.split(line)[1:], *options)
        if result.returncode != 0:
            raise ScenarioError(f"{self.name} cannot log in:\n{result.stdout}")

    def tailnet_address(self) -> str:
        return str(self._own_status()["TailscaleIPs"][0])

    def home_relay(self) -> str:
        """The region code, which is the name of a member; empty until it has chosen one."""
        return str(self._own_status()["Relay"])

    def reaches(self, address: str, within_secs: int) -> bool:
        return attempt(*self._in_namespace, "ping", "-qc1", f"-w{within_secs}", address).returncode == 0

    def _own_status(self) -> Any:
        return json.loads(run(*self._tailscale, "status", "--json", "--peers=false"))["Self"]
