"""The `Database` for psycopg, psycopg2 and asyncpg."""

import asyncio
import contextlib
import functools
from collections.abc import Awaitable, Callable
from typing import Any, ClassVar

lazy import psycopg
lazy import psycopg2.extensions

from .._base.blocking import resolve, sleep
from .._base.scope import warn_once
from .._errors import Error
from .database import (
    ENDED,
    HIDDEN_TABLE,
    MISSING_TABLE,
    NO_COMMIT,
    Database,
    DiscardOnInterruption,
    Row,
    read_error_code,
)
from .deadlines import alarms
from .psycopg_hooks import (
    Observer,
    Precede,
    continued,
    derive_cursor,
    install_psycopg2_hooks,
    install_psycopg_hooks,
    observers,
)
from .psycopg_scripts import find_error, format_begin, format_statement, run_script

FIND_HIDDEN_TABLE = (
    "select cast(nspname as text) from pg_catalog.pg_class c join pg_catalog.pg_namespace n on n.oid = relnamespace "
    "where c.oid = pg_catalog.to_regclass(cast(? as text)) and nspname <> current_schema()"
)
CANCEL_SECONDS = 5.0
LOCK_WAIT_MS = 5000
GRACE_SECONDS = 1.0  # a wait that began at the join gets the clearer error of the server's own limit
# In a failed transaction, COMMIT and PREPARE roll back without an error.  This fails first, in the same round trip.
UNLESS_FAILED = "select pg_catalog.pg_backend_pid(); "
REQUIRE_ROW = "with changed as ({} returning 1) select 1 / count(*) from changed"


class PostgreSql(Database):
    CREATE = (
        "(xid varchar(128), branch varchar(128), state smallint not null, token bigint not null, "
        "calls integer not null default 1, create_time timestamp with time zone not null default now(), "
        "update_time timestamp with time zone not null default now(), result text, primary key (xid, branch))"
    )
    # With an asynchronous commit, a crash of the server would lose work that has been reported as done.
    DURABLE: ClassVar[str] = (
        ", case pg_catalog.current_setting('synchronous_commit') when 'off' "
        "then pg_catalog.set_config('synchronous_commit', 'on', true) end"
    )
    UPSERT = Database.UPSERT + DURABLE
    UPSERT_IF = UPSERT.replace(") values (?, ?, ?, ?)", "{column}) select ?, ?, {state}, 0{mark} where {condition}")
    PLACE = "cast(pg_catalog.to_regclass('{table}') as oid)"
    NOW = "now()"
    TOKEN_AGO = "now() - token * interval '1 second'"
    UNIX_TIME = "cast(extract(epoch from now()) as bigint)"
    KINDS = ("postgresql",)
    HAS_SETTINGS = True
    # A commit runs the query of a held cursor, and fails with it.
    MARK = f"declare assent_fence cursor with hold for select pg_catalog.current_setting('{NO_COMMIT}')"
    ENTER_AT = "select assent_at.begin(?)"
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

    async def create_guard_table(self, table: str) -> None:
        await self.execute("select pg_advisory_xact_lock(hashtext('assent guard'))")  # as the nodes and the C guard do
        if "." not in table and (hidden := await self.execute(FIND_HIDDEN_TABLE, table)):
            warn_once(
                f"the new table {table} hides that of the schema {hidden[0]}, so the calls that it has recorded run "
                "again: unless each schema is a tenant, replace the new table by the old one"
            )
        await super().create_guard_table(table)

    async def limit_lock_wait(self) -> None:
        await self.execute(self.LIMIT_WAIT.format(LOCK_WAIT_MS))


