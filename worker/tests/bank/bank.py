"""A bank that pays whatever it is asked to, and fails on demand. It ignores idempotency keys.

    bank.py FOLDER stdio | modern | http | program

`modern` speaks only MCP 2026-07-28 over stdio, and `program` is for `quorate call`. It uses these files in FOLDER:

    ledger.jsonl  gets a line for each payment, with the digits of the request
    tools.json    if it exists, the list of tools, which all pay
    requests      gets a line for each call that has arrived
    fault         JSON that says how calls go wrong: see `refund`
    down          while it exists, the bank does not run. `http` lists no tools instead, as a proxy does
    bank-token    if it exists, the only valid bearer token
    bank-url      where `http` listens, also after a restart
"""

import json
import os
import sys
import threading
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

Json = dict[str, Any]

FOLDER = Path(sys.argv[1])
MODE = sys.argv[2]
SESSION = uuid.uuid4().hex
# No outgoing connection takes the port of this address while the bank is down.
HOST = "127.0.0.2"
SCHEMA = {
    "type": "object",
    "properties": {
        "order": {"type": "string"},
        "amount": {"type": "number"},
        "account": {"type": "string"},
        "request": {"anyOf": [{"$ref": "#/$defs/Request"}, {"type": "null"}]},
    },
    "$defs": {"Request": {"type": "object", "properties": {"once": {"type": "string"}}, "required": ["once"]}},
}


def read(name: str) -> str:
    file = FOLDER / name
    return file.read_text() if file.exists() else ""


def append(name: str, line: str) -> None:
    with (FOLDER / name).open("a") as file:
        file.write(line + "\n")


def refund(params: Json, text: str) -> tuple[Json, str]:
    """Returns the fault and the receipt.

    A fault can have `once`, `pays`, `delay_s`, `cut` (the share of the answer that is sent), a JSON-RPC `reply`, and an
    HTTP `status` with `headers` and `body`. `then` is the fault of the following calls.
    """
    fault = json.loads(read("fault") or "{}")
    if fault.get("once"):
        (FOLDER / "fault").unlink()
    if "then" in fault:
        (FOLDER / "fault").write_text(json.dumps(fault["then"]))
    append("requests", "call")
    payment = f"P-{uuid.uuid4().hex[:8]}"
    if fault.get("pays", True):
        entry = {"payment": payment, "arguments": params["arguments"], "meta": params["_meta"], "text": text}
        append("ledger.jsonl", json.dumps(entry | {"tool": params.get("name")}))
    time.sleep(fault.get("delay_s", 0))
    return fault, json.dumps({"payment": payment, "status": "succeeded"})


def answer(text: str) -> tuple[Json, str]:
    request = json.loads(text)
    fault: Json = {}
    common = {"resultType": "complete", "ttlMs": 0, "cacheScope": "private"} if MODE == "modern" else {}
    match request["method"]:
        case "initialize" if MODE != "modern":
            info = {"name": "bank", "version": "1"}
            reply = {"result": {"protocolVersion": "2025-06-18", "capabilities": {"tools": {}}, "serverInfo": info}}
        case "server/discover" if MODE == "modern":
            reply = {"result": {"supportedVersions": ["2026-07-28"], "capabilities": {"tools": {}}, **common}}
        case "tools/list":
            offered = json.loads(read("tools.json") or "[]") or [{"name": "refund", "inputSchema": SCHEMA}]
            tools = [] if (FOLDER / "down").exists() else offered
            reply = {"result": {"tools": tools, **common}}
        case "tools/call":
            fault, receipt = refund(request["params"], text)
            reply = fault.get("reply", {"result": {"content": [{"type": "text", "text": receipt}]}})
        case _:
            reply = {"error": {"code": -32601, "message": "Method not found"}}
    return fault, json.dumps({"jsonrpc": "2.0", "id": request["id"], **reply}) + "\n" if "id" in request else ""


def sent_part(fault: Json, text: str) -> str:
    return text[: int(len(text) * fault.get("cut", 1))]


def print_or_die(fault: Json, text: str) -> None:
    print(sent_part(fault, text), end="", flush=True)
    if "cut" in fault:
        os.kill(os.getpid(), 9)


def exit_when_down() -> None:
    while not (FOLDER / "down").exists():
        time.sleep(0.05)
    os._exit(1)


class Handler(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        text = self.rfile.read(int(self.headers["Content-Length"])).decode()
        token = read("bank-token")
        if self.path == "/token":
            granted = {"access_token": token, "token_type": "Bearer"}
            self.reply({} if "scope=pay" in text else {"status": 400}, json.dumps(granted))
        elif self.path == "/moved":
            self.reply({"status": 307, "headers": {"Location": "/mcp"}}, "")
        elif token and self.headers["Authorization"] != f"Bearer {token}":
            self.reply({"status": 401}, "")
        elif self.headers.get("Mcp-Session-Id", SESSION) != SESSION:
            self.reply({"status": 404}, "")
        else:
            self.reply(*answer(text))

    def reply(self, fault: Json, text: str) -> None:
        if fault.get("cut") == 0:
            return
        text = fault.get("body", text)
        self.send_response(fault.get("status", 200 if text else 202))
        headers = {"Content-Type": "application/json", "Content-Length": str(len(text)), "Mcp-Session-Id": SESSION}
        for name, value in (headers | fault.get("headers", {})).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(sent_part(fault, text).encode())

    def do_GET(self) -> None:
        self.reply({"status": 405}, "")


def main() -> None:
    if MODE == "http":
        ThreadingHTTPServer.request_queue_size = 128
        server = ThreadingHTTPServer((HOST, urlsplit(read("bank-url")).port or 0), Handler)
        (FOLDER / "bank-url").write_text(f"http://{HOST}:{server.server_port}/mcp")
        server.serve_forever()
    elif (FOLDER / "down").exists():
        sys.exit(111)
    elif MODE == "program":
        text = sys.stdin.read()
        meta = {"quorate/idempotencyKey": os.environ["QUORATE_IDEMPOTENCY_KEY"]}
        fault, receipt = refund({"arguments": json.loads(text), "_meta": meta}, text)
        print_or_die(fault, receipt + "\n")
    else:
        threading.Thread(target=exit_when_down, daemon=True).start()
        for line in sys.stdin:
            print_or_die(*answer(line))


main()
