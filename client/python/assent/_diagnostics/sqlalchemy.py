"""Finds the changes of objects that SQLAlchemy never writes, or writes wrongly.  This module adds hooks on import."""

import functools
from collections.abc import Callable
from typing import Any, cast

from sqlalchemy import Connection, Integer, event, inspect
from sqlalchemy.orm import InstanceState, Mapper, Session, SessionTransaction
from sqlalchemy.orm.attributes import instance_dict

from .._base.methods import name_calling_module, replace_method
from .._databases.savepoints import Effect, record_effect
from .._integrations.sqlalchemy.internals import JOINED, Connect, CoreSession, intercept_connect, is_own_listener
from .._integrations.sqlalchemy.local import blocks
from .._integrations.sqlalchemy.overwrites import identify_row, list_replaced
from .._integrations.sqlalchemy.rollbacks import find_watch
from .inspection import Inspection, find_inspection, get_inspection, report_doubt
from .missed_rows import is_kept_work
from .steps import LOST
from .traces import find_trace
from .unseen_writes import get_checks

DETACHED = (
    "a block has changed a {} that belongs to no session, so nothing writes that change: load it with the session that "
    "commits, or change it for display in assent.outside()"
)
DROPPED = "{} has dropped the change of an object, but its block commits: flush first, or expire() that object"
UNFLUSHED = (
    "a savepoint has rolled back, but an object of another session was changed inside it, and may still be written: "
    "set a savepoint in each session"
)
REUSED_VERSION = (
    "an AT branch increments the version of {}.  A rollback restores the old number, so the next writer reuses this "
    "one, and a stale update passes its check: use random versions, or the mode XA"
)
ROLLBACK_HOOKS = (
    "a session of a joined request has committed, so its after_rollback listeners do not run if the caller rolls back: "
    "undo that work in the compensation of a step"
)
CHANGE = "_assent_change"  # of a SessionTransaction: the first change of an object since the last flush


def note_change(original: Callable[..., None], state: Any, /, *args: Any, **options: Any) -> None:
    def check_detached(inspection: Inspection) -> None:
        if state.detached and state.modified:
            inspection.doubt(DETACHED.format(state.class_.__name__))

    original(state, *args, **options)
    if (session := state.session) is not None:
        record_change(session)
    elif state.key is not None and (inspection := find_inspection()):
        inspection.final_checks[state] = functools.partial(check_detached, inspection)


@event.listens_for(Session, "before_attach")
def record_change(session: Session, *instance: object) -> None:
    transaction, inspection = session.get_transaction(), find_inspection()
    if transaction is not None and inspection is not None and CHANGE not in vars(transaction):
        record_effect(inspection.block, vars(transaction).setdefault(CHANGE, Effect("change", "")))


@event.listens_for(Session, "before_flush")
def check_flush(session: Session, *details: object) -> None:
    transaction = session.get_transaction()
    if transaction is not None and (change := vars(transaction).pop(CHANGE, None)) and change.savepoint:
        report_doubt(UNFLUSHED)


@event.listens_for(Session, "after_transaction_end")
def forget_change(session: Session, transaction: SessionTransaction) -> None:
    if transaction.nested and (outer := session.get_transaction()) is not None:
        vars(outer).pop(CHANGE, None)


def check_last_call(inspection: Inspection, rollback: int) -> None:
    """A session has rolled back before the effect with the index `rollback`.  It may have begun only after a call."""
    kept = [(index, effect) for index, effect in enumerate(inspection.block.effects[-1]) if is_kept_work(effect)]
    if kept and kept[-1][0] < rollback and (last := kept[-1][1]).kind != "write" and not last.savepoint:
        inspection.doubt(
            f"a session has rolled back after {last.description}, which commits nevertheless: to undo that too, let an "
            "exception leave the block.  Otherwise make the attempt in a begin_nested()"
        )


@event.listens_for(Session, "after_rollback")
def note_rollback(session: Session) -> None:
    watch = find_watch(session.get_nested_transaction() or session.get_transaction())
    if watch is not None and watch.has_lost_work and (watch.earlier_writes or JOINED in session.info):
        for inspection in filter(None, map(get_inspection, watch._blocks)):
            position = len(inspection.block.effects[-1])
            inspection.final_checks[check_last_call] = functools.partial(check_last_call, inspection, position)


