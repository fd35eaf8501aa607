"""Django views as participants, and as part of a calling service's transaction."""

import contextlib
import functools
import importlib
import inspect
import os
from collections.abc import Callable, Mapping, Sequence
from typing import Any, cast

from asgiref.sync import iscoroutinefunction, markcoroutinefunction, sync_to_async
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.core.handlers.base import BaseHandler
from django.db import connections, transaction
from django.http import HttpRequest, HttpResponse
from django.views.decorators.csrf import csrf_exempt
from django.views.generic.edit import BaseDeleteView, FormMixin

from . import Client, Outbox, Refused, Request, Signal, Transaction
from ._base.blocking import run
from ._base.call import read_asgi_target, read_wsgi_target
from ._base.handler import Handler, wrap_view
from ._base.harness import harness
from ._base.keys import read_keys
from ._base.methods import read_signature
from ._base.response import FinalResponse
from ._base.scope import Scope, current, enter_handler_scope, enter_scope, get_handler_scope
from ._databases.hook_threads import watch_shutdown
from ._integrations.django.hooks import replace_method
from ._integrations.django.steps import DjangoAlias
from ._integrations.django.steps import get_steps as _get_steps
from ._processes.declaration import ProcessDeclaration
from ._processes.process import Decorator, declare_process
from ._services.joined import JOINED, JoinedRequest, Stack, is_joined_already, record_exception
from ._services.propagation import REFUSAL_HEADER, TRANSACTION_HEADER, RequiredPaths
from ._services.votes import VOTE_HEADERS
from ._steps import serving as _serving
from ._steps.declaration import CALLER, PROBE, Options

__all__ = ["JoinMiddleware", "participant", "process", "read_request", "saga_step", "tcc_step"]

SUCCESS = "_assent_success"  # an attribute of a response


def _convert_request(request: HttpRequest, body: bytes) -> Request:
    scope = getattr(request, "scope", None)
    target = read_asgi_target(scope) if scope else read_wsgi_target(request.META, request.path)
    prefix = request.META.get("SCRIPT_NAME", "")
    final = request.META.setdefault(FinalResponse.KEY, FinalResponse())
    return Request(request.method, target, request.headers, body, prefix=prefix, _response=final)


def read_request(request: HttpRequest) -> Request:
    """Return the request for the guard."""
    return _convert_request(request, request.body)


def _describe_response(response: Any) -> tuple[int, object]:
    is_rendered = getattr(response, "is_rendered", True)
    body = getattr(response, "content", None) if is_rendered else getattr(response, "data", None)
    return getattr(response, "status_code", 200), body


def _wrap_any_view(original: Callable[..., Any], handler: Any, view: Any) -> Any:
    """A view without `participant` also decides its commit.  Django calls this method for each request."""
    atomic_view = original(handler, view)

    @functools.wraps(atomic_view)
    def call(request: HttpRequest, /, *args: Any, **kwargs: Any) -> Any:
        bound = functools.partial(atomic_view, request, *args, **kwargs)
        if "HTTP_ASSENT_OP" not in request.META:
            return bound()
        return Handler(_describe_response, is_declared=False, view=view).call(bound)

    return markcoroutinefunction(call) if iscoroutinefunction(atomic_view) else call


def _check_response(request: HttpRequest, response: Any) -> Any:
    final = request.META.get(FinalResponse.KEY)
    if final and (fault := run(final.find_fault(*_describe_response(response)))):
        response.status_code = 500
        response[REFUSAL_HEADER] = fault
    if final and response.streaming:
        watch = final.watch_async_stream if response.is_async else final.watch_stream
        response.streaming_content = watch(response.status_code, response.streaming_content)
    return response


def _enter_call(request: HttpRequest) -> contextlib.AbstractContextManager[None]:
    is_call = "HTTP_ASSENT_OP" in request.META and "HTTP_ASSENT_TRANSACTION" not in request.META
    return enter_handler_scope() if is_call else contextlib.nullcontext()


def _get_response(original: Callable[..., Any], handler: Any, request: HttpRequest) -> Any:
    with _enter_call(request):
        return _check_response(request, original(handler, request))


