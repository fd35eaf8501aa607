"""One local transaction on a driver's connection, behind the same interface for every driver.

    begin --- work --- (branch: verify) --- (XA: prepare) --- commit --- release
      '--------'---------------'-----------------'---------- rollback ----'

A branch of XA or AT is *fenced*: until `verify()`, the server refuses a commit by the application.
An exception that interrupts one of our statements closes the connection, whose state is then unknown.
"""

import contextlib
import functools
import re
from collections.abc import Awaitable, Callable, Iterator
from typing import Any, ClassVar

from .._base import clock
from .._base.blocking import resolve, shield
from .._base.integrations import list_classes
from .._errors import Error, add_note
from .psycopg_hooks import Precede, observers

Row = tuple[Any, ...]

GUARD_TABLE = "assent_branch"
MISSING_TABLE = "42P01", 1146
MISSING_ROUTINE = "3F000", 1305  # on PostgreSQL, its schema
DISCONNECTIONS = 1927, 2006, 2013  # mysqlclient does not close such a connection
STALE_CONNECTIONS_MAX = 100  # more than a pool usually has
NOT_ENROLLED = "AT mode is not installed in this database: enrol its tables first (assentctl at enrol)"
ENDED = (
    "the local transaction failed or ended inside the block: a caught SQL error without a savepoint, a "
    "cancellation, commit, rollback or close, or a switch to another schema or database, which hides the guard's table"
)
HIDDEN_TABLE = (
    "the block has changed its search_path or database, which hides the table of guard rows: restore it before the "
    "block ends, or give the guard the table as SCHEMA.NAME"
)
CLOSED = "the connection is lost or has been closed: it must stay open until its block has ended"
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


def read_error_code(error: BaseException) -> object:
    """The SQLSTATE of PostgreSQL, the number of MySQL, or the name of SQLite."""
    if isinstance(wrapped := getattr(error, "orig", None), BaseException):  # SQLAlchemy wraps the driver's error
        error = wrapped
    if error.args and isinstance(error.args[0], dict):  # pg8000
        return error.args[0].get("C")
    causes = (error, error.__cause__)  # and so does Django
    codes = (getattr(cause, name, None) for cause in causes for name in ("pgcode", "sqlstate", "sqlite_errorname"))
    return error.args[0] if error.args and isinstance(error.args[0], int) else next(filter(None, codes), None)


@contextlib.contextmanager
def suppress_codes(*codes: object) -> Iterator[None]:
    try:
        yield
    except Exception as error:
        if read_error_code(error) not in codes:
            raise


def is_disconnection(error: BaseException) -> bool:
    """Whether a statement of the library has met a closed connection."""
    return CLOSED in getattr(error, "__notes__", ()) or read_error_code(error) in DISCONNECTIONS


async def repeat_if_stale[T](attempt: Callable[[], Awaitable[T]]) -> T:
    """A server that restarts leaves a pool full of closed connections.  `attempt` takes one, and may run twice."""
    for _ in range(STALE_CONNECTIONS_MAX):
        try:
            return await attempt()
        except Exception as error:
            if not is_disconnection(error):
                raise
    return await attempt()


def is_interruption(error: BaseException) -> bool:
    """A cancellation, a timeout, or the exception of a signal handler."""
    return not any(package in REPORTING_PACKAGES for package, _ in list_classes(error))


class DiscardOnInterruption(contextlib.AbstractAsyncContextManager[object]):
    """A context around statements."""

    def __init__(self, database: Database) -> None:
        self._database = database

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if error is None:
            return
        if is_interruption(error):
            return await self._database.discard()
        if read_error_code(error) in DISCONNECTIONS:
            await self._database.discard()
        if self._database.is_closed() and CLOSED not in getattr(error, "__notes__", ()):
            add_note(error, CLOSED)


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
    UNIX_TIME: ClassVar[str]  # in seconds
    AGO: ClassVar[str] = "now() - interval '{}' second"
    TOKEN_AGO: ClassVar[str] = "now() - interval token second"
    # Digits or letters that tell apart the tables which one name can stand for on a connection.
    PLACE: ClassVar[str] = "''"
    # UPSERT, unless a condition is false.
    UPSERT_IF: ClassVar[str]
    TEXT: ClassVar[str] = "text"  # the type of the column `result`
    ENTER_AT: ClassVar[str]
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
        self.has_aborted = False  # the server has rolled back a transaction that is not fenced
        self._may_have_rolled_back = False  # before that, so that a commit may have followed without the guard rows
        self.deadline: float | None = None  # ends a branch's waits for locks; set it before the first statement
        self._replaced: list[tuple[object, str, object]] = []  # with what an instrumentation had put in its place
        self._is_ending = False
        self._is_observed = False
        self.deferred_update = b""  # see `defer_update()`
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

    async def execute_first(self, sql: str, *values: str | int) -> Row | None:
        """`execute()` for a statement that may travel with BEGIN.  Its first three columns must be integers."""
        return await self.execute(sql, *values)

    def defer_update(self, sql: str, *values: str | int) -> bool:
        """Let an UPDATE travel with COMMIT, which fails unless it changes a row.  False if the driver cannot."""
        return False

    async def _fetch(self, sql: str, *values: str | int) -> list[Row]:
        raise NotImplementedError

    def _get_remaining_ms(self) -> int | None:
        return None if self.deadline is None else max(1, int(1000 * (self.deadline - clock.monotonic())))

    def get_name(self) -> object:
        """Of the database, if the driver knows it.  Nothing is sent."""
        holders = getattr(self.connection, "info", None), getattr(self.connection, "_params", None), self.connection
        names = (
            getattr(holder, name, None) for holder, name in zip(holders, ("dbname", "database", "db"), strict=True)
        )
        return name.decode() if isinstance(name := next(filter(None, names), ""), bytes) else name

    def get_address(self) -> object:
        """Of the server, if different ones are likely to give their sessions the same numbers.  Nothing is sent."""
        return None

    def get_peer(self) -> object:
        """The server, account and database with which it has connected, if the driver knows them.  Nothing is sent."""
        return None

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

    def note_statement(self, sql: str) -> None:
        """Call it for each statement of the application."""

    async def note_error(self, error: BaseException) -> None:
        """Call it before the application gets the error of its statement."""

    async def has_only_aborted(self) -> bool:
        """Whether the server has rolled the transaction back, and knows that nothing has committed since."""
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

    def has_failed(self) -> bool:
        """Whether the driver knows that a commit would roll back, without an error.  Nothing is sent."""
        return False

    def is_undisturbed(self) -> bool:
        """Whether the driver knows that the transaction of `begin()` is open and has not failed.  Nothing is sent."""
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
        await self.execute("start transaction" if self.KINDS else "begin")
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
            raise Error("CONFLICT", CLOSED if read_error_code(error) in DISCONNECTIONS else ENDED) from error

    async def has_irreversible_writes(self) -> bool:
        """Whether the branch has changed a table without transactions."""
        return False

    async def prepare(self) -> None:
        async with DiscardOnInterruption(self):
            await self._prepare()

    async def _prepare(self) -> None:
        raise NotImplementedError

    async def enter_at(self, prepared_id: str) -> None:
        try:
            await self.execute(self.ENTER_AT, prepared_id)
        except Exception as error:
            if read_error_code(error) in MISSING_ROUTINE:
                raise Error("INVALID", NOT_ENROLLED) from error
            raise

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
