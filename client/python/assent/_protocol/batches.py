"""Lets concurrent registrations share a request (spec/core-protocol.md, "Several requests in one").

No thread or task exists for that.  Whoever finds no request in flight sends all that is queued, and then wakes the
members of its request, and the first one that has been queued meanwhile.
"""

import asyncio
import contextlib
import threading
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Any

import httpx

from .._base.json import encode_plain
from .cluster import Binding
from .failures import Failure, parse_body

MEMBERS_MAX = 64
MEMBER_BYTES_MAX = 16 << 10
QUEUE_SECONDS = 0.02
FIELDS = {"Idempotency-Key": "idempotencyKey", "traceparent": "traceparent", "tracestate": "tracestate"}


class Member:
    """The first attempt of a request."""

    def __init__(self, binding: Binding | None, path: str, headers: Mapping[str, str], body: bytes) -> None:
        self.binding, self.path, self.headers, self.body = binding, path, headers, body
        self.outcome: dict[str, Any] | Failure | None = None

    def encode(self) -> bytes:
        fields = {field: self.headers[name] for name, field in FIELDS.items() if name in self.headers}
        return b'{"body":%b,%b' % (self.body, encode_plain({"path": f"/{self.path}", **fields})[1:].encode())


def encode_batch(members: Sequence[Member]) -> bytes:
    return b'{"requests":[%b]}' % b",".join(member.encode() for member in members)


def distribute_responses(node: httpx.URL, members: Sequence[Member], data: Mapping[str, Any]) -> None:
    """Raises Failure unless `data` has a response for each member."""
    try:
        for member, response in list(zip(members, data["responses"], strict=True)):
            try:
                member.outcome = parse_body(node, response["status"], response)
            except Failure as failure:
                member.outcome = failure
    except ValueError, LookupError, TypeError:
        raise Failure("PROTOCOL", f"{node}: the response does not fit its batch", may_have_run=True) from None


class ThreadSignal:
    """One thread waits for it.  It is cheaper than an Event."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()

    def wake(self) -> None:
        with contextlib.suppress(RuntimeError):  # it is awake
            self._lock.release()

    async def wait(self, seconds: float) -> bool:
        return self._lock.acquire(timeout=seconds)


class TaskSignal:
    """`ThreadSignal` for asyncio."""

    def __init__(self) -> None:
        self._event = asyncio.Event()

    def wake(self) -> None:
        self._event.set()

    async def wait(self, seconds: float) -> bool:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                await self._event.wait()
        is_woken = self._event.is_set()
        self._event.clear()
        return is_woken


Signal = ThreadSignal | TaskSignal


class Queue:
    """That of one process, and of one event loop if it is for asyncio.  Threads may share it."""

    def __init__(self, is_async: bool) -> None:
        self._kind: type[Signal] = TaskSignal if is_async else ThreadSignal
        self._lock = threading.Lock()
        self._waiting: dict[Member, Signal] = {}
        self._flights = 0

    async def submit(
        self, member: Member, send: Callable[[list[Member]], Awaitable[None]], seconds: float
    ) -> dict[str, Any]:
        """`send` gives each of its members an outcome.  Raises Failure, also after `seconds` in another's request."""
        signal = self._kind()
        with self._lock:
            self._waiting[member] = signal
            taken = {} if self._flights else self._take(member)
        if not taken:
            try:
                await signal.wait(QUEUE_SECONDS)
            except BaseException:
                with self._lock:
                    self._waiting.pop(member, None)
                raise
            with self._lock:
                taken = self._take(member) if member in self._waiting else {}
        if taken:
            try:
                await send(list(taken))
            finally:
                self._end_flight(taken)
        while member.outcome is None:
            if not await signal.wait(seconds):
                raise Failure("UNREACHABLE", "a batch has timed out", may_have_run=True)
        if isinstance(member.outcome, Failure):
            raise member.outcome
        return member.outcome

    def _take(self, sender: Member) -> dict[Member, Signal]:
        """Call it with the lock."""
        others = [one for one in self._waiting if one is not sender and one.binding is sender.binding]
        self._flights += 1
        return {one: self._waiting.pop(one) for one in (*others[: MEMBERS_MAX - 1], sender)}

    def _end_flight(self, taken: Mapping[Member, Signal]) -> None:
        with self._lock:
            self._flights -= 1
            following = next(iter(self._waiting.values()), None)
        if following is not None:
            following.wake()
        for member, signal in taken.items():
            if member.outcome is None:  # it is repeated alone
                member.outcome = Failure("STOPPED", "the sender of its batch was interrupted", may_have_run=True)
            signal.wake()
