#!/usr/bin/env python3
"""Rows that start sagas and processes: a reused xid, many that wait, a restore and a move.

    outbox_sagas.py BUILD postgresql|mariadb [CHECK...]"""
import itertools
import json
import sys
from concurrent.futures import ThreadPoolExecutor

from outbox_tables import Cluster, MySql, Postgres, World, until

WHO = "--by", "ann", "--reason", "checked"


def insert_saga(w, xid, *more_steps, **columns):
    """It charges, and then waits for the acknowledgement of the step "paid"."""
    steps = [{"actionUrl": f"{w.receiver.url}/charge/{xid}"}, {"branch": "paid", "acknowledgeMs": 3600000}, *more_steps]
    return w.insert("saga://", json.dumps({"steps": steps}), xid=xid, **columns).replace("saga://", "saga:")


def acknowledge(w, xid):
    w.cluster.call("POST", "/transaction/acknowledge", {"xid": xid, "branch": "paid", "outcome": "success"})


def count_calls(w, path):
    return sum(call[0] == path for call in w.receiver.calls)


def await_charge(w, xid):
    until(lambda: count_calls(w, f"/charge/{xid}"), f"{xid} is charged")


def read_row(w, xid):
    return w.database.execute(f"select concat(state, case when owner is null then '' else ' marked' end) "
                              f"from assent_outbox where xid = '{xid}'")


def end_sagas(w):
    w.cluster.ctl("txn", "back", "--all", "status=RUNNING", *WHO, check=True)
    w.await_states()


def insert_process(w, verb, process, **fields):
    """Its runs fail, so the test takes their place."""
    if verb == "start":
        fields = {"name": "trip", "url": f"{w.receiver.url}/run", "signingKey": "k" * 32} | fields
    elif verb == "signal":
        fields = {"name": "paid", "hasUndo": False} | fields
    row = w.insert(f"process://{verb}", json.dumps({"xid": process} | fields), f"process:{process}")
    return row.replace("process://", "process:")


def read_signals(w, process):
    return [signal["value"] for signal in w.cluster.call("GET", f"/process/{process}")["signals"]]


def request_process(w, verb, process, **fields):
    response = json.loads(w.cluster.nodes[0].request("POST", f"/api/v1/process/{verb}", {"xid": process} | fields)[1])
    return "OK" if response["success"] else response["error"]["code"]


def end_process(w, process, signals=0):
    for position in range(signals):
        w.cluster.call("POST", "/process/advance", {"xid": process, "position": position, "wait": {"name": "paid"}})
    w.cluster.call("POST", "/process/advance", {"xid": process, "position": signals, "end": {}})


def check_process_rows(w):
    w.run(insert_process(w, "signal", "early", value=1), insert_process(w, "signal", "early", value=2),
          insert_process(w, "cancel", "never"))
    w.await_states(waiting=2, held=1)
    w.run("begin;", insert_process(w, "start", "early"), insert_process(w, "signal", "early", value=3),
          insert_process(w, "start", "early"), "commit;")
    w.await_states(submitted=5, waiting=1)
    assert read_signals(w, "early") == [1, 2, 3]
    w.cluster.ctl("outbox", "skip", "shop", *w.list_rows(), *WHO, check=True)
    end_process(w, "early", 3)
    w.await_states()
    w.run(insert_process(w, "start", "early", input="another"))
    w.await_states(parked=1)
    assert "EXISTS: early exists with other content" in "".join(row["lastError"] for row in w.list_rows().values())
    w.run(insert_process(w, "signal", "early", value=4, harmless=True))  # that start does not hold its key
    until(lambda: read_signals(w, "early") == [1, 2, 3, 4], "the signal arrives")
    w.await_states(parked=1)
    w.cluster.ctl("outbox", "skip", "shop", *w.list_rows(), *WHO, check=True)
    w.run(insert_process(w, "cancel", "early"))
    w.await_states()
    assert w.cluster.call("GET", "/process/early")["outcome"] == "HEURISTIC"
    w.cluster.ctl("txn", "settle", "early", "--decision", "reviewed", *WHO, check=True)

    w.database.execute(insert_process(w, "start", "quick"))  # nobody notifies the leader
    assert until(lambda: (code := request_process(w, "cancel", "quick")) != "BUSY" and code, "its row is read") == "OK"
    assert request_process(w, "cancel", "unknown") == "TXN_NOT_FOUND"
    w.run(insert_process(w, "start", "wrong", signingKey="short"), insert_process(w, "signal", "wrong"),
          insert_process(w, "start", "keyed").replace("process:keyed", "process:other"))
    w.await_states(parked=2, held=1)
    assert request_process(w, "signal", "wrong", name="paid") == "BUSY"
    assert any("ordering_key" in row["lastError"] for row in w.list_rows().values())
    w.run("delete from assent_outbox;")


