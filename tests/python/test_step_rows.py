"""The rows that steps and their callbacks miss, overwrite or wait for."""
import asyncio
import concurrent.futures
import contextlib
import secrets

import pytest
import sqlalchemy
import stacks
import test_steps
from django.db import connections, models, transaction
from processes import until
from sqlalchemy import orm
from stacks import Account, DjangoAccount, enter, resolve
from test_propagation import KEY
from test_steps import KINDS, MAIN, finish, for_kinds

import assent
from assent._databases import postgresql as _postgresql
from assent._transactions import transaction as _transaction

client, shop = test_steps.client, test_steps.shop


@for_kinds(MAIN)
def test_a_step_that_leaves_no_write(shop, client, caplog):
    async def undo_all(handle):
        with contextlib.suppress(KeyError):
            async with enter(transaction.atomic("steps") if shop.is_django else handle.begin_nested()):
                await shop.add(handle, 1)
                await resolve(handle and handle.flush())
                raise KeyError

    for step, amount, report in (shop.saga, 0, "logged"), (shop.saga, 1, ""), (shop.pay, 0, ""):
        with stacks.expect_report(report, "has returned without a write", caplog), client.transaction():
            shop.send((step, amount))
    shop.inside["saga"] = undo_all if shop.is_async else lambda handle: finish(undo_all(handle))
    for amount, report in (0, "logged"), (1, ""):
        with stacks.expect_report(report, "all its writes were rolled back", caplog), client.transaction() as tx:
            shop.send((shop.saga, amount))
        shop.check(tx, "COMMITTED", 101 + amount)


@for_kinds([kind for kind in KINDS if "sqlite" not in kind and "driver" not in kind])
@pytest.mark.parametrize("rival", ["none", "other", "own"])
def test_a_callback_loses_no_update_and_a_step_reports_one(shop, client, caplog, rival):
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
    with stacks.expect_report("logged" * (rival == "other"), "a step overwrites a row of account", caplog):
        with pytest.raises(KeyError), client.transaction() as tx:
            shop.send((shop.saga, 0))
            raise KeyError
        shop.check(tx, "ROLLED_BACK", 105 if rival == "other" else 100)
    assert runs == [10, -10] + [-10] * (rival != "none")


@for_kinds([kind for kind in KINDS if "sqlite" not in kind and "driver" not in kind])
def test_a_callback_that_overwrites_a_number_with_sql(shop, client, caplog):
    async def undo(handle, form):
        if shop.is_django:
            rows = DjangoAccount.objects.using("steps").filter(id=shop.account)
            read = (rows.select_for_update() if form == "lock" else rows).values_list("balance", flat=True).get()
            rows = rows.filter(balance=read) if form == "compare" else rows
            rows.update(balance=models.F("balance") + 1 if form == "add" else read + 1)
        else:
            query = sqlalchemy.select(Account.balance).filter_by(id=shop.account)
            read = await resolve(handle.scalar(query.with_for_update() if form == "lock" else query))
            update = sqlalchemy.update(Account).filter_by(id=shop.account, **{"balance": read} if form == "compare" else {})
            await resolve(handle.execute(update.values(balance=Account.balance + 1 if form == "add" else read + 1)))

    for count, form in enumerate(["lock", "compare", "add", "overwrite"], 1):
        shop.inside["undo"] = lambda handle, form=form: (resolve if shop.is_async else finish)(undo(handle, form))
        with stacks.expect_report("logged" * (form == "overwrite"), "reads account.balance without a lock", caplog):
            with pytest.raises(KeyError), client.transaction() as tx:
                shop.send((shop.saga, 0))
                raise KeyError
            shop.check(tx, "ROLLED_BACK", 100 + count)


