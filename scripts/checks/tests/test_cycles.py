"""Runs scripts/cycles on small crates."""

import subprocess
import tempfile
import unittest
from pathlib import Path

CYCLES = Path(__file__).resolve().parents[2] / "cycles"
CRATE = {"lib.rs": "pub use a::{Thing};", "a.rs": "use crate::b::Other;", "b/mod.rs": "", "c.rs": ""}
SHARD = {
    "shard/mod.rs": """//! | 2 | High | `finish`, `run::view` |
//! | 1 | Low | `run`, `request_ids`, `submission` |
pub use finish::{Thing};
""",
    # The exceptions. This list only shrinks.
    "shard/request_ids/run_keys.rs": "use crate::shard::finish;",
    "shard/submission/blind.rs": "use crate::shard::finish;",
}


def check(file: str, text: str) -> subprocess.CompletedProcess[str]:
    crate, files = ("statemachine", SHARD) if file.startswith("shard/") else ("crate", CRATE)
    with tempfile.TemporaryDirectory() as root:
        for name, content in {**files, file: text}.items():
            path = Path(root, crate, "src", name)
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(content)
        Path(root, crate, "Cargo.toml").touch()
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


class Layers(unittest.TestCase):
    def test_each_break_of_the_layers_is_refused(self) -> None:
        for file, text, error in [
            ("run/mod.rs", "use super::finish;", "uses finish"),
            ("run/a.rs", "fn f() { crate::shard::finish::all::<u8>(); }", "uses finish"),
            ("run/a.rs", "use crate::{shard::{run::{self, b}, finish as end}};", "uses finish"),
            ("run/a.rs", "use crate::shard::Thing;", "uses finish"),
            ("run/a.rs", "use crate::shard::*;", "uses *"),
            ("run/a.rs", "use super::view::show;", "uses run::view"),
            ("submission/a.rs", "use crate::shard::run;\nfn f() { run::view::show(); }", "uses run::view"),
            ("submission/blind.rs", "", "no longer uses finish"),
            ("new.rs", "", "has no layer"),
        ]:
            with self.subTest(file=file, text=text):
                result = check(f"shard/{file}", text)
                self.assertEqual(result.returncode, 1)
                self.assertIn(f"{file} {error}", result.stdout)

    def test_the_same_layer_and_lower_ones_are_allowed(self) -> None:
        result = check("shard/run/view.rs", "use crate::shard::{finish, submission};")
        self.assertEqual((result.returncode, result.stdout), (0, ""))
