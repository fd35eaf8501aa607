"""What a database loses or cannot roll back is prevented or flagged, through real nodes.

    python3 database_losses.py BUILD [TEST...]"""
import contextlib
import os
import shutil
import subprocess
import sys

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from database_hazards import ACCOUNTS, PATIENT, await_end, begin, define, prepare, register  # noqa: E402
from databases import MySql, Postgres  # noqa: E402
from nodes import Cluster  # noqa: E402
from processes import until  # noqa: E402

CREDIT = "update account set balance = balance + 1 where id = 1"
OTHER_CREDIT = "update account set balance = balance + 1 where id = 2"
REFUSED = "update account set balance = 0 where id = 9"
OPTIONS = ["--orphan-after-ms", "8000"]  # the leader then reads each database every two seconds
WHY = {"by": "ann", "reason": "test"}


def execute(cluster, name, xid):
    cluster.call("POST", f"/business/{name}/execute", {"xid": xid, "businessData": {}})
    return await_end(cluster, xid)


def read_outcomes(cluster, *xids):
    return [cluster.call("GET", f"/transaction/{xid}").get("outcome", "") for xid in xids]


def count_checks(cluster):
    return sum(node.read_log().count('"database_checked"') for node in cluster.nodes)


def await_check(cluster, before):
    until(lambda: count_checks(cluster) > before, "the database is checked")


def enrol(cluster, name):
    until(lambda: cluster.ctl("at", "enrol", name, "account").returncode == 0, "the table is enrolled")


def set_up(cluster, name, server, **more):
    server.execute(ACCOUNTS)
    register(cluster, name, {**server.resource, **more})
    enrol(cluster, name)
    define(cluster, f"{name}-xa", (name, CREDIT), (name, OTHER_CREDIT))
    define(cluster, f"{name}-at", (name, CREDIT), mode="AT")


