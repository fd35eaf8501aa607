"""Reports a statement that may miss a write, because a global transaction consists of several local ones.

Each request or step is a separate transaction in the database, so it does not see that change.  The changed tables
travel with the votes and the requests, as checksums.  A view stands for its tables.  Where any statement can reach
tables that it does not name, the whole database counts as one table.
"""

import collections
import contextlib
import functools
import itertools
import re
import time
import weakref
import zlib
from collections.abc import Callable, Iterable, Sequence
from typing import TYPE_CHECKING, Any, Literal, get_args

from .._base.scope import Block, Scope, current, enter_scope, report_doubt, warn_or_refuse
from .._databases.commit_order import LOCK, Locks
from .._databases.database import KEEPS_SNAPSHOT, Database
from .._databases.foreign import query, read_error_code
from .._databases.savepoints import FAILED_TRANSACTION, find_scope
from .._databases.sql_text import (
    INCREMENT,
    LOCKED_TABLE,
    LOCKING_READ,
    NAME,
    UNLOCK,
    WORD,
    WRITE,
    calls_routine,
    has_unknown_verb,
    list_databases,
    read_locked_row,
    read_start,
    split_condition,
    strip_values,
)
from .call_sites import name_site, walk_frames

if TYPE_CHECKING:
    from .._databases.local import Local

Policy = Literal["warn", "refuse", "allow"]

