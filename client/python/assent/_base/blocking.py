"""Derives the synchronous API from the asyncio one.

Every operation is written once, as a coroutine.  With a synchronous HTTP client and database driver it never
suspends, so `run()` completes it in one step, without an event loop.
"""

import asyncio
import contextlib
import contextvars
import functools
import threading
import time
from collections.abc import Awaitable, Callable, Coroutine, Sequence
from typing import Any, Concatenate, NoReturn, cast

import anyio

CLEANUP_SECONDS = 10.0
GRACE_SECONDS = 0.5

is_blocking = contextvars.ContextVar("is_blocking", default=False)
background_tasks: set[asyncio.Task[None]] = set()


def run[T](coroutine: Coroutine[Any, Any, T]) -> T:
    previous = is_blocking.set(True)
    try:
        coroutine.send(None)
    except StopIteration as stop:
        return cast(T, stop.value)
    finally:
        is_blocking.reset(previous)
    coroutine.close()
    raise TypeError("an asyncio object needs AsyncClient or AsyncGuard")


def call_application[T](function: Callable[[], T]) -> T:
    """Within `run()`, call code that may start an event loop of its own."""
    previous = is_blocking.set(False)
    try:
        return function()
    finally:
        is_blocking.reset(previous)


async def call_function(function: Callable[[], Any], remedy: str) -> Any:
    """Call the application's function of either kind.  `remedy` names the API that takes an async one."""
    if not is_blocking.get():
        return await resolve(function())
    if hasattr(type(result := call_application(function)), "__await__"):
        getattr(result, "close", int)()
        raise TypeError(f"an async function needs {remedy}")
    return result


def bind_context(function: Callable[[], Coroutine[Any, Any, None]]) -> Callable[[], Awaitable[None]]:
    """Let code of either kind call `function` later, as the present caller would."""
    context, was_blocking = contextvars.copy_context(), is_blocking.get()

    async def call() -> None:
        if is_blocking.get():
            context.run(run if was_blocking else asyncio.run, function())
        elif was_blocking:
            await anyio.to_thread.run_sync(lambda: context.run(run, function()))
        else:
            await asyncio.create_task(function(), context=context)

    return call


def is_in_event_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True


def identify_caller() -> object:
    return (is_in_event_loop() and asyncio.current_task()) or threading.current_thread()


async def resolve(result: Any) -> Any:
    """Return the result of a call to either kind of library."""
    return await result if hasattr(type(result), "__await__") else result


async def enter_context(stack: contextlib.AsyncExitStack[bool | None], manager: Any) -> Any:
    """The same for a context manager."""
    return await stack.enter_async_context(manager) if hasattr(manager, "__aenter__") else stack.enter_context(manager)


async def sleep(seconds: float) -> None:
    await resolve((time.sleep if is_blocking.get() else asyncio.sleep)(seconds))


async def run_concurrently(coroutines: Sequence[Coroutine[Any, Any, None]]) -> None:
    """Wait for coroutines that handle their own errors."""
    if not is_blocking.get():
        await asyncio.gather(*coroutines)
        return
    threads = [threading.Thread(target=run, args=[one], name="assent-probe", daemon=True) for one in coroutines[1:]]
    for thread in threads:
        thread.start()
    await coroutines[0]
    for thread in threads:
        thread.join()


def shield() -> contextlib.AbstractContextManager[object]:
    """Let clean-up run, for a limited time, in a cancelled scope of anyio, where every await would fail."""
    return contextlib.nullcontext() if is_blocking.get() else anyio.move_on_after(CLEANUP_SECONDS, shield=True)


async def await_to_end(work: Coroutine[Any, Any, None]) -> None:
    """Delay a cancellation until the work has ended.  anyio's shield does not stop that of `asyncio.wait_for()`."""
    with anyio.CancelScope(shield=True):
        if not is_in_event_loop():  # Trio
            return await work
        task, cancellation = asyncio.ensure_future(work), None
        while not task.done():
            try:
                await asyncio.wait([task])
            except asyncio.CancelledError as error:
                cancellation = error
        try:
            task.result()
        finally:
            if cancellation is not None:
                raise cancellation


async def finish_in_background(work: Coroutine[Any, Any, None]) -> None:
    """For the clean-up of a task that is cancelled, which waits only briefly for it."""
    if is_blocking.get() or not is_in_event_loop():
        return await work
    background_tasks.add(task := asyncio.create_task(work))
    task.add_done_callback(background_tasks.discard)
    with shield():
        await asyncio.wait([task], timeout=GRACE_SECONDS)


class BlockingContext[T]:
    def __init__(self, manager: contextlib.AbstractAsyncContextManager[T]) -> None:
        self._manager = manager

    def __call__(self, *function: object) -> NoReturn:
        raise TypeError("a block of assent is not a decorator: enter it in a `with` statement within the function")

    def __enter__(self) -> T:
        return run(self._manager.__aenter__())

    def __exit__(self, *exception: Any) -> None:
        run(self._manager.__aexit__(*exception))


def make_blocking[**P, T](
    method: Callable[Concatenate[Any, P], Coroutine[Any, Any, T]],
) -> Callable[Concatenate[Any, P], T]:
    """Adapt a method for the synchronous sibling of its class.  It may use only what their common base defines."""

    @functools.wraps(method, updated=())  # its attributes may mark it as a coroutine function
    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> T:
        return run(method(self, *args, **kwargs))

    return call


def make_blocking_context[**P, T](
    method: Callable[Concatenate[Any, P], contextlib.AbstractAsyncContextManager[T]],
) -> Callable[Concatenate[Any, P], contextlib.AbstractContextManager[T, None]]:
    """The same for a method that returns a context manager."""

    @functools.wraps(method)
    def call(self: Any, /, *args: P.args, **kwargs: P.kwargs) -> contextlib.AbstractContextManager[T, None]:
        return BlockingContext(method(self, *args, **kwargs))

    return call
