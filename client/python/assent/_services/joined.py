"""The nested transaction of a request that another service has sent within its own transaction.

    verify the header --- begin --- join the databases --- handler --- 2xx: prepare, vote --- respond
                                                              '------- otherwise: roll back --- respond

The caller has chosen the xid, so the cluster refuses a repeated request, and one that follows the decision.
"""

import contextlib
import math
import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from http import HTTPStatus
from typing import Any
from urllib.parse import unquote

from .._base.call import Request, list_targets
from .._base.response import UnsuccessfulResponse, classify_exception
from .._base.scope import Scope, current
from .._databases.database import GUARD_TABLE
from .._databases.savepoints import has_changes, has_work, record_call
from .._databases.tables import TABLES_HEADER
from .._errors import Error, OutcomeUnknown, Refused, log
from .._protocol.cluster import IDENTITY_HEADER
from .._protocol.requests import post_undecided
from .._protocol.transport import quote
from .._transactions.client import AsyncClient, Client
from .._transactions.deferred import DeferredTransaction
from .._transactions.global_block import run_global
from .._transactions.handles import AsyncTransaction, Transaction
from .._transactions.lock_waits import LockWatch
from .._transactions.root import PREFIX, Invitation
from .._transactions.transaction import BaseTransaction
from .propagation import (
    ANNOUNCED_HEADER,
    BEGUN_HEADER,
    CONFIRMS_HEADER,
    DECIDER_HEADER,
    FAILED_HEADER,
    LABELS_HEADER,
    OUTSIDE_HEADER,
    REFUSAL_HEADER,
    SAFE_METHODS,
    SEE_OTHER,
    STEP_HEADER,
    TRANSACTION_HEADER,
    VOTE_HEADER,
    names_path,
    parse_labels,
    verify_invitation,
)
from .votes import format_failed_step, read_vote

Stack = contextlib.AsyncExitStack[bool | None]

JOINED = "assent.joined"  # in an ASGI scope or a WSGI environment
REFUSAL_CHARACTERS_MAX = 500
FOUND = (
    "a joined request has written and then responds with 302, which may also lead to a login or an error page: respond "
    "with 303 after a success, and with an error status after a failure"
)
REPEATED = (
    "this request has been delivered before, so an HTTP client or proxy has probably retried it, as after a 503 or a "
    "timeout: turn that off, and repeat the caller's transaction instead.  A service that passes its own request's "
    "headers on causes this too"
)


def format_header(message: str) -> str:
    return re.sub(r"[^ -~]", "?", message)[:REFUSAL_CHARACTERS_MAX].strip()


def record_exception(error: BaseException | None) -> None:
    """It has left the handler, and the framework is about to turn it into a response."""
    if error is not None and (scope := current.get()) and scope.is_joined and classify_exception(error) != "SUCCESS":
        scope.exception = type(error).__name__


def is_joined_already(environment: Mapping[str, Any], headers: Mapping[str, str]) -> bool:
    """By an outer middleware.  One of another framework shares only the context with this one."""
    if JOINED in environment:
        return True
    tx = scope.tx if (scope := current.get()) is not None and scope.is_joined else None
    return tx is not None and headers.get(TRANSACTION_HEADER, "").startswith(f"xid={tx.xid},")


