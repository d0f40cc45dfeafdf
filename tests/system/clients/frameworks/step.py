"""The script of a model that does the first step of supplier-onboarding, at the server itself."""

import base64

from scripted_model import ScriptedModel
from support.launcher import ROOT
from support.ledger import LedgerBed

PROCESS = "supplier-onboarding"
FREE_FORM = {"start_run": "inputs", "submit": "output", "decide": "output", "send_event": "data", "list_runs": "inputs"}
TOOL_COUNTS = {"all": 14, "steps": 6}


def publish(bed: LedgerBed) -> None:
    bed.operate("process", "import", str(ROOT / "examples" / PROCESS / "PROCESS.md"))
    bed.operate("process", "publish", PROCESS, "--role", "finance-approver=g_finance")


def do_step(bed: LedgerBed, model: ScriptedModel, client: str, tools: str) -> None:
    assert len(model.schemas) == TOOL_COUNTS[tools], list(model.schemas)
    if client == "openai_agents":
        assert "get_work" in model.strict
    if client == "langchain":
        assert len(model.strict) == len(model.schemas)

    run = bed.start_run(PROCESS, vendorName="Acme", amount=48000)
    [item] = model.data("get_work", process=PROCESS)["items"]
    claim = model.data("claim", **item["claim"]["arguments"])
    renewed = model.data("renew", token=claim["token"])
    content = base64.b64encode(b"No match.").decode()
    file = model.data("upload", fileName="report.txt", contentType="text/plain", contentBase64=content)
    model.data(
        "submit",
        token=renewed["token"],
        output={"cleared": True, "summary": "No match."},
        evidence=[{"kind": "file", "ref": file["id"]}],
        summary="Searched both lists.",
        next="approve",
        reason="No match.",
    )

    for tool in FREE_FORM.keys() & model.schemas.keys():
        assert model.schemas[tool]["properties"][FREE_FORM[tool]].get("additionalProperties") is not False, tool
    states = {step["id"]: step["state"] for step in bed.call_once(bed.cluster.operator, "get_run", runId=run)["steps"]}
    assert (states["check_vendor"], states["approve"]) == ("done", "waiting"), states
