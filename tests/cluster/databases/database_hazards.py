"""Database set-ups that must not lose money or stop transfers, through a real node.

    python3 database_hazards.py BUILD"""
import os
import signal
import sys
from concurrent.futures import ThreadPoolExecutor

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from databases import POSTGRESQL, MySql, Postgres  # noqa: E402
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
    def enrol():
        status, text = cluster.send("POST", f"/api/v1/resource/{name}/at/enrol", {"table": "account"})
        assert status == 200, text
        return True

    until(enrol, "enrolment", tolerate=AssertionError)
    define(cluster, "within", (name, DEBIT), (name, CREDIT), mode="AT")
    assert execute_all(cluster, "within", [{"from": 1 + i % 2, "to": 2 - i % 2} for i in range(8)]) == ["COMMITTED"] * 8
    assert execute_all(cluster, "within", [{"from": 1, "to": 9}]) == ["ROLLED_BACK"]
    assert server.execute("select balance from account order by id").split() == ["999", "1001"]


def merged_at_branches_are_checked_as_one(cluster, pg):
    pg.execute("create table unenrolled (id int primary key)")
    define(cluster, "alone", ("pg", "insert into unenrolled values (1)"), mode="AT")
    assert execute_all(cluster, "alone", [{}]) == ["ROLLED_BACK"]
    define(cluster, "beside", ("pg", DEBIT), ("pg", "insert into unenrolled values (2)"), mode="AT")
    assert execute_all(cluster, "beside", [{"from": 1}]) == ["COMMITTED"]
    assert pg.execute("select id from unenrolled") == "2"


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


def read_warnings(cluster, name, resource):
    """Registers the resource anew, so that its connections see the present settings."""
    cluster.call("DELETE", f"/resource/{name}?force=true")
    cluster.call("PUT", f"/resource/{name}", resource)
    warnings = "\n".join(cluster.call("POST", f"/resource/{name}/test", {})["warnings"])
    assert "cannot be read" not in warnings, warnings
    return warnings


def expect_warnings(cluster, name, server, rows, resource=None):
    """Each row has a statement that causes a hazard, and a part of its warning."""
    resource = resource or server.resource
    warnings = read_warnings(cluster, name, resource)
    for sql, text in rows:
        assert text not in warnings, warnings
        server.execute(sql)
        warnings = until(lambda text=text: text in (found := read_warnings(cluster, name, resource)) and found,
                         f"a warning says '{text}'")


def a_scan_identifies_only_a_database_with_branches(cluster, pg):
    """As after an upgrade, the leader first reaches the databases when one of them already has a branch."""
    for name in "busy", "idle":
        cluster.call("PUT", f"/resource/{name}", {**pg.resource, "database": name, "pool": 1})
    begin(cluster, "earlier", "busy")
    pg.execute("create database busy; create database idle; alter database idle set log_statement = 'all'")
    for name in "busy", "idle":
        until(lambda name=name: cluster.call("GET", f"/resource/{name}/prepared") and
              cluster.call("GET", f"/resource/{name}/kind").get("location"), f"{name} is bound")
    assert cluster.call("GET", "/resource/busy/kind")["identity"] == pg.execute("select identity from assent_database", "busy")
    assert pg.execute("select to_regclass('assent_database')", "idle") == ""
    before = (pg.folder / "log").read_text().count("pg_control_system")
    for _ in range(8):
        cluster.call("GET", "/resource/idle/prepared")
    assert 0 < before <= (pg.folder / "log").read_text().count("pg_control_system") < before + 8
    assert register(cluster, "idle", {**pg.resource, "database": "idle", "pool": 1})["identity"]
    cluster.call("POST", "/transaction/rollback", {"xid": "earlier"})
    await_end(cluster, "earlier")


