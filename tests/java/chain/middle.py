"""The Django service of the chain, on MariaDB."""
import os

import django.conf
import django.core.asgi
import httpx
from django.db import models
from django.http import HttpResponse
from django.urls import path

import assent
import assent.httpx

client = assent.Client(timeout=300)
django.conf.settings.configure(
    ALLOWED_HOSTS=["*"], ROOT_URLCONF=__name__, MIDDLEWARE=["assent.django.JoinMiddleware"], ASSENT_CLIENT=client,
    ASSENT_DATABASES={"bank-b": "default"},
    DATABASES={"default": {"ENGINE": "django.db.backends.mysql", "HOST": "127.0.0.1", "PORT": os.environ["TEST_MARIADB_PORT"],
                           "NAME": "bank", "USER": "assent", "PASSWORD": os.environ["TEST_PASSWORD"]}})
application = django.core.asgi.get_asgi_application()
last = assent.httpx.intercept(httpx.Client(base_url=f"{os.environ['ASSENT_ENDPOINTS']}/last", timeout=300, trust_env=False))


class Account(models.Model):
    id = models.IntegerField(primary_key=True)
    balance = models.BigIntegerField()

    class Meta:
        app_label, db_table = "bank", "account"


def credit(request, amount=1):
    """Does not look at the response of the next service."""
    if request.GET.get("mode") == "find":
        assert last.get("/find", params={"account": 1}).status_code == 404
    account = Account.objects.select_for_update().get(id=int(request.GET["id"]) + 1)
    account.balance += amount
    account.save()
    last.post("/credit", params=request.GET.dict() | {"note": "é +/%"})
    return HttpResponse()


def transfer(request):
    with client.transaction(xid=f"订单 {request.GET['id']}", wait=120) as tx:
        tx.join("bank-b", "default")
        credit(request, -2)
    return HttpResponse(tx.state.status)


urlpatterns = [path("middle/credit", credit), path("transfer", transfer)]
