"""What strict="all" refuses commits silently without it, and can be declared intended."""
import contextlib
import secrets
import threading

import django.db
import fastapi
import fastapi.testclient
import pytest
import servers
import sqlalchemy
import stacks
import test_joined_requests
from django.core.cache import cache
from django.db import connections, transaction
from processes import until
from stacks import DjangoAccount
from test_propagation import HEADER, KEY, create_http, expect_refusal, for_services
from test_scope import READ, UPDATE

import assent
import assent.fastapi
from assent._base.inspection import check_strict
from assent._databases.tables import hash_table
from assent._services import propagation as _propagation

caller, client, service = test_joined_requests.caller, test_joined_requests.client, test_joined_requests.service
no_atomic_requests = test_joined_requests.no_atomic_requests
callback_url, settings = test_joined_requests.callback_url, test_joined_requests.settings
MODES = [(True, False, ""), ("all", False, "refused"), ("all", True, "")]


def run_local(service, *statements):
    """In one local transaction."""
    with contextlib.ExitStack() as stack:
        if service.engine:
            execute = stack.enter_context(service.engine.begin()).exec_driver_sql
        else:
            stack.enter_context(transaction.atomic("joined"))
            execute = connections["joined"].cursor().execute
        for sql in statements:
            execute(sql)


def run_beside(service, is_independent, *statements):
    with assent.outside(independent=is_independent), contextlib.suppress(sqlalchemy.exc.IntegrityError, django.db.IntegrityError):
        if service.engine:
            run_local(service, *statements)
        else:
            with contextlib.closing(connections["joined"].copy()) as other:
                for sql in statements:
                    other.cursor().execute(sql)


@for_services("fastapi-psycopg", "django-wsgi")
def test_the_rules_of_a_joined_request(caller, service, settings, no_atomic_requests, caplog):
    def add_key():
        return f"insert into seen_key values ('{secrets.token_hex(8)}')"

    def write():
        run_local(service, UPDATE.format(caller.account))

    def declare():
        return assent.outside() if is_declared else contextlib.nullcontext()

    def write_cache():
        write()
        with declare():
            cache.set("seen", 1)

    def call_unlisted():
        write()
        with declare(), create_http(f"{service.url}/listed") as http:
            http.post(f"{service.url}/missing")

    def take_driver():
        write()
        with service.engine.connect() as connection, declare():
            connection.connection.cursor().execute("select 1")

    service.server.run("create table if not exists seen_key (id varchar(64) primary key)")
    service.server.run(existing := add_key())
    rules = [
        ("several local transactions", True,
         lambda: (run_local(service, f"{READ.format(caller.account)} for update", "select 1"), write())),
        ("is used beside a transaction", False, lambda: (write(), run_beside(service, is_declared, "select 1"))),
        ("depends on the table seen_key", False, lambda: (run_beside(service, is_declared, existing), write())),
        ("depends on the table seen_key", False,
         lambda: (run_beside(service, is_declared, "select * from seen_key", add_key()), write())),
        ("depends on the table seen_key", False, lambda: (
            run_beside(service, is_declared, add_key()),
            run_local(service, "select * from seen_key", UPDATE.format(caller.account))))]
    if service.engine:  # Django's server has one thread
        rules += [("is not listed", False, call_unlisted), ("takes the driver's connection", False, take_driver)]
    else:
        rules += [("writes to the cache", False, write_cache)]
    for message, needs_policy, handler in rules:
        for settings.strict, is_declared, report in MODES:
            settings.policy = "allow" if is_declared and needs_policy else "warn"
            service.then, before = lambda _: handler() and None, service.server.balance(caller.account)
            with expect_refusal(report, message, caplog), caller.client.transaction(wait=90):
                caller.http.post("/hook")
            assert service.server.balance(caller.account) == before + (report != "refused"), message
    settings.policy, service.then = "warn", lambda _: run_beside(service, False, add_key()) or write()  # as an audit log
    with caller.client.transaction(wait=90):
        caller.http.post("/hook")


@for_services("fastapi-psycopg", "django-wsgi")
def test_a_success_after_the_only_write_has_failed(caller, service, settings, no_atomic_requests, caplog):
    def decline(_):
        with contextlib.suppress(sqlalchemy.exc.IntegrityError, django.db.IntegrityError):
            run_local(service, f"insert into account values ('{caller.account}', 0)")

    service.then = decline
    for settings.strict, is_declared, report in MODES:
        settings.policy = "allow" if is_declared else "warn"
        with expect_refusal(report, "has left no write", caplog), caller.client.transaction(wait=90):
            caller.http.post("/hook")


