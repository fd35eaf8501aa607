#!/usr/bin/env python3
"""Follows the operators' pages on a secured cluster with two namespaces, and compares the output that they show.

    runbooks.py SOURCES BUILD

The pages' hosts and paths are replaced by those of the test, and the fixture stands in for systemd and assent.yaml."""
import os
import pwd
import re
import signal
import subprocess
import sys

from commands import blocks_of, differs

from databases import POSTGRESQL, Postgres
from nodes import Cluster, Node
from processes import PATIENCE_S, free_ports, until

SOURCES, BUILD = map(os.path.abspath, sys.argv[1:])
HOSTS = "abcde"


class Page:
    def __init__(self, name, cluster, pg, words=()):
        self.blocks = blocks_of(f"{SOURCES}/docs/{name}", name)
        self.cluster, self.pg, self.words = cluster, pg, dict(words)

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        assert failure or not self.blocks, f"{self.blocks[0].where} was not run"

    def attempt(self, block, node, options):
        cluster, commands = self.cluster, block.commands
        if "systemctl stop assentd\n" in commands and node.process:
            node.stop()
        if "systemctl start assentd\n" in commands:
            node.start(*options)
        words = {"/backup/lost": f"/backup/lost-{node.number}", "/var/lib/assent": str(node.data),
                 "--id 1 ": f"--id {node.number} ",
                 "--config /etc/assent/assent.yaml": " ".join(node.identify())} if node else {}
        words |= {f"{host}.example:9081": f"127.0.0.1:{port}" for host, port in zip(HOSTS, cluster.peers)}
        words |= {"/backup/": f"{cluster.folder}/backup/", **self.words}
        for written, real in words.items():
            commands = commands.replace(written, real)
        environment = {"PATH": f"{BUILD}/client/ctl:{BUILD}/node:{POSTGRESQL}:{os.environ['PATH']}",
                       "ASSENT_ENDPOINTS": ",".join(node.url for node in cluster.nodes), "ASSENT_CA_FILE": str(cluster.ca),
                       "ASSENT_TOKEN": cluster.token, "PGHOST": "127.0.0.1", "PGPORT": str(self.pg.port),
                       "PGUSER": self.pg.user, "PGDATABASE": self.pg.database}
        script = f'assentctl() {{ command assentctl --timeout {PATIENCE_S} "$@"; }}\n' + re.sub("(?m)^systemctl .*", "", commands)
        done = subprocess.run(["bash", "-ec", script], cwd=cluster.folder, env=environment, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=2 * PATIENCE_S, check=False)
        missing = differs(block.shown, done.stdout.replace(str(cluster.folder), "").splitlines())
        assert done.returncode == 0 and not missing, f"{block.where}: status {done.returncode}, no '{missing}' in\n{done.stdout}"
        return True

    def run(self, *nodes, options=()):
        """Runs the next block on the machine of each node, or else on the operator's."""
        block = self.blocks.pop(0)
        for node in nodes or [None]:
            self.attempt(block, node, options)

    def repeat(self, node=None):
        """Runs the next block until it has the page's output."""
        block = self.blocks.pop(0)
        until(lambda: self.attempt(block, node, ()), block.where, tolerate=AssertionError)


def read_status(cluster, namespace, xid):
    return cluster.call("GET", f"/transaction/status/{xid}", namespace=namespace)["status"]


def await_archived(cluster):
    until(lambda: not any(map(cluster.call("GET", "/archive").get, ("backlog", "backfilling"))), "the backlog is written")


def repair_a_saga(cluster, pg):
    bank = cluster.start_bank("alice=1000")[1]
    cluster.call("POST", "/transaction/saga", {"xid": "order-9", "onFailure": "retry", "steps": [
        {"branch": "stock", "actionUrl": f"http://{bank}/old", "retryLimit": 1, "retryBaseMs": 10,
         "payload": {"account": "alice", "amount": -1}}]}, "shop")
    with Page("operate/repairs.md#repair-a-stuck-transaction", cluster, pg, {"stock.example/take": f"{bank}/action"}) as page:
        page.repeat()
        page.run()
        page.run()
        page.repeat()


def restore_the_archive(cluster, pg):
    cluster.call("PUT", "/resource/history", pg.resource)
    with Page("operate/archive.md", cluster, pg) as page:
        page.run()
        page.run()
        cluster.call("PUT", "/archive", {"resource": "history", "keepMs": 0})
        cluster.call("POST", "/transaction/saga", {"xid": "after-the-dump", "steps": [{}]}, "shop")
        until(lambda: cluster.call("GET", "/transaction/after-the-dump?archive=false", namespace="shop").get("detailsOmitted"),
              "only the archive has the saga")
        pg.execute("begin; lock assent_archive.meta; drop schema assent_archive cascade; commit")
        cluster.call("POST", "/transaction/saga", {"xid": "meanwhile", "steps": [{}]}, "shop")
        until(lambda: "load its dump" in cluster.call("GET", "/archive")["lastError"], "the leader waits for the dump")
        page.run()
        page.repeat()
        page.run()
        page.repeat()
    await_archived(cluster)
    assert pg.execute("select count(*) from assent_archive.transactions where xid in ('order-9', 'meanwhile')") == "2"


