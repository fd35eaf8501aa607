"""A transaction that the application decides: XA, AT or TCC.

    begin --- join, register, lock --- XA: prepare each branch --- commit request --- XA: commit each branch
                       |               AT: commit each branch        |        |
                       '--------------------------'------------- refused   no response
                                                  |                  |        |
                                              roll back <------------'     OutcomeUnknown; the leader finishes

A branch is registered before its work begins, so the cluster knows every branch that a dead application leaves.
"""

import asyncio
import contextlib
import math
import secrets
import time
from collections.abc import Callable, Mapping
from typing import Any, Literal, NamedTuple, Self

from .._base.blocking import is_blocking, is_in_event_loop, make_blocking, run, shield
from .._base.call import Call, format_headers
from .._base.handler import current_handler
from .._base.scope import Block, current, outside, warn_once
from .._databases.commit_order import CommitOrder
from .._databases.database import MISSING_TABLE, Database, read_error_code
from .._databases.hook_threads import PendingHooks
from .._databases.local import Local, is_connector, open_local
from .._databases.mysql import REFUSED_IN_BRANCH
from .._databases.resource import check_access, check_kind
from .._databases.rows import Rows
from .._databases.savepoints import Markers, check_losses, record_call
from .._databases.tables import Tables
from .._errors import Error, OutcomeUnknown, add_note, log, note_interruption
from .._protocol.requests import (
    COMMITTED,
    REPORT_SECONDS,
    begin_new,
    check_urls,
    fetch_last_error,
    post_report,
    post_undecided,
    report,
    report_heuristic,
)
from .._protocol.state import (
    ROLLBACKS,
    State,
    await_descendants,
    await_end,
    await_later_cancels,
    await_outermost,
    fetch_state,
    limit_wait_ms,
    parse_state,
)
from .._protocol.transport import Transport, quote
from .lock_waits import branch_owners
from .root import TIMEOUT_MS, FailedStep, Invitation, draw_id
lazy from .._steps.steps import Execution

Mode = Literal["XA", "AT", "TCC"]

UNDEFINED_OBJECT = "42704"
READ_ONLY = "25006", 1792
TIMED_OUT = "the transaction's timeout has passed, which ends a wait for a lock, as in a deadlock across databases"
# The leader commits the branches that the application has not reported within this time after the decision.
FINISH_MS = 500
# How long after its deadline a joined request's hooks wait for the outcome.
HOOK_WAIT_SECONDS = 120.0
# How long they then wait for the rest of the caller's transaction, whose confirms may depend on them.
TREE_WAIT_SECONDS = 10.0
# How long a block's own callback may wait for a lock, which the caller may be holding.
CALLBACK_SECONDS = 2.0
ESCAPED = (
    "the application ended the local transaction at {} inside the block, and its later statements there may have "
    "been committed"
)
FLUSHED = "a hook has used or changed a session that was already flushed: join that session last"
KEPT = "a table at {} has no transactions, and has kept its changes"
JOINED_TWICE = "it has joined two connections to one database, and each waits for the other's locks: use one for a row"
HOOKS = (
    "a nested transaction cannot run hooks, such as after_commit, because it commits after its block: send a message "
    "through the outbox instead"
)


class Member(NamedTuple):
    branch: str
    resource: str
    local: Local


class Role(NamedTuple):
    is_joined: bool  # it is the transaction of a request from another service, or of a block within that
    outer: BaseTransaction | None  # of such a block
    is_nested: bool = False  # it has a parent, so its commit is only a vote


