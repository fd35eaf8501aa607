"""Finds a statement that may miss a write, because a global transaction consists of several local ones.

A view stands for its tables.  Where any statement can reach tables that it does not name, the whole database counts as
one table.
"""

import functools
import itertools
from collections.abc import Iterable, Sequence
from typing import cast

from .._base.scope import Scope
from .._databases.local import Local, Statement
from .._databases.savepoints import find_scope
from .._databases.sql_text import LOCK, LOCKING_READ, WORD, WRITE, read_start, strip_values
from .._databases.tables import (
    ANY,
    DATA_STATEMENT,
    DECLARATION,
    PREFIX_CHARACTERS,
    UNSEEN,
    Tables,
    has_writes,
    hash_table,
    is_unique_check,
    list_written,
)
from . import catalog
from .inspection import Inspection, get_inspection, name_site, report_doubt
from .sql_patterns import CATALOG_QUERY, INCREMENT, INSERT, UNLOCK, has_unknown_verb, list_databases, read_locked_row
from .traces import Trace, has_snapshot

STALE = (
    "a step has changed the table {} after the branch at {} had begun to read, and the branch may use the old rows: "
    "call the step first, or read them again with a lock"
)
EARLY_READ = (
    "lock() follows a read at {}, whose snapshot hides what the lock's previous holder commits: take the lock first, "
    "or read with SELECT FOR UPDATE"
)
EARLY_SNAPSHOT = (
    "the branch at {} has taken its snapshot at its join, so it reads old rows or fails to update them after {}: join "
    "afterwards, do that work in a step, or use READ COMMITTED"
)
KEPT_SNAPSHOT = (
    "the branch at {} keeps its snapshot after a commit() or an inner block, which only ends a savepoint.  A later "
    "query therefore misses the work of a lock's previous holder: use READ COMMITTED"
)
RELEASED = (
    "a step locks a row of {}, which its caller or a later step then changes without a lock.  A step's locks end when "
    "it returns, so concurrent transactions pass its check too: lock, check and write in one step"
)
UNLOCKED = (
    "a joined request releases an advisory lock, but its work commits only with the caller: use a lock that ends with "
    "the transaction, such as pg_advisory_xact_lock() or SELECT FOR UPDATE"
)
TRIED_LOCK = (
    "a statement tries a lock that another request of the same transaction may hold until the commit, so it may skip "
    "its work: do both in one request, or both in steps"
)
INDIRECT = (
    "a trigger, view or routine at {} may miss what another request or branch of the same transaction has written "
    "there: do both in one request, or both in steps"
)
UNKNOWN = (
    "a statement{} has tables that assent cannot tell, and may miss what another request or branch of the same "
    "transaction has written at {}: do both in one request, or both in steps"
)
OUTSIDE = (
    "{} is used beside a transaction that has written there, and does not show those writes yet: use it in the "
    "transaction, or before the writes.  If that is harmless, use assent.outside(independent=True)"
)
STEERS = (
    "a block depends on the table {}, which gets rows in assent.outside().  They stay after a rollback, so a "
    "repetition may take the work for done: write an idempotency key in the block itself.  If that is harmless, use "
    "assent.outside(independent=True)"
)


