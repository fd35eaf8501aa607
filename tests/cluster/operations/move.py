"""`assentctl namespace move` between two secured clusters that share a database, and its page as written.

    python3 move.py SOURCES BUILD"""
import json
import os
import shutil
import subprocess
import sys
from typing import Any

TESTS = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path += [f"{TESTS}/lib", f"{TESTS}/docs", f"{TESTS}/interface"]
from commands import blocks_of, differs  # noqa: E402
from databases import Postgres  # noqa: E402
from nodes import Cluster  # noqa: E402
from processes import PATIENCE_S, until  # noqa: E402
from protocols import PROTOCOLS, Node, access_key  # noqa: E402

SOURCES, BUILD = map(os.path.abspath, sys.argv[1:])
WHY = {"by": "ann", "reason": "a test"}
SHOP = {"X-Assent-Namespace": "shop"}
SHARED = {"sharedWith": "*"}
CALLERS_ROW = {"xid": "slow", "branch": "row"}


def move(source: Cluster, target: Cluster, *more: str, namespace: str = "shop") -> subprocess.CompletedProcess[str]:
    return source.ctl("namespace", "move", namespace, "--to", target.nodes[0].url, *more)


def expect(done: subprocess.CompletedProcess[str], status: int, *texts: str) -> None:
    output = done.stdout + done.stderr
    assert done.returncode == status and all(text in " ".join(output.split()) for text in texts), done


def submit(cluster: Cluster, bank: str, xid: str) -> Any:
    return cluster.call("POST", "/transaction/saga?waitMs=9000", {"xid": xid, "steps": [
        {"actionUrl": f"http://{bank}/action", "payload": {"account": "alice", "amount": -1}}]}, "shop")


def read_status(cluster: Cluster) -> str:
    return cluster.call("GET", "/namespace/move", None, "shop")["status"]


def the_check_names_all_that_is_missing(old: Cluster, new: Cluster, pg: Postgres) -> None:
    old.call("PUT", "/resource/db", pg.resource | SHARED)
    old.call("PUT", "/resource/unused", {"kind": "application"}, "shop")
    old.call("PUT", "/resource/foreign", {"kind": "application"}, "payroll")
    token = old.write_file("token", old.ctl("identity", "add", "app", "--role", "client@shop", check=True).stdout)
    old.call("POST", "/sequence/invoices", {"count": 3}, "shop")
    done = move(old, new, "--sequences", "invoices,typo")
    expect(done, 1, "lacks the source's encryption key 1", "lacks the source's branch-secret for http://signed",
           "lacks the postgresql resource db", "resource unused", "lacks the identity app", "has no sequence typo")
    assert "foreign" not in done.stdout + done.stderr, done
    assert max(map(len, (done.stdout + done.stderr).splitlines())) <= 80, done
    assert read_status(old) == read_status(new) == "SERVED"

    pg.execute("create database other")
    new.call("PUT", "/resource/db", pg.resource | {"database": "other"}, "shop")
    new.ctl("identity", "add", "app", "--role", "client@shop", check=True)
    old.call("POST", "/resource/db/test", {})
    expect(move(old, new, "--follow", "--dry-run"), 1, "db leads to another database", "app has other credentials")
    expect(move(old, old), 1, "own cluster")

    pg.execute("drop schema public cascade; create schema public;" + pg.dump(), "other")
    new.call("DELETE", "/resource/db")
    new.call("PUT", "/resource/db", pg.resource | {"database": "other"}, "shop")
    expect(move(old, new, "--dry-run"), 1, "'other' at the target", "add --same db")
    assert "resource db" not in move(old, new, "--dry-run", "--same", "db").stderr

    new.call("DELETE", "/resource/db")
    new.call("PUT", "/resource/db", pg.resource, "payroll")
    expect(move(old, new, "--dry-run"), 1, "db belongs to another namespace")
    new.call("POST", "/resource/db/assign", SHARED)
    new.ctl("identity", "token", "app", "--existing", str(token), check=True)
    new.nodes[0].stop()
    new.options += ["--seal-key-file", old.folder / "keys", "--branch-secret", f"http://signed={old.folder}/secret"]
    new.start()
    expect(move(old, new, "--follow", "--dry-run", "--without", "unused", "--force"), 0, "can move")
    old.call("DELETE", "/resource/unused")
    old.call("DELETE", "/resource/foreign")


