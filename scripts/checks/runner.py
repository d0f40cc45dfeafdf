"""Runs the table of checks that scripts/test gives on standard input, and counts the results.

A check counts as one test, unless it prints its own counts: "word: 3 passed, 0 failed", or those of `cargo test`.
A line "skipped: REASON" turns a pass into a skip. A check that fails or exceeds its time limit always adds a failure.

A line such as "[quick]" starts a group. Checks start in the order of the table. The next one does not wait for those of
"[background]", which use the CPU time that the others leave.
"""

import argparse
import contextlib
import os
import re
import signal
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path

SKIPPED = re.compile(r"^skipped: (.+)$", re.MULTILINE)
# Lower case only: the "Total:" of the MCP suite includes scenarios that do not apply. Its exit status judges the rest.
OWN_COUNTS = re.compile(r"^[a-z-]+: (\d+) passed, (\d+) failed(?:, (\d+) skipped)?$", re.MULTILINE)
CARGO_COUNTS = re.compile(r"^test result: \w+\. (\d+) passed; (\d+) failed; (\d+) ignored", re.MULTILINE)
# After SIGTERM, the fault tests remove their networks and disks.
STOP_LIMIT_S = 20
POLL_S = 0.05
# A CI service may keep only the end of the log, so the summary repeats this many lines of each failed check.
FAILURE_LINES = 80
GROUPS = ("quick", "slow", "background")
# One build alone often keeps only one core busy.
BACKGROUND_CHECKS_MAX = 2
# Set when the runner exits, so that the background checks stop, too.
EXITING = threading.Event()


@dataclass(frozen=True)
class Check:
    name: str
    limit_s: int
    command: str
    group: str


@dataclass(frozen=True)
class Counts:
    passed: int = 0
    failed: int = 0
    skipped: int = 0

    def __add__(self, other: "Counts") -> "Counts":
        return Counts(self.passed + other.passed, self.failed + other.failed, self.skipped + other.skipped)

    def __str__(self) -> str:
        return f"{self.passed} passed, {self.failed} failed, {self.skipped} skipped"


@dataclass(frozen=True)
class Result:
    name: str
    counts: Counts
    skip_reasons: list[str]
    seconds: float
    last_lines: list[str]


def read_table(text: str) -> list[Check]:
    checks, group = [], GROUPS[0]
    for line in text.splitlines():
        if line.startswith("["):
            group = line.strip("[]")
            if group not in GROUPS:
                sys.exit(f"unknown group {line}; choose from {', '.join(GROUPS)}")
        elif line.strip() and not line.startswith("#"):
            name, limit_s, command = line.split(None, 2)
            checks.append(Check(name, int(limit_s), command, group))
    return checks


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


def execute(check: Check, *, is_background: bool) -> tuple[str, int | None]:
    """Returns the output, and the exit status or `None` after a time-out. A foreground check shows its output."""
    deadline = time.monotonic() + check.limit_s
    # A file, since a process that is left behind would keep a pipe open.
    with tempfile.NamedTemporaryFile("ab", prefix="quorate-test.") as log, open(log.name, errors="replace") as reader:
        command = ["nice", "-n", "19" if is_background else "0", "bash", "-euo", "pipefail", "-c", check.command]
        # Not a session of its own: Linux shares the CPU equally between sessions, whatever their priority.
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0)
        try:
            while (status := process.poll()) is None and time.monotonic() < deadline and not EXITING.wait(POLL_S):
                if not is_background:
                    print(reader.read(), end="", flush=True)
        finally:
            stop(process)
        if not is_background:
            print(reader.read(), end="")
        return Path(log.name).read_text(errors="replace"), status


def run_check(check: Check, *, is_background: bool = False) -> Result:
    heading = f"== {check.name}: {check.command}\n"
    if not is_background:
        print(heading, end="", flush=True)
    start = time.monotonic()
    output, status = execute(check, is_background=is_background)
    seconds = time.monotonic() - start
    timeout = f", stopped at its limit of {check.limit_s} s" if status is None else ""
    last_lines = [f"== {check.name} failed{timeout}. Its last lines:", *output.splitlines()[-FAILURE_LINES:]]
    result = Result(check.name, count(output, status == 0), skip_reasons(output), seconds, last_lines)
    if not EXITING.is_set():
        shown = f"\n{heading}{output}" if is_background else ""
        print(f"{shown}\n== {check.name} took {result.seconds:.1f} s{timeout} ({result.counts})", flush=True)
    return result


def run(checks: list[Check]) -> list[Result]:
    if not any(check.group == "slow" for check in checks):
        return [run_check(check) for check in checks]
    results, pending = [], []
    with ThreadPoolExecutor(max_workers=BACKGROUND_CHECKS_MAX) as pool:
        try:
            for check in checks:
                if check.group == "background":
                    pending.append(pool.submit(run_check, check, is_background=True))
                else:
                    results.append(run_check(check))
            return results + [future.result() for future in pending]
        finally:
            EXITING.set()
            pool.shutdown(cancel_futures=True)


def report(results: list[Result]) -> Counts:
    if len(results) > 1:
        for result in results:
            if result.counts.failed:
                print("", *result.last_lines, sep="\n")
        slowest = sorted(results, key=lambda result: -result.seconds)[:8]
        print("slowest:", ", ".join(f"{result.name} {result.seconds:.0f} s" for result in slowest))
    for result in results:
        for reason in result.skip_reasons:
            print(f"skipped in {result.name}: {reason}")
    if failures := [result.name for result in results if result.counts.failed]:
        print(f"To repeat the failed checks: scripts/test {' '.join(failures)}")
    total = sum((result.counts for result in results), Counts())
    print(total)
    return total


def main() -> int:
    parser = argparse.ArgumentParser(prog="scripts/test", description="Runs checks, and continues after a failure.")
    parser.add_argument("names", nargs="*", metavar="NAME", help="the checks to run (default: all)")
    parser.add_argument("--list", action="store_true", help="print the names of all checks")
    tier = parser.add_mutually_exclusive_group()
    tier.add_argument("--quick", action="store_true", help="only the checks of make test")
    tier.add_argument("--rest", action="store_true", help="only the checks that make test leaves out")
    options = parser.parse_args()
    checks = read_table(sys.stdin.read())
    if options.quick or options.rest:
        checks = [check for check in checks if (check.group == "quick") == options.quick]
    names = [check.name for check in checks]
    if unknown := [name for name in options.names if name not in names]:
        parser.error(f"unknown check {unknown[0]}; choose from {', '.join(names)}")
    if options.list:
        print("\n".join(names))
        return 0
    # The check has its own process group and does not get these signals. Exiting stops it.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, lambda received, _: sys.exit(128 + received))
    return 1 if report(run([check for check in checks if check.name in (options.names or names)])).failed else 0


if __name__ == "__main__":
    sys.exit(main())
