"""Runs `pydantic_ai_agent.py` with a scripted model, which works one step of the supplier-onboarding example."""

import base64
import sys
from pathlib import Path

from pydantic_ai.messages import ModelResponse, TextPart, ToolCallPart, ToolReturnPart
from pydantic_ai.models.function import FunctionModel

# The binary embeds every file of examples/, and would also embed a __pycache__.
sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[4] / "examples" / "agents"))

from pydantic_ai_agent import create_agent


def answer(messages, info):
    """Returns the next tool call, which uses the results of the earlier ones."""
    assert "handoff" in info.instructions, "the model gets the skill"
    results = {}
    for part in (part for message in messages for part in message.parts if isinstance(part, ToolReturnPart)):
        assert part.content["ok"], part.content
        results[part.tool_name] = part.content["data"]
    if "get_work" not in results:
        return call("get_work", process="supplier-onboarding")
    if "claim" not in results:
        return call("claim", **results["get_work"]["items"][0]["claim"]["arguments"])
    if "upload" not in results:
        report = base64.b64encode(b"No match.").decode()
        return call("upload", fileName="report.txt", contentType="text/plain", contentBase64=report, requestId="1")
    if "submit" not in results:
        work = {"output": {"cleared": True, "summary": "No match."}, "next": "approve", "reason": "No match.",
                "evidence": [{"kind": "file", "ref": results["upload"]["id"]}], "summary": "Searched both lists."}
        return call("submit", token=results["claim"]["token"], **work, requestId="1")
    return ModelResponse(parts=[TextPart(f"The run is {results['submit']['run']['state']}.")])


def start_three_times(messages, info):
    """Repeats a call, as after a lost answer, and then reuses its made-up id for another call."""
    parts = [part for message in messages for part in message.parts if isinstance(part, ToolReturnPart)]
    runs = [part.content["data"]["run"]["id"] for part in parts]
    if len(runs) < 3:
        inputs = {"vendorName": "Acme", "amount": 1 + len(runs) // 2}
        return call("start_run", process="supplier-screening", inputs=inputs, mode="test", requestId="1")
    assert runs[0] == runs[1] != runs[2], runs
    return ModelResponse(parts=[TextPart("Started.")])


def call(tool, **arguments):
    return ModelResponse(parts=[ToolCallPart(tool, arguments)])


print(create_agent(FunctionModel(answer)).run_sync("Work all ready steps.").output)
print(create_agent(FunctionModel(start_three_times)).run_sync("Start runs.").output)
