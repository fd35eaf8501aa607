"""Finds the `Database` for a driver's connection.  No driver is imported before one of its connections is seen."""

from .._base.blocking import is_blocking
from .._base.integrations import list_classes
from .database import Database
from .mysql import MySql
from .postgresql import Asyncpg, Psycopg, Psycopg2
from .sqlite import Sqlite

DRIVERS: dict[tuple[str, str], tuple[type[Database], bool]] = {
    ("psycopg", "Connection"): (Psycopg, False),
    ("psycopg", "AsyncConnection"): (Psycopg, True),
    ("psycopg2", "connection"): (Psycopg2, False),
    ("asyncpg", "Connection"): (Asyncpg, True),
    ("asyncpg", "PoolConnectionProxy"): (Asyncpg, True),
    ("pymysql", "Connection"): (MySql, False),
    ("MySQLdb", "Connection"): (MySql, False),
    ("aiomysql", "Connection"): (MySql, True),
    ("sqlite3", "Connection"): (Sqlite, False),
}


def is_connection(candidate: object) -> bool:
    return any(name in DRIVERS for name in list_classes(candidate))


def wrap_connection(connection: object) -> Database:
    """Nothing is sent."""
    driver = next((DRIVERS[name] for name in list_classes(connection) if name in DRIVERS), None)
    if driver is None:
        raise TypeError(
            f"{'.'.join(list_classes(connection)[0])} is not supported: pass a connection of psycopg, psycopg2, "
            "asyncpg, PyMySQL, mysqlclient, aiomysql or sqlite3; or over one of them a SQLAlchemy session or "
            "connection, or the alias of a Django database"
        )
    kind, is_async = driver
    if is_async and is_blocking.get():
        raise TypeError("an asyncio connection needs AsyncClient or AsyncGuard")
    return kind(connection, is_async)
