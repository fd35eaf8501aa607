"""Asks a database what a statement may reach without naming it.  Nothing is cached, so a new object counts at once."""

import collections
import contextlib
from collections.abc import Sequence
from typing import Any

from .._base.integrations import list_classes
from .._base.scope import Scope, enter_scope
from .._databases.database import Database
from .._databases.foreign import query
from .._databases.local import Local
from .._databases.sql_text import WORD
from .._databases.tables import ANY
from .sql_patterns import LOCKED_TABLE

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
KEEPS_SNAPSHOT = "select 1 as assent_found where pg_catalog.current_setting('transaction_isolation') not like ?"
# The counts may include the session's transactions of the last second.
CHANGED_TABLES = """
    select 1 from pg_catalog.pg_locks join pg_catalog.pg_class c on c.oid = relation
    where pid = pg_backend_pid() and mode not in ('AccessShareLock', 'RowShareLock') and relname !~ ?
        and (relkind = 'f' or not current_setting('track_counts')::bool or relkind = 'r' and
            pg_stat_get_xact_tuples_inserted(c.oid) + pg_stat_get_xact_tuples_updated(c.oid)
            + pg_stat_get_xact_tuples_deleted(c.oid) > 0)
"""

Views = dict[str, set[str]]  # the names that each stands for, with its own.  ANY if one is unknown


def takes_snapshot(local: Local) -> bool:
    """Whether a query of the catalog does, as on MySQL.  That hides the work of a later lock's previous holder."""
    database = local.database
    return bool(database.KINDS) and not database.HAS_SETTINGS and "MariaDB" not in database.connection.get_server_info()


def can_connect(local: Local) -> bool:
    """Whether `run_aside()` is sure to get another connection."""
    pool = getattr(getattr(local.owner, "engine", None), "pool", None)
    return local.has_framework and ("sqlalchemy", "StaticPool") not in list_classes(pool)


async def read_catalog(local: Local, sql: str, value: str) -> Sequence[Sequence[Any]]:
    database, rows = local.database, list[Sequence[Any]]()
    sql = sql.format("<> ?" if database.HAS_SETTINGS else "in (database(), ?)")
    if takes_snapshot(local) and can_connect(local):
        name = (await database.fetch("select database()"))[0][0]  # the application may have sent USE

        def read(other: Any) -> None:
            query(other, f"use `{name.replace('`', '``')}`")
            rows.extend(query(other, sql.replace("?", f"'{value}'")))

        with contextlib.suppress(Exception), enter_scope(Scope()):  # the server may have no connection left
            await local.run_aside(read)
            return rows
    return await database.fetch(sql, value)


async def has_indirect_objects(local: Local) -> bool:
    """Routines, triggers, cascades, or a table whose name is not one word."""
    sql = INDIRECT_OBJECTS.format("current_schema()" if local.database.HAS_SETTINGS else "database()")
    if await read_catalog(local, sql, "assent"):
        return True
    return not all(WORD.fullmatch(row[0]) for row in await read_catalog(local, TABLES, ""))


async def list_views(local: Local) -> Views:
    found: Views = {}
    sql = VIEW_DEPENDENCIES if local.database.HAS_SETTINGS else VIEWS
    for view, text in await read_catalog(local, sql, "") if local.database.KINDS else ():
        tables = LOCKED_TABLE.findall(text.replace("(", " ").replace("straight_join", "join"))
        found.setdefault(view, {view}).update(tables or [ANY])
    for view, shown in found.items():  # Warshall's transitive closure
        shown.discard("select")  # of a derived table
        for outer in [one for one in found.values() if view in one]:
            outer |= shown
    return found


async def list_unique_keys(local: Local, table: str) -> list[set[str]]:
    keys = collections.defaultdict[object, set[str]](set)
    for schema, constraint, column in await read_catalog(local, KEYS.format(table), ""):
        keys[schema, constraint].add(column)
    return list(keys.values())


async def has_no_changes(database: Database) -> bool:
    """Whether the server knows that the transaction has changed no row of the application."""
    with contextlib.suppress(Exception):
        return database.HAS_SETTINGS and await database.execute(CHANGED_TABLES, "^assent_") is None
    return False


async def is_above_read_committed(database: Database) -> bool:
    """Of PostgreSQL."""
    return database.HAS_SETTINGS and await database.execute(KEEPS_SNAPSHOT, "read %") is not None
