"""Tasks that outlive their block, as the siblings in `asyncio.gather()` and a queue's workers do.

After a failure, their statements would commit by themselves.  The drivers have no hooks, so a method is replaced.
"""

import functools
from collections.abc import Callable
from typing import Any

from .._base.methods import replace_method
from .._base.scope import check_abandoned

# By package: a method that every statement calls, and what the application holds if a statement would commit.
METHODS: dict[str, tuple[str, Callable[[Any], object]]] = {
    "asyncpg": ("_check_open", lambda connection: connection._proxy or connection),
    "psycopg": ("wait", lambda connection: connection.autocommit and connection),
    "aiomysql": ("query", lambda connection: connection.get_autocommit() and connection),
}


@functools.cache
def watch_class(kind: type) -> None:
    package = kind.__module__.partition(".")[0]
    if package not in METHODS or METHODS[package][0] not in vars(kind):
        return
    name, find_handle = METHODS[package]

    def check(original: Callable[..., Any], connection: Any, /, *args: Any, **options: Any) -> Any:
        check_abandoned(lambda: find_handle(connection))
        return original(connection, *args, **options)

    replace_method(kind, name, check)


def watch_connection(connection: Any) -> None:
    for kind in type(getattr(connection, "_con", None) or connection).__mro__:  # the first: below a pool's proxy
        watch_class(kind)
