"""Calls functions when transactions reach their deadlines.  One thread serves the process."""

import contextlib
import os
import threading
from collections.abc import Callable

from .._base import clock

REPEAT_SECONDS = 0.5
IDLE_SECONDS = 60.0


class Alarms:
    def __init__(self) -> None:
        self._reset()
        os.register_at_fork(after_in_child=self._reset)

    def _reset(self) -> None:
        self._conditions: dict[None, threading.Condition] = {}
        self._due: dict[Callable[[], object], float] = {}
        self._ringing: set[Callable[[], object]] = set()
        self._wakes_at: float | None = None  # None without a thread

    @property
    def _changed(self) -> threading.Condition:
        """It is created at its first use, because gevent may replace the locks after this module's import."""
        return self._conditions.get(None) or self._conditions.setdefault(None, threading.Condition())

    def set(self, function: Callable[[], object], deadline: float) -> None:
        """Call `function` in another thread at `deadline`, and then repeatedly, until `clear()`."""
        with self._changed:
            self._due[function] = deadline
            if self._wakes_at is None:
                self._wakes_at = deadline
                threading.Thread(target=self._run, name="assent-deadlines", daemon=True).start()
            elif deadline < self._wakes_at:
                self._changed.notify()

    def clear(self, function: Callable[[], object]) -> bool:
        """Return False if `function` is still running."""
        with self._changed:
            self._due.pop(function, None)
            return function not in self._ringing

    def _ring(self, function: Callable[[], object]) -> None:
        with contextlib.suppress(Exception):
            function()
        with self._changed:
            self._ringing.discard(function)

    def _run(self) -> None:
        with self._changed:
            while True:
                now = clock.monotonic()
                for function in [function for function, due in self._due.items() if due <= now]:
                    self._due[function] = now + REPEAT_SECONDS
                    if function not in self._ringing:  # a server that does not respond must not delay the others
                        self._ringing.add(function)
                        threading.Thread(target=self._ring, args=[function], daemon=True).start()
                self._wakes_at = min([now + IDLE_SECONDS, *self._due.values()])
                self._changed.wait(self._wakes_at - now)


alarms = Alarms()
