"""What a later call learns of an earlier one that another process has served."""
import contextlib
import dataclasses
import decimal
import secrets

import pytest
import sqlalchemy
import test_steps
from sqlalchemy import orm
from stacks import Account, DjangoAccount, expect_report
from test_guard import UNSIGNED, make_request
from test_steps import for_kinds

import assent
from assent._base.blocking import run
from assent._steps.checks import Trial

client, shop = test_steps.client, test_steps.shop


@orm.registry().mapped
class Fund:
    __table__ = sqlalchemy.Table("fund", sqlalchemy.MetaData(), sqlalchemy.Column("id", sqlalchemy.Text, primary_key=True),
                                 sqlalchemy.Column("free", sqlalchemy.Integer), sqlalchemy.Column("held", sqlalchemy.Numeric))


def forget_calls():
    for value in vars(_call_sites).values():
        if isinstance(value, _call_sites.Recent):
            value.clear()


@pytest.fixture(params=["sqlite", "postgresql", "mariadb"])
def engine(request):
    server = request.getfixturevalue(request.param)
    return sqlalchemy.create_engine(server.url, creator=server.connect, poolclass=sqlalchemy.NullPool)


def test_a_guarded_compensation_is_compared_with_its_action(engine, caplog):
    for path, hooks, warning, report in [
            ("/", "", "has not read `call.op`", "logged"), ("/undo", "", "has not read", ""),
            ("/undo", "action", "its compensation has none", "logged"), ("/undo", "action compensate", "has none", "")]:
        xid = secrets.token_hex(8)
        with expect_report(report, warning, caplog):
            for op, target in ("action", "/"), ("compensate", path):
                forget_calls()
                request = dataclasses.replace(make_request(op, xid, "5"), target=target)
                with orm.Session(engine) as session, UNSIGNED.enter(session, request):
                    session.add(Account(id=op + xid, balance=0))
                    if op in hooks:
                        sqlalchemy.event.listen(session, "after_commit", id)


@pytest.mark.parametrize("declaration, report", [(contextlib.nullcontext, "logged"), (assent.outside, "")])
def test_a_write_of_a_hook_that_a_repetition_would_skip(engine, caplog, declaration, report):
    def book(_):
        with declaration(), engine.begin() as connection:
            connection.execute(sqlalchemy.insert(Account).values(id=secrets.token_hex(8), balance=0))

    for enter in (lambda: UNSIGNED.enter(session, make_request("action", secrets.token_hex(8))),
                  lambda: UNSIGNED.consume(session, {"id": secrets.token_hex(8)}, consumer="ledger")):
        with expect_report(report, "a crash loses that write", caplog), orm.Session(engine) as session, enter():
            session.add(Account(id=secrets.token_hex(8), balance=0))
            sqlalchemy.event.listen(session, "after_commit", book)


@pytest.mark.parametrize("between", [int, forget_calls])
def test_two_consumers_under_one_name(engine, caplog, between):
    def handle(work):
        with engine.connect() as connection, UNSIGNED.consume(connection, {"id": message.encode()}, consumer="shop"):
            work()

    message, bill, ship = secrets.token_hex(8), lambda: int(), lambda: str()
    for work, report in (bill, ""), (bill, ""), (ship, "logged"):
        between()
        with expect_report(report, "give each a name of its own", caplog):
            handle(work)


@pytest.mark.parametrize("done, undone, warning", [
    ("update points set n = 1", "select 1", "leaves points"), ("update points set n = 1", "update points set n = 0", ""),
    ("update points set n = 1 -- declared", "select 1", ""), ("select 1", "delete from points", "changes points"),
    ("select 1", "update points set n = 1", "")])
