"""Joins the transaction of a SQLAlchemy connection or session.

The driver's transaction begins and ends below SQLAlchemy, whose own commit or rollback then only ends its record of
it.  For asyncio, the synchronous objects are used in a greenlet, as SQLAlchemy's `run_sync()` does.
"""

import asyncio
import contextlib
import weakref
from collections.abc import Callable
from typing import Any

from sqlalchemy import Connection, RootTransaction, event, exc, util
from sqlalchemy.orm import Session, SessionTransaction

from ..._base.blocking import is_blocking, run, shield
from ..._base.handler import current_handler
from ..._base.integrations import list_classes
from ..._base.scope import check_abandoned
from ..._databases.database import ENDED, NO_COMMIT
from ..._databases.drivers import wrap_connection
from ..._databases.local import HAS_TRANSACTION, Local, enlisted
from ..._databases.postgresql import Asyncpg
from ..._errors import Error, wrap_hook_errors
from ..._steps.databases import DEPTH
from .hooks import create_server, identify_database
from .internals import (
    DeferredHooks,
    call,
    call_after_commit,
    has_after_commit,
    mute_after_commit,
    mute_empty_commit,
    prepare_commit,
    start_adapter,
    translate_errors,
    unwrap_handle,
)
from .pools import connect_step
from .rollbacks import has_pending_changes

SECOND_DATABASE = "the session uses a second database: for XA or AT, see assent.sqlalchemy.begin()"

# For each connection that is in a block, the sessions that have used it there.
sessions: weakref.WeakKeyDictionary[Connection, list[Session]] = weakref.WeakKeyDictionary()
# The sessions that were passed to a block.  Adding listeners to each of them would be slower.
blocks: dict[Session, SessionLocal] = {}


@event.listens_for(Session, "before_commit")
def check_commit(session: Session) -> None:
    check_abandoned(lambda: session)
    if blocks and (local := blocks.get(session)):
        local.check_commit()


@event.listens_for(Session, "after_transaction_create")
def check_transaction(session: Session, transaction: SessionTransaction) -> None:
    if not enlisted:
        return
    if local := blocks.get(session):
        local.check_transaction()
    if isinstance(bind := session.bind, Connection) and bind in sessions and session not in sessions[bind]:
        sessions[bind].append(session)  # it may have changes without having run a statement


@event.listens_for(Session, "after_begin")
def record_session(session: Session, transaction: SessionTransaction, connection: Connection) -> None:
    check_abandoned(lambda: session)
    if enlisted and connection in sessions and session not in sessions[connection]:
        sessions[connection].append(session)
    if blocks and (local := blocks.get(session)):
        local.check_connection(connection)


class AdaptedTransaction:
    """The transaction of SQLAlchemy's adapter for asyncpg, which has the engine's isolation level."""

    def __init__(self, adapter: Any) -> None:
        self._adapter = adapter

    async def start(self) -> None:
        await start_adapter(self._adapter)

    async def commit(self) -> None:
        await util.greenlet_spawn(self._adapter.commit)

    async def rollback(self) -> None:
        await util.greenlet_spawn(self._adapter.rollback)


