"""Shared requests, queued conclusions and outages, at a mock of a node that responds when the test says so."""
import asyncio
import concurrent.futures
import json
import math
import subprocess
import sys
import threading
import time

import pytest
import servers
from processes import PATIENCE_S, until

import assent
from assent._base.blocking import run
from assent._protocol import batches as _batches
from assent._protocol import conclusions as _conclusions

STEP, CONCLUDE = "/transaction/step", "/transaction/conclude"


class Node:
    """It refuses the xid `refused`, and holds each request whose xids include one of `gates`."""

    def __init__(self):
        self.requests, self.keys, self.gates, self.outages, self.refusals = [], [], {}, 0, {}

    def answer(self, body):
        if refusal := self.refusals.pop(body["xid"], None):
            return {"status": refusal[0], "success": False, "error": {"code": refusal[1], "message": "no"}}
        if body["xid"] == "refused":
            return {"status": 409, "success": False, "error": {"code": "TXN_DECIDED", "message": "no"}}
        return {"status": 200, "success": True, "data": {"xid": body["xid"]}}

    def __call__(self, request):
        if request.target == "/livez":
            return 200, b"", servers.IDENTITY
        path, body = request.target.removeprefix("/api/v1"), json.loads(request.body)
        members = body.get("requests") or [{"path": path, "body": body, "idempotencyKey": request.headers.get("Idempotency-Key")}]
        self.keys += [(one["body"]["xid"], one.get("idempotencyKey")) for one in members]
        self.requests.append(sorted((one["path"], one["body"]["xid"]) for one in members))
        for one in members:
            if gate := self.gates.pop(one["body"]["xid"], None):
                gate.wait(PATIENCE_S)
        if self.outages > 0:
            self.outages -= 1
            return 503, b'{"success":false,"error":{"code":"NO_LEADER","message":"no","retryable":true}}', servers.IDENTITY
        if path == "/batch" and any(one["body"]["xid"] == "spoiler" for one in members):
            return 400, b'{"success":false,"error":{"code":"INVALID","message":"no"}}', servers.IDENTITY
        answers = [self.answer(one["body"]) for one in members]
        answer = {"status": 200, "success": True, "data": {"responses": answers}} if path == "/batch" else answers[0]
        return answer["status"], json.dumps(answer).encode(), servers.IDENTITY


@pytest.fixture
def node():
    node = Node()
    with servers.serve(node) as node.url:
        yield node


@pytest.fixture
def patient(monkeypatch):
    """Nothing leaves because its time has come."""
    for module in _batches, _conclusions:
        monkeypatch.setattr(module, "QUEUE_SECONDS", PATIENCE_S)


def register(client, xid, due=math.inf, **fields):
    return client._transport.request("POST", STEP[1:], {"xid": xid, **fields}, due=due)


def test_threads_share_the_request_that_follows_one_in_flight(node, patient):
    gate = node.gates["first"] = threading.Event()
    with assent.Client(node.url, timeout=PATIENCE_S) as client, concurrent.futures.ThreadPoolExecutor(4) as pool:
        first = pool.submit(run, register(client, "first"))
        until(lambda: node.requests, "the first is in flight")
        client._transport.queue_conclusion("earlier", "caller-1")
        others = [pool.submit(run, register(client, xid)) for xid in ("a", "refused", "b")]
        until(lambda: len(client._transport._get_channel().queue._waiting) == 3, "the others are queued")
        assert run(register(client, "large", payload="x" * 20_000)) == {"xid": "large"}
        gate.set()
        assert [one.result()["xid"] for one in (first, others[0], others[2])] == ["first", "a", "b"]
        assert others[1].exception().code == "TXN_DECIDED"
    assert node.requests[2:] == [[(CONCLUDE, "earlier"), (STEP, "a"), (STEP, "b"), (STEP, "refused")]]


@pytest.mark.parametrize("xid, refusal", [("a", (307, "NOT_LEADER")), ("a", (429, "BUSY")), ("spoiler", None)])
def test_a_member_gets_the_result_that_it_would_have_had_alone(node, patient, xid, refusal):
    gate, node.refusals[xid] = node.gates.setdefault("first", threading.Event()), refusal
    with assent.Client(node.url, timeout=PATIENCE_S) as client, concurrent.futures.ThreadPoolExecutor(3) as pool:
        pool.submit(run, register(client, "first"))
        until(lambda: node.requests, "the first is in flight")
        members = [pool.submit(run, register(client, one)) for one in (xid, "other")]
        until(lambda: len(client._transport._get_channel().queue._waiting) == 2, "the others are queued")
        gate.set()
        assert [one.result()["xid"] for one in members] == [xid, "other"]
    assert len(node.requests[1]) == 2


