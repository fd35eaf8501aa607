"""Declared steps: every framework, driver and database, through every way in which a transaction can end.

Each row compares the account with the outcome that the cluster reports.
"""
import asyncio
import concurrent.futures
import contextlib
import contextvars
import decimal
import os
import secrets
import threading
import time
import wsgiref.simple_server
from http import HTTPStatus

import django.conf
import django.core.asgi
import django.core.wsgi
import django.http
import django.urls
import fastapi
import httpx
import pytest
import servers
import sqlalchemy
import stacks
from django.db import connections, models, transaction
from django.utils import timezone, translation
from processes import until
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession
from stacks import Account, DjangoAccount, enter, resolve
from test_frameworks import serve_asgi, serve_wsgi
from test_propagation import KEY, create_http

import assent
import assent.django
import assent.fastapi
import assent.testing
from assent import _lock_waits, _postgresql, _transaction
from assent._blocking import run

KINDS = ["fastapi-psycopg-postgresql", "fastapi-asyncpg-postgresql", "fastapi-pymysql-mariadb", "fastapi-aiomysql-mariadb",
         "fastapi-sqlite3-sqlite", "driver-psycopg-postgresql", "wsgi-psycopg-postgresql", "asgi-mysqlclient-mariadb",
         "wsgi-sqlite3-sqlite", "wsgi-mysqlclient-mysql"]
MAIN = ["fastapi-psycopg-postgresql", "fastapi-aiomysql-mariadb", "wsgi-psycopg-postgresql"]
tenant = contextvars.ContextVar("tenant")


def for_kinds(kinds):
    """Without ASSENT_ALL_STACKS=1, the long lists are cut to one service for each database."""
    if len(kinds) > len(MAIN) and not os.environ.get("ASSENT_ALL_STACKS"):
        kinds = [kind for kind in kinds if kind in ("fastapi-sqlite3-sqlite", *MAIN[1:])]
    return pytest.mark.parametrize("shop", kinds, indirect=True)


def finish(coroutine):
    """Of a synchronous stack, which never suspends."""
    try:
        coroutine.send(None)
    except StopIteration as stop:
        return stop.value


class Shop:
    """POST /run calls the coroutine function `plan`.  Each step adds its amount, and then awaits `inside`."""

    def __init__(self, kind, server, nodes):
        self.framework, self.driver, _ = kind.split("-")
        self.server, self.nodes, self.is_async = server, nodes, stacks.is_async(self.driver)
        self.is_django = self.framework in ("wsgi", "asgi")
        self.reset()

    def reset(self):
        self.account, self.events, self.inside = secrets.token_hex(8), [], {}
        self.server.run(f"insert into account values ('{self.account}', 100)")

    def read(self):
        return self.server.run(f"select balance from account where id = '{self.account}'")[0][0]

    async def add(self, handle, amount, account=None):
        account = account or self.account
        if self.is_django:
            row = DjangoAccount.objects.using("steps").select_for_update().get(id=account)
            row.balance += amount
            row.save()
        elif self.framework == "driver":
            handle.execute("update account set balance = balance + %s where id = %s", [amount, account])
        else:
            (await resolve(handle.get(Account, account, with_for_update=True))).balance += amount  # and no flush

    def define(self, name, parameters, change):
        """A function of the kind that the framework needs."""
        async def body(handle=None, **arguments):
            if amount := change(**arguments):
                await self.add(handle, amount, arguments["account"])
            result = await resolve(self.inside.get(name, lambda _: arguments["amount"])(handle))
            self.events.append((name, *(arguments[one] for one in ("amount", "result", "committed") if one in arguments)))
            return result

        head = f"def {name}({'' if self.is_django else 'handle, '}amount: int, {parameters}account: str = ''): "
        source = f"async {head}return await body(**locals())" if self.is_async else f"{head}return finish(body(**locals()))"
        exec(source, names := {"body": body, "finish": finish, "__name__": __name__})
        return names[name]

    def declare(self, steps, **database):
        def credit(amount, **_):
            return amount

        def debit(amount, committed=True, **_):
            return -amount * committed

        self.saga = steps.saga_step(compensate=self.define("undo", "", debit), former_names=["old"], **database)(
            self.define("saga", "", credit))
        self.tcc = steps.tcc_step(confirm=self.define("confirm", "result: int, ", lambda **_: 1), **database,
                                  cancel=self.define("cancel", "result: int, ", debit))(self.define("tcc", "", credit))
        self.pay = steps.saga_step(compensate=self.define("void", "result: int, committed: bool, ", debit), **database,
                                   always_compensate=True)(self.define("pay", "", credit))
        self.optional = steps.tcc_step(confirm=self.define("settle", "", lambda **_: 1), cancel=self.define("drop", "", debit),
                                       require_transaction=False, **database)(self.define("optional", "", credit))

    @contextlib.contextmanager
    def serve_fastapi(self):
        url = stacks.Connection(self.driver, self.server).create_engine().url
        options = {"connect_args": {"ssl_disabled": True}} if self.driver == "pymysql" else {}
        create = stacks.create_async_engine if self.is_async else sqlalchemy.create_engine
        self.engine = create(url, poolclass=sqlalchemy.NullPool, **options)
        self.client = (assent.AsyncClient if self.is_async else assent.Client)(self.nodes, timeout=90)
        app = fastapi.FastAPI()

        async def serve_async():
            return fastapi.Response(status_code=await self.plan() or 200)

        app.post("/run")(serve_async if self.is_async else lambda: finish(serve_async()))
        with serve_asgi(app) as self.url:
            self.steps = assent.Steps(self.server.connect if self.framework == "driver" else self.engine, url=self.url,
                                      context=[tenant])
            self.declare(self.steps)
            app.add_middleware(assent.fastapi.JoinMiddleware, steps=self.steps, client=assent.AsyncClient(self.nodes),
                               key=[KEY, "o" * 32], required=["/assent/**"])
            yield

    @contextlib.contextmanager
    def serve_django(self):
        self.client, application = assent.Client(self.nodes, timeout=90), []

        async def serve_async(scope, receive, send):
            await application[0](scope, receive, send)

        def view(request):
            return django.http.HttpResponse(status=finish(self.plan()) or 200)

        view.csrf_exempt = True
        run((layer := stacks.Django(self.driver, self.server)).open())
        settings = connections.settings.pop(layer.handle) | {"ATOMIC_REQUESTS": self.framework == "asgi"}
        with pytest.MonkeyPatch.context() as patch, (
                serve_asgi(serve_async) if self.framework == "asgi" else  # the other has one thread
                serve_wsgi(wsgiref.simple_server.make_server, lambda *call: application[0](*call), "")) as self.url:
            patch.setitem(connections.settings, "steps", settings)
            for name, value in {"ROOT_URLCONF": (django.urls.path("run", view),), "ASSENT_CLIENT": self.client,
                                "MIDDLEWARE": ["assent.django.JoinMiddleware", "django.middleware.csrf.CsrfViewMiddleware"],
                                "ASSENT_PROPAGATION_KEY": KEY, "ASSENT_STEPS": [__name__], "ASSENT_SERVICE_URL": self.url,
                                "ASSENT_STEP_CONTEXT": [f"{__name__}.tenant"], "ASSENT_REQUIRED": ["/assent/**"]}.items():
                patch.setattr(django.conf.settings, name, value, raising=False)
            assent.django._get_steps.cache_clear()
            self.declare(assent.django, using="steps")
            self.steps = assent.django._get_steps()
            application.append(getattr(getattr(django.core, self.framework), f"get_{self.framework}_application")())
            yield
            connections["steps"].close()
            del connections["steps"]

    async def call(self, step, amount, account=None):
        return await resolve(step(amount, account=account or self.account))

    def send(self, *calls):
        """Each call is a step and its amount, or a coroutine function."""
        async def plan():
            status = None
            for call in calls:
                if callable(call):
                    status = await call()
                else:
                    await self.call(*call)
            return status

        self.plan = plan
        return self.http.post("/run")

    def check(self, tx, status, balance):
        with assent.Client(self.nodes, timeout=90) as client:
            state = client.state(tx.xid, wait=90)
        assert (state.status, state.outcome, self.read()) == (status, "", balance)


