"""An MCP client with one connection. It does as little as possible, so that its own time hides nothing."""

import http.client
import json
from typing import Any

from support.client import Json
from support.ledger import Endpoint

VERSION = "2025-11-25"


class Client:
    def __init__(self, endpoint: Endpoint, token: str) -> None:
        self.path = endpoint.path
        self.connection = http.client.HTTPConnection("127.0.0.1", endpoint.port, timeout=60)
        self.headers = {
            "authorization": f"Bearer {token}",
            "accept": "application/json, text/event-stream",
            "content-type": "application/json",
        }
        self.last_id = 0
        info = {"name": "bench", "version": "1"}
        greeting = self.request("initialize", {"protocolVersion": VERSION, "capabilities": {}, "clientInfo": info})
        self.headers["mcp-protocol-version"] = greeting["protocolVersion"]
        self.post({"method": "notifications/initialized"})
        self.tools: list[str] = [tool["name"] for tool in self.request("tools/list", {})["tools"]]

    def close(self) -> None:
        self.connection.close()

    def post(self, message: Json) -> str:
        self.connection.request("POST", self.path, json.dumps({"jsonrpc": "2.0", **message}).encode(), self.headers)
        response = self.connection.getresponse()
        text = response.read().decode()
        assert response.status in (200, 202), f"{message['method']}: {response.status} {text}"
        if session := response.headers["mcp-session-id"]:
            self.headers["mcp-session-id"] = session
        if response.headers.get_content_type() == "text/event-stream":
            return [line for line in text.splitlines() if line.startswith("data:")][-1].removeprefix("data:")
        return text

    def request(self, method: str, params: Json) -> Any:
        self.last_id += 1
        answer = json.loads(self.post({"id": self.last_id, "method": method, "params": params}))
        assert "result" in answer, f"{method}: {answer}"
        return answer["result"]

    def call(self, tool: str, arguments: Json) -> Any:
        """Returns the JSON in the tool's text."""
        result = self.request("tools/call", {"name": tool, "arguments": arguments})
        assert not result.get("isError"), f"{tool}: {result}"
        return json.loads(result["content"][0]["text"])

    def name_of(self, tool: str) -> str:
        """Each gateway has its own prefix, and ContextForge writes `-` for `_`."""
        return next(name for name in self.tools if name.replace("-", "_").endswith(tool))
