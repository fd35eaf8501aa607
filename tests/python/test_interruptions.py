"""An exception at every point where a block waits for a database or the cluster, on every stack.

With asyncio the task is cancelled at its n-th suspension.  Otherwise the n-th statement of the library is followed by the
exception of a signal handler.  The connection must then be closed or clean, and the rows must match the outcome.
"""
import asyncio
import contextlib
import secrets
import time
import types

import pytest
import servers
import stacks
from processes import until
from stacks import enter, resolve
from test_guard import make_request

import assent
from assent._databases import database as _database, deadlines as _deadlines, drivers as _drivers
from assent._databases import mysql as _mysql, postgresql as _postgresql, sqlite as _sqlite

POINTS_MAX = 300


class Alarm(Exception):
    """As Celery's SoftTimeLimitExceeded, it is no BaseException."""


class Interrupter:
    def __init__(self, point, is_async):
        self.left, self.is_async = point, is_async

    def is_due(self):
        self.left -= 1
        return self.left == -1

    @types.coroutine
    def cancel_at_suspension(self, coroutine):
        step, value = coroutine.send, None
        while True:
            try:
                waited = step(value)
            except StopIteration:
                return
            if waited is not None and self.is_due():  # a bare yield waits for no server
                asyncio.current_task().cancel()
            try:
                step, value = coroutine.send, (yield waited)
            except BaseException as error:
                step, value = coroutine.throw, error

    async def run(self, coroutine, monkeypatch):
        """Returns whether the point was reached."""
        def follow_with_alarm(original):
            async def patched(*arguments):
                result = await original(*arguments)
                if self.is_due():
                    raise Alarm
                return result
            return patched

        async def run_cancellably():
            await self.cancel_at_suspension(coroutine)

        with monkeypatch.context() as patch, contextlib.suppress(Alarm, asyncio.CancelledError):
            if self.is_async:
                await asyncio.create_task(run_cancellably())
            else:
                for kind in _postgresql.Psycopg, _postgresql.Psycopg2, _mysql.MySql, _sqlite.Sqlite:
                    for name in {"_fetch", "_start", "_end"} & set(vars(kind)):
                        patch.setattr(kind, name, follow_with_alarm(vars(kind)[name]))
                await coroutine
        return self.left < 0


async def reopen_if_closed(layer):
    """As a pool does.  A framework replaces its connection by itself."""
    if type(layer) is stacks.Driver and _drivers.wrap_connection(layer.handle).is_closed():
        await layer.close()
        await layer.open()
    elif isinstance(layer, stacks.Connection):
        await layer.end("rollback")


async def commit_without_assent(layer, account):
    sql = f"insert into account values ('{account}', 0)"
    if layer.driver == "asyncpg" and type(layer) is stacks.Driver:
        async with layer.handle.transaction():
            await layer.execute(sql)
    else:
        await layer.execute(sql)
        await layer.end("commit")
    assert layer.server.run(f"select 1 from account where id = '{account}'"), "a later commit is lost"


ROWS = [(stack, mode) for stack in stacks.list_stacks() for mode in ("guard", "XA", "AT")
        if stack.server != "mysql" and (mode == "guard" or stack.server != "sqlite")
        and (mode != "AT" or stack.layer is stacks.Driver)]


@pytest.mark.parametrize("stack, mode", ROWS, ids=str)
def test_an_interruption_leaves_no_transaction_behind(request, assent_node, assent_client, resources, stack, mode, monkeypatch):
    server, is_async = request.getfixturevalue(stack.server), stacks.is_async(stack.driver)
    guard, accounts = (assent.AsyncGuard if is_async else assent.Guard)(key=None), []

    async def credit(layer, client, account):
        if mode == "guard":
            async with enter(guard.enter(layer.handle, make_request("action", account, "5"))) as call:
                if call.first:
                    await layer.add(account, 25)
        else:
            async with enter(client.transaction(mode, xid=account, wait=0)) as tx:
                await resolve(tx.join(stack.server, layer.handle))
                await layer.add(account, 25)

    def roll_back(xid):
        with contextlib.suppress(assent.Error):  # as its timeout would
            assent_client.request("POST", "transaction/rollback", {"xid": xid})

    async def test(layer):
        options = {"namespace": assent_client._transport.namespace, "timeout": 90}
        async with enter((assent.AsyncClient if is_async else assent.Client)(assent_node.url, **options)) as client:
            for point in range(POINTS_MAX):
                accounts.append(account := secrets.token_hex(8))
                await commit_without_assent(layer, account)
                try:
                    if not await Interrupter(point, is_async).run(credit(layer, client, account), monkeypatch):
                        return
                except Exception as error:  # the library may report the loss of the connection instead
                    assert not isinstance(error, AssertionError | AttributeError | TypeError | ValueError)
                await reopen_if_closed(layer)
                if mode == "guard":  # the coordinator repeats the call
                    await credit(layer, client, account)
                else:
                    roll_back(account)
        raise AssertionError("the block has no last point")

    def read_expected_balance(account):
        if mode == "guard":
            return 25
        if account != accounts[-1]:  # its begin may have arrived after the first rollback
            roll_back(account)
        try:
            state = assent_client.state(account, wait=120)
        except assent.Error as error:
            assert error.code == "TXN_NOT_FOUND"
            return 0
        assert not state.outcome
        return {"COMMITTED": 25, "ROLLED_BACK": 0}[state.status]

    stack.run(server, test)
    expected = {account: read_expected_balance(account) for account in accounts}
    stored = dict(server.run("select id, balance from account"))
    assert len(accounts) > (2 if (mode, stack.server) == ("guard", "postgresql") else 3)  # there, one statement enters the guard
    assert {account: stored[account] for account in accounts} == expected
    assert mode == "guard" or set(expected.values()) == {0, 25}
    until(lambda: mode == "guard" or not server.list_prepared(), "no branch is prepared")


