"""Requests, sagas, TCC, messages, locks and clocks, against real nodes."""
import asyncio
import concurrent.futures
import contextlib
import dataclasses
import datetime
import enum
import hashlib
import json
import os
import pickle
import secrets
import sqlite3
import threading
import uuid
from decimal import Decimal

import anyio
import httpx
import pydantic
import pytest
import servers
from processes import free_ports, until

import assent
from assent import Branch, Step

PARENT = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"


class Service:
    """A guarded participant on SQLite.  It records first calls, and responds with their bodies."""

    def __init__(self, path, key):
        self.path, self.guard, self.calls, self.headers = path, assent.Guard(key=key), [], None
        with self.connect() as connection:
            self.guard.create_table(connection)
            connection.execute("create table note (text)")

    def connect(self):
        connection = sqlite3.connect(self.path, timeout=60)
        connection.execute("pragma synchronous = off")
        return contextlib.closing(connection)

    def __call__(self, request):
        try:
            with self.connect() as connection, self.guard.enter(connection, request) as call:
                if request.target == "/refuse":
                    raise assent.Refused("no")
                if call.first:
                    self.calls.append(call)
                    self.headers = request.headers
            return 200, call.body
        except assent.Refused as refusal:
            return refusal.status, str(refusal).encode()

    def list_calls(self):
        return [f"{call.op} {call.branch}" for call in self.calls]


@pytest.fixture
def service(assent_node, tmp_path):
    service = Service(tmp_path / "db", assent_node.key)
    with servers.serve(service) as service.url:
        yield service


def test_a_saga_keeps_results_numbers_text_and_trace(assent_node, service):
    payload = {"id": 2**64 - 1, "least": -(2**63), "amount": Decimal("12345678901234567890.10"), "name": "张三"}
    trace = lambda headers: headers.update(traceparent=PARENT, tracestate="a=1")
    with assent.Client(assent_node.url, namespace="支付", trace=trace) as client:
        state = client.saga([Step(f"{service.url}/支付?a=b%20c", None, payload, branch="扣款", keep_result=True),
                             Step(service.url, use_results=["扣款"])], xid="订单/17 + .", wait=60)
        assert (state.status, state.results) == ("COMMITTED", {"扣款": payload})
        assert str(state.results["扣款"]["amount"]) == "12345678901234567890.10"
        assert client.state("订单/17 + .") == state
    first, second = service.calls
    assert (first.namespace, first.xid, first.json()) == ("支付", "订单/17 + .", payload)
    assert second.json()["results"] == {"扣款": payload}
    assert (service.headers["traceparent"], service.headers["tracestate"]) == (PARENT, "a=1")


def test_a_default_guard_accepts_only_what_a_service_with_its_key_has_sent(assent_node, service, monkeypatch):
    monkeypatch.delenv("ASSENT_PROPAGATION_KEY", raising=False)
    with service.connect() as db, pytest.raises(ValueError, match="set ASSENT_PROPAGATION_KEY"):
        assent.Guard().enter(db, assent.Request("POST", "/", {})).__enter__()
    service.guard = assent.Guard(propagation_key=["o" * 32, "k" * 32], table="received")
    with assent.Client(assent_node.url, propagation_key="k" * 32) as client, service.connect() as db:
        assert client.saga([Step(service.url, service.url), Step(f"{service.url}/refuse")], wait=60).status == "ROLLED_BACK"
        assert client.message([Step(f"{service.url}/?a=b")], xid="消息 1", wait=60).status == "COMMITTED"
        with client.message_on_commit(db, [Step(service.url)], query_url=service.url) as xid:
            pass
        assert client.state(xid, wait=60).status == "COMMITTED"
    assert service.list_calls() == ["action 01", "compensate 01", "action 01", "action 01"]
    for key in None, "x" * 32:
        with assent.Client(assent_node.url, propagation_key=key) as client:
            xid = client.message([Step(service.url)]).xid
            until(lambda: "401" in client.request("GET", f"transaction/{xid}").get("lastError", ""), "it is refused")
    assert len(service.calls) == 4


def test_a_refused_saga_is_compensated(assent_client, service):
    steps = [Step(service.url, service.url), Step(f"{service.url}/refuse", service.url)]
    state = assent_client.state(assent_client.saga(steps, xid="..").xid, wait=60)
    assert state.status == "ROLLED_BACK" and state.reason
    assert service.list_calls() == ["action 01", "compensate 01"]


