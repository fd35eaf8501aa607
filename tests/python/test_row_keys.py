"""A statement that locks a row by its key and finds it has missed no write of another request."""
import contextlib
import secrets
import types

import django.db
import django.forms
import pymysql
import pytest
import servers
import sqlalchemy
import test_joined_requests
from django.db import connections
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession
from stacks import Account, DjangoAccount, enter, expect_report, resolve
from test_joined_requests import run_locally
from test_propagation import KINDS, expect_refusal, for_services
from test_scope import UPDATE

from assent._base.blocking import run
from assent._databases.local import open_local
from assent._databases.tables import ANY
from assent._diagnostics import catalog
from assent._diagnostics.sql_patterns import read_locked_row

caller, client, service = test_joined_requests.caller, test_joined_requests.client, test_joined_requests.service
settings = test_joined_requests.settings
UNSEEN = "does not see that change"


def test_the_triggers_of_an_enrolled_table_are_no_indirect_objects(resources):
    sql = catalog.INDIRECT_OBJECTS.replace("1 as assent_found", "n").replace("limit 1", "").replace("?", "'assent'")
    assert resources[0].run("select 1 from information_schema.triggers where trigger_name like 'RI_assent%'")
    assert [name for name, in resources[0].run(sql.format("current_schema()")) if "assent_at" in name] == []


@for_services(*KINDS)
def test_two_requests_may_lock_and_change_different_rows(caller, service, settings, own_objects, caplog):
    async def credit(alias):
        if service.engine is None:
            account = DjangoAccount.objects.using(alias).select_for_update().get(id=name)
            account.balance += 1
            return account.save()
        async with enter((AsyncSession if service.engine.dialect.is_async else orm.Session)(service.engine)) as session:
            (await resolve(session.get(Account, name, with_for_update=True))).balance += 1
            await resolve(session.commit())

    service.server.run("insert into account values (%s, 100)", [other := secrets.token_hex(8)])
    service.then = credit if "async" in service.kind else lambda alias: run(credit(alias))
    settings.strict = "all"
    with expect_refusal(False, "", caplog), caller.client.transaction(wait=90):
        for name in caller.account, other:
            assert caller.http.post("/hook").status_code == 200
    assert service.server.balance(caller.account) == service.server.balance(other) == 101


@for_services("fastapi-asyncpg", "django-asgi")
def test_any_other_statement_may_miss_a_row(caller, service, settings, own_objects, caplog):
    locking, name, settings.policy = "select balance from account where {} for update", caller.account, "refuse"
    for statement, is_refused in [
            (UPDATE.format(name), False), (locking.format(f"id = '{name}' and balance > 0"), False),
            (UPDATE.format("{0}"), True), (locking.format("id = '{0}'"), True),
            (locking.format(f"id in ('{name}', '{{0}}')"), True), (f"select 1 from account where id = '{name}'", True),
            (locking.format("balance = 100").replace(" for", " limit 1 for"), True)]:
        new = secrets.token_hex(8)
        with expect_refusal(is_refused, UNSEEN, caplog), caller.client.transaction(wait=90):
            for sql in f"insert into account values ('{new}', 100)", statement.format(new):
                run_locally(service, [sql])
                caller.http.post("/hook")


@for_services("django-wsgi", "django-asgi")
@pytest.mark.parametrize("way, policy, report", [
    ("new", "warn", ""), ("query", "warn", "logged"), ("new", "refuse", ""), ("deleted", "refuse", "refused"),
    ("no key", "refuse", "refused"), ("query", "refuse", "refused")])
def test_a_forms_check_of_a_unique_field_leaves_a_conflict_to_the_key(
        caller, service, settings, own_objects, monkeypatch, caplog, way, policy, report):
    def add(_):
        form = django.forms.modelform_factory(DjangoAccount, fields="__all__")({"id": name, "balance": 7})
        if not DjangoAccount.objects.filter(id=name).exists() if way == "query" else form.is_valid():
            DjangoAccount.objects.create(id=name, balance=7)

    monkeypatch.setattr(django.db.router, "routers", [types.SimpleNamespace(
        db_for_read=lambda *_, **__: "joined", db_for_write=lambda *_, **__: "joined")])
    if way == "no key":
        monkeypatch.setattr(catalog, "KEYS", f"{catalog.KEYS} limit 0")
    name, settings.policy = caller.account if way == "deleted" else secrets.token_hex(8), policy
    run_locally(service, [f"delete from account where id = '{caller.account}'"])
    with expect_report(report, UNSEEN, caplog), caller.client.transaction(wait=90):
        caller.http.post("/hook")
        service.then = add
        caller.http.post("/hook")


@for_services("fastapi-psycopg", "django-asgi")
def test_a_statement_on_the_drivers_connection_has_no_count(caller, service, settings, own_objects, caplog):
    def update(alias):
        if service.engine is None:
            connections[alias].connection.cursor().execute(UPDATE.format(new))
        else:
            with service.engine.begin() as connection:
                connection.execute(sqlalchemy.text("select 1"))
                connection.connection.cursor().execute(UPDATE.format(new))

    run_locally(service, [f"insert into account values ('{(new := secrets.token_hex(8))}', 100)"])
    settings.policy = "refuse"
    with expect_refusal(True, UNSEEN, caplog), caller.client.transaction(wait=90):
        caller.http.post("/hook")
        service.then = update
        caller.http.post("/hook")


