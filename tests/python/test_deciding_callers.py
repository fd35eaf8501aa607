"""Transactions that their caller's local commit decides.  Each test compares the order, the steps and the cluster."""
import asyncio
import contextlib
import contextvars
import secrets
import threading

import django.conf
import django.test
import fastapi.testclient
import httpx
import psycopg
import pytest
import sqlalchemy
from django.db import IntegrityError, connections, transaction
from processes import until
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession
from stacks import Account, DjangoAccount, enter, resolve
from test_propagation import KEY, create_http
from test_steps import Shop, fail, finish

import assent
import assent.django
import assent.fastapi
import assent.testing
from assent._base import blocking
from assent._steps import serving
from assent._steps.callers import Caller

SESSIONS = ["fastapi-psycopg-postgresql", "fastapi-asyncpg-postgresql", "fastapi-aiomysql-mariadb", "fastapi-sqlite3-sqlite"]
DJANGO = ["wsgi-psycopg-postgresql", "asgi-mysqlclient-mariadb", "wsgi-sqlite3-sqlite"]
ALL = SESSIONS + DJANGO
POSTGRESQL = [kind for kind in ALL if kind.endswith("postgresql")]
SQLITE = [kind for kind in ALL if kind.endswith("sqlite")]
BOTH = ["fastapi-asyncpg-postgresql", "wsgi-psycopg-postgresql"]


def for_kinds(kinds):
    return pytest.mark.parametrize("shop", kinds, indirect=True)


class Orders(Shop):
    """An order is a new account.  Its steps change the account of the shop, and that of the service `stock`."""

    def reset(self):
        super().reset()
        self.order, self.tx = secrets.token_hex(8), None

    def run(self, work):
        """`work` finds its session in `handle`."""
        async def main():
            if self.is_django:
                self.handle = "steps"
                return await work()
            async with enter((AsyncSession if self.is_async else orm.Session)(self.engine)) as self.handle:
                return await work()

        return asyncio.run(main()) if self.is_async else finish(main())

    def enclose(self):
        return enter(transaction.atomic("steps") if self.is_django else self.handle.begin())

    @contextlib.asynccontextmanager
    async def decide(self, **options):
        async with enter(self.caller.transaction(decided_by=self.handle, **options)) as self.tx:
            yield self.tx

    async def insert(self, order=None):
        if self.is_django:
            DjangoAccount.objects.using("steps").create(id=order or self.order, balance=0)
        else:
            self.handle.add(Account(id=order or self.order, balance=0))  # and no flush

    async def execute(self, sql):
        if self.is_django:
            connections["steps"].cursor().execute(sql)
        else:
            await resolve(self.handle.execute(sqlalchemy.text(sql)))

    async def work(self):
        if self.server.name != "sqlite":
            await self.insert()
        await self.call(self.tcc, 10)
        if self.server.name == "sqlite":
            await self.insert()
        self.stock.send((self.stock.saga, 5))

    async def place(self, after=None, **options):
        async with self.decide(**options):
            await self.work()
            await resolve(after and after())

    def has_order(self, order=None):
        return bool(self.server.run(f"select 1 from account where id = '{order or self.order}'"))

    def verify(self, is_committed):
        with assent.Client(self.nodes, timeout=90) as client:
            until(lambda: client.state(self.tx.xid).status in ("COMMITTED", "ROLLED_BACK"), "it has ended")
        self.check(self.tx, *(("COMMITTED", 111) if is_committed else ("ROLLED_BACK", 100)))
        assert (self.has_order(), self.stock.read()) == (is_committed, 105 if is_committed else 100)


@pytest.fixture(scope="module")
def stock(assent_node, postgresql):
    stock = Shop("fastapi-psycopg-postgresql", postgresql, assent_node.url)
    with stock.serve_fastapi(), create_http(stock.url) as stock.http:
        yield stock


@pytest.fixture
def shop(request, assent_node, stock, proxy):
    shop = Orders(request.param, request.getfixturevalue(request.param.split("-")[2]), assent_node.url)
    stock.reset()
    shop.stock, shop.caller = stock, (assent.AsyncClient if shop.is_async else assent.Client)(proxy.url, timeout=90)
    with shop.serve_django() if shop.is_django else shop.serve_fastapi():
        httpx.get(shop.url, trust_env=False, timeout=90)  # Starlette constructs its middleware, which has the key
        yield shop


