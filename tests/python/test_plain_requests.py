"""The diagnostics notice the requests of a guarded call, although their client is not intercepted."""
import asyncio
import contextlib
import secrets
import urllib.request

import aiohttp
import httpx
import pytest
import requests
import servers
import sqlalchemy
from sqlalchemy import orm
from test_guard import make_request
from test_propagation import expect_refusal

import assent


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


@pytest.mark.parametrize("send", SENDERS.values(), ids=SENDERS)
def test_a_request_in_a_transaction_is_left_alone(assent_client, url, caplog, send):
    with expect_refusal(False, "", caplog), assent_client.transaction(strict="pedantic") as tx:
        send("POST", f"{url}/200")
    assert tx.state.status == "COMMITTED"


@pytest.mark.parametrize("send", SENDERS.values(), ids=SENDERS)
@pytest.mark.parametrize("method, status, is_refused", [
    ("POST", 200, False), ("POST", 504, False), ("POST", 402, True), ("GET", 200, True)])
def test_pedantic_refuses_no_action_whose_request_may_have_had_an_effect(sqlite, url, caplog, send, method, status, is_refused):
    guard = assent.Guard(key=None, strict="pedantic")
    guard.create_table(sqlite.connect)
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    with expect_refusal(is_refused, "no row of account", caplog), orm.Session(engine) as session:
        with guard.enter(session, make_request("action", secrets.token_hex(8))):
            session.execute(sqlalchemy.text("insert into account values ('a', 0)"))
            session.execute(sqlalchemy.text("update account set balance = balance + 1 where id = 'missing'"))
            send(method, f"{url}/{status}")
    assert bool(sqlite.run("select 1 from account")) != is_refused


@pytest.mark.parametrize("effect, message", [("request", "its compensation sends none"), ("hook", "its compensation has none")])
@pytest.mark.parametrize("undoes, strict, is_refused", [
    (False, "pedantic", True), (True, "pedantic", False), (False, True, False)])
def test_a_compensation_that_lacks_an_effect_of_its_action(sqlite, url, caplog, effect, message, undoes, strict, is_refused):
    sqlite.run("insert into account values ('a', 0)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    xid, guard = secrets.token_hex(8), assent.Guard(key=None, strict=strict)
    guard.create_table(sqlite.connect)
    with expect_refusal(is_refused, message, caplog):
        for op in "action", "compensate":
            with orm.Session(engine) as session, guard.enter(session, make_request(op, xid)) as call:
                session.execute(sqlalchemy.text(f"update account set balance = balance + {1 if call.op == 'action' else -1}"))
                if (op == "action" or undoes) and effect == "hook":
                    sqlalchemy.event.listen(session, "after_commit", lambda _: None)
                elif op == "action" or undoes:
                    SENDERS["httpx"]("POST", f"{url}/200")
    assert sqlite.run("select balance from account") == [(int(is_refused),)]
