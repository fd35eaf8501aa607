"""Messages from inside an open transaction, and the consumer's guard."""
import asyncio
import concurrent.futures
import contextlib
import json
import os
import secrets
import subprocess
import sys

import psycopg
import pytest
import servers
import sqlalchemy
import stacks
from conftest import register
from databases import POSTGRESQL
from django.db import connections, transaction
from processes import until
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession
from stacks import Account, Django, Session, Stack, enter, resolve

import assent
import assent.sqlalchemy
from assent._databases import local as _local

STACKS = [Stack(Session, "psycopg", "postgresql"), Stack(Session, "asyncpg", "postgresql"),
          Stack(Session, "pymysql", "mariadb"), Stack(Session, "aiomysql", "mariadb"),
          Stack(Django, stacks.DJANGO_POSTGRESQL, "postgresql"), Stack(Django, "mysqlclient", "mariadb")]
if os.environ.get("ASSENT_ALL_STACKS"):
    STACKS += [Stack(Session, "psycopg2", "postgresql"), Stack(Session, "psycopg_async", "postgresql"),
               Stack(Session, "mysqlclient", "mysql"), Stack(Session, "aiomysql", "mysql"), Stack(Django, "mysqlclient", "mysql")]


def refuse(status, code):
    return lambda forward: (status, json.dumps({"success": False, "error": {"code": code, "message": "no"}}).encode())


def remove_table(client, resource):
    def remove():
        with contextlib.suppress(assent.Error):
            return client.request("POST", f"resource/{resource}/outbox/remove")

    until(remove, "the table is empty")


@pytest.fixture(autouse=True)
def remove_tables(assent_client):
    """Or the node would poll the table of each test until the end."""
    yield
    for row in assent_client.request("GET", "outboxes")["outboxes"]:
        if row["namespace"] == assent_client._transport.namespace:
            remove_table(assent_client, row["resource"])


class Receiver(list):
    def __init__(self):
        super().__init__()
        self.requests = []

    def __call__(self, request):
        self.requests.append(request)
        with contextlib.suppress(ValueError):
            self.append(json.loads(request.body))
        return 200, b""


@pytest.fixture
def receiver():
    with servers.serve(receiver := Receiver()) as receiver.url:
        yield receiver


class Sender:
    def __init__(self, layer, client, receiver):
        self.layer, self.client, self.receiver, self.xids = layer, client, receiver, []
        self.is_django = isinstance(layer, Django)
        self.outbox = (assent.Outbox if isinstance(client, assent.Client) else assent.AsyncOutbox)(client, layer.server.name)

    def begin(self):
        return enter(transaction.atomic("bank") if self.is_django else self.layer.handle.begin())

    def nest(self):
        return enter(transaction.atomic("bank") if self.is_django else self.layer.handle.begin_nested())

    async def send(self, payload, **fields):
        fields = {"key": "k"} | fields
        self.xids.append(await resolve(self.outbox.send(self.layer.handle, self.receiver.url, payload, **fields)))

    async def list_outcomes(self):
        return [(await resolve(self.client.state(xid, wait=100))).status for xid in self.xids]


@pytest.fixture(params=STACKS, ids=str)
def run(request, assent_node, assent_client, receiver, postgresql, mariadb):
    """Calls a coroutine function with a sender."""
    stack, server = request.param, request.getfixturevalue(request.param.server)
    register(assent_client, server)

    def run(test, url=assent_node.url):
        async def connect(layer):
            kind = assent.AsyncClient if stacks.is_async(stack.driver) else assent.Client
            async with enter(kind(url, namespace=assent_client._transport.namespace, timeout=90)) as client:
                await test(Sender(layer, client, receiver))

        stack.run(server, connect)

    return run


def test_only_what_commits_is_delivered(run, receiver):
    async def test(sender):
        with pytest.raises(KeyError):
            async with sender.begin():
                await sender.send("rolled back")
                raise KeyError
        async with sender.begin():
            await sender.send("first")
            with pytest.raises(KeyError):
                async with sender.nest():
                    async with sender.nest():
                        await sender.send("released into a savepoint that rolls back")
                    raise KeyError
            async with sender.nest():
                await sender.send("second")
            await sender.send("third")
        with pytest.raises(KeyError):
            async with sender.begin():
                await sender.send("committed behind the framework's back")
                await sender.layer.execute("commit")
                raise KeyError
        async with sender.begin():
            await sender.send("rolled back behind its back")
            await sender.layer.execute("rollback")
        assert await sender.list_outcomes() == ["ROLLED_BACK", "COMMITTED", "ROLLED_BACK", *["COMMITTED"] * 3, "ROLLED_BACK"]

    run(test)
    assert receiver == ["first", "second", "third", "committed behind the framework's back"]


