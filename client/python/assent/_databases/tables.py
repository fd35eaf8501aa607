"""The tables that the parts of a global transaction have changed, which travel with its requests and votes.

Each request or step is a separate transaction in the database, and does not see the uncommitted writes of the others.
A header names their tables by checksums.
"""

import functools
import itertools
import re
import zlib
from collections.abc import Sequence

from .commit_order import Locks
from .sql_text import WRITE
lazy from .local import Local

TABLES_HEADER = "Assent-Written-Tables"
TABLES_MAX = 200
ANY = "*"
SOME = ""  # accompanies each table, so that a database with writes can be recognized
DATA_STATEMENT = re.compile(r"\b(?:select|insert|replace|merge|update|delete|call|copy)\b")
PREFIX_CHARACTERS = 4000  # only values follow
RELATIONS = "select lower(relname) from pg_catalog.pg_class where relkind in ('r', 'p', 'f', 'v') and relname <> ?"


def hash_table(resource: str, table: str) -> str:
    return format(zlib.crc32(f"{resource}/{table}".encode(errors="replace")), "08x")


def has_writes(hashes: set[str], resource: str) -> bool:
    return not hashes.isdisjoint((ANY, hash_table(resource, ANY), hash_table(resource, SOME)))


def list_written(text: str) -> set[str] | None:
    """The tables that a statement in lower case changes.  None unless it uses the application's data."""
    if not DATA_STATEMENT.search(text) and not text.startswith("lock "):
        return None
    named = () if text.startswith("select") and ";" not in text else WRITE.findall(text)
    written = {table for table in named if not table.startswith("assent_")}
    return written if written or ("assent_" not in text and "pg_catalog." not in text) else None


class Tables:
    """What a request or the outermost block knows of the transaction's writes."""

    def __init__(self) -> None:
        self.unseen: set[str] = set()
        self.written: set[tuple[str, str]] = set()  # by the name of a database
        self._voted: set[str] = set()  # those of the unseen writes that its own requests have made

    def add_unseen(self, header: str | None, is_vote: bool = False) -> None:
        hashes = set(re.findall(r"[0-9a-f]{8}|\*", header or ""))
        self.unseen |= hashes
        self._voted.update(hashes if is_vote else ())

    def list_hashes(self, is_response: bool = False) -> set[str]:
        """A response leaves out the caller's writes, or the caller would take them for those of another branch."""
        own = {hash_table(name, one) for name, table in self.written for one in (table, SOME)}
        return own | (self._voted if is_response else self.unseen)

    def format_header(self, is_response: bool = False) -> dict[str, str]:
        hashes = self.list_hashes(is_response)
        return {TABLES_HEADER: ",".join(sorted(hashes)) if len(hashes) <= TABLES_MAX else ANY} if hashes else {}

    async def hides_write(self, local: Local, resource: str) -> bool:
        """Whether another part of the transaction has written there.  For PostgreSQL, Java lists only the tables."""
        if not self.unseen:
            return False
        if local.database.HAS_SETTINGS and not has_writes(self.unseen, resource):
            tables = {hash_table(resource, row[0]) for row in await local.database.fetch(RELATIONS, "")}
            if tables & self.unseen:
                self.unseen |= {hash_table(name, SOME) for name in (resource, local.name_database())}
        return has_writes(self.unseen, resource)

    def watch(self, local: Local, locks: Locks) -> None:
        """Follow the statements of a branch."""
        assert local.markers is not None
        local.markers.observers.append(functools.partial(self._observe, (locks.resource, local.name_database()), locks))

    def _observe(self, names: Sequence[str], locks: Locks, sql: str) -> None:
        text = sql[:PREFIX_CHARACTERS].lower().lstrip()
        if (written := list_written(text)) is None:
            return
        locks.observe(text, written)
        self.written.update(itertools.product(names, [ANY] if text.startswith("call ") else written))
