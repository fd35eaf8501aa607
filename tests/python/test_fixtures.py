"""The helpers for an application's tests, and the traces that callbacks and messages continue."""
import concurrent.futures
import os
import subprocess
import sys
import time
from datetime import UTC, datetime

import pytest
import sqlalchemy
import stacks
from django.db import transaction
from opentelemetry import trace
from servers import SOURCES
from sqlalchemy import orm
from test_processes import GO, Shop, find_unused_address

import assent
import assent.testing
from assent._base.blocking import run
from assent._base.harness import harness
from assent._testing import locks, node


@pytest.mark.parametrize("project, command", [("fastapi_shop", ["pytest", "-q", "-passent.testing", "-pno:cacheprovider"]),
                                              ("django_shop", ["django", "test", "--settings=settings"])])
def test_the_example_projects(postgresql, project, command):
    """With pytest, two workers share the database."""
    def run_tests(*arguments):
        return subprocess.run([sys.executable, "-m", *command, *arguments], cwd=SOURCES / "tests/projects/python" / project,
                              env=os.environ | variables, check=False, timeout=300)

    workers = [("-k", "not node")] * 2 if project == "fastapi_shop" else [()]
    postgresql.run("drop table if exists stock, orders")
    variables = {"PGHOST": "127.0.0.1", "PGPORT": str(postgresql.port), "PGUSER": "assent"}
    try:
        with concurrent.futures.ThreadPoolExecutor() as pool:
            runs = [pool.submit(run_tests, *arguments) for arguments in workers]
        assert [one.result().returncode for one in runs] == [0] * len(workers)
        if project == "fastapi_shop":
            assert run_tests("-k", "node").returncode == 0
    finally:
        postgresql.run("drop table if exists stock, orders")


@pytest.fixture
def as_in_a_users_test(monkeypatch):
    monkeypatch.setattr(harness, "is_active", True)


@pytest.fixture
def offline(sqlite, as_in_a_users_test):
    """A shop whose client has the address of no node."""
    cluster = type("Absent", (), {"client": assent.Client(find_unused_address(), timeout=600)})
    shop = Shop(sqlite, cluster)
    yield shop
    shop.engine.dispose()


def test_work_without_a_node_fails_at_once_and_names_the_fixture(offline):
    reserve = offline.step("reserve")
    with pytest.raises(assent.Error, match="assent_cluster"), offline.client.transaction("TCC"):
        pass
    with assent.testing.record(), pytest.raises(assent.Error, match="assent_cluster"), offline.client.transaction("TCC"):
        reserve(1)
    with offline.sessions() as session, pytest.raises(assent.Error, match=r"SQLite.*record\(\)"):
        offline.outbox.send(session, "kafka://events/orders")


@pytest.mark.parametrize("helper", [assent.testing.record, assent.testing.mock_services])
def test_a_helper_records_and_accepts_both_kinds_of_blocks(offline, helper):
    process = assent.process(offline.steps, offline.outbox, name="idle")(lambda run, order: None)
    with helper() as recording, offline.sessions() as session:
        with offline.client.transaction(decided_by=session):
            offline.outbox.send(session, "kafka://events/orders", {"order": 1}, key=1)
            process.start("one", 1)
        with offline.client.transaction() as tx:
            pass
        process.cancel("one", "why not")
    assert tx.state.status == "COMMITTED"
    assert recording.messages == [assent.testing.SentMessage("kafka://events/orders", {"order": 1}, "1")]
    assert [(one.verb, one.arguments) for one in recording.processes] == [
        ("start", {"order": 1}), ("cancel", {"reason": "why not"})]


@pytest.mark.parametrize("refund", [5, 4])
def test_check_steps_accepts_a_transaction_and_a_message(offline, sqlite, refund):
    sqlite.run("insert into account values ('a', 100)")

    def add(session, amount):
        session.execute(sqlalchemy.text(f"update account set balance = balance + {amount}"))
        offline.outbox.send(session, "kafka://events/balances", amount)

    debit = offline.steps.saga_step(compensate=lambda session: add(session, refund), name="debit")(
        lambda session: add(session, -5))

    def pay():
        with offline.client.transaction():
            debit()

    with assent.testing.record() as recording:
        if refund == 5:
            assert assent.testing.check_steps(pay, lambda: sqlite.run("select balance from account")) == [(95,)]
            assert [message.payload for message in recording.messages] == [-5]
        else:
            with pytest.raises(AssertionError, match="after the compensation"):
                assent.testing.check_steps(pay, lambda: sqlite.run("select balance from account"))


