"""An operator's settle, back, force and skip against the evidence of a real database.

    python3 decisions.py BUILD"""
import contextlib
import json
import os
import socket
import subprocess
import sys
import threading
import time
from typing import Any

sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))
from databases import MySql, Postgres  # noqa: E402
from nodes import Cluster  # noqa: E402
from processes import until  # noqa: E402

WHY = {"by": "ann", "reason": "a test"}
COMMIT, ROLLBACK = ("settle", {"decision": "commit"}), ("settle", {"decision": "rollback"})
CONTINUE = ("settle", {"decision": "continue"})
BACK, FORCE = ("back", {}), ("force", {})
GUARD_STATES = {"tried": 1, "confirmed": 2, "cancelled": 4}
Action = tuple[str, dict[str, str]]

# What has happened in the database, the action, and whether the two agree.
RESTORED: list[tuple[str, Action, bool]] = [
    ("half committed", COMMIT, True), ("half committed", ROLLBACK, False), ("half committed", FORCE, False),
    ("half rolled back", ROLLBACK, True), ("half rolled back", COMMIT, False), ("half rolled back", FORCE, True),
    ("prepared", COMMIT, True), ("prepared", ROLLBACK, True), ("prepared", CONTINUE, True),
    ("half committed", CONTINUE, False), ("half rolled back", CONTINUE, True), ("child half committed", CONTINUE, False),
    ("late branch tried", ROLLBACK, True), ("late branch confirmed", CONTINUE, False),
    ("late branch cancelled", CONTINUE, False),
    ("child half committed", ROLLBACK, False), ("child half rolled back", ROLLBACK, True),
]
LIVE: list[tuple[str, Action, bool]] = [
    ("decided, half committed", FORCE, False), ("decided, all committed", FORCE, True), ("prepared", BACK, True),
]


def act(cluster: Cluster, xid: str, action: Action, **more: Any) -> tuple[int, Any]:
    status, text = cluster.send("POST", f"/api/v1/transaction/{xid}/{action[0]}", {**WHY, **action[1], **more}, "shop")
    return status, json.loads(text)


def show(cluster: Cluster, xid: str) -> Any:
    return cluster.call("GET", f"/transaction/{xid}", None, "shop")


def begin_transfer(cluster: Cluster, pg: Postgres, xid: str, **more: Any) -> str:
    """Prepares two branches, and returns the prepared id of the first."""
    begun = cluster.call("POST", "/transaction/begin", {"xid": xid, "mode": "XA", "timeoutMs": 0, **more, "branches": [
        {"branch": name, "resource": "bank", "payload": {"guard": "assent_branch"}} for name in ("debit", "credit")]}, "shop")
    for name, prepared in begun["preparedIds"].items():
        pg.execute(f"begin; insert into assent_branch (xid, branch, state, token) values "
                   f"('{xid}' || chr(31) || '{begun['incarnation']}', '{name}', 1, 0); prepare transaction '{prepared}'")
    return str(begun["preparedIds"]["debit"])


def stage(cluster: Cluster, pg: Postgres, xid: str, happened: str) -> None:
    if happened.startswith("child"):
        cluster.call("POST", "/transaction/begin", {"xid": xid, "timeoutMs": 0}, "shop")
        debit = begin_transfer(cluster, pg, f"{xid}-child", parent=xid)
        cluster.call("POST", "/transaction/commit", {"xid": f"{xid}-child"}, "shop")
    else:
        debit = begin_transfer(cluster, pg, xid)
    credit = debit.replace("debit", "credit")
    if happened == "decided, half committed":  # so that it holds no lock on the table
        pg.execute(f"rollback prepared '{credit}'; begin; prepare transaction '{credit}'")
    if happened.startswith("decided"):  # the application commits the branches itself
        cluster.call("POST", "/transaction/commit", {"xid": xid, "finishMs": 60000}, "shop")
        assert act(cluster, xid, ("pause", {}))[0] == 200
    if happened.endswith("all committed"):
        pg.execute(f"commit prepared '{credit}'")
    if happened.startswith("late"):  # the guard row of a branch that was registered after the backup
        pg.execute(f"insert into assent_branch (xid, branch, state, token) values ('{xid}' || chr(31) || "
                   f"'{show(cluster, xid)['incarnation']}', 'late', {GUARD_STATES[happened.split()[-1]]}, 0)")
    elif happened != "prepared":
        pg.execute(f"{'commit' if happened.endswith('committed') else 'rollback'} prepared '{debit}'")


