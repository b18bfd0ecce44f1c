"""Turns what a Prometheus scraped during an outage into a test for `promtool test rules`."""

import itertools
import re
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass

from prometheus import SUBJECT_LABELS, Prometheus

STEP_SECS = 10
RULE_FILES = ("backup-and-integrity.yml", "cluster.yml", "clients.yml", "nodes.yml")
# deploy/grafana/boards.py --check replays the recordings too.
BOARD_METRICS = {"headscale_nodes_info", "headscale_nodes_online", "hsraft_cluster_can_commit", "hsraft_raft_is_leader"}


@dataclass(frozen=True)
class Expectation:
    """What the scenario demands, not what Prometheus did."""

    what: str
    at: float
    selector: str
    alerts: Collection[str]


def render(prometheus: Prometheus, title: str, begin: int, end: int, expectations: Sequence[Expectation]) -> str:
    lines = [
        f"# {title}.",
        "# Recorded by chaos-tests/network/scenarios/monitoring.py; record it again instead of editing it.",
        f"rule_files: [{', '.join(f'../{file}' for file in RULE_FILES)}]",
        f"evaluation_interval: {STEP_SECS}s",
        "tests:",
        f"  - interval: {STEP_SECS}s",
        "    input_series:",
    ]
    for metric in sorted(_metrics_of_rules(prometheus, end - begin) | BOARD_METRICS):
        lines += _series(prometheus, metric, begin, end)
    lines.append("    promql_expr_test:")
    for expectation in expectations:
        lines += [
            f"      # {expectation.what}",
            f"      - eval_time: {round(expectation.at - begin)}s",
            f"        expr: group by (alertname, {', '.join(SUBJECT_LABELS)}) ({expectation.selector})",
            f"        exp_samples:{'' if expectation.alerts else ' []'}",
            *(f"          - {{ labels: '{_labels(alert)}', value: 1 }}" for alert in sorted(expectation.alerts)),
        ]
    return "\n".join(lines) + "\n"


def _metrics_of_rules(prometheus: Prometheus, length_secs: int) -> set[str]:
    """Rules that wait for longer than the recording lasts cannot fire in it, so their metrics are left out."""
    rules = [rule for rule in prometheus.rules() if rule.get("duration", 0) < length_secs]
    words = {word for rule in rules for word in re.findall(r"[a-z][\w:]+", rule["query"])}
    return (words & prometheus.metric_names()) - {rule["name"] for rule in rules}


def _series(prometheus: Prometheus, metric: str, begin: int, end: int) -> Iterator[str]:
    def fetch(expression: str) -> dict[str, dict[int, str]]:
        found = {}
        for series in prometheus.query_range(expression, begin, end, STEP_SECS):
            labels = ",".join(f'{name}="{value}"' for name, value in series["metric"].items() if name != "__name__")
            found[labels] = dict(series["values"])
        return found

    scraped_at = fetch(f"timestamp({metric})")
    for labels, values in fetch(metric).items():
        if "_timestamp" in metric:
            # promtool's clock starts at 0.
            values = {at: str(round(float(value)) - begin) if float(value) else value for at, value in values.items()}
        samples, previous = [], None
        for at in range(begin, end + 1, STEP_SECS):
            current = scraped_at[labels].get(at)
            samples.append("_" if current == previous else "stale" if current is None else values[at])
            previous = current
        yield f"      - {{ series: '{metric}{{{labels}}}', values: {' '.join(_shorten(samples))} }}"


def _shorten(samples: list[str]) -> Iterator[str]:
    """In promtool's notation `_x3` is three gaps, and `5x3` is four fives."""
    for sample, run in itertools.groupby(samples):
        count = len(list(run))
        yield sample if count == 1 else f"_x{count}" if sample == "_" else f"{sample}x{count - 1}"


def _labels(alert: str) -> str:
    name, _, subject = alert.partition(" ")
    label = "name" if name == "HsraftNodeKeyExpires" else "hostname" if name.endswith("NodeDown") else "member"
    return f'{{alertname="{name}", {label}="{subject}"}}' if subject else f'{{alertname="{name}"}}'
