"""The block in which a thread or task is working.  Django's aliases and SQLAlchemy's engines consult it.

    block                                  a write through a connection that is not part of it
    transaction(), a guarded call          commits; if the block is then undone, its outcome is flagged
    the same with strict=True,
    a joined request                       is refused
    outside(), an ordinary request         is not watched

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
from typing import TYPE_CHECKING, Any

from .._errors import Error, log
from .inspection import Strict, report_event
from .integrations import list_integrations

if TYPE_CHECKING:
    from .._databases.database import Database
    from .._databases.overwrites import EarlyLoads
    from .._databases.savepoints import Effect, Markers, Span
    from .._databases.tables import Tables
    from .._transactions.transaction import BaseTransaction
    from .call import Call


REMEDY = "or declare a deliberate write with assent.outside()"
# The application does not expect a rollback to undo what these modules write, and may not know that they do.
INCIDENTAL_MODULES = {"logging", "django.core.cache.backends.db", "django.contrib.sessions.backends.db"}


@functools.lru_cache(maxsize=1000)
def warn_once(message: str) -> None:
    log.warning("%s", message)


def accept_warnings() -> None:
    """Declare that the work of the enclosing block, joined request, step or callback is correct as it is.

    Call it first.  The settings "all" and "pedantic" then refuse no more than strict=True.  Inner steps and blocks need
    their own declaration.
    """
    if (scope := current.get()) is not None and scope.block is not None and scope.block.is_open:
        scope.block.is_accepted = True


class Scope:
    """This class watches nothing.  It stands for a request, or for `outside()`."""

    tx: "BaseTransaction | None" = None  # which requests to other services join
    is_joined = False  # it is part of the transaction of a calling service
    is_strict = False  # `check_write()` fails
    is_open = True
    is_deliberate = False  # it is that of `outside()`
    is_independent = False  # the same with independent=True
    has_strict_setting = False  # a joined request is strict without it, except for what may be deliberate
    loaded: "EarlyLoads | None" = None  # collects the rows that Django loads before a block
    exception = ""  # that has left the handler of a joined request
    decider: object = None  # the framework's connection whose commit decides the block
    abandoned: Sequence[object] = ()  # the connections and sessions of a block that has failed

    def __init__(self, outer: "Scope | None" = None) -> None:
        self.open_blocks: set[Scope] = outer.open_blocks if outer else set()  # of the same request
        self.step: Call | None = outer.step if outer else None  # the declared step or callback that is running
        self.occupies_worker: bool = outer is not None and outer.occupies_worker  # which callbacks may need
        # For each enclosing block of the transaction: what it has done, and the markers of its connections.
        self.effects: tuple[list[Effect], ...] = outer.effects if outer else ()
        self.markers: tuple[list[Markers], ...] = outer.markers if outer else ()
        # For each connection, the open savepoints that these blocks have set.
        self.savepoints: dict[object, list[tuple[str, Span]]] = outer.savepoints if outer and outer.effects else {}
        self.step_databases: tuple[Database, ...] = outer.step_databases if outer else ()  # of the running steps
        self.tables: Tables | None = outer.tables if outer else None
        self._enclosing: Block | None = outer.block if outer else None
        self.is_ordinary: bool = type(self) is Scope and (outer is None or outer.is_ordinary)  # hooks have no work
        self.failure = ""  # why the block cannot commit
        self.explanation = ""  # of an error that the application has got
        self._callbacks: dict[object, tuple[int, Callable[[], None]]] = {}

    @property
    def block(self) -> "Block | None":
        """The innermost, also in `outside()`."""
        return self if isinstance(self, Block) else self._enclosing

    def is_watching(self) -> bool:
        return False

    def record_route(self, name: str) -> None:
        """Django has chosen the alias `name` for a write, so the application's code does not name it."""

    def fail(self, reason: str) -> Error:
        """Prevent the commit, even if the application catches the returned error."""
        self.failure = self.failure or reason
        return Error("CONFLICT", reason)

    def check_write(self, name: str) -> None:
        """The connection `name` is about to commit a write."""

    def note_open_write(self, name: str) -> None:
        """The connection `name` has written in a transaction that may end after the block."""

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

    def __init__(
        self, tx: "BaseTransaction | None", *, is_strict: Strict, is_joined: bool, watches: bool = True
    ) -> None:
        self.outer = current.get()
        super().__init__(self.outer)
        self.tx, self.is_joined, self.is_strict = tx, is_joined, bool(is_strict) or is_joined
        self.inspection: Any = None  # the state of the diagnostics
        self.is_accepted = False  # by `accept_warnings()`
        self.effects, self.markers = (*self.effects, []), (*self.markers, [])
        self.final_checks: dict[object, Callable[[], None]] = {}  # they run at its end, in any thread
        self.server_checks: dict[object, Callable[[], Awaitable[None]]] = {}  # of connections that are not part of it
        self._suspicions: dict[str, bool] = {}
        self.outside_write = ""  # what a rollback does not undo
        self.is_write_tolerated = False  # it is that of a thread or of another service
        self.abandoned: list[object] = []
        self.connections: list[object] = []  # of the drivers, which it has joined
        self.has_failed = False
        self.has_routed_write = False
        self.has_strict_setting = bool(is_strict) or (
            is_joined and self.outer is not None and self.outer.has_strict_setting
        )
        self.refuses_suspicions = self.has_strict_setting
        self._routed: set[str] = set()
        self._watches = watches or self.is_strict
        report_event("block", self, is_strict)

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

    def suspect(self, loss: str, is_certain: bool = False) -> None:
        """A commit may store only a part of the work.  Unlike a failure, this does not hide a later exception."""
        self._suspicions[loss] = is_certain

    def check_suspicions(self) -> None:
        """Call it before the commit."""
        for loss, is_certain in list(self._suspicions.items()):
            if is_certain or self.refuses_suspicions:
                raise Error("CONFLICT", loss)
        for loss in list(self._suspicions):
            warn_once(f"{loss}.  The block still commits: the strict setting makes this an error")

    def is_revocable(self) -> bool:
        """Whether its work has been rolled back, or still may be."""
        return self.is_open or self.has_failed or self.is_joined or (self.step is not None and self.step.op == "try")

    def is_watching(self) -> bool:
        is_undecided = self.is_strict or not self.outside_write or (bool(self._routed) and not self.has_routed_write)
        return self._watches and self.is_revocable() and is_undecided

    def record_route(self, name: str) -> None:
        self._routed.add(name)

    def check_write(self, name: str) -> None:
        if self.is_strict and not self.is_open:
            owner = "joined request" if self.is_joined else "block"
            message = f"a write to {name} would commit after its {owner} has ended: join it, await its task, {REMEDY}"
            warn_once(message)  # nobody may read the task's exception
            raise self.fail(message)
        if self.step is not None and self.is_strict:
            raise self.fail(f"a write to {name} would commit outside the step: use its session or alias, {REMEDY}")
        if self.is_joined:
            raise self.fail(
                f"a write to {name} would commit outside the caller's transaction, which includes only steps, the "
                "aliases in ASSENT_DATABASES, and one Session or Connection (not a raw one) at a time on the very "
                f"objects in the middleware's `engines`: make it in a step or on one of those, {REMEDY}"
            )
        if self.is_strict:
            raise self.fail(f"a write to {name} would commit outside the block: join that database, {REMEDY}")

    def note_open_write(self, name: str) -> None:
        warn_once(f"a write to {name} is not part of its block, and does not share its outcome: join it, {REMEDY}")

    def record_write(self, name: str) -> None:
        self.note_open_write(name)
        self.has_routed_write |= name in self._routed
        scope: Scope | None = self
        while isinstance(scope, Block):
            if scope._watches and (not scope.outside_write or scope.is_write_tolerated):
                scope.outside_write = f"a write to {name} has committed outside the block"
                scope.is_write_tolerated = False
                if scope.is_strict:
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

    def __init__(self, outer: Scope | None, call: "Call") -> None:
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


def check_inner_block(name: str) -> Callable[[], None]:
    """A block that commits by itself is a write outside the enclosing one.  Call the result after its commit."""
    if (scope := current.get()) is None or isinstance(scope, HandlerScope) or not scope.is_watching():
        return lambda: None
    scope.check_write(name)
    return functools.partial(scope.record_write, name)


def get_transaction() -> "BaseTransaction | None":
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
def outside(*, independent: bool = False) -> Iterator[None]:
    """Declare that the work in this block is not part of the enclosing transaction or guarded call.

    Its writes through other connections commit by themselves, and its requests to other services carry no transaction.
    A connection that is part of the enclosing block remains so.  The work does not see the transaction's writes:
    `independent` declares that it does not need them, and that the transaction may rely on what a rollback leaves.
    """
    scope = Scope(current.get())
    scope.is_deliberate, scope.tables = True, None if independent else scope.tables
    scope.is_independent = independent
    report_event("outside", scope)
    with enter_scope(scope):
        yield
