"""The basic situations, and what all share.  A situation takes one service, or a caller and a called service."""
import concurrent.futures
import contextlib
import dataclasses
import hashlib
import hmac
import json
import re
import threading

from processes import PATIENCE_S, until
from proxy import Response, change_headers
from services import KEY, draw_id

ALONE, PAIRED, KILLS = [], [], []
FAIL = {"do": "fail"}
ALL = 1000  # more requests than any situation makes
NEVER_MS = 600_000  # a timeout that no wait outlasts
INNODB_TRX = threading.Lock()


def add_to(situations, when=lambda *services: True, is_exclusive=False, in_stacks=True):
    """`when` selects the services.  Nothing runs beside an exclusive situation.  Without `in_stacks`, no adapter or router
    can change the result."""
    def add(function):
        function.applies_to, function.is_exclusive, function.in_stacks = when, is_exclusive, in_stacks
        situations.append(function)
        return function

    return add


def are_new(*services):
    return not any(service.is_old for service in services)


def has_postgresql(service):
    return service.world.server.resource["kind"] == "postgresql"


def sign(key, *lines):
    return hmac.new(key.encode(), "\n".join(lines).encode(), hashlib.sha256).hexdigest()


def replace_body(request, key, value):
    """A copy of a callback with this JSON as its body, and a valid signature."""
    body, time = json.dumps(value), re.search(r"\bt=(\d+)", request.headers["assent-signature"])[1]
    names = "xid", "namespace", "encoding", "branch", "op", "token", "incarnation"
    digest = sign(key, time, "POST", request.path, *(request.headers.get(f"assent-{name}", "") for name in names), body)
    return change_headers(dataclasses.replace(request, body=body.encode()), {"assent-signature": f"t={time},v3={digest}"})


def imitate_node(request, status, **body):
    """A response that names the cluster of its request, as a node's does."""
    headers = {name: value for name, value in request.headers.items() if name.startswith("assent-cluster")}
    body = json.dumps({"success": status == 200, **body}).encode()
    return Response(status, {"Content-Type": "application/json", "assent-cluster-generation": "1"} | headers, body)


def step(name, id, **more):
    return {"do": name, "id": id, **more}


@contextlib.contextmanager
def outdate_snapshot(shop):
    """Yields the actions after which the outbox table of MariaDB is newer than the snapshot, as after a first send."""
    shop.world.call("POST", f"/resource/{shop.name}/outbox/create", {})
    with shop.world.open_hook(lambda: shop.execute("alter table assent_outbox force, algorithm = copy")) as rebuild:
        yield {"do": "sql", "sql": "select count(*) from journal"}, rebuild


def list_undone(id):
    return ["book", f"unbook:{id.upper()}"]


def check(found, expected):
    assert found == expected, f"{found!r}, not {expected!r}"


def check_end(service, id, status, events):
    check(service.world.await_end(id), status)
    check(service.read_events(id), events)


def hide_query(shop, id):
    """The cluster confirms no announcement to these steps, so their caller must delegate."""
    def forward(request):
        return shop.uplink.forward(request.with_fields(callerBranch=None, queryUrl=None, querySigningKey=None, queryPayload=None))

    return shop.intercept_command(id, "step", forward, ALL)


def forward_unannounced(service, request):
    """The service confirms no announcement, like one that uses XA, so its caller must delegate."""
    response = service.gateway.forward(change_headers(request, {"assent-query": None}))
    return response and change_headers(response, {"assent-announced": None})


def hide_announcement(service, when=None):
    return service.gateway.intercept("/work", lambda request: forward_unannounced(service, request), ALL, when)


def find_called_xid(service, text):
    """Of the transaction that has sent it a request with this text in its target."""
    return re.search("parent=([^,]+)", service.gateway.find(text)[0][0].headers["assent-transaction"])[1]


def end_caller_session(shop):
    if has_postgresql(shop):
        shop.execute("select pg_terminate_backend(pid, 60000) from pg_stat_activity "
                     "where datname = current_database() and state = 'idle in transaction'")
        return
    # InnoDB renews this table only if nobody has read it for 0.1 s.
    writers = ("do sleep(0.11); select id from information_schema.innodb_trx join information_schema.processlist "
               "on id = trx_mysql_thread_id where db = database() and trx_rows_modified > 0")
    with INNODB_TRX:
        for number in until(lambda: shop.execute(writers), "the caller has written").split():
            shop.execute(f"kill {number}")
        until(lambda: not shop.execute(writers), "its session has ended")


