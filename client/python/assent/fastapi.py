"""FastAPI handlers as participants, and as part of a calling service's transaction.

FastAPI ends a dependency with `yield` after the response.  Declare one with a guard as
`Depends(admit, scope="function")`, or the request rolls back with 500.  FastAPI 0.118 to 0.120 lack that scope and this
check.

Once this module is imported, the response waits for a dependency's `transaction()` or `message_on_commit()`.  Plain
Starlette needs `JoinMiddleware` for that.  The handler and later dependencies run within the transaction, whether its
dependency is `async` or not.
"""

import contextlib
import contextvars
import copy
import functools
import inspect
from collections.abc import AsyncIterator, Callable
from typing import Annotated, Any

import fastapi
import fastapi.dependencies.utils
import fastapi.encoders
import fastapi.routing
from fastapi.exceptions import RequestValidationError
from starlette.types import Message, Receive, Scope, Send

from . import Refused, Request
from ._base.handler import Handler, current_handler, wrap_view
from ._base.methods import replace_method
from ._base.response import FinalResponse
from ._base.scope import Block, current, get_handler_scope
from ._integrations.asgi import JoinMiddleware, replace_call, serve_alone
from ._integrations.asgi import read_request as _convert_request
from ._services.propagation import REFUSAL_HEADER

__all__ = ["Incoming", "JoinMiddleware"]

_WRAPPED = "_assent_endpoint"
# The response whose status the running handler and its dependencies may set.
_template: contextvars.ContextVar[fastapi.Response | None] = contextvars.ContextVar("assent_template", default=None)


async def _check_response(call: Callable[..., Any], app: Any, scope: Scope, receive: Receive, send: Send) -> None:
    """The handler of `Exception` runs outside all middleware."""
    delayed: list[Message] = []

    async def send_checked(message: Message) -> None:
        if not delayed and not (final and message["type"] == "http.response.start"):
            await send(message)
            return
        delayed.append(message)
        if message["type"] == "http.response.start" or message.get("more_body"):
            return
        start = delayed[0]
        if fault := await final.find_fault(start["status"], b"".join(one.get("body", b"") for one in delayed)):
            start["status"] = 500
            start["headers"] = [*start.get("headers", ()), (REFUSAL_HEADER.lower().encode(), fault.encode())]
        while delayed:
            await send(delayed.pop(0))

    is_outermost = FinalResponse.KEY not in scope
    final = scope.setdefault(FinalResponse.KEY, FinalResponse())
    serve = functools.partial(call, app)
    if scope["type"] == "http" and current.get() is None:
        serve = functools.partial(serve_alone, serve)
    await serve(scope, receive, send_checked if is_outermost else send)


async def _note_template(solve: Callable[..., Any], **options: Any) -> Any:
    solved = await solve(**options)
    if get_handler_scope() is not None:
        _template.set(solved[3] if isinstance(solved, tuple) else solved.response)  # the first: in early versions
    return solved


async def _run_with_handler(run: Callable[..., Any], *, dependant: Any, **options: Any) -> Any:
    """A handler without `Incoming` also decides its commit."""
    if get_handler_scope() is not None and current_handler.get() is None:
        endpoint, dependant = dependant.call, copy.copy(dependant)
        describe = functools.partial(_describe_response, None, _template.get())
        handler = Handler(describe, is_declared=False, view=endpoint)
        dependant.call = functools.wraps(endpoint)(lambda **values: handler.call(lambda: endpoint(**values)))
    return await run(dependant=dependant, **options)


class _Dependency(contextlib.AbstractAsyncContextManager[Any]):
    """FastAPI runs both halves of a synchronous dependency in copies of the context, so nothing sees its block."""

    def __init__(self, run_in_thread: Callable[..., Any], manager: Any, *args: Any, **options: Any) -> None:
        self._manager, self._outer = manager, current.get()
        self._threaded = run_in_thread(self, *args, **options)
        self._block: Block | None = None  # of a transaction that it has begun

    def __enter__(self) -> Any:
        value, scope = self._manager.__enter__(), current.get()
        if scope is not self._outer and scope is not None and scope.tx is not None and scope is scope.tx._scope:
            self._block = scope.tx._scope
        return value

    def __exit__(self, *exception: object) -> Any:
        return self._manager.__exit__(*exception)

    async def __aenter__(self) -> Any:
        value = await self._threaded.__aenter__()
        if self._block is not None:
            current.set(self._block)
        return value

    async def __aexit__(self, *exception: object) -> Any:
        try:
            return await self._threaded.__aexit__(*exception)
        finally:
            if self._block is not None:
                current.set(self._outer)


replace_method(fastapi.dependencies.utils, "contextmanager_in_threadpool", _Dependency)
replace_call(fastapi.FastAPI, _check_response)
replace_method(fastapi.routing, "solve_dependencies", _note_template)
replace_method(fastapi.routing, "run_endpoint_function", _run_with_handler)


def _check_committed(request: Request, kind: type[BaseException] | None, *exception: object) -> None:
    if request._open_blocks and kind is None:
        raise RuntimeError(
            "the guard's block is still open, and FastAPI would respond before its commit: enter the guard in the "
            'handler, or declare the dependency that enters it with Depends(..., scope="function")'
        )


def _wrap_endpoint(route: Any) -> None:
    """A dependency does not see the response.  FastAPI lets integrations replace the function that a route calls."""
    endpoint = route.dependant.call
    streams = inspect.isgeneratorfunction(endpoint) or inspect.isasyncgenfunction(endpoint)
    if not streams and _WRAPPED not in vars(route):
        route.dependant.call = vars(route)[_WRAPPED] = wrap_view(endpoint, current_handler.get)


def _describe_response(default: int | None, template: fastapi.Response | None, result: Any) -> tuple[int, object]:
    if isinstance(result, fastapi.Response):
        return result.status_code, getattr(result, "body", None)
    if not isinstance(result, dict | list | str | None):  # a model, whose field may have the word FAILURE
        with contextlib.suppress(Exception):  # FastAPI reports it
            result = fastapi.encoders.jsonable_encoder(result)
    return (template and template.status_code) or default or 200, result


async def _read_request(request: fastapi.Request, response: fastapi.Response) -> AsyncIterator[Request]:
    scope = request.scope
    route = (
        scope.get("fastapi", {}).get("effective_route_context") or scope["route"]
    )  # the first: of an included router
    _wrap_endpoint(route)
    final = scope.setdefault(FinalResponse.KEY, FinalResponse())
    incoming = _convert_request(scope, await request.body(), _response=final)
    # This stack ends between the handler and the response.  Before FastAPI 0.118, all dependencies do.
    if (stack := scope.get("fastapi_function_astack")) is not None:
        stack.push(functools.partial(_check_committed, incoming))
    previous = current_handler.get()
    current_handler.set(Handler(functools.partial(_describe_response, route.status_code, response)))
    try:
        yield incoming
    except Refused as refusal:
        raise fastapi.HTTPException(refusal.status, str(refusal)) from refusal
    except RequestValidationError:  # the application's handler of that may respond with 200
        final.note_exception()
        raise
    finally:
        current_handler.set(previous)


Incoming = Annotated[Request, fastapi.Depends(_read_request)]
"""The type of a handler's parameter that gets the request for the guard.  `Refused` becomes the response."""
