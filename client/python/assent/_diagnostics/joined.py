"""Inspects a joined request, whose own transactions are only savepoints, and whose success lets its caller commit."""

import sys
import weakref
from collections.abc import Sequence
from typing import Any, cast

from .._base.scope import REMEDY
from .._databases.local import Local
from .._databases.savepoints import has_work
from .._services.joined import JoinedRequest
from .._services.propagation import SAFE_METHODS
from .._transactions.transaction import BaseTransaction
from .inspection import Inspection, find_inspection, get_inspection
from .traces import Trace, has_snapshot, is_django
from .transactions import open_checks, watch_branch
from .unseen_writes import TableChecks

NO_WRITE = (
    "the joined request {} has left no write after a caught error, a rollback or an invalid form, but reports success, "
    "so its caller commits: respond with an error status"
)
NO_CHANGE = (
    "the joined request {} requires a transaction and reports success, but has changed no row in it, so its caller "
    "commits alone: decline with an error status, and write only through the joined engines or aliases"
)
NO_HANDLER = (
    "a joined request has reached no handler but reports success, so its caller commits alone: check the caller's "
    "path and credentials, and let it pass a cache of responses, whose work may have been rolled back"
)
# Their listeners choose no tenant.
LIBRARIES = "assent", "sqlalchemy", "django", "opentelemetry", "ddtrace", "sentry_sdk"
EARLY_LISTENER = (
    "the listener {} has run when the request joined, before its handler and any inner middleware, so it has not seen "
    "a tenant that these choose: choose it in a middleware around JoinMiddleware, or within the session or atomic()"
)
SEVERAL = (
    "the joined request {} has several local transactions at {}.  They become one that commits with the caller, so "
    "snapshots, settings, locks and now() last from one into the next, and hooks run after all: put one atomic() or "
    "one session around the handler, or use declared steps"
)
SNAPSHOT = ".  At REPEATABLE READ a later one may read old rows: use READ COMMITTED"
SEPARATE = (
    "a joined request takes the driver's connection of a Connection that has no transaction in the request, so its "
    f"work does not share the outcome: take it within engine.begin() or a session, {REMEDY}"
)
LISTENERS = "the statements of a joined request skip the listeners of a single Connection: listen to its engine"


def list_listeners(local: Local) -> list[object]:
    """Those that have run when the framework opened the connection or began its transaction."""
    if is_django(local):
        receivers = (entry[1] for entry in sys.modules["django.db.backends.signals"].connection_created.receivers)
        return [receiver() if isinstance(receiver, weakref.ref) else receiver for receiver in receivers]
    engine = local.owner.engine
    return [*engine.dispatch.begin, *engine.dispatch.engine_connect, *engine.pool.dispatch.checkout]


async def begin_request(joined: JoinedRequest) -> None:
    tx = cast(BaseTransaction, joined.tx)
    if tx._scope.inspection is None and tx._tables.policy == "refuse":
        tx._scope.inspection = Inspection(tx._scope)
    if (inspection := get_inspection(tx._scope)) is None:
        return
    checks, checks_objects = open_checks(tx, inspection), inspection.is_pedantic and tx._tables.policy != "allow"
    for member in tx._members:
        await watch_branch(tx, member, inspection, checks_objects, joined.request.method not in SAFE_METHODS)
        for listener in list_listeners(member.local):
            if listener is not None and str(getattr(listener, "__module__", "")).partition(".")[0] not in LIBRARIES:
                checks.report(EARLY_LISTENER.format(getattr(listener, "__qualname__", type(listener).__name__)))
    inspection.has_declared_work = False  # the joins have used outside()


def note_connection(connection: Any, takes_driver: bool) -> None:
    """Of `engine.connect()`.  Its statements run on the connection of the request."""
    if (inspection := find_inspection()) is None:
        return
    names = "before_execute", "after_execute", "before_cursor_execute", "after_cursor_execute"
    if takes_driver:
        inspection.refuse(SEPARATE, is_due=True)
    elif any(getattr(connection.dispatch, name).local.listeners for name in names):
        inspection.doubt(LISTENERS)


async def inspect_request(joined: JoinedRequest) -> None:
    """Its response is about to vote for the commit."""
    tx = cast(BaseTransaction, joined.tx)
    if (inspection := get_inspection(tx._scope)) is None:
        return
    checks, name = open_checks(tx, inspection), f"{joined.request.method} {joined.route}"
    for _, resource, local in tx._members:
        trace: Trace = local.inspection
        shares_snapshot = (trace.writing_transactions or trace.transactions) > 1 and has_snapshot(local)
        if shares_snapshot or (trace.transactions if local.has_hooks() else trace.writing_transactions) > 1:
            message = SEVERAL.format(name, resource) + SNAPSHOT * shares_snapshot
            checks.report(message, may_refuse=shares_snapshot and not local.is_autocommit)
    if joined.status == 303 and not joined.route:  # a middleware may have logged its refusal
        inspection.doubt(NO_HANDLER)
    if joined.request.method not in SAFE_METHODS and not (tx._scope.exception or tx._scope.failure):
        check_work(joined, checks, [member.local for member in tx._members], name)


def check_work(joined: JoinedRequest, checks: TableChecks, members: Sequence[Local], name: str) -> None:
    """A lookup may be a POST, but its path has no reason to require a transaction."""
    inspection, scope = checks.inspection, checks.inspection.block
    if has_work(scope) or any(local.has_hidden_write for local in members):
        return
    if inspection.has_invalid_form or any(one.kind in ("failed statement", "write") for one in scope.effects[-1]):
        checks.report(NO_WRITE.format(name), may_refuse=False)
    elif inspection.has_declared_work or any(local.has_hooks() or local.before_commit for local in members):
        return
    elif joined.is_required:
        checks.report(NO_CHANGE.format(name), may_refuse=False)
    elif not joined.route and not any(local.inspection.has_statements for local in members):
        inspection.doubt(NO_HANDLER)  # a middleware may copy ASGI's scope, which hides the route
