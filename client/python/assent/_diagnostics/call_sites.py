"""Remembers where the application enters the guard when no web framework marks the beginning and end of a call."""

import collections
import contextlib
import contextvars
import decimal
import functools
import inspect
import itertools
import os
import re
import reprlib
import socket
import sys
import sysconfig
import threading
import traceback
from collections.abc import Iterator, Sequence
from types import CodeType, FrameType, FunctionType, MethodType, NoneType
from typing import Any, NamedTuple, TypeVar

from .._base.call import Call, make_scoped_key
from .._base.scope import Block, current, is_incidental, report_doubt, warn_once
from .._databases.overwrites import EarlyLoads
from .call_notes import compute_checksum

T = TypeVar("T")

CALLS_MAX = 4096
SITES_MAX = 8
VARIABLES_MAX = 16
STANDARD_LIBRARY = sysconfig.get_path("stdlib")
# The variables of a loop that repeats the same work, or that stands for a broker in a test.
COUNTER = re.compile(r"^[_ij]$|attempt|retr|tries|(?<!ac)count|handled|processed|tag$|offset")
RANDOM = re.compile(r"(?<![a-z\d])(?=[a-f]*\d)(?=\d*[a-f])[a-f\d]{8,}(?![a-z\d])|[a-f\d]{8}(?:-[a-f\d]{4}){3}")
RELEASE = re.compile(r"\d\.\d+\.\d")
GENERATOR = inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR
OTHER_SITE = "the guard skips the block at {}, because {} has handled the same {}"
SAME_NAME = "message under the same name: if they do different work, give each a name of its own"
OTHER_CONSUMER = "the guard skips a block of {}, because another function has handled the same " + SAME_NAME
SAME_CALL = "call: do all its work in one block, or enter a block that only reads in assent.outside()"
SAME_DELIVERY = (
    "one delivery enters the guard at {} again with another value of `{}`, and that block is skipped as a repetition: "
    "do all work of a message in one block, or give each part a consumer name of its own"
)
OTHER_NAME = (
    "the consumer at {} handles a redelivered message again, under another name: give it the same name in all its "
    "threads, processes and queues"
)
NAME_OF_PROCESS = (
    "a consumer's name seems to contain a random id, a release, its thread, __main__, or the id or host of its "
    "process.  If it differs between workers or after a restart, a redelivered message is handled again: use a "
    "constant name"
)
OTHER_REQUEST = (
    "the guard skips a repeated {}, but its path or body differs from that of the first: give each piece of work "
    "a branch name of its own"
)
OUTSIDE_WRITE = (
    "the consumer {} writes to {} before or after its guarded block, so a redelivery repeats that "
    "write: write in the block, or declare a deliberate write with assent.outside()"
)


SAME_WORK = (
    "a {} has the path and body of its {}, and its block has not read `call.op`, so it may have repeated the work "
    "instead of undoing it"
)
UNDONE_OPERATIONS = {"compensate": "action", "cancel": "try"}


class Entry(NamedTuple):
    """Of a call whose block has run."""

    sites: tuple[str, ...]  # several if it has work in several databases
    header: object
    values: dict[str, str]  # of the function's variables


class Summary(reprlib.Repr):
    """It has a limited length, and runs no code of the application."""

    def repr1(self, x: object, level: int) -> str:
        if type(x) in (dict, tuple, list, str, int):
            return super().repr1(x, level)
        if code := find_code(x):
            return locate_code(code)
        if hasattr(type(x), "__dataclass_fields__"):
            return self.repr1(getattr(x, "__dict__", None), level)
        return repr(x) if type(x) in (float, decimal.Decimal) else type(x).__name__


class Recent(collections.OrderedDict[tuple[str, ...], T]):
    """Forgets its oldest entries."""

    def __setitem__(self, key: tuple[str, ...], value: T) -> None:
        super().__setitem__(key, value)
        if len(self) > CALLS_MAX:
            self.popitem(last=False)


