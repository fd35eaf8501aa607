"""The transaction at which a caller or a joined request registers its steps (spec/core-protocol.md).

Its first step begins it, in whichever service that runs.  The others learn of that from the votes.
"""

import secrets
import time
from collections.abc import Mapping
from typing import NamedTuple

from .._base.json import Encoded
from .._protocol.requests import format_reason

PREFIX = "tx-"
LABELS = "owner", "businessType", "businessKey"  # the fields that a step gives the transaction which it begins
TIMEOUT_MS = 60_000
TIMEOUT_MS_MAX = 999_999_999
FAILURE_BYTES_MAX = 500


def draw_id(prefix: str) -> str:
    return f"{prefix}{int(time.time()) & 0xFFFFFFFF:08x}{secrets.token_hex(12)}"


class Invitation(NamedTuple):
    """Permits one request, whose id is `xid`, to register steps at `parent`, or to begin a transaction within it."""

    xid: str
    parent: str
    incarnation: str  # of the parent
    timeout_ms: int
    query: Query | None = None
    claims: str = ""  # the requests that lead to it, which its first registration takes for these copies of them


class Query(NamedTuple):
    """The callback by which the cluster asks for the caller's row."""

    branch: str
    url: str
    payload: Encoded
    signing_key: str
    header: str = ""  # as it has arrived from the calling service


class FailedStep(NamedTuple):
    branch: str
    message: str
    is_refused: bool

    @classmethod
    def create(cls, branch: str, message: str, is_refused: bool = False) -> FailedStep:
        text = format_reason(message).encode()[:FAILURE_BYTES_MAX].decode(errors="ignore")
        return cls(branch, text, is_refused)


class Root:
    def __init__(self, xid: str, incarnation: str, labels: Mapping[str, str], is_begun: bool) -> None:
        self.xid, self.incarnation, self.labels = xid, incarnation, labels
        self.is_begun = is_begun  # as far as is known here
        self.has_tried = False  # this service, or one that it has called, has tried to register something
        self.open_requests: set[str] = set()  # the ids of those whose responses have not told what they have done
        self.unclaimed: dict[str, bool] = {}  # the ids of those that have left nothing, and whether they may write
        self.has_work = False  # a step or a nested transaction, here or in a called service
        self.query: Query | None = None  # if the caller announces it
        self.has_stored_query = False  # by the response to a step of this service
        self.has_unconfirmed = False  # work that may lack the query, so the caller must delegate

    def may_have_work(self) -> bool:
        """Of this service, or of those that it has called."""
        return self.has_tried or bool(self.open_requests)
