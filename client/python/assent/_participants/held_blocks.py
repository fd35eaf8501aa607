"""Lets other threads and processes see the work of a guarded block that waits for its handler's response.

Such a block commits after the application has released a lock around it.  The next owner of that lock would miss its
writes, so a new block first waits for those that have ended before it began.  A block that has written also commits
before its handler starts a thread or queues a task.
"""

import asyncio
import concurrent.futures
import contextlib
import os
import threading
from collections.abc import Callable, Iterator
from typing import Any

from .._base import clock
from .._base.blocking import is_blocking, is_in_event_loop
from .._base.handler import current_handler
from .._base.methods import replace_if_imported, replace_once
from .._base.scope import current, is_incidental

WAIT_SECONDS = 0.5  # after the end of a block, because its handler may be waiting for the new one

# Each is done when its transaction has ended.  The values are its database, its handler and the end of the wait.
held: dict[concurrent.futures.Future[None], tuple[object, object, float]] = {}


@contextlib.contextmanager
def announce_hold(source: object, handler: object) -> Iterator[None]:
    ended: concurrent.futures.Future[None] = concurrent.futures.Future()
    held[ended] = source, handler, clock.monotonic() + WAIT_SECONDS
    try:
        yield
    finally:
        held.pop(ended, None)
        ended.set_result(None)


async def await_held_blocks(source: object, handler: object) -> None:
    earlier = {ended: hold[2] for ended, hold in held.copy().items() if hold[0] == source and hold[1] is not handler}
    if not earlier:
        return
    seconds = max(0, max(earlier.values()) - clock.monotonic())
    if not is_blocking.get():
        await asyncio.wait([asyncio.wrap_future(ended) for ended in earlier], timeout=seconds)
    elif not is_in_event_loop():  # or it might block their handlers
        concurrent.futures.wait(earlier, seconds)


def commit_before_work(start: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
    handler, scope = current_handler.get(), current.get()
    if handler is not None and not (scope is not None and scope.is_deliberate) and not is_incidental():
        handler.commit_for_reader()
    return start(*args, **options)


def watch_readers() -> None:
    """Only for a handler that goes on after a function has left a block by `return`.

    Python has no hook for new work in a thread, and Celery's signals ignore the failure of the commit.
    """
    replace_once(threading.Thread, "start", commit_before_work)
    replace_once(concurrent.futures.ThreadPoolExecutor, "submit", commit_before_work)
    replace_if_imported("celery.app.base", "Celery", "send_task", commit_before_work)


os.register_at_fork(after_in_child=held.clear)
