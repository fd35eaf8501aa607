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
from collections.abc import Callable, Mapping
from typing import Any, Literal, NamedTuple, Self

from .._base import clock
from .._base.blocking import is_blocking, run, shield
from .._base.call import Call
from .._base.handler import current_handler
from .._base.scope import Block, current, warn_once
from .._databases.commit_order import CommitOrder
from .._databases.database import MISSING_TABLE, Database, read_error_code
from .._databases.hook_threads import PendingHooks
from .._databases.local import Local
from .._databases.mysql import REFUSED_IN_BRANCH
from .._databases.resource import check_access
from .._databases.rows import Rows
from .._databases.savepoints import check_losses
from .._databases.tables import Tables
from .._errors import Error, OutcomeUnknown, add_note, log, note_interruption
from .._protocol.requests import (
    COMMITTED,
    REPORT_SECONDS,
    begin_new,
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
    await_outermost,
    limit_wait_ms,
    parse_state,
)
from .._protocol.transport import Transport
from .parent import Parent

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


class BaseTransaction(Parent):
    def __init__(
        self, transport: Transport, begun: Mapping[str, Any], cluster: str | None, guard_table: str, role: Role
    ) -> None:
        super().__init__(transport, begun)
        self._cluster = cluster
        self._mode = begun["mode"]
        self._guard_table = guard_table
        self._members: list[Member] = []
        self._incomplete = 0  # branches that may be registered but whose join has not succeeded
        self._released: list[Local] = []
        self._late_hooks: list[Callable[[], None]] = []  # of a joined request
        self._outer, self._is_nested = role.outer, role.is_nested
        self._is_decided_by_caller: bool = role.outer is not None and role.outer._is_decided_by_caller
        # The work of TCC is undone by its cancels, wherever it is written.
        self._scope = Block(self, is_joined=role.is_joined, watches=self._mode != "TCC")
        self._tables: Tables = Tables() if role.outer is None else role.outer._tables
        self._commit_order = CommitOrder()  # its branches are the members
        self._committers: list[Member] = []  # the members in that order
        self._needs_restoring = False  # an AT branch may have committed
        self._min_wait = 0.0  # after the commit
        self._has_nested = True  # until the cluster says otherwise

    @classmethod
    async def _begin(cls, transport: Transport, fields: Mapping[str, Any], guard_table: str, role: Role) -> Self:
        begun = await begin_new(transport, "transaction/begin", **fields)
        return cls(transport, begun, await transport.fetch_identity(), guard_table, role)  # known from that response

    def _list_databases(self) -> list[Database]:
        """The connections that it and the blocks around it have joined."""
        outer = self._outer._list_databases() if self._outer is not None else []
        return [member.local.database for member in self._members] + outer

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
            self.state = await await_end(self._transport, self.state, max(deadline, clock.monotonic() + self._min_wait))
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
        deadline = clock.monotonic() + FINISH_MS / 1000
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
        state, limit = self.state, (self._deadline or clock.monotonic()) + HOOK_WAIT_SECONDS
        state = run(await_end(self._transport, state, limit, "PREPARING"))
        if state.status == "COMMITTED" and not state.outcome:
            if not run(await_outermost(self._transport, self.xid, clock.monotonic() + TREE_WAIT_SECONDS)):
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
