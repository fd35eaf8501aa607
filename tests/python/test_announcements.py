"""Callers whose steps carry their query.  In the other files no URL is probed, so the callers delegate."""
import asyncio
import contextlib
import contextvars
import dataclasses
import json
import secrets

import django.db
import fastapi
import httpx
import psycopg
import pytest
import servers
import sqlalchemy
import test_deciding_callers
from sqlalchemy import orm
from stacks import enter
from test_deciding_callers import ALL, BOTH, for_kinds, list_requests
from test_frameworks import serve_asgi
from test_propagation import KEY, create_http
from test_steps import fail, finish

import assent
import assent.fastapi
import assent.testing
from assent._base.blocking import run
from assent._steps.callbacks import run_callback

shop, stock, queries = test_deciding_callers.shop, test_deciding_callers.stock, test_deciding_callers.queries
SYNCHRONOUS = ["fastapi-psycopg-postgresql"]


@pytest.fixture
def announcing(shop, proxy):
    async def learn_database():
        async with shop.decide():
            shop.stock.send((shop.stock.saga, 0))

    shop.steps._maintenance._probe_url()
    for _ in range(2):  # on SQLite, the first may create the identity
        shop.run(learn_database)
    asyncio.run(shop.caller._transport.flush_conclusions())
    proxy.seen.clear()


def list_rows(shop):
    return [row[0] for row in shop.server.run(
        f"select state from assent_branch where xid = '{shop.tx.xid}' and branch like 'caller-%'")]


@for_kinds(ALL)
@pytest.mark.parametrize("commits", [True, False])
def test_an_enclosed_order_needs_neither_a_delegation_nor_a_query(shop, announcing, proxy, queries, commits):
    async def work():
        with contextlib.suppress(KeyError):
            async with shop.enclose():
                await shop.place()
                commits or fail(None)

    shop.run(work)
    assert [path for path, _ in proxy.seen if "status" not in path] == [
        "transaction/step", "transaction/conclude" if commits else "transaction/rollback"]
    shop.verify(commits)
    assert queries == []


@for_kinds(BOTH)
def test_a_savepoint_around_the_block_does_not_leave_its_steps_to_the_timeout(shop, announcing):
    async def work():
        async with shop.enclose():
            with contextlib.suppress(KeyError):
                async with enter(django.db.transaction.atomic("steps") if shop.is_django else shop.handle.begin_nested()):
                    await shop.place(timeout_ms=900_000)
                    raise KeyError

    shop.run(work)
    shop.verify(False)


@for_kinds(SYNCHRONOUS)
def test_a_lock_calls_for_a_delegation(shop, announcing, proxy):
    async def work():
        async with shop.decide() as tx:
            tx.lock(shop.order)
            await shop.work()

    shop.run(work)
    assert "delegate" in list_requests(proxy)
    shop.verify(True)


@for_kinds(["fastapi-asyncpg-postgresql", "wsgi-psycopg-postgresql", "fastapi-aiomysql-mariadb"])
@pytest.mark.parametrize("has_step", [False, True])
def test_a_read_only_caller_may_send_only_requests_without_a_step(shop, has_step):
    async def work():
        if shop.server.name == "mariadb":
            await shop.execute("start transaction read only")
        async with shop.decide():
            if shop.server.name != "mariadb":
                await shop.execute("set transaction read only")
            shop.stock.send(*[(shop.stock.saga, 5)] * has_step)

    with pytest.raises(Exception, match="cannot be read-only") if has_step else contextlib.nullcontext():
        shop.run(work)
    assert list_rows(shop) == []
    if has_step:
        shop.verify(False)


@for_kinds(SYNCHRONOUS)
@pytest.mark.parametrize("status", [200, 422])
def test_a_gateway_keeps_the_vote_of_the_request_that_it_forwards(shop, announcing, status):
    def forward(request):
        headers = {name: value for name, value in request.headers.items() if name.startswith("assent-")}
        response = httpx.post(f"{shop.stock.url}/run", headers=headers, trust_env=False, timeout=90)
        return fastapi.Response(headers={name: value for name, value in response.headers.items() if name.startswith("assent-")})

    async def plan():
        await shop.stock.call(shop.stock.saga, 5)
        return status

    async def work():
        async with shop.decide():
            await shop.insert()
            http.post("/run")

    app, shop.stock.plan = fastapi.FastAPI(), plan
    app.add_route("/run", forward, ["POST"])
    app.add_middleware(assent.fastapi.JoinMiddleware, steps=shop.steps, client=assent.AsyncClient(shop.nodes), key=KEY)
    with serve_asgi(app) as url, create_http(url) as http:
        with contextlib.nullcontext() if status == 200 else pytest.raises(assent.Error, match="forwarded request"):
            shop.run(work)
    shop.stock.check(shop.tx, *(("COMMITTED", 105) if status == 200 else ("ROLLED_BACK", 100)))
    assert shop.has_order() == (status == 200)


@for_kinds(SYNCHRONOUS)
def test_the_handler_of_a_get_claims_its_further_requests(shop, proxy):
    async def work():
        async with shop.decide():
            assert http.get("/run").headers["Assent-Begun"] != "false"

    app = fastapi.FastAPI()
    app.get("/run")(lambda: shop.stock.send().status_code)
    app.add_middleware(assent.fastapi.JoinMiddleware, steps=shop.steps, client=assent.AsyncClient(proxy.url), key=KEY)
    with serve_asgi(app) as url, create_http(url) as http:
        shop.run(work)
    assert list_requests(proxy)[0] == "step"


