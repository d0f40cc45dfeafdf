"""Runs the binary of a release with a clock in the past."""

import json
import socket
import subprocess
import sys
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2] / "tests/system"))

from support.client import Json
from support.client import send as request
from support.launcher import TIMEOUT_S, Server, is_release_0_6, wait_for

__all__ = ["TIMEOUT_S", "Json", "is_release_0_6", "request"]

SECRET = "a key for tests with 32 characters"
# All deadlines in the data have passed on any machine that runs the tests.
FIRST_DAY = datetime(2024, 1, 1, tzinfo=UTC)
# The data keeps the nodes' addresses. No test listens on this one, and outgoing connections use no port of it.
HOST = "127.0.0.77"
SHARDS = 3


def wait_until(what: str, is_true: Callable[[], object]) -> None:
    wait_for(what, is_true, poll_s=0.2)


def free_address() -> str:
    with socket.create_server((HOST, 0)) as listener:
        return f"{HOST}:{listener.getsockname()[1]}"


class Release:
    def __init__(self, binary: Path, scratch: Path) -> None:
        clock = str(scratch / "clock.so")
        source = Path(__file__).with_name("clock.c")
        subprocess.run(["cc", "-shared", "-fPIC", "-o", clock, source], check=True, timeout=TIMEOUT_S)
        self.binary = str(binary.resolve())
        self.environment = {"LD_PRELOAD": clock, "SECRET": SECRET}
        self.set_day(0)

    def set_day(self, day: float) -> None:
        """Sets the clock of the processes that start from now on."""
        offset_s = (FIRST_DAY + timedelta(days=day)).timestamp() - time.time()
        self.environment["CLOCK_OFFSET_S"] = f"{offset_s:+.0f}"

    def run(self, *arguments: str, cwd: Path | None = None) -> str:
        command = [self.binary, *arguments]
        return subprocess.check_output(command, env=self.environment, cwd=cwd, text=True, timeout=TIMEOUT_S)


class Node(Server):
    def __init__(self, release: Release, work: Path, name: str, data: str) -> None:
        """`data` is relative to `work`, so that no stored file has an absolute path."""
        super().__init__(work / f"{name}.log")
        self.release, self.work, self.name = release, work, name
        self.mcp, self.admin = free_address(), free_address()
        self.settings: Json = {
            "data_dir": data,
            "listen": self.mcp,
            "admin_listen": self.admin,
            "public_url": f"http://{self.mcp}",
        }

    def serve(self, shared_settings: Json) -> None:
        backup = {} if is_release_0_6(Path(self.release.binary)) else {"backup": "none"}
        (self.work / f"{self.name}.yaml").write_text(json.dumps(backup | shared_settings | self.settings))
        self.start("serve", "--config", f"{self.name}.yaml")

    def start(self, *arguments: str) -> None:
        self.launch([self.release.binary, *arguments], self.release.environment, cwd=self.work, umask=0o022)

    def count_in_log(self, text: str) -> int:
        return self.log().count(text)

    def is_ready(self) -> bool:
        if self.process is None or self.has_exited():
            raise RuntimeError(f"{self.name} has stopped; see {self.log_file}")
        try:
            return request(self.admin, "GET", "/readyz", {})[0].status == 200
        except OSError:
            return False

    def stop(self) -> None:
        self.terminate()
