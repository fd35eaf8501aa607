"""The state of a global transaction, and waiting for its end."""

import contextlib
import dataclasses
import itertools
import sys
import time
import weakref
from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, Any

from .._base.blocking import sleep
from .._base.call import Call
from .._base.scope import warn_once
from .._diagnostics.call_sites import is_application_code, is_own_frame
from .._errors import Error
from .transport import Transport, quote

# A node waits this long for the end of a transaction; after that the client polls.
NODE_WAIT_SECONDS = 5.0
POLL_SECONDS_MAX = 0.5
TRUE_ROLLBACK = (
    "a State is true even if its transaction has rolled back, as this one has: compare its `status` with "
    '"COMMITTED", or test it with `is not None`'
)
UNREAD_ROLLBACK = (
    "a saga or tcc() has rolled back while the program waited for it, but the program has not read the State that "
    "it returned: a rollback is not an exception, so check `status`"
)
UNFINISHED = (
    "`wait` has ended before its saga, tcc() or message, which goes on.  Take its status neither for a success nor for "
    "a failure, and ask state(xid) later.  A program that does so can submit without `wait`, and wait in state().  "
    "`assentctl txn show XID` says which call fails, and why"
)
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

    def __bool__(self) -> bool:
        """Always true, because `if state:` may be a test for None."""
        caller = sys._getframe().f_back if self.status in ROLLBACKS else None
        if caller is not None and is_application_code(caller.f_code) and not is_own_frame(caller):
            warn_once(TRUE_ROLLBACK)
        return True

    if not TYPE_CHECKING:  # a type checker would accept any attribute

        def __getattribute__(self, name: str) -> Any:
            if unread and name not in ("xid", "__class__"):
                unread.discard(object.__getattribute__(self, "__dict__").get("xid"))
            return object.__getattribute__(self, name)


# The transactions whose rollback has been returned to the application, which has not read it yet.
unread: set[str] = set()


def watch_result(state: State) -> None:
    """The application has waited for the end of what it has submitted, and is about to get `state`."""
    if state.status not in ("COMMITTED", "ROLLED_BACK", "STOPPED"):
        warn_once(UNFINISHED)
    elif state.status == "ROLLED_BACK":
        unread.add(state.xid)
        weakref.finalize(state, report_unread, state.xid)


def report_unread(xid: str) -> None:
    if xid in unread:
        unread.discard(xid)
        warn_once(UNREAD_ROLLBACK)


def parse_state(data: Mapping[str, Any]) -> State:
    state = State(data["xid"], data["status"], data["reason"], data.get("outcome", ""), data.get("results", {}))
    if data.get("unfinishedNested"):
        object.__setattr__(state, "_has_unfinished_nested", True)
    return state


def limit_wait_ms(wait: float) -> int | None:
    return int(1000 * min(wait, NODE_WAIT_SECONDS)) or None


async def fetch_state(transport: Transport, xid: str, timeout: float | None = None) -> State:
    return parse_state(await transport.request("GET", f"transaction/status/{quote(xid)}", {}, timeout=timeout))


class Poll:
    """Pauses that grow, until a deadline."""

    def __init__(self, deadline: float) -> None:
        self._deadline, self._pause = deadline, 0.005

    async def pause(self) -> float:
        """Return the timeout of the next request, or 0 if the deadline has passed."""
        if (left := self._deadline - time.monotonic()) <= 0:
            return 0
        await sleep(min(self._pause, left))
        self._pause = min(2 * self._pause, POLL_SECONDS_MAX)
        return max(left, 1)


async def await_end(transport: Transport, state: State, deadline: float, *pending: str) -> State:
    """Return the latest state that was seen.  An Error would tell the caller that its request had no effect."""
    poll = Poll(deadline)
    pending += "ACTIVE", "RUNNING", "COMMITTING", "ROLLING_BACK"
    while (state.status in pending or state._has_unfinished_nested) and state.outcome != "IN_DOUBT":
        if not (timeout := await poll.pause()):
            break
        with contextlib.suppress(Error):
            state = await fetch_state(transport, state.xid, timeout)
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
