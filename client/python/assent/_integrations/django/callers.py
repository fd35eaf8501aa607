"""An `atomic()` that decides a global transaction."""

import contextlib
from typing import Any

from django.db import transaction

from ..._base.blocking import run
from ..._databases.database import ENDED
from ..._databases.drivers import wrap_connection
from ..._errors import Error
from ..._steps.callers import Caller, Hook
from ..._steps.locations import TENANT
from .hooks import AFTER_ROLLBACK, blocks
from .local import find_wrapper, has_tenants, is_in_test
from .steps import ALIAS, get_steps


class Conclusion:
    """It precedes the application's hooks, which may read the work of a confirm, or fail and skip the later ones."""

    def __init__(self, hook: Hook) -> None:
        self._hook = hook

    def __call__(self) -> None:
        run(self._hook())


class DjangoCaller(Caller):
    def __init__(self, handle: object, steps: object) -> None:
        if steps is not None:
            raise TypeError("steps= is for SQLAlchemy: Django's settings configure its steps")
        self._wrapper = self.owner = find_wrapper(handle)
        super().__init__(get_steps(), self._wrapper.alias)
        self.payload[ALIAS] = self._wrapper.alias
        self._atomic: Any = transaction.atomic(self._wrapper.alias)
        self._hooks: list[Any] = []

    async def begin(self) -> None:
        wrapper = self._wrapper
        self.is_in_test = is_in_test(wrapper)
        is_test_level = self.is_in_test and wrapper.atomic_blocks[-1]._from_testcase and wrapper not in blocks
        self.is_enclosed = not wrapper.get_autocommit() and not is_test_level
        is_atomic = wrapper.in_atomic_block and wrapper.commit_on_exit
        self.reports_end = not self.is_enclosed or (is_atomic and not any(wrapper.savepoint_ids))  # which drop hooks
        wrapper.close_if_health_check_failed()  # or atomic() would replace the connection
        wrapper.ensure_connection()
        self.database = wrap_connection(wrapper.connection)
        self._atomic.__enter__()

    async def flush(self) -> None:
        wrapper = self._wrapper
        if wrapper.needs_rollback or wrapper.connection is not self.database.connection:
            raise Error("CONFLICT", f"{ENDED}, or set_rollback(True), on the alias {wrapper.alias!r}")
        if wrapper.atomic_blocks[-1:] != [self._atomic]:
            raise Error("CONFLICT", "an atomic() that was entered inside the block is still open")

    def has_handle(self, handle: object) -> bool:
        alias: str = self._wrapper.alias
        return alias == (handle if isinstance(handle, str) else getattr(handle, "alias", None))

    def read_tenant(self) -> dict[str, str]:
        return {TENANT: self._wrapper.schema_name} if has_tenants(self._wrapper) else {}

    async def commit(self) -> None:
        if not self.is_enclosed and not self.is_in_test:
            self._hooks, self._wrapper.run_on_commit = self._wrapper.run_on_commit, []
        self._atomic.__exit__(None, None, None)

    async def rollback(self) -> None:
        entered = self._wrapper.atomic_blocks
        for atomic in reversed(entered[entered.index(self._atomic) :]) if self._atomic in entered else ():
            with contextlib.suppress(Exception):
                atomic.__exit__(Error, None, None)

    async def run_hooks(self) -> None:
        for _, hook, is_robust in self._hooks:
            self._wrapper.on_commit(hook, is_robust)  # outside a transaction, it runs at once

    def call_at_end(self, hook: Hook) -> None:
        self._wrapper.on_commit(Conclusion(hook))
        if not self.is_in_test:  # captureOnCommitCallbacks() relies on their positions
            self._wrapper.run_on_commit.sort(key=lambda entry: not isinstance(entry[1], Conclusion))
        vars(self._wrapper).setdefault(AFTER_ROLLBACK, []).append(hook)
