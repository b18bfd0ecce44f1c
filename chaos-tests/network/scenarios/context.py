"""What a scenario is given."""

from contextlib import ExitStack
from dataclasses import dataclass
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
