"""What participants return, through a real node: step results and the texts of errors.

    python3 results.py BUILD

Everything runs twice: on a node without a key file, and on one that encrypts what it stores."""
import base64
import json
import os
import subprocess
import sys
import threading
import unittest.mock

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from nodes import Cluster  # noqa: E402
from participant import Participant  # noqa: E402
from processes import PATIENCE_S, until  # noqa: E402

SECRET = "pay-4711-支付"
PAYMENT = {"paymentId": SECRET, "n": 12345678901234567890}
TRACE = "库存不足\n" + "\tat shop.Stock.take(库存.java:17)\n" * 200
LIMIT = 64 * 1024
SCRIPT = {"/ok": (200, b""), "/no": (409, b"no"), "/later": (202, b'{"ticket":1}'),
          "/pay": (200, json.dumps(PAYMENT, ensure_ascii=False, indent=1).encode()), "/trace": (409, TRACE.encode())}
CALLS: dict[tuple[str, ...], bytes] = {}
RELEASE = threading.Event()


def take_call(call):
    """Responds to a path as SCRIPT says, and records the bodies by xid, branch and operation."""
    CALLS[tuple(call.headers["Assent-" + name] for name in ("Xid", "Branch", "Op"))] = call.body
    path = call.path.split("?")[0]
    if path == "/lost":
        return None
    if path == "/slow":
        RELEASE.wait(PATIENCE_S)
        path = "/pay"
    return *SCRIPT[path], {"Content-Type": "application/json"} if path.endswith(".json") else {}


class World(Cluster):
    def __init__(self, build, url, sealed):
        super().__init__(build, options=["--seal-key-file", "keys"] if sealed else [])
        self.url, self.sealed, self.keys = url, sealed, f"{self.folder}/keys"
        self.write_keys(1)

    def write_keys(self, *numbers, offset=0):
        with open(os.open(self.keys + ".new", os.O_WRONLY | os.O_CREAT, 0o600), "w", encoding="ascii") as file:
            file.writelines(f"{n} {f'{n + offset:02x}' * 64}\n" for n in numbers)
        os.rename(self.keys + ".new", self.keys)

    def log(self):
        return self.nodes[0].log.read_bytes().decode()

    def request(self, method, path, body=None, namespace=None):
        status, text = self.nodes[0].request(method, path, body, {"Assent-Namespace": namespace} if namespace else {})
        return status, json.loads(text)

    def api(self, method, path, body=None, namespace=None):
        status, response = self.request(method, "/api/v1" + path, body, namespace)
        assert status == 200, response
        return response["data"]

    def ctl(self, *args):
        return super().ctl(*args, check=True).stdout

    def wait(self, xid, status, namespace=None):
        path = f"/transaction/status/{xid}"
        until(lambda: self.api("GET", path, None, namespace)["status"] == status, f"{xid} is {status}")
        return self.api("GET", path, None, namespace)

    def step(self, name, path, **more):
        return {"branch": name, "actionUrl": self.url + path, "compensateUrl": self.url + "/ok", **more}

    def branch(self, name, path, **more):
        return {"branch": name, "tryUrl": self.url + path, "confirmUrl": self.url + "/ok",
                "cancelUrl": self.url + "/ok", **more}

    def saga(self, xid, *steps, namespace=None, **more):
        return self.api("POST", "/transaction/saga", {"xid": xid, "steps": steps, **more}, namespace)


def got(xid, branch, op):
    return json.loads(CALLS[xid, branch, op])


def equal(have, want):
    assert have == want, f"{have!r:.2000} is not {want!r:.2000}"


def a_saga_passes_a_result_on(w):
    steps = [w.step("charge", "/pay", keepResult=True, payload={"result": 1}), w.step("plain", "/pay", payload=[1]),
             w.step("ship", "/no", useResults=["charge"])]
    w.saga("saga", *steps, namespace="shop")
    equal(w.wait("saga", "ROLLED_BACK", "shop")["results"], {"charge": PAYMENT})
    w.saga("repeated", *steps[:2], namespace="shop")
    w.wait("repeated", "COMMITTED", "shop")
    equal(w.saga("repeated", *steps[:2], namespace="shop")["results"], {"charge": PAYMENT})
    equal(CALLS["saga", "charge", "action"], b'{"result":1}')
    equal(CALLS["saga", "plain", "action"], b"[1]")
    equal(CALLS["saga", "plain", "compensate"], b"[1]")
    equal(got("saga", "ship", "action"), {"payload": None, "results": {"charge": PAYMENT}})
    equal(got("saga", "charge", "compensate"), {"payload": {"result": 1}, "resultKind": "JSON", "result": PAYMENT})


