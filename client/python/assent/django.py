"""Django views as participants, and as part of a calling service's transaction."""

import functools
import inspect
from collections.abc import Callable
from typing import Any

from asgiref.sync import iscoroutinefunction, markcoroutinefunction
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.handlers.base import BaseHandler
from django.db import connections, transaction
from django.http import HttpRequest, HttpResponse
from django.views.decorators.csrf import csrf_exempt

from . import Client, Refused, Request, Transaction
from ._blocking import run
from ._call import read_asgi_target, read_wsgi_target
from ._django_hooks import replace_method
from ._handler import Handler, wrap_view
from ._joined import JoinedRequest, Stack
from ._propagation import REFUSAL_HEADER, TRANSACTION_HEADER, RequiredPaths, read_keys
from ._scope import background, outside

__all__ = ["JoinMiddleware", "participant", "read_request"]


def _convert_request(request: HttpRequest, body: bytes) -> Request:
    scope = getattr(request, "scope", None)
    target = read_asgi_target(scope) if scope else read_wsgi_target(request.META, request.path)
    return Request(request.method, target, request.headers, body, prefix=request.META.get("SCRIPT_NAME", ""))


def read_request(request: HttpRequest) -> Request:
    """Return the request for the guard."""
    return _convert_request(request, request.body)


def _describe_response(response: Any) -> tuple[int, object]:
    is_rendered = getattr(response, "is_rendered", True)
    body = getattr(response, "content", None) if is_rendered else getattr(response, "data", None)
    return getattr(response, "status_code", 200), body


def _wrap_any_view(original: Callable[..., Any], handler: Any, view: Any) -> Any:
    """A view without `participant` also decides its commit.  Django calls this method for each request."""
    atomic_view = original(handler, view)

    @functools.wraps(atomic_view)
    def call(request: HttpRequest, /, *args: Any, **kwargs: Any) -> Any:
        bound = functools.partial(atomic_view, request, *args, **kwargs)
        return (
            Handler(_describe_response, is_declared=False).call(bound) if "HTTP_ASSENT_OP" in request.META else bound()
        )

    return markcoroutinefunction(call) if iscoroutinefunction(atomic_view) else call


replace_method(BaseHandler, "make_view_atomic", _wrap_any_view)


def _refuse(message: str, status: int) -> HttpResponse:
    return HttpResponse(message, status=status, content_type="text/plain; charset=utf-8")


def participant(view: Callable[..., Any]) -> Callable[..., Any]:
    """Call the view with the request for the guard.  `Refused` becomes the response.

    A guarded block commits when the view has returned a successful response, and otherwise rolls back.
    The view is exempt from ATOMIC_REQUESTS, since the guard commits, and from the CSRF check, since calls are signed.
    """
    if inspect.iscoroutinefunction(view):
        raise TypeError("a participant's view must be synchronous, as Django's transactions are")
    deciding_view = wrap_view(view, lambda: Handler(_describe_response))

    @functools.wraps(view)
    def respond(request: HttpRequest, /, *args: Any, **kwargs: Any) -> Any:
        try:
            return deciding_view(read_request(request), *args, **kwargs)
        except Refused as refusal:
            return _refuse(str(refusal), refusal.status)

    exempt: Callable[..., Any] = csrf_exempt(respond)
    for alias in connections:
        exempt = transaction.non_atomic_requests(alias)(exempt)
    return exempt


class JoinMiddleware:
    """Runs a request in the transaction of the service that has sent it.  Other requests pass unchanged.

    The setting ASSENT_DATABASES maps the names of registered databases to aliases.  ASSENT_CLIENT and
    ASSENT_PROPAGATION_KEY are optional, and replace the environment variables.  ASSENT_REQUIRED lists the paths that
    refuse a request without a transaction.  ASSENT_STRICT refuses a write by a thread that lacks the request's context.
    """

    def __init__(self, get_response: Callable[[HttpRequest], Any]) -> None:
        self._get_response = get_response
        aliases = getattr(settings, "ASSENT_DATABASES", None)
        if not isinstance(aliases, dict) or not all(alias in connections for alias in aliases.values()):
            raise ImproperlyConfigured('ASSENT_DATABASES must map resources to aliases, as in {"bank": "default"}')
        self._aliases = aliases
        self._is_strict = bool(getattr(settings, "ASSENT_STRICT", False))
        try:
            self._required = RequiredPaths(getattr(settings, "ASSENT_REQUIRED", ()))
        except ValueError as error:
            raise ImproperlyConfigured(f"ASSENT_REQUIRED: {error}") from None
        self._keys = read_keys(getattr(settings, "ASSENT_PROPAGATION_KEY", None))
        self._client = getattr(settings, "ASSENT_CLIENT", None) or Client()
        if not isinstance(self._client, Client):
            raise ImproperlyConfigured("ASSENT_CLIENT must be an assent.Client: Django's transactions are synchronous")

    def __call__(self, request: HttpRequest) -> Any:
        if TRANSACTION_HEADER in request.headers:
            return self._serve_joined(request)
        if self._required.match(request.path_info, request.META.get("SCRIPT_NAME", "")):
            response = _refuse(RequiredPaths.REFUSAL, 400)
            response[REFUSAL_HEADER] = RequiredPaths.REFUSAL
            return response
        with outside():
            return self._get_response(request)

    def _serve_joined(self, request: HttpRequest) -> Any:
        joined = JoinedRequest(self._client, self._keys, _convert_request(request, b""), self._is_strict)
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
            response = _refuse(str(refusal), refusal.status)
        for name, value in joined.headers.items():
            response[name] = value
        return response

    async def _join(self, tx: Transaction, before: Stack, after: Stack) -> None:
        for resource, alias in sorted(self._aliases.items()):
            tx.join(resource, alias)
            after.enter_context(background.watch(alias))
