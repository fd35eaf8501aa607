"""A participant's response decides its commit: every web framework, kind of connection and way to respond.

Each row calls the action as the coordinator would, and compares the account with the outcome that it would report.
"""
import asyncio
import concurrent.futures
import contextlib
import functools
import secrets
import threading

import django.core.handlers.asgi
import django.core.handlers.wsgi
import django.core.signals
import django.db.transaction
import django.http
import django.test
import django.urls
import fastapi
import fastapi.responses
import flask
import flask.views
import httpx
import pydantic
import pytest
import sqlalchemy
import stacks
from processes import until
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from stacks import Account, DjangoAccount, Stack, enter, resolve
from test_frameworks import serve_asgi
from test_guard import UNSIGNED, make_request

import assent
import assent.django
import assent.fastapi
import assent.flask
from assent import _guarded_block, _handler_scope, _held_blocks
from assent._blocking import run


class Participant:
    """`plan` is a coroutine function that gets a function which opens the block, and returns a status and a body."""

    def __init__(self, kind, server):
        self.framework, self.handle, self.driver = kind.split("-")
        self.server, self.is_async, self.hooks = server, stacks.is_async(self.driver), []
        self.guard = (assent.AsyncGuard if self.is_async else assent.Guard)(key=None, strict=self.handle == "owned")

    @contextlib.asynccontextmanager
    async def open_handle(self):
        """As the tutorial does, the handler closes what it has opened."""
        if self.handle == "alias":
            yield "bank"
        elif self.handle == "owned":
            yield self.server.connect_async if self.is_async else self.server.connect
        elif self.handle == "driver":
            with contextlib.closing(self.server.connect()) as connection:
                yield connection
        else:
            async with enter((AsyncSession if self.is_async else orm.Session)(self.engine)) as session:
                sqlalchemy.event.listen(getattr(session, "sync_session", session), "after_commit", self.note_commit, once=True)
                yield session

    def note_commit(self, *_):
        self.hooks.append(self.read_stored())

    def read_stored(self):
        return self.server.run(f"select balance from account where id = '{self.account}'")[0][0]

    async def add(self, handle, amount):
        if self.handle == "alias":
            DjangoAccount.objects.using("bank").filter(id=self.account).update(balance=django.db.models.F("balance") + amount)
            django.db.transaction.on_commit(self.note_commit, "bank")
        elif self.handle in ("driver", "owned"):
            cursor = await resolve(self.connection.cursor())
            await resolve(cursor.execute(f"update account set balance = balance + {amount} where id = '{self.account}'"))
        else:
            (await resolve(handle.get(Account, self.account))).balance += amount

    async def read_elsewhere(self):
        if self.handle == "alias":
            with django.db.transaction.atomic("bank", durable=True):
                return DjangoAccount.objects.using("bank").get(id=self.account).balance
        if self.handle == "owned":  # another block commits the first
            await self.guard.create_table(self.server.connect_async) if self.is_async else self.guard.create_table(
                self.server.connect)
        if self.handle in ("driver", "owned"):
            return self.read_stored()
        async with enter((AsyncSession if self.is_async else orm.Session)(self.engine)) as session:
            return (await resolve(session.get(Account, self.account))).balance

    async def serve(self, request):
        @contextlib.asynccontextmanager
        async def open_block():
            async with enter(self.guard.enter(handle, request)) as call:
                self.connection = call.connection
                yield call

        async with self.open_handle() as handle:
            return await self.plan(self, handle, open_block)

    def serve_blocking(self, request):
        try:
            self.serve(request).send(None)
        except StopIteration as stop:
            return stop.value

    @contextlib.contextmanager
    def start(self):
        """Yields a function that sends headers and returns the status."""
        with contextlib.ExitStack() as stack:
            if self.handle == "alias":
                run((layer := stacks.Django(self.driver, self.server)).open())
                stack.callback(lambda: run(layer.close()))
            elif self.handle == "session":
                self.engine = stacks.Connection(self.driver, self.server).create_engine()  # with one connection
                if not self.is_async:
                    stack.callback(self.engine.dispose)
            yield getattr(self, f"start_{self.framework}")(stack)

    def start_django(self, stack):
        @assent.django.participant
        def view(request):
            status, body = self.serve_blocking(request)
            return django.http.JsonResponse(body, status=status)

        def send(headers):
            try:
                return view(django.test.RequestFactory().post("/", headers=headers)).status_code
            except (KeyError, assent.Error):
                return 500

        return send

    def start_flask(self, stack):
        app = flask.Flask(__name__)
        app.logger.disabled = True
        app.post("/")(assent.flask.participant(lambda request: self.serve_blocking(request)[::-1]))
        return lambda headers: app.test_client().post("/", headers=headers).status_code

    def start_fastapi(self, stack):
        def respond(request: assent.fastapi.Incoming, response: fastapi.Response):
            response.status_code, body = self.serve_blocking(request)
            return body

        async def respond_async(request: assent.fastapi.Incoming):
            return fastapi.responses.JSONResponse(*(await self.serve(request))[::-1])

        app, router = fastapi.FastAPI(), fastapi.APIRouter()
        (router if self.is_async else app).post("/")(respond_async if self.is_async else respond)
        app.include_router(router)

        @app.delete("/")
        async def dispose():
            await self.engine.dispose()

        url = stack.enter_context(serve_asgi(app))
        http = stack.enter_context(httpx.Client(trust_env=False, verify=False, timeout=90, headers={"Connection": "close"}))
        if self.is_async:  # in the event loop of its connections
            stack.callback(http.delete, url)
        return lambda headers: http.post(url, headers=headers).status_code


def respond_inside(status, body=None, amount=10):
    async def plan(participant, handle, open_block):
        async with open_block() as call:
            if call.first and amount:
                await participant.add(handle, amount)
            return status, body or {}
    return plan


def raise_afterwards(error):
    async def plan(participant, handle, open_block):
        async with open_block():
            pass
        raise error
    return plan


async def fail_after_work(participant, handle, open_block):
    await respond_inside(200)(participant, handle, open_block)
    raise assent.Refused("the mail server is down", 503)


async def read_and_fail_after_work(participant, handle, open_block):
    await respond_inside(200)(participant, handle, open_block)
    await participant.read_elsewhere()
    return 503, {}


async def work_unconditionally(participant, handle, open_block):
    async with open_block() as call:
        await participant.add(handle, 25 if call.op == "action" else -25 if call.first else 1000)
    participant.seen = await participant.read_elsewhere()
    return 200, {}


