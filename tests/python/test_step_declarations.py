"""What a step refuses at its declaration, at the service's start and before it runs, and what a deployment may change."""
import asyncio
import collections
import contextlib
import contextvars
import dataclasses
import datetime
import enum
import functools
import inspect
import secrets
import sqlite3
import threading
import types
import typing
import uuid
import zoneinfo
from decimal import Decimal

import asgiref.local
import django.conf
import django.core.exceptions
import django.db.models
import django.http
import fastapi
import pydantic
import pytest
import sqlalchemy
import stacks
import starlette.applications
import uvicorn
from django.utils.datastructures import MultiValueDict
from processes import until
from requests.structures import CaseInsensitiveDict
from sqlalchemy import orm
from test_frameworks import serve_asgi
from test_propagation import KEY, create_http

import assent
import assent.django
import assent.fastapi
import assent.testing
from assent import _sqlalchemy, _values
from assent._blocking import run
from assent._step_checks import Trial

ENGINE = sqlalchemy.create_engine("sqlite://")
FARE = 1


def undo(session):
    pass


def generate(session):
    yield


async def work_async(session):
    pass


def take_session(session=fastapi.Depends(orm.Session)):
    pass


def take_no_session(item: str):
    pass


class Service:
    def work(self, session):
        pass

    async def __call__(self, session):
        pass


@pytest.mark.parametrize("function, options, message", [
    (generate, {}, "generator"), (contextlib.contextmanager(generate), {}, "generator"), (work_async, {}, "must be synchronous"),
    (undo, {"compensate": work_async}, "both be async"), (Service.work, {}, "is a method"),
    (undo, {"compensate": Service()}, "both be async"),
    (staticmethod(undo), {}, "must be functions"), (take_session, {}, "route's decorator above"),
    (take_no_session, {}, "first parameter"), (lambda: None, {}, "first parameter"),
    (lambda session, *items: None, {}, "passed by name"), (lambda session, result: None, {}, "rename the parameter result"),
    (lambda session, count: None, {"compensate": lambda session, cuont=1: None}, "has the parameter cuont"),
    (undo, {"compensate": "undo"}, "must be functions"), (undo, {"always_compensate": True}, "parameter `committed`"),
    (undo, {"name": "a/b"}, "not the name"), (lambda session: None, {"name": None}, "not the name"),
    (undo, {"name": "taken"}, "both have the name"), (undo, {"former_names": ["taken"]}, "both have the name"),
    (undo, {"former_names": "old"}, "must be a list"), (undo, {"database": orm.Session(ENGINE)}, "session of its own"),
    (undo, {"database": orm.scoped_session(orm.sessionmaker(ENGINE))}, "session of its own"),
    (undo, {"database": "default"}, "assent.django")])
def test_a_declaration_is_refused_with_its_cause(function, options, message):
    steps = assent.Steps(ENGINE)
    taken = steps.saga_step(compensate=undo, name="taken")(Service().work)
    with pytest.raises((TypeError, ValueError), match=message):
        steps.saga_step(**{"compensate": undo, "name": "step"} | options)(function)
    with pytest.raises(TypeError, match="is a step already"):
        steps.saga_step(compensate=taken)(undo)


@pytest.mark.parametrize("url", [None, "stock:80", "http://0.0.0.0:80", "http://stock/?a", "http://a:b@stock", "http://a b"])
def test_a_service_does_not_start_without_its_url(url, monkeypatch):
    async def send(message):
        sent.append(message)

    monkeypatch.delenv("ASSENT_SERVICE_URL", raising=False)
    middleware, sent = assent.fastapi.JoinMiddleware(None, steps=assent.Steps(ENGINE, url=url), key=KEY,
                                                     client=assent.AsyncClient("127.0.0.1:1")), []
    with pytest.raises(ValueError, match="ASSENT_SERVICE_URL"):
        asyncio.run(middleware({"type": "lifespan"}, lambda: asyncio.sleep(0), send))
    assert sent[0]["type"] == "lifespan.startup.failed"


@pytest.mark.parametrize("kind", [fastapi.FastAPI, starlette.applications.Starlette])
@pytest.mark.parametrize("settings, message", [
    ({"key": "short"}, "ASSENT_PROPAGATION_KEY"), ({"strict": "every"}, "strict"), ({"required": "/credit"}, "required paths"),
    ({"unseen_writes": True}, "unseen writes"), ({"engines": None}, "needs engines"), ({"engine": ENGINE}, "unexpected keyword"),
    ({"engines": ENGINE}, "engines must map"), ({"engines": {"bank": orm.sessionmaker(ENGINE)}}, "engines must map"),
    ({"client": "127.0.0.1:1"}, "client must be"), ({"steps": [undo]}, "steps must be"), ({}, None)])
