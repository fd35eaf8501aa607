"""Refuses the writes of a thread that a block has started without passing its context.

Python has no hook for these events: a thread knows nothing of its creator, and a pool runs work in an empty context.
"""

import concurrent.futures
import contextlib
import functools
import multiprocessing.pool
import threading
from collections.abc import Callable
from types import MethodType
from typing import Any

from .._base.methods import replace_method
from .._base.scope import REMEDY, Block, Scope, current, enter_scope, warn_once
from .inspection import get_inspection

THREAD_REMEDY = f"start the thread with asyncio.to_thread() or contextvars.copy_context(), {REMEDY}"
POOL_METHODS = "apply_async", "map", "map_async", "imap", "imap_unordered", "starmap", "starmap_async"


class Spawned(Scope):
    is_strict = True

    def __init__(self, origin: Block) -> None:
        super().__init__()
        self.origin = origin

    def is_watching(self) -> bool:
        return self.origin.is_revocable()

    def check_write(self, name: str) -> None:
        if self.origin.is_revocable():
            message = f"a thread's write to {name} would commit outside the block: {THREAD_REMEDY}"
            if not self.origin.is_open:
                warn_once(message)  # nothing may read the future's exception
            raise self.origin.fail(message)

    def record_write(self, name: str) -> None:
        self.origin.tolerate_write(f"a thread's write to {name} has committed outside the block")
        self.origin.fail(self.origin.outside_write)


def find_origin() -> Block | None:
    """The block for which a new thread may be working."""
    scope = current.get()
    inspection = get_inspection(scope.origin if isinstance(scope, Spawned) else scope)
    return inspection.block if inspection and inspection.refuses_all and inspection.block.is_revocable() else None


def check_lone_step(name: str) -> None:
    if isinstance(scope := current.get(), Spawned) and scope.origin.is_open and scope.origin.tx is not None:
        raise scope.origin.tx._fail(
            f"the step {name} runs in a thread that has lost its transaction: start the thread with "
            "asyncio.to_thread() or contextvars.copy_context()"
        )


def run_spawned(origin: Block, function: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
    with contextlib.closing(Spawned(origin)) as scope, enter_scope(current.get() or scope):
        return function(*args, **options)


def start_thread(start: Callable[..., None], thread: threading.Thread, /, *args: Any, **options: Any) -> None:
    """`run` stays a method, because error trackers take its function and call that with the thread."""
    if not thread.name.startswith("assent-") and (origin := find_origin()):
        run = thread.run
        vars(thread)["run"] = MethodType(lambda _: run_spawned(origin, run), thread)
    start(thread, *args, **options)


def submit_work(submit: Callable[..., Any], pool: Any, /, *args: Any, **options: Any) -> Any:
    """The first of `args` is the work."""
    if not args or (origin := find_origin()) is None:
        return submit(pool, *args, **options)
    with enter_scope(None):  # a worker that the pool starts now will also serve others
        return submit(pool, functools.partial(run_spawned, origin, args[0]), *args[1:], **options)


@functools.cache
def watch_threads() -> None:
    replace_method(threading.Thread, "start", start_thread)
    replace_method(concurrent.futures.ThreadPoolExecutor, "submit", submit_work)
    for name in POOL_METHODS:
        replace_method(multiprocessing.pool.ThreadPool, name, submit_work)
