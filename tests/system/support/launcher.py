"""Starts `quorate` on the loopback interface, as a cluster or as a development server, and runs its commands."""

import contextlib
import functools
import json
import os
import socket
import struct
import subprocess
import threading
import time
import urllib.parse
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import astuple, dataclass
from pathlib import Path
from typing import Any, TypeVar

from support.client import request, tool_call, with_request_id

ROOT = Path(__file__).resolve().parents[3]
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


def wait_for(what: str, check: Callable[[], T | None], poll_s: float = POLL_S) -> T:
    """Returns the first true result. `OSError` counts as a false one."""
    end, failure = time.monotonic() + TIMEOUT_S, ""
    while time.monotonic() < end:
        try:
            if result := check():
                return result
            failure = ""
        except OSError as error:
            failure = f": {error}"
        if interrupted.wait(poll_s):
            raise InterruptedError("interrupted")
    raise TimeoutError(f"waited {TIMEOUT_S} s for {what}{failure}")


def wait_for_text(read: Callable[[], str], text: str) -> None:
    def check() -> bool:
        if text not in (found := read()):
            raise OSError(f"found only:\n{found[-2000:]}")
        return True

    wait_for(repr(text), check)


def run_command(
    command: Sequence[str | Path], environment: Mapping[str, str], cwd: Path | None = None
) -> subprocess.CompletedProcess[str]:
    """Runs a command to its end, with only these variables."""
    return subprocess.run(
        command,
        cwd=cwd,
        env=environment,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        timeout=TIMEOUT_S,
        check=False,
    )


def output_of(result: subprocess.CompletedProcess[str]) -> str:
    """Returns the standard output. A failed command raises `OSError`, so that `wait_for` repeats it."""
    if result.returncode != 0:
        raise OSError(f"{result.args} failed:\n{result.stdout}{result.stderr}")
    return result.stdout


def spawn(
    command: Sequence[str | Path], environment: Mapping[str, str], log: Path, **options: Any
) -> subprocess.Popen[bytes]:
    """Starts a program with only these variables, and appends its output to `log`. The caller ends it."""
    with log.open("a") as file:
        return subprocess.Popen(command, env=environment, stdout=file, stderr=file, **options)


class Server:
    """A server process with a log file. It can start again after it has ended."""

    def __init__(self, log_file: Path) -> None:
        self.log_file = log_file
        self.process: subprocess.Popen[bytes] | None = None

    def launch(self, command: Sequence[str | Path], environment: Mapping[str, str], **options: Any) -> None:
        assert self.process is None or self.has_exited(), "the server runs already"
        self.process = spawn(command, environment, self.log_file, **options)

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
        self.process = None

    def terminate(self) -> int:
        """Unlike `kill`, lets the server flush its state. Returns its exit status, or 0 if it did not run."""
        if self.process is None:
            return 0
        self.process.terminate()
        status = self.process.wait(TIMEOUT_S)
        self.process = None
        return status

    def has_exited(self) -> bool:
        return self.process is not None and self.process.poll() is not None

    def log(self) -> str:
        return self.log_file.read_text(errors="replace")


class DevServer(Server):
    """One `quorate dev`. Commands that run in its folder find it without options."""

    def __init__(self, binary: Path, folder: Path) -> None:
        super().__init__(folder / "dev.log")
        self.binary, self.folder = binary, folder
        self.port = self.admin_port = 0
        self.tokens: dict[str, str] = {}

    @contextlib.contextmanager
    def running(self, *options: str) -> Iterator[None]:
        file = self.folder / ".quorate-dev/dev.json"
        self.launch([self.binary, "dev", "--listen", "127.0.0.1:0", *options], {}, cwd=self.folder)
        try:
            wait_for("the server", lambda: file.exists() or self.has_exited())
            assert not self.has_exited(), f"the server has exited: {self.log()}"
            dev = json.loads(file.read_text())
            self.port = urllib.parse.urlsplit(dev["mcp"][0]).port or 0
            self.admin_port = urllib.parse.urlsplit(dev["admin"][0]).port or 0
            self.tokens = dev["tokens"]
            yield
        finally:
            self.kill()

    def command(self, *arguments: str | Path) -> str:
        return output_of(run_command([self.binary, *arguments], {"HOME": str(self.folder)}, self.folder))


