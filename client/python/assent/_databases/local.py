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
from typing import Any, NamedTuple

from .._base.blocking import enter_context, is_in_event_loop, resolve, run, shield
from .._base.call import Call
from .._base.handler import current_handler
from .._base.integrations import find_integration
from .._base.scope import get_handler_scope
from .._errors import add_note
from .database import CLOSED, DISCONNECTIONS, ENDED, Database, is_disconnection, read_error_code
from .drivers import is_connection, wrap_connection
from .foreign import count_server_writes
from .hook_threads import PendingHooks
from .late_tasks import watch_connection
from .local_settings import LocalSettings
from .mysql import ABORTING_ERRORS
from .overwrites import Overwrites
from .rows import Rows
from .savepoints import Effect, Markers, find_scope, follow_savepoints, parse_savepoints, record_effect
from .sql_text import COMMITTING, ROLLBACK, WRITE, may_hide_write, read_start

IN_USE = "another block is using the connection: give each thread or task one of its own, as from a pool"
CLIENT_ERRORS = range(2000, 3000)  # of MariaDB and MySQL
HAS_TRANSACTION = "the connection already has a transaction: commit or roll it back first"
DEADLOCK = "a deadlock or conflict has rolled back the entire branch, with its savepoints"
NOT_SERIALIZABLE = "a serialization failure recurs, because the branch keeps its snapshot"
INTERRUPTION = "a cancellation or timeout has interrupted a statement, so the connection is closed with all its work"
DISCONNECTED = "the connection is lost, with all its work"

# By the id of the driver's connection, the transactions of blocks.
enlisted: dict[int, Local] = {}


def find_markers(driver: object) -> Markers | None:
    return None if (local := enlisted.get(id(driver))) is None else local.markers


def find_overwrites(driver: object) -> Overwrites | None:
    return None if (local := enlisted.get(id(driver))) is None else local.overwrites


class Statement(NamedTuple):
    """One that a framework has run."""

    connection: Any  # of the framework
    driver: object
    name_connection: Callable[[], str]
    sql: str
    is_write: bool | None  # None: it has failed, and the framework is handling its error


