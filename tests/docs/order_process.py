#!/usr/bin/env python3
"""Follows the tutorial in docs/build/processes.md as written, with PostgreSQL on its usual port in a private network.

    order_process.py SOURCES BUILD"""
import sys

import commands
from databases import Postgres
from isolation import isolate_network


def main(sources, build):
    isolate_network()
    postgresql = Postgres(["max_prepared_transactions=0"])
    postgresql.port = 5432
    with postgresql:
        postgresql.execute("create role shop login; create database shop owner shop")
        return commands.main([sources, build, "docs/build/processes.md#tutorial-an-order-across-two-services"])


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
