#!/usr/bin/python3
"""Messages to a real broker, from a cluster that encrypts its payloads.

    deliver.py BUILD kafka|rabbitmq [CASE...]"""
import glob
import hashlib
import json
import os
import signal
import subprocess
import sys
import uuid

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from brokers import PASSWORD, Kafka, RabbitMq, confluent_kafka  # noqa: E402
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from processes import free_ports, until  # noqa: E402

TRACEPARENT = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
DENIED = "127.0.0.9"
SIZE_LIMIT = 100000


class Cases:
    """What holds for both brokers.  A subclass provides create(), locate() and the texts of its errors."""

    def __init__(self, cluster, broker):
        self.cluster, self.broker, self.kind = cluster, broker, broker.resource["kind"]
        self.secure = {"address": broker.secure_address, "tls": "verify", "user": "assent", "passwordFile": broker.password_file}
        self.register("events")

    def register(self, name, **changes):
        self.cluster.call("POST", f"/resource/{name}", self.broker.resource | changes)

    def send(self, xid, url, payload=0, step=None, **fields):
        self.cluster.call("POST", "/transaction/message", {
            "xid": xid, "retryBaseMs": 200, "retryCapMs": 500, **fields,
            "steps": [{"actionUrl": url, "payload": payload, **(step or {})}]})

    def show(self, xid):
        return self.cluster.call("GET", f"/transaction/{xid}")

    def await_delivery(self, *xids):
        for xid in xids:
            try:
                until(lambda xid=xid: self.show(xid)["status"] == "COMMITTED", f"{xid} is delivered")
            except TimeoutError:
                print(self.show(xid))
                raise

    def await_error(self, xid, cause):
        def has_error():
            shown = self.show(xid)
            assert shown["status"] == "COMMITTING", shown
            error = shown["branches"][0].get("lastError") or ""
            if cause not in error:
                raise LookupError(error)
            return error

        print(" ", until(has_error, f"{xid} fails with '{cause}'", tolerate=LookupError))

    def await_test(self, name, status, text):
        """A test has a time limit of its own, which a busy machine may miss."""
        def attempt():
            found = self.cluster.send("POST", f"/api/v1/resource/{name}/test", {})
            assert PASSWORD not in found[1]
            if found[0] != status or text not in found[1]:
                raise LookupError(found)
            return found[1]

        print(" ", until(attempt, f"the test of {name} says '{text}'", tolerate=LookupError))

    def find_participant(self, resource):
        rows = self.cluster.call("GET", "/participants")["participants"]
        return next((row for row in rows if row["participant"] == f"{self.kind}://{resource}"), {})

    def case_content(self):
        self.create("content")
        self.send("c1", self.locate("content"), {"card": "confidential"}, {"headers": {"type": "Created"}, "keepResult": True},
                  headers={"tenant": "a b"}, traceparent=TRACEPARENT, tracestate="k=v")
        self.await_delivery("c1")
        self.send("c2", self.locate("content"), step={"headers": {"id": "mine"}})
        self.await_delivery("c2")
        first, second = sorted(self.broker.read("content"), key=lambda message: message.headers["Assent-Xid"])
        assert json.loads(first.value) == {"card": "confidential"} and first.key is None, first
        assert first.headers.items() >= {"type": "Created", "tenant": "a b", "traceparent": TRACEPARENT, "tracestate": "k=v",
                                         "Assent-Branch": "01", "Content-Type": "application/json"}.items(), first
        digest = hashlib.sha256(f"\0c1\0{first.headers['Assent-Incarnation']}\00001\0".encode()).hexdigest()
        assert uuid.UUID(first.headers["id"]).version == 8, first
        assert first.headers["id"][:14] == f"{digest[:8]}-{digest[8:12]}-" and first.headers["id"][24:] == digest[20:32], first
        assert second.headers["id"] == "mine", second
        if first.properties:
            assert (first.properties.delivery_mode, first.properties.message_id, first.properties.content_type) == (
                2, first.headers["id"], "application/json"), first
        journal = b"".join(file.read_bytes() for file in self.cluster.find_leader().data.glob("log/journal*"))
        assert self.locate("content").encode() in journal and b"confidential" not in journal

    def case_topic(self):
        for name in "first", "second":
            self.create(name)
            self.cluster.call("POST", "/topics/both", {"url": self.locate(name)})
        self.send("t", "topic://both", 7)
        self.await_delivery("t")
        first, second = self.broker.read("first")[0], self.broker.read("second")[0]
        assert first.value == second.value == b"7" and first.headers["id"] != second.headers["id"]

    def case_unknown_destination(self):
        self.create("known")
        self.send("u1", self.locate("later"), 1)
        self.await_error("u1", self.UNKNOWN)
        self.send("u2", self.locate("known"))
        self.await_delivery("u2")
        self.create("later")
        self.await_delivery("u1")
        assert self.broker.read("later")[0].value == b"1"

    def case_oversized(self):
        self.create("small")
        self.send("o1", self.locate("small"), os.urandom(SIZE_LIMIT).hex())
        self.await_error("o1", self.OVERSIZED)
        self.send("o2", self.locate("small"), 2)
        self.await_delivery("o2")
        self.cluster.call("POST", "/transaction/o1/correct", {"branch": "01", "payload": 1, "by": "me", "reason": "too large"})
        self.await_delivery("o1")
        assert {message.value for message in self.broker.read("small")} == {b"1", b"2"}

    def case_unreachable(self):
        self.create("moved")
        self.register("far", address=f"127.0.0.1:{free_ports(1)[0]}")
        self.await_test("far", 409, "refused")
        self.send("r", self.locate("moved", "far"))
        self.await_error("r", "refused")
        until(lambda: self.find_participant("far").get("breaker") == "OPEN", "the circuit breaker opens")
        self.register("far", address=f"{DENIED}:{self.broker.port}")
        self.await_error("r", f"call-deny {DENIED}")
        self.await_test("far", 409, f"call-deny {DENIED}")
        self.cluster.call("DELETE", "/resource/far?force=true")
        self.await_error("r", f"there is no {self.kind} resource far")
        self.register("far", address=f"127.0.0.1:{free_ports(1)[0]},{self.broker.address}")
        self.await_delivery("r")
        assert len(self.broker.read("moved")) >= 1

    def case_tls_and_login(self):
        self.create("secure")
        password = self.cluster.write_file("broker-password", "wrong")
        self.register("secure", **self.secure | {"passwordFile": str(password)})
        self.await_test("secure", 409, self.WRONG_PASSWORD)
        self.send("s", self.locate("secure", "secure"))
        self.await_error("s", self.WRONG_PASSWORD)
        password.unlink()
        self.await_error("s", "the password cannot be read")
        self.cluster.write_file("broker-password", PASSWORD + "\n")
        self.await_delivery("s")
        done = until(lambda: (done := self.cluster.ctl("resource", "test", "secure")).returncode == 0 and done, "all log in")
        assert done.stdout.count(self.PRODUCT) == len(self.cluster.nodes), done.stdout
        print(done.stdout)
        by_name = {"address": self.broker.secure_address.replace("127.0.0.1", "localhost")}
        self.register("secure", **self.secure | by_name)
        self.await_test("secure", 409, "certificate")
        self.register("secure", **self.secure | by_name | {"tls": "require"})
        self.await_test("secure", 200, self.PRODUCT)

    def case_pause_and_limit(self):
        self.create("paused")
        self.create("flowing")
        rule = {"prefix": self.locate("paused"), "by": "me", "reason": "maintenance"}
        self.cluster.call("POST", "/call-limits", {"prefix": f"{self.kind}://events", "concurrency": 1})
        self.cluster.call("POST", "/calls/pause", rule)
        self.send("p1", self.locate("paused"))
        self.send("p2", self.locate("flowing"))
        self.await_delivery("p2")
        assert self.broker.read("paused") == [] and self.show("p1")["branches"][0]["attempts"] == 0
        self.cluster.call("POST", "/calls/resume", rule)
        self.await_delivery("p1")
        self.cluster.call("POST", "/call-limits/remove", {"prefix": f"{self.kind}://events"})

    def case_crashes(self):
        """Each fault strikes while messages wait for their acknowledgement."""
        def send_batch(name):
            for number in range(20):
                xids.append(f"{name}{number}")
                self.send(xids[-1], self.locate("crashes"), len(xids), callTimeoutMs=2000, orderingKey=f"key {number % 5}")

        xids = []
        self.create("crashes")
        send_batch("before")
        self.await_delivery(*xids)
        self.broker.send_signal(signal.SIGSTOP)
        send_batch("stopped")
        self.await_error("stopped0", "did not respond within 2000 ms")
        self.cluster.kill_leader()
        self.broker.send_signal(signal.SIGCONT)
        self.await_delivery(*xids)
        self.cluster.start()
        self.broker.send_signal(signal.SIGSTOP)
        send_batch("killed")
        self.broker.kill()
        send_batch("down")
        self.await_error("killed0", "refused")
        self.broker.start()
        self.await_delivery(*xids)
        messages = self.broker.read("crashes")
        distinct = {(m.headers["Assent-Xid"], m.headers["id"], int(m.value)) for m in messages}
        assert sorted((xid, value) for xid, _, value in distinct) == sorted((xid, n + 1) for n, xid in enumerate(xids))
        assert len({identifier for _, identifier, _ in distinct}) == len(xids)
        for key in range(5):
            first_deliveries = list(dict.fromkeys(int(m.value) for m in messages if m.key == f"key {key}"))
            assert first_deliveries == list(range(key + 1, len(xids) + 1, 5)), (key, first_deliveries)
        print(f"  {len(xids)} messages arrived, and {len(messages) - len(xids)} duplicates")
        self.broker.send_signal(signal.SIGSTOP)  # the nodes must stop all the same
        send_batch("unsent")


