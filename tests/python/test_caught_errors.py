"""A block that handles an error correctly passes the diagnostics, and one that cannot go on learns why."""
import asyncio
import concurrent.futures
import contextlib

import django.db
import pytest
import sqlalchemy
import stacks
from django.db import transaction
from servers import execute
from stacks import Account
from test_guard import expect_refusal, expect_silence

import assent
import assent.sqlalchemy

DJANGO = stacks.Stack(stacks.Django, stacks.DJANGO_POSTGRESQL, "postgresql")
ERRORS = sqlalchemy.exc.DBAPIError, django.db.DatabaseError, KeyError


@pytest.mark.parametrize("stack", [DJANGO, stacks.Stack(stacks.Connection, "psycopg", "postgresql")], ids=str)
@pytest.mark.parametrize("strict, plan, refusal", [
    ("pedantic", "credit debit both:fail", ""), ("pedantic", "credit debit both:miss", ""),
    ("pedantic", "credit one:blocked debit", ""), ("pedantic", "credit one:miss", "from no row"), ("all", "credit one:miss", ""),
    ("all", "credit one:fail debit", "half of a transfer"), ("all", "credit one:blocked credit debit", "half of a transfer"),
    (False, "credit one:fail debit", "")])
def test_an_attempt_that_is_repeated_or_rolled_back_everywhere(assent_client, bank, stack, caplog, strict, plan, refusal):
    """A prefix says how many databases have a savepoint around the attempt."""
    async def attempt(layer, verb):
        with transaction.atomic("bank") if layer.handle == "bank" else layer.handle.begin_nested():
            if verb == "blocked":
                execute(bank.connections[0], bank.sql(0))
                await layer.execute("set local lock_timeout = 1")
            await layer.execute(bank.sql(-1000 if verb == "fail" else -1) + " and false" * (verb == "miss"))
            raise KeyError

    async def test(layer):
        with engine.connect() as other, assent_client.transaction(wait=90, strict=strict) as tx:
            tx.join("postgresql", layer.handle)
            tx.join("mariadb", other)
            for savepoints, _, verb in (word.rpartition(":") for word in plan.split()):
                if savepoints:
                    with pytest.raises(ERRORS), other.begin_nested() if savepoints == "both" else contextlib.nullcontext():
                        await attempt(layer, verb)
                    bank.connections[0].rollback()
                else:
                    other.exec_driver_sql(bank.sql(1)) if verb == "credit" else await layer.execute(bank.sql(-1))

    engine = stacks.Connection("pymysql", bank.servers[1]).create_engine()
    with expect_refusal(bool(refusal), refusal, caplog):
        stack.run(bank.servers[0], test)
    engine.dispose()
    bank.check(*(100, 100) if refusal else (100 - plan.count("debit"), 100 + plan.count("credit")))


def test_close_old_connections_leaves_that_of_a_block(assent_client, bank):
    async def test(layer):
        with assent_client.transaction(wait=90) as tx:
            tx.join("postgresql", layer.handle)
            for _ in range(2):
                await layer.add(bank.account, 1)
                django.db.close_old_connections()

    DJANGO.run(bank.servers[0], test)
    bank.check(102, 100)


def test_a_repetition_may_reload_the_object_of_a_failed_transaction(assent_client, bank, caplog):
    async def test(layer):
        row = stacks.DjangoAccount.objects.using(layer.handle).get(id=bank.account)
        for amount in 1, 2:
            with contextlib.suppress(KeyError), assent_client.transaction(wait=90) as tx:
                tx.join("postgresql", layer.handle)
                row.refresh_from_db()
                row.balance += amount
                row.save()
                if amount == 1:
                    raise KeyError

    with expect_silence(caplog):
        DJANGO.run(bank.servers[0], test)
    bank.check(102, 100)


def test_a_repetition_that_merges_the_object_of_a_failed_transaction(assent_client, bank, caplog):
    server = bank.servers[0]
    engine = sqlalchemy.create_engine(server.url, creator=server.connect, poolclass=sqlalchemy.NullPool)
    row = Account(id=bank.account, balance=101)
    with expect_silence(caplog):
        for commits in False, True:
            with contextlib.suppress(KeyError):
                with assent.sqlalchemy.begin(assent_client.transaction(wait=90), {Account: ("postgresql", engine)}) as session:
                    session.merge(row)
                    if not commits:
                        raise KeyError
    bank.check(101, 100)


@pytest.mark.parametrize("stack", [one for one in stacks.list_stacks() if one.server == "mariadb"
                                   and one.layer is not stacks.Driver and not stacks.is_async(one.driver)], ids=str)