@pytest.mark.parametrize("name", ["postgresql", "mariadb", "mysql"])
def test_only_unique_keys_are_looked_up(request, name):
    (server := request.getfixturevalue(name)).run(
        "create table shelf (a int, b int, code int unique, parent int, primary key (a, b), "
        "foreign key (parent) references shelf (code))")
    engine = sqlalchemy.create_engine(server.url, poolclass=sqlalchemy.NullPool)
    with contextlib.ExitStack() as stack:
        stack.callback(server.run, "drop table shelf")
        local = run(open_local(stack.enter_context(engine.connect())))
        stack.callback(lambda: run(local.release()))
        assert sorted(map(sorted, run(catalog.list_unique_keys(local, "shelf")))) == [["a", "b"], ["code"]]


@pytest.mark.parametrize("text, expected", [
    ('select * from "s"."t" where ("t"."a" = $1 and b=$2 and c >= 1) limit 21 for update', ("t", {"a", "b"})),
    ("update `t` set c = 1 where `t`.`a` = ", ("t", {"a"})), ("delete from t where a = 1", ("t", {"a"})),
    ("select * from t where a = 1", None), ("select * from t where a = 1 for update skip locked", None),
    ("update t set c = 1 where a = 1 or a = 2", None), ("update t set c = 1 where not a = 1", None),
    ("update t set c = 1 where a = any($1)", None), ("update t set c = (select max(c) from t) where a = 1", None),
    ("update t set c = u.c from t u where t.a = 1", None), ("update t set c = 1 where a = 1; delete from t", None),
    ("select * from t join u on true where a = 1 for update", None), ("insert into t values (1)", None)])
def test_the_columns_by_which_a_statement_locks(text, expected):
    assert read_locked_row(text) == expected


@for_services("fastapi-asyncpg", "django-wsgi")
def test_a_view_stands_only_for_its_tables(caller, service, settings, own_objects, caplog):
    def run_all(*statements):
        """A tuple is a statement of the caller, which knows no views without the diagnostics."""
        with caller.client.transaction(wait=90) as tx:
            if any(isinstance(sql, tuple) for sql in statements):
                tx.join(server.name, connection)
            for sql in statements:
                if isinstance(sql, tuple):
                    servers.execute(connection, *sql)
                else:
                    run_locally(service, [sql])
                    caller.http.post("/hook")

    server, insert, read = service.server, "insert into {} values (1)".format, "select count(*) from {}".format
    for sql in ("create table pen (id int)", "create table ink (id int)", "create view pens as select * from pen",
                "create view all_pens as select * from pens", "create view inks as select * from ink",
                "create view kits as select a.id from ink a, pen b where a.id = b.id"):
        server.run(sql)
    settings.strict, message = "all", "do both in one request"
    try:
        with contextlib.closing(server.connect()) as connection:
            for first, second, is_refused in [
                    ("pen", "ink", False), ("pen", "inks", False), ("pens", "ink", False), ("all_pens", "inks", False),
                    ("pen", "pens", True), ("pen", "all_pens", True), ("pen", "kits", True),
                    ("ink", "kits", True), ("all_pens", "pen", True), ("pens", "kits", True)]:
                write, query = insert(first), read(second)
                for statements in (write, query), ((write,), query):
                    with expect_refusal(is_refused, message, caplog):
                        run_all(*statements)
                with expect_report("logged" * is_refused, message, caplog):
                    run_all(write, (query,))
    finally:
        server.run("drop view kits, inks, all_pens, pens")
        server.run("drop table pen, ink")


@pytest.mark.parametrize("name", ["postgresql", "mariadb", "mysql"])
def test_the_tables_of_a_view_are_read_from_the_catalog(request, name):
    def list_views(connection):
        with contextlib.closing(connection):
            return run(catalog.list_views(run(open_local(connection))))

    server, join = request.getfixturevalue(name), "cross join" if name == "postgresql" else "straight_join"
    with contextlib.ExitStack() as stack:
        def create(kind, name, definition=""):
            server.run(f"create {kind} {name} {definition}")
            stack.callback(server.run, f"drop {kind} {name}")

        create("table", "cup", "(id int)")
        create("table", "lid", "(id int)")
        create("view", "sets", f"as select c.id from (select distinct id from cup) c {join} lid")
        create("view", "odd", "as select id from sets where id in (select balance from account)")
        assert list_views(server.connect())["odd"] == {"odd", "sets", "cup", "lid", "account"}
        if name == "postgresql":
            create("function", "count_lids()", "returns bigint language sql as 'select count(*) from lid'")
            create("view", "hidden", "as select id, count_lids() from cup")
            assert list_views(server.connect())["hidden"] == {"hidden", "cup", ANY}
        else:
            create("user", "viewer@'127.0.0.1'")
            server.run("grant select on bank.* to viewer@'127.0.0.1'")
            connection = pymysql.connect(host="127.0.0.1", port=server.port, user="viewer", database="bank", ssl_disabled=True)
            assert list_views(connection)["odd"] == {"odd", ANY}
