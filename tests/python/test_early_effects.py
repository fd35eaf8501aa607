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
from test_guard import expect_refusal, expect_silence
from test_propagation import for_services
from test_responses import KINDS, respond_inside
from test_scope import READ, UPDATE
from test_strict_all import run_local

import assent

caller, client, service = test_strict_all.caller, test_strict_all.client, test_strict_all.service
no_atomic_requests, settings = test_strict_all.no_atomic_requests, test_strict_all.settings
participant = test_held_blocks.participant
EARLY = "before its caller commits"
# The setting, whether the effect is in outside(), and whether it is refused.
MODES = [(False, False, False), (True, False, False), ("all", False, True), ("all", True, False)]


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
def test_all_refuses_an_effect_after_a_joined_write(caller, service, settings, no_atomic_requests, broker, caplog):
    def send(effect):
        with assent.outside() if is_declared else contextlib.nullcontext():
            effect()

    for effect in send_mail, send_by_smtp, broker.ship.delay:
        for settings.strict, is_declared, is_refused in MODES:
            before = service.server.balance(caller.account)
            with expect_refusal(is_refused, EARLY, caplog):
                call_joined(caller, lambda: run_local(service, UPDATE.format(caller.account)), lambda: send(effect))
            assert service.server.balance(caller.account) == before + (not is_refused)
            assert broker.count() == (effect == broker.ship.delay and not is_refused)


@for_services("django-asgi")
def test_all_accepts_an_effect_that_cannot_rely_on_a_write(caller, service, settings, no_atomic_requests, broker, caplog):
    def write():
        run_local(service, UPDATE.format(caller.account))

    def send_after_undone_write():
        with django.db.transaction.atomic("joined"):
            with contextlib.suppress(KeyError), django.db.transaction.atomic("joined"):
                write()
                raise KeyError
            send_mail()
            write()

    def add_hook(alias):
        return lambda: django.db.transaction.on_commit(broker.ship.delay, alias)

    logger, handler = logging.Logger("admins"), logging.Handler()
    handler.emit = lambda _: send_mail()
    logger.addHandler(handler)
    settings.strict = "all"
    for work in [(write, lambda: logger.error("low stock")), (send_mail, write),
                 (send_after_undone_write,), (write, add_hook("joined")), (write, add_hook("other"))]:
        with expect_silence(caplog):
            call_joined(caller, *work)
    assert broker.count() == 2
    with expect_silence(caplog):
        service.then = lambda _: send_mail()
        assert caller.credit().status_code == 200  # without a transaction


@for_services("fastapi-psycopg")
@pytest.mark.parametrize("tasks", [fastapi.BackgroundTasks, starlette.background.BackgroundTasks], ids=["fastapi", "starlette"])
def test_all_refuses_background_tasks_that_do_not_use_the_transaction(caller, service, settings, caplog, tasks):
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
    for settings.strict, is_declared, is_refused in MODES:
        with expect_refusal(is_refused, EARLY, caplog):
            respond(gather(notify))
    is_declared = False
    for settings.strict, writes, background, added in [
            ("all", False, gather(notify, write), 1), ("all", True, gather(), 1),
            ("all", True, gather(lambda: run_local(service, READ.format(caller.account))), 1),
            ("all", True, starlette.background.BackgroundTask(os.getpid), 1),
            (True, True, gather(write), 2), (True, True, gather(gather(write)), 2)]:
        before = service.server.balance(caller.account)
        with expect_silence(caplog):
            respond(background)
        assert service.server.balance(caller.account) == before + added


@for_services("fastapi-psycopg")
def test_pedantic_refuses_an_error_that_fastapi_sends_as_a_success(caller, service, settings, caplog):
    service.then = lambda _: run_local(service, UPDATE.format(caller.account)) or result
    for settings.strict, result, is_refused in [
            ("all", fastapi.HTTPException(409), False), ("pedantic", fastapi.HTTPException(409), True),
            ("pedantic", ({"error": "no funds"}, 409), True), ("pedantic", (409, 409), False)]:
        before = service.server.balance(caller.account)
        with expect_refusal(is_refused, "as a success", caplog), caller.client.transaction(wait=90):
            caller.http.post("/hook")
        assert service.server.balance(caller.account) == before + (not is_refused)


def queue_after_block(broker, status=200, amount=10, around=contextlib.nullcontext):
    async def plan(participant, handle, open_block):
        await respond_inside(200, amount=amount)(participant, handle, open_block)
        with around():
            broker.ship.delay()
        participant.seen = participant.read_stored()
        return status, {}
    return plan


@pytest.mark.parametrize("kind", KINDS)
def test_a_task_finds_the_rows_of_a_block_from_which_a_helper_has_returned(participant, broker):
    """The synchronous `delay()` cannot await a commit."""
    participant.check(queue_after_block(broker), "")
    assert (participant.seen, participant.read_stored(), broker.count()) == (100 if participant.is_async else 110, 110, 1)


@pytest.mark.parametrize("kind", [kind for kind in KINDS if "driver" not in kind])
def test_a_refusal_may_follow_a_task_that_needs_no_rows(participant, broker):
    for options in {"amount": 0}, {"around": assent.outside}:
        participant.begin()
        participant.check(queue_after_block(broker, 409, **options), "", status=409)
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
