#!/usr/bin/env python3
"""Measures processes in Go and Python, beside the workflows of DBOS.  run.py describes the setting and the rows' protocol.

`prepare BUILD processes` prints a language's command, whose arguments are a coordinator, a variation and a number:

    three    an order is a process of three transactions, from its start to its end
    signal   an order's time is from a signal to the first statement of the transaction that follows the wait
    waiting  an order starts a process, and leaves it at its wait
    calls    an order is a process with that number of transactions
    sleeps   the same with sleeps of a millisecond, after each of which the function is replayed

With `--seconds 1 --waiting 100 100 --positions 20`, a run shows that each row works, but its figures mean nothing.
"""
import argparse
import contextlib
import dataclasses
import json
import statistics
import subprocess
import time
from pathlib import Path

from run import HERE, ROUNDS, Description, Row, isolate_network, read_cpu_seconds, start_rows, take_turns, warm_up

LANGUAGES = "go", "python"
COORDINATORS = {"assent": "assent", "DBOS": "dbos"}
RATE_TARGET, SIGNAL_TARGET_MS, GROWTH_TARGET = 1, 20, 15
FACTOR = 10  # between the small and the large size
SLICE_S, IDLE_S = 0.1, 2


@dataclasses.dataclass
class Cost:
    """Of the orders that a row has placed."""

    row: Row
    orders: int = 0
    seconds: float = 0
    cpu_seconds: float = 0  # of the application, the database and the nodes

    def add_orders(self, count: int, slice_s: float) -> None:
        """Until there are at least `count`."""
        before = sum(read_cpu_seconds(self.row.pids).values())
        while self.orders < count:
            result = self.row.place_orders(self.row.threads, slice_s)
            self.orders, self.seconds = self.orders + result["orders"], self.seconds + result["seconds"]
        self.cpu_seconds += sum(read_cpu_seconds(self.row.pids).values()) - before

    def scale(self, orders: int) -> list[float]:
        """The time and the CPU time of exactly that number."""
        return [total * orders / self.orders for total in (self.seconds, self.cpu_seconds)]


