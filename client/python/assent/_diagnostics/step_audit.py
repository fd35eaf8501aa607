"""Warns of a step or compensation that may not have done its work, where a correct program can look the same."""

import collections
import contextlib
import dataclasses
import inspect
import sys
import zlib
from collections.abc import Iterator, Mapping
from types import FrameType
from typing import Any

from .._base.call import Call
from .._base.scope import Block, StepScope, current, report_doubt, warn_once, warn_or_refuse
from .._databases.local import Local
from .._databases.savepoints import NoWrite
from .._steps.declaration import Declaration, Function
from .call_notes import HAS_HOOKS, admit_record

TRACED_CALLS = 20
NAMES_MAX = 100  # of a step's tables that a process remembers
# A token has a field for each table: its checksum, and one bit for whether the step has updated or deleted rows.
# If its lowest field is empty, it has one for each written row instead.
FIELD_BITS, FIELDS = 10, 6
FIELD_MAX = (1 << FIELD_BITS) - 1
IS_RECORDED = 1 << FIELD_BITS * FIELDS
HAS_MASK = IS_RECORDED << 1  # earlier releases have used the lower bits in another way
NOT_UNDONE = (
    "{} has changed no row although its step has written, but counts as done: check that its `result` names the rows.  "
    "An object has no generated key before a flush, or after bulk_create() on MySQL"
)

traced: collections.Counter[Declaration] = collections.Counter()
# What this process has seen of each step: the tables of all its calls, and those of its inner steps.
COMMITTED_MAX = 4096
own_tables: dict[Declaration, set[str]] = collections.defaultdict(set)
inner_tables: dict[Declaration, set[str]] = collections.defaultdict(set)
# By the branch of a recent step, whose name is random: the records of its `ReplacedValues`.
committed_branches = collections.OrderedDict[str, dict[str, str]]()


@dataclasses.dataclass
class Work:
    """One run of a function in a local transaction."""

    local: Local
    verdict: str
    handles: tuple[object, ...]  # the arguments that precede the step's own
    result: object = None
    token: int = 0  # of its guard row
    function: Function | None = None  # once it has returned
    undone_result: object = None  # of the step that it compensates, as JSON, if that step has written


def hash_table(table: str) -> int:
    return 1 + zlib.crc32(table.encode(errors="replace")) % (FIELD_MAX >> 1)


def encode_tables(tables: Mapping[str, bool], row_counts: Mapping[tuple[str, str], list[int]]) -> int:
    fields = [hash_table(table) << 1 | is_changed for table, is_changed in tables.items()]
    writes = [(table, verb, rows) for (table, verb), counts in row_counts.items() for rows in counts]
    is_complete = {table for table, _, _ in writes} == tables.keys()
    if is_complete and sum(rows if rows > 0 else FIELDS for _, _, rows in writes) < FIELDS:
        fields = [
            0,
            *(hash_table(table) << 1 | (verb != "insert") for table, verb, rows in writes for _ in range(rows)),
        ]
    return IS_RECORDED + sum(field << FIELD_BITS * index for index, field in enumerate(sorted(fields)))


def decode_fields(token: int) -> list[int]:
    return [token >> FIELD_BITS * index & FIELD_MAX for index in range(FIELDS)]


async def record_tables(declaration: Declaration, scope: StepScope, local: Local, guard_table: str) -> None:
    """A step leaves the tables that it has written in the token of its guard row, for a compensation in any process.

    One more bit says that it has hooks.
    """
    tables = local.written_tables or {}
    if len(own_tables[declaration]) + len(inner_tables[declaration]) < NAMES_MAX:
        own_tables[declaration].update(tables)
        inner_tables[declaration].update(local.inner_tables)
    is_telling = (
        len(tables) <= FIELDS if tables else local.row_counts or (declaration.keeps_result and local.has_statements)
    )
    token = HAS_HOOKS if local.has_hooks() else 0
    if is_telling and not local.has_hidden_write and not declaration.always_compensates:
        token |= encode_tables(tables, local.row_counts)
    if token and (call := scope.step) and (scope.is_pedantic or admit_record((declaration, token))):
        sql = f"update {guard_table} set token = ? where xid = ? and branch = ?"
        await local.database.execute(sql, token, call.xid, call.branch)


def check_missed_rows(declaration: Declaration, op: str, local: Local) -> None:
    """After a step or callback.  One that has left no write at all has been reported already."""
    for table in local.missed.list_tables() if local.written_tables else ():
        report_doubt(
            f"the {op} of the step {declaration.name} has matched no row of {table} in an update, but counts as done: "
            "check the number of rows, and let an error pass.  List the user or tenant of a callback as context"
        )


def compare_rows(declaration: Declaration, fields: list[int], local: Local) -> None:
    """A compensation may update one row several times, and replace the rows that it deletes."""
    for (table, verb), counts in local.row_counts.items():
        inserted = fields.count(hash_table(table) << 1)
        written = inserted + fields.count(hash_table(table) << 1 | 1)
        updates_more = verb == "update" and max(counts, default=0) > written
        deletes_more = verb == "delete" and sum(counts) > inserted and (table, "insert") not in local.row_counts
        if written and (updates_more or deletes_more):
            report_doubt(
                f"the compensation of {declaration.name} {verb}s more rows of {table} than the step has "
                f"{'inserted' if deletes_more else 'written'}, so it may undo the work of another transaction: "
                "let the step return the keys of its own rows, and whether it has created them, as its `result`"
            )


