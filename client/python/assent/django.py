"""Participants that are Django views."""

import functools
import inspect
from collections.abc import Callable
from typing import Any

from django.db import connections, transaction
from django.http import HttpRequest, HttpResponse
from django.views.decorators.csrf import csrf_exempt

from . import Refused, Request
from ._call import read_asgi_target, read_wsgi_target

__all__ = ["participant", "read_request"]


def read_request(request: HttpRequest) -> Request:
    """Return the request for the guard."""
    scope = getattr(request, "scope", None)
    target = read_asgi_target(scope) if scope else read_wsgi_target(request.META, request.path)
    return Request(request.method, target, request.headers, request.body, prefix=request.META.get("SCRIPT_NAME", ""))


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
