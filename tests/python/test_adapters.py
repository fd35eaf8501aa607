"""The ways in which Django, Flask and FastAPI declare a participant and produce its final response."""
import contextlib
import functools
import secrets

import django.http
import django.test
import django.urls
import fastapi
import flask
import flask.views
import httpx
import pydantic
import pytest
import sqlalchemy
import stacks
from processes import until
from sqlalchemy import orm
from test_frameworks import serve_asgi
from test_guard import UNSIGNED, make_request

import assent
import assent.django
import assent.fastapi
import assent.flask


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
                if way != "idle":
                    call.connection.execute("insert into account values (?, 0)", [secrets.token_hex(8)])
                if fails:
                    raise KeyError
        return {}

    def rewrite(response):
        response.status_code = 409 if way in ("rewritten", "idle") else 200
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
        for way, status, logged in [
                ("raised", 500, "has not committed"), ("swallowed", 500, "has not committed"),
                ("retried", 200, ""),
                ("rewritten", 409, ""), ("idle", 409, "then responded with an error")]:
            guard, request = assent.Guard(key=None), make_request("action", secrets.token_hex(8), "5")
            caplog.clear()
            assert client.post("/", headers=request.headers).status_code == status
            messages = [record.getMessage() for record in caplog.records if record.name == "assent"]
            assert [logged in message for message in messages] == [True] * bool(logged)
    with pytest.raises(assent.Error, match="CORRUPT"), guard.enter(sqlite.connect, request):
        pass


def test_202_does_not_complete_a_message_whose_work_has_rolled_back(sqlite):
    app = flask.Flask(__name__)

    @app.post("/")
    @assent.flask.participant
    def accept(request):
        with contextlib.suppress(KeyError), UNSIGNED.enter(sqlite.connect, request):
            raise KeyError
        return {}, 202

    for mode, status in ("SAGA", 202), ("MESSAGE", 500):
        headers = make_request("action", mode, "5").headers | {"Assent-Mode": mode}
        assert app.test_client().post("/", headers=headers).status_code == status


def test_a_successful_response_to_an_exception_before_the_block_becomes_an_error(caplog):
    app = flask.Flask(__name__)
    app.errorhandler(KeyError)(lambda error: {"ok": False})
    app.post("/<key>")(assent.flask.participant(lambda request, key: {"known": "done"}[key]))
    for key, report in ("known", ""), ("unknown", "logged"):
        with stacks.expect_report(report, "its work has not committed", caplog):
            assert app.test_client().post(f"/{key}", headers=make_request("action", "x", "5").headers).status_code == (
                500 if report else 200)


def test_fastapi_judges_models_and_watches_synchronous_dependencies(sqlite, tmp_path, caplog):
    class Result(pydantic.BaseModel):
        dtm_result: str

    def admit(request: assent.fastapi.Incoming):
        with orm.Session(engine) as session, assent.Guard(key=None).enter(session, request):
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
    assert sqlite.run("select distinct state from assent_branch") == [(4,)]  # of the refusal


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
    assert sorted(sqlite.run("select xid from assent_branch where state = 1")) == [("Method200",), ("Whole200",)]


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
    assert sqlite.run("select distinct state from assent_branch") == [(4,)]  # of the refusal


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


@pytest.mark.filterwarnings("ignore:StreamingHttpResponse must consume")
@pytest.mark.parametrize("framework", ["django", "django-async", "flask"])
@pytest.mark.parametrize("word, report", [("FAILURE", "logged"), ("SUCCESS", "")])
def test_a_streamed_refusal_after_the_commit_is_reported(sqlite, monkeypatch, caplog, framework, word, report):
    def serve(request):
        with guard.enter(sqlite.connect, request) as call:
            call.connection.execute("insert into account values ('a', 0)")
            return stream() if framework == "django-async" else (part for part in parts)

    async def stream():
        for part in parts:
            yield part

    guard, request = assent.Guard(key=None), make_request("action", "order", "5")
    parts = ['{"result":', f'"{word}"}}']
    if framework != "flask":
        view = assent.django.participant(lambda request: django.http.StreamingHttpResponse(serve(request)))
        monkeypatch.setattr(django.conf.settings, "ROOT_URLCONF", (django.urls.path("", view),), raising=False)
        client = django.test.Client()
    else:
        (app := flask.Flask(__name__)).post("/")(assent.flask.participant(serve))
        client = app.test_client()
    with stacks.expect_report(report, "then responded with an error", caplog):
        response = client.post("/", headers=request.headers)
        assert (response.data if framework == "flask" else b"".join(response)) == "".join(parts).encode()
    with pytest.raises(assent.Error, match="CORRUPT") if report else contextlib.nullcontext():
        with guard.enter(sqlite.connect, request):
            pass
