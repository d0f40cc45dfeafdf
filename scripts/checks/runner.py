"""Runs the table of checks that scripts/test gives on standard input, and counts the results.

A check counts as one test, unless it prints its own counts: "word: 3 passed, 0 failed", or those of `cargo test`.
A line "skipped: REASON" turns a pass into a skip. A check that fails or exceeds its time limit always adds a failure.
"""

import argparse
import contextlib
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

SKIPPED = re.compile(r"^skipped: (.+)$", re.MULTILINE)
# Lower case only: the "Total:" of the MCP suite includes scenarios that do not apply. Its exit status judges the rest.
OWN_COUNTS = re.compile(r"^[a-z-]+: (\d+) passed, (\d+) failed(?:, (\d+) skipped)?$", re.MULTILINE)
CARGO_COUNTS = re.compile(r"^test result: \w+\. (\d+) passed; (\d+) failed; (\d+) ignored", re.MULTILINE)
# After SIGTERM, the fault tests remove their networks and disks.
STOP_LIMIT_S = 20
POLL_S = 0.05


@dataclass(frozen=True)
class Check:
    name: str
    limit_s: int
    command: str


@dataclass(frozen=True)
class Counts:
    passed: int = 0
    failed: int = 0
    skipped: int = 0

    def __add__(self, other: "Counts") -> "Counts":
        return Counts(self.passed + other.passed, self.failed + other.failed, self.skipped + other.skipped)

    def __str__(self) -> str:
        return f"{self.passed} passed, {self.failed} failed, {self.skipped} skipped"


def read_table(text: str) -> list[Check]:
    lines = text.splitlines()
    rows = [line.split(None, 2) for line in lines if line.strip() and not line.startswith("#")]
    return [Check(name, int(limit_s), command) for name, limit_s, command in rows]


def skip_reasons(output: str) -> list[str]:
    return list(dict.fromkeys(SKIPPED.findall(output)))


def count(output: str, succeeded: bool) -> Counts:
    reported = OWN_COUNTS.findall(output)[-1:] or CARGO_COUNTS.findall(output)
    counts = sum((Counts(*(int(number or 0) for number in row)) for row in reported), Counts())
    if succeeded and not reported:
        counts = Counts(passed=1)
    # Without any test, a filter or a path is out of date.
    if not counts.failed and (not succeeded or counts == Counts()):
        counts += Counts(failed=1)
    uncounted_skips = min(counts.passed, max(0, len(skip_reasons(output)) - counts.skipped))
    return counts + Counts(passed=-uncounted_skips, skipped=uncounted_skips)


def stop(process: subprocess.Popen[bytes]) -> None:
    """Ends all processes in the check's group, also those that it left behind."""
    deadline = time.monotonic() + STOP_LIMIT_S
    # macOS refuses signals to a group of zombies.
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(process.pid, signal.SIGTERM)
        while time.monotonic() < deadline:
            process.poll()
            os.killpg(process.pid, 0)
            time.sleep(POLL_S)
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


def execute(check: Check) -> tuple[str, int | None]:
    """Shows the output while the check runs. Returns it with the exit status, which is `None` after a time-out."""
    deadline = time.monotonic() + check.limit_s
    # A file, since a process that is left behind would keep a pipe open.
    with tempfile.NamedTemporaryFile("ab", prefix="quorate-test.") as log, open(log.name, errors="replace") as reader:
        command = ["bash", "-euo", "pipefail", "-c", check.command]
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        try:
            while (status := process.poll()) is None and time.monotonic() < deadline:
                print(reader.read(), end="", flush=True)
                time.sleep(POLL_S)
        finally:
            stop(process)
        print(reader.read(), end="")
        return Path(log.name).read_text(errors="replace"), status


def run(checks: list[Check]) -> Counts:
    total, skips, failures = Counts(), [], []
    for check in checks:
        print(f"== {check.name}: {check.command}", flush=True)
        start = time.monotonic()
        output, status = execute(check)
        counts = count(output, status == 0)
        timeout = f", stopped at its limit of {check.limit_s} s" if status is None else ""
        print(f"\n== {check.name} took {time.monotonic() - start:.1f} s{timeout} ({counts})", flush=True)
        total += counts
        skips += [f"skipped in {check.name}: {reason}" for reason in skip_reasons(output)]
        failures += [check.name] if counts.failed else []
    for line in skips:
        print(line)
    if failures:
        print(f"To repeat the failed checks: scripts/test {' '.join(failures)}")
    print(total)
    return total


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/test", description="Runs checks, and continues after a failure.")
    parser.add_argument("names", nargs="*", metavar="NAME", help="the checks to run (default: all)")
    parser.add_argument("--list", action="store_true", help="print the names of all checks")
    options = parser.parse_args()
    checks = read_table(sys.stdin.read())
    names = [check.name for check in checks]
    if unknown := [name for name in options.names if name not in names]:
        parser.error(f"unknown check {unknown[0]}; choose from {', '.join(names)}")
    if options.list:
        print("\n".join(names))
        return 0
    # The check has its own session and does not get these signals. Exiting stops it.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, lambda received, _: sys.exit(128 + received))
    return 1 if run([check for check in checks if check.name in (options.names or names)]).failed else 0


if __name__ == "__main__":
    sys.exit(main())
