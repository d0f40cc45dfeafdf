"""The webhooks of a process. `node/tests/released/webhooks.rs` uses the recording."""

import base64
import hmac
import json
import time

from client import Client
from nodes import HOST, SECRET, Json, request, wait_until
from services import Services

PATH = "/processes/invoice/webhooks"
INBOUND = {
    "new": {"secret": "erp", "fields": {"item": "/item"}},
    "by-key": {
        "secret": "erp",
        "hmac": {"header": "X-Signature", "id": "/id"},
        "event": "delivered",
        "key": "/item",
        "fields": {"by": "/by"},
    },
    "by-run": {"secret": "erp", "hmac": {"header": "X-Signature", "id": "X-Id"}, "event": "delivered", "run": "/run"},
    "filtered": {
        "secret": "erp",
        "signature": {"header": "X-Signature", "encoding": "base64"},
        "id": "/id",
        "if": {"/type": {"equals": "paid"}},
        "event": "delivered",
        "key": "/item",
        "on_conflict": "ignore",
    },
    "shop": {"secret": "erp", "sender": "shopify", "each": "/orders", "fields": {"item": "/item"}},
}


def sign(text: str) -> str:
    return base64.b64encode(hmac.digest(SECRET.encode(), text.encode(), "sha256")).decode()


class Webhooks:
    def __init__(self, client: Client) -> None:
        self.client = client
        # The address guard of the tests' servers refuses this host, so they send nothing to the frozen URL.
        self.receiver = Services(HOST)
        self.accepted: Json = {}
        self.waiting: list[Json] = []

    def recorded(self) -> Json:
        unsent = self.delivery("by-key", {"id": "unsent", "item": "waits for a delivery"})
        return {"secret": SECRET, "accepted": self.accepted, "unsent": unsent, "waiting": self.waiting}

    def bind(self, *outbound: str) -> None:
        when = ["run_ended", "step_escalated", "work_opened"]
        webhook = {"url": f"{self.receiver.url}/notify", "secret": "erp", "when": when}
        self.client.apply("invoice", {"key": "item", "inbound": INBOUND, "outbound": dict.fromkeys(outbound, webhook)})

    def delivery(self, webhook: str, body: Json) -> Json:
        """A plain HMAC covers no time, so a test can send such a delivery later."""
        text = json.dumps(body)
        headers = {"x-signature": sign(text), "x-id": body["id"]}
        if webhook == "new":
            now = f"{time.time() + int(self.client.node.release.environment['CLOCK_OFFSET_S']):.0f}"
            signature = sign(f"{body['id']}.{now}.{text}")
            headers = {"webhook-id": body["id"], "webhook-timestamp": now, "webhook-signature": f"v1,{signature}"}
        return {"path": f"/hooks/{self.client.org}/invoice/{webhook}", "headers": headers, "body": text}

    def deliver(self, delivery: Json, status: int = 200) -> Json:
        response, text = request(self.client.node.mcp, "POST", delivery["path"], delivery["headers"], delivery["body"])
        if response.status != status:
            raise RuntimeError(f"{delivery} did not get {status}: {response.status} {text}")
        return dict(json.loads(text))

    def start(self, item: str) -> str:
        self.client.runs.append(self.deliver(self.delivery("new", {"id": item, "item": item}))["run"])
        return self.client.runs[-1]

    def outbound(self, name: str) -> Json:
        return dict(next(webhook for webhook in self.client.admin("GET", PATH)["outbound"] if webhook["name"] == name))

    def first_day(self) -> None:
        self.bind("erp", "removed")
        run = self.start("reported")
        self.client.complete(run, "work")
        self.deliver(self.delivery("by-run", {"id": "first", "run": run}))
        self.deliver(self.delivery("filtered", {"id": "ignored", "type": "created", "item": "reported"}))
        wait_until("the sent messages", lambda: all(self.outbound(name)["sent"] for name in ("erp", "removed")))

    def last_day(self) -> None:
        client = self.client
        self.receiver.accepts_notifications = False
        client.write("ops", "cancel", runId=self.start("discarded"), reason="Not needed.")
        client.admin("DELETE", f"{PATH}/erp/messages/{self.outbound('erp')['messages'][0]['id']}")
        self.bind("erp")
        client.complete(self.start("waits for a delivery"), "work")
        client.write("agent", "escalate", token=client.claim(self.start("escalated"), "work"), note="No access.")
        client.complete(self.start("ended"), "work")
        self.accepted = self.delivery("by-key", {"id": "accepted", "item": "ended", "by": "van"})
        self.accepted["answer"] = self.deliver(self.accepted)
        self.deliver(self.accepted)
        self.deliver(self.delivery("by-key", {"id": "refused", "item": "unknown"}), 409)
        self.deliver(self.accepted | {"body": "{}"}, 401)
        client.admin("POST", f"{PATH}/erp/retry")
        wait_until("the attempts", lambda: all(sent["failedAttempts"] for sent in self.outbound("erp")["messages"]))
        wait_until("the dropped message", lambda: len(client.admin("GET", PATH)["outbound"]) == 2)
        self.waiting = [self.receiver.refused[message["id"]] for message in self.outbound("erp")["messages"]]

    def read(self) -> None:
        """Leaves out the address of the server, and what the next attempt changes."""
        self.client.read_admin("/processes/invoice/bindings")
        status = self.client.read_admin(PATH)
        for webhook in status["inbound"]:
            del webhook["url"]
        for message in (message for webhook in status["outbound"] for message in webhook["messages"]):
            del message["failedAttempts"], message["lastAttemptAt"], message["error"]
