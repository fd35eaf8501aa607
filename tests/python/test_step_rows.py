"""The rows that steps and their callbacks miss, overwrite or wait for."""
import asyncio
import concurrent.futures
import contextlib
import itertools
import secrets

import pytest
import servers
import sqlalchemy
import stacks
import test_steps
from django.db import connections, models, transaction
from processes import until
from sqlalchemy import orm
from stacks import Account, DjangoAccount, enter, resolve
from test_guard import make_request
from test_propagation import KEY
from test_steps import KINDS, MAIN, expect_finding, finish, for_kinds, for_settings

import assent
from assent._databases import postgresql as _postgresql
from assent._transactions import transaction as _transaction

client, shop = test_steps.client, test_steps.shop
OVERWRITES = "a step overwrites a row of account"
UNLOCKED = "reads account.balance without a lock"


@for_kinds(MAIN)
@pytest.mark.parametrize("strict", [False, "all"])
def test_a_step_that_leaves_no_write(shop, caplog, strict):
    async def undo_all(handle):
        with contextlib.suppress(KeyError):
            async with enter(transaction.atomic("steps") if shop.is_django else handle.begin_nested()):
                await shop.add(handle, 1)
                await resolve(handle and handle.flush())
                raise KeyError

    for step, amount, finding in (shop.saga, 0, "has returned without a write"), (shop.saga, 1, ""), (shop.pay, 0, ""):
        shop.run_trial(caplog, strict, step, amount, finding)
    shop.inside["saga"] = undo_all if shop.is_async else lambda handle: finish(undo_all(handle))
    for amount, finding in (0, "all its writes were rolled back"), (1, ""):
        shop.run_trial(caplog, strict, shop.saga, amount, finding)
        assert shop.read() == 101 + amount


@for_kinds([kind for kind in KINDS if "sqlite" not in kind and "driver" not in kind])
@pytest.mark.parametrize("rival", ["none", "other", "own"])
def test_a_callback_loses_no_update_and_a_step_may_be_refused_for_one(shop, client, caplog, rival):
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
    runs.clear()
    shop.run_trial(caplog, "pedantic", shop.saga, 0, OVERWRITES * (rival == "other"))
    assert shop.read() == 110


@for_kinds([kind for kind in KINDS if "sqlite" not in kind and "driver" not in kind])
@for_settings
def test_a_callback_that_overwrites_a_number_with_sql(shop, caplog, strict):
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

    shop.inside["saga"] = lambda handle: (resolve if shop.is_async else finish)(shop.add(handle, 10))
    for count, form in enumerate(["lock", "compare", "add", "overwrite"], 1):
        shop.inside["undo"] = lambda handle, form=form: (resolve if shop.is_async else finish)(undo(handle, form))
        is_done = shop.run_trial(caplog, strict, shop.saga, 0, UNLOCKED * (form == "overwrite"), "cancel")
        assert shop.read() == 100 + 10 * count + count - (not is_done)


@for_kinds(["fastapi-asyncpg-postgresql", "fastapi-aiomysql-mariadb"])
@for_settings
def test_the_forms_in_which_a_step_overwrites_a_number(shop, caplog, strict):
    async def change(session, sql, amount):
        await session.execute(sqlalchemy.text("select balance from account where id = :id"), {"id": shop.account})
        await session.execute(sqlalchemy.text(sql), {"id": shop.account, "n": amount})

    update = "update account set balance = {} where id = :id".format
    is_postgresql = shop.server.name == "postgresql"
    upsert = "insert into account (id, balance) values (:id, :n) " + (
        "on conflict (id) do update set balance = " if is_postgresql else "on duplicate key update balance = ")
    inserted = "excluded.balance" if is_postgresql else "values(balance)"
    for sql, amount, finding in [
            (update(":n"), 5, UNLOCKED), (update(":n"), 0, ""), (update(":n + balance"), 5, ""), (upsert + ":n", 6, UNLOCKED),
            (upsert + inserted, 7, UNLOCKED), (f"{upsert}{inserted} + account.balance", 5, "")]:
        shop.inside["saga"], before = lambda session, sql=sql, amount=amount: change(session, sql, amount), shop.read()
        assert shop.run_trial(caplog, strict, shop.saga, 0, finding) == (shop.read() != before)


