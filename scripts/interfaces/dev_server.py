"""Describes what a running `quorate dev` shows: OpenAPI, MCP tools, metrics, and the output of `--json`."""

import json
import re
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import definitions
from command_line import TIMEOUT_S, run

PROCESS = """---
name: p
description: d
steps: [{ id: a, approve: all well, person: lead }, { id: z, finish: ok }]
---
"""
# Their values depend on the moment, and can be null. OpenAPI has their types.
WITHOUT_TYPES = ("cluster status", "cluster plan")


def describe(binary: Path, source: Path) -> dict[str, set[str]]:
    with tempfile.TemporaryDirectory() as name, serve(binary, Path(name)) as dev:
        mcp, token = dev["mcp"][0], dev["tokens"]["ops@example.com"]
        tools = json.loads(http(mcp, token, {"method": "tools/list"}))["result"]["tools"]
        # Some metrics have labels only after a call or a refusal.
        http(mcp, token, {"method": "tools/call", "params": {"name": "describe", "arguments": {}}})
        with suppress(urllib.error.HTTPError):
            http(mcp, "invalid", {"method": "tools/list"})
        scrapes = "".join(http(f"{admin}/metrics", token) for admin in dev["admin"])
        plain_http = definitions.openapi(json.loads(http(f"{mcp.removesuffix('/mcp')}/api/v1/openapi.json", token)))
        return {
            "http": plain_http,
            "mcp": definitions.mcp_tools(tools, source),
            "openapi": definitions.openapi(json.loads(http(f"{dev['admin'][0]}/admin/v1/openapi.json", token))),
            "metrics": {*scraped_metrics(scrapes), *documented_metrics(source)},
            "json": json_output(binary, Path(name), token),
        }


@contextmanager
def serve(binary: Path, folder: Path) -> Iterator[Any]:
    """Runs three nodes, and yields their dev.json."""
    command = [str(binary), "dev", "--data", str(folder), "--listen", "127.0.0.1:0", "--nodes", "3", "--shards", "1"]
    log, dev, end = folder / "log", folder / "dev.json", time.monotonic() + TIMEOUT_S
    with log.open("w") as output, subprocess.Popen(command, env={}, stdout=output, stderr=output) as server:
        try:
            while not dev.exists():
                if server.poll() is not None or time.monotonic() > end:
                    sys.exit(f"quorate dev has not started:\n{log.read_text()}")
                time.sleep(0.05)
            yield json.loads(dev.read_text())
        finally:
            server.kill()


def http(url: str, token: str, call: Any = None) -> str:
    headers = {
        "authorization": f"Bearer {token}",
        "accept": "application/json, text/event-stream",
        "content-type": "application/json",
    }
    body = json.dumps({"jsonrpc": "2.0", "id": 1, **call}).encode() if call else None
    without_proxy = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with without_proxy.open(urllib.request.Request(url, body, headers), timeout=TIMEOUT_S) as response:
        return str(response.read(), "utf-8")


def scraped_metrics(text: str) -> Iterator[str]:
    name = kind = ""
    for line in text.splitlines():
        if line.startswith("# TYPE "):
            name, kind = line.split()[2:]
            name += "_total" if kind == "counter" else ""
            yield from [name, f"{name}: {kind}"]
        for label, value in re.findall(r'[{,](\w+)="([^"]*)"', line):
            yield f"{name}{{{label}}}"
            # These labels always have all their values. Only Linux reports open files.
            if kind == "gauge" and label in ("limit", "reason") and value != "open_files":
                yield f"{name}{{{label}={value}}}"


def documented_metrics(source: Path) -> Iterator[str]:
    """`quorate dev` has no backup, TLS or traces. node/tests/cluster/metrics.rs checks this page with them."""
    text = (source / "docs/operators/metrics.md").read_text()
    for name, kind, labels in re.findall(r"^\| `((?:quorate|process)_\w+)` \| (\w+) \|([^|]*)", text, re.MULTILINE):
        yield from [name, f"{name}: {kind}", *(f"{name}{{{label}}}" for label in re.findall(r"\w+", labels))]


def json_lines(name: str, value: Any, with_types: bool = True) -> Iterator[str]:
    if isinstance(value, dict):
        for key, child in value.items():
            yield f"{name}.{key}"
            yield from json_lines(f"{name}.{key}", child, with_types)
    elif isinstance(value, list):
        for child in value:
            yield from json_lines(f"{name}[]", child, with_types)
    elif with_types and value is not None:
        yield f"{name}: {type(value).__name__}"


def json_output(binary: Path, folder: Path, token: str) -> set[str]:
    """A command that the binary lacks prints nothing, and so has no lines."""
    lines: set[str] = set()
    for written in (folder / "dev.json", folder / "conformance.json"):
        if written.exists():
            lines.update(json_lines(f"{written.name} ", json.loads(written.read_text())))

    def call(command: str, *arguments: str) -> Any:
        server = [] if command == "auth explain" else ["--data", str(folder)]
        output = json.loads(run(binary, *command.split(), *arguments, *server, "--json").stdout or "null")
        lines.update(json_lines(f"{command} ", output, command not in WITHOUT_TYPES))
        return output

    file, settings = folder / "p.md", folder / "auth.yaml"
    file.write_text(PROCESS)
    settings.write_text(run(binary, "token", "--data", str(folder), "--auth").stdout)
    call("auth explain", token, "--config", str(settings))
    call("process check", str(file))
    call("process import", str(file))
    call("process list --drafts")
    call("process show --draft", "p")
    call("process publish", "p", "--role", "lead=g_ops")
    call("process bind", "p", "--version", "1", "--role", "lead=g_ops")
    for command in ("show", "retire", "restore"):
        call(f"process {command}", "p")
    call("process show unknown")
    if started := call("runs start", "p"):
        first, second = started["run"]["id"], call("runs start", "p")["run"]["id"]
        call("runs list", "--process", "p")
        call("work list", "--process", "p")
        if (shown := call("runs show", first)) and call("work decide --yes", shown["workItems"][0]["id"], "approved"):
            call("runs watch", first)
        for command in ("hold", "release", "cancel --yes"):
            call(f"runs {command}", second, "--reason", "a test")
    for command in ("process list", "limits", "audit key", "keys list", "keys rotate", "keys withdraw 1"):
        call(command)
    for command in ("status", "plan", "join-token", "add-shards 1", "drain 3 --wait 0", "resume 3", "remove 3"):
        call(f"cluster {command}")
    return lines
