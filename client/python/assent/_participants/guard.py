"""The participant's side: signature verification and the guard, around one local transaction."""

import codecs
import contextlib
import dataclasses
import functools
import re
from collections.abc import AsyncIterator
from http import HTTPStatus
from types import EllipsisType

from .._base.blocking import bind_context, make_blocking, make_blocking_context
from .._base.call import ID_BYTES_MAX, Call, Request, parse_call, read_headers, verify_sender, verify_signature
from .._base.handler import current_handler
from .._base.integrations import install_integrations
from .._base.keys import Key, find_keys, read_keys
from .._base.scope import get_transaction, warn_once
from .._base.single_use import make_context
from .._databases.database import ENDED, GUARD_TABLE, Database, check_table_name
from .._databases.local import is_connector, open_local
from .._databases.rows import FIRST_STATES, Rows, is_missing_table
from .._errors import Error, Refused
from .guarded_block import REFUSALS, GuardedBlock, create_missing_table, record_contradiction, run_transaction
from .pruning import KEEP_SECONDS_MAX, ConsumerPruning
from .step_messages import NO_ACTION, Effect, Headers, deliver_step, parse_step
lazy from .._transactions.client import BaseClient
lazy from .._transactions.transaction import BaseTransaction

KEY_BYTES_MIN = 16
UTF16_ASCII = rb"\xff\xfe([ -~\t\r\n]\0)*|\xfe\xff(\0[ -~\t\r\n])*"
UTF8_TEXT = rb"([ -~\t\r\n]|[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3})*"
AFTER_RESPONSE = (
    "a guarded block begins after its handler has returned, so the response does not report its failure: enter it in "
    "the handler, or respond with 202 if the call is acknowledged later"
)
NO_TRY = (
    "the guard refuses a confirm, because no try has committed here, so its transaction cannot finish: roll back if a "
    "try fails, and enter the guard in the try too, on the same database"
)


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


def parse_delivery(headers: Headers, consumer: str, keep_seconds: int | None) -> Call:
    """A broker's message counts as an action whose xid is its id."""
    named = dict(headers or {})
    found = next((one for name, one in named.items() if str(name).lower() == "assent-message-id"), named.get("id"))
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
    for name, value, limit in ("the header `id`", text, ID_BYTES_MAX), ("consumer", consumer, ID_BYTES_MAX - 9):
        if not 0 < len(value.encode()) <= limit or re.search(r"[\x00-\x1f\x7f]", value):
            raise ValueError(f"{name} needs 1 to {limit} bytes without control characters")
    if keep_seconds is not None and not (type(keep_seconds) is int and 0 < keep_seconds <= KEEP_SECONDS_MAX):
        raise ValueError(f"keep_seconds must be an int from 1 to {KEEP_SECONDS_MAX}, not {keep_seconds!r}")
    return Call(xid=text, branch=f"consumer:{consumer}", op="action", _keep_seconds=keep_seconds or 0)


def check_delivery(verdict: str, call: Call) -> bool:
    """Return whether it is the first."""
    if verdict in REFUSALS:
        raise Error("CORRUPT", f"the guard row of the message {call.xid} is not that of a delivery")
    return verdict == "RUN"


@contextlib.asynccontextmanager
async def consume_within(tx: BaseTransaction, database: Database, table: str, call: Call) -> AsyncIterator[bool]:
    """The row is part of the local transaction that decides `tx`."""
    rows = Rows(database, table, call)
    tx._expect_vote(rows, f"the consumer of the message {call.xid} has failed")
    yield (is_first := check_delivery(await rows.enter(), call))
    if is_first and not await rows.finish():
        raise Error("CONFLICT", ENDED)
    tx._accept_vote(rows)


