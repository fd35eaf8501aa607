"""A transaction that the commit of its caller's local transaction decides (docs/build/steps.md).

    local begin --- work --- flush --- insert the row --- (delegate) --- local commit --- conclude
                      '--- the first step begins it, here or in another service, and stores the query for that row

A caller without steps or nested transactions writes no row.  It only claims the requests that have left nothing.
The caller delegates only if a step may lack the query.  The row precedes that, so the query waits for its lock.  If the
local transaction began before the block, the block ends before the commit, and a hook of that transaction concludes.
"""

import asyncio
import contextlib
import contextvars
import math
import threading
from collections.abc import AsyncIterator, Mapping
from typing import Any

from .._base import clock
from .._base.blocking import finish_in_background, is_blocking, is_in_event_loop, shield
from .._base.integrations import find_integration
from .._base.json import name_fields
from .._base.scope import Block, Scope, current, enter_scope
from .._base.single_use import make_context
from .._databases.database import DISCONNECTIONS, ENDED, Database, read_error_code
from .._databases.savepoints import Effect, check_losses, record_effect
from .._databases.sql_text import COMMIT, COMMITTING
from .._errors import Error, OutcomeUnknown, log, wrap_hook_errors
from .._protocol.conclusions import PATH as CONCLUSION
from .._protocol.requests import COMMITTED, REPORT_SECONDS, begin_new, post_undecided
from .._protocol.state import ROLLBACKS, State, limit_wait_ms, parse_state
from .._protocol.transport import URGENT_SECONDS, Transport
from .deferred import DeferredTransaction
from .global_block import check_context
from .handles import AsyncTransaction, Transaction
from .root import LABELS, PREFIX, TIMEOUT_MS, TIMEOUT_MS_MAX, Invitation, Root, draw_id
from .transaction import Role
lazy from .._steps.callers import Caller
lazy from .._steps.execution import Execution

NESTED = (
    "decided_by cannot decide within a joined request, a step, a guarded block or another transaction: make the "
    "writes a step of that transaction, or begin an independent one in assent.outside()"
)
IN_TEST = (
    "{} has done work that would commit, although the transaction of a TestCase never does: use TransactionTestCase, "
    "or replace the request in the test"
)
COMMITTED_EARLY = "a statement inside the block has committed the earlier work of its local transaction"
NOT_COMMITTED = "the local transaction has not committed"
UNVOUCHED = "its local transaction has committed, but the cluster cannot vouch for its steps, as after a restore"

# In check_steps(): the transaction of its action, and the class that then stands for the cluster.
simulation: contextvars.ContextVar[tuple[Any, type[DecidedTransaction]] | None] = contextvars.ContextVar(
    "assent_simulation", default=None
)


def can_begin_on_demand(fields: Mapping[str, Any]) -> bool:
    """Whether a step can carry all fields of the begin."""
    labels = [fields[name] for name in LABELS if name in fields]
    timeout_ms, others = fields.get("timeoutMs", TIMEOUT_MS), fields.keys() - {"mode", "timeoutMs", *LABELS}
    is_limited = isinstance(timeout_ms, int) and 0 < timeout_ms <= TIMEOUT_MS_MAX
    return is_limited and not others and all(isinstance(label, str) for label in labels)


