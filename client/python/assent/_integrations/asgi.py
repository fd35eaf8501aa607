"""The middleware of FastAPI and Starlette that joins the transaction of a calling service."""

import asyncio
import contextlib
import functools
import sys
import traceback
from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import Any

import anyio
import httpx
from starlette.applications import Starlette
from starlette.datastructures import Headers, MutableHeaders
from starlette.responses import PlainTextResponse, Response
from starlette.routing import Router
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from .._base.blocking import await_to_end, is_in_event_loop, run
from .._base.call import Request, read_asgi_target
from .._base.harness import harness
from .._base.keys import Key, read_keys
from .._base.response import FinalResponse
from .._base.scope import Scope as RequestScope
from .._base.scope import current, enter_handler_scope, enter_scope, get_handler_scope
from .._errors import Refused
from .._services.joined import JOINED, JoinedRequest, Stack, is_joined_already, record_exception
from .._services.propagation import REFUSAL_HEADER, TRANSACTION_HEADER, RequiredPaths
from .._services.votes import VOTE_HEADERS
from .._steps import serving
from .._steps.declaration import PROCESS
from .._steps.steps import Steps
from .._transactions.client import AsyncClient, Client

CALLBACK_THREADS = 40
RUN_THREADS = 1000  # the pool of the database limits the runs that take long
EXCEPTION_HANDLERS = "starlette.exception_handlers"


def read_request(scope: Scope, body: bytes, **fields: Any) -> Request:
    prefix = scope.get("app_root_path", scope.get("root_path", ""))  # without the path of a mount
    return Request(scope["method"], read_asgi_target(scope), Headers(scope=scope), body, prefix=prefix, **fields)


def is_call(scope: Scope) -> bool:
    """Whether the request is that of a participant."""
    names = {name for name, _ in scope["headers"]}
    return b"assent-op" in names and b"assent-transaction" not in names


def read_engines(engines: Any) -> dict[str, Any]:
    with contextlib.suppress(TypeError, ValueError):
        copied = dict(engines or {})
        if all(hasattr(engine, "dialect") and hasattr(engine, "connect") for engine in copied.values()):
            return copied
    raise TypeError('engines must map the names of registered databases to engines, as in {"bank": engine}')


class RecordingHandlers(dict[Any, Any]):
    """Starlette searches its exception handlers for each exception that leaves a route, below all middleware."""

    def __contains__(self, key: object) -> bool:
        record_exception(sys.exception())
        return super().__contains__(key)

    def get(self, key: object, default: Any = None, /) -> Any:
        record_exception(sys.exception())
        return super().get(key, default)


async def route_request(call: Callable[..., Any], router: Router, scope: Scope, receive: Receive, send: Send) -> None:
    if EXCEPTION_HANDLERS in scope and (joined := current.get()) is not None and joined.is_joined:
        scope[EXCEPTION_HANDLERS] = tuple(map(RecordingHandlers, scope[EXCEPTION_HANDLERS]))
    try:
        await call(router, scope, receive, send)
    except Exception as error:  # such as its own 404, for which a middleware has the original handlers
        record_exception(error)
        raise


async def fail_startup(receive: Receive, send: Send, error: Exception) -> None:
    """A server would take the exception alone for the lack of a lifespan, and start."""
    await receive()
    await send({"type": "lifespan.startup.failed", "message": f"assent: {error}"})


async def start_application(
    call: Callable[..., Any], app: Starlette, scope: Scope, receive: Receive, send: Send
) -> None:
    """Starlette constructs its middleware at its first call."""
    try:
        await call(app, scope, receive, send)
    except Exception as error:
        if scope["type"] == "lifespan" and app.middleware_stack is None:
            added: list[Any] = app.user_middleware
            codes = [frame.f_code for frame, _ in traceback.walk_tb(error.__traceback__)]
            if JoinMiddleware.__init__.__code__ in codes or any(one.cls is JoinMiddleware for one in added):
                await fail_startup(receive, send, error)
        raise


def replace_call(kind: Any, replacement: Callable[..., Any]) -> None:
    """Unlike `replace_method()`, it keeps the parameters: uvicorn takes what it can call without any for a factory."""

    @functools.wraps(original := kind.__call__)
    async def call(self: Any, scope: Scope, receive: Receive, send: Send) -> None:
        await replacement(original, self, scope, receive, send)

    kind.__call__ = call


replace_call(Router, route_request)
replace_call(Starlette, start_application)


