"""Compares what a read and an approved write cost at a gateway with few and with many tools."""

import contextlib
import json
import re
import shutil
import sys
import tempfile
import uuid
from collections.abc import Callable
from pathlib import Path

from support.bed import admit_all_agents
from support.client import request
from support.launcher import wait_for
from support.ledger import HOLDING_PROCESS, Endpoint, LedgerBed, start_bed
from support.mcp_client import Client

# The ledger has four tools, and three of them write. The gateway gets it under several names.
TOOLS_OF_LEDGER = 4
FEW_TOOLS, MANY_TOOLS = 32, 300
WARM_UP_CALLS = 3


def start_gateway(bed: LedgerBed, tools: int) -> Endpoint:
    config = bed.folder / "mcp.json"
    server = json.loads(config.read_text())["mcpServers"]["ledger"]
    servers = {f"ledger{number}": server for number in range(tools // TOOLS_OF_LEDGER)}
    config.write_text(json.dumps({"mcpServers": servers}))
    (bed.folder / "mcp.lock.json").unlink()
    shutil.rmtree(bed.folder / HOLDING_PROCESS)
    options = ["--mcp-config=mcp.json", "--agents=anyone", "--approvers=g_finance"]
    bed.operate("gateway", "init", *options, LEDGER_KEY=bed.ledger_key)
    admit_all_agents(bed.folder / HOLDING_PROCESS / "bindings.yaml")
    bed.operate("process", "apply", "--yes", HOLDING_PROCESS)
    return bed.start_gateway(f"--hold={HOLDING_PROCESS}")


def counters(bed: LedgerBed, gateway: Endpoint) -> dict[str, float]:
    found = re.search(r"^quorate_allocations_total (\d+)", request(bed.node.admin_port, "/metrics")[1], re.MULTILINE)
    assert found, "the node does not count its allocations"
    threads = Path(f"/proc/{gateway.process.pid}/task").glob("*/schedstat")
    cpu_ns = sum(int(thread.read_text().split()[0]) for thread in threads)
    return {"node_allocations": int(found[1]), "gateway_cpu_ms": cpu_ns / 1e6}


def measure_costs(bed: LedgerBed, tools: int, calls: int) -> dict[str, float]:
    """Returns the costs of one call. They include the background work of that time."""
    gateway = start_gateway(bed, tools)
    approver = bed.cluster.token("--human", "fin@example.com", "--groups", "g_finance")

    def read() -> None:
        client.call(client.name_of("get_order"), {"order": str(uuid.uuid4())})

    def approved_write() -> None:
        arguments = {"order": str(uuid.uuid4()), "note": "Sent."}
        held = client.request("tools/call", {"name": client.name_of("add_note"), "arguments": arguments})
        run = held["_meta"]["quorate/call"]["id"]
        [item] = wait_for("the approval", lambda: bed.call("get_run", {"runId": run})["workItems"])
        decision = {"runId": run, "workItemId": item["id"], "snapshot": item["snapshot"], "decision": "approved"}
        bed.call("decide", decision, approver)
        ended = client.request("tools/call", {"name": "wait_for_call", "arguments": {"id": run, "seconds": 50}})
        assert ended["_meta"]["quorate/call"]["state"] == "done", ended

    kinds: dict[str, Callable[[], None]] = {"read": read, "write": approved_write}
    costs: dict[str, float] = {}
    with contextlib.closing(Client(gateway, bed.cluster.agent)) as client:
        for kind, call in kinds.items():
            for _ in range(WARM_UP_CALLS):
                call()
            before = counters(bed, gateway)
            for _ in range(calls):
                call()
            for name, after in counters(bed, gateway).items():
                costs[f"{kind}_{name}"] = round((after - before[name]) / calls, 2)
    return costs


def compare_tool_counts(binary: Path, calls: int) -> dict[str, dict[str, float]]:
    def costs_with(tools: int) -> dict[str, float]:
        print(f"a gateway with {tools} tools", file=sys.stderr)
        with tempfile.TemporaryDirectory() as folder, start_bed(binary, Path(folder), 1) as bed:
            return measure_costs(bed, tools, calls)

    few = costs_with(FEW_TOOLS)
    many = costs_with(MANY_TOOLS)
    return {"few": few, "many": many, "ratio": {name: round(many[name] / few[name], 2) for name in few}}
