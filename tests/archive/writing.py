#!/usr/bin/env python3
"""The leader writes everything to a real PostgreSQL, exactly once, through faults of both.

    writing.py BUILD [SCENARIO...]"""
import concurrent.futures
import contextlib
import http.client
import itertools
import json
import select
import socket
import struct
import subprocess
import sys
import threading
import time

from compare import compare_all, list_all
from fixture import Cluster, Participant, Postgres, until
from nodes import Node
from processes import PATIENCE_S, free_ports

BUILD = sys.argv[1]
HOUR_MS = 3600000
WHY = {"by": "ann", "reason": "a test"}


def assert_exactly(pg, schema, xids):
    rows = pg.query(f"""select xid, (select count(*) from {schema}.branches b where (b.namespace, b.xid) = (t.namespace, t.xid)) n
                        from {schema}.transactions t""")
    assert sorted((row["xid"], row["n"]) for row in rows) == [(xid, 2) for xid in sorted(xids)], (len(rows), len(xids))


def enable(cluster, schema, *options, resource="history"):
    done = cluster.ctl("archive", "enable", resource, "--schema", schema, *options)
    assert done.returncode == 0, done


def await_error(cluster, part):
    until(lambda: part in cluster.read_status()["lastError"], f"the error says '{part}'")


def await_lock_wait(pg, schema):
    until(lambda: pg.query(f"select pid from pg_locks where not granted and relation = '{schema}.branches'::regclass"),
          "a batch waits")


def run_every_mode(cluster, url, prefix, ns):
    def post(path, body):
        return cluster.call("POST", path, body, ns)

    branch = {"confirmUrl": url, "cancelUrl": url, "headers": {"X-Shop": "a b"}, "payload": {"商品": "茶"}}
    for mode in "TCC", "XA", "AT":
        post("/transaction/begin", {"xid": prefix + mode, "mode": mode, "businessType": "订单", "businessKey": "单号'7\\",
                                    "customData": [1, None], "branches": [{"branch": "库存", **branch}]})
        post("/transaction/rollback" if mode == "AT" else "/transaction/commit", {"xid": prefix + mode})
    post("/transaction/saga", {"xid": prefix + "back", "steps": [{"actionUrl": url + "/refuse", "compensateUrl": url}]})
    post("/transaction/message", {"xid": prefix + "message", "steps": [{"actionUrl": url}]})
    post("/transaction/workflow/prepare", {"xid": prefix + "flow", "name": "n", "data": {"a": 1}})
    post("/transaction/workflow/step", {"xid": prefix + "flow", "branch": "01", "op": "action", "status": "SUCCEEDED",
                                        "data": "好"})
    post("/transaction/workflow/end", {"xid": prefix + "flow", "status": "COMMITTED", "result": {"b": 2}})
    post("/transaction/begin", {"xid": prefix + "stopped", "timeoutMs": 0})
    post(f"/transaction/{prefix}stopped/force", WHY)
    post("/timestamp/event", {"node": "节点", "type": "t", "business": prefix, "data": {"nul": "\0"}})
    for name in "TCC", "XA", "AT", "back", "message":
        cluster.await_end(prefix + name, ns)


