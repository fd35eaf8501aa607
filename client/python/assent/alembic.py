"""Keeps Alembic's autogenerate from dropping the tables that assent has created in the application's database.

Importing this module is enough.  `import assent` does so if Alembic is running, as in its environment script.
Alembic 1.18 and later need neither, because they load `_alembic_plugin`.
"""

from typing import Any

from alembic import util
from alembic.autogenerate import comparators

from ._alembic_plugin import OWN_SCHEMA, OWN_TABLE, keep_own_tables

__all__ = ["OWN_SCHEMA", "OWN_TABLE", "keep_own_tables"]

# Before Alembic 1.18, comparators run in the order of their registration.
LAST: dict[str, Any] = {"priority": util.DispatchPriority.LAST} if hasattr(util, "DispatchPriority") else {}

comparators.dispatch_for("schema", **LAST)(keep_own_tables)