def test_the_order_is_that_of_the_commits(run, receiver, assent_client):
    """Another transaction writes a row between the sender's send and its commit.  A parked row holds both until the end."""
    async def test(sender):
        server, outbox = sender.layer.server, assent.Outbox(assent_client, sender.layer.server.name)
        with open_session(server) as other, other.begin():
            first = outbox.send(other, "topic://none", "first", key="k")
        async with sender.begin():
            await sender.send("sent first, committed last")
            with open_session(server) as other, other.begin():
                outbox.send(other, receiver.url, "committed first", key="k")
        assert assent_client.state(first, wait=100).status == "SUSPENDED"
        assent_client.request("POST", f"resource/{server.name}/outbox/correct", {"xid": first, "url": receiver.url})
        assert await sender.list_outcomes() == ["COMMITTED"]

    run(test)
    assert receiver == ["first", "committed first", "sent first, committed last"]


@pytest.mark.parametrize("name", ["mariadb", "mysql"])
def test_the_order_holds_in_a_table_that_is_newer_than_the_snapshot(request, assent_client, receiver, name):
    register(assent_client, server := request.getfixturevalue(name))
    outbox = assent.Outbox(assent_client, name)
    with open_session(server) as late, late.begin():
        late.execute(sqlalchemy.text("select count(*) from account"))
        with open_session(server) as other, other.begin():
            first = outbox.send(other, "topic://none", "first", key="k")  # it creates the table, and is parked
        for number in 2, 3:
            outbox.send(late, receiver.url, number, key="k")
        with open_session(server) as other, other.begin():
            outbox.send(other, receiver.url, 1, key="k")
    assert assent_client.state(first, wait=100).status == "SUSPENDED"
    assent_client.request("POST", f"resource/{name}/outbox/correct", {"xid": first, "url": receiver.url})
    until(lambda: len(receiver) == 4, "the messages arrive")
    assert receiver == ["first", 1, 2, 3]


def test_commits_need_no_cluster(run, receiver, assent_client, proxy):
    """Not even in a process that starts during the outage."""
    async def test(sender):
        for verb in "create", "notify":
            proxy.faults[f"resource/{sender.layer.server.name}/outbox/{verb}"] = refuse(503, "NO_LEADER")
        until(lambda: assent_client.request("POST", f"resource/{sender.layer.server.name}/outbox/create"), "the table exists",
              tolerate=assent.Error)
        for number in range(2):
            async with sender.begin():
                await sender.send(number)
        assert not [path for path, _ in proxy.seen if "outbox" not in path]
        assert await sender.list_outcomes() == ["COMMITTED"] * 2

    run(test, proxy.url)
    assert receiver == [0, 1]


def test_autocommit_is_refused(run, assent_client):
    async def test(sender):
        if not sender.is_django:
            await resolve(sender.layer.handle.connection(execution_options={"isolation_level": "AUTOCOMMIT"}))
        with pytest.raises(ValueError, match="open transaction"):
            await sender.send("never")

    run(test)
    assert assent_client.request("GET", "transactions")["transactions"] == []


@contextlib.contextmanager
def open_session(server, **options):
    engine = sqlalchemy.create_engine(server.url, creator=lambda: server.connect(**options))
    with orm.Session(engine) as session:
        yield session
    engine.dispose()


@pytest.mark.parametrize("charset", ["utf8mb3", "latin1"])
def test_a_message_does_not_depend_on_the_character_set_of_its_connection(assent_client, resources, receiver, charset):
    key, server = f"{secrets.token_hex(8)}\U0001f600", resources[1]
    with open_session(server) as session, session.begin():
        session.connection().connection.driver_connection.set_character_set(charset)
        session.execute(sqlalchemy.text("set sql_mode = ''"))
        xid = assent.Outbox(assent_client, server.name).send(session, receiver.url, "\u5f20 \U0001f600", key=key)
    until(lambda: receiver == ["\u5f20 \U0001f600"], "it is delivered")
    assert assent_client.request("GET", f"transaction/{xid}")["orderingKey"] == key


