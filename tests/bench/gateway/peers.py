"""Starts other gateways in front of the ledger: FastMCP's proxy, and ContextForge with PostgreSQL and Redis."""

import json
import os
import secrets
import shutil
import socket
import subprocess
import urllib.parse
from dataclasses import replace
from pathlib import Path
from typing import Any

from install import CACHE, install_python
from support.client import Json, request
from support.launcher import ROOT, free_port, wait_for
from support.ledger import Endpoint, LedgerBed

# From the "Gateway Tuning Guide" in the manual of ContextForge.
TUNING = {
    # Section 9, "Critical Settings" and "Auth Cache TTL Guidance"
    "MCP_SESSION_POOL_ENABLED": "true",
    "JSON_RESPONSE_ENABLED": "true",
    "USE_STATEFUL_SESSIONS": "false",
    "DB_POOL_CLASS": "queue",
    "CACHE_TYPE": "redis",
    "AUTH_CACHE_ENABLED": "true",
    "AUTH_CACHE_USER_TTL": "300",
    "AUTH_CACHE_TEAM_TTL": "300",
    "AUTH_CACHE_ROLE_TTL": "300",
    "AUTH_CACHE_REVOCATION_TTL": "120",
    "AUTH_CACHE_BATCH_QUERIES": "true",
    # Section 8.6
    "DB_POOL_SIZE": "20",
    "LOG_LEVEL": "ERROR",
    # Section 10, "MCP-only deployment"
    "MCPGATEWAY_UI_ENABLED": "false",
    "MCPGATEWAY_ADMIN_API_ENABLED": "false",
    "MCPGATEWAY_A2A_ENABLED": "false",
    "MCPGATEWAY_CATALOG_ENABLED": "false",
    "LLMCHAT_ENABLED": "false",
    "PLUGINS_ENABLED": "false",
    "OBSERVABILITY_ENABLED": "false",
    "ENABLE_METRICS": "false",
    "AUDIT_TRAIL_ENABLED": "false",
    "SECURITY_LOGGING_ENABLED": "false",
    "STRUCTURED_LOGGING_DATABASE_ENABLED": "false",
    "CORRELATION_ID_ENABLED": "false",
    "DB_METRICS_RECORDING_ENABLED": "false",
    "MCPGATEWAY_PERFORMANCE_NET_CONNECTIONS_ENABLED": "false",
    "COMPRESSION_ENABLED": "false",
    "DISABLE_ACCESS_LOG": "true",
    "REGISTRY_CACHE_ENABLED": "true",
    # As in its docker-compose.yml. The defaults allow 100 calls a minute, and no tool server on this machine.
    "RATE_LIMITING_ENABLED": "false",
    "TOOL_RATE_LIMIT": "60000",
    "SSRF_ALLOW_LOCALHOST": "true",
}
SECRETS = [
    "JWT_SECRET_KEY",
    "AUTH_ENCRYPTION_SECRET",
    "BASIC_AUTH_PASSWORD",
    "PLATFORM_ADMIN_PASSWORD",
    "DEFAULT_USER_PASSWORD",
]


def start_fastmcp(bed: LedgerBed) -> Endpoint:
    """It has no credential of its own, and passes on that of its client."""
    bank = ROOT / "worker/tests/bank"
    (bed.folder / "bank-url").write_text(bed.ledger.url)
    command = [install_python(bank / "requirements.txt"), bank / "proxy.py", bed.folder]
    process = bed.spawn("fastmcp", command, {"FASTMCP_CHECK_FOR_UPDATES": "off"})
    url = wait_for("FastMCP", (bed.folder / "proxy-url").read_text)
    return Endpoint(urllib.parse.urlsplit(url).port or 0, process)


def wait_for_port(name: str, port: int) -> None:
    wait_for(name, lambda: socket.create_connection(("127.0.0.1", port))).close()


def start_redis(bed: LedgerBed) -> str:
    prefix = CACHE / "redis"
    program = shutil.which("redis-server") or prefix / "bin/redis-server"
    if not os.path.exists(program):
        if not shutil.which("micromamba"):
            raise SystemExit("install redis-server, or micromamba to get it from conda-forge")
        create = ["micromamba", "create", "--yes", "--quiet", "--prefix", str(prefix), "--channel", "conda-forge"]
        subprocess.run([*create, "redis-server=8"], check=True, timeout=600)
    port = free_port()
    bed.spawn("redis", [program, "--bind", "127.0.0.1", "--port", str(port), "--save", ""])
    wait_for_port("Redis", port)
    return f"redis://127.0.0.1:{port}/0"


