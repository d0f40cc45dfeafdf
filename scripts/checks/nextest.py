"""Runs `cargo nextest run` with the given arguments, and prints the counts for scripts/test.

A Rust test cannot skip itself at run time. It prints "skipped: REASON" and returns, and nextest reports a pass. This
script finds these lines in nextest's JUnit report. Tests with `#[ignore]` count as skipped, too.
"""

import json
import subprocess
import sys
import tempfile
from pathlib import Path
from xml.etree import ElementTree

from runner import Counts, skip_reasons

CONFIG = """
[profile.default]
slow-timeout = {{ period = "60s", terminate-after = 10 }}
junit = {{ path = {report}, store-success-output = true }}
"""
# Ignored here, and counted by the check `mcp-conformance`.
RUN_ELSEWHERE = "::the_official_suite_passes"


def count_case(case: ElementTree.Element) -> Counts:
    if case.find("failure") is not None or case.find("error") is not None:
        return Counts(failed=1)
    if reasons := skip_reasons(case.findtext("system-out", "") + "\n" + case.findtext("system-err", "")):
        print(f"skipped: {case.get('classname')} {case.get('name')}: {'; '.join(reasons)}")
        return Counts(skipped=1)
    return Counts(passed=1)


def count_ignored(listing: bytes) -> Counts:
    counts = Counts()
    for binary, suite in json.loads(listing)["rust-suites"].items():
        for name, case in suite["testcases"].items():
            if case["ignored"] and case["filter-match"]["status"] == "matches" and not name.endswith(RUN_ELSEWHERE):
                print(f"skipped: {binary} {name}: marked #[ignore]")
                counts += Counts(skipped=1)
    return counts


def main(arguments: list[str]) -> int:
    command = ["cargo", "nextest", "list", "--run-ignored", "all", "--message-format", "json"]
    listing = subprocess.run([*command, *arguments], stdout=subprocess.PIPE, check=False)
    if listing.returncode != 0:
        return listing.returncode
    with tempfile.TemporaryDirectory(prefix="quorate-nextest.") as folder:
        config, report = Path(folder, "nextest.toml"), Path(folder, "junit.xml")
        config.write_text(CONFIG.format(report=json.dumps(str(report))))
        command = ["cargo", "nextest", "run", "--no-fail-fast", "--tool-config-file", f"quorate:{config}"]
        status = subprocess.run([*command, *arguments], check=False).returncode
        if not report.exists():
            print("nextest wrote no report")
            return 1
        cases = [case for case in ElementTree.parse(report).iter("testcase") if case.find("skipped") is None]
    print(f"tests: {sum(map(count_case, cases), count_ignored(listing.stdout))}")
    return status


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