def check_contents(pg, participant):
    """Every kind of record arrives whole, by backfill or live, for a user who only owns the schema."""
    url = participant.url
    pg.execute("create role plain login; create schema contents authorization plain")
    with Cluster(BUILD) as cluster:
        cluster.register(pg.address, user="plain")
        run_every_mode(cluster, url, "old-", "")
        enable(cluster, "contents", "--keep-ms", "1h")
        run_every_mode(cluster, url, "new-", "")
        run_every_mode(cluster, url, "new-", "shop")
        payloads = ['"a\\u0000b"', '{"n":123456789012345678901234567890.10,"z":-0,"e":1E+2}', '{"@json":"x","b":1,"a":2}',
                    '"\\"\\\\ $1 \'; --\U0001f375"', '"' + "x" * (1024 * 1024 - 2) + '"']
        steps = ",".join(f'{{"actionUrl":"{url}","payload":{payload}}}' for payload in payloads)
        cluster.call("POST", "/transaction/saga", f'{{"xid":"awkward","steps":[{steps}]}}'.encode())
        binary = {"gid": "binary", "trans_type": "workflow", "custom_data": json.dumps({"name": "n", "data": "AP8="})}
        status, text = cluster.send("POST", "/api/dtmsvr/prepareWorkflow", binary)
        assert status == 200, text
        cluster.call("POST", "/transaction/workflow/end", {"xid": "binary", "status": "COMMITTED"})
        branches = [{"branch": f"b{i}", "confirmUrl": url, "cancelUrl": url} for i in range(1003)]
        cluster.call("POST", "/transaction/begin", {"xid": "wide", "branches": branches[:1000]})
        for branch in branches[1000:]:
            cluster.call("POST", "/transaction/branch", {"xid": "wide", **branch})
        cluster.call("POST", "/transaction/wide/force", WHY)  # ends it without 1,003 calls
        for xid in "awkward", "binary", "wide":
            cluster.await_end(xid)
        shown = compare_all(cluster, pg, "contents")
        assert len(shown) == 24 and shown["", "wide"]["branchCount"] == 1003
        stored = pg.query("select details->'payload' p from contents.branches where xid = 'awkward' order by ordinal")
        assert [row["p"] for row in stored] == [{"@json": payload} for payload in payloads]
        assert pg.execute("select details->'data'->>'@base64' from contents.transactions where xid = 'binary'") == "AP8="

        # Enabled anew, it sends everything again.
        assert cluster.ctl("archive", "disable").stdout == "the archive is disabled\n"
        cluster.run_saga(url)
        enable(cluster, "contents", "--keep-ms", "1h")
        assert len(compare_all(cluster, pg, "contents")) == 25
        assert pg.execute("select count(*) from contents.streams where forked_at is null") == "2"

        # Two outcomes of one transaction: a nested saga is compensated when its parent rolls back.
        cluster.call("POST", "/transaction/begin", {"xid": "parent"})
        cluster.run_saga(url, "child", parent="parent")
        cluster.await_archived()
        cluster.call("POST", "/transaction/rollback", {"xid": "parent"})
        cluster.await_end("parent")
        until(lambda: pg.execute("select status, previous_status, parent from contents.transactions where xid = 'child'")
              == "ROLLED_BACK|COMMITTED|parent", "the second end replaces the first")


def check_refusals(pg, participant):
    """A schema that must not be written is not changed, and the error says why."""
    pg.execute("create role poor login; create database latin encoding 'LATIN1' template template0")
    with Cluster(BUILD) as owner, Cluster(BUILD) as other:
        owner.register(pg.address)
        enable(owner, "owned")
        other.register(pg.address)
        other.register(pg.address, "poor", user="poor")
        other.register(pg.address, "latin", database="latin")
        xid = other.run_saga(participant.url)
        for resource, schema, error in [("history", "owned", "another cluster"), ("poor", "unused", "permission denied"),
                                        ("latin", "unused", "UTF8, not LATIN1")]:
            done = other.ctl("archive", "enable", resource, "--schema", schema)
            assert done.returncode == 1, done
            await_error(other, error)
            assert error in other.ctl("archive", "status").stderr
        assert_exactly(pg, "owned", [])
        other.call("PUT", "/archive", {"resource": "history", "schema": "order"})  # a reserved word
        other.await_archived()
        assert_exactly(pg, '"order"', [xid])

        pg.execute("update owned.meta set version = 2")
        owner.run_saga(participant.url)
        await_error(owner, "version 2, which needs a newer assent")
        assert_exactly(pg, "owned", [])


