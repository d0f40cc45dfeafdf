"""Operates a server or a cluster on several days, and kills it."""

import json
import socket
import time
from pathlib import Path

import actions
import claims
import effects
import gateway
import pages
import payouts
import policy
import questions
import repairs
import runs
import schedules
from bindings import Bindings
from client import CALLERS, Client, source
from controls import Controls
from nodes import HOST, SHARDS, Json, Node, Release, free_address, wait_until
from services import Relay, Services
from webhooks import Webhooks

# A cluster remembers the URL of its store, so it must not have a path of this machine.
BACKUP_URL = "file:///proc/self/cwd/out/backup"


class Sample:
    def __init__(self, release: Release, work: Path, size: int) -> None:
        release.set_day(0)
        self.release, self.work, self.out = release, work, work / "out"
        (work / "issuer").mkdir()
        self.out.mkdir()
        self.services = Services()
        self.settings: Json = json.loads(release.run("token", "--auth", "--data", str(work / "issuer"))) | {
            "shards": SHARDS,
            "operator_group": "g_ops",
            "operated_by": "demo",
            "notifications": {
                "webhook_url": f"{self.services.url}/notify",
                "secret_env": "SECRET",
                "private_addresses": True,
                "private_receivers": [HOST],
            },
            "evaluator": {"url": f"{self.services.url}/evaluate", "private_addresses": True},
            "watch": {"digest_every_s": 4, "flush_ms_max": 5000},
            "retention": {"unused_uploads": "1d"},
            "organizations": {
                "acme": {"members": {"g_finance": ["fin@example.com"], "g_ops": ["ops@example.com"]}},
                "brief": {"retention": {"ended_runs": "1d"}},
                "demo": {"secrets": {"erp": {"secret_env": "SECRET"}}},
                "gated": {
                    "time_zone": "Europe/Berlin",
                    "prices": {"currency": "EUR", "models": {"small": {"input": 0.25, "output": 2}}},
                },
            },
        }
        self.cluster_record: list[Json] = []
        self.relay: Relay | None = None
        self.nodes = [Node(release, work, "node", "out/data")] if size == 1 else self.cluster(size)
        self.guest = Node(release, work, "guest", "guest")
        self.acme, self.other, self.brief, self.external, self.late, self.demo = (
            Client(self.nodes[0], org) for org in ("acme", "other", "brief", "external", "late", "demo")
        )
        self.bound = Client(self.nodes[0], "bound")
        self.bindings = Bindings(self.bound)
        # Only this organization has secrets at `quorate dev`.
        self.webhooks = Webhooks(self.demo)
        self.gated = Client(self.nodes[0], "gated")
        self.controls = Controls(self.gated)
        self.paying = payouts.new_client(self.nodes[0])
        # The parts of the recording that only some samples have.
        self.features: Json = {}

    def cluster(self, size: int) -> list[Node]:
        listen = [free_address() for _ in range(size)]
        self.relay = Relay(listen[0])
        join = [self.relay.address, *listen[1:]]
        shared = {"bootstrap_expect": size, "join": join, "insecure": True}
        nodes = []
        # A new cluster numbers its nodes in the order of their addresses.
        for number, (address, own) in enumerate(sorted(zip(join, listen, strict=True)), start=1):
            nodes.append(Node(self.release, self.work, f"node-{number}", f"out/data/node-{number}"))
            nodes[-1].settings["cluster"] = shared | {"listen": own, "address": address}
        return nodes

    def create(self) -> None:
        try:
            self.write_data()
        finally:
            for node in [*self.nodes, self.guest]:
                node.kill()
        clients = (self.acme, self.other, self.bound, self.gated, self.paying, self.demo)
        recording = {
            "nodes": len(self.nodes),
            "shards": SHARDS,
            "callers": CALLERS,
            "organizations": {client.org: client.recorded() for client in clients if client.runs},
            "afterBackup": self.late.writes,
            "deletedRuns": self.brief.runs,
            "clusterRecord": self.cluster_record,
            "notifications": list(self.services.refused.values()),
            "digests": self.relay.digests() if self.relay else [],
        }
        if self.bound.runs:
            recording |= {"bindings": self.bindings.recorded(), "webhooks": self.webhooks.recorded()}
        (self.out / "recording.json").write_text(json.dumps(recording | self.features))

    def write_data(self) -> None:
        if len(self.nodes) == 1:
            self.start_as_dev()
        self.first_day()
        self.restart(1.5)
        schedules.wait_for_due_times(self.bound, 1.5)
        repairs.crash(self.acme)
        self.third_day()
        expiring = policy.approve_for_one_day(self.paying)
        # Refuses connections, so that notices stay in the shards.
        with socket.socket() as mail_server:
            mail_server.bind(("127.0.0.1", 0))
            self.last_day(mail_server.getsockname()[1], expiring)

    def restart(self, day: float) -> None:
        print(f"{self.work.name}: day {day}", flush=True)
        for node in self.nodes:
            node.stop()
        self.release.set_day(day)
        for node in self.nodes:
            node.serve(self.settings)
        wait_until("the nodes", lambda: all(node.is_ready() for node in self.nodes))

    def resume_deletion(self) -> None:
        """More than a day without a running node pauses deletion."""
        wait_until("the pause of deletion", lambda: self.demo.admin("GET", "/retention/preview")["paused"])
        self.demo.admin("POST", "/retention/resume")

    def start_as_dev(self) -> None:
        """Only `quorate dev` has a sign-in without an identity provider."""
        node, dev_file = self.nodes[0], self.out / "data/dev.json"
        node.start("dev", "--data", "out/data", "--listen", "127.0.0.1:0", "--shards", str(SHARDS))
        wait_until("quorate dev", dev_file.exists)
        dev = json.loads(dev_file.read_text())
        node.mcp, node.admin = (dev[name][0].split("/")[2] for name in ("mcp", "admin"))
        self.demo.use_issuer(dev_file.parent)
        self.features["comments"] = pages.use(self.demo)
        self.demo.use_issuer(self.work / "issuer")
        node.mcp, node.admin = node.settings["listen"], node.settings["admin_listen"]

    def first_day(self) -> None:
        self.restart(1)
        runs.publish(self.acme)
        runs.ended(self.acme)
        runs.with_timers(self.acme, 1)
        repairs.crash(self.acme)
        for client in (self.other, self.brief, self.external, self.late):
            client.publish("simple")
        # Only the people of this organization can sign in to the pages of `quorate dev`.
        runs.publish(self.demo)
        runs.escalated(self.demo, "escalated")
        for steps_done in (1, 2, 4, 5):
            runs.purchase(self.demo, "in an inbox", steps_done)
        runs.with_file(self.other, "ended")
        runs.escalated(self.other, "escalated")
        runs.with_file(self.brief, "deleted")
        self.brief.upload(b"No run cites this file, so it expires.\n")
        self.bindings.first_day()
        schedules.create(self.bound)
        self.webhooks.first_day()

    def third_day(self) -> None:
        if len(self.nodes) > 1:
            for node in self.nodes:
                node.settings["cluster"]["zone"] = f"zone-of-{node.name}"
        self.restart(3)
        self.resume_deletion()
        schedules.wait_for_due_times(self.bound, 3)
        repairs.crash(self.acme)
        wait_until("a notification", lambda: self.services.delivered)
        if len(self.nodes) > 1:
            self.add_and_remove_node()
        self.acme.publish("purchase", source("purchase") + "Ask two shops.\n")
        runs.waiting(self.acme)
        self.acme.admin("PUT", "/processes/purchase/versions/1/roles", {"roles": {"finance": "g_treasury"}})
        self.acme.start("purchase", runs.INPUTS | {"item": "earlier version"}, version=1)
        wait_until("the deletion", lambda: not self.brief.view(self.brief.runs[0]))
        wait_until("the expiry of an upload", lambda: self.brief.admin("GET", "/limits")["storedBytes"]["used"] == 0)
        # A folder in the place of its file stops the deletion of this run halfway.
        (self.out / "uploads" / runs.with_file(self.brief, "partly deleted")).mkdir(parents=True)

    def add_and_remove_node(self) -> None:
        token = self.demo.admin("POST", "/cluster/join-tokens", {"ttl": "1h"})["token"]
        (self.work / "join-token").write_text(token)
        address = free_address()
        own = {"listen": address, "address": address, "zone": "guest", "join_token_file": "join-token"}
        self.guest.settings["cluster"] = self.nodes[0].settings["cluster"] | own
        self.guest.serve(self.settings)
        wait_until("the new node", lambda: self.guest.is_ready() and self.is_settled(4))
        self.demo.admin("PUT", "/cluster/nodes/4/drain")
        self.demo.admin("DELETE", "/cluster/nodes/4/drain")
        self.demo.admin("DELETE", "/cluster/nodes/4?final=true")
        wait_until("the removal", lambda: self.is_settled(3))
        self.guest.kill()
        self.demo.admin("POST", "/cluster/shards", {"add": 1})
        wait_until("the new shard", lambda: self.is_settled(3))

    def is_settled(self, size: int) -> bool:
        status, plan = self.demo.admin("GET", "/cluster"), self.demo.admin("GET", "/cluster/plan")
        is_placed = all(group["leader"] and group["voters"] == group["plannedVoters"] for group in status["groups"])
        is_idle = plan["next"]["kind"] == "nothing" and not status["requestIdMove"]
        return is_placed and is_idle and len(status["nodes"]) == size

    def last_day(self, mail_port: int, expired: list[str]) -> None:
        self.services.accepts_notifications = False
        (self.out / "backup").mkdir()
        key = {"key_env": "SECRET"} if len(self.nodes) > 1 else {}
        mail = {"server": f"smtp://127.0.0.1:{mail_port}", "insecure": True, "from": "quorate@example.com"}
        self.settings["backup"] = {"url": BACKUP_URL} | key
        self.settings["upload_store"] = (self.out / "uploads").as_uri()
        self.settings["notices"] = {"email": mail}
        self.restart(5)
        self.resume_deletion()
        schedules.wait_for_due_times(self.bound, 5)
        wait_until("a notification", lambda: self.services.refused)
        wait_until("the deletion", lambda: not self.brief.view(self.brief.runs[1]))
        self.back_up()
        if len(self.nodes) > 1:
            # Long enough for a digest of each group.
            time.sleep(6)
            self.demo.admin("PUT", "/cluster/nodes/2/drain")
            self.nodes[2].kill()
            wait_until("node 1", lambda: all(g["leader"] == 1 for g in self.demo.admin("GET", "/cluster")["groups"]))
        self.features["questions"] = questions.ask(self.paying, self.out / "backup", expired[0])
        self.features["policy"] = policy.in_each_state(self.paying) | {"expired": expired[1]}
        self.features["effects"] = effects.in_each_state(self.paying)
        self.features["actions"] = {"held": gateway.hold_call(self.paying)} | actions.in_each_state(self.paying)
        runs.with_timers(self.acme, 5)
        self.operate()
        claims.give_back(self.bound)
        claims.report(self.bound)
        claims.repair(self.bound)
        self.webhooks.last_day()
        self.bindings.last_day()
        self.controls.create()
        self.features["controls"] = self.controls.recorded
        self.export()
        self.back_up()
        for client in (self.acme, self.other, self.bound):
            runs.read_runs(client)
            runs.read_administration(client)
        self.bindings.read()
        self.controls.read()
        actions.read(self.paying)
        policy.read(self.paying, self.features["policy"])
        schedules.read(self.bound)
        self.webhooks.read()
        # `quorate dev` adds its examples to this organization, so its processes do not stay the same.
        runs.read_runs(self.demo)
        self.finish()

    def finish(self) -> None:
        self.cluster_record = self.demo.admin("GET", "/record")["items"]
        # Only log entries are flushed at once. So the rows of the last of these are lost when the nodes are killed.
        for number in range(6):
            self.late.start("simple", {"item": f"late {number}"})

    def operate(self) -> None:
        acme = self.acme
        if len(self.nodes) > 1:
            for _ in range(2):
                self.demo.admin("POST", "/keys")
            self.demo.admin("DELETE", f"/keys/{self.demo.admin('POST', '/keys')['key'] - 1}")
        runs.checked(acme)
        runs.with_workflow(acme)
        runs.with_request_id_of_run(acme)
        acme.upload(b"No run cites this file.\n")
        repairs.repair(acme)
        runs.with_file(self.brief, "erased")
        self.brief.erase(self.brief.runs[-1])
        self.demo.admin("POST", "/retention/pause", {"reason": "New rules."})
        runs.with_file(self.external, "a file in the upload store")
        for run, act in ((acme.runs[2], "hold"), (acme.runs[3], "hold"), (acme.runs[3], "release")):
            acme.admin("POST", f"/runs/{run}/{act}", {"reason": "A dispute."}, acme.request_id())
        acme.admin("POST", "/runs/remind", {"runs": acme.runs})
        cancel = {"runs": [runs.purchase(acme, "cancelled in bulk")], "reason": "Not needed."}
        acme.admin("POST", "/runs/cancel", cancel, acme.request_id())
        acme.admin("POST", "/processes/simple/publish", {"roles": {}}, acme.request_id())

    def command(self, client: Client, *arguments: str) -> str:
        token = self.work / "token"
        token.write_text(client.tokens["ops"])
        return self.release.run(*arguments, "--server", f"http://{client.node.admin}", "--token-file", str(token))

    def back_up(self) -> None:
        self.command(self.demo, "backup", "now")

    def export(self) -> None:
        for client in (self.acme, self.other, self.bound, self.gated, self.paying, self.external):
            folder = self.out / "audit" / client.org
            folder.mkdir(parents=True)
            (folder / "log.jsonl").write_text(self.command(client, "audit", "log"))
            for run in client.runs:
                (folder / f"{run}.jsonl").write_text(self.command(client, "audit", "export", run))
        (self.out / "audit-keys.pem").write_text(self.command(self.acme, "audit", "key"))
