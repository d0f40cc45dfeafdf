"""Agents that time out, and repeat their calls at either gateway. They do the steps of refunds.py with its model."""

import random
import threading
import time
from collections import Counter
from contextlib import suppress

import direct_refunds
from gateway import Agent, Answer, Gateway
from refunds import LEASE_S, model
from support.client import Json

# The short one ends before the bank answers.
FIRST_TIMEOUTS_S = [0.1, 1, 1, 1]
LONGEST_TIMEOUT_S = 5
SHARE_OF_TWINS = 0.25
CALL_LIMIT_S = 120
# An agent waits this long for a call that another request is making.
PATIENCE_S = LEASE_S + 3
TURNS_MAX = 5


class ImpatientAgent(Agent):
    def __init__(self, token: str, gateways: list[Gateway], counts: Counter[str]) -> None:
        super().__init__(token, gateways[0])
        self.gateways, self.counts = gateways, counts
        # All answers about held calls, also those to the twins of requests.
        self.held: list[Answer] = []

    def try_at(self, gateway: Gateway, params: Json, timeout_s: float) -> Answer | None:
        try:
            answer = Answer(self.send(gateway, "tools/call", params, timeout_s))
        except OSError as error:
            self.counts["time-outs" if isinstance(error, TimeoutError) else "failed requests"] += 1
            return None
        if answer.held:
            self.held.append(answer)
        return answer

    def call(self, tool: str, arguments: Json) -> Answer:
        params = {"name": tool, "arguments": arguments}
        first, second = random.sample(self.gateways, 2)
        if random.random() < SHARE_OF_TWINS:
            self.counts["requests at both gateways at once"] += 1
            threading.Thread(target=self.try_at, args=(second, params, LONGEST_TIMEOUT_S), daemon=True).start()
        timeout_s, deadline = random.choice(FIRST_TIMEOUTS_S), time.monotonic() + CALL_LIMIT_S
        while not (answer := self.try_at(first, params, timeout_s)):
            assert time.monotonic() < deadline, f"no gateway answers {tool}"
            first, second = second, first
            timeout_s = min(2 * timeout_s, LONGEST_TIMEOUT_S)
            time.sleep(0.05)
        return answer


class Abandoned(Exception):
    """The agent has lost its claim, or lets its lease end."""


class Claim:
    def __init__(self, agent: Agent, task: Json) -> None:
        self.agent, self.task = agent, task
        self.token = task["token"]
        self.renewed_at = time.monotonic()

    def fresh_token(self) -> str:
        if time.monotonic() > self.renewed_at + LEASE_S / 4:
            self.renewed_at = time.monotonic()
            if not (renewed := self.agent.protocol("renew", {"token": self.token})):
                raise Abandoned
            self.token = renewed["token"]
        return str(self.token)

    def call(self, tool: str, arguments: Json) -> Answer:
        return self.agent.call(tool, arguments | {"quorate_claim": self.fresh_token()})

    def call_until_done(self, tool: str, arguments: Json) -> None:
        deadline = time.monotonic() + PATIENCE_S
        while (answer := self.call(tool, arguments)).is_error or answer.text.startswith("Not done yet"):
            if time.monotonic() > deadline:
                if not answer.is_error and random.random() < 0.5:
                    self.agent.protocol("escalate", {"token": self.token, "note": "A call never ends."})
                raise Abandoned
            time.sleep(0.2)

    def work(self) -> None:
        step, messages = self.task["stepId"], list[Json]()
        if step in ("pay", "give"):
            self.call_until_done("make_actions", {})
        if step == direct_refunds.STEP:
            for _ in range(2):
                self.call_until_done("shop__refund", direct_refunds.arguments(self.task["data"]["inputs"]["order"]))
        for _ in range(TURNS_MAX):
            turn = {"summary": "Done."} if step in ("give", direct_refunds.STEP) else model(self.task, messages)
            messages.append({"role": "assistant"})
            if isinstance(turn, dict):
                if self.agent.protocol("submit", {"output": {}, **turn, "token": self.fresh_token()}):
                    return
                continue
            for tool, arguments in turn:
                answer = self.call(tool, arguments)
                # The repeat of a withdrawal finds nothing to withdraw.
                if answer.is_error and tool != "withdraw_action" and "Do not make this call" not in answer.text:
                    raise Abandoned
                messages.append({"role": "tool", "content": answer.text})


def do_steps(agent: Agent, stop: threading.Event) -> None:
    while not stop.is_set():
        items = agent.protocol("get_work", {})["items"]
        if not items:
            stop.wait(1)
            continue
        item = random.choice(items)
        if task := agent.protocol("claim", {"runId": item["runId"], "stepId": item["stepId"]}):
            with suppress(Abandoned):
                Claim(agent, task | {"stepId": item["stepId"]}).work()
