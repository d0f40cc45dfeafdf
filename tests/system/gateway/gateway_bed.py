"""A cluster, a tool server with a ledger, and gateways between them, all on the loopback interface."""

import contextlib
import json
import os
import secrets
import subprocess
import sys
import uuid
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "scripts"), str(ROOT / "tests/system/monitoring")]

from install import install_node  # noqa: E402
from testbed import Cluster, free_port, request, wait_for  # noqa: E402

Json = dict[str, Any]
# The process that `quorate gateway init` writes.
HOLDING_PROCESS = "agent-calls"
STOP_LIMIT_S = 10
LOG_TAIL_CHARS = 3000

__all__ = ["HOLDING_PROCESS", "ROOT", "Bed", "Endpoint", "Json", "free_port", "request", "start_bed", "wait_for"]


@dataclass(frozen=True)
class Endpoint:
    """An MCP server, and the process that listens for it."""

    port: int
    process: subprocess.Popen[bytes]
    path: str = "/mcp"

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self.port}{self.path}"


class Bed:
    def __init__(self, binary: Path, folder: Path, nodes: int) -> None:
        self.binary, self.folder = binary, folder
        self.cluster = Cluster(binary, folder / "cluster", nodes)
        self.processes: list[subprocess.Popen[bytes]] = []
        # The credential of the tool server. No agent may learn it.
        self.ledger_key = secrets.token_hex(20)

    def start(self) -> None:
        packages = install_node(ROOT / "tests/system/clients/typescript", "ledger.mjs")
        self.cluster.start()
        (self.folder / "ledger.jsonl").touch()
        port = free_port()
        command = ["node", packages / "ledger.mjs", self.folder, str(port)]
        self.ledger = Endpoint(port, self.spawn("ledger", command, {"LEDGER_KEY": self.ledger_key}))
        self.wait_until_listening(self.ledger)
        self.cluster.wait_until_ready()

        server = {"url": self.ledger.url, "headers": {"Authorization": "Bearer ${LEDGER_KEY}"}}
        (self.folder / "mcp.json").write_text(json.dumps({"mcpServers": {"ledger": server}}))
        (self.folder / "gateway.key").write_text(self.operate("agent-keys", "create", "gateway"))
        self.operate("gateway", "init", "--mcp-config", "mcp.json")
        self.operate("process", "apply", HOLDING_PROCESS)

    def stop(self) -> None:
        for process in reversed(self.processes):
            process.terminate()
            try:
                process.wait(STOP_LIMIT_S)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
        self.cluster.kill()

    def spawn(
        self, name: str, command: Sequence[str | Path], variables: Mapping[str, str] | None = None, **options: Any
    ) -> subprocess.Popen[bytes]:
        """Starts a program that writes to NAME.log, and ends with the bed."""
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.folder), **(variables or {})}
        with (self.folder / f"{name}.log").open("a") as log:
            process = subprocess.Popen(command, cwd=self.folder, env=environment, stdout=log, stderr=log, **options)
        self.processes.append(process)
        return process

    def wait_until_listening(self, endpoint: Endpoint) -> None:
        def check() -> object:
            assert endpoint.process.poll() is None, f"{endpoint.process.args!r} has exited"
            return request(endpoint.port, "/")

        wait_for(endpoint.url, check)

    def start_gateway(self, *options: str) -> Endpoint:
        port = free_port()
        servers = ",".join(f"http://127.0.0.1:{node.port}" for node in self.cluster.nodes)
        command = [str(self.binary), "gateway", "--mcp-config=mcp.json", f"--listen=127.0.0.1:{port}"]
        command += [f"--server={servers}", "--token-file=gateway.key", *options]
        gateway = Endpoint(port, self.spawn("gateway", command, {"LEDGER_KEY": self.ledger_key}))
        self.wait_until_listening(gateway)
        return gateway

    def operate(self, *arguments: str) -> str:
        """Runs a command of `quorate` as the operator, and returns its output."""
        environment = {
            "QUORATE_SERVER": f"http://{self.cluster.nodes[0].instance}",
            "QUORATE_TOKEN": self.cluster.operator,
            "LEDGER_KEY": self.ledger_key,
        }
        command = [str(self.binary), *arguments]
        result = subprocess.run(
            command, cwd=self.folder, env=environment, capture_output=True, text=True, timeout=60, check=False
        )
        assert result.returncode == 0, f"{arguments}: {result.stdout}{result.stderr}"
        return result.stdout.strip()

    def token(self, *identity: str) -> str:
        return self.operate("token", "--data", str(self.cluster.folder), *identity)

    def apply(self, name: str, process: str, bindings: str) -> None:
        folder = self.folder / name
        folder.mkdir()
        (folder / "PROCESS.md").write_text(f"---\nname: {name}\ndescription: A test.\n{process}\n---\nA test.\n")
        (folder / "bindings.yaml").write_text(bindings)
        self.operate("process", "apply", name)

    def server(self) -> Endpoint:
        node = self.cluster.nodes[0]
        assert node.process
        return Endpoint(node.port, node.process)

    def call(self, token: str, tool: str, /, **arguments: object) -> Any:
        """Calls a tool at the server, without a gateway, and returns its data."""
        if not tool.startswith(("get_", "list_")):
            arguments["requestId"] = str(uuid.uuid4())
        call = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": tool, "arguments": arguments}}
        status, text = request(self.server().port, "/mcp", call, token)
        assert status == 200, f"{tool}: {status} {text}"
        answer = json.loads(text)["result"]["structuredContent"]
        assert answer["ok"], f"{tool}: {answer}"
        return answer["data"]

    def start_run(self, process: str, **inputs: object) -> str:
        return str(self.call(self.cluster.operator, "start_run", process=process, inputs=inputs)["run"]["id"])

    def admin_text(self, path: str) -> str:
        status, text = request(self.cluster.nodes[0].admin_port, f"/admin/v1{path}", token=self.cluster.operator)
        assert status == 200, f"{path}: {status} {text}"
        return text

    def admin(self, path: str) -> Any:
        return json.loads(self.admin_text(path))

    def entries(self) -> list[Json]:
        """The writes that the tool server has made."""
        return [json.loads(line) for line in (self.folder / "ledger.jsonl").read_text().splitlines()]


@contextlib.contextmanager
def start_bed(binary: Path, folder: Path, nodes: int) -> Iterator[Bed]:
    """After a failure, it prints the end of each log."""
    bed = Bed(binary, folder, nodes)
    try:
        bed.start()
        yield bed
    except Exception:
        for log in sorted(folder.glob("*.log")):
            print(f"--- {log.name}\n{log.read_text(errors='replace')[-LOG_TAIL_CHARS:]}", file=sys.stderr)
        raise
    finally:
        bed.stop()
