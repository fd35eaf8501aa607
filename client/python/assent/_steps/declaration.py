"""The functions of a declared step, and the rules that their signatures must follow."""

import concurrent.futures
import contextlib
import contextvars
import dis
import enum
import functools
import http
import inspect
import itertools
import re
import threading
import types
import typing
from collections.abc import Callable, Collection, Container, Mapping, Sequence
from decimal import Decimal
from operator import ne
from typing import Any, NamedTuple

from .._base.scope import current, report_doubt, warn_once, warn_or_refuse
from .._databases.database import list_classes
from .._diagnostics.call_sites import is_application_code
from .._errors import Error
from . import values as _values
from .databases import list_session_listeners

NAME = re.compile(r"[A-Za-z0-9._-]{1,100}")
MARK = "_assent_step"  # the attribute of a decorated function that has its declaration
RESULT, COMMITTED = "result", "committed"  # the parameters of a callback that are no arguments of the step
# Middleware keeps the current request or user in a thread-local object.
REQUEST_CLASSES = {("django", "HttpRequest"), ("django", "Model"), ("django", "LazyObject")}
EMPTY = inspect.Parameter.empty


def list_references(function: types.FunctionType) -> list[Any]:
    """The values of its global and enclosing variables, and their members and methods that it names."""
    values = [function.__globals__.get(name) for name in function.__code__.co_names]
    for cell in function.__closure__ or ():
        with contextlib.suppress(ValueError):  # it has no value yet
            values.append(cell.cell_contents)
    modules = [vars(value) for value in values if issubclass(type(value), types.ModuleType)]
    values += [module.get(name) for module in modules for name in function.__code__.co_names]
    kinds = {id(kind := value if issubclass(type(value), type) else type(value)): kind for value in values}
    return values + [method for kind in kinds.values() for method in list_methods(kind, function.__code__.co_names)]


def list_methods(kind: Any, names: Sequence[str]) -> list[Any]:
    """Those that have one of the names.  A model of Django adds those of the managers that have one."""
    is_model = type(kind).__module__ == "django.db.models.base"
    managers = getattr(vars(kind).get("_meta"), "managers", ()) if is_model else ()
    owners = kind, *(type(manager) for manager in managers if manager.name in names)
    members = {
        (id(owner), name): vars(base)[name]
        for owner in owners
        for base in reversed(owner.__mro__)
        for name in vars(base).keys() & {*names, "get_queryset"}
    }.values()
    return [one.__func__ if type(one) in (classmethod, staticmethod) else one for one in members]


def is_thread_local(value: object) -> bool:
    """isinstance() would evaluate a lazy object of Django."""
    return issubclass(type(value), threading.local) or type(value).__module__ == "asgiref.local"


def list_names(code: types.CodeType) -> list[str]:
    return [name for name in code.co_names + code.co_consts if isinstance(name, str)]


def is_request(value: object) -> bool:
    return not REQUEST_CLASSES.isdisjoint(list_classes(value))


class ContextUse(NamedTuple):
    variable: Any  # a context variable or a thread-local object
    names: Sequence[str]  # that the reading function uses
    module: str = ""  # of an installed package, if the variable belongs to that

    def list_values(self) -> list[Any]:
        if isinstance(self.variable, threading.local):
            return list(vars(self.variable).values())
        if is_thread_local(self.variable):
            return [getattr(self.variable, name, ()) for name in self.names]
        return [self.variable.get(None)]


def find_package_context(functions: Collection[types.FunctionType]) -> list[ContextUse]:
    """That of their modules, since a package may reach it by a signal.  One that sets a value needs no earlier one."""
    modules: dict[str, list[types.FunctionType]] = {}
    for function in functions:
        modules.setdefault(str(function.__globals__.get("__name__")), []).append(function)
    return [
        ContextUse(variable, [name for one in own for name in list_names(one.__code__)], module)
        for module, own in modules.items()
        if not any(name.startswith("set") for one in own for name in (one.__name__, *one.__code__.co_names))
        for variable in list(own[0].__globals__.values())
        if type(variable) is contextvars.ContextVar or is_thread_local(variable)
    ]