TABLES_HEADER = "Assent-Written-Tables"
TABLES_MAX = 200
ANY = "*"
SOME = ""  # accompanies each table, so that a database with writes can be recognized
INSERT = re.compile(rf"\binsert\s+(?:ignore\s+)?into\s+{NAME}|\breturning\b[^;()]*$")
DATA_STATEMENT = re.compile(r"\b(?:select|insert|replace|merge|update|delete|call|copy)\b")
NOTIFY = re.compile(r"(?:^|;)\s*notify\s|\bpg_notify\s*\(")
PREFIX_CHARACTERS = 4000  # only values follow
INDIRECT_OBJECTS = """
    select 1 as assent_found from (select routine_schema as s, routine_name as n from information_schema.routines
        union all select trigger_schema, trigger_name from information_schema.triggers
        union all select constraint_schema, constraint_name from information_schema.referential_constraints
            where delete_rule in ('CASCADE', 'SET NULL')) as objects
    where s = {} and left(n, 6) <> ? and position('assent_at_' in n) = 0 limit 1
"""
TABLES = "select distinct lower(table_name) as assent_name from information_schema.tables where table_schema {}"
# The definition is empty without the privilege SHOW VIEW.
VIEWS = """
    select lower(table_name) as assent_name, lower(view_definition) from information_schema.views where table_schema {}
"""
# The same for PostgreSQL, where reading a definition would lock its tables.  A function gives an empty row.
VIEW_DEPENDENCIES = """
    select distinct lower(v.relname) as assent_name, coalesce('from ' || lower(t.relname), '')
    from pg_catalog.pg_class v join pg_catalog.pg_namespace n on n.oid = v.relnamespace
        join pg_catalog.pg_rewrite r on ev_class = v.oid
        join pg_catalog.pg_depend on classid = r.tableoid and objid = r.oid
        left join pg_catalog.pg_class t on refclassid = t.tableoid and refobjid = t.oid
    where v.relkind = 'v' and nspname {} and nspname not in ('pg_catalog', 'information_schema')
        and refclassid in (v.tableoid, 'pg_catalog.pg_proc'::regclass)
"""
KEYS = """
    select table_schema, constraint_name, lower(column_name) as assent_name from information_schema.key_column_usage
    where table_schema {{}} and lower(table_name) = '{}' and position_in_unique_constraint is null
"""
PREPARED_WRITES = """
    select 1 from pg_catalog.pg_locks join pg_catalog.pg_class c on c.oid = relation
    where pid is null and mode = 'RowExclusiveLock' and lower(relname) = ?
        and database = (select oid from pg_catalog.pg_database where datname = current_database()) limit 1
"""
DEFERRED_WRITES = """
    select relname::text, pg_stat_get_xact_tuples_inserted(c.oid) + pg_stat_get_xact_tuples_updated(c.oid)
        + pg_stat_get_xact_tuples_deleted(c.oid) > 0
    from pg_catalog.pg_trigger join pg_catalog.pg_class c on c.oid = tgrelid join pg_catalog.pg_proc p on p.oid = tgfoid
    where tginitdeferred and not tgisinternal and left(tgname, 6) <> 'assent' and prosrc ~* ?
"""
LOCKS_EACH_READ = (
    "show variables where variable_name in ('tx_isolation', 'transaction_isolation') and value = 'SERIALIZABLE'"
)
READS_MAX = 100
WORDS_MAX = 5000
CATALOG_SECONDS = 60
# No statement names a new trigger or cascade, so a search that has found none is repeated sooner.
RECHECK_SECONDS = 1
RECHECK_FACTOR = 100  # it also waits this many times its own duration
# Their listeners choose no tenant.
LIBRARIES = "assent", "sqlalchemy", "django", "opentelemetry", "ddtrace", "sentry_sdk"
# The modules and functions in which Django looks for a row with the value of a unique field.
UNIQUE_CHECKS = ("django.db.models.base", "_perform_unique_checks"), ("django.db.models.constraints", "validate")
UNSEEN = (
    "a statement{} uses {}, which another request or branch of the same transaction has changed, and does not see that "
    "change: do both in one request, or both in steps"
)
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
OVERWRITE = (
    "a joined request{} overwrites a row of {} at {}, which it has read without a lock while another transaction was "
    "prepared.  A lock of the application ends before that commit: read the row with SELECT FOR UPDATE"
)
CHECKED_INSERT = (
    "a joined request{} inserts into {} at {}, which it has read without a lock before another transaction's change "
    "had committed.  A lock of the application ends before that commit: rely on a unique key, or first lock a row"
)
CHECKED_DEBIT = (
    "a joined request{} adds to or subtracts from {} at {}, which it has read without a lock while another transaction "
    "was prepared.  A lock of the application ends before that commit: check the limit in the UPDATE, or first lock "
    "the row"
)
EARLY_LISTENER = (
    "the listener {} has run when the request joined, before its handler and any inner middleware, so it has not seen "
    "a tenant that these choose: choose it in a middleware around JoinMiddleware, or within the session or atomic()"
)
SEVERAL = (
    "the joined request {} has several local transactions at {}.  They become one that commits with the caller, so "
    "snapshots, settings, locks and now() last from one into the next, and hooks run after all: put one atomic() or "
    "one session around the handler, or use declared steps"
)
SNAPSHOT = ".  At REPEATABLE READ a later one may read old rows: use READ COMMITTED"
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
DEFERRED = (
    "a deferred trigger of {} writes only at the real commit, which in a joined request or a guarded view follows the "
    "handler, so its later queries miss that write: make the trigger immediate"
)
DECLARATION = '.  If that is harmless, set unseen_writes or ASSENT_UNSEEN_WRITES to "allow"'

# By resource: whether it has routines, triggers, cascades, or a table whose name is not one word.
is_indirect: dict[str, bool] = {}
# By resource: the checksums of its tables, since a caller may not say in which databases it has written.
table_hashes: dict[str, set[str]] = {}
expiries: dict[str, float] = {}  # by resource, of both
rechecks: dict[str, float] = {}  # by resource: the earlier expiry of a search that has found no such object
# By resource: the words that have caused a search for such objects, since each might have been the name of a new one.
known_words: dict[str, set[str]] = {}
unique_keys: dict[tuple[str, str], list[set[str]]] = {}  # by resource and table: the columns of each
# By database: the time at which they expire, and the names that each stands for, with its own.  ANY if one is unknown.
views: dict[str, tuple[float, dict[str, set[str]]]] = {}
trigger_checks: dict[str, float] = {}  # by database: until when it counts as having no deferred trigger that writes
outside_tables: set[str] = set()  # those into which blocks have inserted in `outside()`
# By resource, table and warning, the changes that joined requests have made after a read without a lock.  Each has the
# latest such request.
races: dict[tuple[str, str, str], weakref.ref[Block]] = {}


