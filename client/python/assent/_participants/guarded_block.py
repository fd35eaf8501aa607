"""One local transaction with the guard rows of a call, which the guard, declared steps and messages share."""

import collections
import contextlib
import functools
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator

from .._base.blocking import is_blocking, shield
from .._base.call import Call, make_scoped_key
from .._base.handler import Handler, HeldBlock, find_returning_code
from .._base.response import Result, UnsuccessfulResponse, classify_exception
from .._base.scope import (
    Block,
    HandlerScope,
    Scope,
    check_inner_block,
    current,
    enter_scope,
    get_transaction,
    warn_once,
)
from .._databases.database import ENDED, HIDDEN_TABLE, Database, read_error_code
from .._databases.local import Local, open_local
from .._databases.mysql import ABORTING_ERRORS
from .._databases.overwrites import Overwrites
from .._databases.rows import TRIED, Rows, is_missing_table
from .._databases.savepoints import Markers, check_losses, has_work
from .._errors import Error, Refused, add_note, log
from .held_blocks import announce_hold, await_held_blocks, watch_readers

CONTRADICTED_MAX = 10_000
REFUSALS = {
    "LATE": "the branch has already been undone",
    "STALE": "the fencing token is older than a stored one",
    "NO_TRY": "the confirm has no try",
    "CONFLICT": "the branch got both a confirm and a cancel",
    "ABORTED": "the sender's local transaction did not commit",
}
NOT_DISCARDED = (
    "a repeated or empty call has ended its transaction inside the guarded block, so its writes could not be "
    "discarded: commit and write only if the call is the first"
)
NOT_FIRST = (
    "this call is a repetition, or the compensation of work that has not committed: work only if it is the first"
)
KEPT = "work may have stayed: a table has no transactions, or the block has ended its transaction and gone on"
ENDED_EARLY = (
    "a guarded block has ended its own transaction and then failed.  If it has committed work after a rollback, that "
    "work stays unnoticed: leave both to the block"
)
ABORTED = (
    "a deadlock or conflict has rolled back the entire local transaction, so no retry within it can succeed: let that "
    "error pass, and repeat the entire transaction"
)
CLOSED_EARLY = (
    "a guarded call has lost or closed its connection and then refused.  The refusal is not recorded, and work that "
    "it has committed stays unnoticed: close the connection after the block"
)
OVERTAKEN = "a copy of the call has committed its work since this one was refused"
ENDED_LATER = (
    "the transaction of a guarded block waits for the response, and a later rollback or SQL error on its "
    "connection has ended it: do later work on another connection"
)
FAILED_HOOK = (
    "a hook of branch %r of %r has failed after the commit, and a repeated call skips that hook and the later ones: "
    "write in the block itself, or send a message for an effect that must not be lost"
)

# The branches whose handler has denied its committed work, by table, key and branch, until their rows say so.
contradicted = collections.OrderedDict[tuple[str, str, str], None]()


@contextlib.asynccontextmanager
async def run_transaction(
    local: Local,
    on_commit: Callable[[], Awaitable[object]] | None = None,
    watch_hooks: Callable[[], contextlib.AbstractContextManager[None]] = contextlib.nullcontext,
) -> AsyncIterator[None]:
    """`on_commit` precedes the framework's hooks, which may fail."""
    is_committing = is_committed = has_hooks = False
    try:
        try:
            await local.begin()
            yield
            is_committing, has_hooks = True, local.runs_hooks and local.has_hooks()
            await local.commit()
            is_committed = True
        except BaseException as error:
            if is_committing and local.database.is_closed():
                add_note(error, "the connection was lost during the commit, so the work may have committed")
                if has_hooks:
                    log.error("the commit of a block may have succeeded despite an error, and its hooks do not run")
            await local.rollback()
            raise
        finally:
            await local.release()
        if on_commit is not None:
            await on_commit()
    finally:
        with watch_hooks():
            await local.conclude(is_committed)


