"""PyJWT and jose accept a receipt, and refuse a changed, expired or test one.

PyJWT runs the code of docs/guides/receipts.md.

receipts_test.py DIR/dev.json JOSE_SCRIPT
"""

import base64
import datetime
import json
import re
import subprocess
import sys
import urllib.request
import uuid
from pathlib import Path
from typing import Any
from unittest import mock

import jwt

DEV = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))
KEYS = DEV["web"][0].rstrip("/") + "/receipts/jwks.json"
MANUAL = (Path(__file__).resolve().parents[4] / "docs/guides/receipts.md").read_text(encoding="utf-8")

# Like a payment tool, it caches the keys from before the first receipt and before the rotation.
VERIFIER: dict[str, Any] = {}
exec(re.sub(r"https://[^\"]+", KEYS, re.findall(r"```python\n(.*?)```", MANUAL, re.DOTALL)[0]), VERIFIER)  # noqa: S102
VERIFIER["keys"].get_signing_keys()


def call(caller, tool, **arguments):
    params = {"name": tool, "arguments": {**arguments, "requestId": str(uuid.uuid4())}}
    message = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}
    headers = {
        "Authorization": f"Bearer {DEV['tokens'][caller]}",
        "Content-Type": "application/json",
        "Accept": "application/json, text/event-stream",
        "Quorate-Profiles": "quorate-tools-1",
    }
    with urllib.request.urlopen(
        urllib.request.Request(DEV["mcp"][0], json.dumps(message).encode(), headers), timeout=30
    ) as response:
        result = json.load(response)["result"]["structuredContent"]
    assert result["ok"], result
    return result["data"]


def new_receipt(mode):
    inputs = {"order": "A-17", "complaint": "Broken."}
    run = call("mira@example.com", "start_run", process="order-refund", inputs=inputs, mode=mode)["run"]["id"]
    token = call("agent-1", "claim", runId=run, stepId="assess")["token"]
    view = call("agent-1", "submit", token=token, output={"amount": 48, "account": "DE02"}, summary="Broken.")
    call("fin@example.com", "decide", **view["workItems"][0]["decide"]["arguments"], decision="approved")
    return call("agent-1", "claim", runId=run, stepId="pay")["extensions"]["receipt"]


def with_pyjwt(receipt, delay_s):
    class Later(datetime.datetime):
        @classmethod
        def now(cls, tz=None):
            return super().now(tz) + datetime.timedelta(seconds=delay_s)

    try:
        with mock.patch("jwt.api_jwt.datetime", Later):
            return str(VERIFIER["approved_values"](receipt)[1]["amount"])
    except jwt.InvalidTokenError as error:
        return type(error).__name__


def with_jose(receipt, delay_s):
    return subprocess.check_output(["node", sys.argv[2], KEYS, receipt, str(delay_s)], text=True, timeout=30).strip()


def operate(path, body):
    headers = {"Authorization": f"Bearer {DEV['tokens']['ops@example.com']}", "Content-Type": "application/json"}
    request = urllib.request.Request(f"{DEV['admin'][0].rstrip('/')}/admin/v1{path}", body.encode(), headers)
    urllib.request.urlopen(request, timeout=30).close()


example = Path(__file__).resolve().parents[4] / "node/testing/fixtures/order-refund"
files = {"source": "PROCESS.md", "bindings": "bindings.yaml"}
operate("/processes/order-refund/apply", json.dumps({name: (example / it).read_text() for name, it in files.items()}))
live = new_receipt("live")
header, payload, signature = live.split(".")
larger = base64.urlsafe_b64decode(payload + "==").replace(b'"amount":48', b'"amount":4800')
changed = ".".join([header, base64.urlsafe_b64encode(larger).decode().rstrip("="), signature])
operate("/keys", "")
assert len(jwt.PyJWKClient(KEYS).get_signing_keys()) > 1
for receipt, delay_s, expected in [
    (live, 0, ["48", "48"]),
    (new_receipt("live"), 0, ["48", "48"]),
    (changed, 0, ["InvalidSignatureError", "ERR_JWS_SIGNATURE_VERIFICATION_FAILED"]),
    (live, 301, ["ExpiredSignatureError", "ERR_JWT_EXPIRED"]),
    (new_receipt("test"), 0, ["InvalidAudienceError", "ERR_JWT_CLAIM_VALIDATION_FAILED"]),
]:
    found = [with_pyjwt(receipt, delay_s), with_jose(receipt, delay_s)]
    assert found == expected, found
print("both accept a receipt, also after a rotation, and refuse a changed, expired and test one")
