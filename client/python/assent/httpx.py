"""Requests to other services whose work commits or rolls back with the caller's transaction."""

from collections.abc import Sequence
from typing import Any, TypeVar

import httpx

from ._blocking import run
from ._outgoing import Services
from ._propagation import Key

__all__ = ["intercept"]

C = TypeVar("C", httpx.Client, httpx.AsyncClient)


def intercept(client: C, services: Sequence[str] | str | None = None, *, key: Key | None = None) -> C:
    """Make the requests that `client` sends within a transaction part of it.  Returns `client`.

    services  the URLs below which services join; by default the client's `base_url`.  Other hosts get no header.
    key       the secret that the services share; by default ASSENT_PROPAGATION_KEY
    """
    listed = Services(client, services or [client.base_url], key)
    forward: Any = client.send

    # A redirect would take the header to another host.
    def send(request: httpx.Request, **options: Any) -> Any:
        if (call := run(listed.begin_call(request.method, request.url, request.headers))) is None:
            return forward(request, **options)
        with call:
            response = forward(request, **options | {"follow_redirects": False})
        if error := run(call.check(response.status_code, response.headers)):
            response.close()
            raise error
        return response

    async def send_async(request: httpx.Request, **options: Any) -> Any:
        if (call := await listed.begin_call(request.method, request.url, request.headers)) is None:
            return await forward(request, **options)
        with call:
            response = await forward(request, **options | {"follow_redirects": False})
        if error := await call.check(response.status_code, response.headers):
            await response.aclose()
            raise error
        return response

    vars(client)["send"] = send_async if isinstance(client, httpx.AsyncClient) else send
    return client