async def _get_response_async(original: Callable[..., Any], handler: Any, request: HttpRequest) -> Any:
    with _enter_call(request):
        response = await original(handler, request)
        if (final := request.META.get(FinalResponse.KEY)) and final.rolled_back:  # it may use the view's connection
            return await sync_to_async(_check_response)(request, response)
        return _check_response(request, response)


def _mark_success(form_valid: Callable[..., Any], *args: Any, **options: Any) -> Any:
    """Another 302 may stand for a failure."""
    vars(response := form_valid(*args, **options))[SUCCESS] = True
    return response


def _process_exception(original: Callable[..., Any], handler: Any, exception: Exception, request: HttpRequest) -> Any:
    record_exception(exception)
    return original(handler, exception, request)


replace_method(BaseHandler, "make_view_atomic", _wrap_any_view)
replace_method(BaseHandler, "get_response", _get_response)
replace_method(BaseHandler, "get_response_async", _get_response_async)
replace_method(BaseHandler, "process_exception_by_middleware", _process_exception)
replace_method(FormMixin, "form_valid", _mark_success)
replace_method(BaseDeleteView, "form_valid", _mark_success)


def _refuse(message: str, status: int) -> HttpResponse:
    return HttpResponse(message, status=status, content_type="text/plain; charset=utf-8")


def participant(view: Callable[..., Any]) -> Callable[..., Any]:
    """Call the view with the request for the guard.  `Refused` becomes the response.

    A guarded block commits when the view has returned a successful response, and otherwise rolls back.
    The view is exempt from ATOMIC_REQUESTS, since the guard commits, and from the CSRF check, since calls are signed.
    """
    if inspect.iscoroutinefunction(view):
        raise TypeError("a participant's view must be synchronous, as Django's transactions are")
    if next(iter(read_signature(view, follow_wrapped=False).parameters), "") == "self":
        raise TypeError("participant decorates a function: in a class-based view, use assent.django.read_request()")
    deciding_view = wrap_view(view, lambda: Handler(_describe_response))

    @functools.wraps(view)
    def respond(request: HttpRequest, /, *args: Any, **kwargs: Any) -> Any:
        try:
            return deciding_view(read_request(request), *args, **kwargs)
        except Refused as refusal:
            return _refuse(str(refusal), refusal.status)

    exempt: Callable[..., Any] = csrf_exempt(respond)
    for alias in connections:
        exempt = transaction.non_atomic_requests(alias)(exempt)
    return exempt


def _list_step_modules() -> Sequence[str]:
    modules = getattr(settings, "ASSENT_STEPS", [])
    if not isinstance(modules, list | tuple) or not all(isinstance(module, str) for module in modules):
        raise ImproperlyConfigured('ASSENT_STEPS must list the modules that declare steps, as in ["shop.steps"]')
    return modules


def _check_declaration(function: object, using: object) -> None:
    module = getattr(function, "__module__", None)
    if module not in _list_step_modules():
        raise ImproperlyConfigured(f"add {module!r} to ASSENT_STEPS, so that every instance can compensate its steps")
    if not callable(using) and using not in connections:
        raise ImproperlyConfigured(f"the step's database {using!r} is not in DATABASES")


def _declare[F: Callable[..., Any]](
    function: F, callbacks: Mapping[str, Callable[..., Any]], using: object, options: Options
) -> F:
    _check_declaration(function, using)
    return cast(F, _get_steps()._declare(function, callbacks, options, DjangoAlias(using)))


def saga_step[F: Callable[..., Any]](
    *,
    compensate: Callable[..., Any],
    using: str | Callable[[], str] = "default",
    name: str | None = None,
    former_names: Sequence[str] = (),
    always_compensate: bool = False,
    require_transaction: bool = True,
    timeout_ms: int | None = None,
) -> Callable[[F], F]:
    """Make a function commit its work in the database `using`, and call `compensate` if the transaction rolls back.

    `compensate` takes any of the step's arguments by their names, and its result as `result`.  A step with an effect
    elsewhere, such as a payment, needs `always_compensate`; `compensate` then also takes `committed`.

    Each of the functions is the outermost `atomic()` of its database.  `using` may be a function, which runs after the
    variables of ASSENT_STEP_CONTEXT are restored.  The other options are those of `assent.Steps.saga_step()`, and
    `assent.Steps` has the rules for all steps.
    """
    options = Options(name, former_names, always_compensate, require_transaction, timeout_ms)
    return lambda function: _declare(function, {"cancel": compensate}, using, options)


