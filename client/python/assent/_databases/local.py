"""A local transaction together with the framework that owns its connection, if there is one.

    open --- begin --- work --- flush --- commit or rollback --- release --- conclude

`release()` returns the connection.  `conclude()` follows once the outcome is known, which for a branch is later.
"""

import asyncio
import contextlib
import functools
import inspect
import sys
from collections.abc import Awaitable, Callable
from typing import Any

from .._base.blocking import is_in_event_loop, resolve, run, shield
from .._base.call import Call
from .._base.handler import current_handler
from .._base.handler_scope import get_handler_scope
from .._base.scope import Block, HookScope, current, is_incidental, report_doubt, warn_once
from .._diagnostics.call_sites import check_consumer_write
from .._diagnostics.missed_rows import COMMITTING, MissedRows, check_lastval, note_outside_result
from .._diagnostics.replaced_values import ReplacedValues
from .._diagnostics.unseen_writes import TableUsage, check_outside_rows
from .._errors import Error
from .database import DISCONNECTIONS, ENDED, Database, list_classes
from .drivers import is_connection, wrap_connection
from .foreign import is_insert, read_error_code
from .hook_threads import PendingHooks
from .late_tasks import watch_connection
from .local_settings import LocalSettings
from .mysql import ABORTING_ERRORS, ER_SP_DOES_NOT_EXIST
from .overwrites import Overwrites
from .savepoints import (
    Effect,
    Markers,
    find_scope,
    follow_savepoints,
    note_repetition,
    parse_savepoints,
    record_effect,
    watch_miss,
)
from .sql_text import JOINED_UPDATE, WRITE, calls_routine, has_writing_clause, read_start, reads_catalog

IN_USE = "another block is using the connection: give each thread or task one of its own, as from a pool"
CLIENT_ERRORS = range(2000, 3000)  # of MariaDB and MySQL
HAS_TRANSACTION = "the connection already has a transaction: commit or roll it back first"
LATE_WRITE = (
    "a task writes after its callback or guarded block has ended, so that write is not part of the outcome: await "
    "the task, or start it in assent.outside() with a session of its own"
)
MISSED = (
    "a block has added to or subtracted from no row of {}, or that update has failed, but commits its other work: "
    "check the update's number of rows, and let its error pass.  If that is intended, run it in assent.outside()"
)
DEADLOCK = "a deadlock or conflict has rolled back the entire branch, with its savepoints"
NOT_SERIALIZABLE = "a serialization failure recurs, because the branch keeps its snapshot"
INTERRUPTION = "a cancellation or timeout has interrupted a statement, so the connection is closed with all its work"
DISCONNECTED = "the connection is lost, with all its work"
SKIPPED_ROWS = (
    "a compensation or cancel reads with SKIP LOCKED, so it may leave a row that is locked as it is, but counts as "
    "done: wait for the locks"
)
SHARED_LOOP = (
    "a synchronous block runs in an event loop while another task has a block on the same database.  If it needs a row "
    "of that task, the entire service stops: declare the handler with def, or use AsyncGuard and AsyncClient"
)

# By the id of the driver's connection, the transactions of blocks.
enlisted: dict[int, "Local"] = {}


def find_markers(driver: object) -> Markers | None:
    return None if (local := enlisted.get(id(driver))) is None else local.markers


def find_overwrites(driver: object) -> Overwrites | None:
    return None if (local := enlisted.get(id(driver))) is None else local.overwrites


def find_replaced(driver: object) -> ReplacedValues | None:
    return None if (local := enlisted.get(id(driver))) is None else local.replaced


def is_at_branch(driver: object) -> bool:
    return (local := enlisted.get(id(driver))) is not None and local.is_at_branch


