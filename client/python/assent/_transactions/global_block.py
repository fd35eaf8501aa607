"""The `with` statement of a transaction, from its begin to its hooks."""

import contextlib
import sys
import time
from collections.abc import AsyncIterator, Mapping
from typing import Any, TypeVar

from .._base.blocking import identify_caller, is_blocking
from .._base.scope import SERVICES, background, check_strict, current, log, warn_once
from .._databases.database import NO_COMMIT
from .._databases.enclosing import check_enclosing_transactions, check_inner_block
from .._databases.hook_threads import start_hooks
from .._databases.late_tasks import WORKER, is_worker
from .._diagnostics.error_responses import RAISED_SUCCESS, find_outcome, read_status
from .._errors import Error, OutcomeUnknown
from .._protocol.requests import COMMITTED
from .._protocol.state import await_descendants, await_end
from .._protocol.transport import Transport
from .transaction import BaseTransaction, Role

PARENT_WRITE = (
    "a nested transaction() has rolled back, but what it wrote on a connection of its parent commits: put a savepoint "
    "around it, or let its error leave the parent"
)
UNSEEN = (
    "a transaction() has ended in a context that did not see it, as in a synchronous dependency of FastAPI, so the "
    "handler's requests and other connections were outside it: enter it in the handler, or in an async dependency"
)
T = TypeVar("T", bound=BaseTransaction)


@contextlib.asynccontextmanager
async def run_global(
    kind: type[T],
    transport: Transport,
    wait: float,
    guard_table: str,
    fields: Mapping[str, Any],
    *,
    is_joined: bool = False,
) -> AsyncIterator[T]:
    if "branches" in fields:  # the commit vouches for every branch at a database
        raise TypeError("a transaction takes no branches at its begin: call join() or register()")
    fields = dict(fields)
    is_strict = check_strict(fields.pop("strict", False))  # the only keyword that is not a field of the begin
    scope, child = current.get(), object()
    outer = scope.tx if scope is not None and scope.is_joined and not fields.get("parent") else None
    if outer is not None:  # or its work would stay when the calling service rolls back
        outer._expect_child(child, "a transaction() within the request has failed or is still open")
        await outer._ensure_begun()
        fields["parent"] = outer.xid
    record_commit = None if fields.get("parent") else check_inner_block("an inner transaction() without parent=")
    if record_commit is not None:
        check_enclosing_transactions(bool(is_strict))
    outcome = None if record_commit is None or (scope and scope.is_deliberate) else find_outcome()
    role = Role(is_strict, is_joined or outer is not None, outer)
    tx = await kind._begin(transport, fields, guard_table, role)
    is_nested = bool(fields.get("parent"))
    if is_nested:  # it ends only with its parent
        wait = 0
    else:  # the savepoints of an enclosing transaction do not cover its steps
        tx._scope.effects, tx._scope.markers, tx._scope.savepoints = ([],), ([],), {}
    parent = scope.tx if scope is not None and scope.tx is not None and scope.tx.xid == fields.get("parent") else None
    earlier_writes, has_voted = parent and parent._count_writes(), False
    try:
        with tx._scope.delay_response(), background.watch(SERVICES):
            try:
                try:
                    is_flushed = False
                    try:
                        with tx._scope:
                            try:
                                yield tx
                            except Exception:  # the rollback misses the same work
                                if current.get() is scope and not is_joined:
                                    warn_once(UNSEEN)
                                raise
                            if current.get() is scope and not is_joined:
                                if is_strict:  # before an error of the flush can hide it
                                    raise tx._fail(UNSEEN)
                                warn_once(UNSEEN)
                            await tx._flush(is_nested)
                        is_flushed = True
                    finally:
                        tx._check_escape(is_flushed)
                    await tx._vote(is_nested)
                except BaseException as error:
                    await tx._roll_back(error, wait)
                    if (read_status(error) or 500) < 400 and tx._has_work():
                        warn_once(RAISED_SUCCESS)
                    if parent is not None and parent._count_writes() != earlier_writes:
                        parent._scope.warn_before_commit(PARENT_WRITE)
                    if f'"{NO_COMMIT}"' in str(error):  # PostgreSQL quotes the fence as an unknown parameter
                        raise Error("CONFLICT", f"{NO_COMMIT}: do not run COMMIT inside it") from error
                    raise
                deadline, has_voted = time.monotonic() + wait, True
                await tx._commit(0 if tx._may_block_callbacks() else wait, is_nested)
            finally:
                await tx._release()
        if tx._late_hooks:
            start_hooks(tx._run_late_hooks, tx.xid)
        if not (may_confirm := tx._may_block_callbacks()):
            tx.state = await await_end(transport, tx.state, max(deadline, time.monotonic() + tx._min_wait))
        if tx._has_children and tx._has_nested:
            earlier, tx.state = tx.state, await await_descendants(transport, tx.state, deadline)
            may_confirm &= tx.state is not earlier  # a confirm may read their rows
        if may_confirm:
            await tx._finish_steps_here()
        if outer is not None:
            outer._accept_vote(child)
    except BaseException as error:
        if has_voted and not role.is_joined and not isinstance(error, Error | OutcomeUnknown):
            await tx._report_interruption(error)
        raise
    finally:
        if record_commit is not None and tx.state.status in COMMITTED:
            record_commit()
            if outcome is not None and tx._has_work():
                outcome.note_commit()
            if is_blocking.get() and "assent._integrations.django.hooks" in sys.modules:
                from .._integrations.django.hooks import watch_enclosing_atomics

                watch_enclosing_atomics()
        callers, tx._callers = tx._callers.copy() - {identify_caller()}, set()
        if not tx._unvoted and any(is_worker(one, tx) for one in callers):  # a call in progress gets its own error
            warn_once(WORKER)
        if outer is not None and tx._escape:
            outer._record_escape(tx._escape)
        await tx._conclude()
    if tx.state.outcome:
        log.warning("transaction %r has the outcome %s", tx.xid, tx.state.outcome)
    if tx.state.outcome == "HEURISTIC" and is_strict and not is_nested:
        raise OutcomeUnknown("it has committed, but a database has lost its branch", tx.xid)
