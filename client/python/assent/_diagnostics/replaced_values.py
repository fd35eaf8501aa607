"""Finds a compensation that does not move a number back by its step's amount, or that discards a later change.

One that applies the inverse change arrives at the old value only if nothing came between, so it is never reported.
"""

import collections
import datetime
import decimal
import enum
import re
import uuid
from collections.abc import Callable, Iterator, Mapping
from typing import Any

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
    "amount and use that result, unless the difference is deliberate, as a fee is"
)
REPEATED = "a callback of {} repeats the step's change of {}.{}: reverse it in a compensation, and omit it in a confirm"
OMITTED = (
    "the compensation of {} reverses one number, but does not give back what the step has taken from {}: reverse that "
    "too, unless it is meant to stay"
)
ROUNDED = (
    "the compensation of {} gives {}.{} more decimals than its column has, and rounding a half is not symmetric: round "
    "the amount in the step and its compensation"
)
HALF = decimal.Decimal("0.5")
COUNT = "+1"  # the difference of a counter, which may be meant to stay
Cell = tuple[str, str, str]  # a table, key and column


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


def ends_in_half(old: Any, new: Any) -> bool:
    """Whether the new value lies halfway between two that the column can hold."""
    is_decimal = type(old) is type(new) is decimal.Decimal and old.is_finite() and new.is_finite()
    return is_decimal and EXACT.remainder(EXACT.scaleb(new, -old.as_tuple().exponent), 1).copy_abs() == HALF


class ReplacedValues:
    """The columns that a step or callback has changed through an ORM's objects."""

    def __init__(self, sign: Callable[[str], str], report: Callable[[str], None]) -> None:
        self._report = report
        self._sign = sign  # operators can read the records
        self._changes: dict[Cell, tuple[object, object]] = {}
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

    def _sign_value(self, cell: Cell, value: object) -> str:
        return self._sign(repr((cell, format_value(value))))[:8]

    def _name_cell(self, cell: Cell) -> str:
        return f"{cell[0]}.{cell[2]} {self._sign_value(cell, True)}"

    def _sign_difference(self, cell: Cell, difference: decimal.Decimal) -> str:
        return COUNT if difference == 1 else "-+"[difference > 0] + self._sign_value(cell, difference)

    def _list_changes(self) -> Iterator[tuple[Cell, object, object]]:
        """Unless SQL may have changed the same column."""
        for cell, (old, new) in self._changes.items():
            if len({format_value(old), format_value(new)} - {None}) == 2 and self._unexplained[cell[0].lower()] <= 0:
                yield cell, old, new

    def list_records(self) -> dict[str, str]:
        """For each value that a step has replaced, the one that it has left; and for each number, the difference."""
        records: dict[str, str] = {}
        for cell, old, new in self._list_changes():
            if len(records) < RECORDS_MAX and is_stored_exactly(old, new):
                records[self._sign_value(cell, old)] = self._sign_value(cell, new)
                if (difference := find_difference(old, new)) and not STATUS.search(cell[2]):
                    records[self._name_cell(cell)] = self._sign_difference(cell, difference)
        return records

    def check_callback(self, step: str, records: Mapping[str, str], is_compensation: bool) -> None:
        """Call it after any callback of the step that has left `records`."""
        for cell, old, new in self._list_changes() if records else ():
            moved, difference = records.get(self._name_cell(cell), COUNT), find_difference(old, new)
            if difference and moved != COUNT and moved == self._sign_difference(cell, difference):
                self._report(REPEATED.format(step, cell[0], cell[2]))
        if is_compensation:
            self._check_compensation(step, records)

    def _check_compensation(self, step: str, records: Mapping[str, str]) -> None:
        omitted, has_reversed = dict(records), False
        for cell, (found, restored) in self._changes.items():
            if format_value(found) is not None and format_value(found) == format_value(restored):
                continue
            moved, left = omitted.pop(self._name_cell(cell), ""), records.get(self._sign_value(cell, restored))
            is_alike = restored is not NO_ROW or (type(found) in NUMBERS and found != 0)
            if left and format_value(found) is not None and is_alike and left != self._sign_value(cell, found):
                self._report(DISCARDED.format(step, cell[0], cell[2]))
            elif ends_in_half(found, restored):
                self._report(ROUNDED.format(step, cell[0], cell[2]))
            elif moved and (difference := find_difference(found, restored)):
                undone = self._sign_difference(cell, EXACT.minus(difference))
                has_reversed |= moved == undone
                if moved != undone and moved[0] == undone[0] and self._unexplained[cell[0].lower()] <= 0:
                    self._report(OTHER_AMOUNT.format(step, cell[0], cell[2]))
        if has_reversed and not +self._unexplained and len(self._changes) < CHANGES_MAX:  # or it works in another way
            for key in (key for key, moved in omitted.items() if moved.startswith("-")):  # others may be statistics
                self._report(OMITTED.format(step, key.rpartition(" ")[0]))
