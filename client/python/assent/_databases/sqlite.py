"""The `Database` for sqlite3."""

import contextlib

from .database import Database, Row, suppress_codes


class Sqlite(Database):
    """The standard library's sqlite3, for the guard only."""

    CREATE = (
        "(xid text not null, branch text not null, state integer not null, token integer not null, "
        "calls integer not null default 1, create_time text not null default current_timestamp, "
        "update_time text not null default current_timestamp, result text, primary key (xid, branch))"
    )
    FOR_UPDATE = ""  # the transaction holds the write lock from its start
    AGO = "datetime('now', '-{} seconds')"
    TOKEN_AGO = "datetime('now', -token || ' seconds')"
    NOW = "strftime('%Y-%m-%d %H:%M:%f', 'now')"
    UNIX_TIME = "cast(strftime('%s', 'now') as integer)"

    async def _fetch(self, sql: str, *values: str | int) -> list[Row]:
        with contextlib.closing(self.connection.cursor()) as cursor:
            cursor.row_factory = None
            return list(cursor.execute(sql, values))

    def count_changes(self) -> int | None:
        return int(self.connection.total_changes)

    def needs_marker_now(self) -> bool:
        return self.connection.in_transaction is True  # `is_closed()` is true in a thread that may not use it

    def _get_mode(self) -> bool | None:
        """The attribute `autocommit`; None if `isolation_level` applies."""
        mode = self.connection.autocommit
        return mode if isinstance(mode, bool) else None

    async def has_transaction(self) -> bool:
        if self._get_mode() is not False or not self.connection.in_transaction:
            return bool(self.connection.in_transaction)
        return await self.holds_lock()  # in this mode a BEGIN is always pending

    async def holds_lock(self) -> bool:
        """SQLite refuses a checkpoint once a transaction has read or written."""
        if self.is_closed() or not self.connection.in_transaction:
            return False
        with suppress_codes("SQLITE_LOCKED"):
            await self.execute("pragma wal_checkpoint(passive)")
            return False
        return True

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