def test_a_delegation_corrects_the_announced_database(assent_client, postgresql):
    def order():
        with orm.Session(engine) as session, assent_client.transaction(decided_by=session, wait=0) as tx:
            step()
        return tx.xid

    def respond(request):
        queries.append(json.loads(request.body or "{}").get("identity"))
        return 200, b'{"step":"done","service":"%s"}' % steps._name_service().encode()

    queries = []
    tenant, schemas = contextvars.ContextVar("tenant"), [f"tenant_{secrets.token_hex(4)}" for _ in range(2)]
    engine = sqlalchemy.create_engine(postgresql.url, poolclass=sqlalchemy.NullPool)
    sqlalchemy.event.listen(engine, "begin", lambda link: link.exec_driver_sql(f"set local search_path = {tenant.get()}"))
    with servers.serve(respond) as url:
        steps = assent.Steps(engine, url=url, key=KEY)  # without the tenant as its context
        step = steps.saga_step(compensate=lambda session: None, name="step")(lambda session: None)
        for schema in schemas:
            postgresql.run(f"create schema {schema}")
        tenant.set(schemas[0])
        order()
        steps._maintenance._probe_url()
        tenant.set(schemas[1])
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(assent_client._transport, "queue_conclusion", lambda *_: None)
            assert assent_client.state(order(), wait=90).status == "COMMITTED"
        identity, = postgresql.run(f"select token from {schemas[1]}.assent_branch where branch = 'database'")[0]
        assert queries[-1] == str(identity)
        for schema in schemas:  # which now delegate
            tenant.set(schema)
            order()


@for_kinds(["fastapi-psycopg-postgresql", "wsgi-psycopg-postgresql"])
def test_a_lost_commit_without_steps_is_unknown(shop):
    async def work():
        async with shop.decide() as tx:
            await shop.insert()
            vars(connection := tx._caller.database.connection)["commit"] = lambda: commit(connection)

    def commit(connection):
        psycopg.Connection.commit(connection)
        connection.close()
        psycopg.Connection.commit(connection)

    with pytest.raises(assent.OutcomeUnknown) as raised:
        shop.run(work)
    assert isinstance(raised.value.__cause__, django.db.OperationalError | sqlalchemy.exc.OperationalError)
    assert (raised.value.xid, shop.has_order()) == (shop.tx.xid, True)


@for_kinds(["fastapi-sqlite3-sqlite", "fastapi-pymysql-mariadb"])
@pytest.mark.parametrize("has_column", [False, True])
def test_a_result_is_stored_in_the_row_if_that_can_take_it(shop, proxy, has_column):
    def order(size):
        with assent.Client(proxy.url, timeout=90) as client, client.transaction() as tx:
            step(size)
        return tx

    def undo(session, result: dict):
        results.append(result)

    steps, results = assent.Steps(shop.engine, url=shop.url, key=KEY, table=(table := f"guard_{shop.order}")), []
    step = steps.saga_step(compensate=undo, name="a")(lambda session, size: {"name": "张" * size, "rate": 0.1})
    with contextlib.closing(shop.server.connect()) as connection:
        assent.Guard(key=None, table=table).create_table(connection)
    if not has_column:
        shop.server.run(f"alter table {table} drop column result")
    with pytest.raises(assent.Error, match="TOO_LARGE"), assent.Client(proxy.url) as client, client.transaction(wait=0):
        step(30_000)
    execution, = order(20_000)._steps
    assert ("transaction/branch/change" in dict(proxy.seen)) != has_column
    body = json.dumps({"payload": execution.payload, "resultKind": "NONE", "result": None}).encode()
    with contextlib.nullcontext() if has_column else pytest.raises(assent.Error, match="BUSY"):
        run(run_callback(steps, execution.declaration, dataclasses.replace(execution.call, op="cancel", body=body)))
    assert results == [{"name": "张" * 20_000, "rate": 0.1}] * has_column


@for_kinds(["fastapi-asyncpg-postgresql"])
def test_a_send_that_is_not_awaited_prevents_the_commit(shop):
    async def work():
        async with shop.decide():
            await shop.insert()
            assent.AsyncOutbox(shop.caller, "postgresql").send(shop.handle, "topic://orders").close()

    with pytest.raises(assent.Error, match=r"send\(\) was called, but not awaited"):
        shop.run(work)
    assert not shop.has_order()


@for_kinds(["fastapi-asyncpg-postgresql", "asgi-mysqlclient-mariadb", "wsgi-sqlite3-sqlite"])
def test_a_consumer_is_a_caller(shop):
    async def consume(fails):
        async with shop.decide(wait=90):
            with contextlib.suppress(KeyError):
                async with enter(guard.consume(shop.handle, {"id": shop.order}, consumer="shop")) as is_first:
                    if is_first:
                        await shop.insert()
                        shop.stock.send((shop.stock.saga, 5))
                        fails and fail(None)

    guard = (assent.AsyncGuard if shop.is_async else assent.Guard)(table=f"guard_{shop.order}")
    with pytest.raises(assent.Error, match="the consumer of the message"):
        shop.run(lambda: consume(fails=True))
    shop.stock.check(shop.tx, "ROLLED_BACK", 100)
    for _ in range(2):
        shop.run(lambda: consume(fails=False))
    assert (shop.has_order(), shop.stock.read()) == (True, 105)


@for_kinds(["fastapi-psycopg-postgresql", "fastapi-asyncpg-postgresql"])
def test_a_checked_compensation_has_only_the_declared_context(shop):
    async def action():
        await shop.call(shop.saga, 10)

    user = contextvars.ContextVar("user")
    user.set("alice")
    shop.inside["undo"] = lambda _: user.get()
    with pytest.raises(LookupError, match="user"):
        if shop.is_async:
            asyncio.run(assent.testing.check_steps_async(action, shop.read))
        else:
            assent.testing.check_steps(lambda: finish(action()), shop.read)
