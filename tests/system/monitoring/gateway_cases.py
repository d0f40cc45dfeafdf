"""Alert cases with a gateway in front of one tool server."""

import json
import subprocess
from http.server import BaseHTTPRequestHandler
from typing import Any

from experiment import Cases, Experiment, Onset
from support.client import request
from support.launcher import TIMEOUT_S, free_port, wait_for, wait_for_text

cases = Cases()


class Gateway:
    """Starts a node and a tool server, and accepts its tool. The gateway does not run yet."""

    def __init__(self, experiment: Experiment) -> None:
        self.experiment, self.metrics_port = experiment, free_port()
        self.description = "Looks up an order."
        self.cluster = experiment.cluster(1)
        self.cluster.start()
        self.cluster.wait_until_ready()
        self.tool_server = experiment.service(self.handler())
        self.tool_server.start()
        servers = {"shop": {"url": self.tool_server.url + "/mcp"}}
        (experiment.folder / "mcp.json").write_text(json.dumps({"mcpServers": servers}))
        accept = [str(experiment.binary), "gateway", "accept", "--mcp-config", "mcp.json"]
        subprocess.run(accept, cwd=experiment.folder, env={}, check=True, capture_output=True, timeout=TIMEOUT_S)

    def handler(self) -> type[BaseHTTPRequestHandler]:
        answer = self.answer

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                message = json.loads(self.rfile.read(int(self.headers["content-length"])))
                body = json.dumps(answer(message)).encode() if "id" in message else b""
                self.send_response(200 if body else 202)
                self.send_header("content-type", "application/json")
                self.send_header("content-length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            def log_message(self, format: str, *args: object) -> None:
                pass

        return Handler

    def answer(self, message: dict[str, Any]) -> dict[str, Any]:
        info = {"name": "shop", "version": "1"}
        tool = {"name": "look_up", "description": self.description, "inputSchema": {"type": "object"}}
        results = {
            "initialize": {"protocolVersion": "2025-11-25", "capabilities": {"tools": {}}, "serverInfo": info},
            "tools/list": {"tools": [tool]},
        }
        if result := results.get(message["method"]):
            return {"jsonrpc": "2.0", "id": message["id"], "result": result}
        return {"jsonrpc": "2.0", "id": message["id"], "error": {"code": -32601, "message": "no such method"}}

    def start(self) -> None:
        """Also starts Prometheus."""
        experiment, metrics = self.experiment, f"127.0.0.1:{self.metrics_port}"
        key = wait_for("an agent key", lambda: self.cluster.run("agent-keys", "create", "gateway").stdout)
        command = [str(experiment.binary), "gateway", "--mcp-config", "mcp.json", "--listen", "127.0.0.1:0"]
        command += ["--process", "refund", "--metrics-listen", metrics, "--server", f"http://127.0.0.1:{self.cluster.nodes[0].port}"]
        with (experiment.folder / "gateway.log").open("w") as log:
            environment = {"QUORATE_TOKEN": key}
            process = subprocess.Popen(command, cwd=experiment.folder, env=environment, stdout=log, stderr=log)
        experiment.enter_context(process)
        experiment.callback(process.kill)
        experiment.gateways.append(metrics)
        experiment.start_prometheus()

    def start_healthy(self) -> None:
        self.start()
        self.experiment.wait_for_series("quorate_gateway_server_up == 1")
        self.experiment.wait_until_quiet()

    def readyz(self) -> str:
        return request(self.metrics_port, "/readyz")[1]

    def log(self) -> str:
        return (self.experiment.folder / "gateway.log").read_text()


@cases.add(Onset.AT_START, "QuorateToolServerDown")
def tool_server_is_down(experiment: Experiment) -> None:
    gateway = Gateway(experiment)
    gateway.tool_server.stop()
    gateway.start()
    experiment.wait_for_alerts(server="shop")
    wait_for_text(gateway.log, "shop")


@cases.add(Onset.LATER, "QuorateToolServerDown")
def tool_server_stops(experiment: Experiment) -> None:
    gateway = Gateway(experiment)
    gateway.start_healthy()
    gateway.tool_server.stop()
    experiment.wait_for_alerts(server="shop")


@cases.add(Onset.AT_START, "QuorateToolsChanged")
def tool_has_changed(experiment: Experiment) -> None:
    gateway = Gateway(experiment)
    gateway.description = "Cancels an order."
    gateway.start()
    experiment.wait_for_alerts(server="shop")
    wait_for_text(gateway.readyz, "look_up")


@cases.add(Onset.LATER, "QuorateToolsChanged")
def tool_changes(experiment: Experiment) -> None:
    gateway = Gateway(experiment)
    gateway.start_healthy()
    gateway.description = "Cancels an order."
    experiment.wait_for_alerts(server="shop")
