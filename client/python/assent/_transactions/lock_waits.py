"""Ends a joined request that waits for a row of an earlier request of the same transaction.

That request is prepared, and keeps its locks until the caller commits, which waits for this request.  Neither the
database nor the cluster sees the complete cycle.  While a request is slow, it is therefore watched from a second
connection, but only if the cluster knows a prepared relative, or one of its callers is a block of this process.
A step likewise waits in vain for the transaction or step that has called it, and a request for another transaction
that waits for this one (see deadlocks.py).

A synchronous session in an async handler closes a similar cycle: it stops the event loop, which the request that holds
the lock needs in order to respond.
"""

import asyncio
import base64
import contextlib
import functools
import threading
import weakref
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from typing import Any

from .._base import clock
from .._base.blocking import is_blocking, run, sleep
from .._base.scope import Scope, current, outside
from .._databases.database import Database, read_error_code, suppress_codes
from .._databases.deadlines import alarms
from .._databases.foreign import query
from .._databases.local import Local
from .._databases.mysql import XA_FORMAT
from .._databases.postgresql import PostgreSql
from .._databases.savepoints import UNUSABLE_TABLE
from .._errors import add_note, log
from .._protocol.transport import Transport, quote
from .deadlocks import WaitReport
lazy from .transaction import BaseTransaction

FIRST_PAUSE_SECONDS = 0.2
PAUSE_SECONDS_MAX = 2.0
# Without the privilege to see lock waits, a statement counts as blocked after this time.
BLOCKED_SECONDS = 5
# A schema change in front of the statement may give up by itself.
TABLE_WAIT_SECONDS = 5
DEADLOCK = (
    "deadlock: the request waits for a lock at {} that an earlier request of the same transaction holds until the "
    "commit, or behind a schema change that waits for it; change a row in one request only"
)
CYCLE = (
    "deadlock: the request waits for a lock at {} of another transaction, which waits for this one; repeat the "
    "transaction, and change rows in the same order everywhere"
)
HELD_BY_CALLER = (
    "deadlock: the request waits for a lock at {} that one of its callers holds until the commit; change a row in one "
    "request only"
)
HELD_FOR_STEP = (
    "deadlock: a step waits for a lock that its caller holds; a step runs in its own database transaction, so its "
    "caller must not lock or change the same rows"
)
TIMED_OUT = (
    "the step has waited for a lock that its caller probably holds; a step runs in its own database transaction, so "
    "its caller must not lock or change the same rows"
)
ER_LOCK_WAIT_TIMEOUT = 1205
BLOCKED_LOOP = (
    "deadlock: a synchronous session waits for a lock at {} in an async handler, and so stops the request that holds "
    "the lock; declare the handler with def, or use an AsyncSession"
)

# By xid, the transactions of this process that have joined a database.
branch_owners: weakref.WeakValueDictionary[str, BaseTransaction] = weakref.WeakValueDictionary()
# The requests with synchronous engines whose responses an event loop has yet to send.
unanswered: dict[LockWatch, asyncio.AbstractEventLoop] = {}
# By thread of an event loop: the joined request whose synchronous statement it is running.
statement_scopes: dict[int, Scope] = {}


def read_gtrid(gid: str) -> str:
    """PostgreSQL's drivers write an XA identifier as its format and its two parts in Base64."""
    parts = gid.split("_")
    if len(parts) == 3 and parts[0] == str(XA_FORMAT):
        return base64.b64decode(parts[1]).decode(errors="replace")
    return gid.rpartition(":")[0]


