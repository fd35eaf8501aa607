"""Situations with what reaches a process from outside: its start, signals, cancellations and the passing of time."""
import concurrent.futures
import time

from events import await_events
from processes import until
from scripts import (
    await_process,
    await_process_end,
    await_waiting,
    call,
    cancel_process,
    check_process,
    find_runs,
    intercept_advance,
    list_advances,
    make_cancel,
    make_row,
    make_signal,
    make_start,
    read_process,
    send_command,
    signal_process,
    sleep,
    start_process,
    wait,
    withhold_runs,
)
from services import draw_id
from situations import ALONE, FAIL, NEVER_MS, add_to, check, has_postgresql, list_undone, step
from uplinks import CONNECTIONS

TOO_LARGE = "x" * 65536  # with its quotes


def read_clock_ms():
    return time.time_ns() // 1_000_000


def write_rows(shop, *commands):
    check(shop.order(draw_id(), *map(make_row, commands)), "committed")


# ---- starts and rows ----

@add_to(ALONE)
def the_rows_of_a_process_commit_with_the_application(shop, id):
    absent, cancelled = draw_id(), draw_id()
    check(shop.order(absent, make_row(make_start(absent, call("first"))), FAIL), "rolled back")
    write_rows(shop, make_start(id, wait("paid"), wait("paid"), wait("paid")), make_signal(id, "paid", "one", signalId="1"),
               make_signal(id, "paid", "again", signalId="1"), make_signal(id, "paid", "two"))
    check(shop.order(absent, make_row(make_signal(id, "paid", "never")), make_row(make_cancel(id)), FAIL), "rolled back")
    write_rows(shop, make_signal(id, "paid", "three"), make_start(cancelled, wait("approval")),
               make_signal(cancelled, "paid", "card"), make_cancel(cancelled))
    check_process(shop, id, "COMMITTED", ["one", "two", "three"], [])
    check_process(shop, cancelled, "ROLLED_BACK", None, ["refund:card", "unstart"])
    check(read_process(shop, absent), {})
    check([request for request, _ in shop.uplink.find("/process/") if id.encode() in request.body
           and not request.path.endswith("/advance")], [])


@add_to(ALONE)
def a_process_starts_once_from_concurrent_requests_and_rows(shop, id):
    """Like a nightly job that every instance starts, with the date as its id.

    The last row's signal shows that the rows have been read."""
    start = make_start(id, call("first"), wait("approval"), wait("approval"))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        for started in [pool.submit(send, shop, start) for send in (send_command, write_rows) * 2]:
            started.result()
    for _ in range(2):
        write_rows(shop, make_start(id, call("second")), make_signal(id, "approval", "yes"))
    check_process(shop, id, "COMMITTED", ["done:first", "yes", "yes"])
    check(shop.post("/process", make_start(id, call("second"))).status, 422)
    check_process(shop, id, "COMMITTED", ["done:first", "yes", "yes"])
    check(shop.read_events(id), ["call:first"])


@add_to(ALONE, in_stacks=False)
def bad_input_for_a_process_is_refused_where_it_is_given(shop, id):
    def read_error(command):
        response = shop.post("/process", command)
        check(response.status, 422)
        return response.json()["error"]

    start_process(shop, id, wait("paid"))
    large = draw_id()
    for command, causes in ((make_signal(id, "unheard", "x"), ["unheard"]), (make_start(id + "x" * 107), ["120"]),
                            (make_signal(id, "paid", TOO_LARGE), ["64", "65536", "65,536"]),
                            (make_start(large, wait(TOO_LARGE)), ["64", "65536", "65,536"])):
        error = read_error(command)
        assert any(cause in error for cause in causes), error
        check(shop.order(id, make_row(command)), "rolled back")
    for command in make_signal(large, "paid", "card"), make_cancel(large):
        assert read_error(command)
    shop.world.call("POST", "/transaction/begin", {"xid": (taken := draw_id())})
    assert read_error(make_start(taken))
    shop.world.call("POST", "/transaction/rollback", {"xid": taken})
    signal_process(shop, id, "paid", "card")
    check_process(shop, id, "COMMITTED", ["card"], [])
    assert read_error(make_cancel(id))


# ---- signals and time ----

@add_to(ALONE)
def waiting_processes_hold_no_request_or_connection(shop, _):
    ids = [draw_id() for _ in range(CONNECTIONS + 1)]
    for id in ids:
        start_process(shop, id, call("first"), wait("paid", timeoutMs=NEVER_MS))
    for id in ids:
        await_waiting(shop, id, 1)
        until(lambda id=id: find_runs(shop, id), "the run responds")
    if has_postgresql(shop):
        until(lambda: shop.execute("select count(*) from pg_stat_activity where datname = current_database() "
                                   "and state = 'idle in transaction'") == "0", "no transaction is open")
    for id in ids:
        signal_process(shop, id, "paid", id)
    for id in ids:
        check_process(shop, id, "COMMITTED", ["done:first", id])


