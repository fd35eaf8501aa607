"""Messages that may not share the outcome of the writes around them, and sessions that end without a commit."""
import asyncio
import contextlib
import gc
import secrets

import pytest
import sqlalchemy
import stacks
import test_outbox
from django.db import connections, transaction
from processes import until
from sqlalchemy import orm
from stacks import Account, Django, Session, Stack, resolve
from test_outbox import STACKS, open_session

import assent

receiver, remove_tables = test_outbox.receiver, test_outbox.remove_tables
run = test_outbox.run


@contextlib.asynccontextmanager
async def run_in_other_transaction(layer, sql):
    if isinstance(layer, Django):
        connections.settings["other"] = connections.settings["bank"]
        try:
            with transaction.atomic("other"), connections["other"].cursor() as cursor:
                cursor.execute(sql)
                yield
        finally:
            connections["other"].close()
            del connections["other"], connections.settings["other"]
    else:
        await (other := Session(layer.driver, layer.server)).open()
        await other.execute(sql)
        yield
        await other.close()


def test_a_message_that_commits_before_the_writes_around_it_is_reported(run, caplog):
    async def test(sender):
        for has_written, is_declared in (True, False), (False, False), (True, True):
            sql = f"insert into account values ('{secrets.token_hex(8)}', 0)" if has_written else "select 1"
            with stacks.expect_report("logged" * (has_written > is_declared), "even if that rolls back", caplog):
                async with run_in_other_transaction(sender.layer, sql):
                    with assent.outside() if is_declared else contextlib.nullcontext():
                        async with sender.begin():
                            await sender.send("early")
        assert await sender.list_outcomes() == ["COMMITTED"] * 3

    run(test)


def test_a_message_beside_an_increment_of_no_row_is_reported(run, caplog):
    async def test(sender):
        account = secrets.token_hex(8)
        debit = f"update account set balance = balance - 5 where id = '{account}'"
        async with sender.begin():
            await sender.layer.execute(debit)
        for statements, report in ([], ""), ([debit], "logged"), ([debit, f"insert into account values ('{account}', 0)"], ""):
            with stacks.expect_report(report, "subtracted from no row of account", caplog):
                async with sender.begin():
                    for sql in statements:
                        await sender.layer.execute(sql)
                    await sender.send("paid")
        with stacks.expect_report("", "subtracted from no row", caplog):
            async with sender.begin():
                with contextlib.suppress(KeyError):
                    async with sender.nest():
                        await sender.layer.execute(debit + " and false")
                        raise KeyError
                await sender.send("the other items")
        assert await sender.list_outcomes() == ["COMMITTED"] * 4

    run(test)


@pytest.mark.parametrize("run", [stack for stack in STACKS if stack.server == "mariadb"], ids=str, indirect=True)
def test_a_message_after_a_failed_bulk_insert_is_reported(run, mariadb, caplog):
    async def test(sender):
        mariadb.run("create or replace table card (id int primary key)")
        for checks, report in (0, "logged"), (1, ""):
            with stacks.expect_report(report, "unique_checks", caplog):
                async with sender.begin():
                    await sender.layer.execute(f"set unique_checks = {checks}, foreign_key_checks = {checks}")
                    with pytest.raises(Exception, match=r"1062|1180"):
                        await sender.layer.execute("insert into card values (1), (1)")
                    await sender.send("paid")
        assert await sender.list_outcomes() == ["COMMITTED"] * 2

    run(test)


@pytest.mark.parametrize("run", [stack for stack in STACKS if stack.server == "mariadb"], ids=str, indirect=True)
def test_a_message_after_a_caught_deadlock_is_reported(run, caplog):
    async def test(sender):
        for code, report in (1213, "logged"), (1205, ""), (1020, "logged"), (1062, ""):
            with stacks.expect_report(report, "has caught a deadlock", caplog):
                async with sender.begin():
                    with pytest.raises(Exception, match=str(code)):
                        await sender.layer.execute(f"signal sqlstate 'HY000' set mysql_errno = {code}")
                    await sender.send("paid")
        assert await sender.list_outcomes() == ["COMMITTED"] * 4

    run(test)


