"""Checks that the cluster could finish a branch on the application's connection if the application died."""

from collections.abc import Mapping
from typing import Any, Literal

from .._base import clock
from .._base.scope import warn_once
from .._errors import Error
from .._protocol.transport import Transport, quote
from .database import MISSING_TABLE, Database, read_error_code
from .mysql import ER_DENIED, ER_UNUSABLE, MySql
from .postgresql import POSTGRESQL_LOCATION, POSTGRESQL_SERVER

CACHE_SECONDS = 60.0
IDENTITY_TABLE = "assent_database"
ER_NO_DB_ERROR = 1046

# PostgreSQL lets only a superuser or the role that prepared a branch finish it, and only in the same database.
# A registered name that the server does not have may be a pooler's alias.
ACCESS = f"""
select current_user::text, current_database()::text,
    exists (select from pg_catalog.pg_roles r where rolname = ?::text and (
        rolname = current_user or rolsuper or exists (
            select from pg_catalog.pg_db_role_setting
            where setrole = r.oid and 'role=' || current_user = any (setconfig)))),
    not exists (select from pg_catalog.pg_database where datname = ?::text and datname <> current_database()),
    {POSTGRESQL_SERVER}
"""
# A missing privilege would fail the transaction.
PRIVILEGES = """
select pg_catalog.has_function_privilege('pg_catalog.pg_control_system()', 'execute'),
    pg_catalog.has_table_privilege(pg_catalog.to_regclass(?::text), 'select')
"""
OTHER_DATABASE = (
    "this connection leads to another server or database than the one that is registered as {}, so the cluster could "
    "neither finish nor undo its branch: correct the address or the registration"
)
UNKNOWN_DATABASE = (
    "cannot verify that this connection leads to the database that is registered as {}: grant its account SELECT on "
    + IDENTITY_TABLE
)
VERIFIED_MAX = 1000

# "moved": only the location is known to differ, as after a restore.  "unknown": a privilege is missing.
# "later": the table is newer than the transaction's snapshot.
Finding = Literal["same", "other", "moved", "unknown", "later"]

# The servers at which a connection has found a registration's identity or location.
verified: set[tuple[object, ...]] = set()


async def fetch_resource(transport: Transport, name: str) -> Mapping[str, Any]:
    expiry, resource = transport.resources.get(name, (0.0, {}))
    if clock.monotonic() >= expiry:
        resource = await transport.request("GET", f"resource/{quote(name)}/kind", {})
        transport.resources[name] = clock.monotonic() + CACHE_SECONDS, resource
    return resource


def quote_name(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


async def check_kind(transport: Transport, name: str, database: Database) -> None:
    kind = (await fetch_resource(transport, name))["kind"]
    if kind not in (*database.KINDS, "application"):
        transport.resources.pop(name, None)
        raise Error("INVALID", f"{name} is registered as {kind}, but the connection is to another kind of database")


async def compare_identity(database: Database, table: str, identity: str) -> Finding:
    try:
        is_same = await database.execute(f"select 1 from {table} where id = 1 and identity = ?", identity)
    except Exception as error:
        if database.HAS_SETTINGS or read_error_code(error) not in (*ER_DENIED, *ER_UNUSABLE, ER_NO_DB_ERROR):
            raise
        if read_error_code(error) in ER_DENIED:
            return "unknown"
        return "other" if read_error_code(error) in (*MISSING_TABLE, ER_NO_DB_ERROR) else "later"
    return "same" if is_same else "other"


async def compare_database(database: Database, resource: Mapping[str, Any]) -> Finding:
    if not (identity := resource.get("identity")):
        return "same"
    if database.HAS_SETTINGS:
        may_locate, may_identify = await database.execute(PRIVILEGES, IDENTITY_TABLE) or (False, False)
        sql, location = f"select 1 where {POSTGRESQL_LOCATION} = cast(? as text)", resource.get("location")
        if not location or (may_locate and await database.execute(sql, location)):
            return "same"
        if may_identify:
            return await compare_identity(database, IDENTITY_TABLE, identity)
        return "moved" if may_locate else "unknown"
    finding = await compare_identity(database, IDENTITY_TABLE, identity)
    if finding in ("other", "unknown") and database.prepared_id:  # XA is server-wide
        sql = "select table_schema from information_schema.tables where table_name = ?"
        for (schema,) in await database.fetch(sql, IDENTITY_TABLE):
            table = f"`{schema.replace('`', '``')}`.{IDENTITY_TABLE}"
            if (found := await compare_identity(database, table, identity)) in ("same", "later"):
                return found
    return finding


async def check_database(
    transport: Transport, name: str, resource: Mapping[str, Any], database: Database, server: object
) -> None:
    """`server` stands for the connection's database.  An XA branch needs the cluster only after a failure."""
    known = server, name, resource.get("identity"), resource.get("location"), bool(database.prepared_id)
    if known in verified:
        return
    if (finding := await compare_database(database, resource)) in ("other", "moved"):
        transport.resources.pop(name, None)  # the registration may have changed
        finding = await compare_database(database, await fetch_resource(transport, name))
    if finding == "later":
        return
    if finding == "other" and not database.prepared_id:
        raise Error("INVALID", OTHER_DATABASE.format(name))
    if finding != "same":
        warn_once((UNKNOWN_DATABASE if finding == "unknown" else OTHER_DATABASE).format(name))
    if len(verified) >= VERIFIED_MAX:
        verified.clear()
    verified.add(known)


async def check_access(transport: Transport, name: str, database: Database) -> None:
    """Call it after the work, which may have changed the role."""
    resource = await fetch_resource(transport, name)
    if resource["kind"] in MySql.KINDS:
        server = database.connection.get_host_info(), database.connection.port, database.get_name()
        await check_database(transport, name, resource, database, server)
    if resource["kind"] != "postgresql":
        return
    row = await database.execute(ACCESS, resource["user"], resource["database"])
    if row is None:
        raise Error("INVALID", f"a pipeline at {name} would hide the errors of the commit: end it inside the block")
    role, current, may_finish, is_registered, started = row
    if is_registered and (may_finish or not database.prepared_id):
        await check_database(transport, name, resource, database, started)
        return
    transport.resources.pop(name, None)  # the remedy may be a new registration
    if not is_registered:
        raise Error(
            "INVALID",
            f"{name} is registered as the database {quote_name(resource['database'])}, but this connection is to "
            f"{quote_name(current)}, where the cluster could not finish a branch",
        )
    ours, theirs = quote_name(resource["user"]), quote_name(role)
    raise Error(
        "FORBIDDEN",
        f"the cluster logs in to {name} as {ours} and could not finish a branch of the role {theirs} after a crash. "
        f"Register {name} with user={role}, or run: GRANT {ours} TO {theirs}; ALTER ROLE {theirs} SET role = {ours}",
    )
