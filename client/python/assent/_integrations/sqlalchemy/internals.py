"""Every use of SQLAlchemy's private members.  They are checked when this module is imported."""

import contextlib
import functools
import inspect
import itertools
from collections.abc import Callable, Iterator
from typing import Any, cast

import sqlalchemy
from sqlalchemy import Connection, Dialect, Engine, Pool, QueuePool, exc, util
from sqlalchemy.orm import InstanceState, Session, SessionTransaction

from ..._base.integrations import list_classes
from ..._base.methods import replace_method

Connect = Callable[[Any, Any], Connection]  # takes an engine or connection, and execution options

# In Session.info of assent.sqlalchemy.begin(): by resource, the connection that has joined.
JOINED = "assent.joined"


def intercept_connect(transaction: SessionTransaction, connect: Callable[[Connect, Any, Any], Connection]) -> None:
    """Every connection of a session comes from a method of its outermost transaction, which has no event."""
    original = transaction._connection_for_bind
    vars(transaction)["_connection_for_bind"] = lambda bind, options: connect(original, bind, options)


@sqlalchemy.event.listens_for(Session, "after_transaction_end")
def restore_connect(session: Session, transaction: SessionTransaction) -> None:
    """The replacement forms a cycle, which would leave the session to the garbage collector."""
    if "_connection_for_bind" in transaction.__dict__:
        del transaction._connection_for_bind


def unwrap_handle(handle: Any) -> tuple[Any, bool]:
    """Return the synchronous object behind a scoped or asynchronous one, and whether it is used with asyncio."""
    is_scoped = any(name in ("scoped_session", "async_scoped_session") for _, name in list_classes(handle))
    target = handle() if is_scoped else handle
    inner = getattr(target, "sync_session", None) or getattr(target, "sync_connection", None)
    return inner or target, inner is not None


def has_begun(session: Session, connection: Connection) -> bool:
    """Whether the session ends the connection's transaction, as opposed to joining one of its caller."""
    _, transaction, commits, _ = cast(Any, session.get_transaction())._connections[connection]
    return bool(commits) and transaction is connection.get_transaction()


def prepare_commit(transaction: SessionTransaction) -> None:
    """The first half of `Session.commit()`: `before_commit`, and flushes until nothing is left.

    The session then refuses statements.  The public `prepare()` demands SQLAlchemy's own two-phase transactions.
    """
    transaction._prepare_impl()


def listen_to_changes(listener: Callable[[Session], None]) -> None:
    """No event reports that an object is changed or deleted before the flush."""

    def note_change(original: Any, state: Any, /, *args: Any, **options: Any) -> None:
        original(state, *args, **options)
        if (session := state.session) is not None:
            listener(session)

    def note_deletion(original: Any, session: Session, /, *args: Any, **options: Any) -> None:
        original(session, *args, **options)
        listener(session)

    replace_method(InstanceState, "_modified_event", note_change)
    replace_method(Session, "_delete_impl", note_deletion)


@functools.cache
def listen_to_closing(listener: Callable[[Connection, Any], None]) -> None:
    """No event precedes the closing of a cursor, whose errors SQLAlchemy only logs."""

    def close_cursor(close: Callable[..., None], connection: Connection, cursor: Any) -> None:
        listener(connection, cursor)
        close(connection, cursor)

    replace_method(Connection, "_safe_close_cursor", close_cursor)


def renew_savepoint(connection: Connection) -> None:
    """Release the innermost one and set it again, without SQLAlchemy's knowledge."""
    nested: Any = connection.get_nested_transaction()
    connection.dialect.do_release_savepoint(connection, nested._savepoint)
    connection.dialect.do_savepoint(connection, nested._savepoint)


def replace_options(connection: Connection, options: Any) -> None:
    """`execution_options()` can only add to them."""
    connection._execution_options = options


def count_connections(pool: Pool) -> int | None:
    """The most that it lends at a time, or None without a limit."""
    return pool.size() + pool._max_overflow if isinstance(pool, QueuePool) and pool._max_overflow >= 0 else None


def inherit_invalidation(pool: Pool, source: Pool) -> None:
    """After a lost connection, SQLAlchemy replaces the older ones only in the engine's own pool."""
    pool._invalidate_time = max(pool._invalidate_time, source._invalidate_time)


async def start_adapter(adapter: Any) -> None:
    """The adapter for asyncpg would begin its transaction only with the first statement."""
    await adapter._start_transaction()


