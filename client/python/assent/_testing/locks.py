"""Lets the processes of a parallel test run take turns at what they share: a database, or a given node."""

import contextlib
import getpass
import hashlib
import sqlite3
import tempfile
from pathlib import Path

WAIT_SECONDS = 600
TAKEN = "another test process has been using {} for {} seconds: give each worker one of its own"


def lock_file(path: Path, name: str) -> sqlite3.Connection:
    """SQLite locks a file on every system.  The lock ends with the connection, or with its process."""
    connection = sqlite3.connect(path, timeout=WAIT_SECONDS, check_same_thread=False, isolation_level=None)
    try:
        connection.execute("begin immediate")
    except sqlite3.OperationalError as error:
        connection.close()
        if error.sqlite_errorname != "SQLITE_BUSY":
            raise
        raise TimeoutError(TAKEN.format(name, WAIT_SECONDS)) from None
    return connection


class Locks:
    """Those of one test."""

    def __init__(self) -> None:
        self._held: dict[str, sqlite3.Connection] = {}

    def acquire(self, name: str) -> None:
        if name in self._held:
            return
        digest = hashlib.sha256(f"{getpass.getuser()} {name}".encode()).hexdigest()[:16]
        path = Path(tempfile.gettempdir(), f"assent-test-{digest}.lock")
        # A waiting process holds the first file, so that the owner of the second cannot overtake it with its next test.
        with contextlib.closing(lock_file(path.with_suffix(".queue"), name)):
            self._held[name] = lock_file(path, name)

    def close(self) -> None:
        while self._held:
            self._held.popitem()[1].close()
