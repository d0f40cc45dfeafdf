"""A test bed with a tool server that keeps a ledger, and gateways in front of that server."""

import contextlib
import json
import secrets
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from install import install_node

from support.bed import Bed, admit_all_agents, print_logs
from support.client import Json, request
from support.launcher import ROOT, free_port, is_release_0_6, wait_for

# The process that `quorate gateway init` writes.
HOLDING_PROCESS = "agent-calls"
STOP_LIMIT_S = 10


@dataclass(frozen=True)
class Endpoint:
    """An MCP server, and the process that listens for it."""

    port: int
    process: subprocess.Popen[bytes]
    path: str = "/mcp"

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}{self.path}"


class LedgerBed(Bed):
    def __init__(self, binary: Path, folder: Path, nodes: int) -> None:
        super().__init__(binary, folder, nodes, has_sign_in=False)
        self.environment["HOME"] = str(folder)
        # The credential of the tool server. No agent may learn it.
        self.ledger_key = secrets.token_hex(20)

    def start_ledger(self) -> None:
        packages = install_node(ROOT / "tests/system/clients/typescript", "ledger.mjs")
        (self.folder / "ledger.jsonl").touch()
        port = free_port()
        command = ["node", packages / "ledger.mjs", self.folder, str(port)]
        self.ledger = Endpoint(port, self.spawn("ledger", command, {"LEDGER_KEY": self.ledger_key}))
        self.wait_until_listening(self.ledger)
        self.cluster.wait_until_ready()

        server = {"url": self.ledger.url, "headers": {"Authorization": "Bearer ${LEDGER_KEY}"}}
        (self.folder / "mcp.json").write_text(json.dumps({"mcpServers": {"ledger": server}}))
        (self.folder / "gateway.key").write_text(self.operate("agent-keys", "create", "gateway").strip())
        agents = [] if is_release_0_6(self.binary) else ["--agents=anyone"]
        self.operate("gateway", "init", "--mcp-config", "mcp.json", *agents, LEDGER_KEY=self.ledger_key)
        admit_all_agents(self.folder / HOLDING_PROCESS / "bindings.yaml")
        self.operate("process", "apply", "--yes", HOLDING_PROCESS)

    def stop_processes(self) -> None:
        """Lets each one end its own children, as PostgreSQL has them."""
        for process in reversed(self.processes):
            process.terminate()
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(STOP_LIMIT_S)

    def wait_until_listening(self, endpoint: Endpoint) -> None:
        def check() -> object:
            assert endpoint.process.poll() is None, f"{endpoint.process.args!r} has exited"
            return request(endpoint.port, "/")

        wait_for(endpoint.url, check)

    def start_gateway(self, *options: str) -> Endpoint:
        port = free_port()
        command = [str(self.binary), "gateway", "--mcp-config=mcp.json", f"--listen=127.0.0.1:{port}"]
        command += [self.server_option(), "--token-file=gateway.key", *options]
        gateway = Endpoint(port, self.spawn("gateway", command, {"LEDGER_KEY": self.ledger_key}))
        self.wait_until_listening(gateway)
        return gateway

    def server(self) -> Endpoint:
        node = self.cluster.nodes[0]
        assert node.process
        return Endpoint(node.port, node.process)

    def entries(self) -> list[Json]:
        """The writes that the tool server has made."""
        return [json.loads(line) for line in (self.folder / "ledger.jsonl").read_text().splitlines()]


@contextlib.contextmanager
def start_bed(binary: Path, folder: Path, nodes: int) -> Iterator[LedgerBed]:
    """After a failure, it prints the end of each log."""
    with LedgerBed(binary, folder, nodes) as bed:
        try:
            bed.start_ledger()
            yield bed
        except Exception:
            print_logs(folder)
            raise
        finally:
            bed.stop_processes()
