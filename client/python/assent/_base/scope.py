"""The block in which a thread or task is working.  Django's aliases and SQLAlchemy's engines consult it (`_foreign`).

    block                                  a write through a connection that is not part of it
    transaction(), a guarded call          commits; if the block is then undone, its outcome is flagged
    the same with strict=True,
    a joined request                       is refused
    a thread that a block has started      is refused with strict=True; otherwise it commits, and is flagged
    the code around a joined request       commits, and causes a warning
    a request, around its guarded block    commits, and causes a warning
    outside(), an ordinary request         is not watched

Tasks inherit the scope.  They and the threads stay watched after the block if its work is or may yet be undone.
"""

import collections
import contextlib
import contextvars
import functools
import importlib
import logging
import sys
import threading
import traceback
from collections.abc import Awaitable, Callable, Collection, Iterator, Sequence
from types import ModuleType
from typing import TYPE_CHECKING, Literal

from .._errors import Error

if TYPE_CHECKING:
    from .._databases.database import Database
    from .._databases.savepoints import Effect, Markers, Span
    from .._diagnostics.unseen_writes import Tables
    from .._transactions.transaction import BaseTransaction
    from .call import Call

Strict = bool | Literal["all", "pedantic"]

LEVELS = "all", "pedantic"  # each includes the settings before it

BOOLEAN_WORDS = "", "0", "1", "true", "false", "t", "f", "yes", "no", "y", "n", "on", "off"
REMEDY = "or declare a deliberate write with assent.outside()"
THREAD_REMEDY = f"start the thread with asyncio.to_thread() or contextvars.copy_context(), {REMEDY}"
# The application does not expect a rollback to undo what these modules write, and may not know that they do.
INCIDENTAL_MODULES = {"logging", "django.core.cache.backends.db", "django.contrib.sessions.backends.db"}
ACCEPTANCE = "If that is correct, call assent.accept_warnings() in the block, handler, step or callback that does it"
CALL_STACKS_MAX = 1000
CLOSED_GENERATOR = (
    "a generator is closed within a block, as after a `break` in the loop over it, so the work of that last item is "
    "rolled back without an exception: enter the block in the loop"
)

log = logging.getLogger("assent")
call_stacks: set[int] = set()


@functools.lru_cache(maxsize=1000)
def warn_once(message: str) -> None:
    log.warning("%s", message)


def warn_or_refuse(scope: "Scope | None", message: str, is_due: bool = False) -> None:
    """For work that a correct program may also do.

    With strict="all", a block fails at its end.  Work that `is_due` to take effect, or has no block, fails at once.
    """
    if scope is not None and scope.doubts is not None and scope.doubts.is_accepted:
        return
    if scope is None or not scope.refuses_all:
        warn_once(message)
    elif isinstance(scope, Block) and not scope.is_checked and not is_due:
        scope.refusals[message] = None
    else:
        warn_once(message)  # nobody may read the exception of a hook or task
        raise scope.fail(message)


def report_doubt(message: str) -> None:
    """For work that a correct program may also do, and that a rollback undoes.  strict="pedantic" refuses it."""
    scope = current.get()
    if (doubts := collector.get() or (None if scope is None else scope.doubts)) is None:
        warn_once(message)
    else:
        doubts.add(message)


def accept_warnings() -> None:
    """Declare that the work of the enclosing block, joined request, step or callback is correct as it is.

    Call it first.  What only strict="all" or "pedantic" would refuse then causes neither an error nor a warning.  Inner
    steps and blocks need their own declaration.
    """
    if (scope := current.get()) is not None and scope.block is not None and scope.block.is_open:
        scope.block.doubts.is_accepted = True


