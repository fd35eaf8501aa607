"""A consumer whose guard row and work would not commit together is reported, and a correct one is not."""
import asyncio
import contextlib
import dataclasses
import itertools
import secrets
import subprocess
import sys

import httpx
import pytest
import sqlalchemy
import stacks
from django.db import transaction
from psycopg2 import connect
from psycopg2.extras import RealDictConnection, RealDictCursor
from psycopg2.pool import SimpleConnectionPool
from sqlalchemy import orm
from stacks import enter, expect_report
from test_guard import make_request

import assent
import assent.httpx
from assent._base import scope as _scope
from assent._databases import postgresql as _postgresql

STACKS = pytest.mark.parametrize("stack", [stack for stack in stacks.list_stacks() if stack.server != "mysql"], ids=str)
DRIVERS = [stack for stack in STACKS.args[1]
           if stack.layer is stacks.Driver and not stack.driver.startswith(("psycopg2", "sqlite"))]
DJANGO = pytest.mark.parametrize("stack", [stacks.Stack(stacks.Django, stacks.DJANGO_POSTGRESQL, "postgresql")], ids=str)


@pytest.fixture
def run_consumer(request, stack):
    """Calls a coroutine function with a layer, a guard and an account, and returns the balance."""
    server, account = request.getfixturevalue(stack.server), secrets.token_hex(8)
    guard = (assent.AsyncGuard if stacks.is_async(stack.driver) else assent.Guard)(key=None, strict="all")
    server.run(f"insert into account values ('{account}', 0)")

    def run(test):
        stack.run(server, lambda layer: test(layer, guard, account))
        return server.run(f"select balance from account where id = '{account}'")[0][0]

    return run


def consume(guard, layer, message_id):
    return enter(guard.consume(layer.handle, {"id": message_id}, consumer="credits"))


@STACKS
def test_a_block_without_a_write_is_reported(run_consumer, caplog):
    async def test(layer, guard, account):
        read = f"select balance from account where id = '{account}'"
        update = "update account set balance = balance + 1 where id = '{}'" + " returning id" * (layer.driver == "asyncpg")
        for sql, is_declared, report in [
            (None, False, "logged"), (read, False, "logged"), (update.format("missing"), False, "logged"),
            (None, True, ""), (update.format(account), False, ""),
        ]:
            with expect_report(report, "its message counts as handled", caplog):
                with assent.outside() if is_declared else contextlib.nullcontext():
                    async with consume(guard, layer, secrets.token_hex(8)):
                        if sql:
                            await layer.execute(sql)
            assert report or not caplog.text

    assert run_consumer(test) == 1


@pytest.mark.parametrize("stack", [stack for stack in STACKS.args[1] if stack.server != "mariadb"], ids=str)
def test_a_write_that_returns_rows_counts(run_consumer, caplog):
    async def test(layer, guard, account):
        async with enter(guard.enter(layer.handle, make_request("action", account))):
            await layer.execute(f"update account set balance = 1 where id = '{account}' returning id")

    assert run_consumer(test) == 1
    assert not caplog.text


@STACKS
def test_a_second_handler_under_one_name_is_reported(run_consumer, caplog):
    async def test(layer, guard, account):
        def decorate(work):
            async def handle():
                async with consume(guard, layer, account) as is_first:
                    if is_first:
                        await work()
            return handle

        @decorate
        async def credit():
            await layer.add(account, 1)

        @decorate
        async def reward():
            await layer.add(account, 10)

        for handle, report in (credit, ""), (credit, ""), (reward, "logged"):
            with expect_report(report, "give each a name of its own", caplog):
                await handle()
            assert report or not caplog.text

    assert run_consumer(test) == 1


