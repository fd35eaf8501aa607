"""Inspects a step or callback that may not have done its work, where a correct program can look the same."""

import contextlib
import functools
import json
import re
from collections.abc import Iterable
from typing import Any, TypeVar, cast

from .._base.scope import Block, current
from .._databases.foreign import query
from .._databases.local import Local, Statement
from .._databases.overwrites import Overwrites
from .._databases.savepoints import Effect, has_work
from .._participants.guarded_block import GuardedBlock
from .._steps import values as _values
from .._steps.declaration import EMPTY, RESULT, Declaration, Function
from .._steps.steps import RECORDS_ONLY, Execution, Work, derive_key
from .catalog import Views, has_no_changes, list_views
from .guarded_calls import HAS_HOOKS, NO_ROW, compare_effects
from .inspection import Inspection, get_inspection
from .missed_rows import explain_no_write, has_only_counted_writes
from .replaced_values import ReplacedValues
from .step_context import list_lost_context, list_reassignments, watch_arguments
from .step_rows import FIELDS, WrittenRows
from .step_values import list_changes, list_losses
from .traces import Trace, find_trace
from .unseen_writes import TableChecks, get_checks

OTHER_KIND = (
    "the step {} has changed between a saga's and a TCC's since an unfinished call, whose callback may now undo other "
    "work: check that transaction's rows, and give such a step a new name"
)
OTHER_SCHEMA = (
    "a callback of the step {} begins in another schema than the step did, and may change another tenant's rows: list "
    "the variable that chooses the schema as context"
)
HAS_WRITTEN = "hasWritten"  # beside a step's result
REPLACED = "replaced"  # the same
RESULT_BYTES_MAX = 60_000  # that leave space for those
NOT_UNDONE = (
    "{} has changed no row although its step has written, but counts as done: check that its `result` names the rows.  "
    "An object has no generated key before a flush, or after bulk_create() on MySQL"
)
LOST = (
    "a step overwrites a row of {} that has changed since it was loaded.  Callbacks run outside the locks of their "
    "callers: load the row within the step, with SELECT FOR UPDATE"
)
OTHER_PATH = (
    "a step within a transaction has a new connection, which lacks its caller's search_path and may change another "
    "tenant's rows: set the path in a receiver of connection_created, or in the step and its callbacks"
)


def keeps_records(execution: Execution) -> bool:
    """For a callback whose middleware has the setting, which may be in another process."""
    inspection = get_inspection(None if (scope := current.get()) is None else scope.block)
    return execution.steps._strict == "pedantic" or (inspection is not None and inspection.is_pedantic)


async def prepare_call(execution: Execution) -> None:
    """Before its registration."""
    if keeps_records(execution) and not execution.declaration.keeps_result:
        execution.payload[RECORDS_ONLY] = True


async def begin_work(work: Work) -> None:
    block, execution, local = cast(GuardedBlock, work.block), work.execution, work.local
    if block.scope.inspection is None and execution is not None and keeps_records(execution):
        block.scope.inspection = Inspection(block.scope)
    if (inspection := get_inspection(block.scope)) is None:
        return
    trace = Trace(local, inspection, counts_all=True)
    trace.is_undoing, trace.rows = block.call.op == "cancel", WrittenRows(trace, work.declaration.name)
    key = work.steps._settings[1][0] if work.steps._settings else b""  # without settings, a test sends nothing
    trace.replaced = ReplacedValues(functools.partial(derive_key, key, block.call.branch), inspection.doubt)
    if execution is not None:
        await begin_step(execution, trace)
    elif inspection.is_pedantic:
        await check_callback(work, inspection)
    if not local.has_framework:
        watch_driver(trace)  # after the queries of the catalog, which could seem to write
    trace.watch_updates()
    block.scope.server_checks[trace] = functools.partial(check_rows, trace)


def watch_driver(trace: Trace) -> None:
    """Add its writes to the effects of its block, as the hooks of a framework do."""
    effects, owner = trace.inspection.block.effects[-1], trace.local.owner

    def record_write(statement: Statement) -> None:
        if statement.is_write:
            effects.append(Effect("write", "a write of a step", owner))
        elif statement.rows == 0:
            next(one for one in reversed(effects) if one.kind == "write").kind = "statement"

    trace.observers[:] = [record_write]
    trace.local.watch_writes()


async def begin_step(execution: Execution, trace: Trace) -> None:
    local, inspection = trace.local, trace.inspection
    scope, views = inspection.block, Views()
    assert scope.tx is not None and scope.tables is not None and scope.outer is not None
    if inspection.refuses_all or scope.tables.policy == "refuse":
        checks = TableChecks(scope.tables, inspection, open_enclosing_checks(scope))
        await checks.watch(trace)
        views = checks.usages[-1].views
    if local.has_framework:
        local.overwrites = Overwrites(views or await list_views(local))
        local.overwrites.loaded_earlier = scope.tx._scope.loaded or {}
    if inspection.is_pedantic:
        check_call(execution, inspection)
        check_search_path(local, inspection)
    if inspection.refuses_all:
        watch_arguments(execution.declaration, execution.arguments, inspection)


