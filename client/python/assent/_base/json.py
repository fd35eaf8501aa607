"""JSON with exact numbers: a `Decimal` is written as a number, and a fraction is read as a `Decimal`."""

import dataclasses
import datetime
import enum
import functools
import json
import uuid
from collections.abc import Mapping
from decimal import Decimal
from json.encoder import encode_basestring
from typing import Any


class Encoded:
    """A value as it is now, which later changes of the object do not affect."""

    def __init__(self, value: object, is_plain: bool = False) -> None:
        """`is_plain` promises that it consists of JSON's types, which saves time."""
        self.text = encode_plain(value) if is_plain else encode(value)

    @classmethod
    def adopt(cls, text: str) -> Encoded:
        """`text` is JSON already."""
        encoded = cls(None)
        encoded.text = text
        return encoded

    def __repr__(self) -> str:
        return self.text


decode_text = json.JSONDecoder(parse_float=Decimal).decode


def decode(text: bytes | str) -> Any:
    return decode_text(text if isinstance(text, str) else text.decode(json.detect_encoding(text), "surrogatepass"))


encode_plain = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode


def encode(value: object) -> str:
    if type(value) is str:
        return encode_basestring(value)
    if type(value) is int:
        return str(value)
    if type(value) is bool:
        return "true" if value else "false"
    if isinstance(value, Encoded):
        return value.text
    if isinstance(value, Decimal):
        if not value.is_finite():
            raise ValueError(f"JSON has no number {value}")
        return str(value)
    if isinstance(value, dict | Mapping):
        members = []
        for name, member in value.items():
            if not isinstance(name, str):
                raise TypeError("the keys of a JSON object must be strings")
            members.append(f"{encode(name)}:{encode(member)}")
        return "{" + ",".join(members) + "}"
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
        return encode(value.model_dump(mode="json", by_alias=True))
    return encode_plain(value)


@functools.lru_cache(maxsize=256)
def name_field(name: str) -> str:
    first, *rest = name.split("_")
    return first + "".join(word.capitalize() for word in rest)


def name_fields(**fields: Any) -> dict[str, Any]:
    """Give keyword arguments the names of the API (`timeout_ms` is `timeoutMs`), and omit those that are None."""
    return {name_field(name): value for name, value in fields.items() if value is not None}