@DJANGO
def test_a_second_piece_of_work_at_one_site_is_reported(run_consumer, caplog):
    async def test(layer, guard, account):
        class Handler:
            async def book(self, message_id, line, attempt):
                async with consume(guard, layer, message_id) as is_first:
                    if is_first:
                        await layer.add(account, line["amount"])

        class Other(Handler):
            pass

        redelivered = account.encode().decode()
        for kind, message_id, amount, warning in [
            (Handler, account, 1, ""), (Handler, account, 1, ""), (Handler, redelivered, 2, ""),
            (Handler, account, 2, "another value of `line`"), (Other, redelivered, 1, "a name of its own"),
        ]:
            with expect_report("logged" * bool(warning), warning or "guard", caplog):
                await kind().book(message_id, {"amount": amount}, secrets.token_hex(8))

    assert run_consumer(test) == 1


@pytest.mark.parametrize("stack", [stacks.Stack(stacks.Driver, "psycopg", "postgresql")], ids=str)
def test_a_second_block_of_one_try_is_reported_without_a_framework(run_consumer, caplog):
    async def test(layer, guard, account):
        for _ in range(2):
            with expect_report("", "same call", caplog), guard.enter(layer.handle, make_request("try", account)):
                await layer.add(account, 1)
        with expect_report("logged", "same call", caplog), guard.enter(layer.handle, make_request("try", account)):
            await layer.add(account, 10)
        other = dataclasses.replace(make_request("try", account), body=b"another account")
        with expect_report("logged", "path or body differs", caplog), guard.enter(layer.handle, other):
            await layer.add(account, 10)

    assert run_consumer(test) == 1


@pytest.mark.parametrize("stack", [stack for stack in STACKS.args[1] if stack.layer is not stacks.Driver] + DRIVERS + [
    stacks.Stack(stacks.Driver, "psycopg2", "postgresql")], ids=str)
def test_a_write_beside_the_block_is_reported(run_consumer, caplog):
    async def write(layer, account):
        await layer.add(account, 10)
        if not isinstance(layer, stacks.Django):
            await layer.end("commit")

    async def serve(layer, guard, account, place):
        async with consume(guard, layer, place + account):
            await layer.add(account, 1)
        if place == "serve":
            await write(layer, account)

    async def test(layer, guard, account):
        for place, report in ("declared", ""), ("failure", ""), ("serve", "logged"), ("test", "logged"):
            with expect_report(report, f"the consumer {place} writes to", caplog):
                await serve(layer, guard, account, place)
                if place == "failure":
                    with contextlib.suppress(KeyError):
                        async with consume(guard, layer, secrets.token_hex(8)):
                            raise KeyError
                    await write(layer, account)
                with contextlib.nullcontext() if place == "test" else assent.outside():
                    await write(layer, account)
            assert report or not caplog.text

    assert run_consumer(test) == 64


@pytest.mark.parametrize("stack", [one for one in STACKS.args[1] if one.layer is stacks.Driver and one.server == "sqlite"],
                         ids=str)
def test_a_write_after_a_skipped_block_is_reported_on_sqlite(run_consumer, caplog):
    async def test(layer, guard, account):
        for is_declared, report in (True, ""), (True, ""), (False, ""), (False, "logged"):
            with expect_report(report, "the consumer test writes to", caplog):
                async with consume(guard, layer, account):
                    await layer.add(account, 1)
            with assent.outside() if is_declared else contextlib.nullcontext():
                await layer.add(account, 10)
                await layer.end("commit")

    assert run_consumer(test) == 41


@pytest.mark.parametrize("stack", [stack for stack in STACKS.args[1] if stack.server == "mariadb"], ids=str)
def test_a_caught_failure_of_an_increment_is_reported(run_consumer, caplog):
    async def test(layer, guard, account):
        with expect_report("logged", "subtracted from no row of account", caplog):
            async with consume(guard, layer, account):
                await layer.add(account, 1)
                with pytest.raises(Exception, match="missing"):
                    await layer.execute("update account set balance = balance - missing")

    assert run_consumer(test) == 1


