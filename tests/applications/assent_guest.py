"""A pytest plugin that gives an application the set-up of docs/start/quickstart.md, and runs a step before its tests.

compare.py loads it, and sets the variables GUEST_*.  A Django project needs pytest-django; any other needs SQLAlchemy."""
import logging
import os
import pkgutil
import sys
from collections.abc import Callable

import assent
import pytest

CREATE, DROP = "create table guest_step (count int)", "drop table guest_step"
INSERT, DELETE = "insert into guest_step values (1)", "delete from guest_step"


def record_warnings() -> None:
    """A handler would not do, because test suites reconfigure and disable logging."""
    def write(record: logging.LogRecord) -> None:
        with open(os.environ["GUEST_LOG"], "a", encoding="utf-8") as log:
            print(os.getenv("PYTEST_CURRENT_TEST"), logging.Formatter().format(record), file=log)

    vars(logging.getLogger("assent")).update(isEnabledFor=lambda level: level >= logging.WARNING, handle=write)


def run_step(step: Callable[[], None]) -> None:
    with assent.Client().transaction():
        step()
    open(os.environ["GUEST_LOG"], "a", encoding="utf-8").close()  # compare.py requires the file


def set_up_django() -> None:
    import assent.django
    from django.conf import settings
    from django.core.handlers.wsgi import WSGIHandler
    from django.db import connection

    settings.MIDDLEWARE = ["assent.django.JoinMiddleware", *settings.MIDDLEWARE]
    settings.ASSENT_STEPS, settings.ASSENT_SERVICE_URL = [__name__], os.environ["GUEST_URL"]

    def execute(sql: str) -> None:
        with connection.cursor() as cursor:
            cursor.execute(sql)

    def release() -> None:
        execute(DELETE)

    @assent.django.saga_step(compensate=release, name="reserve")
    def reserve() -> None:
        execute(INSERT)

    WSGIHandler()  # it creates the middleware, as the start of a server does
    execute(CREATE)
    run_step(reserve)
    execute(DROP)


def set_up_sqlalchemy(folder: str) -> None:
    from sqlalchemy import create_engine, text
    from sqlalchemy.orm import Session, sessionmaker

    name = os.environ["GUEST_ENGINE"]
    engine = pkgutil.resolve_name(name) if name else create_engine(f"sqlite:///{folder}/guest.db")
    steps = assent.Steps(sessionmaker(engine), url=os.environ["GUEST_URL"])

    def release(session: Session) -> None:
        session.execute(text(DELETE))

    @steps.saga_step(compensate=release, name="reserve")
    def reserve(session: Session) -> None:
        session.execute(text(INSERT))

    if name := os.environ["GUEST_APP"]:
        from assent.fastapi import JoinMiddleware
        pkgutil.resolve_name(name).add_middleware(JoinMiddleware, steps=steps)
    with engine.begin() as connection:
        connection.execute(text(CREATE))
    run_step(reserve)
    with engine.begin() as connection:
        connection.execute(text(DROP))


@pytest.fixture(scope="session", autouse=True)
def assent_guest(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> None:
    if "django.conf" in sys.modules and sys.modules["django.conf"].settings.configured:
        request.getfixturevalue("django_db_setup")
        with request.getfixturevalue("django_db_blocker").unblock():
            set_up_django()
    else:
        set_up_sqlalchemy(str(tmp_path_factory.mktemp("guest")))


record_warnings()
