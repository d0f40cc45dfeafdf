"""An open question of each kind that the server asks. `node/tests/released/questions.rs` uses the recording."""

import json
from pathlib import Path

import effects
import payouts
import policy
from client import Client
from nodes import Json, wait_until
from payouts import BINDINGS, RULE, TOOL, WITHOUT_ACTIONS, approved, begin, make, transfer

# For each kind: its names in the table of answers, and a part of its note.
KINDS = {
    "unknown_call": (["unknown_call"], "The outcome of a call of bank/transfer is unknown."),
    "failed_action": (["failed_call"], "A call has failed: bank/transfer."),
    "escalated_actions": (["escalated_actions"], "The bank does not answer."),
    "limit_at_most": (["limit"], "The limit payee allows "),
    "limit_once_for": (["limit"], "The limit invoice allows one action"),
    "limit_cannot_judge": (["limit"], "The limit invoice cannot judge it"),
    "limit_protected": (["limit"], "The limit payee allows "),
    "limit_second_person": (["limit"], "a second person must allow it"),
    "limit_calendar": (["limit"], "The limit month allows €3,000.00"),
    "limit_allowed_by": (["limit"], "The limit invoice allows one action"),
    "limit_hard": (["limit"], "Nobody may let a call go past the limit order."),
    "limit_restored": (["limit"], "The limit payee may lack calls"),
    "announced_call": (["unknown_call"], "is unknown"),
    "announced_value": (["announcement"], "Another cluster"),
    "announced_before_restore": (["unknown_call"], "is unknown"),
    "announced_and_limit_restored": (["limit", "announcement"], "a possible call of another cluster and the limit"),
    "changed_tool": (["changed_tool"], "The tool bank/transfer has changed"),
    "changed_definition": (["changed_tool"], "or its proposer has described it wrongly"),
    "moved_destination": (["changed_tool"], "would now go to another destination"),
    "unconfirmed_definition": (["changed_tool"], "has not confirmed how its proposer has described"),
    "made_by_hand": (["passed_over_action"], "and may have made it by hand."),
    "reworded": (["passed_over_action"], "Action 2 was skipped, and is no longer proposed."),
    "reworded_after_restore": (["passed_over_action"], "was about to make a call with other arguments"),
    "missing_result": (["missing_result"], "Action 2 cannot be made."),
    "stricter_rule": (["impossible_action"], "Action 1 cannot be made."),
    "expired_approval": (["expired_approval"], "has waited too long"),
    "reopened_gate": (["calls_before_block"], "This step had called tools before a gate blocked it."),
    "restored_check": (["restored_step"], "This step needs a check after a restore."),
    "restored_waits": (["restored_run"], "This run waits for an owner after a restore."),
}
CHANGED_SCHEMA = "schema-2"
# An agent sends this if its definition of the tool is not the proposer's.
OTHER_DEFINITION = f"differs:{payouts.SCHEMA}"
WITH_TOOL: Json = WITHOUT_ACTIONS | {"tools": {"pay": {TOOL: {"calls": 1}}}}
REVIEW = "  - { id: review, approve: Was it paid?, person: finance, on_reject: pay }\n"


def describe(client: Client, kind: str, run: str) -> Json:
    """The entry of the recording for the run's open question."""
    wait_until(f"the question {kind}", lambda: client.view(run)["workItems"])
    item = client.view(run)["workItems"][0]
    note = item["escalation"]["note"]
    offer = client.admin("GET", f"/runs/{run}", caller="hana")["offers"][item["id"]]
    names, part_of_note = KINDS[kind]
    if offer["question"] != names or part_of_note not in note:
        raise RuntimeError(f"this is no question of the kind {kind}: {item} {offer}")
    return {"kind": kind, "organization": client.org, "run": run, "workItem": item["id"], "note": note, "offer": offer}


def try_to_pay(client: Client, run: str, schema: str = payouts.SCHEMA) -> str:
    begin(client, client.claim(run, "pay"), schema=schema)
    return run


def ask(client: Client, store: Path, expired: str) -> list[Json]:
    """All kinds that need no restore. `store` is the backup's folder, and `expired` a run with an expired approval."""
    payouts.publish(client, "payout", BINDINGS)
    payouts.publish(client, "protected-payout", BINDINGS | {"protected": "full"})
    policy.publish(client)
    effects.publish(client)
    payouts.pay(client, approved(client, "paid"))
    runs = {
        "unknown_call": with_outcome(client, "unknown"),
        "failed_action": with_outcome(client, "failed"),
        "escalated_actions": escalated(client, approved(client, "escalated")),
        "limit_at_most": try_to_pay(client, approved(client, "same payee", transfer("same payee", payee="paid"))),
        "limit_once_for": duplicate(client, "same invoice"),
        "limit_cannot_judge": try_to_pay(client, approved(client, "no invoice", {"payee": "new", "amount": 150})),
        "limit_protected": above_protected_limit(client, "too much"),
        "limit_second_person": allowed_by_one_person(client),
        "limit_calendar": stopped_by_policy(client, "same month", payee="paid"),
        "limit_allowed_by": stopped_by_policy(client, "invoice again", invoice="paid"),
        "limit_hard": stopped_by_policy(client, "same order", order="paid"),
        "announced_call": announced_call(client, store),
        "announced_value": announced_value(client, store),
        "changed_tool": try_to_pay(client, approved(client, "changed tool"), CHANGED_SCHEMA),
        "changed_definition": try_to_pay(client, with_definition(client, "changed definition"), OTHER_DEFINITION),
        "unconfirmed_definition": try_to_pay(client, with_definition(client, "unconfirmed definition")),
        "moved_destination": effects.moved(client),
        "made_by_hand": passed_over(client),
        "reworded": effects.reworded(client, "reworded"),
        "missing_result": missing_result(client),
        "stricter_rule": stricter_rule(client),
        "expired_approval": try_to_pay(client, expired),
        "reopened_gate": reopened_gate(client),
    }
    return [describe(client, kind, run) for kind, run in runs.items()]


