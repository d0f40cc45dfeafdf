"""Lets the real Claude Code and Codex each do 30 writes through a gateway, with a scripted model and no operator.

    assistants.py BINARY [--wait SECONDS]

Each job is six times: write a file, edit it, insert a row, `git add .`, commit. Two edits are wrong. The approver says
yes to each call, but to one only after five minutes.
"""

import argparse
import json
import os
import re
import subprocess
import threading
from collections.abc import Callable, Generator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from assistant_models import NAMESPACE, Script, ScriptedModel
from gateway import Gateway, approve, prepare, token_of
from isolated import HERE, install_node, isolated_bed
from support.bed import Bed
from support.client import Json
from support.stand_ins import Call
from workday import AGENTS
from workplace import Workplace, start_postgres

COMMITS = 6
WRONG_EDITS = [1, 4]
# The first call of the second commit.
SLOW_CALL = 5
WAIT_TURNS_MAX = 10
WRITES = ["files__write_file", "files__edit_file", "db__execute_sql", "git__git_add", "git__git_commit"]


class Job:
    def __init__(self, bed: Bed, workplace: Workplace, agent: str, wait_s: int) -> None:
        self.bed = bed
        self.workplace = workplace
        self.agent = agent
        self.wait_s = wait_s
        self.token = token_of(bed, agent)
        self.home = bed.folder / f"home-{agent}"
        self.home.mkdir()
        self.runs: list[str] = []
        self.results: list[str] = []
        self.wait_turns: list[int] = []
        self.model = ScriptedModel(self.script())

    def script(self) -> Script:
        repository = str(self.workplace.folder / self.agent)
        for number in range(COMMITS):
            path = f"{repository}/{number}.txt"
            edit = {"oldText": "TIMEOUT=30" if number in WRONG_EDITS else "draft", "newText": "final"}
            arguments: list[Json] = [
                {"path": path, "content": "draft"},
                {"path": path, "edits": [edit]},
                {"sql": f"INSERT INTO {self.agent}_archive VALUES ({number}, 10)"},
                {"repo_path": repository, "files": ["."]},
                {"repo_path": repository, "message": f"Add {number}"},
            ]
            for call in zip(WRITES, arguments, strict=True):
                self.results.append((yield from self.write(call)))

    def write(self, call: Call) -> Generator[Call, str, str]:
        """Does what the answers and the description of `wait_for_call` say."""
        text = yield call
        while "The cluster" in text:
            text = yield call
        assert "Not done yet" in text, f"{call}: {text}"
        run = re.findall(r"\br_\w+", text)[0]
        approver = threading.Timer(self.wait_s if len(self.runs) == SLOW_CALL else 0, approve, [self.bed, run])
        approver.daemon = True
        approver.start()
        self.runs.append(run)
        self.wait_turns.append(0)
        seconds = 600
        while "Not done yet" in text or "timed out" in text:
            if "timed out" in text:
                seconds = 50
            self.wait_turns[-1] += 1
            assert self.wait_turns[-1] <= WAIT_TURNS_MAX, text
            text = yield "wait_for_call", {"id": run, "seconds": seconds}
        return text

    def run(self, command: list[str | Path], variables: dict[str, str]) -> None:
        """The assistant gets no settings or keys of this machine."""
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.home), "TMPDIR": str(self.home), **variables}
        with (self.bed.folder / f"{self.agent}.log").open("a") as log:
            subprocess.run(
                command,
                cwd=self.home,
                env=environment,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                timeout=self.wait_s + 600,
                check=True,
            )

    def check(self) -> Json:
        assert len(self.results) == len(set(self.runs)) == COMMITS * len(WRITES), self.results
        errors = [text for text in self.results if "Could not find exact match" in text]
        assert len(errors) == len(WRONG_EDITS), self.results
        subjects = self.workplace.git(self.agent, "log", "--reverse", "--format=%s").splitlines()[1:]
        assert subjects == [f"Add {number}" for number in range(COMMITS)], subjects
        for number in range(COMMITS):
            content = self.workplace.git(self.agent, "show", f"HEAD~{COMMITS - 1 - number}:{number}.txt")
            assert content == ("draft" if number in WRONG_EDITS else "final"), f"{number}: {content}"
        assert int(self.workplace.query(f"SELECT count(*) FROM {self.agent}_archive")) == COMMITS
        for run in self.runs:
            assert not self.bed.call("get_run", {"runId": run})["workItems"], f"{run} needs a person"
        return {"commits": len(subjects), "turns": self.model.turns, "turns_of_the_wait": self.wait_turns[SLOW_CALL]}


def claude_code(job: Job, modules: Path, url: str) -> None:
    program: list[str | Path] = ["node", modules / "@anthropic-ai/claude-code/cli-wrapper.cjs"]
    variables = job.model.variables_of_claude()
    header = f"Authorization: Bearer {job.token}"
    job.run([*program, "mcp", "add", "--transport", "http", "company", url, "--header", header], variables)
    job.run([*program, "--print", "Do the job.", "--allowedTools", NAMESPACE], variables)


def codex(job: Job, modules: Path, url: str) -> None:
    """Only the writes get its permission. `wait_for_call` must need none."""
    settings = [
        'model = "scripted"',
        'model_provider = "scripted"',
        f'model_providers.scripted = {{ name = "Scripted", base_url = "{job.model.serve()}/v1" }}',
        "[mcp_servers.company]",
        f'url = "{url}"',
        'bearer_token_env_var = "AGENT_TOKEN"',
        "required = true",
        *(f'tools.{tool}.approval_mode = "approve"' for tool in WRITES),
    ]
    (job.home / ".codex").mkdir()
    (job.home / ".codex/config.toml").write_text("\n".join(settings))
    job.run([modules / ".bin/codex", "exec", "--skip-git-repo-check", "Do the job."], {"AGENT_TOKEN": job.token})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--wait", type=int, default=300)
    options = parser.parse_args()
    modules = install_node(HERE / "assistants") / "node_modules"
    with isolated_bed(options.binary) as bed, start_postgres() as postgres:
        workplace = Workplace(bed.folder / "project", postgres)
        servers = workplace.servers()
        (bed.folder / "mcp.json").write_text(json.dumps({"mcpServers": servers}))
        prepare(bed, {})
        gateway = Gateway(bed)
        gateway.start()
        gateway.wait_until_ready()

        def work(agent: str, assistant: Callable[[Job, Path, str], None]) -> Json:
            job = Job(bed, workplace, agent, options.wait)
            assistant(job, modules, f"http://127.0.0.1:{gateway.port}/mcp?tools=none")
            return {"assistant": assistant.__name__, "wait_s": options.wait, **job.check()}

        with ThreadPoolExecutor() as threads:
            for figures in threads.map(work, AGENTS, [claude_code, codex]):
                print(json.dumps(figures), flush=True)
        unsettled = json.loads(bed.operate("runs", "calls", "--json"))["items"]
        assert not unsettled, f"an operator has to answer: {unsettled}"


if __name__ == "__main__":
    main()
