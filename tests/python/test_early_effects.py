"""Tasks and mail that follow what the application takes for its commit, while the library defers that commit."""
import contextlib
import logging
import os
import secrets
import smtplib
import threading
import unittest.mock

import celery
import django.core.mail
import django.db
import fastapi
import pytest
import starlette.background
import test_held_blocks
import test_strict_all
from processes import until
from stacks import expect_report
from test_propagation import for_services
from test_responses import KINDS, respond_inside
from test_scope import READ, UPDATE
from test_strict_all import MODES, run_local

import assent

caller, client, service = test_strict_all.caller, test_strict_all.client, test_strict_all.service
no_atomic_requests, settings = test_strict_all.no_atomic_requests, test_strict_all.settings
participant = test_held_blocks.participant
EARLY = "before its caller commits"
HELD = "queues a Celery task while"


@pytest.fixture
def broker():
    """`count()` takes the messages from its queue."""
    with celery.Celery(broker="memory://", set_as_current=False) as app:
        app.conf.task_default_queue = name = secrets.token_hex(8)
        app.ship = app.task(name="ship", shared=False)(send_mail)
        with app.connection() as connection, connection.SimpleQueue(name) as queue:
            app.count = queue.clear
            yield app


def send_mail():
    backend = django.core.mail.get_connection("django.core.mail.backends.dummy.EmailBackend")
    django.core.mail.send_mail("confirmed", "", "shop@example.test", ["alice@example.test"], connection=backend)


def send_by_smtp():
    server = unittest.mock.Mock(does_esmtp=False, **{f"{name}.return_value": (250, b"") for name in ("mail", "rcpt", "data")})
    smtplib.SMTP.sendmail(server, "shop@example.test", ["alice@example.test"], "confirmed")


def call_joined(caller, *work):
    caller.service.then = lambda _: [one() for one in work] and None
    with caller.client.transaction(wait=90):
        assert caller.http.post("/hook").status_code in (200, 500)
    until(lambda: all(thread.name != "assent-hooks" for thread in threading.enumerate()), "the hooks have ended")


@for_services("django-wsgi", "fastapi-psycopg")
def test_an_effect_after_a_joined_write_is_reported(caller, service, settings, no_atomic_requests, broker, caplog):
    def send(effect):
        with assent.outside() if is_declared else contextlib.nullcontext():
            effect()

    for effect in send_mail, send_by_smtp, broker.ship.delay:
        for settings.strict, is_declared, report in MODES:
            before = service.server.balance(caller.account)
            with expect_report(report, EARLY, caplog):
                call_joined(caller, lambda: run_local(service, UPDATE.format(caller.account)), lambda: send(effect))
            assert service.server.balance(caller.account) == before + (report != "refused")
            assert broker.count() == (effect == broker.ship.delay and report != "refused")


@for_services("django-asgi")
def test_only_an_effect_that_may_rely_on_a_write_is_reported(caller, service, no_atomic_requests, broker, caplog):
    def write():
        run_local(service, UPDATE.format(caller.account))

    def undo_write():
        with contextlib.suppress(KeyError), django.db.transaction.atomic("joined"):
            write()
            raise KeyError

    def send_in_thread():
        (thread := threading.Thread(target=send_mail)).start()
        thread.join()

    def add_hook(alias):
        return lambda: django.db.transaction.on_commit(broker.ship.delay, alias)

    logger, handler = logging.Logger("admins"), logging.Handler()
    handler.emit = lambda _: send_mail()
    logger.addHandler(handler)
    for work, report in [((send_mail,), ""), ((send_mail, write), ""), ((undo_write, send_mail), ""),
                         ((write, lambda: logger.error("low stock")), ""), ((write, add_hook("joined")), ""),
                         ((write, add_hook("other")), ""), ((write, send_in_thread), "logged")]:
        with expect_report(report, EARLY, caplog):
            call_joined(caller, *work)
    assert broker.count() == 2
    with expect_report("", EARLY, caplog):
        service.then = lambda _: send_mail()
        assert caller.credit().status_code == 200  # without a transaction


@for_services("fastapi-psycopg")
@pytest.mark.parametrize("tasks", [fastapi.BackgroundTasks, starlette.background.BackgroundTasks], ids=["fastapi", "starlette"])
def test_background_tasks_that_do_not_use_the_transaction_are_reported(caller, service, settings, caplog, tasks):
    def respond(background):
        service.then = lambda _: writes and write() or fastapi.Response(background=background)
        with caller.client.transaction(wait=90):
            caller.http.post("/hook")

    def gather(*functions):
        return tasks([starlette.background.BackgroundTask(one) for one in functions])

    def write():
        run_local(service, UPDATE.format(caller.account))

    def notify():
        with assent.outside() if is_declared else contextlib.nullcontext():
            pass

    writes = True
    for settings.strict, is_declared, report in MODES:
        with expect_report(report, EARLY, caplog):
            respond(gather(notify))
    settings.strict, is_declared = False, False
    for writes, background, added in [(False, gather(notify), 0), (True, gather(), 1), (True, gather(write), 2),
                                      (True, gather(lambda: run_local(service, READ.format(caller.account))), 1),
                                      (True, starlette.background.BackgroundTask(os.getpid), 1),
                                      (True, gather(gather(write)), 2)]:
        before = service.server.balance(caller.account)
        with expect_report("", EARLY, caplog):
            respond(background)
        assert service.server.balance(caller.account) == before + added


def queue_after_block(broker, status=200, amount=10, around=contextlib.nullcontext):
    async def plan(participant, handle, open_block):
        await respond_inside(200, amount=amount)(participant, handle, open_block)
        with around():
            broker.ship.delay()
        participant.seen = participant.read_stored()
        return status, {}
    return plan


@pytest.mark.parametrize("kind", KINDS)
def test_a_task_finds_the_rows_of_a_guarded_block(participant, broker, caplog):
    with expect_report("logged" if participant.is_async else "", HELD, caplog):
        assert participant.call(queue_after_block(broker)) == 200
    assert (participant.seen, participant.read_stored(), broker.count()) == (100 if participant.is_async else 110, 110, 1)


@pytest.mark.parametrize("kind", [kind for kind in KINDS if "driver" not in kind])
def test_a_refusal_may_follow_a_task_that_needs_no_rows(participant, broker, caplog):
    for options in {"amount": 0}, {"around": assent.outside}:
        participant.begin()
        with expect_report("", HELD, caplog):
            assert participant.call(queue_after_block(broker, 409, **options)) == 409
        assert participant.call(respond_inside(200, amount=-10), "compensate") == 200
        assert (participant.read_stored(), broker.count()) == (100, 1)


@pytest.mark.parametrize("kind", ["django-alias-psycopg"])
def test_no_task_follows_a_failed_commit(participant, broker):
    with test_held_blocks.delay_commits(participant, fails=True), pytest.raises(django.db.IntegrityError):
        participant.call(queue_after_block(broker))
    assert (participant.read_stored(), broker.count()) == (100, 0)


@pytest.mark.parametrize("kind", ["django-alias-psycopg"])
def test_mail_leaves_the_commit_to_the_response(participant):
    async def plan(participant, handle, open_block):
        await respond_inside(200)(participant, handle, open_block)
        send_mail()
        return 503, {}

    assert (participant.call(plan), participant.read_stored()) == (503, 100)
