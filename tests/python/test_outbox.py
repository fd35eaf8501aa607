"""Messages from inside an open transaction, and the consumer's guard."""
import asyncio
import contextlib
import hashlib
import json
import os
import secrets
import subprocess
import sys

import pytest
import servers
import sqlalchemy
import stacks
from conftest import register
from django.db import connections, transaction
from processes import until
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession
from stacks import Account, Django, Session, Stack, enter, resolve

import assent

STACKS = [Stack(Session, "psycopg", "postgresql"), Stack(Session, "asyncpg", "postgresql"),
          Stack(Session, "pymysql", "mariadb"), Stack(Session, "aiomysql", "mariadb"),
          Stack(Django, stacks.DJANGO_POSTGRESQL, "postgresql"), Stack(Django, "mysqlclient", "mariadb")]
NEVER_MS = 3_600_000  # as a timeout: the message ends only because the library has submitted it


class Receiver(list):
    def __call__(self, request):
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
        fields = {"key": "k", "timeout_ms": NEVER_MS} | fields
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


def test_a_transaction_may_stay_open_past_the_timeout(run, receiver, assent_client):
    async def test(sender):
        async with sender.begin():
            await sender.send("slow", retry_base_ms=50)
            assent_client.request("POST", "transaction/message", {"xid": sender.xids[0]})  # as the timeout would
            until(lambda: assent_client.request("GET", f"transaction/{sender.xids[0]}")["queries"] > 0, "it is queried")
            blocked = assent_client.request("GET", "ordering-keys", {"blocked": True})["keys"]
            assert [(row["status"], "still open" in row["lastError"]) for row in blocked] == [("ACTIVE", True)]
        assert await sender.list_outcomes() == ["COMMITTED"]

    run(test)
    assert receiver == ["slow"]


def test_the_order_is_that_of_the_commits(run, receiver, assent_client):
    """Another transaction overtakes the sender between its send and its commit."""
    async def test(sender):
        server = sender.layer.server
        async with sender.begin():
            await sender.send("sent first, committed last")
            with open_session(server) as other, other.begin():
                assent.Outbox(assent_client, server.name).send(other, receiver.url, "committed first", key="k")
        assert await sender.list_outcomes() == ["COMMITTED"]

    run(test)
    assert receiver == ["committed first", "sent first, committed last"]


def test_a_failed_requeue_rolls_back(run, receiver, proxy):
    refusal = json.dumps({"success": False, "error": {"code": "FORBIDDEN", "message": "no"}}).encode()
    proxy.faults["transaction/message/requeue"] = lambda forward: (403, refusal)

    async def test(sender):
        with pytest.raises(assent.Error, match="FORBIDDEN"):
            async with sender.begin():
                await sender.layer.execute(f"insert into account values ('{receiver.url}', 0)")
                await sender.send("lost")
        async with sender.begin():
            await sender.send("next", key=None)
        assert await sender.list_outcomes() == ["ROLLED_BACK", "COMMITTED"]
        assert not sender.layer.server.run("select 1 from account where id = %s", [receiver.url])

    run(test, proxy.url)
    assert receiver == ["next"]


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


def test_pending_changes_lock_their_rows_before_the_requeue(resources, receiver, proxy):
    server, account, free = resources[0], secrets.token_hex(8), []
    server.run("insert into account values (%s, 0)", [account])

    def look(forward):
        free.append(server.run("select id from account where id = %s for update skip locked", [account]))
        return forward()

    proxy.faults["transaction/message/requeue"] = look
    with assent.Client(proxy.url, timeout=90) as client, open_session(server) as session, session.begin():
        assent.Outbox(client, server.name).send(session, receiver.url, 1, key=account)
        session.get(Account, account).balance += 1
    assert free == [[]]
    until(lambda: receiver, "it is delivered")


@pytest.mark.parametrize("commits", [True, False])
def test_a_commit_of_unknown_outcome_is_looked_up(assent_client, resources, receiver, commits):
    server = resources[0]
    with open_session(server) as session:
        xid = assent.Outbox(assent_client, server.name).send(session, receiver.url, 1, timeout_ms=NEVER_MS)
        connection = session.connection().connection.driver_connection
        if commits:
            connection.commit()
        server.kill_session(connection)
        session.add(Account(id=xid, balance=0))
        with pytest.raises(sqlalchemy.exc.OperationalError):
            session.commit()
    assert assent_client.state(xid, wait=100).status == ("COMMITTED" if commits else "ROLLED_BACK")


def test_a_sender_that_is_too_slow_cannot_commit(resources, receiver, proxy):
    def wait_for_the_query(forward):
        status, body = forward()
        assert client.state(json.loads(body)["data"]["xid"], wait=100).status == "ROLLED_BACK"
        return status, body

    proxy.faults["transaction/message/prepare"] = wait_for_the_query
    for server in resources:
        with assent.Client(proxy.url, timeout=300) as client, open_session(server) as session:
            with pytest.raises(sqlalchemy.exc.DatabaseError, match="assent_branch"):
                assent.Outbox(client, server.name).send(session, receiver.url, 1, timeout_ms=1)


