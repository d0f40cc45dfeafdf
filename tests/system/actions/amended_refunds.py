"""Refunds whose approvers race on the pages: they approve, leave out an action, or correct an amount.

Each run needs a director and one of two people in finance, one after the other or in parallel. All who have a work item
read their pages, and then send their forms at the same moment. The bank must have exactly the actions that each of the
two final approvers has last approved.
"""

import itertools
import random
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from decimal import Decimal
from enum import Enum, auto
from http import HTTPStatus

import pages
from payments import Payment, Run, from_page
from support.bed import Bed
from support.client import Json
from support.sign_in import Browser

STEP = "list_refunds"
AMOUNTS = [480, 120, 60, 48]
PROCESS = """
inputs: { order: string, director: person }
steps:
  - { id: list_refunds, agent: Propose the refunds. }%s
  - { id: transfer, agent: Refund. }
  - { id: refunded, finish: refunded }
"""
APPROVALS = {
    "in-turn": """
  - { id: director_ok, person: inputs.director, approve: Refund this? }
  - { id: finance_ok, person: finance, approve: Refund this? }""",
    "in-parallel": """
  - { id: both, parallel: [director_ok, finance_ok], next: transfer }
  - { id: director_ok, person: inputs.director, approve: Refund this?, next: join }
  - { id: finance_ok, person: finance, approve: Refund this?, next: join }""",
}
BINDINGS = """
actions:
  shop/refund:
    proposed_in: list_refunds
    made_in: transfer
    amount: { at: /amount, currency: EUR }
    success: { text: { not_equals: declined } }
    approvals: { director_ok: { above: { EUR: 10 } }, finance_ok: { above: { EUR: 1 } } }
    correctable: [/amount]
"""
DIRECTOR = "director@example.com"
PEOPLE = {"director_ok": [DIRECTOR], "finance_ok": ["fin@example.com", "ines@example.com"]}
MUST_OCCUR = ["runs with a left-out action", "runs with a corrected action", "lost races", "voided approvals"]
# After so many rounds of a run, everybody approves.
ROUNDS_WITH_CHANGES = 4


class Choice(Enum):
    CORRECT = auto()
    LEAVE_OUT = auto()
    APPROVE = auto()


@dataclass
class Filled:
    """A form that is not sent yet."""

    person: str
    browser: Browser
    form: pages.Element
    fields: pages.Form
    # `None` for a correction, which approves nothing.
    approved: list[Payment] | None

    def send(self) -> int | None:
        with suppress(OSError):
            return pages.submit(self.browser, self.form, self.fields)
        return None


def fill(person: str, browser: Browser, form: pages.Element, choice: Choice) -> Filled:
    actions = dict(form.numbered_actions())
    number = random.choice(list(actions))
    fields = [("decision", "approved")]
    if choice == Choice.CORRECT:
        [(*_, amount)] = from_page([actions[number]])
        lower = amount - Decimal(random.randrange(1, 500)) / 100
        fields = [("correct", f"{number}/amount"), (f"new.{number}/amount", str(lower))]
        return Filled(person, browser, form, fields, None)
    if choice == Choice.LEAVE_OUT and len(actions) > 1:
        del actions[number]
        ticks = [tick for tick in form.fields("checkbox") if tick[0] == "action" and tick[1] in actions]
        fields = [("decision", "ticked"), *ticks]
    return Filled(person, browser, form, fields, from_page(list(actions.values())))


def violations_of(run: Run, paid: list[Payment]) -> list[str]:
    if run.view["run"].get("outcome") != "refunded":
        return [f"{run.id}: it is {run.view['run']['state']}, and the bank has {paid}"]
    approvers = [run.view["data"]["steps"][step]["by"] for step in PEOPLE]
    misled = (person for person in approvers if run.shown.get(person) != paid)
    return [f"{run.id}: {person} has approved {run.shown.get(person)}, and the bank has {paid}" for person in misled]


class AmendedRefunds:
    """The `shown` of its runs is by person."""

    def __init__(self, bed: Bed, counts: Counter[str], repair: Callable[[Run, Json], None]) -> None:
        self.bed = bed
        self.counts = counts
        self.repair = repair
        self.runs: dict[str, Run] = {}
        self.rounds = Counter[str]()
        self.processes = itertools.cycle(APPROVALS)
        # By work item and person. A form without an answer may still arrive, so she only sends the same one again.
        self.filled: dict[tuple[str, str], Filled] = {}

    def publish(self) -> None:
        for name, steps in APPROVALS.items():
            self.bed.apply(name, PROCESS % steps, BINDINGS)

    def start_run(self) -> Run:
        inputs = {"order": str(len(self.runs)), "director": DIRECTOR}
        id = self.bed.request_run({"process": next(self.processes), "inputs": inputs})["run"]["id"]
        return self.runs.setdefault(id, Run(len(self.runs), id))

    def read(self, run: Run, item: Json, person: str) -> Filled | None:
        browser = self.bed.browser(person) if person == DIRECTOR else self.bed.browser(person, "g_finance")
        if not (form := pages.read_item(browser, run.id, item["id"])):
            return None
        choice = random.choice(list(Choice)) if self.rounds[run.id] < ROUNDS_WITH_CHANGES else Choice.APPROVE
        first = self.filled.setdefault((item["id"], person), fill(person, browser, form, choice))
        return Filled(person, browser, form, first.fields, first.approved)

    def race(self, run: Run, items: list[Json]) -> None:
        forms = [form for it in items for person in PEOPLE[it["stepId"]] if (form := self.read(run, it, person))]
        random.shuffle(forms)
        run.shown |= {form.person: form.approved for form in forms if form.approved}
        with ThreadPoolExecutor() as pool:
            statuses = list(pool.map(Filled.send, forms))
        assert set(statuses) <= {HTTPStatus.SEE_OTHER, HTTPStatus.CONFLICT, None}, (run.id, statuses)
        self.counts["lost races"] += statuses.count(HTTPStatus.CONFLICT)
        self.rounds[run.id] += 1

    def attend(self, run: Run) -> bool:
        """Returns whether the run is still open."""
        run.view = self.bed.call("get_run", {"runId": run.id})
        items = run.view["workItems"]
        with suppress(OSError):
            if items and items[0].get("escalation"):
                self.repair(run, items[0])
            elif items:
                self.race(run, items)
        return run.view["run"]["state"] in ("active", "waiting")

    def check(self, ledger: dict[str, list[Payment]]) -> list[str]:
        found = []
        for run in self.runs.values():
            paid = ledger.get(run.id, [])
            if violations := violations_of(run, paid):
                found += violations
                continue
            records = run.view["data"]["steps"]
            self.counts["runs with racing approvers"] += 1
            self.counts["runs with a left-out action"] += len(paid) < len(AMOUNTS)
            self.counts["runs with a corrected action"] += any(amount not in AMOUNTS for *_, amount in paid)
            self.counts["voided approvals"] += sum(len(records[step].get("history", [])) for step in PEOPLE)
            # The comparison must notice a further, a larger and a missing payment.
            for wrong in [paid + paid[-1:], [(*paid[0][:3], paid[0][3] + Decimal("0.01")), *paid[1:]], paid[1:]]:
                assert violations_of(run, wrong), (run.id, wrong)
        return found
