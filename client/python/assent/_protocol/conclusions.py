"""The conclusions that nobody awaits.  Each leaves with the next registration, or else from a thread.

That thread also serves asyncio, because an event loop may end right after its last commit.
"""

import atexit
import collections
import contextlib
import functools
import itertools
import os
import threading
import time
import weakref
from collections.abc import Iterable, Mapping

from .._base import clock
from .._base import json as _json
from .._base.blocking import run
from .._errors import Error, OutcomeUnknown, log
from .batches import MEMBERS_MAX, QUEUE_SECONDS, Member
from .cluster import Binding
from .failures import Failure
lazy from .transport import Transport

PATH = "transaction/conclude"
REPEAT_SECONDS = 60.0
PAUSE_SECONDS = 0.5
REQUEST_SECONDS = 3.0
IDLE_SECONDS = 0.5  # until the thread ends; starting one for each order would delay that


class Conclusion(Member):
    def __init__(self, binding: Binding | None, headers: Mapping[str, str], xid: str, branch: str) -> None:
        self.fields = {"xid": xid, "branch": branch, "committed": True}
        super().__init__(binding, PATH, headers, _json.encode_plain(self.fields).encode())
        self.queued_at = clock.monotonic()


@functools.cache
def list_queues(process: int) -> weakref.WeakSet[Conclusions]:
    """Those that the process sends at its exit.  multiprocessing removes the handlers that a child inherits."""

    def flush_all() -> None:
        for queue in list(queues) if process == os.getpid() else ():
            queue.flush()

    queues = weakref.WeakSet[Conclusions]()
    atexit.register(flush_all)
    return queues


class Conclusions:
    """Those of one client in one process.  Threads and event loops may share it."""

    def __init__(self, transport: Transport) -> None:
        """`transport` is synchronous."""
        self.transport = transport
        self._lock = threading.Lock()  # of the next five
        self._added_at = 0.0
        self._new = collections.deque[Conclusion]()
        self._failed = collections.deque[Conclusion]()
        self._has_thread = False
        self._unsettled = 0  # queued or in flight
        self._sending = threading.Lock()
        list_queues(os.getpid()).add(self)

    def is_idle(self) -> bool:
        return not self._unsettled

    def add(self, conclusion: Conclusion) -> None:
        with self._lock:
            self._new.append(conclusion)
            self._unsettled += 1
            self._added_at = conclusion.queued_at
        self._start_thread()

    def take(self, binding: Binding | None, count: int) -> list[Conclusion]:
        """Pass them to `settle()` after their attempt."""
        with self._lock:
            taken = list(itertools.takewhile(lambda one: one.binding is binding, itertools.islice(self._new, count)))
            for _ in taken:
                self._new.popleft()
        return taken

    def settle(self, conclusions: Iterable[Conclusion]) -> None:
        with self._lock:
            for conclusion in conclusions:
                if isinstance(conclusion.outcome, dict):
                    self._unsettled -= 1
                else:
                    self._failed.append(conclusion)
        if self._failed:
            self._start_thread()

    def flush(self) -> None:
        """Send all now, for a few seconds at most."""
        deadline = clock.monotonic() + REQUEST_SECONDS
        if self.is_idle() or not self._sending.acquire(timeout=REQUEST_SECONDS):
            return
        try:
            while self._unsettled and clock.monotonic() < deadline:
                if self._new:
                    self._send_new()
                elif not self._failed:  # a registration has taken the others
                    time.sleep(QUEUE_SECONDS / 10)
                elif not self._repeat_oldest():
                    return
        finally:
            self._sending.release()

    def _start_thread(self) -> None:
        with self._lock:
            had_thread, self._has_thread = self._has_thread, True
        if had_thread:
            return
        try:
            threading.Thread(target=self._run_thread, name="assent-conclusions", daemon=True).start()
        except RuntimeError:  # the process is exiting
            self.flush()
            self._has_thread = False

    def _run_thread(self) -> None:
        pause = QUEUE_SECONDS
        while True:
            time.sleep(pause)
            with self._sending:
                if self._find_delay() == 0:
                    self._send_new()
                is_refused = bool(self._failed) and not self._repeat_oldest()
            with self._lock:
                if not self._new and not self._failed and clock.monotonic() > self._added_at + IDLE_SECONDS:
                    self._has_thread = False
                    return
            pause = PAUSE_SECONDS if is_refused else 0 if self._failed else self._find_delay()

    def _find_delay(self) -> float:
        """Until the oldest new one is due."""
        with self._lock:
            return max(0, self._new[0].queued_at + QUEUE_SECONDS - clock.monotonic()) if self._new else QUEUE_SECONDS

    def _send_new(self) -> None:
        with self._lock:
            binding = self._new[0].binding if self._new else None
        taken = self.take(binding, MEMBERS_MAX)
        try:
            with contextlib.suppress(Failure, Error, ValueError):  # their repetition reports it
                run(self.transport.send_batch(taken, REQUEST_SECONDS / 3))
        finally:
            self.settle(taken)

    def _repeat_oldest(self) -> bool:
        """Return False if it must be repeated again.  Only the holder of `_sending` removes a failed one."""
        conclusion, problem = self._failed[0], "it has failed for a minute"
        try:
            if clock.monotonic() < conclusion.queued_at + REPEAT_SECONDS:
                run(self.transport.request("POST", PATH, conclusion.fields, timeout=REQUEST_SECONDS))
                problem = ""
        except Exception as error:
            if isinstance(error, OutcomeUnknown) or getattr(error, "retryable", False):
                self._failed.rotate(-1)
                return False
            problem = str(error)
        if problem:
            log.debug("the conclusion of %r is left to the cluster's query: %s", conclusion.fields["xid"], problem)
        with self._lock:
            self._failed.popleft()
            self._unsettled -= 1
        return True