@pytest.mark.parametrize("repeats", [False, True])
def test_the_error_after_a_lost_connection_names_that_loss(assent_client, bank, stack, repeats):
    async def test(layer):
        with pytest.raises(Exception, match="the connection is lost"), assent_client.transaction() as tx:
            tx.join("mariadb", layer.handle)
            bank.servers[1].run(f"kill {tx._members[0].local.database.get_session()}")
            if repeats:
                with contextlib.suppress(Exception):
                    await layer.add(bank.account, 1)
                await layer.add(bank.account, 1)

    stack.run(bank.servers[1], test)
    bank.check(100, 100)


def test_a_wait_for_another_branch_in_the_same_database_names_it(assent_client, bank):
    with contextlib.closing(bank.servers[0].connect()) as second:
        with pytest.raises(Exception, match="two connections to one database"), assent_client.transaction(timeout_ms=5000) as tx:
            for connection in bank.connections[0], second:
                tx.join("postgresql", connection)
                execute(connection, bank.sql(1))
    bank.check(100, 100)


def test_sql_that_names_no_database_of_a_global_session(assent_client, bank):
    engine = sqlalchemy.create_engine(bank.servers[0].url, poolclass=sqlalchemy.NullPool)
    with pytest.raises(sqlalchemy.exc.UnboundExecutionError, match="bind_arguments"):
        with assent.sqlalchemy.begin(assent_client.transaction(), {Account: ("postgresql", engine)}) as session:
            one = session.scalar(sqlalchemy.text("select 1"), bind_arguments={"mapper": Account})
            session.execute(sqlalchemy.text("select 2"))
    assert one == 1


def test_a_global_session_whose_database_is_down(assent_client, caplog, tmp_path):
    engine = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/absent/bank")
    with expect_silence(caplog), pytest.raises(sqlalchemy.exc.OperationalError):
        assent.sqlalchemy.begin(assent_client.transaction(), {Account: ("postgresql", engine)}).__enter__()


def test_a_session_that_is_used_after_its_block(assent_client, bank):
    engine = sqlalchemy.create_engine(bank.servers[0].url, poolclass=sqlalchemy.NullPool)
    with assent.sqlalchemy.begin(assent_client.transaction(), {Account: ("postgresql", engine)}) as session:
        session.get(Account, bank.account).balance += 1
    with pytest.raises(sqlalchemy.exc.ResourceClosedError, match="after its block"):
        session.get(Account, bank.account)


@pytest.mark.parametrize("rolls_back", [False, True])
def test_a_global_session_that_catches_a_cancellation(assent_node, bank, rolls_back):
    async def test():
        engine = stacks.create_async_engine(bank.servers[0].url, poolclass=sqlalchemy.NullPool)
        async with assent.AsyncClient(assent_node.url) as client:
            async with assent.sqlalchemy.begin_async(client.transaction(), {Account: ("postgresql", engine)}) as session:
                await session.get(Account, bank.account)
                with pytest.raises(TimeoutError):
                    async with asyncio.timeout(0.05):
                        await session.execute(sqlalchemy.select(Account.id, sqlalchemy.func.pg_sleep(5)).limit(1))
                if rolls_back:
                    await session.rollback()
                    await session.get(Account, bank.account)

    with pytest.raises(Exception, match="a cancellation or timeout has interrupted a statement"):
        asyncio.run(test())


@pytest.mark.parametrize("rolls_back", [False, True])
def test_a_global_session_that_catches_a_deadlock(assent_client, bank, rolls_back):
    server, rival = bank.servers[1], bank.connections[1]
    engine = sqlalchemy.create_engine(server.url, creator=server.connect, poolclass=sqlalchemy.NullPool)
    execute(rival, f"insert into account select concat('{bank.account}', seq), 0 from seq_1_to_50")  # the larger one survives
    with concurrent.futures.ThreadPoolExecutor(1) as pool, pytest.raises(Exception, match="has rolled back the entire branch"):
        with assent.sqlalchemy.begin(assent_client.transaction(), {Account: ("mariadb", engine)}) as session:
            session.get(Account, bank.account, with_for_update=True)
            pool.submit(execute, rival, bank.sql(1))
            with pytest.raises(sqlalchemy.exc.OperationalError, match="Deadlock"):
                session.get(Account, f"{bank.account}1", with_for_update=True)
            if rolls_back:
                session.rollback()
    rival.rollback()
    bank.check(100, 100)
