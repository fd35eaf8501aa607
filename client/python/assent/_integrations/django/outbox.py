"""Sends messages in Django's transaction.  The hooks of its commit and rollback finish them."""

from typing import Any

from ..._outbox.outbox import Pending
from .hooks import PENDING, find_pending
from .local import check_commits, open_django


class DjangoSender:
    def __init__(self, handle: object) -> None:
        local = open_django(handle)
        self.database = local.database
        self._wrapper = local.handle
        check_commits(self._wrapper)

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

    def read_login(self) -> tuple[str | None, int | str | None, str | None]:
        settings = self._wrapper.settings_dict
        return settings["HOST"], settings["PORT"], settings["PASSWORD"]

    def get_pending(self) -> Pending:
        if (pending := find_pending(self._wrapper)) is None:
            pending = vars(self._wrapper)[PENDING] = Pending(self.database)
        return pending
