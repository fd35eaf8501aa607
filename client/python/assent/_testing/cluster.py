"""A development node as the cluster of one test."""

import asyncio
import base64
import contextlib
import os
import tempfile
import threading
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from .._base.blocking import is_in_event_loop
from .._base.harness import harness
from .._base.recording import SentMessage
from .._outbox.outbox import BaseOutbox, FrameworkSender
from .._processes.values import Duration, convert_duration
from .._protocol.conclusions import list_queues
from .._protocol.transport import quote
from .._transactions.client import Client
from .callbacks import CallbackServer, run_loop, serve_callbacks
from .databases import describe_database, list_databases, name_database
from .locks import Locks
from .node import run_node

IDLE_SECONDS = 10.0
REQUEST_SECONDS = 600.0  # the node itself ends a wait; an attempt that timed out here would skip the time twice
IN_LOOP = "{0}() would block the event loop that runs the callbacks: await {0}_async()"


class Server(NamedTuple):
    """What the tests of a run share."""

    client: Client
    loop: asyncio.AbstractEventLoop


def flush_conclusions() -> None:
    for queue in list(list_queues(os.getpid())):
        queue.flush()


def parse_message(found: Mapping[str, Any]) -> SentMessage:
    payload = base64.b64decode(found["payloadBase64"]) if "payloadBase64" in found else found.get("payload")
    return SentMessage(found["url"], payload, found.get("key") or None, found.get("headers") or {}, found["xid"])


class Cluster:
    """While a test has it, every client in the process uses its node, and the node calls every service there.

    The database of an outbox is registered at its first send.  Parallel workers that have an outbox on the same
    database take turns at their tests, whereas workers with databases of their own do not wait.

    SQLite needs a file, and has no outbox, so `send()` and the start of a process within a transaction are refused
    there.  Test those on the kind of database that you use in production, or with `record()`.

    An `async` test awaits `wait_until_idle_async()`, `skip_async()` and `list_messages_async()`.

    The event loop of an `async` test runs the callbacks.  A synchronous test of an asynchronous application enters its
    `TestClient` in a `with` statement, so that one loop lasts for the test.

    A test may freeze or move its own clock with time-machine or freezegun.  With asyncio, freezegun needs
    `real_asyncio=True`.
    """

    client: Client
    """A client of the node."""

    def __init__(self, client: Client, callbacks: CallbackServer, folder: Path, locks: Locks) -> None:
        self.client, self._callbacks, self._folder, self._locks = client, callbacks, folder, locks
        self._location = client._transport._location.cluster
        self._outboxes: set[BaseOutbox[Any]] = set()  # those whose databases this test has registered

    def wait_until_idle(self, timeout: Duration = IDLE_SECONDS, *, allow_failures: bool = False) -> None:
        """Wait until no message or callback is due, and each process has ended or waits.

        The `Error` names a callback, run or delivery that keeps failing, or at the timeout what is still going on.
        With `allow_failures`, one that has failed waits for its next attempt, which needs a `skip()`.
        """
        self._request(
            "wait_until_idle", "dev/idle", {"timeoutMs": convert_duration(timeout), "allowFailures": allow_failures}
        )

    def skip(self, duration: Duration, *, allow_failures: bool = False) -> None:
        """Let time pass on the node, and wait for all that becomes due.  The clock of this process does not change.

        Without `allow_failures`, it ends with an `Error` at a callback, run or delivery that keeps failing.
        """
        self._request("skip", "dev/skip", {"ms": convert_duration(duration), "allowFailures": allow_failures})

    def list_messages(self) -> list[SentMessage]:
        """Wait until the node is idle, and return the messages that this test has sent, in their order."""
        self._request("list_messages", "dev/idle", {})
        return [parse_message(found) for found in self.client.request("GET", "dev/messages")["messages"]]

    async def wait_until_idle_async(self, timeout: Duration = IDLE_SECONDS, *, allow_failures: bool = False) -> None:
        await asyncio.to_thread(self.wait_until_idle, timeout, allow_failures=allow_failures)

    async def skip_async(self, duration: Duration, *, allow_failures: bool = False) -> None:
        await asyncio.to_thread(self.skip, duration, allow_failures=allow_failures)

    async def list_messages_async(self) -> list[SentMessage]:
        return await asyncio.to_thread(self.list_messages)

    def _request(self, method: str, path: str, fields: Mapping[str, Any]) -> None:
        if is_in_event_loop() and asyncio.get_running_loop() is harness.loop:
            raise TypeError(IN_LOOP.format(method))
        flush_conclusions()
        self.client.request("POST", path, fields)

    def _note_loop(self) -> None:
        """The application makes a request with asyncio.  The loop of another thread may end with that request."""
        if threading.current_thread() is threading.main_thread():
            harness.loop = asyncio.get_running_loop()

    async def _register_database(self, outbox: BaseOutbox[Any], sender: FrameworkSender) -> None:
        """Call it before each send."""
        if outbox in self._outboxes:
            return
        fields, password = await describe_database(sender)
        self._locks.acquire(name_database(fields["address"], fields["database"]))
        if password:
            (file := self._folder / f"{id(outbox):x}").write_text(password)
            fields["passwordFile"] = str(file)
        await outbox._transport.request("PUT", f"resource/{quote(outbox._resource)}", fields | {"force": True})
        self._outboxes.add(outbox)
        outbox._table = None
        await outbox._post(outbox._resource, "create", None)  # which takes the table of an earlier run's node over

    def _clean_up(self) -> None:
        """A database cannot be dropped while the node is connected to it."""
        flush_conclusions()
        self.client.request("POST", "dev/reset")
        for outbox in self._outboxes:
            outbox._table = None
        for resource in {outbox._resource for outbox in self._outboxes}:
            self.client.request("DELETE", f"resource/{quote(resource)}", {"force": True})
        if self._outboxes:
            self.client.request("POST", "dev/reset")  # which closes its connections


@contextlib.contextmanager
def run_server() -> Iterator[Server]:
    with run_node() as endpoints, Client(endpoints, timeout=REQUEST_SECONDS) as client, run_loop() as loop:
        yield Server(client, loop)


@contextlib.contextmanager
def enter_cluster(server: Server) -> Iterator[Cluster]:
    """A context for one test."""
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        locks = stack.enter_context(contextlib.closing(Locks()))
        if endpoints := os.environ.get("ASSENT_TEST_ENDPOINTS"):
            locks.acquire(f"the node {endpoints}")
        for name in sorted(list_databases()) if harness.has_outbox else ():
            locks.acquire(name)
        server.client.request("POST", "dev/reset")  # which also fails at any other node
        stack.callback(setattr, harness, "cluster", None)
        cluster = harness.cluster = Cluster(
            server.client, stack.enter_context(serve_callbacks(server.loop)), Path(folder), locks
        )
        stack.callback(cluster._clean_up)
        yield cluster
