"""What a joined request cannot see or undo, and the local transactions of its handler."""
import contextlib
import functools
import importlib
import itertools
import re
import secrets
import threading
import unittest.mock
import zlib

import django.conf
import django.contrib.sessions.backends.db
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
from test_propagation import KEY, expect_refusal, for_services
from test_scope import READ, UPDATE
from test_stacks import admin, mysql_resource  # noqa: F401

import assent
import assent.fastapi
from assent._base.inspection import check_strict
from assent._diagnostics.sql_patterns import split_condition

caller, client = test_joined_requests.caller, test_joined_requests.client
no_atomic_requests, service = test_joined_requests.no_atomic_requests, test_joined_requests.service
settings = test_joined_requests.settings
callback_url = test_joined_requests.callback_url
UNSEEN = "does not see that change"


@for_services("fastapi-psycopg", "django-wsgi")
def test_a_table_that_an_earlier_request_has_changed(caller, service, settings, own_objects, caplog):
    def execute(_):
        with contextlib.ExitStack() as stack:
            run_sql = (stack.enter_context(service.engine.begin()).exec_driver_sql if service.engine else
                       connections["joined"].cursor().execute)
            with assent.outside() if "declared" in statement else contextlib.nullcontext():
                run_sql(statement)

    service.server.run("create table if not exists entry (account_id varchar(64))")
    service.then, insert, count = execute, "insert into entry values ('account')", "select count(*) from entry"
    delete = "delete from entry where account_id is null and 1 = 0"
    for first, second, settings.policy, report in [
            (insert, count, "warn", "logged"), (insert, count, "refuse", "refused"), (insert, count, "allow", ""),
            (insert, delete, "warn", ""), (insert, delete, "refuse", "refused"),
            (insert, "select 1 from entry where 1 = 0 for update skip locked", "warn", ""),
            *[(first, second, policy, "") for policy in ("warn", "refuse") for first, second in [
                (insert, "select count(*) as declared from entry"), (insert, f"{insert} returning entry.account_id"),
                (count, count), (insert, "select 'entry' from account")]]]:
        with expect_report(report, UNSEEN, caplog), caller.client.transaction(wait=90):
            for statement in first, second:
                caller.http.post("/hook")
    name, settings.policy = service.server.name, "warn"
    assert caller.sent[-1].headers["Assent-Written-Tables"].count(f"{zlib.crc32(f'{name}/entry'.encode()):08x}") == 1
    with contextlib.closing(service.server.connect()) as connection:
        for statement, own in (insert, count), (count, insert):  # the caller shares the database
            with expect_report("logged", UNSEEN, caplog), caller.client.transaction(wait=90) as tx:
                tx.join(name, connection)
                actions = [lambda: caller.http.post("/hook"), lambda: servers.execute(connection, own)]
                for action in actions[::1 if statement == insert else -1]:
                    action()
    with pytest.raises(ValueError, match="must be"):
        assent.fastapi.JoinMiddleware(None, engines={}, client=caller.client, key=KEY, unseen_writes=True)


@for_services("fastapi-pymysql", "django-wsgi")
def test_only_the_diagnostics_ask_the_catalog_for_unseen_writes(caller, service, settings, caplog):
    server = service.server
    for settings.policy, report in ("warn", "logged"), ("refuse", "refused"):
        for sql in "truncate mysql.general_log", "set global log_output = 'TABLE', general_log = 1":
            server.run(sql)
        try:
            with expect_report(report, UNSEEN, caplog), caller.client.transaction(wait=90):
                for sql in UPDATE, READ:
                    run_locally(service, [sql.format(caller.account)])
                    caller.http.post("/hook")
        finally:
            server.run("set global general_log = 0")
        sent = [sql for sql, in server.run("select lower(argument) from mysql.general_log")]
        queries = [sql for sql in sent if re.search(r"information_schema\.(?!innodb|processlist)", sql)]
        assert any(caller.account in sql for sql in sent)
        assert any("assent_branch" not in sql for sql in queries) == (settings.policy == "refuse"), queries