class DecidedTransaction(DeferredTransaction):
    _is_claimed = True  # it has no parent
    _has_row = False
    _has_committed_early = False
    _handover: Effect | None = None  # the row that starts a process with its steps
    _first_due: float | None = None  # stands for the deadline until the transaction has begun

    def __init__(self, transport: Transport, fields: Mapping[str, Any], caller: Caller, wait: float) -> None:
        role = Role(is_joined=False, outer=None)
        named = name_fields(**fields)
        self._is_on_demand, self._timeout_ms = can_begin_on_demand(named), named.get("timeoutMs", TIMEOUT_MS)
        self._fields = {**fields, "mode": "TCC", "xid": fields.get("xid") or draw_id(PREFIX)}
        super().__init__(transport, self._fields | {"status": "ACTIVE", "reason": ""}, None, caller.steps._table, role)
        self._caller, self._wait, self._lock = caller, wait, threading.Lock()
        self.root = Root(self.xid, "", {name: named[name] for name in LABELS if name in named}, is_begun=False)
        self._is_decided_by_caller = True
        self._scope.effects, self._scope.markers, self._scope.savepoints = ([],), ([],), {}

    def _check_settings(self) -> None:
        self._caller.steps._check_settings()

    async def _open(self) -> None:
        """Announce the query.  Call it before the work, whose steps and requests may run in other contexts."""
        if self._is_on_demand:
            self.root.query = self._caller.announce_query(self._transport.get_identity())

    def _get_due(self) -> float:
        self._first_due = self._first_due or clock.monotonic() + self._get_limit_ms() / 1000
        return self._deadline or self._first_due

    def _get_limit_ms(self) -> int:
        return self._get_remaining_ms() or self._timeout_ms or TIMEOUT_MS

    def _note_begin(self, incarnation: str) -> None:
        super()._note_begin(incarnation)
        if self._is_on_demand and self._deadline is None:
            self._deadline = clock.monotonic() + self._timeout_ms / 1000
        self._incarnation, self._is_begun = self.root.incarnation, True

    async def _post_begin(self, transport: Transport) -> None:
        if self._is_on_demand:  # another service may be beginning it, which a branch without a step tolerates
            await self._post_registration(**self._name_root(), branch=self._draw_step_branch())
        else:
            self._adopt(await begin_new(transport, "transaction/begin", self._get_due(), **self._fields))
            self._note_begin(self._incarnation)

    async def _start_step(self, execution: Execution) -> None:
        if not self._is_on_demand:
            await self._ensure_begun()

    async def _invite_request(self) -> Invitation:
        if not self._is_on_demand:
            await self._ensure_begun()
        return self._invite_to_root(self._transport.mark_xid(draw_id("xa-")))

    def _list_labels(self) -> Mapping[str, str]:
        owner = {"owner": self._transport.application} if self._transport.application else {}
        return {} if self.root.is_begun else {**owner, **self.root.labels}

    async def _check_step_database(self, name: str | None) -> None:
        await self._caller.check_step_database(name)

    def _note_remote_work(self, name: str) -> None:
        if self._caller.is_in_test:
            self._fail(IN_TEST.format(name))

    def _note_caller_statement(self, start: str) -> None:
        commits = COMMITTING if "mysql" in self._caller.database.KINDS else COMMIT
        self._has_committed_early |= commits.match(start) is not None

    async def _lend_database(self, handle: object, table: str) -> Database | None:
        if not self._is_open or not self._caller.has_handle(handle):
            return None
        await self._caller.prepare_table(table)
        return self._caller.database

    def _get_decider(self) -> object:
        return self._caller.handle if self._is_open else None

    def _is_handed_over(self) -> bool:
        return self._handover is not None and not self._handover.is_undone

    def _can_hand_over(self, handle: object) -> bool:
        return self._is_open and handle is not None and self._caller.has_handle(handle) and not self._is_handed_over()

    def _note_handover(self, scope: Scope) -> None:
        self._handover = Effect("statement", "the start of a process", self._caller.owner)
        record_effect(scope, self._handover)  # a savepoint may roll it back

    def _list_databases(self) -> list[Database]:
        return [self._caller.database]

    async def _flush(self) -> None:
        self._check_failures()  # the error of a flush would hide the cause
        await self._caller.flush()
        self._is_open = False
        await self._scope.check_servers()

    async def _vote(self) -> None:
        self._check_failures()
        if self._incomplete or self._caller.database.has_failed():
            raise Error("CONFLICT", "a registration failed inside the block" if self._incomplete else ENDED)
        check_losses(self._scope)
        if self.root.has_work and self._deadline is not None and clock.monotonic() > self._deadline:
            raise Error("TXN_DECIDED", f"the timeout of {self.xid} has passed")
        await self._claim_requests()
        if not self.root.has_work:
            return
        await self._caller.write_row(self.xid, await self._fetch_cluster(), self._transport)
        self._has_row = True
        is_confirmed = self.root.query is not None and not self.root.has_unconfirmed
        if not is_confirmed or self._caller.is_announced_wrongly or self._is_handed_over():
            await self._delegate()
        self.state = State(self.xid, "PREPARING")

    async def _delegate(self) -> None:
        """It replaces an announced query."""
        query = self._caller.describe_query()
        fields = {"xid": self.xid, "incarnation": self._incarnation or None, "branch": query.branch}
        fields |= {"query_url": query.url, "signing_key": query.signing_key}
        hand_over = self._is_handed_over() or None
        delegated = await post_undecided(
            self._transport,
            "transaction/delegate",
            None,
            self._get_due(),
            payload=query.payload,
            hand_over=hand_over,
            **fields,
        )
        self._note_begin(delegated.get("incarnation", ""))
        self._has_confirms |= delegated.get("hasConfirms", True)
        if delegated["status"] != "PREPARING":  # as the response to a repetition
            raise Error("TXN_DECIDED", f"the cluster has rolled back {self.xid}")
        self._caller.steps._maintenance.note_delegation(self._transport)

    async def _roll_back(self, cause: BaseException, wait: float) -> None:
        unknown = self._record_escape(COMMITTED_EARLY) if self._has_committed_early else None
        try:
            with shield():
                await self._caller.rollback()
        finally:
            await super()._roll_back(cause, wait)
        if not self._is_begun:
            self.state = State(self.xid, "ROLLED_BACK")
        if unknown is not None and isinstance(cause, Exception):
            raise unknown from cause

    def _needs_rollback(self) -> bool:
        """A step that may still arrive must find the transaction ended, and a doubt needs one that it can flag."""
        return self._is_begun or (self._is_on_demand and (self.root.may_have_work() or bool(self._get_doubt())))

    async def _undo(self, cause: BaseException, wait: float) -> None:
        work = super()._undo(cause, wait)
        await (finish_in_background(work) if isinstance(cause, asyncio.CancelledError) else work)

    async def _request_rollback(self, doubt: str, reason: str, wait: float) -> bool:
        if not doubt and self._transport.is_failing() and self._get_due() < clock.monotonic() + URGENT_SECONDS:
            return False  # the caller has no time left, and the cluster's own timeout has the same effect
        if not self._is_begun:
            with shield():
                await self._claim_request(self._draw_step_branch(), REPORT_SECONDS)
        return self._is_begun and await super()._request_rollback(doubt, reason, wait)

    def _describe_rollback(self) -> dict[str, Any]:
        """Use them only if the row can no longer commit."""
        return super()._describe_rollback() | {"caller_branch": self._caller.branch}

    def _may_block_query(self) -> bool:
        return is_blocking.get() and (self._scope.occupies_worker or is_in_event_loop())

    async def _post_conclusion(self, is_committed: bool, wait: float) -> bool:
        """Return whether the cluster has accepted it.  Without a commit, it only has the query sent at once."""
        is_waiting = not (self._may_block_callbacks() if is_committed else self._may_block_query())
        fields: dict[str, Any] = {"xid": self.xid, "branch": self._caller.branch, "committed": is_committed}
        fields |= {"waitMs": wait_ms} if (wait_ms := is_waiting and limit_wait_ms(wait)) else {}
        try:
            found = await self._transport.request("POST", CONCLUSION, fields, None, REPORT_SECONDS, math.inf)
        except (Error, OutcomeUnknown) as error:
            if is_committed and getattr(error, "code", "") in ("TXN_NOT_FOUND", "TXN_DECIDED"):
                self.state = State(self.xid, "COMMITTED", outcome="UNVERIFIED")
                return True
            log.debug("the conclusion of %r is left to the cluster's query: %s", self.xid, error)
            return False
        self.state, self._has_nested = parse_state(found), found.get("nestedCount") != 0
        return True

    async def _report_commit(self) -> None:
        """Call it only with proof that the row has committed, or if it needs none."""
        deadline, is_concluded = clock.monotonic() + self._wait, not self._is_begun
        self.state = State(self.xid, "COMMITTED")
        if self._has_row and self._is_handed_over():  # the row of the start tells the cluster
            return
        # An application that chooses the xid may repeat the block, which must then find it committed.
        is_awaited = self._has_row and (self._has_confirms or not self.xid.startswith(PREFIX))
        try:
            is_concluded |= is_awaited and await self._post_conclusion(True, self._wait)
        finally:
            if not is_concluded:
                self._transport.queue_conclusion(self.xid, self._caller.branch)
        if is_awaited and is_concluded and self.state.status in COMMITTED and not self.state.outcome:
            await self._await_commit(deadline)
        if self.state.status in (*ROLLBACKS, "STOPPED"):  # which must not pass for the end of the local transaction
            self.state = State(self.xid, "COMMITTED", outcome=self.state.outcome or "HEURISTIC")

    async def _follow_end(self) -> None:
        """The local transaction has ended, and only the row tells how: a commit may silently roll back."""
        is_committed = None
        with contextlib.suppress(Exception), enter_scope(Scope()):
            is_committed = await self._caller.query_row()
        if is_committed:
            await self._report_commit()
            if self._caller.is_enclosed and self.state.outcome:  # its block has ended
                log.error("transaction %r has the outcome %s: %s", self.xid, self.state.outcome, UNVOUCHED)
            return
        if is_committed is None:
            await self._post_conclusion(False, self._wait)
            return
        self.state = State(self.xid, "ROLLING_BACK")
        await self._request_rollback("", NOT_COMMITTED, 0 if self._may_block_query() else self._wait)

    async def _commit(self, wait: float) -> None:
        caller, database = self._caller, self._caller.database
        ends_later, was_open = caller.is_enclosed and self._has_row, not database.is_closed()
        if ends_later:
            caller.call_at_end(self._follow_end)
        try:
            await caller.commit()
        except BaseException as error:
            is_lost = was_open and (database.is_closed() or read_error_code(error) in DISCONNECTIONS)
            with shield():
                await caller.rollback()
            if self._is_begun and not self._has_row:  # it has only claims
                self._transport.queue_conclusion(self.xid, caller.branch)
            if caller.is_enclosed:
                raise
            if not isinstance(error, Exception):
                self._note_interruption(error)
                raise
            if not self._has_row:
                if is_lost and not isinstance(error, Error):
                    raise OutcomeUnknown("the connection was lost during the local commit", self.xid) from error
                raise
            await self._follow_end()
            if self.state.status in ROLLBACKS:
                raise
            if self.state.status not in COMMITTED:
                raise OutcomeUnknown("the local commit has failed, and the query decides", self.xid) from error
            log.warning("transaction %r has committed, although its commit raised %s", self.xid, type(error).__name__)
        else:
            try:
                if not ends_later:
                    await self._report_commit()
            except asyncio.CancelledError as cancellation:
                self._note_interruption(cancellation)
                with shield(), wrap_hook_errors():
                    await caller.run_hooks()
                raise
        with wrap_hook_errors():
            await caller.run_hooks()


