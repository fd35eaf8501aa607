#!/usr/bin/env python3
"""The callbacks of declared steps and the query of a caller: their signature, their order, and which response counts.
Also the signature that the sender of a message or a saga asks for.

    steps.py BUILD"""
import hashlib
import hmac
import json
import re
import subprocess
import sys
import time
import tempfile
from pathlib import Path

from node import Cluster, Participant, until

KEY = "5e" * 32
SECRET = "the secret of the cluster"
SIGNED = ["Assent-Xid", "Assent-Namespace", "Assent-Encoding", "Assent-Branch", "Assent-Op", "Assent-Token",
          "Assent-Incarnation"]


def is_signed(call, header, key):
    parts = dict(part.split("=", 1) for part in call.headers[header].split(","))
    lines = [parts["t"], "POST", call.path] + [call.headers.get(name, "") for name in SIGNED]
    digest = hmac.new(key.encode(), "".join(f"{line}\n" for line in lines).encode() + call.body, hashlib.sha256)
    return digest.hexdigest() == parts["v3"]


class Service:
    response = b"<html>Please log in</html>"
    status = 200
    calls = []

    @classmethod
    def take_call(cls, call):
        status, response = cls.status, cls.response
        signed = is_signed(call, "Assent-Signature", KEY)
        cls.calls.append((call.headers["Assent-Branch"], signed, json.loads(call.body), response))
        return status, response, {"Assent-Work": "none" if call.headers["Assent-Branch"] == "b" else "undone"}


def check_callbacks(cluster, url):
    step = {"step": "reserve", "cancelUrl": url, "signingKey": KEY, "payload": [7]}
    cluster.call("POST", "/transaction/begin", {"xid": "order"})
    cluster.call("POST", "/transaction/begin", {"xid": "request", "parent": "order"})
    assert cluster.call("POST", "/transaction/step", {"xid": "request", "branch": "a", **step})["xid"] == "order"
    cluster.call("POST", "/transaction/step", {"xid": "order", "branch": "b", "keepResult": True, **step})
    cluster.call("POST", "/transaction/branch/change", {"xid": "order", "branch": "b", "result": {"id": 1}})
    cluster.call("POST", "/transaction/rollback", {"xid": "order", "failedBranch": "b", "failure": "sold out"})

    error = until(lambda: cluster.call("GET", "/transaction/order")["lastError"], "the login page is an error")
    assert "not that of a step's callback" in error and "Please log in" in error, error
    Service.response = b'{"step":"done"}'
    until(lambda: cluster.call("GET", "/transaction/order")["status"] == "ROLLED_BACK", "the steps are compensated")

    done = [call[:3] for call in Service.calls if call[3] == Service.response]
    assert done == [("b", True, {"payload": [7], "resultKind": "JSON", "result": {"id": 1}}), ("a", True, [7])], done
    assert KEY not in json.dumps(cluster.call("GET", "/transaction/order"))
    history = [(branch.get("failure"), branch["undo"]) for branch in cluster.call("GET", "/transaction/order")["branches"]]
    assert history == [(None, "UNDONE"), ("sold out", "NO_WORK")], history
    shown = cluster.ctl("txn", "show", "order", check=True).stdout
    story = re.findall("Z  reserve (.*)", shown)
    assert story == ["ran", "failed: sold out", "had nothing to undo", "was undone"], shown


def check_queries(cluster, url):
    """A gateway's 409 must not roll back what the caller has committed, nor a login page commit what it has not."""
    for xid, status, result, end in ("kept", 200, "done", "COMMITTED"), ("lost", 409, "absent", "ROLLED_BACK"):
        Service.status, Service.response = status, b"<html>Please log in</html>"
        cluster.call("POST", "/transaction/begin", {"xid": xid})
        delegation = {"xid": xid, "branch": "row", "queryUrl": url, "signingKey": KEY, "payload": [8], "timeoutMs": 0}
        assert cluster.call("POST", "/transaction/delegate", delegation)["status"] == "PREPARING"
        error = until(lambda: cluster.call("GET", f"/transaction/{xid}")["lastError"], "the page is an error")
        assert "Please log in" in error and cluster.call("GET", f"/transaction/{xid}")["status"] == "PREPARING", error
        Service.response = json.dumps({"step": result}).encode()
        conclusion = {"xid": xid, "branch": "row", "committed": False}
        assert cluster.call("POST", "/transaction/conclude?waitMs=60000", conclusion)["status"] == end
        assert Service.calls[-1] == ("row", True, [8], Service.response), Service.calls[-1]
        assert KEY not in json.dumps(cluster.call("GET", f"/transaction/{xid}"))