class BaseTransaction:
    xid: str
    state: State
    """The latest state that the cluster reported."""

    def __init__(
        self, transport: Transport, begun: Mapping[str, Any], cluster: str | None, guard_table: str, role: Role
    ) -> None:
        self.xid = begun["xid"]
        self._adopt(begun)
        self._transport = transport
        self._cluster = cluster
        self._mode = begun["mode"]
        self._guard_table = guard_table
        self._members: list[Member] = []
        self._branches: set[str] = set()
        self._incomplete = 0  # branches that may be registered but whose join has not succeeded
        self._released: list[Local] = []
        self._late_hooks: list[Callable[[], None]] = []  # of a joined request
        self._is_open = True
        self._outer, self._is_nested = role.outer, role.is_nested
        self._is_decided_by_caller: bool = role.outer is not None and role.outer._is_decided_by_caller
        # The work of TCC is undone by its cancels, wherever it is written.
        self._scope = Block(self, is_joined=role.is_joined, watches=self._mode != "TCC")
        self._tables: Tables = Tables() if role.outer is None else role.outer._tables
        self._commit_order = CommitOrder()  # its branches are the members
        self._committers: list[Member] = []  # the members in that order
        self._has_children = False
        self._unvoted: dict[object, str] = {}  # the children that the commit needs, each with the error of its absence
        self._unrepeatable: list[object] = []  # the requests whose bodies have failed after their votes
        self._escape = ""  # why a rollback may not undo everything
        self._steps: list[Execution] = []  # those of this process, in the order of their registration
        self._has_confirms = False  # a TCC step has run here, or in a service that it has called
        self._failed_step: FailedStep | None = None  # the first of the same
        self._refusals: list[int] = []  # the statuses with which its steps and called services have refused
        self._needs_restoring = False  # an AT branch may have committed
        self._min_wait = 0.0  # after the commit
        self._has_nested = True  # until the cluster says otherwise

    def _adopt(self, begun: Mapping[str, Any]) -> None:
        self.state, self._incarnation = parse_state(begun), begun.get("incarnation", "")
        timeout_us = begun["deadlineUs"] - begun["createdUs"] if begun.get("deadlineUs") else None
        self._deadline = None if timeout_us is None else time.monotonic() + timeout_us / 1e6

    @classmethod
    async def _begin(cls, transport: Transport, fields: Mapping[str, Any], guard_table: str, role: Role) -> Self:
        begun = await begin_new(transport, "transaction/begin", **fields)
        return cls(transport, begun, await transport.fetch_identity(), guard_table, role)  # known from that response

    async def _ensure_begun(self) -> None:
        """Call it before the xid is used as a parent."""

    def _expect_vote(self, child: object, absence: str) -> None:
        """The transaction cannot commit until `_accept_vote(child)`."""
        self._unvoted[child] = absence  # before the check, since another thread may be ending the block
        if (failure := self._scope.failure) or not self._is_open:
            del self._unvoted[child]
            failure = failure and f"{failure}; only the entire transaction can be repeated"
            ended = f"the block of {self.xid}, in which this task began, has ended"
            raise Error("CONFLICT", failure or ended, self._scope.failure_status)

    def _expect_child(self, child: object, absence: str) -> None:
        self._expect_vote(child, absence)
        self._has_children = True

    def _note_remote_work(self, name: str) -> None:
        """`name` has done work in another service, which ends with this transaction."""

    def _note_caller_statement(self, start: str) -> None:
        """The local transaction that decides has run a statement, which begins so."""

    async def _lend_database(self, handle: object, table: str) -> Database | None:
        """If `handle` has the local transaction that decides, return it, ready for a row in the guard's `table`."""
        return None

    def _get_decider(self) -> object:
        """The session or alias whose commit decides it."""
        return None

    def _list_databases(self) -> list[Database]:
        """The connections that it and the blocks around it have joined."""
        outer = self._outer._list_databases() if self._outer is not None else []
        return [member.local.database for member in self._members] + outer

    @staticmethod
    def _draw_step_branch() -> str:
        return f"step-{secrets.token_hex(8)}"

    def _name_parent(self) -> dict[str, Any]:
        """The transaction of its steps and requests, as the fields of a registration."""
        return {"xid": self.xid, "incarnation": self._incarnation or None}

    def _get_due(self) -> float:
        """When its steps and its commit stop waiting for the cluster."""
        return self._deadline or math.inf

    async def _post_registration(self, timeout: float | None = None, /, **fields: Any) -> dict[str, Any]:
        try:
            return await post_undecided(self._transport.adapt(), "transaction/step", timeout, self._get_due(), **fields)
        except Error as error:
            if error.code == "TXN_NOT_FOUND":
                raise Error(error.code, f"{error.message}; all services must use one cluster and namespace") from error
            raise

    async def _post_step(self, execution: Execution, branch: str) -> Call:
        owner = await self._post_registration(**self._name_parent(), branch=branch, **execution.describe(branch))
        namespace, incarnation = self._transport.namespace, owner.get("incarnation", "")
        execution.call = Call(xid=owner["xid"], branch=branch, op="try", namespace=namespace, incarnation=incarnation)
        self._steps.append(execution)
        self._has_confirms |= "confirm" in execution.declaration.callbacks
        return execution.call

    async def _start_step(self, execution: Execution) -> None:
        """Call it before the step's local transaction begins."""

    async def _check_step_database(self, name: str | None) -> None:
        """Fail if a step could not work in that database."""

    async def _register_step(self, execution: Execution) -> Call:
        return await self._post_step(execution, self._draw_step_branch())

    async def _change_step(self, call: Call, **fields: Any) -> None:
        path, due = "transaction/branch/change", self._get_due()
        await post_undecided(self._transport.adapt(), path, None, due, xid=call.xid, branch=call.branch, **fields)

    async def _fetch_cluster(self) -> str:
        """The identity of the cluster that needs the guard rows of its steps."""
        return self._transport.get_identity() or await self._transport.adapt().fetch_identity(self._get_due())

    async def _finish_step(self, execution: Execution) -> None:
        """Call it before the step's local commit."""
        if execution.kept is not None and not execution.has_result_column and (call := execution.call) is not None:
            await self._change_step(call, result=execution.kept)

    def _may_block_callbacks(self) -> bool:
        """Whether the thread that would wait for the steps' callbacks may be the one that has to serve them."""
        return bool(self._steps) and is_blocking.get() and (self._scope.occupies_worker or is_in_event_loop())

    async def _finish_steps_here(self) -> bool:
        """After the decision.  Return whether all its own callbacks have run."""
        if self.state.outcome or self.state.status not in ("COMMITTING", "ROLLING_BACK"):
            return False
        op, steps = ("confirm", self._steps) if self.state.status == "COMMITTING" else ("cancel", self._steps[::-1])
        deadline = time.monotonic() + CALLBACK_SECONDS
        may_follow_others = op == "cancel" and (self._has_children or bool(self._unvoted))
        done = set(self._branches)  # those that no compensation waits for
        for execution in steps:
            if execution.declaration.function.is_async or execution.call is None or execution.call.xid != self.xid:
                return False
            if may_follow_others and not await await_later_cancels(self._transport, execution.call, done, deadline):
                return False
            try:
                await execution.finish(op, time.monotonic() + CALLBACK_SECONDS)
            except Exception as error:
                log.warning("a %s of %r is left to the cluster: %s", op, self.xid, type(error).__name__)
                return False
            done.add(execution.call.branch)
        return True

    def _accept_vote(self, child: object) -> None:
        self._unvoted.pop(child, None)

    async def _invite_request(self) -> Invitation:
        """Call it before a request to another service."""
        await self._ensure_begun()
        xid = self._transport.mark_xid(draw_id("xa-"))
        return Invitation(xid, self.xid, self._incarnation, self._get_remaining_ms() or TIMEOUT_MS)

    def _list_labels(self) -> Mapping[str, str]:
        """Those with which another service's step would begin the transaction."""
        return {}

    def _get_caller_branch(self) -> str:
        """That of the query which its requests announce."""
        return ""

    def _count_request(self, is_confirmed: bool) -> None:
        """A request, or a copy of it, may have registered a step.  `is_confirmed`: with the caller's query."""

    async def _follow_request(self, xid: str, begun: str | None, has_step: bool) -> None:
        """The request with this xid has not failed.  `begun` is the header Assent-Begun of its response."""

    async def _dismiss_request(self, xid: str) -> bool:
        """The request with this xid has registered nothing.  Return whether no copy of it can count either."""
        return await self._claim_request(xid)

    async def _claim_request(self, xid: str, timeout: float | None = None) -> bool:
        """Return False if it may have registered a step.  Otherwise it no longer can."""
        try:
            await self._post_registration(timeout, **self._name_parent(), branch=xid)
        except Error:
            return False
        return True

    async def _bar_child(self, xid: str) -> bool:
        """Prove that the request with this xid has left neither a step nor a vote, so that it can be repeated."""
        if is_barred := await self._claim_request(xid) and await self._end_child(xid):
            await self._follow_request(xid, "true", has_step=False)
        return is_barred

    async def _end_child(self, xid: str) -> bool:
        """Roll back the request with this xid unless it has voted.  Return whether it has left nothing."""
        transport = self._transport.adapt()
        try:
            state = await fetch_state(transport, xid)
            if state.status == "ACTIVE":  # a Java service reports an ordinary rollback after its response
                await transport.request("POST", "transaction/rollback", {"xid": xid})
                state = await fetch_state(transport, xid)
        except Error as error:
            return error.code == "TXN_NOT_FOUND"
        return state.status in ROLLBACKS and not state.outcome

    def _fail(self, reason: str) -> Error:
        """Prevent the commit, even if the application catches the returned error."""
        return self._scope.fail(reason)

    def _record_escape(self, reason: str) -> OutcomeUnknown:
        """Work of the transaction may have committed by itself.  It can only roll back, with a heuristic outcome."""
        self._escape = self._escape or reason
        return OutcomeUnknown(f"it is rolled back, but {reason}", self.xid)

    def _get_doubt(self) -> str:
        """Why a rollback is not complete."""
        return self._escape or self._scope.outside_write

    def _get_remaining_ms(self) -> int | None:
        return None if self._deadline is None else max(1, int(1000 * (self._deadline - time.monotonic())))

    def _has_member(self, handle: object) -> bool:
        """Whether it or a block around it has joined this connection of Django, or the one with this alias."""
        alias = handle if isinstance(handle, str) else getattr(handle, "alias", None)
        if alias is not None and any(getattr(local.handle, "alias", None) == alias for _, _, local in self._members):
            return True
        return self._outer is not None and self._outer._has_member(handle)

    def _make_call(self, branch: str, op: str) -> Call:
        namespace = self._transport.namespace
        return Call(xid=self.xid, branch=branch, op=op, namespace=namespace, incarnation=self._incarnation)

    def _check_open(self) -> None:
        if not self._is_open:
            raise ValueError("the transaction's block has ended")

    async def _register(self, branch: str | None, **fields: Any) -> dict[str, Any]:
        """The caller decrements `_incomplete` once the branch is ready."""
        self._check_open()
        await self._ensure_begun()
        branch = branch or f"{len(self._branches) + 1:02}"
        if branch in self._branches:  # the cluster would take it for a repetition
            raise ValueError(f"the transaction already has a branch {branch!r}")
        self._branches.add(branch)
        self._incomplete += 1
        return await post_undecided(self._transport, "transaction/branch", xid=self.xid, branch=branch, **fields)

    def _check_escape(self, is_flushed: bool) -> None:
        """Fail if work may have committed by itself: in a service that did not join, or after SQL ended a branch."""
        for _, resource, local in self._members:
            if local.is_working and (local.is_autocommitting() or (is_flushed and local.database.is_idle())):
                self._record_escape(ESCAPED.format(resource))
        if self._escape:
            raise self._record_escape(self._escape)

    async def _flush(self) -> None:
        self._check_escape(is_flushed=False)  # or the flush itself would commit
        if self._scope.failure and any(member.local.database.is_closed() for member in self._members):
            self._check_failures()  # the driver's error would hide the cause
        for member in self._members:
            if member.local.is_working:
                try:
                    await member.local.flush()
                except Exception as error:
                    if "session is in 'prepared' state" in str(error):
                        add_note(error, FLUSHED)
                    raise
            if self._is_nested and self._scope.is_joined and (hooks := member.local.take_hooks(self._describe_hooks())):
                self._late_hooks.append(hooks)
            if self._is_nested and member.local.has_hooks():
                raise Error("UNSUPPORTED", HOOKS)
        self._is_open = False
        if any(member.local.has_pending_changes() for member in self._members):
            raise Error("CONFLICT", FLUSHED)
        await self._scope.check_servers()

    def _check_failures(self) -> None:
        self._scope.check_failure()
        for child, absence in self._unvoted.copy().items():
            raise Error("CONFLICT", absence, getattr(child, "failure_status", None))

    async def _vote(self) -> None:
        self._check_failures()
        if self._incomplete:
            raise Error("CONFLICT", "a join or registration failed inside the block")
        for markers in self._scope.markers[-1]:
            await markers.check()
        for _, resource, local in self._members:
            await local.database.verify()
            await check_access(self._transport, resource, local.database)
            if self._mode == "AT":
                await local.check_at()
            elif await local.database.has_irreversible_writes():  # the cluster's rollback would not learn of them
                warn_once(f"a table at {resource} has no transactions, so no rollback undoes its changes: use InnoDB")
                self._scope.tolerate_write(KEPT.format(resource))
        check_losses(self._scope)
        self._committers = [self._members[index] for index in self._commit_order.arrange()]
        for branch, resource, local in self._committers if self._mode == "AT" else self._members:
            if self._mode == "AT":
                await local.check_at()  # again, if another task has used the connection meanwhile
                self._needs_restoring = True
                await local.commit()
            else:
                await self._write_evidence(branch, resource, local)
                await local.prepare()

    async def _write_evidence(self, branch: str, resource: str, local: Local) -> None:
        rows = Rows(local.database, self._guard_table, self._make_call(branch, "prepare"))
        try:
            is_written = await rows.write_evidence()
        except Exception as error:
            if read_error_code(error) in READ_ONLY:
                add_note(error, f"a branch writes a guard row, so {resource} cannot be read-only: do not join it")
            elif read_error_code(error) in MISSING_TABLE:
                add_note(error, f"a branch writes a guard row: keep the schema of that table on the path of {resource}")
            raise
        if not is_written:
            raise Error("TXN_DECIDED", f"the cluster has rolled back {self.xid}, for example at its timeout")

    async def _commit(self, wait: float) -> None:
        try:
            await self._request_commit(wait)
        except Error as error:  # and nothing else: after OutcomeUnknown or a cancellation it may have committed
            await self._roll_back(error, wait)
            raise
        # A nested transaction has only voted.
        if self.state.status in COMMITTED and self._mode == "XA" and self._members:
            if await self._commit_branches():
                self.state = await report(self._transport, "transaction/finished", xid=self.xid) or self.state
            else:
                self._min_wait = REPORT_SECONDS  # only the leader can tell whether that branch is lost

    async def _await_commit(self, deadline: float) -> None:
        """Wait for the work that follows the decision."""
        if not (may_confirm := self._may_block_callbacks()):
            self.state = await await_end(self._transport, self.state, max(deadline, time.monotonic() + self._min_wait))
        if self._has_children and self._has_nested:
            earlier, self.state = self.state, await await_descendants(self._transport, self.state, deadline)
            may_confirm &= self.state is not earlier  # a confirm may read their rows
        if may_confirm:
            await self._finish_steps_here()

    async def _request_commit(self, wait: float) -> None:
        """Raise Error only if no attempt has committed."""
        finishes = self._mode == "XA" and bool(self._members) and not self._is_nested
        try:
            decided = await self._transport.post(
                "transaction/commit",
                xid=self.xid,
                prepared=True,
                finish_ms=FINISH_MS if finishes else None,
                wait_ms=None if finishes else limit_wait_ms(wait),
            )
            self.state, self._has_nested = parse_state(decided), decided.get("nestedCount") != 0
            self._has_children |= bool(decided.get("nestedCount"))  # also those of parent=
        except Error as refusal:
            if refusal.code not in ("TXN_DECIDED", "TXN_NOT_FOUND", "TXN_IN_DOUBT"):
                raise
            await self._resolve_refusal(refusal)

    async def _resolve_refusal(self, refusal: Error) -> None:
        """An earlier attempt may have committed in a cluster that was restored since, or an operator stopped it."""
        try:
            resolved = await self._transport.post("transaction/resolve", xid=self.xid)
        except (Error, OutcomeUnknown) as error:
            raise OutcomeUnknown(f"{refusal}; then {error}", self.xid) from error
        self.state = State(self.xid, resolved["status"])
        if resolved["decision"] == "ROLLBACK" and not resolved["presumed"]:
            raise refusal
        if resolved["decision"] != "COMMIT":
            raise OutcomeUnknown(str(refusal), self.xid)

    async def _commit_branches(self) -> bool:
        """Return whether all have committed.  The leader commits the others."""
        deadline = time.monotonic() + FINISH_MS / 1000
        if self._has_nested and self._commit_order.must_await_requests():
            state = await await_descendants(self._transport, self.state, deadline)
            self.state, self._has_nested = state, state is self.state
        committed = True
        for branch, _, local in self._committers:
            try:
                await local.commit()
            except Exception as error:
                write = log.info if read_error_code(error) == UNDEFINED_OBJECT else log.warning  # it was faster
                write("the commit of branch %r of %r is left to the leader: %s", branch, self.xid, error)
                committed = False
        return committed

    async def _roll_back(self, cause: BaseException, wait: float) -> None:
        try:
            await self._undo(cause, wait)
        except asyncio.CancelledError as cancellation:  # which anyio's shield does not stop
            if self.state.status == "ACTIVE":  # its locks would last until the deadline
                await self._undo(cancellation, 0)
            raise

    def _describe_loss(self) -> str:
        losses = "; ".join(f"at {resource}, {local.loss}" for _, resource, local in self._members if local.loss)
        return losses and f"{losses}: only the entire transaction can be repeated"

    def _explain_failure(self, cause: BaseException) -> None:
        if loss := self._describe_loss():
            add_note(cause, loss)
        if isinstance(cause, Error):
            if cause.code == "TXN_DECIDED" and self._get_remaining_ms() == 1 and "timeout" not in cause.message:
                cause.message += ", and its timeout has passed"
        elif any(isinstance(text, str) and "XAER_RMFAIL" in text for text in cause.args):  # also a framework's wrapper
            add_note(cause, REFUSED_IN_BRANCH)
        elif self._members and self._get_remaining_ms() == 1 and isinstance(cause, Exception):
            add_note(cause, TIMED_OUT)
            if len({member.resource for member in self._members}) < len(self._members):
                add_note(cause, JOINED_TWICE)

    async def _undo(self, cause: BaseException, wait: float) -> None:
        self._scope.has_failed = True
        self._explain_failure(cause)
        for member in self._members:
            self._scope.abandoned += member.local.list_handles()
        try:
            for _, resource, local in self._members:
                await local.rollback()
                if local.database.has_kept_writes:
                    self._scope.tolerate_write(KEPT.format(resource))
        finally:
            await self._release()
        owns_steps = any(step.call is not None and step.call.xid == self.xid for step in self._steps)
        has_open_steps = wait > 0 and isinstance(cause, Exception) and owns_steps
        wait = wait if isinstance(cause, Exception) and not self._may_block_callbacks() else 0
        if (failure := self._scope.failure) and isinstance(cause, Exception) and not isinstance(cause, Error):
            add_note(cause, f"transaction {self.xid} could not commit: {failure}")  # as after raise_for_status()
        doubt = self._get_doubt()
        # Only the type: the text of an exception may contain business data.
        has_awaited_children = await self._request_rollback(doubt, type(cause).__name__, wait)
        if self._may_block_callbacks() and isinstance(cause, Exception):
            has_open_steps &= not await self._finish_steps_here()
        if not doubt and (remainder := self._describe_remainder(has_awaited_children, has_open_steps)):
            last_error = await fetch_last_error(self._transport, self.xid) if has_open_steps else ""
            log.warning("transaction %r is rolled back, but %s", self.xid, remainder + last_error)
            if self.state.outcome and isinstance(cause, Error):  # which promises a rollback
                raise self._record_escape(remainder) from cause
            add_note(cause, f"transaction {self.xid} is rolled back, but {remainder}")
        if doubt and not self._escape and isinstance(cause, Exception):
            if not self._scope.is_write_tolerated and (isinstance(cause, Error) or not self.state.outcome):
                raise self._record_escape(doubt) from cause
            # The write may be deliberate, so the application gets the exception that it expects.
            add_note(cause, f"transaction {self.xid} is rolled back, but {doubt}")

    def _describe_rollback(self) -> dict[str, Any]:
        """The further fields of that request."""
        failed = self._failed_step
        return {} if failed is None else {"failed_branch": failed.branch, "failure": failed.message or None}

    async def _request_rollback(self, doubt: str, reason: str, wait: float) -> bool:
        """Return whether it has waited for nested transactions, which may be of the mode AT."""
        undoes_later = self._mode != "XA" or self._has_children or bool(self._steps)  # XA has undone its work by now
        first_wait, path = wait if undoes_later else 0, "transaction/rollback"
        fields = {} if self._is_nested else self._describe_rollback()  # steps belong to the outermost transaction
        if doubt and (state := await report_heuristic(self._transport, self.xid, doubt, first_wait, **fields)):
            self.state = state
        elif response := await post_report(self._transport, path, first_wait, xid=self.xid, reason=reason, **fields):
            self.state = parse_state(response)
            if wait and response.get("nestedCount") and self.state.status != "ROLLED_BACK":
                if not undoes_later:  # those of parent=
                    self.state = await report(self._transport, path, wait, xid=self.xid, reason=reason) or self.state
                return True
        return False

    def _describe_remainder(self, has_awaited_children: bool, has_open_steps: bool) -> str:
        """What the cluster reports of a rollback that is not complete."""
        if self.state.outcome:
            return f"it has the outcome {self.state.outcome}, so a part of its work may have stayed"
        if self.state.status == "ROLLED_BACK":
            return ""
        if self._needs_restoring:
            return "the cluster has not restored the rows of its branches yet"
        if has_open_steps:
            return "its steps have not been compensated yet, so do not save their rows from what you read now"
        return "the cluster has not undone its nested transactions yet" if has_awaited_children else ""

    async def _release(self) -> None:
        self._is_open = False
        async with contextlib.AsyncExitStack() as stack:  # a cancellation must not skip a connection
            while self._members:
                self._released.append(self._members.pop().local)
                stack.push_async_callback(self._released[-1].release)

    async def _conclude(self) -> None:
        async with contextlib.AsyncExitStack() as stack:  # a hook that fails must not skip the other frameworks
            for local in self._released:
                stack.push_async_callback(local.conclude, self._has_committed())

    def _describe_hooks(self) -> PendingHooks:
        seconds = (self._get_remaining_ms() or 0) / 1000 + HOOK_WAIT_SECONDS + TREE_WAIT_SECONDS
        return PendingHooks(self._guard_table, self.xid, seconds)

    def _run_late_hooks(self) -> None:
        """In a thread of its own, after the vote.  Once the status is COMMITTED, other connections see the rows."""
        current.set(None)
        current_handler.set(None)
        is_blocking.set(False)
        state, limit = self.state, (self._deadline or time.monotonic()) + HOOK_WAIT_SECONDS
        state = run(await_end(self._transport, state, limit, "PREPARING"))
        if state.status == "COMMITTED" and not state.outcome:
            if not run(await_outermost(self._transport, self.xid, time.monotonic() + TREE_WAIT_SECONDS)):
                log.warning("the hooks of %r run although other parts of the transaction are committing", self.xid)
            for run_hooks in self._late_hooks:
                run_hooks()
        elif state.status != "ROLLED_BACK":
            log.error("the hooks of %r do not run, because it is %s", self.xid, state.outcome or state.status)

    async def _report_interruption(self, error: BaseException) -> None:
        """A cancellation or the exception of a signal handler or hook has met the commit, which may have arrived."""
        if self.state.status not in COMMITTED:  # or the branches would keep their locks until the deadline
            with shield(), contextlib.suppress(Exception):
                self.state = parse_state(await self._transport.post("transaction/rollback", xid=self.xid))
        if self.state.status not in ROLLBACKS:
            self._note_interruption(error)

    def _note_interruption(self, error: BaseException) -> None:
        verb = "has" if self.state.status in COMMITTED else "may have"
        note_interruption(error, f"transaction {self.xid} {verb} committed")

    def _has_committed(self) -> bool:
        return self.state.status in COMMITTED and self.state.outcome != "HEURISTIC"


