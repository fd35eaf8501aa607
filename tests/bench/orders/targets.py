#!/usr/bin/env python3
"""Measures the rates against the peers and the CPU times that have a target, in about a quarter of an hour.

The rows of each comparison take three turns.  A figure is the median of the turns, and so is a ratio.  run.py describes the
setting and the rows' programs.

With --seconds 1, a run shows that each row works, but its figures mean nothing."""
import argparse
import contextlib
import dataclasses
import json
import statistics
import subprocess
import sys
import traceback
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path

from ratios import find_variation
from run import (HERE, ROUNDS, Description, Row, add_loopback_address, await_announcement, isolate_network, prepare_rows,
                 start_rows, warm_up)

THREADS = 8
TWO_SERVICES = ", steps in two services"
ORDER_TARGETS = {"go": {TWO_SERVICES: 2.5, "": 1.5}, "typescript": {TWO_SERVICES: 3, "": 2},
                 "python": {TWO_SERVICES: 3, "": 2.5}, "java": {TWO_SERVICES: 1.2, "": 1.4}}
PROCESS_TARGETS = {"go": {"three": 1, "steps": 1}, "python": {"steps": 2}}
PROCESS_TITLES = {"three": "a process of three transactions", "steps": "a process of three calls of one step"}
JTA_TARGET, NODES_TARGET = 1.5, 0.8
PARTS = [*ORDER_TARGETS, "processes", "jta", "nodes"]

RATE_HEADER = (f"| rate against the peer, {THREADS} at once | assent | peer | ratio | its range | target "
               "| CPU ms, assent | CPU ms, peer |\n|---|--:|--:|--:|--:|--:|--:|--:|")
CPU_HEADER = "| CPU time, ms | assent | other | ratio | its range | target |\n|---|--:|--:|--:|--:|--:|"


def format_ratios(own: Iterable[float], other: Iterable[float]) -> str:
    ratios = [one / two for one, two in zip(own, other, strict=True)]
    return f"{statistics.median(ratios):.2f} | {min(ratios):.2f} to {max(ratios):.2f}"


def format_rates(title: str, own: Row, peer: Row, target: float) -> str:
    figures = own.compute_figures(), peer.compute_figures()
    rates = " | ".join(f"{one.rate:,.0f}/s" for one in figures)
    times = " | ".join(" + ".join(f"{time_ms:.2f}" for time_ms in one.cpu_ms.values()) for one in figures)
    ratios = format_ratios(*([turn.rate for turn in row.turns] for row in (own, peer)))
    return f"| {title} | {rates} | {ratios} | {target} | {times} |"


def format_times(title: str, own: Row, other: Row, part: str, target: float) -> str:
    times = [[turn.cpu_ms[part] for turn in row.turns] for row in (own, other)]
    medians = " | ".join(f"{statistics.median(one):.3f}" for one in times)
    return f"| {title} | {medians} | {format_ratios(*times)} | {target} |"


def measure_rows(worlds: list[tuple[Path, dict[str, Description]]], seconds: float) -> dict[str, Row]:
    """Each world has a cluster of its build, and a database server."""
    with contextlib.ExitStack() as stack:
        rows: list[Row] = []
        for build, descriptions in worlds:
            cluster, started = start_rows(stack, build, descriptions)
            for row in started:
                await_announcement(cluster, row)
            rows += started
        for process in dict.fromkeys(row.process for row in rows):
            warm_up([row for row in rows if row.process is process], seconds)
        for number in range(ROUNDS):
            for row in rows[::-1 if number % 2 else 1]:
                row.measure_rate(seconds)
    return {row.name: row for row in rows}


def compare_orders(build: Path, language: str, offered: dict[str, Description], seconds: float) -> list[str]:
    targets = ORDER_TARGETS[language]
    rows = measure_rows([(build, {name: dataclasses.replace(row, threads=THREADS) for name, row in offered.items()
                                  if find_variation(name) in targets})], seconds)
    return [format_rates(f"{language}{variation or ', local steps'}, against {name.removesuffix(variation)}",
                         rows[f"assent{variation}"], peer, target)
            for variation, target in targets.items() for name, peer in rows.items()
            if find_variation(name) == variation and not name.startswith("assent")]


