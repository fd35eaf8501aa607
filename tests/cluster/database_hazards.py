"""Database set-ups that must not lose money or stop transfers, through a real node.

    python3 database_hazards.py BUILD"""
import os
import signal
import sys
from concurrent.futures import ThreadPoolExecutor

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from databases import MySql, Postgres  # noqa: E402
from nodes import Cluster  # noqa: E402
from processes import until  # noqa: E402

PATIENT = {"retryBaseMs": 50, "retryCapMs": 200, "timeoutMs": 120000}
ACCOUNTS = "create table account (id int primary key, balance int); insert into account values (1, 1000), (2, 1000)"
DEBIT = "update account set balance = balance - 1 where id = :from"
CREDIT = "update account set balance = balance + 1 where id = :to"


def define(cluster, name, *branches, mode="XA", **options):
    cluster.call("PUT", f"/business/{name}", {"mode": mode, **PATIENT, "branches": [
        {"branch": f"b{i}", "resource": resource, "statements": [{"sql": sql}], **options}
        for i, (resource, sql) in enumerate(branches)]})


def await_end(cluster, xid):
    return until(lambda: (t := cluster.call("GET", f"/transaction/{xid}"))["status"] in ("COMMITTED", "ROLLED_BACK") and t,
                 f"{xid} ends")


def execute_all(cluster, name, data):
    with ThreadPoolExecutor(len(data)) as threads:
        begun = list(threads.map(lambda one: cluster.call("POST", f"/business/{name}/execute", {"businessData": one}), data))
    return [await_end(cluster, one["xid"])["status"] for one in begun]


def begin(cluster, xid, resource):
    """Returns the prepared id of its branch."""
    return cluster.call("POST", "/transaction/begin", {"xid": xid, "mode": "XA", **PATIENT,
                                                       "branches": [{"branch": "b", "resource": resource}]})["preparedIds"]["b"]


def prepare(server, name, user=None):
    work = "insert into account values (3, 0)"
    if server.resource["kind"] == "postgresql":
        server.execute(f"begin; {work}; prepare transaction '{name}'", user=user)
    else:
        name = "'{}', '{}', 1634956148".format(*name.rsplit(":", 1))
        server.execute(f"xa start {name}; {work}; xa end {name}; xa prepare {name}")


def expect_refusal(cluster, method, path, body, text):
    status, response = cluster.send(method, f"/api/v1{path}", body)
    assert status == 409 and text in response, (status, response)


def register(cluster, name, resource):
    cluster.call("PUT", f"/resource/{name}", resource)
    cluster.call("POST", f"/resource/{name}/test", {})
    return until(lambda: (shown := cluster.call("GET", f"/resource/{name}/kind"))["identity"] and shown, f"{name} is identified")


def a_branch_stays_with_its_database(cluster, server, elsewhere):
    register(cluster, "moved", server.resource)
    xid = f"moved-{server.port}"
    prepare(server, begin(cluster, xid, "moved"))
    expect_refusal(cluster, "PUT", "/resource/moved", elsewhere, "present database")
    cluster.call("DELETE", "/resource/moved?force=true")
    cluster.call("PUT", "/resource/moved", elsewhere)
    expect_refusal(cluster, "POST", "/resource/moved/test", {}, "another database")
    cluster.call("POST", "/transaction/rollback", {"xid": xid})
    shown = until(lambda: (t := cluster.call("GET", f"/transaction/{xid}"))["lastError"] and t, "the rollback fails")
    assert shown["status"] == "ROLLING_BACK" and "another database" in shown["lastError"], shown
    cluster.call("DELETE", "/resource/moved?force=true")
    cluster.call("PUT", "/resource/moved", server.resource)
    assert not await_end(cluster, xid).get("outcome")
    assert cluster.call("GET", "/resource/moved/prepared")["prepared"] == []
    register(cluster, "moved", elsewhere)  # without branches it may move


