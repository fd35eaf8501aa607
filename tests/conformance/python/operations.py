"""What the service has in common in both frameworks."""
import contextlib
import contextvars
import dataclasses
import datetime
from os import environ

import assent
from assent._base.scope import get_transaction

trace = contextvars.ContextVar("trace", default=frozendict())


def read_seconds(operation, name):
    return operation[name] / 1000 if name in operation else None


def begin_operation(run, id, operation, functions, signals):
    """Return its result, or with asyncio something to await."""
    limits = {"timeout": read_seconds(operation, "timeoutMs"), "retry": read_seconds(operation, "retryMs")}
    until = datetime.datetime.fromtimestamp(operation["untilMs"] / 1000, datetime.UTC) if "untilMs" in operation else None
    match operation["op"]:
        case "call":
            function = functions["second" if environ.get("CHANGED_CODE") == "1" else operation["name"]]
            return run.call(function, id, operation, **limits)
        case "step":
            return run.call(functions[operation["action"]["do"]], operation["action"], name=operation["name"], **limits)
        case "refuse":
            raise assent.Refused("the process was told to refuse")
        case "wait":
            return run.wait(signals[operation["name"]], limits["timeout"], until=until)
        case "waitAny":
            return run.wait_any(*map(signals.get, operation["names"]), timeout=limits["timeout"], until=until)
        case "commit":
            return run.commit(cancellable=operation.get("cancellable", True))
        case "restart":
            return run.restart(id, operation["script"])
        case "sleep" if until:
            return run.sleep_until(until)
        case "sleep":
            return run.sleep(read_seconds(operation, "ms"))
        case _:
            raise RuntimeError("the process was told to throw")


def make_result(name, operation):
    return "x" * operation["resultBytes"] if "resultBytes" in operation else operation.get("result", f"done:{name}")


def describe_operation(operation, result):
    if operation["op"] == "waitAny":
        return f"{result[0].name}:{result[1]}"
    return {"sleep": "slept", "step": "stepped", "commit": "committed"}[operation["op"]] if result is None else result


def format_question(url):
    return f"{url}?stepId={assent.get_step_id()}"


def check_answer(response):
    if response.status_code == 409:
        raise assent.Refused("the provider refuses")
    response.raise_for_status()


def end_step(action):
    if action.get("refuse"):
        raise assent.Refused("the step was told to refuse")
    if action.get("fail"):
        raise RuntimeError("the step was told to fail")


@contextlib.contextmanager
def collect_failure(operation, texts):
    try:
        yield
    except BaseException as error:
        if operation.get("swallow"):
            texts.append("swallowed")
        elif operation.get("catch") and isinstance(error, assent.CallFailed | assent.SignalTimeout):
            texts.append("failed" if isinstance(error, assent.CallFailed) else "timeout")
        else:
            raise


def send_command(process, command):
    """Return its result, or with asyncio something to await."""
    xid = command["xid"]
    match command["do"].removeprefix("process-"):
        case "start":
            process = process.using(business_key=command.get("businessKey"), take_steps=command.get("takeSteps", False))
            return process.start(xid, **command["input"])
        case "signal":
            return process.signal(xid, assent.Signal(command["name"], str), command["value"], id=command.get("signalId"))
        case "cancel":
            return process.cancel(xid)
        case _:
            return process.status(xid, wait=command.get("waitMs", 0) / 1000)


def list_processes(process, query):
    """With asyncio, the iterator is asynchronous."""
    signal = assent.Signal(query["signal"]) if query.get("signal") else None
    return process.list(business_key=query.get("businessKey") or None, status=query.get("status") or None, waiting_for=signal)


def describe_stops(stops):
    return [{"id": one.xid, "message": one.message} for one in stops]


def describe_result(result):
    is_state = isinstance(result, assent.ProcessState)
    return {"status": result.status, "result": result.result, "position": len(result.journal)} if is_state else {}


@dataclasses.dataclass
class Note:
    id: str


def describe_send(action, is_callback):
    """The URL and the options of the message of a step or callback."""
    options = {"key": None if action.get("unkeyed") else "journal", "revocation": is_callback and action.get("revocation", False)}
    return (is_callback and action.get("undoSend")) or action.get("send"), options


def list_saga_steps(action):
    return [assent.Step(one["url"], one["url"], one["payload"]) for one in action["steps"]]


def get_xid():
    return get_transaction().root.xid


def enter_call(action):
    return assent.outside() if action.get("outside") else contextlib.nullcontext()


def add_trace(headers):
    headers.update(trace.get())


def continue_trace(headers):
    return trace.set({name: headers[name] for name in ("traceparent", "tracestate") if name in headers})
