"""Consumers on every stack.  "pedantic" refuses one whose guard row and work would not commit together."""
import asyncio
import contextlib
import itertools
import secrets

import pytest
import sqlalchemy
import stacks
from django.db import transaction
from psycopg2 import connect
from psycopg2.extras import RealDictConnection
from psycopg2.pool import SimpleConnectionPool
from sqlalchemy import orm
from stacks import enter
from test_guard import expect_refusal, expect_silence, make_request

import assent
from assent._databases import postgresql as _postgresql

STACKS = pytest.mark.parametrize("stack", [stack for stack in stacks.list_stacks() if stack.server != "mysql"], ids=str)
DRIVERS = [stack for stack in STACKS.args[1]
           if stack.layer is stacks.Driver and not stack.driver.startswith(("psycopg2", "sqlite"))]
DJANGO = pytest.mark.parametrize("stack", [stacks.Stack(stacks.Django, stacks.DJANGO_POSTGRESQL, "postgresql")], ids=str)
SESSION = pytest.mark.parametrize("stack", [stacks.Stack(stacks.Session, "psycopg", "postgresql")], ids=str)
PEDANTIC = pytest.mark.parametrize("strict", [False, "pedantic"])


@pytest.fixture
def strict():
    return "all"


@pytest.fixture
def run_consumer(request, stack, strict):
    """Calls a coroutine function with a layer, a guard and an account, and returns the balance."""
    server, account = request.getfixturevalue(stack.server), secrets.token_hex(8)
    guard = (assent.AsyncGuard if stacks.is_async(stack.driver) else assent.Guard)(key=None, strict=strict)
    server.run(f"insert into account values ('{account}', 0)")

    def run(test):
        stack.run(server, lambda layer: test(layer, guard, account))
        return server.run(f"select balance from account where id = '{account}'")[0][0]

    return run


def consume(guard, layer, message_id):
    return enter(guard.consume(layer.handle, {"id": message_id}, consumer="credits"))


@STACKS
@PEDANTIC
def test_pedantic_refuses_a_block_without_a_write(run_consumer, caplog, strict):
    async def test(layer, guard, account):
        read = f"select balance from account where id = '{account}'"
        update = "update account set balance = balance + 1 where id = '{}'" + " returning id" * (layer.driver == "asyncpg")
        for sql, is_declared, is_idle in [(None, False, True), (read, False, True), (update.format("missing"), False, True),
                                          (None, True, False), (update.format(account), False, False)]:
            with expect_refusal(strict and is_idle, "its message counts as handled", caplog):
                with assent.outside() if is_declared else contextlib.nullcontext():
                    async with consume(guard, layer, secrets.token_hex(8)):
                        if sql:
                            await layer.execute(sql)

    assert run_consumer(test) == 1


@pytest.mark.parametrize("stack", [stack for stack in STACKS.args[1] if stack.server != "mariadb"], ids=str)
@pytest.mark.parametrize("strict", ["pedantic"])
def test_a_write_that_returns_rows_counts(run_consumer, caplog):
    async def test(layer, guard, account):
        async with enter(guard.enter(layer.handle, make_request("action", account))):
            await layer.execute(f"update account set balance = 1 where id = '{account}' returning id")

    assert run_consumer(test) == 1
    assert not caplog.text


@STACKS
def test_a_consumer_may_write_between_its_blocks(run_consumer, caplog):
    async def test(layer, guard, account):
        for message_id, fails in (account, False), (account, False), (account + "+", True):
            with contextlib.suppress(KeyError):
                async with consume(guard, layer, message_id):
                    await layer.add(account, 1)  # that of the repetition is discarded
                    if fails:
                        raise KeyError
            await layer.add(account, 10)
            if not isinstance(layer, stacks.Django):
                await layer.end("commit")

    with expect_silence(caplog):
        assert run_consumer(test) == 31


@pytest.mark.parametrize("stack", [stack for stack in STACKS.args[1] if stack.server == "mariadb"], ids=str)
@PEDANTIC
def test_pedantic_refuses_a_caught_failure_of_an_increment(run_consumer, caplog, strict):
    async def test(layer, guard, account):
        with expect_refusal(strict, "subtracted from no row of account", caplog):
            async with consume(guard, layer, account):
                await layer.add(account, 1)
                with pytest.raises(Exception, match="missing"):
                    await layer.execute("update account set balance = balance - missing")

    assert run_consumer(test) == (0 if strict else 1)


