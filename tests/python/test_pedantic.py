"""With strict="pedantic", doubtful work leaves no row, unless it is accepted."""
import contextlib
import http.client
import secrets
import wsgiref.simple_server

import pytest
import sqlalchemy
import stacks
import test_compensations
import test_joined_requests
import test_steps
import test_strict_all
from django.db import connections
from processes import until
from sqlalchemy import orm
from stacks import Account, resolve
from test_frameworks import serve_wsgi
from test_guard import make_request
from test_propagation import for_services
from test_steps import expect_finding, finish, for_kinds

import assent
from assent._base import handler as _handler
from assent._base.blocking import run

caller, client, service = test_joined_requests.caller, test_joined_requests.client, test_joined_requests.service
engine, settings, shop = test_compensations.engine, test_strict_all.settings, test_steps.shop
step_client = test_steps.client
MODES = [(False, False, ""), ("all", False, ""), ("pedantic", False, "refused"), ("pedantic", True, ""), (True, True, "")]
MISSING = "update account set balance = balance + 1 where id = 'missing'"
MISSED = "no row of account"


def write_and_miss(execute, account, accepts):
    """The declaration may follow the work."""
    execute(f"update account set balance = balance + 1 where id = '{account}'")
    execute(MISSING)
    if accepts:
        assent.accept_warnings()


@pytest.mark.parametrize("mode", ["XA", "AT"])
def test_a_transaction(client, bank, caplog, mode):
    server = bank.servers[0]
    engine = stacks.Connection("psycopg", server).create_engine()
    for strict, accepts, report in MODES:
        before = server.balance(bank.account)
        with engine.connect() as connection, expect_finding(caplog, report and MISSED):
            with client.transaction(mode, strict=strict, wait=90) as tx:
                tx.join(server.name, connection)
                write_and_miss(connection.exec_driver_sql, bank.account, accepts)
        assert server.balance(bank.account) == before + (report != "refused")
        assert client.state(tx.xid, wait=90).status == ("ROLLED_BACK" if report == "refused" else "COMMITTED")
    engine.dispose()


@for_services("fastapi-psycopg", "django-wsgi")
def test_a_joined_request(caller, service, settings, caplog):
    def handle(_):
        statements = []
        write_and_miss(statements.append, caller.account, accepts)
        test_strict_all.run_local(service, *statements)

    service.then = handle
    for settings.strict, accepts, report in MODES:
        before = service.server.balance(caller.account)
        with expect_finding(caplog, report and MISSED), caller.client.transaction(wait=90):
            caller.http.post("/hook")
        assert service.server.balance(caller.account) == before + (report != "refused")


@for_services("fastapi-psycopg")
@pytest.mark.parametrize("work, message", [("several", "several local transactions"), ("request", "is not listed")])
def test_the_declaration_covers_the_setting_all(caller, service, settings, caplog, work, message):
    """The first is refused at the block's end, and the second at once."""
    def handle(_):
        if accepts:
            assent.accept_warnings()
        if work == "several":
            test_strict_all.run_local(service, f"select 1 from account where id = '{caller.account}' for update", "select 1")
        test_strict_all.run_local(service, f"update account set balance = balance + 1 where id = '{caller.account}'")
        if work == "request":
            with test_strict_all.create_http(f"{service.url}/listed") as other:
                other.post(f"{service.url}/missing")

    service.then = handle
    for settings.strict, accepts, report in ("all", False, "refused"), ("all", True, ""), (True, True, ""):
        before = service.server.balance(caller.account)
        with expect_finding(caplog, report and message), caller.client.transaction(wait=90):
            caller.http.post("/hook")
        assert service.server.balance(caller.account) == before + accepts


@pytest.mark.parametrize("statements, report", [
    ("a lock; b lock; a write; b write", ""), ("a lock; a write; b write", ""), ("a lock; b write", "refused"),
    ("a advisory; a write; b write", "refused"), ("a lock; a write; b read; b write", "refused")])
