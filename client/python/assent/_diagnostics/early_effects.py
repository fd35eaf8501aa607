"""Refuses the tasks and mail that leave a joined request after its changes, which commit only with its caller."""

import functools
from collections.abc import Callable
from typing import Any

from .._base.methods import replace_if_imported
from .._base.scope import INCIDENTAL_MODULES, Block, is_incidental
from .._databases.savepoints import has_changes
from .inspection import Inspection, find_inspection

EXEMPT_MODULES = INCIDENTAL_MODULES | {"django.db.backends.base.base"}  # the last runs on_commit() hooks
EARLY = (
    "a joined request changes data and then {} before its caller commits, so other processes do not see that data "
    "yet, and a rollback undoes only the data: use the outbox, or Django's on_commit() for work that may be lost, or "
    "declare an independent effect with assent.outside()"
)


def find_deferred_changes() -> Inspection | None:
    """That of the joined request, if it has changes that wait for the caller."""
    inspection = find_inspection()
    is_request = inspection is not None and inspection.block.is_joined and inspection.block.step is None
    return inspection if inspection and is_request and has_changes(inspection.block) else None


def send(effect: str, original: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
    if (inspection := find_deferred_changes()) and not is_incidental(EXEMPT_MODULES):
        inspection.refuse(EARLY.format(effect), is_due=True)
    return original(*args, **options)


send_task, send_mail = functools.partial(send, "queues a Celery task"), functools.partial(send, "sends mail")


def measure_work(block: Block) -> tuple[int, int]:
    members = block.tx._members if block.tx else ()
    return len(block.effects[-1]), sum(member.local.inspection.transactions for member in members)


async def run_tasks(run: Callable[..., Any], tasks: Any) -> None:
    """Background tasks precede the vote, which is right only if they use the transaction."""
    inspection = find_deferred_changes() if tasks.tasks else None
    before = inspection and measure_work(inspection.block)
    await run(tasks)
    if inspection and before == measure_work(inspection.block) and not inspection.has_declared_work:
        inspection.refuse(EARLY.format("runs a background task"))


def watch_senders() -> None:
    replace_if_imported("celery.app.base", "Celery", "send_task", send_task)
    replace_if_imported("django.core.mail.message", "EmailMessage", "send", send_mail)
    replace_if_imported("smtplib", "SMTP", "sendmail", send_mail)
    replace_if_imported("starlette.background", "BackgroundTasks", "__call__", run_tasks)
    replace_if_imported("fastapi.background", "BackgroundTasks", "__call__", run_tasks)  # which does not call the other
