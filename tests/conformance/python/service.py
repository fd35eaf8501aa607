"""The service of the conformance suite; ../README.md specifies it.

It uses FastAPI and SQLAlchemy with asyncio for PostgreSQL, and Django for MariaDB and SQLite.
"""
import importlib
import os

import uvicorn

module = importlib.import_module("with_fastapi" if os.environ["DATABASE_KIND"] == "postgresql" else "with_django")
uvicorn.run(module.app, host="127.0.0.1", port=int(os.environ["PORT"]), log_level="warning", lifespan="off")
