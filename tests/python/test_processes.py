"""What the conformance suite leaves to this library's processes: synchronous sessions, types, tenants and misuse."""
import asyncio
import contextlib
import contextvars
import dataclasses
import re
import secrets
import threading
from datetime import UTC, datetime, timedelta
from decimal import Decimal

import django.conf
import django.db
import fastapi
import pytest
import sqlalchemy
from processes import free_ports, until
from servers import SOURCES
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from test_deciding_callers import Orders
from test_frameworks import serve_asgi
from test_steps import Shop as WebShop

import assent
import assent.django
import assent.fastapi
from assent._integrations import asgi
from assent._processes import slots

tenant = contextvars.ContextVar("tenant", default="")
GO = assent.Signal("go")


@dataclasses.dataclass
class Price:
    amount: Decimal
    rate: float


class Shop:
    def __init__(self, server, cluster):
        self.engine, self.server = sqlalchemy.create_engine(server.url), server
        self.sessions, self.client = orm.sessionmaker(self.engine), cluster.client
        self.steps = assent.Steps(self.sessions, context=[tenant])
        self.outbox, self.events = assent.Outbox(self.client, "shop"), []

    def process(self, **options):
        return assent.process(self.steps, self.client if self.server.name == "sqlite" else self.outbox, **options)

    def step(self, name, error=None):
        def work(session, order: int) -> str:
            if error:
                raise error
            self.events.append(name)
            return name

        work.__name__ = name
        return self.steps.saga_step(compensate=lambda session: self.events.append(f"undo {name}"))(work)


@pytest.fixture
def shop(request, assent_cluster):
    shop = Shop(request.getfixturevalue(getattr(request, "param", "sqlite")), assent_cluster)
    yield shop
    shop.engine.dispose()


def for_servers(*names):
    return pytest.mark.parametrize("shop", names, indirect=True)


def find_unused_address():
    return f"127.0.0.1:{free_ports(1)[0]}"


def read_example(page, start):
    text = (SOURCES / "docs" / page).read_text()
    return re.search(rf"(?s){start}\n(.*?)\n(```|EOF)\n", text)[1]


def test_the_tutorials_process_has_at_most_40_lines():
    assert len(read_example("build/processes.md", "cat > orders.py <<'EOF'").splitlines()) <= 40


@for_servers("postgresql", "mariadb")
def test_the_order_of_the_manual(shop, assent_cluster):
    def record(name):
        def note(session, order: int):
            shop.events.append(name)

        note.__name__ = name
        return note

    names = {name: record(name) for name in ("ask_for_approval", "remind_customer", "close_order")}
    names |= {"assent": assent, "steps": shop.steps, "outbox": shop.outbox, "datetime": datetime, "timedelta": timedelta,
              "refund": lambda session, value: shop.events.append(f"refund {value}"),
              "order_from_supplier": shop.step("supplier", assent.Refused("none")), "order_from_partner": shop.step("partner")}
    exec(read_example("build/processes.md", "reminds the customer:\n\n```python"), names)
    fulfil = names["fulfil"]
    with shop.sessions() as session:
        assert fulfil.using(session).start("lost", 1, 1, datetime.now(UTC)) is None
        session.rollback()
        inside = fulfil.using(session, business_key="17")
        inside.start("order", 17, 200_000, datetime.now(UTC) + timedelta(days=7))
        inside.signal("order", names["paid"], "card")
        inside.signal("order", names["approval"], True)
        session.commit()
    assent_cluster.skip(timedelta(days=6, hours=1))
    state = fulfil.status("order")
    assert (state.status, state.result, len(state.journal), state.current["kind"]) == ("ACTIVE", None, 7, "sleep")
    assert shop.client.request("GET", "transaction/order")["businessKey"] == "17"
    fulfil.cancel("order", "too late")
    assert fulfil.status("order", wait=60).reason == "too late"
    assert shop.events == ["ask_for_approval", "partner", "remind_customer", "undo partner", "refund card", "close_order"]
    with pytest.raises(assent.Error, match="TXN_NOT_FOUND"):
        fulfil.status("lost")


