"""Situations in which the caller's row decides: the announced query, and the delegation where there is none."""
import json
import time

from processes import until
from proxy import Request, Response
from services import KEY, draw_id
from situations import (ALL, ALONE, FAIL, KILLS, NEVER_MS, PAIRED, add_to, check, check_end, end_caller_session,
                        hide_announcement, hide_query, imitate_node, list_undone, sign, step)


def find_callbacks(service, id, name):
    return [(request, response) for request, response in service.gateway.find(f"/assent/steps/{name}")
            if request.headers.get("assent-xid") == service.world.find_xid(id)]


def operate(world, id, action):
    world.call("POST", f"/transaction/{world.find_xid(id)}/{action}", {"by": "ann", "reason": "a customer has called"})


def read_caller_states(shop, xid):
    return shop.execute(f"select state from assent_branch where xid = '{xid}' and branch like 'caller-%'").split()


# ---- the announced query ----

@add_to(ALONE)
def the_first_step_stores_the_query(shop, id):
    order = shop.place_order(id, step("charge", id), step("charge", id))
    check(order, {"outcome": "committed", "xid": shop.world.find_xid(id)})
    first, *_, second = [request.json() for request in shop.find_commands(id, "step")]
    check(first["queryUrl"], f"{shop.gateway.url}/assent/steps/assent-caller")
    check(first["querySigningKey"], sign(KEY, "assent-step", "assent-caller", first["callerBranch"]))
    assert "queryUrl" not in second, second
    check_end(shop, id, "COMMITTED", ["order", "charge", "charge"])
    check(read_caller_states(shop, order["xid"]), ["1"])


@add_to(PAIRED)
def a_chain_of_services_needs_neither_a_claim_nor_a_delegation(shop, stock, id):
    check(shop.order(draw_id(), stock.make_call(shop.make_call(step("hold", id)), step("charge", id))), "committed")
    check(shop.read_events(id).count("confirm"), 1)
    check(shop.world.await_end(id), "COMMITTED")
    check(set(shop.list_commands(id) + stock.list_commands(id)), {"step", "conclude"})
    check(len(shop.world.call("GET", f"/transaction/{shop.world.find_xid(id)}")["branches"]), 2)


@add_to(ALONE)
def a_caller_without_a_step_or_request_writes_no_row(shop, id):
    count = "select count(*) from assent_branch where branch like 'caller-%' and state = 1"
    before = shop.execute(count)
    check(shop.order(id), "committed")
    check((shop.read_events(id), shop.execute(count)), (["order"], before))


@add_to(PAIRED)
def a_caller_whose_row_is_barred_rolls_back(shop, stock, id):
    def bar_row():
        shop.world.expire(id)
        check(shop.world.await_end(id), "ROLLED_BACK")
        check(read_caller_states(shop, shop.world.find_xid(id)), ["4"])

    with shop.world.open_hook(bar_row) as hook:
        check(shop.order(order := draw_id(), stock.make_call(step("book", id)), hook), "rolled back")
    check_end(stock, id, "ROLLED_BACK", list_undone(id))
    check(shop.read_events(order), [])


@add_to(ALONE)
def the_timeout_bars_the_row_of_a_slow_caller(shop, _):
    """On a stalled machine the timeout may pass before the step, so the order is repeated with a longer one."""
    for timeout_ms in 1000, 8000, 60000:
        id = draw_id()
        with shop.world.open_hook(lambda id=id: shop.world.await_end(id), is_required=False) as hook:
            check(shop.order(id, step("book", id), hook, timeoutMs=timeout_ms), "rolled back")
        if "book" in shop.read_events(id):
            break
    check_end(shop, id, "ROLLED_BACK", list_undone(id))