def tcc_step[F: Callable[..., Any]](
    *,
    confirm: Callable[..., Any],
    cancel: Callable[..., Any],
    using: str | Callable[[], str] = "default",
    name: str | None = None,
    former_names: Sequence[str] = (),
    always_compensate: bool = False,
    require_transaction: bool = True,
    timeout_ms: int | None = None,
) -> Callable[[F], F]:
    """As `saga_step()`, but `confirm` is called if the transaction commits."""
    options = Options(name, former_names, always_compensate, require_transaction, timeout_ms)
    return lambda function: _declare(function, {"confirm": confirm, "cancel": cancel}, using, options)


def process(
    sender: Outbox | Client,
    /,
    *,
    signals: Sequence[Signal[Any]] = (),
    undo: Callable[..., Any] | None = None,
    using: str | Callable[[], str] = "default",
    name: str | None = None,
    version: int = 0,
) -> Decorator:
    """Declare a function as a process, whose calls and undos are transactions of the database `using`.

    The other arguments are those of `assent.process()`.  Neither a called function nor an undo gets a session.
    """

    def declare(function: Callable[..., Any]) -> Any:
        _check_declaration(function, using)
        declaration = ProcessDeclaration(function, DjangoAlias(using), name, version, signals, undo)
        return declare_process(_get_steps(), sender, declaration)

    return declare


def _read_setting[T](name: str, default: object, parse: Callable[[Any], T]) -> T:
    try:
        return parse(getattr(settings, name, default))
    except ValueError as error:
        raise ImproperlyConfigured(f"{name}: {error}") from None


