#!/usr/bin/env python3
"""One tenant exhausts each shared table and pool at its real size, and the sagas of another one still complete.
It writes more than a gigabyte, so CI does not run it.

    exhaustion.py RELEASE_BUILD"""
import base64
import concurrent.futures
import contextlib
import itertools
import random
import socket
import string
import sys

from node import Cluster, Participant, until
from protocols import ADMIN, JWT_SECRET, Http, Node, jwt

HOG = jwt("hog", "admin@hog")
WORKERS = 32
STREAMS, STATISTICS, BUSINESS_TYPES, PATHS, PATHS_PER_HOST = 256, 4096, 65536, 16384, 64
NUMBERS = itertools.count()


def flood(node, most, send):
    """Sends requests numbered up to `most` on several connections.  Returns the first refusal, or None."""
    def work(first):
        client = Http(node, HOG, "hog")
        with client.socket:
            for number in range(first, most, WORKERS):
                status, text = send(client, number)
                if status >= 300:
                    return text
        return None

    with concurrent.futures.ThreadPoolExecutor(WORKERS) as pool:
        return next(filter(None, pool.map(work, range(WORKERS))), None)


def check_healthy_tenant(cluster):
    """Each saga needs a new business type, row of statistics and participant."""
    with Participant() as server:
        name = f"type-{next(NUMBERS)}"
        steps = [{"actionUrl": f"{server.url}/{step}"} for step in ("pay", "ship")]
        cluster.call("PUT", f"/business/{name}", {"mode": "SAGA", "steps": steps}, "shop")
        for _ in range(20):
            saga = cluster.call("POST", "/transaction/saga?waitMs=20000", {"businessType": name, "businessData": {}}, "shop")
            assert saga["status"] == "COMMITTED", saga
        assert f'"{name}"' in cluster.send("GET", "/api/v1/statistics", None, "shop")[1]


def exhaust_streams(cluster, node, held):
    for _ in range(STREAMS + 1):
        client = Http(node, HOG, "hog")
        held.enter_context(client.socket)
        status = client.ask("GET", "/api/v1/events")[0]
    assert status == 503
    assert Http(node, ADMIN, "shop").ask("GET", "/api/v1/events")[0] == 200


def exhaust_statistics(cluster, node, held):
    def commit(client, number):
        client.ask("POST", "/api/v1/transaction/begin", {"xid": f"s{number}", "businessType": f"s{number}"})
        return client.ask("POST", "/api/v1/transaction/commit", {"xid": f"s{number}"})

    assert flood(node, STATISTICS + 1, commit) is None
    assert '"*"' in cluster.send("GET", "/api/v1/statistics?businessType=*", None, "hog")[1]


def exhaust_business_types(cluster, node, held):
    body = {"mode": "SAGA", "steps": [{"actionUrl": "http://localhost/never-called"}]}
    refusal = flood(node, BUSINESS_TYPES + 1, lambda client, n: client.ask("PUT", f"/api/v1/business/b{n}", body))
    assert "LIMIT" in refusal, refusal


def exhaust_paths_and_calls(cluster, node, held):
    paths = ["".join(pair) for pair in itertools.product(string.ascii_lowercase, repeat=2)][:PATHS_PER_HOST]
    hosts = PATHS // PATHS_PER_HOST
    for _ in range(hosts + 20):
        port = held.enter_context(socket.create_server(("127.0.0.1", 0))).getsockname()[1]  # it never responds
        steps = [{"actionUrl": f"http://127.0.0.1:{port}/{path}", "timeoutMs": 600000} for path in paths]
        cluster.call("POST", "/transaction/saga", {"concurrent": True, "timeoutMs": 0, "steps": steps}, "hog")

    def count_calls(*states):
        return sum(cluster.nodes[0].read_metric(f"executor_{state}") for state in states)

    until(lambda: count_calls("in_flight", "queued") >= PATHS - PATHS_PER_HOST, "the table of paths is full")
    assert 0 < count_calls("in_flight") < (hosts + 20) * PATHS_PER_HOST


def exhaust_state(cluster, node, held):
    body = {"steps": [{"payload": base64.b64encode(random.Random(1).randbytes(600000)).decode()}]}
    refusal = flood(node, 4000, lambda client, _: client.ask("POST", "/api/v1/transaction/saga", body))
    assert "NO_SPACE" in refusal, refusal


def main():
    cluster = Cluster(sys.argv[1], listeners=["dtm-grpc", "seata"], secure=True,
                      options=["--jwt-secret-file", "secret", "--state-map-gb", 1])
    cluster.token = ADMIN
    cluster.write_file("secret", JWT_SECRET)
    with cluster, contextlib.ExitStack() as held:
        for exhaust in (exhaust_streams, exhaust_statistics, exhaust_business_types, exhaust_paths_and_calls,
                        exhaust_state):
            exhaust(cluster, Node(cluster.find_leader()), held)
            check_healthy_tenant(cluster)
            print(f"{exhaust.__name__}: 20 sagas of another tenant committed", flush=True)


if __name__ == "__main__":
    main()