def check_outages(pg, participant):
    """Behind a pooler: the database is stopped, full, and restored from an old dump."""
    url = participant.url
    with pg.run_pooler() as pooler, Cluster(BUILD, options=["--alert-url", url + "/alert", "--alert-after", "1"]) as cluster:
        cluster.register(pooler)
        cluster.call("PUT", "/archive", {"resource": "history", "schema": "outages", "keepMs": 0})
        xids = [cluster.run_saga(url)]
        cluster.await_archived()
        cluster.register(pg.address)
        pg.stop()
        xids.append(cluster.run_saga(url))
        await_error(cluster, "refused")
        assert cluster.read_metric("archive_backlog_records") >= 1 and cluster.read_metric("archive_failing") == 1
        until(lambda: cluster.read_metric("archive_lag_seconds") > 0.2, "the lag grows")
        assert "the archive cannot be written" in cluster.ctl("status").stderr
        assert cluster.ctl("archive", "status").returncode == 1
        until(lambda: any(alert["alert"] == "archive_failing" for alert in participant.alerts), "the webhook reports the outage")
        pg.start()
        cluster.register(pooler)
        cluster.await_archived()
        dump = pg.dump("-n", "outages")

        pg.execute("""create function public.refuse() returns trigger language plpgsql as $$
                      begin raise 'No space left on device' using errcode = '53100'; end $$;
                      create trigger quota after insert on outages.branches execute function public.refuse()""")
        lost = cluster.run_saga(url)
        await_error(cluster, "53100")
        assert_exactly(pg, "outages", xids)  # the batch is atomic
        pg.execute("drop function public.refuse cascade")
        cluster.await_archived()
        assert_exactly(pg, "outages", [*xids, lost])

        cluster.await_shrunk(lost)
        pg.execute("begin; lock outages.meta; drop schema outages cascade; commit")
        xids.append(cluster.run_saga(url))
        await_error(cluster, "load its dump")
        pg.execute(dump)
        until(lambda: cluster.read_status()["missing"] > 0, "the gap is reported")
        cluster.await_archived()
        assert_exactly(pg, "outages", xids)
        gaps = pg.query("select end_record - first_record n, last_written_at < detected_at ordered from outages.gaps")
        assert len(gaps) == 1 and gaps[0]["ordered"] and gaps[0]["n"] == cluster.read_metric("archive_missing_records"), gaps
        done = cluster.ctl("archive", "status")
        assert done.returncode == 1 and "has lost" in done.stderr, done
        assert pg.execute("select count(*) from outages.audit where act = 'archive_gap'") == "1"
        until(lambda: any(alert["alert"] == "archive_gap" for alert in participant.alerts), "the webhook reports the gap")
        pg.execute("delete from outages.gaps")
        until(lambda: cluster.ctl("archive", "status").returncode == 0, "the gap is acknowledged")


def check_keys(pg, participant):
    """An archive of release 0.2 gets the keys that a publication needs."""
    with Cluster(BUILD) as cluster:
        cluster.register(pg.address)
        enable(cluster, "keyed")
        cluster.run_saga(participant.url)
        cluster.await_archived()
        keyless = """select count(*) from pg_class c where relnamespace = 'keyed'::regnamespace and relkind = 'r'
                     and not exists (select from pg_index where indrelid = c.oid and indisprimary)"""
        assert pg.execute(keyless) == "0"
        assert cluster.ctl("archive", "disable").returncode == 0
        pg.execute("""alter table keyed.meta drop constraint meta_pkey; alter table keyed.gaps drop constraint gaps_pkey;
                      insert into keyed.gaps values (1, 3, 3); create publication capture for all tables""")
        enable(cluster, "keyed")
        until(lambda: pg.execute(keyless) == "0", "the keys are added")
        assert pg.execute("delete from keyed.gaps returning end_record").split()[0] == "3"
        pg.execute("drop publication capture")


def check_failover(pg, participant):
    """An asynchronous standby lacks the newest records.  It is refused until its promotion, and then gets them."""
    with Cluster(BUILD) as cluster:
        cluster.register(pg.address)
        enable(cluster, "failover", "--keep-ms", "1h")
        xids = [cluster.run_saga(participant.url)]
        cluster.await_archived()
        standby = Postgres(primary=pg)
        cluster.register(f"{standby.address},{pg.address}")
        xids.append(cluster.run_saga(participant.url))
        cluster.await_archived()
        pg.stop()
        with standby:
            assert_exactly(standby, "failover", xids[:1])
            xids.append(cluster.run_saga(participant.url))
            await_error(cluster, "read-only")
            standby.execute("select pg_promote()")
            cluster.await_archived()
            assert_exactly(standby, "failover", xids)
            assert cluster.read_status()["missing"] == 0 and "archive_rewound" in cluster.nodes[0].read_log()
    pg.start()


def check_kills(pg, participant, rounds=1):
    """Records leave the cluster at once (keepMs 0), so only a durable commit keeps them."""
    with Cluster(BUILD, 3) as cluster:
        cluster.register(pg.address)
        cluster.call("PUT", "/archive", {"resource": "history", "schema": "kills", "keepMs": 0})
        xids, stop = [], threading.Event()

        def submit():
            while not stop.wait(0.01):
                xids.append(cluster.run_saga(participant.url))

        def await_progress():
            written = cluster.read_status()["written"]
            until(lambda: cluster.read_status()["written"] > written + 10, "more is written")

        with concurrent.futures.ThreadPoolExecutor(3) as pool, contextlib.ExitStack() as stack:
            stack.callback(stop.set)
            clients = [pool.submit(submit) for _ in range(3)]
            for _ in range(rounds):
                await_progress()
                with pg.hold("lock kills.branches in share mode"):  # the leader dies in the middle of a batch
                    await_lock_wait(pg, "kills")
                    cluster.kill_leader().start()
                    xids.append(cluster.run_saga(participant.url))
                await_progress()
                pg.kill()
                pg.start()
            await_progress()
        for client in clients:
            client.result()
        cluster.await_archived()
        assert_exactly(pg, "kills", xids)
        assert cluster.read_status()["missing"] == 0


