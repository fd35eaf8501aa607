"""Ends the effect of `SET LOCAL` with the application's transaction, which in a joined request is only a savepoint."""

import re

from .database import Database, suppress_codes
from .foreign import FAILED_TRANSACTION

SET_LOCAL = re.compile(
    r"""\bset\s+local\s+(time\s+zone|session\s+authorization|[\w."]+)|\bset_config\s*\(\s*(?:'([\w.]+)')?""",
    re.IGNORECASE,
)
OWN = re.compile(r"\bassent(\.marker|_setting)\b")
FOR_SESSION = re.compile(r",\s*false\s*\)", re.IGNORECASE)
NAMES = {"time zone": "timezone", "schema": "search_path", "session authorization": "session_authorization"}


class LocalSettings:
    """Of one branch at PostgreSQL."""

    def __init__(self, database: Database) -> None:
        self._database = database
        self._earlier: dict[str, str] = {}

    async def _read(self, name: str) -> str:
        row = await self._database.execute("select pg_catalog.current_setting(?, true)", name)
        return (row and row[0]) or ""

    async def _write(self, name: str, value: str) -> None:
        await self._database.execute("select pg_catalog.set_config(?, ?, true) as assent_setting", name, value)

    async def remember(self, sql: str) -> None:
        """The application is about to run `sql`."""
        if "set" not in (text := sql.lower()) or ("local" not in text and "set_config" not in text) or OWN.search(text):
            return
        for keyword, argument in SET_LOCAL.findall(text):
            name = " ".join(keyword.replace('"', "").split()) or argument
            name = NAMES.get(name, name)
            if not keyword and FOR_SESSION.search(text):
                continue
            if name and name not in self._earlier and not name.startswith("transaction"):
                self._earlier[name] = await self._read(name)

    def is_changed(self) -> bool:
        return bool(self._earlier)

    def forget(self) -> None:
        """What has been set so far lasts until the end of the request."""
        self._earlier = {}

    async def restore(self) -> dict[str, str]:
        """Return the application's values."""
        earlier, self._earlier, values = self._earlier, {}, {}
        with suppress_codes(FAILED_TRANSACTION):
            for name in reversed(earlier):
                values[name] = await self._read(name)
                await self._write(name, earlier[name])
        return values

    async def apply(self, values: dict[str, str]) -> None:
        """The inverse of `restore()`."""
        for name in reversed(values):
            self._earlier[name] = await self._read(name)
            await self._write(name, values[name])
