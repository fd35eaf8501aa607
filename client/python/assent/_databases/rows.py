"""The guard rows of one call.  client/guard/scope.h specifies the steps."""

import contextlib
import hashlib
import re
import secrets
from collections.abc import Callable
from typing import Any, NamedTuple

from .._base import clock
from .._base import json as _json
from .._base.call import Call, make_scoped_key, parse_begin_token
from .._base.scope import warn_once
from .._errors import Error
from .database import MISSING_TABLE, Database, read_error_code, suppress_codes
from .mysql import ER_DENIED
from .postgresql import PostgreSql

TRIED, CONFIRMED, CANCELLED, TOMBSTONE, SHARED, UNBOUND, RETRIABLE = range(1, 8)
# A negative state is that of work which has begun and not finished.  Only a commit inside the block stores one.
CLAIMED = 1  # the token of a plain row that belongs to a scoped row

# The state in which an operation leaves a branch that has none.
FIRST_STATES = {
    **dict.fromkeys(("try", "action", "prepare"), TRIED),
    **dict.fromkeys(("confirm", "commit"), UNBOUND),
    **dict.fromkeys(("cancel", "compensate", "rollback", "query"), TOMBSTONE),
}
# By the branch's state, then by the operation's first state.
VERDICTS = {
    None: {TRIED: "RUN", UNBOUND: "NO_TRY", TOMBSTONE: "EMPTY"},
    TRIED: {TRIED: "DUPLICATE", UNBOUND: "RUN", TOMBSTONE: "RUN"},
    CONFIRMED: {TRIED: "DUPLICATE", UNBOUND: "DUPLICATE", TOMBSTONE: "CONFLICT"},
    CANCELLED: {TRIED: "LATE", UNBOUND: "CONFLICT", TOMBSTONE: "DUPLICATE"},
    TOMBSTONE: {TRIED: "LATE", UNBOUND: "CONFLICT", TOMBSTONE: "DUPLICATE"},
}

# Saves a round trip on PostgreSQL.  The drivers spend time on each parameter and each column of the result.
UPSERT_BOTH = f"""with scoped as (
    insert into {{table}} as b (xid, branch, state, token) values (?, ?, {SHARED}, ?)
    on conflict (xid, branch) do update set calls = b.calls + 1 returning state, token, calls, branch
    {PostgreSql.DURABLE}
), plain as (
    insert into {{table}} as b (xid, branch, state, token)
    select ?, branch, {{state}}, {CLAIMED} from scoped where state in {SHARED, UNBOUND}
    on conflict (xid, branch) do update set calls = b.calls + 1 returning state, token, calls
) select pg_catalog.concat_ws(' ', s.state, s.token, s.calls, p.state, p.token, p.calls)
from scoped s left join plain p on true"""

# The row whose token identifies a database with steps.  Its state is 0, which nothing prunes.
IDENTITY_KEY = "assent-steps", "database"
UNDO = "!undo:"  # precedes the branch in an outbox row that the leader may discard with that of the branch's work
PARK = "!park:"  # likewise, but the leader parks the row and flags the transaction
IN_CALL = "!call:"  # precedes the branch of a step whose messages leave when the call of its process commits
DESTINATION = "!to:"  # begins the branch of the row which says where the work has sent a message
SENT = "!sent"  # follows the branch in the key of the row which says that its work has sent a message
SENT_IN_CALL = 3  # the state of that row after such a step
HAS_DESTINATIONS = 1  # its token; a step that ran on release 0.7 has 0, and no row of its destination
BRANCH_CHARACTERS_MAX = 128

