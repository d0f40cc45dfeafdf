"""Calls a server over HTTP, and over MCP without a session."""

import contextlib
import http.client
import json
import uuid
from collections.abc import Mapping
from typing import Any

Json = dict[str, Any]


def send(
    address: str, method: str, path: str, headers: Mapping[str, str], body: str = "", timeout_s: float = 120
) -> tuple[http.client.HTTPResponse, str]:
    """Returns the response and its body. A broken response raises `OSError`, as a broken connection does."""
    with contextlib.closing(http.client.HTTPConnection(address, timeout=timeout_s)) as connection:
        try:
            connection.request(method, path, body.encode() or None, headers)
            response = connection.getresponse()
            return response, response.read().decode()
        except http.client.HTTPException as error:
            raise OSError(error) from error


def request(port: int, path: str, data: object = None, token: str = "", timeout_s: float = 40) -> tuple[int, str]:
    """Posts `data` as JSON to a server on loopback. Without data, the method is GET. Returns status and body."""
    headers = {
        "authorization": f"Bearer {token}",
        "accept": "application/json, text/event-stream",
        "content-type": "application/json",
        "quorate-profiles": "quorate-tools-1, quorate-actions-1",
    }
    method, body = ("GET", "") if data is None else ("POST", json.dumps(data))
    response, text = send(f"127.0.0.1:{port}", method, path, headers, body, timeout_s)
    return response.status, text


def request_admin(port: int, path: str, data: object, token: str) -> str:
    """Calls the administration API. Each status except 200 raises `OSError`."""
    status, text = request(port, f"/admin/v1{path}", data, token)
    if status != 200:
        raise OSError(f"{path}: {status} {text}")
    return text


def with_request_id(tool: str, arguments: Json) -> Json:
    """Gives a tool that writes a new request id. A repeat of the call must use the same one."""
    return arguments if tool.startswith(("get_", "list_")) else arguments | {"requestId": str(uuid.uuid4())}


def tool_call(tool: str, arguments: object) -> Json:
    return {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": tool, "arguments": arguments}}


def call_tool(port: int, token: str, tool: str, arguments: object) -> Any:
    """Returns the envelope of the tool's result or error. Each status except 200 raises `OSError`."""
    status, text = request(port, "/mcp", tool_call(tool, arguments), token)
    if status != 200:
        raise OSError(f"{tool}: {status} {text}")
    return json.loads(text)["result"]["structuredContent"]
