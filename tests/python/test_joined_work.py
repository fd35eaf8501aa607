"""What a joined request cannot see or undo, and the local transactions of its handler."""
import concurrent.futures
import contextlib
import functools
import importlib
import itertools
import secrets
import threading
import unittest.mock
import zlib

import django.conf
import django.contrib.sessions.backends.db
import django.core.cache.backends.db
import django.core.signals
import django.db
import pytest
import servers
import sqlalchemy
import test_joined_requests
import test_propagation
from django.core.cache import cache
from django.db import connections, transaction
from django.db.backends.signals import connection_created
from processes import until
from sqlalchemy import orm
from stacks import Account, Connection, DjangoAccount, expect_report
from test_joined_requests import SEVERAL, run_locally
from test_propagation import KEY, for_services
from test_scope import READ, UPDATE
from test_stacks import admin, mysql_resource  # noqa: F401

import assent
import assent.fastapi
from assent._base import scope as _scope
from assent._databases import sql_text as _sql_text
from assent._diagnostics import unseen_writes as _unseen_writes

caller, client = test_joined_requests.caller, test_joined_requests.client
no_atomic_requests, service = test_joined_requests.no_atomic_requests, test_joined_requests.service
settings = test_joined_requests.settings


@for_services("fastapi-psycopg", "django-wsgi")
def test_a_table_that_an_earlier_request_has_changed(caller, service, settings, monkeypatch, caplog):
    def execute(_):
        with contextlib.ExitStack() as stack:
            run_sql = (stack.enter_context(service.engine.begin()).exec_driver_sql if service.engine else
                       connections["joined"].cursor().execute)
            with assent.outside() if "declared" in statement else contextlib.nullcontext():
                run_sql(statement)

    service.server.run("create table if not exists entry (account_id varchar(64))")
    monkeypatch.setattr(_unseen_writes, "WORDS_MAX", 0)  # a lookup would replace the table's `is_indirect`
    service.then, insert = execute, "insert into entry values ('account')"
    for first, second, settings.policy, is_indirect, report in [
            (insert, "select count(*) from entry", "warn", False, "logged"),
            (insert, "delete from entry where account_id is null and 1 = 0", "refuse", False, "refused"),
            (insert, "select count(*) from entry", "allow", False, ""),
            (insert, "select count(*) as declared from entry", "refuse", False, ""),
            (insert, f"{insert} returning entry.account_id", "refuse", False, ""),
            (insert, "select 'entry' from account", "refuse", False, ""),
            ("select 1 from entry", "select 1 from entry", "refuse", False, ""),
            (insert, "select 1 from account", "warn", True, "logged")]:
        monkeypatch.setitem(_unseen_writes.is_indirect, service.server.name, is_indirect)
        with expect_report(report, "does not see that change", caplog), caller.client.transaction(wait=90):
            for statement in first, second:
                caller.http.post("/hook")
    name, statement, settings.policy = service.server.name, insert, "refuse"
    for is_indirect, report in (False, ""), (True, "logged"):
        monkeypatch.setitem(_unseen_writes.is_indirect, name, is_indirect)
        with expect_report(report, "a trigger, view or routine", caplog), caller.client.transaction(wait=90):
            assert [caller.http.post("/hook").status_code for _ in range(2)] == [200, 200]
    settings.policy = "warn"
    assert caller.sent[-1].headers["Assent-Written-Tables"].count(f"{zlib.crc32(f'{name}/entry'.encode()):08x}") == 1
    del _unseen_writes.is_indirect[name]
    service.server.run("create or replace view entries as select * from entry")
    with contextlib.closing(service.server.connect()) as connection:
        for statement, own in (insert, "select 1 from entries"), ("select 1 from entry", insert):  # the caller shares it
            with expect_report("logged", "does not see that change", caplog), caller.client.transaction(wait=90) as tx:
                tx.join(name, connection)
                actions = [lambda: caller.http.post("/hook"), lambda: servers.execute(connection, own)]
                for action in actions[::1 if statement == insert else -1]:
                    action()
    with pytest.raises(ValueError, match="must be"):
        assent.fastapi.JoinMiddleware(None, engines={}, client=caller.client, key=KEY, unseen_writes=True)


