"""A saga's step that arrives as a broker's message.

    verify --- begin, guard --- effect --- store its result --- commit --- acknowledge
                                  |--- refused: roll back --- record the refusal --- acknowledge
                                  '--- failed: roll back --- report the error --- raise, unless nothing waits for it

A copy of the message finds the result or the refusal in the guard row, and repeats only the acknowledgement.
"""

import base64
import contextlib
import dataclasses
import functools
import inspect
import sys
from collections.abc import Callable, Iterable, Mapping, Sequence
from decimal import Decimal
from typing import Any

from .._base import json as _json
from .._base.blocking import call_function
from .._base.call import Call, Request, parse_call, verify_signature
from .._base.response import classify_exception
from .._databases.failures import summarize_error
from .._databases.rows import Rows
from .._errors import Error, OutcomeUnknown, Refused, log
from .._protocol.requests import post_acknowledgement
from .._protocol.transport import Transport
from .guarded_block import REFUSALS, GuardedBlock, run_alone

Headers = Mapping[str, object] | Iterable[tuple[str, object]] | None
Outcome = dict[str, Any] | None  # the `result` or `error` of an acknowledgement; None if none is due

RESULT_BYTES_MAX = 64 << 10
RESULT_DEPTH_MAX = 24
SEALED_MARK = "assent-sealed:1:"
NO_ACTION = (
    "the branch {!r} cannot be compensated, because its guard row is missing although its action has succeeded: enter "
    "the guard in the action too, on the same database, and check that the row was not pruned or its table dropped"
)
# The saga does not wait for this call.
NOT_AWAITED = ("CONFLICT", "TXN_DECIDED", "TXN_NOT_FOUND", "BRANCH_NOT_FOUND")
# The same acknowledgement would be refused again.
FINAL = (*NOT_AWAITED, "INVALID", "MALFORMED", "TOO_LARGE")


@dataclasses.dataclass(frozen=True, kw_only=True)
class StepCall(Call):
    """What an effect of `Guard.handle_step()` gets.  Fractions in JSON are `Decimal`."""

    payload: Any = None
    """`bytes` if the step has a binary one."""
    results: Mapping[str, Any] = dataclasses.field(default_factory=dict)
    """Those of the steps that `use_results` names."""
    result: Any = None
    """In a compensation, that of its action."""
    _has_action: bool = dataclasses.field(default=False, repr=False)  # the cluster knows that it has succeeded


Effect = Callable[[StepCall], object]


def parse_step(headers: Headers, body: bytes | str | None, keys: Sequence[bytes]) -> StepCall:
    texts = {
        str(name).title(): str(value, errors="surrogateescape") if isinstance(value, bytes | bytearray) else str(value)
        for name, value in dict(headers or {}).items()
    }
    if (form := texts.get("Assent-Body")) not in ("payload", "binary", "envelope"):
        raise Refused("the message is no step of a saga: its Assent-Body is not payload, binary or envelope", 400)
    if form == "binary" and isinstance(body, str):
        raise Refused("the step has a binary payload: pass the message's body as bytes", 400)
    request = Request("PUBLISH", form, texts, body.encode() if isinstance(body, str) else bytes(body or b""))
    if keys:
        verify_signature(request, keys, may_be_old=True)
    call = parse_call(request)
    try:
        content: Any = request.body if form == "binary" else call.json()
        found = content if form == "envelope" else {"payload": content}
        if "payloadBase64" in found:
            found["payload"] = base64.b64decode(found["payloadBase64"])
        members = {name: found[name] for name in {"payload", "results", "result"} & found.keys()}
        return StepCall(**vars(call), **members, _has_action=texts.get("Assent-Action") == "SUCCESS")
    except (ValueError, TypeError, AttributeError, RecursionError) as error:
        raise Refused(f"the body of the message is not the JSON of a step's {form}", 400) from error


def check_value(value: object, depth: int = 0) -> None:
    """The cluster would refuse the acknowledgement of such a result, when its work has committed."""
    if depth > RESULT_DEPTH_MAX:
        raise Error("INVALID", f"the result of the action is nested more than {RESULT_DEPTH_MAX} levels deep")
    if isinstance(value, int | Decimal) and not -sys.float_info.max <= value <= sys.float_info.max:
        raise Error("INVALID", "the result of the action has a number beyond the range of a double")
    if isinstance(value, dict) and any("\0" in name for name in value):
        raise Error("INVALID", "the result of the action has a key with a NUL")
    for member in value.values() if isinstance(value, dict) else value if isinstance(value, list) else ():
        check_value(member, depth + 1)


