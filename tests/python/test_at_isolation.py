"""What an application learns of AT's early commit: incomplete rollbacks below it, and reads of undecided rows."""
import contextvars
import secrets

import pytest
import sqlalchemy
import stacks
from servers import execute
from sqlalchemy import orm

import assent.sqlalchemy


@pytest.mark.parametrize("mode", ["XA", "AT"])
def test_a_parent_reports_the_incomplete_rollback_of_a_nested_transaction(assent_client, bank, mode):
    bank.servers[1].run("create table if not exists history (n int)")
    with pytest.raises(KeyError) as raised, assent_client.transaction(mode, wait=90) as parent:
        with assent_client.transaction("AT", parent=parent.xid) as tx:
            bank.transfer(tx)
            execute(bank.connections[1], "insert into history values (1)")
        raise KeyError
    # The block waits only for a few seconds.
    expected = "has the outcome UNVERIFIED" if parent.state.status == "ROLLED_BACK" else "nested transactions yet"
    assert expected in raised.value.__notes__[0]
    assert assent_client.state(parent.xid, wait=90).outcome == "UNVERIFIED"
    bank.check(100, 100)


@pytest.mark.parametrize("mode", ["XA", "AT"])
def test_a_parent_reports_that_a_nested_rollback_is_stuck(assent_client, bank, mode):
    server, account = bank.servers[0], secrets.token_hex(8)
    server.run("create table card (owner text references account)")
    try:
        with pytest.raises(KeyError, match="nested transactions yet"), assent_client.transaction(mode, wait=0.3) as parent:
            with assent_client.transaction("AT", parent=parent.xid) as tx:
                tx.join(server.name, bank.connections[0])
                execute(bank.connections[0], f"insert into account values ('{account}', 1)")
            contextvars.Context().run(server.run, "insert into card values (%s)", [account])  # as another process
            raise KeyError
        server.run("delete from card")  # DROP could deadlock with an attempt of the rollback
        assert assent_client.state(parent.xid, wait=90).status == "ROLLED_BACK"
    finally:
        server.run("drop table card")


@pytest.mark.parametrize("index", [0, 1])
@pytest.mark.parametrize("mode, writes, report", [("AT", False, "refused"), ("AT", True, ""), ("XA", False, "")])
def test_pedantic_refuses_a_lock_without_a_write(assent_client, bank, caplog, index, mode, writes, report):
    locking, other = bank.connections[index], bank.connections[1 - index]
    block = assent_client.transaction(mode, strict="pedantic", wait=90)
    with stacks.expect_report(report, "locks rows of account", caplog), block as tx:
        for server, connection in zip(bank.servers, bank.connections):
            tx.join(server.name, connection)
        execute(locking, f"select balance from account where id = '{bank.account}' for update")
        for connection in [locking, other] if writes else [other]:
            execute(connection, bank.sql(1))


@pytest.mark.parametrize("mode, report", [("AT", "refused"), ("XA", "")])
def test_pedantic_refuses_a_version_counter(assent_client, bank, caplog, mode, report):
    class Base(orm.DeclarativeBase):
        pass

    class Account(Base):
        __tablename__ = "account"
        id: orm.Mapped[str] = orm.mapped_column(primary_key=True)
        balance: orm.Mapped[int] = orm.mapped_column()
        __mapper_args__ = {"version_id_col": balance}  # noqa: RUF012

    server = bank.servers[0]
    engine = sqlalchemy.create_engine(server.url, poolclass=sqlalchemy.NullPool)
    binds = {Account: (server.name, engine)}
    with stacks.expect_report(report, "increments the version of Account", caplog):
        with assent.sqlalchemy.begin(assent_client.transaction(mode, strict="pedantic", wait=90), binds) as session:
            session.get(Account, bank.account).id += "x"
    assert server.balance(bank.account + "x" * (not report)) == 100 + (not report)