@DJANGO
def test_an_object_that_outlives_a_rollback_is_reported(run_consumer, caplog):
    async def test(layer, guard, account):
        row = stacks.DjangoAccount.objects.using("bank").get(id=account)
        for amount, fails, report in (1, True, ""), (0, False, ""), (1, True, ""), (1, False, "logged"):
            with expect_report(report, "a block that has rolled back", caplog), contextlib.suppress(KeyError):
                with guard.consume("bank", {"id": secrets.token_hex(8)}, consumer="credits"):
                    row.balance += amount
                    row.save()
                    if fails:
                        raise KeyError

    assert run_consumer(test) == 3


@DJANGO
def test_an_object_that_precedes_the_block_is_checked(run_consumer, postgresql, caplog):
    async def test(layer, guard, account):
        for change, report in ("", ""), ("own", ""), ("rival", "logged"), ("", ""), ("bulk", "logged"):
            row = stacks.DjangoAccount.objects.using("bank").get(id=account)
            if change == "own":
                row.balance += 10
                row.save()
            elif change:
                with stacks.Workers() as workers:
                    workers.run("thread", lambda: postgresql.run(f"update account set balance = 100 where id = '{account}'"))
            with expect_report(report, "overwrites a row of account", caplog):
                with guard.consume("bank", {"id": secrets.token_hex(8)}, consumer="credits"):
                    row.balance += 1
                    if change == "bulk":
                        stacks.DjangoAccount.objects.using("bank").bulk_update([row], ["balance"])
                    else:
                        row.save()

    assert run_consumer(test) == 15


@pytest.mark.parametrize("stack", [stack for stack in stacks.list_stacks() if stack.server == "mariadb"], ids=str)
def test_an_unread_error_of_a_procedure_fails_the_block(run_consumer, mariadb):
    mariadb.run("create or replace procedure credit_and_fail(name text) begin update account set balance = 1 where id = name; "
                "select 1; signal sqlstate '45000' set message_text = 'no funds'; end")

    async def test(layer, guard, account):
        with pytest.raises(Exception, match="no funds|failed or ended inside the block"):
            async with consume(guard, layer, account):
                await layer.execute(f"call credit_and_fail('{account}')")

    assert run_consumer(test) == 0


@DJANGO
def test_a_request_of_a_failed_block_is_reported(run_consumer, caplog):
    transport = httpx.MockTransport(lambda request: httpx.Response(200))
    http = assent.httpx.intercept(httpx.Client(transport=transport), ["http://bank.test"], key="k" * 32)

    async def test(layer, guard, account):
        for method, fails, report in ("GET", True, ""), ("POST", False, ""), ("POST", True, "logged"):
            with expect_report(report, "a repetition sends it again", caplog), contextlib.suppress(KeyError):
                async with consume(guard, layer, secrets.token_hex(8)):
                    await layer.add(account, 1)
                    http.request(method, "http://bank.test/credit")
                    if fails:
                        raise KeyError

    assert run_consumer(test) == 1


@pytest.mark.parametrize("stack", [stacks.Stack(stacks.Session, "asyncpg", "postgresql")], ids=str)
def test_a_caught_cancellation_fails_the_block_with_its_cause(run_consumer):
    async def test(layer, guard, account):
        with pytest.raises(assent.Error, match="cancellation"):
            async with consume(guard, layer, account):
                await layer.add(account, 1)
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(layer.execute("select pg_sleep(600)"), 0.2)

    assert run_consumer(test) == 0


@DJANGO
def test_a_savepoint_that_undoes_part_of_the_work_is_reported(run_consumer, caplog):
    async def test(layer, guard, account):
        with expect_report("logged", "has undone part", caplog):
            async with consume(guard, layer, account):
                await layer.add(account, 1)
                with contextlib.suppress(KeyError), transaction.atomic("bank"):
                    await layer.add(account, 10)
                    raise KeyError

    assert run_consumer(test) == 1


