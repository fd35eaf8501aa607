"""What spec/core-protocol.md demands, as far as the conformance suite cannot see it from outside."""
import contextlib
import contextvars
import re
import secrets
import types

import httpx
import psycopg
import pytest
import requests
import servers
import sqlalchemy
import test_deciding_callers
from django.db import connections, transaction
from processes import until
from sqlalchemy import orm
from test_deciding_callers import BOTH, for_kinds, list_requests
from test_guard import UNSIGNED
from test_propagation import KEY, create_http

import assent
import assent.httpx
import assent.requests
import assent.testing
from assent._base import call as _call
from assent._base.keys import derive_sender_key
from assent._services.propagation import format_query, sign, verify_query
from assent._base.keys import derive_key
from assent._databases import postgresql as _postgresql
from assent._steps import maintenance as _maintenance
from assent._steps.serving import verify_call

shop, stock = test_deciding_callers.shop, test_deciding_callers.stock
VECTORS = (servers.SOURCES / "spec/core-protocol.md").read_text().partition("## Test vectors")[2]
VECTOR_KEY, XID, NAME, BRANCH, SIGNING_KEY = (one for one in re.findall(r"`([^`]+)`", VECTORS)[:6] if one != "XID")
SYNCHRONOUS = ["fastapi-psycopg-postgresql"]


def test_the_vector_of_a_callback(monkeypatch):
    assert derive_key(VECTOR_KEY.encode(), NAME, BRANCH) == SIGNING_KEY
    headers, body = dict(re.findall(r"    (Assent-\S+): (\S+)", VECTORS)), re.search(r"    (\{.*)", VECTORS)[1].encode()
    monkeypatch.setattr(_call.time, "time", lambda: 1_800_000_000)
    steps = assent.Steps(None, url="http://stock", key=VECTOR_KEY)
    assert verify_call(steps, NAME, assent.Request("POST", "/rewritten", headers, body)).xid == XID
    with pytest.raises(assent.Refused):
        verify_call(steps, NAME, assent.Request("POST", "/rewritten", headers, body + b" "))


def test_the_vectors_of_a_query_and_a_message():
    header, keys = re.search(r"Assent-Query: (\S+)", VECTORS)[1], re.findall(r"`(\w{64})`", VECTORS)[-3:]
    query = verify_query(header, XID, [b"o" * 32, VECTOR_KEY.encode()])
    assert format_query(query._replace(header=""), XID, VECTOR_KEY.encode()) == header
    of_process = derive_key(VECTOR_KEY.encode(), "assent-process", "order-7")
    assert [query.signing_key, derive_sender_key(VECTOR_KEY.encode(), "order-7"), of_process] == keys


def test_the_vectors_of_a_request():
    fields = re.search(r"`(xid=.*?)`", VECTORS)[1].replace("XID", XID)
    hashes = {target: digest for targets, digest in re.findall(r"\| (`/.*`) \| `(\w+)`", VECTORS)
              for target in re.findall(r"`(.*?)`", targets)}
    assert len(hashes) == 6 and {target: sign(VECTOR_KEY.encode(), fields, "POST", target) for target in hashes} == hashes


@for_kinds(["fastapi-psycopg-postgresql", "wsgi-psycopg-postgresql"])
def test_an_order_adds_one_round_trip_and_waits_only_for_its_steps(shop, proxy, monkeypatch):
    async def order():
        async with shop.decide(business_key="order 17", timeout_ms=500_000):
            await shop.call(shop.saga, 1)
            await shop.call(shop.saga, 1)

    shop.steps._maintenance._probe_url()
    shop.run(order)
    shop.caller.close()  # which waits for the conclusion
    statements, execute, run_script = [], psycopg.Cursor.execute, _postgresql.run_script
    monkeypatch.setattr(psycopg.Cursor, "execute", lambda cursor, sql, *more, **options: (
        statements.append(sql), execute(cursor, sql, *more, **options))[1])
    monkeypatch.setattr(_postgresql, "run_script", lambda connection, script, is_async: (
        statements.append(script.decode()), run_script(connection, script, is_async))[1])
    proxy.seen.clear()
    shop.run(order)
    shop.caller.close()
    own = [sql.split()[0] for sql in statements if "account" not in sql and "TimeZone" not in sql]
    assert own == ["BEGIN;", "with", "BEGIN;", "with", "BEGIN;"]
    assert list_requests(proxy) == ["step", "step", "conclude"]
    stored = shop.caller.request("GET", f"transaction/{shop.tx.xid}")
    assert (stored["status"], stored["businessKey"], stored["timeoutMs"]) == ("COMMITTED", "order 17", 500_000)