def test_the_locks_of_a_nested_transaction(client, bank, caplog, statements, report):
    """A lock that only protects its own row is as harmless as that of an update."""
    read = f"select balance from account where id = '{bank.account}'"
    sql = {"read": read, "lock": f"{read} for update", "advisory": "select pg_advisory_xact_lock(7)", "write": bank.sql(1)}
    before = bank.servers[1].balance(bank.account)
    with expect_finding(caplog, report and "may rely on its locks"), client.transaction(wait=90) as parent:
        with client.transaction(parent=parent.xid, strict="pedantic") as tx:
            for server, connection in zip(bank.servers, bank.connections):
                tx.join(server.name, connection)
            for statement in statements.split("; "):
                bank.connections["ab".index(statement[0])].cursor().execute(sql[statement[2:]])
    assert bank.servers[1].balance(bank.account) == before + (not report)


@pytest.mark.parametrize("mode", ["XA", "AT"])
@pytest.mark.parametrize("stack", [
    stack for stack in stacks.list_stacks()
    if stack.server in ("postgresql", "mariadb") and stack.layer.has_hooks and not stacks.is_async(stack.driver)], ids=str)
def test_a_transaction_that_overwrites_a_later_change(client, bank, caplog, stack, mode):
    class Credit(int):
        def __radd__(self, balance):
            if has_rival:
                server.run(bank.sql(100))
            return balance + 1

    async def test(layer):
        expected = expect_finding(caplog, "has changed since it was loaded" * has_rival)
        if has_rival and stack.server == "mariadb" and stack.layer is stacks.Session:  # at REPEATABLE READ
            expected = pytest.raises(sqlalchemy.exc.OperationalError, match="Record has changed")
        with expected:
            with client.transaction(mode, strict="pedantic", wait=90) as tx:
                tx.join(server.name, layer.handle)
                await layer.add(bank.account, Credit())

    server = bank.servers[stack.server == "mariadb"]
    for has_rival in False, True:
        before = server.balance(bank.account)
        stack.run(server, test)
        assert server.balance(bank.account) == before + (100 if has_rival else 1)


def read_balance(engine, account):
    with orm.Session(engine) as session:
        return session.get(Account, account).balance


@pytest.fixture
def account(engine):
    with orm.Session(engine) as session, session.begin():
        session.add(Account(id=(name := secrets.token_hex(8)), balance=0))
    return name


@pytest.mark.parametrize("kind", ["call", "handler", "message"])
def test_a_guarded_block_and_its_repetition(engine, account, caplog, kind):
    def deliver(misses):
        def view():
            with guard.consume(session, {"id": xid}, consumer="ledger") if kind == "message" else guard.enter(
                    session, make_request("action", xid)):
                write_and_miss(lambda sql: (misses or sql != MISSING) and session.execute(sqlalchemy.text(sql)), account, accepts)

        with orm.Session(engine) as session:  # a handler's block is refused only with the response
            _handler.Handler(lambda _: (200, b"")).call(view) if kind == "handler" else view()

    for number, (strict, accepts, report) in enumerate(MODES, 1):
        guard, xid = assent.Guard(key=None, strict=strict), secrets.token_hex(8)
        with expect_finding(caplog, report and MISSED):
            deliver(misses=True)
        assert read_balance(engine, account) == number - (report == "refused")
        deliver(misses=False)
        assert read_balance(engine, account) == number


def test_a_block_that_has_sent_a_request_commits(engine, account, caplog):
    """A refusal would not undo the request, and each repetition would send it again."""
    def respond(_, start):
        start("200 OK", [])
        return []

    with serve_wsgi(wsgiref.simple_server.make_server, respond, "") as url, expect_finding(caplog, ""):
        with orm.Session(engine) as session, assent.Guard(key=None, strict="pedantic").enter(
                session, make_request("action", secrets.token_hex(8))):
            write_and_miss(lambda sql: session.execute(sqlalchemy.text(sql)), account, False)
            with contextlib.closing(http.client.HTTPConnection(url.removeprefix("http://"))) as gateway:
                gateway.request("POST", "/charge")
                gateway.getresponse()
    assert read_balance(engine, account) == 1


