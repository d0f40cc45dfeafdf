#!/usr/bin/env python3
"""Does the agent steps of the example goodwill-refund for `quorate worker`.

quorate worker --sample examples/agents/refund-claim.json -- examples/agents/refund.py
PAYMENTS_URL=https://… quorate worker --mode live --process goodwill-refund -- examples/agents/refund.py
"""

import json
import os
import sys
import urllib.error
import urllib.request
from datetime import date
from http import HTTPStatus
from pathlib import Path
from typing import Any

Json = dict[str, Any]


def assess(claim: Json) -> Json:
    inputs = claim["data"]["inputs"]
    output = {"cause": "unclear", "earlierRefunds": 0, "proposal": inputs["amount"]}
    return {"output": output, "summary": "Proposed the wanted amount.", "links": [f"order {inputs['orderId']}"]}


def pay(claim: Json) -> Json:
    amount = claim["data"]["steps"]["assess"]["output"]["proposal"]
    payment = {"id": "none, since this is a test"}
    if claim["mode"] == "live":
        body = json.dumps({"order": claim["data"]["inputs"]["orderId"], "amount": amount}).encode()
        # The key is the same for each try of this step, so the service pays once.
        headers = {"Idempotency-Key": claim["key"], "Content-Type": "application/json"}
        request = urllib.request.Request(os.environ["PAYMENTS_URL"], body, headers)
        try:
            with urllib.request.urlopen(request, timeout=30) as response:
                payment = json.load(response)
        except urllib.error.HTTPError as error:
            if error.code == HTTPStatus.TOO_MANY_REQUESTS or error.code >= HTTPStatus.INTERNAL_SERVER_ERROR:
                return {"retry": "10s", "reason": f"The payment service answers {error.code}."}
            raise  # If other steps fail too, for example on a wrong key, the worker stops claiming.
        except OSError as error:
            return {"retry": "10s", "reason": f"The payment service is unreachable: {error}"}
    Path(os.environ["QUORATE_FILES"], "receipt.json").write_text(json.dumps(payment))
    output = {"paymentId": payment["id"], "paid": amount, "paidOn": date.today().isoformat()}
    return {"output": output, "summary": f"Paid {amount}.", "files": ["receipt.json"]}


def turn_down(_claim: Json) -> Json:
    return {"escalate": "Please write to the customer. This script sends no letters."}


STEPS = {"assess": assess, "pay": pay, "turn_down": turn_down}

if __name__ == "__main__":
    claim = json.load(sys.stdin)
    print("doing", claim["stepId"])  # Harmless, since the result goes to a file.
    Path(os.environ["QUORATE_RESULT"]).write_text(json.dumps(STEPS[claim["stepId"]](claim)))
