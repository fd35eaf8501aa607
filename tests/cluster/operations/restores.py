#!/usr/bin/env python3
"""A restore names what the backup needs and brings back, and cannot end in an empty cluster unnoticed.

    restores.py BUILD"""
import os
import select
import shutil
import socket
import subprocess
import sys
from pathlib import Path

sys.path.append(str(Path(__file__).parents[2] / "lib"))
from nodes import Cluster, Node  # noqa: E402
from processes import free_ports, until  # noqa: E402

BUILD = os.path.abspath(sys.argv[1])


def wipe(node: Node) -> None:
    if node.process:
        node.stop()
    shutil.rmtree(node.data)


def restore(node: Node, backup: Path, *options: str) -> subprocess.CompletedProcess[str]:
    done = subprocess.run([node.program, "restore", backup, *node.identify(), *options], cwd=node.cluster.folder,
                          capture_output=True, text=True, check=False)
    assert "Sanitizer" not in done.stderr, done
    assert all(len(line) <= 80 for line in done.stdout.splitlines()[1:] if "restore.token" not in line), done.stdout
    done.stdout = " ".join(done.stdout.split())
    return done


def expect_problem(cluster: Cluster, backup: Path | str, problem: str) -> None:
    done = cluster.ctl("restore", "verify", backup)
    assert done.returncode == 1 and problem in done.stderr and not done.stdout, done


def restore_after_a_replacement() -> None:
    with Cluster(BUILD, 3) as cluster:
        backup = cluster.folder / "backup"
        cluster.peers += free_ports(1)
        fourth = Node(cluster, 4)
        fourth.joins = True
        fourth.start()
        cluster.ctl("member", "replace", "2", "4", f"127.0.0.1:{cluster.peers[3]}", check=True)
        cluster.nodes.pop(1).kill()
        cluster.nodes.append(fourth)
        cluster.call("POST", "/sequence/invoices", {})
        cluster.ctl("identity", "add", "leaver", "--role", "admin", check=True)
        cluster.ctl("snapshot", "save", backup, check=True)
        expect_problem(cluster, backup, "THE DATA IS NOT THERE")
        lost = cluster.call("POST", "/sequence/invoices", {"count": 5})["last"]
        for node in cluster.nodes:
            wipe(node)

        failed = restore(fourth, backup)
        assert failed.returncode == 1 and f"4=127.0.0.1:{cluster.peers[3]}" in failed.stderr, failed
        assert "has not succeeded" in fourth.run_refused()
        assert "These differ" in restore(cluster.nodes[0], backup).stdout
        wipe(cluster.nodes[0])
        for node in cluster.nodes:
            said = restore(node, backup, "--backup-members", *["--hold-counters"] * (node is fourth)).stdout
            assert "identities leaver" in said and "invoices=1" in said and "differ" not in said, said
        cluster.start()
        until(lambda: "NAMESPACE_CLOSED" in cluster.nodes[0].request("POST", "/api/v1/sequence/invoices", {})[1], "it is closed")
        with socket.create_server(("127.0.0.1", 0)) as service:
            url = f"http://127.0.0.1:{service.getsockname()[1]}"
            assert "NAMESPACE_CLOSED" in cluster.nodes[0].request("POST", "/api/v1/service/probe", {"url": url})[1]
            assert not select.select([service], [], [], 0)[0], "a closed cluster has sent a probe"
        cluster.ctl("namespace", "confirm", "all=true", check=True)
        status, text = cluster.send("POST", "/api/v1/sequence/invoices", {})
        assert status == 409 and "clock advance" in text, text
        assert "clock advance" in until(lambda: cluster.ctl("restore", "verify", backup).stdout, "the restore is verified")
        assert "1 sequences" in cluster.ctl("clock", "advance", check=True).stdout
        assert cluster.call("POST", "/sequence/invoices", {})["first"] > lost
        assert cluster.call("POST", "/sequence/newer-than-the-backup", {})["first"] > 1000000
        assert cluster.ctl("clock", "advance").returncode == 1 and "advance" not in cluster.ctl("status").stderr
        expect_problem(cluster, "0123456789abcdef", "another backup")

        emptied = cluster.nodes[0]
        wipe(emptied)
        expect_problem(cluster, backup, emptied.address)
        emptied.start()
        until(lambda: "start it with 'join'" in emptied.read_log(), "the emptied node is told to join")
        wipe(emptied)
        emptied.joins = True
        cluster.start()
        until(lambda: cluster.ctl("restore", "verify", backup).returncode == 0, "it has rejoined")


