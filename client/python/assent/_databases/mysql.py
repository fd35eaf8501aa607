"""The `Database` for the drivers of MariaDB and MySQL."""

import contextlib
import math
import re
import secrets
from collections.abc import Callable
from typing import Any

from .._base.blocking import resolve, run
from .._base.integrations import list_classes
from .._base.methods import replace_method
from .._errors import Error, add_note
from .database import MISSING_ROUTINE, Database, Row, suppress_codes
from .psycopg_hooks import Precede
from .sql_text import read_start, strip_values

XA_FORMAT = 1634956148
ER_CANT_CHANGE_TX_CHARACTERISTICS = 1568
ER_WARNING_NOT_COMPLETE_ROLLBACK = 1196
ER_XAER_RMFAIL = 1399
ER_PROCACCESS_DENIED_ERROR = 1370
# A privilege is missing.  The table is missing, or newer than the transaction's snapshot.
ER_DENIED, ER_UNUSABLE = (1142, 1143), (1146, 1412)
ABORTING_ERRORS = (1213,), (1020,)  # a deadlock, and a conflict under MariaDB's innodb_snapshot_isolation
MAY_ROLL_BACK = re.compile(r"call\b|rollback(?!\s+(?:work\s+)?to\b)")

REFUSED_IN_BRANCH = (
    "in an XA branch, the server refuses DDL, TRUNCATE, LOCK TABLES, BEGIN, COMMIT and ROLLBACK, also those of a "
    "procedure, and any statement after a deadlock: use DELETE instead of TRUNCATE, and run DDL outside the block"
)


