"""The FastAPI service of orders.py.  It has a saga step and an XA branch in MariaDB."""
import os
import random
import time

import fastapi
import sqlalchemy
from sqlalchemy.orm import Session

import assent.fastapi

engine = sqlalchemy.create_engine(
    f"mysql+pymysql://assent:{os.environ['TEST_PASSWORD']}@127.0.0.1:{os.environ['TEST_MARIADB_PORT']}/bank")
steps = assent.Steps(engine)
application = fastapi.FastAPI()
application.add_middleware(assent.fastapi.JoinMiddleware, steps=steps, engines={"bank-b": engine})
SELL = sqlalchemy.text("update stock set available = available - :count, sold = sold + :count")


def record(session: Session, order: int, name: str, fails: bool) -> None:
    session.execute(sqlalchemy.text("insert into event values (:order, :name, :time)"),
                    {"order": order, "name": name, "time": time.monotonic_ns()})
    if fails:
        raise fastapi.HTTPException(409, "injected")


def release(session: Session, order: int, count: int) -> None:
    session.execute(SELL, {"count": -count})
    record(session, order, "release", random.randrange(20) == 0)


@application.post("/reservations")
@steps.saga_step(compensate=release)
def reserve(session: Session, order: int, count: int, failure: str) -> None:
    session.execute(SELL, {"count": count})
    record(session, order, "reserve", failure == "reserve")


@application.post("/shipments")
def ship(order: int, failure: str) -> None:
    with Session(engine) as session, session.begin():
        record(session, order, "ship", failure == "ship")
