"""Messages that are sent from inside a framework's open transaction.

    send:           insert a row into the outbox table
    before commit:  on MariaDB and MySQL, give the rows their final positions
    after the end:  notify the leader in the background; it also polls

Without a usable table, `prepared.py` sends the message.
"""

import asyncio
import contextlib
import re
import threading
import time
from typing import Any, Generic, Literal, Protocol, TypeVar

from .._base.blocking import is_blocking, make_blocking, run
from .._base.call import Call
from .._base.inspection import load_diagnostics, report_event
from .._base.integrations import find_integration, list_integrations
from .._base.scope import warn_once
from .._databases.database import Database, read_error_code
from .._databases.local import enlisted
from .._databases.postgresql import PostgreSql
from .._errors import Error, log
from .._protocol.requests import post_undecided
from .._protocol.transport import quote
from .._transactions.client import AsyncClient, BaseClient, Client
from .message import Message, create_message
from .prepared import UNVERIFIED, Prepared, Preparer, requeue_all, submit_all
from .table import Denied, Sender, Table, build_parent_columns, read_table, stamp_rows

C = TypeVar("C", bound=BaseClient)

NO_FRAMEWORK = "send() takes a SQLAlchemy session or a Django database; for a driver, see message_on_commit()"
NO_TRANSACTION = "send() needs an open transaction, but the connection commits each statement by itself"
TRACEPARENT = re.compile(r"00-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}")
TRACESTATE = re.compile(r"[ -~]{1,512}")
# How long the cluster may take before the database's own record of the table is used.
ASK_SECONDS = 2.0
# After a refusal, the table is not asked for again for so long.
FALLBACK_SECONDS = 60.0
# The leader polls often for longer than this after a notification.
NOTIFY_SECONDS = 0.2
OLD_CLUSTER = ("NO_ROUTE", "UNSUPPORTED", "UPGRADE_PENDING")
UNAVAILABLE = ("UNREACHABLE", "NO_LEADER", "NOT_LEADER", "BUSY", "SHUTDOWN", "STOPPED", "NO_SPACE", "PROTOCOL")
# The table passes to another cluster, and takes rows all the while.
UNAVAILABLE_OR_MOVING = (*UNAVAILABLE, "NAMESPACE_CLOSED", "NAMESPACE_MOVED")

# With "fail", the diagnostics refuse an UPDATE that the ORM skips in a transaction that sends a message with a key.
Unlocked = Literal["warn", "fail", "allow"]


class Pending:
    """What one transaction has sent."""

    def __init__(self, database: Database) -> None:
        self.database = database
        self.tables: dict[BaseOutbox[Any], Table] = {}
        self.keys: set[str | None] = set()  # of its rows
        self.unstamped: dict[str, list[str]] = {}  # xids by table
        self.prepared: list[Prepared] = []
        self._requeued = 0

    def has_last_step(self) -> bool:
        return bool(self.unstamped) or any(message.has_key for message in self.prepared[self._requeued :])

    async def before_commit(self) -> None:
        """Call it after the transaction's last statement.  If it fails, roll back.  It may be repeated."""
        while self.unstamped:
            await stamp_rows(self.database, *self.unstamped.popitem())
        start, self._requeued = self._requeued, len(self.prepared)
        await requeue_all(self.prepared[start:])

    async def after_end(self) -> None:
        """Never raises an Exception."""
        for outbox, table in self.tables.items():
            outbox._notify_leader(table)
        await submit_all(self.prepared)


class FrameworkSender(Sender, Protocol):
    async def flush(self) -> None: ...

    def get_pending(self) -> Pending:
        """That of the open transaction, whose end calls its methods."""


async def check_transaction(sender: Sender) -> None:
    if sender.database.is_autocommitting():
        await sender.query("select 1")  # some frameworks begin with the first statement
        if not await sender.database.has_transaction():
            raise ValueError(NO_TRANSACTION)


