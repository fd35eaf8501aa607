"""The guarded local transaction in which the function of a step, or one of its callbacks, runs."""

import contextlib
import dataclasses
import functools
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Mapping
from typing import Any

from .._base import clock
from .._base.blocking import call_application
from .._base.call import Call
from .._databases.database import STALE_CONNECTIONS_MAX, is_disconnection, repeat_if_stale
from .._databases.local import Local, is_connector, open_local
from .._databases.overwrites import Overwrites
from .._databases.rows import OtherTable, is_missing_table
from .._errors import log
from .._participants.guarded_block import GuardedBlock, mark_unfinished
from .declaration import Declaration
from .locations import MissingIdentity, create_location, explain_denial
lazy from .steps import Steps

FAILED_HOOK = "a hook of branch %r of %r has failed after the commit, so the branch is unfinished"
LOCATION_ATTEMPTS = 3  # with an outdated location, without a table or identity, and with a new one


def make_plain(call: Call) -> Call:
    """The name of a step's branch is random, so its guard row needs neither a scope nor a token."""
    return Call(xid=call.xid, branch=call.branch, op=call.op, namespace=call.namespace, body=call.body)


@dataclasses.dataclass
class Work:
    """One run of a step's function or callback in a local transaction."""

    local: Local
    handles: tuple[object, ...]  # the arguments that precede the step's own
    verdict: str = "RUN"
    result: object = None


async def open_work(declaration: Declaration, handle: object, deadline: float | None = None) -> Work:
    local = await open_local(handle, deadline)
    given = local.database.connection if is_connector(handle) else handle
    return Work(local, (given,) if declaration.database.passes_handle else ())


@contextlib.asynccontextmanager
async def enter_guard(
    steps: Steps,
    declaration: Declaration,
    handle: object,
    call: Call,
    deadline: float | None = None,
    register: Callable[[GuardedBlock], Awaitable[Call]] | None = None,
    before_commit: Callable[[], Awaitable[object]] | None = None,
    overwrites: Overwrites | None = None,
    cluster: str = "",
) -> AsyncIterator[Work]:
    """The table of guard rows and the database's identity are created when they are first missed.

    A connection that turns out to be closed before the work is replaced.
    """
    locations = stale_connections = 0
    while True:
        has_entered = False
        work = await repeat_if_stale(lambda: open_work(declaration, handle, deadline))
        block = GuardedBlock(work.local, steps._table, make_plain(call))
        work.local.overwrites = overwrites if work.local.has_framework else None
        block.before_commit, block.commits_at_end = before_commit, not work.local.is_in_test
        block.keeps_empty_work = declaration.always_compensates
        block.register = register and functools.partial(register, block)
        try:
            async with block.run() as work.verdict:
                has_entered = True
                yield work
            return
        except Exception as error:
            if block.is_committed and register is None and declaration.runs_callback(work.verdict):
                log.error(FAILED_HOOK, call.branch, call.xid)  # a repetition would not run it
                await mark_unfinished(handle, steps._table, make_plain(call))
            if has_entered:
                raise
            is_late = (due := work.local.database.deadline) is not None and clock.monotonic() >= due
            if is_disconnection(error) and stale_connections < STALE_CONNECTIONS_MAX and not is_late:
                stale_connections += 1
                continue
            explain_denial(error, steps._table)
            has_table, locations = not is_missing_table(error), locations + 1
            if locations == LOCATION_ATTEMPTS or (has_table and not isinstance(error, MissingIdentity | OtherTable)):
                raise
        if block.condition:
            steps._locations.forget()
        await create_location(handle, steps._table, cluster, has_table)


async def invoke(
    declaration: Declaration, op: str, work: Work, stored: Mapping[str, Any], names: Collection[str] = ()
) -> None:
    callback = declaration.callbacks[op]
    call = functools.partial(
        callback.call, *work.handles, **declaration.load_arguments(op, stored, work.verdict == "RUN", names)
    )
    declaration.check_outcome(callback, await call() if callback.is_async else call_application(call))