class Psycopg(PostgreSql):
    """psycopg 3."""

    # Follows a statement that ends the transaction, if the driver insists on ending one itself.
    REOPEN: ClassVar[str] = ""
    COUNTS_ROWS = True

    async def _fetch(self, sql: str, *values: str | int) -> list[Row]:
        # Independent of the connection's cursor and row factories.
        factory: Any = psycopg.AsyncCursor if self.is_async else psycopg.Cursor
        cursor = factory(self.connection, row_factory=psycopg.rows.tuple_row)
        prepare = None if values and self._has_prepared_statements() else False
        await resolve(cursor.execute(sql.replace("?", "%s"), values or None, prepare=prepare))
        self.row_count = cursor.rowcount
        # A pipeline has no result yet.  `description` would look up the type of each column.
        has_rows = cursor.pgresult is not None and cursor.pgresult.nfields
        return await resolve(cursor.fetchall()) if has_rows else []

    def _can_run_script(self) -> bool:
        """To plan a statement costs more than the round trip, so one that can be prepared travels alone."""
        connection = self.connection
        is_plain = not connection.closed and not connection.autocommit and not connection.pgconn.pipeline_status
        return (
            is_plain and not self._has_prepared_statements() and not self.is_fenced and not connection._num_transactions
        )

    async def execute_first(self, sql: str, *values: str | int) -> Row | None:
        if not self._can_run_script() or not self.is_idle():
            return await self.execute(sql, *values)
        script = b"%b; %b" % (format_begin(self.connection), format_statement(self.connection, sql, values))
        async with DiscardOnInterruption(self):
            result = (await run_script(self.connection, script, self.is_async))[-1]
            if error := find_error(self.connection, result):
                raise error
        self.row_count = result.ntuples
        return tuple(int(result.get_value(0, column)) for column in range(3)) if result.ntuples else None

    def defer_update(self, sql: str, *values: str | int) -> bool:
        if can_defer := self._can_run_script() and self.is_undisturbed():
            self.deferred_update = format_statement(self.connection, REQUIRE_ROW.format(sql), values)
        return can_defer

    async def _commit_with_update(self) -> None:
        script, self.deferred_update = b"%b; commit" % self.deferred_update, b""
        results = await run_script(self.connection, script, self.is_async)
        if (error := find_error(self.connection, results[-1])) is None:
            return
        if len(results) > 1 or self.is_closed():
            raise error
        raise Error("CONFLICT", HIDDEN_TABLE if read_error_code(error) in MISSING_TABLE else ENDED) from error

    def get_name(self) -> object:
        return "" if self.is_closed() else self.connection.pgconn.db.decode(errors="replace")

    def get_peer(self) -> object:
        raw = self.connection.pgconn
        return None if self.is_closed() else (raw.host, raw.port, raw.user, raw.db)

    def _has_prepared_statements(self) -> bool:
        """A pooler may not support them, so the library prepares its own only where the application has done so."""
        return bool(getattr(getattr(self.connection, "_prepared", None), "_names", None))

    def is_idle(self) -> bool:
        return bool(self.connection.info.transaction_status == 0)  # libpq's PQTRANS_IDLE

    def has_failed(self) -> bool:
        return not self.is_closed() and self.connection.info.transaction_status == 3  # libpq's PQTRANS_INERROR

    def is_undisturbed(self) -> bool:
        has_ended = self.is_rollback_only or self.may_have_committed or self.has_continued()
        return not has_ended and self.connection.info.transaction_status == 2  # libpq's PQTRANS_INTRANS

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

    def _has_plain_commit(self) -> bool:
        """Whether `commit()` would only send that statement.  In an open `transaction()` it fails."""
        is_own = self.connection.__class__.commit is psycopg.AsyncConnection.commit
        return is_own and not getattr(self.connection, "_num_transactions", 0)

    async def _forget_branch(self) -> None:
        """Roll back, and end the driver's record of a fenced transaction."""
        await resolve(self.connection.tpc_rollback())

    async def _prepare(self) -> None:
        # A failed tpc_prepare(), for example by a serialization failure, would leave the connection unusable.
        await self.execute(f"{UNLESS_FAILED}prepare transaction '{self.prepared_id}'{self.REOPEN}")
        self.is_prepared = True
        await self._forget_branch()
        self._is_busy = False

    async def _end(self, verb: str) -> None:
        if self.is_prepared:
            await resolve(getattr(self.connection, f"tpc_{verb}")(self.prepared_id))
        elif self.is_fenced:
            if verb == "commit":
                await self.execute(f"{UNLESS_FAILED}commit{self.REOPEN}")
            await self._forget_branch()
        elif verb == "commit" and self.has_failed():
            raise Error("CONFLICT", ENDED)
        elif verb == "commit" and self.deferred_update:
            await self._commit_with_update()
        elif verb == "commit" and self.is_async and self._has_plain_commit():
            await self.execute(f"{UNLESS_FAILED}commit")  # the statement of another task may precede it
        else:
            await resolve(getattr(self.connection, verb)())


