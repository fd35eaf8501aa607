#!/usr/bin/env python3
"""A bulk action of assentctl affects only what its preview showed.

    bulk_actions.py BUILD [ASSENTD]

ASSENTD is another node program, such as that of an earlier release."""
import json
import os
import pty
import select
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

sys.path.append(str(Path(__file__).parents[2] / "lib"))
from nodes import Cluster  # noqa: E402
from processes import PATIENCE_S  # noqa: E402

WHO = ["--by", "ann", "--reason", "a test"]


def begin(cluster: Cluster, *xids: str) -> None:
    for xid in xids:
        cluster.call("POST", "/transaction/begin", {"xid": xid, "timeoutMs": 0, "businessType": "order"})


def list_stopped(cluster: Cluster) -> set[str]:
    return {row["xid"] for row in cluster.call("GET", "/transactions?status=STOPPED")["transactions"]}


def force_on_a_terminal(cluster: Cluster, reply: bytes, meanwhile: Callable[[], None]) -> tuple[int, str]:
    keyboard, terminal = pty.openpty()
    process = subprocess.Popen([f"{cluster.build}/client/ctl/assentctl", "--endpoints", cluster.nodes[0].url, "txn", "force",
                                "--all", "businessType=order", "limit=1", *WHO], stdin=terminal, stdout=terminal, stderr=terminal)
    shown = b""
    while b"[y/N]" not in shown:
        assert select.select([keyboard], [], [], PATIENCE_S)[0], shown
        shown += os.read(keyboard, 4096)
    meanwhile()
    os.write(keyboard, reply)
    status = process.wait(PATIENCE_S)
    while select.select([keyboard], [], [], 0)[0]:
        shown += os.read(keyboard, 4096)
    os.close(keyboard)
    os.close(terminal)
    print(shown.decode())
    assert max(map(len, shown.splitlines())) <= 80
    return status, shown.decode()


def check_bulk_actions(cluster: Cluster) -> None:
    begin(cluster, "a", "b", "paused")
    for wrong in ["errorText="], ["mode=TCC", "status="], ["failing=false"], ["olderThanMs=0"], ["prefix=a"]:
        assert cluster.ctl("txn", "force", "--all", *wrong, *WHO).returncode == 2, wrong
    assert cluster.ctl("txn", "pause", "--all", "mode=TCC", "errorText=", *WHO).returncode == 2
    assert "3 match" in cluster.ctl("txn", "force", "--all", "mode=TCC", "--dry-run", check=True).stdout
    assert force_on_a_terminal(cluster, b"\n", lambda: None)[0] == 1
    assert list_stopped(cluster) == set()

    def change() -> None:
        begin(cluster, "later")
        cluster.ctl("txn", "pause", "paused", *WHO, check=True)

    status, shown = force_on_a_terminal(cluster, b"y\n", change)
    assert status == 0 and "2 acted on, 0 refused, 1 changed" in shown
    assert list_stopped(cluster) == {"a", "b"}

    preview = cluster.write_file("preview", cluster.ctl("--json", "txn", "force", "--all", "mode=TCC", "--dry-run").stdout)
    begin(cluster, "latest")
    result = json.loads(cluster.ctl("--json", "txn", "resume", "--only", preview, *WHO, check=True).stdout)
    assert (result["acted"], [row["xid"] for row in result["refusals"]]) == (1, ["later"]), result
    assert "1 acted on, 0 refused, 1 changed" in cluster.ctl("txn", "force", "--only", preview, *WHO, check=True).stdout
    assert list_stopped(cluster) == {"a", "b", "later"}
    assert cluster.ctl("txn", "force", "--only", cluster.write_file("other", "{}"), *WHO).returncode == 2
    assert cluster.ctl("txn", "force", "--all", "mode=TCC", *WHO, check=True).stdout == "2 acted on, 0 refused\n"


def main() -> None:
    cluster = Cluster(sys.argv[1])
    if len(sys.argv) > 2:
        cluster.nodes[0].program = sys.argv[2]
    with cluster:
        check_bulk_actions(cluster)


if __name__ == "__main__":
    main()
