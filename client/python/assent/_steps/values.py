"""Converts the arguments and results of steps to JSON, and back to their declared types."""

import collections.abc
import dataclasses
import datetime
import enum
import json
import types
import typing
import uuid
import zoneinfo
from decimal import Decimal
from typing import Any

from .removed import describe_unknown, list_removed

PLAIN = (type(None), bool, int, float, str)
TIMES = (datetime.datetime, datetime.date, datetime.time)
LISTS: dict[object, type] = {
    list: list,
    set: set,
    frozenset: frozenset,
    collections.abc.Sequence: list,
    collections.abc.MutableSequence: list,
    collections.abc.Collection: list,
    collections.abc.Iterable: list,
    collections.abc.Set: set,
}
MAPPINGS = (dict, collections.abc.Mapping, collections.abc.MutableMapping)
# It takes the place of the zone in the second of two equal local times, when the clocks go back.
FOLD = "fold"
# The members of a pydantic model that has unset fields.  Their values are stored too, because a default may vary.
MODEL, UNSET = "assent.model", "assent.unset"
NAMES = "names"
BOOLEANS = {"False": False, "True": True}


class Mismatch(ValueError):
    """Its message names types, and never a value."""


class UnknownField(Mismatch):
    """A stored object has a field that its type lacks."""

    def __init__(self, name: str, kind: object) -> None:
        super().__init__(describe_unknown(f"field {name}", describe_type(kind)))


def find_real_type(kind: Any) -> Any:
    """While freezegun stops the clock, `datetime` and `date` are subclasses of its own."""
    return kind.__base__ if getattr(kind, "__module__", "") == "freezegun.api" else kind


def describe_type(kind: object) -> str:
    return kind.__name__ if isinstance(kind, type) else str(kind)


def list_fields(value: Any) -> dict[str, Any]:
    return {field.name: getattr(value, field.name) for field in dataclasses.fields(value) if field.init}


def name_zone(value: object) -> str | None:
    """An offset alone would change the arithmetic across a change of the clocks."""
    if isinstance(value, datetime.datetime) and value.tzinfo is None and value.fold:
        return FOLD
    zone = value.tzinfo if isinstance(value, datetime.datetime) else None
    return zone.key if isinstance(zone, zoneinfo.ZoneInfo) and zone.key != "UTC" else None


def is_model(value: object) -> bool:
    return hasattr(value, "model_fields_set") and not isinstance(value, type)


def walk_parts(value: Any, path: str | None = "") -> collections.abc.Iterator[tuple[str | None, Any]]:
    """A value and all within it, each with its path.  Plain values are left out, and keys have no path."""
    if type(value) in PLAIN:
        return
    yield path, value
    members: collections.abc.Iterable[tuple[object, object]] = ()
    if is_model(value):
        members = vars(value).items()
    elif isinstance(value, collections.abc.Mapping):
        members = value.items()
    elif isinstance(value, list | tuple):
        members = enumerate(value)
    elif dataclasses.is_dataclass(value) and not isinstance(value, type):
        members = list_fields(value).items()
    for key, member in members:
        yield from walk_parts(member, None if path is None else f"{path}/{key}")
    for key in value if isinstance(value, collections.abc.Mapping | set | frozenset) else ():
        yield from walk_parts(key, None)


def find_models(value: Any) -> collections.abc.Iterator[tuple[str, Any]]:
    return ((path, part) for path, part in walk_parts(value) if path is not None and is_model(part))


def walk_numbers(value: Any) -> collections.abc.Iterator[tuple[type, str, str]]:
    """The numbers that stand for names in its JSON, as in enums and named tuples: the type, a key and the name."""
    for _, part in walk_parts(value):
        names: collections.abc.Iterable[tuple[object, Any]] = ()
        if isinstance(part, enum.Enum):
            names = ((one.value, one.name) for one in (part if isinstance(part, enum.Flag) else (part,)))
        elif isinstance(part, tuple):
            names = enumerate(getattr(part, "_fields", ()))
        yield from ((type(part), f"{type(part).__name__}.{key}", name) for key, name in names if type(key) is int)


