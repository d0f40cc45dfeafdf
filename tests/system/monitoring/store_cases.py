"""Alert cases for each reason why calls wait. Each follows its runbook until the alert ends."""

import json
import shlex
import shutil
import subprocess
import uuid
from pathlib import Path
from typing import Any

from experiment import Cases, Experiment, Onset
from support.client import request
from support.launcher import Cluster, Faults, Node, wait_for

PAYOUT = """---
name: payout
description: d
inputs: {}
steps:
  - { id: prepare, agent: Prepare., next: [{ to: ok, when: large }, { to: pay, when: small }] }
  - { id: ok, approve: Pay?, person: lead }
  - { id: pay, agent: Pay. }
  - { id: paid, finish: paid }
---
"""
PAYOUT_BINDINGS = """roles: { lead: g_ops }
access: { agents: { "*": [agent:agent-1] } }
actions: { bank/pay: { approval_if: { /amount: { above: 100 } } } }
"""

cases = Cases()


class Payer:
    """A running node with a backup, and with a run whose action is ready. Prometheus does not run yet."""

    def __init__(self, experiment: Experiment, faults: Faults | None = None) -> None:
        self.experiment = experiment
        self.cluster = experiment.cluster(1)
        self.node = self.cluster.nodes[0]
        self.store = self.use_store("backup")
        self.node.set_faults(faults or Faults())
        self.node.start()
        self.node.wait_until_ready()
        self.run = self.propose()
        operate(self.cluster, "backup", "now")

    def use_store(self, name: str) -> Path:
        store = self.cluster.folder / name
        self.cluster.set(backup={"url": f"file://{store}", "key_env": "none", "interval_s": 600})
        return store

    def call(self, tool: str, /, **arguments: object) -> Any:
        params = {"name": tool, "arguments": {**arguments, "requestId": str(uuid.uuid4())}}
        body = {"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": params}
        _, answer = request(self.node.port, "/mcp", body, self.cluster.agent)
        return json.loads(answer)["result"]["structuredContent"].get("data")

    def propose(self) -> Any:
        folder = self.cluster.folder / "payout"
        folder.mkdir()
        (folder / "PROCESS.md").write_text(PAYOUT)
        (folder / "bindings.yaml").write_text(PAYOUT_BINDINGS)
        wait_for("the process", lambda: self.cluster.run("process", "apply", str(folder)).returncode == 0)
        run = self.call("start_run", process="payout", inputs={})["run"]["id"]
        token = wait_for("the claim", lambda: self.call("claim", runId=run, stepId="prepare"))["token"]
        self.call("quorate_begin_call", token=token, tool="bank/pay", arguments={"amount": 48}, **{"try": 1})
        self.call("submit", token=token, output={}, summary="Proposed.", next="pay", reason="It is small.")
        return run

    def try_to_pay(self) -> bool:
        claim = self.call("claim", runId=self.run, stepId="pay")
        if not claim:
            return False
        self.call("quorate_begin_action", token=claim["token"], action=1)
        return self.call("quorate_end_call", token=claim["token"], call=1, outcome="done") is not None

    def watch(self, onset: Onset) -> None:
        """Call it before the fault, and `check_alert` after it."""
        wait_for("the mark of the store", (self.store / "calls/mark").exists)
        if onset is Onset.LATER:
            self.experiment.start_prometheus()
            self.experiment.wait_until_quiet()
        else:
            self.node.stop()
            self.experiment.start_prometheus()

    def check_alert(self, reason: str) -> None:
        if self.node.process is None:
            self.node.start()
        self.experiment.wait_for_series(f'quorate_blocked{{reason="{reason}"}} == 1')
        self.experiment.wait_for_alerts()
        assert not self.try_to_pay()

    def follow_status(self) -> None:
        """Runs the command that the status names."""

        def blockers() -> Any:
            return json.loads(operate(self.cluster, "cluster", "status", "--json"))["blockers"]

        operate(self.cluster, *shlex.split(wait_for("a blocker", blockers)[0]["command"])[1:], "--yes")

    def check_end(self) -> None:
        wait_for("the payment", self.try_to_pay)
        self.experiment.wait_until_quiet()

    def break_store(self) -> None:
        """The mark becomes a link to itself, so each read of it fails. The backup goes on."""
        shutil.copy(self.store / "calls/mark", self.cluster.folder / "mark")
        (self.cluster.folder / "link").symlink_to("mark")
        (self.cluster.folder / "link").replace(self.store / "calls/mark")

    def repair_store(self) -> None:
        (self.cluster.folder / "mark").replace(self.store / "calls/mark")


def operate(cluster: Cluster, *arguments: str) -> str:
    result = cluster.run(*arguments)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