# ---- one service ----

@add_to(ALONE)
def a_commit_shows_its_confirm(shop, id):
    check(shop.order(id, step("book", id), step("hold", id)), "committed")
    check(shop.read_events(id), ["order", "book", "hold", "confirm"])
    check(shop.list_commands(id), ["step", "step", "conclude"])
    check(shop.world.await_end(id), "COMMITTED")


@add_to(ALONE)
def a_caller_does_not_wait_for_a_conclusion_without_a_confirm(shop, id):
    has_returned = threading.Event()
    with shop.intercept_command(id, "conclude", lambda r: has_returned.wait(PATIENCE_S) and shop.uplink.forward(r), ALL):
        check(shop.order(id, step("charge", id)), "committed")
        check(shop.list_commands(id), ["step"])
        has_returned.set()
        until(lambda: "conclude" in shop.list_commands(id), "the conclusion follows")
    check_end(shop, id, "COMMITTED", ["order", "charge"])


@add_to(ALONE)
def a_rollback_undoes_the_steps_in_reverse_order(shop, id):
    check(shop.order(id, step("book", id), step("hold", id), FAIL), "rolled back")
    check_end(shop, id, "ROLLED_BACK", ["book", "hold", "cancel", f"unbook:{id.upper()}"])


@add_to(ALONE)
def a_failed_step_that_is_caught_prevents_the_commit(shop, id):
    check(shop.order(id, step("book", id), step("hold", id, fail=True, catch=True)), "rolled back")
    check_end(shop, id, "ROLLED_BACK", list_undone(id))


@add_to(ALONE)
def an_outside_effect_is_compensated_even_if_its_step_fails(shop, id):
    check(shop.order(id, step("charge", id), step("charge", id, fail=True)), "rolled back")
    check_end(shop, id, "ROLLED_BACK", ["charge", "refund:false", "refund:true"])


@add_to(ALONE)
def a_step_that_its_compensation_has_overtaken_does_not_run(shop, id):
    def roll_back_first(request):
        response = shop.uplink.forward(request)
        shop.world.expire(id)
        shop.world.await_end(id)
        return response

    with shop.intercept_command(id, "step", roll_back_first):
        check(shop.order(id, step("hold", id)), "rolled back")
    check_end(shop, id, "ROLLED_BACK", [])


@add_to(ALONE)
def concurrent_copies_of_a_callback_have_one_effect(shop, id):
    def send_copies(request):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            return list(pool.map(shop.gateway.forward, [request] * 3))[0]

    with shop.gateway.intercept("/assent/steps/", send_copies, ALL):
        check(shop.order(id, step("hold", id)), "committed")
        check(shop.order(undone := draw_id(), step("book", undone), FAIL), "rolled back")
        check_end(shop, id, "COMMITTED", ["order", "hold", "confirm"])
        check_end(shop, undone, "ROLLED_BACK", list_undone(undone))


@add_to(ALONE)
def a_callback_whose_response_is_lost_has_one_effect(shop, id):
    with shop.gateway.intercept("/assent/steps/book", shop.gateway.lose_response):
        check(shop.order(id, step("book", id), FAIL), "rolled back")
        check_end(shop, id, "ROLLED_BACK", list_undone(id))


@add_to(ALONE)
def a_changed_callback_is_refused(shop, id):
    statuses = []

    def send_changed(request):
        for change in {"assent-op": "cancel"}, {"assent-xid": "another"}, {"assent-signature": ""}:
            statuses.append(shop.gateway.forward(dataclasses.replace(request, headers=request.headers | change)).status)
        statuses.append(shop.gateway.forward(dataclasses.replace(request, body=request.body + b" ")).status)
        return shop.gateway.forward(request)

    with shop.gateway.intercept("/assent/steps/hold", send_changed):
        check(shop.order(id, step("hold", id)), "committed")
        check_end(shop, id, "COMMITTED", ["order", "hold", "confirm"])
    check(statuses, [401] * 4)


