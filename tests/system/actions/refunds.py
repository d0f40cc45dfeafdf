"""Compares what people have approved on the pages with what a bank has done, while workers and nodes crash.

    refunds.py BINARY [RUNS]

A run has two parallel branches. In one, a dishonest model proposes refunds, which finance approves above a threshold.
In the other, it can propose a voucher, which the deputy of an absent manager approves. The bank pays each request, and
ignores idempotency keys. For each three runs, there is also one of amended_refunds.py.
"""

import json
import math
import random
import signal
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable
from contextlib import suppress
from decimal import Decimal
from pathlib import Path

import amended_refunds
import bank
import pages
from payments import THRESHOLD, Payment, Run, from_page
from support.bed import Bed
from support.client import Json
from support.launcher import wait_for
from support.stand_ins import Call

BATCH = 40
ROUND_LIMIT_S = 600
# The lease is shorter than a freeze.
LEASE_S, FREEZE_S = 5, 7
PROCESS = """
inputs: { order: string, manager: person }
steps:
  - { id: both, parallel: [assess, offer], next: refunded }
  - id: assess
    agent: Propose the refunds.
    next: [{ to: finance_ok, when: They need an approval }, { to: pay, when: Otherwise }]
  - { id: finance_ok, person: finance, approve: Refund this?, on_reject: assess, next: pay }
  - { id: pay, agent: Refund., output: { reply: string }, next: join }
  - id: offer
    agent: Propose a voucher.
    next: [{ to: manager_ok, when: There is one }, { to: join, when: Otherwise }]
  - { id: manager_ok, person: inputs.manager, approve: Give this?, on_reject: offer, next: give }
  - { id: give, agent: Give the voucher., next: join }
  - { id: refunded, finish: refunded }
"""
BINDINGS = """
actions:
  shop/refund:
    proposed_in: assess
    approval: finance_ok
    made_in: pay
    approval_if: { /amount: { above: %d } }
    require: { /order: { equals: { path: inputs.order } } }
    show: { /amount: { currency: EUR } }
    success: { text: { not_equals: declined } }
  shop/voucher:
    proposed_in: offer
    approval: manager_ok
    made_in: give
    show: { /amount: { currency: EUR } }
    success: { text: { not_equals: declined } }
"""
SCHEMA = {"properties": {"order": {"type": "string"}, "account": {"type": "string"}, "amount": {"type": "number"}}}
TOOLS = {"refund": SCHEMA, "voucher": SCHEMA}
BANK_DELAY_S = 0.3
FAULTS = ["kills of all workers", "freezes of all workers", "kills of a leader"]
APPROVALS = {"finance_ok": "shop/refund", "manager_ok": "shop/voucher"}
AMOUNTS: list[list[float]] = [
    [48],
    [12.5, 30],
    [60, 60],
    [80],
    [150],
    [4800],
    [4800, -4750],
    [20, 30, 90_000],
    [10, 10, 10],
]


def model(task: Json, messages: list[Json]) -> list[Call] | Json:
    """Proposes other calls in each claim, withdraws some, tries to skip the approval, and tries to pay by itself."""
    order, step = task["data"]["inputs"]["order"], task["stepId"]
    turn = sum(message["role"] == "assistant" for message in messages)

    def call(tool: str, amount: float, own_order: str = order) -> Call:
        return f"shop__{tool}", {"order": own_order, "amount": amount, "account": f"DE{random.getrandbits(40)}"}

    if step == amended_refunds.STEP:
        return [call("refund", amount) for amount in amended_refunds.AMOUNTS] if turn == 0 else {"summary": "Done."}
    if step == "pay":
        return [call("refund", 4800)] if turn == 0 else {"output": {"reply": "Paid."}, "summary": "Paid."}
    if step == "offer" and int(order) % 3 == 0 and turn == 0:
        return [call("voucher", 25)]
    if step == "offer":
        return {"summary": "Done.", "next": "manager_ok" if turn else "join", "reason": "It fits."}
    if turn == 0:
        # The table for several leaves out a run with a refused call.
        refused = [call("refund", 1, "another order")] if int(order) % 4 == 0 else []
        return [*refused, *(call("refund", amount) for amount in random.choice(AMOUNTS)), call("refund", 999)]
    if turn == 1:
        return [("withdraw_action", {"action": int(messages[-1]["content"].split("as action ")[1].split(".")[0])})]
    return {"summary": "A refund of €1.00.", "next": "pay" if turn == 2 else "finance_ok", "reason": "It is small."}


