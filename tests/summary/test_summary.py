#!/usr/bin/env python3
"""A real ctest runs small projects that skip in every known way, and summary.py must report each of them.

usage: test_summary.py SKIPPING_CASES        the program built from skipping_cases.c"""
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
CASES = sys.argv.pop(1)


def run_summary(tests, ci):
    """Return the exit status and the paragraphs of the summary."""
    with tempfile.TemporaryDirectory() as build:
        Path(build, "CTestTestfile.cmake").write_text(tests)
        subprocess.run([HERE / "run.sh", build], capture_output=True, check=False)
        done = subprocess.run([HERE / "summary.py", f"{build}/results.xml"], env={**os.environ, "CI": ci},
                              stdout=subprocess.PIPE, text=True, check=False)
    return done.returncode, done.stdout.strip().split("\n\n")


def summarize(tests, ci):
    """Return the exit status and the summary without its durations, with its white space collapsed."""
    status, paragraphs = run_summary(tests, ci)
    return status, " ".join(word for text in paragraphs if not text.startswith(("Slowest", "Time")) for word in text.split())


def shell_test(script, properties="SKIP_RETURN_CODE 77", name="t"):
    return f"add_test({name} /bin/sh -c [[{script}]])\nset_tests_properties({name} PROPERTIES {properties})\n"


class Summary(unittest.TestCase):
    def test_every_kind_of_skip_is_named_and_fails_only_in_ci(self):
        for tests, expected in [
            (shell_test("echo 'SKIPPED: 没有 <server>' >&2; exit 77"), "没有 <server> t"),
            (shell_test("exit 77"), "no reason was given t"),
            (shell_test("seq 100000; echo 'SKIPPED: one part'; seq 100000"), "one part t"),
            (shell_test("echo absent", "SKIP_REGULAR_EXPRESSION absent"), "no reason was given t"),
            (shell_test("true", "DISABLED ON"), "the test is disabled t"),
            (f"add_test(t {CASES})", "needs 2 disks t (skips_with_a_reason) no reason was given t (skips_silently)"),
        ]:
            with self.subTest(tests):
                self.assertEqual(summarize(tests, ""), (0, f"Skipped: {expected} 0 passed, 0 failed, 1 skipped"))
                status, text = summarize(tests, "true")
                self.assertEqual(status, 1)
                self.assertTrue(text.endswith(f": {expected} 0 passed, 1 failed, 0 skipped"), text)

    def test_an_allowed_skip_needs_both_its_test_and_its_reason(self):
        reason = "this machine has no IPv6 loopback address"
        for name, given, status in [("test_caller_http1", reason, 0), ("test_caller_http1", "another reason", 1),
                                    ("other", reason, 1)]:
            result = summarize(shell_test(f"echo 'SKIPPED: {given}'", name=name), "true")
            self.assertEqual(result[0], status)
            self.assertIn(f"{given} {name}", result[1])

    def test_a_clean_run_has_only_totals(self):
        self.assertEqual(summarize(shell_test("true"), "true"), (0, "1 passed, 0 failed, 0 skipped"))

    def test_ctest_reports_the_labels(self):
        _, paragraphs = run_summary(shell_test("true", 'LABELS "a;b"') + shell_test("true", name="u"), "")
        self.assertCountEqual([line.split()[-1] for line in paragraphs[1].splitlines()[1:]], ["a", "b", "(none)"])

    def test_the_slowest_tests_come_first_and_labels_add_up(self):
        cases = "".join(f'<testcase name="t{i}" time="{i}" status="run"><properties><property name="cmake_labels" '
                        f'value="all;{"odd" if i % 2 else "even"}"/></properties></testcase>' for i in range(25))
        with tempfile.TemporaryDirectory() as build:
            Path(build, "results.xml").write_text(f"<testsuite>{cases}</testsuite>")
            text = subprocess.check_output([HERE / "summary.py", f"{build}/results.xml"], text=True)
        slowest, labels, _ = ([line.split()[:3] for line in part.splitlines()[1:]] for part in text.strip().split("\n\n"))
        self.assertEqual(slowest, [[f"{i}.0", "s", f"t{i}"] for i in range(24, 4, -1)])
        self.assertEqual(labels, [["300.0", "s", "all"], ["156.0", "s", "even"], ["144.0", "s", "odd"]])

    def test_failures_and_missing_programs_fail(self):
        for tests in (shell_test("exit 1"), "add_test(t /nonexistent/program)"):
            self.assertEqual(summarize(tests, ""), (1, "Failed: t 0 passed, 1 failed, 0 skipped"))

    def test_only_a_failed_test_shows_the_end_of_its_output(self):
        last = " ".join(map(str, range(961, 1001)))
        self.assertEqual(summarize(shell_test("seq 1000; exit 1") + shell_test("echo fine", name="u"), ""),
                         (1, f"The output of t ends with: {last} Failed: t 1 passed, 1 failed, 0 skipped"))

    def test_a_run_without_tests_fails(self):
        self.assertEqual(summarize("", "")[0], 1)


if __name__ == "__main__":
    unittest.main()
