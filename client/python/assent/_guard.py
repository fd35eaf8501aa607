"""The participant's side: signature verification and the guard, around one local transaction."""

import codecs
import contextlib
import dataclasses
import functools
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping, Sequence

from ._blocking import is_blocking, make_blocking, make_blocking_context, shield
from ._call import ID_BYTES_MAX, Call, Request, make_scoped_key, parse_call, read_headers, verify_signature
from ._call_sites import check_name, compare_request, early_loads, is_unfinished, note_entry
from ._database import ENDED, GUARD_TABLE, Database, check_table_name
from ._driver_writes import check_consumer, watch_consumer
from ._error_responses import OF_DELIVERY, find_outcome
from ._errors import Error, Refused
from ._handler import (
    Handler,
    HeldBlock,
    Result,
    UnsuccessfulResponse,
    classify_exception,
    current_handler,
    is_left_by_return,
)
from ._held_blocks import announce_hold, await_held_blocks
from ._local import Local, is_connector, open_local
from ._overwrites import LOST_IN_BLOCK, Overwrites, RepeatableOverwrites
from ._rows import FIRST_STATES, TRIED, Rows
from ._savepoints import Markers, NoWrite, check_losses, explain_no_write, has_only_counted_writes, has_work
from ._scope import (
    Block,
    HandlerScope,
    Scope,
    Strict,
    check_inner_block,
    check_strict,
    current,
    get_handler_scope,
    get_transaction,
    log,
    warn_once,
    warn_or_refuse,
)
from ._single_use import make_context
from ._step_databases import is_missing_table
from ._unseen_writes import Tables, list_views

Headers = Mapping[str, object] | Iterable[tuple[str, object]] | None

KEY_BYTES_MIN = 16
CONTRADICTED_MAX = 10_000
UTF16_ASCII = rb"\xff\xfe([ -~\t\r\n]\0)*|\xfe\xff(\0[ -~\t\r\n])*"
UTF8_TEXT = rb"([ -~\t\r\n]|[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3})*"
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
DISCARDED = (
    "the guard has discarded the writes of a repeated call or message: write only if it is the first, and do work "
    "that each delivery needs in a transaction of its own, in assent.outside()"
)
HIDDEN_TABLE = (
    "the block has changed its search_path or database, which hides the table of guard rows: restore it before the "
    "block ends, or give the guard the table as SCHEMA.NAME"
)
NOT_HELD = (
    "a guarded block on a bare connection commits before the response is known: pass guard.enter() a session, or a "
    "function that opens the connection"
)
KEPT = "work may have stayed: a table has no transactions, or the block has ended its transaction and gone on"
ENDED_EARLY = (
    "a guarded block has ended its own transaction and then failed.  If it has committed work after a rollback, that "
    "work stays unnoticed: leave both to the block"
)
AFTER_RESPONSE = (
    "a guarded block begins after its handler has returned, so the response does not report its failure: enter it in "
    "the handler, or respond with 202 if the call is acknowledged later"
)
SECOND_BLOCK = (
    "a request enters the guard a second time on one database.  That counts as a repetition, whose writes are "
    "discarded: do all its work in one block, or enter a block that only reads in assent.outside()"
)
NO_CHANGE = (
    "a guarded action or try has changed no row, but counts as done, and a rollback will compensate it: to decline, "
    "raise assent.Refused; if it needs no write, enter the block in assent.outside()"
)
EMPTY_DELIVERY = (
    "a block of consume() has changed no row, but its message counts as handled, even if later work fails: write in "
    "the block, and raise an exception to decline; if it needs no write, enter the block in assent.outside()"
)
IDLE_CALLBACK = "a guarded {} has used the database and changed no row, but counts as done: to fail, raise"
NO_UNDO = (
    "a guarded block has changed no row for the operation {!r}, but the rollback counts as done: check how it tests "
    "`call.op`; if it needs no write, enter the block in assent.outside()"
)
NO_WRITE = "a guarded block has caught an error and left no write, but counts as done: raise the error"
NO_WRITE_FOR_MESSAGE = (
    "a block of message_on_commit() has changed no row, but its message is sent, even after a `return`: to decline, "
    "raise an exception; if it needs no write, use message()"
)
NO_ROW = (
    "the queries of a step, action or try have changed no row, but it counts as done, and a rollback will compensate "
    "it: check their results, and raise an exception to decline"
)
PARTLY_UNDONE = (
    "a savepoint has undone part of a guarded block, but a repetition skips all of it: let the exception leave the "
    "block, or make an attempt that may fail in assent.outside()"
)
SENT_REQUEST = (
    "a guarded block has sent a request to {} and then failed.  Nothing undoes that request, and a repetition sends it "
    "again: use the outbox or a branch of its own, or send an idempotent request in assent.outside()"
)
PARTIAL = (
    "a handler returns 425 or ONGOING from within its guarded block, which commits, so a repetition skips the rest: "
    "raise assent.Refused(status=425) to roll back, or respond after the block if its work is complete"
)
NO_ACTION = (
    "the guard skips the compensation of the branch {!r}, although its action has succeeded, so the rollback may leave "
    "that work: enter the guard in the action too, on the same database"
)
NO_TRY = (
    "the guard refuses a confirm, because no try has committed here, so its transaction cannot finish: roll back if a "
    "try fails, and enter the guard in the try too, on the same database"
)
UNGUARDED_TRY = (
    "the guard skips a cancel, and a try of this service has written without the guard, so a rollback may leave that "
    "work: enter the guard in the try too"
)
NO_SENDER = (
    "the guard reports that a message's transaction has not committed, but no message has been sent through this "
    "database: the handler of `query_url` must use that of the sender"
)
FAILED_HOOK = (
    "a hook of branch %r of %r has failed after the commit, and a repeated call skips that hook and the later ones: "
    "write in the block itself, or send a message for an effect that must not be lost"
)

