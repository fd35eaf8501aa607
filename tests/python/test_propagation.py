"""A transaction that follows a request from httpx to FastAPI and Django.  tests/java/chain/ adds Spring and kills."""
import asyncio
import concurrent.futures
import contextlib
import contextvars
import functools
import secrets
import threading
import wsgiref.simple_server

import django.conf
import django.core.asgi
import django.core.wsgi
import django.http
import django.urls
import django.utils.deprecation
import fastapi
import httpx
import pytest
import requests
import servers
import sqlalchemy
import stacks
from django.db import connections, transaction
from django.db.models import F
from processes import until
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession
from stacks import Account, DjangoAccount, resolve
from test_frameworks import serve_asgi, serve_wsgi
from test_guard import UNSIGNED, make_request
from test_scope import READ, ROUTINES, UPDATE

import assent
import assent.fastapi
import assent.httpx
import assent.requests
from assent._base import blocking as _blocking
from assent._base.scope import warn_once
from assent._databases import local as _local
from assent._services import propagation as _propagation
from assent._transactions import lock_waits as _lock_waits

KEY = "k" * 32
HEADER = "Assent-Transaction"
REQUIRED = ["/required/**"]
KINDS = ["fastapi-psycopg", "fastapi-asyncpg", "fastapi-pymysql", "django-wsgi", "django-asgi"]


def for_services(*kinds):
    return pytest.mark.parametrize("service", kinds, indirect=True)


@contextlib.contextmanager
def expect_refusal(is_refused, message, caplog):
    """Otherwise assent must log nothing."""
    warn_once.cache_clear()
    caplog.clear()
    with pytest.raises(assent.Error, match=message) if is_refused else contextlib.nullcontext():
        yield
    assert is_refused or [record.getMessage() for record in caplog.records if record.name == "assent"] == []


class Envelope(django.utils.deprecation.MiddlewareMixin):
    def process_exception(self, request, error):
        return django.http.HttpResponse() if isinstance(error, FileExistsError) else None


class Outer(django.utils.deprecation.MiddlewareMixin):
    def process_request(self, request):
        django.conf.settings.SERVICE.before()


