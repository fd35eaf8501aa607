"""A savepoint or a session that discards a part of a transaction, on every framework, driver and database.

The other service is a stub that votes, so each row shows only what the caller does.
"""
import asyncio
import contextlib
import secrets

import httpx
import pytest
import sqlalchemy
import stacks
from django.db import connections, transaction
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession
from stacks import Account, Stack, enter, expect_report, resolve
from test_propagation import create_http
from test_stacks import admin, mysql_resource  # noqa: F401

import assent
import assent.sqlalchemy
from assent._blocking import run

STACKS = [stack for stack in stacks.list_stacks() if stack.server != "sqlite"]
SESSIONS = [Stack(stacks.Session, "psycopg", "postgresql"), Stack(stacks.Session, "aiomysql", "mariadb")]
LOST = "has rolled back, but"


def vote(request):
    headers = {"Assent-Vote": request.headers["Assent-Transaction"][4:39] + "=commit"}
    return httpx.Response(200, headers=headers | ({"Assent-Ran-Step": "true"} if request.url.path == "/step" else {}))


class Caller:
    def __init__(self, stack, server, url):
        self.is_async, self.server, self.account = stacks.is_async(stack.driver), server, secrets.token_hex(8)
        self.client = (assent.AsyncClient if self.is_async else assent.Client)(url, timeout=90)
        kind = httpx.AsyncClient if self.is_async else httpx.Client
        self.http = create_http("http://other", kind=kind, transport=httpx.MockTransport(vote))
        self.update = f"update account set balance = balance + 1 where id = '{self.account}'"
        server.run("insert into account values (%s, 0)", [self.account])

    @contextlib.asynccontextmanager
    async def expect(self, report, message, caplog, growth):
        before = self.server.balance(self.account)
        with expect_report(report, message, caplog):
            yield
        assert self.server.balance(self.account) - before == (0 if report == "refused" else growth)


@pytest.fixture
def run_test(request, assent_node, resources, stack):
    if stack.server == "mysql":
        request.getfixturevalue("mysql_resource")
    caller = Caller(stack, request.getfixturevalue(stack.server), assent_node.url)

    def run_with_layer(test):
        async def main(layer):
            async with enter(caller.client):
                await test(layer, caller)

        stack.run(caller.server, main)

    return run_with_layer


@pytest.mark.parametrize("stack", STACKS, ids=str)
def test_a_savepoint_in_sql(run_test, stack, caplog):
    rows = [("XA", False, "savepoint a; POST /step; rollback to savepoint a; POST /step; release savepoint a", "refused"),
            ("XA", True, "savepoint a; POST /step; release savepoint a; savepoint b; rollback to savepoint b", ""),
            ("XA", True, "savepoint a; POST /; fail; rollback to savepoint a", "refused"),
            ("XA", True, "POST /; savepoint a; GET /; rollback to savepoint a", ""),
            ("AT", False, "savepoint a; POST /; rollback to savepoint a", "logged"),
            ("AT", True, "savepoint a; POST /step; release savepoint a", "")]

    async def test(layer, caller):
        for mode, is_strict, script, report in rows:
            async with caller.expect(report, LOST, caplog, 1), enter(caller.client.transaction(mode, strict=is_strict)) as tx:
                await resolve(tx.join(stack.server, layer.handle))
                await layer.execute(caller.update)
                for line in script.split("; "):
                    if line[0].isupper():
                        await resolve(caller.http.request(*line.split()))
                    elif line == "fail":
                        with pytest.raises(Exception, match="missing"):
                            await layer.execute("select missing")
                    else:
                        await layer.execute(line)

    run_test(test)


@pytest.mark.parametrize("stack", [Stack(stacks.Driver, driver, "postgresql")
                                   for driver in ("psycopg", "psycopg_async", "asyncpg")], ids=str)
def test_a_drivers_savepoint(run_test, stack, caplog):
    async def test(layer, caller):
        for report in "refused", "":
            async with caller.expect(report, LOST, caplog, 1), enter(caller.client.transaction()) as tx:
                await resolve(tx.join(stack.server, layer.handle))
                with contextlib.suppress(KeyError):
                    async with enter(layer.handle.transaction()):
                        await resolve(caller.http.post("/step"))
                        if report:
                            raise KeyError
                        if caller.is_async:  # a marker must not collide with another task's statement
                            await asyncio.gather(caller.http.post("/step"), layer.execute("select 1"), caller.http.post("/"))
                        await layer.execute(caller.update)

    run_test(test)


