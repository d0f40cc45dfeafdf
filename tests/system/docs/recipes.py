#!/usr/bin/env python3
"""Plays each recipe in docs/recipes against `quorate dev --test-clock`, and checks what its guide promises.

    tests/system/docs/recipes.py QUORATE

Each YAML block of the page must be an excerpt of a file that its section links to.
"""

import json
import math
import re
import sys
import tempfile
import textwrap
from datetime import datetime
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from support.client import call_tool, request_admin, with_request_id
from support.launcher import ROOT, DevServer, wait_for

DOCS = ROOT / "docs"
AGENT, FIN, MIRA, OPS = "agent-1", "fin@example.com", "mira@example.com", "ops@example.com"


class Failure(Exception):
    pass


def require(condition: object, message: str) -> None:
    if not condition:
        raise Failure(message)


def expect(actual: object, expected: object) -> None:
    require(actual == expected, f"expected {expected}, but got {actual}")


def expect_refusal(answer: Any, code: str, text: str = "") -> None:
    error = answer.get("error") or {}
    require(error.get("code") == code and text in json.dumps(error), f"expected {code} {text}, but got {answer}")


class Server(DevServer):
    def attempt(self, caller: str, name: str, /, **arguments: Any) -> Any:
        """Calls a tool, and returns the envelope of its result or error."""
        return call_tool(self.port, self.tokens[caller], name, with_request_id(name, arguments))

    def call(self, caller: str, name: str, /, **arguments: Any) -> Any:
        answer = self.attempt(caller, name, **arguments)
        require(answer["ok"], f"{name} was refused: {answer}")
        return answer["data"]

    def apply(self, recipe: str) -> None:
        self.command("process", "apply", "--yes", DOCS / "recipes" / recipe)

    def advance(self, duration: str) -> datetime:
        answer = json.loads(request_admin(self.admin_port, "/test/clock", {"advance": duration}, self.tokens[OPS]))
        return datetime.fromisoformat(answer["now"])

    def start(self, process: str, caller: str = MIRA, **inputs: Any) -> str:
        return str(self.call(caller, "start_run", process=process, inputs=inputs)["run"]["id"])

    def view(self, run: str) -> Any:
        return self.call(OPS, "get_run", runId=run)

    def outcome(self, run: str) -> Any:
        return self.view(run)["run"]["outcome"]

    def item(self, run: str) -> Any:
        items = self.view(run)["workItems"]
        expect(len(items), 1)
        return items[0]

    def decision(self, run: str, decision: str) -> Any:
        return {**self.item(run)["decide"]["arguments"], "decision": decision, "note": "Checked."}

    def approve(self, run: str, person: str = FIN) -> None:
        self.call(person, "decide", **self.decision(run, "approved"))

    def claim(self, run: str, step: str) -> str:
        return str(self.call(AGENT, "claim", runId=run, stepId=step)["token"])

    def work(self, run: str, step: str, **route: str) -> None:
        self.call(AGENT, "submit", token=self.claim(run, step), output={}, summary="Done.", **route)

    def propose(self, token: str, tool: str, **arguments: Any) -> Any:
        return self.attempt(AGENT, "quorate_begin_call", token=token, tool=tool, arguments=arguments, **{"try": 1})

    def make(self, token: str, action: int, status: str) -> Any:
        """Returns the arguments that the tool gets."""
        begun = self.call(AGENT, "quorate_begin_action", token=token, action=action)
        result = json.dumps({"status": status})
        self.call(AGENT, "quorate_end_call", token=token, call=begun["call"], outcome="done", result=result)
        return begun["arguments"]