DIVERTED = (
    "a trigger or rule on {} diverts its rows, which hides repetitions: remove it, and use declarative partitions"
)
UNLOGGED = "the table {} is unlogged, so a repetition after a crash of PostgreSQL runs again: make it logged"
KEY = re.compile(r"(?:PRIMARY|UNIQUE) KEY [^(\n]*\((.*)")
# A column that differs between repetitions, as partitioning by time demands, makes a key useless.
VARYING = re.compile(r"^\W+(\w+).* (?:auto_increment|default (?:cur|\w*\())", re.MULTILINE)
NO_KEY = "the table {} lacks its primary key (xid, branch), as after a copy or partitioning by time: add it"
CONFUSED = (
    "the table {} takes different ids for one: give it a binary collation, and no other unique key than (xid, branch)"
)
SAME_BYTES = " and convert(xid using utf8mb4) = cast(? as binary) and convert(branch using utf8mb4) = cast(? as binary)"
NO_MATCHING_KEY = "42P10"
NO_TRANSACTIONS = "the table {} has an engine without transactions: convert it to InnoDB"
ENGINE_WITHOUT_TRANSACTIONS = re.compile(r"\n\) ENGINE=(?:MyISAM|MRG_|Aria|MEMORY|BLACKHOLE)")
MISSING_COLUMN = "42703", 1054, "SQLITE_ERROR"
CHECK_SECONDS = 60.0  # a migration may change the table while the service runs

checked_tables: dict[tuple[object, object, str], float] = {}  # by database and table: the time of its last check


def is_missing_table(error: Exception) -> bool:
    return read_error_code(error) in MISSING_TABLE or str(error).startswith("no such table")


def identify_table(database: Database, table: str) -> tuple[object, object, str]:
    return database.KINDS, database.get_name(), table


async def read_definition(database: Database, table: str) -> str:
    """Empty for a view.  On MySQL, SHOW INDEX and information_schema would take the snapshot before the row's lock."""
    row = None
    with suppress_codes(*ER_DENIED):  # a view needs a further privilege; some SQL modes would hide the engine
        row = await database.execute(f"/*M! set statement sql_mode = 0 for */ show create table {table}")
    return "" if row is None or len(row) != 2 else row[1].decode() if isinstance(row[1], bytes) else str(row[1])


def has_key(definition: str) -> bool:
    keys = [set(re.findall(r"\w+", columns.lower())) for columns in KEY.findall(definition)]
    return any("xid" in key and key.isdisjoint(VARYING.findall(definition.lower())) for key in keys)


async def check_table(database: Database, table: str) -> bool:
    """False if a view or missing privileges hide its definition."""
    known, now = identify_table(database, table), clock.monotonic()
    if not database.KINDS or (known in checked_tables and now < checked_tables[known] + CHECK_SECONDS):
        return True
    if isinstance(database, PostgreSql):
        sql = "select 1 from pg_catalog.pg_class where oid = to_regclass(cast(? as text)) and relpersistence = 'u'"
        if await database.execute(sql, table):
            warn_once(UNLOGGED.format(table))
    elif definition := await read_definition(database, table):
        if "\n) ENGINE=" not in definition:  # MySQL's mode ANSI hides it, and cannot be changed for one statement
            await database.execute("set @assent_mode = @@sql_mode, sql_mode = ''")
            try:
                definition = await read_definition(database, table)
            finally:
                if not database.is_closed():
                    await database.execute("set sql_mode = @assent_mode")
        if ENGINE_WITHOUT_TRANSACTIONS.search(definition):  # a failed call would keep its row
            raise Error("CORRUPT", NO_TRANSACTIONS.format(table))
        if not has_key(definition):  # the upsert would always insert, so each repetition would be the first call
            raise Error("CORRUPT", NO_KEY.format(table))
    else:
        return False
    checked_tables[known] = now
    return True


async def lock_sqlite(database: Database, table: str) -> None:
    """Call it before a first read.  Django's BEGIN takes no lock, and SQLite does not wait for one after a read."""
    if not database.KINDS:
        await database.execute(f"update {table} set state = state where 0")


async def read_identity(database: Database, table: str, may_lock: bool = True) -> str | None:
    await lock_sqlite(database, table)
    sql = f"select token from {table} where xid = ? and branch = ?{database.NO_SNAPSHOT * may_lock}"
    row = await database.execute(sql, *IDENTITY_KEY)
    return None if row is None else str(row[0])


async def create_identity(database: Database, table: str) -> None:
    await database.execute(database.UPSERT.format(table=table), *IDENTITY_KEY, 0, 1 + secrets.randbits(62))