@add_to(ALONE, in_stacks=False)
def nobody_else_decides_while_the_query_fails(shop, id):
    world = shop.world

    def try_to_decide():
        xid = world.find_xid(id)
        check(world.cluster.send("POST", "/api/v1/transaction/commit", {"xid": xid}, world.namespace)[0], 409)
        world.expire(id)
        until(lambda: find_callbacks(shop, id, "assent-caller"), "the query fails")
        check(world.read_state(id)["status"], "PREPARING")

    with shop.gateway.intercept("/assent-caller", lambda request: Response(502), ALL), world.open_hook(try_to_decide) as hook:
        check(shop.order(id, step("book", id), hook), "committed")
        check_end(shop, id, "COMMITTED", ["order", "book"])


@add_to(ALONE, in_stacks=False)
def an_operator_rolls_back_unless_the_caller_has_committed(shop, id):
    with shop.world.open_hook(lambda: (operate(shop.world, id, "back"), shop.world.await_end(id))) as hook:
        check(shop.order(id, step("book", id), hook), "rolled back")
    check_end(shop, id, "ROLLED_BACK", list_undone(id))
    with shop.intercept_command(kept := draw_id(), "conclude", lambda request: None, ALL):
        check(shop.order(kept, step("book", kept)), "committed")
        until(lambda: shop.find_commands(kept, "conclude"), "the conclusion is lost")
        operate(shop.world, kept, "back")
        check_end(shop, kept, "COMMITTED", ["order", "book"])


@add_to(ALONE, in_stacks=False)
def a_suspended_transaction_keeps_its_conclusion(shop, id):
    with shop.world.open_hook(lambda: operate(shop.world, id, "pause")) as hook:
        check(shop.order(id, step("book", id), hook, timeoutMs=NEVER_MS), "committed")
    until(lambda: "conclude" in shop.list_commands(id), "the conclusion arrives")
    check(shop.world.read_state(id)["status"], "SUSPENDED")
    operate(shop.world, id, "resume")
    check_end(shop, id, "COMMITTED", ["order", "book"])
    check(find_callbacks(shop, id, "assent-caller"), [])


@add_to(ALONE)
def the_rollback_of_a_caller_needs_no_query(shop, id):
    check(shop.order(id, step("book", id), FAIL, timeoutMs=NEVER_MS), "rolled back")
    check_end(shop, id, "ROLLED_BACK", list_undone(id))
    check(find_callbacks(shop, id, "assent-caller"), [])


@add_to(ALONE)
def a_caller_that_loses_its_session_rolls_back(shop, id):
    with shop.world.open_hook(lambda: end_caller_session(shop)) as hook:
        check(shop.order(id, step("book", id), hook, timeoutMs=NEVER_MS), "rolled back")
    check_end(shop, id, "ROLLED_BACK", list_undone(id))