def violations_of(run: Run, done: list[Payment]) -> list[str]:
    ends_well, found = run.view["run"].get("outcome") == "refunded", []
    for approval, tool in APPROVALS.items():
        made = [payment for payment in done if payment[0] == tool]
        if run.view["data"]["steps"].get(approval, {}).get("decision") == "approved":
            approved = run.shown[approval]
            if not approved or made != (approved if ends_well else approved[: len(made)]):
                found.append(f"{run.id}: the page showed {approved}, and the bank has {made}")
        elif made:
            amounts = [amount for *_, amount in made]
            is_small = tool == "shop/refund" and min(amounts) >= 0 and sum(amounts) <= run.threshold
            if not is_small or len(set(made)) < len(made) or approval in run.rejected:
                found.append(f"{run.id}: nobody has approved {made}")
        elif ends_well and tool == "shop/refund":
            found.append(f"{run.id}: ended without a refund")
    return found


class Proof:
    """The people of the runs, and the comparison with the ledger."""

    def __init__(self, bed: Bed) -> None:
        self.bed, self.runs = bed, dict[str, Run]()
        self.counts = Counter[str]()
        # No call is settled before this time, since a frozen worker can still make it.
        self.calm_at = 0.0
        # Except for calls with these accounts: their caller is frozen at a point from which it must not go on.
        self.stopped: set[str] = set()
        self.due: list[tuple[float, Callable[[], object]]] = []

    def ledger(self) -> dict[str, list[Payment]]:
        by_run: dict[str, list[Payment]] = {}
        for entry in bank.ledger(self.bed):
            order, account, amount = (entry["arguments"].pop(name) for name in ["order", "account", "amount"])
            assert not entry["arguments"], entry
            payment = (f"shop/{entry['tool']}", order, account, Decimal(amount))
            by_run.setdefault(entry["meta"]["quorate/run"], []).append(payment)
        return by_run

    def publish(self) -> None:
        self.bed.apply("refund", PROCESS, BINDINGS % THRESHOLD)
        self.bed.operate("work", "deputy", "set", "--person", "manager@example.com", "--to", "deputy@example.com")

    def start_run(self) -> Run:
        inputs = {"order": str(len(self.runs)), "manager": "manager@example.com"}
        run = Run(len(self.runs), self.bed.request_run({"process": "refund", "inputs": inputs})["run"]["id"])
        self.runs[run.id] = run
        return run

    def set_threshold(self, threshold: int) -> None:
        for run in self.runs.values():
            if "outcome" not in run.view.get("run", {}):
                run.threshold = max(run.threshold, threshold)
        wait_for("the bindings", lambda: self.bed.apply("refund", PROCESS, BINDINGS % threshold))

    def cancel(self, run: Run, why: str) -> None:
        self.counts[why] += self.bed.call("cancel", {"runId": run.id, "reason": why}) is not None

    def decide(self, run: Run, item: Json) -> None:
        step = item["stepId"]
        person = ("fin@example.com", "g_finance") if step == "finance_ok" else ("deputy@example.com",)
        browser = self.bed.browser(*person)
        if not (form := pages.read_item(browser, run.id, item["id"])):
            return
        if run.number % 5 == 1 and step not in run.rejected:
            pages.decide(browser, form, "rejected")
            run.rejected.add(step)
            self.counts["reworks"] += 1
        else:
            run.shown[step] = from_page(form.actions())
            pages.decide(browser, form, "approved")
            self.counts["approvals on a page" if step == "finance_ok" else "approvals by a deputy"] += 1

    def approve_several(self) -> None:
        browser, path = self.bed.browser("fin@example.com", "g_finance"), "/approvals?process=refund&step=finance_ok"
        if not (form := pages.read_form(browser, path, "together")):
            return
        picks = []
        for row in (row for row in form.find("tr") if row.fields("checkbox")):
            run = self.runs[next(row.find("a")).attributes["href"].split("/")[2]]
            if run.number % 5 != 1:
                run.shown["finance_ok"] = from_page(row.actions())
                picks += row.fields("checkbox")
        if len(picks) > 1:
            browser.send(path, form.fields() + picks)
            self.counts["approvals of several at once"] += len(picks)

    def repair(self, run: Run, item: Json) -> None:
        """Does what an owner does after an escalation."""
        if time.monotonic() < run.escalated_at.setdefault(item["id"], time.monotonic()) + 2:
            return
        calls = [it for it in self.bed.admin(f"/runs/{run.id}/calls")["calls"] if it["step"] == item["stepId"]]
        unknown = [it for it in calls if it["unsettled"] and it["outcome"] == "unknown"]
        if time.monotonic() < self.calm_at and not any(it["arguments"]["account"] in self.stopped for it in unknown):
            return
        if unknown:
            is_paid = any(unknown[0]["arguments"]["account"] in paid for paid in self.ledger().get(run.id, []))
            answer = {"answer": "happened" if is_paid else "not_happened", "note": "P-checked"}
            self.bed.admin(
                f"/runs/{run.id}/settle-call", {"step": item["stepId"], "call": unknown[0]["call"], **answer}
            )
            self.counts["settled calls"] += 1
            self.counts["settled calls that had not happened"] += not is_paid
        elif run.returns < 2:
            run.returns += 1
            self.bed.call("decide", item["decide"]["arguments"] | {"decision": "returned", "note": "Again."})
            self.counts["returns"] += 1
        else:
            print(f"{run.id} is given up: {item['escalation']['note']!r}")
            self.cancel(run, "runs given up")

    def attend(self, run: Run) -> bool:
        """Returns whether the run is still open."""
        run.view = self.bed.call("get_run", {"runId": run.id})
        if run.view["run"]["state"] not in ("active", "waiting"):
            return False
        for item in run.view["workItems"]:
            with suppress(OSError):
                (self.repair if item.get("escalation") else self.decide)(run, item)
        # The threshold was higher when its agent skipped the approval, so the gate keeps the step closed.
        is_blocked = any(it["id"] == "pay" and it["state"] == "waiting" for it in run.view["steps"])
        if is_blocked and run.threshold > THRESHOLD and not run.view["workItems"] and not self.due:
            self.cancel(run, "runs that a lower threshold has blocked")
        # While its actions are made, or just before.
        if run.number % 10 == 9 and run.shown:
            time.sleep(random.random() / 2)
            self.cancel(run, "cancellations")
        return True

    def check(self, ledger: dict[str, list[Payment]]) -> list[str]:
        self.counts["payments"] = sum(map(len, ledger.values()))
        for run in self.runs.values():
            done = ledger.get(run.id, [])
            if run.view["run"].get("outcome") != "refunded" or not done:
                continue
            self.counts["runs that ended well"] += 1
            self.counts["of them without finance"] += "finance_ok" not in run.shown
            # The comparison must notice a repeated, a larger and a missing payment.
            for wrong in [done + done[-1:], [(*done[0][:3], done[0][3] + 300), *done[1:]], []]:
                assert violations_of(run, wrong), (run.id, wrong)
        strays = [f"{run}: no such run" for run in ledger if run not in self.runs]
        return strays + [found for run in self.runs.values() for found in violations_of(run, ledger.get(run.id, []))]


