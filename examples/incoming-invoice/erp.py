#!/usr/bin/env python3
"""Stands in for an ERP system: verifies each webhook, and prints the outcome of its run.

    erp.py SECRET_FILE [PORT]

Needs the package standardwebhooks.
"""

import contextlib
import sys
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

from standardwebhooks import Webhook, WebhookVerificationError  # type: ignore[import-not-found]

BODY_BYTES_MAX = 64 << 10
# A message can arrive twice. A real system keeps these ids in its database.
seen: set[str] = set()


class Receiver(BaseHTTPRequestHandler):
    timeout = 10
    webhook: Webhook

    def do_POST(self) -> None:
        try:
            body = self.rfile.read(max(0, min(int(self.headers.get("Content-Length", 0)), BODY_BYTES_MAX)))
            message = self.webhook.verify(body, dict(self.headers))
        except (WebhookVerificationError, ValueError):
            self.send_error(HTTPStatus.UNAUTHORIZED)
            return
        if message["type"] == "run.ended" and message["id"] not in seen:
            seen.add(message["id"])
            run = message["data"]
            print(f"Verified: invoice {run['key']} is {run['outcome'] or run['state']} (run {run['run']})", flush=True)
        self.send_response(HTTPStatus.NO_CONTENT)
        self.end_headers()


def main(secret_file: str, port: str = "9000") -> None:
    Receiver.webhook = Webhook(Path(secret_file).read_text(encoding="utf-8").strip())
    with HTTPServer(("127.0.0.1", int(port)), Receiver) as server, contextlib.suppress(KeyboardInterrupt):
        print(f"Listening at http://127.0.0.1:{server.server_port}", flush=True)
        server.serve_forever()


if __name__ == "__main__":
    if len(sys.argv) not in {2, 3}:
        sys.exit(__doc__)
    main(*sys.argv[1:])
