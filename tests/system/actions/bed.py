"""A cluster with pages, its workers and a scripted model, all on the loopback interface."""

import base64
import http.client
import json
import os
import subprocess
import sys
import threading
import time
import urllib.parse
import uuid
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any, Self

ROOT = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tests/system/monitoring"))

from testbed import Cluster, Node, free_port, request, wait_for  # noqa: E402

Json = dict[str, Any]
# The name of a function, and its arguments.
Call = tuple[str, Json]
# Gets the step's input and the messages after it. Returns the calls of the next turn, or the result.
Model = Callable[[Json, list[Json]], list[Call] | Json]
# Gets the method, the URL with its host, and the body. Returns the status and the JSON of the answer.
Service = Callable[[str, str, str], tuple[int, object]]

__all__ = ["ROOT", "Bed", "Browser", "Call", "Json", "free_port", "listen", "request", "wait_for"]


def listen(service: Service, port: int = 0) -> ThreadingHTTPServer:
    """The caller starts it."""

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
            status, answer = service(self.command, f"{self.headers['host']}{self.path}", body)
            text = json.dumps(answer).encode()
            self.send_response(status)
            self.send_header("content-type", "application/json")
            self.send_header("content-length", str(len(text)))
            self.end_headers()
            self.wfile.write(text)

        def do_GET(self) -> None:
            self.do_POST()

        def do_PUT(self) -> None:
            self.do_POST()

        def log_message(self, *_: Any) -> None:
            pass

    class Server(ThreadingHTTPServer):
        request_queue_size = 128

        def handle_error(self, *arguments: Any) -> None:
            # A killed worker leaves in the middle of a request.
            if not isinstance(sys.exception(), ConnectionError):
                super().handle_error(*arguments)

    return Server(("127.0.0.1", port), Handler)


def serve(service: Service) -> str:
    server = listen(service)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"http://127.0.0.1:{server.server_port}"


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Provider:
    """An OpenID provider that signs in anybody. Its code is the JSON of the claims."""

    def __init__(self, folder: Path) -> None:
        self.key = folder / "provider.pem"
        subprocess.run(["openssl", "genrsa", "-out", self.key, "2048"], check=True, capture_output=True)
        self.url = serve(self.answer)

    def settings(self) -> Json:
        modulus = subprocess.check_output(["openssl", "rsa", "-in", self.key, "-noout", "-modulus"], text=True)
        key = {"kty": "RSA", "kid": "k", "e": "AQAB", "n": encode(bytes.fromhex(modulus.split("=")[1]))}
        rule = {
            "name": "people",
            "kind": "human",
            "clients": {"pointer": "/azp", "one_of": ["pages"]},
            "organization": {"value": "demo"},
            **{name: {"pointer": f"/{name}"} for name in ["email", "groups"]},
            "id": {"pointer": "/email"},
        }
        return {
            "issuer": self.url,
            "audience": ["pages"],
            "algorithms": ["RS256"],
            "jwks": {"keys": [key]},
            "sign_in": {"client_id": "pages", "client_secret_env": "PAGES_SECRET"},
            "identities": [rule],
        }

    def answer(self, method: str, _url: str, body: str) -> tuple[int, object]:
        if method == "GET":
            return 200, {"issuer": self.url, "authorization_endpoint": self.url, "token_endpoint": self.url}
        claims = json.loads(urllib.parse.parse_qs(body)["code"][0])
        claims |= {"iss": self.url, "aud": "pages", "azp": "pages", "exp": int(time.time()) + 8 * 3600}
        signed = ".".join(encode(json.dumps(part).encode()) for part in [{"alg": "RS256", "kid": "k"}, claims])
        signature = subprocess.check_output(["openssl", "dgst", "-sha256", "-sign", self.key], input=signed.encode())
        token = f"{signed}.{encode(signature)}"
        return 200, {"id_token": token, "access_token": token}


@dataclass
class Browser:
    """One person at one node."""

    port: int
    cookie: str = ""

    def send(self, path: str, form: list[tuple[str, str]] | None = None) -> tuple[http.client.HTTPResponse, str]:
        headers = {"cookie": self.cookie, "content-type": "application/x-www-form-urlencoded", "accept-language": "en"}
        with closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=60)) as connection:
            try:
                connection.request("POST" if form else "GET", path, urllib.parse.urlencode(form or []), headers)
                response = connection.getresponse()
                text = response.read().decode()
            except http.client.HTTPException as error:
                raise OSError(error) from error
        if response.status >= 500:
            raise OSError(f"{path}: {response.status}")
        return response, text

    def sign_in(self, email: str, groups: list[str]) -> None:
        def go(path: str) -> str:
            response, text = self.send(path)
            assert response.status == 303, text
            self.cookie = "; ".join(line.split(";")[0] for line in response.headers.get_all("set-cookie", []))
            return response.headers["location"]

        asked = dict(urllib.parse.parse_qsl(urllib.parse.urlsplit(go("/sign-in?to=/")).query))
        claims = {"sub": email, "email": email, "email_verified": True, "groups": groups, "nonce": asked["nonce"]}
        go("/sign-in/callback?" + urllib.parse.urlencode({"code": json.dumps(claims), "state": asked["state"]}))