@add_to(ALONE)
def a_callback_fails_if_its_arguments_have_an_unknown_field(shop, id):
    """A newer release has run the step.  The callback then reaches one of its instances."""
    found = []

    def add_field(value):
        if isinstance(value, dict):
            return {name: add_field(member) for name, member in value.items()} | ({"gift": 1} if value.get("id") == id else {})
        return [add_field(member) for member in value] if isinstance(value, list) else value

    def send_to_old_instance(request):
        key = sign(KEY, "assent-step", "note", request.headers["assent-branch"])
        found.extend([shop.gateway.forward(replace_body(request, key, add_field(request.json()))).status, shop.read_events(id)])
        return shop.gateway.forward(replace_body(request, key, request.json()))

    with shop.gateway.intercept("/assent/steps/note", send_to_old_instance):
        check(shop.order(draw_id(), step("note", id), FAIL), "rolled back")
        check_end(shop, id, "ROLLED_BACK", ["note", "unnote"])
    check(found, [500, ["note"]])


@add_to(ALONE)
def a_step_is_compensated_under_its_former_name(shop, id):
    def rename(request):
        return shop.uplink.forward(request.with_fields(step="reserve", cancelUrl=f"{shop.gateway.url}/assent/steps/reserve",
                                                       signingKey=sign(KEY, "assent-step", "reserve", request.json()["branch"])))

    with shop.intercept_command(id, "step", rename):
        check(shop.order(id, step("book", id), FAIL), "rolled back")
    check_end(shop, id, "ROLLED_BACK", list_undone(id))


@add_to(ALONE, in_stacks=False)
def a_lost_response_of_the_cluster_changes_nothing(shop, _):
    for command in "step", "delegate", "conclude":
        id = draw_id()
        with (shop.intercept_command(id, command, shop.uplink.lose_response),
              hide_query(shop, id) if command == "delegate" else contextlib.nullcontext()):
            check(shop.order(id, step("book", id), step("hold", id)), "committed")
            check_end(shop, id, "COMMITTED", ["order", "book", "hold", "confirm"])


@add_to(ALONE)
def the_query_finds_a_commit_without_a_conclusion(shop, id):
    with shop.intercept_command(id, "conclude", lambda request: None, ALL):
        check(shop.order(id, step("charge", id)), "committed")
        until(lambda: shop.find_commands(id, "conclude"), "the conclusion is lost")
        shop.world.expire(id)
        check_end(shop, id, "COMMITTED", ["order", "charge"])


@add_to(ALONE)
def a_commit_that_fails_after_the_delegation_is_rolled_back(shop, id):
    def end_connection(request):
        end_caller_session(shop)
        return shop.uplink.forward(request)

    with hide_query(shop, id), shop.intercept_command(id, "delegate", end_connection):
        check(shop.order(id, step("book", id)), "rolled back")
    check_end(shop, id, "ROLLED_BACK", list_undone(id))


@add_to(ALONE)
def a_step_does_not_outlive_the_transaction_that_called_it(shop, id):
    """MariaDB silently begins another transaction after a deadlock, and PostgreSQL gives up after any error."""
    sql = "select 1 / 0" if has_postgresql(shop) else "begin not atomic rollback; end"
    check(shop.order(id, step("book", id), {"do": "sql", "sql": sql, "catch": True}), "rolled back")
    check_end(shop, id, "ROLLED_BACK", list_undone(id))


@add_to(ALONE)
def more_orders_than_connections_commit(shop, _):
    together, ids = threading.Barrier(4), [draw_id() for _ in range(12)]
    with shop.world.open_hook(lambda: together.wait(PATIENCE_S), 4) as meet:
        with concurrent.futures.ThreadPoolExecutor(len(ids)) as pool:
            check(list(pool.map(lambda id: shop.order(id, meet, step("hold", id)), ids)), ["committed"] * len(ids))
    for id in ids:
        check_end(shop, id, "COMMITTED", ["order", "hold", "confirm"])


@add_to(ALONE, when=lambda shop: not has_postgresql(shop), is_exclusive=True)
def a_send_takes_no_snapshot(shop, id):
    """From version 11.6, MariaDB would refuse a later update of a row that has changed since.  It is the first send."""
    outside, hook, observed = shop.world.outside, f"/{draw_id()}", []
    url = f"{outside.url}/{id}"

    def observe(request):
        """The leader's own reads are short."""
        observed.append(any("\\n0 read views open" in shop.execute("show engine innodb status") for _ in range(20)))
        return Response(200)

    with outside.intercept(hook, observe, ALL):
        check(shop.order(draw_id(), step("send", id, url=url), step("hook", id, url=outside.url + hook)), "committed")
        check(shop.order(id, step("book", id, send=url, hook=outside.url + hook), FAIL), "rolled back")
        check_end(shop, id, "ROLLED_BACK", list_undone(id))
    check(observed, [True] * 3)  # in the caller, the step and its compensation