@for_kinds(BOTH)
@pytest.mark.parametrize("field", [{"xid": "order"}, {"retry_base_ms": 20}, {"timeout_ms": 0}], ids=str)
def test_a_field_that_no_step_carries_needs_a_begin(shop, proxy, field):
    shop.run(lambda: shop.place(**{name: shop.order if name == "xid" else value for name, value in field.items()}))
    assert list_requests(proxy)[0] == "begin"
    shop.verify(True)


@for_kinds(BOTH)
def test_requests_without_a_step_get_no_time_limit(shop, proxy):
    async def work():
        async with shop.decide() as tx:
            await shop.insert()
            assert (shop.stock.send().headers["Assent-Begun"], tx._deadline) == ("false", None)

    shop.run(work)
    assert (shop.has_order(), list_requests(proxy)[0], shop.tx._has_row) == (True, "step", False)


@for_kinds(SYNCHRONOUS)
@pytest.mark.parametrize("library", ["httpx", "requests"])
@pytest.mark.parametrize("is_handled", [False, True])
def test_a_failed_request_without_a_step_counts_unless_the_application_handles_it(shop, library, is_handled):
    async def refuse():
        return 422

    async def work():
        async with shop.decide():
            await shop.work()
            shop.stock.plan = refuse
            response = http.post(f"{shop.stock.url}/run")
            if is_handled:
                with pytest.raises(Exception, match="422"):
                    response.raise_for_status()

    http = shop.stock.http if library == "httpx" else assent.requests.intercept(requests.Session(), shop.stock.url, key=KEY)
    with contextlib.nullcontext() if is_handled else pytest.raises(assent.Error, match="responded with 422") as raised:
        shop.run(work)
    assert is_handled or raised.value.status == 422
    shop.verify(is_handled)


@for_kinds(SYNCHRONOUS)
@pytest.mark.parametrize("status", [200, 409])
def test_a_caller_is_tested_against_a_mocked_service(shop, proxy, status):
    async def work(*steps):
        async with shop.decide():
            for step in steps:
                await shop.call(step, 10)
            http.post("/reservations")
            await shop.insert()

    def check():
        return assent.testing.check_steps(lambda: shop.run(lambda: work(shop.saga)), lambda: (shop.read(), shop.has_order()))

    http = create_http("http://stock", transport=httpx.MockTransport(lambda request: httpx.Response(status)))
    with assent.testing.mock_services(), pytest.raises(assent.Error, match="409") if status == 409 else contextlib.nullcontext():
        assert check() == (110, True)
    shop.reset()
    with assent.testing.mock_services(), contextlib.suppress(assent.Error):
        shop.run(work)
    assert (shop.has_order(), proxy.seen) == (status == 200, [])


@for_kinds(["fastapi-pymysql-mariadb", "asgi-mysqlclient-mariadb"])
@pytest.mark.parametrize("is_enclosed", [False, True])
def test_the_row_is_lost_with_the_work_before_it(shop, is_enclosed):
    """As after a deadlock that the application has caught."""
    async def work():
        async with shop.enclose() if is_enclosed else contextlib.nullcontext():
            await shop.place(lambda: shop.execute("begin not atomic rollback; end"))

    with pytest.raises(assent.Error, match="deadlock or conflict has rolled back"):
        shop.run(work)
    shop.verify(False)


@for_kinds(BOTH)
def test_a_rollback_in_sql_fails_the_caller(shop):
    with pytest.raises(assent.Error, match="failed or ended"):
        shop.run(lambda: shop.place(lambda: shop.execute("ROLLBACK")))
    shop.verify(False)


@for_kinds(SYNCHRONOUS)
def test_a_remote_step_that_fails_before_its_registration_prevents_the_commit(shop):
    async def work():
        async with shop.decide():
            await shop.insert()
            with pytest.raises(httpx.HTTPStatusError):
                shop.stock.send((shop.stock.saga, "not a number")).raise_for_status()

    with pytest.raises(assent.Error, match="cannot store the argument"):
        shop.run(work)
    shop.verify(False)


