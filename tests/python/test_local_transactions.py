"""Which local transactions of a handler may become one under the diagnostics, and what an error response does to them."""
import contextlib
import secrets

import django.apps.registry
import django.db
import pytest
import sqlalchemy
import test_strict_all
from django.db import connections, models, transaction
from sqlalchemy import orm
from stacks import Account, expect_report
from test_joined_requests import SEVERAL
from test_propagation import for_services
from test_scope import UPDATE
from test_strict_all import run_local

import assent

caller, client, service = test_strict_all.caller, test_strict_all.client, test_strict_all.service
no_atomic_requests, settings = test_strict_all.no_atomic_requests, test_strict_all.settings
APPS = django.apps.registry.Apps([__name__])  # a relation needs an installed application


class Member(models.Model):
    id = models.CharField(max_length=64, primary_key=True)

    class Meta:
        apps, app_label, db_table = APPS, __name__, "account"


class Club(models.Model):
    members = models.ManyToManyField(Member, db_constraint=False)

    class Meta:
        apps, app_label, db_table = APPS, __name__, "club"


@for_services("fastapi-pymysql", "fastapi-psycopg")
@pytest.mark.parametrize("policy, strict", [("warn", False), ("refuse", "all")])
def test_a_handler_may_reload_its_object_after_the_commit(caller, service, settings, caplog, policy, strict):
    def credit(_):
        with orm.Session(service.engine) as session:
            (account := session.get(Account, caller.account)).balance += 1
            session.commit()
            session.refresh(account)
            return account.balance

    settings.policy, settings.strict, service.then = policy, strict, credit
    with expect_report("", SEVERAL, caplog), caller.client.transaction(wait=90):
        assert caller.http.post("/hook").json() == 101
    assert service.server.balance(caller.account) == 101


@for_services("django-wsgi", "django-asgi")
def test_a_view_may_write_several_objects_without_atomic(caller, service, no_atomic_requests, settings, monkeypatch, caplog):
    def create_club(alias):
        """As a ModelSerializer of Django REST framework does."""
        member = Member.objects.using(alias).get(id=caller.account)
        (club := Club.objects.using(alias).create()).members.set([member])
        assert list(club.members.all()) == [member]
        then(alias)

    def run_sql(sql):
        return lambda alias: connections[alias].cursor().execute(sql)

    wrapper = django.db.ConnectionHandler({"default": connections.settings["joined"]})["default"]
    with contextlib.closing(wrapper), wrapper.schema_editor(atomic=False) as editor:
        editor.create_model(Club)
    service.then, settings.strict = create_club, "all"
    try:
        for then, has_snapshot, report in [
                (id, False, ""), (lambda alias: Club.objects.using(alias).all().delete(), False, ""),
                (lambda alias: transaction.on_commit(int, alias), False, "refused"),
                (run_sql(UPDATE.format(caller.account)), False, "refused"),
                (lambda alias: run_sql("select abs(1)")(alias) or Club.objects.using(alias).create(), False, "refused"),
                *[(id, True, "refused")] * (service.server.name != "postgresql")]:
            if has_snapshot:
                monkeypatch.setitem(connections.settings["joined"], "OPTIONS", {"isolation_level": "repeatable read"})
            with expect_report(report, SEVERAL, caplog), caller.client.transaction(wait=90):
                caller.http.post("/hook")
    finally:
        service.server.run("drop table club_members, club")


@for_services("fastapi-psycopg")
@pytest.mark.parametrize("balance, report", [(1, ""), (sqlalchemy.extract("day", sqlalchemy.func.now()), "refused")])
def test_a_second_session_may_write_values_of_the_application(caller, service, settings, caplog, balance, report):
    def open_accounts(_):
        for value in 1, balance:
            with orm.Session(service.engine) as session, session.begin():
                session.add(Account(id=secrets.token_hex(8), balance=value))

    service.then, settings.strict = open_accounts, "all"
    with expect_report(report, SEVERAL, caplog), caller.client.transaction(wait=90):
        caller.http.post("/hook")


@for_services("fastapi-psycopg", "django-wsgi")
def test_an_error_response_undoes_a_commit_except_in_outside(caller, service, no_atomic_requests):
    def keep():
        with assent.outside(independent=True):
            service.server.run(update)

    update = UPDATE.format(caller.account)
    for work in lambda: run_local(service, update), keep:
        service.then = lambda _: work() or service.respond(402)
        with pytest.raises(assent.Error, match="with 402$"), caller.client.transaction(wait=90):
            caller.http.post("/hook")
    assert service.server.balance(caller.account) == 101


@for_services("django-wsgi")
def test_set_rollback_is_not_the_cause_of_an_error_response(caller, service):
    """Django REST framework calls it for each of its exceptions."""
    service.then = lambda alias: transaction.set_rollback(True, alias) or service.respond(status)
    status = 400
    caller.check_refusal("responded with 400$")
    status = 404
    with caller.debit():
        assert caller.http.get("/hook").status_code == 404
