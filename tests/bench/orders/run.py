#!/usr/bin/env python3
"""Measures what an order costs an application, with and without a coordinator.

An order is the saga steps `update stock` and `update account`, and the caller's `insert into orders`.  Each is a transaction
in PostgreSQL.  The rows take turns, beside three nodes, in a network namespace with loopback only.

The folder of a language has an executable `prepare BUILD`, which prints a JSON object with its rows by name.  A row is a
command, or an object with the fields of Description below.  Its process has the variables of tests/conformance/README.md and a
database of its own.  ASSENT_PROPAGATION_KEY also signs the cluster's calls to handwritten participants.

For each line "THREADS SECONDS [LOAD]" on its input, the process places orders for that time, and prints
{"orders": N, "seconds": S, "p50Ms": X}.  It may add "counts", an object with further totals to be shown for each order, and
"compilingMs", which prolongs its warm-up.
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
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parents[1] / "lib"))
from databases import Postgres  # noqa: E402
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from processes import PATIENCE_S, free_ports, is_listening, until  # noqa: E402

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
    command: list[str]  # rows with the same one share their process, its servers and its database
    load: str = ""  # tells those rows apart
    threads: int = 8
    # Commands that start first, with the same variables.  Each listens on a PORT of its own; the row has them in SERVER_PORTS.
    servers: list[list[str]] = dataclasses.field(default_factory=list)
    is_registered: bool = False  # the cluster knows the database as RESOURCE, and has created its table of guard rows


def read_cpu_seconds(pid: int) -> float:
    """Of a process and its descendants."""
    fields = Path(f"/proc/{pid}/stat").read_text(encoding="utf-8").rpartition(")")[2].split()
    children = subprocess.run(["ps", "-o", "pid=", "--ppid", str(pid)], capture_output=True, check=False).stdout.split()
    return sum(map(int, fields[11:15])) / os.sysconf("SC_CLK_TCK") + sum(read_cpu_seconds(int(child)) for child in children)


class Row:
    def __init__(self, name: str, description: Description, process: subprocess.Popen[str]) -> None:
        self.name, self.threads, self.load, self.process = name, description.threads, description.load, process
        self.orders, self.seconds, self.cpu_seconds = 0.0, 0.0, 0.0
        self.medians_ms: list[float] = []
        self.counts: collections.Counter[str] = collections.Counter()

    def place_orders(self, threads: int, seconds: float) -> dict[str, Any]:
        assert self.process.stdout is not None
        print(f"{threads} {seconds} {self.load}".strip(), file=self.process.stdin, flush=True)
        for line in self.process.stdout:
            if line.startswith("{"):
                return dict(json.loads(line))
            print(line, end="", file=sys.stderr)  # its log
        sys.exit(f"The row {self.name!r} has failed.")

    def measure(self, seconds: float) -> None:
        before = read_cpu_seconds(self.process.pid)
        result = self.place_orders(self.threads, seconds * (1 - SINGLE_SHARE))
        self.cpu_seconds += read_cpu_seconds(self.process.pid) - before
        self.orders, self.seconds = self.orders + result["orders"], self.seconds + result["seconds"]
        self.counts.update(result.get("counts", {}))
        self.medians_ms.append(self.place_orders(1, seconds * SINGLE_SHARE)["p50Ms"])

    def format_figures(self) -> str:
        rate, cpu_ms = self.orders / self.seconds, 1000 * self.cpu_seconds / self.orders
        counts = "".join(f"  {total / self.orders:.1f} {name}" for name, total in sorted(self.counts.items()))
        return f"{self.name:48}{self.threads:8}{rate:12,.0f}{cpu_ms:10.2f}{statistics.median(self.medians_ms):10.2f}{counts}"


def add_loopback_address() -> None:
    """Call it only in the private network.  Without an address outside 127/8, Seata searches and logs again for each order."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as link:
        fcntl.ioctl(link, SIOCSIFADDR, struct.pack("16sHH4s16x", b"lo:1", socket.AF_INET, 0, socket.inet_aton(OWN_ADDRESS)))