@pytest.fixture
def shop(request, assent_node):
    shop = Shop(request.param, request.getfixturevalue(request.param.split("-")[2]), assent_node.url)
    with shop.serve_django() if shop.is_django else shop.serve_fastapi(), create_http(shop.url) as shop.http:
        shop.http.headers["Connection"] = "close"
        shop.http.event_hooks["request"] = [lambda sent: setattr(shop, "sent", sent)]
        yield shop


@pytest.fixture(scope="module")
def client(assent_node):
    with assent.Client(assent_node.url, timeout=90) as client:
        yield client


def fail(_):
    raise KeyError("business data")


def expect_loss(end, message):
    return contextlib.nullcontext() if end == "release" else pytest.raises(assent.Error, match=message)


def send_plainly(request):
    with httpx.Client(trust_env=False, verify=False, timeout=90) as plain:
        return plain.send(request)


@for_kinds(KINDS)
def test_steps_follow_the_decision(shop, client):
    with client.transaction(wait=90) as tx:
        shop.send((shop.saga, 10), (shop.tcc, 20))
        assert shop.read() == 130
        shop.send((shop.saga, 10))  # the same row
        assert send_plainly(shop.sent).status_code == 409
    assert (tx.state.status, shop.read(), shop.events[3:]) == ("COMMITTED", 141, [("confirm", 20, 20)])
    stored = client.request("GET", f"transaction/{tx.xid}")
    assert ([branch["step"] for branch in stored["branches"]], stored["nestedCount"]) == (["saga", "tcc", "saga"], 0)
    assert (send_plainly(shop.sent).status_code >= 400, shop.read()) == (True, 141)
    shop.reset()
    with pytest.raises(KeyError), client.transaction() as tx:
        shop.send((shop.saga, 1), (shop.tcc, 2))
        shop.send((shop.pay, 3))
        raise KeyError
    shop.check(tx, "ROLLED_BACK", 100)
    assert shop.events[3:] == [("void", 3, 3, True), ("cancel", 2, 2), ("undo", 1)]


@for_kinds(KINDS)
def test_no_failure_of_a_step_counts_as_success(shop, client):
    async def catch():
        with contextlib.suppress(Exception):
            await shop.call(shop.pay, amount)

    for amount, inside, message in [
            (5, fail, "failed with KeyError$"), (-500, lambda _: 0, "the step pay has failed with"),
            (5, lambda _: False, "returned False"), (5, lambda _: httpx.Response(402), "the status 402"),
            (5, lambda _: HTTPStatus.CONFLICT, "the status 409"), (5, lambda _: KeyError(), "the exception KeyError"),
            (5, lambda _: fastapi.responses.StreamingResponse(iter(())), "a StreamingResponse"),
            (5, lambda _: django.http.StreamingHttpResponse(iter(())), "a StreamingHttpResponse"),
            (5, lambda _: concurrent.futures.Future(), "a Future"),
            (5, lambda _: "5", "cannot store its result"), (5, lambda _: (one for one in ()), "a generator")]:
        shop.reset()
        shop.inside["pay"] = inside
        with pytest.raises(assent.Error, match=f"500: .*{message}"), client.transaction() as tx:
            shop.send((shop.saga, 1), catch)
        shop.check(tx, "ROLLED_BACK", 100)
        assert shop.events[-2:] == [("void", amount, None, False), ("undo", 1)]


@for_kinds(KINDS)
def test_steps_in_the_callers_own_process(shop):
    """The Django service under WSGI has only the thread that runs the block."""
    async def order():
        with contextlib.suppress(KeyError):
            async with enter(shop.client.transaction(wait=90)) as shop.tx:
                await shop.call(shop.saga, 10)
                await shop.call(shop.tcc, 20)
                if status == "ROLLED_BACK":
                    raise KeyError
        seen.append(shop.read())

    for status, balance in ("COMMITTED", 131), ("ROLLED_BACK", 100):
        shop.reset()
        seen = []
        assert shop.send(order).status_code == 200
        shop.check(shop.tx, status, balance)
        assert len(shop.events) == (3 if status == "COMMITTED" else 4)
        assert seen == [balance] or (status == "ROLLED_BACK" and shop.framework != "wsgi")  # a rollback waits only briefly