def test_the_first_send_of_a_process_may_be_in_a_listener(assent_node, assent_client, resources, receiver):
    program = '''if True:
        import sys, assent, sqlalchemy.orm
        node, namespace, database, url = sys.argv[1:]
        outbox = assent.Outbox(assent.Client(node, namespace=namespace, timeout=90), "postgresql")
        Session = sqlalchemy.orm.sessionmaker(sqlalchemy.create_engine(database))
        sqlalchemy.event.listen(Session, "before_commit", lambda session: outbox.send(session, url, 1))
        Session().commit()'''
    arguments = assent_node.url, assent_client._transport.namespace, resources[0].url, receiver.url
    subprocess.run([sys.executable, "-c", program, *arguments], check=True)
    until(lambda: receiver, "it is delivered")


@pytest.mark.parametrize("commits", [True, False])
def test_a_commit_of_unknown_outcome_is_looked_up(assent_client, resources, receiver, commits):
    server = resources[0]
    with open_session(server) as session:
        xid = assent.Outbox(assent_client, server.name).send(session, receiver.url, 1)
        connection = session.connection().connection.driver_connection
        if commits:
            connection.commit()
        server.kill_session(connection)
        session.add(Account(id=xid, balance=0))
        with pytest.raises(sqlalchemy.exc.OperationalError):
            session.commit()
    assert assent_client.state(xid, wait=100).status == ("COMMITTED" if commits else "ROLLED_BACK")


def test_another_database_is_refused(assent_client, resources, receiver):
    postgresql, mariadb = resources
    outbox, copy = assent.Outbox(assent_client, "postgresql"), f"copy{secrets.token_hex(4)}"
    with open_session(mariadb) as session, pytest.raises(assent.Error, match="another database"):
        outbox.send(session, receiver.url)
    with open_session(postgresql) as session, pytest.raises(assent.Error, match="another database"):
        assent.Outbox(assent_client, mariadb.name).send(session, receiver.url)
    postgresql.run(f"create database {copy}")
    with open_session(postgresql, dbname=copy) as session:
        with pytest.raises(assent.Error, match="another database"):
            outbox.send(session, receiver.url)
        session.rollback()
        session.execute(sqlalchemy.text("create table assent_database as select 1 as id, cast(:name as text) as identity"),
                        {"name": postgresql.run("select identity from assent_database")[0][0]})
        with pytest.raises(assent.Error, match="another database"):
            outbox.send(session, receiver.url)
    with open_session(postgresql) as session:
        with pytest.raises(assent.Error, match="NOT_FOUND"):
            assent.Outbox(assent_client, "unknown").send(session, receiver.url)
        for fields in ({"url": "orders"}, {"headers": {"Host": "a"}}, {"headers": {"a": 1}}, {"headers": {"a": "\n"}},
                       {"key": ""}, {"bogus": 1}, {"delay_ms": "soon"}, {"payload": b"7" * (2**20 + 1)}):
            with pytest.raises(assent.Error, match="INVALID|TOO_LARGE"):
                outbox.send(session, **{"url": receiver.url} | fields)
        with pytest.raises(TypeError, match="cannot be a key"):
            outbox.send(session, receiver.url, key=object())
        with pytest.raises(TypeError, match="pass a session"):
            outbox.send(session.connection(), receiver.url)
        with pytest.raises(TypeError, match="needs Outbox"):
            asyncio.run(assent.AsyncOutbox(assent.AsyncClient("127.0.0.1:1"), "postgresql").send(session, receiver.url))
    with pytest.raises(TypeError, match="needs AsyncOutbox"):
        outbox.send(AsyncSession(), receiver.url)
    assert assent_client.request("GET", "transactions")["transactions"] == []


def test_a_copy_of_the_database_is_refused(assent_client, resources, receiver):
    """It has the same identity and tables, and the outbox has already used the original."""
    server, outbox, copy = resources[0], assent.Outbox(assent_client, "postgresql"), f"copy{secrets.token_hex(4)}"
    with open_session(server) as session, session.begin():
        outbox.send(session, receiver.url, 1)
    server.run(f"create database {copy}")
    schema = subprocess.run([f"{POSTGRESQL}/pg_dump", "-t", "assent_outbox*", "-t", "assent_database", "--section=pre-data",
                             "--section=data", "--no-acl", server.url.replace("+psycopg", "")], check=True, capture_output=True)
    subprocess.run([f"{POSTGRESQL}/psql", f"{server.url.replace('+psycopg', '').rpartition('/')[0]}/{copy}"], check=True,
                   input=schema.stdout, capture_output=True)
    with open_session(server, dbname=copy) as session:
        assert session.scalar(sqlalchemy.text("select count(*) from assent_outboxes")) > 0
        with pytest.raises(assent.Error, match="another database"):
            outbox.send(session, receiver.url, 2)


