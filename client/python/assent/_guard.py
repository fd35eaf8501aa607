"""The participant's side: signature verification and the guard, around one local transaction."""

import codecs
import contextlib
import dataclasses
import re
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence

from ._blocking import make_blocking, make_blocking_context, shield
from ._call import ID_BYTES_MAX, Call, Request, parse_call, verify_signature
from ._database import ENDED, GUARD_TABLE, check_table_name
from ._errors import Error, Refused
from ._local import Local, open_local
from ._rows import FIRST_STATES, Rows

Headers = Mapping[str, object] | Iterable[tuple[str, object]] | None

KEY_BYTES_MIN = 16
UTF16_ASCII = rb"\xff\xfe([ -~\t\r\n]\0)*|\xfe\xff(\0[ -~\t\r\n])*"
UTF8_TEXT = rb"([ -~\t\r\n]|[\xc2-\xdf][\x80-\xbf]|[\xe0-\xef][\x80-\xbf]{2}|[\xf0-\xf4][\x80-\xbf]{3})*"
REFUSALS = {
    "LATE": "the branch has already been undone",
    "STALE": "the fencing token is older than a stored one",
    "NO_TRY": "the confirm has no try",
    "CONFLICT": "the branch got both a confirm and a cancel",
    "ABORTED": "the sender's local transaction did not commit",
}


@contextlib.asynccontextmanager
async def run_transaction(
    local: Local, on_commit: Callable[[], Awaitable[object]] | None = None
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
        await local.conclude(is_committed and local.runs_hooks)


async def enter_alone(connection: object, table: str, call: Call) -> str:
    """Enter the call in a transaction without work.  It follows a failed block, whose hooks must not run."""
    local = await open_local(connection)
    local.runs_hooks = False
    async with run_transaction(local):
        await local.database.limit_lock_wait()
        return await Rows(local.database, table, call).enter()


async def query_outcome(connection: object, table: str, call: Call) -> str:
    """Return COMMITTED, or bar the call's local transaction and return ABORTED."""
    return await enter_alone(connection, table, dataclasses.replace(call, op="query"))


async def finish_rows(local: Local, rows: Rows) -> bool:
    try:
        return await rows.finish()
    except Exception as error:
        if local.database.is_closed():
            raise
        raise Error("CONFLICT", ENDED) from error


@contextlib.asynccontextmanager
async def run_guarded(
    local: Local, table: str, call: Call, on_commit: Callable[[], Awaitable[object]] | None = None
) -> AsyncIterator[str]:
    """Yield the verdict, and commit the block's work with the call's rows.

    If the application commits inside the block, the rows say that the work is unfinished until the block returns.
    If it rolls them back, and may have committed work afterwards, they are written again as unfinished.
    """
    verdict, may_have_escaped = "", False
    try:
        async with run_transaction(local, on_commit):
            if call.op == "query":
                await local.database.limit_lock_wait()
            rows = Rows(local.database, table, call)
            verdict = await rows.enter()
            try:
                yield verdict
                await local.flush()
            except BaseException:
                may_have_escaped = local.is_autocommitting()
                raise
            if verdict not in REFUSALS:
                has_transaction = await local.database.has_transaction()
                if not await finish_rows(local, rows):
                    may_have_escaped = not has_transaction
                    raise Error("CONFLICT", ENDED)
    finally:
        if may_have_escaped and verdict == "RUN":
            with shield():
                await enter_alone(local.handle, table, call)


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


def parse_delivery(headers: Headers, consumer: str) -> Call:
    """A broker's message counts as an action whose xid is the header `id`."""
    found = dict(headers or {}).get("id")
    text = found.decode() if isinstance(found, bytes) else found
    if not isinstance(text, str):
        raise ValueError("the message has no header `id`, so a repetition cannot be recognized")
    for name, value, limit in ("the header `id`", text, ID_BYTES_MAX), ("consumer", consumer, ID_BYTES_MAX - 9):
        if not 0 < len(value.encode()) <= limit or re.search(r"[\x00-\x1f\x7f]", value):
            raise ValueError(f"{name} needs 1 to {limit} bytes without control characters")
    return Call(xid=text, branch=f"consumer:{consumer}", op="action")


class BaseGuard:
    def __init__(self, *, key: str | bytes | Sequence[str | bytes] | None, table: str = GUARD_TABLE) -> None:
        """`key` is the content of the nodes' `branch-secret` file, or several of them.  None accepts unsigned calls."""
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

    @contextlib.asynccontextmanager
    async def enter(self, connection: object, request: Request) -> AsyncIterator[Call]:
        """Verify the request and run the block in one local transaction with its guard rows.

        Raises `Refused` instead of running the block if the call is unsigned, malformed or late.  An exception from
        the block rolls back.
        """
        if self._keys:
            verify_signature(request, self._keys)
        call = parse_call(request)
        if call.op not in FIRST_STATES:
            raise Refused(f"the guard does not know the operation {call.op!r}", 400)
        request._open_blocks.append(call)
        try:
            async with run_guarded(await open_local(connection), self._table, call) as verdict:
                if verdict not in REFUSALS:
                    yield dataclasses.replace(call, first=verdict == "RUN")
        finally:
            request._open_blocks.pop()
        if verdict in REFUSALS:  # only after the commit: the rows may bar a later call
            raise Refused(f"{verdict}: {REFUSALS[verdict]}")

    @contextlib.asynccontextmanager
    async def consume(self, connection: object, headers: Headers, *, consumer: str) -> AsyncIterator[bool]:
        """Run the block in one local transaction with the record that `consumer` has handled a broker's message.

        Yields True for the first delivery of the message's `id`; do the work only then.  Acknowledge after the block.
        """
        call = parse_delivery(headers, consumer)
        async with run_guarded(await open_local(connection), self._table, call) as verdict:
            if verdict in REFUSALS:
                raise Error("CORRUPT", f"the guard row of the message {call.xid} is not that of a delivery")
            yield verdict == "RUN"


class Guard(BaseGuard):
    """Makes a participant idempotent, and admits only calls that the nodes have signed.  Threads may share it."""

    create_table = make_blocking(AsyncGuard.create_table)
    enter = make_blocking_context(AsyncGuard.enter)
    consume = make_blocking_context(AsyncGuard.consume)
