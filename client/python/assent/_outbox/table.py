"""The statements on an outbox table; spec/outbox-table.md describes it."""

import base64
import contextlib
import secrets
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple, Protocol

from .._base import json as _json
from .._base.call import Call
from .._databases.database import Database, read_error_code, suppress_codes
from .._databases.mysql import ER_DENIED, ER_UNUSABLE
from .._databases.postgresql import POSTGRESQL_LOCATION, POSTGRESQL_SERVER, PostgreSql
from .._databases.rows import IN_CALL
from .._errors import Error
from .message import Message

# As in node/databases/identify.c.
MYSQL_LOCATION = "sha2(concat_ws(' ', hex(@@hostname), @@port, hex(@@datadir), hex(database())), 256)"
OWNERS = "assent_outboxes"
COLUMNS = "xid, url, ordering_key, payload, payload_bytes, options, step_options, parent, parent_branch"
POSTGRESQL_VALUES = ", ".join(
    f"cast(? as {'bytea' if name == 'payload_bytes' else 'text'})" for name in COLUMNS.split(", ")
)
# Each row gets the next value of AUTO_INCREMENT.  One that a savepoint has rolled back leaves a row without a message.
STAMP = "insert into {table} (xid, url) {rows} on duplicate key update position = values(position)"
STAMP_ROWS_MAX = 1000
ER_NEWER_THAN_SNAPSHOT = (1412, 159)  # a strict session gets InnoDB's own number
# A plain read would take the transaction's snapshot, and MariaDB refuses to update a row that has changed since.
# Earlier versions of MySQL grant no such lock with SELECT alone.
NO_SNAPSHOT = "/*M! lock in share mode */ /*!80022 for share */"


class Sender(Protocol):
    """The open transaction of a framework."""

    database: Database

    async def query(self, sql: str, *values: object) -> Any:
        """Run a statement with `?` for each value, and return its first row."""

    async def change(self, sql: str, *values: object) -> int:
        """The same, but return the number of rows that it has written."""


def describe_denial(grants: str) -> Error:
    return Error("FORBIDDEN", f"the sender cannot write to its outbox table: grant its account {grants}")


def build_parent_columns(parent: Call | None) -> tuple[str | None, str | None]:
    """The row of an XA branch is visible only after the decision, so it merely follows the other branches."""
    if parent is None:
        return None, None
    branch = IN_CALL * parent._is_in_process + parent.branch
    return (None, parent.xid) if parent.op == "prepare" else (parent.xid, branch or None)


class Table(NamedTuple):
    """What the database's row in `assent_outboxes` says."""

    owners: str  # empty if the table is newer than the snapshot of a transaction on PostgreSQL, which hides that row
    namespace: str
    name: str
    resource: str
    xid_prefix: str
    location: str  # on PostgreSQL, the POSTGRESQL_SERVER at which the recorded location was verified

    async def insert(self, sender: Sender, message: Message, parent: Call | None) -> str | None:
        """Return the row's xid, or None if the connection leads to a copy, or on PostgreSQL to a new owner."""
        suffix = secrets.token_urlsafe(9).replace("-", "0").replace("_", "1")
        xid = message.xid or f"{self.xid_prefix}{int(time.time()) & 0xFFFFFFFF:08x}{suffix}"
        value, fields = message.complete(xid)
        values = (
            xid,
            message.url,
            message.ordering_key,
            value if isinstance(value, str) else None,
            value if isinstance(value, bytes) else None,
            _json.encode(fields) if fields else None,
            _json.encode(message.step_fields) if message.step_fields else None,
            *build_parent_columns(parent),
        )
        insert = f"insert into {self.name} ({COLUMNS})"
        if isinstance(sender.database, PostgreSql):
            if not self.owners:
                await sender.change(f"{insert} values ({POSTGRESQL_VALUES})", *values)
                return xid
            server = POSTGRESQL_SERVER if self.location else "''"
            source = f"from {self.owners} where namespace = ? and xid_prefix = ?"
            sql = f"{insert} select {POSTGRESQL_VALUES} {source} and cast(? as text) = {server}"
            return xid if await sender.change(sql, *values, self.namespace, self.xid_prefix, self.location) else None
        if (found := await check_mysql_location(sender, self.location)) is None:
            return None
        marks, encoded = zip(*map(protect_text, values), strict=True)
        await sender.change(f"{insert} values ({', '.join(marks)})", *encoded)
        if found[0]:  # the application may still read it
            await sender.database.execute("do last_insert_id(?)", found[0])
        return xid


async def check_mysql_location(sender: Sender, location: str) -> Any:
    """Return a row with the last generated id, or None in another database.  It reads no table."""
    return await sender.query(f"select last_insert_id() from dual where {MYSQL_LOCATION} = ?", location)


def protect_text(value: object) -> tuple[str, object]:
    """Return a placeholder and its value.  MySQL replaces the characters that a connection's set lacks with '?'."""
    if isinstance(value, str) and not value.isascii():
        return "convert(from_base64(?) using utf8mb4)", base64.b64encode(value.encode()).decode()
    if isinstance(value, bytes):  # aiomysql cannot escape them with a recent PyMySQL
        return "from_base64(?)", base64.b64encode(value).decode()
    return "?", value


