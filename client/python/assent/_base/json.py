"""JSON with exact numbers: a `Decimal` is written as a number, and a fraction is read as a `Decimal`."""

import dataclasses
import datetime
import enum
import json
import uuid
from collections.abc import Mapping
from decimal import Decimal
from typing import Any

from .scope import warn_once

MASK = '"**********"'  # as pydantic writes a SecretStr


def decode(text: bytes) -> Any:
    return json.loads(text, parse_float=Decimal)


encode_plain = json.JSONEncoder(ensure_ascii=False, allow_nan=False).encode


def check_subclasses(value: Any, data: object) -> None:
    """pydantic writes a nested model as its declared class.  This follows `data`, which has no cycles."""
    if isinstance(value, list | tuple) and isinstance(data, list):
        for member, written in zip(value, data, strict=False):
            check_subclasses(member, written)
    elif isinstance(value, Mapping) and isinstance(data, dict):
        check_subclasses([*value.values()], [*data.values()])
    elif hasattr(value, "__pydantic_decorators__") and isinstance(data, dict):
        kind = type(value)
        for name, field in kind.model_fields.items() if not kind.__pydantic_decorators__.model_serializers else ():
            if (key := field.serialization_alias or name) in data:
                if not kind.__pydantic_decorators__.field_serializers:
                    check_subclasses(getattr(value, name, None), data[key])
            elif not field.exclude and not getattr(field, "exclude_if", None) and is_added(kind, name):
                warn_once(f"a payload is sent without {kind.__name__}.{name}: declare that subclass, or exclude it")


def is_added(kind: type, name: str) -> bool:
    """Whether the model extends another one, which lacks the field."""
    bases = (base for base in kind.__mro__[1:] if not base.__module__.startswith("pydantic."))
    return any(name not in getattr(base, "model_fields", [name]) for base in bases)


def encode(value: object) -> str:
    if type(value) in (str, int):
        return encode_plain(value)
    if isinstance(value, Decimal):
        if not value.is_finite():
            raise ValueError(f"JSON has no number {value}")
        return str(value)
    if isinstance(value, Mapping):
        if not all(isinstance(name, str) for name in value):
            raise TypeError("the keys of a JSON object must be strings")
        return "{" + ",".join(f"{encode(name)}:{encode(member)}" for name, member in value.items()) + "}"
    if isinstance(value, list | tuple):
        return "[" + ",".join(map(encode, value)) + "]"
    if isinstance(value, uuid.UUID):
        return encode(str(value))
    if isinstance(value, datetime.date | datetime.time):
        return encode(value.isoformat())
    if isinstance(value, enum.Enum):
        return encode(value.value)
    if dataclasses.is_dataclass(value) and not isinstance(value, type):
        return encode({field.name: getattr(value, field.name) for field in dataclasses.fields(value)})
    if hasattr(value, "model_dump") and not isinstance(value, type):  # pydantic, in the form that the model reads
        text = encode(data := value.model_dump(mode="json", by_alias=True))
        if MASK in text and "Secret" in repr(value):
            warn_once(f"a payload of {type(value).__name__} is sent with {MASK} for a secret: send its value instead")
        check_subclasses(value, data)
        return text
    return encode_plain(value)


def name_fields(**fields: Any) -> dict[str, Any]:
    """Give keyword arguments the names of the API (`timeout_ms` is `timeoutMs`), and omit those that are None."""
    named = {}
    for name, value in fields.items():
        first, *rest = name.split("_")
        if value is not None:
            named[first + "".join(word.capitalize() for word in rest)] = value
    return named