class ConnectionLocal(Local):
    has_framework = True

    def __init__(self, handle: object, connection: Connection, owns_connection: bool = False) -> None:
        super().__init__(handle, wrap_connection(connection.connection.driver_connection))
        self._connection = self.owner = connection
        self._owns_connection = owns_connection
        self._root: RootTransaction | None = None
        self._is_committed = False
        self._listeners = contextlib.ExitStack()
        adapter: Any = connection.connection.dbapi_connection
        if isinstance(self.database, Asyncpg) and not adapter.autocommit:
            self.database.transaction = AdaptedTransaction(adapter)

    async def call[T](self, function: Callable[[], T]) -> T:
        return await call(self.database.is_async, function)

    def _get_database_name(self) -> object:
        return self._connection.engine.url.database

    async def read_schemas(self) -> dict[str, str]:
        names = self._connection.get_execution_options().get("schema_translate_map") or {}
        return {"translatedSchemas": " ".join(sorted(map(str, names.values())))} if names else {}

    def _listen(self, target: object, name: str, listener: Callable[..., object]) -> None:
        event.listen(target, name, listener)
        self._listeners.callback(event.remove, target, name, listener)

    def _refuse_commit(self, connection: Connection) -> None:
        raise Error("CONFLICT", f"{NO_COMMIT}: do not call commit() inside it")

    def _end_branch(self, connection: Connection) -> None:
        """In a branch, the driver refuses the rollback that follows a failed flush, which would hide that failure."""
        (util.await_only if self.database.is_async else run)(self.database.rollback())

    async def begin(self, is_fenced: bool = False, prepared_id: str = "") -> None:
        await super().begin(is_fenced, prepared_id)
        sessions[self._connection] = []
        self._listeners.callback(sessions.pop, self._connection)
        if is_fenced:
            self._listen(self._connection, "commit", self._refuse_commit)
            self._listen(self._connection, "rollback", self._end_branch)
        elif not self.database.can_replace_methods():
            self._listen(self._connection, "rollback", lambda _: self.database.note_rollback())
            self._listen(self._connection, "commit", lambda _: self.database.note_commit())
        self._root = await self.call(self._connection.begin)  # last, because its listeners may run statements

    def list_handles(self) -> list[object]:
        return [self._connection, *sessions.get(self._connection, ())]

    def is_active(self) -> bool:
        return self._root is not None and self._root.is_active

    def is_autocommitting(self) -> bool:
        return self.is_active() and super().is_autocommitting()

    async def flush(self) -> None:
        if self.database.is_fenced and not self.is_active():
            raise Error("CONFLICT", ENDED)
        await self.write_changes()

    async def write_changes(self) -> None:
        for session in sessions[self._connection]:
            await self.call(session.flush)

    async def count_writes(self) -> int:
        return (await self.call(create_server(self._connection).count)).writes

    async def reopen(self) -> Local:
        """Without a session, which the application may be using again, and whose listeners expect work."""
        if not self._owns_connection:
            return await self.call(lambda: ConnectionLocal(self._connection, self._connection))
        connection = await self.call(lambda: self._connection.engine.connect())  # its hook looks at the caller
        return await self.call(lambda: ConnectionLocal(connection, connection, owns_connection=True))

    async def run_aside(self, function: Callable[[Any], None]) -> None:
        def connect_and_call() -> None:
            pool = self._connection.engine.pool.recreate()  # the application's may have no connection left
            try:
                with contextlib.closing(pool.connect()) as connection:
                    function(connection)
            finally:
                pool.dispose()

        work = self.call(connect_and_call)
        await (asyncio.shield(work) if self.database.is_async else work)  # the pool would log an interrupted close

    async def commit(self) -> None:
        await super().commit()
        self._is_committed = True

    def _end_record(self) -> None:
        if self._is_committed:
            self._connection.commit()
        else:
            self._connection.rollback()
            self._connection.connection.rollback()  # SQLAlchemy sends none after a refused commit

    async def release(self) -> None:
        try:
            await self._release()
        finally:
            if self._owns_connection:
                with shield(), contextlib.suppress(Exception):
                    await self.call(self._connection.close)

    async def _release(self) -> None:
        self._listeners.close()
        self._delist()
        if not self.database.is_begun and await self.database.release():
            return
        is_usable = False
        try:
            if self.database.is_prepared and self.database._is_busy:  # the pool logs an error if it closes second
                with shield(), contextlib.suppress(Exception):
                    await self.call(self._connection.invalidate)
            is_usable = await self.database.release(lambda: self.call(self._end_record))
        finally:
            if not is_usable:
                for step in self._connection.invalidate, self._end_record:
                    with shield(), contextlib.suppress(Exception):
                        await self.call(step)


