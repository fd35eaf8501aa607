"""Finds the lost updates of callbacks and guarded calls, which run concurrently and outside the locks of their callers.

Before an ORM updates a row that it has loaded without a lock, the row is locked and read again.  If it has changed, the
call is repeated with that row locked from the start.
"""

import datetime
import decimal
import enum
import functools
import uuid
from collections.abc import Callable, Sequence
from typing import Any

from .._errors import Error
from .database import read_error_code
from .sql_text import LOCKING_READ, WORD
lazy from .local import Local

RowKey = tuple[str, str]  # a table, and the repr() of a primary key
EarlyLoads = dict[tuple[object, RowKey], dict[str, object]]  # by alias too
# Takes the framework's connection and whether to lock.  Returns the row's values, or None.
Reader = Callable[[Any, bool], Sequence[object] | None]

COMPARABLE_TYPES = {type(None), bool, int, float, str, dict, list, decimal.Decimal, datetime.date, uuid.UUID}
ROWS_MAX = 10_000
CALLS_MAX = 10_000
UNSUPPORTED = "0A000"
RECORD_CHANGED = 1020  # with MariaDB's innodb_snapshot_isolation

unlockable: set[str] = set()  # views that PostgreSQL cannot lock
# By xid and branch, the rows that a call has nearly overwritten, which its repetition in this process locks.
stale_rows: dict[tuple[str, str], dict[RowKey, Reader]] = {}


def is_comparable(value: object) -> bool:
    """Not an expression, and not a timestamp, which every writer may set."""
    return type(value) in COMPARABLE_TYPES or isinstance(value, enum.Enum | datetime.timedelta)


class StaleRows(Error):
    """A call has to be repeated."""


class Overwrites:
    """Of the local transaction of a call that is repeated after an exception, and so can fail."""

    def __init__(self, xid: str, branch: str) -> None:
        self._call = xid, branch
        self._locked: dict[RowKey, Reader] = {}
        self.stale: dict[RowKey, Reader] = {}  # the rows that have changed since they were loaded
        self.loaded: dict[RowKey, dict[str, object]] = {}  # for a framework that does not keep those values
        self.loaded_earlier: EarlyLoads = {}  # before the block
        self.held: set[RowKey] = set()  # no other transaction can change them any more
        self.is_reading = False
        self.locking_reads: set[str] = set()
        self._earlier_reads: set[str] = set()  # the tables that were read before any lock
        self._initial: dict[RowKey, Sequence[object] | None] = {}  # of locked rows, without the call's own changes

    def note_statement(self, sql: str) -> None:
        if LOCKING_READ.search(text := sql.lower()):
            self.locking_reads.update(WORD.findall(text))
        elif text.startswith("select"):
            self._earlier_reads.update(set(WORD.findall(text)) - self.locking_reads)

    def needs_check(self, key: RowKey, has_identity_map: bool = False) -> bool:
        """A query with a lock does not refresh the objects that an identity map already holds."""
        table = key[0].lower()
        is_locked = table in self.locking_reads and not (has_identity_map and table in self._earlier_reads)
        return key not in self.held and not is_locked

    def compare(self, connection: object, key: RowKey, loaded: Sequence[object], reader: Reader) -> None:
        """An update will replace the values `loaded`."""
        stored = self._initial.get(key) or self._read_row(connection, key, reader)
        if stored is not None and tuple(stored) != tuple(loaded):
            self.stale[key] = reader

    def _read_row(self, connection: object, key: RowKey, reader: Reader) -> Sequence[object] | None:
        self.held.add(key)
        self.is_reading = True
        try:
            return reader(connection, key[0] not in unlockable)
        except Exception as error:
            if read_error_code(error) == UNSUPPORTED:
                unlockable.add(key[0])  # for the cluster's next attempt
            elif read_error_code(error.__cause__ or error) == RECORD_CHANGED:
                self.stale[key] = reader
            raise
        finally:
            self.is_reading = False

    async def lock_rows(self, local: Local) -> None:
        """Call it before the application's work.  It locks the rows that earlier attempts found changed."""
        self._locked = stale_rows.pop(self._call, {})
        for key in sorted(self._locked):
            await local.call(functools.partial(self._lock_row, local.owner, key))

    async def check(self) -> None:
        """Call it before the commit."""
        if not self.stale:
            return
        if len(stale_rows) >= CALLS_MAX:  # other processes have got their repetitions
            stale_rows.clear()
        stale_rows[self._call] = self._locked | self.stale
        tables = ", ".join(sorted({table for table, _ in self.stale}))
        raise StaleRows("CONFLICT", f"rows of {tables} have changed since this call loaded them without a lock")

    def _lock_row(self, connection: object, key: RowKey) -> None:
        self._initial[key] = self._read_row(connection, key, self._locked[key])
