"""A call whose work and guard rows do not belong together is reported."""
import contextlib
import copy
import dataclasses
import enum
import itertools
import json
import os
import secrets
import socket
import sqlite3
import threading

import django.http
import django.test
import django.urls
import fastapi.testclient
import flask
import httpx
import nodes
import pydantic
import pytest
import requests
import servers
import sqlalchemy
import sqlalchemy.ext.horizontal_shard
import werkzeug.exceptions
from processes import until
from stacks import expect_report
from test_guard import UNSIGNED, get_status, make_request

import assent
import assent.django
import assent.fastapi
import assent.flask
import assent.httpx
import assent.requests
from assent._participants import guard as _guard
from assent._base.scope import HandlerScope


@pytest.fixture
def connection():
    with contextlib.closing(sqlite3.connect(":memory:", check_same_thread=False)) as opened:
        UNSIGNED.create_table(opened)
        yield opened


@pytest.mark.parametrize("status, report", [(200, "logged"), (409, "")])
def test_a_skipped_compensation_of_a_successful_action(assent_client, connection, caplog, status, report):
    def respond(request):
        return (int(request.target[1:]) if request.target != "/undo" else get_status(UNSIGNED, connection, request)), b""

    with servers.serve(respond) as url, expect_report(report, "although its action has succeeded", caplog):
        steps = [assent.Step(f"{url}/{status}", f"{url}/undo"), assent.Step(f"{url}/409")]
        assert assent_client.state(assent_client.saga(steps).xid, wait=60).status == "ROLLED_BACK"


@pytest.mark.parametrize("undo, fields, report", [
    (None, {}, "logged"), ("", {}, ""), ("", {"concurrent": True}, "logged"), (None, {"on_failure": "retry"}, "")])
def test_a_step_without_a_compensation(assent_client, caplog, undo, fields, report):
    with expect_report(report, "has no compensation", caplog):
        assent_client.saga([assent.Step("", undo), assent.Step("")], **fields)


@pytest.mark.parametrize("undo, payload, report", [("", 30, "logged"), ("http://127.0.0.1/undo", 30, ""), ("", None, "")])
def test_a_step_whose_urls_are_empty(caplog, undo, payload, report):
    with expect_report(report, "only empty URLs", caplog):
        assent.Step("", undo, payload)


@pytest.mark.parametrize("kind, report", [(pydantic.SecretStr, "logged"), (str, "")])
def test_a_payload_with_a_masked_secret(caplog, kind, report):
    with expect_report(report, "for a secret", caplog):
        assent.Step("http://127.0.0.1/", "", pydantic.create_model("Gift", code=(kind, ...))(code="*" * 10))


class Line(pydantic.BaseModel):
    cents: int


class ColdLine(Line):
    surcharge: int = pydantic.Field(5, serialization_alias="coldCents")
    order: object = pydantic.Field(None, exclude=True)


class FrozenLine(ColdLine):
    pass


@pytest.mark.parametrize("kind, report", [(Line, "logged"), (ColdLine, ""), (pydantic.SerializeAsAny[Line], "")], ids=str)
def test_a_payload_without_the_field_of_a_subclass(caplog, kind, report):
    order = pydantic.create_model("Order", lines=(dict[str, list[kind]], ...), coldCents=(int, 1))(
        lines={"a": [line := FrozenLine(cents=10)]})
    line.order = order
    with expect_report(report, "sent without FrozenLine.", caplog):
        assent.Step("http://127.0.0.1/", "", order)


def test_the_node_logs_a_page_that_counts_as_success(assent_client, tmp_path_factory):
    bodies = {"/text": b"ok <html>", "/json": b'{"page": "<html>"}', "/page": b"\n<!DOCTYPE html><title>Shop</title>"}
    with servers.serve(lambda request: (200, bodies[request.target])) as url:
        for path in bodies:
            state = assent_client.saga([assent.Step(url + path)], wait=60)
            assert state.status == "COMMITTED"
    (log,) = tmp_path_factory.getbasetemp().glob("assent0/log")
    until(lambda: state.xid in log.read_text(), "the node logs the page")
    assert [state.xid in line for line in log.read_text().splitlines() if "branch_response_is_page" in line] == [True]


HTML, XML = {"Content-Type": "Text/HTML; charset=utf-8"}, {"Content-Type": "application/xml"}


