"""A real Prometheus that runs the files of deploy/prometheus as they are."""

import http.client
import json
import shutil
import subprocess
import urllib.parse
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

from lab import Lab
from system import ScenarioError, end, inside, start, wait_until

SHIPPED = Path(__file__).resolve().parents[2] / "deploy/prometheus"
HOST_NUMBER = 100
PORT = 9090
# What tells two alerts of one rule apart: the member, or the node.
SUBJECT_LABELS = ("member", "hostname", "name")


class Prometheus:
    """On a host of its own, as far from the members as they are from each other."""

    def __init__(self, lab: Lab, api_key: str, logs: Path, cleanup: ExitStack) -> None:
        if not (shutil.which("prometheus") and shutil.which("promtool")):
            raise ScenarioError("programs are missing; run: apt install prometheus")
        self.host = lab.network.add_host("prom", HOST_NUMBER, HOST_NUMBER, cleanup)
        self._folder = lab.folder / "prometheus"
        self._authority = lab.authority
        self._log = logs / "prometheus.log"
        shutil.copytree(SHIPPED, self._folder / "etc/prometheus")
        cleanup.callback(shutil.rmtree, self._folder)
        (self._folder / "etc/prometheus/hsraft.key").write_text(api_key)
        (self._folder / "etc/resolv.conf").write_text(f"nameserver {lab.network.gateway}\n")
        self._process: subprocess.Popen[bytes]
        self.start()
        cleanup.callback(lambda: end(self._process))

    def start(self) -> None:
        self._process = start(
            *("ip", "netns", "exec", self.host.namespace, "env", "-i", f"SSL_CERT_FILE={self._authority}"),
            *("unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc && exec "$@"', self._folder / "etc"),
            *(str(shutil.which("prometheus")), "--config.file=/etc/prometheus/prometheus.yml"),
            *(f"--storage.tsdb.path={self._folder}/data", f"--web.listen-address=127.0.0.1:{PORT}"),
            log=self._log,
        )

        def obstacle() -> str | None:
            try:
                self.query("up")
            except (OSError, ScenarioError) as error:
                return str(error)
            return None

        wait_until("Prometheus answers", obstacle, 60)

    def stop(self) -> None:
        # On SIGTERM, Prometheus would store a scrape that is under way as failed.
        self._process.kill()
        self._process.wait()

    def alerts(self, *states: str) -> set[str]:
        """Each as its name, followed by the member or node it is about."""
        alerts = [alert["labels"] for alert in self._get("alerts")["alerts"] if alert["state"] in states]
        return {
            " ".join([labels["alertname"], *(labels[name] for name in SUBJECT_LABELS if name in labels)])
            for labels in alerts
        }

    def rules(self) -> list[Any]:
        return [rule for group in self._get("rules")["groups"] for rule in group["rules"]]

    def metric_names(self) -> set[str]:
        return set(self._get("label/__name__/values"))

    def query(self, expression: str) -> list[float]:
        return [float(series["value"][1]) for series in self._get("query", query=expression)["result"]]

    def query_range(self, expression: str, begin: int, end: int, step_secs: int) -> Any:
        return self._get("query_range", query=expression, start=begin, end=end, step=step_secs)["result"]

    def _get(self, path: str, **parameters: str | int) -> Any:
        with inside(self.host.namespace), closing(http.client.HTTPConnection("127.0.0.1", PORT, 30)) as server:
            server.request("GET", f"/api/v1/{path}?{urllib.parse.urlencode(parameters)}")
            response = server.getresponse()
            body = response.read().decode()
        if response.status != 200:
            raise ScenarioError(f"Prometheus answers {path} {parameters} with {response.status}: {body}")
        return json.loads(body)["data"]
