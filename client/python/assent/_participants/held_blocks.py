"""Orders the guarded blocks of a process as if each had committed at its end.

A block that waits for its handler's response commits after the application has released a lock around it.  The next
owner of that lock would miss its writes, so a new block first waits for those that have ended before it began.
"""

import asyncio
import concurrent.futures
import contextlib
import os
import time
from collections.abc import Iterator

from .._base.blocking import is_blocking, is_in_event_loop
from .._base.scope import warn_once
from .._databases.sql_text import UNLOCK

WAIT_SECONDS = 0.5  # after the end of a block, because its handler may be waiting for the new one
OVERDUE = (
    "a guarded block begins while an earlier one waits for its slow handler and has not committed, so a lock around "
    "them would not protect their rows: lock the rows in the block, or move the slow work into a hook"
)
UNLOCKED = (
    "a handler releases an advisory lock, but its guarded block commits only with the response, and another process "
    "may miss its writes: use pg_advisory_xact_lock() or SELECT FOR UPDATE in the block"
)

# Each is done when its transaction has ended.  The values are its database, its handler and the end of the wait.
held: dict[concurrent.futures.Future[None], tuple[object, object, float]] = {}


@contextlib.contextmanager
def announce_hold(source: object, handler: object) -> Iterator[None]:
    ended: concurrent.futures.Future[None] = concurrent.futures.Future()
    held[ended] = source, handler, time.monotonic() + WAIT_SECONDS
    try:
        yield
    finally:
        held.pop(ended, None)
        ended.set_result(None)


async def await_held_blocks(source: object, handler: object) -> None:
    earlier = {ended: hold[2] for ended, hold in held.copy().items() if hold[0] == source and hold[1] is not handler}
    if not earlier:
        return
    seconds = max(0, max(earlier.values()) - time.monotonic())
    if not is_blocking.get():
        await asyncio.wait([asyncio.wrap_future(ended) for ended in earlier], timeout=seconds)
    elif not is_in_event_loop():  # or it might block their handlers
        concurrent.futures.wait(earlier, seconds)
    if not all(ended.done() for ended in earlier):
        warn_once(OVERDUE)


def check_unlock(sql: object) -> None:
    """Before a statement on the connection of a held block."""
    if UNLOCK.search(str(sql).lower()):
        warn_once(UNLOCKED)


os.register_at_fork(after_in_child=held.clear)