def check_unread_start(w):
    w.database.execute(insert_process(w, "start", "unread"))  # nobody notifies the leader
    status, text = w.cluster.nodes[0].request("GET", "/api/v1/process/unread")
    assert status == 200 or "BUSY" in text, text
    assert "TXN_NOT_FOUND" in w.cluster.nodes[0].request("GET", "/api/v1/process/unknown")[1]
    w.run(insert_process(w, "start", "invalid", signingKey="short"))
    w.await_states(submitted=1, parked=1)
    assert "its outbox row is parked" in w.cluster.nodes[0].request("GET", "/api/v1/process/invalid")[1]
    w.run("delete from assent_outbox where state = 'parked';")
    end_process(w, "unread")
    w.await_states()


def check_late_signals(w):
    """An old signal neither waits for ever nor reaches a later process."""
    def backdate(process, days):
        return (f"update assent_outbox set created_at = created_at - interval '{days}' day "
                f"where ordering_key = 'process:{process}';")

    w.run(insert_process(w, "signal", "forgotten"), insert_process(w, "signal", "slow", value=1),
          insert_process(w, "start", "slow"))
    w.await_states(submitted=2, waiting=1)
    w.run(backdate("forgotten", 1))
    w.await_states(submitted=2, parked=1)
    w.run(insert_process(w, "start", "forgotten"), "begin;", insert_process(w, "signal", "slow", value=2),
          backdate("slow", 5), "commit;")
    w.await_states(submitted=3, parked=2)
    assert all("has passed its retention" in row["lastError"] for row in w.list_rows().values())
    assert (read_signals(w, "forgotten"), read_signals(w, "slow")) == ([], [1])
    w.run("delete from assent_outbox where state = 'parked';")
    end_process(w, "forgotten")
    end_process(w, "slow", 1)
    w.await_states()


def check_restored_processes(w):
    """A start that may have run is in doubt, and each signal is there once."""
    backup = w.cluster.folder / "processes"
    w.run(insert_process(w, "start", "kept"), insert_process(w, "signal", "kept", value=1))
    w.await_states(submitted=2)
    w.cluster.ctl("snapshot", "save", str(backup), check=True)
    w.run(insert_process(w, "signal", "kept", value=2), insert_process(w, "start", "gone"),
          insert_process(w, "signal", "gone", value=3))
    w.await_states(submitted=5)
    w.cluster.nodes[0].stop()
    original = w.cluster
    with Cluster(w.build, backup=backup) as w.cluster:
        w.await_states(submitted=2, waiting=2, held=1)
        in_doubt = w.cluster.call("GET", "/transactions?outcome=IN_DOUBT")["transactions"]
        assert {t["xid"] for t in in_doubt} == {"kept", "gone"}, in_doubt
        for process in "kept", "gone":
            w.cluster.ctl("txn", "settle", process, "--decision", "continue", *WHO, check=True)
        w.await_states(submitted=5)
        assert (read_signals(w, "kept"), read_signals(w, "gone")) == ([1, 2], [3])
    w.cluster = original
    w.cluster.start()
    until(lambda: w.cluster.ctl("outbox", "claim", "shop").returncode == 0, "the original has the table again")
    w.await_states(submitted=5)
    end_process(w, "kept", 2)
    end_process(w, "gone", 1)
    w.await_states()


def check_reused_xid(w):
    with w.hold(w.insert("/open", 1, xid="order0"), "rollback"):  # marking waits for no sender of a neighbouring key
        w.run("begin;", insert_saga(w, "order"), insert_saga(w, "order1"), "commit;")
        w.await_states(submitted=2)
    acknowledge(w, "order")
    acknowledge(w, "order1")
    w.await_states()
    w.run(insert_saga(w, "order"))
    w.await_states(parked=1)
    assert "EXISTS: order is the xid of an earlier transaction" in w.list_rows()["order"]["lastError"]
    assert count_calls(w, "/charge/order") == 1
    w.cluster.ctl("outbox", "skip", "shop", "order", *WHO, check=True)


def check_quota(w):
    """A refused start waits without its mark, for any time, and holds only the rows of its own key."""
    w.run(insert_process(w, "start", "occupant"))
    w.await_states(submitted=1)
    w.cluster.ctl("quota", "set", "openTransactions=1", check=True)
    w.run("begin;", insert_saga(w, "late"), insert_saga(w, "later"),
          *(insert_process(w, "start", f"queued{i}") for i in range(20)),
          insert_process(w, "signal", "occupant", value=1), w.insert("/news", 1), "commit;")
    w.expect("/news", 1)
    w.await_states(submitted=2, waiting=22)
    assert read_row(w, "late") == read_row(w, "later") == "waiting"
    end_process(w, "occupant", 1)
    w.await_states(submitted=1, waiting=21)
    w.cluster.ctl("quota", "remove", check=True)
    w.await_states(submitted=22)
    for i in range(20):
        end_process(w, f"queued{i}")
    await_charge(w, "late")
    await_charge(w, "later")
    end_sagas(w)


