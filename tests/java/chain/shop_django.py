"""A caller of callers.py, whose ATOMIC_REQUESTS decides."""
import os

import django.conf
import django.core.wsgi
import django.db
import httpx
import sqlalchemy
from django.http import HttpRequest, HttpResponse
from django.urls import path
from uvicorn.middleware.wsgi import WSGIMiddleware

import assent
import assent.httpx

url = sqlalchemy.make_url(os.environ["TEST_SHOP"])
django.conf.settings.configure(
    ALLOWED_HOSTS=["*"], ROOT_URLCONF=__name__, MIDDLEWARE=["assent.django.JoinMiddleware"],
    DATABASES={"default": {"ENGINE": f"django.db.backends.{url.drivername.replace('sqlite', 'sqlite3')}", "NAME": url.database,
                           "HOST": url.host, "PORT": url.port, "USER": url.username, "ATOMIC_REQUESTS": True}})
client = assent.Client(timeout=300)
services = assent.httpx.intercept(httpx.Client(base_url=os.environ["ASSENT_ENDPOINTS"], timeout=300, trust_env=False))


def order(request: HttpRequest) -> HttpResponse:
    with client.transaction(decided_by="default", timeout_ms=1000 * int(request.GET["timeout"])):
        with django.db.connection.cursor() as cursor:
            cursor.execute("insert into orders values (%s)", [request.GET["id"]])
        for service in "middle", "last":
            services.post(f"/{service}/credit", params={"id": request.GET["id"]})
    return HttpResponse("committed")


urlpatterns = [path("order", order)]
application = WSGIMiddleware(django.core.wsgi.get_wsgi_application(), workers=64)
