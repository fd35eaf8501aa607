"""A participant's handler, whose response decides whether its guarded block commits.

    handler:  enter --- work --- end of the block --- return 2xx -------------------- commit
                                        |         '-- return or raise anything else -- roll back
                                        '-- the connection is needed, or is not ours to keep --- commit

In the last case an unsuccessful response contradicts the commit, and the branch is reported to the guard.
"""

import asyncio
import concurrent.futures
import contextlib
import contextvars
import dis
import enum
import functools
import inspect
import json
import sys
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Coroutine, Iterable, Iterator
from types import CodeType
from typing import Any, Literal, NamedTuple

from .._diagnostics.error_responses import read_status
from .._errors import Refused, add_note
from .blocking import identify_caller, is_blocking, run
from .handler_scope import View, find_handler_scope, watch_call
from .scope import Block, current, enter_scope, log, warn_once

Result = Literal["SUCCESS", "ONGOING", "FAILURE", "ERROR"]  # after the last, the coordinator repeats the call
# Returns the status and the body of a handler's result.  The body is bytes, or a value that is sent as JSON.
Describe = Callable[[Any], tuple[int, object]]

WATCHED_BYTES_MAX = 1 << 20
FINAL_OPS = "compensate", "cancel", "confirm"
UNGUARDED = (
    "a handler reports success for the operation {!r} without having entered the guard, so that work counts as done: "
    "cache no response, respond with an error if it cannot be done yet, and leave it to the guard whether there is any"
)
UNDECLARED = (
    "assent.Refused becomes the response only in a view with @participant, or in FastAPI with Incoming.  Elsewhere, "
    "catch it and respond with its `status`: after 500, the coordinator repeats the call"
)
PARTIAL = (
    "a handler returns 425 or ONGOING from within its guarded block, which commits, so a repetition skips the rest: "
    "raise assent.Refused(status=425) to roll back, or respond after the block if its work is complete"
)


class UnsuccessfulResponse(Exception):
    """Its name is the reason of a rollback."""


def classify_response(status: int, body: object) -> Result:
    """As the coordinator does (docs/reference/participant-protocol.md), except that 202 accepts the work."""
    if isinstance(body, bytes):
        text = body.strip().decode(errors="replace") if b"FAILURE" in body or b"ONGOING" in body else ""
        try:
            body = json.loads(text) if text.startswith(("{", '"')) else text
        except ValueError:
            body = text
    values = (body.get("dtm_result"), body.get("result")) if isinstance(body, dict) else (body,)
    words = [
        word.value if isinstance(word, enum.Enum) else word for word in values if isinstance(word, str | enum.Enum)
    ]
    if status == 425 or "ONGOING" in words:
        return "ONGOING"
    if status == 409 or "FAILURE" in words:
        return "FAILURE"
    return "SUCCESS" if 200 <= status < 300 else "ERROR"


class FinalResponse:
    """Compares the response that leaves the framework, after exception handlers and middleware, with the work."""

    KEY = "assent.response"  # in a WSGI environment or an ASGI scope
    REFUSAL = "the response reports success, but its work has not committed: respond to an exception with an error"

    def __init__(self) -> None:
        self.uncommitted: dict[object, bool] = {}  # by database, whether the block is strict
        self.has_block = False
        self.has_succeeded = False  # its handler has reported that the work is done
        self.committed: list[Callable[[], None]] = []  # each reports a refusal that its handler has not made
        self.first_blocks: dict[object, Handler | None] = {}  # by guard table and database, those that have run

    def __bool__(self) -> bool:
        return bool(self.uncommitted or self.committed)

    def must_fail(self, status: int, body: object) -> bool:
        """Without `strict`, the application may have meant a failed block to count as done."""
        result = classify_response(status, body)
        for report in self.committed if result == "FAILURE" else ():
            report()
        if not self.uncommitted or result != "SUCCESS" or status == 202:  # another thread may be doing the work
            return False
        log.error("%s", self.REFUSAL)
        return any(self.uncommitted.values())

    def watch_stream(self, status: int, parts: Iterable[bytes]) -> Iterator[bytes]:
        """Its body is known only after the commit, and may still refuse the call."""
        body = bytearray()
        for part in parts:
            body += part[: WATCHED_BYTES_MAX - len(body)]
            yield part
        self._check_stream(status, body)

    async def watch_async_stream(self, status: int, parts: AsyncIterable[bytes]) -> AsyncIterator[bytes]:
        body = bytearray()
        async for part in parts:
            body += part[: WATCHED_BYTES_MAX - len(body)]
            yield part
        self._check_stream(status, body)

    def _check_stream(self, status: int, body: bytearray) -> None:
        for report in self.committed if classify_response(status, bytes(body)) == "FAILURE" else ():
            report()


