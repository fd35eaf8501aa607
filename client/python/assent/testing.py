"""Helpers for an application's tests, and the pytest plugin (docs/build/testing.md).

Once it is imported, a service needs none of its settings, and a request that finds no node fails at once.
Tests neither have the service URL probed nor prune guard rows.

For a participant that a node calls over HTTP, the pytest fixture `assent_node` runs an ordinary node for the session,
and has its `url` and signing `key`.  `assent_client` is a client of that node in a new namespace.
"""

import contextlib
import importlib.util
from collections.abc import Iterator

from ._base.harness import harness as _harness
from ._base.recording import ProcessCommand, Recording, SentMessage
from ._base.recording import enter_recording as _enter_recording
from ._services.outgoing import mocks as _mocks
from ._steps.checks import check_steps, check_steps_async
from ._steps.maintenance import Maintenance as _Maintenance
from ._testing.cluster import Cluster

__all__ = [
    "Cluster",
    "ProcessCommand",
    "Recording",
    "SentMessage",
    "check_steps",
    "check_steps_async",
    "mock_services",
    "record",
]

if importlib.util.find_spec("pytest"):  # Django's runner does not need it
    from ._testing.fixtures import Node, assent_client, assent_cluster, assent_dev_server, assent_node

    __all__ += ["Node", "assent_client", "assent_cluster", "assent_dev_server", "assent_node"]

_harness.activate()


def record() -> contextlib.AbstractContextManager[Recording]:
    """Record the messages and the commands to processes.  They are sent only if the test has `assent_cluster`.

    A transaction without steps commits locally in this block, and needs no cluster.  The block also works in Django's
    `TestCase`.

        with assent.testing.record() as recording:
            receive_payment(17)
        assert [message.payload for message in recording.messages] == [{"paid": 17}]
        assert [(command.verb, command.xid) for command in recording.processes] == [("signal", "order-17")]
    """
    return _enter_recording(Recording())


@contextlib.contextmanager
def mock_services() -> Iterator[Recording]:
    """Like `record()`, and declare that mocks respond to this process's requests to listed services.

    Such a request carries no transaction and needs no vote, so a caller without steps of its own needs no cluster.
    An error status has its usual effect.

        transport = httpx.MockTransport(lambda _: httpx.Response(200))
        with assent.testing.mock_services():
            place_order(assent.httpx.intercept(httpx.Client(base_url="https://stock", transport=transport)))
    """
    _mocks.append(token := object())
    try:
        with record() as recording:
            yield recording
    finally:
        _mocks.remove(token)


def pytest_configure() -> None:
    """Tests do not listen at the service URL, and may forbid other threads to use their database."""
    _Maintenance.is_enabled = False
