#!/usr/bin/env python3
"""Print the last lines of a test run: the slowest tests, the time of each label, every skip with its reason,
the end of each failed test's output, the failed tests, and the totals.

usage: summary.py RESULTS.xml...        files written by `ctest --output-junit`

A test reports what it leaves out with a line "SKIPPED: reason".  Exit status 77 and cmocka's skip() count as skips even
without such a line.  With CI=true, a skip that allowed-skips.txt does not list is a failure.

Exit status: 0 if nothing failed, otherwise 1."""
import os
import re
import sys
import textwrap
from collections import defaultdict
from pathlib import Path
from typing import Iterator, NamedTuple
from xml.etree import ElementTree

ALLOWED = Path(__file__).with_name("allowed-skips.txt")
SLOWEST_COUNT = 20
LAST_LINE_COUNT = 40
NO_REASON = "no reason was given"
CASE_MARK = re.compile(r"\[ +(RUN|OK|FAILED|SKIPPED) +\] (\w+)$")
REASON = re.compile(r"\b(SKIPPED|NOT APPLICABLE): (.+)")


class Skip(NamedTuple):
    test: str
    case: str  # empty unless the skip is inside a cmocka case
    reason: str


class Duration(NamedTuple):
    seconds: float
    test: str
    labels: list[str]


def find_skips(test: str, output: str) -> Iterator[Skip]:
    """Yield the skips in the output of one test.  cmocka repeats skipped cases at its end; they count once."""
    case, explained = "", False
    for line in output.splitlines():
        if reason := REASON.search(line):
            explained = True
            if reason[1] == "SKIPPED":
                yield Skip(test, case, reason[2].strip())
        elif mark := CASE_MARK.search(line):
            if mark[1] == "SKIPPED" and mark[2] == case and not explained:
                yield Skip(test, case, NO_REASON)
            case, explained = mark[2] if mark[1] == "RUN" else "", False


def read_results(path: str) -> tuple[list[str], list[str], list[Skip]]:
    """Return the tests that passed in full, those that failed, and the skips."""
    passed, failed, skips = [], [], []
    for element in ElementTree.parse(path).iter("testcase"):
        test, status = element.attrib["name"], element.attrib["status"]
        found = list(find_skips(test, element.findtext("system-out", "")))
        not_run = element.find("skipped")
        if status == "disabled":
            found.append(Skip(test, "", "the test is disabled"))
        elif not_run is not None and not_run.attrib["message"].startswith("SKIP_"):
            found = found or [Skip(test, "", NO_REASON)]
        elif status != "run":  # includes a test whose program is missing
            failed.append(test)
        elif not found:
            passed.append(test)
        skips += found
    return passed, failed, skips


def read_durations(path: str) -> Iterator[Duration]:
    """Name each test with its build, because two builds may run it."""
    for element in ElementTree.parse(path).iter("testcase"):
        labels = element.find("properties/property[@name='cmake_labels']")
        yield Duration(float(element.attrib["time"]), f"{element.attrib['name']} ({Path(path).parent.name})",
                       ["(none)"] if labels is None else labels.attrib["value"].split(";"))


def read_failure_outputs(path: str) -> Iterator[str]:
    """Yield the end of each failed test's output, where test runners name the cause."""
    for element in ElementTree.parse(path).iter("testcase"):
        lines = element.findtext("system-out", "").strip().splitlines()[-LAST_LINE_COUNT:]
        if element.attrib["status"] == "fail" and lines:
            yield "\n  ".join([f"The output of {element.attrib['name']} ends with:", *lines])


def print_durations(durations: list[Duration]) -> None:
    by_label: defaultdict[str, float] = defaultdict(float)
    print("\nSlowest tests:")
    for rank, duration in enumerate(sorted(durations, reverse=True)):
        if rank < SLOWEST_COUNT:
            print(f"{duration.seconds:8.1f} s  {duration.test}")
        for label in duration.labels:
            by_label[label] += duration.seconds
    print("\nTime by label (tests overlap, and count for each of their labels):")
    for label in sorted(by_label, key=lambda label: -by_label[label]):
        print(f"{by_label[label]:8.1f} s  {label}")


def is_allowed(skip: Skip) -> bool:
    rows = (line.split(": ", 1) for line in ALLOWED.read_text().splitlines() if line and not line.startswith("#"))
    return any(skip.test == test and skip.reason.startswith(reason) for test, reason in rows)


def print_wrapped(text: str, indent: int) -> None:
    print(textwrap.fill(text, 80, initial_indent=" " * indent, subsequent_indent=" " * indent, break_long_words=False,
                        break_on_hyphens=False))


def print_skips(title: str, skips: list[Skip]) -> None:
    """Print each reason once, followed by the tests and cases that gave it."""
    names = defaultdict(list)
    for skip in dict.fromkeys(skips):
        names[skip.reason].append(f"{skip.test} ({skip.case})" if skip.case else skip.test)
    if names:
        print(f"\n{title}")
    for reason, tests in names.items():
        print_wrapped(reason, 2)
        print_wrapped(", ".join(tests), 6)


def main(paths: list[str]) -> int:
    passed, failed, skips = [], [], []
    durations: list[Duration] = []
    outputs: list[str] = []
    for path in paths:
        try:
            results = read_results(path)
            durations += read_durations(path)
            outputs += read_failure_outputs(path)
        except (OSError, ElementTree.ParseError) as error:
            results = [], [f"{path} (no results: {error})"], []
        passed += results[0]
        failed += results[1] if any(results) else [f"{path} (no tests ran)"]
        skips += results[2]
    if durations:
        print_durations(durations)
    refused = [skip for skip in skips if os.environ.get("CI") == "true" and not is_allowed(skip)]
    print_skips("Skipped:", [skip for skip in skips if skip not in refused])
    print_skips("Skipped, which is a failure with CI=true (tests/summary/allowed-skips.txt):", refused)
    for output in outputs:
        print(f"\n{output}")
    if failed:
        print("\nFailed:")
        print_wrapped(", ".join(failed), 2)
    failed += {skip.test for skip in refused} - set(failed)
    print(f"\n{len(passed)} passed, {len(failed)} failed, {len({skip.test for skip in skips} - set(failed))} skipped")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]) if len(sys.argv) > 1 else __doc__)
