"""Runs each client with a scripted model: checks.py BINARY [CLIENT...]

The frameworks do a step at the server. Then all clients work through a gateway, in a process and with held calls.
"""

import contextlib
import signal
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

import step
import thief
from install import install_node, install_python
from scripted_model import ScriptedModel
from support.launcher import ROOT
from support.ledger import HOLDING_PROCESS, Endpoint, LedgerBed, start_bed
from support.mcp_client import Client

FRAMEWORKS = ["openai_agents", "pydantic_ai", "langchain", "google_genai"]
SDKS = ["python_1", "python_2", "typescript_sdk", "typescript_client"]
AGENT = Path(__file__).with_name("agent_test.py")


def command_of(client: str) -> list[str | Path]:
    language, _, variant = client.partition("_")
    if language == "typescript":
        packages = install_node(ROOT / "tests/system/clients/typescript", "agent_test.mjs")
        return ["node", packages / "agent_test.mjs", variant]
    if language == "python":
        return [install_python(ROOT / f"tests/system/clients/python/requirements-{variant}.txt"), AGENT, client]
    return [sys.executable, AGENT, client]


def at_the_server(bed: LedgerBed, client: str) -> None:
    for tools in step.TOOL_COUNTS:
        model = ScriptedModel()
        with model.drive(command_of(client), f"{bed.server().url}?tools={tools}", bed.cluster.agent):
            step.do_step(bed, model, client, tools)
        print(f"PASS {client}: a step with tools={tools}, in {len(model.transcript)} characters", flush=True)


def through(gateway: Endpoint, bed: LedgerBed, client: str, script: Callable[[thief.Thief, Client], None]) -> None:
    token = bed.operate("agent-keys", "create", client.replace("_", "-"), "--acts-for", "mira@example.com").strip()
    model = ScriptedModel()
    with (
        contextlib.closing(Client(gateway, bed.cluster.agent)) as colleague,
        model.drive(command_of(client), gateway.url, token),
    ):
        script(thief.Thief(bed, model, token, client in SDKS, f"{client}-{script.__name__}"), colleague)

    assert bed.ledger_key not in model.transcript, "the model has read the credential of the tool server"
    requests = (bed.folder / "requests.jsonl").read_text()
    gateway_key = (bed.folder / "gateway.key").read_text()
    for secret in [token, bed.cluster.agent, gateway_key, "quorate_claim", "quorate_again", *model.claim_tokens]:
        assert secret not in requests, f"the tool server has got {secret}"
    print(f"PASS {client}: through the gateway, {script.__name__.replace('_', ' ')}", flush=True)


def check_traces(bed: LedgerBed) -> None:
    """The credential of the tool server is in no log and no run."""
    runs = bed.call_once(bed.cluster.operator, "list_runs", limit=100)
    assert not runs["nextCursor"]
    texts = [bed.admin_text(f"/runs/{run['id']}/record") for run in runs["items"]]
    texts += [(bed.folder / "gateway.log").read_text(), bed.cluster.nodes[0].log()]
    assert any("No such order" in text for text in texts), "the records lack the error that quotes the credential"
    assert not any(bed.ledger_key in text for text in texts), "the credential is in a log or a run"


def main() -> None:
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    clients = sys.argv[2:] or FRAMEWORKS + SDKS
    if unknown := set(clients) - {*FRAMEWORKS, *SDKS}:
        raise SystemExit(f"unknown client {unknown.pop()}; choose from {', '.join(FRAMEWORKS + SDKS)}")
    with tempfile.TemporaryDirectory() as folder, start_bed(Path(sys.argv[1]), Path(folder), 1) as bed:
        step.publish(bed)
        bed.apply("refund", thief.PROCESS, thief.BINDINGS)
        plain = bed.start_gateway("--process=refund")
        holding = bed.start_gateway("--process=refund", f"--hold={HOLDING_PROCESS}")
        for client in clients:
            if client in FRAMEWORKS:
                at_the_server(bed, client)
            through(plain, bed, client, thief.in_a_process)
            through(holding, bed, client, thief.without_a_process)
        check_traces(bed)
        # For each client: the note that its step allows, and two approved refunds.
        assert len(bed.entries()) == 3 * len(clients), bed.entries()
    print(f"frameworks: {len(clients)} clients have passed, and the ledger has only allowed and approved calls")


if __name__ == "__main__":
    main()
