#!/usr/bin/env python3
"""Events to a real RabbitMQ: each comes once confirmed, in order, also when publisher, broker and leader die.

    broker.py SOURCES BUILD         exit status 77: rabbitmq-server is not installed
"""
import json
import os
import signal
import subprocess
import sys
import time
from typing import Any, Dict, Iterable, List

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from brokers import RabbitMq  # noqa: E402
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from processes import PATIENCE_S, until  # noqa: E402

QUEUE = "seen"


class Reader:
    """Takes the messages of a durable queue, in their order."""

    def __init__(self, rabbit: RabbitMq) -> None:
        self.rabbit = rabbit
        self.events: List[Dict[str, Any]] = []
        self.open()
        self.channel.queue_declare(QUEUE, durable=True)
        self.channel.queue_bind(QUEUE, "assent", "transaction.#")

    def open(self) -> None:
        self.channel = self.rabbit.connect().channel()

    def until_committed(self, xid: str) -> None:
        def there() -> bool:
            method, properties, body = self.channel.basic_get(QUEUE, auto_ack=True)
            if method is None:
                time.sleep(0.05)
                return False
            self.events.append(json.loads(body))
            assert properties.message_id == self.events[-1]["id"] and properties.delivery_mode == 2
            return bool(self.events[-1]["xid"] == xid and self.events[-1]["status"] == "COMMITTED")

        end = time.monotonic() + PATIENCE_S
        while not there():
            assert time.monotonic() < end, f"{xid} did not come"


def publish(cluster: Cluster, rabbit: RabbitMq) -> "subprocess.Popen[Any]":
    """Start the publisher; events count from its answer on."""
    publisher = cluster.spawn(f"{cluster.build}/client/ctl/assentctl", "--endpoints", ",".join(cluster.list_addresses()),
                              "--timeout", str(2 * PATIENCE_S), "events", "--amqp", rabbit.url, "--position",
                              f"{cluster.folder}/position", stderr=subprocess.PIPE, text=True)
    assert publisher.stderr is not None
    line = publisher.stderr.readline()
    assert "following" in line, line
    return publisher


def commit(cluster: Cluster, xids: Iterable[str]) -> None:
    for xid in xids:
        cluster.call("POST", "/transaction/begin", {"xid": xid, "businessType": "order"})
        cluster.call("POST", "/transaction/commit", {"xid": xid})


def check(events: List[Dict[str, Any]], xids: Iterable[str]) -> None:
    """Nothing is missing, and without what came again everything is in its order."""
    first: Dict[str, Dict[str, Any]] = {}
    for event in events:
        first.setdefault(event["id"], event)
    places = [tuple(map(int, place.split("."))) for place in first]
    assert places == sorted(places), places
    for xid in xids:
        states = [e["status"] for e in first.values() if e["xid"] == xid]
        assert states == ["ACTIVE", "COMMITTED"], (xid, states)


def main() -> None:
    isolate_network()
    with RabbitMq() as rabbit:
        with Cluster(sys.argv[2], 3) as cluster:
            publisher = publish(cluster, rabbit)
            reader = Reader(rabbit)
            xids = [f"t{i}" for i in range(40)]
            until(lambda: os.path.exists(f"{cluster.folder}/position"), "the position is stored before any event")
            publisher.kill()
            commit(cluster, xids[:5])
            publisher = publish(cluster, rabbit)
            commit(cluster, xids[5:10])
            publisher.kill()  # nobody publishes what happens now
            commit(cluster, xids[10:20])
            publisher = publish(cluster, rabbit)
            reader.until_committed(xids[19])
            rabbit.kill()  # nobody takes what is published
            commit(cluster, xids[20:30])
            rabbit.start()
            reader.open()
            reader.until_committed(xids[29])
            cluster.kill_leader()  # it may be the node that the publisher follows
            cluster.start()
            commit(cluster, xids[30:])
            reader.until_committed(xids[39])
            check(reader.events, xids)
            publisher.send_signal(signal.SIGTERM)
            assert publisher.wait(PATIENCE_S) == 0
            with open(f"{cluster.folder}/position", encoding="utf-8") as position:
                stored, last = ([*map(int, text.split("."))] for text in (position.read(), reader.events[-1]["id"]))
                assert stored >= last, (stored, last)  # a heartbeat may have advanced it


if __name__ == "__main__":
    main()
