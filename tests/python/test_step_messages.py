"""The steps of a saga that arrive as a broker's messages, and their acknowledgements."""
import decimal
import hashlib
import hmac
import json
import queue
import secrets

import pytest
import servers
import stacks
from django.db import transaction
from servers import IDENTITY
from stacks import resolve
from test_steps import finish

import assent
from assent._participants import step_messages

KEY = "k" * 32
ALL = pytest.mark.parametrize("stack", [stack for stack in stacks.list_stacks() if stack.server != "mysql"], ids=str)
SOME = pytest.mark.parametrize("stack", [stacks.Stack(stacks.Session, "asyncpg", "postgresql"),
                                         stacks.Stack(stacks.Django, "mysqlclient", "mariadb"),
                                         stacks.Stack(stacks.Driver, "sqlite3", "sqlite")], ids=str)
ONE = pytest.mark.parametrize("stack", [stacks.Stack(stacks.Django, "sqlite3", "sqlite")], ids=str)
RESULT = {"seat": "靠窗 🙂", "price": decimal.Decimal("0.10")}
UNDONE = {"op": "compensate", "outcome": "success", "seen": 0}


class Consumer:
    """Its action adds the payload to an account, and its compensation subtracts it.  It also stands for the cluster."""

    def __init__(self, stack, server):
        self.stack, self.server, self.is_async = stack, server, stacks.is_async(stack.driver)
        self.xid, self.table = secrets.token_hex(8), f"guard_{secrets.token_hex(8)}"
        self.calls, self.acknowledgements, self.refusal, self.then = [], [], "", lambda: RESULT
        server.run(f"insert into account values ('{self.xid}', 0)")

    def respond(self, request):
        if request.method == "POST":
            assert request.target == "/api/v1/transaction/acknowledge"
            self.acknowledgements.append(json.loads(request.body, parse_float=decimal.Decimal) | {"seen": self.read()})
        if request.method == "POST" and self.refusal:
            error = {"code": self.refusal, "message": "by the test"}
            return 409, json.dumps({"success": False, "error": error}).encode(), IDENTITY
        return 200, b'{"success": true, "data": {}}', IDENTITY

    def read(self):
        return self.server.run(f"select balance from account where id = '{self.xid}'")[0][0]

    def sign(self, op="action", token=5, body=b"7", form="payload", **others):
        """As Kafka's clients pass the headers.  The signature is from 1970."""
        named = {"Xid": self.xid, "Namespace": "", "Encoding": "", "Branch": "01", "Op": op, "Token": str(token),
                 "Incarnation": "0" * 15 + "2"} | others
        text = "\n".join(["1000", "PUBLISH", form, *named.values(), ""]).encode() + body
        named |= {"Body": form, "Signature": f"t=1000,v3={hmac.new(KEY.encode(), text, hashlib.sha256).hexdigest()}"}
        return [("other", b"\xff"), *((f"Assent-{name}", value.encode()) for name, value in named.items() if value)], body

    def run(self, test):
        async def main(layer):
            self.layer, self.client = layer, (assent.AsyncClient if self.is_async else assent.Client)(self.url, timeout=90)
            self.guard = (assent.AsyncGuard if self.is_async else assent.Guard)(key=KEY, table=self.table)
            await resolve(self.guard.create_table(layer.handle))
            await test()
            await resolve(self.client.close())

        self.stack.run(self.server, main)

    async def work(self, call):
        self.calls.append(call)
        await self.layer.add(self.xid, call.payload if call.op == "action" else -call.payload)
        return self.then()

    async def deliver(self, headers, body, **options):
        """Return the acknowledgement without the step's name, or None."""
        effect, earlier = self.work if self.is_async else lambda call: finish(self.work(call)), len(self.acknowledgements)
        options = {"client": self.client, "action": effect, "compensate": effect} | options
        await resolve(self.guard.handle_step(self.layer.handle, headers, body, **options))
        for sent in self.acknowledgements[earlier:]:
            assert (sent.pop("xid"), sent.pop("branch"), sent.pop("incarnation")) == (self.xid, "01", "0" * 15 + "2")
            assert sent.pop("token") == int(dict(headers)["Assent-Token"])
            return sent


@pytest.fixture
def consumer(request, stack):
    consumer = Consumer(stack, request.getfixturevalue(stack.server))
    with servers.serve(consumer.respond) as consumer.url:
        yield consumer


def refuse(status=409):
    raise assent.Refused("sold\nout", status)