@for_kinds(["fastapi-psycopg-postgresql"])
@pytest.mark.parametrize("level, finding", [("read committed", UNLOCKED), ("repeatable read", "")])
def test_an_overwritten_number_is_correct_if_the_server_refuses_a_loss(shop, caplog, level, finding):
    async def change(session):
        read = await resolve(session.scalar(sqlalchemy.select(Account.balance).filter_by(id=shop.account)))
        await resolve(session.execute(sqlalchemy.update(Account).filter_by(id=shop.account).values(balance=read + 1)))

    def set_level(connection):
        connection.exec_driver_sql(f"set transaction isolation level {level}")

    shop.inside["saga"] = lambda session: finish(change(session))
    sqlalchemy.event.listen(shop.engine, "begin", set_level)
    shop.run_trial(caplog, "pedantic", shop.saga, 0, finding)
    assert shop.read() == (100 if finding else 101)


@for_kinds(["fastapi-psycopg-postgresql"])
@pytest.mark.parametrize("earlier", [0, 10])
@for_settings
def test_a_step_that_merges_an_outdated_object(shop, caplog, strict, earlier):
    with orm.Session(sqlalchemy.create_engine("postgresql+psycopg://", creator=shop.server.connect)) as session:
        row = session.get(Account, shop.account)
    session.bind.dispose()
    shop.server.run(f"update account set balance = balance + {earlier} where id = '{shop.account}'")
    row.balance += 1
    shop.inside["saga"] = lambda session: session.merge(row).balance
    has_committed = shop.run_trial(caplog, strict, shop.saga, 0, OVERWRITES * bool(earlier))
    assert shop.read() == (101 if has_committed else 110)


@for_kinds(["wsgi-psycopg-postgresql"])
@pytest.mark.parametrize("earlier", ["nothing", "step", "own save"])
@for_settings
def test_a_step_that_saves_an_object_of_its_caller(shop, client, caplog, strict, earlier):
    shop.send()  # which starts the middleware
    with expect_finding(caplog, finding := strict and OVERWRITES * (earlier == "step")), client.transaction(strict=strict) as tx:
        row = DjangoAccount.objects.using("steps").get(id=shop.account)
        if earlier == "step":
            shop.saga(10, account=shop.account)
        elif earlier == "own save":
            with assent.outside():
                row.balance += 1
                row.save()
        shop.inside["saga"] = lambda _: row.save()
        shop.saga(0, account=shop.account)
    shop.check(tx, "ROLLED_BACK" if finding else "COMMITTED", 100 + (earlier == "own save"))


@for_kinds(["fastapi-psycopg-postgresql", "wsgi-psycopg-postgresql"])
def test_the_loss_of_an_update_that_has_not_committed_yet(shop, caplog):
    def change(handle):
        row = DjangoAccount.objects.using("steps").get(id=shop.account) if shop.is_django else handle.get(Account, shop.account)
        row.balance += 10
        if shop.is_django:
            row.save()

    shop.inside["saga"] = change
    with concurrent.futures.ThreadPoolExecutor() as pool, shop.server.connect() as rival:
        rival.execute("update account set balance = balance + 5 where id = %s", [shop.account])
        pool.submit(lambda: (until(lambda: shop.server.run("select 1 from pg_locks where not granted"), "the step waits"),
                             rival.commit()))
        shop.run_trial(caplog, "pedantic", shop.saga, 0, OVERWRITES)
    assert shop.read() == 105


class Team(models.Model):
    class Meta:
        app_label, db_table = "bank", "team"


class Member(models.Model):
    team = models.ForeignKey(Team, models.DO_NOTHING, null=True)

    class Meta:
        app_label, db_table = "bank", "member"


