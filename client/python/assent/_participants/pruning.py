"""Deletes guard rows that are no longer needed, and above all those of consumers that have declared a retention."""

from collections.abc import Iterable, Sequence

from .._base import clock
from .._databases.database import Database, Row
from .._databases.rows import is_missing_table, lock_sqlite
from .._errors import log
from .guarded_block import run_alone

IS_CONSUMER = "(substr(branch, 1, 9) = 'consumer:')"
KEEP_SECONDS_MAX = 999_999_999
PAGE_ROWS = 100
PAUSE_SECONDS = 3600.0


def format_consumer_expiry(database: Database) -> str:
    """The tokens of other rows would overflow as intervals."""
    has_retention = f"{IS_CONSUMER} and state > 0 and token between 1 and {KEEP_SECONDS_MAX}"
    return f"case when {has_retention} then update_time < {database.TOKEN_AGO} else false end"


def decode_keys(rows: Iterable[Row]) -> list[list[str]]:
    return [[part if isinstance(part, str) else part.decode() for part in row[:2]] for row in rows]


async def delete_rows(database: Database, table: str, keys: Iterable[Sequence[str]], condition: str) -> None:
    """A DELETE by age would make MySQL lock each row that it reads."""
    for key in keys:
        await database.execute(f"delete from {table} where xid = ? and branch = ? and {condition}", *key)


class ConsumerPruning:
    """A pass over the table each hour.  A consumer may have no other connection, so each delivery reads one page."""

    def __init__(self) -> None:
        self._start, self._due = "", 0.0

    async def advance(self, connection: object, table: str) -> None:
        if clock.monotonic() < self._due:
            return
        self._due = clock.monotonic() + PAUSE_SECONDS  # which also keeps other threads out
        try:
            async with run_alone(connection) as database:
                await lock_sqlite(database, table)
                await database.limit_lock_wait()
                is_expired = format_consumer_expiry(database)
                sql = f"select xid, branch, {is_expired} from {table} where xid >= ? order by xid limit {PAGE_ROWS}"
                rows = await database.fetch(sql, self._start)
                await delete_rows(database, table, decode_keys(row for row in rows if row[2]), is_expired)
        except Exception as error:
            if not is_missing_table(error):
                log.warning("old rows of consumers were not deleted: %r", error)
            return
        if len(rows) < PAGE_ROWS:
            self._start = ""
        else:  # the rows of one xid may fill a page
            last = decode_keys(rows[-1:])[0][0]
            self._start, self._due = last + "!" * (last == self._start), 0
