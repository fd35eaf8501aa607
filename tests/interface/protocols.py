"""Minimal clients of the five protocols, with one interface, and a node as they see it.

Each client keeps one connection.  begin() and join() return "" on success, the node's message on a refusal,
and CLOSED if the node closed the connection."""
import base64
import ctypes
import hashlib
import hmac
import http.client
import itertools
import json
import socket
import ssl
import struct
import time
import urllib.parse
import uuid

from node import PATIENCE_S, until

CLOSED = "the node closed the connection"
JWT_SECRET = "a secret that the login server shares with the nodes"
NOWHERE = "seata://nobody/TCC/nothing"  # a participant that is never connected
BRANCHES = itertools.count(1)


def jwt(name, role):
    def encode(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=").decode()
    parts = {"alg": "HS256"}, {"sub": name, "exp": 4_000_000_000, "assent": [role]}
    text = ".".join(encode(json.dumps(part).encode()) for part in parts)
    return text + "." + encode(hmac.digest(JWT_SECRET.encode(), text.encode(), "sha256"))


ADMIN = jwt("root", "admin")


def access_key(token):
    return hashlib.sha256(token.encode()).hexdigest()[:16]


class Node:
    """A node of a secured cluster that also listens for gRPC and Seata."""

    def __init__(self, node):
        self.name, self.data, self.log, self.metric = str(node.number), node.data, node.read_log, node.read_metric
        self.http, self.rpc, self.grpc, self.seata = node.ports.values()
        self.ca, self.tls = node.cluster.ca, node.cluster.tls
        self.h2 = ssl.create_default_context(cafile=self.ca)
        self.h2.set_alpn_protocols(["h2"])

    def connect(self, port, tls=None, source="127.0.0.1"):
        plain = socket.create_connection(("127.0.0.1", port), PATIENCE_S, (source, 0))
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return tls.wrap_socket(plain, server_hostname="127.0.0.1") if tls else plain

    def must(self, method, path, body=None, ns=""):
        """As an administrator, across elections."""
        client, key, answers = Http(self, ADMIN, ns), uuid.uuid4().hex, []

        def is_answered():
            answers.append(client.ask(method, "/api/v1" + path, body, key))
            return answers[-1][0] < 500
        until(is_answered, f"{method} {path} is answered")
        assert answers[-1][0] == 200, f"{method} {path}: {answers[-1]}"
        return json.loads(answers[-1][1])["data"]


class Client:
    refusal = ""  # of a login that is separate from the requests
    socket: socket.socket

    def begin(self, xid):
        """Begin a transaction; self.xid is its name, which Seata's protocol does not let clients choose."""
        self.xid = xid
        return self.attempt(self.send_begin, xid)

    def join(self, xid, payload):
        """Register a branch."""
        return self.attempt(self.send_join, xid, str(next(BRANCHES)), payload)

    def attempt(self, send, *arguments):
        try:
            return self.refusal or send(*arguments)
        except (ConnectionError, ssl.SSLError, http.client.HTTPException):
            return CLOSED

    def read(self, size):
        data = b""
        while len(data) < size:
            piece = self.socket.recv(size - len(data))
            if not piece:
                raise ConnectionError(CLOSED)
            data += piece
        return data

    def has_given_up(self):
        """Has the node refused or ended a request that announce() began?  Does not wait."""
        self.socket.setblocking(False)
        try:
            self.socket.recv(1)
        except (BlockingIOError, ssl.SSLWantReadError):
            return False
        except OSError:
            pass
        finally:
            self.socket.settimeout(PATIENCE_S)
        return True

    def feed(self, data):
        """Continue the request that announce() began."""
        self.socket.sendall(data)

    def another(self):
        """A client for a further concurrent request."""
        return type(self)(self.node, self.token, self.ns)

    def __init__(self, node, token, ns=""):
        self.node, self.token, self.ns = node, token, ns


class Http(Client):
    path = "/api/v1/transaction/branch"

    def __init__(self, node, token, ns=""):
        super().__init__(node, token, ns)
        self.socket = node.connect(node.http, node.tls)

    def head(self, method, path, size, key=None):
        fields = {"Host": "127.0.0.1", "Authorization": "Bearer " + self.token, "Content-Length": str(size),
                  "X-Assent-Namespace": self.ns, "Idempotency-Key": key}
        lines = "".join(f"{name}: {value}\r\n" for name, value in fields.items() if value)
        return f"{method} {path} HTTP/1.1\r\n{lines}\r\n".encode()

    def ask(self, method, path, body=None, key=None):
        data = b"" if body is None else json.dumps(body).encode()
        self.socket.sendall(self.head(method, path, len(data), key) + data)
        with http.client.HTTPResponse(self.socket) as response:
            response.begin()
            is_stream = response.headers.get_content_type() == "text/event-stream"
            return response.status, "" if is_stream else response.read().decode()

    def verdict(self, path, body, key=None):
        status, text = self.ask("POST", path, body, key)
        return "" if status == 200 else f"{status} {text}"

    def send_begin(self, xid):
        return self.verdict("/api/v1/transaction/begin", {"xid": xid, "timeoutMs": 0})

    def send_join(self, xid, branch, payload):
        return self.verdict(self.path, {"xid": xid, "branch": branch, "confirmUrl": NOWHERE,
                                        "cancelUrl": NOWHERE, "payload": payload})

    def announce(self, size):
        self.socket.sendall(self.head("POST", self.path, size))

    def open_session(self, key):
        return self.verdict("/api/v1/session", {}, key)

    def read_audit(self):
        return self.ask("GET", "/api/v1/audit")[1]

    def read_lock(self, name):
        return self.ask("GET", "/api/v1/freezes/" + urllib.parse.quote(name, safe=""))[1]


class Dtm(Http):
    path = "/api/dtmsvr/registerBranch"

    def send_begin(self, xid):
        return self.verdict("/api/dtmsvr/prepare", {"gid": xid, "trans_type": "tcc", "timeout_to_fail": 3600})

    def send_join(self, xid, branch, payload):
        return self.verdict(self.path, {"gid": xid, "trans_type": "tcc", "branch_id": branch,
                                        "confirm": NOWHERE, "cancel": NOWHERE, "data": payload})


def pack(value):
    """msgpack, for the values that these commands need."""
    if value is None:
        return b"\xc0"
    if isinstance(value, bool):
        return b"\xc3" if value else b"\xc2"
    if isinstance(value, int):
        assert 0 <= value < 128
        return bytes([value])
    if isinstance(value, list):
        return bytes([0x90 | len(value)]) + b"".join(map(pack, value))
    if isinstance(value, bytes):
        return struct.pack(">BI", 0xc6, len(value)) + value
    text = value.encode()
    return (bytes([0xa0 | len(text)]) if len(text) < 32 else struct.pack(">BI", 0xdb, len(text))) + text


class Native(Client):
    HELLO, COMMAND, QUERY, RESULT, FAILED, LOGIN = 1, 3, 4, 6, 7, 11
    SESSION_OPEN, TXN_BEGIN, TXN_BRANCH, FREEZE_RESOURCE, AUDIT = 2, 48, 49, 61, 65

    def __init__(self, node, token, ns=""):
        super().__init__(node, token, ns)
        self.socket = node.connect(node.rpc, node.tls)
        self.exchange([self.HELLO, 1, "assent", 1, "test"])
        self.exchange([self.LOGIN, 1, token])  # if it fails, so do the requests

    def exchange(self, frame):
        data = pack(frame)
        self.socket.sendall(struct.pack(">I", len(data)) + data)
        return self.read(int.from_bytes(self.read(4), "big"))

    def encode(self, number, arguments, key=None):
        return b"\1" + pack([number, key, *([self.ns] if self.ns else []), arguments])

    def command(self, number, arguments, key=None):
        answer = self.exchange([self.COMMAND, 1, self.encode(number, arguments, key)])
        at = 3
        for _ in range(2):  # over the index and the term of a result
            at += 1 + (0 if answer[at] < 0x80 else 1 << (answer[at] & 3))
        return "" if answer[1] == self.RESULT and answer[at + 1] == 0 else answer.decode("latin1")

    def query(self, number, arguments):
        return self.exchange([self.QUERY, 1, self.encode(number, arguments), False]).decode("latin1")

    def send_begin(self, xid):
        return self.command(self.TXN_BEGIN, [xid, None, None, None, 0])

    def send_join(self, xid, branch, payload):
        return self.command(self.TXN_BRANCH, [xid, branch, NOWHERE, NOWHERE, payload])

    def announce(self, size):
        self.socket.sendall(struct.pack(">I", size))

    def open_session(self, key):
        return self.command(self.SESSION_OPEN, [], key)

    def read_audit(self):
        return self.query(self.AUDIT, [])

    def read_lock(self, name):
        return self.query(self.FREEZE_RESOURCE, [name])


def protobuf(*fields):
    """(number, text or bytes) pairs."""
    out = b""
    for number, value in fields:
        data = value if isinstance(value, bytes) else value.encode()
        out, size = out + bytes([number << 3 | 2]), len(data)
        while size > 127:
            out, size = out + bytes([size & 127 | 128]), size >> 7
        out += bytes([size]) + data
    return out


class Hpack:
    """nghttp2's decoder of response headers."""
    library = ctypes.CDLL("libnghttp2.so.14")

    class Pair(ctypes.Structure):
        _fields_ = [("name", ctypes.c_void_p), ("value", ctypes.c_void_p), ("name_size", ctypes.c_size_t),
                    ("value_size", ctypes.c_size_t), ("flags", ctypes.c_uint8)]

    def __init__(self):
        self.inflater = ctypes.c_void_p()
        assert self.library.nghttp2_hd_inflate_new(ctypes.byref(self.inflater)) == 0

    def decode(self, block):
        fields, pair, flags = {}, self.Pair(), ctypes.c_int()
        while not flags.value & 1:
            used = self.library.nghttp2_hd_inflate_hd2(self.inflater, ctypes.byref(pair), ctypes.byref(flags),
                                                       block, ctypes.c_size_t(len(block)), 1)
            assert used >= 0
            block = block[used:]
            if flags.value & 2:
                fields[ctypes.string_at(pair.name, pair.name_size)] = ctypes.string_at(pair.value, pair.value_size)
        self.library.nghttp2_hd_inflate_end_headers(self.inflater)
        return fields


class Grpc(Client):
    DATA, HEADERS, SETTINGS, PING = 0, 1, 4, 6

    def __init__(self, node, token, ns=""):
        super().__init__(node, token, ns)
        self.socket, self.hpack, self.stream, self.ended = node.connect(node.grpc, node.h2), Hpack(), -1, {}
        self.socket.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        self.send(self.SETTINGS, 0, 0, b"")
        self.catch_up()

    def send(self, kind, flags, stream, body):
        self.socket.sendall(len(body).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + body)

    def receive(self):
        size, kind, flags, stream = struct.unpack(">IBBI", b"\0" + self.read(9))
        body = self.read(size)
        if kind == self.SETTINGS and not flags:
            self.send(self.SETTINGS, 1, 0, b"")
        fields = self.hpack.decode(body) if kind == self.HEADERS else {}
        if b"grpc-status" in fields:
            message = urllib.parse.unquote(fields.get(b"grpc-message", b"failed"))
            self.ended[stream] = "" if fields[b"grpc-status"] == b"0" else message
        return kind

    def catch_up(self):
        self.send(self.PING, 0, 0, bytes(8))
        while self.receive() != self.PING:
            pass

    def announce(self, size, method="RegisterBranch"):
        def literal(text):
            assert len(text) < 255
            return (bytes([len(text)]) if len(text) < 127 else bytes([127, len(text) - 127])) + text.encode()
        fields = {":method": "POST", ":scheme": "https", ":path": "/dtmgimp.Dtm/" + method, ":authority": "127.0.0.1",
                  "content-type": "application/grpc", "authorization": "Bearer " + self.token,
                  "x-assent-namespace": self.ns}
        self.stream += 2
        self.send(self.HEADERS, 4, self.stream, b"".join(b"\0" + literal(k) + literal(v) for k, v in fields.items() if v))
        self.send(self.DATA, 0, self.stream, struct.pack(">BI", 0, size))

    def feed(self, data):
        for at in range(0, len(data), 16384):
            self.send(self.DATA, 0, self.stream, data[at:at + 16384])
            if at % 262144 == 0:  # stay within the flow control windows
                self.catch_up()

    def call(self, method, message):
        self.announce(len(message), method)
        self.feed(message)
        self.send(self.DATA, 1, self.stream, b"")
        while self.stream not in self.ended:
            self.receive()
        return self.ended.pop(self.stream)

    def send_begin(self, xid):
        return self.call("Prepare", protobuf((1, xid), (2, "tcc"), (3, b"\x10\x90\x1c")))  # an hour

    def send_join(self, xid, branch, payload):
        urls = [(5, protobuf((1, name), (2, NOWHERE))) for name in ("confirm", "cancel")]
        return self.call("RegisterBranch", protobuf((1, xid), (2, "tcc"), (3, branch), *urls, (6, payload)))

    def has_given_up(self):
        self.catch_up()
        return any(self.ended.values())

    def another(self):
        return self


def text16(text):
    return struct.pack(">H", len(text.encode())) + text.encode()


def text32(text):
    return struct.pack(">I", len(text.encode())) + text.encode()


def sign_seata_login(token):
    now = time.time()
    stamp, ip = str(int(now * 1000)), uuid.uuid4().hex  # as if each client had an address of its own
    key = ("aliyun_v4" + token).encode()
    for part in time.strftime("%Y%m%d", time.gmtime(now)), "cn-beijing", "seata", "aliyun_v4_request", f"g,{ip},{stamp}":
        key = hmac.digest(key, part.encode(), "sha256")
    return (f"ak={access_key(token)}\ndigest={base64.b64encode(key).decode()}\nvgroup=g\nip={ip}\n"
            f"timestamp={stamp}\nauthVersion=V4\n")


class Seata(Client):
    """A transaction manager; with `resource`, a resource manager.  Its requests are in the default namespace."""
    REQUEST, RESPONSE, PING, PONG = 0, 1, 3, 4
    COMMITTED, COMMIT_RETRYABLE = 5, 6

    def __init__(self, node, token, ns="", application="app", resource=None, login=None, version="2.0.0",
                 source="127.0.0.1"):
        assert ns == ""
        super().__init__(node, token, ns)
        self.socket, self.calls = node.connect(node.seata, source=source), []
        login = "" if resource else login or sign_seata_login(token)
        body = struct.pack(">H", 103 if resource else 101) + b"".join(map(text16, (version, application, "g", login)))
        if self.exchange(body + (text32(resource) if resource else b""))[2] != 1:
            self.refusal = "the registration was refused"

    def send(self, kind, number, body, size=None):
        size = len(body) if size is None else size
        self.socket.sendall(struct.pack(">HBIHBBBi", 0xDADA, 1, 16 + size, 16, kind, 1, 0, number) + body)

    def exchange(self, body, kind=REQUEST):
        """The response; calls of the node that come first are appended to self.calls."""
        self.send(kind, 1, body)
        for _ in range(1000):
            size, kind, number = struct.unpack(">3xI2xB2xi", self.read(16))
            body = self.read(size - 16)
            if kind in (self.RESPONSE, self.PONG):
                return body
            self.calls.append((number, body))
        raise AssertionError("no response")

    def catch_up(self):
        self.exchange(b"", self.PING)
        return self.calls

    def answer(self, number, xid, status):
        self.send(self.RESPONSE, number, b"\0\4\1\0" + text16(xid) + struct.pack(">qB", 17, status))

    def send_begin(self, xid):
        answer = self.exchange(struct.pack(">Hi", 1, 3_600_000) + text16("test"))
        if answer[2] != 1:
            return answer.decode("latin1")
        self.xid = answer[6:6 + int.from_bytes(answer[4:6], "big")].decode()
        return ""

    def send_join(self, xid, branch, payload):
        answer = self.exchange(struct.pack(">H", 11) + text16(xid) + b"\1" + text16("nothing") + text32("") + text32(payload))
        return "" if answer[2] == 1 else answer.decode("latin1")

    def announce(self, size):
        self.send(self.REQUEST, 1, b"", size)


PROTOCOLS = Http, Native, Dtm, Grpc, Seata
