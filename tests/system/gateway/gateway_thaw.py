"""A gateway freezes with a permit, and wakes up within its lease, but after its claim has ended."""

import threading
from pathlib import Path

import bank
import direct_refunds
from direct_refunds import DirectRefunds
from gateway import Agent, Gateway, prepare
from gateway_faults import Faults
from refunds import FREEZE_S, TOOLS, Proof
from support.bed import Bed
from support.client import Json

# The server's default.
LEASE_S = 600


def play(bed: Bed) -> list[str]:
    proof, refunds, gateways = Proof(bed), DirectRefunds(bed), [Gateway(bed), Gateway(bed)]
    faults = Faults(proof, gateways)
    refunds.publish()
    prepare(bed, {})
    for gateway in gateways:
        gateway.start()
        gateway.wait_until_ready()
    freezing, other = gateways
    agent, run = Agent(bed.cluster.agent, other), refunds.start_run()

    def refund_in_a_new_claim() -> Json:
        claim = agent.protocol("claim", {"runId": run.id, "stepId": direct_refunds.STEP})
        return direct_refunds.arguments(str(run.number)) | {"quorate_claim": claim["token"]}

    arguments = refund_in_a_new_claim()
    faults.wanted = direct_refunds.PREFIX
    threading.Thread(target=Agent(agent.token, freezing).call, args=("shop__refund", arguments), daemon=True).start()
    permit = faults.caught.get(timeout=60)
    with faults.frozen([freezing], FREEZE_S):
        permit.deliver.set()
        assert "escalate the step" in agent.call("shop__refund", arguments).text
        assert agent.protocol("escalate", {"token": arguments["quorate_claim"], "note": "The call never ends."})
        bed.admin(f"/runs/{run.id}/settle-call", {"step": direct_refunds.STEP, "call": 1, "answer": "not_happened"})
        arguments = refund_in_a_new_claim()
        assert not agent.call("shop__refund", arguments).is_error
        run.view = agent.protocol("submit", {"token": arguments["quorate_claim"], "output": {}, "summary": "Done."})
    # It finishes its calls first.
    freezing.stop()
    return refunds.check(proof.ledger())


def violations(binary: Path) -> list[str]:
    with bank.with_cluster(binary, TOOLS, nodes=1, lease_s=LEASE_S) as bed:
        return play(bed)
