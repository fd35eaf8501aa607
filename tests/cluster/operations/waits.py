"""What transactions wait for, asked of every node; who began them; and a pool that two namespaces share.

    python3 waits.py BUILD"""
import collections
import json
import os
import sys
import threading
from typing import Any

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from databases import Postgres  # noqa: E402
from nodes import Cluster  # noqa: E402
from participant import Call, Participant  # noqa: E402
from processes import PATIENCE_S, free_ports, until  # noqa: E402

WHY = {"by": "ann", "reason": "a test"}
HOUR_MS = 3600000
RELEASED = threading.Event()
TOKENS: dict[str, list[int]] = collections.defaultdict(list)  # of the calls, by xid


def take_call(call: Call) -> int:
    """/s503 responds with that status, and /hang not before the test ends."""
    TOKENS[call.headers["Assent-Xid"]].append(int(call.headers["Assent-Token"]))
    if call.path == "/hang":
        RELEASED.wait(PATIENCE_S)
    return int(call.path[2:]) if call.path[2:].isdigit() else 200


def post(cluster: Cluster, path: str, body: dict[str, Any], namespace: str = "shop") -> Any:
    return cluster.call("POST", path, body, namespace)


def submit(cluster: Cluster, xid: str, url: str, step: dict[str, Any] | None = None, **more: Any) -> None:
    post(cluster, "/transaction/saga", {"xid": xid, "callTimeoutMs": HOUR_MS, **more,
                                        "steps": [{"branch": "b", "actionUrl": url, **(step or {})}]})


def expect_wait(cluster: Cluster, xid: str, reason: str, target: str = "", blocker: str = "") -> None:
    for node in cluster.nodes:
        def matches() -> bool:
            text = node.request("POST", "/api/v1/transactions/waits", {"xids": [xid]}, {"X-Assent-Namespace": "shop"})[1]
            waits = json.loads(text)["data"]["waits"]
            return [(w["xid"], w["reason"], w["target"], w["blockedBy"]) for w in waits] == [(xid, reason, target, blocker)]
        until(matches, f"node {node.number} says that {xid} waits for {reason}")


def calls_say_what_holds_them(cluster: Cluster, url: str) -> None:
    cluster.ctl("pause", "prefix", f"{url}/paused", "--reason", "maintenance", check=True)
    cluster.ctl("--namespace", "shop", "pause", "type", "refund", "--reason", "audit", check=True)
    cluster.ctl("limit", "set", f"{url}/hang", "concurrency=1", check=True)
    nobody = f"http://127.0.0.1:{free_ports(1)[0]}"
    submit(cluster, "prefix", f"{url}/paused/x")
    submit(cluster, "type", f"{url}/ok", businessType="refund")
    submit(cluster, "calling", f"{url}/hang")
    submit(cluster, "host", f"{nobody}/x")
    submit(cluster, "path", f"{url}/s503")
    submit(cluster, "retry", f"{url}/s500", retryBaseMs=HOUR_MS, retryCapMs=HOUR_MS)
    submit(cluster, "accepted", f"{url}/s202", {"acknowledgeMs": HOUR_MS})
    submit(cluster, "suspended", f"{url}/s409", onFailure="suspend")
    expect_wait(cluster, "calling", "RESPONSE", f"{url}/hang")
    submit(cluster, "limited", f"{url}/hang")
    expect_wait(cluster, "limited", "CALL_LIMIT", f"{url}/hang")
    expect_wait(cluster, "prefix", "PAUSE", f"{url}/paused")
    expect_wait(cluster, "type", "PAUSE", "refund")
    expect_wait(cluster, "host", "BREAKER", nobody)
    expect_wait(cluster, "path", "BREAKER", f"{url}/s503")
    expect_wait(cluster, "retry", "RETRY", f"{url}/s500")
    expect_wait(cluster, "accepted", "ACKNOWLEDGEMENT")
    expect_wait(cluster, "suspended", "OPERATOR")
    hosts = {p["participant"]: (p["breaker"], p["openPaths"]) for p in cluster.call("GET", "/participants")["participants"]}
    assert hosts == {url: ("CLOSED", ["/s503"]), nobody: ("OPEN", [])}, hosts
    metrics = cluster.find_leader().request("GET", "/metrics")[1]
    assert 'executor_hosts{breaker="open"} 1\n' in metrics and '{breaker="open",scope="path"} 1\n' in metrics


