"""Inspects what Django does beside its statements.  This module adds hooks when it is imported."""

import contextlib
import functools
import itertools
import sys
import traceback
from collections.abc import Callable
from typing import Any

from django.conf import settings
from django.db import connections
from django.db.models import Model
from django.db.models.signals import post_save
from django.forms import BaseForm
from django.utils.module_loading import import_string

from .._base.methods import replace_method, replace_once
from .._base.scope import REMEDY
from .._databases.savepoints import has_changes
from .inspection import Inspection, find_inspection
from .traces import Trace, find_trace

CACHE_WRITES = {"add", "set", "set_many", "incr", "decr"}
# What these store does not stand for the request's work.
CACHE_USERS = "django.contrib.sessions.", "django.middleware.cache", "rest_framework.throttling"
KEPT = (
    "a joined request or step that changes data also writes to the cache, which keeps that value after a rollback, so "
    f"a repetition may take the work for done: use the database or, in a joined request, on_commit(), {REMEDY}"
)


def add_form_error(add_error: Callable[..., None], /, *args: Any, **options: Any) -> None:
    if inspection := find_inspection():
        inspection.has_invalid_form = True
    add_error(*args, **options)


def write_cache(original: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
    def check_changes(inspection: Inspection) -> None:
        if has_changes(inspection.block, counts_undone=True):
            inspection.refuse(KEPT)

    inspection = find_inspection()
    if inspection and (inspection.block.step.op == "try" if inspection.block.step else inspection.block.is_joined):
        # A middleware's frame also surrounds the view, so only the nearest callers count.
        frames = itertools.islice(traceback.walk_stack(sys._getframe()), 6)
        if not any(str(frame.f_globals.get("__name__")).startswith(CACHE_USERS) for frame, _ in frames):
            inspection.final_checks[write_cache] = functools.partial(check_changes, inspection)
    return original(*args, **options)


def watch_caches() -> None:
    """The writes of DatabaseCache roll back."""
    for cache in settings.CACHES.values() if settings.configured else ():
        if not cache["BACKEND"].endswith((".DummyCache", ".DatabaseCache")):
            with contextlib.suppress(ImportError):  # Django reports it at the first use
                for kind in import_string(cache["BACKEND"]).__mro__:
                    for name in CACHE_WRITES & vars(kind).keys():
                        replace_once(kind, name, write_cache)


def find_alias_trace(alias: str | None) -> Trace | None:
    return find_trace(connections[alias].connection) if alias in connections else None


def note_save(
    instance: Any = None, using: str | None = None, created: bool = False, update_fields: Any = None, **_: object
) -> None:
    if not isinstance(instance, Model) or (trace := find_alias_trace(using)) is None or trace.replaced is None:
        return
    meta, overwrites = instance._meta, trace.local.overwrites
    fields = [one for one in meta.concrete_fields if not update_fields or {one.name, one.attname} & {*update_fields}]
    values = {one.attname: vars(instance).get(one.attname) for one in fields if not getattr(one, "auto_now", False)}
    key, old = (meta.db_table, repr(instance.pk)), None
    if not created:
        if overwrites is None or not (loaded := overwrites.loaded.get(key)):
            return
        old = {name: loaded[name] for name in values if name in loaded}
        with contextlib.suppress(Exception):  # a type may have no usable equality
            if values and old == values:
                trace.rows.forget_update(meta.db_table.lower())
    trace.replaced.note_object(key, old, values)


def note_deletion(delete: Any, instance: Any, /, *args: Any, **options: Any) -> Any:
    """A receiver of the signal would make each query's delete() load its objects."""
    if (trace := find_alias_trace(instance._state.db)) and trace.replaced:
        trace.replaced.note_object((instance._meta.db_table, repr(instance.pk)), vars(instance), None)
    return delete(instance, *args, **options)


replace_method(BaseForm, "add_error", add_form_error)
replace_method(Model, "delete", note_deletion)
post_save.connect(note_save)
