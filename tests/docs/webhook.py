#!/usr/bin/env python3
"""Runs the example of docs/modes/sagas.md with early, late and repeated webhooks, and kills the leader.

    webhook.py SOURCES BUILD"""
import collections
import json
import os
import re
import subprocess
import sys
import threading
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parent.parent / "lib"))
from nodes import Cluster  # noqa: E402
from pages import read_page  # noqa: E402
from participant import Call, Participant  # noqa: E402
from processes import PATIENCE_S, until  # noqa: E402

PAGE = read_page(Path(sys.argv[1]) / "docs/modes/sagas.md#wait-for-a-webhook-and-an-approval")
SUBMIT, PAY, LIST, APPROVE = re.findall(r"^```sh\n(.*?)^```$", PAGE, re.DOTALL | re.MULTILINE)
CALLS: dict[str, dict[str, Any]] = collections.defaultdict(dict)  # the first body, by xid and path
RESERVES_EARLY = threading.Event()


def take_call(call: Call) -> int:
    xid = call.headers["Assent-Xid"]
    if xid == "early" and not RESERVES_EARLY.is_set():
        return 425
    CALLS[xid].setdefault(call.path, json.loads(call.body or "null"))
    return 200


class Reader:
    """Types commands at a node that is running."""

    def __init__(self, cluster: Cluster, shop: str) -> None:
        self.cluster, self.shop = cluster, shop

    def run(self, command: str, order: str = "") -> str:
        node = next(node for node in self.cluster.nodes if node.process)
        function = f'assentctl() {{ "{self.cluster.build}/client/ctl/assentctl" --endpoints {node.address} "$@"; }}\n'
        environment = {"PATH": os.environ["PATH"], "assent": node.url, "shop": self.shop, "order": order}
        done = subprocess.run(["bash", "-ec", function + command], env=environment, capture_output=True, text=True,
                              timeout=PATIENCE_S, check=False)
        assert done.returncode == 0, done
        return done.stdout

    def post(self, command: str, order: str) -> str:
        """The code of the last response, since curl also prints those that it has retried."""
        output = self.run(command, order)
        response = json.loads(output[output.rindex('{"success"'):])
        return "OK" if response["success"] else str(response["error"]["code"])

    def await_end(self, order: str, status: str, *paths: str) -> Any:
        def show() -> Any:
            return self.cluster.call("GET", f"/transaction/{order}")

        until(lambda: show()["status"] == status, f"{order} is {status}")
        assert list(CALLS[order]) == list(paths), CALLS[order]
        return show()


def run_orders(cluster: Cluster, reader: Reader) -> None:
    paid = ["early", "repeated", "rejected"]
    for order in paid:
        assert reader.post(SUBMIT, order) == "OK"
    assert reader.post(PAY, "early") == reader.post(PAY, "repeated") == "OK"
    assert reader.post(SUBMIT.replace("1800000", "1500"), "late") == "OK"
    cluster.kill_leader()
    assert [reader.post(PAY, order) for order in paid] == ["OK"] * 3
    assert not CALLS["early"]
    RESERVES_EARLY.set()
    reader.await_end("late", "ROLLED_BACK", "/reserve", "/release")
    cluster.start()
    until(lambda: sorted(re.findall(r"^(\w+) .*ACKNOWLEDGEMENT", reader.run(LIST), re.MULTILINE)) == sorted(paid),
          "the paid orders wait for their approval")
    assert all("/ship" not in CALLS[order] for order in paid)

    cluster.kill_leader()
    assert reader.post(PAY, "late") == reader.post(PAY, "late") == "OK"
    assert reader.await_end("late", "ROLLED_BACK", "/reserve", "/release", "/refund")["outcome"] == ""
    reader.run(APPROVE.replace("success", "failure"), "rejected")
    assert reader.await_end("rejected", "ROLLED_BACK", "/reserve", "/refund", "/release")["outcome"] == ""
    assert CALLS["rejected"]["/refund"]["result"] == CALLS["late"]["/refund"]["result"] == {"payment": "p-1"}
    for order in "early", "repeated":
        reader.run(APPROVE, order)
        assert reader.post(PAY, order) == "OK"
        assert reader.await_end(order, "COMMITTED", "/reserve", "/ship")["outcome"] == ""


def main() -> None:
    with Participant(take_call) as shop, Cluster(sys.argv[2], 3) as cluster:
        until(lambda: cluster.nodes[0].read_view().get("featureLevel", 0) >= 30, "the feature level rises")
        run_orders(cluster, Reader(cluster, shop.url))


if __name__ == "__main__":
    main()
