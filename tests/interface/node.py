"""What tests need to start a node of their own on loopback, and to read what it says."""
import contextlib
import json
import os
import socket
import sys
import urllib.request

from client import Mismatch

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from nodes import Cluster  # noqa: E402
from participant import Participant  # noqa: E402
from processes import PATIENCE_S, free_ports, until  # noqa: E402

__all__ = ["PATIENCE_S", "Cluster", "fetch", "free_ports", "once", "one_node", "until"]


def once(pairs):
    """An object in which no name stands twice: readers take either."""
    twice = [name for i, (name, _) in enumerate(pairs) if name in dict(pairs[:i])]
    if twice:
        raise Mismatch(f"an object has {', '.join(twice)} twice")
    return dict(pairs)


def fetch(url):
    with urllib.request.urlopen(url, timeout=PATIENCE_S) as reply:
        return json.load(reply, object_pairs_hook=once)


@contextlib.contextmanager
def one_node(build):
    """A node that lets everybody in: its address, the URL of a participant, and an address where no node ever runs.
    When something fails, the end of its log is shown."""
    participant = Participant(lambda call: 202 if call.path == "/later" else 200)
    with socket.socket() as other:
        other.bind(("127.0.0.1", 0))  # and nobody listens
        spare = f"127.0.0.1:{other.getsockname()[1]}"
        with Cluster(build, options=["--call-etcd", spare]) as cluster:  # without it some service URLs are refused
            yield cluster.nodes[0].url, f"{participant.url}/call", spare