def the_identity_outlives_the_server(cluster, pg):
    """As after pg_upgrade, the new server has the tables but another system identifier."""
    before = register(cluster, "upgraded", pg.resource)
    with Postgres() as new:
        begin(cluster, "upgraded", "upgraded")
        cluster.call("PUT", "/resource/upgraded", new.resource)
        expect_refusal(cluster, "POST", "/resource/upgraded/test", {}, "another database")
        new.execute(pg.dump("--clean", "--table", "assent_database"))
        cluster.call("POST", "/transaction/rollback", {"xid": "upgraded"})
        assert await_end(cluster, "upgraded")["status"] == "ROLLED_BACK"
        after = cluster.call("GET", "/resource/upgraded/kind")
        assert after["identity"] == before["identity"] and after["location"] != before["location"], (before, after)
    cluster.call("DELETE", "/resource/upgraded")


def an_unidentified_database_moves_only_by_force(cluster, pg):
    cluster.call("PUT", "/resource/unknown", {**pg.resource, "address": "/nonexistent"})
    begin(cluster, "unknown", "unknown")
    expect_refusal(cluster, "PUT", "/resource/unknown", pg.resource, "not identified")
    cluster.call("PUT", "/resource/unknown", {**pg.resource, "force": True})
    cluster.call("POST", "/transaction/rollback", {"xid": "unknown"})
    await_end(cluster, "unknown")


def a_branch_of_another_role_does_not_commit(cluster, pg):
    pg.execute("create role clerk login; grant all on account, assent_branch to clerk")
    assert register(cluster, "clerk", {**pg.resource, "user": "clerk"})["user"] == "clerk"
    name = begin(cluster, "role", "clerk")
    prepare(pg, name)
    expect_refusal(cluster, "POST", "/transaction/commit", {"xid": "role"}, "the role clerk of the resource cannot finish it")
    pg.execute(f"rollback prepared '{name}'")
    assert await_end(cluster, "role")["status"] == "ROLLED_BACK"


def the_higher_isolation_level_applies(cluster, pg):
    pg.execute("create database strict; alter database strict set default_transaction_isolation = 'repeatable read'")
    pg.execute("create table payout (amount int)", "strict")
    register(cluster, "strict", {**pg.resource, "database": "strict"})
    for level, options in [("repeatable read", {}), ("repeatable read", {"isolation": "READ_COMMITTED"}),
                           ("serializable", {"isolation": "SERIALIZABLE"})]:
        define(cluster, "level", ("strict", f"select where current_setting('transaction_isolation') = '{level}'"), **options)
        assert execute_all(cluster, "level", [{}]) == ["COMMITTED"], options
    define(cluster, "payout", ("strict", "insert into payout select 300 from pg_sleep(0.05) "
                                         "where (select coalesce(sum(amount), 0) from payout) + 300 <= 1000"),
           isolation="SERIALIZABLE")
    assert execute_all(cluster, "payout", [{}] * 6).count("COMMITTED") == 3
    assert pg.execute("select sum(amount) from payout", "strict") == "900"


def mariadb_takes_the_level_of_the_type(cluster):
    for level, named in [("SERIALIZABLE", "SERIALIZABLE"), ("REPEATABLE-READ", "READ_COMMITTED")]:
        define(cluster, "level", ("my", f"update account set id = id where @@tx_isolation = '{level}'"), isolation=named)
        assert execute_all(cluster, "level", [{}]) == ["COMMITTED"], named


def opposite_transfers_in_one_database_commit(cluster, name, server):
    define(cluster, "within", (name, DEBIT), (name, CREDIT))
    assert execute_all(cluster, "within", [{"from": 1 + i % 2, "to": 2 - i % 2} for i in range(7)]) == ["COMMITTED"] * 7
    assert execute_all(cluster, "within", [{"from": 1, "to": 9}]) == ["ROLLED_BACK"]
    assert server.execute("select balance from account order by id").split() == ["999", "1001"]


