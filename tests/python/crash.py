"""Applications that die in a transfer and never return.

    crash.py PLAN

PLAN is JSON; test_crash.py writes it.  Each of its `runs` is a process of its own that kills itself after its
`last` statement or request.  With `last` 0 it completes, and prints its steps.
"""
import json
import os
import signal
import sys

import psycopg
import pymysql

import assent
from assent._databases.mysql import MySql
from assent._databases.postgresql import Psycopg
from assent._protocol.transport import Transport


def transfer(plan, xid, last, timeout_ms):
    steps = []

    def count(step):
        steps.append(step)
        if len(steps) == last:
            os.kill(os.getpid(), signal.SIGKILL)

    def watch(kind, name, position):
        original = getattr(kind, name)

        async def watched(self, *arguments, **options):
            result = await original(self, *arguments, **options)
            count(arguments[position])
            return result

        setattr(kind, name, watched)

    for watched in (Psycopg, "execute", 0), (Psycopg, "_end", 0), (MySql, "execute", 0), (Transport, "request", 1):
        watch(*watched)
    connections = {"postgresql": psycopg.connect(plan["postgresql"]),
                   "mariadb": pymysql.connect(host="127.0.0.1", port=plan["mariadb"], user="root", database="bank",
                                              ssl_disabled=True)}
    with assent.Client(timeout=90) as client, client.transaction(plan["mode"], xid=xid, timeout_ms=timeout_ms, wait=0) as tx:
        for (resource, connection), amount in zip(connections.items(), (-25, 25)):
            tx.join(resource, connection)
            connection.cursor().execute("update account set balance = balance + %s where id = %s", [amount, xid])
            count("update")
    print(json.dumps(steps))


def main(plan):
    for run in plan["runs"]:
        if os.fork() == 0:
            transfer(plan, **run)
            return
    for _ in plan["runs"]:
        os.wait()


if __name__ == "__main__":
    main(json.loads(sys.argv[1]))
