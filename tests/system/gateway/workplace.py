"""Files, git repositories and a PostgreSQL database, with the real MCP servers for them."""

import json
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from gateway import parse_exactly
from install import install_node, install_python
from support.client import Json
from support.launcher import free_port, wait_for
from workday import AGENTS, FILES

SERVERS = Path(__file__).with_name("servers")
# The same commits get the same hashes.
GIT_ENVIRONMENT = {"GIT_CONFIG_GLOBAL": os.devnull} | {
    f"GIT_{role}_{name}": value
    for role in ["AUTHOR", "COMMITTER"]
    for name, value in [("NAME", "Ada"), ("EMAIL", "ada@example.com"), ("DATE", "1700000000 +0000")]
}


def output_of(*command: str | Path) -> str:
    environment = {"PATH": os.environ["PATH"], **GIT_ENVIRONMENT}
    result = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False)
    if result.returncode != 0:
        raise OSError(result.stderr)
    return result.stdout


@dataclass
class Postgres:
    programs: Path
    port: int

    def url(self, database: str) -> str:
        return f"postgres://postgres:postgres@127.0.0.1:{self.port}/{database}?sslmode=disable"

    def query(self, database: str, statement: str) -> str:
        return output_of(self.programs / "psql", "-XAt", "-c", statement, self.url(database))


@contextmanager
def start_postgres() -> Iterator[Postgres]:
    # Debian keeps these programs out of PATH.
    initdb = max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None) or shutil.which("initdb")
    if not initdb:
        raise SystemExit("install PostgreSQL, and put its initdb on your PATH")
    postgres = Postgres(Path(initdb).resolve().parent, free_port())
    # PostgreSQL does not run as root.
    user = "nobody" if os.geteuid() == 0 else None
    with tempfile.TemporaryDirectory(prefix="quorate-postgres-") as data:
        if user:
            shutil.chown(data, user)
        options = ["--auth=trust", "--username=postgres", "--encoding=UTF8", "--no-sync"]
        subprocess.check_output([initdb, *options, data], user=user, cwd=data, timeout=120)
        command = [str(postgres.programs / "postgres"), "-D", data, "-F", "-k", ""]
        command += ["-h", "127.0.0.1", "-p", str(postgres.port)]
        with subprocess.Popen(command, user=user, cwd=data, stderr=subprocess.DEVNULL) as server:
            try:
                wait_for("PostgreSQL", lambda: postgres.query("postgres", "SELECT 1"))
                yield postgres
            finally:
                server.send_signal(signal.SIGINT)


class Workplace:
    """Its database has the name of its folder."""

    def __init__(self, folder: Path, postgres: Postgres, mongodb: Json | None = None) -> None:
        self.folder = folder
        self.mongodb = mongodb
        self.postgres = postgres
        postgres.query("postgres", f"CREATE DATABASE {folder.name}")
        for agent in AGENTS:
            output_of("git", "init", "--initial-branch=main", folder / agent)
            for name in FILES:
                (folder / agent / name).write_text("DEBUG=\n")
            self.git(agent, "add", ".")
            self.git(agent, "commit", "--message=Start")
            self.query(
                f"CREATE TABLE {agent}_orders (id int PRIMARY KEY, amount numeric);"
                f"CREATE TABLE {agent}_archive (id int, amount numeric);"
                f"INSERT INTO {agent}_orders VALUES (0, 48)"
            )

    def git(self, agent: str, *arguments: str) -> str:
        return output_of("git", "-C", self.folder / agent, *arguments)

    def query(self, statement: str) -> str:
        return self.postgres.query(self.folder.name, statement)

    def servers(self) -> dict[str, Json]:
        """The entries of an mcp.json."""
        modules = install_node(SERVERS) / "node_modules"
        python = install_python(SERVERS / "requirements.txt")
        files = [f"{modules}/@modelcontextprotocol/server-filesystem/dist/index.js", str(self.folder)]
        database = [f"{modules}/@bytebase/dbhub/dist/index.js", "--transport=stdio"]
        return {
            "files": {"command": "node", "args": files, "env": {}},
            "git": {"command": str(python), "args": ["-m", "mcp_server_git"], "env": GIT_ENVIRONMENT},
            "db": {"command": "node", "args": database, "env": {"DSN": self.postgres.url(self.folder.name)}},
            **({"mongo": self.mongodb} if self.mongodb else {}),
        }

    def state(self) -> dict[str, str]:
        """Read without any MCP server."""
        state: dict[str, str] = {}
        for agent in AGENTS:
            state |= {f"{agent}/{name}": (self.folder / agent / name).read_text() for name in FILES}
            state[f"{agent}'s commits"] = self.git(agent, "log", "--format=%H")
            state[f"{agent}'s index"] = self.git(agent, "ls-files", "--stage")
            for table in [f"{agent}_orders", f"{agent}_archive"]:
                state[table] = self.query(f"SELECT * FROM {table} ORDER BY id, amount")
        return state


class StdioClient:
    """Starts the server of an entry, and calls it directly."""

    def __init__(self, entry: Json, log: Path) -> None:
        with log.open("a") as errors:
            self.process = subprocess.Popen(
                [entry["command"], *entry["args"]],
                cwd=log.parent,
                env={"PATH": os.environ["PATH"], **entry["env"]},
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=errors,
                text=True,
            )
        self.last_id = 0
        client = {"name": "proof", "version": "1"}
        self.request("initialize", {"protocolVersion": "2025-11-25", "capabilities": {}, "clientInfo": client})
        self.send({"method": "notifications/initialized"})

    def send(self, message: Json) -> None:
        print(json.dumps({"jsonrpc": "2.0", **message}), file=self.process.stdin, flush=True)

    def request(self, method: str, params: Json) -> Json:
        self.last_id += 1
        self.send({"id": self.last_id, "method": method, "params": params})
        for message in map(parse_exactly, self.process.stdout or []):
            if message.get("id") == self.last_id:
                return dict(message["result"])
        raise OSError(f"{self.process.args!r} has exited")

    def close(self) -> None:
        self.process.kill()
        self.process.wait()