@for_kinds(MAIN)
def test_a_step_needs_its_transaction(shop, client):
    async def use_thread():
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            call = shop.call(shop.optional, 1)
            assert "lost its transaction" in str(pool.submit(asyncio.run if shop.is_async else finish, call).exception())

    async def write_alone():
        if shop.is_django:
            with transaction.atomic("steps"):
                return await shop.add(None, 1)
        async with enter((AsyncSession if shop.is_async else orm.Session)(shop.engine)) as session:
            await shop.add(session, 1)
            await resolve(session.commit())

    assert (shop.send((shop.saga, 1)).status_code, shop.read()) == (500, 100)
    for plan, message in (use_thread, "lost its transaction"), (write_alone, "make it in a step"):
        with pytest.raises(assent.Error, match=message), client.transaction() as tx:
            shop.send(plan)
        shop.check(tx, "ROLLED_BACK", 100)
    assert (shop.send((shop.optional, 10)).status_code, shop.read()) == (200, 111)
    shop.inside["settle"] = fail
    assert (shop.send((shop.optional, 10)).status_code, shop.read()) == (500, 111)


@for_kinds([kind for kind in KINDS if "sqlite" not in kind])
def test_a_nested_step_has_its_own_transaction(shop, client):
    async def call_inner(_):
        await shop.call(shop.saga, 7, inner)
        assert shop.server.balance(inner) == 7
        raise KeyError

    shop.server.run("insert into account values (%s, 0)", [inner := shop.account + "+"])
    shop.inside["tcc"] = call_inner
    with pytest.raises(assent.Error, match="KeyError"), client.transaction() as tx:
        shop.send((shop.tcc, 1))
    shop.check(tx, "ROLLED_BACK", 100)
    assert (shop.events, shop.server.balance(inner)) == ([("saga", 7), ("undo", 7)], 0)


@for_kinds(["fastapi-asyncpg-postgresql", "asgi-mysqlclient-mariadb"])
def test_a_write_after_a_nested_step_is_logged(shop, client, caplog):
    async def call_inner(handle):
        await shop.call(shop.saga, 7, inner)
        await shop.add(handle, 1)
        return 1

    shop.server.run("insert into account values (%s, 0)", [inner := shop.account + "+"])
    shop.inside["tcc"] = call_inner
    with stacks.expect_report("logged", "nevertheless compensated first", caplog), client.transaction():
        shop.send((shop.tcc, 1))


@for_kinds(["fastapi-asyncpg-postgresql", "fastapi-pymysql-mariadb", "asgi-mysqlclient-mariadb"])
def test_a_cancel_during_the_step_waits_for_it(shop, client):
    def wait_for_cancel(_):
        client.request("POST", "transaction/rollback", {"xid": tx.xid})
        if not shop.is_async:
            until(lambda: shop.server.run("show global status like 'Innodb_row_lock_current_waits'")[0][1] != "0", "it waits")
        return 5

    for name in "saga", "tcc", "pay":
        shop.reset()
        shop.inside[name] = wait_for_cancel
        with pytest.raises(assent.Error), client.transaction() as tx:
            shop.send((getattr(shop, name), 5))
        shop.check(tx, "ROLLED_BACK", 100)


@for_kinds(MAIN)
def test_a_failed_compensation_is_visible_and_retried(shop, client, monkeypatch):
    def expect(message):
        def read_error():
            return client.request("GET", f"transaction/{tx.xid}")["branches"][0].get("lastError", "")

        until(lambda: message in read_error(), f"the step's error has {message}")
        assert "business data" not in read_error() and shop.read() == 110

    async def set_tenant():
        tenant.set("acme")

    declarations, seen = shop.steps._declarations, []
    with pytest.raises(KeyError), client.transaction(wait=0, retry_base_ms=20, retry_cap_ms=50) as tx:
        shop.send(set_tenant, (shop.saga, 10))
        declaration = declarations.pop("saga")
        raise KeyError
    expect("no step saga")
    for shop.inside["undo"], message in (fail, "failed with KeyError"), (lambda _: False, "returned False"):
        declarations["saga"] = declaration
        expect(message)
    shop.inside["undo"] = lambda _: seen.append((tenant.get(), assent.get_step_id()))
    shop.check(tx, "ROLLED_BACK", 100)
    assert seen == [("acme", client.request("GET", f"transaction/{tx.xid}")["branches"][0]["branch"])]


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_callback_has_the_locale_and_rounding_of_its_step(shop, client):
    async def call_in_zones():
        for zone, language in ("Asia/Tokyo", "de"), (timezone.get_fixed_timezone(90), "en-us"):
            with timezone.override(zone), translation.override(language), decimal.localcontext(rounding=decimal.ROUND_HALF_UP):
                await shop.call(shop.saga, 10)

    seen = []
    shop.inside["undo"] = lambda _: seen.append(
        f"{timezone.get_current_timezone()} {translation.get_language()} {decimal.Decimal('2.5'):.0f}")
    with pytest.raises(KeyError), client.transaction() as tx:
        shop.send(call_in_zones)
        raise KeyError
    shop.check(tx, "ROLLED_BACK", 100)
    assert sorted(seen) == ["Asia/Tokyo de 3", "UTC+01:30 en-us 3"]


@for_kinds(["fastapi-sqlite3-sqlite", "wsgi-psycopg-postgresql"])
def test_a_callback_whose_hook_fails_is_unfinished(shop, client):
    def add_hook(session):
        if shop.is_django:
            transaction.on_commit(lambda: 1 / 0, "steps")
        else:
            sqlalchemy.event.listen(session, "after_commit", lambda _: 1 / 0, once=True)

    shop.inside |= {"undo": add_hook, "void": add_hook, "pay": fail}
    for step in shop.saga, shop.pay:  # the second has not committed
        with pytest.raises(KeyError), client.transaction(wait=0, retry_base_ms=20, retry_cap_ms=50) as tx:
            shop.send((step, 10))
            raise KeyError
        until(lambda: "the state -3" in str(client.request("GET", f"transaction/{tx.xid}")), "the error is visible")
        shop.server.run(f"update assent_branch set state = 3 where xid = '{tx.xid}'")
        shop.check(tx, "ROLLED_BACK", 100)


@for_kinds(["fastapi-psycopg-postgresql", "wsgi-psycopg-postgresql"])
def test_only_the_cluster_can_call_back(shop, client):
    captured = []
    with servers.serve(lambda request: captured.append(request) or (200, b"a login page")) as url:
        shop.steps._settings = url, [KEY.encode()]
        with pytest.raises(KeyError), client.transaction(wait=0) as tx:
            shop.send((shop.saga, 10))
            raise KeyError
        until(lambda: len(captured) > 1, "the cancel is repeated")
    headers, body = {name: value for name, value in captured[0].headers.items() if name.startswith("Assent")}, captured[0].body
    for name, changes, content, status, balance in [
            ("saga", {"Assent-Signature": ""}, body, 401, 110), ("unknown", {}, body, 401, 110), ("old", {}, body, 401, 110),
            ("saga", {"Assent-Branch": "step-1"}, body, 401, 110), ("saga", {"Assent-Op": "confirm"}, body, 401, 110),
            ("saga", {}, body.replace(b"10", b"99"), 401, 110), ("saga", {}, body, 200, 100), ("saga", {}, body, 200, 100)]:
        response = shop.http.post(f"/assent/steps/{name}", headers=headers | changes, content=content)
        assert (response.status_code, shop.read()) == (status, balance)
    assert response.content == b'{"step":"done"}' and client.state(tx.xid).status == "ROLLING_BACK"


