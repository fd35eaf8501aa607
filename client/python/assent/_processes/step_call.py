"""A call of a process that is one step, and whose guard row therefore decides.

    step's begin --- advance: step --- put the row --- work --- store the result --- commit
                                            '--- it has committed: read the result

All attempts have the same branch and the arguments of the first, and nothing is compensated between them.
"""

import functools
import json
import threading
from collections.abc import Mapping, Sequence
from typing import Any

from .._base import clock
from .._base.blocking import call_application
from .._base.call import Call
from .._base.json import name_fields
from .._errors import Error
from .._protocol.state import State
from .._protocol.transport import Transport
from .._steps import values as _values
from .._steps.callbacks import check_database
from .._steps.declaration import MARK, RESULT, Declaration
from .._steps.execution import Execution, run_step
from .._steps.work import Work
from .._transactions.root import PREFIX, TIMEOUT_MS, Invitation, Root, draw_id
from .._transactions.transaction import Role
from .call import Advance, Attempt
from .values import restore_floats


def find_step(function: object) -> Declaration | None:
    """None unless it is a declared step.  A decorator around one may do other work, or change its result."""
    step: Declaration | None = getattr(function, MARK, None)
    return step if step is not None and getattr(function, "__wrapped__", None) is step.function.call else None


class RepeatableExecution(Execution):
    is_repeatable = True

    def keep_result(self, result: object) -> str | None:
        """The call has stored it already."""
        return json.dumps(self.kept, separators=(",", ":"))

    def restore_arguments(self, stored: Mapping[str, Any]) -> None:
        """Raises Mismatch.  An argument that has not changed needs no declared type."""
        function = self.declaration.function
        if unknown := function.explain_unknown(stored):
            raise _values.Mismatch(unknown)
        for name, parameter in function.parameters.items():
            if name not in stored and parameter.default is parameter.empty:
                raise _values.Mismatch(f"they lack {name}: give that parameter a default")
            if name not in stored:
                self.arguments[name] = parameter.default
            elif stored[name] != self.payload["arguments"][name]:
                _values.store(self.arguments[name], [function.types[name]])
                self.arguments[name] = _values.load(stored[name], function.types[name])
        self.payload["arguments"] = self.declaration.store_arguments(self.arguments)


class StepTransaction(Attempt):
    _is_claimed = True  # it has no parent
    _is_committing = False
    _execution: RepeatableExecution | None = None
    _first_payload: Mapping[str, Any] | None = None  # if an earlier attempt has registered the step

    def __init__(
        self, transport: Transport, step: Declaration, branch: str, fields: Mapping[str, Any], advance: Advance
    ) -> None:
        """`fields` are those of the request's `step` that the function has chosen, and `advance` sends it."""
        assumed = {"xid": draw_id(PREFIX), "mode": "TCC", "status": "ACTIVE", "reason": ""}
        super().__init__(transport, assumed, None, step.steps._table, Role(is_joined=False, outer=None))
        self._step, self._branch, self._call_fields, self._advance = step, branch, fields, advance
        self._attempt, self._lock = 0, threading.Lock()
        self.root, self._is_decided_by_caller = Root(self.xid, "", {}, is_begun=False), True

    def identify(self) -> dict[str, Any]:
        return {"xid": self.xid, "branch": self._branch, "attempt": self._attempt}

    async def _start_step(self, execution: Execution) -> None:
        if isinstance(execution, RepeatableExecution):
            self._execution = execution
            self._unvoted.clear()  # the step itself checks the other votes

    async def _register_step(self, execution: Execution) -> Call:
        if execution is not self._execution:
            return await super()._register_step(execution)
        fields = execution.describe(self._branch)
        fields["callback_timeout_ms"] = fields.pop("timeout_ms")
        begun = await self._advance({**name_fields(branch=self._branch, **fields), **self._call_fields})
        self.xid = self.root.xid = begun["callXid"]
        self._note_begin(begun["incarnation"])
        self._incarnation, self._is_begun, self._attempt = begun["incarnation"], True, begun["attempt"]
        self._deadline = clock.monotonic() + self._call_fields.get("timeoutMs", TIMEOUT_MS) / 1000
        self._first_payload = restore_floats(begun.get("payload"))
        return self._add_step(execution, self._branch, self.xid, begun)

    async def _change_step(self, call: Call, **fields: Any) -> None:
        if call.branch != self._branch or self._first_payload is None:  # which may have committed in its database
            await super()._change_step(call, **fields)

    async def _invite_request(self) -> Invitation:
        return self._invite_to_root(self._transport.mark_xid(draw_id("xa-")))

    async def _finish_step(self, execution: Execution) -> None:
        """No later attempt could take back the commit of the call's own step."""
        if execution is not self._execution:
            return await super()._finish_step(execution)
        self._check_failures()
        await self._claim_requests()
        self._is_committing = True

    async def _follow_first_attempt(self, execution: RepeatableExecution, work: Work) -> None:
        if (first := self._first_payload) is None:
            return
        try:
            await check_database(execution.steps, first, execution.payload["database"], work.local.database)
            execution.restore_arguments(first["arguments"])
        except (Error, _values.Mismatch) as error:
            self.needs_other_code = True
            raise Error("INVALID", f"the step cannot repeat its first attempt with those arguments: {error}") from error

    async def _run_work(self, work: Work) -> None:
        step, execution, rows = self._step, self._execution, work.local.rows
        assert execution is not None and rows is not None
        if work.verdict != "RUN":
            self.result = (await rows.read_result(json.loads))["value"]
            return
        await self._follow_first_attempt(execution, work)
        call = functools.partial(step.function.call, *work.handles, **execution.arguments)
        work.result = await call() if step.function.is_async else call_application(call)
        step.check_outcome(step.function, work.result)
        self.store_result(self._call_fields["name"], work.result, [step.function.result_type, *step.list_types(RESULT)])
        execution.kept = {"value": self.result, **_values.store_names(work.result)}

    async def run(self, args: Sequence[Any]) -> None:
        try:
            with self._scope:
                async with run_step(self._step.steps, self._step, args, {}, RepeatableExecution) as work:
                    await self._run_work(work)
        except BaseException:
            self.has_failed, self._doubt = self._is_begun, self._get_doubt()
            if self._is_committing:  # its work may stand
                self._failed_step = None
            raise
        finally:
            self._is_open = False
        self.state = State(self.xid, "COMMITTED")