class BaseGuard:
    def __init__(
        self,
        *,
        key: Key | EllipsisType | None = ...,  # None declares that calls are unsigned
        propagation_key: Key | None = None,
        table: str = GUARD_TABLE,
    ) -> None:
        """It accepts the messages and sagas of services that share the propagation key.

        key              the content of the nodes' `branch-secret` file, or several, to accept all calls of the
                         cluster too.  None accepts unsigned calls
        propagation_key  by default ASSENT_PROPAGATION_KEY, as a setting of Django or in the environment
        """
        self._accepts_unsigned, self._is_receiver = key is None, key is ...
        self._propagation_key, self._pruning = propagation_key, ConsumerPruning()
        keys = None if key is ... else [key] if isinstance(key, str | bytes) else key
        if keys is not None and not keys:
            raise ValueError("the list of keys is empty: pass key=None to accept unsigned calls")
        self._keys = [parse_key(one) for one in keys or ()]
        self._table, self._has_table = check_table_name(table), False
        install_integrations()

    def _verify(self, request: Request) -> None:
        if self._accepts_unsigned:
            return
        keys = find_keys(self._propagation_key)
        if not self._keys:
            return verify_sender(request, keys or read_keys(None))  # which says what is missing
        with contextlib.suppress(Refused):
            return verify_sender(request, keys)
        verify_signature(request, self._keys)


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
        the block rolls back, and the writes of a call that is not the first are discarded.  The refusal of an action or
        try is recorded, so that a delayed copy of the call cannot succeed.

        The guard's own statuses are 401 for a bad signature, 400 for bad headers, and 409 for a late or conflicting
        call.  Signatures verify under the path prefix in `SCRIPT_NAME` or `root_path`.  For another prefix, use
        `assent.Request(..., prefix="/bank")`.

        `connection` may be a function that opens a driver's connection.  The block finds it in `call.connection`.

        The function may also return a context manager, as `pool.connection` does.  The guard closes or returns that
        connection, so do not use it after the block.  A block on a driver's open connection always commits at its end,
        since the application may close the connection, so refuse such a call by raising `Refused` inside the block.

        A refusal is recorded in a second transaction.  If a copy of the call has committed in between, the guard raises
        `Error`, and the repetition reports that success.  A refused message is not recorded, and is delivered again.
        The guard also records a refusal if the application turns another exception into the response 409.

        A compensation, cancel or confirm that would overwrite another transaction's change through an ORM fails, and
        its repetition locks the row.  So does an action under the adapter of a web framework.

        Under such an adapter, a handler may also report a failure by its response.  The block then commits as follows:

        - A block that has written and ends normally commits there, unless FastAPI's response already has an error
          status.  If the handler refuses the call after that commit, the cluster calls the compensation, which undoes
          the work.  If the handler responds with any other error, the cluster repeats the call, and the guard then
          skips the work.
        - A block that is left by `return`, or that has written nothing, waits for the response.  It commits if the
          status is 2xx, and also after 425 if it has written through an alias or session.  After any other status it
          rolls back.  It cannot wait, and commits earlier, if the handler needs that database on another connection, or
          starts a thread or a Celery task after a write.
        - A successful response to a block that has rolled back becomes 500, unless it is 202 and the call delivers no
          message.

        Leave the commit and the rollback to the block.  Sessions and Django refuse `commit()`, and their `rollback()`
        fails the block.  On other connections, and in SQL, the following holds, here and in `message_on_commit()`:

        - If the application commits, the call succeeds if the block returns, and is otherwise unfinished.
        - If the application rolls back, the block fails, and a repetition runs it again.
        - If it rolls back and may have committed more, or fails after a write to MyISAM, the block fails and is
          unfinished.

        The calls of an unfinished branch raise the `Error` CORRUPT, so its transaction waits until an operator has
        repaired it.  The library cannot see `commit()` and `rollback()` on a connection of sqlite3.
        """

        async def note_commit() -> None:
            final.rolled_back.pop(source, None)
            if verdict not in REFUSALS:
                final.uncommitted.discard(source)
            if verdict == "RUN" and handler is not None:
                final.committed.append(functools.partial(block.report_refusal, handler))

        if not hasattr(request, "_response"):
            raise TypeError(f"enter() takes an assent.Request, as from read_request(), not a {type(request).__name__}")
        final, handler = request._response, current_handler.get()
        final.has_block, final.delivers_message = True, read_headers(request).get("mode") == "MESSAGE"
        final.uncommitted.add(None)  # until the database is known
        if handler is not None and handler.result == "SUCCESS" and handler.status != 202:
            warn_once(AFTER_RESPONSE)  # nothing may read the exception of a background task
            raise Error("CONFLICT", AFTER_RESPONSE)
        self._verify(request)
        call = parse_call(request)
        if call.op not in FIRST_STATES:
            raise Refused(f"the guard does not know the operation {call.op!r}", 400)
        await record_contradiction(connection, self._table, call)
        request._open_blocks.append(call)
        returning: GuardedBlock | None = None  # whose body has ended without an exception
        try:
            if self._is_receiver and not self._has_table:
                await create_missing_table(connection, self._table)
                self._has_table = True
            local = await open_local(connection)
            block, source = GuardedBlock(local, self._table, call), local.source or type(local.database)
            block.is_delivered = True
            # A message must succeed, and its repetition has the same token.
            block.records_refusal = not final.delivers_message and not call._only_waited
            final.uncommitted.discard(None)
            final.uncommitted.add(source)
            if block.records_refusal and local.source is not None:  # another failure may yet become a refusal
                block.on_rollback = lambda: final.rolled_back.update({source: bind_context(block.record_refusal)})
            async with block.run(note_commit, handler) as verdict:
                if verdict == "EMPTY" and read_headers(request).get("action") == "SUCCESS":
                    warn_once(NO_ACTION.format(call.branch))
                    raise Refused(NO_ACTION.format(call.branch), HTTPStatus.GONE)
                elif verdict == "NO_TRY":
                    warn_once(NO_TRY)
                elif verdict == "DUPLICATE":  # an earlier call has committed
                    final.uncommitted.discard(source)
                if verdict not in REFUSALS:
                    opened = local.database.connection if is_connector(connection) else connection
                    yield dataclasses.replace(call, first=verdict == "RUN", connection=opened)
                    returning = block if verdict == "RUN" else None
        except Error as error:
            if handler is None or returning is None or not returning.defer_failure(error, handler):
                raise
        except Exception as error:
            self._has_table &= not is_missing_table(error)  # the repetition creates it, as for another tenant
            raise
        finally:
            request._open_blocks.pop()
        if verdict in REFUSALS:  # only after the commit: the rows may bar a later call
            raise Refused(f"{verdict}: {REFUSALS[verdict]}")

    @make_context
    async def consume(
        self, connection: object, headers: Headers, *, consumer: str, keep_seconds: int | None = None
    ) -> AsyncIterator[bool]:
        """Run the block in one local transaction with the record that `consumer` has handled a broker's message.

        Yields True for the first delivery of the message's `id`; do the work only then.  Acknowledge after the block.
        The table of guard rows is created if it is missing.  `keep_seconds` declares how long the broker may repeat a
        message, after which its record is deleted.  Within a transaction that `connection` decides, the block is part
        of that.

        The consumer deletes such records itself, in a pass each hour that reads 100 rows before each delivery.  Without
        `keep_seconds` they stay.
        """
        if is_connector(connection):
            raise TypeError("consume() takes a connection, not a function that opens one")
        call, tx = parse_delivery(headers, consumer, keep_seconds), get_transaction()
        if tx is not None and (lent := await tx._lend_database(connection, self._table)):
            async with consume_within(tx, lent, self._table, call) as is_first:
                yield is_first
            return
        if keep_seconds is not None:
            await self._pruning.advance(connection, self._table)

        async def begin_block() -> str:
            block = GuardedBlock(await open_local(connection), self._table, call)
            block.is_delivered = True
            return await stack.enter_async_context(block.run())

        async with contextlib.AsyncExitStack() as stack:
            try:
                verdict = await begin_block()
            except Exception as error:
                if not is_missing_table(error):
                    raise
                await create_missing_table(connection, self._table)
                verdict = await begin_block()
            yield check_delivery(verdict, call)

    async def handle_step(
        self,
        connection: object,
        headers: Headers,
        body: bytes | str | None,
        *,
        client: BaseClient,
        action: Effect | None = None,
        compensate: Effect | None = None,
    ) -> None:
        """Run the step of a saga that a broker has delivered, commit it, and acknowledge it to the cluster.

        The effect gets a `StepCall`, and runs at most once, as the block of `enter()` would.  The action may return a
        result for JSON, or raise `Refused` to fail.  Acknowledge the message to the broker if this method returns.
        It raises `Refused` itself for a message that is no step, lacks a valid signature, or needs another function or
        namespace.  The connection, which in Django is an alias such as `"default"`, must have no open transaction.
        `AsyncGuard` also takes `async` functions.
        """
        if self._is_receiver:  # a sender's key signs only calls over HTTP
            raise TypeError("handle_step() needs a guard whose key is the nodes' branch-secret, or None")
        call, transport = parse_step(headers, body, self._keys), client._transport.adapt()
        if (effect := {"action": action, "compensate": compensate}.get(call.op)) is None:
            raise Refused(f"handle_step() has no function for the operation {call.op!r}", 400)
        if call.namespace != transport.namespace:
            raise Refused(f"the step needs a client of the namespace {call.namespace!r}", 400)
        block = GuardedBlock(await open_local(connection), self._table, call)
        block.is_delivered = True
        opened = block.local.database.connection if is_connector(connection) else connection
        await deliver_step(transport, block, dataclasses.replace(call, first=True, connection=opened), effect)


class Guard(BaseGuard):
    """Makes a participant idempotent, and admits only calls that the nodes have signed.  Threads may share it.

    With SQLAlchemy, pass a block a session, a scoped session or a connection, and first end any earlier query with
    `commit()` or `rollback()`.  At its end, the block runs `before_commit` and flushes.

    In Django, the block is its alias's outermost `atomic()`, but it also works in a `TestCase`.  It fails with `Error`
    after `set_rollback(True)`, or after a database error that was caught without an inner `atomic()`.
    """

    create_table = make_blocking(AsyncGuard.create_table)
    enter = make_blocking_context(AsyncGuard.enter)
    consume = make_blocking_context(AsyncGuard.consume)
    handle_step = make_blocking(AsyncGuard.handle_step)
