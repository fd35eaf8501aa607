"""The transaction of a joined request that has no XA branch.  It is begun only if something other than a step needs it.

Whatever the request does first registers a branch that is named after its xid, so the cluster refuses a repetition.
If the caller's commit decides, a further request registers nothing here, and its own id is derived from that xid.
That request carries this one's claim instead, so the first step in a chain of services excludes all other copies.
"""

import contextlib
import hashlib
import itertools
import secrets
import threading
from collections.abc import AsyncIterator, Iterator, Mapping
from typing import Any, Self

from .._base import clock
from .._base.blocking import sleep
from .._base.call import Call
from .._errors import Error
from .._protocol.requests import begin_new
from .._protocol.transport import Transport
from .root import PREFIX, TIMEOUT_MS, Invitation, Root
from .transaction import BaseTransaction, Role
lazy from .._steps.execution import Execution

BEGUN_TWICE = "the transaction has begun twice: all services must use one cluster and namespace"
COPY = (
    "a copy of a request, which an HTTP client or a proxy has repeated, has done work that its response does not show"
)
NEEDS_CLUSTER = "a request to a listed service needs the cluster, unless assent.outside() declares that it runs no step"


class DeferredTransaction(BaseTransaction):
    is_repeated = False
    is_safe = False  # its method is one that the caller does not claim, such as GET
    root: Root
    _fields: dict[str, Any]  # of its begin
    _lock: threading.Lock
    _request_numbers: Iterator[int]
    _claims = ""  # those of the calling services, and its own
    _is_begun = False
    _is_claimed = False

    @classmethod
    async def _begin(cls, transport: Transport, fields: Mapping[str, Any], guard_table: str, role: Role) -> Self:
        assumed = {**fields, "status": "ACTIVE", "reason": "", "incarnation": ""}
        assumed |= {"createdUs": 0, "deadlineUs": 1000 * fields["timeout_ms"]}
        own = dict(fields)
        tx = cls(transport, assumed, own.pop("cluster"), guard_table, role)
        tx._fields, tx._lock, tx._request_numbers = own, threading.Lock(), itertools.count(1)
        parent, incarnation = own["parent"], own.pop("incarnation")
        tx.root = Root(parent, incarnation, own.pop("labels"), bool(incarnation) or not parent.startswith(PREFIX))
        tx.root.query = own.pop("query")
        tx._claims = ",".join(filter(None, [own.pop("claims"), f"{tx.xid}.{secrets.token_hex(8)}"]))
        return tx

    def format_begun(self) -> str:
        """The header Assent-Begun.  A step that has failed before its registration must prevent the commit too."""
        has_tried = self.root.may_have_work() or self._scope.failure or self._unvoted
        return (self.root.incarnation or "true") if has_tried else "false"

    def format_announced(self) -> str:
        """The header Assent-Announced."""
        root = self.root
        is_open = root.open_requests or self._unvoted
        return "" if root.has_unconfirmed or is_open else self._get_caller_branch()

    def _get_caller_branch(self) -> str:
        return "" if self.root.query is None else self.root.query.branch

    def _get_limit_ms(self) -> int:
        """The timeout that the root gets if it begins now."""
        return self._get_remaining_ms() or TIMEOUT_MS

    def _note_begin(self, incarnation: str) -> None:
        """The cluster knows the root."""
        root = self.root
        root.is_begun = root.has_tried = True
        root.incarnation = root.incarnation or incarnation
        if incarnation and incarnation != root.incarnation:
            self._fail(BEGUN_TWICE)

    def _name_root(self) -> dict[str, Any]:
        """As the fields of a registration."""
        root = self.root
        if root.is_begun:
            return {"xid": root.xid, "incarnation": root.incarnation or None}
        return {"xid": root.xid, "transaction_timeout_ms": self._get_limit_ms(), **root.labels}

    def _name_parent(self) -> dict[str, Any]:
        return super()._name_parent() if self._is_begun else self._name_root()

    async def _post_registration(self, timeout: float | None = None, /, **fields: Any) -> dict[str, Any]:
        if self._cluster and self._cluster != self._transport.get_identity():
            await self._transport.adapt().check_identity(self._cluster, self.root.xid, self._get_due())
        root, is_step = self.root, "step" in fields
        query = root.query if fields["xid"] == root.xid else None
        if is_step and query is not None and not root.has_stored_query:
            fields |= {"caller_branch": query.branch, "query_url": query.url}
            fields |= {"query_signing_key": query.signing_key, "query_payload": query.payload}
        if not self._is_claimed:
            fields["claims"] = self._claims
        root.has_tried, is_confirmed = True, False
        try:
            owner = await super()._post_registration(timeout, **fields)
            is_confirmed = query is not None and owner.get("callerBranch") == query.branch
        finally:
            root.has_stored_query |= is_confirmed
            if is_step:
                self._count_work(is_confirmed)
        if owner["xid"] == root.xid:  # within XA it may be an outer transaction
            self._note_begin(owner.get("incarnation", ""))
        return owner

    @contextlib.asynccontextmanager
    async def _claim(self) -> AsyncIterator[None]:
        """Tasks and threads of the request wait here until it is known not to be a repetition."""
        while not self._lock.acquire(blocking=False):
            if self._deadline is not None and clock.monotonic() > self._deadline:
                raise Error("TXN_DECIDED", f"the time of {self.xid} has run out")
            await sleep(0.002)
        try:
            self._scope.check_failure()
            yield
        except BaseException as error:
            if isinstance(error, Error) and error.code == "BRANCH_EXISTS" and not self._is_claimed:
                self.is_repeated = True
            self._fail(str(error) if isinstance(error, Error) else f"it was interrupted by {type(error).__name__}")
            raise
        finally:
            self._lock.release()

    async def _register_step(self, execution: Execution) -> Call:
        if not self._is_claimed:
            async with self._claim():
                if not self._is_claimed:
                    call = await self._post_step(execution, self.xid)
                    self._is_claimed = True
                    return call
        return await super()._register_step(execution)

    async def _ensure_begun(self) -> None:
        self._count_work(is_confirmed=False)  # only a step carries the query
        if self._is_begun:
            return
        async with self._claim():
            if not self._is_claimed:
                await self._post_registration(**self._name_root(), branch=self.xid)
                self._is_claimed = True
            if not self._is_begun:
                await self._post_begin(self._transport.adapt())
                self._is_begun = True

    async def _post_begin(self, transport: Transport) -> None:
        fields = self._fields | {"timeout_ms": self._get_remaining_ms()}
        begun = await begin_new(transport, "transaction/begin", self._get_due(), **fields)
        self._incarnation = begun.get("incarnation", "")

    async def _invite_request(self) -> Invitation:
        if self._is_begun or not self._is_decided_by_caller:
            return await super()._invite_request()
        digest = hashlib.sha256(f"{self.xid}\n{next(self._request_numbers)}".encode()).hexdigest()
        return self._invite_to_root(self.xid[:-16] + digest[:16])

    def _invite_to_root(self, xid: str) -> Invitation:
        self.root.open_requests.add(xid)
        claims = "" if self._is_claimed else self._claims
        return Invitation(xid, self.root.xid, self.root.incarnation, self._get_limit_ms(), self.root.query, claims)

    def _list_labels(self) -> Mapping[str, str]:
        return {} if self.root.is_begun else self.root.labels

    def _has_xid(self, xid: object) -> bool:
        return xid in (self.xid, self.root.xid)

    def _count_work(self, is_confirmed: bool) -> None:
        self.root.has_work = True
        self.root.has_unconfirmed |= not is_confirmed

    async def _follow_request(self, xid: str, begun: str) -> None:
        if xid in self.root.open_requests and begun != "false":
            self._note_begin("" if begun == "true" else begun)
        self.root.open_requests.discard(xid)

    async def _dismiss_request(self, xid: str, may_write: bool) -> bool:
        if xid not in self.root.open_requests:
            return await super()._dismiss_request(xid, may_write)
        self.root.unclaimed[xid] = may_write
        self.root.open_requests.discard(xid)
        return True

    async def _claim_requests(self) -> None:
        """A copy of a request that has left nothing may have run a step, or may still do so."""
        root = self.root
        for xid in list(root.unclaimed) if root.is_begun or any(root.unclaimed.values()) else ():
            try:
                await self._post_registration(**self._name_root(), branch=xid)
            except Error as error:
                if error.code == "BRANCH_EXISTS" or error.retryable:
                    error.message += f"; {NEEDS_CLUSTER if error.retryable else COPY}"
                raise
            del root.unclaimed[xid]

    async def _vote(self) -> None:
        await super()._vote()
        # Otherwise the caller claims this request, which bars the further ones too.
        if self.root.has_tried or (self.is_safe and any(self.root.unclaimed.values())):
            await self._claim_requests()

    async def _commit(self, wait: float) -> None:
        if self._is_begun:
            await super()._commit(wait)

    def _needs_rollback(self) -> bool:
        return self._is_begun

    async def _roll_back(self, cause: BaseException, wait: float) -> None:
        if self._needs_rollback():
            await super()._roll_back(cause, wait)
        await self._release()