class Service:
    """POST /credit adds to an account and then calls `then`, which a test may replace."""

    def __init__(self, kind, client, server, other):
        self.kind, self.client, self.server, self.other, self.engine, self.calls = kind, client, server, other, None, 0
        self.then, self.before = lambda handle: None, int

    def run_hook(self, handle):
        self.calls += 1
        return self.then(handle)

    async def surround(self, app, *arguments):
        self.before()
        await app(*arguments)

    @contextlib.contextmanager
    def serve_fastapi(self, driver):
        self.engine = stacks.Connection(driver, self.server).create_engine()
        self.engine = (stacks.create_async_engine if stacks.is_async(driver) else sqlalchemy.create_engine)(
            self.engine.url, poolclass=sqlalchemy.NullPool, connect_args={"ssl_disabled": True} if driver == "pymysql" else {})
        app = fastapi.FastAPI()
        client = assent.AsyncClient(self.nodes, namespace="shop") if stacks.is_async(driver) else self.client
        app.add_middleware(assent.fastapi.JoinMiddleware, engines={self.server.name: self.engine}, client=client,
                           key=["o" * 32, KEY], required=REQUIRED)

        def open_session():
            with orm.Session(self.engine) as session, session.begin():  # commits after the handler's response
                yield session

        def credit(id: str, amount: int, session=fastapi.Depends(open_session)):
            session.get(Account, id).balance += amount
            return self.run_hook(session)

        async def credit_async(id: str, amount: int):
            async with AsyncSession(self.engine) as session:
                (await session.get(Account, id)).balance += amount
                await session.commit()
                return await resolve(self.run_hook(session))

        async def credit_in_loop(id: str, amount: int):
            with orm.Session(self.engine) as session:
                session.get(Account, id).balance += amount
                session.commit()

        for path in "/credit", "/required/credit":
            app.post(path)(credit_async if stacks.is_async(driver) else credit)

        @app.post("/add")
        def add_without_reading(id: str, session=fastapi.Depends(open_session)):
            session.execute(sqlalchemy.update(Account).filter_by(id=id).values(balance=Account.balance + 1))

        app.exception_handler(FileExistsError)(lambda *_: fastapi.Response())
        app.exception_handler(418)(lambda *_: fastapi.Response())
        app.exception_handler(404)(lambda request, _: fastapi.Response(status_code=200 if "envel" in request.url.path else 404))
        app.post("/in-loop")(credit_in_loop)

        async def call_async():
            return await resolve(self.run_hook(None))

        app.api_route("/hook", methods=["GET", "POST"])(call_async if stacks.is_async(driver) else lambda: self.run_hook(None))
        (mounted := fastapi.FastAPI()).post("/credit")(credit_async if stacks.is_async(driver) else credit)
        mounted.add_middleware(assent.fastapi.JoinMiddleware, engines={self.server.name: self.engine}, client=client, key=KEY)
        app.mount("/mounted", mounted)
        app.add_middleware(lambda inner: functools.partial(self.surround, inner))
        with serve_asgi(app) as url:
            yield url

    @contextlib.contextmanager
    def serve_django(self, interface):
        def credit(request):
            account = DjangoAccount.objects.using("joined").filter(id=request.GET["id"])
            with transaction.atomic("joined"):
                account.update(balance=F("balance") + int(request.GET["amount"]))
            return self.run_hook("joined") or django.http.HttpResponse()

        with pytest.MonkeyPatch.context() as patch:
            for alias, server in ("joined", self.server), ("other", self.other):
                backend = "postgresql" if server.name == "postgresql" else "mysql"
                settings = {"ENGINE": f"django.db.backends.{backend}", "HOST": "127.0.0.1", "PORT": server.port,
                            "USER": server.user, "NAME": server.database, "ATOMIC_REQUESTS": alias == "joined"}
                patch.setitem(connections.settings, alias, connections.configure_settings({"default": settings})["default"])
            routes = (django.urls.re_path("^(?:required/)?credit$", credit),
                      django.urls.path("hook", lambda _: self.run_hook("joined") or django.http.HttpResponse()))
            for name, value in {"ROOT_URLCONF": routes, "ASSENT_CLIENT": self.client,
                                "MIDDLEWARE": [f"{__name__}.Outer", "assent.django.JoinMiddleware", f"{__name__}.Envelope"],
                                "SERVICE": self,
                                "ASSENT_PROPAGATION_KEY": KEY,
                                "ASSENT_REQUIRED": REQUIRED,
                                "ASSENT_DATABASES": {self.server.name: "joined"}}.items():
                patch.setattr(django.conf.settings, name, value, raising=False)
            with (serve_asgi(django.core.asgi.get_asgi_application(), root_path="/bank") if interface == "asgi" else
                  serve_wsgi(wsgiref.simple_server.make_server, django.core.wsgi.get_wsgi_application(), "")) as url:
                yield url

    def respond(self, status, **headers):
        if self.engine:
            return fastapi.Response(status_code=status, headers=headers)
        return django.http.HttpResponse(status=status, headers=headers)


@pytest.fixture(scope="module")
def client(assent_node):
    with assent.Client(assent_node.url, namespace="shop", timeout=90) as client:
        yield client


@pytest.fixture
def service(request, assent_node, client, resources):
    framework, variant = request.param.split("-")
    service = Service(request.param, client, *(resources[::-1] if variant in ("pymysql", "aiomysql", "wsgi") else resources))
    service.nodes = assent_node.url
    with getattr(service, f"serve_{framework}")(variant) as service.url:
        yield service


def create_http(url, key=KEY, kind=httpx.Client, **options):
    return assent.httpx.intercept(kind(base_url=url, trust_env=False, verify=False, timeout=90, **options), key=key)


class Caller:
    """Debits an account in the database that the service does not use."""

    def __init__(self, client, service):
        self.client, self.service, self.account = client, service, secrets.token_hex(8)
        for server in service.other, service.server:
            server.run("insert into account values (%s, 100)", [self.account])
        self.connection, self.http, self.sent = service.other.connect(), create_http(service.url), []
        self.http.event_hooks["request"] = [self.sent.append]

    @contextlib.contextmanager
    def debit(self, **fields):
        with self.client.transaction(wait=90, **fields) as self.tx:
            self.tx.join(self.service.other.name, self.connection)
            servers.execute(self.connection, f"update account set balance = balance - 25 where id = '{self.account}'")
            yield self.tx

    def credit(self, amount=25, http=None, path="/credit", **options):
        return (http or self.http).post(path, params={"id": self.account, "amount": amount, "note": "é +/%"}, **options)

    def repeat(self, request=None):
        with httpx.Client(trust_env=False, verify=False, timeout=90) as plain:
            return plain.send(request or self.sent[-1])

    def read_balances(self):
        return self.service.other.balance(self.account), self.service.server.balance(self.account)

    def check_rollback(self, credited=100, outcome=""):
        state = self.client.state(self.tx.xid, wait=90)
        assert (state.status, state.outcome) == ("ROLLED_BACK", outcome)
        until(lambda: not self.service.server.list_prepared(), "the service has no prepared branch")
        assert self.read_balances() == (100, credited)

    def check_refusal(self, message):
        """The application ignores the response."""
        with pytest.raises(assent.Error, match=message), self.debit():
            self.credit()
        self.check_rollback()