@for_kinds(["fastapi-asyncpg-postgresql", "wsgi-psycopg-postgresql", "fastapi-pymysql-mariadb"])
def test_a_table_that_was_dropped_gets_a_new_identity(shop, monkeypatch):
    async def order():
        with contextlib.suppress(KeyError):
            async with shop.decide(wait=90):
                await shop.call(shop.pay, 10)

    monkeypatch.setattr(shop.steps, "_table", table := f"guard_{shop.order}")
    shop.run(order)
    shop.server.run(f"drop table {table}")
    shop.inside["pay"] = test_deciding_callers.fail
    shop.run(order)
    shop.check(shop.tx, "ROLLED_BACK", 110)  # its cancel finds no row, and compares the identities
    assert shop.events[-1] == ("void", 10, None, False)


def test_an_undeclared_tenant_does_not_get_the_identity_of_another(assent_client, postgresql):
    tenant, schemas = contextvars.ContextVar("tenant"), [f"tenant_{secrets.token_hex(4)}" for _ in range(2)]
    engine = sqlalchemy.create_engine(postgresql.url, poolclass=sqlalchemy.NullPool)
    sqlalchemy.event.listen(engine, "begin", lambda link: link.exec_driver_sql(f"set local search_path = {tenant.get()}"))
    steps = assent.Steps(engine, url="http://127.0.0.1:9", key=KEY)
    step = steps.saga_step(compensate=lambda session: None, name="step")(lambda session: None)
    for schema in schemas:
        postgresql.run(f"create schema {schema}")
    for schema in schemas * 2:
        tenant.set(schema)
        with orm.Session(engine) as session, assent_client.transaction(decided_by=session) as tx:
            step()
        (token,), = postgresql.run(f"select token from {schema}.assent_branch where branch = 'database'")
        branches = assent_client.request("GET", f"transaction/{tx.xid}")["branches"]
        assert {branch["payload"]["identity"] for branch in branches} == {str(token)}


def test_steps_do_not_need_the_pool_of_their_caller(assent_client, postgresql):
    engine = sqlalchemy.create_engine(postgresql.url, pool_size=1, max_overflow=0, pool_timeout=5)
    steps, sessions = assent.Steps(engine, url="http://127.0.0.1:9", key=KEY), set()

    def declare(name, then):
        def work(session):
            sessions.add(session.scalar(sqlalchemy.text("select pg_backend_pid()")))
            then()

        return steps.saga_step(compensate=lambda session: None, name=name)(work)

    outer = declare("outer", declare("inner", int))
    for _ in range(2):
        with orm.Session(engine) as session, assent_client.transaction(decided_by=session):
            outer()
    assert len(sessions) == 2
    engine.dispose()
    until(lambda: not postgresql.run("select 1 from pg_stat_activity where pid = any(%s)", [[*sessions]]), "they are closed")


@for_kinds(["wsgi-psycopg-postgresql"])
@pytest.mark.parametrize("options", [{"pool": {"min_size": 1, "max_size": 1, "timeout": 60}}, {}], ids=str)
def test_djangos_pool_is_left_to_the_callers(shop, monkeypatch, options):
    (wrapper := connections["steps"]).close()
    monkeypatch.setitem(wrapper.settings_dict, "OPTIONS", options)
    sessions = set()
    shop.inside["saga"] = lambda _: sessions.add(connections["steps"].connection.info.backend_pid)
    for _ in range(2):
        with transaction.atomic("steps"), shop.caller.transaction(decided_by="steps") as tx:
            shop.saga(10, account=shop.account)
    shop.check(tx, "COMMITTED", 120)
    wrapper.close()
    wrapper.close_pool()
    assert len(sessions) == 1
    until(lambda: not shop.server.run("select 1 from pg_stat_activity where pid = %s", [*sessions]), "it is closed")


def test_a_missing_privilege_names_its_grant(assent_client, postgresql):
    postgresql.run(f"create role {(role := f'shop_{secrets.token_hex(4)}')} login")
    engine = sqlalchemy.create_engine(postgresql.url.replace("//assent", f"//{role}"), poolclass=sqlalchemy.NullPool)
    step = assent.Steps(engine, url="http://127.0.0.1:9", key=KEY).saga_step(compensate=lambda _: None, name="a")(lambda _: 1)
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="grant select, insert, update, delete on assent_branch"):
        with assent_client.transaction():
            step()


