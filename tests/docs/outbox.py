#!/usr/bin/env python3
"""Follows the example of docs/build/outbox.md as written, with its servers on their usual ports in a private network.

    outbox.py SOURCES BUILD"""
import re
import sys
from pathlib import Path

import commands
from brokers import Kafka
from databases import Postgres
from isolation import isolate_network
from pages import read_page

PAGE = "docs/build/outbox.md#an-order-with-its-kafka-event"


def main(sources, build):
    program = re.search(r"cat > shop.py.*?\n(.*?)^EOF", read_page(Path(sources) / PAGE), re.DOTALL | re.MULTILINE)[1]
    ours = [line for line in program.splitlines() if re.search(r"assent|outbox|first", line)]
    assert len(ours) <= 5 and all(line.endswith("# assent") for line in ours), ours
    kafka = Kafka(build, port=9092)
    isolate_network()
    postgresql = Postgres(["max_prepared_transactions=0"])
    postgresql.port = 5432
    with kafka, postgresql:
        kafka.create_topic("orders")
        postgresql.execute("create role shop login; create database shop owner shop")
        commands.SECONDS = 600  # Kafka competes for the processor
        return commands.main([sources, build, PAGE])


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
