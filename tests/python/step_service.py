"""A service with steps that dies at a given point of a request or callback.  test_step_crash.py runs it.

    step_service.py FRAMEWORK PLAN

Each connection is served by a new process, which is another instance of the service.  The name of an account has the
number of the statement or request to the cluster after which one process kills itself, in the step or in its callback.
"""
import asyncio
import contextlib
import json
import os
import re
import signal
import socket
import sys
import time
import types
import wsgiref.simple_server

from assent._databases.database import Database
from assent._protocol.transport import Transport

FRAMEWORK, PLAN = sys.argv[1], json.loads(sys.argv[2])
CHANGE = "update account set balance = balance + {1} where id = '{0}'"
points, fault = [], {}


def count(point):
    points.append(point)
    if len(points) == fault.get("last"):
        with contextlib.suppress(FileExistsError), open(f"{PLAN['folder']}/{fault['name']}", "x"):
            os.kill(os.getpid(), signal.SIGKILL)


def watch(kind, name):
    original = getattr(kind, name)

    async def watched(self, *arguments, **options):
        result = await original(self, *arguments, **options)
        count(name)
        return result

    setattr(kind, name, watched)


def read_fault(connection):
    """An account is named PREFIX-SERVICE-PHASE-POINT."""
    for _ in range(6000):  # the body may follow the header later
        data = connection.recv(65536, socket.MSG_PEEK)
        if found := re.search(rb"(\w+-(\w+)-(try|callback)-(\d+))[ \"]", data):
            break
        time.sleep(0.01)
    if found[2].decode() == FRAMEWORK and (found[3] == b"callback") == (b"/assent/steps/" in data):
        fault.update(name=found[1].decode(), last=int(found[4]))


def create_fastapi():
    import fastapi
    import sqlalchemy
    import uvicorn

    import assent.fastapi

    app, steps = fastapi.FastAPI(), assent.Steps(sqlalchemy.create_engine(PLAN["mariadb"], connect_args={"ssl_disabled": True}))
    app.add_middleware(assent.fastapi.JoinMiddleware, steps=steps)

    def release(session, account: str, result: int):
        session.execute(sqlalchemy.text(CHANGE.format(account, result)))

    @app.post("/")
    @steps.saga_step(compensate=release)
    def reserve(session, account: str) -> int:
        session.execute(sqlalchemy.text(CHANGE.format(account, -1)))
        count("work")
        return 1

    config = uvicorn.Config(app, log_level="critical", lifespan="off", loop="asyncio")
    config.load()

    async def serve(connection):
        state = uvicorn.server.ServerState()
        protocol = config.http_protocol_class(config=config, server_state=state, app_state={})
        await asyncio.get_running_loop().connect_accepted_socket(lambda: protocol, connection)
        while not state.total_requests or state.tasks:
            await asyncio.sleep(0.01)

    return lambda connection: asyncio.run(serve(connection))


def create_django():
    import django.conf
    import django.core.wsgi
    import django.db
    import django.http
    import django.urls

    database = {"ENGINE": "django.db.backends.postgresql", "HOST": "127.0.0.1", "PORT": PLAN["postgresql"], "USER": "assent",
                "NAME": "postgres"}
    routes = (django.urls.path("", lambda request: hold(request.GET["account"]) or django.http.HttpResponse()),)
    django.conf.settings.configure(DATABASES={"default": database}, ROOT_URLCONF=routes, ASSENT_STEPS=[__name__],
                                   MIDDLEWARE=["assent.django.JoinMiddleware"])
    import assent.django

    def change(account, amount):
        django.db.connection.cursor().execute(CHANGE.format(account, amount))
        count("work")

    @assent.django.tcc_step(confirm=lambda account: change(account + "+", 25), cancel=lambda account: change(account, 25))
    def hold(account: str):
        change(account, -25)

    server = types.SimpleNamespace(base_environ={"SERVER_NAME": "", "SERVER_PORT": "", "SCRIPT_NAME": ""},
                                   get_app=lambda application=django.core.wsgi.get_wsgi_application(): application)
    wsgiref.simple_server.WSGIRequestHandler.log_message = lambda *_: None
    return lambda connection: wsgiref.simple_server.WSGIRequestHandler(connection, ("", 0), server)


def main():
    serve = create_django() if FRAMEWORK == "django" else create_fastapi()
    for kind, name in (Database, "execute"), (Database, "release"), (Transport, "request"):
        watch(kind, name)
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    with socket.socket(fileno=PLAN["listener"]) as listener:
        while True:
            with listener.accept()[0] as connection:
                if os.fork() == 0:
                    try:
                        read_fault(connection)
                        serve(connection)
                    finally:
                        os._exit(0)


if __name__ == "__main__":
    main()