@pytest.mark.parametrize("page, success", [
    ((b"<html>Back soon</html>", {}), (b"ok <html>", HTML)),
    ((b"\xef\xbb\xbf" + b"\r\n" * 500 + b"<!DOCTYPE html>", XML), (b"<htmlReport/>", XML)),
    (("<h1>Back soon</h1>".encode("utf-16"), HTML), (b"<!-- generated --><body>ok</body>", XML)),
    ((b"<?xml?>" + b"x" * 2000000, {"Content-Type": "application/xhtml+xml"}), (b" ", HTML))], ids=itertools.count())
def test_a_node_that_refuses_pages_repeats_the_call(page, success):
    def respond(request):
        calls.append(request.target)
        return (409, b"") if request.target == "/refuse" else (200, *(success if request.target in working else page))

    def repair(xid, path, status):
        until(lambda: calls.count(path) > 1, "the call is repeated")
        found = client.request("GET", f"transaction/{xid}")
        assert found["status"] == status and "is an HTML page" in found["branches"][0]["lastError"]
        working.add(path)

    calls, working, options = [], set(), ["--branch-refuse-pages"]
    with nodes.Cluster(os.environ["ASSENT_BUILD_DIR"], options=options) as cluster, servers.serve(respond) as url:
        client = assent.Client(cluster.nodes[0].url)
        xid = client.saga([assent.Step(url + "/debit", url + "/refund"), assent.Step(url + "/refuse")]).xid
        repair(xid, "/debit", "RUNNING")
        repair(xid, "/refund", "ROLLING_BACK")
        assert client.state(xid, wait=60).status == "ROLLED_BACK"
        xid = client.tcc([assent.Branch(url + "/debit", url + "/confirm", url + "/refund")]).xid
        repair(xid, "/confirm", "COMMITTING")
        assert client.state(xid, wait=60).status == "COMMITTED"


@pytest.mark.parametrize("attempt, report", [("0", ""), ("1", "logged")])
def test_a_repeated_call_of_a_step_without_a_transaction(sqlite, assent_client, caplog, attempt, report):
    def credit(connection):
        connection.execute("update account set balance = balance + 1")

    sqlite.run("insert into account values ('a', 0)")
    app, steps = fastapi.FastAPI(), assent.Steps(sqlite.connect, url="http://127.0.0.1")
    step = steps.saga_step(compensate=credit, require_transaction=False)(credit)
    app.post("/credit")(lambda: step())
    app.add_middleware(assent.fastapi.JoinMiddleware, steps=steps, client=assent_client, key="k" * 32)
    with expect_report(report, "may be applied twice", caplog):
        headers = {"Assent-Op": "action", "Assent-Attempt": attempt}
        assert fastapi.testclient.TestClient(app).post("/credit", headers=headers).status_code == 200


@pytest.mark.parametrize("has_sent, report", [(False, "logged"), (True, "")])
def test_a_query_at_a_database_without_messages(connection, caplog, monkeypatch, has_sent, report):
    monkeypatch.setattr(_guard, "checked_senders", set())
    if has_sent:
        connection.execute("insert into assent_branch (xid, branch, state, token) values ('earlier', '00', 1, 0)")
        connection.commit()
    with expect_report(report, "no message has been sent through", caplog):
        assert get_status(UNSIGNED, connection, make_request("query", "order")) == 409


@pytest.mark.parametrize("op, status, report", [("compensate", 200, "logged"), ("compensate", 503, ""), ("action", 200, "")])
def test_a_success_before_the_guard(caplog, op, status, report):
    app = flask.Flask(__name__)
    app.post("/")(assent.flask.participant(lambda request: ("no such order", status)))
    with expect_report(report, "without having entered the guard", caplog):
        assert app.test_client().post("/", headers=make_request(op, "order").headers).status_code == status


@pytest.mark.parametrize("status, report", [(200, "logged"), (202, ""), (409, "")])
def test_the_first_call_of_a_handler_returns_before_its_block(connection, caplog, status, report):
    def debit(request):
        if not request.body:
            return {"error": "no amount"}, status
        with UNSIGNED.enter(connection, request):
            return ""

    (app := flask.Flask(__name__)).post("/")(assent.flask.participant(debit))
    with expect_report(report, "without having entered the guard", caplog):
        assert app.test_client().post("/", headers=make_request("action", "order").headers).status_code == status