@for_kinds(["fastapi-psycopg-postgresql"])
@pytest.mark.parametrize("report", ["", "logged"])
def test_a_step_that_has_become_a_tcc_since_its_call(shop, client, caplog, monkeypatch, report):
    callbacks = shop.steps._declarations["saga"].callbacks
    with stacks.expect_report(report, "between a saga's and a TCC's", caplog):
        with pytest.raises(KeyError), client.transaction(wait=90) as tx:
            shop.send((shop.saga, 10))
            if report:
                monkeypatch.setitem(callbacks, "confirm", callbacks["cancel"])
            raise KeyError
        shop.check(tx, "ROLLED_BACK", 100)


@for_kinds(["fastapi-asyncpg-postgresql"])
def test_concurrent_steps_of_a_repeated_request_do_not_run(shop, client):
    async def gather():
        await asyncio.gather(*(shop.call(shop.saga, 1) for _ in range(3)), return_exceptions=True)

    async def forget():
        shop.saga(1, account=shop.account).close()

    async def leave_running():
        shop.inside["saga"] = lambda _: entered.set() or asyncio.to_thread(ended.wait, 120)
        shop.task = asyncio.create_task(shop.call(shop.saga, 1))
        await asyncio.to_thread(entered.wait, 120)

    with client.transaction(wait=90) as tx:
        shop.send(gather)
        assert send_plainly(shop.sent).status_code == 409
    shop.check(tx, "COMMITTED", 103)
    with pytest.raises(assent.Error, match="not awaited"), client.transaction() as tx:
        shop.send(forget)
    entered, ended = threading.Event(), threading.Event()
    with pytest.raises(assent.Error, match="still running"), client.transaction(wait=0) as tx:
        shop.send(leave_running)
    ended.set()
    shop.check(tx, "ROLLED_BACK", 103)


@for_kinds(MAIN)
def test_steps_mix_with_xa_branches_along_a_chain(shop, client, bank):
    """The caller has an XA branch, and the shop calls a service that has both an XA branch and a step."""
    engine = sqlalchemy.create_engine(bank.servers[0].url, poolclass=sqlalchemy.NullPool)
    bank.servers[0].run("insert into account values (%s, 0)", [points := bank.account + "+"])
    app = fastapi.FastAPI()

    def revoke(session):
        session.get(Account, points).balance -= 1
        shop.events.append("revoke")

    def award(session):
        session.get(Account, points).balance += 1

    @app.post("/")
    def credit():
        with orm.Session(engine) as session, session.begin():
            session.get(Account, bank.account).balance += 25
            session.flush()
            award_step()

    async def call_on():
        await asyncio.to_thread(http.post, "/") if shop.is_async else http.post("/")

    with serve_asgi(app) as url, create_http(url) as http:
        award_step = (steps := assent.Steps(engine, url=url)).saga_step(compensate=revoke)(award)
        app.add_middleware(assent.fastapi.JoinMiddleware, engines={"postgresql": engine}, steps=steps, client=client, key=KEY)
        for calls in [(shop.saga, 1), call_on, (shop.saga, 2)], [call_on, (shop.saga, 1), (shop.saga, 2)]:
            shop.reset()
            with pytest.raises(KeyError), client.transaction() as tx:
                assert shop.send(*calls).status_code == 200
                assert (bank.servers[0].balance(points), send_plainly(shop.sent).status_code) == (1, 409)
                raise KeyError
            shop.check(tx, "ROLLED_BACK", 100)
            assert shop.events[2:] == ["revoke" if call is call_on else ("undo", call[1]) for call in reversed(calls)]
            bank.check(100, 100)
        with client.transaction(wait=90, strict=True) as tx:
            tx.join("mariadb", bank.connections[1])
            servers.execute(bank.connections[1], bank.sql(-25))
            shop.send((shop.tcc, 1), call_on)
    assert (tx.state.status, shop.read(), bank.servers[0].balance(points)) == ("COMMITTED", 102, 1)
    bank.check(125, 75)


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_step_is_not_part_of_the_callers_branch(shop, client, resources):
    shop.server.run("insert into account values (%s, 0)", [other := shop.account + "+"])
    with pytest.raises(KeyError), client.transaction() as tx:
        tx.join("postgresql", "steps")
        finish(shop.add(None, 1, other))
        with transaction.atomic("steps"):
            shop.saga(10, account=shop.account)
        assert (shop.read(), shop.server.balance(other)) == (110, 0)
        raise KeyError
    shop.check(tx, "ROLLED_BACK", 100)
    assert shop.server.balance(other) == 0


@for_kinds(["wsgi-psycopg-postgresql", "asgi-mysqlclient-mariadb"])
def test_a_step_that_waits_for_its_own_transaction_fails_with_the_cause(shop, client, resources):
    with pytest.raises(django.db.OperationalError, match="its caller holds"), client.transaction(timeout_ms=600_000) as tx:
        tx.join(shop.server.name, "steps")
        finish(shop.add(None, 1))
        shop.saga(10, account=shop.account)
    shop.check(tx, "ROLLED_BACK", 100)