@ALL
def test_a_repetition_repeats_only_the_acknowledgement(consumer, caplog):
    async def test():
        for _ in range(2):
            assert await consumer.deliver(*consumer.sign()) == {"outcome": "success", "result": RESULT, "seen": 7}
        for _ in range(2):
            assert await consumer.deliver(*consumer.sign("compensate", 6)) == UNDONE
        assert await consumer.deliver(*consumer.sign()) is None
        assert await consumer.deliver(*consumer.sign(token=7)) is None

    consumer.run(test)
    assert [(call.op, call.result) for call in consumer.calls] == [("action", None), ("compensate", RESULT)]
    assert not [record for record in caplog.records if record.name == "assent"]


@ALL
def test_a_refusal_stands_until_the_cluster_retries(consumer):
    async def test():
        consumer.then = refuse
        assert await consumer.deliver(*consumer.sign()) == {"outcome": "failure", "error": "sold?out", "seen": 0}
        consumer.then = lambda: None
        assert await consumer.deliver(*consumer.sign()) == {"outcome": "failure", "error": "the action was refused", "seen": 0}
        assert await consumer.deliver(*consumer.sign(token=4)) is None
        assert await consumer.deliver(*consumer.sign(token=6)) == {"outcome": "success", "seen": 7}
        assert await consumer.deliver(*consumer.sign()) is None

    consumer.run(test)
    assert len(consumer.calls) == 2


@SOME
@pytest.mark.parametrize("is_refused", [False, True])
def test_a_compensation_without_an_action_blocks_it(consumer, is_refused):
    async def test():
        if is_refused:
            await consumer.deliver(*consumer.sign(), action=lambda call: refuse())
        assert await consumer.deliver(*consumer.sign("compensate", 6)) == UNDONE
        assert await consumer.deliver(*consumer.sign(token=7)) is None

    consumer.run(test)
    assert (consumer.calls, consumer.read()) == ([], 0)


@ONE
def test_a_compensation_fails_without_the_row_of_a_successful_action(consumer):
    async def test():
        headers, body = consumer.sign("compensate", 6)
        for _ in range(2):
            with pytest.raises(assent.Error, match="although its action has succeeded"):
                await consumer.deliver([*headers, ("Assent-Action", b"SUCCESS")], body)

    consumer.run(test)
    assert [sent["outcome"] for sent in consumer.acknowledgements] == ["error"] * 2


@SOME
def test_the_compensation_of_a_step_that_only_waits_runs_once(consumer):
    async def test():
        headers, body = consumer.sign("compensate", 6, b'{"payload": -7, "result": "p-1"}', "envelope")
        headers += [("Assent-Action", b"SUCCESS"), ("Assent-Acknowledged", b"true")]
        assert (await consumer.deliver(headers, body, compensate=lambda call: refuse()))["outcome"] == "failure"
        for _ in range(2):
            assert await consumer.deliver(headers, body) == UNDONE | {"seen": 7}

    consumer.run(test)
    assert [(call.op, call.result) for call in consumer.calls] == [("compensate", "p-1")]


@SOME
def test_a_refused_compensation_runs_again(consumer):
    async def test():
        await consumer.deliver(*consumer.sign())
        consumer.then = refuse
        assert await consumer.deliver(*consumer.sign("compensate", 6)) == {
            "op": "compensate", "outcome": "failure", "error": "sold?out", "seen": 7}
        consumer.then = object  # which needs no JSON
        assert (await consumer.deliver(*consumer.sign("compensate", 6)))["seen"] == 0

    consumer.run(test)


@SOME
def test_a_copy_may_succeed_before_the_refusal_is_recorded(consumer, monkeypatch):
    def run_late(handle):
        monkeypatch.undo()
        consumer.server.run(f"insert into {consumer.table} (xid, branch, state, token, result) "
                            f"values ('{consumer.xid}', '01', 1, 5, '3')")
        return step_messages.run_alone(handle)

    async def test():
        assert await consumer.deliver(*consumer.sign()) == {"outcome": "success", "result": 3, "seen": 0}

    consumer.then = refuse
    monkeypatch.setattr(step_messages, "run_alone", run_late)
    consumer.run(test)


@SOME
@pytest.mark.parametrize("then, error, cause", [
    (lambda: 1 / 0, ZeroDivisionError, "zero"), (object, TypeError, "not JSON serializable"),
    (lambda: "x" * (64 << 10), assent.Error, "64 KiB"), (lambda: (one for one in ()), TypeError, "generator"),
    (lambda: {"\0": 1}, assent.Error, "NUL"), (lambda: [10 ** 400], assent.Error, "double"),
    (lambda: json.loads("[" * 26 + "]" * 26), assent.Error, "nested"), (lambda: "assent-sealed:1:", assent.Error, "sealed"),
    (lambda: refuse(503), assent.Refused, "sold")])