@pytest.fixture
def queries(monkeypatch):
    """The status of each response to the cluster's query."""
    statuses, respond = [], serving.respond

    async def record(steps, name, request):
        response = await respond(steps, name, request)
        statuses.extend([response[0]] * (name == "assent-caller"))
        return response

    monkeypatch.setattr(serving, "respond", record)
    return statuses


def list_requests(proxy):
    return [path.removeprefix("transaction/") for path, _ in proxy.seen if path.count("/") == 1]


def refuse(forward):
    return 409, b'{"success": false, "error": {"code": "CONFLICT", "message": "refused by the test"}}'


@for_kinds(ALL)
def test_the_local_commit_decides(shop, proxy, caplog):
    shop.run(shop.place)
    assert (shop.tx.state.status, shop.read()) == ("COMMITTED", 111)
    assert [one for one in list_requests(proxy) if one != "step"] == ["delegate", "conclude"]
    assert [record.getMessage() for record in caplog.records if record.name == "assent"] == []
    shop.verify(True)


@for_kinds(ALL)
@pytest.mark.parametrize("commits", [True, False])
def test_an_enclosing_transaction_decides(shop, proxy, commits):
    async def work():
        with contextlib.suppress(KeyError):
            async with shop.enclose():
                await shop.place()
                assert (shop.tx.state.status, list_requests(proxy)[-1]) == ("PREPARING", "delegate")
                commits or fail(None)

    shop.run(work)
    assert ("conclude" if commits else "rollback") in list_requests(proxy)
    shop.verify(commits)


@for_kinds(ALL)
@pytest.mark.parametrize("commits", [True, False])
def test_a_view_decides(shop, commits):
    """The second kind of Django has ATOMIC_REQUESTS, and the others have one thread."""
    async def plan():
        if shop.is_django:
            shop.handle = "steps"
            return await shop.place(lambda: commits or fail(None))
        async with enter((AsyncSession if shop.is_async else orm.Session)(shop.engine)) as shop.handle:
            await resolve(shop.handle.get(Account, "the user"))
            await shop.place(lambda: commits or fail(None))

    shop.plan = plan
    assert httpx.post(f"{shop.url}/run", trust_env=False, timeout=90).status_code == (200 if commits else 500)
    assert shop.read() == (111 if commits else 100)
    shop.verify(commits)


@for_kinds([*SESSIONS[1:], *DJANGO[:2]])
@pytest.mark.parametrize("fault", ["exception", "caught step", "rollback", "lost delegation"])
@pytest.mark.parametrize("is_enclosed", [False, True])
def test_a_failed_block_leaves_no_order(shop, proxy, fault, is_enclosed):
    """The enclosing transaction catches the error, and commits its own write."""
    async def cause():
        if fault == "exception":
            raise KeyError
        if fault == "caught step":
            shop.stock.inside["saga"] = fail
            assert shop.stock.send((shop.stock.saga, 1)).status_code == 500
        elif fault == "rollback":
            with assent.Client(shop.nodes, timeout=90) as client:
                client.request("POST", "transaction/rollback", {"xid": shop.tx.xid})
        else:
            proxy.faults["transaction/delegate"] = lambda forward: forward() and refuse(forward)

    async def work():
        async with shop.enclose() if is_enclosed else contextlib.nullcontext():
            with pytest.raises(KeyError if fault == "exception" else assent.Error):
                await shop.place(cause, wait=0 if is_enclosed else 10)
            await shop.insert(other)
        await resolve(shop.is_django or shop.handle.commit())

    other = secrets.token_hex(8)
    shop.run(work)
    assert shop.has_order(other)
    shop.verify(False)


@for_kinds(BOTH)
def test_the_timeout_passes_before_the_delegation(shop):
    async def work():
        async with shop.decide(timeout_ms=200) as tx:
            await shop.insert()
            await resolve(tx.lock("a lock"))
            with assent.Client(shop.nodes, timeout=90) as client:
                assert client.state(tx.xid, wait=90).status == "ROLLED_BACK"

    with pytest.raises(assent.Error, match="TXN_DECIDED"):
        shop.run(work)
    shop.verify(False)


