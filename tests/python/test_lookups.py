"""The caller of a joined request may handle a 404 only if that request has lost nothing and has missed nothing."""
import django.http
import fastapi
import pytest
import test_propagation
from test_propagation import KINDS, for_services

import assent
from assent._databases.tables import hash_table

caller, client, service = test_propagation.caller, test_propagation.client, test_propagation.service


def find_nothing(service):
    def fail(_):
        raise fastapi.HTTPException(404) if service.engine else django.http.Http404

    service.then = fail


@for_services(*KINDS)
def test_a_caller_goes_on_after_a_lookup_that_finds_nothing(caller, service):
    with caller.debit() as tx:
        find_nothing(service)
        assert caller.http.get("/hook").status_code == 404
        service.then = lambda _: None
        caller.credit()
    assert (tx.state.status, tx.state.outcome, caller.read_balances()) == ("COMMITTED", "", (75, 125))


@for_services("fastapi-psycopg", "django-wsgi")
def test_a_lookup_that_may_have_missed_a_write_rolls_back(caller, service):
    with pytest.raises(assent.Error, match="responded with 404"), caller.debit():
        caller.credit()
        find_nothing(service)
        caller.http.get("/hook")
    caller.check_rollback()


@for_services("fastapi-psycopg", "fastapi-asyncpg", "django-asgi")
def test_a_lookup_may_have_missed_the_write_of_a_caller_that_lists_only_tables(caller, service):
    """As Java does for PostgreSQL."""
    find_nothing(service)
    with pytest.raises(assent.Error, match="responded with 404"), caller.debit() as tx:
        tx._tables.add_unseen(hash_table(service.server.name, "account"))
        caller.http.get("/hook")
    caller.check_rollback()


@for_services("django-wsgi", "django-asgi")
@pytest.mark.parametrize("method, path, status", [("GET", "/credit", 404), ("POST", "/hook", 404), ("GET", "/hook", 403)])
def test_other_failures_roll_back(caller, service, method, path, status):
    """Django's /credit also writes for a GET."""
    service.then = lambda _: service.respond(status)
    with pytest.raises(assent.Error, match=f"responded with {status}"), caller.debit():
        caller.http.request(method, path, params={"id": caller.account, "amount": 1})
    caller.check_rollback()
