#!/usr/bin/env python3
"""Draws the English dashboards without Grafana, from their JSON and a Prometheus server. Needs matplotlib.

pictures.py URL MINUTES FOLDER
"""

import json
import re
import sys
import textwrap
import time
import urllib.parse
import urllib.request
from pathlib import Path

from matplotlib.figure import Figure
from matplotlib.ticker import EngFormatter

sys.dont_write_bytecode = True
from boards import HERE, as_asked

STEP_SECONDS = 5


def format_value(value, unit):
    match unit:
        case "bytes" | "Bps":
            return EngFormatter("B" if unit == "bytes" else "B/s", places=1)(value)
        case "s" | "dtdurations":
            return f"{value / 86400:.0f} days" if value > 86400 else f"{value:.4g} s"
        case "ops" | "reqps" | "pps":
            return f"{value:.3g}/s"
        case _:
            return f"{value:.4g}"


def fetch(panel, url, begin, end):
    """Each series of a panel: its legend, minutes before the end, and values."""
    for target in panel["targets"]:
        span = {"start": end if target["instant"] else begin, "end": end, "step": STEP_SECONDS}
        query = urllib.parse.urlencode({"query": as_asked(target["expr"]), **span})
        with urllib.request.urlopen(f"{url}/api/v1/query_range?{query}", timeout=30) as reply:
            result = json.load(reply)["data"]["result"]
        for one in result:
            legend = re.sub(r"{{(\w+)}}|__auto", lambda label: one["metric"].get(label[1], ""), target["legendFormat"])
            yield legend, [(at - end) / 60 for at, _ in one["values"]], [float(value) for _, value in one["values"]]


def draw(axes, panel, series):
    defaults = panel["fieldConfig"]["defaults"]

    def number(value, _position=None):
        return format_value(value, defaults["unit"])

    mappings = [mapping["options"] for mapping in defaults["mappings"] if mapping["type"] == "value"]
    words = {float(value): word for mapping in mappings for value, word in mapping.items()}
    axes.set_title(panel["title"], loc="left", fontsize=10, fontweight="bold")
    axes.tick_params(labelsize=8)
    match panel["type"] if series else "empty":
        case "empty":
            write(axes, defaults.get("noValue", "No data"), 14)
        case "stat" if len(panel["targets"]) > 1:
            write(axes, "\n".join(f"{legend}: {number(values[-1])}" for legend, _, values in series), 14)
        case "stat":
            legend, _, values = series[0]
            write(axes, legend or words.get(values[-1], {}).get("text") or number(values[-1]), 22)
        case "bargauge":
            bars = axes.barh([legend[:12] for legend, _, _ in series], [values[-1] for _, _, values in series])
            axes.bar_label(bars, fmt=number, fontsize=8)
            axes.set(xticks=[], xmargin=0.15, ylim=(max(len(series), 5), -1))
        case "state-timeline":
            for legend, minutes, values in series:
                colours = [words[value]["color"].replace("text", "grey") for value in values]
                axes.barh([legend] * len(values), STEP_SECONDS / 60, left=minutes, color=colours)
        case "heatmap":
            below = {}
            for bound, minutes, values in sorted(series, key=lambda one: float(one[0])):
                own = [value - below.get(minute, 0) for minute, value in zip(minutes, values)]
                most = max(max(values) for _, _, values in series)
                axes.scatter(minutes, [f"≤ {bound} s"] * len(own), c=own, cmap="Oranges", marker="s", vmin=0, vmax=most)
                below = dict(zip(minutes, values))
        case _:
            for legend, minutes, values in series:
                axes.plot(minutes, values, ".", label=legend.strip() or "all", markersize=4)
            axes.yaxis.set_major_formatter(number)
            axes.legend(fontsize=7, loc="upper left")


def write(axes, text, size):
    axes.set_axis_off()
    axes.text(0, 0.5, text, fontsize=size, va="center")


def main(url, minutes, folder):
    end = int(time.time())
    for file in sorted((HERE / "dashboards/en").glob("*.json")):
        board = json.loads(file.read_text(encoding="utf-8"))
        rows = 2 + max(panel["gridPos"]["y"] + panel["gridPos"]["h"] for panel in board["panels"])
        figure = Figure(figsize=(16, rows * 0.33), dpi=80)
        figure.text(0.01, 1 - 1 / rows, f"{board['title']}: the last {minutes} minutes, drawn by pictures.py", fontsize=14)
        for panel in board["panels"]:
            x, y, width, height = (panel["gridPos"][key] for key in "xywh")
            axes = figure.add_axes(((x + 1.5) / 24.5, 1 - (y + height + 1) / rows, (width - 1.8) / 24.5, (height - 2) / rows))
            if panel["type"] == "text":
                write(axes, textwrap.fill(panel["options"]["content"].replace("*", ""), 190), 10)
            else:
                draw(axes, panel, list(fetch(panel, url, end - 60 * int(minutes), end)))
        Path(folder).mkdir(parents=True, exist_ok=True)
        figure.savefig(Path(folder) / f"{file.stem}.png")


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) == 4 else __doc__)
