#!/usr/bin/env python3
"""Events to a real RabbitMQ: each comes once confirmed, in order, also when publisher, broker and leader die.

    broker.py SOURCES BUILD         exit status 77: rabbitmq-server or python3-pika are not installed
"""
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from typing import Any, Dict, Iterable, List, Optional

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from processes import PATIENCE_S, free_ports, until  # noqa: E402

try:
    import pika
except ImportError:
    pika = None

SERVER = "/usr/lib/rabbitmq/bin/rabbitmq-server"
QUEUE = "seen"


class Rabbit:
    """A broker of our own: its ports, data and names are nobody else's."""

    def __init__(self) -> None:
        self.dir = tempfile.mkdtemp(prefix="assent-rabbit-")
        port = self.port = free_ports(3)[0]
        self.url = f"amqp://127.0.0.1:{port}"
        self.epmd = str(port + 2)
        self.env: Dict[str, str] = {
            "PATH": os.environ["PATH"], "HOME": self.dir, "RABBITMQ_NODENAME": f"assent{port}@localhost",
            "RABBITMQ_NODE_IP_ADDRESS": "127.0.0.1", "RABBITMQ_NODE_PORT": str(port), "RABBITMQ_DIST_PORT": str(port + 1),
            "ERL_EPMD_PORT": self.epmd, "ERL_EPMD_ADDRESS": "127.0.0.1",
            "ERL_EPMD_RELAXED_COMMAND_CHECK": "1", "RABBITMQ_MNESIA_BASE": self.dir,
            "RABBITMQ_LOG_BASE": self.dir, "RABBITMQ_PID_FILE": f"{self.dir}/pid", "RABBITMQ_CONFIG_FILE": f"{self.dir}/none",
            "RABBITMQ_ENABLED_PLUGINS_FILE": f"{self.dir}/plugins",
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": "-kernel inet_dist_use_interface {127,0,0,1}"}
        self.process: Optional["subprocess.Popen[Any]"] = None

    def start(self) -> None:
        with open(f"{self.dir}/out", "a", encoding="utf-8") as out:
            self.process = subprocess.Popen([SERVER], env=self.env, cwd=self.dir, stdout=out, stderr=out,
                                            start_new_session=True)
        until(self.listens, "RabbitMQ listens", tolerate=OSError)

    def listens(self) -> bool:
        with socket.create_connection(("127.0.0.1", self.port), PATIENCE_S):
            return True

    def kill(self) -> None:
        if self.process is not None:
            os.killpg(self.process.pid, signal.SIGKILL)
            self.process.wait()

    def close(self) -> None:
        self.kill()
        subprocess.run(["epmd", "-port", self.epmd, "-kill"], env=self.env, capture_output=True, check=False)
        shutil.rmtree(self.dir)


class Reader:
    """Takes the messages of a durable queue, in their order."""

    def __init__(self, rabbit: Rabbit) -> None:
        self.rabbit = rabbit
        self.events: List[Dict[str, Any]] = []
        self.open()
        self.channel.queue_declare(QUEUE, durable=True)
        self.channel.queue_bind(QUEUE, "assent", "transaction.#")

    def open(self) -> None:
        self.channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", self.rabbit.port)).channel()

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


def publish(cluster: Cluster, rabbit: Rabbit) -> "subprocess.Popen[Any]":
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
    if not os.path.exists(SERVER) or pika is None:
        print("SKIPPED: RabbitMQ is not installed (rabbitmq-server, python3-pika)")
        sys.exit(77)
    isolate_network()
    rabbit = Rabbit()
    try:
        rabbit.start()
        with Cluster(sys.argv[2], 3) as cluster:
            publisher = publish(cluster, rabbit)
            reader = Reader(rabbit)
            xids = [f"t{i}" for i in range(40)]
            commit(cluster, xids[:10])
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
                assert position.read().strip() == reader.events[-1]["id"]
    finally:
        rabbit.close()


if __name__ == "__main__":
    main()
