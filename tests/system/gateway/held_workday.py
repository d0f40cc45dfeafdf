"""Plays a plan through two gateways, with an approver who always says yes, and without an operator."""

import json
import random
from collections import Counter

import pages
from gateway import HOLD, Agent, Answer, Gateway, approve, prepare, token_of
from support.bed import Bed
from support.client import Json
from support.launcher import wait_for
from workday import AGENTS, Call
from workplace import Workplace

# After these answers, an agent sends the same request again.
TRY_AGAIN = ["The cluster", "You have a new session"]


class HeldWorkday:
    """With sessions, each agent stays at one gateway during a round. Otherwise, each request goes to either."""

    def __init__(self, bed: Bed, workplace: Workplace, seed: int, *, has_sessions: bool) -> None:
        self.bed = bed
        self.workplace = workplace
        self.has_sessions = has_sessions
        self.chance = random.Random(seed)
        self.counts = Counter[str]()
        self.seed = seed
        self.round = 0
        self.moved: str | None = None
        self.runs: set[str] = set()
        self.last_writes: dict[str, Call] = {}
        self.servers: dict[str, Json] = {
            name: entry | {"stateless": not has_sessions} for name, entry in workplace.servers().items()
        }
        self.write_config()
        prepare(bed, {}, escalations="g_finance")
        self.tokens = {agent: token_of(bed, agent) for agent in AGENTS}
        self.approver = bed.browser("fin@example.com", "g_finance")
        self.gateways = [Gateway(bed), Gateway(bed)]
        for gateway in self.gateways:
            gateway.start()
            gateway.wait_until_ready()

    def write_config(self) -> None:
        """With new credentials."""
        for entry in self.servers.values():
            entry["env"] = entry["env"] | {"API_TOKEN": f"token-of-round-{self.round}"}
        (self.bed.folder / "mcp.json").write_text(json.dumps({"mcpServers": self.servers}))

    def change_config(self, moved: str) -> None:
        """Only the calls of one server get another destination, which has the same data."""
        self.servers[moved]["env"] = self.servers[moved]["env"] | {"REGION": f"region-{self.round}"}
        self.write_config()
        self.moved = moved
        for gateway in self.gateways:
            self.restart_gateway(gateway, is_killed=True)

    def send(self, agent: str, tool: str, arguments: Json) -> Answer:
        replica = (AGENTS.index(agent) + self.round // 2) % 2 if self.has_sessions else self.chance.randrange(2)

        def attempt() -> Answer:
            answer = Agent(self.tokens[agent], self.gateways[replica]).call(tool, arguments)
            if answer.is_error and not answer.held and any(words in answer.text for words in TRY_AGAIN):
                self.counts["requests sent again"] += 1
                raise OSError(answer.text)
            return answer

        return wait_for(tool, attempt)

    def call(self, call: Call, **extra: str) -> Answer:
        return self.send(call.agent, f"{call.server}__{call.tool}", call.arguments_in(self.workplace.folder) | extra)

    def hold(self, call: Call) -> str:
        """Returns the id of its new run."""
        extra = {}
        answer = self.call(call)
        assert answer.held, answer
        if answer.held["id"] in self.runs:
            # Only the very last call may pass for a retry without an error.
            assert call == self.last_writes[call.agent] or "No new call is pending" in answer.text, f"dropped: {call}"
            extra = {"quorate_again": answer.held["id"]}
            answer = self.call(call, **extra)
            self.counts["calls with quorate_again"] += 1
        if self.chance.randrange(3) == 0:
            assert self.call(call, **extra).held["id"] == answer.held["id"], f"a retry is a new call: {call}"
            self.counts["retries"] += 1
        self.last_writes[call.agent] = call
        self.runs.add(answer.held["id"])
        return answer.held["id"]

    def work_items(self, run: str) -> list[Json]:
        return list(self.bed.call("get_run", {"runId": run})["workItems"])

    def approve_singly(self, runs: list[str]) -> None:
        for run in self.chance.sample(runs, len(runs)):
            approve(self.bed, run)
        self.counts["approved singly"] += len(runs)

    def approve_together(self, runs: list[str]) -> None:
        """The page leaves out the calls that need a closer look."""
        path = f"/approvals?process={HOLD}&step=approve"
        form = pages.read_form(self.approver, path, "together")
        assert form
        rows = [row for row in form.find("tr") if row.fields("checkbox")]
        picked = [next(row.find("a")).attributes["href"].split("/")[2] for row in rows]
        self.approver.send(path, form.fields() + [pick for row in rows for pick in row.fields("checkbox")])
        self.counts["approved together"] += len(picked)
        self.approve_singly([run for run in runs if run not in picked])

    def result_of(self, call: Call, run: str) -> Answer:
        def ended() -> Answer:
            answer = self.send(call.agent, "wait_for_call", {"id": run, "seconds": 0})
            is_moved = "another destination" in answer.text
            if is_moved or "may depend on one that has not succeeded" in answer.text:
                assert not is_moved or call.server == self.moved, answer.text
                form = pages.read_item(self.approver, run, self.work_items(run)[0]["id"])
                assert form, "the approver cannot decide about her call"
                pages.decide(self.approver, form, "returned")
                self.counts["confirmed at another destination" if is_moved else "confirmed after an error"] += 1
            if answer.is_open:
                raise OSError(answer.text)
            return answer

        return wait_for(f"the end of {call}", ended)

    def restart_gateway(self, gateway: Gateway, *, is_killed: bool) -> None:
        if is_killed:
            gateway.process.kill()
            gateway.process.wait()
        else:
            gateway.stop()
        gateway.start()
        gateway.wait_until_ready()
        self.counts["restarts"] += 1

    def write(self, calls: list[Call]) -> list[Answer]:
        """A kill during a call leaves it unknown, and a restart ends the calls of a session. So neither occurs."""
        self.chance.seed(f"{self.seed} {self.round}")
        phase = self.round % 3
        gateway = self.gateways[self.round % 2]
        self.moved = None
        if self.has_sessions and phase == 1:
            self.restart_gateway(gateway, is_killed=True)
        before = self.workplace.state()
        runs = [self.hold(call) for call in calls]
        wait_for("the approvals", lambda: all(map(self.work_items, runs)))
        assert self.workplace.state() == before, "a call was made before its approval"
        if phase == 0:
            self.bed.node.kill()
            self.bed.node.start()
            self.bed.cluster.wait_until_ready()
        if not self.has_sessions and phase == 1:
            self.change_config(moved=self.chance.choice(calls).server)
        (self.approve_together if self.round % 2 else self.approve_singly)(runs)
        if not self.has_sessions and phase == 2:
            self.restart_gateway(gateway, is_killed=False)
        self.round += 1
        return [self.result_of(call, run) for call, run in zip(calls, runs, strict=True)]