@pytest.fixture
def caller(client, service):
    caller = Caller(client, service)
    with caller.http, contextlib.closing(caller.connection):
        yield caller


@for_services(*KINDS)
def test_the_work_commits_and_rolls_back_with_the_caller(caller, caplog):
    with pytest.raises(KeyError), caller.debit():
        assert caller.credit().status_code == 200
        raise KeyError
    caller.check_rollback()
    assert caller.repeat().status_code == 409
    with caller.debit(xid=f"订单 {caller.account}") as tx:
        caller.credit()
        assert caller.read_balances() == (100, 100)
        assert "exists and is PREPARING" in caller.repeat().text
    assert (tx.state.status, tx.state.outcome, caller.read_balances()) == ("COMMITTED", "", (75, 125))
    assert (caller.repeat().status_code, caller.service.calls) == (409, 2)
    assert caller.credit(1).status_code == 200 and HEADER not in caller.sent[-1].headers
    until(lambda: caller.read_balances() == (75, 126), "a request outside a transaction has committed by itself")
    assert not [record for record in caplog.records if record.name.startswith("sqlalchemy")]


@for_services("fastapi-psycopg", "fastapi-asyncpg", "django-wsgi")
def test_a_failure_that_the_caller_ignores_rolls_both_back(caller, service):
    for status in 404, 401, 307:
        service.then = lambda _: service.respond(status)
        caller.check_refusal(f"/credit has responded with {status}")
    service.then = lambda _: 1 / 0
    caller.check_refusal("responded with 500")
    with pytest.raises(assent.Error, match="responded with 500"), caller.debit():
        assert caller.credit(-500).status_code == 500  # violates a constraint
    caller.check_rollback()


@for_services("fastapi-asyncpg", "django-asgi")
def test_an_exception_that_becomes_a_successful_response(caller, service, caplog):
    def fail(_):
        raise error

    service.then = fail
    for error in [FileExistsError(), fastapi.HTTPException(418)][:2 if service.engine else 1]:
        caller.check_refusal(f"has raised {type(error).__name__}, which became a successful response")


@for_services("fastapi-psycopg", "django-asgi")
def test_only_a_signed_header_joins(caller, service, client):
    with client.transaction() as tx:
        invitation = _propagation.Invitation(f"xa-{secrets.token_hex(16)}", tx.xid, "", 60000)
        target = f"/credit?id={caller.account}&amount=1"
        signed = _propagation.format_invitation(invitation, KEY.encode(), "POST", target)
        for header, sent_to, status in [
                (tx.xid, target, 400), ("", target, 400), (signed.rpartition(",")[0], target, 400),
                (_propagation.format_invitation(invitation, b"x" * 32, "POST", target), target, 403),
                (signed.replace("60000", "60001"), target, 403), (signed, target + "0", 403)]:
            request = httpx.Request("POST", service.url + sent_to, headers={HEADER: header})
            assert caller.repeat(request).status_code == status
        assert client.request("GET", f"transaction/status/{tx.xid}")["nestedCount"] == 0
    late = caller.repeat(httpx.Request("POST", service.url + target, headers={HEADER: signed}))
    assert (late.status_code, service.calls) == (409, 0) and "TXN_DECIDED" in late.text and "its timeout" in late.text
    with create_http(service.url, "x" * 32) as caller.http:
        caller.check_refusal("403: .* check the key")


@for_services("fastapi-psycopg")
def test_a_caller_in_another_namespace_cannot_join_a_namesake(caller, client, assent_client):
    with client.transaction(xid=caller.account), assent.outside():
        for xid in None, caller.account:
            with pytest.raises(assent.Error, match="same cluster and namespace"), assent_client.transaction(xid=xid):
                caller.credit()
    assert caller.service.calls == 0