@for_services("fastapi-psycopg", "django-wsgi")
def test_a_success_without_a_write_on_a_required_path(caller, service, settings, no_atomic_requests, monkeypatch, caplog):
    def declare(_):
        with assent.outside():
            pass

    def read(_):
        run_local(service, READ.format(caller.account))

    settings.strict, service.then = "all", read
    with expect_refusal(False, "has changed no row", caplog), caller.client.transaction(wait=90):
        caller.http.post("/hook")
    monkeypatch.setattr(_propagation.RequiredPaths, "match", lambda *_, **__: True)
    for settings.strict, is_declared, report in MODES:
        settings.policy = "allow" if is_declared else "warn"
        with expect_refusal(report, "has changed no row", caplog), caller.client.transaction(wait=90):
            caller.http.post("/hook")
    settings.policy = "warn"
    for method, service.then in ("GET", read), ("POST", declare), ("POST", lambda _: run_local(
            service, UPDATE.format(caller.account))):
        with expect_refusal(False, "has changed no row", caplog), caller.client.transaction(wait=90):
            caller.http.request(method, "/hook")


@for_services("fastapi-psycopg")
def test_a_write_beside_a_reading_session_is_a_change(caller, service, settings, monkeypatch, caplog):
    def write(_):
        with sqlalchemy.orm.Session(service.engine) as reader:
            reader.execute(sqlalchemy.text(READ.format(caller.account)))
            with sqlalchemy.orm.Session(service.engine) as writer, writer.begin():
                writer.execute(sqlalchemy.text(UPDATE.format(caller.account)))

    service.then, settings.strict = write, "all"
    monkeypatch.setattr(_propagation.RequiredPaths, "match", lambda *_, **__: True)
    with expect_refusal(False, "has changed no row", caplog), caller.client.transaction(wait=90):
        caller.http.post("/hook")
    assert caller.read_balances() == (100, 101)


@pytest.mark.parametrize("stack", [stacks.Stack(stacks.Django, stacks.DJANGO_POSTGRESQL, "postgresql"),
                                   stacks.Stack(stacks.Connection, "psycopg", "postgresql")], ids=str)
def test_a_commit_after_a_caught_error_in_one_of_two_databases(client, bank, stack, caplog):
    first, second = bank.servers
    duplicate = f"insert into account values ('{bank.account}', 0)"
    engine = stacks.Connection("pymysql", second).create_engine()

    async def test(layer):
        async def attempt(statements):
            with contextlib.suppress(sqlalchemy.exc.IntegrityError, django.db.IntegrityError):
                with transaction.atomic("bank") if layer.handle == "bank" else layer.handle.begin_nested():
                    for sql in statements:
                        await layer.execute(sql)

        rows = [(*mode, 1, work) for mode in MODES for work in ([bank.sql(-1000)], [bank.sql(-1), duplicate])]
        rows += [("all", False, "", 1, [duplicate]), ("all", False, "", 0, [bank.sql(-1000)])]
        for strict, is_declared, report, credit, statements in rows:
            before = second.balance(bank.account)
            with engine.connect() as other, expect_refusal(report, "has caught an error of postgresql", caplog):
                with client.transaction(strict=strict, wait=90) as tx:
                    tx.join(first.name, layer.handle)
                    tx.join(second.name, other)
                    other.exec_driver_sql(bank.sql(credit) if credit else "select 1")
                    with assent.outside() if is_declared else contextlib.nullcontext():
                        await attempt(statements)
            bank.check(100, before + credit * (report != "refused"))

        before = second.balance(bank.account)
        with engine.connect() as other, client.transaction(strict="all", wait=90) as tx:
            tx.join(first.name, layer.handle)
            tx.join(second.name, other)
            for amount in 1, 1000, 2:  # the item that fails is rolled back in both databases
                with contextlib.suppress(sqlalchemy.exc.IntegrityError, django.db.IntegrityError), other.begin_nested():
                    with transaction.atomic("bank") if layer.handle == "bank" else layer.handle.begin_nested():
                        other.exec_driver_sql(bank.sql(amount))
                        await layer.execute(bank.sql(-amount))
        bank.check(97, before + 3)

    stack.run(first, test)
    engine.dispose()


