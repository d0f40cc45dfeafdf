"""Remembers the checks that have passed, so that `make test-release` continues after an interruption.

A result counts only for the sources that gave it: the same commit, with the same uncommitted changes.
"""

import hashlib
import json
import subprocess
import sys
from pathlib import Path
from typing import Any

GIT_LIMIT_S = 60


def git(*arguments: str, stdin: bytes = b"") -> bytes:
    return subprocess.check_output(["git", *arguments], input=stdin, timeout=GIT_LIMIT_S)


def name_sources() -> str:
    """The commit, and a hash of the uncommitted changes if there are any. Such as `32dd042b71a0+5f1c09e2d3b4`."""
    commit = git("rev-parse", "--short=12", "HEAD").decode().strip()
    new_files = git("ls-files", "--others", "--exclude-standard")
    changes = git("diff", "--binary", "HEAD") + new_files + git("hash-object", "--stdin-paths", stdin=new_files)
    return f"{commit}+{hashlib.sha256(changes).hexdigest()[:12]}" if changes else commit


class Progress:
    def __init__(self, folder: Path) -> None:
        try:
            self.sources = name_sources()
        except (OSError, subprocess.CalledProcessError):
            sys.exit("the release checks need git and the history; run them in a clone")
        self.folder = folder / self.sources
        self.folder.mkdir(parents=True, exist_ok=True)

    def load(self, check: str) -> Any:
        """`None` unless the check has passed."""
        file = self.folder / f"{check}.json"
        return json.loads(file.read_text()) if file.exists() else None

    def save(self, check: str, result: object) -> None:
        if name_sources() != self.sources:
            print(f"The sources have changed, so {check} will run again next time.")
            return
        partial = self.folder / f"{check}.part"
        partial.write_text(json.dumps(result))
        partial.replace(self.folder / f"{check}.json")
