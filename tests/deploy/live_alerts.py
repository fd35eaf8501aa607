#!/usr/bin/env python3
"""Causes each incident on real nodes, and sees its alert fire in a real Prometheus and clear after the repair.

    live_alerts.py BUILD [INCIDENT...]

Without names it runs all incidents, which must cover every rule.  That takes minutes and 2 GB of disk."""
import base64
import concurrent.futures
import contextlib
import http.client
import os
import re
import shutil
import socket
import struct
import subprocess
import sys
import tempfile
import time

from prometheus import RULES, SOURCES, Prometheus

sys.path += [f"{SOURCES}/tests/{folder}" for folder in ("interface", "released", "seata")]
import data as released  # noqa: E402
from databases import Postgres  # noqa: E402
from discovery import Etcd  # noqa: E402
from isolation import isolate_mounts, isolate_network, mount_tmpfs  # noqa: E402
from nacos import Nacos  # noqa: E402
from nodes import Cluster  # noqa: E402
from processes import PATIENCE_S, require, until  # noqa: E402

BUILD = os.path.abspath(sys.argv[1])
WHY = "--by", "ann", "--reason", "a test"


def preload(cluster, library, variable):
    """Returns the file that controls the library in the nodes that start from now on."""
    file = cluster.folder / library
    cluster.env = os.environ | {"LD_PRELOAD": f"{BUILD}/tests/cluster/lib{library}.so", variable: str(file),
                                "ASAN_OPTIONS": "verify_asan_link_order=0"}
    return file


def set_clock(file, wall_ms, elapsed_s=0):
    file.touch()
    with open(file, "r+b") as clock:
        clock.write(struct.pack("qq", wall_ms, elapsed_s))


def write_entries(node, count):
    link = (http.client.HTTPSConnection(node.address, context=node.cluster.tls) if node.cluster.tls else
            http.client.HTTPConnection(node.address))
    with contextlib.closing(link):
        for _ in range(count):
            link.request("POST", "/api/v1/lamport/tick", None,
                         {"Authorization": f"Bearer {node.cluster.token}"} if node.cluster.token else {})
            link.getresponse().read()


