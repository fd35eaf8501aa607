"""The Python rows of the benchmark of orders; ../run.py specifies them.

    shop.py              prints the rows
    shop.py ROW          is one of them
    shop.py --serve WAY  is the service that the rows of TRANSFERS call
    shop.py --step WAY N is a service with one step of an order
"""
import asyncio
import concurrent.futures
import contextlib
import functools
import inspect
import json
import os
import random
import statistics
import sys
import threading
import time

ITEMS = 1000
THREADS_MAX = 32
CONNECTIONS = THREADS_MAX + 2  # of each pool, so that no row opens connections while it is measured
GUARD_ROWS = 100_000
HOT_ITEM = 0
TRANSFER_THREADS = 4
RESERVE = "update stock set count = count - :count where id = :item"
CHARGE = "update account set balance = balance - :count where id = :item"
INSERT = "insert into orders (item) values (:item)"
RESULTS = {RESERVE: "count", CHARGE: "balance"}  # the columns that the steps may return
LOOP = asyncio.new_event_loop()  # of the rows with asyncio
urlpatterns = []  # Django serves only the library's routes


class Declined(Exception):
    pass


def format_url(driver):
    return "postgresql+{driver}://{DATABASE_USER}@127.0.0.1:{DATABASE_PORT}/{DATABASE_NAME}".format(driver=driver, **os.environ)


def create_sessions():
    from sqlalchemy import create_engine
    from sqlalchemy.orm import sessionmaker

    return sessionmaker(create_engine(format_url("psycopg"), pool_size=CONNECTIONS))


def execute(session, sql, item, count=1):
    from sqlalchemy import text

    return session.execute(text(sql), {"item": item, "count": count})


def serve(app, **options):
    import uvicorn

    config = uvicorn.Config(app, port=int(os.environ["PORT"]), log_level="error", lifespan="off", timeout_keep_alive=3600,
                            **options)
    return uvicorn.Server(config)


def serve_in_background(app):
    threading.Thread(target=serve(app).run, daemon=True).start()


def create_app(steps, **options):
    import fastapi

    import assent.fastapi

    app = fastapi.FastAPI()
    app.add_middleware(assent.fastapi.JoinMiddleware, steps=steps, **options)
    return app


def declare_step(steps, name, sql):
    @steps.saga_step(compensate=lambda session, item: execute(session, sql, item, -1) and None, name=name)
    def change(session, item: int, notes: list[str]):
        execute(session, sql, item)

    return change


def declare_step_with_result(steps, name, sql):
    def undo(session, item: int, result: int):
        execute(session, sql, item, -1)

    @steps.saga_step(compensate=undo, name=name)
    def change(session, item: int, notes: list[str]) -> int:
        return execute(session, f"{sql} returning {RESULTS[sql]}", item).scalar()

    return change


def open_plain():
    def place_order(item):
        for sql in RESERVE, CHARGE, INSERT:
            with sessions.begin() as session:
                execute(session, sql, item)

    sessions = create_sessions()
    return place_order


def create_dbos_source():
    from dbos import DBOS, SQLAlchemyDatasource

    DBOS(config={"name": "shop", "system_database_url": format_url("psycopg"), "log_level": "ERROR"})
    return SQLAlchemyDatasource.create(format_url("psycopg"), {"pool_size": CONNECTIONS})


def create_dbos_change():
    """Returns the transaction that runs a statement."""
    source = create_dbos_source()

    @source.transaction(isolation_level="READ COMMITTED")
    def change(sql, item):
        rows = execute(source.sql_session(), sql, item)
        return rows.scalar() if rows.returns_rows else None

    return change


def open_dbos(has_results=False):
    from dbos import DBOS

    change = create_dbos_change()
    statements = [f"{sql} returning {column}" if has_results else sql for sql, column in RESULTS.items()]

    @DBOS.workflow()
    def place_order(item):
        for sql in *statements, INSERT:
            change(sql, item)

    DBOS.launch()
    return place_order