def start_postgres(bed: LedgerBed) -> str:
    # Debian keeps these programs out of PATH.
    initdb = shutil.which("initdb") or max(Path("/usr/lib/postgresql").glob("*/bin/initdb"), default=None)
    if not initdb:
        raise SystemExit("install PostgreSQL, and put its initdb on your PATH")
    programs = Path(initdb).resolve().parent
    data = bed.folder / "postgres"
    data.mkdir()
    # PostgreSQL does not run as root.
    user = "nobody" if os.geteuid() == 0 else None
    if user:
        bed.folder.chmod(0o711)
        shutil.chown(data, user)
    options = ["--auth=trust", "--username=postgres", "--encoding=UTF8", "--no-sync"]
    created = bed.spawn("postgres", [programs / "initdb", *options, data], user=user)
    assert created.wait(120) == 0, "initdb has failed"
    port = free_port()
    bed.spawn("postgres", [programs / "postgres", "-D", data, "-h", "127.0.0.1", "-p", str(port), "-k", ""], user=user)
    wait_for_port("PostgreSQL", port)
    return f"postgresql+psycopg://postgres@127.0.0.1:{port}/postgres"


class ContextForge:
    """Has a virtual server with the ledger's tools, at two instances that share their database."""

    def __init__(self, bed: LedgerBed) -> None:
        self.bed = bed
        self.python = install_python(Path(__file__).with_name("requirements-contextforge.txt"))
        self.settings = TUNING | {name: f"Aa1!{secrets.token_urlsafe(48)}" for name in SECRETS}
        self.settings |= {"DATABASE_URL": start_postgres(bed), "REDIS_URL": start_redis(bed), "TMPDIR": str(bed.folder)}
        self.run_module("bootstrap_db")
        self.token = self.run_module("utils.create_jwt_token", "--username=admin@example.com", "--admin", "--exp=600")

        # The guide matches the workers to the cores.
        advised = self.spawn(len(os.sched_getaffinity(0)), {})
        # Only with sessions does it keep its connection to a tool server. A session belongs to one worker.
        with_sessions = self.spawn(1, {"USE_STATEFUL_SESSIONS": "true"})
        bed.wait_until_listening(advised)
        bed.wait_until_listening(with_sessions)
        path = self.register(advised)
        self.advised = replace(advised, path=path)
        self.with_sessions = replace(with_sessions, path=path)

    def run_module(self, module: str, *arguments: str) -> str:
        command = [self.python, "-m", f"mcpgateway.{module}", *arguments]
        result = subprocess.run(
            command, cwd=self.bed.folder, env=self.settings, capture_output=True, text=True, timeout=300, check=False
        )
        assert result.returncode == 0, f"{module}: {result.stdout}{result.stderr}"
        return result.stdout.strip()

    def spawn(self, workers: int, changes: dict[str, str]) -> Endpoint:
        port = free_port()
        command = [self.python, "-m", "gunicorn", "--worker-class=uvicorn.workers.UvicornWorker", "--timeout=600"]
        command += [f"--workers={workers}", "--keep-alive=600", f"--bind=127.0.0.1:{port}", "mcpgateway.main:app"]
        settings = self.settings | {"PORT": str(port), "MCPGATEWAY_SKIP_MIGRATIONS": "true"} | changes
        return Endpoint(port, self.bed.spawn("contextforge", command, settings))

    def register(self, endpoint: Endpoint) -> str:
        """Returns the path of the virtual server."""

        def api(path: str, body: Json | None = None) -> Any:
            status, text = request(endpoint.port, path, body, self.token)
            assert status in (200, 201), f"{path}: {status} {text}"
            return json.loads(text)

        credential = {"auth_type": "bearer", "auth_token": self.bed.ledger_key}
        api("/gateways", {"name": "ledger", "url": self.bed.ledger.url, "transport": "STREAMABLEHTTP", **credential})
        tools = [tool["id"] for tool in wait_for("the tools of ContextForge", lambda: api("/tools"))]
        server = api("/servers", {"server": {"name": "shop", "associated_tools": tools}})
        return f"/servers/{server['id']}/mcp"
