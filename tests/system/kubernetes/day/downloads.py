"""The part of the day that needs package registries. It includes the first command of the guide."""

import subprocess

from guide import command
from install import find_node, install_node
from workstation import DAY, HERE, LIMIT_S, ROOT, WORK

packages = install_node(HERE)
(DAY / "bin/node").symlink_to(find_node(packages))
assistants = install_node(ROOT / "tests/system/gateway/assistants")
claude = DAY / "bin/claude"
claude.write_text(f'#!/bin/sh\nexec node {assistants}/node_modules/@anthropic-ai/claude-code/cli-wrapper.cjs "$@"\n')
claude.chmod(0o755)
(DAY / "bin/skopeo").symlink_to(HERE / "skopeo")
subprocess.run(command("npm install"), shell=True, cwd=WORK, timeout=LIMIT_S, check=True)
