"""Lets a cluster of the last release ask its questions, upgrades it node by node, and answers them.

`tests/system/faults/upgrade-proof` runs this. The questions of a restore are only in the sample `held-restore`.
"""

import argparse
import json
import shutil
import tempfile
from pathlib import Path

import effects
import gateway
import payouts
import policy
import questions
from nodes import Json, Release, wait_until
from sample import Sample

UPGRADE_AFTER_S = 5
# For each kind: the answer, the actions that an agent makes after it, and the states of all actions at the end.
ANSWERS = {
    "unknown_call": ("happened", [], ["done"]),
    "failed_action": ("not_happened", [1], ["done"]),
    "escalated_actions": ("returned", [1], ["done"]),
    "limit_at_most": ("returned", [1], ["done"]),
    "limit_once_for": ("skipped", [2], ["skipped", "done"]),
    "limit_cannot_judge": ("returned", [1], ["done"]),
    "limit_protected": ("cancelled", [], ["not_made"]),
    "limit_second_person": ("returned", [1], ["done"]),
    "limit_calendar": ("returned", [1], ["done"]),
    "limit_allowed_by": ("returned", [1], ["done"]),
    "limit_hard": ("made_by_hand", [], ["made_by_hand"]),
    "announced_call": ("not_happened", [1], ["done"]),
    "announced_value": ("returned", [1], ["done"]),
    "changed_tool": ("returned", [1], ["done"]),
    "changed_definition": ("returned", [1], ["done"]),
    "unconfirmed_definition": ("returned", [1], ["done"]),
    "moved_destination": ("returned", [1], ["done"]),
    "made_by_hand": ("returned", [1], ["done"]),
    "reworded": ("returned", [3], ["done", "done"]),
    "missing_result": ("skipped", [], ["done", "skipped"]),
    "stricter_rule": ("returned", [1], ["done"]),
    "expired_approval": ("returned", [1], ["done"]),
    "reopened_gate": ("returned", [], []),
}
# What the agent says about the tool, where it differs from the proposal.
TOOLS = {
    "changed_tool": {"schema": questions.CHANGED_SCHEMA},
    "changed_definition": {"schema": questions.OTHER_DEFINITION},
    "moved_destination": effects.MOVED_TOOL,
}


def expect(what: str, found: object, expected: object) -> None:
    if found != expected:
        raise SystemExit(f"VIOLATION {what}: {found}, and not {expected}")