@for_services("django-wsgi")
def test_a_hook_after_the_commit_is_not_refused(caller, service, settings, caplog):
    settings.strict, name = "all", secrets.token_hex(8)
    accounts = DjangoAccount.objects.using("joined")
    service.then = lambda alias: transaction.on_commit(lambda: accounts.create(id=name, balance=0), alias)
    with expect_refusal(False, "", caplog):
        with caller.client.transaction(wait=90):
            caller.http.post("/hook")
        until(lambda: all(thread.name != "assent-hooks" for thread in threading.enumerate()), "the hooks have ended")
    assert service.server.run("select 1 from account where id = %s", [name])


@for_services("django-wsgi", "fastapi-psycopg")
def test_queries_may_follow_the_last_write(caller, service, settings, no_atomic_requests, caplog):
    def write_and_read(_):
        run_local(service, UPDATE.format(caller.account))
        run_local(service, READ.format(caller.account))

    settings.strict, service.then = "all", write_and_read
    with expect_refusal(False, "several local transactions", caplog), caller.client.transaction(wait=90):
        caller.http.post("/hook")
    assert service.server.balance(caller.account) == 101


@pytest.mark.parametrize("strict", [True, "all"])
def test_a_middleware_around_the_request_cannot_write(client, sqlite, strict):
    engine, app = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect), fastapi.FastAPI()
    app.add_middleware(assent.fastapi.JoinMiddleware, engines={}, client=client, key=KEY, strict=strict)

    @app.middleware("http")
    async def write(request, call_next):
        with engine.begin() as connection:
            connection.exec_driver_sql("insert into account values ('a', 0)")
        return fastapi.Response()

    with pytest.raises(assent.Error, match="before or after") if strict == "all" else contextlib.nullcontext():
        fastapi.testclient.TestClient(app).post("/", headers={HEADER: "any"})
    assert bool(sqlite.run("select 1 from account")) == (strict is True)


@for_services("fastapi-asyncpg", "django-asgi")
def test_a_view_may_miss_the_write_of_a_caller_that_lists_only_tables(caller, service, settings, caplog):
    """As Java does for PostgreSQL."""
    service.server.run("create table if not exists entry (account_id varchar(64))")
    service.server.run("create or replace view entries as select * from entry")
    test_joined_requests.run_locally(service, ["select count(*) from entries"])
    for resource, modes in (service.server.name, MODES), ("another", [("all", False, "")]):
        for settings.strict, is_declared, report in modes:
            settings.policy = "allow" if is_declared else "warn"
            with expect_refusal(report, "a trigger, view or routine", caplog), caller.client.transaction(wait=90) as tx:
                tx._tables.add_unseen(hash_table(resource, "entry"))
                caller.http.get("/hook")


def test_a_view_in_a_step_may_miss_the_write_of_its_caller(client, resources, own_objects, callback_url, caplog):
    def count(connection, sql: str = "select count(*) from entries") -> int:
        return next(iter(servers.execute(connection, sql) or [[None]]))[0]

    def undo(connection):
        pass

    for server in resources:
        server.run("create table if not exists entry (account_id varchar(64))")
        server.run("create or replace view entries as select * from entry")
        step = assent.Steps(server.connect, url=callback_url, key=KEY).saga_step(compensate=undo)(count)
        for strict, report in ("all", "refused"), (True, ""):
            with contextlib.closing(server.connect()) as connection, expect_refusal(report, "do both in one request", caplog):
                with client.transaction(strict=strict) as tx:
                    tx.join(server.name, connection)
                    servers.execute(connection, "insert into entry values ('')")
                    step()
        with expect_refusal(True, "has returned None", caplog), client.transaction(strict="all", wait=0):
            step("insert into entry values ('')")


def test_the_values_of_the_setting(client):
    for value, expected in (None, False), (0, False), ("", False), (1, True), ("true", True), ("0", True), ("all", "all"):
        assert check_strict(value) == expected
    for create in (lambda: assent.Guard(key=None, strict="al"), lambda: client.transaction(strict="ALL").__enter__(),
                   lambda: assent.fastapi.JoinMiddleware(None, engines={}, client=client, key=KEY, strict="every")):
        with pytest.raises(ValueError, match='False, True, "all" or "pedantic"'):
            create()