def every_kind_of_response_has_a_form(w):
    mark = "assent-sealed:1:1:AAAA"
    rows: dict[str, tuple[bytes, str, object]]
    rows = {"text": ("已支付 \"p-1\"".encode(), "TEXT", "已支付 \"p-1\""),
            "binary": (b"\xff\x00\x01", "BINARY", base64.b64encode(b"\xff\x00\x01").decode()),
            "empty": (b"", "EMPTY", None), "headers": (b"[1]", "JSON", [1]),
            "mark": (json.dumps(mark).encode(), "JSON", mark),
            "largest": (b'"' + b"x" * (LIMIT - 2) + b'"', "JSON", "x" * (LIMIT - 2)),
            "large": (b'"' + b"x" * (LIMIT - 1) + b'"', "TOO_LARGE", None),
            "huge": (b"x" * (1 << 19), "TOO_LARGE", None)}
    SCRIPT.update({"/" + name: (200, row[0]) for name, row in rows.items()})
    stored = {name: value for name, (_, kind, value) in rows.items() if kind != "TOO_LARGE"}
    w.saga("kinds", *(w.step(name, "/" + name, keepResult=True) for name in rows),
           w.step("last", "/no", useResults=list(stored)))
    status = w.wait("kinds", "ROLLED_BACK")
    equal((status["results"], status["resultsOmitted"]), (stored, 2))
    equal(got("kinds", "last", "action")["results"], stored)
    for branch in w.api("GET", "/transaction/kinds")["branches"][:-1]:
        _, kind, value = rows[branch["branch"]]
        equal((branch["resultKind"], branch["result"]), (kind, value))
        equal(got("kinds", branch["branch"], "compensate"), {"payload": None, "resultKind": kind, "result": value})


def a_compensation_gets_a_late_response_and_is_told_of_a_lost_one(w):
    RELEASE.clear()
    for xid in ("lost", "slow"):
        w.saga(xid, w.step("charge", "/" + xid, keepResult=True, timeoutMs=PATIENCE_S * 1000))
        until(lambda: (xid, "charge", "action") in CALLS, "the action is called")
        w.api("POST", "/transaction/rollback", {"xid": xid})
    w.wait("lost", "ROLLED_BACK")
    equal(got("lost", "charge", "compensate"), {"payload": None, "resultKind": "UNKNOWN", "result": None})
    RELEASE.set()
    w.wait("slow", "ROLLED_BACK")
    equal(got("slow", "charge", "compensate")["result"], PAYMENT)


def tcc_passes_results_whoever_tries(w):
    w.api("PUT", "/business/book", {"mode": "TCC", "order": "forward", "branches": [
        w.branch("hold", "/pay", keepResult=True), w.branch("seat", "/ok", useResults=["hold"])]})
    w.api("POST", "/business/book/execute", {"xid": "type", "businessData": {"n": 1}})
    equal(w.wait("type", "COMMITTED")["results"], {"hold": PAYMENT})
    equal(got("type", "seat", "try"), {"payload": {"n": 1}, "results": {"hold": PAYMENT}})
    equal(got("type", "hold", "confirm")["result"], PAYMENT)
    w.api("POST", "/transaction/begin", {"xid": "own"})
    w.api("POST", "/transaction/branch", {"xid": "own", **w.branch("hold", "/pay", keepResult=True)})
    w.api("POST", "/transaction/branch/change", {"xid": "own", "branch": "hold", "result": PAYMENT})
    w.api("POST", "/transaction/rollback", {"xid": "own"})
    w.wait("own", "ROLLED_BACK")
    equal(got("own", "hold", "cancel")["result"], PAYMENT)


