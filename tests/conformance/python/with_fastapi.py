"""The service with FastAPI, SQLAlchemy and asyncpg."""
import asyncio
import contextlib
import logging
from os import environ

import fastapi
import httpx
import operations
from sqlalchemy import text
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine
from starlette.routing import Route

import assent
import assent.fastapi
import assent.httpx

URL = "postgresql+asyncpg://{DATABASE_USER}@127.0.0.1:{DATABASE_PORT}/{DATABASE_NAME}".format_map(environ)
UNPREPARED = {"statement_cache_size": 0, "prepared_statement_cache_size": 0, "prepared_statement_name_func": lambda: ""}
sessions = async_sessionmaker(create_async_engine(URL, pool_size=4, max_overflow=0,
                                                  connect_args=UNPREPARED if "BEHIND_POOLER" in environ else {}))
client, steps, guard = assent.AsyncClient(trace=operations.add_trace), assent.Steps(sessions), assent.AsyncGuard(key=None)
receiver, seen_keys, tasks = assent.AsyncGuard(), set[str](), set[object]()
outbox = assent.AsyncOutbox(client, environ["RESOURCE"])
http = assent.httpx.intercept(httpx.AsyncClient(timeout=120, trust_env=False, verify=False), environ["SERVICES"].split(","))
app = fastapi.FastAPI()
app.add_middleware(assent.fastapi.JoinMiddleware, steps=steps, client=client)


async def record(session, action, event, is_callback=False):
    await session.execute(text("insert into journal (id, event) values (:id, :event)"), {"id": action["id"], "event": event})
    url, options = operations.describe_send(action, is_callback)
    if url:
        await outbox.send(session, url, {"id": action["id"], "event": event}, **options)
    if "hook" in action:
        (await http.get(action["hook"])).raise_for_status()


async def record_undo(session, action, event):
    await record(session, action, event, True)
    if "askUndo" in action:
        operations.check_answer(await http.get(operations.format_question(action["askUndo"])))


async def record_step(session, action, event):
    await record(session, action, event)
    if "ask" in action:
        operations.check_answer(await http.get(operations.format_question(action["ask"])))
    await run_actions(action.get("actions", ()))
    operations.end_step(action)


async def record_action(session, action, event):
    await record(session, action, event)
    if action.get("fail"):
        raise assent.Refused("the step was told to fail")


async def unbook(session, action: dict, result: str):
    await record_undo(session, action, f"unbook:{result}")


@steps.saga_step(compensate=unbook, former_names=["reserve"])
async def book(session, action: dict) -> str:
    await record_step(session, action, "book")
    return action["id"].upper()


async def confirm(session, action: dict):
    await record(session, action, "confirm", True)


async def cancel(session, action: dict):
    await record_undo(session, action, "cancel")


@steps.tcc_step(confirm=confirm, cancel=cancel)
async def hold(session, action: dict):
    await record_step(session, action, "hold")


async def refund(session, action: dict, committed: bool):
    await record_undo(session, action, f"refund:{str(committed).lower()}")


@steps.saga_step(compensate=refund, always_compensate=True)
async def charge(session, action: dict):
    await record_step(session, action, "charge")


async def unnote(session, argument: operations.Note):
    await record(session, {"id": argument.id}, "unnote")


@steps.saga_step(compensate=unnote)
async def note(session, argument: operations.Note):
    await record(session, {"id": argument.id}, "note")


async def call(action):
    headers = {"Idempotency-Key": action["key"]} if "key" in action else {}
    body = {name: action[name] for name in ("actions", "key") if name in action}
    with operations.enter_call(action):
        (await http.post(action["url"], json=body, headers=headers)).raise_for_status()


async def start_call(action):
    tasks.add(task := asyncio.create_task(call(action)))
    task.add_done_callback(tasks.discard)
    await http.get(action["hook"])


async def run_action(action, session):
    match action["do"]:
        case "book" | "hold" | "charge" as name:
            await globals()[name](action)
        case "call":
            await (call(action) if action.get("await", True) else start_call(action))
        case "saga":
            await outbox.start_saga(session, operations.list_saga_steps(action))
        case "nested":
            await client.saga(operations.list_saga_steps(action), parent=operations.get_xid())
        case "note":
            await note(operations.Note(action["id"]))
        case "savepoint":
            savepoint = await session.begin_nested()
            try:
                await run_actions(action["actions"], session)
            finally:
                await savepoint.rollback()
        case "commit":
            await session.commit()
        case "send":
            await outbox.send(session, action["url"], {"id": action["id"], "event": "order"}, key="journal")
        case "hook":
            (await http.get(action["url"])).raise_for_status()
        case "sql":
            await session.execute(text(action["sql"]))
        case "process-start" | "process-signal" | "process-cancel":
            await operations.send_command(script, action)
        case "refuse":
            raise assent.Refused("the action refuses")
        case _:
            raise RuntimeError("the action fails")


