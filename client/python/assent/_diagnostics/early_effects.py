"""Tasks and mail that leave the process after what the application takes for its commit, which is still deferred.

No single event reveals them: a broker's connection is pooled, and sockets also carry queries, logs and traces.
Celery's signals ignore exceptions, so a task would follow a refusal or a failed commit.
"""

import functools
from collections.abc import Callable
from typing import Any

from .._base.handler import current_handler
from .._base.methods import replace_if_imported
from .._base.scope import INCIDENTAL_MODULES, Block, Scope, current, is_incidental, warn_once, warn_or_refuse
from .._databases.savepoints import has_changes

TASK = "queues a Celery task"
EXEMPT_MODULES = INCIDENTAL_MODULES | {"django.db.backends.base.base"}  # the last runs on_commit() hooks
EARLY = (
    "a joined request changes data and then {} before its caller commits, so other processes do not see that data "
    "yet, and a rollback undoes only the data: use the outbox, or Django's on_commit() for work that may be lost, or "
    "declare an independent effect with assent.outside()"
)
HELD = (
    "a handler queues a Celery task while its guarded block waits for the response, so the task may miss its rows: "
    "use the outbox, or on_commit() or after_commit for a task that may be lost, or declare an independent task with "
    "assent.outside()"
)


def has_deferred_changes(scope: Scope | None) -> bool:
    """Whether it is that of a joined request, or of its thread, whose changes wait for the caller."""
    block = None if scope is None else scope.get_origin()
    return block is not None and block.is_joined and block.step is None and has_changes(block)


def send(effect: str, original: Callable[..., Any], /, *args: Any, **options: Any) -> Any:
    scope, handler = current.get(), current_handler.get()
    if has_deferred_changes(scope) and not is_incidental(EXEMPT_MODULES):
        warn_or_refuse(scope, EARLY.format(effect), is_due=True)
    # Mail reads no rows, and after its failure the block must still roll back, so that the call is repeated.
    is_due = effect == TASK and not (scope and scope.is_deliberate)
    if is_due and handler is not None and handler.is_holding_writes() and not is_incidental(EXEMPT_MODULES):
        handler.commit_for_reader(needs_write=True)
        if handler.is_holding_writes():
            warn_once(HELD)
    return original(*args, **options)


send_task, send_mail = functools.partial(send, TASK), functools.partial(send, "sends mail")


def watch_senders() -> None:
    replace_if_imported("celery.app.base", "Celery", "send_task", send_task)
    replace_if_imported("django.core.mail.message", "EmailMessage", "send", send_mail)
    replace_if_imported("smtplib", "SMTP", "sendmail", send_mail)


def measure_work(block: Block) -> tuple[int, int]:
    return len(block.effects[-1]), sum(member.local.transactions for member in (block.tx._members if block.tx else ()))


async def run_tasks(run: Callable[..., Any], tasks: Any) -> None:
    """Background tasks precede the vote, which is right only if they use the transaction."""
    block = current.get()
    before = isinstance(block, Block) and tasks.tasks and has_deferred_changes(block) and measure_work(block)
    await run(tasks)
    if isinstance(block, Block) and before and before == measure_work(block) and not block.has_declared_work:
        warn_or_refuse(block, EARLY.format("runs a background task"))