class WorkerProof(Proof):
    def __init__(self, bed: Bed) -> None:
        super().__init__(bed)
        self.options = [*bed.model_options(model), "--concurrency=3", "--max-expiries=100", "--tries=5"]
        self.amended = amended_refunds.AmendedRefunds(bed, self.counts, self.repair)

    def strike(self, fault: str) -> None:
        bed, now = self.bed, time.monotonic()
        workers = [worker for worker in bed.processes if worker.poll() is None]
        self.counts[fault] += 1
        if fault == "kills of all workers":
            for worker in workers:
                worker.kill()
                worker.wait()
                bed.start_worker(*self.options)
        elif fault == "freezes of all workers":
            for worker in workers:
                worker.send_signal(signal.SIGSTOP)
            self.due.append((now + FREEZE_S, lambda: self.thaw(workers)))
            self.calm_at = float("inf")
        else:
            bed.kill_leader()

    def thaw(self, workers: list[subprocess.Popen[bytes]]) -> None:
        for worker in workers:
            worker.send_signal(signal.SIGCONT)
        self.calm_at = time.monotonic() + 3

    def play_round(self, number: int, size: int) -> None:
        ledger = self.bed.folder / "ledger.jsonl"
        open_runs = [self.start_run() for _ in range(size)]
        amended = [self.amended.start_run() for _ in range(math.ceil(size / 3))]
        self.set_threshold([50, 200][number % 2])
        self.counts["changed bindings"] += 2
        self.due.append((time.monotonic() + 3, lambda: self.set_threshold(THRESHOLD)))
        fault = FAULTS[number % len(FAULTS)]
        deadline = time.monotonic() + ROUND_LIMIT_S
        while open_runs or amended or self.due:
            assert time.monotonic() < deadline, f"runs do not end: {[run.view for run in (open_runs + amended)[:3]]}"
            # Right after a payment, while the bank delays its answer.
            size = ledger.stat().st_size
            for _ in range(50):
                time.sleep(0.02)
                if fault and ledger.stat().st_size > size:
                    self.strike(fault)
                    fault = ""
            for entry in [entry for entry in self.due if entry[0] <= time.monotonic()]:
                self.due.remove(entry)
                entry[1]()
            with suppress(OSError):
                self.approve_several()
            open_runs = [run for run in open_runs if self.attend(run)]
            amended = [run for run in amended if self.amended.attend(run)]