def test_a_step_that_uses_a_table_of_its_callers_branch(client, resources, callback_url, caplog):
    def count(connection, table: str):
        servers.execute(connection, f"select count(*) from {table}")

    for server in resources:
        server.run("create table if not exists entry (account_id varchar(64))")
        steps = assent.Steps(functools.partial(server.connect), url=callback_url, key=KEY)
        step = steps.saga_step(compensate=count)(count)
        with contextlib.closing(server.connect()) as connection:
            for table, report in ("entry", "logged"), ("account", ""):
                with expect_report(report, UNSEEN, caplog), client.transaction() as tx:
                    tx.join(server.name, connection)
                    servers.execute(connection, "insert into entry values ('')")
                    step(table)


@for_services("django-wsgi", "django-asgi")
def test_a_write_around_the_requests_transaction(caller, service, settings, monkeypatch, caplog):
    def write(**_):
        try:
            with context():
                DjangoAccount.objects.using("joined").create(id=name, balance=0)
        except assent.Error:
            assert is_refused
        finally:
            done.append(name)

    for when, (context, strict, is_refused) in itertools.product(["before", "after"], [
            (contextlib.nullcontext, True, False), (contextlib.nullcontext, "all", True), (assent.outside, "all", False)]):
        name, done, settings.strict = secrets.token_hex(8), [], check_strict(strict)
        monkeypatch.setattr(django.conf.settings, "ASSENT_STRICT", strict, raising=False)
        service.before = write if when == "before" else int
        if when == "after":
            django.core.signals.request_finished.connect(write)
        with expect_report("logged" * is_refused, "before or after a joined request", caplog):
            with caller.client.transaction(wait=90):
                caller.credit(0)
                until(lambda: done, "the write has been tried")
        django.core.signals.request_finished.disconnect(write)
        assert bool(service.server.run("select 1 from account where id = %s", [name])) != is_refused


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
def test_a_shared_snapshot_and_an_early_unlock(caller, service, settings, caplog):
    read, is_mysql = READ.format(caller.account), service.server.name != "postgresql"
    lock = ["select get_lock('a', 1)", "select release_lock('a')"] if is_mysql else [
        "select pg_advisory_lock(1)", "select pg_advisory_unlock(1)"]
    for transactions, message, is_unsafe in [([[read, read]], SEVERAL, False), ([lock], "releases an advisory", True),
                                             ([[read], [read]], SEVERAL, is_mysql)]:
        run_locally(service, *transactions)
        for settings.policy in "warn", "refuse":
            with expect_refusal(is_unsafe and settings.policy == "refuse", message, caplog), caller.client.transaction():
                caller.http.post("/hook")


@for_services("fastapi-psycopg")
def test_a_tried_lock_that_an_earlier_request_may_hold(caller, service, settings, own_objects, caplog):
    run_locally(service, ["select pg_try_advisory_xact_lock(1)", "insert into account values (md5(random()::text), 0)"])
    for count, settings.strict, is_refused in (1, "pedantic", False), (2, "pedantic", True), (2, False, False):
        with expect_refusal(is_refused, "tries a lock", caplog), caller.client.transaction(wait=90):
            for _ in range(count):
                caller.http.post("/hook")


@for_services(*test_propagation.KINDS)
def test_a_request_that_writes_is_one_local_transaction(caller, service, settings, no_atomic_requests, caplog):
    read, update = READ.format(caller.account), UPDATE.format(caller.account)
    has_snapshot = service.kind == "fastapi-pymysql"  # Django chooses READ COMMITTED
    keeps_read = has_snapshot or not service.engine  # a dependency has a session of its own
    for transactions, settings.policy, settings.strict, is_refused in [
            ([[read, update, read]], "refuse", "all", False), ([[update], [read]], "refuse", "all", False),
            ([[read], [update]], "warn", "all", keeps_read), ([[read], [update]], "allow", "all", False),
            ([[read], [update]], "refuse", True, has_snapshot),
            ([[f"{read} for update"], [update]], "warn", "all", True), ([[f"{read} for update"], [update]], "warn", True, False)]:
        run_locally(service, *transactions)
        before = service.server.balance(caller.account)
        with expect_refusal(is_refused, f"POST /hook {SEVERAL}", caplog), caller.client.transaction(wait=90):
            caller.http.post("/hook")
        assert service.server.balance(caller.account) == before + (not is_refused)


