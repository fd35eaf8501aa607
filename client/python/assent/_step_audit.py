"""Warns of a compensation that may not match its step, where a correct program can look the same."""

import collections
import contextlib
import inspect
import sys
from collections.abc import Iterator, Mapping
from types import FrameType
from typing import Any

from ._declaration import Declaration
from ._local import Local
from ._scope import current, warn_once, warn_or_refuse

STEPS_MAX = 10_000
TRACED_CALLS = 20

# By branch, the tables that the latest steps of this process have written.
written: collections.OrderedDict[str, frozenset[str]] = collections.OrderedDict()
traced: collections.Counter[Declaration] = collections.Counter()


def record_tables(branch: str, local: Local) -> None:
    if local.written_tables and not local.has_hidden_write:
        written[branch] = frozenset(local.written_tables)
        if len(written) > STEPS_MAX:
            written.popitem(last=False)


def check_missed_rows(declaration: Declaration, op: str, local: Local) -> None:
    """After a step or callback.  One that has left no write at all has been reported already."""
    for table in sorted(local.missed_tables) if local.written_tables else ():
        warn_once(
            f"the {op} of the step {declaration.name} has matched no row of {table} in an update, but counts as done: "
            "check the number of rows, and raise an exception.  List the user or tenant of a callback as context"
        )


def compare_tables(declaration: Declaration, branch: str, local: Local) -> None:
    """After a compensation.  It may well insert into a table of its own."""
    if (tables := written.pop(branch, None)) is None or declaration.keeps_result or declaration.always_compensates:
        return
    updated = {table for table, is_updated in (local.written_tables or {}).items() if is_updated}
    for table in sorted(updated - tables):
        warn_once(
            f"the compensation of {declaration.name} updates {table}, which the step did not write: if the step has "
            "declined or delegated its work, raise an exception there; otherwise give the callback `result`"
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
