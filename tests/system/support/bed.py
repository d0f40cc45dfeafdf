"""A test bed: a cluster, and the workers and other programs around it, all on the loopback interface."""

import json
import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from functools import cached_property
from pathlib import Path
from typing import Any, Self

from support.client import Json, call_tool, request_admin, with_request_id
from support.launcher import Cluster, Node, output_of, run_command, spawn, wait_for
from support.sign_in import Browser, Provider
from support.stand_ins import Model, serve_model

LOG_TAIL_CHARS = 4000


def print_logs(folder: Path) -> None:
    for log in sorted(folder.glob("*.log")):
        print(f"The end of {log.name}:\n{log.read_text(errors='replace')[-LOG_TAIL_CHARS:]}", file=sys.stderr)


def admit_all_agents(bindings: Path) -> None:
    """Lets each agent use the gateway, after `gateway init --agents=anyone`."""
    bindings.write_text(bindings.read_text().replace("agent:anyone through:", "through:"))


class Bed:
    """`with` starts the cluster, and ends it together with all `processes`."""

    def __init__(
        self, binary: Path, folder: Path, nodes: int, lease_s: int | None = None, has_sign_in: bool = True
    ) -> None:
        self.binary, self.folder = binary.resolve(), folder
        self.cluster = Cluster(self.binary, folder / "cluster", nodes)
        self.processes: list[subprocess.Popen[bytes]] = []
        # The variables that each of them gets.
        self.environment = {"PATH": os.environ["PATH"]}
        # The node that people and the operator use.
        self.node = self.cluster.nodes[0]
        self.browsers: dict[tuple[str, int], Browser] = {}
        if lease_s is not None:
            self.cluster.set(lease_s=lease_s)
        if has_sign_in:
            self.node.settings["auth"]["issuers"].append(Provider(folder).settings())
            for node in self.cluster.nodes:
                node.environment["PAGES_SECRET"] = "secret"

    def __enter__(self) -> Self:
        self.cluster.start()
        return self

    def __exit__(self, *_: object) -> None:
        for process in self.processes:
            process.kill()
            process.wait()
        self.cluster.kill()

    def spawn(
        self, name: str, command: Sequence[str | Path], variables: Mapping[str, str] | None = None, **options: Any
    ) -> subprocess.Popen[bytes]:
        """Starts a program that writes to NAME.log, and ends with the bed."""
        environment = {**self.environment, **(variables or {})}
        self.processes.append(spawn(command, environment, self.folder / f"{name}.log", cwd=self.folder, **options))
        return self.processes[-1]

    def server_option(self) -> str:
        return "--server=" + ",".join(f"http://127.0.0.1:{node.port}" for node in self.cluster.nodes)

    def browser(self, email: str, *groups: str) -> Browser:
        if (email, self.node.port) not in self.browsers:
            browser = Browser(self.node.port)
            browser.sign_in(email, list(groups))
            self.browsers[email, self.node.port] = browser
        return self.browsers[email, self.node.port]

    def operate(self, *arguments: str, **variables: str) -> str:
        """Runs a command of `quorate` as the operator, and returns its output."""
        environment = self.cluster.operator_variables(self.node) | variables
        return output_of(run_command([self.binary, *arguments], environment, self.folder))

    def apply(self, name: str, process: str, bindings: str) -> Path:
        folder = self.folder / name
        folder.mkdir(exist_ok=True)
        (folder / "PROCESS.md").write_text(f"---\nname: {name}\ndescription: A test.\n{process}\n---\nA test.\n")
        roles = "{ finance: g_finance }" if "person: finance" in process else "{}"
        access = "" if "access:" in bindings else 'access: { readers: everybody, agents: { "*": everybody } }\n'
        (folder / "bindings.yaml").write_text(f"escalations: g_ops\nroles: {roles}\n{access}{bindings}\n")
        self.operate("process", "apply", "--yes", str(folder))
        return folder

    def admin_text(self, path: str, body: Json | None = None) -> str:
        return request_admin(self.node.admin_port, path, body, self.cluster.operator)

    def admin(self, path: str, body: Json | None = None) -> Any:
        return json.loads(self.admin_text(path, body))

    def request_run(self, arguments: Json) -> Any:
        """Not as the operator: a requester cannot say that a call of her run did not happen."""
        return self.call("start_run", arguments, self.requester)

    @cached_property
    def requester(self) -> str:
        return self.cluster.token("--human", "requester@example.com")

    def call(self, tool: str, arguments: Json, token: str = "") -> Any:
        """By default as the operator. Repeats the call until it has an answer. Returns `None` after a conflict."""
        arguments = with_request_id(tool, arguments)

        def send() -> Any:
            answer = call_tool(self.node.port, token or self.cluster.operator, tool, arguments)
            if not answer["ok"] and answer["error"]["code"] == "retry":
                raise OSError(answer)
            assert answer["ok"] or answer["error"]["code"] in ("conflict", "stale"), answer
            return answer

        return wait_for(tool, send).get("data")

    def call_once(self, token: str, tool: str, /, **arguments: object) -> Any:
        """For tests without faults: the first call must succeed. Returns its data."""
        answer = call_tool(self.node.port, token, tool, with_request_id(tool, arguments))
        assert answer["ok"], f"{tool}: {answer}"
        return answer["data"]

    def start_run(self, process: str, **inputs: object) -> str:
        return str(self.call_once(self.cluster.operator, "start_run", process=process, inputs=inputs)["run"]["id"])

    def kill_leader(self) -> None:
        """Kills the leader of a shard, and starts it again."""

        def leads(node: Node) -> bool:
            self.node = node
            status = wait_for("the status", lambda: self.admin("/cluster"))
            return any(it["group"] != "catalog" and it["leader"] == status["answeredBy"] for it in status["groups"])

        nodes = self.cluster.nodes
        leader = next(filter(leads, nodes), nodes[-1])
        self.node = next(node for node in nodes if node is not leader)
        leader.kill()
        leader.start()
        self.cluster.wait_until_ready()

    def start_worker(self, *options: str) -> subprocess.Popen[bytes]:
        command = [str(self.binary), "worker", "--mode=live", self.server_option(), "--work-dir=work", *options]
        return self.spawn("worker", command, {"QUORATE_TOKEN": self.cluster.agent})

    def model_options(self, model: Model) -> list[str]:
        return ["--model=scripted", f"--base-url={serve_model(model)}", "--mcp-config=mcp.json"]