def test_a_test_case_that_never_commits_is_refused(postgresql, assent_cluster):
    run((layer := stacks.Django("psycopg", postgresql)).open())
    (atomic := transaction.atomic(layer.handle))._from_testcase = True
    with atomic, pytest.raises(assent.Error, match="ClusterTestCase"):
        assent.Outbox(assent_cluster.client, "shop").send(layer.handle, "kafka://events/orders")
    run(layer.close())


def test_a_compensation_and_a_message_continue_the_trace(postgresql, assent_cluster):
    engine, traces = sqlalchemy.create_engine(postgresql.url), []
    steps, client = assent.Steps(engine), assent.Client(f"https://{find_unused_address()}", token="secret")

    @steps.saga_step(compensate=lambda session: traces.append(trace.get_current_span().get_span_context().trace_id))
    def reserve(session): ...

    span = trace.NonRecordingSpan(trace.SpanContext(0xABC, 0xDEF, is_remote=False, trace_flags=trace.TraceFlags(1)))
    with trace.use_span(span), orm.Session(engine) as session:
        with pytest.raises(KeyError), client.transaction(decided_by=session):
            reserve()
            raise KeyError
        xid = assent.Outbox(client, "shop").send(session, "kafka://events/orders", b"\xff", headers={"Kind": "bytes"})
        session.commit()
    [message] = assent_cluster.list_messages()
    assert (message.xid, message.payload, message.headers["Kind"], traces) == (xid, b"\xff", "bytes", [0xABC])
    assert f"{0xABC:032x}" in str(client.request("GET", f"transaction/{xid}"))
    engine.dispose()


def test_the_fixture_uses_a_given_node_and_reports_a_missing_program(monkeypatch):
    monkeypatch.setenv("ASSENTD", "/absent/assentd")
    with pytest.raises(FileNotFoundError, match="/absent/assentd"), node.run_node():
        pass
    monkeypatch.setenv("ASSENTD", "false")
    with pytest.raises(RuntimeError, match="did not start"), node.run_node():
        pass
    monkeypatch.setenv("ASSENT_TEST_ENDPOINTS", "127.0.0.1:9")
    with node.run_node() as endpoints:
        assert endpoints == "127.0.0.1:9"


def test_a_callback_that_keeps_failing_is_reported(sqlite, assent_cluster):
    shop = Shop(sqlite, assent_cluster)
    step = shop.steps.saga_step(compensate=lambda session: 1 / 0, name="broken")(lambda session: None)
    with pytest.raises(KeyError), shop.client.transaction("TCC", wait=0):
        step()
        raise KeyError
    for wait in assent_cluster.wait_until_idle, assent_cluster.skip:
        wait(60, allow_failures=True)
        with pytest.raises(assent.Error, match="keeps failing.*ZeroDivisionError"):
            wait(60)


def test_a_test_may_freeze_its_clock(sqlite, assent_cluster, monkeypatch):
    """It replaces what freezegun does."""
    shop, frozen = Shop(sqlite, assent_cluster), type("FakeDatetime", (datetime,), {"__module__": "freezegun.api"})
    reserve, now = shop.step("reserve"), frozen(2001, 2, 3, tzinfo=UTC)

    @shop.process(signals=[GO])
    def order(run, placed: frozen):
        run.call(lambda session: reserve(1), name="reserve")
        run.wait(GO, 60)

    with monkeypatch.context() as patch:
        for name in "time", "monotonic":
            patch.setattr(time, name, now.timestamp)
        order.start("one", now)
        assert order.status("one", wait=0.1).status == "ACTIVE"
        assent_cluster.skip(61)
    assert (order.status("one").status, shop.events) == ("ROLLED_BACK", ["reserve", "undo reserve"])


def test_a_worker_that_cannot_get_its_database_names_the_cause(monkeypatch):
    monkeypatch.setattr(locks, "WAIT_SECONDS", 0.01)
    first, second, name = locks.Locks(), locks.Locks(), f"the database {find_unused_address()}"
    first.acquire(name)
    with pytest.raises(TimeoutError, match=f"another test process has been using {name}"):
        second.acquire(name)
    first.close()
    second.acquire(name)
    second.close()