def purchase(server: Server) -> None:
    for prices, needs_approval in [([1000.0], False), ([1000.01], True), ([600.0, 600.0], True)]:
        run = server.start("purchase", item="Laptop", amount=1)
        orders = [{"item": f"Laptop {number}", "price": price} for number, price in enumerate(prices)]
        token = server.claim(run, "review")
        work = {"token": token, "output": {}, "summary": "Done.", "reason": "It is urgent."}
        actions = [server.propose(token, "shop/order", **it)["data"]["proposed"]["action"] for it in orders]
        if needs_approval:
            expect_refusal(server.attempt(AGENT, "submit", next="order", **work), "not_accepted", "finance_ok")
            server.call(AGENT, "submit", next="finance_ok", **work)
            server.approve(run)
        else:
            server.call(AGENT, "submit", next="order", **work)
        token = server.claim(run, "order")
        expect([server.make(token, action, "ordered") for action in actions], orders)
        server.call(AGENT, "submit", token=token, output={}, summary="Done.")
        expect(server.outcome(run), "ordered")


def contract(server: Server) -> None:
    directors = ["ada@example.com", "bo@example.com", "cy@example.com"]
    for director in directors:
        server.tokens[director] = server.command("token", "--human", director, "--groups", "g_directors").strip()
    ada, bo, cy = directors
    for first, second in [(ada, bo), (bo, cy), (cy, ada)]:
        run = server.start("contract", title="Lease")
        server.approve(run, first)
        expect_refusal(server.attempt(first, "decide", **server.decision(run, "approved")), "forbidden")
        server.approve(run, second)
        expect(server.outcome(run), "approved")

    own = server.start("contract", ada, title="Company car")
    expect_refusal(server.attempt(ada, "decide", **server.decision(own, "approved")), "forbidden")
    server.approve(own, bo)
    expect_refusal(server.attempt(ada, "decide", **server.decision(own, "approved")), "forbidden")
    server.call(cy, "decide", **server.decision(own, "rejected"))
    expect(server.outcome(own), "rejected")


def discount(server: Server) -> None:
    late = server.start("discount", OPS, customer="Acme", percent=10)
    server.advance("3d")
    causes = json.loads(server.command("runs", "stuck", "--json", "--as", MIRA))["causes"]
    overdue = [step["run"]["id"] for cause in causes if cause["cause"] == "overdue" for step in cause["steps"]]
    expect(overdue, [late])
    colleague = "sam@example.com"
    server.tokens[colleague] = server.command("token", "--human", colleague).strip()
    item = server.item(late)["id"]
    server.command("work", "reassign", item, "--to", colleague, "--reason", "Overdue", "--yes", "--as", MIRA)
    server.approve(late, colleague)

    used = server.start("discount", OPS, customer="Globex", percent=5)
    server.approve(used)
    server.advance("29d")
    server.command("runs", "event", used, "accepted")
    expect([server.outcome(used), server.outcome(late)], ["granted", None])
    server.advance("2d")
    expect(server.outcome(late), "lapsed")


def month_end(server: Server) -> None:
    def schedule() -> Any:
        return json.loads(server.command("schedules", "show", "month-end", "monthly", "--json"))

    def reach_next_time(expected: str) -> Any:
        """Returns the entry of that time in the history."""
        due = schedule()["next"][0]
        seconds = (datetime.fromisoformat(due["at"]) - server.advance("1s")).total_seconds()
        server.advance(f"{max(math.ceil(seconds), 1)}s")
        entries = wait_for(due["at"], lambda: [entry for entry in schedule()["history"] if entry["time"] == due])
        expect([entry["what"] for entry in entries], [expected])
        return entries[0]

    def expect_period(run: str, entry: Any) -> None:
        expect(server.view(run)["data"]["inputs"], {"period": entry["time"]["local"][: len("2027-03")]})

    first = reach_next_time("started")
    expect_period(first["run"], first)
    skipped = reach_next_time("skipped")
    server.work(first["run"], "reconcile")
    server.approve(first["run"])
    day = skipped["time"]["local"].split()[0]
    server.command("schedules", "run", "month-end", "monthly", "--at", day)
    runs = [run["id"] for run in server.call(OPS, "list_runs", process="month-end")["items"]]
    expect(len(runs), 2)
    runs.remove(first["run"])
    expect_period(runs[0], skipped)