def test_a_service_does_not_start_with_a_wrong_setting(kind, settings, message, caplog):
    async def start():
        config = uvicorn.Config(app, log_config=None)
        config.load()
        await (lifespan := config.lifespan_class(config)).startup()
        await lifespan.shutdown()
        return lifespan.startup_failed

    valid = {"engines": {"bank": ENGINE}, "key": KEY, "client": assent.Client("127.0.0.1:1")}
    (app := kind()).add_middleware(assent.fastapi.JoinMiddleware, **valid | settings)
    caplog.set_level("ERROR", "uvicorn.error")
    assert asyncio.run(start()) == bool(message)
    assert not message or message in caplog.text


def test_a_step_must_be_known_when_the_service_starts(monkeypatch):
    steps = assent.Steps(ENGINE, url="http://stock")
    assent.fastapi.JoinMiddleware(None, steps=steps, key=KEY, client=assent.AsyncClient("127.0.0.1:1"))
    with pytest.raises(RuntimeError, match="import its module at the start"):
        steps.saga_step(compensate=undo)(undo)
    monkeypatch.setattr(django.conf.settings, "ASSENT_STEPS", ["other"], raising=False)
    with pytest.raises(django.core.exceptions.ImproperlyConfigured, match=f"add '{__name__}' to ASSENT_STEPS"):
        assent.django.saga_step(compensate=undo)(undo)


class Colour(enum.StrEnum):
    RED = "red"


@dataclasses.dataclass
class Line:
    price: Decimal
    next: "Line | None" = None


@dataclasses.dataclass
class Cart:
    price: int
    discount = 0  # not a field

    @functools.cached_property
    def total(self):
        return self.price - self.discount


def test_an_attribute_of_a_dataclass_that_is_not_a_field_causes_a_warning(caplog):
    cart = Cart(20)
    assert cart.total == 20 and _values.store(cart, [Cart]) == {"price": 20} and "Cart" not in caplog.text
    cart.discount = 10
    assert _values.store(cart, [Cart]) == {"price": 20} and "Cart.discount is not a field" in caplog.text


def test_an_enum_with_numbers_can_be_a_key():
    zone = enum.IntEnum("Zone", "VALLEY SUMMIT")
    assert list(map(repr, _values.load(_values.store({zone.SUMMIT: 3}, [dict[zone, int]]), dict[zone, int]))) == [repr(zone(2))]


@pytest.mark.parametrize("member, kind", [(Colour.RED, str), (django.db.models.TextChoices("Size", "S").S, str | None),
                                          (django.db.models.IntegerChoices("Rank", "LOW").LOW, int)])
def test_a_member_that_acts_as_its_value_can_stand_for_it(member, kind):
    assert _values.load(_values.store(member, [kind]), kind) == member


@pytest.mark.parametrize("key", [True, 0.5, None, 1])
def test_the_refusal_of_a_key_names_the_remedy(key):
    with pytest.raises(_values.Mismatch, match="type of its keys"):
        _values.store([{key: 1}], [list[dict]])


def test_a_dictionary_with_lookups_of_its_own_causes_a_warning(caplog):
    for given in collections.OrderedDict(a=1), types.MappingProxyType({"a": 1}):
        assert _values.store(given, [dict]) == {"a": 1} and "lookups" not in caplog.text
    for given in collections.Counter(a=1), MultiValueDict({"a": [2, 1]}), CaseInsensitiveDict(a=1):
        assert _values.store(given, [dict]) == {"a": 1} and f"{type(given).__name__} as a plain dict" in caplog.text


@pytest.mark.parametrize("base", [str, list, tuple])
def test_a_value_with_an_equality_of_its_own_causes_a_warning(caplog, base):
    for name, members in ("Label", {}), ("Plate", {"__eq__": lambda *_: True}):
        _values.store(type(name + base.__name__, (base,), members)("ab"), [base])
    assert f"Plate{base.__name__} as a plain" in caplog.text and "Label" not in caplog.text


def test_a_zone_of_another_library_causes_a_warning(caplog):
    class Summer(datetime.tzinfo):
        def utcoffset(self, time):
            return datetime.timedelta(hours=2 if time.month == 7 else 1)

    for zone, is_reported in (datetime.timezone(datetime.timedelta(hours=2)), False), (Summer(), True):
        _values.store(datetime.datetime(2026, 7, 1, tzinfo=zone), [datetime.datetime])
        assert ("only the offset of its" in caplog.text) == is_reported


def test_the_second_of_two_equal_local_times_stays_the_second(caplog):
    for fold in 0, 1:
        time = datetime.datetime(2026, 10, 25, 2, 30, fold=fold)
        assert _values.load(_values.store(time, [datetime.datetime]), datetime.datetime).fold == fold
        rental = pydantic.create_model("Rental", end=(datetime.datetime, ...))
        with stacks.expect_report("logged" * fold, "without its `fold`", caplog):
            _values.store(rental(end=time), [rental])


class Order(pydantic.BaseModel):
    price: Decimal = pydantic.Field(alias="Price")
    extra: typing.Any = None


class Patch(pydantic.BaseModel, extra="forbid"):
    id: uuid.UUID = pydantic.Field(default_factory=uuid.uuid4)
    orders: dict[str, list[Order]] = {}
    due: datetime.datetime | None = None