def find_context(function: object) -> list[ContextUse]:
    """What it reads, itself or through the application's functions, and what the packages that those call may read."""
    found: list[ContextUse] = []
    functions, installed = [function] if isinstance(function, types.FunctionType) else [], set[types.FunctionType]()
    for each in functions:  # which grows
        code = each.__code__
        for value in list_references(each):
            if (type(value) is contextvars.ContextVar and "set" not in code.co_names) or is_thread_local(value):
                found.append(ContextUse(value, list_names(code)))
            elif issubclass(type(value), types.FunctionType) and value not in functions:
                if str(value.__module__).startswith("assent."):
                    continue
                if value.__globals__ is each.__globals__ or is_application_code(value.__code__):
                    functions.append(value)
                elif isinstance(inner := inspect.unwrap(value), types.FunctionType):
                    installed.update([] if is_application_code(inner.__code__) else [inner])
    return found + find_package_context(installed)


class Function:
    """A step's own function, or one of its callbacks."""

    def __init__(self, function: Callable[..., Any], takes_handle: bool) -> None:
        if isinstance(function, staticmethod | classmethod | property) or not callable(function):
            raise TypeError(f"a step and its callbacks must be functions, not {type(function).__name__}")
        self.call = function
        self.name = getattr(function, "__qualname__", None) or repr(function)
        if hasattr(function, MARK):
            raise TypeError(f"{self.name} is a step already, and can be neither another step nor a callback")
        self._inner = inspect.unwrap(function)
        if inspect.isgeneratorfunction(self._inner) or inspect.isasyncgenfunction(self._inner):
            raise TypeError(f"{self.name} is a generator, whose code would run after the step's commit")
        self.is_async = any(map(inspect.iscoroutinefunction, (function, self._inner, type(function).__call__)))
        signature = inspect.signature(function)
        parameters = list(signature.parameters.values())
        if parameters and parameters[0].name in ("self", "cls"):
            raise TypeError(
                f"{self.name} is a method, and another process could not find its object: "
                "declare a function, or the bound method of an object that every instance of the service creates"
            )
        if takes_handle:
            self._check_handle(parameters.pop(0) if parameters else None)
        for parameter in parameters:
            if parameter.kind not in (parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY):
                raise TypeError(f"the parameter {parameter.name} of {self.name} must be one that is passed by name")
        self.signature = signature.replace(parameters=parameters)
        self.parameters = self.signature.parameters

    def _check_handle(self, first: inspect.Parameter | None) -> None:
        is_positional = first is not None and first.kind in (first.POSITIONAL_ONLY, first.POSITIONAL_OR_KEYWORD)
        if first is None or not is_positional or first.annotation in (*_values.PLAIN, "str", "int"):
            raise TypeError(f"the first parameter of {self.name} must take the session or connection of the step")
        if first.default is not EMPTY or "Depends(" in str(first.annotation):
            raise TypeError(
                f"the step supplies the first parameter of {self.name}, which can have neither a default nor "
                "Depends(): put a route's decorator above that of the step"
            )

    @functools.cached_property
    def types(self) -> dict[str, Any]:
        """The declared types of the parameters.  They may name classes that follow the function."""
        return {name: self._resolve(one.annotation) for name, one in self.parameters.items()}

    @functools.cached_property
    def result_type(self) -> Any:
        return self._resolve(self.signature.return_annotation)

    @functools.cached_property
    def reassigned(self) -> set[str]:
        """The parameters to which its code assigns another value."""
        code = getattr(self._inner, "__code__", None)
        stores = (one for one in dis.get_instructions(code) if one.opname.startswith("STORE_")) if code else ()
        names = (one.argval for one in stores if "FAST" in one.opname or "DEREF" in one.opname)
        return {name[0] if isinstance(name, tuple) else name for name in names} & self.parameters.keys()

    @functools.cached_property
    def _read_names(self) -> dict[str, set[str]]:
        """By kind of instruction, the names that its code loads and never stores."""
        code = getattr(self._inner, "__code__", None)
        own, used = code.co_varnames[:1] if code else (), set()
        for before, one in itertools.pairwise(dis.get_instructions(code) if code else ()):
            owner = before.argval[-1:] if isinstance(before.argval, tuple) else (before.argval,)
            if one.opname != "LOAD_ATTR" or owner == own:  # only the attributes of its object
                used.add((one.opname, str(one.argval)))
        return {
            kind: {name for op, name in used if op == f"LOAD_{kind}" and (f"STORE_{kind}", name) not in used}
            for kind in ("GLOBAL", "DEREF", "ATTR")
        }

    def read_inputs(self) -> dict[str, object]:
        """The texts and numbers that it reads from global and enclosing variables, and from its object."""
        inner, names = typing.cast(Any, self._inner), self._read_names
        values = {name: inner.__globals__.get(name) for name in names["GLOBAL"]}
        for name in names["DEREF"]:
            with contextlib.suppress(ValueError):  # it is the function's own, or has no value yet
                values[name] = (inner.__closure__ or ())[inner.__code__.co_freevars.index(name)].cell_contents
        attributes = getattr(getattr(inner, "__self__", None), "__dict__", {})
        values |= {f"self.{name}": attributes.get(name) for name in names["ATTR"]} if attributes else {}
        return {name: value for name, value in values.items() if type(value) in (str, int, float, Decimal)}

    def has_result_type(self) -> bool:
        return self.signature.return_annotation is not EMPTY

    def may_return_none(self) -> bool:
        try:
            kind = self.result_type
        except TypeError:  # it is imported only for the type checker
            return bool(re.search(r"\b(None|Optional|Any)\b", str(self.signature.return_annotation)))
        with contextlib.suppress(_values.Mismatch):
            return isinstance(kind, typing.TypeVar) or _values.load(None, kind) is None
        return False

    def _resolve(self, annotation: object) -> Any:
        holder = types.SimpleNamespace(__annotations__={"it": Any if annotation is EMPTY else annotation})
        try:
            return typing.get_type_hints(holder, getattr(self._inner, "__globals__", {}))["it"]
        except NameError as error:
            raise TypeError(f"a type in the signature of {self.name} is not known at run time: {error}") from error


