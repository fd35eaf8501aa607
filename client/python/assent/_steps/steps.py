"""Saga and TCC steps that are declared with a decorator (docs/build/steps.md)."""

import contextlib
import contextvars
import functools
import hashlib
import os
import re
import urllib.parse
import weakref
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from typing import Any, Concatenate, Protocol

from .._base.blocking import BlockingContext, is_blocking
from .._base.harness import FIXTURE, harness
from .._base.integrations import install_integrations
from .._base.keys import Key, read_keys
from .._base.scope import current, get_transaction
from .._databases.database import GUARD_TABLE, check_table_name
from .._errors import Error
from .._protocol.transport import Transport
from .databases import StepDatabase
from .declaration import MARK, Declaration, Function, Options, check_name
from .execution import run_step
from .locations import Location, Locations
from .maintenance import Maintenance, Target
lazy from .._processes.service import ProcessService
lazy from .._processes.slots import Slots


class Decorator(Protocol):
    def __call__[**P, T](self, function: Callable[Concatenate[Any, P], T], /) -> Callable[P, T]: ...


def get_step_id() -> str:
    """Return a text that is the same in a call of a step and in its callbacks, and differs between calls.

    Use it as the idempotency key of an effect outside the database.
    """
    if (scope := current.get()) is None or scope.step is None:
        raise ValueError("get_step_id() needs a running step or callback")
    return scope.step.branch


class AsyncStep:
    """A coroutine function that notices its call, so the transaction cannot commit if nothing awaits the result."""

    def __init__(self, name: str, function: Callable[..., Awaitable[Any]]) -> None:
        self._name, self._function = name, function
        # With these, `inspect.iscoroutinefunction()` accepts the object.
        self.__code__, self.__defaults__, self.__kwdefaults__ = function.__code__, None, None

    def __call__(self, *args: Any, **options: Any) -> Any:
        if (tx := get_transaction()) is None:
            return self._function(*args, **options)

        async def run_expected() -> Any:
            if get_transaction() is tx:  # the step now reports for itself
                tx._accept_vote(token)
            return await self._function(*args, **options)

        tx._expect_vote(token := object(), f"the step {self._name} was called, but not awaited in its transaction")
        return run_expected()


all_steps: weakref.WeakSet[Steps] = weakref.WeakSet()


