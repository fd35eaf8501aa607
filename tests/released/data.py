"""What every release stored opens, whole.

    python3 data.py BUILD

Three nodes of today start on what three nodes of a release left after a full stop, and must give the responses in that
release's expected.json.xz.  The first release's data is also opened after kill -9 and restored from a backup, and has a
check of its own.  Addresses stand in the data, so this runs in a network of its own; where there is none to have, the
exit status is 77, which ctest shows as skipped."""
import datetime
import hashlib
import json
import lzma
import os
import struct
import subprocess
import sys
import time

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from isolation import isolate_network  # noqa: E402
from nodes import Cluster  # noqa: E402
from processes import PATIENCE_S, until  # noqa: E402
from upgrade import check_alive, check_digests  # noqa: E402

HERE = os.path.dirname(os.path.abspath(__file__))
FIRST = f"{HERE}/1e1f2d0"  # 0.1
LATER = ["51ad4fd", "563c213", "48c2440", "55c3a71", "b54dd95", "bb0c6e7", "1c3d7f3"]  # 0.1 to 0.7
NAME = ["--cluster-name", "museum"]
DUE_TIMES = (".deadlineUs", ".nextDueUs", ".nextQueryUs", ".nextCallbackUs", ".acknowledgeUs", ".next_cron_time")


def shift_clock(build, folder, stored_at):
    """Returns the environment of nodes that run on the day when the data was stored: limits that it holds run on."""
    (folder / "clock").write_bytes(struct.pack("q", int((stored_at + 2 - time.time()) * 1000)))
    return {**os.environ, "LD_PRELOAD": os.path.join(build, "tests/cluster/libclock_shift.so"),
            "CLOCK_SHIFT_FILE": f"{folder}/clock", "ASAN_OPTIONS": "verify_asan_link_order=0"}


def read_first_time():
    with open(f"{FIRST}/made.json", encoding="utf-8") as file:
        return json.load(file)["time"]


def make_cluster(build, stored_at):
    cluster = Cluster(build, 3, NAME)
    cluster.peers = [28921, 28922, 28923]
    cluster.env = shift_clock(cluster.build, cluster.folder, stored_at)
    cluster.spawn(sys.executable, f"{FIRST}/participant", "28990", stderr=subprocess.DEVNULL)
    return cluster


def unpack(cluster, archive):
    subprocess.run(["tar", "-C", cluster.folder, "-xJf", archive], check=True)


def await_newest_level(cluster):
    for node in cluster.nodes:
        until(lambda n=node: n.read_metric("feature_level") == n.read_metric("feature_level_newest"), "the level rises")


def check_first_release(build, form):
    cluster = make_cluster(build, read_first_time())
    if form == "backup":
        with lzma.open(f"{FIRST}/backup.snap.xz") as packed:
            (cluster.folder / "backup").write_bytes(packed.read())
        for node in cluster.nodes:
            node.restore(cluster.folder / "backup", *NAME)
    else:
        unpack(cluster, f"{FIRST}/{form}.tar.xz")
    with cluster:
        if form == "backup":
            cluster.open_restored()
        ports = [",".join(str(node.ports[name]) for node in cluster.nodes) for name in ("http", "rpc")]
        check = subprocess.run([sys.executable, f"{FIRST}/check", *ports], capture_output=True, text=True, check=False)
        print(f"{form}: {check.stdout}{check.stderr}")
        assert check.returncode == 0
        await_newest_level(cluster)
        check_alive(cluster)


def parse_seconds(moment):
    return moment / 1e6 if isinstance(moment, int) else datetime.datetime.fromisoformat(moment).timestamp()


def compare(was, now, where):
    """A new member of an object is no difference."""
    if isinstance(was, dict) and isinstance(now, dict):
        for name, value in was.items():
            assert name in now, f"{where} lacks {name}"
            compare(value, now[name], f"{where} .{name}")
    elif isinstance(was, list) and isinstance(now, list) and len(was) == len(now):
        for i, pair in enumerate(zip(was, now)):
            compare(*pair, f"{where} [{i}]")
    elif was and now and where.endswith(DUE_TIMES):  # no time passes for them until the nodes have started
        assert abs(parse_seconds(now) - parse_seconds(was)) < 2 * PATIENCE_S, f"{where} was {was}, and is {now}"
    elif where.endswith(".current .untilMs"):  # likewise
        assert abs(now - was) < 2000 * PATIENCE_S, f"{where} was {was}, and is {now}"
    else:
        assert was == now, f"{where} was {was}, and is {now}"


def check_release(build, release):
    """A response is stored under "NAMESPACE PATH", with fractions as they were written."""
    with lzma.open(f"{HERE}/{release}/expected.json.xz") as file:
        expected = json.load(file)
    cluster = make_cluster(build, expected["time"])
    keys = "".join(f"{i} {hashlib.sha512(b'key of the specimen: %d' % i).hexdigest()}\n" for i in (1, 2))
    cluster.options += ["--seal-key-file", cluster.write_file("seal.keys", keys)]
    unpack(cluster, f"{HERE}/{release}/stopped.tar.xz")
    with cluster:
        await_newest_level(cluster)
        for request, was in expected["responses"].items():
            namespace, _, path = request.rpartition(" ")
            now = json.loads(cluster.send("GET", path, namespace=namespace)[1], parse_float=lambda text: f"number {text}")
            compare(was, now.get("data", now), f"{release}: {request}")
        check_digests(cluster, f"the start on the data of {release}")
        check_alive(cluster)
    print(f"{release}: {len(expected['responses'])} responses")


def main():
    isolate_network()
    for form in ("killed", "stopped", "backup"):
        check_first_release(sys.argv[1], form)
    for release in LATER:
        check_release(sys.argv[1], release)


if __name__ == "__main__":
    main()
