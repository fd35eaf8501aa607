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
import test_strict_all
from django.db import connections
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession
from stacks import Account, DjangoAccount, enter, expect_report, resolve
from test_joined_requests import run_locally
from test_propagation import KINDS, for_services
from test_scope import UPDATE

from assent._databases import local as _local, sql_text as _sql_text
from assent._diagnostics import unseen_writes as _unseen_writes
from assent._base.blocking import run
from assent._base.scope import warn_once

caller, client, service = test_strict_all.caller, test_strict_all.client, test_strict_all.service
settings = test_strict_all.settings
UNSEEN = "does not see that change"


@pytest.fixture(autouse=True)
def hide_indirect_objects(monkeypatch):
    """Other tests leave routines and views."""
    monkeypatch.setattr(_unseen_writes, "is_indirect", {})
    monkeypatch.setattr(_unseen_writes, "INDIRECT_OBJECTS", _unseen_writes.INDIRECT_OBJECTS.replace("limit 1", "limit 0"))


def test_the_triggers_of_an_enrolled_table_are_no_indirect_objects(resources):
    sql = _unseen_writes.INDIRECT_OBJECTS.replace("1 as assent_found", "n").replace("limit 0", "").replace("?", "'assent'")
    assert resources[0].run("select 1 from information_schema.triggers where trigger_name like 'RI_assent%'")
    assert [name for name, in resources[0].run(sql.format("current_schema()")) if "assent_at" in name] == []


@for_services(*KINDS)
def test_two_requests_may_lock_and_change_different_rows(caller, service, settings, monkeypatch, caplog):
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
    monkeypatch.setattr(_unseen_writes, "name_site", None)  # it is slow, and only a report needs it
    with expect_report("", "do both in one request", caplog), caller.client.transaction(wait=90):
        for name in caller.account, other:
            assert caller.http.post("/hook").status_code == 200
    assert service.server.balance(caller.account) == service.server.balance(other) == 101


@for_services("fastapi-asyncpg", "django-asgi")
def test_any_other_statement_may_miss_a_row(caller, service, caplog):
    locking, name = "select balance from account where {} for update", caller.account
    for statement, report in [
            (UPDATE.format(name), ""), (locking.format(f"id = '{name}' and balance > 0"), ""),
            (UPDATE.format("{0}"), "logged"), (locking.format("id = '{0}'"), "logged"),
            (locking.format(f"id in ('{name}', '{{0}}')"), "logged"), (f"select 1 from account where id = '{name}'", "logged"),
            (locking.format("balance = 100").replace(" for", " limit 1 for"), "logged")]:
        new = secrets.token_hex(8)
        with expect_report(report, UNSEEN, caplog), caller.client.transaction(wait=90):
            for sql in f"insert into account values ('{new}', 100)", statement.format(new):
                run_locally(service, [sql])
                assert caller.http.post("/hook").status_code == 200


@for_services("django-wsgi", "django-asgi")
@pytest.mark.parametrize("way, report", [("new", ""), ("deleted", "logged"), ("no key", "logged"), ("query", "logged")])
def test_a_forms_check_of_a_unique_field_leaves_a_conflict_to_the_key(caller, service, monkeypatch, caplog, way, report):
    def add(_):
        form = django.forms.modelform_factory(DjangoAccount, fields="__all__")({"id": name, "balance": 7})
        if not DjangoAccount.objects.filter(id=name).exists() if way == "query" else form.is_valid():
            DjangoAccount.objects.create(id=name, balance=7)

    monkeypatch.setattr(django.db.router, "routers", [types.SimpleNamespace(
        db_for_read=lambda *_, **__: "joined", db_for_write=lambda *_, **__: "joined")])
    monkeypatch.setattr(_unseen_writes, "unique_keys", {(service.server.name, "account"): []} if way == "no key" else {})
    name = caller.account if way == "deleted" else secrets.token_hex(8)
    run_locally(service, [f"delete from account where id = '{caller.account}'"])
    with expect_report(report, UNSEEN, caplog), caller.client.transaction(wait=90):
        caller.http.post("/hook")
        service.then = add
        caller.http.post("/hook")


@for_services("fastapi-psycopg", "django-asgi")
def test_a_statement_on_the_drivers_connection_has_no_count(caller, service, caplog):
    def update(alias):
        if service.engine is None:
            connections[alias].connection.cursor().execute(UPDATE.format(new))
        else:
            with service.engine.begin() as connection:
                connection.execute(sqlalchemy.text("select 1"))
                connection.connection.cursor().execute(UPDATE.format(new))

    run_locally(service, [f"insert into account values ('{(new := secrets.token_hex(8))}', 100)"])
    with expect_report("logged", UNSEEN, caplog), caller.client.transaction(wait=90):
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
        local = run(_local.open_local(stack.enter_context(engine.connect())))
        stack.callback(lambda: run(local.release()))
        rows = run(_unseen_writes.read_catalog(local, _unseen_writes.KEYS.format("shelf"), ""))
    keys = sorted(sorted(column for _, other, column in rows if other == one) for one in {row[1] for row in rows})
    assert keys == [["a", "b"], ["code"]]


