"""Refunds that a step makes without an approval. They are no actions, so only the journal stops a repeat."""

from decimal import Decimal

from payments import Payment, Run
from support.bed import Bed
from support.client import Json

STEP = "send"
# The accounts of these refunds start with it.
PREFIX = "DIRECT"
AMOUNT = 5
PROCESS = f"""
inputs: {{ order: string }}
steps:
  - {{ id: {STEP}, agent: Refund the postage. }}
  - {{ id: done, finish: done }}
"""


def arguments(order: str) -> Json:
    return {"order": order, "account": f"{PREFIX}{order}", "amount": AMOUNT}


class DirectRefunds:
    def __init__(self, bed: Bed) -> None:
        self.bed, self.runs = bed, dict[str, Run]()

    def publish(self) -> None:
        self.bed.apply("postage", PROCESS, f"tools: {{ {STEP}: {{ shop/refund: {{}} }} }}")

    def start_run(self) -> Run:
        number = len(self.runs)
        id = self.bed.request_run({"process": "postage", "inputs": {"order": str(number)}})["run"]["id"]
        return self.runs.setdefault(id, Run(number, id))

    def check(self, ledger: dict[str, list[Payment]]) -> list[str]:
        found = []
        for run in self.runs.values():
            expected = [("shop/refund", str(run.number), f"{PREFIX}{run.number}", Decimal(AMOUNT))]
            if ledger.get(run.id) != expected or run.view["run"].get("outcome") != "done":
                found.append(f"{run.id}: it is {run.view['run']['state']}, and the bank has {ledger.get(run.id)}")
        return found
