#!/usr/bin/env python3
"""Lets something fail at each point of an order over three services; points.py describes the order.

In the end, the caller's row must exist exactly if the transaction has committed and its steps stand."""
import argparse
import contextlib
import json
import re
import select
import shutil
import signal
import socket
import socketserver
import sqlite3
import subprocess
import sys
import threading
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "lib"))
from databases import MySql, Postgres  # noqa: E402
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from points import Chain  # noqa: E402
from processes import until  # noqa: E402
from runner import exit_with, run_suite  # noqa: E402
from services import ENDS, Service, World  # noqa: E402
from situations import add_to, check, list_undone  # noqa: E402

FAULTS = []
BEFORE_COMMIT, AFTER_COMMIT = "after caller delegate", "before caller conclude"  # the caller's local commit
STOPPED_MAX = 3  # a service has four connections, and a callback needs one
WHY = "--by", "ann", "--reason", "restored"


class SqliteCaller(Service):
    """Django on SQLite, which has one writer."""

    def create_database(self):
        self.file = self.world.cluster.folder / f"{self.name}.db"
        self.execute("create table journal (position integer primary key, id text not null, event text not null)")

    def describe_database(self):
        return {"DATABASE_KIND": "sqlite", "DATABASE_PORT": "", "DATABASE_NAME": self.file, "DATABASE_USER": ""}

    def execute(self, sql):
        with contextlib.closing(sqlite3.connect(self.file, timeout=60)) as connection, connection:
            return "\n".join(str(row[0]) for row in connection.execute(sql))


class DatabaseLink(socketserver.BaseRequestHandler):
    """While its server has `loses_commit`, it ends the connection in place of the response to a commit."""

    def handle(self):
        link, is_committing = self.server, False
        with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", link.database_port)) as database:
            while data := (source := select.select([self.request, database], [], [])[0][0]).recv(65536):
                # PostgreSQL names the commit in its response, even if the statement was prepared.
                is_committing |= link.loses_commit and bool(re.search(rb"(?i)commit\b", data))
                if source is database and is_committing:
                    link.loses_commit = False
                    return
                (self.request if source is database else database).sendall(data)


def read_states(chain, order):
    """Of the transactions that it has begun."""
    responses = (chain.world.cluster.send("GET", f"/api/v1/transaction/status/{xid}") for xid in list(order.xids))
    return [json.loads(text)["data"] for status, text in responses if status != 404]


def expire(chain, order):
    """Does at once what the timeouts would.  The cluster refuses that if the caller's row decides."""
    for xid in list(order.xids):
        chain.world.cluster.send("POST", "/api/v1/transaction/rollback", {"xid": xid})


def check_order(chain, order):
    """Returns whether it stands."""
    outcome = order.outcome.result()
    until(lambda: not order.open_requests, "the order's requests end")
    if outcome != "committed":
        expire(chain, order)
    until(lambda: all(state["status"] in ENDS for state in read_states(chain, order)), f"the order at '{order.stop}' ends")
    stands, ends = chain.caller.read_events(order.id) == ["order"], read_states(chain, order)
    held, booked = chain.middle.read_events(order.held_id), chain.last.read_events(order.booked_id)
    found = order.stop, outcome, stands, held, booked, ends
    assert outcome != ("rolled back" if stands else "committed"), found
    assert all((end["status"], end.get("outcome", "")) == ("COMMITTED" if stands else "ROLLED_BACK", "") for end in ends), found
    if stands:
        assert ends and (held, booked) == (["hold", "confirm"], ["book"]), found
    else:
        assert held in ([], ["hold", "cancel"]) and booked in ([], list_undone(order.booked_id)), found
    return stands


def check_fault(services, cause, repair, rolls_back=True):
    """Several orders share one fault, because restarts are slow."""
    with Chain(*services) as chain:
        points, count, stands = chain.list_points(), 1 if isinstance(chain.caller, SqliteCaller) else STOPPED_MAX, {}
        for first in range(0, len(points), count):
            orders = [chain.stop_order(point) for point in points[first:first + count]]
            cause()
            chain.release()
            repair(chain, orders)
            stands |= {order.stop: check_order(chain, order) for order in orders}
    assert BEFORE_COMMIT in stands and stands[AFTER_COMMIT] and not (rolls_back and all(stands.values())), stands
    print(f"       at {len(stands)} points; {sum(stands.values())} orders stand", flush=True)


def check_kill(services, victim):
    check_fault(services, victim.kill, lambda *_: victim.revive())


@add_to(FAULTS, is_exclusive=True)
def the_caller_is_killed(caller, middle, last, _):
    check_kill((caller, middle, last), caller)


@add_to(FAULTS, is_exclusive=True)
def the_middle_service_is_killed(caller, middle, last, _):
    check_kill((caller, middle, last), middle)


@add_to(FAULTS, is_exclusive=True)
def the_last_service_is_killed(caller, middle, last, _):
    check_kill((caller, middle, last), last)


@add_to(FAULTS, is_exclusive=True)
def the_leader_is_killed(caller, middle, last, _):
    cluster = caller.world.cluster
    check_fault((caller, middle, last), cluster.kill_leader, lambda *_: cluster.start(), rolls_back=False)


