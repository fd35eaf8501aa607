"""One local transaction with the guard rows of a call, which the guard, declared steps and messages share."""

import contextlib
import dataclasses
import functools
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator

from .._base.blocking import is_blocking, shield
from .._base.call import Call, make_scoped_key
from .._base.handler import Handler, HeldBlock, Result, UnsuccessfulResponse, classify_exception, is_left_by_return
from .._base.handler_scope import HandlerScope
from .._base.scope import (
    Block,
    HookScope,
    Scope,
    Strict,
    current,
    enter_scope,
    get_transaction,
    log,
    report_doubt,
    warn_once,
    warn_or_refuse,
)
from .._databases.database import ENDED, Database
from .._databases.enclosing import check_inner_block
from .._databases.foreign import read_error_code
from .._databases.local import Local, open_local
from .._databases.mysql import ABORTING_ERRORS
from .._databases.overwrites import LOST_IN_BLOCK, Overwrites, RepeatableOverwrites
from .._databases.rows import FIRST_STATES, TRIED, Rows
from .._databases.savepoints import (
    Markers,
    NoWrite,
    check_losses,
    ends_with_failure,
    explain_no_write,
    has_only_counted_writes,
    has_work,
)
from .._diagnostics.call_notes import (
    CHECKSUM,
    HAS_HOOKS,
    HAS_REQUEST,
    admit_record,
    compare_effects,
    read_note,
    write_note,
)
from .._diagnostics.call_sites import OTHER_CONSUMER, compare_operations, early_loads
from .._diagnostics.unseen_writes import Tables, check_deferred_triggers, list_views
from .._errors import Error, Refused, add_note
from .._steps.databases import is_missing_table
from .held_blocks import announce_hold, await_held_blocks

