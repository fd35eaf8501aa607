"""A request to another service within a transaction, whichever HTTP client sends it."""

import contextlib
from collections.abc import Callable, Iterator, MutableMapping, Sequence
from http import HTTPStatus
from typing import Any, NamedTuple
from urllib.parse import unquote_plus, urlencode

import httpx

from .._base.keys import Key, read_keys
from .._base.scope import current, get_transaction
from .._databases.savepoints import record_call
from .._databases.tables import TABLES_HEADER
from .._errors import Error, OutcomeUnknown
from .._protocol.cluster import IDENTITY_HEADER
from .._transactions.transaction import BaseTransaction
from .propagation import (
    CLAIMS_HEADER,
    DECIDER_HEADER,
    KEEPS_METHOD,
    LABELS_HEADER,
    OUTSIDE_HEADER,
    QUERY_HEADER,
    REFUSAL_HEADER,
    SAFE_METHODS,
    TRANSACTION_HEADER,
    format_invitation,
    format_query,
    keeps_path,
    names_path,
)
from .votes import Vote, may_commit, read_vote

Headers = MutableMapping[str, str]

REDIRECTS = (301, 302, 303, 307, 308)
UNREPEATED = (
    "{}, and was not repeated with the same method and body.  If that service does not join, its work may have been "
    "committed"
)


mocks: list[object] = []  # one for each open `mock_services()`


class Message(NamedTuple):
    """A request of any HTTP client."""

    method: str
    url: httpx.URL
    headers: Headers
    body: object  # its bytes, or the object that produces them

    def may_write(self) -> bool:
        return self.method not in SAFE_METHODS

    def is_try_of(self, xid: str) -> bool:
        """Whether it has the headers that `register()` returns."""
        named = self.headers.get("Assent-Xid", "")
        return self.headers.get("Assent-Op") == "try" and xid in (named, unquote_plus(named))

    def identify(self, location: str = "") -> object:
        """What a repetition has in common with it."""
        return self.method, self.url.join(location).copy_with(fragment=None), self.body or b""