def an_open_transaction_keeps_the_namespace(old: Cluster, new: Cluster, bank: str) -> None:
    old.call("POST", "/transaction/begin", {"xid": "slow", "timeoutMs": 0}, "shop")
    expect(move(old, new, "--wait", "100ms"), 1, "slow ACTIVE", "1 open transaction and 0 reviews")
    assert (read_status(old), read_status(new)) == ("LEAVING", "ARRIVING")
    query = {"queryUrl": f"http://{bank}/query", "signingKey": "k" * 32, "timeoutMs": 3600000}
    old.call("POST", "/transaction/delegate", CALLERS_ROW | query, "shop")
    expect(move(old, new, "--wait", "100ms"), 1, "slow PREPARING", "1 open transaction and 0 reviews")
    old.call("POST", "/transaction/conclude", CALLERS_ROW | {"committed": True}, "shop")
    expect(move(old, new, "--abandon"), 0, "stays in the source")
    assert (read_status(old), read_status(new)) == ("SERVED", "MOVED")
    expect(move(new, old), 1, "does not have the namespace")


def run_page(old: Cluster, new: Cluster) -> None:
    environment = {"PATH": f"{BUILD}/client/ctl:{os.environ['PATH']}", "OLD": old.nodes[0].url, "NEW": new.nodes[0].url,
                   "NAMESPACE": "shop", "ASSENT_CA_FILE": str(old.ca), "ASSENT_TOKEN": old.token}
    blocks = blocks_of(f"{SOURCES}/docs/operate/namespaces.md#run-the-move", "namespaces.md")
    assert len(blocks) == 2
    for block in blocks:
        script = f'assentctl() {{ command assentctl --timeout {PATIENCE_S} "$@"; }}\n{block.commands}'
        done = subprocess.run(["bash", "-ec", script], env=environment, capture_output=True, text=True,
                              timeout=2 * PATIENCE_S, check=False)
        assert done.returncode == 0 and not differs(block.shown, done.stdout.splitlines()), done


def the_namespace_moves_with_all_that_it_has(old: Cluster, new: Cluster, pg: Postgres, bank: str) -> None:
    assert submit(old, bank, "order-1")["status"] == "COMMITTED"
    original = old.call("GET", "/transaction/order-1", None, "shop")
    old.call("POST", "/quota", {"openTransactions": 50}, "shop")
    old.call("POST", "/business/refund/pause", WHY, "shop")
    old.call("POST", "/call-limits", {"prefix": "http://slow/", "concurrency": 2})
    old.call("POST", "/settings", {"retentionMs": 30 * 86400000, **WHY})
    table = old.call("POST", "/resource/db/outbox/create", {}, "shop")["table"]
    tag = old.call("GET", "/resource/db/kind")["tag"]
    run_page(old, new)

    assert submit(new, bank, "order-1")["created"] is False
    assert new.call("POST", "/transaction/conclude", CALLERS_ROW | {"committed": False}, "shop")["status"] == "COMMITTED"
    copy = new.call("GET", "/transaction/order-1", None, "shop")
    assert copy["branches"][0]["payload"] == {"account": "alice", "amount": -1}, copy
    assert abs(copy["createdUs"] - original["createdUs"]) < 60e6, (copy, original)
    assert new.call("POST", "/sequence/invoices", {}, "shop")["first"] == 4
    assert new.call("GET", "/quota", None, "shop")["limits"]["openTransactions"] == 50
    assert [pause["businessType"] for pause in new.call("GET", "/pauses")["pauses"]] == ["refund"]
    assert new.call("GET", "/call-limits") == old.call("GET", "/call-limits")
    assert new.call("GET", "/settings")["retentionMs"] == 30 * 86400000
    for cluster, step in (old, "retire"), (new, "open"):
        assert any(act["subject"].startswith(step) for act in cluster.call("GET", "/audit", None, "shop")["acts"])

    for method, path in ("POST", "/api/v1/transaction/begin"), ("GET", "/api/v1/events"), \
            ("POST", "/api/v1/resource/db/outbox/create"), ("GET", "/api/v1/transaction/status/order-1"):
        status, text = old.nodes[0].request(method, path, {} if method == "POST" else None, SHOP)
        assert status == 410 and new.nodes[0].url in json.loads(text)["error"]["message"], (path, status, text)
    status, text = old.nodes[0].request("POST", "/api/dtmsvr/prepare", {"gid": "g", "trans_type": "tcc"}, SHOP)
    assert status == 500 and "has moved to cluster" in text, (status, text)

    pg.execute(f"insert into {table} (xid, url, payload) values ('row-1', 'http://{bank}/action', "
               """'{"account": "alice", "amount": 5}')""")
    until(lambda: new.call("GET", "/transaction/status/row-1", None, "shop")["status"] == "COMMITTED",
          "the target drains the outbox", tolerate=AssertionError)
    until(lambda: old.call("GET", "/outboxes")["outboxes"] == [], "the source forgets the table")

    for namespace in "shop", "bank":
        pg.execute(f"begin; prepare transaction 'assent:{tag}:{namespace}@late:b'")
    until(lambda: pg.execute("select count(*) from pg_prepared_xacts") == "0", "both orphans are rolled back")
    until(lambda: "shop@late" in new.nodes[0].read_log() and "bank@late" in old.nodes[0].read_log(), "each logs its own")
    assert "bank@late" not in new.nodes[0].read_log() and "shop@late" not in old.nodes[0].read_log()
    for cluster in old, new:
        expect(cluster.ctl("resource", "prune", "db", "exclusive=true"), 0, "another cluster may use this table")
        assert "warning" not in cluster.call("POST", "/resource/db/prune", {})
    expect(move(old, new, "--abandon"), 1, "is open in cluster")
    expect(move(old, new), 0, "the libraries follow it")