class PostgreSqlWaiter:
    SESSION = "select pg_backend_pid() where ?::int = 0"  # with a value, so that asyncpg returns the row
    # A session may also be queued behind another that waits for the prepared branch.  The locks of that branch have no
    # process, and one of them is on its transaction id.
    HOLDERS = """
        with recursive waiting (pid) as (select {} union select unnest(pg_blocking_pids(pid)) from waiting),
        locks as (select *, (locktype, database, relation, page, tuple, transactionid, classid, objid, objsubid)::text
            as object from pg_catalog.pg_locks)
        select waiting.pid, gid, wanted.locktype = 'relation' from waiting left join (locks wanted
        join locks held on held.object = wanted.object and held.pid is null and not wanted.granted
        join locks own on own.virtualtransaction = held.virtualtransaction
        join pg_catalog.pg_prepared_xacts on transaction = own.transactionid
        ) on wanted.pid = waiting.pid and 0 = any (pg_blocking_pids(waiting.pid))
    """

    def __init__(self, session: int) -> None:
        self.session = session
        self.blockers: list[set[str]] = []
        self._table_waits: dict[str, float] = {}  # by prepared id: since when

    def is_blocked(self, connection: Any, relatives: set[str], sessions: set[int]) -> bool:
        holders, now = query(connection, self.HOLDERS.format(self.session)), clock.monotonic()
        waits = self._table_waits = {gid: self._table_waits.get(gid, now) for _, gid, is_table in holders if is_table}
        gids = {gid for _, gid, _ in holders if gid and (gid not in waits or now - waits[gid] >= TABLE_WAIT_SECONDS)}
        self.blockers = [{read_gtrid(gid)} for gid in gids]
        return any(pid in sessions for pid, _, _ in holders) or any(one <= relatives for one in self.blockers)

    def is_held_by(self, connection: Any, sessions: set[int]) -> bool:
        return self.is_blocked(connection, set(), sessions - {self.session})

    def cancel(self, connection: Any) -> None:
        # Only the role that has logged in may do it.
        for sql in "begin", "set local role none", f"select pg_cancel_backend({self.session})", "rollback":
            query(connection, sql)


class MySqlWaiter:
    """The server does not name the xid of a lock's holder.  It is among those that stay prepared during the wait."""

    SESSION = "select connection_id() + ?"
    HOLDERS = """
        select holder.trx_id, holder.trx_mysql_thread_id from {1}
        join information_schema.innodb_trx waiter on waiter.trx_id = requesting_{2}_id
        join information_schema.innodb_trx holder on holder.trx_id = blocking_{2}_id
        where waiter.trx_mysql_thread_id = {0}
    """
    WAIT_TABLES = (
        ("information_schema.innodb_lock_waits", "trx"),  # of MariaDB
        ("performance_schema.data_lock_waits", "engine_transaction"),
    )
    # No privilege is needed for these, but they do not prove that this statement is the one that waits.
    SLOW = "select 1 from information_schema.processlist where id = {} and command = 'Query' and time >= {}"
    WAITS = "show global status like 'Innodb_row_lock_current_waits'"
    UNAVAILABLE = (1109, 1227, *UNUSABLE_TABLE)  # the server has no such table; the account lacks a privilege

    def __init__(self, session: int) -> None:
        self.session = session
        self.blockers: list[set[str]] = []
        self._holders: set[object] = set()
        self._suspects: set[str] = set()

    def _list_holders(self, connection: Any) -> dict[object, int] | None:
        """By transaction, the session.  A prepared one has the session 0 once that has ended.  None: not visible."""
        for names in self.WAIT_TABLES:
            with suppress_codes(*self.UNAVAILABLE):
                return {row[0]: row[1] for row in query(connection, self.HOLDERS.format(self.session, *names))}
        return None

    def _guess_holders(self, connection: Any) -> dict[object, int]:
        has_waits = int(query(connection, self.WAITS)[0][1]) > 0
        return {0: 0} if has_waits and query(connection, self.SLOW.format(self.session, BLOCKED_SECONDS)) else {}

    def is_blocked(self, connection: Any, relatives: set[str], sessions: set[int]) -> bool:
        known = self._list_holders(connection)
        found = self._guess_holders(connection) if known is None else known
        if sessions & set(found.values()) or (sessions and 0 in found):  # the second: the server does not say
            return True
        holders = {holder for holder, session in found.items() if session == 0}
        is_same_wait = bool(holders & self._holders)
        self.blockers = [self._suspects] if is_same_wait and known else []
        if is_same_wait and self._suspects and self._suspects <= relatives:
            return True
        prepared = {
            (data[:size].decode(errors="replace") if isinstance(data, bytes) else data[:size])
            for _, size, _, data in (query(connection, "xa recover") if holders else ())
        }
        self._holders, self._suspects = holders, prepared & self._suspects if is_same_wait else prepared
        return False

    def is_held_by(self, connection: Any, sessions: set[int]) -> bool:
        """Only if the server says so, because the statement may as well be waiting for another transaction."""
        return not sessions.isdisjoint((self._list_holders(connection) or {}).values())

    def cancel(self, connection: Any) -> None:
        query(connection, f"kill query {self.session}")


