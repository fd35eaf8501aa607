"""Requests to other services whose work commits or rolls back with the caller's transaction."""

import secrets
import time
from collections.abc import Sequence
from typing import Any, TypeVar

import httpx

from ._errors import OutcomeUnknown
from ._propagation import REFUSAL_HEADER, TRANSACTION_HEADER, VOTE_HEADER, Invitation, Key, format_invitation, read_keys
from ._transaction import BaseTransaction, current

__all__ = ["intercept"]

C = TypeVar("C", httpx.Client, httpx.AsyncClient)

# Of a request in a transaction without a timeout.  It ends with the request's vote.
_TIMEOUT_MS = 60_000


class _ServiceCall:
    """One request.  Unless its response has a vote for the commit, the transaction can only roll back."""

    def __init__(self, tx: BaseTransaction, key: bytes, request: httpx.Request) -> None:
        self._tx = tx
        self._name = f"{request.method} {request.url.scheme}://{request.url.netloc.decode()}{request.url.path}"
        self._xid = f"xa-{int(time.time()) & 0xFFFFFFFF:08x}{secrets.token_hex(12)}"
        tx._expect_child(self, f"{self._name} is still in progress")
        timeout_ms = _TIMEOUT_MS if tx._deadline is None else int(1000 * (tx._deadline - time.monotonic()))
        invitation = Invitation(self._xid, tx.xid, tx._incarnation, timeout_ms)
        target = request.url.raw_path.decode()
        request.headers[TRANSACTION_HEADER] = format_invitation(invitation, key, request.method, target)

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: type[BaseException] | None, *details: object) -> None:
        if kind is not None:
            self._tx._fail(f"{self._name} has failed with {kind.__name__}")

    def check(self, response: httpx.Response) -> OutcomeUnknown | None:
        """Return the error to raise in place of the response."""
        tx, vote = self._tx, response.headers.get(VOTE_HEADER)
        if response.is_success and vote == f"{self._xid}=commit":
            del tx._unvoted[self]
            return None
        refusal = response.headers.get(REFUSAL_HEADER)
        failure = f"{self._name} has responded with {response.status_code}" + (f": {refusal}" if refusal else "")
        if response.is_success:
            failure += ", but has not joined the transaction: enable joining in that service"
        tx._fail(failure)
        if response.is_success or vote == f"{self._xid}=heuristic":
            tx._escape = f"it is rolled back, but the work of another service may have been committed: {failure}"
            return OutcomeUnknown(tx._escape, tx.xid)
        return None


def _parse_service(address: str | httpx.URL) -> httpx.URL:
    url = httpx.URL(address)
    if url.scheme not in ("http", "https") or not url.host or url.query or "*" in url.host:
        raise ValueError(f"{str(address)!r} is not the URL of a service: give the client a base_url, or name services")
    return url


def _is_within(url: httpx.URL, service: httpx.URL) -> bool:
    is_same_origin = (url.scheme, url.host, url.port) == (service.scheme, service.host, service.port)
    return is_same_origin and f"{url.path}/".startswith(f"{service.path.rstrip('/')}/")


def intercept(client: C, services: Sequence[str] | str | None = None, *, key: Key | None = None) -> C:
    """Make the requests that `client` sends within a transaction part of it.  Returns `client`.

    services  the URLs below which services join; by default the client's `base_url`.  Other hosts get no header.
    key       the secret that the services share; by default ASSENT_PROPAGATION_KEY
    """
    if "send" in vars(client):
        raise ValueError("the client is intercepted already: name all services in one call")
    signing_key = read_keys(key)[0]
    listed = [services] if isinstance(services, str) else services
    urls = [_parse_service(address) for address in listed] if listed else [_parse_service(client.base_url)]
    forward: Any = client.send

    def begin_call(request: httpx.Request) -> _ServiceCall | None:
        request.headers.pop(TRANSACTION_HEADER, None)  # of an earlier attempt, or copied from an incoming request
        tx = current.get()
        if tx is None or not any(_is_within(request.url, url) for url in urls):
            return None
        return _ServiceCall(tx, signing_key, request)

    # A redirect would take the header to another host.
    def send(request: httpx.Request, **options: Any) -> Any:
        if (call := begin_call(request)) is None:
            return forward(request, **options)
        with call:
            response = forward(request, **options | {"follow_redirects": False})
        if error := call.check(response):
            response.close()
            raise error
        return response

    async def send_async(request: httpx.Request, **options: Any) -> Any:
        if (call := begin_call(request)) is None:
            return await forward(request, **options)
        with call:
            response = await forward(request, **options | {"follow_redirects": False})
        if error := call.check(response):
            await response.aclose()
            raise error
        return response

    vars(client)["send"] = send_async if isinstance(client, httpx.AsyncClient) else send
    return client