def start_application(stack: contextlib.ExitStack, cluster: Cluster, server: Postgres,
                      description: Description) -> subprocess.Popen[str]:
    def spawn(command: list[str], port: int, **options: Any) -> subprocess.Popen[str]:
        own = {"PORT": str(port), "ASSENT_SERVICE_URL": f"http://127.0.0.1:{port}"}
        process = stack.enter_context(subprocess.Popen(command, env=os.environ | settings | own, cwd=cluster.folder, text=True,
                                                       **options))
        stack.callback(process.kill)
        return process

    def start_server(command: list[str], port: int) -> None:
        process = spawn(command, port, stdin=subprocess.DEVNULL)
        until(lambda: process.poll() is not None or is_listening(port), "a row's server listens", 4 * PATIENCE_S)
        if process.poll() is not None:
            sys.exit(f"A row's server has ended with the status {process.returncode}.")

    port, *server_ports = free_ports(1 + len(description.servers))
    name = f"shop_{port}"
    server.execute(f"create database {name}")
    server.execute(TABLES, name)
    if description.is_registered:
        cluster.call("PUT", f"/resource/{name}", {**server.resource, "database": name})
        cluster.call("POST", f"/resource/{name}/test", {})
    settings = {"ASSENT_ENDPOINTS": ",".join(node.url for node in cluster.nodes), "ASSENT_PROPAGATION_KEY": KEY,
                "DATABASE_KIND": "postgresql", "DATABASE_PORT": str(server.port), "DATABASE_NAME": name,
                "DATABASE_USER": server.user, "RESOURCE": name, "SERVER_PORTS": ",".join(map(str, server_ports))}
    for command, server_port in zip(description.servers, server_ports):
        start_server(command, server_port)
    return spawn(description.command, port, stdin=subprocess.PIPE, stdout=subprocess.PIPE)


def warm_up(rows: list[Row], seconds: float) -> None:
    """The rows of one process divide each round among them."""
    for _ in range(math.ceil(WARM_UP_ROUNDS_PER_S * seconds)):
        results = [row.place_orders(row.threads, seconds / len(rows)) for row in rows]
        if sum(result.get("compilingMs", 0) for result in results) < 1000 * IDLE_SHARE * seconds:
            return


def compare_rows(build: Path, language: str, descriptions: dict[str, Description], seconds: float) -> None:
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(Postgres(["fsync=on", "max_connections=500"]))
        cluster = Cluster(build, 3, ["--branch-secret", "http://=key"])
        cluster.write_file("key", KEY)
        stack.enter_context(cluster)
        applications = {tuple(description.command): description for description in descriptions.values()}
        processes = {command: start_application(stack, cluster, server, each) for command, each in applications.items()}
        rows = [Row(name, each, processes[tuple(each.command)]) for name, each in descriptions.items()]
        for process in processes.values():
            warm_up([row for row in rows if row.process is process], seconds / ROUNDS)
        for number in range(ROUNDS):
            for row in rows[::-1 if number % 2 else 1]:
                row.measure(seconds / ROUNDS)
        print(f"\n{language:48}{'threads':>8}{'orders/s':>12}{'CPU ms':>10}{'p50 ms':>10}")
        print(*map(Row.format_figures, rows), sep="\n", flush=True)


def main() -> None:
    languages = sorted(path.parent.name for path in HERE.glob("*/prepare"))
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build", type=lambda text: Path(text).resolve())
    parser.add_argument("languages", nargs="*", metavar="language", help=f"some of {', '.join(languages)}; all by default")
    parser.add_argument("--seconds", type=float, default=20, help="for each row; a third more warms it up, or longer in Java")
    parser.add_argument("--only", default="", metavar="PATTERN", help="a regular expression for the names of the rows")
    options = parser.parse_args()
    if unknown := set(options.languages) - set(languages):
        parser.error(f"there is no language {min(unknown)}")
    prepared = {language: json.loads(subprocess.check_output([HERE / language / "prepare", options.build]))
                for language in options.languages or languages}
    isolate_network()
    add_loopback_address()
    print("The rate and the application's CPU time for each order are with the row's threads, and p50 is with one.")
    for language, rows in prepared.items():
        if chosen := {name: Description(row) if isinstance(row, list) else Description(**row)
                      for name, row in rows.items() if re.search(options.only, name)}:
            compare_rows(options.build, language, chosen, options.seconds)


if __name__ == "__main__":
    main()
