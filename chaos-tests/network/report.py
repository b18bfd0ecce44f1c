"""Measurements, their goals, and the table of both."""

import math
import statistics
import time
from dataclasses import dataclass, field


@dataclass(frozen=True)
class Measurement:
    """For every value, less is better. An infinite one stands for something that never happened."""

    scenario: str
    what: str
    value: float
    unit: str
    goal: float | None

    @property
    def misses_goal(self) -> bool:
        return math.isinf(self.value) or (self.goal is not None and self.value > self.goal)


@dataclass
class Results:
    """Of one scenario."""

    scenario: str
    measurements: list[Measurement] = field(default_factory=list)
    error: str | None = None
    """Why it did not reach its end."""

    @property
    def passed(self) -> bool:
        return self.error is None and not any(measurement.misses_goal for measurement in self.measurements)

    def say(self, text: str) -> None:
        print(f"{time.strftime('%T')}  {self.scenario}: {text}", flush=True)

    def seconds(self, what: str, value: float, goal: float | None = None) -> None:
        self._add(Measurement(self.scenario, what, value, "s", goal))

    def count(self, what: str, value: int, goal: int | None = None) -> None:
        self._add(Measurement(self.scenario, what, value, "", goal))

    def rate(self, what: str, value: float, unit: str, goal: float | None = None) -> None:
        self._add(Measurement(self.scenario, what, value, unit, goal))

    def _add(self, measurement: Measurement) -> None:
        self.measurements.append(measurement)
        verdict = "  MISSED" if measurement.misses_goal else ""
        self.say(f"{measurement.what}: {_format(measurement.value, measurement.unit)}{verdict}")


def render(all_results: list[Results]) -> str:
    """A Markdown table, followed by the errors."""
    series: dict[tuple[str, str], list[Measurement]] = {}
    for results in all_results:
        for measurement in results.measurements:
            series.setdefault((measurement.scenario, measurement.what), []).append(measurement)
    rows = [["scenario", "measurement", "runs", "median", "worst", "goal", "result"], *map(_row, series.values())]
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    rows.insert(1, ["-" * width for width in widths])
    lines = ["| " + " | ".join(map(str.ljust, row, widths)) + " |" for row in rows]
    lines += [f"\n{results.scenario} FAILED: {results.error}" for results in all_results if results.error is not None]
    return "\n".join(lines) + "\n"


def _row(series: list[Measurement]) -> list[str]:
    first, values = series[0], [measurement.value for measurement in series]
    misses = sum(measurement.misses_goal for measurement in series)
    return [
        first.scenario,
        first.what,
        str(len(values)),
        _format(statistics.median(values), first.unit),
        _format(max(values), first.unit),
        "" if first.goal is None else f"{first.goal:g} {first.unit}".strip(),
        f"MISSED in {misses}" if misses else "" if first.goal is None else "met",
    ]


def _format(value: float, unit: str) -> str:
    if math.isinf(value):
        return "never"
    return f"{value:.2f} {unit}" if unit else f"{value:g}"