@for_services("fastapi-psycopg", "fastapi-pymysql", "django-wsgi")
def test_statements_outside_a_session_or_atomic(caller, service, settings, no_atomic_requests, caplog):
    def work(alias):
        with service.engine.connect() if service.engine else connections[alias].cursor() as handle:
            for sql in statements:
                if sql != "commit":
                    (handle.exec_driver_sql if service.engine else handle.execute)(sql.format(caller.account))
                elif service.engine:
                    handle.commit()

    service.then, settings.strict = work, "all"
    for statements, is_refused in ([READ, READ, UPDATE, "commit"], False), ([UPDATE, "commit", READ, UPDATE, "commit"], True):
        with expect_refusal(is_refused, SEVERAL, caplog), caller.client.transaction(wait=90):
            caller.http.post("/hook")
    if service.engine:
        service.engine.update_execution_options(isolation_level="AUTOCOMMIT")
        settings.policy = "refuse"
        for statements, settings.strict, is_refused in [([READ, UPDATE], "all", False), ([UPDATE, READ], "all", False),
                                                        ([UPDATE, READ, UPDATE], "all", True),
                                                        ([UPDATE, READ, UPDATE], True, False)]:
            with expect_refusal(is_refused, SEVERAL, caplog), caller.client.transaction(wait=90):
                caller.http.post("/hook")


def test_reflection_beside_the_transaction_misses_nothing(assent_client, bank, caplog):
    engines = [Connection(driver, server).create_engine() for driver, server in zip(("psycopg", "pymysql"), bank.servers)]
    with expect_refusal(False, "", caplog), assent_client.transaction(strict="all") as tx:
        bank.transfer(tx)
        for engine in engines:
            assert sqlalchemy.inspect(engine).has_table("account")
            assert "balance" in sqlalchemy.Table("account", sqlalchemy.MetaData(), autoload_with=engine).columns
            engine.dispose()


@for_services("fastapi-psycopg", "django-wsgi")
def test_work_beside_the_transaction_misses_its_writes(caller, service, settings, own_objects, caplog):
    def read(_):
        if service.engine:
            with service.engine.connect() as connection:
                connection.exec_driver_sql("select 1")
        else:
            with contextlib.closing(connections["joined"].copy()) as other:
                other.cursor().execute("select 1")

    def read_outside(handle):
        if isinstance(handle, orm.Session):
            handle.flush()
        with assent.outside(independent=is_independent):
            read(None)

    def send():
        return caller.credit() if has_written else caller.http.get("/hook")

    settings.policy, message = "refuse", "is used beside a transaction"
    for has_written, is_independent, settings.strict, is_refused in [
            (False, False, "all", False), (True, False, "all", True), (True, True, "all", False), (True, False, True, False)]:
        with expect_refusal(is_refused, message, caplog), caller.client.transaction(wait=90):
            service.then = read_outside
            send()
        with expect_refusal(is_refused, message, caplog), caller.client.transaction(wait=90, strict=settings.strict):
            service.then = lambda _: None
            assert send().status_code == 200
            with assent.outside(independent=is_independent):
                assert caller.http.get("/hook").status_code == 200
    assert caller.read_balances() == (100, 200)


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
    with expect_refusal(False, "", caplog), caller.client.transaction():
        caller.http.post("/hook")


@pytest.mark.parametrize("sql, changes", [("update a set somewhere = 1, n = n - 1 where(id = 1)", "somewhere = 1, n = n - 1 "),
                                          ("update a set where_to = 1, n = n - 1", "where_to = 1, n = n - 1")])
def test_a_column_is_not_taken_for_the_condition(sql, changes):
    assert split_condition(sql)[0] == f"update a set {changes}"


@pytest.fixture
def check_after_write(caller, service, settings, own_objects, caplog):
    """Creates objects, each a kind, name and definition, and runs each query in the request after a write.

    `queries` says for each whether "all" refuses it.
    """
    def check(objects, queries, write="insert into own_sale values (1)"):
        with contextlib.ExitStack() as stack:
            for kind, name, definition in [("table", "own_sale", "(n int primary key)"), ("table", "own_stock", "(n int)"),
                                           *objects]:
                service.server.run(f"create {kind} {name} {definition}")
                stack.callback(service.server.run, f"drop {kind} {name}")
            for query, is_refused in queries.items():
                service.server.run("delete from own_sale")
                with expect_refusal(is_refused, "do both in one request", caplog), caller.client.transaction(wait=90):
                    for statement in write, query:
                        run_locally(service, [statement])
                        caller.http.post("/hook")

    settings.strict = "all"
    return check


