"""Django views as participants, and as part of a calling service's transaction."""

import functools
import inspect
from collections.abc import Callable
from typing import Any

from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.db import connections, transaction
from django.http import HttpRequest, HttpResponse
from django.views.decorators.csrf import csrf_exempt

from . import Client, Refused, Request, Transaction
from ._blocking import run
from ._call import read_asgi_target, read_wsgi_target
from ._joined import JoinedRequest, Stack, is_write
from ._propagation import TRANSACTION_HEADER, read_keys
from ._transaction import current

__all__ = ["JoinMiddleware", "participant", "read_request"]


def _convert_request(request: HttpRequest, body: bytes) -> Request:
    scope = getattr(request, "scope", None)
    target = read_asgi_target(scope) if scope else read_wsgi_target(request.META, request.path)
    return Request(request.method, target, request.headers, body, prefix=request.META.get("SCRIPT_NAME", ""))


def read_request(request: HttpRequest) -> Request:
    """Return the request for the guard."""
    return _convert_request(request, request.body)


def participant(view: Callable[..., Any]) -> Callable[..., Any]:
    """Call the view with the request for the guard.  `Refused` becomes the response.

    The view is exempt from ATOMIC_REQUESTS, since the guard commits, and from the CSRF check, since calls are signed.
    """
    if inspect.iscoroutinefunction(view):
        raise TypeError("a participant's view must be synchronous, as Django's transactions are")

    @functools.wraps(view)
    def respond(request: HttpRequest, /, *args: Any, **kwargs: Any) -> Any:
        try:
            return view(read_request(request), *args, **kwargs)
        except Refused as refusal:
            return HttpResponse(str(refusal), status=refusal.status, content_type="text/plain; charset=utf-8")

    exempt: Callable[..., Any] = csrf_exempt(respond)
    for alias in connections:
        exempt = transaction.non_atomic_requests(alias)(exempt)
    return exempt


def _check_statement(execute: Callable[..., Any], sql: Any, params: Any, many: bool, context: Any) -> Any:
    tx, connection = current.get(), context["connection"]
    if tx is not None and is_write(str(sql)) and not tx._has_member(connection):
        raise tx._fail(
            f"a write to {connection.alias!r} would commit outside the caller's transaction: add it to ASSENT_DATABASES"
        )
    return execute(sql, params, many, context)


class JoinMiddleware:
    """Runs a request in the transaction of the service that has sent it.  Other requests pass unchanged.

    The setting ASSENT_DATABASES maps the names of registered databases to aliases.  ASSENT_CLIENT and
    ASSENT_PROPAGATION_KEY are optional, and replace the environment variables.
    """

    def __init__(self, get_response: Callable[[HttpRequest], Any]) -> None:
        self._get_response = get_response
        aliases = getattr(settings, "ASSENT_DATABASES", None)
        if not isinstance(aliases, dict) or not all(alias in connections for alias in aliases.values()):
            raise ImproperlyConfigured('ASSENT_DATABASES must map resources to aliases, as in {"bank": "default"}')
        self._aliases = aliases
        self._keys = read_keys(getattr(settings, "ASSENT_PROPAGATION_KEY", None))
        self._client = getattr(settings, "ASSENT_CLIENT", None) or Client()
        if not isinstance(self._client, Client):
            raise ImproperlyConfigured("ASSENT_CLIENT must be an assent.Client: Django's transactions are synchronous")

    def __call__(self, request: HttpRequest) -> Any:
        if TRANSACTION_HEADER not in request.headers:
            return self._get_response(request)
        joined = JoinedRequest(self._client, self._keys, _convert_request(request, b""))
        try:
            run(joined.begin(self._join))
            try:
                response = self._get_response(request)
                if response.streaming:  # its generator may use the database
                    response.streaming_content = list(response)
            except BaseException as error:
                run(joined.roll_back(error))
                raise
            run(joined.finish(response.status_code))
        except Refused as refusal:  # Django has turned those of the view into responses
            response = HttpResponse(str(refusal), status=refusal.status, content_type="text/plain; charset=utf-8")
        for name, value in joined.headers.items():
            response[name] = value
        return response

    async def _join(self, tx: Transaction, before: Stack, after: Stack) -> None:
        for resource, alias in sorted(self._aliases.items()):
            tx.join(resource, alias)
        for connection in connections.all():
            after.enter_context(connection.execute_wrapper(_check_statement))