@pytest.mark.parametrize("stack", [stacks.Stack(stacks.Session, "pymysql", "mariadb")], ids=str)
@pytest.mark.parametrize("sql, writes_again, report", [
    ("update account set balance = 1e30", False, "logged"), ("update account set balance = 1e30", True, ""),
    ("insert into account select * from account", False, "")])
def test_a_caught_error_of_the_last_statement_is_reported(run_consumer, caplog, sql, writes_again, report):
    async def test(layer, guard, account):
        with expect_report(report, "last statement", caplog):
            async with consume(guard, layer, account):
                await layer.add(account, 1)
                with pytest.raises(sqlalchemy.exc.DBAPIError):
                    await layer.execute(f"{sql} where id = '{account}'")
                if writes_again:
                    await layer.add(account, 1)

    assert run_consumer(test) == 1 + writes_again


@pytest.mark.parametrize("stack", [stacks.Stack(stacks.Session, "psycopg", "postgresql")], ids=str)
def test_a_change_of_a_detached_object_is_reported(run_consumer, caplog):
    async def test(layer, guard, account):
        for method in "add", "merge", "":
            row = layer.handle.get(stacks.Account, account)
            layer.handle.close()
            with expect_report("" if method else "logged", "belongs to no session", caplog):
                async with consume(guard, layer, secrets.token_hex(8)):
                    row.balance += 1
                    if method:
                        getattr(layer.handle, method)(row)

    assert run_consumer(test) == 2


@pytest.mark.parametrize("stack", [stacks.Stack(stacks.Session, "psycopg", "postgresql")], ids=str)
def test_a_reload_that_drops_a_change_is_reported(run_consumer, caplog):
    async def test(layer, guard, account):
        session = layer.handle
        for method, flushes in itertools.product(("refresh", "expire_all", "expunge", "expunge_all"), (True, False)):
            with expect_report("" if flushes else "logged", f"{method}() has dropped", caplog):
                async with consume(guard, layer, secrets.token_hex(8)):
                    await layer.execute(f"update account set balance = balance + 1 where id = '{account}'")
                    (row := session.get(stacks.Account, account)).balance += 10
                    if flushes:
                        session.flush()
                    getattr(session, method)(*[] if method.endswith("_all") else [row])
        for name, report in ("balance", "logged"), ("id", ""):
            with expect_report(report, "refresh() has dropped", caplog):
                async with consume(guard, layer, secrets.token_hex(8)):
                    await layer.execute(f"update account set balance = balance + 1 where id = '{account}'")
                    (row := session.get(stacks.Account, account)).balance += 10
                    session.refresh(row, [name])

    assert run_consumer(test) == 60


@pytest.mark.parametrize("cascade, report", [("all", "logged"), ("save-update", "")])
def test_a_cascade_that_drops_a_change_is_reported(sqlite, caplog, cascade, report):
    class Base(orm.DeclarativeBase):
        pass

    class Wallet(Base):
        __table__ = stacks.Account.__table__.to_metadata(Base.metadata)

    class Rental(Base):
        __tablename__ = "rental"
        id = orm.mapped_column(sqlalchemy.ForeignKey("account.id"), primary_key=True)
        wallet = orm.relationship(Wallet, cascade=cascade)

    Base.metadata.create_all(engine := sqlalchemy.create_engine(sqlite.url))
    with orm.Session(engine) as session, expect_report(report, "refresh() has dropped", caplog):
        with assent.Guard(key=None).consume(session, {"id": "1"}, consumer="rentals"):
            session.add(rental := Rental(wallet=Wallet(id="a", balance=100)))
            session.flush()
            rental.wallet.balance -= 30
            session.refresh(rental)
    assert sqlite.run("select balance from account") == [(100 if report else 70,)]
    engine.dispose()