class TableChecks:
    """Of a request, a step or the outermost block."""

    def __init__(self, tables: Tables, inspection: Inspection, enclosing: "TableChecks | None" = None) -> None:
        self.tables, self.inspection, tables.inspection = tables, inspection, self
        self.services: set[str] = set() if enclosing is None else enclosing.services  # those that have written
        self.written: set[tuple[str, str]] = set()
        self.locked: set[tuple[str, str]] = set()  # by its queries; a table that is not known counts as ANY
        # Those in which a step of the transaction has locked a row, but has written none.
        self.released: set[tuple[str, str]] = set() if enclosing is None else enclosing.released
        self.usages: list[TableUsage] = []

    async def watch(self, trace: Trace, *resource: str, may_write: bool = False) -> None:
        """Follow a branch at `resource`, or a step.  `may_write`: it is that of a request that may change data."""
        local = trace.local
        assert local.markers is not None
        usage = TableUsage(self, local, (*resource, local.name_database()))
        hides_write = await self.tables.hides_write(local, usage.names[0])
        if self.inspection.block.is_joined or (hides_write and not resource):
            usage.is_indirect = bool(local.database.KINDS) and await catalog.has_indirect_objects(local)
            usage.writes_any = usage.is_indirect and may_write
        if hides_write or catalog.can_connect(local) or not catalog.takes_snapshot(local):
            usage.views = await catalog.list_views(local)
        local.markers.observers.append(usage.observe)
        local.markers.preceding += [usage.check_snapshot] if resource else []
        if local.has_framework:  # which reports the numbers of rows
            local.markers.preceding.append(usage.inspect_keys)
            trace.observers.append(lambda statement: usage.note_rows(statement.rows))
        self.usages.append(usage)

    def note_commit(self, step: "TableChecks") -> None:
        """A step within this block commits."""
        self.released |= step.locked - step.written
        for usage in self.usages:
            usage.note_commit({table for name, table in step.written if name == usage.names[-1]})

    def check_outside(self, name: str) -> None:
        """The database or service `name` is used outside the transaction."""
        if self.tables.policy != "allow" and (name in self.services or has_writes(self.tables.list_hashes(), name)):
            self.inspection.final_checks[name] = functools.partial(self.inspection.refuse, OUTSIDE.format(name))

    def report(self, message: str, may_refuse: bool = True) -> None:
        """`may_refuse`: by `unseen_writes` alone."""
        if self.tables.policy == "refuse" and may_refuse:
            self.inspection.block.suspect(message + DECLARATION, is_certain=True)
        elif self.tables.policy != "allow":
            self.inspection.refuse(message + DECLARATION)


def get_checks(tables: Tables | None) -> TableChecks | None:
    return None if tables is None else cast(TableChecks | None, tables.inspection)


def check_outside_use(statement: Statement, scope: Scope) -> None:
    """Its connection is part of no block, and so misses the transaction's writes."""
    if (checks := get_checks(scope.tables)) and not CATALOG_QUERY.search(statement.sql):
        connection = statement.connection
        if hasattr(connection, "settings_dict"):
            kind, name = connection.vendor, connection.settings_dict["NAME"]
        else:
            kind, name = connection.dialect.name, connection.engine.url.database
        checks.check_outside(f"{'postgresql' if kind == 'postgresql' else 'mysql'}:{name}")


def check_outside_rows(statement: Statement, scope: Scope, is_member: bool) -> None:
    """Unlike an audit log, an idempotency key is read, or exists already."""
    inspection, checks = get_inspection(scope.block), get_checks(scope.tables)
    if inspection is None or not inspection.block.is_open or not (scope.is_deliberate or inspection.outside_inserts):
        return
    if scope.is_independent or (scope.tables is not None and scope.tables.policy == "allow"):
        return
    sql, has_written = statement.sql, statement.is_write
    text, steering = strip_values(sql[:PREFIX_CHARACTERS]).lower().lstrip(), set()
    if text.startswith(("select", "with")):
        steering = (words := set(WORD.findall(text))) & inspection.outside_inserts
        inspection.outside_reads |= words if scope.is_deliberate else set()
    elif scope.is_deliberate and not is_member and (found := INSERT.match(text)) and (table := found[1]):
        if table.startswith("assent_"):
            return
        inspection.outside_inserts.add(table)
        # SQLite counts the rows of a RETURNING only when they are fetched.
        may_exist = has_written is None or (not has_written and ("conflict" in text or "returning" not in sql.lower()))
        was_read = table in inspection.outside_reads or (checks and any(table in one.reads for one in checks.usages))
        steering = {table} if may_exist or was_read else set()
    for table in steering:
        inspection.final_checks[table] = functools.partial(inspection.refuse, STEERS.format(table))