@add_to(ALONE)
def an_absent_row_proves_nothing_in_another_database(shop, id):
    def send_query(payload):
        xid, branch, now = shop.world.find_xid(id), f"caller-{draw_id()}", str(time.time_ns() // 1_000_000)
        path, key = "/assent/steps/assent-caller", sign(KEY, "assent-step", "assent-caller", branch)
        signature = sign(key, now, "POST", path, xid, "", "", branch, "query", "1", "", payload)
        return shop.gateway.forward(Request("POST", path, {
            "Content-Type": "application/json", "Assent-Xid": xid, "Assent-Branch": branch, "Assent-Op": "query",
            "Assent-Token": "1", "Assent-Signature": f"t={now},v3={signature}"}, payload.encode()))

    check(shop.order(id, step("charge", id)), "committed")
    payload = json.dumps(shop.find_commands(id, "step")[0].json()["queryPayload"])
    response = send_query(payload)
    check((response.status, response.json()), (409, {"step": "absent"}))
    check(send_query(payload.replace(shop.name, "another")).status, 500)


@add_to(KILLS)
def the_transaction_of_a_dead_caller_waits_for_its_row(shop, stock, id):
    with shop.world.open_hook(shop.kill) as hook:
        check(shop.order(order := draw_id(), stock.make_call(step("book", id)), hook), None)
    shop.world.expire(id)
    until(lambda: find_callbacks(shop, id, "assent-caller"), "the query fails")
    check((shop.world.read_state(id)["status"], stock.read_events(id)), ("PREPARING", ["book"]))
    shop.revive()
    check_end(stock, id, "ROLLED_BACK", list_undone(id))
    check(shop.read_events(order), [])


# ---- the delegation ----

@add_to(ALONE)
def a_caller_delegates_unless_its_step_confirms_the_announcement(shop, id):
    with hide_query(shop, id):
        check(shop.order(id, step("hold", id)), "committed")
    check(shop.read_events(id), ["order", "hold", "confirm"])
    check(shop.list_commands(id), ["step", "delegate", "conclude"])


@add_to(PAIRED)
def a_caller_delegates_unless_the_called_service_confirms_the_announcement(shop, stock, id):
    with hide_announcement(stock):
        check(shop.order(draw_id(), stock.make_call(step("hold", id))), "committed")
        check(shop.order(order := draw_id(), stock.make_call()), "committed")
    check_end(stock, id, "COMMITTED", ["hold", "confirm"])
    assert "delegate" in shop.list_commands(id)
    check(shop.read_events(order), ["order"])


@add_to(PAIRED)
def an_unconfirmed_step_at_the_end_of_a_chain_calls_for_a_delegation(shop, stock, id):
    with hide_announcement(shop, when=lambda request: id in request.path):
        check(shop.order(draw_id(), stock.make_call(shop.make_call(step("hold", id), query=f"?{id}"))), "committed")
    check_end(shop, id, "COMMITTED", ["hold", "confirm"])
    assert "delegate" in shop.list_commands(id)


@add_to(PAIRED)
def a_refused_delegation_prevents_the_commit(shop, stock, id):
    with hide_announcement(stock), shop.world.open_hook(lambda: shop.world.expire(id)) as hook:
        check(shop.order(order := draw_id(), stock.make_call(step("book", id)), hook), "rolled back")
    check_end(stock, id, "ROLLED_BACK", list_undone(id))
    check(shop.read_events(order), [])


@add_to(KILLS)
def a_caller_delegates_until_its_probe_succeeds(shop, _, id):
    shop.kill()
    with shop.gateway.intercept("/assent-probe", lambda request: Response(404), ALL):
        since = len(shop.uplink.find("/service/probe"))
        shop.revive()
        until(lambda: shop.uplink.find("/service/probe")[since:], "the probe fails")
        for one in draw_id(), id:  # the first may not know its database yet
            check(shop.order(one, step("hold", one)), "committed")
    check(shop.list_commands(id), ["step", "delegate", "conclude"])
    assert "queryUrl" not in shop.find_commands(id, "step")[0].json()
    shop.await_announcement()


# ---- nested transactions ----

def can_nest(service):
    """The library of Go cannot name a parent."""
    return service.label.partition(":")[0] != "go"


def make_nested_saga(service, id):
    return {"do": "nested", "steps": [{"url": f"{service.world.outside.url}/{id}", "payload": {"id": id}}]}


def check_running_saga(shop, id, *actions):
    """The saga's action gets no result, so it is still running at the commit."""
    outside = shop.world.outside
    with outside.intercept(id, lambda _: Response(425), ALL, lambda request: request.headers["assent-op"] == "action", False):
        check(shop.order(order := draw_id(), *actions), "rolled back")
        check(shop.world.await_end(id), "ROLLED_BACK")
    check(shop.read_events(order), [])


@add_to(ALONE, when=can_nest)
def a_running_nested_saga_prevents_the_commit(shop, id):
    check_running_saga(shop, id, step("book", id), make_nested_saga(shop, id))
    check(shop.read_events(id), list_undone(id))


@add_to(PAIRED, when=lambda _, stock: can_nest(stock))
def the_running_nested_saga_of_a_called_service_prevents_the_commit(shop, stock, id):
    check_running_saga(shop, id, step("book", id), stock.make_call(make_nested_saga(stock, id)))
    check(shop.read_events(id), list_undone(id))


@add_to(ALONE, when=can_nest)
def a_nested_saga_that_has_ended_commits_with_its_caller(shop, id):
    def await_saga():
        xid = until(lambda: shop.world.outside.find(id), "the action is called")[0][0].headers["assent-xid"]
        until(lambda: shop.world.call("GET", f"/transaction/status/{xid}")["status"] == "COMMITTED", "the saga ends")

    with shop.world.open_hook(await_saga) as hook:
        check(shop.order(id, step("book", id), make_nested_saga(shop, id), hook), "committed")
    check_end(shop, id, "COMMITTED", ["order", "book"])
    check({request.headers["assent-op"] for request, _ in shop.world.outside.find(id)}, {"action"})


# ---- after a restore ----

@add_to(ALONE, in_stacks=False)
def a_caller_learns_that_the_cluster_cannot_vouch_for_its_steps(shop, _):
    def forget(request):
        return imitate_node(request, 404, error={"code": "TXN_NOT_FOUND", "message": "no such transaction"})

    def flag(request):
        return imitate_node(request, 200, data=shop.uplink.forward(request).json()["data"] | {"outcome": "UNVERIFIED"})

    for respond in forget, flag:
        with (shop.intercept_command(id := draw_id(), "conclude", shop.uplink.lose_response),
              shop.intercept_command(id, "conclude", respond)):
            check(shop.order(id, step("hold", id)), "unknown")
        check_end(shop, id, "COMMITTED", ["order", "hold", "confirm"])
        check(shop.find_commands(id, "rollback"), [])
        check([one for one in shop.find_commands(id, "conclude") if "assent-cluster-generation" in one.headers], [])


# ---- what is stored about a step ----

@add_to(ALONE)
def a_result_stays_in_the_row_of_its_step(shop, id):
    check(shop.order(id, step("book", id), FAIL), "rolled back")
    check_end(shop, id, "ROLLED_BACK", list_undone(id))
    check(shop.list_commands(id), ["step", "rollback"])
    fields = shop.find_commands(id, "step")[0].json()
    check(fields["keepResult"], True)
    check(shop.order(kept := draw_id(), step("book", kept)), "committed")
    stored = shop.execute(f"select result from assent_branch where xid = '{shop.world.find_xid(kept)}' and branch like 'step-%'")
    check(json.loads(stored)["value"], kept.upper())


@add_to(KILLS)
def a_table_without_results_sends_them_to_the_cluster(shop, _, id):
    shop.kill()
    shop.execute("alter table assent_branch drop column result")
    try:
        shop.revive()
        with shop.intercept_command(id, "branch/change", shop.uplink.lose_response):
            check(shop.order(id, step("book", id), FAIL), "rolled back")
        check_end(shop, id, "ROLLED_BACK", list_undone(id))
    finally:
        shop.kill()
        shop.execute("alter table assent_branch add column if not exists result text")


def check_failure(shop, id):
    """The steps `book` and `hold` have run, and the second has failed."""
    check_end(shop, id, "ROLLED_BACK", list_undone(id))
    branches = shop.world.call("GET", f"/transaction/{shop.world.find_xid(id)}")["branches"]
    book, hold = [branch for branch in branches if branch.get("cancelUrl")]  # a service in between may have claimed an id
    check((book["undo"], "failure" in book, hold["undo"]), ("UNDONE", False, "NO_WORK"))
    assert "the step was told to fail" in hold["failure"], hold
    assert 0 < book["ranUs"] <= hold["ranUs"], (book, hold)


@add_to(ALONE)
def the_failure_of_a_step_is_recorded(shop, id):
    check(shop.order(id, step("book", id), step("hold", id, fail=True)), "rolled back")
    check_failure(shop, id)


@add_to(PAIRED)
def the_failure_of_a_step_at_the_end_of_a_chain_is_recorded(shop, stock, id):
    check(shop.order(draw_id(), stock.make_call(shop.make_call(step("book", id), step("hold", id, fail=True)))), "rolled back")
    check_failure(shop, id)