class Private(pydantic.BaseModel):
    _id: uuid.UUID = pydantic.PrivateAttr(default_factory=uuid.uuid4)


class SecretOrder(pydantic.BaseModel):
    card: pydantic.SecretStr


class Point(typing.NamedTuple):
    x: Decimal


class Row(typing.TypedDict):
    id: uuid.UUID


Quantity = typing.TypeVar("Quantity")


@dataclasses.dataclass
class Portion(typing.Generic[Quantity]):
    size: Quantity
    extras: list[Quantity] | None = None


ID, NOW = uuid.uuid4(), datetime.datetime.now(datetime.UTC)
BERLIN = NOW.astimezone(zoneinfo.ZoneInfo("Europe/Berlin"))
FAITHFUL = [(BERLIN, datetime.datetime), (datetime.timedelta(days=-3, microseconds=1), datetime.timedelta),
            (Patch(), Patch), (Patch(orders={"a": [Order(Price=1), Order(Price=1, extra=None)]}), Patch),
            (None, int | None), (True, bool), (2**80, int), (0.1, float), (1e300, float), (5, float), ("é\"\\😀", str),
            (Decimal("19.90"), Decimal), (ID, uuid.UUID), (NOW, datetime.datetime), (NOW.date(), datetime.date),
            ([1], typing.Collection[int]), ({1}, typing.AbstractSet[int]), ({"a": 1}, typing.MutableMapping[str, int]),
            (Portion(Decimal(1), [Decimal(2)]), Portion[Decimal]), (Portion(1, [2]), Portion),
            (Colour.RED, Colour), ([Line(Decimal(1), Line(Decimal(2)))], list[Line]), ({1: ID}, dict[int, uuid.UUID]),
            (Order(Price="1.10"), Order), ((1, "a"), tuple[int, str]), ((1,), tuple[int]), ((ID, ID), tuple[uuid.UUID, ...]),
            ({1, 2}, set[int]), (Point(Decimal(1)), Point), ({"id": ID}, Row), ("a", typing.Literal["a"]),
            ({"a": [1, 1.0, None]}, typing.Any), (ID, typing.NewType("Id", uuid.UUID)),
            ({True: 1, False: 2}, dict[bool, int]), ({0.1: 1}, dict[float, int]), ({None: 1, 2: 3}, dict[int | None, int]),
            ({("a", NOW.date()): 1}, dict[tuple[str, datetime.date], int]), ({Point(Decimal(1)): 1}, dict[Point, int])]
CHANGING = [(Decimal(1), typing.Any), (ID, str), ("1", int), (True, int), (1.5, int), (19.9, Decimal), (None, int),
            ({1: 2}, dict), (float("nan"), float), ("\ud800", str), (NOW, datetime.date), (Colour.RED, typing.Any), (b"a", bytes),
            (datetime.timedelta(1), typing.Any), (enum.Enum("Shade", {"RED": "red"}, type=str).RED, str),
            (object(), typing.Any), (Private(), Private), (Patch(due=BERLIN), Patch),
            (stacks.Account(id="a"), stacks.Account), (Order(Price=1, extra=ID), Order), (SecretOrder(card="1"), SecretOrder),
            (Line(19.9), Line), (Decimal(1), str | Decimal), ([ID], list), (iter([1]), typing.Iterable[int]), (Point(1), tuple)]


@pytest.mark.parametrize("value, kind", CHANGING, ids=range(len(CHANGING)))
def test_a_value_that_would_change_is_refused(value, kind):
    with pytest.raises(_values.Mismatch):
        _values.store(value, [kind])


def test_the_default_of_a_model_may_be_an_equal_number():
    class Item(pydantic.BaseModel):
        discount: float = 0
        price: Decimal = Decimal(1)

    assert _values.load(_values.store(Item(), [Item]), Item) == Item()
    with pytest.raises(_values.Mismatch, match=r"types \(discount\)"):
        _values.store(Item.model_construct(discount=2**53 + 1), [Item])


def test_values_come_back_from_the_cluster_unchanged(assent_node, assent_client, tmp_path):
    """The database has no table of guard rows yet, and the service is published below a prefix."""
    app, outer, seen = fastapi.FastAPI(), fastapi.FastAPI(), []
    outer.mount("/shop", app)
    with serve_asgi(outer) as url, create_http(url) as http:
        steps, calls = assent.Steps(functools.partial(sqlite3.connect, tmp_path / "db"), url=f"{url}/shop/", key=KEY), []
        for number, (value, kind) in enumerate(FAITHFUL):
            def keep(connection, value: kind) -> kind:
                return value

            step = steps.saga_step(compensate=lambda _, value, result: seen.append((value, result)), name=f"s{number}")(keep)
            calls.append(functools.partial(step, value))

        @app.post("/route")
        @steps.saga_step(compensate=lambda _, order: seen.append((order, order)))
        def route(connection, order: Order):
            return order.price

        app.add_middleware(assent.fastapi.JoinMiddleware, steps=steps, client=assent_client)
        with pytest.raises(KeyError), assent_client.transaction() as tx:
            assert http.post("/shop/route", json={"Price": "2.50"}).status_code == 200
            for call in calls:
                call()
            raise KeyError
        assert assent_client.state(tx.xid, wait=90).status == "ROLLED_BACK"
    assert repr(seen[::-1]) == repr([(value, value) for value in (Order(Price="2.50"), *(value for value, _ in FAITHFUL))])


