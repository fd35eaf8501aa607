"""Situations in which a process takes over steps, commits, restarts or waits for several signals, and in which
the application lists and checks its processes."""
import contextlib
import dataclasses
import json
import time

from processes import until
from proxy import Request, send
from scripts import (
    GIVE_UP,
    THROW,
    await_error,
    await_process,
    await_waiting,
    call,
    call_step,
    cancel_process,
    check_process,
    find_runs,
    list_advances,
    make_cancel,
    make_row,
    make_start,
    read_process,
    signal_process,
    sleep,
    start_process,
    take_exit,
    wait,
)
from services import draw_id
from situations import ALL, ALONE, FAIL, PAIRED, add_to, check, has_postgresql, list_undone, outdate_snapshot, step

COMMIT, COMMIT_IRREVOCABLY = {"op": "commit"}, {"op": "commit", "cancellable": False}


def restart(*script):
    return {"op": "restart", "script": script}


def wait_any(*names, **more):
    return {"op": "waitAny", "names": names, **more}


def take_steps(id, *script):
    return make_row(make_start(id, *script)) | {"takeSteps": True}


def read_list(shop, path):
    response = send(shop.port, Request("GET", path, {}, b""))
    assert response and response.status == 200, response
    return response.json()


# ---- the steps of the starting transaction ----

@add_to(PAIRED)
def a_process_takes_over_steps_and_undoes_them_before_its_start(shop, stock, id):
    booked, held = draw_id(), draw_id()
    check(shop.order(id, stock.make_call(step("book", booked)), take_steps(id, wait("approval"), GIVE_UP), step("hold", held)),
          "committed")
    await_waiting(shop, id, 0)
    check(shop.world.read_state(held)["status"], "PREPARING")
    signal_process(shop, id, "approval", "yes")
    check_process(shop, id, "ROLLED_BACK", None, ["order", "unstart"])
    check((stock.read_events(booked), shop.read_events(held)), (list_undone(booked), ["hold", "cancel"]))


@add_to(ALONE)
def a_process_takes_over_steps_and_confirms_them_at_its_commit(shop, id):
    """The order does not wait for the confirm."""
    began = time.monotonic()
    check(shop.order(id, step("hold", id), take_steps(id, wait("approval"), COMMIT, GIVE_UP)), "committed")
    assert time.monotonic() - began < 8, "the caller has waited for a confirm"
    await_waiting(shop, id, 0)
    check(shop.read_events(id), ["order", "hold"])
    signal_process(shop, id, "approval", "yes")
    check_process(shop, id, "ROLLED_BACK", None, ["order", "hold", "confirm"])


@add_to(ALONE)
def a_process_takes_over_nothing_unless_its_start_asks_and_commits(shop, id):
    empty, failed, dropped = draw_id(), draw_id(), draw_id()
    check(shop.order(id, step("book", id), make_row(make_start(id, GIVE_UP))), "committed")
    check_process(shop, id, "ROLLED_BACK", None, ["order", "book", "unstart"])
    check(shop.order(empty, take_steps(empty, GIVE_UP)), "committed")
    check_process(shop, empty, "ROLLED_BACK", None, ["order", "unstart"])
    check(shop.order(failed, step("book", failed), take_steps(failed), FAIL), "rolled back")
    check(shop.world.await_end(failed), "ROLLED_BACK")
    check(shop.order(dropped, take_steps(dropped), take_steps(draw_id())), "rolled back")
    check(shop.order(dropped, step("hold", dropped), {"do": "savepoint", "actions": [take_steps(dropped)]}), "committed")
    check(shop.world.await_end(dropped), "COMMITTED")
    check((read_process(shop, failed), read_process(shop, dropped)), ({}, {}))


@add_to(ALONE, when=lambda shop: not has_postgresql(shop))
def a_process_takes_over_steps_through_a_table_that_is_newer_than_the_snapshot(shop, id):
    with outdate_snapshot(shop) as outdate:
        check(shop.order(id, *outdate, step("hold", id), take_steps(id, GIVE_UP)), "committed")
    check_process(shop, id, "ROLLED_BACK", None, ["order", "hold", "cancel", "unstart"])
    dropped = draw_id()
    with outdate_snapshot(shop) as outdate:
        check(shop.order(dropped, *outdate, step("hold", dropped), {"do": "savepoint", "actions": [take_steps(dropped)]}),
              "committed")
    check((shop.world.await_end(dropped), read_process(shop, dropped)), ("COMMITTED", {}))