def make_random(size):
    """Compression can hardly shrink it."""
    return base64.b64encode(os.urandom(size // 4 * 3)).decode()


def store_random(node, size=1040000, **fields):
    return node.request("POST", "/api/v1/transaction/begin", {"customData": make_random(size), "timeoutMs": 0, **fields})


def submit(cluster, url, step=(), **fields):
    return cluster.call("POST", "/transaction/saga", {"retryBaseMs": 20, "retryCapMs": 50, **fields, "steps": [
        {"actionUrl": url, "payload": {"account": "alice", "amount": -1}, **dict(step)}]}, "shop")["xid"]


def query_natively(node):
    query = b"\x01\x93\x31\xc0\x91\xa1t"
    with socket.create_connection(("127.0.0.1", node.ports["rpc"]), PATIENCE_S) as link, link.makefile("rb") as incoming:
        for frame in b"\x95\x01\x01\xa6assent\x01\xa1t", b"\x94\x04\x02\xc4\x07" + query + b"\xc2":
            link.sendall(struct.pack(">I", len(frame)) + frame)
            incoming.read(struct.unpack(">I", incoming.read(4))[0])


def cause_outage():
    with Cluster(BUILD, 3, ["--hold-ms", "0"]) as cluster:
        watch, last = Prometheus(cluster), cluster.nodes[2]
        cluster.nodes[0].kill()
        watch.expect_firing("AssentNodeDown", shows="DOWN")
        cluster.nodes[1].kill()
        watch.expect_firing("AssentNoLeader", shows="2 of 3 voters are down")
        last.kill()
        watch.expect_firing("AssentClusterDown", shows=last.address)
        cluster.start()
        watch.expect_cleared("AssentNodeDown", "AssentNoLeader", "AssentClusterDown")


def cause_dead_participant():
    with Cluster(BUILD) as cluster:
        watch, (bank, address) = Prometheus(cluster), cluster.start_bank("alice=1000")
        bank.terminate()
        bank.wait()
        xid = submit(cluster, f"http://{address}/action")
        watch.expect_firing("AssentParticipantDown", shows=f"(?s){address} +(HALF.)?OPEN.*{xid}")
        cluster.start_bank("alice=1000", address)
        watch.expect_cleared("AssentParticipantDown")


def cause_failing_requests():
    with Cluster(BUILD, 2, ["--hold-ms", "0"]) as cluster:
        watch, node = Prometheus(cluster), cluster.nodes[0]
        cluster.nodes[1].kill()
        watch.expect_firing("AssentHttpErrors", lambda: write_entries(node, 1))
        watch.expect_firing("AssentNativeErrors", lambda: query_natively(node), "no leader")
        cluster.start()
        watch.expect_cleared("AssentHttpErrors", "AssentNativeErrors")


def cause_leader_changes():
    with Cluster(BUILD, 3) as cluster:
        watch = Prometheus(cluster)
        watch.expect_firing("AssentLeaderChanges", lambda: cluster.ctl("member", "transfer"))
        watch.expect_cleared("AssentLeaderChanges")


def cause_wrong_certificate():
    """One node gets a certificate of another CA, which also expires in a week."""
    with Cluster(BUILD, 3, secure=True) as cluster:
        leader, other = cluster.find_leader(), cluster.folder / "other"
        follower = next(node for node in cluster.nodes if node is not leader)
        cluster.ctl("cert", "init", "--dir", other, "--days", "7", "127.0.0.1", check=True)
        both = cluster.write_file("both.pem", cluster.ca.read_text() + (other / "ca.pem").read_text())
        follower.stop()
        follower.start("--tls-cert-file", other / "node-1.pem", "--tls-key-file", other / "node-1-key.pem",
                       "--peer-ca-file", both)
        watch = Prometheus(cluster, both)
        watch.expect_firing("AssentCertificateExpires")
        watch.expect_firing("AssentNodesApart")
        assert re.search("peer_(refused|unreachable).*certificate", leader.read_log())
        write_entries(leader, 10001)
        watch.expect_firing("AssentNodeLags", shows=r"\b1\d{4}\b")
        for name in "node-1.pem", "node-1-key.pem":
            shutil.copy(cluster.ca.parent / name, other)
        watch.expect_cleared("AssentCertificateExpires", "AssentNodesApart", "AssentNodeLags")


def cause_clock_drift():
    """The cluster is idle after each repair."""
    with Cluster(BUILD, 2) as cluster:
        watch, follower = Prometheus(cluster), next(node for node in cluster.nodes if node is not cluster.find_leader())
        set_clock(clock := preload(cluster, "clock_shift", "CLOCK_SHIFT_FILE"), 0)
        follower.stop()
        cluster.start()
        for wall_ms in -3000, 3000:
            set_clock(clock, wall_ms)
            watch.expect_firing("AssentClockDrift", lambda: write_entries(follower, 1))
            set_clock(clock, 0)
            watch.expect_cleared("AssentClockDrift")


def cause_incomplete_upgrade():
    """Two of three nodes of the first release are upgraded."""
    with contextlib.closing(Cluster(BUILD, 3, released.NAME)) as cluster:
        cluster.peers = [28921, 28922, 28923]
        released.unpack(cluster, f"{released.FIRST}/stopped.tar.xz")
        for node in cluster.nodes[:2]:
            node.start()
        watch = Prometheus(cluster)
        watch.expect_firing("AssentFeatureLevelWaits")
        until(lambda: "feature_level_waits" in cluster.find_leader().read_log(), "the leader names the member")
        cluster.start()
        watch.expect_cleared("AssentFeatureLevelWaits")


def cause_other_coordinators():
    with contextlib.ExitStack() as stack:
        etcd = Etcd(stack.enter_context(tempfile.TemporaryDirectory()), subprocess.DEVNULL)
        stack.callback(etcd.stop)
        nacos = stack.enter_context(contextlib.closing(Nacos()))
        seata = "public", "SEATA_GROUP", "seata-server", "default", "127.0.0.9:8091"
        lease, nacos.instances[seata] = etcd.register("dtm/7", "127.0.0.9:36790"), {}
        options = "--call-etcd", etcd.address, "--dtm-register", "etcd:///dtm", "--seata-nacos", nacos.address
        watch = Prometheus(stack.enter_context(Cluster(BUILD, 1, options, ["dtm-grpc", "seata"])))
        watch.expect_firing("AssentOtherDtmCoordinator")
        watch.expect_firing("AssentOtherSeataCoordinator")
        etcd.call("lease/revoke", ID=lease)
        with nacos.lock:
            del nacos.instances[seata]
        watch.expect_cleared("AssentOtherDtmCoordinator", "AssentOtherSeataCoordinator")


def cause_failing_transactions():
    with Cluster(BUILD) as cluster:
        watch, bank = Prometheus(cluster), "http://" + cluster.start_bank("alice=100000")[1]
        failing = submit(cluster, f"{bank}/moved")
        watch.expect_firing("AssentCallsFail", shows=failing)
        cluster.ctl("--namespace", "shop", "txn", "force", failing, *WHY, check=True)
        watch.expect_cleared("AssentCallsFail")

        late = {"timeoutMs": 1}
        xid = cluster.call("POST", "/transaction/begin", late, "shop")["xid"]
        watch.expect_firing("AssentTransactionsFail", lambda: cluster.call("POST", "/transaction/begin", late, "shop"),
                            "reason +.*timeout", XID=xid)
        suspended = submit(cluster, f"{bank}/moved", {"retryLimit": 1}, onFailure="retry")
        watch.expect_firing("AssentTransactionsSuspended", shows=suspended)
        cluster.ctl("--namespace", "shop", "txn", "force", suspended, *WHY, check=True)

        cluster.ctl("limit", "set", bank, "ratePerSecond=1", *WHY, check=True)
        for _ in range(2):
            cluster.call("POST", "/transaction/saga", {"concurrent": True, "steps": [
                {"actionUrl": f"{bank}/action", "payload": {"account": "alice", "amount": -1}}] * 600})
        watch.expect_firing("AssentCallsQueue", shows=rf"(?s)QUEUED +OPEN_PATHS\n{bank}.* 1\d\d\d +\[\]\n.*CALL_LIMIT")
        cluster.ctl("limit", "remove", bank, *WHY, check=True)
        watch.expect_cleared("AssentTransactionsFail", "AssentTransactionsSuspended", "AssentCallsQueue")


def cause_restore():
    with Cluster(BUILD) as lost, tempfile.TemporaryDirectory() as folder:
        lost.call("POST", "/transaction/begin", {"xid": "order-17", "timeoutMs": 0}, "shop")
        lost.ctl("snapshot", "save", f"{folder}/backup", check=True)
        with Cluster(BUILD, backup=f"{folder}/backup") as cluster:
            watch = Prometheus(cluster)
            watch.expect_firing("AssentTransactionsInDoubt", shows="shop +order-17")
            cluster.ctl("--namespace", "shop", "txn", "settle", "order-17", "--decision", "rollback", *WHY, check=True)
            watch.expect_cleared("AssentTransactionsInDoubt")


def cause_prepared_branches():
    cluster = Cluster(BUILD, options=["--orphan-after-ms", "3600000"])
    set_clock(clock := preload(cluster, "clock_shift", "CLOCK_SHIFT_FILE"), 0)

    def begin(xid):
        return cluster.call("POST", "/transaction/begin", {"xid": xid, "mode": "XA", "timeoutMs": 0, "branches": [
            {"branch": "b", "resource": "bank"}]}, "shop")["preparedIds"]["b"]

    with Postgres() as pg, cluster:
        watch = Prometheus(cluster)
        cluster.call("PUT", "/resource/bank", pg.resource)
        begin("never-prepared")
        cluster.call("POST", "/transaction/commit", {"xid": "never-prepared", "prepared": True}, "shop")
        for name in "AssentHeuristicOutcome", "AssentOutcomesNotReviewed":
            watch.expect_firing(name, shows="shop +never-prepared")
        watch.run_remedy("AssentHeuristicOutcome", XID="never-prepared")
        watch.expect_cleared("AssentHeuristicOutcome", "AssentOutcomesNotReviewed")

        prepared = begin("undecided")
        for name in prepared, prepared.replace("undecided", "forgotten"):
            pg.execute(f"begin; prepare transaction '{name}'")
        watch.expect_firing("AssentOrphans", shows="forgotten.*ROLLBACK", NAME="bank")
        set_clock(clock, 7200000, 7200)
        watch.expect_firing("AssentPreparedLong", shows="undecided.*WAIT", NAME="bank")
        watch.expect_firing("AssentTransactionHangs", shows="shop +undecided.*APPLICATION", XID="undecided")
        watch.run_remedy("AssentTransactionHangs", XID="undecided")
        watch.expect_cleared("AssentOrphans", "AssentPreparedLong", "AssentTransactionHangs")
        assert pg.execute("select count(*) from pg_prepared_xacts") == "0"


def cause_slow_disks():
    cluster = Cluster(BUILD, 2)
    stall = preload(cluster, "sync_stall", "SYNC_STALL_FILE")

    def write_slowly():
        stall.touch()
        written = pool.submit(write_entries, leader, 1)
        time.sleep(0.8)  # the duration of the write
        stall.unlink()
        written.result()

    with cluster, concurrent.futures.ThreadPoolExecutor(40) as pool:
        watch, leader = Prometheus(cluster), cluster.find_leader()
        watch.expect_firing("AssentSlowDisk", write_slowly)
        watch.expect_firing("AssentSlowWrites", write_slowly)
        watch.run_remedy("AssentSlowDisk")
        until(lambda: cluster.find_leader() is not leader, "the other node leads")
        watch.expect_cleared("AssentSlowDisk", "AssentSlowWrites")
        leader = cluster.find_leader()
        stall.touch()
        try:
            for _ in range(40):
                pool.submit(store_random, leader)
            watch.expect_firing("AssentCommandsQueue")
            watch.expect_firing("AssentDiskStalled", shows="disk")
        finally:
            stall.unlink()
        watch.expect_cleared("AssentCommandsQueue", "AssentDiskStalled")


def cause_full_leader():
    with Cluster(BUILD) as cluster:
        watch = Prometheus(cluster)
        load = cluster.spawn(f"{BUILD}/tests/bench/assent-bench", "http", "--endpoints", cluster.nodes[0].address,
                             "--connections", "512", "--duration", str(PATIENCE_S), stdout=subprocess.DEVNULL)
        watch.expect_firing("AssentCapacityHigh", shows=r"capacity used (8\d|9\d|100)%.*\n 100% of commands in the default")
        load.terminate()
        watch.expect_cleared("AssentCapacityHigh")


def cause_full_volume():
    """The repair and its check are those of docs/operate/nodes.md#grow-a-volume."""
    warning = "the disk has less free space than"
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(contextlib.closing(Cluster(BUILD)))
        node = cluster.nodes[0]
        resize = stack.enter_context(node.mount_volume("48m"))
        node.start()
        watch = Prometheus(cluster)
        watch.expect_firing("AssentDiskFills")
        watch.expect_firing("AssentDiskFull")
        assert store_random(node)[0] == 507 and warning in cluster.ctl("status").stderr and "disk_full" in node.read_log()
        resize("2g")
        watch.expect_cleared("AssentDiskFills", "AssentDiskFull")
        assert store_random(node)[0] == 200 and warning not in cluster.ctl("status").stderr


def cause_snapshot_trouble():
    with Cluster(BUILD, options=["--snapshot-log-entries", "100"]) as cluster:
        watch, node = Prometheus(cluster, hour_s=3600), cluster.nodes[0]  # snapshots wait for an idle CPU
        store_random(node, 200000)
        for taken in range(1, 33):
            until(lambda taken=taken: write_entries(node, 25) or node.read_metric("raft_snapshots_taken_total") >= taken,
                  "the next snapshot")
        watch.expect_firing("AssentSnapshotsOften")
        node.stop()
        shutil.copytree(node.data / "snapshots", cluster.folder / "snapshots")
        with mount_tmpfs(node.data / "snapshots", "512k") as resize:
            shutil.copytree(cluster.folder / "snapshots", node.data / "snapshots", dirs_exist_ok=True)
            cluster.options = ["--snapshot-log-mb", "8"]
            cluster.start()
            for _ in range(40):  # all but the first are refused, and only fill the log
                store_random(node, xid="large")
            watch.expect_firing("AssentSnapshotsFail")
            watch.expect_firing("AssentSnapshotLate")
            assert "snapshot_failed" in node.read_log()
            resize("200m")
            watch.expect_cleared("AssentSnapshotsOften", "AssentSnapshotsFail", "AssentSnapshotLate")
            node.stop()


def cause_large_state():
    with Cluster(BUILD, options=["--state-map-gb", "1"]) as cluster:
        watch, node = Prometheus(cluster), cluster.nodes[0]
        cluster.call("PUT", "/business/copies", {"mode": "SAGA", "steps": [{}] * 64})  # each step stores the data
        for _ in range(1000):
            if node.read_metric("state_used_bytes") > 0.8 * 2**30:
                break
            cluster.call("POST", "/transaction/saga", {"businessType": "copies", "businessData": make_random(60000)})
        watch.expect_firing("AssentStateFills", shows="COMMITTED")
        node.stop()
        node.start("--state-map-gb", "2")
        node.await_ready()
        watch.expect_cleared("AssentStateFills")


def cause_corrupt_state():
    with Cluster(BUILD) as cluster:
        watch, node, name = Prometheus(cluster), cluster.nodes[0], os.urandom(20).hex()
        cluster.call("POST", "/lamport/tick", {"clock": name})
        node.stop()
        for file in (node.data / "state").rglob("*.sst"):
            file.write_bytes(b"damage" + file.read_bytes()[6:])
        cluster.start()
        watch.expect_firing("AssentStateDamaged")
        node.stop()
        cluster.start()
        watch.expect_cleared("AssentStateDamaged")


def cause_disputed_state():
    with Cluster(BUILD, 3) as cluster:
        watch, (_, wrong, third) = Prometheus(cluster), cluster.nodes
        write_entries(wrong, 10)
        third.stop()
        wrong.diverge()
        watch.expect_firing("AssentStatesDiffer", shows="none has a majority")
        third.start()
        assert wrong.wait() == 70
        cluster.start()
        watch.expect_cleared("AssentStatesDiffer")


def cause_parked_row():
    with Postgres() as pg, Cluster(BUILD) as cluster:
        watch = Prometheus(cluster)
        cluster.call("PUT", "/resource/orders", pg.resource)
        cluster.ctl("outbox", "create", "orders", check=True)
        pg.execute("insert into assent_outbox (xid, url, created_at) values ('old', 'topic://none', now() - interval '1 h')")
        watch.expect_firing("AssentOutboxBacklog", shows="why rows are parked")
        cluster.ctl("outbox", "skip", "orders", "old", *WHY, check=True)
        watch.expect_cleared("AssentOutboxBacklog")


def cause_lost_archive():
    cluster = Cluster(BUILD)
    set_clock(clock := preload(cluster, "clock_shift", "CLOCK_SHIFT_FILE"), 0)
    with Postgres() as pg, cluster:
        watch = Prometheus(cluster)
        cluster.call("PUT", "/resource/history", pg.resource)
        cluster.ctl("archive", "enable", "history", "--keep-ms", "0", check=True)
        dump, xid = pg.dump("--schema=assent_archive"), submit(cluster, "")
        until(lambda: cluster.call("GET", f"/transaction/{xid}?archive=false", namespace="shop").get("detailsOmitted"),
              "only the archive has the saga")
        pg.execute("begin; lock assent_archive.meta; drop schema assent_archive cascade; commit")
        submit(cluster, "")
        until(lambda: cluster.call("GET", "/archive")["lastError"], "the leader waits for the dump")
        set_clock(clock, 120000, 120)
        watch.expect_firing("AssentArchiveLags", shows="load its dump")
        pg.execute(f"begin; {dump} commit")
        watch.expect_firing("AssentArchiveGap", shows="the archive has lost")
        pg.execute("delete from assent_archive.gaps")
        watch.expect_cleared("AssentArchiveLags", "AssentArchiveGap")


def main():
    incidents = {name.removeprefix("cause_"): cause for name, cause in globals().items() if name.startswith("cause_")}
    require("prometheus")
    isolate_network()
    isolate_mounts()
    for name in sys.argv[2:] or incidents:
        incidents[name]()
    missing = set(re.findall(r"alert: (\w+)", RULES)) - Prometheus.cleared
    assert sys.argv[2:] or not missing, f"no incident raises {missing}"


if __name__ == "__main__":
    main()