def check_other_connection(driver: object, kind: str, name: object, sql: object, has_written: bool | None) -> None:
    """A framework has run `sql`.  Unless its connection is part of a block, it misses that block's writes.

    `has_written` is None if the statement has failed.
    """
    is_other = id(driver) not in enlisted
    check_outside_rows(sql, has_written, is_other)
    check_lastval(driver, sql)
    if is_other:
        note_outside_result(driver, sql, has_written)
    if (scope := current.get()) is not None and scope.tables is not None and is_other and not reads_catalog(sql):
        scope.tables.check_outside(f"{'postgresql' if kind == 'postgresql' else 'mysql'}:{name}")
    if has_written and is_other and (of_call := get_handler_scope()) and not is_incidental():
        of_call.record_write(f"the database {name!r}")
    elif has_written and isinstance(scope, Block) and not scope.is_open and (scope.step or scope.tx is None):
        warn_once(LATE_WRITE)
    elif has_written and is_other and isinstance(scope, HookScope) and not is_incidental():
        warn_once(scope.MESSAGE)
    elif has_written and is_other:
        check_consumer_write(f"the database {name!r}")


def follow_failure(connection: object, driver: object, sql: object, values: object) -> None:
    """A framework is handling the error of a statement."""
    effect = Effect("failed statement", "", connection, may_exist=is_insert(sql))
    if (scope := find_scope()) is not None:
        record_effect(scope, effect)
    if (local := enlisted.get(id(driver))) is not None:
        local.note_failure(str(sql), values, effect)


def follow_statement(
    connection: object,
    driver: object,
    label: Callable[[], str],
    sql: object,
    values: object,
    is_write: bool,
    rows: int,
    is_timeless: Callable[[], bool],
) -> None:
    """A framework's `connection` has run `sql` in a block.  `is_timeless` says that it has no use for now()."""
    commands = parse_savepoints(sql)
    if (local := enlisted.get(id(driver))) is not None:
        local.has_statements = True
        local.database.check_isolation(str(sql))
        if local.usage is not None:
            local.usage.note_rows(rows)
        if local.overwrites is not None:
            if local.overwrites.is_reading and not is_write:
                return
            local.overwrites.note_statement(sql, values)
        local.has_called_routine |= calls_routine(sql)
        local.has_hidden_write |= local.has_called_routine or has_writing_clause(sql)
        local.has_written |= is_write or local.has_called_routine
        # A first query that commits by itself, such as that for the user, leaves nothing behind but a snapshot.
        if not commands and local.is_between_transactions():
            local.transactions += bool(local.has_written or local.transactions or local.has_snapshot())
        if local.has_hidden_write and local.has_written:  # a function's settings also affect later queries
            local.writing_transactions = local.transactions
        elif is_write:
            is_harmless = local.transactions > 1 and not local.has_snapshot() and is_timeless()
            local.writing_transactions = (local.writing_transactions or 1) if is_harmless else local.transactions
        local.note_row_count(str(sql), is_write, rows)
        if attempts := local.failures.get(str(sql)):
            note_repetition(attempts.pop(repr(values), []))
        if local.undone_xid and "skip locked" in str(sql).lower():
            report_doubt(SKIPPED_ROWS)
        local.database.note_statement(str(sql))
        if local.parent:  # only a refused action asks
            verb = read_start(str(sql), 32)
            local.database.may_have_committed |= bool(COMMITTING.match(verb)) or verb.startswith(("call", "end"))
    if commands:
        if (markers := find_markers(driver)) is None:
            follow_savepoints(connection, label(), commands)
        elif not markers.sees_statements:
            markers.follow(commands)


def finish_results(driver: object, kind: str, cursor: Any) -> None:
    """A framework is about to close the cursor, and would ignore the error of a script's or procedure's later part."""
    if kind in ("mysql", "mariadb") and id(driver) in enlisted and (scope := find_scope()) is not None:
        try:
            cursor.close()
        except Exception as error:
            if isinstance(code := read_error_code(error), int) and code not in CLIENT_ERRORS:
                scope.fail(f"a later statement of a script or procedure has failed, and nothing has read that: {error}")


def is_connector(handle: object) -> bool:
    return callable(handle) and (inspect.isroutine(handle) or isinstance(handle, functools.partial))


