"""Finds what a value loses on its way from a step to a callback, although the two compare equal."""

import collections
import contextlib
import dataclasses
import datetime
import enum
import json
import types
import zoneinfo
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from .._steps.values import FOLD, MODEL, UNSET, Mismatch, dump, find_models, is_model, name_zone, walk_parts

PLAIN_LOOKUPS = (dict.__getitem__, types.MappingProxyType.__getitem__, collections.UserDict.__getitem__)
EQUALITIES: tuple[object, ...] = (str.__eq__, list.__eq__, tuple.__eq__)


def list_attributes(value: Any) -> dict[str, Any]:
    """Those of an instance, except cached properties and Python's own."""
    return {
        name: member
        for name, member in getattr(value, "__dict__", {}).items()
        if not name.startswith("__") and not hasattr(getattr(type(value), name, None), "__get__")
    }


def loses_rules(zone: datetime.tzinfo | None) -> bool:
    with contextlib.suppress(Exception):  # it needs a time
        return zone is not None and not isinstance(zone, zoneinfo.ZoneInfo) and zone.utcoffset(None) is None
    return True


def find_changed_field(stored: Any, restored: Any, name: str = "") -> str:
    """Both are JSON.  Another release may have added fields or changed their types, which is no change."""
    pairs: Iterable[tuple[Any, Any, str]] = ()
    if isinstance(stored, dict) and isinstance(restored, dict):
        pairs = ((stored[key], restored[key], key) for key in stored.keys() & restored.keys() - {UNSET})
    elif isinstance(stored, list) and isinstance(restored, list):
        pairs = ((one, other, name) for one, other in zip(stored, restored, strict=False) if isinstance(one, dict))
    elif type(stored) is type(restored) and stored != restored:
        return name
    return next(filter(None, (find_changed_field(*pair) for pair in pairs)), "")


def count_keys(data: Any) -> int:
    if isinstance(data, dict):
        return len(data) + sum(map(count_keys, data.values()))
    return sum(map(count_keys, data)) if isinstance(data, list) else 0


def pair_members(given: Any, loaded: Any) -> Iterable[tuple[Any, Any]]:
    """`given` may also be the JSON from which `loaded` was made."""
    if isinstance(given, Mapping) and dataclasses.is_dataclass(loaded):
        return ((member, getattr(loaded, name, None)) for name, member in given.items())
    if isinstance(given, Mapping) and isinstance(loaded, Mapping):
        return zip(given.values(), loaded.values(), strict=False)
    if isinstance(given, list | tuple) and isinstance(loaded, list | tuple):
        return zip(given, loaded, strict=False)
    if type(given) is type(loaded) and (is_model(given) or dataclasses.is_dataclass(given)):
        names = dict(given) if is_model(given) else [field.name for field in dataclasses.fields(given)]
        return ((getattr(given, name), getattr(loaded, name)) for name in names)
    return ()


def list_losses(given: Any, loaded: Any) -> Iterator[str]:
    start = f"a step's callback gets a {type(given).__name__} as a plain {type(loaded).__name__}, without its"
    if type(loaded) in (str, list, tuple) and isinstance(given, type(loaded)) and type(given).__eq__ not in EQUALITIES:
        yield f"{start} =="
    if isinstance(given, str) and type(loaded) is str and not isinstance(given, enum.Enum):
        if not str(given) == format(given) == loaded:
            yield f"{start} own text"
    elif isinstance(given, Mapping) and isinstance(loaded, dict):
        if type(given).__getitem__ not in PLAIN_LOOKUPS or hasattr(given, "__missing__"):
            yield f"{start} own lookups"
    elif dataclasses.is_dataclass(given):
        ours, theirs = list_attributes(given), list_attributes(loaded)
        for name in ours.keys() - {field.name for field in dataclasses.fields(given)}:
            with contextlib.suppress(Exception):  # the type may have no usable equality
                if name in theirs and ours[name] == theirs[name]:
                    continue
            yield f"{type(given).__name__}.{name} is not a field, so a step's callback does not get its value"
    elif isinstance(given, datetime.datetime) and loses_rules(zone := given.tzinfo):
        yield f"a step's callback gets a time with only the offset of its {type(zone).__name__}: use ZoneInfo"
    elif name_zone(given) == FOLD and not loaded.fold:
        yield "a step's callback gets a time of a model without its `fold`, so an hour early: use times in UTC"
    for pair in pair_members(given, loaded):
        yield from list_losses(*pair)


def list_renamed(stored: Any, loaded: Any) -> Iterator[str]:
    """A model ignores a stored field that it lacks.  Another release may also have dropped one and added one."""
    if not is_model(loaded):
        for pair in pair_members(stored, loaded):
            yield from list_renamed(*pair)
        return
    data = stored[MODEL] if isinstance(stored, dict) and stored.keys() == {MODEL, UNSET} else stored
    value = type(loaded).model_validate_json(json.dumps(data))
    defaulted = [
        f"{type(model).__name__}.{name}"
        for _, model in find_models(value)
        for name, field in type(model).model_fields.items()
        if name not in model.model_fields_set and not field.exclude
    ]
    if defaulted and count_keys(data) > count_keys(value.model_dump(mode="json", round_trip=True, exclude_unset=True)):
        yield (
            f"a step's callback gets the default of {defaulted[0]}, and not every value that the step stored: accept "
            "the former name of a renamed field with AliasChoices"
        )


def list_changes(stored: Any, loaded: Any) -> Iterator[str]:
    """A validator or __post_init__ runs again for a callback, and may use what has changed since the step."""
    yield from list_renamed(stored, loaded)
    with contextlib.suppress(Mismatch):
        has_set = any(isinstance(part, set | frozenset) for _, part in walk_parts(loaded))  # whose order is by chance
        if not has_set and (field := find_changed_field(stored, dump(loaded))):
            yield (
                f"a {type(loaded).__name__} has computed its field {field} anew, so a callback gets another value than "
                "its step had: compute it before creating the object"
            )