@add_to(ALONE, in_stacks=False)
def a_start_that_takes_over_steps_and_is_refused_flags_them(shop, id):
    start_process(shop, id, wait("approval"))
    check(shop.order(id, step("hold", id), take_steps(id, call("first"))), "committed")
    check(shop.world.await_end(id), "COMMITTED HEURISTIC")
    signal_process(shop, id, "approval", "yes")
    check_process(shop, id, "COMMITTED", ["yes"], ["order", "hold", "confirm"])


# ---- commits ----

@add_to(ALONE)
def an_undo_goes_back_only_to_the_last_commit_of_a_process(shop, id):
    later = draw_id()
    start_process(shop, id, call("first", step("hold", id)), wait("paid"), COMMIT, call("second", step("book", later)),
                  wait("paid"), COMMIT, wait("paid"), wait("approval"))
    for value in "one", "two", "three":
        signal_process(shop, id, "paid", value)
    await_waiting(shop, id, 7)
    cancel_process(shop, id)
    view = check_process(shop, id, "ROLLED_BACK")
    check(sorted(shop.read_events(id)), sorted(["call:first", "hold", "confirm", "call:second", "refund:three"]))
    check((shop.read_events(later), view["finalPositions"]), (["book"], 5))


@add_to(ALONE, in_stacks=False)
def an_irrevocable_commit_of_a_process_turns_a_failure_into_a_stop(shop, id):
    start_process(shop, id, call("first", step("book", id)), COMMIT_IRREVOCABLY, GIVE_UP)
    await_error(shop, id, "cannot go back", "told to refuse")
    check(shop.post("/process", make_cancel(id)).status, 422)
    check(shop.order(draw_id(), make_row(make_cancel(id))), "committed")
    await_process(shop, id, lambda view: view.get("outcome") == "HEURISTIC", "is flagged")
    take_exit(shop, id, "finish", 2)
    check_process(shop, id, "COMMITTED HEURISTIC", None, ["call:first", "book"])


# ---- restarts ----

@add_to(ALONE)
def a_restart_keeps_finished_work_and_unused_signals(shop, id):
    """Both periods have a call of one step at the same position."""
    period = [call_step("first", step("book", id)), wait("paid")]
    start_process(shop, id, wait("approval"), restart(*period, restart(*period, wait("approval"))))
    for value, signal_id in ("january", "1"), ("february", "2"):
        signal_process(shop, id, "paid", value, signalId=signal_id)
    signal_process(shop, id, "approval", "yes")
    await_process(shop, id, lambda view: view["restarts"] == 2 and (view.get("current") or {}).get("name") == "approval", "waits")
    signal_process(shop, id, "paid", "january again", signalId="1")
    cancel_process(shop, id)
    view = check_process(shop, id, "ROLLED_BACK", None, ["book", "book", "refund:february", f"unbook:{id.upper()}"])
    check((view["version"], len(view["journal"])), (1, 2))


@add_to(ALONE, in_stacks=False)
def a_run_from_before_a_restart_repeats_nothing(shop, id):
    start_process(shop, id, call("first"), restart(wait("approval")) | {"swallow": True}, call("second"))
    await_process(shop, id, lambda view: view["restarts"] and (view.get("current") or {}).get("kind") == "wait", "waits")
    first, _ = until(lambda: next((run for run in find_runs(shop, id) if len(run[0].json()["input"]["script"]) == 3
                                   and not run[0].json()["journal"]), None), "the first run ends")
    check(shop.gateway.forward(first).status, 200)
    signal_process(shop, id, "approval", "yes")
    check_process(shop, id, "COMMITTED", ["yes"], ["call:first"])


# ---- waits ----

