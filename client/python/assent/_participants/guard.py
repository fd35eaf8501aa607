"""The participant's side: signature verification and the guard, around one local transaction."""

import codecs
import dataclasses
import functools
import re
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence

from .._base.blocking import make_blocking, make_blocking_context
from .._base.call import ID_BYTES_MAX, Call, Request, parse_call, read_headers, unread_ops, verify_signature
from .._base.handler import current_handler, is_left_by_return
from .._base.handler_scope import HandlerScope, get_handler_scope
from .._base.scope import LEVELS, Strict, check_strict, current, install_fastapi_hooks, warn_once, warn_or_refuse
from .._base.single_use import make_context
from .._databases.database import GUARD_TABLE, check_table_name
from .._databases.local import Local, is_connector, open_local
from .._databases.rows import FIRST_STATES, TRIED
from .._diagnostics.call_notes import compute_checksum
from .._diagnostics.call_sites import check_name, compare_request, early_loads, is_unfinished, note_entry
from .._diagnostics.driver_writes import check_consumer, watch_consumer
from .._diagnostics.error_responses import OF_CALL, OF_DELIVERY, find_outcome
from .._errors import Error, Refused
from .guarded_block import REFUSALS, GuardedBlock, record_contradiction, run_transaction

Headers = Mapping[str, object] | Iterable[tuple[str, object]] | None

KEY_BYTES_MIN = 16
UTF16_ASCII = rb"\xff\xfe([ -~\t\r\n]\0)*|\xfe\xff(\0[ -~\t\r\n])*"
UTF8_TEXT = rb"([ -~\t\r\n]|[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3})*"
AFTER_RESPONSE = (
    "a guarded block begins after its handler has returned, so the response does not report its failure: enter it in "
    "the handler, or respond with 202 if the call is acknowledged later"
)
SECOND_BLOCK = (
    "a request enters the guard a second time on one database.  That counts as a repetition, whose writes are "
    "discarded: do all its work in one block, or enter a block that only reads in assent.outside()"
)
NO_ACTION = (
    "the guard skips the compensation of the branch {!r}, although its action has succeeded, so the rollback may leave "
    "that work: enter the guard in the action too, on the same database, and check that no migration has dropped its "
    "table"
)
NO_TRY = (
    "the guard refuses a confirm, because no try has committed here, so its transaction cannot finish: roll back if a "
    "try fails, and enter the guard in the try too, on the same database"
)
UNGUARDED_TRY = (
    "the guard skips a cancel, and a try of this service has written without the guard, so a rollback may leave that "
    "work: enter the guard in the try too"
)
FORMATTED_NAME = (
    "a consumer is stored as {0!r}, so it handles a message again that {1!r} has handled, as it would after a "
    "renaming of its enum: pass {0!r} as a plain str"
)
NO_SENDER = (
    "the guard reports that a message's transaction has not committed, but no message has been sent through this "
    "database: the handler of `query_url` must use that of the sender"
)

checked_senders: set[tuple[str, str]] = set()  # the databases and their tables


async def check_sender(local: Local, table: str) -> None:
    """The query may read the entire table, so it runs once for each database."""
    if (key := (local.name_database(), table)) not in checked_senders:
        checked_senders.add(key)
        sql = f"select 1 from {table} where branch = '00' and state = ? limit 1"
        if not await local.database.execute(sql, TRIED):
            warn_once(NO_SENDER)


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
    text = bytes(found).decode() if isinstance(found, bytes | bytearray | memoryview) else found
    if text is not None and not isinstance(text, str):
        raise ValueError(f"the header `id` or `Assent-Message-Id` must be text or bytes, not {type(text).__name__}")
    if text is None:
        raise ValueError(
            "the message has no header `id` or `Assent-Message-Id`, which would reveal a repetition.  For one that "
            "arrives by HTTP, use guard.enter()"
        )
    if not isinstance(consumer, str):
        raise TypeError(f"consumer must be a constant str, the same for every delivery, not {type(consumer).__name__}")
    if f"{consumer}" != str.__str__(consumer):  # rows that earlier releases have stored keep this name
        warn_once(FORMATTED_NAME.format(f"{consumer}", str.__str__(consumer)))
    if text in ("None", "null", "undefined"):
        warn_once(f"a message has the id {text!r}, so all later ones with that id are skipped: give each its own")
    elif text.startswith("b'"):
        warn_once("a message's id is the str() of bytes, so a delivery with the true id is handled again: decode it")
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
                "all" and "pedantic" also refuse work that otherwise causes a warning
        """
        self._strict = check_strict(strict)
        self._is_strict = bool(strict)
        keys = [key] if isinstance(key, str | bytes) else key
        if keys is not None and not keys:
            raise ValueError("the list of keys is empty: pass key=None to accept unsigned calls")
        self._keys = [parse_key(one) for one in keys or ()]
        self._table = check_table_name(table)
        install_fastapi_hooks()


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

        if not hasattr(request, "_response"):
            raise TypeError(f"enter() takes an assent.Request, as from read_request(), not a {type(request).__name__}")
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
            of_call.note_block(self._strict in LEVELS)
        await record_contradiction(connection, self._table, call)
        request._open_blocks.append(call)
        outcome = find_outcome() if handler is None else None
        returning: GuardedBlock | None = None  # whose body has ended without an exception
        try:
            local = await open_local(connection)
            block, source = GuardedBlock(local, self._table, call), local.source or type(local.database)
            block.is_delivered = True
            block.is_message = call.op == "action" and read_headers(request).get("mode") == "MESSAGE"
            uncommitted[source] = uncommitted.pop(None, self._is_strict)  # it replaces an earlier attempt
            async with block.run(note_commit, self._strict, handler) as verdict:
                compare_request(call, verdict, digest := compute_checksum(request.target, call.body))
                if of_call and verdict in ("DUPLICATE", "EMPTY"):
                    of_call.has_skipped = True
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
                        try:
                            warn_or_refuse(current.get(), SECOND_BLOCK, is_due=True)
                        except Error:
                            block.stop_branch()  # or a repetition would succeed
                            raise
                if verdict not in REFUSALS:
                    opened = local.database.connection if is_connector(connection) else connection
                    admitted = dataclasses.replace(call, first=verdict == "RUN", connection=opened)
                    unread_ops.add(id(admitted))
                    try:
                        yield admitted
                        block.checksum = digest if id(admitted) in unread_ops else 0
                    finally:
                        unread_ops.discard(id(admitted))
                    returning = block if verdict == "RUN" else None
            if verdict == "RUN":
                request._response.first_blocks[self._table, source] = handler
                if outcome is not None and is_left_by_return():
                    outcome.note_commit(OF_CALL)
                if source in uncommitted:  # the handler has seen it succeed, and may catch the error of its commit
                    uncommitted[source] = True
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
            block.checksum = note_entry(call, verdict, header)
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
