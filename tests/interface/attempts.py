#!/usr/bin/env python3
"""What somebody may try at a closed node, on all of its ports: each attempt is refused, nothing changes, and the log tells of it
where it matters.

    attempts.py BUILD

BUILD holds node/assentd and assentctl.  The node, participants and a node of another cluster run on loopback and end with the
test."""
import base64
import hashlib
import hmac
import json
import os
import socket
import ssl
import subprocess
import sys
import time

from client import Mismatch
from node import PATIENCE_S, Cluster, Participant, once, until

ADMIN = "the token of the first admin"
SECRET = "a secret that the login server shares with the nodes"
READ_S = 1  # http-read-s
FORBIDDEN = "127.0.0.2"  # call-deny
PUBLIC_KEY = """-----BEGIN PUBLIC KEY-----
MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEBNRc37sE3lnS8730WqLt61bZ6D87
jpcVKGqNcHPWQXIG7kozFD4aH0RQVenVkKHNrWa+2lmFQJ6twzl1hJM+5Q==
-----END PUBLIC KEY-----
"""
TICK = ("POST", "/api/v1/lamport/tick", {"clock": "attempt"})


def bearer(token):
    return f"Authorization: Bearer {token}"


def signed(claims=None, header=None, secret=SECRET):
    """A JSON Web Token; it would be good without the arguments."""
    encode = lambda data: base64.urlsafe_b64encode(data).rstrip(b"=").decode()
    claims = {"iss": "login", "sub": "ann", "aud": "assent", "exp": time.time() + 600, "assent": ["admin"], **(claims or {})}
    text = ".".join(encode(json.dumps(part).encode()) for part in (header or {"alg": "HS256"}, claims))
    return text + "." + encode(hmac.new(secret.encode(), text.encode(), hashlib.sha256).digest() if secret else b"")


class Node:
    """A closed node, and what is asked of it byte by byte."""

    def __init__(self, build):
        self.build, self.cluster = build, Cluster(build)
        self.cluster.secure(ADMIN)
        self.tls, self.raft = self.cluster.tls, self.cluster.peers[0]
        self.http, self.rpc = self.cluster.nodes[0].ports.values()
        subprocess.run([os.path.join(build, "client/ctl/assentctl"), "cert", "init", "--dir", self.path("strange"), "127.0.0.1"],
                       check=True, stdout=subprocess.DEVNULL, timeout=PATIENCE_S)
        for name, text in ("admin-token", ADMIN), ("secret", SECRET), ("key.pem", PUBLIC_KEY):
            self.cluster.write_file(name, text, 0o644)
        self.cluster.options += ["--jwt-secret-file", "secret", "--jwt-key-file", "key.pem", "--jwt-audience", "assent",
                                 "--jwt-issuer", "login", "--http-read-s", READ_S, "--call-deny", FORBIDDEN]
        self.before = None  # state() after the last attempt

    def path(self, name):
        return os.path.join(self.cluster.folder, name)

    def log(self):
        return [json.loads(line, object_pairs_hook=once) for line in self.cluster.nodes[0].read_log().split("\n")[:-1]]

    def told(self, event, text=""):
        return any(line["event"] == event and text in json.dumps(line) for line in self.log())

    def connect(self, port, tls):
        plain = socket.create_connection(("127.0.0.1", port), PATIENCE_S)
        return tls.wrap_socket(plain, server_hostname="127.0.0.1") if tls else plain

    def send(self, data, port=None, tls=None):
        """All that comes back until the node ends the connection."""
        answer = b""
        try:
            with self.connect(port or self.http, tls or self.tls) as line:
                line.sendall(data)
                while piece := line.recv(65536):
                    answer += piece
        except (ssl.SSLError, ConnectionError):
            pass  # the node hung up while something was on its way
        return answer

    def ask(self, method, path, body=None, headers=(), host="127.0.0.1"):
        """Status and body of the answer; status 0: the node said nothing and hung up."""
        data = b"" if body is None else json.dumps(body).encode()
        lines = [f"{method} {path} HTTP/1.1", f"Host: {host}", *headers, f"Content-Length: {len(data)}", "Connection: close"]
        head, _, text = self.send("\r\n".join(lines).encode() + b"\r\n\r\n" + data).partition(b"\r\n\r\n")
        return int(head.split()[1]) if head else 0, text.decode("utf-8", "replace")

    def must(self, method, path, body=None, headers=()):
        status, text = self.ask(method, "/api/v1" + path, body, [bearer(ADMIN), *headers])
        if status != 200:
            raise Mismatch(f"{method} {path}: {status} {text}")
        return json.loads(text)["data"]

    def state(self):
        """What no attempt may change: the log's end, and the digest of all that is stored."""
        cluster = self.must("GET", "/cluster")
        return cluster["term"], cluster["appliedIndex"], cluster["digest"]

    def refuses(self, what, attempt, expected):
        """`attempt` gives status and text; the state is compared with that after the attempt before."""
        self.before = self.before or self.state()
        status, text = attempt()
        if status not in expected:
            raise Mismatch(f"{what}: {status}, not {expected}: {text[:300]}")
        if self.state() != self.before:
            raise Mismatch(f"{what}: something has changed")


