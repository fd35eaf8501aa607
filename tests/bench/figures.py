#!/usr/bin/env python3
"""Measures the figures of docs/operate/performance.md, and keeps the output of each part in BUILD/figures.

The machine must be idle.  All parts together take about two hours on two cores, and 20 GB in TMPDIR."""
import argparse
import contextlib
import json
import os
import shlex
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

SOURCES = Path(__file__).resolve().parents[2]
sys.path.append(str(SOURCES / "tests/lib"))
from isolation import isolate_network  # noqa: E402
from processes import until  # noqa: E402

SHORT_RUNS = ["http --op tick --connections 1", "http --op tick", "http --op tick --connections 256", "http --op current",
              "native --pipeline 4096", "tso --connections 1 --pipeline 16384",
              *(f"txn --op {mode}" for mode in ("saga", "dtm-saga", "saga-empty", "message", "tcc", "xa"))]
RUNS = 3
DTM_PORT, REDIS_PORT = 36789, 6379  # in a network namespace of their own
# Each part's commands.  {bench} is assent-bench, and {self} is this program.
PARTS = {
    "sustained": ["{bench} steady --part history --payload 512 --rate 3600 --duration 600 --transactions 2000000"],
    "archive": ["{bench} steady --part load,cpu --payload 512 --duration 300",
                "{bench} steady --part state --payload 512 --duration 40"],
    "requests": ["{self} --compare requests", "{bench} idle --duration 2"],
    "operations": ["tests/bench/operations.py {build}", "tests/bench/wakeups.py {build}", "tests/bench/stalls.py {build}"],
    "peers": ["{self} --compare peers"],
    "failover": ["tests/bench/failover/run.py {build} --kills 10"],
    "participants": ["{bench} participants --op http --warmup 3 --runs 1", "{bench} participants --op https --warmup 3 --runs 1",
                     "{bench} participants --op grpc --warmup 3 --runs 1"],
    "databases": ["{bench} databases --duration 3 --runs 1", "tests/java/java.py {build} build/java benchmark 5"],
    "orders": ["tests/bench/orders/run.py {build} --seconds {seconds}"],
    "processes": ["tests/bench/orders/process_costs.py {build} --seconds {seconds}"],
    "messages": [*(f"tests/bench/outbox.py {{build}} --seconds 10 --only {name}"
                   for name in ("rates latency", "outage --nodes 1", "backlog --nodes 1")),
                 "tests/bench/kafka.py {build} --duration 3 --warmup 14"],
    "security": ["env RUNS=3 SECONDS_EACH=3 tests/bench/closed.sh {build} tls",
                 "env RUNS=3 SECONDS_EACH=3 tests/bench/closed.sh {build} sealing"],
    "capacity": ["{bench} capacity --payload 512 --duration 2",
                 "{bench} scale-out --duration 2 --warmup 0.7 --payload 512",
                 "tests/bench/move.py {build} --nodes 1"],
}


def measure_load(build: Path, load: str) -> dict[str, float]:
    command = [str(build / "tests/bench/assent-bench"), *load.split(), "--duration", "2.5", "--json"]
    output = subprocess.run(command, check=False, stdout=subprocess.PIPE, text=True).stdout
    results: list[dict[str, float]] = [json.loads(line) for line in output.splitlines() if '"perSecond"' in line]
    if not results or results[0]["errors"]:
        sys.exit(f"{shlex.join(command)} has failed: {output}")
    return results[0]


def compare_requests(build: Path) -> None:
    """Runs each short load on new clusters, and prints its medians."""
    print(f"{'load':38}{'per second':>11}{'p50 ms':>8}{'p99 ms':>8}")
    for load in SHORT_RUNS:
        runs = [measure_load(build, load) for _ in range(RUNS)]
        rate, p50, p99 = (statistics.median(run[key] for run in runs) for key in ("perSecond", "p50Us", "p99Us"))
        print(f"{load:38}{rate:11,.0f}{p50 / 1000:8.2f}{p99 / 1000:8.2f}", flush=True)


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def compare_peers(build: Path) -> int:
    """Compares with etcd, and with the DTM server that DTM_SERVER names, on Redis.  DTM listens on all addresses."""
    isolate_network()
    command = [str(build / "tests/bench/assent-bench"), "peers", "--duration", "4"]
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory())

        def start_server(port: int, arguments: list[str], executable: str | None, settings: dict[str, str]) -> int:
            server = stack.enter_context(subprocess.Popen(arguments, executable=executable, cwd=folder,
                                                          env={**os.environ, **settings}, stdout=subprocess.DEVNULL))
            stack.callback(server.kill)
            until(lambda: is_listening(port), f"{arguments[0]} listens")
            return server.pid

        if dtm := os.getenv("DTM_SERVER"):
            # Debian's redis-tools has the server under this other name.
            redis = start_server(REDIS_PORT, ["redis-server", "--save", ""], shutil.which("redis-check-rdb"), {})
            settings = {"STORE_DRIVER": "redis", "STORE_HOST": "127.0.0.1", "STORE_PORT": str(REDIS_PORT), "LOG_LEVEL": "warn"}
            server = start_server(DTM_PORT, [os.path.abspath(dtm)], None, settings)
            command += ["--dtm", f"127.0.0.1:{DTM_PORT},{server},{redis}"]
        status = subprocess.run(command, check=False).returncode
    return status


def run_part(build: Path, name: str, seconds: int) -> bool:
    """Returns whether all of its commands succeeded."""
    words: dict[str, list[object]] = {"build": [build], "bench": [build / "tests/bench/assent-bench"],
                                      "self": [Path(__file__).resolve(), build], "seconds": [seconds]}
    succeeded = True
    with open(build / "figures" / f"{name}.txt", "w", encoding="utf-8", buffering=1) as log:
        def report(text: str) -> None:
            log.write(text)
            print(text, end="", flush=True)

        report(subprocess.run([build / "node/assentd", "--version"], check=True, stdout=subprocess.PIPE, text=True).stdout)
        for template in PARTS[name]:
            command = template.format_map({key: shlex.join(map(str, paths)) for key, paths in words.items()})
            report(f"\n$ {command}\n")
            started = time.monotonic()
            with subprocess.Popen(shlex.split(command), cwd=SOURCES, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                  text=True, errors="replace") as process:
                for line in process.stdout or ():
                    report(line)
            report(f"[status {process.returncode} after {time.monotonic() - started:.0f} s]\n")
            succeeded &= process.returncode == 0
    return succeeded


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=lambda path: Path(path).resolve())
    parser.add_argument("parts", nargs="*", metavar="part", help=f"some of {', '.join(PARTS)}; all by default")
    parser.add_argument("--seconds", type=int, default=20, help="for each row of the parts orders and processes")
    parser.add_argument("--compare", choices=["requests", "peers"], help=argparse.SUPPRESS)
    options = parser.parse_args()
    if unknown := set(options.parts) - set(PARTS):
        parser.error(f"there is no part {min(unknown)}; the parts are {', '.join(PARTS)}")
    (options.build / "figures").mkdir(exist_ok=True)
    if options.compare == "requests":
        compare_requests(options.build)
    elif options.compare == "peers":
        sys.exit(compare_peers(options.build))
    elif failed := [name for name in options.parts or PARTS if not run_part(options.build, name, options.seconds)]:
        sys.exit(f"These parts have failed: {', '.join(failed)}.\nTheir output is in {options.build}/figures.")


if __name__ == "__main__":
    main()
