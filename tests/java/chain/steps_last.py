"""The FastAPI service of steps.py: a saga step on PostgreSQL."""
import os

import fastapi
import httpx
import sqlalchemy
from sqlalchemy.orm import Session

import assent
import assent.fastapi
import assent.httpx

ADD = sqlalchemy.text("update account set balance = balance + :amount where id = :account")
engine = sqlalchemy.create_engine(os.environ["TEST_POSTGRESQL"].replace(
    "jdbc:postgresql://", f"postgresql+psycopg://assent:{os.environ['TEST_PASSWORD']}@"))
steps = assent.Steps(engine)
application = fastapi.FastAPI()
application.add_middleware(assent.fastapi.JoinMiddleware, client=assent.Client(timeout=300), steps=steps)
first = assent.httpx.intercept(httpx.Client(base_url=f"{os.environ['ASSENT_ENDPOINTS']}/first", timeout=300, trust_env=False))


def undo(session: Session, account: int) -> None:
    session.execute(ADD, {"account": account, "amount": -1})


@steps.saga_step(compensate=undo)
def add(session: Session, account: int) -> None:
    session.execute(ADD, {"account": account, "amount": 1})


@application.post("/last/credit")
def credit(id: int) -> None:
    add(id + 2)
    if "TEST_IS_LEAF" not in os.environ:
        first.post("/credit", params={"id": id})