def a_refused_action_is_retried_with_a_larger_token(cluster: Cluster, url: str) -> None:
    submit(cluster, "refused", f"{url}/s409", onFailure="retry")
    until(lambda: len(TOKENS["refused"]) >= 3, "the action is retried")
    post(cluster, "/transaction/refused/force", WHY)
    assert TOKENS["refused"][0] < TOKENS["refused"][1] < TOKENS["refused"][2], TOKENS["refused"]


def transactions_name_each_other(cluster: Cluster, url: str) -> None:
    for xid, more in ("holder", {}), ("waiter", {}), ("parent", {}), ("child", {"parent": "parent"}):
        post(cluster, "/transaction/begin", {"xid": xid, "timeoutMs": 0, **more})
    for xid in "holder", "waiter":
        cluster.ctl("--namespace", "shop", "freeze", "take", xid, "row", f"waitMs={HOUR_MS}", check=True)
    expect_wait(cluster, "holder", "APPLICATION")
    expect_wait(cluster, "waiter", "LOCK", "row", "holder")
    expect_wait(cluster, "parent", "CHILD", "", "child")
    post(cluster, "/transaction/commit", {"xid": "child"})
    expect_wait(cluster, "child", "PARENT", "", "parent")
    expect_wait(cluster, "parent", "APPLICATION")
    for xid in "m3", "m2", "m1":
        post(cluster, "/transaction/message", {"xid": xid, "orderingKey": "k", "delayMs": HOUR_MS,
                                               "steps": [{"actionUrl": f"{url}/ok"}]})
    expect_wait(cluster, "m3", "DELAY", f"{url}/ok")
    expect_wait(cluster, "m1", "ORDERING_KEY", "k", "m3")
    assert cluster.call("GET", "/ordering-keys?orderingKey=k&limit=2", None, "shop")["keys"][0]["xids"] == ["m3", "m2"]


def assentctl_shows_them(cluster: Cluster, url: str) -> None:
    shown = cluster.ctl("--namespace", "shop", "txn", "show", "prefix", check=True).stdout
    assert f"an operator to end the pause of {url}/paused" in shown, shown
    shown = cluster.ctl("--namespace", "shop", "--json", "txn", "show", "waiter", check=True).stdout
    assert json.loads(shown)["waits"][0]["message"] == "a lock on row, held by holder", shown
    for arguments in ("--namespace", "shop", "txn", "list"), ("txn", "list", "-A"):
        rows = [line.split() for line in cluster.ctl(*arguments, check=True).stdout.splitlines()]
        assert any("limited" in row and "CALL_LIMIT" in row for row in rows), rows