def check_interruptions(pg, participant):
    """While a batch waits, the archive moves to another schema, and the node stops."""
    with Cluster(BUILD) as cluster:
        cluster.register(pg.address)
        enable(cluster, "before", "--keep-ms", "1h")
        with pg.hold("lock before.branches in share mode"):
            xids = [cluster.run_saga(participant.url)]
            await_lock_wait(pg, "before")
            enable(cluster, "after")
            cluster.await_archived()
        assert_exactly(pg, "after", xids)
        with pg.hold("lock after.branches in share mode"):
            xids.append(cluster.run_saga(participant.url))
            await_lock_wait(pg, "after")
            cluster.nodes[0].stop()
        cluster.start()
        cluster.await_archived()
        assert_exactly(pg, "after", xids)


def check_restore(pg, participant):
    """A restored cluster reuses record numbers and audit links; nothing of either history is lost."""
    url, backup = participant.url, str(pg.folder / "backup")
    pass_time = "update restored.streams set written_at = written_at - interval '1 minute'"
    with Cluster(BUILD) as cluster:
        cluster.register(pg.address)
        enable(cluster, "restored", "--keep-ms", "1h")
        xids = [cluster.run_saga(url)]
        assert cluster.ctl("snapshot", "save", backup).returncode == 0
        xids += [cluster.run_saga(url) for _ in range(3)]
        cluster.call("POST", "/settings", {"retentionMs": HOUR_MS, **WHY, "by": "lost"})
        cluster.await_archived()

        # A practice restore leaves the archive to the original, even an idle one.
        pg.execute(pass_time)
        until(lambda: pg.execute("select written_at > now() - interval '1 minute' from restored.streams") == "t",
              "the idle cluster writes")
        with Cluster(BUILD, backup=backup) as practice:
            practice.run_saga(url)
            await_error(practice, "the original wrote")
        assert pg.query("select forked_at from restored.streams") == [{"forked_at": None}]
        assert cluster.ctl("audit", "verify").returncode == 0
    for name in "first", "second":
        with Cluster(BUILD, backup=backup) as cluster:
            xids.append(cluster.run_saga(url))
            await_error(cluster, "the original wrote")
            pg.execute(pass_time)
            cluster.call("POST", "/settings", {"retentionMs": HOUR_MS, **WHY, "by": name})
            cluster.await_archived()
            assert_exactly(pg, "restored", xids)
            assert cluster.read_status()["missing"] == 0
            chain = pg.query("""select link, actor from restored.audit a join restored.streams s using (stream)
                                where s.forked_at is null or a.record < s.forked_at order by link""")
            assert [row["link"] for row in chain] == list(range(1, len(chain) + 1)), chain
            assert [row["actor"] for row in chain if row["actor"] in ("lost", "first", "second")] == [name]
    assert pg.execute("select count(*) from restored.audit where actor in ('lost', 'first', 'second')") == "3"


def ask_seata_status(node, xid):
    """Registers as a transaction manager.  Returns Seata's number for the status, or None if the node hangs up."""
    def text(value):
        return struct.pack(">H", len(value)) + value.encode()

    bodies = [struct.pack(">H", 101) + b"".join(map(text, ("2.0.0", "app", "group", ""))),
              struct.pack(">H", 15) + text(xid) + text("")]
    with socket.create_connection(("127.0.0.1", node.ports["seata"]), timeout=120) as link, link.makefile("rb") as incoming:
        for number, body in enumerate(bodies):
            link.sendall(struct.pack(">HBIHBBBI", 0xdada, 1, 16 + len(body), 16, 0, 1, 0, number + 1) + body)
            if not (header := incoming.read(7)):
                return None
            response = incoming.read(struct.unpack(">I", header[3:])[0] - 7)
    return response[-1]