def test_the_tables_of_a_compensation_that_takes_the_result(sqlite, caplog, done, undone, warning):
    def enrol(session) -> str:
        if "declared" in done:
            with assent.outside():
                session.execute(sqlalchemy.text(done))
        else:
            session.execute(sqlalchemy.text(done))
        session.add(Account(id="a", balance=0))
        return "a"

    def leave(session, result: str):
        session.execute(sqlalchemy.text(undone))
        session.delete(session.get(Account, result))

    sqlite.run("create table points as select 0 as n")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    with expect_report("logged" * bool(warning), warning or "points", caplog):
        run((trial := Trial()).run(assent.Steps(engine).saga_step(compensate=leave)(enrol)))
        run(trial.finish("cancel"))


def test_the_error_of_an_empty_compensation_says_that_it_is_empty(sqlite):
    with pytest.raises(KeyError, match="work that has not committed"):
        with UNSIGNED.enter(sqlite.connect, make_request("compensate", secrets.token_hex(8))):
            raise KeyError


def test_false_fails_a_step_even_if_its_compensation_takes_the_result(sqlite):
    step = assent.Steps(sqlite.connect).saga_step(compensate=lambda _, result: None, name="a")(lambda _: False)
    with pytest.raises(assent.Error, match="returned False"):
        run(Trial().run(step))


@for_kinds(["fastapi-pymysql-mariadb", "wsgi-psycopg-postgresql"])
def test_a_compensation_that_does_not_reverse_the_change_of_its_step(shop, client, caplog):
    def change(session, verbs):
        rows = DjangoAccount.objects.using("steps")
        for verb in verbs:
            if verb == "create":
                rows.create(id=name, balance=100) if shop.is_django else session.add(Account(id=name, balance=100))
            elif verb == "bulk":
                rows.filter(id=name).update(balance=7) if shop.is_django else session.execute(
                    sqlalchemy.update(Account).filter_by(id=name).values(balance=7))
            else:
                row = rows.get(id=name) if shop.is_django else session.get(Account, name, with_for_update=True)
                if verb == "delete":
                    row.delete() if shop.is_django else session.delete(row)
                else:
                    row.balance = 100 if verb == "restore" else row.balance + verb
                    row.save() if shop.is_django else session.flush()
        return 1

    shop.inside = dict.fromkeys(["tcc", "saga"], lambda session: change(session, done))
    shop.inside |= dict.fromkeys(["cancel", "undo"], lambda session: change(session, undone))
    for step, done, undone, report in [
            (shop.saga, [-10], [15], "logged"), (shop.tcc, [10], [-9], "logged"), (shop.saga, [4, 6], [-10], ""),
            (shop.saga, [-1], [-1], "logged"),
            (shop.saga, [1], [1], ""), (shop.saga, [10, "bulk"], [-3], ""), (shop.saga, [10], ["bulk", -3], "")]:
        shop.server.run(f"insert into account values ('{(name := secrets.token_hex(8))}', 100)")
        with expect_report(report, "account.balance", caplog):
            with pytest.raises(KeyError), client.transaction() as tx:
                shop.send((step, 0))
                raise KeyError
            shop.check(tx, "ROLLED_BACK", 100)
    for done, rival, undone, report in [
            ([10], 5, ["restore"], "logged"), ([10, 1], 0, ["restore"], ""), ([10], 5, [-10], ""), ([0], 5, [0], ""),
            ([decimal.Decimal("1.4")], 0, ["restore"], ""), (["create", 10], 5, ["delete"], "logged"),
            (["create", 10], 0, ["delete"], ""), (["create", "bulk"], 0, ["delete"], "")]:
        name = secrets.token_hex(8)
        if "create" not in done:
            shop.server.run(f"insert into account values ('{name}', 100)")
        with expect_report(report, "discards a later change of account.balance", caplog):
            with pytest.raises(KeyError), client.transaction() as tx:
                shop.send((shop.tcc, 0))
                shop.server.run(f"update account set balance = balance + {rival} where id = '{name}'")
                raise KeyError
            shop.check(tx, "ROLLED_BACK", 100)


