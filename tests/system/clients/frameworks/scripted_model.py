"""A model on loopback that makes the calls of a script, behind the APIs of OpenAI and Gemini.

Like a real one, it sees only the schemas that a framework sends. It makes no call that they forbid, fills each
argument that they require, and refuses a name or a strict schema that OpenAI would refuse.
"""

import contextlib
import json
import os
import queue
import re
import subprocess
import threading
import time
import uuid
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import jsonschema  # type: ignore[import-untyped]

# The name of a function and its arguments, or a text.
Reply = tuple[str, dict[str, Any]] | str
# After any other text, the agent starts a new conversation.
LAST_WORD = "Finished."
LIMIT_S = 60


def nodes(value: Any) -> Iterator[dict[str, Any]]:
    """All objects in a value, also in its strings of JSON."""
    if isinstance(value, str) and value.startswith(("{", "[")):
        try:
            value = json.loads(value)
        except ValueError:
            return
    if isinstance(value, dict):
        yield value
        value = list(value.values())
    if isinstance(value, list):
        for item in value:
            yield from nodes(item)


def check_strict(name: str, schema: dict[str, Any]) -> None:
    for node in nodes(schema):
        if node.get("type") == "object":
            assert node.get("additionalProperties") is False, f"{name}: a strict schema has an open object"
            assert set(node.get("required", [])) == set(node.get("properties", [])), f"{name}: an optional property"


def from_gemini(schema: Any) -> Any:
    """Gemini writes types in upper case, and has no additionalProperties."""
    if not isinstance(schema, dict):
        return schema
    assert not {"additionalProperties", "additional_properties"} & schema.keys(), schema
    return {key: value.lower() if key == "type" else from_gemini(value) for key, value in schema.items()}


def filler(schema: dict[str, Any]) -> object:
    """The value for an optional argument that a strict schema requires. 4 is the default of `wait_for_call`."""
    if {"type": "null"} in schema.get("anyOf", []):
        return None
    return 4 if schema.get("type") == "integer" else ""


@dataclass(frozen=True)
class Answer:
    """The message in which a framework shows the result of a call to the model."""

    message: Any
    seconds: float

    def __contains__(self, text: str) -> bool:
        return text in json.dumps(self.message, ensure_ascii=False)

    def object_with(self, key: str) -> dict[str, Any]:
        found = next((node for node in nodes(self.message) if key in node), None)
        assert found, f"no {key} in {self.message}"
        return found


class ScriptedModel(ThreadingHTTPServer):
    """Each request of the agent waits until the script gives the reply."""

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.requests: queue.Queue[dict[str, Any]] = queue.Queue()
        self.replies: queue.Queue[Reply] = queue.Queue()
        self.schemas: dict[str, Any] = {}
        self.strict: list[str] = []
        self.claim_tokens: list[str] = []
        # All that the model has read.
        self.transcript = ""

    @contextlib.contextmanager
    def drive(self, command: Sequence[str | Path], url: str, token: str) -> Iterator[None]:
        """Runs an agent with this model and this MCP server."""
        variables = {"PATH": os.environ["PATH"], "MODEL_URL": self.url, "QUORATE_URL": url, "QUORATE_TOKEN": token}
        threading.Thread(target=self.serve_forever, daemon=True).start()
        with self, subprocess.Popen(command, env=variables) as self.agent:
            try:
                self.read_request()
                yield
                self.replies.put(LAST_WORD)
                assert self.agent.wait(LIMIT_S) == 0, "the agent has failed"
            finally:
                self.agent.kill()
                self.shutdown()

    def read_request(self) -> Any:
        """Waits for the agent, and returns its last message."""
        end = time.monotonic() + LIMIT_S
        while True:
            with contextlib.suppress(queue.Empty):
                request = self.requests.get(timeout=0.1)
                break
            assert self.agent.poll() is None, "the agent has ended early"
            assert time.monotonic() < end, f"the agent has not asked the model for {LIMIT_S} s"
        self.transcript += json.dumps(request)
        if "contents" in request:
            functions = [function for tool in request["tools"] for function in tool["functionDeclarations"]]
            self.schemas = {function["name"]: from_gemini(function.get("parameters", {})) for function in functions}
        else:
            functions = [tool["function"] for tool in request["tools"]]
            self.schemas = {function["name"]: function["parameters"] for function in functions}
            self.strict = [function["name"] for function in functions if function.get("strict")]
        for name in self.schemas:
            assert re.fullmatch(r"[\w-]{1,64}", name, re.ASCII), f"{name} is no valid name of a function"
        for name in self.strict:
            check_strict(name, self.schemas[name])
        return (request.get("contents") or request["messages"])[-1]

    def new_conversation(self) -> None:
        """Frameworks end a conversation after ten turns, or after a tool has failed twice."""
        self.replies.put("More later.")
        self.read_request()

    def call_unchecked(self, name: str, /, **arguments: Any) -> Answer:
        start = time.monotonic()
        self.replies.put((name, arguments))
        message = self.read_request()
        return Answer(message, time.monotonic() - start)

    def call(self, name: str, /, **arguments: Any) -> Answer:
        schema = self.schemas[name]
        if "requestId" in schema.get("properties", {}):
            arguments["requestId"] = str(uuid.uuid4())
        for key in schema.get("required", []):
            arguments.setdefault(key, filler(schema["properties"][key]))
        assert arguments.keys() <= schema.get("properties", {}).keys(), f"{name} lacks an argument: {schema}"
        jsonschema.validate(arguments, schema)
        return self.call_unchecked(name, **arguments)

    def data(self, name: str, /, **arguments: Any) -> Any:
        """Calls a tool of the protocol, which must succeed."""
        envelope = self.call(name, **arguments).object_with("ok")
        assert envelope["ok"], f"{name}: {envelope}"
        if name in ("claim", "renew"):
            self.claim_tokens.append(envelope["data"]["token"])
        return envelope["data"]


def as_openai(reply: Reply) -> Any:
    message: dict[str, Any] = {"role": "assistant", "content": reply}
    if not isinstance(reply, str):
        function = {"name": reply[0], "arguments": json.dumps(reply[1])}
        calls = [{"id": uuid.uuid4().hex, "type": "function", "function": function}]
        message = {"role": "assistant", "content": None, "tool_calls": calls}
    choice = {"index": 0, "message": message, "finish_reason": "stop" if isinstance(reply, str) else "tool_calls"}
    return {"id": uuid.uuid4().hex, "object": "chat.completion", "created": 1, "model": "m", "choices": [choice]}


def as_gemini(reply: Reply) -> Any:
    part = {"text": reply} if isinstance(reply, str) else {"functionCall": {"name": reply[0], "args": reply[1]}}
    return {"candidates": [{"content": {"role": "model", "parts": [part]}, "finishReason": "STOP"}]}


class Handler(BaseHTTPRequestHandler):
    server: ScriptedModel

    def do_POST(self) -> None:
        self.server.requests.put(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        reply = self.server.replies.get()
        content = json.dumps(as_gemini(reply) if "generateContent" in self.path else as_openai(reply)).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_: Any) -> None:
        pass