@pytest.mark.parametrize("stack", [stacks.Stack(stacks.Session, "psycopg", "postgresql")], ids=str)
def test_a_query_that_drops_a_change_is_reported(run_consumer, caplog):
    async def test(layer, guard, account):
        session = layer.handle
        for autoflush, populates in itertools.product((True, False), repeat=2):
            with expect_report("logged" if populates and not autoflush else "", "populate_existing has dropped", caplog):
                async with consume(guard, layer, secrets.token_hex(8)):
                    await layer.execute(f"update account set balance = balance + 1 where id = '{account}'")
                    (row := session.get(stacks.Account, account)).balance += 10
                    query = session.query(stacks.Account).filter_by(id=account)
                    assert query.execution_options(autoflush=autoflush, populate_existing=populates).one() is row

    assert run_consumer(test) == 34


@pytest.mark.parametrize("stack", [stacks.Stack(stacks.Session, "psycopg", "postgresql")], ids=str)
def test_an_update_that_drops_a_change_is_reported(run_consumer, caplog):
    async def test(layer, guard, account):
        session, update = layer.handle, sqlalchemy.update(stacks.Account).filter_by(id=account)
        for session.autoflush in True, False:
            with expect_report("" if session.autoflush else "logged", "update() has dropped", caplog):
                async with consume(guard, layer, secrets.token_hex(8)):
                    (row := session.get(stacks.Account, account)).balance += 10
                    assert session.execute(update.values(balance=stacks.Account.balance + 1)).rowcount == 1 and row

    assert run_consumer(test) == 12


@pytest.mark.parametrize("stack", [stack for stack in STACKS.args[1] if stack.layer is not stacks.Driver
                                   or not stack.driver.startswith(("asyncpg", "sqlite3"))], ids=str)  # which hide the count
def test_a_comment_does_not_hide_an_update_of_no_row(run_consumer, caplog):
    async def test(layer, guard, account):
        with expect_report("logged", "subtracted from no row", caplog):
            async with consume(guard, layer, secrets.token_hex(8)):
                for name in account, "missing":
                    await layer.execute(f"/* view=renew */ update account set balance = balance + 1 where id = '{name}'")

    assert run_consumer(test) == 1


@STACKS
@pytest.mark.parametrize("error", [assent.Refused("sold out"), ExceptionGroup("tasks", [assent.Refused("sold out")])], ids=str)
def test_a_refusal_after_a_commit_is_not_reported_as_one(run_consumer, error):
    """The saga would roll back, and without a compensation nothing would find the unfinished branch."""
    async def test(layer, guard, account):
        with pytest.raises(assent.Error, match="before its work had finished"):
            async with enter(guard.enter(layer.handle, make_request("action", account))):
                await layer.add(account, 1)
                await (layer.end if type(layer) is stacks.Driver else layer.execute)("commit")
                await layer.execute("select count(*) from account")
                raise error
        for _ in range(2):  # a plain refusal leaves nothing
            with pytest.raises(assent.Refused, match="sold out"):
                async with enter(guard.enter(layer.handle, make_request("action", f"{account}+"))):
                    await layer.execute("select 1")
                    raise error

    assert run_consumer(test) == 1


@STACKS
def test_an_update_that_adds_nothing_has_not_missed_its_row(run_consumer, caplog):
    async def test(layer, guard, account):
        with expect_report("", "no row", caplog):
            async with consume(guard, layer, secrets.token_hex(8)):
                for amount in 1, 0:
                    await layer.execute(f"update account set balance = balance + {amount} where id = '{account}'")

    assert run_consumer(test) == 1


