"""Sends messages in the transaction of a SQLAlchemy session.  This module adds listeners when it is imported.

The first send may import it, perhaps within a listener, and SQLAlchemy fails if a listener is added to the running
event.  So it must not listen to the events in which applications send, such as `before_commit`.
"""

import functools
import itertools
import re
import sys
import weakref
from collections.abc import Coroutine
from typing import Any

from sqlalchemy import Connection, CursorResult, Engine, TextClause, event, exc, text, util
from sqlalchemy.orm import Session, SessionTransaction

from ..._base.blocking import is_blocking, run
from ..._base.scope import warn_once
from ..._databases.drivers import wrap_connection
from ..._databases.local import enlisted
from ..._errors import Error, log
from ..._outbox.outbox import Pending
from .internals import JOINED, autoflush, call, has_begun, translate_errors, unwrap_handle

# In Session.info, what its transaction has sent, by bind.  In Connection.info, a list of that for all its sessions.
PENDING = "assent.outbox"
# In Session.info: one of its transactions has ended.
REUSED = "assent.outbox.reused"
# In Session.info, the exception whose handler has sent the messages.  It is not why the session ends.
HANDLED = "assent.outbox.handled"
# In Connection.info: its transaction has written nothing but messages.  As an execution option: the statement is ours.
ONLY_MESSAGES = "assent_outbox_only"
UNBOUND = "send() uses the session's default database, and it has none: give the session the outbox's engine as bind="
NOT_COMMITTED = (
    "a session has ended without commit() after send(), so its messages are not delivered: "
    "send before the commit, or call rollback() to discard them"
)

# The transactions that their session must commit or roll back, until it does.  The values log an abandoned session.
undecided: weakref.WeakKeyDictionary[Pending, Any] = weakref.WeakKeyDictionary()
# Those among them that have rolled back, and had written nothing else.
lost: weakref.WeakSet[Pending] = weakref.WeakSet()
# Those among them that are only a savepoint in the transaction of their connection.
savepoints: weakref.WeakKeyDictionary[object, Pending] = weakref.WeakKeyDictionary()


def decide(pending: Pending) -> bool:
    """Return whether it was undecided."""
    return pending in undecided and bool(undecided.pop(pending).detach())


def report_loss(pending: Pending) -> None:
    if pending.tables:
        log.error(NOT_COMMITTED)


def run_hook(pending: Pending, hook: Coroutine[Any, Any, None]) -> None:
    (util.await_only if pending.database.is_async else run)(hook)


def get_info(connection: Connection) -> dict[Any, Any]:
    return {} if connection.closed or connection.invalidated else connection.info


def take_pending(connection: Connection) -> list[Pending]:
    sent: list[Pending] = get_info(connection).pop(PENDING, [])
    return sent


@event.listens_for(Engine, "begin")
def forget_messages(connection: Connection) -> None:
    """Those of a transaction that has rolled back."""
    take_pending(connection)
    get_info(connection)[ONLY_MESSAGES] = True


@event.listens_for(Engine, "after_cursor_execute")
def record_write(connection: Connection, cursor: Any, sql: str, values: object, context: Any, many: bool) -> None:
    if context and (context.is_crud or not cursor.description) and ONLY_MESSAGES not in context.execution_options:
        get_info(connection).pop(ONLY_MESSAGES, None)


@event.listens_for(Engine, "rollback")
def record_loss(connection: Connection) -> None:
    if get_info(connection).pop(ONLY_MESSAGES, False):
        lost.update(connection.info.get(PENDING, ()))


@event.listens_for(Engine, "commit")
@event.listens_for(Engine, "prepare_twophase")
def order_messages(connection: Connection, *xid: object) -> None:
    """The session's hooks and flushes have run, so the transaction holds all its locks."""
    sent = take_pending(connection)
    for pending in sent:
        decide(pending)
    for pending in (one for one in sent if one.unstamped):
        try:
            with translate_errors(connection.dialect):
                run_hook(pending, pending.before_commit())
        except BaseException:  # after a listener's error, the pool would get the open transaction
            connection.invalidate()
            raise


@event.listens_for(Engine, "release_savepoint")
def record_release(connection: Connection, *details: object) -> None:
    if savepoints and (pending := savepoints.pop(connection.get_nested_transaction(), None)):
        decide(pending)


