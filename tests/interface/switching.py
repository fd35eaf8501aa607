#!/usr/bin/env python3
"""What a switch from another coordinator needs: masked credentials, and `assentctl dtm import`.

    switching.py BUILD"""
import base64
import json
import sys
import urllib.parse
import urllib.request

from node import PATIENCE_S, Cluster, Participant, until

SECRET = "s3cret"


class Server(Participant):
    """A participant, the receiver of alerts and spans, and the two lists of DTM."""

    def __init__(self):
        self.received = []
        super().__init__(self.take_call)

    def take_call(self, call):
        url = urllib.parse.urlsplit(call.path)
        if call.method == "GET":
            return 200, json.dumps(self.read_list(url.path, dict(urllib.parse.parse_qsl(url.query)))).encode()
        self.received.append((url.path, call.path, call.headers.get("Authorization"), call.body.decode()))
        return 409 if url.path == "/fail" else 200, b"{}"

    def read_list(self, path, query):
        if path == "/api/dtmsvr/queryKV":
            return {"kv": [{"k": k, "v": json.dumps(v)} for k, v in self.topics.items()]}
        if path != "/api/dtmsvr/all":
            return {}
        start = int(query.get("position", "a&0")[2:])
        end = start + int(query["limit"])
        return {"transactions": self.transactions[start:end],
                "next_position": f"a&{end}" if end <= len(self.transactions) else ""}


def call_dtm(cluster, path, body=None):
    status, text = cluster.nodes[0].request("POST" if body else "GET", f"/api/dtmsvr/{path}", body)
    return status, json.loads(text)


def credentials_are_masked(cluster, server, address):
    url, shown = f"http://ann:{SECRET}@{address}/fail?token={SECRET}", f"http://ann:***@{address}/fail?token=***"
    saga = {"gid": "masked", "trans_type": "saga", "payloads": ["{}"], "steps": [{"action": url, "compensate": ""}]}
    assert call_dtm(cluster, "submit", saga)[0] == 200
    assert call_dtm(cluster, "prepare", saga | {"gid": "asks", "trans_type": "msg", "query_prepared": url,
                                                "timeout_to_fail": 3600, "steps": [{"action": url}]})[0] == 200
    cluster.call("POST", "/topics/secret", {"url": url})
    cluster.call("PUT", "/business/pay", {"mode": "SAGA", "steps": [{"actionUrl": url}]})
    seata = f"seata://shop/AT/root:{SECRET}@tcp(db:3306)/shop"
    branch = {"branch": "1", "confirmUrl": seata, "cancelUrl": seata, "locks": "item:7"}
    for xid in "holder", "other":
        cluster.call("POST", "/transaction/begin", {"xid": xid, "timeoutMs": 0,
                                                    "traceparent": f"00-{'1' * 32}-{'2' * 16}-01"})
    cluster.call("POST", "/transaction/branch", {"xid": "holder", **branch})
    status, conflict = cluster.send("POST", "/api/v1/transaction/branch", {"xid": "other", **branch})
    assert status >= 400 and "root:***@tcp(db:3306)/shop^^^item^^^7 is held" in conflict, conflict
    cluster.call("POST", "/transaction/rollback", {"xid": "holder"})

    def find_sent(path, text):
        return [body for at, _, _, body in server.received if at == path and text in body]
    until(lambda: find_sent("/alerts", shown) and find_sent("/alerts", "root:***@"), "both alerts arrive")
    until(lambda: find_sent("/spans", "root:***@"), "the span of the failed call arrives")
    for path in ("/api/v1/transaction/masked", "/api/v1/transaction/asks", "/api/v1/transaction/holder",
                 "/api/v1/transactions", "/api/v1/topics", "/api/v1/business/pay", "/api/v1/audit", "/api/v1/freezes",
                 "/api/v1/transaction/holder/freezes", "/api/dtmsvr/query?gid=masked", "/api/dtmsvr/query?gid=asks",
                 "/api/dtmsvr/all", "/api/dtmsvr/queryKV"):
        status, text = cluster.send("GET", path)
        assert status == 200 and "***" in text and SECRET not in text, (path, text)
    assert SECRET not in cluster.send("GET", "/api/v1/participants")[1] + cluster.nodes[0].read_log()
    with urllib.request.urlopen(cluster.nodes[0].url + "/api/v1/events?after=0.0", timeout=PATIENCE_S) as events:
        line = next(line for line in events if b"ann:" in line).decode()
        assert shown in line and SECRET not in line, line
    assert not find_sent("/alerts", SECRET) and not find_sent("/spans", SECRET)
    _, target, login, _ = next(call for call in server.received if call[0] == "/fail")
    assert f"token={SECRET}" in target and login == "Basic " + base64.b64encode(f"ann:{SECRET}".encode()).decode()

    status, text = cluster.send("POST", "/api/v1/topics/copy", {"url": shown})
    assert status == 400 and "masked" in text, text
    assert cluster.call("POST", "/topics/secret/unsubscribe", {"url": shown})["urlCount"] == 0
    assert not cluster.ctl("audit", "verify", check=True).stderr