class Local:
    """The transaction of a driver's connection.  Subclasses join that of a framework."""

    has_framework = False

    def __init__(self, handle: Any, database: Database) -> None:
        self.handle = handle  # what the application passed
        self.database = database
        self.owner = handle  # the connection that runs the application's statements: the framework's, if there is one
        self.runs_hooks = True
        self._is_enlisted = False
        self._task: asyncio.Task[Any] | None = None  # that has begun it
        self.may_stop_loop = False  # its wait for a lock would stop the task that holds the lock
        self.source: object = None  # if the connection can be kept after the block: its kind and database
        self.undone_xid = ""  # of a compensation or cancel
        self.is_working = False  # the application's part of a branch has begun
        self.markers: Markers | None = None
        self.usage: TableUsage | None = None
        self.settings: LocalSettings | None = None  # of a joined request
        self.has_called_routine = self.has_written = False  # the second includes the first
        self.driver_writes = 0  # without a framework: the statements that have changed rows
        self.has_driver_miss = False  # one has changed none
        self._reads_only = False  # all have been seen, and none can have written
        self._first_changes: int | None = None  # the driver's own count before them
        self.has_statements = False  # of the application, through a framework
        self.has_hidden_write = False  # a query may have written, through a routine or a WITH clause
        self.transactions = 0  # of the handler of a joined request, in which each is only a savepoint
        self.writing_transactions = 0  # the same up to the last write that an earlier one may affect
        self.is_autocommit = False  # the sessions of such a handler need no commit(), so they get no savepoint
        self.written_tables: dict[str, bool] | None = None  # of a step or callback, with whether it changed old rows
        self.inner_tables: dict[str, bool] = {}  # the same of the steps that its step has called
        self.row_counts: dict[tuple[str, str], list[int]] = {}  # of its own, by table and verb; below 1: unknown
        self.replaced: ReplacedValues | None = None  # of a step or callback
        self.missed = MissedRows()
        self.failures: dict[str, dict[str, list[Effect]]] = {}  # by statement and values
        self.loss = ""  # why it has ended, which the application may have caught
        self.overwrites: Overwrites | None = None  # of a step or callback
        self._earlier_changes: int | None = None
        self.xa_branch: Call | None = None
        self.is_at_branch = False
        self.parent: Call | None = None  # a global transaction that may undo this one after its commit
        self.before_commit: dict[object, Callable[[], Awaitable[None]]] = {}  # they follow all other statements

    def note_row_count(self, sql: str, has_written: bool | None, rows: int = -1, failure: Effect | None = None) -> None:
        """`has_written` is None if the statement has failed."""
        if has_written or self.written_tables is not None or find_scope() is not None:  # not in `outside()`
            watch = functools.partial(watch_miss, self.owner, failure) if self.has_framework else None
            self.missed.note_result(sql, has_written, watch)
        written = self.written_tables
        if written is not None and has_written is not None and (found := WRITE.match(read_start(sql))):
            is_update = found[0].startswith("update")
            is_change = has_written and found[0].startswith(("update", "delete"))
            if has_written and found[1] in self.inner_tables and (is_change or self.inner_tables[found[1]]):
                report_doubt(
                    f"a step writes to {found[1]} after a step that it has called, which is nevertheless compensated "
                    "first: call both steps from their caller"
                )
            if has_written or not is_update:
                written[found[1]] = written.get(found[1]) or is_change
            if is_change or not found[0].startswith(("update", "delete")):
                rows = -1 if JOINED_UPDATE.match(found.string) else rows
                self.row_counts.setdefault((found[1], found[0][:6] if is_change else "insert"), []).append(rows)
            if is_change and self.replaced is not None:
                self.replaced.note_update(found[1])

    def forget_update(self, table: str) -> None:
        """The last update of one row of `table` has changed no value."""
        if self.written_tables and (counts := self.row_counts.get((table, "update"))) and counts[-1] == 1:
            counts.pop()
            if not any(self.row_counts.get((table, verb)) for verb in ("insert", "update", "delete")):
                del self.written_tables[table]

    def note_failure(self, sql: str, values: object, effect: Effect) -> None:
        """A framework is handling the error of `sql`.  SQLAlchemy does so in a greenlet, which can await a driver."""
        self.note_row_count(sql, None, failure=effect)
        self.failures.setdefault(sql, {}).setdefault(repr(values), []).append(effect)
        if self.usage is not None:
            self.usage.note_rows(-1)
        if (error := sys.exception()) is not None and error.args[:1] in ABORTING_ERRORS:
            wait = sys.modules["sqlalchemy"].util.await_only if self.database.is_async else run
            wait(self.database.note_error(error))
            self.loss = DEADLOCK
        elif isinstance(error, asyncio.CancelledError):
            self.loss = INTERRUPTION
        elif error is not None and (code := read_error_code(error.__cause__ or error)) == "40001":
            self.loss = NOT_SERIALIZABLE
        elif error is not None and (code in DISCONNECTIONS or self.database.is_closed()):
            self.loss = self.loss or DISCONNECTED

    def report_missed_rows(self) -> None:
        for table in self.missed.list_tables():
            report_doubt(MISSED.format(table))

    def watch_overwrites(self, overwrites: Overwrites) -> None:
        """Only an ORM knows what an update replaces."""

    async def write_changes(self) -> None:
        """Those that an ORM has not sent yet.  Unlike after `flush()`, the work may go on."""

    async def call_framework(self, function: Callable[[], object]) -> None:
        function()

    async def check_idle(self) -> None:
        if await self.database.has_transaction():
            raise ValueError(HAS_TRANSACTION)
        if id(self.database.connection) in enlisted:  # its transaction is about to begin
            raise ValueError(IN_USE)

    async def begin(self, is_fenced: bool = False, prepared_id: str = "") -> None:
        self._enlist()
        await self.database.begin(is_fenced, prepared_id)

    def _enlist(self) -> None:
        self._is_enlisted = True
        self._task = asyncio.current_task() if is_in_event_loop() else None
        if self._task is not None and not self.database.is_async:
            self.may_stop_loop = any(self._shares_loop(other) for other in enlisted.copy().values())
        if self.may_stop_loop:
            warn_once(SHARED_LOOP)
        enlisted[id(self.database.connection)] = self

    def _shares_loop(self, other: "Local") -> bool:
        task = other._task
        is_suspended = task is not None and task is not self._task and task.get_loop() is asyncio.get_running_loop()
        return is_suspended and other.name_database() == self.name_database()

    def _delist(self) -> None:
        if self._is_enlisted:
            self._is_enlisted, self._task = False, None
            enlisted.pop(id(self.database.connection), None)

    def name_database(self) -> str:
        """Its kind and name, on which all libraries agree without a registration."""
        return f"{'postgresql' if self.database.HAS_SETTINGS else 'mysql'}:{self._get_database_name()}"

    def _get_database_name(self) -> object:
        return self.database.get_name()

    async def read_schemas(self) -> dict[str, str]:
        """What chooses the schema of the application's next statement, as members of a step's payload."""
        sql = "select pg_catalog.current_schema() || ?"  # the value makes asyncpg return the row
        row = await self.database.execute(sql, "") if self.database.HAS_SETTINGS else None
        return {"schema": row[0]} if row and row[0] else {}

    def has_snapshot(self) -> bool:
        """Whether a plain read misses later commits, without an error at the write that follows."""
        return not self.database.HAS_SETTINGS

    def share(self) -> None:
        """The branch serves a joined request, whose own transactions are only savepoints."""
        assert self.markers is not None and self.usage is not None
        self.markers.preceding.append(functools.partial(self.usage.check_contention, self.database))
        if self.database.HAS_SETTINGS:
            self.settings = LocalSettings(self.database)
            self.markers.preceding.append(self.settings.remember)

    def count_transaction(self) -> None:
        self.transactions += find_scope() is not None

    def is_between_transactions(self) -> bool:
        """Whether the handler of a joined request expects a statement to commit by itself."""
        return self.is_autocommit

    def list_listeners(self) -> list[object]:
        """Those that have run when the framework opened the connection or began its transaction."""
        return []

    def list_handles(self) -> list[object]:
        """The objects that the block's tasks must no longer use once it has failed."""
        if self.database.is_async:
            watch_connection(self.database.connection)
        return [self.database.connection]

    def is_active(self) -> bool:
        """False if the framework has ended the transaction."""
        return True

    def is_autocommitting(self) -> bool:
        """Whether the transaction has ended so that later statements have committed by themselves."""
        return not self.database.is_closed() and self.database.is_autocommitting()

    async def flush(self) -> None:
        """Write the framework's pending changes, or fail if it has given up the transaction."""

    async def mark_start(self) -> None:
        """For `verify_open()`.  After a deadlock, MariaDB and MySQL begin another transaction."""
        if "mysql" in self.database.KINDS:
            await self.database.mark()

    async def verify_open(self) -> bool:
        """Fail after a caught error that would roll back PostgreSQL's commit.  False: earlier work may be undone."""
        database = self.database
        try:
            await database.execute(database.UNMARK if "mysql" in database.KINDS else "select 1")
        except Exception as error:
            if read_error_code(error) != ER_SP_DOES_NOT_EXIST:  # also for a savepoint
                raise Error("CONFLICT", ENDED) from error
            return database.may_have_committed and not database.is_rollback_only
        return not database.is_rollback_only

    def record_writes(self, effects: list[Effect]) -> None:
        """Add the writes of a step to `effects`, unless the hooks of a framework do that."""
        database = self.database

        def record_write() -> None:
            effects.append(effect := Effect("write", "a write of a step", self.owner))
            database.on_empty_result = functools.partial(setattr, effect, "kind", "statement")

        if self.usage is not None and not self.has_framework:
            self.usage.on_write = record_write
            self.usage.on_routine = functools.partial(setattr, self, "has_hidden_write", True)
        self._earlier_changes = database.count_changes()

    def count_driver_writes(self) -> None:
        """Follow the row counts of a branch or guarded call, unless the hooks of a framework do that."""

        def note_miss(sql: str) -> None:
            self.driver_writes -= 1
            self.has_driver_miss = True
            self.note_row_count(sql, False)

        def count(sql: str) -> None:
            self._reads_only = self._reads_only and read_start(sql, 6) == "select" and not calls_routine(sql)
            if (found := WRITE.match(read_start(sql))) and not found[1].startswith("assent_"):
                self.driver_writes += 1
                self.note_row_count(sql, True)
                self.database.on_empty_result = functools.partial(note_miss, sql)

        async def precede(sql: str, is_executed: bool) -> None:
            if is_executed:
                self.database.check_isolation(sql)
                count(sql)

        def observe(observe_tables: Callable[[str], object], sql: str) -> None:
            observe_tables(sql)
            count(sql)

        if self.has_framework:
            return
        if self.markers is None:
            self._reads_only = self.database.intercept_statements(precede)
            self._first_changes = self.database.count_changes()
        else:
            self.markers.observe = functools.partial(observe, self.markers.observe)

    def has_driver_writes(self) -> bool:
        """Whether the statements since `count_driver_writes()` are known to have changed a row."""
        return self.driver_writes > 0 or self._first_changes not in (None, self.database.count_changes())

    async def has_only_read(self) -> bool:
        """Whether the statements since `count_driver_writes()` are known to have changed nothing."""
        if self._first_changes is not None:
            return self.database.count_changes() == self._first_changes
        with contextlib.suppress(Exception):  # the transaction has failed, which its end reports
            return self._reads_only and (not self.database.needs_marker_now() or await self.database.has_no_changes())
        return False

    def may_have_written(self) -> bool:
        """In a way that is not among the effects.  Call it before the guard's own writes."""
        if self.has_framework or (self.markers is not None and self.markers.sees_statements):
            return self.has_hidden_write
        return self._earlier_changes is None or self.database.count_changes() != self._earlier_changes

    def has_pending_changes(self) -> bool:
        """Of the framework, which `flush()` would write."""
        return False

    def has_hooks(self) -> bool:
        return False

    def take_hooks(self, pending: PendingHooks) -> Callable[[], None] | None:
        """Remove the hooks, if there are some that another thread can run later, and return a function that does."""
        return None

    async def hold(self) -> None:
        """After `flush()`, let the application go on while the transaction stays open.  It needs a `source`."""

    def can_end_hold(self) -> bool:
        """False while the application is in a transaction of its own within the held one."""
        return True

    async def resume(self) -> bool:
        """Call it before the commit that follows `hold()`.  Return whether the application has run statements since."""
        return False

    def may_have_ended(self) -> bool:
        """After `hold()`: whether the application, which may have kept the connection, can have ended its work."""
        return True

    async def count_writes(self) -> int:
        """A number that grows when the transaction writes.  It is constant without a framework."""
        return 0

    def can_connect(self) -> bool:
        """Whether `run_aside()` is sure to get another connection than this one."""
        return self.has_framework

    async def run_aside(self, function: Callable[[Any], None]) -> None:
        """Call `function` with a new DB-API connection to the same database.  It needs a framework."""
        raise NotImplementedError

    def _translate_errors(self) -> contextlib.AbstractContextManager[object]:
        """Raise a driver's error as the framework's own commit would."""
        return contextlib.nullcontext()

    async def _run_last_steps(self) -> None:
        while self.before_commit:
            await self.before_commit.popitem()[1]()

    async def prepare(self) -> None:
        with self._translate_errors():
            await self._run_last_steps()
            await self.database.prepare()

    async def check_at(self) -> None:
        with self._translate_errors():
            await self.database.check_at()

    async def commit(self) -> None:
        with self._translate_errors():
            await self._run_last_steps()
            await self.database.commit()

    async def rollback(self) -> None:
        """Never raises an Exception."""
        await self.database.rollback()

    async def release(self) -> None:
        """Never raises an Exception.  It may be called without `begin()`."""
        self._delist()
        await self.database.release()

    async def conclude(self, is_committed: bool) -> None:
        """After a commit, run the framework's hooks."""