def test_a_step_that_uses_a_table_of_its_callers_branch(client, resources, caplog):
    def count(connection, table: str):
        servers.execute(connection, f"select count(*) from {table}")

    for server in resources:
        server.run("create table if not exists entry (account_id varchar(64))")
        steps = assent.Steps(functools.partial(server.connect), url="http://127.0.0.1:1", key=KEY)
        step = steps.saga_step(compensate=count)(count)
        with contextlib.closing(server.connect()) as connection:
            for table, report in ("entry", "logged"), ("account", ""):
                with expect_report(report, "does not see that change", caplog), client.transaction() as tx:
                    tx.join(server.name, connection)
                    servers.execute(connection, "insert into entry values ('')")
                    step(table)


@for_services("fastapi-psycopg", "django-wsgi", "django-asgi")
def test_a_write_around_the_requests_transaction(caller, service, monkeypatch, caplog):
    def write(**_):
        try:
            with context():
                if service.engine:
                    with service.engine.begin() as connection:
                        connection.execute(sqlalchemy.insert(Account).values(id=name, balance=0))
                else:
                    DjangoAccount.objects.using("joined").create(id=name, balance=0)
        except assent.Error:
            assert is_strict == "all"
        finally:
            done.append(name)

    rows = [("before", contextlib.nullcontext, False, "logged"), ("before", assent.outside, False, "")]
    if not service.engine:
        rows += [("after", contextlib.nullcontext, False, "logged"), ("after", contextlib.nullcontext, True, "logged"),
                 ("after", assent.outside, True, ""), ("after", contextlib.nullcontext, "all", "logged"),
                 ("after", assent.outside, "all", "")]
    for when, context, is_strict, report in rows:
        name, done = secrets.token_hex(8), []
        monkeypatch.setattr(django.conf.settings, "ASSENT_STRICT", is_strict, raising=False)
        service.before = write if when == "before" else int
        if when == "after":
            django.core.signals.request_finished.connect(write)
        with expect_report(report, "before or after a joined request", caplog), caller.client.transaction(wait=90):
            caller.credit(0)
            until(lambda: done, "the write has been tried")
        django.core.signals.request_finished.disconnect(write)
        assert bool(service.server.run("select 1 from account where id = %s", [name])) != bool(is_strict == "all" and report)


@for_services("django-wsgi")
def test_a_table_without_transactions_flags_the_callers_rollback(caller, service, caplog):
    def write(alias):
        connections[alias].cursor().execute("insert into visit values (1)")

    service.server.run("create table if not exists visit (n int) engine = MyISAM")
    service.then = write
    with expect_report("logged", "has no transactions", caplog), pytest.raises(KeyError), caller.debit():
        assert caller.credit().status_code == 200
        raise KeyError
    caller.check_rollback(outcome="HEURISTIC")


@pytest.mark.parametrize("server", ["mariadb", "mysql"])
def test_a_table_without_transactions_causes_a_warning_before_any_rollback(request, client, server, caplog):
    request.getfixturevalue("resources" if server == "mariadb" else "mysql_resource")
    database = request.getfixturevalue(server)
    database.run("create table if not exists visit (n int) engine = MyISAM")
    with contextlib.closing(database.connect()) as connection:
        for sql, report in ("select * from visit", ""), ("insert into visit values (1)", "logged"):
            _scope.call_stacks.clear()
            with expect_report(report, "has no transactions", caplog), client.transaction() as tx:
                tx.join(server, connection)
                servers.execute(connection, sql)


def test_the_warning_of_an_earlier_rollback_does_not_count(resources, client, mariadb):
    mariadb.run("create table if not exists visit (n int) engine = MyISAM")
    with contextlib.closing(mariadb.connect()) as connection:
        for sql in "begin", "insert into visit values (1)", "rollback":
            servers.execute(connection, sql)
        with pytest.raises(KeyError) as raised, client.transaction() as tx:
            tx.join("mariadb", connection)
            raise KeyError
    assert (getattr(raised.value, "__notes__", []), client.state(tx.xid, wait=90).outcome) == ([], "")


@for_services("fastapi-psycopg", "fastapi-asyncpg", "django-asgi")
def test_local_settings_end_with_the_applications_transaction(caller, service, no_atomic_requests):
    show = "select current_setting('search_path'), current_setting('app.tenant', true)"
    run_locally(service, ["SET LOCAL search_path = t2", "select set_config('app.tenant', 'acme', true)", show], [show],
                ["set local search_path to t3"])
    with caller.debit():
        caller.http.post("/hook")
    assert list(map(tuple, service.found[2:4])) == [("t2", "acme"), ('"$user", public', "")]


