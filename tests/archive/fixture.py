"""What the tests of the archive add to the shared fixture: a participant, and requests about the archive."""
import json
import os
import sys
import uuid

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import databases  # noqa: E402
import nodes  # noqa: E402
import participant  # noqa: E402
from processes import until  # noqa: E402

__all__ = ["Cluster", "Participant", "Postgres", "until"]


class Postgres(databases.Postgres):
    """Its commits are asynchronous unless a client asks otherwise."""

    def __init__(self, primary=None):
        super().__init__(["synchronous_commit=off", "wal_writer_delay=10s", "timezone=Asia/Shanghai"], primary=primary)


class Participant(participant.Participant):
    """Agrees at `url` and refuses at `url`/refuse.  `alerts` has what was posted to `url`/alert."""

    def __init__(self):
        self.alerts = []
        super().__init__(self.take_call)

    def take_call(self, call):
        if call.path == "/alert":
            self.alerts.append(json.loads(call.body))
        return 409 if call.path.startswith("/refuse") else 200


class Cluster(nodes.Cluster):
    def read_metric(self, name):
        return self.nodes[0].read_metric(name)

    def register(self, address, name="history", **fields):
        resource = {"kind": "postgresql", "address": address, "database": "postgres", "user": "assent", "tls": "disable"}
        self.call("PUT", f"/resource/{name}", resource | fields)

    def read_status(self):
        return self.call("GET", "/archive")

    def await_archived(self):
        """Until everything that has finished is written."""
        until(lambda: not any(map(self.read_status().get, ("backlog", "backfilling", "lastError"))), "the backlog is written")

    def await_end(self, xid, namespace=""):
        until(lambda: self.call("GET", f"/transaction/status/{xid}", namespace=namespace)["status"]
              in ("COMMITTED", "ROLLED_BACK", "STOPPED"), f"{xid} ends")

    def await_shrunk(self, xid, namespace=""):
        until(lambda: self.call("GET", f"/transaction/{xid}", namespace=namespace).get("archived"), f"{xid} shrinks")

    def run_saga(self, url, xid=None, namespace="", **fields):
        """Runs two steps to their end, and returns the xid."""
        xid = xid or uuid.uuid4().hex
        steps = [{"actionUrl": url, "compensateUrl": url, "payload": {"step": i, "of": xid}} for i in range(2)]
        self.call("POST", "/transaction/saga", {"xid": xid, "steps": steps, **fields}, namespace)
        self.await_end(xid, namespace)
        return xid