def test_a_synchronous_block_does_not_stop_its_event_loop_for_ever(postgresql, monkeypatch, caplog):
    async def credit(connection, before_commit):
        with assent.Guard(key=None).consume(connection, {"id": secrets.token_hex(8)}, consumer="credits"):
            connection.execute("update account set balance = balance + 1 where id = %s", [account])
            await before_commit()

    async def credit_twice(before_commit):
        return await asyncio.gather(credit(first, before_commit), credit(second, before_commit), return_exceptions=True)

    monkeypatch.setattr(_postgresql, "LOCK_WAIT_MS", 200)
    account = secrets.token_hex(8)
    postgresql.run(f"insert into account values ('{account}', 0)")
    with contextlib.closing(postgresql.connect()) as first, contextlib.closing(postgresql.connect()) as second:
        with expect_report("", "the entire service stops", caplog):
            assert asyncio.run(credit_twice(lambda: stacks.resolve(None))) == [None, None]
        with expect_report("logged", "the entire service stops", caplog):
            done, failure = asyncio.run(credit_twice(lambda: asyncio.sleep(0)))
    assert done is None and "lock timeout" in str(failure)
    assert postgresql.run(f"select balance from account where id = '{account}'")[0][0] == 3


@STACKS
def test_the_discarded_write_of_a_repetition_is_reported(run_consumer, caplog):
    async def test(layer, guard, account):
        miss = "update account set balance = 0 where id = 'missing'" + " returning id" * (layer.driver == "asyncpg")
        for writes, is_declared, report in (True, False, ""), (False, False, ""), (True, False, "logged"), (True, True, ""):
            with expect_report(report, "has discarded the writes", caplog):
                with assent.outside() if is_declared else contextlib.nullcontext():
                    async with consume(guard, layer, account):
                        await layer.execute(miss)
                        if writes:
                            await layer.add(account, 1)

    assert run_consumer(test) == 1


@DJANGO
def test_the_name_of_the_header_has_any_case(run_consumer):
    async def test(layer, guard, account):
        for name in "Assent-Message-Id", "assent-message-id":
            with guard.consume("bank", {name: account, "id": name}, consumer="credits"):
                await layer.add(account, 1)

    assert run_consumer(test) == 1


@pytest.mark.parametrize("stack", [stacks.Stack(stacks.Session, "asyncpg", "postgresql")], ids=str)
def test_a_task_that_writes_after_its_block_is_reported(run_consumer, caplog):
    async def test(layer, guard, account):
        ended = asyncio.Event()

        async def finish():
            await ended.wait()
            await layer.execute(f"update account set balance = balance + 1 where id = '{account}'")

        with expect_report("logged", "a task writes after", caplog):
            async with consume(guard, layer, account):
                await layer.add(account, 1)
                task = asyncio.create_task(finish())
            ended.set()
            await task

    assert run_consumer(test) == 1


@pytest.mark.parametrize("stack", DRIVERS, ids=str)
def test_a_drivers_write_across_the_border_of_a_block_is_reported(run_consumer, caplog):
    async def test(layer, guard, account):
        await (other := stacks.Driver(layer.driver, layer.server)).open()
        for way, warning in ("declared", ""), ("other", "not part of it"), ("shared", "on that block's connection"):
            with expect_report("logged" * bool(warning), warning or "a driver", caplog):
                async with consume(guard, layer, way + account):
                    if way == "shared":
                        previous = _scope.current.set(None)  # as in another request
                        await layer.add(account, 10)
                        _scope.current.reset(previous)
                    else:
                        with assent.outside() if way == "declared" else contextlib.nullcontext():
                            await other.add(account, 1)
                            await other.end("commit")
        await other.close()

    assert run_consumer(test) == 12


