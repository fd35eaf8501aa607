"""Senders that die in a transaction with a prepared message and never return.

    outbox_sender.py PLAN

PLAN is JSON; test_outbox.py writes it.  Each of its `runs` is a process of its own that kills itself after its `last`
step.  With `last` 0 it completes, and prints its steps.
"""
import json
import os
import signal
import sys

import sqlalchemy
from sqlalchemy import orm

import assent
from assent._integrations.sqlalchemy.outbox import SessionSender
from assent._protocol.transport import Transport


def place_order(plan, resource, url, account, last):
    steps = []

    def count(step):
        steps.append(step)
        if len(steps) == last:
            os.kill(os.getpid(), signal.SIGKILL)

    def watch(kind, name, describe):
        original = getattr(kind, name)

        async def watched(self, *arguments, **options):
            result = await original(self, *arguments, **options)
            count(describe(arguments))
            return result

        setattr(kind, name, watched)

    for name in "query", "change":
        watch(SessionSender, name, lambda arguments: arguments[0].split()[0])
    watch(Transport, "request", lambda arguments: arguments[1].rpartition("/")[2])
    engine = sqlalchemy.create_engine(url, connect_args={"ssl_disabled": True} if "mysql" in url else {})
    with assent.Client(timeout=90) as client, orm.Session(engine) as session:
        sqlalchemy.event.listen(session, "after_commit", lambda _: count("commit"))
        session.execute(sqlalchemy.text("insert into account values (:id, 0)"), {"id": account})
        assent.Outbox(client, resource).send(session, plan["target"], account, key=plan["key"], timeout_ms=plan["timeout_ms"],
                                             xid=account)  # which makes it a prepared message
        session.commit()
    print(json.dumps(steps))


def main(plan):
    for run in plan["runs"]:
        if os.fork() == 0:
            place_order(plan, **run)
            return
        os.wait()


if __name__ == "__main__":
    main(json.loads(sys.argv[1]))
