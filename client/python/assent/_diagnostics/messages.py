"""Inspects the messages of an outbox."""

import contextlib
import importlib
import json
import sys
import weakref
from collections.abc import Callable
from typing import Any

from .._base.methods import replace_once
from .._outbox.outbox import AsyncOutbox, BaseOutbox, Outbox
from .inspection import find_inspection, report_doubt

ENCODED_TWICE = (
    "send() has encoded a str that holds JSON as a JSON string: to send the text as it is, pass "
    'content_type="application/json"'
)
UNFLUSHED_KEY = (
    "send() has got key=None while a new object has not been flushed.  If the key is its id, the message has no key "
    "and no order: flush first, or omit `key`"
)
TWO_DATABASES = (
    "a transaction sends messages with one key through the outboxes of two databases, which deliver them in any order: "
    "send them through one"
)

# By transaction, then by URL and key: the resource of the first message.
key_resources: weakref.WeakKeyDictionary[object, dict[object, str]] = weakref.WeakKeyDictionary()


def note_message(outbox: BaseOutbox[Any], sender: Any, message: Any, payload: object, key: object) -> None:
    has_key = key is not None
    session = getattr(sender, "_session", None)
    if has_key and outbox._unlocked == "fail" and session is not None:
        importlib.import_module(".outbox_unlocked", __package__).watch_updates(session, sender._connection)
    if (inspection := find_inspection()) is None or not inspection.is_pedantic:
        return
    if isinstance(message.value, str) and isinstance(payload, str) and payload.lstrip()[:1] in ("{", "["):
        with contextlib.suppress(ValueError, RecursionError):
            json.loads(payload)
            inspection.doubt(ENCODED_TWICE)
    if has_key and (tx := inspection.block.tx) is not None:
        first = key_resources.setdefault(tx, {}).setdefault((message.url, message.ordering_key), outbox._resource)
        if first != outbox._resource:
            inspection.doubt(TWO_DATABASES)


def check_missing_key(send: Callable[..., Any], outbox: object, /, transaction: Any, *args: Any, **options: Any) -> Any:
    """Only a wrapper can tell an explicit None from the default."""
    for instance in getattr(transaction, "new", ()) if options.get("key", "") is None and find_inspection() else ():
        if None in sys.modules["sqlalchemy.orm"].object_mapper(instance).primary_key_from_instance(instance):
            report_doubt(UNFLUSHED_KEY)
    return send(outbox, transaction, *args, **options)


async def check_missing_key_async(*args: Any, **options: Any) -> Any:
    return await check_missing_key(*args, **options)


def watch_outboxes() -> None:
    replace_once(Outbox, "send", check_missing_key)
    replace_once(AsyncOutbox, "send", check_missing_key_async)
