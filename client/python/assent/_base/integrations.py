"""Finds the integration of a framework.  None is imported unless the application has imported its framework.

Importing an integration installs its hooks.  It provides `open_local()`, `open_caller()`, `prepare_outbox()`,
`open_sender()` and `list_enclosing()`.
"""

import contextlib
import functools
import importlib
import sys
from types import ModuleType


@functools.lru_cache(maxsize=256)
def list_bases(kind: type) -> tuple[tuple[str, str], ...]:
    return tuple((base.__module__.partition(".")[0], base.__name__) for base in kind.__mro__)


def list_classes(connection: object) -> tuple[tuple[str, str], ...]:
    kind: type = connection.__class__  # a tracer's proxy reports the class that it wraps
    return list_bases(kind)


@functools.cache
def load_integration(package: str) -> ModuleType:
    return importlib.import_module(f"assent._integrations.{package}")


def has_sqlalchemy() -> bool:
    return not getattr(sys.modules.get("sqlalchemy"), "__version__", "1.").startswith("1.")


def list_integrations() -> list[ModuleType]:
    """Raises ImportError for an unsupported version."""
    found = [load_integration("django")] if "django.db" in sys.modules else []
    return [*found, load_integration("sqlalchemy")] if has_sqlalchemy() else found


def install_integrations() -> None:
    """Call it when a client, guard, outbox or step is created.

    SQLAlchemy forbids a new listener while another thread runs its event, and the first block must know the request and
    the local transaction around it.  An unsupported version is reported by that block, since sagas do not need it.
    """
    with contextlib.suppress(ImportError):
        if has_sqlalchemy():
            load_integration("sqlalchemy")
    with contextlib.suppress(ImportError):
        if hasattr(sys.modules.get("django.db.transaction"), "atomic"):  # or its import is under way
            load_integration("django")
    with contextlib.suppress(ImportError):
        if hasattr(sys.modules.get("fastapi"), "FastAPI"):
            importlib.import_module("assent.fastapi")


def find_integration(handle: object) -> ModuleType | None:
    """That of a session, a connection or an alias.  None for a driver's connection."""
    packages = {package for package, _ in list_classes(handle)}
    if "sqlalchemy" in packages:
        return load_integration("sqlalchemy")
    if "django" in packages or (isinstance(handle, str) and "django.db" in sys.modules):
        return load_integration("django")
    return None