@for_kinds(["fastapi-psycopg-postgresql", "fastapi-asyncpg-postgresql", "fastapi-aiomysql-mariadb"])
def test_a_step_that_waits_for_an_enclosing_step_fails_with_the_cause(shop, client):
    shop.inside["saga"] = lambda _: shop.call(shop.tcc, 1)
    with pytest.raises(assent.Error, match="its caller holds"), client.transaction(timeout_ms=600_000) as tx:
        assert shop.send((shop.saga, 10)).status_code == 500
    shop.check(tx, "ROLLED_BACK", 100)


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_step_may_wait_for_another_transaction(shop, client, resources, monkeypatch):
    polls, original = threading.Semaphore(0), _lock_waits.Watch._end_wait
    monkeypatch.setattr(_lock_waits.Watch, "_end_wait", lambda *arguments: (original(*arguments), polls.release()))
    with contextlib.closing(shop.server.connect()) as holder, concurrent.futures.ThreadPoolExecutor(1) as pool:
        servers.execute(holder, f"update account set balance = balance + 1 where id = '{shop.account}'")
        pool.submit(lambda: ([polls.acquire(timeout=120) for _ in range(2)], holder.commit()))
        with client.transaction(timeout_ms=600_000) as tx:
            tx.join("postgresql", "steps")
            shop.saga(10, account=shop.account)
    shop.check(tx, "COMMITTED", 111)


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_wait_of_a_step_ends_at_the_deadline(shop, client, resources, monkeypatch):
    monkeypatch.setattr(_lock_waits, "FIRST_PAUSE_SECONDS", 600)
    with pytest.raises(django.db.OperationalError, match="that its transaction has locked"), client.transaction() as tx:
        tx.join("postgresql", "steps")
        finish(shop.add(None, 1))
        tx._deadline = time.monotonic()  # a short timeout could expire before the step on a busy machine
        shop.saga(10, account=shop.account)
    shop.check(tx, "ROLLED_BACK", 100)


@for_kinds(["wsgi-psycopg-postgresql"])
def test_an_atomic_that_rolls_back_silently_fails_its_step(shop, client):
    shop.inside["saga"] = transaction.atomic("steps")(lambda _: transaction.set_rollback(True, "steps"))
    with pytest.raises(assent.Error, match="rolled back without an exception"), client.transaction() as tx:
        shop.send((shop.saga, 10))
    shop.check(tx, "ROLLED_BACK", 100)


@for_kinds(MAIN)
def test_a_savepoint_cannot_roll_back_around_a_step(shop, client):
    @contextlib.asynccontextmanager
    async def open_savepoint():
        if shop.is_django:
            with transaction.atomic("steps"), transaction.atomic("steps"):
                yield
            return
        opened = shop.engine.connect() if kind == "connection" else (AsyncSession if shop.is_async else orm.Session)(shop.engine)
        async with enter(opened) as handle, enter(handle.begin() if kind == "begin" else handle.begin_nested()):
            yield handle

    async def skip_item():
        with contextlib.suppress(KeyError, sqlalchemy.exc.IntegrityError):
            async with open_savepoint() as handle:
                await shop.call(shop.saga, 10)
                if kind != "flush":
                    raise KeyError
                handle.add(Account(id=shop.account, balance=0))  # it fails when the block ends

    async def keep_item():
        async with open_savepoint():
            await shop.call(shop.saga, 10)
        with contextlib.suppress(KeyError):
            async with open_savepoint():
                raise KeyError

    for kind in ["atomic"] if shop.is_django else ["session", "flush", "begin", "connection"]:
        shop.reset()
        with pytest.raises(assent.Error, match="rolled back, but the step saga has run inside"), client.transaction() as tx:
            shop.send(skip_item)
        shop.check(tx, "ROLLED_BACK", 100)
        with client.transaction() as tx:
            shop.send(keep_item)
        shop.check(tx, "COMMITTED", 110)


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_callers_savepoint_covers_the_steps_of_its_requests(shop, client, resources, caplog):
    for call in lambda: shop.send((shop.saga, 10)), lambda: shop.saga(10, account=shop.account):
        with pytest.raises(assent.Error, match="savepoint .* has run inside"), client.transaction() as tx:
            tx.join("postgresql", "steps")
            savepoint = transaction.savepoint("steps")
            call()
            transaction.savepoint_rollback(savepoint, "steps")
        shop.check(tx, "ROLLED_BACK", 100)
    with transaction.atomic("steps"):
        with client.transaction() as tx:
            shop.send((shop.saga, 10))
            with contextlib.suppress(KeyError), transaction.atomic("steps"):
                shop.send()  # without a step
                raise KeyError
        assert "stays committed" not in caplog.text
        transaction.set_rollback(True, "steps")
    shop.check(tx, "COMMITTED", 110)
    assert "stays committed" in caplog.text


@for_kinds(["fastapi-sqlite3-sqlite", "fastapi-asyncpg-postgresql", "asgi-mysqlclient-mariadb"])
def test_a_savepoint_in_a_steps_own_transaction(shop, client):
    async def use_savepoint(handle):
        for sql in "savepoint item", None, f"{end} savepoint item":
            if sql is None:
                await resolve(http.post("/"))
            elif shop.is_django:
                connections["steps"].cursor().execute(sql)
            else:
                await resolve(handle.execute(sqlalchemy.text(sql)))

    def respond(request):
        vote = request.headers["Assent-Transaction"][4:39] + "=commit"
        return httpx.Response(200, headers={"Assent-Vote": vote, "Assent-Ran-Step": "true"})

    kind = httpx.AsyncClient if shop.is_async else httpx.Client
    http = create_http("http://other", kind=kind, transport=httpx.MockTransport(respond))
    shop.inside["saga"] = use_savepoint
    for end in "rollback to", "release":
        with expect_loss(end, "a step of POST .* has run inside"), client.transaction() as tx:
            shop.send((shop.saga, 10))
        shop.check(tx, *(("COMMITTED", 110) if end == "release" else ("ROLLED_BACK", 100)))


@for_kinds(MAIN)
def test_a_workers_write_fails_its_step(shop, client, caplog, monkeypatch):
    def write():
        with contextlib.suppress(assent.Error):
            if shop.is_django:
                with contextlib.closing(connections["steps"]):
                    return DjangoAccount.objects.using("steps").create(id=shop.account + "+", balance=1)
            with engine.begin() as connection:
                connection.execute(sqlalchemy.insert(Account).values(id=shop.account + "+", balance=1))

    engine = sqlalchemy.create_engine(shop.server.url, poolclass=sqlalchemy.NullPool)
    with stacks.Workers() as workers:
        for way in workers.WAYS:
            shop.inside["saga"] = lambda _: workers.run(way, write)
            with pytest.raises(assent.Error, match="a thread's write"), client.transaction() as tx:
                shop.send((shop.saga, 10))
            shop.check(tx, "ROLLED_BACK", 100)
        assert not shop.server.run("select 1 from account where id = %s", [shop.account + "+"])
        if not shop.is_async:  # one that was waiting for work cannot be told from an independent job
            engine, requested = getattr(shop, "engine", None), threading.Event()
            waiting = workers.pool.submit(lambda: requested.wait(120) and write())
            shop.inside["saga"] = lambda _: requested.set() or waiting.exception()
            monkeypatch.setattr(assent._scope.background, "_reported", set())
            with stacks.expect_report("logged", "a thread without a request", caplog), client.transaction():
                shop.send((shop.saga, 10))


