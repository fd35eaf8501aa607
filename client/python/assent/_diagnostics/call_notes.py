"""What a guarded call leaves for a later call of its branch, which another process may serve.

A step keeps its note in the token of its guard row.  Other tokens are fencing tokens, so their note is a further row.
"""

import collections
import hashlib
import zlib

from .._base.call import Call, make_scoped_key
from .._base.scope import report_doubt
from .._databases.database import Database
from .._databases.rows import CONFIRMED

CHECKSUM = (1 << 32) - 1  # of an action's request, or of a consumer's functions
HAS_REQUEST = 1 << 32
HAS_HOOKS = 1 << 62
RECORDED_CALLS = 1000  # of each kind, because a record costs a round trip
KEPT_REQUEST = (
    "{} has sent a request to another service, and its compensation sends none.  If that request has changed data, "
    "undo it too; otherwise send it in assent.outside()"
)
KEPT_HOOK = (
    "{} runs a hook such as on_commit() after its own commit, and its compensation has none, so a write, task or mail "
    "of that hook stays: use the outbox or a confirm"
)

recorded = collections.Counter[object]()


def admit_record(kind: object) -> bool:
    if is_admitted := recorded[kind] < RECORDED_CALLS:
        recorded[kind] += 1
    return is_admitted


def compute_checksum(text: str, body: bytes = b"") -> int:
    return zlib.crc32(body, zlib.crc32(f"{text}\n".encode(errors="replace"))) or 1


def name_note(call: Call) -> tuple[str, str]:
    key = make_scoped_key(call) if call.incarnation or call.token else call.xid
    return key, f"!note-{hashlib.sha256(call.branch.encode()).hexdigest()[:16]}"


async def write_note(database: Database, table: str, call: Call, note: int) -> None:
    await database.execute(database.UPSERT.format(table=table), *name_note(call), CONFIRMED, note)


async def read_note(database: Database, table: str, call: Call) -> int:
    """Call it after the application's work, whose snapshot it would otherwise fix."""
    row = await database.execute(f"select token from {table} where xid = ? and branch = ?", *name_note(call))
    return int(row[0]) if row else 0


def compare_effects(action: str, done: int, undone: int) -> None:
    """Those outside the database, by the notes of an action and its compensation."""
    for effect, warning in (HAS_REQUEST, KEPT_REQUEST), (HAS_HOOKS, KEPT_HOOK):
        if done & effect and not undone & effect:
            report_doubt(warning.format(action))