def an_acknowledgement_brings_the_result(w):
    w.saga("async", w.step("charge", "/later", keepResult=True, acknowledgeMs=600000),
           w.step("ship", "/ok", useResults=["charge"]))
    until(lambda: w.api("GET", "/transaction/async")["branches"][0]["status"] == "ACCEPTED", "the step is accepted")
    w.api("POST", "/transaction/acknowledge",
          {"xid": "async", "branch": "charge", "outcome": "success", "result": PAYMENT})
    w.wait("async", "COMMITTED")
    equal(got("async", "ship", "action")["results"], {"charge": PAYMENT})
    assert 'result of charge (JSON)\n  {"paymentId":' in w.ctl("txn", "show", "async")


def an_unreadable_response_is_not_a_success(w):
    refusal = '{"message":"余额不足%s","result":"FAILURE"}'
    rows = {"gbk": ((refusal % "").encode("gbk"), None), "utf-16": ((refusal % "").encode("utf-16"), "has a NUL byte"),
            "typed.json": ('{"ok":true}'.encode("utf-16"), "has a NUL byte"),
            "long": ((refusal % ("x" * 3 * LIMIT)).encode("utf-8-sig"), None),
            "cut": ((refusal % "").encode()[:-6], "not one complete JSON object"),
            "endless": (b'{"result":"FAILURE","trace":"' + b"x" * (1 << 20) + b'"}', "too large to find its outcome")}
    for xid, (body, error) in rows.items():
        SCRIPT["/" + xid] = 200, body
        w.saga(xid, w.step("debit", "/" + xid), w.step("ship", "/ok"), retryBaseMs=600000)
        if error:
            assert error in until(lambda: w.api("GET", "/transaction/" + xid)["lastError"], "the call fails"), xid
            w.api("POST", "/transaction/rollback", {"xid": xid})
        w.wait(xid, "ROLLED_BACK")
        assert (xid, "ship", "action") not in CALLS, xid


def json_rpc_has_results_and_errors(w):
    for path, member in ("/rpc", {"result": PAYMENT}), ("/rpc-no", {"error": {"code": -32901, "message": "库存不足"}}):
        SCRIPT[path] = 200, json.dumps({"jsonrpc": "2.0", "id": "1", **member}, ensure_ascii=False).encode()
    w.saga("rpc", w.step("charge", "/rpc?method=Pay", keepResult=True),
           w.step("ship", "/rpc-no?method=Ship", useResults=["charge"], payload={"n": 1}), protocol="json-rpc")
    status = w.wait("rpc", "ROLLED_BACK")
    equal(status["results"], {"charge": PAYMENT})
    assert "库存不足" in status["reason"], status
    params = got("rpc", "ship", "action")["params"]
    equal((params["payload"], params["results"], params["gid"]), ({"n": 1}, {"charge": PAYMENT}, "rpc"))


def a_stack_trace_stays_text(w):
    SCRIPT["/evil"] = 409, "坏\x1b[2J\u202e\x00\r\nevent=forged ".encode() + b"\xff\xc0 end"
    for xid in ("trace", "evil"):
        w.saga(xid, w.step("take", "/" + xid))
        w.wait(xid, "ROLLED_BACK")
    shown = w.api("GET", "/transaction/trace")
    error = shown["branches"][0]["lastError"]
    assert ("HTTP 409: " + TRACE).startswith(error) and len(error.encode()) >= 4096 + len("HTTP 409: "), error
    equal((shown["lastError"], shown["reason"]), (error, "step take: " + error))
    assert "past error of take\n  HTTP 409: 库存不足\n   at shop" in w.ctl("txn", "show", "trace")
    equal(w.api("GET", "/transaction/evil")["lastError"], "HTTP 409: 坏?[2J??\nevent=forged ?? end")
    assert "HTTP 409" in w.log() and "库存不足" not in w.log() and "event=forged" not in w.log()


def dtm_callers_get_the_reason_as_dtm_gives_it(w):
    body = "库存不足" * 300
    SCRIPT["/dtm"] = 409, (body + " FAILURE").encode()
    url = f"{w.url}/dtm?pad={'x' * 200}"
    saga = {"gid": "dtm", "trans_type": "saga", "wait_result": True, "payloads": ["{}"], "request_timeout": PATIENCE_S,
            "steps": [{"action": url, "compensate": w.url + "/ok"}]}
    reason = f"url:{url} return failed: {body} FAILURE"
    equal(w.request("POST", "/api/dtmsvr/submit", saga), (409, {"dtm_result": "FAILURE", "message": reason + " FAILURE"}))
    equal(w.request("GET", "/api/dtmsvr/query?gid=dtm")[1]["transaction"]["rollback_reason"], reason)


