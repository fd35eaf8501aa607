"""Writers that change orders, and send each change from an ORM hook, before the row is locked.

    sender.py sqlalchemy|django postgresql|mariadb|mysql PORT TARGET ORDERS PAUSE_MS

ASSENT_ENDPOINTS names the cluster.  It runs until it is killed, and prints a line for each commit."""
import contextlib
import random
import secrets
import sys
import threading
import time
from collections.abc import Callable
from typing import Any

import assent

THREADS = 3
ROLLBACK_SHARE = 0.1


class Abort(Exception):
    pass


def open_sqlalchemy(kind: str, port: str, send: Callable[[object, Any], None]) -> Callable[[int, str, bool], None]:
    import sqlalchemy
    from sqlalchemy import orm

    class Base(orm.DeclarativeBase):
        pass

    class Order(Base):
        __tablename__ = "orders"
        id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
        token: orm.Mapped[str]

    url = "postgresql+psycopg://assent@{}/postgres" if kind == "postgresql" else "mysql+pymysql://root@{}/bank"
    sessions = orm.sessionmaker(sqlalchemy.create_engine(url.format(f"127.0.0.1:{port}")))

    @sqlalchemy.event.listens_for(sessions, "before_flush")
    def announce(session: orm.Session, *_: object) -> None:
        for order in session.dirty:
            send(session, order)

    def change(number: int, token: str, commits: bool) -> None:
        with sessions.begin() as session:
            order = session.get_one(Order, number)
            order.token = token
            if not commits:
                session.flush()
                raise Abort

    return change


def open_django(kind: str, port: str, send: Callable[[object, Any], None]) -> Callable[[int, str, bool], None]:
    import django
    from django import db
    from django.conf import settings

    login = {"NAME": "postgres", "USER": "assent"} if kind == "postgresql" else {"NAME": "bank", "USER": "root"}
    engine = "django.db.backends." + ("postgresql" if kind == "postgresql" else "mysql")
    settings.configure(DATABASES={"default": {"ENGINE": engine, "HOST": "127.0.0.1", "PORT": port, **login}})
    django.setup()
    from django.db import models

    class Order(models.Model):  # type: ignore[misc]
        token = models.CharField(max_length=32)

        class Meta:
            app_label, db_table = "shop", "orders"

    models.signals.pre_save.connect(lambda instance, **_: send("default", instance), Order, weak=False)

    def change(number: int, token: str, commits: bool) -> None:
        try:
            with db.transaction.atomic():
                Order(id=number, token=token).save(force_update=True)
                if not commits:
                    raise Abort
        except db.Error:
            db.connection.close()
            raise

    return change


def main(framework: str, kind: str, port: str, target: str, orders: str, pause_ms: str) -> None:
    outbox = assent.Outbox(assent.Client(timeout=5), "shop")

    def send(transaction: object, order: Any) -> None:
        event = {"id": order.id, "token": order.token}
        outbox.send(transaction, target, event, key=order.id, retry_base_ms=100, retry_cap_ms=500)
        time.sleep(random.uniform(0, 0.02))  # so that another writer overtakes it

    change = (open_sqlalchemy if framework == "sqlalchemy" else open_django)(kind, port, send)

    def write() -> None:
        while True:
            try:
                with contextlib.suppress(Abort):
                    change(random.randrange(int(orders)), secrets.token_hex(16), random.random() > ROLLBACK_SHARE)
                    sys.stdout.write("committed\n")
            except Exception as error:
                sys.stderr.write(f"{type(error).__name__}: {str(error)[:200]}\n")
            sys.stdout.flush()
            time.sleep(random.uniform(0, 2 * int(pause_ms) / 1000))

    for _ in range(THREADS):
        threading.Thread(target=write).start()


if __name__ == "__main__":
    main(*sys.argv[1:])
