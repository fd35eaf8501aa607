"""Follows the HTTP requests of a block.  urllib, urllib3 and `requests` all send through `http.client`."""

import contextlib
from collections.abc import Callable, Iterator
from typing import Any

import httpx

from .._base.methods import replace_if_imported
from .._base.scope import current, get_transaction, is_incidental
from .._databases.tables import TABLES_HEADER
from .._services.outgoing import Headers, ServiceCall, list_open_calls, reports_work
from .._services.propagation import SAFE_METHODS, TRANSACTION_HEADER
from .._transactions.transaction import BaseTransaction
from .inspection import find_inspection, get_inspection
from .threads import Spawned
from .transactions import open_checks
from .unseen_writes import get_checks

UNDONE_TWICE = (
    "a compensation sends a request to a listed service.  The step's own requests were part of the transaction, and "
    "are undone already: remove this request, or send both in assent.outside()"
)
CUT_BODY = (
    "the body of a response has failed after its request had done its work, and that work commits: let the exception "
    "leave the transaction, unless the request may count as done"
)
IDLE_TARGET = (
    "{} has reported success without a write, after a redirect from another path.  If it is a login or error page, the "
    "caller commits alone: do not let the client follow that redirect"
)
UNLISTED = (
    "an intercepted client sends a request to a URL that is not listed, and a rollback will not undo it: list that "
    "service, or send the request in assent.outside()"
)


def note_request(message: Any, is_listed: bool) -> None:
    """An intercepted client is about to send it."""
    scope, inspection = current.get(), find_inspection()
    if isinstance(scope, Spawned) and is_listed and message.may_write() and scope.origin.tx is not None:
        scope.check_write(message.name_service())
    if scope is not None and scope.tx is None and (checks := get_checks(scope.tables)):
        checks.check_outside(message.name_service())
    if inspection is None or not message.may_write():
        return
    block = inspection.block
    if is_listed and block.step is not None and block.step.op == "cancel":
        inspection.refuse(UNDONE_TWICE, is_due=True)
    elif not is_listed and block.tx is not None and block.step is None:
        inspection.refuse(UNLISTED, is_due=True)
    if block.tx is None or (not is_listed and block.step is not None):
        inspection.has_sent_request = True
        inspection.has_called_listed |= is_listed


def note_vote(call: ServiceCall, headers: Headers) -> None:
    """Its tables have not been added to those of the transaction yet."""
    if (inspection := get_inspection(call._tx._scope)) is None:
        return
    inspection.has_writing_request |= TABLES_HEADER in headers
    if set(headers.get(TABLES_HEADER, "").split(",")) - {""} - call._tx._tables.list_hashes():
        open_checks(call._tx, inspection).services.add(call._message.name_service())
    if not reports_work(headers) and call._has_moved(str(call._message.url)):
        inspection.doubt(IDLE_TARGET.format(call._name))


def note_cut_body(tx: BaseTransaction) -> None:
    if inspection := get_inspection(tx._scope):
        inspection.doubt(CUT_BODY)


def decode_body(decode: Callable[..., Any], response: Any, /, **options: Any) -> Any:
    """Replaces `json()`.  The application may take its error for that of the request, and try another service."""
    try:
        return decode(response, **options)
    except ValueError:
        if (tx := get_transaction()) is not None and response.content and reports_work(response.headers):
            note_cut_body(tx)
        raise


@contextlib.contextmanager
def watch_plain_request(method: str | None, joins: bool = False) -> Iterator[list[int]]:
    """Add the status of the response to the list.  Only a guarded call and a step have a callback that may undo it."""
    statuses: list[int] = []
    try:
        yield statuses
    finally:
        inspection, is_refused = find_inspection(), any(400 <= status < 500 for status in statuses)
        if inspection and method not in (None, *SAFE_METHODS) and not (joins or is_refused or is_incidental()):
            inspection.has_sent_request |= inspection.block.tx is None or inspection.block.step is not None


def get_response(original: Callable[..., Any], connection: Any) -> Any:
    joins = bool(list_open_calls())
    with watch_plain_request(getattr(connection, "_method", None), joins) as statuses:
        statuses.append((response := original(connection)).status)
    return response


def send_request(original: Callable[..., Any], transport: object, request: httpx.Request) -> Any:
    with watch_plain_request(request.method, TRANSACTION_HEADER in request.headers) as statuses:
        statuses.append((response := original(transport, request)).status_code)
    return response


async def send_async_request(original: Callable[..., Any], transport: object, request: httpx.Request) -> Any:
    with watch_plain_request(request.method, TRANSACTION_HEADER in request.headers) as statuses:
        statuses.append((response := await original(transport, request)).status_code)
    return response


async def start_aiohttp_response(original: Callable[..., Any], response: Any, *args: Any, **options: Any) -> Any:
    with watch_plain_request(response.method) as statuses:
        result = await original(response, *args, **options)
        statuses.append(response.status)
    return result


def watch_clients() -> None:
    replace_if_imported("http.client", "HTTPConnection", "getresponse", get_response)
    replace_if_imported("httpx", "HTTPTransport", "handle_request", send_request)
    replace_if_imported("httpx", "AsyncHTTPTransport", "handle_async_request", send_async_request)
    replace_if_imported("aiohttp", "ClientResponse", "start", start_aiohttp_response)
    replace_if_imported("httpx", "Response", "json", decode_body)
    replace_if_imported("requests", "Response", "json", decode_body)
