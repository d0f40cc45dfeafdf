"""A node that is held after a restore. `node/tests/released/held_restore.rs` uses the recording."""

import shutil
from datetime import timedelta

import payments
import runs
import schedules
from nodes import FIRST_DAY, SECRET, Json, wait_until
from sample import Sample

SCHEDULES = ("repeated", "skipped")


class HeldRestore(Sample):
    """The restore goes back to a time before two payments, two scheduled runs and the revocation of a key."""

    def write_data(self) -> None:
        client = self.demo
        client.profiles = payments.PROFILE
        (self.out / "backup").mkdir()
        self.settings["backup"] = {"url": (self.out / "backup").as_uri()}
        self.restart(1)
        self.publish()
        held: Json = {name: payments.start(client, name) for name in ("paid", "unpaid", "cancelled")}
        held["ready"] = payments.approved(client, "ready")
        key = client.admin("POST", "/agent-keys", {"name": "revoked"})
        self.back_up()

        self.restart(1.5)
        client.admin("DELETE", f"/agent-keys/{key['key']['id']}")
        held |= {"revokedKey": key["token"], "lostStart": self.pay_unrecorded(held["paid"])}
        self.restore()

        items = client.admin("GET", "/restore")["items"]
        skipped = [item["number"] for item in items if item["repeats"] and not item["text"].startswith("repeated")]
        client.admin("POST", "/restore/skip", {"items": skipped})
        client.decide("fin", held["unpaid"], "approved")
        client.write("ops", "cancel", runId=held["cancelled"], reason="Its message waits for the release.")
        wait_until("the escalation", lambda: client.view(held["ready"])["workItems"])
        runs.read_runs(client)
        # The stores are settings of the node.
        del client.read_admin("/restore")["stores"]
        self.features |= {"held": held, "webhooks": {"secret": SECRET}}
        self.finish()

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
        self.nodes[0].kill()
        shutil.rmtree(self.out / "data")
        at = FIRST_DAY + timedelta(days=1, hours=1)
        self.release.run("restore", "--config", "node.yaml", "--at", at.isoformat(), cwd=self.work)
        self.restart(1.6)