def with_outcome(client: Client, outcome: str, item: str = "") -> str:
    run = approved(client, item or outcome)
    make(client, client.claim(run, "pay"), outcome=outcome)
    return run


def duplicate(client: Client, item: str) -> str:
    """The first of two actions has an invoice that is paid."""
    transfers = transfer(item, invoice="paid"), transfer(f"after {item}")
    return try_to_pay(client, approved(client, item, *transfers))


def escalated(client: Client, run: str) -> str:
    client.write("agent", "escalate", token=client.claim(run, "pay"), note="The bank does not answer.")
    return run


def above_protected_limit(client: Client, item: str) -> str:
    return try_to_pay(client, approved(client, item, transfer(item, amount=500), process="protected-payout"))


def allowed_by_one_person(client: Client) -> str:
    run = above_protected_limit(client, "allowed by one person")
    client.decide("ida", run, "returned", note="It is agreed.")
    return run


def stopped_by_policy(client: Client, item: str, **changes: str) -> str:
    return try_to_pay(client, policy.approved(client, item, policy.transfer(item, 150, **changes)))


def announce_as_another_cluster(client: Client, store: Path, token: str) -> None:
    """A call that is not made leaves its announcements in the store. They then get the id of another cluster."""
    before = set(store.glob("calls/**/*.*"))
    make(client, token, outcome="not_made")
    for file in set(store.glob("calls/**/*.*")) - before:
        file.write_text(json.dumps(json.loads(file.read_text()) | {"cluster": "0" * 32}))


def announced_call(client: Client, store: Path) -> str:
    run = approved(client, "announced call")
    token = client.claim(run, "pay")
    announce_as_another_cluster(client, store, token)
    begin(client, token)
    return run


def announced_value(client: Client, store: Path) -> str:
    """Another cluster has announced a different call for the same invoice."""
    invoice = "announced invoice"
    other = approved(client, "other call", transfer("other call", invoice=invoice))
    before = payouts.counters(client)
    announce_as_another_cluster(client, store, client.claim(other, "pay"))
    client.write("ops", "cancel", runId=other, reason="It is not needed.")
    wait_until("the counters", lambda: payouts.counters(client) <= before)
    return try_to_pay(client, approved(client, "announced value", transfer("announced value", invoice=invoice)))


def with_definition(client: Client, item: str) -> str:
    """An approved run whose proposer has described the tool."""
    run = client.start("payout", {"item": item})
    token = client.claim(run, "prepare")
    payouts.propose(client, token, transfer(item, pin=policy.SECRET_ARGUMENT), definition=policy.DEFINITION)
    payouts.submit(client, token, "approval")
    client.decide("fin", run, "approved")
    return run


def passed_over(client: Client) -> str:
    """A person completes the making step without its action, and a rejection leads there again."""
    payouts.publish(client, "reviewed-payout", BINDINGS, REVIEW)
    run = approved(client, "by hand", process="reviewed-payout")
    escalated(client, run)
    client.decide("ida", run, "completed")
    client.decide("fin", run, "rejected", note="Nothing has arrived.")
    return try_to_pay(client, run)


def missing_result(client: Client) -> str:
    reference = {"$result": {"action": 1, "pointer": "/missing"}}
    run = approved(client, "missing result", transfer("first"), transfer("second", memo=reference))
    token = client.claim(run, "pay")
    make(client, token)
    begin(client, token, action=2)
    return run


def stricter_rule(client: Client) -> str:
    """The rule is loosened again afterwards, so that a return of the step lets the action begin."""
    payouts.publish(client, "strict-payout", BINDINGS)
    run = approved(client, "stricter rule", process="strict-payout")
    token = client.claim(run, "pay")
    client.bind("strict-payout", BINDINGS | {"actions": {TOOL: RULE | {"require": {"/amount": {"at_most": 120}}}}})
    begin(client, token)
    client.bind("strict-payout", BINDINGS)
    return run


def with_done_call(client: Client, process: str, item: str) -> str:
    """The agent has made a call under `WITH_TOOL`, and has given its step back."""
    run = client.start(process, {"item": item})
    payouts.submit(client, client.claim(run, "prepare"), "pay")
    token = client.claim(run, "pay")
    call = payouts.propose(client, token, transfer(item))["call"]
    client.write("agent", "quorate_end_call", token=token, call=call, outcome="done", result="T-3")
    client.write("agent", "quorate_give_back", token=token)
    return run


def reopened_gate(client: Client) -> str:
    payouts.publish(client, "gated-payout", WITH_TOOL)
    run = with_done_call(client, "gated-payout", "reopened gate")
    gate = {"pay": [{"needs": "approval", "if": {"inputs.item": {"equals": "reopened gate"}}}]}
    client.bind("gated-payout", WITH_TOOL | {"gates": gate})
    wait_until("the blocked run", lambda: run in json.dumps(client.admin("GET", "/runs/stuck")))
    client.bind("gated-payout", WITH_TOOL)
    return run
