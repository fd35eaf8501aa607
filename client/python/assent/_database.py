"""One local transaction on a driver's connection, behind the same interface for every driver.

    begin --- work --- (branch: verify) --- (XA: prepare) --- commit --- release
      '--------'---------------'-----------------'---------- rollback ----'

A branch of XA or AT is *fenced*: until `verify()`, the server refuses a commit by the application.
An exception that interrupts one of our statements closes the connection, whose state is then unknown.
No driver is imported before one of its connections is seen.
"""

import asyncio
import contextlib
import functools
import math
import re
import secrets
import time
from collections.abc import Awaitable, Callable
from typing import Any, ClassVar

from ._blocking import is_blocking, resolve, run, shield, sleep
from ._deadlines import alarms
from ._errors import Error
from ._psycopg_hooks import (
    Observer,
    Precede,
    continued,
    derive_cursor,
    install_psycopg2_hooks,
    install_psycopg_hooks,
    observers,
)
from ._scope import warn_once
from ._sql_text import strip_values

Row = tuple[Any, ...]

GUARD_TABLE = "assent_branch"
CANCEL_SECONDS = 5.0
GRACE_SECONDS = 1.0  # a wait that began at the join gets the clearer error of the server's own limit
XA_FORMAT = 1634956148
ER_CANT_CHANGE_TX_CHARACTERISTICS = 1568
ER_WARNING_NOT_COMPLETE_ROLLBACK = 1196
ER_SP_DOES_NOT_EXIST = 1305
ER_XAER_RMFAIL = 1399
ER_PROCACCESS_DENIED_ERROR = 1370
DUPLICATE_ERRORS = (1062,), (1180,)  # of one row, and of several in a bulk insert
# MariaDB then loads an empty table without an undo record for each row.  The transaction keeps its savepoints.
MAY_INSERT_IN_BULK = (
    "select 1 from dual where not (@@unique_checks or @@foreign_key_checks) and locate('MariaDB', version())"
)
FAILED_IN_BULK = (
    "an insert has failed while unique_checks and foreign_key_checks are off.  If its table was empty, MariaDB has "
    "undone all earlier writes, but the transaction can still commit: let that error pass"
)
INVALID_SCHEMA_NAME = "3F000"
MISSING_TABLE = "42P01", 1146
NOT_ENROLLED = "AT mode is not installed in this database: enrol its tables first (assentctl at enrol)"
ENDED = (
    "the local transaction failed or ended inside the block: a caught SQL error or cancellation, commit, rollback or "
    "close, or a switch to another schema or database, which hides the guard's table"
)
NO_COMMIT = "assent commits this transaction at the end of its block"
NO_ROLLBACK = (
    "an attempt to end the transaction was refused inside the block, or a deadlock has ended it, so it cannot commit: "
    "raise an exception, and repeat the entire transaction"
)
# Their exceptions report the end of a statement.  Any other may have left it half sent, or its response unread.
REPORTING_PACKAGES = {
    "assent",
    "asyncpg",
    "django",
    "MySQLdb",
    "pg8000",
    "psycopg",
    "psycopg2",
    "pymysql",
    "sqlalchemy",
    "sqlite3",
}


def check_table_name(table: str) -> str:
    if not re.fullmatch(r"([A-Za-z_]\w*\.)?[A-Za-z_]\w*", table, re.ASCII):
        raise ValueError(f"{table!r} is not the name of a table: write NAME or SCHEMA.NAME")
    return table


def is_interruption(error: BaseException) -> bool:
    """A cancellation, a timeout, or the exception of a signal handler."""
    return not any(package in REPORTING_PACKAGES for package, _ in list_classes(error))


class DiscardOnInterruption:
    """A context around statements."""

    def __init__(self, database: "Database") -> None:
        self._database = database

    async def __aenter__(self) -> None:
        pass

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if error is not None and is_interruption(error):
            await self._database.discard()


