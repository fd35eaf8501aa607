"""Remembers where the application enters the guard when no web framework marks the beginning and end of a call."""

import collections
import contextvars
import inspect
import sys
import threading
import traceback
from collections.abc import Iterator
from types import CodeType, FrameType, FunctionType

from ._call import Call, make_scoped_key
from ._overwrites import RowKey
from ._scope import Block, current, is_incidental, warn_once

CALLS_MAX = 4096
GENERATOR = inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR
OTHER_SITE = "the guard skips the block at {}, because {} has handled the same {}"
SAME_NAME = "message under the same name: give each consumer a name of its own"
SAME_CALL = "call: do all its work in one block, or enter a block that only reads in assent.outside()"
OUTSIDE_WRITE = (
    "the consumer {} writes to the database {!r} before or after its guarded block, so a redelivery repeats that "
    "write: write in the block, or declare a deliberate write with assent.outside()"
)

# Where the blocks of recent calls have run.  A call has several sites if it has work in several databases.
sites: collections.OrderedDict[tuple[str, str, str], set[str]] = collections.OrderedDict()
sites_lock = threading.Lock()
consumers: set[CodeType] = set()  # the functions that have entered `consume()`
# What Django has loaded since this thread's last `consume()` or write; see `Overwrites.loaded_earlier`.
early_loads: contextvars.ContextVar[dict[tuple[object, RowKey], dict[str, object]] | None] = contextvars.ContextVar(
    "assent_early_loads", default=None
)


def walk_frames() -> Iterator[FrameType]:
    """From the innermost.  For asyncio, SQLAlchemy runs a statement in a greenlet, which has a stack of its own."""
    parent = sys.modules["greenlet"].getcurrent().parent if "greenlet" in sys.modules else None
    for start in filter(None, (sys._getframe(1), parent and parent.gr_frame)):
        yield from (frame for frame, _ in traceback.walk_stack(start))


def is_callers_frame(frame: FrameType) -> bool:
    """A context manager that wraps the guard counts as part of it."""
    package = frame.f_globals.get("__name__", "").partition(".")[0]
    return package not in ("assent", "contextlib") and not frame.f_code.co_flags & GENERATOR


def describe_site(frame: FrameType, caller: FrameType | None) -> str:
    """The function may be a helper or a decorator, so its caller and the functions that it wraps count too."""
    code = frame.f_code
    enclosed = (frame.f_locals.get(name) for name in code.co_freevars)
    others = [one.__code__ for one in enclosed if isinstance(one, FunctionType)] + ([caller.f_code] if caller else [])
    names = ", ".join(f"{one.co_name}:{one.co_firstlineno}" for one in others)
    return f"{code.co_filename}:{frame.f_lineno}" + (f" (with {names})" if names else "")


def note_entry(call: Call, verdict: str) -> None:
    """Call it before the block.  A true repetition enters the guard at the same site as the first call."""
    frames, is_delivery = filter(is_callers_frame, walk_frames()), call.branch.startswith("consumer:")
    if (frame := next(frames, None)) is None:
        return
    if is_delivery:
        consumers.add(frame.f_code)
    key, site = (make_scoped_key(call), call.branch, call.op), describe_site(frame, next(frames, None))
    with sites_lock:
        if verdict == "RUN":
            sites.setdefault(key, set()).add(site)
        if len(sites) > CALLS_MAX:
            sites.popitem(last=False)
        first = sorted(sites.get(key, ()))
    if verdict == "DUPLICATE" and first and site not in first:
        warn_once(OTHER_SITE.format(site, " and ".join(first), SAME_NAME if is_delivery else SAME_CALL))


def check_consumer_write(database: object) -> None:
    """A connection that is part of no block has written."""
    if loads := early_loads.get():
        loads.clear()
    if not consumers or isinstance(scope := current.get(), Block) or (scope is not None and scope.is_deliberate):
        return
    for frame in walk_frames():
        if frame.f_globals.get("__name__") == "assent._guard":  # a hook, which runs only for the first delivery
            return
        if frame.f_code in consumers and not is_incidental():
            warn_once(OUTSIDE_WRITE.format(frame.f_code.co_name, database))
            return
