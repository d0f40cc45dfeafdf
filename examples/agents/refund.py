#!/usr/bin/env python3
"""Does the agent steps of the example goodwill-refund for `quorate worker`.

quorate worker --sample examples/agents/refund-claim.json -- examples/agents/refund.py
PAYMENTS_URL=https://… quorate worker --process goodwill-refund -- examples/agents/refund.py
"""

import json
import os
import subprocess
import sys
import urllib.error
import urllib.request
from http import HTTPStatus
from pathlib import Path
from typing import Any

Json = dict[str, Any]
# The exit statuses of a call.
FAILED, UNKNOWN, NOT_MADE = 1, 75, 111


def quorate(*arguments: str) -> None:
    subprocess.run([os.environ["QUORATE"], *arguments], check=True)


def assess(claim: Json) -> Json:
    inputs = claim["data"]["inputs"]
    refund = {"order": inputs["orderId"], "amount": inputs["amount"], "currency": inputs["currency"]}
    quorate("call", "payments/refund", json.dumps(refund))  # This only proposes the call.
    output = {"cause": "unclear", "earlierRefunds": 0}
    return {"output": output, "summary": "Proposed the wanted amount.", "links": [f"order {inputs['orderId']}"]}


def pay(_claim: Json) -> Json:
    quorate("actions", "make", "--", sys.executable, __file__, "send")
    return {"summary": "Made the refund."}


def send() -> int:
    """Makes one action, whose arguments are on standard input. Returns the exit status."""
    headers = {"Idempotency-Key": os.environ["QUORATE_IDEMPOTENCY_KEY"], "Content-Type": "application/json"}
    request = urllib.request.Request(os.environ["PAYMENTS_URL"], sys.stdin.buffer.read(), headers)
    try:
        with urllib.request.urlopen(request, timeout=30) as response:
            print(response.read().decode())
    except urllib.error.HTTPError as error:
        print(f"The payment service answers {error.code}.")
        if error.code == HTTPStatus.TOO_MANY_REQUESTS:
            return NOT_MADE
        return UNKNOWN if error.code >= HTTPStatus.INTERNAL_SERVER_ERROR else FAILED
    except OSError as error:
        print(f"The payment service does not answer: {error}")
        return NOT_MADE if isinstance(getattr(error, "reason", None), ConnectionRefusedError) else UNKNOWN
    return 0


def turn_down(_claim: Json) -> Json:
    return {"escalate": "Please write to the customer. This script sends no letters."}


STEPS = {"assess": assess, "pay": pay, "turn_down": turn_down}

if __name__ == "__main__":
    if sys.argv[1:] == ["send"]:
        sys.exit(send())
    claim = json.load(sys.stdin)
    print("doing", claim["stepId"])  # Harmless, since the result goes to a file.
    Path(os.environ["QUORATE_RESULT"]).write_text(json.dumps(STEPS[claim["stepId"]](claim)))