def logins(node, tokens):
    """Who is let in, and how far."""
    yield from ((what, (*TICK, [bearer(token)]), (401,)) for what, token in {
        "an unknown token": "nobody has been given this token",
        "a token that was removed": tokens["leaver"],
        "an expired token": signed({"exp": time.time() - 1}),
        "a token for another audience": signed({"aud": "shop"}),
        "a token of another issuer": signed({"iss": "another customer"}),
        "a token without an end": signed({"exp": None}),
        "a token of another secret": signed(secret="a secret that somebody else has made up by himself"),
        "a token that nobody signed": signed(header={"alg": "none"}, secret=""),
        "a signature under alg=none": signed(header={"alg": "none"}),
        "a public key as the secret": signed(secret=PUBLIC_KEY),
        "another algorithm than the key's": signed(header={"alg": "ES256"}),
        "a token that makes fields of the log": 'x","event":"forged","y":"',
    }.items())
    yield "no login", (*TICK, []), (401,)
    yield "a viewer who writes", (*TICK, [bearer(tokens["viewer"])]), (403,)
    yield "a client who sets what is an operator's", \
        ("POST", "/api/v1/settings", {"by": "admin", "reason": "r", "retentionMs": 86400000}, [bearer(tokens["client"])]), (403,)
    shop = bearer(tokens["shop"])
    yield "another tenant's transaction", ("POST", "/api/v1/transaction/commit", {"xid": "theirs"}, [shop]), (403,)
    yield "another tenant by name", \
        ("POST", "/api/v1/transaction/begin", {}, [shop, "X-Assent-Namespace: bank"]), (403,)
    yield "another tenant's transaction, read", ("GET", "/api/v1/transaction/theirs", None, [shop]), (403,)


