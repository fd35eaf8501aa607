"""Joins Django's transaction: the block is the outermost `atomic()` of one database."""

import contextlib
import functools
from collections.abc import Callable
from typing import Any

from django.conf import settings
from django.db import connections, transaction

from ..._base.blocking import is_blocking
from ..._base.harness import harness
from ..._base.scope import current, outside, warn_once
from ..._databases.database import ENDED, NO_ROLLBACK, DiscardOnInterruption
from ..._databases.drivers import wrap_connection
from ..._databases.hook_threads import PendingHooks
from ..._databases.local import Local
from ..._errors import Error, log, wrap_hook_errors
from ..._steps.locations import TENANT
from .hooks import Usage, blocks, commit_held_blocks, create_server, identify_database, stop_watching

HELD = "_assent_held"
NEVER_COMMITS = (
    "a TestCase never commits, so the node and its callbacks would not see this work: use "
    "assent.django_testing.ClusterTestCase, or with pytest django_db(transaction=True)"
)


class DjangoLocal(Local):
    """Django begins and ends a guarded block itself.  A branch begins and ends within its `atomic()`."""

    has_framework = True

    def __init__(self, wrapper: Any) -> None:
        super().__init__(wrapper, wrap_connection(wrapper.connection))
        self._atomic: Any = None
        self._hooks: list[Any] = []
        self._earlier_hooks = len(wrapper.run_on_commit)
        self._usage = Usage()
        self._has_committed_branch = False
        self.source = self._usage.source = identify_database(wrapper)
        # As for atomic(durable=True), the transaction of a TestCase does not count.
        self.is_in_test = bool(wrapper.atomic_blocks) and wrapper.atomic_blocks[-1]._from_testcase
        if (scope := current.get()) is not None and scope.step is not None:  # it has got no connection of its own
            self.is_in_test = is_in_test(wrapper)
        self._outer_usage = blocks.get(wrapper)

    def _get_database_name(self) -> object:
        return self.handle.settings_dict["NAME"]

    async def read_schemas(self) -> dict[str, str]:
        wrapper = self.handle
        wrapper.cursor().close()  # a backend may set the search path for each cursor
        return {TENANT: wrapper.schema_name} if has_tenants(wrapper) else {}

    def share(self) -> None:
        super().share()
        self._usage.is_shared, self._usage.settings = True, self.settings

    async def check_idle(self) -> None:
        if self.is_in_test:
            return
        if not self.handle.get_autocommit():
            raise ValueError(
                f"the database {self.handle.alias!r} already has a transaction: leave atomic() first, or exempt "
                "the view from ATOMIC_REQUESTS with @non_atomic_requests (a participant: @assent.django.participant). "
                "Django reads that mark only from a function, or from the dispatch() of a class.  The admin has an "
                "atomic() of its own around save_model(): enter the block around changeform_view()"
            )
        await super().check_idle()

    async def begin(self, is_fenced: bool = False, prepared_id: str = "") -> None:
        if is_fenced and self.is_in_test:
            raise ValueError("a branch of XA or AT cannot be part of a TestCase's transaction: use TransactionTestCase")
        self._enlist()
        blocks[self.handle] = self._usage
        atomic = transaction.atomic(self.handle.alias)
        async with DiscardOnInterruption(self.database):
            atomic.__enter__()
        self._atomic = self._usage.atomic = atomic
        if is_fenced:
            await super().begin(is_fenced, prepared_id)

    async def flush(self) -> None:
        self._usage.recover(self.handle)
        if self._usage.has_rollback:
            raise Error("CONFLICT", NO_ROLLBACK)
        # After set_rollback(True) or a caught error, atomic() would roll back without an exception.
        if self.handle.needs_rollback or self.handle.connection is not self.database.connection:
            raise Error("CONFLICT", f"{ENDED}, or set_rollback(True), on the alias {self.handle.alias!r}")
        if self.handle.atomic_blocks[-1:] != [self._atomic]:
            raise Error("CONFLICT", "an atomic() that was entered inside the block is still open")

    def has_hooks(self) -> bool:
        return bool(self.handle.run_on_commit)

    def take_hooks(self, pending: PendingHooks) -> Callable[[], None] | None:
        hooks, self.handle.run_on_commit = self.handle.run_on_commit, []
        if is_recorded := bool(hooks) and self.xa_branch is not None:
            self.before_commit[pending] = functools.partial(pending.record, self.database)

        def run_hooks() -> None:
            for _, hook, is_robust in hooks:
                try:
                    hook()
                except Exception:
                    log.exception("an on_commit() hook of a joined request has failed")
                    if not is_robust:
                        break
            try:
                if is_recorded:
                    with outside(), connections[self.handle.alias].cursor() as cursor:
                        pending.finish(cursor)
            except Exception as error:
                warn_once(f"{type(error).__name__} prevents the record that hooks have run, so they will count as lost")
            connections.close_all()

        return run_hooks if hooks else None

    async def hold(self) -> None:
        """The rest of the view runs in the transaction, but an error there does not end it."""
        self._atomic._from_testcase = True  # or Django would refuse atomic(durable=True)
        setattr(self._atomic, HELD, True)
        self.handle.rollback_exc = None
        self._usage.held_depth = len(self.handle.savepoint_ids)

    def can_end_hold(self) -> bool:
        return self._usage.is_autocommit_expected(self.handle)

    async def resume(self) -> None:
        self._usage.recover(self.handle)
        self._usage.held_depth = None
        await self.flush()

    async def count_writes(self) -> int:
        return create_server(self.handle).count().writes

    async def reopen(self) -> Local:
        local = await open_django_block(self.handle.alias)  # the caller may be another thread
        local.runs_hooks = False
        return local

    async def run_aside(self, function: Callable[[Any], None]) -> None:
        with contextlib.closing(self.handle.copy()) as wrapper:
            wrapper.ensure_connection()
            function(wrapper.connection)

    def _translate_errors(self) -> Any:
        return self.handle.wrap_database_errors

    def _exit_atomic(self, commits: bool) -> None:
        atomic, self._atomic = self._atomic, None
        if not self.is_in_test:
            self.handle.run_on_commit = []
        while self.handle.atomic_blocks and atomic in self.handle.atomic_blocks[:-1]:
            self.handle.atomic_blocks[-1].__exit__(Error, None, None)
        atomic.__exit__(None if commits else Error, None, None)

    async def commit(self) -> None:
        if not self.runs_hooks:
            del self.handle.run_on_commit[self._earlier_hooks :]
        self._hooks = [] if self.is_in_test else self.handle.run_on_commit
        # Since `flush()`, a handler of the log may have caught an error.
        if not self.database.is_prepared and (self.handle.needs_rollback or self.database.has_failed()):
            raise Error("CONFLICT", ENDED)
        if self.database.is_fenced:
            self._has_committed_branch = self.database.is_prepared  # if this commit fails, the leader's follows
            await super().commit()
            self._has_committed_branch = True
        else:
            if self.database.deferred_update:  # Django's own commit then finds nothing to send
                await super().commit()
            async with DiscardOnInterruption(self.database):
                self._exit_atomic(commits=True)

    async def rollback(self) -> None:
        if self._atomic is not None and not self.is_in_test and not self.database.is_fenced:
            self.database.adopt_transaction()
        await super().rollback()

    async def release(self) -> None:
        if self._is_enlisted:
            blocks.pop(self.handle, None)
            if self._outer_usage is not None:
                blocks[self.handle] = self._outer_usage
        self._delist()
        if not await self.database.release():
            with contextlib.suppress(Exception):
                self.handle.close()
        if self._atomic is not None:
            try:
                async with DiscardOnInterruption(self.database):
                    self._exit_atomic(commits=self._has_committed_branch)  # a cache of queries may be listening
            except Exception:  # the connection is lost, and only a new one has autocommit, which the hooks need
                self._usage.is_closing = True
        if self._usage.is_closing:
            with contextlib.suppress(Exception):
                self.handle.close()

    async def conclude(self, is_committed: bool) -> None:
        for _, hook, is_robust in self._hooks if is_committed else ():
            with wrap_hook_errors():
                self.handle.on_commit(hook, is_robust)  # outside a transaction, it runs at once