def compare_processes(build: Path, language: str, program: list[str], seconds: float) -> list[str]:
    """A workflow of DBOS has three transactions in either case."""
    targets = PROCESS_TARGETS[language]
    described = {variation: Description([*program, "assent", variation, "0"], threads=THREADS) for variation in targets}
    rows = measure_rows([(build, described | {"DBOS": Description([*program, "dbos", "three", "0"], threads=THREADS)})], seconds)
    return [format_rates(f"{language}, {PROCESS_TITLES[variation]}, against DBOS", rows[variation], rows["DBOS"], target)
            for variation, target in targets.items()]


def compare_jta(build: Path, offered: dict[str, Description], seconds: float) -> list[str]:
    plain, jta = ", no starter", ", starter and JTA"
    rows = measure_rows([(build, {name: row for name, row in offered.items() if name.endswith((plain, jta))})], seconds)
    return [format_times(f"{name.removesuffix(jta)}, under JTA, against plain Spring", row, rows[name.removesuffix(jta) + plain],
                         "application", JTA_TARGET) for name, row in rows.items() if name.endswith(jta)]


def compare_nodes_in_orders(build: Path, other: Path, order: Description, seconds: float) -> list[str]:
    rows = measure_rows([(build, {"own": order}), (other, {"other": order})], seconds)
    return [format_times("the nodes, for an order in Go, against the other build", rows["own"], rows["other"], "coordinator",
                         NODES_TARGET)]


def compare_nodes_in_sagas(build: Path, other: Path, seconds: float) -> list[str]:
    """assent-bench gives only the medians."""
    output = subprocess.check_output([build / "tests/bench/assent-bench", "compare", "--op", "saga", "--json", "--runs",
                                      str(ROUNDS), "--duration", str(seconds), "--than", other / "node/assentd"], text=True)
    figures = {line.get("figure"): line.get("measured") for line in map(json.loads, output.splitlines())}
    own_ms, other_ms = (figures[f"saga, 3 nodes, {name} build"] / 1000 for name in ("this", "the other"))
    return [f"| the nodes, for a saga, against the other build | {own_ms:.3f} | {other_ms:.3f} | {own_ms / other_ms:.2f} | "
            f"| {NODES_TARGET} |"]


def prepare_comparisons(options: argparse.Namespace) -> dict[str, list[Callable[[], list[str]]]]:
    """Builds the programs.  Returns the comparisons by the header of their table."""
    build, other, seconds, parts = options.build, options.other, options.seconds, options.parts or PARTS
    rates: list[Callable[[], list[str]]] = [
        partial(compare_orders, build, language, prepare_rows(build, language), seconds)
        for language in ORDER_TARGETS if language in parts]
    for language in PROCESS_TARGETS if "processes" in parts else ():
        program = json.loads(subprocess.check_output([HERE / language / "prepare", build, "processes"]))
        rates.append(partial(compare_processes, build, language, program, seconds))
    times: list[Callable[[], list[str]]] = []
    if "jta" in parts:
        times.append(partial(compare_jta, build, prepare_rows(build, "java"), seconds))
    if "nodes" in parts:
        times += [partial(compare_nodes_in_sagas, build, other, seconds),
                  partial(compare_nodes_in_orders, build, other, prepare_rows(build, "go")["assent"], seconds)]
    return {RATE_HEADER: rates, CPU_HEADER: times}


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=lambda text: Path(text).resolve())
    parser.add_argument("other", type=lambda text: Path(text).resolve(), help="the build with which the nodes are compared")
    parser.add_argument("--parts", nargs="+", choices=PARTS, help="default: all")
    parser.add_argument("--seconds", type=float, default=4, help="of each turn (default: 4)")
    parser.add_argument("--prepare", action="store_true", help="only download and build the programs")
    return parser.parse_args()


def main() -> int:
    options = parse_options()
    tables, status = prepare_comparisons(options), 0
    if options.prepare:
        return status
    isolate_network()
    add_loopback_address()
    text = "The CPU time of an order is that of the application, the database and the coordinator.\n"
    for header, comparisons in tables.items():
        text += f"\n{header}\n" if comparisons else ""
        for compare in comparisons:
            try:
                lines = "".join(f"{line}\n" for line in compare())
            except (Exception, SystemExit):  # the other comparisons are still worth their time
                traceback.print_exc()
                lines, status = "| a comparison has failed; its error is above |\n", 1
            print(lines, end="", file=sys.stderr, flush=True)
            text += lines
    print(f"\n{text}", end="")
    return status


if __name__ == "__main__":
    sys.exit(main())