class Database:
    # The columns of client/guard/.
    CREATE: ClassVar[str]
    # Inserts or locks a row.  It returns state, token and calls where the database can.
    UPSERT: ClassVar[str] = (
        "insert into {table} as b (xid, branch, state, token) values (?, ?, ?, ?) "
        "on conflict (xid, branch) do update set calls = b.calls + 1 returning state, token, calls"
    )
    DURABLE: ClassVar[str] = ""  # a further column, which makes the commit wait for the disk
    COUNTS_ROWS: ClassVar[bool] = False
    row_count = 0  # of the library's last statement, if the class counts rows
    HAS_SETTINGS: ClassVar[bool] = False  # which a rollback to a savepoint restores
    FOR_UPDATE: ClassVar[str] = " for update"
    NO_SNAPSHOT: ClassVar[str] = ""  # keeps a query from fixing the snapshot of the later statements
    NOW: ClassVar[str]
    MARK: ClassVar[str] = "savepoint assent_work"
    UNMARK: ClassVar[str] = "release savepoint assent_work"
    KINDS: ClassVar[tuple[str, ...]] = ()  # of the resources at which it can be a branch

    def __init__(self, connection: Any, is_async: bool) -> None:
        self.connection = connection
        self.is_async = is_async
        self.is_begun = False
        self.is_fenced = False
        self.prepared_id = ""
        self.is_prepared = False
        self._is_busy = False  # the session has a transaction of ours, or its state is unknown
        self._had_autocommit = False
        self.is_rollback_only = False
        self.may_have_committed = False  # the application, within its block
        self.has_kept_writes = False  # in a table without transactions, or by a commit after a rollback
        self.deadline: float | None = None  # ends a branch's waits for locks; set it before the first statement
        self._replaced: list[tuple[object, str, object]] = []  # with what an instrumentation had put in its place
        self._is_ending = False
        self._is_observed = False
        self.on_empty_result: Callable[[], object] = int  # called if the running statement changes no row

    def _note_result(self, rows: object) -> None:
        report, self.on_empty_result = self.on_empty_result, int
        if rows == 0:
            report()

    def count_changes(self) -> int | None:
        """The rows that the connection has changed, if the driver knows that."""
        return None

    async def execute(self, sql: str, *values: str | int) -> Row | None:
        """Run a statement with `?` for each value, and return its first row."""
        return next(iter(await self.fetch(sql, *values)), None)

    async def fetch(self, sql: str, *values: str | int) -> list[Row]:
        async with DiscardOnInterruption(self):
            return await self._fetch(sql, *values)

    async def _fetch(self, sql: str, *values: str | int) -> list[Row]:
        raise NotImplementedError

    def _get_remaining_ms(self) -> int | None:
        return None if self.deadline is None else max(1, int(1000 * (self.deadline - time.monotonic())))

    def get_name(self) -> object:
        """Of the database, if the driver knows it.  Nothing is sent."""
        holders = getattr(self.connection, "info", None), getattr(self.connection, "_params", None), self.connection
        names = (
            getattr(holder, name, None) for holder, name in zip(holders, ("dbname", "database", "db"), strict=True)
        )
        return name.decode() if isinstance(name := next(filter(None, names), ""), bytes) else name

    def get_session(self) -> int:
        """The server's number for it, or 0.  Nothing is sent, so a pooler's number may stand in its place."""
        with contextlib.suppress(Exception):  # the connection is closed
            if method := getattr(self.connection, "get_server_pid", getattr(self.connection, "thread_id", None)):
                return int(method())
            return int(self.connection.info.backend_pid)
        return 0

    def watch_deadline(self) -> None:
        """Call it after `begin()`, unless `mark()` follows."""

    async def end_work(self) -> None:
        """The deadline must not interrupt the statements that follow."""

    def can_replace_methods(self) -> bool:
        return hasattr(self.connection, "__dict__")

    def may_have_aborted(self, error: BaseException | None) -> bool:
        """Whether the server may have ended the transaction with this error, or with one that has led to it."""
        return False

    def _replace_method(self, name: str, replacement: Callable[..., Any], owner: object = None) -> None:
        """Until `_restore_methods()`, and where the driver's class permits it.  The first argument is the method."""
        owner = self.connection if owner is None else owner
        if hasattr(owner, name) and hasattr(owner, "__dict__"):
            self._replaced.append((owner, name, vars(owner).get(name)))
            vars(owner)[name] = functools.partial(replacement, getattr(owner, name))

    def _restore_methods(self) -> None:
        if self._is_observed:
            self._is_observed = False
            observers.pop(id(self.connection), None)
        while self._replaced:
            owner, name, method = self._replaced.pop()
            del vars(owner)[name]  # mysqlclient refuses to delete an attribute
            if method is not None:
                vars(owner)[name] = method

    def is_working(self) -> bool:
        return not self._is_ending and not self.is_closed()

    def intercept_statements(self, precede: Precede) -> bool:
        """Until `release()`, call `precede` before each statement.  False if the driver does not permit that."""
        return False

    def needs_marker_now(self) -> bool:
        """Whether statements may escape `intercept_statements()`, and the caller may run one at once."""
        return False

    def has_continued(self) -> bool:
        """Without `can_replace_methods()`: whether a statement is known to have followed the transaction's end."""
        return False

    async def has_transaction(self) -> bool:
        """By the server's account."""
        raise NotImplementedError

    def is_autocommitting(self) -> bool:
        """Whether the application's next statement would commit by itself.  Nothing is sent."""
        raise NotImplementedError

    def is_idle(self) -> bool:
        """Whether the driver knows that an open session has no transaction.  Nothing is sent."""
        return False

    def is_closed(self) -> bool:
        return False

    async def _set_autocommit(self, on: bool) -> bool:
        """Return the previous setting."""
        return False

    async def _start(self) -> None:
        raise NotImplementedError

    async def _end(self, verb: str) -> None:
        raise NotImplementedError

    async def _close(self) -> None:
        await resolve(self.connection.close())

    async def discard(self) -> None:
        """Close the connection at once: the application may catch the exception and use it again."""
        self._is_busy = True
        with shield(), contextlib.suppress(Exception):
            await self._close()

    def note_rollback(self, roll_back: Callable[[], object] = int) -> object:
        self.is_rollback_only = True
        return roll_back()

    def note_commit(self, commit: Callable[[], object] = int) -> object:
        """After a rollback, no guard row shows that work has been committed."""
        self.has_kept_writes |= self.is_rollback_only
        self.may_have_committed = True
        return commit()

    async def begin(self, is_fenced: bool = False, prepared_id: str = "") -> None:
        """With `prepared_id`, begin an XA branch."""
        self.is_fenced, self.prepared_id = is_fenced, prepared_id
        self.is_begun = True
        self._is_busy = True
        async with DiscardOnInterruption(self):
            # If the transaction ends early, the application's next statements must not commit by themselves.
            self._had_autocommit = await self._set_autocommit(False)
            await self._start()
        self._replace_method("rollback", self.note_rollback)
        if not is_fenced:
            self._replace_method("commit", self.note_commit)

    async def mark(self) -> None:
        """Call it before the application's work in a branch."""
        await self.execute(self.MARK)

    async def begin_discarding(self) -> None:
        """What the application writes until `end_discarding()` is not committed."""
        await self.execute("savepoint assent_repeat")
        self._restore_methods()
        self._replace_method("commit", lambda _: resolve(None) if self.is_async else None)

    async def end_discarding(self) -> bool:
        """False: the application has ended the transaction, and a new one is open."""
        self._restore_methods()
        try:
            await self.execute("rollback to savepoint assent_repeat")
            return True
        except Exception:
            if self.is_closed():
                raise
        with contextlib.suppress(Exception):  # SQLite refuses it without a transaction
            await self.execute("rollback")
        await self.execute("begin")
        return False

    async def verify(self) -> None:
        """Fail if the transaction has failed or ended since `mark()`.

        After an error that the application caught, PostgreSQL reports success for a commit or prepare that
        rolls back.  The mark does not survive that, nor MySQL's rollback after a deadlock.
        """
        await self.end_work()
        if self.is_rollback_only:
            raise Error("CONFLICT", NO_ROLLBACK)
        try:
            await self.execute(self.UNMARK)
        except Exception as error:
            if self.is_closed():
                raise
            raise Error("CONFLICT", ENDED) from error

    async def has_irreversible_writes(self) -> bool:
        """Whether the branch has changed a table without transactions."""
        return False

    async def has_no_changes(self) -> bool:
        """Whether the server knows that the transaction has changed no row of the application."""
        return False

    async def prepare(self) -> None:
        async with DiscardOnInterruption(self):
            await self._prepare()

    async def _prepare(self) -> None:
        raise NotImplementedError

    async def enter_at(self, prepared_id: str) -> None:
        raise NotImplementedError

    async def check_at(self) -> None:
        """Fail if a rollback would not undo the branch, unless the server's commit does that."""

    async def commit(self) -> None:
        async with DiscardOnInterruption(self):
            await self._end("commit")
        self._is_busy = self.is_prepared = False

    def adopt_transaction(self) -> None:
        """A framework has begun it.  Let `rollback()` end it, if that can reveal writes that the server keeps."""

    async def rollback(self) -> None:
        """A failure is not raised: `release()` then closes the connection, and the server or the leader rolls back."""
        self._is_ending = True
        if self._is_busy or self.is_prepared:
            self._is_busy = True
            with shield(), contextlib.suppress(Exception):
                async with DiscardOnInterruption(self):
                    await self.end_work()
                    await self._end("rollback")
                self._is_busy = self.is_prepared = False

    async def release(self, reset: Callable[[], Awaitable[object]] | None = None) -> bool:
        """Call `reset` and restore the connection, or close it and return False.  Never raises an Exception."""
        self._is_ending = True
        self._restore_methods()
        try:
            with shield(), contextlib.suppress(Exception):
                await self.end_work()
                if not self._is_busy and not self.is_closed():
                    self._is_busy = True
                    if reset is not None:
                        await reset()
                    await self._restore_session()
                    self._is_busy = False
        finally:
            is_usable = not self._is_busy and not self.is_closed()
            if not is_usable:
                await self.discard()
        return is_usable

    async def _restore_session(self) -> None:
        if self._had_autocommit:
            await self._set_autocommit(True)

    async def create_guard_table(self, table: str) -> None:
        await self.execute(f"create table if not exists {table} {self.CREATE}")

    async def limit_lock_wait(self) -> None:
        """Bound lock waits in this transaction, where the server has no limit by default."""