DENIALS = {"409": respond_inside(409), "503": respond_inside(503), "302": respond_inside(302),
           "FAILURE": respond_inside(200, {"dtm_result": "FAILURE"}), "Refused": raise_afterwards(assent.Refused("no"))}
KINDS = ["django-alias-psycopg", "django-alias-mysqlclient", "django-alias-sqlite3", "django-session-psycopg2",
         "flask-session-pymysql", "flask-session-sqlite3", "flask-driver-psycopg", "fastapi-session-psycopg",
         "fastapi-session-sqlite3", "fastapi-session-asyncpg", "fastapi-session-aiomysql", "fastapi-driver-sqlite3",
         "fastapi-owned-sqlite3", "fastapi-owned-aiomysql", "flask-owned-psycopg"]


@pytest.fixture
def participant(request, kind):
    server = request.getfixturevalue(stacks.SERVERS[stacks.DIALECTS[kind.split("-")[2]].partition("+")[0]][0])
    participant = Participant(kind, server)

    def begin():
        participant.account, participant.hooks = secrets.token_hex(8), []
        server.run(f"insert into account values ('{participant.account}', 100)")

    def call(plan, op="action"):
        participant.plan = plan
        return send(make_request(op, participant.account, "5").headers)

    participant.begin, participant.call = begin, call
    with participant.start() as send:
        begin()
        yield participant


@pytest.mark.parametrize("kind", [kind for kind in KINDS if "psycopg" in kind or "asyncpg" in kind])
@pytest.mark.parametrize("status", [409, 200])
def test_a_block_may_catch_an_error_and_return_a_refusal(participant, status):
    async def plan(participant, handle, open_block):
        async with open_block():
            await participant.add(handle, 10)
            try:
                await participant.add(handle, 2 ** 70)
                if participant.handle == "session":
                    await resolve(handle.flush())
            except Exception:
                return status, {}

    assert participant.call(plan) == (409 if status == 409 else 500)
    assert participant.read_stored() == 100


@pytest.mark.parametrize("kind", [kind for kind in KINDS if "owned" in kind])
def test_a_returned_refusal_after_a_commit_is_an_error(participant):
    async def plan(participant, handle, open_block):
        async with open_block() as call:
            await participant.add(handle, 10)
            await resolve(call.connection.commit())
            return 409, {}

    assert (participant.call(plan), participant.call(respond_inside(409)), participant.read_stored()) == (500, 500, 110)


@pytest.mark.parametrize("kind", KINDS)
def test_only_a_successful_response_commits(participant):
    for name, plan in DENIALS.items():
        if participant.handle == "driver" and name == "Refused":  # see the next test
            continue
        for op, balance in ("action", 125), ("compensate", 100):  # after an error, and after a refusal
            participant.begin()
            participant.call(plan)
            assert not participant.hooks, name
            status = participant.call(work_unconditionally, op)
            if participant.handle == "driver":  # it was closed before the response
                assert (status, participant.call(work_unconditionally, op)) == (500, 500), name
            else:
                assert (status, participant.read_stored(), participant.seen) == (200, balance, balance), name


@pytest.mark.parametrize("kind", [kind for kind in KINDS if "driver" in kind])
@pytest.mark.parametrize("is_strict", [False, True])
def test_an_error_after_a_committed_block_stops_only_a_strict_guard(participant, is_strict, caplog):
    async def plan(participant, handle, open_block):
        async with open_block():
            await participant.add(handle, 25)
        return status, {}

    participant.guard = assent.Guard(key=None, strict=is_strict)
    for status, op, balance in (409, "compensate", 100), (503, "action", 125):
        participant.begin()
        assert (participant.call(plan), "and then responded with an error" in caplog.text) == (status, True)
        found = participant.call(work_unconditionally, op), participant.read_stored()
        assert found == ((500, 125) if is_strict else (200, balance))


@pytest.mark.parametrize("kind", ["django-alias-psycopg", "fastapi-session-psycopg"])
def test_a_block_whose_writes_were_all_rolled_back_is_reported(participant, caplog):
    async def plan(participant, handle, open_block):
        async with open_block():
            with contextlib.suppress(KeyError), context():
                async with enter(django.db.transaction.atomic(handle) if handle == "bank" else handle.begin_nested()):
                    await participant.add(handle, 10)
                    await resolve(handle == "bank" or handle.flush())
                    raise KeyError
        return 409 if status == 409 else 200, {}

    for strict, context, report, status in [
            (False, contextlib.nullcontext, "logged", 200), (True, contextlib.nullcontext, "logged", 200),
            ("all", contextlib.nullcontext, "", 500), ("all", assent.outside, "", 200),
            ("all", contextlib.nullcontext, "", 409)]:
        participant.guard = type(participant.guard)(key=None, strict=strict)
        participant.begin()
        with stacks.expect_report(report, "left no write, but counts as done", caplog) if status != 500 else context():
            assert (participant.call(plan), participant.read_stored()) == (status, 100)


FRAMEWORKS = ["django-alias-psycopg", "django-alias-mysqlclient", "flask-session-pymysql", "fastapi-session-asyncpg"]


@pytest.mark.parametrize("kind", FRAMEWORKS)
@pytest.mark.parametrize("place", ["before", "after"])
def test_a_write_beside_the_block_is_reported(participant, place, caplog):
    async def plan(participant, handle, open_block):
        async def write():
            with context():
                await participant.add(handle, 1)
                await resolve(handle == "bank" or handle.commit())

        await (write() if place == "before" else participant.read_elsewhere())
        async with open_block():  # of an empty compensation
            pass
        await (write() if place == "after" else participant.read_elsewhere())
        return 200, {}

    # The first call of a view reveals the guard's setting only after an earlier write.
    for strict, context, report, status, balance in [
            (False, contextlib.nullcontext, "logged", 200, 101), (True, contextlib.nullcontext, "logged", 200, 101),
            (True, assent.outside, "", 200, 101), ("all", contextlib.nullcontext, "logged", 500, 100 + (place == "before")),
            ("all", contextlib.nullcontext, "logged", 500, 100), ("all", assent.outside, "", 200, 101)]:
        participant.guard = type(participant.guard)(key=None, strict=strict)
        participant.begin()
        with stacks.expect_report(report, "before or after its guarded block", caplog):
            assert (participant.call(plan, "compensate"), participant.read_stored()) == (status, balance)


