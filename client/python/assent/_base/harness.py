"""What the helpers of `assent.testing` have set up in this process.  Without them, nothing here has an effect."""

import asyncio
import secrets

lazy from .._testing.cluster import Cluster
lazy from .recording import Recording

FIXTURE = (
    "give the test a node with the pytest fixture assent_cluster, or with assent.django_testing.ClusterTestCase; or "
    "use check_steps() or record() of assent.testing, which need none"
)
NO_NODE = f"this test has no node: {FIXTURE}"


class Harness:
    def __init__(self) -> None:
        self.is_active = False  # a test runner has loaded the helpers, so the service may lack its settings
        self.cluster: Cluster | None = None  # replaces the nodes of every client, and the URL of every service
        self.recording: Recording | None = None
        self.loop: asyncio.AbstractEventLoop | None = None  # to which the application's connections may belong
        self.has_outbox = False  # whose table only one node at a time can read
        self.key = ""  # the default propagation key

    def activate(self) -> None:
        self.is_active, self.key = True, self.key or secrets.token_hex(32)

    def is_offline(self) -> bool:
        """Whether messages and processes are only recorded."""
        return self.recording is not None and (self.cluster is None or self.recording._is_trial)


harness = Harness()