def test_another_failure_leaves_the_message_to_the_broker(consumer, then, error, cause):
    async def test():
        consumer.then = then
        with pytest.raises(error, match=cause):
            await consumer.deliver(*consumer.sign())
        (sent,) = consumer.acknowledgements
        assert (sent["outcome"], sent["seen"]) == ("error", 0) and cause in sent["error"]
        consumer.then = lambda: "x" * ((64 << 10) - 2)
        for _ in range(2):
            assert await consumer.deliver(*consumer.sign()) == {"outcome": "success", "result": consumer.then(), "seen": 7}

    consumer.run(test)


@SOME
def test_a_failing_message_ends_once_nothing_waits_for_it(consumer):
    async def test():
        consumer.then, consumer.refusal = lambda: 1 / 0, "FORBIDDEN"
        with pytest.raises(ZeroDivisionError):
            await consumer.deliver(*consumer.sign())
        consumer.refusal = "CONFLICT"
        await consumer.deliver(*consumer.sign())
        assert [sent["outcome"] for sent in consumer.acknowledgements] == ["error", "error"]
        consumer.then, consumer.refusal = lambda: None, ""
        assert (await consumer.deliver(*consumer.sign()))["outcome"] == "failure"  # a copy is barred
        assert await consumer.deliver(*consumer.sign(token=6)) == {"outcome": "success", "seen": 7}

    consumer.run(test)


@SOME
def test_a_table_of_an_earlier_release_serves_steps_without_results(consumer):
    async def test():
        consumer.server.run(f"alter table {consumer.table} drop column result")
        with pytest.raises(assent.Error, match=f"run alter table {consumer.table} add column result (medium)?text"):
            await consumer.deliver(*consumer.sign())
        consumer.then = lambda: None
        for _ in range(2):
            assert await consumer.deliver(*consumer.sign()) == {"outcome": "success", "seen": 7}
        assert (await consumer.deliver(*consumer.sign("compensate", 6)))["seen"] == 0

    consumer.run(test)


@ONE
@pytest.mark.parametrize("known, result", [({"resultKind": "JSON", "result": 1}, 1), ({"resultKind": "UNKNOWN"}, RESULT)])
def test_an_envelope_is_opened(consumer, known, result):
    async def test():
        headers, body = consumer.sign(body='{"payload": 7, "results": {"pay": "€"}}'.encode(), form="envelope")
        await consumer.deliver({name: value.decode("latin-1") for name, value in headers}, body.decode())  # as from pika
        await consumer.deliver(*consumer.sign("compensate", 6, json.dumps({"payload": 7} | known).encode(), "envelope"))

    consumer.run(test)
    assert [(call.payload, call.results, call.result) for call in consumer.calls] == [(7, {"pay": "€"}, None), (7, {}, result)]


@ONE
def test_a_binary_payload_arrives_as_bytes(consumer):
    async def test():
        await consumer.deliver(*consumer.sign(body=b"\0\xff", form="binary"), action=consumer.calls.append)
        await consumer.deliver(*consumer.sign("compensate", 6, b'{"payload":null,"payloadBase64":"AP8="}', "envelope"),
                               compensate=consumer.calls.append)
        with pytest.raises(assent.Refused, match="as bytes"):
            await consumer.deliver(consumer.sign(body=b"a", form="binary")[0], "a")

    consumer.run(test)
    assert [call.payload for call in consumer.calls] == [b"\0\xff"] * 2


@ONE
def test_a_wrong_message_runs_and_acknowledges_nothing(consumer):
    async def test():
        headers, body = consumer.sign()
        for message, cause in [
            ((None, body), "no step of a saga"), ((dict(headers) | {"Assent-Body": None}, body), "no step of a saga"),
            ((headers[:-1], body), "no Assent-Signature"), ((headers, b"8"), "does not match"),
            ((dict(headers) | {"Assent-Body": "envelope"}, body), "does not match"),
            ((dict(headers) | {"Assent-Xid": b"\xff"}, body), "does not match"),
            (consumer.sign(Branch=""), "Assent-Branch is missing"), (consumer.sign(token="x"), "Assent-Token"),
            (consumer.sign("confirm"), "no function for the operation 'confirm'"),
            (consumer.sign(body=b"{"), "not the JSON"), (consumer.sign(form="envelope"), "not the JSON"),
            (consumer.sign(Namespace="other"), "a client of the namespace 'other'"),
        ]:
            with pytest.raises(assent.Refused, match=cause):
                await consumer.deliver(*message)
        with pytest.raises(assent.Refused, match="no function for the operation 'compensate'"):
            await consumer.deliver(*consumer.sign("compensate"), compensate=None)
        assert consumer.acknowledgements == []
        with pytest.raises(ValueError, match="already has a transaction"), transaction.atomic("bank"):
            await consumer.deliver(headers, body)
        with pytest.raises(TypeError, match="an async function needs AsyncGuard"):
            await consumer.deliver(headers, body, action=consumer.work)
        assert consumer.calls == [] and {sent["outcome"] for sent in consumer.acknowledgements} == {"error"}
        consumer.guard = assent.Guard(key=None, table=consumer.table)
        assert (await consumer.deliver(headers[:-1], body))["seen"] == 7

    consumer.run(test)