def rehearse_without_the_key() -> None:
    environment = os.environ | {"ASSENT_SEAL_KEYFILE": "a secret", "ASSENT_ENDPOINTS": "h:1", "ASSENT_ALERT_AFTER": "3"}
    cluster = Cluster(BUILD, options=["--seal-key-file", "keys"], env=environment)
    right = f"7 {os.urandom(64).hex()}\n"
    cluster.write_file("keys", right)
    with cluster:
        node, backup = cluster.nodes[0], cluster.folder / "backup"
        logged = {line for line in node.read_log().splitlines() if "unknown_variable" in line}
        assert [line for line in logged if "warn" in line.lower() and "ASSENT_SEAL_KEY_FILE" in line], logged
        assert not [line for line in logged if "ALERT_AFTER" in line or "secret" in line or
                    "ENDPOINTS" in line and "warn" in line.lower()], logged
        cluster.call("POST", "/transaction/saga", {"steps": [{"payload": "confidential"}]}, "a shop")
        cluster.ctl("snapshot", "save", backup, check=True)
        wipe(node)
        assert "They are all in keys" in restore(node, backup, "--isolated", "--seal-key-file", "keys").stdout
        wipe(node)
        assert "WARNING: no --seal-key-file" in restore(node, backup, "--isolated").stdout
        wipe(node)
        cluster.write_file("keys", f"7 {os.urandom(64).hex()}\n")
        assert "lacks encryption key 7" in restore(node, backup, "--isolated", "--seal-key-file", "keys").stdout
        for cluster.options in [], cluster.options:
            if node.process:
                node.stop()
            cluster.start()
            expect_problem(cluster, backup, "lacks an encryption key")
            assert "encryption key" in cluster.ctl("status").stderr and "seal_key_missing" in node.read_log()
        cluster.write_file("keys", right)
        until(lambda: cluster.ctl("restore", "verify", backup).returncode == 0, "the node has read the right key")


def log_in_while_closed() -> None:
    """The bootstrap token is gone, and the backup has an administrator who was removed since."""
    with Cluster(BUILD, secure=True) as cluster:
        node, backup = cluster.nodes[0], cluster.folder / "backup"

        def add_identity(name: str, role: str) -> str:
            return cluster.ctl("identity", "add", name, "--role", role, check=True).stdout.strip()

        def logs_in(token: str) -> bool:
            return node.request("GET", "/api/v1/whoami", None, {"Authorization": f"Bearer {token}"})[0] == 200

        leaver, shop, bank = map(add_identity, ("leaver", "shop", "bank"), ("admin", "client@shop", "client@bank"))
        cluster.call("POST", "/topics/orders", {"url": "http://127.0.0.1:1/mail"}, "shop")
        cluster.ctl("snapshot", "save", backup, check=True)
        wipe(node)
        assert "restore.token" in restore(node, backup).stdout
        assert (node.data / "restore.token").stat().st_mode & 0o077 == 0
        at = cluster.options.index("--admin-token-file")
        del cluster.options[at:at + 2]
        cluster.token = (node.data / "restore.token").read_text().strip()
        cluster.start()
        said = cluster.ctl("restore", "verify", backup, check=True).stdout
        assert "leaver" in said and "http://127.0.0.1:1/mail" in said and "SERVED" in said and "namespace confirm" in said, said
        assert not any(map(logs_in, (leaver, shop, bank)))
        added = add_identity("ann", "admin")
        cluster.ctl("--namespace", "shop", "namespace", "confirm", check=True)
        assert list(map(logs_in, (added, leaver, shop, bank))) == [True, False, True, False]
        cluster.ctl("identity", "remove", "leaver", check=True)
        cluster.open_restored()
        assert list(map(logs_in, (cluster.token, added, leaver, shop, bank))) == [False, True, False, True, True]
        cluster.token = added
        assert "presumeAbort" in cluster.ctl("restore", "verify", check=True).stdout


if __name__ == "__main__":
    log_in_while_closed()
    restore_after_a_replacement()
    rehearse_without_the_key()
