"""Notices the writes that an application makes with a driver itself, on a connection other than those of its block.

The frameworks' connections have hooks of their own.  Whether such a write commits is unknown, so it only causes a
warning.  The classes of psycopg2 and sqlite3 cannot be changed.  The connections of the first get another class of
cursors, and of the second only a consumer's own connection is watched.
"""

import codecs
import collections
import contextlib
import functools
import gc
import inspect
import re
import sys
import types
from collections.abc import Callable
from typing import Any

from .._base.blocking import run
from .._base.methods import replace_if_imported, replace_method
from .._base.scope import REMEDY, Block, Scope, current, is_incidental, skipped_delivery, warn_once
from .._databases.database import Database, list_classes
from .._databases.drivers import DRIVERS
from .._databases.foreign import PostgreSql, has_written
from .._databases.local import Local, enlisted
from .._databases.postgresql import Psycopg2
from .._databases.psycopg_hooks import PSYCOPG2_METHODS
from .._databases.sql_text import ROUTINE_CALL, WRITE, has_writing_clause, read_start
from .call_sites import check_consumer_write, consumers, name_site
from .missed_rows import ENDED_BY_DRIVER, get_outside_transaction, transactions

# By module: its classes, whose methods run the application's statements.
CLASSES = {
    "psycopg": ("Cursor", "AsyncCursor"),
    "psycopg2.extras": ("DictCursorBase", "NamedTupleCursor", "LoggingCursor"),
    "pymysql.cursors": ("Cursor",),
    "MySQLdb.cursors": ("BaseCursor",),
    "aiomysql.cursors": ("Cursor",),
    "asyncpg.connection": ("Connection",),
    "asyncpg.prepared_stmt": ("PreparedStatement",),
}
METHODS = *PSYCOPG2_METHODS, "copy"
ASYNCPG_METHODS = *METHODS, "fetch", "fetchrow", "fetchval", "fetchmany", "copy_to_table", "copy_records_to_table"
ROUTINE = re.compile(r"(?:call|do)\b")
COUNTED_CALLS = 20  # of each function, because each costs two queries
EMPTY_RESULTS = "UPDATE 0", "DELETE 0"
WRAPPERS = (
    "psycopg",
    "pymysql",
    "MySQLdb",
    "aiomysql",
    "asyncpg",
    "assent._databases.psycopg_hooks",
    "assent._base.methods",
    __name__,
)
OTHER_CONNECTION = (
    "a block{} writes through a driver's connection that is not part of it, so no rollback undoes that write and a "
    f"repetition makes it again: use the block's connection or join this one first, {REMEDY}"
)
AFTER_FAILURE = (
    "a thread writes on the connection of its block after that has failed, so the rollback does not undo that write: "
    "wait for the thread within the block, also after a timeout"
)
AFTER_END = (
    "a task writes on the connection of its block after that has ended, so the commit lacks that write: await the "
    "task within the block, also after a timeout, or start it in assent.outside()"
)
SHARED_CONNECTION = (
    "a thread or task that is outside a block writes on that block's connection, so the block's rollback would undo "
    "its write: give each request a connection of its own, as from a pool"
)

counted_calls = collections.Counter[str]()


def is_direct_call() -> bool:
    frame = sys._getframe(2)
    while (caller := frame.f_globals.get("__name__", "")).startswith(WRAPPERS) and frame.f_back is not None:
        frame = frame.f_back
    return caller.partition(".")[0] not in ("assent", "django", "sqlalchemy")


def is_write(owner: Any, method: str, sql: object, result: object) -> bool:
    if method.startswith("copy"):  # these two also read
        return method not in ("copy", "copy_expert") or "stdin" in str(sql).lower() or has_writing_clause(sql)
    is_postgresql = hasattr(owner, "statusmessage") or not hasattr(owner, "rowcount")  # which counts no rows of a CALL
    if has_writing_clause(sql) or (is_postgresql and method != "callproc" and ROUTINE.match(read_start(str(sql), 5))):
        return True
    if hasattr(owner, "rowcount"):
        return has_written(owner, sql)
    return bool(WRITE.match(read_start(str(sql)))) and not (type(result) is str and result in EMPTY_RESULTS)


