"""Inspects a guarded block that counts as done although it may not have done its work.

An action leaves a note for its compensation, which another process may serve, in a further guard row.
"""

import functools
import hashlib
import zlib
from collections.abc import Callable

from .._base.call import Call, Request, make_scoped_key, read_headers
from .._base.scope import current
from .._databases.database import Database
from .._databases.overwrites import Overwrites
from .._databases.rows import CONFIRMED, FIRST_STATES, TRIED
from .._databases.savepoints import has_work
from .._errors import Error
from .._participants.guarded_block import GuardedBlock
from .catalog import has_no_changes, list_views
from .handlers import WatchedCall
from .inspection import Inspection, get_inspection
from .missed_rows import NoWrite, explain_no_write
from .traces import MISSED, Trace
from .unseen_writes import TableChecks

CHECKSUM = (1 << 32) - 1  # of an action's request, or of a consumer's functions
HAS_REQUEST = 1 << 32
HAS_HOOKS = 1 << 62
KEPT_REQUEST = (
    "{} has sent a request to another service, and its compensation sends none.  If that request has changed data, "
    "undo it too; otherwise send it in assent.outside()"
)
KEPT_HOOK = (
    "{} runs a hook such as on_commit() after its own commit, and its compensation has none, so a write, task or mail "
    "of that hook stays: use the outbox or a confirm"
)
SECOND_BLOCK = (
    "a request enters the guard a second time on one database.  That counts as a repetition, whose writes are "
    "discarded: do all its work in one block, or enter a block that only reads in assent.outside()"
)
NO_CHANGE = (
    "a guarded action or try has changed no row, but counts as done, and a rollback will compensate it: to decline, "
    "raise assent.Refused; if it needs no write, enter the block in assent.outside()"
)
EMPTY_DELIVERY = (
    "a block of consume() has changed no row, but its message counts as handled, even if later work fails: write in "
    "the block, and raise an exception to decline; if it needs no write, enter the block in assent.outside()"
)
IDLE_CALLBACK = "a guarded {} has used the database and changed no row, but counts as done: to fail, raise"
NO_UNDO = (
    "a guarded block has changed no row for the operation {!r}, but the rollback counts as done: check how it tests "
    "`call.op`; if it needs no write, enter the block in assent.outside()"
)
NO_WRITE = "a guarded block has caught an error and left no write, but counts as done: raise the error"
NO_ROW = (
    "the queries of a step, action or try have changed no row, but it counts as done, and a rollback will compensate "
    "it: check their results, and raise an exception to decline"
)
PARTLY_UNDONE = (
    "a savepoint has undone part of a guarded block, but a repetition skips all of it: let the exception leave the "
    "block, or make an attempt that may fail in assent.outside()"
)
FAILED_LAST = (
    "the last statement of a guarded block has failed, but its earlier writes commit, and the call counts as done: "
    "raise assent.Refused or let the exception pass, or make an attempt that may fail in assent.outside()"
)
LOST_IN_BLOCK = (
    "a guarded block overwrites a row of {} that has changed since it was loaded: load the row within the block, "
    "with SELECT FOR UPDATE"
)
SAME_WORK = (
    "a {} has the path and body of its {}, and its block has not read `call.op`, so it may have repeated the work "
    "instead of undoing it"
)
UNDONE_OPERATIONS = {"compensate": "action", "cancel": "try"}


def read_op(call: Call) -> object:
    """Only the application's copy of a call has a connection."""
    if call.connection is not None and (scope := current.get()) and (inspection := get_inspection(scope.block)):
        inspection.has_read_op = True
    return vars(call)["op"]


Call.op = property(read_op, lambda call, op: vars(call).update(op=op))  # type: ignore[assignment]


def name_note(call: Call) -> tuple[str, str]:
    key = make_scoped_key(call) if call.incarnation or call.token else call.xid
    return key, f"!note-{hashlib.sha256(call.branch.encode()).hexdigest()[:16]}"


async def write_note(database: Database, table: str, call: Call, note: int) -> None:
    await database.execute(database.UPSERT.format(table=table), *name_note(call), CONFIRMED, note)


