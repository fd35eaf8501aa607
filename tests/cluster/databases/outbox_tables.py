#!/usr/bin/env python3
"""Rows that plain SQL inserts into an outbox table become messages: order, parking, parents, failover and restore.

    outbox_tables.py BUILD postgresql|mariadb|mysql [CHECK...]"""
import contextlib
import json
import os
import struct
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[2] / "lib"))
from databases import MySql, Postgres  # noqa: E402
from nodes import Cluster  # noqa: E402
from participant import Call, Participant  # noqa: E402
from processes import until  # noqa: E402


class Receiver(Participant):
    """Records the calls that it accepts.  Paths in `down` fail."""

    def __init__(self) -> None:
        self.calls: list[tuple[str, Any, bytes]] = []
        self.down: set[str] = set()
        super().__init__(self.take_call)

    def take_call(self, call: Call) -> int:
        status = 500 if call.path in self.down else 202 if call.path == "/later" else 200
        if status == 200:
            self.calls.append((call.path, call.headers, call.body))
        return status

    def list_bodies(self, path: str) -> list[str]:
        """Of the first delivery of each message."""
        first: dict[str, str] = {}
        for _, headers, body in (call for call in list(self.calls) if call[0] == path):
            first.setdefault(headers["Assent-Xid"], body.decode())
        return list(first.values())