def archived_transactions_move_back(old: Cluster, new: Cluster, pg: Postgres, bank: str) -> None:
    new.call("PUT", "/archive", {"resource": "db", "keepMs": 0})
    assert submit(new, bank, "order-2")["status"] == "COMMITTED"
    until(lambda: new.call("GET", "/transaction/order-2?archive=false", None, "shop").get("detailsOmitted"), "it shrinks")
    expect(move(new, old), 0, "history stays in the source's archive")
    assert [submit(old, bank, f"order-{n}").get("created", True) for n in (1, 2, 3)] == [False, False, True]
    assert old.call("POST", "/sequence/invoices", {}, "shop")["first"] == 5
    assert new.call("GET", "/transaction/order-2?archive=true", None, "shop")["branches"]
    assert [outbox["namespace"] for outbox in old.call("GET", "/outboxes")["outboxes"]] == ["shop"]
    pg.execute(f"begin; prepare transaction 'assent:{new.call('GET', '/resource/db/kind')['tag']}:shop@archived:b'")
    settle_doubt(old, pg, "shop", "archived", "former cluster")


def settle_doubt(cluster: Cluster, pg: Postgres, namespace: str, xid: str, reason: str) -> None:
    until(lambda: xid in cluster.ctl("txn", "list", "--all-namespaces", "outcome=IN_DOUBT").stdout, f"{xid} is in doubt")
    for verb, text in ("show", reason), ("evidence", "SUSPENDED"):
        expect(cluster.ctl("--namespace", namespace, "txn", verb, xid), 0, text)
    expect(cluster.ctl("--namespace", namespace, "txn", "settle", xid, "--decision", "rollback", "--by", "ann",
                       "--reason", "a test"), 0)
    until(lambda: pg.execute("select count(*) from pg_prepared_xacts") == "0", "the branch is rolled back")


def a_namespace_that_has_left_can_be_settled(a: Cluster, b: Cluster, pg: Postgres) -> None:
    for cluster in a, b:
        cluster.call("PUT", "/resource/db", pg.resource | SHARED)
    expect(move(a, b, "--force", namespace=""), 0)
    a.call("POST", "/transaction/begin", {"xid": "open", "timeoutMs": 600000}, "sale")
    a.ctl("snapshot", "save", str(a.folder / "second"), check=True)
    a.call("POST", "/transaction/rollback", {"xid": "open"}, "sale")
    expect(move(a, b, namespace="sale"), 0)
    begun = a.call("POST", "/transaction/begin", {"xid": "too-long-for-a-prepared-id", "mode": "XA",
                                                  "branches": [{"branch": "b", "resource": "db"}]}, "bank")
    a.nodes[0].stop()
    with Cluster(BUILD, 1, ["--orphan-after-ms", "1000"], backup=a.folder / "second") as restored:
        until(lambda: move(restored, b, "--force", namespace="sale").returncode == 0, "the copy is fenced")
        settle_doubt(restored, pg, "sale", "open", "restored")
        pg.execute(f"begin; prepare transaction '{begun['preparedIds']['b']}'")
        settle_doubt(restored, pg, "", f"/{begun['incarnation']}", "restored")
        until(lambda: restored.call("POST", "/settings", {"presumeAbort": True, **WHY}), "nothing is in doubt",
              tolerate=AssertionError)
        assert restored.send("GET", "/api/v1/transaction/status/open", None, "sale")[0] == 410