def check_policy(policy: object) -> Policy:
    for known in get_args(Policy):
        if policy == known:
            return known  # type: ignore[no-any-return]
    raise ValueError(f'the setting for unseen writes must be "warn", "refuse" or "allow", not {policy!r}')


def hash_table(resource: str, table: str) -> str:
    return format(zlib.crc32(f"{resource}/{table}".encode(errors="replace")), "08x")


def has_writes(hashes: set[str], resource: str) -> bool:
    is_named = not hashes.isdisjoint((ANY, hash_table(resource, ANY), hash_table(resource, SOME)))
    return is_named or not hashes.isdisjoint(table_hashes.get(resource, ()))


def check_outside_rows(sql: object, has_written: bool | None, is_other_connection: bool) -> None:
    """Unlike an audit log, an idempotency key is read, or exists already."""
    if (scope := current.get()) is None or not (scope.is_deliberate or outside_tables) or not isinstance(sql, str):
        return
    block, tables = scope.block, scope.tables
    if block is None or not block.is_open or scope.is_independent or (tables is not None and tables.policy == "allow"):
        return
    text, steering = strip_values(sql[:PREFIX_CHARACTERS]).lower().lstrip(), set()
    if text.startswith(("select", "with")):
        steering = (words := set(WORD.findall(text))) & outside_tables
        block.outside_reads |= words if scope.is_deliberate else set()
    elif scope.is_deliberate and is_other_connection and (found := INSERT.match(text)) and (table := found[1]):
        if table.startswith("assent_"):
            return
        outside_tables.add(table)
        # SQLite counts the rows of a RETURNING only when they are fetched.
        may_exist = has_written is None or (not has_written and ("conflict" in text or "returning" not in sql.lower()))
        if may_exist or table in block.outside_reads or (tables is not None and tables.has_read(table)):
            steering = {table}
    for table in steering:
        block.defer_warning(STEERS.format(table))


async def read_catalog(local: "Local", sql: str, value: str) -> Sequence[Sequence[Any]]:
    """On MySQL it would take the snapshot, which then hides the work of the previous holder of a later lock."""
    database, rows = local.database, list[Sequence[Any]]()
    sql = sql.format("<> ?" if database.HAS_SETTINGS else "in (database(), ?)")
    if local.can_connect() and not database.HAS_SETTINGS and "MariaDB" not in database.connection.get_server_info():
        name = (await database.fetch("select database()"))[0][0]  # the application may have sent USE

        def read(other: Any) -> None:
            query(other, f"use `{name.replace('`', '``')}`")
            rows.extend(query(other, sql.replace("?", f"'{value}'")))

        with contextlib.suppress(Exception), enter_scope(Scope()):  # the server may have no connection left
            await local.run_aside(read)
            return rows
    return await database.fetch(sql, value)


async def has_indirect_objects(local: "Local") -> bool:
    """It also renews the views."""
    await list_views(local, is_due=True)
    sql = INDIRECT_OBJECTS.format("current_schema()" if local.database.HAS_SETTINGS else "database()")
    if await read_catalog(local, sql, "assent"):
        return True
    return not all(WORD.fullmatch(row[0]) for row in await read_catalog(local, TABLES, ""))


async def list_views(local: "Local", is_due: bool = False) -> dict[str, set[str]]:
    if not local.database.KINDS:
        return {}
    if time.monotonic() > views.get(name := local.name_database(), (0, None))[0] or is_due:
        found: dict[str, set[str]] = {}
        for view, text in await read_catalog(local, VIEW_DEPENDENCIES if local.database.HAS_SETTINGS else VIEWS, ""):
            tables = LOCKED_TABLE.findall(text.replace("(", " ").replace("straight_join", "join"))
            found.setdefault(view, {view}).update(tables or [ANY])
        for view, shown in found.items():  # Warshall's transitive closure
            shown.discard("select")  # of a derived table
            for outer in [one for one in found.values() if view in one]:
                outer |= shown
        views[name] = time.monotonic() + CATALOG_SECONDS, found
    return views[name][1]