@pytest.mark.parametrize("run", [stack for stack in STACKS if stack.server == "mariadb"], ids=str, indirect=True)
def test_a_message_after_a_procedure_that_rolls_back_is_reported(run, mariadb, caplog):
    async def test(sender):
        for body, report in ("do 1", ""), ("rollback", "logged"):
            mariadb.run(f"create or replace procedure decline() {body}")
            with stacks.expect_report(report, "follows a procedure", caplog):
                async with sender.begin():
                    await sender.layer.execute(f"insert into account values ('{secrets.token_hex(8)}', 0)")
                    await sender.layer.execute("call decline()")
                    await sender.send("paid")
        for sql, report in [("analyze table account", "logged"), ("/**/ /*!40000 alter table account enable keys */", "logged"),
                            ("drop temporary table if exists missing", ""), ("/* alter */ do 1", "")]:
            with stacks.expect_report(report, "has committed a message early", caplog):
                async with sender.begin():
                    await sender.send("early", key=None)
                    await sender.layer.execute(sql)
        assert await sender.list_outcomes() == ["COMMITTED"] * 6

    run(test)


@pytest.mark.parametrize("run", [Stack(Session, driver, "postgresql") for driver in ("psycopg", "psycopg2")], ids=str,
                         indirect=True)
def test_a_message_after_a_rollback_by_the_driver_is_reported(run, caplog):
    async def test(sender):
        for method, report in ("rollback", "logged"), ("cursor", ""):
            with stacks.expect_report(report, "the driver's connection has ended", caplog):
                async with sender.begin():
                    await sender.layer.execute(f"insert into account values ('{secrets.token_hex(8)}', 0)")
                    getattr(sender.layer.handle.connection().connection, method)()
                    await sender.send("paid")
        assert await sender.list_outcomes() == ["COMMITTED"] * 2

    run(test)


@pytest.mark.parametrize("run", [stack for stack in STACKS if stack.driver in ("pymysql", "mysqlclient")], ids=str, indirect=True)
def test_a_message_that_the_driver_commits_is_reported(run, caplog):
    async def test(sender):
        for method, status in [("commit", "COMMITTED"), ("begin", "COMMITTED"), ("cursor", "ROLLED_BACK")]:
            with stacks.expect_report("logged" * (method != "cursor"), "the driver's connection has ended", caplog):
                with contextlib.suppress(KeyError):
                    async with sender.begin():
                        await sender.send("paid", key=None)
                        raw = (connections["bank"] if sender.is_django else sender.layer.handle.connection()).connection
                        getattr(raw, method)()
                        raise KeyError
                async with sender.begin():
                    await sender.send("later")
            assert (await sender.list_outcomes())[-2:] == [status, "COMMITTED"]

    run(test)


@pytest.mark.parametrize("run", STACKS[:2], ids=str, indirect=True)
def test_a_message_beside_a_change_of_a_detached_object_is_reported(run, postgresql, caplog):
    async def test(sender):
        session = sender.layer.handle
        for method, balance in ("add", 1), ("merge", 1), ("outside", 0), ("", 0):
            postgresql.run("insert into account values (%s, 0)", [account := secrets.token_hex(8)])
            row = await resolve(session.get(Account, account))
            await resolve(session.close())
            with stacks.expect_report("" if method else "logged", "belongs to no session", caplog):
                async with sender.begin():
                    await sender.send("paid")
                    with assent.outside() if method == "outside" else contextlib.nullcontext():
                        row.balance += 1
                    if balance:
                        await resolve(getattr(session, method)(row))
            assert postgresql.balance(account) == balance
        with stacks.expect_report("", "belongs to no session", caplog):  # an earlier transaction has changed it
            async with sender.begin():
                await sender.send("paid")
        assert await sender.list_outcomes() == ["COMMITTED"] * 5

    run(test)


@pytest.mark.parametrize("run", STACKS[1:2], ids=str, indirect=True)
def test_a_message_after_a_write_that_precedes_the_begin_is_reported(run, postgresql, caplog):
    async def test(sender):
        for is_early in True, False:
            account = secrets.token_hex(8)
            with stacks.expect_report("logged" * is_early, "raw connection of asyncpg", caplog), contextlib.suppress(KeyError):
                async with sender.begin():
                    raw = (await (await sender.layer.handle.connection()).get_raw_connection()).driver_connection
                    await (raw if is_early else sender.layer).execute("select 1")
                    await raw.execute("insert into account values ($1, 0)", account)
                    await sender.send("paid")
                    raise KeyError
            assert bool(postgresql.run("select 1 from account where id = %s", [account])) == is_early

    run(test)