def is_in_test(wrapper: Any) -> bool:
    """In the transaction of a TestCase, whose data another connection would not see."""
    return (
        bool(wrapper.atomic_blocks)
        and wrapper.atomic_blocks[0]._from_testcase
        and not hasattr(wrapper.atomic_blocks[0], HELD)
    )


def check_commits(wrapper: Any) -> None:
    """Call it before work that a test's node is to finish."""
    if harness.cluster is not None and not harness.is_offline() and is_in_test(wrapper):
        raise Error("UNSUPPORTED", NEVER_COMMITS)


def find_wrapper(handle: Any) -> Any:
    alias = handle if isinstance(handle, str) else getattr(handle, "alias", None)
    if not settings.configured or alias not in connections:
        kind = f"{type(handle).__module__}.{type(handle).__name__}"
        raise TypeError(f"{kind} is not supported, unless it is the alias or connection of a database in DATABASES")
    if not is_blocking.get():
        raise TypeError("Django's transactions are synchronous: use Client or Guard, within sync_to_async()")
    wrapper = connections[alias]
    if not isinstance(handle, str) and handle != wrapper:
        raise ValueError(f"the connection is not the one that Django uses for {alias!r} in this thread")
    return wrapper


def has_tenants(wrapper: Any) -> bool:
    """Whether it has the backend of django-tenants."""
    return all(hasattr(wrapper, name) for name in ("set_tenant", "set_schema", "include_public_schema"))


def open_django(handle: Any) -> Local:
    wrapper = find_wrapper(handle)
    with outside():  # the statements that set up a connection
        wrapper.close_if_health_check_failed()
        wrapper.ensure_connection()
    return DjangoLocal(wrapper)


async def open_django_block(handle: Any) -> Local:
    wrapper = find_wrapper(handle)
    await commit_held_blocks(wrapper)
    stop_watching(wrapper)
    return open_django(handle)
