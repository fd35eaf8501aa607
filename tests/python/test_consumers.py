"""Consumers on every stack."""
import asyncio
import contextlib
import secrets

import pytest
import stacks
from psycopg2 import connect
from psycopg2.extras import RealDictConnection
from psycopg2.pool import SimpleConnectionPool
from stacks import enter
from test_guard import expect_silence, make_request

import assent
from assent._databases import postgresql as _postgresql
from assent._participants import pruning as _pruning

STACKS = pytest.mark.parametrize("stack", [stack for stack in stacks.list_stacks() if stack.server != "mysql"], ids=str)
DRIVERS = [stack for stack in STACKS.args[1]
           if stack.layer is stacks.Driver and not stack.driver.startswith(("psycopg2", "sqlite"))]
DJANGO = pytest.mark.parametrize("stack", [stacks.Stack(stacks.Django, stacks.DJANGO_POSTGRESQL, "postgresql")], ids=str)


@pytest.fixture
def run_consumer(request, stack):
    """Calls a coroutine function with a layer, a guard and an account, and returns the balance."""
    server, account = request.getfixturevalue(stack.server), secrets.token_hex(8)
    guard = (assent.AsyncGuard if stacks.is_async(stack.driver) else assent.Guard)(key=None)
    server.run(f"insert into account values ('{account}', 0)")

    def run(test):
        stack.run(server, lambda layer: test(layer, guard, account))
        return server.run(f"select balance from account where id = '{account}'")[0][0]

    return run


def consume(guard, layer, message_id):
    return enter(guard.consume(layer.handle, {"id": message_id}, consumer="credits"))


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


@STACKS
def test_the_first_delivery_creates_the_table(run_consumer):
    async def test(layer, guard, account):
        guard = type(guard)(key=None, table=f"guard_{account}")
        for _ in range(2):
            async with consume(guard, layer, account) as is_first:
                if is_first:
                    await layer.add(account, 1)

    assert run_consumer(test) == 1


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
        for token in "5", "6":  # a plain refusal leaves no work
            with pytest.raises(assent.Refused, match="sold out"):
                async with enter(guard.enter(layer.handle, make_request("action", f"{account}+", token))):
                    await layer.execute("select 1")
                    raise error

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


@pytest.mark.parametrize("server", ["postgresql", "mariadb", "sqlite"])
def test_a_consumer_deletes_the_rows_whose_retention_has_passed(request, server, monkeypatch, caplog):
    def deliver(guard, message, **options):
        with guard.consume(connection, {"id": message}, consumer="credits", **options) as is_first:
            return is_first

    server, table = request.getfixturevalue(server), f"guard_{secrets.token_hex(4)}"
    monkeypatch.setattr(_pruning, "PAGE_ROWS", 3)
    with contextlib.closing(server.connect()) as connection:
        guard = assent.Guard(table=table)
        deliver(guard, "a forever")
        deliver(guard, "b long", keep_seconds=999_999_999)
        for message in "cdef":
            deliver(guard, message, keep_seconds=60)
        server.run(f"insert into {table} (xid, branch, state, token) values ('g', '01', 1, {2**62}), ('h', '01', 1, 1)")
        server.run(f"update {table} set update_time = '2020-01-01'")
        guard = assent.Guard(table=table)  # as after an hour
        assert [deliver(guard, "new", keep_seconds=60) for _ in range(5)] == [True, False, False, False, False]
        with pytest.raises(ValueError, match="keep_seconds"):
            deliver(guard, "bad", keep_seconds=0)
    assert [row[0] for row in server.run(f"select xid from {table} order by xid")] == ["a forever", "b long", "g", "h", "new"]
    assert not caplog.records
