"""The setting of one alert case: its clusters, and a Prometheus of its own with the shipped alerts."""

import contextlib
import enum
import re
import socketserver
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from outside import HttpHandler, Service
from prometheus import FOLDER, Prometheus, run_prometheus
from support.launcher import Cluster, wait_for

SPEED_UP = 60
FOR_S_MAX = 10
CALL_INTERVAL_S = 0.4


def compressed_rules() -> str:
    """The shipped alerts, with a second for each minute of a range or of `for`. Thresholds stay as they are."""

    def seconds(match: re.Match[str]) -> int:
        return int(match[1]) * {"m": 60, "h": 3600, "d": 86400}[match[2]] // SPEED_UP

    rules = (FOLDER / "alerts.yaml").read_text()
    rules = re.sub(r"\[(\d+)([mhd])\]", lambda match: f"[{seconds(match)}s]", rules)
    return re.sub(r"\bfor: (\d+)([mhd])\b", lambda match: f"for: {min(seconds(match), FOR_S_MAX)}s", rules)


class Onset(enum.Enum):
    AT_START = "exists when the node starts"
    LATER = "begins after Prometheus has seen a healthy cluster"


@dataclass(frozen=True)
class Case:
    name: str
    onset: Onset
    alerts: frozenset[str]
    run: Callable[["Experiment"], None]


class Cases:
    def __init__(self) -> None:
        self.all: list[Case] = []

    def add(self, onset: Onset, *alerts: str) -> Callable[[Callable[["Experiment"], None]], None]:
        """Decorates a function that causes a fault and calls `wait_for_alerts`. `alerts`: all that must fire."""
        return lambda run: self.all.append(Case(run.__name__, onset, frozenset(alerts), run))


class Experiment(contextlib.ExitStack):
    """Ends all that it has started. Each check waits for its condition, so a busy machine only delays it."""

    prometheus: Prometheus

    def __init__(self, binary: Path, faults_library: Path, folder: Path, expected: frozenset[str]) -> None:
        super().__init__()
        folder.mkdir()
        self.binary, self.faults_library, self.folder, self.expected = binary, faults_library, folder, expected
        self.clusters: list[Cluster] = []
        # The addresses of their metrics.
        self.gateways: list[str] = []
        self.has_checked_alerts = False

    def cluster(self, size: int, job: str = "quorate") -> Cluster:
        cluster = Cluster(self.binary, self.folder / job, size, job)
        for node in cluster.nodes:
            node.environment["LD_PRELOAD"] = str(self.faults_library)
        self.clusters.append(cluster)
        self.callback(cluster.kill)
        return cluster

    def service(self, handler: type[socketserver.BaseRequestHandler] = HttpHandler) -> Service:
        service = Service(handler)
        self.callback(service.stop)
        return service

    def start_prometheus(self) -> None:
        rules = compressed_rules()
        prometheus = run_prometheus(self.folder / "prometheus", self.clusters, rules, self.gateways)
        self.prometheus = self.enter_context(prometheus)

    def start(self) -> None:
        """Starts Prometheus and all nodes, without waiting for them."""
        self.start_prometheus()
        for cluster in self.clusters:
            cluster.start()

    def start_healthy(self) -> None:
        self.start()
        for cluster in self.clusters:
            cluster.wait_until_ready()
        self.wait_until_quiet()

    def keep_calling(self, call: Callable[[], object]) -> None:
        """Calls at a fixed rate, even while earlier calls wait."""
        stop = threading.Event()

        def repeat() -> None:
            with ThreadPoolExecutor(64) as calls:
                while not stop.wait(CALL_INTERVAL_S):
                    calls.submit(call)

        threading.Thread(target=repeat).start()
        self.callback(stop.set)

    def wait_for_series(self, expression: str) -> None:
        wait_for(expression, lambda: self.prometheus.query(expression))

    def active_alerts(self) -> list[Any]:
        """Pending and firing alerts."""
        rules = [rule for group in self.prometheus.get("rules")["groups"] for rule in group["rules"]]
        for rule in rules:
            assert rule["health"] != "err", f"{rule['name']}: {rule['lastError']}"
        if not rules or any(rule["health"] != "ok" for rule in rules):
            raise OSError("the rules have not been evaluated")
        # If time is skipped during a flush, that flush seems to take as long.
        has_skipped = any(node.has_skipped_time for cluster in self.clusters for node in cluster.nodes)
        ignored = {"QuorateDiskSlow"} - self.expected if has_skipped else set()
        return [alert for rule in rules if rule["name"] not in ignored for alert in rule["alerts"]]

    def wait_for_targets(self) -> None:
        """Before the first scrapes, no alert says anything about the nodes."""
        nodes = sum(len(cluster.nodes) for cluster in self.clusters)
        self.wait_for_series(f"count(up) == {nodes + len(self.gateways)}")

    def wait_until_quiet(self, seconds: float = 1) -> None:
        """Waits until no alert has been pending or firing for this time."""
        self.wait_for_targets()
        since = time.monotonic()

        def check() -> bool:
            nonlocal since
            if alerts := self.active_alerts():
                since = time.monotonic()
                raise OSError(describe(alerts))
            return time.monotonic() - since >= seconds

        wait_for("a time without alerts", check)

    def wait_for_alerts(self, **labels: str) -> None:
        """Waits until the alerts of the case fire and no other is pending. One must have these labels ("": none)."""
        self.wait_for_targets()

        def check() -> list[Any]:
            active = self.active_alerts()
            firing = [alert for alert in active if alert["state"] == "firing"]
            has_labels = any(all(alert["labels"].get(k, "") == v for k, v in labels.items()) for alert in firing)
            if not (names(active) == names(firing) == self.expected and has_labels):
                raise OSError(describe(active))
            return firing

        for alert in wait_for(f"{sorted(self.expected)} with the labels {labels}", check):
            # Prometheus shows a template's error in its text, and a missing label as nothing.
            summary = alert["annotations"]["summary"]
            assert not re.search(r"<error|  |^ | $", summary), f"incomplete summary: {summary!r}"
        self.has_checked_alerts = True


def names(alerts: list[Any]) -> set[str]:
    return {alert["labels"]["alertname"] for alert in alerts}


def describe(alerts: list[Any]) -> str:
    return "; ".join(f"{alert['state']} {alert['labels']}" for alert in alerts) or "no alert is pending or firing"
