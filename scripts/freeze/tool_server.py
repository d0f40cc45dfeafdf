"""An MCP server on standard input and output. Its only tool appends its arguments to `calls.jsonl`."""

import json
import sys
from pathlib import Path
from typing import Any

TOOL = {"name": "send", "inputSchema": {"type": "object", "properties": {"to": {"type": "string"}}}}


def result(method: str, params: Any) -> object:
    if method == "initialize":
        about = {"name": "post", "version": "1"}
        return {"protocolVersion": params["protocolVersion"], "capabilities": {"tools": {}}, "serverInfo": about}
    if method == "tools/list":
        return {"tools": [TOOL]}
    if method == "tools/call":
        with Path("calls.jsonl").open("a") as calls:
            print(json.dumps(params["arguments"]), file=calls)
        return {"content": [{"type": "text", "text": "Sent."}]}
    return {} if method == "ping" else None


def main() -> None:
    for message in map(json.loads, sys.stdin):
        if "id" in message:
            found = result(message["method"], message.get("params"))
            answer = {"error": {"code": -32601, "message": "No such method."}} if found is None else {"result": found}
            print(json.dumps({"jsonrpc": "2.0", "id": message["id"], **answer}), flush=True)


if __name__ == "__main__":
    main()
