"""The same as `assent.httpx` for a session of the package `requests`."""

from collections.abc import Sequence
from typing import Any, TypeVar

import requests

from ._blocking import run
from ._outgoing import Services
from ._propagation import Key

__all__ = ["intercept"]

S = TypeVar("S", bound=requests.Session)


def intercept(session: S, services: Sequence[str] | str, *, key: Key | None = None) -> S:
    """Make the requests that `session` sends within a transaction part of it.  Returns `session`.

    services  the URLs below which services join.  Other hosts get no header.
    key       the secret that the services share; by default ASSENT_PROPAGATION_KEY
    """
    listed, forward = Services(session, services, key), session.send

    def send(request: Any, **options: Any) -> requests.Response:
        if (call := run(listed.begin_call(request.method, request.url, request.headers))) is None:
            return forward(request, **options)
        with call:  # a redirect would take the header to another host
            response = forward(request, **options | {"allow_redirects": False})
        if error := run(call.check(response.status_code, response.headers)):
            response.close()
            raise error
        return response

    vars(session)["send"] = send
    return session
