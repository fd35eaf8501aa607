"""Finds the lost updates of steps and callbacks, which run concurrently and outside the locks of their callers.

Before an ORM updates a row that it has loaded without a lock, the row is read again.  If it has changed, a callback is
repeated with that row locked from the start.  A step or joined request cannot be repeated, so it causes a warning.
"""

import datetime
import decimal
import enum
import functools
import re
import uuid
from collections.abc import Callable, Container, Mapping, Sequence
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
RECORD_CHANGED = 1020  # with MariaDB's innodb_snapshot_isolation
LOST = (
    "a step overwrites a row of {} that another transaction has changed since the step loaded it.  Callbacks run "
    "outside the locks of their callers: load the row with SELECT FOR UPDATE in the step"
)
LOST_IN_REQUEST = (
    "a joined request updates a row of {}, which it has read without a lock and which has changed since.  A lock of "
    "the application ends before the caller's commit: load the row with SELECT FOR UPDATE"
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

    def __init__(self, is_callback: bool, views: Container[str] | None = None) -> None:
        """A joined request knows its database's `views`, so it can lock the other rows without a risk of failing."""
        self.loaded: dict[RowKey, dict[str, object]] = {}  # for a framework that does not keep those values
        self.held: set[RowKey] = set()  # the rows that no other transaction can change any more
        self.is_reading, self._is_callback, self._views = False, is_callback, views
        self._locking_reads: set[str] = set()
        self._stale: dict[RowKey, Reader] = {}

    def note_statement(self, sql: object) -> None:
        if isinstance(sql, str) and LOCKING_READ.search(text := sql.lower()):
            self._locking_reads.update(re.findall(r"[\w$]+", text))

    def needs_check(self, key: RowKey) -> bool:
        return key not in self.held and key[0].lower() not in self._locking_reads

    def read_row(self, connection: object, key: RowKey, reader: Reader) -> Sequence[object] | None:
        """For a step, `reader` locks only where it could not see the latest row otherwise."""
        self.held.add(key)
        self.is_reading = True
        try:
            locks = self._is_callback if self._views is None else key[0].lower() not in self._views
            return reader(connection, locks and key[0] not in unlockable)
        except Exception as error:
            if read_error_code(error) == UNSUPPORTED:
                unlockable.add(key[0])  # for the cluster's next attempt
            elif read_error_code(error.__cause__ or error) == RECORD_CHANGED and self._views is not None:
                warn_once(LOST_IN_REQUEST.format(key[0]))
            raise
        finally:
            self.is_reading = False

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
            warn_once((LOST if self._views is None else LOST_IN_REQUEST).format(key[0]))

    async def check(self) -> None:
        """Call it before the commit."""
        if self._stale:
            raise StaleRows(self._stale)
