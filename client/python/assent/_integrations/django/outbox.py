"""Sends messages in Django's transaction.

Django has no hook before a commit or after a rollback.  While a transaction has messages, `commit()` and `rollback()`
of its connection object are therefore replaced.
"""

from typing import Any

from ..._base.blocking import run
from ..._outbox.outbox import Pending
from .local import open_django

HOOKS = "_assent_outbox"


class Hooks:
    def __init__(self, wrapper: Any, pending: Pending) -> None:
        self.pending = pending
        self._wrapper = wrapper
        self._replaced = {name: vars(wrapper).get(name) for name in ("commit", "rollback", HOOKS)}
        vars(wrapper).update({"commit": self._commit, "rollback": self._rollback, HOOKS: self})

    def is_lost(self) -> bool:
        """Whether the transaction was lost with its connection."""
        return self._wrapper.connection is not self.pending.database.connection

    def remove(self) -> None:
        for name, value in self._replaced.items():
            del vars(self._wrapper)[name]
            if value is not None:
                vars(self._wrapper)[name] = value

    def _commit(self) -> None:
        self._wrapper.validate_no_atomic_block()
        try:
            if not self.is_lost():
                with self._wrapper.wrap_database_errors:
                    run(self.pending.before_commit())
        except BaseException:
            self._abandon()
            raise
        self._end("commit")

    def _abandon(self) -> None:
        """After an error that is not the database's, atomic() only turns autocommit on, which commits on MySQL."""
        try:
            self._rollback()
        except Exception:
            self._wrapper.close()

    def _rollback(self) -> None:
        if self._wrapper.in_atomic_block:
            type(self._wrapper).rollback(self._wrapper)  # which refuses it, and prevents the commit of our blocks
        self._end("rollback")

    def _end(self, verb: str) -> None:
        self.remove()
        try:
            getattr(self._wrapper, verb)()
        finally:
            run(self.pending.after_end())


class DjangoSender:
    def __init__(self, handle: object) -> None:
        local = open_django(handle)
        self.database = local.database
        self._wrapper = local.handle

    async def query(self, sql: str, *values: object) -> Any:
        with self._wrapper.cursor() as cursor:
            cursor.execute(sql.replace("?", "%s"), values or None)
            return cursor.fetchone()

    async def change(self, sql: str, *values: object) -> int:
        with self._wrapper.cursor() as cursor:
            cursor.execute(sql.replace("?", "%s"), values)
            return int(cursor.rowcount)

    async def flush(self) -> None:
        """Django writes changes at once."""

    def get_pending(self) -> Pending:
        hooks: Hooks | None = vars(self._wrapper).get(HOOKS)
        if hooks is not None and hooks.is_lost():
            hooks.remove()
            run(hooks.pending.after_end())
            hooks = None
        return (hooks or Hooks(self._wrapper, Pending(self.database))).pending