@pytest.mark.parametrize("kind", FRAMEWORKS)
@pytest.mark.parametrize("place", ["before", "after"])
def test_the_write_of_a_function_beside_the_block_is_reported(participant, place, caplog):
    async def plan(participant, handle, open_block):
        async def query(sql):
            if handle == "bank":
                with django.db.connections[handle].cursor() as cursor:
                    cursor.execute(sql)
            else:
                await resolve(handle.execute(sqlalchemy.text(sql)))
                await resolve(handle.commit())

        await query(sql if place == "before" else "select 1")
        async with open_block():
            pass
        await query(sql if place == "after" else "select 1")
        return 200, {}

    body = "update account set balance = balance + 1 where id = k; "
    participant.server.run("create or replace function add_one(k varchar(64)) returns int " + (
        f"modifies sql data begin {body}return 1; end" if "mysql" in participant.driver else f"language sql as '{body}select 1'"))
    for function, report, balance in ("length", "", 100), ("add_one", "logged", 101):
        participant.begin()
        sql = f"select {function}('{participant.account}')"
        with stacks.expect_report(report, "before or after its guarded block", caplog):
            assert (participant.call(plan, "compensate"), participant.read_stored()) == (200, balance)


def create_fastapi_layers(serve, visit, monkeypatch):
    def depend():
        visit("dependency")
        yield
        visit("after yield")

    def respond(request: assent.fastapi.Incoming, tasks: fastapi.BackgroundTasks):
        tasks.add_task(visit, "task")
        serve(request)

    async def surround(request, call_next):
        visit("middleware")
        return await call_next(request)

    (app := fastapi.FastAPI()).post("/", dependencies=[fastapi.Depends(depend)])(respond)
    app.add_middleware(assent.fastapi.JoinMiddleware, engines={}, client=assent.AsyncClient("127.0.0.1:1"), key="k" * 32)
    app.middleware("http")(surround)
    return app, ["middleware", "dependency", "task", "after yield"]


def create_flask_layers(serve, visit, monkeypatch):
    (app := flask.Flask(__name__)).post("/")(assent.flask.participant(lambda request: serve(request) or ""))
    app.before_request(lambda: visit("before"))
    app.after_request(lambda response: visit("after") or response)
    app.teardown_request(lambda _: visit("teardown"))
    return app, ["before", "after", "teardown"]


def create_django_layers(kind, serve, visit, monkeypatch):
    view = assent.django.participant(lambda request: serve(request) or django.http.HttpResponse())
    for name, value in {"ROOT_URLCONF": (django.urls.path("", view),), "ASSENT_CLIENT": assent.Client("127.0.0.1:1"),
                        "ASSENT_PROPAGATION_KEY": "k" * 32, "ASSENT_DATABASES": {}, "VISIT": visit,
                        "MIDDLEWARE": [f"{__name__}.surround_view", "assent.django.JoinMiddleware"] * 2}.items():
        monkeypatch.setattr(django.conf.settings, name, value, raising=False)
    for name in "request_started", "request_finished":
        monkeypatch.setattr(signal := getattr(django.core.signals, name), "receivers", [])
        signal.connect(lambda name=name, **_: visit(name), weak=False)
    return kind(), ["request_started", "before", "after", "request_finished"]


def surround_view(get_response):
    def call(request):
        django.conf.settings.VISIT("before")
        response = get_response(request)
        django.conf.settings.VISIT("after")
        return response
    return call


LAYERS = {"fastapi": create_fastapi_layers, "flask": create_flask_layers,
          "django-wsgi": functools.partial(create_django_layers, django.core.handlers.wsgi.WSGIHandler),
          "django-asgi": functools.partial(create_django_layers, django.core.handlers.asgi.ASGIHandler)}


@pytest.mark.parametrize("framework", LAYERS)
def test_a_write_around_the_handler_is_reported(framework, sqlite, monkeypatch, caplog):
    def serve(request):
        with guard.enter(sqlite.connect, request):  # of an empty compensation
            pass

    def visit(place):
        if place == chosen:
            with context(), engine.begin() as connection:
                connection.exec_driver_sql(f"insert or ignore into account values ('{account}', 0)")

    async def send_async(headers):
        async with httpx.AsyncClient(transport=httpx.ASGITransport(app)) as http:
            await http.post("http://test/", headers=headers)

    def send(headers):
        """In this process, so that it returns only when all layers have ended."""
        with contextlib.suppress(assent.Error):
            if framework in ("fastapi", "django-asgi"):
                asyncio.run(send_async(headers))
            else:
                with httpx.Client(transport=httpx.WSGITransport(app)) as http:
                    http.post("http://test/", headers=headers)
        return bool(sqlite.run(f"select 1 from account where id = '{account}'"))

    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    app, places = LAYERS[framework](serve, visit, monkeypatch)
    for chosen in places:
        _handler_scope.get_view.cache_clear()
        follows_response = chosen in ("task", "after yield", "request_finished")  # a refusal would lose the write
        # The third row reveals the guard's setting.
        for strict, context, report, is_stored in [
                (False, contextlib.nullcontext, "logged", True), (True, contextlib.nullcontext, "logged", True),
                ("all", assent.outside, "", True), ("all", contextlib.nullcontext, "logged", follows_response)]:
            guard, account = assent.Guard(key=None, strict=strict), secrets.token_hex(8)
            with stacks.expect_report(report, "before or after its guarded block", caplog):
                assert send(make_request("compensate", account, "5").headers) == is_stored, chosen
    chosen, account = places[0], secrets.token_hex(8)
    assert send({})  # an ordinary request is not watched