@for_kinds(POSTGRESQL)
def test_the_local_commit_fails(shop):
    table = f"deferred_{shop.order}"
    shop.server.run(f"create table {table} (id int unique deferrable initially deferred)")
    with pytest.raises((IntegrityError, sqlalchemy.exc.IntegrityError)):
        shop.run(lambda: shop.place(lambda: shop.execute(f"insert into {table} values (1), (1)")))
    shop.verify(False)


@for_kinds(POSTGRESQL)
@pytest.mark.parametrize("is_after_block", [False, True])
def test_the_commit_would_silently_be_a_rollback(shop, is_after_block):
    async def catch_error():
        with pytest.raises(Exception, match="division by zero"):
            await shop.execute("select 1 / 0")

    async def work():
        async with shop.enclose():
            await shop.place()
            await catch_error()

    with contextlib.nullcontext() if is_after_block else pytest.raises(Exception, match="failed or ended|is aborted"):
        shop.run(work if is_after_block else lambda: shop.place(catch_error))
    shop.verify(False)


@for_kinds(["fastapi-psycopg-postgresql", "wsgi-psycopg-postgresql"])
@pytest.mark.parametrize("commits", [True, False])
@pytest.mark.parametrize("finder", ["caller", "cluster", "nobody"])
def test_the_result_of_the_commit_is_lost(shop, proxy, monkeypatch, commits, finder):
    def commit(connection):
        commits and original(connection)
        connection.close()
        original(connection)

    def write_row(caller, *arguments):
        vars(connection := caller.database.connection)["commit"] = lambda: commit(connection)
        return write(caller, *arguments)

    original, write = psycopg.Connection.commit, Caller.write_row
    monkeypatch.setattr(Caller, "write_row", write_row)
    if finder != "caller":
        monkeypatch.setattr(Caller, "query_row", fail)
    if finder == "nobody":
        proxy.faults["transaction/conclude"] = refuse
    expected = assent.OutcomeUnknown if finder == "nobody" else (django.db.OperationalError, sqlalchemy.exc.OperationalError)
    with contextlib.nullcontext() if commits and finder != "nobody" else pytest.raises(expected):
        shop.run(shop.place)
    shop.verify(commits)


@for_kinds(["fastapi-sqlite3-sqlite"])
def test_the_query_decides_without_a_conclusion(shop, proxy, queries, caplog):
    proxy.faults["transaction/conclude"] = refuse
    shop.run(shop.place)
    assert shop.tx.state.status == "COMMITTED"
    shop.verify(True)
    assert queries[-1] == 200 and not [record for record in caplog.records if record.name == "assent"]


@for_kinds(BOTH)
@pytest.mark.parametrize("difference", ["identity", "name"])
def test_a_query_in_another_database_bars_nothing(shop, proxy, queries, monkeypatch, difference):
    async def work():
        async with shop.enclose():
            await shop.place()
            if difference == "name":
                monkeypatch.setattr(type(shop.steps._get_database()), "read_name", lambda *_: "other")
            else:
                shop.server.run(change.format("+"))
            raise KeyError

    change = "update assent_branch set token = token {} 1 where xid = 'assent-steps' and branch = 'database'"
    with pytest.raises(KeyError):
        shop.run(work)
    until(lambda: queries, "the query has arrived")
    assert set(queries) == {500}
    assert not shop.server.run(f"select 1 from assent_branch where xid = '{shop.tx.xid}' and branch like 'caller-%'")
    monkeypatch.undo() if difference == "name" else shop.server.run(change.format("-"))
    shop.verify(False)


@for_kinds(ALL)
@pytest.mark.parametrize("commits", [True, False])
def test_the_first_caller_creates_the_guard_table(shop, monkeypatch, commits):
    async def work():
        with contextlib.suppress(KeyError):
            async with shop.enclose():
                await shop.execute("select count(*) from account")  # its snapshot precedes the table
                async with shop.decide():
                    await shop.insert()
                    shop.stock.send((shop.stock.saga, 5))
                commits or fail(None)

    monkeypatch.setattr(shop.steps, "_table", f"guard_{shop.order}")
    shop.run(work)
    shop.stock.check(shop.tx, *(("COMMITTED", 105) if commits else ("ROLLED_BACK", 100)))
    assert shop.has_order() == commits


