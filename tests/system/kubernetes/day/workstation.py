"""The folder in which the SRE works, and her shell. It has none of this machine's settings or credentials."""

import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TypeVar

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[3]
DAY = Path(os.environ["DAY"])
WORK = DAY / "work"
EVIDENCE = DAY / "evidence"
LIMIT_S = 600
POLL_S = 3
ENVIRONMENT = {
    "HOME": str(DAY),
    "PATH": f"{DAY}/bin:{os.environ['PATH']}",
    "SSL_CERT_FILE": str(WORK / "ca.crt"),
    "NODE_EXTRA_CA_CERTS": str(WORK / "ca.crt"),
    "CLAUDE_CODE_DISABLE_NONESSENTIAL_TRAFFIC": "1",
    **{name: os.environ.get(name, "") for name in ["KUBECONFIG", "TOOLS_BASE"]},
}
T = TypeVar("T")

# A stopped test still ends its background processes.
signal.signal(signal.SIGTERM, signal.default_int_handler)


def say(text: str) -> None:
    print(time.strftime("%T"), text)


def shell(command: str, **variables: str) -> str:
    """Returns the standard output. Any status but 0 is an `OSError`."""
    result = subprocess.run(
        ["timeout", str(LIMIT_S), "bash", "-euo", "pipefail", "-c", command],
        cwd=WORK,
        env=ENVIRONMENT | variables,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
        check=False,
    )
    transcript = f"$ {command}\n{result.stdout}{result.stderr}"
    with (DAY / "logs/shell.log").open("a") as log:
        log.write(f"{time.strftime('%T')} {transcript}")
    if result.returncode != 0:
        raise OSError(f"status {result.returncode} of {transcript}")
    return result.stdout


def kubectl(arguments: str) -> str:
    return shell(f"kubectl --namespace quorate {arguments}")


@contextmanager
def background(name: str, command: str) -> Iterator[subprocess.Popen[bytes]]:
    """Its input stays open, and its output is in `log_of(name)`."""
    with (DAY / f"logs/{name}.log").open("w") as log:
        process = subprocess.Popen(
            ["bash", "-c", command],
            cwd=WORK,
            env=ENVIRONMENT,
            stdin=subprocess.PIPE,
            stdout=log,
            stderr=log,
            start_new_session=True,
        )
    try:
        yield process
    finally:
        with suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def log_of(name: str) -> str:
    return (DAY / f"logs/{name}.log").read_text()


def wait_for(what: str, check: Callable[[], T | None]) -> T:
    """Returns the first true result. An `OSError` counts as a false one."""
    end = time.monotonic() + LIMIT_S
    while time.monotonic() < end:
        try:
            if result := check():
                return result
        except OSError as error:
            say(f"still waiting for {what}: {str(error).strip()[-300:]}")
        time.sleep(POLL_S)
    raise AssertionError(f"waited {LIMIT_S} s for {what}; see {DAY}/logs")