@pytest.mark.parametrize("framework", ["fastapi", "flask", "django-wsgi", "django-asgi"])
@pytest.mark.parametrize("status, amount, context, report", [
    (402, 1, contextlib.nullcontext, "logged"), (200, 1, contextlib.nullcontext, ""), (402, 0, contextlib.nullcontext, ""),
    (402, 1, assent.outside, ""),
])
def test_an_error_response_after_a_commit_is_reported(framework, assent_client, resources, postgresql, monkeypatch, caplog,
                                                      status, amount, context, report):
    def respond(response_class, name):
        with engine.connect() as connection, context(), assent_client.transaction() as tx:
            tx.join(postgresql.name, connection)
            connection.exec_driver_sql(f"insert into account values ('{account}', 1)" if amount else "select 1")
            return response_class(**{name: status})

    async def send_async(path):
        async with httpx.AsyncClient(transport=httpx.ASGITransport(app)) as http:
            return (await http.get(f"http://test{path}")).status_code

    def send(path):
        if framework in ("fastapi", "django-asgi"):
            return asyncio.run(send_async(path))
        with httpx.Client(transport=httpx.WSGITransport(app)) as http:
            return http.get(f"http://test{path}").status_code

    engine, account = sqlalchemy.create_engine(postgresql.url, poolclass=sqlalchemy.NullPool), secrets.token_hex(8)
    if framework == "fastapi":
        (app := fastapi.FastAPI()).get("/")(lambda: respond(fastapi.Response, "status_code"))
    elif framework == "flask":
        (app := flask.Flask(__name__)).get("/")(lambda: respond(flask.Response, "status"))
    else:
        monkeypatch.setattr(django.conf.settings, "MIDDLEWARE", [])
        monkeypatch.setattr(django.conf.settings, "ROOT_URLCONF", type("Urls", (), {"urlpatterns": [
            django.urls.path("", lambda request: respond(django.http.HttpResponse, "status"))]}), raising=False)
        app = django.core.handlers.wsgi.WSGIHandler() if framework == "django-wsgi" else django.core.handlers.asgi.ASGIHandler()
    with stacks.expect_report(report, "but responds with the status 402", caplog):
        assert send("/") == status
    assert len(postgresql.run(f"select 1 from account where id = '{account}'")) == amount
    with stacks.expect_report("", "but responds with the status", caplog):  # the next request has not committed
        assert send("/unknown") == 404


@pytest.mark.parametrize("remedy, report", [("select 1", "logged"), ("insert into account values ('{}', 1)", "")])
def test_a_transaction_reports_an_increment_of_no_row(assent_client, bank, caplog, remedy, report):
    first = bank.servers[0]
    engine, missing = sqlalchemy.create_engine(first.url, poolclass=sqlalchemy.NullPool), secrets.token_hex(8)
    with stacks.expect_report(report, "subtracted from no row of account", caplog):
        with engine.connect() as connection, assent_client.transaction() as tx:
            tx.join(first.name, connection)
            for sql in bank.sql(-1), bank.sql(1).replace(bank.account, missing), remedy.format(missing):
                connection.exec_driver_sql(sql)
    bank.check(99, 100)


@pytest.mark.parametrize("missing", [0, 1])
@pytest.mark.parametrize("has_other_work", [False, True])
def test_the_row_counts_of_drivers_decide_both_warnings(assent_client, bank, caplog, missing, has_other_work):
    def transfer():
        with assent_client.transaction() as tx:
            for index, (server, connection) in enumerate(zip(bank.servers, bank.connections)):
                tx.join(server.name, connection)
                is_missed = index == missing or not has_other_work
                connection.cursor().execute(bank.sql(1).replace(bank.account, "unknown") if is_missed else bank.sql(1))
            return "", 402

    (app := flask.Flask(__name__)).get("/")(transfer)
    with stacks.expect_report("logged" * has_other_work, "subtracted from no row of account", caplog):
        assert app.test_client().get("/").status_code == 402
    assert ("but responds with the status 402" in caplog.text) == has_other_work


@pytest.mark.parametrize("kind", FRAMEWORKS)
def test_a_successful_action_without_a_write_is_reported(participant, caplog):
    async def declare(participant, handle, open_block):
        with assent.outside():
            return await idle(participant, handle, open_block)

    async def read(participant, handle, open_block):
        async with open_block():
            if handle == "bank":
                DjangoAccount.objects.using(handle).count()
            else:
                await resolve(handle.get(Account, participant.account))
        return 200, {}

    idle = respond_inside(200, amount=0)
    for strict, plan, op, report, status in [
            (False, idle, "action", "logged", 200), (True, idle, "try", "logged", 200), ("all", idle, "action", "logged", 500),
            ("all", declare, "action", "", 200), ("all", idle, "compensate", "", 200),
            ("all", respond_inside(200), "try", "", 200),
            *(("all", respond_inside(status, amount=0), "action", "", status) for status in (202, 409, 425))]:
        participant.guard = type(participant.guard)(key=None, strict=strict)
        participant.begin()
        with stacks.expect_report(report, "has changed no row", caplog):
            assert participant.call(plan, op) == status
    for plan, report in (idle, ""), (read, "logged"), (respond_inside(200, amount=-10), ""):
        participant.begin()
        assert participant.call(respond_inside(200)) == 200
        with stacks.expect_report(report, "compensate has used the database and changed no row", caplog):
            assert participant.call(plan, "compensate") == 200


@pytest.mark.parametrize("kind", ["django-alias-psycopg", "django-alias-mysqlclient", "fastapi-session-asyncpg"])
@pytest.mark.parametrize("has_rival", [False, True])
@pytest.mark.parametrize("op", ["action", "compensate"])
def test_a_repeatable_call_loses_no_update(participant, has_rival, op):
    async def refund(participant, handle, open_block):
        async with open_block():
            row = DjangoAccount.objects.using(handle).get(id=participant.account) if handle == "bank" else await resolve(
                handle.get(Account, participant.account))
            if rivals:
                participant.server.run(rivals.pop())
            row.balance -= 10
            if handle == "bank":
                row.save()
        return 200, {}

    participant.begin()
    rivals = [f"update account set balance = balance + 5 where id = '{participant.account}'"] * has_rival
    assert op == "action" or participant.call(respond_inside(200)) == 200
    assert [participant.call(refund, op) for _ in range(1 + has_rival)] == [500] * has_rival + [200]
    assert participant.read_stored() == (90 if op == "action" else 100) + 5 * has_rival


@pytest.mark.parametrize("kind", ["django-alias-psycopg", "django-alias-mysqlclient", "flask-session-psycopg"])
@pytest.mark.parametrize("rival", [0, 5])
@pytest.mark.parametrize("way", ["consume", "action", "try"])
def test_a_block_without_an_adapter_reports_a_lost_update(participant, rival, way, caplog):
    participant.begin()
    guard, name = assent.Guard(key=None, strict="all"), secrets.token_hex(8)
    request = make_request(way, name)
    opened = contextlib.nullcontext("bank") if participant.handle == "alias" else orm.Session(participant.engine)
    with opened as handle, stacks.expect_report("logged" if rival else "", "overwrites a row of account", caplog):
        with guard.consume(handle, {"id": name}, consumer="debits") if way == "consume" else guard.enter(handle, request):
            key = participant.account
            row = DjangoAccount.objects.using(handle).get(id=key) if handle == "bank" else handle.get(Account, key)
            participant.server.run(f"update account set balance = balance + {rival} where id = '{key}'")
            if way == "try" and handle != "bank":  # too late: the session returns the same object with its old values
                row = handle.scalars(sqlalchemy.select(Account).filter_by(id=key).with_for_update()).one()
            row.balance -= 10
            if handle == "bank":
                row.save()
    assert participant.read_stored() == 90


