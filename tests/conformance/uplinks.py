"""Situations on the way to the cluster: shared requests, lost conclusions, silent repetitions and outages."""
import concurrent.futures
import threading
import time

from processes import PATIENCE_S, until
from proxy import Response, split_batch
from services import draw_id
from situations import ALL, ALONE, FAIL, NEVER_MS, add_to, check, check_end, imitate_node, list_undone, step

CONNECTIONS = 4  # of a service's pool
NO_LEADER = Response(503, {"Content-Type": "application/json"},
                     b'{"success":false,"error":{"code":"NO_LEADER","message":"no leader is known"}}')


def disturb_batch(shop, handle):
    """Places concurrent orders until a registration shares a request.  `handle` gets that batch and the member's position.

    Returns the id of that member's order, and the outcomes of all orders of its round."""
    chosen = []

    def find_step(batch, ids):
        return next(((position, id) for position, member in enumerate(split_batch(batch)) for id in ids
                     if id.encode() in member.body and member.path.endswith("/step")), None)

    def place_orders():
        together, ids = threading.Barrier(CONNECTIONS), [draw_id() for _ in range(CONNECTIONS)]

        def choose(batch):
            position, id = find_step(batch, ids)
            chosen.append(id)
            return handle(batch, position)

        with (shop.uplink.intercept("/batch", choose, when=lambda batch: find_step(batch, ids), is_required=False),
              shop.world.open_hook(lambda: together.wait(PATIENCE_S), CONNECTIONS) as meet,
              concurrent.futures.ThreadPoolExecutor(CONNECTIONS) as pool):
            outcomes = dict(zip(ids, pool.map(lambda id: shop.order(id, meet, step("book", id)), ids)))
        return chosen and (chosen[0], outcomes)

    return until(place_orders, "a registration shares a request")


@add_to(ALONE, in_stacks=False)
def a_refused_member_of_a_batch_fails_only_its_order(shop, _):
    def spoil(batch, position):
        members = batch.json()["requests"]
        members[position]["body"]["cancelUrl"] = "no URL"
        return shop.uplink.forward(batch.with_fields(requests=members))

    refused, outcomes = disturb_batch(shop, spoil)
    check((outcomes.pop(refused), shop.read_events(refused)), ("rolled back", []))
    for id, outcome in outcomes.items():
        check(outcome, "committed")
        check_end(shop, id, "COMMITTED", ["order", "book"])


@add_to(ALONE, in_stacks=False)
def the_members_of_a_batch_whose_response_is_lost_run_once(shop, _):
    _, outcomes = disturb_batch(shop, lambda batch, _: shop.uplink.lose_response(batch))
    for id, outcome in outcomes.items():
        check(outcome, "committed")
        check_end(shop, id, "COMMITTED", ["order", "book"])
        check(shop.list_commands(id).count("step"), 1)


@add_to(ALONE, in_stacks=False)
def a_member_of_a_batch_gets_the_result_that_it_would_have_had_alone(shop, _):
    def change_leader(batch, _):
        members = [NO_LEADER.json() | {"status": NO_LEADER.status}] * len(split_batch(batch))
        return imitate_node(batch, 200, data={"responses": members})

    def refuse_batch(batch, _):
        return imitate_node(batch, 400, error={"code": "INVALID", "message": "a field of another member is too long"})

    for handle in change_leader, refuse_batch:
        for id, outcome in disturb_batch(shop, handle)[1].items():
            check(outcome, "committed")
            check_end(shop, id, "COMMITTED", ["order", "book"])


@add_to(ALONE)
def a_trace_context_that_is_too_long_is_dropped(shop, id):
    """Each of its members is valid."""
    url, state = f"{shop.world.outside.url}/{id}", ",".join(f"vendor{number}={id * 15}" for number in range(4))
    response = shop.post("/order", {"id": draw_id(), "actions": [step("hold", id), step("send", id, url=url)]},
                         traceparent=f"00-{'1' * 32}-{'2' * 16}-01", tracestate=state)
    check(response.json()["outcome"], "committed")
    check_end(shop, id, "COMMITTED", ["hold", "confirm"])
    message = until(lambda: shop.world.outside.find(id), "the message arrives")[0][0]
    for request in message, *shop.find_commands(id):
        assert len(request.headers.get("tracestate", "")) <= 512 and state.encode() not in request.body, request


