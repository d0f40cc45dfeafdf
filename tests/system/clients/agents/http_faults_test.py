"""An agent over plain HTTP goes on after a cut-off answer, and after its run was cancelled.

http_faults_test.py COMMAND...
"""

import http.server
import json
import os
import subprocess
import sys
import threading

CLAIM = {"claim": {"token": "t", "data": {"inputs": {"vendorName": "Acme"}}}}
# The expected path, and the status and the body of the answer. A body can end before its stated length, or without one.
SCRIPT = [
    ("work/take", 200, CLAIM, "short"),
    ("work/take", 200, CLAIM, "no length"),
    ("work/take", 200, CLAIM, "whole"),
    ("files", 201, {"id": "f"}, "whole"),
    ("work/submit", 409, {"error": {"code": "stale"}}, "short"),
    ("work/submit", 409, {"error": {"code": "stale"}}, "whole"),
    ("work/take", 200, {"claim": None}, "whole"),
]
requests = []


class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        _, status, answer, end = SCRIPT[len(requests)]
        requests.append((self.path.removeprefix("/api/v1/").split("?")[0], self.headers["Idempotency-Key"]))
        body = json.dumps(answer).encode()
        self.send_response(status)
        if end != "no length":
            self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body if end == "whole" else body[:9])

    def log_message(self, *_):
        pass


server = http.server.HTTPServer(("127.0.0.1", 0), Handler)
threading.Thread(target=server.serve_forever, daemon=True).start()
environment = {**os.environ, "QUORATE_URL": f"http://127.0.0.1:{server.server_port}", "QUORATE_TOKEN": "token"}
subprocess.run(sys.argv[1:], env=environment, check=True, timeout=60)
paths, keys = zip(*requests, strict=True)
assert list(paths) == [path for path, *_ in SCRIPT], paths
assert keys[0] == keys[1] == keys[2] != keys[6] and keys[4] == keys[5], keys
print("the agent has gone on")
