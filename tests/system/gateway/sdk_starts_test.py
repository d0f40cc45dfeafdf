"""Starts the same entries of mcp.json through Quorate and both official SDKs, and compares what the programs get.

sdk_starts_test.py BINARY
"""

import json
import os
import shlex
import subprocess
import sys
import tempfile
from pathlib import Path

from install import find_node, install_node, install_python
from support.launcher import ROOT

CLIENTS = ROOT / "tests/system/clients"
PYTHON_CLIENT = """
import asyncio, json, pathlib
from mcp import Client, StdioServerParameters

async def main():
    entry = json.loads(pathlib.Path("mcp.json").read_text())["mcpServers"]["shop"]
    async with Client(StdioServerParameters(**entry)) as client:
        await client.list_tools()

asyncio.run(main())
"""
PARTS = ["program", "arguments", "folder", "environment"]


def server_script(records, program):
    """Records how the system has started it, and then serves MCP."""
    server = shlex.join([sys.executable, "-B", str(ROOT / "examples/shop/server.py")])
    return f"""PATH={os.defpath}
echo {program} >{records}/program
cat /proc/$$/cmdline >{records}/arguments
readlink /proc/$$/cwd >{records}/folder
sort -z /proc/$$/environ >{records}/environment
exec {server}
"""


def entries(root, records):
    """Each entry with the program that it must start, or None."""
    shop = str(root / "shop")
    return [
        ({"command": "serve"}, "on-path/serve"),
        ({"command": "serve", "cwd": shop}, "on-path/serve"),
        ({"command": ".venv/bin/serve"}, "gateway/.venv/bin/serve"),
        ({"command": ".venv/bin/serve", "cwd": shop}, "shop/.venv/bin/serve"),
        ({"command": "./serve", "cwd": "../shop/.venv/bin"}, "shop/.venv/bin/serve"),
        ({"command": "my tools/serve", "cwd": shop}, "shop/my tools/serve"),
        ({"command": "serve", "env": {"PATH": f"{shop}/.venv/bin"}}, "shop/.venv/bin/serve"),
        ({"command": "serve", "cwd": shop, "env": {"PATH": "absent:.venv/bin"}}, "shop/.venv/bin/serve"),
        (
            {
                "command": f"{shop}/.venv/bin/serve",
                "args": ["", "two words", "--", "--help", "$HOME", "*", "é\n"],
                "env": {"HOME": "/elsewhere", "EMPTY": "", "TEXT": "a=b $c\né", "FUNCTION": "() { :; }"},
            },
            "shop/.venv/bin/serve",
        ),
        ({"command": "sh", "args": ["-c", server_script(records, "shell")]}, "shell"),
        ({"command": "./only-here", "cwd": shop}, None),
        ({"command": "serve", "env": {"PATH": "/absent"}}, None),
        ({"command": "serve", "cwd": "absent"}, None),
    ]


def write_programs(root, records):
    places = ["on-path", "gateway/.venv/bin", "shop/.venv/bin", "shop/my tools"]
    for name in [*(f"{place}/serve" for place in places), "gateway/only-here"]:
        file = root / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("#!/bin/sh\n" + server_script(records, shlex.quote(name)))
        file.chmod(0o755)


def start(client, root, records):
    """Returns what the server has recorded, which is nothing if it has not started."""
    for file in [*records.iterdir(), *root.glob("gateway/mcp.lock.json")]:
        file.unlink()
    environment = {"PATH": f"{root}/on-path:{os.defpath}", "HOME": str(root), "USER": "kim", "TERM": "() { :; }"}
    environment |= {"LANG": "C.UTF-8", "OTHER_KEY": "of another server"}
    ended = subprocess.run(client, cwd=root / "gateway", env=environment, capture_output=True, timeout=120, check=False)
    recorded = {file.name: file.read_text() for file in records.iterdir()}
    assert (ended.returncode == 0) == bool(recorded), ended.stderr.decode()
    return recorded


def main():
    packages = install_node(CLIENTS / "typescript", "start_test.mjs")
    clients = {
        "Quorate": [sys.argv[1], "gateway", "accept", "--mcp-config=mcp.json"],
        "Python": [install_python(CLIENTS / "python/requirements-2.txt"), "-c", PYTHON_CLIENT],
        "TypeScript": [find_node(packages), packages / "start_test.mjs"],
    }
    passed = failed = 0
    with tempfile.TemporaryDirectory(prefix="quorate-sdk-starts-") as folder:
        root = Path(folder).resolve()
        records = root / "records"
        records.mkdir()
        write_programs(root, records)
        for entry, program in entries(root, records):
            (root / "gateway/mcp.json").write_text(json.dumps({"mcpServers": {"shop": entry}}))
            starts = {name: start(client, root, records) for name, client in clients.items()}
            assert starts["Python"].get("program") == (program and f"{program}\n"), (entry, starts)
            values = {part: {name: recorded.get(part) for name, recorded in starts.items()} for part in PARTS}
            differences = {part: by_client for part, by_client in values.items() if len(set(by_client.values())) > 1}
            if differences:
                failed += 1
                print(f"FAIL {entry}: {differences}")
            else:
                passed += 1
    print(f"sdk-starts: {passed} passed, {failed} failed")
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