async def check_deferred_triggers(local: "Local") -> None:
    """Statements have followed what the application takes for its commit."""
    if not local.database.HAS_SETTINGS or time.monotonic() < trigger_checks.get(name := local.name_database(), 0):
        return
    try:
        rows = await local.database.fetch(DEFERRED_WRITES, r"\m(insert\s+into|update\s+\S+\s+set|delete\s+from)\M")
    except Exception as error:
        if read_error_code(error) != FAILED_TRANSACTION:  # which the commit reports
            raise
        return
    written = sorted({table for table, is_written in rows if is_written})
    for table in written:
        report_doubt(DEFERRED.format(table))
    if written or not rows:
        trigger_checks[name] = time.monotonic() + CATALOG_SECONDS


class Tables:
    """What a request, a step or the outermost block knows of the transaction's writes."""

    def __init__(self, block: Block, enclosing: "Tables | None" = None) -> None:
        """A step does not see the writes of the `enclosing` block either."""
        self.policy: Policy = "warn" if enclosing is None else enclosing.policy
        self._block = block
        self._unseen: set[str] = set() if enclosing is None else enclosing._list_hashes()
        self._voted: set[str] = set()  # those of the unseen writes that its own requests have made
        self._services: set[str] = set() if enclosing is None else enclosing._services  # those that have written
        self._written: set[tuple[str, str]] = set()
        self._changed_views: set[tuple[str, str]] = set()  # those that show them, for readers that know no views
        self._locked: set[tuple[str, str]] = set()  # by its queries; a table that is not known counts as ANY
        # Those in which a step of the transaction has locked a row, but has written none.
        self._released: set[tuple[str, str]] = set() if enclosing is None else enclosing._released
        self._usages: list[TableUsage] = []
        self._follows_reads = enclosing is not None and any(usage._reads for usage in enclosing._usages)
        self._indirect: set[str] = set()  # the resources at which any statement may write any table

    def add_unseen(self, header: str | None, *service: str) -> None:
        """The header is that of the request, or of a response of `service`."""
        hashes = set(re.findall(r"[0-9a-f]{8}|\*", header or ""))
        self._services.update(service if hashes - self._list_hashes() else ())
        self._unseen |= hashes
        self._voted.update(hashes if service else ())

    def _list_hashes(self, is_response: bool = False) -> set[str]:
        """A response leaves out the caller's writes, or the caller would take them for those of another branch."""
        own = {hash_table(name, one) for name, table in self._written | self._changed_views for one in (table, SOME)}
        return own | (self._voted if is_response else self._unseen)

    def check_outside(self, name: str) -> None:
        """The database or service `name` is used outside the transaction.  A log handler may be doing that."""
        if self.policy != "allow" and (name in self._services or has_writes(self._list_hashes(), name)):
            self._block.defer_warning(OUTSIDE.format(name))

    def hides_write(self, resource: str) -> bool:
        """Whether another part of the transaction has written in that database."""
        return self.policy != "allow" and has_writes(self._unseen, resource)

    def has_read(self, table: str) -> bool:
        return any(usage._has_read(table) for usage in self._usages)

    def format_header(self, is_response: bool = False) -> dict[str, str]:
        hashes = self._list_hashes(is_response)
        return {TABLES_HEADER: ",".join(sorted(hashes)) if len(hashes) <= TABLES_MAX else ANY} if hashes else {}

    async def inspect(self, local: "Local", resource: str, may_write: bool) -> None:
        """Call it before the handler of a request."""
        now = time.monotonic()
        if is_stale := now > expiries.setdefault(resource, now + CATALOG_SECONDS):
            expiries[resource] = now + CATALOG_SECONDS
        if is_stale or resource not in table_hashes:
            rows = await read_catalog(local, TABLES, "")
            for name in resource, local.name_database():
                table_hashes[name] = {hash_table(name, row[0]) for row in rows}
        is_due = now > rechecks.get(resource, now) and (may_write or self.hides_write(resource))
        if is_stale or resource not in is_indirect or (is_due and not is_indirect[resource]):
            start, rechecks[resource] = time.monotonic(), now + CATALOG_SECONDS  # other requests need not search too
            is_indirect[resource] = await has_indirect_objects(local)
            rechecks[resource] = start + max(RECHECK_SECONDS, RECHECK_FACTOR * (time.monotonic() - start))
        if is_indirect[resource] and may_write:
            self._indirect.add(resource)

    async def inspect_names(self, local: "Local", resource: str, sql: str) -> None:
        """Before a statement of a request.  It may name a view or routine that is newer than `inspect()` knows."""
        if self.policy == "allow" or is_indirect.get(resource, True):
            return
        target, known = WRITE.match(read_start(sql)), known_words.setdefault(resource, set())
        names = {target[1]} if target else set()
        if has_writes(self._unseen, resource) and DATA_STATEMENT.search(text := strip_values(sql).lower()):
            names.update(WORD.findall(text))
        if names <= known or len(known) >= WORDS_MAX or "assent_" in sql:
            return
        known |= names
        tables = table_hashes.get(resource, ())
        if any(hash_table(resource, name) not in tables for name in names) and await has_indirect_objects(local):
            is_indirect[resource] = True
            self._indirect.update([resource] if target else ())

    async def inspect_step(self, local: "Local") -> None:
        if self._unseen and local.database.KINDS:
            await self.inspect(local, local.name_database(), may_write=False)
        if self._follows_reads:
            await list_views(local)

    def watch(self, local: "Local", *resource: str) -> "TableUsage":
        """Follow the statements of a branch at `resource`, or of a step."""
        assert local.markers is not None
        local.usage = usage = TableUsage(self, (*resource, local.name_database()), local.has_snapshot())
        local.markers.observe = usage.observe
        if resource:
            local.markers.preceding.append(functools.partial(usage.check_snapshot, local.database))
        if local.has_framework:  # which reports the numbers of rows
            local.markers.preceding.append(functools.partial(usage.inspect_keys, local))
        self._usages.append(usage)
        return usage

    def note_commit(self, step: "Tables") -> None:
        """A step within this block has committed."""
        self._released |= step._locked - step._written
        for usage in self._usages:
            usage.note_commit({table for name, table in step._written if name == usage.names[-1]})

    def check_listeners(self, listeners: Iterable[object]) -> None:
        """They run when a connection is opened or begins."""
        for listener in listeners:
            if listener is not None and str(getattr(listener, "__module__", "")).partition(".")[0] not in LIBRARIES:
                self.report(EARLY_LISTENER.format(getattr(listener, "__qualname__", type(listener).__name__)))

    def report(self, message: str, may_refuse: bool = True) -> None:
        if self.policy == "refuse" and may_refuse:
            self._block.suspect(message + DECLARATION, is_certain=True)
        elif self.policy != "allow":
            warn_or_refuse(self._block, message + DECLARATION)


