"""The requests that begin a transaction or report on it, and what the loss of their responses means."""

import contextlib
import math
import secrets
import time
from collections.abc import Mapping
from typing import Any

from .._base import json as _json
from .._base.blocking import shield
from .._base.call import Call
from .._errors import AlreadyCommitted, Error, OutcomeUnknown, log
from .failures import UPGRADE
from .state import State, fetch_state, limit_wait_ms, parse_state
from .transport import Transport, quote

# The limit for a request whose failure changes no outcome.
REPORT_SECONDS = 3.0
COMMITTED = ("COMMITTING", "COMMITTED")
REASON_CHARACTERS_MAX = 500


def draw_xid() -> str:
    """Increasing xids keep the indexes of guard rows compact."""
    return f"{time.time_ns() // 1000:014x}{secrets.token_hex(9)}"


def format_reason(reason: str) -> str:
    return "".join(character if character.isprintable() else "?" for character in reason[:REASON_CHARACTERS_MAX])


async def post_acknowledgement(
    transport: Transport, step: Call, result: object = None, error: str | None = None, outcome: str | None = None
) -> None:
    await transport.post(
        "transaction/acknowledge",
        xid=step.xid,
        branch=step.branch,
        op=None if step.op == "action" else step.op,
        incarnation=step.incarnation or None,
        token=step.token or None,
        outcome=outcome or ("success" if error is None else "failure"),
        error=format_reason(error) if error else None,
        result=result,
    )


async def post_undecided(
    transport: Transport, path: str, timeout: float | None = None, due: float | None = None, /, **fields: Any
) -> dict[str, Any]:
    """Send a request that precedes the commit.  Even if its response is lost, the transaction has not committed."""
    try:
        return await transport.request("POST", path, _json.name_fields(**fields), timeout=timeout, due=due)
    except OutcomeUnknown as unknown:
        raise Error("UNREACHABLE", unknown.args[0]) from unknown
    except Error as error:
        if error.code == "NO_ROUTE":
            raise Error("UPGRADE_PENDING", f"{error.message}; {UPGRADE}") from error
        raise


def check_urls(fields: Mapping[str, Any], **urls: object) -> None:
    """The cluster counts an operation without a URL as successful, and None is usually a missing setting."""
    for name, url in urls.items():
        if url is None and not fields.get("resource"):
            raise TypeError(f'{name} is None: pass a URL, or "" for an operation that succeeds without a call')


async def begin_new(transport: Transport, path: str, due: float | None = None, /, **fields: Any) -> dict[str, Any]:
    try:
        begun = await post_undecided(transport, path, None, due, **fields)
    except Error as refusal:
        if refusal.code not in ("EXISTS", "TXN_DECIDED") or not fields.get("xid"):
            raise
        try:
            state = await fetch_state(transport, fields["xid"])
        except Error as error:
            if error.code == "TXN_NOT_FOUND":  # the refusal is about something else, such as the parent
                raise refusal from None
            raise OutcomeUnknown(f"{refusal}; then {error}", fields["xid"]) from error
    else:
        if begun["created"]:
            return begun
        state = parse_state(begun)
    message = f"transaction {state.xid} exists and is {state.status} {state.outcome}".rstrip()
    if state.outcome or state.status not in ("ACTIVE", "ROLLING_BACK", "ROLLED_BACK", *COMMITTED):
        raise OutcomeUnknown(message, state.xid)
    raise AlreadyCommitted(message, state.xid) if state.status in COMMITTED else Error("EXISTS", message)


async def fetch_last_error(transport: Transport, xid: str) -> str:
    """As the end of a warning.  The body of a response, which follows the colon, may contain business data."""
    with contextlib.suppress(Error):
        if error := (await transport.request("GET", f"transaction/{quote(xid)}", {}, None, 1, math.inf)).get(
            "lastError"
        ):
            return f".  The last call has failed with {error.partition(':')[0][:100]!r}; see assentctl txn show"
    return ""


async def report(transport: Transport, path: str, wait: float = 0, if_decided: str = "", **fields: Any) -> State | None:
    """Tell the cluster what it would also find out by a timeout.  Raise `if_decided` if it has decided otherwise."""
    response = await post_report(transport, path, wait, if_decided, **fields)
    return None if response is None else parse_state(response)


async def post_report(
    transport: Transport, path: str, wait: float = 0, if_decided: str = "", **fields: Any
) -> dict[str, Any] | None:
    named = _json.name_fields(wait_ms=limit_wait_ms(wait), **fields)
    try:
        with shield():
            return dict(await transport.request("POST", path, named, timeout=REPORT_SECONDS, due=math.inf))
    except (Error, OutcomeUnknown) as error:
        if if_decided and getattr(error, "code", "") == "TXN_DECIDED":
            raise OutcomeUnknown(if_decided, fields["xid"]) from error
        log.warning("%s for %r failed, and is left to the cluster: %s", path, fields["xid"], error)
    return None


async def report_heuristic(transport: Transport, xid: str, reason: str, wait: float, **others: Any) -> State | None:
    """Roll back, and record that work may have been committed.  None if the cluster has not accepted that."""
    text = format_reason(reason)
    fields = _json.name_fields(xid=xid, reason=text, outcome="HEURISTIC", wait_ms=limit_wait_ms(wait), **others)
    with contextlib.suppress(Error, OutcomeUnknown), shield():
        found = await transport.request("POST", "transaction/rollback", fields, timeout=REPORT_SECONDS, due=math.inf)
        return parse_state(found)
    log.error("transaction %r is rolled back, and the cluster has not recorded that %s", xid, text)
    return None
