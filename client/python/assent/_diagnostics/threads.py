"""Lets a thread know the block that has started it.  This module replaces methods when it is imported.

The thread does not become part of the block, because it may be meant to work independently.  Its writes are watched.
Python has no hook for these events: a thread knows nothing of its creator, and a pool runs work in an empty context.
"""

import concurrent.futures
import contextlib
import functools
import inspect
import multiprocessing.pool
import threading
from collections.abc import Callable
from typing import Any

from .._base.handler import current_handler
from .._base.methods import replace_method
from .._base.scope import REMEDY, Block, Scope, Spawned, current, enter_scope, install_framework_hooks, warn_once

UNREAD = (
    "a job that a block or callback has given to a pool has failed, and nothing has read its {}, so that work counts "
    "as done: call result() or get() in the block, or submit the job in assent.outside()"
)


def prepare_thread() -> Spawned | None:
    if (handler := current_handler.get()) is not None:  # the thread may read the rows of a block that has ended
        handler.commit_for_reader(needs_write=False)
    origin = None if (scope := current.get()) is None else scope.get_origin()
    return None if origin is None else Spawned(origin)


def run_spawned(scope: Spawned, function: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
    with contextlib.closing(scope), enter_scope(current.get() or scope):
        return function(*args, **options)


def start_thread(start: Callable[..., None], thread: threading.Thread) -> None:
    if not thread.name.startswith("assent-") and (scope := prepare_thread()):
        vars(thread)["run"] = functools.partial(run_spawned, scope, thread.run)
    start(thread)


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


class WatchedFuture(concurrent.futures.Future[Any]):
    """Like a task of asyncio, it reports an exception that nothing has read."""

    origin: Block | None = None  # until its outcome is read

    def result(self, timeout: float | None = None) -> Any:
        self.origin = None
        return super().result(timeout)

    def exception(self, timeout: float | None = None) -> BaseException | None:
        self.origin = None
        return super().exception(timeout)

    def __del__(self) -> None:
        is_unread = self.origin is not None and not self.origin.has_failed and self.done() and not self.cancelled()
        if is_unread and (error := self.exception()) is not None:
            warn_once(UNREAD.format(type(error).__name__))


def read_result(read: Callable[..., Any], result: Any, /, *args: Any, **options: Any) -> Any:
    """An iterator may still have a failure after the values that it has returned."""
    origin, result.origin = result.origin, None
    value = read(result, *args, **options)
    result.origin = origin if hasattr(result, "_items") else None
    return value


def report_unread_result(result: Any) -> None:
    if result.origin is not None and not result.origin.has_failed and not getattr(result, "_error_callback", None):
        outcomes = getattr(result, "_items", [(getattr(result, "_success", True), getattr(result, "_value", None))])
        if (error := next((value for is_success, value in outcomes if not is_success), None)) is not None:
            warn_once(UNREAD.format(type(error).__name__))


@functools.cache
def derive_watched_result(base: type) -> type:
    """The same for the results and iterators of `multiprocessing`."""
    kind = type(base.__name__, (base,), {"origin": None, "__del__": report_unread_result})
    for name in {"get", "successful", "next", "__next__"}.intersection(dir(base)):
        replace_method(kind, name, read_result)
    return kind


def watch_future(future: Any, origin: Block | None) -> Any:
    # With chunks, imap() returns a generator expression over its iterator.
    inner: Any = inspect.getgeneratorlocals(future).get(".0") if inspect.isgenerator(future) else future
    if type(inner) is concurrent.futures.Future:
        inner.__class__, vars(inner)["origin"] = WatchedFuture, origin
    elif (kind := inner.__class__).__module__ == "multiprocessing.pool":
        inner.__class__, vars(inner)["origin"] = derive_watched_result(kind), origin
    return future


def submit_to_process(submit: Callable[..., Any], pool: Any, /, *args: Any, **options: Any) -> Any:
    if args and (scope := current.get()) and (origin := scope.get_origin()) and origin.is_watching():
        work = functools.partial(run_in_process, args[0])
        return watch_future(submit(pool, work, *args[1:], **options), origin)
    return submit(pool, *args, **options)


def submit_to_thread(submit: Callable[..., Any], pool: Any, /, *args: Any, **options: Any) -> Any:
    """The first of `args` is the work."""
    if not args or (scope := prepare_thread()) is None:
        return submit(pool, *args, **options)
    with enter_scope(None):  # a worker that the pool starts now will also serve others
        future = submit(pool, functools.partial(run_spawned, scope, args[0]), *args[1:], **options)
    return watch_future(future, scope.get_origin())


replace_method(threading.Thread, "start", start_thread)
replace_method(concurrent.futures.ThreadPoolExecutor, "submit", submit_to_thread)
replace_method(concurrent.futures.ProcessPoolExecutor, "submit", submit_to_process)
for method_name in "apply_async", "map", "map_async", "imap", "imap_unordered", "starmap", "starmap_async":
    replace_method(multiprocessing.pool.ThreadPool, method_name, submit_to_thread)  # first, because it inherits them
    replace_method(multiprocessing.pool.Pool, method_name, submit_to_process)