def compare_tables(declaration: Declaration, token: int, local: Local) -> None:
    """After a compensation.  It may well insert into a table of its own, or leave the step's audit rows."""
    if token & (IS_RECORDED | HAS_MASK) != IS_RECORDED:
        return
    tables, fields = local.written_tables or {}, decode_fields(token)
    of_step = {field >> 1: bool(field & 1) for field in fields if field}
    if not fields[0]:
        compare_rows(declaration, fields, local)
    checksums = set(map(hash_table, tables))
    is_disjoint = checksums.isdisjoint(of_step)
    for table, is_changed in sorted(tables.items()):
        is_of_step = table in inner_tables[declaration] or (is_disjoint and table in own_tables[declaration])
        is_suspect = is_changed or is_of_step
        if declaration.keeps_result and of_step:  # the result may name other rows, but hardly those of a cascade
            is_suspect = (table, "delete") in local.row_counts and not is_disjoint
        if is_suspect and hash_table(table) not in of_step:
            report_doubt(
                f"the compensation of {declaration.name} changes {table}, which the step did not write: if the step "
                "has declined, found its work done or delegated it, raise an exception or say so in its `result`.  "
                "A cascade may delete the rows of other transactions"
            )
    if is_disjoint or local.has_hidden_write:  # it may undo the step in another way
        return
    names = {hash_table(table): table for table in own_tables[declaration].copy()}
    for checksum, is_changed in of_step.items():
        if is_changed and checksum not in checksums:
            table = names.get(checksum, f"a table other than {' and '.join(sorted(tables))}")
            report_doubt(
                f"the compensation of {declaration.name} leaves {table}, whose rows the step has changed: undo that "
                "too, with the same signal receivers, or make a change that is meant to stay in assent.outside()"
            )


def compare_callback(declaration: Declaration, op: str, work: Work, records: Mapping[str, str]) -> None:
    """Before the commit of a callback whose step has committed, and has left `records` of its values."""
    local = work.local
    check_missed_rows(declaration, op, local)
    if op == "cancel":
        compare_tables(declaration, work.token, local)
    if local.replaced is not None and not local.has_hidden_write:
        local.replaced.check_callback(declaration.name, records)
        if op == "cancel":
            local.replaced.check_compensation(declaration.name, records)


def note_commit(branch: str, records: dict[str, str]) -> None:
    committed_branches[branch] = records
    if len(committed_branches) > COMMITTED_MAX:
        committed_branches.popitem(last=False)


def check_missing_row(declaration: Declaration, call: Call) -> None:
    """The cluster does not know whether a step has committed.  A restore removes the work along with the row."""
    if call.branch in committed_branches:
        warn_once(
            f"the step {declaration.name} has committed, but its guard row is gone, so the rollback may leave its "
            "work: keep guard rows until their transactions have ended"
        )


@contextlib.contextmanager
def watch_arguments(declaration: Declaration, arguments: Mapping[str, Any]) -> Iterator[None]:
    """A decorator below the step's may pass other values than those that the callbacks get."""
    outer = declaration.function.call
    if not hasattr(outer, "__wrapped__") or traced[declaration] >= TRACED_CALLS or sys.getprofile() is not None:
        yield
        return
    traced[declaration] += 1
    code, scope, wrapper = (
        getattr(inspect.unwrap(outer), "__code__", None),
        current.get(),
        getattr(outer, "__code__", 0),
    )
    callbacks = [one for one in declaration.callbacks.values() if getattr(one.call, "__code__", None) is not wrapper]

    def compare(frame: FrameType, event: str, _: object) -> None:
        if event != "call" or frame.f_code is not code or current.get() is not scope:
            return
        sys.setprofile(None)
        for name in {name for callback in callbacks for name in callback.parameters} & arguments.keys():
            with contextlib.suppress(Exception):  # the type may have no usable equality
                if frame.f_locals[name] != arguments[name]:
                    warn_or_refuse(
                        scope,
                        f"a decorator changes the argument {name} of the step {declaration.name}, but its callbacks "
                        "get the original: put that decorator above the step's",
                    )

    sys.setprofile(compare)
    try:
        yield
    finally:
        if sys.getprofile() is compare:
            sys.setprofile(None)


def report_no_write(declaration: Declaration, work: Work, block: Block, cause: NoWrite) -> None:
    """A function that has returned without leaving a write may have declined, or swallowed its error."""
    function, is_step = work.function, work.function is declaration.function
    is_expected = not declaration.expects_change()
    if function is None or (is_step and is_expected):
        return
    if cause == "undone":
        warn_or_refuse(
            block, f"{function.name} counts as done, although all its writes were rolled back: raise the error"
        )
    elif is_step:
        warn_or_refuse(
            block,
            f"the step {declaration.name} has returned without a write, and will still be compensated: to decline, "
            "raise an exception; otherwise give its callback the parameter `result`, or set always_compensate",
        )
    elif cause == "failed" or (block.step is not None and block.step.op == "cancel" and not is_expected):
        warn_or_refuse(
            block,
            f"{function.name} has changed no row, but counts as done: save its changes, raise its errors, and list any "
            "tenant as context",
        )
    elif work.local.has_statements and block.step is not None and block.step.op == "confirm":
        report_doubt(f"{function.name} has used the database and changed no row, but counts as done: to fail, raise")
    elif (result := work.undone_result) and not (declaration.always_compensates or block.has_declared_work):
        lacks_keys = isinstance(result, list) and all(one is None for one in result)
        if work.local.written_tables or lacks_keys:  # or the result may say that the step has only left a record
            report_doubt(NOT_UNDONE.format(function.name))