@functools.cache
def is_release_0_6(binary: Path) -> bool:
    """That release does not know `backup: none`, or the option `--agents`."""
    return " 0.6." in output_of(run_command([binary, "--version"], {}))


@dataclass(frozen=True)
class Faults:
    """The values of tests/system/monitoring/faults.c."""

    clock_ahead_s: int = 0
    skipped_s: int = 0
    flush_ms: int = 0
    has_no_links: bool = False


class Node(Server):
    """One `quorate serve`. Changes of `settings` and `environment` apply at its next start."""

    def __init__(self, binary: Path, folder: Path) -> None:
        super().__init__(folder / "log")
        folder.mkdir()
        self.binary, self.folder, self.data = binary, folder, folder / "data"
        self.port, self.admin_port = free_port(), free_port()
        self.instance = f"127.0.0.1:{self.admin_port}"
        self.has_skipped_time = False
        self.environment: dict[str, str] = {}
        self.settings: dict[str, Any] = {
            "shards": 1,
            "backup": None if is_release_0_6(binary) else "none",
            "data_dir": str(self.data),
            "listen": f"127.0.0.1:{self.port}",
            "admin_listen": self.instance,
            "public_url": f"http://127.0.0.1:{self.port}",
            "watch": {"disk_free_bytes_min": 32 << 20},
        }
        self.log_file.touch()
        (folder / "faults").touch()
        self.set_faults(Faults())

    def set_faults(self, faults: Faults) -> None:
        """Has an effect only if the node runs with faults.c."""
        self.has_skipped_time |= faults.skipped_s > 0
        # In place, since the node has mapped the file.
        with (self.folder / "faults").open("r+b") as file:
            file.write(struct.pack("4q", *astuple(faults)))

    def start(self) -> None:
        config = self.folder / "quorate.yaml"
        config.write_text(json.dumps(self.settings))
        environment = {"FAULTS_FILE": str(self.folder / "faults"), **self.environment}
        self.launch([self.binary, "serve", "--config", config], environment)

    def stop(self) -> None:
        assert self.terminate() == 0, f"the node did not stop cleanly: {self.log()}"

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
    """Nodes that do not run yet. A single one gets no `cluster` settings. `job` is their name in Prometheus."""

    def __init__(self, binary: Path, folder: Path, size: int, job: str = "quorate") -> None:
        folder.mkdir()
        self.binary, self.folder, self.job = binary, folder, job
        self.nodes = [Node(binary, folder / f"node-{index}") for index in range(size)]
        self.set(auth=json.loads(self.token("--auth"))["auth"], operated_by="demo")
        self.agent = self.token("--agent", "agent-1")
        self.operator = self.token("--human", "ops@example.com", "--operator")
        if size > 1:
            self.set_initial_nodes(size)

    def token(self, *options: str) -> str:
        """Runs `quorate token` for the issuer that the nodes trust."""
        return output_of(run_command([self.binary, "token", "--data", self.folder, *options], {})).strip()

    def operator_variables(self, node: Node) -> dict[str, str]:
        return {"QUORATE_SERVER": f"http://{node.instance}", "QUORATE_TOKEN": self.operator}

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
        return run_command([self.binary, *arguments], self.operator_variables(node))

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
            output_of(self.run("process", *arguments))
            return True

        wait_for("the import", lambda: run("import", str(self.folder / "p.md")))
        wait_for("the publication", lambda: run("publish", "p", *options))

    def call(self, tool: str, arguments: object, index: int = 0, token: str = "") -> bool:
        """Returns whether the call has succeeded."""
        status, answer = request(self.nodes[index].port, "/mcp", tool_call(tool, arguments), token or self.agent)
        return status == 200 and json.loads(answer)["result"]["structuredContent"]["ok"]

    def try_start_run(self, index: int = 0, text: str = "") -> bool:
        arguments = with_request_id("start_run", {"process": "p", "inputs": {"text": text or "text"}})
        return self.call("start_run", arguments, index)

    def start_run(self, index: int = 0, text: str = "") -> None:
        wait_for("a new run", lambda: self.try_start_run(index, text))
