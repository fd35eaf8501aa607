"""One run of a process's function: it replays the journal, and then adds to it until the process must wait.

Each operation beyond the journal is one request, which also reports the commit of the call before it.  Whatever ends
the run raises `Stop` through the function.  The cluster holds all state, so the next run starts from the beginning.
"""

import contextlib
import datetime
import functools
import math
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple, NoReturn

from .._base import clock
from .._base.blocking import call_application, identify_caller, shield
from .._base.call import Call
from .._base.integrations import find_integration
from .._base.json import name_fields
from .._databases.failures import is_caused_by
from .._errors import Error, OutcomeUnknown, Refused, log
from .._protocol.requests import format_reason
from .._protocol.transport import Transport
from .._steps import values as _values
from .._steps.declaration import MARK, Function, check_name
from .._steps.serving import ADVANCE
from .._steps.steps import Steps
from .._transactions.decided import run_caller
from .call import Attempt, CallTransaction, describe_error
from .declaration import ProcessDeclaration, Signal
from .slots import Slots
from .step_call import StepTransaction, find_step
from .values import (
    EPOCH,
    MILLISECOND,
    Duration,
    convert_duration,
    refuse_sets,
    restore_floats,
    store_value,
)

RUN_SECONDS = 3.0
REFUSALS = "LIMIT", "TOO_LARGE", "INVALID"  # of an operation that the cluster will not take from this code
OVERTAKEN = "CONFLICT", "TXN_DECIDED"  # by another run or a cancellation
NO_SESSION = "a call needs a Django database or a session of SQLAlchemy, and not the connection of a driver"
ELSEWHERE = "only the function of a process may use its run: not a called function, another task or another thread"


class CallFailed(Exception):
    """The call `name` has failed for good, and its steps have been compensated.

    `refused` is true if it was refused, and false if it has failed until the limit that `retry` has set.
    """

    def __init__(self, name: str, message: str, refused: bool) -> None:
        super().__init__(name, message, refused)
        self.name, self.message, self.refused = name, message, refused

    def __str__(self) -> str:
        return f"the call {self.name} has {'been refused' if self.refused else 'failed'}: {self.message}"


class SignalTimeout(Exception):
    """The signal `name`, for which a process has waited, has not arrived in time."""

    def __init__(self, name: str) -> None:
        super().__init__(name)
        self.name = name

    def __str__(self) -> str:
        return f"the signal {self.name} has not arrived in time"


DECISIONS = Refused, CallFailed, SignalTimeout  # which undo a process; any other exception stops it


class Stop(BaseException):
    """Ends the run, and not the process.  If the function catches it, each further operation raises it again."""


class Callee(NamedTuple):
    function: Function
    takes_handle: bool


@functools.lru_cache(maxsize=1024)
def inspect_callee(function: Callable[..., Any], passes_handle: bool) -> Callee:
    """A step opens a session of its own."""
    if (step := getattr(function, MARK, None)) is not None:
        return Callee(step.function, takes_handle=False)
    return Callee(Function(function, passes_handle, handle="the session of the call"), passes_handle)


class Operation(NamedTuple):
    kind: str
    names: tuple[str, ...] = ("",)  # of which its entry has one

    def __str__(self) -> str:
        names = " or ".join(self.names)
        texts = {"call": f"a call of {names}", "wait": f"a wait for {names}", "end": names}
        return texts.get(self.kind, f"a {self.kind}")

    def explain_mismatch(self, entry: Mapping[str, Any]) -> str:
        """Empty if it fits that entry of the journal."""
        stored = Operation(entry["kind"], (entry.get("name") or "",))
        fits = stored.kind == self.kind and stored.names[0] in self.names
        return "" if fits else f"the journal has {stored}, but the code has {self}"