class ServiceCall(contextlib.AbstractContextManager[object]):
    """A context for sending it.  The transaction can commit only after its vote, or that of its repetition."""

    def __init__(self, tx: BaseTransaction, message: Message, repeated: ServiceCall | None) -> None:
        self._tx = tx
        self._message = message
        self._name = f"{message.method} {message.url.scheme}://{message.url.netloc.decode()}{message.url.path}"
        self._scope = current.get() or tx._scope
        self.xid = ""  # none for a mocked service
        self.failure_status: int | None = None  # of a failure that has left nothing, which the application may handle
        self.has_response = False
        self._has_work = False  # by its vote
        self.awaited: list[object] = []  # identifies the requests of which one must repeat it
        self.attempts: list[Message] = [message] if repeated is None else [message, *repeated.attempts]
        self.repetition: ServiceCall | None = None
        tx._expect_child(self, f"{self._name} is still in progress")

    def _find_last(self) -> ServiceCall:
        return self if self.repetition is None else self.repetition._find_last()

    def __exit__(self, kind: type[BaseException] | None, *details: object) -> None:
        if kind is not None and not (last := self._find_last()).awaited and last.failure_status is None:
            self._tx._fail(f"{self._name} has failed with {kind.__name__}")

    def replace(self, repetition: ServiceCall) -> None:
        self.repetition, self.has_response = repetition, True
        self._tx._accept_vote(self)

    def _has_moved(self, location: str) -> bool:
        """Whether it may change data, and the application has sent it to another path."""
        return self._message.may_write() and not keeps_path(location, [self.attempts[-1].url.path])

    @contextlib.contextmanager
    def watch_body(self) -> Iterator[None]:
        """The application may take the failure of a streamed body for that of the request."""
        try:
            yield
        except Exception:
            if (last := self._find_last())._has_work:
                self._tx._unrepeatable.append(last._message.identify())
            raise

    def watch_response(self, response: Any) -> None:
        """Only the exception of `raise_for_status()` shows that the application has not overlooked a failure."""

        def raise_for_status(original: Callable[[], object] = response.raise_for_status) -> object:
            try:
                return original()
            except Exception:
                self._tx._accept_vote(self)
                raise

        if self.failure_status is not None:
            vars(response)["raise_for_status"] = raise_for_status

    async def _dismiss(self) -> bool:
        """Its response says that it has registered nothing."""
        return not self.xid or await self._tx._dismiss_request(self.xid, self._message.may_write())

    async def _end_lookup(self, begun: str) -> bool:
        if begun == "false":
            return await self._dismiss()
        await self._tx._follow_request(self.xid, begun)
        return await self._tx._end_child(self.xid)

    async def check(self, status: int, headers: Headers) -> OutcomeUnknown | None:
        """Return the error to raise in place of the response.  Only the first response counts."""
        if self.has_response:
            return None
        self.has_response = True
        refusal, is_success = headers.get(REFUSAL_HEADER), 200 <= status < 300
        if self.xid:
            found = read_vote(status, headers, self.xid, self._tx._get_caller_branch())
            if found.begun != "false":
                self._tx._count_work(found.is_announced)
        else:
            found = Vote("empty" if status == HTTPStatus.NOT_FOUND else "commit", "false")
        vote, begun = found.word, found.begun
        self._tx._failed_step = self._tx._failed_step or found.failed_step
        if found.contradiction:
            self._tx._scope.fail(f"the response to {self._name} {found.contradiction}", None if is_success else status)
            return None
        if vote == "commit" and may_commit(status) and begun is not None:
            if begun == "false" and self._message.may_write() and not await self._dismiss():
                self._tx._fail(f"{self._name} has run no step, but the cluster cannot confirm that no copy of it has")
                return None
            await self._tx._follow_request(self.xid, begun)
            self._tx._has_confirms |= found.has_confirms
            if write := headers.get(OUTSIDE_HEADER):
                self._tx._scope.tolerate_write(f"in {self._name}, {write}")
            if TABLES_HEADER in headers:
                self._tx._commit_order.record_request()
            self._has_work = TABLES_HEADER in headers or found.has_step
            if self._has_work:
                self._tx._note_remote_work(self._name)
            self._tx._tables.add_unseen(headers.get(TABLES_HEADER), is_vote=True)
            if found.has_step:
                await record_call(self._scope, "step", f"a step of {self._name}")
            elif self._has_work or self._message.may_write():
                await record_call(self._scope, "request", self._name)
            self._tx._accept_vote(self)
            return None
        if is_success and vote is None and self._message.is_try_of(self._tx.xid):  # its cancel undoes it
            await self._tx._follow_request(self.xid, "false")
            self._tx._accept_vote(self)
            return None
        if is_success and vote is None and begun == "false" and await self._dismiss():  # as from a mock
            self._tx._accept_vote(self)
            return None
        is_lookup = status == HTTPStatus.NOT_FOUND and vote == "empty" and not self._message.may_write()
        if is_lookup and begun is not None and await self._end_lookup(begun):
            self._tx._accept_vote(self)
            return None
        failure = f"{self._name} has responded with {status}" + (f": {refusal}" if refusal else "")
        location = headers.get("Location", "") if status in REDIRECTS else ""
        own = self._message.url
        if (
            status in KEEPS_METHOD
            and self._has_moved(location)
            and names_path(location, [own.path], own.query.decode())
        ):
            failure += ", and seems to lead to a login page"
        elif (status == 401 or location) and not vote and not refusal:
            with contextlib.suppress(Error, ValueError, httpx.InvalidURL):
                awaited = [one.identify(location) for one in ([self._message] if location else self.attempts)]
                if await (self._dismiss() if begun == "false" else self._tx._bar_child(self.xid)):
                    self._tx._expect_vote(self, UNREPEATED.format(failure))
                    self.awaited = awaited
                    return None
                failure += " after it had begun its work"
        elif status >= 400 and begun == "false" and vote != "heuristic" and await self._dismiss():
            self.failure_status = status
            self._tx._unvoted[self] = f"{failure}; to commit without it, catch the error of raise_for_status()"
            return None
        if is_success:
            failure += ", but has not joined the transaction: enable joining in that service, and let proxies "
            failure += "pass its Assent headers"
        elif 400 <= status < 500 and not self._message.may_write() and not refusal:
            failure += "; a query whose refusal you handle belongs in assent.outside()"
        self._tx._scope.fail(failure, status)
        if begun is not None and begun not in ("true", "false"):  # which saves the rollback a claim
            await self._tx._follow_request(self.xid, begun)
        if is_success or vote == "heuristic":
            return self._tx._record_escape(f"the work of another service may have been committed: {failure}")
        return None


