#!/usr/bin/env python3
"""Lets something fail at each point of an order over three services, which points.py describes, and of a process.

In the end, the caller's row must exist exactly if the transaction has committed and its steps stand."""
import argparse
import contextlib
import functools
import json
import re
import select
import shutil
import signal
import socket
import socketserver
import sqlite3
import sys
import threading
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.append(str(HERE.parent / "lib"))
from databases import MySql, Postgres  # noqa: E402
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from points import AFTER_COMMIT, AFTER_DELEGATION, BEFORE_COMMIT, Chain, Orders  # noqa: E402
from process_kills import IN_CALL, OUTSIDE_CALLS, check_process_fault  # noqa: E402
from processes import until  # noqa: E402
from run import LANGUAGES, build_services  # noqa: E402
from runner import exit_with, run_suite  # noqa: E402
from scripts import await_error, check_process, sleep, start_process, take_exit  # noqa: E402
from services import ENDS, NODE_OPTIONS, Service, World, draw_id  # noqa: E402
from situations import add_to, check, has_postgresql, list_undone  # noqa: E402

OF_EACH, OF_ALL = [], []  # faults that hit one service, and those that hit all at once
SERVERS = {"postgresql": Postgres, "mariadb": functools.partial(MySql, ["innodb-flush-log-at-trx-commit=2"])}
STOPPED_MAX = 3  # a service has four connections, and a callback needs one
WHY = "--by", "ann", "--reason", "restored"


class SqliteCaller(Service):
    """Django on SQLite, which has one writer."""

    def create_database(self):
        self.file = self.world.cluster.folder / f"{self.name}.db"
        self.execute("create table journal (position integer primary key, id text not null, event text not null)")

    def await_announcement(self):
        """A step of its own could not write while its order does."""
        super().await_announcement(self.world.services[0])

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
                # On MariaDB, `set autocommit = 1` commits too.
                is_committing |= link.loses_commit and bool(re.search(rb"(?i)(?<!synchronous_)commit\b", data))
                if source is database and is_committing:
                    link.loses_commit = False
                    return
                (self.request if source is database else database).sendall(data)


def list_chains(world):
    """Each language has each role once.  SQLite has only a caller."""
    services = [service for service in world.services if not isinstance(service, SqliteCaller)]
    chains = [Chain(*(services[(first + role) % len(services)] for role in range(3))) for first in range(len(services))]
    return chains + [chains[0]._replace(caller=caller) for caller in world.services if caller not in services]


def find_chain(caller):
    return next(chain for chain in list_chains(caller.world) if chain.caller is caller)


def read_state(order):
    """None if its transaction has not begun."""
    status, text = order.chain.caller.world.cluster.send("GET", f"/api/v1/transaction/status/{order.xid}")
    return None if status == 404 else json.loads(text)["data"]


def expire(order):
    """Does at once what the timeout would.  If the caller's row decides, the cluster sends the query."""
    order.chain.caller.world.cluster.send("POST", "/api/v1/transaction/rollback", {"xid": order.xid})


def check_order(order):
    """Returns whether it stands."""
    caller, middle, last = order.chain
    until(lambda: not (state := read_state(order)) or state["status"] in ENDS, f"the order at '{order.stop}' ends")
    outcome, stands, end = order.outcome.result(), caller.read_events(order.id) == ["order"], read_state(order)
    held, booked = middle.read_events(order.held_id), last.read_events(order.booked_id)
    found = [service.label for service in order.chain], order.stop, outcome, stands, held, booked, end
    assert outcome != ("rolled back" if stands else "committed"), found
    assert not end or (end["status"], end.get("outcome", "")) == ("COMMITTED" if stands else "ROLLED_BACK", ""), found
    if stands:
        assert end and (held, booked) == (["hold", "confirm"], ["book"]), found
    else:
        assert held in ([], ["hold", "cancel"]) and booked in ([], list_undone(order.booked_id)), found
    return stands