def test_a_table_of_the_same_name_in_the_search_path_is_not_used(assent_client, resources, receiver):
    with open_session(resources[0]) as session, session.begin():
        session.execute(sqlalchemy.text("create temporary table assent_outboxes (namespace text)"))
        xid = assent.Outbox(assent_client, "postgresql").send(session, receiver.url, 1)
    assert assent_client.state(xid, wait=100).status == "COMMITTED"


def test_a_message_follows_a_global_transaction(assent_client, bank, receiver):
    server, xids = bank.servers[0], []
    outbox = assent.Outbox(assent_client, server.name)
    for commits in False, True:
        with contextlib.suppress(KeyError), open_session(server) as session, assent_client.transaction() as tx:
            tx.join(server.name, session)
            tx.join(bank.servers[1].name, bank.connections[1])
            xids.append(outbox.send(session, receiver.url, commits, key="k"))
            if not commits:
                raise KeyError
    assert [assent_client.state(xid, wait=100).status for xid in xids] == ["ROLLED_BACK", "COMMITTED"]


def test_a_message_follows_an_at_transaction(assent_client, bank, receiver):
    def is_waiting():
        return assent_client.request("GET", f"resource/{server.name}/outbox/rows")["rows"]

    for server in bank.servers:
        outbox, xids = assent.Outbox(assent_client, server.name), []
        assent_client.request("POST", f"resource/{server.name}/outbox/create")
        with contextlib.suppress(KeyError), assent_client.transaction(mode="TCC") as outer:
            with open_session(server) as session, assent_client.transaction(mode="AT", parent=outer.xid) as tx:
                tx.join(server.name, session)
                session.execute(sqlalchemy.text(bank.sql(1)))
                xids.append(outbox.send(session, receiver.url, "undone", key="k"))
            until(is_waiting, "the message waits")
            raise KeyError
        with open_session(server) as session, assent_client.transaction(mode="AT") as tx:
            tx.join(server.name, session)
            session.execute(sqlalchemy.text(bank.sql(1)))
            xids.append(outbox.send(session, receiver.url, server.name, key="k"))
        assert [assent_client.state(xid, wait=100).status for xid in xids] == ["ROLLED_BACK", "COMMITTED"]
        assert not assent_client.state(outer.xid, wait=100).outcome
    assert receiver == ["postgresql", "mariadb"]
    bank.check(101, 101)


def test_a_message_follows_the_saga_of_a_guarded_call(assent_client, resources, receiver):
    def respond(request):
        if request.target == "/refuse":
            return 409, b""
        with open_session(resources[0]) as session, guard.enter(session, request) as call:
            if call.first:
                outbox.send(session, receiver.url, f"{call.op} of {call.xid}", key="k")
                outbox.send(session, receiver.url, "independent", independent=True)
        return 200, b""

    guard, outbox = assent.Guard(key=None), assent.Outbox(assent_client, "postgresql")
    with servers.serve(respond) as url:
        for xid, last in ("a", f"{url}/refuse"), ("b", ""):
            assent_client.saga([assent.Step(url, url), assent.Step(last, "")], xid=xid, wait=100)
    until(lambda: len(receiver) == 5, "all arrive")
    assert [payload for payload in receiver if payload != "independent"] == ["compensate of a", "action of b"]


def test_messages_arrive_as_they_were_sent(assent_client, resources, receiver):
    for server in resources:
        receiver.requests.clear()
        outbox = assent.Outbox(assent_client, server.name)
        with open_session(server) as session, session.begin():
            xids = [outbox.send(session, receiver.url, payload, key=b"\xff\0", **fields) for payload, fields in [
                (b"\0\x08\xff", {}), ('{"a": "\\\\ é"}', {"content_type": "application/json"}), ("{}", {}), (None, {}),
                (b"", {"content_type": "text/plain"}), ({"a": "assent-sealed:1:1:x"}, {})]]
        assert assent_client.state(xids[-1], wait=100).status == "COMMITTED"
        assert [(request.body, request.headers["Content-Type"]) for request in receiver.requests] == [
            (b"\0\x08\xff", "application/octet-stream"), ('{"a": "\\\\ é"}'.encode(), "application/json"),
            (b'"{}"', "application/json"), (b"", "application/octet-stream"), (b"", "text/plain"),
            (b'{"a":"assent-sealed:1:1:x"}', "application/json")]
        assert {request.headers["Assent-Key"] for request in receiver.requests} == {"%FF%00"}
        assert receiver.requests[3].headers["Assent-Tombstone"] == "true"