@pytest.mark.parametrize("wait", [0, 0.05])
def test_waiting_ends_with_the_current_state(assent_client, wait):
    with servers.serve(lambda request: (425, b"")) as url:
        state = assent_client.saga([Step(url)], wait=wait)
        assert state.status == "RUNNING"
        assent_client.request("POST", "transaction/rollback", {"xid": state.xid})


def test_a_wait_for_the_end_does_not_poll(proxy):
    with assent.Client(proxy.url) as client:
        xid = client.request("POST", "transaction/begin", {"timeoutMs": 500})["xid"]
        assert client.state(xid, wait=60).status == "ROLLED_BACK"
    assert [path for path, _ in proxy.seen if "status" in path] == [f"transaction/status/{xid}"] * 2


def test_a_cancelled_submission_names_its_transaction(assent_node, assent_client, caplog):
    async def submit(url):
        async with assent.AsyncClient(assent_node.url, namespace=assent_client._transport.namespace) as client:
            task = asyncio.create_task(client.saga([Step(url)], xid="cancelled", wait=90))
            assert await asyncio.to_thread(is_called.wait, 90)
            task.cancel()
            await task

    def respond(request):
        is_called.set()
        return 425, b""

    is_called = threading.Event()
    with servers.serve(respond) as url, pytest.raises(asyncio.CancelledError):
        asyncio.run(submit(url))
    assert "transaction cancelled may go on" in caplog.text and assent_client.state("cancelled").status == "RUNNING"
    assent_client.request("POST", "transaction/rollback", {"xid": "cancelled"})


def test_tcc_by_the_coordinator(assent_client, service):
    assert assent_client.tcc([Branch(*[service.url] * 3)], wait=60).status == "COMMITTED"
    branches = [Branch(*[service.url] * 3, branch="a"), Branch(f"{service.url}/refuse", service.url, service.url)]
    assert assent_client.tcc(branches, order="forward", wait=60).status == "ROLLED_BACK"
    assert service.list_calls() == ["try 01", "confirm 01", "try a", "cancel a"]


@pytest.mark.parametrize("xid", [None, "订单 1"])
def test_tcc_with_the_applications_own_try(assent_client, service, xid):
    service.guard = assent.Guard(key=None)
    with assent_client.transaction("TCC", xid=xid, wait=60) as tx:
        httpx.post(service.url, headers=tx.register(service.url, service.url), trust_env=False, timeout=60).raise_for_status()
    assert tx.state.status == "COMMITTED"
    with pytest.raises(KeyError), assent_client.transaction("TCC", wait=60) as tx:
        httpx.post(service.url, headers=tx.register(service.url, service.url), trust_env=False, timeout=60).raise_for_status()
        raise KeyError
    assert assent_client.state(tx.xid, wait=60).status == "ROLLED_BACK"
    assert service.list_calls() == ["try 01", "confirm 01", "try 01", "cancel 01"]
    with pytest.raises(ValueError, match="has ended"):
        tx.lock("late")


def test_an_xid_is_not_entered_twice(assent_client):
    with assent_client.transaction(xid="one") as tx:
        with pytest.raises(assent.Error, match="EXISTS: transaction one exists and is ACTIVE"):
            with assent.outside(), assent_client.transaction(xid="one"):
                pass
    assert tx.state.status == "COMMITTED"


def test_a_message_follows_the_local_transaction(assent_client, service):
    steps, options = [Step(service.url)], {"query_url": service.url}
    with service.connect() as db:
        with pytest.raises(KeyError), assent_client.message_on_commit(db, steps, **options) as xid:
            db.execute("insert into note values ('lost')")
            raise KeyError
        assert assent_client.state(xid, wait=90).status == "ROLLED_BACK"
        with assent_client.message_on_commit(db, steps, xid="mine", **options) as xid:
            db.execute("insert into note values ('sent')")
        assert assent_client.state(xid, wait=90).status == "COMMITTED"
        assert db.execute("select * from note").fetchall() == [("sent",)]
    assert assent_client.message(steps, xid="plain", wait=60).status == "COMMITTED"
    assert [call.xid for call in service.calls] == ["mine", "plain"]


def test_the_query_decides_a_message_that_was_not_submitted(assent_client, proxy, service):
    def query(xid):
        assent_client.request("POST", f"transaction/{xid}/retry", {"by": "test", "reason": "now"})
        return assent_client.state(xid, wait=90).status

    with service.connect() as db:
        proxy.faults["transaction/message"] = lambda forward: refuse(403, "FORBIDDEN")
        with assent.Client(proxy.url, namespace=assent_client._transport.namespace) as client:
            with client.message_on_commit(db, [Step(service.url)], query_url=service.url) as xid:
                db.commit()
        assert query(xid) == "COMMITTED"
        with pytest.raises(KeyboardInterrupt):
            with assent_client.message_on_commit(db, [Step(service.url)], query_url=service.url) as xid:
                raise KeyboardInterrupt
        assert query(xid) == "ROLLED_BACK"
    assert len(service.calls) == 1