@for_services("fastapi-asyncpg", "django-wsgi")
def test_a_caller_of_another_cluster_is_refused_before_the_begin(caller, service, client):
    def send_identity(request):
        assert request.headers.pop("Assent-Cluster") == client.cluster_identity()
        request.headers.update(replacement)

    caller.http.event_hooks["request"], replacement = [send_identity], {"Assent-Cluster": "0123456789abcdef"}
    caller.check_refusal("409: .*FOREIGN: the caller uses the cluster 0123456789abcdef")
    assert (service.calls, client.request("GET", f"transaction/status/{caller.tx.xid}")["nestedCount"]) == (0, 0)
    replacement = {}  # the header is optional
    with caller.debit():
        caller.credit()
    assert caller.read_balances() == (75, 125)


@for_services("fastapi-psycopg")
def test_a_lost_response_rolls_back_and_is_not_retried(caller, service):
    proxy = servers.Proxy(service.url)
    proxy.lose_responses("/credit", 1)
    with servers.serve(proxy) as url, proxy.http, create_http(url) as http:
        with pytest.raises(assent.Error, match="has failed with RemoteProtocolError"), caller.debit():
            with pytest.raises(httpx.TransportError):
                caller.credit(http=http)
            with pytest.raises(assent.Error):
                caller.credit(http=http)
    assert service.calls == 1
    caller.check_rollback()


@for_services("fastapi-asyncpg")
def test_a_request_that_outlasts_the_decision_has_no_effect(caller, service, assent_node):
    entered, decided = threading.Event(), threading.Event()
    service.then = lambda _: entered.set() or asyncio.to_thread(decided.wait, 120)

    async def main():
        async with assent.AsyncClient(assent_node.url, namespace="shop") as client, \
                create_http(service.url, kind=httpx.AsyncClient) as http:
            with pytest.raises(assent.Error, match="still in progress"):
                async with client.transaction() as caller.tx:
                    slow = asyncio.create_task(caller.credit(http=http))
                    late = asyncio.create_task(credit_later(http))
                    assert await asyncio.to_thread(entered.wait, 120)
            decided.set()
            assert "cannot vote" in (await slow).text
            with pytest.raises(assent.Error, match="has ended|responded"):
                await late
            async with client.transaction(wait=90):
                await caller.credit(1, http)

    async def credit_later(http):
        await asyncio.to_thread(decided.wait, 120)
        await caller.credit(http=http)

    asyncio.run(main())
    assert (caller.read_balances(), service.calls) == ((100, 101), 2)


@for_services("django-wsgi")
def test_a_service_that_does_not_join_is_reported_through_the_chain(caller, service):
    with servers.serve(lambda request: (200, b"")) as url, create_http(url) as plain:
        with pytest.raises(assent.OutcomeUnknown, match="has not joined"), caller.debit():
            with pytest.raises(assent.OutcomeUnknown):
                plain.post("/")
        caller.check_rollback(outcome="HEURISTIC")
        service.then = lambda _: plain.post("/")
        with pytest.raises(assent.OutcomeUnknown, match="may have been committed"), caller.debit():
            caller.credit()
        caller.check_rollback(outcome="HEURISTIC")


@pytest.mark.parametrize("xid", [None, "订单 1+"])
def test_an_own_try_needs_no_vote(client, xid):
    with servers.serve(lambda request: (200, b"")) as url, create_http(url) as http:
        with client.transaction("TCC", xid=xid and xid + secrets.token_hex(4), wait=90) as tx:
            http.post("/try", headers=(headers := tx.register(url, url)))
        assert (tx.state.status, tx.state.outcome) == ("COMMITTED", "")
        with pytest.raises(assent.OutcomeUnknown, match="has not joined"), client.transaction("TCC"):
            http.post("/try", headers=headers)  # those of another transaction


@pytest.mark.parametrize("location", ["http://[bank/pay", "//[::1", "http://bank:port/"])
def test_a_redirect_with_a_malformed_location_fails_the_transaction(client, location):
    transport = httpx.MockTransport(lambda request: httpx.Response(307, headers={"Location": location}))
    with create_http("http://bank", transport=transport) as http:
        with pytest.raises(assent.Error, match="has responded with 307"), client.transaction():
            with contextlib.suppress(httpx.RemoteProtocolError):  # as without assent
                http.post("http://bank/pay")


