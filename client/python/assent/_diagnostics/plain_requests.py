"""Notices the requests of HTTP clients that are not intercepted.  This module adds hooks when it is imported.

urllib, urllib3 and `requests` all send through `http.client`.  The library's own requests pass none of the hooks.
"""

import contextlib
import contextvars
import http.client
from collections.abc import Callable, Iterator
from typing import Any

import httpx

from .._base.methods import replace_if_imported, replace_method
from .._base.scope import Block, current, is_incidental, warn_once
from .._services.propagation import SAFE_METHODS

TO_SERVICE = (
    "a client that is not intercepted sends a request to {}, and a rollback will not undo it: use the intercepted "
    "client, or send the request in assent.outside()"
)
BEFORE_FAILURE = (
    "a transaction has sent a request to {} through a client that is not intercepted, and has then rolled back.  If "
    "that request has changed data, use an intercepted client, a step or the outbox; otherwise send it in "
    "assent.outside()"
)

# The hosts and ports of the services that an intercepted client lists.
listed: set[tuple[str, int]] = set()
is_intercepted = contextvars.ContextVar("assent_is_intercepted", default=False)


def find_address(url: httpx.URL) -> tuple[str, int]:
    return url.host, url.port or (443 if url.scheme == "https" else 80)


@contextlib.contextmanager
def send_intercepted() -> Iterator[None]:
    previous = is_intercepted.set(True)
    try:
        yield
    finally:
        is_intercepted.reset(previous)


def note_request(method: str | None, address: tuple[str, int]) -> None:
    """A step and a try of TCC have a callback that undoes their requests."""
    scope = current.get()
    if not isinstance(scope, Block) or is_intercepted.get() or method in (None, *SAFE_METHODS) or is_incidental():
        return
    name = "{}:{}".format(*address)
    if scope.tx is None or scope.step is not None:
        scope.called_service = name
    elif scope.tx._mode == "TCC":
        return
    elif address in listed:
        warn_once(TO_SERVICE.format(name))
    else:
        scope.failure_warnings.add(BEFORE_FAILURE.format(name))


@contextlib.contextmanager
def watch_request(method: str | None, address: tuple[str, int]) -> Iterator[list[int]]:
    """Add the status of the response to the list."""
    statuses: list[int] = []
    try:
        yield statuses
    finally:
        if not any(400 <= status < 500 for status in statuses):
            note_request(method, address)


def get_response(original: Callable[..., Any], connection: http.client.HTTPConnection) -> Any:
    with watch_request(getattr(connection, "_method", None), (connection.host, connection.port)) as statuses:
        statuses.append((response := original(connection)).status)
    return response


def send_request(original: Callable[..., Any], transport: object, request: httpx.Request) -> Any:
    with watch_request(request.method, find_address(request.url)) as statuses:
        statuses.append((response := original(transport, request)).status_code)
    return response


async def send_async_request(original: Callable[..., Any], transport: object, request: httpx.Request) -> Any:
    with watch_request(request.method, find_address(request.url)) as statuses:
        statuses.append((response := await original(transport, request)).status_code)
    return response


async def start_aiohttp_response(original: Callable[..., Any], response: Any, *args: Any, **options: Any) -> Any:
    with watch_request(response.method, (response.url.host, response.url.port)) as statuses:
        result = await original(response, *args, **options)
        statuses.append(response.status)
    return result


def watch_aiohttp() -> None:
    replace_if_imported("aiohttp", "ClientResponse", "start", start_aiohttp_response)


replace_method(http.client.HTTPConnection, "getresponse", get_response)
replace_method(httpx.HTTPTransport, "handle_request", send_request)
replace_method(httpx.AsyncHTTPTransport, "handle_async_request", send_async_request)