# The branches whose handler has denied its committed work, by table, key and branch, until their rows say so.
contradicted: dict[tuple[str, str, str], None] = {}
# The operations to which a handler has responded with ONGOING.  Only for these is it worth counting the writes.
ongoing: set[str] = set()
checked_tables: set[tuple[str, str]] = set()  # by `check_sender()`


@contextlib.asynccontextmanager
async def run_transaction(
    local: Local,
    on_commit: Callable[[], Awaitable[object]] | None = None,
    watch_hooks: Callable[[], contextlib.AbstractContextManager[None]] = contextlib.nullcontext,
) -> AsyncIterator[None]:
    """`on_commit` precedes the framework's hooks, which may fail."""
    is_committed = False
    try:
        try:
            await local.begin()
            yield
            await local.commit()
            is_committed = True
        except BaseException:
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


async def enter_alone(connection: object, table: str, call: Call) -> str:
    async with run_alone(connection) as database:
        await database.limit_lock_wait()
        return await Rows(database, table, call).enter()


async def query_outcome(connection: object, table: str, call: Call) -> str:
    """Return COMMITTED, or bar the call's local transaction and return ABORTED."""
    return await enter_alone(connection, table, dataclasses.replace(call, op="query"))


async def check_sender(local: Local, table: str) -> None:
    """The query may read the entire table, so it runs once for each database."""
    if (key := (local.name_database(), table)) not in checked_tables:
        checked_tables.add(key)
        sql = f"select 1 from {table} where branch = '00' and state = ? limit 1"
        if not await local.database.execute(sql, TRIED):
            warn_once(NO_SENDER)


async def finish_rows(local: Local, rows: Rows) -> bool:
    try:
        return await rows.finish()
    except Exception as error:
        if local.database.is_closed():
            raise
        raise Error("CONFLICT", HIDDEN_TABLE if is_missing_table(error) else ENDED) from error


def report_no_write(block: Block, cause: NoWrite) -> None:
    if cause != "none":
        warn_or_refuse(block, NO_WRITE)


