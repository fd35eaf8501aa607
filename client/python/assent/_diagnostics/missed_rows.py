"""Finds the updates of a transaction that have failed or matched no row, although its other work commits."""

import contextlib
import dataclasses
import re
import sys
from collections.abc import Callable
from typing import Any

from .._base.scope import report_doubt, warn_once
from .._databases.database import list_classes
from .._databases.foreign import query, read_error_code
from .._databases.mysql import ABORTING_ERRORS, DUPLICATE_ERRORS, FAILED_IN_BULK, MAY_INSERT_IN_BULK
from .._databases.sql_text import INCREMENT, WRITE, read_start, split_condition

CONNECTIONS_MAX = 1000
COMMITTING = re.compile(  # on MySQL
    r"(?:alter|(?:analyze|check|lock|repair)\s+tables?|begin(?!\s+not)|commit|flush|grant|optimize"
    r"|(?:create|drop)(?!\s+(?:or\s+replace\s+)?temporary|\s+prepare)|rename|revoke|start\s+transaction|truncate)\b"
)
ABORTED = (
    "a transaction with a message has caught a deadlock or conflict that has rolled back its earlier writes and "
    "messages, but commits the rest: let that error pass, and repeat the entire transaction"
)
ENDED_BY_DRIVER = (
    "the driver's connection has ended a transaction with a message early, so its writes and messages do not commit "
    "together: call no begin(), commit(), rollback() or set_*() of the raw connection within it"
)
EARLY_COMMIT = (
    "a statement such as CREATE or ANALYZE TABLE has committed a message early, so it is sent even if the rest of its "
    "transaction fails: run that statement before the transaction"
)
LASTVAL = "lastval() follows a send(), and returns the position of that message: use RETURNING or currval()"


class MissedRows:
    """Unless it `counts_all`, only an update that would have added to a value counts."""

    def __init__(self, counts_all: bool = False) -> None:
        self._counts_all = counts_all
        # By table, and whether they have failed.  Each tells whether the application has handled it.
        self._misses: dict[tuple[str, bool], list[Callable[[], bool]]] = {}

    def __bool__(self) -> bool:
        return bool(self._misses and self.list_tables())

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


@dataclasses.dataclass
class OutsideTransaction:
    """The open transaction of a connection that is part of no block."""

    missed: MissedRows = dataclasses.field(default_factory=MissedRows)
    may_have_ended: bool = False  # it has called a procedure, or run DDL
    losses: set[str] = dataclasses.field(default_factory=set)  # the warnings for a commit with a message
    has_message: bool = False  # on MariaDB or MySQL
    has_early_write: bool = False  # with asyncpg itself, before SQLAlchemy has sent its BEGIN
    has_drawn_position: bool = False  # PostgreSQL's lastval() returns that of a message


transactions: dict[int, OutsideTransaction] = {}  # by the id of the driver's connection


def get_outside_transaction(driver: object) -> OutsideTransaction:
    if id(driver) not in transactions and len(transactions) >= CONNECTIONS_MAX:  # most have been closed
        transactions.clear()
    return transactions.setdefault(id(driver), OutsideTransaction())


def forget_transaction(driver: object) -> None:
    transactions.pop(id(driver), None)


def forget_message(driver: object) -> None:
    """The framework ends its transaction."""
    if known := transactions.get(id(driver)):
        known.has_message = known.has_drawn_position = False


def check_lastval(driver: object, sql: object) -> None:
    """Only the first statement after a send counts, because any may draw another value."""
    if (known := transactions.get(id(driver))) and known.has_drawn_position:
        known.has_drawn_position = False
        if "lastval(" in str(sql).lower():
            report_doubt(LASTVAL)


def is_inserting_in_bulk(driver: Any) -> bool:
    """SQLAlchemy reports the error of an asynchronous driver in a greenlet, which can await it."""
    with contextlib.suppress(Exception):
        if all(package != "aiomysql" for package, _ in list_classes(driver)):
            return bool(query(driver, MAY_INSERT_IN_BULK))
        return bool(sys.modules["sqlalchemy"].util.await_only(driver.query(MAY_INSERT_IN_BULK)))
    return False


def note_outside_result(driver: object, sql: object, has_written: bool | None) -> None:
    if has_written is None and (error := sys.exception()):  # also that of a fetch, which has no statement
        if (code := read_error_code(error),) in ABORTING_ERRORS:
            get_outside_transaction(driver).losses.add(ABORTED)
        elif (code,) in DUPLICATE_ERRORS and is_inserting_in_bulk(driver):
            get_outside_transaction(driver).losses.add(FAILED_IN_BULK)
    if not isinstance(sql, str):
        return
    verb, known = read_start(sql, 32), transactions.get(id(driver))
    is_committing = COMMITTING.match(verb)
    if known and known.has_message and is_committing:
        warn_once(EARLY_COMMIT)
    elif is_committing or verb.startswith("call "):
        get_outside_transaction(driver).may_have_ended = True
    elif known and verb.startswith("rollback to"):  # the application has noticed it
        known.missed = MissedRows()
    elif known or (verb.startswith("update") and not has_written):
        get_outside_transaction(driver).missed.note_result(sql, has_written)