@for_kinds(ALL)
def test_a_block_without_steps_needs_no_cluster(shop, proxy, monkeypatch):
    async def work():
        async with shop.decide():
            await shop.insert()

    requests = []
    monkeypatch.setattr(proxy.http, "request", lambda *request, **_: requests.append(request))
    shop.run(work)
    assert (shop.has_order(), shop.tx.state.status, requests) == (True, "COMMITTED", [])
    assert not shop.server.run(f"select 1 from assent_branch where xid = '{shop.tx.xid}'")


@for_kinds(SESSIONS[1:])
@pytest.mark.parametrize("verb", ["commit", "rollback", "close"])
@pytest.mark.parametrize("is_enclosed", [False, True])
def test_the_session_cannot_end_inside_the_block(shop, verb, is_enclosed):
    async def end():
        with contextlib.suppress(assent.Error):
            await resolve(getattr(shop.handle, verb)())

    async def work():
        if is_enclosed:
            await resolve(shop.handle.begin())
        with pytest.raises(assent.Error, match="call flush" if verb == "commit" else "failed or ended"):
            await shop.place(end)
        await resolve(shop.handle.commit())

    shop.run(work)
    shop.verify(False)


@for_kinds(["fastapi-psycopg-postgresql", *DJANGO])
@pytest.mark.parametrize("is_enclosed", [False, True])
def test_hooks_and_savepoints_work_as_usual(shop, is_enclosed):
    async def add_more():
        if shop.is_django:
            transaction.on_commit(lambda: seen.append(shop.has_order()), "steps")
        with pytest.raises((IntegrityError, sqlalchemy.exc.IntegrityError)):
            with transaction.atomic("steps") if shop.is_django else shop.handle.begin_nested():
                await shop.execute(f"insert into account values ('{shop.order}', 0)")
        if not shop.is_django:
            sqlalchemy.event.listen(shop.handle, "after_commit", lambda _: seen.append(shop.has_order()))

    async def work():
        async with shop.enclose() if is_enclosed else contextlib.nullcontext():
            await shop.place(add_more)

    seen = []
    shop.run(work)
    assert seen == [True]
    shop.verify(True)


@for_kinds(BOTH)
def test_a_failed_hook_does_not_undo_the_commit(shop):
    def add_hook():
        if shop.is_django:
            transaction.on_commit(lambda: fail(None), "steps")
        else:
            sqlalchemy.event.listen(shop.handle.sync_session, "after_commit", fail)

    with pytest.raises(KeyError, match="the transaction has committed"):
        shop.run(lambda: shop.place(add_hook))
    shop.verify(True)


@for_kinds(BOTH)
def test_a_savepoint_around_the_block_rolls_back(shop):
    async def work():
        async with shop.enclose():
            with pytest.raises(KeyError):
                async with enter(transaction.atomic("steps") if shop.is_django else shop.handle.begin_nested()):
                    await shop.place()
                    raise KeyError

    shop.run(work)
    shop.verify(False)


@for_kinds(SQLITE)
def test_an_own_step_after_a_write_fails_on_sqlite(shop):
    async def work():
        async with shop.decide():
            await shop.execute(f"insert into account values ('{shop.order}', 0)")
            await shop.call(shop.saga, 1)

    with pytest.raises(assent.Error, match="SQLite has one lock"):
        shop.run(work)
    assert (shop.has_order(), shop.read(), shop.tx.state.status) == (False, 100, "ROLLED_BACK")


@for_kinds(BOTH)
def test_an_own_step_cannot_wait_for_its_caller(shop):
    async def work():
        async with shop.decide():
            await shop.execute(f"update account set balance = 0 where id = '{shop.account}'")
            await shop.call(shop.saga, 1)

    with pytest.raises(Exception, match="canceling statement due to user request"):
        shop.run(work)
    shop.verify(False)


