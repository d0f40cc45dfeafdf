"""Measures the time that gateways add to a tool call, and how ours copes with many agents.

The last line is JSON. The exit status is 1 if a goal is missed.
"""

import argparse
import contextlib
import json
import os
import re
import resource
import signal
import statistics
import sys
import tempfile
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

from peers import ContextForge, start_fastmcp
from support.client import Json
from support.ledger import HOLDING_PROCESS, Endpoint, LedgerBed, start_bed
from support.mcp_client import Client
from tool_counts import compare_tool_counts

READ, WRITE = "get_order", "add_note"
PROCESS = "steps: [{ id: work, agent: Add notes., next: end }, { id: end, finish: done }]"
BINDINGS = """
access: { agents: { "*": [through:key:gateway] } }
tools: { work: { ledger/get_order: {}, ledger/add_note: { success: { /status: { equals: succeeded } } } } }
"""
# A step can make 1,000 calls that write.
CALLS_MAX = 900
WARM_UP_CALLS = 20
CONNECTING_THREADS = 8
READERS = 200
# More readers than the gateway has slots must wait for these seconds.
SLOW_READ_S = 3
WRITE_SHARE_MAX = 0.25
MEMORY_MIB_MAX = 200
ROW = "{name:28} adds {added_ms:6.2f} ms  p50 {p50_ms:6.2f}  p99 {p99_ms:6.2f}"


@dataclass
class Series:
    """One kind of call on one path."""

    endpoint: Endpoint
    token: str
    tool: str
    in_claim: bool = False
    # The milliseconds of each call, by round.
    rounds: list[list[float]] = field(default_factory=list)

    def measure(self, bed: LedgerBed, calls: int) -> list[float]:
        """Makes the calls one after another, and checks that each has reached the tool server once."""
        entries_before = len(bed.entries())
        with contextlib.closing(Client(self.endpoint, self.token)) as client:
            claim: Json = {}
            if self.in_claim:
                run = bed.start_run("notes")
                claimed = client.call("claim", {"runId": run, "stepId": "work", "requestId": str(uuid.uuid4())})
                claim = {"quorate_claim": claimed["data"]["token"]}
            name = client.name_of(self.tool)
            times = [self.time_call(client, name, claim) for _ in range(calls)]
        writes = calls if self.tool == WRITE else 0
        assert len(bed.entries()) - entries_before == writes, "the ledger does not have each write once"
        if self.in_claim and writes:
            recorded = [call["outcome"] for call in bed.admin(f"/runs/{run}/calls")["calls"]]
            assert recorded == ["done"] * writes, f"the journal does not have each write once: {recorded}"
        return times

    def time_call(self, client: Client, name: str, claim: Json) -> float:
        # No two calls are the same, so no cache or journal can answer.
        order = str(uuid.uuid4())
        arguments = {"order": order, **claim} | ({"note": "Sent."} if self.tool == WRITE else {})
        start = time.perf_counter()
        answer = client.call(name, arguments)
        milliseconds = (time.perf_counter() - start) * 1000
        assert answer.get("status") == "succeeded" or answer.get("order") == order, answer
        return milliseconds

    def figures(self, direct: "Series") -> dict[str, float]:
        pairs = zip(self.rounds, direct.rounds, strict=True)
        added = [statistics.median(own) - statistics.median(base) for own, base in pairs]
        times = [milliseconds for own in self.rounds for milliseconds in own]
        figures = {
            "added_ms": statistics.median(added),
            "added_min_ms": min(added),
            "added_max_ms": max(added),
            "p50_ms": statistics.median(times),
            "p99_ms": statistics.quantiles(times, n=100, method="inclusive")[-1],
        }
        return {name: round(value, 2) for name, value in figures.items()}


def measure_times(bed: LedgerBed, gateway: Endpoint, rounds: int, calls: int) -> dict[str, dict[str, float]]:
    fastmcp = start_fastmcp(bed)
    forge = ContextForge(bed)
    agent = bed.cluster.agent
    series = {
        "direct_read": Series(bed.ledger, bed.ledger_key, READ),
        "fastmcp_read": Series(fastmcp, bed.ledger_key, READ),
        "quorate_read": Series(gateway, agent, READ),
        "quorate_read_in_claim": Series(gateway, agent, READ, in_claim=True),
        "direct_write": Series(bed.ledger, bed.ledger_key, WRITE),
        "contextforge_write": Series(forge.advised, forge.token, WRITE),
        "contextforge_sessions_write": Series(forge.with_sessions, forge.token, WRITE),
        "quorate_write_in_claim": Series(gateway, agent, WRITE, in_claim=True),
    }
    order = list(series.values())
    for one in order:
        one.measure(bed, WARM_UP_CALLS)
    for number in range(rounds):
        print(f"round {number + 1} of {rounds}", file=sys.stderr)
        first = number % len(order)
        for one in order[first:] + order[:first]:
            one.rounds.append(one.measure(bed, calls))
    direct = {READ: series["direct_read"], WRITE: series["direct_write"]}
    return {name: one.figures(direct[one.tool]) for name, one in series.items()}


def read_mib(pid: int, file: str, name: str) -> float:
    found = re.search(rf"^{name}:\s+(\d+) kB", Path(f"/proc/{pid}/{file}").read_text(), re.MULTILINE)
    assert found, f"/proc/{pid}/{file} has no {name}"
    return round(int(found[1]) / 1024, 1)


