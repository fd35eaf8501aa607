"""A step and its callbacks must use the same schema."""
import contextlib
import contextvars

import pytest
import sqlalchemy
import test_steps
from django.db import connections, transaction
from sqlalchemy import orm
from test_steps import expect_finding, finish, for_kinds, for_settings, run_trial, tenant

import assent
import assent.testing

client, shop = test_steps.client, test_steps.shop


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_step_and_its_callbacks_keep_the_tenant_of_django_tenants(shop, client, monkeypatch):
    def set_tenant(wrapper, tenant, include_public=True):
        wrapper.tenant = wrapper.schema_name = tenant

    async def order():
        connections["steps"].set_schema("other")
        with transaction.atomic("steps"):
            await shop.call(shop.saga, 1)
        connections["steps"].set_schema("public")

    for name, value in {"set_tenant": set_tenant, "set_schema": set_tenant, "include_public_schema": True,
                        "tenant": "public", "schema_name": "public"}.items():
        monkeypatch.setattr(type(connections["steps"]), name, value, raising=False)
    seen = []
    shop.inside = dict.fromkeys(("saga", "undo"), lambda _: seen.append(connections["steps"].schema_name) or 1)
    with pytest.raises(KeyError), client.transaction() as tx:
        shop.send(order)
        raise KeyError
    shop.check(tx, "ROLLED_BACK", 100)
    assert seen == ["other", "other"]


@for_kinds(["wsgi-psycopg-postgresql"], False, "pedantic")
def test_a_step_without_the_search_path_of_its_caller(shop, client, caplog):
    async def order():
        with transaction.atomic("steps"), connections["steps"].cursor() as cursor:
            cursor.execute(sql)
            await shop.call(shop.saga, 1)

    for sql, finding in ("select 1", ""), ("set local search_path = other, public", shop.strict and "caller's search_path"):
        shop.reset()
        with expect_finding(caplog, finding), client.transaction() as tx:
            shop.send(order)
        shop.check(tx, *(("ROLLED_BACK", 100) if finding else ("COMMITTED", 101)))


@for_kinds(["wsgi-psycopg-postgresql"])
def test_a_backend_may_choose_the_schema_for_each_cursor(shop, monkeypatch, caplog):
    def order():
        shop.saga(1, account=shop.account)
        paths.append(path)

    def create_cursor(wrapper, name=None):
        wrapper.connection.execute(f"set local search_path = {paths[-1]}")
        return original(wrapper, name)

    shop.server.run("create schema if not exists other")
    original = (kind := type(connections["steps"])).create_cursor
    monkeypatch.setattr(kind, "create_cursor", create_cursor)
    for strict, path, finding in [(False, "public", ""), ("pedantic", "other, public", ""),
                                  ("pedantic", "public", "step saga begins in another")]:
        paths = ["other, public"]
        run_trial(caplog, shop.server, strict, order, finding, "cancel")
    assert shop.read() == 101


@for_kinds(["fastapi-psycopg-postgresql"])
def test_a_compensation_without_the_translation_of_schemas_is_refused(shop):
    def change(session, amount: int):
        finish(shop.add(session, amount))

    def open_session():
        return orm.Session(shop.engine.execution_options(schema_translate_map={"tenant": tenant.get("public")}))

    def order():
        tenant.set("other")
        step(1)

    for context, expectation in ([tenant], contextlib.nullcontext()), ([], pytest.raises(assent.Error, match="FOREIGN")):
        steps = assent.Steps(open_session, context=context)
        step = steps.saga_step(compensate=lambda session, amount: change(session, -amount))(change)
        with expectation:
            assent.testing.check_steps(lambda: contextvars.copy_context().run(order), shop.read)
    assert shop.read() == 102  # the second step has not been compensated in the wrong schema


@for_kinds(["fastapi-psycopg-postgresql"])
@for_settings
@pytest.mark.parametrize("amount, path, finding", [
    (1, "public", ""), (1, "other, public", "step saga begins in another"), (0, "public", "changed no row")])
def test_a_compensation_in_another_schema_or_without_a_write(shop, caplog, strict, amount, path, finding):
    def order():
        shop.saga(amount, account=shop.account)
        paths.append(path)

    paths = ["public"]
    shop.server.run("create schema if not exists other")
    sqlalchemy.event.listen(shop.engine, "begin", lambda one: one.exec_driver_sql(f"set local search_path = {paths[-1]}"))
    is_undone = run_trial(caplog, shop.server, strict, order, finding, "cancel")
    assert shop.read() == (100 if is_undone else 100 + amount)
