"""The texts that report an exception to other services and to operators.  They have no parameters of a statement."""

import re

from .._base.integrations import list_classes
from .._errors import Error, Refused
from .database import REPORTING_PACKAGES, read_error_code

CAUSES_MAX = 20
OUTER_CHARACTERS_MAX = 200  # so that the cause is not cut off
DRIVERS = REPORTING_PACKAGES - {"assent", "django", "sqlalchemy"}
# Where MariaDB, MySQL and asyncpg quote a value or a part of the statement.
QUOTED_VALUE = re.compile(
    r"(?s)(?:(?<=entry )|(?<=value )|(?<=value: )|(?<=near ))'.*?(?= for (?:key|column|function) | at line \d+$|$)"
    r"|(?<=\$\d: ).*|(?<=\$\d\d: ).*"
)
# With these SQLSTATEs, PostgreSQL quotes a value or a part of the statement, and not a name.
QUOTING_STATES = "22", "42601"


def list_causes(error: BaseException) -> list[BaseException]:
    """The error and its explicit causes, from the outermost.  The first member of a group counts as its cause."""
    causes = [error]
    while len(causes) < CAUSES_MAX:
        last = causes[-1]
        if (cause := last.exceptions[0] if isinstance(last, BaseExceptionGroup) else last.__cause__) is None:
            break
        causes.append(cause)
    return causes


def is_caused_by(error: BaseException | None, kinds: tuple[type[BaseException], ...], depth: int = 0) -> bool:
    """Whether it has one of these types, or an explicit cause of it has.  In a group, all members must."""
    if error is None or depth > CAUSES_MAX:
        return False
    if isinstance(error, BaseExceptionGroup):
        return all(is_caused_by(one, kinds, depth + 1) for one in error.exceptions)
    return isinstance(error, kinds) or is_caused_by(error.__cause__, kinds, depth + 1)


def describe_line(error: BaseException) -> str:
    """Drivers and ORMs put the statement and its values on the later lines."""
    line = str(error).partition("\n")[0]
    return line if isinstance(error, Error | Refused) else f"{type(error).__name__}: {line}".removesuffix(": ")


def describe_driver_error(causes: list[BaseException]) -> str:
    """Of the innermost one, without the values that it quotes.  Empty if there is none."""
    error = next((one for one in causes[::-1] if any(name in DRIVERS for name, _ in list_classes(one))), None)
    if error is None:
        return ""
    code = read_error_code(error)
    text = QUOTED_VALUE.sub("?", f"{code} {error.args[-1]}" if isinstance(code, int) else str(error))
    if isinstance(code, str) and code.startswith(QUOTING_STATES):
        text = re.sub(r'(?s)".*"', "?", re.split(r"\n[A-Z]{4,}(?: \d+)?:", text)[0])
    return f"{type(error).__name__}: {text}".partition("\n")[0].removesuffix(": ")


def join_cause(outer: str, inner: str) -> str:
    return f"{outer[:OUTER_CHARACTERS_MAX]}; caused by {inner}"


def summarize_error(error: BaseException) -> str:
    """Its message, and that of its innermost cause."""
    causes = list_causes(error)
    if isinstance(error, Refused):
        return describe_line(error)
    if inner := describe_driver_error(causes):  # the message of a wrapper repeats that of the driver
        return join_cause(describe_line(error), inner) if isinstance(error, Error) else inner
    if isinstance(error, Error) or len(causes) == 1:
        return describe_line(error)
    return join_cause(describe_line(error), describe_line(causes[-1]))


def describe_failure(error: BaseException) -> str:
    """Without the messages of the application's exceptions, which may contain business data."""
    if isinstance(error, Error):
        return str(error)
    causes, name = list_causes(error), type(error).__name__
    return describe_driver_error(causes) or (join_cause(name, type(causes[-1]).__name__) if causes[1:] else name)
