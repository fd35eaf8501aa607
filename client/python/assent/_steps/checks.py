"""Tests declared steps without a cluster.  The guard, the JSON and the database are the real ones."""

import asyncio
import contextlib
import contextvars
import copy
import functools
import secrets
from collections.abc import Callable
from typing import Any

from .._base.blocking import call_function, run
from .._base.call import Call
from .._base.recording import Recording, enter_recording
from .._databases.savepoints import check_losses
from .._errors import Error
from .._transactions.decided import DecidedTransaction, simulation
from .._transactions.offline import TrialPart
from .._transactions.transaction import BaseTransaction, Role
from .execution import Execution

REFUSAL = "a refused decision"
SERVICE = "check_steps() cannot include another service, a branch or a lock: use a mock in mock_services()"
SHARED = (
    "in a TestCase, the caller's rollback would also undo this step, so that its compensation is not tested: use "
    "TransactionTestCase"
)

call = functools.partial(call_function, remedy="check_steps_async()")


class SimulatedFailure(Exception):
    """The step's local commit has failed."""


class Trial(BaseTransaction):
    """A transaction without a cluster.  The step at the position `faulty` meets `fault`."""

    def __init__(self, faulty: int = -1, fault: str = "") -> None:
        begun = {"xid": f"test-{secrets.token_hex(8)}", "status": "ACTIVE", "reason": "", "mode": "XA"}
        transport: Any = None
        super().__init__(transport, begun, None, "", Role(is_joined=False, outer=None))
        self._faulty, self._fault = faulty, fault
        self.has_refused = False

    async def _ensure_begun(self) -> None:
        self._fail(SERVICE)  # the action may catch the error
        raise Error("UNSUPPORTED", SERVICE)

    async def _start_step(self, execution: Execution) -> None:
        execution.call = Call(xid=self.xid, branch=self._draw_step_branch(), op="try")
        self._steps.append(execution)
        if self._meets(execution, "an early cancel"):
            await finish(execution, "cancel")

    async def _register_step(self, execution: Execution) -> Call:
        assert execution.call is not None
        return execution.call

    async def _change_step(self, call: Call, **fields: Any) -> None:
        """A callback gets the execution's own payload."""

    async def _fetch_cluster(self) -> str:
        return ""

    async def _finish_step(self, execution: Execution) -> None:
        if self._meets(execution, "a failed commit"):
            raise SimulatedFailure

    def check_decision(self) -> None:
        """A block with steps is about to commit."""
        if self._fault == REFUSAL:
            self.has_refused = True
            raise Error("TXN_DECIDED", "check_steps() rolls this transaction back")

    def _meets(self, execution: Execution, fault: str) -> bool:
        return self._fault == fault and self._steps.index(execution) == self._faulty

    async def run(self, action: Callable[[], object]) -> None:
        previous = simulation.set((self, TrialCaller))  # a middleware replaces the scope
        try:
            with self._scope:
                await call(action)
        except Exception:
            if not self.has_refused:  # the action may translate that error
                raise
        finally:
            simulation.reset(previous)
        self._check_failures()
        check_losses(self._scope)

    async def finish(self, op: str) -> None:
        for execution in self._steps if op == "confirm" else reversed(self._steps):
            await finish(execution, op)


class TrialCaller(TrialPart, DecidedTransaction):
    """A block with `decided_by` in the action.  Its local transaction is real, and its steps are those of the trial."""

    def _check_settings(self) -> None:
        """It needs neither a URL nor a key."""

    async def _open(self) -> None:
        """No cluster would send its query."""

    def _needs_rollback(self) -> bool:
        return False  # there is no cluster to tell

    async def _check_step_database(self, name: str | None) -> None:
        if self._caller.is_in_test and self._caller.has_database(name):
            raise AssertionError(SHARED)
        await super()._check_step_database(name)


async def finish(execution: Execution, op: str) -> None:
    """Like a real callback, it has only the context variables that the step has stored."""
    if execution.declaration.function.is_async:
        await asyncio.create_task(execution.finish(op), context=contextvars.Context())
    else:
        contextvars.Context().run(run, execution.finish(op))


async def check_steps_async(action: Callable[[], object], observe: Callable[[], object]) -> Any:
    """`check_steps()` for asyncio.  Either function may return an awaitable."""
    with enter_recording(Recording(is_trial=True)) as recording:
        return await run_trials(action, observe, recording)


async def run_trials(action: Callable[[], object], observe: Callable[[], object], recording: Recording) -> Any:
    async def expect(expected: object, event: str) -> None:
        if (found := await call(observe)) != expected:
            raise AssertionError(f"after {event}, the state is {found!r} instead of {expected!r}")

    before, trial = copy.deepcopy(await call(observe)), Trial(fault=REFUSAL)
    await trial.run(action)
    if not trial._steps:
        raise AssertionError("the action has called no step")
    for event in "the compensation", "a repeated compensation":
        await trial.finish("cancel")
        await expect(before, event)
    for position, step in enumerate(trial._steps):
        for fault in "an early cancel", "a failed commit":
            with contextlib.suppress(Exception):  # the action may translate the step's exception
                await (failing := Trial(position, fault)).run(action)
            await failing.finish("cancel")
            await expect(before, f"{fault} of the step {step.declaration.name}")
    recording.messages, recording.processes = [], []  # it keeps those of the run that commits
    await (trial := Trial()).run(action)
    await trial.finish("confirm")
    after = copy.deepcopy(await call(observe))
    await trial.finish("confirm")
    await expect(after, "a repeated confirm")
    if after == before:
        raise AssertionError("the action has committed, and observe() sees no change: it would notice no fault")
    return after


def check_steps(action: Callable[[], object], observe: Callable[[], object]) -> Any:
    """Raise AssertionError unless every rollback of the steps that `action` calls restores the value of `observe()`.

    `action` runs several times, and commits the last time.  Returns the value of `observe()` after that.

    `action` calls this service's steps, directly or in a `transaction()` that joins no database.  The state must be
    restored after a compensation, a repeated one, an early cancel and a failed commit.  In the last run, the confirms
    run twice, and an enclosing recording gets the messages.  As with a cluster, a callback has only the context
    variables that the service lists.
    """
    return run(check_steps_async(action, observe))
