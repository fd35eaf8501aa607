"""What the response to one attempt means, and when failed attempts amount to an outage."""

from typing import Any

import httpx

from .._base import clock
from .._base import json as _json
from .._errors import Error
from .http import Response

# With these statuses a node states that it has not run the request.  Only the member of a batch ends with 307.
NOT_RUN = (307, 429, 503, 507)
PROXY_OUTAGES = (502, 503, 504)
# Refusals by the state machine.  They are stored under the key, so they also answer for earlier attempts.
STORED = (404, 409, 422)
UPGRADE = "upgrade the nodes first, because this library needs version 0.8 with feature level 31 on all of them"
# An election takes less.
OUTAGE_SECONDS = 5.0


class Failure(Exception):
    """One attempt has failed."""

    def __init__(
        self,
        code: str,
        message: str,
        *,
        status: int = 0,
        may_have_run: bool = False,
        pause: float = 0,
        retryable: bool | None = None,
    ) -> None:
        self.error = Error(code, message, retryable=retryable)
        self.status = status  # of a node's response; 0 without one
        self.may_have_run = may_have_run
        self.pause = pause


def parse_response(node: httpx.URL, response: Response) -> dict[str, Any]:
    try:
        body = _json.decode(response.content)
    except ValueError:
        body = None
    return parse_body(node, response.status_code, body, response.headers.get("Retry-After", ""))


def parse_body(node: httpx.URL, status: int, body: Any, retry_after: str = "") -> dict[str, Any]:
    """Return its `data`, or raise Failure."""
    try:
        if body["success"]:
            return dict(body["data"])
        code, message = body["error"]["code"], body["error"]["message"]
    except ValueError, LookupError, TypeError:  # a proxy's response, which may have forwarded the request
        message = f"{node}: HTTP {status} without a response of assent"
        raise Failure("PROTOCOL", message, may_have_run=True, retryable=status in PROXY_OUTAGES) from None
    raise Failure(
        code,
        f"{message}; {UPGRADE}" if code == "UPGRADE_PENDING" else message,
        status=status,
        may_have_run=status >= 500 and status != 501 and status not in NOT_RUN,
        pause=int(retry_after) if status == 429 and retry_after.isdecimal() else 0,
        retryable=body["error"].get("retryable"),
    )


class Outage:
    """Follows the attempts at the endpoints of one cluster.  A race between threads costs at most one attempt."""

    def __init__(self, endpoints: int) -> None:
        self._endpoints = endpoints
        self._failed: frozenset[int] = frozenset()
        self._since: float | None = None  # when the last endpoint has failed

    def record_response(self) -> None:
        if self._failed:
            self._failed, self._since = frozenset(), None

    def record_failure(self, index: int, failure: Failure) -> None:
        error = failure.error
        if error.code not in ("UNREACHABLE", "NO_LEADER") and not (error.code == "PROTOCOL" and error.retryable):
            self.record_response()
            return
        self._failed |= {index}
        if self._since is None and len(self._failed) == self._endpoints:
            self._since = clock.monotonic()

    def is_failing(self) -> bool:
        """Whether the last attempt has failed."""
        return bool(self._failed)

    def is_down(self) -> bool:
        return (since := self._since) is not None and clock.monotonic() - since >= OUTAGE_SECONDS