def test_each_run_gets_the_same_typed_values_clock_and_tenant(shop, assent_cluster):
    offer, seen = assent.Signal("offer", Price), []

    def double(session, price: Price) -> Price:
        return Price(2 * price.amount, price.rate)

    @shop.process(signals=[offer, GO], version=3, undo=lambda session: seen.append(tenant.get()))
    def bargain(run, price: Price) -> list[Price]:
        prices, started = [price, run.call(double, price), run.wait(offer)], run.now
        run.sleep(timedelta(days=1))
        seen.append((prices, run.now - started >= timedelta(days=1), run.now, run.version, run.xid, tenant.get()))
        run.wait(GO)
        return prices

    prices = [Price(Decimal("0.10"), 0.1), Price(Decimal("0.20"), 0.1), Price(Decimal(7), 1.5)]
    with tenant.set("north"):
        assert bargain.start("one", prices[0]) is True and bargain.start("one", prices[0]) is False
        bargain.start("two", prices[0])
    assert [bargain.signal("one", offer, prices[2], id="1") for _ in range(2)] == ["STORED", "REPEATED"]
    assent_cluster.skip(timedelta(days=2))
    bargain.signal("one", GO)
    assert bargain.status("one", wait=60).result == prices
    assert seen == [(prices, True, seen[0][2], 3, "one", "north")] * 2
    bargain.cancel("two")
    assert (bargain.status("two", wait=60).status, seen[-1]) == ("ROLLED_BACK", "north")


def test_a_call_is_repeated_unless_it_is_refused(shop, assent_cluster):
    refusing, attempts = shop.step("refusing", assent.Refused("none", 402)), []

    def swallow(session):
        try:
            refusing(1)
        except assent.Refused:
            attempts.append("swallow")

    def translate(session):
        attempts.append("translate")
        raise KeyError from assent.Refused("none")

    def fail(session):
        attempts.append("fail")
        raise KeyError

    @shop.process()
    def collect(run) -> list[tuple[bool, str]]:
        failures = []
        for function in swallow, translate, fail:
            try:
                run.call(function, retry=timedelta(minutes=1))
            except assent.CallFailed as failure:
                failures.append((failure.refused, failure.message))
        return failures

    collect.start("one")
    assent_cluster.skip(timedelta(minutes=5), allow_failures=True)
    failures = collect.status("one").result
    assert [refused for refused, _ in failures] == [True, True, False]
    assert failures[2][1] == "KeyError"
    assert attempts[:4] == ["swallow", "translate", "fail", "fail"]


def test_a_failed_hook_does_not_repeat_its_call(shop, caplog):
    def work(session) -> int:
        sqlalchemy.event.listen(session, "after_commit", lambda _: 1 / 0)
        shop.events.append("work")
        return 7

    once = shop.process(name="once")(lambda run: run.call(work))
    once.start("one")
    assert (once.status("one", wait=60).result, shop.events) == (7, ["work"])
    assert "one of its hooks has failed" in caplog.text


def await_error(process, xid):
    return until(lambda: process.status(xid).error, "the process stops")


@pytest.mark.parametrize("misuse, error", [("thread", "only the function"), ("value", "the value of go does not fit"),
                                           ("result", "the result of the process cannot be stored")])
def test_misuse_stops_a_process_until_it_is_corrected(shop, assent_cluster, misuse, error):
    signal, reserve = assent.Signal("go", str if misuse == "value" else int), shop.step("reserve")

    @shop.process(signals=[signal])
    def work(run) -> int:
        run.call(reserve, 1)
        if misuse == "thread":
            (thread := threading.Thread(target=pytest.raises, args=[BaseException, run.sleep, 1])).start()
            thread.join()
        value = run.wait(signal)
        return "text" if misuse == "result" else value

    work.start("one")
    shop.client.request("POST", "process/signal", {"xid": "one", "name": "go", "value": 5})
    assert error in await_error(work, "one")
    misuse, signal.kind = "", int
    assent_cluster.skip(timedelta(hours=1))
    assert (work.status("one").result, shop.events) == (5, ["reserve"])


