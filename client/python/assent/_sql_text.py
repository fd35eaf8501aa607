"""Removes the values and comments from SQL, so that nothing takes them for names or keywords."""

import re

# The group has what must stay.
VALUE = re.compile(
    r"""(`[^`]*`|"[\w$]+")|'(?:[^'\\]|\\.?)*+'?|"(?:[^"\\]|\\.?)*+"?|\b\d+\b|/\*(?!M?!).*?(?:\*/|$)|(?:--\s|#)[^\n]*""",
    re.DOTALL,
)
EMPTY_ROWS = re.compile(r"[\s,().-]{32,}")


def strip_values(sql: str) -> str:
    """The statements of a program are then few and short."""
    return EMPTY_ROWS.sub(" ", VALUE.sub(lambda found: found[1] or " ", sql))
