"""What the situations with processes share.  Each runs the process `script`, whose id is also that of its events."""
import contextlib
import dataclasses
import json

from processes import until
from proxy import Response
from services import ENDS, KEY
from situations import ALL, check, replace_body, sign

CALLBACK_PATH = "/assent/steps/assent-process"
THROW, GIVE_UP, REFUSE = {"op": "throw"}, {"op": "refuse"}, {"do": "refuse"}
WHO = {"by": "ann", "reason": "a test"}


def call(name, *actions, **more):
    return {"op": "call", "name": name, "actions": actions, **more}


def call_step(name, action, **more):
    return {"op": "step", "name": name, "action": action, **more}


def wait(name, **more):
    return {"op": "wait", "name": name, **more}


def sleep(**limit):
    return {"op": "sleep", **limit}


def make_start(id, *script, **more):
    return {"do": "start", "xid": id, "input": {"id": id, "script": script, **more}}


def make_signal(id, name, value, **more):
    return {"do": "signal", "xid": id, "name": name, "value": value, **more}


def make_cancel(id):
    return {"do": "cancel", "xid": id}


def make_row(command):
    """The action that writes the command to the outbox."""
    return command | {"do": f"process-{command['do']}"}


def send_command(shop, command):
    response = shop.post("/process", command)
    assert response and response.status == 200, response
    return response


def start_process(shop, id, *script, **more):
    send_command(shop, make_start(id, *script, **more))


def signal_process(shop, id, name, value, **more):
    send_command(shop, make_signal(id, name, value, **more))


def cancel_process(shop, id):
    send_command(shop, make_cancel(id))


def read_process(shop, id):
    """The cluster's view; empty if it does not know the id."""
    status, text = shop.world.cluster.send("GET", f"/api/v1/process/{id}", None, shop.world.namespace)
    assert status in (200, 404), text
    return json.loads(text)["data"] if status == 200 else {}


def await_process(shop, id, condition, what):
    """Returns the first view that meets the condition.  A failure shows the last one."""
    def check_view():
        assert (view := read_process(shop, id)) and condition(view), view
        return view

    return until(check_view, f"the process {id} {what}", tolerate=AssertionError)


def await_waiting(shop, id, position):
    def is_waiting(view):
        return len(view["journal"]) == position and (view.get("current") or {}).get("kind") in ("wait", "sleep")

    return await_process(shop, id, is_waiting, f"waits at the position {position}")


def await_error(shop, id, *words):
    """Returns the first view whose error has these words."""
    return await_process(shop, id, lambda view: all(word in view.get("error", "") for word in words), f"fails with {words}")


def await_process_end(shop, id):
    return await_process(shop, id, lambda view: view["status"] in ENDS, "ends")


def check_process(shop, id, status, result=None, events=None):
    """`status` includes the outcome, if there is one.  Returns the cluster's view."""
    view = await_process_end(shop, id)
    assert (f"{view['status']} {view.get('outcome') or ''}".strip(), view.get("result")) == (status, result), view
    if events is not None:
        check(shop.read_events(id), events)
    return view


def act_on_process(shop, id, action):
    shop.world.call("POST", f"/transaction/{id}/{action}", WHO)


def take_exit(shop, id, exit, position):
    """The cluster refuses it while an attempt is open."""
    def post():
        return shop.world.cluster.send("POST", f"/api/v1/process/{exit}", {"xid": id, "position": position, **WHO},
                                       shop.world.namespace)[0] == 200

    until(post, f"the cluster accepts {exit} for {id}")


def is_callback(request, id, op="callback"):
    return (request.headers.get("assent-xid"), request.headers.get("assent-op")) == (id, op)


def intercept_runs(shop, id, handle, times=ALL):
    return shop.gateway.intercept(CALLBACK_PATH, handle, times, lambda request: is_callback(request, id))


def find_runs(shop, id):
    """The callbacks that have ended, with their responses."""
    return [(request, response) for request, response in shop.gateway.find(CALLBACK_PATH) if is_callback(request, id)]


@contextlib.contextmanager
def withhold_runs(shop, id):
    """Yields the list of the callbacks that have not reached the service."""
    withheld = []
    with intercept_runs(shop, id, withheld.append):
        yield withheld


def change_run(request, **fields):
    """A copy of a callback with other members of its body, and a valid signature."""
    key = sign(KEY, "assent-step", "assent-process", request.headers["assent-xid"])
    return replace_body(request, key, request.json() | fields)


def change_callbacks(shop, id, op="callback", **fields):
    """The script is the function's code, so callbacks with another input stand for a deployment."""
    return shop.gateway.intercept(CALLBACK_PATH, lambda request: shop.gateway.forward(change_run(request, **fields)), ALL,
                                  lambda request: is_callback(request, id, op))


def intercept_advance(shop, id, member, handle, times=1):
    """Takes the requests of a run that have this member.  A made-up response names its cluster, as a node's does."""
    def respond(request):
        response = handle(request)
        names = {name: value for name, value in request.headers.items() if name.startswith("assent-cluster")}
        return response and dataclasses.replace(response, headers=names | response.headers)

    return shop.uplink.intercept("/process/advance", respond, times,
                                 lambda request: request.json()["xid"] == id and request.json().get(member) is not None)


def list_advances(shop, id):
    """The bodies of the runs' requests.  The attempts of a request count once."""
    return list({request.headers["idempotency-key"]: request.json() for request, _ in shop.uplink.find("/process/advance")
                 if request.json()["xid"] == id}.values())


def expire_calls(shop, id):
    """Does at once what the timeouts of its calls would: the cluster sends the query of one that is open."""
    for advance in list_advances(shop, id):
        if advance.get("call") and advance["position"] >= len(read_process(shop, id)["journal"]):
            shop.world.cluster.send("POST", "/api/v1/transaction/rollback", {"xid": advance["call"]["xid"]}, shop.world.namespace)


def make_error(status, code, message):
    body = {"success": False, "error": {"code": code, "message": message}}
    return Response(status, {"Content-Type": "application/json"}, json.dumps(body).encode())
