"""The sample agent gives its step back if the work raises an exception.

failing_test.py DIR/dev.json
"""

import asyncio
import importlib
import json
import os
import sys
import uuid
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[4] / "examples/agents"))
agent = importlib.import_module("agent")
dev = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))
os.environ.update(QUORATE_URL=dev["mcp"][0], QUORATE_TOKEN=dev["tokens"]["agent-1"])


async def fail(run, claim):
    raise KeyError(claim["step"]["id"] + run)


async def main():
    inputs = {"vendorName": "Acme", "amount": 1}
    run = (await agent.call("start_run", process=agent.PROCESS, inputs=inputs, requestId=str(uuid.uuid4())))["run"][
        "id"
    ]
    agent.do_step = fail
    item = {"runId": run, "claim": {"arguments": {"runId": run, "stepId": "check_vendor"}}}
    [result] = await asyncio.gather(agent.work(item), return_exceptions=True)
    assert isinstance(result, KeyError), result
    claim = await agent.write(run, "claim", runId=run, stepId="check_vendor")
    assert "KeyError" in claim["handoff"]["progress"], claim
    await agent.write(run, "escalate", token=claim["token"], note="The test is over.")
    print("the step is ready again")


asyncio.run(main())