def check_rows(cluster: Cluster, prefix: str, rows: list[tuple[str, Action, bool]]) -> None:
    for i, (happened, action, agrees) in enumerate(rows):
        xid = f"{prefix}{i}"
        before = show(cluster, xid)["status"]
        status, response = act(cluster, xid, action)
        if agrees:
            assert status == 200, (happened, action, response)
            outcome = "UNVERIFIED" if rows is RESTORED and response["data"]["finishedUs"] else None
            assert response["data"].get("outcome") == outcome, (happened, action, response)
            continue
        assert status == 409 and " at bank is " in response["error"]["message"], (happened, action, response)
        assert show(cluster, xid)["status"] == before
        status, response = act(cluster, xid, action, override=True)
        assert status == 200 and response["data"]["outcome"] == "HEURISTIC", (happened, action, response)
        assert "against the evidence: a test" in json.dumps(show(cluster, xid)["timeline"])


def a_stopped_child_flags_its_parent(cluster: Cluster) -> None:
    cluster.call("POST", "/transaction/begin", {"xid": "parent"}, "shop")
    cluster.call("POST", "/transaction/begin", {"xid": "voter", "parent": "parent"}, "shop")
    cluster.call("POST", "/transaction/commit", {"xid": "voter"}, "shop")
    assert act(cluster, "voter", FORCE)[0] == 200
    assert cluster.call("POST", "/transaction/commit", {"xid": "parent"}, "shop")["outcome"] == "HEURISTIC"


def a_skipped_branch_is_compared_with_its_database(cluster: Cluster, pg: Postgres) -> None:
    for verb, outcome in ("commit", None), ("rollback", "HEURISTIC"), ("", "UNVERIFIED"):
        xid = f"skipped-{verb}"
        debit = begin_transfer(cluster, pg, xid)
        cluster.call("POST", "/transaction/commit", {"xid": xid, "finishMs": 60000}, "shop")
        assert act(cluster, xid, ("pause", {}))[0] == 200
        if verb:
            pg.execute(f"{verb} prepared '{debit}'")
        if outcome == "HEURISTIC":
            resumed = {"xid": xid, "move": "skip", "branch": "debit", **WHY}
            assert cluster.send("POST", "/api/v1/transaction/resume", resumed, "shop")[0] == 409
        response = act(cluster, xid, ("skip", {"branch": "debit"}), override=True)[1]
        assert response["data"].get("outcome") == outcome, response


def a_try_that_waits_for_a_lock_may_still_commit(cluster: Cluster, pg: Postgres) -> None:
    pg.execute("create table item (id int primary key, n int); insert into item values (1, 0)")
    cluster.ctl("at", "enrol", "bank", "item", check=True)
    cluster.call("PUT", "/business/add", {"mode": "AT", "branches": [
        {"branch": "b", "resource": "bank", "statements": [{"sql": "update item set n = n + :n"}]}]}, "shop")
    pg.execute("begin; lock table item; prepare transaction 'blocker'")
    for xid, first, second in ("skipped", BACK, ("skip", {})), ("corrected", ("pause", {}), ("correct", {"url": "at://bank"})):
        cluster.call("POST", "/business/add/execute", {"xid": xid, "businessData": {"n": 1}}, "shop")
        until(lambda: pg.execute("select count(*) from pg_locks where not granted") != "0", "the try waits")
        assert act(cluster, xid, first)[0] == 200
        assert act(cluster, xid, second, branch="b")[1]["data"]["outcome"] == "UNVERIFIED"
    pg.execute("rollback prepared 'blocker'")


