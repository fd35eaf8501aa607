"""Saga and TCC steps that are declared with a decorator (docs/reference/steps.md).

call:      store the arguments --- register --- begin, guard --- function --- flush --- store the result --- commit
callback:  verify the signature --- begin, guard --- load the arguments --- function --- commit --- respond
"""

import contextlib
import contextvars
import dataclasses
import functools
import hashlib
import hmac
import itertools
import json
import os
import re
import urllib.parse
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterator, Mapping, Sequence
from typing import Any, Concatenate, NamedTuple, Protocol

from .._base.blocking import BlockingContext, call_application, is_blocking
from .._base.call import Call, Request, parse_call, parse_id, read_headers, verify_signature
from .._base.harness import FIXTURE, harness
from .._base.integrations import install_integrations
from .._base.json import Encoded, encode_plain
from .._base.keys import Key, read_keys
from .._base.scope import Block, StepScope, check_inner_block, current, enter_scope, get_transaction
from .._base.single_use import make_context
from .._base.tracing import continue_trace
from .._databases.database import GUARD_TABLE, Database, check_table_name
from .._databases.local import Local, is_connector, open_local
from .._databases.overwrites import Overwrites, StaleRows
from .._databases.rows import OtherTable, Rows, is_missing_table, lock_confirms, read_identity
from .._databases.savepoints import check_losses, record_call
from .._errors import Error, Refused, add_note, log
from .._participants.guarded_block import REFUSALS, GuardedBlock, mark_unfinished, run_alone, run_transaction
from .._protocol.requests import post_undecided
from .._protocol.transport import Transport
from .._transactions.decided import simulation
from .._transactions.lock_waits import HELD_FOR_STEP, watch_step
from .._transactions.root import FailedStep
from .._transactions.transaction import BaseTransaction
from . import values as _values
from .databases import StepDatabase
from .declaration import CALLER, MARK, PROBE, PROCESS, RESULT, Declaration, Function, Options, check_name
from .locations import Location, Locations, MissingIdentity, create_location, explain_denial, read_location
from .maintenance import Maintenance, Target
lazy from .._processes.service import ProcessService

PATH = re.compile(r"/assent/steps/([^/]*)$")
DONE = b'{"step":"done"}'
ABSENT = b'{"step":"absent"}'
ADVANCE = "process/advance"
IS_ASYNC, HAS_RESULT = "isAsync", "hasResult"  # in a caller's payload
LATE = "after the deadline; a step cannot change a row that its transaction has locked in a branch or an enclosing step"
FAILED_HOOK = "a hook of branch %r of %r has failed after the commit, so the branch is unfinished"
RECORDS_ONLY = "recordsOnly"  # in a payload that version 0.5 has stored: the result has no value, and may be absent
STALE_ATTEMPTS = 3
LOCATION_ATTEMPTS = 3  # with an outdated location, without a table or identity, and with a new one
BODY_BYTES_MAX = 8 << 20
RESULT_BYTES_MAX = 64 << 10
WORK_HEADER = "Assent-Work"
UNREGISTERED = Call(xid="", branch="", op="try")


class Decorator(Protocol):
    def __call__[**P, T](self, function: Callable[Concatenate[Any, P], T], /) -> Callable[P, T]: ...


def derive_key(key: bytes, name: str, branch: str) -> str:
    return hmac.digest(key, f"assent-step\n{name}\n{branch}".encode(errors="replace"), "sha256").hex()


def describe_failure(error: BaseException) -> str:
    """The text of another exception may contain business data."""
    return str(error) if isinstance(error, Error) else type(error).__name__


def summarize_error(error: BaseException) -> str:
    """For the history of a step.  Drivers and ORMs put the values of a statement on the later lines."""
    line = str(error).partition("\n")[0]
    return line if isinstance(error, Error | Refused) else f"{type(error).__name__}: {line}".removesuffix(": ")


def get_step_id() -> str:
    """Return a text that is the same in a call of a step and in its callbacks, and differs between calls.

    Use it as the idempotency key of an effect outside the database.
    """
    if (scope := current.get()) is None or scope.step is None:
        raise ValueError("get_step_id() needs a running step or callback")
    return scope.step.branch


