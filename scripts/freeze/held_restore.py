"""A node that is held after a restore. `node/tests/released/held_restore.rs` uses the recording."""

import shutil
from datetime import timedelta

import effects
import payments
import payouts
import questions
import runs
import schedules
from nodes import FIRST_DAY, SECRET, Json, request, wait_until
from sample import BACKUP_URL, Sample

SCHEDULES = ("repeated", "skipped")
# Its calls are not announced. Otherwise, a restore would ask about an unknown outcome instead.
UNANNOUNCED = "unannounced"


class HeldRestore(Sample):
    """The restore goes back to a time before three payments, two scheduled runs and the revocation of a key.

    A held cluster begins no call, so an earlier restore has caused the questions about limits and announcements.
    """

    def write_data(self) -> None:
        client = self.demo
        client.profiles = payments.PROFILE
        (self.out / "backup").mkdir()
        self.settings["backup"] = {"url": BACKUP_URL}
        asked = self.ask_after_earlier_restore()
        self.restart(1)
        asked["restored_check"] = payouts.approved(self.paying, "restored_check", process=UNANNOUNCED)
        asked["restored_waits"] = payouts.approved(self.paying, "restored_waits")
        self.publish()
        held: Json = {name: payments.start(client, name) for name in ("paid", "unpaid", "cancelled")}
        held["ready"] = payments.approved(client, "ready")
        key = client.admin("POST", "/agent-keys", {"name": "revoked"})
        self.back_up()

        self.restart(1.5)
        client.admin("DELETE", f"/agent-keys/{key['key']['id']}")
        held |= {"revokedKey": key["token"], "lostStart": self.pay_unrecorded(held["paid"])}
        self.allow_and_pay(asked["restored_check"])
        self.restore()
        self.fail_to_release()

        items = client.admin("GET", "/restore")["items"]
        skipped = [item["number"] for item in items if item["repeats"] and not item["text"].startswith("repeated")]
        client.admin("POST", "/restore/skip", {"items": skipped})
        payouts.confirm(client, held["unpaid"], "ops")
        client.decide("fin", held["unpaid"], "approved")
        client.write("ops", "cancel", runId=held["cancelled"], reason="Its message waits for the release.")
        wait_until("the escalation", lambda: client.view(held["ready"])["workItems"])
        runs.read_runs(client)
        # The stores are settings of the node.
        del client.read_admin("/restore")["stores"]
        self.features |= {"held": held, "webhooks": {"secret": SECRET}}
        self.features["questions"] = [questions.describe(self.paying, kind, run) for kind, run in asked.items()]
        # The restores have undone some of them.
        self.paying.writes.clear()
        for run in self.paying.runs:
            self.paying.read("ops", "get_run", runId=run)
        self.paying.read_admin("/restored-runs")
        self.finish()

    def ask_after_earlier_restore(self) -> dict[str, str]:
        """Loses a payment of which the store has only the announcements. Returns the run of each question."""
        client, store, kept = self.paying, self.out / "backup", self.work / "kept"
        self.restart(0.5)
        payouts.publish(client, "payout", payouts.BINDINGS)
        unannounced = {payouts.TOOL: payouts.RULE | {"announce": False}}
        payouts.publish(client, UNANNOUNCED, payouts.BINDINGS | {"actions": unannounced})
        effects.publish(client)
        lost = payouts.approved(client, "lost payment")
        reworded = client.start(effects.REWORKED, {"item": "reworded"})
        same_invoice = payouts.transfer("same invoice", invoice="lost payment")
        asked = {
            "limit_restored": payouts.approved(client, "limit_restored", process=UNANNOUNCED),
            "announced_and_limit_restored": payouts.approved(client, "same invoice", same_invoice),
        }
        self.back_up()
        self.nodes[0].stop()
        shutil.copytree(store, kept)
        self.restart(0.6)
        payouts.pay(client, lost)
        payouts.pay(client, effects.propose_and_approve(client, reworded, payouts.transfer("reworded")))
        self.nodes[0].kill()
        shutil.copytree(store / "calls", kept / "calls", dirs_exist_ok=True)
        shutil.rmtree(store)
        kept.rename(store)
        shutil.rmtree(self.out / "data")
        self.release.set_day(0.7)
        self.release.run("restore", "--config", "node.yaml", cwd=self.work)
        self.restart(0.8)
        self.command(self.demo, "cluster", "release", "--yes")
        announcements = set(store.glob("calls/**/*.*"))
        effects.propose_and_approve(client, reworded, payouts.transfer("reworded", memo="Thank you."))
        asked["reworded_after_restore"] = reworded
        for run in asked.values():
            payouts.confirm(client, run)
            wait_until("the release", lambda: client.call("agent", "get_work", {})["answer"]["data"]["items"])
            questions.try_to_pay(client, run)
        # The second restore would replace the question of a stopped call if it found that call's own announcement.
        for file in set(store.glob("calls/**/*.*")) - announcements:
            file.unlink()
        return asked | {"announced_before_restore": lost}

    def allow_and_pay(self, run: str) -> None:
        """Nobody has confirmed the limits since the earlier restore, so they ask."""
        self.paying.decide("hana", questions.try_to_pay(self.paying, run), "returned", note="It is agreed.")
        payouts.pay(self.paying, run)

    def fail_to_release(self) -> None:
        """The store is gone for a moment. The cluster records which store has stopped its release."""
        store, away = self.out / "backup", self.work / "away"
        store.rename(away)
        store.touch()
        response, text = request(self.demo.node.admin, "POST", "/admin/v1/restore/take-over", self.demo.headers("ops"))
        store.unlink()
        away.rename(store)
        if response.status != 409:
            raise RuntimeError(f"the release was not refused: {response.status} {text}")

    def publish(self) -> None:
        webhook = {"url": f"{self.webhooks.receiver.url}/notify", "secret": "erp", "when": ["run_ended"]}
        self.demo.apply("refund", payments.BINDINGS | {"outbound": {"erp": webhook}})
        self.demo.publish_simple("scheduled")
        self.demo.bind("scheduled", {"schedules": dict.fromkeys(SCHEDULES, schedules.DAILY)})
        self.late.publish("simple")

    def pay_unrecorded(self, run: str) -> Json:
        """Pays this run and a new one. Returns the arguments that started the new one."""
        client = self.demo
        kept = len(client.writes)
        payments.pay(client, payments.approved(client, "lost"))
        client.decide("fin", run, "approved")
        payments.pay(client, run)
        start: Json = client.writes[kept]["arguments"]
        del client.writes[kept:], client.runs[-1]
        return start

    def restore(self) -> None:
        def has_started(name: str) -> bool:
            return any(entry["what"] == "started" for entry in schedules.history(self.demo, "scheduled", name))

        webhooks = "/processes/refund/webhooks"
        wait_until("the schedules", lambda: all(map(has_started, SCHEDULES)))
        wait_until("the messages", lambda: self.demo.admin("GET", webhooks)["outbound"][0]["waiting"] == 0)
        self.back_up()
        cluster = self.demo.admin("GET", "/backup")["cluster"]
        self.nodes[0].kill()
        shutil.rmtree(self.out / "data")
        at = (FIRST_DAY + timedelta(days=1, hours=1)).isoformat()
        self.release.run("restore", "--config", "node.yaml", "--cluster", cluster, "--at", at, cwd=self.work)
        self.restart(1.6)