def test_other_hosts_get_no_header(client):
    seen = {}

    def respond(request):
        seen[str(request.url)] = HEADER in request.headers
        return httpx.Response(307, headers={"Location": "http://third/"}) if HEADER in request.headers else httpx.Response(200)

    others = ["http://bank/api2", "http://bank:81/api/", "https://bank/api/", "http://bank.third/api/", "http://third/api"]
    with create_http("http://bank/api", transport=httpx.MockTransport(respond), follow_redirects=True) as http:
        with pytest.raises(assent.Error, match="redirected to third"), client.transaction():
            for url in others:
                http.get(url, headers={HEADER: "copied from an incoming request"})
            http.post(others[0])
            http.get("http://BANK:80/api/pay")
            http.post("http://bank/api/pay")
    assert seen == dict.fromkeys([*others, "http://third/"], False) | {"http://bank/api/pay": True}


@pytest.mark.parametrize("setting", ["transaction read only", "search_path = pg_catalog"])
def test_a_branch_that_cannot_write_its_guard_row_fails_with_the_cause(client, postgresql, resources, setting):
    with contextlib.closing(postgresql.connect()) as connection, pytest.raises(Exception, match="a branch writes a guard row"):
        with client.transaction() as tx:
            tx.join("postgresql", connection)
            connection.execute(f"set {setting}")


def test_a_block_may_end_in_another_thread(client):
    """As that of a synchronous dependency of FastAPI does."""
    block, context = client.transaction(), contextvars.copy_context()
    with concurrent.futures.ThreadPoolExecutor(1) as first, concurrent.futures.ThreadPoolExecutor(1) as second:
        tx = first.submit(context.run, block.__enter__).result()
        second.submit(context.run, block.__exit__, None, None, None).result()
    assert tx.state.status == "COMMITTED"


def test_settings_are_checked(monkeypatch, client):
    monkeypatch.delenv("ASSENT_PROPAGATION_KEY", raising=False)
    for key in None, "short", [], f"{KEY},":
        with pytest.raises(ValueError, match="ASSENT_PROPAGATION_KEY"):
            assent.fastapi.JoinMiddleware(None, engines={}, client=client, key=key)
    for url in "", "bank:80", "http://*.example":
        with pytest.raises(ValueError, match="not the URL of a service"):
            create_http(url)
    with pytest.raises(TypeError, match="AsyncClient"):
        engines = {"bank": stacks.create_async_engine("postgresql+asyncpg://")}
        assent.fastapi.JoinMiddleware(None, engines=engines, client=client, key=KEY)


@for_services(*KINDS)
def test_a_required_path_refuses_a_request_without_a_transaction(caller, service, caplog):
    with stacks.expect_report("logged", "If its caller ignores that", caplog):
        refused = caller.credit(path="/required/credit")
    assert (refused.status_code, service.calls) == (400, 0) and "requires a transaction" in refused.headers["Assent-Refusal"]
    assert "remove the path" in caller.http.post("/required/credit", headers={"Assent-Op": "action"}).text
    with caller.debit():
        caller.credit(path="/required/credit")
    assert caller.read_balances() == (75, 125)


@for_services("fastapi-psycopg", "fastapi-pymysql")
def test_a_session_of_a_request_that_is_closed_without_a_commit(caller, service, caplog):
    def use_session(first):
        first.commit()
        with orm.Session(service.engine) as session:
            session.execute(sqlalchemy.text(sql.format(caller.account)))

    service.then = use_session
    service.server.run(ROUTINES[service.server.name][0])
    for sql, report in (UPDATE, "refused"), ("select credit('{}')", "refused"), (READ, ""):
        with stacks.expect_report(report, "a session was closed", caplog), caller.debit():
            caller.credit()
    assert caller.read_balances() == (75, 125)


@pytest.mark.parametrize("pattern, matching, others", [
    ("/credit", ["/credit", "/credit/", "//credit", "/bank/credit"], ["/credits", "/credit/1", "/a/credit", "/"]),
    ("/a/*/credit/", ["/a/é 1/credit"], ["/a/credit", "/a/1/2/credit"]),
    ("/{id}/<int:n>/caf%C3%A9", ["/1/2/café"], ["/café"]), ("/a/{rest:path}", ["/a/b/c"], ["/b"]),
    ("/a/*.json", ["/a/.json", "/a/b.json"], ["/a/bxjson", "/a/b/c.json"]),
    ("/a/**", ["/a", "/a/", "/a/b/c\n"], ["/ab"]), ("/**/z", ["/z", "/a/b/z"], ["/az"]), ("/", ["/"], ["/a"])])
