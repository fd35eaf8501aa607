"""The Django service of steps.py: a TCC step on MariaDB."""
import os

import django.conf
import django.core.asgi
import django.db
import httpx
from django.http import HttpRequest, HttpResponse
from django.urls import path

import assent
import assent.django
import assent.httpx

django.conf.settings.configure(
    ALLOWED_HOSTS=["*"], ROOT_URLCONF=__name__, MIDDLEWARE=["assent.django.JoinMiddleware"],
    ASSENT_CLIENT=assent.Client(timeout=300), ASSENT_STEPS=[__name__],
    DATABASES={"default": {"ENGINE": "django.db.backends.mysql", "HOST": "127.0.0.1", "PORT": os.environ["TEST_MARIADB_PORT"],
                           "NAME": "bank", "USER": "assent", "PASSWORD": os.environ["TEST_PASSWORD"]}})
last = assent.httpx.intercept(httpx.Client(base_url=f"{os.environ['ASSENT_ENDPOINTS']}/last", timeout=300, trust_env=False))


def add(account: int, amount: int) -> None:
    with django.db.connection.cursor() as cursor:
        cursor.execute("update account set balance = balance + %s where id = %s", [amount, account])


def confirm(account: int) -> None:
    add(account, -9)


def cancel(account: int) -> None:
    add(account, -10)


@assent.django.tcc_step(confirm=confirm, cancel=cancel)
def hold(account: int) -> None:
    add(account, 10)


def credit(request: HttpRequest) -> HttpResponse:
    hold(int(request.GET["id"]) + 1)
    if "TEST_IS_LEAF" not in os.environ:
        last.post("/credit", params={"id": request.GET["id"]})
    return HttpResponse()


urlpatterns = [path("middle/credit", credit)]
application = django.core.asgi.get_asgi_application()
