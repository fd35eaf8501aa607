"""Gives each call of a step a connection of its own, which is never that of an enclosing block."""

import contextlib
import datetime
import decimal
import inspect
import os
from collections.abc import AsyncIterator, Iterator, Mapping
from typing import Any

from .._base.blocking import is_blocking, resolve, shield
from .._base.scope import background, install_sqlalchemy_hooks
from .._databases.database import MISSING_TABLE, Database, list_classes
from .._databases.foreign import read_error_code
from .._databases.local import open_owned
from . import values as _values

LOCAL_TIME = "localTime"
LANGUAGE = "language"
DECIMAL = "decimalContext"


class DjangoAlias:
    """`alias` is a name, or a function that returns one."""

    def __init__(self, alias: Any) -> None:
        self.alias = alias


def list_suspended(database: object, handle: Any) -> list[Database]:
    """The connections of this thread whose local transactions wait for a step that has this handle."""
    if not isinstance(database, DjangoAlias):
        return []
    from .._integrations.django.local import list_replaced

    return list(list_replaced(handle))


def store_locale(database: object) -> dict[str, str | None]:
    """The members of a step's payload with Django's time zone and language, on which dates and texts depend."""
    members = {}
    if isinstance(database, DjangoAlias):
        from django.conf import settings
        from django.utils import timezone, translation

        with contextlib.suppress(TypeError, LookupError):  # TIME_ZONE is None, or unknown
            members[LOCAL_TIME] = _values.dump(datetime.datetime.now(timezone.get_current_timezone()))
        if (language := translation.get_language()) != settings.LANGUAGE_CODE:
            members[LANGUAGE] = language
    return members


@contextlib.contextmanager
def restore_locale(database: object, payload: Mapping[str, Any]) -> Iterator[None]:
    with contextlib.ExitStack() as stack:
        if isinstance(database, DjangoAlias):
            from django.conf import settings
            from django.utils import timezone, translation

            if LOCAL_TIME in payload:
                stack.enter_context(timezone.override(_values.load(payload[LOCAL_TIME], datetime.datetime).tzinfo))
            if (language := payload.get(LANGUAGE, settings.LANGUAGE_CODE)) != translation.get_language():
                stack.enter_context(translation.override(language))
        yield


def store_rounding() -> dict[str, dict[str, Any]]:
    """The member of a step's payload with the thread's own way to round, on which its amounts may depend."""
    own, default = decimal.getcontext(), decimal.DefaultContext
    is_default = (own.prec, own.rounding) == (default.prec, default.rounding)
    return {} if is_default else {DECIMAL: {"prec": own.prec, "rounding": own.rounding}}


def restore_rounding(payload: Mapping[str, Any]) -> contextlib.AbstractContextManager[object]:
    return decimal.localcontext(**payload[DECIMAL]) if DECIMAL in payload else contextlib.nullcontext()


def list_class_names(value: object) -> set[str]:
    return {name for package, name in list_classes(value) if package == "sqlalchemy"}


def check_database(database: object, name: str, is_async: bool) -> None:
    names = list_class_names(database)
    if not isinstance(database, DjangoAlias):
        install_sqlalchemy_hooks()  # now, because a listener cannot be added while another thread flushes
    if isinstance(database, DjangoAlias):
        if is_async:
            raise TypeError(f"{name} must be synchronous, as Django's transactions are: call it with sync_to_async()")
    elif names & {"Engine", "sessionmaker", "AsyncEngine", "async_sessionmaker"}:
        if is_async != bool(names & {"AsyncEngine", "async_sessionmaker"}):
            raise TypeError(f"{name} must be {'synchronous' if is_async else 'async'}, as its database's engine is")
    elif names or not callable(database):
        raise TypeError(
            f"each call of a step needs a session of its own, which a {type(database).__name__} does not give: pass an "
            "engine, a sessionmaker, or a function that opens a session or connection.  For Django, see assent.django"
        )


def is_missing_table(error: Exception) -> bool:
    return read_error_code(error) in MISSING_TABLE or str(error).startswith("no such table")


def open_session(database: Any) -> Any:
    """The application may read the objects that a step has returned, although their session is closed."""
    names = list_class_names(database)
    if names & {"Engine", "AsyncEngine"}:
        from .._integrations.sqlalchemy.internals import check_factories

        check_factories(database, "pass the sessionmaker to Steps instead of the engine")
    if "AsyncEngine" in names:
        from sqlalchemy.ext.asyncio import AsyncSession

        return AsyncSession(database, expire_on_commit=False)
    if "Engine" in names:
        from sqlalchemy.orm import Session

        return Session(database, expire_on_commit=False)
    return database(expire_on_commit=False) if names else database()


def list_session_listeners(database: Any) -> list[object]:
    """Those of the application that can change what a statement of a new session affects."""
    if not list_class_names(database):
        return []
    opened = open_session(database)
    events = getattr(opened, "sync_session", opened).dispatch
    listeners = (inspect.unwrap(one) for one in (*events.do_orm_execute, *events.before_flush, *events.after_begin))
    return [one for one in listeners if not str(getattr(one, "__module__", "")).startswith("assent.")]


def name_database(database: object, handle: Any) -> str | None:
    """What all instances of a service agree on, although they may reach the server by different addresses."""
    if isinstance(database, DjangoAlias):
        from django.db import connections

        name = os.path.basename(connections[handle].settings_dict["NAME"] or "")
        return f"{name} ({handle})" if callable(database.alias) else name
    with contextlib.suppress(Exception):  # a driver's connection, or a session that `open_local()` will refuse
        engine = handle.get_bind().engine
        name = os.path.basename(engine.url.database or "")
        if list_class_names(database):
            return name
        schemas = engine.get_execution_options().get("schema_translate_map") or {}
        return " ".join([name, *sorted(map(str, schemas.values()))])
    return None


@contextlib.asynccontextmanager
async def open_handle(database: Any, payload: Mapping[str, Any] | None = None) -> AsyncIterator[Any]:
    """Yield something that `open_local()` takes.  A callback passes the payload of its step."""
    if isinstance(database, DjangoAlias):
        from .._integrations.django.local import enter_tenant, suspend_transactions

        alias = database.alias() if callable(database.alias) else database.alias
        with suspend_transactions(alias), enter_tenant(alias, payload or {}), background.watch(alias):
            yield alias
        return
    opened = open_session(database)
    if not (names := list_class_names(opened)):
        unused = [opened]
        try:
            yield lambda: unused.pop() if unused else database()
        finally:
            if unused:
                with shield(), contextlib.suppress(Exception):
                    await (await open_owned(unused.pop)).release()
        return
    if ("AsyncSession" in names) == is_blocking.get() or not names & {"Session", "AsyncSession"}:
        raise TypeError("a step's database must open a Session for a def, and an AsyncSession for an async def")
    try:
        with background.watch(getattr(getattr(opened, "bind", None), "pool", None)):
            yield opened
    finally:
        with shield(), contextlib.suppress(Exception):
            await resolve(opened.close())