def test_a_table_is_created_although_its_view_loses_a_race(assent_client, postgresql):
    """The view of another session, which commits between two checks, first appears as a type with that name."""
    register(assent_client, postgresql)
    table = assent_client.request("POST", "resource/postgresql/outbox/create")["table"]
    remove_table(assent_client, "postgresql")
    postgresql.run(f"create type assent_do_not_drop_{table.rpartition('.')[2]} as enum ()")
    assert assent_client.request("POST", "resource/postgresql/outbox/create")["table"] == table


@pytest.mark.parametrize("method, path", [("POST", "/outbox/remove"), ("DELETE", "")])
def test_a_claim_that_is_under_way_does_not_reopen_a_removed_table(assent_client, postgresql, method, path):
    resource = f"resource/r{secrets.token_hex(4)}"
    assent_client.request("PUT", resource, postgresql.resource)
    table = assent_client.request("POST", f"{resource}/outbox/create")["table"]
    view = f"assent_do_not_drop_{table.rpartition('.')[2]}"
    with concurrent.futures.ThreadPoolExecutor() as pool, contextlib.closing(postgresql.connect()) as rival:
        rival.execute(f"drop view {view}")
        rival.commit()
        rival.execute(f"create type {view} as enum ()")
        claim = pool.submit(assent_client.request, "POST", f"{resource}/outbox/create")
        until(lambda: postgresql.run("select 1 from pg_locks where not granted"), "the claim waits for the view's name")
        removal = pool.submit(assent_client.request, method, resource + path)
        concurrent.futures.wait([removal], timeout=0.5)  # it may overtake the claim
        rival.rollback()
        concurrent.futures.wait([claim])
        removal.result()
    assert table not in [row["table"] for row in assent_client.request("GET", "outboxes")["outboxes"]]
    assert postgresql.run("select 1 from assent_outboxes where table_name = %s", [table]) == []
    with pytest.raises(psycopg.Error):
        postgresql.run(f"insert into {table} (url) values ('http://receiver')")
    if path:
        assent_client.request("DELETE", resource)


def test_an_account_without_the_privilege_learns_the_grant(assent_client, resources, receiver):
    user = f"u{secrets.token_hex(4)}"
    for server in resources:
        table = assent_client.request("POST", f"resource/{server.name}/outbox/create")["table"]
        account = user if server.name == "postgresql" else f"{user}@'127.0.0.1'"
        server.execute(f"create user {account}; grant select on account to {account}")
        engine = sqlalchemy.create_engine(server.url.replace("assent@", f"{user}@").replace("root@", f"{user}@"))
        outbox = assent.Outbox(assent_client, server.name)
        with orm.Session(engine) as session, pytest.raises(assent.Error, match=f"FORBIDDEN.*grant its account .*on {table}"):
            outbox.send(session, receiver.url, 1, key="k")
        server.execute(f"grant insert on {table} to {account}" if server.name == "postgresql" else
                       f"grant select, insert, update on {table} to {account}; grant select on assent_outboxes to {account}")
        with orm.Session(engine) as session, session.begin():
            xid = outbox.send(session, receiver.url, 1, key="k")
        assert assent_client.state(xid, wait=100).status == "COMMITTED"
        engine.dispose()


def test_a_send_without_a_table_fails_with_the_remedy(resources, receiver, proxy):
    proxy.faults["resource/postgresql/outbox/create"] = refuse(409, "CONFLICT")
    with assent.Client(proxy.url, timeout=90) as client, open_session(resources[0]) as session:
        outbox = assent.Outbox(client, "postgresql")
        with pytest.raises(assent.Error, match="CONFLICT.*assentctl outbox create postgresql"):
            outbox.send(session, receiver.url)
        for fields in {"xid": "own"}, {"steps": [{"actionUrl": receiver.url}]}:
            with pytest.raises(assent.Error, match="there is no field"):
                outbox.send(session, receiver.url, **fields)
    assert [path for path, _ in proxy.seen] == ["resource/postgresql/outbox/create"]


