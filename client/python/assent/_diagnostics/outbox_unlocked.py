"""Finds the UPDATEs that SQLAlchemy skips in a transaction that sends a message with a key.

SQLAlchemy does not write a value that equals the one it has loaded.  Another transaction may have changed the row
since, and sent its own message.  Then the later message describes a value that the row does not have.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from sqlalchemy import inspect
from sqlalchemy.orm import Session

# In Session.info, the Assignments of its transaction.
ASSIGNMENTS = "assent.outbox.assignments"
SKIPPED = (
    "the last message of a key may be out of date: {} was assigned the value that it had, so SQLAlchemy does not "
    "write it, although another transaction may have changed it. Load the object with with_for_update(), or pass "
    'unlocked="allow" to the outbox'
)


def list_unwritten(instance: object) -> Iterator[tuple[str, frozenset[str]]]:
    """Yield the name and the tables of each such attribute.  An UPDATE that checks a version covers all of them."""
    state: Any = inspect(instance)
    mapper = state.mapper
    assigned = [attribute for attribute in mapper.column_attrs if attribute.key in state.committed_state]
    unwritten = [attribute for attribute in assigned if not state.attrs[attribute.key].history.has_changes()]
    if mapper.version_id_col is None or len(unwritten) == len(assigned):
        for attribute in unwritten:
            if not attribute.columns[0].primary_key:
                yield f"{mapper.class_.__name__}.{attribute.key}", frozenset(table.name for table in mapper.tables)


class Assignments:
    def __init__(self) -> None:
        self._unwritten: dict[str, frozenset[str]] = {}
        self._locking_reads: Iterable[str] = ()
        self._report: Callable[[str], None] | None = None

    def watch(self, locking_reads: Iterable[str], report: Callable[[str], None]) -> None:
        """The transaction sends a message with a key.  `locking_reads` has its statements, and may still grow."""
        self._locking_reads, self._report = locking_reads, report

    def check(self, session: Session) -> None:
        for instance in session.dirty:
            self._unwritten.update(list_unwritten(instance))
        if self._report is None or not self._unwritten:
            return
        for name, tables in list(self._unwritten.items()):
            pattern = rf"\b(?:{'|'.join(map(re.escape, tables))})\b"
            if not any(re.search(pattern, sql) for sql in self._locking_reads):
                self._report(SKIPPED.format(name))
            del self._unwritten[name]


def get_assignments(session: Session) -> Assignments:
    if ASSIGNMENTS not in session.info:
        session.info[ASSIGNMENTS] = Assignments()
    assignments: Assignments = session.info[ASSIGNMENTS]
    return assignments


def check_flush(flush: Callable[..., None], session: Session, /, *args: Any, **options: Any) -> None:
    """A listener could not be added by a send that is itself in `before_flush`."""
    if session.identity_map.check_modified():
        get_assignments(session).check(session)
    flush(session, *args, **options)