class PostgreSql(Database):
    CREATE = (
        "(xid varchar(128), branch varchar(128), state smallint not null, token bigint not null, "
        "calls integer not null default 1, create_time timestamp with time zone not null default now(), "
        "update_time timestamp with time zone not null default now(), primary key (xid, branch))"
    )
    # With an asynchronous commit, a crash of the server would lose work that has been reported as done.
    DURABLE = (
        ", case pg_catalog.current_setting('synchronous_commit') when 'off' "
        "then pg_catalog.set_config('synchronous_commit', 'on', true) end"
    )
    UPSERT = Database.UPSERT + DURABLE
    NOW = "now()"
    KINDS = ("postgresql",)
    HAS_SETTINGS = True
    # A commit runs the query of a held cursor, and fails with it.
    MARK = f"declare assent_fence cursor with hold for select pg_catalog.current_setting('{NO_COMMIT}')"
    UNMARK = "close assent_fence"
    # A shorter limit of the application stays.
    LIMIT_WAIT = (
        "select pg_catalog.set_config('lock_timeout', '{0}', true) "
        "where pg_catalog.current_setting('lock_timeout')::interval not between '1 ms' and '{0} ms'"
    )

    async def mark(self) -> None:
        wait_ms = self._get_remaining_ms()
        await self.execute(self.MARK + (f"; {self.LIMIT_WAIT.format(min(wait_ms, 2**31 - 1))}" if wait_ms else ""))
        self.watch_deadline()

    def watch_deadline(self) -> None:
        if self.deadline is not None:  # the server's limit starts anew with each wait
            alarms.set(self._cancel_statement, self.deadline + GRACE_SECONDS)

    def _cancel_statement(self) -> None:
        """In another thread."""
        if self.connection.info.transaction_status == 1:  # libpq's PQTRANS_ACTIVE
            self.connection.cancel()

    async def end_work(self) -> None:
        while self.deadline is not None and not alarms.clear(self._cancel_statement):
            await sleep(0.01)

    async def enter_at(self, prepared_id: str) -> None:
        try:
            await self.execute("select assent_at.begin(?)", prepared_id)
        except Exception as error:
            if INVALID_SCHEMA_NAME in (getattr(error, "sqlstate", None), getattr(error, "pgcode", None)):
                raise Error("INVALID", NOT_ENROLLED) from error
            raise

    async def create_guard_table(self, table: str) -> None:
        await self.execute("select pg_advisory_xact_lock(hashtext('assent guard'))")  # as the nodes and the C guard do
        await super().create_guard_table(table)

    async def limit_lock_wait(self) -> None:
        await self.execute(self.LIMIT_WAIT.format(5000))

    async def has_no_changes(self) -> bool:
        """The counts may include the session's transactions of the last second."""
        sql = """
            select 1 from pg_catalog.pg_locks join pg_catalog.pg_class c on c.oid = relation
            where pid = pg_backend_pid() and mode not in ('AccessShareLock', 'RowShareLock') and relname !~ ?
                and (relkind = 'f' or not current_setting('track_counts')::bool or relkind = 'r' and
                    pg_stat_get_xact_tuples_inserted(c.oid) + pg_stat_get_xact_tuples_updated(c.oid)
                    + pg_stat_get_xact_tuples_deleted(c.oid) > 0)
        """
        return await self.execute(sql, "^assent_") is None