def store_names(value: Any) -> dict[str, list[str]]:
    """The member of a step's payload or result that `check_names()` needs.  Two types may have the same name."""
    names = sorted({f"{key} {name}" for _, key, name in walk_numbers(value)})
    return {NAMES: names} if names else {}


def check_names(loaded: Any, names: collections.abc.Collection[str]) -> None:
    """Another release may have reordered the members of a type.  To rename one changes nothing."""
    for kind, key, name in walk_numbers(loaded) if names else ():
        for old_key, _, old in (one.partition(" ") for one in names) if f"{key} {name}" not in names else ():
            if old_key == key and getattr(kind, old, own := getattr(kind, name)) is not own:
                raise Mismatch(f"{kind.__name__} has {name} in the place of {old}: restore the order of its members")


def dump_model(value: Any) -> Any:
    data = json.loads(value.model_dump_json(by_alias=True, round_trip=True))
    unset = {
        path: names
        for path, model in find_models(value)
        if (names := sorted(type(model).model_fields.keys() - model.model_fields_set))
    }
    return {MODEL: data, UNSET: unset} if unset else data


def find_lost_fields(stored: Any, loaded: Any) -> collections.abc.Iterator[str]:
    """Both are JSON.  By default, pydantic ignores what it does not know."""
    if isinstance(stored, dict) and isinstance(loaded, dict):
        for name, member in stored.items():
            yield from find_lost_fields(member, loaded[name]) if name in loaded else (name,)
    elif isinstance(stored, list) and isinstance(loaded, list):
        for pair in zip(stored, loaded, strict=False):
            yield from find_lost_fields(*pair)


def load_model(data: Any, kind: Any) -> Any:
    data, unset = (data[MODEL], data[UNSET]) if isinstance(data, dict) and data.keys() == {MODEL, UNSET} else (data, {})
    try:
        value = kind.model_validate_json(json.dumps(data))
    except ValueError as error:
        for one in getattr(error, "errors", list)():
            if one["type"] == "extra_forbidden":
                raise UnknownField(one["loc"][-1], kind) from error
        raise
    for name in find_lost_fields(data, json.loads(value.model_dump_json(by_alias=True, round_trip=True))):
        if not any(name in list_removed(type(part)) for _, part in walk_parts(value)):
            raise UnknownField(name, kind)
    for path, model in find_models(value) if unset else ():
        model.model_fields_set.difference_update(unset.get(path, ()))
    return value


def dump(value: Any) -> Any:
    """Return a copy that consists of JSON's types."""
    if isinstance(value, enum.Enum):
        return dump(value.value)
    if isinstance(value, PLAIN):
        return value
    if isinstance(value, Decimal | uuid.UUID):
        return str(value)
    if isinstance(value, TIMES):
        return value.isoformat() + (f"[{zone}]" if (zone := name_zone(value)) else "")
    if isinstance(value, datetime.timedelta):
        return {"days": value.days, "seconds": value.seconds, "microseconds": value.microseconds}
    if isinstance(value, collections.abc.Mapping):
        return {dump_key(key): dump(member) for key, member in value.items()}
    if isinstance(value, list | tuple | set | frozenset):
        return [dump(member) for member in value]
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return dump(list_fields(value))
    if hasattr(value, "model_dump_json") and not isinstance(value, type):  # pydantic
        return dump_model(value)
    raise Mismatch(f"{describe_type(type(value))} has no form in JSON: pass its id or parts, or use a dataclass")


def dump_key(key: object) -> str:
    return json.dumps(dump(key)) if isinstance(key, tuple) else str(dump(key))


def load(data: Any, kind: Any) -> Any:
    """The inverse of `dump()`."""
    try:
        return _load(data, kind)
    except Mismatch:
        raise
    except (ValueError, TypeError, ArithmeticError, NameError, zoneinfo.ZoneInfoNotFoundError) as error:
        raise Mismatch(f"it is not a valid {describe_type(kind)} ({type(error).__name__})") from error