async def call[T](is_async: bool, function: Callable[[], T]) -> T:
    return await util.greenlet_spawn(function) if is_async else function()


@contextlib.contextmanager
def translate_errors(dialect: Dialect) -> Iterator[None]:
    """Raise a driver's error as a statement of SQLAlchemy would."""
    try:
        yield
    except dialect.loaded_dbapi.Error as error:
        raise exc.DBAPIError.instance(None, None, error, dialect.loaded_dbapi.Error, dialect=dialect) from error


def autoflush(session: Session) -> None:
    session._autoflush()


def has_autocommit_level(connection: Connection) -> bool:
    return connection._is_autocommit_isolation()


class LazyConnection(Connection):
    """Takes a connection from the pool only when it needs one, as after an invalidation."""

    def __init__(self, engine: Engine) -> None:
        super().__init__(engine, connection=cast(Any, object()))

    def __setattr__(self, name: str, value: Any) -> None:
        """The constructor's placeholder must be gone before it calls the listeners of `engine_connect`."""
        super().__setattr__(name, None if name == "_dbapi_connection" and type(value) is object else value)

    def resume_transaction(self) -> None:
        """A session is about to join the transaction that `in_transaction()` reports."""

    def _get_required_transaction(self) -> Any:
        """A session on this connection must get the transaction that a subclass reports."""
        self.resume_transaction()
        return self.get_transaction() or super()._get_required_transaction()


class MutedListeners:
    """Stands in for the listeners of an event.  They can be added and removed, but are not called."""

    def __init__(self, listeners: Any, replacement: Callable[..., object] = id) -> None:
        self._listeners, self._replacement = listeners, replacement

    def __call__(self, *arguments: object) -> None:
        self._replacement(*arguments)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._listeners, name)


class CoreSession(Session):
    """Stands for the transaction of a Connection, whose commit the listeners of all sessions do not expect."""

    def __init__(self, engine: Engine) -> None:
        super().__init__(engine)
        dispatch: Any = self.dispatch
        dispatch.after_commit = MutedListeners(get_after_commit(self))


def get_after_commit(session: Session) -> Any:
    listeners: Any = session.dispatch.after_commit
    return listeners.for_modify(session.dispatch)


def has_after_commit(session: Session) -> bool:
    return bool(get_after_commit(session))


def is_own_listener(listener: object) -> bool:
    return str(getattr(listener, "__module__", "")).startswith("assent.")


def call_after_commit(session: Session) -> None:
    session.dispatch.after_commit(session)


@contextlib.contextmanager
def mute_after_commit(session: Session) -> Iterator[None]:
    """SQLAlchemy also reports the release of a savepoint as `after_commit`."""
    dispatch: Any = session.dispatch
    listeners, previous = get_after_commit(session), dispatch.after_commit
    dispatch.after_commit = MutedListeners(listeners)
    try:
        yield
    finally:
        dispatch.after_commit = previous if isinstance(previous, DelayedListeners) else listeners


class DelayedListeners(MutedListeners):
    """Until the session's transaction ends, they stand in for those of `after_commit`.

    The library's listeners then run first.  `at_end` gets a function that calls the application's, which find the
    objects loaded, as they would have.
    """

    def __init__(self, session: Session, at_end: Callable[[Callable[[], None]], None]) -> None:
        dispatch: Any = session.dispatch
        super().__init__(get_after_commit(session), self._note_commit)
        self._ends, self._at_end = dispatch.after_transaction_end.for_modify(dispatch), at_end
        self._has_committed = self._expires = False
        dispatch.after_commit, dispatch.after_transaction_end = self, MutedListeners(self._ends, self._note_end)

    def _note_commit(self, session: Session) -> None:
        if session.in_nested_transaction():
            self._listeners(session)
        else:
            self._has_committed, self._expires, session.expire_on_commit = True, session.expire_on_commit, False

    def _note_end(self, session: Session, transaction: SessionTransaction) -> None:
        if transaction.parent is not None:
            self._ends(session, transaction)
            return
        dispatch: Any = session.dispatch
        dispatch.after_commit, dispatch.after_transaction_end = self._listeners, self._ends
        session.expire_on_commit |= self._expires
        for listener in filter(is_own_listener, list(self._ends)):
            listener(session, transaction)
        self._at_end(functools.partial(self._call_others, session, transaction))

    def _call_others(self, session: Session, transaction: SessionTransaction) -> None:
        try:
            if self._has_committed:
                self._listeners(session)
        finally:
            if self._expires:
                session.expire_all()
            for listener in itertools.filterfalse(is_own_listener, list(self._ends)):
                listener(session, transaction)


