"""The local transaction that decides a global one, and the row that proves its commit."""

import secrets
from collections.abc import Callable, Coroutine
from typing import Any

from .._base.call import Call
from .._base.json import Encoded
from .._base.keys import derive_key
from .._base.scope import StepScope, enter_scope
from .._databases.database import ENDED, Database, read_error_code, repeat_if_stale, suppress_codes
from .._databases.mysql import ER_UNUSABLE
from .._databases.rows import OtherTable, Rows, check_table, describe_missing_result, is_missing_table, read_identity
from .._databases.sqlite import Sqlite
from .._errors import Error, add_note
from .._participants.guarded_block import ABORTED, create_missing_table, run_alone
from .._protocol.transport import Transport
from .._transactions.root import Query
from .callbacks import HAS_RESULT, query_caller
from .declaration import CALLER
from .locations import Location, Locations, create_location, explain_denial, read_location, write_location
from .steps import Steps
from .values import Mismatch, store

Hook = Callable[[], Coroutine[Any, Any, None]]

SAVEPOINT = "assent_caller"
ANNOUNCED_BYTES_MAX = 1300  # encoded as a form, they fit a header of 4 KiB
ER_NO_SAVEPOINT = 1305
READ_ONLY_CODES = "25006", 1792, 1290, "SQLITE_READONLY"
READ_ONLY = "a caller with steps, here or in a called service, records its commit in a row, and so cannot be read-only"
AUTOCOMMIT = "decided_by needs a local transaction, but its connection commits each statement by itself"
LOCKED = (
    "SQLite has one lock, which the caller's transaction holds once it has used the database: call the steps of that "
    "database first, or use PostgreSQL or MariaDB"
)