class Psycopg(PostgreSql):
    """psycopg 3."""

    # Follows a statement that ends the transaction, if the driver insists on ending one itself.
    REOPEN: ClassVar[str] = ""
    COUNTS_ROWS = True

    async def _fetch(self, sql: str, *values: str | int) -> list[Row]:
        import psycopg

        # Independent of the connection's cursor and row factories; a pooler may not have prepared statements.
        factory: Any = psycopg.AsyncCursor if self.is_async else psycopg.Cursor
        cursor = factory(self.connection, row_factory=psycopg.rows.tuple_row)
        await resolve(cursor.execute(sql.replace("?", "%s"), values or None, prepare=False))
        self.row_count = cursor.rowcount
        # A pipeline has no result yet.  `description` would look up the type of each column.
        has_rows = cursor.pgresult is not None and cursor.pgresult.nfields
        return await resolve(cursor.fetchall()) if has_rows else []

    def is_idle(self) -> bool:
        return bool(self.connection.info.transaction_status == 0)  # libpq's PQTRANS_IDLE

    def intercept_statements(self, precede: Precede) -> bool:
        observers[id(self.connection)], self._is_observed = Observer(precede, self._note_result), True
        return self._hook_cursors()

    def _hook_cursors(self) -> bool:
        install_psycopg_hooks()
        return True

    async def has_transaction(self) -> bool:
        if not self.is_closed() and getattr(self.connection.info, "pipeline_status", False):
            raise ValueError("a pipeline would hide the errors of the commit: enter pipeline() inside the block")
        return not self.is_idle() and not self.is_closed()

    def is_autocommitting(self) -> bool:
        return self.is_idle() and self.connection.autocommit

    def is_closed(self) -> bool:
        return bool(self.connection.closed)

    async def _set_autocommit(self, on: bool) -> bool:
        was: bool = self.connection.autocommit
        if was != on and self.is_async:
            await self.connection.set_autocommit(on)
        elif was != on:
            self.connection.autocommit = on
        return was

    async def _start(self) -> None:
        if self.is_fenced:  # psycopg now refuses commit() and rollback(); otherwise the first statement begins
            await resolve(self.connection.tpc_begin(self.prepared_id or "assent"))

    async def _forget_branch(self) -> None:
        """Roll back, and end the driver's record of a fenced transaction."""
        await resolve(self.connection.tpc_rollback())

    async def _prepare(self) -> None:
        # A failed tpc_prepare(), for example by a serialization failure, would leave the connection unusable.
        await self.execute(f"prepare transaction '{self.prepared_id}'{self.REOPEN}")
        self.is_prepared = True
        await self._forget_branch()
        self._is_busy = False

    async def _end(self, verb: str) -> None:
        if self.is_prepared:
            await resolve(getattr(self.connection, f"tpc_{verb}")(self.prepared_id))
        elif self.is_fenced:
            if verb == "commit":
                await self.execute(f"commit{self.REOPEN}")
            await self._forget_branch()
        else:
            await resolve(getattr(self.connection, verb)())


