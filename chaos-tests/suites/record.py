"""What the long tiers have run: one line of JSON when a step begins, and one when it ends."""

from __future__ import annotations

import fcntl
import json
import os
import re
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from checkout import UsageError
from processes import say
from steps import Step


@dataclass(frozen=True)
class Entry:
    number: int
    began: str
    commit: str
    step: Step


def read(folder: Path, tier: str) -> list[Entry]:
    """A step whose process was killed has only its first line, which says that it was interrupted."""
    file, entries = folder / f"{tier}.jsonl", {}
    for number, line in enumerate(file.read_text(errors="replace").splitlines() if file.exists() else [], 1):
        try:
            fields = json.loads(line)
            entry = Entry(fields.pop("number"), fields.pop("began"), fields.pop("commit"), Step(**fields))
        except (ValueError, KeyError, TypeError, AttributeError):
            say(f"{file}:{number} is damaged, and is ignored")
            continue
        entries[entry.number] = entry
    return list(entries.values())


class Record:
    """Open for appending, by one process at a time."""

    def __init__(self, folder: Path, tier: str, commit: str) -> None:
        self._logs, self.commit = folder / tier, commit
        self._logs.mkdir(parents=True, exist_ok=True)
        self._file = (folder / f"{tier}.jsonl").open("ab+")
        try:
            fcntl.flock(self._file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            self._file.close()
            raise UsageError(f"another run of the tier {tier} uses {folder}; wait for it, or stop it") from None
        self.entries = read(folder, tier)
        # A power failure may have cut the last line off.
        if self._file.tell() > 0 and os.pread(self._file.fileno(), 1, self._file.tell() - 1) != b"\n":
            self._file.write(b"\n")

    def close(self) -> None:
        self._file.close()

    def run(self, step: Step, action: Callable[[Step], Step]) -> Step:
        """The seeds are on disk before they are used."""
        name = re.sub(r"[^\w.]+", "-", f"{self._next_number()} {step.name} {step.part}".strip())
        entry = self.add(replace(step, log=str(self._logs / f"{name}.log")))
        say(f"{step.title()}: begins; output in {entry.step.log}")
        self.entries[-1] = entry = replace(entry, step=action(entry.step))
        self._append(entry)
        say(f"{step.title()}: {entry.step.result} after {entry.step.seconds:.0f} s")
        return entry.step

    def add(self, step: Step) -> Entry:
        entry = Entry(self._next_number(), time.strftime("%FT%TZ", time.gmtime()), self.commit, step)
        self.entries.append(entry)
        self._append(entry)
        return entry

    def _next_number(self) -> int:
        return self.entries[-1].number + 1 if self.entries else 1

    def _append(self, entry: Entry) -> None:
        fields = {"number": entry.number, "began": entry.began, "commit": entry.commit, **asdict(entry.step)}
        self._file.write(json.dumps(fields | {"seconds": round(entry.step.seconds, 2)}).encode() + b"\n")
        self._file.flush()
        os.fsync(self._file.fileno())
