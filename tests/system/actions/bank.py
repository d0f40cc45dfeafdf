"""Runs the bank of worker/tests/bank as the tool server `shop`. It pays each request, and ignores idempotency keys."""

import json
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from decimal import Decimal
from pathlib import Path

from support.bed import Bed, print_logs
from support.client import Json
from support.launcher import ROOT, wait_for


@contextmanager
def with_cluster(
    binary: Path, tools: dict[str, Json], *, nodes: int, lease_s: int, delay_s: float = 0, shards: int = 1
) -> Iterator[Bed]:
    """`tools` has the input schema of each tool. The bank answers `delay_s` after it has paid."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with tempfile.TemporaryDirectory(prefix="quorate-bank-") as name:
        folder = Path(name)
        (folder / "tools.json").write_text(json.dumps([{"name": it, "inputSchema": tools[it]} for it in tools]))
        (folder / "fault").write_text(json.dumps({"delay_s": delay_s}))
        (folder / "ledger.jsonl").touch()
        command = [sys.executable, str(ROOT / "worker/tests/bank/bank.py"), name, "http"]
        bank = subprocess.Popen(command, stderr=subprocess.DEVNULL)
        try:
            url = wait_for("the bank", (folder / "bank-url").read_text)
            (folder / "mcp.json").write_text(json.dumps({"mcpServers": {"shop": {"url": url, "stateless": True}}}))
            bed = Bed(binary, folder, nodes, lease_s)
            # Faults can end several leases of one step, and the server would then pause it for ten minutes.
            bed.cluster.set(shards=shards, repeated_leases=100)
            with bed:
                bed.cluster.wait_until_ready()
                yield bed
        except Exception:
            print_logs(folder)
            raise
        finally:
            bank.kill()
            bank.wait()


def ledger(bed: Bed) -> list[Json]:
    """Leaves out a line that the bank is still writing."""
    return [
        json.loads(line, parse_float=Decimal) for line in (bed.folder / "ledger.jsonl").read_text().split("\n")[:-1]
    ]