class GuardedBlock:
    """One local transaction with the rows of a call and the application's work.

    If the application commits inside the block, the rows say that the work is unfinished until the block returns.
    If the block fails although work may have been committed, they are written again as unfinished.  A write through
    another connection may be deliberate, so it has this effect only if the block is strict, or if Django has chosen
    that connection.
    """

    keeps_empty_work = False  # a cancel whose try has not committed may write
    register: Callable[[], Awaitable[Call]] | None = None  # replaces the call, once the transaction has begun
    expects_change = True  # the compensation cannot tell whether there was one
    stored_token = 0
    is_committed = False
    _may_be_partial = False  # a `return` has left it after a write
    _is_refused = False
    is_delivered = False  # its call comes from outside, and is repeated after an exception

    def __init__(
        self,
        local: Local,
        table: str,
        call: Call,
        *,
        flags_outside_writes: bool = True,
        before_commit: Callable[[], Awaitable[object]] | None = None,
    ) -> None:
        self.report_no_write: Callable[[Block, NoWrite], None] = report_no_write
        self._before_commit = before_commit
        self._flags_outside_writes = flags_outside_writes
        self._local = local
        self._table = table
        self._call = call
        self._record_commit: Callable[[], None] = lambda: None
        self._note_tables: Callable[[], None] = lambda: None
        self._stack = contextlib.AsyncExitStack()  # ends the transaction
        self._hold = contextlib.ExitStack()  # ends with the transaction, before the hooks
        self._scope: Block | None = None  # of the first call
        self._may_have_escaped = False
        self._is_strict = False
        self._idleness = ""  # what to report if the response says that the work is done
        self._has_written = False  # of a first call: known only if the operation is in `ongoing`

    @contextlib.asynccontextmanager
    async def run(
        self, on_commit: Callable[[], Awaitable[object]] | None, is_strict: Strict, handler: Handler | None
    ) -> AsyncIterator[str]:
        """Yield the verdict.  With `handler`, its response decides the commit."""
        local, outer = self._local, current.get()
        is_joined = outer is not None and outer.is_joined
        await await_held_blocks(local.source, handler)
        async with self._stack:
            self._stack.enter_context(self._hold)
            self._stack.push_async_callback(self._flag_escape)
            await self._stack.enter_async_context(
                run_transaction(local, functools.partial(self._note_commit, on_commit), self._watch_hooks)
            )
            local.database.watch_deadline()
            if self._call.op == "query" or local.may_stop_loop:
                await local.database.limit_lock_wait()
            self._call = self._call if self.register is None else await self.register()
            self._rows = Rows(local.database, self._table, self._call)
            verdict, earlier_writes = await self._rows.enter(), None
            reported, self.stored_token = verdict, self._rows.stored_token
            if verdict == "EMPTY" and self.keeps_empty_work:
                verdict = "RUN"
            scope = Block(get_transaction(), is_strict=is_strict, is_joined=is_joined)
            scope.connections.append(local.database.connection)
            self._is_strict = bool(is_strict)
            if handler is not None:
                handler.adopt_scope(scope)
            self._stack.enter_context(scope.delay_response())
            if verdict == "RUN":
                self._scope = scope
                if self._call.op in ("try", "action") and not self._call.branch.startswith("consumer:"):
                    local.parent = self._call
                if scope.tx is not None:
                    local.markers = Markers(local.database, local.owner, "its database", self._table, scope)
                    enclosing, scope.tables = scope.tables, Tables(scope, scope.tables)
                    await scope.tables.inspect_step(local)
                    scope.tables.watch(local)
                    local.record_writes(scope.effects[-1])
                    if enclosing is not None:
                        self._note_tables = functools.partial(enclosing.note_commit, scope.tables)
                elif self.is_delivered:
                    local.count_driver_writes()
                is_try = self._call.op == "try"  # which its cancel undoes
                if not is_try and scope.tx is not None and scope.tx._mode != "TCC":
                    self._record_commit = check_inner_block("the connection of a guard or message")
                if handler is not None and local.source is not None and self._call.op in ongoing:
                    earlier_writes = await local.count_writes()
            elif verdict not in REFUSALS:
                earlier_writes = await local.count_writes()
                await local.database.begin_discarding()
                local.count_driver_writes()
            try:
                with scope:
                    if overwrites := verdict == "RUN" and await self._watch_overwrites(handler, outer):
                        await overwrites.lock_rows(local)
                    yield reported
                    await local.flush()
                    if overwrites:
                        await overwrites.check()
                    await scope.check_servers()
            except BaseException as error:
                self._may_have_escaped = local.is_autocommitting()
                scope.abandoned += local.list_handles()
                if verdict == "RUN" and isinstance(error, Exception) and not self._may_have_escaped:
                    await self._check_early_end(error)
                if isinstance(error, ExceptionGroup) and all(isinstance(one, Refused) for one in error.exceptions):
                    self._is_refused = classify_exception(error.exceptions[0]) == "FAILURE"
                    raise error.exceptions[0] from error  # of a TaskGroup; a framework would respond with 500
                self._is_refused = classify_exception(error) == "FAILURE"
                raise
            if scope.failure:
                raise Error("CONFLICT", scope.failure)
            if local.markers is not None:
                await local.markers.check()
            self._has_written = earlier_writes is not None and await local.count_writes() > earlier_writes
            local.runs_hooks = verdict == "RUN" or not self._has_written  # they would announce discarded work
            may_have_written = local.may_have_written()
            is_repeated = verdict == "DUPLICATE" and self.is_delivered and not scope.has_declared_work
            if is_repeated and (has_work(scope) or local.has_driver_writes()):
                warn_once(DISCARDED)
            if verdict == "RUN" and self.is_delivered and (report := await self._find_missed_rows(scope)):
                report() if handler is None else handler.doubt_success(report)
            await self._finish(verdict)
            if verdict == "RUN":
                if cause := explain_no_write(scope, local.owner):
                    await self._judge_no_write(scope, cause, may_have_written, handler)
                elif self.expects_change and not may_have_written and has_only_counted_writes(scope, local.owner):
                    warn_once(NO_ROW)
                check_losses(scope)
            if self._before_commit is not None and verdict == "RUN":
                await self._before_commit()
            if handler is not None and verdict == "RUN":
                await self._await_response(handler)
            else:
                self._report_idleness()

    async def _watch_overwrites(self, handler: Handler | None, outer: Scope | None) -> RepeatableOverwrites | None:
        """Return the watch if it may fail the call.  Otherwise it warns: a try is not repeated, a consumer's failure
        may drop its message, and an action that commits before its response may rely on a lock of the application."""
        op, local = self._call.op, self._local
        if not self.is_delivered or not local.has_framework:
            return None
        if op in ("compensate", "cancel", "confirm") or (op == "action" and handler):
            overwrites: Overwrites = RepeatableOverwrites(self._call.xid, self._call.branch)
        else:
            overwrites = Overwrites(await list_views(local) if local.database.KINDS else (), LOST_IN_BLOCK)
        local.watch_overwrites(overwrites)
        overwrites.loaded_earlier = outer.loaded if isinstance(outer, HandlerScope) else early_loads.get() or {}
        return overwrites if isinstance(overwrites, RepeatableOverwrites) else None

    async def _find_missed_rows(self, scope: Block) -> Callable[[], None] | None:
        """Return what reports them.  Call it before the guard's own writes."""
        local = self._local
        if has_work(scope) or local.driver_writes:
            if not scope.has_declared_work and any(one.kind == "write" and one.is_undone for one in scope.effects[-1]):
                return functools.partial(warn_once, PARTLY_UNDONE)
            return local.report_missed_rows if local.missed else None
        if scope.has_declared_work or local.before_commit:
            return None
        if FIRST_STATES[self._call.op] != TRIED:
            message, is_empty = IDLE_CALLBACK.format(self._call.op), local.has_driver_miss
            if not is_empty and self._call.op != "confirm" and not scope.called_service:  # which may have no work
                message = NO_UNDO.format(self._call.op)
                is_empty = not local.has_statements if local.has_framework else await local.has_only_read()
        elif local.has_framework:  # `_judge_no_write()` reports the others
            message, is_empty = EMPTY_DELIVERY, not local.parent and not local.has_hidden_write
        else:
            message = NO_CHANGE if local.parent else EMPTY_DELIVERY
            is_empty = local.has_driver_miss or await local.has_only_read()
        return functools.partial(warn_once, message) if is_empty else None

    async def _judge_no_write(self, scope: Block, cause: NoWrite, is_hidden: bool, handler: Handler | None) -> None:
        """No statement has reported a write that remains.  With `is_hidden`, a query may have made one."""
        local = self._local
        is_due = bool(local.parent) and not (scope.has_declared_work or has_work(scope) or local.before_commit)
        if is_hidden:
            if is_due and self.expects_change and local.has_hidden_write and await local.database.has_no_changes():
                warn = functools.partial(warn_once, NO_ROW)
                warn() if handler is None else handler.doubt_success(warn)
        elif cause != "none" and handler and handler.is_declared and local.source is not None and handler.can_hold():
            self._idleness = NO_WRITE
        else:
            self.report_no_write(scope, cause)
            self._idleness = NO_CHANGE if cause == "none" and self.is_delivered and is_due else ""
            is_idle = local.has_statements and not (scope.has_declared_work or has_work(scope) or local.before_commit)
            if cause == "none" and self.is_delivered and FIRST_STATES[self._call.op] != TRIED and is_idle:
                warn = functools.partial(warn_once, IDLE_CALLBACK.format(self._call.op))
                warn() if handler is None else handler.doubt_success(warn)

    def _report_idleness(self) -> None:
        if self._idleness:
            warn_or_refuse(None if self.is_committed else self._scope, self._idleness, is_due=True)

    @contextlib.contextmanager
    def _watch_hooks(self) -> Iterator[None]:
        """They run only after a commit, so their writes are not those of the handler."""
        outer = current.get()
        current.set(Scope(outer) if isinstance(outer, HandlerScope) else outer)
        try:
            yield
        except Exception:
            if self.is_committed and self.is_delivered and self._scope is not None:
                log.error(FAILED_HOOK, self._call.branch, self._call.xid)
                if self._scope.refuses_all and not self._call.branch.startswith("consumer:"):
                    self.stop_branch()
            raise
        finally:
            current.set(outer)

    def stop_branch(self) -> None:
        """Its next call in this process makes it unfinished."""
        if len(contradicted) < CONTRADICTED_MAX:
            contradicted[self._table, make_scoped_key(self._call), self._call.branch] = None

    async def _check_early_end(self, error: Exception) -> None:
        """After a rollback that the library has not seen, such as one in SQL, later work may have been committed."""
        database = self._local.database
        if database.is_rollback_only or not self._local.is_active() or database.may_have_aborted(error):
            return
        if database.is_idle() and not database.can_replace_methods():  # most likely by the driver's rollback()
            if database.has_continued():
                database.has_kept_writes = True
            else:
                warn_once(ENDED_EARLY)
            return
        with contextlib.suppress(Exception):  # PostgreSQL's transaction has failed, but not ended
            database.has_kept_writes |= not await self._rows.is_unchanged()

    async def _finish(self, verdict: str) -> None:
        database = self._local.database
        if verdict in REFUSALS or (verdict != "RUN" and await database.end_discarding()):
            return
        if verdict != "RUN":
            warn_once(NOT_DISCARDED)
        has_transaction = await database.has_transaction()
        if not await finish_rows(self._local, self._rows):
            self._may_have_escaped = not has_transaction
            raise Error("CONFLICT", ENDED)

    async def _note_commit(self, on_commit: Callable[[], Awaitable[object]] | None) -> None:
        self.is_committed = True
        self._hold.close()
        self._record_commit()
        self._note_tables()
        if on_commit is not None:
            await on_commit()

    async def _flag_escape(self) -> None:
        if self._scope is None or self.is_committed:
            return
        self._scope.has_failed = True
        if self._scope.called_service and self.is_delivered and FIRST_STATES[self._call.op] == TRIED:
            warn_once(SENT_REQUEST.format(self._scope.called_service))
        if self._local.database.has_kept_writes:
            self._scope.tolerate_write(KEPT)
        if outside_write := self._flags_outside_writes and self._scope.outside_write:
            log.error("branch %r of %r has failed, but %s", self._call.branch, self._call.xid, outside_write)
        if self._may_have_escaped or (outside_write and (self._scope.has_routed_write or self._scope.is_strict)):
            with shield():
                await enter_alone(self._local.handle, self._table, self._call)
        elif self._is_refused and self._local.parent and self._call.op == "action":
            await self._check_rollback()

    async def _check_rollback(self) -> None:
        """A refused action is not repeated and may have no compensation, so nothing else would find an early commit."""
        local = self._local
        if local.has_framework and not local.database.may_have_committed:  # spares a framework's listeners
            return
        if local.source is None and local.database.is_closed():  # as it may be in each repetition
            return
        try:
            with shield():
                async with run_alone(local.handle) as database:
                    state = await self._rows.find_unfinished(database)
        except Exception as error:
            if is_missing_table(error):  # the rollback has reset a tenant's schema
                return
            raise
        if state is not None:
            raise self._rows.describe_unfinished(state)

    async def _await_response(self, handler: Handler) -> None:
        if handler.result in ("FAILURE", "ERROR"):  # the block was that of a dependency
            await self._end(self._stack, handler, handler.result)
            return
        can_hold = self._local.source is not None and handler.can_hold()
        if can_hold and (handler.is_declared or self._is_strict or is_left_by_return()):
            self._may_be_partial = self._has_written and is_left_by_return()
            await self._local.hold()
            self._hold.enter_context(announce_hold(self._local.source, handler))
            end = functools.partial(self._end, self._stack.pop_all(), handler)
            handler.hold(HeldBlock(self._local.source, is_blocking.get(), end, self._local.can_end_hold))
        else:
            if self._is_strict and self._local.source is None:
                warn_once(NOT_HELD)
            handler_returns = is_left_by_return()
            handler.doubt_success(self._report_idleness)
            await self._stack.aclose()
            handler.expect_success(functools.partial(self._report_contradiction, handler, False, handler_returns))

    async def _end(
        self, stack: contextlib.AsyncExitStack[bool | None], handler: Handler, result: Result | None
    ) -> None:
        if result == "ONGOING":  # it may also mean that nothing was done.  Without a count, the call is repeated
            ongoing.add(self._call.op)
        with contextlib.suppress(UnsuccessfulResponse):
            async with stack:
                self._is_refused = result == "FAILURE"
                if result in ("FAILURE", "ERROR") or (result == "ONGOING" and not self._has_written):
                    raise UnsuccessfulResponse
                if result == "ONGOING" and self._may_be_partial:
                    warn_once(PARTIAL)
                if not await self._local.resume():
                    handler.doubt_success(self._report_idleness)
                elif not await finish_rows(self._local, self._rows):
                    raise Error("CONFLICT", ENDED)
        if result is None:
            handler.expect_success(functools.partial(self._report_contradiction, handler, True, False))

    def defer_failure(self, error: Error, handler: Handler) -> bool:
        """A block that has caught an SQL error may be returning a refusal, which its rollback makes true."""

        async def check_response(result: Result | None) -> None:
            if result not in ("FAILURE", "ERROR"):
                raise error

        is_undone = ENDED in str(error) and not self.is_committed and not self._may_have_escaped
        if is_deferred := is_undone and handler.can_hold() and is_left_by_return():
            handler.hold(HeldBlock(error, is_blocking.get(), check_response, lambda: False))
        return is_deferred

    def report_refusal(self, handler: Handler) -> None:
        """The final response refuses the call."""
        if handler.result == "SUCCESS":
            handler.result = "FAILURE"
            self._report_contradiction(handler, False, False)

    def _report_contradiction(self, handler: Handler, has_continued: bool, has_returned: bool) -> None:
        """An error that arose after the block is correct if the block has done its work."""
        log.error(
            "branch %r of %r has committed its guard row, and then responded with an error: to refuse a call on this "
            "connection, raise assent.Refused inside the block",
            self._call.branch,
            self._call.xid,
        )
        may_be_from_block = handler.has_returned and not has_continued
        is_suspect = handler.result == "FAILURE" or may_be_from_block
        if is_suspect and (has_returned or has_continued or self._is_strict):
            self.stop_branch()