def measure_memory(bed: LedgerBed, gateway: Endpoint, agents: int) -> dict[str, float]:
    failures: list[str] = []

    def connect(token: str) -> Client:
        """On a busy machine, the gateway can give up on the cluster. An agent then tries again."""
        while True:
            try:
                client = Client(gateway, token)
                client.call(client.name_of(READ), {"order": "A-17"})
                return client
            except AssertionError as error:
                failures.append(str(error))
                if "does not answer" not in str(error) or len(failures) > agents:
                    raise

    print(f"connecting {agents} agents", file=sys.stderr)
    pid = gateway.process.pid
    with ThreadPoolExecutor(CONNECTING_THREADS) as threads:
        tokens = list(threads.map(lambda number: bed.cluster.token("--agent", f"agent-{number}"), range(agents)))
        before = read_mib(pid, "status", "VmRSS")
        clients = list(threads.map(connect, tokens))
    assert len(os.listdir(f"/proc/{pid}/fd")) > agents, "connections were closed as idle; use a quiet machine"
    figures = {
        "agents": agents,
        "retries": len(failures),
        "rss_before_mib": before,
        "rss_mib": read_mib(pid, "status", "VmRSS"),
        "pss_mib": read_mib(pid, "smaps_rollup", "Pss"),
        "rss_peak_mib": read_mib(pid, "status", "VmHWM"),
    }
    for client in clients:
        client.close()
    return figures


def measure_readers(bed: LedgerBed, gateway: Endpoint) -> dict[str, float]:
    """All agents read at the same moment, first from a fast tool and then from a slow one. None tries again."""
    print(f"{READERS} agents read at once", file=sys.stderr)
    tokens = [bed.cluster.token("--agent", f"reader-{number}") for number in range(READERS)]
    clients = [Client(gateway, token) for token in tokens]
    together = threading.Barrier(READERS)
    refusals: list[str] = []

    def read(client: Client, delay_s: int) -> float:
        together.wait()
        start = time.perf_counter()
        try:
            client.call(client.name_of(READ), {"order": "A-17", "delay_s": delay_s})
        except (AssertionError, OSError) as error:
            refusals.append(str(error))
        return round(time.perf_counter() - start, 2)

    with ThreadPoolExecutor(READERS) as threads:
        fast = max(threads.map(lambda client: read(client, 0), clients))
        slow = max(threads.map(lambda client: read(client, SLOW_READ_S), clients))
    for client in clients:
        client.close()
    for reason in set(refusals):
        print(f"refused {refusals.count(reason)} times: {reason}", file=sys.stderr)
    return {"agents": READERS, "refused": len(refusals), "fast_tool_max_s": fast, "slow_tool_max_s": slow}


def judge(times: dict[str, dict[str, float]], memory: dict[str, float], readers: dict[str, float]) -> Json:
    added = {name: figures["added_ms"] for name, figures in times.items()}
    read_share = max(added["quorate_read"], added["quorate_read_in_claim"]) / added["fastmcp_read"]
    write_share = added["quorate_write_in_claim"] / added["contextforge_write"]
    goals = {
        "read": read_share <= 1,
        "write": write_share <= WRITE_SHARE_MAX,
        "memory": memory["rss_peak_mib"] <= MEMORY_MIB_MAX,
        "readers": readers["refused"] == 0,
    }
    return {
        "read_share": round(read_share, 3),
        "write_share": round(write_share, 3),
        "missed": [name for name, is_met in goals.items() if not is_met],
    }


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--binary", type=Path, required=True, help="the quorate to measure")
    parser.add_argument("--rounds", type=int, default=8, help="default: 8")
    parser.add_argument("--calls", type=int, default=50, help="calls of each kind in a round (default: 50)")
    parser.add_argument("--agents", type=int, default=1000, help="connected agents (default: 1000)")
    parser.add_argument("--tool-counts", action="store_true", help="compare 32 and 300 tools instead")
    options = parser.parse_args()
    if not os.access(options.binary, os.X_OK):
        parser.error(f"--binary: {options.binary} is no program")
    if not 2 <= options.calls <= CALLS_MAX:
        parser.error(f"--calls must be between 2 and {CALLS_MAX}")
    if options.rounds < 1 or options.agents < 1:
        parser.error("--rounds and --agents must be at least 1")
    return options


def main() -> int:
    options = parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    _, files_max = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files_max, files_max))
    if options.tool_counts:
        print(json.dumps(compare_tool_counts(options.binary.resolve(), options.calls)))
        return 0
    with tempfile.TemporaryDirectory() as folder, start_bed(options.binary.resolve(), Path(folder), 3) as bed:
        bed.apply("notes", PROCESS, BINDINGS)
        gateway = bed.start_gateway(f"--hold={HOLDING_PROCESS}", "--process=notes")
        times = measure_times(bed, gateway, options.rounds, options.calls)
        for name, figures in times.items():
            print(ROW.format(name=name, **figures), flush=True)
        memory = measure_memory(bed, gateway, options.agents)
        readers = measure_readers(bed, gateway)
    verdict = judge(times, memory, readers)
    results = {**times, "memory": memory, "readers": readers}
    print(json.dumps({"rounds": options.rounds, "calls": options.calls, **results, **verdict}))
    return 1 if verdict["missed"] else 0


if __name__ == "__main__":
    sys.exit(main())
