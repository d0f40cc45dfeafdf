"""Refunds as held calls: what an agent asks for, what a person decides, and what the bank must have in the end."""

import random
import time
from contextlib import suppress
from dataclasses import dataclass, field
from decimal import Decimal

import bank
import pages
from gateway import HOLD, Agent, Answer
from payments import THRESHOLD, Payment, Run, from_page
from refunds import Proof
from support.client import Json

RULE = (
    f"{{ approval_if: {{ /amount: {{ above: {THRESHOLD} }} }}, show: {{ /amount: {{ currency: EUR }} }},"
    " success: { text: { not_equals: declined } } }"
)
# The accounts of held calls start with it.
PREFIX = "HELD"
NO_PERSON = "no person"
# The amount, and the decision about each call. A second call is asked for with `quorate_again`.
KINDS: list[tuple[float, list[str]]] = [
    (48, [NO_PERSON]),
    (480, ["approved"]),
    (4800, ["rejected"]),
    (THRESHOLD, [NO_PERSON, "approved"]),
    (12.5, [NO_PERSON, "rejected"]),
    (100.01, ["approved", "approved"]),
    (150, ["rejected", "approved"]),
]


@dataclass
class Refund:
    number: int
    amount: float
    decisions: list[str]
    runs: list[Run] = field(default_factory=list)

    @property
    def arguments(self) -> Json:
        return {"order": str(self.number), "account": f"{PREFIX}{self.number}", "amount": self.amount}

    @property
    def payment(self) -> Payment:
        return "shop/refund", str(self.number), f"{PREFIX}{self.number}", Decimal(str(self.amount))


def ask_for(agent: Agent, refund: Refund) -> None:
    """Repeats each call while it is open, and after its end. Some agents leave once their last call is held."""

    def call(tool: str, arguments: Json) -> Answer:
        while not (answer := agent.call(tool, arguments)).held:
            assert "cluster" in answer.text, answer
        return answer

    arguments = refund.arguments
    for position in range(1, len(refund.decisions) + 1):
        answer = call("shop__refund", arguments)
        if refund.number % 4 == 0 and position == len(refund.decisions):
            return
        while answer.is_open:
            time.sleep(1)
            wait = ("wait_for_call", {"id": answer.held["id"]})
            answer = call(*random.choice([wait, ("shop__refund", arguments)]))
        call("shop__refund", arguments)
        arguments = refund.arguments | {"quorate_again": answer.held["id"]}


def violations_of(refund: Refund, ledger: dict[str, list[Payment]]) -> list[str]:
    if len(refund.runs) != len(refund.decisions):
        return [f"{refund.payment}: {len(refund.decisions)} calls have the runs {[run.id for run in refund.runs]}"]
    found = []
    for run, decision in zip(refund.runs, refund.decisions, strict=True):
        expected = {
            "decision": decision,
            "page": None if decision == NO_PERSON else [refund.payment],
            "bank": [] if decision == "rejected" else [refund.payment],
            "outcome": "rejected" if decision == "rejected" else "done",
        }
        actual = {
            "decision": run.view["data"]["steps"].get("approve", {}).get("decision", NO_PERSON),
            "page": run.shown.get("approve"),
            "bank": ledger.get(run.id, []),
            "outcome": run.view["run"].get("outcome"),
        }
        if actual != expected:
            found.append(f"{run.id}: expected {expected}, and found {actual}")
    return found


class HeldRefunds:
    """The people find the runs by themselves, and so also one that no agent knows."""

    def __init__(self, proof: Proof) -> None:
        self.proof, self.bed = proof, proof.bed
        self.refunds: list[Refund] = []
        self.runs: dict[str, Run] = {}

    def add(self) -> Refund:
        self.refunds.append(Refund(len(self.refunds), *KINDS[len(self.refunds) % len(KINDS)]))
        return self.refunds[-1]

    def list_runs(self, **filters: str) -> list[str]:
        """The oldest is first."""
        ids: list[str] = []
        arguments = {"process": HOLD, "limit": 100, **filters}
        while True:
            page = self.bed.call("list_runs", arguments)
            ids += [item["id"] for item in page["items"]]
            if not page.get("nextCursor"):
                return ids[::-1]
            arguments["cursor"] = page["nextCursor"]

    def read(self, id: str) -> Run:
        view = self.bed.call("get_run", {"runId": id})
        run = self.runs.setdefault(id, Run(len(self.runs), id))
        run.view = view
        return run

    def refund_of(self, run: Run) -> Refund:
        """The arguments are masked until the call is proposed."""
        return self.refunds[int(run.view["data"]["inputs"]["arguments"]["order"])]

    def decide(self, run: Run, item: Json) -> None:
        browser, inputs = self.bed.browser("fin@example.com", "g_finance"), run.view["data"]["inputs"]
        if not (form := pages.read_item(browser, run.id, item["id"])):
            return
        is_again = inputs.get("again", False)
        if is_again:
            page = browser.send(f"/runs/{run.id}/items/{item['id']}")[1]
            first = inputs["earlier"].splitlines()[0]
            assert first in page, f"{run.id}: the approver is not told of the first call"
        run.shown["approve"] = from_page(form.actions())
        decision = self.refund_of(run).decisions[-1 if is_again else 0]
        pages.decide(browser, form, "approved" if decision == "approved" else "rejected")
        self.proof.counts[f"{'second' if is_again else 'held'} calls that were {decision}"] += 1

    def attend(self) -> None:
        for run in map(self.read, self.list_runs(state="waiting") + self.list_runs(state="active")):
            for item in run.view["workItems"]:
                with suppress(OSError):
                    (self.proof.repair if item.get("escalation") else self.decide)(run, item)

    def have_ended(self) -> bool:
        return set(self.list_runs()) == {*self.list_runs(state="ended"), *self.list_runs(state="cancelled")}

    def check(self, ledger: dict[str, list[Payment]], answers: list[Answer]) -> list[str]:
        for run in map(self.read, self.list_runs()):
            self.refund_of(run).runs.append(run)
        found = [violation for refund in self.refunds for violation in violations_of(refund, ledger)]
        # The comparison must notice a repeated, a larger, a rejected and a missing payment.
        for refund in self.refunds:
            for run in refund.runs:
                done, larger = ledger.get(run.id, []), (*refund.payment[:3], refund.payment[3] + 1)
                for wrong in [[refund.payment] * 2, [larger], [] if done else [refund.payment]]:
                    assert found or violations_of(refund, ledger | {run.id: wrong}), (run.id, wrong)
        return found + self.wrong_answers(answers)

    def wrong_answers(self, answers: list[Answer]) -> list[str]:
        """An agent gets the bank's receipt, or the note of the person who has settled or rejected the call."""
        receipts = {entry["meta"]["quorate/run"]: entry["payment"] for entry in bank.ledger(self.bed)}
        found = []
        for answer in (answer for answer in answers if not answer.is_open):
            run = answer.held["id"]
            state, texts = ("done", [receipts[run], "P-checked"]) if run in receipts else ("rejected", ["Seen."])
            if answer.held["state"] != state or not any(text in answer.text for text in texts):
                found.append(f"{run}: it is {state}, and the agent was told {answer.text!r}")
        return found