def run_guarded(
    local: Local, table: str, call: Call, on_commit: Callable[[], Awaitable[object]] | None = None
) -> contextlib.AbstractAsyncContextManager[str]:
    """For the sender of a message, which promises nothing about other databases."""

    def report(scope: Block, cause: NoWrite) -> None:
        report_no_write(scope, cause)
        if cause == "none" and not scope.has_declared_work and not has_work(scope):
            warn_once(NO_WRITE_FOR_MESSAGE)

    block = GuardedBlock(local, table, call, flags_outside_writes=False)
    block.report_no_write = report
    return block.run(on_commit, is_strict=False, handler=None)


async def record_contradiction(connection: object, table: str, call: Call) -> None:
    """When the handler responded, the guard no longer had a connection.  The branch's next call brings one."""
    if contradicted and (key := (table, make_scoped_key(call), call.branch)) in contradicted:
        async with run_alone(connection) as database:
            await Rows(database, table, call).mark_unfinished()
        contradicted.pop(key, None)


def parse_key(key: str | bytes) -> bytes:
    """Read a key file's content as the nodes do (common/secret_file.h)."""
    data = key.encode() if isinstance(key, str) else key
    if re.fullmatch(UTF16_ASCII, data):
        data = data.decode("utf-16").encode()
    is_text = re.fullmatch(UTF8_TEXT, data)
    data = data.removeprefix(codecs.BOM_UTF8).rstrip(b"\r\n") if is_text else data.removesuffix(b"\n")
    if len(data) < KEY_BYTES_MIN:
        raise ValueError(f"a key has at least {KEY_BYTES_MIN} bytes")
    return data


