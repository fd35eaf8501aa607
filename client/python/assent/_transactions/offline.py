"""The blocks of a test that has no cluster.  Their steps are those of `check_steps()`, if that runs them."""

from collections.abc import Mapping
from typing import Any, Self

from .._base.call import Call
from .._base.harness import NO_NODE
from .._errors import Error
from .._protocol.state import State
from .._protocol.transport import Transport
from .decided import simulation
from .handles import AsyncTransaction, Transaction
from .root import Invitation, draw_id
from .transaction import BaseTransaction, Role
lazy from .._steps.checks import Trial
lazy from .._steps.execution import Execution


class TrialPart(BaseTransaction):
    """Hands all that would need the cluster to the trial."""

    _has_steps = False

    @property
    def _trial(self) -> Trial:
        if (found := simulation.get()) is None:
            self._fail(NO_NODE)
            raise Error("UNREACHABLE", NO_NODE, retryable=False)
        trial: Trial = found[0]
        return trial

    async def _ensure_begun(self) -> None:
        await self._trial._ensure_begun()

    async def _invite_request(self) -> Invitation:
        return await self._trial._invite_request()

    async def _change_step(self, call: Call, **fields: Any) -> None:
        await self._trial._change_step(call, **fields)

    async def _fetch_cluster(self) -> str:
        return await self._trial._fetch_cluster()

    async def _start_step(self, execution: Execution) -> None:
        await self._trial._start_step(execution)
        self._has_steps = True

    async def _register_step(self, execution: Execution) -> Call:
        return await self._trial._register_step(execution)

    async def _finish_step(self, execution: Execution) -> None:
        await self._trial._finish_step(execution)

    async def _vote(self) -> None:
        await super()._vote()
        if self._has_steps:
            self._trial.check_decision()


class OfflineBlock(TrialPart):
    """A block without `decided_by`."""

    @classmethod
    async def _begin(cls, transport: Transport, fields: Mapping[str, Any], guard_table: str, role: Role) -> Self:
        begun = {"xid": fields.get("xid") or draw_id("test-"), "status": "ACTIVE", "reason": "", "mode": fields["mode"]}
        return cls(transport, begun, None, guard_table, role)

    async def _commit(self, wait: float) -> None:
        self.state = State(self.xid, "COMMITTED")

    async def _await_commit(self, deadline: float) -> None:
        """The trial runs the confirms."""

    async def _request_rollback(self, doubt: str, reason: str, wait: float) -> bool:
        self.state = State(self.xid, "ROLLED_BACK")
        return False


class AsyncOffline(OfflineBlock, AsyncTransaction):
    pass


class BlockingOffline(OfflineBlock, Transaction):
    pass