@for_kinds(["fastapi-asyncpg-postgresql", "fastapi-aiomysql-mariadb"])
def test_the_forms_in_which_a_step_overwrites_a_number(shop, client, caplog):
    async def change(session, sql, amount):
        await session.execute(sqlalchemy.text("select balance from account where id = :id"), {"id": shop.account})
        await session.execute(sqlalchemy.text(sql), {"id": shop.account, "n": amount})

    update = "update account set balance = {} where id = :id".format
    is_postgresql = shop.server.name == "postgresql"
    upsert = "insert into account (id, balance) values (:id, :n) " + (
        "on conflict (id) do update set balance = " if is_postgresql else "on duplicate key update balance = ")
    inserted = "excluded.balance" if is_postgresql else "values(balance)"
    for sql, amount, report in [
            (update(":n"), 5, "logged"), (update(":n"), 0, ""), (update(":n + balance"), 5, ""), (upsert + ":n", 6, "logged"),
            (upsert + inserted, 7, "logged"), (f"{upsert}{inserted} + account.balance", 5, "")]:
        shop.inside["saga"] = lambda session, sql=sql, amount=amount: change(session, sql, amount)
        with stacks.expect_report(report, "reads account.balance without a lock", caplog), client.transaction():
            shop.send((shop.saga, 0))


@for_kinds(["fastapi-psycopg-postgresql"])
@pytest.mark.parametrize("level, report", [("read committed", "logged"), ("repeatable read", "")])
def test_an_overwritten_number_is_correct_if_the_server_refuses_a_loss(shop, client, caplog, level, report):
    async def change(session):
        read = await resolve(session.scalar(sqlalchemy.select(Account.balance).filter_by(id=shop.account)))
        await resolve(session.execute(sqlalchemy.update(Account).filter_by(id=shop.account).values(balance=read + 1)))

    def set_level(connection):
        connection.exec_driver_sql(f"set transaction isolation level {level}")

    shop.inside["saga"] = lambda session: finish(change(session))
    sqlalchemy.event.listen(sqlalchemy.Engine, "begin", set_level)
    try:
        with stacks.expect_report(report, "reads account.balance without a lock", caplog), client.transaction() as tx:
            shop.send((shop.saga, 0))
    finally:
        sqlalchemy.event.remove(sqlalchemy.Engine, "begin", set_level)
    shop.check(tx, "COMMITTED", 101)


@for_kinds(["fastapi-psycopg-postgresql"])
@pytest.mark.parametrize("earlier", [0, 10])
def test_a_step_that_merges_an_outdated_object(shop, client, caplog, earlier):
    with orm.Session(sqlalchemy.create_engine("postgresql+psycopg://", creator=shop.server.connect)) as session:
        row = session.get(Account, shop.account)
    session.bind.dispose()
    shop.server.run(f"update account set balance = balance + {earlier} where id = '{shop.account}'")
    row.balance += 1
    shop.inside["saga"] = lambda session: session.merge(row).balance
    with stacks.expect_report("logged" * bool(earlier), "a step overwrites a row of account", caplog), client.transaction():
        shop.send((shop.saga, 0))


@for_kinds(["wsgi-psycopg-postgresql"])
@pytest.mark.parametrize("earlier", ["nothing", "step", "own save"])
def test_a_step_that_saves_an_object_of_its_caller(shop, client, caplog, earlier):
    shop.send()  # which starts the middleware
    with stacks.expect_report("logged" * (earlier == "step"), "a step overwrites a row of account", caplog):
        with client.transaction():
            row = DjangoAccount.objects.using("steps").get(id=shop.account)
            if earlier == "step":
                shop.saga(10, account=shop.account)
            elif earlier == "own save":
                with assent.outside():
                    row.balance += 1
                    row.save()
            shop.inside["saga"] = lambda _: row.save()
            shop.saga(0, account=shop.account)