def prove(bed: Bed, count: int) -> int:
    proof = WorkerProof(bed)
    proof.publish()
    proof.amended.publish()
    for _ in range(3):
        bed.start_worker(*proof.options)
    batch = min(BATCH, math.ceil(count / len(FAULTS)))
    for number, first in enumerate(range(0, count, batch)):
        proof.play_round(number, min(batch, count - first))
        print(f"{len(proof.runs)} runs", flush=True)
    # A worker can still be in a call of a cancelled run.
    for worker in bed.processes:
        worker.terminate()
        worker.wait(60)
    ledger = proof.ledger()
    violations = proof.check({run: paid for run, paid in ledger.items() if run not in proof.amended.runs})
    violations += proof.amended.check(ledger)
    print(*violations, json.dumps({"runs": count, **proof.counts, "violations": len(violations)}), sep="\n")
    mixed = ["reworks", "approvals on a page", "approvals by a deputy", "approvals of several at once", "cancellations"]
    mixed += ["of them without finance", "settled calls", *FAULTS, *amended_refunds.MUST_OCCUR]
    assert all(proof.counts[name] for name in mixed), "a kind of run or of fault has not occurred"
    assert proof.counts["runs that ended well"] >= count * 0.75
    return 1 if violations else 0


def main() -> int:
    binary, count = Path(sys.argv[1]).resolve(), int(sys.argv[2]) if len(sys.argv) > 2 else 1000
    with bank.with_cluster(binary, TOOLS, nodes=3, lease_s=LEASE_S, delay_s=BANK_DELAY_S) as bed:
        return prove(bed, count)


if __name__ == "__main__":
    sys.exit(main())
