"""The same as `assent.httpx` for a session of the package `requests`."""

import functools
from collections.abc import Callable, Iterator, Sequence
from typing import Any, cast

import httpx
import requests

from ._base.blocking import run
from ._base.keys import Key
from ._services.outgoing import Message, ServiceCall, Services

__all__ = ["intercept"]


def _describe(request: Any) -> Message:
    return Message(request.method, httpx.URL(request.url), request.headers, request.body)


class _Adapter:
    """Stands in for the `connection` of a response, with which an authentication hook repeats the request."""

    def __init__(self, listed: Services, adapter: Any) -> None:
        self._listed, self._adapter = listed, adapter

    def __getattr__(self, name: str) -> Any:
        return getattr(self._adapter, name)

    def send(self, request: Any, *args: Any, **options: Any) -> Any:
        if (call := run(self._listed.continue_call(_describe(request)))) is None:
            return self._adapter.send(request, *args, **options)
        with call:
            return _check(self._listed, call, self._adapter.send(request, *args, **options))


def _check(listed: Services, call: ServiceCall, response: Any, **_: object) -> requests.Response:
    if not call.has_response:
        if error := run(call.check(response.status_code, response.headers)):
            response.close()
            raise error
        call.watch_response(response)
        response.connection = _Adapter(listed, getattr(response, "connection", None))
    return cast(requests.Response, response)


def _read_body(call: ServiceCall, read: Callable[..., Iterator[Any]], /, *args: Any, **options: Any) -> Iterator[Any]:
    with call.watch_body():
        yield from read(*args, **options)


def intercept[S: requests.Session](session: S, services: Sequence[str] | str, *, key: Key | None = None) -> S:
    """Make the requests that `session` sends within a transaction part of it.  Returns `session`.

    services  the URLs below which services join.  Other hosts get no header.
    key       the secret that the services share; by default ASSENT_PROPAGATION_KEY

    The rules are those of `assent.httpx.intercept()`.
    """
    listed, forward = Services(session, services, key), session.send

    def send(request: Any, **options: Any) -> requests.Response:
        if (call := run(listed.begin_call(_describe(request)))) is None:
            return forward(request, **options)
        # This hook comes first, because the others and the redirects may send further requests.
        hooks = [hook for hook in request.hooks["response"] if getattr(hook, "func", None) is not _check]
        request.hooks = {**request.hooks, "response": [functools.partial(_check, listed, call), *hooks]}
        with call:
            response = _check(listed, call, forward(request, **options))
        if options.get("stream"):
            vars(response)["iter_content"] = functools.partial(_read_body, call, response.iter_content)
        return response

    vars(session)["send"] = send
    return session
