"""Situations in which a service with processes is killed.  faults.py uses them for each point, and for other faults."""
import contextlib
import functools
import re

from points import ATTEMPTS, REQUESTS_MAX, Stoppable
from processes import until
from scripts import (
    GIVE_UP,
    await_process,
    await_waiting,
    call,
    cancel_process,
    check_process,
    expire_calls,
    read_process,
    signal_process,
    start_process,
    wait,
)
from services import ENDS, draw_id
from situations import KILLS, add_to, check, list_undone, step


def list_points(*requests):
    """A request's name that comes again belongs to the next such request."""
    return [f"{moment} {request}" for request in requests for moment in ("before", "after")]


IN_CALL = list_points("step", "work", "step again")  # each holds a connection
UNDOING = list_points("compensate", "cancel", "cancel again", "compensate again")
OUTSIDE_CALLS = list_points("run 0", "call 0", "wait 1", "run 2", "call 2", "end 3", "confirm") + UNDOING


def name_request(request):
    if request.path.endswith("/advance"):
        body = request.json()
        return f"{next((name for name in ('call', 'wait', 'end') if body.get(name) is not None), 'other')} {body['position']}"
    if request.headers.get("assent-op") == "callback":
        return f"run {len(request.json()['journal'])}"
    return request.headers.get("assent-op") or request.path.partition("?")[0].rpartition("/")[2]


class Process(Stoppable):
    """Its first call has a step of its own and one in `stock`.  It then waits, calls again, and refuses if it is to be undone."""

    def __init__(self, shop, stock, stop):
        super().__init__(stop)
        self.shop, self.stock, self.booked_id, self.held_id = shop, stock, f"{self.id}b", f"{self.id}h"

    def start(self):
        first = call("first", step("book", self.booked_id), self.stock.make_call(step("hold", self.held_id)))
        start_process(self.shop, self.id, first, wait("paid"), call("second"), *([GIVE_UP] if self.stop in UNDOING else []))

    def pay(self):
        self.shop.world.call("POST", "/process/signal", {"xid": self.id, "name": "paid", "value": "card", "id": "1"})

    def check_end(self):
        """Any attempt of the first call but the last must be undone."""
        if self.stop in UNDOING:
            check_process(self.shop, self.id, "ROLLED_BACK", None, ["call:first", "call:second", "refund:card", "unstart"])
        else:
            check_process(self.shop, self.id, "COMMITTED", ["done:first", "card", "done:second"], ["call:first", "call:second"])
        for service, id, undone, standing in ((self.shop, self.booked_id, " ".join(list_undone(self.booked_id)), "book"),
                                              (self.stock, self.held_id, "hold cancel", "hold confirm")):
            events = " ".join(service.read_events(id))
            assert re.fullmatch(f"({undone} )*{undone if self.stop in UNDOING else standing}", events), (self.stop, events)


class Processes(contextlib.ExitStack):
    """Stops processes in these services."""

    def __init__(self, services):
        super().__init__()
        self.processes = []
        self.callback(self.release)
        for service in set(services):
            for proxy, path in (service.uplink, "/advance"), (service.uplink, "/transaction/step"), (service.gateway, "/"):
                handle = functools.partial(self.pass_request, service, proxy)
                self.enter_context(proxy.intercept(path, handle, REQUESTS_MAX, self.find_process, is_required=False))

    def find_process(self, request):
        return next((process for process in self.processes if process.id.encode() in request.body), None)

    def pass_request(self, service, proxy, request):
        """A service that dies meanwhile has not sent or received the message."""
        process, name, program = self.find_process(request), name_request(request), service.process
        process.open_requests.append(request)
        try:
            process.pass_point(f"before {name}")
            response = proxy.forward(request) if program.poll() is None else None
            process.pass_point(f"after {name}")
            if name == "run 0":
                process.pay()
            return response if program.poll() is None else None
        finally:
            process.open_requests.remove(request)

    def stop_process(self, shop, stock, point):
        for _ in range(ATTEMPTS):
            self.processes.append(process := Process(shop, stock, point))
            process.start()
            until(lambda p=process: p.is_stopped or read_process(shop, p.id)["status"] in ENDS, f"a process reaches '{point}'")
            if process.is_stopped:
                return process
        raise AssertionError(f"no process reaches '{point}'; the last one has passed {process.points}")

    def release(self):
        for process in self.processes:
            process.released.set()


def check_process_fault(pairs, points, cause, repair):
    """One process of each pair of services stops at each point, and all share the fault."""
    with Processes([service for pair in pairs for service in pair]) as processes:
        stopped = [processes.stop_process(*pair, point) for point in points for pair in pairs]
        cause()
        processes.release()
        repair()
        for process in stopped:
            until(lambda process=process: not process.open_requests, "the process's requests end")
            expire_calls(process.shop, process.id)
            # During a long restart, three attempts may have been compensated.  The next would come after an hour.
            world = process.shop.world
            world.cluster.send("POST", f"/api/v1/transaction/{process.id}/retry", {"by": "ann", "reason": "repaired"},
                               world.namespace)
            process.pay()
        for process in stopped:
            process.check_end()


@add_to(KILLS)
def a_service_is_killed_at_several_points_of_its_processes(shop, stock, _):
    points = ["after run 0", "after compensate", "before end 3", "before run 2", "before wait 1", "after call 0",
              "after work"]
    check_process_fault([(shop, stock)], points, shop.kill, shop.revive)


@add_to(KILLS)
def a_deployment_of_changed_code_stops_a_process_and_can_still_undo_one(shop, stock, id):
    cancelled, booked = draw_id(), draw_id()
    start_process(shop, id, call("second"), call("first"), wait("paid"))
    start_process(shop, cancelled, call("first", stock.make_call(step("book", booked))), wait("approval"))
    await_waiting(shop, id, 2)
    await_waiting(shop, cancelled, 1)
    with shop.deploy(CHANGED_CODE=1):
        signal_process(shop, cancelled, "paid", "card")
        cancel_process(shop, cancelled)
        check_process(shop, cancelled, "ROLLED_BACK", None, ["call:first", "refund:card", "unstart"])
        signal_process(shop, id, "paid", "card")
        error = str(await_process(shop, id, lambda view: view.get("error"), "stops")["error"])
    assert all(word in error for word in ("1", "first", "second")), error
    check_process(shop, id, "COMMITTED", ["done:second", "done:first", "card"], ["call:second", "call:first"])
    check(stock.read_events(booked), list_undone(booked))
