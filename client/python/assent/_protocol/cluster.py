"""Decides which cluster a client belongs to, and remembers what it has done there.

spec/core-protocol.md#what-the-libraries-do has the rules.  Threads may share these objects: each change is one
assignment.
"""

import re
import urllib.parse
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from .._errors import Error, log
from .failures import Outage

IDENTITY_HEADER = "Assent-Cluster"
GENERATION_HEADER = "Assent-Cluster-Generation"
# A client remembers at least this many xids and keys of a cluster, and at most twice as many.
NAMES_KEPT = 16384
CLUSTERS_KEPT = 8
XID_IN_PATH = re.compile(r"/?(?:transaction/(?:status/)?|freeze/)([^/?]+)")


class Cluster(NamedTuple):
    identity: str
    generation: str

    def __str__(self) -> str:
        suffix = "" if self.generation == self.identity else f" (generation {self.generation})"
        return f"cluster {self.identity}{suffix}"


NO_IDENTITY = Cluster("", "")
UNKNOWN = Cluster("unknown", "")


def read_cluster(headers: Mapping[str, str]) -> Cluster:
    cluster = Cluster(headers.get(IDENTITY_HEADER, ""), headers.get(GENERATION_HEADER, ""))
    return cluster if cluster == NO_IDENTITY or all(map(is_valid_identity, cluster)) else UNKNOWN


def is_valid_identity(text: str) -> bool:
    return len(text) == 16 and not text.strip("0123456789abcdef")


def find_xid(method: str, path: str, fields: Mapping[str, Any]) -> str | None:
    if method == "GET" and (found := XID_IN_PATH.match(path)):
        return urllib.parse.unquote(found[1])
    xid = fields.get("xid")
    return xid if isinstance(xid, str) else None


class History:
    """The most recent xids and idempotency keys that a client has used in one cluster."""

    def __init__(self) -> None:
        self._sets: tuple[set[str], set[str]] = set(), set()
        self.is_complete = True

    def __contains__(self, name: str) -> bool:
        return any(name in names for names in self._sets)

    def add(self, name: str) -> None:
        newer, older = self._sets
        newer.add(name)
        if len(newer) >= NAMES_KEPT:
            self.is_complete = not older
            self._sets = set(), newer


class Binding:
    """A client's attachment to one generation of one cluster."""

    def __init__(self, cluster: Cluster, previous: Binding | None) -> None:
        self.cluster = cluster
        self.headers = {IDENTITY_HEADER: cluster.identity, GENERATION_HEADER: cluster.generation}
        self.confirmed: set[int] = set()  # endpoints of this cluster
        self._earlier: dict[str, History] = {}
        self._history = History()
        if previous is not None:
            self._earlier = {**previous._earlier, previous.cluster.identity: previous._history}
            self._history = self._earlier.pop(cluster.identity, self._history)
        if len(self._earlier) > CLUSTERS_KEPT:
            del self._earlier[next(iter(self._earlier))]
            self._earlier[next(iter(self._earlier))].is_complete = False

    def inherit_work(self, source: Binding) -> None:
        """The namespace has moved here with its transactions and stored responses."""
        self._earlier, self._history = source._earlier, source._history

    def record_work(self, xid: object, key: str | None = None) -> None:
        if isinstance(xid, str):
            self._history.add(f"xid {xid}")
        if key is not None:
            self._history.add(f"key {key}")

    def check_work(self, path: str, xid: str | None, key: str | None) -> None:
        """Raise FOREIGN for a request that would continue, repeat or resolve the work of an earlier cluster."""
        if not self._earlier:
            return
        for name in f"xid {xid}" if xid else "", f"key {key}" if key else "":
            if any(name in history for history in self._earlier.values()):
                raise Error("FOREIGN", f"the {name} was used in another cluster, which {self.cluster} has replaced")
        if xid and path.strip("/") == "transaction/resolve" and f"xid {xid}" not in self._history:
            raise self._make_doubt(xid)

    def check_absence(self, xid: str | None) -> None:
        """TXN_NOT_FOUND proves nothing about an xid that may be a forgotten one of an earlier cluster."""
        if xid and f"xid {xid}" not in self._history and not all(h.is_complete for h in self._earlier.values()):
            raise self._make_doubt(xid)

    def _make_doubt(self, xid: str) -> Error:
        return Error("FOREIGN", f"the xid {xid} may belong to another cluster, which {self.cluster} has replaced")


class Membership:
    def __init__(self, endpoints: Sequence[str], configured: str | None, source: Binding | None = None) -> None:
        """`source` is the cluster from which the namespace has moved to this one."""
        if configured is not None and not is_valid_identity(configured):
            raise ValueError(f"{configured!r} is not a cluster identity: copy it from `assentctl status`")
        self.binding: Binding | None = None
        self.verified_at = 0.0  # when a node last reported its cluster
        self.outage = Outage(len(endpoints))
        self._endpoints = endpoints
        self._configured = configured
        self._source = source
        self._warned: set[int] = set()

    def get_wanted_identity(self) -> str:
        return self._configured or (self.binding.cluster.identity if self.binding else "")

    def apply_survey(self, before: Binding | None, found: Mapping[int, Cluster]) -> None:
        """`found` has the endpoints that know their cluster.  Raise FOREIGN if waiting for others cannot help."""
        cluster = self._choose_cluster(before, found)
        if cluster is None or self.binding is not before:  # another thread may have newer information
            return
        binding = before if before is not None and before.cluster == cluster else Binding(cluster, before)
        if before is None and self._source is not None:
            binding.inherit_work(self._source)
        binding.confirmed = {index for index in found if found[index] == cluster}
        self.binding = binding
        if before is not None and binding is not before:
            restored = before.cluster.identity == cluster.identity
            consequence = "it was restored" if restored else "only new work goes there"
            log.warning("%s has replaced %s: %s", cluster, before.cluster, consequence)
        for index in found.keys() - binding.confirmed - self._warned:
            self._warned.add(index)
            log.warning("%s is skipped: it belongs to %s, not to %s", self._endpoints[index], found[index], cluster)

    def _choose_cluster(self, before: Binding | None, found: Mapping[int, Cluster]) -> Cluster | None:
        clusters = set(found.values())
        if before is not None and before.cluster in clusters:
            return before.cluster
        wanted = self._configured or (before.cluster.identity if before else "")
        candidates = {cluster for cluster in clusters if not wanted or cluster.identity == wanted}
        if len(candidates) == 1:
            return candidates.pop()
        if not candidates and len(found) < len(self._endpoints):
            return None
        if len(clusters) == 1 and not self._configured:
            return clusters.pop()
        raise Error("FOREIGN", self.describe_survey(found))

    def describe_survey(self, found: Mapping[int, Cluster]) -> str:
        wanted = self.get_wanted_identity()
        problem = "the endpoints belong to different clusters"
        if wanted and all(cluster.identity != wanted for cluster in found.values()):
            problem = f"cluster {wanted} does not respond, and another cluster does"
        return f"{problem}: " + ", ".join(f"{self._endpoints[index]} is in {found[index]}" for index in sorted(found))
