#!/usr/bin/env python3
"""assent-bench sets its sagas beside those of a server that speaks DTM's protocol; here that is a node of assent.
What it cannot measure it refuses.

    peers.py SOURCES BUILD"""
import glob
import json
import os
import socket
import subprocess
import sys

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from nodes import Cluster  # noqa: E402
from processes import PATIENCE_S  # noqa: E402


def bench(build, *arguments):
    done = subprocess.run([f"{build}/tests/bench/assent-bench", "peers", "--op", "dtm", "--runs", "2", "--duration", "1",
                           "--warmup", "0.1", "--json", *arguments],
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, timeout=PATIENCE_S, check=False)
    return done.returncode, done.stdout, done.stderr


def refused(build, why, *arguments):
    code, out, said = bench(build, *arguments)
    assert code == 1 and why in said and not out, f"{arguments}: {code} {out} {said}"


def groups(pid):
    with open(f"/proc/{pid}/cgroup", encoding="utf-8") as file:
        return file.read()


def databases(build):
    """Each of two databases gets a part of a processor, where control groups can be made."""
    refused(build, "--share takes a number from 0.05 to 1", "--share", "2")
    # The user who may make no groups may also be unable to enter the folders above the build, such as /root.
    libraries = {os.path.dirname(path) for path in glob.glob("client/**/*.so", root_dir=build, recursive=True)}
    done = subprocess.run(["tests/bench/assent-bench", "databases", "--share", "0.5"], cwd=build,
                          env={**os.environ, "LD_LIBRARY_PATH": ":".join(libraries)},
                          user="nobody" if os.geteuid() == 0 else None,
                          stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, timeout=PATIENCE_S, check=False)
    assert "no figures of databases" in done.stderr or (
        done.returncode == 1 and "--share needs control groups, and none can be made in" in done.stderr), done


def main(sources, build):
    databases(build)
    with Cluster(build) as peer:
        address, pid = peer.nodes[0].address, peer.nodes[0].process.pid
        _, out, said = bench(build, "--dtm", f"{address},{pid}", "--dtm", address)
        rows = [json.loads(line) for line in out.splitlines()]
        names = [row.get("peer") or row["figure"] for row in rows]
        dtm, worst = f"DTM at {address}", "sagas, of DTM's, in the worst run"
        assert names == [dtm, "its processor time for each", worst, dtm, worst, "saga by DTM's protocol",
                         "processor time for each, 3 nodes", "share of other programs"], f"{names} {said}"
        assert all((row["measured"] > 0 or row == rows[-1]) and row["errors"] == 0 for row in rows), rows

        # with the same part of a processor for both, where control groups can be made; the peer goes back where it was
        before = groups(pid)
        code, out, said = bench(build, "--share", "0.5", "--dtm", f"{address},{pid}")
        assert len(out.splitlines()) == 6 or "--share needs control groups" in said, f"{code} {out} {said}"
        assert groups(pid) == before, f"{before} {groups(pid)}"
        if "control groups" not in said:
            refused(build, "--share needs the processes", "--share", "0.5", "--dtm", address)

        gone = subprocess.Popen(["true"])
        gone.wait()
        refused(build, f"there is no process {gone.pid}", "--dtm", f"{address},{gone.pid}")
        refused(build, "numbers of processes", "--dtm", f"{address},{pid},x")
        refused(build, "host:port", "--dtm", f",{pid}")
        refused(build, "4 times", *["--dtm", address] * 5)
        refused(build, "not 'other'", "--op", "other")
    with socket.socket() as silent:
        silent.bind(("127.0.0.1", 0))
        refused(build, "nobody listens", "--dtm", f"127.0.0.1:{silent.getsockname()[1]}")


if __name__ == "__main__":
    main(os.path.abspath(sys.argv[1]), os.path.abspath(sys.argv[2]))