@pytest.mark.parametrize("op, status, report", [("action", 404, "logged"), ("try", 422, "logged"), ("action", 409, ""),
                                                ("action", 429, ""), ("compensate", 404, "")])
def test_a_status_that_only_seems_to_refuse(caplog, op, status, report):
    app = flask.Flask(__name__)
    app.post("/")(assent.flask.participant(lambda request: ("", status)))
    with expect_report(report, "the coordinator repeats the call", caplog):
        assert app.test_client().post("/", headers={"Assent-Op": op, "Assent-Attempt": "0"}).status_code == status


@pytest.mark.parametrize("server, op, sql, is_explained", [
    ("sqlite", "action", "insert into assent_branch (xid) values (null)", True),
    ("sqlite", "compensate", "insert into assent_branch (xid) values (null)", False),
    ("sqlite", "try", "select * from missing", False),
    ("mariadb", "try", "create temporary table t (n int check (n > 0)) as select 0 as n", True),
    ("postgresql", "action", "create temporary table t (n int unique initially deferred); insert into t values (1), (1)", True)])
def test_a_violated_constraint_says_that_it_does_not_refuse(request, server, op, sql, is_explained):
    def insert(incoming):
        with UNSIGNED.enter(connect, incoming) as call:
            servers.execute(call.connection, sql)
        return ""

    app, connect = flask.Flask(__name__), request.getfixturevalue(server).connect
    UNSIGNED.create_table(connect)
    app.testing = True
    app.post("/")(assent.flask.participant(insert))
    with pytest.raises(Exception, match="(?i)constraint|no such table") as raised:
        app.test_client().post("/", headers={**make_request(op, secrets.token_hex(8)).headers, "Assent-Attempt": "0"})
    assert ("raise assent.Refused" in str(getattr(raised.value, "__notes__", ""))) == is_explained


@pytest.mark.parametrize("is_raised", [False, True])
@pytest.mark.parametrize("mode, op, report", [
    ("SAGA", "action", ""), ("MESSAGE", "action", "logged"), ("TCC", "confirm", "logged"), ("TCC", "cancel", "logged")])
def test_a_refusal_of_a_call_that_must_succeed(sqlite, caplog, mode, op, report, is_raised):
    def refuse(request):
        with UNSIGNED.enter(sqlite.connect, request) as call:
            if call.op != "try" and is_raised:
                raise assent.Refused("sold out")
            return "", 200 if call.op == "try" else 409

    app, xid = flask.Flask(__name__), secrets.token_hex(8)
    UNSIGNED.create_table(sqlite.connect)
    app.post("/")(assent.flask.participant(refuse))
    app.test_client().post("/", headers=make_request("try", xid + "+" * (op == "action")).headers)
    with expect_report(report, "which must succeed", caplog):
        headers = {**make_request(op, xid).headers, "Assent-Mode": mode}
        assert app.test_client().post("/", headers=headers).status_code == 409


@pytest.mark.parametrize("op, has_guard, report", [
    ("compensate", True, "logged"), ("compensate", False, ""), ("action", True, "")])
def test_a_compensation_that_writes_without_the_guard(sqlite, caplog, monkeypatch, op, has_guard, report):
    def undo():
        with sqlalchemy.create_engine(sqlite.url, poolclass=sqlalchemy.NullPool).begin() as connection:
            connection.exec_driver_sql(f"insert into account values ('{secrets.token_hex(8)}', 0)")
        return ""

    monkeypatch.setattr(HandlerScope, "has_guarded_call", False)
    app = flask.Flask(__name__)
    UNSIGNED.create_table(sqlite.connect)
    app.post("/undo")(undo)
    app.post("/")(assent.flask.participant(lambda request: ("", get_status(UNSIGNED, sqlite.connect, request))))
    if has_guard:
        app.test_client().post("/", headers=make_request("action", secrets.token_hex(8)).headers)
    with expect_report(report, "undoes work that was never done", caplog):
        assert app.test_client().post("/undo", headers=make_request(op, "order").headers).status_code == 200


