"""The Django service of orders.py.  It has a TCC step in PostgreSQL."""
import os
import random
import time

import django.conf
import django.core.asgi
from django.core.exceptions import PermissionDenied
from django.db import connection
from django.http import HttpRequest, HttpResponse
from django.urls import path

import assent.django

django.conf.settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "bank", "USER": "assent", "HOST": "127.0.0.1",
                           "PORT": os.environ["TEST_POSTGRESQL_PORT"]}},
    ROOT_URLCONF=__name__, MIDDLEWARE=["assent.django.JoinMiddleware"], ASSENT_STEPS=[__name__])


def move(source: str, target: str, count: int) -> None:
    with connection.cursor() as cursor:
        cursor.execute(f"update wallet set {source} = {source} - %s, {target} = {target} + %s", [count, count])


def record(order: int, name: str, fails: bool) -> None:
    with connection.cursor() as cursor:
        cursor.execute("insert into event values (%s, %s, %s)", [order, name, time.monotonic_ns()])
    if fails:
        raise PermissionDenied("injected")


def collect(order: int, count: int) -> None:
    move("held", "paid", count)
    record(order, "collect", random.randrange(20) == 0)


def refund(order: int, count: int) -> None:
    move("held", "free", count)
    record(order, "refund", random.randrange(20) == 0)


@assent.django.tcc_step(confirm=collect, cancel=refund)
def hold(order: int, count: int, failure: str) -> None:
    move("free", "held", count)
    record(order, "hold", failure == "hold")


def pay(request: HttpRequest) -> HttpResponse:
    hold(int(request.GET["order"]), int(request.GET["count"]), request.GET["failure"])
    return HttpResponse()


urlpatterns = [path("payments", pay)]
application = django.core.asgi.get_asgi_application()