@for_kinds(["wsgi-psycopg-postgresql", "asgi-mysqlclient-mariadb", "fastapi-psycopg-postgresql"])
@for_settings
def test_a_step_may_update_its_own_new_row(shop, caplog, strict):
    def bill(session):
        if shop.is_django:
            row, _ = DjangoAccount.objects.using("steps").get_or_create(id=name, defaults={"balance": 0})
            row.balance = 750
            row.save()
        elif session.scalar(sqlalchemy.select(Account.balance).filter_by(id=name)) is None:
            session.execute(sqlalchemy.insert(Account).values(id=name, balance=0))
            session.execute(sqlalchemy.update(Account).filter_by(id=name).values(balance=750))

    def void(session):
        assert shop.server.balance(name) == 750
        (DjangoAccount.objects.using("steps") if shop.is_django else session.query(Account)).filter(
            models.Q(id=name) if shop.is_django else Account.id == name).delete()

    name, shop.inside = shop.account + "+", {"saga": bill, "undo": void}
    shop.run_trial(caplog, strict, shop.saga, 0, op="cancel")
    assert not shop.server.run("select 1 from account where id = %s", [name])


@for_kinds(["wsgi-sqlite3-sqlite"])
@for_settings
def test_a_step_may_assign_a_foreign_key(shop, caplog, strict):
    def join(_):
        Team.objects.using("steps").get(id=3).member_set.add(Member.objects.using("steps").get(id=1))

    for sql in "create table team as select 3 as id", "create table member as select 1 as id, null as team_id":
        shop.server.run(sql)
    shop.inside["saga"] = join
    shop.run_trial(caplog, strict, shop.saga, 0)
    assert shop.server.run("select team_id from member") == [(3,)]


@for_kinds(["wsgi-psycopg-postgresql"], False, "pedantic")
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
        with client.transaction(strict=shop.strict, wait=90) as tx:
            tx.join("postgresql", "steps")
            allocate(1)
        for op, amount in ("action", 5), ("compensate", -4):
            with assent.Guard(key=None, strict=shop.strict).enter("steps", make_request(op, shop.account)) as call:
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


@for_kinds(["wsgi-psycopg-postgresql"])
@pytest.mark.parametrize("strict", ["all", "pedantic"])
def test_a_step_that_matches_no_row_within_a_savepoint(shop, client, caplog, resources, strict):
    for account, finding in (f"{shop.account}-missing", "changed no row" * (strict == "pedantic")), (shop.account, ""):
        shop.inside["saga"] = lambda _: DjangoAccount.objects.using("steps").filter(id=account).update(balance=5)
        with expect_finding(caplog, finding), client.transaction(strict=strict) as tx:
            tx.join("postgresql", "steps")
            with transaction.atomic("steps"):
                shop.saga(0, account=shop.account)
        shop.check(tx, "ROLLED_BACK" if finding else "COMMITTED", 5 if account == shop.account else 100)


@for_kinds(["fastapi-psycopg-postgresql", "wsgi-psycopg-postgresql"])
def test_a_step_in_a_block_that_refuses_all(shop, client, caplog):
    shop.send()  # which starts the middleware
    for step, amount, finding in (shop.saga, 0, "without a write"), (shop.pay, 0, ""), (shop.saga, 1, ""):
        with expect_finding(caplog, finding), client.transaction(strict="all") as tx:
            finish(shop.call(step, amount))
        shop.check(tx, "ROLLED_BACK" if finding else "COMMITTED", 100 + amount)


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
        steps = assent.Steps(lambda: contextlib.nullcontext(layer.handle), url=url, key=KEY)
        step = steps.saga_step(compensate=function)(function)
        async with enter((assent.AsyncClient if is_async else assent.Client)(assent_node.url, timeout=90)) as client:
            for strict, amount, finding in (False, 500, ""), ("all", 1, ""), ("all", 500, "has returned without a write"):
                with expect_finding(caplog, finding):
                    async with enter(client.transaction(strict=strict, wait=90)):
                        await resolve(step(amount))

    with servers.serve(lambda _: (200, b'{"step":"done"}')) as url:
        stack.run(server, test)
    assert server.run(f"select balance from account where id = '{account}'")[0][0] == 99
