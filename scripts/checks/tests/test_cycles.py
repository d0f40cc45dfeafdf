"""Runs scripts/cycles on small crates."""

import subprocess
import tempfile
import unittest
from pathlib import Path

CYCLES = Path(__file__).resolve().parents[2] / "cycles"
CRATE = {"lib.rs": "pub use a::{Thing};", "a.rs": "use crate::b::Other;", "b/mod.rs": "", "c.rs": ""}


def check(file, text):
    with tempfile.TemporaryDirectory() as root:
        for name, content in {**CRATE, file: text}.items():
            path = Path(root, "crate/src", name)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(content)
        Path(root, "crate/Cargo.toml").touch()
        return subprocess.run([CYCLES, root], capture_output=True, text=True, timeout=60, check=False)


class Cycles(unittest.TestCase):
    def test_each_kind_of_import_closes_a_cycle(self):
        for file, text in [
            ("b/mod.rs", "use super::a::Thing;"),
            ("b/inner.rs", "use super::super::a;"),
            ("b/inner.rs", "use crate::{c::{One, Two}, a};"),
            ("b/inner.rs", "fn f(_: crate::Thing) {}"),
        ]:
            with self.subTest(text):
                result = check(file, text)
                self.assertEqual(result.returncode, 1)
                self.assertIn(f"crate/src/{file} uses a", result.stdout)

    def test_tests_comments_and_inner_names_do_not_count(self):
        for file, text in [
            ("b/tests.rs", "use crate::a;"),
            ("b/mod.rs", "#[cfg(test)]\nmod tests {\n    use crate::a;\n}\n"),
            ("b/mod.rs", "/// See [`crate::a`]."),
            ("b/inner.rs", "use super::a;"),
            ("b/inner.rs", "use crate::{c::{One, a}};"),
        ]:
            with self.subTest(text):
                self.assertEqual(check(file, text).returncode, 0)