@add_to(ALONE, when=lambda shop: shop.label.startswith(("go", "java")), in_stacks=False)
def a_caller_returns_at_its_deadline_while_the_cluster_hangs(shop, _):
    """Each wait for the cluster would last five seconds or more.  A stalled machine delays only some of the orders."""
    def is_prompt():
        id, has_returned, start = draw_id(), threading.Event(), time.monotonic()

        def hang(request):
            shop.world.record_xid(request)
            return has_returned.wait(PATIENCE_S) and shop.uplink.forward(request)

        with shop.intercept_command(id, "", hang, ALL):
            outcome, seconds = shop.order(id, step("book", id), deadlineMs=500), time.monotonic() - start
            has_returned.set()
        check((outcome, shop.read_events(id)), ("rolled back", []))
        return seconds < 3

    assert any(is_prompt() for _ in range(5))


@add_to(ALONE, in_stacks=False)
def a_lost_conclusion_is_repeated(shop, id):
    """The step's message waits for it."""
    with shop.intercept_command(id, "conclude", lambda request: None, 3):
        check(shop.order(id, step("book", id, send=f"{shop.world.outside.url}/{id}"), timeoutMs=NEVER_MS), "committed")
        check_end(shop, id, "COMMITTED", ["order", "book"])
    until(lambda: shop.world.outside.find(id), "the message arrives")


@add_to(ALONE, in_stacks=False)
def a_request_that_the_client_may_have_repeated_may_have_run(shop, id):
    """The connection breaks, and the next copy is refused.  A library that has seen only the refusal takes the request for
    one that has not run, which shows in the lack of the generation."""
    with (shop.intercept_command(id, "step", shop.uplink.lose_response),
          shop.intercept_command(id, "step", lambda request: NO_LEADER)):
        check(shop.order(id, step("charge", other := draw_id()), step("book", id)), "committed")
    copies = [request for request in shop.find_commands(other, "step") if id.encode() in request.body]
    assert len(copies) >= 3 and "assent-cluster-generation" in copies[2].headers, copies
    check_end(shop, id, "COMMITTED", ["order", "book"])


@add_to(ALONE)
def nobody_holds_a_connection_to_report_a_rollback(shop, id):
    ids, reporting, has_committed = [draw_id() for _ in range(CONNECTIONS)], set(), threading.Event()

    def delay(request):
        reporting.add(request.json()["xid"])
        has_committed.wait(PATIENCE_S)
        return shop.uplink.forward(request)

    with (shop.uplink.intercept("/transaction/rollback", delay, ALL),
          concurrent.futures.ThreadPoolExecutor(CONNECTIONS) as pool):
        outcomes = [pool.submit(shop.order, one, step("book", one), FAIL) for one in ids]
        try:
            until(lambda: all(shop.world.xids.get(one) in reporting for one in ids), "all orders report their rollback")
            check(shop.order(id), "committed")
            check([outcome.done() for outcome in outcomes], [False] * CONNECTIONS)
        finally:
            has_committed.set()
    for one in ids:
        check_end(shop, one, "ROLLED_BACK", list_undone(one))


@add_to(ALONE, in_stacks=False)
def an_outage_fails_only_the_orders_that_need_the_cluster(shop, id):
    """Once the cluster counts as down, a step tries it once.  As a member of a batch, it may be repeated alone."""
    with shop.uplink.intercept("/", lambda request: NO_LEADER, 100 * ALL):
        check(shop.order(first := draw_id(), step("book", first)), "rolled back")
        check(shop.order(id, step("book", id)), "rolled back")
        assert 1 <= len(shop.find_commands(id, "step")) <= 2, shop.find_commands(id, "step")
        check(shop.order(plain := draw_id()), "committed")
    check([shop.read_events(one) for one in (first, id, plain)], [[], [], ["order"]])
    until(lambda: shop.order(one := draw_id(), step("hold", one)) == "committed", "the outage ends")
