#!/usr/bin/env python3
"""Messages to a real broker, from a cluster that encrypts its payloads.

    deliver.py BUILD kafka|rabbitmq [CASE...]"""
import base64
import contextlib
import glob
import hashlib
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import urllib.parse
import uuid

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from brokers import PASSWORD, Kafka, RabbitMq, read_kafka_topic  # noqa: E402
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from participant import Participant  # noqa: E402
from processes import free_ports, until  # noqa: E402

TRACEPARENT = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
DENIED = "127.0.0.9"
SIZE_LIMIT = 100000


def list_threads(process):
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return [file.read_text() for file in pathlib.Path(f"/proc/{process.pid}/task").glob("*/comm")]
    return ["rdk: one has just ended"]


def encode(data):
    return base64.b64encode(data).decode()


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

    def case_step(self):
        """The message of a saga's step, and what the operator sees while no consumer acknowledges it."""
        self.create("steps")
        url = self.locate("steps")
        self.cluster.call("POST", "/transaction/saga", {"xid": "saga", "steps": [
            {"actionUrl": url, "compensateUrl": url, "acknowledgeMs": 600000, "payload": 1, "keepResult": True}]})
        until(lambda: self.show("saga")["branches"][0]["status"] == "ACCEPTED", "the broker confirms the action")
        shown = self.cluster.ctl("txn", "show", "saga", check=True).stdout
        assert re.search(rf"a consumer of {re.escape(url)}, .*\n +since 20", shown, re.MULTILINE), shown
        self.cluster.call("POST", "/transaction/rollback", {"xid": "saga"})
        action, compensation = until(lambda: (found := self.broker.read("steps"))[1:] and found, "the compensation follows")[:2]
        assert [(m.key, m.headers["Assent-Op"], m.headers["Assent-Body"]) for m in (action, compensation)] == [
            ("saga", "action", "payload"), ("saga", "compensate", "envelope")], (action, compensation)
        assert action.headers["Assent-Message-Id"] != compensation.headers["Assent-Message-Id"]
        guard_key = "saga\x1f" + action.headers["Assent-Incarnation"]
        assert action.headers["Assent-Guard-Key"] == compensation.headers["Assent-Guard-Key"] == guard_key
        assert json.loads(compensation.value) == {"payload": 1, "resultKind": "UNKNOWN", "result": None}, compensation
        assert self.show("saga")["status"] == "ROLLING_BACK"
        done = {"xid": "saga", "branch": "01", "op": "compensate", "outcome": "success"}
        assert self.cluster.call("POST", "/transaction/acknowledge", done)["status"] == "ROLLED_BACK"

    def send_steps(self, xid, url, *steps):
        self.cluster.call("POST", "/transaction/message", {
            "xid": xid, "orderingKey": "o", "steps": [{"actionUrl": url, **step} for step in steps]})
        self.await_delivery(xid)

    def case_bytes(self):
        key, value = b"\0\xffsecret key", b"assent-sealed:1:" + bytes(range(256))
        steps = [{"keyBase64": encode(key), "payloadBase64": encode(value)},
                 {"keyBase64": encode(key), "payloadBase64": encode(b'{ "a": 1 }'), "headers": {"Content-Type": "text/json"}},
                 {"keyBase64": encode(key), "payloadBase64": ""}, {"keyBase64": encode(key), "tombstone": True}]
        self.create("bytes")
        self.send_steps("b", self.locate("bytes"), *steps)
        messages = self.broker.read("bytes")
        assert {m.key.encode(errors="surrogateescape") for m in messages} == {key}, messages
        assert [m.value for m in messages] == [value, b'{ "a": 1 }', b"", self.NO_VALUE], messages
        assert [m.headers.get("Assent-Tombstone") for m in messages] == [None, None, None, "true"], messages
        assert [m.headers["Content-Type"] for m in messages[:2]] == ["application/octet-stream", "text/json"], messages
        for step, shown in zip(steps, self.show("b")["branches"], strict=True):
            assert shown.items() >= step.items() and shown["payload"] is None, shown
        self.send_steps("b", self.locate("bytes"), *steps)  # a repeated request
        journal = b"".join(file.read_bytes() for file in self.cluster.find_leader().data.glob("log/journal*"))
        assert encode(key).encode() not in journal and encode(value).encode() not in journal
        for text in "A", "AB==", "AA==\n", "A-_A", "====", "assent-sealed:1:":
            status, response = self.cluster.send("POST", "/api/v1/transaction/message", {
                "steps": [{"actionUrl": self.locate("bytes"), "payloadBase64": text}]})
            assert status == 400 and ("base64" in response or "sealed" in response), (text, response)

    def case_ids(self):
        """The first two are one event, and each other differs from it in one respect."""
        self.create("ids")
        event = {"payload": 1, "headers": {"id": "7", "type": "paid"}}
        self.send_steps("i1", self.locate("ids"), event)
        self.send_steps("i2", self.locate("ids"), event | {"headers": {"type": "paid", "id": "7"}}, event | {"payload": 2},
                        event | {"headers": {"id": "8", "type": "paid"}}, event | {"headers": {"id": "7", "type": "sent"}},
                        event | {"keyBase64": ""}, {"payload": 1})
        headers = [m.headers for m in sorted(self.broker.read("ids"),
                                             key=lambda m: (m.headers["Assent-Xid"], m.headers["Assent-Branch"]))]
        ids = [found["Assent-Message-Id"] for found in headers]
        assert ids[0] == ids[1] and len(set(ids)) == 6 and ids[-1] == headers[-1]["id"] and headers[0]["id"] == "7", headers
        assert ids[0] == self.EVENT_ID, "consumers store these ids, so the derivation must not change: " + ids[0]

    def case_slow_attempt(self):
        """Retries adopt the attempt that has timed out, and a correction cannot overtake it."""
        self.create("slow")
        self.send("w0", self.locate("slow"), 0)
        self.await_delivery("w0")
        self.broker.send_signal(signal.SIGSTOP)
        try:
            self.send("w1", self.locate("slow"), 1, callTimeoutMs=200)
            until(lambda: self.show("w1")["branches"][0]["attempts"] >= 3, "three attempts time out")
            self.cluster.call("POST", "/transaction/w1/correct", {"branch": "01", "payload": 2, "by": "me", "reason": "test"})
            self.await_error("w1", "an earlier attempt")
        finally:
            self.broker.send_signal(signal.SIGCONT)
        self.await_delivery("w1")
        values = [m.value for m in self.broker.read("slow")]
        assert values.count(b"1") == 1 and b"2" in values, values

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

    def case_new_credentials(self):
        """Kafka has a connection for the messages with a key, and one for the others."""
        def list_connections():
            peer = f"0100007F:{self.broker.ports[1]:04X}"
            rows = map(str.split, pathlib.Path("/proc/net/tcp").read_text().splitlines())
            return {row[9] for row in rows if row[2] == peer and row[3] == "01"}  # the inodes of established ones

        def deliver(name):
            self.send(name, self.locate("rotated", "rotated"))
            self.send(f"{name}-keyed", self.locate("rotated", "rotated"), orderingKey="rotated")
            self.await_delivery(name, f"{name}-keyed")
            return list_connections() - others

        others, password = list_connections(), self.cluster.write_file("rotated-password", PASSWORD)
        self.create("rotated")
        self.register("rotated", **self.secure | {"passwordFile": str(password)})
        deliver("first")
        self.cluster.write_file("rotated-password", "not yet valid")
        until(lambda: "broker_login_failed" in self.cluster.find_leader().read_log(), "the leader tries the password")
        connections = deliver("meanwhile")
        for file, text in (password, PASSWORD), (self.broker.certificate, self.broker.certificate.read_text()):
            assert connections
            file.write_text(text + "\n")
            until(lambda old=connections: not old & list_connections(), f"the change of {file.name} takes effect")
            connections = deliver(f"after-{file.stem}")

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
    NO_VALUE, EVENT_ID = None, "0feab606-d56b-80bc-8abc-957d10ac8aa8"
    UNKNOWN, OVERSIZED = "the topic later does not exist", "too large for max.message.bytes of the topic small"

    def create(self, name):
        self.broker.create_topic(name, settings=[f"max.message.bytes={SIZE_LIMIT}"])

    def locate(self, name, resource="events"):
        return f"kafka://{resource}/{name}"

    def case_refused_batch(self):
        """A pause of the calls makes the records share a batch."""
        self.broker.create_topic("batch", 1, ["max.message.bytes=5000"])
        rule = {"prefix": self.locate("batch"), "by": "me", "reason": "test"}
        for keyed in False, True:
            xids = [f"batch-{keyed}-{number}" for number in range(12)]
            self.cluster.call("POST", "/calls/pause", rule)
            for xid in xids:
                self.send(xid, self.locate("batch"), "x" * 6000 if xid == xids[5] else 1,
                          **({"orderingKey": xid} if keyed else {}))
            self.cluster.call("POST", "/calls/resume", rule)
            self.await_error(large := xids.pop(5), "too large")
            self.await_delivery(*xids)
            assert not any("too large" in self.show(xid)["lastError"] for xid in xids)
            assert {m.headers["Assent-Xid"] for m in self.broker.read("batch")} >= set(xids)
            self.cluster.call("POST", f"/transaction/{large}/skip", {"branch": "01", "by": "me", "reason": "test"})

    def case_unknown_topic_with_key(self):
        self.create("present")
        self.send("k1", self.locate("absent"), orderingKey="k1")
        self.await_error("k1", "the topic absent does not exist")
        self.send("k2", self.locate("present"), orderingKey="k2")
        self.await_delivery("k2")
        self.create("absent")
        self.await_delivery("k1")

    def case_paused_leader(self):
        """The producer of the former leader holds first versions while its successor publishes the second."""
        keys = [f"price-{number}" for number in range(20)]
        self.create("prices")
        self.send("price", self.locate("prices"), 2, orderingKey="price")
        self.await_delivery("price")
        former = self.cluster.find_leader()
        self.broker.send_signal(signal.SIGSTOP)
        for key in keys:
            self.send(f"{key}-1", self.locate("prices"), 1, orderingKey=key)
        process, former.process = former.process, None
        self.cluster.nodes.remove(former)
        process.send_signal(signal.SIGSTOP)
        try:
            self.broker.send_signal(signal.SIGCONT)
            for key in keys:
                self.send(f"{key}-2", self.locate("prices"), 2, orderingKey=key)
            self.await_delivery(*(f"{key}-2" for key in keys))
        finally:
            process.send_signal(signal.SIGCONT)
            former.process = process
            self.cluster.nodes.insert(former.number - 1, former)
        until(lambda: not any(name.startswith("rdk:") for name in list_threads(process)), "its producers have ended")
        last = {m.key: m.value for m in read_kafka_topic(self.broker.port, "prices", "read_uncommitted")}
        assert last == dict.fromkeys(["price", *keys], b"2"), last

    def case_without_transactions(self):
        self.create("unfenced")
        self.broker.allow_transactions("another")
        self.register("unfenced", **self.secure, fencing="disable")
        self.send("x2", self.locate("unfenced", "unfenced"), 2, orderingKey="x")
        self.await_delivery("x2")
        self.register("unfenced", **self.secure)
        self.await_test("unfenced", 409, "allow the user Write on the transactional ids")
        self.send("x3", self.locate("unfenced", "unfenced"), 3, orderingKey="x")
        self.await_error("x3", "cannot be fenced")
        assert {m.value for m in self.broker.read("unfenced")} == {b"2"}
        self.broker.allow_transactions("assent")
        self.await_delivery("x3")

    def case_scram(self):
        self.register("scram", **self.secure, sasl="scram-sha-512")
        # The nodes use the system's library; Python's client brings its own.
        if subprocess.run(["pkg-config", "--atleast-version=2.6.1", "rdkafka"], check=False).returncode == 0:
            self.await_test("scram", 200, self.PRODUCT)
        else:
            self.await_test("scram", 409, "for SCRAM, Kafka 4 needs librdkafka 2.6.1")

    def case_advertised_address(self):
        self.register("misled", address=self.broker.misleading_address)
        self.await_test("misled", 409, "advertised.listeners")