class Psycopg2(Psycopg):
    """It sends BEGIN by its own record of the transaction, which a COMMIT or ROLLBACK in SQL does not change."""

    REOPEN = "; begin"
    _read_only: bool | None = None  # the application's setting
    _cursor_factories: tuple[Any, ...] = ()  # the same

    async def _fetch(self, sql: str, *values: str | int) -> list[Row]:
        import psycopg2.extensions

        with self.connection.cursor(cursor_factory=psycopg2.extensions.cursor) as cursor:
            cursor.execute(sql.replace("?", "%s"), values or None)
            self.row_count = cursor.rowcount
            return cursor.fetchall() if cursor.description else []

    def _hook_cursors(self) -> bool:
        if not self._cursor_factories and isinstance(factory := self.connection.cursor_factory, type | None):
            self._cursor_factories, self.connection.cursor_factory = (factory,), derive_cursor(factory)
        install_psycopg2_hooks()
        return bool(self._cursor_factories)

    def needs_marker_now(self) -> bool:
        """A cursor may be older than the block, and then hides its statements."""
        return self.connection.info.transaction_status in (2, 3)  # libpq's PQTRANS_INTRANS, PQTRANS_INERROR

    def is_autocommitting(self) -> bool:
        return self.is_idle() and (self.connection.autocommit or self.connection.status != 1)  # STATUS_READY

    async def _set_autocommit(self, on: bool) -> bool:
        self.connection.rollback()  # resets that record; the server has no transaction
        return await super()._set_autocommit(on)

    async def _start(self) -> None:
        # After tpc_begin(), a refused rollback() would go unnoticed, since this class takes no attributes.  Instead
        # it rolls back, and the transactions that follow it cannot write.
        if self.is_fenced:
            self._read_only, self.connection.readonly = self.connection.readonly, True
            if not self._read_only:
                await self.execute("set transaction read write")
        else:  # a guarded block may commit and go on
            self._hook_cursors()
            continued.discard(id(self.connection))

    def has_continued(self) -> bool:
        return id(self.connection) in continued

    async def release(self, reset: Callable[[], Awaitable[object]] | None = None) -> bool:
        for factory in self._cursor_factories:
            self.connection.cursor_factory = factory
            continued.discard(id(self.connection))
        return await super().release(reset)

    async def _forget_branch(self) -> None:
        self.connection.rollback()
        self.connection.readonly = self._read_only