@for_kinds(["fastapi-pymysql-mariadb", "wsgi-psycopg-postgresql"])
def test_a_step_is_refused_before_its_commit(shop, step_client, caplog):
    """Otherwise the rollback would run the compensation that is in doubt.  Its caller's declaration does not cover it."""
    def miss(handle):
        connections["steps"].cursor().execute(MISSING) if shop.is_django else handle.execute(sqlalchemy.text(MISSING))
        if accepts:
            assent.accept_warnings()

    shop.send()  # which starts the middleware
    for strict, accepts, report in MODES:
        shop.reset()
        shop.inside["saga"] = miss
        with expect_finding(caplog, report and MISSED), step_client.transaction(strict=strict, wait=90) as tx:
            assent.accept_warnings()
            finish(shop.call(shop.saga, 5))
        shop.check(tx, *(("ROLLED_BACK", 100) if report == "refused" else ("COMMITTED", 105)))
        assert ("undo", 5) not in shop.events


@pytest.mark.parametrize("strict, accepts, report", MODES)
def test_a_doubt_about_the_declaration_of_a_step(sqlite, step_client, caplog, strict, accepts, report):
    def debit(session, amount: int):
        amount = min(amount, 3)
        session.add(Account(id="capped", balance=amount))
        if accepts:
            assent.accept_warnings()

    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    with serve_wsgi(wsgiref.simple_server.make_server, lambda _, start: start("200 OK", []) and [b'{"step":"done"}'], "") as url:
        step = assent.Steps(engine, url=url, key="k" * 32).saga_step(compensate=lambda session, amount: None)(debit)
        with expect_finding(caplog, report and "assigns to its parameter"), step_client.transaction(strict=strict, wait=90):
            step(5)
    assert bool(sqlite.run("select 1 from account where id = 'capped'")) == (report != "refused")


@for_kinds(["fastapi-asyncpg-postgresql", "fastapi-pymysql-mariadb", "wsgi-psycopg-postgresql"])
@pytest.mark.parametrize("remedy", ["correct", "accept"])
def test_a_compensation_is_repeated_until_it_is_corrected(shop, step_client, monkeypatch, remedy):
    async def keep_fee(handle):
        if remedy == "accept" or not is_mended:
            await shop.add(handle, 2)
        if is_mended:
            assent.accept_warnings()

    def is_refused():
        found = run(step_client._transport.request("GET", f"transaction/{tx.xid}", {}))
        return "back by another amount" in str(found) or found["status"] == "ROLLED_BACK"

    shop.send()  # which starts the middleware
    monkeypatch.setattr(shop.steps, "_strict", "pedantic")
    shop.inside["undo"], is_mended = lambda handle: (resolve if shop.is_async else finish)(keep_fee(handle)), False
    with pytest.raises(KeyError), step_client.transaction(strict="pedantic", wait=0) as tx:
        if shop.is_async:
            shop.send((shop.saga, 5))
        else:
            finish(shop.call(shop.saga, 5))
        raise KeyError
    until(is_refused, "the refusal of the compensation")
    assert shop.read() == 105
    is_mended = True
    shop.check(tx, "ROLLED_BACK", 102 if remedy == "accept" else 100)


@for_kinds(["fastapi-pymysql-mariadb"])
@pytest.mark.parametrize("commits", [True, False])
def test_the_callbacks_of_a_step_that_changes_no_object(shop, step_client, commits):
    """Its result stays empty."""
    def add(amount):
        return lambda session: session.execute(sqlalchemy.update(Account).filter_by(id=shop.account).values(
            balance=Account.balance + amount))

    shop.send()
    shop.inside = {"optional": add(5), "drop": add(-5)}
    with contextlib.suppress(KeyError), step_client.transaction(strict="pedantic") as tx:
        finish(shop.call(shop.optional, 0))
        if not commits:
            raise KeyError
    shop.check(tx, *(("COMMITTED", 106) if commits else ("ROLLED_BACK", 100)))


@for_kinds(["fastapi-pymysql-mariadb"], False, "pedantic")
@pytest.mark.parametrize("strict", [False, "all", "pedantic"])
def test_a_step_records_its_tables_only_for_the_setting(shop, step_client, strict):
    shop.send()
    with step_client.transaction(strict=strict) as tx:
        finish(shop.call(shop.saga, 5))
    [(token,)] = shop.server.run(f"select token from assent_branch where xid = '{tx.xid}'")
    assert bool(token) == ("pedantic" in (strict, shop.strict))
