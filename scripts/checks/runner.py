"""Runs the table of checks that scripts/test gives on standard input, and counts the results.

A check counts as one test, unless it prints its own counts: "word: 3 passed, 0 failed", or those of `cargo test`.
A line "skipped: REASON" turns a pass into a skip. A check that fails or exceeds its time limit always adds a failure.

Checks start in the order of the table. The CPU time of a check includes all processes that their parents waited for.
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
from concurrent.futures import Future, ThreadPoolExecutor, wait
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import NoReturn

from parts import print_parts
from progress import Progress
from table import Check, read_table

SKIPPED = re.compile(r"^skipped: (.+)$", re.MULTILINE)
# Lower case only: the "Total:" of the MCP suite includes scenarios that do not apply. Its exit status judges the rest.
OWN_COUNTS = re.compile(r"^[a-z-]+: (\d+) passed, (\d+) failed(?:, (\d+) skipped)?$", re.MULTILINE)
CARGO_COUNTS = re.compile(r"^test result: \w+\. (\d+) passed; (\d+) failed; (\d+) ignored", re.MULTILINE)
SHELL = ("bash", "-euo", "pipefail", "-c")
# Counted checks share the optimized build (scripts/program), and the seeds share the simulator of CI (simtests/env).
SHARED_BUILDS = {"OPTIMIZE": "yes", "LINTS": "1"}
# After SIGTERM, the fault tests remove their networks and disks.
STOP_LIMIT_S = 20
POLL_S = 0.05
# A CI service may keep only the end of the log, so the summary repeats this many lines of each failed check.
FAILURE_LINES = 80
# One build alone often keeps only one core busy.
BACKGROUND_CHECKS_MAX = 2
# Set when the runner exits, so that the background checks stop, too.
EXITING = threading.Event()


@dataclass(frozen=True)
class Exit:
    status: int
    cpu_s: float


@dataclass(frozen=True)
class Counts:
    passed: int = 0
    failed: int = 0
    skipped: int = 0

    def __add__(self, other: "Counts") -> "Counts":
        return Counts(self.passed + other.passed, self.failed + other.failed, self.skipped + other.skipped)

    def __str__(self) -> str:
        return f"{self.passed} passed, {self.failed} failed, {self.skipped} skipped"

    def verdict(self) -> str:
        if self.failed:
            return "failed"
        if self.skipped:
            return "partly skipped" if self.passed else "skipped"
        return "passed"


@dataclass(frozen=True)
class Result:
    name: str
    counts: Counts
    skip_reasons: list[str]
    seconds: float
    cpu_s: float
    last_lines: list[str]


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


def poll(process: subprocess.Popen[bytes], options: int = os.WNOHANG) -> Exit | None:
    """Like `Popen.poll`, which does not tell the CPU time."""
    pid, status, usage = os.wait4(process.pid, options)
    if not pid:
        return None
    process.returncode = os.waitstatus_to_exitcode(status)
    return Exit(process.returncode, usage.ru_utime + usage.ru_stime)


def stop(process: subprocess.Popen[bytes], ended: Exit | None) -> Exit:
    """Ends all processes in the check's group, also those that it left behind."""
    deadline = time.monotonic() + STOP_LIMIT_S
    # macOS refuses signals to a group of zombies.
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(process.pid, signal.SIGTERM)
        while time.monotonic() < deadline:
            ended = ended or poll(process)
            os.killpg(process.pid, 0)
            time.sleep(POLL_S)
        os.killpg(process.pid, signal.SIGKILL)
    ended = ended or poll(process, options=0)
    assert ended
    return ended


def execute(check: Check, *, is_background: bool) -> tuple[str, int | None, float]:
    """Returns the output, the exit status or `None` after a time-out, and the CPU time."""
    deadline = time.monotonic() + check.limit_s
    # A file, since a process that is left behind would keep a pipe open.
    with tempfile.NamedTemporaryFile("ab", prefix="quorate-test.") as log, open(log.name, errors="replace") as reader:
        command = ["nice", "-n", "19" if is_background else "0", *SHELL, check.command]
        # Not a session of its own: Linux shares the CPU equally between sessions, whatever their priority.
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0)
        ended = None
        try:
            while (ended := poll(process)) is None and time.monotonic() < deadline and not EXITING.wait(POLL_S):
                if not is_background:
                    print(reader.read(), end="", flush=True)
        finally:
            cpu_s = stop(process, ended).cpu_s
        if not is_background:
            print(reader.read(), end="")
        return Path(log.name).read_text(errors="replace"), ended.status if ended else None, cpu_s


def run_check(check: Check, progress: Progress | None, *, is_background: bool = False) -> Result:
    if progress and (saved := progress.load(check.name)):
        print(f"== {check.name} has already passed with these sources", flush=True)
        return Result(**saved | {"counts": Counts(**saved["counts"])})
    heading = f"== {check.name}: {check.command}\n"
    if not is_background:
        print(heading, end="", flush=True)
    start = time.monotonic()
    output, status, cpu_s = execute(check, is_background=is_background)
    seconds = time.monotonic() - start
    timeout = f", stopped at its limit of {check.limit_s} s" if status is None else ""
    last_lines = [f"== {check.name} failed{timeout}. Its last lines:", *output.splitlines()[-FAILURE_LINES:]]
    result = Result(check.name, count(output, status == 0), skip_reasons(output), seconds, cpu_s, last_lines)
    if not EXITING.is_set():
        shown = f"\n{heading}{output}" if is_background else ""
        times = f"{seconds:.1f} s, and {cpu_s:.1f} s of CPU time"
        print(f"{shown}\n== {check.name} took {times}{timeout} ({result.counts})", flush=True)
        if progress:
            progress.save(check.name, result.counts.verdict(), asdict(result) | {"last_lines": []}, output)
    return result


