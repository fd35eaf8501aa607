"""The arguments and results that a step stores, and what a deployment may change of their types."""
import collections
import contextlib
import dataclasses
import datetime
import enum
import functools
import inspect
import sqlite3
import typing
import uuid
import zoneinfo
from decimal import Decimal

import django.db.models
import fastapi
import pydantic
import pytest
import sqlalchemy
import stacks
from test_frameworks import serve_asgi
from test_propagation import KEY, create_http
from test_steps import run_trial

import assent
import assent.fastapi
import assent.testing
from assent._steps import values as _values

ENGINE = sqlalchemy.create_engine("sqlite://")


class Colour(enum.StrEnum):
    RED = "red"


@dataclasses.dataclass
class Line:
    price: Decimal
    next: "Line | None" = None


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
    with pytest.raises(_values.Mismatch, match=r"types \('duty'\)"):
        _values.store({"id": 1, "duty": Decimal(2)}, [dict])


@pytest.mark.parametrize("fold", [0, 1])
def test_the_second_of_two_equal_local_times_stays_the_second(fold):
    time = datetime.datetime(2026, 10, 25, 2, 30, fold=fold)
    assert _values.load(_values.store(time, [datetime.datetime]), datetime.datetime).fold == fold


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


@assent.removed("gone")
def undo_two(session, item: str, count: int = 1):
    pass


def undo_renamed(session, item: str, quantity: int = 1):
    pass


@pytest.mark.parametrize("function, stored, expected", [
    (undo_two, {"item": "a"}, {"item": "a"}), (undo_two, {"item": "a", "count": 2, "gone": 1}, {"item": "a", "count": 2}),
    (undo_two, {"count": 2}, "needs item"), (undo_two, {"item": 1}, "cannot take the stored item"),
    (undo_renamed, {"item": "a", "count": 2}, "undo_renamed does not know the stored argument count")])
def test_a_later_deployment_gets_no_wrong_value(function, stored, expected):
    declaration = assent.Steps(ENGINE).saga_step(compensate=function)(function)._assent_step
    with pytest.raises(assent.Error, match=expected) if isinstance(expected, str) else contextlib.nullcontext():
        assert declaration.load_arguments("cancel", stored, True) == expected


@pytest.mark.parametrize("make", [lambda: dataclasses.make_dataclass("Item", [("count", int)]),
                                  lambda: typing.TypedDict("Item", {"count": int}),
                                  lambda: pydantic.create_model("Item", count=int)], ids=["dataclass", "TypedDict", "model"])
def test_a_stored_field_that_the_type_lacks_fails_unless_it_is_removed(make):
    item, stored = make(), {"count": 2, "warehouse": "north"}
    cases = [(item, stored), (list[item | None], [stored])]
    if not typing.is_typeddict(item):  # its class cannot be found in a model
        cases.append((pydantic.create_model("Basket", items=list[item]), {"items": [stored]}))
    for kind, data in cases:
        with pytest.raises(_values.Mismatch, match="does not know the stored field warehouse"):
            _values.load(data, kind)
    assent.removed("warehouse")(item)
    for kind, data in cases:
        assert "north" not in repr(loaded := _values.load(data, kind)) and "2" in repr(loaded)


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


def declare_step(server, kind, **options):
    """Both of its functions take a value of that type."""
    def release(connection, value: kind):
        connection.execute("delete from account")

    def hold(connection, value: kind):
        connection.execute("insert into account values ('a', 0)")

    return assent.Steps(server.connect, **options).saga_step(compensate=release)(hold)


@pytest.mark.parametrize("value, kind", FAITHFUL, ids=range(len(FAITHFUL)))
def test_a_step_and_its_callback_accept_a_value(sqlite, caplog, value, kind):
    step = declare_step(sqlite, kind)
    run_trial(caplog, sqlite, lambda: step(value), op="cancel")


def test_two_types_may_have_the_same_name():
    values = [enum.Enum("Status", "pending paid").pending, enum.Enum("Status", "paid pending").paid]
    _values.check_names(values, _values.store_names(values)[_values.NAMES])
    with pytest.raises(_values.Mismatch):
        _values.check_names(values[1], _values.store_names(values[0])[_values.NAMES])


@pytest.mark.parametrize("kind, takes_result, is_value", [
    (bool, True, True), (bool | None, True, True), (bool, False, False), (inspect.Signature.empty, True, False),
    (typing.Any, True, False), (int, True, False)])
def test_false_is_a_result_only_if_it_is_declared_and_taken(sqlite, caplog, kind, takes_result, is_value):
    def subscribe(connection, name: str) -> kind:
        connection.execute("insert into account values ('attempt', 0)")
        return bool(connection.execute("insert or ignore into account values (?, 0)", [name]).rowcount)

    def unsubscribe(connection, name: str, result):
        results.append(result)
        connection.execute("delete from account where id = 'attempt' or (id = ? and ?)", [name, result])

    sqlite.run("insert into account values ('alice', 0)")
    results, compensate = [], unsubscribe if takes_result else lambda _: None
    step = assent.Steps(sqlite.connect).saga_step(compensate=compensate)(subscribe)
    with contextlib.nullcontext() if is_value else pytest.raises(assent.Error, match="returned False"):
        run_trial(caplog, sqlite, lambda: results.append(step("alice")), op="cancel")
    assert repr(results) == repr([False, False] * is_value) and sqlite.run("select id from account") == [("alice",)]


def test_false_fails_a_callback_that_declares_it(sqlite, caplog):
    def release(connection, result: bool) -> bool:
        return False

    def hold(connection) -> bool:
        return False

    with pytest.raises(assent.Error, match="release has returned False"):
        run_trial(caplog, sqlite, assent.Steps(sqlite.connect).saga_step(compensate=release)(hold), op="cancel")
