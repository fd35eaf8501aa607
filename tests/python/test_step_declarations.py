"""What a step refuses at its declaration, at the service's start and before it runs."""
import asyncio
import contextlib
import contextvars
import functools
import inspect
import secrets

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
from test_steps import finish

import assent
import assent.django
import assent.fastapi
import assent.testing
from assent._integrations.sqlalchemy import local as _sqlalchemy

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
    ({"key": "short"}, "ASSENT_PROPAGATION_KEY"), ({"required": "/credit"}, "required paths"),
    ({"engines": None}, "needs engines"), ({"engine": ENGINE}, "unexpected keyword"),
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
    with assent.Client(proxy.url) as client, pytest.raises(assent.Error, match="upgrade the nodes first"), client.transaction():
        step()


CREDIT, DEBIT = (f"update account set balance = balance {sign} 1" for sign in "+-")
AUDIT, NO_MATCH = "insert into audit values (1)", f"{CREDIT} where false"
AWARD, UNWRITTEN = "update points set n = n + 1", "which the step did not write"


def test_a_partial_of_the_step_itself_would_repeat_it():
    def move(session, amount: int, sign: int = 1):
        pass

    with pytest.raises(TypeError, match="not the value that partial"):
        assent.Steps(ENGINE).saga_step(compensate=functools.partial(move, sign=-1))(move)


@pytest.mark.parametrize("stack", [stack for stack in stacks.list_stacks()
                                   if stack.layer is stacks.Driver and stack.server == "postgresql"], ids=str)
def test_a_step_without_a_transaction_fails_after_a_caught_error(postgresql, stack):
    """PostgreSQL would answer its commit with a rollback."""
    async def test(layer):
        async def enrol_async(_):
            await layer.execute(f"insert into account values ('{account}', 0)")
            with contextlib.suppress(Exception):
                await layer.execute("select 1 / 0")

        function = enrol_async if stacks.is_async(stack.driver) else lambda connection: finish(enrol_async(connection))
        steps = assent.Steps(lambda: contextlib.nullcontext(layer.handle))
        with pytest.raises(assent.Error, match="CONFLICT"):
            await stacks.resolve(steps.saga_step(compensate=function, name="enrol", require_transaction=False)(function)())

    account = secrets.token_hex(8)
    stack.run(postgresql, test)
    assert not postgresql.run("select 1 from account where id = %s", [account])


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