def opposite_at_transfers_in_one_database_commit(cluster, name, server):
    until(lambda: cluster.send("POST", f"/api/v1/resource/{name}/at/enrol", {"table": "account"})[0] == 200, "enrolment")
    define(cluster, "within", (name, DEBIT), (name, CREDIT), mode="AT")
    assert execute_all(cluster, "within", [{"from": 1 + i % 2, "to": 2 - i % 2} for i in range(8)]) == ["COMMITTED"] * 8
    assert execute_all(cluster, "within", [{"from": 1, "to": 9}]) == ["ROLLED_BACK"]
    assert server.execute("select balance from account order by id").split() == ["999", "1001"]


def an_at_branch_does_not_hide_behind_its_neighbour(cluster, pg):
    pg.execute("create table unenrolled (id int primary key)")
    define(cluster, "hidden", ("pg", DEBIT), ("pg", "insert into unenrolled values (1)"), mode="AT")
    assert execute_all(cluster, "hidden", [{"from": 1}]) == ["ROLLED_BACK"]
    assert pg.execute("select count(*) from unenrolled") == "0"


def first_branches_leave_prepared_transactions_for_the_second(cluster, pg):
    for database in "postgres", "other":
        pg.execute("create table entry (n int)", database)
    register(cluster, "other", {**pg.resource, "database": "other"})
    define(cluster, "across", ("other", "insert into entry values (1)"), ("pg", "insert into entry values (1)"))
    assert execute_all(cluster, "across", [{}] * 24) == ["COMMITTED"] * 24
    assert [pg.execute("select count(*) from entry", database) for database in ("postgres", "other")] == ["24", "24"]


def a_client_cannot_vouch_for_replication(cluster, pg):
    with Postgres(primary=pg) as standby:
        pg.execute("alter system set synchronous_standby_names = '*'; select pg_reload_conf()")
        until(lambda: pg.execute("select sync_state from pg_stat_replication") == "sync", "the standby is synchronous")
        register(cluster, "replicated", pg.resource)
        prepare(pg, begin(cluster, "vouched", "replicated"))
        sender = int(pg.execute("select pid from pg_stat_replication"))
        os.kill(sender, signal.SIGSTOP)
        status, text = cluster.nodes[0].request("POST", "/api/v1/transaction/commit", {"xid": "vouched", "prepared": True})
        os.kill(sender, signal.SIGCONT)
        assert status == 503 and "no synchronous standby" in text, (status, text)
        cluster.call("POST", "/transaction/commit", {"xid": "vouched", "prepared": True})
        assert await_end(cluster, "vouched")["status"] == "COMMITTED"
        until(lambda: standby.execute("select count(*) from account where id = 3") == "1", "the standby has the row")


def main():
    with Postgres(["max_prepared_transactions=6", "deadlock_timeout=50"]) as pg, MySql() as my, Cluster(sys.argv[1]) as cluster:
        for name, server in ("pg", pg), ("my", my):
            server.execute(ACCOUNTS)
            server.execute("create database other")
            register(cluster, name, server.resource)
            a_branch_stays_with_its_database(cluster, server, {**server.resource, "database": "other"})
            opposite_transfers_in_one_database_commit(cluster, name, server)
            opposite_at_transfers_in_one_database_commit(cluster, name, server)
        mariadb_takes_the_level_of_the_type(cluster)
        for test in (the_identity_outlives_the_server, an_unidentified_database_moves_only_by_force,
                     a_branch_of_another_role_does_not_commit, the_higher_isolation_level_applies,
                     first_branches_leave_prepared_transactions_for_the_second, an_at_branch_does_not_hide_behind_its_neighbour,
                     a_client_cannot_vouch_for_replication):
            test(cluster, pg)
            print(f"[ok] {test.__name__}", flush=True)


if __name__ == "__main__":
    main()
