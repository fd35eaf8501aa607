"""The scope of all that runs for a participant's call outside its guarded block."""

import contextlib
import dataclasses
import functools
from collections.abc import Callable, Iterator, Mapping
from typing import TYPE_CHECKING, Any, ClassVar

from .scope import REMEDY, Scope, current, enter_scope, install_framework_hooks, warn_once, warn_or_refuse

if TYPE_CHECKING:
    from .._databases.overwrites import EarlyLoads

SEEMING_REFUSALS = 400, 402, 404, 410, 412, 422


@dataclasses.dataclass
class View:
    """What the earlier calls of a handler or path have revealed."""

    refuses_all: bool = False  # the setting of its guard
    checked_calls: int = 20  # that remain
    has_block: bool = False
    has_unguarded_write: bool = False  # for an action or try


@functools.lru_cache(maxsize=1000)
def get_view(path: object) -> View:
    return View(checked_calls=0)  # a path may contain an id


class HandlerScope(Scope):
    """Of all that runs for a participant's call before and after its guarded block, from the outermost middleware on.

    The drivers' row counts reveal most writes.  Asking the server, which also knows those of functions, costs
    statements, so only strict="all" does that after a handler's first calls.
    """

    MESSAGE = (
        "a handler, or its middleware, dependency or background task, writes to {} before or after its guarded block, "
        f"so that write survives a refusal, and repeated and empty calls make it too: write in the block, {REMEDY}"
    )
    REPEATED = (
        "a repeated call has written to {} without a guard, so its work may be applied twice: enter the guard, or "
        "write in assent.outside() if the handler recognizes repetitions in another way"
    )
    INTERCEPTED = (
        "a middleware reports success for a call that has reached neither its handler nor the guard, so its work "
        "counts as done: let requests with Assent-Op pass caches and duplicate filters, or respond with an error"
    )
    RETRIED = (
        "a handler responds to an action or try with {}, so the coordinator repeats the call, and its transaction "
        "waits: to refuse the call, respond with 409 or raise assent.Refused.  A message cannot be refused"
    )
    UNDOES = (
        "a compensation or cancel has written to {} without the guard, which other calls of this service enter.  It "
        "also runs if its action was refused or has not arrived, and then undoes work that was never done: enter the "
        "guard, or write in assent.outside() if the handler recognizes such calls in another way"
    )
    SAME_HANDLER = (
        "one handler without the guard has written to {} for an action and for a compensation, so it may have repeated "
        "the work instead of undoing it: enter the guard and test `call.op`, or write in assent.outside()"
    )
    is_of_handler = True
    is_open = False  # except in `watch_call()`
    is_repeated = is_try = is_undoing = has_handler = False
    may_refuse = False  # it is the coordinator's call of an action or try
    has_skipped = False  # the guard has found a repeated or empty call
    # One has written without the guard.  Only a guarded cancel shows that this is a mistake.
    has_unguarded_try: ClassVar[bool] = False
    has_guarded_call: ClassVar[bool] = False

    def __init__(self, outer: Scope | None) -> None:
        super().__init__(outer)
        self.refuses_all = False
        self._views: list[View] = []
        self._has_block = False  # a handler without one may be idempotent in another way
        self._early_write = ""
        self._asks_server = False
        self.loaded: EarlyLoads = {}

    def add_view(self, view: View) -> None:
        self._views.append(view)
        self._asks_server, view.checked_calls = view.checked_calls > 0, max(0, view.checked_calls - 1)
        self.is_strict = self.refuses_all = self.refuses_all or view.refuses_all

    def note_block(self, refuses_all: bool) -> None:
        """An earlier write has committed.  Refusing the call helps only if its repetition cannot write again."""
        self.is_strict = self.refuses_all = refuses_all
        self._has_block = HandlerScope.has_guarded_call = True
        for view in self._views:
            view.refuses_all, view.has_block = refuses_all, True
        if self._early_write:
            warn_or_refuse(self if self._views else None, self.MESSAGE.format(self._early_write))

    def check_status(self, status: int) -> None:
        """The response is leaving the framework.  The guard must be known to serve its path."""
        is_done = 200 <= status < 300 and status != 202
        if is_done and not (self.has_handler or self._has_block) and any(view.has_block for view in self._views):
            warn_once(self.INTERCEPTED)
        if self.may_refuse and status in SEEMING_REFUSALS:
            warn_once(self.RETRIED.format(status))

    def note_response(self) -> None:
        """The response has been sent.  A refusal would now lose the write, and the call would still count as done."""
        self._asks_server |= self.refuses_all
        self.is_strict = self.refuses_all = False

    def is_watching(self) -> bool:
        return self.is_open and (self.refuses_all or self._asks_server)

    def check_write(self, name: str) -> None:
        if self.refuses_all:
            warn_or_refuse(self, self.MESSAGE.format(name))

    def record_write(self, name: str) -> None:
        self.loaded.clear()  # or the handler's own change would fail every repetition
        if self._has_block:
            warn_once(self.MESSAGE.format(name))
        else:
            self._early_write = name

    def close(self) -> None:
        super().close()
        if self._early_write and not self._has_block:
            HandlerScope.has_unguarded_try |= self.is_try
            if self.is_repeated:
                warn_once(self.REPEATED.format(self._early_write))
            elif self.is_undoing and self.has_guarded_call:
                warn_once(self.UNDOES.format(self._early_write))
            elif self.is_undoing and any(view.has_unguarded_write for view in self._views):
                warn_once(self.SAME_HANDLER.format(self._early_write))
            for view in self._views:
                view.has_unguarded_write |= self.may_refuse or self.is_try


