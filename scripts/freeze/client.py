"""Calls a node as the members of one organization, and records the calls with their answers."""

import base64
import hashlib
import json
from pathlib import Path
from typing import Any

from nodes import Json, Node, request

# The arguments of `quorate token`.
CALLERS = {
    "agent": ["--agent", "agent-1"],
    "mira": ["--human", "mira@example.com", "--groups", "g_requesters,g_board"],
    "fin": ["--human", "fin@example.com", "--groups", "g_finance,g_treasury,g_board"],
    "ops": ["--human", "ops@example.com", "--operator"],
}


def source(process: str) -> str:
    return (Path(__file__).parent / "processes" / f"{process}.md").read_text()


class Client:
    def __init__(self, node: Node, org: str, callers: dict[str, list[str]] = CALLERS) -> None:
        self.node, self.org, self.callers = node, org, callers
        self.use_issuer(node.work / "issuer")
        self.profiles = ""
        self.more_headers: dict[str, str] = {}
        self.requests = 0
        self.runs: list[str] = []
        self.writes: list[Json] = []
        self.refused: list[str] = []
        self.reads: list[Json] = []
        self.files: dict[str, str] = {}
        self.claims: list[Json] = []
        self.crashing_run = ""
        # The arguments that complete a step, by its id.
        self.work: Json = {}

    def use_issuer(self, folder: Path) -> None:
        token = ["token", "--data", str(folder), "--org", self.org, "--ttl", "30d"]
        self.tokens = {name: self.node.release.run(*token, *who).strip() for name, who in self.callers.items()}

    def recorded(self) -> Json:
        names = ("runs", "writes", "refused", "reads", "files", "claims", "work", "profiles", "callers")
        return {name: getattr(self, name) for name in names}

    def headers(self, caller: str) -> dict[str, str]:
        return {
            "authorization": f"Bearer {self.tokens[caller]}",
            "content-type": "application/json",
            "accept": "application/json, text/event-stream",
            **self.more_headers,
        } | ({"quorate-profiles": self.profiles} if self.profiles else {})

    def request_id(self) -> str:
        self.requests += 1
        return f"request-{self.requests}"

    def call(self, caller: str, tool: str, arguments: Json) -> Json:
        message = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": tool, "arguments": arguments}}
        _, text = request(self.node.mcp, "POST", "/mcp", self.headers(caller), json.dumps(message))
        answer = json.loads(text)["result"]["structuredContent"]
        return {"caller": caller, "tool": tool, "arguments": arguments, "answer": answer}

    def write(self, caller: str, tool: str, /, **arguments: object) -> Any:
        call = self.call(caller, tool, {"requestId": self.request_id()} | arguments)
        if not call["answer"]["ok"]:
            raise RuntimeError(f"{tool} was refused: {call['answer']}")
        self.writes.append(call)
        return call["answer"]["data"]

    def refuse(self, code: str, caller: str, tool: str, /, **arguments: object) -> None:
        if "requestId" not in arguments:
            self.refused.append(self.request_id())
            arguments["requestId"] = self.refused[-1]
        answer = self.call(caller, tool, arguments)["answer"]
        if answer["ok"] or answer["error"]["code"] != code:
            raise RuntimeError(f"{tool} was not refused with {code}: {answer}")

    def read(self, caller: str, tool: str, /, **arguments: object) -> None:
        self.reads.append(self.call(caller, tool, arguments))

    def view(self, run: str, caller: str = "ops") -> Any:
        """`None` if there is no such run."""
        return self.call(caller, "get_run", {"runId": run})["answer"].get("data")

    def admin(self, method: str, path: str, body: Json | str = "", key: str | None = None, caller: str = "ops") -> Any:
        headers = self.headers(caller) | ({"idempotency-key": key} if key else {})
        body = body if isinstance(body, str) else json.dumps(body)
        response, text = request(self.node.admin, method, f"/admin/v1{path}", headers, body)
        if response.status >= 300:
            raise RuntimeError(f"{method} {path}: {response.status} {text}")
        answer = json.loads(text) if response.getheader("content-type") == "application/json" else text
        if key:
            self.writes.append({"method": method, "path": path, "body": body, "key": key, "answer": answer})
        return answer

    def api(self, caller: str, method: str, path: str, body: str = "") -> Json:
        """Calls plain HTTP. Returns the call with its answer."""
        key = self.request_id() if method == "POST" else None
        headers = self.headers(caller) | ({"idempotency-key": key} if key else {})
        response, text = request(self.node.mcp, method, f"/api/v1{path}", headers, body)
        if response.status >= 300:
            raise RuntimeError(f"{method} {path}: {response.status} {text}")
        return {"caller": caller, "method": method, "path": path, "body": body, "key": key, "answer": json.loads(text)}

    def erase(self, run: str) -> None:
        self.admin("POST", f"/runs/{run}/erase", {"reason": "Request 815."})

    def read_admin(self, path: str) -> Any:
        self.reads.append({"method": "GET", "path": path, "answer": self.admin("GET", path)})
        return self.reads[-1]["answer"]

    def publish(self, process: str, text: str | None = None, **options: object) -> None:
        text = text or source(process)
        self.admin("POST", "/drafts", text)
        roles = {"finance": "g_finance"} if "person: finance" in text else {}
        self.admin("POST", f"/processes/{process}/publish", {"roles": roles, **options})

    def publish_simple(self, process: str) -> None:
        self.publish(process, source("simple").replace("simple", process))

    def apply(self, process: str, bindings: Json, text: str | None = None) -> None:
        body = {"source": text or source(process), "bindings": json.dumps(bindings)}
        self.admin("POST", f"/processes/{process}/apply", body)

    def bind(self, process: str, bindings: Json) -> None:
        self.admin("PUT", f"/processes/{process}/bindings", bindings)

    def start(self, process: str, inputs: Json, caller: str = "mira", **options: object) -> str:
        self.runs.append(self.write(caller, "start_run", process=process, inputs=inputs, **options)["run"]["id"])
        return self.runs[-1]

    def upload(self, content: bytes) -> Json:
        """Returns the file as evidence."""
        encoded = base64.b64encode(content).decode()
        file = self.write("agent", "upload", fileName="quote.txt", contentType="text/plain", contentBase64=encoded)
        self.files[file["id"]] = hashlib.sha256(content).hexdigest()
        return {"kind": "file", "ref": file["id"]}

    def claim(self, run: str, step: str) -> str:
        return str(self.write("agent", "claim", runId=run, stepId=step)["token"])

    def submission(self, step: str) -> Json:
        return {"output": {}, "summary": "Done.", **self.work.get(step, {})}

    def complete(self, run: str, step: str, **changes: object) -> None:
        self.write("agent", "submit", token=self.claim(run, step), **(self.submission(step) | changes))

    def decide(self, caller: str, run: str, decision: str, **more: object) -> None:
        item = self.view(run, caller)["workItems"][0]
        work = self.submission(item["stepId"]) if decision == "completed" else {}
        ids = {"runId": run, "workItemId": item["id"], "snapshot": item["snapshot"]}
        self.write(caller, "decide", decision=decision, **ids, **(work | more))
