"""The threads in which the hooks of joined requests wait for their callers' commits.

Python joins them at its exit, but uvicorn ends its process by raising the signal again, so its shutdown has to wait.
"""

import asyncio
import contextvars
import math
import threading
import time
from collections.abc import Awaitable, Callable
from typing import Any

from ._methods import replace_if_imported
from ._scope import log

NAME = "assent-hooks"


def start_hooks(run_hooks: Callable[[], None]) -> None:
    threading.Thread(target=contextvars.copy_context().run, args=[run_hooks], name=NAME, daemon=False).start()


def count_threads() -> int:
    return sum(thread.name == NAME for thread in threading.enumerate())


async def await_hooks(shut_down: Callable[..., Awaitable[None]], server: Any, /, *args: Any, **options: Any) -> None:
    seconds = getattr(server.config, "timeout_graceful_shutdown", None)
    deadline = math.inf if seconds is None else time.monotonic() + seconds
    await shut_down(server, *args, **options)
    if count := count_threads():
        log.info("the shutdown waits for the hooks of %d joined requests", count)
    while count_threads() and not server.force_exit and time.monotonic() < deadline:
        await asyncio.sleep(0.05)
    if count := count_threads():
        log.error("the server stops before the on_commit() hooks of %d joined requests, which may be lost", count)


def watch_shutdown() -> None:
    replace_if_imported("uvicorn.server", "Server", "shutdown", await_hooks)