class World:
    def __init__(self, build: str, database: Any, cluster: Cluster) -> None:
        self.build, self.database, self.cluster, self.receiver = build, database, cluster, Receiver()
        self.is_postgresql = isinstance(database, Postgres)
        cluster.call("PUT", "/resource/shop", database.resource)
        self.prefix = self.create()["xidPrefix"]
        self.drawn = 0

    def create(self, namespace: str = "") -> Any:
        """A busy machine may take longer than a request may."""
        return until(lambda: self.cluster.call("POST", "/resource/shop/outbox/create", {}, namespace), "the table exists",
                     tolerate=AssertionError)

    def insert(self, path: str, payload: object, key: str | None = None, table: str = "assent_outbox", **columns: str) -> str:
        url = path if "://" in path or not path else self.receiver.url + path
        values = {"url": url, "payload": payload, "ordering_key": key, **columns}
        literals = ", ".join("null" if value is None else f"'{value}'" for value in values.values())
        return f"insert into {table} ({', '.join(values)}) values ({literals});"

    def run(self, *statements: str) -> str:
        output: str = self.database.execute("\n".join(statements))
        self.cluster.send("POST", "/api/v1/resource/shop/outbox/notify", {})
        return output

    @contextlib.contextmanager
    def hold(self, sql: str, end: str = "commit") -> Iterator[None]:
        """A transaction that has run `sql`, which prints nothing, and ends with the block."""
        command = self.database.build_client() if self.is_postgresql else [*self.database.build_client_command(), "-n"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as session:
            assert session.stdin and session.stdout
            print(f"begin; {sql} select 1;", file=session.stdin, flush=True)
            assert session.stdout.readline() == "1\n"
            yield
            print(f"{end};", file=session.stdin, flush=True)
        assert session.returncode == 0

    def draw_xid(self, age: int = 0) -> str:
        self.drawn += 1
        return f"{self.prefix}{int(time.time()) - age:08x}{self.drawn:012}"

    def read_status(self, xid: str) -> str:
        response = json.loads(self.cluster.send("GET", f"/api/v1/transaction/status/{xid}")[1])
        return str(response["data"]["status"] if response["success"] else response["error"]["code"])

    def expect(self, path: str, *bodies: object) -> None:
        until(lambda: len(self.receiver.list_bodies(path)) >= len(bodies), f"{len(bodies)} messages arrive at {path}")
        assert self.receiver.list_bodies(path) == list(map(str, bodies)), self.receiver.list_bodies(path)

    def await_states(self, **counts: int) -> None:
        def matches() -> bool:
            rows = self.database.execute("select concat(state, '=', count(*)) from assent_outbox group by state")
            return sorted(rows.split()) == sorted(f"{state}={count}" for state, count in counts.items())

        until(matches, f"the rows are {counts}")

    def is_retired(self, table: str = "assent_outbox") -> bool:
        try:
            self.database.execute(f"insert into {table} (url) values ('void:')")
        except OSError as error:
            assert "retired" in str(error), error
            return True
        return False

    def await_error(self, part: str) -> None:
        until(lambda: part in self.cluster.call("GET", "/outboxes")["outboxes"][0]["lastError"], f"the error has {part!r}")

    def request_unread(self, path: str, xid: str, cluster: Cluster | None = None, **fields: str) -> tuple[str, str]:
        """The status or the error code of one request for a row's xid, and the error's message."""
        node = (cluster or self.cluster).nodes[0]
        response = json.loads(node.request("POST", f"/api/v1/transaction/{path}", {"xid": xid, **fields})[1])
        if response["success"]:
            return response["data"]["status"], ""
        assert response["error"]["retryable"] == (response["error"]["code"] == "BUSY"), response
        return response["error"]["code"], response["error"]["message"]

    def refuse_unread(self, path: str, xid: str, cause: str, cluster: Cluster | None = None) -> None:
        code, message = self.request_unread(path, xid, cluster)
        assert code == "BUSY" and cause in message, (code, message)

    def list_rows(self) -> dict[str, Any]:
        return {row["xid"]: row for row in self.cluster.call("GET", "/resource/shop/outbox/rows")["rows"]}


def check_content(w: World) -> None:
    binary = "'\\x00ff0a'" if w.is_postgresql else "x'00ff0a'"
    w.run(w.insert("/content", '{ "a": "東京" }', "k", headers='{"type": "Placed"}',
                   options='{"businessKey": "b7"}', xid="it''s"),
          f"insert into assent_outbox (url, ordering_key, payload_bytes) values ('{w.receiver.url}/content', 'k', {binary});",
          w.insert("/content", None, "k"), w.insert("/content", "", "k"), w.insert("/content", "assent-sealed:1:1:x", "k"),
          w.insert("/content", "large", "k").replace("'large'", "repeat('7', 1048576)"))
    w.await_states()
    calls = [(headers, body) for path, headers, body in w.receiver.calls if path == "/content"]
    assert [body for _, body in calls] == ['{ "a": "東京" }'.encode(), b"\0\xff\n", b"", b"",
                                           b"assent-sealed:1:1:x", b"7" * 2**20]
    assert calls[0][0]["type"] == "Placed" and w.cluster.call("GET", "/transaction/it's")["businessKey"] == "b7"


def check_trace(w: World) -> None:
    trace = "4bf92f3577b34da6a3ce929d0e0e4736"
    headers = {"type": "Placed", "TraceParent": f"00-{trace}-00f067aa0ba902b7-01", "tracestate": "a=1"}
    w.run(w.insert("/traced", 1, "t", headers=json.dumps(headers)), w.insert("/traced", 2, "t", headers='{"traceparent": "?"}'),
          w.insert("/traced", 3, "t", headers='{"Assent-Op": "x"}'))
    w.expect("/traced", 1, 2)
    first = next(headers for path, headers, _ in w.receiver.calls if path == "/traced")
    assert trace in first["traceparent"] and (first["tracestate"], first["type"]) == ("a=1", "Placed"), first
    w.await_states(parked=1)
    assert "'Assent-Op'" in w.database.execute("select error from assent_outbox")
    w.run("delete from assent_outbox;")


def check_sagas(w: World) -> None:
    def insert(xid: str, key: str | None = None, **fields: Any) -> str:
        steps = [{"branch": "paid", "acknowledgeMs": 3600000}, {"actionUrl": f"{w.receiver.url}/saga", "payload": xid}]
        return w.insert("saga://", json.dumps({"steps": steps} | fields), key, xid=xid).replace("saga://", "saga:")

    w.run("begin;", insert("undone"), "rollback;", "begin;", insert("order"), "commit;")
    w.await_states(submitted=1)
    assert w.read_status("undone") == "TXN_NOT_FOUND"
    w.run("update assent_outbox set state = 'ready';")  # as if the leader had failed before it marked the row
    w.await_states(submitted=1)
    w.cluster.call("POST", "/transaction/acknowledge", {"xid": "order", "branch": "paid", "outcome": "success"})
    w.await_states()
    [(body, incarnation)] = [(body, headers["Assent-Incarnation"]) for path, headers, body in w.receiver.calls if path == "/saga"]
    assert body == b'"order"' and incarnation, (body, incarnation)
    w.run(insert("a-keyed", "k"), insert("b-nested", parent="order"), insert("c-wrong", onFailure="panic"),
          insert("d-empty", steps=None))
    w.await_states(parked=4)
    errors = w.database.execute("select error from assent_outbox order by xid").splitlines()
    assert all(field in error for field, error in zip(["ordering_key", "parent", "onFailure", "steps"], errors)), errors
    w.run("delete from assent_outbox;")


def check_unread_rows(w: World) -> None:
    """A request right after the commit finds the row's transaction, although nobody has notified the leader."""
    def send(path: str, xid: str, **fields: str) -> str:
        """A busy machine may take longer than the leader waits."""
        return until(lambda: (code := w.request_unread(path, xid, **fields)[0]) != "BUSY" and code, f"{xid} is read")

    def insert_saga(xid: str) -> str:
        steps = [{"branch": "paid", "acknowledgeMs": 3600000}]
        return w.insert("saga://", json.dumps({"steps": steps}), xid=xid).replace("saga://", "saga:")

    w.database.execute(insert_saga("quick-payment"))
    assert send("acknowledge", "quick-payment", branch="paid", outcome="success") == "COMMITTED"
    w.database.execute(insert_saga("quick-rollback"))
    assert send("rollback", "quick-rollback") in ("ROLLING_BACK", "ROLLED_BACK")
    w.database.execute(w.insert("/cancelled", 1, options='{"delayMs": 3600000}', xid="quick-cancel"))
    assert send("message/cancel", "quick-cancel") == "ROLLED_BACK"
    with w.hold(insert_saga("uncommitted"), "rollback"):
        w.refuse_unread("rollback", "uncommitted", "has not become a transaction")
    assert send("rollback", "uncommitted") == "TXN_NOT_FOUND"
    w.await_states()


def check_open_senders(w: World) -> None:
    """A lower position that commits later is found, and an open transaction delays nobody."""
    open_xid, lost_xid = w.draw_xid(), w.draw_xid()
    with w.hold(w.insert("/open", "late", xid=open_xid)), w.hold(w.insert("/open", "never", xid=lost_xid), "rollback"):
        w.run(*(w.insert("/open", i, "k") for i in range(20)))
        w.expect("/open", *range(20))
        w.await_states()
        assert [w.read_status(xid) for xid in (open_xid, lost_xid)] == ["ACTIVE", "ACTIVE"]
    w.expect("/open", *range(20), "late")
    until(lambda: w.read_status(open_xid) == "COMMITTED", "it is committed")
    assert w.read_status(lost_xid) == w.cluster.call("GET", f"/transaction/{lost_xid}")["status"] == "ROLLED_BACK"
    assert w.read_status(w.draw_xid(age=4 * 86400)) == "TXN_NOT_FOUND"  # its message may have been forgotten


def check_stamps(w: World) -> None:
    """The transaction that sends first commits last.  The node is down, so only the positions give the order."""
    if not w.is_postgresql:
        return
    w.database.execute("""create table late (id int);
        create function take_lock() returns trigger language plpgsql as $$ begin
            perform pg_advisory_xact_lock(7); return null; end $$;
        create constraint trigger take_lock after insert on late deferrable initially deferred
            for each row execute function take_lock()""")
    immediate, expected = "set constraints all immediate;", []
    w.cluster.nodes[0].stop()
    for i, (before, between, after) in enumerate([
            ("", "", ""), (immediate, "", ""), ("", immediate, ""), ("", "", immediate), (immediate, immediate, immediate),
            ("", "", f"{immediate} set constraints all deferred;"), ("", f"savepoint s; {immediate} rollback to s;", ""),
            ("set transaction isolation level serializable;", "", ""), ("set session_replication_role = replica;", "", "")]):
        with w.hold(f"{before} {w.insert('/stamps', f'{i}b', 'k')} {between} {w.insert('/stamps', f'{i}c', 'k')} {after}"):
            w.database.execute(w.insert("/stamps", f"{i}a", "k"))
        expected += [f"{i}a", f"{i}b", f"{i}c"]
    with w.hold(f"do $$ begin perform pg_advisory_xact_lock(7); end $$; {w.insert('/stamps', 'holder', 'k')}"):
        waiter = threading.Thread(target=w.database.execute,
                                  args=[f"begin; {w.insert('/stamps', 'waiter', 'k')} insert into late values (1); commit"])
        waiter.start()
        until(lambda: w.database.execute("select count(*) from pg_locks where not granted") == "1", "a later trigger waits")
    waiter.join()
    w.database.execute(f"""create table nested (id int);
        create function send() returns trigger language plpgsql as $$ begin
            {w.insert('/stamps', 'n1', 'k').rstrip(';')}, ('{w.receiver.url}/stamps', 'n2', 'k'); return null; end $$;
        create trigger send after insert on nested for each row execute function send()""")
    with w.hold(f"{immediate} insert into nested values (1); {w.insert('/stamps', 'n3', 'k')}"):
        w.database.execute(w.insert("/stamps", "n0", "k"))
    w.cluster.start()
    w.expect("/stamps", *expected, "holder", "waiter", "n0", "n1", "n2", "n3")


def check_long_import(w: World) -> None:
    """More stamps wait than one statement moves.  The import sends first and commits last."""
    if not w.is_postgresql:
        return
    w.cluster.nodes[0].stop()
    voids = "insert into assent_outbox (url, ordering_key) select 'void:', 'v' from generate_series(1, 1100);"
    with w.hold(f"{w.insert('/import', 'b', 'k')} {voids} {w.insert('/import', 'c', 'k')}"):
        w.database.execute(w.insert("/import", "a", "k"))
    w.database.execute(w.insert("/import", "d", "k", created_at="2020-01-01"))  # as a copied row, without a stamp
    w.cluster.start()
    w.expect("/import", *"abcd")
    w.await_states()
    assert w.database.execute("select count(*) from assent_stamps_assent_outbox") == "0"


def check_signatures(w: World) -> None:
    key = "5e" * 32
    saga = json.dumps({"signingKey": key, "steps": [{"actionUrl": f"{w.receiver.url}/signed", "payload": 2}]})
    w.run(w.insert("/signed", 1, options=json.dumps({"signingKey": key})))
    w.expect("/signed", 1)
    w.run(f"insert into assent_outbox (url, payload) values ('saga:', '{saga}');")
    w.expect("/signed", 1, 2)
    assert all("Assent-Sender-Signature" in headers for path, headers, _ in w.receiver.calls if path == "/signed")


def check_search_path(w: World) -> None:
    """The triggers run with their owner's rights, so a sender's own functions and operators must not replace theirs."""
    if not w.is_postgresql:
        return
    body = "language plpgsql as $$ begin raise 'replaced'; end $$;"
    w.database.execute("create schema own;" + "".join(f"create function own.{name} {body}" for name in [
        "nextval(regclass) returns bigint", "pg_sequence_last_value(regclass) returns bigint", "pg_trigger_depth() returns int",
        "current_setting(text, bool) returns text", *(f"compare({t}, {t}) returns bool" for t in ("bigint", "int", "text"))
    ]) + "".join(f"create operator own.{sign} (function = own.compare, leftarg = {t}, rightarg = {t});"
                 for sign in ("<>", ">", "=") for t in ("bigint", "int", "text")))
    w.run("set search_path = own, pg_catalog, public;", w.insert("/path", 1, "k"),
          "begin;", w.insert("/path", 2, "k"), w.insert("/path", 3, "k"), "commit;")
    w.expect("/path", 1, 2, 3)


def check_parking(w: World) -> None:
    w.cluster.call("POST", "/transaction/begin", {"xid": "taken"})
    topic = w.draw_xid()
    refused = {topic: "topic not found", "headers": "headers", "options": "no field 'bogus'", "empty": "no recipient",
               "taken": "EXISTS", "large": "too large", "steps": "'steps'", "orphan": "parent"}
    w.run("begin;", w.insert("/parked", 1, "a"), w.insert("topic://new", 2, "a", xid=topic), w.insert("/parked", 3, "a"),
          w.insert("/other", 0, "b", xid="headers", headers="{"), w.insert("/other", 1, "b"),
          w.insert("/other", 2, "c", xid="options", options='{"bogus": 1}'), w.insert("", 0, xid="empty"),
          w.insert("/other", 0, "d", xid="taken"), w.insert("/held", 1, "d"), w.insert("/other", 0, xid="orphan", parent="none"),
          w.insert("/other", 0, xid="steps", options='{"steps": []}'),
          "insert into assent_outbox (xid, url, payload) values ('large', 'topic://new', repeat('7', 2000000));",
          w.insert("/free", 1, "e"), "commit;")
    w.expect("/free", 1)
    w.run(w.insert("/parked", 4, "a"))
    w.await_states(parked=8, held=4)
    rows = w.list_rows()
    assert all(cause in rows[xid]["lastError"] for xid, cause in refused.items()) and rows[topic]["held"] == 2, rows
    assert w.read_status(topic) == "SUSPENDED" and w.receiver.list_bodies("/parked") == ["1"]
    assert len(w.cluster.call("GET", "/resource/shop/outbox/rows?limit=3&after=" +
                              w.cluster.call("GET", "/resource/shop/outbox/rows?limit=6")["next"])["rows"]) == 2
    until(lambda: w.cluster.nodes[0].read_metric('outbox_rows{state="parked"}') == 8, "the metric shows them")
    assert w.cluster.nodes[0].read_metric("outbox_oldest_seconds") > 0
    assert "topic not found" in w.cluster.ctl("outbox", "rows", "shop", check=True).stdout
    assert "assent_outbox" in w.cluster.ctl("outbox", "list", check=True).stdout

    w.refuse_unread("message/cancel", "options", "is parked")

    w.cluster.call("POST", "/topics/new", {"url": f"{w.receiver.url}/parked"})
    w.cluster.ctl("outbox", "retry", "shop", check=True)
    w.expect("/parked", 1, 2, 3, 4)
    w.await_states(parked=7, held=2)
    w.cluster.ctl("outbox", "correct", "shop", "headers", 'headers={"a": "b"}', 'payload="it\'s \\\\"', check=True)
    w.expect("/other", '"it\'s \\\\"', 1)
    assert w.cluster.ctl("outbox", "skip", "shop", "taken").returncode == 1  # without a reason
    for xid in "options", "empty", "taken", "large", "steps", "orphan":
        w.cluster.ctl("outbox", "skip", "shop", xid, "--by", "ann", "--reason", "wrong", check=True)
    assert "no parked row" in w.cluster.ctl("outbox", "skip", "shop", "taken", "--reason", "again").stderr
    w.expect("/held", 1)
    w.await_states()
    acts = json.dumps(w.cluster.call("GET", "/audit?limit=100"))
    assert acts.count('"outbox_skip"') == 6 and acts.count('"outbox_correct"') == 2 and '"shop taken"' in acts, acts


def check_parents(w: World) -> None:
    for xid in "commits", "fails":
        w.cluster.call("POST", "/transaction/begin", {"xid": xid})
    w.cluster.call("POST", "/transaction/saga", {"xid": "waits", "steps": [
        {"actionUrl": f"{w.receiver.url}/later", "acknowledgeMs": 3600000}]})
    w.run(w.insert("/child", "dropped", "k", parent="fails"), w.insert("/child", "kept", "k", parent="commits"),
          w.insert("/child", "behind", "k"), w.insert("/command", 1, parent="waits", parent_branch="01"))
    w.expect("/command", 1)  # its step waits for an acknowledgement
    w.await_states(waiting=1, held=2)
    w.cluster.call("POST", "/transaction/rollback", {"xid": "fails"})
    w.await_states(waiting=1, held=1)
    assert not w.receiver.list_bodies("/child")
    w.cluster.call("POST", "/transaction/commit", {"xid": "commits"})
    w.expect("/child", "kept", "behind")
    w.cluster.call("POST", "/transaction/waits/back", {"by": "ann", "reason": "a test"})
    until(lambda: w.read_status("waits") == "ROLLED_BACK", "the saga has turned back")
    w.run(w.insert("/late-command", 2, parent="waits", parent_branch="01"))  # as a row that is read late
    w.expect("/late-command", 2)


def check_compensations(w: World) -> None:
    """Only the key "state" has a message between the step's row and its compensation's."""
    def insert(body: str, key: str, parent: str, branch: str) -> str:
        return w.insert(f"/undo-{key}", body, key, parent=parent, parent_branch=branch)

    for xid in "first", "second":
        w.cluster.call("POST", "/transaction/begin", {"xid": xid})
    w.cluster.call("POST", "/transaction/rollback", {"xid": "first"})
    for key in "event", "state":
        w.run(w.insert(f"/undo-{key}", "earlier", key), insert("step", key, "first", "1"), insert("step", key, "second", "1"))
    w.run(w.insert("/undo-state", "between", "state"))
    for key in "event", "state":
        w.run(insert("undo-1", key, "first", "!undo:1"), insert("undo-2", key, "second", "!undo:1"),
              w.insert(f"/undo-{key}", "later", key))
    w.await_states(waiting=2, held=7)
    w.cluster.kill_leader()
    w.cluster.start()
    w.cluster.call("POST", "/transaction/rollback", {"xid": "second"})
    w.expect("/undo-state", "earlier", "between", "undo-1", "undo-2", "later")
    w.expect("/undo-event", "earlier", "later")
    w.await_states()


def skip_parked_row(w: World, xid: str, cause: str) -> None:
    w.await_states(parked=1)
    assert cause in w.list_rows()[xid]["lastError"], w.list_rows()
    w.cluster.ctl("outbox", "skip", "shop", xid, "--by", "ann", "--reason", "wrong", check=True)
    w.await_states()


def check_reused_parent(w: World) -> None:
    """The row is so much older than the transaction that its parent was an earlier one with that xid."""
    w.cluster.call("POST", "/transaction/begin", {"xid": "reused"})
    w.cluster.call("POST", "/transaction/commit", {"xid": "reused"})
    w.run(w.insert("/reused", 1, xid="old", parent="reused", created_at="2020-01-01"))
    skip_parked_row(w, "old", "a later one has its xid")


def check_ordered_branches(w: World) -> None:
    """A database whose turn follows a repeated confirm does not hold the message on which that confirm may depend."""
    if not w.is_postgresql:  # it takes ten seconds
        return
    branches = [{"branch": "a", "confirmUrl": "http://127.0.0.1:1/", "cancelUrl": "http://127.0.0.1:1/"},
                {"branch": "b", "resource": "shop"}]
    w.cluster.call("POST", "/transaction/begin", {"xid": "ordered", "mode": "XA", "order": "forward", "branches": branches})
    w.cluster.call("POST", "/transaction/commit", {"xid": "ordered", "prepared": True})
    w.run(w.insert("/ordered", 1, parent_branch="ordered"), w.insert("/ordered", 2, "k", parent_branch="unknown"))
    until(lambda: len(w.receiver.list_bodies("/ordered")) == 2, "both arrive")
    w.cluster.call("POST", "/transaction/ordered/force", {"by": "ann", "reason": "a test", "override": True})
    w.await_states()


def check_small_packets(w: World) -> None:
    """to_base64() gives NULL for a result above this limit, which is not a tombstone."""
    if w.is_postgresql:
        return

    def set_limit(size: str) -> None:
        w.database.execute(f"set global max_allowed_packet = {size}")
        w.cluster.nodes[0].stop()  # a session keeps its limit
        w.cluster.nodes[0].start()
        w.create()

    usual = w.database.execute("select @@global.max_allowed_packet")
    set_limit("1048576")
    w.run("insert into assent_outbox (xid, url, ordering_key, payload_bytes) "
          f"values ('wide', '{w.receiver.url}/wide', 'k', repeat('x', 800000))")
    skip_parked_row(w, "wide", "max_allowed_packet")
    set_limit(usual)


def check_prepared_messages(w: World) -> None:
    assert "NO_ROUTE" in w.cluster.send("POST", "/api/v1/resource/shop/outbox", {})[1]


def check_quota(w: World) -> None:
    """Open sagas may wait for a row's message, so only messages keep it out."""
    w.cluster.call("POST", "/transaction/begin", {"xid": "occupant"})
    w.cluster.ctl("quota", "set", "openTransactions=1", check=True)
    w.receiver.down.add("/quota")
    w.run(w.insert("/quota", 1), w.insert("/quota", 2))
    w.await_error("quota")
    w.await_states(submitted=1, ready=1)
    w.receiver.down.clear()
    w.expect("/quota", 1, 2)
    w.cluster.ctl("quota", "remove", check=True)
    w.cluster.call("POST", "/transaction/rollback", {"xid": "occupant"})
    w.await_states()


def check_long_sweep(w: World) -> None:
    """More rows are to be deleted than one statement reads.  Their messages are forgotten."""
    w.cluster.nodes[0].stop()
    owner = w.database.execute("select owner from assent_outboxes where namespace = ''")
    w.database.execute("insert into assent_outbox (url, state, owner) values " +
                       ", ".join([f"('topic://none', 'submitted', '{owner}')"] * 1600))
    w.cluster.start()
    w.await_states()


def check_restart(w: World) -> None:
    """While the database is away, a library must not be sent to its fallback."""
    if w.is_postgresql:
        w.database.stop()
        status, text = w.cluster.nodes[0].request("POST", "/api/v1/resource/shop/outbox/create", {})
        assert status == 503, text
        w.database.start()


def check_removal(w: World) -> None:
    """Removing the resource, or pointing it at another database, must not strand rows."""
    def find_error() -> str:
        return str(w.cluster.call("GET", "/outboxes")["outboxes"][0]["lastError"])

    w.run(w.insert("topic://none", 1, xid="stranded"))
    w.await_states(parked=1)
    status, text = w.cluster.send("DELETE", "/api/v1/resource/shop")
    assert status == 409 and "assent_outbox still has rows" in text, text
    w.cluster.call("DELETE", "/resource/shop?force=true")
    until(lambda: "removed by force" in find_error(), "the table is reported")
    assert w.cluster.nodes[0].read_metric("outbox_failing_tables") == 1
    w.database.execute("create database elsewhere")
    w.cluster.call("PUT", "/resource/shop", w.database.resource | {"database": "elsewhere"})
    until(lambda: "former database" in w.cluster.ctl("outbox", "create", "shop").stderr, "no new table replaces it")
    until(lambda: "another database" in find_error(), "the table is still reported")
    w.cluster.call("DELETE", "/resource/shop?force=true")
    w.cluster.call("PUT", "/resource/shop", w.database.resource)
    until(lambda: w.cluster.ctl("outbox", "correct", "shop", "stranded", f"url={w.receiver.url}/stranded").returncode == 0,
          "the row is corrected")
    w.expect("/stranded", 1)
    w.await_states()
    w.create("second")
    w.cluster.call("DELETE", "/resource/shop")
    assert w.is_retired() and w.is_retired("assent_outbox_second")
    until(lambda: not w.cluster.call("GET", "/outboxes")["outboxes"], "the empty tables are given up")
    assert w.database.execute("select count(*) from assent_outboxes") == "0"
    w.cluster.call("PUT", "/resource/shop", w.database.resource)
    w.prefix = w.create()["xidPrefix"]


def check_moved_resource(w: World) -> None:
    """`claim` stops a relay whose rounds fail without a statement, on a connection that is already identified."""
    def count_failures() -> float:
        return float(w.cluster.nodes[0].read_metric("database_failures_total"))

    w.database.execute("create database moved")
    for resource in w.database.resource | {"database": "moved"}, w.database.resource:
        w.cluster.call("PUT", "/resource/shop", resource)
        until(lambda: "another database" in w.cluster.call("GET", "/outboxes")["outboxes"][0]["lastError"], "it is reported")
        failures = count_failures()
        until(lambda: count_failures() > failures, "another round fails")
        until(lambda: w.cluster.ctl("outbox", "claim", "shop").returncode == 0, "it is claimed")
    w.prefix = w.create()["xidPrefix"]
    w.run(w.insert("/moved", 1))
    w.expect("/moved", 1)
    w.await_states()


def check_restored_database(w: World) -> None:
    """The database is restored beside the running cluster, with rows that wait."""
    w.database.execute("create database restored")
    w.cluster.call("PUT", "/resource/shop", w.database.resource | {"database": "restored"})
    w.await_error("another database")
    assert w.cluster.call("GET", "/outboxes")["outboxes"][0]["counted"] is False
    assert w.cluster.ctl("outbox", "list", check=True).stdout.count("unknown") == 5
    if w.is_postgresql:
        with w.hold(w.insert("/dumped", 2, "k")):  # only the table of stamps has this order
            w.database.execute(w.insert("/dumped", 1, "k"))
        w.database.execute(w.database.dump("--section=pre-data", "--section=data"), "restored")  # which creates the identity
        w.await_error("lacks the triggers")
        w.database.execute(w.database.dump("--section=post-data"), "restored")
    else:
        w.database.execute(w.insert("/dumped", 1, "k") + w.insert("/dumped", 2, "k"))
        for table in "assent_outbox", "assent_outboxes", "assent_database":
            w.database.execute(f"create table {table} like bank.{table}; insert into {table} select * from bank.{table}",
                               "restored")
    w.expect("/dumped", 1, 2)
    until(lambda: w.cluster.call("GET", "/outboxes")["outboxes"][0]["counted"], "the rows are counted again")

    # Here a sender has reached the empty database first, so it has another identity.
    w.database.execute("update assent_database set identity = 'new';" + w.insert("/dumped", 3, "k"))
    w.cluster.call("PUT", "/resource/shop", w.database.resource)
    w.refuse_unread("rollback", "unknown", "cannot be read")
    claim(w)
    w.prefix = w.create()["xidPrefix"]
    w.expect("/dumped", 1, 2, 3)
    w.await_states()


def check_engine(w: World) -> None:
    """A table without transactions has the rows of senders that have rolled back."""
    if w.is_postgresql:
        return
    is_mariadb = "MariaDB" in w.database.execute("select version()")
    w.database.execute(f"alter table assent_outbox engine = {'Aria' if is_mariadb else 'MyISAM'}")
    w.run("begin;", w.insert("/engine", 1), "rollback;", w.insert("/engine", 2))
    w.await_error("convert it to InnoDB")
    w.await_states(ready=2)
    w.run("delete from assent_outbox where payload = '1'; alter table assent_outbox engine = InnoDB")
    w.expect("/engine", 2)
    w.await_states()


def check_dropped_table(w: World) -> None:
    """A generated migration fails before it drops rows, and a table that is dropped all the same stays reported."""
    migration = ["drop table assent_outbox"] if w.is_postgresql else [
        "drop table assent_outboxes", *(f"drop index {name} on assent_outbox" for name in ("held_key", "next_row", "stamp"))]
    try:
        w.database.execute(";".join(migration))
        raise AssertionError("the migration has succeeded")
    except OSError as error:
        assert ("assent_do_not_drop_assent_outbox" if w.is_postgresql else "auto column") in str(error), error
    if w.is_postgresql:
        w.database.execute("drop table assent_stamps_assent_outbox cascade")
    for number in range(2):
        if number:
            w.database.execute("drop table assent_outbox cascade")
            w.await_error("was dropped")
            until(lambda: "was dropped" in w.cluster.ctl("outbox", "create", "shop").stderr, "no sender creates it again")
        until(lambda: w.cluster.ctl("outbox", "claim", "shop").returncode == 0, "it is repaired")
        w.run(w.insert("/dropped", number, "k"))
        w.expect("/dropped", *range(number + 1))
        w.await_states()
    w.prefix = w.create()["xidPrefix"]


def check_retirement(w: World) -> None:
    """A table refuses rows if and only if no cluster drains it."""
    with w.hold(w.insert("/retired", "open", "k")):
        until(lambda: "open transaction of a sender" in w.cluster.ctl("outbox", "remove", "shop").stderr, "it names the cause")
    w.expect("/retired", "open")
    w.await_states()
    w.cluster.call("POST", "/transaction/begin", {"xid": "user", "mode": "XA", "timeoutMs": 0,
                                                  "branches": [{"branch": "b", "resource": "shop"}]})
    status, text = w.cluster.send("DELETE", "/api/v1/resource/shop")
    assert status == 409 and "uses it" in text, text
    until(lambda: not w.is_retired(), "the refused removal has no effect")
    w.cluster.call("POST", "/transaction/rollback", {"xid": "user"})
    until(lambda: w.read_status("user") == "ROLLED_BACK", "its user ends")
    until(lambda: w.cluster.ctl("outbox", "remove", "shop").returncode == 0, "it is removed")
    assert w.is_retired()
    w.create()
    w.run(w.insert("/retired", "again", "k"))
    w.expect("/retired", "open", "again")
    w.await_states()
    w.cluster.ctl("outbox", "remove", "shop", check=True)
    w.database.execute("drop table assent_outbox")
    w.prefix = w.create()["xidPrefix"]
    assert not w.is_retired()


def check_namespaces(w: World) -> None:
    tables = [w.create(namespace)["table"] for namespace in ("tenant", "Tenant's B")]
    assert tables[0].endswith("assent_outbox_tenant") and "assent_outbox__enant_s___" in tables[1], tables
    w.cluster.call("PUT", "/resource/alias", w.database.resource)
    assert w.cluster.call("POST", "/resource/alias/outbox/create", {})["resource"] == "shop"
    w.run(w.insert("/tenants", 1, table=tables[0], xid="same"), w.insert("/tenants", 2, table=tables[1], xid="same"))
    for namespace in "tenant", "Tenant's B":
        until(lambda: "COMMITTED" in w.cluster.send("GET", "/api/v1/transaction/same", None, namespace)[1], "it is delivered")
        until(lambda: w.cluster.ctl("--namespace", namespace, "outbox", "remove", "shop").returncode == 0, "it is removed")
    assert w.read_status("same") == "TXN_NOT_FOUND" and len(w.cluster.call("GET", "/outboxes")["outboxes"]) == 1


def check_repeated_rows(w: World) -> None:
    """The leader dies after it has submitted rows, and before it has marked them."""
    w.receiver.down.add("/again")
    w.run(*(w.insert("/again", i, "k", options='{"retryBaseMs": 50, "retryCapMs": 50}') for i in range(5)))
    w.await_states(submitted=5)
    assert w.cluster.ctl("outbox", "remove", "shop").returncode == 1
    w.cluster.kill_leader()
    w.database.execute("update assent_outbox set state = 'ready'")
    w.cluster.start()
    w.await_states(submitted=5)
    assert w.cluster.nodes[0].read_metric("outbox_submitted_total") == 0
    w.receiver.down.clear()
    w.expect("/again", *range(5))
    w.await_states()


def claim(w: World) -> None:
    until(lambda: w.cluster.ctl("outbox", "claim", "shop").returncode == 0, "it is claimed")


def check_locked_owner(w: World) -> None:
    """A library's first send during an outage reads the owner's row with a lock."""
    if w.is_postgresql:
        return
    with w.hold("do (select xid_prefix from assent_outboxes where namespace = '' lock in share mode);"):
        assert w.create()["location"] == w.database.execute("select location from assent_outboxes where namespace = ''")


def check_row_security(w: World) -> None:
    """A forced policy hides the rows from the table's owner."""
    if not w.is_postgresql:
        return
    w.database.execute("create role clerk login; grant all on all tables in schema public to clerk;"
                       "grant all on all sequences in schema public to clerk; grant create on schema public to clerk;"
                       "alter table assent_outbox owner to clerk;"
                       "alter table assent_outbox enable row level security, force row level security")
    w.cluster.call("PUT", "/resource/shop", w.database.resource | {"user": "clerk"})
    w.run(w.insert("/hidden", 1))
    w.await_error("row-level security")
    assert w.cluster.ctl("outbox", "remove", "shop").returncode == 1
    w.database.execute("alter table assent_outbox no force row level security")
    w.expect("/hidden", 1)
    w.database.execute("alter table assent_outbox disable row level security, owner to current_user")
    w.cluster.call("PUT", "/resource/shop", w.database.resource)
    w.await_states()


def check_renamed_schema(w: World) -> None:
    if not w.is_postgresql:
        return
    for old, new in ("public", "renamed"), ("renamed", "public"):
        w.database.execute(f"alter schema {old} rename to {new}; alter role current_user set search_path = {new}")
        w.cluster.call("PUT", "/resource/shop", w.database.resource | {"pool": 8 + len(new)})  # for new sessions
        claim(w)
        w.run(w.insert(f"/{new}", 1, "k"))
        w.expect(f"/{new}", 1)
    w.await_states()


def check_copied_rows(w: World) -> None:
    """A data-only restore keeps the order of its rows.  Logical replication copies them too, but not the sequence."""
    if not w.is_postgresql:
        return
    for path in "/data-only", "/replicated":
        w.cluster.nodes[0].stop()
        with w.hold(w.insert(path, 2, "k")):
            w.database.execute(w.insert(path, 1, "k"))
        dump = w.database.dump("--data-only", "-t", "assent_outbox", "-t", "assent_stamps_assent_outbox")
        w.database.execute(f"truncate assent_outbox, assent_stamps_assent_outbox; begin; {dump} commit")
        if path == "/replicated":
            w.database.execute("alter sequence assent_position_assent_outbox restart")
        w.database.execute(w.insert(path, 3, "k"))
        w.cluster.start()
        w.expect(path, 1, 2, 3)
        w.await_states()


def check_earlier_triggers(w: World) -> None:
    """Those of version 0.4 do not fire in the role replica, and are replaced.  Disabled ones wait for the operator."""
    if not w.is_postgresql:
        return
    enabled = "select string_agg(tgenabled::text, '') from pg_trigger where tgrelid = 'assent_outbox'::regclass"
    w.database.execute("alter table assent_outbox enable trigger assent_outbox_stamp")
    w.cluster.nodes[0].stop()
    w.cluster.start()
    until(lambda: w.database.execute(enabled) == "A", "the trigger always fires")
    w.run("alter table assent_outbox disable trigger all;", w.insert("/triggers", 1, "k"))
    w.await_error("lacks the triggers")
    claim(w)
    w.expect("/triggers", 1)
    w.await_states()


def check_encodings(w: World) -> None:
    """The byte 0x81 is not UTF-8, and has no character in WIN1252."""
    if not w.is_postgresql:
        return
    for encoding in "sql_ascii", "win1252":
        w.database.execute(f"create database {encoding} encoding {encoding} template template0")
        w.cluster.call("PUT", f"/resource/{encoding}", w.database.resource | {"database": encoding})
        until(lambda: w.cluster.ctl("outbox", "create", encoding).returncode == 0, "the table exists")
        path = f"/{encoding}"
        w.database.execute("begin;" + w.insert(path, 1, "a") + w.insert(path, "?", "a", xid="bad").replace("'?'", r"E'\x81'") +
                           w.insert(path, 3, "a") + w.insert(f"{path}/other", 1, "b") + "commit", encoding)
        w.expect(f"{path}/other", 1)
        until(lambda: "bad" in w.cluster.ctl("outbox", "rows", encoding).stdout, "the row is parked")
        w.expect(path, 1)
        w.cluster.ctl("outbox", "skip", encoding, "bad", "--reason", "wrong", check=True)
        w.expect(path, 1, 3)
        until(lambda: w.cluster.ctl("resource", "remove", encoding).returncode == 0, "the resource is removed")


def check_claim_after_removal(w: World) -> None:
    for _ in range(40):
        until(lambda: w.cluster.ctl("outbox", "remove", "shop").returncode == 0, "it is removed")
        status, text = w.cluster.send("POST", "/api/v1/resource/shop/outbox/claim", {})
        assert status == 200 or json.loads(text)["error"]["retryable"], text
        w.prefix = w.create()["xidPrefix"]


def check_old_snapshot(w: World) -> None:
    """It keeps the dead versions of the rows that the leader has held, so each poll could read all of them again."""
    if not w.is_postgresql:
        return

    def count_blocks() -> int:
        """A session reports its statistics when it ends."""
        until(lambda: w.database.execute("select count(*) from pg_stat_activity where state = 'idle'") == "0", "they end")
        blocks = w.database.execute("select heap_blks_hit + heap_blks_read + idx_blks_hit + idx_blks_read "
                                    "from pg_statio_user_tables where relname = 'assent_outbox'")
        return int(blocks)

    costs = []
    w.cluster.nodes[0].stop()
    for rows in 3000, 15000:
        w.database.execute("truncate assent_outbox, assent_stamps_assent_outbox")
        with w.database.hold("set transaction isolation level repeatable read"):
            w.database.execute(w.insert("topic://none", 0, "k") + "insert into assent_outbox (url, ordering_key) "
                               f"select 'void:', 'k' from generate_series(1, {rows})")
            before = count_blocks()
            w.cluster.start()
            until(lambda: w.cluster.call("GET", "/outboxes")["outboxes"][0].get("held") == rows, "all are held")
            w.cluster.nodes[0].stop()
            costs.append((count_blocks() - before) / rows)
    w.database.execute("truncate assent_outbox, assent_stamps_assent_outbox")
    w.cluster.start()
    assert max(costs) < 100, costs  # about 40


def find_newer_table(w: World) -> None:
    """The restored cluster lists it, and delivers nothing before the operator has opened it."""
    until(lambda: "the backup lacks this table" in json.dumps(w.cluster.call("GET", "/outboxes")), "the table is found")
    assert not w.receiver.list_bodies("/newer")
    w.cluster.open_restored()
    w.expect("/newer", 1)


def check_fast_clock(w: World) -> None:
    """A restore under a clock that is eight hours ahead does not keep the table from the next restore."""
    backup, clock = w.cluster.folder / "before-the-fast-clock", w.cluster.folder / "clock"
    clock.write_bytes(struct.pack("qq", 8 * 3600 * 1000, 0))
    fast = os.environ | {"LD_PRELOAD": os.path.abspath(f"{w.build}/tests/cluster/libclock_shift.so"),
                         "CLOCK_SHIFT_FILE": str(clock)}
    w.cluster.ctl("snapshot", "save", str(backup), check=True)
    w.cluster.nodes[0].stop()
    for path, env in ("/fast-clock", fast), ("/right-clock", None):
        with Cluster(w.build, backup=backup, env=env):
            w.database.execute(w.insert(path, 1))
            w.expect(path, 1)
            until(lambda: w.database.execute("select count(*) from assent_outbox") == "0", "the row is deleted")
    w.cluster.start()
    w.cluster.ctl("outbox", "claim", "shop", check=True)


def check_other_clusters(w: World) -> None:
    """A restored copy takes the table, and sends what the original had not delivered.  A stranger needs `claim`."""
    backup, sent = w.cluster.folder / "backup", w.draw_xid()
    eager = '{"retryBaseMs": 50, "retryCapMs": 50}'
    w.receiver.down |= {"/restored", "/overtaken"}
    w.run(w.insert("/restored", 0, "k", options=eager), w.insert("/overtaken", "old", "j", options=eager, xid="old"))
    w.await_states(submitted=2)
    direct = {"steps": [{"actionUrl": f"{w.receiver.url}/restored/direct"}], **json.loads(eager)}
    w.receiver.down.add("/restored/direct")
    w.cluster.call("POST", "/transaction/message", direct | {"xid": "keyed", "orderingKey": "d"})
    w.cluster.call("POST", "/transaction/message", direct | {"xid": "keyless"})
    w.cluster.ctl("snapshot", "save", str(backup), check=True)
    w.receiver.down.remove("/overtaken")
    w.create("newer")
    w.run(w.insert("/delivered", 1, xid=sent), w.insert("/overtaken", "new", "j"),
          *(w.insert("/restored", i, "k") for i in (1, 2)))
    w.expect("/overtaken", "old", "new")
    w.await_states(submitted=3)
    w.cluster.nodes[0].stop()
    w.database.execute(w.insert("/restored", 3, "k") + w.insert("/newer", 1, table="assent_outbox_newer"))
    original = w.cluster
    with Cluster(w.build, backup=backup, closed=True) as w.cluster:
        find_newer_table(w)
        w.await_states(submitted=4)
        w.receiver.down.clear()
        w.expect("/restored", 0, 1, 2, 3)
        assert w.read_status(sent) == "TXN_NOT_FOUND"  # and not ROLLED_BACK
        until(lambda: w.read_status("old") == "COMMITTED", "the backup's message ends")
        assert [body for path, _, body in w.receiver.calls if path == "/overtaken"] == [b"old", b"new"]
        w.cluster.call("POST", "/transaction/message", direct | {"xid": "later", "orderingKey": "d"})
        until(lambda: w.read_status("later") == w.read_status("keyless") == "COMMITTED", "the direct messages end")
        flagged = w.cluster.call("GET", "/transactions?outcome=UNVERIFIED")["transactions"]
        assert {"keyed", "keyless", "old"} <= {t["xid"] for t in flagged} and "later" not in json.dumps(flagged), flagged
        assert "its row is gone" in w.cluster.call("GET", "/transaction/old")["lastError"]
        w.await_states()
    w.cluster = original
    w.cluster.start()
    w.run(w.insert("/claimed", 1, "c"))
    until(lambda: "another cluster" in w.cluster.call("GET", "/outboxes")["outboxes"][0]["lastError"], "it has lost the table")
    until(lambda: w.cluster.nodes[0].read_metric("outbox_failing_tables") == 2, "it has lost both tables")
    with Cluster(w.build) as stranger:
        stranger.call("PUT", "/resource/shop", w.database.resource)
        assert "another cluster" in stranger.ctl("outbox", "create", "shop").stderr
        w.await_states(ready=1)
        stranger.ctl("outbox", "claim", "shop", check=True)
        w.expect("/claimed", 1)
    assert [headers["Assent-Incarnation"] for path, headers, _ in w.receiver.calls if path == "/claimed"] == [None]


CHECKS = [check_content, check_trace, check_signatures, check_sagas, check_unread_rows,
          check_open_senders, check_stamps, check_long_import, check_search_path, check_parking, check_parents,
          check_compensations,
          check_reused_parent, check_ordered_branches, check_small_packets, check_quota,
          check_prepared_messages, check_long_sweep, check_removal, check_moved_resource, check_restored_database,
          check_engine, check_dropped_table, check_retirement, check_namespaces, check_repeated_rows, check_restart,
          check_locked_owner, check_row_security, check_renamed_schema, check_copied_rows, check_earlier_triggers,
          check_encodings, check_claim_after_removal, check_old_snapshot, check_fast_clock, check_other_clusters]


def main(build: str, kind: str, *names: str) -> int:
    if kind == "mysql" and "ASSENT_MYSQLD" not in os.environ:
        print("SKIPPED: MySQL is not installed: ASSENT_MYSQLD names its mysqld")
        return 77
    server = Postgres() if kind == "postgresql" else MySql(mysqld=os.environ["ASSENT_MYSQLD"] if kind == "mysql" else None)
    with server, Cluster(build) as cluster:
        world = World(build, server, cluster)
        for check in CHECKS:
            if not names or check.__name__.removeprefix("check_") in names:
                check(world)
                print(check.__name__, flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