@pytest.mark.parametrize("stack", [Stack(stacks.Django, stacks.DJANGO_POSTGRESQL, "postgresql")], ids=str)
def test_a_savepoint_in_one_of_two_databases(run_test, mariadb, caplog):
    async def test(layer, caller):
        other = stacks.Connection("pymysql", mariadb)
        await other.open()
        mariadb.run("insert into account values (%s, 0)", [caller.account])
        savepoints = {"django": lambda: transaction.atomic("bank"), "sqlalchemy": other.handle.begin_nested}
        for names, is_strict, report, growth in [
                (["django"], True, "refused", 0), (["sqlalchemy"], True, "refused", 0), (["sqlalchemy"], False, "logged", 1),
                (["django", "sqlalchemy"], True, "", 0)]:
            async with caller.expect(report, "a savepoint covers one database", caplog, growth):
                with caller.client.transaction(strict=is_strict) as tx:
                    tx.join("postgresql", "bank")
                    tx.join("mariadb", other.handle)
                    with contextlib.suppress(KeyError), contextlib.ExitStack() as stack:
                        for name in names:
                            stack.enter_context(savepoints[name]())
                        connections["bank"].cursor().execute(caller.update)
                        run(other.execute(caller.update))
                        raise KeyError
        await other.close()
        assert mariadb.balance(caller.account) == 0

    run_test(test)


@pytest.mark.parametrize("stack", SESSIONS, ids=str)
def test_a_session_that_discards_its_work(run_test, stack, caplog):
    closed = "a session was closed"
    rows = [("change flush close", True, "refused", closed), ("change close", True, "refused", closed),
            ("change flush close", False, "logged", closed), ("change flush rollback close", True, "", closed),
            ("change flush raise", True, "", closed), ("read step close", True, "", LOST), ("read step rollback", True, "", LOST),
            ("change flush step rollback", False, "refused", LOST), ("change step rollback", False, "refused", LOST),
            ("change flush step raise", False, "refused", LOST), ("read step fail rollback", False, "refused", LOST)]

    async def act(session, caller, action):
        if action in ("read", "change"):
            (await resolve(session.get(Account, caller.account))).balance += action == "change"
        elif action == "step":
            await resolve(caller.http.post("/step"))
        elif action == "fail":
            with pytest.raises(sqlalchemy.exc.DBAPIError):
                await resolve(session.execute(sqlalchemy.select(Account).where(sqlalchemy.text("missing"))))
        elif action == "raise":
            with contextlib.suppress(KeyError):
                async with enter(session):
                    raise KeyError
        else:
            await resolve(getattr(session, action)())

    async def test(layer, caller):
        begin = assent.sqlalchemy.begin_async if caller.is_async else assent.sqlalchemy.begin
        for script, is_strict, report, message in rows:
            block = begin(caller.client.transaction(strict=is_strict), {Account: (stack.server, layer.engine)})
            async with caller.expect(report, message, caplog, 0), enter(block) as session:
                for action in script.split():
                    await act(session, caller, action)

    run_test(test)


@pytest.mark.parametrize("stack", SESSIONS, ids=str)
def test_a_session_that_is_never_committed(run_test, stack, caplog):
    async def test(layer, caller):
        for is_strict, report in (True, "refused"), (False, "logged"):
            for way in "query", "change", "delete":
                row = way == "query" or await resolve(layer.handle.get(Account, caller.account))
                async with caller.expect(report, "has uncommitted changes", caplog, 0):
                    async with enter(caller.client.transaction(strict=is_strict)):
                        await resolve(layer.add(caller.account, 1) if way == "query" else
                                      layer.handle.delete(row) if way == "delete" else setattr(row, "balance", -1))
                await layer.end("rollback")
            async with caller.expect(report, "a session that has not joined", caplog, 1):
                with contextlib.suppress(KeyError):
                    async with enter(caller.client.transaction(strict=is_strict)):
                        await layer.add(caller.account, 1)
                        raise KeyError
                await layer.end("commit")
            await layer.end("rollback")
            for write in lambda: layer.execute(caller.update), lambda: layer.handle.add(Account(id="added", balance=0)):
                await resolve(write())
                async with caller.expect(report, "begins inside a transaction", caplog, 0):
                    async with enter(caller.client.transaction(strict=is_strict)):
                        pass
                await layer.end("rollback")
        async with enter(layer.engine.connect()) as connection, enter(caller.client.transaction(strict=True)) as tx:
            await resolve(tx.join(stack.server, connection))
            (AsyncSession if caller.is_async else orm.Session)(connection).add(Account(id=caller.account + "+", balance=5))
        assert caller.server.balance(caller.account + "+") == 5

    run_test(test)
