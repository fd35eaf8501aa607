"""Stops orders at a point, which is the moment before or after a request to a called service or to the cluster."""
import collections
import concurrent.futures
import contextlib
import functools
import re
import threading

from processes import until
from services import draw_id
from situations import forward_unannounced

REQUESTS_MAX = 100_000
ORDERS_MAX = 32  # at the same time
ATTEMPTS = 12  # each may use up a pooled connection that an earlier fault has broken
BEFORE_COMMIT, AFTER_COMMIT = "after caller work", "before caller conclude"  # the caller's local commit
BEFORE_DELEGATION, AFTER_DELEGATION = "before caller delegate", "after caller delegate"

# The caller calls the middle service, which runs a TCC step and calls the last one for a saga step.
Chain = collections.namedtuple("Chain", "caller middle last")


class Stoppable:
    """Work that waits at the point `stop` until it is released."""

    def __init__(self, stop):
        self.id, self.stop, self.points = draw_id(), stop, []
        self.is_stopped, self.released, self.open_requests = False, threading.Event(), []

    def pass_point(self, point):
        """Once it is stopped, repeated requests wait too."""
        if not self.is_stopped:
            while point in self.points:
                point += " again"
            self.points.append(point)
            self.is_stopped = point == self.stop
        if self.is_stopped:
            self.released.wait()


class Order(Stoppable):
    """`outcome` is the future of the caller's response.  To reach a delegation, the middle service gets no announcement."""

    def __init__(self, chain, stop):
        super().__init__(stop)
        self.chain, self.xid, self.outcome = chain, None, None
        self.held_id, self.booked_id = f"{self.id}h", f"{self.id}b"
        self.delegates = stop in (BEFORE_DELEGATION, AFTER_DELEGATION)


class Orders(contextlib.ExitStack):
    """The orders of several chains, which may share their services."""

    def __init__(self, world):
        super().__init__()
        self.orders = []
        self.threads = self.enter_context(concurrent.futures.ThreadPoolExecutor(ORDERS_MAX))
        self.callback(self.release)
        for service in world.services:
            for proxy, path in (service.uplink, "/transaction/"), (service.gateway, "/work"):
                handle = functools.partial(self.pass_request, service, proxy)
                self.enter_context(proxy.intercept(path, handle, REQUESTS_MAX, self.find_order, is_required=False))

    def find_order(self, request):
        """The caller's request has the order's id, and its header names the transaction."""
        for order in reversed(self.orders):
            if not order.xid and order.id.encode() in request.body:
                order.xid = re.search("parent=([^,]+)", request.headers["assent-transaction"])[1]
            if order.xid and (order.xid.encode() in request.body or order.id.encode() in request.body):
                return order
        return None

    def pass_request(self, service, proxy, request):
        order = self.find_order(request)
        sender = order.chain.index(service) - (proxy is service.gateway)
        name = f"{Chain._fields[sender]} {request.path.partition('?')[0].rpartition('/')[2]}"
        process, is_hidden = order.chain[sender].process, order.delegates and name == "caller work"
        order.open_requests.append(request)
        try:
            order.pass_point(f"before {name}")
            if process.poll() is not None:  # as if it had died before sending it
                return None
            response = forward_unannounced(service, request) if is_hidden else proxy.forward(request)
            order.pass_point(f"after {name}")
            return response
        finally:
            order.open_requests.remove(request)

    def place_order(self, chain, stop):
        self.orders.append(order := Order(chain, stop))
        call = chain.middle.make_call({"do": "hold", "id": order.held_id},
                                      chain.last.make_call({"do": "book", "id": order.booked_id}))
        order.outcome = self.threads.submit(chain.caller.order, order.id, call)
        return order

    def stop_order(self, chain, point):
        for service in chain:
            service.await_announcement()
        for _ in range(ATTEMPTS):
            order = self.place_order(chain, point)
            until(lambda order=order: order.is_stopped or order.outcome.done(), f"an order reaches '{point}'")
            if order.is_stopped:
                return order
            order.released.set()
        raise AssertionError(f"no order reaches '{point}'; the last one has passed {order.points}")

    def list_points(self, chain):
        """Those of an order without a fault, and of a delegation.  The services create their tables during the first one."""
        self.stop_order(chain, "after caller conclude").released.set()
        sample = self.stop_order(chain, "after caller conclude")
        sample.released.set()
        assert BEFORE_COMMIT in sample.points and BEFORE_DELEGATION not in sample.points, sample.points
        return [*sample.points, BEFORE_DELEGATION, AFTER_DELEGATION]

    def release(self):
        for order in self.orders:
            order.released.set()
