#!/usr/bin/env python3
"""A node calls gRPC participants that are named by service, with a real etcd.

    discovery.py BUILD

The entries in etcd have the form that go-zero's publisher and Kratos's registry write."""
import base64
import contextlib
import itertools
import json
import shutil
import socket
import socketserver
import struct
import subprocess
import sys
import tempfile
import threading
import urllib.error
import urllib.request

from node import PATIENCE_S, Cluster, free_ports, until
from protocols import Hpack

METHOD = "/pay.Pay/Debit"
DENIED = "127.0.0.2"
XIDS = itertools.count()


class Stream(socketserver.StreamRequestHandler):
    """HTTP/2 without TLS: every call gets an empty message and the status OK."""
    DATA, HEADERS, SETTINGS, END_STREAM, END_HEADERS = 0, 1, 4, 1, 4

    def send(self, kind, flags, stream, body):
        self.wfile.write(len(body).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + body)

    def handle(self):
        self.server.connections.append(self.connection)
        hpack = Hpack()
        with contextlib.suppress(OSError, struct.error):
            self.rfile.read(24)
            self.send(self.SETTINGS, 0, 0, b"")
            while True:
                size, kind, flags, stream = struct.unpack(">IBBI", b"\0" + self.rfile.read(9))
                body = self.rfile.read(size)
                if kind == self.SETTINGS and not flags:
                    self.send(self.SETTINGS, 1, 0, b"")
                elif kind == self.HEADERS:
                    self.server.calls.append(hpack.decode(body))
                elif kind == self.DATA and flags & self.END_STREAM:
                    self.send(self.HEADERS, self.END_HEADERS, stream, b"\x88\0\x0ccontent-type\x10application/grpc")
                    self.send(self.DATA, 0, stream, bytes(5))
                    self.send(self.HEADERS, self.END_HEADERS | self.END_STREAM, stream, b"\0\x0bgrpc-status\x010")


class Instance(socketserver.ThreadingTCPServer):
    daemon_threads = allow_reuse_address = True

    def __init__(self, host="127.0.0.1"):
        super().__init__((host, free_ports(1)[0]), Stream)
        self.address, self.calls, self.connections = "%s:%d" % self.server_address, [], []
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def stop(self):
        self.shutdown()
        self.server_close()
        for connection in self.connections:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)


def request(url, body=None, headers=()):
    """The status and the JSON of the response."""
    data = None if body is None else json.dumps(body).encode()
    try:
        with urllib.request.urlopen(urllib.request.Request(url, data, dict(headers)), timeout=PATIENCE_S) as reply:
            return reply.status, json.load(reply)
    except urllib.error.HTTPError as refusal:
        return refusal.code, json.load(refusal)


class Etcd:
    def __init__(self, folder, log):
        port, peer = free_ports(2)
        self.address, self.headers, self.log = f"127.0.0.1:{port}", {}, log
        url, peer_url = "http://" + self.address, f"http://127.0.0.1:{peer}"
        self.command = ["etcd", "--name", "e", "--data-dir", f"{folder}/etcd", "--listen-client-urls", url,
                        "--advertise-client-urls", url, "--listen-peer-urls", peer_url,
                        "--initial-advertise-peer-urls", peer_url, "--initial-cluster", "e=" + peer_url,
                        "--heartbeat-interval", "20", "--election-timeout", "100", "--bcrypt-cost", "4"]
        self.start()

    def start(self):
        self.process = subprocess.Popen(self.command, stdout=self.log, stderr=self.log)

    def stop(self):
        self.process.kill()
        self.process.wait()

    def call(self, path, **body):
        replies = []

        def is_done():
            assert self.process.poll() is None, "etcd has ended"
            with contextlib.suppress(OSError, ValueError):
                replies.append(request(f"http://{self.address}/v3/{path}", body, self.headers))
            return replies and replies[-1][0] < 500
        until(is_done, f"etcd answers {path}")
        assert replies[-1][0] == 200, replies[-1]
        return replies[-1][1]

    def register(self, key, value):
        """Returns the lease."""
        lease = self.call("lease/grant", TTL=3600)["ID"]
        self.call("kv/put", key=base64.b64encode(key.encode()).decode(),
                  value=base64.b64encode(value.encode()).decode(), lease=lease)
        return lease

    def read(self, directory):
        """The values under the directory."""
        reply = self.call("kv/range", key=base64.b64encode(f"{directory}/".encode()).decode(),
                          range_end=base64.b64encode(f"{directory}0".encode()).decode())
        return [base64.b64decode(entry["value"]).decode() for entry in reply.get("kvs", [])]

    def log_in(self):
        self.headers = {}
        self.headers = {"Authorization": self.call("auth/authenticate", name="root", password="密:码")["token"]}