class JoinedRequest:
    """After `begin()`, call `finish()`, and `roll_back()` if anything fails.

    Respond with `list_headers()` in place of the handler's `VOTE_HEADERS`.
    """

    tx: BaseTransaction | None = None
    scope: Scope | None = None

    def __init__(self, client: Client | AsyncClient, keys: Sequence[bytes], request: Request) -> None:
        self.watch: LockWatch | None = None
        self.headers: dict[str, str] = {}
        self._stack = contextlib.AsyncExitStack()
        self._client = client
        self._keys = keys
        self.request = request

    async def begin(self, join: Callable[[Any, Stack, Stack], Awaitable[None]], is_deferred: bool = False) -> None:
        """`join` gets the transaction, a stack that ends before it, and one that ends after it.  Raises Refused."""
        try:
            invitation = verify_invitation(self.request, self._keys)
            transport, cluster = self._client._transport, self.request.headers.get(IDENTITY_HEADER)
            if cluster and (not is_deferred or transport.get_identity() not in ("", cluster)):  # or a step checks it
                await transport.check_identity(cluster, invitation.parent, math.inf if is_deferred else None)
            kind: type[BaseTransaction] = AsyncTransaction if isinstance(self._client, AsyncClient) else Transaction
            fields: dict[str, Any] = {
                "mode": "XA",
                "xid": invitation.xid,
                "parent": invitation.parent,
                "timeout_ms": invitation.timeout_ms,
            }
            if is_deferred:
                kind, labels = DeferredTransaction, parse_labels(self.request.headers.get(LABELS_HEADER, ""))
                fields |= {"incarnation": invitation.incarnation, "labels": labels, "cluster": cluster}
                fields |= {"query": invitation.query, "claims": invitation.claims}
            else:
                await self._check_parent(invitation)
                await self._register_claims(invitation)
            async with contextlib.AsyncExitStack() as stack:
                after = await stack.enter_async_context(contextlib.AsyncExitStack())
                block: Any = run_global(kind, transport, 0, GUARD_TABLE, fields, is_joined=True)
                tx = self.tx = await stack.enter_async_context(block)
                self.scope = tx._scope
                if isinstance(tx, DeferredTransaction):
                    tx.is_safe = self.request.method in SAFE_METHODS
                await join(tx, stack, after)
                tx._is_decided_by_caller = self.request.headers.get(DECIDER_HEADER) == "caller"
                if tx._is_decided_by_caller and not tx._members:
                    tx._scope.watches = False  # only its steps are undone
                if tx._members:
                    watch = self.watch = LockWatch(transport, tx.xid, tx._scope)
                    for _, resource, local in tx._members:
                        await watch.add(resource, local)
                        local.share()
                    await stack.enter_async_context(watch.start())
                tx._tables.add_unseen(self.request.headers.get(TABLES_HEADER))
                self._stack = stack.pop_all()
        except Exception as error:
            raise self._refuse("cannot join the transaction", error, 409) from error

    def list_headers(self) -> dict[str, str]:
        if self.tx is None:
            return self.headers
        headers = self.headers | {BEGUN_HEADER: "true"}
        if isinstance(self.tx, DeferredTransaction):
            headers[BEGUN_HEADER] = self.tx.format_begun()
            if branch := self.tx.format_announced():
                headers[ANNOUNCED_HEADER] = branch
        if (failed := self.tx._failed_step) is not None:
            headers[FAILED_HEADER] = format_failed_step(failed)
        return headers

    async def _adopt_vote(self, status: int, headers: Mapping[str, str]) -> None:
        """The handler may have forwarded this very request, as a gateway does, and copied the response's headers."""
        tx = self.tx
        if not isinstance(tx, DeferredTransaction):  # a second service cannot have begun the same transaction
            return
        is_own = f"{tx.xid}=" in headers.get(VOTE_HEADER, "")
        if not is_own and (VOTE_HEADER in headers or headers.get(BEGUN_HEADER, "false") == "false"):
            return
        vote = read_vote(status, headers, tx.xid, tx._get_caller_branch())
        tx.root.open_requests.add(tx.xid)
        if vote.begun != "false":
            tx._count_work(vote.is_announced)
            tx._is_claimed = True  # by the copy that it has forwarded
        tx._failed_step = tx._failed_step or vote.failed_step
        if vote.word in ("commit", "empty") and vote.begun is not None:
            await tx._follow_request(tx.xid, vote.begun)
            tx._has_confirms |= vote.has_confirms
            if vote.has_step:
                await record_call(tx._scope, "step", "a step of the forwarded request")
        elif vote.word == "heuristic":
            tx._record_escape("the work of the forwarded request may have been committed")
        else:
            tx._fail(f"the response to the forwarded request {vote.contradiction or 'has no vote to commit'}")

    def _has_redirected_after_work(self, status: int, location: str) -> bool:
        """A redirect also stands for a refusal."""
        assert self.tx is not None
        scope = self.tx._scope
        paths = {unquote(target.partition("?")[0]) for target in list_targets(self.request)}
        return status in SEE_OTHER and not scope.exception and not names_path(location, paths) and has_changes(scope)

    async def _is_mere_lookup(self) -> bool:
        """Whether its rollback loses nothing, and it cannot have missed a write of its transaction."""
        assert self.tx is not None
        tx = self.tx
        if self.request.method not in SAFE_METHODS or has_work(tx._scope) or tx._has_children:
            return False
        for _, resource, local in tx._members:
            if local.has_hidden_write or local.has_hooks() or await tx._tables.hides_write(local, resource):
                return False
        return True

    async def finish(self, status: int, headers: Mapping[str, str]) -> None:
        """Vote for a successful response, and roll back for any other.  Raises Refused if the vote fails."""
        assert self.tx is not None
        await self._adopt_vote(status, headers)
        location = headers.get("Location", "")
        is_success = 200 <= status < 300 or status == HTTPStatus.NOT_MODIFIED
        if not is_success and not self._has_redirected_after_work(status, location):
            is_lookup = status == HTTPStatus.NOT_FOUND and await self._is_mere_lookup()
            await self.roll_back(UnsuccessfulResponse())
            if is_lookup and not self.headers:
                self.headers[VOTE_HEADER] = f"{self.tx.xid}=empty"
            return
        if status == 302:
            self.tx._scope.record_loss(FOUND)
        if exception := self.tx._scope.exception:
            self.tx._fail(f"the handler of a joined request has raised {exception}, which became a successful response")
        try:
            await self._stack.aclose()
        except Exception as error:
            self._check_repetition()
            raise self._refuse("cannot vote for the commit", error, 500) from error
        self.headers[VOTE_HEADER] = f"{self.tx.xid}=commit"
        self.headers |= self.tx._tables.format_header(is_response=True)
        if any(effect.kind == "step" for effect in self.tx._scope.effects[-1]):
            self.headers[STEP_HEADER] = "true"
        if self.tx._has_confirms:
            self.headers[CONFIRMS_HEADER] = "true"
        if write := self.tx._scope.outside_write:
            self.headers[OUTSIDE_HEADER] = format_header(write)

    async def roll_back(self, cause: BaseException) -> None:
        if (tx := self.tx) is not None and (
            reason := tx._scope.failure or tx._scope.explanation or tx._describe_loss()
        ):
            self._explain(reason)
        try:
            await self._stack.__aexit__(type(cause), cause, cause.__traceback__)
        except (Error, OutcomeUnknown) as error:
            self._refuse("rolled back", error, 500)
        self._report_doubt()
        if isinstance(cause, Exception):
            self._check_repetition()

    def _check_repetition(self) -> None:
        if isinstance(self.tx, DeferredTransaction) and self.tx.is_repeated:
            raise self._refuse("cannot join the transaction", Refused(REPEATED), 409)

    async def _check_parent(self, invitation: Invitation) -> None:
        """An xid with an incarnation can recur: after its retention, and in another namespace or cluster."""
        if invitation.incarnation:
            parent = await self._client._transport.request("GET", f"transaction/status/{quote(invitation.parent)}", {})
            if parent.get("incarnation") != invitation.incarnation:
                raise Error("TXN_NOT_FOUND", "another transaction has the caller's xid")

    async def _register_claims(self, invitation: Invitation) -> None:
        """The nested transaction excludes the other copies of this request, but not those of the earlier ones."""
        if not invitation.claims:
            return
        fields: dict[str, Any] = {"xid": invitation.parent, "claims": invitation.claims}
        if invitation.incarnation:
            fields["incarnation"] = invitation.incarnation
        elif invitation.parent.startswith(PREFIX):
            fields |= parse_labels(self.request.headers.get(LABELS_HEADER, ""))
            fields["transaction_timeout_ms"] = invitation.timeout_ms
        branch = BaseTransaction._draw_step_branch()
        await post_undecided(self._client._transport, "transaction/step", branch=branch, **fields)

    def _explain(self, message: str) -> None:
        self.headers[REFUSAL_HEADER] = format_header(message)

    def _refuse(self, what: str, error: Exception, status: int) -> Refused:
        if isinstance(error, Refused):
            cause, status = str(error), error.status
        elif isinstance(error, OutcomeUnknown):
            cause = error.args[0]
        elif isinstance(error, Error) and error.code == "TXN_NOT_FOUND":
            cause = f"{error}; both services must use the same cluster and namespace"
        elif isinstance(error, Error) and error.code == "TXN_DECIDED":
            cause = f"{error}; the transaction has already ended, for example at its timeout"
        elif isinstance(error, Error) and error.code in ("EXISTS", "BRANCH_EXISTS"):
            cause = f"{error}; {REPEATED}"
        elif isinstance(error, Error):
            cause, status = str(error), 503 if error.code == "UNREACHABLE" else status
        else:  # its text may contain business data
            cause, status = f"{type(error).__name__}; see the log of the service", 500
        message = f"{what}: {cause}"
        if not isinstance(error, Refused):  # or anybody could fill the log
            log.warning("%r", message, exc_info=None if isinstance(error, Error | OutcomeUnknown) else error)
        self._explain(message)
        self._report_doubt()
        return Refused(message, status)

    def _report_doubt(self) -> None:
        if self.tx is not None and self.tx._get_doubt():
            self.headers[VOTE_HEADER] = f"{self.tx.xid}=heuristic"
