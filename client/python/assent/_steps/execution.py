"""One call of a step.

store the arguments --- register --- begin, guard --- function --- flush --- store the result --- commit
"""

import contextlib
import dataclasses
import json
from collections.abc import AsyncIterator, Mapping, Sequence
from typing import Any

from .._base.call import Call
from .._base.json import Encoded
from .._base.keys import derive_key
from .._base.scope import Block, StepScope, check_inner_block, current, enter_scope
from .._base.single_use import make_context
from .._databases.failures import describe_failure, is_caused_by, summarize_error
from .._databases.rows import describe_missing_result
from .._databases.savepoints import check_losses, record_call
from .._errors import Error, Refused, add_note
from .._participants.guarded_block import GuardedBlock, run_transaction
from .._transactions.decided import simulation
from .._transactions.lock_waits import HELD_FOR_STEP, watch_step
from .._transactions.root import FailedStep
from .._transactions.transaction import BaseTransaction
from . import values as _values
from .callbacks import run_callback
from .declaration import RESULT, Declaration
from .locations import Locations, MissingIdentity, read_location
from .work import Work, enter_guard, invoke, make_plain, open_work
lazy from .steps import Steps

LATE = "after the deadline; a step cannot change a row that its transaction has locked in a branch or an enclosing step"
RESULT_BYTES_MAX = 64 << 10
UNREGISTERED = Call(xid="", branch="", op="try")


class Execution:
    """One call of a step."""

    is_repeatable = False  # an earlier attempt with the same branch may have committed

    def __init__(self, steps: Steps, declaration: Declaration, args: Sequence[Any], options: Mapping[str, Any]) -> None:
        arguments = declaration.function.bind(args, options)
        self.declaration = declaration
        self.call: Call | None = None  # once it is registered
        self.steps = steps
        self.payload: dict[str, Any] = {
            "arguments": declaration.store_arguments(arguments),
            "confirms": "confirm" in declaration.callbacks,
            "context": steps._store_context(declaration.store_value),
            **declaration.database.store_locale(),
            **_values.store_names(list(arguments.values())),
        }
        self.arguments = arguments
        self.kept: dict[str, Any] | None = None  # the result, in an object, because null would mean none
        self.has_result_column = False  # or the cluster keeps the result

    def keep_result(self, result: object) -> str | None:
        """Return the text for the guard row, which is ASCII and so fits each character set."""
        if not self.declaration.keeps_result:
            return None
        self.kept = {"value": self.declaration.store_result(result), **_values.store_names(result)}
        if len(Encoded(self.kept, is_plain=True).text.encode(errors="replace")) > RESULT_BYTES_MAX:
            raise Error("TOO_LARGE", f"the result of the step {self.declaration.name} has more than 64 KiB")
        return json.dumps(self.kept, separators=(",", ":")) if self.has_result_column else None

    def check_outcome(self, result: object) -> None:
        """Call it when the step's function has returned."""
        self.declaration.check_outcome(self.declaration.function, result)
        if change := self.declaration.explain_change(self.arguments, self.payload["arguments"]):
            raise Error("INVALID", change)

    def describe(self, branch: str) -> dict[str, Any]:
        """The fields of its registration."""
        declaration, (base, keys) = self.declaration, self.steps._read_settings()
        url = f"{base}/assent/steps/{declaration.name}"
        return {
            "step": declaration.name,
            "cancel_url": url,
            "confirm_url": url if "confirm" in declaration.callbacks else None,
            "payload": Encoded(self.payload, is_plain=True),
            "keep_result": declaration.keeps_result or None,
            "signing_key": derive_key(keys[0], declaration.name, branch),
            "timeout_ms": declaration.options.timeout_ms,
        }

    async def finish(self, op: str, deadline: float | None = None) -> None:
        """Run a callback without waiting for the cluster's call, which is then a repetition."""
        assert self.call is not None
        if op in self.declaration.callbacks:
            body = json.dumps({"payload": self.payload, "resultKind": "JSON", "result": self.kept}).encode()
            await run_callback(self.steps, self.declaration, dataclasses.replace(self.call, op=op, body=body), deadline)