@pytest.mark.parametrize("kind", ["django-alias-psycopg", "django-alias-mysqlclient"])
@pytest.mark.parametrize("changes, statuses, stored", [
    ([], [200], 90), (["rival"], [500, 200], 95), (["rival"] * 2, [500, 500, 200], 100),
    (["before"] * 2, [200], 90), (["inside"] * 2, [500, 200], 90),  # its own change must not fail every repetition
])
def test_an_object_that_precedes_the_block_loses_no_update(participant, changes, statuses, stored):
    async def debit(participant, handle, open_block):
        row, change = DjangoAccount.objects.using(handle).get(id=participant.account), pending and pending.pop()
        if change == "rival":
            participant.server.run(f"update account set balance = balance + 5 where id = '{participant.account}'")
        elif change == "before":
            await participant.add(handle, 1)
        async with open_block():
            if change == "inside":
                await participant.add(handle, 1)
            row.balance -= 10
            row.save()
        return 200, {}

    participant.begin()
    pending = list(changes)
    assert [participant.call(debit) for _ in statuses] == statuses
    assert participant.read_stored() == stored


@pytest.mark.parametrize("kind", ["django-alias-psycopg", "django-alias-mysqlclient", "fastapi-session-asyncpg"])
@pytest.mark.parametrize("value, status, is_declared, report", [
    ("balance + 1", 200, False, "logged"), ("balance + 1", 409, False, ""), ("balance + 1", 200, True, ""), ("7", 200, False, ""),
])
def test_an_increment_of_no_row_beside_other_work_is_reported(participant, caplog, value, status, is_declared, report):
    async def plan(participant, handle, open_block):
        sql = f"update account set balance = {value} where id = 'unknown'"
        async with open_block():
            await participant.add(handle, 10)
            with assent.outside() if is_declared else contextlib.nullcontext():
                await resolve(django.db.connections[handle].cursor().execute(sql) if handle == "bank" else handle.execute(
                    sqlalchemy.text(sql)))
        return status, {}

    participant.begin()
    with stacks.expect_report(report, "subtracted from no row of account", caplog):
        assert participant.call(plan) == status


@pytest.mark.parametrize("kind", ["flask-driver-psycopg", "fastapi-owned-aiomysql", "flask-owned-psycopg"])
@pytest.mark.parametrize("op, hits, status, report", [
    ("action", [True], 200, ""), ("action", [False], 409, ""), ("action", [False], 200, "action or try has changed no row"),
    ("action", [True, False], 200, "subtracted from no row"), ("compensate", [False], 200, "compensate has used the database"),
])
def test_the_row_counts_of_a_guarded_driver_are_checked(participant, caplog, op, hits, status, report):
    async def plan(participant, handle, open_block):
        async with open_block():
            for is_hit in hits:
                await resolve((await resolve(participant.connection.cursor())).execute(
                    f"update account set balance = balance + 1 where id = '{participant.account * is_hit}'"))
        return status, {}

    participant.begin()
    assert op == "action" or participant.call(respond_inside(200)) == 200
    with stacks.expect_report("logged" * bool(report), report or "no row", caplog):
        assert participant.call(plan, op) == status


@pytest.mark.parametrize("kind", ["django-alias-psycopg", "django-alias-mysqlclient"])
def test_an_advisory_lock_that_ends_before_the_commit_is_reported(participant, caplog):
    async def plan(participant, handle, open_block):
        async with open_block():
            await participant.add(handle, 10)
        django.db.connections[handle].cursor().execute(sql)
        return 200, {}

    unlock = "select pg_advisory_unlock(7)" if "psycopg" in participant.driver else "select RELEASE_LOCK('a')"
    for sql, report in ("select 1", ""), (unlock, "logged"):
        participant.begin()
        with stacks.expect_report(report, "releases an advisory lock", caplog):
            assert participant.call(plan) == 200


@pytest.mark.parametrize("driver", ["psycopg", "asyncpg"])
@pytest.mark.parametrize("seconds, rows, report", [(90, 1, ""), (0, 2, "logged")])
def test_a_lock_around_a_block_protects_its_rows(postgresql, caplog, monkeypatch, driver, seconds, rows, report):
    """The first handler responds only once the second waits for it, or has run its block."""
    async def insert_once(request):
        async with enter((AsyncSession if is_async else orm.Session)(engine)) as session:
            async with enter(lock):
                async with enter(guard.enter(session, request)):
                    if not await resolve(session.scalar(sqlalchemy.text(f"select count(*) {of_test}"))):
                        session.add(Account(id=prefix + secrets.token_hex(4), balance=0))
                finished.append(request)
            if len(finished) == 1:
                await asyncio.to_thread(has_arrived.wait, 90) if is_async else has_arrived.wait(90)
            has_arrived.set()

    async def note_arrival(*arguments):
        if finished and seconds:
            threading.Timer(0.2, has_arrived.set).start()  # a block that did not wait would have run by then
        await _held_blocks.await_held_blocks(*arguments)

    def handle_blocking(request: assent.fastapi.Incoming):
        run(insert_once(request))

    async def handle_async(request: assent.fastapi.Incoming):
        await insert_once(request)

    monkeypatch.setattr(_held_blocks, "WAIT_SECONDS", seconds)
    monkeypatch.setattr(_guarded_block, "await_held_blocks", note_arrival)
    is_async, prefix, finished, has_arrived = driver == "asyncpg", secrets.token_hex(8), [], threading.Event()
    of_test, url = f"from account where id like '{prefix}%'", postgresql.url.replace("psycopg", driver)
    engine = (create_async_engine if is_async else sqlalchemy.create_engine)(url, poolclass=sqlalchemy.NullPool)
    guard, lock = (assent.AsyncGuard(key=None), asyncio.Lock()) if is_async else (UNSIGNED, threading.Lock())
    (app := fastapi.FastAPI()).post("/")(handle_async if is_async else handle_blocking)
    with stacks.expect_report(report, "slow handler", caplog), serve_asgi(app) as address:
        with httpx.Client(trust_env=False, timeout=90) as http, concurrent.futures.ThreadPoolExecutor() as pool:
            responses = pool.map(lambda n: http.post(address, headers=make_request("action", f"{prefix}{n}", "5").headers), "ab")
            assert [response.status_code for response in responses] == [200, 200]
    assert postgresql.run(f"select count(*) {of_test}")[0][0] == rows