def test_an_async_process_makes_one_operation_at_a_time(assent_cluster, postgresql):
    async def main():
        engine = create_async_engine(postgresql.url)

        @assent.process(assent.Steps(async_sessionmaker(engine)), assent.AsyncClient(find_unused_address()))
        async def parallel(run):
            await asyncio.gather(run.sleep(1), run.sleep(2))

        await parallel.start("one")
        with pytest.raises(TypeError, match="await wait_until_idle_async"):
            assent_cluster.wait_until_idle()
        assert "only the function" in await asyncio.to_thread(until_error)
        await engine.dispose()

    def until_error():
        return until(lambda: assent_cluster.client.request("GET", "process/one").get("error"), "the process stops")

    asyncio.run(main())


@pytest.mark.parametrize("is_last", [False, True])
@pytest.mark.filterwarnings("ignore:coroutine .* was never awaited")
def test_a_call_that_is_not_awaited_stops_its_process(assent_cluster, postgresql, is_last):
    async def note(session, text: str):
        events.append(text)

    async def main():
        engine = create_async_engine(postgresql.url)

        @assent.process(assent.Steps(engine), assent.AsyncClient(find_unused_address()))
        async def ship(run):
            run.call(note, "check")
            is_last or await run.call(note, "ship")

        await ship.start("one")
        with pytest.raises(assent.Error, match=r"run.call\(\) was called, but not awaited"):
            await assent_cluster.wait_until_idle_async()
        assert ((await ship.status("one")).status, events) == ("ACTIVE", [])
        await engine.dispose()

    events = []
    asyncio.run(main())


def test_a_set_is_refused_and_a_stored_one_stops_its_process(shop, assent_cluster):
    @shop.process()
    def reserve(run, items: list[set[str]]): ...

    with pytest.raises(assent.Error, match="the order of a set"):
        reserve.start("one", [{"a"}])
    reserve._declaration.store_input = lambda *_: {"items": [["a"]]}
    reserve.start("one", [{"a"}])
    assert "the order of a set" in await_error(reserve, "one")


@for_servers("postgresql", "mariadb", "sqlite")
def test_the_attempts_of_a_step_have_the_id_and_arguments_of_the_first(shop, assent_cluster):
    @shop.steps.saga_step(compensate=lambda session, committed: shop.events.append("void"), always_compensate=True)
    def charge(session, price: Price, order) -> Price:
        shop.events.append((assent.get_step_id(), price, order))
        if len(shop.events) < 3:
            raise TimeoutError
        return price

    @shop.process()
    def pay(run) -> Price:
        return run.call(charge, Price(Decimal(len(shop.events)), 0.1), Decimal(7))

    pay.start("one")
    assent_cluster.wait_until_idle()
    assert (pay.status("one").result, shop.events) == (Price(Decimal(0), 0.1), [shop.events[0]] * 3)


@for_servers("postgresql", "mariadb")
def test_an_undo_runs_a_step_with_a_pool_of_one_connection(shop, assent_cluster):
    def undo(session):
        restock(1)
        if len(shop.events) == 1:
            raise KeyError

    engine = sqlalchemy.create_engine(shop.server.url, pool_size=1, max_overflow=0)
    shop.steps = assent.Steps(engine)
    restock, process = shop.step("restock"), shop.process(name="idle", undo=undo, signals=[GO])(lambda run: run.wait(GO))
    process.start("one")
    process.cancel("one")
    assent_cluster.wait_until_idle()
    assert (process.status("one").status, sorted(shop.events)) == ("ROLLED_BACK", ["restock", "restock", "undo restock"])
    engine.dispose()


