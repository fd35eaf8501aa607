"""Deadlocks that pass through prepared branches, where no database can see them."""
import concurrent.futures
import contextlib
import threading

import psycopg
import pytest
import servers
import test_propagation
from conftest import register
from processes import until
from test_propagation import Caller, for_services

import assent
from assent._transactions import lock_waits as _lock_waits

caller, client, service = test_propagation.caller, test_propagation.client, test_propagation.service


def add_one(order, account):
    order.http.post("/add" if order.service.engine else "/credit", params={"id": account, "amount": 1})


def list_locks(client):
    return client.request("GET", "freezes", {"prefix": "assent:"})["freezes"]


def run_orders(client, service, targets, finish=lambda: None):
    """Each order credits its own account, then adds to that of the order in `targets`, or calls `finish` for None."""
    orders, have_begun = [Caller(client, service) for _ in targets], threading.Barrier(len(targets))

    def run_order(order, target):
        try:
            with order.http, contextlib.closing(order.connection), order.debit(timeout_ms=60_000):
                order.credit()
                have_begun.wait(60)
                finish() if target is None else add_one(order, orders[target].account)
        except assent.Error as error:
            return str(error)
        return ""

    with concurrent.futures.ThreadPoolExecutor(len(targets)) as pool:
        errors = list(pool.map(run_order, orders, targets))
    until(lambda: not service.server.list_prepared() and not list_locks(client), "no branch or lock is left")
    for number, order in enumerate(orders):
        moved = 0 if errors[number] else 25
        added = sum(target == number and not error for target, error in zip(targets, errors))
        assert order.read_balances() == (100 - moved, 100 + moved + added)
    return [error for error in errors if error]


@pytest.mark.parametrize("service, targets", [
    ("fastapi-psycopg", [1, 0]), ("fastapi-psycopg", [1, 2, 0]), ("fastapi-pymysql", [1, 0]), ("django-asgi", [1, 0]),
], indirect=["service"])
def test_one_of_the_transactions_that_wait_for_each_other_fails(client, service, targets):
    errors = run_orders(client, service, targets)
    assert len(errors) == 1 and "another transaction, which waits for this one" in errors[0], errors


def test_mysql_shows_the_holders_elsewhere(client, resources, mysql):
    register(client, mysql)
    service = test_propagation.Service("fastapi-pymysql", client, mysql, resources[0])
    with service.serve_fastapi("pymysql") as service.url:
        test_one_of_the_transactions_that_wait_for_each_other_fails(client, service, [1, 0])


@for_services("fastapi-psycopg")
def test_a_chain_of_waits_is_no_deadlock(client, service):
    def await_chain():
        until(lambda: any(lock["waiters"] for lock in list_locks(client)), "the cluster knows a wait")

    assert run_orders(client, service, [1, 2, None], await_chain) == []


@for_services("fastapi-pymysql")
def test_transactions_that_wait_for_the_same_one_are_no_deadlock(client, service):
    def await_both():
        until(lambda: len(list_locks(client)) == 2, "both have looked for a deadlock")

    assert run_orders(client, service, [2, 2, None], await_both) == []


@for_services("fastapi-psycopg")
@pytest.mark.parametrize("lock_timeout", ["0", "2s"])
def test_a_request_behind_a_migration_that_waits_for_an_earlier_one(caller, service, monkeypatch, lock_timeout):
    monkeypatch.setattr(_lock_waits, "BLOCKED_SECONDS", 1 if lock_timeout == "0" else 60)
    service.server.run("insert into account values (%s, 0)", [other := caller.account + "2"])

    def migrate():
        with contextlib.closing(service.server.connect()) as connection:
            servers.execute(connection, f"set lock_timeout = '{lock_timeout}'")
            servers.execute(connection, "lock table account")  # the lock that ALTER TABLE takes

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        failure = pytest.raises(assent.Error, match="an earlier request of the same transaction")
        with failure if lock_timeout == "0" else contextlib.nullcontext(), caller.debit(timeout_ms=60_000):
            caller.credit()
            migration = pool.submit(migrate)
            until(lambda: migration.done() or service.server.run("select 1 from pg_locks where not granted"), "it waits")
            add_one(caller, other)
        error = migration.exception(60)
    if lock_timeout == "0":
        assert error is None
        caller.check_rollback()
    else:
        assert isinstance(error, psycopg.errors.LockNotAvailable)
        assert (caller.read_balances(), service.server.balance(other)) == ((75, 125), 1)
