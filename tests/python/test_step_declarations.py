"""What a step refuses at its declaration, at the service's start and before it runs, and the warnings of its callbacks."""
import asyncio
import contextlib
import contextvars
import functools
import inspect
import secrets
import sqlite3
import typing

import django.conf
import django.core.exceptions
import fastapi
import pytest
import sqlalchemy
import stacks
import starlette.applications
import uvicorn
from processes import until
from sqlalchemy import orm
from test_frameworks import serve_asgi
from test_propagation import KEY, create_http

import assent
import assent.django
import assent.fastapi
import assent.testing
from assent._integrations.sqlalchemy import local as _sqlalchemy
from assent._base.blocking import run
from assent._steps.checks import Trial

ENGINE = sqlalchemy.create_engine("sqlite://")


def undo(session):
    pass


def generate(session):
    yield


async def work_async(session):
    pass


def take_session(session=fastapi.Depends(orm.Session)):
    pass


def take_no_session(item: str):
    pass


class Service:
    def work(self, session):
        pass

    async def __call__(self, session):
        pass


@pytest.mark.parametrize("function, options, message", [
    (generate, {}, "generator"), (contextlib.contextmanager(generate), {}, "generator"), (work_async, {}, "must be synchronous"),
    (undo, {"compensate": work_async}, "both be async"), (Service.work, {}, "is a method"),
    (undo, {"compensate": Service()}, "both be async"),
    (staticmethod(undo), {}, "must be functions"), (take_session, {}, "route's decorator above"),
    (take_no_session, {}, "first parameter"), (lambda: None, {}, "first parameter"),
    (lambda session, *items: None, {}, "passed by name"), (lambda session, result: None, {}, "rename the parameter result"),
    (lambda session, count: None, {"compensate": lambda session, cuont=1: None}, "has the parameter cuont"),
    (undo, {"compensate": "undo"}, "must be functions"), (undo, {"always_compensate": True}, "parameter `committed`"),
    (undo, {"name": "a/b"}, "not the name"), (lambda session: None, {"name": None}, "not the name"),
    (undo, {"name": "taken"}, "both have the name"), (undo, {"former_names": ["taken"]}, "both have the name"),
    (undo, {"former_names": "old"}, "must be a list"), (undo, {"database": orm.Session(ENGINE)}, "session of its own"),
    (undo, {"database": orm.scoped_session(orm.sessionmaker(ENGINE))}, "session of its own"),
    (undo, {"database": "default"}, "assent.django")])
def test_a_declaration_is_refused_with_its_cause(function, options, message):
    steps = assent.Steps(ENGINE)
    taken = steps.saga_step(compensate=undo, name="taken")(Service().work)
    with pytest.raises((TypeError, ValueError), match=message):
        steps.saga_step(**{"compensate": undo, "name": "step"} | options)(function)
    with pytest.raises(TypeError, match="is a step already"):
        steps.saga_step(compensate=taken)(undo)


@pytest.mark.parametrize("url", [None, "stock:80", "http://0.0.0.0:80", "http://stock/?a", "http://a:b@stock", "http://a b"])
def test_a_service_does_not_start_without_its_url(url, monkeypatch):
    async def send(message):
        sent.append(message)

    monkeypatch.delenv("ASSENT_SERVICE_URL", raising=False)
    middleware, sent = assent.fastapi.JoinMiddleware(None, steps=assent.Steps(ENGINE, url=url), key=KEY,
                                                     client=assent.AsyncClient("127.0.0.1:1")), []
    with pytest.raises(ValueError, match="ASSENT_SERVICE_URL"):
        asyncio.run(middleware({"type": "lifespan"}, lambda: asyncio.sleep(0), send))
    assert sent[0]["type"] == "lifespan.startup.failed"


@pytest.mark.parametrize("kind", [fastapi.FastAPI, starlette.applications.Starlette])
@pytest.mark.parametrize("settings, message", [
    ({"key": "short"}, "ASSENT_PROPAGATION_KEY"), ({"strict": "every"}, "strict"), ({"required": "/credit"}, "required paths"),
    ({"unseen_writes": True}, "unseen writes"), ({"engines": None}, "needs engines"), ({"engine": ENGINE}, "unexpected keyword"),
    ({"engines": ENGINE}, "engines must map"), ({"engines": {"bank": orm.sessionmaker(ENGINE)}}, "engines must map"),
    ({"client": "127.0.0.1:1"}, "client must be"), ({"steps": [undo]}, "steps must be"), ({}, None)])
