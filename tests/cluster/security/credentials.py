"""Credentials as other tools make them, and what happens to open connections when one is revoked.

    python3 credentials.py BUILD

OpenSSL makes the certificates, and prints their subjects.  One node serves HTTP, the native protocol and gRPC with mutual
TLS; each test opens a connection of every kind, changes a file, and uses the same connections again."""
import base64
import hashlib
import hmac
import http.client
import json
import os
import socket
import ssl
import struct
import subprocess
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from nodes import Cluster  # noqa: E402
from processes import PATIENCE_S, until  # noqa: E402

BUILD = sys.argv.pop(1)
CLUSTER = Cluster(BUILD, listeners=["dtm-grpc"], options=[
    "--log-format", "json", "--tls-cert-file", "chain.pem", "--tls-key-file", "node.key",
    "--tls-client-ca-file", "client-cas.pem", "--admin-token-file", "token", "--jwt-secret-file", "secret"])
NODE, DIR = CLUSTER.nodes[0], CLUSTER.folder
HTTP, RPC, GRPC = NODE.ports.values()
ADMIN, SECRET = "the-admin-token-of-this-test", "a secret of more than 32 bytes, for HS256"
CLOSED = (OSError, http.client.HTTPException)


def openssl(*arguments):
    return subprocess.run(["openssl", *arguments], cwd=DIR, check=True, capture_output=True, text=True).stdout


def issue(name, subject, issuer=None, days=30, extension="basicConstraints=CA:FALSE"):
    by = ["-CA", f"{issuer}.pem", "-CAkey", f"{issuer}.key"] if issuer else []
    openssl("req", "-config", "/dev/null", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc", "-utf8",
            "-subj", subject, "-days", str(days), "-addext", extension, "-keyout", f"{name}.key", "-out", f"{name}.pem", *by)


def write(name, text):
    """Replaces the file in one step, as a Windows editor would save it."""
    (DIR / "next").write_text(text + "\n", encoding="utf-8-sig", newline="\r\n")
    (DIR / "next").rename(DIR / name)


def pem(*names):
    return "".join((DIR / f"{name}.pem").read_text() for name in names)


def logged(event):
    lines = [json.loads(line) for line in NODE.read_log().split("\n")[:-1]]
    return [line for line in lines if line["event"] == event]