def hazards_of_postgresql_are_named(cluster, pg):
    pg.execute("create role auditor login")
    register(cluster, "warned", pg.resource)
    name = begin(cluster, "warned", "warned")
    expect_warnings(cluster, "warned", pg, [
        ("alter system set full_page_writes = off; select pg_reload_conf()", "full_page_writes is off"),
        ("create unlogged table notes (n int)", "1 tables, such as notes, are unlogged"),
        (f"begin; prepare transaction '{name}'", "the role auditor cannot finish the branches that assent has prepared"),
    ], {**pg.resource, "user": "auditor"})
    assert "fewer than 16" in read_warnings(cluster, "warned", pg.resource)
    cluster.call("POST", "/transaction/rollback", {"xid": "warned"})
    await_end(cluster, "warned")


def find_emit_signature(pg):
    """The function has a fourth argument from PostgreSQL 17 on."""
    return pg.execute("select oid::regprocedure from pg_proc "
                      "where proname = 'pg_logical_emit_message' and proargtypes[2] = 'text'::regtype")


def hazards_of_a_missing_standby_are_named(cluster, pg):
    """After the standby of the case before has gone."""
    auditor = {**pg.resource, "user": "auditor"}
    until(lambda: "no standby is connected" in read_warnings(cluster, "warned", pg.resource), "the standby is missed")
    expect_warnings(cluster, "warned", pg, [
        ("set synchronous_commit = local; alter role auditor set client_min_messages = error", "client_min_messages is error"),
        (f"set synchronous_commit = local; revoke all on function {find_emit_signature(pg)} from public",
         "lacks EXECUTE on pg_logical_emit_message")], auditor)


def the_archive_needs_no_prepared_transactions(cluster, pg):
    pg.execute("alter system reset synchronous_standby_names")
    pg.stop()
    pg.settings.append("max_prepared_transactions=0")
    pg.start()
    cluster.call("PUT", "/resource/history", pg.resource)
    expect_refusal(cluster, "POST", "/resource/history/test", {}, "two-phase commit is switched off")
    cluster.call("PUT", "/archive", {"resource": "history"})
    warnings = "\n".join(cluster.call("POST", "/resource/history/test", {})["warnings"])
    assert "the archive can use this database" in warnings and "fewer than" not in warnings, warnings
    expect_refusal(cluster, "POST", "/resource/pg/test", {}, "two-phase commit is switched off")


def an_outbox_needs_no_prepared_transactions(cluster, pg):
    """After the case before, the server has none."""
    pg.execute("create database mail")
    cluster.call("PUT", "/resource/mail", pg.resource | {"database": "mail"})
    expect_refusal(cluster, "POST", "/resource/mail/test", {}, "set that up first")
    cluster.call("POST", "/resource/mail/outbox/create", {})
    assert "an outbox or the archive can use" in str(cluster.call("POST", "/resource/mail/test", {})["warnings"])
    define(cluster, "mail", ("mail", "select 1"))
    expect_refusal(cluster, "POST", "/resource/mail/test", {}, "two-phase commit is switched off")


def the_owner_can_dump_its_database(cluster, pg):
    """The resource's account creates its tables in a schema of its own, which the owner may not use at first."""
    def dump():
        return pg.run_program(f"{POSTGRESQL}/pg_dump", *pg.login("keeper"), "kept")

    pg.stop()
    pg.settings.remove("max_prepared_transactions=0")  # only then does a test create the table of guard rows
    pg.start()
    pg.execute("create role keeper login; create role guest login; create role stranger login;"
               "create database kept owner keeper; grant create on database kept to guest")
    pg.execute("create schema guest", "kept", "guest")
    pg.execute(f"{ACCOUNTS}; alter table account owner to guest; grant select on account to keeper", "kept")
    cluster.call("PUT", "/resource/kept", pg.resource | {"database": "kept", "user": "guest"})
    cluster.call("POST", "/resource/kept/outbox/create", {})
    assert "COPY guest.assent_outbox " in dump()
    cluster.call("POST", "/resource/kept/test", {})
    assert "COPY guest.assent_branch " in dump()
    until(lambda: cluster.ctl("at", "enrol", "kept", "account").returncode == 0, "the table is enrolled")
    assert "COPY assent_at.undo " in dump()
    cluster.ctl("archive", "disable", "--by", "ann", "--reason", "test", check=True)
    cluster.call("PUT", "/archive", {"resource": "kept"})
    until(lambda: pg.execute("select count(*) from pg_class where relispartition", "kept") != "0", "the archive has a partition")
    assert "COPY assent_archive.audit_2" in dump()

    pg.execute("revoke all on all tables in schema guest, assent_at from pg_database_owner;"  # as release 0.6 left them
               "revoke all on all sequences in schema guest, assent_at from pg_database_owner;"
               "create table private (n int)", "kept", "guest")
    cluster.kill_leader()
    cluster.start()
    until(lambda: pg.execute("select has_table_privilege('keeper', 'assent_at.undo', 'select')", "kept") == "t", "it is repaired")
    assert pg.execute("select has_table_privilege('keeper', 'guest.private', 'select'), "
                      "has_table_privilege('stranger', 'guest.assent_outbox', 'select')", "kept") == "f|f"
    pg.execute("drop table private", "kept", "guest")
    assert "COPY public.account " in dump()


