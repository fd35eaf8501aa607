"""Situations with the runs of a process: its calls, its undoing, stops, changed code, messages, values and load."""
import concurrent.futures
import contextlib
import dataclasses
import http.client
import threading
import time

from processes import PATIENCE_S, until
from proxy import Response, change_headers
from scripts import (
    CALLBACK_PATH,
    GIVE_UP,
    REFUSE,
    THROW,
    await_error,
    await_process,
    await_waiting,
    call,
    call_step,
    cancel_process,
    change_callbacks,
    check_process,
    expire_calls,
    find_runs,
    intercept_advance,
    intercept_runs,
    list_advances,
    make_error,
    read_process,
    send_command,
    signal_process,
    sleep,
    start_process,
    take_exit,
    wait,
)
from services import draw_id
from situations import ALL, ALONE, PAIRED, add_to, check, list_undone, step
from uplinks import CONNECTIONS

RUN_S = 3  # after which a run begins no call
FORBIDDEN = make_error(403, "FORBIDDEN", "the token may not do this")


def read_status(shop, id, **more):
    """The library's view."""
    view = send_command(shop, {"do": "status", "xid": id, **more}).json()
    return view["status"], view.get("result"), view["position"]


@add_to(ALONE)
def a_process_shows_its_progress_and_confirms_at_its_end(shop, id):
    start_process(shop, id, call("first", step("book", id), step("hold", id)), wait("approval"), call("second"))
    view = await_waiting(shop, id, 1)
    check((view["name"], view["version"], view["current"]["name"]), ("script", 1, "approval"))
    check(read_status(shop, id), ("ACTIVE", None, 1))
    check(shop.read_events(id), ["call:first", "book", "hold"])
    signal_process(shop, id, "approval", text := 'é "<\\\N{PACKAGE}')
    check(read_status(shop, id, waitMs=30_000), ("COMMITTED", ["done:first", text, "done:second"], 3))
    check(shop.read_events(id), ["call:first", "book", "hold", "call:second", "confirm"])


@add_to(ALONE, in_stacks=False)
def a_process_of_three_calls_needs_one_run_and_four_requests(shop, _):
    """A run that is slow ends early, so this takes the first process whose run was not."""
    def run_quickly():
        id, began = draw_id(), time.monotonic()
        start_process(shop, id, call("first"), call("second"), call("first"))
        check_process(shop, id, "COMMITTED", ["done:first", "done:second", "done:first"])
        return time.monotonic() - began < RUN_S and id

    id = until(run_quickly, "a process ends within the time of one run")
    until(lambda: find_runs(shop, id), "the run responds")
    advances = list_advances(shop, id)
    check((len(find_runs(shop, id)), [advance["position"] for advance in advances]), (1, [0, 1, 2, 3]))
    xids = [advance["call"]["xid"].encode() for advance in advances[:3]]
    check([request for request, _ in shop.uplink.find("/transaction/") if any(xid in request.body for xid in xids)], [])


@add_to(ALONE)
def a_process_that_refuses_is_undone_in_reverse_order(shop, id):
    start_process(shop, id, call("first", step("book", id), step("charge", id)), wait("paid"), call("second", step("hold", id)),
                  GIVE_UP)
    signal_process(shop, id, "paid", "card")
    view = check_process(shop, id, "ROLLED_BACK", None, ["call:first", "book", "charge", "call:second", "hold", "cancel",
                                                         "refund:card", "refund:true", f"unbook:{id.upper()}", "unstart"])
    assert "the process was told to refuse" in view["reason"], view


@add_to(ALONE)
def a_process_sees_a_refusal_after_its_compensation(shop, id):
    start_process(shop, id, call("first", step("book", id), REFUSE, catch=True), call("second", step("charge", id)))
    start_process(shop, uncaught := draw_id(), call("first", step("book", uncaught)), call("second", REFUSE), call("first"))
    view = check_process(shop, id, "COMMITTED", ["failed", "done:second"], [*list_undone(id), "call:second", "charge"])
    check([view["journal"][0][name] for name in ("kind", "name", "outcome", "refused")], ["call", "first", "failure", True])
    check_process(shop, uncaught, "ROLLED_BACK", None, ["call:first", *list_undone(uncaught), "unstart"])


