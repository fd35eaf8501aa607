"""A worker that the first order starts keeps that order's transaction for the jobs of later ones."""
import asyncio
import concurrent.futures
import contextlib
import contextvars
import dataclasses
import gc
import multiprocessing.pool
import operator
import queue
import threading

import fastapi
import httpx
import pytest
import stacks
import test_steps
from test_frameworks import serve_asgi
from test_propagation import KEY, create_http
from test_steps import for_kinds

import assent
import assent.fastapi
from assent._base.blocking import run
from assent._steps.checks import Trial

client, shop = test_steps.client, test_steps.shop
OUTLIVES = "is still running after its end"


@pytest.fixture(autouse=True)
def start_service(shop):
    """Its middleware gives the steps their key."""
    shop.send()


@for_kinds(["fastapi-asyncpg-postgresql"])
@pytest.mark.parametrize("fails", [False, True])
def test_a_task_that_serves_the_orders_of_a_queue_is_reported(shop, caplog, fails):
    async def work(jobs):
        while True:
            done = await jobs.get()
            try:
                done.set_result(await shop.call(shop.saga, 1))
            except assent.Error as error:
                done.set_exception(error)

    async def order(jobs):
        async with shop.client.transaction(wait=90):
            jobs.put_nowait(done := asyncio.Future())
            await asyncio.wait_for(done, 60)

    async def run_orders():
        jobs = asyncio.Queue()
        with stacks.expect_report("logged", OUTLIVES, caplog), contextlib.suppress(KeyError):
            async with shop.client.transaction(wait=90):
                worker = asyncio.create_task(work(jobs))
                await contextvars.Context().run(asyncio.create_task, order(jobs))
                if fails:
                    raise KeyError
        with pytest.raises(assent.Error, match="in which this task began, has ended"):
            await order(jobs)
        worker.cancel()

    asyncio.run(run_orders())


@for_kinds(["fastapi-psycopg-postgresql"])
@pytest.mark.parametrize("report", ["logged", ""])
def test_a_thread_that_serves_the_orders_of_a_queue_is_reported(shop, client, caplog, report):
    def work():
        while jobs.get():
            shop.saga(1, account=shop.account)
            done.set()

    jobs, done = queue.Queue(), threading.Event()
    with stacks.expect_report(report, OUTLIVES, caplog), client.transaction():
        (worker := threading.Thread(target=contextvars.copy_context().run, args=[work], daemon=True)).start()
        jobs.put(True)
        assert done.wait(120)
        if not report:
            jobs.put(False)
            worker.join()
    jobs.put(False)


@for_kinds(["fastapi-psycopg-postgresql"])
def test_a_thread_that_runs_each_job_in_its_context_is_not_reported(shop, client, caplog):
    def work():
        while job := jobs.get():
            job.run(shop.saga, 1, account=shop.account)
            done.set()

    jobs, done = queue.Queue(), threading.Event()
    threading.Thread(target=contextvars.copy_context().run, args=[work], daemon=True).start()
    with stacks.expect_report("", OUTLIVES, caplog), client.transaction():
        jobs.put(contextvars.copy_context())
        assert done.wait(120)
    jobs.put(None)


@for_kinds(["fastapi-psycopg-postgresql"])
def test_a_job_of_a_pool_raises_its_frozen_exception(client):
    @dataclasses.dataclass(frozen=True)
    class Declined(Exception):
        code: int

    def decline():
        raise Declined(1)

    with client.transaction(), concurrent.futures.ThreadPoolExecutor(1) as pool:
        assert type(pool.submit(decline).exception()) is Declined


@for_kinds(["fastapi-psycopg-postgresql", "fastapi-asyncpg-postgresql"])
def test_the_tasks_and_threads_of_a_framework_are_no_workers(shop, assent_node, caplog):
    async def call_steps():
        await asyncio.gather(shop.call(shop.saga, 1)) if shop.is_async else await asyncio.to_thread(call_step)
        await shop.call(shop.saga, 1)

    def call_step():
        shop.saga(1, account=shop.account)

    async def surround(request, call_next):
        async with assent.AsyncClient(assent_node.url) as client, client.transaction():
            return await call_next(request)

    async def send():
        async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://shop") as http:
            assert (await http.post("/")).status_code == 200

    (app := fastapi.FastAPI()).post("/")(call_steps if shop.is_async else call_step)
    app.middleware("http")(surround)
    with stacks.expect_report("", OUTLIVES, caplog):
        asyncio.run(send())
    assert shop.read() > 100


@for_kinds(["fastapi-psycopg-postgresql"])
def test_the_task_of_a_request_that_joins_in_another_thread_is_no_worker(shop, client, caplog):
    async def call_step():
        shop.saga(1, account=shop.account)

    (app := fastapi.FastAPI()).post("/")(call_step)
    app.add_middleware(assent.fastapi.JoinMiddleware, steps=shop.steps, client=client, key=KEY)
    with serve_asgi(app) as url, create_http(url) as http:
        with stacks.expect_report("", OUTLIVES, caplog), client.transaction():
            http.post("/")


def decline():
    raise KeyError


@for_kinds(["fastapi-psycopg-postgresql"])
@pytest.mark.parametrize("job, read, report", [
    (decline, None, "logged"), (decline, "result", ""), (decline, "exception", ""), (decline, "outside", ""), (int, None, "")])
def test_a_failed_job_of_a_compensation_is_reported_unless_its_error_is_read(sqlite, caplog, job, read, report):
    def refund(_):
        with concurrent.futures.ThreadPoolExecutor(1) as pool, contextlib.suppress(KeyError):
            with assent.outside() if read == "outside" else contextlib.nullcontext():
                future = pool.submit(job)
            getattr(future, read or "done", int)()

    step = assent.Steps(sqlite.connect).saga_step(compensate=refund, name="pay")(lambda _: None)
    run((trial := Trial()).run(step))
    with stacks.expect_report(report, "nothing has read its KeyError", caplog):
        run(trial.finish("cancel"))
        gc.collect()


@for_kinds(["fastapi-psycopg-postgresql"])
@pytest.mark.parametrize("create", [multiprocessing.pool.ThreadPool, multiprocessing.get_context("fork").Pool])
def test_a_failed_job_in_a_pool_of_multiprocessing_is_reported_unless_its_error_is_read(sqlite, caplog, create):
    def refund(_):
        with contextlib.suppress(TypeError):
            submit()

    step, job = assent.Steps(sqlite.connect).saga_step(compensate=refund, name="pay")(lambda _: None), operator.neg
    for submit, report in [
            (lambda: pool.apply_async(job, ["a"]), "logged"), (lambda: pool.apply_async(job, [1]), ""),
            (lambda: pool.map_async(job, [1, "a"]), "logged"), (lambda: pool.imap(job, [1, "a"]), "logged"),
            (lambda: pool.imap_unordered(job, [1, "a"], 2), "logged"), (lambda: pool.imap(job, [1]), ""),
            (lambda: pool.apply(job, ["a"]), ""), (lambda: list(pool.imap(job, "ab")), ""),
            (lambda: pool.apply_async(job, ["a"], error_callback=id), ""),
            (lambda: (result := pool.apply_async(job, ["a"])).wait(90) or result.successful(), "")]:
        run((trial := Trial()).run(step))
        with stacks.expect_report(report, "nothing has read its TypeError", caplog), create(1) as pool:
            run(trial.finish("cancel"))
            pool.close()
            pool.join()