class SessionLocal(ConnectionLocal):
    """The session works on one connection, whose transaction it can roll back but not commit."""

    def __init__(self, handle: object, connection: Connection, session: Session, owns_connection: bool) -> None:
        super().__init__(handle, connection, owns_connection)
        self._session = session
        self._transaction: SessionTransaction | None = None
        self._refusal: Error | None = None  # kept, because the application may catch it
        self._is_flushing = False
        self._is_rolled_back = False
        self._hooks: DeferredHooks | None = None  # while it is held
        if owns_connection and self.database.is_async != is_blocking.get():
            self.source = identify_database(connection.engine)

    def check_commit(self) -> None:
        if not self._is_flushing and not self._session.in_nested_transaction():
            self._refusal = Error("CONFLICT", f"{NO_COMMIT}: call flush() inside it, not commit()")
            raise self._refusal

    def check_transaction(self) -> None:
        if self._transaction is not None and self._session.get_transaction() is not self._transaction:
            self._refusal = Error("CONFLICT", ENDED)
            raise self._refusal

    def check_connection(self, connection: Connection) -> None:
        if connection is not self._connection:
            self._refusal = self._refusal or Error("CONFLICT", SECOND_DATABASE)
            raise self._refusal

    def _join(self) -> None:
        session, mode = self._session, self._session.join_transaction_mode
        self._listeners.enter_context(mute_after_commit(session))
        blocks[session] = self
        self._listeners.callback(blocks.pop, session)
        self._transaction = session.begin()
        session.join_transaction_mode = "rollback_only"
        try:
            session.connection({"bind": self._connection})  # which from now on also stands for its engine
        finally:
            session.join_transaction_mode = mode

    async def begin(self, is_fenced: bool = False, prepared_id: str = "") -> None:
        await super().begin(is_fenced, prepared_id)
        await self.call(self._join)

    async def flush(self) -> None:
        if self._refusal is not None:
            raise self._refusal
        if self._transaction is None or not self._transaction.is_active or not self.is_active():
            raise Error("CONFLICT", ENDED)
        await super().flush()
        transaction = self._transaction
        self._is_flushing = True
        try:
            await self.call(lambda: prepare_commit(transaction))
        finally:
            self._is_flushing = False

    def has_pending_changes(self) -> bool:
        return has_pending_changes(self._session)

    def has_hooks(self) -> bool:
        return has_after_commit(self._session)

    async def hold(self) -> None:
        """The session's own transaction ends, so the application may close it."""
        session, expires = self._session, self._session.expire_on_commit
        session.expire_on_commit = expires and not self.has_hooks()  # they run later, and may read the objects
        self._listeners.close()
        self._hooks = DeferredHooks()
        self._listeners.enter_context(self._hooks.defer(session))
        try:
            await self.call(session.commit)
        finally:
            session.expire_on_commit = expires

    def may_have_ended(self) -> bool:
        return not self.is_active() or not self.database.is_undisturbed()

    def _conclude_held(self, hooks: DeferredHooks, is_committed: bool) -> None:
        session = self._session
        try:
            if is_committed:
                with wrap_hook_errors():
                    call_after_commit(session)
            else:
                mute_empty_commit(session)
                session.dispatch.after_rollback(session)
        finally:
            hooks.call_ends()
        if not is_committed or (session.expire_on_commit and not session.in_transaction()):
            session.expire_all()

    def _translate_errors(self) -> contextlib.AbstractContextManager[object]:
        return translate_errors(self._connection.dialect)

    async def rollback(self) -> None:
        self._is_rolled_back = True
        await super().rollback()

    def _end_record(self) -> None:
        if self._is_rolled_back and self._transaction is not None:
            self._session.rollback()
        super()._end_record()

    async def conclude(self, is_committed: bool) -> None:
        if (hooks := self._hooks) is not None:
            await self.call(lambda: self._conclude_held(hooks, is_committed))
        if self._transaction is None or self._session.get_transaction() is not self._transaction:
            return
        try:
            if is_committed:
                with wrap_hook_errors() if self.runs_hooks else mute_after_commit(self._session):
                    await self.call(self._session.commit)
                if not self.runs_hooks:
                    mute_empty_commit(self._session)
        finally:
            if self._session.get_transaction() is self._transaction:  # the outcome is unknown, or a hook has failed
                await self.call(self._transaction.close)
                self._session.expire_all()


async def open_sqlalchemy(handle: Any) -> Local:
    target, _ = unwrap_handle(handle)
    if not isinstance(target, Connection | Session):
        raise TypeError(f"SQLAlchemy's {type(handle).__name__} is not supported: pass a session or an open connection")
    if ("sqlalchemy", "ShardedSession") in list_classes(target):
        raise TypeError("a ShardedSession has several databases: pass a session or connection for each of them")
    try:
        bind = target.get_bind() if isinstance(target, Session) else target
    except exc.UnboundExecutionError as error:
        raise ValueError("the session has no default bind: for XA or AT, see assent.sqlalchemy.begin()") from error
    if bind.dialect.is_async and is_blocking.get():
        raise TypeError("an asyncio connection needs AsyncClient or AsyncGuard, and AsyncOutbox for a message")
    if handler := current_handler.get():
        await handler.commit_early(identify_database(bind.engine))
    if target in blocks:
        raise ValueError("the session is in a block already: for several databases, see assent.sqlalchemy.begin()")
    if target.in_transaction() or (isinstance(bind, Connection) and bind.in_transaction()):
        raise ValueError(HAS_TRANSACTION)
    if isinstance(target, Connection):  # one that was invalidated reconnects here
        return await call(bind.dialect.is_async, lambda: ConnectionLocal(handle, target))
    if target.twophase:
        raise ValueError("a session with twophase=True is not supported: assent prepares the branches itself")

    def open_session() -> Local:
        with contextlib.ExitStack() as stack:
            if isinstance(bind, Connection):
                connection = bind
            else:
                depth = target.info.get(DEPTH)
                connection = stack.enter_context(bind.connect() if depth is None else connect_step(bind, depth))
            local = SessionLocal(handle, connection, target, connection is not bind)
            stack.pop_all()
            return local

    return await call(bind.dialect.is_async, open_session)