async def run_actions(actions, session=None):
    for action in actions:
        try:
            await run_action(action, session)
        except Exception:
            if not action.get("catch"):
                raise


async def run_call(session, name, id, operation):
    await record(session, {"id": id}, f"call:{name}")
    await run_actions(operation.get("actions", ()), session)
    return operations.make_result(name, operation)


async def first(session, id: str, operation: dict) -> str:
    return await run_call(session, "first", id, operation)


async def second(session, id: str, operation: dict) -> str:
    return await run_call(session, "second", id, operation)


async def undo_payment(session, id: str, value: str):
    await record(session, {"id": id}, f"refund:{value}")


async def undo_start(session, id: str, undoActions: list | None = None):
    await record(session, {"id": id}, "unstart")
    await run_actions(undoActions or (), session)


SIGNALS = {"paid": assent.Signal("paid", str, undo=undo_payment), "approval": assent.Signal("approval", str),
           "nudge": assent.Signal("nudge", str, harmless=True)}
FUNCTIONS = {one.__name__: one for one in (first, second, book, hold, charge)}


@assent.process(steps, outbox, signals=list(SIGNALS.values()), undo=undo_start, version=1)
@assent.removed("retired")
async def script(run, id: str, script: list[dict], undoActions: list | None = None) -> list[str]:
    texts = list[str]()
    for operation in script:
        with operations.collect_failure(operation, texts):
            text = await operations.begin_operation(run, id, operation, FUNCTIONS, SIGNALS)
            texts.append(operations.describe_operation(operation, text))
    return texts


@app.post("/process")
async def command_process(body: dict):
    try:
        return operations.describe_result(await operations.send_command(script, body))
    except (assent.Error, assent.OutcomeUnknown) as error:
        return fastapi.responses.JSONResponse({"error": str(error)}, 422)


@app.get("/processes")
async def list_processes(request: fastapi.Request):
    return [one.xid async for one in operations.list_processes(script, request.query_params)]


@app.get("/check-processes")
async def check_processes():
    return operations.describe_stops(await script.check())


@app.get("/health")
async def report_health():
    return {}


@app.post("/order")
async def place_order(body: dict, request: fastapi.Request):
    operations.continue_trace(request.headers)
    tx, outcome = None, "committed"
    try:
        options = {"timeout_ms": body["timeoutMs"]} if "timeoutMs" in body else {}
        async with sessions() as session, client.transaction(decided_by=session, **options) as tx:
            await record(session, body, "order")
            await run_actions(body["actions"], session)
    except Exception as error:
        logging.error("the order has failed: %r", error)
        outcome = "unknown" if isinstance(error, assent.OutcomeUnknown) else "rolled back"
    return {"outcome": outcome} | ({"xid": tx.xid} if tx else {})


@app.post("/work")
async def work(body: dict):
    if "key" in body:
        if body["key"] in seen_keys:
            return
        seen_keys.add(body["key"])
    try:
        await run_actions(body["actions"])
    except Exception as error:
        logging.error("the work has failed: %r", error)
        return fastapi.Response(status_code=422)


inner = fastapi.FastAPI()
inner.add_middleware(assent.fastapi.JoinMiddleware, steps=steps, client=client)
inner.post("/work-twice")(work)
app.routes.append(Route("/work-twice", inner, methods=["POST"]))


@app.post("/receive")
async def receive(request: assent.fastapi.Incoming):
    async with sessions() as session, receiver.enter(session, request) as call:
        if call.first and call.op == "compensate":
            await record(session, {"id": call.json()["id"]}, "unreceived")
        elif call.first:
            await record_action(session, {"id": call.json()["id"], "fail": call.json().get("fail")}, "received")


@app.post("/consume")
async def consume(body: dict):
    options = {"keep_seconds": body["keepSeconds"]} if "keepSeconds" in body else {}
    async with sessions() as session, client.transaction(decided_by=session) if body.get("actions") else contextlib.nullcontext():
        async with guard.consume(session, body["headers"], consumer="journal", **options) as is_first:
            if is_first:
                await record(session, body, "consumed")
                await run_actions(body.get("actions", ()), session)


@app.post("/handle")
async def handle(body: dict):
    async def act(call):
        await record_action(session, call.payload, "action")
        return "done"

    async with sessions() as session:
        await guard.create_table(session)
        await guard.handle_step(session, body["headers"], body["body"], client=client, action=act,
                                compensate=lambda call: record(session, call.payload, "compensation"))