@pytest.mark.parametrize("stack", [stacks.Stack(stacks.Driver, driver, server) for driver, server in (
    ("psycopg", "postgresql"), ("psycopg_async", "postgresql"), ("psycopg2", "postgresql"), ("asyncpg", "postgresql"),
    ("pymysql", "mariadb"), ("aiomysql", "mariadb"), ("mysqlclient", "mysql"))], ids=str)
def test_a_late_wait_for_a_lock_ends_at_the_deadline(request, assent_node, resources, stack, monkeypatch):
    """The server's own limit is ten minutes.  The library's clock passes the deadline before the wait begins."""
    server, account, monotonic = request.getfixturevalue(stack.server), secrets.token_hex(8), time.monotonic
    server.run("insert into account values (%s, 0)", [account])

    async def test(layer):
        kind = assent.AsyncClient if stacks.is_async(stack.driver) else assent.Client
        async with stacks.enter(kind(assent_node.url, timeout=90)) as client:
            await stacks.resolve(client.request("PUT", f"resource/{server.name}", server.resource))
            if server.name != "postgresql":
                await layer.execute("set innodb_lock_wait_timeout = 3600")
            with pytest.raises(Exception, match="user request|Lock wait timeout"):
                async with stacks.enter(client.transaction(timeout_ms=600_000)) as tx:
                    await stacks.resolve(tx.join(server.name, layer.handle))
                    for module in _database, _deadlines:
                        monkeypatch.setattr(module, "clock", types.SimpleNamespace(monotonic=lambda: monotonic() + 600))
                    with _deadlines.alarms._changed:
                        _deadlines.alarms._changed.notify()
                    await layer.add(account, 1)
            if server.name != "postgresql":
                assert await layer.execute("select @@innodb_lock_wait_timeout") == 3600

    with contextlib.closing(server.connect()) as holder:
        servers.execute(holder, "update account set balance = 1 where id = %s", [account])
        stack.run(server, test)
    monkeypatch.undo()
    with _deadlines.alarms._changed:
        _deadlines.alarms._changed.notify()


@pytest.mark.parametrize("block", ["transaction", "guard"])
@pytest.mark.parametrize("stack", [stack for stack in stacks.list_stacks() if stacks.is_async(stack.driver)
                                   and stack.server != "mysql"], ids=str)
def test_a_task_that_outlives_a_failed_block_cannot_write(request, assent_node, resources, stack, block):
    server, account = request.getfixturevalue(stack.server), secrets.token_hex(8)
    server.run("insert into account values (%s, 0)", [account])

    async def test(layer):
        async def write():
            await ended.wait()
            await layer.add(account, 1)
            if stack.layer is not stacks.Driver:
                await layer.end("commit")

        if stack.layer is stacks.Driver and stack.driver != "asyncpg":
            await getattr(layer.handle, "autocommit" if stack.driver == "aiomysql" else "set_autocommit")(True)
        async with assent.AsyncClient(assent_node.url, timeout=90) as client:
            guarded, ended = assent.AsyncGuard(key=None).enter(layer.handle, make_request("action", account)), asyncio.Event()
            with pytest.raises(KeyError):
                async with guarded if block == "guard" else client.transaction() as tx:
                    if block == "transaction":
                        await tx.join(server.name, layer.handle)
                    task = asyncio.create_task(write())
                    raise KeyError
        ended.set()
        with pytest.raises(assent.Error, match="this task began has failed"):
            await task
        if stack.layer is not stacks.Driver:
            await layer.end("rollback")
        assert await layer.execute(f"select balance from account where id = '{account}'") == 0

    stack.run(server, test)


@pytest.mark.parametrize("name", ["mariadb", "mysql"])
def test_a_table_without_transactions_flags_the_rollback(request, assent_node, resources, name):
    server = request.getfixturevalue(name)
    server.run("create table kept (n int) engine = MyISAM")
    with assent.Client(assent_node.url, timeout=90) as client, contextlib.closing(server.connect()) as connection:
        client.request("PUT", f"resource/{name}", server.resource)
        for sql, outcome in ("insert into kept values (1)", "HEURISTIC"), ("select * from kept", ""):
            with pytest.raises(KeyError), client.transaction() as tx:
                tx.join(name, connection)
                servers.execute(connection, "insert into account values ('kept', 0)")
                servers.execute(connection, sql)
                raise KeyError
            assert client.state(tx.xid).outcome == outcome