class TableUsage:
    """The statements of one connection."""

    def __init__(self, checks: TableChecks, local: Local, names: Sequence[str]) -> None:
        """Of the database's names, the first is the most exact."""
        self.names, self.views = names, catalog.Views()
        self.writes = 0  # statements that seem to write
        self.reads: set[str] = set()  # the words of its queries without a lock
        self.is_indirect = False  # any statement may reach any table
        self.writes_any = False  # and may change it
        self._checks, self._tables, self._local = checks, checks.tables, local
        self._has_snapshot = has_snapshot(local)  # which hides the commits after the first read
        self._stale: dict[str, bool] = {}  # the tables that a step has changed, with whether they were read before
        self._outdated: dict[str, str] = {}  # by table, or ANY: the finding if the branch keeps its snapshot
        self._keyed: dict[str, tuple[str, int]] = {}  # by statement: what is expected of it
        self._is_postgresql = local.database.HAS_SETTINGS
        self._has_inner_end = False  # of a savepoint, after it may have taken a snapshot
        self._expected: tuple[str, int] | None = None  # the running statement's table, and its harmless number of rows

    def _list_views_of(self, tables: set[str]) -> list[str]:
        return [view for view, shown in self.views.items() if ANY in shown or not shown.isdisjoint(tables)]

    def _resolve_views(self, names: Iterable[str]) -> set[str]:
        return {table for name in names for table in self.views.get(name, (name,))}

    def _may_miss_through_view(self, words: Sequence[str]) -> bool:
        """A writer that knows no views reports only the name that it has used, and none of its tables."""

        def find_unseen(names: set[str]) -> set[str]:
            return {name for name in names if hash_table(self.names[0], name) in self._tables.unseen}

        tables = self._resolve_views(words)
        if ANY in tables or find_unseen(tables.difference(words)):
            return True
        others = ((view, self.views.get(view, {ANY})) for view in self._list_views_of(tables))
        return any(ANY not in shown and find_unseen(shown) == {view} for view, shown in others if view not in tables)

    def note_lock(self) -> None:
        """The transaction takes a lock of the cluster."""
        if self._is_postgresql:
            self._outdated[ANY] = EARLY_SNAPSHOT.format(self.names[0], "lock()")
        elif self._has_snapshot and self.reads and self._tables.policy != "allow":
            report_doubt(EARLY_READ.format(self.names[0]))

    async def check_snapshot(self, sql: str) -> None:
        """Before a statement.  Above READ COMMITTED, PostgreSQL takes the snapshot for a statement of the join."""
        if self._tables.policy == "allow" or "assent_" in sql or "pg_catalog." in sql or find_scope() is None:
            return
        verb = read_start(sql, 8)
        if verb == "release " or (verb == "rollback" and self._is_postgresql):  # a request has its own warning
            may_have_snapshot = self._is_postgresql or (self._has_snapshot and bool(self.reads))
            self._has_inner_end = may_have_snapshot and not self._checks.inspection.block.is_joined
        if not self._outdated and not self._has_inner_end:
            return
        text = INSERT.sub(" ", strip_values(sql).lower())
        names = self._resolve_views(WORD.findall(text)) if DATA_STATEMENT.search(text) else set()
        if (is_lock := LOCK.search(text)) and self._has_inner_end:
            self._outdated.setdefault(ANY, KEPT_SNAPSHOT.format(self.names[0]))
        if verb.startswith(("select", "with")) and "from" in names and not is_lock:
            names.add(ANY)
        if found := self._outdated.keys() & names:
            finding, self._outdated, self._has_inner_end = self._outdated[max(found)], {}, False
            if not self._is_postgresql or await catalog.is_above_read_committed(self._local.database):
                report_doubt(finding + DECLARATION)

    def note_commit(self, written: set[str]) -> None:
        for table in written if self._is_postgresql else ():
            self._outdated[table] = EARLY_SNAPSHOT.format(self.names[0], f"a step that has changed {table}")
        for table in written if self.reads else ():
            self._stale[table] = table in self.reads

    async def inspect_keys(self, sql: str) -> None:
        """Before a statement.  If it compares a key of a changed table, one number of rows is harmless.

        If another request had changed the row that a statement locks, that would have waited.  If it had inserted the
        value that a form has found to be free, the form's write would wait.
        """
        text = strip_values(sql).lower().lstrip()
        if list_written(text) is None or not await self._tables.hides_write(self._local, self.names[0]):
            return
        is_query = text.startswith("select") and not LOCKING_READ.search(text)
        row = read_locked_row(f"{text.partition(' and not (')[0]} for update" if is_query else text)
        if row and hash_table(self.names[0], row[0]) in self._tables.unseen and (not is_query or is_unique_check()):
            keys = await catalog.list_unique_keys(self._local, row[0])
            self._keyed = {text: (row[0], int(not is_query))} if any(key <= row[1] for key in keys) else {}

    def note_rows(self, count: int | None = None) -> None:
        """After a statement.  None: the framework has not seen its end, and its line is no longer running."""
        expected, self._expected = self._expected, None
        if expected is not None and count != expected[1]:
            site = "" if count is None else name_site()
            self._checks.report(UNSEEN.format(site, f"the table {expected[0]} at {self.names[0]}"))

    def observe(self, sql: str) -> None:
        """The application is about to run `sql`."""
        checks, tables, block = self._checks, self._tables, self._checks.inspection.block
        text, is_checked = strip_values(sql).lower().lstrip(), tables.policy != "allow"
        if (written := list_written(text)) is None:
            is_unknown = not DATA_STATEMENT.search(text) and has_unknown_verb(text) and "assent_" not in text
            if is_unknown and find_scope() is not None:
                self._report_unknown_tables()
            return
        self.note_rows()  # the framework has not seen the end of the previous one
        if (checks.released or block.step is not None) and is_checked:
            self._follow_locks(text, written)
        self.writes += bool(written)
        if self.writes_any or text.startswith("call "):
            written.add(ANY)
        if changed := self._resolve_views(written):
            checks.written.update(itertools.product(self.names, changed))
            tables.written.update(itertools.product(self.names, [*changed, *self._list_views_of(changed)]))
        if find_scope() is None:
            return
        if not written - {ANY} and "from" in text and not LOCKING_READ.search(text):
            self.reads.update(WORD.findall(text))
        if (tables.unseen or self._stale) and is_checked:
            self._check(text)
        if block.is_joined and block.step is None and UNLOCK.search(text):
            checks.report(UNLOCKED)

    def _report_unknown_tables(self) -> None:
        if has_writes(self._tables.unseen, self.names[0]):
            self._checks.report(UNKNOWN.format(name_site(), self.names[0]), may_refuse=False)

    def _follow_locks(self, text: str, written: set[str]) -> None:
        checks, database = self._checks, self.names[-1]
        if not written and LOCK.search(text):
            checks.locked.add((database, row[0] if (row := read_locked_row(text)) else ANY))
        elif text.startswith(("update", "delete")) and (database, ANY) not in checks.locked:
            for _, table in {(database, one) for one in written} & checks.released - checks.locked:
                report_doubt(RELEASED.format(table) + DECLARATION)

    def _check(self, text: str) -> None:
        keyed, text = self._keyed.pop(text, None), INSERT.sub(" ", text)
        resource, unseen, words = self.names[0], self._tables.unseen, sorted(set(WORD.findall(text)))
        changed = [word for word in words if hash_table(resource, word) in unseen]
        if keyed and changed == [keyed[0]]:
            self._expected = changed.pop(), keyed[1]
            self._checks.inspection.block.final_checks[self] = self.note_rows
        if changed:
            self._checks.report(UNSEEN.format(name_site(), f"the table {changed[0]} at {resource}"))
        elif {ANY, hash_table(resource, ANY)} & unseen and DATA_STATEMENT.search(text):
            self._checks.report(UNSEEN.format(name_site(), f"the database {resource}"))
        elif has_writes(unseen, resource) and (self.is_indirect or self._may_miss_through_view(words)):
            self._checks.report(INDIRECT.format(resource), may_refuse=False)
        elif self.names[-1].startswith("mysql:") and list_databases(text) - {self.names[-1].lower().partition(":")[2]}:
            self._report_unknown_tables()  # the views of another database are not looked up
        if "pg_try_advisory" in text and has_writes(unseen, resource):
            report_doubt(TRIED_LOCK + DECLARATION)
        target = WRITE.match(text) if text.startswith("update") and not INCREMENT.search(text) else None
        overwritten = target and target[1]  # by an update that does not add to the old value
        is_snapshot_read = self._has_snapshot and text.startswith(("select", "with")) and not LOCKING_READ.search(text)
        for table, was_read in self._stale.copy().items():
            if (is_snapshot_read and table in words) or (was_read and table == overwritten):
                self._checks.report(STALE.format(table, resource))
            elif any(
                (is_snapshot_read and view in words) or (table == overwritten and view in self.reads)
                for view in self._list_views_of({table})
            ):
                report_doubt(STALE.format(table, resource) + DECLARATION)
