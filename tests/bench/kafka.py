#!/usr/bin/env python3
"""Runs `assent-bench brokers` with a private Kafka, and prints how many records that has stored.

    kafka.py BUILD [OPTION...]"""
import contextlib
import os
import subprocess
import sys

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from brokers import Kafka, confluent_kafka, open_kafka_client  # noqa: E402
from isolation import isolate_network  # noqa: E402
from processes import PATIENCE_S  # noqa: E402

PARTITIONS = 3


def main(build, *options):
    kafka = Kafka(build, quick=False)
    isolate_network()
    with kafka:
        kafka.create_topic("bench", PARTITIONS)
        done = subprocess.run([f"{build}/tests/bench/assent-bench", "brokers", "--kafka", kafka.address, *options], check=False)
        with contextlib.closing(open_kafka_client(confluent_kafka.Consumer, kafka.port, **{"group.id": "bench"})) as consumer:
            ends = [consumer.get_watermark_offsets(confluent_kafka.TopicPartition("bench", number), PATIENCE_S)[1]
                    for number in range(PARTITIONS)]
    print(f"Kafka holds {sum(ends)} records and commit markers", file=sys.stderr)
    return done.returncode


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