def check_history_after_restores(pg, participant):
    """Listings and the audit log, when an older backup is restored and then a newer one."""
    url, older, newer = participant.url, str(pg.folder / "older"), str(pg.folder / "newer")

    def act(by):
        cluster.call("POST", "/settings", {"retentionMs": HOUR_MS, **WHY, "by": by})

    def list_xids(**values):
        return [row["xid"] for row in list_all(cluster, "/transactions", "transactions", **{"limit": 1, **values})]

    def verify():
        result = json.loads(cluster.ctl("--json", "audit", "verify").stdout)
        return result["whole"], result.get("undone", 0)

    def take_over():
        pg.execute("update history.streams set written_at = written_at - interval '1 minute'")
        cluster.await_archived()

    def read_stream(query, prefix):
        with contextlib.closing(http.client.HTTPConnection(cluster.list_addresses()[0], timeout=PATIENCE_S)) as connection:
            connection.request("GET", f"/api/v1/events{query}")
            lines = (line.decode().strip() for line in itertools.islice(connection.getresponse(), 8))
            return next(line for line in lines if line.startswith(prefix))

    with Cluster(BUILD) as cluster:
        cluster.register(pg.address)
        enable(cluster, "history", "--keep-ms", "0")
        cluster.run_saga(url, "first")
        cluster.await_archived()
        with pg.hold("lock history.meta in exclusive mode"):  # the backup has this row in its backlog
            act("kept")
            cluster.ctl("snapshot", "save", older, check=True)
        cluster.ctl("snapshot", "save", newer, check=True)
        cluster.nodes[0].stop()  # its elapsed time falls behind
        cluster.start()
        lost = [cluster.run_saga(url, xid) for xid in ("127.0.0.1:8091:7", "lost")]
        times = [cluster.call("GET", f"/transaction/status/{xid}")["createdUs"] for xid in lost]
        act("lost")
        cluster.call("POST", "/timestamp/event", {"eventId": "paid"})
        seen = read_stream("", "id: ")[4:]
        cluster.await_archived()
    with Cluster(BUILD, backup=older, listeners=["seata"]) as cluster:
        cluster.call("POST", "/timestamp/event", {"eventId": "shipped"})
        assert read_stream(f"?after={seen}", "event: ") == "event: gap"
        order = cluster.call("GET", "/timestamp/compare?eventId1=paid&eventId2=shipped")
        assert (order["order"], order["certain"]) == ("BEFORE", False), order
        assert verify() == (True, 5)  # even before it may write: two backups, with two rows each, and one act
        cluster.run_saga(url, "second")
        take_over()
        cluster.await_shrunk("second")
        cluster.call("POST", "/transaction/begin", {"xid": "open"})
        assert list_xids() == list_xids(order="oldest")[::-1] == ["open", "second", *lost[::-1], "first"]
        assert list_xids(fromUs=times[0], toUs=times[1] + 1) == lost[::-1] and list_xids(fromUs=times[1], toUs=times[1]) == []
        assert len(cluster.call("GET", "/transaction/second")["branches"]) == 2
        assert ask_seata_status(cluster.nodes[0], lost[0]) == 9  # committed
    with Cluster(BUILD, backup=newer) as cluster:
        act("third")
        take_over()
        assert verify() == (True, 5)
        cluster.ctl("archive", "disable", check=True)
        enable(cluster, "history")
        cluster.await_archived()
        assert verify() == (True, 5)
        pg.execute("""update history.audit set details = details || '{"by": "eve"}' where actor = 'kept'""")
        assert verify() == (False, 5)


