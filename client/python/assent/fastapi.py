"""FastAPI handlers as participants, and as part of a calling service's transaction."""

import functools
from collections.abc import AsyncIterator
from typing import Annotated

import fastapi

from . import Refused, Request
from ._asgi import JoinMiddleware
from ._call import read_asgi_target

__all__ = ["Incoming", "JoinMiddleware"]


def _check_committed(request: Request, kind: type[BaseException] | None, *exception: object) -> None:
    if request._open_blocks and kind is None:
        raise RuntimeError(
            "the guard's block is still open, and FastAPI would respond before its commit: enter the guard in the "
            'handler, or declare the dependency that enters it with Depends(..., scope="function")'
        )


async def _read_request(request: fastapi.Request) -> AsyncIterator[Request]:
    scope = request.scope
    prefix = scope.get("app_root_path", scope.get("root_path", ""))  # without the path of a mount
    incoming = Request(request.method, read_asgi_target(scope), request.headers, await request.body(), prefix=prefix)
    # This stack ends between the handler and the response.  Before FastAPI 0.118, all dependencies do.
    if (stack := scope.get("fastapi_function_astack")) is not None:
        stack.push(functools.partial(_check_committed, incoming))
    try:
        yield incoming
    except Refused as refusal:
        raise fastapi.HTTPException(refusal.status, str(refusal)) from refusal


Incoming = Annotated[Request, fastapi.Depends(_read_request)]
"""The type of a handler's parameter that gets the request for the guard.  `Refused` becomes the response."""
