"""Compares the tables and rows that a compensation writes with those of its step.

A step leaves them in the token of its guard row, for a compensation in any process.
"""

import zlib
from collections.abc import Iterator

from .._databases.local import Statement
from .._databases.savepoints import find_scope
from .._databases.sql_text import WRITE, read_start
from .inspection import report_doubt
from .sql_patterns import JOINED_UPDATE
from .traces import Trace

# A token has a field for each table: its checksum, and one bit for whether the step has updated or deleted rows.
# If its lowest field is empty, it has one for each written row instead.
FIELD_BITS, FIELDS = 10, 6
FIELD_MAX = (1 << FIELD_BITS) - 1
IS_RECORDED = 1 << FIELD_BITS * FIELDS
HAS_MASK = IS_RECORDED << 1  # earlier releases have used the lower bits in another way


def hash_name(table: str) -> int:
    return 1 + zlib.crc32(table.encode(errors="replace")) % (FIELD_MAX >> 1)


class WrittenRows:
    """Of a step or callback that uses a framework."""

    def __init__(self, trace: Trace, step: str) -> None:
        self.tables: dict[str, bool] = {}  # with whether it has changed old rows
        self.inner_tables: dict[str, bool] = {}  # the same of the steps that its step has called
        self.counts: dict[tuple[str, str], list[int]] = {}  # by table and verb; below 1: unknown
        self._trace, self._step = trace, step
        trace.observers.append(self._note_statement)

    def _note_statement(self, statement: Statement) -> None:
        has_written = statement.is_write
        if has_written is None or find_scope() is None or not (found := WRITE.match(read_start(statement.sql))):
            return
        table, is_update = found[1], found[0].startswith("update")
        is_change = has_written and found[0].startswith(("update", "delete"))
        if has_written and table in self.inner_tables and (is_change or self.inner_tables[table]):
            report_doubt(
                f"a step writes to {table} after a step that it has called, which is nevertheless compensated first: "
                "call both steps from their caller"
            )
        if has_written or not is_update:
            self.tables[table] = self.tables.get(table) or is_change
        if is_change or not found[0].startswith(("update", "delete")):
            rows = -1 if JOINED_UPDATE.match(found.string) else statement.rows
            self.counts.setdefault((table, found[0][:6] if is_change else "insert"), []).append(rows)
        if is_change and self._trace.replaced is not None:
            self._trace.replaced.note_update(table)

    def forget_update(self, table: str) -> None:
        """The last update of one row of `table` has changed no value."""
        if (counts := self.counts.get((table, "update"))) and counts[-1] == 1:
            counts.pop()
            if not any(self.counts.get((table, verb)) for verb in ("insert", "update", "delete")):
                del self.tables[table]

    def encode(self) -> int:
        fields = [hash_name(table) << 1 | is_changed for table, is_changed in self.tables.items()]
        writes = [(table, verb, rows) for (table, verb), counts in self.counts.items() for rows in counts]
        is_complete = {table for table, _, _ in writes} == self.tables.keys()
        if is_complete and sum(rows if rows > 0 else FIELDS for _, _, rows in writes) < FIELDS:
            fields = [hash_name(table) << 1 | (verb != "insert") for table, verb, rows in writes for _ in range(rows)]
            fields.append(0)
        return IS_RECORDED + sum(field << FIELD_BITS * index for index, field in enumerate(sorted(fields)))

    def _compare_rows(self, fields: list[int]) -> Iterator[str]:
        """A compensation may update one row several times, and replace the rows that it deletes."""
        for (table, verb), counts in self.counts.items():
            inserted = fields.count(hash_name(table) << 1)
            written = inserted + fields.count(hash_name(table) << 1 | 1)
            updates_more = verb == "update" and max(counts, default=0) > written
            deletes_more = verb == "delete" and sum(counts) > inserted and (table, "insert") not in self.counts
            if written and (updates_more or deletes_more):
                yield (
                    f"the compensation of {self._step} {verb}s more rows of {table} than the step has "
                    f"{'inserted' if deletes_more else 'written'}, so it may undo the work of another transaction: "
                    "let the step return the keys of its own rows, and whether it has created them, as its `result`"
                )

    def compare(self, token: int, has_result: bool) -> Iterator[str]:
        """After a compensation.  It may well insert into a table of its own, or leave the step's audit rows."""
        if token & (IS_RECORDED | HAS_MASK) != IS_RECORDED:
            return
        fields = [token >> FIELD_BITS * index & FIELD_MAX for index in range(FIELDS)]
        of_step = {field >> 1: bool(field & 1) for field in fields if field}
        checksums = set(map(hash_name, self.tables))
        if not fields[0]:
            yield from self._compare_rows(fields)
        is_disjoint = checksums.isdisjoint(of_step)
        for table, is_suspect in sorted(self.tables.items()):
            if has_result and of_step:  # the result may name other rows, but hardly those of a cascade
                is_suspect = (table, "delete") in self.counts and not is_disjoint
            if is_suspect and hash_name(table) not in of_step:
                yield (
                    f"the compensation of {self._step} changes {table}, which the step did not write: if the step has "
                    "declined, found its work done or delegated it, raise an exception or say so in its `result`.  A "
                    "cascade may delete the rows of other transactions"
                )
        is_left = any(is_changed and checksum not in checksums for checksum, is_changed in of_step.items())
        if is_left and not is_disjoint and not self._trace.has_hidden_write:  # or it may undo the step in another way
            yield (
                f"the compensation of {self._step} leaves a table other than {' and '.join(sorted(self.tables))}, "
                "whose rows the step has changed: undo that too, with the same signal receivers, or make a change that "
                "is meant to stay in assent.outside()"
            )
