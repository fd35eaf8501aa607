from datetime import timedelta

import assent.django
from django.db.models import F

from .models import Order, Stock

client = assent.Client()
outbox = assent.Outbox(client, "shop")


def release(count: int) -> None:
    Stock.objects.update(count=F("count") + count)


@assent.django.saga_step(compensate=release)
def reserve(count: int) -> None:
    if not Stock.objects.filter(count__gte=count).update(count=F("count") - count):
        raise assent.Refused("out of stock")


def set_status(order: int, status: str) -> None:
    Order.objects.filter(id=order).update(status=status)


def close_order(order: int) -> None:
    set_status(order, "closed")


def refund(order: int, value: str) -> None:
    outbox.send("default", "kafka://events/refunds", {"payment": value}, key=order)


paid = assent.Signal("paid", str, undo=refund)


@assent.django.process(outbox, signals=[paid], undo=close_order)
def fulfil(run: assent.Run, order: int) -> str:
    run.wait(paid, timedelta(days=3))  # its timeout is not caught, and so undoes the order
    run.call(set_status, order, "shipped")
    return "shipped"