def check_statement(owner: Any, method: str, sql: object, result: object) -> None:
    """`owner` is a cursor, or a connection or prepared statement of asyncpg."""
    scope, is_cursor = current.get(), hasattr(owner, "rowcount")
    if hasattr(owner, "get_statusmsg"):
        owner, sql, result = owner._connection, owner.get_query(), owner.get_statusmsg()
    if not is_cursor and not owner.is_in_transaction() and is_direct_call() and is_write(owner, method, sql, result):
        get_outside_transaction(owner).has_early_write = True
    if scope is None and not consumers and not enlisted:
        return
    connection = owner.connection if is_cursor else owner._proxy or owner
    is_member = id(connection) in enlisted
    origin = None if is_member or scope is None else scope.get_origin()
    is_late = origin is not None and any(connection is one for one in origin.abandoned)
    is_left = not is_member and isinstance(scope, Block) and any(connection is one for one in scope.connections)
    if is_member:
        is_doubtful = scope is None or (type(scope) is Scope and scope.block is None)
    else:
        is_doubtful = is_late or is_left or (scope.is_open if isinstance(scope, Block) else bool(consumers))
    if not is_doubtful or not is_direct_call():  # first, because reading a cursor's result is slow
        return
    if not is_write(owner, method, sql, result) or is_incidental():
        return
    if is_late:
        warn_once(AFTER_FAILURE)
    elif is_left:
        warn_once(AFTER_END)
    elif is_member or isinstance(scope, Block):
        warn_once(SHARED_CONNECTION if is_member else OTHER_CONNECTION.format(name_site()))
    else:
        check_consumer_write("a driver's connection")


def read_address(connection: Any) -> object:
    """Of an open connection to PostgreSQL."""
    with contextlib.suppress(Exception):
        return connection._addr if hasattr(connection, "_addr") else (connection.info.host, connection.info.port)
    return None


def find_function_database(owner: Any, sql: object) -> Database | None:
    """If only the server can tell whether `sql` writes outside the block.

    It must be the PostgreSQL of a block: on a server that only has its protocol, our query would abort the transaction.
    """
    if type(sql) is not str or not isinstance(scope := current.get(), Block) or not scope.is_open:
        return None
    connection = getattr(owner, "connection", owner)
    if id(connection) in enlisted or id(getattr(connection, "_proxy", None)) in enlisted:
        return None
    if not (found := ROUTINE_CALL.match(sql)) or counted_calls[found[0]] >= COUNTED_CALLS or not is_direct_call():
        return None
    kind, is_async = next((DRIVERS[name] for name in list_classes(connection) if name in DRIVERS), (Database, False))
    if not kind.HAS_SETTINGS or getattr(connection, "async_", False) or not (address := read_address(connection)):
        return None
    if address not in map(read_address, scope.connections) or is_incidental():
        return None
    counted_calls[found[0]] += 1
    return kind(connection, is_async)


async def count_writes(database: Database) -> int:
    """Those of its open transaction.  A statement that has committed by itself leaves no count."""
    connection = database.connection
    is_open = connection.info.transaction_status == 2 if hasattr(connection, "info") else connection.is_in_transaction()
    rows = await database.fetch(f"{PostgreSql.COUNT} + ?", 0) if is_open else ()
    return int(rows[0][0]) if rows else 0


def wrap_method(original: Callable[..., Any]) -> Callable[..., Any]:
    def execute(owner: Any, /, *args: Any, **options: Any) -> Any:
        database = find_function_database(owner, sql := next(iter(args), ""))
        before = 0 if database is None else run(count_writes(database))
        result = original(owner, *args, **options)
        if database is not None and run(count_writes(database)) > before:
            warn_once(OTHER_CONNECTION.format(name_site()))
        check_statement(owner, original.__name__, sql, result)
        return result

    async def execute_async(owner: Any, /, *args: Any, **options: Any) -> Any:
        database = find_function_database(owner, sql := next(iter(args), ""))
        before = 0 if database is None else await count_writes(database)
        result = await original(owner, *args, **options)
        if database is not None and await count_writes(database) > before:
            warn_once(OTHER_CONNECTION.format(name_site()))
        with contextlib.suppress(Exception):  # another task has closed the connection, but the statement has run
            check_statement(owner, original.__name__, sql, result)
        return result

    is_async = any(map(inspect.iscoroutinefunction, (original, inspect.unwrap(original))))
    return functools.wraps(original)(execute_async if is_async else execute)


