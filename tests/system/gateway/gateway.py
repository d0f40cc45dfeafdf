"""Replicas of `quorate gateway`, and a plain MCP client for them."""

import json
import os
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import pages
from support.bed import Bed, admit_all_agents
from support.client import Json, request, with_request_id
from support.launcher import free_port, wait_for

HOLD = "agent-calls"
# The processes whose steps get tools.
PROCESSES = ["postage", "refund", "retail", "stripe"]


class Exact(float):
    """A number that `repr` spells as its sender did."""

    def __init__(self, text: str) -> None:
        self.text = text

    def __repr__(self) -> str:
        return self.text


def parse_exactly(text: str) -> Any:
    return json.loads(text, parse_float=Exact)


def environment_of(bed: Bed) -> dict[str, str]:
    return {"PATH": os.environ["PATH"], "QUORATE_TOOL_LOGINS": str(bed.folder / "logins")}


def prepare(bed: Bed, rules: dict[str, str], escalations: str = "g_ops", options: Sequence[str] = ()) -> str:
    """Does what an owner does with mcp.json. `rules` replace those that `init` writes. Returns what it has printed."""
    command = [str(bed.binary), "gateway", "init", "--mcp-config=mcp.json", "--agents=anyone", *options]
    environment = environment_of(bed)
    printed = subprocess.check_output(
        command, cwd=bed.folder, env=environment, stderr=subprocess.STDOUT, text=True, timeout=120
    )
    bindings = bed.folder / HOLD / "bindings.yaml"
    admit_all_agents(bindings)
    for tool, rule in rules.items():
        before, after = bindings.read_text().split(f'"{tool}": {{ valid_for: 1d, final_errors: unless_amount }}')
        bindings.write_text(f"{before}{tool}: {rule}{after}")
    bindings.write_text(bindings.read_text().replace('escalations: "g_finance"', f"escalations: {escalations}"))
    (bed.folder / "gateway.key").write_text(wait_for("a key", lambda: bed.operate("agent-keys", "create", "gateway")))
    bed.operate("process", "apply", "--yes", str(bed.folder / HOLD))
    return printed


class Gateway:
    """Keeps its ports when it starts again. It ends with its bed."""

    def __init__(self, bed: Bed) -> None:
        self.bed = bed
        self.port = free_port()
        self.status_port = free_port()
        self.cluster_ports = [node.port for node in bed.cluster.nodes]
        self.log = bed.folder / f"gateway-{self.port}.log"
        self.process: subprocess.Popen[bytes]

    def start(self) -> None:
        servers = ",".join(f"http://127.0.0.1:{port}" for port in self.cluster_ports)
        command = [str(self.bed.binary), "gateway", "--mcp-config=mcp.json", f"--hold={HOLD}"]
        command += [f"--process={name}" for name in PROCESSES]
        command += [f"--server={servers}", "--token-file=gateway.key"]
        command += [f"--listen=127.0.0.1:{self.port}", f"--metrics-listen=127.0.0.1:{self.status_port}"]
        self.process = self.bed.spawn(self.log.stem, command, environment_of(self.bed))

    def wait_until_ready(self) -> None:
        def is_ready() -> bool:
            assert self.process.poll() is None, self.log.read_text()
            status, problems = request(self.status_port, "/readyz")
            return status == 200 and "tool server" not in problems

        wait_for("a ready gateway", is_ready)

    def stop(self) -> None:
        self.process.terminate()
        assert self.process.wait(60) == 0, "the gateway did not stop cleanly"


@dataclass
class Answer:
    """The result of `tools/call`."""

    result: Json

    @property
    def text(self) -> str:
        return "\n".join(block["text"] for block in self.result["content"])

    @property
    def is_error(self) -> bool:
        return bool(self.result.get("isError"))

    @property
    def held(self) -> dict[str, str]:
        """The `id` and the `state` of a held call. Otherwise it is empty."""
        return dict(self.result.get("_meta", {}).get("quorate/call", {}))

    @property
    def is_open(self) -> bool:
        return self.held["state"] in ("waiting", "running")


class Agent:
    """Has a token and a URL, and knows no extension of the protocol."""

    def __init__(self, token: str, gateway: Gateway) -> None:
        self.token, self.gateway = token, gateway

    def send(self, gateway: Gateway, method: str, params: Json, timeout_s: float = 40) -> Json:
        message = {"jsonrpc": "2.0", "id": 1, "method": method, "params": params}
        status, text = request(gateway.port, "/mcp", message, self.token, timeout_s)
        if status >= 500:
            raise OSError(text)
        assert status == 200 and "result" in json.loads(text), text
        return dict(parse_exactly(text)["result"])

    def call(self, tool: str, arguments: Json) -> Answer:
        return Answer(self.send(self.gateway, "tools/call", {"name": tool, "arguments": arguments}))

    def protocol(self, tool: str, arguments: Json) -> Any:
        """Calls a tool of the protocol. Returns `None` if another agent was faster, or if its work is refused."""
        arguments = with_request_id(tool, arguments)

        def send() -> Json | None:
            envelope: Json = self.call(tool, arguments).result["structuredContent"]
            return envelope if envelope["ok"] or envelope["error"]["code"] != "retry" else None

        envelope = wait_for(tool, send)
        assert envelope["ok"] or envelope["error"]["code"] in ("conflict", "stale", "not_accepted"), envelope
        return envelope.get("data")

    def finish(self, answer: Answer) -> Answer:
        """Waits until a held call has ended."""

        def ended() -> Answer | None:
            later = self.call("wait_for_call", {"id": answer.held["id"]})
            return later if later.held and not later.is_open else None

        return wait_for("the end of a held call", ended)

    def make_actions(self, token: str) -> None:
        def is_done() -> bool:
            answer = self.call("make_actions", {"quorate_claim": token})
            assert not answer.is_error, answer.text
            return answer.text.startswith("All actions are done")

        wait_for("the actions", is_done)


def approve(bed: Bed, run: str) -> list[pages.Shown]:
    """Waits for the approval, and gives it on its page. Returns what the page has shown."""
    [item] = wait_for("the approval", lambda: bed.call("get_run", {"runId": run})["workItems"])
    browser = bed.browser("fin@example.com", "g_finance")
    form = pages.read_item(browser, run, item["id"])
    assert form, item
    pages.decide(browser, form, "approved")
    return form.actions()


def token_of(bed: Bed, agent: str) -> str:
    return bed.cluster.token("--agent", agent)
