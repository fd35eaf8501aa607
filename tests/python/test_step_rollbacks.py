"""What a block and its hooks see and leave when steps are compensated."""
import contextlib

import django.db
import pytest
import servers
import stacks
import test_steps
from django.db import transaction
from test_propagation import KEY, create_http
from test_steps import expect_finding, for_kinds

import assent
from assent._transactions import parent as _parent

shop, client = test_steps.shop, test_steps.client


@for_kinds(["wsgi-psycopg-postgresql"])
@pytest.mark.parametrize("other_status", [None, 200, 503])
def test_a_block_that_has_called_a_service_compensates_before_it_ends(shop, client, other_status, monkeypatch):
    """The service has only the thread that runs the block.  The other one declines, perhaps after a step of its own."""
    def decline(request):
        if request.target == "/cancel":
            balances.append(shop.read())
            return statuses[0], b'{"step": "done"}'
        if other_status is not None:
            client.request("POST", "transaction/step", step | {"xid": shop.tx.xid, "cancelUrl": f"{url}/cancel"})
        return 402, b""

    async def order():
        try:
            with shop.client.transaction(retry_base_ms=20, retry_cap_ms=50) as shop.tx:
                await shop.call(shop.saga, 10)
                with contextlib.suppress(assent.Error):
                    http.post("/")
                raise KeyError
        except KeyError as error:
            seen.append((shop.read(), "not been compensated yet" in str(getattr(error, "__notes__", ""))))

    monkeypatch.setattr(_parent, "CALLBACK_SECONDS", 0.3 if other_status == 503 else 60)
    seen, balances, statuses = [], [], [other_status]
    step = {"branch": "other", "step": "other", "signingKey": "k" * 32}
    with servers.serve(decline) as url, create_http(url) as http:
        assert shop.send(order).status_code == 200
        statuses[0] = 200
        shop.check(shop.tx, "ROLLED_BACK", 100)
    assert seen == [(110, True) if other_status == 503 else (100, False)]
    assert set(balances) == (set() if other_status is None else {110})


@for_kinds(["wsgi-psycopg-postgresql"])
def test_the_hook_of_a_step_may_send_a_message(shop, client, caplog):
    received = []
    with servers.serve(lambda request: received.append(request) or (200, b"")) as url:
        shop.inside["saga"] = lambda _: transaction.on_commit(lambda: client.message([assent.Step(url, "")], wait=90), "steps")
        with expect_finding(caplog, ""), client.transaction():
            shop.send((shop.saga, 10))
    assert (len(received), shop.read()) == (1, 110)


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_step_that_waits_for_an_enclosing_atomic_fails_with_the_cause(shop, client):
    with pytest.raises(django.db.OperationalError, match="its caller holds"), transaction.atomic("steps"):
        stacks.DjangoAccount.objects.using("steps").select_for_update().get(id=shop.account)
        with assent.outside(), client.transaction(timeout_ms=600_000) as tx:
            shop.saga(10, account=shop.account)
    shop.check(tx, "ROLLED_BACK", 100)


@for_kinds(["fastapi-psycopg-postgresql"])
def test_the_warning_of_an_outstanding_compensation_has_its_error(shop, client, caplog):
    def redirect(request):
        return (200, b'{"step":"done"}') if is_repaired else (301, b"business data", {"Location": "/"})

    is_repaired = False
    with servers.serve(redirect) as url:
        shop.steps._settings = url, [KEY.encode()]
        with pytest.raises(KeyError), client.transaction(wait=2, retry_base_ms=20, retry_cap_ms=50) as tx:
            shop.saga(1, account=shop.account)
            raise KeyError
        is_repaired = True
        client.state(tx.xid, wait=90)
    assert "301" in caplog.text.partition("not been compensated yet")[2] and "business data" not in caplog.text
