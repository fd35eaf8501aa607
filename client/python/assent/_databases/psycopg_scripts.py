"""Sends several statements to PostgreSQL in one round trip, on a connection of psycopg 3.

A cursor would send BEGIN by itself, and a pipeline costs more CPU time than the round trip that it saves.  The values
are literals, so nothing is prepared, and a pooler sees an ordinary query.
"""

from typing import Any

lazy import psycopg.generators


def format_statement(connection: Any, sql: str, values: tuple[str | int, ...]) -> bytes:
    """Replace each `?` by its value."""
    escape, encoding = psycopg.pq.Escaping(connection.pgconn).escape_literal, connection.info.encoding
    first, *parts = sql.encode(encoding).split(b"?")
    literals = (b"%d" % value if isinstance(value, int) else escape(value.encode(encoding)) for value in values)
    return b"".join([first, *(literal + part for literal, part in zip(literals, parts, strict=True))])


def format_begin(connection: Any) -> bytes:
    """With the connection's isolation level."""
    return bytes(connection._get_tx_start_command())


async def run_script(connection: Any, script: bytes, is_async: bool) -> list[Any]:
    """Return the results of the statements that have run.  The last one may be an error."""
    raw = connection.pgconn
    if is_async:
        async with connection.lock:
            raw.send_query(script)
            return list(await connection.wait(psycopg.generators.execute(raw)))
    with connection.lock:
        raw.send_query(script)
        return list(connection.wait(psycopg.generators.execute(raw)))


def find_error(connection: Any, result: Any) -> Exception | None:
    if result.status != psycopg.pq.ExecStatus.FATAL_ERROR:
        return None
    return psycopg.errors.error_from_result(result, encoding=connection.info.encoding)