@for_kinds(["fastapi-psycopg-postgresql", "wsgi-psycopg-postgresql"])
def test_a_step_reports_the_loss_of_an_update_that_has_not_committed_yet(shop, client, caplog):
    def change(handle):
        row = DjangoAccount.objects.using("steps").get(id=shop.account) if shop.is_django else handle.get(Account, shop.account)
        row.balance += 10
        if shop.is_django:
            row.save()

    shop.inside["saga"] = change
    with stacks.expect_report("logged", "a step overwrites a row of account", caplog):
        with concurrent.futures.ThreadPoolExecutor() as pool, shop.server.connect() as rival, client.transaction():
            rival.execute("update account set balance = balance + 5 where id = %s", [shop.account])
            pool.submit(lambda: (until(lambda: shop.server.run("select 1 from pg_locks where not granted"), "the step waits"),
                                 rival.commit()))
            shop.send((shop.saga, 0))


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


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_step_that_matches_no_row_within_a_savepoint(shop, client, caplog, resources):
    for account, report in (f"{shop.account}-missing", "logged"), (shop.account, ""):
        shop.inside["saga"] = lambda _: DjangoAccount.objects.using("steps").filter(id=account).update(balance=5)
        with stacks.expect_report(report, "changed no row", caplog), client.transaction(strict="all") as tx:
            tx.join("postgresql", "steps")
            with transaction.atomic("steps"):
                shop.saga(0, account=shop.account)


@for_kinds(["fastapi-psycopg-postgresql", "wsgi-psycopg-postgresql"])
def test_a_step_in_a_block_that_refuses_all(shop, client, caplog):
    def write_in_hook(_):
        transaction.on_commit(lambda: DjangoAccount.objects.using("steps").create(id=f"{shop.account}2", balance=0), "steps")

    shop.send()  # which starts the middleware
    rows = [(shop.saga, 0, None, "refused"), (shop.pay, 0, None, ""), (shop.saga, 1, None, "")]
    for step, amount, hook, report in rows + [(shop.saga, 1, write_in_hook, "logged")] * shop.is_django:
        shop.reset()
        shop.inside = {"saga": hook} if hook else {}
        message = "after its step's commit" if hook else "without a write"
        with stacks.expect_report(report, message, caplog):
            with client.transaction(strict="all") as tx:
                finish(shop.call(step, amount))
        shop.check(tx, *(("ROLLED_BACK", 100) if report == "refused" else ("COMMITTED", 100 + amount)))
        assert bool(shop.server.run(f"select 1 from account where id = '{shop.account}2'")) == bool(hook)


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

    monkeypatch.setattr(_transaction, "CALLBACK_SECONDS", 0)
    monkeypatch.setattr(_postgresql, "GRACE_SECONDS", 0.5)
    blocks = []
    assert shop.send(order).status_code == 200
    shop.check(blocks[0], "COMMITTED", 111)


@pytest.mark.parametrize("stack", [stack for stack in stacks.list_stacks() if stack.layer is stacks.Driver], ids=str)
def test_a_step_on_a_drivers_connection_that_changes_no_row(request, assent_node, stack, caplog):
    server, account, is_async = request.getfixturevalue(stack.server), secrets.token_hex(8), stacks.is_async(stack.driver)
    server.run(f"insert into account values ('{account}', 100)")

    async def test(layer):
        async def debit_async(connection, amount: int):
            sql = f"update account set balance = balance - {amount} where id = '{account}' and balance >= {amount}"
            await (connection.execute(sql) if stack.driver == "asyncpg" else layer.execute(sql))
            await layer.execute("select 1 from account")

        def debit(connection, amount: int):
            finish(debit_async(connection, amount))

        function = debit_async if is_async else debit
        steps = assent.Steps(lambda: contextlib.nullcontext(layer.handle), url="http://stock", key=KEY)
        step = steps.saga_step(compensate=function)(function)
        async with enter((assent.AsyncClient if is_async else assent.Client)(assent_node.url, timeout=90)) as client:
            for amount, report in (1, ""), (500, "logged"):
                with stacks.expect_report(report, "has returned without a write", caplog):
                    async with enter(client.transaction()):
                        await resolve(step(amount))

    stack.run(server, test)