@pytest.mark.parametrize("kind", ["django-alias-psycopg", "flask-session-pymysql"])
def test_a_failed_hook_is_reported(participant, caplog):
    def fail(*_):
        raise KeyError

    async def plan(participant, handle, open_block):
        async with open_block() as call:
            if call.first:
                await participant.add(handle, 10)
                if handle == "bank":  # a hook may write, as to a queue's table
                    django.db.transaction.on_commit(lambda: DjangoAccount.objects.using(handle).filter(
                        id=participant.account).update(balance=110), handle)
                    django.db.transaction.on_commit(fail, handle)
                else:
                    sqlalchemy.event.listen(handle, "after_commit", fail)
        return 200, {}

    for strict, status in (True, 200), ("all", 500):
        participant.guard = assent.Guard(key=None, strict=strict)
        participant.begin()
        with stacks.expect_report("logged", "a repeated call skips", caplog):
            assert ([participant.call(plan) for _ in range(2)], participant.read_stored()) == ([500, status], 110)
        assert "before or after" not in caplog.text


@pytest.mark.parametrize("kind", ["django-alias-psycopg", "fastapi-session-psycopg"])
def test_a_second_block_of_one_request_is_reported(participant, caplog):
    async def plan(participant, handle, open_block):
        for context in contextlib.nullcontext, second:
            with context():
                async with open_block() as call:
                    if call.first:
                        await participant.add(handle, 10)
        return 200, {}

    for is_strict, second, report in [(False, contextlib.nullcontext, "logged"), (True, contextlib.nullcontext, "logged"),
                                      (True, assent.outside, ""), ("all", assent.outside, ""),
                                      ("all", contextlib.nullcontext, "logged")]:
        participant.guard = type(participant.guard)(key=None, strict=is_strict)
        participant.begin()
        with stacks.expect_report(report, "enters the guard a second time", caplog):
            status = 500 if is_strict == "all" and report else 200
            assert ([participant.call(plan) for _ in range(2)], participant.read_stored()) == ([status] * 2, 110)


@pytest.mark.parametrize("kind", ["django-alias-psycopg", "flask-session-pymysql"])
@pytest.mark.parametrize("is_strict", [False, True])
def test_a_view_without_the_decorator(participant, is_strict, monkeypatch):
    def serve(request):
        with contextlib.nullcontext("bank") if participant.handle == "alias" else orm.Session(participant.engine) as handle:
            with guard.enter(handle, request) as call:
                if call.first:
                    run(participant.add(handle, 25 if call.op == "action" else -25))
                if way == "inside":
                    return 409
            seen.append(participant.read_stored())
            return 409 if way == "after" else 200

    def send(op):
        return client.post("/", headers=make_request(op, participant.account, "5").headers).status_code

    guard, app = assent.Guard(key=None, strict=is_strict), flask.Flask(__name__)
    app.post("/")(lambda: ("", serve(assent.flask.read_request())))
    route = django.urls.path("", lambda request: django.http.HttpResponse(status=serve(assent.django.read_request(request))))
    monkeypatch.setattr(django.conf.settings, "ROOT_URLCONF", (route,), raising=False)
    client = django.test.Client() if participant.handle == "alias" else app.test_client()
    for way, stored in ("inside", 100), ("after", 100 if is_strict else 125):
        participant.begin()
        seen = []
        assert (send("action"), participant.read_stored(), seen) == (409, stored, [stored] * (way == "after"))
        way = "success"
        assert (send("compensate"), participant.read_stored()) == (200, 100)


@pytest.mark.parametrize("kind", ["django-alias-psycopg", "flask-session-pymysql", "fastapi-session-psycopg"])
def test_a_thread_that_starts_after_the_block_sees_its_rows(participant):
    async def plan(participant, handle, open_block):
        response = await respond_inside(200)(participant, handle, open_block)
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            participant.seen = pool.submit(participant.read_stored).result()
        return response

    assert (participant.call(plan), participant.seen) == (200, 110)


@pytest.mark.parametrize("kind", KINDS)
def test_an_error_after_the_block_is_repeated(participant):
    for plan in (fail_after_work, read_and_fail_after_work)[:1 if participant.handle == "driver" else 2]:
        participant.begin()
        assert (participant.call(plan), participant.call(respond_inside(200)), participant.read_stored()) == (503, 200, 110)


@pytest.mark.parametrize("kind", KINDS)
def test_a_repeated_call_cannot_write(participant):
    for op, balance in ("action", 125), ("action", 125), ("compensate", 100), ("compensate", 100):
        assert participant.call(work_unconditionally, op) == 200
        assert participant.read_stored() == participant.seen == balance
    assert participant.handle != "alias" or participant.hooks == [125, 100]
    participant.begin()
    assert (participant.call(respond_inside(200)), participant.call(respond_inside(200))) == (200, 200)
    assert participant.hooks == {"driver": [], "owned": [], "alias": [110], "session": [110, 110]}[participant.handle]


@pytest.mark.parametrize("kind", [kind for kind in KINDS if "alias" in kind])
def test_a_repeated_call_that_writes_nothing_runs_its_hooks(participant):
    async def plan(participant, handle, open_block):
        async with open_block():
            DjangoAccount.objects.using("bank").count()
            django.db.transaction.on_commit(participant.note_commit, "bank")
        return 200, {}

    assert (participant.call(plan), participant.call(plan), participant.hooks) == (200, 200, [100, 100])


@pytest.mark.parametrize("kind", [kind for kind in KINDS if "driver" not in kind and "owned" not in kind])
def test_ongoing_commits_only_work_that_has_begun(participant, caplog):
    for _ in range(2):
        assert participant.call(respond_inside(425, amount=0)) == 425
    for report in "logged", "":
        with stacks.expect_report(report, "a repetition skips the rest", caplog):
            assert (participant.call(respond_inside(425)), participant.read_stored()) == (425, 110)


