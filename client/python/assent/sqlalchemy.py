"""An ORM session whose work in several databases is one XA or AT transaction."""

import contextlib
import weakref
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping
from typing import Any

from sqlalchemy import Engine, event, exc
from sqlalchemy.orm import Session, SessionTransaction, make_transient
lazy from sqlalchemy.ext.asyncio import AsyncEngine, AsyncSession  # the import needs greenlet

from . import AsyncTransaction, Transaction
from ._base.blocking import BlockingContext, call_application, enter_context, resolve
from ._errors import OutcomeUnknown, add_note, log, wrap_hook_errors
from ._integrations.sqlalchemy.internals import (
    JOINED,
    Connect,
    DeferredHooks,
    call,
    call_after_commit,
    has_after_commit,
    intercept_connect,
    unwrap_handle,
)

__all__ = ["begin", "begin_async"]

UNBOUND = (
    "the session of a global transaction has no default engine: list the class or table in `binds`, or choose the "
    "database of a text() with bind_arguments={'mapper': Class}"
)
ENDED = (
    "This Connection is closed: the session of a global transaction is used after its block.  Load the objects in the "
    "block, or add them to a new session"
)


def _list_engines[E](binds: Mapping[Any, tuple[str, E]]) -> list[tuple[str, E]]:
    """One connection for each resource and engine: two would deadlock on the same rows.

    A resource's last engine gets its messages.  It comes first, so it commits before the others release their rows.
    """
    return sorted(reversed(dict.fromkeys(binds.values())), key=lambda bind: bind[0])


@event.listens_for(Session, "after_transaction_create")
def _watch_late_use(session: Session, transaction: SessionTransaction) -> None:
    def connect_late(connect: Connect, bind: Any, options: Any) -> Any:
        if getattr(bind, "closed", False):
            raise exc.ResourceClosedError(ENDED)
        return connect(bind, options)

    if transaction.parent is None and any(one.closed for one in session.info.get(JOINED, {}).values()):
        intercept_connect(transaction, connect_late)


def _replace_engines(session: Session, connections: Iterable[Any]) -> None:
    """A class with its own `get_bind()`, such as that of Flask-SQLAlchemy, may ignore `binds`."""
    get_bind, joined = session.get_bind, {one.engine: one for one in connections}

    def find_connection(*args: Any, **options: Any) -> Any:
        return joined.get(bind := get_bind(*args, **options), bind)

    if type(session).get_bind is not Session.get_bind:
        vars(session)["get_bind"] = find_connection


class _Failure:
    """Tells a session that its block has failed.  Its own commit or close precedes the real end."""

    def __init__(self, hooks: DeferredHooks) -> None:
        self._hooks = hooks
        self._session: Session | None = None
        self._inserted: weakref.WeakSet[Any] = weakref.WeakSet()
        self._transaction: SessionTransaction | None = None  # the latest, unless its listeners know of its rollback

    def watch(self, session: Session) -> None:
        self._session = session
        event.listen(session, "pending_to_persistent", lambda _, state: self._inserted.add(state), raw=True)
        event.listen(session, "after_begin", self._note_begin)
        event.listen(session, "after_rollback", self._note_rollback)

    def _note_begin(self, session: Session, *_: object) -> None:
        self._transaction = session.get_transaction()

    def _note_rollback(self, session: Session) -> None:
        if not session.in_nested_transaction():
            self._transaction = None

    def conclude(self, kind: object, error: BaseException | None, traceback: object) -> None:
        """After a rollback, a retry must insert the new objects again."""
        if error is None or isinstance(error, OutcomeUnknown) or (session := self._session) is None:
            return
        if (tx := session.info["assent"])._has_committed():
            if not isinstance(error, Exception):  # while the connections were closed
                tx._note_interruption(error)
            return
        for instance in [one for state in self._inserted if (one := state.object) is not None]:
            make_transient(instance)
        if self._transaction is not None:
            self._hooks.add_rollback(session, self._transaction)


@contextlib.asynccontextmanager
async def _begin(is_async: bool, transaction: Any, binds: Any, factory: Any, options: Any) -> AsyncIterator[Any]:
    hooks = DeferredHooks()
    try:
        async with contextlib.AsyncExitStack() as stack:
            stack.push((failure := _Failure(hooks)).conclude)
            connections = {bind: await enter_context(stack, bind[1].connect()) for bind in _list_engines(binds)}
            tx = await enter_context(stack, transaction)
            for (resource, _), connection in connections.items():
                await resolve(tx.join(resource, connection))
            bound = {key: connections[bind] for key, bind in binds.items()}
            options = {"bind": None, "expire_on_commit": False} | options
            opened = factory(binds=bound, join_transaction_mode="create_savepoint", **options)
            session, _ = unwrap_handle(await enter_context(stack, opened))
            joined = {bind: unwrap_handle(one)[0] for bind, one in connections.items()}
            session.info.update({"assent": tx, JOINED: {bind[0]: one for bind, one in reversed(joined.items())}})
            _replace_engines(session, joined.values())
            failure.watch(session)
            with hooks.defer(session):
                try:
                    yield opened
                except exc.UnboundExecutionError as error:
                    add_note(error, UNBOUND)
                    raise
                await resolve(opened.commit())
        if tx._has_committed():
            with wrap_hook_errors():
                await call(is_async, lambda: call_application(lambda: call_after_commit(session)))
        elif has_after_commit(session):
            log.warning("the after_commit listeners of %r do not run, because it is %s", tx.xid, tx.state.status)
    finally:
        await call(is_async, hooks.call_ends)


@contextlib.contextmanager
def begin(
    transaction: contextlib.AbstractContextManager[Transaction],
    binds: Mapping[Any, tuple[str, Engine]],
    factory: Callable[..., Session] | None = None,
    **options: Any,
) -> Iterator[Session]:
    """Enter `transaction` and yield a session, which is flushed at the end of the block.

    `binds` maps classes, declarative bases or tables to a resource and its engine.  `factory` is your `sessionmaker`,
    whose own engine is not used.  `options` go to the session, whose `info["assent"]` is the transaction.  Its
    `commit()` and `rollback()` act on savepoints, and its `after_commit` listeners run once the transaction has
    committed.
    """
    with BlockingContext(_begin(False, transaction, binds, factory or Session, options)) as session:
        yield session


@contextlib.asynccontextmanager
async def begin_async(
    transaction: contextlib.AbstractAsyncContextManager[AsyncTransaction],
    binds: Mapping[Any, tuple[str, AsyncEngine]],
    factory: Callable[..., AsyncSession] | None = None,
    **options: Any,
) -> AsyncIterator[AsyncSession]:
    """`begin()` for asyncio."""
    async with _begin(True, transaction, binds, factory or AsyncSession, options) as session:
        yield session