summary = Summary()
entries = Recent[Entry]()
requests = Recent[int]()  # their hashes
names = Recent[tuple[str, object]]()  # by message and site, the first consumer's name and header
entries_lock = threading.RLock()  # a log handler may enter the guard
consumers: set[CodeType] = set()  # the functions that have entered `consume()`, or have called one that has
# The last `consume()` has not returned: a write is that of its hooks, or records its failure.
is_unfinished = contextvars.ContextVar("assent_is_unfinished", default=False)
# What Django has loaded since this thread's last `consume()` or write; see `Overwrites.loaded_earlier`.
early_loads = contextvars.ContextVar[EarlyLoads | None]("assent_early_loads", default=None)


def find_code(value: Any) -> CodeType | None:
    """isinstance() would evaluate a lazy object of Django."""
    function = value.__func__ if type(value) is MethodType else value
    return function.__code__ if type(function) is FunctionType else None


def walk_frames() -> Iterator[FrameType]:
    """From the innermost.  For asyncio, SQLAlchemy runs a statement in a greenlet, which has a stack of its own."""
    parent = sys.modules["greenlet"].getcurrent().parent if "greenlet" in sys.modules else None
    for start in filter(None, (sys._getframe(1), parent and parent.gr_frame)):
        yield from (frame for frame, _ in traceback.walk_stack(start))


def is_own_frame(frame: FrameType) -> bool:
    return frame.f_globals.get("__name__", "").partition(".")[0] in ("assent", "contextlib")


def is_callers_frame(frame: FrameType) -> bool:
    """A context manager that wraps the guard counts as part of it."""
    return not is_own_frame(frame) and not frame.f_code.co_flags & GENERATOR


def is_application_code(code: CodeType) -> bool:
    return not code.co_filename.startswith(STANDARD_LIBRARY) and "-packages" not in code.co_filename


def is_application(frame: FrameType) -> bool:
    """The code of a library or a module would also surround work that belongs to no message."""
    return is_application_code(frame.f_code) and frame.f_code.co_name != "<module>"


def name_site() -> str:
    """The application's innermost line.  A warning that names it appears once for each line."""
    frames = (one for one in walk_frames() if is_application(one) and not is_own_frame(one))
    frame = next((one for one in frames if not one.f_code.co_filename.startswith("<")), None)  # generated code
    return "" if frame is None else f" at {frame.f_globals.get('__name__')}:{frame.f_lineno}"


def locate_code(code: CodeType) -> str:
    """Several lambdas may share a line."""
    columns = (f":{start}" for _, _, start, _ in code.co_positions() if start) if code.co_name == "<lambda>" else ()
    return f"{code.co_name}:{code.co_firstlineno}{next(iter(columns), '')}"


def identify_code(code: CodeType) -> str:
    """Without lines and folders, which differ between releases."""
    names = code.co_names + code.co_freevars if code.co_name == "<lambda>" else ()
    return " ".join((code.co_filename.rpartition(os.sep)[2], code.co_qualname, *names))


def describe_site(frames: Sequence[FrameType]) -> tuple[str, int]:
    """Return its name in this process, and a checksum for others.

    The function may be a helper, so its caller, its object and the functions that it was given count too.
    """
    code, variables = frames[0].f_code, frames[0].f_locals
    given = (variables.get(name) for name in (*code.co_varnames[: code.co_argcount], *code.co_freevars))
    others = [*filter(None, map(find_code, given)), *(frame.f_code for frame in frames[1:2])]
    owner = [type(variables["self"]).__name__] if "self" in variables else []
    parts = [*map(locate_code, others), *owner]
    name = f"{code.co_filename}:{frames[0].f_lineno}" + (f" (with {', '.join(parts)})" if parts else "")
    functions = map(identify_code, (code, *filter(is_application_code, others)))
    return name, compute_checksum("\n".join([*functions, *owner]))


