"""A declared process as its application uses it: to start, signal, cancel and read one.

The first three are a row of the outbox in a transaction of the application, and otherwise a request.
"""

import builtins
import copy
import dataclasses
import math
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from typing import Any, Concatenate, Protocol, Self, cast, overload

from .._base import clock
from .._base.blocking import run
from .._base.harness import harness
from .._base.integrations import install_integrations, list_integrations
from .._base.json import encode, name_fields
from .._base.keys import derive_key
from .._base.scope import current
from .._errors import Error
from .._outbox.message import Message, check_fields
from .._outbox.outbox import AsyncOutbox, BaseOutbox, Outbox, delay_commit
from .._protocol.requests import format_reason
from .._protocol.state import Poll, limit_wait_ms
from .._protocol.transport import quote
from .._steps import values as _values
from .._steps.declaration import PROCESS
from .._steps.steps import Steps
from .._transactions.client import AsyncClient, BaseClient, Client
from .declaration import ProcessDeclaration, Signal
from .handles import AsyncRun, Run
from .service import ProcessService
from .values import CONTEXT_BYTES_MAX, check_id, check_size, restore_floats, store_value

Statuses = str | Sequence[str] | None

ENDED = "COMMITTED", "ROLLED_BACK"
OPEN = "ACTIVE", "SUSPENDED"
PAGE_ROWS = 200
IN_STEP = "a step cannot {} a process, because its rollback could not undo that: let the caller do it"
UNSHARED = (
    "{0}() is called inside {1}, and would not share its outcome: pass that transaction as in "
    "process.using(session).{0}(), or declare a deliberate request with assent.outside()"
)
NOT_TAKEN = (
    "take_steps needs a start in the local transaction of a block with decided_by, outside any step, call or undo, and "
    "only one process can take the steps of that block"
)
NO_OUTBOX = (
    "{}() in a transaction writes a row of the outbox: declare the process with an Outbox in place of the client, or "
    "call it after the commit"
)


@dataclasses.dataclass(frozen=True)
class ProcessState[T]:
    """`status` is ACTIVE or SUSPENDED until the process is decided, and at the end COMMITTED or ROLLED_BACK."""

    xid: str
    status: str
    version: int
    result: T | None
    """What the function has returned, once it has.  None if an operator has finished the process."""
    journal: Sequence[Mapping[str, Any]]
    """The calls, waits and sleeps that have ended, each with its `kind`, `name` and `outcome`."""
    current: Mapping[str, Any] | None
    """The `kind` and `name` of the open position, and the `untilMs` of a wait."""
    outcome: str
    reason: str
    """Why it is rolled back."""
    error: str
    """The last error, which may be what keeps it from going on."""


@dataclasses.dataclass(frozen=True)
class ListedProcess:
    xid: str
    status: str
    business_key: str


@dataclasses.dataclass(frozen=True)
class StoppingProcess:
    """An open process that the code of this instance would stop."""

    xid: str
    message: str


