#!/usr/bin/env python3
"""Measures what an order costs an application, with and without a coordinator.

An order is the saga steps `update stock` and `update account`, and the caller's `insert into orders`.  Each is a transaction
in PostgreSQL.  The rows take turns, beside three nodes, in a network namespace with loopback only.

The folder of a language has an executable `prepare BUILD`, which prints a JSON object with its rows by name.  A row is a
command, or an object with the fields of Description below.  Its process has the variables of tests/conformance/README.md and a
database of its own.  ASSENT_PROPAGATION_KEY also signs the cluster's calls to handwritten participants.

For each line "THREADS SECONDS [LOAD]" on its input, the process places orders for that time, and prints
{"orders": N, "seconds": S, "p50Ms": X}.  It may add "counts", an object with further totals to be shown for each order, and
"compilingMs", which prolongs its warm-up.  A row is measured only when its orders no longer delegate.

With --seconds 1, a run builds everything and shows that each row works, but its figures mean nothing.
"""
import argparse
import collections
import contextlib
import dataclasses
import fcntl
import json
import math
import os
import re
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1] / "lib"))
from cpu_time import read_cpu_seconds  # noqa: E402
from databases import Postgres  # noqa: E402
from isolation import isolate_network  # noqa: E402
from lone_requests import compare_lone_requests  # noqa: E402
from nodes import Cluster  # noqa: E402
from processes import START_PATIENCE_S, free_ports, is_listening, until  # noqa: E402
from ratios import Figures, print_ratios  # noqa: E402

ROUNDS = 3  # after one that warms up
# On two cores, a JVM's compilers compete with the load for minutes.  Its warm-up ends when they are nearly idle.
WARM_UP_ROUNDS_PER_S, IDLE_SHARE = 4, 0.1  # at most so many rounds for each second of one
KEY = "k" * 32
SIOCSIFADDR, OWN_ADDRESS = 0x8916, "192.0.2.1"
SINGLE_SHARE = 0.25  # of a row's time, in which it has one thread
TABLES = """create table stock (id int primary key, count bigint); insert into stock select generate_series(0, 999), 0;
    create table account (id int primary key, balance bigint); insert into account select generate_series(0, 999), 0;
    create table orders (id bigserial primary key, item int)"""


@dataclasses.dataclass
class Description:
    command: list[str]  # rows with the same one share their processes and databases
    load: str = ""  # tells those rows apart
    threads: int = 8
    # The commands of the services that it calls.  Each has a PORT and a database of its own; the row has their URLs in SERVICES.
    services: list[list[str]] = dataclasses.field(default_factory=list)
    coordinator: list[str] = dataclasses.field(default_factory=list)  # a peer's server, which listens on COORDINATOR_PORT
    is_registered: bool = False  # the cluster knows each database as RESOURCE, and has created its table of guard rows


@dataclasses.dataclass
class Application:
    process: subprocess.Popen[str]
    pids: dict[str, list[int]]  # of the application with its services, of the database, and of the coordinator


class Row:
    def __init__(self, name: str, description: Description, application: Application) -> None:
        self.name, self.threads, self.load = name, description.threads, description.load
        self.process, self.pids = application.process, application.pids
        self.orders = 0
        self.turns: list[Figures] = []
        self.counts: collections.Counter[str] = collections.Counter()

    def place_orders(self, threads: int, seconds: float) -> dict[str, Any]:
        assert self.process.stdout is not None
        print(f"{threads} {seconds} {self.load}".strip(), file=self.process.stdin, flush=True)
        for line in self.process.stdout:
            if line.startswith("{"):
                return dict(json.loads(line))
            print(line, end="", file=sys.stderr)  # its log
        sys.exit(f"The row {self.name!r} has failed.")

    def measure_rate(self, seconds: float) -> None:
        before = read_cpu_seconds(self.pids)
        result = self.place_orders(self.threads, seconds)
        cpu_ms = {part: 1000 * (after - before[part]) / result["orders"] for part, after in read_cpu_seconds(self.pids).items()}
        self.turns.append(Figures(result["orders"] / result["seconds"], cpu_ms, result["p50Ms"]))
        self.orders += result["orders"]
        self.counts.update(result.get("counts", {}))

    def measure(self, seconds: float) -> None:
        """The turn gets the latency of one thread."""
        self.measure_rate(seconds * (1 - SINGLE_SHARE))
        self.turns[-1].p50_ms = self.place_orders(1, seconds * SINGLE_SHARE)["p50Ms"]

    def compute_figures(self) -> Figures:
        """The medians of its turns."""
        cpu_ms = {part: statistics.median(turn.cpu_ms[part] for turn in self.turns) for part in self.pids}
        return Figures(statistics.median(turn.rate for turn in self.turns), cpu_ms,
                       statistics.median(turn.p50_ms for turn in self.turns))

    def format_figures(self) -> str:
        figures = self.compute_figures()
        times = "".join(f"{time_ms:13.2f}" for time_ms in figures.cpu_ms.values())
        counts = "".join(f"  {total / self.orders:.1f} {name}" for name, total in sorted(self.counts.items()))
        return f"{self.name:48}{self.threads:8}{figures.rate:10,.0f}{figures.p50_ms:8.2f}{times}{counts}"