@pytest.mark.parametrize("name", ["postgresql", "mariadb", *(["mysql"] if os.environ.get("ASSENT_ALL_STACKS") else [])])
def test_a_transaction_that_is_older_than_all_tables_can_send(request, assent_client, receiver, name):
    """On MariaDB a send also leaves the last generated id alone."""
    server, database, xids = request.getfixturevalue(name), f"new{secrets.token_hex(4)}", []
    server.run(f"create database {database}")
    assent_client.request("PUT", f"resource/{database}", server.resource | {"database": database})
    engine = sqlalchemy.create_engine(sqlalchemy.make_url(server.url).set(database=database), isolation_level="REPEATABLE READ")
    outbox = assent.Outbox(assent_client, database)
    with engine.begin() as connection:
        connection.execute(sqlalchemy.text("create table account (id int)"))
    for first in 0, 2:
        with orm.Session(engine) as session, session.begin():
            generated = "7" if name == "postgresql" else "last_insert_id(7)"
            session.execute(sqlalchemy.text(f"select {generated}, count(*) from account"))
            xids += [outbox.send(session, receiver.url, first + number, key="k") for number in range(2)]
            assert name == "postgresql" or session.scalar(sqlalchemy.text("select last_insert_id()")) == 7
    engine.dispose()
    assert [assent_client.state(xid, wait=100).status for xid in xids] == ["COMMITTED"] * 4
    assert receiver == [0, 1, 2, 3]
    for method, path in ("POST", f"resource/{database}/outbox/remove"), ("DELETE", f"resource/{database}"):
        until(lambda: assent_client.request(method, path) or True, "it is removed", tolerate=assent.Error)


@pytest.mark.parametrize("status, code", [(503, "NAMESPACE_CLOSED"), (410, "NAMESPACE_MOVED")])
def test_senders_insert_rows_while_their_table_changes_its_cluster(assent_client, resources, receiver, proxy, status, code,
                                                                   monkeypatch):
    """The proxy stands for the former cluster.  One sender has used the table before, and one starts during the move."""
    monkeypatch.setattr("assent._outbox.outbox.ASK_SECONDS", 0.2)
    with assent.Client(proxy.url, namespace=assent_client._transport.namespace, timeout=90) as client:
        for server in resources:
            def send(outbox, number):
                with open_session(server) as session, session.begin():
                    return outbox.send(session, receiver.url, number, key="k")

            receiver.clear()
            send(running := assent.Outbox(client, server.name), 0)
            for verb in "create", "notify":
                proxy.faults[f"resource/{server.name}/outbox/{verb}"] = refuse(status, code)
            prefix = assent_client.request("POST", f"resource/{server.name}/outbox/claim")["xidPrefix"]
            xids = [send(running, 1), send(assent.Outbox(client, server.name), 2)]
            assert xids[0].startswith(prefix) == (server.name == "postgresql")  # on MariaDB only a notification reveals it
            assert xids[1].startswith(prefix) and assent_client.state(xids[1], wait=100).status == "COMMITTED"
            assert receiver == [0, 1, 2]


@pytest.mark.parametrize("is_cluster_down", [False, True])
def test_a_send_leaves_later_updates_alone_under_snapshot_isolation(assent_client, resources, receiver, proxy, is_cluster_down,
                                                                    monkeypatch):
    monkeypatch.setattr("assent._outbox.outbox.ASK_SECONDS", 0.2 if is_cluster_down else 90)
    server, table = resources[1], f"sold{secrets.token_hex(4)}"
    server.run(f"create table {table} select 0 as count")
    assent_client.request("POST", f"resource/{server.name}/outbox/create")
    if is_cluster_down:
        proxy.faults[f"resource/{server.name}/outbox/create"] = refuse(503, "NO_LEADER")
    with assent.Client(proxy.url, namespace=assent_client._transport.namespace, timeout=90) as client:
        outbox = assent.Outbox(client, server.name)
        for number in range(2):
            with open_session(server) as session, session.begin():
                session.execute(sqlalchemy.text("set innodb_snapshot_isolation = on"))
                outbox.send(session, receiver.url, number, key="k")
                server.run(f"update {table} set count = count + 1")
                session.execute(sqlalchemy.text(f"update {table} set count = count + 1"))
        until(lambda: receiver == [0, 1], "both messages arrive")
    assert server.run(f"select count from {table}")[0][0] == 4
    server.run(f"drop table {table}")


