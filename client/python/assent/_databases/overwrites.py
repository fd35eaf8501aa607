"""Finds the lost updates of steps and callbacks, which run concurrently and outside the locks of their callers.

Before an ORM updates a row that it has loaded without a lock, the row is locked and read again.  If it has changed, a
callback is repeated with that row locked from the start.  A step or joined request cannot be repeated, so it warns.
"""

import contextlib
import datetime
import decimal
import enum
import functools
import uuid
from collections.abc import Callable, Container, Sequence
from typing import TYPE_CHECKING, Any

from .._base.scope import report_doubt
from .._diagnostics.unlocked_updates import UnlockedUpdates
from .._errors import Error
from .database import KEEPS_SNAPSHOT, Database
from .foreign import read_error_code
from .sql_text import LOCKING_READ, WORD

if TYPE_CHECKING:
    from .local import Local

RowKey = tuple[str, str]  # a table, and the repr() of a primary key
EarlyLoads = dict[tuple[object, RowKey], dict[str, object]]  # by alias too
# Takes the framework's connection and whether to lock.  Returns the row's values, or None.
Reader = Callable[[Any, bool], Sequence[object] | None]

COMPARABLE_TYPES = {type(None), bool, int, float, str, dict, list, decimal.Decimal, datetime.date, uuid.UUID}
ROWS_MAX = 10_000
CALLS_MAX = 10_000
UNSUPPORTED = "0A000"
RECORD_CHANGED = 1020  # with MariaDB's innodb_snapshot_isolation
LOST = (
    "a step overwrites a row of {} that has changed since it was loaded.  Callbacks run outside the locks of their "
    "callers: load the row within the step, with SELECT FOR UPDATE"
)
LOST_IN_BLOCK = (
    "a guarded block overwrites a row of {} that has changed since it was loaded: load the row within the block, "
    "with SELECT FOR UPDATE"
)
LOST_IN_TRANSACTION = (
    "a transaction overwrites a row of {} that has changed since it was loaded: load the row within the block, with "
    "SELECT FOR UPDATE"
)
LOST_IN_REQUEST = (
    "a joined request updates a row of {}, which it has read without a lock and which has changed since.  A lock of "
    "the application ends before the caller's commit: load the row with SELECT FOR UPDATE"
)

unlockable: set[str] = set()  # views that PostgreSQL cannot lock
# By xid and branch, the rows that a call has nearly overwritten, which its repetition in this process locks.
stale_rows: dict[tuple[str, str], dict[RowKey, Reader]] = {}


def is_comparable(value: object) -> bool:
    """Not an expression, and not a timestamp, which every writer may set."""
    return type(value) in COMPARABLE_TYPES or isinstance(value, enum.Enum | datetime.timedelta)


class StaleRows(Error):
    """A call has to be repeated."""


class Overwrites:
    """Of the local transaction of a step or joined request."""

    def __init__(self, views: Container[str] = (), warning: str = LOST, *, checks_sql: bool = False) -> None:
        """A lock on one of the database's `views` might fail the transaction."""
        self._views, self._warning = views, warning
        self.loaded: dict[RowKey, dict[str, object]] = {}  # for a framework that does not keep those values
        self.loaded_earlier: EarlyLoads = {}  # by a handler or a step's caller
        self._held: set[RowKey] = set()
        self._held_tables: set[str] = set()
        self.is_reading = False
        self._updates = UnlockedUpdates(self._has_objects) if checks_sql else None
        self._locking_reads: set[str] = set()
        self._earlier_reads: set[str] = set()  # the tables that were read before any lock
        self._initial: dict[RowKey, Sequence[object] | None] = {}  # of locked rows, without the call's own changes

    def note_statement(self, sql: object, values: object) -> None:
        if self.is_reading or not isinstance(sql, str):
            return
        if self._updates is not None:
            self._updates.note_statement(sql, values)
        if LOCKING_READ.search(text := sql.lower()):
            self._locking_reads.update(WORD.findall(text))
        elif text.startswith("select"):
            self._earlier_reads.update(set(WORD.findall(text)) - self._locking_reads)

    async def report_updates(self, database: Database) -> None:
        """Call it after the last statement.  Above READ COMMITTED, PostgreSQL refuses to lose an update."""
        warnings = self._updates.warnings if self._updates else set()
        with contextlib.suppress(Exception):  # the transaction has failed, which its end reports
            if warnings and not (database.HAS_SETTINGS and await database.execute(KEEPS_SNAPSHOT, "read %")):
                for warning in warnings:
                    report_doubt(warning)

    def _has_objects(self, table: str) -> bool:
        """Whether an update of `table` may be that of an object which was compared or locked."""
        return table in self._locking_reads or table in self._held_tables

    def hold_row(self, key: RowKey) -> None:
        """No other transaction can change it any more."""
        self._held.add(key)
        self._held_tables.add(key[0].lower())

    def needs_check(self, key: RowKey, has_identity_map: bool = False) -> bool:
        """A query with a lock does not refresh the objects that an identity map already holds."""
        table = key[0].lower()
        is_locked = table in self._locking_reads and not (has_identity_map and table in self._earlier_reads)
        return key not in self._held and not is_locked

    def compare(
        self, connection: object, key: RowKey, loaded: Sequence[object], reader: Reader, updater: Reader | None = None
    ) -> None:
        """An update will replace the values `loaded`.  If they are stored, `updater` may make it and return them."""
        stored = self._initial.get(key) or self._read_row(connection, key, reader, updater)
        if stored is not None and tuple(stored) != tuple(loaded):
            self._report_change(key, reader)

    def _read_row(
        self, connection: object, key: RowKey, reader: Reader, updater: Reader | None = None
    ) -> Sequence[object] | None:
        self.hold_row(key)
        self.is_reading = True
        locks = key[0].lower() not in self._views and key[0] not in unlockable
        try:
            return (updater and updater(connection, locks)) or reader(connection, locks)
        except Exception as error:
            if read_error_code(error) == UNSUPPORTED:
                unlockable.add(key[0])  # for the cluster's next attempt
            elif read_error_code(error.__cause__ or error) == RECORD_CHANGED:
                self._report_change(key, reader)
            raise
        finally:
            self.is_reading = False

    def _report_change(self, key: RowKey, reader: Reader) -> None:
        report_doubt(self._warning.format(key[0]))


class RepeatableOverwrites(Overwrites):
    """Of a call that is repeated after an exception, and so can fail rather than lose an update."""

    def __init__(self, xid: str, branch: str) -> None:
        super().__init__(checks_sql=True)
        self._call = xid, branch
        self._locked: dict[RowKey, Reader] = {}
        self._stale: dict[RowKey, Reader] = {}

    async def lock_rows(self, local: "Local") -> None:
        """Call it before the application's work.  It locks the rows that earlier attempts found changed."""
        self._locked = stale_rows.pop(self._call, {})
        for key in sorted(self._locked):
            await local.call_framework(functools.partial(self._lock_row, local.owner, key))

    async def check(self) -> None:
        """Call it before the commit."""
        if not self._stale:
            return
        if len(stale_rows) >= CALLS_MAX:  # other processes have got their repetitions
            stale_rows.clear()
        stale_rows[self._call] = self._locked | self._stale
        tables = ", ".join(sorted({table for table, _ in self._stale}))
        raise StaleRows("CONFLICT", f"rows of {tables} have changed since this call loaded them without a lock")

    def _lock_row(self, connection: object, key: RowKey) -> None:
        self._initial[key] = self._read_row(connection, key, self._locked[key])

    def _report_change(self, key: RowKey, reader: Reader) -> None:
        self._stale[key] = reader
