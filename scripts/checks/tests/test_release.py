"""`make test-release` leaves nothing out, and continues after an interruption."""

import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

ROOT = Path(__file__).resolve().parents[3]


class Completeness(unittest.TestCase):
    def test_the_readme_describes_each_release_check(self):
        def names(*options):
            command = [ROOT / "scripts/test", "--list", *options]
            return set(subprocess.check_output(command, text=True, timeout=60).split())

        described = re.findall(r"`([a-z0-9-]+)`", (ROOT / "tests/README.md").read_text())
        self.assertEqual(names("--release") - names() - set(described), set())

    def test_the_readme_describes_each_part(self):
        parts = subprocess.check_output([ROOT / "scripts/test", "--list-parts"], text=True, timeout=60).split()
        section = (ROOT / "tests/README.md").read_text().partition("## Which part to run")[2].partition("\n## ")[0]
        self.assertEqual(re.findall(r"^\| `([a-z-]+)` \|", section, re.MULTILINE), parts)


class Continuing(unittest.TestCase):
    def setUp(self):
        self.tree = Path(self.enterContext(tempfile.TemporaryDirectory()), "tree")
        self.tree.mkdir()
        self.enterContext(mock.patch.dict(os.environ, FULL="", BINARY=""))
        self.shell("git init; git config user.name t; git config user.email t@example.com")
        self.shell("touch old; git add old; git commit -m one")

    def shell(self, command):
        subprocess.run(["sh", "-ec", command], cwd=self.tree, capture_output=True, timeout=60, check=True)

    def started(self, table, *options):
        command = [sys.executable, ROOT / "scripts/checks/runner.py", "--progress", "../progress", *options]
        self.result = subprocess.run(
            command, cwd=self.tree, input=table, capture_output=True, text=True, timeout=120, check=False
        )
        return "".join(re.findall(r"^== (\w):", self.result.stdout, re.MULTILINE))

    def test_only_checks_that_passed_are_left_out(self):
        table = """a 60 echo tests: 5 passed, 0 failed
            b 60 false
            c 60 echo skipped: no root
            d 60 [ -e ../stopped ] || { touch ../stopped; kill $PPID; exec sleep 50; }
            e 60 true"""
        self.assertEqual(self.started(table), "abcd")
        self.assertEqual(self.started(table), "bcde")
        self.assertEqual(self.started(table), "bc")
        self.assertEqual(self.result.stdout.splitlines()[-1], "7 passed, 1 failed, 1 skipped")
        self.assertEqual(self.result.returncode, 1)

    def parts(self):
        rows = re.findall(r"^\| (\w+) \| \d+ \| \d+ \| (.*) \| (.*) \|$", self.result.stdout, re.MULTILINE)
        return {part: (sources, result) for part, sources, result in rows}

    def commit(self):
        return subprocess.check_output(["git", "rev-parse", "HEAD"], cwd=self.tree, text=True, timeout=60)[:12]

    def test_each_part_shows_the_commit_of_its_result(self):
        table = "[all one]\na 60 true\nb 60 echo skipped: no root\n[all two]\nc 60 test -s old\n[release rest]\nd 60 :"
        self.started(table)
        expected = {"one": (self.commit(), "skipped: b"), "two": (self.commit(), "failed"), "rest": ("", "not run")}
        self.assertEqual(self.parts(), expected)
        self.shell("echo 1 >old; git commit -am repair")
        self.assertEqual(self.started(table, "--part", "two"), "c")
        self.assertEqual(self.started(table, "--report"), "")
        self.assertEqual(self.parts(), expected | {"two": (self.commit(), "passed")})

    def test_only_quiet_checks_wait_for_the_background(self):
        rows = [
            "[release seeds background]",
            "a 60 until [ -e ../c ]; do sleep 0.1; done; touch ../a",
            "b 60 cp ../a ../b",
            "[release worker]",
            "c 60 touch ../c",
            "[release cluster quiet]",
            "d 60 test -e ../b",
        ]
        self.started("\n".join(rows), "--release")
        self.assertEqual(self.result.stdout.splitlines()[-1], "4 passed, 0 failed, 0 skipped")

    def test_a_small_pass_does_not_count_for_the_full_size(self):
        self.started("a 60 true")
        os.environ["FULL"] = "1"
        self.assertEqual(self.started("a 60 true"), "a")

    def test_other_sources_start_again(self):
        for change in ("true", "echo 1 >old", "touch 'new ä'", "echo 1 >'new ä'", "git commit --allow-empty -m two"):
            self.shell(change)
            self.assertEqual(self.started("a 60 true"), "a", change)
            self.assertEqual(self.started("a 60 true"), "", change)

    def test_a_pass_is_not_kept_if_the_sources_changed_meanwhile(self):
        self.started("a 60 echo 1 >old")
        self.shell("git checkout old")
        self.assertEqual(self.started("a 60 true"), "a")
