"""Situations with the transaction that a function gets from its stack, and with the stack's RPCs."""
from services import draw_id
from situations import ALONE, FAIL, NEVER_MS, PAIRED, add_to, check, check_end, list_undone, step


def nest(name, *actions, **more):
    return {"do": name, "actions": actions, **more}


def insert(id, event):
    return {"do": "sql", "sql": f"insert into journal (id, event) values ('{id}', '{event}')"}


def has_rpc(shop):
    return bool({"grpc", "connect"} & set(shop.stack.split(",")))


@add_to(ALONE)
def a_savepoint_undoes_only_its_own_statements(shop, id):
    savepoint = nest("savepoint", insert(id, "inner"))
    check(shop.order(id, savepoint, step("charge", id), savepoint, insert(id, "outer")), "committed")
    check_end(shop, id, "COMMITTED", ["order", "charge", "outer"])


@add_to(ALONE)
def a_savepoint_does_not_commit_its_transaction(shop, id):
    check(shop.order(id, nest("savepoint", insert(id, "inner")), insert(id, "outer"), FAIL), "rolled back")
    check(shop.read_events(id), [])


@add_to(ALONE)
def a_rollback_to_a_savepoint_around_a_step_prevents_the_commit(shop, id):
    check(shop.order(id, nest("savepoint", step("book", id), catch=True)), "rolled back")
    check_end(shop, id, "ROLLED_BACK", list_undone(id))
    check(shop.order(first := draw_id(), step("book", first), nest("savepoint", step("book", second := draw_id()), catch=True)),
          "rolled back")
    for one in first, second:
        check_end(shop, one, "ROLLED_BACK", list_undone(one))


@add_to(PAIRED, when=lambda shop, stock: shop is stock)
def a_rollback_to_a_savepoint_around_a_remote_step_prevents_the_commit(shop, stock, id):
    check(shop.order(id, nest("savepoint", stock.make_call(step("book", id)), catch=True)), "rolled back")
    check_end(stock, id, "ROLLED_BACK", list_undone(id))


@add_to(ALONE)
def a_function_cannot_commit_its_transaction(shop, id):
    check(shop.order(id, step("book", id), {"do": "commit"}, timeoutMs=NEVER_MS), "rolled back")
    check_end(shop, id, "ROLLED_BACK", list_undone(id))


@add_to(ALONE)
def a_transaction_that_has_committed_by_sql_is_not_reported_as_rolled_back(shop, id):
    outcome = shop.order(order := draw_id(), step("book", id), {"do": "sql", "sql": "commit"}, FAIL, timeoutMs=NEVER_MS)
    if shop.read_events(order):
        check(outcome, "unknown")
        assert shop.world.await_end(id) != "ROLLED_BACK", "the outcome is not flagged"
    else:  # the library has refused the statement
        check(outcome, "rolled back")
        check_end(shop, id, "ROLLED_BACK", list_undone(id))


@add_to(ALONE, when=has_rpc)
def the_step_of_an_rpc_ends_as_its_caller(shop, id):
    check(shop.order(id, nest("rpc", step("hold", id))), "committed")
    check(shop.read_events(id), ["order", "hold", "confirm"])
    check(shop.list_commands(id), ["step", "conclude"])
    check(shop.order(undone := draw_id(), nest("rpc", step("book", undone)), FAIL, timeoutMs=NEVER_MS), "rolled back")
    check_end(shop, undone, "ROLLED_BACK", list_undone(undone))


@add_to(ALONE, when=has_rpc)
def a_failed_rpc_does_not_commit_its_step(shop, id):
    check(shop.order(id, nest("rpc", step("book", id), FAIL, catch=True), timeoutMs=NEVER_MS), "rolled back")
    check_end(shop, id, "ROLLED_BACK", list_undone(id))


@add_to(ALONE, when=has_rpc)
def a_failed_rpc_without_a_step_does_not_prevent_the_commit(shop, id):
    check(shop.order(id, nest("rpc", FAIL, catch=True), step("charge", id)), "committed")
    check_end(shop, id, "COMMITTED", ["order", "charge"])