def test_a_sender_that_has_missed_the_owners_row_does_not_block_its_creation(assent_client, resources, receiver, monkeypatch):
    """A slow cluster makes the first send look for that row, which locks the gap for it."""
    server, outbox = resources[1], assent.Outbox(assent_client, resources[1].name)
    assent_client.request("POST", f"resource/{server.name}/outbox/create")
    remove_table(assent_client, server.name)
    post, refusals = outbox._post, [assent.Error("UNREACHABLE", "timed out")]

    async def post_after_a_timeout(*arguments):
        if refusals:
            raise refusals.pop()
        return await post(*arguments)

    monkeypatch.setattr(outbox, "_post", post_after_a_timeout)
    with open_session(server) as session, session.begin():
        outbox.send(session, receiver.url, 1)
    until(lambda: receiver == [1], "the message arrives")


def test_a_sender_on_mariadb_learns_of_a_new_owner(assent_client, resources, receiver):
    server = resources[1]
    outbox = assent.Outbox(assent_client, server.name)

    def send():
        with open_session(server) as session, session.begin():
            return outbox.send(session, receiver.url, 1, key="k")

    send()
    prefix = assent_client.request("POST", f"resource/{server.name}/outbox/claim")["xidPrefix"]
    xid = until(lambda: (xid := send()).startswith(prefix) and xid, "an xid has the new prefix")
    assert assent_client.state(xid, wait=100).status == "COMMITTED"


def test_alembic_generates_no_drop_of_our_tables(assent_client, resources):
    program = '''if True:
        import sys, alembic.autogenerate, alembic.migration, sqlalchemy, assent
        for url in sys.argv[1:]:
            with sqlalchemy.create_engine(url).connect() as connection:
                context = alembic.migration.MigrationContext.configure(connection, opts={"include_name": lambda name, kind, _:
                    kind != "table" or name in ("assent_forms", "assent_branch", "assent_database", "assent_outboxes", *own)})
                for op in alembic.autogenerate.produce_migrations(context, sqlalchemy.MetaData()).upgrade_ops.ops:
                    print(op.table_name)'''
    for server in resources:
        table = assent_client.request("POST", f"resource/{server.name}/outbox/create")["table"].rpartition(".")[2]
        server.run("create table assent_forms (id int primary key, xid text, branch text, state int)")
        with contextlib.closing(server.connect()) as connection:
            assent.Guard(key=None, table="handled_calls").create_table(connection)
    program = f"own = {table, f'assent_stamps_{table}', 'handled_calls'}\n{program}"
    dropped = subprocess.run([sys.executable, "-c", program, *(server.url for server in resources)], check=True,
                             stdout=subprocess.PIPE, text=True).stdout
    for server in resources:
        server.run("drop table assent_forms, handled_calls")
    assert dropped.split() == ["assent_forms"] * 2


def test_django_leaves_no_hooks_behind(assent_client, resources, receiver):
    async def test(layer):
        outbox = assent.Outbox(assent_client, "postgresql")
        with transaction.atomic("bank"):
            lost = outbox.send("bank", receiver.url, "lost", key="k")
            connections["bank"].close()
        with transaction.atomic("bank"):
            sent = outbox.send("bank", receiver.url, "sent", key="k")
        assert [assent_client.state(xid, wait=100).status for xid in (lost, sent)] == ["ROLLED_BACK", "COMMITTED"]
        assert not {"commit", "rollback"} & set(vars(connections["bank"]))

    STACKS[4].run(resources[0], test)


@pytest.mark.parametrize("name", ["postgresql", "mariadb", "sqlite"])
def test_a_consumer_handles_each_id_once(request, name):
    guard, message_id = assent.Guard(key=None), secrets.token_hex(16)

    def consume(headers, consumer="billing", fails=False):
        with guard.consume(connection, headers, consumer=consumer) as first:
            if fails:
                raise KeyError
            return first

    with contextlib.closing(request.getfixturevalue(name).connect()) as connection:
        with pytest.raises(KeyError):
            consume({"id": message_id}, fails=True)
        assert consume([("trace", None), ("id", message_id.encode())])
        assert not consume({"id": message_id}) and not consume({"id": memoryview(message_id.encode())})
        assert consume({"id": message_id}, "shipping")
        assert consume({"id": message_id, "Assent-Message-Id": message_id + "-2"})
        assert not consume({"id": "another", "Assent-Message-Id": message_id + "-2"})
        with pytest.raises(TypeError, match="constant str"):
            consume({"id": message_id}, 7)
        for headers in None, {"id": ""}, {"id": "x" * 129}, [("id", None)], {"id": 7}:
            with pytest.raises(ValueError, match="`id`"):
                consume(headers)


