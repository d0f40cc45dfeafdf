"""A real MongoDB behind its official MCP server. The order of keys decides how it sorts."""

import shutil
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from install import CACHE, install_node
from support.client import Json
from support.launcher import free_port, wait_for


def find_mongod() -> str | Path:
    prefix = CACHE / "mongodb"
    program = shutil.which("mongod") or prefix / "bin/mongod"
    if not Path(program).exists():
        if not shutil.which("micromamba"):
            raise SystemExit("install MongoDB, or micromamba to get it from conda-forge")
        create = ["micromamba", "create", "--yes", "--quiet", "--prefix", str(prefix), "--channel", "conda-forge"]
        subprocess.run([*create, "mongodb=8.0"], check=True, timeout=600)
    return program


@contextmanager
def start_mongodb() -> Iterator[Json]:
    """Yields its entry of an mcp.json."""
    program = install_node(Path(__file__).with_name("mongodb")) / "node_modules/.bin/mongodb-mcp-server"
    port = free_port()
    with tempfile.TemporaryDirectory(prefix="quorate-mongodb-") as data:
        options = [f"--dbpath={data}", "--bind_ip=127.0.0.1", f"--port={port}", "--nounixsocket"]
        with subprocess.Popen([find_mongod(), *options], stdout=subprocess.DEVNULL) as server:
            try:
                wait_for("MongoDB", lambda: socket.create_connection(("127.0.0.1", port))).close()
                settings = {
                    "HOME": data,
                    "MDB_MCP_CONNECTION_STRING": f"mongodb://127.0.0.1:{port}",
                    # These would reach other machines.
                    "MDB_MCP_TELEMETRY": "disabled",
                    "MDB_MCP_DISABLED_TOOLS": "atlas,atlas-local,assistant",
                }
                yield {"command": "node", "args": [str(program)], "env": settings}
            finally:
                server.terminate()