def test_slow_calls_hold_neither_other_processes_nor_callbacks(assent_node, postgresql, monkeypatch):
    def block(session):
        entered.append(1)
        assert released.wait(120)

    monkeypatch.setattr(asgi, "CALLBACK_THREADS", 1)
    monkeypatch.setattr(slots, "UNLIMITED_POOL_SLOTS", 2)
    app, entered, released, prefix = fastapi.FastAPI(), [], threading.Event(), secrets.token_hex(4)
    with serve_asgi(app) as url, assent.Client(assent_node.url, timeout=90) as client:
        steps = assent.Steps(sqlalchemy.create_engine(postgresql.url, poolclass=sqlalchemy.NullPool), url=url, key="k" * 32)
        slow = assent.process(steps, client, name="slow")(lambda run: run.call(block))
        quick = assent.process(steps, client, name="quick")(lambda run: run.call(lambda session: 7, name="seven"))
        step = steps.saga_step(compensate=lambda session: None, name="step")(lambda session: None)
        app.add_middleware(assent.fastapi.JoinMiddleware, steps=steps, client=client)
        try:
            for number in range(2):
                slow.start(f"{prefix}-{number}")
            until(lambda: len(entered) == 2, "both calls are running")
            quick.start(prefix)
            with pytest.raises(KeyError), client.transaction("TCC") as tx:
                step()
                raise KeyError
            assert (quick.status(prefix, wait=60).result, client.state(tx.xid, wait=60).status) == (7, "ROLLED_BACK")
        finally:
            released.set()
        assert [slow.status(f"{prefix}-{number}", wait=60).status for number in range(2)] == ["COMMITTED"] * 2


@for_servers("postgresql")
def test_a_command_must_share_the_outcome_of_its_surroundings(shop, assent_cluster):
    idle = shop.process(name="idle")(lambda run: None)
    without_outbox = assent.process(shop.steps, shop.client, name="plain")(lambda run: None)

    @shop.steps.saga_step(compensate=lambda session: None)
    def start_in_step(session):
        idle.using(session).start("step")

    with shop.sessions() as session:
        with pytest.raises(assent.Error, match="a step cannot start"), shop.client.transaction(decided_by=session):
            idle.start("rolled back")
            start_in_step()
        with pytest.raises(assent.Error, match="inside a block of assent"), shop.client.transaction("TCC"):
            idle.start("block")
        with pytest.raises(assent.Error, match="declare the process with an Outbox"):
            without_outbox.using(session).start("plain")
        session.execute(sqlalchemy.text("insert into account values ('process', 1)"))
        with pytest.raises(assent.Error, match="inside a transaction of SQLAlchemy"):
            idle.start("forgotten")
        with assent.outside():
            assert idle.start("deliberate") is True
    assent_cluster.wait_until_idle()
    found = shop.client.request("GET", "transactions", {"mode": "WORKFLOW"})["transactions"]
    assert [one["xid"] for one in found] == ["deliberate"]
    with pytest.raises(assent.Error, match="a process of the name idle"):
        without_outbox.status("deliberate")


def test_django_serves_a_large_journal_and_refuses_a_call_in_atomic(assent_node, postgresql, monkeypatch):
    web, is_enclosed = WebShop("wsgi-psycopg-postgresql", postgresql, assent_node.url), True

    def echo(text: str) -> str:
        return text

    def work(run, text: str) -> int:
        with django.db.transaction.atomic("steps") if is_enclosed else contextlib.nullcontext():
            return len(run.call(echo, text))

    monkeypatch.setattr(django.conf.settings, "DATA_UPLOAD_MAX_MEMORY_SIZE", 1000, raising=False)
    monkeypatch.setattr(work, "__module__", "test_steps")  # as in ASSENT_STEPS
    with web.serve_django():
        monkeypatch.setattr(web.steps, "_is_serving", False)
        process = assent.django.process(web.client, using="steps")(work)
        assert [process.start(web.account, "x" * 2000) for _ in range(2)] == [True, False]
        assert "must commit by itself" in await_error(process, web.account)
        is_enclosed = False
        assert process.status(web.account, wait=120).result == 2000