class Bed:
    def __init__(self, binary: Path, folder: Path, nodes: int, lease_s: int) -> None:
        self.binary, self.folder = binary, folder
        self.cluster = Cluster(binary, folder / "cluster", nodes)
        self.workers: list[subprocess.Popen[bytes]] = []
        # The node that people and the operator use.
        self.node = self.cluster.nodes[0]
        self.browsers: dict[tuple[str, int], Browser] = {}
        self.cluster.set(lease_s=lease_s)
        self.node.settings["auth"]["issuers"].append(Provider(folder).settings())
        for node in self.cluster.nodes:
            node.environment["PAGES_SECRET"] = "secret"

    def __enter__(self) -> Self:
        self.cluster.start()
        return self

    def __exit__(self, *_: object) -> None:
        for worker in self.workers:
            worker.kill()
            worker.wait()
        self.cluster.kill()

    def browser(self, email: str, *groups: str) -> Browser:
        if (email, self.node.port) not in self.browsers:
            browser = Browser(self.node.port)
            browser.sign_in(email, list(groups))
            self.browsers[email, self.node.port] = browser
        return self.browsers[email, self.node.port]

    def operate(self, *arguments: str) -> str:
        environment = {"QUORATE_SERVER": f"http://{self.node.instance}", "QUORATE_TOKEN": self.cluster.operator}
        result = subprocess.run(
            [self.binary, *arguments], env=environment, capture_output=True, text=True, timeout=120, check=False
        )
        if result.returncode != 0:
            raise OSError(result.stdout + result.stderr)
        return result.stdout

    def apply(self, name: str, process: str, bindings: str) -> Path:
        folder = self.folder / name
        folder.mkdir(exist_ok=True)
        (folder / "PROCESS.md").write_text(f"---\nname: {name}\ndescription: A proof.\n{process}\n---\nA proof.\n")
        roles = "{ finance: g_finance }" if "person: finance" in process else "{}"
        (folder / "bindings.yaml").write_text(f"escalations: g_ops\nroles: {roles}\n{bindings}\n")
        self.operate("process", "apply", str(folder))
        return folder

    def admin(self, path: str, body: Json | None = None) -> Any:
        status, text = request(self.node.admin_port, f"/admin/v1{path}", body, self.cluster.operator)
        if status != 200:
            raise OSError(f"{path}: {status} {text}")
        return json.loads(text)

    def call(self, tool: str, arguments: Json) -> Any:
        """As the operator. Repeats the call until it has an answer, and returns `None` after a conflict."""
        if not tool.startswith(("get_", "list_")):
            arguments = arguments | {"requestId": str(uuid.uuid4())}
        call = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": tool, "arguments": arguments}}

        def send() -> Any:
            status, text = request(self.node.port, "/mcp", call, self.cluster.operator)
            answer = json.loads(text)["result"]["structuredContent"] if status == 200 else {}
            if not answer or (not answer["ok"] and answer["error"]["code"] == "retry"):
                raise OSError(text)
            assert answer["ok"] or answer["error"]["code"] in ("conflict", "stale"), answer
            return answer

        return wait_for(tool, send).get("data")

    def kill_leader(self) -> None:
        """Kills the leader of a shard, and starts it again."""

        def leads(node: Node) -> bool:
            self.node = node
            status = wait_for("the status", lambda: self.admin("/cluster"))
            return any(it["group"] != "catalog" and it["leader"] == status["answeredBy"] for it in status["groups"])

        nodes = self.cluster.nodes
        leader = next(filter(leads, nodes), nodes[-1])
        self.node = next(node for node in nodes if node is not leader)
        leader.kill()
        leader.start()
        self.cluster.wait_until_ready()

    def start_worker(self, *options: str) -> subprocess.Popen[bytes]:
        servers = ",".join(f"http://127.0.0.1:{node.port}" for node in self.cluster.nodes)
        command = [str(self.binary), "worker", "--mode=live", f"--server={servers}", "--work-dir=work", *options]
        environment = {"PATH": os.environ["PATH"], "QUORATE_TOKEN": self.cluster.agent}
        with (self.folder / "worker.log").open("a") as log:
            self.workers.append(subprocess.Popen(command, cwd=self.folder, env=environment, stderr=log))
        return self.workers[-1]

    def model_options(self, model: Model) -> list[str]:
        def chat(method: str, _url: str, body: str) -> tuple[int, object]:
            if method == "GET":
                return 200, {"data": [{"id": "scripted"}]}
            messages = json.loads(body)["messages"]
            turn = model(json.loads(messages[1]["content"]), messages[2:]) if len(messages) > 1 else {}
            if isinstance(turn, dict):
                return 200, {"choices": [{"message": {"role": "assistant", "content": json.dumps(turn)}}]}
            functions = [{"name": name, "arguments": json.dumps(arguments)} for name, arguments in turn]
            calls = [{"id": f"c{n}", "type": "function", "function": function} for n, function in enumerate(functions)]
            return 200, {"choices": [{"message": {"role": "assistant", "content": None, "tool_calls": calls}}]}

        return ["--model=scripted", f"--base-url={serve(chat)}/v1", "--mcp-config=mcp.json"]