def a_login_sees_its_namespace_and_owns_what_it_begins(cluster: Cluster) -> None:
    made = cluster.ctl("--json", "identity", "add", "orders", "--role", "client@shop", "--reason", "a test", check=True)
    login = {"Authorization": f"Bearer {json.loads(made.stdout)['token']}", "X-Assent-Namespace": "shop"}
    node = next(node for node in cluster.nodes if node is not cluster.find_leader())

    def send(path: str, body: dict[str, Any], **headers: str) -> int:
        return int(node.request("POST", f"/api/v1{path}", body, login | {k.replace("_", "-"): v for k, v in headers.items()})[0])

    until(lambda: node.request("GET", "/api/v1/whoami", None, login)[0] == 200, "the follower has applied the identity")
    assert send("/transactions/waits", {"xids": ["holder"]}) == 200
    assert send("/transactions/waits", {"xids": ["holder"]}, X_Assent_Namespace="bank") == 403
    assert post(cluster, "/transactions/waits", {"xids": ["holder"]}, "bank")["waits"] == []
    for xids in None, "holder", [""], [7], ["shop\x1fholder"], ["x"] * 1001:
        assert send("/transactions/waits", {"xids": xids}) == 400, xids

    cluster.call("PUT", "/business/typed", {"mode": "SAGA", "steps": [{"branch": "a"}]}, "shop")
    steps = {"steps": [{"actionUrl": "http://127.0.0.1:1/"}], "delayMs": HOUR_MS}
    beginnings = {"/transaction/begin": {}, "/transaction/saga": {"steps": [{}]}, "/transaction/message": steps,
                  "/transaction/message/prepare": steps, "/transaction/workflow/prepare": {}, "/business/typed/execute": {}}
    for i, (path, body) in enumerate(beginnings.items()):
        assert send(path, {"xid": f"login-{i}", **body}) == 200, path
        assert send(path, {"xid": f"header-{i}", **body}, Assent_Application="cart", Idempotency_Key=f"k{i}") == 200
        assert send(path, {"xid": f"field-{i}", "owner": "me", **body}, Assent_Application="cart") == 200
        # Another application may repeat the request.
        assert send(path, {"xid": f"header-{i}", **body}, Assent_Application="retrier", Idempotency_Key=f"k{i}") == 200
        assert send(path, {"xid": f"header-{i}", **body}, Assent_Application="retrier") == 200
    for owner, prefix in ("orders", "login"), ("cart", "header"), ("me", "field"):
        found = cluster.call("GET", f"/transactions?owner={owner}&order=oldest", None, "shop")["transactions"]
        assert [t["xid"] for t in found] == [f"{prefix}-{i}" for i in range(len(beginnings))], found
    assert send("/transaction/begin", {}, Assent_Application="x" * 129) == 400


def one_namespace_leaves_connections_to_another(cluster: Cluster, pg: Postgres) -> None:
    pg.execute("create table account (id text primary key, balance int); insert into account values ('shop', 0), ('bank', 0)")
    cluster.call("PUT", "/resource/shared", {"kind": "postgresql", "address": f"127.0.0.1:{pg.port}", "pool": 8,
                                             "database": pg.database, "user": pg.user, "sharedWith": "shop,bank"})
    for namespace in "shop", "bank":
        cluster.call("PUT", "/business/credit", {"mode": "XA", "timeoutMs": 0, "callTimeoutMs": HOUR_MS, "branches": [
            {"branch": "credit", "resource": "shared", "statements": [
                {"sql": "update account set balance = balance + 1 where id = :id"}]}]}, namespace)
    with pg.hold("update account set balance = 0 where id = 'shop'"):
        xids = [post(cluster, "/business/credit/execute", {"businessData": {"id": "shop"}})["xid"] for _ in range(40)]

        def list_reasons() -> list[str]:
            return sorted(w["reason"] for w in post(cluster, "/transactions/waits", {"xids": xids})["waits"])

        until(lambda: list_reasons() == ["CONNECTION"] * 34 + ["RESPONSE"] * 6, "six tries hold the connections")
        xid = post(cluster, "/business/credit/execute", {"businessData": {"id": "bank"}}, "bank")["xid"]
        until(lambda: cluster.call("GET", f"/transaction/status/{xid}", None, "bank")["status"] == "COMMITTED",
              "the other namespace commits")
        assert len(list_reasons()) == 40
    until(lambda: pg.execute("select balance from account where id = 'shop'") == "40", "all transfers commit")


def main() -> None:
    url = Participant(take_call).url
    options = ["--branch-breaker-failures", "1", "--branch-breaker-open-ms", "600000", "--election-ms", "3000"]
    with Postgres() as pg, Cluster(sys.argv[1], 3, options, secure=True) as cluster:
        until(lambda: cluster.nodes[0].read_view().get("featureLevel", 0) >= 16, "the feature level rises")
        calls_say_what_holds_them(cluster, url)
        a_refused_action_is_retried_with_a_larger_token(cluster, url)
        transactions_name_each_other(cluster, url)
        assentctl_shows_them(cluster, url)
        a_login_sees_its_namespace_and_owns_what_it_begins(cluster)
        one_namespace_leaves_connections_to_another(cluster, pg)
        RELEASED.set()


if __name__ == "__main__":
    main()