@ONE
def test_only_a_final_refusal_of_the_acknowledgement_finishes_the_message(consumer, caplog):
    async def test():
        consumer.refusal = "FORBIDDEN"
        with pytest.raises(assent.Error, match="FORBIDDEN"):
            await consumer.deliver(*consumer.sign())
        for consumer.refusal in "TXN_DECIDED", "CONFLICT", "TXN_NOT_FOUND", "INVALID":
            assert (await consumer.deliver(*consumer.sign()))["result"] == RESULT
            assert consumer.refusal in caplog.text

    consumer.run(test)
    assert (len(consumer.calls), consumer.read()) == (1, 7)


@pytest.fixture
def accepted(assent_client):
    """Submits a saga with one step, and returns the call of that step, which has been accepted."""
    calls = queue.Queue()
    with servers.serve(lambda request: calls.put(request) or (202, b"")) as url:
        assent_client.saga([assent.Step(url, payload=7, acknowledge_ms=90_000, keep_result=True)], on_failure="compensate")
        yield calls.get(timeout=90)


@pytest.mark.parametrize("outcome, status", [({"result": {"seat": 12}}, "COMMITTED"), ({"error": "sold out"}, "ROLLED_BACK")])
def test_work_that_ends_later_is_acknowledged(assent_client, accepted, outcome, status):
    xid, branch = accepted.headers["Assent-Xid"], accepted.headers["Assent-Branch"]
    with pytest.raises(assent.Error, match="TXN_NOT_FOUND"):
        assent_client.acknowledge("another", branch, **outcome)
    assent_client.acknowledge(xid, branch, **outcome)
    state = assent_client.state(xid, wait=90)
    assert (state.status, state.results.get(branch)) == (status, outcome.get("result"))


@pytest.mark.parametrize("action, status", [(lambda call: call.payload, "COMMITTED"), (lambda call: refuse(), "ROLLED_BACK")])
def test_the_cluster_takes_the_acknowledgement_of_a_message(assent_client, accepted, sqlite, action, status):
    guard, headers = assent.Guard(key=None, table="steps"), dict(accepted.headers) | {"Assent-Body": "payload"}
    guard.create_table(sqlite.connect)
    for _ in range(2):
        guard.handle_step(sqlite.connect, headers, accepted.body, client=assent_client, action=action)
    state = assent_client.state(headers["Assent-Xid"], wait=90)
    assert (state.status, list(state.results.values())) == (status, [7] * (status == "COMMITTED"))


def test_an_operator_frees_the_queue(assent_client, accepted, sqlite):
    guard, headers = assent.Guard(key=None, table="steps"), dict(accepted.headers) | {"Assent-Body": "payload"}
    guard.create_table(sqlite.connect)
    with pytest.raises(ZeroDivisionError):
        guard.handle_step(sqlite.connect, headers, accepted.body, client=assent_client, action=lambda call: 1 / 0)
    path = f"transaction/{headers['Assent-Xid']}"
    assert "ZeroDivisionError" in assent_client.request("GET", path)["branches"][0]["lastError"]
    assent_client.request("POST", f"{path}/back", {"by": "ann", "reason": "it cannot succeed"})
    guard.handle_step(sqlite.connect, headers, accepted.body, client=assent_client, action=lambda call: 1 / 0)
    assert assent_client.request("GET", path)["outcome"] == ""


def test_the_cluster_takes_the_deepest_result(assent_client, accepted):
    result = json.loads("[" * step_messages.RESULT_DEPTH_MAX + "[]" + "]" * step_messages.RESULT_DEPTH_MAX)
    step_messages.check_value(result)
    assent_client.acknowledge(accepted.headers["Assent-Xid"], "01", result=result)


def test_the_cluster_sends_a_binary_payload(assent_client):
    calls = []
    with servers.serve(lambda request: calls.append(request) or (200, b"1")) as url:
        steps = [assent.Step(url, payload=b"\0\xff", keep_result=True), assent.Step(url, payload=b"\0\xff", use_results=["01"])]
        assert assent_client.saga(steps, wait=90).status == "COMMITTED"
    assert [call.headers["Content-Type"] for call in calls] == ["application/octet-stream", "application/json"]
    assert calls[0].body == b"\0\xff"
    assert json.loads(calls[1].body) == {"payload": None, "payloadBase64": "AP8=", "results": {"01": 1}}


def test_a_delayed_message_is_cancelled(assent_client):
    xid = assent_client.message([assent.Step("http://127.0.0.1:1/")], delay_ms=3_600_000).xid
    assent_client.cancel_message(xid, "paid")
    assert assent_client.state(xid).status == "ROLLED_BACK"
