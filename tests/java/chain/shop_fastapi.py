"""A caller of callers.py, whose asynchronous session decides."""
import os

import fastapi
import httpx
import sqlalchemy
from sqlalchemy.ext.asyncio import async_sessionmaker, create_async_engine

import assent
import assent.fastapi
import assent.httpx

url = os.environ["TEST_SHOP"].replace("postgresql:", "postgresql+asyncpg:").replace("mysql:", "mysql+aiomysql:")
sessions = async_sessionmaker(create_async_engine(url, pool_size=64, pool_pre_ping=True))
client = assent.AsyncClient(timeout=300)
application = fastapi.FastAPI()
application.add_middleware(assent.fastapi.JoinMiddleware, steps=assent.Steps(sessions))
services = assent.httpx.intercept(httpx.AsyncClient(base_url=os.environ["ASSENT_ENDPOINTS"], timeout=300, trust_env=False))


@application.post("/order", response_class=fastapi.responses.PlainTextResponse)
async def order(id: int, timeout: int) -> str:
    try:
        async with sessions() as session, client.transaction(decided_by=session, timeout_ms=1000 * timeout):
            await session.execute(sqlalchemy.text("insert into orders values (:id)"), {"id": id})
            for service in "middle", "last":
                await services.post(f"/{service}/credit", params={"id": id})
    except assent.OutcomeUnknown:
        return "OutcomeUnknown"
    return "committed"
