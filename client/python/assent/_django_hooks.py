"""Lets every alias of Django consult the scope.  This module replaces methods of Django's classes when it is imported.

`execute_wrapper()` would cover only one thread's connections, and neither `callproc()` nor commits.
"""

import contextlib
import functools
import weakref
from collections.abc import Callable, Iterator
from typing import Any

import django
from django.db import DatabaseError, connections, transaction
from django.db.backends.base.base import BaseDatabaseWrapper
from django.db.backends.utils import CursorWrapper

from ._blocking import run
from ._foreign import SERVERS, Server, Watch, query
from ._handler import current_handler
from ._scope import find_watching_scope, members

WATCH = "_assent_watch"


class Usage:
    """What the application has done with the connection of a block."""

    has_statements = False
    has_rollback = False  # which Django has refused
    held_depth: int | None = None  # of the savepoints, while the block has ended and waits for the response
    _has_undone_error = False

    def is_autocommit_expected(self, wrapper: Any) -> bool:
        """The application then expects an error to undo only its statement or its atomic()."""
        return self.held_depth == len(wrapper.savepoint_ids)

    def recover(self, wrapper: Any) -> None:
        """Django marks the transaction for a rollback after the error has left the cursor."""
        if self._has_undone_error:
            wrapper.needs_rollback = self._has_undone_error = False

    def run_alone(self, wrapper: Any, send: Callable[[], Any]) -> Any:
        self.recover(wrapper)
        is_postgresql = wrapper.vendor == "postgresql"  # the others undo only the statement
        if is_postgresql:
            try:
                query(wrapper.connection, "savepoint assent_statement")
            except wrapper.Database.Error:  # an atomic() has failed, and this statement rolls it back
                return send()
        try:
            return send()
        except DatabaseError:
            with contextlib.suppress(wrapper.Database.Error):
                if is_postgresql:
                    query(wrapper.connection, "rollback to savepoint assent_statement")
                self._has_undone_error = not wrapper.needs_rollback
            raise


# The connections that are part of a block.
blocks: weakref.WeakKeyDictionary[Any, Usage] = weakref.WeakKeyDictionary()


def describe_alias(wrapper: Any) -> str:
    return repr(wrapper.alias)


def identify_database(wrapper: Any) -> object:
    return "django", *(str(wrapper.settings_dict[name]) for name in ("HOST", "PORT", "NAME"))


async def commit_held_blocks(wrapper: Any) -> None:
    """Another connection would not see the work of a guarded block that waits for the response."""
    source, handler = identify_database(wrapper), current_handler.get()
    if handler is not None and handler.is_holding(source) and handler.can_hold():
        owners = (other for other in connections.all() if other in blocks and identify_database(other) == source)
        if any(blocks[owner].is_autocommit_expected(owner) for owner in owners):  # not within a later atomic()
            await handler.commit_early(source)


def find_watch(wrapper: Any) -> Watch | None:
    watch: Watch | None = vars(wrapper).get(WATCH)
    return watch if watch is not None and watch.server.connection is wrapper.connection else None


def create_server(wrapper: Any) -> Server:
    return SERVERS.get(wrapper.vendor, Server)(wrapper.connection, wrapper.connection, wrapper.close)


def create_watch(wrapper: Any) -> Watch:
    watch = vars(wrapper)[WATCH] = Watch(describe_alias(wrapper), create_server(wrapper))
    return watch


def stop_watching(wrapper: Any) -> None:
    """Make the session writable again, unless a transaction is open, whose end does that."""
    if (watch := find_watch(wrapper)) and wrapper.autocommit and not wrapper.in_atomic_block:
        watch.note_rollback()


def run_statement(execute: Callable[..., Any], cursor: Any, *args: Any, **options: Any) -> Any:
    wrapper = cursor.db
    if usage := blocks.get(wrapper):
        usage.has_statements = True
        if usage.is_autocommit_expected(wrapper):
            return usage.run_alone(wrapper, lambda: execute(cursor, *args, **options))
        return execute(cursor, *args, **options)
    if current_handler.get():
        run(commit_held_blocks(wrapper))
    scope, watch = find_watching_scope(wrapper.alias, lambda: describe_alias(wrapper)), find_watch(wrapper)
    if (scope is None and watch is None) or id(wrapper.connection) in members or wrapper.connection is None:
        return execute(cursor, *args, **options)
    wrapper.validate_no_broken_transaction()
    if scope is not None:
        scope.call_at_end(wrapper, functools.partial(stop_watching, wrapper))
        args = tuple(list(arg) if isinstance(arg, Iterator) else arg for arg in args)  # they may be sent twice
    is_autocommit = wrapper.autocommit and not wrapper.in_atomic_block
    with wrapper.wrap_database_errors:
        return (watch or create_watch(wrapper)).run_statement(
            scope, is_autocommit, next(iter(args), ""), cursor.cursor, lambda: execute(cursor, *args, **options)
        )


def enter_atomic(original: Callable[[Any], None], atomic: Any) -> None:
    if current_handler.get():
        wrapper = transaction.get_connection(atomic.using)
        if (usage := blocks.get(wrapper)) and usage.is_autocommit_expected(wrapper):
            usage.recover(wrapper)
            atomic.savepoint = True
    original(atomic)


def commit(original: Callable[[Any], None], wrapper: Any) -> None:
    if not wrapper.in_atomic_block and (watch := find_watch(wrapper)):
        try:
            with wrapper.wrap_database_errors:
                watch.check_commit()
        except BaseException:  # after our errors, atomic() only turns autocommit on, which commits on MySQL
            try:
                wrapper.rollback()
            except Exception:
                with contextlib.suppress(Exception):
                    wrapper.close()
            raise
    original(wrapper)


def roll_back(original: Callable[[Any], None], wrapper: Any) -> None:
    if wrapper.in_atomic_block:  # Django refuses it
        if usage := blocks.get(wrapper):
            usage.has_rollback = True
    elif watch := find_watch(wrapper):
        watch.note_rollback()
    original(wrapper)


def replace_method(owner: type, name: str, replacement: Callable[..., Any]) -> None:
    original = vars(owner).get(name)
    if original is None:
        raise ImportError(f"assent does not support Django {django.__version__}: {owner.__name__}.{name} is missing")

    @functools.wraps(original)
    def method(*args: Any, **options: Any) -> Any:
        return replacement(original, *args, **options)

    setattr(owner, name, method)


for method_name in "_execute", "_executemany", "callproc":
    replace_method(CursorWrapper, method_name, run_statement)
replace_method(transaction.Atomic, "__enter__", enter_atomic)
replace_method(BaseDatabaseWrapper, "commit", commit)
replace_method(BaseDatabaseWrapper, "rollback", roll_back)