@for_services("fastapi-psycopg")
def test_a_session_gets_no_setting_of_another(caller, service):
    def work(_):
        with orm.Session(service.engine) as first:
            first.connection(execution_options={"schema_translate_map": {None: "missing"}})
            first.execute(sqlalchemy.text("set local app.tenant = 'first'"))
            with orm.Session(service.engine) as second:
                seen.extend([second.get(Account, caller.account).balance, second.scalar(show)])
            seen.extend([first.scalar(show), first.connection().get_execution_options()["schema_translate_map"][None]])
        with service.engine.connect() as connection:
            connection.exec_driver_sql("select set_config('app.tenant', 'third', true)")
            seen.extend([connection.scalar(show), connection.scalar(sqlalchemy.select(sqlalchemy.func.count(Account.id))) > 0])

    service.then, seen, show = work, [], sqlalchemy.text("select current_setting('app.tenant')")
    with caller.debit():
        caller.http.post("/hook")
    assert seen == [100, "", "first", "missing", "third", True]


@for_services("django-asgi", "django-wsgi")
def test_django_may_catch_the_error_of_an_insert_or_of_a_deferred_constraint(caller, service, no_atomic_requests):
    def work(alias):
        with pytest.raises(django.db.IntegrityError):
            DjangoAccount.objects.using(alias).create(id=caller.account, balance=0)
        if service.server.name == "postgresql":
            with pytest.raises(django.db.IntegrityError), django.db.transaction.atomic(alias):
                connections[alias].cursor().execute("insert into ticket values (1), (1)")
        DjangoAccount.objects.using(alias).filter(id=caller.account).update(balance=125)

    if service.server.name == "postgresql":
        service.server.run("create table if not exists ticket (n int unique deferrable initially deferred)")
    service.then = work
    with caller.debit():
        caller.http.post("/hook")
    assert caller.read_balances() == (75, 125)


@for_services("django-wsgi")
@pytest.mark.parametrize("is_partial", [False, True])
def test_django_may_catch_an_invalid_value_unless_half_of_an_atomic_stays(caller, service, no_atomic_requests, is_partial):
    def work(alias):
        accounts = DjangoAccount.objects.using(alias).filter(id=caller.account)
        with pytest.raises(ValueError), transaction.atomic(alias, savepoint=False) if is_partial else contextlib.nullcontext():
            accounts.update(balance=125)
            accounts.update(balance="many")

    service.then = work
    with pytest.raises(assent.Error) if is_partial else contextlib.nullcontext(), caller.debit():
        caller.http.post("/hook")
    assert caller.read_balances() == ((100, 100) if is_partial else (75, 125))


@for_services("fastapi-psycopg", "fastapi-pymysql")
def test_a_shared_snapshot_and_an_early_unlock_are_logged(caller, service, caplog):
    read, is_mysql = READ.format(caller.account), service.server.name != "postgresql"
    lock = ["select get_lock('a', 1)", "select release_lock('a')"] if is_mysql else [
        "select pg_advisory_lock(1)", "select pg_advisory_unlock(1)"]
    for transactions, message, report in [([[read, read]], SEVERAL, ""), ([lock], "releases an advisory", "logged"),
                                          ([[read], [read]], SEVERAL, "logged" * is_mysql)]:
        run_locally(service, *transactions)
        with expect_report(report, message, caplog), caller.client.transaction():
            caller.http.post("/hook")


@for_services("fastapi-psycopg")
def test_a_tried_lock_that_an_earlier_request_may_hold_is_logged(caller, service, caplog):
    run_locally(service, ["select pg_try_advisory_xact_lock(1)", "insert into account values (md5(random()::text), 0)"])
    for count, report in (1, ""), (2, "logged"):
        with expect_report(report, "tries a lock", caplog), caller.client.transaction(wait=90):
            for _ in range(count):
                caller.http.post("/hook")


@for_services(*test_propagation.KINDS)
def test_a_request_that_writes_is_one_local_transaction(caller, service, settings, no_atomic_requests, caplog):
    read, update = READ.format(caller.account), UPDATE.format(caller.account)
    has_snapshot = service.kind == "fastapi-pymysql"  # Django chooses READ COMMITTED
    after_read = "logged" * (has_snapshot or not service.engine)  # a dependency has a session of its own
    for transactions, settings.policy, report in [
            ([[read, update, read]], "refuse", ""), ([[read], [update]], "warn", after_read), ([[read], [update]], "allow", ""),
            ([[read], [update]], "refuse", "refused" if has_snapshot else after_read),
            ([[f"{read} for update"], [update]], "warn", "logged"),
            ([[update], [read]], "refuse", "")]:
        run_locally(service, *transactions)
        with expect_report(report, f"POST /hook {SEVERAL}", caplog), caller.client.transaction(wait=90):
            caller.http.post("/hook")
    assert service.server.balance(caller.account) == 106 - has_snapshot