def open_enclosing_checks(scope: Block) -> TableChecks | None:
    """Those of the block that has called the step."""
    caller = None if scope.outer is None else scope.outer.block
    if caller is None or caller.tables is None or (inspection := get_inspection(caller)) is None:
        return None
    return get_checks(caller.tables) or TableChecks(caller.tables, inspection)


def check_value(inspection: Inspection, given: object, stored: object, kinds: Iterable[Any]) -> None:
    for finding in (one for kind in kinds for one in list_losses(given, _values.load(stored, kind))):
        inspection.doubt(finding)


def check_call(execution: Execution, inspection: Inspection) -> None:
    """For values that its callbacks do not get."""
    declaration, context, payload = execution.declaration, execution.steps._context, execution.payload
    for finding in *list_reassignments(declaration), *list_lost_context(declaration, context):
        inspection.doubt(finding)
    for name, value in execution.arguments.items():
        check_value(inspection, value, payload["arguments"][name], declaration.list_types(name))
    for name, stored in payload["context"].items():
        check_value(inspection, context[name].get(), stored, [Any])


def check_search_path(local: Local, inspection: Inspection) -> None:
    """Of a new connection that Django has opened for a step."""
    wrapper = local.owner
    caller = getattr(getattr(wrapper, "_assent_replaced", None), "connection", None)
    if caller and wrapper.vendor == "postgresql" and not hasattr(wrapper, "set_tenant"):
        with contextlib.suppress(wrapper.Database.Error):  # the caller's transaction has failed
            if query(caller, "show search_path") != query(wrapper.connection, "show search_path"):
                inspection.doubt(OTHER_PATH)


async def check_callback(work: Work, inspection: Inspection) -> None:
    """Before it runs."""
    declaration, payload, op = work.declaration, work.payload, cast(GuardedBlock, work.block).call.op
    if payload.get("confirms") is ("confirm" not in declaration.callbacks):
        inspection.doubt(OTHER_KIND.format(declaration.name))
    theirs = {name: payload[name] for name in ("schema", "translatedSchemas") if name in payload}
    if theirs and theirs.items() - (await work.local.read_schemas()).items():
        inspection.doubt(OTHER_SCHEMA.format(declaration.name))
    stored = dict(payload["arguments"]) | ({RESULT: work.kept["value"]} if work.kept and "value" in work.kept else {})
    for name, loaded in declaration.load_arguments(op, stored, work.verdict == "RUN").items():
        for finding in list_changes(stored[name], loaded) if name in stored and loaded is not None else ():
            inspection.doubt(finding)


async def check_rows(trace: Trace) -> None:
    """After the function, and before the guard's own writes."""
    local = trace.local
    await trace.check_updates()
    if not local.has_framework and not (local.markers is not None and local.markers.sees_statements):
        trace.has_hidden_write |= local.database.count_changes() is None or await local.has_written()


def expects_change(declaration: Declaration) -> bool:
    """Otherwise the callbacks can tell what the step has done."""
    return not declaration.keeps_result and not declaration.always_compensates


async def check_no_write(work: Work, trace: Trace, op: str) -> None:
    """A function that has returned without leaving a write may have declined, or swallowed its error."""
    declaration, inspection, scope = work.declaration, trace.inspection, trace.inspection.block
    name, expects = declaration.callbacks.get(op, declaration.function).name, expects_change(declaration)
    if (cause := explain_no_write(scope, work.local.owner)) is None:
        if expects and not trace.has_hidden_write and has_only_counted_writes(scope, work.local.owner):
            inspection.doubt(NO_ROW)
    elif trace.has_hidden_write:
        is_idle = not (inspection.has_declared_work or has_work(scope) or work.local.before_commit)
        if op == "try" and expects and is_idle and await has_no_changes(work.local.database):
            inspection.doubt(NO_ROW)
    elif op == "try" and not expects:
        return
    elif cause == "undone":
        inspection.refuse(f"{name} counts as done, although all its writes were rolled back: raise the error")
    elif op == "try":
        inspection.refuse(
            f"the step {declaration.name} has returned without a write, and will still be compensated: to decline, "
            "raise an exception; otherwise give its callback the parameter `result`, or set always_compensate"
        )
    elif cause == "failed" or (op == "cancel" and expects):
        inspection.refuse(
            f"{name} has changed no row, but counts as done: save its changes, raise its errors, and list any tenant "
            "as context"
        )
    elif trace.has_statements and op == "confirm":
        inspection.doubt(f"{name} has used the database and changed no row, but counts as done: to fail, raise")
    elif work.kept and work.kept.get(HAS_WRITTEN) and op == "cancel" and work.verdict == "RUN":
        lacks_keys = isinstance(result := work.kept["value"], list) and all(one is None for one in result)
        is_excused = declaration.always_compensates or inspection.has_declared_work
        if not is_excused and (trace.rows.tables or lacks_keys):  # or the result may say that it has only left a record
            inspection.doubt(NOT_UNDONE.format(name))


