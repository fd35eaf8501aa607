"""What a service with steps does in the background: it has its URL probed, and deletes old guard rows.

A timer's thread runs each job, and hands the parts that use asyncio to the application's event loop.
"""

import asyncio
import concurrent.futures
import math
import os
import weakref
from collections.abc import Coroutine, Mapping
from typing import Any, NamedTuple

from .._base import clock
from .._base.blocking import is_in_event_loop, run
from .._databases.deadlines import alarms
from .._databases.rows import IDENTITY_KEY, is_missing_table, read_identity
from .._errors import Error, OutcomeUnknown, log
from .._participants.guarded_block import run_alone
from .._participants.pruning import IS_CONSUMER, decode_keys, delete_rows, format_consumer_expiry
from .._protocol.transport import Transport
from .databases import StepDatabase
from .locations import name_cluster_row, write_location
lazy from .steps import Steps

FIRST_DELAY_SECONDS = 3.0
PROBE_PAUSE_SECONDS, PROBE_PAUSE_SECONDS_MAX = 0.1, 60.0
PROBE_PATIENCE_SECONDS = 60.0  # a new instance may not get requests at once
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
    """Return the xid at which the next page starts."""
    async with run_alone(handle) as database:
        is_old = f"not {IS_CONSUMER} and update_time < {database.AGO.format(age)}"
        is_expired = f"state > 0 and ({is_old} or {format_consumer_expiry(database)})"
        sql = f"select xid, branch from {table} where xid >= ? and {is_expired} order by xid, branch limit {PAGE_ROWS}"
        keys = decode_keys(await database.fetch(sql, start))
        await delete_rows(database, table, keys, is_expired)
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
        self._reaching: set[str] = set()  # the identities of the clusters that have reached the service's URL
        self._prober = 0  # the process that has begun to probe
        self._pause = PROBE_PAUSE_SECONDS
        self._report_at: float | None = None  # of a probe that has failed; infinite once that is logged

    def start(self, transport: Transport, is_serving: bool = False, may_fork: bool = False) -> None:
        """It may be repeated.  A process that is forked later starts anew.

        With `may_fork` the probe waits for a few seconds, because a child would inherit the locks that it holds.
        """
        self._transport = transport
        self._is_serving |= is_serving
        if is_in_event_loop():
            self._loop = asyncio.get_running_loop()
        if not self.is_enabled or self._prober == (process := os.getpid()):
            return
        self._prober, self._pause = 0 if may_fork else process, PROBE_PAUSE_SECONDS
        alarms.set(self._probe_url, clock.monotonic() + FIRST_DELAY_SECONDS * may_fork)
        if self._process != process:
            self._process = process
            alarms.set(self._prune_tables, clock.monotonic() + FIRST_DELAY_SECONDS)

    def is_reached_by(self, cluster: str) -> bool:
        return cluster in self._reaching

    def note_delegation(self, transport: Transport) -> None:
        """Its cluster responds, so probe at once, unless the URL itself has failed."""
        if not self.is_reached_by(transport.get_identity()):
            self._prober = self._prober if self._report_at is not None else 0
            self.start(transport)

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
        if transport._is_async and not (self._loop and self._loop.is_running()):  # as between the tasks of a worker
            transport = transport.detach()
        return self._run(transport.request(method, path, fields), transport._is_async)

    def _probe_url(self) -> None:
        """A wrong URL would keep the transactions that have announced it from ending."""
        alarms.clear(self._probe_url)
        if (steps := self._steps()) is None:
            return
        url, transport = steps._read_settings()[0], self._transport
        try:
            found = self._request("POST", "service/probe", {"url": url})
        except Error, OutcomeUnknown, TimeoutError, concurrent.futures.CancelledError:
            pass
        else:
            if found.get("service") == steps._name_service():
                self._reaching.add(transport.get_identity())
                self._report_at = None
                return
            self._report_problem(url, found.get("error") or "another service responds there")
        alarms.set(self._probe_url, clock.monotonic() + self._pause)
        self._pause = min(2 * self._pause, PROBE_PAUSE_SECONDS_MAX)

    def _report_problem(self, url: str, problem: str) -> None:
        """A worker may have imported other steps than the service, and then expects another name."""
        if self._report_at is None:
            self._report_at = clock.monotonic() + PROBE_PATIENCE_SECONDS
        if self._is_serving and clock.monotonic() >= self._report_at:
            self._report_at = math.inf
            message = "the cluster cannot reach this service at %s, so no step can be undone: %r.  Check %s"
            log.error(message, url, problem, "ASSENT_SERVICE_URL")

    def _prune_tables(self) -> None:
        alarms.clear(self._prune_tables)
        if (steps := self._steps()) is None:
            return
        alarms.set(self._prune_tables, clock.monotonic() + PRUNE_PAUSE_SECONDS)
        try:
            needed_seconds = -(-self._request("GET", "service/prune-age", {})["olderThanMs"] // 1000)
        except Error as error:
            log.debug("no guard rows are pruned: %s", error)
            return
        owners: list[Any] = [*steps._declarations.values(), *(one.declaration for one in steps._processes.values())]
        declared = {
            one.database.source: Target(one.database, {}, one.function.is_async)
            for one in owners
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
