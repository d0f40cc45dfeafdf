"""A cluster with 500 approved payments is lost after it has made 40 that its backup lacks.

    tests/system/services/backup-proof tests/system/actions/run restore [NODES]

The operator has the bank's statement. The bank pays each request, and ignores idempotency keys.
"""

import json
import sys
import time
import uuid
from collections import Counter
from functools import partial
from pathlib import Path

import bank
from support.bed import Bed
from support.client import Json
from support.launcher import wait_for
from support.stand_ins import Call
from two_clusters import PROCESS, TOOLS, approve, port_of_store, restore, settle, use_store

RUNS = 500
PAID = 40
AMOUNT = 48
LEASE_S = 900
# The limit has room for exactly all payments.
BINDINGS = f"""
actions:
  shop/refund:
    proposed_in: assess
    approval: finance_ok
    made_in: pay
    amount: {{ at: /amount, currency: EUR }}
    success: {{ text: {{ not_equals: declined }} }}
    limits:
      order: {{ once_for: [/order] }}
      daily: {{ at_most: {{ EUR: {RUNS * AMOUNT} }}, per: 1d }}
"""
PAYER = ["--step=pay", "--mcp-config=mcp.json"]


def model(task: Json, messages: list[Json]) -> list[Call] | Json:
    proposal = ("shop__refund", {"order": task["data"]["inputs"]["order"], "amount": AMOUNT})
    return {"summary": "Proposed."} if messages else [proposal]


def progress(text: str) -> None:
    print(time.strftime("%T"), text, file=sys.stderr, flush=True)


def statement(bed: Bed) -> str:
    """Returns the name of a file with all payments so far."""
    day = time.strftime("%Y-%m-%d", time.gmtime())
    payments = [line["arguments"] for line in bank.ledger(bed)]
    lines = [f"{day},-{payment['amount']}.00,EUR,Refund {payment['order']}\n" for payment in payments]
    file = bed.folder / "bank.csv"
    file.write_text("Date,Amount,Currency,Reference\n" + "".join(lines))
    return str(file)


def lose_cluster(old: Bed, orders: list[str]) -> list[str]:
    """Returns the runs."""
    old.apply("refund", PROCESS, BINDINGS)
    runs = [old.request_run({"process": "refund", "inputs": {"order": order}})["run"]["id"] for order in orders]
    progress("The runs have started.")
    proposer = old.start_worker("--step=assess", *old.model_options(model))
    assert settle(old, runs) == runs
    proposer.terminate()
    progress("The refunds are proposed.")
    approve(old, runs)
    old.operate("backup", "now")
    progress("They are approved, and in the backup.")
    # These claims are lost, too. They leave the worker only the first runs.
    for run in runs[PAID:]:
        claim = {"runId": run, "stepId": "pay", "requestId": str(uuid.uuid4())}
        wait_for("a claim", partial(old.cluster.call, "claim", claim))
    payer = old.start_worker(*PAYER)
    assert not settle(old, runs[:PAID])
    payer.kill()
    old.cluster.kill()
    assert len(bank.ledger(old)) == PAID
    return runs


def prove(old: Bed, store_port: int) -> Json:
    url = f"s3://backup/{uuid.uuid4()}"
    old.cluster.kill()
    use_store(old, url, store_port)
    old.cluster.start()
    old.cluster.wait_until_ready()
    orders = [f"ORD-{10_000 + number}" for number in range(RUNS)]
    runs = lose_cluster(old, orders)

    with restore(old, url, store_port) as new:
        new.cluster.wait_until_ready()
        progress("The cluster is restored.")
        # The agents do not wait for the operator.
        new.start_worker(*PAYER)
        table = json.loads(new.operate("runs", "restored", "--json"))["items"]
        assert len(table) == RUNS
        assert {item["run"]["id"] for item in table if item["unknownCalls"]} == set(runs[:PAID])
        assert not any(step["needsCheck"] for item in table for step in item["steps"]), "the backup knows a payment"

        start = time.monotonic()
        options = ["--release", "--statement", statement(old), "--confirm-limits", "--confirm-runs", "Asked them."]
        assert "Nothing is left to do." in new.operate("cluster", "finish-restore", *options)
        finish_s = round(time.monotonic() - start)
        progress("The restore is finished.")
        violations = [f"{run} waits for a person" for run in settle(new, runs)]

        log = new.folder / "log.jsonl"
        log.write_text(new.operate("audit", "log"))
        report = json.loads(new.operate("audit", "reconcile", str(log), statement(old), "--json"))
        limits = new.admin("/processes/refund/limits")["items"]

    payments = Counter(line["arguments"]["order"] for line in bank.ledger(old))
    violations += [f"{order} was paid {payments[order]} times" for order in orders if payments[order] != 1]
    if report["agreed"] != RUNS:
        violations.append(f"the statement agrees with {report['agreed']} calls")
    used = next(float(limit["used"]) for limit in limits if limit["name"] == "daily")
    if used != RUNS * AMOUNT:
        violations.append(f"the limit has counted {used}")
    return {"runs": RUNS, "settled": PAID, "payments": payments.total(), "finish_s": finish_s, "violations": violations}


def main() -> int:
    store_port = port_of_store()
    nodes = int(sys.argv[2]) if len(sys.argv) > 2 else 3
    with bank.with_cluster(Path(sys.argv[1]), TOOLS, nodes=nodes, lease_s=LEASE_S, shards=3) as old:
        result = prove(old, store_port)
    print(json.dumps(result))
    return 1 if result["violations"] else 0


if __name__ == "__main__":
    sys.exit(main())
