"""Requests to other services whose work commits or rolls back with the caller's transaction."""

import contextlib
import functools
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator, Sequence
from typing import Any

import httpx

from ._base.blocking import call_application, resolve, run
from ._base.keys import Key
from ._services.outgoing import Message, ServiceCall, Services

__all__ = ["intercept"]


# Redirects and authentication flows send each of their requests with this method.
_SEND_ONE = "_send_single_request"
if not hasattr(httpx.Client, _SEND_ONE) or not hasattr(httpx.AsyncClient, _SEND_ONE):
    raise ImportError(f"assent does not support httpx {httpx.__version__}: Client.{_SEND_ONE} is missing")


class _WatchedStream(httpx.SyncByteStream, httpx.AsyncByteStream):
    def __init__(self, call: ServiceCall, stream: Any) -> None:
        self._call, self._stream = call, stream

    def __iter__(self) -> Iterator[bytes]:
        with self._call.watch_body():
            yield from self._stream

    async def __aiter__(self) -> AsyncIterator[bytes]:
        with self._call.watch_body():
            async for chunk in self._stream:
                yield chunk

    def close(self) -> None:
        self._stream.close()

    async def aclose(self) -> None:
        await self._stream.aclose()


def _describe(request: httpx.Request) -> Message:
    body = b"".join(request.stream) if isinstance(request.stream, httpx.ByteStream) else request.stream
    return Message(request.method, request.url, request.headers, body)


def intercept[C: (httpx.Client, httpx.AsyncClient)](
    client: C, services: Sequence[str] | str | None = None, *, key: Key | None = None
) -> C:
    """Make the requests that `client` sends within a transaction part of it.  Returns `client`.

    services  the URLs below which services join; by default the client's `base_url`.  Other hosts get no header.
    key       the secret that the services share; by default ASSENT_PROPAGATION_KEY

    The requests join the innermost `transaction()`.  That rolls back if a request is still in flight at the block's
    end, or if the headers of a response contradict each other.

    A response with an error status rolls the transaction back too, and the `Error` at the block's end has it as
    `status`.  If a service without XA databases has run no step for the request, you can commit without it: call
    `raise_for_status()`, and catch its exception.  If a request fails without a response and you catch that
    exception, the block's end raises `Error`.

    httpx follows redirects only with `follow_redirects=True`.  At a redirect to a URL that is not listed, the
    transaction's header is removed.  GET, HEAD and OPTIONS then follow the redirect without the transaction, and other
    methods raise `Error`.  A 302 may lead to an error page, so it is a vote for the commit only from a valid form of
    Django.

    A called service in Python holds its response in memory until it has added the vote.
    """
    listed, is_async = Services(client, services or [client.base_url], key), isinstance(client, httpx.AsyncClient)

    def wrap(forward: Any, begin: Callable[[Message], Coroutine[Any, Any, ServiceCall | None]]) -> Any:
        async def send_request(request: httpx.Request, **options: Any) -> Any:
            call, send = await begin(_describe(request)), functools.partial(forward, request, **options)
            with call or contextlib.nullcontext():
                response = await resolve(call_application(send))
                error = call and await call.check(response.status_code, response.headers)
            if error:
                await resolve(response.aclose() if is_async else response.close())
                raise error
            if call is not None:
                call.watch_response(response)
            if call is not None and options.get("stream"):
                response.stream = _WatchedStream(call, response.stream)
            return response

        return send_request if is_async else lambda request, **options: run(send_request(request, **options))

    for name, begin in ("send", listed.begin_call), (_SEND_ONE, listed.continue_call):
        vars(client)[name] = wrap(getattr(client, name), begin)
    return client
