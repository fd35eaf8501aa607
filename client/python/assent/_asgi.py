"""The middleware of FastAPI and Starlette that joins the transaction of a calling service."""

import contextlib
from collections.abc import Coroutine, Mapping, Sequence
from typing import Any

import anyio
from starlette.datastructures import Headers, MutableHeaders
from starlette.responses import PlainTextResponse
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from ._blocking import run
from ._call import Request, read_asgi_target
from ._client import AsyncClient, Client
from ._errors import Refused
from ._joined import JoinedRequest, Stack
from ._propagation import REFUSAL_HEADER, TRANSACTION_HEADER, Key, RequiredPaths, read_keys
from ._scope import Scope as RequestScope
from ._scope import current


class JoinMiddleware:
    """Runs a request in the transaction of the service that has sent it.

    The response to any other request waits for the end of the blocks that are still open.
    """

    def __init__(
        self,
        app: ASGIApp,
        *,
        engines: Mapping[str, Any],
        client: Client | AsyncClient | None = None,
        key: Key | None = None,
        required: Sequence[str] = (),
        strict: bool = False,
    ) -> None:
        """engines  maps the names of registered databases to SQLAlchemy engines, whose sessions then take part
        client   a `Client` for synchronous engines, an `AsyncClient` for the others; by default from the environment
        key      the secret that the services share; by default ASSENT_PROPAGATION_KEY
        required the paths that refuse a request without a transaction, such as "/credit" or "/stock/**"
        strict   refuse a write by a thread that a joined request has started without its context
        """
        self._is_strict = strict
        self._required = RequiredPaths(required)
        self._app = app
        self._keys = read_keys(key)
        self._engines = dict(engines)
        kinds = {engine.dialect.is_async for engine in engines.values()}
        self._client = client or (Client() if False in kinds else AsyncClient())
        self._is_async = isinstance(self._client, AsyncClient)
        if kinds - {self._is_async}:
            raise TypeError(
                "the engines must all be synchronous, with a Client, or all for asyncio, with an AsyncClient"
            )

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return
        previous, headers = current.get(), Headers(scope=scope)
        current.set(request_scope := RequestScope())
        try:
            if TRANSACTION_HEADER in headers:
                with contextlib.ExitStack() as stack:
                    await self._serve_joined(scope, receive, send, stack)
            elif self._required.match(scope["path"], scope.get("root_path", "")):
                refusal = RequiredPaths.REFUSAL
                await PlainTextResponse(refusal, 400, {REFUSAL_HEADER: refusal})(scope, receive, send)
            else:
                await self._serve_alone(scope, receive, send, request_scope)
        finally:
            current.set(previous)

    async def _serve_alone(self, scope: Scope, receive: Receive, send: Send, request_scope: RequestScope) -> None:
        """FastAPI ends a dependency after the response.  If its block then fails, the response must be an error."""
        delayed: list[Message] = []

        async def send_after_blocks(message: Message) -> None:
            is_delayed = request_scope.open_blocks and (delayed or message["type"] == "http.response.start")
            delayed.append(message)
            while delayed and not is_delayed:
                await send(delayed.pop(0))

        await self._app(scope, receive, send_after_blocks)
        for message in delayed:
            await send(message)

    async def _serve_joined(self, scope: Scope, receive: Receive, send: Send, stack: contextlib.ExitStack) -> None:
        """`stack` ends after the response."""
        prefix = scope.get("app_root_path", scope.get("root_path", ""))
        request = Request(scope["method"], read_asgi_target(scope), Headers(scope=scope), prefix=prefix)
        joined = JoinedRequest(self._client, self._keys, request, self._is_strict)
        messages: list[Message] = []

        async def keep(message: Message) -> None:
            messages.append(message)

        async def respond(message: Message) -> None:
            if message["type"] == "http.response.start":
                message.setdefault("headers", [])
                MutableHeaders(scope=message).update(joined.headers)
            await send(message)

        try:
            await self._run(joined.begin(self._join))
            current.set(joined.scope)  # another thread may have begun it
            if joined.watch is not None and not self._is_async:
                stack.enter_context(joined.watch.share_loop())
            try:
                await self._app(scope, receive, keep)
            except BaseException as error:
                await self._run(joined.roll_back(error))
                if joined.headers and isinstance(error, Exception):  # the framework's response would not have them
                    await PlainTextResponse("Internal Server Error", 500)(scope, receive, respond)
                raise
            await self._run(
                joined.finish(next((message["status"] for message in messages if "status" in message), 500))
            )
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
        with anyio.CancelScope(shield=True):
            await anyio.to_thread.run_sync(run, step, limiter=anyio.CapacityLimiter(1))

    async def _join(self, tx: Any, before: Stack, after: Stack) -> None:
        if self._engines:
            from ._joined_sessions import join_engines

            await join_engines(tx, self._engines, before, after)
