"""What a block leaves to the code around it: its exception, its closed connection and the locks of its stream."""
import asyncio
import contextlib
import dataclasses

import aiomysql
import MySQLdb
import pymysql
import pytest
from processes import until
from servers import execute
from test_guard import UNSIGNED, make_request

import assent


@dataclasses.dataclass(frozen=True)
class Declined(Exception):
    reason: str


def test_a_frozen_exception_leaves_a_block_unchanged(assent_client, assent_node, bank, sqlite):
    def decline(connection):
        raise Declined("step")

    async def decline_async():
        async with assent.AsyncClient(assent_node.url) as client:
            with pytest.raises(Declined):
                async with client.transaction():
                    raise Declined("task")

    with pytest.raises(Declined), assent_client.transaction() as tx:
        bank.transfer(tx)
        raise Declined("transaction")
    bank.check(100, 100)
    bank.check_connections_are_free()
    with pytest.raises(Declined), UNSIGNED.enter(sqlite.connect, make_request("action", "frozen")):
        raise Declined("guard")
    with pytest.raises(Declined):
        assent.Steps(sqlite.connect).saga_step(compensate=decline, require_transaction=False)(decline)()
    asyncio.run(decline_async())


@pytest.mark.parametrize("driver", [pymysql, MySQLdb])
def test_the_application_may_close_the_connection_of_a_nested_branch(assent_client, bank, driver):
    server = bank.servers[1]
    with assent_client.transaction("TCC", wait=90) as parent:
        with driver.connect(host="127.0.0.1", port=server.port, user="root", database="bank") as connection:
            with assent_client.transaction(parent=parent.xid) as tx:
                tx.join(server.name, connection)
                execute(connection, bank.sql(1))
    bank.check(100, 101)
