"""Notices changes of objects that SQLAlchemy never writes.  This module adds hooks when it is imported."""

import contextvars
import weakref
from collections.abc import Callable
from typing import Any

from sqlalchemy import event, inspect
from sqlalchemy.orm import Mapper, Session

from .._base.methods import name_calling_module, replace_method
from .._base.scope import Block, current, report_doubt

DETACHED = (
    "a block, or the sender of a message, has changed a {} that belongs to no session, so nothing writes that change: "
    "load it with the session that commits, or change it for display in assent.outside()"
)
NAMES = "attribute_names"
DROPPED = "{} has dropped the change of an object, but its block commits: flush first, or expire() that object"


# The state of the last detached object that was changed outside any block, until a session's transaction ends.
last_detached: contextvars.ContextVar[weakref.ref[Any] | None] = contextvars.ContextVar("assent_detached", default=None)


def check_detached(state: Any) -> None:
    if state is not None and state.detached and state.modified:
        report_doubt(DETACHED.format(state.class_.__name__))


def check_last_detached() -> None:
    """A transaction is about to commit a message."""
    if reference := last_detached.get():
        check_detached(reference())


def watch_detached(state: Any) -> None:
    """It belongs to no session, so nothing writes its change unless it is added or merged."""
    if isinstance(scope := current.get(), Block) and scope.is_open:
        scope.final_checks[state] = lambda: None if scope.has_failed else check_detached(state)
    elif scope is None or not scope.is_deliberate:
        last_detached.set(weakref.ref(state))


def forget_detached(state: Any) -> None:
    if isinstance(scope := current.get(), Block):
        scope.final_checks.pop(state, None)
    if (reference := last_detached.get()) and reference() is state:
        last_detached.set(None)


def is_changed(session: Session, instance: Any, names: object) -> bool:
    """In one of these attributes, if there are any.  An iterator of names must stay unread."""
    state = inspect(instance, raiseerr=False)
    if not getattr(state, "persistent", False) or not state.modified or state.session is not session:
        return False
    if not names:
        return bool(session.is_modified(instance))
    attributes = (one for one in state.attrs if isinstance(names, list | tuple | set) and one.key in names)
    return any(one.history.has_changes() for one in attributes)


def has_changed_relative(session: Session, instance: Any, method: str) -> bool:
    """Among the objects to which `refresh()` cascades."""
    if method != "refresh" or not getattr(state := inspect(instance, raiseerr=False), "persistent", False):
        return False
    return any(is_changed(session, one[0], None) for one in state.mapper.cascade_iterator("refresh-expire", state))


def reload(original: Callable[..., None], session: Session, /, *args: Any, **options: Any) -> None:
    """The event `expire` follows the loss of the changes.  `expire()` of one object is the way to discard them."""
    # SQLAlchemy's own close() calls expunge_all().
    if isinstance(scope := current.get(), Block) and scope.is_open and name_calling_module() != Session.__module__:
        names = args[1] if len(args) > 1 else options.get(NAMES)
        chosen = args[:1] or ([options["instance"]] if "instance" in options else session.dirty)
        if any(is_changed(session, one, names) for one in chosen) or (
            not names and any(has_changed_relative(session, one, original.__name__) for one in chosen)
        ):
            scope.warn_before_commit(DROPPED.format(f"{original.__name__}()"))
    original(session, *args, **options)


for method_name in "refresh", "expire_all", "expunge", "expunge_all":
    replace_method(Session, method_name, reload)


@event.listens_for(Mapper, "refresh", raw=True)
def check_reload(state: Any, context: Any, names: object) -> None:
    """The object still counts as modified, but has the values of its row.  An update() has no context."""
    is_dropped = state.modified and not names and getattr(context, "populate_existing", context is None)
    if is_dropped and isinstance(scope := current.get(), Block) and scope.is_open:
        scope.warn_before_commit(DROPPED.format("an update()" if context is None else "populate_existing"))