class RabbitMqCases(Cases):
    INSTALLED = glob.glob("/usr/lib/rabbitmq/lib/rabbitmq_server-*")
    PRODUCT, WRONG_PASSWORD = "RabbitMQ " + "".join(INSTALLED).rpartition("-")[2], "ACCESS_REFUSED"
    NO_VALUE, EVENT_ID = b"", "9a4dd85c-6fd8-8efb-8c7f-5164b7292262"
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

    def case_forbidden_routing_key(self):
        """A pause of the calls makes the messages share a channel, in each round."""
        def send_round(number):
            orders = [f"order-{number}-{position}" for position in range(20)]
            self.cluster.call("POST", "/calls/pause", rule)
            for xid in orders:
                if xid in orders[7::7]:
                    refunds.append(f"refund-{len(refunds)}")
                    self.send(refunds[-1], "rabbitmq://events/shop/refund.created", orderingKey=refunds[-1])
                self.send(xid, self.locate("shop"), orderingKey=xid)
            self.send(f"huge-{number}", self.locate("shop"), os.urandom(SIZE_LIMIT).hex() if number == 1 else 0)
            self.cluster.call("POST", "/calls/resume", rule)
            self.await_delivery(*orders)
            assert not any("closed the channel" in self.show(xid)["lastError"] for xid in orders)
            for xid in refunds:
                self.await_error(xid, "access to topic 'refund.created'")
            arrived = [message.headers["Assent-Xid"] for message in self.broker.read("shop")]
            return {arrived.count(xid) for xid in orders}

        refunds, rule = [], {"prefix": "rabbitmq://events/shop", "by": "me", "reason": "test"}
        self.broker.create_queue("shop", "shop")
        self.broker.run_ctl("set_topic_permissions", "assent", "shop", r"^order\.", ".*")
        assert send_round(1) <= {1, 2}
        self.await_error("huge-1", self.OVERSIZED)
        assert send_round(2) == {1}, "retries and a routing key that was refused before disturb no other message"
        self.cluster.call("POST", "/transaction/huge-1/skip", {"branch": "01", "by": "me", "reason": "test"})
        self.broker.run_ctl("clear_topic_permissions", "assent", "shop")
        self.await_delivery(*refunds)

    def case_properties(self):
        self.create("properties")
        query = "?type=Order%20created&correlation_id=c%267&reply_to=replies&priority=5&expiration=600000"
        self.send("q", self.locate("properties") + query, step={"headers": {"expiration": "1", "priority": "high"}})
        self.await_delivery("q")
        (message,) = self.broker.read("properties")
        found = message.properties
        assert (found.type, found.correlation_id, found.reply_to, found.priority, found.expiration) == (
            "Order created", "c&7", "replies", 5, "600000"), found
        assert message.headers.items() >= {"expiration": "1", "priority": "high"}.items(), message

    def case_routing_header(self):
        """A correction brings the header to RabbitMQ, although the request could not."""
        self.create("copies")
        self.send("h", f"http://127.0.0.1:{free_ports(1)[0]}/", headers={"CC": "someone"})
        self.cluster.call("POST", "/transaction/h/correct",
                          {"branch": "01", "url": self.locate("copies"), "by": "me", "reason": "test"})
        self.await_error("h", "reserves the headers CC and BCC")
        self.cluster.call("POST", "/transaction/h/skip", {"branch": "01", "by": "me", "reason": "test"})

    def case_delay_header(self):
        """Likewise.  A consumer of the plugin may pass its negative delay on."""
        self.create("delayed")
        self.send("d", f"http://127.0.0.1:{free_ports(1)[0]}/", headers={"x-delay": "1000"})
        self.cluster.call("POST", "/transaction/d/correct",
                          {"branch": "01", "url": self.locate("delayed"), "by": "me", "reason": "test"})
        self.await_error("d", "can lose a message with x-delay; use the field delayMs")
        self.cluster.call("POST", "/transaction/d/skip", {"branch": "01", "by": "me", "reason": "test"})
        self.send("passed-on", self.locate("delayed"), headers={"x-delay": "-1000"})
        self.await_delivery("passed-on")
        assert [message.headers["Assent-Xid"] for message in self.broker.read("delayed")] == ["passed-on"]

    def case_bytes_over_http(self):
        def receive(call):
            calls.append((urllib.parse.unquote_to_bytes(call.headers["Assent-Key"]), call.headers["Assent-Tombstone"],
                          call.headers["Content-Type"], call.body))
            return 204

        calls, key, value = [], b"\xff\n" * 512, os.urandom(700000)
        with Participant(receive) as server:
            self.send_steps("http", f"{server.url}/", {"payload": "a"}, {"tombstone": True},
                            {"keyBase64": encode(key), "payloadBase64": encode(value), "headers": {"Content-Type": "a/b"}})
        assert list(dict.fromkeys(calls)) == [
            (b"o", None, "application/json", b'"a"'), (b"o", "true", "application/octet-stream", b""), (key, None, "a/b", value)]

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
