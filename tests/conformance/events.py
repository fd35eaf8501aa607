"""Situations with signed messages and sagas between services, the order of messages, and consumers that are callers."""
import dataclasses

from processes import until
from proxy import change_headers
from services import draw_id
from situations import ALONE, FAIL, PAIRED, add_to, check, check_end, has_postgresql, list_undone, outdate_snapshot, step


def await_events(service, id, events):
    until(lambda: len(service.read_events(id)) >= len(events), f"{service.name} records {events}")
    check(service.read_events(id), events)


@add_to(PAIRED)
def a_signed_event_is_received_once(shop, stock, id):
    with stock.gateway.intercept(id, stock.gateway.send_twice):
        check(shop.order(draw_id(), step("send", id, url=f"{stock.gateway.url}/receive?{id}")), "committed")
        check(until(lambda: stock.gateway.find(id), "the event arrives")[0][1].status, 200)
    check(stock.read_events(id), ["received"])


@add_to(PAIRED, when=lambda shop, stock: shop is stock)
def an_unsigned_or_changed_event_is_refused(shop, stock, id):
    statuses, other = [], draw_id()

    def send_changed(request):
        changed = [change_headers(request, {"assent-sender-signature": None, "assent-signature": None}),
                   change_headers(request, {"assent-xid": other}), dataclasses.replace(request, path=f"{request.path}&n=2"),
                   dataclasses.replace(request, body=request.body.replace(id.encode(), other.encode()))]
        statuses.extend(stock.gateway.forward(one).status for one in changed)
        check(stock.read_events(id) + stock.read_events(other), [])
        return stock.gateway.forward(request)

    with stock.gateway.intercept(id, send_changed):
        check(shop.order(draw_id(), step("send", id, url=f"{stock.gateway.url}/receive?{id}")), "committed")
        await_events(stock, id, ["received"])
    check(statuses, [401] * 4)


@add_to(PAIRED)
def a_signed_saga_is_received_and_compensated(shop, stock, id):
    url, refused = f"{stock.gateway.url}/receive", draw_id()
    steps = [{"url": url, "payload": {"id": id}}, {"url": url, "payload": {"id": refused, "fail": True}}]
    check(shop.order(draw_id(), {"do": "saga", "steps": steps}), "committed")
    await_events(stock, id, ["received", "unreceived"])
    check(stock.read_events(refused), [])


def consume(shop, id, message, *actions, **more):
    return shop.post("/consume", {"id": id, "headers": {"Assent-Message-Id": message}, "actions": actions, **more}).status


@add_to(ALONE)
def the_steps_of_a_consumer_commit_with_its_message(shop, id):
    check(consume(shop, undone := draw_id(), id, step("book", undone), FAIL), 500)
    check_end(shop, undone, "ROLLED_BACK", list_undone(undone))
    for _ in range(2):
        check(consume(shop, id, id, step("hold", id)), 200)
    check_end(shop, id, "COMMITTED", ["consumed", "hold", "confirm"])


@add_to(ALONE)
def the_row_of_a_consumer_has_its_retention(shop, id):
    check(consume(shop, id, id, keepSeconds=604800), 200)
    check(shop.execute(f"select token from assent_branch where xid = '{id}' and branch = 'consumer:journal'"), "604800")


@add_to(ALONE, when=lambda shop: not has_postgresql(shop))
def messages_keep_their_commit_order_in_a_table_that_is_newer_than_the_snapshot(shop, id):
    """A parked row holds the key until both have committed."""
    world, overtaking = shop.world, draw_id()
    url = f"{world.outside.url}/{id}"

    def read_ids():
        return list(dict.fromkeys(request.json()["id"] for request, _ in world.outside.find(id)))

    with (outdate_snapshot(shop) as outdate,
          world.open_hook(lambda: check(shop.order(overtaking, step("send", overtaking, url=url)), "committed")) as overtake):
        shop.execute(f"insert into assent_outbox (xid, url, ordering_key, state) values ('{id}', '', 'journal', 'parked')")
        check(shop.order(id, *outdate, step("send", id, url=url), overtake), "committed")
    shop.execute(f"delete from assent_outbox where xid = '{id}'")
    until(lambda: len(read_ids()) == 2, "the messages arrive")
    check(read_ids(), [overtaking, id])
    until(lambda: shop.execute("select count(*) from assent_outbox where url = 'void:'") == "0", "no stamp is left")