class BaseProcess[T]:
    def __init__(self, steps: Steps, declaration: ProcessDeclaration, sender: BaseOutbox[Any] | BaseClient) -> None:
        self.name = declaration.name
        self._steps, self._declaration, self._transport = steps, declaration, sender._transport
        self._outbox = sender if isinstance(sender, BaseOutbox) else None
        self._transaction: object = None
        self._labels: dict[str, Any] = {}
        self._takes_steps = False

    def using(
        self,
        transaction: object = None,
        *,
        business_type: str | None = None,
        business_key: str | None = None,
        owner: str | None = None,
        take_steps: bool = False,
    ) -> Self:
        """Return this process for the open `transaction`, a SQLAlchemy session or the alias of a Django database.

        Its starts, signals and cancellations commit with that transaction.  The keywords label the processes it starts.

        With `take_steps`, a start in a block with `decided_by` takes over all steps of that block.  They are then
        confirmed or compensated with the process.
        """
        check_fields(labels := name_fields(business_type=business_type, business_key=business_key, owner=owner))
        other = copy.copy(self)
        other._transaction = self._transaction if transaction is None else transaction
        other._labels, other._takes_steps = self._labels | labels, self._takes_steps or take_steps
        return other

    def _find_transaction(self, verb: str) -> object:
        """That of the application, or None if a request is right."""
        scope = current.get()
        if self._transaction is None and scope is not None and scope.is_deliberate:
            return None
        if scope is not None and scope.step is not None and scope.step.op == "try":
            raise Error("INVALID", IN_STEP.format(verb))
        if self._transaction is not None:
            return self._transaction
        tx = scope and scope.tx
        if (handle := (tx and tx._get_decider()) or self._declaration.database.find_transaction()) is not None:
            return handle
        if scope is not None and scope.block is not None and scope.block.is_open:
            raise Error("INVALID", UNSHARED.format(verb, "a block of assent"))
        for name, _ in (found for integration in list_integrations() for found in integration.list_enclosing()):
            raise Error("INVALID", UNSHARED.format(verb, name))
        return None

    async def _send(self, verb: str, fields: dict[str, Any]) -> dict[str, Any]:
        """Return the response, which is empty for a row."""
        key = f"process:{check_id('the id of a process', fields['xid'])}"
        if (transaction := self._find_transaction(verb)) is not None and self._outbox is None:
            raise Error("INVALID", NO_OUTBOX.format(verb))
        scope, takes_steps = current.get(), verb == "start" and self._takes_steps
        if takes_steps:
            if (
                scope is None
                or scope.step is not None
                or (tx := scope.tx) is None
                or not tx._can_hand_over(transaction)
            ):
                raise Error("INVALID", NOT_TAKEN)
            fields["takes"] = tx.xid
        if harness.recording is not None:
            harness.recording._add_command(verb, self.name, fields)
        if transaction is None or self._outbox is None:
            return {} if harness.is_offline() else await self._transport.request("POST", f"process/{verb}", fields)
        message = Message(
            f"process:{verb}", encode(fields), key, {}, {}, refusal=IN_STEP.format(verb), is_independent=True
        )
        self._outbox._add_trace(message.fields)
        await self._outbox._write(transaction, message, has_key=True)
        if takes_steps and scope is not None and scope.tx is not None:
            scope.tx._note_handover(scope)
        return {}

    async def _start(self, xid: str, args: Sequence[Any], options: Mapping[str, Any]) -> bool | None:
        declaration, stored = self._declaration, self._declaration.store_input(args, options)
        context = {**declaration.database.store_locale(), **declaration.database.store_tenant()}
        context["context"] = self._steps._store_context(store_value)
        fields = {"xid": xid, "name": self.name, "version": declaration.version, "input": stored, **self._labels}
        if not harness.is_offline():
            url, keys = self._steps._read_settings()
            fields |= {"url": f"{url}/assent/steps/{PROCESS}", "signingKey": derive_key(keys[0], PROCESS, xid)}
        fields["context"] = check_size("the context of the process", context, CONTEXT_BYTES_MAX)
        fields["hasUndo"] = None in declaration.undos
        fields["signals"] = [one._describe() | one._describe_for_operators() for one in declaration.signals.values()]
        fields |= name_fields(undo_name=declaration.undo_name)
        return (await self._send("start", fields)).get("created")

    async def _signal(self, xid: str, signal: Signal[Any], value: object, signal_id: str | None) -> str | None:
        signal = self._declaration.find_signal(signal)
        fields = name_fields(xid=xid, value=self._declaration.store_signal(signal, value))
        fields |= signal._describe()
        if signal_id is not None:
            fields["id"] = check_id("the id of a signal", signal_id)
        return (await self._send("signal", fields)).get("fate")

    async def _cancel(self, xid: str, reason: str) -> None:
        await self._send("cancel", {"xid": xid, "reason": format_reason(reason) or "cancelled"})

    async def _fetch_state(self, xid: str, wait: float) -> ProcessState[T]:
        path, deadline = f"process/{quote(check_id('the id of a process', xid))}", clock.monotonic() + wait
        poll = Poll(deadline)
        while True:
            try:
                fields = name_fields(wait_ms=limit_wait_ms(max(0, deadline - clock.monotonic())))
                found = await self._transport.request("GET", path, fields, due=math.inf)
            except Error as error:
                if error.code != "TXN_NOT_FOUND" or not await poll.pause():  # its start may yet commit
                    raise
            else:
                if found["status"] in ENDED or found.get("outcome") == "IN_DOUBT" or not await poll.pause():
                    return self._parse_state(restore_floats(found))

    async def _fetch_page(self, query: dict[str, Any]) -> Sequence[ListedProcess] | None:
        """Advance `query` to the next page.  None after the last one."""
        if query.get("after", "") is None:
            return None
        page = await self._transport.request("GET", "transactions", query)
        query["after"] = page.get("next")
        return [ListedProcess(one["xid"], one["status"], one.get("businessKey") or "") for one in page["transactions"]]

    def _make_query(self, business_key: str | None, status: Statuses, signal: Signal[Any] | None) -> dict[str, Any]:
        statuses = status if status is None or isinstance(status, str) else ",".join(status)
        name = None if signal is None else self._declaration.find_signal(signal).name
        filters = name_fields(business_key=business_key, status=statuses, signal=name)
        return {"process": self.name, "order": "oldest", "archive": False, "limit": PAGE_ROWS, **filters}

    async def _check(self) -> list[StoppingProcess]:
        query, service, found = self._make_query(None, OPEN, None), self._steps._processes[self.name], []
        while (page := await self._fetch_page(query)) is not None:
            for listed in page:
                try:
                    view = restore_floats(await self._transport.request("GET", f"process/{quote(listed.xid)}", {}))
                except Error as error:
                    if error.code != "TXN_NOT_FOUND":
                        raise
                    continue
                is_running = view["status"] in OPEN and (view.get("current") or {}).get("kind") != "restart"
                if is_running and (message := await service.check_function(view)):
                    found.append(StoppingProcess(listed.xid, message))
        return found

    def _parse_state(self, found: Mapping[str, Any]) -> ProcessState[T]:
        xid, result = found["xid"], None
        if found["name"] != self.name:
            raise Error("CONFLICT", f"{xid} is a process of the name {found['name']}, and not of {self.name}")
        try:
            if found["status"] in ("COMMITTING", "COMMITTED") and found.get("result") is not None:
                result = _values.load(found.get("result"), self._declaration.function.result_type)
        except _values.Mismatch as mismatch:
            raise Error("INVALID", f"the result of the process {xid} does not fit: {mismatch}") from mismatch
        texts = {name: found.get(name) or "" for name in ("outcome", "reason", "error")}
        return ProcessState(
            xid, found["status"], found["version"], result, found["journal"], found.get("current"), **texts
        )