def undo_two(session, item: str, count: int = 1):
    pass


def undo_renamed(session, item: str, quantity: int = 1):
    pass


@pytest.mark.parametrize("function, stored, expected", [
    (undo_two, {"item": "a"}, {"item": "a"}), (undo_two, {"item": "a", "count": 2, "gone": 1}, {"item": "a", "count": 2}),
    (undo_two, {"count": 2}, "needs item"), (undo_two, {"item": 1}, "cannot take the stored item"),
    (undo_renamed, {"item": "a", "count": 2}, "stored count and not quantity")])
def test_a_later_deployment_gets_no_wrong_value(function, stored, expected):
    declaration = assent.Steps(ENGINE).saga_step(compensate=function)(function)._assent_step
    with pytest.raises(assent.Error, match=expected) if isinstance(expected, str) else contextlib.nullcontext():
        assert declaration.load_arguments("cancel", stored, True) == expected


@pytest.mark.parametrize("make", [enum.Enum, enum.Flag, collections.namedtuple])
@pytest.mark.parametrize("later, is_refused", [("debit credit", False), ("take credit", False), ("credit debit", True)])
@pytest.mark.parametrize("name", ["entries", "result"])
def test_a_deployment_that_reorders_a_type_gets_no_wrong_value(sqlite, monkeypatch, make, later, is_refused, name):
    def book(connection, entries):
        connection.execute("insert into account values ('a', 0)")
        return entries

    def undo_entries(connection, entries):
        connection.execute("delete from account")

    def undo_result(connection, result):
        connection.execute("delete from account")

    def load_in_later_release(*arguments):
        with monkeypatch.context() as patch:
            patch.setitem(declaration.callbacks["cancel"].types, name, set[make("Side", later)])
            return load(*arguments)

    old, callback = make("Side", "debit credit"), undo_entries if name == "entries" else undo_result
    callback.__annotations__[name] = set[old]
    step = assent.Steps(sqlite.connect).saga_step(compensate=callback)(book)
    declaration, load = step._assent_step, step._assent_step.load_arguments
    declaration.load_arguments, side = load_in_later_release, old(5, 0) if make is collections.namedtuple else old.debit
    with pytest.raises(assent.Error, match="credit in the place of debit") if is_refused else contextlib.nullcontext():
        assent.testing.check_steps(lambda: step({side}), lambda: sqlite.run("select id from account"))


@pytest.mark.parametrize("later_rate, report", [(2, ""), (3, "logged")])
def test_a_field_that_is_computed_anew_for_a_callback_is_reported(sqlite, caplog, later_rate, report):
    @dataclasses.dataclass
    class Duty:
        dollars: int
        cents: int = 0

        def __post_init__(self):
            self.cents = self.dollars * rates[-1]

    def release(connection, duties: list[Duty]):
        connection.execute("delete from account")

    def hold(connection, duties: list[Duty]):
        connection.execute("insert into account values ('a', 0)")

    def act():
        rates.append(2)
        step([Duty(100)])
        rates.append(later_rate)

    rates, step = [], assent.Steps(sqlite.connect).saga_step(compensate=release)(hold)
    with stacks.expect_report(report, "has computed its field cents anew", caplog):
        assent.testing.check_steps(act, lambda: sqlite.run("select id from account"))


def test_two_types_may_have_the_same_name():
    values = [enum.Enum("Status", "pending paid").pending, enum.Enum("Status", "paid pending").paid]
    _values.check_names(values, _values.store_names(values)[_values.NAMES])
    with pytest.raises(_values.Mismatch):
        _values.check_names(values[1], _values.store_names(values[0])[_values.NAMES])


@pytest.mark.parametrize("kind, is_logged", [
    (int, True), (bool, True), (list[int], True), ("Unknown", True), (None, False), (int | None, False), (typing.Any, False),
    (typing.TypeVar("T"), False), ("Unknown | None", False), (inspect.Signature.empty, False)])
def test_a_step_that_returns_none_against_its_type_is_logged(sqlite, caplog, kind, is_logged):
    def reserve(connection) -> kind:
        connection.execute("insert into account values ('a', 0)")

    step = assent.Steps(sqlite.connect).saga_step(compensate=undo, require_transaction=False)(reserve)
    with stacks.expect_report("logged" * is_logged, "has returned None", caplog):
        step()
    assert sqlite.run("select 1 from account")


