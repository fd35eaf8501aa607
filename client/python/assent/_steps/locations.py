"""The identity of a database with steps, which a process reads once and then only verifies."""

import json
from collections.abc import Mapping
from typing import Any, NamedTuple

from .._base import clock
from .._databases import rows as _rows
from .._databases.database import Database, read_error_code
from .._databases.mysql import ER_DENIED
from .._databases.rows import IDENTITY_KEY, check_table, create_identity, lock_sqlite
from .._errors import add_note
from .._participants.guarded_block import run_alone

TENANT = "tenantSchema"  # in a payload
LOCATIONS_MAX = 10_000
INSUFFICIENT_PRIVILEGE = "42501"
DENIED = (
    "steps need the table {0}: let the account create it, or if it has another owner, run: "
    "grant select, insert, update, delete on {0} to ACCOUNT"
)


class MissingIdentity(Exception):
    """No step of this cluster has run in the database yet."""


class Location(NamedTuple):
    identity: str
    condition: str  # in SQL: the name of the guard's table still leads to the same one
    read_at: float
    has_result_column: bool


def name_cluster_row(cluster: str) -> tuple[str, str]:
    """Its token is the Unix time since which the cluster needs guard rows."""
    return IDENTITY_KEY[0], f"cluster {cluster}"


def explain_denial(error: Exception, table: str) -> None:
    if read_error_code(error) in (INSUFFICIENT_PRIVILEGE, *ER_DENIED):
        add_note(error, DENIED.format(table))


async def read_location(database: Database, table: str, cluster: str, may_lock: bool = True) -> Location | None:
    """None unless the table has an identity, and a row of `cluster` if that is not empty."""
    await lock_sqlite(database, table)
    branches = IDENTITY_KEY[1], name_cluster_row(cluster)[1] if cluster else IDENTITY_KEY[1]
    place = database.PLACE.format(table=table)
    lock = database.NO_SNAPSHOT * may_lock
    # In a table without that column, `result` refers to the outer query.
    has_column = f"(select 1 from {table} i where i.xid = t.xid and i.branch = t.branch and result is null{lock})"
    source = f"{table} t, (select 1 as result) r where xid = ? and branch in (?, ?) order by branch desc"
    rows = await database.fetch(
        f"select token, {place}, {has_column} as c from {source}{lock}", IDENTITY_KEY[0], *branches
    )
    if len(rows) < len(set(branches)):
        return None
    token, found, column = rows[0]
    condition = f"{place} = '{found.decode() if isinstance(found, bytes) else found}'"
    return Location(str(token), condition, clock.monotonic(), column is not None)


async def write_location(database: Database, table: str, cluster: str) -> None:
    await create_identity(database, table)
    if cluster:
        await database.execute(database.UPSERT.format(table=table), *name_cluster_row(cluster), 0, 0)


async def create_location(handle: object, table: str, cluster: str, has_table: bool) -> None:
    """In transactions of its own."""
    try:
        if not has_table:
            async with run_alone(handle) as database:  # it only reads if another call has created the table
                await database.create_guard_table(table)
        async with run_alone(handle) as database:
            await check_table(database, table)
            await write_location(database, table, cluster)
    except Exception as error:
        explain_denial(error, table)
        raise


class Locations:
    """A connection's address and the declared tenant choose an entry.  Only its condition proves that it applies."""

    def __init__(self) -> None:
        self._known: dict[object, Location] = {}
        self._identities: dict[object, str] = {}  # empty for a key that has led to several databases

    @staticmethod
    def make_key(peer: object, table: str, cluster: str, payload: Mapping[str, Any]) -> object:
        """None without a `peer`, which says where the connection leads."""
        if peer is None:
            return None
        return peer, table, cluster, payload.get(TENANT), json.dumps(context) if (context := payload["context"]) else ""

    def find(self, key: object) -> Location | None:
        known = self._known.get(key)
        return known if known is not None and clock.monotonic() < known.read_at + _rows.CHECK_SECONDS else None

    def add(self, key: object, location: Location) -> None:
        if len(self._known) >= LOCATIONS_MAX:
            self._known.clear()
        if key is not None:
            self._known[key] = location
            self.record_identity(key, location.identity)

    def record_identity(self, key: object, identity: str) -> None:
        if len(self._identities) >= LOCATIONS_MAX:
            self._identities.clear()
        if self._identities.setdefault(key, identity) != identity:
            self._identities[key] = ""

    def predict_identity(self, key: object) -> str:
        """The only one to which `key` has ever led, or nothing."""
        return self._identities.get(key, "")

    def forget(self) -> None:
        self._known.clear()
