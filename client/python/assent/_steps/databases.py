"""Gives each call of a step a connection of its own, which is never that of an enclosing block."""

import contextlib
import decimal
import os
from collections.abc import AsyncIterator, Mapping
from typing import Any

lazy from sqlalchemy.ext.asyncio import AsyncSession
lazy from sqlalchemy.orm import Session

from .._base.blocking import is_blocking, resolve, shield
from .._base.integrations import find_integration, list_classes
from .._base.scope import current
from .._databases.database import Database
from .._databases.local import open_owned

DECIMAL = "decimalContext"
DEPTH = "assent.depth"  # in Session.info of a step or callback: the number of enclosing steps


def list_class_names(value: object) -> set[str]:
    return {name for package, name in list_classes(value) if package == "sqlalchemy"}


def count_running_steps() -> int:
    return 0 if (scope := current.get()) is None else len(scope.step_databases)


def open_session(database: Any) -> Any:
    """The application may read the objects that a step has returned, although their session is closed."""
    names = list_class_names(database)
    if "AsyncEngine" in names:
        return AsyncSession(database, expire_on_commit=False)
    if "Engine" in names:
        return Session(database, expire_on_commit=False)
    return database(expire_on_commit=False) if names else database()


class StepDatabase:
    """A SQLAlchemy engine or sessionmaker, or a function that opens a session or a driver's connection."""

    passes_handle = True  # as the first argument of a step and its callbacks

    def __init__(self, source: Any) -> None:
        self.source = source

    def check(self, name: str, is_async: bool) -> None:
        """The function `name` is being declared as a step."""
        names = list_class_names(self.source)
        if names & {"Engine", "sessionmaker", "AsyncEngine", "async_sessionmaker"}:
            if is_async != bool(names & {"AsyncEngine", "async_sessionmaker"}):
                raise TypeError(f"{name} must be {'synchronous' if is_async else 'async'}, as its database's engine is")
        elif names or not callable(self.source):
            raise TypeError(
                f"each call of a step needs a session of its own, which a {type(self.source).__name__} does not give: "
                "pass an engine, a sessionmaker, or a function that opens a session or connection.  For Django, see "
                "assent.django"
            )

    def store_locale(self) -> dict[str, Any]:
        """The members of a step's payload on which its amounts and texts may depend, such as the way to round."""
        own, default = decimal.getcontext(), decimal.DefaultContext
        is_default = (own.prec, own.rounding) == (default.prec, default.rounding)
        return {} if is_default else {DECIMAL: {"prec": own.prec, "rounding": own.rounding}}

    def restore_locale(self, payload: Mapping[str, Any]) -> contextlib.AbstractContextManager[object]:
        return decimal.localcontext(**payload[DECIMAL]) if DECIMAL in payload else contextlib.nullcontext()

    def store_tenant(self) -> dict[str, Any]:
        """The members of a process's context with which a framework chooses the database."""
        return {}

    def restore_tenant(self, payload: Mapping[str, Any]) -> contextlib.AbstractContextManager[object]:
        return contextlib.nullcontext()

    def find_transaction(self) -> object:
        """The handle of the application's open transaction, if the framework keeps one for each thread."""
        return None

    def open_caller(self) -> contextlib.AbstractAsyncContextManager[Any]:
        """Yields the handle for a call of a process, which uses the application's own pool as any caller does."""
        return self.open_handle({})

    def get_engine(self) -> object:
        """That of a sessionmaker, or else the source itself."""
        return getattr(self.source, "kw", {}).get("bind", self.source)

    def count_connections(self) -> int | None:
        """The most that its pool lends at a time, if that is known and limited."""
        pool = getattr(self.get_engine(), "pool", None)
        return None if (integration := find_integration(pool)) is None else integration.count_connections(pool)

    def list_suspended(self, handle: Any) -> list[Database]:
        """The connections of this thread whose local transactions wait for a step that has this handle."""
        return []

    def close_connections(self) -> None:
        """Those that a framework keeps for the calling thread, which is about to end."""

    def read_name(self, handle: Any) -> str | None:
        """What all instances of a service agree on, although they may reach the server by different addresses."""
        with contextlib.suppress(Exception):  # a driver's connection, or a session that `open_local()` will refuse
            engine = handle.get_bind().engine
            name = os.path.basename(engine.url.database or "")
            if list_class_names(self.source):
                return name
            schemas = engine.get_execution_options().get("schema_translate_map") or {}
            return " ".join([name, *sorted(map(str, schemas.values()))])
        return None

    @contextlib.asynccontextmanager
    async def open_handle(self, payload: Mapping[str, Any]) -> AsyncIterator[Any]:
        """Yield something that `open_local()` takes.  A callback passes the payload of its step."""
        opened = open_session(self.source)
        if not (names := list_class_names(opened)):
            unused = [opened]
            try:
                yield lambda: unused.pop() if unused else self.source()
            finally:
                if unused:
                    with shield(), contextlib.suppress(Exception):
                        await (await open_owned(unused.pop)).release()
            return
        if ("AsyncSession" in names) == is_blocking.get() or not names & {"Session", "AsyncSession"}:
            raise TypeError("a step's database must open a Session for a def, and an AsyncSession for an async def")
        opened.info[DEPTH] = count_running_steps()
        try:
            yield opened
        finally:
            with shield(), contextlib.suppress(Exception):
                await resolve(opened.close())
