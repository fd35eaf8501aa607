"""Every framework, driver and database, through every way in which a block can end.

The work is a credit of 25, in two parts.  Each row compares what the library reports with the account.
"""
import concurrent.futures
import contextlib
import os
import secrets
import signal

import pytest
import stacks
from conftest import enrol, register
from processes import until
from servers import execute
from stacks import Django, Session, enter, resolve
from test_guard import make_request

import assent
from assent._databases import local as _local
from assent._databases.rows import Rows
from assent._protocol.transport import Transport

STACKS = stacks.list_stacks()
# What the application does between the two parts, and after the second.
SCENARIOS = {
    "success": ("", ""),
    "exception": ("", "raise"),
    "commit": ("commit", "raise"),
    "sql_commit": ("sql commit", "raise"),
    "rollback": ("rollback", ""),
    "sql_rollback": ("sql rollback", ""),
    "caught_rollback": ("", "caught rollback"),
    "caught_sql_rollback": ("", "caught sql rollback"),
    "rollback_commit": ("rollback", "commit"),
    "failing_commit": ("", "spoil"),
    "timeout": ("", "timeout"),
    "kill": ("", "kill"),
}
# The application ends the transaction itself.  Where that cannot be prevented, the outcome must be flagged.
MEDDLING = ("commit", "sql_commit", "rollback", "sql_rollback", "caught_rollback", "caught_sql_rollback", "rollback_commit")


class Case:
    def __init__(self, stack, server, scenario):
        self.stack, self.server, self.scenario, self.account = stack, server, scenario, secrets.token_hex(8)
        self.is_async, self.seen_by_hooks, self.has_worked = stacks.is_async(stack.driver), [], False
        server.run(f"insert into account values ('{self.account}', 0)")

    def read(self):
        return self.server.run(f"select balance from account where id = '{self.account}'")[0][0]

    async def work(self, layer, scenario, **actions):
        async def act(action):
            if action == "raise":
                raise KeyError
            if action.startswith("caught "):
                with contextlib.suppress(Exception):
                    await act(action.removeprefix("caught "))
            elif action in ("commit", "rollback"):
                await layer.end(action)
            elif action.startswith("sql "):
                await layer.execute(action[4:])
            elif action == "spoil" and self.server.name in ("postgresql", "sqlite"):
                await layer.execute("insert into chain values (1, 2)")
            elif action == "spoil":  # MySQL has no deferred constraints
                session = await layer.execute("select connection_id()")
                actions["before_commit"](lambda: self.server.kill_thread(session))
            elif action:
                actions[action]()

        layer.on_commit(lambda: self.seen_by_hooks.append(self.read()))
        for amount, action in zip((10, 15), SCENARIOS[scenario]):
            await layer.add(self.account, amount)
            self.has_worked = True
            await act(action)

    def run_until_killed(self, test):
        if (child := os.fork()) == 0:
            try:
                self.stack.run(self.server, test)
            finally:
                os._exit(1)
        assert os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]) == -signal.SIGKILL


def die():
    os.kill(os.getpid(), signal.SIGKILL)


def call_after(monkeypatch, kind, name, action):
    """Once."""
    original = getattr(kind, name)

    async def patched(*arguments):
        monkeypatch.setattr(kind, name, original)
        result = await original(*arguments)
        action()
        return result

    monkeypatch.setattr(kind, name, patched)


@pytest.fixture
def case(request, stack, scenario):
    server = request.getfixturevalue(stack.server)
    if scenario == "failing_commit" and server.name in ("postgresql", "sqlite"):
        server.run("create table if not exists chain "
                   "(id int primary key, next int references chain deferrable initially deferred)")
    return Case(stack, server, scenario)


