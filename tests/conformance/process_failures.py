"""Situations that demand one outcome for each kind of failure in a process, and try the operator's exits."""
import time

from processes import until
from proxy import Response
from scripts import (
    GIVE_UP,
    REFUSE,
    THROW,
    act_on_process,
    await_error,
    await_process,
    await_waiting,
    call,
    cancel_process,
    change_callbacks,
    check_process,
    expire_calls,
    intercept_advance,
    list_advances,
    make_error,
    read_process,
    signal_process,
    sleep,
    start_process,
    take_exit,
    wait,
)
from services import draw_id
from situations import ALL, ALONE, FAIL, PAIRED, add_to, check, list_undone, step


def check_stop(shop, id, events, *words):
    """It is listed as failing with these words, and has lost nothing."""
    check((await_error(shop, id, *words)["status"], shop.read_events(id)), ("ACTIVE", events))
    check([one["xid"] for one in shop.world.call("GET", f"/transactions?failing=true&prefix={id}")["transactions"]], [id])


def count_attempts(shop, id):
    return sum(advance.get("call") is not None for advance in list_advances(shop, id))


# ---- decisions and stops ----

@add_to(ALONE, in_stacks=False)
def only_a_decision_undoes_a_process(shop, _):
    """The last one is cancelled."""
    decisions = [GIVE_UP, call("second", REFUSE), call("second", FAIL, retryMs=1), wait("paid", timeoutMs=1), wait("paid")]
    ids = [draw_id() for _ in decisions]
    for id, decision in zip(ids, decisions, strict=True):
        start_process(shop, id, call("first", step("book", id)), decision)
    await_waiting(shop, ids[-1], 1)
    cancel_process(shop, ids[-1])
    for id in ids:
        check_process(shop, id, "ROLLED_BACK", None, ["call:first", *list_undone(id), "unstart"])


@add_to(ALONE)
def any_other_error_stops_a_process_until_its_code_is_corrected(shop, id):
    script = [call("first", step("book", id)), wait("paid")]
    start_process(shop, id, *script, THROW)
    signal_process(shop, id, "paid", "card")
    check_stop(shop, id, ["call:first", "book"], "the process was told to throw")
    with change_callbacks(shop, id, input={"id": id, "script": script}):
        check_process(shop, id, "COMMITTED", ["done:first", "card"], ["call:first", "book"])


@add_to(ALONE, in_stacks=False)
def a_limit_of_its_journal_stops_a_process(shop, id):
    """A real journal takes too long to fill; faults.py does that."""
    def take_only_commit(request):
        shop.uplink.forward(request.with_fields(wait=None))
        return make_error(409, "LIMIT", "the journal is full")

    with intercept_advance(shop, id, "wait", take_only_commit, ALL):
        start_process(shop, id, call("first", step("book", id)), sleep(ms=1, swallow=True), call("second"))
        check_stop(shop, id, ["call:first", "book"], "the journal is full")
        take_exit(shop, id, "finish", 1)
    check_process(shop, id, "COMMITTED", None, ["call:first", "book"])


@add_to(ALONE, in_stacks=False)
def a_result_that_cannot_be_stored_stops_a_process(shop, id):
    """That of the process, and that of a call whose limit has passed."""
    start_process(shop, id, wait("approval"), wait("approval"))
    for _ in range(2):
        signal_process(shop, id, "approval", "x" * 40_000)
    start_process(shop, calling := draw_id(), call("first", resultBytes=65536, retryMs=1, catch=True))
    until(lambda: count_attempts(shop, calling) > 1, "the call is repeated")
    for one in id, calling:
        check_stop(shop, one, [], "result")
        cancel_process(shop, one)
        check_process(shop, one, "ROLLED_BACK", None, ["unstart"])


@add_to(ALONE, in_stacks=False)
def an_operator_discards_the_signal_that_has_stopped_a_process(shop, id):
    with change_callbacks(shop, id, input={"id": id, "script": [wait("paid"), THROW]}):
        start_process(shop, id, wait("paid"))
        signal_process(shop, id, "paid", "unreadable")
        check_stop(shop, id, [], "the process was told to throw")
        take_exit(shop, id, "discard-signal", 0)
        await_waiting(shop, id, 0)
    signal_process(shop, id, "paid", "card")
    check_process(shop, id, "COMMITTED HEURISTIC", ["card"], [])


@add_to(ALONE, in_stacks=False)
def an_instance_leaves_a_process_of_a_newer_version_alone(shop, id):
    with change_callbacks(shop, id, version=2):
        start_process(shop, id, call("first"), wait("approval"))
        check_stop(shop, id, [], "version 2", "version 1")
    with change_callbacks(shop, id, version=0):
        await_waiting(shop, id, 1)
    with change_callbacks(shop, id, "compensate", version=2):
        cancel_process(shop, id)
        await_error(shop, id, "version 2", "version 1")
        check(shop.read_events(id), ["call:first"])
    check_process(shop, id, "ROLLED_BACK", None, ["call:first", "unstart"])


# ---- refusals ----

def check_refusal(shop, id):
    entry = check_process(shop, id, "COMMITTED", ["failed"])["journal"][0]
    assert entry["refused"] and "the step was told to refuse" in entry["message"], entry
    check(count_attempts(shop, id), 1)