def get_handler_scope() -> HandlerScope | None:
    scope = current.get()
    return scope if isinstance(scope, HandlerScope) and scope.is_open else None


def check_new_xid(xid: object) -> None:
    """A transaction or message is about to begin.  Without an xid it gets a new one."""
    if not xid and (scope := get_handler_scope()) is not None and scope.has_skipped:
        warn_once(
            "a repeated or empty call begins a transaction or sends a message after its guarded block, so that work "
            f"may be done twice: derive its xid from the call, send through the outbox in the block, {REMEDY}"
        )


def find_handler_scope(view: View | None) -> HandlerScope | None:
    """That of the running call, or a new one.  None within a block or `outside()`."""
    if (scope := get_handler_scope()) is None:
        if (outer := current.get()) is not None and (type(outer) not in (Scope, HandlerScope) or outer.is_deliberate):
            return None
        with contextlib.suppress(ImportError):  # a block reports an unsupported version
            install_framework_hooks()
        scope = HandlerScope(outer)
    if view is not None:
        scope.add_view(view)
    return scope


@contextlib.contextmanager
def watch_call(scope: HandlerScope | None) -> Iterator[None]:
    """Each layer of a framework enters the scope, possibly in a thread of its own.  The outermost closes it."""
    if scope is None:
        yield
        return
    was_open, scope.is_open = scope.is_open, True
    try:
        with enter_scope(scope):
            yield
    finally:
        if was_open:
            scope._run_callbacks()
        else:
            scope.close()


def watch_route(path: object, get_header: Callable[[str], object]) -> contextlib.AbstractContextManager[None]:
    """`get_header` takes the part of a name that follows "assent-"."""
    if (op := get_header("op")) is None or get_header("transaction") is not None:
        return watch_call(None)
    if (scope := find_handler_scope(get_view(path))) is not None:
        scope.is_repeated, scope.is_try = get_header("attempt") not in (None, "0", b"0"), op in ("try", b"try")
        scope.may_refuse = get_header("attempt") is not None and (scope.is_try or op in ("action", b"action"))
        scope.is_undoing = op in ("compensate", b"compensate", "cancel", b"cancel")
    return watch_call(scope)


def watch_wsgi_call(environ: Mapping[str, object]) -> contextlib.AbstractContextManager[None]:
    return watch_route(environ.get("PATH_INFO"), lambda name: environ.get(f"HTTP_ASSENT_{name.upper()}"))


def watch_asgi_call(request: Mapping[str, Any]) -> contextlib.AbstractContextManager[None]:
    headers = dict(request["headers"])
    return watch_route(request["path"], lambda name: headers.get(f"assent-{name}".encode()))
