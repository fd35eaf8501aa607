"""The fallback of an outbox that has no usable table: each message is prepared at the cluster.

    send:           prepare the message, then insert its guard row in the transaction
    before commit:  requeue the messages that have a key, while the transaction holds all its locks
    after the end:  submit them, whatever the outcome; the leader looks for the rows and decides

Only the first step is needed for correctness of the delivery.  Without the last, the leader looks at the timeout.
"""

import time
from collections.abc import Mapping
from typing import Any, NamedTuple

from .._base.blocking import shield
from .._databases.database import suppress_codes
from .._databases.postgresql import POSTGRESQL_LOCATION, PostgreSql
from .._errors import Error, OutcomeUnknown, log
from .._protocol.requests import REPORT_SECONDS, post_undecided
from .._protocol.transport import Transport, quote
from .table import MYSQL_LOCATION, Sender

ER_NEWER_THAN_SNAPSHOT = 1412
UNVERIFIED = "cannot verify that the connection is to {}, so it may lead to another database: {}"
OLD_SECONDS = 10.0  # for which a cluster counts as below feature level 22 after a refusal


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
            if isinstance(error, Error) and error.code == "TXN_NOT_FOUND":
                log.error("the cluster has lost the message %r, as in a restore, so it is not delivered", xid)
            elif not isinstance(error, Error) or error.code != "TXN_DECIDED":
                log.warning("the cluster will decide %r and the messages after it at their timeout: %s", xid, error)
                return


class Preparer:
    def __init__(self, transport: Transport, resource: str) -> None:
        self._transport = transport
        self._resource = resource
        self._set_up: Mapping[str, Any] | None = None
        self._old_until = 0.0

    async def _read_identity(self, sender: Sender, set_up: Mapping[str, Any]) -> tuple[str, str | None]:
        """A snapshot that is older than the identity cannot read it.  Then the location alone is the proof."""
        location = POSTGRESQL_LOCATION if isinstance(sender.database, PostgreSql) else MYSQL_LOCATION
        columns, row = f"identity, {location if set_up['location'] else 'null'}", None
        with suppress_codes(ER_NEWER_THAN_SNAPSHOT):
            row = await sender.query(f"select {columns} from {set_up['identityTable']} where id = 1")
        if row is not None:
            return row[0], row[1]
        if "identity" in set_up and (await sender.query(f"select {location}"))[0] == set_up["location"]:
            return set_up["identity"], set_up["location"]
        raise LookupError("this transaction cannot read the identity of its database")

    async def _identify(self, sender: Sender, set_up: Mapping[str, Any]) -> dict[str, Any]:
        try:
            identity, found = await self._read_identity(sender, set_up)
        except Exception as error:
            self._set_up = None
            raise Error("INVALID", UNVERIFIED.format(self._resource, error)) from error
        return {"resource": self._resource, "database_identity": identity, "database_location": found}

    async def _prepare(self, sender: Sender, fields: Mapping[str, Any]) -> tuple[str, Mapping[str, Any]]:
        """Return the table of guard rows, and the cluster's response."""
        cached, path = self._set_up, f"resource/{quote(self._resource)}/outbox"
        set_up = self._set_up = cached or await post_undecided(self._transport, path)
        database = await self._identify(sender, set_up)
        if time.monotonic() < self._old_until and not fields.get("waitFor"):
            fields = {**fields, "waitForBranch": None}
        try:
            prepared = await post_undecided(self._transport, "transaction/message/prepare", **fields, **database)
        except Error as error:
            if error.code == "INVALID" and fields.get("waitForBranch") and not fields.get("waitFor"):
                result = await self._prepare(sender, {**fields, "waitForBranch": None})
                self._old_until = time.monotonic() + OLD_SECONDS
                return result
            if error.code != "CONFLICT" or cached is None:
                raise
            self._set_up = None  # the database may have moved since the cluster last identified it
            return await self._prepare(sender, fields)
        return set_up["guardTable"], prepared

    async def send(self, sender: Sender, fields: Mapping[str, Any], pending: list[Prepared]) -> str:
        table, prepared = await self._prepare(sender, fields)
        pending.append(Prepared(self._transport, prepared["xid"], "orderingKey" in prepared))
        await sender.change(
            f"insert into {table} (xid, branch, state, token) values (?, '00', 1, 0)", prepared["guardKey"]
        )
        return str(prepared["xid"])