class BaseOutbox(Generic[C]):
    def __init__(self, client: C, resource: str, *, unlocked: Unlocked = "warn") -> None:
        if unlocked not in ("warn", "fail", "allow"):
            raise ValueError(f'unlocked must be "warn", "fail" or "allow", not {unlocked!r}')
        self._unlocked = unlocked
        self._transport = client._transport
        self._resource = resource
        self._preparer = Preparer(self._transport, resource)
        self._table: Table | None = None
        with contextlib.suppress(ImportError):  # a send reports an unsupported version
            for integration in list_integrations():
                integration.prepare_outbox()
        if unlocked == "fail":
            load_diagnostics(unlocked)
        self._fallback_until = 0.0
        self._is_at_level_16 = False  # as far as it is known
        self._notify_at = 0.0
        self._tasks: set[asyncio.Task[None]] = set()

    async def _post(self, resource: str, verb: str, timeout: float | None) -> dict[str, Any]:
        return await post_undecided(self._transport, f"resource/{quote(resource)}/outbox/{verb}", timeout)

    def _fall_back(self, reason: str) -> None:
        self._fallback_until = time.monotonic() + FALLBACK_SECONDS
        self._warn_of_preparing(reason)

    def _warn_of_preparing(self, reason: str) -> None:
        warn_once(
            f"the outbox of {self._resource} needs the cluster for each commit, and a restore of the cluster loses "
            f"the undelivered messages that are newer than its backup: {reason}"
        )

    async def _create_table(self, sender: Sender) -> Table | None:
        """The cluster is asked first, since a table's record may be that of a cluster that no longer exists."""
        namespace = self._transport.namespace
        try:
            created = await self._post(self._resource, "create", min(ASK_SECONDS, self._transport._timeout))
        except Error as error:
            if error.code not in UNAVAILABLE_OR_MOVING:
                raise
            table = await read_table(sender, namespace, None)
            if table is not None and table.resource == self._resource:
                return table
            created = await self._post(self._resource, "create", None)
        self._is_at_level_16 = True
        table = await read_table(sender, namespace, created["table"])
        return table if table is not None and table.xid_prefix == created["xidPrefix"] else None

    async def _follow_table(self, sender: Sender, known: Table | None) -> Table | None:
        """The same table under a new owner, which has claimed it and so drains it."""
        if known is None or not known.location:
            return None
        table = await read_table(sender, known.namespace, known.name)
        is_same = table is not None and table != known and table.name == known.name and table.location == known.location
        return table if is_same else None

    async def _find_table(self, sender: Sender, known: Table | None = None) -> Table | None:
        """None: this transaction cannot use one.  `known` has refused a row."""
        if time.monotonic() < self._fallback_until:
            return None
        try:
            self._table = await self._follow_table(sender, known) or await self._create_table(sender) or self._table
        except Denied as denied:
            self._is_at_level_16 = True
            self._fall_back(f"grant its account {denied}")
        except Error as error:
            if error.code not in (*OLD_CLUSTER, "CONFLICT", "LIMIT"):
                raise
            self._table, self._is_at_level_16 = None, error.code not in OLD_CLUSTER
            self._fall_back(str(error) if self._is_at_level_16 else "the cluster is not at feature level 16")
        return self._table

    def _add_trace(self, message: Message) -> None:
        headers: dict[str, str] = {}
        if self._transport._trace is not None and "traceparent" not in message.fields:
            self._transport._trace(headers)
        if TRACEPARENT.fullmatch(headers.get("traceparent", "")):
            message.fields["traceparent"] = headers["traceparent"]
            if TRACESTATE.fullmatch(headers.get("tracestate", "")):
                message.fields.setdefault("tracestate", headers["tracestate"])

    async def _insert(self, sender: Sender, table: Table, message: Message, parent: Call | None) -> str | None:
        try:
            return await table.insert(sender, message, parent)
        except Exception as error:
            self._table = None  # it may have been dropped
            if read_error_code(error) in ("42P01", "3F000"):  # PostgreSQL lacks the table
                raise Error("INVALID", UNVERIFIED.format(self._resource, error)) from error
            raise

    async def _send_row(self, sender: Sender, pending: Pending, message: Message, parent: Call | None) -> str | None:
        """None: the message has to be prepared.  That must not happen after a row of its key, which it would pass."""
        has_rows = message.ordering_key is not None and message.ordering_key in pending.keys
        if "steps" in message.fields and has_rows:
            raise Error("INVALID", "steps: the message cannot follow an ordinary one of its key in one transaction")
        if "steps" in message.fields or ("xid" in message.fields and not has_rows and parent is None):
            self._warn_of_preparing("send() was given steps or an xid")
            return None  # a row has one step, and the cluster can report a rollback only for the library's own xids
        self._add_trace(message)
        known = table = pending.tables.get(self) or self._table
        xid = await self._insert(sender, known, message, parent) if known else None
        if xid is None and (table := await self._find_table(sender, known)) and table != known:
            xid = await self._insert(sender, table, message, parent)
        if xid is None or table is None:
            if has_rows:
                raise Error("CONFLICT", f"the outbox table of {self._resource} has changed during the transaction")
            if time.monotonic() >= self._fallback_until:
                self._warn_of_preparing("a transaction cannot see its table, as in an old snapshot or another database")
            return None
        pending.tables[self] = table
        pending.keys.add(message.ordering_key)
        if message.ordering_key is not None and not isinstance(sender.database, PostgreSql):
            pending.unstamped.setdefault(table.name, []).append(xid)
        return xid

    def _notify_leader(self, table: Table) -> None:
        if (now := time.monotonic()) < self._notify_at:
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
                await self._post(table.resource, "notify", ASK_SECONDS)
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


class AsyncOutbox(BaseOutbox[AsyncClient]):
    """`Outbox` for asyncio."""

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
        Other keywords are further fields of a message, such as `headers`.
        """
        is_independent = fields.pop("independent", False)
        message = create_message(url, payload, key, fields)
        if (integration := find_integration(transaction)) is None:
            raise TypeError(NO_FRAMEWORK)
        sender: FrameworkSender = await integration.open_sender(transaction, self._resource)
        report_event("message", self, sender, message, payload, key)
        if key is not None:
            await sender.flush()
        await check_transaction(sender)
        pending = sender.get_pending()
        if local := enlisted.get(id(sender.database.connection)):
            local.before_commit[pending] = pending.before_commit
        parent = None if is_independent else self._find_parent(sender.database)
        branch = None if is_independent or local is None else local.xa_branch
        if xid := await self._send_row(sender, pending, message, awaited := parent or branch):
            return xid
        if "steps" in message.fields and awaited is not None and not self._is_at_level_16:
            await self._find_table(sender)  # which asks for the level
        if self._is_at_level_16:
            message.fields["waitFor"], message.fields["waitForBranch"] = build_parent_columns(awaited)
        elif parent is not None:
            warn_once("until the cluster is at feature level 16, a global rollback does not stop a message")
        if message.value is None and key is not None and not self._is_at_level_16 and url.startswith("kafka:"):
            warn_once("this cluster cannot send a tombstone, so the payload None becomes an empty value")
        return await self._preparer.send(sender, message.build_request(self._is_at_level_16), pending.prepared)


class Outbox(BaseOutbox[Client]):
    """Sends messages from inside the transactions of the registered database `resource`.  Threads may share it.

    unlocked  "fail" refuses an UPDATE that SQLAlchemy skips in a transaction that sends a message with a key
    """

    send = make_blocking(AsyncOutbox.send)