@cases.add(Onset.LATER, "QuorateAnnouncementsFail")
def store_fails(experiment: Experiment) -> None:
    payer = Payer(experiment)
    payer.watch(Onset.LATER)
    payer.break_store()
    payer.check_alert("store_fails")
    assert "symbolic links" in payer.cluster.status()
    payer.repair_store()
    payer.check_end()


@cases.add(Onset.LATER, "QuorateAnnouncementsFail")
def store_is_emptied(experiment: Experiment) -> None:
    payer = Payer(experiment)
    payer.watch(Onset.LATER)
    shutil.rmtree(payer.store / "calls")
    payer.check_alert("store_emptied")
    payer.follow_status()
    payer.check_end()


@cases.add(Onset.LATER, "QuorateAnnouncementsFail")
def earlier_store_fails(experiment: Experiment) -> None:
    payer = Payer(experiment)
    payer.watch(Onset.LATER)
    payer.node.stop()
    store = payer.use_store("second")
    payer.node.start()
    wait_for("the mark of the new store", (store / "calls/mark").exists)
    payer.break_store()
    payer.check_alert("earlier_store")
    payer.follow_status()
    payer.check_end()


@cases.add(Onset.AT_START, "QuorateAnnouncementsFail")
def store_has_no_create_only_writes(experiment: Experiment) -> None:
    payer = Payer(experiment, Faults(has_no_links=True))
    experiment.start_prometheus()
    payer.check_alert("no_create_only")
    payer.follow_status()
    payer.check_end()


@cases.add(Onset.LATER, "QuorateClusterUnconfirmed")
def node_restarts_during_an_outage(experiment: Experiment) -> None:
    payer = Payer(experiment)
    payer.watch(Onset.LATER)
    payer.break_store()
    payer.node.kill()
    payer.check_alert("unconfirmed")
    payer.repair_store()
    payer.check_end()


def check_waiver(experiment: Experiment, onset: Onset) -> None:
    payer = Payer(experiment)
    payer.watch(onset)
    payer.break_store()
    if onset is Onset.AT_START:
        payer.node.start()
        payer.node.wait_until_ready()
    payer.follow_status()
    experiment.wait_for_alerts()
    wait_for("the payment", payer.try_to_pay)
    payer.repair_store()
    experiment.wait_until_quiet()


@cases.add(Onset.LATER, "QuorateStoreWaived")
def store_is_waived(experiment: Experiment) -> None:
    check_waiver(experiment, Onset.LATER)


@cases.add(Onset.AT_START, "QuorateStoreWaived")
def store_is_waived_after_a_start_without_it(experiment: Experiment) -> None:
    check_waiver(experiment, Onset.AT_START)


def restore(node: Node) -> None:
    node.kill()
    shutil.rmtree(node.data)
    subprocess.run([node.binary, "restore", "--config", node.folder / "quorate.yaml"], capture_output=True, check=True)


def check_restore(experiment: Experiment, onset: Onset) -> None:
    """The second alert follows the first."""
    payer = Payer(experiment)
    payer.watch(onset)
    restore(payer.node)
    experiment.expected = frozenset({"QuorateClusterHeld"})
    payer.check_alert("held")
    assert "1 task is left" in payer.cluster.output("cluster", "finish-restore", "--release")
    experiment.expected = frozenset({"QuorateRestoredRunsWait"})
    experiment.wait_for_alerts()
    operate(payer.cluster, "cluster", "finish-restore", "--confirm-runs", "Asked the requester.")
    payer.check_end()


@cases.add(Onset.LATER, "QuorateClusterHeld", "QuorateRestoredRunsWait")
def cluster_is_restored(experiment: Experiment) -> None:
    check_restore(experiment, Onset.LATER)


@cases.add(Onset.AT_START, "QuorateClusterHeld", "QuorateRestoredRunsWait")
def node_starts_held(experiment: Experiment) -> None:
    check_restore(experiment, Onset.AT_START)


def check_takeover(experiment: Experiment, onset: Onset) -> None:
    """Writes what the release of a restored cluster writes."""
    payer = Payer(experiment)
    payer.watch(onset)
    owner = json.loads((payer.store / ".quorate-owner").read_text())["cluster"]
    link = payer.cluster.folder / "link"
    link.write_text(json.dumps({"takeover": {"cluster": "restored", "replaced": [owner], "canBeUndone": True}}))
    link.rename(payer.store / ".quorate-owner-1")
    payer.check_alert("replaced")
    assert "has taken over the store" in payer.node.readyz()
    payer.follow_status()
    payer.check_end()


@cases.add(Onset.LATER, "QuorateClusterReplaced")
def cluster_is_replaced(experiment: Experiment) -> None:
    check_takeover(experiment, Onset.LATER)


@cases.add(Onset.AT_START, "QuorateClusterReplaced")
def replaced_node_returns(experiment: Experiment) -> None:
    check_takeover(experiment, Onset.AT_START)
