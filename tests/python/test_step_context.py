"""Callbacks that read context variables, thread-local objects or other values that their step has not stored."""
import contextvars
import threading
import types

import asgiref.local
import django.db.models
import django.http
import pytest
import sqlalchemy
import stacks

import assent
from assent._base.blocking import run
from assent._steps.checks import Trial

FARE = 1
SURGE = contextvars.ContextVar("surge", default=1)


@pytest.mark.parametrize("is_global", [True, False])
@pytest.mark.parametrize("is_set, context, report", [(True, [], "logged"), (True, [SURGE], ""), (False, [], "")])
def test_a_callback_that_reads_an_unlisted_context_variable_is_logged(sqlite, caplog, is_global, is_set, context, report):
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
        run(Trial().run(assent.Steps(engine, context=context).saga_step(compensate=change if is_global else undo)(change)))

    sqlite.run("insert into account values ('a', 0)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    with stacks.expect_report(report, "reads the context variable surge", caplog):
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


@pytest.mark.parametrize("undo, report", [
    (lambda session: Fare.objects.update(), "logged"), (lambda session: TARIFF.find_surge(), "logged"),
    (lambda session: Tariff.find_peak(), "logged"), (lambda session: TARIFF.find_base(), ""),
    (lambda session: Fare.unscoped.update(), ""), (lambda session: FIXED.find_surge(), "")])
def test_a_method_that_reads_an_unlisted_context_variable_is_logged(sqlite, caplog, undo, report):
    def change(session):
        session.execute(sqlalchemy.text("update account set balance = 1"))

    def call():
        SURGE.set(2)
        run(Trial().run(assent.Steps(engine).saga_step(compensate=undo)(change)))

    sqlite.run("insert into account values ('a', 0)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    with stacks.expect_report(report, "reads the context variable surge", caplog):
        contextvars.copy_context().run(call)


@pytest.mark.parametrize("context, report", [([], "logged"), ([SURGE], "")])
def test_a_listener_that_reads_an_unlisted_context_variable_is_logged(sqlite, caplog, context, report):
    def change(session):
        session.execute(sqlalchemy.text("update account set balance = 1"))

    def call():
        SURGE.set(2)
        run(Trial().run(assent.Steps(factory, context=context).saga_step(compensate=change)(change)))

    exec("def find(): return surge.get()", vars(fares := types.ModuleType("fares")))
    fares.surge = SURGE
    sqlite.run("insert into account values ('a', 0)")
    factory = sqlalchemy.orm.sessionmaker(sqlalchemy.create_engine("sqlite://", creator=sqlite.connect))
    sqlalchemy.event.listen(factory, "do_orm_execute", lambda _: fares.find() and None)
    with stacks.expect_report(report, "session reads the context variable surge", caplog):
        contextvars.copy_context().run(call)


@pytest.mark.parametrize("kind", [threading.local, asgiref.local.Local])
@pytest.mark.parametrize("value, report", [(2, "logged"), (django.http.HttpRequest(), "logged"), (object(), "")])
def test_a_callback_that_reads_a_thread_local_is_logged(sqlite, caplog, kind, value, report):
    def change(session):
        session.execute(sqlalchemy.text(f"update account set balance = {len(str(request.depot))}"))

    (request := kind()).depot = value
    sqlite.run("insert into account values ('a', 0)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    with stacks.expect_report(report, "reads a threading.local", caplog):
        run(Trial().run(assent.Steps(engine).saga_step(compensate=change)(change)))


PACKAGE = """
import contextvars, threading
local, variable = threading.local(), contextvars.ContextVar("request")
def set_request(value, is_local): setattr(local, "request", value) if is_local else variable.set(value)
def find_request(): return getattr(local, "request", None) or variable.get(None)
def get_user(): return [find_request][0]()
"""


@pytest.mark.parametrize("is_local", [True, False])
@pytest.mark.parametrize("value, sets, report", [
    (django.http.HttpRequest(), False, "logged"), (django.http.HttpRequest(), True, ""), ("a trace", False, "")])
def test_a_callback_that_reads_the_request_through_a_package_is_logged(sqlite, caplog, is_local, value, sets, report):
    def read(_):
        package.get_user()

    def set_and_read(_):
        package.set_request(value, is_local)
        package.get_user()

    def call():
        package.set_request(value, is_local)
        run(Trial().run(assent.Steps(sqlite.connect).saga_step(compensate=set_and_read if sets else read)(read)))

    exec(compile(PACKAGE, "site-packages/current.py", "exec"), vars(package := types.ModuleType("current")))
    with stacks.expect_report(report, "uses the module current", caplog):
        contextvars.copy_context().run(call)


@pytest.mark.parametrize("way, report", [
    ("loop", "reads zone,"), ("method", "reads self.zone,"), ("global", "reads FARE,"), ("counter", ""), ("late", "")])
def test_a_callback_that_reads_a_changing_value_is_logged(sqlite, caplog, monkeypatch, way, report):
    class Desk:
        zone, calls = None, 0

        def note(self, _):
            self.bind = self.calls

        def change(self, session):
            self.calls = self.calls + 1
            self.note(session.bind)
            session.execute(sqlalchemy.text(f"update account set balance = {len(self.zone) + FARE}"))

    def change(session):
        session.execute(sqlalchemy.text(f"update account set balance = {len(zone)}"))

    sqlite.run("insert into account values ('a', 0)")
    engine = sqlalchemy.create_engine("sqlite://", creator=sqlite.connect, poolclass=sqlalchemy.NullPool)
    desk, zone = Desk(), "a"
    function = change if way == "loop" else desk.change
    step = assent.Steps(engine).saga_step(compensate=function)(function)
    zone = desk.zone = "b"
    with stacks.expect_report(report and "logged", report or "changes while", caplog):
        for _ in range(1 if way == "late" else 2):
            run(Trial().run(step))
            desk.zone = "c" if way == "method" else "b"
            monkeypatch.setitem(globals(), "FARE", 2 if way == "global" else 1)
