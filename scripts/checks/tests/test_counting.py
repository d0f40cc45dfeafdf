"""Runs small tables of real commands through the runner of scripts/test."""

import os
import re
import shlex
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

CHECKS = Path(__file__).resolve().parent.parent
RUNNER = [sys.executable, CHECKS / "runner.py"]
RUST_TESTS = """
#[test] fn passes() { println!("nothing is skipped: all is here"); }
#[test] fn skips() { eprintln!("skipped: no root"); eprintln!("skipped: no /proc"); }
#[test] fn skips_in_a_thread() { std::thread::spawn(|| println!("skipped: no root")).join().unwrap(); }
#[test] fn skips_and_fails() { eprintln!("skipped: no disk"); panic!(); }
#[test] fn exits() { std::process::exit(3); }
#[test] #[ignore] fn is_ignored() {}
"""


def run(table, *names):
    return subprocess.run([*RUNNER, *names], input=table, capture_output=True, text=True, timeout=120, check=False)


class Counting(unittest.TestCase):
    def expect(self, table, counts, *names):
        result = run(table, *names)
        line = "{} passed, {} failed, {} skipped".format(*counts)
        self.assertEqual(result.stdout.splitlines()[-1], line, result)
        self.assertEqual(result.returncode, 1 if counts[1] else 0)
        return result.stdout

    def test_counts_of_one_check(self):
        cargo = "echo 'test result: ok. {} passed; 0 failed; {} ignored; 0 measured'".format
        for command, counts in {
            "printf 'no newline \\377'": (1, 0, 0),
            "false | cat": (0, 1, 0),
            "false; true": (0, 1, 0),
            "./no-such-program": (0, 1, 0),
            "kill -KILL $$": (0, 1, 0),
            "echo skipped: a >&2; echo skipped: b": (0, 0, 1),
            "echo skipped: a; false": (0, 1, 0),
            "echo clients: 6 passed, 0 failed": (6, 0, 0),
            "echo clients: 6 passed, 0 failed; false": (6, 1, 0),
            "echo clients: 4 passed, 2 failed; false": (4, 2, 0),
            "echo clients: 4 passed, 2 failed": (4, 2, 0),
            "echo skipped: a; echo clients: 6 passed, 0 failed": (5, 0, 1),
            "echo skipped: a; echo tests: 5 passed, 0 failed, 1 skipped": (5, 0, 1),
            f"{cargo(2, 1)}; {cargo(3, 0)}": (5, 0, 1),
            f"echo Total: 5 passed, 2 failed; {cargo(1, 0)}": (1, 0, 0),
            "echo Total: 5 passed, 2 failed; false": (0, 1, 0),
            cargo(0, 0): (0, 1, 0),
        }.items():
            with self.subTest(command):
                self.expect(f"one 60 {command}", counts)

    def test_checks_run_after_a_failure(self):
        output = self.expect("a 60 false\nb 60 true\nc 60 echo skipped: no root", (1, 1, 1))
        self.assertRegex(output, r"== b took \d+\.\d s")
        self.assertIn("skipped in c: no root\nTo repeat the failed checks: scripts/test a\n", output)

    def test_the_summary_repeats_the_end_of_each_failed_check(self):
        output = self.expect("[ci background]\na 60 seq 1000; false\n[ci]\nb 60 echo fine", (1, 1, 0))
        summary = output.partition("== a failed. Its last lines:\n")[2]
        self.assertTrue(summary.startswith("921\n922\n"), summary)
        self.assertIn("\n1000\n\ncheck ", summary)
        self.assertNotIn("b failed", output)

    def test_only_named_checks_run(self):
        self.expect("a 60 true\nb 60 false\nc 60 true", (2, 0, 0), "a", "c")
        unknown = run("a 60 true", "a", "b")
        self.assertEqual((unknown.returncode, unknown.stdout), (2, ""))
        self.assertIn("unknown check b; choose from a", unknown.stderr)

    def test_each_level_includes_the_ones_before_it(self):
        table = "[quick]\na 9 true\n[ci]\nb 9 true\n[all x]\nc 9 true\n[release x]\nd 9 true\n[release y]\ne 9 true"
        for options, names in {
            "--quick": "a",
            "--ci": "ab",
            "--ci --rest": "b",
            "": "abc",
            "--rest": "bc",
            "--release": "abcde",
            "--part x": "cd",
            "--part ci --part y": "abe",
            "e a": "ae",
        }.items():
            with self.subTest(options):
                output = self.expect(table, (len(names), 0, 0), *options.split())
                self.assertEqual(re.findall(r"== (\w) took", output), list(names))
        for options in ("--part z", "--quick --rest", "--ci --part x", "--quick e"):
            self.assertEqual(run(table, *options.split()).returncode, 2, options)
        self.assertIn("these options leave out e", run(table, "--quick", "e").stderr)

    def test_cpu_time_belongs_to_the_check_whose_processes_used_it(self):
        spin = shlex.join([sys.executable, "-c", "import time; any(time.process_time() > 0.5 for _ in iter(int, 1))"])
        output = self.expect(f"[ci]\na 60 {spin}; {spin}; true\nb 60 sleep 1", (2, 0, 0))
        busy, idle = map(float, re.findall(r"([\d.]+) s of CPU time", output))
        self.assertGreaterEqual(busy, 1)
        self.assertLess(idle, 0.5)

    def test_background_checks_run_beside_the_slow_ones_and_can_fail(self):
        with tempfile.TemporaryDirectory() as folder:
            meet = "cd {}; touch {}; until [ -e {} ]; do sleep 0.05; done".format
            table = f"[ci background]\nb 20 {meet(folder, 'b', 'a')}; nice\nc 20 false\n"
            table += f"[ci]\na 20 {meet(folder, 'a', 'b')}"
            self.assertIn("\n19\n", self.expect(table, (2, 1, 0)))

    def test_a_background_check_waits_for_earlier_slow_ones_but_not_for_another_background_check(self):
        with tempfile.TemporaryDirectory() as folder:
            table = f"""[ci background]
                a 20 until [ -e {folder}/c ]; do sleep 0.05; done
                \n[ci]
                b 20 sleep 0.3; touch {folder}/b
                \n[ci background]
                c 20 mv {folder}/b {folder}/c"""
            self.expect(table, (3, 0, 0))

    def test_stopping_the_runner_ends_the_background_check(self):
        with tempfile.TemporaryDirectory() as folder:
            table = f"""[ci background]
                b 600 echo $$ >{folder}/id; exec sleep 200
                \n[ci]
                a 60 until [ -s {folder}/id ]; do sleep 0.05; done; cat {folder}/id; exec sleep 200"""
            self.expect_that_stopping_ends_the_printed_process(table)

    def test_a_time_out_fails_even_if_the_check_then_exits_with_0(self):
        output = self.expect("a 1 trap 'wait; exit 0' TERM; sleep 200 & wait\nb 60 true", (1, 1, 0))
        self.assertIn("stopped at its limit of 1 s", output)

    def test_stopping_the_runner_ends_the_processes_of_the_check(self):
        table = "a 60 trap wait TERM; sh -c 'echo $$; exec sleep 200' & wait"
        self.expect_that_stopping_ends_the_printed_process(table)

    def expect_that_stopping_ends_the_printed_process(self, table):
        with subprocess.Popen(RUNNER, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as runner:
            runner.stdin.write(table)
            runner.stdin.close()
            child = int(next(line for line in runner.stdout if line.strip().isdigit()))
            runner.terminate()
            self.assertNotEqual(runner.wait(60), 0)
        self.assertRaises(ProcessLookupError, os.kill, child, 0)

    def test_rust_tests(self):
        for source, counts in {RUST_TESTS: (1, 2, 3), "does not compile": (0, 1, 0)}.items():
            with self.subTest(source), tempfile.TemporaryDirectory() as folder:
                Path(folder, "Cargo.toml").write_text('[package]\nname = "sample"\n[lib]\npath = "lib.rs"\n[workspace]')
                Path(folder, "lib.rs").write_text(source)
                nextest = shlex.join([sys.executable, str(CHECKS / "nextest.py")])
                self.expect(f"rust 100 cd {shlex.quote(folder)}; CARGO_TARGET_DIR=target {nextest}", counts)
