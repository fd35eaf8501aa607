"""Warns of a request that commits a `transaction()` or a message's guard row, and responds with an error.

A `return` does not roll a block back, and frameworks turn exceptions into responses before those reach a block in a
middleware or dependency.  The response may come before or after the commit.
"""

import contextlib
import contextvars
import sys
from collections.abc import Iterator
from typing import Any

from .._base.handler_scope import get_handler_scope
from .._base.scope import current, report_doubt, warn_once
from .._errors import Refused

KEY = "assent.outcome"  # in a WSGI environment
ONGOING = 425
MESSAGE = (
    "a request has committed a transaction(), but responds with the status {}.  Only an exception that leaves the "
    "block rolls it back, not a `return` or an error response.  If that is intended, begin it in assent.outside()"
)
OF_DELIVERY = (
    "a request has left a block of consume() by `return` with the status {}, but the block has committed, so a "
    "redelivery is skipped: raise an exception, or use guard.enter() in an HTTP service"
)
OF_CALL = (
    "a request has left a guarded block by `return` with the status {}, but the block has committed, so its work "
    "counts as done and may be compensated: raise assent.Refused in the block, or use the framework's adapter"
)
RAISED_SUCCESS = (
    "a redirect or another successful response is raised within a transaction(), which therefore rolls back: "
    "if the work should commit, raise it after the block"
)
RETURNED_ERROR = (
    "a handler has returned {}, which FastAPI sends as the body of a successful response, so its work counts as done: "
    "raise an HTTPException, or return a Response with that status"
)


class RequestOutcome:
    def __init__(self) -> None:
        self._status = 0
        self._message = ""  # after a commit

    def note_status(self, status: int) -> None:
        self._status = status
        self._compare()

    def note_commit(self, message: str = MESSAGE) -> None:
        self._message = message
        self._compare()

    def has_committed(self) -> bool:
        return bool(self._message)

    def _compare(self) -> None:
        if self._message and self._status >= 400 and self._status != ONGOING:
            warn_once(self._message.format(self._status))


current_outcome: contextvars.ContextVar[RequestOutcome | None] = contextvars.ContextVar("assent_outcome", default=None)


def read_status(error: BaseException) -> int | None:
    """None unless it stands for a response, as the HTTP exceptions of Starlette and Werkzeug do."""
    if isinstance(error, Refused):
        return error.status
    if any(base.__name__ == "HTTPException" for base in type(error).__mro__):
        response = getattr(error, "response", None)  # as from abort(redirect())
        found = getattr(error, "status_code", 0), getattr(error, "code", 0), getattr(response, "status_code", 0)
        return next((status for status in found if isinstance(status, int) and status), 500)
    return None


def check_returned_error(result: object) -> None:
    """Of a FastAPI handler.  Flask would take a status from an exception or a pair."""
    if isinstance(result, Exception):
        status, description = getattr(result, "status_code", 500), f"the exception {type(result).__name__}"
    elif type(result) is tuple and len(result) == 2 and isinstance(result[0], dict | str):
        status, description = result[1], "a pair with an error's status"
    else:
        return
    scope, outcome = current.get(), current_outcome.get()
    takes_part = get_handler_scope() or (scope and scope.is_joined) or (outcome and outcome.has_committed())
    if takes_part and isinstance(status, int) and 400 <= status < 600:
        report_doubt(RETURNED_ERROR.format(description))


@contextlib.contextmanager
def watch_request() -> Iterator[RequestOutcome]:
    """For ASGI, whose handlers and dependencies run in copies of this context."""
    token = current_outcome.set(outcome := RequestOutcome())
    try:
        yield outcome
    finally:
        current_outcome.reset(token)


def find_outcome() -> RequestOutcome:
    """Call it when a block begins.  Flask and Django may have begun the request before assent was imported."""
    flask = sys.modules.get("flask")
    if flask is None or not getattr(flask, "has_request_context", bool)():
        current_outcome.set(found := current_outcome.get() or RequestOutcome())  # which Django's hooks reset
        return found

    def note_response(response: Any) -> Any:
        outcome.note_status(response.status_code)
        return response

    if KEY not in flask.request.environ:
        flask.after_this_request(note_response)
    outcome: RequestOutcome = flask.request.environ.setdefault(KEY, RequestOutcome())
    return outcome