@contextlib.asynccontextmanager
async def run_alone(connection: object) -> AsyncIterator[Database]:
    """A transaction without work.  It may follow a failed block, whose hooks must not run."""
    local = await open_local(connection)
    local.runs_hooks = False
    async with run_transaction(local):
        yield local.database


async def create_missing_table(connection: object, table: str) -> None:
    """An account that may not create tables cannot run CREATE TABLE IF NOT EXISTS either."""
    try:
        async with run_alone(connection) as database:
            await database.execute(f"select 1 from {table} where xid = ? and branch = ?", "", "")
    except Exception as error:
        if not is_missing_table(error):
            raise
        async with run_alone(connection) as database:
            await database.create_guard_table(table)


async def enter_alone(connection: object, table: str, call: Call) -> str:
    async with run_alone(connection) as database:
        await database.limit_lock_wait()
        return await Rows(database, table, call).enter()


async def mark_unfinished(connection: object, table: str, call: Call) -> None:
    async with run_alone(connection) as database:
        await Rows(database, table, call).mark_unfinished()


class GuardedBlock:
    """One local transaction with the rows of a call and the application's work.

    If the application commits inside the block, the rows say that the work is unfinished until the block returns.
    If the block fails although work may have been committed, they are written again as unfinished.
    """

    keeps_empty_work = False  # a cancel whose try has not committed may write
    register: Callable[[], Awaitable[Call]] | None = None  # replaces the call, once the transaction has begun
    condition = ""  # of its row; `register` may set it
    is_committed = False
    commits_at_end = False  # no code of the application runs between its end and its commit
    records_refusal = False  # of an action or try
    on_rollback: Callable[[], None] | None = None  # of such a call, if it is not known to be refused
    _is_complete = False  # it has written and ended normally, so an error response does not contradict its commit
    _is_refused = _is_held = False
    _row_time: object = None  # of the guard row before the rollback of a refusal, if it is known
    is_delivered = False  # its call comes from outside, and is repeated after an exception
    is_sender = False  # of a message, which promises nothing about other databases
    before_commit: Callable[[], Awaitable[object]] | None = None
    encode_result: Callable[[], str | None] | None = None  # after the flush, for the guard row

    def __init__(self, local: Local, table: str, call: Call) -> None:
        self.local = local
        self.table = table
        self.call = call
        self._stack = contextlib.AsyncExitStack()  # ends the transaction
        self._hold = contextlib.ExitStack()  # ends with the transaction, before the hooks
        self._scope: Block | None = None  # of the first call
        self._may_have_escaped = False
        self._has_written = False  # known only for a handler

    @contextlib.asynccontextmanager
    async def run(
        self, on_commit: Callable[[], Awaitable[object]] | None = None, handler: Handler | None = None
    ) -> AsyncIterator[str]:
        """Yield the verdict.  With `handler`, its response decides the commit."""
        local, outer = self.local, current.get()
        is_joined = outer is not None and outer.is_joined
        await await_held_blocks(local.source, handler)
        async with self._stack:
            self._stack.enter_context(self._hold)
            self._stack.push_async_callback(self._follow_rollback)
            await self._stack.enter_async_context(
                run_transaction(local, functools.partial(self._note_commit, on_commit), self._watch_hooks)
            )
            if self.call.op == "query" or local.may_stop_loop:
                await local.database.limit_lock_wait()
            self.call = self.call if self.register is None else await self.register()
            local.database.watch_deadline()
            self.rows = local.rows = Rows(local.database, self.table, self.call, self.condition)
            verdict, earlier_writes = await self.rows.enter(), None
            reported = verdict
            if verdict == "EMPTY" and self.keeps_empty_work:
                verdict = "RUN"
                await self.rows.begin_compensation()
            scope = Block(get_transaction(), is_joined=is_joined, watches=not self.is_sender)
            if handler is not None:
                handler.adopt_scope(scope)
            self._stack.enter_context(scope.delay_response())
            if verdict == "RUN":
                self._scope = scope
                if self.call.op in ("try", "action") and not self.call.branch.startswith("consumer:"):
                    local.parent = self.call
                if scope.tx is not None:
                    local.markers = Markers(local.database, local.owner, "its database", self.table, scope)
                is_try = self.call.op == "try"  # which its cancel undoes
                if not is_try and scope.tx is not None and scope.tx._mode != "TCC":
                    check_inner_block("the connection of a guard or message")
                if handler is not None or (self.is_delivered and not local.has_framework):  # to see its deadlocks
                    local.watch_writes(asks_server=handler is not None)
            elif verdict not in REFUSALS:
                earlier_writes = await local.count_writes()
                await local.database.begin_discarding()
            try:
                with scope:
                    if overwrites := verdict == "RUN" and self._watch_overwrites(handler, outer):
                        await overwrites.lock_rows(local)
                    yield reported
                    await local.flush()
                    if overwrites:
                        await overwrites.check()
                    await scope.check_servers()
                    result = self.encode_result() if self.encode_result and verdict == "RUN" else None
            except BaseException as error:
                self._may_have_escaped = local.is_autocommitting()
                scope.abandoned += local.list_handles()
                if verdict == "RUN" and isinstance(error, Exception) and not self._may_have_escaped:
                    await self._check_early_end(error)
                elif verdict in ("EMPTY", "DUPLICATE") and self.is_delivered and isinstance(error, Exception):
                    add_note(error, NOT_FIRST)
                if isinstance(error, ExceptionGroup) and all(isinstance(one, Refused) for one in error.exceptions):
                    self._is_refused = classify_exception(error.exceptions[0]) == "FAILURE"
                    raise error.exceptions[0] from error  # of a TaskGroup; a framework would respond with 500
                self._is_refused = classify_exception(error) == "FAILURE"
                raise
            scope.check_failure()
            if local.markers is not None:
                await local.markers.check()
            if earlier_writes is not None:  # the hooks would announce discarded work
                local.runs_hooks = await local.count_writes() <= earlier_writes
            if handler is not None and verdict == "RUN":
                self._has_written = has_work(scope) or await local.has_written()
            await self._finish(verdict, result)
            if verdict == "RUN":
                check_losses(scope)
                if self.before_commit is not None:
                    await self.before_commit()
                if handler is not None:
                    await self._await_response(handler)

    def _watch_overwrites(self, handler: Handler | None, outer: Scope | None) -> Overwrites | None:
        """Only a call that is repeated may fail for a lost update.  A try is not, a consumer's failure may drop its
        message, and an action without a handler may rely on a lock of the application."""
        is_repeated = self.call.op in ("compensate", "cancel", "confirm") or (self.call.op == "action" and handler)
        if not (self.is_delivered and self.local.has_framework and is_repeated):
            return None
        overwrites = self.local.overwrites = Overwrites(self.call.xid, self.call.branch)
        overwrites.loaded_earlier = {} if outer is None or outer.loaded is None else outer.loaded
        return overwrites

    @contextlib.contextmanager
    def _watch_hooks(self) -> Iterator[None]:
        """They run only after a commit, so their writes are not those of the handler."""
        outer = current.get()
        try:
            with enter_scope(Scope(outer) if isinstance(outer, HandlerScope) else outer):
                yield
        except Exception:
            if self.is_committed and self.is_delivered and self._scope is not None:
                log.error(FAILED_HOOK, self.call.branch, self.call.xid)
            raise

    def stop_branch(self) -> None:
        """Its next call in this process makes it unfinished."""
        contradicted[self.table, make_scoped_key(self.call), self.call.branch] = None
        if len(contradicted) > CONTRADICTED_MAX:  # other processes have got the oldest ones' calls
            contradicted.popitem(last=False)

    async def _check_early_end(self, error: Exception) -> None:
        """After a rollback that the library has not seen, such as one in SQL, later work may have been committed."""
        database = self.local.database
        if database.has_aborted and (read_error_code(error.__cause__ or error),) not in ABORTING_ERRORS:
            add_note(error, ABORTED)
        if database.is_rollback_only or not self.local.is_active() or database.may_have_aborted(error):
            return
        if database.is_idle() and not database.can_replace_methods():  # most likely by the driver's rollback()
            if database.has_continued():
                database.has_kept_writes = True
            else:
                warn_once(ENDED_EARLY)
            return
        with contextlib.suppress(Exception):  # PostgreSQL's transaction has failed, but not ended
            database.has_kept_writes |= not (await self.rows.is_unchanged() or await database.has_only_aborted())

    async def _finish(self, verdict: str, result: str | None) -> None:
        database = self.local.database
        if verdict in REFUSALS or (verdict != "RUN" and await database.end_discarding()):
            return
        if verdict != "RUN":
            warn_once(NOT_DISCARDED)
        has_transaction = await database.has_transaction()
        try:
            is_finished = await self.rows.finish(result, self.commits_at_end)
        except Exception as error:
            if database.is_closed():
                raise
            raise Error("CONFLICT", HIDDEN_TABLE if is_missing_table(error) else ENDED) from error
        if not is_finished:
            self._may_have_escaped = not has_transaction and not await database.has_only_aborted()
            raise Error("CONFLICT", f"{ENDED}; {ABORTED}" if database.has_aborted else ENDED)

    async def _note_commit(self, on_commit: Callable[[], Awaitable[object]] | None) -> None:
        self.is_committed = True
        self._hold.close()
        if on_commit is not None:
            await on_commit()

    async def _follow_rollback(self) -> None:
        if self._scope is None or self.is_committed:
            return
        self._scope.has_failed = True
        if self.local.database.has_kept_writes:
            self._scope.tolerate_write(KEPT)
        if outside_write := not self.is_sender and self._scope.outside_write:
            log.error("branch %r of %r has failed, but %s", self.call.branch, self.call.xid, outside_write)
        if self._may_have_escaped or outside_write:
            with shield():
                await enter_alone(self.local.handle, self.table, self.call)
        elif self._is_refused and self.local.parent:
            await self._follow_refusal()
        elif self.local.parent and self.on_rollback is not None:
            self.on_rollback()

    async def _follow_refusal(self) -> None:
        local = self.local
        if local.source is None and local.database.is_closed() and not local.database.may_have_committed:
            warn_once(CLOSED_EARLY)  # it may be closed in each repetition
            return
        if self.call.op == "action" and (local.database.may_have_committed or not local.has_framework):
            await self._run_aside(self._check_rollback)
        if self.records_refusal:
            await self.record_refusal()

    async def _run_aside(self, work: Callable[[Database], Awaitable[None]]) -> None:
        """In a new transaction, after the block's own has rolled back."""
        try:
            with shield():
                async with run_transaction(local := await self.local.reopen()):
                    await work(local.database)
        except Exception as error:
            if not is_missing_table(error):  # or the rollback has reset a tenant's schema
                raise

    async def _check_rollback(self, database: Database) -> None:
        """A refused action is not repeated and may have no compensation, so nothing else would find an early commit."""
        state, time = await self.rows.read_version(database)
        is_own = self._is_held and self.local.database.may_have_committed and self._row_time in (None, time)
        if state == TRIED and is_own:  # and not that of a repetition, which may have waited for its lock
            await Rows(database, self.table, self.call).mark_unfinished()  # `record_refusal()` then fails
        elif state < 0:
            raise self.rows.describe_unfinished(state)

    async def record_refusal(self) -> None:
        """Bar the delayed copies of the call.  If this fails, the response must not refuse it."""

        async def record(database: Database) -> None:
            await database.limit_lock_wait()
            rows = Rows(database, self.table, self.call)
            if (verdict := await rows.enter()) == "RUN":
                await rows.record_refusal()
            elif verdict == "DUPLICATE":
                raise Error("CONFLICT", OVERTAKEN)

        await self._run_aside(record)

    async def _await_response(self, handler: Handler) -> None:
        """Commit now, or leave that to the response."""
        local = self.local
        if handler.result in ("FAILURE", "ERROR") or (
            handler.result == "ONGOING" and local.has_framework and local.source is not None
        ):
            await self._end(self._stack, handler, handler.result)  # the block was that of a dependency
            return
        returning, seems_done = find_returning_code(), self._has_written and not handler.has_error_status()
        self._is_complete = seems_done and returning is None
        if not self._is_complete and local.source is not None and handler.can_hold():
            self._is_held = True
            await local.hold()
            self._hold.enter_context(announce_hold(local.source, handler))
            end = functools.partial(self._end, self._stack.pop_all(), handler)
            may_have_reader = seems_done and is_blocking.get() and not handler.is_view(returning)
            handler.hold(HeldBlock(local.source, is_blocking.get(), end, local.can_end_hold, may_have_reader))
            if may_have_reader:
                watch_readers()
        else:
            await self._stack.aclose()
            handler.expect_success(functools.partial(self._report_contradiction, handler, False))

    async def _end(
        self, stack: contextlib.AsyncExitStack[bool | None], handler: Handler, result: Result | None
    ) -> None:
        has_begun = self._has_written and self.local.has_framework  # ONGOING may also mean that nothing was done
        with contextlib.suppress(UnsuccessfulResponse):
            async with stack:
                self._is_refused = result == "FAILURE"
                if result in ("FAILURE", "ERROR") or (result == "ONGOING" and not has_begun):
                    await self._note_own_row()
                    raise UnsuccessfulResponse
                await self.local.resume()
                if self.local.may_have_ended():
                    await self._check_held_rows()
        if result is None:
            handler.expect_success(functools.partial(self._report_contradiction, handler, True))

    async def _note_own_row(self) -> None:
        """If the rollback leaves this version of the row, the handler has committed.  Not every driver shows that."""
        database = self.local.database
        if self._is_refused and self._is_held and self.call.op == "action" and self.local.may_have_ended():
            database.may_have_committed = True
            with contextlib.suppress(Exception):  # its transaction has failed, or it is closed
                state, self._row_time = await self.rows.read_version(database)
                database.may_have_committed = state != 0

    async def _check_held_rows(self) -> None:
        database, cause = self.local.database, None
        try:
            if await self.rows.is_unchanged():
                return
        except Exception as error:
            if database.is_closed():
                raise
            cause = error
            with contextlib.suppress(Exception):  # a later transaction may have failed, after the handler's commit
                await database.execute("rollback")
                if await self.rows.is_unchanged():
                    return
        raise Error("CONFLICT", HIDDEN_TABLE if cause and is_missing_table(cause) else ENDED_LATER) from cause

    def defer_failure(self, error: Error, handler: Handler) -> bool:
        """A block that has caught an SQL error may be returning a refusal, which its rollback makes true."""

        async def check_response(result: Result | None) -> None:
            if result not in ("FAILURE", "ERROR"):
                raise error

        is_undone = ENDED in str(error) and not self.is_committed and not self._may_have_escaped
        if is_deferred := is_undone and handler.can_hold() and find_returning_code() is not None:
            handler.hold(HeldBlock(error, is_blocking.get(), check_response, lambda: False))
        return is_deferred

    def report_refusal(self, handler: Handler) -> None:
        """The final response refuses the call."""
        if handler.result == "SUCCESS":
            handler.result = "FAILURE"
            self._report_contradiction(handler, False)

    def _report_contradiction(self, handler: Handler, has_continued: bool) -> None:
        """An error that arose after the block is correct if the block has done its work."""
        if self._is_complete:
            return
        log.error(
            "branch %r of %r has committed its guard row, and then responded with an error: to refuse a call on this "
            "connection, raise assent.Refused inside the block",
            self.call.branch,
            self.call.xid,
        )
        may_be_from_block = handler.has_returned and not has_continued
        if handler.result == "FAILURE" or may_be_from_block:
            self.stop_branch()


async def record_contradiction(connection: object, table: str, call: Call) -> None:
    """When the handler responded, the guard no longer had a connection.  The branch's next call brings one."""
    if contradicted and (key := (table, make_scoped_key(call), call.branch)) in contradicted:
        await mark_unfinished(connection, table, call)
        contradicted.pop(key, None)