@for_services("fastapi-psycopg", "fastapi-pymysql", "django-wsgi")
def test_statements_outside_a_session_or_atomic(caller, service, settings, no_atomic_requests, caplog):
    def work(alias):
        with service.engine.connect() if service.engine else connections[alias].cursor() as handle:
            for sql in statements:
                if sql != "commit":
                    (handle.exec_driver_sql if service.engine else handle.execute)(sql.format(caller.account))
                elif service.engine:
                    handle.commit()

    service.then = work
    for statements, report in ([READ, READ, UPDATE, "commit"], ""), ([UPDATE, "commit", READ, UPDATE, "commit"], "logged"):
        with expect_report(report, SEVERAL, caplog), caller.client.transaction(wait=90):
            caller.http.post("/hook")
    if service.engine:
        service.engine.update_execution_options(isolation_level="AUTOCOMMIT")
        settings.policy = "refuse"
        for statements, report in ([READ, UPDATE], ""), ([UPDATE, READ], ""), ([UPDATE, READ, UPDATE], "logged"):
            with expect_report(report, SEVERAL, caplog), caller.client.transaction(wait=90):
                caller.http.post("/hook")


def test_reflection_beside_the_transaction_misses_nothing(assent_client, bank, caplog):
    engines = [Connection(driver, server).create_engine() for driver, server in zip(("psycopg", "pymysql"), bank.servers)]
    with expect_report("", "is used beside a transaction", caplog), assent_client.transaction() as tx:
        bank.transfer(tx)
        for engine in engines:
            assert sqlalchemy.inspect(engine).has_table("account")
            assert "balance" in sqlalchemy.Table("account", sqlalchemy.MetaData(), autoload_with=engine).columns
            engine.dispose()


@for_services("fastapi-psycopg", "django-wsgi")
def test_work_beside_the_transaction_misses_its_writes(caller, service, settings, caplog):
    def read(_):
        if service.engine:
            with service.engine.connect() as connection:
                connection.exec_driver_sql("select 1")
        else:
            with contextlib.closing(connections["joined"].copy()) as other:
                other.cursor().execute("select 1")

    def read_outside(_):
        with assent.outside(independent=is_independent):
            read(None)

    settings.policy = "refuse"
    for has_written, is_independent, report in (False, False, ""), (True, False, "logged"), (True, True, ""):
        with expect_report(report, "is used beside a transaction", caplog), caller.client.transaction(wait=90):
            service.then = read_outside
            assert (caller.credit() if has_written else caller.http.get("/hook")).status_code == 200
        with expect_report(report, "is used beside a transaction", caplog), caller.client.transaction(wait=90):
            service.then = lambda _: None
            assert (caller.credit() if has_written else caller.http.get("/hook")).status_code == 200
            with assent.outside(independent=is_independent):
                assert caller.http.get("/hook").status_code == 200


@for_services("fastapi-psycopg", "django-wsgi")
def test_a_caller_can_use_its_own_table_again_after_a_request(caller, service):
    with caller.debit(strict="all"):
        assert caller.credit().status_code == 200
        servers.execute(caller.connection, f"update account set balance = balance - 1 where id = '{caller.account}'")
    assert caller.read_balances() == (74, 125)


@for_services("fastapi-psycopg", "fastapi-pymysql")
def test_a_callers_lock_outlasts_the_commit_of_its_request(caller, service, monkeypatch):
    async def commit(local, original=assent._databases.local.Local.commit):
        seen.append(service.server.balance(caller.account))
        await original(local)

    seen = []
    monkeypatch.setattr(assent._transactions.transaction, "FINISH_MS", 30_000)  # a busy machine must not end the wait
    monkeypatch.setattr(assent._databases.local.Local, "commit", commit)
    for _ in range(10):
        with caller.debit():
            assert caller.credit(1).status_code == 200
            servers.execute(caller.connection, f"update account set balance = 100 where id = '{caller.account}'")
    assert seen == list(range(101, 111))


@for_services("fastapi-psycopg", "fastapi-pymysql", "django-wsgi")
def test_a_handler_cannot_leave_its_branch_through_the_driver(caller, service):
    def work(alias):
        if not service.engine:
            connections[alias].connect()
            connections[alias].cursor().execute(UPDATE.format(caller.account))
            return
        with service.engine.connect() as connection:
            connection.connection.cursor().execute(UPDATE.format(caller.account))
            connection.connection.commit()

    service.then = work
    with pytest.raises(assent.Error, match="responded with 500"), caller.debit():
        caller.http.post("/hook")
    caller.check_rollback()


