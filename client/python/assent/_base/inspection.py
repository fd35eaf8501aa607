"""The interface through which the diagnostics follow the library's work.  They are loaded only if a setting asks.

function             when                                         for
begin_inspection()   before the application's work                a branch, guarded block, joined request or step
report_event()       during that work                             the events below
inspect_work()       after it                                     the same, and a transaction
end_inspection()     before the commit, which it may refuse       a block
"""

import importlib
from types import ModuleType
from typing import Literal

Strict = bool | Literal["all", "pedantic"]
Event = Literal[
    "block",  # a Block has been created, with this strict setting
    "outside",  # outside() is entered, with this scope
    "statement",  # a Statement has run
    "inner transaction",  # a joined request begins a transaction of its own within this Local
    "lock",  # this transaction takes a lock of the cluster
    "request",  # an intercepted client sends this request, to a listed service or not
    "vote",  # this ServiceCall has voted for the commit, with these headers
    "cut body",  # the body of a response in this transaction has failed after its vote
    "message",  # this outbox sends this message through this sender
    "connection",  # this Connection of a joined request is used, through its statements or its driver
    "session",  # assent.sqlalchemy.begin() has opened this session on these connections
    "failed hook",  # a hook of this GuardedBlock has failed after the commit
    "lone step",  # the step with this name is called without a transaction
    "setting",  # the application has chosen this value of a setting
    "import",  # an adapter has been imported
]

LEVELS = "all", "pedantic"  # each includes the settings before it
BOOLEAN_WORDS = "", "0", "1", "true", "false", "t", "f", "yes", "no", "y", "n", "on", "off"


diagnostics: ModuleType | None = None


def load_diagnostics(setting: object) -> None:
    global diagnostics
    diagnostics = importlib.import_module("assent._diagnostics")
    report_event("setting", setting)


async def begin_inspection(work: object) -> None:
    if diagnostics is not None:
        await diagnostics.begin(work)


def report_event(event: Event, *details: object) -> None:
    if diagnostics is not None:
        diagnostics.observe(event, *details)


async def inspect_work(work: object) -> None:
    if diagnostics is not None:
        await diagnostics.inspect(work)


def end_inspection(block: object) -> None:
    if diagnostics is not None:
        diagnostics.end(block)


def check_strict(value: object) -> Strict:
    """A word for a truth value may come from the environment.  As in Python, only the empty one is false."""
    if value in LEVELS:
        load_diagnostics(value)
        return "all" if value == "all" else "pedantic"
    if isinstance(value, str) and value.strip().lower() not in BOOLEAN_WORDS:
        raise ValueError(f'the strict setting must be False, True, "all" or "pedantic", not {value!r}')
    return bool(value)