class TableUsage:
    """The statements of one connection."""

    def __init__(self, tables: Tables, names: Sequence[str], has_snapshot: bool) -> None:
        """Of the database's names, the first is the most exact.  A snapshot hides the commits after the first read."""
        self.names = names
        self.on_write: Callable[[], object] = int
        self.writes = 0  # statements that seem to write
        self.has_notified = False
        self.on_routine: Callable[[], object] = int
        self.locks: Locks | None = None  # of a branch
        self._is_contended: dict[str, bool] = {}  # by table: whether another change was prepared at its first read
        self._checks: dict[str, bool] = {}  # by word of its reads before any lock: whether another insert was open
        self._tables, self._has_snapshot = tables, has_snapshot
        self._reads: collections.deque[str] = collections.deque(maxlen=READS_MAX)  # without a lock
        self._stale: dict[str, bool] = {}  # the tables that a step has changed, with whether they were read before
        self._outdated: dict[str, str] = {}  # by table, or ANY: the warning if the branch keeps its snapshot
        self._is_postgresql = names[-1].startswith("postgresql:")
        self._has_inner_end = False  # of a savepoint, after it may have taken a snapshot
        self._expected: tuple[str, int] | None = None  # the running statement's table, and its harmless number of rows

    def _has_read(self, table: str) -> bool:
        return any(table in text and table in WORD.findall(text) for text in self._reads.copy())

    def _get_views(self) -> dict[str, set[str]]:
        return views.get(self.names[-1], (0, {}))[1]

    def _list_views_of(self, tables: set[str]) -> list[str]:
        return [view for view, shown in self._get_views().items() if ANY in shown or not shown.isdisjoint(tables)]

    def _resolve_views(self, names: Iterable[str]) -> set[str]:
        return {table for name in names for table in self._get_views().get(name, (name,))}

    def _may_miss_through_view(self, words: Sequence[str]) -> bool:
        """A writer that knows no views reports only the name that it has used, and none of its tables."""

        def find_unseen(names: set[str]) -> set[str]:
            return {name for name in names if hash_table(self.names[0], name) in self._tables._unseen}

        tables = self._resolve_views(words)
        if ANY in tables or find_unseen(tables.difference(words)):
            return True
        others = ((view, self._get_views().get(view, {ANY})) for view in self._list_views_of(tables))
        return any(ANY not in shown and find_unseen(shown) == {view} for view, shown in others if view not in tables)

    def note_lock(self) -> None:
        """The transaction takes a lock of the cluster."""
        if self._is_postgresql:
            self._outdated[ANY] = EARLY_SNAPSHOT.format(self.names[0], "lock()")
        elif self._has_snapshot and self._reads and self._tables.policy != "allow":
            report_doubt(EARLY_READ.format(self.names[0]))

    async def check_snapshot(self, database: Database, sql: str) -> None:
        """Before a statement.  Above READ COMMITTED, PostgreSQL takes the snapshot for a statement of the join."""
        if self._tables.policy == "allow" or "assent_" in sql or "pg_catalog." in sql or find_scope() is None:
            return
        verb = read_start(sql, 8)
        if verb == "release " or (verb == "rollback" and self._is_postgresql):  # a request has its own warning
            may_have_snapshot = self._is_postgresql or (self._has_snapshot and bool(self._reads))
            self._has_inner_end = may_have_snapshot and not self._tables._block.is_joined
        if not self._outdated and not self._has_inner_end:
            return
        text = INSERT.sub(" ", strip_values(sql).lower())
        names = self._resolve_views(WORD.findall(text)) if DATA_STATEMENT.search(text) else set()
        if (is_lock := LOCK.search(text)) and self._has_inner_end:
            self._outdated.setdefault(ANY, KEPT_SNAPSHOT.format(self.names[0]))
        if verb.startswith(("select", "with")) and "from" in names and not is_lock:
            names.add(ANY)
        if found := self._outdated.keys() & names:
            warning, self._outdated, self._has_inner_end = self._outdated[max(found)], {}, False
            if not self._is_postgresql or await database.execute(KEEPS_SNAPSHOT, "read %"):
                report_doubt(warning + DECLARATION)

    def note_commit(self, written: set[str]) -> None:
        for table in written if self._is_postgresql else ():
            self._outdated[table] = EARLY_SNAPSHOT.format(self.names[0], f"a step that has changed {table}")
        for table in written if self._reads else ():
            self._stale[table] = self._has_read(table)

    async def check_contention(self, database: Database, sql: str) -> None:
        """In a joined request, before a statement.  Only the tables that earlier requests have changed matter."""
        if self._tables.policy == "allow" or read_start(sql, 6) != "select":
            return
        text = sql.lower()
        for resource, table, _ in races.copy():
            is_first_read = resource == self.names[0] and table in text and table not in self._is_contended
            if not is_first_read or LOCKING_READ.search(text):
                continue
            self._is_contended[table] = False
            if database.HAS_SETTINGS:
                self._is_contended[table] = await database.execute(PREPARED_WRITES, table) is not None
            else:  # the server does not name the tables, and MySQL demands a privilege
                with contextlib.suppress(database.connection.DatabaseError):
                    self._is_contended[table] = bool(
                        await database.execute("xa recover") and not await database.execute(LOCKS_EACH_READ)
                    )

    def _find_keyed_row(self, text: str) -> tuple[str, set[str], int] | None:
        """The changed table, the compared columns, and the number of rows that is harmless if those are a key.

        If another request had changed the row that a statement locks, that would have waited.  If it had inserted the
        value that a form has found to be free, the form's write would wait.
        """
        is_query = text.startswith("select") and not LOCKING_READ.search(text)
        row = read_locked_row(f"{text.partition(' and not (')[0]} for update" if is_query else text)
        if row is None or hash_table(self.names[0], row[0]) not in self._tables._unseen:
            return None
        functions = ((frame.f_globals.get("__name__"), frame.f_code.co_name) for frame in walk_frames())
        return (*row, int(not is_query)) if not is_query or any(one in UNIQUE_CHECKS for one in functions) else None

    async def inspect_keys(self, local: "Local", sql: str) -> None:
        """Once for each table, before a statement that would otherwise be reported."""
        tables, resource = self._tables, self.names[0]
        if not tables._unseen or tables.policy == "allow":
            return
        if (row := self._find_keyed_row(strip_values(sql).lower().lstrip())) and (resource, row[0]) not in unique_keys:
            keys = collections.defaultdict[object, set[str]](set)
            for schema, constraint, column in await read_catalog(local, KEYS.format(row[0]), ""):
                keys[schema, constraint].add(column)
            unique_keys[resource, row[0]] = list(keys.values())

    def note_rows(self, count: int | None = None) -> None:
        """After a statement.  None: the framework has not seen its end, and its line is no longer running."""
        expected, self._expected = self._expected, None
        if expected is not None and count != expected[1]:
            site = "" if count is None else name_site()
            self._tables.report(UNSEEN.format(site, f"the table {expected[0]} at {self.names[0]}"))

    def observe(self, sql: str) -> None:
        """The application is about to run `sql`."""
        tables, resource = self._tables, self.names[0]
        is_exact = tables._unseen or tables._indirect or self._stale
        text = (strip_values(sql) if is_exact else sql[:PREFIX_CHARACTERS]).lower().lstrip()
        self.has_notified |= "notify" in text and NOTIFY.search(strip_values(text)) is not None
        if not DATA_STATEMENT.search(text) and not text.startswith("lock "):
            if tables._unseen and has_unknown_verb(text) and "assent_" not in text and find_scope() is not None:
                self._report_unknown_tables()
            return
        named = () if text.startswith("select") and ";" not in text else WRITE.findall(text)
        written = {table for table in named if not table.startswith("assent_")}
        if not written and ("assent_" in text or "pg_catalog." in text):
            return
        self.note_rows()  # the framework has not seen the end of the previous one
        is_request = tables._block.is_joined and tables._block.step is None
        if is_request and tables.policy != "allow":
            self._follow_checks(text)
        if (tables._released or tables._block.step is not None) and tables.policy != "allow":
            self._follow_locks(text, written)
        if self.locks is not None:
            self.locks.observe(text, written)
        if written:
            self.writes += 1
            self.on_write()
        if not written and calls_routine(text):
            self.on_routine()
        if resource in tables._indirect or text.startswith("call "):
            written.add(ANY)
        if changed := self._resolve_views(written):
            tables._written.update(itertools.product(self.names, changed))
            tables._changed_views.update(itertools.product(self.names, self._list_views_of(changed)))
        if find_scope() is None:
            return
        if not written - {ANY} and "from" in text and not LOCKING_READ.search(text):
            self._reads.append(text)
        target = WRITE.match(text) if text.startswith("update") and not INCREMENT.search(text) else None
        overwritten = target[1] if target is not None and self._reads and self._has_read(target[1]) else None
        if overwritten and is_request and self._record_race(overwritten, OVERWRITE):
            tables.report(OVERWRITE.format(name_site(), overwritten, resource))
        if (tables._unseen or self._stale) and tables.policy != "allow":
            self._check(INSERT.sub(" ", text), target and target[1])
        if is_request and "lock" in text and UNLOCK.search(text):
            tables.report(UNLOCKED)

    def _report_unknown_tables(self) -> None:
        if self._tables.hides_write(self.names[0]):
            self._tables.report(UNKNOWN.format(name_site(), self.names[0]), may_refuse=False)

    def _follow_locks(self, text: str, written: set[str]) -> None:
        tables, database = self._tables, self.names[-1]
        if not written and LOCK.search(text):
            tables._locked.add((database, row[0] if (row := read_locked_row(text)) else ANY))
        elif text.startswith(("update", "delete")) and (database, ANY) not in tables._locked:
            for _, table in {(database, one) for one in written} & tables._released - tables._locked:
                report_doubt(RELEASED.format(table) + DECLARATION)

    def _record_race(self, table: str, warning: str, is_contended: bool = False) -> bool:
        """Return whether another transaction was changing the table when this request read it."""
        races[self.names[0], table, warning] = weakref.ref(self._tables._block)
        return is_contended or self._is_contended.get(table, False)

    def _follow_checks(self, text: str) -> None:
        """A request may look for a row before it inserts one, or check a balance before it subtracts from it.

        Its own lock or write may be what protects that.
        """
        resource = self.names[0]
        if text.startswith("select") and self.locks and not (self.locks.has_locked or self.locks.has_written):
            for word in () if LOCK.search(text) else WORD.findall(text):
                other = reference() if (reference := races.get((resource, word, CHECKED_INSERT))) else None
                self._checks.setdefault(word, other is not None and other in other.open_blocks)
        elif (found := INSERT.match(text)) and (table := found[1]) in self._checks:
            if self._record_race(table, CHECKED_INSERT, self._checks[table]):
                report_doubt(CHECKED_INSERT.format(name_site(), table, resource) + DECLARATION)
        elif (found := WRITE.match(text)) and (table := found[1]) in self._checks:
            is_debit = self._is_checked_debit(text)
            if is_debit and self._record_race(table, CHECKED_DEBIT):
                report_doubt(CHECKED_DEBIT.format(name_site(), table, resource) + DECLARATION)

    def _is_checked_debit(self, text: str) -> bool:
        """Whether the statement subtracts from a column that was read, and has no condition on it.

        An addition may have a limit too, but counts only after a query of one column.
        """
        changes, condition = split_condition(text)
        if self.locks is None or self.locks.has_locked:
            return False
        single = {word for read in self._reads if "," not in read for word in WORD.findall(read.partition(" from")[0])}
        return any(
            changes[found.end() :].lstrip('`" ').startswith(("-", "+") if found[1] in single else "-")
            and found[1] not in WORD.findall(condition)
            and (found[1] in self._checks or any(read.startswith("select *") for read in self._reads))
            for found in INCREMENT.finditer(changes)
        )

    def _check(self, text: str, overwritten: str | None) -> None:
        """`overwritten` is the table of an update that does not add to the old value."""
        resource, unseen, words = self.names[0], self._tables._unseen, sorted(set(WORD.findall(text)))
        changed, row = [word for word in words if hash_table(resource, word) in unseen], self._find_keyed_row(text)
        if row and changed == [row[0]] and any(key <= row[1] for key in unique_keys.get((resource, row[0]), ())):
            self._expected = changed.pop(), row[2]
            self._tables._block.final_checks[self] = self.note_rows
        if changed:
            self._tables.report(UNSEEN.format(name_site(), f"the table {changed[0]} at {resource}"))
        elif {ANY, hash_table(resource, ANY)} & unseen and DATA_STATEMENT.search(text):
            self._tables.report(UNSEEN.format(name_site(), f"the database {resource}"))
        elif has_writes(unseen, resource) and (
            is_indirect.get(resource, hash_table(resource, ANY) in unseen) or self._may_miss_through_view(words)
        ):
            self._tables.report(INDIRECT.format(resource), may_refuse=False)
        elif self.names[-1].startswith("mysql:") and list_databases(text) - {self.names[-1].lower().partition(":")[2]}:
            self._report_unknown_tables()  # the views of another database are not looked up
        if "pg_try_advisory" in text and has_writes(unseen, resource):
            report_doubt(TRIED_LOCK + DECLARATION)
        is_snapshot_read = self._has_snapshot and text.startswith(("select", "with")) and not LOCKING_READ.search(text)
        for table, was_read in self._stale.copy().items():
            if (is_snapshot_read and table in words) or (was_read and table == overwritten):
                self._tables.report(STALE.format(table, resource))
            elif any(
                (is_snapshot_read and view in words) or (table == overwritten and self._has_read(view))
                for view in self._list_views_of({table})
            ):
                report_doubt(STALE.format(table, resource) + DECLARATION)