@pytest.mark.parametrize("stack", [stack for stack in stacks.list_stacks() if stack.server == "mariadb"], ids=str)
def test_an_unread_error_of_a_procedure_fails_the_block(run_consumer, mariadb):
    mariadb.run("create or replace procedure credit_and_fail(name text) begin update account set balance = 1 where id = name; "
                "select 1; signal sqlstate '45000' set message_text = 'no funds'; end")

    async def test(layer, guard, account):
        with pytest.raises(Exception, match="no funds|failed or ended inside the block"):
            async with consume(guard, layer, account):
                await layer.execute(f"call credit_and_fail('{account}')")

    assert run_consumer(test) == 0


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
@PEDANTIC
def test_pedantic_refuses_a_savepoint_that_undoes_part_of_the_work(run_consumer, caplog, strict):
    async def test(layer, guard, account):
        with expect_refusal(strict, "has undone part", caplog):
            async with consume(guard, layer, account):
                await layer.add(account, 1)
                with contextlib.suppress(KeyError), transaction.atomic("bank"):
                    await layer.add(account, 10)
                    raise KeyError

    assert run_consumer(test) == (0 if strict else 1)


@pytest.mark.parametrize("stack", [stacks.Stack(stacks.Session, "pymysql", "mariadb")], ids=str)
@pytest.mark.parametrize("sql, writes_again, is_partial", [
    ("update account set balance = 1e30", False, True), ("update account set balance = 1e30", True, False),
    ("insert into account select * from account", False, False)])
@PEDANTIC
def test_pedantic_refuses_a_caught_error_of_the_last_statement(run_consumer, caplog, strict, sql, writes_again, is_partial):
    async def test(layer, guard, account):
        with expect_refusal(strict and is_partial, "last statement", caplog):
            async with consume(guard, layer, account):
                await layer.add(account, 1)
                with pytest.raises(sqlalchemy.exc.DBAPIError):
                    await layer.execute(f"{sql} where id = '{account}'")
                if writes_again:
                    await layer.add(account, 1)

    assert run_consumer(test) == (0 if strict and is_partial else 1 + writes_again)


@SESSION
@PEDANTIC
def test_pedantic_refuses_a_change_of_a_detached_object(run_consumer, caplog, strict):
    async def test(layer, guard, account):
        for method in "add", "merge", "":
            row = layer.handle.get(stacks.Account, account)
            layer.handle.close()
            with expect_refusal(strict and not method, "belongs to no session", caplog):
                async with consume(guard, layer, secrets.token_hex(8)):
                    await layer.execute(f"insert into account values ('{secrets.token_hex(8)}', 0)")
                    row.balance += 1
                    if method:
                        getattr(layer.handle, method)(row)

    assert run_consumer(test) == 2


@SESSION
@PEDANTIC
def test_pedantic_refuses_a_reload_that_drops_a_change(run_consumer, caplog, strict):
    async def test(layer, guard, account):
        session = layer.handle
        for method, flushes in itertools.product(("refresh", "expire_all", "expunge", "expunge_all"), (True, False)):
            with expect_refusal(strict and not flushes, rf"{method}\(\) has dropped", caplog):
                async with consume(guard, layer, secrets.token_hex(8)):
                    await layer.execute(f"update account set balance = balance + 1 where id = '{account}'")
                    (row := session.get(stacks.Account, account)).balance += 10
                    if flushes:
                        session.flush()
                    getattr(session, method)(*[] if method.endswith("_all") else [row])
        for name in "balance", "id":
            with expect_refusal(strict and name == "balance", r"refresh\(\) has dropped", caplog):
                async with consume(guard, layer, secrets.token_hex(8)):
                    await layer.execute(f"update account set balance = balance + 1 where id = '{account}'")
                    (row := session.get(stacks.Account, account)).balance += 10
                    session.refresh(row, [name])

    assert run_consumer(test) == (55 if strict else 60)


@pytest.mark.parametrize("cascade", ["all", "save-update"])
@PEDANTIC
def test_pedantic_refuses_a_cascade_that_drops_a_change(sqlite, caplog, cascade, strict):
    class Base(orm.DeclarativeBase):
        pass

    class Wallet(Base):
        __table__ = stacks.Account.__table__.to_metadata(Base.metadata)

    class Rental(Base):
        __tablename__ = "rental"
        id = orm.mapped_column(sqlalchemy.ForeignKey("account.id"), primary_key=True)
        wallet = orm.relationship(Wallet, cascade=cascade)

    Base.metadata.create_all(engine := sqlalchemy.create_engine(sqlite.url))
    with orm.Session(engine) as session, expect_refusal(strict and cascade == "all", r"refresh\(\) has dropped", caplog):
        with assent.Guard(key=None, strict=strict).consume(session, {"id": "1"}, consumer="rentals"):
            session.add(rental := Rental(wallet=Wallet(id="a", balance=100)))
            session.flush()
            rental.wallet.balance -= 30
            session.refresh(rental)
    assert sqlite.run("select balance from account") == ([(70,)] if cascade != "all" else [] if strict else [(100,)])
    engine.dispose()


