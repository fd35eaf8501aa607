"""A shop on FastAPI and SQLAlchemy with asyncio.  An order reserves stock, sends an event, and waits for its payment."""

import os
from datetime import timedelta

import assent.fastapi
import fastapi
from sqlalchemy import orm
from sqlalchemy.ext.asyncio import AsyncSession, async_sessionmaker, create_async_engine


class Base(orm.DeclarativeBase):
    pass


class Stock(Base):
    __tablename__ = "stock"
    item: orm.Mapped[str] = orm.mapped_column(primary_key=True)
    count: orm.Mapped[int]


class Order(Base):
    __tablename__ = "orders"
    id: orm.Mapped[int] = orm.mapped_column(primary_key=True)
    status: orm.Mapped[str]


engine = create_async_engine(f"postgresql+asyncpg://{os.environ['PGUSER']}@/postgres")
sessions = async_sessionmaker(engine)
steps, client = assent.Steps(sessions), assent.AsyncClient()
outbox = assent.AsyncOutbox(client, "shop")
app = fastapi.FastAPI()
app.add_middleware(assent.fastapi.JoinMiddleware, steps=steps, client=client)


async def release(session: AsyncSession, count: int) -> None:
    (await session.get_one(Stock, "book", with_for_update=True)).count += count


@steps.saga_step(compensate=release)
async def reserve(session: AsyncSession, count: int) -> None:
    (await session.get_one(Stock, "book", with_for_update=True)).count -= count


async def set_status(session: AsyncSession, order: int, status: str) -> None:
    (await session.get_one(Order, order)).status = status


async def close_order(session: AsyncSession, order: int, count: int) -> None:
    await set_status(session, order, "closed")
    await release(session, count)


paid = assent.Signal("paid")


@assent.process(steps, outbox, signals=[paid], undo=close_order)
async def fulfil(run: assent.AsyncRun, order: int, count: int) -> str:
    await run.wait(paid, timedelta(days=3))
    await run.call(set_status, order, "shipped")
    return "shipped"


@app.put("/orders/{order}")
async def place_order(order: int, count: int) -> None:
    async with sessions() as session, client.transaction(decided_by=session):
        session.add(Order(id=order, status="open"))
        await reserve(count)
        if count > 3:
            raise assent.Refused("at most three books")
        await outbox.send(session, "kafka://events/orders", {"order": order}, key=order)
        await fulfil.start(f"order-{order}", order, count)