@pytest.mark.parametrize("kind", [kind for kind in KINDS if "alias" in kind])
@pytest.mark.parametrize("status, balance", [(200, 114), (409, 100)])
def test_an_error_that_is_caught_after_the_block_undoes_only_its_statement(participant, status, balance):
    async def plan(participant, handle, open_block):
        def add_and_insert():
            with django.db.transaction.atomic("bank", savepoint=False):
                run(participant.add(handle, 1000))
                accounts.create(id=participant.account, balance=0)

        def insert_in_sql():
            with django.db.connections["bank"].cursor() as cursor:
                cursor.execute("insert into account values (%s, 0)", [participant.account])

        accounts = DjangoAccount.objects.using("bank")
        insert = functools.partial(accounts.create, id=participant.account, balance=0)
        await respond_inside(200)(participant, handle, open_block)
        for fail in insert, add_and_insert, insert_in_sql, insert:
            await participant.add(handle, 1)
            for _ in range(2):
                with pytest.raises(django.db.IntegrityError):
                    fail()
        return status, {}

    assert (participant.call(plan), participant.read_stored()) == (status, balance)


@pytest.mark.parametrize("kind", ["django-alias-psycopg", "django-alias-mysqlclient", "flask-session-pymysql"])
def test_another_alias_or_engine_of_the_database_sees_the_block(participant, monkeypatch):
    async def plan(participant, handle, open_block):
        response = await respond_inside(200)(participant, handle, open_block)
        if participant.handle == "alias":
            monkeypatch.setitem(django.db.connections.settings, "second", django.db.connections.settings["bank"])
            with contextlib.closing(django.db.connections["second"]):
                with django.db.transaction.atomic("bank"):  # which a commit must not interrupt
                    DjangoAccount.objects.using("second").count()
                participant.seen = DjangoAccount.objects.using("second").get(id=participant.account).balance
            del django.db.connections["second"]
        else:
            with orm.Session(engine := stacks.Connection(participant.driver, participant.server).create_engine()) as second:
                participant.seen = second.get(Account, participant.account).balance
            engine.dispose()
        return response

    assert (participant.call(plan), participant.seen) == (200, 110)


@pytest.mark.parametrize("kind", ["flask-session-sqlite3"])
def test_objects_expire_at_the_end_of_the_block(participant):
    @assent.flask.participant
    def view(request):
        with orm.Session(participant.engine) as session:
            with participant.guard.enter(session, request):
                account = session.get(Account, participant.account)
                session.execute(sqlalchemy.text("update account set balance = 7"))
            return {"balance": account.balance}

    with flask.Flask(__name__).test_request_context(method="POST", headers=make_request("action", "x").headers):
        assert view() == {"balance": 7}


@pytest.mark.parametrize("stack", [stack for stack in stacks.list_stacks() if stack.server != "mysql"], ids=str)
def test_every_stack_discards_the_writes_of_a_repeated_call(request, stack):
    server, account = request.getfixturevalue(stack.server), secrets.token_hex(8)
    guard = (assent.AsyncGuard if stacks.is_async(stack.driver) else assent.Guard)(key=None)
    server.run(f"insert into account values ('{account}', 0)")

    async def test(layer):
        for op, xid in ("action", account), ("action", account), ("compensate", account + "+"):
            async with enter(guard.enter(layer.handle, make_request(op, xid, "5"))):
                await layer.add(account, 25)
        if stack.layer is stacks.Driver:  # a correct handler that commits by itself
            async with enter(guard.enter(layer.handle, make_request("compensate", account + "-", "5"))):
                await layer.end("commit")
        for xid in "+-" if stack.layer is stacks.Driver else "+":
            with pytest.raises(assent.Refused, match="LATE"):
                async with enter(guard.enter(layer.handle, make_request("action", account + xid, "5"))):
                    pass

    Stack.run(stack, server, test)
    assert server.run(f"select balance from account where id = '{account}'") == [(25,)]


def test_a_guard_in_a_dependency_follows_the_response(sqlite):
    app = fastapi.FastAPI()

    async def admit(request: assent.fastapi.Incoming):
        with contextlib.closing(sqlite.connect()) as connection, UNSIGNED.enter(connection, request):
            yield connection

    @app.post("/{status}")
    async def create(status: int, connection=fastapi.Depends(admit, scope="function")):
        connection.execute(f"insert into account values ('{status}', 0)")
        return fastapi.Response(status_code=status)

    with serve_asgi(app) as url, httpx.Client(trust_env=False, verify=False, timeout=90) as http:
        for status in 503, 200:
            assert http.post(f"{url}/{status}", headers=make_request("action", "x").headers).status_code == status
    assert sqlite.run("select id from account") == [("200",)]


@pytest.mark.parametrize("framework", ["django", "fastapi", "flask"])
def test_the_final_response_must_agree_with_the_work(sqlite, framework, monkeypatch, caplog):
    """The application responds to each exception with 200, and its middleware may replace the status."""
    def serve(request):
        for fails in {"retried": (True, False), "swallowed": (True,), "raised": (True,)}.get(way, (False,)):
            with contextlib.suppress(*[KeyError] * (way != "raised")), guard.enter(sqlite.connect, request) as call:
                call.connection.execute("insert into account values (?, 0)", [secrets.token_hex(8)])
                if fails:
                    raise KeyError
        return {}

    def rewrite(response):
        response.status_code = 409 if way == "rewritten" else 200
        return response

    def serve_fastapi(request: assent.fastapi.Incoming):
        return serve(request)

    async def rewrite_async(request, call_next):
        return rewrite(await call_next(request))

    with contextlib.ExitStack() as stack:
        if framework == "django":
            view = assent.django.participant(lambda request: django.http.JsonResponse(serve(request)))
            monkeypatch.setattr(django.conf.settings, "ROOT_URLCONF", (django.urls.path("", view),), raising=False)
            (client := django.test.Client(raise_request_exception=False)).handler.load_middleware()
            chain = client.handler._middleware_chain
            client.handler._middleware_chain = lambda request: rewrite(chain(request))
        elif framework == "flask":
            (app := flask.Flask(__name__)).post("/")(assent.flask.participant(serve))
            app.after_request(rewrite)
            client = app.test_client()
        else:
            (app := fastapi.FastAPI()).post("/")(serve_fastapi)
            app.middleware("http")(rewrite_async)
            app.exception_handler(Exception)(lambda *_: fastapi.Response())
            client = stack.enter_context(httpx.Client(base_url=stack.enter_context(serve_asgi(app)), trust_env=False,
                                                      verify=False, timeout=90, headers={"Connection": "close"}))
        for is_strict, way, status, logged in [
                (True, "raised", 500, "has not committed"), (True, "swallowed", 500, "has not committed"),
                (False, "raised", 200, "has not committed"), (True, "retried", 200, ""),
                (True, "rewritten", 409, "then responded with an error")]:
            guard, request = assent.Guard(key=None, strict=is_strict), make_request("action", secrets.token_hex(8), "5")
            caplog.clear()
            assert client.post("/", headers=request.headers).status_code == status
            messages = [record.getMessage() for record in caplog.records if record.name == "assent"]
            assert [logged in message for message in messages] == [True] * bool(logged)
    with pytest.raises(assent.Error, match="CORRUPT"), guard.enter(sqlite.connect, request):
        pass


