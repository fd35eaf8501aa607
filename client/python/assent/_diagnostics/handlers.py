"""Refuses the writes around a guarded block or a joined request, from the outermost middleware on."""

import collections
import contextlib
import functools
import sys
from collections.abc import Callable, Iterator, Mapping
from typing import Any, cast

from .._base.handler import Handler
from .._base.inspection import LEVELS
from .._base.methods import replace_if_imported, replace_once
from .._base.scope import REMEDY, HandlerScope, Scope, current, enter_scope, is_incidental, warn_once
from .._databases.local import Statement
from .inspection import find_inspection

ROUTES_MAX = 10_000
AROUND_BLOCK = (
    "a handler, or its middleware, dependency or background task, writes to {} before or after its guarded block, so "
    f"that write survives a refusal, and repeated and empty calls make it too: write in the block, {REMEDY}"
)
AROUND_REQUEST = (
    "a write to {} before or after a joined request, as in an outer middleware or request_finished, is not part of "
    f"its transaction: make it within JoinMiddleware, {REMEDY}"
)
RETURNED_ERROR = "FastAPI sends a returned exception, or a pair with a status, as a success: raise an HTTPException"

# The paths and views whose guard has the setting.  Only its first block shows which guard a handler uses.
refusing_routes = collections.OrderedDict[object, None]()


class WatchedCall(HandlerScope):
    """A call with a write before its block always fails.  That write is prevented once its path or view is known."""

    def __init__(self, route: object) -> None:
        super().__init__(current.get())
        self.is_strict, self._routes = route in refusing_routes, [route]
        self.early_write = ""

    def add_route(self, route: object) -> None:
        self.is_strict |= route in refusing_routes
        self._routes.append(route)

    def note_block(self, refuses_all: bool) -> None:
        self.is_strict = refuses_all
        for route in self._routes:
            refusing_routes.pop(route, None)
            if refuses_all:
                refusing_routes[route] = None
        while len(refusing_routes) > ROUTES_MAX:
            refusing_routes.popitem(last=False)
        if self.early_write:
            self.check_write(self.early_write)

    def is_watching(self) -> bool:
        return self.is_open and self.is_strict

    def check_write(self, name: str) -> None:
        if self.is_strict:
            warn_once(AROUND_BLOCK.format(name))  # nothing may read the exception of a task
            raise self.fail(AROUND_BLOCK.format(name))


class Surroundings(Scope):
    """Of what runs for a joined request before or after its transaction."""

    is_strict = True

    def is_watching(self) -> bool:
        return self.is_open

    def check_write(self, name: str) -> None:
        warn_once(AROUND_REQUEST.format(name))
        raise self.fail(AROUND_REQUEST.format(name))


def note_handler_write(statement: Statement, scope: Scope) -> None:
    if statement.is_write and isinstance(scope, WatchedCall) and not is_incidental():
        scope.early_write = statement.name_connection()


@contextlib.contextmanager
def watch_request(route: object, is_call: bool, is_joined: bool) -> Iterator[None]:
    """`is_joined`: by a middleware that has the setting."""
    outer = current.get()
    is_watched = isinstance(outer, WatchedCall | Surroundings) and outer.is_open
    if is_watched or not (is_call or is_joined) or (outer is not None and (outer.block or outer.is_deliberate)):
        yield
        return
    with contextlib.closing(Surroundings() if is_joined else WatchedCall(route)) as scope, enter_scope(scope):
        yield


@contextlib.contextmanager
def watch_view(run_here: Callable[..., Any], handler: Handler, is_async: bool) -> Iterator[None]:
    """A path may contain an id, and a test may call the view without its framework."""
    if handler.is_declared and isinstance(scope := current.get(), WatchedCall):
        scope.add_route(handler.view)
    with watch_request(handler.view, handler.is_declared, is_joined=False), run_here(handler, is_async):
        yield