class KafkaCases(Cases):
    PRODUCT, WRONG_PASSWORD = "Kafka, 1 broker", "Authentication failed"
    UNKNOWN, OVERSIZED = "the topic later does not exist", "too large for max.message.bytes of the topic small"

    def create(self, name):
        self.broker.create_topic(name, settings=[f"max.message.bytes={SIZE_LIMIT}"])

    def locate(self, name, resource="events"):
        return f"kafka://{resource}/{name}"

    def case_scram(self):
        self.register("scram", **self.secure, sasl="scram-sha-512")
        if confluent_kafka.libversion()[1] >= 0x02060100:  # the nodes have the same library
            self.await_test("scram", 200, self.PRODUCT)
        else:
            self.await_test("scram", 409, "for SCRAM, Kafka 4 needs librdkafka 2.6.1")

    def case_advertised_address(self):
        self.register("misled", address=self.broker.misleading_address)
        self.await_test("misled", 409, "advertised.listeners")


class RabbitMqCases(Cases):
    INSTALLED = glob.glob("/usr/lib/rabbitmq/lib/rabbitmq_server-*")
    PRODUCT, WRONG_PASSWORD = "RabbitMQ " + "".join(INSTALLED).rpartition("-")[2], "ACCESS_REFUSED"
    UNKNOWN, OVERSIZED = "no exchange 'later'", "larger than configured max size"

    def create(self, name):
        self.broker.create_queue(name, name, "order.*")

    def locate(self, name, resource="events"):
        return f"rabbitmq://{resource}/{name}/order.created"

    def case_unroutable(self):
        """The two messages differ only in their routing key."""
        self.create("picky")
        self.send("n1", "rabbitmq://events/picky/invoice%20sent", 1, {"headers": {"id": "same"}})
        self.send("n2", self.locate("picky"), 2, {"headers": {"id": "same"}})
        self.await_delivery("n2")
        self.await_error("n1", "unroutable: no queue is bound to the exchange picky for the routing key 'invoice sent'")
        self.broker.create_queue("picky", "picky", "invoice sent")
        self.await_delivery("n1")
        assert {message.value for message in self.broker.read("picky")} == {b"1", b"2"}

    def case_full_queue(self):
        self.broker.create_queue("full", arguments={"x-max-length": 1, "x-overflow": "reject-publish"})
        self.send("f1", "rabbitmq://events/amq.default/full", 1)
        self.await_delivery("f1")
        self.send("f2", "rabbitmq://events/amq.default/full", 2)
        self.await_error("f2", "a queue is full")
        until(lambda: self.broker.read("full")[-1].value == b"2", "the second message follows")
        self.await_delivery("f2")

    def case_virtual_host(self):
        self.register("other", virtualHost="nowhere")
        self.await_test("other", 409, "vhost nowhere not found")


def main(build, kind, *names):
    broker = Kafka(build, secure=True) if kind == "kafka" else RabbitMq(True, [f"max_message_size = {SIZE_LIMIT}"])
    isolate_network()
    with broker:
        cluster = Cluster(build, 3, ["--tls-ca-file", broker.certificate, "--call-deny", DENIED, "--seal-key-file", "keys",
                                     "--branch-breaker-open-ms", 500])
        subprocess.run([f"{build}/client/ctl/assentctl", "key", "new", cluster.folder / "keys"], check=True,
                       stdout=subprocess.DEVNULL)
        with cluster:
            cases = (KafkaCases if kind == "kafka" else RabbitMqCases)(cluster, broker)
            every = sorted((name[5:] for name in dir(cases) if name.startswith("case_")), key=lambda name: name == "crashes")
            for name in names or every:
                print(name, flush=True)
                getattr(cases, f"case_{name}")()


if __name__ == "__main__":
    main(*sys.argv[1:])
