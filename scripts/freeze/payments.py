"""Refunds with tool calls of each outcome. `node/tests/released/payments.rs` uses the recording."""

from client import Client
from nodes import Json

PROFILE = "quorate-tools-1"
CALL: Json = {"tool": "shop/refund", "arguments": {"amount": 48}}
BINDINGS: Json = {
    "roles": {"finance": "g_finance"},
    "gates": {"pay": [{"needs": "approval"}]},
    "tools": {
        "pay": {
            "shop/refund": {"approval": "approval", "arguments": {"amount": "inputs.amount"}, "free": ["note"]},
            "shop/get_order": {"writes": False},
            "mail/send": {"calls": 2, "repeatable": True, "hash_only": True},
        }
    },
    "receipts": {"pay": {"approval": "approval", "values": {"amount": "inputs.amount"}}},
}


def start(client: Client, item: str) -> str:
    return client.start("refund", {"item": item, "amount": 48})


def approved(client: Client, item: str) -> str:
    run = start(client, item)
    client.decide("fin", run, "approved")
    return run


def call(client: Client, run: str, outcome: str | None) -> Json:
    """Leaves the receipts out of the recording, since a repeated call gets a new one."""
    claim = client.write("agent", "claim", runId=run, stepId="pay")
    begun = client.write("agent", "quorate_begin_call", token=claim["token"], **CALL)
    del claim["extensions"]["receipt"], begun["receipt"]
    if outcome:
        client.write("agent", "quorate_end_call", token=claim["token"], call=1, outcome=outcome, result="P-1001")
    return {"run": run, "token": claim["token"], "key": begun["key"]}


def pay(client: Client, run: str) -> None:
    token = call(client, run, "done")["token"]
    client.refuse("conflict", "agent", "quorate_begin_call", token=token, **CALL)
    read = {"tool": "shop/get_order", "arguments": {"order": "A-1"}, "outcome": "done", "result": "Long. " * 1000}
    client.write("agent", "quorate_record_reads", token=token, calls=[read])
    mail = client.write("agent", "quorate_begin_call", token=token, tool="mail/send", arguments={"to": "Mira"})
    del mail["receipt"]
    client.write("agent", "quorate_end_call", token=token, call=mail["call"], outcome="done", result="Sent.")
    client.write("agent", "quorate_report", token=token, model="small", inputTokens=9000, outputTokens=400)
    client.write("agent", "submit", token=token, **client.submission("pay"))


def in_each_state(client: Client) -> Json:
    pay(client, approved(client, "paid"))
    outcomes = {"done": "done", "failed": "failed", "freed": "failed", "unknown": "unknown", "open": None}
    payments = {name: call(client, approved(client, f"call {name}"), outcome) for name, outcome in outcomes.items()}
    for name in ("done", "failed", "freed"):
        client.write("agent", "quorate_give_back", token=payments[name]["token"])
    free = {"step": "pay", "call": 1, "reason": "It had no effect."}
    client.admin("POST", f"/runs/{payments['freed']['run']}/free-call", free)
    return payments | {"unpaid": {"run": approved(client, "unpaid")}}