def test_a_service_does_not_start_with_a_wrong_setting(kind, settings, message, caplog):
    async def start():
        config = uvicorn.Config(app, log_config=None)
        config.load()
        await (lifespan := config.lifespan_class(config)).startup()
        await lifespan.shutdown()
        return lifespan.startup_failed

    valid = {"engines": {"bank": ENGINE}, "key": KEY, "client": assent.Client("127.0.0.1:1")}
    (app := kind()).add_middleware(assent.fastapi.JoinMiddleware, **valid | settings)
    caplog.set_level("ERROR", "uvicorn.error")
    assert asyncio.run(start()) == bool(message)
    assert not message or message in caplog.text


def test_a_step_must_be_known_when_the_service_starts(monkeypatch):
    steps = assent.Steps(ENGINE, url="http://stock")
    assent.fastapi.JoinMiddleware(None, steps=steps, key=KEY, client=assent.AsyncClient("127.0.0.1:1"))
    with pytest.raises(RuntimeError, match="import its module at the start"):
        steps.saga_step(compensate=undo)(undo)
    monkeypatch.setattr(django.conf.settings, "ASSENT_STEPS", ["other"], raising=False)
    with pytest.raises(django.core.exceptions.ImproperlyConfigured, match=f"add '{__name__}' to ASSENT_STEPS"):
        assent.django.saga_step(compensate=undo)(undo)


@pytest.mark.parametrize("kind, is_logged", [
    (int, True), (bool, True), (list[int], True), ("Unknown", True), (None, False), (int | None, False), (typing.Any, False),
    (typing.TypeVar("T"), False), ("Unknown | None", False), (inspect.Signature.empty, False)])
def test_a_step_that_returns_none_against_its_type_is_logged(sqlite, caplog, kind, is_logged):
    def reserve(connection) -> kind:
        connection.execute("insert into account values ('a', 0)")

    step = assent.Steps(sqlite.connect).saga_step(compensate=undo, require_transaction=False)(reserve)
    with stacks.expect_report("logged" * is_logged, "has returned None", caplog):
        step()
    assert sqlite.run("select 1 from account")


def test_the_helper_finds_an_effect_that_a_failed_step_leaves(sqlite):
    def charge(connection):
        charges.add(assent.get_step_id())

    def refund(connection, committed: bool):
        charges.discard(assent.get_step_id())

    steps, charges = assent.Steps(sqlite.connect), set()
    for action, observe, message in [
            (steps.saga_step(compensate=refund)(charge), charges.copy, "after a failed commit of the step charge"),
            (lambda: None, charges.copy, "no step"), (steps.saga_step(compensate=undo)(undo), int, "sees no change")]:
        with pytest.raises(AssertionError, match=message):
            assent.testing.check_steps(action, observe)
    charges.clear()
    step = steps.saga_step(compensate=refund, always_compensate=True, name=secrets.token_hex(4))(charge)
    assert len(assent.testing.check_steps(step, lambda: charges)) == 1


@pytest.mark.parametrize("is_listed, file, error", [
    (True, "db", ""), (False, "{}", "ran in the database acme, but this callback uses public"),
    (False, "db", "ran in another database than this callback")])
def test_a_compensation_in_another_database_does_not_count(assent_client, tmp_path, is_listed, file, error):
    """That of another tenant or service, which may have the same name."""
    tenant, app, undone = contextvars.ContextVar("tenant", default="public"), fastapi.FastAPI(), []
    engines = {}
    for name in "public", "acme":
        (tmp_path / name).mkdir()
        engines[name] = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/{name}/{file.format(name)}")
    with serve_asgi(app) as url:
        steps = assent.Steps(lambda: orm.Session(engines[tenant.get()]), url=url, key=KEY, context=[tenant] * is_listed)
        step = steps.saga_step(compensate=lambda session: undone.append(tenant.get()))(undo)
        app.add_middleware(assent.fastapi.JoinMiddleware, steps=steps, client=assent_client)
        tenant.set("acme")
        with pytest.raises(KeyError), assent_client.transaction(wait=0) as tx:
            step()
            raise KeyError
        if is_listed:
            assert (assent_client.state(tx.xid, wait=90).status, undone) == ("ROLLED_BACK", ["acme"])
        else:
            until(lambda: error in str(assent_client.request("GET", f"transaction/{tx.xid}")), "the error is visible")


def test_an_async_step_is_a_route(assent_client, postgresql):
    engine, app = stacks.create_async_engine(postgresql.url, poolclass=sqlalchemy.NullPool), fastapi.FastAPI()
    with serve_asgi(app) as url, create_http(url) as http:
        steps = assent.Steps(engine, url=url, key=KEY)

        @app.post("/")
        @steps.saga_step(compensate=work_async)
        async def double(session, number: int):
            return await session.scalar(sqlalchemy.text(f"select 2 * {number}"))

        app.add_middleware(assent.fastapi.JoinMiddleware, steps=steps, client=assent_client)
        with assent_client.transaction():
            assert http.post("/?number=21").json() == 42 and inspect.iscoroutinefunction(double)


