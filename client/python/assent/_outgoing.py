"""A request to another service within a transaction, whichever HTTP client sends it."""

import secrets
import time
from collections.abc import MutableMapping, Sequence

import httpx

from ._cluster import IDENTITY_HEADER
from ._errors import OutcomeUnknown
from ._propagation import (
    OUTSIDE_HEADER,
    REFUSAL_HEADER,
    STEP_HEADER,
    TRANSACTION_HEADER,
    VOTE_HEADER,
    Invitation,
    Key,
    format_invitation,
    read_keys,
)
from ._savepoints import record_call
from ._scope import SERVICES, Spawned, background, current, find_watching_scope, warn_once
from ._transaction import BaseTransaction

Headers = MutableMapping[str, str]

# Of a request in a transaction without a timeout.  It ends with the request's vote.
TIMEOUT_MS = 60_000
UNLISTED = (
    "an intercepted client sends a request to a URL that is not listed, and a rollback will not undo it: list that "
    "service, or send the request in assent.outside()"
)


class ServiceCall:
    """A context for sending it.  Unless its response has a vote for the commit, the transaction can only roll back."""

    def __init__(self, tx: BaseTransaction, name: str, may_write: bool) -> None:
        self._tx = tx
        self._may_write = may_write
        self._name = name
        self._scope = current.get() or tx._scope
        self.xid = f"xa-{int(time.time()) & 0xFFFFFFFF:08x}{secrets.token_hex(12)}"
        tx._expect_child(self, f"{name} is still in progress")

    def __enter__(self) -> None:
        pass

    def __exit__(self, kind: type[BaseException] | None, *details: object) -> None:
        if kind is not None:
            self._tx._fail(f"{self._name} has failed with {kind.__name__}")

    async def check(self, status: int, headers: Headers) -> OutcomeUnknown | None:
        """Return the error to raise in place of the response."""
        vote, refusal, is_success = headers.get(VOTE_HEADER), headers.get(REFUSAL_HEADER), 200 <= status < 300
        if is_success and vote == f"{self.xid}=commit":
            if write := headers.get(OUTSIDE_HEADER):
                self._tx._scope.tolerate_write(f"in {self._name}, {write}")
            if STEP_HEADER in headers:
                await record_call(self._scope, "step", f"a step of {self._name}")
            elif self._may_write:
                await record_call(self._scope, "request", self._name)
            self._tx._accept_vote(self)
            return None
        failure = f"{self._name} has responded with {status}" + (f": {refusal}" if refusal else "")
        if is_success:
            failure += ", but has not joined the transaction: enable joining in that service"
        self._tx._fail(failure)
        if is_success or vote == f"{self.xid}=heuristic":
            return self._tx._record_escape(f"the work of another service may have been committed: {failure}")
        return None


def parse_service(address: str | httpx.URL) -> httpx.URL:
    url = httpx.URL(address)
    if url.scheme not in ("http", "https") or not url.host or url.query or "*" in url.host:
        raise ValueError(f"{str(address)!r} is not the URL of a service: give the client a base_url, or name services")
    return url


def is_within(url: httpx.URL, service: httpx.URL) -> bool:
    is_same_origin = (url.scheme, url.host, url.port) == (service.scheme, service.host, service.port)
    return is_same_origin and f"{url.path}/".startswith(f"{service.path.rstrip('/')}/")


class Services:
    """Those whose requests a client makes part of the transaction."""

    def __init__(self, client: object, addresses: Sequence[str | httpx.URL] | str, key: Key | None) -> None:
        if "send" in vars(client):
            raise ValueError("the client is intercepted already: name all services in one call")
        self._key = read_keys(key)[0]
        self._urls = [parse_service(address) for address in ([addresses] if isinstance(addresses, str) else addresses)]
        if not self._urls:
            raise ValueError("no service is named")

    async def begin_call(self, method: str, address: str | httpx.URL, headers: Headers) -> ServiceCall | None:
        """Add the headers of a request that joins."""
        if headers.pop(TRANSACTION_HEADER, None):  # of an earlier attempt, or copied from an incoming request
            headers.pop(IDENTITY_HEADER, None)
        scope = current.get() or background
        if scope.tx is None and scope is not background and not isinstance(scope, Spawned):
            return None
        url, may_write = httpx.URL(address), method not in ("GET", "HEAD", "OPTIONS")
        if not any(is_within(url, service) for service in self._urls):
            if may_write and scope.tx is not None and scope.step is None:
                warn_once(UNLISTED)
            return None
        if (tx := scope.tx) is None:
            name = f"the service {url.netloc.decode()}"
            if may_write and find_watching_scope(SERVICES, lambda: name) is background:
                background.record_write(name)
            elif may_write and isinstance(scope, Spawned):
                scope.check_request(name)
            return None
        call = ServiceCall(tx, f"{method} {url.scheme}://{url.netloc.decode()}{url.path}", may_write)
        with call:
            await tx._ensure_begun()
        invitation = Invitation(call.xid, tx.xid, tx._incarnation, tx._get_remaining_ms() or TIMEOUT_MS)
        headers[TRANSACTION_HEADER] = format_invitation(invitation, self._key, method, url.raw_path.decode())
        if tx._cluster:
            headers[IDENTITY_HEADER] = tx._cluster
        return call
