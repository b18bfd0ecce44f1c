"""What a scenario is given."""

import shutil
from contextlib import ExitStack
from dataclasses import dataclass, replace
from pathlib import Path

from client import Client
from lab import Lab
from machine import Machine
from report import Results


@dataclass(frozen=True)
class Context:
    lab: Lab
    results: Results
    logs: Path
    cleanup: ExitStack
    """Unwound when the scenario ends."""

    def start_client(self, number: int, near: Machine) -> Client:
        return Client(self.lab, number, near, self.logs, self.cleanup)

    def with_public_addresses(self) -> "Context":
        """The same with a lab of its own."""
        folder = self.lab.folder / "public"
        self.cleanup.callback(shutil.rmtree, folder, ignore_errors=True)
        lab = Lab(self.lab.options, self.lab.subnet, folder, self.cleanup, is_public=True)
        self.cleanup.callback(lab.save_logs, self.logs)
        return replace(self, lab=lab)
