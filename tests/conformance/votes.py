"""Situations in which a request between services, or its response, is repeated, late, forged or contradictory."""
import dataclasses
import threading

from processes import PATIENCE_S, until
from proxy import Response, change_headers
from services import draw_id
from situations import ALL, FAIL, NEVER_MS, PAIRED, add_to, check, check_end, list_undone, step


@add_to(PAIRED)
def the_step_of_a_request_that_the_client_replays_is_undone(shop, stock, id):
    """Some HTTP clients repeat a request with an Idempotency-Key when a used connection breaks."""
    with stock.gateway.intercept(id, stock.gateway.lose_response):
        check(shop.order(order := draw_id(), stock.make_call(), stock.make_call(step("book", id), key=id, query=f"?{id}")),
              "rolled back")
    check_end(stock, id, "ROLLED_BACK", list_undone(id))
    check(shop.read_events(order), [])


@add_to(PAIRED, when=lambda shop, stock: shop is stock, in_stacks=False)
def a_vote_without_the_header_begun_has_work(shop, stock, id):
    """An XA service sends one after a 401."""
    with stock.gateway.intercept("/work", lambda request: change_headers(stock.gateway.forward(request), {"assent-begun": None})):
        check(shop.order(draw_id(), stock.make_call(step("hold", id))), "committed")
    check_end(stock, id, "COMMITTED", ["hold", "confirm"])
    check(shop.find_commands(id, "status"), [])


@add_to(PAIRED)
def a_request_that_passes_the_middleware_twice_joins_once(shop, stock, id):
    call = stock.make_call(step("hold", id)) | {"url": f"{stock.gateway.url}/work-twice"}
    check(shop.order(draw_id(), call, timeoutMs=NEVER_MS), "committed")
    check(stock.read_events(id), ["hold", "confirm"])
    check(shop.world.await_end(id), "COMMITTED")


def fail_beside_request(shop, stock, id, runs_first):
    """The order fails while its request is in flight.  The service gets it before or after the rollback.

    A service that awaits the request sends no GET before the response, so the request goes on without one."""
    has_arrived, is_unawaited, has_returned, responses = threading.Event(), threading.Event(), threading.Event(), []

    def delay(request):
        response = stock.gateway.forward(request) if runs_first else None
        has_arrived.set()
        if is_unawaited.wait(0.3):
            has_returned.wait(PATIENCE_S)
        responses.append(response or stock.gateway.forward(request))
        return responses[0]

    def await_arrival():
        is_unawaited.set()
        has_arrived.wait(PATIENCE_S)

    with stock.gateway.intercept("/work", delay), shop.world.open_hook(await_arrival, is_required=False) as hook:
        call = stock.make_call(step("book", id), hook=hook["url"], **{"await": False})
        try:
            check(shop.order(draw_id(), call, FAIL, timeoutMs=NEVER_MS), "rolled back")
        finally:
            has_returned.set()
        return until(lambda: responses, "the request ends")[0]


@add_to(PAIRED)
def a_rollback_undoes_a_request_in_flight(shop, stock, id):
    fail_beside_request(shop, stock, id, runs_first=True)
    check_end(stock, id, "ROLLED_BACK", list_undone(id))


@add_to(PAIRED)
def a_rollback_refuses_a_request_in_flight(shop, stock, id):
    response = fail_beside_request(shop, stock, id, runs_first=False)
    check_end(stock, id, "ROLLED_BACK", list_undone(id) if response.status == 200 else [])


@add_to(PAIRED)
def a_forged_query_is_refused(shop, stock, id):
    statuses, other = [], draw_id()
    check(shop.order(other, stock.make_call(query=f"?{other}")), "committed")
    foreign = stock.gateway.find(other)[0][0].headers["assent-query"]

    def send_forged(request):
        header = request.headers["assent-query"]
        for forged in header.replace("branch=caller-", "branch=caller-0"), header.replace("url=http", "url=https"), foreign:
            statuses.append(stock.gateway.forward(change_headers(request, {"assent-query": forged})).status)
        statuses.append(stock.gateway.forward(change_headers(request, {"assent-query": header.rpartition(",v1=")[0]})).status)
        return stock.gateway.forward(request)

    with stock.gateway.intercept("/work", send_forged):
        check(shop.order(draw_id(), stock.make_call(step("book", id))), "committed")
    check(statuses, [403, 403, 403, 400])
    check_end(stock, id, "COMMITTED", ["book"])


CONTRADICTIONS = {
    "two values": lambda response: change_headers(response, {"Assent-Begun": "false"}),  # beside the name in lower case
    "a step without a begin": lambda response: change_headers(response, {"assent-begun": "false"}),
    "a failed step": lambda response: change_headers(response, {"assent-failed-step": "branch=step-00&message=failed"}),
    "another request": lambda response: change_headers(response, {"assent-vote": f"xa-{'0' * 32}=commit"}),
    "another caller": lambda response: change_headers(response, {"assent-announced": f"caller-{'0' * 16}"}),
    "an error status": lambda response: dataclasses.replace(response, status=500),
}


@add_to(PAIRED, in_stacks=False)
def a_contradictory_response_prevents_the_commit(shop, stock, _):
    for name, change in CONTRADICTIONS.items():
        with stock.gateway.intercept("/work", lambda request, change=change: change(stock.gateway.forward(request))):
            outcome = shop.order(draw_id(), stock.make_call(step("book", id := draw_id()), catch=True), timeoutMs=NEVER_MS)
        check((name, outcome), (name, "rolled back"))
        check_end(stock, id, "ROLLED_BACK", list_undone(id))


@add_to(PAIRED, when=lambda shop, stock: shop is stock, in_stacks=False)
def a_vote_counts_with_the_302_of_a_valid_form(shop, stock, id):
    with stock.gateway.intercept("/work", lambda request: dataclasses.replace(stock.gateway.forward(request), status=302)):
        check(shop.order(draw_id(), stock.make_call(step("book", id), catch=True)), "committed")
    check_end(stock, id, "COMMITTED", ["book"])


@add_to(PAIRED, when=lambda shop, stock: shop is stock, in_stacks=False)
def signed_headers_do_not_follow_a_redirect_to_another_origin(shop, stock, id):
    outside = shop.world.outside
    for status in 302, 307:
        redirect = Response(status, {"Location": f"{outside.url}/{id}"})
        with stock.gateway.intercept("/work", lambda _, redirect=redirect: redirect, ALL):
            assert shop.order(draw_id(), stock.make_call()) != "committed"
    check([name for request, _ in outside.find(id) for name in request.headers if name.startswith("assent-")], [])