@for_services("fastapi-pymysql")
def test_an_update_of_no_row_is_no_uncommitted_change(caller, service, caplog):
    def work(_):
        with orm.Session(service.engine) as session:
            session.execute(sqlalchemy.text(UPDATE.format("missing")))

    service.then = work
    with expect_report("", "a session was closed", caplog), caller.client.transaction():
        caller.http.post("/hook")


@for_services("fastapi-psycopg", "fastapi-pymysql")
def test_an_update_of_a_row_that_was_read_during_another_transactions_change(caller, service, caplog):
    """As under a lock of the application, which ends with the first request."""
    def order():
        with contextlib.suppress(assent.Error), caller.client.transaction(wait=90):  # MariaDB may refuse the update
            caller.credit()

    _unseen_writes.races.clear()
    until(lambda: not service.server.list_prepared(), "no branch is prepared")
    with expect_report("", "has read without a lock", caplog):
        order()
        order()
    has_read, has_committed = threading.Event(), threading.Event()
    with expect_report("logged", "has read without a lock", caplog), concurrent.futures.ThreadPoolExecutor(1) as pool:
        with caller.client.transaction(wait=90):
            caller.credit()
            service.then = lambda _: has_read.set() or has_committed.wait(120)  # before the flush
            with assent.outside():
                second = pool.submit(order)
            assert has_read.wait(120)
        has_committed.set()
        second.result()


@for_services("fastapi-psycopg", "fastapi-pymysql")
@pytest.mark.parametrize("lock, report", [("", "logged"), (" for update", "")])
def test_an_insert_that_follows_a_check_during_another_transactions_insert(caller, service, caplog, lock, report):
    def redeem(_):
        with service.engine.begin() as connection:
            connection.exec_driver_sql(f"select 1 from account where id = '{next(locked)}'{lock}")
            connection.exec_driver_sql("select count(*) from account where id = 'voucher'")
            connection.exec_driver_sql(f"insert into account values ('{secrets.token_hex(8)}', 0)")

    def order():
        with caller.client.transaction(wait=90):
            caller.http.post("/hook")

    service.server.run(f"insert into account values ('{caller.account}0', 0), ('{caller.account}1', 0)")
    service.then, locked = redeem, itertools.cycle([f"{caller.account}0", f"{caller.account}1"])
    _unseen_writes.races.clear()
    until(lambda: not service.server.list_prepared(), "no branch is prepared")
    with expect_report("", "rely on a unique key", caplog):
        order()
        order()
    for _ in range(2):  # one handler's warning does not hide that of another
        with expect_report(report, "rely on a unique key", caplog), caller.client.transaction(wait=90):
            caller.http.post("/hook")
            with assent.outside(), concurrent.futures.ThreadPoolExecutor(1) as pool:
                pool.submit(order).result()
        assert (f"at {__name__}:" in caplog.text) == bool(report)


@for_services("fastapi-psycopg", "fastapi-pymysql")
@pytest.mark.parametrize("read, change, report", [
    ("balance from account where id = '{}'", "balance - 1 where", "logged"),
    ("* from account where id = '{}'", "(account.balance-1) where", "logged"),
    ("balance from account where id = '{}' for update", "balance - 1 where", ""),
    ("balance from account where id = '{}'", "balance - 1 where balance > 0 and", ""),
    ("balance from account where id = '{}'", "balance + 1 where", "logged"),
    ("id, balance from account where id = '{}'", "balance + 1 where", ""),
    ("count(*) from account where id = '{}'", "balance - 1 where", "")])
def test_a_debit_that_follows_a_check_during_another_transactions_change(caller, service, caplog, read, change, report):
    def withdraw(_):
        account = next(accounts)
        with service.engine.begin() as connection:
            connection.exec_driver_sql(f"select {read.format(account)}")
            connection.exec_driver_sql(f"update account set balance = {change} id = '{account}'")

    def order():
        with caller.client.transaction(wait=90):
            caller.http.post("/hook")

    service.server.run(f"insert into account values ('{caller.account}0', 9), ('{caller.account}1', 9)")
    service.then, accounts = withdraw, itertools.cycle([f"{caller.account}0", f"{caller.account}1"])
    _unseen_writes.races.clear()
    until(lambda: not service.server.list_prepared(), "no branch is prepared")
    with expect_report("", "subtracts from", caplog):
        order()
        until(lambda: not service.server.list_prepared(), "no branch is prepared")
        order()
    with expect_report(report, "subtracts from", caplog), caller.client.transaction(wait=90):
        caller.http.post("/hook")
        with assent.outside(), concurrent.futures.ThreadPoolExecutor(1) as pool:
            pool.submit(order).result()


