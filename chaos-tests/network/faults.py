"""Ways to make a member's machine wrong without stopping it."""

import shutil
from contextlib import ExitStack
from pathlib import Path

from machine import DATA, SERVICE_ENVIRONMENT, Machine
from system import ScenarioError

OFFSET_FILE = "/etc/clock-offset"


def install_clock(machine: Machine) -> None:
    """From its next start, the member's wall clock follows `set_clock`. All machines share the kernel's."""
    library = next(Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1"), None)
    if library is None:
        raise ScenarioError("libfaketime is missing: apt install faketime")
    shutil.copy(library, machine.file("/usr/lib/libfaketime.so"))
    set_clock(machine, 0)
    with machine.file(SERVICE_ENVIRONMENT).open("a") as environment:
        environment.write(
            f"LD_PRELOAD=/usr/lib/libfaketime.so\nFAKETIME_TIMESTAMP_FILE={OFFSET_FILE}\n"
            "FAKETIME_CACHE_DURATION=1\nFAKETIME_DONT_FAKE_MONOTONIC=1\n"
        )


def set_clock(machine: Machine, ahead_secs: int) -> None:
    new = machine.file(f"{OFFSET_FILE}.new")
    new.write_text(f"{ahead_secs:+}\n")
    new.replace(machine.file(OFFSET_FILE))


def move_to_small_volume(machine: Machine, cleanup: ExitStack) -> None:
    """Restarts the member on a file system that can be filled."""
    machine.run(
        f"systemctl stop hsraft && cp -a {DATA} data && mount -t tmpfs -o size=700m volume {DATA} &&"
        f"cp -a data/. {DATA} && rm -r data && systemctl start hsraft"
    )
    cleanup.callback(machine.run, f"systemctl stop hsraft; umount {DATA}")


def fill_volume(machine: Machine) -> None:
    """Leaves 10 MiB, also after the member has released its reserve."""
    rest = f"$(($(df --output=avail -k {DATA} | tail -n 1) - 10240))"
    # The space of the reserve is free only some time after its name has gone.
    machine.run(
        f"reserve=$(du -k {DATA}/reserve | cut -f 1) && fallocate -l {rest}K {DATA}/filler1 &&"
        f"until [ {rest} -gt $((reserve / 2)) ]; do sleep 0.05; done && fallocate -l {rest}K {DATA}/filler2"
    )


def free_volume(machine: Machine) -> None:
    machine.run(f"rm {DATA}/filler?")
