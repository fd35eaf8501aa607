"""A cluster of the previous release becomes one of today, node by node and under load.

    python3 upgrade.py SOURCE BUILD CACHE

SOURCE is the project, BUILD holds today's node/assentd, CACHE keeps the old program between runs.  The old one is
built from git's history; without it the exit status is 77, which ctest shows as skipped.

What must hold: no node ends but by our signal, nothing that was acknowledged is lost or done twice, the cluster
keeps its feature level until the last node is new, an old program is refused from then on."""
import fcntl
import json
import os
import subprocess
import sys
import threading
import time
import uuid

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from nodes import Cluster  # noqa: E402
from processes import PATIENCE_S, free_ports, is_listening, until  # noqa: E402

RELEASE, LEVEL = "1c3d7f3e", 30
PARTICIPANT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "1e1f2d0", "participant")


def old_program(source, cache):
    """assentd as it was released; built once, also if two tests ask at the same time."""
    os.makedirs(cache, exist_ok=True)
    with open(os.path.join(cache, "lock"), "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        return build_release(source, cache, RELEASE)


def build_release(source, cache, release):
    program = os.path.join(cache, release, "out", "node", "assentd")
    if os.access(program, os.X_OK):
        return program
    known = subprocess.run(["git", "-C", source, "cat-file", "-e", release + "^{commit}"], stderr=subprocess.DEVNULL)
    if known.returncode != 0:
        print(f"SKIPPED: git's history has no commit {release} here (a shallow clone?), so nobody tried an upgrade.")
        sys.exit(77)
    tree = os.path.join(cache, release)
    os.makedirs(tree, exist_ok=True)
    archive = subprocess.run(["git", "-C", source, "archive", release], check=True, capture_output=True)
    subprocess.run(["tar", "-C", tree, "-x"], input=archive.stdout, check=True)
    options = ["-DCMAKE_BUILD_TYPE=None", "-DCMAKE_C_FLAGS=-O0 -w", "-DASSENT_RAFT=SYSTEM", "-DASSENT_TESTS=OFF",
               "-DASSENT_WHOLE=OFF"]
    launcher = os.environ.get("CMAKE_C_COMPILER_LAUNCHER")
    if launcher:
        options.append(f"-DCMAKE_C_COMPILER_LAUNCHER={launcher}")
    with open(os.path.join(tree, "build.log"), "w", encoding="utf-8") as log:
        for step in (["cmake", "-G", "Ninja", "-S", tree, "-B", os.path.join(tree, "out"), *options],
                     ["cmake", "--build", os.path.join(tree, "out"), "--target", "assentd"]):
            if subprocess.run(step, stdout=log, stderr=log).returncode != 0:
                sys.exit(f"{release} cannot be built; see {log.name}")
    return program


def ask(node, path, body=None, key=None):
    return node.request("GET" if body is None else "POST", "/api/v1" + path, body, {"Idempotency-Key": key} if key else {})


def check_alive(cluster):
    for node in cluster.nodes:
        node.check_alive()


def check_digests(cluster, after):
    def equal():
        views = [node.read_view() for node in cluster.nodes]
        if not all(views) or len({view["appliedIndex"] for view in views}) > 1:
            return False
        assert len({view["digest"] for view in views}) == 1, f"the replicas differ after {after}"
        return True
    until(equal, "all nodes have applied the same index")


class Load(threading.Thread):
    """Transactions, sagas and numbers, each asked for until some node acknowledges it."""

    def __init__(self, cluster, number, participant):
        super().__init__(daemon=True)
        self.cluster, self.number, self.participant = cluster, number, participant
        self.ends, self.numbers, self.made, self.fault = {}, [], [], None
        self.ending = False

    def must(self, path, body):
        key, node = None if body is None else uuid.uuid4().hex, self.number
        end = time.monotonic() + PATIENCE_S
        while time.monotonic() < end:
            status, answer = ask(self.cluster.nodes[node % 3], path, body, key)
            if status == 200:
                return json.loads(answer)["data"]
            if status not in (0, 503, 504):
                raise AssertionError(f"{path}: {status} {answer}")
            node += 1
            time.sleep(0.02)
        raise AssertionError(f"{path}: nobody did it within {PATIENCE_S} s")

    def run(self):
        try:
            while not self.ending:
                xid = f"load-{self.number}-{len(self.made)}"
                branch = {"branch": "b", "confirmUrl": f"{self.participant}/ok", "cancelUrl": f"{self.participant}/ok"}
                self.must("/transaction/begin", {"xid": xid, "timeoutMs": 3600000, "branches": [branch]})
                self.must("/transaction/commit", {"xid": xid})
                self.ends[xid] = "COMMITTED"
                for last, end in ("ok", "COMMITTED"), ("refuse", "ROLLED_BACK"):
                    steps = [{"actionUrl": f"{self.participant}/{path}", "compensateUrl": f"{self.participant}/ok"}
                             for path in ("ok", last)]
                    self.must("/transaction/saga", {"xid": f"{xid}-{last}", "steps": steps})
                    self.ends[f"{xid}-{last}"] = end
                self.numbers.append(self.must("/sequence/load", {})["first"])
                self.made.append(self.must("/transaction/begin", {"timeoutMs": 3600000})["xid"])
        except Exception as fault:  # pylint: disable=broad-except
            self.fault = fault


def progress(cluster, loads):
    """The load goes on: every client gets three more rounds done."""
    before = [len(load.made) for load in loads]
    until(lambda: any(load.fault for load in loads) or
          all(len(load.made) >= n + 3 for load, n in zip(loads, before)), "the clients go on")
    for load in loads:
        if load.fault:
            raise load.fault
    check_alive(cluster)


def make_leader(node):
    def leads():
        if node.read_view().get("leaderId") == node.number:
            return True
        ask(node, "/cluster/transfer", {"id": node.number})
        return False
    until(leads, f"node {node.number} leads")


def await_level(cluster, level):
    until(lambda: all(node.read_view().get("featureLevel") == level for node in cluster.nodes), f"the level is {level}")


def replace(cluster, loads, node, program):
    node.stop()
    progress(cluster, loads)
    node.program = program
    cluster.start()
    progress(cluster, loads)


def check_content(cluster, loads):
    numbers = sorted(n for load in loads for n in load.numbers)
    assert numbers == list(range(numbers[0], numbers[0] + len(numbers))), "a number is missing or came twice"
    made = [xid for load in loads for xid in load.made]
    assert len(set(made)) == len(made), "an xid came twice"
    for load in loads:
        for xid, end in load.ends.items():
            until(lambda x=xid, e=end: cluster.call("GET", f"/transaction/status/{x}")["status"] == e, f"{xid} is {end}")
    check_digests(cluster, "the upgrade")


def upgrade(cluster, loads, old, new):
    await_level(cluster, LEVEL)
    for load in loads:
        load.start()
    progress(cluster, loads)
    leader = cluster.find_leader()
    followers = [node for node in cluster.nodes if node is not leader]
    replace(cluster, loads, followers[0], new)
    replace(cluster, loads, followers[0], old)  # until all are new one may go back
    replace(cluster, loads, followers[0], new)
    replace(cluster, loads, followers[1], new)
    for node in followers[0], leader:  # each version leads the other
        make_leader(node)
        progress(cluster, loads)
    assert followers[0].read_view()["featureLevel"] == LEVEL, "the level rose with an old node in the cluster"
    replace(cluster, loads, leader, new)
    await_level(cluster, leader.read_metric("feature_level_newest"))
    progress(cluster, loads)
    for load in loads:
        load.ending = True
    for load in loads:
        load.join(PATIENCE_S)
        assert load.fault is None, load.fault
    check_content(cluster, loads)
    leader.stop()  # and now an old program is kept away from what it cannot read
    leader.program = old
    leader.start()
    assert leader.wait() != 0
    assert "install the version that the other nodes run" in leader.read_log(), "no word of why it does not start"
    leader.program = new
    cluster.start()
    print(f"{sum(len(load.ends) for load in loads)} transactions survived the way from {RELEASE} to today")


def main():
    source, build, cache = sys.argv[1:]
    old, cluster = old_program(source, cache), Cluster(build, 3)
    new = cluster.nodes[0].program
    for node in cluster.nodes:
        node.program = old
    port = free_ports(1)[0]
    with cluster:
        cluster.spawn(sys.executable, PARTICIPANT, str(port))
        until(lambda: is_listening(port), "the participant listens")
        upgrade(cluster, [Load(cluster, k, f"http://127.0.0.1:{port}") for k in range(3)], old, new)


if __name__ == "__main__":
    main()
