"""A small cluster whose shards have purged their logs."""

import runs
from nodes import wait_until
from sample import Sample

SCRUBBED = "scrubbed deleted data from the data folder"


class PurgedLog(Sample):
    """Node 3 installs snapshots, and is killed again. Then the others purge entries that it lacks."""

    def write_data(self) -> None:
        self.settings["watch"]["scrub_every_s"] = 1
        self.restart(1)
        runs.publish(self.demo)
        for client in (self.brief, self.late):
            client.publish("simple")
        self.kill_last_node()
        runs.escalated(self.demo, "escalated")
        for steps_done in (1, 2, 4, 5):
            runs.purchase(self.demo, "in an inbox", steps_done)
        self.purge()
        self.nodes[2].serve(self.settings)
        wait_until("node 3", lambda: self.nodes[2].is_ready() and self.has_caught_up())
        self.kill_last_node()
        runs.with_timers(self.demo, 1)
        self.purge()
        runs.read_runs(self.demo)
        self.finish()

    def has_caught_up(self) -> bool:
        groups = self.demo.admin("GET", "/cluster")["groups"]
        return all([replica["behind"] for replica in group["replicas"]] == [0, 0, 0] for group in groups)

    def kill_last_node(self) -> None:
        self.nodes[2].kill()
        wait_until("new leaders", lambda: {g["leader"] for g in self.demo.admin("GET", "/cluster")["groups"]} <= {1, 2})

    def purge(self) -> None:
        """After a deletion, a node purges the logs of all its shards, so that they no longer have the deleted data."""
        before = {node: node.count_in_log(SCRUBBED) for node in self.nodes[:2]}
        run = self.brief.start("simple", {"item": "erased"})
        self.brief.complete(run, "work")
        self.brief.erase(run)
        wait_until("the purge", lambda: all(node.count_in_log(SCRUBBED) > count for node, count in before.items()))