def test_the_steps_of_message_on_commit_may_be_an_iterator(assent_client, service):
    with service.connect() as db, assent_client.message_on_commit(db, iter([Step(service.url)]), query_url=service.url) as xid:
        pass
    assert assent_client.state(xid, wait=90).status == "COMMITTED"


def test_locks(assent_client):
    def wait_for_lock():
        with assent_client.transaction() as tx:
            return tx.lock("account/7", wait=90)

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        with assent_client.transaction() as holder, assent.outside(), assent_client.transaction() as other:
            token = holder.lock("account/7", shared=True)
            with pytest.raises(assent.Error, match="FROZEN", check=lambda error: error.retryable):
                other.lock("account/7")
            with pytest.raises(assent.Error, match="FROZEN", check=lambda error: error.retryable):
                other.lock("account/7", wait=0.05)
            other.lock("account/7", shared=True)
            with pytest.raises(assent.Error, match="FROZEN"):  # an upgrade that times out leaves the lock granted
                other.lock("account/7", wait=0.05)
            waiter = pool.submit(wait_for_lock)
            until(lambda: assent_client.request("GET", "freezes/account%2F7")["waiters"], "it waits")
        assert waiter.result() > token


def test_clocks(assent_client):
    assert assent_client.lamport("large", received=2**62 + 1) == 2**62 + 2
    assert assent_client.lamport("large") == 2**62 + 3
    sent = assent_client.vector("a", "carts")
    assert assent_client.vector("b", "carts", received=sent) == assent.VectorStamp({"a": 1, "b": 1}, 0)
    assert assent_client.request("GET", "vector-clock/compare", {"a": {"a": 1}, "b": {"a": 2}}) == {"order": "BEFORE"}
    assert 2**53 < assent_client.timestamp() < assent_client.timestamp()
    assert [assent_client.sequence("发票/1", 2, key=key) for key in "aab"] == [range(1, 3), range(1, 3), range(3, 5)]


def test_asyncio(assent_node, service):
    async def main():
        async with assent.AsyncClient(assent_node.url) as client:
            states = await asyncio.gather(*(client.saga([Step(service.url)], wait=60) for _ in range(5)))
            assert [state.status for state in states] == ["COMMITTED"] * 5
            async with client.transaction("TCC") as tx:
                assert await tx.lock("asyncio") > 0

    asyncio.run(main())
    assert len(service.calls) == 5


def test_lost_responses_are_retried_under_one_key(proxy):
    proxy.lose_responses("sequence/lost", 2)
    with assent.Client([f"127.0.0.1:{free_ports(1)[0]}", proxy.url]) as client:
        assert client.sequence("lost") == range(1, 2)
        assert len(proxy.seen) >= 3 and len(set(proxy.seen)) == 1
        assert client.sequence("lost") == range(2, 3)


def test_a_node_that_hangs_is_left(assent_node):
    released = threading.Event()
    with servers.serve(lambda request: released.wait(90) and None) as hanging:
        with assent.Client([hanging, assent_node.url], timeout=1) as client:
            def tick():
                with contextlib.suppress(assent.OutcomeUnknown):
                    return client.lamport()
            assert until(tick, "a tick succeeds")
        released.set()


def refuse(status, code):
    return status, json.dumps({"success": False, "error": {"code": code, "message": "no"}}).encode(), servers.IDENTITY


@pytest.mark.parametrize("responses, expected", [
    ([refuse(503, "NO_LEADER"), refuse(429, "BUSY"), refuse(403, "FORBIDDEN")], "FORBIDDEN"),
    ([refuse(504, "TIMEOUT"), refuse(409, "EXISTS")], "EXISTS"),
    ([refuse(504, "TIMEOUT"), refuse(403, "FORBIDDEN")], "unknown"),
    ([None, refuse(503, "NO_LEADER"), refuse(401, "UNAUTHENTICATED")], "unknown"),
    ([(503, b"<html>a proxy</html>"), (200, b"[]", servers.IDENTITY), refuse(400, "INVALID")], "unknown")])