class Steps:
    """The steps of one service.  Pass the object to `JoinMiddleware`, which serves their callbacks.

    These rules hold for all steps, including those of `assent.django`.

    **Arguments and results** are stored as JSON, and restored by the callback's types, or else the step's.  They may
    be:

    - `None`, `bool`, `int`, `float`, `str`, `Decimal`, `UUID`, `date`, `time`, `timedelta`, `datetime` and enums;
    - the fields of a `NamedTuple`, `TypedDict`, dataclass or pydantic model;
    - lists, tuples, sets, dictionaries and unions of them.  Other mappings become a plain `dict`.

    A value that would not come back equal fails the step, and so does changing an argument that a callback takes.  A
    set may have another order in the callback.  The result has up to 64 KiB.  It is stored in the step's guard row, or
    costs a request to the cluster if the table lacks the column `result`.

    **The local transaction.**  Inside `atomic()`, an XA branch or another step, a step uses a second connection, which
    lacks the caller's `SET LOCAL`.  If it waits for the lock of a branch or step, it fails as in a deadlock.  On
    SQLite, steps cannot nest.  A step replaces a connection that the server has closed while it was idle.  These are
    errors:

    - A step or callback writes through another connection without `assent.outside()`.
    - It returns an exception, a status from 300, a generator, a future or a streaming response, or its outermost
      `atomic()` rolls back.  `False` fails too, unless the step's return type includes `bool` and a callback takes
      `result`.
    - A callback's hook fails, which leaves the branch unfinished until an operator repairs it.  Django's `robust=True`
      permits the loss.
    - A step runs in a thread without the transaction's context, or is still running when its block ends.
    - A step catches a deadlock of MariaDB or MySQL, which has undone all its work.
    - The function is an unbound method.  Use `steps.saga_step(compensate=api.refund)(api.charge)`.

    The isolation level of a step and its callbacks is that of the engine or alias.  A callback does not overwrite
    another transaction's change of an ORM's object.  It is rolled back instead, and repeated with that row locked.
    This covers neither plain SQL nor the step itself.

    The cluster records which step has failed, with the first line of its exception's message and of the innermost
    cause.  The values that a database quotes in its error are left out.

    **Connections.**  Callers may hold every connection of the application's pool while they wait, so steps and
    callbacks take theirs from elsewhere:

    - A SQLAlchemy engine with a limited pool gets a copy of that pool, with the same size and listeners.
      `engine.dispose()` closes both.
    - A Django alias with `"pool"` uses the request's connection if that has no transaction, and otherwise one of a
      second pool with the same options.
    - Another Django alias uses the thread's connection, or in `atomic()` a second one, which stays open as long as the
      first.

    In Django, a step is its alias's outermost `atomic()`.  It fails with `Error` after `set_rollback(True)`, or after a
    database error that was caught without an inner `atomic()`.  A step runs its hooks after its own commit.

    **Context.**  Without a declaration, callbacks get the step's `decimal` context, and in Django its time zone,
    language and schema of django-tenants.  A callback fails in another database than its step's, or with another
    `schema_translate_map`.

    **Cost.**  On PostgreSQL, the library adds two statements to the transaction of a step, and one to that of its
    caller.  Where psycopg 3 has prepared no statement, as in Django, those of a step travel with its BEGIN and COMMIT.
    On MariaDB and MySQL a caller also sets and releases a savepoint, and a step needs up to five more round trips,
    which limit its lock waits and check its transaction.

    **Work in the background.**  At its first request or transaction, a process has the cluster call the service's URL,
    and repeats that until it succeeds.  Each order waits for one more request to the cluster until then, and so does
    the first one in each database.  A service logs an error if the call fails for a minute, or if another service
    responds.  A process with steps or a caller also prunes its guard tables once a day.  With `context` or
    django-tenants, those are the tables of the tenants for which it has run a step.
    """

    def __init__(
        self,
        database: object,
        *,
        url: str | None = None,
        key: Key | None = None,
        context: Sequence[contextvars.ContextVar[Any]] = (),
        table: str = GUARD_TABLE,
    ) -> None:
        """database  a SQLAlchemy engine or sessionmaker, or a function that opens a session or a driver's connection
        url       at which the nodes reach any instance of this service; by default ASSENT_SERVICE_URL
        key       the secret that the services share; by default ASSENT_PROPAGATION_KEY
        context   variables, such as the tenant, that have the same values in a step's callbacks.  They must hold
                  plain JSON, and are restored before the database is chosen
        table     the name of the guard table
        """
        self._database, self._url, self._key = database, url, key
        self._context = {variable.name: variable for variable in context}
        if len(self._context) < len(context):
            raise ValueError("two variables of the context have the same name")
        self._table = check_table_name(table)
        self._declarations: dict[str, Declaration] = {}  # by their present and former names
        self._processes: dict[str, ProcessService] = {}
        self._run_slots: dict[object, Slots] = {}  # of the processes, by the pool that their calls use
        self._settings: tuple[str, list[bytes]] | None = None
        self._is_serving = False
        self._locations, self._maintenance = Locations(), Maintenance(self)
        self._tables: set[object] = set()  # the guard tables of consumers that are known to exist
        all_steps.add(self)
        install_integrations()

    def saga_step(
        self,
        *,
        compensate: Callable[..., Any],
        name: str | None = None,
        former_names: Sequence[str] = (),
        always_compensate: bool = False,
        require_transaction: bool = True,
        timeout_ms: int | None = None,
        database: object = None,
    ) -> Decorator:
        """Make a function commit its work at once, and call `compensate` if the transaction rolls back.

        The first parameter of both functions gets a session or connection, which the caller does not pass.
        `compensate` takes any of the step's arguments by their names, and its result as `result`.  A step with an
        effect elsewhere, such as a payment, needs `always_compensate`; `compensate` then also takes `committed`.

        name                 the name under which the cluster stores the step; by default the function's
        former_names         earlier names, whose callbacks it accepts until their transactions have ended
        require_transaction  if False, a call without a transaction simply commits.  The confirm of a TCC step then
                             runs in the same local transaction
        timeout_ms           the limit for one call of a callback
        database             the database of this step, in place of that of `Steps`
        """
        options = Options(name, former_names, always_compensate, require_transaction, timeout_ms)
        return lambda function: self._declare(function, {"cancel": compensate}, options, database)

    def tcc_step(
        self,
        *,
        confirm: Callable[..., Any],
        cancel: Callable[..., Any],
        name: str | None = None,
        former_names: Sequence[str] = (),
        always_compensate: bool = False,
        require_transaction: bool = True,
        timeout_ms: int | None = None,
        database: object = None,
    ) -> Decorator:
        """As `saga_step()`, but `confirm` is called if the transaction commits."""
        options = Options(name, former_names, always_compensate, require_transaction, timeout_ms)
        return lambda function: self._declare(function, {"confirm": confirm, "cancel": cancel}, options, database)

    def _declare(
        self,
        original: Callable[..., Any],
        callbacks: Mapping[str, Callable[..., Any]],
        chosen: Options,
        database: object,
    ) -> Callable[..., Any]:
        database = self._get_database(database)
        function = Function(original, takes_handle := database.passes_handle)
        database.check(function.name, function.is_async)
        install_integrations()  # a step may name a database of its own
        if isinstance(chosen.former_names, str):
            raise TypeError("former_names must be a list")
        name = getattr(original, "__name__", None) if chosen.name is None else chosen.name
        names = [check_name(one) for one in (name, *chosen.former_names)]
        self._check_start(f"the step {names[0]}")
        for taken in self._declarations.keys() & names:
            other = self._declarations[taken].function.name
            raise ValueError(f"the steps {other} and {function.name} both have the name {taken}: pass name=")
        functions = {op: Function(callback, takes_handle) for op, callback in callbacks.items()}
        declaration = Declaration(names[0], function, functions, database, chosen)
        declaration.steps = self
        self._declarations |= dict.fromkeys(names, declaration)

        def call(*args: Any, **options: Any) -> Any:
            with BlockingContext(run_step(self, declaration, args, options)) as work:
                work.result = original(*work.handles, *args, **options)
            return work.result

        async def call_async(*args: Any, **options: Any) -> Any:
            async with run_step(self, declaration, args, options) as work:
                work.result = await original(*work.handles, *args, **options)
            return work.result

        step = functools.update_wrapper(
            AsyncStep(declaration.name, call_async) if function.is_async else call, original
        )
        vars(step).update({MARK: declaration, "__signature__": function.signature})
        return step

    def _check_start(self, declared: str) -> None:
        if self._is_serving:
            raise RuntimeError(
                f"{declared} is declared after the service has started, so a new instance could not "
                "compensate it: import its module at the start"
            )

    def _add_process(self, process: ProcessService) -> None:
        self._check_start(f"the process {(name := process.declaration.name)}")
        if self._processes.setdefault(name, process) is not process:
            raise ValueError(f"two processes have the name {name}: pass name=")

    def _get_database(self, source: object = None) -> StepDatabase:
        source = self._database if source is None else source
        return source if isinstance(source, StepDatabase) else StepDatabase(source)

    def _read_settings(self) -> tuple[str, list[bytes]]:
        """Not in the constructor, so that tests can import the steps without the settings."""
        if harness.cluster is not None:
            return harness.cluster._callbacks.locate(self), read_keys(self._key)
        if self._settings is None:
            url = self._url or os.environ.get("ASSENT_SERVICE_URL", "")
            parts = urllib.parse.urlsplit(url)
            is_plain = re.fullmatch(r"[!-~]+", url) and not re.search(r"[?#@]", url)
            if not is_plain or parts.scheme not in ("http", "https") or parts.hostname in (None, "0.0.0.0", "::"):
                raise ValueError(
                    "set ASSENT_SERVICE_URL to the URL at which the nodes reach any instance of this service, "
                    "such as https://stock:8443" + (f"; or {FIXTURE}" if harness.is_active else "")
                )
            self._settings = url.rstrip("/"), read_keys(self._key)
        return self._settings

    def _check_settings(self) -> None:
        """A test needs the URL only for a step, and may get it from a fixture."""
        if not harness.is_active or self._url or os.environ.get("ASSENT_SERVICE_URL"):
            self._read_settings()

    def _start_serving(self, key: Key | None) -> Key | None:
        """Check what can be checked before a call.  Return the key that the middleware must use."""
        if self._key is None:
            self._key = key
        self._check_settings()
        for declaration in self._declarations.values():
            declaration.check_types()
        for process in self._processes.values():
            process.declaration.check_types()
        self._is_serving = True
        return self._key if key is None else key

    def _name_service(self) -> str:
        """What all its instances respond to a probe."""
        application = os.environ.get("ASSENT_APPLICATION") or os.environ.get("OTEL_SERVICE_NAME", "")
        text = f"{application}\n{min(self._declarations, default='')}"
        return hashlib.sha256(text.encode(errors="replace")).hexdigest()[:16]

    def _store_context(self, store: Callable[[str, object, list[Any]], Any]) -> dict[str, Any]:
        stored = {}
        for name, variable in self._context.items():
            with contextlib.suppress(LookupError):
                stored[name] = store(f"the context variable {name}", variable.get(), [Any])
        return stored

    @contextlib.contextmanager
    def _restore_context(self, stored: Mapping[str, Any]) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            for name, value in stored.items():
                if name not in self._context:
                    raise Error("INVALID", f"the step stored the context variable {name}, which is no longer listed")
                stack.callback(self._context[name].reset, self._context[name].set(value))
            yield

    def _note_location(
        self, location: Location, source: StepDatabase, payload: Mapping[str, Any], transport: Transport
    ) -> None:
        """It has just been read."""
        chooser = {name: value for name, value in payload.items() if name != "arguments"}
        self._maintenance.add_target(location.identity, Target(source, chooser, not is_blocking.get()))
        self._maintenance.start(transport)
