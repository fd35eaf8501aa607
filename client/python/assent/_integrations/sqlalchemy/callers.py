"""A session whose commit decides a global transaction."""

import contextlib
from collections.abc import Callable
from typing import Any

from sqlalchemy import Connection, Engine, event, util
from sqlalchemy.orm import Session, SessionTransaction, SessionTransactionOrigin

from ..._base.blocking import is_blocking, run
from ..._databases.database import ENDED, NO_COMMIT
from ..._databases.drivers import wrap_connection
from ..._errors import Error
from ..._steps.callbacks import IS_ASYNC
from ..._steps.callers import AUTOCOMMIT, Caller, Hook
from ..._steps.steps import Steps, all_steps
from .hooks import is_autocommit
from .internals import call, delay_after_commit, has_begun, mute_after_commit, prepare_commit, unwrap_handle

AT_END = "assent.callers"  # in Session.info
NO_STEPS = (
    "decided_by needs the assent.Steps that JoinMiddleware has got, whose URL the cluster asks for the outcome, and "
    "none has this session's engine: create one, or pass it as steps="
)

# By their connections, the callers whose blocks are open.  Adding a listener to each connection would be slower.
working: dict[Connection, SessionCaller] = {}


@event.listens_for(Engine, "commit")
def check_commit(connection: Connection) -> None:
    if caller := working.get(connection):
        caller.refuse_commit(connection)


def call_hooks(session: Session, transaction: SessionTransaction) -> None:
    for wait, hook in session.info.pop(AT_END, ()) if transaction.parent is None else ():
        wait(hook())


def find_steps(session: Session) -> Steps:
    for steps in sorted(all_steps, key=lambda steps: not steps._is_serving):
        bind = steps._get_database().get_engine()
        if getattr(bind, "sync_engine", bind) is session.get_bind().engine:
            return steps
    raise ValueError(NO_STEPS)


class SessionCaller(Caller):
    def __init__(self, handle: Any, steps: Steps | None) -> None:
        session, self._is_async = unwrap_handle(handle)
        self._session = session
        if not isinstance(session, Session) or self._is_async == is_blocking.get():
            raise TypeError("decided_by takes a Session with Client, and an AsyncSession with AsyncClient")
        super().__init__(steps or find_steps(session), session)
        self.steps._get_database().check("the session of decided_by", self._is_async)
        self.handle = handle  # as the application has it
        self.payload[IS_ASYNC] = self._is_async
        self._refusal: Error | None = None  # kept, because the application may catch it
        self._hook_error: Exception | None = None
        self._hooks: list[Callable[[], None]] = []  # they may read the work of a confirm

    def refuse_commit(self, connection: Connection) -> None:
        connection.invalidate()  # after a listener's error, the pool would get the open transaction
        self._refusal = Error("CONFLICT", f"{NO_COMMIT}: call flush() inside it, not commit()")
        raise self._refusal

    def _begin(self) -> None:
        """A transaction that has only begun by itself, as with the query for the user, becomes that of the block."""
        session = self._session
        self._connection = self.owner = connection = session.connection()
        self.database = wrap_connection(driver := connection.connection.driver_connection)
        if is_autocommit(connection):
            raise ValueError(AUTOCOMMIT)
        self._transaction = session.get_transaction()
        is_explicit = self._transaction.origin is not SessionTransactionOrigin.AUTOBEGIN
        self._commits = self.reports_end = has_begun(session, connection)
        self.is_enclosed = is_explicit or session.in_nested_transaction() or not self._commits
        if self.is_enclosed:
            if not self.database.KINDS and not driver.in_transaction:  # or SQLite's savepoint would commit
                connection.exec_driver_sql("begin")
            self._transaction = session.begin_nested()
            session.connection()  # sets the savepoint, which must precede the library's statements
        working[connection] = self

    async def begin(self) -> None:
        await call(self._is_async, self._begin)

    def _flush(self) -> None:
        if self._refusal is not None:
            raise self._refusal
        if not self._transaction.is_active or self._connection.invalidated:
            raise Error("CONFLICT", ENDED)
        prepare_commit(self._transaction)  # no code of the application runs between the row and the commit
        self._start_transaction()

    def _start_transaction(self) -> None:
        if self.database.is_autocommitting():  # the adapter for asyncpg begins with the first statement
            self._connection.exec_driver_sql("select 1")

    def has_handle(self, handle: object) -> bool:
        return unwrap_handle(handle)[0] is self._session

    async def prepare_table(self, table: str) -> None:
        await super().prepare_table(table)
        await call(self._is_async, self._start_transaction)

    async def flush(self) -> None:
        await call(self._is_async, self._flush)

    def _commit(self) -> None:
        working.pop(self._connection, None)
        if not self._connection.in_transaction():  # another task has used the session
            raise Error("CONFLICT", ENDED)
        if not self.is_enclosed:
            delay_after_commit(self._session, self._hooks.append)
        try:
            with mute_after_commit(self._session) if self.is_enclosed else contextlib.nullcontext():
                self._transaction.commit()
        except Exception as error:
            if self._connection.get_transaction() is not None:  # a failed commit leaves it
                raise
            self._hook_error = error

    async def commit(self) -> None:
        await call(self._is_async, self._commit)

    def _rollback(self) -> None:
        working.pop(self._connection, None)
        if self.is_enclosed:
            with contextlib.suppress(Exception):  # the savepoint may be gone, and its work must not stay
                self._transaction.rollback()
                return
        with contextlib.suppress(Exception):
            self._session.rollback()
        with contextlib.suppress(Exception):
            if not self._connection.closed:  # the session is bound to it
                self._connection.rollback()
        with contextlib.suppress(Exception):
            self._call_hooks()

    async def rollback(self) -> None:
        await call(self._is_async, self._rollback)

    def _call_hooks(self) -> None:
        while self._hooks:
            self._hooks.pop()()

    async def run_hooks(self) -> None:
        await call(self._is_async, self._call_hooks)
        if self._hook_error is not None:
            raise self._hook_error

    def call_at_end(self, hook: Hook) -> None:
        if self._commits:
            if not event.contains(self._session, "after_transaction_end", call_hooks):
                event.listen(self._session, "after_transaction_end", call_hooks)
            self._session.info.setdefault(AT_END, []).append((util.await_only if self._is_async else run, hook))
            delay_after_commit(self._session, lambda call_listeners: call_listeners())