@for_kinds(["fastapi-psycopg-postgresql"])
def test_a_step_that_changes_another_session_fails_before_its_commit(shop, client):
    with orm.Session(shop.engine) as other:
        row = other.get(Account, shop.account)
        shop.inside["saga"] = lambda _: setattr(row, "balance", row.balance + 1)
        for _ in range(2):  # the session keeps its transaction
            with pytest.raises(assent.Error, match="has uncommitted changes"), client.transaction() as tx:
                shop.send((shop.saga, 10))
            shop.check(tx, "ROLLED_BACK", 100)
    assert ("undo", 10) not in shop.events


@for_kinds(["wsgi-psycopg-postgresql", "asgi-mysqlclient-mariadb"])
def test_a_write_by_a_steps_hook_is_logged(shop, client, caplog):
    def write():
        DjangoAccount.objects.using("steps").create(id=secrets.token_hex(8), balance=0)

    for hook, report in (write, "logged"), (assent.outside()(write), ""), (DjangoAccount.objects.using("steps").count, ""):
        shop.inside["saga"] = lambda _: transaction.on_commit(hook, "steps")
        with stacks.expect_report(report, "a hook has written", caplog), client.transaction():
            shop.send((shop.saga, 10))


@for_kinds(["fastapi-psycopg-postgresql"])
def test_a_step_cannot_change_an_argument_of_its_compensation(shop):
    def refund(session, amounts: list[int]):
        finish(shop.add(session, -sum(amounts)))

    @assent.Steps(shop.engine).saga_step(compensate=refund)
    def charge(session, amounts: list[int], fees: list[int]):
        if fee := fees.pop():
            amounts.append(fee)
        finish(shop.add(session, sum(amounts)))

    with pytest.raises(assent.Error, match="has changed its argument amounts"):
        assent.testing.check_steps(lambda: charge([10], [1]), shop.read)
    assert shop.read() == 100
    assert assent.testing.check_steps(lambda: charge([10], [0]), shop.read) == 110  # no callback takes the fees


@for_kinds(["fastapi-psycopg-postgresql"])
def test_a_value_that_the_last_flush_generates_is_missed(shop, client, caplog):
    def refund(session, ids: list[str], result):
        finish(shop.add(session, -1))

    @assent.Steps(shop.engine, url="http://127.0.0.1:1", key=KEY).saga_step(compensate=refund)
    def charge(session, ids: list[str], generates: bool, returned: int | None):
        finish(shop.add(session, 1))
        sqlalchemy.event.listen(session, "after_flush", lambda *_: generates and ids.append("new"))
        return returned

    for generates, returned, message, report in [
            (False, 1, "charge has", ""), (True, 1, "changed its argument ids", "logged"),
            (False, None, "returned None", "logged")]:
        with stacks.expect_report(report, message, caplog), client.transaction(strict="all"):
            charge([], generates, returned)
    assert shop.read() == 103


@for_kinds(KINDS)
def test_the_helper_needs_no_cluster(shop):
    def check():
        if shop.is_async:
            return asyncio.run(assent.testing.check_steps_async(order, shop.read))
        return assent.testing.check_steps(lambda: finish(order()), shop.read)

    async def order():
        for step in shop.saga, shop.tcc, shop.pay:
            await shop.call(step, 10)

    shop.steps._settings = None
    assert check() == 131
    shop.inside["undo"] = lambda handle: shop.add(handle, 1)
    with pytest.raises(AssertionError, match="after the compensation, the state is 132 instead of 131"):
        check()


@for_kinds(MAIN)
def test_a_step_that_leaves_no_write(shop, client, caplog):
    async def undo_all(handle):
        with contextlib.suppress(KeyError):
            async with enter(transaction.atomic("steps") if shop.is_django else handle.begin_nested()):
                await shop.add(handle, 1)
                await resolve(handle and handle.flush())
                raise KeyError

    for step, amount, report in (shop.saga, 0, "logged"), (shop.saga, 1, ""), (shop.pay, 0, ""):
        with stacks.expect_report(report, "has returned without a write", caplog), client.transaction():
            shop.send((step, amount))
    shop.inside["saga"] = undo_all if shop.is_async else lambda handle: finish(undo_all(handle))
    for amount, report in (0, "logged"), (1, ""):
        with stacks.expect_report(report, "all its writes were rolled back", caplog), client.transaction() as tx:
            shop.send((shop.saga, amount))
        shop.check(tx, "COMMITTED", 101 + amount)


@for_kinds([kind for kind in KINDS if "sqlite" not in kind and "driver" not in kind])
@pytest.mark.parametrize("rival", ["none", "other", "own"])
def test_a_callback_loses_no_update_and_a_step_reports_one(shop, client, caplog, rival):
    """`rival` adds 5 after the first load of each function."""
    async def execute(handle, sql):
        await resolve(connections["steps"].cursor().execute(sql) if shop.is_django else handle.execute(sqlalchemy.text(sql)))

    async def change(handle, amount):
        if shop.server.name == "mariadb":  # or the server itself refuses the update
            await execute(handle, "set session innodb_snapshot_isolation = off")
        row = DjangoAccount.objects.using("steps").get(id=shop.account) if shop.is_django else await resolve(
            handle.get(Account, shop.account))
        sql = f"update account set balance = balance + 5 where id = '{shop.account}'"
        if rival == "other" and amount not in runs:
            shop.server.run(sql)
        elif rival == "own" and amount < 0:  # a stale object overwrites it in every attempt
            await execute(handle, sql)
        runs.append(amount)
        row.balance += amount
        if shop.is_django:
            row.save()

    runs = []
    for name, amount in ("saga", 10), ("undo", -10):
        shop.inside[name] = lambda handle, amount=amount: (resolve if shop.is_async else finish)(change(handle, amount))
    with stacks.expect_report("logged" * (rival == "other"), "a step overwrites a row of account", caplog):
        with pytest.raises(KeyError), client.transaction() as tx:
            shop.send((shop.saga, 0))
            raise KeyError
        shop.check(tx, "ROLLED_BACK", 105 if rival == "other" else 100)
    assert runs == [10, -10] + [-10] * (rival != "none")


