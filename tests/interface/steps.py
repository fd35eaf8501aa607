#!/usr/bin/env python3
"""The callbacks of declared steps and the query of a caller: their signature, their order, and which response counts.

    steps.py BUILD"""
import hashlib
import hmac
import json
import subprocess
import sys
import tempfile

from node import Cluster, Participant, until

KEY = "5e" * 32
SIGNED = ["Assent-Xid", "Assent-Namespace", "Assent-Encoding", "Assent-Branch", "Assent-Op", "Assent-Token",
          "Assent-Incarnation"]


class Service:
    response = b"<html>Please log in</html>"
    status = 200
    calls = []

    @classmethod
    def take_call(cls, call):
        parts = dict(part.split("=", 1) for part in call.headers["Assent-Signature"].split(","))
        lines = [parts["t"], "POST", call.path] + [call.headers.get(name, "") for name in SIGNED]
        digest = hmac.new(KEY.encode(), "".join(f"{line}\n" for line in lines).encode() + call.body, hashlib.sha256)
        status, response = cls.status, cls.response
        cls.calls.append((call.headers["Assent-Branch"], digest.hexdigest() == parts["v3"], json.loads(call.body), response))
        return status, response


def check_callbacks(cluster, url):
    step = {"step": "reserve", "cancelUrl": url, "signingKey": KEY, "payload": [7]}
    cluster.call("POST", "/transaction/begin", {"xid": "order"})
    cluster.call("POST", "/transaction/begin", {"xid": "request", "parent": "order"})
    assert cluster.call("POST", "/transaction/step", {"xid": "request", "branch": "a", **step})["xid"] == "order"
    cluster.call("POST", "/transaction/step", {"xid": "order", "branch": "b", "keepResult": True, **step})
    cluster.call("POST", "/transaction/branch/change", {"xid": "order", "branch": "b", "result": {"id": 1}})
    cluster.call("POST", "/transaction/rollback", {"xid": "order"})

    error = until(lambda: cluster.call("GET", "/transaction/order")["lastError"], "the login page is an error")
    assert "not that of a step's callback" in error and "Please log in" in error, error
    Service.response = b'{"step":"done"}'
    until(lambda: cluster.call("GET", "/transaction/order")["status"] == "ROLLED_BACK", "the steps are compensated")

    done = [call[:3] for call in Service.calls if call[3] == Service.response]
    assert done == [("b", True, {"payload": [7], "resultKind": "JSON", "result": {"id": 1}}), ("a", True, [7])], done
    assert KEY not in json.dumps(cluster.call("GET", "/transaction/order"))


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


def main(build):
    with Participant(Service.take_call) as server, tempfile.TemporaryDirectory() as folder:
        subprocess.run([f"{build}/client/ctl/assentctl", "key", "new", f"{folder}/keys"], check=True, stdout=subprocess.DEVNULL)
        with Cluster(build, options=["--seal-key-file", f"{folder}/keys"]) as cluster:
            check_callbacks(cluster, f"{server.url}/assent/steps/reserve")
            check_queries(cluster, f"{server.url}/assent/steps/assent-caller")
            for path in cluster.folder.rglob("*"):
                assert not path.is_file() or KEY.encode() not in path.read_bytes(), f"{path} holds the key"


if __name__ == "__main__":
    main(sys.argv[1])