def test_the_helper_finds_an_effect_that_a_failed_step_leaves(sqlite):
    def charge(connection):
        charges.add(assent.get_step_id())

    def refund(connection, committed: bool):
        charges.discard(assent.get_step_id())

    steps, charges = assent.Steps(sqlite.connect), set()
    for action, observe, message in [
            (steps.saga_step(compensate=refund)(charge), charges.copy, "after a failed commit of the step charge"),
            (lambda: None, charges.copy, "no step"), (steps.saga_step(compensate=undo)(undo), int, "sees no change")]:
        with pytest.raises(AssertionError, match=message):
            assent.testing.check_steps(action, observe)
    charges.clear()
    step = steps.saga_step(compensate=refund, always_compensate=True, name=secrets.token_hex(4))(charge)
    assert len(assent.testing.check_steps(step, lambda: charges)) == 1


@pytest.mark.parametrize("is_listed, file, error", [
    (True, "db", ""), (False, "{}", "ran in the database acme, but this callback uses public"),
    (False, "db", "ran in another database than this callback")])
def test_a_compensation_in_another_database_does_not_count(assent_client, tmp_path, is_listed, file, error):
    """That of another tenant or service, which may have the same name."""
    tenant, app, undone = contextvars.ContextVar("tenant", default="public"), fastapi.FastAPI(), []
    engines = {}
    for name in "public", "acme":
        (tmp_path / name).mkdir()
        engines[name] = sqlalchemy.create_engine(f"sqlite:///{tmp_path}/{name}/{file.format(name)}")
    with serve_asgi(app) as url:
        steps = assent.Steps(lambda: orm.Session(engines[tenant.get()]), url=url, key=KEY, context=[tenant] * is_listed)
        step = steps.saga_step(compensate=lambda session: undone.append(tenant.get()))(undo)
        app.add_middleware(assent.fastapi.JoinMiddleware, steps=steps, client=assent_client)
        tenant.set("acme")
        with pytest.raises(KeyError), assent_client.transaction(wait=0) as tx:
            step()
            raise KeyError
        if is_listed:
            assert (assent_client.state(tx.xid, wait=90).status, undone) == ("ROLLED_BACK", ["acme"])
        else:
            until(lambda: error in str(assent_client.request("GET", f"transaction/{tx.xid}")), "the error is visible")


def test_an_async_step_is_a_route(assent_client, postgresql):
    engine, app = stacks.create_async_engine(postgresql.url, poolclass=sqlalchemy.NullPool), fastapi.FastAPI()
    with serve_asgi(app) as url, create_http(url) as http:
        steps = assent.Steps(engine, url=url, key=KEY)

        @app.post("/")
        @steps.saga_step(compensate=work_async)
        async def double(session, number: int):
            return await session.scalar(sqlalchemy.text(f"select 2 * {number}"))

        app.add_middleware(assent.fastapi.JoinMiddleware, steps=steps, client=assent_client)
        with assent_client.transaction():
            assert http.post("/?number=21").json() == 42 and inspect.iscoroutinefunction(double)


def test_an_old_cluster_refuses_a_step_before_it_runs(proxy, sqlite):
    proxy.faults["transaction/step"] = lambda _: (404, b'{"success": false, "error": {"code": "NO_ROUTE", "message": "no"}}')
    step = assent.Steps(sqlite.connect, url="http://stock", key=KEY).saga_step(compensate=undo, name="a")(lambda _: 1 / 0)
    with assent.Client(proxy.url) as client, pytest.raises(assent.Error, match="feature level 16"), client.transaction():
        step()


@pytest.mark.parametrize("factor, table, message, report", [
    (1, "account", "decorator changes", ""), (100, "account", "decorator changes the argument amount", "logged"),
    (1, "account", "did not write", ""), (1, "refusal", "changes account, which the step did not write", "logged")])
def test_a_compensation_that_may_not_match_its_step_is_logged(sqlite, caplog, factor, table, message, report):
    def credit(session, amount: int):
        session.execute(sqlalchemy.text(f"update {table} set balance = balance + {amount}"))

    @functools.wraps(credit)
    def convert(session, amount):
        credit(session, amount * factor)

    def debit(session, amount: int):
        session.execute(sqlalchemy.text(f"update account set balance = balance - {amount}"))

    for sql in "insert into account values ('a', 1000)", "create table refusal as select 0 as balance":
        sqlite.run(sql)
    engine = sqlalchemy.create_engine(sqlite.url, poolclass=sqlalchemy.NullPool)
    step = assent.Steps(engine).saga_step(compensate=debit)(convert)
    with stacks.expect_report(report, message, caplog), contextlib.suppress(AssertionError):
        assent.testing.check_steps(lambda: step(1), lambda: sqlite.run("select * from account"))


def test_a_value_that_a_partial_binds_in_vain_is_reported(caplog):
    def move(session, amount: int, sign: int = 1):
        pass

    def refund(session, amount: int, sign: int):
        pass

    with pytest.raises(TypeError, match="not the value that partial"):
        assent.Steps(ENGINE).saga_step(compensate=functools.partial(move, sign=-1))(move)
    with stacks.expect_report("logged", "not the value that partial", caplog):
        assent.Steps(ENGINE).saga_step(compensate=functools.partial(refund, sign=-1))(move)


