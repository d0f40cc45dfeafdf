"""Runs the official conformance suite of MCP against one server, directly and through a gateway, and compares.

    gateway_conformance.py BINARY [COMMAND...]

COMMAND starts another server, such as that in the suite's repository. It gets its port in the variable PORT.
"""

import json
import os
import re
import subprocess
import sys
from fnmatch import fnmatch
from pathlib import Path

from gateway import HOLD, Gateway, prepare, token_of
from isolated import SUITE, find_node, install_node, isolated_bed, start_hosted
from support.bed import Bed
from support.client import Json, request
from support.launcher import ROOT, free_port, wait_for

SERVER = "s"
# Each revision, with the number of scenarios that must pass both ways with our own server.
REVISIONS = {"2025-11-25": 22, "2026-07-28": 26}
# Patterns of SCENARIO/CHECK, by the row of docs/reference/gateway.md that has their reason.
EXCEPTIONS = {
    "Sampling, elicitation and roots": [
        "*sampling/*",
        "*elicitation*/*",
        "input-required-result-*",
        "server-stateless/sep-2575-server-rejects-undeclared-capability",
        "server-stateless/sep-2575-missing-capability-http-400",
    ],
    "Session ids and resumed streams": ["server-sse-multiple-streams/*-session", "server-sse-polling/*"],
    "`$schema` and `additionalProperties: false`": ["json-schema-*-$schema", "json-schema-*-additionalProperties"],
    "Log messages": ["logging-set-level/*", "tools-call-with-logging/*"],
    "Subscriptions to resources": ["resources-subscribe/*", "resources-unsubscribe/*"],
}


def start_server(bed: Bed, command: list[str]) -> int:
    if not command:
        return start_hosted(bed, "fixtures.mjs", ROOT / "node/http/src/http/tests/conformance/results.json")
    port = free_port()
    environment = {"PATH": os.environ["PATH"], "PORT": str(port)}
    bed.processes.append(subprocess.Popen(command, env=environment, stdout=subprocess.DEVNULL))
    wait_for("the server", lambda: request(port, "/"))
    return port


def start_gateway(bed: Bed, server_port: int) -> int:
    """The suite cannot wait for a person, so the bindings make each tool a read."""
    servers = {SERVER: {"url": f"http://127.0.0.1:{server_port}/mcp"}}
    (bed.folder / "mcp.json").write_text(json.dumps({"mcpServers": servers}))
    prepare(bed, {})
    accepted = json.loads((bed.folder / "mcp.lock.json").read_text())["tools"].values()
    reads = {f"{SERVER}/{tool['definition']['name']}": {"writes": False} for tool in accepted}
    bindings = {"roles": {"approver": "g_finance"}, "tools": {"propose": reads}}
    bindings["access"] = {"agents": {"*": ["agent:key:gateway"]}}
    (bed.folder / HOLD / "bindings.yaml").write_text(json.dumps(bindings))
    bed.operate("process", "apply", "--yes", str(bed.folder / HOLD))
    gateway = Gateway(bed)
    gateway.start()
    gateway.wait_until_ready()
    return start_hosted(bed, "adapter.mjs", gateway.port, token_of(bed, "suite"), f"{SERVER}__")


def run_suite(bed: Bed, port: int, revision: str) -> dict[str, list[Json]]:
    """Returns the checks of each scenario that have a failure or a warning."""
    packages = install_node(SUITE)
    results = bed.folder / f"results-{port}-{revision}"
    command = [find_node(packages), packages / "node_modules/@modelcontextprotocol/conformance/dist/index.js"]
    command += ["server", f"--requirements={revision}", f"--url=http://127.0.0.1:{port}/mcp", f"--output-dir={results}"]
    subprocess.run(command, env={}, capture_output=True, timeout=600, check=False)
    scenarios = {}
    for file in sorted(results.glob("*/checks.json")):
        name = re.sub(r"^server-|-\d{4}-\d\d-\d\dT.*", "", file.parent.name)
        scenarios[name] = [check for check in json.loads(file.read_text()) if check["status"] in ("FAILURE", "WARNING")]
    return scenarios


def count_unexplained(direct: dict[str, list[Json]], through: dict[str, list[Json]]) -> int:
    assert direct.keys() == through.keys()
    count = 0
    for scenario in (name for name, problems in direct.items() if not problems):
        for check in through[scenario]:
            name = f"{scenario}/{check['id']}"
            rows = [row for row, patterns in EXCEPTIONS.items() if any(fnmatch(name, one) for one in patterns)]
            print(f"known: {name}: {rows[0]}" if rows else f"LOST: {name}: {check.get('errorMessage')}")
            count += not rows
    return count


def main() -> int:
    command = sys.argv[2:]
    has_failed = False
    with isolated_bed(Path(sys.argv[1])) as bed:
        server = start_server(bed, command)
        gateway = start_gateway(bed, server)
        for revision, passed_min in REVISIONS.items():
            direct = run_suite(bed, server, revision)
            through = run_suite(bed, gateway, revision)
            figures = {
                "scenarios": len(direct),
                "passed_directly": sum(not problems for problems in direct.values()),
                "passed_both_ways": sum(not direct[name] and not through[name] for name in direct),
                "unexplained": count_unexplained(direct, through),
            }
            print(json.dumps({"revision": revision, **figures}), flush=True)
            has_failed |= figures["unexplained"] > 0
            has_failed |= not command and figures["passed_both_ways"] < passed_min
    manual = (ROOT / "docs/reference/gateway.md").read_text()
    assert all(f"| {row} |" in manual for row in EXCEPTIONS), "the manual must give each reason"
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
