"""Compares what people have approved with what a bank has done, while two gateways are killed and frozen.

    gateway_refunds.py BINARY [RUNS]

Agents time out, and repeat their calls at either gateway. They make three kinds of calls: the actions of refunds.py,
direct calls in a claim, and held calls. New work starts until each fault has hit a running call of each kind, and there
are at least RUNS runs.
"""

import json
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future
from contextlib import suppress
from pathlib import Path

import bank
import direct_refunds
import gateway_thaw
import held_refunds
from direct_refunds import DirectRefunds
from gateway import Gateway, prepare, token_of
from gateway_faults import Faults
from held_refunds import HeldRefunds
from impatient import ImpatientAgent, do_steps
from payments import Run
from refunds import BANK_DELAY_S, LEASE_S, TOOLS, Proof
from support.bed import Bed

# The start of the accounts of each kind of call.
WAYS = {"an action": "DE", "a direct call": direct_refunds.PREFIX, "a held call": held_refunds.PREFIX}
STEP_AGENTS = 6
# Of each kind.
OPEN_RUNS = 4
TRIES_OF_A_FAULT = 6
# For the runs that are open after the last fault.
END_LIMIT_S = 180
MUST_OCCUR = [
    "time-outs",
    "failed requests",
    "requests at both gateways at once",
    "settled calls",
    "settled calls that had not happened",
    "approvals on a page",
    "reworks",
    "of them without finance",
    *(f"{kind} calls that were {decision}" for kind in ["held", "second"] for decision in ["approved", "rejected"]),
]


def in_background(work: Callable[..., None], *arguments: object) -> Future[None]:
    """Unlike a thread of an executor, it does not keep a failed proof alive."""
    future = Future[None]()

    def run() -> None:
        try:
            work(*arguments)
            future.set_result(None)
        except Exception as error:  # noqa: BLE001 - `has_ended` raises it
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


def has_ended(future: Future[None]) -> bool:
    """Raises its error."""
    if is_done := future.done():
        future.result()
    return is_done


class GatewayProof(Proof):
    def __init__(self, bed: Bed) -> None:
        super().__init__(bed)
        self.gateways = [Gateway(bed), Gateway(bed)]
        self.faults = Faults(self, self.gateways)
        self.direct = DirectRefunds(bed)
        self.held = HeldRefunds(self)
        self.askers: list[ImpatientAgent] = []

    def new_asker(self) -> ImpatientAgent:
        """The refunds are independent, and the calls of one agent would wait for each other."""
        self.askers.append(self.agent(f"asker-{len(self.askers)}"))
        return self.askers[-1]

    def agent(self, name: str) -> ImpatientAgent:
        return ImpatientAgent(token_of(self.bed, name), self.gateways, self.counts)

    def size(self) -> int:
        return len(self.runs) + len(self.direct.runs) + sum(len(refund.decisions) for refund in self.held.refunds)

    def strike(self, count: int) -> None:
        """Goes through all faults at least once."""
        schedule = [(fault, way) for way in WAYS for fault in self.faults.all]
        number = 0
        while number < len(schedule) or self.size() < count:
            fault, way = schedule[number % len(schedule)]
            name = f"{fault.__name__.replace('_', ' ')}, {way}"
            is_hit = any(fault(self.faults.catch(WAYS[way])) for _ in range(TRIES_OF_A_FAULT))
            assert is_hit, f"this fault has hit no running call: {name}"
            self.counts[name] += 1
            print(f"{self.size()} runs: {name}", flush=True)
            number += 1

    def play(self, count: int) -> None:
        stop = threading.Event()
        agents = [in_background(do_steps, self.agent(f"agent-{number}"), stop) for number in range(STEP_AGENTS)]
        faults = in_background(self.strike, count)
        open_runs: list[Run] = []
        asking: list[Future[None]] = []
        deadline = time.monotonic() + END_LIMIT_S
        while (has_faults := not has_ended(faults)) or open_runs or asking or not self.held.have_ended():
            if has_faults:
                deadline = time.monotonic() + END_LIMIT_S
                for kind in self, self.direct:
                    missing = OPEN_RUNS - sum(run.id in kind.runs for run in open_runs)
                    open_runs += [kind.start_run() for _ in range(missing)]
                new = [self.held.add() for _ in range(OPEN_RUNS - len(asking))]
                asking += [in_background(held_refunds.ask_for, self.new_asker(), refund) for refund in new]
            assert time.monotonic() < deadline, f"runs do not end: {[run.view for run in open_runs[:3]]}"
            assert not any(map(has_ended, agents))
            time.sleep(0.5)
            with suppress(OSError):
                self.approve_several()
            self.held.attend()
            open_runs = [run for run in open_runs if self.attend(run)]
            asking = [future for future in asking if not has_ended(future)]
        stop.set()
        for agent in agents:
            agent.result()


def prove(bed: Bed, count: int) -> int:
    proof = GatewayProof(bed)
    proof.publish()
    proof.direct.publish()
    prepare(bed, {"shop/refund": held_refunds.RULE})
    for gateway in proof.gateways:
        gateway.start()
        gateway.wait_until_ready()
    proof.play(count)
    # A gateway can still be in a call of a cancelled run.
    for gateway in proof.gateways:
        gateway.stop()

    ledger = proof.ledger()
    answers = [answer for asker in proof.askers for answer in asker.held]
    violations = proof.held.check(ledger, answers) + proof.direct.check(ledger)
    checked = proof.held.runs | proof.direct.runs
    violations += proof.check({run: paid for run, paid in ledger.items() if run not in checked})
    proof.counts["payments"] = sum(map(len, ledger.values()))
    figures = {"runs": proof.size(), "direct calls": len(proof.direct.runs), "held calls": len(proof.held.runs)}
    print(*violations, json.dumps(figures | proof.counts | {"violations": len(violations)}), sep="\n")
    assert all(proof.counts[name] for name in MUST_OCCUR), "a kind of run or of failure has not occurred"
    assert not proof.counts["runs given up"]
    return 1 if violations else 0


def main() -> int:
    binary, count = Path(sys.argv[1]).resolve(), int(sys.argv[2]) if len(sys.argv) > 2 else 100
    if violations := gateway_thaw.violations(binary):
        print("A gateway has woken up within its lease.", *violations, sep="\n")
        return 1
    # The runs of one held call can be in different shards.
    with bank.with_cluster(binary, TOOLS, nodes=3, lease_s=LEASE_S, delay_s=BANK_DELAY_S, shards=2) as bed:
        return prove(bed, count)


if __name__ == "__main__":
    sys.exit(main())