async def run_effect(rows: Rows, call: StepCall, effect: Effect) -> Outcome:
    if call.op == "compensate" and call.result is None:  # the cluster has missed the action's acknowledgement
        call = dataclasses.replace(call, result=await rows.read_result())
    result = await call_function(functools.partial(effect, call), "AsyncGuard")
    if inspect.isgenerator(result) or inspect.isasyncgen(result):
        raise TypeError(f"the function for the {call.op} is a generator, whose code has not run")
    if call.op == "compensate" or result is None:
        return {}
    if len((text := _json.encode(result)).encode()) > RESULT_BYTES_MAX:
        raise Error("TOO_LARGE", "the result of the action has more than 64 KiB as JSON")
    if SEALED_MARK in text:
        raise Error("INVALID", f"the result of the action contains {SEALED_MARK}, which only the cluster may write")
    check_value(value := _json.decode(text.encode()))
    await rows.write_result(text)
    return {"result": value}


async def recall_outcome(rows: Rows, call: Call, verdict: str, refusal: str = "the action was refused") -> Outcome:
    """Of a message whose effect does not run."""
    if verdict in ("LATE", "STALE"):
        return {"error": refusal} if verdict == "LATE" and rows.is_refused() else None
    if verdict in REFUSALS:
        raise Error("CORRUPT", f"the guard row of {call.xid} is not that of a saga's step: {REFUSALS[verdict]}")
    return {"result": await rows.read_result()} if call.op == "action" else {}


async def run_step(block: GuardedBlock, call: StepCall, effect: Effect) -> Outcome:
    """The outcome has been committed when this returns."""
    try:
        async with block.run() as verdict:
            if verdict == "EMPTY" and call._has_action:
                raise Error("CORRUPT", NO_ACTION.format(call.branch))
            if verdict != "RUN":
                return await recall_outcome(block.rows, call, verdict)
            return await run_effect(block.rows, call, effect)
    except Refused as refusal:
        if classify_exception(refusal) != "FAILURE":
            raise
        reason = str(refusal)
    if call.op == "compensate":  # which the cluster then publishes again
        return {"error": reason}
    return await record_refusal(block, call, reason)


async def record_refusal(block: GuardedBlock, call: StepCall, reason: str) -> Outcome:
    async with run_alone(block.local.handle) as database:  # or a copy could succeed after the saga has turned back
        rows = Rows(database, block.table, call)
        if (verdict := await rows.enter()) != "RUN":  # a copy has run since the rollback
            return await recall_outcome(rows, call, verdict, reason)
        await rows.record_refusal()
        return {"error": reason}


async def is_awaited(transport: Transport, call: StepCall, failure: Exception) -> bool:
    """Report the failure of this delivery.  True unless the cluster says that nothing waits for the message."""
    try:
        await post_acknowledgement(transport, call, error=summarize_error(failure), outcome="error")
    except Error as refusal:
        return refusal.code not in NOT_AWAITED
    except OutcomeUnknown:
        pass
    return True


async def abandon_step(block: GuardedBlock, call: StepCall) -> Outcome:
    """An action may have committed although its commit has raised, and the cluster must hear of that."""
    if call.op == "action":
        with contextlib.suppress(Error):  # its row needs an operator, which another delivery would not change
            outcome = await record_refusal(block, call, "")
            return outcome if outcome is not None and "error" not in outcome else None
    return None


async def deliver_step(transport: Transport, block: GuardedBlock, call: StepCall, effect: Effect) -> None:
    try:
        outcome = await run_step(block, call, effect)
    except Exception as failure:
        if await is_awaited(transport, call, failure):
            raise
        outcome = await abandon_step(block, call)
        log.warning(
            "branch %r of %r has failed, and its saga no longer waits for it: %r", call.branch, call.xid, failure
        )
    try:
        if outcome is not None:
            await post_acknowledgement(transport, call, **outcome)
    except Error as error:
        if error.code not in FINAL:
            raise
        write = log.error if error.code == "CONFLICT" else log.warning  # it has stored another outcome
        write("the cluster refuses the acknowledgement of branch %r of %r: %s", call.branch, call.xid, error)
