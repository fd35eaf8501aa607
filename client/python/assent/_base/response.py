"""What the response of a participant means to the coordinator."""

import enum
import json
from collections.abc import AsyncIterable, AsyncIterator, Awaitable, Callable, Iterable, Iterator
from typing import Literal

from .._errors import Refused, log

Result = Literal["SUCCESS", "ONGOING", "FAILURE", "ERROR"]  # after the last, the coordinator repeats the call

WATCHED_BYTES_MAX = 1 << 20


class UnsuccessfulResponse(Exception):
    """Its name is the reason of a rollback."""


def classify_response(status: int, body: object) -> Result:
    """As the coordinator does (spec/participant-protocol.md), except that 202 accepts the work."""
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
    UNCOMMITTED = "the response reports success, but its work has not committed: respond to an exception with an error"
    UNRECORDED = "the response refuses the call, but the guard could not record that"

    def __init__(self) -> None:
        self.uncommitted: set[object] = set()  # the databases of its blocks; None for an unknown one
        self.has_block = False
        self.delivers_message = False  # which 202 completes, so that nothing follows it
        self.committed: list[Callable[[], None]] = []  # each reports a refusal that its handler has not made
        self.rolled_back: dict[object, Callable[[], Awaitable[None]]] = {}  # by database; each records a refusal

    def __bool__(self) -> bool:
        return bool(self.uncommitted or self.committed)

    def note_exception(self) -> None:
        """It has left the handler, or has kept it from running."""
        if not self.has_block:
            self.uncommitted.add(None)

    async def find_fault(self, status: int, body: object) -> str:
        """Return why the response must get the status 500, or nothing."""
        result = classify_response(status, body)
        if result == "FAILURE":
            return await self._record_refusal()
        if not self.uncommitted or result != "SUCCESS":
            return ""
        if status == 202 and not self.delivers_message:  # another thread may be doing the work
            return ""
        log.error("%s", self.UNCOMMITTED)
        return self.UNCOMMITTED

    async def _record_refusal(self) -> str:
        for report in self.committed:
            report()
        try:
            while self.rolled_back:
                await self.rolled_back.popitem()[1]()
        except Exception:
            log.exception("%s", self.UNRECORDED)
            return self.UNRECORDED
        return ""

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
