"""Sends messages in the transaction of a SQLAlchemy session."""

from collections.abc import Coroutine
from typing import Any

from sqlalchemy import Connection, event, text, util
from sqlalchemy.orm import Session, SessionTransaction

from ._blocking import is_blocking, run
from ._database import list_classes, wrap_connection
from ._outbox import Prepared, requeue_all, submit_all
from ._sqlalchemy import call
from ._sqlalchemy_internals import autoflush

MESSAGES = "assent.outbox"  # in Session.info: whether the session is one of asyncio, and its messages


def run_hook(is_async: bool, hook: Coroutine[Any, Any, None]) -> None:
    (util.await_only if is_async else run)(hook)


@event.listens_for(Session, "before_commit")
def requeue_messages(session: Session) -> None:
    is_async, messages = session.info.get(MESSAGES, (False, []))
    if any(message.has_key for message in messages) and not session.in_nested_transaction():
        session.flush()  # pending changes take their locks
        run_hook(is_async, requeue_all(messages))


@event.listens_for(Session, "after_transaction_end")
def submit_messages(session: Session, transaction: SessionTransaction) -> None:
    if transaction.parent is None and MESSAGES in session.info:
        is_async, messages = session.info.pop(MESSAGES)
        run_hook(is_async, submit_all(messages))


class SessionSender:
    def __init__(self, session: Session, connection: Connection) -> None:
        self.database = wrap_connection(connection.connection.driver_connection)
        self._session = session
        self._connection = connection

    async def execute(self, sql: str, key: str | None = None) -> Any:
        def execute() -> Any:
            result = self._connection.execute(text(sql.replace("{key}", ":key")), {"key": key} if key else {})
            return result.first() if result.returns_rows else None

        return await call(self.database.is_async, execute)

    async def flush(self) -> None:
        """As before a query.  It orders the messages that a `before_commit` listener sends after the requeue."""
        await call(self.database.is_async, lambda: autoflush(self._session))

    def add(self, message: Prepared) -> None:
        self._session.info.setdefault(MESSAGES, (self.database.is_async, []))[1].append(message)


async def open_session(handle: Any) -> SessionSender:
    is_scoped = {"scoped_session", "async_scoped_session"} & {name for _, name in list_classes(handle)}
    target = handle() if is_scoped else handle
    session = getattr(target, "sync_session", target)
    if not isinstance(session, Session):
        raise TypeError(f"SQLAlchemy's {type(handle).__name__} is not supported: pass a session")
    is_async = session is not target
    if is_async == is_blocking.get():
        raise TypeError("a Session needs Outbox, and an AsyncSession needs AsyncOutbox")
    return await call(is_async, lambda: SessionSender(session, session.connection()))
