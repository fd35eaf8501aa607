"""What a participant writes beside its block, the rows that it misses, and the updates that it would lose."""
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
import django.urls
import fastapi
import flask
import httpx
import pytest
import sqlalchemy
import stacks
import test_responses
from conftest import register
from processes import until
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession, create_async_engine
from stacks import Account, DjangoAccount, enter, resolve
from test_frameworks import serve_asgi
from test_guard import UNSIGNED, expect_refusal, expect_silence, make_request
from test_propagation import KEY, create_http
from test_responses import respond_afterwards, respond_inside

import assent
import assent.django
import assent.fastapi
import assent.flask
from assent._base.blocking import run
from assent._participants import guarded_block, held_blocks

participant = test_responses.participant
FRAMEWORKS = ["django-alias-psycopg", "django-alias-mysqlclient", "flask-session-pymysql", "fastapi-session-asyncpg"]
AROUND = "before or after its guarded block"


@pytest.mark.parametrize("kind", FRAMEWORKS)
@pytest.mark.parametrize("place", ["before", "after"])
def test_all_refuses_a_write_beside_the_block(participant, place):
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
    for strict, context, refusal, balance in [
            (False, contextlib.nullcontext, "", 101), (True, contextlib.nullcontext, "", 101),
            ("all", contextlib.nullcontext, AROUND, 100 + (place == "before")),
            ("all", contextlib.nullcontext, AROUND, 100), ("all", assent.outside, "", 101)]:
        participant.set_strict(strict)
        participant.begin()
        participant.check(plan, refusal, "compensate")
        assert participant.read_stored() == balance


@pytest.mark.parametrize("kind", FRAMEWORKS)
@pytest.mark.parametrize("place", ["before", "after"])
def test_all_refuses_the_write_of_a_function_beside_the_block(participant, place):
    async def plan(participant, handle, open_block):
        async def query(sql):
            await participant.execute(handle, sql)
            await resolve(handle == "bank" or handle.commit())

        await query(sql if place == "before" else "select 1")
        async with open_block():
            pass
        await query(sql if place == "after" else "select 1")
        return 200, {}

    body = "update account set balance = balance + 1 where id = k; "
    participant.server.run("create or replace function add_one(k varchar(64)) returns int " + (
        f"modifies sql data begin {body}return 1; end" if "mysql" in participant.driver else f"language sql as '{body}select 1'"))
    for strict, function, refusal, balance in [(False, "add_one", "", 101), ("all", "length", "", 100),
                                               ("all", "add_one", AROUND, 100)]:
        participant.set_strict(strict)
        participant.begin()
        sql = f"select {function}('{participant.account}')"
        participant.check(plan, refusal, "compensate")
        assert participant.read_stored() == balance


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

    (app := fastapi.FastAPI()).post("/{path}", dependencies=[fastapi.Depends(depend)])(respond)
    app.add_middleware(assent.fastapi.JoinMiddleware, engines={}, client=assent.AsyncClient("127.0.0.1:1"), key="k" * 32)
    app.middleware("http")(surround)
    return app, ["middleware", "dependency", "task", "after yield"]


def create_flask_layers(serve, visit, monkeypatch):
    (app := flask.Flask(__name__)).post("/<path>")(assent.flask.participant(lambda request, path: serve(request) or ""))
    app.before_request(lambda: visit("before"))
    app.after_request(lambda response: visit("after") or response)
    app.teardown_request(lambda _: visit("teardown"))
    return app, ["before", "after", "teardown"]


