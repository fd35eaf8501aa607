"""The threads in which the hooks of joined requests wait for their callers' commits.

Python joins them at its exit, but uvicorn ends its process by raising the signal again, so its shutdown has to wait.
"""

import asyncio
import contextvars
import math
import secrets
import threading
import time
from collections.abc import Awaitable, Callable
from typing import Any

from .._base import clock
from .._base.methods import replace_if_imported
from .._errors import log
from .database import Database
from .rows import CONFIRMED

NAME = "assent-hooks"
WAITING = (
    "the shutdown waits for the hooks of %d joined requests (%s), which are lost if the process is killed before "
    "their callers commit: use the outbox for work that must not be lost"
)
LOST = (
    "the hooks of %r have not finished, or could not record that, although that joined request has committed.  Its "
    "process was probably killed: check whether their work is missing, and use the outbox for such work"
)


class PendingHooks:
    """A guard row that commits with a request, and stays until its hooks have run.  Its token says when that is due."""

    def __init__(self, table: str, xid: str, seconds: float) -> None:
        self._table, self._due = table, int(time.time() + seconds)
        self._branch = f"{secrets.token_hex(4)} {xid[:100]}"  # two aliases may share the table

    async def record(self, database: Database) -> None:
        await database.execute(database.UPSERT.format(table=self._table), NAME, self._branch, CONFIRMED, self._due)

    def finish(self, cursor: Any) -> None:
        """Remove the row, and report those that are overdue.  Each statement of `cursor` commits by itself."""
        self._remove_row(cursor, self._branch)
        cursor.execute(
            f"select branch from {self._table} where xid = %s and token < %s limit 100", [NAME, int(time.time())]
        )
        for (branch,) in cursor.fetchall():
            log.error(LOST, branch.partition(" ")[2])
            self._remove_row(cursor, branch)

    def _remove_row(self, cursor: Any, branch: str) -> None:
        condition = "where xid = %s and branch = %s"
        try:
            cursor.execute(f"delete from {self._table} {condition}", [NAME, branch])
        except Exception:  # the guard does not need the privilege DELETE
            cursor.execute(f"update {self._table} set xid = %s {condition}", [f"{NAME}-done", NAME, branch])


def start_hooks(run_hooks: Callable[[], None], xid: str) -> None:
    thread = threading.Thread(target=contextvars.copy_context().run, args=[run_hooks], name=NAME, daemon=False)
    vars(thread)["xid"] = xid
    thread.start()


def list_xids() -> list[str]:
    return [vars(thread)["xid"] for thread in threading.enumerate() if thread.name == NAME]


async def await_hooks(shut_down: Callable[..., Awaitable[None]], server: Any, /, *args: Any, **options: Any) -> None:
    seconds = getattr(server.config, "timeout_graceful_shutdown", None)
    deadline = math.inf if seconds is None else clock.monotonic() + seconds
    await shut_down(server, *args, **options)
    if xids := list_xids():  # a process that is killed can report nothing
        log.warning(WAITING, len(xids), ", ".join(xids))
    while list_xids() and not server.force_exit and clock.monotonic() < deadline:
        await asyncio.sleep(0.05)
    if xids := list_xids():
        log.error("the server stops before the on_commit() hooks of %d joined requests, which may be lost", len(xids))


def watch_shutdown() -> None:
    replace_if_imported("uvicorn.server", "Server", "shutdown", await_hooks)
