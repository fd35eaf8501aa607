#!/usr/bin/env python3
"""Messages to an exchange of RabbitMQ's delayed message plugin, which Debian does not package.

    delayed_exchange.py BUILD FOLDER    FOLDER contains the plugin rabbitmq_delayed_message_exchange"""
import glob
import os
import subprocess
import sys

from deliver import RabbitMqCases

from brokers import RabbitMq  # isort: skip
from isolation import isolate_network
from nodes import Cluster
from processes import until


def check_delivery(cases: RabbitMqCases, xid: str) -> None:
    cases.send(f"{xid}-later", cases.locate("delayed"), headers={"x-delay": "3600000"})
    cases.await_delivery(f"{xid}-later")
    cases.send(xid, cases.locate("delayed"), headers={"x-delay": "500"})
    cases.await_delivery(xid)
    arrived = until(lambda: [m.headers["Assent-Xid"] for m in cases.broker.read("delayed")
                             if m.headers["Assent-Xid"].startswith(xid)], f"{xid} arrives")
    assert arrived == [xid], arrived


def main(build: str, folder: str) -> None:
    broker = RabbitMq()
    broker.env["RABBITMQ_PLUGINS_DIR"] = ":".join([*glob.glob("/usr/lib/rabbitmq/lib/*/plugins"), os.path.abspath(folder)])
    broker.write_file("plugins", "[rabbitmq_delayed_message_exchange].")
    isolate_network()
    with broker, Cluster(build) as cluster:
        with broker.connect() as connection:
            channel = connection.channel()
            channel.exchange_declare("delayed", "x-delayed-message", durable=True, arguments={"x-delayed-type": "topic"})
            channel.queue_declare("delayed", durable=True)
            channel.queue_bind("delayed", "delayed", "order.*")
        cases = RabbitMqCases(cluster, broker)
        cases.send("invalid", cases.locate("delayed"), headers={"x-delay": "soon"})
        cases.await_error("invalid", "x-delay must be a whole number")
        cases.send("immediate", "rabbitmq://events/delayed/unbound", headers={"x-delay": "0"})
        cases.await_error("immediate", "unroutable")
        check_delivery(cases, "known")
        assert "broker_delivery_weakened" not in cluster.nodes[0].read_log()
        subprocess.run(["/usr/lib/rabbitmq/bin/rabbitmqctl", "set_permissions", "assent", "^$", ".*", ".*"], env=broker.env,
                       check=True)
        cases.register("events", address=f"{broker.address},{broker.address}")  # for a new connection
        check_delivery(cases, "hidden")
        until(lambda: "broker_delivery_weakened" in cluster.nodes[0].read_log(), "the node warns")


if __name__ == "__main__":
    main(*sys.argv[1:])
