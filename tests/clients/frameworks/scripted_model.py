"""A model on loopback that does the first step of supplier-onboarding, behind the APIs of OpenAI and Gemini.

Like a real one, it sees only the schemas that a framework sends. It makes no call that they forbid, fills each
argument that they require, and refuses a strict schema that OpenAI would refuse.
"""

import base64
import json
import threading
import uuid
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import jsonschema  # type: ignore[import-untyped]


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


def next_call(results: list[Any]) -> tuple[str, dict[str, Any]] | None:
    request = {"requestId": str(uuid.uuid4())}
    match results:
        case []:
            return "get_work", {}
        case [work]:
            return "claim", work["items"][0]["claim"]["arguments"] | request
        case [_, claim]:
            return "renew", {"token": claim["token"]} | request
        case [_, _, _]:
            content = base64.b64encode(b"No match.").decode()
            return "upload", {"fileName": "report.txt", "contentType": "text/plain", "contentBase64": content} | request
        case [_, _, renewed, file]:
            return "submit", request | {
                "token": renewed["token"],
                "output": {"cleared": True, "summary": "No match."},
                "evidence": [{"kind": "file", "ref": file["id"]}],
                "summary": "Searched both lists.",
                "next": "approve",
                "reason": "No match.",
            }
    return None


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


class ScriptedModel(ThreadingHTTPServer):
    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.reset()
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def reset(self) -> None:
        self.results: list[Any] = []
        self.schemas: dict[str, Any] = {}
        self.strict: list[str] = []
        self.characters = 0

    def decide(self, last_message: Any) -> tuple[str, dict[str, Any]] | None:
        if envelope := next((node for node in nodes(last_message) if "ok" in node), None):
            assert envelope["ok"], envelope
            self.results.append(envelope["data"])
        call = next_call(self.results)
        if call:
            name, arguments = call
            schema = self.schemas[name]
            for key in schema.get("required", []):
                arguments.setdefault(key, 20 if schema["properties"][key]["type"] == "integer" else "")
            jsonschema.validate(arguments, schema)
        return call

    def openai(self, request: Any) -> Any:
        functions = [tool["function"] for tool in request["tools"]]
        self.schemas = {function["name"]: function["parameters"] for function in functions}
        self.strict = [function["name"] for function in functions if function.get("strict")]
        for name in self.strict:
            check_strict(name, self.schemas[name])
        message: dict[str, Any] = {"role": "assistant", "content": "Done."}
        if call := self.decide(request["messages"][-1]):
            function = {"name": call[0], "arguments": json.dumps(call[1])}
            calls = [{"id": uuid.uuid4().hex, "type": "function", "function": function}]
            message = {"role": "assistant", "content": None, "tool_calls": calls}
        choice = {"index": 0, "message": message, "finish_reason": "tool_calls" if call else "stop"}
        return {"id": uuid.uuid4().hex, "object": "chat.completion", "created": 1, "model": "m", "choices": [choice]}

    def gemini(self, request: Any) -> Any:
        functions = [function for tool in request["tools"] for function in tool["functionDeclarations"]]
        self.schemas = {function["name"]: from_gemini(function.get("parameters", {})) for function in functions}
        call = self.decide(request["contents"][-1])
        part = {"functionCall": {"name": call[0], "args": call[1]}} if call else {"text": "Done."}
        return {"candidates": [{"content": {"role": "model", "parts": [part]}, "finishReason": "STOP"}]}


class Handler(BaseHTTPRequestHandler):
    server: ScriptedModel

    def do_POST(self) -> None:
        text = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.characters += len(text)
        answer = self.server.gemini if "generateContent" in self.path else self.server.openai
        try:
            status, body = 200, answer(json.loads(text))
        except (AssertionError, LookupError, jsonschema.ValidationError) as error:
            status, body = 400, {"error": {"code": 400, "message": repr(error)}}
        content = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def log_message(self, *_: Any) -> None:
        pass