@add_to(ALONE)
def each_signal_of_a_process_is_used_once_or_undone(shop, id):
    """They are early, repeated, never read and late."""
    start_process(shop, id, wait("approval"), wait("paid"), wait("paid"))
    for value, signal_id in ("one", "1"), ("again", "1"), ("two", "2"), ("unread", "3"):
        signal_process(shop, id, "paid", value, signalId=signal_id)
    signal_process(shop, id, "approval", "yes", signalId="1")
    check_process(shop, id, "COMMITTED", ["yes", "one", "two"])
    await_events(shop, id, ["refund:unread"])
    for value, signal_id in ("again", "2"), ("late", "4"), ("again", "4"):
        signal_process(shop, id, "paid", value, signalId=signal_id)
    write_rows(shop, make_signal(id, "paid", "row"))
    await_events(shop, id, ["refund:unread", "refund:late", "refund:row"])
    check_process(shop, id, "COMMITTED", ["yes", "one", "two"])


@add_to(ALONE, in_stacks=False)
def what_a_process_can_neither_use_nor_undo_is_flagged(shop, id):
    late, cancelled = draw_id(), draw_id()
    start_process(shop, id, wait("paid"))
    signal_process(shop, id, "approval", "unread")
    signal_process(shop, id, "paid", "card")
    check_process(shop, id, "COMMITTED HEURISTIC", ["card"], [])
    for one in late, cancelled:
        start_process(shop, one)
        check_process(shop, one, "COMMITTED", [])
    signal_process(shop, late, "approval", "late")
    write_rows(shop, make_cancel(cancelled))
    for one in late, cancelled:
        await_process(shop, one, lambda view: view.get("outcome"), "is flagged")
        check_process(shop, one, "COMMITTED HEURISTIC", [], [])


@add_to(ALONE, in_stacks=False)
def a_harmless_signal_that_is_not_used_flags_nothing(shop, id):
    start_process(shop, id, wait("nudge"), wait("approval"))
    for value in "used", "unread":
        signal_process(shop, id, "nudge", value)
    signal_process(shop, id, "approval", "yes")
    check_process(shop, id, "COMMITTED", ["used", "yes"])
    write_rows(shop, make_signal(id, "nudge", "late"))
    view = await_process(shop, id, lambda view: len(view["signals"]) == 4, "gets the late signal")
    check(([signal["state"] for signal in view["signals"]], view.get("outcome")),
          (["USED", "DISCARDED", "USED", "DISCARDED"], None))


@add_to(ALONE, in_stacks=False)
def a_process_sleeps_and_sees_its_timeouts(shop, id):
    began, uncaught = read_clock_ms(), draw_id()
    start_process(shop, id, sleep(ms=200), sleep(untilMs=began + 600), wait("paid", timeoutMs=100, catch=True), call("first"))
    start_process(shop, uncaught, call("first", step("book", uncaught)), wait("paid", timeoutMs=100), call("second"))
    journal = check_process(shop, id, "COMMITTED", ["slept", "slept", "timeout", "done:first"], ["call:first"])["journal"]
    assert journal[0]["atMs"] >= began + 190 and journal[1]["atMs"] >= began + 600, (began, journal)
    check_process(shop, uncaught, "ROLLED_BACK", None, ["call:first", *list_undone(uncaught), "unstart"])


@add_to(ALONE, in_stacks=False)
def a_signal_wakes_a_process_whose_run_is_still_stopping(shop, id):
    def signal_before_response(request):
        response = shop.uplink.forward(request)
        signal_process(shop, id, "paid", "card")
        return response

    with intercept_advance(shop, id, "wait", signal_before_response):
        start_process(shop, id, wait("paid"))
        check_process(shop, id, "COMMITTED", ["card"], [])


@add_to(ALONE, in_stacks=False)
def a_signal_that_races_the_timeout_of_its_process_is_used_or_undone(shop, _):
    """It arrives just before the wait, just after the timeout, and at about the same time."""
    def signal_first(request):
        signal_process(shop, request.json()["xid"], "paid", "card")
        return shop.uplink.forward(request)

    def check_race(id):
        result = await_process_end(shop, id).get("result")
        assert result in (["card"], ["timeout"]), result
        await_events(shop, id, [] if result == ["card"] else ["refund:card"])
        check_process(shop, id, "COMMITTED", result)
        return result

    script = wait("paid", timeoutMs=100, catch=True)
    for member, result in ("wait", "card"), ("end", "timeout"):
        with intercept_advance(shop, id := draw_id(), member, signal_first):
            start_process(shop, id, script)
            check(check_race(id), [result])
    for delay_s in 0.09, 0.11:
        start_process(shop, id := draw_id(), script)
        time.sleep(delay_s)
        signal_process(shop, id, "paid", "card")
        check_race(id)


# ---- cancellations ----