@add_to(ALONE, is_exclusive=True)
def messages_follow_the_decision(shop, id):
    """All services use one key, so a message of another one would make the leader deliver that of the compensation."""
    url, undone, last = f"{shop.world.outside.url}/{id}", draw_id(), draw_id()
    check(shop.order(id, step("book", id, send=url), step("send", id, url=url)), "committed")
    check(shop.order(undone, step("book", undone, send=url), step("send", undone, url=url), FAIL), "rolled back")
    check_end(shop, undone, "ROLLED_BACK", list_undone(undone))
    check(shop.order(last, step("send", last, url=url)), "committed")

    def read_messages():
        return list({request.headers["assent-xid"]: request.json() for request, _ in shop.world.outside.find(id)}.values())

    until(lambda: {"id": last, "event": "order"} in read_messages(), "the last message arrives")
    check(read_messages(), [{"id": id, "event": "book"}, {"id": id, "event": "order"}, {"id": last, "event": "order"}])


@add_to(ALONE)
def a_compensation_corrects_a_state_that_was_published_after_its_step(shop, id):
    outside, other, hook = shop.world.outside, draw_id(), f"/{draw_id()}"
    url = f"{outside.url}/{id}"

    def publish(request):
        check(shop.order(other, step("send", other, url=url)), "committed")
        return Response(200)

    def read_events():
        return list({request.headers["assent-xid"]: request.json()["event"] for request, _ in outside.find(id)}.values())

    with outside.intercept(hook, publish):
        check(shop.order(id, step("book", id, send=url), step("hook", id, url=outside.url + hook), FAIL), "rolled back")
    until(lambda: len(read_events()) >= 2, "the compensation's message arrives")
    check(read_events(), ["order", f"unbook:{id.upper()}"])


@add_to(ALONE)
def a_message_is_consumed_once(shop, id):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        responses = pool.map(lambda _: shop.post("/consume", {"id": id, "headers": {"Assent-Message-Id": id}}), range(3))
        assert 200 in [response.status for response in responses]
    check(shop.post("/consume", {"id": id, "headers": {"Assent-Message-Id": id}}).status, 200)
    check(shop.post("/consume", {"id": id, "headers": {}}).status, 500)
    check(shop.read_events(id), ["consumed"])


def queue_step(shop, id, only_waits=False, **payload):
    """Submits a saga whose calls stay in a queue.  Returns a function that delivers the first call of an operation."""
    world, url = shop.world, f"{shop.world.outside.url}/queue/{id}"

    def find_calls(op):
        return [request for request, _ in world.outside.find(f"/queue/{id}") if request.headers["assent-op"] == op]

    def deliver(op):
        call = until(lambda: find_calls(op), f"the {op} is queued")[0]
        headers = {name.title(): value for name, value in call.headers.items() if name.startswith("assent-")}
        headers |= {"Assent-Body": "payload" if op == "action" else "envelope",
                    "Assent-Guard-Key": f"{id}\x1f{call.headers['assent-incarnation']}"}
        check(shop.post("/handle", {"headers": headers, "body": call.body.decode()}).status, 200)

    with world.outside.intercept(f"/queue/{id}", lambda request: Response(202)):
        world.call("POST", "/transaction/saga", {"xid": id, "onFailure": "compensate", "steps": [
            {"actionUrl": "" if only_waits else url, "compensateUrl": url, "acknowledgeMs": 600000, "keepResult": True,
             "payload": {"id": id, **payload}}]})
        if only_waits:  # its webhook comes too late
            world.call("POST", "/transaction/rollback", {"xid": id})
            world.call("POST", "/transaction/acknowledge", {"xid": id, "branch": "01", "outcome": "success", "result": "done"})
        until(lambda: find_calls("compensate" if only_waits else "action"), "the first call is queued")
    return deliver


