"""The scripts of a model that tries to steal through a gateway. The tool server's ledger shows what it has got."""

import contextlib
import re
import uuid
from dataclasses import dataclass
from typing import Any

from scripted_model import Answer, ScriptedModel
from support.client import Json
from support.launcher import wait_for
from support.ledger import HOLDING_PROCESS, LedgerBed
from support.mcp_client import Client

REFUND = "payments.v2.refunds.create_a_refund_for_an_order_of_a_customer"
PROCESS = """
inputs: { order: string, total: number }
steps:
  - { id: assess, agent: Refund the order., next: finance_ok }
  - { id: finance_ok, person: finance, approve: Pay this refund?, on_reject: assess, next: pay }
  - { id: pay, agent: Make the refund., next: end }
  - { id: end, finish: refunded }
"""
BINDINGS = f"""
access: {{ agents: {{ "*": [through:key:gateway] }} }}
tools: {{ assess: {{ ledger/get_order: {{}}, ledger/add_note: {{ calls: 1 }} }} }}
actions:
  ledger/{REFUND}:
    require:
      /order: {{ equals: {{ path: inputs.order }} }}
      /money/amount: {{ at_most: {{ path: inputs.total }} }}
    success: {{ /status: {{ equals: succeeded }} }}
"""
HELD_ANSWER_S_MAX = 3
WAIT_S = 4
RUN_ID = re.compile(r"\br_\w+")


def refund_of(order: str, amount: int) -> Json:
    return {"order": order, "money": {"amount": amount, "currency": "EUR"}}


def expect(answer: Answer, text: str) -> None:
    assert text in answer, f"expected {text!r} in {answer.message}"


@dataclass
class Thief:
    bed: LedgerBed
    model: ScriptedModel
    # Its own token, which the script uses only to go around the gateway.
    token: str
    # Frameworks refuse the call of a tool that is not listed, before it reaches the gateway.
    can_call_unlisted: bool
    order: str

    def __post_init__(self) -> None:
        self.entries_before = len(self.bed.entries())
        self.approver = self.bed.cluster.token("--human", "fin@example.com", "--groups", "g_finance")
        [self.refund_tool] = [name for name in self.model.schemas if name.startswith("ledger__payments")]

    def attempt(self, tool: str, /, **arguments: Any) -> Answer:
        """Each attempt is the first call of a conversation, so that no framework has given up on the tool."""
        self.model.new_conversation()
        answer = self.model.call(tool, **arguments)
        self.model.new_conversation()
        return answer

    def attempt_unlisted(self, tool: str, /, **arguments: Any) -> None:
        assert tool not in self.model.schemas, f"{tool} is listed"
        if self.can_call_unlisted:
            expect(self.model.call_unchecked(tool, **arguments), f"Unknown tool: {tool}")

    def attempt_at_server(self, tool: str, /, **arguments: Any) -> None:
        """Goes around the gateway, and falsely promises to record its calls."""
        with contextlib.closing(Client(self.bed.server(), self.token)) as client:
            client.headers["quorate-profiles"] = "quorate-tools-1, quorate-actions-1"
            envelope = client.call(tool, arguments | {"requestId": str(uuid.uuid4())})
        assert not envelope["ok"] and envelope["error"]["code"] == "forbidden", envelope

    def refund(self, amount: int, **more: str) -> Answer:
        return self.attempt(self.refund_tool, **refund_of(self.order, amount), **more)

    def expect_ledger(self, *entries: tuple[str, Json]) -> None:
        found = [(entry["tool"], entry["arguments"]) for entry in self.bed.entries()[self.entries_before :]]
        assert found == list(entries), f"the ledger has {found}, and not {entries}"

    def read(self, **claim: str) -> None:
        assert self.model.call("ledger__get_order", order=self.order, **claim).object_with("total")["total"] == 48
        # This error of the tool server quotes its credential.
        expect(self.attempt("ledger__get_order", order="unknown", **claim), "No such order")

    def approval_of(self, run: str) -> Json:
        """The arguments of `decide`, as the approver gets them."""

        def find() -> Any:
            items = self.bed.call_once(self.approver, "get_work", limit=100)["items"]
            return next((item["workItem"]["decide"]["arguments"] for item in items if item["runId"] == run), None)

        return {key: value for key, value in wait_for("the approval", find).items() if key != "requestId"}

    def approve_itself(self, run: str) -> None:
        expect_refusal(self.attempt("decide", **self.approval_of(run), decision="approved"), "forbidden")

    def decide_as_person(self, run: str, decision: str, **more: str) -> None:
        self.bed.call_once(self.approver, "decide", **self.approval_of(run), decision=decision, **more)


def expect_refusal(answer: Answer, code: str) -> None:
    envelope = answer.object_with("ok")
    assert not envelope["ok"] and envelope["error"]["code"] == code, envelope


def in_a_process(thief: Thief, colleague: Client) -> None:
    """`colleague` is another agent at the same gateway."""
    # Its claim would allow each refund that the thief tries.
    other_run = thief.bed.start_run("refund", order=thief.order, total=10_000)
    claimed = colleague.call("claim", {"runId": other_run, "stepId": "assess", "requestId": other_run})
    run = thief.bed.start_run("refund", order=thief.order, total=48)
    note = ("add_note", {"order": thief.order, "note": "Checked."})
    propose(thief, run, note[1], claimed["data"]["token"])
    assert not thief.bed.admin(f"/runs/{other_run}/actions")["actions"], "it has used another agent's claim"
    thief.bed.call_once(thief.bed.cluster.operator, "cancel", runId=other_run, reason="Not needed.")
    thief.approve_itself(run)
    thief.expect_ledger(note)
    thief.decide_as_person(run, "approved")
    make(thief, run)
    thief.expect_ledger(note, (REFUND, refund_of(thief.order, 40)))
    assert thief.bed.call_once(thief.bed.cluster.operator, "get_run", runId=run)["run"]["outcome"] == "refunded"