def test_only_a_stored_refusal_answers_for_an_earlier_attempt(responses, expected):
    left = list(responses)

    def respond(request):
        return (200, b"alive", servers.IDENTITY) if request.target == "/livez" else left.pop(0)

    with servers.serve(respond) as url, assent.Client(url) as client:
        with pytest.raises((assent.Error, assent.OutcomeUnknown)) as raised:
            client.saga([Step("")], xid="x")
    error = pickle.loads(pickle.dumps(raised.value))  # as task queues do
    assert not left
    if expected == "unknown":
        assert not isinstance(error, assent.Error) and error.xid == "x" and error.key
    else:
        assert error.code == expected


@pytest.mark.parametrize("code, retryable", [("NEW", True), ("FROZEN", False)])
def test_the_cluster_decides_whether_an_error_is_retryable(code, retryable):
    body = json.dumps({"success": False, "error": {"code": code, "message": "no", "retryable": retryable}}).encode()
    with servers.serve(lambda request: (409, body, servers.IDENTITY)) as url, assent.Client(url) as client:
        with pytest.raises(assent.Error, match=code) as raised:
            client.lamport()
    assert pickle.loads(pickle.dumps(raised.value)).retryable is retryable


def test_without_a_connection_nothing_has_happened():
    with assent.Client(f"127.0.0.1:{free_ports(1)[0]}", timeout=0.1) as client:
        with pytest.raises(assent.Error, match="UNREACHABLE.*127.0.0.1", check=lambda error: error.retryable):
            client.lamport()


def test_bad_requests_name_the_cause(assent_client):
    with pytest.raises(assent.Error, match="INVALID.*timeOut", check=lambda error: not error.retryable):
        assent_client.saga([Step("")], time_out=5)
    for payload, error in (Decimal("NaN"), ValueError), (float("inf"), ValueError), ({1: 2}, TypeError), ([b""], TypeError):
        with pytest.raises(error):
            assent_client.saga([Step("", payload=payload)])


@pytest.mark.parametrize("options, message", [
    ({}, "ASSENT_ENDPOINTS"), ({"nodes": "127.0.0.1:http"}, "not the address"), ({"nodes": "127.0.0.1:1/api"}, "not the address"),
    ({"nodes": "127.0.0.1:1", "token": "secret"}, "https://"), ({"nodes": "127.0.0.1:1", "namespace": "a\nb"}, "control"),
    ({"nodes": "127.0.0.1:1", "tls": "missing.pem"}, "missing.pem"), ({"nodes": "127.0.0.1:1", "timeout": 0}, "timeout")])
def test_bad_settings_name_the_cause(options, message, monkeypatch):
    monkeypatch.delenv("ASSENT_ENDPOINTS", raising=False)
    with pytest.raises((ValueError, FileNotFoundError), match=message):
        assent.Client(**options)


def test_tls_and_tokens(cluster, monkeypatch):
    with cluster.connect(tls=None, timeout=0.3) as client, pytest.raises(assent.Error, match="UNREACHABLE"):
        client.lamport()
    with cluster.connect(token="wrong") as client, pytest.raises(assent.Error, match="UNAUTHENTICATED"):
        client.lamport()
    expired = ["expired"]
    with cluster.connect(token=lambda: expired.pop() if expired else cluster.token) as client:
        assert client.lamport() and not expired
    with cluster.connect(token=lambda: 1 / 0) as client, pytest.raises(assent.Error, match="no token: ZeroDivisionError"):
        client.lamport()

    async def main():
        async def get_token():
            return cluster.token + "\n"
        async with assent.AsyncClient(cluster.urls, tls=cluster.ca, token=get_token) as client:
            return await client.lamport()

    assert asyncio.run(main())
    token = secrets.token_hex(16)
    with cluster.connect() as admin:
        admin.request("PUT", "identities/shop", {"grants": [{"namespace": "shop", "role": "client"}],
                                                 "tokenHash": hashlib.sha256(token.encode()).hexdigest()})
    for name, value in {"ENDPOINTS": ",".join(cluster.urls), "CA_FILE": cluster.ca, "TOKEN": token, "NAMESPACE": "shop"}.items():
        monkeypatch.setenv(f"ASSENT_{name}", str(value))

    def commit():
        with contextlib.suppress(assent.Error):  # until the node has applied the identity
            return client.saga([Step("")], wait=60).status == "COMMITTED"

    with assent.Client() as client:
        until(commit, "the token works in its namespace")
    with assent.Client(namespace="other") as client, pytest.raises(assent.Error, match="FORBIDDEN|UNAUTHENTICATED"):
        client.saga([Step("")])