def test_bad_declarations_and_arguments_are_refused():
    steps = assent.Steps(sqlalchemy.create_engine("sqlite://"), url=f"http://{find_unused_address()}", key="k" * 32)
    client = assent.Client(find_unused_address())

    def work(run, order: int, price: Decimal = Decimal(1)): ...

    async def work_async(run): ...

    for function, options, error in [
            (work, {"undo": lambda session, other: None}, "has the parameter other"),
            (work, {"signals": [GO, GO]}, "the same name"), (work, {"signals": ["go"]}, "list of assent.Signal"),
            (work, {"version": -1}, "version"), (work, {"name": "a b"}, "not the name of a process"),
            (lambda run, value: None, {"name": "a", "signals": [assent.Signal("a", undo=lambda session: None)]}, "rename"),
            (lambda: None, {"name": "a"}, "must take the run"), (work_async, {}, "must be synchronous")]:
        with pytest.raises((TypeError, ValueError), match=error):
            assent.process(steps, client, **options)(function)
    with pytest.raises(TypeError, match="needs an Outbox or Client"):
        assent.process(steps, assent.AsyncClient(find_unused_address()))(work)
    process = assent.process(steps, client, signals=[GO])(work)
    with pytest.raises(ValueError, match="needs no undo"):
        assent.Signal("a", undo=lambda session: None, harmless=True)
    with pytest.raises(ValueError, match="two processes"):
        assent.process(steps, client)(work)
    for command, error in [(lambda: process.start(17, 1), "must be a str"), (lambda: process.start("a"), "missing"),
                           (lambda: process.start("a", 1, 0.5), "the argument price"),
                           (lambda: process.signal("a", GO, 1), "the value of the signal go"),
                           (lambda: process.cancel("a\n"), "control characters")]:
        with pytest.raises((TypeError, assent.Error), match=error):
            command()


@pytest.mark.parametrize("framework", ["fastapi", "wsgi"])
@pytest.mark.parametrize("is_kept", [False, True])
def test_a_start_takes_the_steps_unless_a_savepoint_rolls_it_back(assent_cluster, postgresql, monkeypatch, framework, is_kept):
    async def check_out():
        async with web.decide():
            await web.call(web.saga, 5)
            savepoint = django.db.transaction.atomic("steps") if web.is_django else web.handle.begin_nested()
            with contextlib.suppress(KeyError), savepoint:
                taking.start("one")
                with pytest.raises(assent.Error, match="only one process"):
                    taking.start("two")
                is_kept or {}["it is rolled back"]

    def wait(run):
        run.wait(GO)

    web = Orders(f"{framework}-psycopg-postgresql", postgresql, find_unused_address())
    web.caller, wait.__module__ = assent_cluster.client, "test_steps"
    with web.serve_django() if web.is_django else web.serve_fastapi():
        monkeypatch.setattr(web.steps, "_is_serving", False)
        outbox = assent.Outbox(web.caller, "shop")
        declare = assent.django.process(outbox, using="steps", signals=[GO]) if web.is_django else (
            assent.process(web.steps, outbox, signals=[GO]))
        taking = declare(wait).using(take_steps=True)
        with pytest.raises(assent.Error, match="take_steps needs"):
            taking.start("direct")
        web.run(check_out)
        assent_cluster.wait_until_idle()
        assert [one.xid for one in taking.list(waiting_for=GO)] == ["one"] * is_kept
        if is_kept:
            taking.cancel("one")
        web.check(web.tx, *(("ROLLED_BACK", 100) if is_kept else ("COMMITTED", 105)))


def test_a_synchronous_process_restarts_and_is_checked(shop, assent_cluster):
    stop, charge, is_changed = assent.Signal("stop", str), shop.step("charge"), False

    @shop.process(signals=[GO, stop])
    def subscribe(run, month: int) -> str:
        run.sleep(1) if is_changed else run.call(charge, month)
        run.commit()
        signal, reason = run.wait_any(GO, stop, until=run.now + timedelta(days=30))
        return reason if signal is stop else run.restart(month + 1)

    subscribe.start("one", 1)
    subscribe.signal("one", GO)
    assent_cluster.wait_until_idle()
    assert subscribe.check() == []
    is_changed = True
    assert subscribe.check() == [
        assent.StoppingProcess("one", "at position 0, the journal has a call of charge, but the code has a sleep")]
    is_changed = False
    subscribe.signal("one", stop, "moved")
    assert (subscribe.status("one", wait=60).result, shop.events) == ("moved", ["charge"] * 2)