def add_loopback_address() -> None:
    """Call it only in the private network.  Without an address outside 127/8, Seata searches and logs again for each order."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as link:
        fcntl.ioctl(link, SIOCSIFADDR, struct.pack("16sHH4s16x", b"lo:1", socket.AF_INET, 0, socket.inet_aton(OWN_ADDRESS)))


def create_database(cluster: Cluster, server: Postgres, name: str, is_registered: bool) -> dict[str, str]:
    """Returns the variables that describe it."""
    server.execute(f"create database {name}")
    server.execute(TABLES, name)
    if is_registered:
        cluster.call("PUT", f"/resource/{name}", {**server.resource, "database": name})
        cluster.call("POST", f"/resource/{name}/test", {})
    return {"DATABASE_KIND": "postgresql", "DATABASE_PORT": str(server.port), "DATABASE_NAME": name,
            "DATABASE_USER": server.user, "RESOURCE": name}


def start_application(stack: contextlib.ExitStack, cluster: Cluster, server: Postgres, description: Description) -> Application:
    def spawn(command: list[str], own: dict[str, str], **options: Any) -> subprocess.Popen[str]:
        process = stack.enter_context(subprocess.Popen(command, env=os.environ | settings | own, text=True,
                                                       cwd=tempfile.mkdtemp(dir=cluster.folder), **options))
        stack.callback(process.kill)
        return process

    def describe_service(port: int) -> dict[str, str]:
        return {"PORT": str(port), "ASSENT_SERVICE_URL": f"http://127.0.0.1:{port}",
                **create_database(cluster, server, f"shop_{port}", description.is_registered)}

    def start_server(command: list[str], port: int, own: dict[str, str]) -> int:
        process = spawn(command, own, stdin=subprocess.DEVNULL)
        until(lambda: process.poll() is not None or is_listening(port), "a row's server listens", START_PATIENCE_S)
        if process.poll() is not None:
            sys.exit(f"A row's server has ended with the status {process.returncode}.")
        return process.pid

    port, coordinator_port, *service_ports = free_ports(2 + len(description.services))
    settings = {"ASSENT_ENDPOINTS": ",".join(node.url for node in cluster.nodes), "ASSENT_PROPAGATION_KEY": KEY,
                "SERVICES": ",".join(f"http://127.0.0.1:{one}" for one in service_ports),
                "COORDINATOR_PORT": str(coordinator_port)}
    coordinator = ([start_server(description.coordinator, coordinator_port, {})] if description.coordinator else
                   [node.process.pid for node in cluster.nodes])
    services = [start_server(command, one, describe_service(one)) for command, one in zip(description.services, service_ports)]
    process = spawn(description.command, describe_service(port), stdin=subprocess.PIPE, stdout=subprocess.PIPE)
    return Application(process, {"application": [process.pid, *services], "database": [server.process.pid],
                                 "coordinator": coordinator})


def count_delegations(cluster: Cluster) -> float:
    return sum(float(line.rpartition(" ")[2]) for node in cluster.nodes for line in node.request("GET", "/metrics")[1].split("\n")
               if line.startswith("assent_http_requests_total") and "/transaction/delegate" in line)


def await_announcement(cluster: Cluster, row: Row) -> None:
    """A service delegates until its probe has succeeded, which a running one has long behind it."""
    def announces() -> bool:
        before = count_delegations(cluster)
        row.place_orders(1, 0.05)
        return count_delegations(cluster) == before

    until(announces, f"the row {row.name!r} stops delegating")


def warm_up(rows: list[Row], seconds: float) -> None:
    """The rows of one process divide each round among them."""
    for _ in range(math.ceil(WARM_UP_ROUNDS_PER_S * seconds)):
        results = [row.place_orders(row.threads, seconds / len(rows)) for row in rows]
        if sum(result.get("compilingMs", 0) for result in results) < 1000 * IDLE_SHARE * seconds:
            return
    print(f"The JVM of the row {rows[0].name!r} was still compiling after its warm-up.", file=sys.stderr)


def prepare_rows(build: Path, language: str) -> dict[str, Description]:
    """It may download, so it precedes the isolation of the network."""
    rows = json.loads(subprocess.check_output([HERE / language / "prepare", build]))
    return {name: Description(row) if isinstance(row, list) else Description(**row) for name, row in rows.items()}


def start_rows(stack: contextlib.ExitStack, build: Path, descriptions: dict[str, Description]) -> tuple[Cluster, list[Row]]:
    server = stack.enter_context(Postgres(["fsync=on", "max_connections=1000"]))
    cluster = Cluster(build, 3, ["--branch-secret", "http://=key"])
    cluster.write_file("key", KEY)
    stack.enter_context(cluster)
    distinct = {tuple(description.command): description for description in descriptions.values()}
    applications = {command: start_application(stack, cluster, server, each) for command, each in distinct.items()}
    return cluster, [Row(name, each, applications[tuple(each.command)]) for name, each in descriptions.items()]


def take_turns(title: str, rows: list[Row], seconds: float) -> None:
    """Measures the rows, and prints their figures."""
    for number in range(ROUNDS):
        for row in rows[::-1 if number % 2 else 1]:
            row.measure(seconds / ROUNDS)
    parts = "".join(f"{part:>13}" for part in rows[0].pids)
    print(f"\n{title:48}{'threads':>8}{'orders/s':>10}{'p50 ms':>8}{parts}")
    print(*map(Row.format_figures, rows), sep="\n", flush=True)


def compare_rows(build: Path, language: str, descriptions: dict[str, Description], seconds: float) -> dict[str, Figures]:
    with contextlib.ExitStack() as stack:
        cluster, rows = start_rows(stack, build, descriptions)
        for row in rows:
            await_announcement(cluster, row)
        for process in dict.fromkeys(row.process for row in rows):
            warm_up([row for row in rows if row.process is process], seconds / ROUNDS)
        take_turns(language, rows, seconds)
    return {row.name: row.compute_figures() for row in rows}


def main() -> None:
    languages = sorted(path.parent.name for path in HERE.glob("*/prepare"))
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=lambda text: Path(text).resolve())
    parser.add_argument("languages", nargs="*", metavar="language", help=f"some of {', '.join(languages)}; all by default")
    parser.add_argument("--seconds", type=float, default=20, help="for each row; a third more warms it up, or longer in Java")
    parser.add_argument("--only", default="", metavar="PATTERN", help="a regular expression for the names of the rows")
    parser.add_argument("--than", type=Path, metavar="BUILD", help="also compare the nodes' cost of a lone request with this one")
    options = parser.parse_args()
    if unknown := set(options.languages) - set(languages):
        parser.error(f"there is no language {min(unknown)}")
    prepared = {language: prepare_rows(options.build, language) for language in options.languages or languages}
    isolate_network()
    add_loopback_address()
    print("The rate and the CPU times, in ms for each order, are with the row's threads, and p50 is with one.\n"
          "The coordinator is the three nodes, which only idle beside DBOS, or Seata's server.")
    results = {}
    for language, rows in prepared.items():
        if chosen := {name: row for name, row in rows.items() if re.search(options.only, name)}:
            results[language] = compare_rows(options.build, language, chosen, options.seconds)
    print_ratios(results)
    if options.than:
        compare_lone_requests(options.build, options.than, options.seconds)


if __name__ == "__main__":
    main()
