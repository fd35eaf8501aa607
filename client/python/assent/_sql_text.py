"""Reads SQL without taking its values and comments for names or keywords."""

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
WRITE = re.compile(
    r"\b(?:(?:insert|replace|merge)\s+(?:ignore\s+)?into|(?<!for )(?<!key )(?<!do )update|delete\s+from|copy)"
    rf"\s+(?:(?:ignore|low_priority|only)\s+)*{NAME}"
)
WORD = re.compile(r"[\w$]+")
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


def has_writing_clause(sql: object) -> bool:
    return isinstance(sql, str) and WRITING_CLAUSE.match(sql) is not None


def may_commit_in_parts(sql: object) -> bool:
    return isinstance(sql, str) and COMMITTING_PART.search(strip_values(read_start(sql, len(sql)))) is not None


def reads_catalog(sql: object) -> bool:
    return isinstance(sql, str) and CATALOG_QUERY.search(sql) is not None


def calls_routine(sql: object) -> bool:
    return isinstance(sql, str) and ROUTINE_CALL.match(sql) is not None