def run(checks: list[Check], progress: Progress | None) -> list[Result]:
    if all(check.heading.is_background for check in checks):
        return [run_check(check, progress) for check in checks]
    results = []
    of_ci: list[Future[Result]] = []
    of_release: list[Future[Result]] = []
    # The background checks of a release share their builds, and each uses all cores. So they run one after another.
    with ThreadPoolExecutor(BACKGROUND_CHECKS_MAX) as pool, ThreadPoolExecutor(max_workers=1) as queue:
        try:
            for check in checks:
                # The later levels build in the folders that the background checks of CI lock.
                if not check.heading.is_within("ci"):
                    wait(of_ci)
                if check.heading.is_quiet:
                    wait(of_ci + of_release)
                if not check.heading.is_background:
                    results.append(run_check(check, progress))
                elif check.heading.is_within("ci"):
                    of_ci.append(pool.submit(run_check, check, progress, is_background=True))
                else:
                    of_release.append(queue.submit(run_check, check, progress, is_background=True))
            return results + [future.result() for future in of_ci + of_release]
        finally:
            EXITING.set()
            queue.shutdown(cancel_futures=True)
            pool.shutdown(cancel_futures=True)


def run_directly(check: Check, arguments: list[str]) -> NoReturn:
    """Replaces this process with the command, so that the caller gets its last line and its exit status."""
    # Python ignores this signal, and the command would inherit that.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    os.execvpe(SHELL[0], [*SHELL, check.command, check.name, *arguments], os.environ | {"DIRECT": "1"})


def report(results: list[Result]) -> Counts:
    if len(results) > 1:
        for result in results:
            if result.counts.failed:
                print("", *result.last_lines, sep="\n")
        print(f"\n{'check':<24}{'seconds':>8}{'CPU':>8}")
        for result in results:
            print(f"{result.name:<24}{result.seconds:>8.0f}{result.cpu_s:>8.0f}  {result.counts}")
        print(f"CPU time of all checks: {sum(result.cpu_s for result in results):.0f} s")
    for result in results:
        for reason in result.skip_reasons:
            print(f"skipped in {result.name}: {reason}")
    if failures := [result.name for result in results if result.counts.failed]:
        print(f"To repeat the failed checks: scripts/test {' '.join(failures)}")
    return sum((result.counts for result in results), Counts())


def parse_options(checks: list[Check]) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/test", description="Runs checks, and continues after a failure.")
    parser.add_argument("names", nargs="*", metavar="NAME", help="the checks to run (default: those of make test-all)")
    levels = parser.add_mutually_exclusive_group()
    for level, command in {"quick": "make test", "ci": ".ci/run", "release": "make test-release"}.items():
        levels.add_argument(f"--{level}", dest="level", action="store_const", const=level, help=f"those of {command}")
    parts = dict.fromkeys(check.heading.part for check in checks)
    parser.add_argument("--part", action="append", choices=parts, help="only this part of make test-release")
    parser.add_argument("--rest", action="store_true", help="leave out the checks of make test")
    parser.add_argument("--progress", type=Path, metavar="FOLDER", help="record results there, and repeat no pass")
    parser.add_argument("--report", action="store_true", help="only print the results that --progress has recorded")
    parser.add_argument("--list", action="store_true", help="print the names of the checks")
    parser.add_argument("--list-parts", action="store_true", help="print the names of the parts")
    parser.add_argument(
        "--direct",
        nargs=argparse.REMAINDER,
        help="run one check as make check does: its name follows, and then its arguments",
    )
    options = parser.parse_args()
    if options.direct is not None:
        if options.names or not any(options.direct[:1]):
            parser.error("name one check, as in make check NAME=backup-s3; scripts/test --release --list names all")
        options.names = options.direct[:1]
    if options.report and not options.progress:
        parser.error("--report needs --progress")
    options.level = options.level or ("release" if options.names or options.part or options.list_parts else "all")
    names = [check.name for check in checks if is_in_scope(check, options)]
    if not names:
        parser.error("these options together leave no check; remove one of them")
    if unknown := [name for name in options.names if name not in names]:
        if any(check.name == unknown[0] for check in checks):
            parser.error(f"these options leave out {unknown[0]}; run scripts/test {unknown[0]} without them")
        parser.error(f"unknown check {unknown[0]}; choose from {', '.join(names)}")
    options.names = options.names or names
    return options


def is_in_scope(check: Check, options: argparse.Namespace) -> bool:
    if options.rest and check.heading.is_within("quick"):
        return False
    if options.part and check.heading.part not in options.part:
        return False
    return check.heading.is_within(options.level)


def main() -> int:
    table = read_table(sys.stdin.read())
    options = parse_options(table)
    checks = [check for check in table if check.name in options.names]
    if options.list or options.list_parts:
        print(*dict.fromkeys(check.heading.part if options.list_parts else check.name for check in checks), sep="\n")
        return 0
    if options.direct:
        run_directly(checks[0], options.direct[1:])
    os.environ.update(SHARED_BUILDS, DIRECT="")
    progress = Progress(options.progress) if options.progress else None
    if progress and options.report:
        print_parts(table, progress)
        return 0
    if progress:
        print(f"Checking {progress.sources}. To repeat the checks that have passed, delete {progress.folder}")
    # The check has its own process group and does not get these signals. Exiting stops it.
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:
            signal.signal(number, lambda received, _: sys.exit(128 + received))
    try:
        total = report(run(checks, progress))
    finally:
        if progress:
            print_parts(table, progress)
    print(total)
    return 1 if total.failed else 0


if __name__ == "__main__":
    sys.exit(main())
