"""Shows the updates of SQLAlchemy's ORM to `_overwrites`.  This module listens to all mappers when it is imported."""

from collections.abc import Sequence
from typing import Any

from sqlalchemy import Connection, event, inspect, select
from sqlalchemy.orm import Mapper

from ._local import find_overwrites
from ._overwrites import RowKey, is_comparable


def identify_row(mapper: Any, instance: object) -> RowKey:
    return str(getattr(mapper.local_table, "name", "")), repr(mapper.primary_key_from_instance(instance))


@event.listens_for(Mapper, "after_insert")
def note_insert(mapper: Any, connection: Connection, instance: object) -> None:
    if (overwrites := find_overwrites(connection.connection.driver_connection)) is not None:
        overwrites.held.add(identify_row(mapper, instance))


@event.listens_for(Mapper, "before_update")
def check_update(mapper: Any, connection: Connection, instance: object) -> None:
    overwrites = find_overwrites(connection.connection.driver_connection)
    if overwrites is None or mapper.version_id_col is not None:
        return
    state: Any = inspect(instance)
    loaded = {
        attribute.columns[0]: history.deleted[0]
        for attribute in mapper.column_attrs
        if (history := state.attrs[attribute.key].history).deleted
        and all(map(is_comparable, (*history.deleted, *history.added)))
    }
    if not loaded or not overwrites.needs_check(key := identify_row(mapper, instance)):
        return
    conditions = [column == value for column, value in zip(mapper.primary_key, state.identity, strict=True)]
    query = select(*loaded).select_from(mapper.persist_selectable).where(*conditions)

    def read_row(connection: Connection, locks: bool) -> Sequence[object] | None:
        is_locked = locks or connection.dialect.name in ("mysql", "mariadb")
        return connection.execute(query.with_for_update(key_share=True) if is_locked else query).first()

    overwrites.compare(connection, key, list(loaded.values()), read_row)