class AsyncTransaction(BaseTransaction):
    """`Transaction` for asyncio."""

    async def join(self, resource: str, connection: object, *, branch: str | None = None) -> None:
        """Make the work on `connection` a branch at the registered database `resource`, until the block ends."""
        if self._mode == "TCC":
            raise ValueError("join() needs the mode XA or AT, and a transaction without decided_by")
        if is_connector(connection):
            raise TypeError("join() takes a connection, not a function that opens one")
        if self._outer is not None and self._outer._has_member(connection):
            return
        is_xa = self._mode == "XA"
        try:
            local = await open_local(connection, self._deadline)
        except BaseException as error:
            if not isinstance(error, TypeError | ValueError):  # after a refused argument, the caller may pass another
                self._incomplete += 1
            raise
        try:
            if not local.database.KINDS:
                raise TypeError("SQLite cannot be a branch of XA or AT")
            payload = {"guard": self._guard_table} if is_xa else None
            registered = await self._register(branch, resource=resource, payload=payload)
        except BaseException:
            await local.release()
            raise
        self._members.append(Member(registered["branch"], resource, local))
        branch_owners[self.xid] = self
        locks = self._commit_order.add_branch(resource)
        await check_kind(self._transport, resource, local.database)
        with outside():  # the framework's record of a branch ends with a rollback, which undoes nothing
            await local.begin(is_fenced=True, prepared_id=registered["preparedId"] if is_xa else "")
        if is_xa:
            local.xa_branch = self._make_call(registered["branch"], "prepare")
        else:
            await local.database.enter_at(registered["preparedId"])
            local.parent = self._make_call(registered["branch"], "try")
        await local.database.mark()
        local.markers = Markers(local.database, local.owner, resource, self._guard_table, self._scope)
        self._tables.watch(local, locks)
        local.is_working = True
        self._incomplete -= 1

    async def register(
        self, /, confirm_url: str, cancel_url: str, payload: object = None, *, branch: str | None = None, **fields: Any
    ) -> dict[str, str]:
        """Register a TCC branch, and return the headers with which the application must then call its try."""
        urls = {"confirm_url": confirm_url, "cancel_url": cancel_url}
        check_urls(fields, **urls)
        registered = await self._register(branch, payload=payload, **urls, **fields)
        self._incomplete -= 1
        self._note_remote_work("a registered branch")
        if (scope := current.get()) is not None and scope.tx is self:
            await record_call(scope, "request", "the try of a registered branch")
        return format_headers(self._make_call(registered["branch"], "try"))

    async def lock(self, resource: str, *, shared: bool = False, wait: float = 0) -> int:
        """Hold a lock until the transaction ends, and return its fencing token.  FROZEN after `wait` seconds."""
        self._check_open()
        await self._ensure_begun()
        mode = "shared" if shared else "exclusive"
        lock = await post_undecided(
            self._transport, "freeze", xid=self.xid, resource=resource, mode=mode, wait_ms=int(1000 * wait)
        )
        while lock["status"] == "WAITING" or lock["waitingFor"]:  # the cluster ends the wait
            path = f"freeze/{quote(self.xid)}/{quote(resource)}"
            lock = await self._transport.request("GET", path, {"waitMs": limit_wait_ms(math.inf)})
        if lock["status"] == "NONE":
            raise Error("TXN_DECIDED", f"transaction {self.xid} stopped waiting for {resource}")
        if lock["status"] != "GRANTED" or lock["mode"] not in (mode, "exclusive"):
            raise Error("FROZEN", f"{resource} was not granted within {wait} s")
        return int(lock["token"])


class Transaction(BaseTransaction):
    """An open global transaction; see `Client.transaction()`."""

    join = make_blocking(AsyncTransaction.join)
    register = make_blocking(AsyncTransaction.register)
    lock = make_blocking(AsyncTransaction.lock)