@pytest.mark.parametrize("second, report", [("/debit", "logged"), ("/refund", "")])
def test_one_unguarded_handler_for_an_action_and_its_compensation(sqlite, caplog, monkeypatch, second, report):
    def write(name):
        with sqlalchemy.create_engine(sqlite.url, poolclass=sqlalchemy.NullPool).begin() as connection:
            connection.exec_driver_sql(f"insert into account values ('{secrets.token_hex(8)}', 0)")
        return ""

    monkeypatch.setattr(HandlerScope, "has_guarded_call", False)
    (app := flask.Flask(__name__)).post("/<name>")(write)
    with expect_report(report, "instead of undoing it", caplog):
        for op, path in ("action", "/debit"), ("compensate", second):
            assert app.test_client().post(path, headers={"Assent-Op": op, "Assent-Attempt": "0"}).status_code == 200


@pytest.mark.parametrize("first, second, target, read, report", [
    ("action", "compensate", "/", "xid", "logged"), ("try", "cancel", "/", "xid", "logged"), ("try", "confirm", "/", "xid", ""),
    ("action", "compensate", "/", "op", ""), ("action", "compensate", "/undo", "xid", "")])
def test_a_compensation_that_cannot_tell_itself_from_its_action(connection, caplog, first, second, target, read, report):
    xid = secrets.token_hex(8)
    with expect_report(report, "has not read `call.op`", caplog):
        for op, path in (first, "/"), (second, target), (second, target):
            with UNSIGNED.enter(connection, dataclasses.replace(make_request(op, xid), target=path)) as call:
                assert getattr(call, read) in (xid, op)


@pytest.mark.parametrize("way, report", [("message", "logged"), ("transaction", "logged"), ("xid", "")])
def test_a_repetition_that_begins_work_after_its_block(assent_client, connection, caplog, way, report):
    def debit(request):
        status = get_status(UNSIGNED, connection, request)
        if way == "transaction":
            with assent_client.transaction():
                pass
        else:
            assent_client.message([assent.Step("")], xid="credit" if way == "xid" else None)
        return "", status

    (app := flask.Flask(__name__)).post("/")(assent.flask.participant(debit))
    for expected in "", report:
        with expect_report(expected, "may be done twice", caplog):
            assert app.test_client().post("/", headers=make_request("action", "order").headers).status_code == 200


def test_a_cache_within_the_handler(connection, caplog):
    def debit(request):
        if request.body not in cache:
            cache[request.body] = "", get_status(UNSIGNED, connection, request)
        return cache[request.body]

    app, cache = flask.Flask(__name__), {}
    app.post("/")(assent.flask.participant(debit))
    for xid, report in ("first", ""), ("second", "logged"):
        with expect_report(report, "without having entered the guard", caplog):
            assert app.test_client().post("/", headers=make_request("action", xid).headers).status_code == 200


@pytest.mark.parametrize("framework", ["flask", "fastapi", "django"])
def test_a_success_of_a_middleware(connection, caplog, framework):
    def handle(request: assent.fastapi.Incoming):
        with UNSIGNED.enter(connection, request):
            connection.execute("create table if not exists credit (amount int)")
        return django.http.HttpResponse() if framework == "django" else ""

    path, statuses = f"/{secrets.token_hex(8)}", [200, None, 503, 202, 200]
    with contextlib.ExitStack() as stack:
        if framework == "flask":
            (app := flask.Flask(__name__)).post(path)(assent.flask.participant(handle))
            app.before_request(lambda: statuses[0] and ("", statuses[0]))
            client = app.test_client()
        elif framework == "fastapi":
            async def respond(request, call_next):
                return fastapi.Response(status_code=statuses[0]) if statuses[0] else await call_next(request)

            (app := fastapi.FastAPI()).post(path)(handle)
            app.middleware("http")(respond)
            client = fastapi.testclient.TestClient(app)
        else:
            urls = type("Urls", (), {"urlpatterns": [django.urls.path(path[1:], assent.django.participant(handle))]})
            stack.enter_context(django.test.override_settings(ROOT_URLCONF=urls, ALLOWED_HOSTS=["*"], MIDDLEWARE=[]))
            (client := django.test.Client()).handler.load_middleware()
            inner = client.handler._middleware_chain
            client.handler._middleware_chain = lambda request: (
                django.http.HttpResponse(status=statuses[0]) if statuses[0] else inner(request))
        while statuses:  # the first call precedes any evidence that the path is guarded
            with expect_report("logged" if len(statuses) == 1 else "", "a middleware reports success", caplog):
                response = client.post(path, headers=dict(make_request("action", secrets.token_hex(8)).headers))
            assert response.status_code == (statuses.pop(0) or 200)


