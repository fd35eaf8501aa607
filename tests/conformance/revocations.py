"""Situations with the message of a compensation whose step has sent one."""
from processes import until
from services import draw_id
from situations import ALONE, FAIL, add_to, check, list_undone, step


def undo_sending_step(shop, id, **more):
    """Returns the xids of the parked rows, once the leader has dealt with those of the step and its compensation."""
    table = shop.world.call("POST", f"/resource/{shop.name}/outbox/create", {})["table"]
    check(shop.order(id, step("book", id, send=f"{shop.world.outside.url}/{id}", **more), FAIL), "rolled back")
    shop.world.await_end(id)
    check(shop.read_events(id), list_undone(id))
    rows = f"from {table} where parent = '{shop.world.find_xid(id)}'"
    until(lambda: not shop.execute(f"select xid {rows} and state <> 'parked'"), "the leader has read the rows")
    return shop.execute(f"select xid {rows}").split()


@add_to(ALONE, is_exclusive=True)
def a_revocation_is_discarded_with_the_message_of_its_step(shop, _):
    """One to the step's own destination needs no declaration.  Another service's message of the key would make it leave."""
    for is_unkeyed in True, False:
        for is_declared in True, False:
            id = draw_id()
            more = {"undoSend": f"{shop.world.outside.url}/{id}/released", "revocation": True} if is_declared else {}
            check(undo_sending_step(shop, id, unkeyed=is_unkeyed, **more), [])
            check((shop.world.await_end(id), shop.world.outside.find(id)), ("ROLLED_BACK", []))


@add_to(ALONE, is_exclusive=True)
def a_step_that_has_recorded_no_destination_is_revoked(shop, id):
    """Its markers are made those of release 0.7 before the compensation runs."""
    def forget_destination(request):
        rows = f"xid like '{shop.world.find_xid(id)}%' and branch like"
        shop.execute(f"delete from assent_branch where {rows} '!to:%'")
        shop.execute(f"update assent_branch set token = 0 where {rows} '%!sent'")
        return shop.gateway.forward(request)

    with shop.gateway.intercept("/assent/steps/book", forget_destination):
        check(undo_sending_step(shop, id), [])
    check((shop.world.await_end(id), shop.world.outside.find(id)), ("ROLLED_BACK", []))


@add_to(ALONE, is_exclusive=True)
def the_message_of_a_compensation_to_another_destination_is_parked(shop, _):
    for is_unkeyed in True, False:
        id, outside = draw_id(), shop.world.outside
        parked = undo_sending_step(shop, id, unkeyed=is_unkeyed, undoSend=f"{outside.url}/{id}/refunds")
        found = len(parked), shop.world.await_end(id), outside.find(id)
        for xid in parked:  # before the check, since a parked row holds its key
            shop.world.call("POST", f"/resource/{shop.name}/outbox/correct",
                            {"xid": xid, "parent": "", "by": "ann", "reason": "the refund is due"})
        check(found, (1, "ROLLED_BACK UNVERIFIED", []))
        refund = until(lambda id=id, outside=outside: outside.find(id), "the refund arrives")[0][0]
        check((refund.path, refund.json()["event"]), (f"/{id}/refunds", f"unbook:{id.upper()}"))