@event.listens_for(Session, "before_commit")
def check_rollback_hooks(session: Session) -> None:
    """Those of a joined request do not run if its caller rolls back."""
    inspection, dispatch = find_inspection(), cast(Any, session.dispatch)
    if inspection is None or inspection.block.step is not None or isinstance(session, CoreSession):
        return
    has_hooks = not all(map(is_own_listener, (*dispatch.after_rollback, *dispatch.after_soft_rollback)))
    is_request = inspection.block.is_joined and inspection.block.tx is not None and inspection.block.tx._outer is None
    if has_hooks and is_request and (checks := get_checks(inspection.block.tables)):
        checks.report(ROLLBACK_HOOKS, may_refuse=False)


@event.listens_for(Session, "after_begin")
def watch_options(session: Session, transaction: SessionTransaction, connection: Connection) -> None:
    """Without its block, those of `session.connection()` would apply if the session had not run a statement yet."""

    def check_options(connect: Connect, bind: Any, options: Any) -> Connection:
        known = {"isolation_level": connection.default_isolation_level, **connection.get_execution_options()}
        for name in (name for name, value in (options or {}).items() if known.get(name) != value):
            report_doubt(f"a session's option {name} is ignored, because its block has begun: set it on the engine")
        return connect(bind, options)

    if session in blocks and transaction.parent is None:
        intercept_connect(transaction, check_options)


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
    if find_inspection() and name_calling_module() != Session.__module__:  # its own close() calls expunge_all()
        names = args[1] if len(args) > 1 else options.get("attribute_names")
        chosen = args[:1] or ([options["instance"]] if "instance" in options else session.dirty)
        if any(is_changed(session, one, names) for one in chosen) or (
            not names and any(has_changed_relative(session, one, original.__name__) for one in chosen)
        ):
            report_doubt(DROPPED.format(f"{original.__name__}()"))
    original(session, *args, **options)


@event.listens_for(Mapper, "refresh", raw=True)
def check_reload(state: Any, context: Any, names: object) -> None:
    """The object still counts as modified, but has the values of its row.  An update() has no context."""
    if state.modified and not names and getattr(context, "populate_existing", context is None):
        report_doubt(DROPPED.format("an update()" if context is None else "populate_existing"))


def note_merge(original: Callable[..., Any], session: Session, state: Any, /, *args: Any, **options: Any) -> Any:
    if inspection := find_inspection():
        inspection.final_checks.pop(state, None)
    return original(session, state, *args, **options)


def check_merge(merge: Callable[..., Any], session: Session, instance: Any, *args: Any, **options: Any) -> Any:
    """It copies all attributes, also those that the application has not changed."""
    merged, inspection = merge(session, instance, *args, **options), find_inspection()
    if inspection and inspection.block.step is not None and merged is not instance and (state := inspect(instance)).key:
        loaded = {name: state.dict[name] for name in state.unmodified & state.dict.keys()}
        loaded |= list_replaced(state.mapper, instance)
        if any(loaded.get(name, old) != old for name, old in list_replaced(state.mapper, merged).items()):
            inspection.doubt(LOST.format(identify_row(state.mapper, merged)[0]))
    return merged


def note_object(mapper: Any, connection: Connection, instance: object, old: Any, new: Any) -> None:
    if (trace := find_trace(connection.connection.driver_connection)) and trace.replaced is not None:
        trace.replaced.note_object(identify_row(mapper, instance), old, new)


@event.listens_for(Mapper, "after_insert")
def note_insert(mapper: Any, connection: Connection, instance: object) -> None:
    note_object(mapper, connection, instance, None, instance_dict(instance))


@event.listens_for(Mapper, "before_delete")
def note_deletion(mapper: Any, connection: Connection, instance: object) -> None:
    note_object(mapper, connection, instance, instance_dict(instance), None)


@event.listens_for(Mapper, "before_update")
def note_update(mapper: Any, connection: Connection, instance: object) -> None:
    if (trace := find_trace(connection.connection.driver_connection)) is None:
        return
    note_object(mapper, connection, instance, list_replaced(mapper, instance), instance_dict(instance))
    is_at_branch = trace.local.database.is_fenced and not trace.local.database.prepared_id
    is_counted = mapper.version_id_generator and isinstance(getattr(mapper.version_id_col, "type", None), Integer)
    if is_at_branch and is_counted:
        report_doubt(REUSED_VERSION.format(mapper.class_.__name__))


replace_method(InstanceState, "_modified_event", note_change)
replace_method(Session, "_merge", note_merge)
replace_method(Session, "merge", check_merge)
for method_name in "refresh", "expire_all", "expunge", "expunge_all":
    replace_method(Session, method_name, reload)
