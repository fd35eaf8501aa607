"""What a service with steps does in the background: it has its URL probed, and deletes old guard rows.

A timer's thread runs each job, and hands the parts that use asyncio to the application's event loop.
"""

import asyncio
import contextlib
import os
import time
import weakref
from collections.abc import Coroutine, Mapping
from typing import Any, NamedTuple

from .._base.blocking import is_in_event_loop, run
from .._databases.deadlines import alarms
from .._databases.rows import IDENTITY_KEY, is_missing_table, read_identity
from .._errors import Error, OutcomeUnknown, log
from .._participants.guarded_block import run_alone
from .._protocol.transport import Transport
from .databases import StepDatabase
from .locations import name_cluster_row, write_location
lazy from .steps import Steps

FIRST_DELAY_SECONDS = 3.0
PROBE_ATTEMPTS = 6  # a new instance may not get requests at once
PROBE_PAUSE_SECONDS = 10.0
PRUNE_PAUSE_SECONDS = 3600.0
DAY_SECONDS = 86_400
LOOP_SECONDS = 120.0  # the longest wait for the event loop, which may have stopped
PAGE_ROWS = 500
TARGETS_MAX = 10_000


class Target(NamedTuple):
    """A database with guard rows."""

    source: StepDatabase
    payload: Mapping[str, Any]  # of a step, which chooses the tenant
    is_async: bool


async def plan_pruning(handle: object, table: str, cluster: str, needed_seconds: int) -> int:
    """Return the age in seconds from which no cluster needs a row, or 0 if no pruning is due."""
    async with run_alone(handle) as database:
        if await read_identity(database, table, may_lock=False) is None:
            return 0
        await database.limit_lock_wait()
        key, where = name_cluster_row(cluster), "where xid = ? and branch = ?"
        is_recent = f"token > 0 and update_time >= {database.AGO.format(DAY_SECONDS)}"
        if await database.execute(f"select 1 from {table} {where} and {is_recent}", *key):
            return 0
        await write_location(database, table, cluster)
        sql = f"update {table} set token = {database.UNIX_TIME} - ?, update_time = {database.NOW} {where}"
        await database.execute(sql, needed_seconds, *key)
        sql = f"select {database.UNIX_TIME} - nullif(min(token), 0) from {table} where xid = ? and branch like ?"
        row = await database.execute(sql, IDENTITY_KEY[0], name_cluster_row("%")[1])
        return int(row[0]) if row and row[0] else 0


async def delete_page(handle: object, table: str, age: int, start: str) -> str | None:
    """Return the xid at which the next page starts.  A DELETE by age would make MySQL lock each row that it reads."""
    async with run_alone(handle) as database:
        is_expired = f"state > 0 and substr(branch, 1, 9) <> 'consumer:' and update_time < {database.AGO.format(age)}"
        sql = f"select xid, branch from {table} where xid >= ? and {is_expired} order by xid, branch limit {PAGE_ROWS}"
        found = await database.fetch(sql, start)
        keys = [[part if isinstance(part, str) else part.decode() for part in row] for row in found]
        for key in keys:
            await database.execute(f"delete from {table} where xid = ? and branch = ? and {is_expired}", *key)
    return keys[-1][0] if len(keys) == PAGE_ROWS else None


class Maintenance:
    is_enabled = True  # the pytest plugin clears it

    def __init__(self, steps: Steps) -> None:
        self._steps = weakref.ref(steps)  # the timers end with it
        self._process = 0  # in which the timers are set
        self._transport: Transport
        self._loop: asyncio.AbstractEventLoop | None = None
        self._targets: dict[str, Target] = {}  # by identity
        self._is_serving = False  # the process responds to probes
        self._probes, self._problem = 0, ""

    def start(self, transport: Transport, is_serving: bool = False) -> None:
        """It may be repeated.  A process that is forked later starts anew."""
        self._transport = transport
        self._is_serving |= is_serving
        if is_in_event_loop():
            self._loop = asyncio.get_running_loop()
        if self.is_enabled and self._process != os.getpid():
            self._process = os.getpid()
            for job in self._probe_url, self._prune_tables:
                alarms.set(job, time.monotonic() + FIRST_DELAY_SECONDS)

    def add_target(self, identity: str, target: Target) -> None:
        if len(self._targets) < TARGETS_MAX:
            self._targets.setdefault(identity, target)

    def _run[T](self, work: Coroutine[Any, Any, T], is_async: bool) -> T:
        if not is_async:
            return run(work)
        if self._loop is None or not self._loop.is_running():
            work.close()
            raise Error("STOPPED", "no event loop is running")
        return asyncio.run_coroutine_threadsafe(work, self._loop).result(LOOP_SECONDS)

    def _request(self, method: str, path: str, fields: Mapping[str, Any]) -> dict[str, Any]:
        transport = self._transport
        return self._run(transport.request(method, path, fields), transport._is_async)

    def _probe_url(self) -> None:
        """Report a wrong URL long before a callback needs it."""
        alarms.clear(self._probe_url)
        if (steps := self._steps()) is None or not self._is_serving:
            return
        url = steps._read_settings()[0]
        with contextlib.suppress(Error, OutcomeUnknown):
            found = self._request("POST", "service/probe", {"url": url})
            if found.get("service") == steps._name_service():
                return
            self._problem = found.get("error") or "another service responds there"
        self._probes += 1
        if self._probes < PROBE_ATTEMPTS:
            alarms.set(self._probe_url, time.monotonic() + PROBE_PAUSE_SECONDS)
        elif self._problem:
            message = "the cluster cannot reach this service at %s, so no step can be undone: %r.  Check %s"
            log.error(message, url, self._problem, "ASSENT_SERVICE_URL")

    def _prune_tables(self) -> None:
        alarms.clear(self._prune_tables)
        if (steps := self._steps()) is None:
            return
        alarms.set(self._prune_tables, time.monotonic() + PRUNE_PAUSE_SECONDS)
        try:
            needed_seconds = -(-self._request("GET", "service/prune-age", {})["olderThanMs"] // 1000)
        except Error as error:
            log.debug("no guard rows are pruned: %s", error)
            return
        declared = {
            one.database.source: Target(one.database, {}, one.function.is_async)
            for one in steps._declarations.values()
            if not steps._context  # or only a step knows its tenant
        }
        for target in *declared.values(), *list(self._targets.values()):
            try:
                self._prune_table(steps, target, needed_seconds)
            except Exception as error:
                if not is_missing_table(error):
                    log.warning("old guard rows were not deleted: %r", error)
            finally:
                target.source.close_connections()

    def _prune_table(self, steps: Steps, target: Target, needed_seconds: int) -> None:
        async def call_with_handle(function: Any, *arguments: object) -> Any:
            with steps._restore_context(target.payload.get("context", {})):
                async with target.source.open_handle(target.payload) as handle:
                    return await function(handle, steps._table, *arguments)

        cluster = self._transport.get_identity()
        age = self._run(call_with_handle(plan_pruning, cluster, needed_seconds), target.is_async)
        start: str | None = ""
        while age > 0 and start is not None:
            start = self._run(call_with_handle(delete_page, age, start), target.is_async)