async def lock_confirms(database: Database, table: str, xid: str) -> None:
    """The cluster may call the confirms of a transaction in parallel.  Two that change one row take turns."""
    if database.HAS_SETTINGS:
        await database.execute("select pg_catalog.pg_advisory_xact_lock(hashtext('assent confirms'), hashtext(?))", xid)
    elif database.KINDS:  # SQLite has only one lock
        await database.execute(database.UPSERT.format(table=table), xid, "!confirms", CONFIRMED, 0)


def describe_missing_result(database: Database, table: str) -> Error:
    remedy = f"alter table {table} add column result {database.TEXT}"
    return Error("INVALID", f"the guard's table cannot store the result of a step: run {remedy}")


class Row(NamedTuple):
    state: int
    token: int


class UndoneSend(NamedTuple):
    parent: Call  # of the compensation's message
    needs_key: bool  # or the message is discarded, since no consumer can have seen that of the work


class OtherTable(Exception):
    """The name of the guard's table does not lead to the expected one, and no row has been written."""


class Rows:
    def __init__(self, database: Database, table: str, call: Call, condition: str = "") -> None:
        """`condition` is SQL that holds at the expected table.  It needs a call without an incarnation or token."""
        self._condition = condition
        self._database = database
        self._table = table
        self._call = call
        self._first = TRIED if call._only_waited else FIRST_STATES[call.op]  # no action has written a row
        self._initial = -TRIED if self._first == TRIED else self._first
        self._state = self._initial  # as `enter()` left it
        self._has_scope = bool(call.incarnation or call.token)
        self._key = make_scoped_key(call) if self._has_scope else call.xid
        self._is_shared = False  # the state is in the plain row, the token in the scoped row
        self._needs_probe = False  # the table's definition is hidden

    @property
    def _state_key(self) -> str:
        """Of the row that has the branch's state."""
        return self._call.xid if self._is_shared else self._key

    async def mark_unfinished(self) -> None:
        """Record that the branch's last work may be incomplete."""
        await lock_sqlite(self._database, self._table)
        row = await self._lock_branch()
        if row is not None and row.state in (TRIED, CONFIRMED, CANCELLED, TOMBSTONE):
            key, token = (self._call.xid, CLAIMED) if self._is_shared else (self._key, row.token)
            await self._update(key, Row(-CANCELLED if row.state == TOMBSTONE else -row.state, token))

    async def enter(self) -> str:
        """Lock and update the rows.  Return the verdict, or for a query COMMITTED or ABORTED."""
        self._needs_probe = not await check_table(self._database, self._table)
        if self._first == UNBOUND and not self._has_scope and await self._replace_state(self._key, TRIED, -CONFIRMED):
            return "RUN"
        try:
            row = await self._lock_branch()
        except Exception as error:
            if read_error_code(error) == NO_MATCHING_KEY:
                raise Error("CORRUPT", NO_KEY.format(self._table)) from error
            raise
        if row is None:
            return "ABORTED" if self._call.op == "query" else VERDICTS[None][self._first]
        if -row.state in (TRIED, CONFIRMED, CANCELLED):
            raise self.describe_unfinished(row.state)
        if row.state == RETRIABLE:
            return await self._enter_refused(row)
        self._state = row.state
        if row.state not in VERDICTS:
            raise Error("CORRUPT", f"the guard row of {self._call.xid} has the unknown state {row.state}")
        if self._call.op == "query":
            return "COMMITTED" if row.state in (TRIED, CONFIRMED) else "ABORTED"
        if 0 < self._call.token < row.token:
            return "STALE"
        verdict = VERDICTS[row.state][self._first]
        await self._store(row, row.state if verdict != "RUN" else -CONFIRMED if self._first == UNBOUND else -CANCELLED)
        return verdict

    async def _store(self, row: Row, state: int) -> None:
        """Give the branch this state, and the largest token."""
        self._state, token = state, max(row.token, self._call.token)
        if self._is_shared and state != row.state:
            await self._update(self._call.xid, Row(state, CLAIMED))
        if token != row.token or (not self._is_shared and state != row.state):
            await self._update(self._key, Row(SHARED if self._is_shared else state, token))

    async def _enter_refused(self, row: Row) -> str:
        """A guard has recorded the refusal of a try."""
        call, self._state = self._call, RETRIABLE
        if call.op != "query" and 0 < call.token < row.token:
            return "STALE"
        if self._first == UNBOUND or (self._first == TRIED and call.token <= row.token):
            return VERDICTS[TOMBSTONE][self._first]
        await self._store(row, self._initial)
        return "RUN" if self._first == TRIED else "ABORTED" if call.op == "query" else "DUPLICATE"

    async def begin_compensation(self) -> None:
        """After the verdict EMPTY, if the work may have had an effect outside the database."""
        await self._replace_state(self._state_key, TOMBSTONE, -CANCELLED)

    def has_compensated(self) -> bool:
        return self._state == CANCELLED

    async def finish(self, result: str | None = None, may_defer: bool = False) -> bool:
        """Record that the work has finished.  False: the rows of `enter()` have been rolled back.

        With `may_defer`, the commit may find that out instead.
        """
        if self._state >= 0:
            return await self.is_unchanged()
        return await self._replace_state(self._state_key, self._state, -self._state, result, may_defer)

    async def is_unchanged(self) -> bool:
        """Whether the rows of `enter()` have not been rolled back."""
        found = await self._select(self._state_key)
        return found is not None and found[0] == self._state

    async def read_version(self, database: Database) -> tuple[int, object]:
        """Without a lock: the state of the row that `enter()` has written, or 0, and the time of its last change."""
        sql = f"select state, update_time from {self._table} where xid = ? and branch = ?"
        row = await database.execute(sql, self._state_key, self._call.branch)
        return (0, None) if row is None else (int(row[0]), row[1])

    async def record_refusal(self) -> None:
        """In place of `finish()`.  Only a larger token tells a retry from a delayed copy of the call."""
        await self._replace_state(self._state_key, self._state, RETRIABLE if self._call.token else TOMBSTONE)

    def is_refused(self) -> bool:
        return self._state == RETRIABLE

    async def write_result(self, text: str) -> None:
        sql = f"update {self._table} set result = ? where xid = ? and branch = ?"
        try:
            await self._database.execute(sql, text, self._state_key, self._call.branch)
        except Exception as error:
            if read_error_code(error) not in MISSING_COLUMN:
                raise
            raise describe_missing_result(self._database, self._table) from error

    async def read_result(self, decode: Callable[[Any], Any] = _json.decode) -> Any:
        """In a table without that column, the name refers to the outer query."""
        value = "cast(result as binary)" if "mysql" in self._database.KINDS else "result"  # in any character set
        inner = f"select {value} from {self._table} where xid = ? and branch = ?{self._database.NO_SNAPSHOT}"
        sql = f"select ({inner}) from (select null as result) r"
        row = await self._database.execute(sql, self._state_key, self._call.branch)
        return decode(row[0]) if row and row[0] else None

    def describe_unfinished(self, state: int) -> Error:
        return Error(
            "CORRUPT",
            f"the local transaction of {self._call.xid}, branch {self._call.branch}, ended before its work had "
            f"finished, and a part may be committed: repair the data, then the state {state} in {self._table}",
        )

    async def _replace_state(
        self, key: str, old: int, new: int, result: str | None = None, may_defer: bool = False
    ) -> bool:
        """In one round trip.  False: the row does not have the state `old`."""
        database = self._database
        durable = database.DURABLE if old == TRIED else ""  # no other statement has preceded it
        returning = f" returning state{durable}" if durable or not database.COUNTS_ROWS else ""
        column, values = ("", ()) if result is None else ("result = ?, ", (result,))
        sql = (
            f"update {self._table} set state = {new:d}, {column}update_time = {database.NOW} "
            f"where xid = ? and branch = ? and state = {old:d}"
        )
        if may_defer and database.defer_update(sql, *values, key, self._call.branch):
            self._state = new
            return True
        found = await database.execute(sql + returning, *values, key, self._call.branch)
        if is_replaced := found is not None or database.row_count == 1:
            self._state = new
        return is_replaced

    def _name_send_marker(self) -> str:
        return self._call.branch[: BRANCH_CHARACTERS_MAX - len(SENT)] + SENT

    def _name_destination_marker(self, destination: str) -> str:
        return DESTINATION + hashlib.sha256(f"{self._call.branch}\n{destination}".encode()).hexdigest()[:32]

    async def record_send(self, destination: str, is_in_process: bool) -> None:
        """The work has sent a message that leaves only if the global transaction commits."""
        sql, state = self._database.UPSERT.format(table=self._table), SENT_IN_CALL if is_in_process else CONFIRMED
        await self._database.execute(sql, self._key, self._name_send_marker(), state, HAS_DESTINATIONS)
        await self._database.execute(sql, self._key, self._name_destination_marker(destination), CONFIRMED, 0)

    async def _read_marker(self, branch: str) -> Row:
        """A plain read would take the snapshot, and a locking read of a missing row would block other branches."""
        database = self._database
        row = await database.execute(database.UPSERT.format(table=self._table), self._key, branch, TOMBSTONE, 0)
        sql = f"select state, token from {self._table} where xid = ? and branch = ?{database.NO_SNAPSHOT}"
        row = row or await database.execute(sql, self._key, branch)
        return Row(int(row[0]), int(row[1])) if row else Row(TOMBSTONE, 0)

    async def find_undone_send(self, destination: str, is_revocation: bool) -> UndoneSend | None:
        """If the call undoes work that has sent such a message, say what becomes of its own."""
        call = self._call
        if call.op != "cancel" or (sent := await self._read_marker(self._name_send_marker())).state == TOMBSTONE:
            return None
        revokes = (
            is_revocation
            or sent.token != HAS_DESTINATIONS
            or (await self._read_marker(self._name_destination_marker(destination))).state == CONFIRMED
        )
        is_in_call = sent.state == SENT_IN_CALL
        branch = ((UNDO if revokes else PARK) + IN_CALL * is_in_call + call.branch)[:BRANCH_CHARACTERS_MAX]
        return UndoneSend(Call(xid=call.xid, branch=branch, op=call.op), needs_key=revokes and not is_in_call)

    async def write_evidence(self, result: str | None = None) -> bool:
        """Write the row that tells the leader whether an XA branch committed.  False: it has barred the branch."""
        call = self._call
        key = make_scoped_key(call) if call.incarnation or call.namespace else call.xid
        is_new = await self._insert_or_lock(key, Row(TRIED, 0), result) is None
        if is_new and result is not None and not self._condition:
            await self.write_result(result)
        return is_new

    async def _lock_branch(self) -> Row | None:
        """Return the branch's state and largest token before this call."""
        call = self._call
        if not self._has_scope:
            return await self._lock_plain(call.token or call._keep_seconds)
        found, plain = await self._lock_both()
        own = found or Row(SHARED, call.token)
        if own.state not in (SHARED, UNBOUND):
            return own
        row, token = None, own.token
        if plain is None:
            self._is_shared = self._first != UNBOUND
        elif (found is not None and found.state == SHARED) or self._may_adopt(plain):
            self._is_shared = True
            if plain.token != CLAIMED:
                token = max(token, plain.token)
                await self._update(call.xid, Row(plain.state, CLAIMED))
            row = Row(plain.state, token)
        if own.state == UNBOUND and row is None:  # a refused confirm fences nothing
            token = call.token
        bound = Row(SHARED if self._is_shared else self._initial, token)
        if bound != own:
            await self._update(self._key, bound)
        return row

    async def _lock_both(self) -> tuple[Row | None, Row | None]:
        """Return the scoped row and the plain one if they existed.  A scoped row with its own state needs no other."""
        call, database = self._call, self._database
        if not isinstance(database, PostgreSql) or self._first == UNBOUND:
            found = await self._insert_or_lock(self._key, Row(SHARED, call.token))
            return found, await self._lock_plain(CLAIMED) if found is None or found.state in (SHARED, UNBOUND) else None
        sql = UPSERT_BOTH.format(table=self._table, state=self._initial)
        found_rows = await database.fetch(sql, self._key, call.branch, call.token, call.xid)
        if not found_rows:
            raise Error("CORRUPT", DIVERTED.format(self._table))
        both = [*map(int, found_rows[0][0].split())]
        return None if both[2] == 1 else Row(*both[:2]), None if both[5:] in ([1], []) else Row(*both[3:5])

    def _may_adopt(self, plain: Row) -> bool:
        if plain.token == 0:  # written by an application's own try, which the coordinator does not repeat
            return self._first != TRIED or self._call.token == 0 or plain.state == TOMBSTONE
        return plain.token != CLAIMED and plain.token >= parse_begin_token(self._call.incarnation)

    async def _lock_plain(self, token: int) -> Row | None:
        if self._first != UNBOUND:
            return await self._insert_or_lock(self._call.xid, Row(self._initial, token))
        found = await self._select(self._call.xid)
        return Row(*found[:2]) if found else None

    async def _insert_or_lock(self, key: str, row: Row, result: str | None = None) -> Row | None:
        """Return the row if it existed.  Only the statement with a condition stores `result`."""
        if self._condition:
            column, mark, values = ("", "", ()) if result is None else (", result", ", ?", (result,))
            parts = {"state": row.state, "condition": self._condition, "column": column, "mark": mark}
            sql = self._database.UPSERT_IF.format(table=self._table, **parts)
            found = await self._database.execute_first(sql, key, self._call.branch, *values)
            if found is None and self._database.row_count == 0:
                raise OtherTable
        else:
            sql = self._database.UPSERT.format(table=self._table)
            found = await self._database.execute_first(sql, key, self._call.branch, *row)
        if found is None and self._database.row_count == 1:  # to read a new row that begins a page would lock a gap
            await self._probe_table(key, row, 1)
            return None
        if found is None and isinstance(self._database, PostgreSql):
            raise Error("CORRUPT", DIVERTED.format(self._table))
        if (found := found or await self._select(key)) is None:
            raise Error("CORRUPT", CONFUSED.format(self._table))
        state, token, calls = found[:3]
        await self._probe_table(key, row, calls)  # a failed probe may have left this row
        return Row(state, token) if calls != 1 else None

    async def _probe_table(self, key: str, row: Row, calls: int) -> None:
        """A repetition must meet the row that has just been written, and a rollback must undo that repetition."""
        if not self._needs_probe:
            return
        database, table, branch = self._database, self._table, self._call.branch
        await database.execute("savepoint assent_probe")
        await database.execute(database.UPSERT.format(table=table), key, branch, *row)
        if database.row_count == 1:
            raise Error("CORRUPT", NO_KEY.format(table))
        await database.execute("rollback to savepoint assent_probe")
        if (found := await self._select(key)) is None or found[2] != calls:
            with contextlib.suppress(Exception):  # the account may lack the privilege
                if calls == 1:
                    await database.execute(f"delete from {table} where xid = ? and branch = ?", key, branch)
            raise Error("CORRUPT", NO_TRANSACTIONS.format(table))
        self._needs_probe = False
        checked_tables[identify_table(database, table)] = clock.monotonic()

    async def _select(self, key: str) -> tuple[int, ...] | None:
        database, ids = self._database, (key, self._call.branch)
        is_exact = "mysql" in database.KINDS and all(map(str.isascii, ids))  # the same in each character set
        condition = "xid = ? and branch = ?" + SAME_BYTES * is_exact
        sql = f"select state, token, calls{database.DURABLE} from {self._table} where {condition}{database.FOR_UPDATE}"
        return await database.execute(sql, *ids * (1 + is_exact))

    async def _update(self, key: str, row: Row) -> None:
        sql = f"update {self._table} set state = ?, token = ?, update_time = {self._database.NOW} "
        await self._database.execute(sql + "where xid = ? and branch = ?", *row, key, self._call.branch)
