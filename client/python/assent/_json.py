"""JSON with exact numbers: a `Decimal` is written as a number, and a fraction is read as a `Decimal`."""

import dataclasses
import datetime
import enum
import json
import uuid
from collections.abc import Mapping
from decimal import Decimal
from typing import Any

from ._scope import warn_once
from ._values import find_models

MASK = '"**********"'  # as pydantic writes a SecretStr


def decode(text: bytes) -> Any:
    return json.loads(text, parse_float=Decimal)


encode_plain = json.JSONEncoder(ensure_ascii=False, allow_nan=False).encode


def check_subclasses(payload: object, text: str) -> None:
    """pydantic writes a nested model as its declared class."""
    for path, model in find_models(payload):
        inherited = getattr(type(model).__base__, "model_fields", None) if path else None
        for name in model.model_fields_set - inherited.keys() if inherited else ():
            field = type(model).model_fields.get(name)
            if field and not field.exclude and f"{encode_plain(field.serialization_alias or name)}:" not in text:
                warn_once(
                    f"a payload is sent without {type(model).__name__}.{name}: declare that subclass, or exclude it"
                )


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
        text = encode(value.model_dump(mode="json", by_alias=True))
        if MASK in text and "Secret" in repr(value):
            warn_once(f"a payload of {type(value).__name__} is sent with {MASK} for a secret: send its value instead")
        check_subclasses(value, text)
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
