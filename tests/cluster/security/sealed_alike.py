"""A node that seals answers and calls like one that does not, and its files hold no secret.

    python3 sealed_alike.py BUILD

The same requests go to a node without a key file and to one with it: every kind of transaction that carries payloads,
headers or data, repeated ones, and such that are refused.  Answers and calls to participants must be equal."""
import json
import os
import re
import sys
import tempfile

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from nodes import Cluster  # noqa: E402
from participant import Participant  # noqa: E402

SECRET = "4711-secret"
PAYLOAD = {"card": SECRET, "n": [1, 2.50, None, "é\u0001"], "big": 12345678901234567890}
# A process takes any JSON as a value.
OPAQUE = ["assent-sealed:1:", "\ud800", json.loads("[" * 40 + "]" * 40)]
HEADERS = {"X-Key": SECRET + " key"}
WAIT = "?waitMs=9000"
CALLS: list[tuple[str | None, ...]] = []


def take_call(call):
    if call.path == "/process":  # the number of its runs varies, and so do the branches of its undos
        if call.headers.get("Assent-Op") == "compensate":
            CALLS.append((call.path, re.sub(r'"startedMs":\d+', "", call.body.decode("latin1"))))
        return 200, b'{"step":"done"}'
    names = ("Assent-Xid", "Assent-Branch", "Assent-Op", "Content-Type", "X-Key")
    CALLS.append((call.path, call.body.decode("latin1"), *(call.headers.get(name) for name in names)))
    return 200, b"{}"


def requests(url):
    branch = lambda name, payload=PAYLOAD: {"branch": name, "confirmUrl": url, "cancelUrl": url, "payload": payload,
                                            "headers": HEADERS}
    step = lambda **more: {"actionUrl": url, "compensateUrl": url, "payload": PAYLOAD, "headers": HEADERS, **more}
    begin: dict[str, object] = {"xid": "t", "customData": PAYLOAD, "headers": HEADERS, "branches": [branch("a")]}
    saga = {"xid": "s", "customData": "text", "steps": [
        step(), step(payload="just text"), step(payload=7), step(payload=None), step(payload={}),
        step(branch="named", headers={"X-Key": ""})]}
    flow = {"xid": "w", "name": "n", "callbackUrl": url, "data": PAYLOAD}
    done = {"xid": "w", "branch": "01", "op": "action", "status": "SUCCEEDED", "data": PAYLOAD}
    bare = {"actionUrl": url, "compensateUrl": url}
    kind = {"mode": "SAGA", "headers": HEADERS, "steps": [step(), bare]}
    buy = {"xid": "b", "businessType": "pay", "businessData": {"from": SECRET}}
    return [
        ("POST", "/transaction/begin", begin), ("POST", "/transaction/begin", begin),
        ("POST", "/transaction/begin", dict(begin, customData=1)),
        ("POST", "/transaction/branch", {"xid": "t", **branch("a")}),
        ("POST", "/transaction/branch", {"xid": "t", **branch("b")}),
        ("POST", "/transaction/branch", {"xid": "t", **branch("b", 1)}),
        ("POST", "/transaction/commit" + WAIT, {"xid": "t"}), ("GET", "/transaction/t", None),
        ("POST", "/transaction/saga" + WAIT, saga), ("POST", "/transaction/saga", saga), ("GET", "/transaction/s", None),
        ("POST", "/transaction/message/prepare", {"xid": "m", "queryUrl": url, "steps": [
            {"actionUrl": url, "payload": PAYLOAD, "headers": HEADERS}]}),
        ("POST", "/transaction/message" + WAIT, {"xid": "m"}), ("GET", "/transaction/m", None),
        ("POST", "/transaction/workflow/prepare", flow), ("POST", "/transaction/workflow/step", done),
        ("POST", "/transaction/workflow/step", done), ("POST", "/transaction/workflow/prepare", flow),
        ("POST", "/transaction/workflow/end", {"xid": "w", "status": "SUCCEEDED", "result": {"r": SECRET}}),
        ("GET", "/transaction/w", None),
        ("POST", "/process/start", {"xid": "p", "name": "n", "url": url + "process", "signingKey": 32 * "k",
                                    "input": PAYLOAD, "signals": [{"name": "paid", "hasUndo": True}]}),
        ("POST", "/process/signal", {"xid": "p", "name": "paid", "value": PAYLOAD}),
        ("POST", "/process/advance", {"xid": "p", "position": 0, "wait": {"name": "paid"}}),
        ("POST", "/process/advance", {"xid": "p", "position": 1, "end": {"failure": "no room"}}),
        ("GET", "/process/p" + WAIT, None),
        ("POST", "/process/signal", {"xid": "p", "name": "seen", "value": OPAQUE, "hasUndo": False, "harmless": True}),
        ("GET", "/process/p", None),
        ("PUT", "/business/pay", kind), ("PUT", "/business/pay", kind), ("GET", "/business/pay", None),
        ("POST", "/transaction/saga" + WAIT, buy), ("POST", "/transaction/saga", buy), ("GET", "/transaction/b", None),
        ("POST", "/transaction/begin", {"xid": "h", "headers": {"X-Key": "a\nb"}}),
    ]


def ask(node, method, path, body):
    status, text = node.request(method, path, body)
    # times, and the tokens and incarnations that follow them
    return status, re.sub(r'("(?:\w*Us|\w*Ms|timestamp|token|incarnation|startId|eventId|digest)":)("[^"]*"|\d+)', r"\1#", text)


def run(build, url, flags):
    """What a node with these flags answers, whom it calls, and its files that hold the secret."""
    CALLS.clear()
    with Cluster(build, options=flags) as cluster:
        node = cluster.nodes[0]
        answers = [(method, path, *ask(node, method, "/api/v1" + path, body)) for method, path, body in requests(url)]
        node.stop()
        found = [file for file in cluster.folder.rglob("*") if file.is_file() and SECRET.encode() in file.read_bytes()]
    return answers, sorted(map(str, CALLS)), found


def main():
    build = sys.argv[1]
    server = Participant(take_call)
    url = f"{server.url}/"
    with tempfile.NamedTemporaryFile("w") as keys:
        keys.write(f"1 {1:0128d}\n")
        keys.flush()
        answers, calls, found = run(build, url, [])
        sealed_answers, sealed_calls, sealed_found = run(build, url, ["--seal-key-file", keys.name])
    for one, other in zip(answers, sealed_answers):
        assert one == other, f"\n{one}\n{other}"
    assert calls and calls == sealed_calls, f"\n{calls}\n{sealed_calls}"
    assert sealed_answers[0][2] == 200 and SECRET in sealed_answers[7][3], sealed_answers[7]
    assert [json.loads(text.replace(":#", ":0"))["data"]["signals"][-1]["value"]
            for _, path, _, text in sealed_answers if path == "/process/p"] == [OPAQUE]
    assert found, "the search finds nothing where something is"
    assert not sealed_found, sealed_found
    print(f"{len(answers)} answers and {len(calls)} calls are equal")


if __name__ == "__main__":
    main()
