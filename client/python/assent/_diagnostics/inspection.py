"""What the diagnostics have found in one block.

finding      refused by
refuse()     "all" and "pedantic"
doubt()      "pedantic", unless the block has an effect that no rollback undoes
"""

import sys
import sysconfig
import traceback
from collections.abc import Callable, Iterator
from types import CodeType, FrameType
from typing import Any, cast

from .._base.inspection import LEVELS, Strict
from .._base.scope import Block, Scope, current, warn_once
from .._errors import Error

ACCEPTANCE = "If that is correct, call assent.accept_warnings() in the block, handler, step or callback that does it"

settings: set[str] = set()  # the values for which this process has loaded the diagnostics


class Inspection:
    def __init__(self, block: Block, setting: Strict = False, outer: "Inspection | None" = None) -> None:
        self.block = block
        self.refuses_all: bool = setting in LEVELS or (outer is not None and outer.refuses_all)
        self.is_pedantic: bool = setting == "pedantic" or (outer is not None and outer.is_pedantic)
        self.has_declared_work = block.outer is not None and block.outer.is_deliberate  # by `outside()`
        self.has_sent_request = False  # a changing one, without a transaction
        self.has_called_listed = False  # such a request would have joined a transaction
        self.has_writing_request = False  # one of its transaction has voted with writes
        self.lock_usages: list[Any] = []  # the `LockUsage` of each branch
        self.has_invalid_form = False  # of Django, whose views respond to one with 200
        self.has_read_op = False  # of its guarded call
        self.outside_reads: set[str] = set()  # the words of its queries in `outside()`
        self.outside_inserts: set[str] = set()  # the tables
        self.final_checks: dict[object, Callable[[], None]] = {}  # they run only before a commit
        self._refusals: dict[str, None] = {}
        self._doubts: dict[str, None] = {}
        self._has_ended = False
        if self.is_pedantic and block.tx is not None:
            block.loaded = {}  # for the check of its steps' updates

    def refuse(self, message: str, is_due: bool = False) -> None:
        """The block fails at its end.  Work that `is_due` to take effect fails at once."""
        if not self.refuses_all or self.block.is_accepted:
            return
        if is_due or self._has_ended:
            warn_once(message)  # nothing may read the exception of a hook or task
            raise self.block.fail(message)
        self._refusals[message] = None

    def doubt(self, message: str) -> None:
        if self.is_pedantic:
            self._doubts[message] = None

    def has_findings(self) -> bool:
        return bool(self._refusals or self._doubts or self.final_checks) and not self.block.is_accepted

    def end(self) -> None:
        """After an effect that no rollback undoes, the refusal of a doubt would cause a loss."""
        for check in list(self.final_checks.values()):
            check()
        self._has_ended = True
        has_effect = self.has_sent_request or self.block.outside_write
        if (findings := [*self._refusals, *(() if has_effect else self._doubts)]) and not self.block.is_accepted:
            raise Error("CONFLICT", f"{findings[0]}.  {ACCEPTANCE}")


def open_inspection(block: Block, setting: Strict) -> bool:
    """A block inherits the setting of the one around it, except through `outside()`."""
    enclosing = None if block.outer is None or block.outer.is_deliberate else block.outer.block
    outer = None if enclosing is None else enclosing.inspection
    if setting in LEVELS or outer is not None:
        block.inspection = Inspection(block, setting, outer)
    return block.inspection is not None


def get_inspection(scope: Scope | None) -> Inspection | None:
    """None in `outside()`."""
    return cast(Inspection | None, scope.inspection) if isinstance(scope, Block) else None


def find_inspection() -> Inspection | None:
    return get_inspection(current.get())


def report_doubt(message: str) -> None:
    if inspection := find_inspection():
        inspection.doubt(message)


def note_outside(scope: Scope) -> None:
    if inspection := get_inspection(scope.block):
        inspection.has_declared_work = True


STANDARD_LIBRARY = sysconfig.get_path("stdlib")


def is_application_code(code: CodeType) -> bool:
    return not code.co_filename.startswith(STANDARD_LIBRARY) and "-packages" not in code.co_filename


def walk_frames() -> Iterator[FrameType]:
    """From the innermost.  For asyncio, SQLAlchemy runs a statement in a greenlet, which has a stack of its own."""
    parent = sys.modules["greenlet"].getcurrent().parent if "greenlet" in sys.modules else None
    for start in filter(None, (sys._getframe(1), parent and parent.gr_frame)):
        yield from (frame for frame, _ in traceback.walk_stack(start))


def name_site() -> str:
    """The application's innermost line."""
    for frame in walk_frames():
        module, code = frame.f_globals.get("__name__", ""), frame.f_code
        if is_application_code(code) and not module.startswith("assent.") and not code.co_filename.startswith("<"):
            return f" at {module}:{frame.f_lineno}"
    return ""
