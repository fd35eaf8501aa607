#!/usr/bin/env python3
"""Measures the outbox on PostgreSQL with 32 senders in Java, three nodes and synced commits, in one run.

Each transaction updates one of 10,000 orders and sends an event with that order's key to an HTTP service."""
import argparse
import os
import re
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from pathlib import Path

TESTS = Path(__file__).resolve().parent.parent
sys.path += [str(TESTS / "lib"), str(TESTS / "java")]
import java  # noqa: E402
from databases import Postgres  # noqa: E402
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from processes import until  # noqa: E402

SCHEMA = """create table orders (id int primary key, version int not null); insert into orders select generate_series(0, 9999), 0;
    create table plain (id bigint generated always as identity primary key, url text, key text, payload text);
    grant all on orders, plain to sender"""


class Benchmark:
    def __init__(self, database: Postgres, cluster: Cluster, program: "subprocess.Popen[str]", seconds: float) -> None:
        self.database, self.cluster, self.program, self.seconds = database, cluster, program, seconds
        self.target, self.sent, self.is_running = self.read_line(), 0, True

    def read_line(self) -> str:
        assert self.program.stdout
        return self.program.stdout.readline().strip() or sys.exit("the senders have ended")

    def ask(self, line: str) -> str:
        print(line, file=self.program.stdin, flush=True)
        return self.read_line()

    def send(self, way: str, seconds: float, rate: int = 0) -> int:
        commits = int(self.ask(f"{way} {seconds} {rate}"))
        self.sent += commits if way != "plain" else 0
        return commits

    def await_deliveries(self) -> None:
        until(lambda: int(self.ask("delivered")) >= self.sent, "all is delivered", 3600)

    def settle(self) -> None:
        self.await_deliveries()
        until(lambda: self.database.execute("select count(*) from assent_outbox", "shop") == "0", "the table is empty")
        self.database.execute("vacuum; checkpoint", "shop")

    def measure_delivered(self) -> float:
        """The time includes the delivery of what is left when the senders stop."""
        commits = self.send("table", self.seconds / 2)
        stopped = time.monotonic()
        self.await_deliveries()
        rate = commits / (self.seconds / 2 + time.monotonic() - stopped)
        self.settle()
        return rate

    def measure_rates(self) -> None:
        """The first two turns warm the JVM up."""
        turns = [self.measure_delivered() for _ in range(4)]
        print(f"sent and delivered: {statistics.mean(turns[2:]):,.0f}/s", flush=True)

    def measure_latency(self) -> None:
        commits = self.send("table", self.seconds, 1000)
        self.settle()
        median, tail = map(float, self.ask("latency").split())
        print(f"from commit to delivery at {commits / self.seconds:,.0f}/s: p50 {median:.0f} ms, p99 {tail:.0f} ms "
              "(goal: 100 ms)", flush=True)

    def measure_outage(self) -> None:
        """The two ways alternate.  The first four turns warm the JVM up.  The nodes stay down."""
        self.stop_nodes()
        turns = [(self.send("table", self.seconds / 2), self.send("plain", self.seconds / 2)) for _ in range(8)]
        table, plain = (statistics.mean(commits) / (self.seconds / 2) for commits in zip(*turns[4:]))
        print(f"with the cluster stopped: {table:,.0f}/s, with a plain table {plain:,.0f}/s: {table / plain:.0%} (goal: 70%); "
              f"in each turn {', '.join(f'{a / b:.0%}' for a, b in turns)}", flush=True)

    def stop_nodes(self) -> None:
        if self.is_running:
            for node in self.cluster.nodes:
                node.stop()
        self.is_running = False

    def read_memory_mb(self) -> int:
        """The most memory of a node that no file backs."""
        status = "".join(Path(f"/proc/{node.process.pid}/status").read_text() for node in self.cluster.nodes)
        return max(map(int, re.findall(r"RssAnon:\s*(\d+)", status))) // 1024

    def measure_backlog(self, rows: int) -> None:
        self.stop_nodes()
        before = int(self.ask("delivered"))
        for start in range(self.sent - before, rows, 100_000):
            self.database.execute("set session_replication_role = replica; "  # one writer needs no trigger for the order
                                  f"insert into assent_outbox (url, ordering_key, payload) select '{self.target}', i % 10000, i "
                                  f"from generate_series({start + 1}, {min(rows, start + 100_000)}) i", "shop")
        rows = max(rows, self.sent - before)
        self.sent, peaks = before + rows, [0] * 5
        self.cluster.start()
        begun = time.monotonic()

        def is_drained() -> bool:
            done = int(self.ask("delivered")) - before
            fifth = min(4, 5 * done // rows)
            peaks[fifth] = max(peaks[fifth], self.read_memory_mb())
            return done >= rows

        until(is_drained, "the backlog is delivered", 3600)
        left = self.database.execute("select count(*) from assent_outbox", "shop")
        assert int(left) < 20_000, f"the deletion of delivered rows has fallen behind by {left}"
        print(f"a backlog of {rows:,} rows: {rows / (time.monotonic() - begun):,.0f}/s; "
              f"peak memory of a node in each fifth: {', '.join(map(str, peaks))} MiB", flush=True)


def set_up(database: Postgres, cluster: Cluster) -> None:
    database.execute("create role sender login")
    database.execute("create database shop")
    cluster.call("PUT", "/resource/shop", database.resource | {"database": "shop"})
    database.execute(SCHEMA, "shop")
    until(lambda: cluster.call("POST", "/resource/shop/outbox/create", {}), "the table exists", tolerate=AssertionError)
    database.execute("grant insert on assent_outbox to sender", "shop")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=os.path.abspath)
    parser.add_argument("--seconds", type=float, default=20, help="of each measurement")
    parser.add_argument("--backlog", type=int, default=1_000_000, help="rows")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--only", nargs="+", choices=["rates", "latency", "outage", "backlog"], help="make these measurements")
    parser.add_argument("--class-path", help="of the compiled Java tests, in place of Maven's")
    options = parser.parse_args()
    path = options.class_path or java.compile_for_script()
    isolate_network()
    with Postgres(["fsync=on", "max_wal_size=4GB"]) as database, Cluster(options.build, options.nodes) as cluster:
        set_up(database, cluster)
        command = ["java", "-Xmx512m", "-cp", path, "assent.senders.OutboxBenchmark", ",".join(cluster.list_addresses()),
                   f"jdbc:postgresql://{database.address}/"]
        program = cluster.spawn(*command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        benchmark = Benchmark(database, cluster, program, options.seconds)
        measurements: dict[str, Callable[[], None]] = {
            "rates": benchmark.measure_rates, "latency": benchmark.measure_latency, "outage": benchmark.measure_outage,
            "backlog": lambda: benchmark.measure_backlog(options.backlog)}
        for name, measure in measurements.items():
            if name in (options.only or measurements):
                measure()


if __name__ == "__main__":
    main()