@pytest.mark.parametrize("scenario", SCENARIOS)
@pytest.mark.parametrize("stack", STACKS, ids=str)
def test_guard(case, stack, scenario, monkeypatch):
    """The coordinator repeats the action, and then compensates it."""
    guard, undos = (assent.AsyncGuard if case.is_async else assent.Guard)(key=None), []

    def compensate():
        for _ in range(5):  # MariaDB's snapshot isolation refuses a call that has waited
            with contextlib.suppress(stacks.pymysql.OperationalError), contextlib.closing(case.server.connect()) as connection:
                with assent.Guard(key=None).enter(connection, make_request("compensate", case.account, "6")) as call:
                    if call.first:
                        execute(connection, f"update account set balance = balance - 25 where id = '{case.account}'")
                return call.first

    async def deliver(layer, scenario):
        async with enter(guard.enter(layer.handle, make_request("action", case.account, "5"))) as call:
            if call.first:
                await case.work(layer, scenario, kill=die, timeout=lambda: undos.append(pool.submit(compensate)),
                                before_commit=lambda action: call_after(monkeypatch, Rows, "finish", action))
        return call.first

    async def test(layer):
        if scenario == "timeout":  # the compensation arrives during the action
            assert await deliver(layer, scenario) and undos[0].result() and case.read() == 0
            with pytest.raises(assent.Refused, match="STALE"):
                await deliver(layer, "success")
            return
        if scenario == "success":
            assert await deliver(layer, scenario)
        else:
            if scenario != "kill":
                with pytest.raises(Exception) as raised:
                    await deliver(layer, scenario)
                assert scenario != "exception" or raised.type is KeyError
                if scenario == "failing_commit" and stack.layer in (Session, Django):
                    assert raised.type.__module__ in ("sqlalchemy.exc", "django.db.utils")
                assert case.has_worked
            assert not case.seen_by_hooks
            left = case.read()
            if scenario == "failing_commit" and stack.layer is stacks.Driver and stack.server in ("mariadb", "mysql"):
                await layer.open()  # a framework reconnects by itself
            try:
                assert await deliver(layer, "success") and left == 0
            except assent.Error as error:
                assert error.code == "CORRUPT" and scenario in MEDDLING and case.read() == left
                # There the second part fails, but could have committed by itself.
                could_have = (stack.layer, stack.driver, scenario) == (Django, "psycopg2", "sql_rollback")
                assert left > 0 or could_have or scenario.startswith("caught_")  # these end without a transaction
                assert stack.layer not in (Session, Django) or "sql_" in scenario
                with pytest.raises(assent.Error, match="before its work had finished"):
                    compensate()
                return
        assert not await deliver(layer, "success")
        assert case.read() == 25 and set(case.seen_by_hooks) == ({25} if layer.has_hooks else set())
        assert compensate() and case.read() == 0

    if scenario == "kill":
        case.run_until_killed(lambda layer: deliver(layer, scenario))
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        stack.run(case.server, test)


@pytest.fixture(scope="module")
def admin(assent_node, resources):
    with assent.Client(assent_node.url, timeout=90) as client:
        yield client


@pytest.fixture(scope="module")
def mysql_resource(admin, mysql):
    register(admin, mysql)
    until(lambda: enrol(admin, mysql), "the table is enrolled for AT")