def payout(server: Server) -> None:
    invoice: dict[str, Any] = {"invoice": "4711", "amount": 48}
    run = server.start("limited-payout", **invoice)
    again = server.attempt(MIRA, "start_run", process="limited-payout", inputs=invoice)
    expect_refusal(again, "conflict", "key_in_use")

    token = server.claim(run, "prepare")
    for number, amount in [("4711", 4800), ("4712", 48)]:
        wrong = server.propose(token, "bank/transfer", invoice=number, amount=amount)
        expect_refusal(wrong, "conflict", "call_refused")
    for payee in ["Acme", "Globex"]:
        server.propose(token, "bank/transfer", invoice="4711", amount=24, payee=payee)
    work = {"token": token, "output": {}, "summary": "Done."}
    expect_refusal(server.attempt(AGENT, "submit", **work), "not_accepted", "may have 1")
    server.call(AGENT, "quorate_withdraw_action", token=token)
    action = server.propose(token, "bank/transfer", **invoice)["data"]["proposed"]["action"]
    server.call(AGENT, "submit", **work)
    server.approve(run)

    expect(server.make(server.claim(run, "pay"), action, "booked"), invoice)
    # The agent crashes before it submits, and its lease ends.
    server.advance("1h")
    token = server.claim(run, "pay")
    again = server.attempt(AGENT, "quorate_begin_action", token=token, action=action)
    expect_refusal(again, "conflict", "action_finished")
    expect_refusal(server.propose(token, "bank/transfer", **invoice), "conflict", "call_refused")
    server.call(AGENT, "submit", token=token, output={}, summary="It was paid already.")
    expect(server.outcome(run), "paid")
    # The page warns that the key can be used again.
    server.start("limited-payout", **invoice)


def travel(server: Server) -> None:
    old = server.start("travel", destination="Oslo")
    abandoned = server.start("travel", destination="Rome")
    server.apply("next/travel")
    new = server.start("travel", destination="Lima")
    for run, version, approval in [(old, 1, "manager_ok"), (new, 2, "budget_ok")]:
        expect([server.view(run)["run"]["version"], server.item(run)["stepId"]], [version, approval])
        server.approve(run)
        server.work(run, "book")
        expect(server.outcome(run), "booked")
    server.command("process", "retire", "travel", "--version", "1")
    server.command("runs", "cancel-version", "travel", "--version", "1", "--reason", "New rules", "--yes")
    expect(server.view(abandoned)["run"]["state"], "cancelled")


RECIPES = {
    "purchase": purchase,
    "contract": contract,
    "discount": discount,
    "month-end": month_end,
    "limited-payout": payout,
    "travel": travel,
}


def check_excerpts() -> None:
    for guide in (DOCS / "guides").glob("*.md"):
        text = guide.read_text(encoding="utf-8")
        names = re.findall(r"\]\((\.\./recipes/[^)]+)\)", text)
        files = [(guide.parent / name).read_text(encoding="utf-8") for name in names]
        if not files:
            continue
        for block in re.findall(r"^```yaml\n(.*?)^```$", text, re.MULTILINE | re.DOTALL):
            forms = (block, textwrap.indent(block, "  "))
            require(any(form in file for form in forms for file in files), f"no linked file has:\n{block}")


def play(quorate: Path, folder: Path) -> None:
    server = Server(quorate, folder)
    with server.running("--test-clock", "--log", "error"):
        for name, recipe in RECIPES.items():
            print(f"docs: playing the recipe {name}", flush=True)
            server.apply(name)
            recipe(server)


def main() -> None:
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory(prefix="quorate-recipes-") as folder:
        play(Path(sys.argv[1]).resolve(), Path(folder))
    check_excerpts()
    print("docs: all recipes work")


if __name__ == "__main__":
    main()
