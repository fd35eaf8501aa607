"""Tells a node how to reach the database to which a test is connected."""

from typing import Any

from .._databases.postgresql import PostgreSql
from .._outbox.outbox import FrameworkSender
from .._steps.steps import all_steps

POSTGRESQL_PORT, MYSQL_PORT = 5432, 3306


def read_text(value: object) -> str:
    return value.decode() if isinstance(value, bytes) else str(value)


async def describe_database(sender: FrameworkSender) -> tuple[dict[str, Any], str]:
    """Return the fields of its registration, and the password."""
    host, port, password = sender.read_login()
    if isinstance(sender.database, PostgreSql):
        kind, row = "postgresql", await sender.query("select current_database(), session_user, current_setting('port')")
        if info := getattr(sender.database.connection, "info", None):  # psycopg's, with the defaults of libpq
            host, port, password = info.host, info.port, info.password
        port = int(port or row[2])
        is_socket = str(host).startswith("/")
        address = host if is_socket and port == POSTGRESQL_PORT else format_address(None if is_socket else host, port)
    else:
        row = await sender.query("select database(), substring_index(user(), '@', 1), version(), @@socket")
        kind = "mariadb" if "MariaDB" in read_text(row[2]) else "mysql"
        is_socket = str(host).startswith("/") or (not host and not port)
        address = host or read_text(row[3]) if is_socket else format_address(host, int(port or MYSQL_PORT))
    fields = {"kind": kind, "address": address, "database": read_text(row[0]), "user": read_text(row[1])}
    return fields | {"tls": "prefer", "sharedWith": "*"}, password or ""


def name_database(address: str, database: str) -> str:
    return f"the database {database} at {address}"


def list_databases() -> set[str]:
    """Those of the engines that have steps, as far as their URLs tell.  A test may use them before its first send."""
    urls: list[Any] = [getattr(steps._get_database().get_engine(), "url", None) for steps in list(all_steps)]
    servers = [url for url in urls if url is not None and url.get_backend_name() != "sqlite"]
    return {name_database(format_address(url.host, url.port or 0), url.database) for url in servers}


def format_address(host: str | None, port: int) -> str:
    return f"[{host}]:{port}" if host and ":" in host else f"{host or 'localhost'}:{port}"
