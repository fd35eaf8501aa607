"""Checks of the application's own logic, which can also refuse a correct program (docs/reference/diagnostics.md).

This package is loaded only for a setting that asks for it.  It implements the calls of `_base.inspection`, and
nothing else in the library knows it.
"""

import importlib
import sys
from collections.abc import Awaitable, Callable
from typing import Any

from .._base.inspection import LEVELS, Event, Strict
from .._base.integrations import has_sqlalchemy, install_integrations
from .._base.scope import Block
from .._databases.mysql import MySql
from .._participants.guarded_block import GuardedBlock
from .._services.joined import JoinedRequest
from .._steps.steps import Execution, Work
from .._transactions.transaction import BaseTransaction, Member
from . import early_effects, guarded_calls, handlers, joined, messages, requests, steps, threads, traces, transactions
from .inspection import note_outside, open_inspection, settings

BEGINNINGS: dict[type, Callable[[Any], Awaitable[None]]] = {
    Member: transactions.begin_branch,
    GuardedBlock: guarded_calls.begin_block,
    JoinedRequest: joined.begin_request,
    Execution: steps.prepare_call,
    Work: steps.begin_work,
}
INSPECTIONS: dict[type, Callable[[Any], Awaitable[None]]] = {
    BaseTransaction: transactions.inspect_transaction,
    GuardedBlock: guarded_calls.inspect_block,
    JoinedRequest: joined.inspect_request,
    Work: steps.inspect_work,
    MySql: traces.check_failed_insert,
}


def install_hooks() -> None:
    """Those that the settings need, into the packages that the application has imported so far."""
    if not settings.isdisjoint(LEVELS):
        threads.watch_threads()
        handlers.watch_frameworks()
        early_effects.watch_senders()
        if "assent._integrations.django" in sys.modules:
            importlib.import_module(".django", __name__)
        if "assent._integrations.sqlalchemy" in sys.modules:
            importlib.import_module(".sqlalchemy", __name__)
    if "pedantic" in settings:
        requests.watch_clients()
        messages.watch_outboxes()
    if "fail" in settings and has_sqlalchemy():
        importlib.import_module(".outbox_unlocked", __name__)


def note_setting(setting: str) -> None:
    settings.add(setting)
    install_integrations()
    install_hooks()


def note_block(block: Block, setting: Strict) -> None:
    transactions.watch_nested(block)
    if open_inspection(block, setting):
        install_integrations()
        install_hooks()
        if django := sys.modules.get(f"{__name__}.django"):  # whose settings are complete by now
            django.watch_caches()


OBSERVERS: dict[Event, Callable[..., None]] = {
    "block": note_block,
    "outside": note_outside,
    "statement": transactions.note_statement,
    "inner transaction": traces.count_transaction,
    "lock": transactions.note_lock,
    "request": requests.note_request,
    "vote": requests.note_vote,
    "cut body": requests.note_cut_body,
    "message": messages.note_message,
    "connection": joined.note_connection,
    "session": transactions.check_binds,
    "failed hook": guarded_calls.note_failed_hook,
    "lone step": threads.check_lone_step,
    "setting": note_setting,
    "import": install_hooks,
}


async def begin(work: object) -> None:
    await BEGINNINGS[type(work)](work)


def observe(event: Event, *details: Any) -> None:
    OBSERVERS[event](*details)


async def inspect(work: object) -> None:
    await INSPECTIONS[BaseTransaction if isinstance(work, BaseTransaction) else type(work)](work)


def end(block: Block) -> None:
    if block.inspection is not None:
        block.inspection.end()
