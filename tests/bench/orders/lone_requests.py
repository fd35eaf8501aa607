#!/usr/bin/env python3
"""Compares what a request costs the nodes of two builds while nothing else happens."""
import argparse
import collections
import contextlib
import http.client
import json
import sys
import time
import uuid
from pathlib import Path

from cpu_time import read_cpu_seconds

sys.path.append(str(Path(__file__).resolve().parents[2] / "lib"))
from nodes import Cluster  # noqa: E402

ROUNDS = 5  # after one that warms up
TARGET = 0.7
# Its transaction outlasts the run, so nothing is called.
STEP = {"branch": "step-0011223344556677", "step": "reserve", "cancelUrl": "http://127.0.0.1:1/assent/steps/reserve",
        "signingKey": "k" * 64, "payload": {"arguments": [7], "database": "shop"}, "transactionTimeoutMs": 3_600_000}


def register_steps(cluster: Cluster, seconds: float) -> dict[str, float]:
    """Sends them to the leader, one at a time.  Returns their number and the CPU time of the nodes."""
    nodes = {"seconds": [node.process.pid for node in cluster.nodes]}
    with contextlib.closing(http.client.HTTPConnection(cluster.find_leader().address)) as link:
        count, before, end = 0, read_cpu_seconds(nodes)["seconds"], time.monotonic() + seconds
        while count == 0 or time.monotonic() < end:
            body = json.dumps({"xid": f"tx-{int(time.time()):08x}{uuid.uuid4().hex[:24]}", **STEP}).encode()
            link.request("POST", "/api/v1/transaction/step", body,
                         {"Content-Type": "application/json", "Idempotency-Key": uuid.uuid4().hex})
            response = link.getresponse()
            text = response.read()
            assert response.status == 200, text
            count += 1
    return {"requests": count, "seconds": read_cpu_seconds(nodes)["seconds"] - before}


def compare_lone_requests(build: Path, other: Path, seconds: float) -> None:
    with Cluster(build, 3) as ours, Cluster(other, 3) as theirs:
        totals: dict[Cluster, collections.Counter[str]] = {ours: collections.Counter(), theirs: collections.Counter()}
        for number in range(1 + ROUNDS):
            for cluster in [ours, theirs][::-1 if number % 2 else 1]:
                result = register_steps(cluster, seconds / ROUNDS)
                totals[cluster].update(result if number else {})
    own_ms, other_ms = (1000 * total["seconds"] / total["requests"] for total in totals.values())
    print(f"\nA lone request costs the nodes {own_ms:.2f} ms of CPU time, and those of {other} {other_ms:.2f} ms: "
          f"{own_ms / other_ms:.2f} (<= {TARGET})")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path)
    parser.add_argument("other", type=Path)
    parser.add_argument("--seconds", type=float, default=20, help="for each build")
    options = parser.parse_args()
    compare_lone_requests(options.build, options.other, options.seconds)


if __name__ == "__main__":
    main()
