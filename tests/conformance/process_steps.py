"""Situations with a call of one step.  The URLs `ask` and `askUndo` stand for a payment provider."""
import contextlib
import urllib.parse

from processes import until
from proxy import Response
from scripts import (
    GIVE_UP,
    call,
    call_step,
    cancel_process,
    change_callbacks,
    check_process,
    intercept_advance,
    list_advances,
    make_error,
    signal_process,
    start_process,
    wait,
)
from services import draw_id
from situations import ALL, ALONE, PAIRED, add_to, check, list_undone, step


def make_charge(shop, id, name="charge", **more):
    url = shop.world.outside.url
    return step(name, id, ask=f"{url}/charge/{id}", askUndo=f"{url}/void/{id}", **more)


def list_keys(shop, id, verb):
    return [urllib.parse.unquote(request.path.partition("stepId=")[2]) for request, _ in shop.world.outside.find(f"/{verb}/{id}")]


def fail_charges(shop, id, times, status=503):
    return shop.world.outside.intercept(f"/charge/{id}", lambda request: Response(status), times)


@add_to(ALONE)
def a_call_of_one_step_keeps_its_key_and_is_not_compensated_between_attempts(shop, id):
    with fail_charges(shop, id, 2):
        start_process(shop, id, call_step("first", make_charge(shop, id)), call_step("second", step("hold", id)))
        check_process(shop, id, "COMMITTED", ["stepped", "stepped"], ["charge", "hold", "confirm"])
    keys = list_keys(shop, id, "charge")
    check((keys, list_keys(shop, id, "void")), ([keys[0]] * 3, []))


@add_to(ALONE)
def a_call_of_one_step_needs_one_row_and_no_request_of_its_own(shop, id):
    start_process(shop, id, call_step("first", step("book", id)), GIVE_UP)
    view = check_process(shop, id, "ROLLED_BACK", None, [*list_undone(id), "unstart"])
    entry = view["journal"][0]
    check([entry[name] for name in ("kind", "name", "value")], ["call", "first", id.upper()])
    check([request for request, _ in shop.uplink.find("/transaction/") if entry["xid"].encode() in request.body], [])
    check(shop.execute(f"select count(*) from assent_branch where xid = '{entry['xid']}'"), "1")


@add_to(ALONE)
def the_row_of_a_call_of_one_step_gives_the_next_attempt_its_result(shop, id):
    """The report of its commit is lost, and the attempt times out."""
    with intercept_advance(shop, id, "committed", lambda request: make_error(403, "FORBIDDEN", "no")):
        start_process(shop, id, call_step("first", make_charge(shop, id, "book"), timeoutMs=1000, catch=True))
        check_process(shop, id, "COMMITTED", [id.upper()], ["book"])
    check(len(list_keys(shop, id, "charge")), 1)


@add_to(ALONE, in_stacks=False)
def the_timeout_of_a_call_of_one_step_does_not_bar_its_row(shop, id):
    """The second attempt waits for the first, which commits late."""
    def count_attempts():
        return sum(advance.get("step") is not None for advance in list_advances(shop, id))

    with shop.world.open_hook(lambda: until(lambda: count_attempts() > 1, "a second attempt opens")) as hook:
        start_process(shop, id, call_step("first", make_charge(shop, id, "book", hook=hook["url"]), timeoutMs=1000))
        check_process(shop, id, "COMMITTED", [id.upper()], ["book"])
    check((len(list_keys(shop, id, "charge")), list_keys(shop, id, "void")), (1, []))


@add_to(ALONE, in_stacks=False)
def every_attempt_of_a_call_of_one_step_has_the_registered_arguments(shop, id):
    """The code changes during the first one."""
    def deploy_and_fail(_):
        deployment.enter_context(change_callbacks(shop, id, input={"id": id, "script": script}))
        return Response(503)

    script = [call_step("first", step("book", changed := draw_id()))]
    with contextlib.ExitStack() as deployment, shop.world.outside.intercept(f"/charge/{id}", deploy_and_fail):
        start_process(shop, id, call_step("first", make_charge(shop, id, "book")))
        check_process(shop, id, "COMMITTED", [id.upper()], ["book"])
    check(shop.read_events(changed), [])


@add_to(ALONE, in_stacks=False)
def a_call_of_one_step_is_cancelled_when_it_fails_for_good_or_is_undone(shop, id):
    """It is refused, reaches its limit, or its process is cancelled.  Only `charge` has alwaysCompensate."""
    limited, cancelled, plain = draw_id(), draw_id(), draw_id()
    with fail_charges(shop, id, ALL, 409), fail_charges(shop, limited, ALL), fail_charges(shop, cancelled, ALL):
        start_process(shop, id, call_step("first", make_charge(shop, id), catch=True))
        start_process(shop, limited, call_step("first", make_charge(shop, limited), retryMs=1, catch=True))
        start_process(shop, cancelled, call_step("first", make_charge(shop, cancelled), catch=True))
        start_process(shop, plain, call_step("first", step("book", plain, refuse=True), catch=True))
        until(lambda: len(list_keys(shop, cancelled, "charge")) > 1, "the step is repeated")
        cancel_process(shop, cancelled)
        check_process(shop, cancelled, "ROLLED_BACK", None, ["refund:false", "unstart"])
        for one, events, is_refused in (id, ["refund:false"], True), (limited, ["refund:false"], False), (plain, [], True):
            check(check_process(shop, one, "COMMITTED", ["failed"], events)["journal"][0]["refused"], is_refused)
    check(len(list_keys(shop, id, "charge")), 1)
    for one in id, limited, cancelled:
        check(list_keys(shop, one, "void"), list_keys(shop, one, "charge")[:1])


@add_to(ALONE, in_stacks=False)
def a_running_process_can_change_to_a_call_of_one_step(shop, id):
    start_process(shop, id, call("first"), wait("approval"))
    until(lambda: any(advance.get("wait") for advance in list_advances(shop, id)), "the process waits")
    with change_callbacks(shop, id, input={"id": id, "script": [call_step("first", step("book", id)), wait("approval")]}):
        signal_process(shop, id, "approval", "yes")
        check_process(shop, id, "COMMITTED", ["done:first", "yes"], ["call:first"])


def can_call_from_step(shop, _):
    """In Go and TypeScript, the requests of a step join nothing."""
    return shop.label.partition(":")[0] in ("java", "python")


@add_to(PAIRED, when=can_call_from_step)
def an_attempt_of_a_call_of_one_step_with_other_work_is_compensated(shop, stock, id):
    """Its key has been voided, so the next attempt has another."""
    booked = draw_id()
    with shop.gateway.intercept(f"/work?{id}", lambda request: Response(500)):
        actions = [stock.make_call(step("book", booked)), shop.make_call(query=f"?{id}")]
        start_process(shop, id, call_step("first", make_charge(shop, id, actions=actions)))
        check_process(shop, id, "COMMITTED", ["stepped"], ["refund:false", "charge"])
    first, second = list_keys(shop, id, "charge")
    assert first != second and list_keys(shop, id, "void") == [first], (first, second)
    check(stock.read_events(booked), [*list_undone(booked), "book"])