class Proof(Sample):
    def run(self, new_binary: Path, level: int) -> None:
        client, store = self.paying, self.out / "backup"
        store.mkdir()
        self.settings["backup"] = {"url": store.as_uri(), "key_env": "SECRET"}
        for node in self.nodes:
            node.settings["cluster"]["upgrade_after_s"] = UPGRADE_AFTER_S
        self.restart(1)
        expired = policy.approve_for_one_day(client)[0]
        self.restart(2.5)
        asked = questions.ask(client, store, expired)
        held = gateway.hold_call(client)
        old_level = self.status()["featureLevel"]["level"]
        self.release.binary = str(new_binary.resolve())
        self.restart_each_node()
        if level != old_level:
            self.wait_for_level(level)
        for question in asked:
            item = client.view(question["run"])["workItems"][0]
            expect(f"the work item of {question['kind']}", item["id"], question["workItem"])
            self.answer(question["kind"], question["run"])
        questions.describe(client, "limit_once_for", questions.duplicate(client, "after the upgrade"))
        self.approve_held_call(held)
        self.compare_replicas()
        print(f"{len(asked)} questions and a held call were answered after the upgrade, each with its effect.")

    def status(self) -> Json:
        return dict(self.demo.admin("GET", "/cluster"))

    def wait_for_level(self, level: int) -> None:
        wait_until(f"feature level {level}", lambda: self.status()["featureLevel"]["level"] == level)
        # A node follows the status a moment later. An answer at the old level could be asked for again.
        level_line = f'"the cluster uses a new feature level","level":{level},'
        wait_until("that level on all nodes", lambda: all(node.count_in_log(level_line) for node in self.nodes))

    def restart_each_node(self) -> None:
        for node in self.nodes:
            node.stop()
            node.serve(self.settings)
            wait_until(node.name, node.is_ready)
            self.compare_replicas()

    def compare_replicas(self) -> None:
        last = [max(group["last"], 1) for group in self.status()["groups"]]

        def are_compared() -> bool:
            groups = [group["replicas"] for group in self.status()["groups"]]
            expect("replicas that differ", [it for group in groups for it in group if it["differs"]], [])
            return all((it["checked"] or 0) >= index for group, index in zip(groups, last, strict=True) for it in group)

        wait_until("the digests of all replicas", are_compared)

    def answer(self, kind: str, run: str) -> None:
        client = self.paying
        answer, to_make, states = ANSWERS[kind]
        if answer == "cancelled":
            client.write("ops", "cancel", runId=run, reason="It is not needed.")
        elif answer == "skipped":
            payouts.skip_action(client, run)
        elif answer == "made_by_hand":
            payouts.answer(client, run, "made-by-hand", {"reference": "T-4712"})
        elif answer == "returned":
            client.decide("fin" if kind == "limit_allowed_by" else "hana", run, answer, note="Checked.")
        else:
            payouts.settle(client, run, answer, call=2 if kind == "announced_call" else 1)
        if kind == "made_by_hand":
            # The step that a person has completed counts in the limits, so they ask, too.
            client.decide("hana", questions.try_to_pay(client, run), "returned", note="Checked.")
        if answer != "cancelled":
            expect(f"the actions that are made after {kind}", self.pay(kind, run), to_make)
        if kind in ("made_by_hand", "reworded"):
            client.decide("fin", run, "approved")
        actions = client.admin("GET", f"/runs/{run}/actions")["actions"]
        expect(f"the actions of {kind}", [action["state"] for action in actions], states)
        expect(f"the end of {kind}", client.view(run)["run"]["outcome"], None if answer == "cancelled" else "done")

    def pay(self, kind: str, run: str) -> list[int]:
        """Does the step `pay`, and tries each call twice. Returns the actions that it has made."""
        client = self.paying
        claim = client.write("agent", "claim", runId=run, stepId="pay")
        token, made = claim["token"], []
        if kind == "reopened_gate":
            repeat = payouts.propose(client, token, payouts.transfer("reopened gate"))
            expect("the result of the repeated call", repeat.get("recorded", {}).get("result"), "T-3")
        else:
            made = [action["action"] for action in claim["extensions"]["tools"]["actions"]["make"]]
        tool = TOOLS.get(kind, {"schema": payouts.SCHEMA})
        for action in made:
            call = client.write("agent", "quorate_begin_action", token=token, action=action, **tool)["call"]
            client.write("agent", "quorate_end_call", token=token, call=call, outcome="done", result='{"id":"T-1"}')
            client.refuse("conflict", "agent", "quorate_begin_action", token=token, action=action, **tool)
        payouts.submit(client, token)
        return made

    def approve_held_call(self, held: Json) -> None:
        self.paying.decide("fin", held["run"], "approved")
        with gateway.running(self.paying):
            wait_until("the held call", lambda: self.paying.view(held["run"])["run"]["ended"])
        calls = [json.loads(line) for line in (self.work / "calls.jsonl").read_text().splitlines()]
        expect("the calls of the gateway", calls, [held["arguments"]])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old", type=Path, help="the quorate binary of the last release")
    parser.add_argument("new", type=Path, help="the quorate binary to upgrade to")
    parser.add_argument("level", type=int, help="the feature level that the cluster must reach")
    arguments = parser.parse_args()
    scratch = Path(tempfile.mkdtemp(prefix="quorate-questions-"))
    print(f"After a failure, the nodes' logs stay in {scratch}")
    (scratch / "cluster").mkdir()
    proof = Proof(Release(arguments.old, scratch), scratch / "cluster", 3)
    try:
        proof.run(arguments.new, arguments.level)
    finally:
        for node in proof.nodes:
            node.kill()
    shutil.rmtree(scratch)


if __name__ == "__main__":
    main()
