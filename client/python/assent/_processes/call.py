"""The transaction of one call of a process.

    local begin --- advance: call --- work --- flush --- insert the row, with the result --- local commit

It is that of any caller, except that the run tells the cluster of its begin, its commit and its failure.
"""

import json
from collections.abc import Awaitable, Callable, Collection, Mapping
from typing import Any

from .._databases.failures import is_caused_by, summarize_error
from .._errors import Error, Refused
from .._protocol.requests import format_reason
from .._protocol.state import State
from .._protocol.transport import Transport
from .._steps.callers import Caller
from .._transactions.decided import DecidedTransaction
from .._transactions.deferred import DeferredTransaction
from .._transactions.root import FailedStep
from .values import store_value

OTHER_DATABASE = "the connection of the call leads to another database than in earlier calls"
ENCLOSED = "a call must commit by itself, but a transaction such as atomic() is open around it"

Advance = Callable[[dict[str, Any]], Awaitable[Mapping[str, Any]]]


def describe_error(error: BaseException) -> str:
    return FailedStep.create("", summarize_error(error)).message or type(error).__name__


class Attempt(DeferredTransaction):
    """One attempt at a call.  The run tells the cluster of its outcome."""

    result: Any = None  # as JSON
    has_failed = False  # it has begun, and has not committed as far as is known
    needs_other_code = False  # so that no repetition can make it a failed call
    _doubt = ""

    @property
    def has_committed(self) -> bool:
        return self.state.status == "COMMITTED"

    def identify(self) -> dict[str, Any]:
        """The members of `committed` and `failed` that name it."""
        raise NotImplementedError

    def store_result(self, name: str, result: object, kinds: Collection[Any]) -> None:
        try:
            self.result = store_value(f"the result of the call {name}", result, kinds)
        except Error:
            self.needs_other_code = True
            raise

    def describe_failure(self, error: BaseException) -> dict[str, Any]:
        step = self._failed_step
        fields = {**self.identify(), "refused": is_caused_by(error, (Refused,)), "message": describe_error(error)}
        if step is not None:
            fields |= {"failedBranch": step.branch} | ({"failure": step.message} if step.message else {})
        if step is not None and step.is_refused:
            fields |= {"refused": True, "message": step.message or fields["message"]}
        if self.needs_other_code:
            fields |= {"refused": False, "stop": True}
        if self._doubt:
            fields |= {"outcome": "HEURISTIC", "message": format_reason(self._doubt)}
        return fields


class CallTransaction(Attempt, DecidedTransaction):
    def __init__(self, transport: Transport, caller: Caller, fields: Mapping[str, Any], advance: Advance) -> None:
        """`fields` are those of the request's `call` that the function has chosen, and `advance` sends it."""
        super().__init__(transport, {"timeout_ms": fields.get("timeoutMs")}, caller, 0)
        self._call_fields, self._advance = fields, advance

    async def _open(self) -> None:
        if self._caller.is_enclosed:
            raise Error("INVALID", ENCLOSED)
        query = await self._caller.prepare_call(await self._fetch_cluster(), self._transport)
        own = {"xid": self.xid, "branch": query.branch, "queryUrl": query.url, "signingKey": query.signing_key}
        begun = await self._advance({**self._call_fields, **own, "payload": query.payload})
        self._is_on_demand = True  # whatever its timeout is
        self._note_begin(begun["incarnation"])
        self._count_work(is_confirmed=True)  # its row has the result

    def store_result(self, name: str, result: object, kinds: Collection[Any]) -> None:
        super().store_result(name, result, kinds)
        self._caller.result = json.dumps({"value": self.result}, separators=(",", ":"))  # ASCII fits each character set

    def _can_hand_over(self, handle: object) -> bool:
        return False

    async def _delegate(self) -> None:
        """The cluster has had the query since the begin."""
        if self._caller.is_announced_wrongly:
            raise Error("FOREIGN", OTHER_DATABASE, retryable=True)

    async def _report_commit(self) -> None:
        self.state = State(self.xid, "COMMITTED")

    async def _request_rollback(self, doubt: str, reason: str, wait: float) -> bool:
        self.has_failed, self._doubt = True, doubt
        return False

    def identify(self) -> dict[str, Any]:
        return {"xid": self.xid, "branch": self._caller.branch}
