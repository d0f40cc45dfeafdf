"""Calls that could repeat an earlier effect, and who may consent to a call.

`node/tests/released/effects.rs` uses the recording.
"""

import payouts
import policy
from client import Client
from nodes import Json
from payouts import TOOL, WITHOUT_ACTIONS, transfer

# A rejected review leads back to the proposal. The rule has no limits, so that they ask no further question.
REWORKED = "reworked-payout"
REVIEW = "  - { id: review, approve: Was it paid?, person: finance, on_reject: prepare }\n"
PROTECTED = "protected-policy"
MOVED_TOOL = {"schema": f"same:{payouts.SCHEMA}", "destination": "https://other-bank.example.com/mcp"}


def without_limits(rule: Json) -> Json:
    return {name: value for name, value in rule.items() if name != "limits"}


def publish(client: Client) -> None:
    payouts.publish(client, REWORKED, WITHOUT_ACTIONS | {"actions": {TOOL: without_limits(payouts.RULE)}}, REVIEW)


def propose_and_approve(client: Client, run: str, arguments: Json, **more: object) -> str:
    token = client.claim(run, "prepare")
    payouts.propose(client, token, arguments, **more)
    payouts.submit(client, token, "approval")
    client.decide("fin", run, "approved")
    return run


def reworded(client: Client, item: str) -> str:
    """One action is done and one is skipped. After a rework, the agent has tried another one in their place."""
    reference = {"$result": {"action": 1, "pointer": "/missing"}}
    run = payouts.approved(client, item, transfer(item), transfer("second", memo=reference), process=REWORKED)
    token = client.claim(run, "pay")
    payouts.make(client, token)
    payouts.begin(client, token, action=2)
    payouts.skip_action(client, run)
    payouts.submit(client, client.claim(run, "pay"))
    client.decide("fin", run, "rejected", note="The memo is missing.")
    propose_and_approve(client, run, transfer(item, memo="Thank you."))
    payouts.begin(client, client.claim(run, "pay"), action=3)
    return run


def moved(client: Client) -> str:
    """The agent that makes the call would send it to another server than the proposer."""
    run = client.start("payout", {"item": "moved"})
    definition = policy.DEFINITION | {"destination": "https://bank.example.com/mcp"}
    propose_and_approve(client, run, transfer("moved"), definition=definition)
    client.write("agent", "quorate_begin_action", token=client.claim(run, "pay"), action=1, **MOVED_TOOL)
    return run


def in_each_state(client: Client) -> Json:
    """Needs `publish` and `policy.publish`."""
    allowed = reworded(client, "reworded and allowed")
    client.decide("hana", allowed, "returned", note="Both are due.")
    return {"allowed": allowed, "checkedAgain": checked_again(client), "ownCorrection": own_correction(client)}


def checked_again(client: Client) -> str:
    """Hana has returned a step that a hard limit has stopped. That lifts no limit."""
    run = policy.approved(client, "checked again", policy.transfer("checked again", order="paid"))
    payouts.begin(client, client.claim(run, "pay"))
    client.decide("hana", run, "returned", note="Check it again.")
    return run


def own_correction(client: Client) -> str:
    """Hana has typed the amount, and the process is fully protected. So somebody else must approve it."""
    rule = without_limits(payouts.RULE) | {"correctable": ["/amount"]}
    payouts.publish(client, PROTECTED, WITHOUT_ACTIONS | {"actions": {TOOL: rule}, "protected": "full"})
    run = payouts.proposed(client, "own correction", process=PROTECTED)
    correction = {"action": 1, "pointer": "/amount", "value": "140", "note": "Without postage."}
    payouts.answer(client, run, "correct", correction)
    return run
