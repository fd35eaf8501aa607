"""Callbacks that read context variables, thread-local objects or other values that their step has not stored."""
import contextvars
import threading
import types

import asgiref.local
import django.db.models
import django.http
import pytest
import sqlalchemy
from test_steps import create_engine, for_settings, run_trial

import assent

SURGE = contextvars.ContextVar("surge", default=1)


@pytest.mark.parametrize("is_global", [True, False])
@pytest.mark.parametrize("is_set, context, is_lost", [(True, [], True), (True, [SURGE], False), (False, [], False)])
@for_settings
def test_a_callback_that_reads_an_unlisted_context_variable(sqlite, caplog, strict, is_global, is_set, context, is_lost):
    surge = SURGE

    def change(session):
        session.execute(sqlalchemy.text(f"update account set balance = balance + {SURGE.get()}"))

    def find_fare():
        return surge.get()

    def undo(session):
        session.execute(sqlalchemy.text(f"update account set balance = balance - {find_fare()}"))

    def call():
        if is_set:
            SURGE.set(2)
        step = assent.Steps(engine, context=context).saga_step(compensate=change if is_global else undo)(change)
        run_trial(caplog, sqlite, strict, step, "reads the context variable surge" * is_lost)

    sqlite.run("insert into account values ('a', 0)")
    engine = create_engine(sqlite)
    contextvars.copy_context().run(call)


class Fares(django.db.models.Manager):
    def get_queryset(self):
        return super().get_queryset().filter(surge=SURGE.get())


class Fare(django.db.models.Model):
    objects = Fares()
    unscoped = django.db.models.Manager()

    class Meta:
        app_label = "fares"


class Tariff:
    def find_surge(self):
        return SURGE.get()

    @classmethod
    def find_peak(cls):
        return SURGE.get()

    def find_base(self):
        return 1


class FixedTariff(Tariff):
    def find_surge(self):
        return 1


TARIFF, FIXED = Tariff(), FixedTariff()


@pytest.mark.parametrize("undo, is_lost", [
    (lambda session: Fare.objects.update(), True), (lambda session: TARIFF.find_surge(), True),
    (lambda session: Tariff.find_peak(), True), (lambda session: TARIFF.find_base(), False),
    (lambda session: Fare.unscoped.update(), False), (lambda session: FIXED.find_surge(), False)])
@for_settings
def test_a_method_that_reads_an_unlisted_context_variable(sqlite, caplog, strict, undo, is_lost):
    def change(session):
        session.execute(sqlalchemy.text("update account set balance = 1"))

    def call():
        SURGE.set(2)
        step = assent.Steps(engine).saga_step(compensate=undo)(change)
        run_trial(caplog, sqlite, strict, step, "reads the context variable surge" * is_lost)

    sqlite.run("insert into account values ('a', 0)")
    engine = create_engine(sqlite)
    contextvars.copy_context().run(call)


@pytest.mark.parametrize("context, is_lost", [([], True), ([SURGE], False)])
@for_settings
def test_a_listener_that_reads_an_unlisted_context_variable(sqlite, caplog, strict, context, is_lost):
    def change(session):
        session.execute(sqlalchemy.text("update account set balance = 1"))

    def call():
        SURGE.set(2)
        step = assent.Steps(factory, context=context).saga_step(compensate=change)(change)
        run_trial(caplog, sqlite, strict, step, "session reads the context variable surge" * is_lost)

    exec("def find(): return surge.get()", vars(fares := types.ModuleType("fares")))
    fares.surge = SURGE
    sqlite.run("insert into account values ('a', 0)")
    factory = sqlalchemy.orm.sessionmaker(sqlalchemy.create_engine("sqlite://", creator=sqlite.connect))
    sqlalchemy.event.listen(factory, "do_orm_execute", lambda _: fares.find() and None)
    contextvars.copy_context().run(call)


@pytest.mark.parametrize("kind", [threading.local, asgiref.local.Local])
@pytest.mark.parametrize("value, is_lost", [(2, True), (django.http.HttpRequest(), True), (object(), False)])
@for_settings
def test_a_callback_that_reads_a_thread_local(sqlite, caplog, strict, kind, value, is_lost):
    def change(session):
        session.execute(sqlalchemy.text(f"update account set balance = {len(str(request.depot))}"))

    (request := kind()).depot = value
    sqlite.run("insert into account values ('a', 0)")
    engine = create_engine(sqlite)
    step = assent.Steps(engine).saga_step(compensate=change)(change)
    run_trial(caplog, sqlite, strict, step, "reads a threading.local" * is_lost)


PACKAGE = """
import contextvars, threading
local, variable = threading.local(), contextvars.ContextVar("request")
def set_request(value, is_local): setattr(local, "request", value) if is_local else variable.set(value)
def find_request(): return getattr(local, "request", None) or variable.get(None)
def get_user(): return [find_request][0]()
"""


@pytest.mark.parametrize("is_local", [True, False])
@pytest.mark.parametrize("value, sets, is_lost", [
    (django.http.HttpRequest(), False, True), (django.http.HttpRequest(), True, False), ("a trace", False, False)])
@for_settings
def test_a_callback_that_reads_the_request_through_a_package(sqlite, caplog, strict, is_local, value, sets, is_lost):
    def read(connection):
        package.get_user()
        connection.execute("insert into account values ('a', 0)")

    def set_and_read(_):
        package.set_request(value, is_local)
        package.get_user()

    def call():
        package.set_request(value, is_local)
        step = assent.Steps(sqlite.connect).saga_step(compensate=set_and_read if sets else read)(read)
        run_trial(caplog, sqlite, strict, step, "uses the module current" * is_lost)

    exec(compile(PACKAGE, "site-packages/current.py", "exec"), vars(package := types.ModuleType("current")))
    contextvars.copy_context().run(call)