async def read_note(database: Database, table: str, call: Call) -> int:
    """Call it after the application's work, whose snapshot it would otherwise fix."""
    row = await database.execute(f"select token from {table} where xid = ? and branch = ?", *name_note(call))
    return int(row[0]) if row else 0


def compare_effects(inspection: Inspection, action: str, done: int, undone: int) -> None:
    """Those outside the database, by the notes of an action and its compensation."""
    for effect, finding in (HAS_REQUEST, KEPT_REQUEST), (HAS_HOOKS, KEPT_HOOK):
        if done & effect and not undone & effect:
            inspection.doubt(finding.format(action))


def list_first_blocks(block: GuardedBlock) -> tuple[dict[object, object], object]:
    """Return the handlers of the blocks that have run for its request, and its own key among them."""
    first_blocks = {} if block.request is None else vars(block.request._response).setdefault("first_blocks", {})
    return first_blocks, (block.table, block.local.source or type(block.local.database))


def check_second_block(block: GuardedBlock, inspection: Inspection) -> None:
    """Without a handler, a test may be repeating the call with the same object."""
    first_blocks, key = list_first_blocks(block)
    if first_blocks.get(key, block) is block.handler and not inspection.has_declared_work:
        try:
            inspection.refuse(SECOND_BLOCK, is_due=True)
        except Error:
            block.stop_branch()  # or a repetition would succeed
            raise


async def begin_block(block: GuardedBlock) -> None:
    inspection, local = get_inspection(block.scope), block.local
    if block.request is not None and isinstance(block.scope.outer, WatchedCall):
        block.scope.outer.note_block(inspection is not None and inspection.refuses_all)
    if inspection is not None and block.verdict == "DUPLICATE":
        check_second_block(block, inspection)
    if inspection is None or block.verdict != "RUN" or not block.is_delivered:
        return
    trace = Trace(local, inspection)
    trace.is_undoing = block.call.op in UNDONE_OPERATIONS
    if local.markers is not None and block.scope.tables is not None:
        await TableChecks(block.scope.tables, inspection).watch(trace)
    if not inspection.is_pedantic:
        return
    trace.watch_updates()  # only if the call is repeated
    if local.has_framework and local.overwrites is None:
        local.overwrites = Overwrites(await list_views(local))
        local.overwrites.loaded_earlier = getattr(block.scope.outer, "loaded", None) or {}
    block.scope.server_checks[trace] = functools.partial(check_rows, block, trace)


def doubt_success(block: GuardedBlock, inspection: Inspection, report: Callable[[], None]) -> None:
    """Call `report` before the commit if the response says that the work is done."""

    def check_response() -> None:
        if (handler := block.handler) is None or (handler.result == "SUCCESS" and handler.status != 202):
            report()

    inspection.final_checks[report] = check_response


async def has_done_nothing(trace: Trace) -> bool:
    """Whether a framework has run no statement, or a driver's connection has only read."""
    database = trace.local.database
    if trace.local.has_framework:
        return not trace.has_statements
    if database.count_changes() is not None:
        return not await trace.local.has_written()
    return trace.reads_only and (not database.needs_marker_now() or await has_no_changes(database))


async def find_missed_rows(block: GuardedBlock, trace: Trace) -> str:
    scope, local, inspection, op = block.scope, block.local, trace.inspection, block.call.op
    if has_work(scope) or trace.driver_writes:
        if not inspection.has_declared_work and any(one.kind == "write" and one.is_undone for one in scope.effects[-1]):
            return PARTLY_UNDONE
        if tables := trace.missed.list_tables():
            return MISSED.format(tables[0])
        return FAILED_LAST if not inspection.has_declared_work and trace.failures.is_last(scope) else ""
    if inspection.has_declared_work or local.before_commit:
        return ""
    if FIRST_STATES[op] != TRIED:
        if trace.has_driver_miss:
            return IDLE_CALLBACK.format(op)
        if op == "confirm" or inspection.has_sent_request:  # which may have no work
            return ""
        return NO_UNDO.format(op) if await has_done_nothing(trace) else ""
    if local.has_framework:  # `check_no_write()` reports the others
        return "" if local.parent or trace.has_hidden_write else EMPTY_DELIVERY
    is_empty = trace.has_driver_miss or await has_done_nothing(trace)
    return (NO_CHANGE if local.parent else EMPTY_DELIVERY) if is_empty else ""


