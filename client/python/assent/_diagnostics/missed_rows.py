"""Finds the statements that have failed or matched no row, although the other work of their block commits."""

import itertools
from collections.abc import Callable
from typing import Literal

from .._base.scope import Block, Scope
from .._databases.foreign import is_insert
from .._databases.local import Statement
from .._databases.savepoints import Effect, Markers
from .._databases.sql_text import WRITE, read_start
from .inspection import Inspection
from .sql_patterns import INCREMENT, split_condition

CAUGHT = (
    "a block has caught an error of {} and commits its work elsewhere, which may be half of a transfer: let the error "
    "leave the block, or make an attempt that may fail in assent.outside()"
)


class MissedRows:
    """Unless it `counts_all`, only an update that would have added to a value counts."""

    def __init__(self, counts_all: bool = False) -> None:
        self._counts_all = counts_all
        # By table, and whether they have failed.  Each tells whether the application has handled it.
        self._misses: dict[tuple[str, bool], list[Callable[[], bool]]] = {}

    def note_result(
        self, sql: str, has_written: bool | None, watch: Callable[[], Callable[[], bool]] | None = None
    ) -> None:
        """`has_written` is None if the statement has failed.  `watch` is called for a miss, and returns its entry."""
        if (has_written and not self._misses) or not (found := WRITE.match(read_start(sql))):
            return
        if not found[0].startswith(("update", "delete")):
            if has_written is not None:  # the update was the first half of an upsert
                self._misses.pop((found[1], False), None)
        elif found[0].startswith("update") and not has_written and self._counts(sql.lower()):
            misses = self._misses.setdefault((found[1], has_written is None), [])
            if misses[-1:] != [bool]:  # which stands for one that nothing can excuse
                misses.append(watch() if watch else bool)

    def _counts(self, sql: str) -> bool:
        if self._counts_all:
            return "= null" not in sql  # as Django does for the references to a deleted row
        return INCREMENT.search(split_condition(sql)[0]) is not None

    def list_tables(self) -> list[str]:
        return sorted({table for (table, _), misses in self._misses.items() if not all(one() for one in misses)})


NoWrite = Literal["undone", "failed", "none"]  # its writes were rolled back, a statement has failed, or neither


def explain_no_write(block: Block, connection: object) -> NoWrite | None:
    """None if a write on the connection remains."""
    effects = [effect for effect in block.effects[-1] if effect.connection is connection]
    if writes := [effect for effect in effects if effect.kind == "write"]:
        return "undone" if all(write.is_undone for write in writes) else None
    return "failed" if any(effect.kind == "failed statement" for effect in effects) else "none"


def has_only_counted_writes(block: Block, connection: object) -> bool:
    return all(one.is_counted for one in block.effects[-1] if one.connection is connection and one.kind == "write")


def is_kept_work(effect: Effect) -> bool:
    return effect.kind in ("step", "request", "write") and not effect.is_undone


class Failures:
    """The failed statements of one connection."""

    def __init__(self) -> None:
        self.inserts: set[Effect] = set()  # by which an application may only ask whether a row exists
        self._repeated: set[Effect] = set()  # they have then succeeded with the same values
        self._attempts: dict[tuple[str, str], list[Effect]] = {}

    def note_failure(self, statement: Statement, effect: Effect) -> None:
        self._attempts.setdefault((statement.sql, repr(statement.values)), []).append(effect)
        self.inserts.update([effect] if is_insert(statement.sql) else ())

    def note_success(self, statement: Statement, scope: Scope) -> None:
        """After work elsewhere, the same statement is another item rather than a retry."""
        remaining = set(self._attempts.pop((statement.sql, repr(statement.values)), ()) if self._attempts else ())
        for effect in reversed(scope.effects[-1]):
            if not remaining or (is_kept_work(effect) and effect.connection is not statement.connection):
                return
            self._repeated |= remaining & {effect}
            remaining.discard(effect)

    def is_handled(self, attempt: Effect, scope: Scope) -> bool:
        """Whether a statement that has failed or missed was repeated, or its item was given up in each database.

        An error rolls its own savepoint back, so that alone shows nothing.  No savepoint covers a step or request.
        """
        if attempt in self._repeated or not attempt.is_undone:
            return attempt in self._repeated
        others = [one._owner for one in scope.markers[-1] if one._owner is not attempt.connection]
        is_deliberate = bool(others) or attempt.kind != "failed statement"
        is_covered = is_deliberate and all(other in attempt.rollbacks for other in others)
        return is_covered and not any(one.kind in ("step", "request") for one in scope.effects[-1])

    def is_last(self, block: Block) -> bool:
        """Whether no write has made up for a caught error.  After a failed insert, the row may already exist."""
        effects = [effect for effect in block.effects[-1] if effect.kind in ("write", "failed statement")]
        return bool(effects) and effects[-1].kind == "failed statement" and effects[-1] not in self.inserts

    def check_caught(self, inspection: Inspection, markers: Markers) -> None:
        """A caught error has cost one member a write, while the work on another, or of a step or request, stays."""
        block, owner = inspection.block, markers._owner
        effects = block.effects[-1]
        failures = [one for one in list_lone_failures(effects, owner) if not self.is_handled(one, block)]
        has_undone_write = any(one.connection is owner and one.kind == "write" and one.is_undone for one in effects)
        is_loss = any(has_undone_write or failure not in self.inserts for failure in failures)
        if is_loss and any(is_kept_work(one) and one.connection is not owner for one in effects):
            inspection.refuse(CAUGHT.format(markers._name))


def list_lone_failures(effects: list[Effect], connection: object) -> list[Effect]:
    """Omits those whose item of work has been rolled back on another connection too."""
    failures: list[Effect] = []
    for _, adjacent in itertools.groupby(effects, is_kept_work):
        item = list(adjacent)
        if not any(one.kind == "write" and one.connection is not connection for one in item):
            failures += [one for one in item if one.kind == "failed statement" and one.connection is connection]
    return failures