def check_isolated_copy(pg, participant):
    """A practice copy contacts nobody, also after a restart and from a node that joins.  Its backup comes from a follower."""
    backup = str(pg.folder / "isolated")
    unreachable = ["--http-advertise", f"127.0.0.1:{free_ports(1)[0]}"]
    with socket.create_server(("127.0.0.1", 0)) as trap, Cluster(BUILD, 2, unreachable) as cluster:
        cluster.register(pg.address)
        enable(cluster, "isolated")
        cluster.run_saga(participant.url, "done")
        follower = next(node for node in cluster.nodes if node is not cluster.find_leader())
        cluster.ctl("--endpoints", follower.url, "snapshot", "save", backup, check=True)
        address = f"127.0.0.1:{trap.getsockname()[1]}"
        options = ["--alert-url", f"http://{address}/", "--spans-url", f"http://{address}/", "--seata-nacos", f"http://{address}"]
        copy = Cluster(BUILD, 1, options, listeners=["seata"])
        copy.nodes[0].restore(backup, "--isolated")
        with copy:
            copy.open_restored()
            copy.register(address)
            copy.call("POST", "/transaction/saga", {"xid": "held", "steps": [{"actionUrl": f"http://{address}/"}]})
            assert "isolated copy" in copy.send("POST", "/api/v1/service/probe", {"url": f"http://{address}"})[1]
            copy.nodes[0].kill()
            copy.start()
            copy.peers += free_ports(1)
            copy.nodes.append(joined := Node(copy, 2))
            joined.joins = True
            joined.start()
            copy.ctl("member", "add", "2", f"127.0.0.1:{copy.peers[1]}", check=True)
            for verb in "promote", "transfer":
                until(lambda: copy.ctl("member", verb, "2").returncode == 0, verb)
            copy.call("POST", "/transaction/saga", {"xid": "empty", "steps": [{}]})
            copy.call("POST", "/transaction/held/pause", WHY)
            assert "node 2: this cluster is an isolated copy" in copy.ctl("status").stderr
            assert "isolated copy" in (lambda done: done.stdout + done.stderr)(copy.ctl("resource", "test", "history"))
            assert "done" in copy.ctl("txn", "list", check=True).stdout
            assert [ask_seata_status(node, "127.0.0.1:8091:7") for node in copy.nodes] == [None, None]
        assert not select.select([trap], [], [], 0)[0], "the copy has connected"


def check_processes(pg, participant):
    """A process that ended after the backup does not run again, whatever the operator decides."""
    backup = str(pg.folder / "processes")
    ends = {"shipped": {"result": 1}, "failed": {"failure": "no stock"}}
    with Cluster(BUILD) as cluster:
        cluster.register(pg.address)
        enable(cluster, "processes")
        for xid in ends:
            cluster.call("POST", "/process/start", {"xid": xid, "name": "order", "url": participant.url, "signingKey": 32 * "k"})
        cluster.await_archived()
        cluster.ctl("snapshot", "save", backup, check=True)
        for xid, end in ends.items():
            cluster.call("POST", "/process/advance", {"xid": xid, "position": 0, "end": end})
            cluster.await_end(xid)
        cluster.await_archived()
    with Cluster(BUILD, backup=backup) as cluster:
        for xid in ends:
            assert cluster.call("GET", f"/transaction/status/{xid}")["status"] == "SUSPENDED"
            assert cluster.send("POST", f"/api/v1/transaction/{xid}/settle", {"decision": "continue", **WHY})[0] == 409
            cluster.await_end(xid)
        assert [cluster.call("GET", f"/transaction/status/{xid}")["status"] for xid in ends] == ["COMMITTED", "ROLLED_BACK"]


