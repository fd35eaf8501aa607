#!/usr/bin/env python3
"""The Go participant passes `assentctl participant check`, and works in a node's sagas.

usage: participant_examples.py BUILD"""
import os
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

SOURCES = Path(__file__).resolve().parents[2]
sys.path.append(str(SOURCES / "tests/lib"))
from databases import MySql  # noqa: E402
from nodes import Cluster  # noqa: E402
from processes import free_ports, is_listening, until  # noqa: E402

BUILD = os.path.abspath(sys.argv[1])
KEY = "a key of the participant\n"
STATE = "select balance, reserved from accounts"


def run_checks(cluster, url, state_command):
    for ops, count in (("action", "compensate"), 10), (("try", "confirm", "cancel"), 13):
        done = cluster.ctl("participant", "check", "--yes", *(f"--{op}={url}/{op}" for op in ops), "--rounds=5",
                           '--payload={"account": "alice", "amount": 10}', f"--state-command={shlex.join(state_command)}",
                           '--refused-payload={"account": "alice", "amount": 900000}', f"--secret-file={cluster.folder}/key")
        assert done.returncode == 0 and f"\n{count} passed, 0 failed" in done.stdout, done.stdout + done.stderr


def run_saga(cluster, url, amounts, namespace="", **fields):
    steps = [{"actionUrl": f"{url}/action", "compensateUrl": f"{url}/compensate",
              "payload": {"account": "alice", "amount": amount}} for amount in amounts]
    return cluster.call("POST", "/transaction/saga", {"steps": steps, **fields}, namespace)["xid"]


def run_sagas(cluster, url, database):
    """Covers what the check does not: refusals, encoded and long ids, transactions without an incarnation, lost rows."""
    def await_end(xid, namespace=""):
        found = until(lambda: [txn for txn in cluster.call("GET", "/transactions", namespace=namespace)["transactions"]
                               if txn["xid"] == xid and txn["finishedUs"]], f"{xid} ends")
        return found[0]["status"]

    def find_states(key):
        return database.execute(f"select state from assent_branch where xid like '{key}' order by branch").split()

    database.execute("update accounts set balance = 100")
    xid = run_saga(cluster, url, [30, 500], "caf\u00e9", xid="x" + "\u20ac" * 42)
    assert await_end(xid, "caf\u00e9") == "ROLLED_BACK"
    assert find_states("x" + "\u20ac" * 36 + "\x1f" + "_" * 16) == ["3", "4"]
    xid = run_saga(cluster, url, [30])
    assert await_end(xid) == "COMMITTED"
    scope = 0xcbf29ce484222325
    for byte in f"\x1f{xid}".encode():
        scope = (scope ^ byte) * 0x100000001b3 % 2**64
    assert find_states(f"{xid}\x1f@{scope:016x}") == ["1"]
    assert database.execute("select balance from accounts") == "70"

    xid = cluster.call("POST", "/transaction/saga", {"steps": [
        {"actionUrl": f"{url}/action", "compensateUrl": f"{url}/compensate", "payload": {"account": "alice", "amount": 5}},
        {"actionUrl": f"{url}/unknown"}]})["xid"]
    until(lambda: cluster.call("GET", f"/transaction/{xid}")["branches"][1]["lastError"], "the second step fails")
    database.execute("delete from assent_branch")
    cluster.call("POST", "/transaction/rollback", {"xid": xid})
    assert await_end(xid) == "ROLLED_BACK"
    assert cluster.call("GET", f"/transaction/{xid}")["outcome"] == "HEURISTIC", "the first step has lost its row"


def test_example(command, database, database_url, state_command):
    port = free_ports(1)[0]
    url = f"http://127.0.0.1:{port}"
    cluster = Cluster(BUILD, options=[f"--branch-secret={url}=key"])
    key = cluster.write_file("key", KEY)
    with cluster:
        settings = {"DATABASE_URL": database_url, "SECRET_FILE": str(key), "PORT": str(port)}
        example = cluster.spawn(*command, env=os.environ | settings)
        until(lambda: example.poll() is not None or is_listening(port), "the example listens")
        database.execute("insert into accounts values ('alice', 1000, 0)")
        run_checks(cluster, url, state_command)
        run_sagas(cluster, url, database)
    print(database.resource["kind"], "passed", flush=True)


def main():
    if not shutil.which("go"):
        print("SKIPPED: go is not installed")
        sys.exit(77)
    subprocess.run(["go", "build", "-buildvcs=false", "-o", f"{BUILD}/example-go"], cwd=SOURCES / "client/example/go", check=True)
    mysqld = os.getenv("ASSENT_MYSQLD")
    for program in [None, mysqld] if mysqld else [None]:
        with MySql(mysqld=program) as server:
            test_example([f"{BUILD}/example-go"], server, f"root@tcp({server.address})/bank",
                         [*server.build_client_command(), "-e", STATE])
    if not mysqld:
        print("SKIPPED: the Go example on MySQL, because ASSENT_MYSQLD does not name MySQL's mysqld")


if __name__ == "__main__":
    main()