def check_announced_queries(cluster, url):
    """At the timeout, the query of a step is sent like that of a delegation."""
    query = {"callerBranch": "row", "queryUrl": url, "querySigningKey": KEY, "queryPayload": [9]}
    Service.status, Service.response = 200, b'{"step":"done"}'
    xid = f"tx-{int(time.time()):08x}{'0' * 24}"
    claim = {"xid": xid, "branch": "claim", "transactionTimeoutMs": 1, **query}
    assert cluster.call("POST", "/transaction/step", claim)["callerBranch"] == "row"
    assert cluster.call("GET", f"/transaction/status/{xid}?waitMs=60000")["status"] == "COMMITTED"
    assert Service.calls[-1] == ("row", True, [9], Service.response), Service.calls[-1]
    assert KEY not in json.dumps(cluster.call("GET", f"/transaction/{xid}"))


class Receiver:
    calls = []

    @classmethod
    def take_call(cls, call):
        signed = "Assent-Sender-Signature" in call.headers and is_signed(call, "Assent-Sender-Signature", KEY)
        cls.calls.append((call.headers["Assent-Xid"], call.path, signed, is_signed(call, "Assent-Signature", SECRET)))
        return {"/refuse": 409, "/broken": 500}.get(call.path, 200), b"{}"


def check_senders(cluster, url):
    def run(route, xid, **fields):
        body = {"xid": xid, "signingKey": KEY, **fields}
        return cluster.call("POST", f"{route}?waitMs=60000", body)

    def list_calls(xid):
        assert KEY not in json.dumps(cluster.call("GET", f"/transaction/{xid}"))
        return [call[1:] for call in Receiver.calls if call[0] == xid]

    steps = [{"actionUrl": f"{url}/paid?a=%20", "payload": {"order": 7}}]
    assert run("/transaction/message", "whole", steps=steps)["status"] == "COMMITTED"
    assert not run("/transaction/message", "whole", steps=steps, signingKey="0" * 64)["created"], "the key was rotated"
    assert list_calls("whole") == [("/paid?a=%20", True, True)]

    run("/transaction/message", "unsigned", steps=steps, signingKey=None)
    assert list_calls("unsigned") == [("/paid?a=%20", False, True)]

    cluster.call("POST", "/topics/orders", {"url": f"{url}/subscriber"})
    prepared = {"steps": [{"actionUrl": "topic://orders"}], "queryUrl": f"{url}/query", "timeoutMs": 1}
    cluster.call("POST", "/transaction/message/prepare", {"xid": "asked", "signingKey": KEY, **prepared})
    assert cluster.call("GET", "/transaction/status/asked?waitMs=60000")["status"] == "COMMITTED"
    assert list_calls("asked") == [("/query", True, True), ("/subscriber", True, True)]

    saga = [{"actionUrl": f"{url}/refuse", "compensateUrl": f"{url}/undo"}]
    assert run("/transaction/saga", "saga", steps=saga)["status"] == "ROLLED_BACK"
    assert list_calls("saga") == [("/refuse", True, True), ("/undo", True, True)]

    cluster.call("POST", "/transaction/message", {"xid": "fixed", "signingKey": KEY, "steps": [{"actionUrl": f"{url}/broken"}]})
    correction = {"branch": "01", "url": f"{url}/repaired", "payload": [1], "by": "ann", "reason": "a typo"}
    cluster.call("POST", "/transaction/fixed/correct", correction)
    assert cluster.call("GET", "/transaction/status/fixed?waitMs=60000")["status"] == "COMMITTED"
    assert list_calls("fixed")[-1] == ("/repaired", True, True)


def main(build):
    with (Participant(Service.take_call) as server, Participant(Receiver.take_call) as receiver,
          tempfile.TemporaryDirectory() as folder):
        Path(folder, "secret").write_text(SECRET)
        Path(folder, "secret").chmod(0o600)
        subprocess.run([f"{build}/client/ctl/assentctl", "key", "new", f"{folder}/keys"], check=True, stdout=subprocess.DEVNULL)
        options = ["--seal-key-file", f"{folder}/keys", "--branch-secret", f"{receiver.url}={folder}/secret"]
        with Cluster(build, options=options) as cluster:
            check_senders(cluster, receiver.url)
            check_callbacks(cluster, f"{server.url}/assent/steps/reserve")
            check_queries(cluster, f"{server.url}/assent/steps/assent-caller")
            check_announced_queries(cluster, f"{server.url}/assent/steps/assent-caller")
            for path in cluster.folder.rglob("*"):
                assert not path.is_file() or KEY.encode() not in path.read_bytes(), f"{path} holds the key"


if __name__ == "__main__":
    main(sys.argv[1])
