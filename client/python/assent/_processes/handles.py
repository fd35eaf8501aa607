"""The operations that the function of a process calls on its run."""

import datetime
import functools
import inspect
from collections.abc import Awaitable, Callable, Coroutine
from typing import Any, NoReturn, cast, overload

from .._base.blocking import run
from .declaration import Signal
from .run import BaseRun
from .values import (
    Duration,
    convert_limit,
    convert_time,
)


def require_await[F: Callable[..., Coroutine[Any, Any, Any]]](method: F) -> F:
    """The process stops at its next operation, or at its end, unless this one has begun by then."""

    @inspect.markcoroutinefunction
    @functools.wraps(method)
    def call(run: BaseRun, /, *args: Any, **options: Any) -> Coroutine[Any, Any, Any]:
        async def run_expected() -> Any:
            del run._unawaited[token]
            return await method(run, *args, **options)

        run._unawaited[token := object()] = method.__name__
        return run_expected()

    return cast(F, call)


class AsyncRun(BaseRun):
    """`Run` for asyncio.  Await each operation before the next, and in the function's own task.

    An operation that is not awaited stops the process until its code is corrected.
    """

    @overload
    async def call[*A, T](
        self,
        function: Callable[[Any, *A], Awaitable[T]],
        /,
        *args: *A,
        name: str | None = None,
        timeout: Duration | None = None,
        retry: Duration | None = None,
    ) -> T: ...
    @overload
    async def call[*A, T](
        self,
        function: Callable[[*A], Awaitable[T]],
        /,
        *args: *A,
        name: str | None = None,
        timeout: Duration | None = None,
        retry: Duration | None = None,
    ) -> T: ...
    @require_await  # type: ignore[misc]  # mypy does not match *A with Any
    async def call(
        self,
        function: Callable[..., Any],
        /,
        *args: Any,
        name: str | None = None,
        timeout: Duration | None = None,
        retry: Duration | None = None,
    ) -> Any:
        """See `Run.call()`."""
        return await self._call(function, args, name, timeout, retry)

    @require_await
    async def wait[T](
        self, signal: Signal[T], timeout: Duration | None = None, *, until: datetime.datetime | None = None
    ) -> T:
        """See `Run.wait()`."""
        return cast(T, (await self._wait([signal], convert_limit(timeout, until)))[1])

    @require_await
    async def wait_any(
        self, *signals: Signal[Any], timeout: Duration | None = None, until: datetime.datetime | None = None
    ) -> tuple[Signal[Any], Any]:
        """See `Run.wait_any()`."""
        return await self._wait(signals, convert_limit(timeout, until))

    @require_await
    async def sleep(self, duration: Duration) -> None:
        await self._sleep(convert_limit(duration or 0, None))

    @require_await
    async def sleep_until(self, time: datetime.datetime) -> None:
        await self._sleep({"untilMs": convert_time(time)})

    @require_await
    async def commit(self, *, cancellable: bool = True) -> None:
        """See `Run.commit()`."""
        await self._commit(cancellable)

    @require_await
    async def restart(self, /, *args: Any, **options: Any) -> NoReturn:
        """See `Run.restart()`."""
        await self._restart(args, options)


class Run(BaseRun):
    """The first argument of a process's function.  A duration is a `timedelta`, or a number of seconds.

    An operation that has to wait ends the run with an exception that is not an `Exception`.  Let it pass, and note that
    a `finally` block runs at the end of each run.
    """

    @overload
    def call[*A, T](
        self,
        function: Callable[[Any, *A], T],
        /,
        *args: *A,
        name: str | None = None,
        timeout: Duration | None = None,
        retry: Duration | None = None,
    ) -> T: ...
    @overload
    def call[*A, T](
        self,
        function: Callable[[*A], T],
        /,
        *args: *A,
        name: str | None = None,
        timeout: Duration | None = None,
        retry: Duration | None = None,
    ) -> T: ...
    def call(  # type: ignore[misc]
        self,
        function: Callable[..., Any],
        /,
        *args: Any,
        name: str | None = None,
        timeout: Duration | None = None,
        retry: Duration | None = None,
    ) -> Any:
        """Run `function` in a transaction, once, and return its result.

        With SQLAlchemy it gets a session before `args`.  `timeout` limits one attempt, by default to a minute.  A
        refusal raises `CallFailed`, and so does another failure that has lasted for `retry`, if that is given.
        `name` stands for the function in the journal, and is by default its own.

        If `function` is a step, without a further decorator, all attempts have the same `get_step_id()` and the
        arguments of the first, and nothing is compensated between them.

        Any other function is a caller, so it must not commit, and on SQLite it calls its steps before it uses the
        database.  Its hooks run after its commit, and are lost in a crash.  An exception that is no refusal is logged.
        """
        return run(self._call(function, args, name, timeout, retry))

    def wait[T](
        self, signal: Signal[T], timeout: Duration | None = None, *, until: datetime.datetime | None = None
    ) -> T:
        """Return the value of the oldest such signal that the process has not used.

        Raises `SignalTimeout` after `timeout`, or at the time `until`, which needs a zone.
        """
        return cast(T, run(self._wait([signal], convert_limit(timeout, until)))[1])

    def wait_any(
        self, *signals: Signal[Any], timeout: Duration | None = None, until: datetime.datetime | None = None
    ) -> tuple[Signal[Any], Any]:
        """Like `wait()` for the oldest of up to 16 signals.  Return that signal and its value."""
        return run(self._wait(signals, convert_limit(timeout, until)))

    def sleep(self, duration: Duration) -> None:
        run(self._sleep(convert_limit(duration or 0, None)))

    def sleep_until(self, time: datetime.datetime) -> None:
        """`time` needs a zone."""
        run(self._sleep({"untilMs": convert_time(time)}))

    def commit(self, *, cancellable: bool = True) -> None:
        """Make the work so far final: its confirms run, and a later undo goes back only to here.

        Unless it stays `cancellable`, the process cannot go back at all, and a failure that it does not catch stops it.
        """
        run(self._commit(cancellable))

    def restart(self, /, *args: Any, **options: Any) -> NoReturn:
        """Commit, and begin the function again with these arguments, an empty journal and the declared version."""
        run(self._restart(args, options))
