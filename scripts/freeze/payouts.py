"""The people and the processes of the organization `paying`, and the steps of a payout."""

from typing import Any

from client import CALLERS, Client, source
from nodes import Json, Node

ORGANIZATION = "paying"
TOOL = "bank/transfer"
SCHEMA = "schema-1"
# Mira requests each run, and Fin approves it. Hana and Ida own the processes, may approve, and get the questions.
PEOPLE = CALLERS | {
    "hana": ["--human", "hana@example.com", "--groups", "g_finance"],
    "ida": ["--human", "ida@example.com", "--groups", "g_finance"],
    "gateway": ["--agent", "gateway"],
}
RULE: Json = {
    "proposed_in": "prepare",
    "approval": "approval",
    "made_in": "pay",
    "approval_if": {"/amount": {"above": 100}},
    "require": {"/amount": {"at_most": 1000}},
    "show": {"/amount": {"title": "Amount", "currency": "EUR"}},
    "success": {"text": {"not_equals": "declined"}},
    "key_argument": "idempotency_key",
    "limits": {
        "invoice": {"once_for": ["/invoice"]},
        "payee": {"sum": "/amount", "at_most": 200, "per": "30d", "for_each": "/payee"},
    },
}
WITHOUT_ACTIONS: Json = {
    "roles": {"finance": "g_finance"},
    "escalations": "g_finance",
    "access": {"owners": ["hana@example.com", "ida@example.com"], "agents": {"*": ["agent:agent-1"]}},
    "four_eyes": {"approval": {"requester": True}},
}
BINDINGS: Json = WITHOUT_ACTIONS | {"actions": {TOOL: RULE}}


def new_client(node: Node) -> Client:
    client = Client(node, ORGANIZATION, PEOPLE)
    client.profiles = "quorate-tools-1, quorate-actions-1"
    return client


def publish(client: Client, process: str, bindings: Json, last_step: str = "") -> None:
    """Publishes `processes/payout.md` under another name."""
    end = "  - { id: done,"
    text = source("payout").replace("name: payout", f"name: {process}").replace(end, last_step + end)
    client.apply(process, bindings, text)


def transfer(name: str, **changes: object) -> Json:
    return {"payee": name, "invoice": name, "amount": 150} | changes


def propose(client: Client, token: str, arguments: Json, **more: object) -> Any:
    call = {"tool": TOOL, "arguments": arguments, "try": 1, "schema": SCHEMA}
    return client.write("agent", "quorate_begin_call", token=token, **call, **more)


def submit(client: Client, token: str, route: str | None = None) -> None:
    choice = {"next": route, "reason": "By its amount."} if route else {}
    client.write("agent", "submit", token=token, output={}, summary="Done.", **choice)


def proposed(client: Client, item: str, *transfers: Json, process: str = "payout", route: str = "approval") -> str:
    run = client.start(process, {"item": item})
    token = client.claim(run, "prepare")
    for arguments in transfers or [transfer(item)]:
        propose(client, token, arguments)
    submit(client, token, route)
    return run


def approved(client: Client, item: str, *transfers: Json, process: str = "payout") -> str:
    run = proposed(client, item, *transfers, process=process)
    client.decide("fin", run, "approved")
    return run


def begin(client: Client, token: str, action: int = 1, schema: str = SCHEMA) -> Any:
    return client.write("agent", "quorate_begin_action", token=token, action=action, schema=schema)


def make(client: Client, token: str, action: int = 1, outcome: str = "done", schema: str = SCHEMA) -> None:
    call = begin(client, token, action, schema)["call"]
    client.write("agent", "quorate_end_call", token=token, call=call, outcome=outcome, result='{"id":"T-1"}')


def pay(client: Client, run: str) -> str:
    token = client.claim(run, "pay")
    make(client, token)
    submit(client, token)
    return run


def counters(client: Client) -> int:
    return sum(limit["counters"] for limit in client.admin("GET", "/processes/payout/limits")["items"])


def answer(client: Client, run: str, route: str, body: Json) -> None:
    """Gives Hana's answer to the run's work item, if the tool `decide` does not have that answer."""
    item = client.view(run)["workItems"][0]
    client.admin("POST", f"/work/{item['id']}/{route}", body | {"snapshot": item["snapshot"]}, caller="hana")


def skip_action(client: Client, run: str) -> None:
    answer(client, run, "skip-action", {"note": "It is not needed."})


def settle(client: Client, run: str, outcome: str, call: int = 1) -> None:
    body = {"step": "pay", "call": call, "answer": outcome, "note": "T-2"}
    client.admin("POST", f"/runs/{run}/settle-call", body, caller="hana")


def confirm(client: Client, run: str, caller: str = "hana") -> None:
    result = client.admin("POST", "/restored-runs/confirm", {"runs": [run], "note": "Asked Mira."}, caller=caller)
    if result["runs"][0]["error"]:
        raise RuntimeError(f"{run} was not confirmed: {result}")