class AsyncProcess[**P, T](BaseProcess[T]):
    """`Process` for asyncio."""

    @delay_commit
    async def start(self, xid: str, /, *args: P.args, **options: P.kwargs) -> bool | None:
        return await self._start(xid, args, options)

    @delay_commit
    async def signal[V](
        self, xid: str, signal: Signal[V], value: V | None = None, *, id: str | None = None
    ) -> str | None:
        return await self._signal(xid, signal, value, id)

    @delay_commit
    async def cancel(self, xid: str, reason: str = "") -> None:
        await self._cancel(xid, reason)

    async def status(self, xid: str, *, wait: float = 0) -> ProcessState[T]:
        return await self._fetch_state(xid, wait)

    async def check(self) -> builtins.list[StoppingProcess]:
        return await self._check()

    async def list(
        self, *, business_key: str | None = None, status: Statuses = None, waiting_for: Signal[Any] | None = None
    ) -> AsyncIterator[ListedProcess]:
        query = self._make_query(business_key, status, waiting_for)
        while (page := await self._fetch_page(query)) is not None:
            for listed in page:
                yield listed


class Process[**P, T](BaseProcess[T]):
    """What `assent.process()` makes of a function.

    In a block with `decided_by`, a call of a process or Django's `atomic()`, and after `using()`, the methods that
    change a process commit with that transaction, need no cluster, and return None.

    Those methods are refused in a step.  Without `using()`, they are also refused in any other block of assent, and
    while a transaction of SQLAlchemy has uncommitted writes.  In `assent.outside()` they send a request, which no
    rollback takes back.
    """

    def start(self, xid: str, /, *args: P.args, **options: P.kwargs) -> bool | None:
        """Start it with the function's arguments, unless the id `xid` has been started.  Return whether it is new."""
        return run(self._start(xid, args, options))

    def signal[V](self, xid: str, signal: Signal[V], value: V | None = None, *, id: str | None = None) -> str | None:
        """Return STORED, REPEATED, UNDONE, DISCARDED or FLAGGED.  Signals with the same name and `id` count once."""
        return run(self._signal(xid, signal, value, id))

    def cancel(self, xid: str, reason: str = "") -> None:
        """Undo it.  The error is TXN_DECIDED if its function has returned."""
        run(self._cancel(xid, reason))

    def status(self, xid: str, *, wait: float = 0) -> ProcessState[T]:
        """Get its progress, after waiting up to `wait` seconds for its end.

        While the cluster is down, it fails as quickly as a step.
        """
        return run(self._fetch_state(xid, wait))

    def check(self) -> builtins.list[StoppingProcess]:
        """Replay the cluster's open processes with this code, without any effect, and return those that would stop."""
        return run(self._check())

    def list(
        self, *, business_key: str | None = None, status: Statuses = None, waiting_for: Signal[Any] | None = None
    ) -> Iterator[ListedProcess]:
        """Those that match all given filters, from the oldest.  `status` may be several."""
        query = self._make_query(business_key, status, waiting_for)
        while (page := run(self._fetch_page(query))) is not None:
            yield from page