class JoinMiddleware:
    """Runs a request in the transaction of the service that has sent it.  Other requests pass unchanged.

    The setting ASSENT_DATABASES maps the names of registered databases to aliases.  ASSENT_CLIENT and
    ASSENT_PROPAGATION_KEY are optional, and replace the environment variables.  ASSENT_REQUIRED lists the paths that
    refuse a request without a transaction.
    ASSENT_STEPS lists the modules that declare steps, whose callbacks it serves at ASSENT_SERVICE_URL.  There it also
    tells the cluster the outcome of a transaction with `decided_by`.

    WSGI and ASGI both work, as do ATOMIC_REQUESTS, authentication and the CSRF check.  A joined XA request is the
    outermost `atomic()` of the aliases in ASSENT_DATABASES, so the view's own blocks are only savepoints:

    - `atomic(durable=True)` fails.
    - An `async` view must write through `sync_to_async()` in its default mode.
    - `SET LOCAL` ends with its `atomic()`.  Setting an isolation level fails or has no effect.
    - To catch a database error, put an `atomic()` with a savepoint around the statement, except around `create()`.
    - The first 20 `atomic()` blocks fail at their end if they violate a deferred constraint.  Otherwise the vote fails.
    - The vote fails if the view has used PostgreSQL's `NOTIFY` or a temporary table, which cannot be prepared.
    - A retry after a deadlock in MariaDB or MySQL fails.  Repeat the caller's transaction instead.
    - A write to another database is refused, unless a nested `transaction()` joins that database.
    - A response with 2xx fails after an exception, or after Django has silently rolled back its outermost `atomic()`.
      Respond with an error status.

    The `on_commit()` hooks of a joined XA request run after the caller's commit, in another thread with the request's
    context variables.  Their exceptions are logged, and a graceful shutdown waits for them.  They are skipped, with a
    logged error, if the outcome is heuristic or stays unknown for two minutes.

    A request with hooks commits a guard row with the xid `assent-hooks`, by which another process notices and logs
    their loss.  Without the privilege DELETE, these rows stay until you prune them with `exclusive=true`.
    """

    def __init__(self, get_response: Callable[[HttpRequest], Any]) -> None:
        self._get_response = get_response
        for module in _list_step_modules():
            importlib.import_module(module)
        self._steps = _get_steps() if _list_step_modules() else None
        if self._steps is not None:
            self._steps._start_serving(None)
        self._has_url = bool(getattr(settings, "ASSENT_SERVICE_URL", None) or os.environ.get("ASSENT_SERVICE_URL"))
        aliases = getattr(settings, "ASSENT_DATABASES", {} if self._has_url or harness.is_active else None)
        if not isinstance(aliases, dict) or not all(alias in connections for alias in aliases.values()):
            raise ImproperlyConfigured('ASSENT_DATABASES must map resources to aliases, as in {"bank": "default"}')
        self._aliases = aliases
        self._required = _read_setting("ASSENT_REQUIRED", None, RequiredPaths)
        self._keys = read_keys(getattr(settings, "ASSENT_PROPAGATION_KEY", None))
        self._client = getattr(settings, "ASSENT_CLIENT", None) or Client()
        if not isinstance(self._client, Client):
            raise ImproperlyConfigured("ASSENT_CLIENT must be an assent.Client: Django's transactions are synchronous")
        if self._has_url:
            _get_steps()._maintenance.start(self._client._transport, is_serving=True, may_fork=True)

    def __call__(self, request: HttpRequest) -> Any:
        if self._has_url:
            _get_steps()._maintenance.start(self._client._transport)
        found = _serving.PATH.search(request.path_info) if self._has_url else None
        if found and (self._steps or found[1] in (CALLER, PROBE)):
            body = request.read(_serving.BODY_BYTES_MAX)  # a journal may exceed DATA_UPLOAD_MAX_MEMORY_SIZE
            answer = run(_serving.respond(_get_steps(), found[1], _convert_request(request, body)))
            return HttpResponse(answer.body, status=answer.status, headers=answer.list_headers())
        if is_joined_already(request.META, request.headers):
            return self._get_response(request)
        scope = get_handler_scope() or Scope(current.get())
        scope.occupies_worker = not hasattr(request, "scope")  # with ASGI, each request has a thread of its own
        with enter_scope(scope):
            return self._serve(request)

    def process_exception(self, request: HttpRequest, exception: Exception) -> HttpResponse | None:
        """A `Refused` that leaves the view, such as that of a step, becomes the response."""
        return _refuse(str(exception), exception.status) if isinstance(exception, Refused) else None

    def _serve(self, request: HttpRequest) -> Any:
        if TRANSACTION_HEADER in request.headers:
            if self._aliases:  # the program may have imported uvicorn after it built the application
                watch_shutdown()
            return self._serve_joined(request)
        if self._required.match(request.path_info, request.META.get("SCRIPT_NAME", "")):
            response = _refuse(refusal := self._required.report_refusal(request.headers), 400)
            response[REFUSAL_HEADER] = refusal
            return response
        return self._get_response(request)

    def _serve_joined(self, request: HttpRequest) -> Any:
        request.META[JOINED] = True
        joined = JoinedRequest(self._client, self._keys, _convert_request(request, b""))
        try:
            run(joined.begin(self._join, self._steps is not None and not self._aliases))
            try:
                response = self._get_response(request)
                if response.streaming:  # its generator may use the database
                    response.streaming_content = list(response)
                status = 303 if response.status_code == 302 and hasattr(response, SUCCESS) else response.status_code
                run(joined.finish(status, response.headers))
            except BaseException as error:
                if not (isinstance(error, Refused) and joined.headers):  # or it has ended
                    run(joined.roll_back(error))
                raise
        except Refused as refusal:  # Django has turned those of the view into responses
            response = _refuse(str(refusal), refusal.status)
        for name in VOTE_HEADERS:
            del response[name]
        for name, value in joined.list_headers().items():
            response[name] = value
        return response

    async def _join(self, tx: Transaction, before: Stack, after: Stack) -> None:
        for resource, alias in sorted(self._aliases.items()):
            tx.join(resource, alias)
