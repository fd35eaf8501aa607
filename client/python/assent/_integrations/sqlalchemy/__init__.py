"""SQLAlchemy's sessions in blocks and as senders of messages.  Importing this package adds listeners."""

import importlib
from typing import Any

from . import overwrites
from .callers import SessionCaller as open_caller
from .internals import count_connections
from .local import open_sqlalchemy as open_local
from .rollbacks import list_enclosing

__all__ = [
    "count_connections",
    "list_enclosing",
    "open_caller",
    "open_local",
    "open_sender",
    "overwrites",
    "prepare_outbox",
]


def prepare_outbox() -> Any:
    """Its listeners must see a transaction before its first message, and only a process with an outbox needs them."""
    return importlib.import_module(".outbox", __name__)


async def open_sender(handle: object, resource: str) -> Any:
    return await prepare_outbox().open_session(handle, resource)