@add_to(ALONE)
def a_wait_for_any_of_several_signals_takes_the_oldest(shop, id):
    either = wait_any("paid", "nudge")
    start_process(shop, id, wait("approval"), either, either, either, call("first"))
    for name in "nudge", "paid", "approval":
        signal_process(shop, id, name, "early")
    check(await_waiting(shop, id, 3)["current"]["names"], ["paid", "nudge"])
    signal_process(shop, id, "nudge", "late")
    check_process(shop, id, "COMMITTED", ["early", "nudge:early", "paid:early", "nudge:late", "done:first"])


@add_to(ALONE, in_stacks=False)
def a_wait_for_one_or_any_of_several_signals_ends_at_a_date(shop, id):
    date_ms = time.time_ns() // 1_000_000 + 1000
    start_process(shop, id, wait("paid", untilMs=date_ms, catch=True),
                  wait_any("paid", "nudge", untilMs=date_ms + 300, catch=True),
                  wait_any("paid", "nudge", timeoutMs=1, catch=True))
    view = check_process(shop, id, "COMMITTED", ["timeout"] * 3)
    assert view["journal"][0]["atMs"] >= date_ms and view["journal"][1]["atMs"] >= date_ms + 300, view
    check({advance["wait"].get("untilMs") for advance in list_advances(shop, id) if advance.get("wait")},
          {date_ms, date_ms + 300, None})


# ---- lists and the check of a deployment ----

@add_to(ALONE, in_stacks=False)
def an_application_lists_its_processes(shop, key):
    scripts = [[wait("approval")], [wait_any("paid", "approval")], [wait("paid")], []]
    ids = [draw_id() for _ in scripts]
    for id, script in zip(ids, scripts, strict=True):
        check(shop.order(id, make_row(make_start(id, *script)) | {"businessKey": key}), "committed")
        (await_waiting(shop, id, 0) if script else check_process(shop, id, "COMMITTED", []))
    for query, expected in ("", ids), ("&signal=approval", ids[:2]), ("&status=COMMITTED", ids[3:]):
        check(read_list(shop, f"/processes?businessKey={key}{query}"), expected)
    for id in ids[:3]:
        cancel_process(shop, id)


def change_view(shop, id, **fields):
    """The script is the function's code, so a view with another input stands for a deployment."""
    def respond(request):
        response = shop.uplink.forward(request)
        body = response.json()
        body["data"] |= fields
        return dataclasses.replace(response, body=json.dumps(body).encode())

    return shop.uplink.intercept(f"/process/{id}", respond, ALL)


@add_to(ALONE, in_stacks=False, is_exclusive=True)
def the_check_of_a_deployment_lists_what_would_stop_and_has_no_effect(shop, _):
    first, last = call("first"), wait("paid")
    fitting = [[first, COMMIT, last], [first, COMMIT, wait_any("nudge", "paid"), call("second")]]
    stopping = [[call("second"), COMMIT, last], [first], [first, restart()], [first, THROW], [first, COMMIT],
                [first, COMMIT, wait("approval")], [first, COMMIT, sleep(ms=1)], [first, COMMIT, call("second")]]
    scripts = {draw_id(): script for script in fitting + stopping}
    newer = draw_id()
    ids = [*scripts, newer]
    for id in ids:
        start_process(shop, id, first, COMMIT, last)
    with contextlib.ExitStack() as deployment:
        for id in ids:
            await_waiting(shop, id, 2)
            until(lambda id=id: any("wait" in advance for advance in list_advances(shop, id)), "the proxy records the wait")
            fields = {"input": {"id": id, "script": scripts[id]}} if id in scripts else {"version": 2}
            deployment.enter_context(change_view(shop, id, **fields))
        advances = [len(list_advances(shop, id)) for id in ids]
        found = {problem["id"]: problem["message"] for problem in read_list(shop, "/check-processes")}
    check([bool(found.get(id)) for id in ids], [False] * len(fitting) + [True] * (len(stopping) + 1))
    check([len(list_advances(shop, id)) for id in ids], advances)
    for id in ids:
        signal_process(shop, id, "paid", "card")
    for id in ids:
        check_process(shop, id, "COMMITTED", ["done:first", "committed", "card"], ["call:first"])