@pytest.mark.parametrize("run", [stack for stack in STACKS if stack.server == "postgresql"], ids=str, indirect=True)
def test_lastval_after_a_message_is_reported(run, postgresql, caplog):
    async def test(sender):
        postgresql.run("create sequence if not exists receipt start 1000000")
        for script in "draw send", "send draw", "draw":
            with stacks.expect_report("logged" * script.endswith("send"), "lastval() follows", caplog):
                async with sender.begin():
                    for action in script.split():
                        await (sender.send("paid") if action == "send" else sender.layer.execute("select nextval('receipt')"))
                    assert (await sender.layer.execute("select LASTVAL()") < 1000000) == script.endswith("send")
        assert await sender.list_outcomes() == ["COMMITTED"] * 2

    run(test)


@pytest.mark.parametrize("run", [stacks.Stack(stacks.Session, "psycopg", "postgresql")], ids=str, indirect=True)
def test_a_session_that_tasks_share_is_reported(run, caplog):
    async def send(sender, scope):
        session = sqlalchemy.orm.scoped_session(lambda: sender.layer.handle, scope)
        sender.outbox.send(session, sender.receiver.url, "paid")
        session.rollback()

    async def test(sender):
        with stacks.expect_report("", "whose tasks share it", caplog):
            await send(sender, None)  # without an event loop
        for scope, report in (asyncio.current_task, ""), (None, "logged"):
            with stacks.expect_report(report, "whose tasks share it", caplog):
                asyncio.run(send(sender, scope))

    run(test)


def test_closing_a_session_with_messages_is_reported(assent_client, resources, receiver, monkeypatch):
    """Closing is a way to discard other writes.  Without any, after a commit, it can only be a mistake."""
    monkeypatch.setattr("assent._integrations.sqlalchemy.outbox.warn_once", (warnings := []).append)
    for server in resources:
        outbox = assent.Outbox(assent_client, server.name)
        assent_client.request("POST", f"resource/{server.name}/outbox/create")
        for end in "commit", "rollback", "raise", "savepoint", "write", "first", "close":
            warnings.clear()
            fails = end in ("savepoint", "close")
            expected = pytest.raises(assent.Error, match="without commit") if fails else contextlib.suppress(KeyError)
            with expected, open_session(server) as session:
                if end != "first":
                    session.add(account := Account(id=secrets.token_hex(8), balance=0))
                    session.commit()
                    assert account.balance == 0  # this read begins the next transaction
                if end == "write":
                    account.balance = 1
                xid = outbox.send(session, receiver.url, 1, key="k")
                if end == "raise":
                    raise KeyError
                if end in ("commit", "rollback"):
                    getattr(session, end)()
                if end == "savepoint":
                    session.begin_nested().rollback()
            assert len(warnings) == (end in ("write", "first")), end
            assert assent_client.state(xid, wait=100).status == ("COMMITTED" if end == "commit" else "ROLLED_BACK")


def test_closing_a_session_on_a_connection_or_in_a_handler_is_reported(assent_client, resources, receiver, caplog):
    outbox = assent.Outbox(assent_client, resources[0].name)
    assent_client.request("POST", f"resource/{resources[0].name}/outbox/create")
    with open_session(resources[0]) as other, other.get_bind().connect() as connection:
        with pytest.raises(assent.Error, match="without commit"), orm.Session(connection) as session:
            session.commit()
            outbox.send(session, receiver.url, 1)
    try:
        raise KeyError
    except KeyError:
        with stacks.expect_report("logged", "without commit()", caplog), open_session(resources[0]) as session:
            outbox.send(session, receiver.url, 1)


def test_the_sessions_of_a_connection_keep_the_order_of_their_sends(assent_client, resources, receiver, caplog):
    for server in resources:
        outbox, key = assent.Outbox(assent_client, server.name), secrets.token_hex(8)
        assent_client.request("POST", f"resource/{server.name}/outbox/create")
        with stacks.expect_report("", "commit", caplog), open_session(server) as other, other.get_bind().connect() as connection:
            first, second = orm.Session(connection), orm.Session(connection)
            for _ in range(2):  # the sessions outlive the first transaction
                with connection.begin():
                    xids = [outbox.send(session, receiver.url, 1, key=key) for session in (first, second, first)]
                states = [assent_client.state(xid, wait=100) for xid in xids]
                times = [assent_client.request("GET", f"transaction/{state.xid}")["finishedUs"] for state in states]
                assert times == sorted(times)