@pytest.mark.parametrize("default, report", [(-1, "logged"), (1, ""), (None, "")])
def test_a_default_that_the_steps_argument_replaces_is_logged(caplog, default, report):
    with stacks.expect_report(report, "argument sign, and not its own default", caplog):
        assent.Steps(ENGINE).saga_step(compensate=lambda session, sign=default: None, name="move")(lambda session, sign=1: None)


@pytest.mark.parametrize("was_accepted, report", [(True, "logged"), (False, "")])
def test_the_refund_of_a_declined_payment_is_logged(sqlite, caplog, was_accepted, report):
    def pay(session, is_accepted: bool):
        for table in ("attempt", "ledger") if is_accepted else ("attempt",):
            session.execute(sqlalchemy.text(f"insert into {table} values (1)"))

    def refund(session):
        session.execute(sqlalchemy.text("insert into ledger values (-1)"))

    for table in "attempt", "ledger":
        sqlite.run(f"create table {table} (n)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    step = assent.Steps(engine).saga_step(compensate=refund)(pay)
    run(Trial().run(lambda: step(was_accepted)))
    with stacks.expect_report(report, "changes ledger, which the step did not write", caplog):
        run((trial := Trial()).run(lambda: step(False)))
        run(trial.finish("cancel"))


@pytest.mark.parametrize("condition, report", [("true", "logged"), ("false", "")])
def test_a_compensation_that_deletes_the_rows_of_others_is_logged(sqlite, caplog, condition, report):
    def enrol(session):
        session.execute(sqlalchemy.text("insert into account values ('a', 0)"))

    def leave(session):
        session.execute(sqlalchemy.text(f"delete from reading where {condition}"))
        session.execute(sqlalchemy.text("delete from account"))

    sqlite.run("create table reading as select 1 as n")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    with stacks.expect_report(report, "changes reading, which the step did not write", caplog):
        run((trial := Trial()).run(assent.Steps(engine).saga_step(compensate=leave)(enrol)))
        run(trial.finish("cancel"))


@pytest.mark.parametrize("found, undone, message, report", [
    ("true", "true", "step credit", ""), ("true", "false", "cancel of the step credit has matched no row of account", "logged"),
    ("false", "false", "function of the step credit has matched no row of account", "logged"),
    ("false", "true", "changes account, which the step did not write", "logged")])
def test_an_audit_row_does_not_hide_an_update_of_no_row(sqlite, caplog, found, undone, message, report):
    def change(session, condition):
        session.execute(sqlalchemy.text(f"update account set balance = balance where {condition}"))
        session.execute(sqlalchemy.text("insert into audit values (1)"))

    sqlite.run("create table audit (n)")
    sqlite.run("insert into account values ('a', 0)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    step = assent.Steps(engine).saga_step(compensate=lambda session: change(session, undone), name="credit")(
        lambda session: change(session, found))
    with stacks.expect_report(report, message, caplog):
        run((trial := Trial()).run(step))
        run(trial.finish("cancel"))


@pytest.mark.parametrize("sql, report", [("select 1 from account", "logged"), ("insert into audit values (1)", "")])
def test_a_compensation_that_undoes_what_its_step_has_only_found_is_logged(sqlite, caplog, sql, report):
    def find(session) -> int:
        session.execute(sqlalchemy.text(sql))
        return 1

    def undo(session, result: int):
        session.execute(sqlalchemy.text(f"update account set balance = {result}"))

    sqlite.run("create table audit (n)")
    sqlite.run("insert into account values ('a', 0)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    with stacks.expect_report(report, "found its work done", caplog):
        run((trial := Trial()).run(assent.Steps(engine).saga_step(compensate=undo)(find)))
        run(trial.finish("cancel"))


def test_a_reassigned_parameter_and_an_idle_confirm_are_logged(sqlite, caplog):
    def change(session, amount: int):
        session.execute(sqlalchemy.text(f"update account set balance = balance + {amount}"))

    def limit(session, amount: int):
        amount = min(amount, 10)
        change(session, amount)

    def read(session):
        session.execute(sqlalchemy.text("select 1"))

    sqlite.run("insert into account values ('a', 0)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    for function, cancel, confirm, message, report in [
            (limit, change, change, "assigns to its parameter amount", "logged"), (limit, limit, limit, "assigns", ""),
            (change, change, read, "used the database and changed no row", "logged"),
            (change, change, lambda session: None, "changed no row", "")]:
        step = assent.Steps(engine).tcc_step(confirm=confirm, cancel=cancel)(function)
        with stacks.expect_report(report, message, caplog):
            run((trial := Trial()).run(lambda: step(25)))
            run(trial.finish("confirm"))


SURGE = contextvars.ContextVar("surge", default=1)


@pytest.mark.parametrize("is_global", [True, False])
@pytest.mark.parametrize("is_set, context, report", [(True, [], "logged"), (True, [SURGE], ""), (False, [], "")])
def test_a_callback_that_reads_an_unlisted_context_variable_is_logged(sqlite, caplog, is_global, is_set, context, report):
    surge = SURGE

    def change(session):
        session.execute(sqlalchemy.text(f"update account set balance = balance + {SURGE.get()}"))

    def find_fare():
        return surge.get()

    def undo(session):
        session.execute(sqlalchemy.text(f"update account set balance = balance - {find_fare()}"))

    def call():
        if is_set:
            SURGE.set(2)
        run(Trial().run(assent.Steps(engine, context=context).saga_step(compensate=change if is_global else undo)(change)))

    sqlite.run("insert into account values ('a', 0)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    with stacks.expect_report(report, "reads the context variable surge", caplog):
        contextvars.copy_context().run(call)


class Fares(django.db.models.Manager):
    def get_queryset(self):
        return super().get_queryset().filter(surge=SURGE.get())


class Fare(django.db.models.Model):
    objects = Fares()
    unscoped = django.db.models.Manager()

    class Meta:
        app_label = "fares"


class Tariff:
    def find_surge(self):
        return SURGE.get()

    @classmethod
    def find_peak(cls):
        return SURGE.get()

    def find_base(self):
        return 1


class FixedTariff(Tariff):
    def find_surge(self):
        return 1


TARIFF, FIXED = Tariff(), FixedTariff()


@pytest.mark.parametrize("undo, report", [
    (lambda session: Fare.objects.update(), "logged"), (lambda session: TARIFF.find_surge(), "logged"),
    (lambda session: Tariff.find_peak(), "logged"), (lambda session: TARIFF.find_base(), ""),
    (lambda session: Fare.unscoped.update(), ""), (lambda session: FIXED.find_surge(), "")])
def test_a_method_that_reads_an_unlisted_context_variable_is_logged(sqlite, caplog, undo, report):
    def change(session):
        session.execute(sqlalchemy.text("update account set balance = 1"))

    def call():
        SURGE.set(2)
        run(Trial().run(assent.Steps(engine).saga_step(compensate=undo)(change)))

    sqlite.run("insert into account values ('a', 0)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    with stacks.expect_report(report, "reads the context variable surge", caplog):
        contextvars.copy_context().run(call)


@pytest.mark.parametrize("context, report", [([], "logged"), ([SURGE], "")])
def test_a_listener_that_reads_an_unlisted_context_variable_is_logged(sqlite, caplog, context, report):
    def change(session):
        session.execute(sqlalchemy.text("update account set balance = 1"))

    def call():
        SURGE.set(2)
        run(Trial().run(assent.Steps(factory, context=context).saga_step(compensate=change)(change)))

    exec("def find(): return surge.get()", vars(fares := types.ModuleType("fares")))
    fares.surge = SURGE
    sqlite.run("insert into account values ('a', 0)")
    factory = sqlalchemy.orm.sessionmaker(sqlalchemy.create_engine("sqlite://", creator=sqlite.connect))
    sqlalchemy.event.listen(factory, "do_orm_execute", lambda _: fares.find() and None)
    with stacks.expect_report(report, "session reads the context variable surge", caplog):
        contextvars.copy_context().run(call)


@pytest.mark.parametrize("kind", [threading.local, asgiref.local.Local])
@pytest.mark.parametrize("value, report", [(2, "logged"), (django.http.HttpRequest(), "logged"), (object(), "")])
def test_a_callback_that_reads_a_thread_local_is_logged(sqlite, caplog, kind, value, report):
    def change(session):
        session.execute(sqlalchemy.text(f"update account set balance = {len(str(request.depot))}"))

    (request := kind()).depot = value
    sqlite.run("insert into account values ('a', 0)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    with stacks.expect_report(report, "reads a threading.local", caplog):
        run(Trial().run(assent.Steps(engine).saga_step(compensate=change)(change)))


@pytest.mark.parametrize("way, report", [
    ("loop", "reads zone,"), ("method", "reads self.zone,"), ("global", "reads FARE,"), ("counter", ""), ("late", "")])
def test_a_callback_that_reads_a_changing_value_is_logged(sqlite, caplog, monkeypatch, way, report):
    class Desk:
        zone, calls = None, 0

        def note(self, _):
            self.bind = self.calls

        def change(self, session):
            self.calls = self.calls + 1
            self.note(session.bind)
            session.execute(sqlalchemy.text(f"update account set balance = {len(self.zone) + FARE}"))

    def change(session):
        session.execute(sqlalchemy.text(f"update account set balance = {len(zone)}"))

    sqlite.run("insert into account values ('a', 0)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    desk, zone = Desk(), "a"
    function = change if way == "loop" else desk.change
    step = assent.Steps(engine).saga_step(compensate=function)(function)
    zone = desk.zone = "b"
    with stacks.expect_report(report and "logged", report or "changes while", caplog):
        for _ in range(1 if way == "late" else 2):
            run(Trial().run(step))
            desk.zone = "c" if way == "method" else "b"
            monkeypatch.setitem(globals(), "FARE", 2 if way == "global" else 1)


def test_a_text_with_its_own_form_is_logged(caplog):
    class Plate(str):
        def __str__(self):
            return self.upper()

    for text, report in ("A", ""), ("a", "logged"):
        with stacks.expect_report(report, "without its own text", caplog):
            assert _values.store(Plate(text), [str]) == text


def test_a_saga_that_outlives_the_rollback_of_its_block_is_logged(assent_client, caplog):
    for fails, context, report in (False, contextlib.nullcontext, ""), (True, assent.outside, ""), (
            True, contextlib.nullcontext, "logged"):
        with stacks.expect_report(report, "stays although", caplog), contextlib.suppress(KeyError):
            with assent_client.transaction(strict="all"):
                with context():
                    assent_client.saga([assent.Step("", "")])
                if fails:
                    raise KeyError


@pytest.mark.parametrize("server, way, report", [
    ("postgresql", "rollback", "logged"), ("mariadb", "sql", "logged"), ("mariadb", "commit", ""), ("mariadb", "cursor", "")])
def test_a_step_without_a_transaction_reports_a_rollback(request, caplog, server, way, report):
    def move(connection):
        connection.cursor().execute("rollback") if way == "sql" else getattr(connection, way)()  # the first like a deadlock

    step = assent.Steps(request.getfixturevalue(server).connect).saga_step(compensate=move, require_transaction=False)(move)
    with stacks.expect_report(report, "commits after a rollback or deadlock", caplog):
        step()


def test_a_mounted_application_gets_its_own_callbacks(sqlite, assent_client):
    def declare(app, path):
        steps = assent.Steps(sqlite.connect, url=url + path, key=KEY)
        app.add_middleware(assent.fastapi.JoinMiddleware, steps=steps, client=assent_client)
        return steps.saga_step(compensate=lambda _: undone.append(path), name="reserve")(lambda _: None)

    undone, outer, inner = [], fastapi.FastAPI(), fastapi.FastAPI()
    outer.mount("/stock", inner)
    with serve_asgi(outer) as url:
        with pytest.raises(KeyError), assent_client.transaction() as tx:
            for step in declare(outer, ""), declare(inner, "/stock"):
                step()
            raise KeyError
        assert assent_client.state(tx.xid, wait=90).status == "ROLLED_BACK"
    assert undone == ["/stock", ""]


def test_a_confirm_without_a_transaction_sees_the_work_of_its_step(sqlite):
    def hold(session):
        session.add(stacks.Account(id="held", balance=1))

    def confirm(session):
        session.execute(sqlalchemy.text("update account set balance = 2"))

    sessions = orm.sessionmaker(sqlalchemy.create_engine(sqlite.url, poolclass=sqlalchemy.NullPool), autoflush=False)
    assent.Steps(sessions).tcc_step(confirm=confirm, cancel=lambda _: None, require_transaction=False)(hold)()
    assert sqlite.run("select balance from account") == [(2,)]


def test_a_commit_without_a_response_is_named(postgresql, caplog, monkeypatch):
    def work(session):
        sqlalchemy.event.listen(session, "after_commit", lambda _: None)
        session.execute(sqlalchemy.text("select 1"))

    async def lose_connection(local):
        postgresql.kill_session(local.database.connection)
        await commit(local)

    commit = _sqlalchemy.SessionLocal.commit
    monkeypatch.setattr(_sqlalchemy.SessionLocal, "commit", lose_connection)
    sessions = orm.sessionmaker(sqlalchemy.create_engine(postgresql.url, poolclass=sqlalchemy.NullPool))
    with pytest.raises(Exception, match="the work may have committed"):
        assent.Steps(sessions).saga_step(compensate=lambda _: None, require_transaction=False)(work)()
    assert "its hooks do not run" in caplog.text


@pytest.mark.parametrize("work, value, undo, report", [
    ("insert into seat values (1)", [None], "", "logged"),
    ("insert into seat values (1)", [2], "delete from seat where n = 2", "logged"),
    ("insert into seat values (1)", [1], "delete from seat where n = 1", ""),
    ("insert into seat values (1)", [None], "update seat set n = null", ""),  # the result has the earlier values
    ("insert into seat values (1)", [], "delete from seat where false", ""),  # the step has only left a record
    ("insert into seat values (1)", ["declined"], "select 1 from seat", ""),
    ("insert into seat select 1 where false", [None], "", ""), ("select 1 from seat", [None], "", "")])
def test_a_compensation_whose_result_names_no_row_is_logged(sqlite, caplog, work, value, undo, report):
    def book(session) -> list:
        session.execute(sqlalchemy.text(work))
        return value

    def release(session, result: list):
        if undo:  # Django sends nothing for filter(pk__in=[None])
            session.execute(sqlalchemy.text(undo))

    sqlite.run("create table seat (n)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    with stacks.expect_report(report, "although its step has written", caplog):
        run((trial := Trial()).run(assent.Steps(engine).saga_step(compensate=release)(book)))
        run(trial.finish("cancel"))
