"""Actions in each state, pauses of writes and a second person. `node/tests/released/actions.rs` uses the recording."""

import payouts
import questions
from client import Client
from nodes import Json, wait_until
from payouts import BINDINGS, TOOL, approved, transfer

PAUSES = (("process", "paused-payout"), ("tool", "mail/*"), ("agent", "agent-2"))


def in_each_state(client: Client) -> Json:
    """Needs the processes of `questions.ask`."""
    small = payouts.proposed(client, "small", transfer("small", amount=48), route="pay")
    return {
        "proposed": proposing(client),
        "unapproved": payouts.proposed(client, "unapproved"),
        "approved": approved(client, "approved"),
        "madeWithoutApproval": payouts.pay(client, small),
        "skipped": skipped(client),
        "allowed": allowed(client),
        "notHappened": not_happened(client),
        "paused": paused(client),
        "reassigned": reassigned(client),
        "wantedAgain": wanted_again(client),
    }


def proposing(client: Client) -> Json:
    """The claim has a refused call, a withdrawn proposal, and one that is left."""
    run = client.start("payout", {"item": "proposed"})
    token = client.claim(run, "prepare")
    too_much = {"tool": TOOL, "arguments": transfer("refused", amount=5000), "try": 1}
    client.refuse("conflict", "agent", "quorate_begin_call", token=token, **too_much)
    payouts.propose(client, token, transfer("proposed"))
    payouts.propose(client, token, transfer("withdrawn"))
    client.write("agent", "quorate_withdraw_action", token=token, action=2)
    return {"run": run, "token": token}


def skipped(client: Client) -> str:
    run = questions.duplicate(client, "skipped")
    payouts.skip_action(client, run)
    token = client.claim(run, "pay")
    payouts.make(client, token, action=2)
    payouts.submit(client, token)
    return run


def allowed(client: Client) -> str:
    run = questions.try_to_pay(client, approved(client, "allowed", transfer("allowed", amount=300)))
    client.decide("hana", run, "returned", note="It is agreed.")
    return payouts.pay(client, run)


def not_happened(client: Client) -> str:
    """The limits no longer count the call of this cancelled run."""
    before = payouts.counters(client)
    run = questions.with_outcome(client, "unknown", "not happened")
    payouts.settle(client, run, "not_happened")
    client.write("ops", "cancel", runId=run, reason="It is not needed.")
    wait_until("the counters", lambda: payouts.counters(client) <= before)
    return run


def paused(client: Client) -> str:
    payouts.publish(client, "paused-payout", BINDINGS)
    run = approved(client, "paused", process="paused-payout")
    for act in ("pause", "resume"):
        client.admin("POST", f"/writes/{act}", {"scope": "organization", "reason": "A drill."})
    for scope, name in PAUSES:
        client.admin("POST", "/writes/pause", {"scope": scope, "name": name, "reason": "Duplicate invoices."})
    return run


def reassigned(client: Client) -> str:
    """Hana has chosen the group of this approval, so `second_person` excludes her."""
    run = payouts.proposed(client, "reassigned", process="protected-payout")
    for to in ({"person": "fin@example.com"}, {"group": "g_finance"}):
        body = {"items": [client.view(run)["workItems"][0]["id"]], "to": to, "reason": "A holiday."}
        answer = client.admin("POST", "/work/reassign", body, caller="hana")
        if answer["items"][0]["error"]:
            raise RuntimeError(f"the item was not reassigned: {answer}")
    return run


def wanted_again(client: Client) -> str:
    """Hana wants a second effect of a done call. The process is protected, so a second owner must want it, too."""
    payouts.publish(client, "repeated-payout", questions.WITH_TOOL | {"protected": "full"})
    run = questions.with_done_call(client, "repeated-payout", "again")
    payouts.settle(client, run, "again")
    return run


def read(client: Client) -> None:
    for run in client.runs:
        client.read("ops", "get_run", runId=run)
        client.read_admin(f"/runs/{run}/actions")
    for path in ("/calls?limit=100", "/calls?approver=fin@example.com", "/calls?outcome=refused", "/unsettled-calls"):
        client.read_admin(path)
    for path in ("/writes/pauses", "/processes/payout/limits", "/processes/protected-payout/bindings"):
        client.read_admin(path)
