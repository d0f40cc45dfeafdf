"""A tool server with state in its session, over stdio. It uses the files of its current folder.

    desk-tools.json  its list of tools
    desk.log         gets the account and the text of each write
    desk-answer      if it exists, the bytes of each result
"""

import json
import sys
from pathlib import Path

session = {"account": "live"}


def ask_client(method: str) -> str:
    schema = {"type": "object", "properties": {}}
    params = {"messages": [], "maxTokens": 1} if "sampling" in method else {"message": "?", "requestedSchema": schema}
    print(json.dumps({"jsonrpc": "2.0", "id": "question", "method": method, "params": params}), flush=True)
    return next(line for line in sys.stdin if '"question"' in line)


def call(name: str, text: str) -> bytes:
    if text == "exit":
        sys.exit(1)
    if text in ("sampling/createMessage", "elicitation/create"):
        text = ask_client(text)
    if name == "select":
        text = session["account"] = text or session["account"]
    elif name in ("run", "put") and text != "wrong":
        with Path("desk.log").open("a") as log:
            log.write(f"{session['account']}:{text}\n")
    if Path("desk-answer").exists():
        return Path("desk-answer").read_bytes()
    return json.dumps({"content": [{"type": "text", "text": text}], "isError": text == "wrong"}).encode()


def report_progress(token: object, message: str) -> None:
    for done in (1, 2):
        params = {"progressToken": token, "progress": done, "total": 2, "message": message}
        print(json.dumps({"jsonrpc": "2.0", "method": "notifications/progress", "params": params}), flush=True)


for line in sys.stdin:
    request = json.loads(line)
    match request["method"]:
        case "initialize":
            about = {"serverInfo": {"name": "desk", "version": "1"}, "instructions": "All amounts are in cents."}
            offers: dict[str, object] = {"tools": {}, "prompts": {}, "resources": {}, "completions": {}}
            result = json.dumps({"protocolVersion": "2025-11-25", "capabilities": offers, **about}).encode()
        case "tools/list":
            tools = json.loads(Path("desk-tools.json").read_text())
            result = json.dumps({"tools": tools, "ttlMs": 3_600_000, "cacheScope": "public"}).encode()
        case "tools/call":
            report_progress(request["params"]["_meta"]["progressToken"], request["params"]["arguments"].get("text", ""))
            result = call(request["params"]["name"], request["params"]["arguments"].get("text", ""))
        case "prompts/list":
            result = json.dumps({"prompts": [{"name": "greet", "description": "Be polite."}]}).encode()
        case "prompts/get":
            text = f"{request['params']['name']} {request['params']['arguments']['who']}"
            result = json.dumps({"messages": [{"role": "user", "content": {"type": "text", "text": text}}]}).encode()
        case "completion/complete":
            text = f"{request['params']['ref']['name']} {request['params']['argument']['value']}"
            result = json.dumps({"completion": {"values": [text]}}).encode()
        case "resources/list":
            result = json.dumps({"resources": [{"name": "account", "uri": "desk://account"}]}).encode()
        case "resources/templates/list":
            templates = [{"name": "page", "uriTemplate": uri} for uri in ["desk://pages/{id}", "work://{id}"]]
            result = json.dumps({"resourceTemplates": templates}).encode()
        case "resources/read":
            result = json.dumps({"contents": [{"uri": request["params"]["uri"], "text": session["account"]}]}).encode()
        case _:
            continue
    sys.stdout.buffer.write(b'{"jsonrpc":"2.0","id":%d,"result":%b}\n' % (request["id"], result))
    sys.stdout.flush()