@pytest.mark.parametrize("stack", DRIVERS, ids=str)
def test_each_way_to_write_through_another_connection_is_reported(run_consumer, stack, caplog):
    async def test(layer, guard, account):
        async def prepare(sql):
            await (await other.handle.prepare(sql)).fetch()

        async def call(name):
            await other.execute(f"create or replace procedure {name}() {update if name == 'credit' else 'do 1'}")
            await stacks.resolve((await stacks.resolve(other.handle.cursor())).callproc(name))

        async def query(sql):
            other.handle.query(sql)

        async def copy(sql):
            async with enter(other.handle.cursor().copy(sql)) as stream:
                await stacks.resolve(stream.write("") if "stdin" in sql else stream.read())

        await (other := stacks.Driver(layer.driver, layer.server)).open()
        update = f"update account set balance = balance + 1 where id = '{account}'"
        ways = [(other.execute, f"with one as ({update} returning id) select id from one", "logged"),
                (other.execute, "with one as (select 1) select * from one", "")]
        if stack.server == "postgresql":
            await other.execute(f"create procedure credit_{account}() language sql as $${update}$$")
            ways += [(other.execute, f"call credit_{account}()", "logged"),
                     (other.execute, f"do $$ begin {update}; end $$", "logged")]
        if layer.driver == "asyncpg":
            ways += [(prepare, update, "logged"), (prepare, update + " and false", ""), (prepare, "select 1", ""),
                     (lambda table: other.handle.copy_records_to_table(table, records=[]), "account", "logged")]
        elif layer.driver.startswith("psycopg"):
            ways += [(copy, "copy account from stdin", "logged"), (copy, "copy (select 1 where false) to stdout", ""),
                     (copy, f"copy ({update} and false returning id) to stdout", "logged")]
        else:
            ways = [(call, "credit", "logged"), (call, "idle", "")]
        if layer.driver in ("pymysql", "mysqlclient"):
            ways += [(query, update, "logged"), (query, update + " and false", "")]
        for write, text, report in ways:
            with expect_report(report, "not part of it", caplog):
                async with consume(guard, layer, secrets.token_hex(8)):
                    await write(text)
            await other.end("commit")
        await other.close()

    assert run_consumer(test) > 0


@pytest.mark.parametrize("stack", [stack for stack in STACKS.args[1] if stack.layer is stacks.Driver
                                   and stack.server == "postgresql"], ids=str)
def test_a_function_that_writes_in_the_transaction_of_another_connection_is_reported(run_consumer, caplog):
    async def test(layer, guard, account):
        update = f"update account set balance = balance + 1 where id = '{account}'"
        layer.server.run(f"create function credit_{account}() returns int language sql as $${update} returning 7$$")
        await (other := stacks.Driver(layer.driver, layer.server)).open()
        if layer.driver == "asyncpg":
            await other.execute("begin")
        for sql, report in (credit := (f"select credit_{account}()", "logged")), ("select abs(7)", ""), credit:
            with expect_report(report, "not part of it", caplog):
                async with consume(guard, layer, secrets.token_hex(8)):
                    if layer.driver == "asyncpg":
                        assert await other.handle.fetchval(sql) == 7
                    else:
                        await stacks.resolve((cursor := other.handle.cursor()).execute(sql))
                        assert await stacks.resolve(cursor.fetchone()) == (7,)
        await other.execute("commit")
        await other.close()

    assert run_consumer(test) == 2


@DJANGO
def test_a_write_on_a_new_connection_of_psycopg2_is_reported(run_consumer, caplog):
    async def test(layer, guard, account):
        update = f"update account set balance = balance + 1 where id = '{account}'"
        for factory, (sql, report) in itertools.product([None, RealDictCursor], [("select 1", ""), (update, "logged")]):
            with expect_report(report, "not part of it", caplog):
                async with consume(guard, layer, secrets.token_hex(8)):
                    with contextlib.closing(connect(layer.server.dsn, cursor_factory=factory)) as other, other:
                        other.cursor().executemany(sql, [()]) if report else other.cursor().execute(sql)
                        other.cursor().callproc("pg_backend_pid")

    assert run_consumer(test) == 2


@pytest.mark.parametrize("start", ["assent.Client('http://127.0.0.1:1')", ""])
def test_a_connection_of_psycopg2_that_precedes_the_first_block_is_watched(postgresql, start):
    program = f"""if True:
        import io, sqlite3, assent, psycopg2
        {start}
        other, own, guard = psycopg2.connect({postgresql.dsn!r}), sqlite3.connect(":memory:"), assent.Guard(key=None)
        guard.create_table(own)
        with guard.consume(own, {{"id": "1"}}, consumer="credits"):
            other.cursor().copy_expert("copy account to stdout", io.StringIO())
            assent._base.scope.log.warning("read")
            other.cursor().copy_from(io.StringIO("copied\\t0"), "account")"""
    log = subprocess.run([sys.executable, "-c", program], check=True, capture_output=True, text=True, timeout=90).stderr
    assert log.startswith("read\na block writes through a driver's connection that is not part of it")