@for_kinds(BOTH)
def test_misuse_fails_with_the_cause(shop, monkeypatch):
    async def nest():
        async with enter(shop.caller.transaction(decided_by=shop.handle)):
            pass

    with pytest.raises(ValueError, match="without decided_by"):
        shop.run(lambda: shop.place(lambda: shop.tx.join("postgresql", shop.handle)))
    with pytest.raises(assent.Error, match="cannot decide within"):
        shop.run(lambda: shop.place(nest))
    shop.verify(False)
    with pytest.raises(ValueError, match="mode AT"):
        shop.run(lambda: shop.place(mode="AT"))
    with pytest.raises(TypeError, match="decided_by takes"), assent.Client(shop.nodes).transaction(decided_by=None):
        pass
    with pytest.raises(ValueError, match="assent-caller is reserved"):
        assent.Steps(shop.server.connect).saga_step(compensate=fail, name="assent-caller")(fail)
    monkeypatch.setattr(shop.steps, "_url", None)
    monkeypatch.setattr(shop.steps, "_settings", None)
    with pytest.raises(ValueError, match="set ASSENT_SERVICE_URL"):
        shop.run(nest)


@for_kinds(["fastapi-psycopg-postgresql"])
def test_a_session_needs_its_steps_and_a_transaction(shop):
    with orm.Session(sqlalchemy.create_engine(shop.engine.url, poolclass=sqlalchemy.NullPool)) as shop.handle:
        with pytest.raises(ValueError, match="pass it as steps="):
            finish(shop.place())
        finish(shop.place(steps=shop.steps))
    shop.verify(True)
    with orm.Session(shop.engine.execution_options(isolation_level="AUTOCOMMIT")) as shop.handle:
        with pytest.raises(ValueError, match="commits each statement"):
            finish(shop.place(steps=shop.steps))


@for_kinds(BOTH)
def test_other_writes_of_the_block_are_not_watched(shop, caplog):
    def write():
        with shop.stock.engine.begin() as connection:
            connection.exec_driver_sql(f"insert into account values ('other {shop.order}', 0)")

    shop.run(lambda: shop.place(write))
    shop.verify(True)
    assert shop.has_order(f"other {shop.order}") and not [record for record in caplog.records if record.name == "assent"]


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_django_service_without_steps_serves_the_query(shop, monkeypatch):
    monkeypatch.delattr(django.conf.settings, "ASSENT_STEPS")
    request = django.test.RequestFactory().post("/assent/steps/assent-caller")
    assert assent.django.JoinMiddleware(fail)(request).status_code == 401


@for_kinds(["fastapi-psycopg-postgresql"])
def test_the_query_gets_the_tenant(shop, proxy):
    tenant, used = contextvars.ContextVar("tenant"), []
    shop.steps._context, shop.steps._database = {"tenant": tenant}, lambda: used.append(tenant.get()) or orm.Session(shop.engine)
    proxy.faults["transaction/conclude"] = refuse
    tenant.set("acme")
    shop.run(lambda: shop.place(steps=shop.steps))
    used.clear()
    shop.verify(True)
    assert set(used) == {"acme"}


@for_kinds(ALL)
@pytest.mark.parametrize("is_enclosed", [False, True])
def test_a_caller_is_checked_without_a_cluster(shop, proxy, is_enclosed):
    async def action():
        async with shop.enclose() if is_enclosed else contextlib.nullcontext(), shop.decide():
            await shop.call(shop.tcc, 10)
            await shop.insert()

    def check():
        if shop.is_async:
            return assent.testing.check_steps_async(action, lambda: (shop.read(), shop.has_order()))
        return resolve(assent.testing.check_steps(lambda: finish(action()), lambda: (shop.read(), shop.has_order())))

    assert shop.run(check) == (111, True)
    shop.reset()
    shop.inside["cancel"] = lambda handle: shop.add(handle, 1)
    with pytest.raises(AssertionError, match=r"after the compensation, the state is \(101, False\)"):
        shop.run(check)
    assert proxy.seen == []


@for_kinds(["asgi-psycopg-postgresql"])
def test_a_view_is_checked_through_djangos_test_client(shop):
    async def plan():
        async with shop.decide():
            await shop.insert()
            await shop.call(shop.saga, 10)

    def check():
        return assent.testing.check_steps(lambda: django.test.Client().post("/run"), lambda: (shop.read(), shop.has_order()))

    shop.plan, shop.handle = plan, "steps"
    assert check() == (110, True)
    shop.reset()
    (atomic := transaction.atomic("steps"))._from_testcase = True
    with pytest.raises(AssertionError, match="use TransactionTestCase"), atomic:
        check()