@functools.lru_cache(maxsize=CALLS_MAX)
def check_name(consumer: str) -> None:
    """A small number may be a version, and a host without a digit may be named after its service."""
    owners = socket.gethostname().partition(".")[0], threading.current_thread().name
    has_pid = os.getpid() >= 100 and str(os.getpid()) in re.findall(r"\d+", consumer)
    has_owner = any(one in consumer and re.search(r"\d", one) for one in owners) or "_main__" in consumer
    if has_pid or has_owner or RANDOM.search(consumer) or RELEASE.search(consumer):
        warn_once(NAME_OF_PROCESS)


def compare_name(call: Call, site: str, header: object, verdict: str) -> None:
    """A loop over several names gets the same `header`, unlike a redelivery to another worker."""
    name, first = names.setdefault((call.xid, site), (call.branch, header))
    if name == call.branch:  # the loop may begin again
        names[call.xid, site] = name, header
    elif first is not header and verdict == "RUN":
        warn_once(OTHER_NAME.format(site))


def note_entry(call: Call, verdict: str, header: object = None) -> int:
    """Call it before the block.  `header` is the very object that holds a message's id.

    A true repetition enters the guard at the same site as the first call.  If it has the same header, it is either a
    test, whose variables are the same too, or a second piece of work for one delivery.

    Return the checksum of the site, or 0 if this process knows the first call and has compared them.
    """
    callers = filter(is_callers_frame, walk_frames())
    if not (frames := list(itertools.islice(callers, 2))):
        return 0
    key, (site, checksum), values = (make_scoped_key(call), call.branch, call.op), describe_site(frames), {}
    if header is not None:
        around = itertools.takewhile(is_application, itertools.chain(frames[1:], callers))
        consumers.update(frame.f_code for frame in (frames[0], *around))
        variables = itertools.islice(frames[0].f_locals.items(), VARIABLES_MAX)
        with contextlib.suppress(Exception):  # another thread is changing a value, or it is too large to print
            values = {name: summary.repr(one) for name, one in variables if type(one) not in (bool, list, NoneType)}
    with entries_lock:
        if header is not None:
            compare_name(call, site, header, verdict)
        earlier = entries.get(key)
        if verdict == "RUN":
            entries[key] = Entry((*(earlier.sites if earlier else ()), site)[-SITES_MAX:], header, values)
    if verdict != "DUPLICATE" or earlier is None:
        return checksum
    if site not in earlier.sites:
        warn_once(OTHER_SITE.format(site, earlier.sites[-1], SAME_CALL if header is None else SAME_NAME))
    elif header is earlier.header:
        changed = (name for name, value in values.items() if earlier.values.get(name, value) != value)
        if name := next(itertools.filterfalse(COUNTER.search, changed), ""):
            warn_once(SAME_DELIVERY.format(site, name))
    return 0


def compare_request(call: Call, verdict: str, digest: int) -> None:
    """Two pieces of work may have got one branch name."""
    key = make_scoped_key(call), call.branch, call.op
    with entries_lock:
        if verdict == "RUN":
            requests[key] = digest
        is_other = verdict == "DUPLICATE" and requests.get(key, digest) != digest
    if is_other:
        warn_once(OTHER_REQUEST.format(call.op))


def compare_operations(call: Call, digest: int, recorded: int) -> None:
    """One handler may serve two operations, but must tell them apart.  The block of `call` has not read its `op`."""
    with entries_lock:
        earlier = recorded or requests.get((make_scoped_key(call), call.branch, UNDONE_OPERATIONS[call.op]))
    if earlier == digest:
        report_doubt(SAME_WORK.format(call.op, UNDONE_OPERATIONS[call.op]))


def check_consumer_write(name: str) -> None:
    """A connection that is part of no block has written."""
    if loads := early_loads.get():
        loads.clear()
    if not consumers or is_unfinished.get() or ((scope := current.get()) is not None and scope.is_deliberate):
        return
    frame = next((frame for frame in walk_frames() if frame.f_code in consumers), None)
    if frame is not None and not isinstance(scope, Block) and not is_incidental():
        warn_once(OUTSIDE_WRITE.format(frame.f_code.co_name, name))