@add_to(ALONE)
def the_refusal_of_a_step_fails_its_call_at_once(shop, id):
    """Whatever the call makes of it."""
    ids = [draw_id() for _ in range(3)]
    caught = step("book", id, refuse=True, catch=True)
    for one, actions in zip(ids, ([step("book", id, refuse=True)], [caught], [caught, FAIL]), strict=True):
        start_process(shop, one, call("first", *actions, catch=True))
    for one in ids:
        check_refusal(shop, one)


@add_to(PAIRED)
def the_refusal_of_another_service_fails_a_call_at_once(shop, stock, id):
    """Also behind a gateway.  A step that only fails is repeated, although its status is the same."""
    chained, failing = draw_id(), draw_id()
    refusal = step("book", draw_id(), refuse=True)
    start_process(shop, id, call("first", step("book", id), stock.make_call(refusal), catch=True))
    start_process(shop, chained, call("first", stock.make_call(shop.make_call(refusal)), catch=True))
    start_process(shop, failing, call("first", stock.make_call(step("book", draw_id(), fail=True)), catch=True))
    for one in id, chained:
        check_refusal(shop, one)
    check(shop.read_events(id), list_undone(id))
    until(lambda: count_attempts(shop, failing) > 1, "the other call is repeated")
    cancel_process(shop, failing)
    check_process(shop, failing, "ROLLED_BACK")


@add_to(ALONE, in_stacks=False)
def the_refusal_of_a_call_counts_after_its_timeout(shop, id):
    """No further attempt opens before it, because the process is paused."""
    def expire():
        act_on_process(shop, id, "pause")
        expire_calls(shop, id)
        until(lambda: shop.read_events(id) == list_undone(id), "the step is compensated")

    with shop.world.open_hook(expire) as hook:
        start_process(shop, id, call("first", step("book", id), hook, REFUSE, catch=True))
        await_process(shop, id, lambda view: view["journal"], "records the refusal")
    act_on_process(shop, id, "resume")
    check(check_process(shop, id, "COMMITTED", ["failed"], list_undone(id))["journal"][0]["refused"], True)


# ---- repetitions ----

@add_to(ALONE, in_stacks=False)
def a_process_repeats_a_failed_call_up_to_its_limit(shop, id):
    with shop.gateway.intercept(f"/work?{id}", lambda request: Response(500)):
        start_process(shop, id, call("first", step("book", id), shop.make_call(query=f"?{id}"), catch=True))
        start_process(shop, limited := draw_id(), call("first", FAIL, retryMs=1, catch=True), call("second"))
        check_process(shop, id, "COMMITTED", ["done:first"], [*list_undone(id), "call:first", "book"])
    view = check_process(shop, limited, "COMMITTED", ["failed", "done:second"], ["call:second"])
    assert view["journal"][0]["message"] and not view["journal"][0].get("refused"), view


@add_to(ALONE, in_stacks=False)
def a_call_without_a_limit_is_repeated_until_an_operator_fails_it(shop, id):
    """After three attempts whose step had to be compensated, the pause is an hour."""
    def pauses_long(view):
        return view.get("current", {}).get("nextAttemptMs", 0) > (time.time() + 1800) * 1000

    start_process(shop, id, call("first", step("book", id), FAIL, catch=True), call("second"))
    check(await_process(shop, id, pauses_long, "pauses for an hour")["current"]["attempts"], 3)
    check_stop(shop, id, list_undone(id) * 3)
    check([advance["call"].get("retryMs") for advance in list_advances(shop, id) if advance.get("call")], [None] * 3)
    take_exit(shop, id, "fail-call", 0)
    check_process(shop, id, "COMMITTED", ["failed", "done:second"], [*list_undone(id) * 3, "call:second"])


@add_to(ALONE, in_stacks=False)
def a_process_with_a_flagged_attempt_waits_for_an_operator(shop, id):
    """A service has responded without joining, so its work may stand."""
    with shop.gateway.intercept(f"/work?{id}", lambda request: Response(200)):
        start_process(shop, id, call("first", shop.make_call(query=f"?{id}"), catch=True))
        view = await_process(shop, id, lambda view: view["status"] == "SUSPENDED", "is suspended")
    check((view["outcome"], count_attempts(shop, id)), ("HEURISTIC", 1))
    act_on_process(shop, id, "resume")
    check_process(shop, id, "COMMITTED HEURISTIC", ["done:first"], ["call:first"])


@add_to(ALONE, in_stacks=False)
def a_failing_compensation_of_a_failed_step_holds_only_the_end_of_its_process(shop, id):
    outside = shop.world.outside
    with outside.intercept(f"/void/{id}", lambda request: Response(503), ALL):
        charge = step("charge", id, fail=True, askUndo=f"{outside.url}/void/{id}")
        start_process(shop, id, call("first", step("book", id), charge, retryMs=1, catch=True), call("second"))
        await_process(shop, id, lambda view: view["status"] == "COMMITTING", "returns")
        check((read_process(shop, id)["status"], shop.read_events(id)), ("COMMITTING", [*list_undone(id), "call:second"]))
    check_process(shop, id, "COMMITTED", ["failed", "done:second"], [*list_undone(id), "call:second", "refund:false"])