class Doubts:
    """Of one transaction.  They are logged after the application's work, which may accept them."""

    def __init__(self) -> None:
        self.is_accepted = False
        self._messages: dict[str, None] = {}
        self._has_ended = False

    def add(self, message: str) -> None:
        self._messages[message] = None
        if self._has_ended and not self.is_accepted:
            warn_once(message)

    def log(self) -> None:
        self._has_ended = True
        for message in () if self.is_accepted else list(self._messages):
            warn_once(message)

    def refuse(self) -> None:
        self.refuse_first(self._messages)

    def refuse_first(self, messages: Collection[str]) -> None:
        if messages and not self.is_accepted:
            raise Error("CONFLICT", f"{next(iter(messages))}.  {ACCEPTANCE}")

    @contextlib.contextmanager
    def collect(self) -> Iterator[None]:
        """A context for the library's checks before and after the scope of the application's work."""
        token = collector.set(self)
        try:
            yield
        finally:
            collector.reset(token)


collector: contextvars.ContextVar[Doubts | None] = contextvars.ContextVar("assent_collector", default=None)


def check_strict(value: object) -> Strict:
    """A word for a truth value may come from the environment.  As in Python, only the empty one is false."""
    if value in LEVELS:
        return "all" if value == "all" else "pedantic"
    if isinstance(value, str) and value.strip().lower() not in BOOLEAN_WORDS:
        raise ValueError(f'the strict setting must be False, True, "all" or "pedantic", not {value!r}')
    return bool(value)


def is_new_call_stack() -> bool:
    """For a check that is too slow for every block, and that only leads to a warning."""
    stack = hash(tuple((id(frame.f_code), frame.f_lasti) for frame, _ in traceback.walk_stack(sys._getframe())))
    if is_new := stack not in call_stacks and len(call_stacks) < CALL_STACKS_MAX:
        call_stacks.add(stack)
    return is_new


@functools.cache
def install_hooks(module: str) -> ModuleType:
    return importlib.import_module(module, "assent")


def install_sqlalchemy_hooks() -> list[ModuleType]:
    is_imported = not getattr(sys.modules.get("sqlalchemy"), "__version__", "1.").startswith("1.")
    return (
        [install_hooks("._integrations.sqlalchemy.rollbacks")] if is_imported else []
    )  # which imports the other hooks


def install_early_hooks() -> None:
    """The first block must know the request and the local transaction around it, which begin earlier."""
    if "psycopg2" in sys.modules:  # only the later cursors of its connections can be watched
        install_hooks("._diagnostics.driver_writes").watch_drivers()
    with contextlib.suppress(ImportError):  # a block reports an unsupported version, and sagas do not need it
        install_sqlalchemy_hooks()
    with contextlib.suppress(ImportError):
        if hasattr(sys.modules.get("django.db.transaction"), "atomic"):
            install_hooks("._integrations.django.hooks")
    install_fastapi_hooks()


def install_fastapi_hooks() -> None:
    with contextlib.suppress(ImportError):
        if hasattr(sys.modules.get("fastapi"), "FastAPI"):
            install_hooks(".fastapi")


def install_framework_hooks() -> list[ModuleType]:
    """For the frameworks that the application has imported."""
    return (
        [install_hooks("._integrations.django.hooks")] if "django.db" in sys.modules else []
    ) + install_sqlalchemy_hooks()


class Scope:
    """This class watches nothing.  It stands for a request, or for `outside()`."""

    tx: "BaseTransaction | None" = None  # which requests to other services join
    is_joined = False  # it is part of the transaction of a calling service
    is_strict = False  # `check_write()` fails
    is_open = True
    is_deliberate = False  # it is that of `outside()`
    is_independent = False  # the same with independent=True
    is_of_handler = False  # it surrounds a guarded block, which has a strict setting of its own
    has_strict_setting = False  # a joined request is strict without it, except for what may be deliberate
    doubts: Doubts | None = None
    exception = ""  # that has left the handler of a joined request
    has_invalid_form = False  # of Django, whose views respond to one with 200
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
        self.refuses_all: bool = outer is not None and outer.refuses_all and not outer.is_of_handler
        self.is_pedantic: bool = outer is not None and outer.is_pedantic and self.refuses_all
        self.failure = ""  # why the block cannot commit
        self.explanation = ""  # of an error that the application has got
        self._callbacks: dict[object, tuple[int, Callable[[], None]]] = {}

    @property
    def block(self) -> "Block | None":
        """The innermost, also in `outside()`."""
        return self if isinstance(self, Block) else self._enclosing

    def is_watching(self) -> bool:
        return False

    def get_origin(self) -> "Block | None":
        """The block for which a new thread may be working."""
        return None

    def record_route(self, name: str) -> None:
        """Django has chosen the alias `name` for a write, so the application's code does not name it."""

    def fail(self, reason: str) -> Error:
        """Prevent the commit, even if the application catches the returned error."""
        self.failure = self.failure or reason
        return Error("CONFLICT", reason)

    def explain(self, cause: str) -> None:
        self.explanation = cause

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
# SQLite's connection and its count of changes after `consume()` has skipped a message, until an `outside()`.
skipped_delivery: contextvars.ContextVar[tuple[object, int] | None] = contextvars.ContextVar(
    "assent_skipped_delivery", default=None
)


