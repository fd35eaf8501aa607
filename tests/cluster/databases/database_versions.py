"""Upgrades and failovers with servers that the other tests do not need.  CI does not run it.

    python3 database_versions.py BUILD [--postgresql FOLDER] [--mysqld PROGRAM]...

FOLDER has the programs of a newer PostgreSQL than the system's.  Each MySQL needs its semi-synchronous plugins."""
import argparse

from database_hazards import (ACCOUNTS, DEBIT, await_end, begin, define, execute_all, expect_refusal, prepare, read_warnings,
                              register)

from databases import POSTGRESQL, MySql, Postgres
from nodes import Cluster
from processes import until

SEMI_SYNC = ["log-bin=binlog", "plugin-load-add=semisync_source.so;semisync_replica.so", "gtid-mode=ON",
             "enforce-gtid-consistency=ON"]


def the_identity_survives_pg_upgrade(cluster, programs):
    """pg_upgrade refuses prepared transactions, so the open branch is one of AT mode."""
    with Postgres() as old, Postgres(programs=programs) as new:
        old.execute(ACCOUNTS)
        before = register(cluster, "upgraded", old.resource)
        until(lambda: cluster.send("POST", "/api/v1/resource/upgraded/at/enrol", {"table": "account"})[0] == 200,
              "the table is enrolled")
        begun = cluster.call("POST", "/transaction/begin", {"xid": "open", "mode": "AT", "timeoutMs": 0, "retryCapMs": 1000,
                                                            "branches": [{"branch": "b", "resource": "upgraded"}]})
        old.execute(f"begin; select assent_at.begin('{begun['preparedIds']['b']}'); "
                    "update account set balance = 0 where id = 1; commit")
        cluster.call("PUT", "/resource/upgraded", {**old.resource, "address": "/nonexistent"})
        old.stop()
        new.stop()
        new.run_program(f"{programs}/pg_checksums", "--disable", "--no-sync", "-D", "data")  # as in the old server
        new.run_program(f"{programs}/pg_upgrade", "-b", POSTGRESQL, "-d", old.folder / "data", "-D", new.folder / "data",
                        "-U", old.user, "-p", str(old.port), "-P", str(new.port), "--no-sync")
        new.start()
        assert new.execute("select balance from account where id = 1") == "0"
        cluster.call("PUT", "/resource/upgraded", new.resource)
        cluster.call("POST", "/transaction/rollback", {"xid": "open"})
        assert not await_end(cluster, "open").get("outcome")
        assert new.execute("select balance from account where id = 1") == "1000"
        after = cluster.call("GET", "/resource/upgraded/kind")
        assert after["identity"] == before["identity"] and after["location"] != before["location"], (before, after)
        for mode in "XA", "AT":
            define(cluster, "upgraded", ("upgraded", DEBIT), mode=mode)
            assert execute_all(cluster, "upgraded", [{"from": 2}]) == ["COMMITTED"]
        assert new.execute("select balance from account where id = 2") == "998"


def mysql_fails_over_after_a_cut(cluster, mysqld, wait_point):
    """The source shows a prepare that its replica lacks, then dies."""
    with MySql([*SEMI_SYNC, "server-id=1"], mysqld) as source, MySql([*SEMI_SYNC, "server-id=2"], mysqld) as replica:
        name = f"mysql-{source.port}"
        replica.execute("set global rpl_semi_sync_replica_enabled = 1; change replication source to source_host = '127.0.0.1', "
                        f"source_port = {source.port}, source_user = 'root', source_auto_position = 1, source_ssl = 0, "
                        "get_source_public_key = 1; start replica")
        source.execute(f"{ACCOUNTS}; set global rpl_semi_sync_source_enabled = 1, "
                       f"global rpl_semi_sync_source_wait_point = {wait_point}")
        until(lambda: source.execute("show status like 'Rpl_semi_sync_source_clients'").endswith("1"), "the replica follows")
        register(cluster, name, source.resource)
        assert "falls back to asynchronous" in read_warnings(cluster, name, source.resource)
        source.execute("set global rpl_semi_sync_source_timeout = 4000000000")
        assert "falls back" not in read_warnings(cluster, name, source.resource)
        define(cluster, name, (name, DEBIT), timeoutMs=2000)
        assert execute_all(cluster, name, [{"from": 1}]) == ["COMMITTED"]
        prepare(source, begin(cluster, name, name))
        position = source.execute("select @@gtid_executed").replace("\\n", "")
        replica.execute(f"select wait_for_executed_gtid_set('{position}'); stop replica")

        xid = cluster.call("POST", f"/business/{name}/execute", {"businessData": {"from": 2}})["xid"]
        shown = until(lambda: (t := cluster.call("GET", f"/transaction/{xid}"))["lastError"] and t, "the try times out")
        assert not shown["status"].startswith("COMMIT"), shown
        for _ in range(4):
            status, text = cluster.nodes[0].request("POST", "/api/v1/transaction/commit", {"xid": name, "prepared": True})
            assert status == 503, (status, text)
        waiting = source.execute("select count(*) from information_schema.processlist where info like 'commit /* assent%' "
                                 "and time < 2")
        assert waiting == "0", "a stalled barrier is followed by others"
        assert not cluster.call("GET", f"/transaction/{xid}")["status"].startswith("COMMIT")

        source.kill()
        expect_refusal(cluster, "PUT", f"/resource/{name}", {**replica.resource, "database": "mysql"}, "present database")
        cluster.call("PUT", f"/resource/{name}", replica.resource)
        cluster.call("POST", "/transaction/commit", {"xid": name})
        for one in xid, name:
            shown = await_end(cluster, one)
            assert shown["status"] == "COMMITTED" and not shown.get("outcome"), shown
        assert replica.execute("select balance from account order by id").split() == ["999", "999", "0"]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("build")
    parser.add_argument("--postgresql", metavar="FOLDER")
    parser.add_argument("--mysqld", metavar="PROGRAM", action="append", default=[])
    options = parser.parse_args()
    cases = [(the_identity_survives_pg_upgrade, options.postgresql)] if options.postgresql else []
    cases += [(mysql_fails_over_after_a_cut, mysqld, point) for mysqld in options.mysqld
              for point in ("AFTER_SYNC", "AFTER_COMMIT")]
    if not cases:
        parser.error("name at least one server")
    for case, *arguments in cases:
        with Cluster(options.build) as cluster:
            case(cluster, *arguments)
        print("[ok]", case.__name__, *arguments, flush=True)


if __name__ == "__main__":
    main()