@pytest.mark.parametrize("stack", [stacks.Stack(stacks.Driver, "psycopg2", "postgresql")], ids=str)
def test_a_connection_of_psycopg2_keeps_its_kind_of_rows(run_consumer):
    async def test(layer, guard, account):
        with contextlib.closing(connect(layer.server.dsn, connection_factory=RealDictConnection)) as connection:
            for message_id in "1", "2":
                with guard.consume(connection, {"id": account + message_id}, consumer="credits"), connection.cursor() as cursor:
                    cursor.execute("update account set balance = balance + 1 where id = %s returning id", [account])
                    assert cursor.fetchone() == {"id": account}

    assert run_consumer(test) == 2


@pytest.mark.parametrize("stack", [stack for stack in DRIVERS if stack.server == "mariadb"], ids=str)
def test_a_session_of_mariadb_may_have_the_mode_of_oracle(run_consumer):
    async def test(layer, guard, account):
        await layer.execute("set sql_mode = oracle")
        for _ in range(2):
            async with consume(guard, layer, account) as is_first:
                await layer.add(account, int(is_first))

    assert run_consumer(test) == 1


@pytest.mark.parametrize("stack", [stacks.Stack(stacks.Driver, "psycopg2", "postgresql")], ids=str)
def test_a_connection_of_getconn_returns_to_its_pool(run_consumer):
    async def test(layer, guard, account):
        pool = SimpleConnectionPool(1, 1, layer.server.dsn)
        for is_first in True, False:
            with guard.enter(pool.getconn, make_request("try", account)) as call:
                assert call.first == is_first
        assert not pool.getconn().closed
        pool.closeall()

    run_consumer(test)


@pytest.mark.parametrize("stack", [stack for stack in DRIVERS if stacks.is_async(stack.driver)], ids=str)
def test_the_write_of_a_task_after_a_successful_block_is_reported(run_consumer, caplog):
    async def test(layer, guard, account):
        async def credit(has_ended):
            await has_ended.wait()
            await layer.add(account, 10)
            await layer.end("commit")

        for context, report in (assent.outside, ""), (contextlib.nullcontext, "logged"):
            with expect_report(report, "after that has ended", caplog):
                async with consume(guard, layer, secrets.token_hex(8)):
                    await layer.add(account, 1)
                    with context():
                        task = asyncio.create_task(credit(has_ended := asyncio.Event()))
                has_ended.set()
                await task

    assert run_consumer(test) == 22


@pytest.mark.parametrize("stack", [stack for stack in DRIVERS if stack.driver in ("psycopg_async", "asyncpg")], ids=str)
def test_a_second_task_cannot_take_the_connection_of_a_block(run_consumer):
    async def test(layer, guard, account):
        async def handle(message_id):
            async with consume(guard, layer, message_id):
                await layer.add(account, 1)

        results = await asyncio.gather(handle(account), handle(account + "+"), return_exceptions=True)
        assert [type(result) for result in results].count(type(None)) == 1, results
        await handle(account)
        await handle(account + "+")

    assert run_consumer(test) == 2


@DJANGO
def test_a_hook_of_the_first_delivery_may_write(run_consumer, caplog):
    async def test(layer, guard, account):
        for _ in range(2):
            with guard.consume("bank", {"id": account}, consumer="credits") as is_first:
                if is_first:
                    await layer.add(account, 1)
                    layer.on_commit(lambda: stacks.DjangoAccount.objects.using("bank").filter(id=account).update(balance=7))

    with expect_report("", "the consumer", caplog):
        assert run_consumer(test) == 7
