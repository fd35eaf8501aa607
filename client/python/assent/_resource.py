"""Checks that the cluster could finish a branch on the application's connection if the application died."""

import time
from collections.abc import Mapping
from typing import Any

from ._database import Database
from ._errors import Error
from ._transport import Transport, quote

CACHE_SECONDS = 60.0

# PostgreSQL lets only a superuser or the role that prepared a branch finish it, and only in the same database.
# A registered name that the server does not have may be a pooler's alias.
ACCESS = """
select current_user::text, current_database()::text,
    exists (select from pg_catalog.pg_roles r where rolname = ?::text and (
        rolname = current_user or rolsuper or exists (
            select from pg_catalog.pg_db_role_setting
            where setrole = r.oid and 'role=' || current_user = any (setconfig)))),
    not exists (select from pg_catalog.pg_database where datname = ?::text and datname <> current_database())
"""


async def fetch_resource(transport: Transport, name: str) -> Mapping[str, Any]:
    expiry, resource = transport.resources.get(name, (0.0, {}))
    if time.monotonic() >= expiry:
        resource = await transport.request("GET", f"resource/{quote(name)}/kind", {})
        transport.resources[name] = time.monotonic() + CACHE_SECONDS, resource
    return resource


def quote_name(name: str) -> str:
    return '"' + name.replace('"', '""') + '"'


async def check_kind(transport: Transport, name: str, database: Database) -> None:
    kind = (await fetch_resource(transport, name))["kind"]
    if kind not in (*database.KINDS, "application"):
        transport.resources.pop(name, None)
        raise Error("INVALID", f"{name} is registered as {kind}, but the connection is to another kind of database")


async def check_access(transport: Transport, name: str, database: Database) -> None:
    """Call it after the work, which may have changed the role."""
    resource = await fetch_resource(transport, name)
    if resource["kind"] != "postgresql" or "user" not in resource:  # nodes before 0.3.0 do not report it
        return
    row = await database.execute(ACCESS, resource["user"], resource["database"])
    assert row is not None
    role, current, may_finish, is_registered = row
    if is_registered and (may_finish or not database.prepared_id):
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