def classify_exception(error: BaseException) -> Result | None:
    return None if (status := read_status(error)) is None else classify_response(status, None)


@functools.lru_cache(maxsize=1000)
def is_exit_of_return(code: CodeType, offset: int) -> bool:
    """Whether the function returns a value after the instruction at `offset`, without running a later line."""
    lines = [(start, line) for start, end, line in code.co_lines() if end > offset and line is not None]
    later = next((start for start, line in lines if line > lines[0][1]), len(code.co_code))
    previous = None
    for instruction in dis.get_instructions(code):
        if offset < instruction.offset < later and instruction.opname.startswith("RETURN_"):
            source = instruction if instruction.opname == "RETURN_CONST" else previous
            return source is None or not source.opname.endswith("_CONST") or source.argval is not None
        previous = instruction
    return False


def is_left_by_return() -> bool:
    """Whether the application is leaving a `with` statement by a `return` inside it.

    This only selects between two outcomes that are both reported.  Generators are taken for context managers.
    """
    frame = sys._getframe()
    while frame.f_back is not None and (
        frame.f_globals.get("__name__", "").startswith("assent.")
        or frame.f_globals.get("__name__") == "contextlib"
        or frame.f_code.co_flags & (inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR)
    ):
        frame = frame.f_back
    return is_exit_of_return(frame.f_code, frame.f_lasti)


class HeldBlock(NamedTuple):
    source: object  # see `Local.source`
    is_blocking: bool
    end: Callable[[Result | None], Coroutine[Any, Any, None]]  # None: commit before the response is known
    can_end: Callable[[], bool]
    has_write: bool = False