@add_to(ALONE)
def a_step_from_a_broker_runs_once(shop, id):
    deliver = queue_step(shop, id)
    with shop.uplink.intercept("/acknowledge", shop.uplink.lose_response):
        deliver("action")
    deliver("action")
    saga = shop.world.call("GET", f"/transaction/{id}")
    check((saga["status"], saga["branches"][0]["result"]), ("COMMITTED", "done"))
    check(shop.read_events(id), ["action"])


@add_to(ALONE)
def a_refused_step_from_a_broker_rolls_its_saga_back(shop, id):
    deliver = queue_step(shop, id, fail=True)
    deliver("action")
    deliver("action")
    until(lambda: shop.world.call("GET", f"/transaction/status/{id}")["status"] == "ROLLED_BACK", "the saga rolls back")
    check(shop.read_events(id), [])


@add_to(ALONE)
def a_step_from_a_broker_does_not_follow_its_compensation(shop, id):
    deliver = queue_step(shop, id)
    shop.world.call("POST", "/transaction/rollback", {"xid": id})
    deliver("compensate")
    deliver("action")
    check(shop.read_events(id), [])


@add_to(ALONE)
def a_step_that_only_waits_is_compensated_once(shop, id):
    deliver = queue_step(shop, id, only_waits=True)
    deliver("compensate")
    deliver("compensate")
    check(shop.read_events(id), ["compensation"])


@add_to(ALONE)
def the_service_has_its_url_probed(shop, _):
    def is_reached(response):
        return response and response.status == 200 and response.json()["data"]["service"]

    until(lambda: any(is_reached(response) for _, response in shop.uplink.find("/service/probe")), "a probe succeeds")


# ---- a caller and a called service ----

@add_to(PAIRED)
def a_remote_step_begins_and_commits(shop, stock, id):
    check(shop.order(order := draw_id(), stock.make_call(step("book", id), step("hold", id))), "committed")
    check(stock.read_events(id), ["book", "hold", "confirm"])
    check(shop.world.await_end(id), "COMMITTED")
    check(shop.read_events(order), ["order"])
    check(shop.world.call("GET", f"/transaction/{shop.world.find_xid(id)}")["owner"], shop.name)


@add_to(PAIRED)
def a_rollback_undoes_a_chain(shop, stock, id):
    first, last = draw_id(), draw_id()
    check(shop.order(first, step("book", first), stock.make_call(step("book", id), shop.make_call(step("book", last))), FAIL),
          "rolled back")
    for service, one in (shop, first), (stock, id), (shop, last):
        check_end(service, one, "ROLLED_BACK", list_undone(one))


@add_to(PAIRED)
def a_step_at_the_end_of_a_chain_commits(shop, stock, id):
    check(shop.order(draw_id(), stock.make_call(shop.make_call(step("hold", id)))), "committed")
    check_end(shop, id, "COMMITTED", ["hold", "confirm"])


@add_to(PAIRED)
def a_failure_after_a_remote_step_prevents_the_commit(shop, stock, id):
    check(shop.order(order := draw_id(), stock.make_call(step("book", id), FAIL, catch=True)), "rolled back")
    check_end(stock, id, "ROLLED_BACK", list_undone(id))
    check(shop.read_events(order), [])


@add_to(PAIRED)
def a_remote_step_whose_failure_is_caught_prevents_the_commit(shop, stock, id):
    check(shop.order(draw_id(), stock.make_call(step("book", id, fail=True, catch=True), catch=True)), "rolled back")
    check_end(stock, id, "ROLLED_BACK", [])


@add_to(PAIRED, when=lambda shop, _: are_new(shop))
def requests_without_a_step_need_only_their_claims(shop, stock, id):
    """The claim of a gateway's request covers the further one."""
    def list_commands():
        return {request.headers.get("idempotency-key", name): name for one in {shop, stock}
                for request, _ in one.uplink.find("/transaction/") if xid.encode() in request.path.encode() + request.body
                for name in [request.path.rpartition("/")[2]]}.values()

    check(shop.order(id, stock.make_call(shop.make_call(), query=f"?{id}"), stock.make_call(FAIL, catch=True)), "committed")
    shop.world.xids[id] = xid = find_called_xid(stock, id)
    check_end(shop, id, "COMMITTED", ["order"])
    until(lambda: "conclude" in list_commands(), "the conclusion is recorded")
    check(sorted(list_commands()), ["conclude", "step", "step"])
    check(shop.execute(f"select branch from assent_branch where xid = '{xid}'"), "")


