"""Runs the commands of docs/start/agent-approvals.md in a project whose file server has ".", with Claude Code.

gateway_guide.py BINARY
"""

import base64
import json
import os
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from assistant_models import NAMESPACE, Script, ScriptedModel
from isolated import HERE, demand_isolation, install_node
from support.launcher import ROOT, wait_for

TOKEN_DAYS_MIN = 29


class User:
    def __init__(self, binary: Path, home: Path) -> None:
        self.home = home
        self.project = home / "project"
        self.project.mkdir()
        server = install_node(HERE / "servers") / "node_modules/.bin/mcp-server-filesystem"
        servers = {"files": {"command": str(server), "args": ["."]}}
        (self.project / "mcp.json").write_text(json.dumps({"mcpServers": servers}))
        programs = home / "bin"
        programs.mkdir()
        (programs / "quorate").symlink_to(binary)
        claude = install_node(HERE / "assistants") / "node_modules/@anthropic-ai/claude-code/cli-wrapper.cjs"
        (programs / "claude").write_text(f'#!/bin/sh\nexec node "{claude}" "$@"\n')
        (programs / "claude").chmod(0o755)
        self.environment = {"PATH": f"{programs}:{os.environ['PATH']}", "HOME": str(home), "TMPDIR": str(home)}
        self.environment |= ScriptedModel(self.script()).variables_of_claude()

    def run(self, commands: str) -> str:
        return subprocess.check_output(
            ["bash", "-ec", commands],
            cwd=self.project,
            env=self.environment,
            stdin=subprocess.DEVNULL,
            text=True,
            timeout=180,
        )

    def serve(self, commands: str, data: Path) -> str:
        """Returns what it has printed. The server ends with the PID namespace."""
        self.run(f"({commands}) >~/dev.log 2>&1 &")
        log = self.home / "dev.log"
        wait_for("the server", lambda: (data / "dev.json").exists() and "claude mcp add" in log.read_text())
        return log.read_text()

    def script(self) -> Script:
        text = yield "files__directory_tree", {"path": "."}
        assert "mcp.json" in text and "dev.json" not in text and "gateway.key" not in text, text
        text = yield "files__read_text_file", {"path": f"{self.home}/.quorate-dev/dev.json"}
        assert "Access denied" in text, "the agent can read the tokens of its approvers"
        text = yield "files__write_file", {"path": "notes.txt", "content": "Hello"}
        run = re.findall(r"\br_\w+", text)[0]
        show = f"quorate runs show {run} --json --data ~/.quorate-dev"
        [item] = wait_for("the approval", lambda: json.loads(self.run(show))["workItems"])
        assert not (self.project / "notes.txt").exists()
        self.run(f"quorate work decide {item['id']} approved --yes --as fin@example.com --data ~/.quorate-dev")
        yield "wait_for_call", {"id": run, "seconds": 600}

    def token_days(self) -> float:
        servers = json.loads((self.home / ".claude.json").read_text())["projects"][str(self.project)]["mcpServers"]
        claims = servers["company"]["headers"]["Authorization"].split(".")[1]
        return float(json.loads(base64.urlsafe_b64decode(claims + "=="))["exp"] - time.time()) / 86400


def main() -> None:
    demand_isolation()
    guide = (ROOT / "docs/start/agent-approvals.md").read_text()
    [first_terminal] = re.findall(r"```shell\n(.*?)```", guide, re.DOTALL)
    second_terminal = "".join(re.findall(r"```sh\n((?:TOKEN=|claude ).*?)```", guide, re.DOTALL))
    with tempfile.TemporaryDirectory(prefix="quorate-guide-", ignore_cleanup_errors=True) as home:
        user = User(Path(sys.argv[1]), Path(home).resolve())
        printed = user.serve(first_terminal, user.home / ".quorate-dev")
        assert first_terminal.splitlines()[-1] in printed, f"init must advise the guide's command: {printed}"
        assert "--ttl 30d" in printed and "tokens of the approvers" not in printed, printed
        # She removes the servers from her agent's file. The gateway reads its own file again at each new session.
        (user.project / "mcp.json").write_text(json.dumps({"mcpServers": {}}))
        user.run(second_terminal)
        assert user.token_days() > TOKEN_DAYS_MIN
        user.run(f"claude --print 'Write a note.' --allowedTools {NAMESPACE}")
        assert (user.project / "notes.txt").read_text() == "Hello"

        in_project = "quorate dev --gateway mcp.quorate.json --process a --listen 127.0.0.1:0"
        printed = user.serve(in_project, user.project / ".quorate-dev")
        assert "tokens of the approvers" in printed, f"a data folder in the project needs a warning: {printed}"
    print("ok: by the guide, a write waits, is approved and executed, and the tool server reads no secret")


if __name__ == "__main__":
    main()