@for_kinds(["fastapi-psycopg-postgresql", "wsgi-psycopg-postgresql"])
def test_a_step_reports_the_loss_of_an_update_that_has_not_committed_yet(shop, client, caplog):
    def change(handle):
        row = DjangoAccount.objects.using("steps").get(id=shop.account) if shop.is_django else handle.get(Account, shop.account)
        row.balance += 10
        if shop.is_django:
            row.save()

    shop.inside["saga"] = change
    with stacks.expect_report("logged", "a step overwrites a row of account", caplog):
        with concurrent.futures.ThreadPoolExecutor() as pool, shop.server.connect() as rival, client.transaction():
            rival.execute("update account set balance = balance + 5 where id = %s", [shop.account])
            pool.submit(lambda: (until(lambda: shop.server.run("select 1 from pg_locks where not granted"), "the step waits"),
                                 rival.commit()))
            shop.send((shop.saga, 0))


class Car(stacks.Base):
    __tablename__ = "car"
    id: orm.Mapped[str] = orm.mapped_column(primary_key=True)
    specs = orm.mapped_column(sqlalchemy.JSON)


class DjangoCar(models.Model):
    id = models.CharField(max_length=64, primary_key=True)
    specs = models.JSONField()

    class Meta:
        app_label, db_table = "bank", "car"


@for_kinds(["fastapi-psycopg-postgresql", "wsgi-psycopg-postgresql"])
@pytest.mark.parametrize("has_rival", [False, True])
def test_a_callback_loses_no_update_of_a_json_column(shop, client, has_rival):
    def refuel(session):
        car = DjangoCar.objects.using("steps").get(id=shop.account) if shop.is_django else session.get(Car, shop.account)
        if has_rival and not runs:
            shop.server.run(f"""update car set specs = '{{"fuel": 5}}' where id = '{shop.account}'""")
        runs.append(car.specs["fuel"])
        if shop.is_django:
            car.specs["fuel"] += 10
            car.save()
        else:
            car.specs = {"fuel": car.specs["fuel"] + 10}

    runs, shop.inside["undo"] = [], refuel
    shop.server.run("create table if not exists car (id text primary key, specs jsonb)")
    shop.server.run(f"""insert into car values ('{shop.account}', '{{"fuel": 0}}')""")
    with pytest.raises(KeyError), client.transaction() as tx:
        shop.send((shop.saga, 10))
        raise KeyError
    shop.check(tx, "ROLLED_BACK", 100)
    assert runs == [0] + [5] * has_rival
    assert shop.server.run(f"select specs from car where id = '{shop.account}'")[0][0] == {"fuel": runs[-1] + 10}


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_step_that_matches_no_row_within_a_savepoint(shop, client, caplog, resources):
    for account, report in (f"{shop.account}-missing", "logged"), (shop.account, ""):
        shop.inside["saga"] = lambda _: DjangoAccount.objects.using("steps").filter(id=account).update(balance=5)
        with stacks.expect_report(report, "changed no row", caplog), client.transaction(strict="all") as tx:
            tx.join("postgresql", "steps")
            with transaction.atomic("steps"):
                shop.saga(0, account=shop.account)


@for_kinds(["fastapi-psycopg-postgresql", "wsgi-psycopg-postgresql"])
def test_a_step_in_a_block_that_refuses_all(shop, client, caplog):
    def write_in_hook(_):
        transaction.on_commit(lambda: DjangoAccount.objects.using("steps").create(id=f"{shop.account}2", balance=0), "steps")

    shop.send()  # which starts the middleware
    rows = [(shop.saga, 0, None, "refused"), (shop.pay, 0, None, ""), (shop.saga, 1, None, "")]
    for step, amount, hook, report in rows + [(shop.saga, 1, write_in_hook, "logged")] * shop.is_django:
        shop.reset()
        shop.inside = {"saga": hook} if hook else {}
        message = "after its step's commit" if hook else "without a write"
        with stacks.expect_report(report, message, caplog):
            with client.transaction(strict="all") as tx:
                finish(shop.call(step, amount))
        shop.check(tx, *(("ROLLED_BACK", 100) if report == "refused" else ("COMMITTED", 100 + amount)))
        assert bool(shop.server.run(f"select 1 from account where id = '{shop.account}2'")) == bool(hook)


@for_kinds(["fastapi-asyncpg-postgresql", "fastapi-aiomysql-mariadb"])
def test_the_confirms_of_a_transaction_take_turns(shop, client):
    async def count_running(_):
        running.append(None)
        await asyncio.sleep(0.2)
        counts.append(len(running))
        running.pop()

    running, counts, accounts = [], [], []
    for _ in range(3):
        shop.reset()
        accounts.append(shop.account)
    shop.inside["confirm"] = count_running
    with client.transaction(wait=90):
        for account in accounts:  # the cluster would order the confirms of one service
            shop.steps._settings = f"{shop.url}/{account}", [KEY.encode()]
            shop.send((shop.tcc, 1, account))
    assert counts == [1, 1, 1]


@for_kinds(["fastapi-asyncpg-postgresql"])
def test_the_confirms_of_a_service_follow_the_order_of_its_steps(shop, client):
    with client.transaction(wait=90) as tx:
        shop.send(*[(shop.tcc, amount) for amount in range(1, 9)])
    shop.check(tx, "COMMITTED", 144)
    assert [amount for name, amount, *_ in shop.events if name == "confirm"] == list(range(1, 9))


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_view_that_holds_the_row_of_its_confirm_leaves_it_to_the_cluster(shop, monkeypatch):
    async def order():
        with transaction.atomic("steps"), shop.client.transaction() as tx:
            blocks.append(tx)
            shop.tcc(10, account=shop.account)
            DjangoAccount.objects.using("steps").select_for_update().get(id=shop.account)

    monkeypatch.setattr(_transaction, "CALLBACK_SECONDS", 0)
    monkeypatch.setattr(_postgresql, "GRACE_SECONDS", 0.5)
    blocks = []
    assert shop.send(order).status_code == 200
    shop.check(blocks[0], "COMMITTED", 111)


@for_kinds(["fastapi-psycopg-postgresql"])
def test_a_compensation_that_calls_a_listed_service_is_logged(shop, client, caplog):
    def send(_):
        with context():
            http.post("/")

    with create_http("http://other", transport=httpx.MockTransport(lambda _: httpx.Response(200))) as http:
        shop.inside["undo"] = send
        for context, report in (contextlib.nullcontext, "logged"), (assent.outside, ""):
            with stacks.expect_report(report, "are undone already", caplog):
                with pytest.raises(KeyError), client.transaction() as tx:
                    shop.send((shop.saga, 1))
                    raise KeyError
                shop.check(tx, "ROLLED_BACK", 100)