def check_orders(stopped):
    """Returns whether each stands, by its chain and point."""
    for order in stopped:
        outcome = order.outcome.result()
        until(lambda order=order: not order.open_requests, "the order's requests end")
        if outcome != "committed":
            expire(order)
    return {(order.chain, order.stop): check_order(order) for order in stopped}


def check_fault(chains, cause, repair, rolls_back=True):
    """The orders of all chains share each fault, because restarts are slow."""
    with Orders(chains[0].caller.world) as orders:
        left, stands = {chain: orders.list_points(chain) for chain in chains}, {}
        while any(left.values()):
            stopped = [orders.stop_order(chain, points.pop(0)) for chain, points in left.items()
                       for _ in range(min(len(points), 1 if isinstance(chain.caller, SqliteCaller) else STOPPED_MAX))]
            cause()
            orders.release()
            repair(stopped)
            stands |= check_orders(stopped)
    for chain in chains:
        own = {point: has_stood for (one, point), has_stood in stands.items() if one == chain}
        assert own[AFTER_COMMIT] and not (rolls_back and all(own.values())), own
    print(f"       at {len(stands)} points; {sum(stands.values())} orders stand", flush=True)


@add_to(OF_EACH, is_exclusive=True)
def a_service_is_killed_in_each_role(victim, _):
    chains = [chain for chain in list_chains(victim.world)
              if victim is chain.caller or victim in chain and not isinstance(chain.caller, SqliteCaller)]
    check_fault(chains, victim.kill, lambda _: victim.revive())


@add_to(OF_EACH, is_exclusive=True)
def the_caller_is_paused_beyond_the_timeout(caller, _):
    def resume(stopped):
        try:
            for order in stopped:
                expire(order)
        finally:
            caller.process.send_signal(signal.SIGCONT)

    check_fault([find_chain(caller)], lambda: caller.process.send_signal(signal.SIGSTOP), resume)


@add_to(OF_ALL, is_exclusive=True)
def the_leader_is_killed(service, *_):
    cluster = service.world.cluster
    check_fault(list_chains(service.world), cluster.kill_leader, lambda _: cluster.start(), rolls_back=False)


@add_to(OF_ALL, is_exclusive=True)
def the_database_server_is_killed(service, *_):
    chains = [chain for chain in list_chains(service.world) if not isinstance(chain.caller, SqliteCaller)]
    check_fault(chains, service.world.server.kill, lambda _: service.world.server.start())


@add_to(OF_EACH, when=lambda caller: not isinstance(caller, SqliteCaller), is_exclusive=True)
def the_response_to_the_commit_is_lost(caller, _):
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
        orders, chain = stack.enter_context(Orders(caller.world)), find_chain(caller)
        orders.list_points(chain)
        for point in BEFORE_COMMIT, AFTER_DELEGATION:
            order = orders.stop_order(chain, point)
            link.loses_commit = True
            orders.release()
            assert check_orders([order])[chain, point] and not link.loses_commit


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


@add_to(OF_ALL, is_exclusive=True)
def the_row_decides_after_a_restore(service, *_):
    """The backup has orders on each side of their commit, and all commit later.  Then the row of one is pruned."""
    world, chains = service.world, list_chains(service.world)
    with Orders(world) as orders:
        pruned = [orders.stop_order(chain, AFTER_COMMIT) for chain in chains]
        kept = [orders.stop_order(chain, BEFORE_COMMIT) for chain in chains]
        kept += [orders.stop_order(chain, AFTER_DELEGATION) for chain in chains if not isinstance(chain.caller, SqliteCaller)]
        world.cluster.ctl("snapshot", "save", backup := world.cluster.folder / draw_id(), check=True)
        orders.release()
        assert all(check_orders(pruned + kept).values())
    for order in pruned:
        order.chain.caller.execute(f"delete from assent_branch where xid = '{order.xid}'")
    restore_cluster(world.cluster, backup)
    for order in pruned + kept:
        expire(order)
    for order in pruned:
        skip_refused_cancel(world, order.xid)
        check(world.await_end(order.held_id), "ROLLED_BACK UNVERIFIED")
        check(order.chain.middle.read_events(order.held_id), ["hold", "confirm"])
    for order in kept:
        check(world.await_end(order.held_id), "COMMITTED UNVERIFIED")
        check(order.chain.middle.read_events(order.held_id), ["hold", "confirm"])
        check(order.chain.last.read_events(order.booked_id), ["book"])


