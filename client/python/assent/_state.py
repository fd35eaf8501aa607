"""The state of a global transaction, and waiting for its end."""

import contextlib
import dataclasses
import time
from collections.abc import Mapping
from typing import Any

from ._blocking import sleep
from ._errors import Error
from ._transport import Transport, quote

# A node waits this long for the end of a transaction; after that the client polls.
NODE_WAIT_SECONDS = 5.0
POLL_SECONDS_MAX = 0.5


@dataclasses.dataclass(frozen=True)
class State:
    """`status` and `outcome` are those of the HTTP API.  `results` has the kept step results by name."""

    xid: str
    status: str
    reason: str = ""
    outcome: str = ""
    results: Mapping[str, Any] = dataclasses.field(default_factory=dict)


def parse_state(data: Mapping[str, Any]) -> State:
    return State(data["xid"], data["status"], data["reason"], data.get("outcome", ""), data.get("results", {}))


def limit_wait_ms(wait: float) -> int | None:
    return int(1000 * min(wait, NODE_WAIT_SECONDS)) or None


async def fetch_state(transport: Transport, xid: str, timeout: float | None = None) -> State:
    return parse_state(await transport.request("GET", f"transaction/status/{quote(xid)}", {}, timeout=timeout))


async def await_end(transport: Transport, state: State, deadline: float, *pending: str) -> State:
    """Return the latest state that was seen.  An Error would tell the caller that its request had no effect."""
    pause = 0.01
    while state.status in ("ACTIVE", "RUNNING", "COMMITTING", "ROLLING_BACK", *pending) and state.outcome != "IN_DOUBT":
        if (left := deadline - time.monotonic()) <= 0:
            break
        await sleep(min(pause, left))
        pause = min(2 * pause, POLL_SECONDS_MAX)
        with contextlib.suppress(Error):
            state = await fetch_state(transport, state.xid, max(left, 1))
    return state


async def await_descendants(transport: Transport, state: State, deadline: float) -> State:
    """Wait until the leader has committed the nested transactions, whose outcomes then show in the returned state.

    If that is not seen in time, the status is COMMITTING.
    """
    pause = 0.005
    with contextlib.suppress(Error):
        while (left := deadline - time.monotonic()) > 0:
            await sleep(min(pause, left))
            pause = min(2 * pause, POLL_SECONDS_MAX)
            tree = await transport.request("GET", f"transaction/{quote(state.xid)}/tree", {}, timeout=max(left, 1))
            if all(node["status"] != "COMMITTING" for node in tree["nodes"] if node["depth"] > 0):
                return await fetch_state(transport, state.xid, max(left, 1))
    return dataclasses.replace(state, status="COMMITTING") if state.status == "COMMITTED" else state