# `blockers` is the result of the last is_blocked(): the statement waits for one gtrid of each set.
Waiter = PostgreSqlWaiter | MySqlWaiter


def choose_waiter(local: Local) -> type[Waiter]:
    return PostgreSqlWaiter if isinstance(local.database, PostgreSql) else MySqlWaiter


class Watch:
    """Examines the connections of a block for as long as it runs."""

    def __init__(self, scope: Scope, holders: Iterable[Database] = ()) -> None:
        """`holders` are the connections whose transactions end only after a step."""
        self._scope, self._callers = scope, holders
        self._branches: list[tuple[str, Local, Waiter]] = []
        self._has_ended = False

    async def add(self, resource: str, local: Local) -> None:
        row = await local.database.execute(choose_waiter(local).SESSION, 0)
        assert row is not None
        self.add_session(resource, local, int(row[0]))

    def add_session(self, resource: str, local: Local, session: int) -> None:
        self._branches.append((resource, local, choose_waiter(local)(session)))

    async def _poll(self) -> None:
        for _, local, waiter in self._branches:
            await self._check_holders(HELD_FOR_STEP, local, waiter, self._callers)

    def _end_wait(self, cause: str, waiter: Waiter, is_blocked: Callable[[Any], bool], connection: Any) -> None:
        if is_blocked(connection) and not self._has_ended:
            self._scope.fail(cause)
            log.warning("%s", cause)  # the application only sees a cancelled statement
            waiter.cancel(connection)

    async def _check_holders(self, cause: str, local: Local, waiter: Waiter, holders: Iterable[Database]) -> None:
        if sessions := {holder.get_session() for holder in holders} - {0}:
            is_held = functools.partial(waiter.is_held_by, sessions=sessions)
            await local.run_aside(functools.partial(self._end_wait, cause, waiter, is_held))

    async def _watch(self) -> None:
        current.set(None)  # its outside() is no declaration of the handler
        pause = FIRST_PAUSE_SECONDS
        while not self._has_ended:
            try:
                with outside():
                    await self._poll()
            except Exception as error:  # the wait then ends at the deadline
                log.debug("cannot examine a wait for a lock: %s", error)
            pause = min(1.5 * pause, PAUSE_SECONDS_MAX)
            await sleep(pause)

    def _watch_in_thread(self) -> None:
        alarms.clear(self._watch_in_thread)
        run(self._watch())

    @contextlib.asynccontextmanager
    async def start(self) -> AsyncIterator[None]:
        """A context for the application's code.  Most has ended before a thread or task is needed."""
        tasks: list[asyncio.Task[None]] = []
        timer = None
        if is_blocking.get():
            alarms.set(self._watch_in_thread, clock.monotonic() + FIRST_PAUSE_SECONDS)
        else:
            loop = asyncio.get_running_loop()
            timer = loop.call_later(FIRST_PAUSE_SECONDS, lambda: tasks.append(loop.create_task(self._watch())))
        try:
            yield
        finally:
            self._has_ended = True
            if timer is None:
                alarms.clear(self._watch_in_thread)
            else:
                timer.cancel()
            for task in tasks:
                task.cancel()


def explain_timeout(kind: object, error: BaseException | None, traceback: object) -> None:
    """The account may not see who holds a lock."""
    if error is not None and read_error_code(error) == ER_LOCK_WAIT_TIMEOUT:
        add_note(error, TIMED_OUT)


