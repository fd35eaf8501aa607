"""What the statements of one local transaction have done."""

import contextlib
import functools
import sys
from collections.abc import Callable
from typing import Any, cast

from .._base.scope import Scope, is_incidental
from .._databases.database import Database
from .._databases.local import Local, Statement, enlisted
from .._databases.savepoints import Effect, find_scope, parse_savepoints, record_effect
from .._databases.sql_text import ROUTINE_CALL, may_hide_write, read_start
from .catalog import is_above_read_committed
from .inspection import Inspection, find_inspection, report_doubt
from .missed_rows import Failures, MissedRows
from .replaced_values import ReplacedValues
from .sql_patterns import SETS_ISOLATION
from .unlocked_updates import UnlockedUpdates

MISSED = (
    "a block has added to or subtracted from no row of {}, or that update has failed, but commits its other work: "
    "check the update's number of rows, and let its error pass.  If that is intended, run it in assent.outside()"
)
SKIPPED_ROWS = (
    "a compensation or cancel reads with SKIP LOCKED, so it may leave a row that is locked as it is, but counts as "
    "done: wait for the locks"
)
LATE_ISOLATION = (
    "a block sets the isolation level of its session at MariaDB or MySQL, but its transaction has begun and keeps the "
    "old level: set it on the engine, alias or connection before the block"
)
DUPLICATE_ERRORS = (1062,), (1180,)  # of one row, and of several in a bulk insert
# MariaDB then loads an empty table without an undo record for each row.  The transaction keeps its savepoints.
MAY_INSERT_IN_BULK = (
    "select 1 from dual where not (@@unique_checks or @@foreign_key_checks) and locate('MariaDB', version())"
)
FAILED_IN_BULK = (
    "an insert has failed while unique_checks and foreign_key_checks are off.  If its table was empty, MariaDB has "
    "undone all earlier writes, but the transaction can still commit: let that error pass"
)
LASTVAL = "lastval() follows a send(), and returns the position of that message: use RETURNING or currval()"


def is_django(local: Local) -> bool:
    return hasattr(local.owner, "atomic_blocks")


def read_isolation(local: Local) -> object:
    """Of a SQLAlchemy connection."""
    return local.owner.get_execution_options().get("isolation_level") or local.owner.default_isolation_level


def has_snapshot(local: Local) -> bool:
    """Whether a plain read misses later commits, without an error at the write that follows."""
    if is_django(local):
        return local.owner.vendor == "mysql" and local.owner.isolation_level in (None, "repeatable read")
    return not local.database.HAS_SETTINGS and (not local.has_framework or read_isolation(local) == "REPEATABLE READ")


def is_timeless(statement: Statement) -> bool:
    """Whether an ORM has built the write, and it has no use for the time of its transaction."""
    if (context := statement.context) is None:  # Django's Now() is the time of the statement
        return is_incidental({"django.db.models.sql.compiler"})
    groups = (getattr(context.compiled, name, None) or () for name in ("postfetch", "implicit_returning"))
    return bool(context.is_crud) and all(getattr(column, "primary_key", False) for group in groups for column in group)


async def check_failed_insert(database: Database) -> None:
    """The driver is about to raise the error of a statement."""
    is_duplicate = getattr(sys.exception(), "args", ())[:1] in DUPLICATE_ERRORS
    if is_duplicate and find_inspection() and await database.execute(MAY_INSERT_IN_BULK):
        report_doubt(FAILED_IN_BULK)


