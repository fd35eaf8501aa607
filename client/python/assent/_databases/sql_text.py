"""Reads SQL without taking its values and comments for names or keywords."""

import itertools
import re

# The group has what must stay.
VALUE = re.compile(
    r"""(`[^`]*`|"[\w$]+")|'(?:[^'\\]|\\.?)*+'?|"(?:[^"\\]|\\.?)*+"?|\b\d+\b|/\*(?!M?!).*?(?:\*/|$)|(?:--\s|#)[^\n]*""",
    re.DOTALL,
)
EMPTY_ROWS = re.compile(r"[\s,().-]{32,}")
ROUTINE_CALL = re.compile(
    r"\s*(?:(?:call|do)\b|select\s+(?:\*\s+from\s+)?(?!count\b|sum\b|max\b|pg_catalog\b)[\w.]+\s*\()", re.IGNORECASE
)
WRITING_CLAUSE = re.compile(r"\s*(?:with|copy)\b.*?\(\s*(?:insert|update|delete|merge)\b", re.IGNORECASE | re.DOTALL)
COMMITTING_PART = re.compile(r"^(?:call|do)|;\s*(?:commit|end)\b")
CATALOG_QUERY = re.compile(r"^\s*(?:show|describe)\b|\b(?:pg_catalog\.pg_|information_schema\.)", re.IGNORECASE)
# These are for text in lower case.
SETS_ISOLATION = re.compile(
    r"set\s+(?:session\s+|@@(?:session\.)?)?(?:transaction\s+isolation|(?:tx|transaction)_isolation)"
)
NAME = r"""(?:[`"]?[\w$]+[`"]?\.)*[`"]?([\w$]+)"""
JOINED_UPDATE = re.compile(r"update\b[^=]*?(?:,|\bjoin\b)")  # MySQL counts the rows of all its tables together
WRITE = re.compile(
    r"\b(?:(?:insert|replace|merge)\s+(?:ignore\s+)?into|(?<!for )(?<!key )(?<!do )update|delete\s+from|copy)"
    rf"\s+(?:(?:ignore|low_priority|only)\s+)*{NAME}"
)
WORD = re.compile(r"[\w$]+")
LOCKED_TABLE = re.compile(rf"\b(?:from|join)\s+{NAME}")
WIDENING_WORDS = {"select", "from", "join", "using", "or", "xor", "not", "any", "some", "case", "skip"}
# Without a query in it, a statement that begins with one of these reads no rows, or waits for their writers.
ROWLESS_VERBS = {"set", "reset", "show", "describe", "desc", "use", "discard", "deallocate", "prepare", "unlock", "xa"}
ROWLESS_VERBS |= {"begin", "start", "commit", "end", "rollback", "abort", "savepoint", "release", "fetch", "move"}
ROWLESS_VERBS |= {"close", "notify", "listen", "unlisten", "create", "alter", "drop", "truncate", "analyze", "lock"}
SYSTEM_QUALIFIERS = {"information_schema", "performance_schema", "session", "global", "local"}
SEPARATORS = str.maketrans(dict.fromkeys('`".()', " ") | {"=": " = "})
LOCKING_READ = re.compile(r"\bfor\s+(?:no\s+key\s+)?(?:update|share)\b|\block\s+in\s+share\b")
INCREMENT = re.compile(r"""\b(\w+)[`"]?\s*=\s*\(*(?:[`"\w]+\.)?[`"]?\1\b""")
UNLOCK = re.compile(r"\b(?:pg_advisory_unlock\w*|release_lock|release_all_locks)\s*\(")
# MySQL runs the text of a comment that begins with "!".
LEADING = re.compile(r"(?:\s|(?:--|#)[^\n]*|/\*M?!\d*|/\*.*?\*/)*+", re.DOTALL)


def read_start(sql: str, size: int = 200) -> str:
    """In lower case, after white space and comments, such as those of a tracer."""
    start = 0 if sql[:1].isalpha() or not (found := LEADING.match(sql)) else found.end()
    return sql[start : start + size].lower()


def strip_values(sql: str) -> str:
    """The statements of a program are then few and short."""
    return EMPTY_ROWS.sub(" ", VALUE.sub(lambda found: found[1] or " ", sql))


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


def has_writing_clause(sql: object) -> bool:
    return isinstance(sql, str) and WRITING_CLAUSE.match(sql) is not None


def may_commit_in_parts(sql: object) -> bool:
    return isinstance(sql, str) and COMMITTING_PART.search(strip_values(read_start(sql, len(sql)))) is not None


def reads_catalog(sql: object) -> bool:
    return isinstance(sql, str) and CATALOG_QUERY.search(sql) is not None


def calls_routine(sql: object) -> bool:
    return isinstance(sql, str) and ROUTINE_CALL.match(sql) is not None