@pytest.mark.parametrize("text, expected", [
    ('select * from "s"."t" where ("t"."a" = $1 and b=$2 and c >= 1) limit 21 for update', ("t", {"a", "b"})),
    ("update `t` set c = 1 where `t`.`a` = ", ("t", {"a"})), ("delete from t where a = 1", ("t", {"a"})),
    ("select * from t where a = 1", None), ("select * from t where a = 1 for update skip locked", None),
    ("update t set c = 1 where a = 1 or a = 2", None), ("update t set c = 1 where not a = 1", None),
    ("update t set c = 1 where a = any($1)", None), ("update t set c = (select max(c) from t) where a = 1", None),
    ("update t set c = u.c from t u where t.a = 1", None), ("update t set c = 1 where a = 1; delete from t", None),
    ("select * from t join u on true where a = 1 for update", None), ("insert into t values (1)", None)])
def test_the_columns_by_which_a_statement_locks(text, expected):
    assert _sql_text.read_locked_row(text) == expected


@for_services("fastapi-psycopg")
def test_a_harmless_statement_does_not_use_up_the_warning_of_its_table(caller, service, caplog):
    def list_accounts(_):
        with orm.Session(service.engine) as session:
            session.scalars(sqlalchemy.select(Account.id)).all()

    def count_accounts(_):
        with orm.Session(service.engine) as session:
            session.scalar(sqlalchemy.select(sqlalchemy.func.count(Account.id)))

    warn_once.cache_clear()
    with caller.debit():
        caller.credit()
        for service.then in list_accounts, count_accounts, count_accounts:
            caller.http.post("/hook")
    sites = [record.message.split()[3] for record in caplog.records if UNSEEN in record.message]
    assert sites == [f"{__name__}:{one.__code__.co_firstlineno + 2}" for one in (list_accounts, count_accounts)]


@for_services(*KINDS)
def test_a_view_stands_only_for_its_tables(caller, service, monkeypatch, caplog):
    def run_all(*statements):
        """A tuple is a statement of the caller, which stands for a process that knows no views."""
        with caller.client.transaction(wait=90) as tx:
            if any(isinstance(sql, tuple) for sql in statements):
                tx.join(server.name, connection)
            for sql in statements:
                if isinstance(sql, tuple):
                    with monkeypatch.context() as patch:
                        patch.setattr(_unseen_writes, "views", {})
                        servers.execute(connection, *sql)
                else:
                    run_locally(service, [sql])
                    assert caller.http.post("/hook").status_code == 200

    server, insert, read = service.server, "insert into {} values (1)".format, "select count(*) from {}".format
    for sql in ("create table pen (id int)", "create table ink (id int)", "create view pens as select * from pen",
                "create view all_pens as select * from pens", "create view inks as select * from ink",
                "create view kits as select a.id from ink a, pen b where a.id = b.id"):
        server.run(sql)
    monkeypatch.setattr(_unseen_writes, "table_hashes", {})
    only_own = _unseen_writes.INDIRECT_OBJECTS.replace("limit 0", "and n = 'pens' limit 1")
    monkeypatch.setattr(_unseen_writes, "INDIRECT_OBJECTS", only_own)
    try:
        with contextlib.closing(server.connect()) as connection:
            for first, second, report in [
                    ("pen", "ink", ""), ("pen", "inks", ""), ("pens", "ink", ""), ("all_pens", "inks", ""),
                    ("pen", "pens", "logged"), ("pen", "all_pens", "logged"), ("pen", "kits", "logged"),
                    ("ink", "kits", "logged"), ("all_pens", "pen", "logged"), ("pens", "kits", "logged")]:
                write, query = insert(first), read(second)
                for statements in (write, query), ((write,), query), (write, (query,)):
                    with expect_report(report, "do both in one request", caplog):
                        run_all(*statements)
    finally:
        server.run("drop view kits, inks, all_pens, pens")
        server.run("drop table pen, ink")


@pytest.mark.parametrize("name", ["postgresql", "mariadb", "mysql"])
def test_the_tables_of_a_view_are_read_from_the_catalog(request, monkeypatch, name):
    def list_views(connection):
        with contextlib.closing(connection):
            return run(_unseen_writes.list_views(run(_local.open_local(connection)), is_due=True))

    server, join = request.getfixturevalue(name), "cross join" if name == "postgresql" else "straight_join"
    monkeypatch.setattr(_unseen_writes, "views", {})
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
            assert list_views(server.connect())["hidden"] == {"hidden", "cup", _unseen_writes.ANY}
        else:
            create("user", "viewer@'127.0.0.1'")
            server.run("grant select on bank.* to viewer@'127.0.0.1'")
            connection = pymysql.connect(host="127.0.0.1", port=server.port, user="viewer", database="bank", ssl_disabled=True)
            assert list_views(connection)["odd"] == {"odd", _unseen_writes.ANY}