def every_protocol_names_the_target(old: Cluster, new: Cluster) -> None:
    """Seata's clients use the default namespace."""
    expect(move(old, new, namespace=""), 1, "has nothing in a namespace of this name")
    expect(move(old, new, "--force", namespace=""), 0, "the namespace is in cluster")
    for protocol in PROTOCOLS:
        refusal = protocol(Node(old.nodes[0]), old.token).send_begin("late")
        assert f"has moved to cluster {new.nodes[0].read_view()['clusterIdentity']}" in refusal, (protocol, refusal)
    old.ctl("status", check=True)
    assert 'assent_transactions{' in old.nodes[0].request("GET", "/metrics")[1]
    assert "order-3" in old.ctl("txn", "list", "--all-namespaces", check=True).stdout


def former_clusters_are_fenced(a: Cluster, b: Cluster, c: Cluster) -> None:
    a.call("POST", "/transaction/saga", {"xid": "order-1", "steps": [{}]}, "shop")
    a.call("POST", "/sequence/forgotten", {"count": 5}, "shop")
    a.ctl("snapshot", "save", str(a.folder / "backup"), check=True)
    identity = b.nodes[0].read_view()["clusterIdentity"]
    left = a.call("POST", "/namespace/move", {"step": "leave", "cluster": identity, "endpoints": b.nodes[0].url}, "shop")
    for step in "close", "seal":
        a.call("POST", "/namespace/move", {"step": step, "id": left["id"]}, "shop")
    assert "a namespace is sealed" in " ".join(a.nodes[0].read_view()["warnings"])
    expect(move(a, c, "--abandon", "--force"), 1, f"the target of the move is cluster {identity}")
    expect(move(a, b, "--abandon"), 1, "has not confirmed")
    expect(move(a, b), 0)
    expect(move(b, c), 0)
    expect(move(a, c, "--sequences", "forgotten"), 0, c.nodes[0].url)
    assert c.call("POST", "/sequence/forgotten", {}, "shop")["first"] == 6
    assert a.call("GET", "/clocks/sequence", None, "shop")["names"] == [{"name": "forgotten", "value": 5, "moved": True}]
    # A new cluster gets a shared sequence only with a namespace from an older one.
    arrival = c.call("GET", "/namespace/move", None, "shop")["arrivalId"]
    c.call("POST", "/namespace/move", {"step": "open", "id": arrival, "sequences": {"kept": 3}}, "shop")
    assert c.call("GET", "/clocks/sequence")["names"] == [{"name": "kept", "value": 3, "shared": True}]
    expect(move(c, a, "--dry-run", "--force", namespace="bank"), 0, "refuses them to the namespace: kept")
    with Cluster(BUILD, backup=a.folder / "backup") as restored:
        expect(move(restored, c), 1, "the source serves it again")
        restored.call("POST", "/transaction/saga", {"xid": "order-2", "steps": [{}]}, "shop")
        discarded = restored.call("POST", "/sequence/forgotten", {"count": 9}, "shop")["last"]
        expect(move(restored, c, "--force"), 1, "order-2", "--discard")
        expect(move(restored, c, "--force", "--discard"), 0, c.nodes[0].url)
        assert restored.send("POST", "/api/v1/transaction/begin", {}, "shop")[0] == 410
        assert restored.send("POST", "/api/v1/sequence/kept", {}, "bank")[0] == 409
    assert c.call("POST", "/sequence/forgotten", {}, "shop")["first"] == discarded + 1


def is_closed(cluster: Cluster) -> bool:
    return "NAMESPACE_CLOSED" in cluster.nodes[0].request("POST", "/api/v1/transaction/begin", {}, SHOP)[1]


def restore_held(cluster: Cluster) -> None:
    node = cluster.nodes[0]
    node.stop()
    shutil.rmtree(node.data)
    node.restore(cluster.folder / "backup")
    cluster.start()
    until(lambda: is_closed(cluster), "the namespace is closed")


