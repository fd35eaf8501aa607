"""The transaction of one call of a process.

    local begin --- advance: call --- work --- flush --- insert the row, with the result --- local commit

It is that of any caller, except that the run tells the cluster of its begin, its commit and its failure.
"""

import json
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from .._databases.failures import summarize_error
from .._errors import Error, Refused
from .._protocol.requests import format_reason
from .._protocol.state import State
from .._protocol.transport import Transport
from .._steps.callers import Caller
from .._transactions.decided import DecidedTransaction
from .._transactions.root import FailedStep

CAUSES_MAX = 20
OTHER_DATABASE = "the connection of the call leads to another database than in earlier calls"
ENCLOSED = "a call must commit by itself, but a transaction such as atomic() is open around it"

Advance = Callable[[dict[str, Any]], Awaitable[Mapping[str, Any]]]


def describe_error(error: BaseException) -> str:
    return FailedStep.create("", summarize_error(error)).message or type(error).__name__


class CallTransaction(DecidedTransaction):
    result: Any = None  # as JSON

    def __init__(self, transport: Transport, caller: Caller, fields: Mapping[str, Any], advance: Advance) -> None:
        """`fields` are those of the request's `call` that the function has chosen, and `advance` sends it."""
        super().__init__(transport, {"timeout_ms": fields.get("timeoutMs")}, caller, 0)
        self._call_fields, self._advance = fields, advance
        self._doubt = ""
        self.has_failed = False  # it has begun, and its row will never commit

    @property
    def has_committed(self) -> bool:
        return self.state.status == "COMMITTED"

    async def _open(self) -> None:
        if self._caller.is_enclosed:
            raise Error("INVALID", ENCLOSED)
        query = await self._caller.prepare_call(await self._fetch_cluster(), self._transport)
        own = {"xid": self.xid, "branch": query.branch, "queryUrl": query.url, "signingKey": query.signing_key}
        begun = await self._advance({**self._call_fields, **own, "payload": query.payload})
        self._is_on_demand = True  # whatever its timeout is
        self._note_begin(begun["incarnation"])
        self._count_work(is_confirmed=True)  # its row has the result

    def keep_result(self, result: Any) -> None:
        self.result = result
        self._caller.result = json.dumps({"value": result}, separators=(",", ":"))  # ASCII fits each character set

    async def _delegate(self) -> None:
        """The cluster has had the query since the begin."""
        if self._caller.is_announced_wrongly:
            raise Error("FOREIGN", OTHER_DATABASE, retryable=True)

    async def _report_commit(self) -> None:
        self.state = State(self.xid, "COMMITTED")

    async def _request_rollback(self, doubt: str, reason: str, wait: float) -> bool:
        self.has_failed, self._doubt = True, doubt
        return False

    def describe_commit(self) -> dict[str, Any]:
        return {"xid": self.xid, "branch": self._caller.branch, "result": self.result}

    def describe_failure(self, error: BaseException) -> dict[str, Any]:
        fields: dict[str, Any] = {"xid": self.xid, "branch": self._caller.branch, "refused": self._is_refusal(error)}
        fields["message"] = describe_error(error)
        if (step := self._failed_step) is not None:
            fields |= {"failedBranch": step.branch} | ({"failure": step.message} if step.message else {})
        if self._doubt:
            fields |= {"outcome": "HEURISTIC", "message": format_reason(self._doubt)}
        return fields

    def _is_refusal(self, error: BaseException | None, depth: int = 0) -> bool:
        """Whether it is a `Refused`, or reports that of a step or a called service."""
        if error is None or depth > CAUSES_MAX:
            return False
        if isinstance(error, BaseExceptionGroup):
            return all(self._is_refusal(one, depth + 1) for one in error.exceptions)
        status = getattr(getattr(error, "response", None), "status_code", None) or getattr(error, "status", None)
        return isinstance(error, Refused) or status in self._refusals or self._is_refusal(error.__cause__, depth + 1)