@for_kinds(["wsgi-psycopg-postgresql", "fastapi-sqlite3-sqlite"])
def test_rows_are_pruned_once_no_cluster_needs_them(shop, monkeypatch):
    def prune():
        shop.server.run(f"update {table} set update_time = '2000-01-01'")
        shop.steps._maintenance._prune_tables()
        return shop.server.run(f"select count(*) from {table} where state > 0")[0][0]

    async def order():
        async with shop.decide():
            await shop.call(shop.saga, 1)

    monkeypatch.setattr(shop.steps, "_table", table := f"guard_{shop.order}")
    monkeypatch.setattr(_maintenance, "PAGE_ROWS", 3)
    for _ in range(4):
        shop.run(order)
    shop.server.run(f"insert into {table} (xid, branch, state, token) values ('assent-steps', 'cluster other', 0, 0)")
    assert prune() == 8
    shop.server.run(f"update {table} set token = 1000000000 where branch = 'cluster other'")  # in 2001
    assert prune() == 0


@for_kinds(["fastapi-psycopg-postgresql"])
@pytest.mark.parametrize("owner", ["itself", "another service", "nobody"])
def test_a_wrong_url_is_reported(shop, monkeypatch, caplog, owner):
    monkeypatch.setattr(_maintenance, "PROBE_PATIENCE_SECONDS", 0)
    monkeypatch.setattr(_maintenance, "alarms", types.SimpleNamespace(set=lambda _, at: repetitions.append(at), clear=id))
    repetitions = []
    with servers.serve(lambda request: (200, b'{"service": "other"}') if owner != "nobody" else (404, b"")) as url:
        shop.steps._settings = shop.url if owner == "itself" else url, [KEY.encode()]
        for _ in range(2):
            shop.steps._maintenance._probe_url()
    assert (caplog.text.count("cannot reach this service"), "another service" in caplog.text) == (
        owner != "itself", owner == "another service")
    is_reached = shop.steps._maintenance.is_reached_by(shop.client.cluster_identity())
    assert (is_reached, len(repetitions)) == ((True, 0) if owner == "itself" else (False, 2))


@for_kinds(["fastapi-psycopg-postgresql"])
def test_the_pytest_plugin_stops_the_work_in_the_background(shop, monkeypatch):
    jobs, maintenance = [], _maintenance.Maintenance(shop.steps)
    monkeypatch.setattr(_maintenance, "alarms", types.SimpleNamespace(set=lambda job, _: jobs.append(job.__name__)))
    maintenance.start(None, is_serving=True)
    assert jobs == []
    maintenance.is_enabled = True
    maintenance.start(None, is_serving=True)
    maintenance.start(None)
    assert jobs == ["_probe_url", "_prune_tables"]
    monkeypatch.setattr(_maintenance.os, "getpid", lambda: -1)  # as in a worker of a server that has preloaded the service
    maintenance.start(None)
    assert jobs == ["_probe_url", "_prune_tables"] * 2


@pytest.mark.parametrize("options, expected", [({}, ["last"]), ({"independent": True}, ["undone", "last"])])
def test_a_guarded_cancel_discards_its_message_with_that_of_its_try(assent_node, resources, options, expected):
    def respond(request):
        if request.target == "/message":
            return bodies.append(request.body.decode().strip('"')) or (200, b"")
        if request.target == "/refuse":
            return 409, b""
        with orm.Session(engine) as session, UNSIGNED.enter(session, request) as call:
            if call.first and call.op == "try":
                outbox.send(session, f"{url}/message", "done", key=key)
            elif call.first:
                outbox.send(session, f"{url}/message", "undone", key=key, **options)
        return 200, b""

    engine, bodies, key = sqlalchemy.create_engine(resources[0].url, poolclass=sqlalchemy.NullPool), [], secrets.token_hex(8)
    with assent.Client(assent_node.url, timeout=90) as client, servers.serve(respond) as url:
        outbox = assent.Outbox(client, "postgresql")
        branches = [assent.Branch(url, url, url), assent.Branch(f"{url}/refuse", "", "")]
        assert client.tcc(branches, order="forward", wait=90).status == "ROLLED_BACK"
        with orm.Session(engine) as session, session.begin():
            outbox.send(session, f"{url}/message", "last", key=key)
        until(lambda: "last" in bodies, "the last message has arrived")
    assert list(dict.fromkeys(bodies)) == expected