def a_lost_transaction_of_a_library_is_compared_with_its_rows(cluster: Cluster, pg: Postgres) -> None:
    """The libraries of C and Java write the plain guard row, also in a namespace.  A service's try writes the same row."""
    xid, tag = f"xa-{'1' * 32}", cluster.call("GET", "/resource/bank/kind")["tag"]
    pg.execute(f"insert into assent_branch (xid, branch, state, token) values ('{xid}', '01', 1, 0)")
    cluster.call("POST", "/transaction/resolve", {"preparedId": f"assent:{tag}:shop@{xid}:02"}, "shop")
    evidence = cluster.call("GET", f"/transaction/{xid}/evidence", None, "shop")
    assert (evidence["suggestion"], [row["evidence"] for row in evidence["branches"]]) == ("", ["TRIED"]), evidence
    pg.execute(f"update assent_branch set state = 2 where xid = '{xid}'")
    assert act(cluster, xid, ROLLBACK)[0] == 409
    pg.execute(f"update assent_branch set state = 1 where xid = '{xid}'")
    assert act(cluster, xid, ROLLBACK)[1]["data"]["outcome"] == "UNVERIFIED"


def stage_late_vote(cluster: Cluster, pg: Postgres, xid: str, verb: str) -> None:
    """The backup has neither the child's vote nor the parent's decision."""
    debit = begin_transfer(cluster, pg, xid)
    begin_transfer(cluster, pg, f"{xid}-child", parent=xid)
    if verb:
        pg.execute(f"{verb} prepared '{debit}'")


def a_child_is_compared_with_its_parent(cluster: Cluster) -> None:
    status, response = act(cluster, "late-commit-child", ROLLBACK)
    assert status == 409 and "debit at bank is COMMITTED" in response["error"]["message"], response
    for xid, action in [("late-commit-child", COMMIT), ("late-commit", COMMIT), ("late-rollback-child", ROLLBACK),
                        ("late--child", ROLLBACK)]:
        status, response = act(cluster, xid, action)
        assert status == 200, (xid, response)
    for xid in "late-commit-child", "late-commit", "late-rollback-child", "late--child":
        until(lambda: show(cluster, xid)["outcome"] == "UNVERIFIED", f"{xid} ends with an outcome")


def force_all(cluster: Cluster) -> tuple[int, int]:
    """Returns how many transactions were acted on, and how many refused."""
    acted = refused = 0
    after: dict[str, str] = {}
    for _ in range(10):
        page = cluster.call("POST", "/transactions/force", {**WHY, "status": "SUSPENDED", **after}, "shop")
        acted, refused = acted + page["acted"], refused + page["refused"]
        if page["next"] is None:
            return acted, refused
        after = {"after": page["next"]}
    raise AssertionError("the pages do not end")


def a_bulk_action_checks_each_transaction(cluster: Cluster, pg: Postgres) -> None:
    for i, happened in enumerate(["half", "all", "half", "all", "half"]):
        stage(cluster, pg, f"bulk{i}", f"decided, {happened} committed")
    assert force_all(cluster) == (2, 3)
    pg.execute("begin; lock table assent_branch; prepare transaction 'locked'")
    acted, refused = force_all(cluster)
    pg.execute("rollback prepared 'locked'")
    assert (acted, refused) == (3, 0)
    assert [show(cluster, f"bulk{i}")["outcome"] for i in range(5)] == ["UNVERIFIED", ""] * 2 + ["UNVERIFIED"]
    assert "bank has not responded" in show(cluster, "bulk0")["lastError"]


def an_old_branch_is_not_presumed_to_abort() -> None:
    """The backup lacks its database, which is registered again after the restore has been declared complete."""
    xid = f"xa-{'2' * 32}"
    with Postgres() as pg:
        with Cluster(sys.argv[1]) as cluster:
            cluster.call("PUT", "/resource/other", {"kind": "application"})
            cluster.ctl("snapshot", "save", backup := str(pg.folder / "backup"), check=True)
            pg.execute(f"begin; prepare transaction 'assent:{cluster.call('GET', '/resource/other/kind')['tag']}:shop@{xid}:01'")
        with Cluster(sys.argv[1], 1, ["--orphan-after-ms", "1000"], backup=backup) as cluster:
            cluster.call("POST", "/settings", {"presumeAbort": True, **WHY})
            cluster.call("PUT", "/resource/bank", pg.resource)
            assert until(lambda: show(cluster, xid), "the branch is found", tolerate=AssertionError)["outcome"] == "IN_DOUBT"
            assert pg.execute("select count(*) from pg_prepared_xacts") == "1"


