"""Participants that are Flask views."""

import functools
from collections.abc import Callable
from typing import Any

import flask

from . import Refused, Request
from ._call import read_wsgi_target

__all__ = ["participant", "read_request"]


def read_request() -> Request:
    """Return the current request for the guard."""
    request = flask.request
    target = read_wsgi_target(request.environ, request.root_path + request.path)
    return Request(request.method, target, dict(request.headers), request.get_data(), prefix=request.root_path)


def participant(view: Callable[..., Any]) -> Callable[..., Any]:
    """Call the view with the request for the guard as its first argument.  `Refused` becomes the response."""

    @functools.wraps(view)
    def respond(*args: Any, **kwargs: Any) -> Any:
        try:
            return flask.current_app.ensure_sync(view)(read_request(), *args, **kwargs)
        except Refused as refusal:
            return flask.Response(str(refusal), refusal.status, mimetype="text/plain")

    return respond