def check_decisions(pg, participant):
    """What the lost cluster decided and archived after the backup stays decided."""
    url, backup = participant.url, str(pg.folder / "decisions")
    branch = {"branch": "pay", "confirmUrl": url, "cancelUrl": url}
    ends = {"paid": "commit", "refused": "rollback", "paid-too": "commit", "open": None}
    with Cluster(BUILD) as cluster:
        cluster.register(pg.address)
        enable(cluster, "decisions")
        for xid in ends:
            cluster.call("POST", "/transaction/begin", {"xid": xid, "timeoutMs": 0, "branches": [branch]}, "shop")
        for xid in "paid", "refused", "open":  # Seata's clients see the default namespace
            cluster.call("POST", "/transaction/begin", {"xid": f"seata-{xid}", "timeoutMs": 0, "branches": [branch]})
        cluster.await_archived()
        cluster.ctl("snapshot", "save", backup, check=True)
        for xid in "paid", "refused":
            cluster.call("POST", f"/transaction/{ends[xid]}", {"xid": f"seata-{xid}"})
            cluster.await_end(f"seata-{xid}")
        for xid in "paid", "refused", "paid-too":
            cluster.call("POST", f"/transaction/{ends[xid]}", {"xid": xid}, "shop")
            cluster.await_end(xid, "shop")
        # Only the archive will know these.  The prepared id of the second has no space for its xid.
        ids = [cluster.call("POST", "/transaction/begin", {"xid": xid, "mode": "XA", "branches": [
            {"branch": "b", "confirmUrl": url, "cancelUrl": url}, {"branch": "db", "resource": "history"}]},
            "shop")["preparedIds"]["db"] for xid in ("later", "l" * 120)]
        for xid, prepared in zip(("later", "l" * 120), ids):
            pg.execute(f"begin; prepare transaction '{prepared}'")
            cluster.call("POST", "/transaction/commit", {"xid": xid}, "shop")
            cluster.await_end(xid, "shop")
        cluster.await_archived()
    pg.execute(f"create table paid (); begin; insert into paid default values; prepare transaction '{ids[0]}'")
    with Cluster(BUILD, backup=backup, options=["--orphan-after-ms", "1000"], listeners=["seata"]) as cluster:
        def settle(path, decision, **more):
            return cluster.send("POST", f"/api/v1{path}/settle", {"decision": decision, **WHY, **more}, "shop")

        def resolve(**fields):
            return cluster.call("POST", "/transaction/resolve", fields, "shop")["decision"]

        until(lambda: pg.execute("select count(*) from paid") == "1", "the scan commits the branch that only the archive knows")
        assert [resolve(preparedId=prepared) for prepared in ids] == ["COMMIT", "COMMIT"]
        assert resolve(xid="later", branch="db") == "COMMIT"
        suggestions = [cluster.call("GET", f"/transaction/{xid}/evidence", None, "shop")["suggestion"] for xid in ends]
        assert suggestions == ["COMMIT", "ROLLBACK", "COMMIT", ""], suggestions
        statuses = [ask_seata_status(cluster.nodes[0], f"seata-{xid}") for xid in ("paid", "refused", "open")]
        assert statuses == [9, 11, 1], statuses  # Committed, Rollbacked, Begin
        pg.stop()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            status = pool.submit(ask_seata_status, cluster.nodes[0], "seata-paid")
            assert "ARCHIVE_UNAVAILABLE" in settle("/transaction/paid", "rollback")[1]
            pg.start()
            assert status.result() == 9  # it waited for the archive
        assert settle("/transaction/paid", "rollback")[0] == 409
        assert json.loads(settle("/transactions", "rollback", mode="TCC")[1])["data"]["acted"] == 2
        for xid in ends:
            cluster.await_end(xid, "shop")
        assert [cluster.call("GET", f"/transaction/status/{xid}", None, "shop")["status"] for xid in ends] == [
            "COMMITTED", "ROLLED_BACK", "COMMITTED", "ROLLED_BACK"]
        flagged = cluster.call("GET", "/transactions?outcome=UNVERIFIED&archive=false", None, "shop")["transactions"]
        assert [row["xid"] for row in flagged] == ["open"], flagged  # the archive has the ends of the others
        assert resolve(xid="later", branch="never-registered") == "OPERATOR"
    until(lambda: pg.execute("""select sum(idx_scan) > 0 from pg_stat_user_indexes where schemaname = 'decisions'
                                and pg_get_indexdef(indexrelid) like '%incarnation%'""") == "t", "an index finds the incarnation")


def check_late_outcomes(pg, _participant):
    """Outcomes reach the archive after a transaction has shrunk, and come back from it after a restore.

    The second backup is older than the archive and its database."""
    backups = [str(pg.folder / name) for name in ("with-archive", "without-archive")]
    xids = [f"late-{i:02}" for i in range(52)]  # more than a page

    def list_archived():
        return [row["xid"] for row in pg.query("select xid from late.transactions where outcome = 'HEURISTIC' "
                                               "and details->>'outcome' = outcome order by xid")]

    def list_flagged(cluster):
        rows = cluster.call("GET", "/transactions?outcome=HEURISTIC&archive=false&limit=100", None, "shop")["transactions"]
        return sorted(row["xid"] for row in rows if row["lastError"] == "it has committed")

    def review(cluster, xid):
        cluster.call("POST", f"/transaction/{xid}/settle", {"decision": "reviewed", **WHY}, "shop")
        cluster.await_archived()

    with Cluster(BUILD) as cluster:
        for xid in xids:
            cluster.call("POST", "/transaction/begin", {"xid": xid}, "shop")
            cluster.call("POST", "/transaction/rollback", {"xid": xid}, "shop")
        cluster.ctl("snapshot", "save", backups[1], check=True)
        cluster.register(pg.address)
        enable(cluster, "late", "--keep-ms", "0")
        until(lambda: cluster.call("GET", f"/transaction/{xids[-1]}", None, "shop").get("archived"), "they have shrunk")
        cluster.ctl("snapshot", "save", backups[0], check=True)
        for xid in xids:
            cluster.call("POST", "/transaction/rollback",
                         {"xid": xid, "outcome": "HEURISTIC", "reason": "it has committed"}, "shop")
        cluster.await_archived()
        assert list_archived() == xids
        review(cluster, xids.pop())
        assert list_archived() == xids
    for backup in backups:
        pg.execute("update late.streams set written_at = written_at - interval '1 minute'")
        with Cluster(BUILD, backup=backup) as cluster:
            if backup == backups[1]:
                cluster.register(pg.address)
                enable(cluster, "late")
            until(lambda: list_flagged(cluster) == xids, "the outcomes are back")
            review(cluster, xids.pop())
            assert list_archived() == xids