@pytest.mark.parametrize("done, op, later, warning", [
    ("-5 2.5", "cancel", "5 -2.5", ""), ("-5 2.5", "cancel", "0 0", ""), ("5 2.5", "cancel", "0 -2.5", ""),
    ("0 0.254", "cancel", "0 -0.254", ""), ("-5 0", "confirm", "0 5", ""), ("-5 0", "confirm", "-5 0", "repeats the step's"),
    ("-5 2.5", "cancel", "0 -2.5", "has taken from fund.free"), ("0 0.255", "cancel", "0 -0.255", "more decimals")])
def test_a_callback_that_does_not_fit_the_amounts_of_its_step(assent_client, bank, caplog, done, op, later, warning):
    def change(session, differences):
        fund = session.get(Fund, bank.account, with_for_update=True)
        fund.free += int(differences.split()[0])
        fund.held += decimal.Decimal(differences.split()[1])

    server = bank.servers[0]
    server.run("create table if not exists fund (id text primary key, free int, held numeric(9, 2))")
    server.run(f"insert into fund values ('{bank.account}', 10, 10)")
    engine = sqlalchemy.create_engine(server.url, creator=server.connect, poolclass=sqlalchemy.NullPool)
    step = assent.Steps(engine).tcc_step(confirm=lambda session: change(session, later), name="move",
                                         cancel=lambda session: change(session, later))(lambda session: change(session, done))

    async def run_and_finish():
        await (trial := Trial()).run(step)
        await trial.finish(op)

    run(run_and_finish())
    assert warning in caplog.text if warning else "of move" not in caplog.text


@for_kinds(["fastapi-pymysql-mariadb", "wsgi-psycopg-postgresql"])
def test_a_compensation_that_changes_more_rows_than_its_step(shop, client, caplog):
    def change(session, verbs):
        for verb, *letters in map(str.split, verbs):
            ids = [name + letter for letter in letters]
            rows = DjangoAccount.objects.using("steps").filter(id__in=ids) if shop.is_django else session.query(
                Account).filter(Account.id.in_(ids))
            if verb == "insert" and shop.is_django:
                rows.bulk_create(DjangoAccount(id=one, balance=0) for one in ids)
            elif verb == "insert":
                session.add_all(Account(id=one, balance=0) for one in ids)
            elif verb == "join" and not shop.is_django:
                session.execute(sqlalchemy.text("update account a, joined_points p set a.balance = 2, p.n = 2 where a.id = :id"),
                                {"id": ids[0]})
            elif verb == "update":
                rows.update(balance=1) if shop.is_django else rows.update({"balance": 1})
            elif verb == "delete":
                rows.delete()
            elif (row := rows.first()) and shop.is_django:
                row.save()
        return 1

    shop.inside = {"tcc": lambda session: change(session, done), "cancel": lambda session: change(session, undone)}
    shop.server.run("create table if not exists joined_points as select 0 as n")
    for done, undone, report in [
            (["update a"], ["update a b"], "logged"), (["update a", "update b"], ["update a b"], ""),
            (["update a"], ["update a", "update a"], ""), (["update a"], ["delete a"], "logged"),
            (["insert c", "update c"], ["delete c"], ""), (["insert c"], ["delete a", "delete c"], "logged"),
            (["insert c d"], ["update c d"], ""), (["insert c d e f g h i"], ["delete c d e f g h i"], ""),
            (["save a"], ["update a"], "logged"), (["save a"], ["save a"], ""), (["update a"], ["join a"], "")]:
        name = secrets.token_hex(8)
        shop.server.run(f"insert into account values ('{name}a', 0), ('{name}b', 0)")
        with expect_report(report, "the compensation of", caplog):
            with pytest.raises(KeyError), client.transaction() as tx:
                shop.send((shop.tcc, 0))
                raise KeyError
            shop.check(tx, "ROLLED_BACK", 100)
    shop.server.run("drop table joined_points")