class Block(Scope):
    """A context for the application's part of a transaction."""

    doubts: Doubts

    def __init__(
        self, tx: "BaseTransaction | None", *, is_strict: Strict, is_joined: bool, watches: bool = True
    ) -> None:
        self._outer = current.get()
        super().__init__(self._outer)
        self.tx, self.is_joined, self.is_strict = tx, is_joined, bool(is_strict) or is_joined
        self.refuses_all |= is_strict in LEVELS
        self.is_pedantic |= is_strict == "pedantic"
        self.doubts = self._outer.doubts if isinstance(self._outer, StepScope) else Doubts()
        self.is_checked = False  # it is too late for a suspicion
        self.effects, self.markers = (*self.effects, []), (*self.markers, [])
        self.final_checks: dict[object, Callable[[], None]] = {}  # they run at its end, in any thread
        self.server_checks: dict[object, Callable[[], Awaitable[None]]] = {}  # of connections that are not part of it
        self._suspicions: dict[str, bool] = {}
        self.refusals: dict[str, None] = {}  # of strict="all", unless the work is accepted
        self._warnings: list[str] = []
        self.outside_write = ""  # what a rollback does not undo
        self.is_write_tolerated = False  # it is that of a thread or of another service
        self.abandoned: list[object] = []
        self.connections: list[object] = []  # of the drivers, which it has joined
        self.has_failed = False
        self.called_service = ""  # to which it has sent a changing request without a transaction
        self.has_called_listed = False  # such a request would have joined a transaction
        self.failure_warnings: set[str] = set()  # due if its transaction rolls back here
        self.has_routed_write = False
        self.has_declared_work = self._outer is not None and self._outer.is_deliberate  # `outside()` is in or around it
        self.outside_reads: set[str] = set()  # the words of its queries in `outside()`
        self.has_strict_setting = bool(is_strict) or (
            is_joined and self._outer is not None and self._outer.has_strict_setting
        )
        self.refuses_suspicions = self.has_strict_setting
        self._routed: set[str] = set()
        self._watches = watches or self.is_strict

    def __enter__(self) -> None:
        install_hooks("._diagnostics.threads")
        install_hooks("._diagnostics.plain_requests").watch_aiohttp()
        install_hooks("._diagnostics.early_effects").watch_senders()
        install_hooks("._diagnostics.driver_writes").watch_drivers()
        install_framework_hooks()
        current.set(self)

    def __exit__(self, *exception: object) -> None:
        self.has_failed |= any(part is not None for part in exception)
        if GeneratorExit in exception:
            warn_once(CLOSED_GENERATOR)
        current.set(self._outer)  # not reset(): FastAPI leaves a synchronous dependency in another context
        self._run_callbacks()
        with self.doubts.collect():
            for check in list(self.final_checks.values()):
                check()
        self.is_open = False
        self.doubts.log()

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

    def defer_warning(self, message: str) -> None:
        """Until the block's end, since a log handler may have caused it."""
        self.final_checks[message] = functools.partial(warn_or_refuse, self, message)

    def warn_before_commit(self, message: str) -> None:
        """A doubt that does not matter after a rollback."""
        self._warnings.append(message)

    def check_suspicions(self) -> None:
        """Call it before the commit."""
        self.is_checked = True
        for loss, is_certain in list(self._suspicions.items()):
            if is_certain or self.refuses_suspicions:
                raise Error("CONFLICT", loss)
        self.doubts.refuse_first(self.refusals)
        for loss in list(self._suspicions):
            warn_once(f"{loss}.  The block still commits: the strict setting makes this an error")
        for message in self._warnings:
            self.doubts.add(message)

    def check_doubts(self) -> None:
        """Call it last before the commit.  After an effect that no rollback undoes, a refusal would cause a loss."""
        if self.is_pedantic and not (self.called_service or self.outside_write):
            self.doubts.refuse()

    def is_revocable(self) -> bool:
        """Whether its work has been rolled back, or still may be."""
        return self.is_open or self.has_failed or self.is_joined or (self.step is not None and self.step.op == "try")

    def is_watching(self) -> bool:
        is_undecided = self.is_strict or not self.outside_write or (bool(self._routed) and not self.has_routed_write)
        return self._watches and self.is_revocable() and is_undecided

    def get_origin(self) -> "Block | None":
        return self if self.is_revocable() else None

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
            scope = scope._outer

    def tolerate_write(self, description: str) -> None:
        """The block may still commit, but a rollback is flagged."""
        scope: Scope | None = self
        while isinstance(scope, Block):
            if not scope.outside_write:
                scope.outside_write, scope.is_write_tolerated = description, True
            scope = scope._outer


