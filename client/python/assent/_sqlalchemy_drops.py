"""Notices changes of objects that SQLAlchemy never writes.  This module adds hooks when it is imported."""

import functools
import sys
from collections.abc import Callable
from typing import Any

from sqlalchemy import event, inspect
from sqlalchemy.orm import Mapper, Session

from ._scope import Block, current, warn_once

DETACHED = (
    "a block has changed a {} that belongs to no session, so nothing writes that change: load it with the block's "
    "session, or change it for display in assent.outside()"
)
NAMES = "attribute_names"
DROPPED = "{} has dropped the change of an object, but its block commits: flush first, or expire() that object"


def watch_detached(state: Any) -> None:
    """It belongs to no session, so nothing writes its change unless it is added or merged."""

    def check(block: Block) -> None:
        if not block.has_failed and state.detached and state.modified:
            warn_once(DETACHED.format(state.class_.__name__))

    if isinstance(scope := current.get(), Block) and scope.is_open:
        scope.final_checks[state] = functools.partial(check, scope)


def forget_detached(state: Any) -> None:
    if isinstance(scope := current.get(), Block):
        scope.final_checks.pop(state, None)


def is_changed(session: Session, instance: Any, names: object) -> bool:
    """In one of these attributes, if there are any.  An iterator of names must stay unread."""
    if not names:
        return session.is_modified(instance)
    attributes = (one for one in inspect(instance).attrs if isinstance(names, list | tuple | set) and one.key in names)
    return any(one.history.has_changes() for one in attributes)


def wrap_reload(original: Callable[..., None]) -> Callable[..., None]:
    """The event `expire` follows the loss of the changes.  `expire()` of one object is the way to discard them."""

    @functools.wraps(original)
    def reload(session: Session, /, *args: Any, **options: Any) -> None:
        scope, caller = current.get(), sys._getframe().f_back  # SQLAlchemy's own close() calls expunge_all()
        is_own = caller is not None and caller.f_globals.get("__name__") == Session.__module__
        if isinstance(scope, Block) and scope.is_open and not is_own:
            changed, names = session.dirty, args[1] if len(args) > 1 else options.get(NAMES)
            chosen = args[:1] or ([options["instance"]] if "instance" in options else ())
            if any(one in changed and is_changed(session, one, names) for one in chosen or changed):
                scope.warn_before_commit(DROPPED.format(f"{original.__name__}()"))
        original(session, *args, **options)

    return reload


for method_name in "refresh", "expire_all", "expunge", "expunge_all":
    setattr(Session, method_name, wrap_reload(vars(Session)[method_name]))


@event.listens_for(Mapper, "refresh", raw=True)
def check_reload(state: Any, context: Any, names: object) -> None:
    """The object still counts as modified, but has the values of its row.  An update() has no context."""
    is_dropped = state.modified and not names and getattr(context, "populate_existing", context is None)
    if is_dropped and isinstance(scope := current.get(), Block) and scope.is_open:
        scope.warn_before_commit(DROPPED.format("an update()" if context is None else "populate_existing"))