@add_to(ALONE)
def concurrent_runs_and_undos_of_a_process_have_one_effect(shop, id):
    def send_copies(request):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            return list(pool.map(shop.gateway.forward, [request] * 3))[0]

    with shop.gateway.intercept(CALLBACK_PATH, send_copies, ALL):
        start_process(shop, id, call("first", step("book", id)), wait("paid"), call("second"), GIVE_UP)
        signal_process(shop, id, "paid", "card")
        check_process(shop, id, "ROLLED_BACK", None,
                      ["call:first", "book", "call:second", "refund:card", f"unbook:{id.upper()}", "unstart"])


@add_to(ALONE, in_stacks=False)
def a_stale_run_of_a_process_has_no_effect(shop, id):
    """The first callback arrives again during the first call, while the process waits, and after its end."""
    runs, statuses = [], []

    def repeat_first_run():
        statuses.append(shop.gateway.forward(runs[0]).status)

    with (intercept_runs(shop, id, lambda request: runs.append(request) or shop.gateway.forward(request), 1),
          shop.world.open_hook(repeat_first_run) as hook):
        start_process(shop, id, call("first", step("book", id), hook), wait("approval"), call("second"))
        await_waiting(shop, id, 1)
    repeat_first_run()
    signal_process(shop, id, "approval", "yes")
    check_process(shop, id, "COMMITTED", ["done:first", "yes", "done:second"])
    repeat_first_run()
    check((statuses, shop.read_events(id)), ([200] * 3, ["call:first", "book", "call:second"]))


@add_to(ALONE, in_stacks=False)
def a_changed_callback_of_a_process_is_refused(shop, id):
    statuses = []

    def send_changed(request):
        changed = [change_headers(request, {"assent-op": "compensate"}), change_headers(request, {"assent-xid": draw_id()}),
                   change_headers(request, {"assent-signature": None}),
                   dataclasses.replace(request, body=request.body.replace(b"first", b"second"))]
        statuses.extend(shop.gateway.forward(one).status for one in changed)
        return shop.gateway.forward(request)

    with intercept_runs(shop, id, send_changed, 1):
        start_process(shop, id, call("first"))
        check_process(shop, id, "COMMITTED", ["done:first"], ["call:first"])
    check(statuses, [401] * 4)


@add_to(ALONE, in_stacks=False)
def lost_responses_of_the_cluster_do_not_change_a_process(shop, id):
    keys = set()

    def lose_first_response(request):
        response, is_first = shop.uplink.forward(request), request.headers["idempotency-key"] not in keys
        keys.add(request.headers["idempotency-key"])
        return None if is_first else response

    with shop.uplink.intercept("/process/", lose_first_response, ALL, lambda request: id.encode() in request.body):
        start_process(shop, id, call("first", step("book", id)), wait("paid"), call("second", REFUSE, catch=True))
        signal_process(shop, id, "paid", "card")
        check_process(shop, id, "COMMITTED", ["done:first", "card", "failed"], ["call:first", "book"])


@add_to(ALONE)
def the_query_gives_a_process_the_result_of_a_committed_call(shop, id):
    """The function catches failures, and must not see this one."""
    with intercept_advance(shop, id, "committed", lambda request: FORBIDDEN):
        start_process(shop, id, call("first", step("book", id), catch=True), call("second", catch=True))
        until(lambda: find_runs(shop, id), "the run stops")
    expire_calls(shop, id)
    check_process(shop, id, "COMMITTED", ["done:first", "done:second"], ["call:first", "book", "call:second"])


@add_to(ALONE)
def a_process_repeats_a_call_that_its_query_has_barred(shop, id):
    def expire():
        expire_calls(shop, id)
        until(lambda: shop.read_events(id) == list_undone(id), "the step is compensated")

    with shop.world.open_hook(expire) as hook:
        start_process(shop, id, call("first", step("book", id), hook, catch=True))
        check_process(shop, id, "COMMITTED", ["done:first"], [*list_undone(id), "call:first", "book"])