def test_closing_a_session_that_is_a_savepoint_is_reported(assent_client, resources, receiver, caplog):
    outbox = assent.Outbox(assent_client, resources[0].name)
    for mode, end, status in [("create_savepoint", "close", "ROLLED_BACK"), ("create_savepoint", "rollback", "ROLLED_BACK"),
                              ("create_savepoint", "commit", "COMMITTED"), ("conditional_savepoint", "close", "COMMITTED")]:
        is_lost = (mode, end) == ("create_savepoint", "close")
        with stacks.expect_report("logged" * is_lost, "without commit()", caplog), open_session(resources[0]) as outer:
            with orm.Session(outer.connection(), join_transaction_mode=mode) as session:
                xid = outbox.send(session, receiver.url, 1)
                session.begin_nested().commit()
                getattr(session, end)()
            outer.commit()
        assert assent_client.state(xid, wait=100).status == status


def test_two_sessions_may_send_on_one_connection(assent_client, resources, receiver, caplog):
    for server in resources:
        outbox = assent.Outbox(assent_client, server.name)
        with stacks.expect_report("", "has ended", caplog), open_session(server) as outer:
            sessions = [orm.Session(outer.connection()) for _ in range(2)]
            xids = [outbox.send(session, receiver.url, 1) for session in sessions]
            outer.commit()
        assert [assent_client.state(xid, wait=100).status for xid in xids] == ["COMMITTED"] * 2


@pytest.mark.filterwarnings("ignore")
def test_a_session_that_is_dropped_with_messages_logs_an_error(assent_client, resources, receiver, caplog):
    engine = sqlalchemy.create_engine(resources[0].url)
    xid = assent.Outbox(assent_client, "postgresql").send(orm.Session(engine), receiver.url, 1)
    gc.collect()
    assert [record.levelname for record in caplog.records if "without commit" in record.message] == ["ERROR"]
    assert assent_client.state(xid, wait=100).status == "ROLLED_BACK"
    engine.dispose()


@pytest.mark.parametrize("sends_first", [True, False])
def test_an_update_that_sqlalchemy_skips_is_reported(assent_client, resources, receiver, monkeypatch, sends_first):
    def assign(balance, unlocked="warn", key="k", **options):
        outbox = assent.Outbox(assent_client, "postgresql", unlocked=unlocked)
        with open_session(resources[0]) as session, session.begin():
            account = session.get(Account, account_id, **options)
            if sends_first:
                outbox.send(session, receiver.url, balance, key=key)
            account.balance = balance
            if not sends_first:
                session.flush()
                outbox.send(session, receiver.url, balance, key=key)

    monkeypatch.setattr("assent._outbox.outbox.warn_once", (warnings := []).append)
    resources[0].run("insert into account values (%s, 0)", [account_id := secrets.token_hex(8)])
    assign(1)
    assign(1, with_for_update=True)
    assign(1, "allow")
    assign(1, key=None)
    assert not warnings
    with pytest.raises(assent.Error, match="Account.balance"):
        assign(1, "fail")
    assign(1)
    assert len(warnings) == 1 and "Account.balance was assigned the value that it had" in warnings[0]
    with pytest.raises(ValueError, match="unlocked"):
        assign(1, "strict")
    until(lambda: len(receiver) >= 5, "all but the failed one arrive")


class Ticket(stacks.Base):
    __tablename__ = "unflushed_ticket"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)


def test_a_key_that_may_be_an_unflushed_id_is_reported(assent_client, resources, receiver, caplog):
    outbox = assent.Outbox(assent_client, "postgresql")
    with open_session(resources[0]) as session:
        Ticket.__table__.create(session.connection())
        for given, has_key, report in (None, True, "logged"), (None, False, ""), (100, True, ""):
            session.add(ticket := Ticket(id=given))
            with stacks.expect_report(report, "has not been flushed", caplog):
                outbox.send(session, receiver.url, **{"key": ticket.id} if has_key else {})
            session.flush()
        with stacks.expect_report("", "has not been flushed", caplog):
            outbox.send(session, receiver.url, key=None)
        session.rollback()
