"""The block in which a thread or task is working.  Django's aliases and SQLAlchemy's engines consult it.

    block                                                  a write through a connection that is not part of it
    XA or AT, a step, a guarded call, a joined request     is refused
    TCC, decided_by and the requests that it sends,
    the sender of a message, outside(), other code         is not watched

Tasks inherit the scope, and so do threads that get its context.  They stay watched after the block if its work is or
may yet be undone.
"""

import contextlib
import contextvars
import functools
import sys
import threading
import traceback
from collections.abc import Awaitable, Callable, Iterator, Sequence

from .._errors import Error, log
from .integrations import list_integrations
lazy from .._databases.database import Database
lazy from .._databases.overwrites import EarlyLoads
lazy from .._databases.savepoints import Effect, Markers, Span
lazy from .._transactions.transaction import BaseTransaction
lazy from .call import Call

REMEDY = "or declare a deliberate write with assent.outside()"
# The application does not expect a rollback to undo what these modules write, and may not know that they do.
INCIDENTAL_MODULES = {"logging", "django.core.cache.backends.db", "django.contrib.sessions.backends.db"}


@functools.lru_cache(maxsize=1000)
def warn_once(message: str) -> None:
    log.warning("%s", message)


class Scope:
    """This class watches nothing.  It stands for a request, or for `outside()`."""

    tx: BaseTransaction | None = None  # which requests to other services join
    is_joined = False  # it is part of the transaction of a calling service
    is_open = True
    is_deliberate = False  # it is that of `outside()`
    loaded: EarlyLoads | None = None  # collects the rows that Django loads before a block
    exception = ""  # that has left the handler of a joined request
    decider: object = None  # the framework's connection whose commit decides the block
    abandoned: Sequence[object] = ()  # the connections and sessions of a block that has failed

    def __init__(self, outer: Scope | None = None) -> None:
        self.open_blocks: set[Scope] = outer.open_blocks if outer else set()  # of the same request
        self.step: Call | None = outer.step if outer else None  # the declared step or callback that is running
        self.occupies_worker: bool = outer is not None and outer.occupies_worker  # which callbacks may need
        # For each enclosing block of the transaction: what it has done, and the markers of its connections.
        self.effects: tuple[list[Effect], ...] = outer.effects if outer else ()
        self.markers: tuple[list[Markers], ...] = outer.markers if outer else ()
        # For each connection, the open savepoints that these blocks have set.
        self.savepoints: dict[object, list[tuple[str, Span]]] = outer.savepoints if outer and outer.effects else {}
        self.step_databases: tuple[Database, ...] = outer.step_databases if outer else ()  # of the running steps
        self._enclosing: Block | None = outer.block if outer else None
        self.is_ordinary: bool = type(self) is Scope and (outer is None or outer.is_ordinary)  # hooks have no work
        self.failure = ""  # why the block cannot commit
        self.failure_status: int | None = None  # of the response or refusal that has caused that
        self.explanation = ""  # of an error that the application has got
        self._callbacks: dict[object, tuple[int, Callable[[], None]]] = {}

    @property
    def block(self) -> Block | None:
        """The innermost, also in `outside()`."""
        return self if isinstance(self, Block) else self._enclosing

    def is_watching(self) -> bool:
        return False

    def fail(self, reason: str, status: int | None = None) -> Error:
        """Prevent the commit, even if the application catches the returned error."""
        if not self.failure:
            self.failure, self.failure_status = reason, status
        return Error("CONFLICT", reason, status)

    def check_failure(self) -> None:
        if self.failure:
            raise Error("CONFLICT", self.failure, self.failure_status)

    def refuse_write(self, name: str) -> Error:
        """The connection `name` is about to commit a write, and the scope is watching."""
        raise NotImplementedError

    def record_write(self, name: str) -> None:
        """The connection `name` may have committed a write."""

    def call_at_end(self, key: object, callback: Callable[[], None]) -> None:
        """Once for each key, and only if the block ends in the calling thread."""
        self._callbacks[key] = threading.get_ident(), callback

    def _run_callbacks(self) -> None:
        for thread, callback in list(self._callbacks.values()):
            if thread == threading.get_ident():
                callback()

    def close(self) -> None:
        self._run_callbacks()
        self.is_open = False