def outcomes_are_imported(cluster, server, address):
    def make_row(gid, kind, status, **more):
        return {"gid": gid, "trans_type": kind, "status": status, **more}

    def run_import(*options):
        done = cluster.ctl("--json", *options, "dtm", "import", f"{address}/api/dtmsvr/", "--page-size", "260")
        return done.returncode, json.loads(done.stdout)
    server.topics = {"a/b": [{"url": f"http://{address}/news", "remark": "r"}, {"url": "h:1/a.B/C"}], "empty": []}
    good = [make_row("failed", "saga", "failed", rollback_reason="é" * 600), make_row("done", "tcc", "succeed"),
            make_row("flow", "workflow", "succeed", result="b2s="), make_row("sent", "msg", "succeed"),
            *(make_row(f"x{i}", "xa", "failed") for i in range(260))]
    server.transactions = good + [make_row("open", "tcc", "prepared"), make_row("masked", "saga", "succeed"),
                                  make_row("g" * 129, "saga", "failed")]
    status, report = run_import()
    assert (status, report["imported"], report["subscribed"]) == (1, len(good), 2), report
    assert [row["gid"] for row in report["open"]] == ["open"], report
    assert [row["name"] for row in report["problems"]] == ["masked", "g" * 129], report
    server.transactions = good + [make_row("open", "tcc", "failed")]
    assert run_import() == (0, {"imported": 1, "existing": len(good), "subscribed": 0, "open": [], "problems": []})

    step = {"action": f"http://{address}/again"}
    for gid, kind, ended in ("failed", "saga", "failed"), ("sent", "msg", "succeed"), ("open", "tcc", "failed"):
        status, reply = call_dtm(cluster, "submit", {"gid": gid, "trans_type": kind, "steps": [step], "payloads": ["{}"]})
        assert status == 409 and f"current status '{ended}'" in reply["message"], reply
        assert call_dtm(cluster, f"query?gid={gid}")[1]["branches"] == []
    flow = call_dtm(cluster, "prepareWorkflow", {"gid": "flow", "trans_type": "workflow"})[1]["transaction"]
    assert (flow["status"], flow["result"]) == ("succeed", "b2s="), flow
    for gid in "failed", "done", "flow", "sent", "x0":  # an imported transaction is complete for every reader
        assert cluster.call("POST", "/transaction/resolve", {"xid": gid})["status"] in ("COMMITTED", "ROLLED_BACK")
        assert cluster.call("GET", f"/transaction/{gid}/tree")
        for path in "/transaction/begin", "/transaction/saga", "/transaction/workflow/prepare":
            status, text = cluster.send("POST", f"/api/v1{path}", {"xid": gid, **({"steps": [{}]} if "saga" in path else {})})
            assert status in (200, 409), (gid, path, text)
    assert cluster.call("GET", "/transaction/failed")["reason"] == "é" * 512
    assert [u["url"] for u in cluster.call("GET", "/topics/a%2Fb")["urls"]] == [f"http://{address}/news", "grpc://h:1/a.B/C"]

    server.transactions = [make_row("failed", "saga", "succeed")]
    assert run_import("--namespace", "shop")[1]["imported"] == 1
    assert cluster.call("GET", "/transaction/failed", namespace="shop")["status"] == "COMMITTED"
    wrong = cluster.ctl("dtm", "import", f"http://ann:{SECRET}@{address}/other")
    assert wrong.returncode == 3 and "not from DTM" in wrong.stderr and SECRET not in wrong.stderr, wrong


def unresolvable_urls_are_refused(cluster):
    for service in "discovery:///pay", "etcd:///pay":
        url = service + "/a.B/C"
        status, text = cluster.send("POST", "/api/v1/transaction/saga", {"steps": [{"compensateUrl": url}]})
        assert status == 400 and "call-etcd" in text, text
        status, reply = call_dtm(cluster, "submit", {"gid": "lost", "trans_type": "saga", "payloads": [""],
                                                     "steps": [{"action": url}]})
        assert status == 500 and "call-etcd" in reply["message"], reply


def main():
    server = Server()
    address = server.address
    with Cluster(sys.argv[1], options=["--alert-url", f"http://{address}/alerts", "--alert-after", "1",
                                       "--spans-url", f"http://{address}/spans", "--log-level", "debug"]) as cluster:
        credentials_are_masked(cluster, server, address)
        outcomes_are_imported(cluster, server, address)
        unresolvable_urls_are_refused(cluster)
        cluster.nodes[0].stop()
        cluster.nodes[0].start("--dtm-namespace", "legacy")
        cluster.start()
        cluster.ctl("dtm", "import", address, check=True)
        assert cluster.call("GET", "/transaction/failed", namespace="legacy")["status"] == "COMMITTED"
        assert "will not see" in cluster.ctl("--namespace", "shop", "dtm", "import", address, check=True).stderr


if __name__ == "__main__":
    main()
