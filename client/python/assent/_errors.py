"""The library's exceptions.  Errors of database drivers pass through unchanged."""

import contextlib
import logging
from collections.abc import Iterator

log = logging.getLogger("assent")

# The retryable codes among those that the library raises without a response of the cluster.
RETRYABLE_CODES = ("BUSY", "FROZEN", "NO_LEADER", "STOPPED", "UNREACHABLE")


class Error(Exception):
    """The request had no effect, or the transaction is rolled back.  `code` is one of docs/reference/errors.md.

    `retryable` says whether the request may succeed later.
    If a service's response or a step's `Refused` has failed the transaction, `status` is its HTTP status.
    """

    def __init__(self, code: str, message: str, status: int | None = None, *, retryable: bool | None = None) -> None:
        super().__init__(code, message)
        self.code = code
        self.message = message
        self.status = status
        self.retryable = code in RETRYABLE_CODES if retryable is None else retryable

    def __str__(self) -> str:
        return f"{self.code}: {self.message}"


class OutcomeUnknown(Exception):
    """The request may have taken effect.  Ask for the state of `xid`, or repeat the request with the same `key`.

    It is not an `Error`, so that a handler which repeats failed work does not catch it.
    """

    def __init__(self, message: str, xid: str | None = None, key: str | None = None) -> None:
        super().__init__(message)
        self.xid = xid
        self.key = key

    def __str__(self) -> str:
        return f"the outcome of {self.xid or 'the request'} is unknown: {self.args[0]}"


class AlreadyCommitted(OutcomeUnknown):
    """The block did not run, because an earlier transaction with its xid has committed.

    A handler of `OutcomeUnknown`, which asks for the state, also handles this case correctly.

    An xid that is active or has rolled back gives the `Error` EXISTS instead.
    """

    def __str__(self) -> str:
        return str(self.args[0])


class Refused(Exception):
    """A participant or step refuses its work, and responds with the HTTP status `status`."""

    def __init__(self, message: str, status: int = 409) -> None:
        super().__init__(message)
        self.status = status


def add_note(error: BaseException, note: str) -> None:
    """The application's exception may be frozen."""
    with contextlib.suppress(AttributeError):
        error.add_note(note)


def note_interruption(error: BaseException, outcome: str) -> None:
    """`error` would tell its handler that the work had no effect."""
    note = f"{outcome} despite {type(error).__name__}"
    if note not in getattr(error, "__notes__", ()):
        add_note(error, note)
        log.warning("%s: ask for its state before you repeat the work", note)


@contextlib.contextmanager
def wrap_hook_errors() -> Iterator[None]:
    """After a commit, no exception may say that the work had no effect: its handler would repeat the work."""
    try:
        yield
    except (Error, Refused) as error:
        raise RuntimeError(f"the transaction has committed, but one of its hooks failed: {error}") from error
    except Exception as error:
        add_note(error, note := "the transaction has committed, although one of its hooks has failed")
        advice = "do not repeat its work, unless it is a step, which is now compensated"
        log.warning("%s with %s: %s", note, type(error).__name__, advice)
        raise
