"""A node that seals answers and calls like one that does not, and its files hold no secret.

    python3 sealed_alike.py BUILD

The same requests go to a node without a key file and to one with it: every kind of transaction that carries payloads,
headers or data, repeated ones, and such that are refused.  Answers and calls to participants must be equal."""
import http.client
import http.server
import json
import os
import re
import subprocess
import sys
import tempfile
import threading
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from processes import free_ports  # noqa: E402

PATIENCE_S = 60
SECRET = "4711-secret"
PAYLOAD = {"card": SECRET, "n": [1, 2.50, None, "é\u0001"], "big": 12345678901234567890}
HEADERS = {"X-Key": SECRET + " key"}
WAIT = "?waitMs=9000"


class Participant(http.server.BaseHTTPRequestHandler):
    calls: list[tuple[str | None, ...]] = []

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0))).decode("latin1")
        names = ("Assent-Xid", "Assent-Branch", "Assent-Op", "Content-Type", "X-Key")
        Participant.calls.append((self.path, body, *(self.headers.get(name) for name in names)))
        self.send_response(200)
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"{}")

    def log_message(self, format, *args):
        pass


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
        ("PUT", "/business/pay", kind), ("PUT", "/business/pay", kind), ("GET", "/business/pay", None),
        ("POST", "/transaction/saga" + WAIT, buy), ("POST", "/transaction/saga", buy), ("GET", "/transaction/b", None),
        ("POST", "/transaction/begin", {"xid": "h", "headers": {"X-Key": "a\nb"}}),
    ]


def ask(port, method, path, body):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=PATIENCE_S)
    connection.request(method, path, None if body is None else json.dumps(body))
    answer = connection.getresponse()
    text = answer.read().decode()
    connection.close()
    # times, and the tokens and incarnations that follow them
    return answer.status, re.sub(r'("(?:\w*Us|\w*Ms|timestamp|token|incarnation|eventId|digest)":)("[^"]*"|\d+)', r"\1#", text)


def run(build, folder, url, flags):
    """What a node with these flags answers, whom it calls, and its files that hold the secret."""
    port, raft = free_ports(2)
    Participant.calls = []
    with open(os.path.join(folder, "log"), "w", encoding="utf-8") as log:
        node = subprocess.Popen([os.path.join(build, "node/assentd"), "--id", "1", "--data", os.path.join(folder, "data"),
                                 "--cluster", f"1=127.0.0.1:{raft}", "--http", f"127.0.0.1:{port}",
                                 "--rpc", "127.0.0.1:0", "--insecure", *flags], stderr=log)
    try:
        until = time.monotonic() + PATIENCE_S
        while True:
            try:
                if ask(port, "GET", "/readyz", None)[0] == 200:
                    break
            except OSError:
                pass
            if node.poll() is not None or time.monotonic() > until:
                sys.exit("the node does not start: " + open(log.name, encoding="utf-8").read()[-2000:])
            time.sleep(0.05)
        answers = [(method, path, *ask(port, method, "/api/v1" + path, body)) for method, path, body in requests(url)]
    finally:
        node.terminate()
        node.wait(PATIENCE_S)
    files = [os.path.join(where, name) for where, _, names in os.walk(folder) for name in names]
    return answers, sorted(map(str, Participant.calls)), [f for f in files if SECRET.encode() in open(f, "rb").read()]


def main():
    build = sys.argv[1]
    server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Participant)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    url = f"http://127.0.0.1:{server.server_port}/"
    with tempfile.TemporaryDirectory() as plain, tempfile.TemporaryDirectory() as sealed, \
            tempfile.NamedTemporaryFile("w") as keys:
        keys.write(f"1 {1:0128d}\n")
        keys.flush()
        answers, calls, found = run(build, plain, url, [])
        sealed_answers, sealed_calls, sealed_found = run(build, sealed, url, ["--seal-key-file", keys.name])
    for one, other in zip(answers, sealed_answers):
        assert one == other, f"\n{one}\n{other}"
    assert calls and calls == sealed_calls, f"\n{calls}\n{sealed_calls}"
    assert sealed_answers[0][2] == 200 and SECRET in sealed_answers[7][3], sealed_answers[7]
    assert found, "the search finds nothing where something is"
    assert not sealed_found, sealed_found
    print(f"{len(answers)} answers and {len(calls)} calls are equal")


if __name__ == "__main__":
    main()