async def check_rows(block: GuardedBlock, trace: Trace) -> None:
    """After the application's work, and before the guard's own writes."""
    await trace.check_updates()
    if finding := await find_missed_rows(block, trace):
        doubt_success(block, trace.inspection, functools.partial(trace.inspection.doubt, finding))


async def check_no_write(block: GuardedBlock, trace: Trace, cause: NoWrite) -> None:
    """No statement of the framework has reported a write that remains."""
    local, inspection, handler = block.local, trace.inspection, block.handler
    is_idle = not (inspection.has_declared_work or has_work(block.scope) or local.before_commit)
    if trace.has_hidden_write:
        if is_idle and local.parent and await has_no_changes(local.database):
            doubt_success(block, inspection, functools.partial(inspection.doubt, NO_ROW))
    elif cause != "none" and handler and handler.is_declared and local.source is not None and handler.can_hold():
        doubt_success(block, inspection, functools.partial(inspection.refuse, NO_WRITE))
    elif cause != "none":
        inspection.refuse(NO_WRITE)
    elif is_idle and local.parent:
        doubt_success(block, inspection, functools.partial(inspection.refuse, NO_CHANGE))
    elif is_idle and trace.has_statements and FIRST_STATES[block.call.op] != TRIED:
        doubt_success(block, inspection, functools.partial(inspection.doubt, IDLE_CALLBACK.format(block.call.op)))


async def compare_with_action(block: GuardedBlock, request: Request, inspection: Inspection) -> None:
    """A compensation may also undo the effects of its action with a message, or in `outside()`."""
    local, call = block.local, block.call
    effects = HAS_REQUEST * inspection.has_sent_request | HAS_HOOKS * local.has_hooks()
    checksum = zlib.crc32(call.body, zlib.crc32(f"{request.target}\n".encode(errors="replace"))) or 1
    checksum = 0 if inspection.has_read_op else checksum
    if call.op in UNDONE_OPERATIONS:
        note = await read_note(local.database, block.table, call)
        if checksum and checksum == note & CHECKSUM:
            inspection.doubt(SAME_WORK.format(call.op, UNDONE_OPERATIONS[call.op]))
        if not (inspection.has_declared_work or local.before_commit):
            compare_effects(inspection, "a guarded action or try", note, effects)
    elif local.parent and not inspection.has_called_listed and (effects or checksum):
        await write_note(local.database, block.table, call, effects | checksum)


async def inspect_block(block: GuardedBlock) -> None:
    first_blocks, key = list_first_blocks(block)
    first_blocks[key] = block.handler
    local, request, inspection = block.local, block.request, get_inspection(block.scope)
    is_plain_sender = block.is_sender and not local.has_hidden_write
    if inspection and is_plain_sender and explain_no_write(block.scope, local.owner) in ("undone", "failed"):
        inspection.refuse(NO_WRITE)
    if inspection is None or not block.is_delivered:
        return
    trace: Trace = local.inspection
    trace.check_caught_errors()
    trace.check_overwrites(LOST_IN_BLOCK)
    if local.has_framework and (cause := explain_no_write(block.scope, local.owner)):
        await check_no_write(block, trace, cause)
    if inspection.is_pedantic and request is not None and read_headers(request).get("mode") != "MESSAGE":
        with local._translate_errors():
            await compare_with_action(block, request, inspection)
    block.is_doubtful = inspection.has_findings()


def note_failed_hook(block: GuardedBlock) -> None:
    """A repetition would succeed without it."""
    if (inspection := get_inspection(block.scope)) and inspection.refuses_all and block.request is not None:
        block.stop_branch()
