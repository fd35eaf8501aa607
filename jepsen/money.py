#!/usr/bin/env python3
"""Run the money workloads in every environment until enough transfers are checked, and print one table.

Exit status: 0 all runs are valid, 1 one is invalid, 2 one is undecided, 3 the harness failed."""
import argparse
import concurrent.futures
import itertools
import json
import os
import re
import subprocess
import sys
from typing import Any, NamedTuple


class Environment(NamedTuple):
    workload: str
    faults: str
    least_seconds: int = 0
    fault_ms: int = 5000


# The longest first. In reuse an xid comes again after the shortest retention, which is a minute.
ENVIRONMENTS = {
    "reuse": Environment("money-reuse", "kill", 90),
    "cutoff": Environment("money-cutoff", "kill", 50),
    "restore": Environment("money", "restore"),
    "careless": Environment("money-careless", "kill", fault_ms=12000),
    "careless-restore": Environment("money-careless", "restore", fault_ms=12000),
    "lagging": Environment("money-lagging", "kill"),
    "failover": Environment("money-failover", "kill"),
    "switchover": Environment("money-switchover", "kill"),
    "migration": Environment("money-migration", "kill"),
    "procedures": Environment("money-procedures", "kill"),
    "pooler": Environment("money-pooler", "kill"),
    "settings": Environment("money-settings", "kill"),
    "tenants": Environment("money-tenants", "kill"),
    "instances": Environment("money-instances", "kill"),
}
# Heading and figure; jepsen/README.md explains them.
COLUMNS = {"transfers": "transfers", "settled": "settled", "flagged": "flagged", "wrong": "flaggedMismatches",
           "stopped": "stopped", "forgotten": "forgotten", "stuck": "stuck", "SILENT": "silentMismatches"}
# By exit status, the worst first.
VERDICTS = {1: "INVALID", 3: "FAILED", 2: "unknown", 0: "valid"}


class Result(NamedTuple):
    environment: str
    status: int
    figures: dict[str, Any]
    detail: str


def run_environment(options: argparse.Namespace, name: str, seed: int) -> Result:
    environment = ENVIRONMENTS[name]
    command = [os.path.join(options.build, "jepsen/harness/assent-jepsen"), "--workload", environment.workload,
               "--faults", environment.faults, "--seconds", str(max(options.seconds, environment.least_seconds)),
               "--workers", str(options.workers), "--rate", "0", "--fault-ms", str(environment.fault_ms), "--seed", str(seed),
               "--snapshot-entries", "20000", "--loopback", "--out", options.out,
               "--assentd", options.assentd or os.path.join(options.build, "node/assentd")]
    done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")
    folder = re.search(r"changes of leader; (.*)", done.stdout)
    if folder is None or done.returncode not in VERDICTS:
        return Result(name, 3, {}, "\n".join(done.stdout.splitlines()[-20:]))
    with open(os.path.join(folder[1], "results.json"), encoding="utf-8") as file:
        results = json.load(file)
    return Result(name, done.returncode, results.get("figures", {}), f"{results['why']}\n  {folder[1]}")


def count_transfers(results: list[Result]) -> int:
    return sum(result.figures.get("transfers", 0) for result in results)


def run_matrix(options: argparse.Namespace) -> list[Result]:
    """Every environment runs once. They take further turns while transfers are lacking and all is valid."""
    results: list[Result] = []
    running: set[concurrent.futures.Future[Result]] = set()
    with concurrent.futures.ThreadPoolExecutor(options.jobs) as pool:
        for started, name in enumerate(itertools.cycle(options.environments)):
            repeats = started >= len(options.environments)
            while running and (len(running) == options.jobs or repeats and has_enough(options, results, len(running))):
                ended, running = concurrent.futures.wait(running, return_when=concurrent.futures.FIRST_COMPLETED)
                for future in ended:
                    results.append(future.result())
                    print(f"{results[-1].environment}: {VERDICTS[results[-1].status]}; "
                          f"{count_transfers(results)} of {options.transfers} transfers", file=sys.stderr)
            if repeats and has_enough(options, results, 0):
                break
            running.add(pool.submit(run_environment, options, name, options.seed + started))
    return results


def has_enough(options: argparse.Namespace, results: list[Result], running: int) -> bool:
    """Runs in progress are expected to add as many transfers as the average one."""
    if not results:
        return True  # nothing is known before the first run has ended
    expected = count_transfers(results) * (len(results) + running) / len(results)
    return expected >= options.transfers or any(result.status != 0 for result in results)


def find_worst(results: list[Result]) -> int:
    return next(status for status in VERDICTS if any(result.status == status for result in results))


def print_table(results: list[Result]) -> None:
    rows: dict[str, list[Result]] = {}
    for name in ENVIRONMENTS:
        rows[name] = [result for result in results if result.environment == name]
    rows["all"] = results
    print("environment      runs", *(f"{heading:>6}" for heading in COLUMNS), "verdict")
    for name, runs in rows.items():
        cells = (f"{sum(run.figures.get(figure, 0) for run in runs):>{max(len(heading), 6)}}"
                 for heading, figure in COLUMNS.items())
        if runs:
            print(f"{name:<16} {len(runs):>4}", *cells, VERDICTS[find_worst(runs)])
    for result in results:
        if result.status != 0:
            print(f"\n{result.environment}: {result.detail}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", help="the build folder")
    parser.add_argument("--assentd", help="another node program than that of the build")
    parser.add_argument("--transfers", type=int, default=100000, help="at least so many (%(default)s)")
    parser.add_argument("--environments", nargs="+", choices=ENVIRONMENTS, default=list(ENVIRONMENTS),
                        metavar="NAME", help=", ".join(ENVIRONMENTS))
    parser.add_argument("--seconds", type=int, default=200, help="of each run (%(default)s)")
    parser.add_argument("--jobs", type=int, default=4, help="runs at a time (%(default)s)")
    parser.add_argument("--workers", type=int, default=24, help="clients of each run (%(default)s)")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--out", default="jepsen-runs", help="folder for the runs (%(default)s)")
    options = parser.parse_args()
    if options.jobs < 1:
        parser.error("--jobs must be at least 1")
    results = run_matrix(options)
    print_table(results)
    return find_worst(results)


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
    except OSError as error:
        print(f"money.py: {error}", file=sys.stderr)
        sys.exit(3)
