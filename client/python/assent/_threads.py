"""Lets a thread know the block that has started it.  This module replaces methods when it is imported.

The thread does not become part of the block, because it may be meant to work independently.  Its writes are watched.
Python has no hook for these events: a thread knows nothing of its creator, and a pool runs work in an empty context.
"""

import concurrent.futures
import contextlib
import functools
import multiprocessing.pool
import threading
from collections.abc import Callable
from typing import Any

from ._handler import current_handler
from ._scope import REMEDY, Scope, Spawned, current, enter_scope, install_framework_hooks, warn_once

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


class Worker(Scope):
    """Of another process while it works for a block, with which it cannot communicate."""

    def is_watching(self) -> bool:
        return self.is_open

    def record_write(self, name: str) -> None:
        warn_once(f"a pool's process has committed a write to {name} outside its block: write in the block, {REMEDY}")


def run_in_process(function: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
    """A process that was forked within a block has inherited its scope."""
    install_framework_hooks()
    inherited = scope if (scope := current.get()) and scope.is_watching() else None
    with contextlib.closing(worker := Worker()), enter_scope(inherited or worker):
        return function(*args, **options)


def watch_process_pool(kind: type, name: str) -> None:
    original = getattr(kind, name)

    @functools.wraps(original)
    def submit(pool: Any, /, *args: Any, **options: Any) -> Any:
        if args and (scope := current.get()) and (origin := scope.get_origin()) and origin.is_watching():
            args = functools.partial(run_in_process, args[0]), *args[1:]
        return original(pool, *args, **options)

    setattr(kind, name, submit)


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
watch_process_pool(concurrent.futures.ProcessPoolExecutor, "submit")
for method_name in "apply_async", "map", "map_async", "imap", "imap_unordered", "starmap", "starmap_async":
    watch_pool(multiprocessing.pool.ThreadPool, method_name)  # first, because it inherits the methods
    watch_process_pool(multiprocessing.pool.Pool, method_name)