@SESSION
@PEDANTIC
def test_pedantic_refuses_a_query_that_drops_a_change(run_consumer, caplog, strict):
    async def test(layer, guard, account):
        session = layer.handle
        for autoflush, populates in itertools.product((True, False), repeat=2):
            with expect_refusal(strict and populates and not autoflush, "populate_existing has dropped", caplog):
                async with consume(guard, layer, secrets.token_hex(8)):
                    await layer.execute(f"update account set balance = balance + 1 where id = '{account}'")
                    (row := session.get(stacks.Account, account)).balance += 10
                    query = session.query(stacks.Account).filter_by(id=account)
                    assert query.execution_options(autoflush=autoflush, populate_existing=populates).one() is row

    assert run_consumer(test) == (33 if strict else 34)


@SESSION
@PEDANTIC
def test_pedantic_refuses_an_update_that_drops_a_change(run_consumer, caplog, strict):
    async def test(layer, guard, account):
        session, update = layer.handle, sqlalchemy.update(stacks.Account).filter_by(id=account)
        for session.autoflush in True, False:
            with expect_refusal(strict and not session.autoflush, r"update\(\) has dropped", caplog):
                async with consume(guard, layer, secrets.token_hex(8)):
                    (row := session.get(stacks.Account, account)).balance += 10
                    assert session.execute(update.values(balance=stacks.Account.balance + 1)).rowcount == 1 and row

    assert run_consumer(test) == (11 if strict else 12)


@pytest.mark.parametrize("stack", [stack for stack in STACKS.args[1] if stack.layer is not stacks.Driver
                                   or not stack.driver.startswith(("asyncpg", "sqlite3"))], ids=str)  # which hide the count
@PEDANTIC
def test_a_comment_does_not_hide_an_update_of_no_row(run_consumer, caplog, strict):
    async def test(layer, guard, account):
        with expect_refusal(strict, "subtracted from no row", caplog):
            async with consume(guard, layer, secrets.token_hex(8)):
                for name in account, "missing":
                    await layer.execute(f"/* view=renew */ update account set balance = balance + 1 where id = '{name}'")

    assert run_consumer(test) == (0 if strict else 1)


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
@pytest.mark.parametrize("strict", ["pedantic"])
def test_an_update_that_adds_nothing_has_not_missed_its_row(run_consumer, caplog):
    async def test(layer, guard, account):
        with expect_silence(caplog):
            async with consume(guard, layer, secrets.token_hex(8)):
                for amount in 1, 0:
                    await layer.execute(f"update account set balance = balance + {amount} where id = '{account}'")

    assert run_consumer(test) == 1


def test_a_synchronous_block_does_not_stop_its_event_loop_for_ever(postgresql, monkeypatch):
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
        assert asyncio.run(credit_twice(lambda: stacks.resolve(None))) == [None, None]
        done, failure = asyncio.run(credit_twice(lambda: asyncio.sleep(0)))
    assert done is None and "lock timeout" in str(failure)
    assert postgresql.run(f"select balance from account where id = '{account}'")[0][0] == 3


@DJANGO
def test_the_name_of_the_header_has_any_case(run_consumer):
    async def test(layer, guard, account):
        for name in "Assent-Message-Id", "assent-message-id":
            with guard.consume("bank", {name: account, "id": name}, consumer="credits"):
                await layer.add(account, 1)

    assert run_consumer(test) == 1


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
def test_a_task_may_write_after_a_successful_block(run_consumer, caplog):
    async def test(layer, guard, account):
        async def credit(has_ended):
            await has_ended.wait()
            await layer.add(account, 10)
            await layer.end("commit")

        for context in assent.outside, contextlib.nullcontext:
            with expect_silence(caplog):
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

    with expect_silence(caplog):
        assert run_consumer(test) == 7


@SESSION
@PEDANTIC
def test_pedantic_refuses_a_compensation_that_skips_locked_rows(run_consumer, caplog, strict):
    async def test(layer, guard, account):
        for op in "action", "compensate":
            with expect_refusal(strict and op == "compensate", "SKIP LOCKED", caplog):
                with guard.enter(layer.handle, make_request(op, account, "5")) as call:
                    row = layer.handle.get(stacks.Account, account, with_for_update={"skip_locked": True})
                    row.balance += 1 if call.op == "action" else -1

    assert run_consumer(test) == (1 if strict else 0)