@for_services("fastapi-psycopg", "django-wsgi")
def test_a_new_cascade_counts_at_once(settings, check_after_write):
    cascade = "(n int, constraint own_key foreign key (n) references own_sale (n) on delete cascade)"
    for definition, settings.strict, is_refused in ("(n int)", "all", False), (cascade, "all", True), (cascade, True, False):
        check_after_write([("table", "line", definition)], {"select count(*) from line": is_refused}, "delete from own_sale")


@for_services("fastapi-psycopg", "django-wsgi")
def test_a_name_that_is_not_one_word(service, check_after_write):
    quote = ('"{}"' if service.engine else "`{}`").format
    for name in quote("Sale Totals"), quote("sale-totals"):
        check_after_write([("view", name, "as select sum(n) s from own_sale")], {f"select s from {name}": True})
    name = quote("sale Lines")
    check_after_write([("table", name, "(n int)")], {f"select n from {name}": True}, f"insert into {name} values (1)")
    check_after_write([("table", quote("größe"), "(n int)")], {"select n from own_stock": False})


@for_services("fastapi-psycopg", "django-wsgi")
def test_a_statement_whose_tables_are_unknown(service, check_after_write):
    if service.engine:
        check_after_write([("materialized view", "sums", "as select sum(n) s from own_sale")], {
            "refresh materialized view sums": True, "table own_sale": True, "select s from sums": False,
            "/* a tracer */ set local work_mem = '8MB'; show work_mem;": False, "select n from public.own_stock": False})
    else:
        check_after_write([("database", "reports", ""), ("view", "reports.sums", "as select sum(n) s from bank.own_sale")], {
            "select s from reports.sums": True, "select sums.s from own_stock, `reports`.`sums`": True,
            "select reports.n, @@session.sql_mode, 1.5 from bank.own_stock reports": False, "set @n = 1": False})


@for_services("fastapi-psycopg", "django-wsgi")
def test_a_listener_that_runs_before_the_handler(caller, service, settings, caplog):
    def choose_tenant(*_, **__):
        pass

    settings.policy = "refuse"
    with expect_refusal(False, "", caplog), caller.client.transaction():
        caller.http.post("/hook")
    if service.engine:
        sqlalchemy.event.listen(service.engine, "begin", choose_tenant)
    else:
        connection_created.connect(choose_tenant)
    for settings.policy in "refuse", "warn":
        with expect_refusal(settings.policy == "refuse", "choose_tenant has run when", caplog), caller.client.transaction():
            caller.http.post("/hook")
    connection_created.disconnect(choose_tenant)


@for_services("django-asgi")
def test_hooks_caches_and_routines_that_outlast_a_local_transaction(caller, service, settings, no_atomic_requests, caplog):
    def add_hooks(alias, numbers):
        for number in numbers:
            with django.db.transaction.atomic(alias):
                django.db.transaction.on_commit(lambda: number, alias)

    def write(alias):
        DjangoAccount.objects.using(alias).create(id=secrets.token_hex(8), balance=0)

    def call(alias, sql):
        with django.db.transaction.atomic(alias):
            connections[alias].cursor().execute(sql)

    def save_session(backend):
        with unittest.mock.patch.object(django.contrib.sessions.backends.db.SessionStore, "save"):
            session = importlib.import_module(f"django.contrib.sessions.backends.{backend}").SessionStore("k" * 32)
            session._session_cache = {"cart": []}
            session.save(must_create=True)

    service.server.run("create or replace function use_tenant() returns text language sql "
                       "as $$select set_config('search_path', 't2, public', true)$$")
    for service.then, message in [
            (lambda alias: add_hooks(alias, [1]), ""), (lambda alias: add_hooks(alias, [1, 2]), SEVERAL),
            (lambda alias: write(alias) or django.db.transaction.on_commit(int, alias), ""),
            (lambda alias: write(alias) or django.db.transaction.on_commit(int, alias) or write(alias), SEVERAL),
            (lambda alias: cache.set("seen", 1), ""),
            (lambda alias: cache.set("seen", 1) or write(alias), "writes to the cache"),
            (lambda alias: write(alias) or cache.clear(), ""),
            (lambda alias: write(alias) or django.db.transaction.on_commit(lambda: cache.set("seen", 1), alias), ""),
            (lambda alias: save_session("cache") or write(alias), ""),
            (lambda alias: save_session("cached_db") or write(alias), ""),
            (lambda alias: call(alias, "select use_tenant()"), ""),
            (lambda alias: call(alias, "select use_tenant()") or call(alias, "select 1"), SEVERAL)]:
        for settings.strict in ["all", True] if message else ["all"]:
            with expect_refusal(message and settings.strict == "all", message, caplog):
                with caller.client.transaction(wait=90):
                    caller.http.post("/hook")
                until(lambda: all(thread.name != "assent-hooks" for thread in threading.enumerate()), "the hooks have ended")
    service.server.run("drop function use_tenant")