class Asyncpg(PostgreSql):
    # With start(), commit() and rollback().  A transaction() of the application within it is a savepoint.
    transaction: Any = None

    async def _fetch(self, sql: str, *values: str | int) -> list[Row]:
        if not values:
            await self.connection.execute(sql)
            return []
        numbered = sql.replace("?", "${}").format(*range(1, len(values) + 1))
        return [tuple(row) for row in await self.connection.fetch(numbered, *values)]

    async def has_transaction(self) -> bool:
        if self.is_closed():  # as by SQLAlchemy after a cancellation, which the application has caught
            raise Error("CONFLICT", ENDED)
        return bool(self.connection.is_in_transaction())

    def is_autocommitting(self) -> bool:
        return not self.connection.is_in_transaction()

    def is_closed(self) -> bool:
        with contextlib.suppress(Exception):  # a pool takes a lost connection back, and its proxy refuses all calls
            return bool(self.connection.is_closed())
        return True

    async def _close(self) -> None:
        self.connection.terminate()

    def intercept_statements(self, precede: Precede) -> bool:
        """The connection takes no attributes, and its prepared statements use only its protocol."""
        section = self.connection._stmt_exclusive_section  # which the application's statement has entered

        async def send(name: str, method: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
            was_acquired, section._acquired = section._acquired, 0
            try:
                await precede(sql := finders[name](*args, **options), name != "prepare")
            finally:
                section._acquired = was_acquired
            try:
                result = await method(*args, **options)
            except Exception:
                self._note_result(0)
                raise
            status = result[1] if isinstance(result, tuple) else result  # such as "UPDATE 0", if the caller gets it
            if name != "prepare":
                is_empty = status in ("UPDATE 0", b"UPDATE 0", "DELETE 0", b"DELETE 0")
                self._note_result(0 if is_empty or (result == [] and "returning" in sql.lower().split()) else None)
            return result

        finders: dict[str, Callable[..., str]] = {
            "query": lambda query, *_, **__: query,
            "prepare": lambda stmt_name, query, *_, **__: query,  # a later statement would replace an unnamed one
            **dict.fromkeys(("bind_execute", "bind_execute_many", "bind"), lambda state, *_, **__: state.query),
            "copy_in": lambda copy_stmt, *_, **__: copy_stmt,
        }
        for name in finders:
            self._replace_method(name, functools.partial(send, name), self.connection._protocol)
        return True

    def _cancel_statement(self) -> None:
        """asyncpg cancels a statement only together with the task that waits for it, and has no public method."""

        async def cancel() -> None:
            await self.connection._cancel(self._loop.create_future())

        asyncio.run_coroutine_threadsafe(cancel(), self._loop).result(CANCEL_SECONDS)

    async def _start(self) -> None:
        self._loop = asyncio.get_running_loop()
        self.transaction = self.transaction or self.connection.transaction()
        await self.transaction.start()

    async def _prepare(self) -> None:
        await self.execute(f"prepare transaction '{self.prepared_id}'; begin")
        self.is_prepared = True
        await self._end_transaction("rollback")  # of nothing
        self._is_busy = False

    async def _end_transaction(self, verb: str) -> None:
        transaction, self.transaction = self.transaction, None  # it cannot be used again, even after a failure
        if transaction is not None:
            await getattr(transaction, verb)()
        elif await self.has_transaction():
            await self.execute(verb)

    async def _end(self, verb: str) -> None:
        await (
            self.execute(f"{verb} prepared '{self.prepared_id}'") if self.is_prepared else self._end_transaction(verb)
        )


class MySql(Database):
    """PyMySQL, mysqlclient and aiomysql, with MariaDB or MySQL."""

    CREATE = (
        "(xid varchar(128) not null, branch varchar(128) not null, state smallint not null, token bigint not null, "
        "calls int not null default 1, create_time datetime(6) not null default now(6), "
        "update_time datetime(6) not null default now(6), primary key (xid, branch)) "
        "engine=InnoDB default charset=utf8mb4"
    )
    UPSERT = (
        "insert into {table} (xid, branch, state, token) values (?, ?, ?, ?) on duplicate key update calls = calls + 1"
    )
    COUNTS_ROWS = True
    NO_SNAPSHOT = " lock in share mode"
    NOW = "now(6)"
    KINDS = ("mariadb", "mysql")
    SAVE_WAIT = "@assent_row_wait = @@innodb_lock_wait_timeout, @assent_table_wait = @@lock_wait_timeout"
    LIMIT_WAIT = (
        "innodb_lock_wait_timeout = cast(least(@@innodb_lock_wait_timeout, {0}) as unsigned), "
        "lock_wait_timeout = cast(least(@@lock_wait_timeout, {0}) as unsigned)"
    )
    RESTORE_WAIT = "set innodb_lock_wait_timeout = @assent_row_wait, lock_wait_timeout = @assent_table_wait"
    _wait_seconds = 0  # the limit that the session has got
    _xid = ""
    _statements: set[str] | None = None  # of an AT branch; the server reads them only to excuse allowed tables
    _precede: Precede | None = None
    _is_checked = False  # no statement has followed check_at()

    async def _fetch(self, sql: str, *values: str | int) -> list[Row]:
        # Hexadecimal literals do not depend on the connection's character set or sql_mode.
        literals = (f"_utf8mb4 X'{value.encode().hex()}'" if isinstance(value, str) else int(value) for value in values)
        cursor = await resolve(self.connection.cursor())
        await resolve(cursor.execute(sql.replace("?", "{}").format(*literals)))
        rows = await resolve(cursor.fetchall()) if cursor.description else ()
        self.row_count = cursor.rowcount
        await resolve(cursor.close())
        return [tuple(row.values()) if isinstance(row, dict) else row for row in rows]

    async def has_transaction(self) -> bool:
        # The drivers do not update their status after an error or a result set, and MySQL has no @@in_transaction.
        # This assignment changes nothing, and both servers refuse it in a transaction.
        seconds = 0 if self._wait_seconds else self._get_remaining_seconds()
        limit = f", {self.SAVE_WAIT}, {self.LIMIT_WAIT.format(seconds)}" if seconds else ""  # saves a round trip
        try:
            await self.execute(
                "set /*M! @@tx_read_only = @@tx_read_only */ "
                "/*!80000 @@transaction_read_only = @@transaction_read_only */" + limit
            )
        except Exception as error:
            if error.args[:1] != (ER_CANT_CHANGE_TX_CHARACTERISTICS,):
                raise
            return True
        self._wait_seconds = self._wait_seconds or seconds
        return False

    def _get_remaining_seconds(self) -> int:
        return math.ceil((self._get_remaining_ms() or 0) / 1000)

    async def end_work(self) -> None:
        self.deadline = None

    def adopt_transaction(self) -> None:
        self._is_busy = True

    def may_have_aborted(self, error: BaseException | None) -> bool:
        return error is not None and (
            any(package in ("MySQLdb", "pymysql") for package, _ in list_classes(error))
            or self.may_have_aborted(error.__context__)
        )

    def is_autocommitting(self) -> bool:
        return bool(self.connection.get_autocommit())

    def is_closed(self) -> bool:
        return bool(self.connection.closed if self.is_async else not self.connection.open)

    async def _set_autocommit(self, on: bool) -> bool:
        was: bool = self.connection.get_autocommit()
        await resolve(self.connection.autocommit(on))
        return was

    async def _start(self) -> None:
        if self.prepared_id:
            gtrid, _, bqual = self.prepared_id.rpartition(":")
            self._xid = f"'{gtrid}', '{bqual}', {XA_FORMAT}"
        elif self.is_fenced:  # in an XA transaction, the server refuses every statement that would commit
            self._xid = f"'local-{secrets.token_hex(16)}'"
        await self.execute(f"xa start {self._xid}" if self._xid else "begin")
        if self._xid:
            self._replace_query()

    async def _restore_session(self) -> None:
        if self._wait_seconds:
            await self.execute(self.RESTORE_WAIT)
        await super()._restore_session()

    def _replace_query(self) -> None:
        """All three drivers send every statement with `query()`."""
        self._replace_method("query", self._send if self.is_async else lambda *a, **k: run(self._send(*a, **k)))

    async def _send(self, query: Callable[..., Any], sql: str | bytes, *args: Any, **options: Any) -> Any:
        text = sql if isinstance(sql, str) else sql.decode(errors="replace")
        if self._precede is not None:
            await self._precede(text, True)
        if self._statements is not None:
            self._is_checked = False
            self._statements.add(strip_values(text))
        if 0 < (seconds := self._get_remaining_seconds()) < self._wait_seconds - 1:
            self._wait_seconds = seconds  # the server's limit starts anew with each wait
            await resolve(query(f"set {self.LIMIT_WAIT.format(seconds)}"))
        try:
            result = await resolve(query(sql, *args, **options))
        except Exception as error:  # the same for COMMIT, DDL and ROLLBACK, also that of a procedure
            self.is_rollback_only |= error.args[:1] == (ER_XAER_RMFAIL,)
            self._note_result(0)
            if error.args[:1] in DUPLICATE_ERRORS and await self.execute(MAY_INSERT_IN_BULK):
                warn_once(FAILED_IN_BULK)
            raise
        self._note_result(self.connection.affected_rows() or self._count_matches())
        return result

    def _count_matches(self) -> int:
        """An update that leaves its rows as they are has not missed them.  Only mysqlclient has a method for this."""
        connection = self.connection
        summary = connection.info() if hasattr(connection, "info") else getattr(connection._result, "message", None)
        return int(found[1]) if summary and (found := re.search(r"Rows matched: (\d+)", str(summary))) else 0

    def intercept_statements(self, precede: Precede) -> bool:
        self._precede = precede
        if not self._xid:
            self._replace_query()
        return True

    async def _prepare(self) -> None:
        await self.execute(f"xa end {self._xid}")
        await self.execute(f"xa prepare {self._xid}")
        self.is_prepared = True  # and still busy: while this session lives, MariaDB lets no other finish the branch

    async def _end(self, verb: str) -> None:
        if not self._xid:
            await self.execute(verb)
        elif self.is_prepared:
            await self.execute(f"xa {verb} {self._xid}")
        else:
            with contextlib.suppress(Exception):  # refused after a deadlock, and after itself
                await self.execute(f"xa end {self._xid}")
            await self.execute(f"xa commit {self._xid} one phase" if verb == "commit" else f"xa rollback {self._xid}")
        if verb == "rollback":
            self.has_kept_writes |= await self._is_rollback_incomplete()

    async def _is_rollback_incomplete(self) -> bool:
        warning = await self.execute("show warnings")
        return warning is not None and warning[1] == ER_WARNING_NOT_COMPLETE_ROLLBACK

    async def has_irreversible_writes(self) -> bool:
        await self.execute("savepoint assent_check")  # the warning covers the entire transaction
        await self.execute("rollback to savepoint assent_check")
        return await self._is_rollback_incomplete()

    async def enter_at(self, prepared_id: str) -> None:
        try:
            await self.execute("call assent_at_begin(?, null, null)", prepared_id)
        except Exception as error:
            if error.args[:1] == (ER_SP_DOES_NOT_EXIST,):
                raise Error("INVALID", NOT_ENROLLED) from error
            raise
        self._statements = set()

    async def check_at(self) -> None:
        if self._is_checked:
            return
        statements, self._statements = self._statements, None
        try:  # the last word declares that the application runs nothing more
            await self.execute("call assent_at_check(?)", "\n;".join([*sorted(statements or ()), "commit"]))
        except Exception as error:
            # With older routines, or without the privilege, the branch stays unchecked and its rollback is examined.
            if error.args[:1] not in ((ER_SP_DOES_NOT_EXIST,), (ER_PROCACCESS_DENIED_ERROR,)):
                raise
        self._statements, self._is_checked = statements, True

    async def create_guard_table(self, table: str) -> None:
        # Binary and without padding: "A" and "a", "x" and "x " are different ids.
        is_mariadb = await self.execute("select version() like '%MariaDB%'") == (1,)
        collation = "utf8mb4_nopad_bin" if is_mariadb else "utf8mb4_0900_bin"
        await self.execute(f"create table if not exists {table} {self.CREATE} collate={collation}")


class Sqlite(Database):
    """The standard library's sqlite3, for the guard only."""

    CREATE = (
        "(xid text not null, branch text not null, state integer not null, token integer not null, "
        "calls integer not null default 1, create_time text not null default current_timestamp, "
        "update_time text not null default current_timestamp, primary key (xid, branch))"
    )
    FOR_UPDATE = ""  # the transaction holds the write lock from its start
    NOW = "current_timestamp"

    async def _fetch(self, sql: str, *values: str | int) -> list[Row]:
        with contextlib.closing(self.connection.cursor()) as cursor:
            cursor.row_factory = None
            return list(cursor.execute(sql, values))

    def count_changes(self) -> int | None:
        return int(self.connection.total_changes)

    def needs_marker_now(self) -> bool:
        return self.connection.in_transaction is True  # `is_closed()` is true in a thread that may not use it

    def _get_mode(self) -> bool | None:
        """The attribute `autocommit` of Python 3.12; None if `isolation_level` applies."""
        mode = getattr(self.connection, "autocommit", None)
        return mode if isinstance(mode, bool) else None

    async def has_transaction(self) -> bool:
        if self._get_mode() is not False or not self.connection.in_transaction:
            return bool(self.connection.in_transaction)
        # In this mode a BEGIN is always pending.  SQLite refuses a checkpoint once it has read or written.
        try:
            await self.execute("pragma wal_checkpoint(passive)")
        except self.connection.OperationalError as error:
            if error.sqlite_errorname != "SQLITE_LOCKED":
                raise
            return True
        return False

    def is_idle(self) -> bool:
        return not self.is_closed() and not self.connection.in_transaction

    def is_autocommitting(self) -> bool:
        begins_implicitly = self._get_mode() is None and self.connection.isolation_level is not None
        return not self.connection.in_transaction and not begins_implicitly

    def is_closed(self) -> bool:
        try:
            return self.connection.total_changes is None
        except self.connection.ProgrammingError:
            return True

    async def _set_autocommit(self, on: bool) -> bool:
        was = self.connection.isolation_level is None
        if was != on:
            self.connection.isolation_level = None if on else "IMMEDIATE"
        return was

    async def _start(self) -> None:
        if self.connection.in_transaction:  # the pending BEGIN
            await self.execute("rollback")
        await self.execute("begin immediate")

    async def _end(self, verb: str) -> None:
        if self.connection.in_transaction:
            await self.execute(verb)
        if self._get_mode() is False:
            await self.execute("begin")


DRIVERS: dict[tuple[str, str], tuple[type[Database], bool]] = {
    ("psycopg", "Connection"): (Psycopg, False),
    ("psycopg", "AsyncConnection"): (Psycopg, True),
    ("psycopg2", "connection"): (Psycopg2, False),
    ("asyncpg", "Connection"): (Asyncpg, True),
    ("asyncpg", "PoolConnectionProxy"): (Asyncpg, True),
    ("pymysql", "Connection"): (MySql, False),
    ("MySQLdb", "Connection"): (MySql, False),
    ("aiomysql", "Connection"): (MySql, True),
    ("sqlite3", "Connection"): (Sqlite, False),
}


@functools.lru_cache(maxsize=256)
def list_bases(kind: type) -> tuple[tuple[str, str], ...]:
    return tuple((base.__module__.partition(".")[0], base.__name__) for base in kind.__mro__)


def list_classes(connection: object) -> tuple[tuple[str, str], ...]:
    kind: type = type(connection)
    return list_bases(kind)


def is_connection(candidate: object) -> bool:
    return any(name in DRIVERS for name in list_classes(candidate))


def wrap_connection(connection: object) -> Database:
    """Nothing is sent."""
    driver = next((DRIVERS[name] for name in list_classes(connection) if name in DRIVERS), None)
    if driver is None:
        raise TypeError(
            f"{'.'.join(list_classes(connection)[0])} is not supported: pass a connection of psycopg, psycopg2, "
            "asyncpg, PyMySQL, mysqlclient, aiomysql or sqlite3; or over one of them a SQLAlchemy session or "
            "connection, or the alias of a Django database"
        )
    kind, is_async = driver
    if is_async and is_blocking.get():
        raise TypeError("an asyncio connection needs AsyncClient or AsyncGuard")
    return kind(connection, is_async)
