"""Shows Django's loads and saves to `_overwrites`.  This module replaces four methods when it is imported."""

import contextlib
import copy
import functools
from collections.abc import Collection, Iterable, Sequence
from typing import Any

from django.db import connections, router
from django.db.models import Model, QuerySet
from django.db.models.signals import post_save, pre_save

from ..._base.handler_scope import HandlerScope
from ..._base.methods import replace_method
from ..._base.scope import Scope, current, warn_once
from ..._databases.local import enlisted, find_overwrites, find_replaced
from ..._databases.overwrites import ROWS_MAX, EarlyLoads, RowKey, is_comparable
from ..._diagnostics.call_sites import early_loads
from ..._diagnostics.reused_objects import RESTORED, check_reuse, forget_numbers, saved, take_undone_numbers

load_instance = vars(Model)["from_db"].__func__


def copy_values(model: Any, names: Sequence[str], values: Sequence[object]) -> tuple[RowKey, dict[str, object]]:
    loaded = {
        name: copy.deepcopy(value) if isinstance(value, dict | list) else value
        for name, value in zip(names, values, strict=False)
    }
    return (model._meta.db_table, repr(loaded.get(model._meta.pk.attname))), loaded


def find_early_loads(scope: Scope, alias: str) -> EarlyLoads | None:
    """Those that precede a guarded block or a step."""
    if isinstance(scope, HandlerScope):
        return scope.loaded
    tx = None if scope.block is None else scope.block.tx
    return None if tx is None or id(connections[alias].connection) in enlisted else tx._loaded


@functools.wraps(load_instance)
def from_db(model: Any, db: str | None, field_names: Sequence[str], values: Sequence[object], **options: Any) -> Any:
    if (scope := current.get()) is not None and db is not None and db in connections:
        if (overwrites := find_overwrites(connections[db].connection)) is not None:
            if len(overwrites.loaded) < ROWS_MAX:
                key, loaded = copy_values(model, field_names, values)
                overwrites.loaded[key] = loaded
        elif (earlier := find_early_loads(scope, db)) is not None and len(earlier) < ROWS_MAX:
            key, loaded = copy_values(model, field_names, values)
            earlier[db, key] = loaded
    if (loads := early_loads.get()) is not None and scope is None:
        if len(loads) >= ROWS_MAX:
            loads.clear()
        key, loaded = copy_values(model, field_names, values)
        loads[db, key] = loaded
    return load_instance(model, db, field_names, values, **options)


def check_restoration(sender: Any, instance: Any, using: str, update_fields: Collection[str] | None) -> None:
    """Only the row shows whether the failed block had changed those numbers."""
    if numbers := take_undone_numbers(instance, instance._state):
        names = (one.attname for one in sender._meta.concrete_fields if not update_fields or one.name in update_fields)
        written = {name: numbers[name] for name in names if name in numbers}
        if written and sender._base_manager.using(using).filter(pk=instance.pk).exclude(**written).exists():
            warn_once(RESTORED.format(type(instance).__name__))


def note_refresh(refresh: Any, instance: Any, /, *args: Any, **options: Any) -> Any:
    forget_numbers(instance._state, options.get("fields", args[1] if len(args) > 1 else None))
    return refresh(instance, *args, **options)


def check_save(sender: Any, instance: Any, using: str, update_fields: Collection[str] | None, **_: object) -> None:
    if (scope := current.get()) is not None and id(connections[using].connection) in enlisted:
        check_reuse(instance, instance._state)
    elif saved:
        check_restoration(sender, instance, using, update_fields)
    if scope is None:
        return
    meta, values = sender._meta, vars(instance)
    if (primary_key := values.get(meta.pk.attname)) is None:
        return
    key = meta.db_table, repr(primary_key)
    if (overwrites := find_overwrites(connections[using].connection)) is None:
        (find_early_loads(scope, using) or {}).pop((using, key), None)
        return
    is_early = key not in overwrites.loaded  # then it precedes the block's locks
    loaded = overwrites.loaded_earlier.pop((using, key), {}) if is_early else overwrites.loaded[key]
    names = [
        field.attname
        for field in meta.concrete_fields
        if (update_fields is None or field.name in update_fields or field.attname in update_fields)
        and not field.primary_key
        and is_comparable(loaded.get(field.attname, ...))
        and is_comparable(values.get(field.attname, ...))
    ]

    def read_row(wrapper: Any, locks: bool) -> Sequence[object] | None:
        rows = sender._base_manager.using(wrapper.alias).filter(pk=primary_key).order_by()
        if locks or wrapper.vendor == "mysql":
            rows = rows.select_for_update(no_key=wrapper.features.has_select_for_no_key_update)
        return next(iter(rows.values_list(*names)), None)

    if names and (is_early or overwrites.needs_check(key)):
        overwrites.compare(connections[using], key, [loaded[name] for name in names], read_row)


def note_save(instance: Any, using: str, created: bool, update_fields: Collection[str] | None, **_: object) -> None:
    local = None if current.get() is None else enlisted.get(id(connections[using].connection))
    if local is None or local.written_tables is None:
        return
    meta = instance._meta
    fields = [one for one in meta.concrete_fields if not update_fields or {one.name, one.attname} & {*update_fields}]
    values = {one.attname: vars(instance).get(one.attname) for one in fields if not getattr(one, "auto_now", False)}
    key, old = (meta.db_table, repr(instance.pk)), None
    if not created:
        if local.overwrites is None or not (loaded := local.overwrites.loaded.get(key)):
            return
        old = {name: loaded[name] for name in values if name in loaded}
        with contextlib.suppress(Exception):  # a type may have no usable equality
            if values and old == values:
                local.forget_update(meta.db_table.lower())
    if local.replaced is not None:
        local.replaced.note_object(key, old, values)


def note_deletion(delete: Any, instance: Any, /, *args: Any, **options: Any) -> Any:
    """A receiver of the signal would make each query's delete() load its objects."""
    is_watched = current.get() is not None and instance._state.db in connections
    if is_watched and (replaced := find_replaced(connections[instance._state.db].connection)):
        replaced.note_object((instance._meta.db_table, repr(instance.pk)), vars(instance), None)
    return delete(instance, *args, **options)


def bulk_update(update: Any, rows: Any, objs: Iterable[Any], fields: Iterable[str], *args: Any, **options: Any) -> Any:
    """It sends no signal."""
    if current.get() is not None:
        objs, fields = tuple(objs), tuple(fields)
        alias = rows._db or router.db_for_write(rows.model, **rows._hints)
        for instance in objs:
            check_save(rows.model, instance, alias, fields)
    return update(rows, objs, fields, *args, **options)


replace_method(QuerySet, "bulk_update", bulk_update)
replace_method(Model, "delete", note_deletion)
replace_method(Model, "refresh_from_db", note_refresh)
Model.from_db = classmethod(from_db)  # type: ignore[arg-type]
pre_save.connect(check_save)
post_save.connect(note_save)