class Trace:
    def __init__(self, local: Local, inspection: Inspection, counts_all: bool = False) -> None:
        """Call it before the application's work.  `counts_all`: see `MissedRows`."""
        self.local, self.inspection, local.inspection = local, inspection, self
        self.has_statements = False
        self.has_written = False  # or has called a routine
        self.has_hidden_write = False
        self.driver_writes = 0
        self.has_driver_miss = False
        self.reads_only = True  # none of the driver's statements can have written
        self.transactions = 0  # of the handler of a joined request, in which each is only a savepoint
        self.writing_transactions = 0  # the same up to the last write that an earlier one may affect
        self.is_undoing = False  # it is a compensation or cancel
        self.has_drawn_position = False  # PostgreSQL's lastval() returns that of a message
        self.missed, self.failures = MissedRows(counts_all), Failures()
        self.updates: UnlockedUpdates | None = None
        self.observers: list[Callable[[Statement], None]] = []
        self.replaced: ReplacedValues | None = None  # of a step or callback
        self.rows: Any = None  # the same: its `WrittenRows`

    def note_statement(self, statement: Statement) -> None:
        scope, sql = find_scope(), statement.sql
        if self.local.overwrites is not None and self.local.overwrites.is_reading:
            return
        if self.has_drawn_position and "lastval(" in sql.lower():  # any other statement may draw another value
            report_doubt(LASTVAL)
        is_message = sql.startswith("insert") and "assent_outbox" in sql
        self.has_drawn_position = is_message and self.local.database.HAS_SETTINGS
        if not self.local.database.HAS_SETTINGS and SETS_ISOLATION.match(read_start(sql, 64)):
            report_doubt(LATE_ISOLATION)
        if not self.local.has_framework:
            self._note_driver_statement(statement)
        elif statement.is_write is None:
            self._note_failure(statement, scope)
        elif scope is not None:
            self._note_success(statement, scope)
        for observe in self.observers:
            observe(statement)

    def _note_driver_statement(self, statement: Statement) -> None:
        """A write that changes no row is reported a second time."""
        is_miss, hides_write = statement.rows == 0, may_hide_write(statement.sql)
        self.reads_only &= read_start(statement.sql, 6) == "select" and not hides_write
        self.has_hidden_write |= hides_write
        self.has_driver_miss |= is_miss
        self.driver_writes += bool(statement.is_write) - is_miss
        if statement.is_write or (is_miss and find_scope() is not None):
            self.missed.note_result(statement.sql, statement.is_write)

    def _note_failure(self, statement: Statement, scope: Scope | None) -> None:
        if scope is not None:
            effect = next(one for one in reversed(scope.effects[-1]) if one.kind == "failed statement")
            self.failures.note_failure(statement, effect)
            self.missed.note_result(
                statement.sql, None, lambda: functools.partial(self.failures.is_handled, effect, scope)
            )

    def _note_success(self, statement: Statement, scope: Scope) -> None:
        def watch_miss() -> Callable[[], bool]:
            record_effect(scope, attempt := Effect("statement", "", self.local.owner))
            return functools.partial(self.failures.is_handled, attempt, scope)

        sql, is_write = statement.sql, bool(statement.is_write)
        self.has_statements = True
        self.has_hidden_write |= may_hide_write(sql)
        self.has_written |= is_write or ROUTINE_CALL.match(sql) is not None
        if self.updates is not None:
            self.updates.note_statement(sql, statement.values)
        # A first query that commits by itself, such as that for the user, leaves nothing behind but a snapshot.
        if self.is_between_transactions() and not parse_savepoints(sql):
            self.transactions += bool(self.has_written or self.transactions or has_snapshot(self.local))
        if self.has_hidden_write and self.has_written:  # a function's settings also affect later queries
            self.writing_transactions = self.transactions
        elif is_write:
            is_harmless = self.transactions > 1 and not has_snapshot(self.local) and is_timeless(statement)
            self.writing_transactions = (self.writing_transactions or 1) if is_harmless else self.transactions
        self.missed.note_result(sql, is_write, watch_miss)
        self.failures.note_success(statement, scope)
        if self.is_undoing and "skip locked" in sql.lower():
            report_doubt(SKIPPED_ROWS)

    def is_between_transactions(self) -> bool:
        """Whether the handler of a joined request expects a statement to commit by itself."""
        local: Any = self.local
        return bool(local._usage.is_between_transactions(local.handle) if is_django(local) else local.is_autocommit)

    def watch_updates(self) -> None:
        """Those in SQL.  An object that was compared or locked has a check of its own."""
        if (overwrites := self.local.overwrites) is not None:
            self.updates = UnlockedUpdates(
                lambda table: (
                    table in overwrites.locking_reads or any(table == key[0].lower() for key in overwrites.held)
                )
            )

    async def check_updates(self) -> None:
        """Call it after the last statement.  Above READ COMMITTED, PostgreSQL refuses to lose an update."""
        with contextlib.suppress(Exception):  # the transaction has failed, which its end reports
            if self.updates and self.updates.findings and not await is_above_read_committed(self.local.database):
                self.inspection.doubt(min(self.updates.findings))

    def check_overwrites(self, message: str) -> None:
        if self.local.overwrites is not None and self.local.overwrites.stale:
            self.inspection.doubt(message.format(min(self.local.overwrites.stale)[0]))

    def check_caught_errors(self) -> None:
        if self.local.markers is not None:
            self.failures.check_caught(self.inspection, self.local.markers)

    def report_missed_rows(self) -> None:
        for table in self.missed.list_tables():
            self.inspection.doubt(MISSED.format(table))


def find_trace(driver: object) -> Trace | None:
    return None if (local := enlisted.get(id(driver))) is None else cast(Trace | None, local.inspection)


def count_transaction(local: Local | None) -> None:
    """SQLAlchemy's sessions that have only read, such as that of a dependency which loads the user, leave no trace."""
    if local is None or (trace := local.inspection) is None or (scope := find_scope()) is None:
        return
    order = () if scope.tx is None else zip(scope.tx._members, scope.tx._commit_order.branches, strict=False)
    has_locked = any(locks.has_locked for member, locks in order if member.local is local)
    has_traces = trace.has_written or trace.has_hidden_write or has_locked or not trace.transactions
    trace.transactions += has_traces or is_django(local) or read_isolation(local) != "READ COMMITTED"
