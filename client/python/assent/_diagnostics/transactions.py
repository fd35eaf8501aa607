"""Inspects a global transaction and its branches."""

import contextlib
import sys
from collections.abc import Sequence
from typing import Any

from .._base.scope import Block, current
from .._databases.local import Statement, enlisted
from .._databases.overwrites import Overwrites
from .._databases.savepoints import has_work
from .._transactions.transaction import BaseTransaction, Member
from .handlers import note_handler_write
from .inspection import Inspection, get_inspection, report_doubt
from .locks import LockUsage, list_early_commits, list_unsafe_locks
from .traces import Trace, find_trace
from .unseen_writes import TableChecks, check_outside_rows, check_outside_use, get_checks

NOTIFIED = "an AT branch runs NOTIFY, which is delivered even if the transaction rolls back: use the outbox"
PARENT_WRITE = (
    "a nested transaction() has rolled back, but what it wrote on a connection of its parent commits: put a savepoint "
    "around it, or let its error leave the parent"
)
LOST_IN_TRANSACTION = (
    "a transaction overwrites a row of {} that has changed since it was loaded: load the row within the block, with "
    "SELECT FOR UPDATE"
)
LOST_IN_REQUEST = (
    "a joined request updates a row of {}, which it has read without a lock and which has changed since.  A lock of "
    "the application ends before the caller's commit: load the row with SELECT FOR UPDATE"
)
OVERRULED = (
    "the get_bind() of a session's class sends a statement to another database than `binds` names: make them agree, "
    "in Flask-SQLAlchemy with __bind_key__"
)


def open_checks(tx: BaseTransaction, inspection: Inspection) -> TableChecks:
    """A transaction() within a joined request shares those of the request."""
    return get_checks(tx._tables) or TableChecks(tx._tables, inspection)


async def begin_branch(member: Member) -> None:
    """The branches of a joined request are begun with that request."""
    assert member.local.markers is not None
    tx = member.local.markers._block.tx
    assert tx is not None
    if (inspection := get_inspection(tx._scope)) and (tx._outer is not None or not tx._scope.is_joined):
        await watch_branch(tx, member, inspection, inspection.is_pedantic and not tx._scope.is_joined)


async def watch_branch(
    tx: BaseTransaction, member: Member, inspection: Inspection, checks_objects: bool, may_write: bool = False
) -> None:
    local, checks = member.local, open_checks(tx, inspection)
    assert local.markers is not None
    await checks.watch(Trace(local, inspection), member.resource, may_write=may_write)
    locks = tx._commit_order.branches[tx._members.index(member)]
    local.markers.observers.append(LockUsage(locks, local, inspection.lock_usages).observe)
    if not local.has_framework:
        local.watch_writes()
    elif checks_objects:  # it costs a query for each updated object
        local.overwrites = Overwrites(checks.usages[-1].views)


def watch_nested(block: Block) -> None:
    """A nested transaction() may write on a connection of its parent, which its own rollback does not undo."""
    parent = get_inspection(block.outer)
    if parent is None or not (checks := get_checks(parent.block.tables)) or block.tx in (None, parent.block.tx):
        return
    usages = list(checks.usages)
    earlier = sum(usage.writes for usage in usages)

    def check_rollback() -> None:
        if block.has_failed and block.tx is not None and block.tx._is_nested:
            parent.doubt(PARENT_WRITE)

    def compare_writes() -> None:
        if sum(usage.writes for usage in usages) != earlier:
            parent.final_checks[block] = check_rollback

    block.final_checks[watch_nested] = compare_writes


def note_statement(statement: Statement) -> None:
    if (trace := find_trace(statement.driver)) is not None:
        trace.note_statement(statement)
    if (scope := current.get()) is not None:
        check_outside_rows(statement, scope, is_member := id(statement.driver) in enlisted)
        if not is_member:
            check_outside_use(statement, scope)
            note_handler_write(statement, scope)


def note_lock(tx: BaseTransaction) -> None:
    for usage in checks.usages if (checks := get_checks(tx._tables)) else ():
        usage.note_lock()


def check_binds(session: Any, connections: Sequence[Any]) -> None:
    """The class of the session has a `get_bind()` of its own."""
    get_bind, original = session.get_bind, sys.modules["sqlalchemy.orm"].Session.get_bind

    def compare_binds(*args: Any, **options: Any) -> Any:
        found = get_bind(*args, **options)
        with contextlib.suppress(sys.modules["sqlalchemy.exc"].UnboundExecutionError, TypeError):  # it has others
            if found in connections and original(session, *args, **options).engine is not found.engine:
                report_doubt(OVERRULED)
        return found

    vars(session)["get_bind"] = compare_binds


async def inspect_transaction(tx: BaseTransaction) -> None:
    if (inspection := get_inspection(tx._scope)) is None:
        return
    traces: list[Trace] = [member.local.inspection for member in tx._members]
    has_any_work = has_work(tx._scope) or any(trace.driver_writes for trace in traces)
    for trace in traces:
        trace.check_caught_errors()
        trace.check_overwrites(LOST_IN_REQUEST if tx._scope.is_joined else LOST_IN_TRANSACTION)
        if has_any_work:
            trace.report_missed_rows()
    order, usages = tx._commit_order, inspection.lock_usages
    if tx._mode == "AT":
        for finding in *[NOTIFIED] * any(one.has_notified for one in usages), *list_early_commits(order, usages):
            inspection.doubt(finding)
    for finding in list_unsafe_locks(order, usages, tx._is_nested, inspection.has_writing_request):
        inspection.doubt(finding)