@pytest.mark.parametrize("sql, changes", [("update a set somewhere = 1, n = n - 1 where(id = 1)", "somewhere = 1, n = n - 1 "),
                                          ("update a set where_to = 1, n = n - 1", "where_to = 1, n = n - 1")])
def test_a_column_is_not_taken_for_the_condition(sql, changes):
    assert _sql_text.split_condition(sql)[0] == f"update a set {changes}"


@for_services("fastapi-psycopg", "fastapi-asyncpg", "django-wsgi")
@pytest.mark.parametrize("written, read", [("memo", "new_memos"), ("new_memos", "memo")])
def test_a_view_that_is_newer_than_the_last_lookup(caller, service, monkeypatch, caplog, written, read):
    def order(*statements):
        with caller.client.transaction(wait=90):
            for statement in statements:
                run_locally(service, [statement])
                assert caller.http.post("/hook").status_code == 200

    service.server.run("drop view if exists new_memos")
    service.server.run("create table if not exists memo (id int)")
    for name in "table_hashes", "is_indirect", "known_words":
        monkeypatch.setattr(_unseen_writes, name, {})
    order("insert into memo values (1)", "select count(*) from memo")
    service.server.run("create view new_memos as select * from memo")
    _unseen_writes.is_indirect[service.server.name] = False  # other tests may have left such objects
    try:
        with expect_report("logged", "do both in one request", caplog):
            order(f"insert into {written} values (1)", f"select count(*) from {read}")
    finally:
        service.server.run("drop view new_memos")


@for_services("fastapi-psycopg", "django-wsgi")
def test_a_cascade_that_is_newer_than_the_last_lookup(caller, service, monkeypatch, caplog):
    def order():
        with caller.client.transaction(wait=90):
            for statement in "delete from basket", "select count(*) from line":
                run_locally(service, [statement])
                assert caller.http.post("/hook").status_code == 200
        return "do both in one request" in caplog.text

    service.server.run("create table basket (id int primary key)")
    service.server.run("create table line (id int)")
    for name in "table_hashes", "is_indirect", "known_words":
        monkeypatch.setattr(_unseen_writes, name, {})
    monkeypatch.setattr(_unseen_writes, "CATALOG_SECONDS", 3600)
    monkeypatch.setattr(_unseen_writes, "RECHECK_FACTOR", 0)
    only_own = _unseen_writes.INDIRECT_OBJECTS.replace("limit", "and n = 'own' limit")  # other tests leave such objects
    monkeypatch.setattr(_unseen_writes, "INDIRECT_OBJECTS", only_own)
    try:
        with expect_report("logged", "do both in one request", caplog):
            assert not order()
            service.server.run("alter table line add constraint own foreign key (id) references basket (id) on delete cascade")
            until(order, "the cascade is noticed")
    finally:
        service.server.run("drop table line, basket")


@pytest.fixture
def check_after_write(caller, service, monkeypatch, caplog):
    """Creates objects, each a kind, name and definition, and runs each query in the request after a write."""
    def check(objects, queries, write="insert into own_sale values (1)"):
        with contextlib.ExitStack() as stack:
            for kind, name, definition in [("table", "own_sale", "(n int)"), ("table", "own_stock", "(n int)"), *objects]:
                service.server.run(f"create {kind} {name} {definition}")
                stack.callback(service.server.run, f"drop {kind} {name}")
            for cache_name in "table_hashes", "is_indirect", "known_words", "views":
                monkeypatch.setattr(_unseen_writes, cache_name, {})
            for query, report in queries.items():
                with expect_report(report, "do both in one request", caplog), caller.client.transaction(wait=90):
                    for statement in write, query:
                        run_locally(service, [statement])
                        assert caller.http.post("/hook").status_code == 200

    only_own = _unseen_writes.INDIRECT_OBJECTS.replace("limit", "and left(n, 4) = 'own_' limit")  # other tests leave some
    monkeypatch.setattr(_unseen_writes, "INDIRECT_OBJECTS", only_own)
    return check


