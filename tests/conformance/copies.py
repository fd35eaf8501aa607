"""Situations in which the copies of one request do different things.  Each is a counterexample of spec/commits.pml under the
rules of release 0.7.  The signature does not cover the body, so a proxy can give each copy its own actions."""
from processes import until
from proxy import change_headers
from services import draw_id
from situations import ALL, FAIL, PAIRED, add_to, check, check_end, find_called_xid, list_undone, step


def answer_from_copy(service, id, *actions):
    """The request runs, and its response is lost.  Its sender gets that of a copy with these actions."""
    def send_both(request):
        service.gateway.forward(request)
        return service.gateway.forward(request.with_fields(actions=actions))

    return service.gateway.intercept(f"?{id}", send_both)


def check_undone(shop, service, id, call):
    """The order fails, and the step `book` of `service` is undone."""
    check(shop.order(order := draw_id(), call), "rolled back")
    check_end(service, id, "ROLLED_BACK", list_undone(id))
    check(shop.read_events(order), [])


@add_to(PAIRED)
def a_step_does_not_stand_behind_the_refusal_of_another_copy(shop, stock, id):
    with answer_from_copy(stock, id, FAIL):
        check_undone(shop, stock, id, stock.make_call(step("book", id), query=f"?{id}", catch=True))


@add_to(PAIRED)
def the_success_of_another_copy_does_not_hide_a_failed_step(shop, stock, id):
    with answer_from_copy(stock, id):
        check_undone(shop, stock, id, stock.make_call(step("book", id), step("hold", id, fail=True), query=f"?{id}"))


@add_to(PAIRED, in_stacks=False)
def a_repeated_gateway_does_not_hide_the_step_of_the_next_service(shop, stock, _):
    for actions in [FAIL], [], [step("charge", other := draw_id())]:
        with answer_from_copy(stock, id := draw_id(), *actions):
            check_undone(shop, shop, id, stock.make_call(shop.make_call(step("book", id)), query=f"?{id}", catch=True))
    check(stock.read_events(other), [])


@add_to(PAIRED, in_stacks=False)
def a_gateway_does_not_pass_on_the_response_of_another_copy(shop, stock, _):
    """A gateway with a step claims the further request itself.  For any other, the claim of its caller suffices."""
    for own_steps in [], [step("charge", draw_id())]:
        with answer_from_copy(shop, id := draw_id()):
            check_undone(shop, shop, id, stock.make_call(*own_steps, shop.make_call(step("book", id), query=f"?{id}")))


@add_to(PAIRED, in_stacks=False)
def a_copy_that_follows_the_claim_runs_no_step(shop, stock, id):
    statuses = []

    def is_claim(request):
        return stock.gateway.find(id) and request.json()["xid"] == find_called_xid(stock, id) and "step" not in request.json()

    def send_late_copies(claim):
        response, first = shop.uplink.forward(claim), stock.gateway.find(id)[0][0]
        for action in step("book", id), shop.make_call(step("book", id)):
            statuses.append(stock.gateway.forward(first.with_fields(actions=[action])).status)
        return response

    with shop.uplink.intercept("/transaction/step", send_late_copies, when=is_claim):
        check(shop.order(order := draw_id(), stock.make_call(query=f"?{id}")), "committed")
    assert until(lambda: len(statuses) == 2 and min(statuses), "both copies end") >= 400, statuses
    check([stock.read_events(id), shop.read_events(id), shop.read_events(order)], [[], [], ["order"]])


@add_to(PAIRED, when=lambda shop, stock: shop is stock, in_stacks=False)
def malformed_claims_are_refused(shop, stock, id):
    with stock.gateway.intercept(id, lambda request: stock.gateway.forward(change_headers(request, {"assent-claims": "x"})), ALL):
        check(shop.order(draw_id(), stock.make_call(step("book", id), query=f"?{id}")), "rolled back")
    check((stock.gateway.find(id)[0][1].status, stock.read_events(id)), (400, []))
