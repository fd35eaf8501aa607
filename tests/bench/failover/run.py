#!/usr/bin/env python3
"""Measures the time from the loss of the leader to the next acknowledged write, for assent and etcd.

All servers have their default options.  The clients are connected when the signal is sent, and each begins one
write right after it.  The first run installs the dependencies of the Java and Python clients into BUILD/failover."""
import argparse
import contextlib
import functools
import http.client
import json
import os
import random
import shutil
import signal
import statistics
import subprocess
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

HERE = Path(__file__).resolve().parent
SOURCES = HERE.parents[2]
sys.path.append(str(SOURCES / "tests/lib"))
from nodes import Cluster  # noqa: E402
from processes import PATIENCE_S, free_ports, until  # noqa: E402

RATE = 1200
# etcd holds a write that went to the dead leader for seconds, so the client gives up early and sends another.
ETCD_ATTEMPT_S = 0.05
PIPES = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}


def prepare_clients(folder):
    """Returns Java's class path."""
    run = functools.partial(subprocess.run, check=True, stdout=sys.stderr)
    if not (folder / "python/httpx").exists():
        run([sys.executable, "-m", "venv", folder / "venv"])
        run([folder / "venv/bin/pip", "install", "--quiet", "--target", folder / "python", "--constraint",
             SOURCES / "tests/python/requirements.txt", "httpx"])
    if not (folder / "classpath").exists():
        shutil.copytree(SOURCES / "client/java", folder / "java", dirs_exist_ok=True)
        run(["mvn", "-q", "-B", "-f", folder / "java/assent-client/pom.xml", "dependency:build-classpath",
             f"-Dmdep.outputFile={folder}/classpath"])
    classpath = f"{folder}/classes:{(folder / 'classpath').read_text()}"
    run(["javac", "-cp", classpath, "-d", folder / "classes", HERE / "Probe.java",
         *(SOURCES / "client/java/assent-client/src/main/java/assent").rglob("*.java")])
    return classpath


def repeat(attempt):
    deadline = time.monotonic() + PATIENCE_S
    while not attempt():
        assert time.monotonic() < deadline, "no write was acknowledged"
        time.sleep(0.001)


def write_by_http(node):
    key = {"Idempotency-Key": uuid.uuid4().hex}
    repeat(lambda: node.request("POST", "/api/v1/lamport/tick", {"clock": "http"}, key)[0] == 200)


def write_by_probe(probe):
    print(file=probe.stdin, flush=True)
    response = probe.stdout.readline()
    assert response == "ok\n", f"{probe.args[0]}: {response}"


def time_writes(process, how, writes):
    """Returns the milliseconds from the signal to the end of each write."""
    def finish(write):
        write()
        return time.monotonic()

    with ThreadPoolExecutor(len(writes)) as pool:
        list(pool.map(finish, writes.values()))
        time.sleep(random.uniform(0.2, 0.3))  # at any point between two heartbeats
        start = time.monotonic()
        process.send_signal(how)
        return {name: (end - start) * 1000 for name, end in zip(writes, pool.map(finish, writes.values()))}


def report(title, rounds):
    for name in rounds[0]:
        times = [one[name] for one in rounds]
        print(f"{title + ', ' + name:<44} median {statistics.median(times):5.0f} ms   "
              f"longest of {len(times)} {max(times):5.0f} ms", flush=True)


def fail_assent(cluster, how, probes):
    leader = cluster.find_leader()
    follower = random.choice([node for node in cluster.nodes if node is not leader])
    writes = {name: functools.partial(write_by_probe, probe) for name, probe in probes.items()}
    times = time_writes(leader.process, how, {"HTTP": functools.partial(write_by_http, follower), **writes})
    leader.kill()
    cluster.start()
    return times


