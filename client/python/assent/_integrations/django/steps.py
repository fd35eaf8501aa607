"""The database of a step that is declared with Django, and what its callbacks inherit."""

import contextlib
import datetime
import functools
import os
from collections.abc import AsyncIterator, Iterator, Mapping
from typing import Any

from django.conf import settings
from django.db import connections
from django.utils import timezone, translation
from django.utils.module_loading import import_string

from ..._base.blocking import run
from ..._databases.database import Database
from ..._databases.drivers import wrap_connection
from ..._steps import values
from ..._steps.databases import StepDatabase
from ..._steps.locations import TENANT
from ..._steps.steps import Steps
from .hooks import REPLACED, blocks, commit_held_blocks
from .local import check_commits, find_wrapper, has_tenants, is_in_test
from .spares import borrow_spare, is_pooled

LOCAL_TIME, LANGUAGE = "localTime", "language"  # in a step's payload
ALIAS = "alias"  # in a caller's


class DjangoAlias(StepDatabase):
    """Its source is the name of an alias, or a function that returns one."""

    passes_handle = False

    def check(self, name: str, is_async: bool) -> None:
        if is_async:
            raise TypeError(f"{name} must be synchronous, as Django's transactions are: call it with sync_to_async()")

    def store_locale(self) -> dict[str, Any]:
        members = super().store_locale()
        with contextlib.suppress(TypeError, LookupError):  # TIME_ZONE is None, or unknown
            now = datetime.datetime.now(timezone.get_current_timezone())
            zone = now.tzinfo if values.name_zone(now) else datetime.timezone(now.utcoffset() or datetime.timedelta())
            # A fixed time, because the cluster compares the context of a repeated start with that of the first.
            members[LOCAL_TIME] = values.dump(datetime.datetime(2000, 1, 1, tzinfo=zone))
        if (language := translation.get_language()) != settings.LANGUAGE_CODE:
            members[LANGUAGE] = language
        return members

    @contextlib.contextmanager
    def restore_locale(self, payload: Mapping[str, Any]) -> Iterator[None]:
        with super().restore_locale(payload), contextlib.ExitStack() as stack:
            if LOCAL_TIME in payload:
                stack.enter_context(timezone.override(values.load(payload[LOCAL_TIME], datetime.datetime).tzinfo))
            if (language := payload.get(LANGUAGE, settings.LANGUAGE_CODE)) != translation.get_language():
                stack.enter_context(translation.override(language))
            yield

    def _choose_alias(self) -> str:
        return str(self.source() if callable(self.source) else self.source)

    def store_tenant(self) -> dict[str, Any]:
        return {TENANT: wrapper.schema_name} if has_tenants(wrapper := connections[self._choose_alias()]) else {}

    def restore_tenant(self, payload: Mapping[str, Any]) -> contextlib.AbstractContextManager[object]:
        return enter_tenant(self._choose_alias(), payload)

    def find_transaction(self) -> object:
        check_commits(wrapper := connections[self._choose_alias()])
        if is_in_test(wrapper) and all(atomic._from_testcase for atomic in wrapper.atomic_blocks):
            return None
        return wrapper.alias if wrapper.connection is not None and not wrapper.get_autocommit() else None

    def open_caller(self) -> contextlib.AbstractAsyncContextManager[Any]:
        return contextlib.nullcontext(self._choose_alias())

    def count_connections(self) -> int | None:
        wrapper = connections[self._choose_alias()]
        return int(wrapper.pool.max_size) if is_pooled(wrapper) else None

    def list_suspended(self, handle: Any) -> list[Database]:
        wrapper, suspended = connections[handle], []
        while (wrapper := getattr(wrapper, REPLACED, None)) is not None:
            if wrapper.connection is not None:
                suspended.append(wrap_connection(wrapper.connection))
        return suspended

    def close_connections(self) -> None:
        connections.close_all()

    def read_name(self, handle: Any) -> str | None:
        name = os.path.basename(connections[handle].settings_dict["NAME"] or "")
        return f"{name} ({handle})" if callable(self.source) else name

    @contextlib.asynccontextmanager
    async def open_handle(self, payload: Mapping[str, Any]) -> AsyncIterator[Any]:
        alias = payload.get(ALIAS) or self._choose_alias()
        with suspend_transactions(alias), enter_tenant(alias, payload):
            yield alias


@contextlib.contextmanager
def enter_tenant(alias: str, payload: Mapping[str, Any]) -> Iterator[None]:
    """A callback gets the schema of its step or process."""
    with contextlib.ExitStack() as stack:
        if TENANT in payload and has_tenants(wrapper := connections[alias]):
            stack.callback(wrapper.set_tenant, wrapper.tenant, wrapper.include_public_schema)
            wrapper.set_schema(payload[TENANT])
        yield


@functools.cache
def get_steps() -> Steps:
    return Steps(
        DjangoAlias("default"),
        url=getattr(settings, "ASSENT_SERVICE_URL", None),
        key=getattr(settings, "ASSENT_PROPAGATION_KEY", None),
        context=[import_string(path) for path in getattr(settings, "ASSENT_STEP_CONTEXT", ())],
    )


@contextlib.contextmanager
def suspend_transactions(alias: str) -> Iterator[None]:
    """Give `alias` another connection if it has a transaction, and every alias that is part of a block."""
    check_commits(own := find_wrapper(alias))
    run(commit_held_blocks(own))  # a new connection would wait for their locks
    # Requests that wait for this callback may hold every connection of the alias's pool.
    is_busy = is_pooled(own) if own.connection is None else own.in_atomic_block or not own.autocommit
    with contextlib.ExitStack() as stack:
        for wrapper in connections.all(initialized_only=True):
            if ((wrapper is own and is_busy) or wrapper in blocks) and not is_in_test(wrapper):
                stack.callback(connections.__setitem__, wrapper.alias, wrapper)
                copy = connections[wrapper.alias] = stack.enter_context(borrow_spare(wrapper))
                setattr(copy, REPLACED, wrapper)
                if has_tenants(wrapper):
                    copy.set_tenant(wrapper.tenant, wrapper.include_public_schema)
        yield