class Psycopg2(Psycopg):
    """It sends BEGIN by its own record of the transaction, which a COMMIT or ROLLBACK in SQL does not change."""

    REOPEN = "; begin"
    _read_only: bool | None = None  # the application's setting
    _cursor_factories: tuple[Any, ...] = ()  # the same

    async def _fetch(self, sql: str, *values: str | int) -> list[Row]:
        with self.connection.cursor(cursor_factory=psycopg2.extensions.cursor) as cursor:
            cursor.execute(sql.replace("?", "%s"), values or None)
            self.row_count = cursor.rowcount
            return cursor.fetchall() if cursor.description else []

    def _can_run_script(self) -> bool:
        return False

    def get_name(self) -> object:
        return "" if self.is_closed() else self.connection.info.dbname

    def get_peer(self) -> object:
        return None if self.is_closed() else (self.connection.dsn, self.connection.info.host)

    def _hook_cursors(self) -> bool:
        if not self._cursor_factories and isinstance(factory := self.connection.cursor_factory, type | None):
            self._cursor_factories, self.connection.cursor_factory = (
                (factory,),
                derive_cursor(self.find_cursor_class()),
            )
        install_psycopg2_hooks()
        return bool(self._cursor_factories)

    def find_cursor_class(self) -> type | None:
        """A subclass such as `RealDictConnection` has a default of its own, which a `cursor_factory` replaces."""
        if (factory := self.connection.cursor_factory) is not None:
            return factory if isinstance(factory, type) else None
        with contextlib.suppress(Exception):  # it may need arguments
            if issubclass(kind := type(self.connection.cursor()), psycopg2.extensions.cursor):
                return kind
        return None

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

    def get_peer(self) -> object:
        return None if self.is_closed() else (self.connection._addr, self.connection._params.user, self.get_name())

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
        await self.execute(f"{UNLESS_FAILED}prepare transaction '{self.prepared_id}'; begin")
        self.is_prepared = True
        await self._end_transaction("rollback")  # of nothing
        self._is_busy = False

    @staticmethod
    async def _check_tag(query: Callable[..., Any], sql: str, *rest: object) -> object:
        if (tag := await query(sql, *rest)) == "ROLLBACK" and sql.lower().startswith("commit"):
            raise Error("CONFLICT", ENDED)
        return tag

    async def _end_transaction(self, verb: str) -> None:
        transaction, self.transaction = self.transaction, None  # it cannot be used again, even after a failure
        if verb == "commit" and not self.is_closed():
            self._replace_method("query", self._check_tag, self.connection._protocol)
        if transaction is not None:
            await getattr(transaction, verb)()
        elif await self.has_transaction():
            await self.execute(verb)

    async def _end(self, verb: str) -> None:
        await (
            self.execute(f"{verb} prepared '{self.prepared_id}'") if self.is_prepared else self._end_transaction(verb)
        )


# As in node/databases/identify.c.
POSTGRESQL_LOCATION = (
    "(select system_identifier || ':' || oid from pg_catalog.pg_control_system(), pg_catalog.pg_database "
    "where datname = current_database())"
)
# A database of a running server.  The location itself would cost each insert a read of the control file.
POSTGRESQL_SERVER = (
    "pg_catalog.encode(pg_catalog.timestamptz_send(pg_catalog.pg_postmaster_start_time()), 'hex') "
    "|| pg_catalog.current_database()"
)