class Caller:
    """Subclasses join the transaction of a framework.  `begin()` sets the attributes."""

    database: Database
    owner: object  # the framework's connection
    is_enclosed: bool  # a transaction of the application commits later
    reports_end = True  # `call_at_end()` covers each way in which the enclosing transaction can end
    is_in_test = False  # its steps share the connection
    result: str | None = None  # the text that its row stores, in a call of a process
    is_announced_wrongly = False  # its row is in another database than the announced query says
    _identity: str | None = None  # of the database of steps, if it has been read
    _announced: tuple[object, dict[str, Any]] | None = None  # the key of its location, and the payload

    def __init__(self, steps: Steps, handle: object) -> None:
        self.steps, self.handle = steps, handle
        self.payload: dict[str, Any] = {"database": steps._get_database().read_name(handle)}  # of the query
        self.branch = f"caller-{secrets.token_hex(8)}"

    async def begin(self) -> None:
        """Begin a transaction, or set a savepoint in that of the application."""
        raise NotImplementedError

    async def flush(self) -> None:
        """Write the pending changes, or fail if the framework has given up the transaction."""
        raise NotImplementedError

    async def commit(self) -> None:
        """Or release the savepoint.  The error of a hook is left to `run_hooks()`."""
        raise NotImplementedError

    async def rollback(self) -> None:
        """Never raises an Exception.  It also follows a failed commit."""
        raise NotImplementedError

    async def run_hooks(self) -> None:
        raise NotImplementedError

    def call_at_end(self, hook: Hook) -> None:
        """After the commit or rollback of the enclosing transaction, as far as the framework reports those."""
        raise NotImplementedError

    def has_handle(self, handle: object) -> bool:
        """Whether the application's `handle` stands for this transaction."""
        raise NotImplementedError

    async def prepare_table(self, table: str) -> None:
        """Let the library write to a guard's `table` before the end of the block."""
        if not self.database.KINDS:  # no other connection may get the lock
            return await self.database.create_guard_table(table)
        source, key = self.steps._get_database(), (self._choose_database(""), table)
        if key not in self.steps._tables:
            with enter_scope(StepScope(None, Call(xid="", branch=self.branch, op="try"))):
                async with source.open_handle(self.payload) as handle:
                    await repeat_if_stale(lambda: create_missing_table(handle, table))
            if not self.is_in_test and key[0] is not None:
                self.steps._tables.add(key)

    def read_tenant(self) -> dict[str, str]:
        """As members of the payload."""
        return {}

    def _choose_database(self, cluster: str) -> object:
        """Complete the payload by what selects the database now, and return the key of its location."""
        self.payload["context"] = self.steps._store_context(lambda _, value, kinds: store(value, kinds))
        self.payload |= self.read_tenant()
        peer = self.database.get_peer() if self.database.KINDS else self.payload["database"]
        return Locations.make_key(peer, self.steps._table, cluster, self.payload)

    def describe_query(self) -> Query:
        url, keys = self.steps._read_settings()
        payload, key = Encoded(self.payload, is_plain=True), derive_key(keys[0], CALLER, self.branch)
        return Query(self.branch, f"{url}/assent/steps/{CALLER}", payload, key)

    def announce_query(self, cluster: str) -> Query | None:
        """None unless the cluster is known to reach the service, and the database of the row is known too."""
        if self.is_in_test or not self.steps._maintenance.is_reached_by(cluster):
            return None
        if not self.reports_end:  # a delegation has the query sent long before the timeout
            return None
        try:
            key = self._choose_database(cluster)
        except Mismatch:  # a block without steps does not need its context
            return None
        if not (identity := self.steps._locations.predict_identity(key)):
            return None
        self.payload["identity"] = identity
        query = self.describe_query()
        if len(query.url) + len(query.payload.text.encode()) > ANNOUNCED_BYTES_MAX:
            return None
        self._announced = key, dict(self.payload)
        return query

    async def prepare_call(self, cluster: str, transport: Transport) -> Query:
        """Return the query of a process's call, which the cluster needs before the work."""
        key, known = self._choose_database(cluster), self.steps._locations
        self._call, self.payload[HAS_RESULT] = Call(xid="", branch=self.branch, op="try"), True
        if not self.database.KINDS:  # another connection might not get the lock
            identity = known.predict_identity(key)
        else:
            location = known.find(key) or await self._locate_aside(cluster, transport)
            if location is not None and not location.has_result_column:
                raise describe_missing_result(self.database, self.steps._table)
            identity = "" if location is None else location.identity
        if identity:
            self.payload["identity"] = identity
            self._announced = key, dict(self.payload)
        return self.describe_query()

    def has_database(self, name: str | None) -> bool:
        """`name` is that of a step's database, which may be followed by its tenant."""
        return f"{name} ".startswith(f"{self.payload['database']} ")

    async def check_step_database(self, name: str | None) -> None:
        is_aside = self.has_database(name) and not self.is_in_test
        if is_aside and isinstance(self.database, Sqlite) and await self.database.holds_lock():
            raise Error("CONFLICT", LOCKED)

    async def mark_transaction(self) -> None:
        """After a deadlock, MariaDB and MySQL go on with another transaction, which lacks this savepoint."""
        if "mysql" in self.database.KINDS:
            await self.database.execute(f"savepoint {SAVEPOINT}")

    async def _check_transaction(self) -> None:
        database = self.database
        if database.is_autocommitting() and not await database.has_transaction():
            raise ValueError(AUTOCOMMIT)
        try:
            if "mysql" in database.KINDS:
                await database.execute(f"release savepoint {SAVEPOINT}")
        except Exception as error:
            if read_error_code(error) != ER_NO_SAVEPOINT:
                raise
            raise Error("CONFLICT", f"{ENDED}; {ABORTED}") from error

    async def _locate_aside(self, cluster: str, transport: Transport) -> Location | None:
        """On a connection for steps.  In the caller's transaction, a read could cause a serialization failure."""
        steps, source, has_table = self.steps, self.steps._get_database(), True

        async def read(handle: object) -> Location | None:
            async with run_alone(handle) as database:
                if location := await read_location(database, steps._table, cluster, may_lock=False):
                    await check_table(database, steps._table)
                    key = Locations.make_key(database.get_peer(), steps._table, cluster, self.payload)
                    steps._locations.add(key, location)
                return location

        with enter_scope(StepScope(None, self._call)):
            async with source.open_handle(self.payload) as handle:
                try:
                    location = await repeat_if_stale(lambda: read(handle))
                except Exception as error:
                    explain_denial(error, steps._table)
                    if has_table := not is_missing_table(error):
                        raise
                    location = None
                if location is None:
                    await create_location(handle, steps._table, cluster, has_table)
                    location = await read(handle)
        if self.is_in_test:  # its rollback may remove the table
            steps._locations.forget()
        elif location is not None:
            steps._note_location(location, source, self.payload, transport)
        self._identity = location and location.identity
        return location

    async def _insert_row(self, condition: str = "") -> None:
        if not await Rows(self.database, self.steps._table, self._call, condition).write_evidence(self.result):
            raise Error("TXN_DECIDED", f"the cluster has rolled back {self._call.xid}, for example at its timeout")

    async def _write_at_server(self, key: object, cluster: str, transport: Transport) -> str | None:
        """Return the identity of the database."""
        database, table, known = self.database, self.steps._table, self.steps._locations
        if known.find(key) is None:
            await self._locate_aside(cluster, transport)
        if location := known.find(key):
            try:
                await self._insert_row(location.condition)
                return location.identity
            except Exception as error:
                known.forget()
                if not isinstance(error, OtherTable):
                    raise
            await self._locate_aside(cluster, transport)
        await self._insert_row()  # the connection may lead elsewhere than those of steps
        with suppress_codes(*ER_UNUSABLE):
            return await read_identity(database, table, may_lock=False) or self._identity
        return self._identity  # the table is newer than the transaction's snapshot

    async def _write_in_sqlite(self, key: object, cluster: str, transport: Transport) -> str | None:
        """No other connection would get the lock.  Return no identity if a rollback would undo it."""
        database, steps = self.database, self.steps
        await database.create_guard_table(steps._table)
        identity = await read_identity(database, steps._table)
        if (location := await read_location(database, steps._table, cluster)) is None:
            await write_location(database, steps._table, cluster)
        elif not self.is_in_test:
            steps._locations.record_identity(key, location.identity)
            steps._note_location(location, steps._get_database(), self.payload, transport)
        await self._insert_row()
        return identity

    async def write_row(self, xid: str, cluster: str, transport: Transport) -> None:
        await self._check_transaction()
        self._call = Call(xid=xid, branch=self.branch, op="try")
        write = self._write_at_server if self.database.KINDS else self._write_in_sqlite
        try:
            identity = self.payload["identity"] = await write(self._choose_database(cluster), cluster, transport)
        except Exception as error:
            if read_error_code(error) in READ_ONLY_CODES:
                add_note(error, READ_ONLY)
            raise
        if self._announced is not None:
            key, announced = self._announced
            self.is_announced_wrongly = identity != announced["identity"]
            if self.is_announced_wrongly:
                self.steps._locations.record_identity(key, "")
            else:
                self.payload = announced

    async def query_row(self) -> bool:
        """As the cluster would, once the local transaction has ended."""
        return await repeat_if_stale(lambda: query_caller(self.steps, self._call, self.payload)) is not None
