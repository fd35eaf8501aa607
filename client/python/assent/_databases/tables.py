"""The tables that the parts of a global transaction have changed, which travel with its requests and votes.

Each request or step is a separate transaction in the database, and does not see the uncommitted writes of the others.
A header names their tables by checksums.
"""

import functools
import itertools
import re
import sys
import traceback
import zlib
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, Literal, cast, get_args

from .._base.inspection import load_diagnostics
from .._base.scope import warn_once
from .commit_order import Locks
from .savepoints import find_scope
from .sql_text import LOCKING_READ, WORD, WRITE, strip_values

if TYPE_CHECKING:
    from .local import Local

Policy = Literal["warn", "refuse", "allow"]

TABLES_HEADER = "Assent-Written-Tables"
TABLES_MAX = 200
ANY = "*"
SOME = ""  # accompanies each table, so that a database with writes can be recognized
DATA_STATEMENT = re.compile(r"\b(?:select|insert|replace|merge|update|delete|call|copy)\b")
PREFIX_CHARACTERS = 4000  # only values follow
# The modules and functions in which Django looks for a row with the value of a unique field.
UNIQUE_CHECKS = ("django.db.models.base", "_perform_unique_checks"), ("django.db.models.constraints", "validate")
RELATIONS = "select lower(relname) from pg_catalog.pg_class where relkind in ('r', 'p', 'f', 'v') and relname <> ?"
UNSEEN = (
    "a statement{} uses {}, which another request or branch of the same transaction has changed, and does not see that "
    "change: do both in one request, or both in steps"
)
DECLARATION = '.  If that is harmless, set unseen_writes or ASSENT_UNSEEN_WRITES to "allow"'


def check_policy(policy: object) -> Policy:
    if policy == "refuse":
        load_diagnostics(policy)
    if policy not in get_args(Policy):
        raise ValueError(f'the setting for unseen writes must be "warn", "refuse" or "allow", not {policy!r}')
    return cast(Policy, policy)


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


def is_unique_check() -> bool:
    """If another request has inserted the value that a form finds to be free, the form's write waits and fails."""
    frames = traceback.walk_stack(sys._getframe())
    return any((frame.f_globals.get("__name__"), frame.f_code.co_name) in UNIQUE_CHECKS for frame, _ in frames)


class Tables:
    """What a request, a step or the outermost block knows of the transaction's writes."""

    def __init__(self, enclosing: "Tables | None" = None) -> None:
        """A step does not see the writes of the `enclosing` block either."""
        self.policy: Policy = "warn" if enclosing is None else enclosing.policy
        self.unseen: set[str] = set() if enclosing is None else enclosing.list_hashes()
        self.written: set[tuple[str, str]] = set()  # by the name of a database
        self.inspection: Any = None  # the state of the diagnostics, whose checks then replace the warning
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

    async def hides_write(self, local: "Local", resource: str) -> bool:
        """Whether another part of the transaction has written there.  For PostgreSQL, Java lists only the tables."""
        if self.policy == "allow" or not self.unseen:
            return False
        if local.database.HAS_SETTINGS and not has_writes(self.unseen, resource):
            tables = {hash_table(resource, row[0]) for row in await local.database.fetch(RELATIONS, "")}
            if tables & self.unseen:
                self.unseen |= {hash_table(name, SOME) for name in (resource, local.name_database())}
        return has_writes(self.unseen, resource)

    def watch(self, local: "Local", locks: Locks | None = None) -> None:
        """Follow the statements of a branch, which has `locks`, or of a step."""
        assert local.markers is not None
        names = (*([locks.resource] if locks else []), local.name_database())
        local.markers.observers.append(functools.partial(self._observe, names, locks))

    def _observe(self, names: Sequence[str], locks: Locks | None, sql: str) -> None:
        """Of the database's names, the first is the most exact."""
        text = (strip_values(sql) if self.unseen else sql[:PREFIX_CHARACTERS]).lower().lstrip()
        if (written := list_written(text)) is None:
            return
        if locks is not None:
            locks.observe(text, written)
        self.written.update(itertools.product(names, [ANY] if text.startswith("call ") else written))
        may_miss = self.unseen and self.policy != "allow" and self.inspection is None and not written
        if may_miss and text.startswith(("select", "with")) and not LOCKING_READ.search(text):
            missed = [word for word in WORD.findall(text) if hash_table(names[0], word) in self.unseen]
            if missed and find_scope() is not None and not is_unique_check():
                warn_once(UNSEEN.format("", f"the table {missed[0]} at {names[0]}") + DECLARATION)
