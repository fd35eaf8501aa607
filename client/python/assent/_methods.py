"""Hooks into the classes of libraries that have no event for the purpose."""

import functools
from collections.abc import Callable
from typing import Any


def replace_method(owner: Any, name: str, replacement: Callable[..., Any]) -> None:
    """The first argument of `replacement` is the original."""
    original = getattr(owner, name)

    @functools.wraps(original)
    def method(*args: Any, **options: Any) -> Any:
        return replacement(original, *args, **options)

    setattr(owner, name, method)
