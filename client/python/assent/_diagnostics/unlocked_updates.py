"""Finds SQL that overwrites a number which was read without a lock.

Unlike an ORM's object, SQL does not show which value it replaces, so the row cannot be compared.
"""

import decimal
import enum
import re
from collections.abc import Callable, Mapping, Sequence

from .._databases.savepoints import find_scope
from .._databases.sql_text import LOCK, WORD, WRITE, read_start
from .sql_patterns import split_condition

ASSIGNED = re.compile(r"""\b(\w++)[`"]?\s*+=""")
UPSERT = re.compile(r"\b(?:do\s+update\s+set|duplicate\s+key\s+update)\b")
INSERTED = re.compile(r"""\b(\w++)[`"]?\s*+=\s*+(?:values\s*\(|excluded\.|new\.)[`"]?\1\b[`")]*+\s*+(?![-+*/])""")
# A driver's placeholder, with its name or number, and the column that gets exactly its value.
PLACEHOLDER = re.compile(
    r"""(?:\b(\w++)[`"]?\s*+=\s*+)?(?:%\((\w+)\)s|\$(\d++)|%s)(?:::[\w()]++)?(\s*+[-+*/])?""", re.IGNORECASE
)
OVERWRITTEN = (
    "a step, callback or guarded call reads {}.{} without a lock and then overwrites it, so it may lose a concurrent "
    "change: add to the column in SQL, or read it with SELECT FOR UPDATE"
)


def is_amount(value: object) -> bool:
    """A zero or a status rarely derives from the old value."""
    return isinstance(value, int | float | decimal.Decimal) and not isinstance(value, bool | enum.Enum) and bool(value)


def list_parameters(sql: str, values: object) -> list[tuple[str, bool]]:
    """For each placeholder: the column to which it is assigned, if any, and whether it is an amount."""
    listed = values if isinstance(values, Sequence) else ()
    named = values if isinstance(values, Mapping) else dict(enumerate(listed, 1))
    return [
        ("" if operator else column.lower(), is_amount(named.get(name or int(number or position))))
        for position, (column, name, number, operator) in enumerate(PLACEHOLDER.findall(sql), 1)
    ]


def list_overwritten(sql: str, text: str, values: object) -> set[str]:
    """The columns that an update or upsert sets to amounts, unless its condition has one, such as a version."""
    upsert = None if text.startswith("update") else UPSERT.search(text)
    changes, condition = split_condition(text[upsert.end() if upsert else 0 :])
    if not set(WORD.findall(condition)).isdisjoint(ASSIGNED.findall(changes)):
        return set()
    parameters = list_parameters(sql[: len(sql) - len(condition)], values)
    if upsert:
        names = WORD.findall(text.partition("(")[2].partition(")")[0])
        copied = INSERTED.findall(changes)
        parameters += [(name, found) for name, (_, found) in zip(names, parameters, strict=False) if name in copied]
    return {column for column, found in parameters if column and found}


class UnlockedUpdates:
    """Of one local transaction.  A lock on any row may protect its later reads."""

    def __init__(self, has_objects: Callable[[str], bool]) -> None:
        self._has_objects = has_objects  # which have a check of their own
        self._words: set[str] = set()  # of its queries before any lock
        self._inserted: set[str] = set()  # no other transaction sees its new rows
        self._has_locked = False
        self.findings: set[str] = set()

    def note_statement(self, sql: str, values: object) -> None:
        if find_scope() is None:
            return
        text = read_start(sql, len(sql))
        self._has_locked = self._has_locked or text.startswith(("update", "delete")) or LOCK.search(text) is not None
        if text.startswith("select") and not self._has_locked:
            self._words.update(WORD.findall(text), ["*"] * ("*" in text.replace("(*)", "")))
        elif (found := WRITE.match(text)) and "update" in text and found[1] in self._words - self._inserted:
            for column in () if self._has_objects(found[1]) else list_overwritten(sql, text, values):
                if not self._words.isdisjoint((column, "*")) and not column.endswith("_id"):  # a foreign key
                    self.findings.add(OVERWRITTEN.format(found[1], column))
        elif found and text.startswith("insert"):
            self._inserted.add(found[1])
