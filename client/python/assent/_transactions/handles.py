"""The methods that an application calls on an open transaction."""

import math
from typing import Any

from .._base.blocking import make_blocking
from .._base.call import format_headers
from .._base.scope import current, outside
from .._databases.local import is_connector, open_local
from .._databases.resource import check_kind
from .._databases.savepoints import Markers, record_call
from .._errors import Error
from .._protocol.requests import (
    check_urls,
    post_undecided,
)
from .._protocol.state import (
    limit_wait_ms,
)
from .._protocol.transport import quote
from .lock_waits import branch_owners
from .transaction import BaseTransaction, Member


class AsyncTransaction(BaseTransaction):
    """`Transaction` for asyncio."""

    async def join(self, resource: str, connection: object, *, branch: str | None = None) -> None:
        """Make the work on `connection` a branch at the registered database `resource`, until the block ends.

        - Do not end the connection's transaction.  A commit is refused, and a rollback rolls the global transaction
          back.  If the application has rolled back on PostgreSQL and may have committed more, the block raises
          `OutcomeUnknown`, and the outcome is HEURISTIC.
        - A savepoint covers only its own connection.  If one rolls back around a write to another joined database, the
          block rolls back with `Error`, so set a savepoint in each.  Make a step, `register()` or a joined request that
          may write only after such a savepoint.  Open psycopg2's cursors after the join, because an older cursor hides
          its savepoints.
        - `assent.outside()` does not take a joined connection out of its block.  A write through another connection
          that is noticed only after its commit, such as DDL in MariaDB, makes the rollback HEURISTIC.
        - A nested transaction refuses `after_commit` listeners and `on_commit()` hooks, and `assent.sqlalchemy.begin()`
          skips them there.  Only a joined request runs Django's hooks, after its caller's commit.
        - The library closes the connection if it is broken, holds a prepared MySQL branch, or is interrupted in a
          statement of the library.
        - Lock waits, and all PostgreSQL statements, end within two seconds of the transaction's deadline.
        - Only a joined database delays its hooks until the commit.  A step uses a second connection.
        - `transaction()` refuses to begin within a local transaction that has written.
        - Another service may take part with `transaction(parent=xid)`, whose nested block ends as PREPARING.  A block
          can also take locks with `lock()`, and add TCC branches with `register()`.
        """
        if self._mode == "TCC":
            raise ValueError("join() needs the mode XA or AT, and a transaction without decided_by")
        if is_connector(connection):
            raise TypeError("join() takes a connection, not a function that opens one")
        if self._outer is not None and self._outer._has_member(connection):
            return
        is_xa = self._mode == "XA"
        try:
            local = await open_local(connection, self._deadline)
        except BaseException as error:
            if not isinstance(error, TypeError | ValueError):  # after a refused argument, the caller may pass another
                self._incomplete += 1
            raise
        try:
            if not local.database.KINDS:
                raise TypeError("SQLite cannot be a branch of XA or AT")
            payload = {"guard": self._guard_table} if is_xa else None
            registered = await self._register(branch, resource=resource, payload=payload)
        except BaseException:
            await local.release()
            raise
        self._members.append(Member(registered["branch"], resource, local))
        branch_owners[self.xid] = self
        locks = self._commit_order.add_branch(resource)
        await check_kind(self._transport, resource, local.database)
        with outside():  # the framework's record of a branch ends with a rollback, which undoes nothing
            await local.begin(is_fenced=True, prepared_id=registered["preparedId"] if is_xa else "")
        if is_xa:
            local.xa_branch = self._make_call(registered["branch"], "prepare")
        else:
            await local.database.enter_at(registered["preparedId"])
            local.parent = self._make_call(registered["branch"], "try")
        await local.database.mark()
        local.markers = Markers(local.database, local.owner, resource, self._guard_table, self._scope)
        self._tables.watch(local, locks)
        local.is_working = True
        self._incomplete -= 1

    async def register(
        self, /, confirm_url: str, cancel_url: str, payload: object = None, *, branch: str | None = None, **fields: Any
    ) -> dict[str, str]:
        """Register a TCC branch, and return the headers with which the application must then call its try.

        That call is unsigned.  Pass the headers on, or the participant's guard skips the cancel.
        """
        urls = {"confirm_url": confirm_url, "cancel_url": cancel_url}
        check_urls(fields, **urls)
        registered = await self._register(branch, payload=payload, **urls, **fields)
        self._incomplete -= 1
        self._note_remote_work("a registered branch")
        if (scope := current.get()) is not None and scope.tx is self:
            await record_call(scope, "request", "the try of a registered branch")
        return format_headers(self._make_call(registered["branch"], "try"))

    async def lock(self, resource: str, *, shared: bool = False, wait: float = 0) -> int:
        """Hold a lock until the transaction ends, and return its fencing token.  FROZEN after `wait` seconds."""
        self._check_open()
        await self._ensure_begun()
        mode = "shared" if shared else "exclusive"
        lock = await post_undecided(
            self._transport, "freeze", xid=self.xid, resource=resource, mode=mode, wait_ms=int(1000 * wait)
        )
        while lock["status"] == "WAITING" or lock["waitingFor"]:  # the cluster ends the wait
            path = f"freeze/{quote(self.xid)}/{quote(resource)}"
            lock = await self._transport.request("GET", path, {"waitMs": limit_wait_ms(math.inf)})
        if lock["status"] == "NONE":
            raise Error("TXN_DECIDED", f"transaction {self.xid} stopped waiting for {resource}")
        if lock["status"] != "GRANTED" or lock["mode"] not in (mode, "exclusive"):
            raise Error("FROZEN", f"{resource} was not granted within {wait} s")
        return int(lock["token"])


class Transaction(BaseTransaction):
    """An open global transaction; see `Client.transaction()`."""

    join = make_blocking(AsyncTransaction.join)
    register = make_blocking(AsyncTransaction.register)
    lock = make_blocking(AsyncTransaction.lock)