class Node(Cluster):
    def __init__(self, build, etcd):
        self.unused = free_ports(1)[0]
        super().__init__(build, options=[
            "--branch-breaker-open-ms", "100ms", "--call-deny", DENIED, "--call-etcd", f"127.0.0.1:{self.unused}",
            "--call-etcd", f"http://{etcd.address}/", "--call-etcd-login-file", "login"])
        self.url = self.nodes[0].url
        self.write_file("login", "\ufeffroot:密:码\r\n")

    def submit(self, service):
        xid = f"t{next(XIDS)}"
        saga = {"xid": xid, "retryBaseMs": 50, "retryCapMs": 200, "steps": [{"actionUrl": service + METHOD}]}
        until(lambda: request(self.url + "/api/v1/transaction/saga", saga)[0] == 200, f"{service} is accepted")
        return xid

    def await_text(self, xid, text):
        shown = []

        def has_it():
            shown.append(json.dumps(request(f"{self.url}/api/v1/transaction/{xid}")[1]))
            return text in shown[-1]
        try:
            until(has_it, f"{xid} shows {text}")
        except TimeoutError:
            sys.exit(f"no {text} in {shown[-1]}")

    def commit(self, service):
        self.await_text(self.submit(service), '"status": "COMMITTED"')

    def fail(self, service, error):
        xid = self.submit(service)
        self.await_text(xid, error)
        return xid

    def reach(self, service, *instances):
        """Commit sagas until each of the instances has had a call."""
        before = [len(i.calls) for i in instances]
        until(lambda: self.commit(service) or all(len(i.calls) > n for i, n in zip(instances, before)),
              f"{service} reaches all its instances")
        assert {call[b":path"] for i in instances for call in i.calls} == {METHOD.encode()}


def names_without_a_registry(node):
    a, b, denied = Instance(), Instance(), Instance(DENIED)
    node.reach(f"dns:///localhost:{a.server_address[1]}", a)
    node.reach(f"direct:///{a.address},127.0.0.1:{node.unused},{denied.address},{b.address}", a, b)
    node.fail(f"direct:///{denied.address}", f"refused by call-deny {DENIED}")
    node.fail(f"dns:///{denied.address}", f"refused by call-deny {DENIED}")
    node.fail(f"etcd://{denied.address}/pay.rpc", f"etcd at {denied.address}: calls to {DENIED} are refused")
    assert not denied.connections


def go_zero(node, etcd):
    """The node has credentials for 127.0.0.1 only, so it reads this etcd without them."""
    service = f"etcd://127.0.0.1:{node.unused},{etcd.address}/pay.rpc".replace("127.0.0.1", "localhost")
    a, b, other, denied = Instance(), Instance(), Instance(), Instance(DENIED)
    etcd.register("pay.rpc2/1", other.address)
    etcd.register("pay.rpc/0", "not an address")
    waiting = node.fail(service, "no instance of the service is registered")
    lease = etcd.register("pay.rpc/1", a.address)
    node.await_text(waiting, '"status": "COMMITTED"')
    etcd.register("pay.rpc/2", b.address)
    node.reach(service, a, b)

    def is_forgotten():
        before = len(a.calls)
        for _ in range(4):
            node.commit(service)
        return len(a.calls) == before
    etcd.call("lease/revoke", ID=lease)
    until(is_forgotten, "an instance whose lease has ended gets no calls")
    etcd.register("pay.rpc/3", a.address)
    node.reach(service, a, b)
    b.stop()
    node.reach(service, a)

    dtm = {"gid": "dtm", "trans_type": "saga", "payloads": [""],
           "steps": [{"action": service + METHOD, "compensate": service + METHOD}]}
    until(lambda: request(node.url + "/api/dtmsvr/submit", dtm)[0] == 200, "DTM's API takes the URL")
    until(lambda: any(call.get(b"dtm-gid") == b"dtm" for call in a.calls), "the call has DTM's metadata")

    etcd.register("elsewhere/1", denied.address)
    node.fail(service.replace("pay.rpc", "elsewhere"), f"refused by call-deny {DENIED}")
    assert not denied.connections and not other.connections
    return service, a


def go_zero_with_the_key_in_the_query(node, etcd):
    a = Instance()
    etcd.register("shop/pay rpc/1", a.address)
    node.reach(f"etcd:///127.0.0.1:{node.unused},{etcd.address}?key=shop%2Fpay+rpc", a)
    for bad in "etcd:///h:1?key=", "etcd:///?key=k", "etcd://h:1/?key=k", "etcd:///h:1?key=k/x", "etcd:///h:1?key=k&a=b":
        assert request(node.url + "/api/v1/transaction/saga", {"steps": [{"actionUrl": bad + METHOD}]})[0] == 400, bad