def open_dbos_caller():
    """The key of a request is the workflow's id, since DBOS repeats a step after a crash."""
    import httpx
    from dbos import DBOS

    change, http = create_dbos_change(), httpx.Client(trust_env=False, timeout=60)

    @DBOS.step()
    def call(url, item):
        http.post(f"{url}/change?item={item}", headers={"Idempotency-Key": DBOS.workflow_id}).raise_for_status()

    @DBOS.workflow()
    def place_order(item):
        for url in os.environ["SERVICES"].split(","):
            call(url, item)
        change(INSERT, item)

    DBOS.launch()
    return place_order


def serve_dbos_step(sql):
    """Each request runs once, as a workflow whose id is its key."""
    import fastapi
    from dbos import DBOS, SetWorkflowID

    change, app = create_dbos_change(), fastapi.FastAPI()

    @DBOS.workflow()
    def run_change(item):
        change(sql, item)

    @app.post("/change")
    def handle(item: int, request: fastapi.Request):
        with SetWorkflowID(request.headers["Idempotency-Key"]):
            run_change(item)

    DBOS.launch()
    serve(app).run()


def open_assent_caller():
    import httpx

    import assent
    import assent.httpx

    def place_order(item):
        with sessions() as session, client.transaction(decided_by=session):
            for url in urls:
                http.post(f"{url}/change?item={item}").raise_for_status()
            execute(session, INSERT, item)

    client, sessions, urls = assent.Client(), create_sessions(), os.environ["SERVICES"].split(",")
    http = assent.httpx.intercept(httpx.Client(trust_env=False, timeout=60), urls)
    serve_in_background(create_app(assent.Steps(sessions)))
    return place_order


def serve_assent_step(sql):
    import assent

    app = create_app(steps := assent.Steps(create_sessions()))
    change = declare_step(steps, "change", sql)

    @app.post("/change")
    def handle(item: int):
        change(item, [])

    serve(app).run()


def open_assent(pairs=1, notes=1, guard_rows=0, rolls_back=False, is_remote=False, declare=declare_step):
    import httpx
    from sqlalchemy import text

    import assent
    import assent.httpx

    def place_order(item):
        with contextlib.suppress(Declined), sessions() as session, client.transaction(decided_by=session):
            for _ in range(pairs):
                reserve(item, texts)
                charge(item, texts) if not is_remote else http.post(f"/charge?item={item}").raise_for_status()
            execute(session, INSERT, item)
            if rolls_back:
                raise Declined

    client, steps, texts = assent.Client(), assent.Steps(sessions := create_sessions()), ["a note of the order"] * notes
    reserve, charge = declare(steps, "reserve", RESERVE), declare(steps, "charge", CHARGE)
    app = create_app(steps)
    app.post("/charge")(lambda item=0: charge(int(item), texts))
    http = assent.httpx.intercept(httpx.Client(base_url=os.environ["ASSENT_SERVICE_URL"], trust_env=False, timeout=60))
    serve_in_background(app)
    with sessions() as session:
        assent.Guard(key=None).create_table(session)
        session.execute(text("insert into assent_branch (xid, branch, state, token) select 'tx-' || md5(n::text), 'step', 1, 0 "
                             f"from generate_series(1, {guard_rows}) n"))
        session.commit()
    return place_order


def open_asyncio(has_steps):
    from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine

    sessions = async_sessionmaker(create_async_engine(format_url("asyncpg"), pool_size=CONNECTIONS))

    async def place_plain(item):
        for sql in RESERVE, CHARGE, INSERT:
            async with sessions.begin() as session:
                await execute(session, sql, item)

    if not has_steps:
        return place_plain
    import assent

    def declare(name, sql):
        async def undo(session, item: int):
            await execute(session, sql, item, -1)

        @steps.saga_step(compensate=undo, name=name)
        async def change(session, item: int):
            await execute(session, sql, item)

        return change

    async def place_order(item):
        async with sessions() as session, client.transaction(decided_by=session):
            await reserve(item)
            await charge(item)
            await execute(session, INSERT, item)

    client, steps = assent.AsyncClient(), assent.Steps(sessions)
    reserve, charge = declare("reserve", RESERVE), declare("charge", CHARGE)
    asyncio.run_coroutine_threadsafe(serve(create_app(steps, client=client)).serve(), LOOP)
    return place_order