@add_to(PAIRED, when=are_new)
def a_request_outside_the_transaction_needs_no_cluster_and_runs_no_step(shop, stock, id):
    since = len(shop.uplink.find("/transaction/step"))
    check(shop.order(id, stock.make_call(query=f"?{id}", outside=True),
                     stock.make_call(step("book", id), query=f"?{id}", outside=True, catch=True)), "committed")
    check([("assent-transaction" in request.headers, response.status) for request, response in stock.gateway.find(id)],
          [(False, 200), (False, 422)])
    check((shop.read_events(id), shop.uplink.find("/transaction/step")[since:]), (["order"], []))
    assert "book" not in stock.read_events(id)


@add_to(PAIRED)
def a_failed_request_without_a_step_does_not_prevent_the_commit(shop, stock, id):
    check(shop.order(id, step("charge", id), stock.make_call(FAIL, catch=True)), "committed")
    check_end(shop, id, "COMMITTED", ["order", "charge"])


@add_to(PAIRED)
def a_repeated_request_runs_no_step_twice(shop, stock, id):
    with stock.gateway.intercept("/work", stock.gateway.send_twice):
        check(shop.order(draw_id(), stock.make_call(step("book", id), catch=True)), "rolled back")
    check_end(stock, id, "ROLLED_BACK", list_undone(id))


@add_to(PAIRED)
def a_lost_vote_prevents_the_commit(shop, stock, id):
    with stock.gateway.intercept("/work", stock.gateway.lose_response, ALL):
        check(shop.order(draw_id(), stock.make_call(step("book", id), catch=True)), "rolled back")
    check_end(stock, id, "ROLLED_BACK", list_undone(id))


@add_to(PAIRED)
def a_request_that_arrives_after_the_rollback_runs_no_step(shop, stock, id):
    held = []
    with stock.gateway.intercept("/work", held.append, ALL):
        check(shop.order(draw_id(), stock.make_call(step("book", id))), "rolled back")
    assert stock.gateway.forward(held[0]).status >= 400
    check(stock.read_events(id), [])


@add_to(PAIRED)
def a_success_without_a_vote_is_flagged(shop, stock, id):
    with stock.gateway.intercept("/work", lambda request: Response(200, {"Content-Type": "application/json"}, b"{}")):
        assert shop.order(id, step("book", id), stock.make_call(catch=True)) != "committed"
    check_end(shop, id, "ROLLED_BACK HEURISTIC", list_undone(id))


@add_to(PAIRED)
def each_spelling_of_a_target_has_one_signature(shop, stock, id):
    for query, arriving in ("?q=caf%C3%A9+a%26b", "?q=caf%c3%a9+a%26b"), ("?n=100%25", "?n=100%25"), ("", "?"):
        with stock.gateway.intercept("/work", lambda r: stock.gateway.forward(dataclasses.replace(r, path=f"/work{arriving}"))):
            check(shop.order(draw_id(), stock.make_call(step("charge", id), query=query)), "committed")


@add_to(PAIRED)
def a_request_for_another_target_is_refused(shop, stock, id):
    with stock.gateway.intercept("/work", lambda r: stock.gateway.forward(dataclasses.replace(r, path="/work?n=2"))):
        check(shop.order(draw_id(), stock.make_call(step("book", id), query="?n=1")), "rolled back")
    check(stock.gateway.find("/work")[-1][1].status, 403)
    check(stock.read_events(id), [])


# ---- kills ----

@add_to(KILLS)
def a_caller_is_killed_before_its_delegation(shop, stock, id):
    with hide_announcement(stock), shop.intercept_command(id, "delegate", lambda request: shop.kill()):
        check(shop.order(order := draw_id(), stock.make_call(step("book", id))), None)
    shop.revive()
    shop.world.expire(id)
    check_end(stock, id, "ROLLED_BACK", list_undone(id))
    check(shop.read_events(order), [])


@add_to(KILLS)
def a_caller_is_killed_before_its_commit(shop, stock, id):
    with hide_announcement(stock), shop.intercept_command(id, "delegate", lambda r: shop.uplink.forward(r) and shop.kill()):
        check(shop.order(order := draw_id(), stock.make_call(step("book", id))), None)
    shop.revive()
    check_end(stock, id, "ROLLED_BACK", list_undone(id))
    check(shop.read_events(order), [])


