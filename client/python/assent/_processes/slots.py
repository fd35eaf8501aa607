"""Limits the runs that make calls at a time, so that the others wait in the cluster and not at the pool."""

import threading

import anyio

from .._base.blocking import is_blocking

UNLIMITED_POOL_SLOTS = 10
WAIT_SECONDS = 2.0


class Slots:
    """One for each connection of a pool.  Its runs are all synchronous, or all use asyncio."""

    def __init__(self, connections: int | None) -> None:
        count = connections or UNLIMITED_POOL_SLOTS
        self._semaphore = threading.Semaphore(count) if is_blocking.get() else anyio.Semaphore(count)

    async def acquire(self) -> bool:
        if isinstance(self._semaphore, threading.Semaphore):
            return self._semaphore.acquire(timeout=WAIT_SECONDS)
        with anyio.move_on_after(WAIT_SECONDS):
            await self._semaphore.acquire()
            return True
        return False

    def release(self) -> None:
        self._semaphore.release()