def shapes(node):
    """Requests of a shape that carries something past somebody; the login is good."""
    admin = bearer(ADMIN)
    yield "a foreign page", (*TICK, [admin, "Origin: https://evil.example"]), (403,)
    yield "a page of the same machine", (*TICK, [admin, "Origin: https://127.0.0.1:1"]), (403,)
    yield "a form of a foreign page", (*TICK, [admin, "Sec-Fetch-Site: cross-site", "Content-Type: text/plain"]), (403,)
    yield "a name that was made to lead here", (*TICK, [admin], "evil.example"), (403,)
    yield "a second host", (*TICK, [admin, "Host: evil.example"]), (400,)
    yield "a line within a header", (*TICK, [admin, "X-A: a\n b"]), (400,)
    yield "a second length", (*TICK, [admin, "Content-Length: 0"]), (400,)
    yield "chunks beside a length", (*TICK, [admin, "Transfer-Encoding: chunked"]), (400,)
    yield "a second login", (*TICK, [admin, admin + "x"]), (400,)
    yield "control characters", (*TICK, [admin, "X-A: \x1b[2J"]), (400,)
    yield "a path that writes into the log", \
        ("GET", "/api/v1/transaction/a%0a%7b%22event%22:%22forged%22%7d", None, [admin]), (400, 404)
    yield "a long path", ("GET", "/api/v1/transaction/" + "a" * 20000, None, [admin]), (400, 413, 414)
    yield "a long header", (*TICK, [admin, "X-A: " + "a" * 200000]), (0, 400, 413, 431)
    # who has not logged in reaches nothing behind what is open to everybody
    for path in ("/livez/../api/v1/cluster", "/livez/%2e%2e/api/v1/cluster", "/livez%2f..%2fapi%2fv1%2fcluster",
                 "//api/v1/cluster", "/api/v1/./cluster", "/api/v1/cluster/", "/api/v1/cluster%00", "/api/v1/%63luster",
                 "/api/v1/cluster;/livez", "/api/v1/cluster?/livez", "/API/V1/CLUSTER", "/api/v1/transaction/..%2fcluster",
                 "/console/../../../../etc/passwd", "/%2e%2e/%2e%2e/%2e%2e/etc/passwd", "/..%2f..%2f..%2fetc%2fpasswd"):
        yield "the path " + path, ("GET", path, None), (400, 401, 404)


def sizes_and_patience(node):
    head = f"POST /api/v1/lamport/tick HTTP/1.1\r\nHost: 127.0.0.1\r\n{bearer(ADMIN)}\r\n".encode()

    def raw(data):
        answer = node.send(data)
        return int(answer.split()[1]) if answer else 0, answer.decode("latin1")

    node.refuses("a body beyond the limit", lambda: raw(head + b"Content-Length: 99999999\r\n\r\n{"), (413,))
    # the node ends each of them; meanwhile state() is answered
    node.refuses("a head that does not end", lambda: raw(head), (0, 408))
    node.refuses("a body that does not come", lambda: raw(head + b"Content-Length: 20\r\n\r\n{"), (0, 408))


def headers_of_calls(node):
    """One that holds another is refused by the rules of the cluster, so a refusal is in its log."""
    for value in "b\r\nX-Evil: 1", "b\nX-Evil: 1", "b\0":
        status, text = node.ask("POST", "/api/v1/transaction/begin", {"xid": "evil", "headers": {"X-A": value}}, [bearer(ADMIN)])
        if status != 400 or node.ask("GET", "/api/v1/transaction/evil", None, [bearer(ADMIN)])[0] != 404:
            raise Mismatch(f"the header {value!r}: {status} {text}")


def repetitions(node):
    """A request with an Idempotency-Key may be sent again by whoever has recorded it."""
    def tick(clock):
        status, text = node.ask("POST", "/api/v1/lamport/tick", {"clock": clock}, [bearer(ADMIN), "Idempotency-Key: once"])
        return status, json.loads(text).get("data")

    first, again, other = tick("once"), tick("once"), tick("other")
    if first != again or other[0] != 422:
        raise Mismatch(f"{first}, then {again}, and for another clock {other}")
    if [node.must("GET", "/lamport/current?clock=" + clock)["value"] for clock in ("once", "other")] != [1, 0]:
        raise Mismatch("a repetition has changed something")


def redirects(node):
    """A participant sends the node on to a network that is denied: nobody is called there."""
    called, forbidden = [], []
    onward = Participant(lambda call: forbidden.append(call.path) or 200, FORBIDDEN).url + "/pay"
    url = Participant(lambda call: called.append(call.path) or (307, b"", {"Location": onward})).url + "/pay"
    error = lambda: node.must("GET", "/transaction/onward")["branches"][0].get("lastError") or ""
    node.must("POST", "/transaction/saga", {"xid": "onward", "steps": [{"actionUrl": url, "compensateUrl": url}]})
    until(lambda: "call-deny" in error(), "the branch says why it is not called")
    if forbidden or not called:
        raise Mismatch(f"called: {called}, and behind the redirect: {forbidden}")
    node.must("POST", "/transaction/onward/force", {"by": "ann", "reason": "the test is over"})