def _load(data: Any, kind: Any) -> Any:
    kind = find_real_type(kind)
    origin, members = typing.get_origin(kind) or kind, typing.get_args(kind)
    if kind in (Any, object):
        return data
    if hasattr(kind, "__supertype__") or hasattr(kind, "__value__"):  # NewType, and the statement `type`
        return load(data, getattr(kind, "__supertype__", None) or kind.__value__)
    if origin in (typing.Union, types.UnionType):
        unknown = None
        for member in members:
            try:
                return load(data, member)
            except UnknownField as error:
                unknown = error
            except Mismatch:
                continue
        if unknown is not None:
            raise unknown
    elif origin is typing.Literal:
        for member in members:
            if is_same(dump(member), data):
                return member
    elif kind in PLAIN:
        if type(data) is kind or (kind is float and type(data) is int):
            return data
    elif kind is TIMES[0] and isinstance(data, str) and data.endswith("]"):
        instant, _, zone = data[:-1].partition("[")
        time = TIMES[0].fromisoformat(instant)
        return time.replace(fold=1) if zone == FOLD else time.astimezone(zoneinfo.ZoneInfo(zone))
    elif kind in (Decimal, uuid.UUID, *TIMES):
        if isinstance(data, str) or (kind is Decimal and type(data) is int):
            return getattr(kind, "fromisoformat", kind)(data)
    elif isinstance(kind, enum.EnumType):
        return next((one for one in list[Any](kind) if dump(one) == data), None) or kind(data)
    elif hasattr(kind, "model_validate_json"):
        return load_model(data, kind)
    elif isinstance(data, list):
        if origin in LISTS or (origin is tuple and members[1:] in ((), (...,)) and len(members) != 1):
            return LISTS.get(origin, tuple)(load(one, members[0] if members else Any) for one in data)
        if origin is tuple:
            return tuple(load(one, member) for one, member in zip(data, members, strict=True))
        if hasattr(kind, "_fields"):  # NamedTuple
            return kind(**load_fields(dict(zip(kind._fields, data, strict=True)), kind))
    elif isinstance(data, dict):
        if kind is datetime.timedelta:
            return datetime.timedelta(**data)
        if origin in MAPPINGS:
            keys, values = members or (Any, Any)
            return {load_key(key, keys): load(one, values) for key, one in data.items()}
        if dataclasses.is_dataclass(origin) or typing.is_typeddict(origin):
            return typing.cast(Any, origin)(**load_fields(data, origin, members))
    raise Mismatch(f"its JSON has the type {type(data).__name__}, but the declared type is {describe_type(kind)}")


def load_key(key: str, kind: Any) -> Any:
    """JSON has only strings as keys."""
    if isinstance(kind, enum.EnumType):
        return load(next((one.value for one in list[Any](kind) if str(one.value) == key), key), kind)
    if (typing.get_origin(kind) or kind) is tuple or hasattr(kind, "_fields"):
        return load(json.loads(key), kind)
    members = [one for one in typing.get_args(kind) if one not in (type(None),)]
    if typing.get_origin(kind) in (typing.Union, types.UnionType) and len(members) == 1 and members[0] is not str:
        return None if key == "None" else load_key(key, members[0])
    return load(kind(key) if kind in (int, float) else BOOLEANS.get(key) if kind is bool else key, kind)


def load_fields(data: dict[str, Any], kind: Any, arguments: tuple[Any, ...] = ()) -> dict[str, Any]:
    """`arguments` are those of a generic class."""
    hints, bound = typing.get_type_hints(kind), dict(zip(getattr(kind, "__parameters__", ()), arguments, strict=False))
    known = getattr(kind, "_fields", hints)  # a namedtuple() has no hints
    if getattr(kind, "__extra_items__", typing.NoExtraItems) is typing.NoExtraItems:
        data = {name: value for name, value in data.items() if name in known or name not in list_removed(kind)}
        for name in data.keys() - known:
            raise UnknownField(name, kind)
    return {name: load(value, bind_variables(hints.get(name, Any), bound)) for name, value in data.items()}


