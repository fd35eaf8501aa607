"""Lets a thread know the block that has started it.  This module replaces methods when it is imported.

The thread does not become part of the block, because it may be meant to work independently.  Its writes are watched.
Python has no hook for these events: a thread knows nothing of its creator, and a pool runs work in an empty context.
"""

import concurrent.futures
import functools
import multiprocessing.pool
import threading
from collections.abc import Callable
from typing import Any

from ._handler import current_handler
from ._scope import Spawned, current

start_thread = threading.Thread.start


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
        scope.close()


@functools.wraps(start_thread)
def start(thread: threading.Thread) -> None:
    if not thread.name.startswith("assent-") and (scope := prepare_thread()):
        vars(thread)["run"] = functools.partial(run_spawned, scope, thread.run)
    start_thread(thread)


def watch_pool(kind: type, name: str) -> None:
    """The first argument of the method is the work."""
    original = getattr(kind, name)

    @functools.wraps(original)
    def submit(pool: Any, /, *args: Any, **options: Any) -> Any:
        if not args or (scope := prepare_thread()) is None:
            return original(pool, *args, **options)
        previous = current.set(None)  # a worker that the pool starts now will also serve others
        try:
            return original(pool, functools.partial(run_spawned, scope, args[0]), *args[1:], **options)
        finally:
            current.reset(previous)

    setattr(kind, name, submit)


threading.Thread.start = start  # type: ignore[method-assign,assignment]
watch_pool(concurrent.futures.ThreadPoolExecutor, "submit")
for method_name in "apply_async", "map", "map_async", "imap", "imap_unordered", "starmap", "starmap_async":
    watch_pool(multiprocessing.pool.ThreadPool, method_name)
