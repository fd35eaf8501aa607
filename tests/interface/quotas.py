#!/usr/bin/env python3
"""Quotas and pauses on a secured cluster of three nodes: every protocol, a failover, and a healthy tenant whose sagas
complete while another one exhausts one resource after the other.

    quotas.py BUILD"""
import itertools
import json
import re
import sys

from node import Cluster, Participant, until
from protocols import ADMIN, JWT_SECRET, PROTOCOLS, Http, Node, access_key, jwt

BANK, SHOP = jwt("bank", "admin@"), jwt("shop", "admin@shop")  # Seata's clients have only the default namespace
STREAMS = 4
NUMBERS = itertools.count()
CALLS = []


def expect(text, part):
    assert part in text if part else text == "", f"{text[:300]!r}, not {part or 'success'}"


def submit(cluster, url, namespace="shop", **more):
    xid = f"saga-{next(NUMBERS)}"
    cluster.call("POST", "/transaction/saga", {"xid": xid, "steps": [{"actionUrl": url}], **more}, namespace)
    return xid


def await_commit(cluster, xid, namespace="shop"):
    until(lambda: cluster.call("GET", f"/transaction/{xid}", None, namespace)["status"] == "COMMITTED", f"{xid} commits")


def check_quotas(cluster, node, url):
    clients = [protocol(node, BANK) for protocol in PROTOCOLS]
    started = []
    for client in clients:
        expect(client.begin(f"started-{type(client).__name__}"), "")
        started.append(client.xid)
    http_client, shop = Http(node, BANK), Http(node, SHOP, "shop")
    expect(http_client.verdict("/api/v1/transaction/begin", {"timeoutMs": 0}, "accepted"), "")
    expect(http_client.verdict("/api/v1/quota", {"openTransactions": 0}), "for all namespaces")
    for quota in "openTransactions", "storedBytes":
        cluster.call("POST", "/quota", {quota: 1})
        for client, xid in zip(clients, started):
            expect(client.begin("refused"), f"quota {quota}")
            expect(client.join(xid, "1"), "")
        expect(http_client.verdict("/api/v1/transaction/begin", {"timeoutMs": 0}, "accepted"), "")
        expect(http_client.verdict("/api/v1/transaction/begin", {"timeoutMs": 0}, "refused"), "429 ")
        await_commit(cluster, submit(cluster, url))
        cluster.call("DELETE", "/quota")
    expect(http_client.verdict("/api/v1/transaction/begin", {"timeoutMs": 0}, "refused"), "")
    cluster.call("POST", "/quota", {"requestsPerSecond": 1})
    for client in clients:
        until(lambda: "quota requestsPerSecond" in client.begin(f"flood-{next(NUMBERS)}"), "the rate is refused")
    await_commit(cluster, submit(cluster, url))
    cluster.call("DELETE", "/quota")
    expect(shop.ask("GET", "/api/v1/quotas")[1], "FORBIDDEN")
    assert json.loads(shop.ask("GET", "/api/v1/quota")[1])["data"]["usage"]["storedBytes"] > 0


def check_streams(cluster, node, url):
    hogs = [Http(node, BANK) for _ in range(STREAMS + 1)]
    assert [hog.ask("GET", "/api/v1/events")[0] for hog in hogs] == [200] * STREAMS + [503]
    assert Http(node, SHOP, "shop").ask("GET", "/api/v1/events")[0] == 200
    await_commit(cluster, submit(cluster, url))
    for hog in hogs:
        hog.socket.close()


def check_failover(cluster, node, url):
    def ctl(*arguments):
        output = cluster.ctl(*arguments, check=True).stdout
        print("$ assentctl", *arguments, "\n" + output, flush=True)
        return output

    ctl("pause", "prefix", f"{url}/paused", "--reason", "maintenance")
    ctl("--namespace", "shop", "pause", "type", "refund", "--reason", "audit")
    held = [submit(cluster, f"{url}/paused"), submit(cluster, f"{url}/refund", businessType="refund")]
    await_commit(cluster, submit(cluster, url, "other", businessType="refund"), "other")
    ctl("--namespace", "shop", "quota", "set", "openTransactions=2", "storedBytes=1073741824")
    assert json.loads(Http(node, BANK).ask("GET", "/api/v1/pauses")[1])["data"]["pauses"] == []
    cluster.kill_leader()
    await_commit(cluster, submit(cluster, url, "other"), "other")
    assert not [path for path in CALLS if "paused" in path or "refund" in path]
    listing = ctl("pause", "list")
    assert re.search(r"maintenance +\d+[sm]$", listing, re.MULTILINE) and max(map(len, listing.splitlines())) <= 80
    listing = ctl("quota", "list")
    assert "2 of 2" in listing and max(map(len, listing.splitlines())) <= 80
    refused = cluster.ctl("--namespace", "shop", "txn", "begin")
    print(refused.stderr)
    expect(refused.stderr, "namespace shop has reached its quota openTransactions (2 of 2)")
    metrics = cluster.find_leader().request("GET", "/metrics")[1]
    expect(metrics, 'assent_quota_usage{txn_namespace="shop",quota="openTransactions"} 2\n')
    expect(metrics, "assent_pauses 2\n")
    ctl("resume", "prefix", f"{url}/paused")
    ctl("--namespace", "shop", "resume", "type", "refund")
    for xid in held:
        await_commit(cluster, xid)
    acts = {act["act"] for namespace in ("", "shop") for act in cluster.call("GET", "/audit", None, namespace)["acts"]}
    assert acts >= {"quota_put", "quota_remove", "call_pause", "call_resume", "business_pause", "business_resume"}, acts


def main():
    server = Participant(lambda call: CALLS.append(call.path) or 200)
    cluster = Cluster(sys.argv[1], size=3, listeners=["dtm-grpc", "seata"], secure=True, options=[
        "--event-streams", STREAMS, "--jwt-secret-file", "secret", "--seata-login-file", "logins"])
    cluster.token = ADMIN
    cluster.write_file("secret", JWT_SECRET)
    cluster.write_file("logins", f"{access_key(BANK)} {BANK}\n")
    with cluster:
        leader = cluster.find_leader()
        for check in check_quotas, check_streams, check_failover:
            check(cluster, Node(leader), server.url)


if __name__ == "__main__":
    main()