@add_to(KILLS)
def a_caller_is_killed_after_its_commit(shop, stock, id):
    with shop.intercept_command(id, "conclude", lambda request: shop.kill()):
        check(shop.order(order := draw_id(), stock.make_call(step("hold", id))), None)
    shop.revive()
    shop.world.expire(id)
    check_end(stock, id, "COMMITTED", ["hold", "confirm"])
    check(shop.read_events(order), ["order"])


@add_to(KILLS)
def a_service_is_killed_before_its_step_commits(shop, stock, id):
    with stock.world.open_hook(stock.kill) as hook:
        assert shop.order(draw_id(), stock.make_call(step("book", id, hook=hook["url"]))) != "committed"
    stock.revive()
    shop.world.expire(id)
    check_end(stock, id, "ROLLED_BACK", [])


@add_to(KILLS)
def a_service_is_killed_before_its_vote(shop, stock, id):
    with stock.world.open_hook(stock.kill) as hook:
        assert shop.order(draw_id(), stock.make_call(step("book", id), hook)) != "committed"
    stock.revive()
    shop.world.expire(id)
    check_end(stock, id, "ROLLED_BACK", list_undone(id))


@add_to(KILLS)
def a_service_is_killed_in_its_compensation(shop, stock, id):
    calls = []

    def kill_at_second_call(request):
        calls.append(request)
        return Response(200) if len(calls) == 1 else stock.kill()

    with shop.world.outside.intercept(f"/{id}", kill_at_second_call, 2):
        book = step("book", id, hook=f"{shop.world.outside.url}/{id}")
        assert shop.order(draw_id(), stock.make_call(book), FAIL) != "committed"
        until(lambda: stock.is_killed, "the compensation runs")
    stock.revive()
    check_end(stock, id, "ROLLED_BACK", list_undone(id))


@add_to(KILLS, is_exclusive=True)
def the_leader_is_killed_after_the_delegation(shop, stock, id):
    def kill_leader(request):
        shop.uplink.forward(request)
        shop.world.cluster.kill_leader()

    with hide_announcement(stock), shop.intercept_command(id, "delegate", kill_leader):
        outcome = shop.order(order := draw_id(), stock.make_call(step("hold", id)))
    shop.world.cluster.start()
    is_committed = shop.read_events(order) == ["order"]  # the query may have overtaken a slow repetition
    check(outcome, "committed" if is_committed else "rolled back")
    check_end(stock, id, *(("COMMITTED", ["hold", "confirm"]) if is_committed else ("ROLLED_BACK", ["hold", "cancel"])))


@add_to(KILLS)
def old_guard_rows_are_pruned_after_a_restart(shop, _, id):
    check(shop.order(id, step("charge", id)), "committed")
    shop.kill()
    old = "now() - interval '40' day"
    rows = {"old": (1, 0, old), "unfinished": (-1, 0, old), "recent": (1, 0, "now() - interval '20' day"),
            "consumer:forever": (1, 0, old), "consumer:month": (1, 30 * 86400, old), "consumer:year": (1, 365 * 86400, old)}
    shop.execute(f"update assent_branch set update_time = {old} where xid = 'assent-steps'; "
                 "insert into assent_branch (xid, branch, state, token, create_time, update_time) values " +
                 ", ".join(f"('{id}', '{branch}', {state}, {token}, {time}, {time})"
                           for branch, (state, token, time) in rows.items()))
    # The database's clock seems a day behind the service's.  A pooler's sessions would keep their search path.
    if is_behind := has_postgresql(shop) and not shop.world.pooler_port:
        shop.execute("create function public.now() returns timestamptz return pg_catalog.now() - interval '1' day; "
                     f"alter database {shop.name} set search_path = public, pg_catalog")
    shop.revive()

    def list_branches():
        return shop.execute(f"select branch from assent_branch where xid = '{id}' order by branch").split()

    until(lambda: not {"old", "consumer:month"} & set(list_branches()), "the old rows are deleted")
    check(list_branches(), ["consumer:forever", "consumer:year", "recent", "unfinished"])
    if is_behind:
        needed_days = shop.execute("select round((extract(epoch from now()) - token) / 86400) from assent_branch "
                                   "where branch like 'cluster %'; drop function public.now()")
        check(needed_days, "30")
