"""Runs the real linters on small trees without .git."""

import subprocess
import tempfile
import unittest
from pathlib import Path

LINT = Path(__file__).resolve().parents[2] / "lint"
PYTHON = "#!/usr/bin/env python3\ndef double(number):\n    return 2 * missing\n"
SHELL = "#!/bin/sh\necho $1\n"
JAVASCRIPT = "#!/usr/bin/env node\nexport const double = number => 2 * missing;\n"


class Lint(unittest.TestCase):
    def expect(self, tool, text, suffix, exempt, *, reads_tests):
        """Writes the same fault into several files, and checks which of them the tool reports."""
        expected = {f"one/module{suffix}": True, "one/run": True, "two/run": True, "one/tests/case": reads_tests}
        expected |= {"tests/harness": True, exempt: False, f"node_modules/other{suffix}": False}
        with tempfile.TemporaryDirectory() as root:
            for name in expected:
                path = Path(root, name)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_text(text.split("\n", 1)[1] if path.suffix else text)
                path.chmod(0o644 if path.suffix else 0o755)
            command = [LINT, "--root", root, tool]
            result = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
        if f"skipped: {tool} is not installed" in result.stdout:
            print(f"\nskipped: {tool} is not installed", flush=True)
            return
        self.assertEqual({name: name in result.stdout for name in expected}, expected, result)
        self.assertEqual(result.returncode, 1)

    def test_ruff(self):
        self.expect("ruff", PYTHON, ".py", "tests/system/clients/run", reads_tests=True)

    def test_mypy(self):
        self.expect("mypy", PYTHON, ".py", "tests/system/clients/run", reads_tests=False)

    def test_shellcheck(self):
        self.expect("shellcheck", SHELL, ".sh", "scripts/setup", reads_tests=True)

    def test_eslint(self):
        self.expect("eslint", JAVASCRIPT, ".mjs", "tests/system/browser/pages/walk.mjs", reads_tests=True)

    def test_tsc(self):
        self.expect("tsc", JAVASCRIPT, ".mjs", "tests/system/browser/pages/walk.mjs", reads_tests=False)
