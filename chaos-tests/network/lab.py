"""The network, machines and certificates that one scenario after the other uses."""

import os
import shutil
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from machine import Machine, MachinesScript
from network import SERVER_NAME, Links, Network
from system import in_parallel, run


@dataclass(frozen=True)
class Options:
    package: Path
    old_package: Path | None
    older_package: Path | None
    tailscale_folder: Path
    runs: int
    bench: Path | None
    soak_minutes: int
    seed: int


class Lab:
    def __init__(
        self, options: Options, subnet: int, folder: Path, cleanup: ExitStack, is_public: bool = False
    ) -> None:
        folder.mkdir()
        self.options = options
        self.subnet = subnet
        self.folder = folder
        self.authority = folder / "ca.pem"
        self.network = Network(subnet, folder, cleanup, is_public)
        self._machines: list[Machine] = []
        self._in_use: list[Machine] = []
        self._script = MachinesScript(folder / "machines", self.network.prefix, self.network.name)
        self._machine_namespaces = cleanup.enter_context(ExitStack())
        cleanup.callback(self._script.run, "down")
        self._make_certificates()

    def machines(self, count: int, package: Path | None = None) -> list[Machine]:
        """Machines on a LAN, each behind NAT, with the package and no member."""
        added = [self._add_machine() for _ in range(count - len(self._machines))]
        in_parallel(self._set_up, added)
        self._in_use = self._machines[:count]
        in_parallel(lambda machine: machine.install(package or self.options.package), self._in_use)
        if added:
            # Otherwise the members' first syncs wait for the copies of Debian.
            os.sync()
        return list(self._in_use)

    def save_logs(self, folder: Path) -> None:
        for machine in self._in_use:
            machine.save_logs(folder)

    def reset(self) -> None:
        """Undoes whatever a scenario did; that is much faster than new machines."""
        in_parallel(Machine.switch_on, self._in_use)
        in_parallel(Machine.wipe, self._in_use)
        for machine in self._in_use:
            machine.host.site = machine.host.number
        self._in_use = []
        self.network.heal()
        self.network.shape(Links())

    def _add_machine(self) -> Machine:
        number = len(self._machines) + 1
        host = self.network.add_host_behind_nat(f"hs{number}", number, self._machine_namespaces)
        self._machines.append(Machine(f"hs{number}", host, self._script))
        return self._machines[-1]

    def _set_up(self, machine: Machine) -> None:
        machine.switch_on()
        machine.file("/etc/hosts").write_text(f"127.0.0.1 localhost\n127.0.1.1 {machine.name}\n")
        # It may be a link, which this system would follow to a file of its own.
        machine.file("/etc/resolv.conf").unlink(missing_ok=True)
        machine.file("/etc/resolv.conf").write_text(f"nameserver {self.network.gateway}\n")
        with machine.file("/etc/ssl/certs/ca-certificates.crt").open("a") as bundle:
            bundle.write(self.authority.read_text())
        for name in ("fullchain.pem", "privkey.pem"):
            shutil.copy(self.folder / name, machine.file("/root"))

    def _make_certificates(self) -> None:
        request = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 90".split()
        authority_key = self.folder / "ca.key"
        run(*request, "-subj", "/CN=test CA", "-keyout", authority_key, "-out", self.authority)
        run(
            *request,
            *("-subj", f"/CN={SERVER_NAME}", "-CA", self.authority, "-CAkey", authority_key),
            *("-keyout", self.folder / "privkey.pem", "-out", self.folder / "fullchain.pem"),
            *("-addext", f"subjectAltName=DNS:{SERVER_NAME}", "-addext", "basicConstraints=CA:false"),
        )
