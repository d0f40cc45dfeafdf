"""Follows the walk-through of a guide word by word: saves the files that it shows, and runs its `sh` blocks in order.

    guide.py GUIDE DATA_FOLDER QUORATE

`quorate dev` runs on the data folder. The exit status is 0 if no command failed.
"""

import os
import pathlib
import re
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[3]
BLOCK = re.compile(r"^```(\w*) ?(\S*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)


def main():
    guide, data, quorate = (pathlib.Path(argument).resolve() for argument in sys.argv[1:])
    with tempfile.TemporaryDirectory(prefix="quorate-guide-") as name:
        folder = pathlib.Path(name)
        (folder / "bin").mkdir()
        links = {"examples": ROOT / "examples", ".quorate-dev": data, "bin/quorate": quorate}
        for link, target in links.items():
            (folder / link).symlink_to(target)
        commands = ["set -euo pipefail"]
        walk_through = guide.read_text(encoding="utf-8").split("\n## Walk-through\n")[1].split("\n## ")[0]
        for language, file, text in BLOCK.findall(walk_through):
            if file:
                (folder / file).parent.mkdir(exist_ok=True)
                (folder / file).write_text(text, encoding="utf-8")
            elif language == "sh":
                commands.append(text)
        path = f"{folder / 'bin'}:{os.environ['PATH']}"
        bash = ["bash", "-c", "\n".join(commands)]
        environment = {**os.environ, "PATH": path}
        result = subprocess.run(bash, cwd=folder, env=environment, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        if result.returncode != 0:
            sys.exit(result.stdout)
    print(f"{guide.name}: {len(commands) - 1} steps work")


if __name__ == "__main__":
    main()
