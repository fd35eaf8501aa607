"""Finds locks that end before the work which they may protect is visible."""

import re
from collections.abc import Iterator, Sequence

from .._databases.commit_order import CommitOrder, Locks
from .._databases.local import Local
from .._databases.sql_text import LOCK, LOCKING_READ, strip_values
from .._databases.tables import PREFIX_CHARACTERS, list_written
from .inspection import report_doubt
from .sql_patterns import LOCKED_TABLE, NOTIFY
from .traces import has_snapshot

SHARED_LOCK = re.compile(r"\bfor\s+share\b|\block\s+in\s+share\b")
REMEDY = "lock each row in its own database, with SELECT FOR UPDATE"
NO_ORDER = (
    "a transaction reads and writes each of {} while it holds locks in another.  One of them commits first, so the "
    f"next holder of its locks misses the other writes: {REMEDY}"
)
NESTED = (
    "a joined request or nested transaction() may rely on its locks at {} for a write in another database, but the "
    f"cluster commits them in any order: {REMEDY}"
)
OVER_REQUEST = (
    "a joined request or nested transaction() may rely on its locks at {} for a write in another service, but the "
    "cluster commits them in any order: make that service lock its own rows, and then call assent.accept_warnings()"
)
EARLY_COMMIT = (
    "the locks of an AT branch at {} end before its requests commit, so their next holder misses those writes: use the "
    "mode XA, or lock the rows in the called service"
)
UNDECIDED_READ = (
    "an AT branch at {} locks rows of {} without writing that table.  The lock does not wait for a transaction that "
    "holds the row, so the branch may rely on a value that is rolled back: update the row, or use the mode XA"
)
SHARED = f"a shared lock at {{}} ends at the prepare, so its next holder misses the writes elsewhere: {REMEDY}"
SNAPSHOT = (
    "a transaction locks a row in another database, and then reads {} from a snapshot that is older than the lock, so "
    f"it misses the work of the lock's previous holder: take the lock before the first read, or {REMEDY}"
)


class LockUsage:
    """What the statements of one branch lock, beyond what the order of the commits needs."""

    def __init__(self, locks: Locks, local: Local, branches: list["LockUsage"]) -> None:
        self.locks, self._branches = locks, branches
        self.has_brief_lock = self.has_rowless_lock = self.has_notified = False
        self.unwritten: set[frozenset[str]] = set()  # the tables of each locking read, if it writes none of them
        self._is_mysql, self._has_snapshot = not local.database.HAS_SETTINGS, has_snapshot(local)
        self._has_read = self._is_behind_lock = False
        self._written: set[str] = set()
        branches.append(self)

    def observe(self, sql: str) -> None:
        text = sql[:PREFIX_CHARACTERS].lower().lstrip()
        self.has_notified |= "notify" in text and NOTIFY.search(strip_values(text)) is not None
        if (written := list_written(text)) is None:
            return
        is_call = text.startswith("call ")
        if is_write := is_call or bool(written):
            self.unwritten = {tables for tables in self.unwritten if not is_call and tables.isdisjoint(written)}
        if LOCK.search(text):
            self.has_rowless_lock |= not LOCKING_READ.search(text)
            if not is_write and (tables := frozenset(LOCKED_TABLE.findall(text))) and tables.isdisjoint(self._written):
                self.unwritten.add(tables)
            self.has_brief_lock |= self._is_mysql and SHARED_LOCK.search(text) is not None
            for other in self._branches:
                other._is_behind_lock |= other is not self and other._has_snapshot and other._has_read
        elif "from" in text and (not is_write or "select" in text):
            if self._is_behind_lock and not is_write:
                report_doubt(SNAPSHOT.format(self.locks.resource))
            self._has_read = True
        self._written.update(written)


def list_early_commits(order: CommitOrder, usages: Sequence[LockUsage]) -> Iterator[str]:
    """The branches of AT commit before the decision, and only a write finds out that a row is held."""
    yield from (EARLY_COMMIT.format(branch.resource) for branch in order.locks_over_requests)
    for usage in usages if any(branch.has_written for branch in order.branches) else ():
        yield from (UNDECIDED_READ.format(usage.locks.resource, " and ".join(sorted(one))) for one in usage.unwritten)


def list_unsafe_locks(
    order: CommitOrder, usages: Sequence[LockUsage], is_nested: bool, has_request: bool
) -> Iterator[str]:
    """`has_request`: one has voted with writes."""
    for usage in usages:
        branch, is_unused = usage.locks, usage.has_rowless_lock or bool(usage.unwritten)
        writes_elsewhere = any(other.has_written and other is not branch for other in order.branches)
        if is_nested and branch in order.locks_over_requests:
            yield OVER_REQUEST.format(branch.resource)
        elif is_nested and ((is_unused and writes_elsewhere) or branch.is_guarding(order.branches)):
            yield NESTED.format(branch.resource)
        elif usage.has_brief_lock and (writes_elsewhere or has_request):
            yield SHARED.format(branch.resource)
    waiting = [order.branches[index] for index in order.arrange()]
    while waiting and not is_nested:
        if waiting[0].is_guarding(waiting):
            yield NO_ORDER.format(" and ".join(sorted(branch.resource for branch in waiting)))
        del waiting[0]
