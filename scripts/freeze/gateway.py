"""A call that `quorate gateway` holds for a person. `node/tests/released/actions.rs` uses the recording."""

import contextlib
import json
import re
import sys
from collections.abc import Iterator
from pathlib import Path

from client import Client
from nodes import Json, Node, is_release_0_6, request, wait_until

PROCESS = "agent-calls"
ARGUMENTS = {"to": "Mira"}


def is_listening(address: str) -> bool:
    try:
        request(address, "GET", "/", {})
    except OSError:
        return False
    return True


@contextlib.contextmanager
def running(client: Client) -> Iterator[str]:
    """Yields the address of a gateway."""
    gateway = Node(client.node.release, client.node.work, "gateway", "")
    (gateway.work / "gateway-token").write_text(client.tokens["gateway"])
    options = ["--mcp-config", "mcp.json", "--hold", PROCESS, "--token-file", "gateway-token"]
    gateway.start("gateway", *options, "--server", f"http://{client.node.mcp}", "--listen", gateway.mcp)
    try:
        wait_until("the gateway", lambda: is_listening(gateway.mcp))
        yield gateway.mcp
    finally:
        gateway.stop()


def hold_call(client: Client) -> Json:
    work = client.node.work
    # The run stores the command and its folder as they are written here, so they must have no path of this machine.
    script = Path(__file__).with_name("tool_server.py").resolve()
    client.node.release.environment |= {"PYTHON": sys.executable, "SCRIPT": str(script)}
    server = {"command": "${PYTHON}", "args": ["${SCRIPT}"], "cwd": "/proc/self/cwd"}
    # The call must outlast this gateway.
    (work / "mcp.json").write_text(json.dumps({"mcpServers": {"post": {**server, "stateless": True}}}))
    agents = [] if is_release_0_6(Path(client.node.release.binary)) else ["--agents", "agent-1"]
    client.node.release.run("gateway", "init", "--mcp-config", "mcp.json", "--identity", "gateway", *agents, cwd=work)
    text, bindings = ((work / PROCESS / name).read_text() for name in ("PROCESS.md", "bindings.yaml"))
    bindings = re.sub(r"(?m)^escalations:.*\n", "", bindings)
    bindings = bindings.replace("access:\n", "escalations: g_finance\naccess:\n  owners: [hana@example.com]\n")
    client.admin("POST", f"/processes/{PROCESS}/apply", {"source": text, "bindings": bindings})
    params = {"name": "post__send", "arguments": ARGUMENTS}
    message = json.dumps({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params})
    held: Json = {}

    def is_held(address: str) -> bool:
        answer = json.loads(request(address, "POST", "/mcp", client.headers("agent"), message)[1])
        held.update(answer["result"].get("structuredContent", {}))
        return held.get("state") == "waiting"

    with running(client) as address:
        wait_until("the held call", lambda: is_held(address))
    client.runs.append(held["id"])
    (schema,) = re.findall(r'"schema":"(\w+)"', client.admin("GET", f"/runs/{held['id']}/record"))
    return {"run": held["id"], "arguments": ARGUMENTS, "schema": schema}