def create_django_layers(kind, serve, visit, monkeypatch):
    view = assent.django.participant(lambda request, path: serve(request) or django.http.HttpResponse())
    for name, value in {"ROOT_URLCONF": (django.urls.path("<path>", view),), "ASSENT_CLIENT": assent.Client("127.0.0.1:1"),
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
def test_all_refuses_a_write_around_the_handler(framework, sqlite, monkeypatch, caplog):
    def serve(request):
        with guard.enter(sqlite.connect, request):  # of an empty compensation
            pass

    def visit(place):
        if place == chosen:
            with context(), engine.begin() as connection:
                connection.exec_driver_sql(f"insert or ignore into account values ('{account}', 0)")

    async def send_async(headers):
        async with httpx.AsyncClient(transport=httpx.ASGITransport(app)) as http:
            await http.post(url, headers=headers)

    def send(headers):
        """In this process, so that it returns only when all layers have ended."""
        with contextlib.suppress(assent.Error):
            if framework in ("fastapi", "django-asgi"):
                asyncio.run(send_async(headers))
            else:
                with httpx.Client(transport=httpx.WSGITransport(app)) as http:
                    http.post(url, headers=headers)
        return bool(sqlite.run(f"select 1 from account where id = '{account}'"))

    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    for chosen in (places := LAYERS[framework](serve, visit, monkeypatch)[1]):
        app, _ = LAYERS[framework](serve, visit, monkeypatch)  # whose view has not revealed a setting
        url = f"http://test/{secrets.token_hex(8)}"
        follows_response = chosen in ("task", "after yield", "request_finished")  # a refusal would lose the write
        # The third row reveals the guard's setting.
        for strict, context, is_refused in [
                (False, contextlib.nullcontext, False), (True, contextlib.nullcontext, False),
                ("all", assent.outside, False), ("all", contextlib.nullcontext, not follows_response)]:
            guard, account = assent.Guard(key=None, strict=strict), secrets.token_hex(8)
            with stacks.expect_report("logged", AROUND, caplog) if is_refused else expect_silence(caplog):
                assert send(make_request("compensate", account, "5").headers) != is_refused, chosen
    chosen, account = places[0], secrets.token_hex(8)
    assert send({})  # an ordinary request is not watched


@pytest.mark.parametrize("strict, remedy, is_refused", [
    (False, "select 1", False), ("pedantic", "select 1", True), ("pedantic", "insert into account values ('{}', 1)", False)])
def test_pedantic_refuses_a_transaction_with_an_increment_of_no_row(assent_client, bank, caplog, strict, remedy, is_refused):
    first = bank.servers[0]
    engine, missing = sqlalchemy.create_engine(first.url, poolclass=sqlalchemy.NullPool), secrets.token_hex(8)
    with expect_refusal(is_refused, "subtracted from no row of account", caplog):
        with engine.connect() as connection, assent_client.transaction(strict=strict) as tx:
            tx.join(first.name, connection)
            for sql in bank.sql(-1), bank.sql(1).replace(bank.account, missing), remedy.format(missing):
                connection.exec_driver_sql(sql)
    bank.check(100 if is_refused else 99, 100)


@pytest.mark.parametrize("hits", [(False, True), (True, False), (False, False)], ids=str)
def test_pedantic_reads_the_row_counts_of_a_transactions_drivers(assent_client, bank, caplog, hits):
    with expect_refusal(any(hits), "subtracted from no row of account", caplog):
        with assent_client.transaction(strict="pedantic") as tx:
            for server, connection, is_hit in zip(bank.servers, bank.connections, hits):
                tx.join(server.name, connection)
                connection.cursor().execute(bank.sql(1) if is_hit else bank.sql(1).replace(bank.account, "unknown"))
    bank.check(100, 100)


@pytest.mark.parametrize("kind", FRAMEWORKS)
def test_the_diagnostics_refuse_a_successful_call_without_a_write(participant):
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
    for strict, plan, op, refusal, status in [
            (False, idle, "action", "", 200), (True, idle, "try", "", 200), ("all", idle, "action", "changed no row", 200),
            ("all", read, "try", "changed no row", 200), ("all", declare, "action", "", 200),
            ("all", idle, "compensate", "", 200), ("all", respond_inside(200), "try", "", 200),
            *(("all", respond_inside(status, amount=0), "action", "", status) for status in (202, 409, 425))]:
        participant.set_strict(strict)
        participant.begin()
        participant.check(plan, refusal, op, status)
    for strict, plan, refusal in [
            ("all", read, ""), ("pedantic", idle, "the rollback counts as done"), ("pedantic", read, "has used the database"),
            ("pedantic", respond_inside(200, amount=-10), "")]:
        participant.set_strict(False)  # or the compensation, which has the same path, would have to read `call.op`
        participant.begin()
        participant.check(respond_inside(200), "")
        participant.set_strict(strict)
        participant.check(plan, refusal, "compensate")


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


@pytest.mark.parametrize("kind", ["flask-session-psycopg", "flask-session-pymysql", "fastapi-session-asyncpg"])
@pytest.mark.parametrize("rows, rival, verbs", [(1, None, "su"), (1, 0, "su"), (2, None, "ssu"), (2, 0, "ssu"), (2, 1, "ssu")])
def test_each_updated_object_costs_one_query(participant, rows, rival, verbs):
    """`rival` is the row that another transaction changes, and `verbs` are the initials of the flush's statements."""
    def note_statement(connection, cursor, sql, *_):
        initials.append(sql[0].lower())

    async def refund(participant, session, open_block):
        async with open_block():
            if participant.driver == "pymysql":  # or the server itself refuses the update
                session.execute(sqlalchemy.text("set session innodb_snapshot_isolation = off"))
            loaded = [await resolve(session.get(Account, key)) for key in keys]
            if rivals:
                participant.server.run(f"update account set balance = balance + 5 where id = '{rivals.pop()}'")
            for row in loaded:
                row.balance -= 10
            initials.clear()
        return 200, {}

    participant.begin()
    keys, initials = [participant.account, f"{participant.account}2"][:rows], []
    rivals = [] if rival is None else [keys[rival]]
    participant.server.run(f"insert into account values ('{participant.account}2', 100)")
    sqlalchemy.event.listen(getattr(participant.engine, "sync_engine", participant.engine), "before_cursor_execute",
                            note_statement)
    assert (participant.call(refund), "".join(initials)) == (200 if rival is None else 500, verbs)
    assert rival is None or participant.call(refund) == 200
    assert [participant.server.balance(key) for key in keys] == [90 + 5 * (row == rival) for row in range(rows)]


class Wallet(stacks.Base):
    __tablename__ = "wallet"
    id: orm.Mapped[str] = orm.mapped_column(primary_key=True)
    balance = orm.mapped_column(sqlalchemy.Numeric(12, 2))


@pytest.mark.parametrize("kind", ["flask-session-psycopg"])
def test_an_update_through_a_trigger_loses_no_change_that_commits_meanwhile(participant):
    async def refund(participant, session, open_block):
        async with open_block():
            session.get(Wallet, participant.account).balance -= 10
        return 200, {}

    participant.begin()
    server = participant.server
    server.run("""create view wallet as select id, balance::numeric(12, 2) from account;
        create function set_wallet() returns trigger language plpgsql as
            'begin update account set balance = new.balance where id = old.id; return new; end';
        create trigger wallet instead of update on wallet for each row execute function set_wallet()""")
    try:
        with concurrent.futures.ThreadPoolExecutor() as pool, server.connect() as rival:
            rival.execute("update account set balance = balance + 5 where id = %s", [participant.account])
            pool.submit(lambda: (until(lambda: server.run("select 1 from pg_locks where not granted"), "the call waits"),
                                 rival.commit()))
            assert [participant.call(refund) for _ in range(2)] == [500, 200]
    finally:
        server.run("drop view wallet; drop function set_wallet")
    assert participant.read_stored() == 95


@pytest.mark.parametrize("kind", ["django-alias-psycopg", "django-alias-mysqlclient", "flask-session-psycopg"])
@pytest.mark.parametrize("strict, rival", [("all", 5), ("pedantic", 0), ("pedantic", 5)])
@pytest.mark.parametrize("way", ["consume", "action", "try"])
def test_pedantic_refuses_a_lost_update_of_a_block_without_a_handler(participant, strict, rival, way, caplog):
    participant.begin()
    guard, name = assent.Guard(key=None, strict=strict), secrets.token_hex(8)
    request, is_refused = make_request(way, name), strict == "pedantic" and rival > 0
    opened = contextlib.nullcontext("bank") if participant.handle == "alias" else orm.Session(participant.engine)
    with opened as handle, expect_refusal(is_refused, "overwrites a row of account", caplog):
        with guard.consume(handle, {"id": name}, consumer="debits") if way == "consume" else guard.enter(handle, request):
            key = participant.account
            row = DjangoAccount.objects.using(handle).get(id=key) if handle == "bank" else handle.get(Account, key)
            participant.server.run(f"update account set balance = balance + {rival} where id = '{key}'")
            if way == "try" and handle != "bank":  # too late: the session returns the same object with its old values
                row = handle.scalars(sqlalchemy.select(Account).filter_by(id=key).with_for_update()).one()
            row.balance -= 10
            if handle == "bank":
                row.save()
    assert participant.read_stored() == (105 if is_refused else 90)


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
def test_pedantic_refuses_an_increment_of_no_row_beside_other_work(participant):
    async def plan(participant, handle, open_block):
        async with open_block():
            await participant.add(handle, 10)
            with context():
                await participant.execute(handle, f"update account set balance = {value} where id = 'unknown'")
        participant.seen = participant.read_stored()
        return status, {}

    for strict, value, status, context, refusal, seen, stored in [
            (False, "balance + 1", 200, contextlib.nullcontext, "", 110, 110),
            ("all", "balance + 1", 200, contextlib.nullcontext, "", 110, 110),
            ("pedantic", "balance + 1", 200, contextlib.nullcontext, "subtracted from no row of account", 100, 100),
            ("pedantic", "balance + 1", 409, contextlib.nullcontext, "", 100, 100),
            ("pedantic", "balance + 1", 200, assent.outside, "", 110, 110),
            ("pedantic", "7", 200, contextlib.nullcontext, "", 110, 110)]:
        participant.set_strict(strict)
        participant.begin()
        participant.check(plan, refusal, status=status)
        assert (participant.seen, participant.read_stored()) == (seen, stored)


@pytest.mark.parametrize("kind", ["fastapi-owned-aiomysql", "flask-owned-psycopg"])
def test_pedantic_reads_the_row_counts_of_a_guarded_driver(participant):
    async def plan(participant, handle, open_block):
        async with open_block():
            for key in (participant.account * is_hit for is_hit in hits):
                await participant.execute(handle, f"update account set balance = balance + 1 where id = '{key}'")
        return status, {}

    for op, hits, status, refusal, stored in [
            ("action", [True], 200, "", 101), ("action", [False], 409, "", 100),
            ("action", [False], 200, "action or try has changed no row", 100),
            ("action", [True, False], 200, "subtracted from no row", 100),
            ("compensate", [False], 200, "compensate has used the database", 110)]:
        participant.set_strict(False)
        participant.begin()
        assert op == "action" or participant.call(respond_afterwards(200)) == 200
        participant.set_strict("pedantic")
        participant.check(plan, refusal, op, status)
        assert participant.read_stored() == stored


@pytest.mark.parametrize("driver", ["psycopg", "asyncpg"])
@pytest.mark.parametrize("seconds, rows", [(90, 1), (0, 2)])
def test_a_lock_around_a_block_protects_its_rows(postgresql, caplog, monkeypatch, driver, seconds, rows):
    """The first handler responds only once the second waits for it, or has run its block."""
    async def insert(session, request):
        async with enter(guard.enter(session, request)):
            if not await resolve(session.scalar(sqlalchemy.text(f"select count(*) {of_test}"))):
                session.add(Account(id=prefix + secrets.token_hex(4), balance=0))
            return request  # so that the block waits for the response

    async def insert_once(request):
        async with enter((AsyncSession if is_async else orm.Session)(engine)) as session:
            async with enter(lock):
                finished.append(await insert(session, request))
            if len(finished) == 1:
                await asyncio.to_thread(has_arrived.wait, 90) if is_async else has_arrived.wait(90)
            has_arrived.set()

    async def note_arrival(*arguments):
        if finished and seconds:
            threading.Timer(0.2, has_arrived.set).start()  # a block that did not wait would have run by then
        await held_blocks.await_held_blocks(*arguments)

    def handle_blocking(request: assent.fastapi.Incoming):
        run(insert_once(request))

    async def handle_async(request: assent.fastapi.Incoming):
        await insert_once(request)

    monkeypatch.setattr(held_blocks, "WAIT_SECONDS", seconds)
    monkeypatch.setattr(guarded_block, "await_held_blocks", note_arrival)
    is_async, prefix, finished, has_arrived = driver == "asyncpg", secrets.token_hex(8), [], threading.Event()
    of_test, url = f"from account where id like '{prefix}%'", postgresql.url.replace("psycopg", driver)
    engine = (create_async_engine if is_async else sqlalchemy.create_engine)(url, poolclass=sqlalchemy.NullPool)
    guard, lock = (assent.AsyncGuard(key=None), asyncio.Lock()) if is_async else (UNSIGNED, threading.Lock())
    (app := fastapi.FastAPI()).post("/")(handle_async if is_async else handle_blocking)
    with expect_silence(caplog), serve_asgi(app) as address:
        with httpx.Client(trust_env=False, timeout=90) as http, concurrent.futures.ThreadPoolExecutor() as pool:
            responses = pool.map(lambda n: http.post(address, headers=make_request("action", f"{prefix}{n}", "5").headers), "ab")
            assert [response.status_code for response in responses] == [200, 200]
    assert postgresql.run(f"select count(*) {of_test}")[0][0] == rows


@pytest.mark.parametrize("name", ["mariadb", "mysql"])
@pytest.mark.parametrize("way", ["guard", "step", "request"])
@pytest.mark.parametrize("strict", [False, "pedantic"])
def test_the_library_leaves_the_snapshot_to_the_first_read(request, assent_client, name, way, strict):
    def read_after_other_commit(session):
        assent.accept_warnings()
        server.run("update account set balance = 2 where id = %s", [account])
        seen.append(session.get(Account, account).balance)

    def handle():
        with orm.Session(engine) as session:
            read_after_other_commit(session)

    register(assent_client, server := request.getfixturevalue(name))
    engine, seen = sqlalchemy.create_engine(server.url, poolclass=sqlalchemy.NullPool), []
    server.run("insert into account values (%s, 1)", [account := secrets.token_hex(8)])
    (app := fastapi.FastAPI()).post("/")(handle)
    app.add_middleware(assent.fastapi.JoinMiddleware, engines={server.name: engine}, client=assent_client, key=KEY, strict=strict)
    if way == "guard":
        with orm.Session(engine) as session, assent.Guard(key=None, strict=strict).enter(session, make_request("try", account)):
            read_after_other_commit(session)
    else:
        with serve_asgi(app) as url, create_http(url) as http, assent_client.transaction(wait=90, strict=strict):
            step = assent.Steps(engine, url=url, key=KEY).saga_step(compensate=lambda _: None)(read_after_other_commit)
            step() if way == "step" else http.post("/")
    assert seen == [2]
