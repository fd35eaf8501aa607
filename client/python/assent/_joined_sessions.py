"""Makes the SQLAlchemy sessions of a joined request work in its branches.

Each engine has one connection for the request.  A session's transaction is a savepoint on it, so the application's
`commit()` and `rollback()` keep their meaning within the request.
"""

import contextlib
from collections.abc import Mapping
from typing import Any

from sqlalchemy import Connection, Engine, event
from sqlalchemy.orm import Session, SessionTransaction

from ._blocking import resolve, shield
from ._joined import Stack, is_write
from ._sqlalchemy import call, sessions
from ._transaction import BaseTransaction, current

OUTSIDE = (
    "this connection would commit outside the caller's transaction: list its engine in the middleware's `engines`, "
    "and run the statement in a Session"
)
OVERLAP = "two sessions of a joined request have open transactions: commit or close the first before using the second"
HOOKS = "a joined request cannot run after_commit listeners: it commits after its response"


class Binding:
    """The connections of one request."""

    def __init__(self, tx: BaseTransaction) -> None:
        self.tx = tx
        self.connections: dict[Engine, Connection] = {}

    def attach(self, session: Session, transaction: SessionTransaction) -> None:
        """Every connection of a session comes from this method of its outermost transaction.  It has no event."""
        connect = transaction._connection_for_bind
        used: set[Connection] = set()

        def connect_joined(bind: Any, options: Any) -> Connection:
            connection = self.connections.get(bind)
            if connection is None:
                return connect(bind, options)
            # The rollback that ends the first session would also undo what the second has committed.
            if connection not in used and connection.in_nested_transaction():
                raise self.tx._fail(OVERLAP)
            used.add(connection)
            mode, session.join_transaction_mode = session.join_transaction_mode, "create_savepoint"
            try:
                return connect(connection, options)
            finally:
                session.join_transaction_mode = mode

        vars(transaction)["_connection_for_bind"] = connect_joined

    async def detach(self) -> None:
        """Work that a session has not committed is discarded, as it is in any other request."""
        del bindings[self.tx]
        while self.connections:
            _, connection = self.connections.popitem()
            for session in sessions.get(connection, []):
                await call(connection.dialect.is_async, session.close)


bindings: dict[BaseTransaction, Binding] = {}


def find_binding() -> Binding | None:
    tx = current.get()
    return None if tx is None else bindings.get(tx)


@event.listens_for(Session, "after_transaction_create")
def attach_session(session: Session, transaction: SessionTransaction) -> None:
    if transaction.parent is None and (binding := find_binding()):
        binding.attach(session, transaction)


@event.listens_for(Session, "before_commit")
def refuse_hooks(session: Session) -> None:
    listeners: Any = session.dispatch.after_commit
    if (binding := find_binding()) and listeners.for_modify(session.dispatch):
        raise binding.tx._fail(HOOKS)


@event.listens_for(Engine, "before_cursor_execute")
def refuse_outside_write(connection: Connection, cursor: object, statement: str, *details: object) -> None:
    tx = current.get()
    if tx is not None and tx._is_joined and connection not in sessions and is_write(statement):
        raise tx._fail(OUTSIDE)


@event.listens_for(Engine, "commit")
def refuse_outside_commit(connection: Connection) -> None:
    """A statement may write although it does not say so, for example in a function."""
    if (binding := find_binding()) and connection.engine in binding.connections:
        raise binding.tx._fail(OUTSIDE)


async def close(connection: Any) -> None:
    with shield(), contextlib.suppress(Exception):
        await resolve(connection.close())


async def join_engines(tx: Any, engines: Mapping[str, Any], before: Stack, after: Stack) -> None:
    binding = bindings[tx] = Binding(tx)
    before.push_async_callback(binding.detach)
    for resource, engine in sorted(engines.items()):
        connection = await resolve(engine.connect())
        after.push_async_callback(close, connection)
        await resolve(tx.join(resource, connection))
        binding.connections[getattr(engine, "sync_engine", engine)] = getattr(connection, "sync_connection", connection)