def bind_variables(kind: Any, bound: dict[Any, Any]) -> Any:
    if isinstance(kind, typing.TypeVar):
        return bound.get(kind, Any)
    variables = getattr(kind, "__parameters__", ()) if typing.get_origin(kind) else ()
    return kind[tuple(bound.get(one, Any) for one in variables)] if variables else kind


def is_same(given: Any, loaded: Any) -> bool:
    """Equality that includes the types."""
    if type(given) is int and type(loaded) in (Decimal, float):  # as for the default 0 of a model's field
        return bool(given == loaded)
    if isinstance(given, str) and type(loaded) is str and not isinstance(given, enum.Enum):
        return given == loaded
    if isinstance(given, collections.abc.Mapping) and isinstance(loaded, dict):
        return given.keys() == loaded.keys() and all(is_same(given[key], loaded[key]) for key in given)
    if isinstance(given, list | tuple) and isinstance(loaded, list | tuple):
        is_same_kind = type(given) is type(loaded) or not hasattr(given, "_fields")
        return is_same_kind and len(given) == len(loaded) and all(map(is_same, given, loaded, strict=True))
    if find_real_type(type(given)) is not find_real_type(type(loaded)):
        return False
    if dataclasses.is_dataclass(given):
        names = [field.name for field in dataclasses.fields(given)]
        return all(is_same(getattr(given, name), getattr(loaded, name)) for name in names)
    if hasattr(given, "model_dump_json"):
        has_same_state = given.__pydantic_private__ == loaded.__pydantic_private__
        return (
            has_same_state and given.model_fields_set == loaded.model_fields_set and is_same(dict(given), dict(loaded))
        )
    if name_zone(given) == FOLD and given == loaded and not loaded.fold:  # pydantic does not store it
        return True
    return bool(given == loaded) and name_zone(given) == name_zone(loaded)


def is_plain_member(value: Any, kind: Any) -> bool:
    """Whether it is declared as the str or int that it acts as, like a member of a StrEnum or of Django's choices."""
    is_plain = isinstance(value, enum.Enum) and value == value.value and str(value) == str(value.value)
    return is_plain and kind in (type(value.value), type(value.value) | None)


def store(value: Any, kinds: collections.abc.Collection[Any]) -> Any:
    """Return the JSON form of `value`, after proving that it comes back unchanged as each of the types."""
    is_simple = type(value) in (bool, type(None)) or (type(value) is str and value.isascii())
    if (is_simple or (type(value) is int and abs(value) < 1 << 63)) and {*map(id, kinds)} <= {id(Any), id(type(value))}:
        return value
    try:
        data = json.loads(json.dumps(dump(value), allow_nan=False, ensure_ascii=False).encode())
    except Mismatch:
        raise
    except (ValueError, RecursionError) as error:
        raise Mismatch(f"JSON cannot represent it ({type(error).__name__})") from error
    for kind in kinds:
        if not is_same(value, loaded := load(data, kind)) and not is_plain_member(value, kind):
            given, found = describe_type(type(value)), describe_type(type(loaded))
            change = f"as {found}" if given != found else "with other members or types"
            remedy = "pass its id" if hasattr(value, "_sa_instance_state") else "declare its exact type"
            mappings = (part for _, part in walk_parts(value) if isinstance(part, collections.abc.Mapping))
            if any(not isinstance(key, str) for mapping in mappings for key in mapping):
                remedy += ", with the type of its keys, as in dict[int, str], because JSON has only strings as keys"
            if given == found and hasattr(value, "model_dump_json"):
                fields = type(value).model_fields
                names = [one for one in fields if not is_same(getattr(value, one, None), getattr(loaded, one, None))]
                change += f" ({', '.join(names)})" if names else ""
                remedy = "check its defaults, validators, excluded and private fields, and the zones of its times"
            elif type(value) is dict is type(loaded):
                names = [repr(one) for one in value if one not in loaded or not is_same(value[one], loaded[one])]
                change += f" ({', '.join(names[:5])})" if names else ""
            raise Mismatch(f"this {given} would come back {change}: {remedy}")
    return data