def test_another_database_is_refused(assent_client, resources, receiver):
    postgresql, mariadb = resources
    outbox, copy = assent.Outbox(assent_client, "postgresql"), f"copy{secrets.token_hex(4)}"
    with open_session(mariadb) as session, pytest.raises(assent.Error, match="cannot verify"):
        outbox.send(session, receiver.url)
    postgresql.run(f"create database {copy}")
    with open_session(postgresql, dbname=copy) as session:
        with pytest.raises(assent.Error, match="cannot verify"):
            outbox.send(session, receiver.url)
        session.rollback()
        session.execute(sqlalchemy.text("create table assent_database as select 1 as id, cast(:name as text) as identity"),
                        {"name": postgresql.run("select identity from assent_database")[0][0]})
        with pytest.raises(assent.Error, match="another database"):
            outbox.send(session, receiver.url)
    with open_session(postgresql) as session:
        with pytest.raises(assent.Error, match="NOT_FOUND"):
            assent.Outbox(assent_client, "unknown").send(session, receiver.url)
        with pytest.raises(assent.Error, match="topic not found"):
            outbox.send(session, "topic://unknown")
        with pytest.raises(TypeError, match="pass a session"):
            outbox.send(session.connection(), receiver.url)
        with pytest.raises(TypeError, match="needs Outbox"):
            asyncio.run(assent.AsyncOutbox(assent.AsyncClient("127.0.0.1:1"), "postgresql").send(session, receiver.url))
    with pytest.raises(TypeError, match="needs AsyncOutbox"):
        outbox.send(AsyncSession(), receiver.url)
    assert assent_client.request("GET", "transactions")["transactions"] == []


def test_a_table_of_the_same_name_in_the_search_path_is_not_used(assent_client, resources, receiver):
    with open_session(resources[0]) as session, session.begin():
        session.execute(sqlalchemy.text("create temporary table assent_branch (like public.assent_branch)"))
        xid = assent.Outbox(assent_client, "postgresql").send(session, receiver.url, 1)
    assert assent_client.state(xid, wait=100).status == "COMMITTED"


def test_a_message_follows_a_global_transaction(assent_client, bank, receiver):
    server, xids = bank.servers[0], []
    outbox = assent.Outbox(assent_client, server.name)
    for commits in False, True:
        with contextlib.suppress(KeyError), open_session(server) as session, assent_client.transaction() as tx:
            tx.join(server.name, session)
            tx.join(bank.servers[1].name, bank.connections[1])
            xids.append(outbox.send(session, receiver.url, commits, key="k", timeout_ms=NEVER_MS))
            if not commits:
                raise KeyError
    assert [assent_client.state(xid, wait=100).status for xid in xids] == ["ROLLED_BACK", "COMMITTED"]


def test_django_leaves_no_hooks_behind(assent_client, resources, receiver):
    async def test(layer):
        outbox = assent.Outbox(assent_client, "postgresql")
        with transaction.atomic("bank"):
            lost = outbox.send("bank", receiver.url, "lost", key="k", timeout_ms=NEVER_MS)
            connections["bank"].close()
        with transaction.atomic("bank"):
            sent = outbox.send("bank", receiver.url, "sent", key="k", timeout_ms=NEVER_MS)
        assert [assent_client.state(xid, wait=100).status for xid in (lost, sent)] == ["ROLLED_BACK", "COMMITTED"]
        assert not {"commit", "rollback"} & set(vars(connections["bank"]))

    STACKS[4].run(resources[0], test)


def test_senders_and_the_leader_are_killed(cluster, postgresql, mariadb, receiver):
    """All senders use one key, so the dead ones must not hold it up.  They have only the role `client` in one namespace."""
    token = secrets.token_hex(16)
    environment = os.environ | {"ASSENT_ENDPOINTS": ",".join(cluster.urls), "ASSENT_CA_FILE": str(cluster.ca),
                                "ASSENT_TOKEN": token, "ASSENT_NAMESPACE": "outbox"}

    def start(*runs):
        runs = [{"resource": server.name, "url": server.url, "account": f"{key}-{server.name}-{last}", "last": last}
                for server, last in runs]
        plan = {"target": receiver.url, "key": key, "timeout_ms": NEVER_MS, "runs": runs}
        return subprocess.run([sys.executable, "outbox_sender.py", json.dumps(plan)], env=environment, check=True,
                              stdout=subprocess.PIPE, timeout=600).stdout

    with cluster.connect(namespace="outbox") as client:
        key = secrets.token_hex(4)
        register(client, postgresql, mariadb)
        client.request("PUT", "identities/sender", {"grants": [{"namespace": "outbox", "role": "client"}],
                                                    "tokenHash": hashlib.sha256(token.encode()).hexdigest()})
        for node in cluster.urls:
            with cluster.connect(nodes=node) as admin:
                admin.request("GET", "identities/sender")  # a linearizable read: the node now knows the token
        steps = json.loads(start((postgresql, 0)))
        assert steps == ["outbox", "select", "prepare", "insert", "requeue", "commit", "message"]
        start(*((server, last) for server in (postgresql, mariadb) for last in range(1, len(steps) + 1)))
        cluster.kill_leader()
        try:
            # This makes the queries due, as their timeout would.
            client.request("POST", "transactions/retry", {"status": "ACTIVE", "reason": "test"})
            until(lambda: not client.request("GET", "ordering-keys")["keys"], "the key is drained")
        finally:
            cluster.start()
    expected = [f"{key}-postgresql-0", *(f"{key}-{name}-{last}" for name in ("postgresql", "mariadb") for last in (6, 7))]
    stored = [row[0] for server in (postgresql, mariadb)
              for row in server.run("select id from account where id like %s order by id", [f"{key}-%"])]
    assert list(dict.fromkeys(receiver)) == stored == expected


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
        assert not consume({"id": message_id})
        assert consume({"id": message_id}, "shipping")
        assert consume({"id": message_id, "Assent-Message-Id": message_id + "-2"})
        assert not consume({"id": "another", "Assent-Message-Id": message_id + "-2"})
        for headers in None, {"id": ""}, {"id": "x" * 129}, [("id", None)]:
            with pytest.raises(ValueError, match="`id`"):
                consume(headers)