class StepScope(Scope):
    """Surrounds the block of a step, whose sessions are not those of a joined request."""

    MESSAGE = (
        "a hook has written to {} after its step's commit, so the compensation may not undo that: write in the step "
        f"itself, {REMEDY}"
    )
    runs_hooks = False  # its function has returned, and it may be compensated
    doubts: Doubts  # which its block shares

    def __init__(self, outer: Scope | None, call: "Call") -> None:
        super().__init__(outer)
        self.step, self.doubts = call, Doubts()
        if outer is not None:
            self.tx, self.is_joined = outer.tx, outer.is_joined

    def is_watching(self) -> bool:
        return self.runs_hooks

    def record_write(self, name: str) -> None:
        """A refusal would leave half of the step, of which the compensation and its hooks would undo the whole."""
        warn_once(self.MESSAGE.format(name))


class HookScope(Scope):
    """Of the hooks that follow the commit of a guarded call or a message."""

    MESSAGE = (
        "a hook writes after the commit of a guarded block.  A repetition skips the hook, so a crash loses that write: "
        f"make it in the block itself, {REMEDY}"
    )


class Spawned(Scope):
    """Of a thread, or of work in a thread pool, that a block has started without passing its context."""

    def __init__(self, origin: Block) -> None:
        super().__init__()
        self._origin = origin
        self.is_strict = origin.has_strict_setting

    def is_watching(self) -> bool:
        origin = self._origin
        return origin.is_revocable() and origin._watches and (self.is_strict or not origin.outside_write)

    def get_origin(self) -> Block | None:
        return self._origin.get_origin()

    def check_write(self, name: str) -> None:
        if self.is_strict and self._origin.is_revocable():
            message = f"a thread's write to {name} would commit outside the block: {THREAD_REMEDY}"
            if not self._origin.is_open:
                warn_once(message)  # nobody may read the future's exception
            raise self._origin.fail(message)

    def check_request(self, name: str) -> None:
        """The thread is about to send a request that may change data, and that would join in the block itself."""
        if self._origin.is_revocable() and self._origin.tx is not None:
            self.check_write(name)
            self.record_write(name)

    def record_write(self, name: str) -> None:
        warn_once(f"a thread's write to {name} has committed outside the block that started it: {THREAD_REMEDY}")
        self._origin.tolerate_write(f"a thread's write to {name} has committed outside the block")
        if self.is_strict:
            self._origin.fail(self._origin.outside_write)


