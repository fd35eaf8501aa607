"""The examples of docs/build/failures.md do what that page says."""
import logging
import re
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import test_processes
from pages import read_page
from processes import until
from servers import SOURCES
from sqlalchemy import text
from test_processes import for_servers

import assent

shop = test_processes.shop


def read_example(section, language):
    return re.search(rf"(?s)```{language}\n(.*?)```", read_page(SOURCES / f"docs/build/failures.md#{section}"))[1]


def load_example(shop, section, name, charge):
    step = shop.steps.saga_step(compensate=lambda session: shop.events.append("refund"))(charge)
    names = {"sessions": shop.sessions, "client": shop.client, "text": text, "log": logging.getLogger("shop"), "charge": step}
    exec(read_example(section, "python"), names)
    return names[name]


@for_servers("postgresql")
def test_a_repeated_request_waits_for_the_first_and_gets_its_response(shop):
    is_charging = threading.Event()

    def has_waiter():
        with shop.engine.connect() as connection:
            return connection.scalar(text("select count(*) from pg_locks where not granted")) > 0

    def charge(session, cents: int) -> str:
        shop.events.append("charge")
        is_charging.set()
        until(has_waiter, "the repetition waits for the key")
        return f"receipt for {cents}"

    with shop.engine.begin() as connection:
        connection.execute(text("drop table if exists checkout"))
        connection.execute(text(read_example("make-a-request-safe-to-retry", "sql")))
    check_out = load_example(shop, "make-a-request-safe-to-retry", "check_out", charge)
    with ThreadPoolExecutor() as threads:
        first = threads.submit(check_out, "cart-1", 2500)
        assert is_charging.wait(60)
        assert check_out("cart-1", 2500) == first.result() == "receipt for 2500"
    assert shop.events == ["charge"]


@for_servers("postgresql")
def test_the_business_key_leads_to_the_failed_step(shop, caplog):
    def charge(session, cents: int):
        raise assent.Refused("the card was declined")

    order = load_example(shop, "find-out-why-an-order-failed", "order", charge)
    with caplog.at_level(logging.INFO, "shop"), pytest.raises(assent.Refused):
        order(17, 2500)
    [listed] = shop.client.request("GET", "transactions?businessKey=order-17")["transactions"]
    assert f"order 17 is transaction {listed['xid']}" in caplog.messages
    [step] = shop.client.request("GET", f"transaction/{listed['xid']}")["branches"]
    assert "the card was declined" in step["failure"]