def read_memory_mb(pids: list[int]) -> float:
    """Without mapped files."""
    lines = (line.split() for pid in pids for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    return sum(int(words[1]) for words in lines if words[0] == "RssAnon:") / 1024


def measure_signal_ms(row: Row, seconds: float) -> float:
    return float(row.place_orders(1, seconds)["p50Ms"])


def print_table(title: str, columns: list[str], lines: dict[int, list[float]]) -> None:
    """`lines` has the figures of the small size and of the large one."""
    small, large = lines.values()
    print(f"\n{title:28}" + "".join(f"{column:>16}" for column in columns))
    for size, figures in lines.items():
        print(f"{size:<28,}" + "".join(f"{figure:16.2f}" for figure in figures))
    ratios = "".join(f"{after / before:16.1f}" if before else f"{'':16}" for before, after in zip(small, large, strict=True))
    print(f"{f'ratio (<= {GROWTH_TARGET})':28}{ratios}", flush=True)


def compare_rates(language: str, rows: dict[str, Row], seconds: float) -> None:
    pairs = [[rows[name + variation] for name in COORDINATORS] for variation in ("", ", 32 at once")]
    for row in pairs[0]:
        warm_up([row], seconds / ROUNDS)
    take_turns(f"{language}: three transactions", [row for pair in pairs for row in pair], seconds)
    for own, peer in pairs:
        ratio = own.compute_figures().rate / peer.compute_figures().rate
        print(f"the rate against DBOS with {own.threads} threads: {ratio:.2f} (>= {RATE_TARGET})")


def compare_signals(language: str, rows: dict[str, Row], seconds: float) -> None:
    """The first round warms up."""
    rounds = [{name: measure_signal_ms(rows[f"{name}, signal"], seconds / ROUNDS) for name in COORDINATORS}
              for _ in range(1 + ROUNDS)]
    own_ms, peer_ms = (statistics.median(one[name] for one in rounds[1:]) for name in COORDINATORS)
    print(f"\n{language}: from a signal to the next step, p50: {own_ms:.1f} ms (<= {SIGNAL_TARGET_MS}); DBOS {peer_ms:.1f} ms")


def compare_positions(language: str, rows: dict[str, Row], variation: str, positions: int) -> None:
    """A small process warms up."""
    small, large = (Cost(rows[f"{size} {variation}"]) for size in (positions // FACTOR, positions))
    small.row.place_orders(1, 0)
    small.add_orders(ROUNDS, 0)
    large.add_orders(1, 0)
    print_table(f"{language}: {variation} in a process", ["seconds", "CPU seconds"],
                {positions // FACTOR: small.scale(1), positions: large.scale(1)})


def compare_waiting(language: str, rows: dict[str, Row], count: int, seconds: float) -> None:
    row, lines = rows["waiting"], {}
    row.place_orders(row.threads, SLICE_S)
    cost = Cost(row)
    for size in count // FACTOR, count:
        cost.add_orders(size, SLICE_S)
        signal_ms = measure_signal_ms(rows["assent, signal"], seconds / ROUNDS)
        before = read_cpu_seconds(row.pids)["coordinator"]
        time.sleep(IDLE_S)
        idle_percent = 100 * (read_cpu_seconds(row.pids)["coordinator"] - before) / IDLE_S
        memory_mb = [read_memory_mb(row.pids[part]) for part in ("application", "coordinator")]
        lines[size] = [*cost.scale(size), *memory_mb, idle_percent, signal_ms]
    print_table(f"{language}: waiting processes",
                ["seconds to start", "CPU seconds", "application MB", "nodes MB", "nodes' idle %", "signal ms"], lines)


def describe_rows(program: list[str], positions: int) -> dict[str, Description]:
    rows = {"waiting": Description([*program, "assent", "waiting", "0"], threads=32)}
    for name, coordinator in COORDINATORS.items():
        rows[name] = Description([*program, coordinator, "three", "0"])
        rows[f"{name}, 32 at once"] = dataclasses.replace(rows[name], threads=32)
        rows[f"{name}, signal"] = Description([*program, coordinator, "signal", "0"])
    return rows | {f"{size} {variation}": Description([*program, "assent", variation, str(size)], threads=1)
                   for variation in ("calls", "sleeps") for size in (positions // FACTOR, positions)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=lambda text: Path(text).resolve())
    parser.add_argument("languages", nargs="*", choices=LANGUAGES, metavar="language", help="go or python; both by default")
    parser.add_argument("--seconds", type=float, default=20, help="for each row of the rates, and a third for each of a signal")
    parser.add_argument("--waiting", type=int, nargs=2, default=[100_000, 10_000], metavar=("GO", "PYTHON"),
                        help="the larger number of waiting processes (default: 100000 10000)")
    parser.add_argument("--positions", type=int, default=1000, help="of the longer processes (default: 1000, the limit)")
    options = parser.parse_args()
    if min(options.positions, *options.waiting) < FACTOR or options.positions > 1000:
        parser.error(f"each size must be at least {FACTOR}, and a process has at most 1000 positions")
    programs = {language: json.loads(subprocess.check_output([HERE / language / "prepare", options.build, "processes"]))
                for language in options.languages or LANGUAGES}
    isolate_network()
    print("The rate and the CPU times, in ms for each process, are with the row's threads, and p50 is with one.")
    for language, program in programs.items():
        with contextlib.ExitStack() as stack:
            _, started = start_rows(stack, options.build, describe_rows(program, options.positions))
            rows = {row.name: row for row in started}
            compare_rates(language, rows, options.seconds)
            compare_signals(language, rows, options.seconds / 3)
            for variation in "calls", "sleeps":
                compare_positions(language, rows, variation, options.positions)
            compare_waiting(language, rows, options.waiting[LANGUAGES.index(language)], options.seconds)


if __name__ == "__main__":
    main()