class Surroundings(Scope):
    """Of what runs for a joined request before or after its transaction: outer middleware, and `request_finished`."""

    MESSAGE = (
        "a write to {} before or after a joined request, as in an outer middleware or request_finished, is not part "
        f"of its transaction: make it within JoinMiddleware, {REMEDY}"
    )
    OF_HOOK = (
        "an on_commit() hook of a joined request writes to {} after the caller's commit, in another thread and on "
        f"another connection, so neither it nor the view sees the other's state: write in the view, {REMEDY}"
    )

    def __init__(self, refuses_all: bool, message: str = MESSAGE) -> None:
        super().__init__()
        self.is_strict = self.refuses_all = refuses_all
        self._message = message

    def is_watching(self) -> bool:
        return self.is_open

    def check_write(self, name: str) -> None:
        warn_or_refuse(self, self._message.format(name))

    def record_write(self, name: str) -> None:
        warn_once(self._message.format(name))


class Background(Scope):
    """Of other threads without a request.  One may work for a joined request or a step, as through a queue."""

    def __init__(self) -> None:
        super().__init__()
        self._joined: collections.Counter[object] = collections.Counter()
        self._reported: set[str] = set()
        self._lock = threading.Lock()

    @contextlib.contextmanager
    def watch(self, source: object) -> Iterator[None]:
        """A context for a joined request or a step that uses the alias or pool `source`, or for any of `SERVICES`."""
        with self._lock:
            self._joined[source] += 1
        try:
            yield
        finally:
            with self._lock:
                self._joined -= collections.Counter([source])

    def call_at_end(self, key: object, callback: Callable[[], None]) -> None:
        """It never ends."""

    def is_watching_source(self, source: object, name: Callable[[], str]) -> bool:
        return source in self._joined and name() not in self._reported

    def record_write(self, name: str) -> None:
        self._reported.add(name)
        log.warning(
            "a thread without a request has written to %s during a transaction.  If it works for that, "
            "its write is not part of the transaction: %s",
            name,
            THREAD_REMEDY,
        )


background = Background()
SERVICES = "the services of intercepted clients"  # which every transaction may use


def find_watching_scope(source: object, name: Callable[[], str]) -> Scope | None:
    """For a connection of the alias or pool `source` that is not part of a block."""
    scope = current.get() or background
    if isinstance(scope, Spawned) and scope.get_origin() is None:
        scope = background
    if not (background.is_watching_source(source, name) if scope is background else scope.is_watching()):
        return None
    return scope if scope.is_joined or not is_incidental() else None


def is_incidental(incidental: set[str] = INCIDENTAL_MODULES) -> bool:
    modules = (frame.f_globals.get("__name__") for frame, _ in traceback.walk_stack(sys._getframe()))
    return not incidental.isdisjoint(modules)


def check_abandoned(find_handle: Callable[[], object]) -> None:
    """Fail if the caller is a task of a block that has failed, and uses that block's connection or session."""
    if (scope := current.get()) is not None and scope.abandoned:
        handle = find_handle()
        if any(handle is abandoned for abandoned in scope.abandoned):
            raise Error("CONFLICT", f"the block in which this task began has failed: await the task in it, {REMEDY}")


def get_transaction() -> "BaseTransaction | None":
    scope = current.get()
    return None if scope is None else scope.tx


class EnteredScope:
    """Not a generator, because contextlib cannot pass a frozen exception through one."""

    def __init__(self, scope: Scope | None) -> None:
        self._scope = scope

    def __enter__(self) -> None:
        self._previous = current.get()
        current.set(self._scope)

    def __exit__(self, *exception: object) -> None:
        current.set(self._previous)


enter_scope = EnteredScope


@contextlib.contextmanager
def outside(*, independent: bool = False) -> Iterator[None]:
    """Declare that the work in this block is not part of the enclosing transaction or guarded call.

    Its writes through other connections commit by themselves, and its requests to other services carry no transaction.
    A connection that is part of the enclosing block remains so.  The work does not see the transaction's writes:
    `independent` declares that it does not need them, and that the transaction may rely on what a rollback leaves.
    """
    scope = Scope(current.get())
    scope.is_deliberate, scope.tables = True, None if independent else scope.tables
    scope.is_independent, scope.refuses_all = independent, False
    skipped_delivery.set(None)
    if scope.block is not None:
        scope.block.has_declared_work = True
    with enter_scope(scope):
        yield