@pytest.mark.parametrize("commits", [True, False])
def test_a_session_of_a_global_transaction_sends_through_the_outboxs_database(assent_client, bank, receiver, commits):
    engines = [(one.name, sqlalchemy.create_engine(one.url, poolclass=sqlalchemy.NullPool)) for one in bank.servers]
    binds = {Account: engines[0], sqlalchemy.Table("other", sqlalchemy.MetaData()): engines[1]}
    outboxes = [assent.Outbox(assent_client, name) for name, _ in engines]
    with contextlib.suppress(KeyError), assent.sqlalchemy.begin(assent_client.transaction(wait=90), binds) as session:
        session.get(Account, bank.account, with_for_update=True).balance += 1
        for number, outbox in enumerate(outboxes):
            with session.begin_nested():
                outbox.send(session, receiver.url, number, key=str(number))
        if not commits:
            raise KeyError
    for number, outbox in enumerate(outboxes):
        with orm.Session(engines[number][1]) as session, session.begin():
            outbox.send(session, receiver.url, 9, key=str(number))
    until(lambda: receiver.count(9) == 2, "the later messages of both keys have arrived")
    assert sorted(receiver) == [0, 1] * commits + [9, 9]
    bank.check(100 + commits, 100)


@pytest.mark.parametrize("position", [0, 1])
def test_two_engines_of_one_resource_keep_the_order_of_a_key(assent_client, bank, receiver, monkeypatch, position):
    def send(session, number):
        session.get(Account, bank.account).balance += 1
        outbox.send(session, receiver.url, number, key=bank.account)

    async def commit(local, original=_local.Local.commit):
        await original(local)
        if server.balance(bank.account) == 101:  # the row is free
            with assent.outside(), orm.Session(engines[0]) as session, session.begin():
                send(session, 2)
            if local.xa_branch and server.list_prepared():  # the other branch is slow
                with contextlib.suppress(TimeoutError):
                    until(lambda: receiver, "the second message has overtaken the first", 3)

    outbox = assent.Outbox(assent_client, (server := bank.servers[0]).name)
    engines = [sqlalchemy.create_engine(server.url, poolclass=sqlalchemy.NullPool) for _ in range(2)]
    keys = [Account, sqlalchemy.Table("other", sqlalchemy.MetaData())][::-1 if position else 1]
    monkeypatch.setattr(_local.Local, "commit", commit)
    binds = {key: (server.name, engine) for key, engine in zip(keys, engines, strict=True)}
    with assent.sqlalchemy.begin(assent_client.transaction(wait=90), binds) as session:
        send(session, 1)
    until(lambda: len(receiver) == 2, "both messages have arrived")
    assert receiver == [1, 2]


def test_a_session_without_a_default_database_is_refused(assent_client, bank, receiver):
    engine = sqlalchemy.create_engine(bank.servers[0].url, poolclass=sqlalchemy.NullPool)
    with orm.Session(binds={Account: engine}) as session, pytest.raises(ValueError, match="bind="):
        assent.Outbox(assent_client, "postgresql").send(session, receiver.url, 1)


def test_a_saga_runs_if_and_only_if_its_sender_commits(run, receiver):
    async def test(sender):
        async def start(payload, **fields):
            steps = [assent.Step(receiver.url, payload=payload), assent.Step(receiver.url, payload=-payload)]
            sender.xids.append(await resolve(sender.outbox.start_saga(sender.layer.handle, steps, **fields)))

        with pytest.raises(ZeroDivisionError):
            async with sender.begin():
                await start(1)
                raise ZeroDivisionError
        async with sender.begin():
            await start(2, business_key="ü")
        assert await sender.list_outcomes() == ["ROLLED_BACK", "COMMITTED"]
        async with sender.begin():
            await start(3, xid="order-3")
        until(lambda: len(receiver) == 4, "the second saga runs")
        assert sender.xids[-1] == receiver.requests[-1].headers["Assent-Xid"] == "order-3"

    run(test)
    assert receiver == [2, -2, 3, -3]
