"""The values, times and ids that an application gives to a process."""

import datetime
import json
import math
from collections.abc import Collection
from typing import Any

from .._base import json as _json
from .._errors import Error
from .._outbox.message import CONTROL, SEALED_MARK
from .._steps import values as _values

VALUE_BYTES_MAX = 64 << 10
CONTEXT_BYTES_MAX = 4 << 10
ID_BYTES_MAX = 120
EPOCH = datetime.datetime.fromtimestamp(0, datetime.UTC)
MILLISECOND = datetime.timedelta(milliseconds=1)

Duration = datetime.timedelta | float  # a number counts seconds


def check_size[T](what: str, data: T, limit: int = VALUE_BYTES_MAX) -> T:
    if len(_json.encode_plain(data).encode()) > limit:
        raise Error("TOO_LARGE", f"{what} has more than {limit >> 10} KiB as JSON: pass an id in its place")
    return data


def refuse_sets[T](value: T) -> T:
    if any(isinstance(part, set | frozenset) for _, part in _values.walk_parts(value)):
        raise _values.Mismatch("the order of a set differs between the runs of a process: declare and pass a list")
    return value


def store_value(what: str, value: object, kinds: Collection[Any]) -> Any:
    """Return its JSON form, if that comes back unchanged as each of the types."""
    try:
        stored = _values.store(value, kinds)
        refuse_sets(value)
        return check_size(what, stored)
    except _values.Mismatch as mismatch:
        raise Error("INVALID", f"{what} cannot be stored: {mismatch}") from mismatch


def restore_floats(data: object) -> Any:
    """The transport reads a fraction as a Decimal, but it was stored from a float."""
    return json.loads(_json.encode(data))


def check_id(what: str, text: object) -> str:
    if not isinstance(text, str):
        raise TypeError(f"{what} must be a str, not {type(text).__name__}")
    if not 0 < len(text.encode()) <= ID_BYTES_MAX or CONTROL.search(text) or SEALED_MARK in text:
        raise Error("INVALID", f"{what} needs 1 to {ID_BYTES_MAX} bytes without control characters or {SEALED_MARK}")
    return text


def convert_duration(duration: Duration | None) -> int | None:
    """In milliseconds.  One that has passed already becomes the shortest."""
    if duration is None:
        return None
    seconds = duration.total_seconds() if isinstance(duration, datetime.timedelta) else duration
    return max(1, math.ceil(round(1000 * seconds, 3)))


def convert_time(time: datetime.datetime) -> int:
    """In milliseconds of Unix time."""
    if time.utcoffset() is None:
        raise ValueError("the time needs a zone, because the instances of a service may have different ones")
    return max(1, -((EPOCH - time) // MILLISECOND))


def convert_limit(timeout: Duration | None, until: datetime.datetime | None) -> dict[str, int]:
    """As the fields of a wait."""
    if timeout is not None and until is not None:
        raise TypeError("a wait takes a timeout or the time until=, and not both")
    return _json.name_fields(timeout_ms=convert_duration(timeout), until_ms=until and convert_time(until))