def test_patterns_of_required_paths(pattern, matching, others):
    required = _propagation.RequiredPaths(iter([pattern]))
    assert [path for path in matching + others if required.match(path, "/bank")] == matching
    for wrong in pattern, [pattern[1:]], [None], ["/a?b=1"], [r"/a/\d+"], ["/a/.*"], ["/a/$"]:
        with pytest.raises(ValueError, match="must be a list"):
            _propagation.RequiredPaths(wrong)


@for_services("django-wsgi")
def test_a_session_of_requests(caller, service):
    with requests.Session() as http:
        http.trust_env = False
        assent.requests.intercept(http, service.url, key=KEY)
        with caller.debit():
            caller.credit(http=http, path=f"{service.url}/required/credit")
        assert caller.read_balances() == (75, 125)


@for_services(*KINDS)
def test_a_second_request_for_a_row_fails_with_the_cause(caller):
    with pytest.raises(assent.Error, match="lock at .* an earlier request of the same transaction"):
        with caller.debit(timeout_ms=600_000):
            assert [caller.credit().status_code for _ in range(2)] == [200, 500]
    caller.check_rollback()


@for_services(*KINDS)
def test_a_request_for_a_row_of_its_caller_fails_with_the_cause(caller, service, client):
    with contextlib.closing(service.server.connect()) as own:
        with pytest.raises(assent.Error, match="lock at .* one of its callers"), caller.debit(timeout_ms=600_000) as tx:
            with client.transaction(parent=tx.xid, timeout_ms=600_000) as inner:
                inner.join(service.server.name, own)
                servers.execute(own, f"update account set balance = 0 where id = '{caller.account}'")
                with client.transaction(parent=inner.xid, timeout_ms=600_000):
                    assert caller.credit().status_code == 500
    caller.check_rollback()


@for_services("fastapi-pymysql")
def test_a_second_request_fails_without_the_privilege_to_see_locks(caller, service, monkeypatch):
    monkeypatch.setattr(_lock_waits, "BLOCKED_SECONDS", 0)
    for sql in "create user if not exists plain@localhost", "grant all on bank.* to plain@localhost":
        service.server.run(sql)
    sqlalchemy.event.listen(service.engine, "do_connect", lambda _, __, ___, options: options.update(user="plain"))
    test_a_second_request_for_a_row_fails_with_the_cause(caller)


@for_services("fastapi-psycopg", "fastapi-pymysql")
def test_a_second_request_may_wait_for_another_transaction(caller, service, client, monkeypatch):
    polls, original = threading.Semaphore(0), _lock_waits.LockWatch._end_wait
    monkeypatch.setattr(_lock_waits.LockWatch, "_end_wait", lambda *arguments: (original(*arguments), polls.release()))
    other, is_held = Caller(client, service), threading.Event()

    def hold_row():
        with other.http, contextlib.closing(other.connection), other.debit():
            other.credit()
            is_held.set()
            assert all(polls.acquire(timeout=120) for _ in range(3))

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        holder = pool.submit(hold_row)
        assert is_held.wait(120)
        with caller.debit():
            caller.credit()
            caller.http.post("/add", params={"id": other.account})
        holder.result()
    assert (caller.read_balances(), other.read_balances()) == ((75, 125), (75, 126))


@for_services("fastapi-psycopg", "fastapi-pymysql")
def test_a_lock_wait_ends_at_the_deadline(caller, service):
    with contextlib.closing(service.server.connect()) as holder:
        servers.execute(holder, f"update account set balance = 0 where id = '{caller.account}'")
        for path in "/credit", "/in-loop":
            with pytest.raises(assent.Error), caller.debit(timeout_ms=1000):
                assert caller.credit(path=path).status_code in (409, 500)  # the first: a busy machine has begun it too late
    caller.check_rollback()


@for_services("fastapi-psycopg", "fastapi-pymysql")
def test_a_synchronous_session_in_the_event_loop_waits_for_another_process(caller, service):
    with contextlib.closing(service.server.connect()) as holder:
        servers.execute(holder, f"update account set balance = 0 where id = '{caller.account}'")
        (timer := threading.Timer(2.5, holder.rollback)).start()
        try:
            with caller.debit():
                caller.credit(path="/in-loop")
        finally:
            timer.join()
    assert caller.read_balances() == (75, 125)