class AsyncDecided(DecidedTransaction, AsyncTransaction):
    pass


class BlockingDecided(DecidedTransaction, Transaction):
    pass


@make_context
async def run_caller(tx: DecidedTransaction) -> AsyncIterator[None]:
    """A context for the application's work, from the local begin to the hooks."""
    caller = tx._caller
    with tx._scope.delay_response():
        await caller.begin()
        tx._scope.decider = caller.owner
        try:
            await caller.mark_transaction()
            await tx._open()
            try:
                with tx._scope:
                    with check_context(tx):
                        yield
                    await tx._flush()
            finally:
                tx._check_escape(is_flushed=False)
            await tx._vote()
        except BaseException as error:
            await tx._roll_back(error, tx._wait)
            raise
        await tx._commit(tx._wait)


@contextlib.asynccontextmanager
async def run_decided(
    transport: Transport, wait: float, handle: object, fields: Mapping[str, Any]
) -> AsyncIterator[Any]:
    fields, scope = dict(fields), current.get()
    trial, kind = simulation.get() or (None, BlockingDecided if is_blocking.get() else AsyncDecided)
    if fields["mode"] == "AT" or fields.get("parent") or "branches" in fields:
        raise ValueError("a transaction with decided_by has neither the mode AT, a parent nor branches at its begin")
    if isinstance(scope, Block) and scope.is_open and (trial is None or scope.tx is not trial):
        raise Error("INVALID", NESTED)
    if (integration := find_integration(handle)) is None:
        raise TypeError("decided_by takes the alias of a Django database, or a Session or AsyncSession of SQLAlchemy")
    caller = integration.open_caller(handle, fields.pop("steps", None))
    with enter_scope(Scope(scope)):  # its own statements are not those of check_steps()
        tx = kind(transport, fields, caller, wait)
        tx._check_settings()
        async with run_caller(tx):
            yield tx
    if tx.state.outcome:
        raise OutcomeUnknown(f"{UNVOUCHED} ({tx.state.outcome})", tx.xid)