def may_return_none(function: Function) -> bool:
    try:
        kind = function.result_type
    except TypeError:  # it is imported only for the type checker
        return bool(re.search(r"\b(None|Optional|Any)\b", str(function.signature.return_annotation)))
    with contextlib.suppress(_values.Mismatch):
        return isinstance(kind, TypeVar) or _values.load(None, kind) is None
    return False


def check_result(work: Work, execution: Execution, inspection: Inspection) -> None:
    declaration, function = work.declaration, work.declaration.function
    if work.result is None and not may_return_none(function):
        inspection.refuse(f"{function.name} has returned None against its type, but counts as done: to fail, raise")
    elif work.result is None and declaration.keeps_result and function.signature.return_annotation is EMPTY:
        inspection.doubt(
            f"{function.name} has returned None, but a callback takes its result: flush before reading a generated "
            "id, or declare a return type that includes None"
        )
    elif execution.kept is not None:
        check_value(inspection, work.result, execution.kept["value"], declaration.list_types(RESULT))
    if change := declaration.explain_change(execution.arguments, execution.payload["arguments"]):
        inspection.doubt(change)  # by the flush, whose generated values a callback may not need


async def record_work(work: Work, execution: Execution, trace: Trace) -> None:
    """Leave what the callbacks are compared with: in the step's result, and in the token of its guard row."""
    declaration, rows, block = work.declaration, trace.rows, cast(GuardedBlock, work.block)
    records = trace.replaced.list_records() if trace.replaced and not trace.has_hidden_write else {}
    if execution.kept and execution.kept["value"] and trace.has_written and rows.tables:
        execution.kept[HAS_WRITTEN] = True
    if records and len(json.dumps(execution.kept)) < RESULT_BYTES_MAX:
        execution.kept = (execution.kept or {}) | {REPLACED: records}
    has_read = declaration.keeps_result and trace.has_statements
    is_telling = len(rows.tables) <= FIELDS if rows.tables else rows.counts or has_read
    token = HAS_HOOKS if work.local.has_hooks() else 0
    if is_telling and not trace.has_hidden_write and not declaration.always_compensates:
        token |= rows.encode()
    if token:
        sql = f"update {block.table} set token = ? where xid = ? and branch = ?"
        await work.local.database.execute(sql, token, block.call.xid, block.call.branch)


def report_to_callers(trace: Trace) -> None:
    """The step is about to commit."""
    scope = trace.inspection.block
    if (checks := get_checks(scope.tables)) and (enclosing := open_enclosing_checks(scope)):
        enclosing.note_commit(checks)
    for outer in filter(None, (find_trace(database.connection) for database in scope.step_databases[:-1])):
        for table, is_changed in trace.rows.tables.items():
            outer.rows.inner_tables[table] = is_changed or outer.rows.inner_tables.get(table, False)


def compare_with_step(work: Work, trace: Trace, op: str) -> None:
    """After a callback whose step has committed."""
    name, token = work.declaration.name, cast(GuardedBlock, work.block).stored_token
    if op == "cancel":
        compare_effects(trace.inspection, f"the step {name}", token & HAS_HOOKS, HAS_HOOKS * work.local.has_hooks())
        for finding in trace.rows.compare(token, work.declaration.keeps_result):
            trace.inspection.doubt(finding)
    if trace.replaced is not None and not trace.has_hidden_write:
        trace.replaced.check_callback(name, (work.kept or {}).get(REPLACED, {}), is_compensation=op == "cancel")


async def inspect_work(work: Work) -> None:
    if (trace := work.local.inspection) is None:
        return
    declaration, execution, inspection = work.declaration, work.execution, trace.inspection
    op = cast(GuardedBlock, work.block).call.op
    trace.check_caught_errors()
    await check_no_write(work, trace, op)
    # One that has left no write at all has been reported already.
    if trace.rows.tables and (expects_change(declaration) if execution else work.verdict == "RUN"):
        for table in trace.missed.list_tables():
            inspection.doubt(
                f"the {'function' if execution else op} of the step {declaration.name} has matched no row of {table} "
                "in an update, but counts as done: check the number of rows, and let an error pass.  List the user or "
                "tenant of a callback as context"
            )
    if execution is not None:
        trace.check_overwrites(LOST)
        check_result(work, execution, inspection)
        report_to_callers(trace)
        if keeps_records(execution):
            await record_work(work, execution, trace)
    elif work.verdict == "RUN":
        compare_with_step(work, trace, op)
