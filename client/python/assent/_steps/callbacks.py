"""Runs the confirm or compensation of a step, and the query of a caller.

begin, guard --- load the arguments --- function --- commit
"""

import contextlib
import dataclasses
import json
from collections.abc import Callable, Mapping
from typing import Any

from .._base.call import Call
from .._base.scope import StepScope, enter_scope
from .._databases.database import Database
from .._databases.local import Local
from .._databases.overwrites import Overwrites, StaleRows
from .._databases.rows import Rows, lock_confirms, read_identity
from .._errors import Error
from .._participants.guarded_block import REFUSALS, run_alone
from . import values as _values
from .declaration import RESULT, Declaration
from .locations import create_location
from .work import Work, enter_guard, invoke, make_plain
lazy from .steps import Steps

IS_ASYNC, HAS_RESULT = "isAsync", "hasResult"  # in a caller's payload
RECORDS_ONLY = "recordsOnly"  # in a payload that version 0.5 has stored: the result has no value, and may be absent
STALE_ATTEMPTS = 3


class Enclosure:
    """What surrounds the local transaction of a callback."""

    def enclose(self, handle: object) -> contextlib.AbstractAsyncContextManager[object]:
        return contextlib.nullcontext()

    def note_begin(self, local: Local) -> None:
        """The callback's guard row is locked."""

    async def prepare_commit(self) -> None:
        """Its work has ended."""


async def run_callback(
    steps: Steps,
    declaration: Declaration,
    call: Call,
    deadline: float | None = None,
    create_enclosure: Callable[[], Enclosure] = Enclosure,
) -> bool:
    """Return whether a compensation has run, now or earlier."""
    for _ in range(STALE_ATTEMPTS - 1):
        with contextlib.suppress(StaleRows):
            return await attempt_callback(steps, declaration, call, deadline, create_enclosure())
    return await attempt_callback(steps, declaration, call, deadline, create_enclosure())


async def attempt_callback(
    steps: Steps, declaration: Declaration, call: Call, deadline: float | None, enclosure: Enclosure
) -> bool:
    async def prepare_commit() -> None:
        await overwrites.check()
        await enclosure.prepare_commit()

    if call.op not in declaration.callbacks:
        raise Error("INVALID", f"the step {declaration.name} has no {call.op}")
    try:
        body = json.loads(call.body)
        payload, kept = (body["payload"], body["result"]) if "resultKind" in body else (body, None)
        stored, context = dict(payload["arguments"]), dict(payload.get("context", {}))
    except (ValueError, LookupError, TypeError) as error:
        raise Error("INVALID", f"the payload is not that of a call of the step {declaration.name}") from error
    database, overwrites = declaration.database, Overwrites(call.xid, call.branch)
    locale, scope = database.restore_locale(payload), StepScope(None, call)
    with steps._restore_context(context), locale, enter_scope(scope):
        async with (
            database.open_handle(payload) as handle,
            enclosure.enclose(handle),
            enter_guard(steps, declaration, handle, call, deadline, None, prepare_commit, overwrites) as work,
        ):
            enclosure.note_begin(work.local)
            if work.verdict == "EMPTY" or (work.verdict == "RUN" and await has_other_schemas(work, payload)):
                await check_database(steps, payload, database.read_name(handle), work.local.database)
            rows = work.local.rows
            assert rows is not None
            if work.verdict == "RUN" and body.get("resultKind", "JSON") != "JSON" and RECORDS_ONLY not in payload:
                kept = await rows.read_result(json.loads)
                if kept is None:
                    raise Error("BUSY", "the step has committed, but neither this call nor its row has its result")
            if work.verdict == "RUN" and call.op == "confirm":
                await lock_confirms(work.local.database, steps._table, call.xid)
            if declaration.runs_callback(work.verdict):
                await overwrites.lock_rows(work.local)
                stored |= {RESULT: kept["value"]} if kept is not None and RECORDS_ONLY not in payload else {}
                names = {*payload.get(_values.NAMES, ()), *(kept or {}).get(_values.NAMES, ())}
                await invoke(declaration, call.op, work, stored, names)
    if work.verdict in REFUSALS:
        raise Error("CONFLICT", REFUSALS[work.verdict])
    return rows.has_compensated()


async def has_other_schemas(work: Work, payload: Mapping[str, Any]) -> bool:
    """Whether the session of a callback translates the names of schemas in another way than that of its step."""
    theirs = payload.get("translatedSchemas")
    return theirs is not None and theirs != (await work.local.read_schemas()).get("translatedSchemas")


async def query_caller(steps: Steps, call: Call, payload: Mapping[str, Any]) -> dict[str, Any] | None:
    """If the caller's row has committed, return the further members of the response.  If not, it is barred."""
    source, query = steps._get_database(), dataclasses.replace(make_plain(call), op="query")
    with steps._restore_context(payload["context"]):
        async with source.open_handle(payload) as handle:
            if not payload.get("identity"):  # the caller's rollback may have removed the table
                await create_location(handle, steps._table, "", has_table=False)
            async with run_alone(handle) as database:
                await database.limit_lock_wait()
                if await (rows := Rows(database, steps._table, query)).enter() == "COMMITTED":
                    return {"result": await rows.read_result(json.loads)} if payload.get(HAS_RESULT) else {}
                await check_database(steps, payload, source.read_name(handle), database)
            return None


async def check_database(steps: Steps, payload: Mapping[str, Any], name: str | None, database: Database) -> None:
    """Without its guard row, a step has either not committed, or has done so elsewhere.  Schemas may share one."""
    theirs, identity = payload.get("database"), payload.get("identity")
    if theirs and theirs != name:  # a copy of a database has the same identity
        problem = f"the database {theirs}, but this callback uses {name}"
    elif identity and identity != await read_identity(database, steps._table):
        problem = f"another database than this callback, with the identity {identity}"
    else:
        return
    steps._locations.forget()  # the identity may have been replaced
    remedy = "check the service's URL, that the tenant is listed as context, and that assent's tables were kept"
    raise Error("FOREIGN", f"the step ran in {problem}: {remedy}")
