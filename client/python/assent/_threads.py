"""Lets a thread know the block that has started it.  This module replaces two methods when it is imported.

The thread does not become part of the block, because it may be meant to work independently.  Its writes are watched.
Python has no hook for either event: a thread knows nothing of its creator, and a pool runs work in an empty context.
"""

import concurrent.futures
import functools
import threading
from collections.abc import Callable
from typing import Any

from ._handler import current_handler
from ._scope import Spawned, current

start_thread = threading.Thread.start
submit_work: Callable[..., Any] = concurrent.futures.ThreadPoolExecutor.submit


def prepare_thread() -> Spawned | None:
    if (handler := current_handler.get()) is not None:  # the thread may read the rows of a block that has ended
        handler.commit_for_thread()
    origin = None if (scope := current.get()) is None else scope.get_origin()
    return None if origin is None else Spawned(origin)


def run_spawned(scope: Spawned, function: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
    previous = current.set(current.get() or scope)
    try:
        return function(*args, **options)
    finally:
        current.reset(previous)
        scope.end()


@functools.wraps(start_thread)
def start(thread: threading.Thread) -> None:
    if not thread.name.startswith("assent-") and (scope := prepare_thread()):
        vars(thread)["run"] = functools.partial(run_spawned, scope, thread.run)
    start_thread(thread)


@functools.wraps(submit_work)
def submit(pool: Any, function: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
    if (scope := prepare_thread()) is None:
        return submit_work(pool, function, *args, **options)
    previous = current.set(None)  # a worker that the pool starts now will also serve others
    try:
        return submit_work(pool, run_spawned, scope, function, *args, **options)
    finally:
        current.reset(previous)


threading.Thread.start = start  # type: ignore[method-assign,assignment]
concurrent.futures.ThreadPoolExecutor.submit = submit  # type: ignore[method-assign]
