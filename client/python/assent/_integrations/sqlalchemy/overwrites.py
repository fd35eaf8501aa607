"""Shows the updates of SQLAlchemy's ORM to `_overwrites`.  This module listens to all mappers when it is imported."""

import dataclasses
import decimal
import functools
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from sqlalchemy import BigInteger, Connection, Integer, Numeric, bindparam, event, inspect, select
from sqlalchemy.orm import Mapper, PassiveFlag, Session
from sqlalchemy.orm.attributes import get_history, instance_dict
from sqlalchemy.sql.expression import RollbackToSavepointClause

from ..._base.methods import replace_method
from ..._base.scope import current, report_doubt
from ..._databases.local import find_markers, find_overwrites, find_replaced, is_at_branch
from ..._databases.overwrites import LOST, Overwrites, Reader, RowKey, is_comparable
from ..._diagnostics.reused_objects import check_reuse
from .internals import is_row_update

# The values that a database compares as exactly as Python does: the type of their columns, and of their parameters.
EXACT_TYPES: dict[type, tuple[type, Any]] = {int: (Integer, BigInteger), decimal.Decimal: (Numeric, Numeric)}
REUSED_VERSION = (
    "an AT branch increments the version of {}.  A rollback restores the old number, so the next writer reuses this "
    "one, and a stale update passes its check: use random versions, or the mode XA"
)


def identify_row(mapper: Any, instance: object) -> RowKey:
    return str(getattr(mapper.local_table, "name", "")), repr(mapper.primary_key_from_instance(instance))


@functools.lru_cache(maxsize=1000)  # building a query takes about as long as running it
def build_query(mapper: Any, names: tuple[str, ...], locks: bool) -> Any:
    conditions = [column == bindparam(f"assent_key_{index}") for index, column in enumerate(mapper.primary_key)]
    columns = [mapper.column_attrs[name].columns[0] for name in names]
    query = select(*columns).select_from(mapper.persist_selectable).where(*conditions)
    return query.with_for_update(key_share=True) if locks else query


def name_values(kind: str, values: Iterable[object]) -> dict[str, object]:
    return {f"assent_{kind}_{index}": value for index, value in enumerate(values)}


def read_row(
    mapper: Any, names: tuple[str, ...], identity: tuple[object, ...], connection: Connection, locks: bool
) -> Sequence[object] | None:
    is_locked = locks or connection.dialect.name in ("mysql", "mariadb")
    return connection.execute(build_query(mapper, names, is_locked), name_values("key", identity)).first()


@functools.lru_cache(maxsize=1000)
def build_update(mapper: Any, update: Any, kinds: tuple[tuple[str, type], ...], dialect: str) -> Any:
    """Restrict the ORM's `update` to a row that still has the loaded values, if the database can compare them."""
    conditions = []
    for index, (name, kind) in enumerate(kinds):
        column = mapper.column_attrs[name].columns[0]
        column_type, parameter_type = EXACT_TYPES.get(kind, ((), None))
        if not isinstance(column.type, column_type) or getattr(column, "table", None) is not update.table:
            return None
        conditions.append(column == bindparam(f"assent_loaded_{index}", type_=parameter_type))
    if dialect == "postgresql":  # whose UPDATE does not lock the row of a view with an INSTEAD OF trigger
        conditions = [build_query(mapper, (kinds[0][0],), True).where(*conditions).correlate(None).exists()]
    return update.where(*conditions)