def check_retention(pg, participant):
    """A week goes with its counts of encrypted values once the last write to it has expired."""
    keys = pg.folder / "keys"
    subprocess.run([f"{BUILD}/client/ctl/assentctl", "key", "new", keys], check=True, stdout=subprocess.DEVNULL)
    with Cluster(BUILD, options=["--seal-key-file", keys]) as cluster:
        cluster.register(pg.address)
        xid = cluster.run_saga(participant.url, customData={"card": "secret"})
        for _ in range(2):  # rows that come again are counted once
            cluster.ctl("archive", "disable")
            enable(cluster, "weeks", "--keep-ms", "1h")
            cluster.await_archived()
            assert pg.execute("select key, sum(count) from weeks.keys group by key") == "1|3"
        dump = pg.dump("-n", "weeks")
        assert dump.count("assent-sealed:1:1") == 3 and "secret" not in dump

        def row(name, created_days, finished_days):
            return {"r": 0, "n": "", "x": name, "c": int((time.time() - created_days * 86400) * 1e6), "p": 0, "k": [7],
                    "f": int((time.time() - finished_days * 86400) * 1e6), "d": {"status": "COMMITTED", "mode": "TCC"}}

        rows = [row("old", 100, 100), row("older", 200, 200), row("ended late", 150, 1), row("wrong clock", 999, 999)]
        with pg.hold("lock weeks.transactions in access share mode"):  # a long query does not delay new partitions
            pg.execute(f"set search_path = weeks; select insert_rows(1, 0, '{json.dumps(rows)}', '[]', '[]', '[]')")
        # The first audit row is in the week that stays, and the second in one that goes.
        audit = [{"r": r, "n": "chain", "c": at["c"], "o": 0, "d": {"position": r, "timeUs": at["c"], "link": r}}
                 for r, at in ((1, rows[2]), (2, rows[0]), (3, rows[3]))]
        pg.execute("set search_path = weeks; insert into streams (stream, position, started_at) values (1, 0, '2000-01-01');"
                   f"select insert_rows(1, 0, '[]', '[]', '[]', '{json.dumps(audit)}');"
                   "update partitions set newest_at = now() - interval '31 days' where week in ("
                   "select date_trunc('week', created_at at time zone 'UTC') from transactions where xid like 'old%')")
        pg.execute("""create function public.keep() returns trigger language plpgsql as $$ begin raise 'legal hold'; end $$;
                      create trigger hold before delete on weeks.partitions for each row execute function public.keep()""")
        cluster.call("PUT", "/archive", {"resource": "history", "retentionDays": 29})
        until(lambda: "legal hold" in cluster.read_status().get("retentionError", ""), "the failure is reported")
        done = cluster.ctl("archive", "status")
        assert done.returncode == 1 and "cannot be dropped" in done.stderr, done
        pg.execute("drop function public.keep cascade")
        enable(cluster, "weeks", "--retention-days", "30")
        until(lambda: pg.execute("select sum(count) from weeks.keys where key = 7") == "2", "two weeks are dropped")
        assert {row["xid"] for row in pg.query("select xid from weeks.transactions")} == {xid, "ended late", "wrong clock"}
        assert pg.execute("select link from weeks.audit where namespace = 'chain'") == "3"
        assert pg.execute("set search_path = weeks; select drop_expired_week(owner, 30, 4e15::bigint) from meta") == ""
        pg.execute("delete from weeks.transactions where xid in ('wrong clock', 'ended late')")
        assert pg.execute("select string_agg(distinct key::text, ',') from weeks.keys") == "1"


def main():
    scenarios = {name.removeprefix("check_"): check for name, check in globals().items() if name.startswith("check_")}
    with Postgres() as pg, Participant() as participant:
        for name in sys.argv[2:] or scenarios:
            started = time.monotonic()
            scenarios[name](pg, participant)
            print(f"{name}: ok, {time.monotonic() - started:.1f} s", flush=True)


if __name__ == "__main__":
    main()
