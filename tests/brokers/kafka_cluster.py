#!/usr/bin/env python3
"""Messages to three Kafka brokers that fail in turn, with client certificates and SCRAM.

    kafka_cluster.py BUILD"""
import contextlib
import sys
from typing import Any

from deliver import KafkaCases

from brokers import Kafka, confluent_kafka, create_kafka_topic, open_kafka_client, read_kafka_topic  # isort: skip
from isolation import isolate_network
from nodes import Cluster
from processes import PATIENCE_S, until

VERSION = "3.7.1"  # Kafka 4 refuses the SCRAM login of Debian 12's librdkafka
KEYS = 8


class Member(Kafka):
    """The first member is also the controller.  All have its certificate, which they also require of clients."""

    def __init__(self, build: str, number: int, first: "Member | None" = None) -> None:
        super().__init__(build, secure=True, version=VERSION)
        self.number, self.first = number, first or self
        self.certificate, self.key = self.first.certificate, self.first.key
        self.certified_address = f"127.0.0.1:{self.ports[4]}"

    def list_settings(self) -> dict[str, Any]:
        controller = f"127.0.0.1:{self.first.ports[2]}"
        listeners = f"PLAINTEXT://{self.address},SECURE://{self.secure_address},CERTIFIED://{self.certified_address}"
        return dict(super().list_settings()) | {
            "node.id": self.number, "controller.quorum.voters": f"1@{controller}",
            "process.roles": "broker,controller" if self.first is self else "broker",
            "listeners": listeners + (f",CONTROLLER://{controller}" if self.first is self else ""),
            "advertised.listeners": listeners,
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SECURE:SASL_SSL,CERTIFIED:SSL",
            "listener.name.certified.ssl.client.auth": "required",
            "ssl.truststore.type": "PEM", "ssl.truststore.location": self.certificate,
            "transaction.state.log.replication.factor": 3, "transaction.state.log.min.isr": 2,
            "transaction.state.log.num.partitions": 3, "broker.session.timeout.ms": 8000}


def is_fenced(cases: KafkaCases, port: int) -> bool:
    """The commit of a transaction takes an offset."""
    def read_end() -> int:
        with contextlib.closing(open_kafka_client(confluent_kafka.Consumer, port, **{"group.id": "test"})) as consumer:
            return int(consumer.get_watermark_offsets(confluent_kafka.TopicPartition("alone", 0), PATIENCE_S)[1])

    xid = f"probe-{read_end()}"
    cases.send(xid, cases.locate("alone"), orderingKey="probe")
    cases.await_delivery(xid)
    return read_end() > len(read_kafka_topic(port, "alone", "read_uncommitted"))


def check_too_few_brokers(cases: KafkaCases, first: Member) -> None:
    """With its default settings, Kafka has no transactions until it has three brokers."""
    first.create_topic("alone", 1)
    cases.send("early", cases.locate("alone"), orderingKey="early")
    cases.await_error("early", "cannot be fenced")
    cases.await_test("events", 409, "transaction.state.log.replication.factor")


def check_logins(cases: KafkaCases, first: Member) -> None:
    cases.await_test("events", 200, "Kafka, 3 brokers")
    cases.register("scram", **cases.secure, sasl="scram-sha-512")
    cases.register("certified", address=first.certified_address, tls="verify")
    for resource in "scram", "certified":
        cases.send(resource, cases.locate("logins", resource), orderingKey=resource)
        cases.await_delivery(resource)
    assert {message.key for message in first.read("logins")} == {"scram", "certified"}
    wrong = cases.cluster.write_file("wrong-password", "wrong")
    cases.register("scram", **cases.secure | {"passwordFile": str(wrong)}, sasl="scram-sha-512")
    cases.send("wrong", cases.locate("logins", "scram"), orderingKey="wrong")
    cases.await_error("wrong", "Authentication failed")
    cases.cluster.call("POST", "/transaction/wrong/skip", {"branch": "01", "by": "me", "reason": "test"})
    with Cluster(cases.cluster.build, 1, ["--tls-ca-file", first.certificate]) as anonymous:
        other = KafkaCases(anonymous, first)
        other.register("certified", address=first.certified_address, tls="verify")
        other.send("anonymous", other.locate("logins", "certified"))
        other.await_error("anonymous", "certificate")


def check_failures(cases: KafkaCases, members: list[Member]) -> None:
    def send_versions() -> None:
        for _ in range(5 * KEYS):
            xids.append(f"version-{len(xids)}")
            cases.send(xids[-1], cases.locate("versions"), len(xids) - 1, orderingKey=str((len(xids) - 1) % KEYS))

    def is_replicated() -> bool:
        admin = open_kafka_client(confluent_kafka.admin.AdminClient, members[0].port)
        topics = admin.list_topics(timeout=PATIENCE_S).topics.values()
        return all(len(p.isrs) == len(p.replicas) for topic in topics for p in topic.partitions.values())

    xids: list[str] = []
    for member in members[1:]:
        until(is_replicated, "all replicas are in sync")
        send_versions()
        member.kill()
        send_versions()
        cases.await_delivery(*xids)
        member.start()
    for isolation in "read_committed", "read_uncommitted":
        messages = read_kafka_topic(members[0].port, "versions", isolation)
        for key in range(KEYS):
            values = [int(message.value) for message in messages if message.key == str(key)]
            assert values == sorted(values) and set(values) == set(range(key, len(xids), KEYS)), (key, values)
        print(f"  {isolation}: {len(xids)} messages, {len(messages) - len(xids)} duplicates")


def check_offline_partition(cases: KafkaCases, members: list[Member]) -> None:
    """A transaction with a partition that has no leader cannot end.  Deliveries go on when it has one again."""
    admin = open_kafka_client(confluent_kafka.admin.AdminClient, members[0].port)
    admin.create_topics([confluent_kafka.admin.NewTopic("frail", 1, replica_assignment=[[3]])])["frail"].result()
    cases.send("frail-1", cases.locate("frail"), 1, orderingKey="frail")
    cases.await_delivery("frail-1")
    members[2].kill()
    cases.send("frail-2", cases.locate("frail"), 2, orderingKey="frail")
    cases.await_error("frail-2", "did not respond")
    cases.send("sound", cases.locate("versions"), orderingKey="sound")
    members[2].start()
    cases.await_delivery("frail-2", "sound")


def main(build: str) -> None:
    first = Member(build, 1)
    members = [first, Member(build, 2, first), Member(build, 3, first)]
    isolate_network()
    options = ["--tls-ca-file", first.certificate, "--tls-call-cert-file", first.certificate, "--tls-call-key-file", first.key]
    with contextlib.ExitStack() as stack:
        stack.enter_context(first)
        cases = KafkaCases(stack.enter_context(Cluster(build, 1, options)), first)
        print("too few brokers", flush=True)
        check_too_few_brokers(cases, first)
        for member in members[1:]:
            stack.enter_context(member)
        cases.await_delivery("early")
        assert is_fenced(cases, first.port)
        for topic in "logins", "versions":
            create_kafka_topic(first.port, topic, 6, "min.insync.replicas=2", replicas=3)
        print("logins", flush=True)
        check_logins(cases, first)
        print("failures", flush=True)
        check_failures(cases, members)
        print("offline partition", flush=True)
        check_offline_partition(cases, members)


if __name__ == "__main__":
    main(*sys.argv[1:])
