"""Finds the lost updates of steps and callbacks, which run concurrently and outside the locks of their callers.

Before an ORM updates a row that it has loaded without a lock, the row is read again.  If it has changed, a callback is
repeated with that row locked from the start.  A step cannot be repeated, so it causes a warning.
"""

import datetime
import decimal
import enum
import functools
import re
import uuid
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

from ._errors import Error
from ._foreign import read_error_code
from ._scope import warn_once
from ._unseen_writes import LOCKING_READ

if TYPE_CHECKING:
    from ._local import Local

RowKey = tuple[str, object]  # a table and a primary key
# Takes the framework's connection and whether to lock.  Returns the row's values, or None.
Reader = Callable[[Any, bool], Sequence[object] | None]

COMPARABLE_TYPES = {type(None), bool, int, float, str, dict, list, decimal.Decimal, datetime.date, uuid.UUID}
ROWS_MAX = 10_000
UNSUPPORTED = "0A000"
LOST = (
    "a step overwrites a row of {} that another transaction has changed since the step loaded it.  Callbacks run "
    "outside the locks of their callers: load the row with SELECT FOR UPDATE in the step"
)

unlockable: set[str] = set()  # views that PostgreSQL cannot lock


def is_comparable(value: object) -> bool:
    """Not an expression, and not a timestamp, which every writer may set."""
    return type(value) in COMPARABLE_TYPES or isinstance(value, enum.Enum | datetime.timedelta)


class StaleRows(Error):
    def __init__(self, readers: Mapping[RowKey, Reader]) -> None:
        tables = ", ".join(sorted({table for table, _ in readers}))
        super().__init__("CONFLICT", f"rows of {tables} have changed since this call loaded them without a lock")
        self.readers = readers


class Overwrites:
    """Of one local transaction."""

    def __init__(self, is_callback: bool) -> None:
        self.loaded: dict[RowKey, dict[str, object]] = {}  # for a framework that does not keep those values
        self.held: set[RowKey] = set()  # the rows that no other transaction can change any more
        self._is_callback, self._is_reading = is_callback, False
        self._locking_reads: set[str] = set()
        self._stale: dict[RowKey, Reader] = {}

    def note_statement(self, sql: object) -> None:
        if not self._is_reading and isinstance(sql, str) and LOCKING_READ.search(text := sql.lower()):
            self._locking_reads.update(re.findall(r"[\w$]+", text))

    def needs_check(self, key: RowKey) -> bool:
        return key not in self.held and key[0].lower() not in self._locking_reads

    def read_row(self, connection: object, key: RowKey, reader: Reader) -> Sequence[object] | None:
        """For a step, `reader` locks only where it could not see the latest row otherwise."""
        self.held.add(key)
        self._is_reading = True
        try:
            return reader(connection, self._is_callback and key[0] not in unlockable)
        except Exception as error:
            if read_error_code(error) == UNSUPPORTED:
                unlockable.add(key[0])  # for the cluster's next attempt
            raise
        finally:
            self._is_reading = False

    async def lock_rows(self, local: "Local", readers: Mapping[RowKey, Reader]) -> None:
        """Call it before a repeated callback reads the rows that were stale."""
        for key, reader in sorted(readers.items(), key=str):
            await local.call_framework(functools.partial(self.read_row, local.owner, key, reader))

    def compare(self, connection: object, key: RowKey, loaded: Sequence[object], reader: Reader) -> None:
        """An update is about to replace the values `loaded`."""
        if (stored := self.read_row(connection, key, reader)) is None or tuple(stored) == tuple(loaded):
            return
        if self._is_callback:
            self._stale[key] = reader
        else:
            warn_once(LOST.format(key[0]))

    async def check(self) -> None:
        """Call it before the commit."""
        if self._stale:
            raise StaleRows(self._stale)
