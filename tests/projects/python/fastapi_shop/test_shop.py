"""These tests run with pytest.  They need no variable of assent, no web server and no broker."""

from datetime import timedelta

import assent.testing
import httpx
import pytest
import shop

pytestmark = pytest.mark.anyio


@pytest.fixture
def anyio_backend():
    return "asyncio"


@pytest.fixture
async def http():
    async with shop.engine.begin() as connection:
        await connection.run_sync(shop.Base.metadata.drop_all)
        await connection.run_sync(shop.Base.metadata.create_all)
    async with shop.sessions.begin() as session:
        session.add(shop.Stock(item="book", count=5))
    async with httpx.AsyncClient(transport=httpx.ASGITransport(shop.app), base_url="http://shop") as http:
        yield http
    await shop.engine.dispose()


async def read_state():
    async with shop.sessions() as session:
        order = await session.get(shop.Order, 1)
        return order and order.status, (await session.get(shop.Stock, "book")).count


async def test_a_paid_order_is_shipped(assent_cluster, http):
    await http.put("/orders/1?count=2")
    assert await assent_cluster.list_messages_async() == [assent.testing.SentMessage("kafka://events/orders", {"order": 1}, "1")]
    await shop.fulfil.signal("order-1", shop.paid)
    assert (await shop.fulfil.status("order-1", wait=60)).result == "shipped"
    assert await read_state() == ("shipped", 3)


async def test_an_unpaid_order_is_closed_after_three_days(assent_cluster, http):
    await http.put("/orders/1?count=2")
    await assent_cluster.skip_async(timedelta(days=2, hours=23))
    assert await read_state() == ("open", 3)
    await assent_cluster.skip_async(timedelta(hours=2))
    assert await read_state() == ("closed", 5)


async def test_a_refused_order_leaves_nothing(assent_cluster, http):
    assert (await http.put("/orders/1?count=4")).status_code == 409
    assert await assent_cluster.list_messages_async() == []
    assert await read_state() == (None, 5)


async def test_the_steps_of_an_order_need_no_node(http):
    with assent.testing.record() as recording:
        assert await assent.testing.check_steps_async(lambda: shop.place_order(1, 2), read_stock) == 3
    assert [message.payload for message in recording.messages] == [{"order": 1}]
    assert recording.processes == [assent.testing.ProcessCommand("start", "fulfil", "order-1", {"order": 1, "count": 2})]


async def read_stock():
    return (await read_state())[1]


async def test_a_step_without_a_node_names_the_fixture(http):
    with pytest.raises(assent.Error, match="assent_cluster"):
        await http.put("/orders/1?count=2")
