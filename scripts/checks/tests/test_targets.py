"""Each `make` target leads to a command, and a direct run keeps that command's output."""

import re
import subprocess
import sys
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]


def output(*command: str | Path) -> str:
    return subprocess.check_output(command, cwd=ROOT, text=True, timeout=60)


def run_directly(table: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    command: list[str | Path] = [sys.executable, ROOT / "scripts/checks/runner.py", "--direct", *arguments]
    return subprocess.run(command, input=table, capture_output=True, text=True, timeout=60, check=False)


class Targets(unittest.TestCase):
    def test_each_one_resolves(self) -> None:
        targets = re.findall(r"^  make (\S+)", output("make", "help-all"), re.MULTILINE)
        self.assertIn("faults", targets)
        checks = output("scripts/test", "--release", "--list").split()
        benchmarks = re.findall(r"^  (\S+)", output("tests/bench/run", "help"), re.MULTILINE)
        for target in sorted(targets):
            with self.subTest(target):
                commands = output("make", "--dry-run", "--no-print-directory", target)
                self.assertNotIn("Nothing to be done", commands)
                for name in re.findall(r"scripts/test --direct ([\w-]+)", commands):
                    self.assertIn(name, checks)
                for name in re.findall(r"tests/bench/run (\S+)", commands):
                    self.assertIn(name, benchmarks)

    def test_the_table_names_only_scripts_that_exist(self) -> None:
        text = (ROOT / "scripts/test").read_text() + (ROOT / "tests/bench/run").read_text()
        for path in re.findall(r"(?<![\w/])(?:node|scripts|simtests|tests)/[\w./-]*\w", text):
            self.assertTrue((ROOT / path).exists(), path)


class DirectRuns(unittest.TestCase):
    def test_the_command_has_its_arguments_output_and_status(self) -> None:
        result = run_directly("""a 60 printf '%s|' "$@"; exit 3""", "a", "--list", "two words")
        self.assertEqual((result.stdout, result.returncode), ("--list|two words|", 3))

    def test_a_missing_or_unknown_name_runs_nothing(self) -> None:
        for arguments in ([], [""], ["b"]):
            result = run_directly("a 60 echo ran", *arguments)
            self.assertEqual((result.stdout, result.returncode), ("", 2))
