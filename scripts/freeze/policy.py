"""A payment policy with tiers and calendar limits, and what approvers can change.

`node/tests/released/policy.rs` uses the recording.
"""

import json

import payouts
from client import Client, source
from nodes import Json, wait_until
from payouts import TOOL, WITHOUT_ACTIONS

PROCESS = "policy"
# Its approvals are valid for one day.
EXPIRING = "expiring-payout"
SECRET_ARGUMENT = "a pin for tests"
DEFINITION: Json = {
    "title": "Transfer money",
    "description": "Pays an invoice.",
    "destructive": True,
    "inputSchema": {"type": "object", "properties": {"pin": {"type": "string", "format": "password"}}},
}
LIMITS: Json = {
    "invoice": {"once_for": ["/invoice"], "allowed_by": "group:g_treasury"},
    "month": {"at_most": {"EUR": 3000}, "per": "month", "zone": "Europe/Berlin", "for_each": "/payee"},
    "order": {"at_most": 1, "per": "year", "zone": "Europe/Berlin", "for_each": "/order", "when_full": "refuse"},
}
RULE: Json = {
    "proposed_in": "prepare",
    "made_in": "pay",
    "amount": {"at": "/amount", "currency": "/currency", "minor_units": True, "decimals": {"ISK": 2}},
    "success": payouts.RULE["success"],
    "approvals": {"approval": {"above": {"EUR": 100}}, "director_ok": {"above": {"EUR": 1000}}},
    "require": {"/amount": {"at_most": {"EUR": 5000}}, "/country": {"not_equals": "XX"}},
    "ignore_case": ["/country"],
    "headline": "Pay {/amount} to {/payee}",
    "correctable": ["/amount"],
    "show": {
        "/payee": {"title": "Payee", "name": {"from": "inputs", "id": "item", "text": "item"}},
        "/pin": {"kind": "secret"},
    },
    "limits": LIMITS,
}


def bindings(rule: Json) -> Json:
    """Only Fin is a director."""
    return WITHOUT_ACTIONS | {"roles": {"finance": "g_finance", "director": "g_treasury"}, "actions": {TOOL: rule}}


def transfer(name: str, euros: int = 150, **changes: object) -> Json:
    own = {"payee": name, "invoice": name, "order": name, "amount": euros * 100}
    return own | {"currency": "eur", "country": "DE", "pin": SECRET_ARGUMENT} | changes


def proposed(client: Client, item: str, *transfers: Json, route: str = "approval") -> str:
    return payouts.proposed(client, item, *(transfers or [transfer(item)]), process=PROCESS, route=route)


def approved(client: Client, item: str, *transfers: Json) -> str:
    run = proposed(client, item, *transfers)
    client.decide("hana", run, "approved")
    return run


def approved_by_director(client: Client, item: str, euros: int) -> str:
    """The run then waits for its second approval."""
    run = proposed(client, item, transfer(item, euros), route="director_ok")
    client.decide("fin", run, "approved")
    return run


def publish(client: Client) -> None:
    """Pays 2,900 euros to the payee `paid` before the rule has limits, so that they have to count an earlier call."""
    client.apply(PROCESS, bindings({name: value for name, value in RULE.items() if name != "limits"}))
    run = approved_by_director(client, "paid", 2900)
    client.decide("hana", run, "approved")
    payouts.pay(client, run)
    client.bind(PROCESS, bindings(RULE))

    def have_counted() -> bool:
        return all(limit["counters"] for limit in client.admin("GET", f"/processes/{PROCESS}/limits")["items"])

    wait_until("the count of the earlier call", have_counted)


def approve_for_one_day(client: Client) -> list[str]:
    """Returns two approved runs. Their approvals have expired when the cluster starts on a later day."""
    payouts.publish(client, EXPIRING, WITHOUT_ACTIONS | {"actions": {TOOL: payouts.RULE | {"valid_for": "1d"}}})
    return [payouts.approved(client, item, process=EXPIRING) for item in ("expired and asked", "expired")]


def in_each_state(client: Client) -> Json:
    """Needs `publish` and `approve_for_one_day`."""
    return {
        "firstTier": approved_by_director(client, "first tier", 2000),
        "corrected": corrected(client),
        "voided": voided(client),
        "leftOut": left_out(client),
        "madeByHand": made_by_hand(client),
        "accepted": accepted(client),
        "valid": payouts.approved(client, "valid", process=EXPIRING),
        "finalError": final_error(client),
        "draft": draft(client),
    }


def correct(client: Client, run: str, euros: int) -> None:
    correction = {"action": 1, "pointer": "/amount", "value": str(euros * 100), "note": "Without postage."}
    payouts.answer(client, run, "correct", correction)


def corrected(client: Client) -> str:
    """The corrected call is approved. A call before it was refused."""
    run = client.start(PROCESS, {"item": "corrected"})
    token = client.claim(run, "prepare")
    forbidden = {"tool": TOOL, "arguments": transfer("corrected", country="xx"), "try": 1}
    client.refuse("conflict", "agent", "quorate_begin_call", token=token, **forbidden)
    payouts.propose(client, token, transfer("corrected"))
    payouts.submit(client, token, "approval")
    correct(client, run, 140)
    client.decide("hana", run, "approved")
    return run


def voided(client: Client) -> str:
    """A correction at the second approval has sent the run back to the director."""
    run = approved_by_director(client, "voided", 2000)
    correct(client, run, 1900)
    return run


def left_out(client: Client) -> str:
    run = proposed(client, "left out", transfer("left out"), transfer("kept"))
    payouts.answer(client, run, "approve-some", {"leaveOut": [1], "note": "It is not due."})
    return run


def made_by_hand(client: Client) -> str:
    """The month had no room for the first of two actions. The second is still open."""
    run = approved(client, "by hand", transfer("by hand", payee="paid"), transfer("after by hand"))
    payouts.begin(client, client.claim(run, "pay"))
    payouts.answer(client, run, "made-by-hand", {"reference": "T-4711"})
    return run


def accepted(client: Client) -> str:
    """The approver has seen that the month has no room, so nobody is asked before the call."""
    run = proposed(client, "accepted", transfer("accepted", payee="paid"))
    item = client.view(run)["workItems"][0]["id"]
    findings = client.admin("GET", f"/runs/{run}/actions?item={item}", caller="hana")["limits"]
    (seen,) = (finding["seen"] for finding in findings if finding["state"] == "full")
    client.more_headers = {"quorate-seen": seen}
    client.decide("hana", run, "approved")
    client.writes[-1]["headers"] = client.more_headers
    client.more_headers = {}
    return run


def final_error(client: Client) -> str:
    """The failed call has ended its run."""
    rule = payouts.RULE | {"final_errors": True}
    payouts.publish(client, "final-payout", WITHOUT_ACTIONS | {"actions": {TOOL: rule}})
    run = payouts.approved(client, "final error", process="final-payout")
    payouts.make(client, client.claim(run, "pay"), outcome="failed")
    return run


def draft(client: Client) -> str:
    """Imports a draft with its bindings, and does not publish it. Returns its name."""
    name = "drafted-policy"
    text = source(PROCESS).replace(f"name: {PROCESS}", f"name: {name}")
    files = {"source": text, "bindings": json.dumps(bindings(RULE | {"same_approver": True}))}
    client.admin("PUT", f"/drafts/{name}", files)
    return name


def read(client: Client, recorded: Json) -> None:
    for path in ("limits", "bindings"):
        client.read_admin(f"/processes/{PROCESS}/{path}")
    client.read_admin(f"/drafts/{recorded['draft']}")