CONTRADICTED_MAX = 10_000
MYSQL_VIOLATIONS = 1048, 1062, 1451, 1452, 3819, 4025
VIOLATED = (
    "after 500, the coordinator repeats this call, and its transaction waits: to refuse the call, catch the violation "
    "and raise assent.Refused.  A deferred constraint, such as a foreign key of Django, may fail only after the "
    "handler has returned, so check it in the block"
)
MUST_SUCCEED = (
    "a handler has refused a {}, which must succeed, so the coordinator repeats it, and its transaction waits: refuse "
    "only in a saga's action or a try"
)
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
NOT_FIRST = (
    "this call is a repetition, or the compensation of work that has not committed: work only if it is the first"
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
ABORTED = (
    "a deadlock or conflict has rolled back the entire local transaction, so no retry within it can succeed: let that "
    "error pass, and repeat the entire transaction"
)
CLOSED_EARLY = (
    "a guarded action has lost or closed its connection and then refused.  If it has committed work first, that work "
    "stays unnoticed: close the connection after the block"
)
ENDED_LATER = (
    "the transaction of a guarded block waits for the response, and a later rollback or SQL error on its "
    "connection has ended it: do later work on another connection"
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
FAILED_LAST = (
    "the last statement of a guarded block has failed, but its earlier writes commit, and the call counts as done: "
    "raise assent.Refused or let the exception pass, or make an attempt that may fail in assent.outside()"
)
SENT_REQUEST = (
    "a guarded block has sent a request to {} and then failed.  Nothing undoes that request, and a repetition sends it "
    "again: use the outbox or a branch of its own, or send an idempotent request in assent.outside()"
)
REQUEST_OF_STEP = (
    "a step sends a request to {} that does not join.  If the step fails or its process dies after that request, no "
    "compensation runs: set always_compensate, or send a request that changes nothing in assent.outside()"
)
NOT_JOINED = (
    "a guarded action or try has sent a request to a listed service.  A guarded block is no global transaction, so no "
    "rollback undoes that request: use a declared step or a branch of its own.  If the compensation undoes it, send it "
    "in assent.outside()"
)
FAILED_HOOK = (
    "a hook of branch %r of %r has failed after the commit, and a repeated call skips that hook and the later ones: "
    "write in the block itself, or send a message for an effect that must not be lost"
)

# The branches whose handler has denied its committed work, by table, key and branch, until their rows say so.
contradicted: dict[tuple[str, str, str], None] = {}
# The operations to which a handler has responded with ONGOING.  Only for these is it worth counting the writes.
ongoing: set[str] = set()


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


async def enter_alone(connection: object, table: str, call: Call) -> str:
    async with run_alone(connection) as database:
        await database.limit_lock_wait()
        return await Rows(database, table, call).enter()


async def query_outcome(connection: object, table: str, call: Call) -> str:
    """Return COMMITTED, or bar the call's local transaction and return ABORTED."""
    return await enter_alone(connection, table, dataclasses.replace(call, op="query"))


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
    checksum = 0  # of a consumer's functions, or of the request if the block has not read its operation
    is_committed = False
    _may_be_partial = False  # a `return` has left it after a write
    _is_refused = _is_held = False
    _row_time: object = None  # of the guard row before the rollback of a refusal, if it is known
    is_message = False  # its action cannot be refused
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
            self._stack.enter_context(self._explain_failure(isinstance(outer, HandlerScope) and outer.may_refuse))
            self._stack.enter_context(self._hold)
            self._stack.push_async_callback(self._flag_escape)
            await self._stack.enter_async_context(
                run_transaction(local, functools.partial(self._note_commit, on_commit), self._watch_hooks)
            )
            self._stack.push(self._check_doubts)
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
                local.undone_xid = self._call.xid if self._call.op in ("compensate", "cancel") else ""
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
                    if local.overwrites:
                        await local.overwrites.report_updates(local.database)
                    await scope.check_servers()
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
            if scope.failure:
                raise Error("CONFLICT", scope.failure)
            if local.markers is not None:
                await local.markers.check()
            self._has_written = earlier_writes is not None and await local.count_writes() > earlier_writes
            local.runs_hooks = verdict == "RUN" or not self._has_written  # they would announce discarded work
            may_have_written = local.may_have_written()
            has_write = has_work(scope) or local.has_driver_writes() or (may_have_written and local.has_framework)
            is_repeated = verdict == "DUPLICATE" and self.is_delivered and not scope.has_declared_work
            if is_repeated and (has_work(scope) or local.has_driver_writes()):
                warn_once(DISCARDED)
            if verdict == "RUN" and self.is_delivered and (report := await self._find_missed_rows(scope)):
                self._doubt_success(scope, handler, report)
            await self._finish(verdict)
            if verdict == "RUN":
                if cause := explain_no_write(scope, local.owner):
                    await self._judge_no_write(scope, cause, may_have_written, handler)
                elif self.expects_change and not may_have_written and has_only_counted_writes(scope, local.owner):
                    scope.doubts.add(NO_ROW)
                check_losses(scope)
            with local._translate_errors(), scope.doubts.collect():
                if self._call.branch.startswith("consumer:"):
                    await self._check_consumer(verdict)
                elif verdict == "RUN" and self.is_delivered and not self.is_message:
                    await self._check_effects(scope)
            if self._before_commit is not None and verdict == "RUN":
                await self._before_commit()
            if handler is not None and verdict == "RUN":
                await self._await_response(handler, has_write)
            else:
                self._report_idleness()

    def _check_doubts(self, kind: object, error: object, traceback: object) -> None:
        """The commit follows, also if it has waited for the response."""
        if kind is None and self._scope is not None:
            self._scope.check_doubts()

    @staticmethod
    def _doubt_success(scope: Block, handler: Handler | None, report: Callable[[], None]) -> None:
        report = scope.doubts.collect()(report)
        report() if handler is None else handler.doubt_success(report)

    @contextlib.contextmanager
    def _explain_failure(self, may_refuse: bool) -> Iterator[None]:
        """Surrounds the transaction, with its commit after the handler."""
        try:
            yield
        except Exception as error:
            if self._is_refused and self.is_message:
                warn_once(MUST_SUCCEED.format("message"))
            elif self._is_refused and self.is_delivered and FIRST_STATES.get(self._call.op, TRIED) != TRIED:
                warn_once(MUST_SUCCEED.format(self._call.op))
            code = read_error_code(getattr(error, "orig", None) or error)
            if may_refuse and (code in MYSQL_VIOLATIONS or str(code).startswith(("23", "SQLITE_CONSTRAINT"))):
                add_note(error, VIOLATED)  # the handler may still turn it into a refusal
            raise

    async def _watch_overwrites(self, handler: Handler | None, outer: Scope | None) -> RepeatableOverwrites | None:
        """Return the watch if it may fail the call.  Otherwise it warns: a try is not repeated, a consumer's failure
        may drop its message, and an action that commits before its response may rely on a lock of the application."""
        op, local = self._call.op, self._local
        if not self.is_delivered or not local.has_framework:
            return None
        if op in ("compensate", "cancel", "confirm") or (op == "action" and handler):
            overwrites: Overwrites = RepeatableOverwrites(self._call.xid, self._call.branch)
        else:
            overwrites = Overwrites(await list_views(local), LOST_IN_BLOCK)
        local.watch_overwrites(overwrites)
        overwrites.loaded_earlier = outer.loaded if isinstance(outer, HandlerScope) else early_loads.get() or {}
        return overwrites if isinstance(overwrites, RepeatableOverwrites) else None

    async def _find_missed_rows(self, scope: Block) -> Callable[[], None] | None:
        """Return what reports them.  Call it before the guard's own writes."""
        local = self._local
        if has_work(scope) or local.driver_writes:
            if not scope.has_declared_work and any(one.kind == "write" and one.is_undone for one in scope.effects[-1]):
                return functools.partial(report_doubt, PARTLY_UNDONE)
            if not (scope.has_declared_work or local.missed) and ends_with_failure(scope):
                return functools.partial(report_doubt, FAILED_LAST)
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
        return functools.partial(report_doubt, message) if is_empty else None

    async def _judge_no_write(self, scope: Block, cause: NoWrite, is_hidden: bool, handler: Handler | None) -> None:
        """No statement has reported a write that remains.  With `is_hidden`, a query may have made one."""
        local = self._local
        is_due = bool(local.parent) and not (scope.has_declared_work or has_work(scope) or local.before_commit)
        if is_hidden:
            if is_due and self.expects_change and local.has_hidden_write and await local.database.has_no_changes():
                self._doubt_success(scope, handler, functools.partial(report_doubt, NO_ROW))
        elif cause != "none" and handler and handler.is_declared and local.source is not None and handler.can_hold():
            self._idleness = NO_WRITE
        else:
            self.report_no_write(scope, cause)
            self._idleness = NO_CHANGE if cause == "none" and self.is_delivered and is_due else ""
            is_idle = local.has_statements and not (scope.has_declared_work or has_work(scope) or local.before_commit)
            if cause == "none" and self.is_delivered and FIRST_STATES[self._call.op] != TRIED and is_idle:
                message = IDLE_CALLBACK.format(self._call.op)
                self._doubt_success(scope, handler, functools.partial(report_doubt, message))

    async def _check_consumer(self, verdict: str) -> None:
        database, call = self._local.database, self._call
        if self.checksum and verdict == "RUN" and admit_record(self.checksum):
            await write_note(database, self._table, call, self.checksum)
        is_unknown = self.checksum and verdict == "DUPLICATE"
        if is_unknown and await read_note(database, self._table, call) not in (0, self.checksum):
            warn_once(OTHER_CONSUMER.format(call.branch))

    async def _check_effects(self, scope: Block) -> None:
        """Those outside the database.  A compensation may also undo them with a message, or in `outside()`."""
        local, call = self._local, self._call
        effects = HAS_REQUEST * bool(scope.called_service) | HAS_HOOKS * local.has_hooks()
        if local.undone_xid:
            note = await read_note(local.database, self._table, call)
            if self.checksum:
                compare_operations(call, self.checksum, note & CHECKSUM)
            if not (scope.has_declared_work or local.before_commit):
                compare_effects("a guarded action or try", note, effects)
        elif local.parent and scope.has_called_listed:
            warn_once(NOT_JOINED)
        elif local.parent and (
            effects or (self.checksum and (call.token or call.incarnation) and admit_record(call.op))
        ):
            await write_note(local.database, self._table, call, effects | self.checksum)

    def _report_idleness(self) -> None:
        if self._idleness:
            warn_or_refuse(None if self.is_committed else self._scope, self._idleness, is_due=True)

    @contextlib.contextmanager
    def _watch_hooks(self) -> Iterator[None]:
        """They run only after a commit, so their writes are not those of the handler."""
        outer = current.get()
        if self.is_committed and self.is_delivered and (outer is None or isinstance(outer, HandlerScope)):
            outer = HookScope(outer)
        try:
            with enter_scope(Scope(outer) if isinstance(outer, HandlerScope) else outer):
                yield
        except Exception:
            if self.is_committed and self.is_delivered and self._scope is not None:
                log.error(FAILED_HOOK, self._call.branch, self._call.xid)
                if self._scope.refuses_all and not self._call.branch.startswith("consumer:"):
                    self.stop_branch()
            raise

    def stop_branch(self) -> None:
        """Its next call in this process makes it unfinished."""
        if len(contradicted) < CONTRADICTED_MAX:
            contradicted[self._table, make_scoped_key(self._call), self._call.branch] = None

    async def _check_early_end(self, error: Exception) -> None:
        """After a rollback that the library has not seen, such as one in SQL, later work may have been committed."""
        database = self._local.database
        if database.has_aborted and (read_error_code(error.__cause__ or error),) not in ABORTING_ERRORS:
            add_note(error, ABORTED)
        if database.is_rollback_only or not self._local.is_active() or database.may_have_aborted(error):
            return
        if database.is_idle() and not database.can_replace_methods():  # most likely by the driver's rollback()
            if database.has_continued():
                database.has_kept_writes = True
            else:
                warn_once(ENDED_EARLY)
            return
        with contextlib.suppress(Exception):  # PostgreSQL's transaction has failed, but not ended
            database.has_kept_writes |= not (await self._rows.is_unchanged() or await database.has_only_aborted())

    async def _finish(self, verdict: str) -> None:
        database = self._local.database
        if verdict in REFUSALS or (verdict != "RUN" and await database.end_discarding()):
            return
        if verdict != "RUN":
            warn_once(NOT_DISCARDED)
        has_transaction = await database.has_transaction()
        if not await finish_rows(self._local, self._rows):
            self._may_have_escaped = not has_transaction and not await database.has_only_aborted()
            raise Error("CONFLICT", f"{ENDED}; {ABORTED}" if database.has_aborted else ENDED)

    async def _note_commit(self, on_commit: Callable[[], Awaitable[object]] | None) -> None:
        self.is_committed = True
        self._hold.close()
        self._record_commit()
        self._note_tables()
        if on_commit is not None:
            await on_commit()

    async def _flag_escape(self) -> None:
        if self._scope is not None and self._scope.called_service and self.register and not self.keeps_empty_work:
            warn_once(REQUEST_OF_STEP.format(self._scope.called_service))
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
        if local.source is None and local.database.is_closed() and not local.database.may_have_committed:
            warn_once(CLOSED_EARLY)  # it may be closed in each repetition
            return
        try:
            with shield():
                async with run_alone(local.handle) as database:
                    state, time = await self._rows.read_version(database)
                    is_own = self._is_held and local.database.may_have_committed and self._row_time in (None, time)
                    if state == TRIED and is_own:  # and not that of a repetition, which may have waited for its lock
                        await Rows(database, self._table, self._call).mark_unfinished()
                        state = -TRIED
        except Exception as error:
            if is_missing_table(error):  # the rollback has reset a tenant's schema
                return
            raise
        if state < 0:
            raise self._rows.describe_unfinished(state)

    async def _await_response(self, handler: Handler, has_write: bool) -> None:
        counts_writes = self._local.has_framework and self._local.source is not None
        if handler.result in ("FAILURE", "ERROR") or (handler.result == "ONGOING" and counts_writes):
            self._may_be_partial = True  # the block was that of a dependency
            await self._end(self._stack, handler, handler.result)
            return
        can_hold = self._local.source is not None and handler.can_hold()
        if can_hold and (handler.is_declared or self._is_strict or is_left_by_return()):
            self._may_be_partial = self._has_written and is_left_by_return()
            self._is_held = True
            await self._local.hold()
            self._hold.enter_context(announce_hold(self._local.source, handler))
            end = functools.partial(self._end, self._stack.pop_all(), handler)
            handler.hold(HeldBlock(self._local.source, is_blocking.get(), end, self._local.can_end_hold, has_write))
        else:
            if self._is_strict and self._local.source is None:
                warn_once(NOT_HELD)
            handler_returns = is_left_by_return()
            handler.doubt_success(self._report_idleness)
            await self._stack.aclose()
            if handler_returns or handler.result is not None:
                handler.doubt_ongoing()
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
                    await self._note_own_row()
                    raise UnsuccessfulResponse
                if result == "ONGOING" and self._may_be_partial:
                    handler.doubt_ongoing()
                if not (has_continued := await self._local.resume()):
                    handler.doubt_success(self._report_idleness)
                if self._local.may_have_ended():
                    await self._check_held_rows()
                if has_continued:
                    await check_deferred_triggers(self._local)
        if result is None:
            handler.expect_success(functools.partial(self._report_contradiction, handler, True, False))

    async def _note_own_row(self) -> None:
        """If the rollback leaves this version of the row, the handler has committed.  Not every driver shows that."""
        database = self._local.database
        if self._is_refused and self._is_held and self._call.op == "action" and self._local.may_have_ended():
            database.may_have_committed = True
            with contextlib.suppress(Exception):  # its transaction has failed, or it is closed
                state, self._row_time = await self._rows.read_version(database)
                database.may_have_committed = state != 0

    async def _check_held_rows(self) -> None:
        database, cause = self._local.database, None
        try:
            if await self._rows.is_unchanged():
                return
        except Exception as error:
            if database.is_closed():
                raise
            cause = error
            with contextlib.suppress(Exception):  # a later transaction may have failed, after the handler's commit
                await database.execute("rollback")
                if await self._rows.is_unchanged():
                    return
        raise Error("CONFLICT", HIDDEN_TABLE if cause and is_missing_table(cause) else ENDED_LATER) from cause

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