class MySql(Database):
    """PyMySQL, mysqlclient and aiomysql, with MariaDB or MySQL."""

    CREATE = (
        "(xid varchar(128) not null, branch varchar(128) not null, state smallint not null, token bigint not null, "
        "calls int not null default 1, create_time datetime(6) not null default now(6), "
        "update_time datetime(6) not null default now(6), result mediumtext, primary key (xid, branch)) "
        "engine=InnoDB default charset=utf8mb4"
    )
    UPSERT = (
        "insert into {table} (xid, branch, state, token) values (?, ?, ?, ?) on duplicate key update calls = calls + 1"
    )
    UPSERT_IF = UPSERT.replace(
        ") values (?, ?, ?, ?)", "{column}) select ?, ?, {state}, 0{mark} from dual where {condition}"
    )
    PLACE = "coalesce(hex(database()), '')"
    COUNTS_ROWS = True
    NO_SNAPSHOT = " lock in share mode"
    NOW = "now(6)"
    UNIX_TIME = "unix_timestamp()"
    TEXT = "mediumtext"
    ENTER_AT = "call assent_at_begin(?, null, null)"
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
        # This assignment changes nothing, and both servers refuse it in a transaction.  Its table makes MariaDB
        # forget the warning of an earlier rollback.
        seconds = 0 if self._wait_seconds else self._get_remaining_seconds()
        limit = f", {self.SAVE_WAIT}, {self.LIMIT_WAIT.format(seconds)}" if seconds else ""  # saves a round trip
        with suppress_codes(ER_CANT_CHANGE_TX_CHARACTERISTICS):
            await self.execute(
                "set /*M! @@tx_read_only = (select @@tx_read_only from (select 1) as one) */ "
                "/*!80000 @@transaction_read_only = @@transaction_read_only */" + limit
            )
            self._wait_seconds = self._wait_seconds or seconds
            return False
        return True

    def _get_remaining_seconds(self) -> int:
        return math.ceil((self._get_remaining_ms() or 0) / 1000)

    async def end_work(self) -> None:
        self.deadline = None

    def get_address(self) -> object:
        connection = self.connection
        with contextlib.suppress(Exception):  # mysqlclient, if it is closed
            return getattr(connection, "host", None) or connection.get_host_info().split()[0], connection.port
        return None

    def get_peer(self) -> object:
        connection = self.connection
        with contextlib.suppress(Exception):  # mysqlclient, if it is closed
            return connection.get_host_info(), connection.port, getattr(connection, "user", None), self.get_name()
        return None

    def adopt_transaction(self) -> None:
        self._is_busy = True

    def may_have_aborted(self, error: BaseException | None) -> bool:
        return error is not None and (
            any(package in ("MySQLdb", "pymysql") for package, _ in list_classes(error))
            or self.may_have_aborted(error.__context__)
        )

    def note_statement(self, sql: str) -> None:
        self._may_have_rolled_back |= not self.has_aborted and MAY_ROLL_BACK.match(read_start(sql, 32)) is not None

    async def note_error(self, error: BaseException) -> None:
        if error.args[:1] in ABORTING_ERRORS and not self._xid and not self.has_aborted:
            self.has_aborted = True
            with contextlib.suppress(Exception):
                self.has_kept_writes |= await self._is_rollback_incomplete()  # a later rollback does not say
                await self.execute("savepoint assent_aborted")  # which no commit, in whatever form, leaves behind

    async def has_only_aborted(self) -> bool:
        if self.has_aborted and not (self.may_have_committed or self._may_have_rolled_back):
            with contextlib.suppress(Exception):
                await self.execute("rollback to savepoint assent_aborted")
                return True
        return False

    def is_autocommitting(self) -> bool:
        return bool(self.connection.get_autocommit())

    def is_closed(self) -> bool:
        return bool(self.connection.closed if self.is_async else not self.connection.open)

    async def _close(self) -> None:
        """PyMySQL and mysqlclient refuse a second `close()`, as by the application's `with` after a commit."""
        connection, close = self.connection, self.connection.close
        if not self.is_async and self.can_replace_methods():
            vars(connection)["close"] = lambda: close() if connection.open else None
        await super()._close()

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
        await self.execute(f"xa start {self._xid}" if self._xid else "start transaction")  # Oracle mode has no BEGIN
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
        self.note_statement(text)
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
            if error.args[:1] == (ER_XAER_RMFAIL,):
                self.is_rollback_only = True
                add_note(error, REFUSED_IN_BRANCH)
            self._note_result(0)
            await self.note_error(error)
            raise
        self._note_result(self.connection.affected_rows() or self._count_matches())
        if self.deadline is not None and getattr(getattr(self.connection, "_result", None), "unbuffered_active", False):
            replace_method(self.connection._result, "_read_rowdata_packet_unbuffered", self._read_streamed_row)
        return result

    def _read_streamed_row(self, read: Callable[[], Any]) -> Any:
        """Of PyMySQL or aiomysql.  A rollback would first read the rest, while the transaction keeps its locks."""
        if self._get_remaining_ms() == 1:
            self.connection._result.unbuffered_active = False
            self.connection.close()
            raise Error("TXN_DECIDED", "the transaction has passed its deadline while it was streaming rows")
        return read()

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
        return any(row[1] == ER_WARNING_NOT_COMPLETE_ROLLBACK for row in await self.fetch("show warnings"))

    async def has_irreversible_writes(self) -> bool:
        await self.execute("savepoint assent_check")  # the warning covers the entire transaction
        await self.execute("rollback to savepoint assent_check")
        return await self._is_rollback_incomplete()

    async def enter_at(self, prepared_id: str) -> None:
        await super().enter_at(prepared_id)
        self._statements = set()

    async def check_at(self) -> None:
        if self._is_checked:
            return
        statements, self._statements = self._statements, None
        # With older routines, or without the privilege, the branch stays unchecked and its rollback is examined.
        with suppress_codes(*MISSING_ROUTINE, ER_PROCACCESS_DENIED_ERROR):
            # The last word declares that the application runs nothing more.
            await self.execute("call assent_at_check(?)", "\n;".join([*sorted(statements or ()), "commit"]))
        self._statements, self._is_checked = statements, True

    async def create_guard_table(self, table: str) -> None:
        # Binary and without padding: "A" and "a", "x" and "x " are different ids.
        is_mariadb = await self.execute("select version() like '%MariaDB%'") == (1,)
        collation = "utf8mb4_nopad_bin" if is_mariadb else "utf8mb4_0900_bin"
        await self.execute(f"create table if not exists {table} {self.CREATE} collate={collation}")
