"""The rows that steps and their callbacks miss, overwrite or wait for."""
import asyncio
import itertools

import pytest
import sqlalchemy
import stacks
import test_steps
from django.db import connections, models, transaction
from sqlalchemy import orm
from stacks import Account, DjangoAccount, resolve
from test_guard import make_request
from test_propagation import KEY
from test_steps import KINDS, expect_finding, finish, for_kinds

import assent
from assent._databases import postgresql as _postgresql
from assent._transactions import parent as _parent

client, shop = test_steps.client, test_steps.shop


@for_kinds([kind for kind in KINDS if "sqlite" not in kind and "driver" not in kind])
@pytest.mark.parametrize("rival", ["none", "other", "own"])
def test_a_callback_loses_no_update(shop, client, caplog, rival):
    """`rival` adds 5 after the first load of each function."""
    async def execute(handle, sql):
        await resolve(connections["steps"].cursor().execute(sql) if shop.is_django else handle.execute(sqlalchemy.text(sql)))

    async def change(handle, amount):
        if shop.server.name == "mariadb":  # or the server itself refuses the update
            await execute(handle, "set session innodb_snapshot_isolation = off")
        row = DjangoAccount.objects.using("steps").get(id=shop.account) if shop.is_django else await resolve(
            handle.get(Account, shop.account))
        sql = f"update account set balance = balance + 5 where id = '{shop.account}'"
        if rival == "other" and amount not in runs:
            shop.server.run(sql)
        elif rival == "own" and amount < 0:  # a stale object overwrites it in every attempt
            await execute(handle, sql)
        runs.append(amount)
        row.balance += amount
        if shop.is_django:
            row.save()

    runs = []
    for name, amount in ("saga", 10), ("undo", -10):
        shop.inside[name] = lambda handle, amount=amount: (resolve if shop.is_async else finish)(change(handle, amount))
    with expect_finding(caplog, ""):
        with pytest.raises(KeyError), client.transaction() as tx:
            shop.send((shop.saga, 0))
            raise KeyError
        shop.check(tx, "ROLLED_BACK", 105 if rival == "other" else 100)
    assert runs == [10, -10] + [-10] * (rival != "none")


@for_kinds(["wsgi-psycopg-postgresql"])
def test_the_application_may_send_the_signals_of_a_save_itself(shop, client, resources, caplog):
    """It passes only the arguments that its own receivers use."""
    def allocate(amount):
        rows = DjangoAccount.objects.using("steps").filter(id=shop.account)
        given = {"instance": rows.get(), "using": "steps", "raw": False}
        calls = [dict(chosen) for count in range(4) for chosen in itertools.combinations(given.items(), count)]
        calls += [given | {"using": None}, given | {"using": "unknown"}, given | {"instance": None}, given | {"instance": "a"}]
        for sender, arguments in itertools.product([DjangoAccount, models.Model], calls):
            models.signals.pre_save.send(sender, **arguments)
        rows.update(balance=models.F("balance") + amount)
        for sender, arguments in itertools.product([DjangoAccount, models.Model], calls):
            models.signals.post_save.send(sender, **arguments)

    async def serve():
        allocate(1)

    shop.inside = {"saga": lambda _: allocate(10), "undo": lambda _: allocate(-10)}
    with expect_finding(caplog, ""):
        allocate(1)
        assert shop.send(serve).status_code == 200
        with client.transaction(wait=90) as tx:
            tx.join("postgresql", "steps")
            allocate(1)
        for op, amount in ("action", 5), ("compensate", -4):
            with assent.Guard(key=None).enter("steps", make_request(op, shop.account)) as call:
                allocate(amount if call.op == op else 0)
        with pytest.raises(KeyError), client.transaction() as tx:
            shop.send((shop.saga, 0))
            assert shop.read() == 114
            raise KeyError
        shop.check(tx, "ROLLED_BACK", 104)


class Car(stacks.Base):
    __tablename__ = "car"
    id: orm.Mapped[str] = orm.mapped_column(primary_key=True)
    specs = orm.mapped_column(sqlalchemy.JSON)


class DjangoCar(models.Model):
    id = models.CharField(max_length=64, primary_key=True)
    specs = models.JSONField()

    class Meta:
        app_label, db_table = "bank", "car"


@for_kinds(["fastapi-psycopg-postgresql", "wsgi-psycopg-postgresql"])
@pytest.mark.parametrize("has_rival", [False, True])
def test_a_callback_loses_no_update_of_a_json_column(shop, client, has_rival):
    def refuel(session):
        car = DjangoCar.objects.using("steps").get(id=shop.account) if shop.is_django else session.get(Car, shop.account)
        if has_rival and not runs:
            shop.server.run(f"""update car set specs = '{{"fuel": 5}}' where id = '{shop.account}'""")
        runs.append(car.specs["fuel"])
        if shop.is_django:
            car.specs["fuel"] += 10
            car.save()
        else:
            car.specs = {"fuel": car.specs["fuel"] + 10}

    runs, shop.inside["undo"] = [], refuel
    shop.server.run("create table if not exists car (id text primary key, specs jsonb)")
    shop.server.run(f"""insert into car values ('{shop.account}', '{{"fuel": 0}}')""")
    with pytest.raises(KeyError), client.transaction() as tx:
        shop.send((shop.saga, 10))
        raise KeyError
    shop.check(tx, "ROLLED_BACK", 100)
    assert runs == [0] + [5] * has_rival
    assert shop.server.run(f"select specs from car where id = '{shop.account}'")[0][0] == {"fuel": runs[-1] + 10}


@for_kinds(["fastapi-asyncpg-postgresql", "fastapi-aiomysql-mariadb"])
def test_the_confirms_of_a_transaction_take_turns(shop, client):
    async def count_running(_):
        running.append(None)
        await asyncio.sleep(0.2)
        counts.append(len(running))
        running.pop()

    running, counts, accounts = [], [], []
    for _ in range(3):
        shop.reset()
        accounts.append(shop.account)
    shop.inside["confirm"] = count_running
    with client.transaction(wait=90):
        for account in accounts:  # the cluster would order the confirms of one service
            shop.steps._settings = f"{shop.url}/{account}", [KEY.encode()]
            shop.send((shop.tcc, 1, account))
    assert counts == [1, 1, 1]


@for_kinds(["fastapi-asyncpg-postgresql"])
def test_the_confirms_of_a_service_follow_the_order_of_its_steps(shop, client):
    with client.transaction(wait=90) as tx:
        shop.send(*[(shop.tcc, amount) for amount in range(1, 9)])
    shop.check(tx, "COMMITTED", 144)
    assert [amount for name, amount, *_ in shop.events if name == "confirm"] == list(range(1, 9))


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_view_that_holds_the_row_of_its_confirm_leaves_it_to_the_cluster(shop, monkeypatch):
    async def order():
        with transaction.atomic("steps"), shop.client.transaction() as tx:
            blocks.append(tx)
            shop.tcc(10, account=shop.account)
            DjangoAccount.objects.using("steps").select_for_update().get(id=shop.account)

    monkeypatch.setattr(_parent, "CALLBACK_SECONDS", 0)
    monkeypatch.setattr(_postgresql, "GRACE_SECONDS", 0.5)
    blocks = []
    assert shop.send(order).status_code == 200
    shop.check(blocks[0], "COMMITTED", 111)