@for_kinds(["asgi-psycopg-postgresql", "wsgi-sqlite3-sqlite"])
def test_the_view_of_a_called_service_is_checked_too(shop):
    async def plan():
        await shop.call(shop.saga, 10)

    shop.plan = plan
    assert assent.testing.check_steps(lambda: django.test.Client().post("/run"), shop.read) == 110


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_check_names_the_request_whose_error_a_view_has_caught(shop):
    def action():
        with contextlib.suppress(assent.Error), create_http(shop.url) as http:
            http.post(f"{shop.url}/run")

    with pytest.raises(assent.Error, match="cannot include another service"):
        assent.testing.check_steps(action, shop.read)


@for_kinds(["fastapi-asyncpg-postgresql"])
def test_a_handler_is_checked_through_fastapis_test_client(shop):
    app = fastapi.FastAPI()
    app.add_middleware(assent.fastapi.JoinMiddleware, steps=shop.steps, client=shop.caller, key=KEY)

    @app.post("/orders")
    async def create_order():
        async with AsyncSession(shop.engine) as shop.handle, shop.decide():
            await shop.insert()
            await shop.call(shop.saga, 10)

    assert asyncio.run(assent.testing.check_steps_async(lambda: fastapi.testclient.TestClient(app).post("/orders"),
                                                        lambda: (shop.read(), shop.has_order()))) == (110, True)


@for_kinds(["wsgi-psycopg-postgresql", "wsgi-sqlite3-sqlite"])
def test_the_transaction_of_a_test_case_stands_for_the_database(shop):
    async def work():
        async with shop.decide():
            await shop.insert()
            await shop.call(shop.saga, 10)

    (atomic := transaction.atomic("steps"))._from_testcase = True
    with atomic:
        shop.run(work)
        assert (shop.tx.state.status, DjangoAccount.objects.using("steps").get(id=shop.account).balance) == ("COMMITTED", 110)
        transaction.set_rollback(True, "steps")


@for_kinds(BOTH)
def test_a_joined_request_cannot_decide(shop):
    async def plan():
        shop.handle = "steps" if shop.is_django else AsyncSession(shop.engine)
        with pytest.raises(assent.Error, match="cannot decide within a joined request"):
            await shop.place()
        return 204

    with create_http(shop.url) as shop.http, assent.Client(shop.nodes, timeout=90) as client, client.transaction():
        assert shop.send(plan).status_code == 204


@for_kinds(BOTH)
def test_a_savepoint_cannot_roll_back_around_a_step_of_the_block(shop):
    async def undo_step():
        with pytest.raises(KeyError):
            async with enter(transaction.atomic("steps") if shop.is_django else shop.handle.begin_nested()):
                await shop.call(shop.saga, 1)
                raise KeyError

    with pytest.raises(assent.Error, match="the step saga has run inside it"):
        shop.run(lambda: shop.place(undo_step))
    shop.verify(False)


@for_kinds(["fastapi-psycopg-postgresql"])
def test_a_session_that_ends_during_the_delegation_proves_no_commit(shop, proxy):
    proxy.faults["transaction/delegate"] = lambda forward: shop.handle.rollback() or forward()
    with pytest.raises(assent.Error, match="failed or ended"):
        shop.run(shop.place)
    shop.verify(False)


@for_kinds(BOTH)
@pytest.mark.parametrize("caller", ["commits", "rolls back", "is XA", "calls through a service"])
def test_the_other_writes_of_a_called_service_commit(shop, caller, caplog):
    """The shop is the called service, and the stock calls it."""
    async def write():
        shop.handle = "steps" if shop.is_django else AsyncSession(shop.engine)
        async with shop.enclose():
            await shop.insert()
        await shop.call(shop.saga, 10)

    async def forward():
        return shop.send(write).status_code

    with assent.Client(shop.nodes, timeout=90) as client, orm.Session(shop.stock.engine) as session:
        with create_http(shop.url) as shop.http, contextlib.suppress(KeyError):
            with client.transaction(**{} if caller == "is XA" else {"decided_by": session}) as tx:
                response = shop.stock.send(forward) if caller == "calls through a service" else shop.send(write)
                assert (response.status_code, shop.has_order()) == ((500, False) if caller == "is XA" else (200, True))
                caller == "commits" or fail(None)
    shop.check(tx, *(("COMMITTED", 110) if caller == "commits" else ("ROLLED_BACK", 100)))
    assert shop.has_order() == (caller != "is XA")
    assert caller == "is XA" or not [record for record in caplog.records if record.name == "assent"]