def jwt(subject, secret=SECRET, **claims):
    def encode(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=")
    parts = ({"alg": "HS256", "typ": "at+jwt"}, {"sub": subject, "exp": time.time() + 3600, **claims})
    signed = b".".join(encode(json.dumps(part).encode()) for part in parts)
    return (signed + b"." + encode(hmac.digest(secret.encode(), signed, hashlib.sha256))).decode()


def context(certificate, protocol=None):
    made = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    made.load_verify_locations(DIR / "ca.pem")
    if certificate:
        made.load_cert_chain(DIR / f"{certificate}.pem", DIR / f"{certificate}.key")
    if protocol:
        made.set_alpn_protocols([protocol])
    return made


def connect(port, tls):
    return tls.wrap_socket(socket.create_connection(("127.0.0.1", port), PATIENCE_S), server_hostname="127.0.0.1")


def receive(stream, size):
    data = stream.read(size)
    if len(data) < size:
        raise ConnectionResetError
    return data


class Http:
    def __init__(self, token, certificate="client"):
        self.headers = {"Content-Type": "application/json", **({"Authorization": f"Bearer {token}"} if token else {})}
        self.link = http.client.HTTPSConnection("127.0.0.1", HTTP, timeout=PATIENCE_S, context=context(certificate))
        self.link.connect()
        self.link.auto_open = False

    def call(self, method, path, body=None):
        self.link.request(method, path, None if body is None else json.dumps(body), self.headers)
        response = self.link.getresponse()
        return response.status, response.read()

    def data(self, method, path, body=None):
        status, text = self.call(method, "/api/v1" + path, body)
        assert status == 200, (path, status, text)
        return json.loads(text)["data"]

    def is_served(self):
        return self.call("GET", "/api/v1/cluster")[0] != 401


class Events(Http):
    """Is served while it receives the events of new transactions."""

    def __init__(self, token, certificate="client"):
        super().__init__(token, certificate)
        self.link.request("GET", "/api/v1/events", headers=self.headers)
        self.stream = self.link.getresponse()

    def is_served(self):
        xid = Http(None).data("POST", "/transaction/begin", {})["xid"].encode()
        return any(xid in line for line in self.stream)


class Native:
    def __init__(self, token, certificate="client"):
        self.link = connect(RPC, context(certificate, "assent")).makefile("rwb")
        assert self.call(b"\x95\x01\x01\xa6assent\x01\xa1t")[1] == 2  # HELLO, WELCOME
        if token:
            assert self.call(b"\x93\x0b\x02\xda" + struct.pack(">H", len(token)) + token.encode())[1] == 10  # LOGIN, PONG

    def call(self, frame):
        self.link.write(struct.pack(">I", len(frame)) + frame)
        self.link.flush()
        return receive(self.link, struct.unpack(">I", receive(self.link, 4))[0])

    def is_served(self):
        return self.call(b"\x94\x05\x03\x01\xc2")[1] == 8  # TSO, TSO_OK


class Grpc:
    """Calls NewGid; only a call that is served returns a message."""

    def __init__(self, token, certificate="client"):
        self.link = connect(GRPC, context(certificate, "h2")).makefile("rwb")
        self.link.write(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.send(4, 0, 0, b"")
        self.stream = -1
        headers = {":method": "POST", ":scheme": "https", ":path": "/dtmgimp.Dtm/NewGid", ":authority": "127.0.0.1",
                   "content-type": "application/grpc", **({"authorization": f"Bearer {token}"} if token else {})}
        self.headers = b"".join(b"\0" + self.literal(name) + self.literal(value) for name, value in headers.items())

    @staticmethod
    def literal(text):
        assert len(text) < 255
        return bytes([len(text)] if len(text) < 127 else [127, len(text) - 127]) + text.encode()

    def send(self, kind, flags, stream, payload):
        self.link.write(struct.pack(">I", len(payload))[1:] + struct.pack(">BBI", kind, flags, stream) + payload)
        self.link.flush()

    def is_served(self):
        self.stream += 2
        self.send(1, 4, self.stream, self.headers)
        self.send(0, 1, self.stream, bytes(5))
        served = False
        while True:
            size, kind, flags, stream = struct.unpack(">IBBI", b"\0" + receive(self.link, 9))
            receive(self.link, size)
            served = served or (stream == self.stream and kind == 0)
            if stream == self.stream and (flags & 1 or kind == 3):
                return served


def is_served(connection):
    """In a new thread: Python 3.13 leaves a broken pipe in OpenSSL's error queue, where it fails other connections."""
    try:
        with ThreadPoolExecutor(1) as thread:
            return thread.submit(connection.is_served).result()
    except CLOSED:
        return False


def accepts(token, certificate="client"):
    try:
        return is_served(Http(token, certificate))
    except CLOSED:
        return False


def setUpModule():
    unittest.addModuleCleanup(CLUSTER.close)
    for name in ("ca", "old-ca"):
        issue(name, f"/CN={name}", extension="basicConstraints=CA:TRUE")
    issue("intermediate", "/CN=intermediate", "ca", days=2, extension="basicConstraints=CA:TRUE")
    issue("node", "/CN=node", "intermediate", extension="subjectAltName=IP:127.0.0.1")
    issue("client", "/CN=client", "ca")
    issue("old-client", "/CN=client", "old-ca")
    for name, text in (("chain.pem", pem("node", "intermediate")), ("client-cas.pem", pem("ca", "old-ca")),
                       ("token", ADMIN), ("secret", SECRET)):
        write(name, text)
    refusal = NODE.run_refused("--tls-priority", "NORMAL:+NO-SUCH")
    assert "+NO-SUCH'" in refusal.split(" at ")[-1], refusal
    NODE.start("--tls-priority", "NORMAL:-VERS-TLS1.2:-CIPHER-ALL:+AES-128-GCM")
    until(lambda: accepts(ADMIN), "the node listens")
    until(lambda: Http(ADMIN).call("PUT", "/api/v1/identities/client", {"role": "admin", "subject": "CN=client"})[0] == 200,
          "identities can be made")


class Revocation(unittest.TestCase):
    def check(self, token, certificate, revoke, restore):
        kinds = (Http, Events, Native, Grpc)
        revoked, others = [kind(token, certificate) for kind in kinds], [kind(None) for kind in kinds]
        for connection in revoked + others:
            self.assertTrue(is_served(connection), connection)
        revoke()
        until(lambda: not accepts(token, certificate), "new connections are refused")
        for connection in revoked:
            until(lambda: not is_served(connection), f"{connection} is refused")
        for connection in others:
            self.assertTrue(is_served(connection), connection)
        restore()
        until(lambda: accepts(token, certificate), "the credential is valid again")

    def test_replaced_admin_token(self):
        self.check(ADMIN, "client", lambda: write("token", ADMIN + "-2"), lambda: write("token", ADMIN))

    def test_deleted_admin_token(self):
        self.check(ADMIN, "client", (DIR / "token").unlink, lambda: write("token", ADMIN))

    def test_removed_jwt_key(self):
        self.check(jwt("ann", assent="admin"), "client", lambda: write("secret", SECRET + "2"), lambda: write("secret", SECRET))

    def test_removed_client_ca_also_ends_connections_with_a_token(self):
        self.check(ADMIN, "old-client", lambda: write("client-cas.pem", pem("ca")),
                   lambda: write("client-cas.pem", pem("ca", "old-ca")))

    def test_removed_identity_of_a_jwt_subject(self):
        account = "system:serviceaccount:shop:api"
        Http(None).data("PUT", "/identities/api", {"role": "client", "subject": f"jwt:{account}"})
        who = Http(jwt(account, assent="admin")).data("GET", "/whoami")
        self.assertEqual((who["name"], who["role"]), ("api", "client"))
        self.assertEqual(Http(jwt(account + "2")).call("GET", "/api/v1/whoami")[0], 403)
        connections = [kind(jwt(account)) for kind in (Events, Native, Grpc)]
        self.assertEqual([is_served(c) for c in connections], [True] * 3)
        Http(None).data("DELETE", "/identities/api")
        self.assertEqual([is_served(c) for c in connections], [False] * 3)


class Certificates(unittest.TestCase):
    def test_a_refused_certificate_is_logged(self):  # runs first: such lines are ten seconds apart
        issue("stranger", "/CN=stranger")
        self.assertFalse(accepts(ADMIN, "stranger"))
        until(lambda: logged("client_certificates_refused"), "the log names it")
        self.assertIn("subject CN=stranger", logged("client_certificates_refused")[0]["last"])
        self.assertFalse(accepts(ADMIN, None))

    def test_subjects_as_openssl_prints_them(self):
        issue("payer", "/C=CN/O=支付, Müller/street=1 Main/serialNumber=7/GN=Ann/CN=payer/emailAddress=ops@shop.example", "ca")
        self.assertFalse(accepts(None, "payer"))
        until(lambda: any("支付" in line["subject"] for line in logged("certificate_without_identity")), "the log names it")
        for options in ("RFC2253", "RFC2253,-esc_msb", "RFC2253,oid"):
            subject = openssl("x509", "-in", "payer.pem", "-noout", "-subject", "-nameopt", options).strip()
            Http(None).data("PUT", "/identities/payer", {"role": "client", "subject": subject})
            self.assertEqual(Http(None, "payer").data("GET", "/whoami")["name"], "payer", subject)
            self.assertTrue(Native(None, "payer").is_served())

    def test_the_expiry_is_that_of_the_intermediate(self):
        end = openssl("x509", "-in", "intermediate.pem", "-noout", "-enddate").strip().split("=")[1]
        lines = Http(None).call("GET", "/metrics")[1].decode().splitlines()
        value = next(line.split()[1] for line in lines if line.startswith("assent_http_certificate_expires_seconds"))
        self.assertEqual(float(value), ssl.cert_time_to_seconds(end))

    def test_the_priority_applies_to_every_listener(self):
        for port, protocol in ((HTTP, None), (RPC, "assent"), (GRPC, "h2")):
            with connect(port, context("client", protocol)) as link:
                self.assertEqual(link.cipher()[0], "TLS_AES_128_GCM_SHA256")
            old = context("client", protocol)
            old.maximum_version = ssl.TLSVersion.TLSv1_2
            self.assertRaises(OSError, connect, port, old)


class Image(unittest.TestCase):
    def test_the_health_check_needs_only_the_variables_of_the_node(self):
        image = (Path(__file__).parent / "../../../deploy/dist/image.json").read_text()
        check = json.loads(image.replace(":8080", f":{HTTP}"))["Healthcheck"]["Test"]
        command = [os.path.abspath(f"{BUILD}/client/ctl/assentctl"), *check[2:]]
        variables = {"ASSENT_TLS_CERT_FILE": "chain.pem", "ASSENT_TLS_KEY_FILE": "node.key"}
        until(lambda: subprocess.run(command, cwd=DIR, env=variables, capture_output=True).returncode == 0, "it passes")
        self.assertEqual(subprocess.run(command, cwd=DIR, env={}, capture_output=True).returncode, 3)


class Audit(unittest.TestCase):
    def test_a_backup_download_is_recorded(self):
        admin = Http(None)
        index = admin.data("POST", "/cluster/snapshot", {})["index"]
        status, backup = admin.call("GET", f"/api/v1/cluster/snapshot/{index}")
        self.assertEqual((status, backup[:8]), (200, b"ASSENTBK"))
        row = admin.data("GET", "/audit?limit=1")["acts"][0]
        self.assertEqual((row["act"], row["by"]), ("backup_download", "client"))
        self.assertIn(f"snapshot {index} of node 1 to 127.0.0.1:", row["subject"])


if __name__ == "__main__":
    unittest.main(warnings="ignore")
