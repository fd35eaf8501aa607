from datetime import timedelta

import assent.django
from django.db.models import F

from .models import Order, Stock

client = assent.Client()
outbox = assent.Outbox(client, "shop")
paid = assent.Signal("paid")


def release(count: int) -> None:
    Stock.objects.update(count=F("count") + count)


@assent.django.saga_step(compensate=release)
def reserve(count: int) -> None:
    Stock.objects.update(count=F("count") - count)


def set_status(order: int, status: str) -> None:
    Order.objects.filter(id=order).update(status=status)


def close_order(order: int, count: int) -> None:
    set_status(order, "closed")
    release(count)


@assent.django.process(outbox, signals=[paid], undo=close_order)
def fulfil(run: assent.Run, order: int, count: int) -> str:
    run.wait(paid, timedelta(days=3))
    run.call(set_status, order, "shipped")
    return "shipped"
