"""Results that the application must use.

contextlib reports the second use of a context with an AttributeError, and a forgotten `with` not at all.
"""

import contextlib
import dataclasses
import functools
import sys
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from typing import Any, Generic, ParamSpec, TypeVar, cast

from .scope import warn_once

P = ParamSpec("P")
T = TypeVar("T")

UNUSED = "a block was created but never entered, so it has protected nothing: use it in a `with` statement"
UNREAD = (
    "the headers that register() returns were not used.  If the try has run without them, a guarded cancel finds no "
    "try and leaves its work: make the try with those headers, through the guard"
)


class TryHeaders(dict[str, str]):
    """Warns unless it is read.  A copy by `dict()` or `|` reads it too, because it overrides `__iter__()`."""

    _is_read = False

    def __getattribute__(self, name: str) -> Any:
        if name in ("items", "keys", "values", "get", "copy"):
            self._is_read = True
        return super().__getattribute__(name)

    def __iter__(self) -> Iterator[str]:
        return iter(self.keys())

    def __getitem__(self, name: str) -> str:
        self._is_read = True
        return super().__getitem__(name)

    def __del__(self) -> None:
        if not self._is_read and not sys.is_finalizing():
            warn_once(UNREAD)


class SingleUse(Generic[T]):
    is_forgotten = True  # unless it is entered

    def __init__(self, manager: contextlib.AbstractAsyncContextManager[T]) -> None:
        self._manager, self._is_used = manager, False

    def __del__(self) -> None:
        if self.is_forgotten and not self._is_used and not sys.is_finalizing():
            warn_once(UNUSED)

    def __call__(self, function: Callable[..., Any]) -> Any:
        """As a decorator, contextlib creates a context for each call."""
        self._is_used = True
        return cast(Any, self._manager)(function)

    def __aenter__(self) -> Coroutine[Any, Any, T]:
        if self._is_used:
            raise ValueError("a block can be entered only once: create a new one for each attempt")
        self._is_used = True
        return self._manager.__aenter__()

    async def __aexit__(self, *exception: Any) -> bool | None:
        try:
            return await self._manager.__aexit__(*exception)
        except dataclasses.FrozenInstanceError:  # contextlib assigns to the exception that passes through it
            if not dataclasses.is_dataclass(exception[1]):
                raise
            return False


def note_use(manager: object) -> None:
    """The library will enter it, unless an error comes first."""
    for one in manager, getattr(manager, "_manager", None):  # that of a BlockingContext
        if isinstance(one, SingleUse):
            one.is_forgotten = False


def make_context(method: Callable[P, AsyncIterator[T]]) -> Callable[P, contextlib.AbstractAsyncContextManager[T]]:
    create = contextlib.asynccontextmanager(method)

    @functools.wraps(method)
    def call(*args: P.args, **options: P.kwargs) -> contextlib.AbstractAsyncContextManager[T]:
        return SingleUse(create(*args, **options))

    return call