def test_a_successful_response_to_an_exception_before_the_block_is_logged(caplog):
    app = flask.Flask(__name__)
    app.errorhandler(KeyError)(lambda error: {"ok": False})
    app.post("/<key>")(assent.flask.participant(lambda request, key: {"known": "done"}[key]))
    for key, report in ("known", ""), ("unknown", "logged"):
        with stacks.expect_report(report, "its work has not committed", caplog):
            assert app.test_client().post(f"/{key}", headers=make_request("action", "x", "5").headers).status_code == 200


def test_fastapi_judges_models_and_watches_synchronous_dependencies(sqlite, tmp_path, caplog):
    class Result(pydantic.BaseModel):
        dtm_result: str

    def admit(request: assent.fastapi.Incoming):
        with orm.Session(engine) as session, assent.Guard(key=None, strict=True).enter(session, request):
            yield

    app, late = fastapi.FastAPI(), []
    engine, other = (sqlalchemy.create_engine(f"sqlite:///{path}") for path in (sqlite.path, tmp_path / "b"))
    app.post("/model")(lambda _=fastapi.Depends(admit, scope="function"): Result(dtm_result="FAILURE"))

    @app.post("/other")
    def write_elsewhere(_=fastapi.Depends(admit, scope="function")):
        with other.begin() as connection:
            connection.exec_driver_sql("create table if not exists log (n int)")
            connection.exec_driver_sql("insert into log values (1)")

    def try_later(request):
        try:
            late.append(next(admit(request)))
        except assent.Error as error:
            late.append(error.code)

    @app.post("/later")
    @app.post("/accepted", status_code=202)
    def enter_later(request: assent.fastapi.Incoming, tasks: fastapi.BackgroundTasks):
        tasks.add_task(try_later, request)

    with serve_asgi(app) as url:
        for path, status in ("model", 200), ("other", 500), ("later", 200), ("accepted", 202):
            headers = make_request("action", path).headers
            assert httpx.post(f"{url}/{path}", headers=headers, trust_env=False, verify=False, timeout=90).status_code == status
        until(lambda: len(late) == 2, "the late blocks have begun")
    assert set(late) == {"CONFLICT", None} and "begins after its handler has returned" in caplog.text
    assert sqlite.run("select * from assent_branch") == []


def test_a_flask_participant_may_be_a_class(sqlite):
    def respond(request, status):
        with orm.Session(engine) as session, UNSIGNED.enter(session, request):
            if status == 425:
                raise assent.Refused("later", status)
            return {}, status

    class Method(flask.views.MethodView):
        @assent.flask.participant
        def post(self, request, status):
            return respond(request, status)

    class Whole(flask.views.MethodView):
        decorators = (assent.flask.participant,)

        def post(self, status):
            return respond(assent.flask.read_request(), status)

    app, engine = flask.Flask(__name__), sqlalchemy.create_engine(sqlite.url)
    for kind in Method, Whole:
        app.add_url_rule(f"/{kind.__name__}/<int:status>", view_func=kind.as_view(kind.__name__))
    for kind in Method, Whole:
        for status in 409, 425, 200:
            headers = make_request("action", f"{kind.__name__}{status}").headers
            assert app.test_client().post(f"/{kind.__name__}/{status}", headers=headers).status_code == status
    engine.dispose()
    assert sorted(sqlite.run("select xid from assent_branch")) == [("Method200",), ("Whole200",)]


def test_the_guard_takes_no_request_of_a_framework(sqlite):
    with pytest.raises(TypeError, match="read_request"), UNSIGNED.enter(sqlite.connect, flask.Request.from_values()):
        pass


def test_a_django_participant_is_no_method():
    with pytest.raises(TypeError, match="class-based view"):
        assent.django.participant(lambda self, request: None)


def test_a_fastapi_endpoint_may_be_any_callable(sqlite):
    def refuse(request: assent.fastapi.Incoming):
        with orm.Session(engine) as session, UNSIGNED.enter(session, request):
            return fastapi.Response(status_code=409)

    class Endpoint:
        async def __call__(self, request: assent.fastapi.Incoming):
            return refuse(request)

    app, engine = fastapi.FastAPI(), sqlalchemy.create_engine(sqlite.url)
    app.post("/partial")(functools.partial(refuse))
    app.post("/instance")(Endpoint())
    with serve_asgi(app) as url, httpx.Client(trust_env=False, verify=False, timeout=90) as http:
        for path in "partial", "instance":
            assert http.post(f"{url}/{path}", headers=make_request("action", path).headers).status_code == 409
    engine.dispose()
    assert sqlite.run("select * from assent_branch") == []


@pytest.mark.parametrize("is_async", [False, True])
def test_no_response_starts_while_a_block_is_open(assent_node, assent_client, resources, is_async):
    server, prefix, app = resources[0], secrets.token_hex(8), fastapi.FastAPI()
    if not is_async:  # the response waits with and without it
        app.add_middleware(assent.fastapi.JoinMiddleware, engines={}, client=assent_client, key="k" * 32)

    def open_block():
        with contextlib.closing(server.connect()) as connection, assent_client.transaction() as tx:
            tx.join(server.name, connection)
            yield tx, connection

    async def open_block_async():
        with contextlib.contextmanager(open_block)() as block:
            yield block

    @app.post("/{way}")
    def create(way: str, tasks: fastapi.BackgroundTasks, block=fastapi.Depends(open_block_async if is_async else open_block)):
        block[1].execute("insert into account values (%s, 0)", [prefix + way])
        if way == "timeout":
            assent_client.request("POST", "transaction/rollback", {"xid": block[0].xid})
        tasks.add_task(lambda: 1 / (way != "task"))

    with serve_asgi(app) as url:
        for way, status in ("task", 500), ("timeout", 500), ("success", 200):
            assert httpx.post(f"{url}/{way}", trust_env=False, verify=False, timeout=90).status_code == status
            assert bool(server.run("select 1 from account where id = %s", [prefix + way])) == (status == 200)
