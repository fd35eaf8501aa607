"""Warns of a request that commits a `transaction()` or a message's guard row, and responds with an error.

A `return` does not roll a block back, and frameworks turn exceptions into responses before those reach a block in a
middleware or dependency.  The response may come before or after the commit.
"""

import contextlib
import contextvars
import sys
from collections.abc import Iterator
from typing import Any

from ._scope import warn_once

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

    def _compare(self) -> None:
        if self._message and self._status >= 400 and self._status != ONGOING:
            warn_once(self._message.format(self._status))


current_outcome: contextvars.ContextVar[RequestOutcome | None] = contextvars.ContextVar("assent_outcome", default=None)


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
