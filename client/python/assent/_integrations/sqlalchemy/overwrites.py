"""Shows the updates of SQLAlchemy's ORM to `Overwrites`.  This module listens to all mappers when it is imported."""

import functools
from collections.abc import Sequence
from typing import Any

from sqlalchemy import Connection, bindparam, event, inspect, select
from sqlalchemy.orm import Mapper, PassiveFlag
from sqlalchemy.orm.attributes import get_history

from ..._databases.local import enlisted, find_overwrites
from ..._databases.overwrites import RowKey, is_comparable


def identify_row(mapper: Any, instance: object) -> RowKey:
    return str(getattr(mapper.local_table, "name", "")), repr(mapper.primary_key_from_instance(instance))


@functools.lru_cache(maxsize=1000)  # building a query takes about as long as running it
def build_query(mapper: Any, names: tuple[str, ...], locks: bool) -> Any:
    conditions = [column == bindparam(f"assent_key_{index}") for index, column in enumerate(mapper.primary_key)]
    columns = [mapper.column_attrs[name].columns[0] for name in names]
    query = select(*columns).select_from(mapper.persist_selectable).where(*conditions)
    return query.with_for_update(key_share=True) if locks else query


def read_row(
    mapper: Any, names: tuple[str, ...], identity: tuple[object, ...], connection: Connection, locks: bool
) -> Sequence[object] | None:
    is_locked = locks or connection.dialect.name in ("mysql", "mariadb")
    keys = {f"assent_key_{index}": value for index, value in enumerate(identity)}
    return connection.execute(build_query(mapper, names, is_locked), keys).first()


@event.listens_for(Mapper, "after_insert")
def note_insert(mapper: Any, connection: Connection, instance: object) -> None:
    if enlisted and (overwrites := find_overwrites(connection.connection.driver_connection)) is not None:
        overwrites.held.add(identify_row(mapper, instance))


def list_replaced(mapper: Any, instance: Any) -> dict[str, object]:
    """The loaded values of the attributes that its update will set to another plain value."""
    unmodified = inspect(instance).unmodified
    return {
        name: history.deleted[0]
        for name in mapper.column_attrs.keys()  # noqa: SIM118  (it iterates over its values)
        if name not in unmodified
        and (history := get_history(instance, name, PassiveFlag.PASSIVE_NO_INITIALIZE)).deleted
        and all(map(is_comparable, (*history.deleted, *history.added)))
    }


@event.listens_for(Mapper, "before_update")
def check_update(mapper: Any, connection: Connection, instance: object) -> None:
    overwrites = find_overwrites(connection.connection.driver_connection) if enlisted else None
    if overwrites is None or mapper.version_id_col is not None:
        return
    key = identify_row(mapper, instance)
    if overwrites.needs_check(key, has_identity_map=True) and (loaded := list_replaced(mapper, instance)):
        state: Any = inspect(instance)
        reader = functools.partial(read_row, mapper, tuple(loaded), state.identity)
        overwrites.compare(connection, key, list(loaded.values()), reader)
