"""Real nodes and a real Prometheus on the loopback interface, for the tests of the alerts and the dashboard."""

import contextlib
import http.client
import json
import os
import socket
import struct
import subprocess
import threading
import time
import urllib.parse
import uuid
from collections.abc import Callable, Iterator, Sequence
from dataclasses import astuple, dataclass
from pathlib import Path
from typing import Any, TypeVar

# The alerts and the dashboard that ship.
FOLDER = Path(__file__).resolve().parents[3] / "deploy" / "monitoring"
# Only a failing test waits this long.
TIMEOUT_S = 120
POLL_S = 0.5
# Below the ports that Linux gives to outgoing connections. One of those could take a port before its server starts.
PORTS = range(10_000, 32_000)
PROCESS = """---
name: p
description: d
inputs: { text: string }
steps:
  - { id: a, %s, next: z }
  - { id: z, finish: ok }
---
"""

# Once it is set, all waits fail, so that each thread ends its processes.
interrupted = threading.Event()
next_ports = (PORTS[(os.getpid() * 512 + offset) % len(PORTS)] for offset in range(len(PORTS)))
ports_lock = threading.Lock()

T = TypeVar("T")


def free_port() -> int:
    """Never returns a port twice, even if its server has not started yet."""
    with ports_lock:
        for port in next_ports:
            with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
                return port
    raise OSError("no free port")


def request(port: int, path: str, data: object = None, token: str = "", timeout_s: float = 40) -> tuple[int, str]:
    headers = {
        "authorization": f"Bearer {token}",
        "accept": "application/json, text/event-stream",
        "content-type": "application/json",
        "quorate-profiles": "quorate-tools-1, quorate-actions-1",
    }
    method, body = ("GET", None) if data is None else ("POST", json.dumps(data))
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=timeout_s)) as connection:
        try:
            connection.request(method, path, body, headers)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except http.client.HTTPException as error:
            raise OSError(error) from error


def wait_for(what: str, check: Callable[[], T | None]) -> T:
    """Returns the first true result. `OSError` counts as a false one."""
    end, failure = time.monotonic() + TIMEOUT_S, ""
    while time.monotonic() < end:
        try:
            if result := check():
                return result
            failure = ""
        except OSError as error:
            failure = f": {error}"
        if interrupted.wait(POLL_S):
            raise InterruptedError("interrupted")
    raise TimeoutError(f"waited {TIMEOUT_S} s for {what}{failure}")


def wait_for_text(read: Callable[[], str], text: str) -> None:
    def check() -> bool:
        if text not in (found := read()):
            raise OSError(f"found only:\n{found[-2000:]}")
        return True

    wait_for(repr(text), check)


@dataclass(frozen=True)
class Faults:
    """The values of faults.c."""

    clock_ahead_s: int = 0
    skipped_s: int = 0
    flush_ms: int = 0
    has_no_links: bool = False


class Node:
    """One `quorate serve`. Changes of `settings` and `environment` apply at its next start."""

    def __init__(self, binary: Path, folder: Path) -> None:
        folder.mkdir()
        self.binary, self.folder, self.data = binary, folder, folder / "data"
        self.port, self.admin_port = free_port(), free_port()
        self.instance = f"127.0.0.1:{self.admin_port}"
        self.process: subprocess.Popen[bytes] | None = None
        self.has_skipped_time = False
        self.environment: dict[str, str] = {}
        self.settings: dict[str, Any] = {
            "shards": 1,
            "data_dir": str(self.data),
            "listen": f"127.0.0.1:{self.port}",
            "admin_listen": self.instance,
            "public_url": f"http://127.0.0.1:{self.port}",
            "watch": {"disk_free_bytes_min": 32 << 20},
        }
        (folder / "log").touch()
        (folder / "faults").touch()
        self.set_faults(Faults())

    def set_faults(self, faults: Faults) -> None:
        """Has an effect only if the node runs with faults.c."""
        self.has_skipped_time |= faults.skipped_s > 0
        # In place, since the node has mapped the file.
        with (self.folder / "faults").open("r+b") as file:
            file.write(struct.pack("4q", *astuple(faults)))

    def start(self) -> None:
        assert self.process is None, "the node runs already"
        config = self.folder / "quorate.yaml"
        config.write_text(json.dumps(self.settings))
        environment = {"FAULTS_FILE": str(self.folder / "faults"), **self.environment}
        with (self.folder / "log").open("a") as log:
            self.process = subprocess.Popen([self.binary, "serve", "--config", config], env=environment, stderr=log)

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
        self.process = None

    def stop(self) -> None:
        """Unlike `kill`, lets the node flush its state."""
        if self.process:
            self.process.terminate()
            assert self.process.wait(TIMEOUT_S) == 0, f"the node did not stop cleanly: {self.log()}"
        self.process = None

    def has_exited(self) -> bool:
        return self.process is not None and self.process.poll() is not None

    def log(self) -> str:
        return (self.folder / "log").read_text(errors="replace")

    def readyz(self) -> str:
        return request(self.admin_port, "/readyz")[1]

    def wait_until_ready(self) -> None:
        def check() -> bool:
            assert not self.has_exited(), f"the node has exited: {self.log()}"
            status, problems = request(self.admin_port, "/readyz")
            if status != 200:
                raise OSError(problems)
            return True

        wait_for("a ready node", check)