class Declaration:
    def __init__(
        self,
        name: str,
        function: Function,
        callbacks: Mapping[str, Function],
        database: object,
        *,
        always_compensates: bool,
        requires_transaction: bool,
        timeout_ms: int | None,
    ) -> None:
        """`callbacks` has the operation `cancel`, and for TCC also `confirm`."""
        self.name, self.function, self.callbacks, self.database = name, function, callbacks, database
        self.always_compensates = always_compensates
        self.requires_transaction = requires_transaction
        self.timeout_ms = timeout_ms
        self._inputs = {op: callback.read_inputs() for op, callback in callbacks.items()}  # their first values
        self.keeps_result = any(RESULT in callback.parameters for callback in callbacks.values())
        if reserved := {RESULT, COMMITTED} & function.parameters.keys():
            raise TypeError(f"rename the parameter {min(reserved)} of {function.name}: its callbacks use that name")
        for callback in callbacks.values():
            if callback.is_async != function.is_async:
                raise TypeError(f"{function.name} and {callback.name} must both be async, or neither")
            if unknown := callback.parameters.keys() - function.parameters.keys() - {RESULT, COMMITTED}:
                raise TypeError(
                    f"{callback.name} has the parameter {min(unknown)}, but {function.name} has not: "
                    "a callback takes the step's arguments by their names, and its result as `result`"
                )
            self._check_defaults(callback)
        if always_compensates and COMMITTED not in callbacks["cancel"].parameters:
            raise TypeError(
                f"with always_compensate, {callbacks['cancel'].name} needs the parameter `committed`: "
                "if that is false, the step's work in the database is rolled back already, and must not be undone"
            )

    def _check_defaults(self, callback: Function) -> None:
        """The step's arguments replace those of a partial() and the callback's defaults, which may serve old calls."""
        bound = callback.call if isinstance(callback.call, functools.partial) else None
        for name in sorted(callback.parameters.keys() & self.function.parameters.keys()):
            start = f"a callback of the step {self.name} gets the step's argument {name}, and not"
            defaults = [one.parameters[name].default for one in (callback, self.function)]
            if bound is not None and name in bound.keywords:
                message = f"{start} the value that partial() binds: call it from a function that lacks this parameter"
                if bound.func is self.function.call:  # it would repeat the step
                    raise TypeError(message)
                warn_once(message)
            elif all(isinstance(one, str | int | float | Decimal | enum.Enum) for one in defaults) and ne(*defaults):
                warn_once(f"{start} its own default: remove that parameter, or use None for the calls that lack it")

    def expects_change(self) -> bool:
        """Otherwise the callbacks can tell what the step has done."""
        return not self.keeps_result and not self.always_compensates

    def check_reassignments(self) -> None:
        """A callback that assigns to the parameter too may derive the same value."""
        for callback in self.callbacks.values() if self.function.reassigned else ():
            for name in sorted(self.function.reassigned & callback.parameters.keys() - callback.reassigned):
                report_doubt(
                    f"the step {self.name} assigns to its parameter {name}, but {callback.name} gets the caller's "
                    "value: use another variable, and return what the callback needs as the result"
                )

    def check_inputs(self) -> None:
        """A callback reads them later than its step, and perhaps in a new process."""
        for op, callback in self.callbacks.items():
            for name, value in callback.read_inputs().items():
                if (first := self._inputs[op].setdefault(name, value)) is not value and first != value:
                    report_doubt(
                        f"{callback.name} reads {name}, which changes while the service runs, so it may get another "
                        f"value than the step {self.name} had: pass it as an argument, or read it through a function "
                        "if it is meant to be current"
                    )

    def check_context(self, listed: Container[str]) -> None:
        """A callback runs without its caller's context, except for the variables that are `listed`."""
        for reader, use in self._context_readers:
            variable = use.variable
            if use.module:  # other values, such as a trace or a language, are harmless
                if any(map(is_request, use.list_values())) and (
                    is_thread_local(variable) or variable.name not in listed
                ):
                    report_doubt(
                        f"{reader} uses the module {use.module}, which holds the current request, user or tenant, but "
                        f"may run without the request of the step {self.name}: pass the value as an argument"
                    )
            elif is_thread_local(variable):
                if any(isinstance(one, _values.PLAIN) or is_request(one) for one in use.list_values()):  # no connection
                    report_doubt(
                        f"{reader} reads a threading.local or asgiref's Local, but may run in another thread than the "
                        f"step {self.name}: pass the value as an argument"
                    )
            elif variable.name not in listed and variable in contextvars.copy_context():
                report_doubt(
                    f"{reader} reads the context variable {variable.name}, but may not get the value that "
                    f"the step {self.name} has: list the variable in Steps(context=) or ASSENT_STEP_CONTEXT"
                )

    @functools.cached_property
    def _context_readers(self) -> list[tuple[str, ContextUse]]:
        """The listeners of a callback's session may choose its tenant."""
        readers = [(callback.name, callback._inner) for callback in self.callbacks.values()]
        readers += [("a listener of a callback's session", one) for one in list_session_listeners(self.database)]
        return [(name, found) for name, function in readers for found in find_context(function)]

    def runs_callback(self, verdict: str) -> bool:
        return verdict == "RUN" or (verdict == "EMPTY" and self.always_compensates)

    def _find_type(self, callback: Function, name: str) -> Any:
        if (kind := callback.types[name]) is not Any:
            return kind
        return self.function.result_type if name == RESULT else self.function.types[name]

    def _list_types(self, name: str) -> list[Any]:
        return [self._find_type(one, name) for one in self.callbacks.values() if name in one.parameters]

    def check_types(self) -> None:
        for name in *self.function.types, RESULT:
            self._list_types(name)

    def store_value(self, what: str, value: object, kinds: list[Any]) -> Any:
        try:
            return _values.store(value, kinds)
        except _values.Mismatch as mismatch:
            raise Error("INVALID", f"the step {self.name} cannot store {what}: {mismatch}") from mismatch

    def store_arguments(self, arguments: Mapping[str, object]) -> dict[str, Any]:
        return {
            name: self.store_value(f"the argument {name}", value, self._list_types(name))
            for name, value in arguments.items()
        }

    def explain_change(self, arguments: Mapping[str, object], stored: Mapping[str, Any]) -> str:
        """The callbacks get the values that were stored before the step ran.  Empty if they are still the same."""
        for name, value in arguments.items():
            if isinstance(value, _values.PLAIN) or not (kinds := self._list_types(name)):
                continue
            with contextlib.suppress(_values.Mismatch):
                if _values.store(value, kinds) == stored[name]:
                    continue
            return (
                f"the step {self.name} has changed its argument {name}, but its callbacks would get the original: "
                "change a copy, and return what they need as the result"
            )
        return ""

    def store_result(self, result: object) -> Any:
        return self.store_value("its result", result, self._list_types(RESULT))

    def load_arguments(
        self, op: str, stored: Mapping[str, Any], is_committed: bool, names: Collection[str] = ()
    ) -> dict[str, Any]:
        """`stored` has the arguments, and the result if it is known.  An earlier deployment may have written it."""
        callback, loaded = self.callbacks[op], dict[str, Any]()
        removed = stored.keys() - self.function.parameters.keys() - {RESULT}
        for name, parameter in callback.parameters.items():
            if name == COMMITTED:
                loaded[name] = is_committed
            elif name == RESULT and not is_committed:
                loaded[name] = None
            elif name in stored:
                try:
                    loaded[name] = _values.load(stored[name], self._find_type(callback, name))
                    _values.check_names(loaded[name], names)
                    _values.check_restored(stored[name], loaded[name])
                except _values.Mismatch as mismatch:
                    raise Error("INVALID", f"{callback.name} cannot take the stored {name}: {mismatch}") from mismatch
            elif parameter.default is EMPTY:
                raise Error("INVALID", f"{callback.name} needs {name}, which the step did not store: give it a default")
            elif removed and name != RESULT:  # the default would replace the value of a renamed parameter
                raise Error("INVALID", f"the step stored {min(removed)} and not {name}: keep both parameters for now")
        return loaded

    def check_outcome(self, function: Function, result: object) -> None:
        """Fail if the function has reported a failure without an exception, or has not run yet."""
        status = result.value if isinstance(result, http.HTTPStatus) else getattr(result, "status_code", None)
        if inspect.iscoroutine(result):
            result.close()
        if (
            inspect.isawaitable(result)
            or isinstance(result, concurrent.futures.Future)
            or inspect.isgenerator(result)
            or inspect.isasyncgen(result)
            or is_streamed(result)
        ):
            problem = f"a {type(result).__name__}, whose code would run after the commit"
        elif result is False or (isinstance(status, int) and status >= 300):
            problem = f"{'False' if result is False else f'the status {status}'}: to fail, raise an exception"
        elif isinstance(result, BaseException):
            problem = f"the exception {type(result).__name__}: to fail, raise it"
        else:
            if result is None and function is self.function and not function.may_return_none():
                message = f"{function.name} has returned None against its type, but counts as done: to fail, raise"
                warn_or_refuse(current.get(), message)
            elif result is None and function is self.function and self.keeps_result and not function.has_result_type():
                report_doubt(
                    f"{function.name} has returned None, but a callback takes its result: flush before reading a "
                    "generated id, or declare a return type that includes None"
                )
            return
        raise Error("INVALID", f"{function.name} has returned {problem}")


def is_streamed(response: object) -> bool:
    """Whether it is a streaming response of Starlette or Django, other than one that sends a file."""
    kinds = {kind.__name__ for kind in type(response).__mro__}
    return bool(kinds & {"StreamingResponse", "StreamingHttpResponse"}) and "FileResponse" not in kinds


def check_name(name: object) -> str:
    if not isinstance(name, str) or not NAME.fullmatch(name) or name in (".", ".."):
        raise ValueError(
            f"{name!r} is not the name of a step: pass name= with 1 to 100 of A-Z, a-z, 0-9, '.', '_', '-'"
        )
    return name
