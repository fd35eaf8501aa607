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
NAME = r"""(?:[`"]?[\w$]+[`"]?\.)*[`"]?([\w$]+)"""
WRITE = re.compile(
    r"\b(?:(?:insert|replace|merge)\s+(?:ignore\s+)?into|(?<!for )(?<!key )(?<!do )update|delete\s+from|copy)"
    rf"\s+(?:(?:ignore|low_priority|only)\s+)*{NAME}"
)
COMMIT = re.compile(r"(?:commit|end)\b")
COMMITTING = re.compile(  # on MySQL
    r"(?:alter|(?:analyze|check|lock|repair)\s+tables?|begin(?!\s+not)|commit|flush|grant|optimize"
    r"|(?:create|drop)(?!\s+(?:or\s+replace\s+)?temporary|\s+prepare)|rename|revoke|start\s+transaction|truncate)\b"
)
WORD = re.compile(r"[\w$]+")
ROLLBACK = re.compile(r"(?:rollback|abort)\b(?!\s+(?:(?:work|transaction)\s+)?to\b)")  # of a whole transaction
LOCKING_READ = re.compile(r"\bfor\s+(?:no\s+key\s+)?(?:update|share)\b|\block\s+in\s+share\b")
LOCK = re.compile(rf"{LOCKING_READ.pattern}|_xact_lock\w*\s*\(|^lock\s")
SEQUENCE = re.compile(r"\b(?:nextval|setval)\s*\(|\bnext\s+value\s+for\b")
# MySQL runs the text of a comment that begins with "!".
LEADING = re.compile(r"(?:\s|(?:--|#)[^\n]*|/\*M?!\d*|/\*.*?\*/)*+", re.DOTALL)


def read_start(sql: str, size: int = 200) -> str:
    """In lower case, after white space and comments, such as those of a tracer."""
    start = 0 if sql[:1].isalpha() or not (found := LEADING.match(sql)) else found.end()
    return sql[start : start + size].lower()


def strip_values(sql: str) -> str:
    """The statements of a program are then few and short."""
    return EMPTY_ROWS.sub(" ", VALUE.sub(lambda found: found[1] or " ", sql))


def is_table_lock(sql: object) -> bool:
    return isinstance(sql, str) and read_start(sql, 5) == "lock " and ";" not in sql.strip().rstrip(";")


def takes_lock_or_number(sql: object) -> bool:
    """Whether it is no write in itself, although a read-only transaction refuses it."""
    if not isinstance(sql, str) or read_start(sql, 6) != "select":
        return is_table_lock(sql)
    text = strip_values(sql).lower()
    return bool(LOCKING_READ.search(text) or SEQUENCE.search(text))


def may_hide_write(sql: str) -> bool:
    """Whether it may write through a routine or a WITH clause, which its number of rows does not show."""
    return ROUTINE_CALL.match(sql) is not None or WRITING_CLAUSE.match(sql) is not None