def a_commit_that_mariadb_loses_is_flagged() -> None:
    """A relay ends the preparing session just before XA COMMIT, and its prepared statements make it close slowly."""
    sessions: list[subprocess.Popen[str]] = []

    def forward(source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError), target:
            while data := source.recv(65536):
                if b"xa commit" in data.lower() and sessions:
                    sessions.pop().kill()
                    time.sleep(0.001)
                target.sendall(data)

    def relay() -> None:
        with contextlib.suppress(OSError):
            while pair := (listener.accept()[0], socket.create_connection(("127.0.0.1", database.port))):
                for ends in pair, pair[::-1]:
                    ends[0].setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                    threading.Thread(target=forward, args=ends, daemon=True).start()

    cache = "".join(f"prepare s{n} from 'select * from credit where id in (?, ?) order by id';" for n in range(5000))
    with MySql() as database, socket.create_server(("127.0.0.1", 0)) as listener, Cluster(sys.argv[1]) as cluster:
        threading.Thread(target=relay, daemon=True).start()
        database.execute("create table credit (id int primary key)")
        cluster.call("PUT", "/resource/bank",
                     database.resource | {"address": f"127.0.0.1:{listener.getsockname()[1]}", "tls": "disable"})
        for number in range(6):
            begun = cluster.call("POST", "/transaction/begin", {
                "xid": f"pay-{number}", "mode": "XA", "branches": [{"branch": "b", "resource": "bank"}]}, "shop")
            name = "'{}', '{}', 1634956148".format(*begun["preparedIds"]["b"].rsplit(":", 1))
            with subprocess.Popen([*database.build_client_command(), "-n"], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                  text=True) as session:
                print(f"{cache} xa start {name}; insert into credit values ({number}); xa end {name}; xa prepare {name};"
                      "select 1;", file=session.stdin, flush=True)
                assert session.stdout and session.stdout.readline() == "1\n"
                sessions.append(session)
                cluster.call("POST", "/transaction/commit", {"xid": begun["xid"]}, "shop")
                until(lambda: show(cluster, begun["xid"])["status"] == "COMMITTED", "the commit is acknowledged")
            is_there = database.execute(f"select count(*) from credit where id = {number}") == "1"
            assert is_there or show(cluster, begun["xid"])["outcome"] == "UNVERIFIED"


def main() -> None:
    with Postgres() as pg:
        with Cluster(sys.argv[1]) as cluster:
            cluster.call("PUT", "/resource/bank", pg.resource)
            cluster.call("POST", "/resource/bank/test", {})
            until(lambda: cluster.call("GET", "/resource/bank/kind")["identity"], "the database is identified")
            a_bulk_action_checks_each_transaction(cluster, pg)
            for i, (happened, _, _) in enumerate(LIVE):
                stage(cluster, pg, f"live{i}", happened)
            check_rows(cluster, "live", LIVE)
            a_stopped_child_flags_its_parent(cluster)
            a_skipped_branch_is_compared_with_its_database(cluster, pg)
            for verb in "commit", "rollback", "":
                stage_late_vote(cluster, pg, f"late-{verb}", verb)
            for i, (happened, _, _) in enumerate(RESTORED):
                stage(cluster, pg, f"lost{i}", happened)
            backup = str(pg.folder / "backup")
            cluster.ctl("snapshot", "save", backup, check=True)
        with Cluster(sys.argv[1], backup=backup) as cluster:
            committed = next(f"lost{i}" for i, row in enumerate(RESTORED) if row[0] == "half committed")
            until(lambda: show(cluster, f"lost{len(RESTORED) - 1}")["outcome"] == "IN_DOUBT", "all are in doubt")
            assert cluster.call("GET", f"/transaction/{committed}/evidence", None, "shop")["suggestion"] == "COMMIT"
            check_rows(cluster, "lost", RESTORED)
            a_child_is_compared_with_its_parent(cluster)
            a_lost_transaction_of_a_library_is_compared_with_its_rows(cluster, pg)
            a_try_that_waits_for_a_lock_may_still_commit(cluster, pg)
    an_old_branch_is_not_presumed_to_abort()
    a_commit_that_mariadb_loses_is_flagged()


if __name__ == "__main__":
    main()
