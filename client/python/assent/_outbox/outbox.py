"""Messages that are sent from inside a framework's open transaction.

send:           insert a row into the outbox table
before commit:  on MariaDB and MySQL, give the rows their final positions
after the end:  notify the leader in the background; it also polls
"""

import asyncio
import contextlib
import functools
import inspect
import re
import threading
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, Protocol

from .._base import clock
from .._base import json as _json
from .._base.blocking import is_blocking, make_blocking, run
from .._base.call import Call
from .._base.harness import harness
from .._base.integrations import find_integration, list_integrations
from .._base.scope import current, warn_once
from .._databases.database import Database, read_error_code
from .._databases.local import enlisted
from .._databases.postgresql import PostgreSql
from .._errors import Error, log
from .._protocol.requests import draw_xid, post_undecided
from .._protocol.transport import quote
from .._transactions.client import AsyncClient, BaseClient, Client, Step, list_fields, list_urls
from .message import Message, create_message
from .table import Sender, Table, find_created_table, read_table, stamp_rows

SAGA_URL = "saga:"
NO_FRAMEWORK = "send() takes a SQLAlchemy session or a Django database; for a driver, see message_on_commit()"
NO_TRANSACTION = "send() needs an open transaction, but the connection commits each statement by itself"
NO_SQLITE = "the outbox needs PostgreSQL, MariaDB or MySQL.  On SQLite, a test can use assent.testing.record()"
NO_TABLE = (
    "this transaction cannot use the outbox table of {0}, so its connection may lead to another database.  If the "
    "table has been dropped or claimed meanwhile, repeat the transaction, or run: assentctl outbox claim {0}"
)
NOT_CREATED = "{1}; the outbox of {0} has no table: see assentctl outbox create {0}, or claim it from another cluster"
TRACEPARENT = re.compile(r"00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}")
# How long the cluster may take before the database's own record of the table is used.
ASK_SECONDS = 2.0
# The leader polls often for longer than this after a notification.
NOTIFY_SECONDS = 0.2
UNAVAILABLE = ("UNREACHABLE", "NO_LEADER", "NOT_LEADER", "BUSY", "SHUTDOWN", "STOPPED", "NO_SPACE", "PROTOCOL")
# The table passes to another cluster, and takes rows all the while.
UNAVAILABLE_OR_MOVING = (*UNAVAILABLE, "NAMESPACE_CLOSED", "NAMESPACE_MOVED")


class Pending:
    """What one transaction has sent."""

    def __init__(self, database: Database) -> None:
        self.database = database
        self.tables: dict[BaseOutbox[Any], Table] = {}
        self.unstamped: dict[str, list[str]] = {}  # xids by table

    async def before_commit(self) -> None:
        """Call it after the transaction's last statement.  If it fails, roll back.  It may be repeated."""
        while self.unstamped:
            await stamp_rows(self.database, *self.unstamped.popitem())

    async def after_end(self) -> None:
        """Never raises an Exception."""
        for outbox, table in self.tables.items():
            outbox._notify_leader(table)


class FrameworkSender(Sender, Protocol):
    async def flush(self) -> None: ...

    def read_login(self) -> tuple[str | None, int | str | None, str | None]:
        """The host, port and password with which the framework is configured."""

    def get_pending(self) -> Pending:
        """That of the open transaction, whose end calls its methods."""


async def check_transaction(sender: Sender) -> None:
    if sender.database.is_autocommitting():
        await sender.query("select 1")  # some frameworks begin with the first statement
        if not await sender.database.has_transaction():
            raise ValueError(NO_TRANSACTION)


def delay_commit[**P, T](method: Callable[P, Coroutine[Any, Any, T]]) -> Callable[P, Coroutine[Any, Any, T]]:
    """A block with `decided_by` cannot commit until the call has ended, also if nothing awaits it."""

    @inspect.markcoroutinefunction
    @functools.wraps(method)
    def call(*args: P.args, **options: P.kwargs) -> Coroutine[Any, Any, T]:
        scope = current.get()
        if scope is None or (tx := scope.tx) is None or scope.decider is None or scope.failure or not tx._is_open:
            return method(*args, **options)

        async def run_expected() -> T:
            try:
                return await method(*args, **options)
            finally:
                tx._accept_vote(token)

        tx._expect_vote(token := object(), f"{method.__name__}() was called, but not awaited in its transaction")
        return run_expected()

    return call