def test_an_old_cluster_refuses_a_step_before_it_runs(proxy, sqlite):
    proxy.faults["transaction/step"] = lambda _: (404, b'{"success": false, "error": {"code": "NO_ROUTE", "message": "no"}}')
    step = assent.Steps(sqlite.connect, url="http://stock", key=KEY).saga_step(compensate=undo, name="a")(lambda _: 1 / 0)
    with assent.Client(proxy.url) as client, pytest.raises(assent.Error, match="feature level 16"), client.transaction():
        step()


@pytest.mark.parametrize("factor, table, message, report", [
    (1, "account", "decorator changes", ""), (100, "account", "decorator changes the argument amount", "logged"),
    (1, "account", "did not write", ""), (1, "refusal", "changes account, which the step did not write", "logged")])
def test_a_compensation_that_may_not_match_its_step_is_logged(sqlite, caplog, factor, table, message, report):
    def credit(session, amount: int):
        session.execute(sqlalchemy.text(f"update {table} set balance = balance + {amount}"))

    @functools.wraps(credit)
    def convert(session, amount):
        credit(session, amount * factor)

    def debit(session, amount: int):
        session.execute(sqlalchemy.text(f"update account set balance = balance - {amount}"))

    for sql in "insert into account values ('a', 1000)", "create table refusal as select 0 as balance":
        sqlite.run(sql)
    engine = sqlalchemy.create_engine(sqlite.url, poolclass=sqlalchemy.NullPool)
    step = assent.Steps(engine).saga_step(compensate=debit)(convert)
    with stacks.expect_report(report, message, caplog), contextlib.suppress(AssertionError):
        assent.testing.check_steps(lambda: step(1), lambda: sqlite.run("select * from account"))


def test_a_value_that_a_partial_binds_in_vain_is_reported(caplog):
    def move(session, amount: int, sign: int = 1):
        pass

    def refund(session, amount: int, sign: int):
        pass

    with pytest.raises(TypeError, match="not the value that partial"):
        assent.Steps(ENGINE).saga_step(compensate=functools.partial(move, sign=-1))(move)
    with stacks.expect_report("logged", "not the value that partial", caplog):
        assent.Steps(ENGINE).saga_step(compensate=functools.partial(refund, sign=-1))(move)


@pytest.mark.parametrize("default, report", [(-1, "logged"), (1, ""), (None, "")])
def test_a_default_that_the_steps_argument_replaces_is_logged(caplog, default, report):
    with stacks.expect_report(report, "argument sign, and not its own default", caplog):
        assent.Steps(ENGINE).saga_step(compensate=lambda session, sign=default: None, name="move")(lambda session, sign=1: None)


