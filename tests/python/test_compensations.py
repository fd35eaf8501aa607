"""What a later call learns of an earlier one that another process has served."""
import dataclasses
import decimal
import secrets

import pytest
import sqlalchemy
import test_steps
from sqlalchemy import orm
from stacks import Account, DjangoAccount
from test_guard import UNSIGNED, make_request
from test_steps import create_engine, expect_finding, for_kinds, for_settings, run_trial

import assent

shop = test_steps.shop
DISCARDED = "discards a later change of account.balance"
MORE = "more rows of account"


@orm.registry().mapped
class Fund:
    __table__ = sqlalchemy.Table("fund", sqlalchemy.MetaData(), sqlalchemy.Column("id", sqlalchemy.Text, primary_key=True),
                                 sqlalchemy.Column("free", sqlalchemy.Integer), sqlalchemy.Column("held", sqlalchemy.Numeric))


@pytest.fixture(params=["sqlite", "postgresql", "mariadb"])
def engine(request):
    return create_engine(request.getfixturevalue(request.param))


@for_settings
def test_a_guarded_compensation_is_compared_with_its_action(engine, caplog, strict):
    for path, hooks, finding in [("/", "", "has not read `call.op`"), ("/undo", "", ""),
                                 ("/undo", "action", "its compensation has none"), ("/undo", "action compensate", "")]:
        xid = secrets.token_hex(8)
        for op, target, refusal in ("action", "/", ""), ("compensate", path, strict and finding):
            request = dataclasses.replace(make_request(op, xid, "5"), target=target)
            with expect_finding(caplog, refusal), orm.Session(engine) as session:
                with assent.Guard(key=None, strict=strict).enter(session, request):
                    session.add(Account(id=op + xid, balance=0))
                    if op in hooks:
                        sqlalchemy.event.listen(session, "after_commit", id)
            with orm.Session(engine) as session:
                assert (session.get(Account, op + xid) is None) == bool(refusal)


@for_settings
def test_the_hook_of_a_guarded_block_may_write(engine, caplog, strict):
    def book(_):
        with engine.begin() as connection:
            connection.execute(sqlalchemy.insert(Account).values(id=name + "+", balance=0))

    guard = assent.Guard(key=None, strict=strict)
    for enter in (lambda: guard.enter(session, make_request("action", name)),
                  lambda: guard.consume(session, {"id": name}, consumer="ledger")):
        name = secrets.token_hex(8)
        with expect_finding(caplog, ""), orm.Session(engine) as session:
            with enter():
                session.add(Account(id=name, balance=0))
                sqlalchemy.event.listen(session, "after_commit", book)
            assert session.get(Account, name) and session.get(Account, name + "+")


def test_the_error_of_an_empty_compensation_says_that_it_is_empty(sqlite):
    with pytest.raises(KeyError, match="work that has not committed"):
        with UNSIGNED.enter(sqlite.connect, make_request("compensate", secrets.token_hex(8))):
            raise KeyError


@for_kinds(["fastapi-pymysql-mariadb", "wsgi-psycopg-postgresql"])
@for_settings
def test_a_compensation_that_does_not_reverse_the_change_of_its_step(shop, caplog, strict):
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

    def read_balance():
        return next((balance for balance, in shop.server.run(f"select balance from account where id = '{name}'")), None)

    def call_step():
        step(0)
        shop.server.run(f"update account set balance = balance + {rival} where id = '{name}'")
        left.append(read_balance())

    shop.inside = dict.fromkeys(["tcc", "saga"], lambda session: change(session, done))
    shop.inside |= dict.fromkeys(["cancel", "undo"], lambda session: change(session, undone))
    for step, done, rival, undone, finding, balance in [
            (shop.saga, [-10], 0, [15], "by another amount", 105), (shop.tcc, [10], 0, [-9], "by another amount", 101),
            (shop.saga, [4, 6], 0, [-10], "", 100), (shop.saga, [-1], 0, [-1], "repeats the step's change", 98),
            (shop.saga, [1], 0, [1], "", 102), (shop.saga, [10, "bulk"], 0, [-3], "", 4),
            (shop.saga, [10], 0, ["bulk", -3], "", 4), (shop.tcc, [10], 5, ["restore"], DISCARDED, 100),
            (shop.tcc, [10, 1], 0, ["restore"], "", 100), (shop.tcc, [10], 5, [-10], "", 105), (shop.tcc, [0], 5, [0], "", 105),
            (shop.tcc, [decimal.Decimal("1.4")], 0, ["restore"], "", 100),
            (shop.tcc, ["create", 10], 5, ["delete"], DISCARDED, None), (shop.tcc, ["create", 10], 0, ["delete"], "", None),
            (shop.tcc, ["create", "bulk"], 0, ["delete"], "", None)]:
        name, left = secrets.token_hex(8), []
        if "create" not in done:
            shop.server.run(f"insert into account values ('{name}', 100)")
        is_undone = run_trial(caplog, shop.server, strict, call_step, finding, "cancel")
        assert read_balance() == (balance if is_undone else left[0])


@pytest.mark.parametrize("done, op, later, finding", [
    ("-5 2.5", "cancel", "5 -2.5", ""), ("5 2.5", "cancel", "0 -2.5", ""),
    ("0 0.254", "cancel", "0 -0.254", ""), ("-5 0", "confirm", "0 5", ""), ("-5 0", "confirm", "-5 0", "repeats the step's"),
    ("-5 2.5", "cancel", "0 -2.5", "has taken from fund.free"), ("0 0.255", "cancel", "0 -0.255", "more decimals")])
@for_settings
def test_a_callback_that_does_not_fit_the_amounts_of_its_step(bank, caplog, strict, done, op, later, finding):
    def change(session, differences):
        fund = session.get(Fund, bank.account, with_for_update=True)
        fund.free += int(differences.split()[0])
        fund.held += decimal.Decimal(differences.split()[1])

    server = bank.servers[0]
    server.run("create table if not exists fund (id text primary key, free int, held numeric(9, 2))")
    server.run(f"insert into fund values ('{bank.account}', 10, 10)")
    engine = create_engine(server)
    step = assent.Steps(engine).tcc_step(confirm=lambda session: change(session, later), name="move",
                                         cancel=lambda session: change(session, later))(lambda session: change(session, done))
    is_done = run_trial(caplog, server, strict, step, finding, op)
    free = 10 + int(done.split()[0]) + is_done * int(later.split()[0])
    assert server.run(f"select free from fund where id = '{bank.account}'") == [(free,)]


@for_kinds(["fastapi-pymysql-mariadb", "wsgi-psycopg-postgresql"])
@for_settings
def test_a_compensation_that_changes_more_rows_than_its_step(shop, caplog, strict):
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
    for done, undone, finding in [
            (["update a"], ["update a b"], MORE), (["update a", "update b"], ["update a b"], ""),
            (["update a"], ["update a", "update a"], ""), (["update a"], ["delete a"], MORE),
            (["insert c", "update c"], ["delete c"], ""), (["insert c"], ["delete a", "delete c"], MORE),
            (["insert c d"], ["update c d"], ""), (["insert c d e f g h i"], ["delete c d e f g h i"], ""),
            (["save a"], ["update a"], "did not write"), (["save a"], ["save a"], ""), (["update a"], ["join a"], "")]:
        name = secrets.token_hex(8)
        shop.server.run(f"insert into account values ('{name}a', 0), ('{name}b', 0)")
        shop.run_trial(caplog, strict, shop.tcc, 0, finding, "cancel")
    shop.server.run("drop table joined_points")