@for_services("django-wsgi")
def test_a_package_that_follows_atomic_learns_of_a_commit(caller, service, monkeypatch, caplog):
    @functools.wraps(original := django.db.transaction.Atomic.__exit__)
    def observe(atomic, kind, *details):  # as django-cachalot does
        ends.append(kind is None)
        original(atomic, kind, *details)

    ends = []
    monkeypatch.setattr(django.db.transaction.Atomic, "__exit__", observe)
    for commits in True, False:
        with expect_refusal(False, "", caplog), contextlib.suppress(KeyError), caller.client.transaction() as tx:
            tx.join(service.server.name, "joined")
            DjangoAccount.objects.using("joined").filter(id=caller.account).update(balance=1)
            if not commits:
                raise KeyError
        assert ends[-1] is commits
    connections["joined"].close()
    del connections["joined"]


def test_a_branch_that_may_overwrite_its_own_step(client, resources, callback_url, caplog):
    def credit(connection):
        servers.execute(connection, UPDATE.format(account))

    for server in resources:
        server.run("insert into account values (%s, 0)", [account := secrets.token_hex(8)])
        steps = assent.Steps(functools.partial(server.connect), url=callback_url, key=KEY)
        step, read = steps.saga_step(compensate=credit)(credit), READ.format(account).partition("/*")[0]
        overwrite = "update account set balance = 5 where id = 'missing'"
        for before, after, strict, is_refused in [
                (read, overwrite, "all", True), (read, overwrite, True, False), (read, read, "all", server.name != "postgresql"),
                ("select 1", read, "all", False), (read, UPDATE.format('missing'), "all", False)]:
            with contextlib.closing(server.connect()) as connection:
                with expect_refusal(is_refused, "may use the old rows", caplog), client.transaction(strict=strict) as tx:
                    tx.join(server.name, connection)
                    servers.execute(connection, before)
                    step()
                    servers.execute(connection, after)


def test_a_write_that_relies_on_the_lock_of_an_earlier_step(client, resources, callback_url, caplog):
    def run_all(connection, statements: list[str]) -> None:
        for sql in statements:
            servers.execute(connection, sql)

    for server in resources:
        server.run("insert into account values (%s, 0)", [account := secrets.token_hex(8)])
        steps = assent.Steps(functools.partial(server.connect), url=callback_url, key=KEY)
        step = steps.saga_step(compensate=lambda connection, result: None)(run_all)
        lock, write = f"select balance from account where id = '{account}' for update", UPDATE.format(account)
        for first, second, strict, is_refused in [
                ([lock], [write], "pedantic", True), ([lock], [write], True, False),
                ([lock], [lock, write], "pedantic", False), ([lock, write], [write], "pedantic", False)]:
            with expect_refusal(is_refused, "locks end when it returns", caplog), client.transaction(strict=strict):
                step(first)
                step(second)
            with expect_refusal(is_refused, "locks end when it returns", caplog):
                with contextlib.closing(server.connect()) as connection, client.transaction(wait=90, strict=strict) as tx:
                    step(first)
                    tx.join(server.name, connection)
                    run_all(connection, second)


@for_services("fastapi-psycopg", "django-wsgi")
def test_pedantic_refuses_a_request_that_overwrites_a_later_change(caller, service, settings, caplog):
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
    for has_rival, settings.strict, balance in (False, "pedantic", 125), (True, "pedantic", 126), (True, True, 151):
        with expect_refusal(balance == 126, "which has changed since", caplog), caller.client.transaction(wait=90):
            caller.http.post("/hook")
        assert service.server.balance(caller.account) == balance