def hazards_of_mariadb_are_named(cluster, my):
    expect_warnings(cluster, "my", my, [
        ("set sql_mode = ''; create procedure lax() select 1", "such as lax, were created without a strict sql_mode"),
        ("set global binlog_format = mixed", "binlog_format is MIXED"),
        ("set global binlog_format = row, global rpl_semi_sync_master_enabled = 1", "is AFTER_COMMIT")])
    my.execute("set global rpl_semi_sync_master_timeout = 4000000000, global rpl_semi_sync_master_wait_point = AFTER_SYNC")
    assert "semi" not in read_warnings(cluster, "my", my.resource)


def a_time_limit_does_not_end_the_wait_for_the_replica(cluster, my):
    """After the case before, commits wait for a replica that does not exist."""
    my.execute("set sql_log_bin = 0; create user hasty@'127.0.0.1' with max_statement_time 0.5; "
               "grant all on bank.* to hasty@'127.0.0.1'")
    cluster.call("PUT", "/resource/hasty", {**my.resource, "user": "hasty"})
    define(cluster, "hasty", ("hasty", DEBIT))
    xid = cluster.call("POST", "/business/hasty/execute", {"businessData": {"from": 1}})["xid"]

    def is_waiting():
        assert cluster.call("GET", f"/transaction/{xid}")["status"] != "COMMITTED"
        return my.execute("select id from information_schema.processlist where state like '%semi-sync%' and time >= 2")

    until(is_waiting, "the prepare waits beyond the time limit")
    my.execute("set global rpl_semi_sync_master_enabled = 0")
    assert await_end(cluster, xid)["status"] == "COMMITTED"


def main():
    with (Postgres(["max_prepared_transactions=6", "deadlock_timeout=50"]) as pg,
          MySql(["log-bin=binlog", "binlog-format=row"]) as my, Cluster(sys.argv[1]) as cluster):
        for name, server in ("pg", pg), ("my", my):
            server.execute(ACCOUNTS)
            server.execute("create database other")
            register(cluster, name, server.resource)
            a_branch_stays_with_its_database(cluster, server, {**server.resource, "database": "other"})
            opposite_transfers_in_one_database_commit(cluster, name, server)
            opposite_at_transfers_in_one_database_commit(cluster, name, server)
        mariadb_takes_the_level_of_the_type(cluster)
        hazards_of_mariadb_are_named(cluster, my)
        a_time_limit_does_not_end_the_wait_for_the_replica(cluster, my)
        for test in (the_identity_outlives_the_server, an_unidentified_database_moves_only_by_force,
                     a_branch_of_another_role_does_not_commit, the_higher_isolation_level_applies,
                     first_branches_leave_prepared_transactions_for_the_second, merged_at_branches_are_checked_as_one,
                     a_scan_identifies_only_a_database_with_branches, hazards_of_postgresql_are_named,
                     a_client_cannot_vouch_for_replication, hazards_of_a_missing_standby_are_named,
                     the_archive_needs_no_prepared_transactions, an_outbox_needs_no_prepared_transactions,
                     the_owner_can_dump_its_database):
            test(cluster, pg)
            print(f"[ok] {test.__name__}", flush=True)


if __name__ == "__main__":
    main()