@for_services("fastapi-psycopg")
def test_only_a_try_may_commit_a_guard_of_its_own(caller, service, sqlite):
    def reserve(op):
        with contextlib.closing(sqlite.connect()) as connection, UNSIGNED.enter(connection, make_request(op, op)):
            connection.execute("insert into account values (?, 0)", [op])

    service.then = lambda _: reserve("action")
    caller.check_refusal("would commit outside")
    service.then = lambda _: reserve("try")
    with caller.debit():
        caller.credit()
    assert sqlite.run("select id from account") == [("try",)]


@for_services("fastapi-psycopg", "fastapi-pymysql")
def test_a_request_that_stops_the_holder_of_its_lock_fails_with_the_cause(caller, service, client):
    """The first request keeps the row until the event loop continues."""
    entered, ended = threading.Event(), threading.Event()

    def hold_row(session):
        session.flush()
        entered.set()
        assert ended.wait(120)

    def order():
        with client.transaction(wait=90, timeout_ms=600_000):
            caller.credit()

    service.then = hold_row
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        first = pool.submit(order)
        assert entered.wait(120)
        with pytest.raises(assent.Error, match="stops the request that holds"), client.transaction(timeout_ms=600_000):
            caller.credit(path="/in-loop")
        ended.set()
        first.result()
    assert caller.read_balances() == (100, 125)


@for_services("fastapi-asyncpg")
def test_the_cause_of_a_deadlock_reaches_a_caller_that_raises_the_status(caller, caplog):
    with pytest.raises(httpx.HTTPStatusError, match="deadlock: the request waits") as raised, caller.debit():
        caller.credit()
        caller.credit().raise_for_status()
    assert raised.value.response.text.startswith("deadlock")
    caller.check_rollback()
    assert not [record for record in caplog.records if record.name.startswith("sqlalchemy")]


def test_a_second_connection_is_closed_although_its_task_is_cancelled(postgresql, caplog):
    def use(connection):
        connection.cursor().execute("select 1")
        used.append(connection.driver_connection)
        task.cancel()

    async def test():
        nonlocal task
        async with stacks.Connection("asyncpg", postgresql).create_engine().connect() as connection:
            _blocking.is_blocking.set(False)
            local = await _local.open_local(connection)
            await asyncio.wait([task := asyncio.create_task(local.run_aside(use))])
            await asyncio.wait_for(asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()}), 90)
            assert used[0].is_closed()
            await local.release()
            await connection.invalidate()

    task, used = None, []
    asyncio.run(test())
    assert task.cancelled() and not [record for record in caplog.records if record.levelname == "ERROR"]


@for_services("fastapi-psycopg")
@pytest.mark.parametrize("fails", [False, True])
def test_a_synchronous_dependency_may_begin_the_transaction(caller, service, fails):
    def begin():
        with caller.debit() as tx:
            yield tx

    def credit(tx=fastapi.Depends(begin)):  # a later dependency
        caller.credit(10)

    def order(_=fastapi.Depends(credit)):
        caller.credit(0, path="/hook")
        if fails:
            raise fastapi.HTTPException(402)

    (shop := fastapi.FastAPI()).post("/")(order)
    with serve_asgi(shop) as url:
        assert httpx.post(url, trust_env=False, timeout=90).status_code == (402 if fails else 200)
    assert all(HEADER in sent.headers for sent in caller.sent[-2:])
    caller.check_rollback() if fails else until(lambda: caller.read_balances() == (75, 110), "both have committed")


@for_services("fastapi-psycopg")
def test_the_headers_do_not_follow_a_redirect_to_another_origin(caller, service):
    received = []
    with servers.serve(lambda request: received.append(request) or (200, b"")) as other:
        service.then = lambda _: service.respond(307, Location=other)
        session = assent.requests.intercept(requests.Session(), service.url, key=KEY)
        session.trust_env = False
        with session, create_http(service.url, follow_redirects=True) as http:
            for sender in http, session:
                with caller.debit():
                    assert sender.get(f"{service.url}/hook").status_code == 200
    assert [[name for name in request.headers if name.lower().startswith("assent")] for request in received] == [[], []]
