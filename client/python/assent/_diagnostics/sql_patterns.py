"""What the diagnostics infer from the text of a statement."""

import itertools
import re

from .._databases.sql_text import LOCKING_READ, NAME, WORD, WRITE

CATALOG_QUERY = re.compile(r"^\s*(?:show|describe)\b|\b(?:pg_catalog\.pg_|information_schema\.)", re.IGNORECASE)
# These are for text in lower case.
SETS_ISOLATION = re.compile(
    r"set\s+(?:session\s+|@@(?:session\.)?)?(?:transaction\s+isolation|(?:tx|transaction)_isolation)"
)
JOINED_UPDATE = re.compile(r"update\b[^=]*?(?:,|\bjoin\b)")  # MySQL counts the rows of all its tables together
LOCKED_TABLE = re.compile(rf"\b(?:from|join)\s+{NAME}")
WIDENING_WORDS = {"select", "from", "join", "using", "or", "xor", "not", "any", "some", "case", "skip"}
# Without a query in it, a statement that begins with one of these reads no rows, or waits for their writers.
ROWLESS_VERBS = {"set", "reset", "show", "describe", "desc", "use", "discard", "deallocate", "prepare", "unlock", "xa"}
ROWLESS_VERBS |= {"begin", "start", "commit", "end", "rollback", "abort", "savepoint", "release", "fetch", "move"}
ROWLESS_VERBS |= {"close", "notify", "listen", "unlisten", "create", "alter", "drop", "truncate", "analyze", "lock"}
SYSTEM_QUALIFIERS = {"information_schema", "performance_schema", "session", "global", "local"}
SEPARATORS = str.maketrans(dict.fromkeys('`".()', " ") | {"=": " = "})
INCREMENT = re.compile(r"""\b(\w+)[`"]?\s*=\s*\(*(?:[`"\w]+\.)?[`"]?\1\b""")
UNLOCK = re.compile(r"\b(?:pg_advisory_unlock\w*|release_lock|release_all_locks)\s*\(")
INSERT = re.compile(rf"\binsert\s+(?:ignore\s+)?into\s+{NAME}|\breturning\b[^;()]*$")
NOTIFY = re.compile(r"(?:^|;)\s*notify\s|\bpg_notify\s*\(")


def split_condition(text: str) -> tuple[str, str]:
    """Before the first `where` of a statement in lower case."""
    start = next((found.start() for found in WORD.finditer(text) if found[0] == "where"), len(text))
    return text[:start], text[start:]


def read_locked_row(text: str) -> tuple[str, set[str]] | None:
    """The table and the columns with `=` in the condition, if the statement is simple and locks what it finds."""
    words = WORD.findall(text)
    form = [word for word in words if word in WIDENING_WORDS]
    if words[:1] == ["select"]:
        found = LOCKED_TABLE.search(text) if form == ["select", "from"] and LOCKING_READ.search(text) else None
    else:
        found = WRITE.match(text) if (words[:1], form) in ((["update"], []), (["delete"], ["from"])) else None
    if found is None or ";" in text.rstrip("; \n") or "||" in (condition := split_condition(text)[1]):
        return None
    pairs = itertools.pairwise(condition.translate(SEPARATORS).split())
    return found[1], {one for one, sign in pairs if sign == "=" and one in words}


def has_unknown_verb(text: str) -> bool:
    """For statements in lower case, without values."""
    return any((verb := WORD.search(part)) and verb[0] not in ROWLESS_VERBS for part in text.split(";"))


def list_databases(text: str) -> set[str]:
    """For MySQL, in the same form.  A table or alias before a dot also occurs without one."""
    text = text.replace("`", "").replace('"', "")
    words = {(found[0], text.startswith(".", found.end())) for found in WORD.finditer(text)}
    return {word for word, _ in words if (word, False) not in words} - SYSTEM_QUALIFIERS