def test_requests_leave_a_connection_of_the_pool_to_their_steps(client, resources):
    def touch(session):
        session.execute(sqlalchemy.text("select 1"))

    def order(_):
        with client.transaction(wait=90):
            http.post("/")

    engine, app = sqlalchemy.create_engine(resources[0].url, pool_size=2, max_overflow=0, pool_timeout=60), fastapi.FastAPI()
    with serve_asgi(app) as url, create_http(url) as http, concurrent.futures.ThreadPoolExecutor(4) as pool:
        steps = assent.Steps(engine, url=url, key=KEY)
        step = steps.saga_step(compensate=touch)(touch)
        app.post("/")(lambda: (time.sleep(0.1), step()))
        app.add_middleware(assent.fastapi.JoinMiddleware, engines={"postgresql": engine}, steps=steps, client=client)
        list(pool.map(order, range(4)))
    engine.dispose()


@pytest.mark.parametrize("stack", [stack for stack in stacks.list_stacks() if stack.layer is stacks.Driver], ids=str)
def test_a_step_on_a_drivers_connection_that_changes_no_row(request, assent_node, stack, caplog):
    server, account, is_async = request.getfixturevalue(stack.server), secrets.token_hex(8), stacks.is_async(stack.driver)
    server.run(f"insert into account values ('{account}', 100)")

    async def test(layer):
        async def debit_async(connection, amount: int):
            sql = f"update account set balance = balance - {amount} where id = '{account}' and balance >= {amount}"
            await (connection.execute(sql) if stack.driver == "asyncpg" else layer.execute(sql))
            await layer.execute("select 1 from account")

        def debit(connection, amount: int):
            finish(debit_async(connection, amount))

        function = debit_async if is_async else debit
        steps = assent.Steps(lambda: contextlib.nullcontext(layer.handle), url="http://stock", key=KEY)
        step = steps.saga_step(compensate=function)(function)
        async with enter((assent.AsyncClient if is_async else assent.Client)(assent_node.url, timeout=90)) as client:
            for amount, report in (1, ""), (500, "logged"):
                with stacks.expect_report(report, "has returned without a write", caplog):
                    async with enter(client.transaction()):
                        await resolve(step(amount))

    stack.run(server, test)


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_step_and_its_callbacks_keep_the_tenant_of_django_tenants(shop, client, monkeypatch, caplog):
    def set_tenant(wrapper, tenant, include_public=True):
        wrapper.tenant = wrapper.schema_name = tenant

    async def order():
        connections["steps"].set_schema("other")
        with transaction.atomic("steps"):
            await shop.call(shop.saga, 1)
        connections["steps"].set_schema("public")

    for name, value in {"set_tenant": set_tenant, "set_schema": set_tenant, "include_public_schema": True,
                        "tenant": "public", "schema_name": "public"}.items():
        monkeypatch.setattr(type(connections["steps"]), name, value, raising=False)
    seen = []
    shop.inside = dict.fromkeys(("saga", "undo"), lambda _: seen.append(connections["steps"].schema_name) or 1)
    with pytest.raises(KeyError), client.transaction() as tx:
        shop.send(order)
        raise KeyError
    shop.check(tx, "ROLLED_BACK", 100)
    assert seen == ["other", "other"]


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_step_without_the_search_path_of_its_caller_is_logged(shop, client, caplog):
    async def order():
        with transaction.atomic("steps"), connections["steps"].cursor() as cursor:
            cursor.execute(sql)
            await shop.call(shop.saga, 1)

    for sql, report in ("select 1", ""), ("set local search_path = other, public", "logged"):
        with stacks.expect_report(report, "lacks its caller's search_path", caplog), client.transaction():
            shop.send(order)


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_backend_may_choose_the_schema_for_each_cursor(shop, client, monkeypatch, caplog):
    def create_cursor(wrapper, name=None):
        wrapper.connection.execute(f"set local search_path = {paths[-1]}")
        return original(wrapper, name)

    shop.server.run("create schema if not exists other")
    original = (kind := type(connections["steps"])).create_cursor
    monkeypatch.setattr(kind, "create_cursor", create_cursor)
    for path, report in ("other, public", ""), ("public", "logged"):
        paths = ["other, public"]
        with stacks.expect_report(report, "step saga begins in another", caplog):
            with pytest.raises(KeyError), client.transaction() as tx:
                shop.send((shop.saga, 1))
                paths.append(path)
                raise KeyError
            shop.check(tx, "ROLLED_BACK", 100)


@for_kinds(["fastapi-psycopg-postgresql"])
def test_a_compensation_without_the_translation_of_schemas_is_refused(shop):
    def change(session, amount: int):
        finish(shop.add(session, amount))

    def open_session():
        return orm.Session(shop.engine.execution_options(schema_translate_map={"tenant": tenant.get("public")}))

    def order():
        tenant.set("other")
        step(1)

    for context, expectation in ([tenant], contextlib.nullcontext()), ([], pytest.raises(assent.Error, match="FOREIGN")):
        steps = assent.Steps(open_session, context=context)
        step = steps.saga_step(compensate=lambda session, amount: change(session, -amount))(change)
        with expectation:
            assent.testing.check_steps(lambda: contextvars.copy_context().run(order), shop.read)
    assert shop.read() == 102  # the second step has not been compensated in the wrong schema


@for_kinds(["fastapi-psycopg-postgresql"])
def test_a_compensation_in_another_schema_or_without_a_write_is_logged(shop, client, caplog):
    async def order():
        await shop.call(shop.saga, amount)
        paths.append(path)

    shop.server.run("create schema if not exists other")
    sqlalchemy.event.listen(shop.engine, "begin", lambda one: one.exec_driver_sql(f"set local search_path = {paths[-1]}"))
    for amount, path, message, report in [(1, "public", "step saga begins in another", ""), (1, "public", "changed no row", ""),
                                          (1, "other, public", "step saga begins in another", "logged"),
                                          (0, "public", "changed no row", "logged")]:
        paths = ["public"]
        with stacks.expect_report(report, message, caplog):
            with pytest.raises(KeyError), client.transaction() as tx:
                shop.send(order)
                raise KeyError
            shop.check(tx, "ROLLED_BACK", 100)