def nodes_register(build, etcd):
    """etcd asks for a login by now."""
    options = ["--call-etcd", etcd.address, "--call-etcd-login-file", "login", "--dtm-register", "etcd:///dtm"]
    cluster = Cluster(build, size=2, options=options, listeners=["dtm-grpc"])
    cluster.write_file("login", "root:密:码")
    first, second = cluster.nodes
    addresses = cluster.list_addresses("dtm-grpc")
    assert "etcd:///KEY" in first.run_refused("--dtm-register", f"etcd://{etcd.address}/dtm")
    assert "--dtm-advertise" in first.run_refused("--dtm-advertise", "0.0.0.0:1")
    other = etcd.register("dtm/7", "127.0.0.9:36790")
    with cluster:
        until(lambda: all(n.read_metric("dtm_other_coordinators") == 1 for n in cluster.nodes), "both see the other")
        assert "etcd_other_coordinator" in first.read_log() and "etcd lists another" in cluster.ctl("status").stderr
        assert etcd.read("dtm") == ["127.0.0.9:36790"]
        etcd.call("lease/revoke", ID=other)
        until(lambda: etcd.read("dtm") == addresses, "both nodes register")

        def read_leases():
            return [etcd.call("lease/timetolive", ID=lease["ID"]) for lease in etcd.call("lease/leases")["leases"]]
        own = [lease["ID"] for lease in read_leases() if lease.get("grantedTTL") == "10"]
        etcd.call("lease/revoke", ID=own[0])
        until(lambda: etcd.read("dtm") == addresses, "a node whose lease is lost registers again")
        other = etcd.register("dtm/7", "127.0.0.9:36790")
        until(lambda: first.read_metric("dtm_other_coordinators") == 1, "the node reports the newcomer")
        second.stop()
        assert addresses[1] not in etcd.read("dtm")
        second.start("--dtm-register", "discovery:///dtm", "--dtm-advertise", "dtm.example:1")
        entry = json.loads(until(lambda: etcd.read("/microservices/dtm"), "the node registers for Kratos")[0])
        assert (entry["name"], entry["endpoints"]) == ("dtm", ["grpc://dtm.example:1"]), entry
        assert "etcd_registration_failed" not in first.read_log() + second.read_log()


def kratos_with_a_login(node, etcd, anonymous):
    a, other = Instance(), Instance()

    def register(name, instance):
        etcd.register(f"/microservices/{name}/host-1", json.dumps(
            {"id": "host-1", "name": name, "version": "", "metadata": None,
             "endpoints": [f"http://{other.address}", f"grpc://{instance.address}"]}))
    register("early", a)
    node.reach("discovery:///early", a)  # before etcd asks for a login
    etcd.call("auth/user/add", name="root", password="密:码")
    etcd.call("auth/role/add", name="root")
    etcd.call("auth/user/grant", user="root", role="root")
    etcd.call("auth/enable")
    etcd.log_in()
    register("pay", a)
    register("pay/old", other)
    node.reach("discovery:///pay", a)
    node.fail(anonymous + "-new", "user name is empty")
    assert not other.connections
    return register


def etcd_fails_and_returns(node, etcd, service, instance, register):
    etcd.stop()
    node.fail("discovery:///stock", "etcd at http://127.0.0.1:")
    node.reach(service, instance)
    etcd.start()
    etcd.log_in()
    etcd.call("auth/user/changepw", name="root", password="密:码")  # revokes the node's token
    etcd.log_in()
    stock = Instance()
    register("stock", stock)
    node.reach("discovery:///stock", stock)


def main():
    if shutil.which("etcd") is None:
        print("SKIPPED: needs etcd (Debian: etcd-server)")
        sys.exit(77)
    with (tempfile.TemporaryDirectory(prefix="assent-discovery-") as folder, contextlib.ExitStack() as stack,
          open(f"{folder}/log", "w+", encoding="utf-8") as log):
        etcd = Etcd(folder, log)
        stack.callback(etcd.stop)
        try:
            with Node(sys.argv[1], etcd) as node:  # it stops with calls that still fail and look up
                names_without_a_registry(node)
                service, instance = go_zero(node, etcd)
                go_zero_with_the_key_in_the_query(node, etcd)
                register = kratos_with_a_login(node, etcd, service)
                etcd_fails_and_returns(node, etcd, service, instance, register)
            nodes_register(sys.argv[1], etcd)
        except BaseException:
            log.seek(0)
            print(log.read()[-4000:])
            raise


if __name__ == "__main__":
    main()