@add_to(ALONE, in_stacks=False)
def a_process_cannot_swallow_its_stop(shop, id):
    start_process(shop, id, wait("paid", swallow=True), call("first", swallow=True), sleep(untilMs=1, swallow=True))
    start_process(shop, refused := draw_id(), call("first", REFUSE, swallow=True), call("second"))
    until(lambda: find_runs(shop, id), "the run stops")
    check([advance["position"] for advance in list_advances(shop, id)], [0] * len(list_advances(shop, id)))
    check((await_waiting(shop, id, 0)["status"], shop.read_events(id)), ("ACTIVE", []))
    signal_process(shop, id, "paid", "card")
    check_process(shop, id, "COMMITTED", ["card", "done:first", "slept"], ["call:first"])
    check_process(shop, refused, "COMMITTED", ["swallowed", "done:second"], ["call:second"])


@add_to(ALONE, in_stacks=False)
def a_long_call_of_a_process_outlives_its_callback_and_ends_the_run(shop, id):
    link, is_calling = http.client.HTTPConnection("127.0.0.1", shop.port), threading.Event()

    def hang_up(request):
        with contextlib.closing(link):
            link.request(request.method, request.path, request.body, request.headers)
            is_calling.wait(PATIENCE_S)
        return Response(504)

    def outlast_run():
        is_calling.set()
        time.sleep(RUN_S)

    with intercept_runs(shop, id, hang_up, 1), shop.world.open_hook(outlast_run) as hook:
        start_process(shop, id, call("first", hook, step("book", id)), call("second"))
        check_process(shop, id, "COMMITTED", ["done:first", "done:second"], ["call:first", "book", "call:second"])
    check([[name for name in ("committed", "call", "end") if advance.get(name) is not None]
           for advance in list_advances(shop, id)][:3], [["call"], ["committed"], ["call"]])


@add_to(ALONE, in_stacks=False)
def code_that_does_not_fit_stops_a_process_and_loses_nothing(shop, _):
    def change_script(id, *script):
        return {"input": {"id": id, "script": script}}

    first, last = call("first"), wait("paid")
    changes = [lambda id: change_script(id, first, call("first", catch=True), last),
               lambda id: change_script(id, first, wait("approval", catch=True), last),
               lambda id: change_script(id, first), lambda id: change_script(id, first, THROW),
               lambda id: {"name": "renamed"}]
    ids = [draw_id() for _ in changes]
    for id in ids:
        start_process(shop, id, first, call("second"), last)
    with contextlib.ExitStack() as deployment:
        for id, change in zip(ids, changes, strict=True):
            await_waiting(shop, id, 2)
            deployment.enter_context(change_callbacks(shop, id, **change(id)))
            signal_process(shop, id, "paid", "card")
        views = [await_process(shop, id, lambda view: view.get("error"), "stops") for id in ids]
    for view, cause in zip(views, ["1"] * 4 + ["renamed"], strict=True):
        assert (view["status"], len(view["journal"])) == ("ACTIVE", 3) and cause in str(view["error"]), view
    for id in ids:
        check_process(shop, id, "COMMITTED", ["done:first", "done:second", "card"], ["call:first", "call:second"])


@add_to(ALONE, is_exclusive=True)
def the_message_of_a_step_leaves_when_its_call_commits(shop, id):
    """All have the same key, so the last one shows that those of the refused call have not left.

    Another service's message of that key would make the compensation's leave."""
    def list_events(name):
        return [request.json()["event"] for request, _ in outside.find(f"/{name}/{id}")]

    def send(name, **more):
        return {"send": f"{outside.url}/{name}/{id}", **more}

    outside = shop.world.outside
    start_process(shop, id, call("first", step("book", id, **send("refused")), REFUSE, catch=True),
                  call("first", step("book", id, **send("plain", unkeyed=True))),
                  call_step("second", step("book", id, **send("keyed"))),
                  call("second", step("send", id, url=f"{outside.url}/own/{id}")), wait("approval"))
    until(lambda: list_events("own") and list_events("plain"), "the messages arrive while the process waits")
    check([list_events(name) for name in ("refused", "plain", "keyed")], [[], ["book"], ["book"]])
    cancel_process(shop, id)
    check_process(shop, id, "ROLLED_BACK")
    until(lambda: list_events("plain") == list_events("keyed") == list_undone(id), "the compensations' messages arrive")