class BaseRun:
    xid: str
    """The id of the process."""
    version: int
    """The version that was declared when the process was started."""
    now: datetime.datetime
    """When the last wait or sleep has ended, or else when the process has started.  It is the same in each run."""

    def __init__(
        self, steps: Steps, declaration: ProcessDeclaration, transport: Transport, call: Call, body: Mapping[str, Any]
    ) -> None:
        self.xid, self.version, self.now = call.xid, body["version"], EPOCH + body["startedMs"] * MILLISECOND
        self._steps, self._declaration, self._transport = steps, declaration, transport
        self._incarnation, self._input = call.incarnation, body.get("input")
        self._journal: list[Mapping[str, Any]] = list(body["journal"])
        self._position = 0  # of the function's next operation
        self._committed: dict[str, Any] | None = None  # the call that the next request concludes
        self._owner, self._pause_at = identify_caller(), clock.monotonic() + RUN_SECONDS
        self._is_stopped = self._is_busy = False
        self._step_prefix = f"step-{body.get('startId')}"
        # By position: how often a call of one step has been replaced.
        self._rounds = {len(self._journal): body.get("round", 0)}
        self._current: Mapping[str, Any] | None = None  # in a check: what the process is doing, or else empty
        self._unawaited: dict[object, str] = {}  # the operations that an async function has created and not begun
        self._slots: Slots | None = None  # if it has one of them
        self._is_turned_away = False  # for lack of a slot
        self._misfit = ""  # why the code cannot go on with this process

    def _stop(self, misfit: str = "") -> NoReturn:
        if not self._is_stopped:
            self._is_stopped, self._misfit = True, misfit
        raise Stop(misfit)

    async def _post(self, operation: Mapping[str, Any]) -> dict[str, Any]:
        fields = name_fields(xid=self.xid, incarnation=self._incarnation or None, committed=self._committed)
        committed, self._committed = self._committed, None
        try:
            fields |= {"position": len(self._journal), **operation}
            return await self._transport.request("POST", ADVANCE, fields, due=math.inf)
        except Error as error:
            if error.code in REFUSALS:  # the refusal may have preceded it
                self._committed = committed
            raise

    async def _advance(self, **operation: Mapping[str, Any]) -> dict[str, Any]:
        """After any failure the run stops, and the cluster runs the function again if the process can move."""
        try:
            return await self._post(operation)
        except (Error, OutcomeUnknown) as error:
            code = getattr(error, "code", "")
            if code in REFUSALS and operation.keys() - {"failed", "stop"}:
                self._stop(f"at position {len(self._journal)}, the cluster has refused the operation: {error}")
            elif code not in OVERTAKEN:
                log.warning("a run of the process %r has stopped, and is left to the cluster: %s", self.xid, error)
            self._stop()

    def _check_progress(self) -> None:
        if self._is_stopped:
            self._stop()
        for method in list(self._unawaited.values()):
            self._stop(f"at position {self._position}, run.{method}() was called, but not awaited")

    @contextlib.contextmanager
    def _operate(self) -> Iterator[None]:
        """Surrounds an operation.  If a cancellation interrupts it, the function cannot know its outcome."""
        if self._is_busy or identify_caller() is not self._owner:
            self._stop(f"at position {self._position}, {ELSEWHERE}")
        self._check_progress()
        self._is_busy = True
        try:
            yield
        except BaseException as error:
            self._is_stopped |= not isinstance(error, Exception)
            raise
        finally:
            self._is_busy = False

    def _is_new(self, operation: Operation) -> bool:
        """Whether it is beyond the journal.  Stop if the journal has something else, or if this run is a check."""
        is_new, current = self._position == len(self._journal), self._current
        if not is_new and (mismatch := operation.explain_mismatch(self._journal[self._position])):
            self._stop(f"at position {self._position}, {mismatch}")
        if is_new and current is not None:
            mismatch = operation.explain_mismatch(current) if current.get("kind") in ("wait", "sleep") else ""
            self._stop(mismatch and f"at position {self._position}, {mismatch}")
        return is_new

    def _take_entry(self) -> Mapping[str, Any]:
        self._position += 1
        return self._journal[self._position - 1]

    async def _pass_position(self, operation: Operation, **request: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return the entry of a wait, sleep or commit.  Stop until the cluster has one."""
        if self._is_new(operation):
            if (entry := (await self._advance(**request)).get("entry")) is None:
                self._stop()
            self._journal.append(restore_floats(entry))
        return self._take_entry()

    def _load_value(self, entry: Mapping[str, Any], kind: Any) -> Any:
        try:
            return refuse_sets(_values.load(entry.get("value"), kind))
        except _values.Mismatch as mismatch:
            self._stop(f"at position {self._position - 1}, the value of {entry['name']} does not fit: {mismatch}")

    async def _sleep(self, limit: Mapping[str, int]) -> None:
        with self._operate():
            self.now = EPOCH + (await self._pass_position(Operation("sleep"), wait=limit))["atMs"] * MILLISECOND

    async def _wait(self, given: Sequence[Signal[Any]], limit: Mapping[str, int]) -> tuple[Signal[Any], Any]:
        if not (signals := {self._declaration.find_signal(one).name: one for one in given}):
            raise TypeError("wait_any() needs at least one signal")
        declared = [self._declaration.signals[name]._describe() for name in signals]
        with self._operate():
            named = declared[0] if len(declared) == 1 else {"any": declared}
            entry = await self._pass_position(Operation("wait", (*signals,)), wait={**named, **limit})
            self.now = EPOCH + entry["atMs"] * MILLISECOND
            if entry["outcome"] == "timeout":
                raise SignalTimeout(given[0].name)
            kind = self._declaration.signals[entry["name"]].kind
            return signals[entry["name"]], None if kind is None else self._load_value(entry, kind)

    async def _commit(self, cancellable: bool) -> None:
        with self._operate():
            await self._pass_position(Operation("commit"), commit={"cancellable": bool(cancellable)})

    async def _restart(self, args: Sequence[Any], options: Mapping[str, Any]) -> NoReturn:
        with self._operate():
            try:
                stored = self._declaration.store_input(args, options)
            except (Error, TypeError) as error:
                self._stop(f"at position {self._position}, the process cannot restart: {error}")
            self._is_new(Operation("restart"))
            await self._advance(restart={"input": stored, "version": self._declaration.version})
            self._stop()

    async def _call(
        self,
        function: Callable[..., Any],
        args: Sequence[Any],
        name: str | None,
        timeout: Duration | None,
        retry: Duration | None,
    ) -> Any:
        with self._operate():
            name = check_name(getattr(function, "__name__", None) if name is None else name, "call")
            callee = inspect_callee(function, self._declaration.database.passes_handle)
            if callee.function.is_async != self._declaration.function.is_async:
                raise TypeError(f"{callee.function.name} and its process must both be async, or neither")
            kind = callee.function.result_type
            if self._position == len(self._journal):
                callee.function.bind(args, {})
            if self._is_new(Operation("call", (name,))):
                if self._committed is not None and clock.monotonic() > self._pause_at:
                    self._stop()
                fields = name_fields(name=name, timeout_ms=convert_duration(timeout), retry_ms=convert_duration(retry))
                await self._take_slot()
                await self._run_call(function, callee, args, fields)
            if (entry := self._take_entry())["outcome"] == "failure":
                raise CallFailed(name, entry.get("message", ""), bool(entry.get("refused")))
            return self._load_value(entry, kind)

    async def _take_slot(self) -> None:
        """It is kept until the end of the run.  A process whose pool has no limit has slots of its own."""
        if self._slots is not None:
            return
        database, known = self._declaration.database, self._steps._run_slots
        key = database.source if (connections := database.count_connections()) else self._declaration
        slots = known.get(key) or known.setdefault(key, Slots(connections))
        if not await slots.acquire():
            self._is_turned_away = True
            self._stop()
        self._slots = slots

    async def _run_call(
        self, function: Callable[..., Any], callee: Callee, args: Sequence[Any], fields: Mapping[str, Any]
    ) -> None:
        """Add its result to the journal, or stop."""
        tx: Attempt | None = None
        name, database = fields["name"], self._declaration.database
        try:
            if (step := find_step(function)) is not None:
                branch = f"{self._step_prefix}-{self._position}-{self._rounds.get(self._position, 0)}"
                tx = StepTransaction(self._transport, step, branch, fields, lambda own: self._advance(step=own))
                await tx.run(args)
            else:
                async with database.open_caller() as handle:
                    if (integration := find_integration(handle)) is None:
                        raise Error("UNSUPPORTED", NO_SESSION)
                    caller = integration.open_caller(handle, self._steps if database.passes_handle else None)
                    tx = CallTransaction(self._transport, caller, fields, lambda call: self._advance(call=call))
                    work = functools.partial(function, *([handle] if callee.takes_handle else []), *args)
                    async with run_caller(tx):
                        result = await work() if callee.function.is_async else call_application(work)
                        tx.store_result(name, result, [callee.function.result_type])
        except BaseException as error:
            if tx is None or not tx.has_committed:
                await self._report_failure(name, tx, error)
            if not isinstance(error, Exception):
                raise
            log.exception(
                "the call %s of the process %r has committed, but one of its hooks has failed", name, self.xid
            )
        finally:
            if tx is not None and tx.has_committed:
                self._committed = tx.identify() | {"result": tx.result}
                self._journal.append({"kind": "call", "name": name, "outcome": "result", "value": tx.result})
        if self._is_stopped:  # the called function has caught that
            self._stop()

    async def _report_failure(self, name: str, tx: Attempt | None, error: BaseException) -> NoReturn:
        """The function gets the failure in a later run, after the compensation."""
        failed = tx.describe_failure(error) if tx is not None and tx.has_failed else None
        if isinstance(error, Exception) and not (failed and failed["refused"]):
            log.error("the call %s of the process %r has failed", name, self.xid, exc_info=error)
        if failed is not None:
            with shield():
                await self._advance(failed=failed)
        if not isinstance(error, Exception):
            raise error
        if tx is not None and tx.root.is_begun:
            self._stop()
        self._stop(f"at position {self._position}, the call {name} cannot begin: {describe_error(error)}")

    async def _run_function(self) -> dict[str, Any]:
        """Return the request's `end`."""
        function = self._declaration.function
        if newer := self._declaration.explain_version(self.version):
            self._stop(newer)
        try:
            work = functools.partial(function.call, self, **self._declaration.load_input(self._input or {}))
        except _values.Mismatch as mismatch:
            self._stop(f"at position 0, the input does not fit {function.name}: {mismatch}")
        try:
            result = await work() if function.is_async else call_application(work)
        except Exception as error:
            if not self._is_stopped and not is_caused_by(error, DECISIONS):
                log.exception("the function of the process %r has failed", self.xid)
                self._stop(f"at position {self._position}, the function has raised {describe_error(error)}")
            self._check_progress()
            self._is_new(Operation("end", (f"raised {describe_error(error)}",)))
            return {"failure": describe_error(error)}
        self._check_progress()
        try:
            if self._position == len(self._journal):
                result = store_value("the result of the process", result, [function.result_type])
        except Error as error:
            self._stop(f"at position {self._position}, {error.message}")
        self._is_new(Operation("end", ("returned",)))
        return {"result": result}

    async def _check(self, current: Mapping[str, Any]) -> str:
        """Replay the journal without any effect.  Return why the process would stop, or nothing."""
        self._current = current
        with contextlib.suppress(Stop):
            await self._run_function()
        self._is_stopped = True
        return self._misfit

    async def _execute(self) -> None:
        try:
            await self._advance(end=await self._run_function())
        except* Stop:
            pass
        finally:
            self._is_stopped = True
            if self._slots is not None:
                self._slots.release()
            if self._misfit:
                log.error("the process %r cannot go on: %s", self.xid, self._misfit)
            if self._misfit or self._committed is not None:
                with shield(), contextlib.suppress(Stop):
                    await self._advance(**({"stop": {"message": format_reason(self._misfit)}} if self._misfit else {}))