class Handler:
    """One call of a handler."""

    def __init__(self, describe: Describe, *, is_declared: bool = True) -> None:
        self.is_declared = is_declared  # False: an ordinary view, whose code expects the commit at the block's end
        self.result: Result | None = None  # once the handler has ended
        self.has_returned = False
        self.status = 0  # of its response
        self._describe = describe
        self._caller: object = None  # the thread or task in which the handler is running
        self._is_async = False
        self._scope: Block | None = None  # of a dependency
        self._held: list[HeldBlock] = []
        self._early_commits: list[concurrent.futures.Future[None]] = []
        self._reports: list[Callable[[], None]] = []
        self._is_ongoing_partial = False
        self._doubts: list[Callable[[], None]] = []
        self.view: View | None = None
        self.final: FinalResponse | None = None
        self.op: str | None = None

    def can_hold(self) -> bool:
        """A block must end where it has run: a connection may belong to its thread."""
        return self._caller == identify_caller() and (self._is_async or is_blocking.get())

    def adopt_scope(self, scope: Block) -> None:
        """The handler does not inherit the context of a synchronous dependency."""
        if self._caller is None:
            self._scope = scope

    def hold(self, block: HeldBlock) -> None:
        self._held.append(block)

    def is_holding(self, source: object) -> bool:
        return any(block.source == source for block in self._held)

    def is_holding_writes(self) -> bool:
        return any(block.has_write for block in self._held)

    def expect_success(self, report: Callable[[], None]) -> None:
        """Work has been committed.  Call `report` if the response denies that."""
        self._reports.append(report)

    def doubt_ongoing(self) -> None:
        """A block that the handler has left by its response has committed."""
        self._is_ongoing_partial = True
        if self.result == "ONGOING":
            warn_once(PARTIAL)

    def doubt_success(self, report: Callable[[], None]) -> None:
        """Call `report` if the response says that the work is done."""
        if self.result is None:
            self._doubts.append(report)
        elif self.result == "SUCCESS" and self.status != 202:
            report()

    async def commit_early(self, source: object) -> None:
        for block in [block for block in self._held if block.source == source]:
            self._held.remove(block)
            self._early_commits.append(ended := concurrent.futures.Future[None]())
            try:
                await block.end(None)
            finally:
                ended.set_result(None)

    async def _await_early_commits(self) -> None:
        """Another task or thread may be running one, and the response depends on its outcome."""
        if running := [ended for ended in self._early_commits if not ended.done()]:
            if is_blocking.get():
                concurrent.futures.wait(running)
            else:
                await asyncio.wait(map(asyncio.wrap_future, running))

    def commit_for_reader(self, *, needs_write: bool) -> None:
        """Another thread or process is about to begin work that may need the rows."""
        for block in list(self._held) if self._caller == identify_caller() else ():
            if block.is_blocking and block in self._held and block.can_end() and (block.has_write or not needs_write):
                run(self.commit_early(block.source))

    @contextlib.contextmanager
    def _run_here(self, is_async: bool) -> Iterator[None]:
        self._caller, self._is_async = identify_caller(), is_async
        previous = current_handler.set(self)
        scope = self._scope
        try:
            if scope is not None and scope.is_open and scope._outer is current.get():
                with enter_scope(scope):
                    yield
            else:
                if of_call := find_handler_scope(self.view):
                    of_call.has_handler = True
                with watch_call(of_call):
                    yield
        except Refused as refusal:
            if not self.is_declared and UNDECLARED not in getattr(refusal, "__notes__", ()):
                add_note(refusal, UNDECLARED)
            raise
        finally:
            self._caller = None
            current_handler.reset(previous)

    async def _conclude(self, result: Result | None) -> None:
        """`result` is None after an unexpected exception.  The call is then repeated, so a commit does no harm."""
        self.result = result or "ERROR"
        if self.final is not None and not self.final.has_block and not self.has_returned:
            self.final.uncommitted[None] = False  # an exception has prevented the block
        if result == "SUCCESS" and self.status != 202 and self.final is not None:
            self.final.has_succeeded = True
        is_guarded = self.op in FINAL_OPS or (self.op and self.view and self.view.has_block and self.status != 202)
        if result == "SUCCESS" and is_guarded and self.final is not None and not self.final.has_block:
            warn_once(UNGUARDED.format(self.op))
        for report in self._reports if result in ("FAILURE", "ERROR") else ():
            report()
        if self._is_ongoing_partial:
            self.doubt_ongoing()
        while self._doubts:
            self.doubt_success(self._doubts.pop())
        while self._held:
            block = self._held.pop(0)
            try:
                if block.is_blocking:
                    run(block.end(self.result))
                else:
                    await block.end(self.result)
            except BaseException:
                self._reports.clear()
                await self._conclude(None)
                raise
        self.final = None  # it refers to this handler, and a cycle would have to wait for the garbage collector

    def _classify(self, response: object) -> Result:
        self.status, body = self._describe(response)
        return classify_response(self.status, body)

    def call(self, view: Callable[[], Any]) -> Any:
        """If `view` returns an awaitable, so does this method."""
        with self._run_here(is_async=False):
            try:
                response = view()
                if inspect.isawaitable(response):
                    return self._await_response(response)
                result = self._classify(response)
                if self._early_commits:
                    run(self._await_early_commits())
            except BaseException as error:
                run(self._conclude(classify_exception(error)))
                raise
            self.has_returned = True
            run(self._conclude(result))
        return response

    async def _await_response(self, pending: Awaitable[Any]) -> Any:
        with self._run_here(is_async=True):
            try:
                response = await pending
                result = self._classify(response)
                await self._await_early_commits()
            except BaseException as error:
                await self._conclude(classify_exception(error))
                raise
            self.has_returned = True
            await self._conclude(result)
        return response


current_handler: contextvars.ContextVar[Handler | None] = contextvars.ContextVar("assent_handler", default=None)


def wrap_view(view: Callable[..., Any], get_handler: Callable[[], Handler | None]) -> Callable[..., Any]:
    """Return a function of the same kind, which ends the guarded blocks of `view` according to its response."""
    names = getattr(getattr(inspect.unwrap(view), "__code__", None), "co_names", ())
    known = View(has_block="enter" in names)  # even its first call may return before that

    @functools.wraps(view)
    def call(*args: Any, **options: Any) -> Any:
        if (handler := get_handler()) is None:
            return view(*args, **options)
        handler.view = known
        requests = (one for one in (*args, *options.values()) if type(one).__module__ == "assent._base.call")
        if request := next((one for one in requests if hasattr(one, "_response")), None):
            handler.final, handler.op = request._response, request.headers.get("Assent-Op")
        return handler.call(functools.partial(view, *args, **options))

    @functools.wraps(view)
    async def call_async(*args: Any, **options: Any) -> Any:
        return await call(*args, **options)

    return call_async if inspect.iscoroutinefunction(view) else call