async def find_postgresql_owners(sender: Sender, created: str | None) -> str | None:
    """Without an error, which would end the transaction."""
    name = f"{created.rpartition('.')[0]}.{OWNERS}" if created and "." in created else OWNERS
    found = await sender.query(
        "select pg_catalog.concat(cast(relnamespace as regnamespace), '.', relname), "
        "pg_catalog.has_table_privilege(oid, 'select') "
        "from pg_catalog.pg_class where oid = pg_catalog.to_regclass(cast(? as text))",
        name,
    )
    if found and not found[1]:
        raise describe_denial(f"SELECT on {found[0]}")
    return str(found[0]) if found else None


async def read_table(sender: Sender, namespace: str, created: str | None) -> Table | None:
    """Find the namespace's table in the sender's database.  `created` is its name, if the cluster has given that."""
    select = "select table_name, resource, xid_prefix"
    if isinstance(sender.database, PostgreSql):
        if not (owners := await find_postgresql_owners(sender, created)):
            return None
        may_insert = "pg_catalog.has_table_privilege(pg_catalog.to_regclass(table_name), 'insert')"
        row = await sender.query(f"{select}, location, {may_insert} from {owners} where namespace = ?", namespace)
        if row and row[4] is False:
            raise describe_denial(f"INSERT on {row[0]}")
        if not row or not row[4]:
            return None
        verify = f"select {POSTGRESQL_SERVER} where {POSTGRESQL_LOCATION} = cast(? as text)"
        server = await sender.query(verify, row[3]) if row[3] else [""]
        return Table(owners, namespace, row[0], row[1], row[2], server[0]) if server else None
    row = None
    with translate_denial(created), suppress_codes(*ER_UNUSABLE):
        sql = f"{select}, coalesce(nullif(location, ''), {MYSQL_LOCATION}) from {OWNERS} where namespace = ?"
        if found := await sender.query(f"{sql} {NO_SNAPSHOT}", namespace):
            await check_mysql_privileges(sender, found[0])
            row = found
    return Table(OWNERS, namespace, *row) if row else None


@contextlib.contextmanager
def translate_denial(table: str | None) -> Iterator[None]:
    try:
        yield
    except Exception as error:
        if read_error_code(error) not in ER_DENIED:
            raise
        grants = f"SELECT on {OWNERS}, and SELECT, INSERT and UPDATE on {table or 'its table'}"
        raise describe_denial(grants) from error


async def check_mysql_privileges(sender: Sender, table: str) -> None:
    """Those that the commit needs, and a start during an outage.  It touches no row."""
    await sender.query(f"select 1 from {OWNERS} where false")
    await sender.database.execute(STAMP.format(table=table, rows="select '', '' from dual where false"))


async def find_created_table(sender: Sender, namespace: str, created: Mapping[str, Any]) -> Table | None:
    """The table that the cluster has just named, if it is in the sender's database."""
    name, resource, prefix = created["table"], created["resource"], created["xidPrefix"]
    is_postgresql = isinstance(sender.database, PostgreSql)
    if not is_postgresql and (location := created.get("location")):
        if await check_mysql_location(sender, location) is None:
            return None
        with translate_denial(name):
            await check_mysql_privileges(sender, name)
        return Table(OWNERS, namespace, name, resource, prefix, location)
    if (table := await read_table(sender, namespace, name)) is not None and table.xid_prefix == prefix:
        return table
    is_new = is_postgresql and await is_newer_than_snapshot(sender, name)
    return Table("", namespace, name, resource, prefix, "") if is_new else None


async def is_newer_than_snapshot(sender: Sender, table: str) -> bool:
    """Whether PostgreSQL has got the table during this transaction, as with an application's first send."""
    found = await sender.query(
        "select pg_catalog.has_table_privilege(id, 'insert') from pg_catalog.to_regclass(cast(? as text)) id "
        "where id is not null and not exists (select from pg_catalog.pg_class where oid = id)",
        table,
    )
    if found and not found[0]:
        raise describe_denial(f"INSERT on {table}")
    return found is not None


async def stamp_rows(database: Database, table: str, xids: Sequence[str]) -> None:
    """On MariaDB and MySQL, give the rows their final positions.  PostgreSQL has a deferred trigger for that."""
    for start in range(0, len(xids), STAMP_ROWS_MAX):
        part = xids[start : start + STAMP_ROWS_MAX]
        rows = "values " + ", ".join(["(?, 'void:')"] * len(part))
        try:
            await database.execute(STAMP.format(table=table, rows=rows), *part)
        except Exception as error:
            if read_error_code(error) not in ER_NEWER_THAN_SNAPSHOT:
                raise
            # Such a transaction can insert, but not find its rows again.  The leader gives them the positions of these.
            await database.execute(f"insert into {table} (ordering_key, url) {rows}", *part)
