"""The plugin that Alembic 1.18 and later load by themselves, while their own import is still under way."""

import re
import types
from collections.abc import Iterator
from typing import Any

lazy from alembic.operations import ops
lazy from alembic.util import DispatchPriority

OWN_TABLE = re.compile(r"assent_(?:branch|database|outboxes|(?:stamps_assent_)?outbox(?:_\w+)?|at_\w+)")
OWN_SCHEMA = "assent_at"
GUARD_COLUMNS = {"xid", "branch", "state", "token", "calls"}  # the application may choose the name of that table


def keep_own_tables(context: object, upgrade: Any, schemas: object) -> None:
    """The indexes of a table are dropped by an operation of their own."""
    kept = {
        (op.schema, op.table_name)
        for op in upgrade.ops
        if isinstance(op, ops.DropTableOp)
        if op.schema == OWN_SCHEMA or OWN_TABLE.fullmatch(op.table_name) or {*op.to_table().c.keys()} >= GUARD_COLUMNS
    }
    upgrade.ops[:] = [
        op
        for op in upgrade.ops
        if not (isinstance(op, ops.DropTableOp | ops.ModifyTableOps) and (op.schema, op.table_name) in kept)
    ]


class PluginModule(types.ModuleType):
    """Alembic expects a module, but its first versions with plugins expect a collection of modules."""

    def __iter__(self) -> Iterator[PluginModule]:
        yield self

    def setup(self, plugin: Any) -> None:
        # `autogenerate_plugins` selects by name, and this one must run whenever the one that drops tables does.
        plugin.name = "alembic.autogenerate.tables"
        plugin.add_autogenerate_comparator(keep_own_tables, "schema", priority=DispatchPriority.LAST)


PLUGIN = PluginModule(__name__)