def open_django(has_steps):
    import django.conf
    from django.core.asgi import get_asgi_application
    from django.db import connection, transaction

    login = {"HOST": "127.0.0.1", **{name: os.environ[f"DATABASE_{name}"] for name in ("PORT", "NAME", "USER")}}
    django.conf.settings.configure(DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", **login}},
                                   ASSENT_STEPS=[__name__], MIDDLEWARE=["assent.django.JoinMiddleware"],
                                   ALLOWED_HOSTS=["127.0.0.1"], ROOT_URLCONF=__name__)
    django.setup()

    def run(sql, item, count=1):
        with connection.cursor() as cursor:
            cursor.execute(sql.replace(":item", "%(item)s").replace(":count", "%(count)s"), {"item": item, "count": count})

    def place_plain(item):
        for sql in RESERVE, CHARGE, INSERT:
            with transaction.atomic():
                run(sql, item)

    if not has_steps:
        return place_plain
    import assent.django

    def declare(name, sql):
        return assent.django.saga_step(compensate=lambda item: run(sql, item, -1), name=name)(lambda item: run(sql, item))

    def place_order(item):
        with client.transaction(decided_by="default"):
            reserve(item)
            charge(item)
            run(INSERT, item)

    client, reserve, charge = assent.Client(), declare("reserve", RESERVE), declare("charge", CHARGE)
    serve_in_background(get_asgi_application())
    return place_order


def serve_transfers(way):
    """The handwritten participant has no middleware, and the others have one each."""
    import fastapi

    import assent.fastapi

    def confirm(session, item: int):
        execute(session, CHARGE, item, 0)

    def cancel(session, item: int):
        execute(session, CHARGE, item, -1)

    def charge(session, item: int):
        execute(session, CHARGE, item)

    def participate(guard, request):
        with sessions() as session, guard.enter(session, request) as call:
            if call.first:
                {"confirm": confirm, "cancel": cancel}.get(call.op, charge)(session, call.json()["item"])

    sessions, body = create_sessions(), fastapi.Body()
    if way == "by hand":
        app, tries, callbacks = fastapi.FastAPI(), assent.Guard(key=None), assent.Guard(key=os.environ["ASSENT_PROPAGATION_KEY"])

        @app.post("/charge")
        def try_by_hand(request: assent.fastapi.Incoming):
            participate(tries, request)

        @app.post("/finish")
        def finish_by_hand(request: assent.fastapi.Incoming):
            participate(callbacks, request)
    elif way == "joined":
        app = fastapi.FastAPI()
        app.add_middleware(assent.fastapi.JoinMiddleware, engines={os.environ["RESOURCE"]: sessions.kw["bind"]})

        @app.post("/charge")
        def charge_joined(change=body):
            with sessions.begin() as session:
                charge(session, **change)
    else:
        app = create_app(steps := assent.Steps(sessions))
        step = (steps.tcc_step(confirm=confirm, cancel=cancel) if way == "TCC" else steps.saga_step(compensate=cancel))(charge)
        app.post("/charge")(lambda change=body: step(**change))
    serve(app).run()


def open_transfer(way):
    """A TCC has two branches, and the others one on the hot row.  The caller has no row of its own."""
    import httpx

    import assent
    import assent.httpx

    def place_order(item):
        with client.transaction("TCC" if way == "by hand" else "XA", wait=90) as tx:
            for one in (item, (item + 1) % ITEMS) if way in ("by hand", "TCC") else [HOT_ITEM]:
                headers = tx.register(f"{url}/finish", f"{url}/finish", {"item": one}) if way == "by hand" else {}
                http.post("/charge", json={"item": one}, headers=headers).raise_for_status()
        assert (tx.state.status, tx.state.outcome) == ("COMMITTED", ""), tx.state

    client, url = assent.Client(timeout=90), os.environ["SERVICES"]
    http = httpx.Client(base_url=url, trust_env=False, timeout=90)
    if way != "by hand":
        assent.httpx.intercept(http)
    return place_order


TRANSFERS = {"TCC, declared steps": "TCC", "TCC, by hand": "by hand", "hot row, saga step": "saga",
             "hot row, joined XA": "joined"}
