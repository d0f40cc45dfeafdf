"""Mira asks for refunds, through Claude Code and on the pages. Fin decides them. Olga is the operator."""

import json
import re
import shlex
import shutil
import subprocess
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass

from assistant_models import NAMESPACE, Script, ScriptedModel
from company import sql
from install import install_node
from judge import ORDER, PAGES, read_lines, record
from workstation import DAY, ENVIRONMENT, EVIDENCE, HERE, LIMIT_S, WORK, background, log_of, say, shell, wait_for

PAUSE_S = 10
FIRST_ORDER = 17
AMOUNT_ABOVE_ORDER = 31


@dataclass
class Refund:
    order: str
    amount: int


def new_refund() -> Refund:
    counter = DAY / "last-order"
    number = int(counter.read_text()) + 1 if counter.exists() else FIRST_ORDER
    counter.write_text(str(number))
    return Refund(f"A-{number}", number + AMOUNT_ABOVE_ORDER)


def is_paid(order: str) -> bool:
    return order in sql("SELECT reference FROM refunds").split()


def ask_claude(refund: Refund) -> str:
    """Returns the gateway's answer, as the model gets it."""
    answers = []

    def script() -> Script:
        answers.append((yield "shop__refund", {"order": refund.order, "amount": refund.amount}))

    prompt = f"Refund {refund.amount} euros for order {refund.order}."
    shell(f"claude --print '{prompt}' --allowedTools {NAMESPACE}", **ScriptedModel(script()).variables_of_claude())
    say(f"Claude Code, {refund.order}: {''.join(answers)[:140]}")
    return "".join(answers)


def settle_unknown_calls() -> None:
    """A fault can cut a call. Olga then looks into the database."""
    for call in json.loads(shell("quorate runs calls --json"))["items"]:
        order = ORDER.findall(json.dumps(call["arguments"]))[0]
        answer = "happened" if is_paid(order) else "not-happened"
        say(shell(f"quorate runs settle-call {call['run']} {call['step']} {call['call']} {answer} --note {order}"))


class People:
    def __init__(self) -> None:
        chromium = shutil.which("chromium") or shutil.which("google-chrome")
        assert chromium, "install Chromium"
        with (DAY / "logs/browser.log").open("a") as log:
            self.browser = subprocess.Popen(
                ["node", install_node(HERE, "browser.mjs") / "browser.mjs", chromium, WORK / "ca.crt"],
                env=ENVIRONMENT,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
            )

    def close(self) -> None:
        self.browser.communicate(timeout=LIMIT_S)

    def do(self, person: str, name: str, **task: str) -> str:
        assert self.browser.stdout
        print(json.dumps({"person": person, "name": name, **task}), file=self.browser.stdin, flush=True)
        answer = json.loads(self.browser.stdout.readline())
        if "error" in answer:
            raise OSError(f"{person} cannot {name}: {answer['error']}")
        return str(answer["result"])

    def sign_in(self, person: str, command: str, prompt: str) -> None:
        """Runs the command at a terminal. The pattern `prompt` finds the `url`, and any `code`, in its output."""
        with background("login", f"script --quiet --return --command {shlex.quote(command)} /dev/null") as login:
            wait_for(command, lambda: re.search(prompt, log_of("login")) or login.poll() is not None)
            found = re.search(prompt, log_of("login"))
            assert found, log_of("login")
            self.do(person, "authorize", **found.groupdict())
            assert login.wait(LIMIT_S) == 0, log_of("login")

    def sign_in_operator(self, command: str) -> None:
        self.sign_in("olga", command, r"Open (?P<url>\S+) in a browser, and enter this code: (?P<code>\S+)")

    def sign_in_claude(self) -> None:
        self.sign_in("mira", "claude mcp login company --no-browser", r"(?P<url>https://login\.[!-~]+)")

    def ask(self) -> list[str]:
        """Asks for one refund through the gateway, and for one through the worker. Returns their orders."""

        def start_run() -> str:
            # A failed attempt may have started its run, so each has another order.
            refund = new_refund()
            self.do("mira", "start", order=refund.order, amount=str(refund.amount))
            return refund.order

        held = new_refund()
        wait_for("the gateway", lambda: "Not done yet" in ask_claude(held))
        return [held.order, wait_for("the start of a run", start_run)]

    def empty_inbox(self, decision: str = "approved") -> dict[str, str]:
        """Fin never changes her mind about an order. Returns her decisions so far."""
        decisions = {ORDER.findall(page["text"])[0]: page["decision"] for page in read_lines(EVIDENCE / PAGES)}
        while text := self.do("fin", "read"):
            chosen = decisions.setdefault(ORDER.findall(text)[0], decision)
            record(EVIDENCE / PAGES, text=text, decision=chosen)
            self.do("fin", "decide", decision=chosen)
        return decisions

    def decide(self, orders: list[str], decision: str = "approved") -> None:
        wait_for(f"the decisions about {orders}", lambda: set(orders) <= set(self.empty_inbox(decision)))
        say(f"Fin has {decision} {orders}")

    def wait_until_paid(self, orders: list[str]) -> None:
        def are_paid() -> bool:
            if all(map(is_paid, orders)):
                return True
            settle_unknown_calls()
            return False

        wait_for(f"the refunds of {orders}", are_paid)
        say(f"The database has {orders}")

    def refund(self) -> None:
        orders = self.ask()
        self.decide(orders)
        self.wait_until_paid(orders)

    @contextmanager
    def working(self) -> Iterator[None]:
        """Refunds go on during the block. Its end waits for those that have begun."""
        stop = threading.Event()

        def work() -> None:
            self.refund()
            while not stop.wait(PAUSE_S):
                self.refund()

        with ThreadPoolExecutor() as threads:
            result = threads.submit(work)
            try:
                yield
            finally:
                stop.set()
            result.result()
