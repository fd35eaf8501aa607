"""The texts that report the failure of a step to other services and to operators."""

from .._errors import Error, Refused


def describe_failure(error: BaseException) -> str:
    """The text of another exception may contain business data."""
    return str(error) if isinstance(error, Error) else type(error).__name__


def summarize_error(error: BaseException) -> str:
    """For the history of a step.  Drivers and ORMs put the values of a statement on the later lines."""
    line = str(error).partition("\n")[0]
    return line if isinstance(error, Error | Refused) else f"{type(error).__name__}: {line}".removesuffix(": ")