class BaseOutbox[C: BaseClient]:
    def __init__(self, client: C, resource: str) -> None:
        self._transport, self._find_signer = client._transport, client._find_signer
        self._resource, harness.has_outbox = resource, True
        self._table: Table | None = None
        with contextlib.suppress(ImportError):  # a send reports an unsupported version
            for integration in list_integrations():
                integration.prepare_outbox()
        self._notify_at = 0.0
        self._tasks: set[asyncio.Task[None]] = set()

    async def _post(self, resource: str, verb: str, timeout: float | None) -> dict[str, Any]:
        return await post_undecided(self._transport, f"resource/{quote(resource)}/outbox/{verb}", timeout)

    async def _create_table(self, sender: Sender) -> Table | None:
        """The cluster is asked first, since a table's record may be that of a cluster that no longer exists."""
        namespace = self._transport.namespace
        try:
            created = await self._post(self._resource, "create", min(ASK_SECONDS, self._transport._timeout))
        except Error as error:
            if error.code in ("CONFLICT", "LIMIT"):
                self._table = None
                raise Error(error.code, NOT_CREATED.format(self._resource, error.message)) from error
            if error.code not in UNAVAILABLE_OR_MOVING:
                raise
            table = await read_table(sender, namespace, None)
            if table is not None and table.resource == self._resource:
                return table
            created = await self._post(self._resource, "create", None)
        return await find_created_table(sender, namespace, created)

    async def _follow_table(self, sender: Sender, known: Table | None) -> Table | None:
        """The same table under a new owner, which has claimed it and so drains it."""
        if known is None or not known.location or not isinstance(sender.database, PostgreSql):
            return None
        table = await read_table(sender, known.namespace, known.name)
        is_same = table is not None and table != known and table.name == known.name and table.location == known.location
        return table if is_same else None

    def _add_trace(self, fields: dict[str, Any]) -> None:
        headers = {} if "traceparent" in fields else self._transport._read_trace()
        if TRACEPARENT.fullmatch(headers.get("traceparent", "")):
            fields["traceparent"] = headers["traceparent"]
            if "tracestate" in headers:
                fields.setdefault("tracestate", headers["tracestate"])

    async def _insert(self, sender: Sender, table: Table, message: Message, parent: Call | None) -> str | None:
        try:
            return await table.insert(sender, message, parent)
        except Exception as error:
            self._table = None  # it may have been dropped
            if read_error_code(error) in ("42P01", "3F000", 1146):  # the database lacks the table
                raise Error("INVALID", NO_TABLE.format(self._resource)) from error
            raise

    async def _send_row(self, sender: Sender, pending: Pending, message: Message, parent: Call | None) -> str:
        table = pending.tables.get(self) or self._table
        xid = await self._insert(sender, table, message, parent) if table else None
        if xid is None:
            table = await self._follow_table(sender, table) or await self._create_table(sender)
            xid = await self._insert(sender, table, message, parent) if table else None
        if xid is None or table is None:
            raise Error("INVALID", NO_TABLE.format(self._resource))
        pending.tables[self] = table
        if table.owners:
            self._table = table
        if message.ordering_key is not None and not isinstance(sender.database, PostgreSql):
            pending.unstamped.setdefault(table.name, []).append(xid)
        return xid

    def _notify_leader(self, table: Table) -> None:
        if (now := clock.monotonic()) < self._notify_at:
            return
        self._notify_at = now + 2 * ASK_SECONDS  # while this one is under way
        with contextlib.suppress(RuntimeError):  # the process or the event loop ends
            if is_blocking.get():
                threading.Thread(
                    target=lambda: run(self._notify(table, now)), name="assent-outbox", daemon=True
                ).start()
            else:
                self._tasks.add(task := asyncio.get_running_loop().create_task(self._notify(table, now)))
                task.add_done_callback(self._tasks.discard)

    async def _notify(self, table: Table, begun: float) -> None:
        try:
            try:
                if (await self._post(table.resource, "notify", ASK_SECONDS))["xidPrefix"] != table.xid_prefix:
                    self._table = None  # it has a new owner
            except Error as error:
                if error.code != "NOT_FOUND":
                    raise
                await self._post(self._resource, "create", None)  # a restore has lost the table's registration
        except Error as error:
            if error.code == "NAMESPACE_MOVED":
                warn_once(f"the rows of {table.name} are delivered later until this client uses their cluster: {error}")
            elif error.code not in UNAVAILABLE_OR_MOVING:
                self._table = None
                log.error("the rows of %s may not be delivered: %s", table.name, error)
        except Exception as error:  # the client has been closed
            log.debug("the leader was not notified: %s", error)
        finally:
            self._notify_at = begun + NOTIFY_SECONDS

    def _find_parent(self, database: Database) -> Call | None:
        local = enlisted.get(id(database.connection))
        parent = None if local is None else local.parent
        if parent is not None and parent.namespace != self._transport.namespace:
            warn_once(f"a message cannot wait for a transaction of the namespace {parent.namespace!r}: use its client")
            return None
        return parent

    async def _write(self, transaction: object, message: Message, has_key: bool) -> str:
        is_independent, destination = message.is_independent, message.destination or message.url
        if (integration := find_integration(transaction)) is None:
            raise TypeError(NO_FRAMEWORK)
        sender: FrameworkSender = await integration.open_sender(transaction, self._resource)
        if has_key:
            await sender.flush()
        await check_transaction(sender)
        if harness.recording is not None and not message.refusal:
            message.xid = message.xid or (draw_xid() if harness.is_offline() else None)
            harness.recording._add_message(message, message.xid or "")
        if harness.is_offline():
            return message.xid or ""
        if not sender.database.KINDS:
            raise Error("UNSUPPORTED", NO_SQLITE)
        if harness.cluster is not None:
            await harness.cluster._register_database(self, sender)
        pending = sender.get_pending()
        if local := enlisted.get(id(sender.database.connection)):
            local.before_commit[pending] = pending.before_commit
            if message.refusal and local.parent is not None and local.parent.op == "try":
                raise Error("INVALID", message.refusal)
        parent = None if is_independent else self._find_parent(sender.database)
        if local is not None and local.rows is not None and not is_independent:
            if parent is not None and parent.op == "try":  # the message of an action may leave at once
                await local.rows.record_send(destination, parent._is_in_process)
            elif (undone := await local.rows.find_undone_send(destination, message.is_revocation)) is not None:
                if undone.needs_key and message.ordering_key is None:
                    return ""
                parent = undone.parent
        branch = None if is_independent or local is None else local.xa_branch
        return await self._send_row(sender, pending, message, parent or branch)


