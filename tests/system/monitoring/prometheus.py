"""A real Prometheus on the loopback interface, for the tests of the alerts and the dashboard."""

import contextlib
import json
import subprocess
import urllib.parse
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from support.client import request
from support.launcher import ROOT, Cluster, free_port

# The alerts and the dashboard that ship.
FOLDER = ROOT / "deploy" / "monitoring"


class Prometheus:
    """Scrapes and evaluates once a second."""

    def __init__(self, port: int) -> None:
        self.port = port

    def get(self, path: str) -> Any:
        status, answer = request(self.port, f"/api/v1/{path}")
        if status == 503:
            raise OSError("Prometheus is starting")
        assert status == 200, f"{urllib.parse.unquote_plus(path)}: {answer}"
        return json.loads(answer)["data"]

    def query(self, expression: str) -> Any:
        return self.get("query?" + urllib.parse.urlencode({"query": expression}))["result"]


@contextlib.contextmanager
def run_prometheus(
    folder: Path, clusters: list[Cluster], rules: str = "", gateways: Sequence[str] = ()
) -> Iterator[Prometheus]:
    folder.mkdir()
    jobs = [
        {"job_name": cluster.job, "static_configs": [{"targets": [node.instance for node in cluster.nodes]}]}
        for cluster in clusters
    ]
    jobs.append({"job_name": "quorate-gateway", "static_configs": [{"targets": list(gateways)}]})
    intervals = {"scrape_interval": "1s", "evaluation_interval": "1s"}
    config = {"global": intervals, "rule_files": ["alerts.yaml"], "scrape_configs": jobs}
    (folder / "prometheus.yml").write_text(json.dumps(config))
    (folder / "alerts.yaml").write_text(rules)
    port = free_port()
    command = ["prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data", "--log.level=error"]
    with subprocess.Popen([*command, f"--web.listen-address=127.0.0.1:{port}"], cwd=folder) as process:
        try:
            yield Prometheus(port)
        finally:
            process.kill()
