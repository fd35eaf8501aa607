"""Where the session of a global transaction differs from an ordinary one, the application learns of it."""
import secrets

import pytest
import sqlalchemy
from sqlalchemy import orm
from stacks import Account, expect_report

import assent.sqlalchemy


def create_engine(server, level="REPEATABLE READ"):
    return sqlalchemy.create_engine(server.url, creator=server.connect, poolclass=sqlalchemy.NullPool, isolation_level=level)


@pytest.mark.parametrize("index", [0, 1])
@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ"])
def test_a_commit_keeps_the_snapshot(assent_client, bank, caplog, index, level):
    server, query = bank.servers[index], sqlalchemy.select(Account.balance).filter_by(id=bank.account)
    binds = {Account: (server.name, create_engine(server, level))}
    for plan, is_stale in ("read commit lock read", True), ("read commit lock lock", False), ("lock read commit read", False):
        with expect_report("refused" * (is_stale and level != "READ COMMITTED"), "keeps its snapshot", caplog):
            with assent.sqlalchemy.begin(assent_client.transaction(strict="pedantic"), binds) as session:
                for verb in plan.split():
                    session.commit() if verb == "commit" else session.scalar(query if verb == "read" else query.with_for_update())


def test_an_insert_after_a_lock_needs_no_new_snapshot(assent_client, bank):
    binds = {Account: ("postgresql", create_engine(bank.servers[0]))}
    with assent.sqlalchemy.begin(assent_client.transaction(strict="pedantic"), binds) as session:
        session.info["assent"].lock(bank.account)
        sql = f"insert into account select * from (values ('{secrets.token_hex(8)}', 0)) as given"
        session.execute(sqlalchemy.text(sql), bind_arguments={"mapper": Account})


def test_a_serialization_failure_cannot_be_repeated_within_the_branch(assent_client, bank):
    binds = {Account: ("postgresql", create_engine(bank.servers[0]))}
    with pytest.raises(sqlalchemy.exc.OperationalError, match="only the entire transaction can be repeated"):
        with assent.sqlalchemy.begin(assent_client.transaction(), binds) as session:
            bank.servers[0].run(bank.sql(1))
            session.get(Account, bank.account, with_for_update=True)


@pytest.mark.parametrize("index, report", [(0, ""), (1, "refused")])
def test_a_session_class_that_overrules_the_binds(assent_client, bank, caplog, index, report):
    class Session(orm.Session):
        def get_bind(self, *_, **__):
            return pairs[index][1]

    pairs = [(server.name, create_engine(server)) for server in bank.servers]
    binds = {Account: pairs[0], sqlalchemy.Table("other", sqlalchemy.MetaData()): pairs[1]}
    with expect_report(report, "another database than `binds`", caplog):
        with assent.sqlalchemy.begin(assent_client.transaction(strict="pedantic"), binds, Session) as session:
            session.get(Account, bank.account)