def find_message_id(headers: Headers) -> object:
    named = dict(headers or {})
    return next((one for name, one in named.items() if str(name).lower() == "assent-message-id"), named.get("id"))


def parse_delivery(found: object, consumer: str) -> Call:
    """A broker's message counts as an action whose xid is its id."""
    text = found.decode() if isinstance(found, bytes) else found
    if not isinstance(text, str):
        raise ValueError("the message has no header `id` or `Assent-Message-Id`, which would reveal a repetition")
    if text in ("None", "null", "undefined"):
        warn_once(f"a message has the id {text!r}, so all later ones with that id are skipped: give each its own")
    for name, value, limit in ("the header `id`", text, ID_BYTES_MAX), ("consumer", consumer, ID_BYTES_MAX - 9):
        if not 0 < len(value.encode()) <= limit or re.search(r"[\x00-\x1f\x7f]", value):
            raise ValueError(f"{name} needs 1 to {limit} bytes without control characters")
    return Call(xid=text, branch=f"consumer:{consumer}", op="action")


class BaseGuard:
    def __init__(
        self, *, key: str | bytes | Sequence[str | bytes] | None, table: str = GUARD_TABLE, strict: Strict = False
    ) -> None:
        """key     the content of the nodes' `branch-secret` file, or several of them.  None accepts unsigned calls.
        strict  refuse a write through another alias or engine inside a block, unless `outside()` declares it,
                and stop a branch whose handler responds with an error after its commit.
                "all" also refuses the work that otherwise causes a warning
        """
        self._strict = check_strict(strict)
        self._is_strict = bool(strict)
        keys = [key] if isinstance(key, str | bytes) else key
        if keys is not None and not keys:
            raise ValueError("the list of keys is empty: pass key=None to accept unsigned calls")
        self._keys = [parse_key(one) for one in keys or ()]
        self._table = check_table_name(table)