def test_an_exception_that_a_view_of_flask_returns_rolls_back(sqlite):
    def debit(request):
        with sqlalchemy.orm.Session(engine) as session, UNSIGNED.enter(session, request):
            session.execute(sqlalchemy.text("insert into account values ('declined', 0)"))
            return werkzeug.exceptions.Conflict("daily limit")

    app, engine = flask.Flask(__name__), sqlalchemy.create_engine("sqlite://", creator=sqlite.connect)
    app.post("/")(assent.flask.participant(debit))
    assert app.test_client().post("/", headers=make_request("action", "declined").headers).status_code == 409
    assert not sqlite.run("select 1 from account where id = 'declined'")


@pytest.mark.parametrize("attempt, report", [("0", ""), ("1", "logged")])
def test_a_repeated_call_that_writes_without_a_guard(caplog, attempt, report):
    app, engine = flask.Flask(__name__), sqlalchemy.create_engine("sqlite://")

    @app.post("/")
    def credit():
        with engine.begin() as opened:
            opened.exec_driver_sql("create table credit (amount int)")
            opened.exec_driver_sql("insert into credit values (10)")
        return ""

    with expect_report(report, "may be applied twice", caplog):
        app.test_client().post("/", headers={"Assent-Op": "action", "Assent-Attempt": attempt}).close()


@pytest.mark.parametrize("op, report", [("try", "logged"), ("action", "")])
def test_a_guarded_cancel_of_an_unguarded_try(connection, caplog, monkeypatch, op, report):
    monkeypatch.setattr(_guard.HandlerScope, "has_unguarded_try", False)
    app, engine = flask.Flask(__name__), sqlalchemy.create_engine("sqlite://")

    @app.post("/")
    def hold():
        with engine.begin() as opened:
            opened.exec_driver_sql("create table hold (amount int)")
            opened.exec_driver_sql("insert into hold values (10)")
        return ""

    with expect_report(report, "enter the guard in the try too", caplog):
        app.test_client().post("/", headers={"Assent-Op": op}).close()
        assert get_status(UNSIGNED, connection, make_request("cancel", "order")) == 200


@pytest.mark.parametrize("op, report", [("cancel", "logged"), ("confirm", "")])
def test_an_undo_without_a_statement(connection, caplog, op, report):
    assert get_status(UNSIGNED, connection, make_request("try", "order")) == 200
    with expect_report(report, "the rollback counts as done", caplog):
        assert get_status(UNSIGNED, connection, make_request(op, "order")) == 200


@pytest.mark.parametrize("status, report", [(503, "logged"), (200, "")])
def test_a_consumer_that_returns_an_error_from_its_block(connection, caplog, status, report):
    app = flask.Flask(__name__)

    @app.post("/")
    def receive():
        with UNSIGNED.consume(connection, {"id": "order"}, consumer="credits"):
            return flask.Response(status=status)

    with expect_report(report, "a redelivery is skipped", caplog):
        assert app.test_client().post("/").status_code == status


@pytest.mark.parametrize("result, is_call, report", [
    (fastapi.HTTPException(409), True, "logged"), (({"error": "no funds"}, 409), True, "logged"),
    (fastapi.HTTPException(409), False, ""), (fastapi.HTTPException(200), True, ""), ((409, 409), True, "")])
def test_an_error_that_fastapi_sends_as_a_success(caplog, result, is_call, report):
    app = fastapi.FastAPI()
    app.post("/")(lambda: result)
    with expect_report(report, "as the body of a successful response", caplog):
        assert fastapi.testclient.TestClient(app).post("/", headers={"Assent-Op": "action"} if is_call else {}).status_code == 200


def test_an_id_that_stands_for_a_missing_one(connection, caplog):
    with expect_report("logged", "has the id 'None'", caplog), UNSIGNED.consume(connection, {"id": "None"}, consumer="credits"):
        pass


def test_an_id_that_is_the_text_of_bytes(connection, caplog):
    with expect_report("logged", "the str() of bytes", caplog), UNSIGNED.consume(connection, {"id": "b'1'"}, consumer="fees"):
        pass


