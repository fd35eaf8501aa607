"""The state of a global transaction, and waiting for its end."""

import contextlib
import dataclasses
import itertools
from collections.abc import Collection, Mapping
from typing import Any

from .._base import clock
from .._base.blocking import sleep
from .._base.call import Call
from .._base.json import name_fields
from .._errors import Error
from .transport import Transport, quote

# A node waits this long for the end of a transaction; after that the client asks again.
NODE_WAIT_SECONDS = 5.0
POLL_SECONDS_MAX = 0.5
ROLLBACKS = "ROLLING_BACK", "ROLLED_BACK"


@dataclasses.dataclass(frozen=True)
class State:
    """`status` and `outcome` are those of the HTTP API.  `results` has the kept step results by name."""

    xid: str
    status: str
    reason: str = ""
    outcome: str = ""
    results: Mapping[str, Any] = dataclasses.field(default_factory=dict)
    _has_unfinished_nested = False  # not a field, because applications serialize those


def parse_state(data: Mapping[str, Any]) -> State:
    state = State(data["xid"], data["status"], data["reason"], data.get("outcome", ""), data.get("results", {}))
    if data.get("unfinishedNested"):
        object.__setattr__(state, "_has_unfinished_nested", True)
    return state


def limit_wait_ms(wait: float) -> int | None:
    return int(1000 * min(wait, NODE_WAIT_SECONDS)) or None


async def fetch_state(transport: Transport, xid: str, timeout: float | None = None, wait: float = 0) -> State:
    fields = name_fields(wait_ms=limit_wait_ms(wait))
    return parse_state(await transport.request("GET", f"transaction/status/{quote(xid)}", fields, timeout=timeout))


class Poll:
    """Pauses that grow, until a deadline."""

    def __init__(self, deadline: float) -> None:
        self._deadline, self._pause = deadline, 0.005

    async def pause(self) -> float:
        """Return the timeout of the next request, or 0 if the deadline has passed."""
        if (left := self._deadline - clock.monotonic()) <= 0:
            return 0
        await sleep(min(self._pause, left))
        self._pause = min(2 * self._pause, POLL_SECONDS_MAX)
        return max(left, 1)


async def await_end(transport: Transport, state: State, deadline: float, *pending: str) -> State:
    """Return the latest state that was seen.  An Error would tell the caller that its request had no effect."""
    poll = Poll(deadline)
    pending += "ACTIVE", "RUNNING", "COMMITTING", "ROLLING_BACK"
    while (state.status in pending or state._has_unfinished_nested) and state.outcome != "IN_DOUBT":
        if (left := deadline - clock.monotonic()) <= 0:
            break
        try:
            state = await fetch_state(transport, state.xid, max(left - NODE_WAIT_SECONDS, 1), left)
        except Error:
            await poll.pause()
    return state


async def await_descendants(transport: Transport, state: State, deadline: float) -> State:
    """Wait until the leader has committed the nested transactions, whose outcomes then show in the returned state.

    If that is not seen in time, the status is COMMITTING.  Unlike `await_end()`, it does not wait for the
    transaction's own branches, which the caller may have yet to commit.
    """
    poll = Poll(deadline)
    with contextlib.suppress(Error):
        while timeout := await poll.pause():
            tree = await transport.request("GET", f"transaction/{quote(state.xid)}/tree", {}, timeout=timeout)
            if all(node["status"] != "COMMITTING" for node in tree["nodes"] if node["depth"] > 0):
                return await fetch_state(transport, state.xid, timeout)
    return dataclasses.replace(state, status="COMMITTING") if state.status == "COMMITTED" else state


async def await_outermost(transport: Transport, xid: str, deadline: float) -> bool:
    """Return whether the outermost transaction and all those within it are seen to have ended in time."""
    with contextlib.suppress(Error):
        root = (await transport.request("GET", f"transaction/{quote(xid)}/tree", {}))["root"]
        state = await await_end(transport, await fetch_state(transport, root), deadline)
        return state.status != "COMMITTING" and not state._has_unfinished_nested
    return False


async def await_later_cancels(transport: Transport, step: Call, done: Collection[str], deadline: float) -> bool:
    """Return whether the nested transactions and the branches after `step`, except those `done`, are undone in time."""
    poll = Poll(deadline)
    with contextlib.suppress(Error):
        while timeout := await poll.pause():
            found = await transport.request("GET", f"transaction/{quote(step.xid)}", {}, timeout=timeout)
            branches = found.get("branches", [])
            later = list(itertools.dropwhile(lambda branch: branch["branch"] != step.branch, branches))[1:]
            if found["status"] == "ROLLED_BACK" or (
                not found.get("nestedOpen")
                and len(branches) == found["branchCount"]
                and all(branch["status"] == "CANCELLED" or branch["branch"] in done for branch in later)
            ):
                return True
    return False