def follow_statement(statement: Statement) -> None:
    local, scope = enlisted.get(id(statement.driver)), find_scope()
    if statement.is_write is None:
        if scope is not None:
            record_effect(scope, Effect("failed statement", "", statement.connection))
        if local is not None:
            local.note_failure()
    elif scope is not None:
        if local is not None:
            local.note_statement(statement.sql)
        elif scope.decider is statement.connection:
            if ROLLBACK.match(start := read_start(statement.sql, 64)):
                scope.fail(ENDED)  # the driver would begin another transaction for the caller's row
            elif scope.tx is not None:
                scope.tx._note_caller_statement(start)
        commands, markers = parse_savepoints(statement.sql), None if local is None else local.markers
        if commands and markers is None:
            follow_savepoints(statement.connection, statement.name_connection(), commands)
        elif markers is not None and not markers.sees_statements:
            markers.follow(commands)
    elif statement.is_write and local is not None:  # as when a query in `outside()` flushes the block's changes
        local.writes += 1
    elif statement.is_write and (of_call := get_handler_scope()) and of_call.loaded:
        of_call.loaded.clear()  # or the handler's own change would fail every repetition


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
    is_in_test = False  # it is only a savepoint in the transaction of a test

    def __init__(self, handle: Any, database: Database) -> None:
        self.handle = handle  # what the application passed
        self.database = database
        self.owner = handle  # the connection that runs the application's statements: the framework's, if there is one
        self.runs_hooks = True
        self._is_enlisted = False
        self._task: asyncio.Task[Any] | None = None  # that has begun it
        self.may_stop_loop = False  # its wait for a lock would stop the task that holds the lock
        self.source: object = None  # if the connection can be kept after the block: its kind and database
        self.is_working = False  # the application's part of a branch has begun
        self.markers: Markers | None = None
        self.settings: LocalSettings | None = None  # of a joined request
        self.has_hidden_write = False  # a query may have written, through a routine or a WITH clause
        self.is_autocommit = False  # the sessions of a joined request need no commit(), so they get no savepoint
        self.writes = 0  # the statements that have changed rows without an effect: a driver's, or in `outside()`
        self._earlier_changes: int | None = None  # the driver's own count before them
        self._earlier_writes: int | None = None  # the server's count before the first hidden write
        self.loss = ""  # why it has ended, which the application may have caught
        self.overwrites: Overwrites | None = None  # only the ORMs use it
        self.xa_branch: Call | None = None
        self.parent: Call | None = None  # a global transaction that may undo this one after its commit
        self.rows: Rows | None = None  # of its guarded block
        self.before_commit: dict[object, Callable[[], Awaitable[None]]] = {}  # they follow all other statements

    def note_statement(self, sql: str) -> None:
        """A framework has run it."""
        if self.overwrites is not None:
            if self.overwrites.is_reading:
                return
            self.overwrites.note_statement(sql)
        self.has_hidden_write |= may_hide_write(sql)
        self.database.note_statement(sql)
        if self.parent:  # only a refused action asks
            verb = read_start(sql, 32)
            self.database.may_have_committed |= bool(COMMITTING.match(verb)) or verb.startswith(("call", "end"))

    def note_failure(self) -> None:
        """A framework is handling the error of a statement.  SQLAlchemy does so in a greenlet, which can await."""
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

    async def write_changes(self) -> None:
        """Those that an ORM has not sent yet.  Unlike after `flush()`, the work may go on."""

    async def call(self, function: Callable[[], Any]) -> Any:
        """Run code that uses the framework's synchronous objects."""
        return function()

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
        enlisted[id(self.database.connection)] = self

    def _shares_loop(self, other: Local) -> bool:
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
        return {}

    def share(self) -> None:
        """The branch serves a joined request, whose own transactions are only savepoints."""
        assert self.markers is not None
        if self.database.HAS_SETTINGS:
            self.settings = LocalSettings(self.database)
            self.markers.preceding.append(self.settings.remember)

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

    def watch_writes(self, asks_server: bool = False) -> None:
        """For `has_written()`.  The server is asked only if a statement may hide a write."""
        database = self.database

        def note_miss() -> None:
            self.writes -= 1

        def count(sql: str) -> None:
            found = WRITE.match(read_start(sql))
            if found is not None and not found[1].startswith("assent_"):
                self.writes += 1
                database.on_empty_result = note_miss

        async def precede(sql: str, is_executed: bool = False) -> None:
            if asks_server and self._earlier_writes is None and may_hide_write(sql):
                self._earlier_writes = await count_server_writes(database)
            if is_executed and not self.has_framework:
                count(sql)

        if self.markers is None:
            database.intercept_statements(precede)
        else:
            self.markers.preceding.append(precede)
            self.markers.observers += [] if self.has_framework else [count]
        self._earlier_changes = None if self.has_framework else database.count_changes()

    async def has_written(self) -> bool:
        """Since `watch_writes()`, beyond the writes that a framework has reported.  Call it before the guard's own."""
        if self.writes > 0 or self._earlier_changes not in (None, self.database.count_changes()):
            return True
        return (
            self._earlier_writes is not None and (await count_server_writes(self.database) or 0) > self._earlier_writes
        )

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

    async def resume(self) -> None:
        """Call it before the commit that follows `hold()`."""

    def may_have_ended(self) -> bool:
        """After `hold()`: whether the application, which may have kept the connection, can have ended its work."""
        return True

    async def count_writes(self) -> int:
        """A number that grows when the transaction writes.  It is constant without a framework."""
        return 0

    async def reopen(self) -> Local:
        """After `release()`, return another one for the library's own statements.  It runs no hooks."""
        return await open_local(self.handle)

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
        else:
            connection = await enter_context(stack, opened)
        wrap_connection(connection)
        return OwnedLocal(connect, connection, stack.pop_all())


async def open_local(handle: Any, deadline: float | None = None) -> Local:
    """Take a connection, session or alias that has no transaction.  The caller must call `release()`."""
    if is_connector(handle):
        local = await open_owned(handle)
    elif (integration := find_integration(handle)) is not None:
        local = await integration.open_local(handle)
    else:
        local = Local(handle, wrap_connection(handle))
    local.database.deadline = deadline
    try:
        await local.check_idle()
    except BaseException as error:
        if local.database.is_closed() and not is_disconnection(error):
            add_note(error, CLOSED)
        await local.release()
        raise
    return local
