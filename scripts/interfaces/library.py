"""Runs the Rust tools on the library `agentprocess`.

Each line of its interface is Rust code that uses one public item. The compiler decides whether the line still holds, so
aliases count. Only `freeze` needs the unstable JSON output of rustdoc.
"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

TIMEOUT_S = 1800


def compiler_options(root: Path) -> list[str]:
    """Lets code use the library and its dependencies as the tests have built them, so that nothing is built twice."""
    command = ["cargo", "test", "--no-run", "--workspace", "--locked", "--quiet", "--test", "documents"]
    command.append("--message-format=json-render-diagnostics")
    output = subprocess.check_output(command, cwd=root, timeout=TIMEOUT_S)
    built = [
        (message["target"]["name"], Path(file))
        for message in map(json.loads, output.splitlines())
        for file in message.get("filenames", [])
    ]
    crates = {name: file for name, file in built if file.suffix == ".rlib"}
    # Each package has a folder of its own, also one with macros.
    folders = {file.parent for _, file in built}
    return [
        "--edition=2024",
        "--crate-type=lib",
        "--cap-lints=allow",
        *(f"-Ldependency={folder}" for folder in folders),
        *(f"--extern={name}={file}" for name, file in crates.items()),
    ]


def documentation(root: Path, source: Path) -> Any:
    command = ["rustdoc", "process/src/lib.rs", "-Zunstable-options", "--output-format=json", "-o-"]
    command += compiler_options(root)
    environment = {**os.environ, "RUSTC_BOOTSTRAP": "1"}
    return json.loads(subprocess.check_output(command, cwd=source, env=environment, timeout=TIMEOUT_S))


def lines_that_compile(root: Path, released: set[str]) -> set[str]:
    command = ["rustc", "-", "--emit=metadata", "--error-format=short", *compiler_options(root)]
    lines = sorted(released)
    # Some errors hide others, so this compiles again without the lines that failed.
    while True:
        code = "".join(f"const _: () = {{ {line} }};\n" for line in lines) + "use agentprocess::*;\n"
        with tempfile.TemporaryDirectory() as folder:
            result = subprocess.run(
                [*command, "--out-dir", folder],
                cwd=root,
                input=code,
                capture_output=True,
                text=True,
                timeout=TIMEOUT_S,
                check=False,
            )
        if result.returncode == 0:
            return set(lines)
        others = [line for number, line in enumerate(lines, 1) if f"<anon>:{number}:" not in result.stderr]
        if others == lines:
            sys.exit(f"cannot compile code that uses agentprocess:\n{result.stderr}")
        lines = others
