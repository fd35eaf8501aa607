"""Stops orders at a point, which is the moment before or after a request to a called service or to the cluster."""
import concurrent.futures
import contextlib
import functools
import threading

from processes import until
from services import draw_id

REQUESTS_MAX = 100_000
ATTEMPTS = 8  # each may use up a pooled connection that an earlier fault has broken


class Order:
    """`outcome` is the future of the caller's response.  `xids` has its transaction and the nested ones."""

    def __init__(self, stop):
        self.id, self.stop, self.points, self.xids, self.outcome = draw_id(), stop, [], set(), None
        self.held_id, self.booked_id = f"{self.id}h", f"{self.id}b"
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


class Chain(contextlib.ExitStack):
    """The caller calls the middle service, which runs a TCC step and calls the last one for a saga step."""

    def __init__(self, caller, middle, last):
        super().__init__()
        self.caller, self.middle, self.last, self.world, self.orders = caller, middle, last, caller.world, []
        self.threads = self.enter_context(concurrent.futures.ThreadPoolExecutor(8))
        self.callback(self.release)
        for proxy, path, role, sender in ((caller.uplink, "/transaction/", "caller", caller),
                                          (middle.gateway, "/work", "caller", caller),
                                          (middle.uplink, "/transaction/", "middle", middle),
                                          (last.gateway, "/work", "middle", middle),
                                          (last.uplink, "/transaction/", "last", last)):
            self.enter_context(proxy.intercept(path, functools.partial(self.pass_request, proxy, role, sender), REQUESTS_MAX))

    def find_order(self, request):
        """A step's argument has the order's id, and its registration names the transactions."""
        fields = request.json() if request.body else {}
        xids = {fields[name] for name in ("xid", "parent") if fields.get(name)}
        for order in self.orders:
            if order.id.encode() in request.body or xids & order.xids:
                order.xids |= xids
                return order
        return None

    def pass_request(self, proxy, role, sender, request):
        if (order := self.find_order(request)) is None:
            return proxy.forward(request)
        name, process = f"{role} {request.path.partition('?')[0].rpartition('/')[2]}", sender.process
        order.open_requests.append(request)
        try:
            order.pass_point(f"before {name}")
            if process.poll() is not None:  # as if it had died before sending it
                return None
            response = proxy.forward(request)
            order.pass_point(f"after {name}")
            return response
        finally:
            order.open_requests.remove(request)

    def place_order(self, stop=None):
        self.orders.append(order := Order(stop))
        call = self.middle.make_call({"do": "hold", "id": order.held_id},
                                     self.last.make_call({"do": "book", "id": order.booked_id}))
        order.outcome = self.threads.submit(self.caller.order, order.id, call)
        return order

    def stop_order(self, point):
        for _ in range(ATTEMPTS):
            order = self.place_order(point)
            until(lambda order=order: order.is_stopped or order.outcome.done(), f"an order reaches '{point}'")
            if order.is_stopped:
                return order
            order.released.set()
        raise AssertionError(f"no order reaches '{point}'; the last one has passed {order.points}")

    def list_points(self):
        """Those of an order without a fault.  The services create their tables during the first one."""
        self.stop_order("after caller conclude").released.set()
        sample = self.stop_order("after caller conclude")
        sample.released.set()
        return sample.points

    def release(self):
        for order in self.orders:
            order.released.set()