def restored_clusters_are_held_and_repaired(a: Cluster, b: Cluster) -> None:
    """Both backups predate the move.  That of the source has a message that is delivered afterwards."""
    address = a.start_bank("alice=1000")[1]
    assert submit(a, address, "order-1")["status"] == "COMMITTED"
    a.call("POST", "/sequence/invoices", {}, "shop")
    a.call("POST", "/business/letter/pause", WHY, "shop")
    a.call("POST", "/transaction/message", {"xid": "letter", "businessType": "letter", "steps": [
        {"actionUrl": f"http://{address}/action", "payload": {"account": "alice", "amount": 1}}]}, "shop")
    for cluster in a, b:
        cluster.ctl("snapshot", "save", str(cluster.folder / "backup"), check=True)
    a.call("POST", "/business/letter/resume", WHY, "shop")
    expect(move(a, b), 0)
    lost = b.call("POST", "/sequence/invoices", {}, "shop")["first"]

    restore_held(b)
    expect(b.ctl("status"), 0, "closed every namespace that the backup lacks")
    expect(move(a, b), 1, "the target has forgotten that")
    expect(move(a, b, "--force"), 0, "gets the source's copy again", "keeps it closed")
    assert is_closed(b)
    b.ctl("--namespace", "shop", "namespace", "confirm", check=True)
    b.ctl("clock", "advance", check=True)
    assert submit(b, address, "order-1")["created"] is False
    assert (last := b.call("POST", "/sequence/invoices", {}, "shop")["first"]) > lost

    restore_held(a)
    a.call("POST", "/business/letter/resume", WHY, "shop")
    expect(a.ctl("restore", "verify", str(a.folder / "backup")), 0, "closed namespace 'shop'", "namespace confirm all=true")
    a.ctl("clock", "advance", "--margin", str(10 * last), check=True)
    done = move(a, b, "--force")
    assert done.returncode == 0 and "sequences stay" not in done.stdout, done
    assert b.call("POST", "/sequence/invoices", {}, "shop")["first"] == last + 1
    a.ctl("namespace", "confirm", "all=true", check=True)
    assert "closed" not in a.ctl("status", check=True).stdout
    assert a.send("POST", "/api/v1/transaction/begin", {}, "shop")[0] == 410
    letter = a.call("GET", "/transaction/letter?archive=true", None, "shop")
    assert (letter["status"], letter["outcome"], letter["branches"][0]["attempts"]) == ("STOPPED", "UNVERIFIED", 0), letter
    expect(a.ctl("txn", "settle", "--all", "-A", "errorText=restore", "--decision", "reviewed", "--by", "ann",
                 "--reason", "moved"), 0,
           "1 acted on")


def a_repair_opens_a_target_whose_restore_is_complete(a: Cluster, b: Cluster) -> None:
    a.call("POST", "/transaction/saga", {"xid": "order-1", "steps": [{}]}, "late")
    b.ctl("snapshot", "save", str(b.folder / "backup"), check=True)
    expect(move(a, b, namespace="late"), 0)
    restore_held(b)
    b.call("POST", "/settings", {"presumeAbort": True, **WHY})
    expect(move(a, b, "--force", namespace="late"), 0)
    assert b.call("GET", "/transaction/status/order-1", None, "late")["status"] == "COMMITTED" and is_closed(b)


def await_level(*clusters: Cluster) -> None:
    until(lambda: all(cluster.nodes[0].read_view().get("featureLevel", 0) >= 26 for cluster in clusters), "the levels rise")


def main() -> None:
    old = Cluster(BUILD, 1, ["--orphan-after-ms", "1000"], ["dtm-grpc", "seata"], secure=True)
    new = Cluster(BUILD, 1, old.options)
    new.tls, new.token, new.ca = old.tls, old.token, old.ca
    (new.folder / "certs").symlink_to(old.ca.parent)
    subprocess.run([f"{BUILD}/client/ctl/assentctl", "key", "new", old.folder / "keys"], check=True)
    old.options += ["--seata-login-file", old.write_file("logins", f"{access_key(old.token)} {old.token}\n")]
    old.options += ["--seal-key-file", "keys", "--branch-secret", f"http://signed={old.write_file('secret', 's' * 32)}"]
    with Postgres() as pg, old, new:
        bank = old.start_bank("alice=1000")[1]
        await_level(old, new)
        the_check_names_all_that_is_missing(old, new, pg)
        an_open_transaction_keeps_the_namespace(old, new, bank)
        the_namespace_moves_with_all_that_it_has(old, new, pg, bank)
        archived_transactions_move_back(old, new, pg, bank)
        every_protocol_names_the_target(old, new)
    with Postgres() as pg, Cluster(BUILD) as a, Cluster(BUILD) as b, Cluster(BUILD) as c:
        await_level(a, b, c)
        former_clusters_are_fenced(a, b, c)
        a_namespace_that_has_left_can_be_settled(a, b, pg)
    with Cluster(BUILD) as a, Cluster(BUILD) as b:
        await_level(a, b)
        restored_clusters_are_held_and_repaired(a, b)
    with Cluster(BUILD) as a, Cluster(BUILD) as b:
        await_level(a, b)
        a_repair_opens_a_target_whose_restore_is_complete(a, b)


if __name__ == "__main__":
    main()
