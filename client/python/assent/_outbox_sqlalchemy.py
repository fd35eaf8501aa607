"""Sends messages in the transaction of a SQLAlchemy session.

The first send imports this module, perhaps within a listener, and SQLAlchemy fails if a listener is added to the
running event.  So `_sqlalchemy`, which listens to `before_commit` and `after_begin`, must not be imported here.
"""

import functools
import itertools
import re
import sys
import weakref
from collections.abc import Callable, Coroutine
from typing import Any, TypeVar

from sqlalchemy import Connection, CursorResult, Engine, TextClause, event, exc, text, util
from sqlalchemy.orm import Session, SessionTransaction

from ._blocking import is_blocking, run
from ._database import list_classes, wrap_connection
from ._local import enlisted
from ._outbox import Pending
from ._scope import warn_once
from ._sqlalchemy_internals import autoflush

T = TypeVar("T")

# In Session.info, what its transaction has sent.  In Connection.info, a list of that for all sessions that use it.
PENDING = "assent.outbox"
NOT_COMMITTED = (
    "a session was closed without commit() after send(), so its messages are not delivered: "
    "send before the commit, or call rollback() to discard them"
)

# The transactions that their session must commit or roll back, until it does.
undecided: weakref.WeakSet[Pending] = weakref.WeakSet()


async def call(is_async: bool, function: Callable[[], T]) -> T:
    return await util.greenlet_spawn(function) if is_async else function()


def run_hook(pending: Pending, hook: Coroutine[Any, Any, None]) -> None:
    (util.await_only if pending.database.is_async else run)(hook)


def take_pending(connection: Connection) -> list[Pending]:
    return [] if connection.closed or connection.invalidated else connection.info.pop(PENDING, [])


@event.listens_for(Engine, "begin")
def forget_messages(connection: Connection) -> None:
    """Those of a transaction that has rolled back."""
    take_pending(connection)


@event.listens_for(Engine, "commit")
@event.listens_for(Engine, "prepare_twophase")
def order_messages(connection: Connection, *xid: object) -> None:
    """The session's hooks and flushes have run, so the transaction holds all its locks."""
    sent = take_pending(connection)
    undecided.difference_update(sent)
    for pending in filter(Pending.has_last_step, sent):
        try:
            run_hook(pending, pending.before_commit())
        except BaseException as error:  # after a listener's error, the pool would get the open transaction
            connection.invalidate()
            errors = connection.dialect.loaded_dbapi.Error
            if isinstance(error, errors):
                raise exc.DBAPIError.instance(None, None, error, errors, dialect=connection.dialect) from error
            raise


@event.listens_for(Session, "after_rollback")
def record_rollback(session: Session) -> None:
    """`close()` rolls back without this event."""
    if PENDING in session.info and not session.in_nested_transaction():
        undecided.discard(session.info[PENDING])


@event.listens_for(Session, "after_transaction_end")
def release_messages(session: Session, transaction: SessionTransaction) -> None:
    if transaction.parent is None and (pending := session.info.pop(PENDING, None)):
        if pending in undecided and (pending.tables or pending.prepared) and sys.exc_info()[1] is None:
            warn_once(NOT_COMMITTED)
        run_hook(pending, pending.after_end())


@functools.lru_cache(maxsize=256)
def compile_text(sql: str) -> TextClause:
    numbers = itertools.count()
    return text(re.sub(r"\?", lambda _: f":v{next(numbers)}", sql))


class SessionSender:
    def __init__(self, session: Session, connection: Connection) -> None:
        self.database = wrap_connection(connection.connection.driver_connection)
        self._session = session
        self._connection = connection

    def _execute(self, sql: str, values: tuple[object, ...]) -> CursorResult[Any]:
        return self._connection.execute(compile_text(sql), {f"v{i}": value for i, value in enumerate(values)})

    async def query(self, sql: str, *values: object) -> Any:
        return await call(self.database.is_async, lambda: self._execute(sql, values).first())

    async def change(self, sql: str, *values: object) -> int:
        return await call(self.database.is_async, lambda: self._execute(sql, values).rowcount)

    async def flush(self) -> None:
        """As before a query."""
        await call(self.database.is_async, lambda: autoflush(self._session))

    def get_pending(self) -> Pending:
        if PENDING not in self._session.info:
            self._session.info[PENDING] = Pending(self.database)
            self._connection.info.setdefault(PENDING, []).append(self._session.info[PENDING])
            if isinstance(self._session.get_bind(), Engine) and id(self.database.connection) not in enlisted:
                undecided.add(self._session.info[PENDING])
        pending: Pending = self._session.info[PENDING]
        return pending


async def open_session(handle: Any) -> SessionSender:
    is_scoped = {"scoped_session", "async_scoped_session"} & {name for _, name in list_classes(handle)}
    target = handle() if is_scoped else handle
    session = getattr(target, "sync_session", target)
    if not isinstance(session, Session):
        raise TypeError(
            f"SQLAlchemy's {type(handle).__name__} is not supported: pass a session, "
            "which in a mapper event is object_session(target)"
        )
    is_async = session is not target
    if is_async == is_blocking.get():
        raise TypeError("a Session needs Outbox, and an AsyncSession needs AsyncOutbox")
    return await call(is_async, lambda: SessionSender(session, session.connection()))