def finish_in_application(cluster, name, server, xid, **more):
    branch, work = begin(cluster, xid, name), "insert into account values (3, 0)"
    if server.resource["kind"] == "postgresql":
        client = server.build_client()
        first, last = f"begin; {work}; prepare transaction '{branch}'", f"commit prepared '{branch}'"
    else:
        branch = "'{}', '{}', 1634956148".format(*branch.rsplit(":", 1))
        client = [*server.build_client_command(), "--unbuffered"]
        first, last = f"xa start {branch}; {work}; xa end {branch}; xa prepare {branch}", f"xa commit {branch}"
    with subprocess.Popen(client, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as session:
        print(f"{first}; select 1;", file=session.stdin, flush=True)
        assert session.stdout.readline() == "1\n"
        cluster.call("POST", "/transaction/commit", {"xid": xid, "finishMs": 60000, **more})
        print(f"{last};", file=session.stdin)
    assert server.execute("select count(*) from account where id = 3") == "1"
    assert cluster.call("POST", "/transaction/finished", {"xid": xid})["status"] == "COMMITTED"
    server.execute("delete from account where id = 3")


def commit_each_kind(cluster, name, server, prefix):
    """Returns the xids of a business type in XA and in AT, and of three prepared branches without a guard row."""
    xids = [f"{name}-{prefix}-{kind}" for kind in ("xa", "at", "prepared", "finished", "vouched")]
    assert execute(cluster, f"{name}-xa", xids[0])["status"] == "COMMITTED"
    assert execute(cluster, f"{name}-at", xids[1])["status"] == "COMMITTED"
    prepare(server, begin(cluster, xids[2], name))
    cluster.call("POST", "/transaction/commit", {"xid": xids[2]})
    assert await_end(cluster, xids[2])["status"] == "COMMITTED"
    server.execute("delete from account where id = 3")
    finish_in_application(cluster, name, server, xids[3])
    finish_in_application(cluster, name, server, xids[4], prepared=True)
    assert read_outcomes(cluster, *xids) == [""] * 5
    return xids


def expect_losses(cluster, name, server, kept, lost):
    await_check(cluster, 0)
    assert "checking" not in cluster.call("GET", f"/resource/{name}")
    assert read_outcomes(cluster, *lost) == ["HEURISTIC"] * 2 + ["UNVERIFIED"] * 3
    assert read_outcomes(cluster, *kept) == [""] * 5
    shown = cluster.call("GET", f"/transaction/{lost[0]}")
    assert shown["status"] == "COMMITTED" and f"the database {name} has lost the commit of branch b0" in shown["lastError"], shown
    assert shown["branches"][0]["outcome"] == "HEURISTIC", shown

    for xid in lost:  # a later restart flags neither these again, nor the commits of the new server
        cluster.call("POST", f"/transaction/{xid}/settle", {"decision": "reviewed", **WHY})
    later, checks = commit_each_kind(cluster, name, server, "later"), count_checks(cluster)
    server.stop()
    server.start()
    await_check(cluster, checks)
    assert read_outcomes(cluster, *kept, *lost, *later) == [""] * 15


def a_lagging_standby_of_postgresql_is_noticed(build):
    """The leader that has found the new server dies during the check."""
    with Postgres() as primary, Cluster(build, 3, OPTIONS) as cluster:
        set_up(cluster, "pg", primary)
        kept = commit_each_kind(cluster, "pg", primary, "kept")
        with Postgres(primary=primary) as standby:
            register(cluster, "pg", {**primary.resource, "address": f"{primary.address},{standby.address}"})
            standby.stop()
            lost = commit_each_kind(cluster, "pg", primary, "lost")
            primary.kill()
            standby.start()
            for node in cluster.nodes:
                node.stop()
            standby.execute("select pg_promote()")
            with standby.hold("lock assent_branch"):
                cluster.start()
                until(lambda: standby.execute("select count(*) from pg_locks where not granted") != "0", "the check waits")
                leader = cluster.kill_leader()
                assert count_checks(cluster) == 0 and cluster.call("GET", "/resource/pg")["checking"]
            leader.start()
            expect_losses(cluster, "pg", standby, kept, lost)


def a_lagging_copy_of_mariadb_is_noticed(build):
    """The operator registers the new address afterwards."""
    with MySql() as primary, MySql() as replica, Cluster(build, 1, OPTIONS) as cluster:
        set_up(cluster, "my", primary)
        kept = commit_each_kind(cluster, "my", primary, "kept")
        replica.execute(primary.run_program("mariadb-dump", "--no-defaults", f"--socket={primary.folder}/socket", "-uroot",
                                            "--routines", "--hex-blob", "bank"))
        lost = commit_each_kind(cluster, "my", primary, "lost")
        primary.kill()
        cluster.call("PUT", "/resource/my", replica.resource)
        expect_losses(cluster, "my", replica, kept, lost)


def a_restart_that_loses_commits_is_noticed_despite_an_archive(build):
    """As after a power failure with innodb_flush_log_at_trx_commit = 2, the files are those of an earlier moment."""
    with MySql() as server, Postgres() as history, Cluster(build, 1, OPTIONS) as cluster:
        set_up(cluster, "my", server)
        assert execute(cluster, "my-xa", "kept")["status"] == "COMMITTED"
        server.stop()
        server.run_program("cp", "-a", "data", "earlier")
        server.start()
        assert execute(cluster, "my-xa", "lost")["status"] == "COMMITTED"
        await_check(cluster, 0)
        failures = cluster.nodes[0].read_metric("database_scan_failures_total")
        server.kill()
        until(lambda: cluster.nodes[0].read_metric("database_scan_failures_total") > failures + 1, "the outage is known")

        cluster.call("PUT", "/resource/history", history.resource)
        cluster.call("PUT", "/archive", {"resource": "history", "keepMs": 0})
        for number in range(3):  # each batch would settle the one before it
            cluster.call("POST", "/transaction/begin", {"xid": f"empty-{number}"})
            cluster.call("POST", "/transaction/commit", {"xid": f"empty-{number}"})
            until(lambda: cluster.call("GET", "/archive")["backlog"] == 0, "the archive has it")
        shutil.rmtree(server.folder / "data")
        (server.folder / "earlier").rename(server.folder / "data")
        server.start()
        await_check(cluster, 1)
        assert read_outcomes(cluster, "kept", "lost") == ["", "HEURISTIC"]


def another_database_is_not_asked_for_earlier_commits(build):
    with Postgres() as server, Cluster(build, 1, OPTIONS) as cluster:
        set_up(cluster, "pg", server)
        xids = commit_each_kind(cluster, "pg", server, "before")
        server.execute("create database other")
        register(cluster, "pg", {**server.resource, "database": "other"})
        server.stop()
        server.start()
        await_check(cluster, 0)
        assert read_outcomes(cluster, *xids) == [""] * 5


def at_branches_and_their_rollbacks_survive_a_crash(build):
    """No later commit flushes the log before each crash."""
    with Postgres(["synchronous_commit=off", "wal_writer_delay=10s"]) as server, Cluster(build) as cluster:
        def read_after_crash():
            server.kill()
            server.start()
            return server.execute("select balance from account where id = 1")

        set_up(cluster, "pg", server)
        server.execute("checkpoint")
        assert execute(cluster, "pg-at", "by-leader")["status"] == "COMMITTED"
        assert read_after_crash() == "1001"
        name = cluster.call("POST", "/transaction/begin", {"xid": "by-program", "mode": "AT", **PATIENT, "branches": [
            {"branch": "b", "resource": "pg"}]})["preparedIds"]["b"]
        server.execute(f"begin; select assent_at.begin('{name}'); set local synchronous_commit = off; {CREDIT}; commit")
        assert read_after_crash() == "1002"
        cluster.call("POST", "/transaction/rollback", {"xid": "by-program"})
        assert await_end(cluster, "by-program")["status"] == "ROLLED_BACK"
        cluster.nodes[0].stop()  # its orphan scan would repeat the rollback
        assert read_after_crash() == "1001"


def flag_interrupted_tries(cluster, server):
    """Each try runs its first statement, and loses its session or its leader while it waits for a lock in the second."""
    count, locks = "update tally set n = n + 1", "select get_lock('gate', 100) + release_lock('gate')"

    def find_waiters():
        return server.execute("select id from information_schema.processlist where state = 'User lock'").split()

    cases = [  # the first statement, the mode, what is lost, whether it is rolled back; the outcome and the writes that stay
        (count, "XA", "leader", False, "UNVERIFIED", 2),
        (count, "XA", "session", False, "UNVERIFIED", 2),
        ("insert into audited values (1)", "XA", "session", True, "UNVERIFIED", 1),
        (count, "AT", "session", True, "UNVERIFIED", 1),
        ("select n from tally", "XA", "session", False, "", 0),
        (CREDIT, "XA", "leader", False, "", 0)]
    for number, (sql, mode, lost, rolls_back, *expected) in enumerate(cases):
        before, xid = int(server.execute("select n from tally")), f"interrupted-{number}"
        define(cluster, "pay", ("a", sql), ("a", locks), mode=mode)
        with subprocess.Popen([*server.build_client_command(), "--unbuffered"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                              text=True) as holder:
            print("select get_lock('gate', 100);", file=holder.stdin, flush=True)
            assert holder.stdout.readline() == "1\n"
            cluster.call("POST", "/business/pay/execute", {"xid": xid, "businessData": {}})
            session = until(find_waiters, "the try waits")[0]
            if rolls_back:
                cluster.call("POST", "/transaction/rollback", {"xid": xid})
            if lost == "leader":
                cluster.kill_leader()
            with contextlib.suppress(OSError):  # the server may have noticed the end of the leader
                server.execute(f"kill {session}")
            until(lambda gone=session: gone not in find_waiters(), "the session has ended")
        cluster.start()
        shown = await_end(cluster, xid)
        found = [shown.get("outcome", ""), int(server.execute("select n from tally")) - before]
        assert found == expected and (shown["status"] == "ROLLED_BACK") == rolls_back, (sql, mode, lost, found, shown)
        assert "was interrupted" in shown["lastError"] or not expected[0], shown


def a_rollback_that_leaves_a_myisam_write_is_heuristic(build, mysqld=None):
    count = "update tally set n = n + 1"
    with MySql(mysqld=mysqld) as server, Cluster(build) as cluster:
        server.execute(f"{ACCOUNTS}; create table tally (n int) engine=MyISAM; insert into tally values (0); "
                       f"create table audited (n int); create trigger audit after insert on audited for each row {count}")
        for name in "a", "b":
            register(cluster, name, server.resource)
        enrol(cluster, "a")
        cases = [  # the branches and the mode; the status, the outcome and the writes that stay
            ([("a", count), ("b", CREDIT)], "XA", "COMMITTED", "", 1),
            ([("a", count), ("b", REFUSED)], "XA", "ROLLED_BACK", "HEURISTIC", 1),
            ([("a", count), ("b", "select 1 from dual where sleep(2.5)")], "XA", "ROLLED_BACK", "HEURISTIC", 1),
            ([("a", "insert into audited values (1)"), ("b", REFUSED)], "XA", "ROLLED_BACK", "HEURISTIC", 1),
            ([("a", count), ("a", REFUSED)], "XA", "ROLLED_BACK", "HEURISTIC", 1),
            ([("a", count), ("a", "insert into account values (1, 0)")], "XA", "ROLLED_BACK", "HEURISTIC", 1),
            ([("a", count), ("a", "delete from missing")], "XA", "ROLLED_BACK", "HEURISTIC", 1),
            ([("a", "select 1"), ("a", count), ("b", REFUSED)], "XA", "ROLLED_BACK", "HEURISTIC", 1),
            ([("a", count)], "AT", "ROLLED_BACK", "HEURISTIC", 1),
            ([("a", count), ("a", REFUSED)], "AT", "ROLLED_BACK", "HEURISTIC", 1),
            ([("a", CREDIT), ("a", REFUSED)], "AT", "ROLLED_BACK", "", 0),
            ([("a", f"{count} where n < 0"), ("b", CREDIT)], "XA", "ROLLED_BACK", "", 0),
            ([("a", "update account, tally set balance = n where id = 2"), ("b", REFUSED)], "XA", "ROLLED_BACK", "", 0),
            ([("a", "insert into account select 7, n from tally"), ("b", REFUSED)], "XA", "ROLLED_BACK", "", 0)]
        for number, (branches, mode, *expected) in enumerate(cases):
            before = int(server.execute("select n from tally"))
            define(cluster, "pay", *branches, mode=mode)
            shown = execute(cluster, "pay", f"pay-{number}")
            found = [shown["status"], shown.get("outcome", ""), int(server.execute("select n from tally")) - before]
            assert found == expected, (branches, mode, found, shown["lastError"])
            assert "MyISAM" in shown["lastError"] or not expected[1], shown

        flag_interrupted_tries(cluster, server)

        server.execute("alter table tally comment 'assent:no-rollback'")
        define(cluster, "pay", ("a", count), ("b", REFUSED))
        assert not execute(cluster, "pay", "exempt").get("outcome")


def mysql_reports_such_a_write_too(build):
    mysqld = os.environ.get("ASSENT_MYSQLD")
    if mysqld is None:
        print("SKIPPED: MySQL is not installed: ASSENT_MYSQLD names its mysqld")
    else:
        a_rollback_that_leaves_a_myisam_write_is_heuristic(build, mysqld)


def main():
    for test in (a_rollback_that_leaves_a_myisam_write_is_heuristic, mysql_reports_such_a_write_too,
                 at_branches_and_their_rollbacks_survive_a_crash, a_lagging_standby_of_postgresql_is_noticed,
                 a_lagging_copy_of_mariadb_is_noticed, a_restart_that_loses_commits_is_noticed_despite_an_archive,
                 another_database_is_not_asked_for_earlier_commits):
        if test.__name__ in sys.argv[2:] or not sys.argv[2:]:
            test(sys.argv[1])
            print(f"[ok] {test.__name__}", flush=True)


if __name__ == "__main__":
    main()
