"""A test case with a node, for Django's test runner."""

import atexit
import contextlib
import functools
import os

from django.test import TransactionTestCase

from ._base.harness import harness
from ._steps.maintenance import Maintenance
from ._testing.cluster import Cluster, Server, enter_cluster, run_server

__all__ = ["ClusterTestCase"]

harness.activate()
Maintenance.is_enabled = False


@functools.cache
def _start_server(process: int) -> Server:
    """Each worker of a parallel run has its own."""
    stack = contextlib.ExitStack()
    atexit.register(lambda: stack.close() if process == os.getpid() else None)
    return stack.enter_context(run_server())


class ClusterTestCase(TransactionTestCase):  # type: ignore[misc]  # Django has no types
    """Each test has the development node as `self.cluster`.  A node needs commits, which a `TestCase` never makes."""

    cluster: Cluster

    def _callSetUp(self) -> None:
        """Not `setUp()`, which a subclass need not call."""
        self.cluster = self.enterContext(enter_cluster(_start_server(os.getpid())))
        super()._callSetUp()