async def serve_alone(app: ASGIApp, scope: Scope, receive: Receive, send: Send) -> None:
    """FastAPI ends a dependency after the response.  If its block then fails, the response must be an error."""
    delayed: list[Message] = []

    async def send_after_blocks(message: Message) -> None:
        is_delayed = request_scope.open_blocks and (delayed or message["type"] == "http.response.start")
        delayed.append(message)
        while delayed and not is_delayed:
            await send(delayed.pop(0))

    with contextlib.ExitStack() as stack:
        if is_call(scope):
            stack.enter_context(enter_handler_scope())
        if (request_scope := get_handler_scope() or RequestScope()).is_ordinary:
            stack.enter_context(enter_scope(request_scope))
        await app(scope, receive, send_after_blocks)
    for message in delayed:
        await send(message)


class JoinMiddleware:
    """Runs a request in the transaction of the service that has sent it.

    The response to any other request waits for the end of the blocks that are still open.  A `Refused` that leaves
    the handler, such as that of a step, becomes the response.

    It works with FastAPI and Starlette.  `engines` has SQLAlchemy engines by their registered names, all synchronous
    or all for asyncio.  `client` and `key` replace the environment variables.  `required` lists the paths that refuse
    a request without a transaction, such as "/items/*/take".

    In a joined request, all sessions of one of the `engines` share the connection of an XA branch, and so do
    `engine.begin()` and `engine.connect()`:

    - Dependencies and background tasks end before the vote.
    - A session's `after_commit` listener is refused, because the request commits later.
    - `SET LOCAL` and execution options end with their session.  Setting an isolation level fails or has no effect.
    - The vote fails if a deferred constraint is violated, or if the handler has used PostgreSQL's `NOTIFY` or a
      temporary table, which cannot be prepared.
    - A retry after a deadlock in MariaDB or MySQL fails.  Repeat the caller's transaction instead.
    - A write to another database is refused, unless a nested `transaction()` joins that database.
    - A response with 2xx after an exception fails.  Respond with an error status.
    - Remove scoped sessions after the request.
    - Do not cancel a statement, as with `asyncio.timeout()`, because SQLAlchemy then closes the connection.  Use the
      database's statement timeout instead.
    - Add statement listeners to the engine, because those of a single `Connection` are skipped.
    - A `Connection` beside a session's uncommitted writes, or with its own isolation level, is separate and read-only.
    """

    def __init__(
        self,
        app: ASGIApp,
        *,
        engines: Mapping[str, Any] | None = None,
        steps: Steps | None = None,
        client: Client | AsyncClient | None = None,
        key: Key | None = None,
        required: Sequence[str] | None = None,
    ) -> None:
        """engines  maps the names of registered databases to SQLAlchemy engines, whose sessions then take part
        steps    the declared steps of this service, whose callbacks it then serves
        client   a `Client` for synchronous engines, an `AsyncClient` for the others; by default from the environment
        key      the secret that the services share; by default ASSENT_PROPAGATION_KEY
        required the paths that refuse a request without a transaction, such as "/credit" or "/stock/**".  A route's
                 own parameters, such as "{id}", match too.  Paths are compared decoded, without the root path or a
                 trailing slash
        """
        self._required = RequiredPaths(required)
        self._app = app
        if engines is None and steps is None:
            raise TypeError("JoinMiddleware needs engines, steps or both")
        if steps is not None and not isinstance(steps, Steps):
            raise TypeError(f"steps must be an assent.Steps, not {type(steps).__name__}")
        if client and not hasattr(client, "_transport"):
            raise TypeError(f"client must be an assent.Client or AsyncClient, not {type(client).__name__}")
        self._engines = engines = read_engines(engines)
        self._steps = steps
        self._failure: Exception | None = None
        try:
            self._keys = read_keys(key if steps is None else steps._start_serving(key))
        except (TypeError, ValueError) as error:
            if steps is None:
                raise
            self._failure = error  # a process that only imports the application may lack these settings
        self._limiters: dict[int, anyio.CapacityLimiter] = {}  # by their sizes
        if engines:
            from .sqlalchemy import joined_connections, joined_sessions  # noqa: F401  (for their hooks)

            self._join_engines = joined_sessions.join_engines
        kinds = {engine.dialect.is_async for engine in engines.values()}
        self._client = client or (Client() if False in kinds else AsyncClient())
        self._is_async = isinstance(self._client, AsyncClient)
        if kinds - {self._is_async}:
            raise TypeError(
                "the engines must all be synchronous, with a Client, or all for asyncio, with an AsyncClient"
            )

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if self._failure is not None:
            if scope["type"] == "lifespan":
                await fail_startup(receive, send, self._failure)
            raise self._failure
        if self._steps is not None:
            self._steps._maintenance.start(self._client._transport, is_serving=True)
        if scope["type"] == "lifespan" and harness.is_active and is_in_event_loop():
            harness.loop = asyncio.get_running_loop()
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        previous, of_call, headers = current.get(), get_handler_scope(), Headers(scope=scope)
        is_joined = is_joined_already(scope, headers)
        current.set(RequestScope())
        try:
            if self._steps is not None and (found := serving.PATH.search(scope["path"])):
                if serving.is_for_mounted(self._steps, scope["path"][: found.start()], found[1]):
                    await self._app(scope, receive, send)
                else:
                    await self._serve_callback(scope, receive, send, self._steps, found[1])
            elif is_joined:
                current.set(previous)
                await self._app(scope, receive, send)
            elif TRANSACTION_HEADER in headers:
                scope[JOINED] = True
                with contextlib.ExitStack() as stack:
                    await self._serve_joined(scope, receive, send, stack)
            elif self._required.match(scope["path"], scope.get("root_path", "")):
                refusal = self._required.report_refusal(headers)
                await PlainTextResponse(refusal, 400, {REFUSAL_HEADER: refusal})(scope, receive, send)
            else:
                current.set(of_call or current.get())  # the first includes the outer middleware
                await serve_alone(self._serve_refusing, scope, receive, send)
        finally:
            current.set(previous)

    async def _serve_refusing(self, scope: Scope, receive: Receive, send: Send) -> None:
        has_begun = False

        async def note_start(message: Message) -> None:
            nonlocal has_begun
            has_begun = True
            await send(message)

        try:
            await self._app(scope, receive, note_start)
        except Refused as refusal:
            if has_begun:
                raise
            record_exception(refusal)
            await PlainTextResponse(str(refusal), refusal.status)(scope, receive, send)

    async def _serve_callback(self, scope: Scope, receive: Receive, send: Send, steps: Steps, name: str) -> None:
        body, has_more = bytearray(), True
        while has_more and len(body) <= serving.BODY_BYTES_MAX:  # the signature of a shortened body does not match
            message = await receive()
            body += message.get("body", b"")
            has_more = message.get("more_body", False)
        request = read_request(scope, bytes(body))
        if serving.is_async_call(steps, name, request.body):
            answer = await serving.respond(steps, name, request)
        else:  # all threads of the shared limiter may be waiting for this callback
            threads = RUN_THREADS if name == PROCESS else CALLBACK_THREADS
            limiter = self._limiters.get(threads) or self._limiters.setdefault(threads, anyio.CapacityLimiter(threads))
            respond = functools.partial(serving.respond, steps, name, request)
            answer = await anyio.to_thread.run_sync(lambda: run(respond()), limiter=limiter)
        await Response(answer.body, answer.status, answer.list_headers())(scope, receive, send)

    async def _serve_joined(self, scope: Scope, receive: Receive, send: Send, stack: contextlib.ExitStack) -> None:
        """`stack` ends after the response."""
        joined = JoinedRequest(self._client, self._keys, read_request(scope, b""))
        messages: list[Message] = []

        async def keep(message: Message) -> None:
            messages.append(message)

        async def respond(message: Message) -> None:
            if message["type"] == "http.response.start":
                given = message.get("headers", ())
                message["headers"] = [pair for pair in given if pair[0].decode("latin-1").title() not in VOTE_HEADERS]
                MutableHeaders(scope=message).update(joined.list_headers())
            await send(message)

        async def serve() -> None:
            await self._run(joined.begin(self._join, self._steps is not None and not self._engines))
            current.set(joined.scope)  # another thread may have begun it
            if joined.watch is not None and not self._is_async:
                stack.enter_context(joined.watch.share_loop())
            await self._serve_refusing(scope, receive, keep)
            start: Message = next((message for message in messages if "status" in message), {"status": 500})
            headers = httpx.Headers(list(start.get("headers", ())), "latin-1")  # which joins repeated ones
            await self._run(joined.finish(start["status"], headers))

        try:
            try:
                await serve()
            except BaseException as error:
                if isinstance(error, Refused) and joined.headers:  # it has ended
                    raise
                await self._run(joined.roll_back(error))
                scope.get(FinalResponse.KEY, FinalResponse()).uncommitted.add(joined)
                if joined.headers and isinstance(error, Exception) and not isinstance(error, Refused):
                    # The framework's response would not have these headers.
                    text = joined.headers.get(REFUSAL_HEADER, "Internal Server Error")
                    await PlainTextResponse(text, 500)(scope, receive, respond)
                raise
        except Refused as refusal:
            if not joined.headers:  # the handler's own
                raise
            await PlainTextResponse(str(refusal), refusal.status)(scope, receive, respond)
            return
        for message in messages:
            await respond(message)

    async def _run(self, step: Coroutine[Any, Any, None]) -> None:
        if self._is_async:
            await step
            return
        # With its own limiter: all threads of the shared one may be waiting for locks that this step releases.
        await await_to_end(anyio.to_thread.run_sync(run, step, limiter=anyio.CapacityLimiter(1)))

    async def _join(self, tx: Any, before: Stack, after: Stack) -> None:
        if self._engines:
            await self._join_engines(tx, self._engines, before, after)
