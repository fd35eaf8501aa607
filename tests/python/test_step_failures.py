"""What a step stores about its failure, and the failures of its pool that it hides."""
import asyncio
import secrets

import pytest
import sqlalchemy
import test_deciding_callers
from django.db import connections
from sqlalchemy.ext.asyncio import create_async_engine
from stacks import resolve
from test_deciding_callers import for_kinds

import assent
from assent._databases.failures import describe_failure, summarize_error

shop, stock = test_deciding_callers.shop, test_deciding_callers.stock


@for_kinds(["fastapi-asyncpg-postgresql", "fastapi-aiomysql-mariadb", "wsgi-psycopg-postgresql", "wsgi-mysqlclient-mariadb"])
@pytest.mark.parametrize("column, cause", [("iban", "unique_iban"), ("number", "integer|query argument")])
def test_a_stored_error_has_its_cause_and_no_parameter(shop, column, cause):
    async def insert(handle):
        sql, iban = f"insert into {table} ({column}) values (:iban), (:iban)", "DE89'\"\nDE89"
        try:
            if shop.is_django:
                connections["steps"].cursor().execute(sql.replace(":iban", "%s"), [iban, iban])
            else:
                await resolve(handle.execute(sqlalchemy.text(sql), {"iban": iban}))
        except Exception as error:
            raise LookupError(f"cannot store it: {error}") from error

    table = f"payee_{shop.order}"
    shop.server.run(f"create table {table} (iban varchar(20), number int, constraint unique_iban_{shop.order} unique (iban))")
    shop.inside["tcc"] = insert
    with pytest.raises(LookupError) as raised:
        shop.run(shop.place)
    with assent.Client(shop.nodes, timeout=90) as client:
        stored = str(client.request("GET", f"transaction/{shop.tx.xid}"))
    assert "DE89" not in stored + describe_failure(raised.value)
    assert any(word in stored for word in cause.split("|"))


def test_the_summary_of_an_exception_has_its_innermost_cause():
    outer = RuntimeError("the charge has failed\nsecret")
    outer.__cause__ = ExceptionGroup("tasks", [OSError("no route")])
    assert summarize_error(outer) == "RuntimeError: the charge has failed; caused by OSError: no route"
    assert describe_failure(outer) == "RuntimeError; caused by OSError"


def close_sessions(server, database):
    if server.name == "postgresql":
        server.run(f"select pg_terminate_backend(pid, 60000) from pg_stat_activity where datname = '{database}'")
    else:
        for session, in server.run(f"select id from information_schema.processlist where db = '{database}'"):
            server.run(f"kill {session}")


@pytest.mark.parametrize("name, driver", [("postgresql", "psycopg"), ("postgresql", "asyncpg"), ("mariadb", "pymysql"),
                                          ("mariadb", "aiomysql")])
def test_a_step_survives_the_stale_connections_of_its_pool(request, assent_cluster, name, driver):
    server, database, calls = request.getfixturevalue(name), f"stale_{secrets.token_hex(4)}", []
    server.run(f"create database {database}")
    url = sqlalchemy.make_url(server.url)
    url = url.set(drivername=f"{url.get_backend_name()}+{driver}", database=database)

    def work(session):
        calls.append("work")

    async def work_async(session):
        calls.append("work")

    async def main():
        is_async = driver.startswith(("async", "aio"))
        engine = (create_async_engine if is_async else sqlalchemy.create_engine)(url)
        step = assent.Steps(engine).saga_step(compensate=work_async if is_async else work)(work_async if is_async else work)
        client = (assent.AsyncClient if is_async else assent.Client)("127.0.0.1:9")
        for _ in range(3):
            async with test_deciding_callers.enter(client.transaction("TCC", wait=0)):
                await resolve(step())
            close_sessions(server, database)
        await resolve(engine.dispose())

    asyncio.run(main())
    assert calls == ["work"] * 3


@for_kinds(["wsgi-psycopg-postgresql", "wsgi-mysqlclient-mariadb"])
def test_a_step_survives_the_loss_of_djangos_second_connection(shop):
    async def note_session(_):
        cursor = connections["steps"].cursor()
        cursor.execute("select pg_backend_pid()" if shop.server.name == "postgresql" else "select connection_id()")
        sessions.append(cursor.fetchone()[0])
        return 1

    async def work():
        async with shop.decide():
            await shop.call(shop.saga, 1)
            kill = "select pg_terminate_backend({}, 60000)" if shop.server.name == "postgresql" else "kill {}"
            shop.server.run(kill.format(sessions[0]))
            await shop.call(shop.saga, 1)

    sessions, shop.inside["saga"] = [], note_session
    shop.run(work)
    assert (len(set(sessions)), shop.read()) == (2, 102)


@for_kinds(test_deciding_callers.BOTH)
def test_a_refused_commit_without_steps_raises_the_error_of_the_database(shop):
    async def work():
        async with shop.decide():
            await shop.execute(f"insert into {table} values (1), (1)")

    shop.server.run(f"create table {(table := f'deferred_{shop.order}')} (id int unique deferrable initially deferred)")
    with pytest.raises((test_deciding_callers.IntegrityError, sqlalchemy.exc.IntegrityError)):
        shop.run(work)


@for_kinds(["fastapi-psycopg-postgresql", "wsgi-psycopg-postgresql"])
@pytest.mark.parametrize("fault", ["rollback", "constraint"])
def test_a_commit_that_travels_with_the_guards_statement_fails_as_it_would_alone(shop, fault):
    async def work(handle):
        execute = connections["steps"].cursor().execute if shop.is_django else handle.connection().exec_driver_sql
        execute("rollback; begin" if fault == "rollback" else f"insert into {table} values (1), (1)")
        execute(f"insert into {table} values (2)")
        return 1

    shop.server.run(f"create table {(table := f'deferred_{shop.order}')} (id int unique deferrable initially deferred)")
    shop.inside["tcc"] = work
    violations = test_deciding_callers.IntegrityError, sqlalchemy.exc.IntegrityError
    with pytest.raises(assent.Error if fault == "rollback" else violations):
        shop.run(shop.place)
    shop.verify(False)
    assert not shop.server.run(f"select * from {table}")
