"""Refuses the UPDATEs that SQLAlchemy skips in a transaction that sends a message with a key.

SQLAlchemy does not write a value that equals the one it has loaded.  Another transaction may have changed the row
since, and sent its own message.  Then the later message describes a value that the row does not have.

This module adds hooks when it is imported.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from sqlalchemy import Connection, Engine, event, inspect
from sqlalchemy.orm import Session, SessionTransaction

from .._base.methods import replace_method
from .._databases.sql_text import LOCKING_READ
from .._errors import Error

# In Session.info, the Assignments of its transaction.
ASSIGNMENTS = "assent.outbox.assignments"
# In Connection.info, the statements of its transaction that have read with a lock.
LOCKING_READS = "assent.outbox.locks"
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
        self.locking_reads: Iterable[str] | None = None  # of a transaction with such a message; they may still grow
        self._unwritten: dict[str, frozenset[str]] = {}

    def check(self, session: Session) -> None:
        for instance in session.dirty:
            self._unwritten.update(list_unwritten(instance))
        for name, tables in list(self._unwritten.items()) if self.locking_reads is not None else ():
            pattern = rf"\b(?:{'|'.join(map(re.escape, tables))})\b"
            if not any(re.search(pattern, sql) for sql in self.locking_reads or ()):
                raise Error("INVALID", SKIPPED.format(name))
            del self._unwritten[name]


def check_flush(flush: Callable[..., None], session: Session, /, *args: Any, **options: Any) -> None:
    """A listener could not be added by a send that is itself in `before_flush`."""
    if session.identity_map.check_modified():
        session.info.setdefault(ASSIGNMENTS, Assignments()).check(session)
    flush(session, *args, **options)


def watch_updates(session: Session, connection: Connection) -> None:
    """The transaction sends a message with a key."""
    assignments = session.info.setdefault(ASSIGNMENTS, Assignments())
    assignments.locking_reads = connection.info.setdefault(LOCKING_READS, set())
    assignments.check(session)


replace_method(Session, "flush", check_flush)


@event.listens_for(Engine, "begin")
def forget_locks(connection: Connection) -> None:
    if not connection.invalidated:
        connection.info.pop(LOCKING_READS, None)


@event.listens_for(Engine, "after_cursor_execute")
def record_lock(connection: Connection, cursor: object, sql: str, *details: object) -> None:
    if ("for" in (text := sql.lower()) or "share" in text) and LOCKING_READ.search(text):
        connection.info.setdefault(LOCKING_READS, set()).add(sql)


@event.listens_for(Session, "after_transaction_end")
def forget_assignments(session: Session, transaction: SessionTransaction) -> None:
    if transaction.parent is None:
        session.info.pop(ASSIGNMENTS, None)
