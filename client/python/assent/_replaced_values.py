"""Finds a compensation that moves a number by another amount, or discards a change that has followed its step.

One that applies the inverse change arrives at the old value only if nothing came between, so it is never reported.
"""

import collections
import datetime
import decimal
import enum
import re
import uuid
from collections.abc import Callable, Mapping
from typing import Any

from ._scope import warn_once

RECORDS_MAX = 32  # of a step
CHANGES_MAX = 1000
NO_ROW = ...
NUMBERS = int, decimal.Decimal
EXACT = decimal.Context(prec=100, traps=[])
EXACT_TYPES = type(NO_ROW), type(None), bool, str, datetime.date, uuid.UUID
STATUS = re.compile("status|state", re.IGNORECASE)  # its numbers are codes, whose differences mean nothing
DISCARDED = (
    "the compensation of {} discards a later change of {}.{} by restoring its old value or deleting its row.  Other "
    "transactions see a step's work at once: apply the inverse change, or first check that the row has the step's value"
)
OTHER_AMOUNT = (
    "the compensation of {} moves {}.{} back by another amount than the step has moved it: let the step return the "
    "amount, and use that result"
)


def format_value(value: Any) -> str | None:
    """None for an expression, and for a type whose values a database may round."""
    value = value.value if isinstance(value, enum.Enum) else value
    if type(value) in NUMBERS:
        return str(EXACT.normalize(value) if value else 0)
    return str(value).rstrip() if type(value) in EXACT_TYPES else None  # CHAR adds spaces


def is_stored_exactly(old: Any, new: Any) -> bool:
    """The old value shows the column's type and scale.  Of a new row, only whole amounts count: a status may go on."""
    if type(new) in NUMBERS:
        unit = 1 if old is None or old is NO_ROW else old
        return type(unit) in NUMBERS and EXACT.quantize(new, unit) == new
    return old is not NO_ROW and (old is None or new is None or isinstance(new, type(old)))


def find_difference(old: Any, new: Any) -> decimal.Decimal | None:
    is_exact = type(old) in NUMBERS and type(new) in NUMBERS and is_stored_exactly(old, new)
    return EXACT.subtract(new, old) if is_exact else None


class ReplacedValues:
    """The columns that a step or compensation has changed through an ORM's objects."""

    def __init__(self, sign: Callable[[str], str], records: Mapping[str, str] | None = None) -> None:
        """A compensation passes the `records` of its step."""
        self._records = records or {}
        self._sign = sign  # operators can read the records
        self._changes: dict[tuple[str, str, str], tuple[object, object]] = {}  # by table, key and column
        self._unexplained = collections.Counter[str]()  # by table: its updates, less those of objects

    def note_update(self, table: str) -> None:
        self._unexplained[table] += 1

    def note_object(
        self, key: tuple[str, str], old: Mapping[str, object] | None, new: Mapping[str, object] | None
    ) -> None:
        """None stands for a row that does not exist."""
        self._unexplained[key[0].lower()] -= bool(old)
        columns = (new or {}) if old is None else old
        for column in columns if len(self._changes) < CHANGES_MAX else ():
            first = self._changes.get((*key, column), (NO_ROW if old is None else old[column],))[0]
            self._changes[*key, column] = first, NO_ROW if new is None else new.get(column, first)

    def _sign_value(self, cell: tuple[str, str, str], value: object) -> str:
        return self._sign(repr((cell, format_value(value))))[:8]

    def list_records(self) -> dict[str, str]:
        """For each value that a step has replaced, the one that it has left; and for each direction, the difference."""
        records: dict[str, str] = {}
        for cell, (old, new) in self._changes.items():
            if len(records) < RECORDS_MAX and self._is_comparable(cell, old, new) and is_stored_exactly(old, new):
                records[self._sign_value(cell, old)] = self._sign_value(cell, new)
                if (difference := find_difference(old, new)) and not STATUS.search(cell[2]):
                    records[self._sign_value(cell, difference > 0)] = self._sign_value(cell, difference)
        return records

    def _is_comparable(self, cell: tuple[str, str, str], old: object, new: object) -> bool:
        return len({format_value(old), format_value(new)} - {None}) == 2 and self._unexplained[cell[0].lower()] <= 0

    def compare(self, step: str) -> None:
        """Call it after a compensation."""
        records = self._records
        for cell, (found, restored) in self._changes.items():
            left = records.get(self._sign_value(cell, restored))
            is_changed = format_value(found) not in (None, format_value(restored))
            is_alike = restored is not NO_ROW or (type(found) in NUMBERS and found != 0)
            if left and is_changed and is_alike and left != self._sign_value(cell, found):
                warn_once(DISCARDED.format(step, cell[0], cell[2]))
            elif self._is_comparable(cell, found, restored) and (difference := find_difference(found, restored)):
                moved = records.get(self._sign_value(cell, difference < 0))
                if moved and moved != self._sign_value(cell, EXACT.minus(difference)):
                    warn_once(OTHER_AMOUNT.format(step, cell[0], cell[2]))
