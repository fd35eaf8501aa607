"""Tests declared steps without a cluster.  The guard, the JSON and the database are the real ones."""

import contextlib
import copy
import secrets
from collections.abc import Callable
from typing import Any

from .._base.blocking import call_application, is_blocking, resolve, run
from .._base.call import Call
from .._databases.savepoints import check_losses
from .._errors import Error
from .._transactions.transaction import BaseTransaction, Role
from .steps import Execution


class SimulatedFailure(Exception):
    """The step's local commit has failed."""


class Trial(BaseTransaction):
    """A transaction without a cluster.  The step at the position `faulty` meets `fault`."""

    def __init__(self, faulty: int = -1, fault: str = "") -> None:
        begun = {"xid": f"test-{secrets.token_hex(8)}", "status": "ACTIVE", "reason": "", "mode": "XA"}
        transport: Any = None
        super().__init__(transport, begun, None, "", Role(is_strict=True, is_joined=False, outer=None))
        self._faulty, self._fault = faulty, fault

    async def _ensure_begun(self) -> None:
        raise Error("UNSUPPORTED", "check_steps() cannot include another service: replace the request in the test")

    async def _start_step(self, execution: Execution) -> None:
        execution.call = Call(xid=self.xid, branch=self._draw_step_branch(), op="try")
        self._steps.append(execution)
        if self._meets(execution, "an early cancel"):
            await finish(execution, "cancel")

    async def _register_step(self, execution: Execution) -> Call:
        assert execution.call is not None
        return execution.call

    async def _finish_step(self, execution: Execution) -> None:
        if self._meets(execution, "a failed commit"):
            raise SimulatedFailure

    def _meets(self, execution: Execution, fault: str) -> bool:
        return self._fault == fault and self._steps.index(execution) == self._faulty

    async def run(self, action: Callable[[], object]) -> None:
        with self._scope:
            await call(action)
        self._check_failures()
        check_losses(self._scope)

    async def finish(self, op: str) -> None:
        for execution in self._steps if op == "confirm" else reversed(self._steps):
            await finish(execution, op)


async def call(function: Callable[[], Any]) -> Any:
    if not is_blocking.get():
        return await resolve(function())
    if hasattr(result := call_application(function), "__await__"):
        getattr(result, "close", int)()
        raise TypeError("an async function needs check_steps_async()")
    return result


async def finish(execution: Execution, op: str) -> None:
    if execution.declaration.function.is_async:
        await execution.finish(op)
    else:
        run(execution.finish(op))


async def check_steps_async(action: Callable[[], object], observe: Callable[[], object]) -> Any:
    """`check_steps()` for asyncio.  Either function may return an awaitable."""

    async def expect(expected: object, event: str) -> None:
        if (found := await call(observe)) != expected:
            raise AssertionError(f"after {event}, the state is {found!r} instead of {expected!r}")

    before, trial = copy.deepcopy(await call(observe)), Trial()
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
    """
    return run(check_steps_async(action, observe))