@pytest.mark.parametrize("was_accepted, report", [(True, "logged"), (False, "")])
def test_the_refund_of_a_declined_payment_is_logged(sqlite, caplog, was_accepted, report):
    def pay(session, is_accepted: bool):
        for table in ("attempt", "ledger") if is_accepted else ("attempt",):
            session.execute(sqlalchemy.text(f"insert into {table} values (1)"))

    def refund(session):
        session.execute(sqlalchemy.text("insert into ledger values (-1)"))

    for table in "attempt", "ledger":
        sqlite.run(f"create table {table} (n)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    step = assent.Steps(engine).saga_step(compensate=refund)(pay)
    run(Trial().run(lambda: step(was_accepted)))
    with stacks.expect_report(report, "changes ledger, which the step did not write", caplog):
        run((trial := Trial()).run(lambda: step(False)))
        run(trial.finish("cancel"))


@pytest.mark.parametrize("done, undone, report", [
    ("update points set n = n + 1", "select 1", "logged"), ("delete from points", "select 1", "logged"),
    ("update points set n = n + 1", "update points set n = n - 1", ""), ("insert into points values (1)", "select 1", ""),
    ("delete from points", "insert into points values (0)", "")])
@pytest.mark.parametrize("table", ["points", "a table other than account"], ids=["same process", "other process"])
def test_a_compensation_that_leaves_a_changed_table_is_logged(sqlite, caplog, done, undone, report, table):
    def change(session, amount, sql):
        session.execute(sqlalchemy.text(f"update account set balance = balance + {amount}"))
        session.execute(sqlalchemy.text(sql))

    sqlite.run("create table points as select 0 as n")
    sqlite.run("insert into account values ('a', 1)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    step = assent.Steps(engine).saga_step(compensate=lambda session: change(session, 1, undone), name="buy")(
        lambda session: change(session, -1, done))
    with stacks.expect_report(report, f"leaves {table}, whose rows the step has changed", caplog):
        run((trial := Trial()).run(step))
        if table != "points":
            _step_audit.own_tables.clear()
        run(trial.finish("cancel"))


@pytest.mark.parametrize("fails, report", [(False, "logged"), (True, "")])
def test_a_compensation_whose_guard_row_was_deleted_is_logged(sqlite, caplog, fails, report):
    def enrol(connection):
        connection.execute(f"insert into account values ('a', 0) {', (1, 2, 3)' * fails}")

    step = assent.Steps(sqlite.connect).saga_step(compensate=lambda connection: None)(enrol)
    with contextlib.suppress(sqlite3.OperationalError, assent.Error):
        run((trial := Trial()).run(step))
    sqlite.run("delete from assent_branch where state > 0")
    with stacks.expect_report(report, "has committed, but its guard row is gone", caplog):
        run(trial.finish("cancel"))


@pytest.mark.parametrize("condition, report", [("true", "logged"), ("false", "")])
def test_a_compensation_that_deletes_the_rows_of_others_is_logged(sqlite, caplog, condition, report):
    def enrol(session):
        session.execute(sqlalchemy.text("insert into account values ('a', 0)"))

    def leave(session):
        session.execute(sqlalchemy.text(f"delete from reading where {condition}"))
        session.execute(sqlalchemy.text("delete from account"))

    sqlite.run("create table reading as select 1 as n")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    with stacks.expect_report(report, "changes reading, which the step did not write", caplog):
        run((trial := Trial()).run(assent.Steps(engine).saga_step(compensate=leave)(enrol)))
        run(trial.finish("cancel"))


@pytest.mark.parametrize("found, undone, message, report", [
    ("true", "true", "step credit", ""), ("true", "false", "cancel of the step credit has matched no row of account", "logged"),
    ("false", "false", "function of the step credit has matched no row of account", "logged"),
    ("false", "true", "changes account, which the step did not write", "logged")])
def test_an_audit_row_does_not_hide_an_update_of_no_row(sqlite, caplog, found, undone, message, report):
    def change(session, condition):
        session.execute(sqlalchemy.text(f"update account set balance = balance where {condition}"))
        session.execute(sqlalchemy.text("insert into audit values (1)"))

    sqlite.run("create table audit (n)")
    sqlite.run("insert into account values ('a', 0)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    step = assent.Steps(engine).saga_step(compensate=lambda session: change(session, undone), name="credit")(
        lambda session: change(session, found))
    with stacks.expect_report(report, message, caplog):
        run((trial := Trial()).run(step))
        run(trial.finish("cancel"))


@pytest.mark.parametrize("sql, report", [("select 1 from account", "logged"), ("insert into audit values (1)", "")])
def test_a_compensation_that_undoes_what_its_step_has_only_found_is_logged(sqlite, caplog, sql, report):
    def find(session) -> int:
        session.execute(sqlalchemy.text(sql))
        return 1

    def undo(session, result: int):
        session.execute(sqlalchemy.text(f"update account set balance = {result}"))

    sqlite.run("create table audit (n)")
    sqlite.run("insert into account values ('a', 0)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    with stacks.expect_report(report, "found its work done", caplog):
        run((trial := Trial()).run(assent.Steps(engine).saga_step(compensate=undo)(find)))
        run(trial.finish("cancel"))


def test_a_reassigned_parameter_and_an_idle_confirm_are_logged(sqlite, caplog):
    def change(session, amount: int):
        session.execute(sqlalchemy.text(f"update account set balance = balance + {amount}"))

    def limit(session, amount: int):
        amount = min(amount, 10)
        change(session, amount)

    def read(session):
        session.execute(sqlalchemy.text("select 1"))

    sqlite.run("insert into account values ('a', 0)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    for function, cancel, confirm, message, report in [
            (limit, change, change, "assigns to its parameter amount", "logged"), (limit, limit, limit, "assigns", ""),
            (change, change, read, "used the database and changed no row", "logged"),
            (change, change, lambda session: None, "changed no row", "")]:
        step = assent.Steps(engine).tcc_step(confirm=confirm, cancel=cancel)(function)
        with stacks.expect_report(report, message, caplog):
            run((trial := Trial()).run(lambda: step(25)))
            run(trial.finish("confirm"))


def test_a_saga_that_outlives_the_rollback_of_its_block_is_logged(assent_client, caplog):
    for fails, context, report in (False, contextlib.nullcontext, ""), (True, assent.outside, ""), (
            True, contextlib.nullcontext, "logged"):
        with stacks.expect_report(report, "stays although", caplog), contextlib.suppress(KeyError):
            with assent_client.transaction(strict="all"):
                with context():
                    assent_client.saga([assent.Step("", "")])
                if fails:
                    raise KeyError


@pytest.mark.parametrize("server, way, report", [
    ("postgresql", "rollback", "logged"), ("mariadb", "sql", "logged"), ("mariadb", "commit", ""), ("mariadb", "cursor", "")])
def test_a_step_without_a_transaction_reports_a_rollback(request, caplog, server, way, report):
    def move(connection):
        connection.cursor().execute("rollback") if way == "sql" else getattr(connection, way)()  # the first like a deadlock

    step = assent.Steps(request.getfixturevalue(server).connect).saga_step(compensate=move, require_transaction=False)(move)
    with stacks.expect_report(report, "commits after a rollback or deadlock", caplog):
        step()


def test_a_mounted_application_gets_its_own_callbacks(sqlite, assent_client):
    def declare(app, path):
        steps = assent.Steps(sqlite.connect, url=url + path, key=KEY)
        app.add_middleware(assent.fastapi.JoinMiddleware, steps=steps, client=assent_client)
        return steps.saga_step(compensate=lambda _: undone.append(path), name="reserve")(lambda _: None)

    undone, outer, inner = [], fastapi.FastAPI(), fastapi.FastAPI()
    outer.mount("/stock", inner)
    with serve_asgi(outer) as url:
        with pytest.raises(KeyError), assent_client.transaction() as tx:
            for step in declare(outer, ""), declare(inner, "/stock"):
                step()
            raise KeyError
        assert assent_client.state(tx.xid, wait=90).status == "ROLLED_BACK"
    assert undone == ["/stock", ""]


def test_a_confirm_without_a_transaction_sees_the_work_of_its_step(sqlite):
    def hold(session):
        session.add(stacks.Account(id="held", balance=1))

    def confirm(session):
        session.execute(sqlalchemy.text("update account set balance = 2"))

    sessions = orm.sessionmaker(sqlalchemy.create_engine(sqlite.url, poolclass=sqlalchemy.NullPool), autoflush=False)
    assent.Steps(sessions).tcc_step(confirm=confirm, cancel=lambda _: None, require_transaction=False)(hold)()
    assert sqlite.run("select balance from account") == [(2,)]


def test_a_commit_without_a_response_is_named(postgresql, caplog, monkeypatch):
    def work(session):
        sqlalchemy.event.listen(session, "after_commit", lambda _: None)
        session.execute(sqlalchemy.text("select 1"))

    async def lose_connection(local):
        postgresql.kill_session(local.database.connection)
        await commit(local)

    commit = _sqlalchemy.SessionLocal.commit
    monkeypatch.setattr(_sqlalchemy.SessionLocal, "commit", lose_connection)
    sessions = orm.sessionmaker(sqlalchemy.create_engine(postgresql.url, poolclass=sqlalchemy.NullPool))
    with pytest.raises(Exception, match="the work may have committed"):
        assent.Steps(sessions).saga_step(compensate=lambda _: None, require_transaction=False)(work)()
    assert "its hooks do not run" in caplog.text


@pytest.mark.parametrize("work, value, undo, report", [
    ("insert into seat values (1)", [None], "", "logged"),
    ("insert into seat values (1)", [2], "delete from seat where n = 2", "logged"),
    ("insert into seat values (1)", [1], "delete from seat where n = 1", ""),
    ("insert into seat values (1)", [None], "update seat set n = null", ""),  # the result has the earlier values
    ("insert into seat values (1)", [], "delete from seat where false", ""),  # the step has only left a record
    ("insert into seat values (1)", ["declined"], "select 1 from seat", ""),
    ("insert into seat select 1 where false", [None], "", ""), ("select 1 from seat", [None], "", "")])
def test_a_compensation_whose_result_names_no_row_is_logged(sqlite, caplog, work, value, undo, report):
    def book(session) -> list:
        session.execute(sqlalchemy.text(work))
        return value

    def release(session, result: list):
        if undo:  # Django sends nothing for filter(pk__in=[None])
            session.execute(sqlalchemy.text(undo))

    sqlite.run("create table seat (n)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    with stacks.expect_report(report, "although its step has written", caplog):
        run((trial := Trial()).run(assent.Steps(engine).saga_step(compensate=release)(book)))
        run(trial.finish("cancel"))
