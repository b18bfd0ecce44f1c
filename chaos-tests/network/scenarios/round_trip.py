"""The round trip goes from 1 ms to 250 ms and back under a steady writer, and no operator acts."""

import time
from collections.abc import Sequence

import cluster
from machine import Machine
from network import Links
from scenarios.context import Context
from system import wait_until
from writer import Writer

PAUSE_SECS = 5
STALL_SECS = 30

# Round trips in milliseconds, and for how many seconds each lasts at least. The last step lets the cluster return to
# its fastest timing, from which the next rise is hardest.
COURSES = {
    "in steps": [(40, 3), (80, 3), (160, 3), (250, 6), (160, 2), (80, 2), (40, 2), (1, cluster.ADAPTATION_SECS)],
    "at once": [(250, 10), (1, cluster.ADAPTATION_SECS)],
}


def run(context: Context) -> None:
    members = cluster.form(context.lab, 3)
    cluster.shape(context.lab, members, Links(round_trip_ms=1))
    writer = Writer()
    with writer.steadily(members):
        for _ in range(context.lab.options.runs):
            for name, course in COURSES.items():
                began = time.monotonic()
                for round_trip_ms, secs in course:
                    _hold(context, members, writer, round_trip_ms, secs)
                pause = max(writer.longest_pause([member], began) for member in members)
                context.results.seconds(f"longest pause at any member, {name}", pause, goal=PAUSE_SECS)
    cluster.wait_until_healthy(members)
    context.results.count("failed writes", len(writer.failed()))
    context.results.count("acknowledged writes that are lost", writer.count_lost(members), goal=0)


def _hold(context: Context, members: Sequence[Machine], writer: Writer, round_trip_ms: int, secs: int) -> None:
    """Lasts until writes work, so that the next step cannot rescue a cluster that is stuck at this one."""
    began = time.monotonic()
    cluster.shape(context.lab, members, Links(round_trip_ms=round_trip_ms))
    changed = time.monotonic()
    time.sleep(max(0, began + secs - changed))

    def obstacle() -> str | None:
        served = {write.member for write in writer.acknowledged(since=changed)}
        errors = [write.error for write in writer.failed(since=changed)]
        return None if len(served) == len(members) else f"{len(served)} of them do; last error: {errors[-1:]}"

    wait_until(f"all members take writes at {round_trip_ms} ms", obstacle, STALL_SECS)