def results_are_encrypted_and_survive_a_new_key(w):
    def load_keys(*numbers):
        loads = w.log().count("seal_keys_read")
        w.write_keys(*numbers)
        until(lambda: w.log().count("seal_keys_read") > loads, "the node has read the keys")

    def stored(text):
        return subprocess.run(["grep", "-rqaF", text, w.nodes[0].data], check=False).returncode == 0

    equal(stored("pay-4711"), not w.sealed)
    if not w.sealed:
        return
    load_keys(1, 2)
    w.saga("rotated", w.step("charge", "/pay", keepResult=True), w.step("ship", "/later", acknowledgeMs=600000))
    until(lambda: w.api("GET", "/transaction/status/rotated")["results"], "the result is stored")
    equal(w.api("GET", "/transaction/status/async")["results"], {"charge": PAYMENT})
    counts = json.loads(w.ctl("--json", "key", "status"))
    assert {"key": 2, "texts": 1} in counts, counts
    with unittest.mock.patch.dict(os.environ, TMPDIR=str(w.folder / ("long" * 30))):
        refused = Cluster.ctl(w, "key", "status")
        assert refused.returncode != 0 and os.environ["TMPDIR"] in refused.stderr, refused
        os.mkdir(os.environ["TMPDIR"])
        equal(json.loads(w.ctl("--json", "key", "status")), counts)
        os.rmdir(os.environ["TMPDIR"])  # it is empty again
    load_keys(1)
    status, response = w.request("GET", "/api/v1/transaction/status/rotated", None, None)
    assert status == 504 and "lacks key 2" in str(response), response
    status, response = w.request("PUT", "/api/v1/business/copy", {"mode": "SAGA", "steps": [
        w.step("charge", "/pay", payload={"sealedWithKey": 2})]}, None)
    assert status == 400 and "sealedWithKey" in str(response), response
    w.api("POST", "/transaction/rollback", {"xid": "rotated"})
    until(lambda: "key 2" in w.api("GET", "/transaction/rotated")["lastError"], "the refund waits for its key")
    load_keys(1, 2)
    w.wait("rotated", "ROLLED_BACK")
    equal(got("rotated", "charge", "compensate")["result"], PAYMENT)


def a_replaced_key_gives_no_placeholder_as_a_result(w):
    def restart(offset):
        w.nodes[0].stop()
        w.write_keys(1, 2, offset=offset)
        w.nodes[0].start()
        w.nodes[0].await_ready()

    if not w.sealed:
        return
    count = 8  # the response is large enough for the worker thread
    SCRIPT["/large"] = 200, json.dumps("x" * 40000).encode()
    w.saga("large", *(w.step(f"s{n}", "/large", keepResult=True) for n in range(count)))
    equal(len(w.wait("large", "COMMITTED")["results"]), count)
    restart(7)
    for xid in "async", "large":
        status, response = w.request("GET", f"/api/v1/transaction/status/{xid}")
        assert status == 504 and "another key under that number" in str(response), response
    restart(0)
    equal(w.api("GET", "/transaction/status/async")["results"], {"charge": PAYMENT})


TESTS = [a_saga_passes_a_result_on, every_kind_of_response_has_a_form,
         a_compensation_gets_a_late_response_and_is_told_of_a_lost_one, tcc_passes_results_whoever_tries,
         an_acknowledgement_brings_the_result, an_unreadable_response_is_not_a_success,
         json_rpc_has_results_and_errors, a_stack_trace_stays_text,
         dtm_callers_get_the_reason_as_dtm_gives_it, results_are_encrypted_and_survive_a_new_key,
         a_replaced_key_gives_no_placeholder_as_a_result]


def main():
    server = Participant(take_call)
    for sealed in (False, True):
        CALLS.clear()
        with World(sys.argv[1], server.url, sealed) as w:
            for test in TESTS:
                test(w)
                print(f"[ok] {test.__name__}{' (sealed)' if sealed else ''}", flush=True)


if __name__ == "__main__":
    main()
