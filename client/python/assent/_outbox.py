"""Messages that are sent from inside a framework's open transaction.

    send:           prepare the message, then insert its guard row in the transaction
    before commit:  requeue the messages that have a key, while the transaction holds all its locks
    after the end:  submit them, whatever the outcome; the leader looks for the rows and decides

Only the first step is needed for correctness of the delivery.  Without the last, the leader looks at the timeout.
"""

import sys
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from ._blocking import make_blocking, shield
from ._database import Database, PostgreSql, list_classes
from ._errors import Error, OutcomeUnknown
from ._json import name_fields
from ._scope import log
from ._transaction import REPORT_SECONDS, post_undecided
from ._transport import Transport, quote

if TYPE_CHECKING:
    from ._client import AsyncClient, BaseClient, Client

# As in node/databases/identify.c.
POSTGRESQL_LOCATION = (
    "(select system_identifier || ':' || oid from pg_catalog.pg_control_system(), pg_catalog.pg_database "
    "where datname = current_database())"
)
MYSQL_LOCATION = "sha2(concat_ws(' ', hex(@@hostname), @@port, hex(@@datadir), hex(database())), 256)"
NO_TRANSACTION = "send() needs an open transaction, but the connection commits each statement by itself"


class Prepared(NamedTuple):
    transport: Transport
    xid: str
    has_key: bool


async def requeue_all(messages: list[Prepared]) -> None:
    for message in messages:
        if message.has_key:
            await post_undecided(message.transport, "transaction/message/requeue", xid=message.xid)


async def submit_all(messages: list[Prepared]) -> None:
    """Never raises an Exception: the transaction has ended."""
    for transport, xid, _ in messages:
        try:
            with shield():
                await transport.request("POST", "transaction/message", {"xid": xid}, timeout=REPORT_SECONDS)
        except (Error, OutcomeUnknown) as error:
            if not isinstance(error, Error) or error.code != "TXN_DECIDED":
                log.warning("the cluster will decide %r and the messages after it at their timeout: %s", xid, error)
                return


class Sender(Protocol):
    """The open transaction of a framework."""

    database: Database

    async def execute(self, sql: str, key: str | None = None) -> Any:
        """Run a statement whose only parameter is written `{key}`, and return its first row."""

    async def flush(self) -> None: ...

    def add(self, message: Prepared) -> None:
        """Call `requeue_all()` and `submit_all()` for the message at the transaction's end."""


async def open_sender(handle: object) -> Sender:
    packages = {package for package, _ in list_classes(handle)}
    if "sqlalchemy" in packages:
        from ._outbox_sqlalchemy import open_session

        return await open_session(handle)
    if "django" in packages or (isinstance(handle, str) and "django.db" in sys.modules):
        from ._outbox_django import DjangoSender

        return DjangoSender(handle)
    raise TypeError("send() takes a SQLAlchemy session or a Django database; for a driver, see message_on_commit()")


class BaseOutbox:
    def __init__(self, client: "BaseClient", resource: str) -> None:
        self._transport = client._transport
        self._resource = resource
        self._set_up: Mapping[str, Any] | None = None

    async def _identify(self, sender: Sender, set_up: Mapping[str, Any]) -> dict[str, Any]:
        location = POSTGRESQL_LOCATION if isinstance(sender.database, PostgreSql) else MYSQL_LOCATION
        columns = f"identity, {location if set_up['location'] else 'null'}"
        try:
            identity, found = await sender.execute(f"select {columns} from {set_up['identityTable']} where id = 1")
        except Exception as error:
            self._set_up = None
            raise Error("INVALID", f"cannot verify that the connection is to {self._resource}: {error}") from error
        if not await sender.database.has_transaction():
            raise ValueError(NO_TRANSACTION)
        return {"resource": self._resource, "database_identity": identity, "database_location": found}

    async def _prepare(self, sender: Sender, fields: Mapping[str, Any]) -> tuple[str, Mapping[str, Any]]:
        """Return the table of guard rows, and the cluster's response."""
        cached, path = self._set_up, f"resource/{quote(self._resource)}/outbox"
        set_up = self._set_up = cached or await post_undecided(self._transport, path)
        database = await self._identify(sender, set_up)
        try:
            prepared = await post_undecided(self._transport, "transaction/message/prepare", **fields, **database)
        except Error as error:
            if error.code != "CONFLICT" or cached is None:
                raise
            self._set_up = None  # the database may have moved since the cluster last identified it
            return await self._prepare(sender, fields)
        return set_up["guardTable"], prepared


class AsyncOutbox(BaseOutbox):
    """`Outbox` for asyncio."""

    def __init__(self, client: "AsyncClient", resource: str) -> None:
        super().__init__(client, resource)

    async def send(
        self, /, transaction: object, url: str, payload: object = None, *, key: str | int | None = None, **fields: Any
    ) -> str:
        """Deliver `payload` to `url` if and only if the open transaction commits, and return the message's xid.

        `transaction` is a SQLAlchemy session, or the alias of a Django database.  Messages with the same `key` are
        delivered in order.  Keywords are further fields of a message, such as `headers`.
        """
        if not url:
            raise ValueError("url is empty: the message would have no recipient")
        sender = await open_sender(transaction)
        if key is not None:
            await sender.flush()
        message = {"steps": [name_fields(action_url=url, payload=payload)], **fields}
        table, prepared = await self._prepare(sender, message | ({} if key is None else {"ordering_key": str(key)}))
        xid: str = prepared["xid"]
        sender.add(Prepared(self._transport, xid, "orderingKey" in prepared))
        await sender.execute(
            f"insert into {table} (xid, branch, state, token) values ({{key}}, '00', 1, 0)", prepared["guardKey"]
        )
        return xid


class Outbox(BaseOutbox):
    """Sends messages from inside the transactions of the registered database `resource`.  Threads may share it."""

    def __init__(self, client: "Client", resource: str) -> None:
        super().__init__(client, resource)

    send = make_blocking(AsyncOutbox.send)