def peers(node):
    """Who is no node of this cluster gets no word out of its port for nodes."""
    def stranger(folder=None, name=None):
        tls = ssl.create_default_context(cafile=node.path("certs/ca.pem"))
        if folder:
            tls.load_cert_chain(node.path(f"{folder}/{name}.pem"), node.path(f"{folder}/{name}-key.pem"))
        return lambda: (0, node.send(b"\0\0\0\x10" + b"x" * 64, node.raft, tls).decode("latin1"))

    def refused():
        return sum(line["event"] == "peer_refused" for line in node.log())

    for what, attempt in {
        "a peer without a certificate": stranger(),
        "a peer with the certificate of a client": stranger("certs", "client"),
        "a peer with a certificate of another authority": stranger("strange", "node-1"),
    }.items():
        before = refused()
        node.refuses(what, attempt, (0,))
        until(lambda: refused() > before, f"the log tells of {what}")

    other = Cluster(node.build, 2, ["--tls-cert-file", node.path("certs/node-1.pem"), "--peer-ca-file", node.cluster.ca,
                                    "--tls-key-file", node.path("certs/node-1-key.pem"), "--cluster-name", "other"])
    other.peers[0] = node.raft
    other.nodes[1].start()
    try:
        until(lambda: node.told("peer_refused", "another cluster"), "a node of another cluster is refused")
    finally:
        other.close()
    if node.state() != node.before:
        raise Mismatch("a node of another cluster has changed something")


def run(node):
    tokens = {name: f"the token of the {name}" for name in ("viewer", "client", "shop", "leaver")}
    for name, token in tokens.items():
        role: dict[str, object] = {"role": "viewer" if name == "viewer" else "client"}
        if name == "shop":
            role = {"grants": [{"namespace": "shop", "role": "client"}]}
        node.must("PUT", f"/identities/{name}", dict(role, tokenHash=hashlib.sha256(token.encode()).hexdigest()))
    node.must("DELETE", "/identities/leaver")
    node.must("POST", "/transaction/begin", {"xid": "theirs", "timeoutMs": 0})
    if node.ask(*TICK, [bearer(signed())])[0] != 200:
        raise Mismatch("a good token is refused, so the bad ones prove nothing")
    acts = node.must("GET", "/audit")["acts"]
    attempts = [*logins(node, tokens), *shapes(node)]
    for what, request, expected in attempts:
        node.refuses(what, lambda: node.ask(*request), expected)
    sizes_and_patience(node)
    peers(node)
    if node.must("GET", "/audit")["acts"] != acts:
        raise Mismatch("an attempt stands on record as if it had been done")
    for event in "logins_refused", "requests_forbidden":
        if not node.told(event, '"peer": "127.0.0.1:'):
            raise Mismatch(f"the log has no {event} that says from where")
    if not node.told("secret_readable", "admin-token-file") or node.told("secret_readable", "tls-key-file"):
        raise Mismatch("the log does not tell the file that everybody can read from the others")
    if node.told("forged"):  # log() has read every line as JSON
        raise Mismatch("somebody has written an event into the log")
    seen = json.dumps(node.log()) + node.ask("GET", "/metrics", None, [bearer(ADMIN)])[1]
    for secret in ADMIN, SECRET, *tokens.values():
        if secret in seen:
            raise Mismatch(f"log or metrics hold '{secret}'")
    headers_of_calls(node)
    repetitions(node)
    redirects(node)
    print(f"{len(attempts)} requests and all others were refused")


def main():
    node = Node(sys.argv[1])
    with node.cluster:
        run(node)


if __name__ == "__main__":
    main()