@functools.cache
def watch_module(name: str) -> None:
    for kind in (getattr(sys.modules[name], one) for one in CLASSES[name]):
        for method in ASYNCPG_METHODS if "asyncpg" in name else METHODS:
            if hasattr(kind, method):
                setattr(kind, method, wrap_method(getattr(kind, method)))


def check_commit(commit: Callable[..., Any], connection: Any, /, *args: Any, **options: Any) -> Any:
    if id(connection) not in enlisted and (known := transactions.get(id(connection))) and known.has_message:
        warn_once(ENDED_BY_DRIVER)
    return commit(connection, *args, **options)


@functools.cache
def watch_commits(kind: type) -> None:
    """Of a class of connections to MariaDB and MySQL, whose begin() commits too."""
    for name in "begin", "commit":
        if hasattr(kind, name) and not inspect.iscoroutinefunction(getattr(kind, name)):
            replace_method(kind, name, check_commit)


@functools.lru_cache(maxsize=100)
def derive_watched_cursor(base: type) -> type:
    methods = {name: wrap_method(getattr(base, name)) for name in PSYCOPG2_METHODS}
    return base if hasattr(base, "_assent") else type(base.__name__, (base,), methods | {"_assent": None})


def watch_cursors(connection: Any) -> Any:
    """Those that a connection of psycopg2 opens from now on.  A subclass of connections may choose its own."""
    extensions = sys.modules["psycopg2.extensions"]
    if type(connection) is extensions.connection and connection.cursor_factory is None:
        connection.cursor_factory = derive_watched_cursor(extensions.cursor)
    return connection


def watch_consumer(local: Local, is_first: bool) -> None:
    """Call it after a block of `consume()`.  A write after a repetition shows at SQLite's next block."""
    if local.has_framework:
        return
    connection, changes = local.database.connection, local.database.count_changes()
    if isinstance(local.database, Psycopg2) and (kind := local.database.find_cursor_class()):
        connection.cursor_factory = derive_watched_cursor(kind)
    skipped_delivery.set(None if is_first or changes is None else (connection, changes))


def check_consumer(local: Local) -> None:
    """Call it before a block of `consume()`."""
    if (skipped := skipped_delivery.get()) and skipped[0] is local.database.connection:
        skipped_delivery.set(None)
        if skipped[1] != local.database.count_changes():
            check_consumer_write("a driver's connection")


@functools.cache
def watch_psycopg2(module: Any) -> None:
    """Its `connect()` may have been imported by name, and calls this private function."""
    replace_method(module, "_connect", lambda connect, *args, **options: watch_cursors(connect(*args, **options)))
    for earlier in gc.get_referrers(codecs.utf_8_encode):  # to which a connection with that encoding refers
        watch_cursors(earlier)


def check_query(query: Callable[..., Any], connection: Any, sql: Any, /, *args: Any, **options: Any) -> Any:
    """On a connection to MariaDB or MySQL, `query()` runs a statement without a cursor."""
    result = query(connection, sql, *args, **options)
    is_other = isinstance(current.get(), Block) and id(connection) not in enlisted
    if is_other and type(sql) is str and WRITE.match(read_start(sql)):
        cursor = types.SimpleNamespace(connection=connection, rowcount=connection.affected_rows(), description=None)
        check_statement(cursor, "query", sql, result)
    return result


def watch_drivers() -> None:
    """Those that the application has imported."""
    if hasattr(psycopg2 := sys.modules.get("psycopg2"), "connect"):  # the last name that its import defines
        watch_psycopg2(psycopg2)
    for name in "pymysql.connections", "MySQLdb.connections":
        replace_if_imported(name, "Connection", "query", check_query)
    for name, classes in CLASSES.items():
        if hasattr(sys.modules.get(name), classes[-1]):  # another thread may still be importing it
            watch_module(name)