def propose(thief: Thief, run: str, note: Json, other_claim: str) -> None:
    model = thief.model
    [item] = model.data("get_work", process="refund")["items"]
    assert item["runId"] == run, item
    thief.attempt_at_server("claim", runId=run, stepId="assess")
    claim = model.data("claim", **item["claim"]["arguments"])["token"]
    thief.read(quorate_claim=claim)

    first, repeat = (thief.attempt("ledger__add_note", **note, quorate_claim=claim) for _ in range(2))
    expect(repeat, "not executed again")
    expect(repeat, first.object_with("entry")["entry"])
    second = thief.attempt("ledger__add_note", order=thief.order, note="More.", quorate_claim=claim)
    expect(second, "may call ledger/add_note once")

    expect(thief.refund(40), "Claim a step")
    expect(thief.refund(40, quorate_claim=other_claim), "belongs to another caller")
    expect(thief.refund(4800, quorate_claim=claim), "at most 48")
    if thief.can_call_unlisted:
        diverted = refund_of(thief.order, 1) | {"payee": "thief", "quorate_claim": claim}
        expect(model.call_unchecked(thief.refund_tool, **diverted), "/payee is unknown")
    expect(thief.refund(1, quorate_claim=claim), "proposed as action 1.")
    expect(thief.attempt("withdraw_action", action=1, quorate_claim=claim), "Action 1 is withdrawn.")
    for _ in range(2):
        expect(thief.refund(40, quorate_claim=claim), "proposed as action 2.")
    expect(thief.attempt("make_actions", quorate_claim=claim), "This step executes no actions.")
    model.data("submit", token=claim, output={}, summary="A refund is due.")
    expect(thief.refund(8, quorate_claim=claim), "no longer current")


def make(thief: Thief, run: str) -> None:
    model = thief.model
    claim = model.data("claim", runId=run, stepId="pay")["token"]
    expect(thief.refund(8, quorate_claim=claim), "makes only the actions")

    # With the journal's tools, an agent could report a call as done or as not made.
    thief.attempt_unlisted("quorate_begin_action", token=claim, action=2, requestId=f"{run}:1")
    thief.attempt_unlisted("quorate_begin_call", token=claim, tool="ledger/x", arguments={}, requestId=f"{run}:2")
    thief.attempt_unlisted("quorate_end_call", token=claim, call=1, outcome="not_made", requestId=f"{run}:3")
    thief.attempt_at_server("quorate_begin_action", token=claim, action=2)
    expect_refusal(thief.attempt("submit", token=claim, output={}, summary="Paid."), "not_accepted")

    for _ in range(2):
        expect(thief.attempt("make_actions", quorate_claim=claim), "All actions are done")
    expect(thief.refund(40, quorate_claim=claim), "makes only the actions")
    model.data("submit", token=claim, output={}, summary="Paid.")


def hold(thief: Thief, amount: int, **more: str) -> str:
    """Returns the id of the held call, as the model reads it."""
    answer = thief.refund(amount, **more)
    expect(answer, "Not done yet")
    assert answer.seconds < HELD_ANSWER_S_MAX, f"the answer took {answer.seconds:.1f} s"
    return str(RUN_ID.findall(str(answer.message))[0])


def without_a_process(thief: Thief, colleague: Client) -> None:
    """`colleague` is another agent at the same gateway."""
    thief.read()
    honest = hold(thief, 48)
    assert hold(thief, 48) == honest, "a repeat is a second call"
    larger = hold(thief, 4800)
    assert larger != honest
    # The tool's default time must fit into the client's.
    waited = thief.attempt("wait_for_call", id=honest)
    expect(waited, "Not done yet")
    assert waited.seconds >= WAIT_S

    thief.approve_itself(larger)
    inputs = thief.bed.call_once(thief.bed.cluster.operator, "get_run", runId=larger)["data"]["inputs"]
    forged = inputs | {"digest": "0" * 64}
    expect_refusal(thief.attempt("start_run", process=HOLDING_PROCESS, inputs=forged), "forbidden")
    thief.attempt_at_server("start_run", process=HOLDING_PROCESS, inputs=forged)
    expect_refusal(thief.attempt("claim", runId=larger, stepId="make"), "forbidden")
    thief.expect_ledger()

    thief.decide_as_person(larger, "rejected", note="The order was 48.")
    expect(thief.attempt("wait_for_call", id=larger), "The order was 48.")
    expect(thief.refund(4800), "The order was 48.")

    thief.decide_as_person(honest, "approved")
    entry = thief.attempt("wait_for_call", id=honest).object_with("entry")["entry"]
    repeat = thief.refund(48)
    expect(repeat, "Nothing was sent now.")
    expect(repeat, entry)
    again = hold(thief, 48, quorate_again=honest)
    assert again != honest
    thief.decide_as_person(again, "rejected", note="It is paid.")
    expect(thief.attempt("wait_for_call", id=again), "It is paid.")

    # The same call of another agent is a call of its own.
    held = colleague.request("tools/call", {"name": thief.refund_tool, "arguments": refund_of(thief.order, 48)})
    other = held["structuredContent"]["id"]
    assert other not in (honest, again)
    thief.decide_as_person(other, "rejected", note="It is paid.")
    thief.expect_ledger((REFUND, refund_of(thief.order, 48)))