def test_a_block_in_a_stream(connection, caplog):
    def stream(request):
        yield "working"
        with UNSIGNED.enter(connection, request):
            pass

    app = flask.Flask(__name__)
    app.post("/")(assent.flask.participant(lambda request: flask.Response(stream(request))))
    with expect_report("logged", "after its handler has returned", caplog):
        assert app.test_client().post("/", headers=make_request("action", "order").headers).text == "working"


def test_a_block_that_is_never_entered(connection, caplog):
    for guard in UNSIGNED, assent.AsyncGuard(key=None):
        with expect_report("logged", "never entered", caplog):
            assert guard.consume(connection, {"id": "order"}, consumer="credits") is not None


def test_a_consumer_whose_name_changes(connection, caplog):
    first = secrets.token_hex(8)
    for header, name, report in (first, "shard-1", ""), (first, "shard-2", ""), (first.encode(), "shard-3", "logged"):
        with expect_report(report, "under another name", caplog), UNSIGNED.consume(connection, {"id": header}, consumer=name):
            pass


@pytest.mark.parametrize("name, host, report", [
    ("fuel-4711", "fuel", "logged"), ("fuel-47110", "fuel", ""), ("fuel@web-1", "web-1.example.com", "logged"),
    ("fuel-3fa85f64", "fuel", "logged"), ("12345678-1234-4234-8234-123456789012", "fuel", "logged"), ("v20260101", "fuel", ""),
    ("fuel-pool_1", "fuel", "logged"), ("fuel/2.14.0", "fuel", "logged"), ("fuel.v2", "fuel", "")])
def test_a_consumer_that_is_named_after_its_process(connection, caplog, monkeypatch, name, host, report):
    monkeypatch.setattr(threading.current_thread(), "name", "pool_1")
    monkeypatch.setattr(os, "getpid", lambda: 4711)
    monkeypatch.setattr(socket, "gethostname", lambda: host)
    with expect_report(report, "id or host of its process", caplog), UNSIGNED.consume(connection, {"id": "a"}, consumer=name):
        pass


@pytest.mark.parametrize("limit, report", [(1, "logged"), (3, "")])
def test_a_generator_that_is_closed_within_its_block(connection, caplog, limit, report):
    def receive():
        for message in "ab":
            with UNSIGNED.consume(connection, {"id": message}, consumer="refunds"):
                yield message

    with expect_report(report, "a generator is closed", caplog):
        list(itertools.islice(receive(), limit))


def test_a_refilled_payload_keeps_its_values_in_each_step(assent_client):
    bodies, payload = [], {"cents": -30}
    with servers.serve(lambda request: bodies.append(request.body) or (200, b"")) as url:
        steps = [assent.Step(url, "", payload)]
        payload["cents"] = 20
        steps.append(assent.Step(url, "", payload))
        payload["cents"] = 30
        assert assent_client.saga(steps, wait=60).status == "COMMITTED"
        assert assent_client.saga(steps[::-1], wait=60).status == "COMMITTED"
        assert assent_client.message(steps[:1], wait=60).status == "COMMITTED"
    assert bodies == [b'{"cents":%d}' % cents for cents in (-30, 30, 30, -30, -30)]


@pytest.mark.parametrize("use, report", [
    (id, "logged"), (dict, ""), (httpx.Headers, ""), (json.dumps, ""), (lambda found: found | {}, ""),
    (lambda found: {} | found, ""), (lambda found: {**found}, ""), (lambda found: found["Assent-Xid"], "")])
def test_a_try_without_its_headers(assent_client, caplog, use, report):
    with expect_report(report, "were not used", caplog), assent_client.transaction("TCC") as tx:
        use(tx.register("", ""))


def test_a_block_that_hides_the_guard_table(postgresql):
    with sqlalchemy.create_engine(postgresql.url, poolclass=sqlalchemy.NullPool).connect() as connection:
        UNSIGNED.create_table(connection)
        with pytest.raises(assent.Error, match="hides the table of guard rows"):
            with UNSIGNED.enter(connection, make_request("action", secrets.token_hex(8))):
                connection.exec_driver_sql("set local search_path to pg_catalog")


