"""The service with Django, on mysqlclient or SQLite.  Each request has a connection of its own."""
import contextlib
import json
import logging
from os import environ

import httpx
import operations
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.db import connection, transaction
from django.http import JsonResponse
from django.urls import path

import assent
import assent.django
import assent.httpx
from assent._processes import slots

slots.UNLIMITED_POOL_SLOTS = 4  # Django has no pool for MariaDB, and the suite expects one of this size
ENGINE = "django.db.backends.sqlite3" if environ["DATABASE_KIND"] == "sqlite" else "django.db.backends.mysql"
client, guard, receiver, seen_keys = assent.Client(trace=operations.add_trace), assent.Guard(key=None), assent.Guard(), set[str]()
settings.configure(
    ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"], MIDDLEWARE=["assent.django.JoinMiddleware"],
    ASSENT_STEPS=[__name__], ASSENT_CLIENT=client,
    DATABASES={"default": {"ENGINE": ENGINE, "HOST": "127.0.0.1", "PORT": environ["DATABASE_PORT"],
                           "NAME": environ["DATABASE_NAME"], "USER": environ["DATABASE_USER"]}})
outbox = assent.Outbox(client, environ["RESOURCE"])
http = assent.httpx.intercept(httpx.Client(timeout=120, trust_env=False, verify=False), environ["SERVICES"].split(","))


def record(action, event, is_callback=False):
    connection.cursor().execute("insert into journal (id, event) values (%s, %s)", [action["id"], event])
    url, options = operations.describe_send(action, is_callback)
    if url:
        outbox.send("default", url, {"id": action["id"], "event": event}, **options)
    if "hook" in action:
        http.get(action["hook"]).raise_for_status()


def record_undo(action, event):
    record(action, event, True)
    if "askUndo" in action:
        operations.check_answer(http.get(operations.format_question(action["askUndo"])))


def record_step(action, event):
    record(action, event)
    if "ask" in action:
        operations.check_answer(http.get(operations.format_question(action["ask"])))
    run_actions(action.get("actions", ()))
    operations.end_step(action)


def record_action(action, event):
    record(action, event)
    if action.get("fail"):
        raise assent.Refused("the step was told to fail")


@assent.django.saga_step(compensate=lambda action, result: record_undo(action, f"unbook:{result}"), former_names=["reserve"])
def book(action: dict) -> str:
    record_step(action, "book")
    return action["id"].upper()


@assent.django.tcc_step(confirm=lambda action: record(action, "confirm", True),
                        cancel=lambda action: record_undo(action, "cancel"))
def hold(action: dict):
    record_step(action, "hold")


@assent.django.saga_step(compensate=lambda action, committed: record_undo(action, f"refund:{str(committed).lower()}"),
                         always_compensate=True)
def charge(action: dict):
    record_step(action, "charge")


@assent.django.saga_step(compensate=lambda argument: record({"id": argument.id}, "unnote"))
def note(argument: operations.Note):
    record({"id": argument.id}, "note")


def run_action(action):
    match action["do"]:
        case "book" | "hold" | "charge" as name:
            globals()[name](action)
        case "call":
            headers = {"Idempotency-Key": action["key"]} if "key" in action else {}
            body = {name: action[name] for name in ("actions", "key") if name in action}
            with operations.enter_call(action):
                http.post(action["url"], json=body, headers=headers).raise_for_status()
        case "saga":
            outbox.start_saga("default", operations.list_saga_steps(action))
        case "nested":
            client.saga(operations.list_saga_steps(action), parent=operations.get_xid())
        case "note":
            note(operations.Note(action["id"]))
        case "savepoint":
            with transaction.atomic():
                run_actions(action["actions"])
                transaction.set_rollback(True)
        case "commit":
            transaction.commit()
        case "send":
            outbox.send("default", action["url"], {"id": action["id"], "event": "order"}, key="journal")
        case "hook":
            http.get(action["url"]).raise_for_status()
        case "sql":
            connection.cursor().execute(action["sql"])
        case "process-start" | "process-signal" | "process-cancel":
            operations.send_command(script, action)
        case "refuse":
            raise assent.Refused("the action refuses")
        case _:
            raise RuntimeError("the action fails")