def measure_assent(build, kills, classpath):
    cluster = Cluster(build, size=3)
    for node in cluster.nodes:  # without the options of the tests
        command = [node.program, *node.identify(), "--insecure", "--http", node.address,
                   "--rpc", f"127.0.0.1:{node.ports['rpc']}"]
        node.build_command = command.copy
    with cluster:
        addresses = cluster.list_addresses()
        path = {"PYTHONPATH": f"{SOURCES}/client/python:{build}/failover/python"}
        commands = {"C": [build / "tests/bench/failover-probe", ",".join(cluster.list_addresses("rpc"))],
                    "Java": ["java", "-cp", classpath, "Probe", ",".join(addresses)],
                    "Python": [sys.executable, HERE / "probe.py", ",".join(addresses)]}
        probes = {name: cluster.spawn(*command, env=os.environ | path, **PIPES) for name, command in commands.items()}
        for probe in list(probes.values()) * 200:  # for Java's compiler
            write_by_probe(probe)
        report("assent, SIGKILL, idle", [fail_assent(cluster, signal.SIGKILL, probes) for _ in range(kills)])
        report("assent, SIGSTOP, idle", [fail_assent(cluster, signal.SIGSTOP, {}) for _ in range(kills)])
        load = cluster.spawn(sys.executable, HERE / "load.py", str(RATE), *addresses, **PIPES)
        time.sleep(2)
        rounds = [fail_assent(cluster, signal.SIGKILL, probes) for _ in range(kills)]
        report(f"assent, SIGKILL, {load.communicate()[0].strip()} sagas/s", rounds)


def ask_etcd(port, path, body, timeout):
    link = http.client.HTTPConnection("127.0.0.1", port, timeout=timeout)
    try:
        link.request("POST", path, json.dumps(body))
        response = link.getresponse()
        return json.load(response) if response.status == 200 else None
    except (OSError, http.client.HTTPException):
        return None
    finally:
        link.close()


def write_to_etcd(port):
    repeat(lambda: ask_etcd(port, "/v3/kv/put", {"key": "YQ==", "value": "YQ=="}, ETCD_ATTEMPT_S))


def measure_etcd(build, kills):
    ports = free_ports(6)
    clients, peers = ports[:3], [f"http://127.0.0.1:{port}" for port in ports[3:]]
    with contextlib.closing(Cluster(build)) as owner:  # of the directory and the processes; its node never starts
        def start(i):
            url = f"http://127.0.0.1:{clients[i]}"
            return owner.spawn("etcd", "--name", f"e{i}", "--data-dir", owner.folder / f"e{i}",
                               "--listen-client-urls", url, "--advertise-client-urls", url,
                               "--listen-peer-urls", peers[i], "--initial-advertise-peer-urls", peers[i],
                               "--initial-cluster", ",".join(f"e{k}={peer}" for k, peer in enumerate(peers)),
                               stderr=subprocess.DEVNULL)

        def leads(i):
            status = ask_etcd(clients[i], "/v3/maintenance/status", {}, 1)
            return status and status.get("leader") == status["header"]["member_id"]

        def fail(how):
            for port in clients:
                write_to_etcd(port)
            leader = until(lambda: [i for i in range(3) if leads(i)], "a member of etcd leads")[0]
            times = time_writes(members[leader], how, {"HTTP": functools.partial(write_to_etcd, clients[leader - 1])})
            members[leader].kill()
            members[leader].wait()
            members[leader] = start(leader)
            return times

        members = [start(i) for i in range(3)]
        try:
            report("etcd, SIGKILL, idle", [fail(signal.SIGKILL) for _ in range(kills)])
            report("etcd, SIGSTOP, idle", [fail(signal.SIGSTOP) for _ in range(max(1, kills // 4))])
        finally:
            for member in members:
                member.kill()


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=lambda path: Path(path).resolve())
    parser.add_argument("--kills", type=int, default=20, help="0 only installs the dependencies")
    arguments = parser.parse_args()
    classpath = prepare_clients(arguments.build / "failover")
    if arguments.kills <= 0:
        return
    measure_assent(arguments.build, arguments.kills, classpath)
    if shutil.which("etcd"):
        measure_etcd(arguments.build, arguments.kills)
    else:
        print("etcd is not installed (Debian: etcd-server)")


if __name__ == "__main__":
    main()