@event.listens_for(Session, "after_rollback")
def record_rollback(session: Session) -> None:
    """`close()` rolls back without this event."""
    if PENDING in session.info and not session.in_nested_transaction():
        for pending in session.info[PENDING].values():
            decide(pending)


@event.listens_for(Session, "after_transaction_end")
def release_messages(session: Session, transaction: SessionTransaction) -> None:
    """A transaction that follows another and has only messages is the mistake of sending after the commit."""
    if transaction.parent is not None:
        return
    is_reused, session.info[REUSED] = REUSED in session.info, True
    error, handled = sys.exc_info()[1], session.info.pop(HANDLED, None)
    for pending in session.info.pop(PENDING, {}).values():
        run_hook(pending, pending.after_end())
        if decide(pending) and pending.tables:
            if error is None and is_reused and pending in lost:
                raise Error("INVALID", NOT_COMMITTED)
            if error is None or error is handled:
                warn_once(NOT_COMMITTED)


@functools.lru_cache(maxsize=256)
def compile_text(sql: str) -> TextClause:
    numbers = itertools.count()
    return text(re.sub(r"\?", lambda _: f":v{next(numbers)}", sql))


class SessionSender:
    def __init__(self, session: Session, resource: str) -> None:
        self._session, self._bind = session, session.info.get(JOINED, {}).get(resource)
        try:
            self._connection = session.connection(None if self._bind is None else {"bind": self._bind})
        except exc.UnboundExecutionError as error:
            raise ValueError(UNBOUND) from error
        self.database = wrap_connection(self._connection.connection.driver_connection)

    def _execute(self, sql: str, values: tuple[object, ...]) -> CursorResult[Any]:
        parameters = {f"v{i}": value for i, value in enumerate(values)}
        return self._connection.execute(compile_text(sql), parameters, execution_options={ONLY_MESSAGES: True})

    async def query(self, sql: str, *values: object) -> Any:
        return await call(self.database.is_async, lambda: self._execute(sql, values).first())

    async def change(self, sql: str, *values: object) -> int:
        return await call(self.database.is_async, lambda: self._execute(sql, values).rowcount)

    async def flush(self) -> None:
        """As before a query."""
        await call(self.database.is_async, lambda: autoflush(self._session))

    def read_login(self) -> tuple[str | None, int | str | None, str | None]:
        url = self._connection.engine.url
        return str(url.query.get("host") or url.query.get("unix_socket") or url.host or ""), url.port, url.password

    def _find_savepoint(self) -> object:
        """The one that stands for the session's transaction, if that is certain."""
        is_nested = (
            self._session.join_transaction_mode == "create_savepoint" and not self._session.in_nested_transaction()
        )
        return self._connection.get_nested_transaction() if is_nested else None

    def get_pending(self) -> Pending:
        by_bind: dict[Connection | None, Pending] = self._session.info.setdefault(PENDING, {})
        if self._bind not in by_bind:
            created = by_bind[self._bind] = Pending(self.database)
            self._session.info[HANDLED] = sys.exc_info()[1]
            savepoint = self._find_savepoint()
            is_own = savepoint is not None or isinstance(self._bind or self._session.get_bind(), Engine)
            is_own = is_own or has_begun(self._session, self._connection)
            if is_own and id(self.database.connection) not in enlisted:
                undecided[created] = weakref.finalize(self._session, report_loss, created)
                if savepoint is not None:
                    savepoints[savepoint] = created
        pending = by_bind[self._bind]
        if pending not in (sent := self._connection.info.setdefault(PENDING, [])):  # or its connection has committed
            if sent:  # the messages of all sessions keep their order
                pending.unstamped = sent[0].unstamped
            sent.append(pending)
        return pending


async def open_session(handle: Any, resource: str) -> SessionSender:
    session, is_async = unwrap_handle(handle)
    if not isinstance(session, Session):
        raise TypeError(
            f"SQLAlchemy's {type(handle).__name__} is not supported: pass a session, "
            "which in a mapper event is object_session(target)"
        )
    if is_async == is_blocking.get():
        raise TypeError("a Session needs Outbox, and an AsyncSession needs AsyncOutbox")
    return await call(is_async, lambda: SessionSender(session, resource))