STEP_SERVICES = {"assent": serve_assent_step, "DBOS": serve_dbos_step}
ROWS = {
    "no coordinator": open_plain,
    "assent": open_assent,
    "DBOS": open_dbos,
    "assent, steps with results": lambda: open_assent(declare=declare_step_with_result),
    "DBOS, steps with results": lambda: open_dbos(has_results=True),
    "assent, steps in two services": open_assent_caller,
    "DBOS, steps in two services": open_dbos_caller,
    "assent, one step in a request": lambda: open_assent(is_remote=True),
    "assent, a rollback": lambda: open_assent(rolls_back=True),
    "assent, 20 steps": lambda: open_assent(pairs=10),
    "assent, 10 times the arguments": lambda: open_assent(notes=10),
    f"assent, {GUARD_ROWS:,} guard rows": lambda: open_assent(guard_rows=GUARD_ROWS),
    f"assent, {10 * GUARD_ROWS:,} guard rows": lambda: open_assent(guard_rows=10 * GUARD_ROWS),
    "no coordinator, Django": lambda: open_django(has_steps=False),
    "assent, Django": lambda: open_django(has_steps=True),
    "no coordinator, asyncio": lambda: open_asyncio(has_steps=False),
    "assent, asyncio": lambda: open_asyncio(has_steps=True),
    **{row: functools.partial(open_transfer, way) for row, way in TRANSFERS.items()},
}


def repeat_orders(place_order, end):
    """An order of which only a part counts returns the time of that part."""
    times = []
    while not times or time.monotonic() < end:
        start = time.monotonic()
        times.append(place_order(random.randrange(ITEMS)) or time.monotonic() - start)
    return times


async def repeat_async_orders(place_order, end):
    times = []
    while not times or time.monotonic() < end:
        start = time.monotonic()
        await place_order(random.randrange(ITEMS))
        times.append(time.monotonic() - start)
    return times


def serve_row(place_order):
    """The threads and the event loop last, and so do their connections."""
    pool = concurrent.futures.ThreadPoolExecutor(THREADS_MAX)
    threading.Thread(target=LOOP.run_forever, daemon=True).start()
    for line in sys.stdin:
        threads, start = range(int(line.split()[0])), time.monotonic()
        end = start + float(line.split()[1])
        if inspect.iscoroutinefunction(place_order):
            runs = [asyncio.run_coroutine_threadsafe(repeat_async_orders(place_order, end), LOOP) for _ in threads]
        else:
            runs = [pool.submit(repeat_orders, place_order, end) for _ in threads]
        times = [one for run in runs for one in run.result()]
        result = {"orders": len(times), "seconds": time.monotonic() - start, "p50Ms": 1000 * statistics.median(times)}
        print(json.dumps(result), flush=True)


def format_program(file):
    settings = [f"{name}={os.environ[name]}" for name in ("PYTHONPATH", "PYTHONPYCACHEPREFIX")]
    return ["env", "-u", "PYTHONDONTWRITEBYTECODE", *settings, sys.executable, file]


def list_rows():
    program = format_program(__file__)
    rows = {row: {"command": [*program, row]} for row in ROWS}
    for row, way in TRANSFERS.items():
        rows[row] |= {"threads": TRANSFER_THREADS, "services": [[*program, "--serve", way]],
                      "is_registered": way in ("by hand", "joined")}
    for way in STEP_SERVICES:
        rows[f"{way}, steps in two services"]["services"] = [[*program, "--step", way, str(step)] for step in range(2)]
        rows[f"{way}, {THREADS_MAX} at once"] = rows[way] | {"threads": THREADS_MAX}
    return rows


if __name__ == "__main__":
    if len(sys.argv) == 1:
        print(json.dumps(list_rows()))
    elif sys.argv[1] == "--serve":
        serve_transfers(sys.argv[2])
    elif sys.argv[1] == "--step":
        STEP_SERVICES[sys.argv[2]]((RESERVE, CHARGE)[int(sys.argv[3])])
    else:
        serve_row(ROWS[sys.argv[1]]())
