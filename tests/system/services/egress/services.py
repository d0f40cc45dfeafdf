"""Stand-ins for the outside services of these checks: one TLS server with a private CA, and several names."""

import base64
import contextlib
import hmac
import json
import ssl
import subprocess
import threading
import time
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

PORT = 8443
NAMES = ["issuer", "webhook", "teams", "evaluator", "traces", "store", "model", "inside"]


@dataclass
class Request:
    service: str
    method: str
    path: str
    headers: dict[str, str]
    body: bytes

    def has_standard_signature(self, key: bytes) -> bool:
        signed = f"{self.headers.get('webhook-id')}.{self.headers.get('webhook-timestamp')}.".encode() + self.body
        expected = base64.b64encode(hmac.digest(key, signed, "sha256")).decode()
        return self.headers.get("webhook-signature") == f"v1,{expected}"


def url(service: str, path: str = "") -> str:
    return f"https://{service}.outside.test:{PORT}{path}"


def encode(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


class Services:
    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.requests: list[Request] = []
        self.objects: dict[str, bytes] = {}
        key = "req -x509 -days 2 -nodes -newkey rsa:2048"
        self.openssl(f"{key} -subj /CN=private-ca -keyout ca.key -out ca.pem")
        self.openssl(
            f"{key} -subj /CN=outside -keyout server.key -out server.pem -CA ca.pem -CAkey ca.key"
            " -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:*.outside.test"
        )
        self.openssl("genrsa -out issuer.key 2048")

    def openssl(self, arguments: str, data: bytes = b"") -> bytes:
        command = ["openssl", *arguments.split()]
        return subprocess.run(command, cwd=self.folder, input=data, capture_output=True, check=True, timeout=60).stdout

    def token(self, client: str, audience: str) -> str:
        claims = {"iss": url("issuer"), "aud": audience, "sub": client, "azp": client, "groups": ["operators"]}
        parts = [{"alg": "RS256", "kid": "1"}, {**claims, "exp": int(time.time()) + 600}]
        signed = ".".join(encode(json.dumps(part).encode()) for part in parts)
        return f"{signed}.{encode(self.openssl('dgst -sha256 -sign issuer.key', signed.encode()))}"

    def answer(self, request: Request) -> tuple[int, object]:
        self.requests.append(request)
        if request.service == "issuer":
            modulus = bytes.fromhex(self.openssl("rsa -in issuer.key -noout -modulus").decode().split("=")[1])
            return 200, {"keys": [{"kty": "RSA", "kid": "1", "alg": "RS256", "e": "AQAB", "n": encode(modulus)}]}
        if request.service == "evaluator":
            return 200, {"model": "stand-in", "answers": [{"probability": 1}]}
        if request.service == "model":
            return 200, {"choices": [{"message": {"content": json.dumps({"output": {}, "summary": "Done."})}}]}
        if request.service == "store":
            return self.store(request)
        return 200, {}

    def store(self, request: Request) -> tuple[int, object]:
        """Just enough of S3 for a backup to start."""
        if request.method == "PUT":
            self.objects[request.path] = request.body
            return 200, b""
        if "list-type" in request.path:
            return 200, b"<ListBucketResult></ListBucketResult>"
        return (200, self.objects[request.path]) if request.path in self.objects else (404, b"")

    def start(self) -> None:
        answer = self.answer

        class Handler(BaseHTTPRequestHandler):
            def respond(self) -> None:
                headers = {name.lower(): value for name, value in self.headers.items()}
                body = self.rfile.read(int(headers.get("content-length", 0)))
                status, reply = answer(Request(headers["host"].split(".")[0], self.command, self.path, headers, body))
                content = reply if isinstance(reply, bytes) else json.dumps(reply).encode()
                self.send_response(status)
                self.send_header("content-length", str(len(content)))
                self.send_header("etag", '"1"')
                self.send_header("last-modified", self.date_time_string())
                self.end_headers()
                self.wfile.write(content)

            do_GET = do_POST = do_PUT = respond

            def handle(self) -> None:
                # One client does not trust the CA, on purpose.
                with contextlib.suppress(ssl.SSLError):
                    super().handle()

            def log_message(self, format: str, *args: object) -> None:
                pass

        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        tls.load_cert_chain(self.folder / "server.pem", self.folder / "server.key")
        server = ThreadingHTTPServer(("127.0.0.1", PORT), Handler)
        server.socket = tls.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=server.serve_forever, daemon=True).start()
