from django.http import HttpRequest, HttpResponse
from django.urls import path

from .models import Order
from .orders import client, fulfil, outbox, paid, reserve


def place_order(request: HttpRequest, order: int, count: int) -> HttpResponse:
    with client.transaction(decided_by="default"):
        Order.objects.create(id=order)
        reserve(count)
        outbox.send("default", "kafka://events/orders", {"order": order}, key=order)
        fulfil.using(take_steps=True).start(f"order-{order}", order)
    return HttpResponse()


def receive_payment(request: HttpRequest, order: int, payment: str) -> HttpResponse:
    fulfil.signal(f"order-{order}", paid, payment, id=payment)
    return HttpResponse()


urlpatterns = [
    path("orders/<int:order>/<int:count>", place_order),
    path("payments/<int:order>/<payment>", receive_payment),
]
