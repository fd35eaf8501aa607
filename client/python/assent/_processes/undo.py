"""The undo of a start or signal as a caller, so that it can run steps here and in other services.

    begin, guard --- function --- insert the caller's row --- delegate --- commit --- conclude

Its local transaction is that of any compensation, and has the caller's row only if the function has run a step.
"""

import contextlib
from collections.abc import AsyncIterator

from .._base.blocking import is_blocking
from .._base.integrations import find_integration
from .._base.scope import current
from .._databases.local import Local
from .._databases.rows import read_identity
from .._protocol.transport import Transport
from .._steps.callbacks import IS_ASYNC, Enclosure
from .._steps.callers import Caller
from .._steps.steps import Steps
from .._transactions.decided import DecidedTransaction


class GuardedCaller(Caller):
    """The guard begins and ends its transaction, and proves that it has lasted."""

    is_enclosed = False

    def __init__(self, steps: Steps, handle: object, passes_handle: bool) -> None:
        super().__init__(steps, handle)
        self.payload[IS_ASYNC] = not is_blocking.get()
        if (integration := find_integration(handle)) is not None:
            ordinary = integration.open_caller(handle, steps if passes_handle else None)
            self.payload |= ordinary.payload | ordinary.read_tenant()

    async def rollback(self) -> None:
        """The guard has done so."""

    def has_handle(self, handle: object) -> bool:
        return False

    async def _check_transaction(self) -> None:
        """The guard has done so."""

    async def _write_at_server(self, key: object, cluster: str, transport: Transport) -> str | None:
        """Without a second connection from the pool in which it holds one."""
        await self._insert_row()
        return await read_identity(self.database, self.steps._table)


class DecidingEnclosure(Enclosure):
    def __init__(self, steps: Steps, transport: Transport, passes_handle: bool) -> None:
        self._steps, self._transport, self._passes_handle = steps, transport, passes_handle

    @contextlib.asynccontextmanager
    async def enclose(self, handle: object) -> AsyncIterator[None]:
        caller = GuardedCaller(self._steps, handle, self._passes_handle)
        tx = self._tx = DecidedTransaction(self._transport, {}, caller, wait=0)
        try:
            with tx._scope:
                yield
        except BaseException as error:
            await (tx._follow_end() if tx._has_row else tx._roll_back(error, 0))
            raise
        finally:
            tx._is_open = False
        await tx._report_commit()

    def note_begin(self, local: Local) -> None:
        self._tx._caller.database = local.database
        if (scope := current.get()) is not None:  # its steps take their connections from a further pool
            scope.step_databases = (local.database,)

    async def prepare_commit(self) -> None:
        self._tx._is_open = False
        await self._tx._vote()