current: contextvars.ContextVar[Scope | None] = contextvars.ContextVar("assent_scope", default=None)


class Block(Scope):
    """A context for the application's part of a transaction."""

    def __init__(self, tx: BaseTransaction | None, *, is_joined: bool, watches: bool = True) -> None:
        self.outer = current.get()
        super().__init__(self.outer)
        self.tx, self.is_joined = tx, is_joined
        self.watches = watches or (self.outer is not None and self.outer.is_watching())  # other connections
        self.effects, self.markers = (*self.effects, []), (*self.markers, [])
        self.final_checks: dict[object, Callable[[], None]] = {}  # they run at its end, in any thread
        self.server_checks: dict[object, Callable[[], Awaitable[None]]] = {}  # of connections that are not part of it
        self._loss = ""
        self.outside_write = ""  # what a rollback does not undo
        self.is_write_tolerated = False  # it is that of another service, or of a table without transactions
        self.abandoned: list[object] = []
        self.has_failed = False

    def __enter__(self) -> None:
        list_integrations()  # the application may have imported a framework since it created the client
        current.set(self)

    def __exit__(self, *exception: object) -> None:
        self.has_failed |= any(part is not None for part in exception)
        current.set(self.outer)  # not reset(): FastAPI leaves a synchronous dependency in another context
        self._run_callbacks()
        for check in list(self.final_checks.values()):
            check()
        self.is_open = False

    async def check_servers(self) -> None:
        """Call it after the application's work."""
        while self.server_checks:
            await self.server_checks.popitem()[1]()

    @contextlib.contextmanager
    def delay_response(self) -> Iterator[None]:
        """A context that lasts until the outcome is known."""
        self.open_blocks.add(self)
        try:
            yield
        finally:
            self.open_blocks.discard(self)

    def record_loss(self, loss: str) -> None:
        """A commit would store only a part of the work.  Unlike a failure, this does not hide a later exception."""
        self._loss = self._loss or loss

    def check_loss(self) -> None:
        """Call it before the commit."""
        if self._loss:
            raise Error("CONFLICT", self._loss)

    def is_revocable(self) -> bool:
        """Whether its work has been rolled back, or still may be."""
        return self.is_open or self.has_failed or self.is_joined or (self.step is not None and self.step.op == "try")

    def is_watching(self) -> bool:
        return self.watches and self.is_revocable()

    def refuse_write(self, name: str) -> Error:
        if not self.is_open:
            owner = "joined request" if self.is_joined else "block"
            message = f"a write to {name} would commit after its {owner} has ended: join it, await its task, {REMEDY}"
            warn_once(message)  # nobody may read the task's exception
            return self.fail(message)
        if self.step is not None:
            return self.fail(f"a write to {name} would commit outside the step: use its session or alias, {REMEDY}")
        if self.is_joined:
            return self.fail(
                f"a write to {name} would commit outside the caller's transaction, which includes only steps, the "
                "aliases in ASSENT_DATABASES, and one Session or Connection (not a raw one) at a time on the very "
                f"objects in the middleware's `engines`: make it in a step or on one of those, {REMEDY}"
            )
        return self.fail(f"a write to {name} would commit outside the block: join that database, {REMEDY}")

    def record_write(self, name: str) -> None:
        warn_once(f"a write to {name} is not part of its block, and does not share its outcome: join it, {REMEDY}")
        scope: Scope | None = self
        while isinstance(scope, Block):
            if scope.watches and (not scope.outside_write or scope.is_write_tolerated):
                scope.outside_write = f"a write to {name} has committed outside the block"
                scope.is_write_tolerated = False
                scope.fail(scope.outside_write)
            scope = scope.outer

    def tolerate_write(self, description: str) -> None:
        """The block may still commit, but a rollback is flagged."""
        scope: Scope | None = self
        while isinstance(scope, Block):
            if not scope.outside_write:
                scope.outside_write, scope.is_write_tolerated = description, True
            scope = scope.outer


