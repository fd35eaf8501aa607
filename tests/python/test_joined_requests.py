"""Redirects, repetitions after a 401, failing responses, and the sessions and connections of a joined request."""
import asyncio
import contextlib
import secrets
import threading
import types
from http import server as http_server

import django.core.handlers.exception
import django.db
import django.forms
import httpx
import pytest
import requests
import requests.auth
import servers
import sqlalchemy
import test_propagation
from django.db import IntegrityError, connections, transaction
from django.views.generic import edit
from processes import until
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession
from stacks import Account, DjangoAccount, enter, expect_report, resolve
from test_propagation import HEADER, KEY, create_http, expect_refusal, for_services
from test_scope import READ, UPDATE

import assent
import assent.requests
from assent._base.blocking import run
from assent._databases.tables import TABLES_HEADER
from assent._services import joined as _joined
from assent._steps.serving import DONE

caller, client, service = test_propagation.caller, test_propagation.client, test_propagation.service
CHALLENGE = {"WWW-Authenticate": 'Digest realm="bank", nonce="1", qop="auth"'}


@pytest.fixture(params=["httpx", "requests"])
def http(request, service):
    if request.param == "httpx":
        http = create_http(service.url, follow_redirects=True)
    else:
        http = assent.requests.intercept(requests.Session(), service.url, key=KEY)
        http.trust_env = False
    with http:
        yield http


def respond_in_turn(service, *responses):
    turns = iter(responses)
    service.then = lambda _: next(turns, None)


@for_services("fastapi-psycopg", "django-wsgi")
def test_a_page_to_which_a_request_is_redirected_does_not_stand_for_its_work(caller, service, http, caplog):
    url = f"{service.url}/credit?id={caller.account}&amount=25"
    respond_in_turn(service, service.respond(307, Location="/hook?next=%2Fcredit"))
    with pytest.raises(assent.Error, match="login page"), caller.debit():
        http.post(url)
    caller.check_rollback()


@for_services("fastapi-psycopg")
def test_an_unknown_path_that_reports_success(caller, service):
    with pytest.raises(assent.Error, match="has raised HTTPException"), caller.debit():
        caller.http.post("/enveloped")
    caller.check_rollback()


@pytest.mark.parametrize("library", ["httpx", "async", "requests"])
@pytest.mark.parametrize("has_written, attempts, is_refused", [(False, 2, False), (True, 1, False), (True, 2, True)])
def test_a_streamed_body_that_fails_after_the_vote(client, assent_node, caplog, library, has_written, attempts, is_refused):
    class Cut(http_server.BaseHTTPRequestHandler):
        def do_POST(self):
            self.send_response_only(200)
            self.send_header("Assent-Vote", f"{self.headers[HEADER][4:39]}=commit")
            self.send_header(TABLES_HEADER if has_written else "Other", "*")
            self.send_header("Content-Length", "9")
            self.end_headers()

    async def read_async():
        async with assent.AsyncClient(assent_node.url) as own, create_http(url, kind=httpx.AsyncClient) as http:
            async with own.transaction():
                for _ in range(attempts):
                    async with http.stream("POST", "/") as response:
                        with pytest.raises(httpx.TransportError):
                            await response.aread()

    with http_server.HTTPServer(("127.0.0.1", 0), Cut) as server, contextlib.ExitStack() as stack:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        stack.callback(server.shutdown)
        url = f"http://127.0.0.1:{server.server_port}"
        with expect_refusal(is_refused, "done its work", caplog):
            if library == "async":
                asyncio.run(read_async())
            elif library == "httpx":
                with client.transaction(), create_http(url) as http:
                    for _ in range(attempts):
                        with http.stream("POST", "/") as response:
                            pytest.raises(httpx.TransportError, response.read)
            else:
                with client.transaction(), assent.requests.intercept(requests.Session(), url, key=KEY) as http:
                    http.trust_env = False
                    for _ in range(attempts):
                        pytest.raises(requests.RequestException, http.post(url, stream=True).json)


