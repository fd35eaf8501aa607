"""Ordinary handlers whose local transactions may become one without a warning, and the similar ones that get it."""
import contextlib

import django.apps.registry
import django.db
import pytest
import test_strict_all
from django.db import connections, models, transaction
from sqlalchemy import orm
from stacks import Account, expect_report
from test_joined_requests import SEVERAL
from test_propagation import for_services
from test_scope import UPDATE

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
def test_a_view_may_write_several_objects_without_atomic(caller, service, no_atomic_requests, monkeypatch, caplog):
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
    service.then = create_club
    try:
        for then, has_snapshot, report in [
                (id, False, ""), (lambda alias: Club.objects.using(alias).all().delete(), False, ""),
                (lambda alias: transaction.on_commit(int, alias), False, "logged"),
                (run_sql(UPDATE.format(caller.account)), False, "logged"),
                (lambda alias: run_sql("select abs(1)")(alias) or Club.objects.using(alias).create(), False, "logged"),
                *[(id, True, "logged")] * (service.server.name != "postgresql")]:
            if has_snapshot:
                monkeypatch.setitem(connections.settings["joined"], "OPTIONS", {"isolation_level": "repeatable read"})
            with expect_report(report, SEVERAL, caplog), caller.client.transaction(wait=90):
                assert caller.http.post("/hook").status_code == 200
    finally:
        service.server.run("drop table club_members, club")
