"""Requests to other services whose work commits or rolls back with the caller's transaction."""

from collections.abc import AsyncIterator, Callable, Coroutine, Iterator, Sequence
from typing import Any, TypeVar

import httpx

from ._blocking import run
from ._methods import replace_method
from ._outgoing import Message, ServiceCall, Services, check_unjoined, decode_body
from ._propagation import Key

__all__ = ["intercept"]

C = TypeVar("C", httpx.Client, httpx.AsyncClient)

# Redirects and authentication flows send each of their requests with this method.
_SEND_ONE = "_send_single_request"
if not hasattr(httpx.Client, _SEND_ONE) or not hasattr(httpx.AsyncClient, _SEND_ONE):
    raise ImportError(f"assent does not support httpx {httpx.__version__}: Client.{_SEND_ONE} is missing")
replace_method(httpx.Response, "json", decode_body)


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


def intercept(client: C, services: Sequence[str] | str | None = None, *, key: Key | None = None) -> C:
    """Make the requests that `client` sends within a transaction part of it.  Returns `client`.

    services  the URLs below which services join; by default the client's `base_url`.  Other hosts get no header.
    key       the secret that the services share; by default ASSENT_PROPAGATION_KEY
    """
    listed = Services(client, services or [client.base_url], key)

    def wrap(forward: Any, begin: Callable[[Message], Coroutine[Any, Any, ServiceCall | None]]) -> Any:
        def send(request: httpx.Request, **options: Any) -> Any:
            if (call := run(begin(_describe(request)))) is None:
                check_unjoined((response := forward(request, **options)).headers)
                return response
            with call:
                response = forward(request, **options)
                error = run(call.check(response.status_code, response.headers))
            if error:
                response.close()
                raise error
            if options.get("stream"):
                response.stream = _WatchedStream(call, response.stream)
            return response

        async def send_async(request: httpx.Request, **options: Any) -> Any:
            if (call := await begin(_describe(request))) is None:
                check_unjoined((response := await forward(request, **options)).headers)
                return response
            with call:
                response = await forward(request, **options)
                error = await call.check(response.status_code, response.headers)
            if error:
                await response.aclose()
                raise error
            if options.get("stream"):
                response.stream = _WatchedStream(call, response.stream)
            return response

        return send_async if isinstance(client, httpx.AsyncClient) else send

    for name, begin in ("send", listed.begin_call), (_SEND_ONE, listed.continue_call):
        vars(client)[name] = wrap(getattr(client, name), begin)
    return client