@dataclasses.dataclass
class RowCheck:
    """Compares a row with the values that its update replaces."""

    overwrites: Overwrites
    connection: Connection
    mapper: Any
    identity: tuple[object, ...]
    key: RowKey
    loaded: dict[str, object]

    def run(self, updater: Reader | None = None) -> None:
        self._withdraw()
        reader = functools.partial(read_row, self.mapper, tuple(self.loaded), self.identity)
        if find_overwrites(self.connection.connection.driver_connection) is self.overwrites:  # or its block has ended
            self.overwrites.compare(self.connection, self.key, list(self.loaded.values()), reader, updater)

    def defer(self) -> None:
        """Until the connection's next statement.  If that is the row's update, it can include the comparison."""
        vars(self.connection)["execute"] = self

    def _withdraw(self) -> None:
        if vars(self.connection).get("execute") is self:
            del vars(self.connection)["execute"]

    def __call__(self, statement: Any, parameters: Any = None, **options: Any) -> Any:
        result = None

        def update_row(connection: Connection, locks: bool) -> Sequence[object] | None:
            nonlocal result
            kinds: Any = tuple((name, type(value)) for name, value in self.loaded.items())
            if not locks or (update := build_update(self.mapper, statement, kinds, connection.dialect.name)) is None:
                return None
            values = name_values("key", self.identity) | name_values("loaded", self.loaded.values())
            attempt = connection.execute(update, parameters[0] | values, **options)
            result = attempt if attempt.rowcount else None
            return list(self.loaded.values()) if attempt.rowcount else None

        if isinstance(statement, RollbackToSavepointClause):  # the flush has failed
            self._withdraw()
        else:
            self.run(update_row if is_row_update(self.mapper, self.identity, statement, parameters) else None)
        return self.connection.execute(statement, parameters, **options) if result is None else result


@event.listens_for(Mapper, "after_insert")
def note_insert(mapper: Any, connection: Connection, instance: object) -> None:
    if (overwrites := find_overwrites(connection.connection.driver_connection)) is not None:
        overwrites.hold_row(identify_row(mapper, instance))
    if replaced := find_replaced(connection.connection.driver_connection):
        replaced.note_object(identify_row(mapper, instance), None, instance_dict(instance))


@event.listens_for(Mapper, "before_delete")
def note_deletion(mapper: Any, connection: Connection, instance: object) -> None:
    if replaced := find_replaced(connection.connection.driver_connection):
        replaced.note_object(identify_row(mapper, instance), instance_dict(instance), None)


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


def check_merge(merge: Callable[..., Any], session: Session, instance: Any, *args: Any, **options: Any) -> Any:
    """It copies all attributes, also those that the application has not changed."""
    merged, scope = merge(session, instance, *args, **options), current.get()
    if merged is not instance:
        check_reuse(instance, inspect(instance))
    if scope is not None and scope.step is not None and merged is not instance and (state := inspect(instance)).key:
        loaded = {name: state.dict[name] for name in state.unmodified & state.dict.keys()}
        loaded |= list_replaced(state.mapper, instance)
        if any(loaded.get(name, old) != old for name, old in list_replaced(state.mapper, merged).items()):
            report_doubt(LOST.format(identify_row(state.mapper, merged)[0]))
    return merged


replace_method(Session, "merge", check_merge)


@event.listens_for(Mapper, "before_update")
def check_update(mapper: Any, connection: Connection, instance: object) -> None:
    driver = connection.connection.driver_connection
    if replaced := find_replaced(driver):
        replaced.note_object(identify_row(mapper, instance), list_replaced(mapper, instance), instance_dict(instance))
    if mapper.version_id_col is not None:
        if mapper.version_id_generator and isinstance(mapper.version_id_col.type, Integer) and is_at_branch(driver):
            report_doubt(REUSED_VERSION.format(mapper.class_.__name__))
        return
    if (overwrites := find_overwrites(driver)) is None:
        return
    state: Any = inspect(instance)
    if not overwrites.needs_check(key := identify_row(mapper, instance), has_identity_map=True):
        return
    if not (loaded := list_replaced(mapper, instance)):
        return
    check = RowCheck(overwrites, connection, mapper, state.identity, key, loaded)
    if isinstance(earlier := vars(connection).get("execute"), RowCheck):
        earlier.run()
    if "execute" in vars(connection) or find_markers(driver) is not None:  # they would misread its text
        check.run()
    else:
        check.defer()
