"""Shows the updates of SQLAlchemy's ORM to `_overwrites`.  This module listens to all mappers when it is imported."""

import functools
from collections.abc import Sequence
from typing import Any

from sqlalchemy import Connection, Executable, Integer, bindparam, event, inspect, select
from sqlalchemy.orm import Mapper, PassiveFlag
from sqlalchemy.orm.attributes import get_history

from ._local import find_overwrites, is_at_branch
from ._overwrites import RowKey, is_comparable
from ._scope import warn_once

REUSED_VERSION = (
    "an AT branch increments the version of {}.  A rollback restores the old number, so the next writer reuses this "
    "one, and a stale update passes its check: use random versions, or the mode XA"
)


def identify_row(mapper: Any, instance: object) -> RowKey:
    return str(getattr(mapper.local_table, "name", "")), repr(mapper.primary_key_from_instance(instance))


@functools.lru_cache(maxsize=1000)  # building a query takes about as long as running it
def build_query(mapper: Any, names: tuple[str, ...], locks: bool) -> Executable:
    conditions = [column == bindparam(f"assent_key_{index}") for index, column in enumerate(mapper.primary_key)]
    columns = [mapper.column_attrs[name].columns[0] for name in names]
    query = select(*columns).select_from(mapper.persist_selectable).where(*conditions)
    return query.with_for_update(key_share=True) if locks else query


@event.listens_for(Mapper, "after_insert")
def note_insert(mapper: Any, connection: Connection, instance: object) -> None:
    if (overwrites := find_overwrites(connection.connection.driver_connection)) is not None:
        overwrites.held.add(identify_row(mapper, instance))


@event.listens_for(Mapper, "before_update")
def check_update(mapper: Any, connection: Connection, instance: object) -> None:
    driver = connection.connection.driver_connection
    if mapper.version_id_col is not None:
        if mapper.version_id_generator and isinstance(mapper.version_id_col.type, Integer) and is_at_branch(driver):
            warn_once(REUSED_VERSION.format(mapper.class_.__name__))
        return
    if (overwrites := find_overwrites(driver)) is None:
        return
    state: Any = inspect(instance)
    if not overwrites.needs_check(key := identify_row(mapper, instance), has_identity_map=True):
        return
    unmodified = state.unmodified
    loaded = {
        name: history.deleted[0]
        for name in mapper.column_attrs.keys()  # noqa: SIM118  (it iterates over its values)
        if name not in unmodified
        and (history := get_history(instance, name, PassiveFlag.PASSIVE_NO_INITIALIZE)).deleted
        and all(map(is_comparable, (*history.deleted, *history.added)))
    }
    values = {f"assent_key_{index}": value for index, value in enumerate(state.identity)}

    def read_row(connection: Connection, locks: bool) -> Sequence[object] | None:
        is_locked = locks or connection.dialect.name in ("mysql", "mariadb")
        return connection.execute(build_query(mapper, tuple(loaded), is_locked), values).first()

    if loaded:
        overwrites.compare(connection, key, list(loaded.values()), read_row)