@add_to(ALONE, in_stacks=False)
def any_text_comes_back_to_a_process(shop, id):
    """The second call's result also comes through the query."""
    text = "the code is assent-sealed:1: \N{PACKAGE}"
    with intercept_advance(shop, id, "end", lambda request: FORBIDDEN):
        start_process(shop, id, wait("approval"), call("first", result=text), call("second", result=text))
        signal_process(shop, id, "approval", text)
        until(lambda: any(advance.get("end") for advance in list_advances(shop, id)), "the function returns")
    expire_calls(shop, id)
    check_process(shop, id, "COMMITTED", [text] * 3, ["call:first", "call:second"])


@add_to(ALONE, in_stacks=False)
def a_stored_field_that_the_type_lacks_stops_a_process_unless_it_is_removed(shop, id):
    def add_field(op, name):
        return change_callbacks(shop, id, op, input={"id": id, "script": script, name: 1})

    script = [call("first"), wait("approval")]
    with add_field("callback", "surplus"):
        start_process(shop, id, *script)
        check(await_error(shop, id, "surplus")["journal"], [])
    with add_field("callback", "retired"):
        await_waiting(shop, id, 1)
    with add_field("compensate", "surplus"):
        cancel_process(shop, id)
        await_error(shop, id, "the undo of the start", "surplus")
    with add_field("compensate", "retired"):
        check_process(shop, id, "ROLLED_BACK", None, ["call:first", "unstart"])


@add_to(ALONE, in_stacks=False)
def runs_without_a_connection_wait_in_the_cluster(shop, _):
    def list_calls(id):
        return [advance for advance in list_advances(shop, id) if advance.get("call")]

    ids, released = [draw_id() for _ in range(CONNECTIONS + 1)], threading.Event()
    with shop.world.open_hook(lambda: released.wait(PATIENCE_S), len(ids)) as hook:
        try:
            for id in ids:
                start_process(shop, id, call("first", hook))
            late = until(lambda: next((id for id in ids for _, response in find_runs(shop, id)
                                       if response and response.status == 429), None), "a run is turned away")
            check((list_calls(late), read_process(shop, late)["failures"]), ([], 0))
        finally:
            released.set()
        for id in ids:
            check_process(shop, id, "COMMITTED", ["done:first"], ["call:first"])
    check([len(list_calls(id)) for id in ids], [1] * len(ids))


@add_to(ALONE, in_stacks=False)
def a_process_that_an_operator_has_finished_has_no_result(shop, id):
    start_process(shop, id, call("first", step("hold", id)), wait("approval"))
    await_waiting(shop, id, 1)
    take_exit(shop, id, "finish", 1)
    check_process(shop, id, "COMMITTED", None, ["call:first", "hold", "confirm"])
    check(read_status(shop, id), ("COMMITTED", None, 1))


@add_to(PAIRED)
def the_undo_of_a_process_calls_the_step_of_another_service(shop, stock, id):
    """Its first attempt fails after that step."""
    with shop.gateway.intercept(f"/work?{id}", lambda request: Response(500)):
        start_process(shop, id, GIVE_UP,
                      undoActions=[stock.make_call(step("hold", held := draw_id())), shop.make_call(query=f"?{id}")])
        check_process(shop, id, "ROLLED_BACK", None, ["unstart"])
    until(lambda: sorted(stock.read_events(held)) == ["cancel", "confirm", "hold", "hold"], "one of the two steps stands")


@add_to(PAIRED)
def a_process_confirms_and_undoes_the_steps_of_another_service(shop, stock, id):
    held, refused, cancelled, booked = (draw_id() for _ in range(4))
    start_process(shop, id, call("first", stock.make_call(step("book", refused)), REFUSE, catch=True),
                  call("second", stock.make_call(step("hold", held))), wait("paid"))
    start_process(shop, cancelled, call("first", stock.make_call(step("book", booked))),
                  call("second", stock.make_call(shop.make_call(step("charge", cancelled)))), wait("paid"))
    for one in id, cancelled:
        await_waiting(shop, one, 2)
    check([stock.read_events(one) for one in (refused, held, booked)], [list_undone(refused), ["hold"], ["book"]])
    signal_process(stock, id, "paid", "card")
    cancel_process(stock, cancelled)
    check_process(shop, id, "COMMITTED", ["failed", "done:second", "card"], ["call:second"])
    check_process(shop, cancelled, "ROLLED_BACK", None, ["call:first", "call:second", "charge", "refund:true", "unstart"])
    check([stock.read_events(one) for one in (held, booked)], [["hold", "confirm"], list_undone(booked)])