def restore_the_cluster(cluster, pg):
    for namespace, xid in ("shop", "order-17"), ("bank", "pay-4"):
        cluster.call("POST", "/transaction/begin", {"xid": xid, "timeoutMs": 0, "branches": [
            {"branch": "b", "confirmUrl": "", "cancelUrl": ""}]}, namespace)
    cluster.call("POST", "/sequence/invoices", {})
    cluster.ctl("identity", "add", "ann", "--role", "admin", check=True)
    with Page("operate/backups.md#backup", cluster, pg) as page:
        page.run()
        page.run()
    cluster.call("POST", "/transaction/commit", {"xid": "order-17"}, "shop")
    await_archived(cluster)
    with Page("operate/backups.md#restore", cluster, pg, {"https://a.example:8080": cluster.nodes[0].url}) as page:
        page.run(*cluster.nodes)
        volume = cluster.nodes[0].data  # a new volume that belongs to the service's user
        (volume / "lost+found").mkdir()
        if os.geteuid() == 0:
            os.chown(volume, pwd.getpwnam("nobody").pw_uid, -1)
        page.run(*cluster.nodes)
        assert {file.stat().st_uid for file in volume.rglob("*") if file.name != "lost+found"} == {volume.stat().st_uid}
        page.run(*cluster.nodes)
        page.repeat(cluster.nodes[0])
        page.run(cluster.nodes[0])
        with Page("operate/backups.md#in-doubt-transactions", cluster, pg) as settling:
            settling.repeat()
            assert "in-doubt" in cluster.ctl("settings", "set", "presumeAbort:=true", "--reason", "too early").stderr
            while settling.blocks:
                settling.run()
        until(lambda: [read_status(cluster, "shop", "order-17"), read_status(cluster, "bank", "pay-4")] ==
              ["COMMITTED", "ROLLED_BACK"], "both have ended")
        page.run()
        page.run()


def change_the_members(cluster, pg):
    known = ["--peer-name", "127.0.0.1"]
    cluster.ctl("cert", "init", "--dir", cluster.ca.parent, "127.0.0.1", "b.example", "c.example", check=True)
    with Page("operate/nodes.md#add-and-replace-nodes", cluster, pg) as page:
        page.run(emptied := cluster.nodes[2])
        emptied.joins = True
        page.run(emptied, options=known)
        page.repeat()
        until(lambda: not any(node.get("recovery") for node in cluster.find_leader().read_view()["nodes"]), "it is admitted")
        page.run()
        cluster.peers += free_ports(2)
        fourth, fifth = Node(cluster, 4), Node(cluster, 5)
        fourth.joins = fifth.joins = True
        cluster.nodes.append(fourth)
        page.run(fourth, options=[*known, "--tls-cert-file", "certs/node-4.pem", "--tls-key-file", "certs/node-4-key.pem"])
        page.run()
        cluster.nodes.pop(1).kill()
        page.repeat()
        fifth.start(*known)
        cluster.nodes.append(fifth)
        page.run()
        page.repeat()
    assert [node["id"] for node in cluster.find_leader().read_view()["nodes"] if node["voter"]] == [1, 3, 4, 5]


def list_past_a_frozen_node(cluster):
    cluster.nodes.sort(key=lambda node, leader=cluster.find_leader(): node is leader)
    cluster.nodes[0].process.send_signal(signal.SIGSTOP)
    assert "order-17" in cluster.ctl("txn", "list", "-A", check=True).stdout
    cluster.nodes[0].process.send_signal(signal.SIGCONT)


def recover_from_a_survivor(cluster, pg):
    cluster.nodes.sort(key=lambda node: node.number)
    survivor = cluster.nodes[0]
    cluster.call("POST", "/transaction/begin", {"xid": "undecided", "timeoutMs": 0}, "shop")
    until(lambda: "undecided" in survivor.request("GET", "/api/v1/transactions", None, {"X-Assent-Namespace": "shop"})[1],
          "the survivor has the transaction")
    for node in cluster.nodes[1:]:
        node.kill()
    del cluster.peers[3:]  # its configuration still names the first three members
    with Page("operate/backups.md#recover-from-one-survivor", cluster, pg, {"https://a.example:8080": survivor.url}) as page:
        page.run()
        page.run(survivor)
        page.run(survivor)
        page.repeat(survivor)
    cluster.open_restored()
    assert len(survivor.read_view()["nodes"]) == 1
    until(lambda: "undecided" in cluster.ctl("txn", "list", "-A", "outcome=IN_DOUBT").stdout, "it is in doubt")


def main():
    with Postgres() as pg, Cluster(BUILD, 3, secure=True) as cluster:
        (cluster.folder / "backup").mkdir()
        for follow in repair_a_saga, restore_the_archive, restore_the_cluster, change_the_members:
            follow(cluster, pg)
            print(f"{follow.__name__}: ok", flush=True)
        list_past_a_frozen_node(cluster)
        recover_from_a_survivor(cluster, pg)


if __name__ == "__main__":
    main()