def check_restore(w):
    """Only the rows that the lost cluster may have started are in doubt, and none of them is parked."""
    backup = w.cluster.folder / "backup"
    w.run(insert_saga(w, "saved"))
    w.await_states(submitted=1)
    w.cluster.ctl("snapshot", "save", str(backup), check=True)
    for xid in "parent", "undecided":
        w.cluster.call("POST", "/transaction/begin", {"xid": xid, "timeoutMs": 0})
    w.cluster.call("POST", "/transaction/commit", {"xid": "parent"})
    refund = {"actionUrl": f"{w.receiver.url}/book", "compensateUrl": f"{w.receiver.url}/refund"}
    w.run(insert_saga(w, "lost", refund, parent="parent"), insert_saga(w, "refused", {"actionUrl": "kafka://none/t"}),
          insert_saga(w, "waiting", parent="undecided"))
    w.await_states(submitted=2, parked=1, waiting=1)
    assert (read_row(w, "refused"), read_row(w, "waiting")) == ("parked", "waiting")
    w.run("delete from assent_outbox where xid in ('refused', 'waiting');")
    w.cluster.call("POST", "/transaction/rollback", {"xid": "undecided"})
    w.run("alter table assent_outbox add constraint stays check (xid <> 'unrecorded' or state = 'ready');",
          insert_saga(w, "unrecorded"))
    for xid in "saved", "lost", "unrecorded":
        await_charge(w, xid)
    w.cluster.nodes[0].stop()
    w.database.execute("alter table assent_outbox drop constraint stays;" + insert_saga(w, "new"))
    original = w.cluster
    with Cluster(w.build, backup=backup) as w.cluster:
        w.await_states(submitted=4)
        in_doubt = w.cluster.call("GET", "/transactions?outcome=IN_DOUBT")["transactions"]
        assert {t["xid"] for t in in_doubt} == {"saved", "lost", "unrecorded"}, in_doubt
        await_charge(w, "new")
        assert count_calls(w, "/charge/lost") == count_calls(w, "/charge/unrecorded") == 1
        w.cluster.ctl("txn", "settle", "lost", "--decision", "rollback", *WHO, check=True)
        for xid in "saved", "unrecorded":
            w.cluster.ctl("txn", "settle", xid, "--decision", "continue", *WHO, check=True)
        for xid in "saved", "unrecorded", "new":
            acknowledge(w, xid)
        w.await_states()
        assert count_calls(w, "/refund") == 1
        flagged = w.cluster.call("GET", "/transactions?outcome=UNVERIFIED")["transactions"]
        assert {t["xid"] for t in flagged} == {"saved", "lost", "unrecorded"}, flagged
    w.cluster = original
    w.cluster.start()
    until(lambda: w.cluster.ctl("outbox", "claim", "shop").returncode == 0, "the original has the table again")
    end_sagas(w)


def check_waiting_sagas(w):
    """Their rows fill three pages of the sweep, and sagas on the second one keep ending."""
    def is_deleted():
        acknowledge(w, f"w{next(numbers)}")
        return read_row(w, "behind") == ""

    if not w.is_postgresql:
        return
    plan = json.dumps({"steps": [{"branch": "paid", "acknowledgeMs": 3600000}]})
    w.run(f"insert into assent_outbox (xid, url, payload) select 'w' || i, 'saga:', '{plan}' from generate_series(1, 4600) i;")
    w.await_states(submitted=4600)
    numbers = itertools.cycle(range(3000, 1500, -1))
    w.run(w.insert("/behind", 1, "k", xid="behind"))
    until(is_deleted, "the delivered row is deleted")
    assert w.read_status("w1501") == "RUNNING", "it was deleted only when no more sagas ended"
    end_sagas(w)


def check_move(w):
    """The row that arrives while the namespace is closed starts its saga at the target, which has no doubt of it."""
    def is_closed():
        return "CLOSED" in json.dumps(source.call("GET", "/namespace/move"))

    source = w.cluster
    w.run(insert_saga(w, "before"))
    await_charge(w, "before")
    with Cluster(w.build) as target, ThreadPoolExecutor() as threads:
        target.call("PUT", "/resource/shop", w.database.resource)
        move = threads.submit(source.ctl, "namespace", "move", "", "--to", target.nodes[0].url, "--wait", "120", check=True)
        until(lambda: move.done() or is_closed(), "the namespace is closed")
        assert not move.done(), move.result()
        w.run(insert_saga(w, "during"))
        w.await_error("being moved")
        assert read_row(w, "during") == "ready"
        acknowledge(w, "before")
        move.result()
        w.cluster = target
        await_charge(w, "during")
        acknowledge(w, "during")
        w.await_states()
        assert count_calls(w, "/charge/before") == 1
    w.cluster = source


CHECKS = [check_process_rows, check_unread_start, check_late_signals, check_restored_processes, check_reused_xid,
          check_quota, check_restore, check_waiting_sagas, check_move]


def main(build, kind, *names):
    with Postgres() if kind == "postgresql" else MySql() as server, Cluster(build) as cluster:
        world = World(build, server, cluster)
        for check in CHECKS:
            if not names or check.__name__.removeprefix("check_") in names:
                check(world)
                print(check.__name__, flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