@pytest.mark.parametrize("scenario", [*SCENARIOS, "kill_after_decision"])
@pytest.mark.parametrize("mode", ["XA", "AT"])
@pytest.mark.parametrize("stack", [stack for stack in STACKS if stack.server != "sqlite"], ids=str)
def test_transaction(request, assent_node, admin, postgresql, case, stack, mode, scenario, monkeypatch):
    """A second branch debits another account."""
    if stack.server == "mysql":
        request.getfixturevalue("mysql_resource")
    xid, payer = case.account, f"payer-{case.account}"
    postgresql.run("insert into account values (%s, 25)", [payer])

    def await_timeout():
        until(lambda: admin.state(xid).status != "ACTIVE", "it has timed out")

    async def transfer(layer):
        client = (assent.AsyncClient if case.is_async else assent.Client)(assent_node.url, timeout=90)
        options = {"xid": xid, "wait": 90, "timeout_ms": 300 if scenario == "timeout" else 600_000}
        with contextlib.closing(postgresql.connect()) as other:
            async with enter(client), enter(client.transaction(mode, **options)) as tx:
                await resolve(tx.join("postgresql", other))
                other.execute("update account set balance = balance - 25 where id = %s", [payer])
                await resolve(tx.join(stack.server, layer.handle))
                await case.work(layer, "success" if "kill" in scenario else scenario, timeout=await_timeout,
                                before_commit=lambda action: call_after(monkeypatch, type(tx), "_flush", action))
        return tx.state.status

    async def transfer_and_die(layer):
        async def request(self, method, path, *arguments, **options):
            if path != "transaction/commit":
                return await original(self, method, path, *arguments, **options)
            if scenario == "kill_after_decision":
                await original(self, method, path, *arguments, **options)
            die()

        original, Transport.request = Transport.request, request
        await transfer(layer)

    async def test(layer):
        try:
            reported = await transfer(layer)
        except assent.OutcomeUnknown as unknown:
            assert "ended the local transaction" in str(unknown) and stack.server == "postgresql"
            has_only_sql = (stack.layer, stack.driver) == (stacks.Driver, "asyncpg")
            is_ambiguous = (stack.layer, stack.driver, scenario) == (stacks.Driver, "psycopg2", "caught_rollback")
            assert "sql_" in scenario or (scenario in MEDDLING and has_only_sql) or is_ambiguous
            reported = "FLAGGED"
        except Exception as error:
            assert not isinstance(error, AssertionError | AttributeError | TypeError | ValueError)
            assert scenario != "exception" or isinstance(error, KeyError)
            reported = "ROLLED_BACK"
        if scenario != "failing_commit" or stack.server == "postgresql" or stack.layer is not stacks.Driver:
            assert await layer.execute("select 1") == 1
        return reported

    expected = "COMMITTED" if scenario in ("success", "kill_after_decision") else "ROLLED_BACK"
    if "kill" in scenario:
        case.run_until_killed(transfer_and_die)
        if scenario == "kill":  # as its timeout would
            admin.request("POST", "transaction/rollback", {"xid": xid})
        reported = expected
    else:
        reported = stack.run(case.server, test)
        assert case.has_worked or scenario == "timeout"  # which a busy machine may reach before the join
    state = admin.state(xid, wait=120)
    assert (state.status, state.outcome) == (expected, "HEURISTIC" if reported == "FLAGGED" else "")
    assert reported in (expected, "FLAGGED")
    if expected == "COMMITTED":
        assert (postgresql.balance(payer), case.read()) == (0, 25)
    else:  # the part before the application's commit or rollback never stays
        assert postgresql.balance(payer) == 25 and case.read() in ((0, 15) if reported == "FLAGGED" else (0,))
    assert case.seen_by_hooks == ([25] if scenario == "success" and stack.layer.has_hooks else [])
    until(lambda: not case.server.list_prepared() and not postgresql.list_prepared(), "no branch is prepared")


@pytest.mark.parametrize("scenario", ["success"])
@pytest.mark.parametrize("mode", ["guard", "XA", "AT"])
@pytest.mark.parametrize("stack", [stack for stack in STACKS if stack.server == "postgresql"], ids=str)
def test_an_error_after_the_last_check_fails_the_commit(assent_node, admin, case, stack, mode, monkeypatch):
    """Another task or a handler of the log may catch one.  PostgreSQL would then roll back and report success."""
    def fail_first(owner, name):
        async def end(local):
            monkeypatch.undo()
            with contextlib.suppress(Exception):
                await local.database.execute("select missing")
            await getattr(local, name)()

        monkeypatch.setattr(owner, name, end)

    async def test(layer):
        async with contextlib.AsyncExitStack() as stack:
            if mode == "guard":
                guard = (assent.AsyncGuard if case.is_async else assent.Guard)(key=None)
                await stack.enter_async_context(enter(guard.consume(layer.handle, {"id": case.account}, consumer="late")))
            else:
                client = (assent.AsyncClient if case.is_async else assent.Client)(assent_node.url, timeout=90)
                await stack.enter_async_context(enter(client))
                await resolve((await stack.enter_async_context(enter(client.transaction(mode)))).join("postgresql", layer.handle))
            await layer.add(case.account, 25)
            (local,) = _local.enlisted.values()
            fail_first(type(local), "prepare" if mode == "XA" else "commit")

    with pytest.raises(Exception, match="transaction is aborted|failed or ended inside"):
        stack.run(case.server, test)
    assert case.read() == 0
