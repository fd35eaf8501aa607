"""A request that no rollback undoes is reported, although its client is not intercepted."""
import asyncio
import contextlib
import secrets
import sqlite3
import urllib.request

import aiohttp
import httpx
import pytest
import requests
import servers
import sqlalchemy
from sqlalchemy import orm
from stacks import expect_report
from test_guard import UNSIGNED, make_request
from test_propagation import KEY

import assent
import assent.httpx
import assent.requests
from assent._base.blocking import run
from assent._steps.checks import Trial


async def send_async(method, url):
    async with httpx.AsyncClient(trust_env=False) as http:
        await http.request(method, url)


async def send_with_aiohttp(method, url):
    async with aiohttp.request(method, url):
        pass


def send_with_urllib(method, url):
    with contextlib.suppress(urllib.error.HTTPError):
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(urllib.request.Request(url, b"", method=method)).close()


SENDERS = {"httpx": lambda method, url: httpx.request(method, url, trust_env=False), "urllib": send_with_urllib,
           "httpx_async": lambda method, url: asyncio.run(send_async(method, url)),
           "aiohttp": lambda method, url: asyncio.run(send_with_aiohttp(method, url)),
           "requests": lambda method, url: requests.request(method, url, proxies={"no_proxy": "127.0.0.1"})}


@pytest.fixture(scope="module")
def url():
    with servers.serve(lambda request: (int(request.target[1:]), b"")) as url:
        yield url


@pytest.fixture(autouse=True)
def forget_services():
    _plain_requests.listed.clear()


@pytest.mark.parametrize("send", SENDERS.values(), ids=SENDERS)
@pytest.mark.parametrize("work, report", [
    ("failure", "logged"), ("listed", "logged"), ("server error", "logged"), ("success", ""), ("query", ""), ("refused", ""),
    ("outside", ""), ("tcc", "")])
def test_a_request_in_a_transaction(assent_client, url, caplog, send, work, report):
    if work == "listed":
        assent.httpx.intercept(httpx.Client(base_url=url), key=KEY).close()
    with expect_report(report, "not intercepted", caplog), contextlib.suppress(KeyError):
        with assent_client.transaction("TCC" if work == "tcc" else "XA"):
            with assent.outside() if work == "outside" else contextlib.nullcontext():
                send("GET" if work == "query" else "POST", f"{url}/{ {'refused': 400, 'server error': 504}.get(work, 200)}")
            if work not in ("success", "listed"):
                raise KeyError


@pytest.mark.parametrize("intercept, create", [
    (assent.httpx.intercept, httpx.Client), (assent.requests.intercept, requests.Session)])
def test_an_intercepted_client_has_its_own_warning(assent_client, url, caplog, intercept, create):
    with intercept(create(), [f"{url}/other"], key=KEY) as http, expect_report("", "not intercepted", caplog):
        with contextlib.suppress(KeyError), assent_client.transaction():
            http.post(f"{url}/200")
            raise KeyError
    assert "not listed" in caplog.text


@pytest.mark.parametrize("op, service, is_declared, report", [
    ("action", "", False, "logged"), ("action", "", True, ""), ("action", "/other", False, ""), ("confirm", "", False, "")])
def test_a_guarded_action_that_calls_a_listed_service(sqlite, url, caplog, op, service, is_declared, report):
    UNSIGNED.create_table(sqlite.connect)
    with UNSIGNED.enter(sqlite.connect, make_request("try", (xid := secrets.token_hex(8)) + "+" * (op == "action"))):
        pass
    with assent.httpx.intercept(httpx.Client(), url + service, key=KEY) as http, expect_report(report, "no global", caplog):
        with UNSIGNED.enter(sqlite.connect, make_request(op, xid)), assent.outside() if is_declared else contextlib.nullcontext():
            http.post(f"{url}/200")


@pytest.mark.parametrize("send", SENDERS.values(), ids=SENDERS)
@pytest.mark.parametrize("status, report", [(200, "logged"), (402, "")])
def test_a_request_before_the_refusal_of_an_action(sqlite, url, caplog, send, status, report):
    UNSIGNED.create_table(sqlite.connect)
    with expect_report(report, "has sent a request to", caplog), pytest.raises(assent.Refused):
        with UNSIGNED.enter(sqlite.connect, make_request("action", secrets.token_hex(8))):
            send("POST", f"{url}/{status}")
            raise assent.Refused("over the limit")


@pytest.mark.parametrize("effect, warning", [("request", "its compensation sends none"), ("hook", "its compensation has none")])
@pytest.mark.parametrize("undoes, report", [(False, "logged"), (True, "")])
def test_a_compensation_that_lacks_an_effect_of_its_action(sqlite, url, caplog, effect, warning, undoes, report):
    sqlite.run("insert into account values ('a', 0)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    xid = secrets.token_hex(8)
    with expect_report(report, warning, caplog):
        for op in "action", "compensate":
            with orm.Session(engine) as session, UNSIGNED.enter(session, make_request(op, xid)) as call:
                session.execute(sqlalchemy.text(f"update account set balance = balance + {1 if call.op == 'action' else -1}"))
                if (op == "action" or undoes) and effect == "hook":
                    sqlalchemy.event.listen(session, "after_commit", lambda _: None)
                elif op == "action" or undoes:
                    SENDERS["httpx"]("POST", f"{url}/200")
    assert sqlite.run("select balance from account") == [(0,)]


@pytest.mark.parametrize("work, report", [
    ("succeeds", "logged"), ("fails", "logged"), ("intercepted", "logged"), ("declared", ""), ("query", ""), ("outside", "")])
def test_a_request_of_a_step_that_is_not_always_compensated(sqlite, url, caplog, work, report):
    def charge(connection):
        with httpx.Client(trust_env=False) as http, assent.outside() if work == "outside" else contextlib.nullcontext():
            client = assent.httpx.intercept(http, f"{url}/other", key=KEY) if work == "intercepted" else http
            client.request("GET" if work == "query" else "POST", f"{url}/200")
        connection.execute(f"insert into account values ('a', {-1 if work == 'fails' else 1})")

    declared = work == "declared"
    refund = (lambda connection, committed: None) if declared else (lambda connection: None)
    step = assent.Steps(sqlite.connect).saga_step(compensate=refund, always_compensate=declared)(charge)
    with expect_report(report, "set always_compensate", caplog):
        with pytest.raises(sqlite3.IntegrityError) if work == "fails" else contextlib.nullcontext():
            run(Trial().run(step))
