#!/usr/bin/env python3
"""Flip bits in the files of stopped and running nodes, then read, write, back up, restore and replace a node.

Exit status: 0 all is well, 1 a result was wrong or a node crashed or got stuck, 3 the harness failed."""
import argparse
import json
import os
import resource
import shutil
import signal
import sys
import tempfile
import threading
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

from cluster import Stuck, Unavailable, interrupted, reserve_port
from model import Wrong
from prepare import LAYOUTS, Prepared, copy_directory, prepare
from targets import KINDS, count_tables_by_level
from trial import FAILURES, RESULTS, STATES, Plan, Trial, list_situations, plan_damage

KEPT_MAX = 20


class Runner:
    def __init__(self, options: argparse.Namespace, scratch: Path, ports: ExitStack) -> None:
        self.options = options
        self.scratch = scratch
        self.ports = ports
        self.prepared: dict[str, Prepared] = {}
        self.locks = {layout: threading.Lock() for layout in LAYOUTS}
        self.reporting = threading.Lock()
        self.counts: Counter[tuple[str, str]] = Counter()
        self.kept = 0

    def obtain_data(self, layout: str) -> Prepared:
        if layout not in self.prepared:
            directory = self.scratch / layout
            self.prepared[layout] = prepare(self.options.build, LAYOUTS[layout], directory, self.options.seed, self.ports)
            if self.options.verbose:
                levels = count_tables_by_level(directory / "stopped/1")
                print(f"layout {layout}: {len(self.prepared[layout].model.sagas)} sagas, tables by level {levels}")
        return self.prepared[layout]

    def load_damage(self, directory: Path) -> Plan:
        plan = Plan(*json.loads((directory / "plan.json").read_text()))
        self.prepared[plan.layout] = Prepared.load(directory / "before")
        for port in self.prepared[plan.layout].members:
            reserve_port(self.ports, port)
        return plan

    def run_damage(self, plan: Plan) -> None:
        directory = self.scratch / f"damage-{plan.number}"
        with ExitStack() as exclusive:
            exclusive.enter_context(self.locks[plan.layout])
            if interrupted.is_set():
                return
            trial = Trial(self.options.build, plan, self.obtain_data(plan.layout), directory)
            if LAYOUTS[plan.layout].nodes == 1:  # the data of several nodes contains their ports
                exclusive.close()
            result = trial.run()
        with self.reporting:
            if not interrupted.is_set():
                self.report(trial, result)
        shutil.rmtree(directory)

    def report(self, trial: Trial, result: str) -> None:
        plan = trial.plan
        self.counts[plan.kind, result] += 1
        lines = [f"{plan}: {result}", str(trial.flip), f"steps: {', '.join(trial.steps)}",
                 *dict.fromkeys(f"{event}: {line}" for event, line in trial.events)]
        if result in FAILURES and self.kept < KEPT_MAX:
            self.kept += 1
            self.options.out.mkdir(parents=True, exist_ok=True)
            kept = Path(tempfile.mkdtemp(prefix=f"damage-{plan.seed}-{plan.number}-", dir=self.options.out))
            copy_directory(trial.cluster.directory, kept / "after")
            trial.prepared.save(kept / "before")
            (kept / "plan.json").write_text(json.dumps(plan))
            (kept / "result.txt").write_text("\n".join(lines) + "\n")
            lines.append(f"repeat: {sys.argv[0]} {self.options.build} --repeat {kept}")
        if result in FAILURES or self.options.verbose:
            print(*lines, sep="\n  ", flush=True)
        elif self.counts.total() % 100 == 0:
            print(f"{self.counts.total()} damages", file=sys.stderr)

    def run(self, plans: list[Plan]) -> None:
        with ThreadPoolExecutor(self.options.jobs) as pool:
            try:
                for _ in pool.map(self.run_damage, plans):
                    pass
            finally:
                interrupted.set()


def print_table(counts: Counter[tuple[str, str]]) -> None:
    print(f"{'file':<10}", "damages", *(f"{result:>7}" for result in RESULTS))
    for name, kinds in [*((kind, [kind]) for kind in KINDS), ("all", list(KINDS))]:
        row = {result: sum(counts[kind, result] for kind in kinds) for result in RESULTS}
        if any(row.values()):
            print(f"{name:<10} {sum(row.values()):>7}", *(f"{count:>{max(len(result), 7)}}" for result, count in row.items()))


def choose_scratch_parent() -> str | None:
    """No power is lost here, so syncing to a disk would only take time."""
    usable = os.access("/dev/shm", os.W_OK) and shutil.disk_usage("/dev/shm").free > 4 << 30
    return "/dev/shm" if usable and "TMPDIR" not in os.environ else None


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=Path, help="the build folder")
    parser.add_argument("--damages", type=int, default=1000, help="how many (%(default)s)")
    parser.add_argument("--first", type=int, default=1, help="the number of the first damage (%(default)s)")
    parser.add_argument("--seed", type=int, default=1)
    for name, choices in ("kinds", list(KINDS)), ("layouts", list(LAYOUTS)), ("states", STATES):
        parser.add_argument(f"--{name}", nargs="+", choices=choices, default=choices, metavar="NAME", help=", ".join(choices))
    parser.add_argument("--repeat", type=Path, metavar="FOLDER", help="repeat the damage that was kept in this folder")
    parser.add_argument("--jobs", type=int, default=4, help="damages at a time (%(default)s)")
    parser.add_argument("--out", type=Path, default="jepsen-runs", help="folder for the failures (%(default)s)")
    parser.add_argument("--verbose", action="store_true", help="describe every damage")
    options = parser.parse_args()
    if options.jobs < 1 or options.damages < 1:
        parser.error("--jobs and --damages must be at least 1")
    options.kinds = [kind for kind in options.kinds if list_situations(kind, options.layouts, options.states)]
    if not options.kinds:
        parser.error("these kinds of files do not occur in these layouts and states")
    return options


def main() -> int:
    options = parse_options()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    with tempfile.TemporaryDirectory(prefix="assent-damage-", dir=choose_scratch_parent()) as scratch, ExitStack() as ports:
        runner = Runner(options, Path(scratch), ports)
        runner.run([runner.load_damage(options.repeat)] if options.repeat else
                   [plan_damage(options.seed, number, options.kinds, options.layouts, options.states)
                    for number in range(options.first, options.first + options.damages)])
    print_table(runner.counts)
    return int(any(result in FAILURES for _, result in runner.counts))


if __name__ == "__main__":
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        sys.exit(130)
    except (OSError, RuntimeError, Stuck, Unavailable, Wrong) as error:
        print(f"run.py: the harness failed: {error!r}", file=sys.stderr)
        sys.exit(3)