@add_to(FAULTS, is_exclusive=True)
def the_caller_is_paused_beyond_the_timeout(caller, middle, last, _):
    def resume(chain, orders):
        try:
            for order in orders:
                expire(chain, order)
        finally:
            caller.process.send_signal(signal.SIGCONT)

    check_fault((caller, middle, last), lambda: caller.process.send_signal(signal.SIGSTOP), resume)


@add_to(FAULTS, is_exclusive=True)
def the_database_server_is_killed(caller, middle, last, _):
    server = caller.world.server
    check_fault((caller, middle, last), server.kill, lambda *_: server.start())


@add_to(FAULTS, is_exclusive=True)
def the_response_to_the_commit_is_lost(caller, middle, last, _):
    def restart_caller(port):
        caller.kill()
        caller.database_port = port
        caller.revive()

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), DatabaseLink) as link, contextlib.ExitStack() as stack:
        link.database_port, link.loses_commit, link.daemon_threads = caller.database_port, False, True
        threading.Thread(target=link.serve_forever, daemon=True).start()
        stack.callback(link.shutdown)
        stack.callback(restart_caller, link.database_port)
        restart_caller(link.server_address[1])
        chain = stack.enter_context(Chain(caller, middle, last))
        chain.list_points()
        order = chain.stop_order(BEFORE_COMMIT)
        link.loses_commit = True
        chain.release()
        assert check_order(chain, order) and not link.loses_commit


def restore_cluster(cluster, backup):
    for node in cluster.nodes:
        node.kill()
        shutil.rmtree(node.data)
        node.restore(backup)
    cluster.start()
    cluster.open_restored()


def skip_refused_cancel(world, xid):
    """The lost cluster has confirmed the TCC step, so the rollback waits for an operator."""
    def find_branch():
        branches = world.call("GET", f"/transaction/{xid}")["branches"]
        return next((one["branch"] for one in branches if one["lastError"]), None)

    branch = until(find_branch, "the confirmed step refuses its cancel")
    world.cluster.ctl("txn", "skip", xid, "--branch", branch, *WHY, check=True)


@add_to(FAULTS, is_exclusive=True)
def the_row_decides_after_a_restore(caller, middle, last, id):
    """The backup has an order on each side of its commit, and both commit later.  Then the first one's row is pruned."""
    world = caller.world
    with Chain(caller, middle, last) as chain:
        pruned, kept = chain.stop_order(AFTER_COMMIT), chain.stop_order(BEFORE_COMMIT)
        world.cluster.ctl("snapshot", "save", backup := world.cluster.folder / id, check=True)
        chain.release()
        assert check_order(chain, pruned) and check_order(chain, kept)
    caller.execute(f"delete from assent_branch where xid = '{world.find_xid(pruned.id)}'")
    restore_cluster(world.cluster, backup)
    skip_refused_cancel(world, world.find_xid(pruned.id))
    check(world.await_end(pruned.id), "ROLLED_BACK UNVERIFIED")
    check(middle.read_events(pruned.held_id), ["hold", "confirm"])
    check(world.await_end(kept.id), "COMMITTED UNVERIFIED")
    check(middle.read_events(kept.held_id) + last.read_events(kept.booked_id), ["hold", "confirm", "book"])


def list_runs(world, commands):
    """Each language has each role once.  With Python, there is also a caller on SQLite."""
    services = list(world.services)
    chains = [[services[(first + role) % len(services)] for role in range(3)] for first in range(len(services))]
    runs = [(fault, chain) for fault in FAULTS for chain in chains]
    if "python" in commands:
        world.services.append(caller := SqliteCaller(world, "sqlite", commands["python"]))
        faults = (the_caller_is_killed, the_leader_is_killed, the_caller_is_paused_beyond_the_timeout,
                  the_row_decides_after_a_restore)
        runs += [(fault, [caller, *chains[0][1:]]) for fault in faults]
    return runs


def main():
    languages = sorted(path.parent.name for path in HERE.glob("*/prepare"))
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=lambda text: Path(text).resolve())
    parser.add_argument("languages", nargs="+", choices=languages, help="at least three")
    parser.add_argument("--database", choices=["postgresql", "mariadb"], default="postgresql")
    parser.add_argument("--only", default="", metavar="PATTERN", help="a regular expression for 'CALLER: FAULT'")
    arguments = parser.parse_args()
    if len(set(arguments.languages)) < 3:
        parser.error("an order needs services in three languages")
    commands = {language: json.loads(subprocess.check_output([HERE / language / "prepare", arguments.build]))
                for language in arguments.languages}
    isolate_network()
    server = Postgres() if arguments.database == "postgresql" else MySql(["innodb-flush-log-at-trx-commit=2"])
    with server, Cluster(arguments.build, 3) as cluster:
        world = World(cluster, server, commands)
        runs = [(fault, chain) for fault, chain in list_runs(world, commands)
                if re.search(arguments.only, f"{chain[0].language}: {fault.__name__}")]
        failures = run_suite(world, runs)
    exit_with(failures)


if __name__ == "__main__":
    main()
