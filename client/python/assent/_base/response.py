"""What the response of a participant means to the coordinator."""

import enum
import json
from collections.abc import AsyncIterable, AsyncIterator, Callable, Iterable, Iterator
from typing import Literal

from .._errors import Refused, log

Result = Literal["SUCCESS", "ONGOING", "FAILURE", "ERROR"]  # after the last, the coordinator repeats the call

WATCHED_BYTES_MAX = 1 << 20


class UnsuccessfulResponse(Exception):
    """Its name is the reason of a rollback."""


def classify_response(status: int, body: object) -> Result:
    """As the coordinator does (docs/reference/participant-protocol.md), except that 202 accepts the work."""
    if isinstance(body, bytes):
        text = body.strip().decode(errors="replace") if b"FAILURE" in body or b"ONGOING" in body else ""
        try:
            body = json.loads(text) if text.startswith(("{", '"')) else text
        except ValueError:
            body = text
    values = (body.get("dtm_result"), body.get("result")) if isinstance(body, dict) else (body,)
    words = [
        word.value if isinstance(word, enum.Enum) else word for word in values if isinstance(word, str | enum.Enum)
    ]
    if status == 425 or "ONGOING" in words:
        return "ONGOING"
    if status == 409 or "FAILURE" in words:
        return "FAILURE"
    return "SUCCESS" if 200 <= status < 300 else "ERROR"


def read_status(error: BaseException) -> int | None:
    """None unless it stands for a response, as the HTTP exceptions of Starlette and Werkzeug do."""
    if isinstance(error, Refused):
        return error.status
    if any(base.__name__ == "HTTPException" for base in type(error).__mro__):
        response = getattr(error, "response", None)  # as from abort(redirect())
        found = getattr(error, "status_code", 0), getattr(error, "code", 0), getattr(response, "status_code", 0)
        return next((status for status in found if isinstance(status, int) and status), 500)
    return None


def classify_exception(error: BaseException) -> Result | None:
    return None if (status := read_status(error)) is None else classify_response(status, None)


class FinalResponse:
    """Compares the response that leaves the framework, after exception handlers and middleware, with the work."""

    KEY = "assent.response"  # in a WSGI environment or an ASGI scope
    REFUSAL = "the response reports success, but its work has not committed: respond to an exception with an error"

    def __init__(self) -> None:
        self.uncommitted: dict[object, bool] = {}  # by database, whether the block is strict
        self.has_block = False
        self.committed: list[Callable[[], None]] = []  # each reports a refusal that its handler has not made

    def __bool__(self) -> bool:
        return bool(self.uncommitted or self.committed)

    def must_fail(self, status: int, body: object) -> bool:
        """Without `strict`, the application may have meant a failed block to count as done."""
        result = classify_response(status, body)
        for report in self.committed if result == "FAILURE" else ():
            report()
        if not self.uncommitted or result != "SUCCESS" or status == 202:  # another thread may be doing the work
            return False
        log.error("%s", self.REFUSAL)
        return any(self.uncommitted.values())

    def watch_stream(self, status: int, parts: Iterable[bytes]) -> Iterator[bytes]:
        """Its body is known only after the commit, and may still refuse the call."""
        body = bytearray()
        for part in parts:
            body += part[: WATCHED_BYTES_MAX - len(body)]
            yield part
        self._check_stream(status, body)

    async def watch_async_stream(self, status: int, parts: AsyncIterable[bytes]) -> AsyncIterator[bytes]:
        body = bytearray()
        async for part in parts:
            body += part[: WATCHED_BYTES_MAX - len(body)]
            yield part
        self._check_stream(status, body)

    def _check_stream(self, status: int, body: bytearray) -> None:
        for report in self.committed if classify_response(status, bytes(body)) == "FAILURE" else ():
            report()
