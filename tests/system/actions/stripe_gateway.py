"""A job of jobs.py: Stripe's MCP server behind a gateway. The API repeats its keys, and they must get nowhere."""

import json
import os

from apis import Apis
from gateway import Agent, Gateway, approve, prepare
from support.bed import Bed
from support.client import Json, request
from support.launcher import wait_for

ARGUMENT_KEY = "sk_test_made_up_for_an_argument"
VARIABLE_KEY = "sk_test_made_up_for_a_variable"
HIDDEN = "[secret] [secret]"
RULE = "{ show: { /amount: { currency: EUR, minor_units: true } }, success: { /status: { equals: succeeded } } }"
PROCESS = """
inputs: {}
steps:
  - { id: prepare, agent: Propose the refund. }
  - { id: check, person: finance, approve: Do this?, on_reject: prepare }
  - { id: act, agent: Make it. }
  - { id: done, finish: done }
"""
REFUND = {"payment_intent": "pi_1", "amount": 4800}
SENT = ("api.stripe.com/v1/refunds", {"payment_intent": "pi_1", "amount": "4800"})


class RememberingAgent(Agent):
    def __init__(self, token: str, gateway: Gateway) -> None:
        super().__init__(token, gateway)
        self.answers: list[Json] = []

    def send(self, gateway: Gateway, method: str, params: Json, timeout_s: float = 40) -> Json:
        self.answers.append(super().send(gateway, method, params, timeout_s))
        return self.answers[-1]


def configure(bed: Bed, apis: Apis) -> None:
    command = [f"{os.environ['VENDORS']}/node_modules/@stripe/mcp/dist/index.js", "--tools=all"]
    trust = {"NODE_EXTRA_CA_CERTS": str(apis.certificate)}
    servers = {
        "europe": {"command": "node", "args": [*command, f"--api-key={ARGUMENT_KEY}"], "env": trust},
        "america": {"command": "node", "args": command, "env": trust | {"STRIPE_SECRET_KEY": VARIABLE_KEY}},
    }
    (bed.folder / "mcp.json").write_text(json.dumps({"mcpServers": servers}))


def approve_refund(bed: Bed, apis: Apis, run: str, server: str) -> None:
    assert apis.writes == [], "a call was made before its approval"
    assert approve(bed, run) == [(f"{server}/create_refund", {"/payment_intent": "pi_1", "/amount": "€48.00"})]


def as_a_held_call(bed: Bed, apis: Apis, agent: Agent, server: str) -> str:
    assert HIDDEN in agent.call(f"{server}__list_products", {}).text
    first = agent.call(f"{server}__create_refund", REFUND)
    approve_refund(bed, apis, first.held["id"], server)
    for answer in [agent.finish(first), agent.call(f"{server}__create_refund", REFUND)]:
        assert answer.held["state"] == "done" and HIDDEN in answer.text, answer
    return first.held["id"]


def in_a_process(bed: Bed, apis: Apis, agent: Agent, server: str) -> str:
    run: str = agent.protocol("start_run", {"process": "stripe", "inputs": {}})["run"]["id"]
    token = agent.protocol("claim", {"runId": run, "stepId": "prepare"})["token"]
    assert HIDDEN in agent.call(f"{server}__list_products", {"quorate_claim": token}).text
    assert "proposed as action 1" in agent.call(f"{server}__create_refund", REFUND | {"quorate_claim": token}).text
    assert agent.protocol("submit", {"token": token, "output": {}, "summary": "Proposed."})
    approve_refund(bed, apis, run, server)
    token = agent.protocol("claim", {"runId": run, "stepId": "act"})["token"]
    agent.make_actions(token)
    assert agent.protocol("submit", {"token": token, "output": {}, "summary": "Made."})["run"]["outcome"] == "done"
    return run


def check_refusal(bed: Bed, apis: Apis, agent: Agent) -> None:
    """The server reports a refusal of the API as an ordinary result. The agent must not be told that it is done."""
    apis.refuses = True
    try:
        arguments = REFUND | {"payment_intent": "pi_2"}
        run = agent.call("europe__create_refund", arguments).held["id"]
        approve(bed, run)
        wait_for("the failure", lambda: bed.call("get_run", {"runId": run})["workItems"])
    finally:
        apis.refuses = False
    state = {"failed": "failed", "unknown": "waiting"}[bed.admin(f"/runs/{run}/actions")["actions"][0]["state"]]
    repeat = agent.call("europe__create_refund", arguments)
    assert repeat.held == {"id": run, "state": state, "isRepeat": True, "isCorrected": False}, repeat


def prove(bed: Bed, apis: Apis) -> None:
    configure(bed, apis)
    rules = {"europe/create_refund": RULE, "america/create_refund": RULE}
    places = {"the output of init": prepare(bed, rules)}
    bed.apply("stripe", PROCESS, "actions:\n" + "".join(f"  {tool}: {rule}\n" for tool, rule in rules.items()))
    gateway = Gateway(bed)
    gateway.start()
    gateway.wait_until_ready()
    agent = RememberingAgent(bed.cluster.agent, gateway)
    agent.send(gateway, "tools/list", {})

    apis.quoted = f" {ARGUMENT_KEY} {VARIABLE_KEY}"
    for way in [as_a_held_call, in_a_process]:
        for server in ["europe", "america"]:
            apis.writes.clear()
            run = way(bed, apis, agent, server)
            assert apis.writes == [SENT], apis.writes
            places[f"the record of {run}"] = bed.operate("audit", "export", run)
            assert HIDDEN in places[f"the record of {run}"]
    apis.quoted = ""
    check_refusal(bed, apis, agent)

    places["the answers"] = json.dumps(agent.answers)
    places |= {path: request(gateway.status_port, path)[1] for path in ["/metrics", "/readyz"]}
    gateway.stop()
    # The logs, the lock file, the process, and the data of the cluster.
    files = [file for file in bed.folder.rglob("*") if file.is_file()]
    places |= {str(file.relative_to(bed.folder)): file.read_bytes().decode(errors="replace") for file in files}
    assert "mcp.lock.json" in places and gateway.log.name in places
    with_a_key = [place for place, text in places.items() if ARGUMENT_KEY in text or VARIABLE_KEY in text]
    assert sorted(with_a_key) == ["mcp.json", "mcp.quorate.json"], with_a_key
