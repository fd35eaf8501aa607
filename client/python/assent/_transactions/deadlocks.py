"""Finds transactions that wait for each other's prepared branches, by means of the cluster's locks.

A transaction whose statement waits takes a lock for each of its prepared branches, named after the gtrid.  It then asks
for the lock of the branch that blocks it.  The cluster refuses the request that closes a cycle, so exactly one
transaction gives up.  The Java library uses the same locks.
"""

from .._base import clock
from .._errors import Error
from .._protocol.transport import Transport, quote

# Most waits end sooner, and then cost no command.
DELAY_SECONDS = 1.0
# Each poll renews the request.  It ends by itself if the statement has stopped waiting.
WAIT_MS = 5000
# The application needs the rest of the transaction's 512 locks.
LOCKS_MAX = 128


class WaitReport:
    """What one request has told the cluster."""

    def __init__(self, transport: Transport) -> None:
        self._transport = transport
        self._due = clock.monotonic() + DELAY_SECONDS
        self._locked: set[str] = set()

    async def _fetch_holder(self, gtrid: str) -> str:
        """Return the outermost xid, or "" if that transaction does not wait."""
        if not gtrid.startswith("assent:"):  # of another transaction manager
            return ""
        holders = (await self._transport.request("GET", f"freezes/{quote(gtrid)}", {}))["holders"]
        return next((holder["xid"] for holder in holders if holder["mode"] == "exclusive"), "")

    async def _is_one_transaction(self, gtrids: set[str]) -> bool:
        holders = set()
        for gtrid in gtrids:
            holders.add(await self._fetch_holder(gtrid))
            if "" in holders or len(holders) > 1:
                return False
        return True

    async def find_deadlock(self, root: str, own: set[str], blockers: list[set[str]]) -> set[str]:
        """The statement waits for one gtrid of each set in `blockers`.  Return a set that waits for `root` in turn."""
        foreign = [others for candidates in blockers if (others := candidates - own)]
        if not foreign or len(own) > LOCKS_MAX or clock.monotonic() < self._due:
            return set()
        for gtrid in own - self._locked:
            await self._transport.post("freeze", xid=root, resource=gtrid, mode="exclusive")
            self._locked.add(gtrid)
        for others in foreign:
            try:
                if await self._is_one_transaction(others):
                    await self._transport.post("freeze", xid=root, resource=min(others), mode="shared", wait_ms=WAIT_MS)
            except Error as error:
                if error.code != "DEADLOCK":
                    raise
                return others
        return set()