class StepScope(Scope):
    """Surrounds the block of a step, whose sessions are not those of a joined request."""

    def __init__(self, outer: Scope | None, call: Call) -> None:
        super().__init__(outer)
        self.step = call
        if outer is not None:
            self.tx, self.is_joined = outer.tx, outer.is_joined


class HandlerScope(Scope):
    """Of what runs for a participant's call before and after its guarded block."""

    def __init__(self, outer: Scope | None) -> None:
        super().__init__(outer)
        self.loaded = {}


def get_handler_scope() -> HandlerScope | None:
    scope = current.get()
    return scope if isinstance(scope, HandlerScope) and scope.is_open else None


@contextlib.contextmanager
def enter_handler_scope() -> Iterator[None]:
    """Each layer of a framework enters it, possibly in a thread of its own.  A block or `outside()` stays in force."""
    outer = current.get()
    if (scope := get_handler_scope()) is not None:
        try:
            yield
        finally:
            scope._run_callbacks()
    elif outer is None or (not outer.is_deliberate and outer.block is None):
        with contextlib.closing(scope := HandlerScope(outer)), enter_scope(scope):
            yield
    else:
        yield


def find_watching_scope(connection: object) -> Scope | None:
    """For a connection that has not joined a block."""
    if (scope := current.get()) is None or scope.decider is connection:
        return None
    return scope if scope.is_watching() and (scope.is_joined or not is_incidental()) else None


def is_incidental(incidental: set[str] = INCIDENTAL_MODULES) -> bool:
    modules = (frame.f_globals.get("__name__") for frame, _ in traceback.walk_stack(sys._getframe()))
    return not incidental.isdisjoint(modules)


def check_abandoned(find_handle: Callable[[], object]) -> None:
    """Fail if the caller is a task of a block that has failed, and uses that block's connection or session."""
    if (scope := current.get()) is not None and scope.abandoned:
        handle = find_handle()
        if any(handle is abandoned for abandoned in scope.abandoned):
            raise Error("CONFLICT", f"the block in which this task began has failed: await the task in it, {REMEDY}")


def check_inner_block(name: str) -> None:
    """A block that commits by itself is a write outside the enclosing one."""
    if (scope := current.get()) is not None and scope.is_watching():
        raise scope.refuse_write(name)


def get_transaction() -> BaseTransaction | None:
    scope = current.get()
    return None if scope is None else scope.tx


class enter_scope:
    """Not a generator, because contextlib cannot pass a frozen exception through one."""

    def __init__(self, scope: Scope | None) -> None:
        self._scope = scope

    def __enter__(self) -> None:
        self._previous = current.get()
        current.set(self._scope)

    def __exit__(self, *exception: object) -> None:
        current.set(self._previous)


@contextlib.contextmanager
def outside() -> Iterator[None]:
    """Declare that the work in this block is not part of the enclosing transaction or guarded call.

    Its writes through other connections commit by themselves, and its requests to other services carry no transaction.
    A connection that is part of the enclosing block remains so.  The work does not see the transaction's writes.

    Without this declaration, other Django aliases and SQLAlchemy engines may only read in XA, AT, a step, a guarded
    call and a joined XA request.  A write through them raises `Error`, and so does an inner `transaction()` without
    `parent`.

    - The server reports writes, including those of functions and triggers, which costs one or two statements for each
      transaction.  Sequences and locks need no declaration.  Log handlers and Django's database cache and sessions need
      one only in a joined request.
    - A write that is noticed only after its commit, such as DDL in MariaDB, makes the rollback HEURISTIC, or a guarded
      call unfinished.
    - Other writes are not watched in the mode TCC, in `message_on_commit()`, and in a block with `decided_by`.
    """
    scope = Scope(current.get())
    scope.is_deliberate = True
    with enter_scope(scope):
        yield
