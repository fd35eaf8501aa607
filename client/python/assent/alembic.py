"""Keeps Alembic's autogenerate from dropping the tables that assent has created in the application's database.

Importing this module is enough.  `import assent` does so if Alembic is running, as in its environment script.
"""

import re
from typing import Any

from alembic import util
from alembic.autogenerate import comparators
from alembic.operations import ops

OWN_TABLE = re.compile(r"assent_(?:branch|database|outboxes|(?:stamps_assent_)?outbox(?:_\w+)?|at_\w+)")
OWN_SCHEMA = "assent_at"
# Before Alembic 1.18, comparators run in the order of their registration.
LAST: dict[str, Any] = {"priority": util.DispatchPriority.LAST} if hasattr(util, "DispatchPriority") else {}


def keep_own_tables(context: object, upgrade: ops.UpgradeOps, schemas: object) -> None:
    """The indexes of a table are dropped by an operation of their own."""
    kept = {
        (op.schema, op.table_name)
        for op in upgrade.ops
        if isinstance(op, ops.DropTableOp) and (op.schema == OWN_SCHEMA or OWN_TABLE.fullmatch(op.table_name))
    }
    upgrade.ops[:] = [
        op
        for op in upgrade.ops
        if not (isinstance(op, ops.DropTableOp | ops.ModifyTableOps) and (op.schema, op.table_name) in kept)
    ]


comparators.dispatch_for("schema", **LAST)(keep_own_tables)
