"""A transaction as the parent of steps and of requests to other services, whose votes its commit needs."""

import math
import secrets
from collections.abc import Mapping
from typing import Any

from .._base import clock
from .._base.blocking import is_blocking, is_in_event_loop
from .._base.call import Call
from .._base.scope import Block, Scope, current
from .._databases.database import Database
from .._errors import Error, OutcomeUnknown, log
from .._protocol.requests import post_undecided
from .._protocol.state import (
    ROLLBACKS,
    State,
    await_later_cancels,
    fetch_state,
    parse_state,
)
from .._protocol.transport import Transport
from .root import TIMEOUT_MS, FailedStep, Invitation, draw_id
lazy from .._steps.execution import Execution

# How long a block's own callback may wait for a lock, which the caller may be holding.
CALLBACK_SECONDS = 2.0


class Parent:
    xid: str
    state: State
    """The latest state that the cluster reported."""
    _scope: Block

    def __init__(self, transport: Transport, begun: Mapping[str, Any]) -> None:
        self.xid = begun["xid"]
        self._adopt(begun)
        self._transport = transport
        self._branches: set[str] = set()
        self._is_open = True
        self._has_children = False
        self._unvoted: dict[object, str] = {}  # the children that the commit needs, each with the error of its absence
        self._unrepeatable: list[object] = []  # the requests whose bodies have failed after their votes
        self._escape = ""  # why a rollback may not undo everything
        self._steps: list[Execution] = []  # those of this process, in the order of their registration
        self._has_confirms = False  # a TCC step has run here, or in a service that it has called
        self._failed_step: FailedStep | None = None  # the first of the same

    def _adopt(self, begun: Mapping[str, Any]) -> None:
        self.state, self._incarnation = parse_state(begun), begun.get("incarnation", "")
        timeout_us = begun["deadlineUs"] - begun["createdUs"] if begun.get("deadlineUs") else None
        self._deadline = None if timeout_us is None else clock.monotonic() + timeout_us / 1e6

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

    def _accept_vote(self, child: object) -> None:
        self._unvoted.pop(child, None)

    def _check_failures(self) -> None:
        self._scope.check_failure()
        for child, absence in self._unvoted.copy().items():
            raise Error("CONFLICT", absence, getattr(child, "failure_status", None))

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

    def _get_due(self) -> float:
        """When its steps and its commit stop waiting for the cluster."""
        return self._deadline or math.inf

    def _get_remaining_ms(self) -> int | None:
        return None if self._deadline is None else max(1, int(1000 * (self._deadline - clock.monotonic())))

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

    def _can_hand_over(self, handle: object) -> bool:
        """Whether a process that starts in the local transaction of `handle` can take its steps."""
        return False

    def _note_handover(self, scope: Scope) -> None:
        """The row of that start has been written."""

    @staticmethod
    def _draw_step_branch() -> str:
        return f"step-{secrets.token_hex(8)}"

    def _name_parent(self) -> dict[str, Any]:
        """The transaction of its steps and requests, as the fields of a registration."""
        return {"xid": self.xid, "incarnation": self._incarnation or None}

    async def _post_registration(self, timeout: float | None = None, /, **fields: Any) -> dict[str, Any]:
        try:
            return await post_undecided(self._transport.adapt(), "transaction/step", timeout, self._get_due(), **fields)
        except Error as error:
            if error.code == "TXN_NOT_FOUND":
                raise Error(error.code, f"{error.message}; all services must use one cluster and namespace") from error
            raise

    async def _post_step(self, execution: Execution, branch: str) -> Call:
        owner = await self._post_registration(**self._name_parent(), branch=branch, **execution.describe(branch))
        return self._add_step(execution, branch, owner["xid"], owner)

    def _add_step(self, execution: Execution, branch: str, xid: str, registered: Mapping[str, Any]) -> Call:
        execution.call = Call(
            xid=xid,
            branch=branch,
            op="try",
            namespace=self._transport.namespace,
            incarnation=registered.get("incarnation", ""),
            _is_in_process=bool(registered.get("inCall")),
        )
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
        deadline = clock.monotonic() + CALLBACK_SECONDS
        may_follow_others = op == "cancel" and (self._has_children or bool(self._unvoted))
        done = set(self._branches)  # those that no compensation waits for
        for execution in steps:
            if execution.declaration.function.is_async or execution.call is None or execution.call.xid != self.xid:
                return False
            if may_follow_others and not await await_later_cancels(self._transport, execution.call, done, deadline):
                return False
            try:
                await execution.finish(op, clock.monotonic() + CALLBACK_SECONDS)
            except Exception as error:
                log.warning("a %s of %r is left to the cluster: %s", op, self.xid, type(error).__name__)
                return False
            done.add(execution.call.branch)
        return True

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

    def _count_work(self, is_confirmed: bool) -> None:
        """Its commit must cover a step or a nested transaction.  `is_confirmed`: the cluster has the caller's query."""

    def _has_xid(self, xid: object) -> bool:
        return xid == self.xid

    async def _follow_request(self, xid: str, begun: str) -> None:
        """The request with this xid has not failed.  `begun` is the header Assent-Begun of its response."""

    async def _dismiss_request(self, xid: str, may_write: bool) -> bool:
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
            await self._follow_request(xid, "true")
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

    def _describe_rollback(self) -> dict[str, Any]:
        """The further fields of that request."""
        failed = self._failed_step
        return {} if failed is None else {"failed_branch": failed.branch, "failure": failed.message or None}


async def count_nested(parent: object) -> None:
    """Call it before a transaction is begun with this `parent`, which may be that of an enclosing block."""
    scope = current.get() if parent else None
    while scope is not None and (block := scope.block) is not None:
        if (tx := block.tx) is not None and tx._is_open and tx._has_xid(parent):
            await tx._ensure_begun()
            tx._has_children = True
            return
        scope = block.outer