@add_to(ALONE, in_stacks=False)
def a_signal_that_races_the_cancellation_of_its_process_is_undone(shop, _):
    """The cancellation comes first, at the same time, during the run that the signal has caused, and after that run."""
    def cancel_first(request):
        cancel_process(shop, request.json()["xid"])
        return shop.uplink.forward(request)

    first, together, during, after = ids = [draw_id() for _ in range(4)]
    for id in ids:
        start_process(shop, id, wait("paid"), sleep(ms=NEVER_MS))
    for id in ids:
        await_waiting(shop, id, 0)
    cancel_process(shop, first)
    signal_process(shop, first, "paid", "card")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(send_command, [shop] * 2, [make_signal(together, "paid", "card"), make_cancel(together)]))
    with intercept_advance(shop, during, "wait", cancel_first):
        signal_process(shop, during, "paid", "card")
        await_process_end(shop, during)
    signal_process(shop, after, "paid", "card")
    await_waiting(shop, after, 1)
    cancel_process(shop, after)
    for id in ids:
        until(lambda id=id: len(shop.read_events(id)) >= 2, "the signal and the start are undone")
        check_process(shop, id, "ROLLED_BACK")
        check(sorted(shop.read_events(id)), ["refund:card", "unstart"])


@add_to(ALONE)
def a_process_that_is_cancelled_before_its_first_run_is_undone(shop, id):
    with withhold_runs(shop, id) as runs:
        start_process(shop, id, call("first", step("book", id)))
        signal_process(shop, id, "paid", "card")
        until(lambda: runs, "the cluster tries a run")
        cancel_process(shop, id)
        check_process(shop, id, "ROLLED_BACK", None, ["refund:card", "unstart"])
    check((shop.gateway.forward(runs[0]).status, shop.read_events(id)), (200, ["refund:card", "unstart"]))


@add_to(ALONE)
def a_process_that_is_cancelled_during_a_call_bars_its_commit(shop, id):
    def cancel():
        cancel_process(shop, id)
        await_process_end(shop, id)

    with shop.world.open_hook(cancel) as hook:
        start_process(shop, id, call("first", step("charge", id)), call("second", step("book", id), hook, catch=True),
                      call("first"))
        until(lambda: any(advance.get("failed") for advance in list_advances(shop, id)), "the call fails")
    check_process(shop, id, "ROLLED_BACK", None, ["call:first", "charge", *list_undone(id), "refund:true", "unstart"])


@add_to(ALONE, in_stacks=False)
def a_process_that_is_cancelled_after_the_commit_of_a_call_undoes_it(shop, id):
    def cancel_first(request):
        cancel_process(shop, id)
        return shop.uplink.forward(request)

    with intercept_advance(shop, id, "committed", cancel_first):
        start_process(shop, id, call("first", step("book", id)), call("second", catch=True))
        until(lambda: find_runs(shop, id), "the run stops")
    check_process(shop, id, "ROLLED_BACK", None, ["call:first", *list_undone(id), "unstart"])


# ---- an outage ----

@add_to(ALONE, when=lambda shop: shop is shop.world.services[0], is_exclusive=True, in_stacks=False)
def processes_get_their_rows_and_meet_their_dates_after_an_outage(first, later):
    """All services share the outage.  A date that counted only the cluster's uptime would follow the later, short sleep."""
    world, date_ms = first.world, read_clock_ms() + 4000
    dated, started, cancelled = ({shop: draw_id() for shop in world.services} for _ in range(3))
    for shop in world.services:
        start_process(shop, dated[shop], sleep(untilMs=date_ms), wait("approval"))
        write_rows(shop, make_start(cancelled[shop], wait("paid")))
    for shop in world.services:
        await_process(shop, dated[shop], lambda view: view.get("current"), "waits")
    for node in world.cluster.nodes:
        node.kill()
    for shop in world.services:
        write_rows(shop, make_start(started[shop], wait("paid"), call("first")), make_signal(started[shop], "paid", "card"),
                   make_cancel(cancelled[shop]))
    until(lambda: read_clock_ms() > date_ms, "the date passes")
    world.cluster.start()
    until(lambda: first.post("/process", make_start(later, sleep(ms=1500))).status == 200, "the outage ends")
    for shop in world.services:
        assert await_waiting(shop, dated[shop], 1)["journal"][0]["atMs"] >= date_ms
        signal_process(shop, dated[shop], "approval", "yes")
        check_process(shop, dated[shop], "COMMITTED", ["slept", "yes"])
        check_process(shop, started[shop], "COMMITTED", ["card", "done:first"], ["call:first"])
        check_process(shop, cancelled[shop], "ROLLED_BACK", None, ["unstart"])
    woken_ms = check_process(first, later, "COMMITTED", ["slept"])["journal"][0]["atMs"]
    assert min(read_process(shop, dated[shop])["journal"][0]["atMs"] for shop in world.services) <= woken_ms