@for_services("fastapi-psycopg", "django-wsgi")
def test_a_name_that_is_not_one_word(service, check_after_write):
    quote = ('"{}"' if service.engine else "`{}`").format
    for name in quote("Sale Totals"), quote("sale-totals"):
        check_after_write([("view", name, "as select sum(n) s from own_sale")], {f"select s from {name}": "logged"})
    name = quote("sale Lines")
    check_after_write([("table", name, "(n int)")], {f"select n from {name}": "logged"}, f"insert into {name} values (1)")
    check_after_write([("table", quote("größe"), "(n int)")], {"select n from own_stock": ""})


@for_services("fastapi-psycopg", "django-wsgi")
def test_a_statement_whose_tables_are_unknown(service, check_after_write):
    if service.engine:
        check_after_write([("materialized view", "sums", "as select sum(n) s from own_sale")], {
            "refresh materialized view sums": "logged", "table own_sale": "logged", "select s from sums": "",
            "/* a tracer */ set local work_mem = '8MB'; show work_mem;": "", "select n from public.own_stock": ""})
    else:
        check_after_write([("database", "reports", ""), ("view", "reports.sums", "as select sum(n) s from bank.own_sale")], {
            "select s from reports.sums": "logged", "select sums.s from own_stock, `reports`.`sums`": "logged",
            "select reports.n, @@session.sql_mode, 1.5 from bank.own_stock reports": "", "set @n = 1": ""})


@for_services("fastapi-psycopg", "django-wsgi")
def test_a_listener_that_runs_before_the_handler_is_logged(caller, service, caplog):
    def choose_tenant(*_, **__):
        pass

    with expect_report("", "has run when the request joined", caplog), caller.client.transaction():
        caller.http.post("/hook")
    if service.engine:
        sqlalchemy.event.listen(service.engine, "begin", choose_tenant)
    else:
        connection_created.connect(choose_tenant)
    with expect_report("logged", "choose_tenant has run when the request joined", caplog), caller.client.transaction():
        caller.http.post("/hook")
    connection_created.disconnect(choose_tenant)


@for_services("django-asgi")
def test_hooks_caches_and_routines_that_outlast_a_local_transaction(caller, service, no_atomic_requests, caplog):
    def add_hooks(alias, numbers):
        for number in numbers:
            with django.db.transaction.atomic(alias):
                django.db.transaction.on_commit(lambda: number, alias)

    def write(alias):
        DjangoAccount.objects.using(alias).create(id=secrets.token_hex(8), balance=0)

    def call(alias, sql):
        with django.db.transaction.atomic(alias):
            connections[alias].cursor().execute(sql)

    def remove_from_database_cache():
        backend = "django.core.cache.backends.db.DatabaseCache"
        with unittest.mock.patch.dict(django.conf.settings.CACHES, rows={"BACKEND": backend}):
            _django_caches.watch_caches()
        with unittest.mock.patch(f"{backend}._base_delete_many"):
            django.core.cache.backends.db.DatabaseCache("rows", {}).delete("total")

    def save_session(backend):
        with unittest.mock.patch.object(django.contrib.sessions.backends.db.SessionStore, "save"):
            session = importlib.import_module(f"django.contrib.sessions.backends.{backend}").SessionStore("k" * 32)
            session._session_cache = {"cart": []}
            session.save(must_create=True)

    service.server.run("create or replace function use_tenant() returns text language sql "
                       "as $$select set_config('search_path', 't2, public', true)$$")
    for service.then, message, report in [
            (lambda alias: add_hooks(alias, [1]), SEVERAL, ""),
            (lambda alias: add_hooks(alias, [1, 2]), SEVERAL, "logged"),
            (lambda alias: write(alias) or django.db.transaction.on_commit(int, alias), SEVERAL, ""),
            (lambda alias: write(alias) or django.db.transaction.on_commit(int, alias) or write(alias), SEVERAL, "logged"),
            (lambda alias: django.db.transaction.on_commit(lambda: write(alias), alias), "after the caller's commit", "logged"),
            (lambda alias: cache.set("seen", 1), "writes to the cache", ""),
            (lambda alias: cache.set("seen", 1) or write(alias), "writes to the cache", "logged"),
            (lambda alias: cache.delete("total"), "removes from the cache", ""),
            (lambda alias: write(alias) or cache.delete("total"), "removes from the cache", "logged"),
            (lambda alias: write(alias) or cache.clear(), "removes from the cache", "logged"),
            (lambda alias: write(alias) or remove_from_database_cache(), "removes from the cache", "logged"),
            (lambda alias: write(alias) or django.db.transaction.on_commit(cache.clear, alias), "removes from the cache", ""),
            (lambda alias: save_session("cache") or write(alias), "writes to the cache", ""),
            (lambda alias: save_session("cached_db") or write(alias), "writes to the cache", "logged"),
            (lambda alias: call(alias, "select use_tenant()"), SEVERAL, ""),
            (lambda alias: call(alias, "select use_tenant()") or call(alias, "select 1"), SEVERAL, "logged")]:
        with expect_report(report, message, caplog):
            with caller.client.transaction(wait=90):
                caller.http.post("/hook")
            until(lambda: all(thread.name != "assent-hooks" for thread in threading.enumerate()), "the hooks have ended")
    service.server.run("drop function use_tenant")