def run_actions(actions):
    for action in actions:
        try:
            run_action(action)
        except Exception:
            if not action.get("catch"):
                raise


def run_call(name, id, operation):
    record({"id": id}, f"call:{name}")
    run_actions(operation.get("actions", ()))
    return operations.make_result(name, operation)


def first(id: str, operation: dict) -> str:
    return run_call("first", id, operation)


def second(id: str, operation: dict) -> str:
    return run_call("second", id, operation)


def undo_start(id: str, undoActions: list | None = None):
    record({"id": id}, "unstart")
    run_actions(undoActions or ())


SIGNALS = {"paid": assent.Signal("paid", str, undo=lambda id, value: record({"id": id}, f"refund:{value}")),
           "approval": assent.Signal("approval", str),
           "nudge": assent.Signal("nudge", str, harmless=True)}
FUNCTIONS = {one.__name__: one for one in (first, second, book, hold, charge)}


@assent.django.process(outbox, signals=list(SIGNALS.values()), undo=undo_start, version=1)
@assent.removed("retired")
def script(run, id: str, script: list[dict], undoActions: list | None = None) -> list[str]:
    texts = list[str]()
    for operation in script:
        with operations.collect_failure(operation, texts):
            text = operations.begin_operation(run, id, operation, FUNCTIONS, SIGNALS)
            texts.append(operations.describe_operation(operation, text))
    return texts


def command_process(request):
    try:
        return JsonResponse(operations.describe_result(operations.send_command(script, json.loads(request.body))))
    except (assent.Error, assent.OutcomeUnknown) as error:
        return JsonResponse({"error": str(error)}, status=422)


def list_processes(request):
    return JsonResponse([one.xid for one in operations.list_processes(script, request.GET)], safe=False)


def check_processes(request):
    return JsonResponse(operations.describe_stops(script.check()), safe=False)


def place_order(request):
    body, tx, outcome = json.loads(request.body), None, "committed"
    operations.continue_trace(request.headers)
    try:
        with client.transaction(decided_by="default", timeout_ms=body.get("timeoutMs")) as tx:
            record(body, "order")
            run_actions(body["actions"])
    except Exception as error:
        logging.error("the order has failed: %r", error)
        outcome = "unknown" if isinstance(error, assent.OutcomeUnknown) else "rolled back"
    return JsonResponse({"outcome": outcome} | ({"xid": tx.xid} if tx else {}))


def work(request):
    if "key" in (body := json.loads(request.body)):
        if body["key"] in seen_keys:
            return JsonResponse({})
        seen_keys.add(body["key"])
    try:
        run_actions(body["actions"])
    except Exception as error:
        logging.error("the work has failed: %r", error)
        return JsonResponse({}, status=422)
    return JsonResponse({})


@assent.django.participant
def receive(request):
    with receiver.enter("default", request) as call:
        if call.first and call.op == "compensate":
            record({"id": call.json()["id"]}, "unreceived")
        elif call.first:
            record_action({"id": call.json()["id"], "fail": call.json().get("fail")}, "received")
    return JsonResponse({})


def consume(request):
    body = json.loads(request.body)
    with client.transaction(decided_by="default") if body.get("actions") else contextlib.nullcontext():
        with guard.consume("default", body["headers"], consumer="journal", keep_seconds=body.get("keepSeconds")) as is_first:
            if is_first:
                record(body, "consumed")
                run_actions(body.get("actions", ()))
    return JsonResponse({})


def handle(request):
    body = json.loads(request.body)
    guard.create_table("default")
    guard.handle_step("default", body["headers"], body["body"], client=client,
                      action=lambda call: record_action(call.payload, "action") or "done",
                      compensate=lambda call: record(call.payload, "compensation"))
    return JsonResponse({})


urlpatterns = [path("health", lambda request: JsonResponse({})), path("order", place_order), path("work", work),
               path("consume", consume), path("handle", handle), path("receive", receive), path("process", command_process),
               path("processes", list_processes), path("check-processes", check_processes),
               path("work-twice", lambda request: assent.django.JoinMiddleware(work)(request))]
app = get_asgi_application()