@make_context
async def run_step(
    steps: Steps,
    declaration: Declaration,
    args: Sequence[Any],
    options: Mapping[str, Any],
    kind: type[Execution] = Execution,
) -> AsyncIterator[Work]:
    """A context for the step's function, which must run only with the verdict RUN."""
    scope = current.get()
    if (trial := simulation.get()) and not (scope and (scope.is_deliberate or isinstance(scope, Block))):
        scope = trial[0]._scope  # which a middleware has replaced
    if scope is None or (tx := scope.tx) is None:
        async with run_without_transaction(steps, declaration, args, options) as work:
            yield work
        return

    async def locate(block: GuardedBlock) -> str:
        local, payload = block.local, execution.payload
        key = Locations.make_key(
            None if local.is_in_test else local.database.get_peer(), steps._table, cluster, payload
        )
        if location := steps._locations.find(key):
            block.condition = location.condition
        elif location := await read_location(local.database, steps._table, cluster):
            steps._locations.add(key, location)
            if cluster and not local.is_in_test:
                steps._note_location(location, declaration.database, payload, tx._transport)
        else:
            raise MissingIdentity
        execution.has_result_column = location.has_result_column
        if execution.is_repeatable and not location.has_result_column:
            raise describe_missing_result(local.database, steps._table)
        block.encode_result = lambda: execution.keep_result(work.result)
        return location.identity

    async def register(block: GuardedBlock) -> Call:
        local = block.local
        execution.payload |= await local.read_schemas()
        execution.payload["identity"] = await locate(block)
        if step_scope.step is None or step_scope.step is UNREGISTERED:
            step_scope.step = await tx._register_step(execution)
            local.database.deadline = tx._deadline  # the step may have begun the transaction
        else:  # an earlier attempt has registered an outdated identity
            await tx._change_step(step_scope.step, payload=execution.payload)
        step_scope.step_databases = (*scope.step_databases, local.database)
        return make_plain(step_scope.step)

    async def finish() -> None:
        await watches.aclose()  # after the flush
        await tx._finish_step(execution)

    token, step_scope = object(), StepScope(scope, UNREGISTERED)
    tx._expect_vote(token, f"the step {declaration.name} is still running")
    try:
        await record_call(scope, "step", f"the step {declaration.name}")
        execution, database = kind(steps, declaration, args, options), declaration.database
        await tx._start_step(execution)
        cluster = await tx._fetch_cluster()
        async with database.open_handle({}) as handle, contextlib.AsyncExitStack() as watches:
            execution.payload["database"] = database.read_name(handle)
            await tx._check_step_database(execution.payload["database"])
            with enter_scope(step_scope):
                async with enter_guard(
                    steps, declaration, handle, UNREGISTERED, tx._deadline, register, finish, cluster=cluster
                ) as work:
                    if is_repeated := work.verdict == "DUPLICATE" and execution.is_repeatable:
                        yield work
                    elif work.verdict == "RUN":
                        work.local.parent = step_scope.step
                        outer = [*tx._list_databases(), *scope.step_databases, *database.list_suspended(handle)]
                        await watch_step(watches, tx._scope, work.local, outer)
                        yield work
                        execution.check_outcome(work.result)
        if work.verdict != "RUN" and not is_repeated:
            raise Error("TXN_DECIDED", f"the step {declaration.name} was cancelled before it could run")
    except BaseException as error:
        failure = f"the step {declaration.name} has failed with {describe_failure(error)}"
        if tx._scope.failure == HELD_FOR_STEP and not isinstance(error, Error):
            add_note(error, HELD_FOR_STEP)
        elif tx._get_remaining_ms() == 1 and isinstance(error, Exception):
            failure += f" {LATE}"
            add_note(error, f"the step {declaration.name} has failed {LATE}")
        if tx._failed_step is None and step_scope.step is not None and step_scope.step is not UNREGISTERED:
            is_refused = is_caused_by(error, (Refused,))
            tx._failed_step = FailedStep.create(step_scope.step.branch, summarize_error(error), is_refused)
        tx._scope.fail(failure, error.status if isinstance(error, Refused | Error) else None)
        raise
    finally:
        tx._accept_vote(token)


@contextlib.asynccontextmanager
async def run_without_transaction(
    steps: Steps, declaration: Declaration, args: Sequence[Any], options: Mapping[str, Any]
) -> AsyncIterator[Work]:
    if declaration.options.require_transaction:
        raise Error(
            "INVALID",
            f"the step {declaration.name} needs a transaction: call it in client.transaction(), or in a request "
            "that an intercepted client has sent in one.  A thread needs the context of that block, as from "
            "asyncio.to_thread() or contextvars.copy_context()",
        )
    step_scope = StepScope(current.get(), Call(xid="", branch=BaseTransaction._draw_step_branch(), op="try"))
    execution = Execution(steps, declaration, args, options)
    check_inner_block(f"the database of the step {declaration.name}")
    with enter_scope(step_scope):
        async with declaration.database.open_handle({}) as handle, contextlib.AsyncExitStack() as stack:
            work = await open_work(declaration, handle)
            await stack.enter_async_context(run_transaction(local := work.local))
            with (block := Block(None, is_joined=False)):
                yield work
                execution.check_outcome(work.result)
                if "confirm" in declaration.callbacks:  # nothing else would call it
                    await local.write_changes()
                    result = {RESULT: declaration.store_result(work.result)} if declaration.keeps_result else {}
                    await invoke(declaration, "confirm", work, execution.payload["arguments"] | result)
                await local.flush()
                await block.check_servers()
            block.check_failure()
            check_losses(block)