def delay_after_commit(session: Session, at_end: Callable[[Callable[[], None]], None]) -> None:
    if has_after_commit(session) and not isinstance(session.dispatch.after_commit, DelayedListeners):
        DelayedListeners(session, at_end)


def mute_empty_commit(session: Session) -> None:
    """If its next commit has no work, that of a dependency for example, it must not announce the discarded work."""
    dispatch: Any = session.dispatch
    listeners = get_after_commit(session)

    def note_commit(session: Any) -> None:
        session.dispatch.after_commit = listeners
        if session.get_transaction()._connections:
            listeners(session)

    if listeners:
        dispatch.after_commit = MutedListeners(listeners, note_commit)


class DeferredHooks:
    """For a session whose commits precede the real one.  In `defer()`, they call no listener of the application
    for `after_commit`, nor for the `after_transaction_end` that follows, which may discard the work of the first.
    """

    def __init__(self) -> None:
        self._is_committing = False
        self._calls: list[Callable[[], object]] = []

    @contextlib.contextmanager
    def defer(self, session: Session) -> Iterator[None]:
        dispatch: Any = session.dispatch
        commits, ends = get_after_commit(session), dispatch.after_transaction_end.for_modify(dispatch)
        dispatch.after_commit = MutedListeners(commits, functools.partial(self._note_commit, commits))
        dispatch.after_transaction_end = MutedListeners(ends, functools.partial(self._note_end, ends))
        try:
            yield
        finally:
            dispatch.after_commit, dispatch.after_transaction_end = commits, ends

    def _note_commit(self, listeners: Any, session: Session) -> None:
        self._is_committing = bool(listeners) and not session.in_nested_transaction()

    def _note_end(self, listeners: Any, session: Session, transaction: SessionTransaction) -> None:
        is_deferred, self._is_committing = self._is_committing and transaction.parent is None, False
        for listener in list(listeners):
            if is_deferred and not is_own_listener(listener):
                self._calls.append(functools.partial(listener, session, transaction))
            else:
                listener(session, transaction)

    def add_rollback(self, session: Session, transaction: SessionTransaction) -> None:
        self._calls.insert(0, functools.partial(session.dispatch.after_rollback, session))
        self._calls.append(functools.partial(session.dispatch.after_soft_rollback, session, transaction))

    def call_ends(self) -> None:
        while self._calls:
            self._calls.pop(0)()


def check_methods() -> None:
    for owner, name, count in (
        (SessionTransaction, "_connection_for_bind", 3),
        (SessionTransaction, "_prepare_impl", 1),
        (Session, "_autoflush", 1),
        (Session, "_delete_impl", 4),
        (InstanceState, "_modified_event", 4),
        (Connection, "_is_autocommit_isolation", 1),
        (Connection, "_safe_close_cursor", 2),
        (Connection, "_get_required_transaction", 1),
    ):
        inspect.signature(getattr(owner, name)).bind(*[None] * count)
    inspect.getattr_static(sqlalchemy.NestedTransaction, "_savepoint")
    count_connections(pool := QueuePool(cast(Any, object)))
    inherit_invalidation(pool, pool)
    for name in {"_dbapi_connection", "_execution_options"} - set(Connection.__init__.__code__.co_names):
        raise AttributeError(f"Connection has no {name}")
    if "_connections" not in SessionTransaction.__init__.__code__.co_names:
        raise AttributeError("SessionTransaction has no _connections")


def check_listeners() -> None:
    """Without a commit, which the application's listeners on all sessions would see."""
    session = Session()
    with mute_after_commit(session):
        sqlalchemy.event.listen(session, "after_commit", check_methods)
        is_muted = isinstance(session.dispatch.after_commit, MutedListeners)
    if not is_muted or check_methods not in session.dispatch.after_commit:
        raise TypeError("the listeners of after_commit cannot be replaced")


try:
    check_methods()
    check_listeners()
except (AttributeError, TypeError) as error:
    raise ImportError(f"assent does not support SQLAlchemy {sqlalchemy.__version__}: {error}") from error
