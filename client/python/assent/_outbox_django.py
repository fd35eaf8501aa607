"""Sends messages in Django's transaction.

Django has no hook before a commit or after a rollback.  While a transaction has messages, `commit()` and `rollback()`
of its connection object are therefore replaced.
"""

from typing import Any

from ._blocking import run
from ._django import open_django
from ._outbox import Prepared, requeue_all, submit_all

HOOKS = "_assent_outbox"


class Hooks:
    def __init__(self, wrapper: Any) -> None:
        self.messages: list[Prepared] = []
        self.connection = wrapper.connection
        self._wrapper = wrapper
        self._replaced = {name: vars(wrapper).get(name) for name in ("commit", "rollback", HOOKS)}
        vars(wrapper).update({"commit": self._commit, "rollback": self._rollback, HOOKS: self})

    def remove(self) -> None:
        for name, value in self._replaced.items():
            del vars(self._wrapper)[name]
            if value is not None:
                vars(self._wrapper)[name] = value

    def _commit(self) -> None:
        self._wrapper.validate_no_atomic_block()
        try:
            if self._wrapper.connection is self.connection:  # otherwise the transaction was lost with its connection
                run(requeue_all(self.messages))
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
            run(submit_all(self.messages))


class DjangoSender:
    def __init__(self, handle: object) -> None:
        local = open_django(handle)
        self.database = local.database
        self._wrapper = local.handle

    async def execute(self, sql: str, key: str | None = None) -> Any:
        with self._wrapper.cursor() as cursor:
            cursor.execute(sql.replace("{key}", "%s"), [key] if key else None)
            return cursor.fetchone() if cursor.description else None

    async def flush(self) -> None:
        """Django writes changes at once."""

    def add(self, message: Prepared) -> None:
        hooks = vars(self._wrapper).get(HOOKS)
        if hooks is not None and hooks.connection is not self._wrapper.connection:
            hooks.remove()
            run(submit_all(hooks.messages))
            hooks = None
        (hooks or Hooks(self._wrapper)).messages.append(message)