class AsyncGuard(BaseGuard):
    """`Guard` for asyncio."""

    async def create_table(self, connection: object) -> None:
        """Create the table of guard rows unless it exists."""
        local = await open_local(connection)
        async with run_transaction(local):
            await local.database.create_guard_table(self._table)

    @make_context
    async def enter(self, connection: object, request: Request) -> AsyncIterator[Call]:
        """Verify the request and run the block in one local transaction with its guard rows.

        Raises `Refused` instead of running the block if the call is unsigned, malformed or late.  An exception from
        the block rolls back, and the writes of a call that is not the first are discarded.

        `connection` may be a function that opens a driver's connection.  The block finds it in `call.connection`.
        """

        async def note_commit() -> None:
            if verdict not in REFUSALS:
                uncommitted.pop(source, None)
            if verdict == "RUN" and handler is not None:
                request._response.committed.append(functools.partial(block.report_refusal, handler))

        uncommitted, handler, outer = request._response.uncommitted, current_handler.get(), current.get()
        request._response.has_block = True
        uncommitted[None] = self._is_strict  # until the database is known
        if handler is not None and handler.result == "SUCCESS":
            warn_once(AFTER_RESPONSE)
            if self._is_strict and handler.status != 202:
                raise Error("CONFLICT", AFTER_RESPONSE)
        elif handler is None and request._response.has_succeeded:  # as in Flask's stream
            warn_once(AFTER_RESPONSE)
        if self._keys:
            verify_signature(request, self._keys)
        call = parse_call(request)
        if call.op not in FIRST_STATES:
            raise Refused(f"the guard does not know the operation {call.op!r}", 400)
        if of_call := get_handler_scope():
            of_call.note_block(self._strict == "all")
        await record_contradiction(connection, self._table, call)
        request._open_blocks.append(call)
        returning: GuardedBlock | None = None  # whose body has ended without an exception
        try:
            local = await open_local(connection)
            block, source = GuardedBlock(local, self._table, call), local.source or type(local.database)
            block.is_delivered = True
            uncommitted[source] = uncommitted.pop(None, self._is_strict)  # it replaces an earlier attempt
            async with block.run(note_commit, self._strict, handler) as verdict:
                compare_request(call, verdict, request.target)
                if verdict == "EMPTY" and read_headers(request).get("action") == "SUCCESS":
                    warn_once(NO_ACTION.format(call.branch))
                elif verdict == "EMPTY" and call.op == "cancel" and HandlerScope.has_unguarded_try:
                    warn_once(UNGUARDED_TRY)
                elif verdict == "NO_TRY":
                    warn_once(NO_TRY)
                elif verdict == "ABORTED":
                    await check_sender(local, self._table)
                if handler is None and (outer is None or not outer.is_deliberate):
                    note_entry(call, verdict)
                if verdict == "DUPLICATE":  # an earlier call has committed
                    uncommitted.pop(source, None)
                    # Without a handler, a test may be repeating the call with the same object.
                    is_second = request._response.first_blocks.get((self._table, source), self) is handler
                    if is_second and (outer is None or not outer.is_deliberate):
                        if (scope := current.get()) and scope.refuses_all:  # or a repetition would succeed
                            block.stop_branch()
                        warn_or_refuse(scope, SECOND_BLOCK, is_due=True)
                if verdict not in REFUSALS:
                    opened = local.database.connection if is_connector(connection) else connection
                    yield dataclasses.replace(call, first=verdict == "RUN", connection=opened)
                    returning = block if verdict == "RUN" else None
            if verdict == "RUN":
                request._response.first_blocks[self._table, source] = handler
        except Error as error:
            if handler is None or returning is None or not returning.defer_failure(error, handler):
                raise
        finally:
            request._open_blocks.pop()
        if verdict in REFUSALS:  # only after the commit: the rows may bar a later call
            raise Refused(f"{verdict}: {REFUSALS[verdict]}")

    @make_context
    async def consume(self, connection: object, headers: Headers, *, consumer: str) -> AsyncIterator[bool]:
        """Run the block in one local transaction with the record that `consumer` has handled a broker's message.

        Yields True for the first delivery of the message's `id`; do the work only then.  Acknowledge after the block.
        """
        if is_connector(connection):
            raise TypeError("consume() takes a connection, not a function that opens one")
        call = parse_delivery(header := find_message_id(headers), consumer)
        block = GuardedBlock(local := await open_local(connection), self._table, call)
        block.is_delivered = True
        check_name(consumer)
        check_consumer(local)
        is_unfinished.set(True)
        outcome = find_outcome()
        async with block.run(None, self._strict, None) as verdict:
            if verdict in REFUSALS:
                raise Error("CORRUPT", f"the guard row of the message {call.xid} is not that of a delivery")
            note_entry(call, verdict, header)
            early_loads.set({})
            yield verdict == "RUN"
        is_unfinished.set(False)
        if verdict == "RUN" and is_left_by_return():
            outcome.note_commit(OF_DELIVERY)
        watch_consumer(local, verdict == "RUN")


class Guard(BaseGuard):
    """Makes a participant idempotent, and admits only calls that the nodes have signed.  Threads may share it."""

    create_table = make_blocking(AsyncGuard.create_table)
    enter = make_blocking_context(AsyncGuard.enter)
    consume = make_blocking_context(AsyncGuard.consume)