class Cluster:
    """Nodes that are one job in Prometheus. They do not run yet. A single one gets no `cluster` settings."""

    def __init__(self, binary: Path, folder: Path, size: int, job: str = "quorate") -> None:
        folder.mkdir()
        self.binary, self.folder, self.job = binary, folder, job
        self.nodes = [Node(binary, folder / f"node-{index}") for index in range(size)]
        token = [str(binary), "token", "--data", str(folder)]
        self.set(auth=json.loads(subprocess.check_output([*token, "--auth"]))["auth"], operated_by="demo")
        self.agent = subprocess.check_output([*token, "--agent", "agent-1"], text=True).strip()
        self.operator = subprocess.check_output([*token, "--human", "ops@example.com", "--operator"], text=True).strip()
        if size > 1:
            self.set_initial_nodes(size)

    def set(self, **settings: object) -> None:
        for node in self.nodes:
            node.settings.update(settings)

    def set_initial_nodes(self, count: int, **settings: object) -> None:
        addresses = [f"127.0.0.1:{free_port()}" for _ in self.nodes]
        common = {"bootstrap_expect": count, "join": addresses[:count], "insecure": True, "operated_by": "demo"}
        for node, address in zip(self.nodes, addresses, strict=True):
            node.settings["cluster"] = {"listen": address, **common, **settings}

    def start(self) -> None:
        for node in self.nodes:
            node.start()

    def wait_until_ready(self) -> None:
        for node in self.nodes:
            node.wait_until_ready()

    def kill(self) -> None:
        for node in self.nodes:
            node.kill()

    def run(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        """Runs an operator's command at the first node that runs."""
        node = next(node for node in self.nodes if node.process)
        environment = {"QUORATE_SERVER": f"http://{node.instance}", "QUORATE_TOKEN": self.operator}
        command = [str(self.binary), *arguments]
        return subprocess.run(command, env=environment, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)

    def output(self, *arguments: str) -> str:
        """Also returns the output of a command that fails."""
        result = self.run(*arguments)
        return result.stdout + result.stderr

    def status(self) -> str:
        return self.output("cluster", "status")

    def publish(self, step: str = "agent: do it", *options: str) -> None:
        """Publishes a process with this one step."""
        (self.folder / "p.md").write_text(PROCESS % step)

        def run(*arguments: str) -> bool:
            if (result := self.run("process", *arguments)).returncode != 0:
                raise OSError(result.stdout + result.stderr)
            return True

        wait_for("the import", lambda: run("import", str(self.folder / "p.md")))
        wait_for("the publication", lambda: run("publish", "p", *options))

    def call(self, tool: str, arguments: object, index: int = 0, token: str = "") -> bool:
        """Returns whether the call has succeeded."""
        call = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": tool, "arguments": arguments}}
        status, answer = request(self.nodes[index].port, "/mcp", call, token or self.agent)
        return status == 200 and json.loads(answer)["result"]["structuredContent"]["ok"]

    def try_start_run(self, index: int = 0, text: str = "") -> bool:
        arguments = {"process": "p", "inputs": {"text": text or "text"}, "requestId": str(uuid.uuid4())}
        return self.call("start_run", arguments, index)

    def start_run(self, index: int = 0, text: str = "") -> None:
        wait_for("a new run", lambda: self.try_start_run(index, text))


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
