"""The second connection of an alias, which a step uses while its caller has a transaction on the first.

Without a pool it stays open as long as the first.  With Django's pool it comes from a further pool with the same
options, because callers may hold every connection of that one.
"""

import contextlib
import os
from collections.abc import Callable, Iterator
from typing import Any

from ..._base import clock
from ..._base.methods import replace_once
from .hooks import REPLACED, SPARE, close_spare

IDLE_SECONDS = 10.0  # a server or proxy may close a connection that is idle for longer
DEPTH = "_assent_depth"  # of a spare: the number of connections that it stands in for

# By process and depth, what Django keeps in `_connection_pools`.
pools: dict[tuple[int, int], dict[str, Any]] = {}


def is_pooled(wrapper: Any) -> bool:
    return hasattr(wrapper, "_connection_pools") and bool(wrapper.settings_dict["OPTIONS"].get("pool"))


def close_pools(original: Callable[[Any], None], wrapper: Any) -> None:
    """As before the database of a test is dropped."""
    original(wrapper)
    for (process, _), by_alias in list(pools.items()) if DEPTH not in vars(wrapper) else ():
        if process == os.getpid() and (pool := by_alias.pop(wrapper.alias, None)):
            pool.close()


def create_spare(wrapper: Any) -> Any:
    spare = wrapper.copy()
    depth = vars(spare)[DEPTH] = vars(wrapper).get(DEPTH, 0) + 1
    if is_pooled(wrapper):
        kind: type = type(wrapper)
        replace_once(kind, "close_pool", close_pools)
        spare._connection_pools = pools.setdefault((os.getpid(), depth), {})
    return spare


@contextlib.contextmanager
def borrow_spare(wrapper: Any) -> Iterator[Any]:
    spare, limit = vars(wrapper).get(SPARE, (None, 0))
    if spare is None or clock.monotonic() > limit or spare.settings_dict != wrapper.settings_dict:
        close_spare(wrapper)
        spare = create_spare(wrapper)
    vars(wrapper).pop(SPARE, None)
    try:
        yield spare
    finally:
        vars(spare).pop(REPLACED, None)
        is_clean = not spare.errors_occurred and not spare.in_atomic_block and spare.autocommit
        if is_clean and wrapper.connection is not None and not is_pooled(wrapper) and wrapper.vendor != "sqlite":
            vars(wrapper)[SPARE] = spare, clock.monotonic() + IDLE_SECONDS
        else:
            spare.close()