class Decorator(Protocol):
    def __call__[**P, T](self, function: Callable[Concatenate[Run, P], T], /) -> Process[P, T]: ...


class AsyncDecorator(Protocol):
    def __call__[**P, T](self, function: Callable[Concatenate[AsyncRun, P], Awaitable[T]], /) -> AsyncProcess[P, T]: ...


def declare_process(steps: Steps, sender: object, declaration: ProcessDeclaration) -> Any:
    function = declaration.function
    if not isinstance(sender, (AsyncOutbox, AsyncClient) if function.is_async else (Outbox, Client)):
        kinds = "an AsyncOutbox or AsyncClient" if function.is_async else "an Outbox or Client"
        raise TypeError(f"the process {function.name} needs {kinds}, not {type(sender).__name__}")
    install_integrations()
    steps._add_process(ProcessService(steps, declaration, sender._transport))
    declared: BaseProcess[Any] = (AsyncProcess if function.is_async else Process)(steps, declaration, sender)
    declared.__doc__ = function.call.__doc__
    return declared


@overload
def process(
    steps: Steps,
    sender: Outbox | Client,
    /,
    *,
    signals: Sequence[Signal[Any]] = (),
    undo: Callable[..., Any] | None = None,
    name: str | None = None,
    version: int = 0,
) -> Decorator: ...
@overload
def process(
    steps: Steps,
    sender: AsyncOutbox | AsyncClient,
    /,
    *,
    signals: Sequence[Signal[Any]] = (),
    undo: Callable[..., Any] | None = None,
    name: str | None = None,
    version: int = 0,
) -> AsyncDecorator: ...
def process(
    steps: Steps,
    sender: object,
    /,
    *,
    signals: Sequence[Signal[Any]] = (),
    undo: Callable[..., Any] | None = None,
    name: str | None = None,
    version: int = 0,
) -> Decorator | AsyncDecorator:
    """Declare a function as a process of the service that has `steps`.  Its first parameter gets a `Run`.

    sender   the outbox of that database.  With only a client, no transaction can start, signal or cancel the process
    signals  those for which it may wait
    undo     undoes the work that has committed with the start.  It takes a session, and any of the arguments by name
    version  is recorded at each start, so that changed code can tell the older processes by `run.version`.  An
             instance leaves the processes of a higher version to others

    The database of `steps` must give sessions of SQLAlchemy.  On SQLite, which has no outbox, pass the client as
    `sender`.  `name` is by default that of the function.

    Only `Refused`, `CallFailed` and `SignalTimeout` undo the process when they leave its function, also as the explicit
    cause of another exception.  Any other exception stops it until its code is corrected.  An undo follows the rules of
    a compensation.  It is also a caller, so it can call steps and listed services.  Runs and undos get the tenant, the
    `decimal` context, and Django's time zone and language of the start.

    Arguments, results and values have the types of a step's arguments, and are restored by their annotations.  A value
    that would not come back equal is refused.  A result without an annotation must be plain JSON.  A set is refused,
    because its order differs between interpreters.  While processes run, keep the order of a named tuple and the
    numbers of an enum, and declare a parameter or field that you delete with `assent.removed()`.

    An instance makes as many calls at a time as its database's pool has connections, and the other runs wait in the
    cluster.  Without a limited pool, it makes ten for each declared process.
    """
    if not isinstance(steps, Steps):
        raise TypeError(f"the first argument of process() must be an assent.Steps, not {type(steps).__name__}")

    def declare(function: Callable[..., Any]) -> Any:
        declaration = ProcessDeclaration(function, steps._get_database(), name, version, signals, undo)
        return declare_process(steps, sender, declaration)

    return cast(Decorator, declare)