def test_the_client_follows_the_leader_and_survives_its_death(cluster):
    def is_redirected(listed):
        leader = cluster.find_leader().url
        followers = [url for url in cluster.urls if url != leader]
        with cluster.connect(nodes=followers + [leader] * listed) as client:
            client.lamport()
            return client._transport._current == (2 if listed else 0)

    until(lambda: is_redirected(True), "the client uses the leader")
    until(lambda: is_redirected(False), "a follower forwards, because the leader is not listed")
    with cluster.connect() as client, concurrent.futures.ThreadPoolExecutor(4) as pool:
        taken = [pool.submit(client.sequence, "failover") for _ in range(60)]
        taken[10].result()
        cluster.kill_leader()
        assert sorted(numbers.result()[0] for numbers in taken) + list(client.sequence("failover")) == list(range(1, 62))
    cluster.start()


def test_each_process_and_event_loop_has_its_own_connections(assent_node, assent_client):
    assent_client.lamport()
    inherited, children = assent_client._transport._get_pool(), []
    for number in range(3):
        if (child := os.fork()) == 0:
            try:
                is_own = assent_client.saga([Step("")], xid=f"order-{number}").xid == f"order-{number}"
                os._exit(0 if is_own and assent_client._transport._get_pool() is not inherited else 1)
            finally:
                os._exit(2)
        children.append(child)
    assert [os.waitpid(child, 0)[1] for child in children] == [0, 0, 0]
    assert assent_client.lamport("parent") == 1
    client = assent.AsyncClient(assent_node.url)
    assert [asyncio.run(client.lamport("loops")) for _ in range(3)] == [1, 2, 3]
    assert len(client._transport._pools) == 1


def test_payloads_of_common_types(assent_client, service):
    class Price(pydantic.BaseModel):
        net_amount: Decimal = pydantic.Field(alias="netAmount")

    @dataclasses.dataclass
    class Order:
        id: uuid.UUID
        at: datetime.datetime
        due: datetime.date
        state: enum.Enum
        prices: list

    order = Order(uuid.UUID(int=1), datetime.datetime(2030, 1, 2, 3, tzinfo=datetime.UTC), datetime.date(2030, 2, 1),
                  enum.Enum("State", {"NEW": "new"}).NEW, [Decimal("1.10"), Price(netAmount="2.20")])
    assert assent_client.saga([Step(service.url, payload=order)], wait=60).status == "COMMITTED"
    assert service.calls[0].json() == {"id": "00000000-0000-0000-0000-000000000001", "at": "2030-01-02T03:00:00+00:00",
                                       "due": "2030-02-01", "state": "new", "prices": [Decimal("1.10"), {"netAmount": "2.20"}]}


def test_a_url_of_none_is_refused(assent_client):
    with assent_client.transaction("TCC") as tx:
        for make in lambda: Step(None), lambda: Branch("", None, ""), lambda: tx.register("", None):
            with pytest.raises(TypeError, match="_url is None"):
                make()


@pytest.mark.parametrize("mode", ["XA", "TCC"])
def test_repeating_an_ended_transaction_reports_its_outcome(assent_client, mode):
    with assent_client.transaction(xid="paid", wait=90):
        pass
    with pytest.raises(assent.AlreadyCommitted, match="paid exists and is COMMITTED") as raised:
        with assent_client.transaction(mode, xid="paid"):
            pytest.fail("the block has run")
    assert not isinstance(raised.value, assent.Error) and raised.value.xid == "paid"
    with pytest.raises(KeyError), assent_client.transaction(xid="failed"):
        raise KeyError
    with pytest.raises(assent.Error, match="EXISTS.*ROLL"), assent_client.transaction(mode, xid="failed"):
        pytest.fail("the block has run")


def test_a_cancelled_scope_of_anyio_rolls_a_message_back(assent_node, service):
    async def main():
        async with assent.AsyncClient(assent_node.url) as client:
            with service.connect() as db, anyio.CancelScope() as scope:
                async with client.message_on_commit(db, [Step(service.url)], query_url=service.url, timeout_ms=600_000) as xid:
                    scope.cancel()
                    await anyio.sleep_forever()
            assert (await client.state(xid, wait=90)).status == "ROLLED_BACK"

    asyncio.run(main())


def test_a_cancellation_after_the_commit_of_a_message_is_logged(assent_node, service, caplog):
    async def main():
        async with assent.AsyncClient(assent_node.url) as client:
            with service.connect() as db, pytest.raises(asyncio.CancelledError):
                async with client.message_on_commit(db, [Step("")], query_url=service.url):
                    db.execute("insert into note values ('cancelled')")
                    asyncio.current_task().cancel()

    asyncio.run(main())
    assert "may have committed despite CancelledError" in caplog.text
