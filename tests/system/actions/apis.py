"""Stands in for the vendors' APIs, under their own names. Use it only in network and mount namespaces of its own."""

import json
import socket
import ssl
import subprocess
import threading
import urllib.parse
import uuid
from pathlib import Path

from support.client import Json
from support.stand_ins import listen

# The status with which each API refuses a request.
REFUSALS = {
    "api.stripe.com": 402,
    "api.sandbox.paypal.com": 422,
    "connect.squareup.com": 400,
    "api.xero.com": 504,
    "api.resend.com": 422,
}


class Apis:
    def __init__(self, folder: Path) -> None:
        assert [name for _, name in socket.if_nameindex()] == ["lo"], "start this with tests/system/actions/run"
        # The URL and the body of each request that writes.
        self.writes: list[tuple[str, Json]] = []
        self.ids: list[str] = []
        self.refuses = False
        # A text that each id and each list has, as if the API repeated a key.
        self.quoted = ""
        self.certificate, key, hosts = folder / "apis.pem", folder / "apis.key", folder / "hosts"
        names = "subjectAltName=" + ",".join(f"DNS:{host}" for host in REFUSALS)
        command = [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "rsa:2048",
            "-nodes",
            "-subj",
            "/CN=stand-in",
            "-addext",
            names,
        ]
        subprocess.run([*command, "-keyout", key, "-out", self.certificate], check=True, capture_output=True)
        hosts.write_text(f"127.0.0.1 localhost {' '.join(REFUSALS)}\n")
        subprocess.run(["mount", "--bind", hosts, "/etc/hosts"], check=True)
        context, server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), listen(self.answer, 443)
        context.load_cert_chain(self.certificate, key)
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()

    def answer(self, method: str, url: str, text: str) -> tuple[int, object]:
        url = url.replace(":443/", "/")
        if url == "api.xero.com/connections":
            return 200, [{"tenantId": "tenant"}]
        if method == "GET" and url.startswith("api.stripe.com"):
            return 200, {"data": [{"name": self.quoted}]}
        if method == "GET":
            return 200, {"Organisations": [{"OrganisationID": "tenant", "ShortCode": "x"}], "payment": {"amount": 4800}}
        if self.refuses:
            return REFUSALS[url.split("/")[0]], {"error": {"message": "Refused."}, "message": "Refused."}
        is_form = url.startswith("api.stripe.com")
        self.writes.append((url, dict(urllib.parse.parse_qsl(text)) if is_form else json.loads(text)))
        self.ids.append(new := f"ID-{uuid.uuid4().hex[:12]}{self.quoted}")
        # Each vendor finds its own fields.
        status = "succeeded" if is_form else "COMPLETED"
        return 200, {"id": new, "status": status, "Payments": [{"PaymentID": new}], "refund": {"id": "R"}}