class OwnedLocal(Local):
    """The library has opened the connection, and can therefore keep it after the block."""

    SOURCE = "a connection of the guard"

    def __init__(self, connect: object, connection: object, stack: contextlib.AsyncExitStack[bool | None]) -> None:
        super().__init__(connect, wrap_connection(connection))
        self.source = self.SOURCE
        self._stack = stack

    async def release(self) -> None:
        try:
            await super().release()
        finally:
            with shield(), contextlib.suppress(Exception):
                await self._stack.aclose()


async def open_owned(connect: Callable[[], Any]) -> Local:
    """`connect` returns a driver's connection, or a context manager that lends one."""
    if handler := current_handler.get():
        await handler.commit_early(OwnedLocal.SOURCE)
    async with contextlib.AsyncExitStack() as stack:
        opened = connect()
        if is_connection(opened) or not (hasattr(opened, "__aenter__") or hasattr(opened, "__enter__")):
            connection = await resolve(opened)
            if put_back := getattr(getattr(connect, "__self__", None), "putconn", None):  # a pool's getconn()
                stack.push_async_callback(lambda: resolve(put_back(connection)))
            else:
                stack.push_async_callback(wrap_connection(connection).discard)
        elif hasattr(opened, "__aenter__"):
            connection = await stack.enter_async_context(opened)
        else:
            connection = stack.enter_context(opened)
        wrap_connection(connection)
        return OwnedLocal(connect, connection, stack.pop_all())


async def open_local(handle: Any, deadline: float | None = None) -> Local:
    """Take a connection, session or alias that has no transaction.  The caller must call `release()`."""
    packages = {package for package, _ in list_classes(handle)}
    if is_connector(handle):
        local = await open_owned(handle)
    elif "sqlalchemy" in packages:
        from .._integrations.sqlalchemy.local import open_sqlalchemy

        local = await open_sqlalchemy(handle)
    elif "django" in packages or (isinstance(handle, str) and "django.db" in sys.modules):
        from .._integrations.django.local import open_django_block

        local = await open_django_block(handle)
    else:
        local = Local(handle, wrap_connection(handle))
    local.database.deadline = deadline
    try:
        await local.check_idle()
    except BaseException:
        await local.release()
        raise
    return local