@for_kinds(ALL)
@pytest.mark.parametrize("is_enclosed", [False, True])
def test_a_hook_follows_the_confirm_and_may_call_a_listed_service(shop, is_enclosed):
    async def count():
        return 204

    def look(*_):
        seen.append((shop.read(), shop.stock.send(count).status_code, row and row.balance))

    async def work():
        nonlocal row
        async with shop.enclose() if is_enclosed else contextlib.nullcontext():
            if shop.is_django and is_enclosed:
                transaction.on_commit(look, "steps")  # before the block
            async with shop.decide(wait=90):
                await shop.work()
                if not shop.is_django:
                    sqlalchemy.event.listen(getattr(shop.handle, "sync_session", shop.handle), "after_commit", look)
                    row = await resolve(shop.handle.get(Account, shop.order))
                elif not is_enclosed:
                    transaction.on_commit(look, "steps")

    seen, row = [], None
    shop.run(work)
    assert seen == [(111, 204, None if shop.is_django else 0)]
    shop.verify(True)


@for_kinds(["fastapi-psycopg-postgresql"])
def test_a_listener_of_the_last_flush_may_call_a_listed_service(shop):
    async def count():
        return 204

    async def work():
        sqlalchemy.event.listen(shop.handle, "after_flush", lambda *_: seen.append(shop.stock.send(count).status_code))
        async with shop.decide():
            await shop.insert()

    seen = []
    shop.run(work)
    assert (seen, shop.has_order(), shop.tx.state.status) == ([204], True, "COMMITTED")


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_connection_that_fails_its_health_check_is_replaced(shop, monkeypatch):
    (wrapper := connections["steps"]).ensure_connection()
    shop.server.kill_session(wrapper.connection)
    monkeypatch.setitem(wrapper.settings_dict, "CONN_HEALTH_CHECKS", True)
    wrapper.health_check_enabled, wrapper.health_check_done = True, False  # as at the start of a request
    shop.run(shop.place)
    shop.verify(True)


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_test_case_cannot_commit_the_step_of_another_service(shop):
    async def work(*calls):
        async with shop.decide(wait=90):
            await shop.insert(secrets.token_hex(8))
            assert shop.stock.send(*calls).status_code == 200

    (atomic := transaction.atomic("steps"))._from_testcase = True
    with atomic:
        shop.run(work)  # a request without a step
        with pytest.raises(assent.Error, match="TransactionTestCase"):
            shop.run(lambda: work((shop.stock.saga, 5)))
        transaction.set_rollback(True, "steps")
    shop.verify(False)


@for_kinds(["fastapi-asyncpg-postgresql"])
def test_a_cancelled_caller_leaves_its_rollback_to_the_background(shop, proxy):
    def hold(forward):
        has_returned.wait(90)
        return forward()

    async def work():
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(None) as limit, shop.decide():
                await shop.work()
                limit.reschedule(0)
                await asyncio.Event().wait()
        assert len(blocking.background_tasks) == 1
        has_returned.set()
        await asyncio.wait(blocking.background_tasks)

    has_returned, proxy.faults["transaction/rollback"] = threading.Event(), hold
    shop.run(work)
    shop.verify(False)


@for_kinds(BOTH)
def test_a_caller_whose_time_has_run_out_in_an_outage_reports_no_rollback(shop, proxy):
    refusal = b'{"success": false, "error": {"code": "NO_LEADER", "message": "an outage", "retryable": true}}'
    proxy.faults["transaction/step"] = lambda forward: (503, refusal)
    with pytest.raises(assent.Error, match="NO_LEADER|UNREACHABLE"):
        shop.run(lambda: shop.place(timeout_ms=500))
    assert (len(set(proxy.seen)), shop.has_order()) == (1, False)  # all attempts have the key of the step