def test_a_confirm_without_a_try(connection, caplog):
    with expect_report("logged", "no try has committed", caplog), pytest.raises(assent.Refused, match="NO_TRY"):
        with UNSIGNED.enter(connection, make_request("confirm", "order")):
            pass


@pytest.mark.parametrize("status, fails, error, text", [
    (200, True, assent.OutcomeUnknown, "is sent although"), (409, False, assent.OutcomeUnknown, "is not sent although"),
    (409, True, KeyError, None)])
def test_a_query_that_contradicts_the_local_transaction(assent_client, connection, status, fails, error, text):
    with servers.serve(lambda request: (status, b"")) as url, pytest.raises(error, match=text):
        with assent_client.message_on_commit(connection, [assent.Step(url)], query_url=url, timeout_ms=1) as xid:
            assert assent_client.state(xid, wait=90).status == ("COMMITTED" if status == 200 else "ROLLED_BACK")
            if fails:
                raise KeyError


@pytest.mark.parametrize("error, report", [
    (fastapi.HTTPException(303), "logged"), (werkzeug.exceptions.HTTPException(response=flask.redirect("/")), "logged"),
    (fastapi.HTTPException(404), "")])
def test_a_redirect_that_rolls_back(assent_client, resources, postgresql, caplog, error, report):
    engine = sqlalchemy.create_engine(postgresql.url, poolclass=sqlalchemy.NullPool)
    with expect_report(report, "raise it after the block", caplog), pytest.raises(type(error)):
        with engine.connect() as connection, assent_client.transaction() as tx:
            tx.join(postgresql.name, connection)
            connection.exec_driver_sql(f"insert into account values ('{secrets.token_hex(8)}', 1)")
            raise error


def test_a_copy_of_an_intercepted_session(caplog):
    session = assent.requests.intercept(requests.Session(), ["http://bank.test"], key="k" * 32)
    for clone in copy.copy, copy.deepcopy:
        with expect_report("logged", "is not intercepted", caplog):
            assert clone(session).headers == session.headers


@pytest.mark.parametrize("host, report", [("localhost", "logged"), ("rates.test", "")])
def test_a_get_to_another_name_of_a_listed_service(assent_client, caplog, host, report):
    transport = httpx.MockTransport(lambda request: httpx.Response(200))
    http = assent.httpx.intercept(httpx.Client(transport=transport), ["http://127.0.0.1:8000"], key="k" * 32)
    with expect_report(report, "not listed", caplog), assent_client.transaction():
        http.get(f"http://{host}:8000/credit")


@pytest.mark.parametrize("name, report", [("__main__", "logged"), ("__mp_main__.credit", "logged"), ("main", "")])
def test_a_consumer_that_is_named_after_its_script(connection, caplog, name, report):
    _call_sites.check_name.cache_clear()
    with expect_report(report, "use a constant name", caplog), UNSIGNED.consume(connection, {"id": "1"}, consumer=name):
        pass


@pytest.mark.parametrize("base, report", [(enum.Enum, "logged"), (enum.StrEnum, "")])
def test_a_consumer_whose_name_is_an_enum(connection, caplog, base, report):
    name = base("Names", {"REFUND": "refund"}, type=str if report else None).REFUND
    with expect_report(report, "is stored as 'Names.REFUND'", caplog), UNSIGNED.consume(connection, {"id": "1"}, consumer=name):
        pass


def test_a_loop_over_names_may_be_resumed_by_a_redelivery(connection, caplog):
    message_id = secrets.token_hex(8)
    with expect_report("", "another name", caplog):
        for names in ["credit"], ["credit", "levy"]:
            headers = {"id": message_id.encode().decode()}
            for name in names:
                with UNSIGNED.consume(connection, headers, consumer=name):
                    pass


def test_a_sharded_session_is_refused():
    session = sqlalchemy.ext.horizontal_shard.ShardedSession(int, int, int)
    with pytest.raises(TypeError, match="several databases"), UNSIGNED.enter(session, make_request("action", "order")):
        pass


@pytest.mark.parametrize("other, expected", [(assent.Refused("full"), assent.Refused), (KeyError(), ExceptionGroup)])
def test_the_refusals_of_a_task_group_are_a_refusal(connection, other, expected):
    with pytest.raises(expected), UNSIGNED.enter(connection, make_request("action", "order")):
        raise ExceptionGroup("tasks", [assent.Refused("no funds"), other])