class AsyncOutbox(BaseOutbox[AsyncClient]):
    """`Outbox` for asyncio."""

    @delay_commit
    async def send(
        self,
        /,
        transaction: object,
        url: str,
        payload: object = None,
        *,
        key: str | int | bytes | None = None,
        **fields: Any,
    ) -> str:
        """Deliver `payload` to `url` if and only if the open transaction commits, and return the message's xid.

        `transaction` is a SQLAlchemy session, or the alias of a Django database.  Messages of one database with the
        same `key` are delivered in order.  `payload` is sent as JSON, unless it is bytes, or a str with
        `content_type`; None with a key is a tombstone.  Within a global transaction the message waits for all its
        parts to commit.  With `independent` it waits only for its own, so it still rolls back with an XA branch.
        If a step or try has sent such a message, its undo's messages to the same URL are discarded too, unless a later
        message of their key has left.  Without a key their xid is empty.  The undo's messages to another URL are parked
        for an operator, unless they are `independent`, or a `revocation`, which counts as one to the same URL.
        Other keywords are further fields of a message, such as `headers` and `delay_ms`.

        A key has up to 1,024 bytes.  Bytes are delivered as they are, and any other key as its text in UTF-8.  The row
        is written to a session's default bind.  In a mapper event such as `after_insert`, pass
        `object_session(target)`.
        """
        declared = fields.pop("independent", False), fields.pop("revocation", False)
        message = create_message(url, payload, key, fields)
        message.signer = self._find_signer([url])
        self._add_trace(message.fields)
        message.declare(*declared)
        return await self._write(transaction, message, key is not None)

    @delay_commit
    async def start_saga(
        self, /, transaction: object, steps: Sequence[Step], *, xid: str | None = None, **fields: Any
    ) -> str:
        """Run a saga if and only if the open transaction commits, and return its xid.

        `transaction`, `independent` and `revocation` are as in `send()`, and the other arguments as in `Client.saga()`.
        """
        declared = fields.pop("independent", False), fields.pop("revocation", False)
        if not steps:
            raise ValueError("steps is empty: the saga would do nothing")
        saga = _json.name_fields(steps=list_fields(steps), **fields)
        self._add_trace(saga)
        message = Message(SAGA_URL, None, None, {}, {}, xid, saga, self._find_signer(list_urls(saga["steps"])))
        message.declare(*declared)
        message.destination = " ".join(map(str, [SAGA_URL, *list_urls(saga["steps"])]))
        return await self._write(transaction, message, False)


class Outbox(BaseOutbox[Client]):
    """Sends messages from inside the transactions of the registered database `resource`.  Threads may share it."""

    send = make_blocking(AsyncOutbox.send)
    start_saga = make_blocking(AsyncOutbox.start_saga)
