"""Gates, a protected process, takes and blind samples. `node/tests/released/controls.rs` uses the recording."""

import json

import payments
import runs
from client import Client
from nodes import Json, request, wait_until

PROTECTED: Json = payments.BINDINGS | {
    "protected": True,
    "access": {"owners": ["fin@example.com"]},
    "four_eyes": {"approval": {"requester": True}},
    "withdraw_at": ["approval"],
    "one_by_one": ["approval"],
    "titles": {
        "process": "Erstattung",
        "steps": {"pay": "Zahlung"},
        "roles": {"finance": "Buchhaltung"},
        "fields": {"amount": "Betrag"},
    },
    "units": {"amount": "EUR"},
}
ROLES: Json = {"roles": {"finance": "g_finance"}}
GATED: Json = ROLES | {
    "gates": {"work": [{"needs": "approval", "if": {"inputs.amount": {"above": 100}}}]},
    "events": {"delivered": ["agent:agent-1"]},
    "four_eyes": {"approval": {"people_in": ["inputs.employee"], "workers_of": ["assess"]}},
}


class Controls:
    def __init__(self, client: Client) -> None:
        self.client = client
        client.profiles = f"{payments.PROFILE}, quorate-blind-1"
        client.work["assess"] = {"next": "approval", "reason": "It is large."}
        self.runs: dict[str, str] = {}
        self.recorded: Json = {"runs": self.runs}

    def create(self) -> None:
        client = self.client
        client.apply("refund", PROTECTED)
        self.recorded["payments"] = payments.in_each_state(client)
        self.recorded["receiptKeys"] = json.loads(request(client.node.mcp, "GET", "/receipts/jwks.json", {})[1])
        self.propose()
        self.close_gate()
        self.take()
        self.hide_verdicts()
        self.remove_reader()
        client.admin("POST", "/agent-keys", {"name": "starter", "rights": {"starts": ["simple"]}})

    def propose(self) -> None:
        client, path = self.client, "/processes/refund/bindings"
        weaker = json.dumps({name: value for name, value in PROTECTED.items() if name != "one_by_one"})
        self.recorded["proposal"] = client.admin("PUT", f"{path}?dryRun=true", weaker)["proposal"]
        _, text = request(client.node.admin, "PUT", f"/admin/v1{path}", client.headers("ops"), weaker)
        if "second_owner_needed" not in text:
            raise RuntimeError(f"the change is no proposal: {text}")

    def close_gate(self) -> None:
        client = self.client
        client.apply("shortcut", ROLES)
        for name, amount in (("blocked", 500), ("large", 500), ("small", 100)):
            self.runs[name] = client.start("shortcut", {"item": name, "amount": amount, "employee": "fin@example.com"})
        client.complete(self.runs["blocked"], "assess", next="work")
        client.bind("shortcut", GATED)
        wait_until("the blocked run", lambda: self.runs["blocked"] in json.dumps(client.admin("GET", "/runs/stuck")))

    def take(self) -> None:
        client = self.client
        client.publish("simple")
        only: Json = {"processes": ["simple"], "leaseSeconds": 600}
        # This call is not recorded: an empty take leaves its request id free.
        client.call("agent", "quorate_take", only | {"requestId": client.request_id()})
        # A submission takes a step only from its own shard. With more runs than shards, one shard has two.
        for number in range(5):
            client.start("simple", {"item": f"taken {number}"})
        while not self.recorded.get("taken"):
            token = client.write("agent", "quorate_take", **only)["claim"]["token"]
            work = client.submission("work") | {"token": token}
            self.recorded["taken"] = client.write("agent", "quorate_submit", take=only, **work)["claim"]

    def hide_verdicts(self) -> None:
        client = self.client
        client.apply("reviewed", ROLES | {"blind": {"write": 100}})
        for name in ("decidedBlind", "exported", "blind"):
            self.runs[name] = client.start("reviewed", {"item": name})
            client.complete(self.runs[name], "write")
        client.decide("fin", self.runs["decidedBlind"], "approved")
        # The records of the listed runs are exported, which ends a blind sample.
        client.runs.remove(self.runs["blind"])

    def remove_reader(self) -> None:
        client = self.client
        client.publish_simple("restricted")
        client.bind("restricted", {"access": {"readers": [], "agents": {"*": ["agent:agent-1"]}}})
        run = self.runs["withoutReader"] = client.start("restricted", {"item": "reader removed"})
        client.complete(run, "work")
        client.admin("POST", f"/runs/{run}/remove-reader", {"reader": "mira@example.com", "reason": "She has left."})

    def read(self) -> None:
        client = self.client
        runs.read_runs(client)
        client.read("fin", "get_run", runId=self.runs["blind"])
        for process in ("refund", "shortcut", "reviewed"):
            client.read_admin(f"/processes/{process}/bindings")
        for path in ("/agent-keys", "/record", "/runs/stuck", *(f"/runs/{run}" for run in client.runs)):
            client.read_admin(path)