def list_open_calls() -> list[ServiceCall]:
    children = () if (tx := get_transaction()) is None else tx._unvoted.copy()
    return [child for child in children if isinstance(child, ServiceCall)]


def find_repeated_call(message: Message) -> ServiceCall | None:
    return next((call for call in list_open_calls() if call.awaited and message.identify() in call.awaited), None)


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

    async def continue_call(self, message: Message) -> ServiceCall | None:
        """For each request that a client sends for one of the application's.  One for a token does not join."""
        header = message.headers.get(TRANSACTION_HEADER, "")
        for call in list_open_calls():
            if not call.has_response and header.startswith(f"xid={call.xid},"):
                if call.attempts[0].url == message.url or (signed := await self.begin_call(message)) is None:
                    return call
                await call._tx._follow_request(call.xid, "false")  # it has not been sent
                call.replace(signed)  # the authentication has changed the URL
                return signed
        return await self.begin_call(message) if header or find_repeated_call(message) else None

    async def begin_call(self, message: Message) -> ServiceCall | None:
        """Add the headers of a request that joins."""
        method, url, headers, _ = message
        if headers.pop(TRANSACTION_HEADER, None):  # of an earlier attempt, or copied from an incoming request
            for name in IDENTITY_HEADER, TABLES_HEADER, DECIDER_HEADER, LABELS_HEADER, QUERY_HEADER, CLAIMS_HEADER:
                headers.pop(name, None)
        is_listed = any(is_within(url, service) for service in self._urls)
        if (tx := get_transaction()) is None:
            return None
        repeated = find_repeated_call(message)
        if not is_listed:
            if repeated is not None and message.may_write():
                raise tx._fail(f"a {method} was redirected to {url.netloc.decode()}, at a URL that is not listed")
            tx._accept_vote(repeated)
            return None
        if tx._unrepeatable and message.identify() in tx._unrepeatable:
            raise tx._fail(f"a {method} has done its work before its response failed: repeat the entire transaction")
        call = ServiceCall(tx, message, repeated)
        if repeated is not None:
            repeated.replace(call)
        if mocks:
            return call
        with call:
            invitation = await tx._invite_request()
        call.xid = invitation.xid
        headers[TRANSACTION_HEADER] = format_invitation(invitation, self._key, method, url.raw_path.decode())
        if invitation.query is not None:
            headers[QUERY_HEADER] = format_query(invitation.query, invitation.parent, self._key)
        if invitation.claims:
            headers[CLAIMS_HEADER] = invitation.claims
        headers.update(tx._tables.format_header())
        if cluster := tx._cluster or tx._transport.get_identity():
            headers[IDENTITY_HEADER] = cluster
        if labels := tx._list_labels():
            headers[LABELS_HEADER] = urlencode(labels)
        if tx._is_decided_by_caller:
            headers[DECIDER_HEADER] = "caller"
        return call
