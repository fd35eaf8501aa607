"""Warns of a change of Django's cache that does not follow the outcome of its joined request or step."""

import contextlib
import functools
import itertools
import sys
import traceback
from collections.abc import Callable
from typing import Any

from django.conf import settings
from django.utils.module_loading import import_string

from .._base.methods import replace_once
from .._base.scope import REMEDY, Block, current, warn_or_refuse
from .._databases.savepoints import has_changes

WRITES = {"add", "set", "set_many", "incr", "decr"}
REMOVALS = {"delete", "delete_many", "delete_pattern", "clear"}
# What these store does not stand for the request's work.
INCIDENTAL_MODULES = ("django.contrib.sessions.", "django.middleware.cache", "rest_framework.throttling")
# The cache would keep a session that the database has rolled back.
CACHED_SESSION = "django.contrib.sessions.backends.cached_db.save"
KEPT = (
    "a joined request or step that changes data also writes to the cache, which keeps that value after a rollback, so "
    f"a repetition may take the work for done: use the database or, in a joined request, on_commit(), {REMEDY}"
)
REFILLED = (
    "a joined request that changes data also removes from the cache, which others may fill with the old rows before "
    f"the caller commits: use on_commit() within atomic(), {REMEDY}"
)


def check_at_end(block: Block, is_write: bool, is_own: bool) -> None:
    if has_changes(block, counts_undone=is_write):
        warn_or_refuse(block if is_write and is_own else None, KEPT if is_write else REFILLED)


def change(is_write: bool, original: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
    block = current.get()
    if isinstance(block, Block) and (block.is_joined if block.step is None else is_write and block.step.op == "try"):
        # A middleware's frame also surrounds the view, so only the nearest callers count.
        frames = itertools.islice(traceback.walk_stack(sys._getframe()), 6)
        callers = [f"{frame.f_globals.get('__name__')}.{frame.f_code.co_name}" for frame, _ in frames]
        is_own = not any(caller.startswith(INCIDENTAL_MODULES) for caller in callers)
        if is_own or CACHED_SESSION in callers:
            block.final_checks[change, is_write, is_own] = functools.partial(check_at_end, block, is_write, is_own)
    return original(*args, **options)


write, remove = functools.partial(change, True), functools.partial(change, False)


def watch_caches() -> None:
    for cache in settings.CACHES.values():
        if not cache["BACKEND"].endswith(".DummyCache"):
            # Its writes roll back, but the removal of an absent key locks no row.
            names = REMOVALS if cache["BACKEND"].endswith(".DatabaseCache") else WRITES | REMOVALS
            with contextlib.suppress(ImportError):  # Django reports it at the first use
                for kind in import_string(cache["BACKEND"]).__mro__:
                    for name in names & vars(kind).keys():
                        replace_once(kind, name, write if name in WRITES else remove)