async def watch_step(stack: contextlib.AsyncExitStack, scope: Scope, local: Local, outer: list[Database]) -> None:
    """Until `stack` ends.  `outer` has the connections whose transactions end only after the step."""
    own = local.database
    holders = [one for one in outer if one.KINDS == own.KINDS and one.get_name() == own.get_name()]
    if holders and "mysql" in own.KINDS:
        stack.push(explain_timeout)
    holders = [one for one in holders if one.get_address() == own.get_address()]  # shards share names and sessions
    if holders and own.KINDS and local.has_framework:
        (watch := Watch(scope, holders)).add_session("", local, own.get_session())  # as the holders are known
        await stack.enter_async_context(watch.start())


class LockWatch(Watch):
    """That of a joined request."""

    def __init__(self, transport: Transport, xid: str, scope: Scope) -> None:
        super().__init__(scope)
        self._transport = transport
        self._xid = xid
        self._root = ""
        self._report = WaitReport(transport)
        self._parents: dict[str, str] = {}  # by xid
        self._gtrids: dict[str, set[str]] = {}  # the same
        self._loop_thread = 0

    async def _fetch_tree(self, xid: str) -> dict[str, Any]:
        return await self._transport.request("GET", f"transaction/{quote(xid)}/tree", {})

    async def _fetch_relatives(self) -> set[str]:
        """Return the global parts of the prepared ids of the requests that have voted."""
        self._root = self._root or (await self._fetch_tree(self._xid))["root"]
        tree = await self._fetch_tree(self._root)
        self._parents = {node["xid"]: node.get("parent", "") for node in tree["nodes"]}
        for xid in {node["xid"] for node in tree["nodes"] if node["status"] == "PREPARING"} - set(self._gtrids):
            branches = (await self._transport.request("GET", f"transaction/{quote(xid)}", {}))["branches"]
            self._gtrids[xid] = {read_gtrid(one["preparedId"]) for one in branches if "preparedId" in one}
        return set().union(*self._gtrids.values())

    @contextlib.contextmanager
    def share_loop(self) -> Iterator[None]:
        """A context in the event loop, until the response has been sent."""
        unanswered[self] = asyncio.get_running_loop()
        self._loop_thread = threading.get_ident()
        try:
            yield
        finally:
            del unanswered[self]

    def _list_stopped(self, resource: str) -> list[tuple[Local, int]]:
        """The branches and sessions of the other requests, if this one is running a statement in their event loop."""
        requests = unanswered.copy()
        if self not in requests or statement_scopes.get(self._loop_thread) is not self._scope:
            return []
        others = (other for other, loop in requests.items() if other is not self and loop is requests[self])
        return [(one, waiter.session) for other in others for name, one, waiter in other._branches if name == resource]

    def _list_callers(self, resource: str) -> Iterator[Database]:
        """Their branches, if they are in this process."""
        xid = self._xid
        while xid := self._parents.get(xid, ""):
            if (tx := branch_owners.get(xid)) is not None and tx._is_open:
                yield from (local.database for _, name, local in tx._members if name == resource)

    async def _poll(self) -> None:
        relatives = await self._fetch_relatives()
        for resource, local, waiter in self._branches:
            await self._check_holders(HELD_BY_CALLER.format(resource), local, waiter, self._list_callers(resource))
            stopped = self._list_stopped(resource)
            if relatives or stopped:
                gtrids = {read_gtrid(other.database.prepared_id) for other, _ in stopped}
                cause = (BLOCKED_LOOP if stopped else DEADLOCK).format(resource)
                sessions = {session for _, session in stopped}
                is_blocked = functools.partial(waiter.is_blocked, relatives=relatives | gtrids, sessions=sessions)
                await local.run_aside(functools.partial(self._end_wait, cause, waiter, is_blocked))
            if relatives and (others := await self._report.find_deadlock(self._root, relatives, waiter.blockers)):
                is_blocked = functools.partial(waiter.is_blocked, relatives=relatives | others, sessions=set())
                await local.run_aside(functools.partial(self._end_wait, CYCLE.format(resource), waiter, is_blocked))