@for_services("fastapi-psycopg", "fastapi-asyncpg", "django-wsgi")
def test_an_error_before_the_vote_releases_the_locks(caller, service, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(_joined.JoinedRequest, "finish", lambda *_: 1 / 0)
        caller.check_refusal("responded with 500")
    with caller.debit():
        caller.credit()
    assert caller.read_balances() == (75, 125)


@for_services("fastapi-psycopg")
@pytest.mark.parametrize("step", ["begin", "finish", "roll_back"])
def test_an_outer_timeout_ends_the_request(caller, service, monkeypatch, step):
    """It cancels the task just as the step is handed to a thread."""
    original, requests_seen = getattr(_joined.JoinedRequest, step), []

    def cancel(joined, *arguments):
        if not requests_seen:
            asyncio.current_task().cancel()
        requests_seen.append(joined)
        return original(joined, *arguments)

    monkeypatch.setattr(_joined.JoinedRequest, step, cancel)
    service.then = lambda _: 1 / 0 if step == "roll_back" else None
    caller.check_refusal("responded with 500")
    assert not requests_seen[0].scope.is_open
    service.then = lambda _: None
    with caller.debit():
        caller.credit()
    assert caller.read_balances() == (75, 125)


@for_services("django-wsgi")
def test_set_rollback_holds_after_a_caught_error(caller, service, no_atomic_requests):
    def insert(_):
        with contextlib.suppress(IntegrityError):
            DjangoAccount.objects.using("joined").create(id=caller.account, balance=0)
        transaction.set_rollback(True, "joined")

    service.then = insert
    with pytest.raises(assent.Error), caller.debit():
        assert caller.credit().status_code == 500
    assert caller.read_balances() == (100, 100)


@for_services("fastapi-asyncpg", "django-wsgi")
def test_a_redirected_or_challenged_request_runs_once(caller, service, http):
    """The first attempt has written, and is rolled back."""
    url = f"{service.url}/credit?id={caller.account}&amount=25"
    digest = (httpx.DigestAuth if isinstance(http, httpx.Client) else requests.auth.HTTPDigestAuth)("user", "password")
    for status, headers, options in [(307, {"Location": url}, {}), (308, {"Location": url}, {}),
                                     (401, CHALLENGE, {"auth": digest})]:
        respond_in_turn(service, service.respond(status, **headers))
        with caller.debit():
            assert http.post(url, json=[1], **options).status_code == 200
    assert (caller.read_balances(), service.calls) == ((25, 175), 6)
    respond_in_turn(service, service.respond(401))
    with pytest.raises(assent.Error, match="401, and was not repeated"), caller.debit():
        assert [http.post(url, json=[body]).status_code for body in (1, 2)] == [401, 200]
    until(lambda: not service.server.list_prepared(), "the service has rolled back")
    respond_in_turn(service, service.respond(401))
    with caller.debit():
        assert [http.post(url, json=[1]).status_code for _ in range(2)] == [401, 200]
    assert caller.read_balances() == (0, 200)


@for_services("fastapi-psycopg")
def test_the_refusal_of_a_clients_retry_names_it(caller, service):
    respond_in_turn(service, service.respond(503))
    session = requests.Session()
    session.trust_env = False
    retry = requests.adapters.Retry(1, status_forcelist=[503], allowed_methods=None)
    session.mount("http://", requests.adapters.HTTPAdapter(max_retries=retry))
    with assent.requests.intercept(session, service.url, key=KEY) as http:
        with pytest.raises(assent.Error, match="has probably retried"), caller.debit():
            http.post(f"{service.url}/credit?id={caller.account}&amount=25")


@for_services("fastapi-psycopg", "django-asgi")
def test_a_redirect_commits_only_after_work(caller, service, http, caplog):
    url, hook = f"{service.url}/credit?id={caller.account}&amount=25", f"{service.url}/hook"
    for target, status, location in (hook, 302, hook), (hook, 303, hook), (url, 301, hook), (url, 302, f"{hook}?next={url}"):
        respond_in_turn(service, service.respond(status, Location=location))
        with pytest.raises(assent.Error, match=f"{status}, and was not repeated"), caller.debit():
            assert http.post(target).status_code == 200  # as a GET
        caller.check_rollback()
    for status in 302, 303:
        respond_in_turn(service, service.respond(status, Location=hook))
        with expect_report("refused" * (status == 302), "responds with 302", caplog), caller.debit():
            assert http.post(url).status_code == (500 if status == 302 else 200)
    respond_in_turn(service, service.respond(301, Location=hook))
    with caller.debit():
        assert http.get(hook).status_code == 200
    respond_in_turn(service, service.respond(304))
    with caller.debit():
        assert http.get(hook).status_code == 304
    assert caller.read_balances() == (25, 125)


@for_services("fastapi-asyncpg")
def test_an_async_client_follows_the_frameworks_redirect_and_fetches_a_token(caller, service, assent_node):
    class Token(httpx.Auth):
        def auth_flow(self, request):
            yield request
            token = yield httpx.Request("POST", f"{service.url}/hook")
            assert HEADER not in token.request.headers
            yield request

    async def main():
        async with assent.AsyncClient(assent_node.url, namespace="shop") as client, \
                create_http(service.url, kind=httpx.AsyncClient, follow_redirects=True) as http, client.transaction(wait=90):
            assert (await caller.credit(http=http, path="/credit/", auth=Token())).status_code == 200

    respond_in_turn(service, service.respond(401))
    asyncio.run(main())
    assert (caller.read_balances(), service.calls) == ((100, 125), 3)


@pytest.mark.parametrize("trace", ["step", "vote"])
def test_a_request_that_has_left_work_is_not_repeated(client, trace):
    def respond(request):
        xid = request.headers[HEADER][4:39]
        if trace == "step":
            client.request("POST", "transaction/step", {"xid": tx.xid, "branch": xid})
        else:
            client.request("POST", "transaction/begin", {"mode": "XA", "xid": xid, "parent": tx.xid})
            client.request("POST", "transaction/commit", {"xid": xid, "prepared": True})
        return httpx.Response(307, headers={"Location": "/other"})

    with create_http("http://bank", transport=httpx.MockTransport(respond), follow_redirects=True) as http:
        with pytest.raises(assent.Error, match="307 after it had begun its work"), client.transaction() as tx:
            http.post("/")


@for_services("fastapi-psycopg", "fastapi-pymysql")
@pytest.mark.parametrize("order", ["wrr", "rwr", "rrw", "rrrw"])
def test_sessions_that_have_only_read_may_stay_open(caller, service, order):
    def work(_):
        for turn in order:
            kept.append(orm.Session(service.engine))
            account = kept[-1].get(Account, caller.account)
            if turn == "w":
                account.balance = 125
                kept[-1].commit()

    service.then, kept = work, []
    with caller.debit():
        caller.http.post("/hook")
    assert caller.read_balances() == (75, 125)


@for_services("fastapi-psycopg", "fastapi-asyncpg", "fastapi-pymysql")
def test_connections_of_core_are_part_of_the_request(caller, service, caplog):
    engine, is_async = service.engine, service.engine.dialect.is_async
    read, update = (sqlalchemy.text(sql.format(caller.account)) for sql in (READ, UPDATE))
    open_session = AsyncSession if is_async else orm.Session

    async def work():
        async with enter(engine.begin()) as connection:
            before = await resolve(connection.scalar(read))
            await resolve(connection.execute(update))
            with contextlib.suppress(KeyError):
                async with enter(connection.begin_nested()):
                    await resolve(connection.execute(update))
                    raise KeyError
        with contextlib.suppress(sqlalchemy.exc.DBAPIError):
            async with enter(engine.begin()) as connection:
                await resolve(connection.execute(update))
                await resolve(connection.exec_driver_sql("select missing"))
        async with enter(engine.connect()) as connection, enter(open_session(engine)) as session:
            for end in connection.rollback, connection.commit:
                assert (await resolve(connection.execute(read))).scalar() == before + 1
                await resolve(connection.execute(update))
                await resolve(end())
            assert await resolve(connection.scalar(read)) == before + 2
            (await resolve(session.get(Account, caller.account))).balance += 1
            await resolve(session.flush())
            assert await resolve(connection.scalar(read)) == before  # on a connection of its own
            await resolve(connection.rollback())
            await resolve(session.commit())
            if is_async:
                assert await asyncio.gather(connection.scalar(read), session.scalar(read)) == [before + 3] * 2
        async with enter(engine.begin()) as connection, enter(open_session(connection)) as session:
            (await resolve(session.get(Account, caller.account))).balance += 1
            await resolve(session.commit())
        with assent.outside():
            async with enter(engine.begin()) as connection:
                await resolve(connection.execute(sqlalchemy.insert(Account).values(id=secrets.token_hex(8), balance=0)))

    service.then = lambda _: work() if is_async else run(work())
    with expect_refusal(False, "", caplog), pytest.raises(KeyError), caller.debit():
        assert caller.http.post("/hook").status_code == 200
        raise KeyError
    caller.check_rollback()
    with caller.debit():
        caller.http.post("/hook")
    assert caller.read_balances() == (75, 104) and "was closed" not in caplog.text


def run_locally(service, *transactions):
    """The handler runs each list of statements in a transaction, and keeps their first rows in `service.found`."""
    async def work():
        for statements in transactions:
            if service.engine is None:
                with django.db.transaction.atomic("joined"), connections["joined"].cursor() as cursor:
                    for sql in statements:
                        cursor.execute(sql)
                        found.append(cursor.description and cursor.fetchone())
            else:
                async with enter((AsyncSession if service.engine.dialect.is_async else orm.Session)(service.engine)) as session:
                    for sql in statements:
                        result = await resolve(session.execute(sqlalchemy.text(sql)))
                        found.append(result.first() if result.returns_rows else None)
                    await resolve(session.commit())

    found = service.found = []
    service.then = lambda _: work() if service.engine and service.engine.dialect.is_async else run(work())


@pytest.fixture
def callback_url():
    """Accepts the compensations of steps."""
    with servers.serve(lambda request: (200, DONE)) as url:
        yield url


@pytest.fixture
def no_atomic_requests(service, monkeypatch):
    if service.engine is None:
        monkeypatch.setitem(connections.settings["joined"], "ATOMIC_REQUESTS", False)


@for_services("fastapi-psycopg", "fastapi-asyncpg")
def test_a_mounted_application_may_have_the_middleware_too(caller):
    with pytest.raises(KeyError), caller.debit():
        caller.http.post("/mounted/credit", params={"id": caller.account, "amount": 25}).raise_for_status()
        raise KeyError
    with caller.debit():
        caller.http.post("/mounted/credit", params={"id": caller.account, "amount": 25})
    assert caller.read_balances() == (75, 125)


@for_services("fastapi-psycopg")
def test_an_authentication_may_add_to_the_query(caller):
    def add_key(request):
        request.url = request.url.copy_add_param("key", "1")
        return request

    with caller.debit():
        caller.credit(auth=add_key)
    assert caller.read_balances() == (75, 125)


def test_a_block_is_entered_once(client):
    with (block := client.transaction()):
        pass
    with pytest.raises(ValueError, match="only once"), block:
        pass
    with pytest.raises(TypeError, match="not a decorator"):
        block(print)


@for_services("django-wsgi")
@pytest.mark.parametrize("kind", [edit.FormMixin, edit.BaseDeleteView])
def test_the_redirect_of_a_valid_form_is_a_success(caller, service, caplog, kind):
    view = kind()
    view.get_success_url, view.object = lambda: "/hook", types.SimpleNamespace(delete=int)
    service.then = lambda _: view.form_valid(None)
    with expect_report("", "responds with 302", caplog), caller.debit():
        assert caller.credit().status_code == 302
    assert caller.read_balances() == (75, 125)
