"""Databases commit one after another, so each must keep its locks until the work that they protect is visible."""

import re
from collections.abc import Collection, Sequence

from .._base.scope import report_doubt
from .sql_text import LOCKED_TABLE, LOCKING_READ

LOCK = re.compile(rf"{LOCKING_READ.pattern}|_xact_lock\w*\s*\(|^lock\s")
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


class Locks:
    """What the statements of one branch lock and read."""

    def __init__(self, order: "CommitOrder", resource: str, is_mysql: bool, has_snapshot: bool) -> None:
        self.resource = resource
        self.has_locked = self.has_written = self.has_brief_lock = False
        self.readers: set[Locks] = set()  # the branches that have read without a lock while this one held locks
        self._order, self._is_mysql, self._has_snapshot = order, is_mysql, has_snapshot
        self._has_read = self._is_behind_lock = self._has_rowless_lock = False
        self._written: set[str] = set()
        self._unwritten: set[frozenset[str]] = set()  # the tables of each locking read, if it writes none of them

    def observe(self, text: str, written: Collection[str]) -> None:
        """`text` is a statement of the application, in lower case."""
        is_call = text.startswith("call ")
        is_write = is_call or bool(written)
        if is_write and self._unwritten:
            self._unwritten = {tables for tables in self._unwritten if not is_call and tables.isdisjoint(written)}
        others = [other for other in self._order.branches if other is not self]
        if LOCK.search(text):
            self.has_locked = True
            self._has_rowless_lock |= not LOCKING_READ.search(text)
            if not is_write and (tables := frozenset(LOCKED_TABLE.findall(text))) and tables.isdisjoint(self._written):
                self._unwritten.add(tables)
            self.has_brief_lock |= self._is_mysql and SHARED_LOCK.search(text) is not None
            for other in others:
                other._is_behind_lock |= other._has_snapshot and other._has_read
        elif "from" in text and (not is_write or "select" in text):
            if self._is_behind_lock and not is_write:
                report_doubt(SNAPSHOT.format(self.resource))
            self._has_read = True
            self._order.has_write_lock_over_request = False  # it may rely on the locks of its requests in turn
            for other in others:
                if other.has_locked or other.has_written:
                    other.readers.add(self)
        self.has_written |= is_write
        self._written.update(written)

    def check_undecided_reads(self) -> None:
        """In AT, only a write finds out that another transaction holds a row."""
        for tables in self._unwritten:
            report_doubt(UNDECIDED_READ.format(self.resource, " and ".join(sorted(tables))))

    def has_unused_lock(self) -> bool:
        """Whether it holds a lock that none of its own writes explains."""
        return self._has_rowless_lock or bool(self._unwritten)

    def is_guarding(self, others: Sequence["Locks"]) -> bool:
        """Whether the next holder of its locks would read what one of them writes."""
        return any(other.has_written and other in self.readers for other in others)


class CommitOrder:
    """Of the branches of one transaction, and of its requests to other services."""

    def __init__(self) -> None:
        self.branches: list[Locks] = []
        self.has_write_lock_over_request = False
        self._locks_over_requests: set[Locks] = set()
        self._has_writing_request = False

    def add_branch(self, resource: str, is_mysql: bool, has_snapshot: bool) -> Locks:
        self.branches.append(locks := Locks(self, resource, is_mysql, has_snapshot))
        return locks

    def record_request(self) -> None:
        """It has voted with writes, which the present locks may protect."""
        self._has_writing_request = True
        self._locks_over_requests.update(branch for branch in self.branches if branch.has_locked)
        self.has_write_lock_over_request |= any(branch.has_written for branch in self.branches)

    def must_await_requests(self) -> bool:
        return bool(self._locks_over_requests) or self.has_write_lock_over_request

    def check_early_commit(self) -> None:
        """The branches commit before the decision."""
        for branch in self._locks_over_requests:
            report_doubt(EARLY_COMMIT.format(branch.resource))
        if any(branch.has_written for branch in self.branches):
            for branch in self.branches:
                branch.check_undecided_reads()

    def arrange(self, is_nested: bool) -> list[int]:
        """Return the positions of the branches in the order in which they must commit, and warn if none is safe."""
        for branch in self.branches:
            writes_elsewhere = any(other.has_written and other is not branch for other in self.branches)
            if is_nested and branch in self._locks_over_requests:
                report_doubt(OVER_REQUEST.format(branch.resource))
            elif is_nested and ((branch.has_unused_lock() and writes_elsewhere) or branch.is_guarding(self.branches)):
                report_doubt(NESTED.format(branch.resource))
            elif branch.has_brief_lock and (writes_elsewhere or self._has_writing_request):
                report_doubt(SHARED.format(branch.resource))
        waiting, order = sorted(self.branches, key=lambda branch: branch.has_locked), []
        while waiting:
            index = next((index for index, branch in enumerate(waiting) if not branch.is_guarding(waiting)), None)
            if index is None and not is_nested:
                report_doubt(NO_ORDER.format(" and ".join(sorted(branch.resource for branch in waiting))))
            order.append(self.branches.index(waiting.pop(index or 0)))
        return order