def check_fault_in_processes(world, cause, repair, victim=None):
    """Each service runs processes that call the next one.  Only few may stop within a call at once."""
    pairs = [chain[:2] for chain in list_chains(world)
             if not isinstance(chain.caller, SqliteCaller) and (victim is None or victim in chain[:2])]
    for points in OUTSIDE_CALLS + IN_CALL[:STOPPED_MAX], IN_CALL[STOPPED_MAX:]:
        check_process_fault(pairs, points, cause, repair)


@add_to(OF_EACH, when=lambda victim: not isinstance(victim, SqliteCaller), is_exclusive=True)
def a_service_is_killed_at_each_point_of_a_process(victim, _):
    check_fault_in_processes(victim.world, victim.kill, victim.revive, victim)


@add_to(OF_ALL, is_exclusive=True)
def the_leader_is_killed_at_each_point_of_a_process(service, *_):
    check_fault_in_processes(service.world, service.world.cluster.kill_leader, service.world.cluster.start)


@add_to(OF_ALL, is_exclusive=True)
def the_database_server_is_killed_at_each_point_of_a_process(service, *_):
    check_fault_in_processes(service.world, service.world.server.kill, service.world.server.start)


@add_to(OF_EACH, when=lambda shop: not isinstance(shop, SqliteCaller))
def a_process_with_too_many_positions_stops(shop, id):
    start_process(shop, id, *[sleep(untilMs=1)] * 1001)
    view = await_error(shop, id, "1000 positions")
    check((view["status"], len(view["journal"])), ("ACTIVE", 1000))
    take_exit(shop, id, "finish", 1000)
    check_process(shop, id, "COMMITTED", None, [])


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=lambda text: Path(text).resolve())
    parser.add_argument("languages", nargs="+", choices=LANGUAGES, help="at least three")
    parser.add_argument("--database", choices=SERVERS, help="default: both")
    parser.add_argument("--only", default="", metavar="PATTERN", help="a regular expression for 'LANGUAGE: FAULT'")
    parser.add_argument("--share", nargs=2, type=int, default=[1, 1], metavar=("NUMBER", "COUNT"),
                        help="of the faults that hit one service, run only one of COUNT shares, which take the services in turns")
    arguments = parser.parse_args()
    number, count = arguments.share
    if len(set(arguments.languages)) < 3:
        parser.error("an order needs services in three languages")
    commands, failures = build_services(arguments.build, arguments.languages)
    isolate_network()
    for kind in [arguments.database] if arguments.database else SERVERS:
        with SERVERS[kind]() as server, Cluster(arguments.build, 3, NODE_OPTIONS) as cluster:
            world = World(cluster, server, commands)
            if "python" in commands and has_postgresql(world.services[0]):
                world.services.append(SqliteCaller(world, "sqlite", commands["python"]))
            runs = [(fault, [service]) for row, fault in enumerate(OF_EACH) for column, service in enumerate(world.services)
                    if (row + column) % count == number - 1]
            runs += [(fault, world.services) for fault in OF_ALL]
            failures += run_suite(world, [(fault, services) for fault, services in runs
                                          if re.search(arguments.only, f"{services[0].label}: {fault.__name__}")])
    exit_with(failures)


if __name__ == "__main__":
    main()