@pytest.mark.parametrize("parent, state, kept", [("p", "s" * 512, 2), ("p", "s" * 513, 1), ("p", "s\n\ud800", 1),
                                                 ("p" * 513, "s", 0)], ids=range(4))
def test_a_trace_context_that_is_too_long_is_dropped(parent, state, kept):
    def respond(request):
        seen.append([request.headers.get(name) for name in ("traceparent", "tracestate")])
        return 200, b'{"success":true,"data":{}}', servers.IDENTITY

    seen, trace = [], {"traceparent": parent, "tracestate": state}
    with servers.serve(respond) as url, assent.Client(url, trace=lambda headers: headers.update(trace)) as client:
        run(register(client, "order"))
    assert seen[-1] == [parent, state][:kept] + [None] * (2 - kept)


def test_a_registration_waits_only_briefly_for_a_request_that_hangs(node):
    gate = node.gates["first"] = threading.Event()
    with assent.Client(node.url, timeout=3 * PATIENCE_S) as client, concurrent.futures.ThreadPoolExecutor(1) as pool:
        first = pool.submit(run, register(client, "first"))
        until(lambda: node.requests, "the first is in flight")
        assert (run(register(client, "second")), first.done()) == ({"xid": "second"}, False)
        gate.set()


def test_a_cancellation_leaves_the_other_members(node, patient):
    async def main():
        async with assent.AsyncClient(node.url, timeout=PATIENCE_S) as client:
            first = asyncio.create_task(register(client, "first"))
            await asyncio.to_thread(until, lambda: node.requests, "the first is in flight")
            sender, queued, member = (asyncio.create_task(register(client, xid)) for xid in ("sender", "queued", "member"))
            await asyncio.sleep(0)
            queued.cancel()
            gates[0].set()
            await asyncio.to_thread(until, lambda: node.requests[1:], "the batch is in flight")
            sender.cancel()
            assert [await first, await member] == [{"xid": "first"}, {"xid": "member"}]
            gates[1].set()

    gates = node.gates["first"], node.gates["sender"] = threading.Event(), threading.Event()
    asyncio.run(main())
    assert node.requests[1:] == [[(STEP, "member"), (STEP, "sender")], [(STEP, "member")]]
    assert len({key for xid, key in node.keys if xid == "member"}) == 1


def test_a_conclusion_is_repeated_after_its_event_loop_has_ended(node):
    async def conclude():
        await register(client, "order")
        node.outages = 2
        client._transport.queue_conclusion("order", "caller-1")

    client = assent.AsyncClient(node.url)
    asyncio.run(conclude())
    until(client._transport._get_conclusions().is_idle, "it is accepted")
    assert node.requests[1:] == [[(CONCLUDE, "order")]] * 3


SCRIPT = """
import multiprocessing, sys, assent
from assent._protocol import conclusions
conclusions.Conclusions._run_thread = lambda _: None  # as if the process ended within its 20 ms
transport = getattr(assent, sys.argv[2])(sys.argv[1])._transport
transport.queue_conclusion("parent", "caller-1")
(child := multiprocessing.get_context("fork").Process(target=transport.queue_conclusion, args=("child", "caller-2"))).start()
child.join()
"""


@pytest.mark.parametrize("kind", ["Client", "AsyncClient"])
def test_each_process_sends_its_own_conclusions_before_it_exits(node, kind):
    subprocess.run([sys.executable, "-c", SCRIPT, node.url, kind], check=True, timeout=PATIENCE_S)
    assert node.requests == [[(CONCLUDE, "child")], [(CONCLUDE, "parent")]]


def test_the_deadline_of_the_caller_ends_a_request(node):
    gate = node.gates["late"] = threading.Event()
    with assent.Client(node.url, timeout=10 * PATIENCE_S) as client:
        client.cluster_identity()
        with pytest.raises(assent.OutcomeUnknown):
            run(register(client, "late", due=time.monotonic()))
    gate.set()
