"""Passes all tasks of tau2-bench's retail domain through a gateway: in a process, and as held calls.

    gateway_retail.py BINARY

The tasks are not in this repository. Each has its own agent, since several tasks have the same call.
"""

import json
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import bank
from gateway import Agent, Gateway, approve, prepare, token_of
from reference_data import find_or_skip
from support.bed import Bed
from support.client import Json
from support.launcher import wait_for

PROCESS = """
inputs: {}
steps:
  - { id: prepare, agent: Propose the calls. }
  - { id: check, person: finance, approve: Do this?, on_reject: prepare }
  - { id: act, agent: Make the calls. }
  - { id: done, finish: done }
"""
AGENTS_AT_ONCE = 4

# The calls of a task, each with `tool` and `arguments`.
Task = list[Json]


def tools_of(tasks: list[Task]) -> dict[str, Json]:
    """Each tool has the arguments that any task gives it."""
    tools: dict[str, Json] = {}
    for call in (call for task in tasks for call in task):
        properties = tools.setdefault(call["tool"], {"type": "object", "properties": {}})["properties"]
        for name, value in call["arguments"].items():
            properties[name] = {"type": "array" if isinstance(value, list) else "string"}
    return tools


def made_in(bed: Bed, runs: list[str]) -> Task:
    entries = (entry for entry in bank.ledger(bed) if entry["meta"]["quorate/run"] in runs)
    return [{"tool": entry["tool"], "arguments": entry["arguments"]} for entry in entries]


def check_and_approve(bed: Bed, run: str, calls: Task) -> None:
    wait_for("the approval", lambda: bed.call("get_run", {"runId": run})["workItems"])
    assert made_in(bed, [run]) == [], "a call was made before its approval"
    assert [tool for tool, _ in approve(bed, run)] == [f"shop/{call['tool']}" for call in calls]


def in_a_process(bed: Bed, agent: Agent, task: Task) -> list[str]:
    """Returns the runs that have made the calls."""
    run: str = agent.protocol("start_run", {"process": "retail", "inputs": {}})["run"]["id"]
    token = agent.protocol("claim", {"runId": run, "stepId": "prepare"})["token"]
    for number, call in enumerate(task, 1):
        answer = agent.call(f"shop__{call['tool']}", call["arguments"] | {"quorate_claim": token})
        assert f"proposed as action {number}" in answer.text, answer
    assert agent.protocol("submit", {"token": token, "output": {}, "summary": "Proposed."})
    check_and_approve(bed, run, task)

    token = agent.protocol("claim", {"runId": run, "stepId": "act"})["token"]
    for call in task:
        answer = agent.call(f"shop__{call['tool']}", call["arguments"] | {"quorate_claim": token})
        assert answer.is_error and "Do not make this call" in answer.text, answer
    agent.make_actions(token)
    agent.make_actions(token)
    assert agent.protocol("submit", {"token": token, "output": {}, "summary": "Made."})["run"]["outcome"] == "done"
    return [run]


def as_held_calls(bed: Bed, agent: Agent, task: Task) -> list[str]:
    """The agent repeats each call before its approval, and after its end."""
    runs = []
    for call in task:
        tool, arguments = f"shop__{call['tool']}", call["arguments"]
        first = agent.call(tool, arguments)
        assert first.held and first.is_open, first
        runs.append(first.held["id"])
        assert agent.call(tool, arguments).held["id"] == runs[-1]
        check_and_approve(bed, runs[-1], [call])
        result = agent.finish(first)
        [payment] = [entry["payment"] for entry in bank.ledger(bed) if entry["meta"]["quorate/run"] == runs[-1]]
        for answer, is_repeat in [(result, False), (agent.call(tool, arguments), True)]:
            assert answer.held == {"id": runs[-1], "state": "done", "isRepeat": is_repeat, "isCorrected": False}, answer
            assert payment in answer.text, answer
    return runs


def prove(bed: Bed, tasks: list[Task]) -> None:
    prepare(bed, {})
    rules = json.dumps({f"shop/{tool}": {} for tool in tools_of(tasks)})
    bed.apply("retail", PROCESS, f'access: {{ agents: {{ "*": [through:key:gateway] }} }}\nactions: {rules}')
    gateway = Gateway(bed)
    gateway.start()
    gateway.wait_until_ready()
    agents = [Agent(token_of(bed, f"agent-{number}"), gateway) for number in range(len(tasks))]
    for way in [in_a_process, as_held_calls]:
        before = len(bank.ledger(bed))
        with ThreadPoolExecutor(AGENTS_AT_ONCE) as pool:
            runs = list(pool.map(way, [bed] * len(tasks), agents, tasks))
        for task, own in zip(tasks, runs, strict=True):
            assert made_in(bed, own) == task, f"{own}: the task has {task}, and the tool server {made_in(bed, own)}"
        calls = len(bank.ledger(bed)) - before
        print(json.dumps({"way": way.__name__, "tasks": len(tasks), "calls": calls}), flush=True)
        assert calls == sum(map(len, tasks))
    gateway.stop()
    assert len(bank.ledger(bed)) == 2 * calls


def main() -> None:
    if not (file := find_or_skip("actions/retail.jsonl")):
        return
    tasks = [json.loads(line)["calls"] for line in file.read_text().splitlines()]
    assert (len(tasks), sum(map(len, tasks))) == (104, 176)
    with bank.with_cluster(Path(sys.argv[1]).resolve(), tools_of(tasks), nodes=1, lease_s=300) as bed:
        prove(bed, tasks)


if __name__ == "__main__":
    main()
