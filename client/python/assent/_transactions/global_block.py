"""The `with` statement of a transaction, from its begin to its hooks."""

import contextlib
from collections.abc import AsyncIterator, Mapping
from typing import Any

from .._base import clock
from .._base.integrations import list_integrations
from .._base.scope import Block, check_inner_block, current, warn_once
from .._databases.database import NO_COMMIT
from .._databases.hook_threads import start_hooks
from .._errors import Error, OutcomeUnknown, log
from .._protocol.transport import Transport
from .parent import count_nested
from .transaction import BaseTransaction, Role

UNSEEN = (
    "a transaction() has ended in a context that did not see it, so the requests and other connections of that context "
    "were outside it: enter and leave the block in one task or thread"
)


def check_enclosing_transactions() -> None:
    """A transaction() is about to begin.  The integrations list the caller's local transactions that have written."""
    if isinstance(scope := current.get(), Block) or (scope is not None and scope.is_deliberate):
        return
    for name, remedy in (found for integration in list_integrations() for found in integration.list_enclosing()):
        message = (
            f"a transaction() begins inside {name}, whose writes do not share its outcome: {remedy} and join that "
            "database, or begin the block in assent.outside()"
        )
        warn_once(message)  # a handler of Error may take the refusal for a service's, and commit those writes
        raise Error("CONFLICT", message)


class check_context(contextlib.AbstractContextManager[object]):
    """Surrounds the application's work.  Not a generator, because contextlib cannot pass a frozen exception."""

    def __init__(self, tx: BaseTransaction) -> None:
        self._scope = tx._scope

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if current.get() is self._scope.outer and isinstance(error, Exception | None):
            self._scope.tolerate_write(UNSEEN)
            if error is None:
                raise self._scope.fail(UNSEEN)


def check_outcome(tx: BaseTransaction) -> None:
    """Call it after the commit and its hooks."""
    if tx.state.outcome:
        log.warning("transaction %r has the outcome %s", tx.xid, tx.state.outcome)
    if tx.state.outcome == "HEURISTIC" and not tx._is_nested:
        raise OutcomeUnknown("it has committed, but a database has lost its branch", tx.xid)


@contextlib.asynccontextmanager
async def run_global[T: BaseTransaction](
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
    scope, child = current.get(), object()
    outer = scope.tx if scope is not None and scope.is_joined and not fields.get("parent") else None
    if outer is not None:  # or its work would stay when the calling service rolls back
        outer._expect_child(child, "a transaction() within the request has failed or is still open")
        await outer._ensure_begun()
        fields["parent"] = outer.xid
    elif not is_joined:
        await count_nested(fields.get("parent"))
    if not (is_nested := bool(fields.get("parent"))):
        check_inner_block("an inner transaction() without parent=")
        check_enclosing_transactions()
    role = Role(is_joined or outer is not None, outer, is_nested)
    tx = await kind._begin(transport, fields, guard_table, role)
    if is_nested:  # it ends only with its parent
        wait = 0
    else:  # the savepoints of an enclosing transaction do not cover its steps
        tx._scope.effects, tx._scope.markers, tx._scope.savepoints = ([],), ([],), {}
    has_voted = False
    try:
        with tx._scope.delay_response():
            try:
                try:
                    is_flushed = False
                    try:
                        with tx._scope:
                            with contextlib.nullcontext() if is_joined else check_context(tx):
                                yield tx
                            await tx._flush()
                        is_flushed = True
                    finally:
                        tx._check_escape(is_flushed)
                    await tx._vote()
                except BaseException as error:
                    await tx._roll_back(error, wait)
                    if f'"{NO_COMMIT}"' in str(error):  # PostgreSQL quotes the fence as an unknown parameter
                        raise Error("CONFLICT", f"{NO_COMMIT}: do not run COMMIT inside it") from error
                    raise
                deadline, has_voted = clock.monotonic() + wait, True
                await tx._commit(0 if tx._may_block_callbacks() else wait)
            finally:
                await tx._release()
        if tx._late_hooks:
            start_hooks(tx._run_late_hooks, tx.xid)
        await tx._await_commit(deadline)
        if outer is not None:
            outer._accept_vote(child)
    except BaseException as error:
        if has_voted and not role.is_joined and not isinstance(error, Error | OutcomeUnknown):
            await tx._report_interruption(error)
        raise
    finally:
        if outer is not None and tx._escape:
            outer._record_escape(tx._escape)
        await tx._conclude()
    check_outcome(tx)
