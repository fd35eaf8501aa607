"""Shows the statements of psycopg and psycopg2 to the block that their connection is part of."""

import contextlib
import functools
import inspect
import weakref
from collections.abc import AsyncIterator, Callable, Coroutine, Iterator
from typing import Any, NamedTuple

lazy import psycopg
lazy import psycopg2.extensions

from .._base.blocking import run
from .._base.methods import replace_method

# Takes a statement, and whether it is executed and not only prepared.  It may run statements of its own.
Precede = Callable[[str, bool], Coroutine[Any, Any, None]]

PSYCOPG2_METHODS = "execute", "executemany", "callproc", "copy_from", "copy_expert"
IMMUTABLE_TYPE = 1 << 8  # Py_TPFLAGS_IMMUTABLETYPE


class Observer(NamedTuple):
    precede: Precede
    follow: Callable[[int | None], None]  # gets the number of rows

    @contextlib.contextmanager
    def follow_result(self, cursor: Any) -> Iterator[None]:
        rows: int | None = 0
        try:
            yield
            rows = getattr(cursor, "rowcount", None)
        finally:
            self.follow(rows)


observers: dict[int, Observer] = {}  # by the id of the connection
# The ids of psycopg2's connections on which a guarded block has begun another transaction.
continued: set[int] = set()
observed_cursors: weakref.WeakSet[type] = weakref.WeakSet()


def describe_query(cursor: Any, query: Any = "", *_: object, **named: object) -> str:
    query = query or named.get("statement", "")  # of copy()
    if hasattr(query, "as_string"):
        query = query.as_string(cursor)
    return query.decode(errors="replace") if isinstance(query, bytes) else str(query)


def describe_begin(block: Any) -> str:
    return f"savepoint t{id(block)}"


def describe_end(block: Any, kind: object, *_: object) -> str:
    return (f"rollback to t{id(block)}; " if kind is not None or block.force_rollback else "") + f"release t{id(block)}"


def wrap_method(original: Callable[..., Any], describe: Callable[..., str]) -> Callable[..., Any]:
    """Of a cursor, or of a `transaction()` of psycopg."""

    def send(owner: Any, /, *args: Any, **options: Any) -> Any:
        if (observer := observers.get(id(owner.connection))) is None:
            return original(owner, *args, **options)
        run(observer.precede(describe(owner, *args, **options), True))
        with observer.follow_result(owner if original.__name__ == "execute" else None):
            return original(owner, *args, **options)

    async def send_async(owner: Any, /, *args: Any, **options: Any) -> Any:
        if (observer := observers.get(id(owner.connection))) is None:
            return await original(owner, *args, **options)
        await observer.precede(describe(owner, *args, **options), True)
        with observer.follow_result(owner if original.__name__ == "execute" else None):
            return await original(owner, *args, **options)

    return functools.wraps(original)(send_async if inspect.iscoroutinefunction(original) else send)


@contextlib.asynccontextmanager
async def copy_async(copy: Callable[..., Any], cursor: Any, /, *args: Any, **options: Any) -> AsyncIterator[Any]:
    if observer := observers.get(id(cursor.connection)):
        await observer.precede(describe_query(cursor, *args, **options), True)
    async with copy(cursor, *args, **options) as stream:
        yield stream


@functools.cache
def install_psycopg_hooks() -> None:
    methods: list[tuple[type, str, Callable[..., str]]] = [
        *((psycopg.Cursor, name, describe_query) for name in ("execute", "executemany", "copy")),
        *((psycopg.AsyncCursor, name, describe_query) for name in ("execute", "executemany")),
        (psycopg.Transaction, "__enter__", describe_begin),
        (psycopg.Transaction, "__exit__", describe_end),
        (psycopg.AsyncTransaction, "__aenter__", describe_begin),
        (psycopg.AsyncTransaction, "__aexit__", describe_end),
    ]
    for kind, name, describe in methods:
        setattr(kind, name, wrap_method(getattr(kind, name), describe))
    replace_method(psycopg.AsyncCursor, "copy", copy_async)


def install_psycopg2_hooks() -> None:
    """For every class of cursors that has been defined in Python so far."""
    for kind in psycopg2.extensions.cursor.__subclasses__():
        if kind not in observed_cursors and not kind.__flags__ & IMMUTABLE_TYPE:
            observed_cursors.add(kind)
            for name in PSYCOPG2_METHODS:
                setattr(kind, name, wrap_method(getattr(kind, name), describe_query))


@functools.lru_cache(maxsize=100)
def derive_cursor(factory: Any) -> type:
    """The classes of psycopg2 itself take no attributes, so only new cursors can notice a statement."""

    def wrap(original: Callable[..., Any]) -> Callable[..., Any]:
        @functools.wraps(original)
        def send(cursor: Any, /, *args: Any, **options: Any) -> Any:
            connection = cursor.connection
            if connection.cursor_factory is type(cursor) and connection.info.transaction_status == 0:
                continued.add(id(connection))
            return original(cursor, *args, **options)

        return send

    install_psycopg2_hooks()
    base = factory or psycopg2.extensions.cursor
    return type(base.__name__, (base,), {name: wrap(getattr(base, name)) for name in PSYCOPG2_METHODS})
