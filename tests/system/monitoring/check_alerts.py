#!/usr/bin/env python3
"""Causes the fault of each alert on real nodes, and checks that the alert fires in a real Prometheus.

Needs Linux, prometheus, cc and openssl. Add cases to one of the files *_cases.py.
"""

import argparse
import re
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

import cluster_cases
import gateway_cases
import node_cases
import store_cases
from experiment import Case, Experiment, Onset
from outside import Skipped
from prometheus import FOLDER
from support.launcher import interrupted

# The cases with several nodes take longest, so they start first.
CASES = cluster_cases.cases.all + gateway_cases.cases.all + store_cases.cases.all + node_cases.cases.all
# A case waits most of the time.
CONCURRENT_CASES = 10
LOG_LINES = 8


def missing_cases_and_runbooks() -> list[str]:
    rules = (FOLDER / "alerts.yaml").read_text()
    alerts = re.findall(r"\balert: (\w+)", rules)
    missing = [
        f"{alert} has no case in which its fault {onset.value}"
        for alert in alerts
        for onset in Onset
        if not any(alert in case.alerts and case.onset is onset for case in CASES)
    ]
    runbooks = (FOLDER / "../../docs/operators/runbooks.md").read_text()
    headings = re.findall(r'(?:<a id="([\w-]+)"></a>\s+)?## (.+)\s+`(\w+)`', runbooks)
    # A renamed section keeps its released anchor.
    sections = {kept or title.lower().replace(" ", "-"): name for kept, title, name in headings}
    links = dict(re.findall(r"\balert: (\w+)(?:(?!alert:).)*runbooks\.md#([\w-]+)", rules, re.DOTALL))
    return missing + [f"{alert} has no runbook" for alert in alerts if sections.get(links.get(alert, "")) != alert]


def run(case: Case, binary: Path, folder: Path) -> str:
    """Prints and returns the outcome."""
    if interrupted.is_set():
        return "failed"
    start, outcome, details = time.monotonic(), "passed", ""
    experiment = Experiment(binary, folder / "faults.so", folder / case.name, case.alerts)
    try:
        with experiment:
            case.run(experiment)
        assert experiment.has_checked_alerts or not case.alerts, "the case does not call wait_for_alerts"
    except Skipped as reason:
        outcome, details = "skipped", f"skipped: {reason}\n"
    except Exception:  # noqa: BLE001 - the other cases continue
        outcome, details = "failed", traceback.format_exc()
        for node in (node for cluster in experiment.clusters for node in cluster.nodes):
            details += f"Log of {node.instance}:\n" + "".join(node.log().splitlines(keepends=True)[-LOG_LINES:])
    alerts = ", ".join(sorted(case.alerts)) or "no alert"
    print(f"{outcome:7} {time.monotonic() - start:3.0f} s  {case.name} ({alerts})\n{details}", end="", flush=True)
    return outcome


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="the program quorate")
    parser.add_argument("names", nargs="*", metavar="NAME", help="parts of names of cases or alerts (default: all)")
    options = parser.parse_args()
    if missing := missing_cases_and_runbooks():
        sys.exit("\n".join(missing))
    if sys.platform != "linux":
        print("skipped: the faults need Linux")
        return 0
    parts = options.names or [""]
    cases = [case for case in CASES if any(part in name for part in parts for name in (case.name, *case.alerts))]
    if not cases:
        parser.error(f"no such case; choose from {', '.join(case.name for case in CASES)}")
    for number in (signal.SIGINT, signal.SIGTERM):
        signal.signal(number, lambda *_: interrupted.set())
    with tempfile.TemporaryDirectory(prefix="quorate-alerts.") as name, ThreadPoolExecutor(CONCURRENT_CASES) as pool:
        folder = Path(name)
        source = Path(__file__).with_name("faults.c")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", folder / "faults.so", source], check=True)
        outcomes = list(pool.map(lambda case: run(case, options.binary.resolve(), folder), cases))
    print("alerts: " + ", ".join(f"{outcomes.count(each)} {each}" for each in ("passed", "failed", "skipped")))
    return 1 if "failed" in outcomes else 0


if __name__ == "__main__":
    sys.exit(main())