async def check_result(serialize: Callable[..., Any], **options: Any) -> Any:
    """Flask would take a status from an exception or a pair."""
    result: Any = options.get("response_content")
    is_pair = type(result) is tuple and len(result) == 2 and isinstance(result[0], dict | str)
    status = getattr(result, "status_code", 500) if isinstance(result, Exception) else result[1] if is_pair else 0
    if (inspection := find_inspection()) and inspection.block.is_joined and status in range(400, 600):
        inspection.doubt(RETURNED_ERROR)
    return await serialize(**options)


def watch_environment(environ: Mapping[str, Any], is_joined: bool = False) -> contextlib.AbstractContextManager[None]:
    is_call = "HTTP_ASSENT_OP" in environ and "HTTP_ASSENT_TRANSACTION" not in environ
    return watch_request(environ.get("PATH_INFO"), is_call, is_joined)


def is_joined_in_django(request: Any) -> bool:
    setting = getattr(sys.modules["django.conf"].settings, "ASSENT_STRICT", False)
    return "HTTP_ASSENT_TRANSACTION" in request.META and setting in LEVELS


def watch_close(request: Any, response: Any) -> Any:
    """It sends the signal request_finished."""
    if is_joined_in_django(request):
        response.close = cast(Any, watch_request(None, False, True))(response.close)
    return response


def get_response(original: Callable[..., Any], handler: Any, request: Any) -> Any:
    with watch_environment(request.META, is_joined_in_django(request)):
        return watch_close(request, original(handler, request))


async def get_response_async(original: Callable[..., Any], handler: Any, request: Any) -> Any:
    with watch_environment(request.META, is_joined_in_django(request)):
        return watch_close(request, await original(handler, request))


def serve_wsgi(original: Callable[..., Any], app: Any, environ: Any, start_response: Any) -> Any:
    with watch_environment(environ):
        return original(app, environ, start_response)


async def serve_asgi(original: Callable[..., Any], app: Any, scope: Any, receive: Any, send: Any) -> None:
    async def send_watched(message: Any) -> None:
        """After the response, a refusal would lose the write, and the call would still count as done."""
        await send(message)
        is_last = message["type"] == "http.response.body" and not message.get("more_body")
        if is_last and isinstance(watched, WatchedCall):
            watched.is_strict = False

    names = {name for name, _ in scope["headers"]} if scope["type"] == "http" else set()
    layers = getattr(app, "user_middleware", ())
    options = (one.kwargs for one in layers if getattr(one.cls, "__name__", "") == "JoinMiddleware")
    is_joined = b"assent-transaction" in names and any(one.get("strict") in LEVELS for one in options)
    with watch_request(scope.get("path"), b"assent-op" in names and b"assent-transaction" not in names, is_joined):
        watched = current.get()
        await original(app, scope, receive, send_watched)


@functools.cache
def watch_starlette() -> None:
    sys.modules["assent._integrations.asgi"].replace_call(sys.modules["starlette.applications"].Starlette, serve_asgi)


def watch_frameworks() -> None:
    """Those whose adapters the application has imported."""
    replace_once(Handler, "_run_here", watch_view)
    if "assent.fastapi" in sys.modules:
        replace_if_imported("fastapi", "routing", "serialize_response", check_result)
    if "assent.django" in sys.modules:  # its signal request_started precedes get_response(), which tests call directly
        replace_if_imported("django.core.handlers.wsgi", "WSGIHandler", "__call__", serve_wsgi)
        replace_if_imported("django.core.handlers.asgi", "ASGIHandler", "handle", serve_asgi)
        replace_if_imported("django.core.handlers.base", "BaseHandler", "get_response", get_response)
        replace_if_imported("django.core.handlers.base", "BaseHandler", "get_response_async", get_response_async)
    if "assent.flask" in sys.modules:
        replace_if_imported("flask", "Flask", "__call__", serve_wsgi)
    if hasattr(sys.modules.get("assent._integrations.asgi"), "replace_call"):
        watch_starlette()