def make_plain(call: Call) -> Call:
    """The name of a step's branch is random, so its guard row needs neither a scope nor a token."""
    return Call(xid=call.xid, branch=call.branch, op=call.op, namespace=call.namespace, body=call.body)


class Answer(NamedTuple):
    """The response to a callback."""

    status: int
    body: bytes
    work: str = ""  # what a cancel has found

    def list_headers(self) -> dict[str, str]:
        kind = "application/json" if self.status == 200 else "text/plain"
        return {"Content-Type": kind, WORK_HEADER: self.work} if self.work else {"Content-Type": kind}


@dataclasses.dataclass
class Work:
    """One run of a step's function or callback in a local transaction."""

    local: Local
    handles: tuple[object, ...]  # the arguments that precede the step's own
    verdict: str = "RUN"
    result: object = None


class Execution:
    """One call of a step."""

    def __init__(self, steps: Steps, declaration: Declaration, args: Sequence[Any], options: Mapping[str, Any]) -> None:
        arguments = declaration.function.bind(args, options)
        self.declaration = declaration
        self.call: Call | None = None  # once it is registered
        self.steps = steps
        self.payload: dict[str, Any] = {
            "arguments": declaration.store_arguments(arguments),
            "confirms": "confirm" in declaration.callbacks,
            "context": steps._store_context(declaration.store_value),
            **declaration.database.store_locale(),
            **_values.store_names(list(arguments.values())),
        }
        self.arguments = arguments
        self.kept: dict[str, Any] | None = None  # the result, in an object, because null would mean none
        self.has_result_column = False  # or the cluster keeps the result

    def keep_result(self, result: object) -> str | None:
        """Return the text for the guard row, which is ASCII and so fits each character set."""
        if not self.declaration.keeps_result:
            return None
        self.kept = {"value": self.declaration.store_result(result), **_values.store_names(result)}
        if len(Encoded(self.kept, is_plain=True).text.encode(errors="replace")) > RESULT_BYTES_MAX:
            raise Error("TOO_LARGE", f"the result of the step {self.declaration.name} has more than 64 KiB")
        return json.dumps(self.kept, separators=(",", ":")) if self.has_result_column else None

    def check_outcome(self, result: object) -> None:
        """Call it when the step's function has returned."""
        self.declaration.check_outcome(self.declaration.function, result)
        if change := self.declaration.explain_change(self.arguments, self.payload["arguments"]):
            raise Error("INVALID", change)

    def describe(self, branch: str) -> dict[str, Any]:
        """The fields of its registration."""
        declaration, (base, keys) = self.declaration, self.steps._read_settings()
        url = f"{base}/assent/steps/{declaration.name}"
        return {
            "step": declaration.name,
            "cancel_url": url,
            "confirm_url": url if "confirm" in declaration.callbacks else None,
            "payload": Encoded(self.payload, is_plain=True),
            "keep_result": declaration.keeps_result or None,
            "signing_key": derive_key(keys[0], declaration.name, branch),
            "timeout_ms": declaration.options.timeout_ms,
        }

    async def finish(self, op: str, deadline: float | None = None) -> None:
        """Run a callback without waiting for the cluster's call, which is then a repetition."""
        assert self.call is not None
        if op in self.declaration.callbacks:
            body = json.dumps({"payload": self.payload, "resultKind": "JSON", "result": self.kept}).encode()
            await self.steps._run_callback(self.declaration, dataclasses.replace(self.call, op=op, body=body), deadline)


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
    """The steps of one service.  Pass the object to `JoinMiddleware`, which serves their callbacks."""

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
        context   variables, such as the tenant, that have the same values in a step's callbacks
        """
        self._database, self._url, self._key = database, url, key
        self._context = {variable.name: variable for variable in context}
        if len(self._context) < len(context):
            raise ValueError("two variables of the context have the same name")
        self._table = check_table_name(table)
        self._declarations: dict[str, Declaration] = {}  # by their present and former names
        self._processes: dict[str, ProcessService] = {}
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
        self._declarations |= dict.fromkeys(names, declaration)

        def call(*args: Any, **options: Any) -> Any:
            with BlockingContext(self._run_step(declaration, args, options)) as work:
                work.result = original(*work.handles, *args, **options)
            return work.result

        async def call_async(*args: Any, **options: Any) -> Any:
            async with self._run_step(declaration, args, options) as work:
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

    @contextlib.asynccontextmanager
    async def _guard(
        self,
        declaration: Declaration,
        handle: object,
        call: Call,
        deadline: float | None = None,
        register: Callable[[GuardedBlock], Awaitable[Call]] | None = None,
        before_commit: Callable[[], Awaitable[object]] | None = None,
        overwrites: Overwrites | None = None,
        cluster: str = "",
    ) -> AsyncIterator[Work]:
        """The table of guard rows and the database's identity are created when they are first missed."""
        for attempt in range(1, LOCATION_ATTEMPTS + 1):
            may_create = attempt < LOCATION_ATTEMPTS
            work = await open_work(declaration, handle, deadline)
            block = GuardedBlock(work.local, self._table, make_plain(call))
            work.local.overwrites = overwrites if work.local.has_framework else None
            block.before_commit = before_commit
            block.keeps_empty_work = declaration.always_compensates
            block.register = register and functools.partial(register, block)
            try:
                async with block.run() as work.verdict:
                    may_create = False
                    yield work
                return
            except Exception as error:
                if block.is_committed and register is None and declaration.runs_callback(work.verdict):
                    log.error(FAILED_HOOK, call.branch, call.xid)  # a repetition would not run it
                    await mark_unfinished(handle, self._table, make_plain(call))
                has_table = not is_missing_table(error)
                if may_create:
                    explain_denial(error, self._table)
                if not may_create or (has_table and not isinstance(error, MissingIdentity | OtherTable)):
                    raise
            if block.condition:
                self._locations.forget()
            await create_location(handle, self._table, cluster, has_table)

    def _note_location(
        self, location: Location, source: StepDatabase, payload: Mapping[str, Any], transport: Transport
    ) -> None:
        """It has just been read."""
        chooser = {name: value for name, value in payload.items() if name != "arguments"}
        self._maintenance.add_target(location.identity, Target(source, chooser, not is_blocking.get()))
        self._maintenance.start(transport)

    @make_context
    async def _run_step(
        self, declaration: Declaration, args: Sequence[Any], options: Mapping[str, Any]
    ) -> AsyncIterator[Work]:
        """A context for the step's function."""
        scope = current.get()
        if (trial := simulation.get()) and not (scope and (scope.is_deliberate or isinstance(scope, Block))):
            scope = trial[0]._scope  # which a middleware has replaced
        if scope is None or (tx := scope.tx) is None:
            async with self._run_alone(declaration, args, options) as work:
                yield work
            return

        async def locate(block: GuardedBlock) -> str:
            local, payload = block.local, execution.payload
            key = Locations.make_key(
                None if local.is_in_test else local.database.get_peer(), self._table, cluster, payload
            )
            if location := self._locations.find(key):
                block.condition = location.condition
            elif location := await read_location(local.database, self._table, cluster):
                self._locations.add(key, location)
                if cluster and not local.is_in_test:
                    self._note_location(location, declaration.database, payload, tx._transport)
            else:
                raise MissingIdentity
            execution.has_result_column = location.has_result_column
            block.encode_result = lambda: execution.keep_result(work.result)
            return location.identity

        async def register(block: GuardedBlock) -> Call:
            local = block.local
            execution.payload |= await local.read_schemas()
            execution.payload["identity"] = await locate(block)
            if step_scope.step is None or step_scope.step is UNREGISTERED:
                step_scope.step = await tx._register_step(execution)
                local.database.deadline = tx._deadline  # the step may have begun the transaction
            else:  # an earlier attempt has registered an outdated identity
                await tx._change_step(step_scope.step, payload=execution.payload)
            step_scope.step_databases = (*scope.step_databases, local.database)
            return make_plain(step_scope.step)

        async def finish() -> None:
            await watches.aclose()  # after the flush
            await tx._finish_step(execution)

        token, step_scope = object(), StepScope(scope, UNREGISTERED)
        tx._expect_vote(token, f"the step {declaration.name} is still running")
        try:
            await record_call(scope, "step", f"the step {declaration.name}")
            execution, database = Execution(self, declaration, args, options), declaration.database
            await tx._start_step(execution)
            cluster = await tx._fetch_cluster()
            async with database.open_handle({}) as handle, contextlib.AsyncExitStack() as watches:
                execution.payload["database"] = database.read_name(handle)
                await tx._check_step_database(execution.payload["database"])
                with enter_scope(step_scope):
                    async with self._guard(
                        declaration, handle, UNREGISTERED, tx._deadline, register, finish, cluster=cluster
                    ) as work:
                        if work.verdict == "RUN":
                            work.local.parent = step_scope.step
                            outer = [*tx._list_databases(), *scope.step_databases, *database.list_suspended(handle)]
                            await watch_step(watches, tx._scope, work.local, outer)
                            yield work
                            execution.check_outcome(work.result)
            if work.verdict != "RUN":
                raise Error("TXN_DECIDED", f"the step {declaration.name} was cancelled before it could run")
        except BaseException as error:
            failure = f"the step {declaration.name} has failed with {describe_failure(error)}"
            if tx._scope.failure == HELD_FOR_STEP and not isinstance(error, Error):
                add_note(error, HELD_FOR_STEP)
            elif tx._get_remaining_ms() == 1 and isinstance(error, Exception):
                failure += f" {LATE}"
                add_note(error, f"the step {declaration.name} has failed {LATE}")
            if tx._failed_step is None and step_scope.step is not None and step_scope.step is not UNREGISTERED:
                tx._failed_step = FailedStep.create(step_scope.step.branch, summarize_error(error))
            if isinstance(error, Refused):
                tx._refusals.append(error.status)
            tx._scope.fail(failure, error.status if isinstance(error, Refused | Error) else None)
            raise
        finally:
            tx._accept_vote(token)

    @contextlib.asynccontextmanager
    async def _run_alone(
        self, declaration: Declaration, args: Sequence[Any], options: Mapping[str, Any]
    ) -> AsyncIterator[Work]:
        if declaration.options.require_transaction:
            raise Error(
                "INVALID",
                f"the step {declaration.name} needs a transaction: call it in client.transaction(), or in a request "
                "that an intercepted client has sent in one.  A thread needs the context of that block, as from "
                "asyncio.to_thread() or contextvars.copy_context()",
            )
        step_scope = StepScope(current.get(), Call(xid="", branch=BaseTransaction._draw_step_branch(), op="try"))
        execution = Execution(self, declaration, args, options)
        check_inner_block(f"the database of the step {declaration.name}")
        with enter_scope(step_scope):
            async with declaration.database.open_handle({}) as handle, contextlib.AsyncExitStack() as stack:
                work = await open_work(declaration, handle)
                await stack.enter_async_context(run_transaction(local := work.local))
                with (block := Block(None, is_joined=False)):
                    yield work
                    execution.check_outcome(work.result)
                    if "confirm" in declaration.callbacks:  # nothing else would call it
                        await local.write_changes()
                        result = {RESULT: declaration.store_result(work.result)} if declaration.keeps_result else {}
                        await invoke(declaration, "confirm", work, execution.payload["arguments"] | result)
                    await local.flush()
                    await block.check_servers()
                block.check_failure()
                check_losses(block)

    async def _run_callback(self, declaration: Declaration, call: Call, deadline: float | None = None) -> bool:
        """Return whether a compensation has run, now or earlier."""
        for _ in range(STALE_ATTEMPTS - 1):
            with contextlib.suppress(StaleRows):
                return await self._attempt_callback(declaration, call, deadline)
        return await self._attempt_callback(declaration, call, deadline)

    async def _attempt_callback(self, declaration: Declaration, call: Call, deadline: float | None) -> bool:
        if call.op not in declaration.callbacks:
            raise Error("INVALID", f"the step {declaration.name} has no {call.op}")
        try:
            body = json.loads(call.body)
            payload, kept = (body["payload"], body["result"]) if "resultKind" in body else (body, None)
            stored, context = dict(payload["arguments"]), dict(payload.get("context", {}))
        except (ValueError, LookupError, TypeError) as error:
            raise Error("INVALID", f"the payload is not that of a call of the step {declaration.name}") from error
        database, overwrites = declaration.database, Overwrites(call.xid, call.branch)
        locale, scope = database.restore_locale(payload), StepScope(None, call)
        with self._restore_context(context), locale, enter_scope(scope):
            async with (
                database.open_handle(payload) as handle,
                self._guard(declaration, handle, call, deadline, None, overwrites.check, overwrites) as work,
            ):
                if work.verdict == "EMPTY" or (work.verdict == "RUN" and await has_other_schemas(work, payload)):
                    await self._check_database(payload, database.read_name(handle), work.local.database)
                rows = work.local.rows
                assert rows is not None
                if work.verdict == "RUN" and body.get("resultKind", "JSON") != "JSON" and RECORDS_ONLY not in payload:
                    kept = await rows.read_result(json.loads)
                    if kept is None:
                        raise Error("BUSY", "the step has committed, but neither this call nor its row has its result")
                if work.verdict == "RUN" and call.op == "confirm":
                    await lock_confirms(work.local.database, self._table, call.xid)
                if declaration.runs_callback(work.verdict):
                    await overwrites.lock_rows(work.local)
                    stored |= {RESULT: kept["value"]} if kept is not None and RECORDS_ONLY not in payload else {}
                    names = {*payload.get(_values.NAMES, ()), *(kept or {}).get(_values.NAMES, ())}
                    await invoke(declaration, call.op, work, stored, names)
        if work.verdict in REFUSALS:
            raise Error("CONFLICT", REFUSALS[work.verdict])
        return rows.has_compensated()

    async def _query_caller(self, call: Call, payload: Mapping[str, Any]) -> dict[str, Any] | None:
        """If the caller's row has committed, return the further members of the response.  If not, it is barred."""
        source, query = self._get_database(), dataclasses.replace(make_plain(call), op="query")
        with self._restore_context(payload["context"]):
            async with source.open_handle(payload) as handle:
                if not payload.get("identity"):  # the caller's rollback may have removed the table
                    await create_location(handle, self._table, "", has_table=False)
                async with run_alone(handle) as database:
                    await database.limit_lock_wait()
                    if await (rows := Rows(database, self._table, query)).enter() == "COMMITTED":
                        return {"result": await rows.read_result(json.loads)} if payload.get(HAS_RESULT) else {}
                    await self._check_database(payload, source.read_name(handle), database)
                return None

    async def _check_database(self, payload: Mapping[str, Any], name: str | None, database: Database) -> None:
        """Without its guard row, a step has either not committed, or has done so elsewhere.  Schemas may share one."""
        theirs, identity = payload.get("database"), payload.get("identity")
        if theirs and theirs != name:  # a copy of a database has the same identity
            problem = f"the database {theirs}, but this callback uses {name}"
        elif identity and identity != await read_identity(database, self._table):
            problem = f"another database than this callback, with the identity {identity}"
        else:
            return
        self._locations.forget()  # the identity may have been replaced
        remedy = "check the service's URL, that the tenant is listed as context, and that assent's tables were kept"
        raise Error("FOREIGN", f"the step ran in {problem}: {remedy}")

    def _count_common_segments(self, path: str) -> int:
        """At the ends of `path` and of its URL, since a proxy may change their beginnings."""
        url = urllib.parse.urlsplit(self._url or os.environ.get("ASSENT_SERVICE_URL", ""))
        pairs = zip(urllib.parse.unquote(url.path).rstrip("/").split("/")[::-1], path.split("/")[::-1], strict=False)
        return len(list(itertools.takewhile(lambda pair: pair[0] == pair[1] != "", pairs)))

    def _is_for_mounted(self, prefix: str, name: str) -> bool:
        """Whether the path of a callback, which begins with `prefix`, fits another application of this process."""
        own = self._count_common_segments(prefix)
        others = (
            [one for one in list(all_steps) if name in (CALLER, PROBE, PROCESS, *one._declarations)] if prefix else ()
        )
        return any(one._count_common_segments(prefix) > own for one in others)

    def _is_async(self, name: str, body: bytes) -> bool:
        with contextlib.suppress(ValueError, LookupError, TypeError, RecursionError):  # it is not verified yet
            if name == CALLER:
                return bool(json.loads(body)[IS_ASYNC])
            if name == PROCESS:
                return self._processes[json.loads(body)["name"]].declaration.function.is_async
        return name not in self._declarations or self._declarations[name].function.is_async

    def _verify(self, name: str, request: Request) -> Call:
        url, keys = self._read_settings()
        # An operator may have corrected the URL to another of the step's names, which keeps the signing key.
        own, branch = self._declarations.get(name), read_headers(request).get("branch", "")
        if name == PROCESS:
            with contextlib.suppress(Refused):  # the signature then does not match
                branch = parse_id(read_headers(request), "xid")
        names = [name] if own is None else [own.name, *own.options.former_names]
        derived = [derive_key(key, one, branch).encode() for key in keys for one in names]
        prefix = urllib.parse.unquote(urllib.parse.urlsplit(url).path)
        # Whatever a proxy has done to the path, the node has signed the registered one.
        for candidate in request, dataclasses.replace(request, target=f"/assent/steps/{name}", prefix=prefix):
            with contextlib.suppress(Refused):
                verify_signature(candidate, derived)
                break
        else:
            raise Refused(
                "Assent-Signature is missing, expired, or not that of this step and ASSENT_PROPAGATION_KEY", 401
            )
        return parse_call(request)

    async def _serve_process(self, call: Call) -> Answer:
        body = json.loads(call.body)
        if (process := self._processes.get(body["name"])) is None:
            message = f"this service has no process {body['name']}: import its module"
            if call.op != "callback":
                raise Error("NOT_FOUND", message)
            fields = {"xid": call.xid, "incarnation": call.incarnation or None, "position": len(body["journal"])}
            await post_undecided(self._maintenance._transport.adapt(), ADVANCE, stop={"message": message}, **fields)
        elif call.op == "callback":
            await process.run_function(call, body)
        elif call.op == "compensate":
            await process.run_undo(call, body)
            return Answer(200, DONE, "undone")
        else:
            raise Error("INVALID", f"a process has no {call.op}")
        return Answer(200, DONE)

    async def _respond(self, name: str, request: Request) -> Answer:
        """Serve a callback.  Call it without an event loop unless `_is_async()`."""
        if name == PROBE:
            return Answer(200, json.dumps({"service": self._name_service()}).encode())
        try:
            call = self._verify(name, request)
        except Refused as refusal:
            return Answer(refusal.status, str(refusal).encode())
        with continue_trace(request.headers):
            return await self._serve_call(name, call)

    async def _serve_call(self, name: str, call: Call) -> Answer:
        try:
            if name == CALLER and call.op == "query":
                if (found := await self._query_caller(call, json.loads(call.body))) is None:
                    return Answer(409, ABSENT)
                return Answer(200, encode_plain({"step": "done", **found}).encode())
            if name == PROCESS:
                return await self._serve_process(call)
            if name not in self._declarations:
                raise Error(
                    "NOT_FOUND", f"this service has no step {name}: import its module, or list it in former_names"
                )
            is_undone = await self._run_callback(self._declarations[name], call)
        except Exception as error:
            message = f"the {call.op} of the step {name} has failed with {describe_failure(error)}"
            log.error("%r, for %r", message, call.xid, exc_info=None if isinstance(error, Error) else error)
            return Answer(500, message.encode())
        return Answer(200, DONE, "" if call.op != "cancel" else "undone" if is_undone else "none")


async def open_work(declaration: Declaration, handle: object, deadline: float | None = None) -> Work:
    local = await open_local(handle, deadline)
    given = local.database.connection if is_connector(handle) else handle
    return Work(local, (given,) if declaration.database.passes_handle else ())


async def has_other_schemas(work: Work, payload: Mapping[str, Any]) -> bool:
    """Whether the session of a callback translates the names of schemas in another way than that of its step."""
    theirs = payload.get("translatedSchemas")
    return theirs is not None and theirs != (await work.local.read_schemas()).get("translatedSchemas")


async def invoke(
    declaration: Declaration, op: str, work: Work, stored: Mapping[str, Any], names: Collection[str] = ()
) -> None:
    callback = declaration.callbacks[op]
    call = functools.partial(
        callback.call, *work.handles, **declaration.load_arguments(op, stored, work.verdict == "RUN", names)
    )
    declaration.check_outcome(callback, await call() if callback.is_async else call_application(call))