@for_services("django-wsgi")
def test_a_package_that_follows_atomic_learns_of_a_commit_or_is_named(caller, service, monkeypatch, caplog):
    @functools.wraps(original := django.db.transaction.Atomic.__exit__)
    def observe(atomic, kind, *details):  # as django-cachalot does
        ends.append(kind is None)
        original(atomic, kind, *details)

    ends = []
    with expect_report("", "follows Django's atomic()", caplog), caller.debit():
        caller.credit()
    monkeypatch.setattr(django.db.transaction.Atomic, "__exit__", observe)
    with expect_report("logged", f"{__name__} follows Django's atomic()", caplog), caller.debit():
        caller.credit()
    for commits in True, False:
        with expect_report("", "follows Django's", caplog), contextlib.suppress(KeyError), caller.client.transaction() as tx:
            tx.join(service.server.name, "joined")
            DjangoAccount.objects.using("joined").filter(id=caller.account).update(balance=1)
            if not commits:
                raise KeyError
        assert ends[-1] is commits
    connections["joined"].close()
    del connections["joined"]


def test_a_branch_that_may_overwrite_its_own_step(client, resources, caplog):
    def credit(connection):
        servers.execute(connection, UPDATE.format(account))

    for server in resources:
        server.run("insert into account values (%s, 0)", [account := secrets.token_hex(8)])
        steps = assent.Steps(functools.partial(server.connect), url="http://127.0.0.1:1", key=KEY)
        step, read = steps.saga_step(compensate=credit)(credit), READ.format(account).partition("/*")[0]
        overwrite = "update account set balance = 5 where id = 'missing'"
        for before, after, is_stale in [(read, overwrite, True), (read, read, server.name != "postgresql"),
                                        ("select 1", read, False), (read, UPDATE.format('missing'), False)]:
            with contextlib.closing(server.connect()) as connection:
                with expect_report("logged" * is_stale, "may use the old rows", caplog), client.transaction() as tx:
                    tx.join(server.name, connection)
                    servers.execute(connection, before)
                    step()
                    servers.execute(connection, after)


def test_a_write_that_relies_on_the_lock_of_an_earlier_step(client, resources, caplog):
    def run_all(connection, statements: list[str]) -> None:
        for sql in statements:
            servers.execute(connection, sql)

    for server in resources:
        server.run("insert into account values (%s, 0)", [account := secrets.token_hex(8)])
        steps = assent.Steps(functools.partial(server.connect), url="http://127.0.0.1:1", key=KEY)
        step = steps.saga_step(compensate=lambda connection, result: None)(run_all)
        lock, write = f"select balance from account where id = '{account}' for update", UPDATE.format(account)
        for first, second, report in [([lock], [write], "logged"), ([lock], [lock, write], ""), ([lock, write], [write], "")]:
            with expect_report(report, "locks end when it returns", caplog), client.transaction():
                step(first)
                step(second)
            with expect_report(report, "locks end when it returns", caplog):
                with contextlib.closing(server.connect()) as connection, client.transaction(wait=90) as tx:
                    step(first)
                    tx.join(server.name, connection)
                    run_all(connection, second)


@for_services("fastapi-psycopg", "django-wsgi")
def test_a_request_that_overwrites_a_later_change_is_logged(caller, service, caplog):
    def credit():
        if has_rival:
            service.server.run(UPDATE.format(caller.account))
        return 25

    def work(alias):
        if not service.engine:
            row = DjangoAccount.objects.using(alias).get(id=caller.account)
            row.balance += credit()
            return row.save()
        with orm.Session(service.engine) as session, session.begin():
            row = session.get(Account, caller.account)
            row.balance += credit()

    service.then = work
    for has_rival in False, True:
        with expect_report("logged" * has_rival, "which has changed since", caplog), caller.client.transaction(wait=90):
            assert caller.http.post("/hook").status_code == 200
