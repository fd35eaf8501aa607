"""Django's aliases in blocks and as senders of messages.  Importing this package installs its hooks."""

from . import overwrites
from .callers import DjangoCaller as open_caller
from .hooks import list_enclosing
from .local import open_django_block as open_local
from .outbox import DjangoSender

__all__ = ["list_enclosing", "open_caller", "open_local", "open_sender", "overwrites", "prepare_outbox"]


def prepare_outbox() -> None:
    """Its hooks last only as long as a transaction with messages."""


async def open_sender(handle: object, resource: str) -> DjangoSender:
    return DjangoSender(handle)
